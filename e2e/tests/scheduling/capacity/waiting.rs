//! Without `capacityPolicy`, groups that wait for nodes are left alone and delay no recovery.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use std::time::Duration;

use anyhow::{Result, ensure};
use lws_api::names::{annotation, ds_annotation};
use lws_e2e::fixtures::capacity::waiting::{
    add_leader_node, crashed_group_recovers, set, start_rollout_that_needs_larger_nodes,
};
use lws_e2e::fixtures::capacity::{
    NEW, OLD, add_batch_pod, ensure_nodes_kept, high_priority, is_member, is_new, pod,
    wait_for_only, wait_for_unschedulable,
};
use lws_e2e::{DsBuilder, GPU, Kind, LwsBuilder, Object, Shape, TestContext, on_shared_cluster};
use lws_testenv::START_AFTER;
use serde_json::json;
use tokio::time::sleep;

/// The time for which groups are left waiting. A DisaggregatedSet releases capacity after a minute.
const WAIT: Duration = Duration::from_secs(70);

#[derive(Clone, Copy, Debug)]
enum Case {
    /// A DisaggregatedSet whose roles have this identity.
    SeparatePools(&'static str),
    SlowPreemption(Shape),
    PausedRollout(Shape),
    Crash(Shape),
}

/// The cases mostly wait, so they run at the same time.
#[tokio::test]
async fn groups_that_wait_for_nodes_are_left_alone() -> Result<()> {
    let mut cases = Vec::from(["Ordinal", "Hash"].map(Case::SeparatePools));
    for case in [Case::SlowPreemption, Case::PausedRollout, Case::Crash] {
        cases.extend(Shape::ALL.map(case));
    }
    let scenario = async |ctx: &TestContext, case| match case {
        Case::SeparatePools(identity) => roles_wait_for_their_own_pools(ctx, identity).await,
        Case::SlowPreemption(shape) => surge_groups_wait_for_preempted_pods(ctx, shape).await,
        Case::PausedRollout(shape) => {
            paused_rollout_keeps_partially_scheduled_groups(ctx, shape).await
        }
        Case::Crash(shape) => group_recovers_while_surge_groups_wait(ctx, shape).await,
    };
    on_shared_cluster(async |ctx| ctx.for_every_case(cases.len(), cases, scenario).await).await
}

/// Each role has a pool with capacity for its group and half of its surge group.
async fn roles_wait_for_their_own_pools(ctx: &TestContext, identity: &str) -> Result<()> {
    let roles = ["prefill", "decode"];
    let set = |image| {
        roles.iter().fold(DsBuilder::new("llm", &[]), |ds, role| {
            let lws = LwsBuilder::new(role, 1, 2)
                .identity(identity)
                .surge_one_at_a_time()
                .pod(pod(ctx, image, 1))
                .pod(json!({"spec": {"nodeSelector": {"rack": role}}}));
            ds.role(role, json!({"spec": lws.json()["spec"]}))
        })
    };
    let mut nodes = Vec::new();
    for role in roles {
        nodes.extend(ctx.add_gpu_nodes(role, 1, 3).await?);
    }
    ctx.apply(set(OLD)).await?;
    wait_for_only(ctx, OLD, 4).await?;
    ctx.apply(set(NEW)).await?;
    wait_for_unschedulable(ctx, 2).await?;
    add_batch_pod(ctx, "batch").await?;
    sleep(WAIT).await;
    ensure_nodes_kept(ctx, is_member)?;

    for node in nodes {
        ctx.resize_node(&node, GPU, "5").await?;
    }
    wait_for_only(ctx, NEW, 4).await
}

async fn surge_groups_wait_for_preempted_pods(ctx: &TestContext, shape: Shape) -> Result<()> {
    let priority = high_priority(ctx).await?;
    let set = |image| {
        let lws = set(ctx, 2, image, 1).pod(priority.clone());
        shape.build(lws.max_surge(2).max_unavailable(0))
    };
    add_leader_node(ctx).await?;
    ctx.add_gpu_nodes("a", 4, 1).await?;
    ctx.apply(set(OLD)).await?;
    wait_for_only(ctx, OLD, 4).await?;
    let batch = ["batch-0", "batch-1"];
    for name in batch {
        add_batch_pod(ctx, name).await?;
        ctx.wait_for("the batch pod runs", |state| state.pod(name).is_ready())
            .await?;
    }
    ctx.block_termination(&batch).await?;
    ctx.apply(set(NEW)).await?;
    ctx.wait_for("both batch pods are preempted", |state| {
        batch.iter().all(|name| state.pod(name).is_terminating())
    })
    .await?;
    sleep(WAIT).await;
    ensure_nodes_kept(ctx, is_member)?;

    ctx.finish_termination(&batch).await?;
    wait_for_only(ctx, NEW, 4).await
}

/// With `restartPolicy: None`, a leader keeps serving without its worker.
async fn paused_rollout_keeps_partially_scheduled_groups(
    ctx: &TestContext,
    shape: Shape,
) -> Result<()> {
    let set = |image| shape.build(set(ctx, 2, image, 1).group(json!({"restartPolicy": "None"})));
    add_leader_node(ctx).await?;
    let node = ctx.add_gpu_nodes("a", 1, 2).await?.remove(0);
    ctx.apply(set(OLD)).await?;
    wait_for_only(ctx, OLD, 4).await?;
    ctx.kubectl(&["cordon", &node]).await?;
    let pods: Vec<Object> = ctx.state().all(Kind::Pod).cloned().collect();
    for worker in pods.iter().filter(|pod| !pod.is_leader()) {
        ctx.delete(Kind::Pod, worker.name()).await?;
    }
    wait_for_unschedulable(ctx, 2).await?;

    let paused = match shape {
        Shape::Ordinal | Shape::Hash => annotation::PAUSED,
        Shape::Disaggregated => ds_annotation::PAUSED,
    };
    ctx.annotate(shape.kind(), "llm", json!({paused: "true"}))
        .await?;
    ctx.apply(set(NEW)).await?;
    sleep(WAIT).await;
    ensure_nodes_kept(ctx, Object::is_leader)?;
    ensure!(!ctx.state().versions(Kind::Pod).any(is_new));
    Ok(())
}

/// If an old Ordinal group is down and may be updated, lws removes the waiting surge groups and
/// updates that group on its own nodes. So a partition keeps group 0, which crashes, on the old
/// revision. Its leader starts slowly, so that the controller always sees the group down.
async fn group_recovers_while_surge_groups_wait(ctx: &TestContext, shape: Shape) -> Result<()> {
    let configure = |lws: LwsBuilder| {
        let lws = lws.max_unavailable(0);
        if shape != Shape::Ordinal {
            return lws;
        }
        let slow = json!({"metadata": {"annotations": {START_AFTER: "3s"}}});
        lws.spec(json!({"rolloutStrategy": {"rollingUpdateConfiguration": {"partition": 1}}}))
            .group(json!({"leaderTemplate": slow}))
    };
    start_rollout_that_needs_larger_nodes(ctx, shape, 2, configure).await?;
    wait_for_unschedulable(ctx, 2).await?;
    sleep(WAIT).await;
    crashed_group_recovers(ctx).await
}
