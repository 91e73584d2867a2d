//! Sets that do not fit into a ResourceQuota.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use std::time::Duration;

use anyhow::Result;
use lws_e2e::fixtures::capacity::{NEW, OLD, TIMEOUT, pod, wait_for_only};
use lws_e2e::{GPU, Kind, LwsBuilder, TestContext, on_shared_cluster};
use serde_json::json;

#[tokio::test]
async fn exceeded_quota_is_a_replica_failure() -> Result<()> {
    let cases = [
        ("Ordinal", "Shared", "pods=3"),
        ("Hash", "Shared", "pods=1"),
        ("Ordinal", "UniquePerReplica", "services=1"),
        ("Ordinal", "Shared", "count/statefulsets.apps=2"),
    ];
    on_shared_cluster(async |ctx| ctx.for_every_case(4, cases, exceed_quota).await).await
}

#[tokio::test]
async fn template_whose_group_exceeds_the_quota_replaces_nothing() -> Result<()> {
    let cases = [(1, 5), (5, 1)];
    on_shared_cluster(async |ctx| ctx.for_every_case(2, cases, reject_template).await).await
}

#[tokio::test]
async fn raised_quota_ends_the_backoff_of_the_workload() -> Result<()> {
    let cases = ["Ordinal", "Hash"];
    on_shared_cluster(async |ctx| ctx.for_every_case(2, cases, raise_quota).await).await
}

async fn exceed_quota(
    ctx: &TestContext,
    (identity, subdomain, limit): (&str, &str, &str),
) -> Result<()> {
    ctx.create_quota(limit).await?;
    let network = json!({"subdomainPolicy": subdomain});
    let spec = json!({"groupIdentity": identity, "networkConfig": network});
    ctx.create(LwsBuilder::new("demo", 2, 2).spec(spec)).await?;
    // The manager learns of rejected pods from events, which queue behind those of other tests.
    ctx.wait_for_within(TIMEOUT, "the quota is reported", |state| {
        let failure = state.lws("demo").condition_entry("ReplicaFailure");
        failure.is_some_and(|failure| failure.to_string().contains("exceeded quota"))
            && state.lws("demo").is("Reconciling")
    })
    .await?;
    ctx.scale("demo", 0).await?;
    ctx.wait_for("the condition is removed", |state| {
        state.lws("demo").true_conditions() == ["Available"]
    })
    .await
}

/// A group of `size` pods with `gpus` GPUs each needs 5 GPUs, and the quota allows 4.
async fn reject_template(ctx: &TestContext, (size, gpus): (i64, u32)) -> Result<()> {
    ctx.add_gpu_nodes("a", 1, 100).await?;
    ctx.create_quota(&format!("requests.{GPU}=4")).await?;
    ctx.create_and_wait(LwsBuilder::new("demo", 1, 1).pod(pod(ctx, OLD, 1)))
        .await?;
    let before = ctx.state().pod_uids("demo");
    ctx.replace_spec(LwsBuilder::new("demo", 1, size).pod(pod(ctx, NEW, gpus)))
        .await?;
    ctx.wait_for("the template is rejected", |state| {
        let stalled = state.lws("demo").condition_entry("Stalled");
        stalled.is_some_and(|stalled| {
            stalled["reason"] == "TemplateRejected" && stalled["message"].to_string().contains(GPU)
        })
    })
    .await?;
    assert_eq!(ctx.state().pod_uids("demo"), before);

    set_quota(ctx, &format!("requests.{GPU}"), 5).await?;
    wait_for_only(ctx, NEW, usize::try_from(size)?).await
}

/// Each change of a workload is one more failure, after which its controller waits twice as long.
async fn raise_quota(ctx: &TestContext, identity: &str) -> Result<()> {
    ctx.add_gpu_nodes("a", 1, 100).await?;
    ctx.create_quota("pods=0").await?;
    let set = LwsBuilder::new("demo", 1, 2).identity(identity);
    ctx.create(set.pod(pod(ctx, NEW, 1))).await?;
    ctx.wait_for_condition("demo", "QuotaExceeded").await?;
    let kind = if identity == "Hash" {
        Kind::Deployment
    } else {
        Kind::StatefulSet
    };
    for attempt in 0..20 {
        ctx.annotate(kind, "demo", json!({"attempt": attempt.to_string()}))
            .await?;
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    set_quota(ctx, "pods", 2).await?;
    wait_for_only(ctx, NEW, 2).await
}

async fn set_quota(ctx: &TestContext, resource: &str, amount: u32) -> Result<()> {
    let patch = json!({"spec": {"hard": {resource: amount.to_string()}}}).to_string();
    ctx.kubectl(&["patch", "quota/small", "--type=merge", "-p", &patch])
        .await
        .map(drop)
}
