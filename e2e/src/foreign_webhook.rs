//! A mutating webhook on loopback that stands in for a policy engine.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{fs, io};

use anyhow::Result;
use axum::routing::post;
use axum::serve::Listener;
use axum::{Json, Router};
use k8s_openapi::ByteString;
use lws_testenv::Target;
use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

use crate::builders::unrelated_workload;
use crate::context::{TestContext, wait_for};

/// A running webhook for the StatefulSets, Deployments and LeaderWorkerSets of one namespace. It is
/// unregistered on drop.
pub struct ForeignWebhook {
    name: String,
    target: Target,
    server: JoinHandle<io::Result<()>>,
}

impl ForeignWebhook {
    /// Serves `mutate`, and waits until the API server calls it.
    ///
    /// Webhooks run in the order of their configurations' names. This one's starts with `prefix`,
    /// and ours with `lws`.
    pub async fn start(
        ctx: &TestContext,
        prefix: &str,
        reinvocation_policy: &str,
        mutate: impl Fn(&mut Value) + Clone + Send + Sync + 'static,
    ) -> Result<Self> {
        let dir = ctx.env().installation().cert_dir();
        let provider = Arc::new(lws_webhook::crypto_provider());
        let config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_single_cert(
                vec![CertificateDer::from_pem_slice(&fs::read(
                    dir.join("tls.crt"),
                )?)?],
                PrivateKeyDer::from_pem_slice(&fs::read(dir.join("tls.key"))?)?,
            )?;
        let tcp = TcpListener::bind("127.0.0.1:0").await?;
        let url = format!("https://{}/", tcp.local_addr()?);
        let listener = TlsListener(tcp, Arc::new(config).into());

        let was_called = Arc::new(AtomicBool::new(false));
        let flag = was_called.clone();
        let handler = move |Json(review): Json<Value>| async move {
            flag.store(true, Ordering::Relaxed);
            Json(respond(&review["request"], mutate))
        };
        let router = Router::new().route("/", post(handler));
        let webhook = Self {
            name: format!("{prefix}-{}", ctx.namespace()),
            target: ctx.env().target().clone(),
            server: tokio::spawn(axum::serve(listener, router).into_future()),
        };

        let ca = ByteString(fs::read(dir.join("ca.crt"))?);
        webhook.target.apply(&[json!({
            "apiVersion": "admissionregistration.k8s.io/v1",
            "kind": "MutatingWebhookConfiguration",
            "metadata": {"name": webhook.name},
            "webhooks": [{
                "name": "policy.example.com",
                "admissionReviewVersions": ["v1"],
                "clientConfig": {"url": url, "caBundle": ca},
                "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": ctx.namespace()}},
                "reinvocationPolicy": reinvocation_policy,
                "rules": [{
                    "apiGroups": ["apps", lws_api::names::GROUP],
                    "apiVersions": ["v1"],
                    "operations": ["CREATE", "UPDATE"],
                    "resources": ["statefulsets", "deployments", "leaderworkersets"],
                }],
                "sideEffects": "None",
            }],
        })])?;
        wait_for("the API server calls the webhook", async || {
            ctx.dry_run_create(unrelated_workload("Deployment", "probe"))
                .await?;
            Ok(was_called.load(Ordering::Relaxed))
        })
        .await?;
        Ok(webhook)
    }
}

impl Drop for ForeignWebhook {
    fn drop(&mut self) {
        let delete = ["delete", "mutatingwebhookconfiguration", &self.name];
        let _ = self.target.kubectl(&delete);
        self.server.abort();
    }
}

fn respond(request: &Value, mutate: impl Fn(&mut Value)) -> Value {
    let mut object = request["object"].clone();
    mutate(&mut object);
    let patch = json!(json_patch::diff(&request["object"], &object));
    json!({
        "apiVersion": "admission.k8s.io/v1",
        "kind": "AdmissionReview",
        "response": {
            "uid": request["uid"],
            "allowed": true,
            "patchType": "JSONPatch",
            "patch": ByteString(patch.to_string().into_bytes()),
        },
    })
}

struct TlsListener(TcpListener, TlsAcceptor);

impl Listener for TlsListener {
    type Io = TlsStream<TcpStream>;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Self::Io, Self::Addr) {
        loop {
            let (stream, address) = Listener::accept(&mut self.0).await;
            if let Ok(stream) = self.1.accept(stream).await {
                return (stream, address);
            }
        }
    }

    fn local_addr(&self) -> io::Result<Self::Addr> {
        self.0.local_addr()
    }
}
