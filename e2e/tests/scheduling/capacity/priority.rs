//! Who gets the nodes of a replaced group, with the real scheduler.
//!
//! Every pod needs one GPU, and every node has one. Fixtures and terms are defined in [`lws_e2e`].

use std::time::Duration;

use anyhow::{Result, ensure};
use lws_e2e::fixtures::capacity::{
    NEW, OLD, add_batch_pod, first_group, high_priority, is_new, pod, wait_for_only,
    wait_for_recovery,
};
use lws_e2e::{Kind, LwsBuilder, Shape, TestContext, on_shared_cluster};
use lws_testenv::DELETE_AFTER;
use serde_json::json;

/// A preempted batch pod is gone, so each incident gets a new one.
async fn crash_roll_and_drain(ctx: &TestContext, shape: Shape) -> Result<()> {
    // While the old group terminates, the batch pod has time to take a node.
    let lws = LwsBuilder::new("llm", 2, 2)
        .pod(high_priority(ctx).await?)
        .pod(json!({"metadata": {"annotations": {DELETE_AFTER: "1s"}}}));
    let set = |image| shape.build(lws.clone().pod(pod(ctx, image, 1)));
    ctx.add_gpu_nodes("a", 4, 1).await?;
    ctx.apply(set(OLD)).await?;
    wait_for_only(ctx, OLD, 4).await?;

    add_batch_pod(ctx, "batch-crash").await?;
    let (leader, worker) = first_group(ctx)?;
    ctx.restart_container(worker.name(), "c").await?;
    wait_for_recovery(ctx, &leader, 2).await?;

    add_batch_pod(ctx, "batch-rollout").await?;
    ctx.apply(set(NEW)).await?;
    wait_for_only(ctx, NEW, 4).await?;

    // A batch pod takes the only free node. `kubectl drain` could also evict the pods of other
    // tests.
    add_batch_pod(ctx, "batch-extra").await?;
    ctx.add_gpu_nodes("extra", 1, 1).await?;
    add_batch_pod(ctx, "batch-drain").await?;
    let (leader, worker) = first_group(ctx)?;
    ctx.kubectl(&["cordon", worker.str_at("/spec/nodeName")])
        .await?;
    ensure!(ctx.evict(worker.name(), json!({})).await? == 201);
    wait_for_recovery(ctx, &leader, 2).await
}

async fn lose_nodes_to_surge_and_undo(ctx: &TestContext, shape: Shape) -> Result<()> {
    let lws = |image| {
        LwsBuilder::new("llm", 1, 2)
            .surge_one_at_a_time()
            .pod(pod(ctx, image, 1))
    };
    ctx.add_gpu_nodes("a", 2, 1).await?;
    ctx.apply(shape.build(lws(OLD))).await?;
    wait_for_only(ctx, OLD, 2).await?;
    // A rollback is recognized by creation timestamps, which have a resolution of one second.
    tokio::time::sleep(Duration::from_secs(1)).await;
    // The new pods never become ready, as with a bad image.
    ctx.apply(shape.build(lws(NEW).manual_readiness())).await?;
    ctx.wait_for_event("Warning", "GroupUnschedulable", "")
        .await?;

    // Otherwise the replacement can be scheduled while the surge group is in the scheduler's
    // backoff.
    let (leader, worker) = first_group(ctx)?;
    ctx.block_termination(&[leader.name()]).await?;
    ctx.restart_container(worker.name(), "c").await?;
    ctx.wait_for("the surge group has a node", |state| {
        let mut pods = state.all(Kind::Pod);
        pods.any(|pod| is_new(pod) && pod.is("PodScheduled"))
    })
    .await?;
    ctx.finish_termination(&[leader.name()]).await?;
    ctx.wait_for_steady_state().await?;
    ensure!(ctx.state().serving_groups().is_empty());

    let output = ctx.plugin(&["rollout", "undo", "llm"]).await?;
    ensure!(output.success, "{output:?}");
    wait_for_only(ctx, OLD, 2).await
}

#[tokio::test]
async fn group_with_a_priority_class_returns_although_a_batch_pod_waits() -> Result<()> {
    on_shared_cluster(async |ctx| ctx.for_every_shape(1, crash_roll_and_drain).await).await
}

#[tokio::test]
async fn undo_brings_back_a_group_whose_nodes_a_bad_surge_group_took() -> Result<()> {
    on_shared_cluster(async |ctx| ctx.for_every_shape(1, lose_nodes_to_surge_and_undo).await).await
}
