//! Without `capacityPolicy`, groups that wait for nodes are left alone and delay no recovery.
//!
//! `scheduling/capacity` has the slower cases. Fixtures and terms are defined in [`lws_e2e`].

use anyhow::{Context, Result, ensure};
use lws_api::names::REPLACEMENT_GATE;
use lws_e2e::fixtures::capacity::waiting::{
    crashed_group_recovers, start_rollout_that_needs_larger_nodes,
};
use lws_e2e::fixtures::capacity::{NEW, is_new, wait_for_only};
use lws_e2e::{Kind, NamespaceState, Object, Shape, TestContext, on_shared_cluster};

#[tokio::test]
async fn new_groups_wait_in_a_queue_and_say_so_but_a_crashed_one_does_not() -> Result<()> {
    on_shared_cluster(async |ctx| ctx.for_every_shape(1, new_groups_wait_at_the_gate).await).await
}

async fn new_groups_wait_at_the_gate(ctx: &TestContext, shape: Shape) -> Result<()> {
    const REASON: &str = "rollout starts at most";
    start_rollout_that_needs_larger_nodes(ctx, shape, 6, |lws| lws.max_unavailable(1)).await?;
    ctx.wait_for_event("Warning", "GroupUnschedulable", "")
        .await?;
    ctx.wait_for_steady_state().await?;
    crashed_group_recovers(ctx).await?;
    ensure_one_start_per_set(&ctx.state())?;

    ctx.wait_for_event("Normal", "GroupWaiting", REASON).await?;
    let explains = |event: &&Object| event.str_at("/note").contains(REASON);
    let event = ctx.state().all(Kind::Event).find(explains).cloned();
    let event = event.context("the event is gone")?;
    ensure!(event.str_at("/regarding/kind") == "LeaderWorkerSet");
    let note = event.str_at("/note");
    let text = &note[note.find(REASON).unwrap_or_default()..];
    let status = ctx
        .plugin(&["status", event.str_at("/regarding/name")])
        .await?;
    ensure!(status.mentions(text), "{status:?} lacks {text:?}");

    ctx.add_gpu_nodes("large", 1, 100).await?;
    wait_for_only(ctx, NEW, 12).await
}

fn ensure_one_start_per_set(state: &NamespaceState) -> Result<()> {
    for lws in state.names(Kind::Lws) {
        let leaders = state
            .pods_of(lws)
            .filter(|pod| pod.is_leader() && is_new(pod));
        let started = leaders.filter(|pod| !pod.has_scheduling_gate(REPLACEMENT_GATE));
        let started: Vec<_> = started.map(Object::name).collect();
        ensure!(started.len() <= 1, "past the gate: {started:?}");
    }
    Ok(())
}
