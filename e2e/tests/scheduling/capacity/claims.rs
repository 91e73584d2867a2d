//! Quota and ResourceClaims count as capacity, like the resources of a node.
//!
//! The sets have the recommended policies. Each node fits one pod, and a group has two. Fixtures
//! and terms are defined in [`lws_e2e`].

use anyhow::Result;
use lws_e2e::fixtures::capacity::{
    NEW, OLD, TIMEOUT, first_group, pod, wait_for_bound_pods, wait_for_only, wait_for_recovery,
    wait_for_unschedulable,
};
use lws_e2e::{GpuSource, Kind, LwsBuilder, NamespaceState, Shape, TestContext, on_shared_cluster};
use serde_json::json;

#[derive(Clone, Copy, Debug)]
enum Case {
    DividedQuota(Shape),
    MistypedImage(Shape),
    MistypedSelector(Shape),
    RejectedLeader(Shape),
    SurgeAndUnavailable(Shape),
    TwoHalfGroups(Shape),
    /// Whether the leader is on the lost node, or else the worker.
    LostNode(bool),
}

#[tokio::test]
async fn groups_get_their_quota_and_their_claims() -> Result<()> {
    let mut cases = Vec::from([false, true].map(|it| (Case::LostNode(it), GpuSource::Claims)));
    for shape in Shape::ALL {
        for case in [
            Case::DividedQuota,
            Case::MistypedSelector,
            Case::RejectedLeader,
        ] {
            cases.extend(GpuSource::ALL.map(|source| (case(shape), source)));
        }
        for case in [
            Case::MistypedImage,
            Case::SurgeAndUnavailable,
            Case::TwoHalfGroups,
        ] {
            cases.push((case(shape), GpuSource::Claims));
        }
    }
    let scenario = async |ctx: &TestContext, (case, source)| {
        ctx.use_gpus(source, 1).await?;
        match case {
            Case::DividedQuota(shape) => one_of_two_leaders_is_reclaimed(ctx, shape).await,
            Case::MistypedImage(shape) => corrected_image_gets_the_quota(ctx, shape).await,
            Case::MistypedSelector(shape) => corrected_selector_gets_the_quota(ctx, shape).await,
            Case::RejectedLeader(shape) => {
                half_group_is_reclaimed_for_a_single_pod(ctx, shape).await
            }
            Case::SurgeAndUnavailable(shape) => rollout_ends_under_the_quota(ctx, shape).await,
            Case::TwoHalfGroups(shape) => one_of_two_sets_is_reclaimed(ctx, shape).await,
            Case::LostNode(is_leader) => ordinal_group_leaves_a_lost_node(ctx, is_leader).await,
        }
    };
    on_shared_cluster(async |ctx| ctx.for_every_case(15, cases, scenario).await).await
}

fn set(ctx: &TestContext, groups: i64, image: &str) -> LwsBuilder {
    LwsBuilder::new("llm", groups, 2)
        .surge_one_at_a_time()
        .pod(pod(ctx, image, 1))
        .spec(json!({
            "failurePolicy": {},
            "disruptionPolicy": {},
            "capacityPolicy": {"schedulingDeadlineSeconds": 20},
        }))
}

async fn wait_for_one_group(ctx: &TestContext) -> Result<()> {
    let serves = |state: &NamespaceState| state.serving_groups().len() == 1;
    ctx.wait_for_within(TIMEOUT, "one group serves", serves)
        .await
}

/// The quota fits one group. The leaders come first, as they can after a crash.
async fn one_of_two_leaders_is_reclaimed(ctx: &TestContext, shape: Shape) -> Result<()> {
    ctx.create_gpu_quota(2).await?;
    let leaders_first = json!({"startupPolicy": "LeaderReady"});
    ctx.apply(shape.build(set(ctx, 2, OLD).spec(leaders_first)))
        .await?;
    ctx.wait_for("both leaders exist", |state| {
        state.all(Kind::Pod).count() == 2
    })
    .await?;
    ctx.add_gpu_nodes("a", 4, 1).await?;
    wait_for_one_group(ctx).await?;
    ctx.wait_for_event("Normal", "GroupReclaimed", "free its quota")
        .await?;

    let (_, worker) = first_group(ctx)?;
    ctx.restart_container(worker.name(), "c").await?;
    ctx.wait_for("the group has stopped", |state| {
        !state.serving_uids().contains(worker.uid())
    })
    .await?;
    wait_for_one_group(ctx).await
}

async fn corrected_image_gets_the_quota(ctx: &TestContext, shape: Shape) -> Result<()> {
    ctx.add_gpu_nodes("a", 4, 1).await?;
    ctx.create_gpu_quota(2).await?;
    ctx.apply(shape.build(set(ctx, 1, OLD).manual_readiness()))
        .await?;
    for pod in wait_for_bound_pods(ctx, 2).await? {
        ctx.fail_image_pull(pod.name(), "c").await?;
    }
    ctx.apply(shape.build(set(ctx, 1, NEW))).await?;
    wait_for_only(ctx, NEW, 2).await
}

async fn corrected_selector_gets_the_quota(ctx: &TestContext, shape: Shape) -> Result<()> {
    ctx.add_gpu_nodes("a", 2, 1).await?;
    ctx.create_gpu_quota(2).await?;
    let mistyped = json!({"spec": {"nodeSelector": {"rack": "typo"}}});
    ctx.apply(shape.build(set(ctx, 1, OLD).pod(mistyped)))
        .await?;
    wait_for_unschedulable(ctx, 2).await?;
    ctx.apply(shape.build(set(ctx, 1, NEW))).await?;
    wait_for_only(ctx, NEW, 2).await
}

/// The quota fits one pod, and half a group has taken it.
async fn half_group_is_reclaimed_for_a_single_pod(ctx: &TestContext, shape: Shape) -> Result<()> {
    ctx.add_gpu_nodes("a", 2, 1).await?;
    ctx.create_gpu_quota(1).await?;
    ctx.apply(shape.build(set(ctx, 1, OLD))).await?;
    wait_for_bound_pods(ctx, 1).await?;
    let single = set(ctx, 1, OLD).group(json!({"size": 1}));
    ctx.apply(shape.build(single.metadata(json!({"name": "single"}))))
        .await?;
    wait_for_one_group(ctx).await
}

/// No group is reclaimed here, because starting the new groups in order is enough.
async fn rollout_ends_under_the_quota(ctx: &TestContext, shape: Shape) -> Result<()> {
    let set = |image| {
        let set = set(ctx, 2, image).max_unavailable(1);
        shape.build(set.spec(json!({"capacityPolicy": {"schedulingDeadlineSeconds": 0}})))
    };
    ctx.add_gpu_nodes("a", 8, 1).await?;
    ctx.create_gpu_quota(4).await?;
    ctx.apply(set(OLD)).await?;
    wait_for_only(ctx, OLD, 4).await?;
    ctx.apply(set(NEW)).await?;
    wait_for_only(ctx, NEW, 4).await
}

/// The sets have claim templates of different names, and each leader gets one of two nodes.
async fn one_of_two_sets_is_reclaimed(ctx: &TestContext, shape: Shape) -> Result<()> {
    let mut label = vec!["label".to_owned(), "node".to_owned()];
    for (count, name) in [(1, "first"), (2, "second")] {
        label.extend(ctx.add_gpu_nodes(name, 1, 1).await?);
        ctx.create_claim_template(name, 1).await?;
        let mut leader = pod(ctx, OLD, 1);
        leader["spec"]["resourceClaims"][0]["resourceClaimTemplateName"] = json!(name);
        let lws = set(ctx, 1, OLD)
            .metadata(json!({"name": name}))
            .group(json!({"leaderTemplate": leader, "workerTemplate": leader}))
            .pod(json!({"spec": {"nodeSelector": {"open": "true"}}}));
        ctx.apply(shape.build(lws)).await?;
        wait_for_bound_pods(ctx, count).await?;
    }
    ctx.kubectl_line(&format!("{} open=true", label.join(" ")))
        .await?;
    wait_for_one_group(ctx).await
}

async fn ordinal_group_leaves_a_lost_node(ctx: &TestContext, is_leader: bool) -> Result<()> {
    let node_lost = json!({"afterSeconds": 2, "forceDeleteAfterSeconds": 1});
    let lws = set(ctx, 1, OLD)
        .spec(json!({"failurePolicy": {"nodeLost": node_lost}}))
        .pod(json!({"spec": {"terminationGracePeriodSeconds": 1}}));
    ctx.add_gpu_nodes("a", 4, 1).await?;
    ctx.create_and_wait(lws).await?;
    let (leader, worker) = first_group(ctx)?;
    let lost = if is_leader { leader } else { worker };
    ctx.lose_node_of(&lost).await?;
    wait_for_recovery(ctx, &lost, 1).await
}
