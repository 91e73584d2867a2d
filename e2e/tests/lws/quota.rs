//! Sets under a ResourceQuota, and rollouts without spare capacity.
//!
//! The manager learns of rejected pods from the StatefulSet controller's events. On the shared
//! cluster, those queue behind the events of other tests.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use std::time::Duration;

use anyhow::Result;
use futures::future::{join_all, try_join_all};
use lws_e2e::{DsBuilder, Kind, LwsBuilder, RESERVED_TAINT, TestContext, on_own_cluster};
use serde_json::{Value, json};

const OLD: &str = "nginx:1.27";
const NEW: &str = "nginx:1.28";
const GPU: &str = "nvidia.com/gpu";

#[tokio::test]
async fn exceeded_quota_is_a_replica_failure() -> Result<()> {
    let cases = [
        ("Ordinal", "Shared", "--hard=pods=3"),
        ("Hash", "Shared", "--hard=pods=1"),
        ("Ordinal", "UniquePerReplica", "--hard=services=1"),
        ("Ordinal", "Shared", "--hard=count/statefulsets.apps=2"),
    ];
    on_own_cluster("quota", async |cluster| {
        let runs = cases.map(|(identity, subdomain, limit)| {
            cluster.in_new_namespace(async move |ctx| {
                create_quota(ctx, limit).await?;
                let network = json!({"subdomainPolicy": subdomain});
                let spec = json!({"groupIdentity": identity, "networkConfig": network});
                ctx.create(LwsBuilder::new("demo", 2, 2).spec(spec)).await?;
                ctx.wait_for("the quota is reported", |state| {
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
            })
        });
        try_join_all(runs).await.map(drop)
    })
    .await
}

/// The resource that limits a namespace.
#[derive(Clone, Copy, Debug)]
enum Limit {
    PodQuota,
    GpuQuota,
    Node,
}

#[derive(Clone, Copy, Debug)]
enum Case {
    /// 3 groups of 3 pods with surge, in the room for exactly those.
    Surge(&'static str, Limit),
    /// Two roles with 2 groups of 2 pods each.
    RoleSurge(&'static str, Limit),
    SplitRoles,
    /// One group of `size` pods with this many GPUs each cannot fit into 4 GPUs.
    NeverFits {
        size: i64,
        gpus: i64,
    },
    RaisedQuota(&'static str),
}

/// The cases mostly wait, so they share one cluster and run at the same time.
#[tokio::test]
async fn rollout_without_spare_capacity_finishes_if_its_end_state_fits() -> Result<()> {
    let cases = [
        Case::Surge("Ordinal", Limit::PodQuota),
        Case::Surge("Ordinal", Limit::GpuQuota),
        Case::Surge("Ordinal", Limit::Node),
        Case::Surge("Hash", Limit::PodQuota),
        Case::Surge("Hash", Limit::Node),
        Case::RoleSurge("Ordinal", Limit::PodQuota),
        Case::RoleSurge("Hash", Limit::GpuQuota),
        Case::RoleSurge("Hash", Limit::Node),
        Case::SplitRoles,
        Case::NeverFits { size: 1, gpus: 5 },
        Case::NeverFits { size: 5, gpus: 1 },
        Case::RaisedQuota("Ordinal"),
        Case::RaisedQuota("Hash"),
    ];
    on_own_cluster("full", async |cluster| {
        let runs = cases.map(|case| {
            cluster.in_new_namespace(async move |ctx| {
                let result = match case {
                    Case::Surge(identity, limit) => roll_with_surge(ctx, identity, limit).await,
                    Case::RoleSurge(identity, limit) => roll_roles(ctx, identity, limit).await,
                    Case::SplitRoles => split_roles(ctx).await,
                    Case::NeverFits { size, gpus } => reject_template(ctx, size, gpus).await,
                    Case::RaisedQuota(identity) => raise_quota(ctx, identity).await,
                };
                let displaced = ctx.state().events("GroupDisplaced").len();
                println!(
                    "{case:?}: {displaced} groups displaced, passed: {}",
                    result.is_ok()
                );
                result.map_err(|error| error.context(format!("{case:?}")))
            })
        });
        join_all(runs).await.into_iter().collect()
    })
    .await
}

async fn roll_with_surge(ctx: &TestContext, identity: &str, limit: Limit) -> Result<()> {
    limit_to(ctx, limit, 9).await?;
    let set = |image| {
        let lws = LwsBuilder::new("demo", 3, 3).identity(identity);
        lws.max_surge(1).max_unavailable(1).pod(pod(ctx, image, 1))
    };
    ctx.create_and_wait(set(OLD)).await?;
    let since = ctx.history_position();
    ctx.replace_spec(set(NEW)).await?;
    wait_for_new_pods(ctx, 9).await?;
    ctx.wait_for_available("demo").await?;
    let ready = ctx.state().min_ready_pods(since, |_| true);
    assert!(
        ready >= 6,
        "{identity} {limit:?}: only {ready} pods were ready"
    );
    Ok(())
}

async fn roll_roles(ctx: &TestContext, identity: &str, limit: Limit) -> Result<()> {
    limit_to(ctx, limit, 8).await?;
    let set = |image| {
        let spec =
            json!({"spec": {"groupIdentity": identity, "leaderWorkerTemplate": {"size": 2}}});
        let mut ds = DsBuilder::new("llm", &[("prefill", 2), ("decode", 2)]);
        for role in ["prefill", "decode"] {
            let limits = json!({"maxSurge": 1, "maxUnavailable": 1});
            ds = ds.role(role, spec.clone()).rolling_update(role, &limits);
        }
        ds.pods(pod(ctx, image, 1))
    };
    ctx.create_ds_and_wait(set(OLD)).await?;
    let since = ctx.history_position();
    ctx.replace_ds_spec(set(NEW)).await?;
    wait_for_new_pods(ctx, 8).await?;
    ctx.wait_for_ds_available("llm").await?;
    let serving = ctx.state().min_serving("llm", since);
    assert!(
        serving.values().all(|groups| *groups >= 1),
        "{identity} {limit:?}: {serving:?}"
    );
    Ok(())
}

/// Both roles go from 1 group with 4 GPUs to 2 groups with 2, on a node with 8.
async fn split_roles(ctx: &TestContext) -> Result<()> {
    limit_to(ctx, Limit::Node, 8).await?;
    let set = |groups, image, gpus| {
        DsBuilder::new("llm", &[("prefill", groups), ("decode", groups)])
            .pods(pod(ctx, image, gpus))
    };
    ctx.create_ds_and_wait(set(1, OLD, 4)).await?;
    ctx.replace_ds_spec(set(2, NEW, 2)).await?;
    wait_for_new_pods(ctx, 4).await
}

async fn reject_template(ctx: &TestContext, size: i64, gpus: i64) -> Result<()> {
    limit_to(ctx, Limit::GpuQuota, 4).await?;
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
    wait_for_new_pods(ctx, usize::try_from(size)?).await
}

/// Each change of a workload is one more failure, after which its controller waits twice as long.
async fn raise_quota(ctx: &TestContext, identity: &str) -> Result<()> {
    limit_to(ctx, Limit::PodQuota, 0).await?;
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
    wait_for_new_pods(ctx, 2).await
}

/// Gives the namespace a node of its own, and room for `amount` pods with one GPU each.
async fn limit_to(ctx: &TestContext, limit: Limit, amount: u32) -> Result<()> {
    let node = ctx.namespace();
    let gpus = if matches!(limit, Limit::Node) {
        amount
    } else {
        100
    };
    let labels = json!({"type": "kwok", "pool": node});
    ctx.add_node_with(node, labels, json!({GPU: gpus.to_string()}))
        .await?;
    match limit {
        Limit::PodQuota => create_quota(ctx, &format!("--hard=pods={amount}")).await,
        Limit::GpuQuota => create_quota(ctx, &format!("--hard=requests.{GPU}={amount}")).await,
        Limit::Node => Ok(()),
    }
}

async fn create_quota(ctx: &TestContext, limit: &str) -> Result<()> {
    ctx.kubectl(&["create", "quota", "small", limit]).await?;
    let is_counted = "--for=jsonpath={.status.used}";
    ctx.kubectl(&["wait", "quota/small", is_counted, "--timeout=90s"])
        .await
        .map(drop)
}

async fn set_quota(ctx: &TestContext, resource: &str, amount: u32) -> Result<()> {
    let patch = json!({"spec": {"hard": {resource: amount.to_string()}}}).to_string();
    ctx.kubectl(&["patch", "quota/small", "--type=merge", "-p", &patch])
        .await
        .map(drop)
}

fn pod(ctx: &TestContext, image: &str, gpus: i64) -> Value {
    let resources = json!({"limits": {GPU: gpus.to_string()}});
    json!({"spec": {
        "nodeSelector": {"pool": ctx.namespace()},
        "tolerations": [{"key": RESERVED_TAINT, "operator": "Exists"}],
        "containers": [{"name": "c", "image": image, "resources": resources}],
    }})
}

async fn wait_for_new_pods(ctx: &TestContext, count: usize) -> Result<()> {
    ctx.wait_for_within(Duration::from_secs(240), "only new pods exist", |state| {
        let pods = || state.all(Kind::Pod);
        pods().count() == count && pods().all(|pod| pod.is_ready() && pod.image() == NEW)
    })
    .await
}
