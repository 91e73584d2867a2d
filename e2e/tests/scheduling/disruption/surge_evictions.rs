//! `disruptionPolicy.waitForReplacementSeconds` with the real scheduler and `kubectl drain`.
//!
//! A group has 2 pods, each of which needs a GPU. A DisaggregatedSet splits its groups between two
//! roles. Fixtures and terms are defined in [`lws_e2e`].

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use lws_api::names::label;
use lws_e2e::Shape::{Disaggregated, Hash, Ordinal};
use lws_e2e::fixtures::capacity::{NEW, is_new, pod, wait_for_bound_pods};
use lws_e2e::fixtures::starts::{Start, run_kubelets};
use lws_e2e::{Kind, LwsBuilder, Object, Shape, TestContext, on_shared_cluster};
use lws_testenv::{DELETE_AFTER, START_AFTER};
use serde_json::{Value, json};

/// The shapes and groups of the sets that have one group per role.
const SINGLE_GROUPS: [(Shape, u32); 3] = [(Ordinal, 1), (Hash, 1), (Disaggregated, 2)];
/// The seconds of a wait that is meant to run out.
const SHORT_WAIT: u64 = 8;
/// The seconds of a wait, or of a drain's timeout, that is not.
const LONG_WAIT: u64 = 120;
/// The seconds between two attempts of `kubectl drain`.
const RETRY: u64 = 5;

/// Builds a set whose groups would stop for good if a surge eviction counted as a restart.
fn set(ctx: &TestContext, groups: u32, max_unavailable: u32, wait: u64) -> LwsBuilder {
    let policy = json!({"maxUnavailable": max_unavailable, "waitForReplacementSeconds": wait});
    LwsBuilder::new("llm", groups.into(), 2)
        .spec(json!({"disruptionPolicy": policy}))
        .group(json!({"maxGroupRestarts": 0}))
        .pod(ctx.gpu_pod(1))
        .pod(json!({"metadata": {"annotations": {DELETE_AFTER: "1s"}}}))
}

/// Builds a set that loads for so long that a drain retries before the surge group is ready.
fn slow_set(ctx: &TestContext, groups: u32, max_unavailable: u32) -> LwsBuilder {
    let load = format!("{}s", RETRY + 1);
    set(ctx, groups, max_unavailable, LONG_WAIT)
        .pod(json!({"metadata": {"annotations": {START_AFTER: load}}}))
}

fn wait_of(seconds: u64) -> Value {
    json!({"disruptionPolicy": {"waitForReplacementSeconds": seconds}})
}

/// Returns the name and the node of a pod of the group with this position among those that serve.
fn member(ctx: &TestContext, group: usize, worker: usize) -> (String, String) {
    let state = ctx.state();
    let pod = state.serving_groups()[group][worker];
    (pod.name().into(), pod.str_at("/spec/nodeName").into())
}

/// Creates the set, and returns the history position from which it serves.
async fn start(ctx: &TestContext, shape: Shape, set: LwsBuilder) -> Result<usize> {
    ctx.create(shape.build(set)).await?;
    ctx.wait_for("the set is available and protected", |state| {
        let set = state.get(shape.kind(), "llm");
        set.is("Available") && set.is("DisruptionProtected")
    })
    .await?;
    ctx.wait_for_steady_state().await?;
    Ok(ctx.history_position())
}

/// Drains nodes whose names are separated by spaces.
async fn drain(ctx: &TestContext, nodes: &str, timeout: u64) -> Result<String> {
    ctx.kubectl_line(&format!("drain {nodes} --timeout={timeout}s"))
        .await
}

/// Drains a node until the timeout, and returns the refusals that kubectl printed.
async fn refused_drain(ctx: &TestContext, node: &str, timeout: u64) -> Result<String> {
    let error = drain(ctx, node, timeout).await.err();
    Ok(error.context("the drain succeeded")?.to_string())
}

async fn wait_for_surge_evictions_to_end(ctx: &TestContext, groups: u32) -> Result<()> {
    ctx.wait_for("only the desired groups are left", |state| {
        state.serving_groups().len() == groups as usize
            && state.all(Kind::Pod).count() == 2 * groups as usize
            && !state.all(Kind::Lws).any(|lws| lws.is("SurgeEviction"))
    })
    .await
}

/// Checks that every role had its desired groups, and was Available, at all times after `since`.
fn check_no_gap(ctx: &TestContext, since: usize) -> Result<()> {
    let state = ctx.state();
    for lws in state.all(Kind::Lws) {
        let name = lws.name();
        let fewest = state.fewest_whole_groups(since, |pod| pod.label(label::NAME) == Some(name));
        let desired = lws.int_at("/spec/replicas");
        ensure!(fewest as i64 == desired, "{name} fell to {fewest} groups");
    }
    for change in &state.history()[since..] {
        if matches!(change.kind, Kind::Lws | Kind::DisaggregatedSet) {
            let set = &change.object;
            ensure!(set.is("Available"), "{}: {}", set.name(), set["status"]);
        }
    }
    Ok(())
}

/// Each pod has its own node. The nodes of one group are drained and replaced at a time, so the
/// pool never has free capacity for more than one surge group.
#[tokio::test]
async fn node_pool_upgrade_costs_no_serving_time() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let mut cases = vec![(Ordinal, 3, 1), (Hash, 3, 1)];
        for (shape, groups) in SINGLE_GROUPS {
            cases.extend([(shape, groups, 0), (shape, groups, 1)]);
        }
        ctx.for_every_case(cases.len(), cases, async |ctx, case| {
            let (shape, groups, max_unavailable) = case;
            ctx.add_gpu_nodes("old", 2 * groups as usize, 1).await?;
            let since = start(ctx, shape, slow_set(ctx, groups, max_unavailable)).await?;
            let mut batches = Vec::new();
            for pods in ctx.state().serving_groups() {
                // The worker is evicted first.
                let nodes = [pods[1], pods[0]].map(|pod| pod.str_at("/spec/nodeName"));
                batches.push(nodes.join(" "));
            }

            ctx.add_gpu_nodes("extra", 2, 1).await?;
            for (index, nodes) in batches.iter().enumerate() {
                drain(ctx, nodes, LONG_WAIT).await?;
                ctx.add_gpu_nodes(&format!("new{index}"), 2, 1).await?;
            }
            wait_for_surge_evictions_to_end(ctx, groups).await?;
            check_no_gap(ctx, since)
        })
        .await
    })
    .await
}

/// The budget would allow evicting both groups of a role, and a role adds one surge group at a
/// time.
#[tokio::test]
async fn two_groups_that_are_evicted_at_once_do_not_share_a_surge_group() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let cases = [(Ordinal, 2), (Hash, 2), (Disaggregated, 4)];
        ctx.for_every_case(3, cases, async |ctx, (shape, groups)| {
            let old = ctx.add_gpu_nodes("old", 1, 2 * groups).await?;
            let since = start(ctx, shape, slow_set(ctx, groups, 2)).await?;
            ctx.add_gpu_nodes("new", 1, 4 * groups).await?;
            drain(ctx, &old[0], LONG_WAIT).await?;
            wait_for_surge_evictions_to_end(ctx, groups).await?;
            check_no_gap(ctx, since)
        })
        .await
    })
    .await
}

#[tokio::test]
async fn drain_of_a_full_cluster_ends_after_the_wait() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.for_every_case(3, SINGLE_GROUPS, async |ctx, (shape, groups)| {
            let old = ctx.add_gpu_nodes("old", 1, 2 * groups).await?;
            start(ctx, shape, set(ctx, groups, 1, SHORT_WAIT)).await?;
            let begin = Instant::now();
            // One retry evicts the leader, one finds the worker gone, and two are a margin.
            drain(ctx, &old[0], SHORT_WAIT + 4 * RETRY).await?;
            ensure!(begin.elapsed().as_secs() >= SHORT_WAIT, "it did not wait");
            ctx.wait_for_event("Warning", "ReplacementTimedOut", "")
                .await?;

            ctx.kubectl(&["uncordon", &old[0]]).await?;
            wait_for_surge_evictions_to_end(ctx, groups).await
        })
        .await
    })
    .await
}

#[tokio::test]
async fn closed_budget_keeps_a_group_without_a_replacement_after_the_wait() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.for_every_case(3, SINGLE_GROUPS, async |ctx, (shape, groups)| {
            let old = ctx.add_gpu_nodes("old", 1, 2 * groups).await?;
            let since = start(ctx, shape, set(ctx, groups, 0, SHORT_WAIT)).await?;
            let refusals = refused_drain(ctx, &old[0], SHORT_WAIT + RETRY + 1).await?;
            ensure!(refusals.contains("disruption budget"), "{refusals}");
            check_no_gap(ctx, since)
        })
        .await
    })
    .await
}

#[tokio::test]
async fn cancelled_drain_says_what_it_waited_for_and_leaves_only_the_old_group() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.for_every_case(3, SINGLE_GROUPS, async |ctx, (shape, groups)| {
            let old = ctx.add_gpu_nodes("old", 1, 2 * groups).await?;
            let set = slow_set(ctx, groups, 1).spec(wait_of(SHORT_WAIT));
            let since = start(ctx, shape, set).await?;
            let pods: Vec<Object> = ctx.state().all(Kind::Pod).cloned().collect();
            ctx.add_gpu_nodes("new", 1, 2 * groups).await?;

            let refusals = refused_drain(ctx, &old[0], RETRY - 1).await?;
            ensure!(refusals.contains("waiting at most "), "{refusals}");
            for leader in pods.iter().filter(|pod| pod.is_leader()) {
                let name = leader.name();
                let text = format!("s for a replacement of group {name} to become available");
                ensure!(refusals.contains(&text), "{refusals}");
            }
            wait_for_bound_pods(ctx, 4 * groups as usize).await?;
            ctx.kubectl(&["uncordon", &old[0]]).await?;

            wait_for_surge_evictions_to_end(ctx, groups).await?;
            for pod in &pods {
                let is_kept = ctx.state().all(Kind::Pod).any(|p| p.uid() == pod.uid());
                ensure!(is_kept, "{} was removed", pod.name());
            }
            check_no_gap(ctx, since)
        })
        .await
    })
    .await
}

/// The surge groups of the evictions take the only free nodes, and the new revision never becomes
/// ready.
#[tokio::test]
async fn bad_rollout_begins_after_the_surge_eviction() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.for_every_case(3, SINGLE_GROUPS, async |ctx, (shape, groups)| {
            let good = || slow_set(ctx, groups, 1).surge_one_at_a_time();
            let old = ctx.add_gpu_nodes("old", 1, 2 * groups).await?;
            let since = start(ctx, shape, good()).await?;
            ctx.add_gpu_nodes("new", 1, 2 * groups).await?;
            refused_drain(ctx, &old[0], RETRY - 1).await?;
            wait_for_bound_pods(ctx, 4 * groups as usize).await?;

            let bad = shape.build(good().pod(pod(ctx, NEW, 1)).manual_readiness());
            ctx.patch(shape.kind(), "llm", json!({"spec": bad["spec"]}))
                .await?;
            ctx.wait_for("the rollout waits for the eviction", |state| {
                let set = state.get(shape.kind(), "llm");
                let reconciling = set.condition_entry("Reconciling");
                reconciling.is_some_and(|it| it["reason"] == "WaitingForSurgeEviction")
                    && !set.is("Available")
            })
            .await?;
            drain(ctx, &old[0], LONG_WAIT).await?;
            // An Ordinal index needs nodes to return to.
            ctx.kubectl(&["uncordon", &old[0]]).await?;
            ctx.wait_for("the rollout has begun", |state| {
                state.all(Kind::Pod).any(is_new)
            })
            .await?;
            let fewest = ctx.state().fewest_whole_groups(since, |_| true);
            ensure!(fewest == groups as usize, "only {fewest} groups served");
            Ok(())
        })
        .await
    })
    .await
}

/// A budget with `maxUnavailable` expects as many pods as the workload asks for, including those of
/// surge groups.
#[tokio::test]
async fn pending_surge_group_does_not_keep_the_users_own_budget_closed() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.for_every_shape(1, async |ctx, shape| {
            ctx.add_gpu_nodes("old", 4, 1).await?;
            let leaders = format!("--selector={}=0", label::WORKER_INDEX);
            ctx.kubectl(&["create", "pdb", "own", "--max-unavailable=1", &leaders])
                .await?;
            start(ctx, shape, set(ctx, 2, 1, SHORT_WAIT)).await?;
            let (_, node) = member(ctx, 0, 0);
            drain(ctx, &node, SHORT_WAIT + 6 * RETRY).await?;
            ctx.kubectl(&["uncordon", &node]).await?;
            wait_for_surge_evictions_to_end(ctx, 2).await
        })
        .await
    })
    .await
}

#[tokio::test]
async fn surge_group_leaves_an_exact_quota_to_the_evicted_groups() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.for_every_shape(1, async |ctx, shape| {
            let old = ctx.add_gpu_nodes("old", 1, 4).await?;
            ctx.create_quota("pods=4").await?;
            start(ctx, shape, set(ctx, 2, 1, SHORT_WAIT)).await?;
            ctx.add_gpu_nodes("new", 1, 8).await?;
            drain(ctx, &old[0], LONG_WAIT).await?;
            wait_for_surge_evictions_to_end(ctx, 2).await
        })
        .await
    })
    .await
}

#[tokio::test]
async fn surge_group_leaves_an_exact_quota_to_a_group_that_crashes_during_the_wait() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.for_every_shape(1, async |ctx, shape| {
            ctx.add_gpu_nodes("old", 6, 1).await?;
            ctx.create_quota("pods=4").await?;
            let set = set(ctx, 2, 1, 10 * LONG_WAIT).group(json!({"maxGroupRestarts": 1}));
            start(ctx, shape, set).await?;
            let ((_, node), (worker, _)) = (member(ctx, 0, 0), member(ctx, 1, 1));
            refused_drain(ctx, &node, RETRY - 1).await?;
            ctx.restart_container(&worker, "c").await?;
            ctx.wait_for("the group is down", |state| {
                state.serving_groups().len() == 1
            })
            .await?;
            ctx.wait_for("it is back", |state| state.serving_groups().len() == 2)
                .await
        })
        .await
    })
    .await
}

/// The surge group takes the free nodes and hangs until its startup deadline. No drained node
/// returns.
#[tokio::test]
async fn unready_ordinal_surge_group_releases_its_nodes_to_an_index_that_finds_none() -> Result<()>
{
    on_shared_cluster(async |ctx| {
        let only_the_index_loads = |pod: &Object| match pod.label(label::GROUP_INDEX) {
            Some("0") => Start::Loads,
            _ => Start::Hangs,
        };
        run_kubelets(ctx, only_the_index_loads, async {
            let old = ctx.add_gpu_nodes("old", 2, 1).await?;
            let lws = set(ctx, 1, 1, SHORT_WAIT)
                .group(json!({"maxGroupRestarts": 5}))
                .spec(json!({"failurePolicy": {"startupDeadlineSeconds": 4 * SHORT_WAIT}}));
            start(ctx, Ordinal, lws.manual_readiness()).await?;
            ctx.add_gpu_nodes("extra", 2, 1).await?;
            drain(ctx, &old[0], LONG_WAIT).await?;
            wait_for_surge_evictions_to_end(ctx, 1).await
        })
        .await
    })
    .await
}

#[tokio::test]
async fn ordinal_surge_group_of_a_cancelled_drain_serves_until_a_hung_group_is_back() -> Result<()>
{
    on_shared_cluster(async |ctx| {
        ctx.add_gpu_nodes("old", 6, 1).await?;
        start(ctx, Ordinal, set(ctx, 2, 1, SHORT_WAIT)).await?;
        let (_, node) = member(ctx, 0, 0);
        ctx.make_unready("llm-1-1").await?;
        refused_drain(ctx, &node, RETRY - 1).await?;
        ctx.kubectl(&["uncordon", &node]).await?;
        ctx.wait_for("the surge group serves", |state| {
            state.serving_groups().len() == 2
        })
        .await?;
        let since = ctx.history_position();
        tokio::time::sleep(Duration::from_secs(5 * SHORT_WAIT)).await;
        ctx.make_ready("llm-1-1").await?;
        wait_for_surge_evictions_to_end(ctx, 2).await?;
        let fewest = ctx.state().fewest_whole_groups(since, |_| true);
        ensure!(fewest == 2, "only {fewest} groups served");
        Ok(())
    })
    .await
}
