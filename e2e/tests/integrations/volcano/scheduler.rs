//! Gangs that Volcano's real scheduler places, with its default configuration.
//!
//! Each scenario runs for every [`Case`]. A group has 2 pods, and each node fits one pod.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use lws_api::names::{annotation, ds_label};
use lws_e2e::fixtures::volcano::{allow_pod_groups, volcano_config};
use lws_e2e::{
    Kind, LwsBuilder, NamespaceState, Object, Shape, TestContext, Volcano, VolcanoPool,
    on_own_cluster, wait_for,
};
use lws_testenv::DELETE_AFTER;
use serde_json::{Value, json};

/// The pods of a group.
const SIZE: usize = 2;
/// The images before and after a rollout.
const OLD: &str = "nginx:1.27";
const NEW: &str = "nginx:1.28";
/// A PriorityClass above the default priority.
const HIGH_PRIORITY: &str = "high";
/// The number of cases that run concurrently on one cluster.
const AT_ONCE: usize = 8;
/// A rollout waits for several of Volcano's cycles per group, and many share two cores.
const ROLLOUT_TIMEOUT: Duration = Duration::from_secs(240);

/// A kind of set, and one of the two ways in which its groups get PodGroups.
#[derive(Clone, Copy, Debug)]
struct Case {
    shape: Shape,
    /// Whether the roles of a DisaggregatedSet have Ordinal instead of Hash identity.
    has_ordinal_roles: bool,
    /// Whether the set has `spec.scheduling: {}`, or relies on the provider alone.
    has_scheduling: bool,
}

impl Case {
    fn all() -> impl Iterator<Item = Self> {
        let sets = Shape::ALL.map(|shape| (shape, false)).into_iter();
        sets.chain([(Shape::Disaggregated, true)])
            .flat_map(|(shape, has_ordinal_roles)| {
                [false, true].map(|has_scheduling| Self {
                    shape,
                    has_ordinal_roles,
                    has_scheduling,
                })
            })
    }

    fn build(self, mut lws: LwsBuilder) -> Value {
        if self.has_scheduling {
            lws = lws.spec(json!({"scheduling": {}}));
        }
        let mut set = self.shape.build(lws);
        if self.has_ordinal_roles {
            for role in set["spec"]["roles"].as_array_mut().into_iter().flatten() {
                role["spec"]["groupIdentity"] = json!("Ordinal");
            }
        }
        set
    }
}

/// `maxSurge`, `maxUnavailable` and `startupPolicy`.
type Rollout = (u32, u32, &'static str);

const ROLLOUTS: [Rollout; 5] = [
    (0, 1, "LeaderCreated"),
    (0, 2, "LeaderCreated"),
    (1, 1, "LeaderCreated"),
    (2, 2, "LeaderCreated"),
    (1, 1, "LeaderReady"),
];

#[tokio::test]
async fn whole_groups_are_placed_by_queue_and_priority() -> Result<()> {
    on_own_cluster("volcano-place", async |ctx| {
        let _volcano = start_volcano(ctx).await?;
        ctx.kubectl(&["create", "priorityclass", HIGH_PRIORITY, "--value=1000"])
            .await?;
        // A failed scenario does not keep the others from running.
        let gang = for_all_cases(ctx, group_that_half_fits_gets_no_node).await;
        let queue = for_all_cases(ctx, queue_capability_holds_a_group_back).await;
        let priority = for_all_cases(ctx, higher_priority_gets_the_freed_capacity).await;
        gang.and(queue).and(priority)
    })
    .await
}

#[tokio::test]
async fn gangs_are_recreated_and_deleted_on_a_full_cluster() -> Result<()> {
    on_own_cluster("volcano-full", async |ctx| {
        let _volcano = start_volcano(ctx).await?;
        // A failed scenario does not keep the others from running.
        let crash = for_all_cases(ctx, crash_recreates_one_group).await;
        let deletion = for_all_cases(ctx, deletion_leaves_no_pod_group).await;
        crash.and(deletion)
    })
    .await
}

#[tokio::test]
async fn rollouts_end_on_a_full_cluster() -> Result<()> {
    on_own_cluster("volcano-rollout", async |ctx| {
        let _volcano = start_volcano(ctx).await?;
        // Admission rejects `spec.scheduling` together with `LeaderReady`.
        let rollouts = Case::all()
            .flat_map(|case| ROLLOUTS.map(|rollout| (case, rollout)))
            .filter(|(case, (.., startup))| !(case.has_scheduling && *startup == "LeaderReady"));
        ctx.for_every_case(AT_ONCE, rollouts, rollout_ends).await
    })
    .await
}

#[tokio::test]
async fn roles_of_one_and_two_groups_finish_a_rollout_in_a_full_queue() -> Result<()> {
    on_own_cluster("volcano-queue", async |ctx| {
        let _volcano = start_volcano(ctx).await?;
        let cases = Case::all().filter(|case| case.shape == Shape::Disaggregated);
        ctx.for_every_case(AT_ONCE, cases, rollout_ends_in_a_full_queue)
            .await
    })
    .await
}

async fn group_that_half_fits_gets_no_node(ctx: &TestContext, case: Case) -> Result<()> {
    let pool = VolcanoPool::create(ctx, SIZE + SIZE / 2).await?;
    ctx.create(case.build(set(&pool, "llm", 2, OLD))).await?;
    ensure_one_serves_and_one_waits(ctx).await?;

    // So far, `minResources` has kept the second PodGroup from being admitted. Once the cluster
    // seems to have enough capacity, only `minMember` keeps its pods off the free node.
    pool.add_unusable_node(SIZE).await?;
    wait_for("Volcano has admitted the waiting PodGroup", async || {
        let groups = pool.pod_groups().await?;
        let is_admitted = |group: &Object| group.str_at("/status/phase") == "Inqueue";
        Ok(groups.iter().any(is_admitted))
    })
    .await?;
    ensure_one_serves_and_one_waits(ctx).await?;

    // As a control, a pod of the same group takes the free node once the group is no gang.
    for group in pool.pod_groups().await? {
        let object = format!("podgroups.scheduling.volcano.sh/{}", group.name());
        ctx.set_field(&object, "/spec/minMember", json!(1)).await?;
    }
    ctx.wait_for("half of the second group has a node", |state| {
        count_placed_pods(state) == SIZE + SIZE / 2
    })
    .await
}

async fn queue_capability_holds_a_group_back(ctx: &TestContext, case: Case) -> Result<()> {
    // With several queues, Volcano gives each slightly less than all of a resource. With one extra
    // node, the queue's `capability` is the only limit.
    let pool = VolcanoPool::create(ctx, 2 * SIZE + 1).await?;
    pool.limit_queue(SIZE).await?;
    let mut queued = case.build(set(&pool, "llm", 2, OLD));
    queued["metadata"]["annotations"] = json!({annotation::VOLCANO_QUEUE_NAME: ctx.namespace()});
    ctx.create(queued).await?;
    ensure_one_serves_and_one_waits(ctx).await?;
    pool.limit_queue(2 * SIZE).await?;
    wait_for_groups(ctx, 2, 0).await
}

async fn higher_priority_gets_the_freed_capacity(ctx: &TestContext, case: Case) -> Result<()> {
    let pool = VolcanoPool::create(ctx, SIZE).await?;
    ctx.create(case.build(set(&pool, "first", 1, OLD))).await?;
    wait_for_groups(ctx, 1, 0).await?;
    // At equal priority, Volcano prefers the older PodGroup and then the lower name. Both rules
    // favor `batch`.
    ctx.create(case.build(set(&pool, "batch", 1, OLD))).await?;
    wait_for_groups(ctx, 1, 1).await?;
    let class = json!({"spec": {"priorityClassName": HIGH_PRIORITY}});
    ctx.create(case.build(set(&pool, "urgent", 1, OLD).pod(class)))
        .await?;
    wait_for_groups(ctx, 1, 2).await?;

    ctx.delete(case.shape.kind(), "first").await?;
    ctx.wait_for("another set serves", |state| {
        let groups = state.serving_groups();
        groups.iter().any(|it| !it[0].name().starts_with("first"))
    })
    .await?;
    let state = ctx.state();
    let mut placed = state.versions(Kind::Pod).filter(|pod| has_node(pod));
    ensure!(
        !placed.any(|pod| pod.name().starts_with("batch")),
        "the set with the lower priority got a node"
    );
    Ok(())
}

async fn crash_recreates_one_group(ctx: &TestContext, case: Case) -> Result<()> {
    let pool = VolcanoPool::create(ctx, 2 * SIZE).await?;
    ctx.create(case.build(set(&pool, "llm", 2, OLD))).await?;
    wait_for_only(ctx, OLD, 2).await?;
    let (worker, crashed, other) = {
        let state = ctx.state();
        let groups = state.serving_groups();
        let worker = groups[0].iter().find(|pod| !pod.is_leader());
        (
            worker.context("the group has no worker")?.name().to_owned(),
            uids(groups[0].iter().copied()),
            uids(groups[1].iter().copied()),
        )
    };
    ctx.restart_container(&worker, "c").await?;
    ctx.wait_for("the crashed group is replaced", |state| {
        state.serving_groups().len() == 2 && uids(state.all(Kind::Pod)).is_disjoint(&crashed)
    })
    .await?;
    ctx.wait_for_steady_state().await?;

    let state = ctx.state();
    let serving = uids(state.serving_groups().into_iter().flatten());
    ensure!(serving.is_superset(&other), "the other group was recreated");
    let leaders = uids(state.versions(Kind::Pod).filter(|pod| pod.is_leader())).len();
    ensure!(leaders == 3, "{leaders} leaders were created instead of 3");
    Ok(())
}

async fn deletion_leaves_no_pod_group(ctx: &TestContext, case: Case) -> Result<()> {
    let pool = VolcanoPool::create(ctx, SIZE).await?;
    ctx.create(case.build(set(&pool, "llm", 2, OLD))).await?;
    wait_for_groups(ctx, 1, 1).await?;
    let count = pool.pod_groups().await?.len();
    ensure!(count == 2, "2 groups have {count} PodGroups");
    ctx.delete(case.shape.kind(), "llm").await?;
    ctx.wait_for("no pod is left", |state| state.all(Kind::Pod).count() == 0)
        .await?;
    wait_for("no PodGroup is left", async || {
        Ok(pool.pod_groups().await?.is_empty())
    })
    .await
}

async fn rollout_ends(ctx: &TestContext, (case, rollout): (Case, Rollout)) -> Result<()> {
    const GROUPS: usize = 4;
    let pool = VolcanoPool::create(ctx, GROUPS * SIZE).await?;
    let (surge, unavailable, startup) = rollout;
    let manifest = |image: &str| {
        let lws = set(&pool, "llm", GROUPS, image)
            .max_surge(surge)
            .max_unavailable(unavailable)
            .spec(json!({"startupPolicy": startup}))
            .pod(json!({"metadata": {"annotations": {DELETE_AFTER: "2s"}}}));
        case.build(lws)
    };
    ctx.apply(manifest(OLD)).await?;
    wait_for_only(ctx, OLD, GROUPS).await?;
    let since = ctx.history_position();
    ctx.apply(manifest(NEW)).await?;
    wait_for_only(ctx, NEW, GROUPS).await?;

    // `maxUnavailable` applies to each role.
    let roles: &[_] = match case.shape {
        Shape::Ordinal | Shape::Hash => &[None],
        Shape::Disaggregated => &[Some("prefill"), Some("decode")],
    };
    for role in roles {
        let is_in_role = |pod: &Object| pod.label(ds_label::ROLE) == *role;
        let fewest = ctx.state().fewest_whole_groups(since, is_in_role);
        ensure!(
            fewest >= GROUPS / roles.len() - unavailable as usize,
            "only {fewest} groups of {role:?} served"
        );
    }
    wait_for("only the new groups have PodGroups", async || {
        Ok(pool.pod_groups().await?.len() == GROUPS)
    })
    .await
}

/// The nodes have free capacity for another group of each role, but the queue has none.
async fn rollout_ends_in_a_full_queue(ctx: &TestContext, case: Case) -> Result<()> {
    const GROUPS: usize = 3;
    let pool = VolcanoPool::create(ctx, 2 * GROUPS * SIZE).await?;
    pool.limit_queue(GROUPS * SIZE).await?;
    for image in [OLD, NEW] {
        let mut queued = case.build(set(&pool, "llm", GROUPS, image));
        queued["metadata"]["annotations"] =
            json!({annotation::VOLCANO_QUEUE_NAME: ctx.namespace()});
        ctx.apply(queued).await?;
        wait_for_only(ctx, image, GROUPS).await?;
    }
    Ok(())
}

/// Starts Volcano, and restarts the manager with the Volcano provider.
async fn start_volcano(ctx: &TestContext) -> Result<Volcano> {
    ctx.env().terminate_manager()?;
    allow_pod_groups(ctx).await?;
    let volcano = Volcano::start(ctx).await?;
    ctx.env().start_manager_configured(volcano_config())?;
    Ok(volcano)
}

async fn for_all_cases(
    ctx: &TestContext,
    scenario: impl AsyncFn(&TestContext, Case) -> Result<()>,
) -> Result<()> {
    ctx.for_every_case(AT_ONCE, Case::all(), scenario).await
}

fn set(pool: &VolcanoPool<'_>, name: &str, groups: usize, image: &str) -> LwsBuilder {
    LwsBuilder::new(name, groups as i64, SIZE as i64).pod(pool.pod(image))
}

fn uids<'a>(pods: impl Iterator<Item = &'a Object>) -> BTreeSet<String> {
    pods.map(|pod| pod.uid().to_owned()).collect()
}

fn has_node(pod: &Object) -> bool {
    !pod.str_at("/spec/nodeName").is_empty()
}

/// Returns whether Volcano has seen a pod, and has left it without a node.
fn is_waiting(pod: &Object) -> bool {
    let condition = pod.condition_entry("PodScheduled");
    condition.is_some_and(|it| it["status"] == "False" && it["reason"] != "SchedulingGated")
}

/// Waits until `serving` groups serve, and Volcano has seen all pods of `waiting` other groups.
async fn wait_for_groups(ctx: &TestContext, serving: usize, waiting: usize) -> Result<()> {
    let description = format!("{serving} groups serve and {waiting} wait for Volcano");
    ctx.wait_for(&description, |state| {
        let pods = state.all(Kind::Pod).filter(|pod| is_waiting(pod));
        state.serving_groups().len() == serving && pods.count() == waiting * SIZE
    })
    .await
}

/// Waits until one group serves and another waits. Fails if any further pod ever had a node.
async fn ensure_one_serves_and_one_waits(ctx: &TestContext) -> Result<()> {
    wait_for_groups(ctx, 1, 1).await?;
    ctx.wait_for_steady_state().await?;
    let placed = count_placed_pods(&ctx.state());
    ensure!(placed == SIZE, "{placed} pods got a node instead of {SIZE}");
    Ok(())
}

/// Counts the pods that have ever had a node.
fn count_placed_pods(state: &NamespaceState) -> usize {
    uids(state.versions(Kind::Pod).filter(|pod| has_node(pod))).len()
}

/// Waits until all sets are available, and have `groups` groups in total, which run `image`.
async fn wait_for_only(ctx: &TestContext, image: &str, groups: usize) -> Result<()> {
    let description = format!("the sets are available with {groups} groups of {image}");
    ctx.wait_for_within(ROLLOUT_TIMEOUT, &description, |state| {
        let names = |kind| state.all(kind).map(Object::name);
        state.serving_groups().len() == groups
            && state.all(Kind::Pod).count() == groups * SIZE
            && state.all(Kind::Pod).all(|pod| pod.image() == image)
            && names(Kind::Lws).all(|lws| state.is_available(lws))
            && names(Kind::DisaggregatedSet).all(|ds| state.is_ds_available(ds))
    })
    .await
}
