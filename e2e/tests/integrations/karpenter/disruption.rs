//! `disruptionPolicy` with a real Karpenter that replaces and consolidates fake nodes.
//!
//! Every scenario runs a set in its own namespace and NodePool. It has 4 groups, or one that waits
//! for its replacement. A DisaggregatedSet has one group in each of 4 slices. Most of the time
//! passes in Karpenter's fixed waits, so all scenarios run at once.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use anyhow::{Context, Result, ensure};
use futures::future::join_all;
use lws_api::names::annotation;
use lws_e2e::{
    GPUS_PER_NODE, Karpenter, Kind, LwsBuilder, NODE_PURPOSE, NamespaceState, NodePool, Object,
    Shape, TestContext, on_own_cluster, standalone_pod, unrelated_workload,
};
use lws_testenv::START_AFTER;
use serde_json::{Value, json};

const GROUPS: usize = 4;
/// The GPUs of all pods of a set together.
const GPUS_PER_SET: u32 = 16;
/// The taint of a node that Karpenter has started to remove.
const DISRUPTED_TAINT: &str = "karpenter.sh/disrupted";

#[derive(Clone, Copy, Debug)]
enum Disruption {
    Drift,
    Consolidation,
    DriftOfOneGroup,
    ConsolidationOfOneGroup,
}

#[derive(Clone, Copy, Debug)]
struct Scenario {
    disruption: Disruption,
    shape: Shape,
    /// The number of pods per group.
    size: u32,
}

#[tokio::test]
async fn karpenter_removes_nodes_within_the_budget() -> Result<()> {
    let mut scenarios = vec![
        (Disruption::DriftOfOneGroup, Shape::Ordinal, 2),
        (Disruption::DriftOfOneGroup, Shape::Hash, 2),
        (Disruption::ConsolidationOfOneGroup, Shape::Ordinal, 2),
        (Disruption::ConsolidationOfOneGroup, Shape::Hash, 2),
    ];
    for disruption in [Disruption::Drift, Disruption::Consolidation] {
        for shape in Shape::ALL {
            scenarios.extend([2, 4].map(|size| (disruption, shape, size)));
        }
    }
    on_own_cluster("karpenter", async |ctx| {
        let _karpenter = Karpenter::start(ctx).await?;
        let mut runs = Vec::new();
        for &(disruption, shape, size) in &scenarios {
            let scenario = Scenario {
                disruption,
                shape,
                size,
            };
            runs.push(ctx.in_new_namespace(async move |ctx| scenario.run(ctx).await));
        }
        // A failure does not cancel the other scenarios, whose results help to explain it.
        let failures: Vec<String> = join_all(runs)
            .await
            .into_iter()
            .filter_map(Result::err)
            .map(|error| format!("{error:#}"))
            .collect();
        ensure!(failures.is_empty(), "{}", failures.join("\n"));
        Ok(())
    })
    .await
}

impl Scenario {
    async fn run(self, ctx: &TestContext) -> Result<()> {
        let title = format!("{}: {self:?}", ctx.namespace());
        println!("{title}");
        let mut pool = NodePool::create(ctx).await?;
        let outcome = match self.disruption {
            Disruption::Drift => self.drift_waits_for_the_budget(ctx, &mut pool).await,
            Disruption::Consolidation => self.consolidation_finishes(ctx, &mut pool).await,
            Disruption::DriftOfOneGroup => self.drift_leaves_no_gap(ctx, &mut pool).await,
            Disruption::ConsolidationOfOneGroup => {
                self.consolidation_leaves_no_gap(ctx, &mut pool).await
            }
        };
        if outcome.is_err() {
            let description = pool.describe().await;
            let description = description.unwrap_or_else(|error| format!("{error:#}"));
            println!("{title} failed\n{description}");
        }
        outcome.context(title)
    }

    /// The workers have a node to themselves, which Karpenter skips only if a budget selects them.
    async fn drift_waits_for_the_budget(
        self,
        ctx: &TestContext,
        pool: &mut NodePool<'_>,
    ) -> Result<()> {
        let leader = pod_on(ctx, "leaders", self.gpus_per_pod());
        let worker = pod_on(ctx, "workers", self.gpus_per_pod());
        let templates = json!({"leaderTemplate": leader, "workerTemplate": worker});
        ctx.apply(self.set(&templates, 0)).await?;
        self.wait_until_protected(ctx).await?;
        let since = ctx.history_position();
        let nodes_of_set = occupied_nodes(&ctx.state());

        // Karpenter prefers the nodes that drifted first, so it passes over those of the set before
        // it replaces the unrelated one.
        pool.drift().await?;
        let mut unrelated = unrelated_workload("Deployment", "unrelated");
        unrelated["spec"]["replicas"] = json!(1);
        unrelated["spec"]["template"]["spec"] = pod_on(ctx, "others", 1)["spec"].take();
        ctx.create(unrelated).await?;
        ctx.wait_for("the unrelated pod has a node", |state| {
            occupied_nodes(state).len() > nodes_of_set.len()
        })
        .await?;
        let unrelated_nodes = &occupied_nodes(&ctx.state()) - &nodes_of_set;
        pool.drift().await?;
        pool.wait_for_nodes("the unrelated node is replaced", |nodes| {
            are_gone(&unrelated_nodes, nodes)
        })
        .await?;
        let nodes = pool.nodes().await?;
        for name in &nodes_of_set {
            let node = nodes.iter().find(|node| node.name() == name);
            ensure!(
                node.is_some_and(|node| !is_disrupted(node)),
                "{name} was disrupted despite the closed budget"
            );
        }
        let fewest = ctx.state().fewest_whole_groups(since, |_| true);
        ensure!(fewest == GROUPS, "the closed budget kept {fewest} groups");

        ctx.apply(self.set(&templates, 1)).await?;
        pool.wait_for_nodes("the nodes of the set are replaced", |nodes| {
            are_gone(&nodes_of_set, nodes)
        })
        .await?;
        self.check_replaced_one_group_at_a_time(ctx, since).await
    }

    async fn consolidation_finishes(
        self,
        ctx: &TestContext,
        pool: &mut NodePool<'_>,
    ) -> Result<()> {
        // Each of these pods needs its own node, and leaves capacity for half of the set.
        for name in ["ballast-0", "ballast-1"] {
            let mut pod = standalone_pod(json!({"name": name}));
            pod["spec"] = ctx.gpu_pod(GPUS_PER_NODE - GPUS_PER_SET / 2)["spec"].take();
            ctx.create(pod).await?;
        }
        ctx.wait_for("there are two nodes", |state| {
            occupied_nodes(state).len() == 2
        })
        .await?;
        let templates = json!({"workerTemplate": ctx.gpu_pod(self.gpus_per_pod())});
        ctx.apply(self.set(&templates, 1)).await?;
        self.wait_until_protected(ctx).await?;
        ctx.kubectl_line("delete pod ballast-0 ballast-1").await?;

        let since = ctx.history_position();
        pool.consolidate().await?;
        pool.wait_for_nodes("one node is left", |nodes| nodes.len() == 1)
            .await?;
        self.check_replaced_one_group_at_a_time(ctx, since).await
    }

    async fn drift_leaves_no_gap(self, ctx: &TestContext, pool: &mut NodePool<'_>) -> Result<()> {
        let since = self.start_one_group(ctx, GPUS_PER_NODE).await?;
        let old = occupied_nodes(&ctx.state());
        pool.drift().await?;
        pool.wait_for_nodes("the nodes of the group are replaced", |nodes| {
            are_gone(&old, nodes) && self.is_at_rest(&ctx.state())
        })
        .await?;
        // An Ordinal group can return to another of its drifted nodes.
        check_replaced_without_a_gap(ctx, since, 1..=old.len())
    }

    /// The group has a node to itself, and just fits beside a pod that Karpenter may not evict.
    async fn consolidation_leaves_no_gap(
        self,
        ctx: &TestContext,
        pool: &mut NodePool<'_>,
    ) -> Result<()> {
        for (name, gpus) in [
            ("pinned", GPUS_PER_NODE - GPUS_PER_SET),
            ("ballast", GPUS_PER_SET),
        ] {
            let annotations = json!({"karpenter.sh/do-not-disrupt": "true"});
            let mut pod = standalone_pod(json!({"name": name, "annotations": annotations}));
            pod["spec"] = ctx.gpu_pod(gpus)["spec"].take();
            ctx.create(pod).await?;
            ctx.wait_for("the pod runs", |state| state.pod(name).is_ready())
                .await?;
        }
        let since = self.start_one_group(ctx, GPUS_PER_SET / self.size).await?;
        ctx.kubectl_line("delete pod ballast").await?;

        pool.consolidate().await?;
        pool.wait_for_nodes("one node is left, or the group is evicted again", |nodes| {
            let state = ctx.state();
            (nodes.len() == 1 && self.is_at_rest(&state)) || surge_evictions(&state) > 1
        })
        .await?;
        // An Ordinal surge group takes the capacity that Karpenter meant for the evicted group. It
        // frees that capacity once the group has returned on a new node, so the consolidation
        // repeats.
        let expected = match self.shape {
            Shape::Ordinal => 2..=2,
            Shape::Hash | Shape::Disaggregated => 1..=1,
        };
        check_replaced_without_a_gap(ctx, since, expected)
    }

    /// Starts a group that waits for its replacement, and returns the history position after that.
    async fn start_one_group(self, ctx: &TestContext, gpus_per_pod: u32) -> Result<usize> {
        let lws = LwsBuilder::new("llm", 1, self.size.into())
            .spec(json!({"disruptionPolicy": {"waitForReplacementSeconds": 240}}))
            .pod(ctx.gpu_pod(gpus_per_pod))
            .pod(json!({"metadata": {"annotations": {START_AFTER: "5s"}}}));
        ctx.create(self.shape.build(lws)).await?;
        ctx.wait_for("the group is whole and protected", |state| {
            self.is_at_rest(state) && state.lws("llm").is("DisruptionProtected")
        })
        .await?;
        Ok(ctx.history_position())
    }

    /// Returns whether the only group serves, and no surge eviction is in progress.
    fn is_at_rest(self, state: &NamespaceState) -> bool {
        state.serving_groups().len() == 1
            && state.pods_of("llm").count() == self.size as usize
            && !state.lws("llm").is("SurgeEviction")
    }

    /// Builds the set. A group would stop for good if its eviction counted as a restart.
    fn set(self, templates: &Value, max_unavailable: u32) -> Value {
        let lws = |replicas: usize| {
            LwsBuilder::new("llm", replicas as i64, self.size.into())
                .spec(json!({"disruptionPolicy": {"maxUnavailable": max_unavailable}}))
                .spec(json!({"capacityPolicy": {}}))
                .group(json!({"maxGroupRestarts": 0}))
                .group(templates.clone())
        };
        if self.shape != Shape::Disaggregated {
            return self.shape.build(lws(GROUPS));
        }
        let mut ds = self.shape.build(lws(1));
        ds["spec"]["slices"] = json!(GROUPS);
        ds
    }

    fn gpus_per_pod(self) -> u32 {
        GPUS_PER_SET / GROUPS as u32 / self.size
    }

    async fn wait_until_protected(self, ctx: &TestContext) -> Result<()> {
        let kind = match self.shape {
            Shape::Ordinal | Shape::Hash => Kind::Lws,
            Shape::Disaggregated => Kind::DisaggregatedSet,
        };
        ctx.wait_for("all groups are whole and protected", |state| {
            state.serving_groups().len() == GROUPS
                && state.get(kind, "llm").is("DisruptionProtected")
        })
        .await
    }

    async fn check_replaced_one_group_at_a_time(
        self,
        ctx: &TestContext,
        since: usize,
    ) -> Result<()> {
        self.wait_until_protected(ctx).await?;
        let state = ctx.state();
        let fewest = state.fewest_whole_groups(since, |_| true);
        ensure!(
            fewest == GROUPS - 1,
            "the fewest whole groups were {fewest}"
        );
        for lws in state.versions(Kind::Lws) {
            let counts = lws.annotation(annotation::GROUP_RESTART_COUNTS);
            ensure!(counts.is_none(), "{} was charged {counts:?}", lws.name());
        }
        Ok(())
    }
}

fn check_replaced_without_a_gap(
    ctx: &TestContext,
    since: usize,
    expected: RangeInclusive<usize>,
) -> Result<()> {
    let state = ctx.state();
    let fewest = state.fewest_whole_groups(since, |_| true);
    ensure!(fewest == 1, "no group served for a while");
    ensure!(
        expected.contains(&surge_evictions(&state)),
        "{} surge evictions were requested",
        surge_evictions(&state)
    );
    Ok(())
}

/// Counts the groups whose eviction has waited for a replacement.
fn surge_evictions(state: &NamespaceState) -> usize {
    let leaders = state
        .versions(Kind::Pod)
        .filter(|pod| pod.annotation(annotation::EVICTION_REQUESTED).is_some());
    BTreeSet::from_iter(leaders.map(Object::uid)).len()
}

/// Returns a pod template that selects the nodes with a [`NODE_PURPOSE`].
fn pod_on(ctx: &TestContext, purpose: &str, gpus: u32) -> Value {
    let mut pod = ctx.gpu_pod(gpus);
    pod["spec"]["nodeSelector"][NODE_PURPOSE] = json!(purpose);
    pod
}

/// Returns the names of the nodes that run a ready pod.
fn occupied_nodes(state: &NamespaceState) -> BTreeSet<String> {
    state
        .all(Kind::Pod)
        .filter(|pod| pod.is_ready())
        .map(|pod| pod.str_at("/spec/nodeName").to_owned())
        .collect()
}

fn are_gone(names: &BTreeSet<String>, nodes: &[Object]) -> bool {
    nodes.iter().all(|node| !names.contains(node.name()))
}

fn is_disrupted(node: &Object) -> bool {
    let mut taints = node.at("/spec/taints").as_array().into_iter().flatten();
    node.is_terminating() || taints.any(|taint| taint["key"] == DISRUPTED_TAINT)
}
