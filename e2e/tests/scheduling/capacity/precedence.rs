//! A group that cannot serve releases its capacity to a group that can, with the real scheduler.
//!
//! The sets have the recommended policies. Each node fits one pod, and a group has two. Fixtures
//! and terms are defined in [`lws_e2e`].

use anyhow::{Context, Result, ensure};
use lws_api::names::{REPLACEMENT_GATE, ds_label};
use lws_e2e::fixtures::capacity::{
    NEW, OLD, TIMEOUT, add_batch_pod, bound_pods, first_group, is_member, is_new, pod,
    wait_for_bound_pods, wait_for_only, wait_for_recovery, wait_for_unschedulable,
};
use lws_e2e::{
    DsBuilder, Kind, LwsBuilder, NamespaceState, Object, Shape, TestContext, on_shared_cluster,
};
use serde_json::{Value, json};

#[derive(Clone, Copy, Debug)]
enum Case {
    MistypedImage(Shape),
    MistypedSelector(Shape),
    StalledSurgeAndDrain(Shape),
    StalledSurgeAndLostNode(Shape),
    CancelledDrain(Shape),
    LostDuringSurgeEviction(Shape),
    DeletedNode(Shape),
    DeletedDuringSurgeEviction(Shape),
    PartiallyScheduledSurgeGroup(Shape),
    UnusableNode(Shape),
    /// A DisaggregatedSet whose roles have this identity.
    PoolsByAffinity(&'static str),
}

#[tokio::test]
async fn capacity_goes_to_the_groups_that_can_serve() -> Result<()> {
    let mut cases = Vec::from(["Ordinal", "Hash"].map(Case::PoolsByAffinity));
    for case in [
        Case::MistypedImage,
        Case::MistypedSelector,
        Case::StalledSurgeAndDrain,
        Case::CancelledDrain,
        Case::PartiallyScheduledSurgeGroup,
        Case::UnusableNode,
    ] {
        cases.extend(Shape::ALL.map(case));
    }
    // An Ordinal group stays on its lost node.
    for case in [
        Case::StalledSurgeAndLostNode,
        Case::LostDuringSurgeEviction,
        Case::DeletedNode,
        Case::DeletedDuringSurgeEviction,
    ] {
        cases.extend([Shape::Hash, Shape::Disaggregated].map(case));
    }
    let scenario = async |ctx: &TestContext, case| match case {
        Case::MistypedImage(shape) => corrected_image_starts_at_once(ctx, shape).await,
        Case::MistypedSelector(shape) => corrected_selector_gets_all_nodes(ctx, shape).await,
        Case::StalledSurgeAndDrain(shape) => {
            let leader = stall_a_rollout(ctx, shape).await?;
            ctx.drain_node_of(&leader).await?;
            wait_for_recovery(ctx, &leader, roles(shape)).await
        }
        Case::StalledSurgeAndLostNode(shape) => {
            let leader = stall_a_rollout(ctx, shape).await?;
            ctx.lose_node_of(&leader).await?;
            wait_for_recovery(ctx, &leader, roles(shape)).await
        }
        Case::CancelledDrain(shape) => pending_surge_group_ends_with_its_drain(ctx, shape).await,
        Case::LostDuringSurgeEviction(shape) => {
            surge_eviction_ends_if_the_drained_node_is_lost(ctx, shape).await
        }
        Case::DeletedNode(shape) => deleted_node_delays_no_replacement(ctx, shape).await,
        Case::DeletedDuringSurgeEviction(shape) => {
            surge_group_stays_if_the_node_is_deleted(ctx, shape).await
        }
        Case::PartiallyScheduledSurgeGroup(shape) => {
            surge_group_is_reclaimed_for_a_plain_pod(ctx, shape).await
        }
        Case::UnusableNode(shape) => group_releases_a_node_that_it_cannot_use(ctx, shape).await,
        Case::PoolsByAffinity(identity) => {
            surge_eviction_beside_a_pending_role(ctx, identity).await
        }
    };
    on_shared_cluster(async |ctx| ctx.for_every_case(15, cases, scenario).await).await
}

/// The number of roles, each of which has one group unless a case says otherwise.
fn roles(shape: Shape) -> usize {
    match shape {
        Shape::Ordinal | Shape::Hash => 1,
        Shape::Disaggregated => 2,
    }
}

fn set(ctx: &TestContext, groups: usize, image: &str) -> LwsBuilder {
    LwsBuilder::new("llm", groups as i64, 2)
        .surge_one_at_a_time()
        .pod(pod(ctx, image, 1))
        .spec(json!({
            "failurePolicy": {"startupDeadlineSeconds": 3600, "nodeLost": {"afterSeconds": 5}},
            "disruptionPolicy": {"waitForReplacementSeconds": 3600},
            "capacityPolicy": {},
        }))
}

fn with_short_deadline(set: LwsBuilder) -> LwsBuilder {
    set.spec(json!({"capacityPolicy": {"schedulingDeadlineSeconds": 5}}))
}

async fn start(ctx: &TestContext, shape: Shape) -> Result<()> {
    start_set(ctx, shape, set(ctx, roles(shape), OLD)).await
}

async fn start_set(ctx: &TestContext, shape: Shape, set: LwsBuilder) -> Result<()> {
    ctx.apply(shape.build(set)).await?;
    wait_for_only(ctx, OLD, 2 * roles(shape)).await?;
    ctx.wait_for_steady_state().await
}

/// Starts a drain that times out while its eviction waits for a surge group.
async fn time_out_a_drain(ctx: &TestContext, node: &str) -> Result<()> {
    let drain = format!("drain {node} --timeout=4s");
    ensure!(ctx.kubectl_line(&drain).await.is_err(), "nothing waited");
    ctx.wait_for("a surge eviction begins", has_surge_eviction)
        .await
}

fn has_surge_eviction(state: &NamespaceState) -> bool {
    state.all(Kind::Lws).any(|lws| lws.is("SurgeEviction"))
}

async fn corrected_image_starts_at_once(ctx: &TestContext, shape: Shape) -> Result<()> {
    let groups = roles(shape);
    ctx.add_gpu_nodes("a", 2 * groups, 1).await?;
    ctx.apply(shape.build(set(ctx, groups, OLD).manual_readiness()))
        .await?;
    for pod in wait_for_bound_pods(ctx, 2 * groups).await? {
        ctx.fail_image_pull(pod.name(), "c").await?;
    }
    ctx.apply(shape.build(set(ctx, groups, NEW))).await?;
    wait_for_only(ctx, NEW, 2 * groups).await
}

async fn corrected_selector_gets_all_nodes(ctx: &TestContext, shape: Shape) -> Result<()> {
    let set = |image| set(ctx, 2, image).group(json!({"leaderTemplate": pod(ctx, image, 1)}));
    ctx.add_gpu_nodes("a", 4, 1).await?;
    let typo = json!({"workerTemplate": {"spec": {"nodeSelector": {"rack": "typo"}}}});
    ctx.apply(shape.build(set(OLD).group(typo))).await?;
    wait_for_bound_pods(ctx, 2).await?;
    wait_for_unschedulable(ctx, 2).await?;
    ctx.apply(shape.build(set(NEW))).await?;
    wait_for_only(ctx, NEW, 4).await?;
    let state = ctx.state();
    let new = state.versions(Kind::Pod).filter(|pod| is_new(pod));
    let mut serving = new.filter(|pod| pod.is_leader() && pod.is("PodScheduled"));
    // An Ordinal surge group ends with the rollout.
    let is_deleted = |pod: &Object| shape != Shape::Ordinal && pod.is_terminating();
    ensure!(!serving.any(is_deleted), "a corrected group was deleted");
    Ok(())
}

/// Lets surge groups that never become ready take all free nodes. Returns the leader of a group
/// that serves.
async fn stall_a_rollout(ctx: &TestContext, shape: Shape) -> Result<Object> {
    ctx.add_gpu_nodes("a", 4 * roles(shape), 1).await?;
    start(ctx, shape).await?;
    let mut bad = shape.build(set(ctx, roles(shape), NEW).manual_readiness());
    bad["spec"]["progressDeadlineSeconds"] = json!(20);
    ctx.apply(bad).await?;
    wait_for_bound_pods(ctx, 4 * roles(shape)).await?;
    ctx.wait_for_within(TIMEOUT, "the rollout has stalled", |state| {
        state.get(shape.kind(), "llm").is("Stalled")
    })
    .await?;
    Ok(first_group(ctx)?.0)
}

async fn pending_surge_group_ends_with_its_drain(ctx: &TestContext, shape: Shape) -> Result<()> {
    let pods = 2 * roles(shape);
    ctx.add_gpu_nodes("a", pods + 2, 1).await?;
    start(ctx, shape).await?;
    let (_, worker) = first_group(ctx)?;
    ctx.create(LwsBuilder::new("neighbor", 1, 2).pod(pod(ctx, OLD, 1)))
        .await?;
    wait_for_only(ctx, OLD, pods + 2).await?;

    let node = worker.str_at("/spec/nodeName");
    time_out_a_drain(ctx, node).await?;
    wait_for_unschedulable(ctx, 2).await?;
    ctx.kubectl(&["uncordon", node]).await?;
    wait_for_only(ctx, OLD, pods + 2).await?;
    ctx.wait_for("the surge eviction has ended", |state| {
        !has_surge_eviction(state)
    })
    .await?;

    let crashed = ctx.state().pod("neighbor-0-1").clone();
    ctx.restart_container(crashed.name(), "c").await?;
    wait_for_recovery(ctx, &crashed, roles(shape) + 1).await
}

async fn surge_eviction_ends_if_the_drained_node_is_lost(
    ctx: &TestContext,
    shape: Shape,
) -> Result<()> {
    ctx.add_gpu_nodes("a", 2 * roles(shape) + 4, 1).await?;
    start(ctx, shape).await?;
    let (leader, _) = first_group(ctx)?;
    time_out_a_drain(ctx, leader.str_at("/spec/nodeName")).await?;
    ctx.lose_node_of(&leader).await?;
    ctx.wait_for_within(TIMEOUT, "only the stuck leader is left over", |state| {
        let mut pods = state.all(Kind::Pod);
        state.pod(leader.name()).is_terminating()
            && state.serving_groups().len() == roles(shape)
            && !has_surge_eviction(state)
            && !pods.any(|pod| pod.has_scheduling_gate(REPLACEMENT_GATE))
    })
    .await?;
    ctx.finish_termination(&[leader.name()]).await
}

/// Kubernetes removes the pods of a deleted Node only after about a minute.
async fn deleted_node_delays_no_replacement(ctx: &TestContext, shape: Shape) -> Result<()> {
    ctx.add_gpu_nodes("a", 2 * roles(shape) + 2, 1).await?;
    // With `nodeLost`, lws would force-delete the pod.
    let defaults = json!({"failurePolicy": {"nodeLost": null}});
    start_set(ctx, shape, set(ctx, roles(shape), OLD).spec(defaults)).await?;
    let (leader, worker) = first_group(ctx)?;
    ctx.lose_node_of(&leader).await?;
    ctx.kubectl(&["delete", "node", leader.str_at("/spec/nodeName")])
        .await?;
    ctx.restart_container(worker.name(), "c").await?;
    ctx.wait_for("a replacement serves beside the lost pod", |state| {
        let is_reported = |lws: &Object| {
            let condition = lws.condition_entry("NodeLost");
            condition.is_some_and(|it| it.to_string().contains("were deleted"))
        };
        state.has(Kind::Pod, leader.name())
            && state.serving_groups().len() == roles(shape)
            && state.all(Kind::Lws).any(is_reported)
    })
    .await
}

async fn surge_group_stays_if_the_node_is_deleted(ctx: &TestContext, shape: Shape) -> Result<()> {
    ctx.add_gpu_nodes("a", 2 * roles(shape), 1).await?;
    start(ctx, shape).await?;
    let (leader, _) = first_group(ctx)?;
    let node = leader.str_at("/spec/nodeName");
    time_out_a_drain(ctx, node).await?;
    wait_for_unschedulable(ctx, 2).await?;
    let is_surge_group = |pod: &&Object| pod.is_leader() && !pod.is("PodScheduled");
    let surge_group = ctx.state().all(Kind::Pod).find(is_surge_group).cloned();
    let surge_group = surge_group.context("no surge group exists")?;
    ctx.block_termination(&[leader.name()]).await?;
    ctx.kubectl(&["delete", "node", node]).await?;
    ctx.wait_for_removal(Kind::Pod, leader.name()).await?;
    ctx.add_gpu_nodes("b", 1, 1).await?;
    wait_for_recovery(ctx, &leader, roles(shape)).await?;
    let has_stayed = ctx.state().serving_uids().contains(surge_group.uid());
    ensure!(has_stayed, "the surge group was withdrawn");
    Ok(())
}

async fn surge_group_is_reclaimed_for_a_plain_pod(ctx: &TestContext, shape: Shape) -> Result<()> {
    let pods = 2 * roles(shape);
    ctx.add_gpu_nodes("a", pods, 1).await?;
    start_set(ctx, shape, with_short_deadline(set(ctx, roles(shape), OLD))).await?;
    let (leader, _) = first_group(ctx)?;
    time_out_a_drain(ctx, leader.str_at("/spec/nodeName")).await?;
    let since = ctx.history_position();
    wait_for_unschedulable(ctx, 2).await?;
    // The neighbor's node is free for a moment, as in a restart.
    ctx.add_gpu_nodes("b", 1, 1).await?;
    wait_for_bound_pods(ctx, pods + 1).await?;
    add_batch_pod(ctx, "neighbor").await?;
    ctx.wait_for("the neighbor runs, and the surge is pending", |state| {
        let pending = state.all(Kind::Pod).filter(|pod| !pod.is("PodScheduled"));
        state.pod("neighbor").is_ready() && pending.count() == 2
    })
    .await?;
    ctx.wait_for_event("Normal", "GroupReclaimed", "only a surge group")
        .await?;
    let fewest = ctx.state().fewest_whole_groups(since, is_member);
    ensure!(fewest == roles(shape), "only {fewest} groups served");
    Ok(())
}

/// Two leaders have the only two nodes, and the workers of one set select no node at all.
async fn group_releases_a_node_that_it_cannot_use(ctx: &TestContext, shape: Shape) -> Result<()> {
    let node = ctx.add_gpu_nodes("a", 1, 1).await?.remove(0);
    let set = |name, workers: Value| {
        let leader = json!({"leaderTemplate": pod(ctx, OLD, 1)});
        let lws = with_short_deadline(set(ctx, 1, OLD)).metadata(json!({"name": name}));
        shape.build(
            lws.group(leader)
                .pod(json!({"spec": {"nodeSelector": workers}})),
        )
    };
    ctx.apply(set("bad", json!({"rack": "typo"}))).await?;
    wait_for_bound_pods(ctx, 1).await?;
    let other = ctx.add_gpu_nodes("b", 1, 1).await?.remove(0);
    ctx.apply(set("good", json!({"open": "true"}))).await?;
    wait_for_bound_pods(ctx, 2).await?;
    ctx.kubectl(&["label", "node", &node, &other, "open=true"])
        .await?;
    let serves = |state: &NamespaceState| state.serving_groups().len() == 1;
    ctx.wait_for_within(TIMEOUT, "the good set serves", serves)
        .await
}

/// Prefill lacks a node in its own pool, which says nothing about the capacity for a surge group of
/// decode.
async fn surge_eviction_beside_a_pending_role(ctx: &TestContext, identity: &str) -> Result<()> {
    let role = |name: &str, groups| -> Value {
        let rack = json!({"key": "rack", "operator": "In", "values": [name]});
        let required = json!({"nodeSelectorTerms": [{"matchExpressions": [rack]}]});
        let affinity = json!({"requiredDuringSchedulingIgnoredDuringExecution": required});
        let lws = set(ctx, groups, OLD)
            .identity(identity)
            .pod(json!({"spec": {"affinity": {"nodeAffinity": affinity}}}));
        json!({"spec": lws.json()["spec"]})
    };
    let ds = |prefill| {
        DsBuilder::new("llm", &[])
            .role("prefill", role("prefill", prefill))
            .role("decode", role("decode", 1))
    };
    ctx.add_gpu_nodes("prefill", 2, 1).await?;
    ctx.add_gpu_nodes("decode", 5, 1).await?;
    ctx.apply(ds(1)).await?;
    wait_for_only(ctx, OLD, 4).await?;
    ctx.apply(ds(2)).await?;
    wait_for_unschedulable(ctx, 2).await?;

    let is_decode = |pod: &Object| pod.label(ds_label::ROLE) == Some("decode");
    let since = ctx.history_position();
    let mut pods = bound_pods(&ctx.state()).into_iter();
    let drained = pods.find(is_decode).context("decode has no pod")?;
    ctx.drain_node_of(&drained).await?;
    wait_for_recovery(ctx, &drained, 2).await?;
    let fewest = ctx.state().fewest_whole_groups(since, is_decode);
    ensure!(fewest == 1, "decode fell to {fewest} groups");
    Ok(())
}
