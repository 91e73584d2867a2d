//! Rollouts finish with exactly the capacity that the set already uses, without `capacityPolicy`.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use anyhow::Result;
use lws_api::names::annotation;
use lws_e2e::fixtures::capacity::rollouts::{Full, Roles, Rollout, all_finish};
use lws_e2e::fixtures::capacity::{
    NEW, OLD, TIMEOUT, is_new, pod, wait_for_only, with_rack_affinity,
};
use lws_e2e::{DsBuilder, Kind, LwsBuilder, TestContext, on_shared_cluster};
use lws_testenv::DELETE_AFTER;
use serde_json::{Value, json};

const ONE_ROLE: Roles = &[(4, 3, 1)];
const EQUAL_ROLES: Roles = &[(4, 3, 1), (4, 3, 1)];
const UNEQUAL_ROLES: Roles = &[(5, 2, 1), (3, 4, 1)];

fn matrix(full: Full) -> Vec<Rollout> {
    let mut rollouts = Vec::new();
    for identity in ["Ordinal", "Hash"] {
        for roles in [ONE_ROLE, EQUAL_ROLES, UNEQUAL_ROLES] {
            for limits in [(1, 1), (3, 1), (2, 2)] {
                rollouts.push(Rollout::new(full, identity, roles, limits));
            }
        }
        for roles in [ONE_ROLE, EQUAL_ROLES] {
            rollouts.push(Rollout::new(full, identity, roles, (1, 1)).startup("LeaderReady"));
        }
    }
    rollouts
}

#[tokio::test]
async fn every_rollout_finishes_on_full_nodes() -> Result<()> {
    let split =
        Rollout::new(Full::Nodes, "Ordinal", &[(1, 1, 4); 2], (0, 1)).resized(&[(2, 1, 2); 2]);
    all_finish([vec![split], matrix(Full::Nodes)].concat()).await
}

#[tokio::test]
async fn every_rollout_finishes_under_a_full_quota() -> Result<()> {
    all_finish(matrix(Full::GpuQuota)).await
}

/// The constraint that keeps the pods of a group in one rack.
#[derive(Clone, Copy, Debug)]
enum Tie {
    Affinity,
    AffinityInRole,
    ExclusiveSubgroup,
}

/// Three groups fill three racks, and the first new leader takes the only node of a fourth.
async fn passes_a_confined_group(ctx: &TestContext, (identity, tie): (&str, Tie)) -> Result<()> {
    // The scheduler would otherwise pick at random between that node and a rack that a later leader
    // finds free. Only a `capacityPolicy` moves a group out of the small rack.
    let elsewhere = json!({"key": "rack", "operator": "NotIn", "values": ["small"]});
    let preferred = json!([{"weight": 100, "preference": {"matchExpressions": [elsewhere]}}]);
    let affinity =
        json!({"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": preferred}});
    let manifest = |groups: i64, image: &str| -> Value {
        let lws = LwsBuilder::new("llm", groups, 2)
            .identity(identity)
            .max_surge(1)
            .max_unavailable(1)
            .pod(pod(ctx, image, 1))
            .pod(json!({"spec": {"affinity": affinity}}))
            .pod(json!({"metadata": {"annotations": {DELETE_AFTER: "4s"}}}));
        match tie {
            Tie::Affinity => with_rack_affinity(lws).json(),
            Tie::AffinityInRole => DsBuilder::new("llm", &[])
                .role(
                    "decode",
                    json!({"spec": with_rack_affinity(lws).json()["spec"]}),
                )
                .into(),
            Tie::ExclusiveSubgroup => lws
                .metadata(json!({"annotations": {annotation::SUBGROUP_EXCLUSIVE_TOPOLOGY: "rack"}}))
                .group(json!({"subGroupPolicy": {"subGroupSize": 2}}))
                .json(),
        }
    };
    for (groups, rack) in [(1_u8, "a"), (2, "b"), (3, "c")] {
        ctx.add_gpu_nodes(rack, 2, 1).await?;
        ctx.apply(manifest(groups.into(), OLD)).await?;
        wait_for_only(ctx, OLD, usize::from(groups) * 2).await?;
    }
    let small = ctx.add_gpu_nodes("small", 1, 1).await?;

    ctx.apply(manifest(3, NEW)).await?;
    ctx.wait_for("a new pod is in the small rack", |state| {
        let mut pods = state.all(Kind::Pod);
        pods.any(|pod| *pod.at("/spec/nodeName") == small[0])
    })
    .await?;
    // Only an Ordinal surge index is removed. Any other group stays in the small rack.
    if identity == "Ordinal" && !matches!(tie, Tie::AffinityInRole) {
        return wait_for_only(ctx, NEW, 6).await;
    }
    ctx.wait_for("two new groups serve, and no old one is left", |state| {
        state.all(Kind::Pod).all(is_new) && state.serving_groups().len() >= 2
    })
    .await
}

#[tokio::test]
async fn rollout_passes_a_group_that_cannot_use_the_freed_capacity() -> Result<()> {
    let mut cases = Vec::new();
    for tie in [Tie::Affinity, Tie::AffinityInRole, Tie::ExclusiveSubgroup] {
        cases.extend([("Ordinal", tie), ("Hash", tie)]);
    }
    on_shared_cluster(async |ctx| ctx.for_every_case(6, cases, passes_a_confined_group).await).await
}

/// Two engines of 4 GPUs become four of 2. The new routers have nodes, but no engine to be ready.
async fn releases_capacity_beside_routers(ctx: &TestContext, identity: &str) -> Result<()> {
    let manifest = |groups: i64, gpus: u32, image: &str| -> Value {
        let role = LwsBuilder::new("llm", groups, 1).identity(identity);
        let engine = role.clone().pod(pod(ctx, image, gpus));
        let mut router = role.pod(json!({"spec": {"containers": [{"name": "c", "image": image}]}}));
        if image == NEW {
            router = router.manual_readiness();
        }
        DsBuilder::new("llm", &[])
            .role("router", json!({"spec": router.json()["spec"]}))
            .role("engine", json!({"spec": engine.json()["spec"]}))
            .into()
    };
    ctx.add_gpu_nodes("a", 1, 8).await?;
    ctx.apply(manifest(2, 4, OLD)).await?;
    wait_for_only(ctx, OLD, 4).await?;
    ctx.apply(manifest(4, 2, NEW)).await?;
    ctx.wait_for_within(TIMEOUT, "a new engine is ready", |state| {
        state
            .all(Kind::Pod)
            .any(|pod| is_new(pod) && pod.is_ready())
    })
    .await?;
    ctx.wait_for_event("Warning", "ReleasingCapacity", "").await
}

#[tokio::test]
async fn rollout_releases_capacity_for_engines_that_its_routers_wait_for() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.for_every_case(2, ["Ordinal", "Hash"], releases_capacity_beside_routers)
            .await
    })
    .await
}
