//! Generation, rotation and CA injection of the webhook certificates.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use k8s_openapi::ByteString;
use k8s_openapi::api::admissionregistration::v1::{
    MutatingWebhookConfiguration, ValidatingWebhookConfiguration,
};
use k8s_openapi::api::core::v1::Secret;
use kube::api::{Api, Patch, PatchParams};
use lws::events::EventRecorder;
use lws::health::Health;
use lws::metrics::Metrics;
use lws::webhooks::Webhooks;
use lws_e2e::{LwsBuilder, TestContext, on_new_installation, served_certificate, wait_for};
use lws_model::Capabilities;
use lws_testenv::free_port;
use lws_webhook::Tls;
use lws_webhook::certs::{CertBundle, CertSource, Lifetimes, RotatorConfig, contains_certificate};
use serde_json::{Value, json};

const NAMESPACE: &str = "lws-system";
const SECRET: &str = "lws-webhook-server-cert";
const SERVER: &str = "lws-webhook-service.lws-system.svc";
const MUTATING: &str = "lws-mutating-webhook-configuration";

async fn read_secret(ctx: &TestContext) -> Result<CertBundle> {
    let secrets: Api<Secret> = Api::namespaced(ctx.client(), NAMESPACE);
    Ok(CertBundle::from_secret(&secrets.get(SECRET).await?))
}

async fn patch_secret(ctx: &TestContext, data: Value) -> Result<()> {
    let secrets: Api<Secret> = Api::namespaced(ctx.client(), NAMESPACE);
    let patch = Patch::Merge(json!({"data": data}));
    secrets
        .patch(SECRET, &PatchParams::default(), &patch)
        .await?;
    Ok(())
}

/// Returns the `caBundle` of every mutating and validating webhook.
async fn ca_bundles(ctx: &TestContext) -> Result<Vec<Vec<u8>>> {
    let mutating: Api<MutatingWebhookConfiguration> = Api::all(ctx.client());
    let validating: Api<ValidatingWebhookConfiguration> = Api::all(ctx.client());
    let mutating = mutating.get(MUTATING).await?;
    let validating = validating
        .get("lws-validating-webhook-configuration")
        .await?;
    let mutating = mutating.webhooks.into_iter().flatten();
    let validating = validating.webhooks.into_iter().flatten();
    let clients = mutating
        .map(|hook| hook.client_config)
        .chain(validating.map(|hook| hook.client_config));
    Ok(clients
        .map(|client| client.ca_bundle.unwrap_or_default().0)
        .collect())
}

/// Returns whether `port` serves the Secret's certificate and every webhook trusts its CA.
async fn is_current(ctx: &TestContext, port: u16) -> Result<bool> {
    let certs = read_secret(ctx).await?;
    let Ok(served) = served_certificate(port, SERVER, &certs.ca).await else {
        return Ok(false);
    };
    let injected = ca_bundles(ctx).await?;
    Ok(contains_certificate(&certs.server, &to_pem(&served)?)
        && injected
            .iter()
            .all(|bundle| contains_certificate(bundle, &certs.ca)))
}

fn to_pem(der: &[u8]) -> Result<Vec<u8>> {
    let encoded = serde_json::to_value(ByteString(der.to_vec()))?;
    let encoded = encoded.as_str().context("base64 is not a string")?;
    Ok(format!("-----BEGIN CERTIFICATE-----\n{encoded}\n-----END CERTIFICATE-----\n").into_bytes())
}

#[tokio::test]
async fn certificates_are_generated_served_injected_and_repaired() -> Result<()> {
    on_new_installation("certificates", async |ctx| {
        let env = ctx.env();
        assert_eq!(read_secret(ctx).await?, CertBundle::default());
        let other_port = free_port()?;
        // Both replicas start at once, and race for the Secret, the CA bundles and the Lease.
        let second = env.spawn_manager_with(|options| {
            options.name = "second".to_owned();
            options.webhook_port = Some(other_port);
        })?;
        env.start_manager()?;
        ctx.dry_run_create(LwsBuilder::new("first", 1, 2)).await?;
        wait_for("both replicas are ready", async || Ok(second.is_ready())).await?;
        let ports = [env.installation().webhook_port(), other_port];
        let wait_until_current = async |description: &str| {
            for port in ports {
                wait_for(description, async || is_current(ctx, port).await).await?;
            }
            // The API server loads a changed caBundle asynchronously.
            wait_for_admission(ctx).await
        };
        let first = read_secret(ctx).await?;
        assert_eq!(ca_bundles(ctx).await?, vec![first.ca.clone(); 10]);
        wait_until_current("both replicas serve the certificate").await?;

        // "eA==" is the base64 encoding of "x".
        for (description, data, keeps_ca) in [
            ("tls.key damaged", json!({"tls.key": "eA=="}), true),
            ("tls.crt missing", json!({"tls.crt": null}), true),
            ("ca.crt damaged", json!({"ca.crt": "eA=="}), false),
            ("ca.key damaged", json!({"ca.key": "eA=="}), false),
        ] {
            let before = read_secret(ctx).await?;
            patch_secret(ctx, data).await?;
            wait_for(description, async || {
                let after = read_secret(ctx).await?;
                let is_new = after.server != before.server && !after.server.is_empty();
                Ok(is_new && (after.ca == before.ca) == keeps_ca)
            })
            .await?;
            wait_until_current(description).await?;
        }
        assert!(second.is_running() && second.is_ready());

        let before = read_secret(ctx).await?;
        replace(ctx, "/webhooks/0/clientConfig/caBundle", json!("")).await?;
        wait_for("the caBundle is injected again", async || {
            let injected = ca_bundles(ctx).await?;
            Ok(injected
                .iter()
                .all(|bundle| contains_certificate(bundle, &before.ca)))
        })
        .await?;
        wait_until_current("the caBundle is injected again").await?;
        assert_eq!(read_secret(ctx).await?, before);

        for log in [env.manager_log(), std::fs::read_to_string(second.log())?] {
            for unexpected in ["\tWARN\t", "\tERROR\t", "Status {"] {
                assert!(!log.contains(unexpected), "{log}");
            }
        }

        let service = json!({"name": "lws-webhook-service", "namespace": "elsewhere"});
        let original = redirect(ctx, json!({"service": service})).await?;
        wait_for("the conflicting installation is reported", async || {
            let log = env.manager_log();
            Ok(log.contains("point to another installation") && !second.is_ready())
        })
        .await?;
        redirect(ctx, original).await?;
        wait_for("the second replica is ready again", async || {
            Ok(second.is_ready())
        })
        .await?;
        env.terminate_manager()
    })
    .await
}

/// Replaces the `clientConfig` of the first mutating webhook and returns the previous one.
async fn redirect(ctx: &TestContext, to: Value) -> Result<Value> {
    let mutating: Api<MutatingWebhookConfiguration> = Api::all(ctx.client());
    let before = mutating.get(MUTATING).await?.webhooks.unwrap_or_default();
    let before = before.first().context("no webhooks")?;
    replace(ctx, "/webhooks/0/clientConfig", to).await?;
    Ok(serde_json::to_value(&before.client_config)?)
}

/// Replaces a field of the MutatingWebhookConfiguration.
async fn replace(ctx: &TestContext, path: &str, value: Value) -> Result<()> {
    let patch = json!([{"op": "replace", "path": path, "value": value}]);
    let patch = Patch::Json::<()>(serde_json::from_value(patch)?);
    let mutating: Api<MutatingWebhookConfiguration> = Api::all(ctx.client());
    mutating
        .patch(MUTATING, &PatchParams::default(), &patch)
        .await?;
    Ok(())
}

#[tokio::test]
async fn keeps_upstream_certificates_and_exits_without_the_secret() -> Result<()> {
    on_new_installation("adoption", async |ctx| {
        let env = ctx.env();
        let dir = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../webhook/src/certs/tests/upstream"
        );
        let read = |name: &str| std::fs::read(format!("{dir}/{name}"));
        let upstream = CertBundle {
            ca: read("ca.crt")?,
            ca_key: read("ca.key")?,
            server: read("tls.crt")?,
            server_key: read("tls.key")?,
        };
        let data = upstream.write_to(Secret::default()).data;
        patch_secret(ctx, serde_json::to_value(data)?).await?;
        env.start_manager()?;
        assert!(is_current(ctx, env.installation().webhook_port()).await?);
        ctx.create_and_wait(LwsBuilder::new("demo", 1, 2)).await?;
        assert_eq!(read_secret(ctx).await?, upstream);
        env.terminate_manager()?;

        let secrets: Api<Secret> = Api::namespaced(ctx.client(), NAMESPACE);
        secrets.delete(SECRET, &Default::default()).await?;
        let manager = env.spawn_manager()?;
        wait_for("the manager exits", async || Ok(!manager.is_running())).await?;
        let log = env.manager_log();
        ensure!(
            log.contains("acquiring secret to update certificates"),
            "{log}"
        );
        Ok(())
    })
    .await
}

/// Returns an in-process webhook server that rotates its certificates every few seconds.
fn fast_rotating_server(port: u16) -> Webhooks {
    let seconds = Duration::from_secs;
    let lifetimes = Lifetimes {
        ca: seconds(55),
        server: seconds(45),
        backdated: seconds(5),
        renew_before: seconds(35),
        check_interval: seconds(1),
        overlap: seconds(15),
        propagation_delay: seconds(2),
    };
    Webhooks {
        listen: ("127.0.0.1".to_owned(), port),
        tls: Tls::default(),
        source: CertSource::Secret(RotatorConfig {
            namespace: NAMESPACE.to_owned(),
            secret: SECRET.to_owned(),
            server: SERVER.to_owned(),
            lifetimes,
        }),
        capabilities: tokio::sync::watch::channel(Capabilities::default()).1,
        runtime: Arc::new(lws::runtime::SharedRuntime::new(1, 1, 1)),
        recorder: EventRecorder::new(Arc::new(Metrics::new().expect("metrics"))),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rotation_under_load_fails_no_request() -> Result<()> {
    on_new_installation("rotation", async |ctx| {
        let (health, other) = (Health::default(), Health::default());
        let client = ctx.client();
        let metrics = || Metrics::new().map(Arc::new);
        let other_port = free_port()?;
        let serving = fast_rotating_server(ctx.env().installation().webhook_port());
        // The second replica receives no requests, but races the first to rotate the Secret.
        let serve = async {
            tokio::try_join!(
                serving.serve(&client, &health, metrics()?, std::future::pending()),
                fast_rotating_server(other_port).serve(
                    &client,
                    &other,
                    metrics()?,
                    std::future::pending()
                ),
            )?;
            anyhow::Ok(())
        };
        tokio::select! {
            served = serve => served,
            rotated = admit_during_rotations(ctx) => rotated,
        }
    })
    .await
}

async fn wait_for_admission(ctx: &TestContext) -> Result<()> {
    wait_for("admission works", async || {
        Ok(ctx
            .dry_run_create(LwsBuilder::new("load", 1, 2))
            .await
            .is_ok())
    })
    .await
}

/// Sends admission requests continuously until 3 CAs and 4 serving certificates have been issued.
async fn admit_during_rotations(ctx: &TestContext) -> Result<()> {
    wait_for_admission(ctx).await?;
    let (done, admitted) = (Arc::new(AtomicBool::new(false)), AtomicU64::new(0));
    let load = async {
        while !done.load(Ordering::Relaxed) {
            ctx.dry_run_create(LwsBuilder::new("load", 1, 2)).await?;
            admitted.fetch_add(1, Ordering::Relaxed);
        }
        anyhow::Ok(())
    };
    let rotations = async {
        let (mut cas, mut servers) = (Vec::new(), Vec::new());
        while cas.len() < 3 || servers.len() < 4 {
            let CertBundle { ca, server, .. } = read_secret(ctx).await?;
            if cas.last() != Some(&ca) {
                cas.push(ca);
            }
            if servers.last() != Some(&server) {
                servers.push(server);
            }
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
        wait_for("the latest certificate is served", async || {
            is_current(ctx, ctx.env().installation().webhook_port()).await
        })
        .await?;
        done.store(true, Ordering::Relaxed);
        anyhow::Ok(())
    };
    tokio::try_join!(load, rotations)?;
    assert!(admitted.load(Ordering::Relaxed) > 100);
    Ok(())
}
