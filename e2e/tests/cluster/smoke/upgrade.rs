//! Upgrades from the previous release of this controller while their workloads run.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use std::fs;

use anyhow::{Context, Result};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::api::{Api, ListParams};
use lws_e2e::fixtures::takeover::{OLDEST_RELEASE, preserved_state, restore};
use lws_e2e::{DsBuilder, Kind, LwsBuilder, TestContext, Verb, on_own_cluster_in};
use serde_json::{Value, json};

/// The namespace of the recording. It is part of the recorded pods' DNS names.
const NAMESPACE: &str = "golden";
const LWS_NAMES: [&str; 4] = ["plain", "perreplica", "subgroups", "hash"];
/// The name of the recorded DisaggregatedSet, short for its roles prefill and decode.
const DS_NAME: &str = "pd";

/// Returns all policies, with explicit values.
fn policies() -> Value {
    json!({
        "disruptionPolicy": {"maxUnavailable": 1, "waitForReplacementSeconds": 900},
        "failurePolicy": {
            "crashGracePeriodSeconds": 2,
            "startupDeadlineSeconds": 3600,
            "unreadyDeadlineSeconds": 120,
            "nodeLost": {"afterSeconds": 30, "forceDeleteAfterSeconds": 30},
        },
        "capacityPolicy": {
            "schedulingDeadlineSeconds": 300,
            "avoidNodes": {"afterFailures": 2, "forSeconds": 1800},
        },
    })
}

fn manifests() -> [LwsBuilder; 4] {
    let [plain, unique, subgroups, hash] = LWS_NAMES.map(|name| LwsBuilder::new(name, 2, 2));
    [
        plain.metadata(json!({"labels": {"team": "a"}})),
        unique
            .spec(json!({"networkConfig": {"subdomainPolicy": "UniquePerReplica"}}))
            .spec(policies())
            .surge_one_at_a_time(),
        subgroups.group(json!({"size": 4, "subGroupPolicy": {"subGroupSize": 2}})),
        hash.identity("Hash").spec(policies()),
    ]
}

async fn wait_for_all_available(ctx: &TestContext) -> Result<()> {
    for set in LWS_NAMES {
        ctx.wait_for_available(set).await?;
    }
    ctx.wait_for_ds_available(DS_NAME).await
}

/// Lists the UIDs of the PodDisruptionBudgets, which the test context does not watch.
async fn budget_uids(ctx: &TestContext) -> Result<Vec<String>> {
    let api: Api<PodDisruptionBudget> = Api::namespaced(ctx.client(), ctx.namespace());
    let budgets = api.list(&ListParams::default()).await?.items;
    Ok(budgets
        .into_iter()
        .filter_map(|budget| budget.metadata.uid)
        .collect())
}

/// Writes this release's objects to the file named by `LWS_RECORD`.
#[tokio::test]
#[ignore = "records golden objects; run by hand with LWS_RECORD=FILE"]
async fn record_golden_objects() -> Result<()> {
    let path = std::env::var_os("LWS_RECORD").context("LWS_RECORD must name the output file")?;
    on_own_cluster_in(NAMESPACE, "record", async |ctx| {
        for manifest in manifests() {
            ctx.create(manifest).await?;
        }
        let ds = DsBuilder::new(DS_NAME, &[("prefill", 1), ("decode", 2)]);
        ctx.create(ds.role("decode", json!({"spec": policies()})))
            .await?;
        wait_for_all_available(ctx).await?;
        ctx.wait_for_steady_state().await?;
        // One for each of the two sets and the role that have a `disruptionPolicy`.
        assert_eq!(budget_uids(ctx).await?.len(), 3);
        Ok(fs::write(path, ctx.record().await?)?)
    })
    .await
}

fn recorded_objects(release: &str) -> Result<String> {
    let path = format!("{}/golden/lws-{release}.jsonl", env!("CARGO_MANIFEST_DIR"));
    fs::read_to_string(&path).with_context(|| format!("failed to read {path}"))
}

fn assert_policies_are_kept(ctx: &TestContext) {
    let state = ctx.state();
    let ds = state.get(Kind::DisaggregatedSet, DS_NAME);
    for spec in [
        state.lws("hash").at("/spec"),
        state.lws("perreplica").at("/spec"),
        ds.at("/spec/roles/1/spec"),
    ] {
        for name in ["disruptionPolicy", "failurePolicy", "capacityPolicy"] {
            assert_eq!(spec[name], policies()[name], "{name} in {spec}");
        }
    }
}

#[tokio::test]
async fn upgrade_from_each_release_restarts_no_pod() -> Result<()> {
    for release in [OLDEST_RELEASE, "1.0.0-lws.1", "1.0.0-lws.2"] {
        upgrade_from(release).await.context(release)?;
    }
    Ok(())
}

async fn upgrade_from(release: &str) -> Result<()> {
    let recorded = recorded_objects(release)?;
    on_own_cluster_in(NAMESPACE, "release", async |ctx| {
        restore(ctx, &recorded).await?;
        let (before, since) = (preserved_state(ctx), ctx.history_position());
        let budgets = budget_uids(ctx).await?;
        // Three sets of four pods, eight pods in subgroups, and the DisaggregatedSet.
        assert_eq!(before.pods.len(), 4 * 3 + 8 + 3);
        ctx.env().installation().add_webhooks()?;
        ctx.env().start_manager()?;
        wait_for_all_available(ctx).await?;
        ctx.wait_for_steady_state().await?;
        assert_eq!(preserved_state(ctx), before);
        assert_eq!(budget_uids(ctx).await?, budgets);
        assert_policies_are_kept(ctx);
        // The stored objects pass the current validation, so they stay editable.
        ctx.dry_run_patch(Kind::Lws, "plain", json!({"spec": {"replicas": 3}}))
            .await?;
        let scale = r#"[{"op":"add","path":"/spec/roles/0/spec/replicas","value":5}]"#;
        let patch = format!("patch dset {DS_NAME} --dry-run=server --type=json -p={scale}");
        ctx.kubectl_line(&patch).await?;
        ctx.kubectl(&["scale", "lws/plain", "--dry-run=server", "--replicas=3"])
            .await?;
        let state = ctx.state();
        let mut created = Vec::new();
        for change in &state.history()[since..] {
            let name = change.object.name();
            let is_pod = change.kind == Kind::Pod;
            assert!(!(is_pod && change.object.is_terminating()), "{name}");
            if change.verb == Verb::Added && change.kind != Kind::Event {
                created.push((change.kind, name));
            }
        }
        assert!(created.is_empty(), "created {created:?}");
        for set in LWS_NAMES {
            assert!(!state.lws(set).is("UpdateInProgress"), "{set}");
        }
        Ok(())
    })
    .await
}
