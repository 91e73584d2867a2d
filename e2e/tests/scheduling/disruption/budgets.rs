//! `disruptionPolicy` with the real scheduler, disruption controller and `kubectl drain`.
//!
//! Each set has 4 groups and `maxUnavailable: 1`. With `maxGroupRestarts: 0`, a group would stop
//! for good if a disruption counted as a restart. Fixtures and terms are defined in [`lws_e2e`].

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::Api;
use lws_api::names::label;
use lws_e2e::{
    DsBuilder, Kind, LwsBuilder, NamespaceState, Object, Shape, TestContext, on_own_cluster,
    on_shared_cluster, standalone_pod, wait_for,
};
use serde_json::{Value, json};
use tokio::time::timeout;

/// Many runs share two cores.
const TIMEOUT: Duration = Duration::from_secs(240);
/// The interval at which `kubectl drain` retries.
const DRAIN_RETRY: Duration = Duration::from_secs(5);
/// Longer than [`DRAIN_RETRY`].
const RETRY_INTERVAL: Duration = Duration::from_secs(6);
/// The pod label with the name of the set, whatever its kind.
const SET: &str = "set";

/// A LeaderWorkerSet with 4 groups, or a DisaggregatedSet with 2 slices of 2. Each pod needs a GPU.
#[derive(Clone, Copy)]
struct Set {
    shape: Shape,
    size: u32,
}

impl Set {
    fn all() -> Vec<Self> {
        let sizes = |shape| [2, 4].map(|size| Self { shape, size });
        Shape::ALL.into_iter().flat_map(sizes).collect()
    }

    fn name(self) -> String {
        format!("{:?}{}", self.shape, self.size).to_lowercase()
    }

    fn gpus(self) -> u32 {
        4 * self.size
    }

    fn budget(self) -> String {
        match self.shape {
            Shape::Ordinal | Shape::Hash => format!("{}-groups", self.name()),
            Shape::Disaggregated => format!("{}-a-groups", self.name()),
        }
    }

    /// Creates the set, and waits until its budget allows one disruption.
    async fn start(self, ctx: &TestContext) -> Result<()> {
        let lws = LwsBuilder::new(&self.name(), 4, self.size.into())
            .spec(json!({"disruptionPolicy": {"maxUnavailable": 1}}))
            .group(json!({"maxGroupRestarts": 0}))
            .pod(ctx.gpu_pod(1))
            .pod(json!({"metadata": {"labels": {SET: self.name()}}}));
        let object: Value = match self.shape {
            Shape::Ordinal | Shape::Hash => self.shape.build(lws),
            Shape::Disaggregated => DsBuilder::new(&self.name(), &[])
                .spec(json!({"slices": 2}))
                .role("a", json!({"spec": lws.json()["spec"]}))
                .role("a", json!({"spec": {"replicas": 2}}))
                .into(),
        };
        ctx.create(object).await?;
        self.wait_for_whole_groups(ctx, 4).await?;
        self.wait_for_budget(ctx, 1).await
    }

    async fn wait_for_budget(self, ctx: &TestContext, allowed: i32) -> Result<()> {
        let api: Api<PodDisruptionBudget> = Api::namespaced(ctx.client(), ctx.namespace());
        let name = self.budget();
        wait_for(&format!("{name} allows {allowed}"), async || {
            let pdb = json!(api.get_opt(&name).await?);
            Ok(pdb["status"]["disruptionsAllowed"] == allowed
                && pdb["status"]["observedGeneration"] == pdb["metadata"]["generation"])
        })
        .await
    }

    async fn wait_for_whole_groups(self, ctx: &TestContext, groups: usize) -> Result<()> {
        let description = format!("{} has {groups} whole groups", self.name());
        ctx.wait_for_within(TIMEOUT, &description, |state| {
            let serving = state.serving_groups();
            serving.iter().filter(|pods| self.has(pods[0])).count() == groups
        })
        .await
    }

    fn has(self, pod: &Object) -> bool {
        pod.label(SET) == Some(self.name().as_str())
    }

    /// Returns the number of groups of which the scheduler has preempted a pod.
    fn preempted_groups(self, state: &NamespaceState) -> usize {
        let groups: BTreeSet<_> = state
            .versions(Kind::Pod)
            .filter(|pod| self.has(pod))
            .filter(|pod| {
                pod.condition_entry("DisruptionTarget")
                    .is_some_and(|condition| condition["reason"] == "PreemptionByScheduler")
            })
            .map(|pod| pod.label(label::GROUP_KEY))
            .collect();
        groups.len()
    }

    /// Waits until the set has recovered. Returns the lowest number of whole groups after `since`,
    /// and the number of recreations in all.
    async fn wait_for_recovery(self, ctx: &TestContext, since: usize) -> Result<(usize, usize)> {
        self.wait_for_whole_groups(ctx, 4).await?;
        ctx.wait_for_steady_state().await?;
        let state = ctx.state();
        let leaders: BTreeSet<_> = state
            .versions(Kind::Pod)
            .filter(|pod| self.has(pod) && pod.is_leader())
            .map(Object::uid)
            .collect();
        let fewest = state.fewest_whole_groups(since, |pod| self.has(pod));
        Ok((fewest, leaders.len() - 4))
    }

    /// Waits until the set has recovered. Asserts that 3 groups were whole at all times after
    /// `since`, and that each group was recreated once.
    async fn assert_budget_held(self, ctx: &TestContext, since: usize) -> Result<()> {
        let actual = self.wait_for_recovery(ctx, since).await?;
        assert_eq!(actual, (3, 4), "{}", self.name());
        Ok(())
    }

    /// Drains the set's pods from a node with kubectl.
    ///
    /// kubectl evicts by name, and the eviction of a worker evicts its leader too. So a slow
    /// eviction of an Ordinal leader could hit that leader's replacement. kubectl therefore evicts
    /// only the workers of an Ordinal set, and the remaining leaders are evicted by UID.
    async fn drain(self, ctx: &TestContext, node: &str) -> Result<()> {
        let mut pods = format!("--pod-selector={SET}={}", self.name());
        if self.shape == Shape::Ordinal {
            pods = format!("{pods},{}!=0", label::WORKER_INDEX);
        }
        ctx.kubectl(&["drain", node, &pods, "--timeout=240s"])
            .await?;
        self.evict_by_uid(ctx, node).await
    }

    /// Evicts all of the set's pods on a cordoned node at once, and waits until they are gone.
    async fn evict_by_uid(self, ctx: &TestContext, node: &str) -> Result<()> {
        let mut pods: Vec<Object> = ctx.state().all(Kind::Pod).cloned().collect();
        pods.retain(|pod| self.has(pod) && pod.str_at("/spec/nodeName") == node);
        let evictions = try_join_all(pods.iter().map(|pod| evict_until_gone(ctx, pod)));
        let outcome = timeout(TIMEOUT, evictions).await;
        outcome.with_context(|| format!("{} still has pods on {node}", self.name()))??;
        Ok(())
    }
}

/// Repeats the eviction of a pod until the pod is gone, as a drain does. The UID precondition keeps
/// a slow request from deleting a replacement that has the same name.
async fn evict_until_gone(ctx: &TestContext, pod: &Object) -> Result<()> {
    let options = json!({"preconditions": {"uid": pod.uid()}});
    let is_gone = |state: &NamespaceState| state.all(Kind::Pod).all(|it| it.uid() != pod.uid());
    loop {
        let code = ctx.evict(pod.name(), options.clone()).await?;
        ensure!(
            matches!(code, 201 | 404 | 409 | 429),
            "{}: {code}",
            pod.name()
        );
        let removal = ctx.wait_for_within(DRAIN_RETRY, "the pod is gone", is_gone);
        if removal.await.is_ok() {
            return Ok(());
        }
    }
}

/// Runs a scenario for every set at once, each in its own namespace and pool of nodes.
async fn for_every_set(
    ctx: &TestContext,
    scenario: impl AsyncFn(&TestContext, Set) -> Result<()>,
) -> Result<()> {
    let scenario = &scenario;
    let runs = Set::all()
        .into_iter()
        .map(|set| ctx.in_new_namespace(async move |ctx| scenario(ctx, set).await));
    try_join_all(runs).await.map(drop)
}

/// Creates a pod of a PriorityClass that needs `gpus` GPUs, and returns its node once it has one.
async fn place(ctx: &TestContext, name: &str, class: &str, gpus: u32) -> Result<String> {
    let mut pod = standalone_pod(json!({"name": name}));
    pod["spec"] = ctx.gpu_pod(gpus)["spec"].take();
    pod["spec"]["priorityClassName"] = json!(class);
    // The API server learns of a new PriorityClass from a watch.
    wait_for("the pod is created", async || {
        Ok(ctx.create(pod.clone()).await.is_ok())
    })
    .await?;
    let node = |state: &NamespaceState| state.pod(name).str_at("/spec/nodeName").to_owned();
    ctx.wait_for_within(TIMEOUT, "the pod is bound", |state| !node(state).is_empty())
        .await?;
    Ok(node(&ctx.state()))
}

#[tokio::test]
async fn preemption_prefers_other_victims_and_costs_only_the_preempted_groups() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let [batch, urgent] = ["batch", "urgent"].map(|name| format!("{name}-{}", ctx.namespace()));
        for class in [
            format!("{batch} --value=10 --preemption-policy=Never"),
            format!("{urgent} --value=1000"),
        ] {
            ctx.kubectl_line(&format!("create priorityclass {class}"))
                .await?;
        }
        for_every_set(ctx, async |ctx, set| {
            ctx.add_gpu_nodes("set", 1, set.gpus()).await?;
            set.start(ctx).await?;
            // Without a budget, the scheduler would prefer the set's pods for their lower priority.
            ctx.add_gpu_nodes("batch", 1, 4).await?;
            let batch_node = place(ctx, "batch", &batch, 4).await?;
            let since = ctx.history_position();
            assert_eq!(place(ctx, "large", &urgent, 4).await?, batch_node);
            assert_eq!(set.preempted_groups(&ctx.state()), 0, "{}", set.name());

            // The budget allows this one, which has no other victim.
            place(ctx, "small", &urgent, 1).await?;
            ctx.add_gpu_nodes("extra", 1, set.size).await?;
            set.wait_for_budget(ctx, 1).await?;
            let actual = set.wait_for_recovery(ctx, since).await?;
            // The scheduler can try the pod again before it sees its first victim terminate, and
            // then takes a second one (kubernetes/kubernetes#134730).
            let preempted = set.preempted_groups(&ctx.state());
            assert!(matches!(preempted, 1 | 2), "{}: {preempted}", set.name());
            assert_eq!(actual, (4 - preempted, preempted), "{}", set.name());
            Ok(())
        })
        .await?;
        ctx.kubectl(&["delete", "priorityclass", &batch, &urgent])
            .await
            .map(drop)
    })
    .await
}

#[tokio::test]
async fn two_drains_at_once_replace_each_group_once() -> Result<()> {
    on_shared_cluster(async |ctx| {
        for_every_set(ctx, async |ctx, set| {
            let old = ctx.add_gpu_nodes("old", 2, set.gpus() / 2).await?;
            set.start(ctx).await?;
            ctx.add_gpu_nodes("new", 1, set.gpus()).await?;
            let since = ctx.history_position();
            // Otherwise a replacement could land on the node whose drain starts later.
            ctx.kubectl(&["cordon", &old[0], &old[1]]).await?;
            tokio::try_join!(set.drain(ctx, &old[0]), set.drain(ctx, &old[1]))?;
            set.assert_budget_held(ctx, since).await
        })
        .await
    })
    .await
}

/// The drained node has the leaders and the workers of all groups.
#[tokio::test]
async fn drain_takes_one_group_while_the_manager_is_down_and_ends_when_it_returns() -> Result<()> {
    on_own_cluster("manager-down", async |ctx| {
        let sets = Set::all();
        let gpus: u32 = sets.iter().map(|set| set.gpus()).sum();
        let old = ctx.add_gpu_nodes("old", 1, gpus).await?;
        try_join_all(sets.iter().map(|set| set.start(ctx))).await?;
        ctx.add_gpu_nodes("new", 1, gpus).await?;
        ctx.wait_for_steady_state().await?;
        let since = ctx.history_position();

        ctx.env().terminate_manager()?;
        let drains = try_join_all(sets.iter().map(|set| set.drain(ctx, &old[0])));
        let outage = async {
            try_join_all(sets.iter().map(|set| set.wait_for_whole_groups(ctx, 3))).await?;
            tokio::time::sleep(RETRY_INTERVAL).await;
            ctx.env().start_manager()
        };
        tokio::try_join!(drains, outage)?;
        try_join_all(sets.iter().map(|set| set.assert_budget_held(ctx, since))).await?;
        Ok(())
    })
    .await
}

/// Gives the managers' Lease to `holder`, or releases it if that is empty.
async fn assign_lease(ctx: &TestContext, holder: &str, seconds: u32) -> Result<()> {
    let spec = json!({"holderIdentity": holder, "leaseDurationSeconds": seconds});
    let patch = format!("--patch={}", json!({"spec": spec}));
    let (lease, namespace) = ("lease/b8b2488c.x-k8s.io", "--namespace=lws-system");
    ctx.kubectl(&["patch", lease, namespace, "--type=merge", &patch])
        .await
        .map(drop)
}

/// A manager without the Lease admits the new workers, which become ready under the old leaders.
#[tokio::test]
async fn groups_whose_workers_were_replaced_during_an_outage_are_recreated_in_sequence()
-> Result<()> {
    on_own_cluster("replaced-workers", async |ctx| {
        let sets = Set::all();
        let gpus: u32 = sets.iter().map(|set| set.gpus()).sum();
        let old = ctx.add_gpu_nodes("old", 1, gpus).await?;
        try_join_all(sets.iter().map(|set| set.start(ctx))).await?;
        ctx.wait_for_steady_state().await?;

        ctx.env().terminate_manager()?;
        assign_lease(ctx, "absent", 3600).await?;
        ctx.env().start_manager()?;
        let replaced: BTreeSet<String> = ctx
            .state()
            .all(Kind::Pod)
            .filter(|pod| pod.label(label::WORKER_INDEX) == Some("1"))
            .map(|pod| pod.uid().to_owned())
            .collect();
        let workers = format!("--selector={}=1", label::WORKER_INDEX);
        ctx.kubectl(&["delete", "pods", &workers, "--wait=false"])
            .await?;
        ctx.wait_for_within(TIMEOUT, "the workers are gone", |state| {
            !state.all(Kind::Pod).any(|pod| replaced.contains(pod.uid()))
        })
        .await?;
        try_join_all(sets.iter().map(|set| set.wait_for_whole_groups(ctx, 4))).await?;
        // The next manager has not seen the deletions.
        ctx.restart_manager()?;
        ctx.add_gpu_nodes("new", 1, gpus).await?;
        ctx.kubectl(&["cordon", &old[0]]).await?;
        ctx.wait_for_steady_state().await?;
        let since = ctx.history_position();

        // The controller evicts these groups too, so an eviction by name could hit a replacement.
        let drains = try_join_all(sets.iter().map(|set| set.evict_by_uid(ctx, &old[0])));
        let outage = async {
            tokio::time::sleep(RETRY_INTERVAL).await;
            assign_lease(ctx, "", 1).await
        };
        tokio::try_join!(drains, outage)?;
        try_join_all(sets.iter().map(|set| set.assert_budget_held(ctx, since))).await?;
        Ok(())
    })
    .await
}

#[tokio::test]
async fn closed_budget_is_reported_and_an_exhausted_group_blocks_no_drain() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.for_every_shape(1, async |ctx, shape| {
            let set = Set { shape, size: 2 };
            let nodes = ctx.add_gpu_nodes("a", 1, set.gpus()).await?;
            set.start(ctx).await?;
            let (crashed, group, other) = {
                let state = ctx.state();
                let groups = state.serving_groups();
                let (pod, other) = (groups[0][0], groups[1][0]);
                let key = pod.label(label::GROUP_KEY).unwrap_or_default();
                (
                    pod.name().to_owned(),
                    key.to_owned(),
                    other.name().to_owned(),
                )
            };
            ctx.restart_container(&crashed, "c").await?;
            ctx.wait_for_event("Warning", "ReplicaRestartBudgetExceeded", "")
                .await?;
            set.wait_for_budget(ctx, 0).await?;

            // The manager's cache may show the closed budget later than the API server.
            wait_for("a refusal is reported", async || {
                assert_eq!(ctx.evict(&other, json!({})).await?, 429);
                let state = ctx.state();
                Ok(state.has_event("Warning", "EvictionRefused", &set.budget()))
            })
            .await?;

            // The report of a DisaggregatedSet has only its most serious reason.
            if shape != Shape::Disaggregated {
                let status = ctx.plugin(&["status", &set.name()]).await?;
                assert!(status.mentions("refuses evictions"), "{status:?}");
            }

            let pods = format!("--pod-selector={}={group}", label::GROUP_KEY);
            ctx.kubectl(&["drain", &nodes[0], &pods, "--timeout=60s"])
                .await?;
            ctx.add_gpu_nodes("b", 1, set.size).await?;
            ctx.wait_for_steady_state().await?;
            assert_eq!(ctx.state().serving_groups().len(), 3);
            Ok(())
        })
        .await
    })
    .await
}
