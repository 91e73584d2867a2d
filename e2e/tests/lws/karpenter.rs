//! `disruptionPolicy` with a real Karpenter that replaces and consolidates fake nodes.
//!
//! Every scenario runs a set of 4 groups in its own namespace and NodePool. A DisaggregatedSet has
//! one group in each of 4 slices. Most of the time passes in Karpenter's fixed waits, so all
//! scenarios run at once.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result, ensure};
use futures::future::join_all;
use lws_api::names::{annotation, label};
use lws_e2e::{
    GPUS_PER_NODE, Karpenter, Kind, LwsBuilder, NODE_PURPOSE, NamespaceState, NodePool, Object,
    Shape, TestContext, Verb, on_own_cluster, standalone_pod, unrelated_workload,
};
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
}

#[derive(Clone, Copy, Debug)]
struct Scenario {
    disruption: Disruption,
    shape: Shape,
    /// The number of pods per group.
    size: u32,
}

#[tokio::test]
#[ignore = "suite karpenter: takes minutes, and needs a network namespace"]
async fn karpenter_removes_nodes_within_the_budget() -> Result<()> {
    on_own_cluster("karpenter", async |ctx| {
        let _karpenter = Karpenter::start(ctx).await?;
        let mut runs = Vec::new();
        for disruption in [Disruption::Drift, Disruption::Consolidation] {
            for shape in Shape::ALL {
                for size in [2, 4] {
                    let scenario = Scenario {
                        disruption,
                        shape,
                        size,
                    };
                    runs.push(ctx.in_new_namespace(async move |ctx| scenario.run(ctx).await));
                }
            }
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
        let fewest = fewest_whole_groups(&ctx.state(), since);
        ensure!(fewest == GROUPS, "the closed budget kept {fewest} groups");

        ctx.apply(self.set(&templates, 1)).await?;
        pool.wait_for_nodes("the nodes of the set are replaced", |nodes| {
            are_gone(&nodes_of_set, nodes)
        })
        .await?;
        self.check_moved_one_group_at_a_time(ctx, since).await
    }

    async fn consolidation_finishes(
        self,
        ctx: &TestContext,
        pool: &mut NodePool<'_>,
    ) -> Result<()> {
        // Each of these pods needs its own node, and leaves room for half of the set.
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
        self.check_moved_one_group_at_a_time(ctx, since).await
    }

    /// Builds the set. A group would stop for good if its eviction counted as a restart.
    fn set(self, templates: &Value, max_unavailable: u32) -> Value {
        let lws = |replicas: usize| {
            LwsBuilder::new("llm", replicas as i64, self.size.into())
                .spec(json!({"disruptionPolicy": {"maxUnavailable": max_unavailable}}))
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

    async fn check_moved_one_group_at_a_time(self, ctx: &TestContext, since: usize) -> Result<()> {
        self.wait_until_protected(ctx).await?;
        let state = ctx.state();
        let fewest = fewest_whole_groups(&state, since);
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

/// Returns the lowest number of groups all of whose pods served, from the history position `since`.
fn fewest_whole_groups(state: &NamespaceState, since: usize) -> usize {
    let mut serving: BTreeMap<_, BTreeSet<&str>> = BTreeMap::new();
    let mut fewest = GROUPS;
    for (position, change) in state.history().iter().enumerate() {
        let pod = &change.object;
        let size = pod.annotation(annotation::SIZE);
        let (Kind::Pod, Some(size)) = (change.kind, size) else {
            continue;
        };
        let group = (pod.label(label::NAME), pod.label(label::GROUP_INDEX));
        let pods = serving.entry(group).or_default();
        if change.verb != Verb::Deleted && pod.is_ready() && !pod.is_terminating() {
            pods.insert(pod.uid());
        } else {
            pods.remove(pod.uid());
        }
        if position >= since {
            let is_whole = |pods: &&BTreeSet<&str>| size.parse() == Ok(pods.len());
            fewest = fewest.min(serving.values().filter(is_whole).count());
        }
    }
    fewest
}
