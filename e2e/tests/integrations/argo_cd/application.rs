//! The Application of the guide "Argo CD, Flux and Kustomize" under a real Argo CD.
//!
//! Its repository has the set `llm`, with two groups of two pods, and a ConfigMap in a later sync
//! wave. Both kinds of set go through the same steps at once.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result};
use lws_api::names::annotation::OVERRIDES;
use lws_e2e::{
    Application, ArgoCd, DsBuilder, Kind, LwsBuilder, NamespaceState, Object, TestContext,
    on_own_cluster,
};
use lws_forecast::OVERRIDES_WITH_CAPACITY;
use lws_testenv::MANUAL_STATUS;
use serde_json::{Value, json};

const GROUPS: usize = 2;
/// The leader of the group that an Ordinal rollout adds for a while.
const SURGE_LEADER: &str = "llm-2";
const GOOD: &str = "example.com/engine:1";
const BAD: &str = "example.com/engine:mistyped";
/// Argo CD begins to self-heal two seconds after a sync.
const SELF_HEAL_PERIOD: Duration = Duration::from_secs(10);

#[tokio::test]
async fn application_of_the_guide_syncs_restarts_reverts_and_deletes_a_set() -> Result<()> {
    on_own_cluster("argo-cd", async |ctx| {
        let _argo_cd = ArgoCd::start(ctx).await?;
        ctx.wait_for_garbage_collector().await?;
        let kinds = [Kind::Lws, Kind::DisaggregatedSet];
        ctx.for_every_case(kinds.len(), kinds, async |ctx, kind| {
            let app = Application::create(ctx, &[set(kind, GOOD), later_wave("first")])?;
            overridden_limits_need_no_self_heal(ctx, &app, kind).await?;
            restart_is_not_repeated_by_a_commit(ctx, &app, kind).await?;
            revert_of_a_bad_image_restarts_no_old_pod(ctx, &app, kind).await?;
            deletion_stops_leaders_before_workers(ctx, &app).await
        })
        .await
    })
    .await
}

async fn overridden_limits_need_no_self_heal(
    ctx: &TestContext,
    app: &Application<'_>,
    kind: Kind,
) -> Result<()> {
    app.wait_until_synced().await?;
    wait_until_available(ctx, kind).await?;
    let spec = match kind {
        Kind::Lws => "/spec",
        _ => "/spec/roles/0/spec",
    };
    let stored = ctx.state().get(kind, "llm").clone();
    let limits = &stored.at(spec)["rolloutStrategy"]["rollingUpdateConfiguration"];
    assert_eq!(limits["maxSurge"], 1, "the annotation wins");

    let synced = app.get().await?;
    app.refresh().await?;
    ctx.wait_for_idle(SELF_HEAL_PERIOD).await?;
    let later = app.get().await?;
    assert_eq!(later.str_at("/status/sync/status"), "Synced");
    assert_eq!(later.str_at("/status/health/status"), "Healthy");
    let last_sync = "/status/operationState";
    assert_eq!(later.at(last_sync), synced.at(last_sync));
    Ok(())
}

async fn restart_is_not_repeated_by_a_commit(
    ctx: &TestContext,
    app: &Application<'_>,
    kind: Kind,
) -> Result<()> {
    let original = pod_uids(&ctx.state());
    let restart = ctx.plugin(&["rollout", "restart", "llm"]).await?;
    assert!(restart.success, "{restart:?}");
    ctx.wait_for("the original pods are gone", |state| {
        pod_uids(state).is_disjoint(&original)
    })
    .await?;
    wait_until_available(ctx, kind).await?;
    let restarted = pod_uids(&ctx.state());

    // A sync applies the set even if only another file has changed.
    app.commit(&[set(kind, GOOD), later_wave("second")]).await?;
    app.wait_until_synced().await?;
    ctx.wait_for_steady_state().await?;
    let state = ctx.state();
    assert_eq!(pod_uids(&state), restarted);
    let leaders: BTreeSet<&str> = state
        .versions(Kind::Pod)
        .filter(|pod| pod.is_leader() && pod.name() != SURGE_LEADER)
        .map(Object::uid)
        .collect();
    assert_eq!(leaders.len(), 2 * GROUPS, "each group is replaced once");
    Ok(())
}

/// The progress deadline is 70 minutes, so only the health check can end the bad commit's sync.
async fn revert_of_a_bad_image_restarts_no_old_pod(
    ctx: &TestContext,
    app: &Application<'_>,
    kind: Kind,
) -> Result<()> {
    let old = pod_uids(&ctx.state());
    app.commit(&[set(kind, BAD), later_wave("third")]).await?;
    app.wait_for("the sync waits for the set", |it| {
        let message = it.str_at("/status/operationState/message");
        message.starts_with("waiting for healthy state")
    })
    .await?;
    ctx.wait_for("a new worker exists", |state| bad_worker(state).is_some())
        .await?;
    let worker = bad_worker(&ctx.state()).context("the new worker is gone")?;
    ctx.fail_image_pull(worker.name(), "c").await?;
    app.wait_for("the set is Degraded", |it| {
        it.str_at("/status/health/status") == "Degraded"
    })
    .await?;
    let note = "get configmap later-wave --output=jsonpath={.data.note}";
    assert_eq!(ctx.kubectl_line(note).await?.trim(), "second");

    app.revert().await?;
    app.wait_until_synced().await?;
    wait_until_available(ctx, kind).await?;
    assert_eq!(pod_uids(&ctx.state()), old);
    Ok(())
}

async fn deletion_stops_leaders_before_workers(
    ctx: &TestContext,
    app: &Application<'_>,
) -> Result<()> {
    let pods: Vec<Object> = ctx.state().all(Kind::Pod).cloned().collect();
    let (leaders, workers): (Vec<_>, Vec<_>) = pods.iter().partition(|pod| pod.is_leader());
    let leaders: Vec<&str> = leaders.into_iter().map(Object::name).collect();
    ctx.block_termination(&leaders).await?;
    app.delete().await?;
    ctx.wait_for("the leaders are terminating", |state| {
        leaders.iter().all(|name| state.pod(name).is_terminating())
    })
    .await?;
    ctx.wait_for_steady_state().await?;
    for worker in workers {
        let current = ctx.state().pod(worker.name()).clone();
        assert!(current.uid() == worker.uid() && !current.is_terminating());
    }
    ctx.finish_termination(&leaders).await?;
    ctx.wait_for("all pods are gone", |state| pod_uids(state).is_empty())
        .await
}

/// Builds a set with the recommended annotation, and with limits of its own that differ from it.
/// The DisaggregatedSet has the limits and the identity of llm-d's prefill/decode manifest.
fn set(kind: Kind, image: &str) -> Value {
    let metadata = json!({"annotations": {OVERRIDES: OVERRIDES_WITH_CAPACITY}});
    let mut pod = json!({"spec": {"containers": [{"name": "c", "image": image}]}});
    if image == BAD {
        pod["metadata"] = json!({"annotations": {MANUAL_STATUS: "true"}});
    }
    if kind == Kind::Lws {
        let lws = LwsBuilder::new("llm", 2, 2).metadata(metadata).pod(pod);
        return lws.max_surge(0).max_unavailable(1).json();
    }
    DsBuilder::new("llm", &[("prefill", 1), ("decode", 1)])
        .metadata(metadata)
        .each_role(json!({"spec": {"groupIdentity": "Hash", "leaderWorkerTemplate": {"size": 2}}}))
        .rolling_update("prefill", &json!({"maxSurge": 0, "maxUnavailable": 1}))
        .rolling_update("decode", &json!({"maxSurge": 1, "maxUnavailable": 0}))
        .pods(pod)
        .into()
}

/// Builds an object that Argo CD applies only once the set is healthy.
fn later_wave(note: &str) -> Value {
    json!({
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": "later-wave", "annotations": {"argocd.argoproj.io/sync-wave": "1"}},
        "data": {"note": note},
    })
}

/// Waits until the set is available, and the pods of added groups are gone.
async fn wait_until_available(ctx: &TestContext, kind: Kind) -> Result<()> {
    ctx.wait_for("the set is available with only its own groups", |state| {
        let is_available = match kind {
            Kind::Lws => state.is_available("llm"),
            _ => state.is_ds_available("llm"),
        };
        is_available && pod_uids(state).len() == 2 * GROUPS
    })
    .await?;
    ctx.wait_for_steady_state().await
}

fn pod_uids(state: &NamespaceState) -> BTreeSet<String> {
    let pods = state.all(Kind::Pod);
    pods.map(|pod| pod.uid().to_owned()).collect()
}

fn bad_worker(state: &NamespaceState) -> Option<Object> {
    let mut pods = state.all(Kind::Pod);
    pods.find(|pod| pod.image() == BAD && !pod.is_leader())
        .cloned()
}
