//! Groups find and leave a faulty node, with the real scheduler.
//!
//! Each set has one group, and each node fits one pod. The test plays the kubelets, which report
//! their images, so the scheduler alone would send a group back to its nodes. Fixtures and terms are
//! defined in [`lws_e2e`].

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use lws_api::names::annotation;
use lws_e2e::fixtures::capacity::{NEW, OLD, TIMEOUT, pod};
use lws_e2e::{Kind, LwsBuilder, NamespaceState, Object, Shape, TestContext, on_shared_cluster};
use serde_json::{Value, json};

/// The effect of a faulty node on each group that has a pod there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    PodExits,
    LeaderExits,
    StartHangs,
    /// The group becomes ready, and then its leader exits.
    FailsOnceReady,
    /// The kubelet rejects the pod.
    Rejects,
}

/// A set, and the kubelets of its nodes.
struct Run<'a> {
    ctx: &'a TestContext,
    shape: Shape,
    size: usize,
    spec: Value,
    /// The pods that have been started or rejected.
    handled: BTreeSet<String>,
}

impl<'a> Run<'a> {
    /// Lets a group of `size` pods serve on as many nodes, and then adds `free` nodes.
    async fn start(
        ctx: &'a TestContext,
        shape: Shape,
        [size, free]: [usize; 2],
        spec: Value,
    ) -> Result<Self> {
        let handled = BTreeSet::new();
        let mut run = Self {
            ctx,
            shape,
            size,
            spec,
            handled,
        };
        ctx.add_gpu_nodes("a", size, 1).await?;
        run.apply(OLD).await?;
        run.until_served(&[], Fault::PodExits, 0).await?;
        ctx.add_gpu_nodes("b", free, 1).await?;
        ctx.wait_for_steady_state().await?;
        Ok(run)
    }

    async fn apply(&self, image: &str) -> Result<()> {
        let lws = LwsBuilder::new("llm", 1, self.size as i64)
            .pod(pod(self.ctx, image, 1))
            .manual_readiness()
            .spec(json!({"capacityPolicy": {}}))
            .spec(self.spec.clone());
        self.ctx.apply(self.shape.build(lws)).await.map(drop)
    }

    /// Returns the pods of the group that serves, the leader first.
    fn serving(&self) -> Result<Vec<Object>> {
        let state = self.ctx.state();
        let group = state.serving_groups().pop().context("no group serves")?;
        let mut pods = Vec::from_iter(group.into_iter().cloned());
        pods.sort_by_key(|pod| !pod.is_leader());
        Ok(pods)
    }

    /// Breaks the nodes of the last `count` pods. Returns them, and the starts that this wastes.
    async fn break_nodes(
        &mut self,
        count: usize,
        fault: Fault,
        most: usize,
    ) -> Result<(Vec<String>, usize)> {
        let pods = self.serving()?;
        let faulty = Vec::from_iter(pods.iter().rev().take(count).map(|it| node(it).to_owned()));
        let first = if fault == Fault::PodExits {
            self.size - 1
        } else {
            0
        };
        self.set_status(&pods[first], status("False", 1)).await;
        let wasted = self.until_served(&faulty, fault, most).await?;
        Ok((faulty, wasted))
    }

    /// Starts groups until one serves, and returns the number that have failed. The `faulty` nodes
    /// recover after `most` failures.
    async fn until_served(
        &mut self,
        faulty: &[String],
        fault: Fault,
        most: usize,
    ) -> Result<usize> {
        for wasted in 0.. {
            let is_doomed =
                |pod: &&Object| wasted < most && faulty.iter().any(|it| it == node(pod));
            let pods = self
                .next_start(|pod| fault == Fault::Rejects && is_doomed(&pod))
                .await?;
            let doomed = pods.iter().find(is_doomed);
            if let (Some(pod), Fault::Rejects) = (doomed, fault) {
                let reason = "UnexpectedAdmissionError";
                self.set_status(pod, json!({"phase": "Failed", "reason": reason}))
                    .await;
                continue;
            }
            self.ctx.report_images(&pods).await?;
            let is_ready = doomed.is_none() || fault == Fault::FailsOnceReady;
            for pod in &pods {
                self.set_status(pod, status(if is_ready { "True" } else { "False" }, 0))
                    .await;
            }
            if is_ready {
                self.wait_until_ready(&pods[0]).await?;
            }
            match (doomed, fault) {
                (None, _) => return Ok(wasted),
                (Some(_), Fault::StartHangs) => {}
                (Some(pod), Fault::PodExits) => self.set_status(pod, status("False", 1)).await,
                (Some(_), _) => self.set_status(&pods[0], status("False", 1)).await,
            }
        }
        unreachable!()
    }

    /// Waits for a new pod that `is_rejected` accepts, or for a new group with all its nodes.
    async fn next_start(&mut self, is_rejected: impl Fn(&Object) -> bool) -> Result<Vec<Object>> {
        let next = |state: &NamespaceState| {
            let is_new = |pod: &&Object| {
                !node(pod).is_empty() && !pod.is_terminating() && !self.handled.contains(pod.uid())
            };
            let mut pods = Vec::from_iter(state.all(Kind::Pod).filter(is_new).cloned());
            pods.sort_by_key(|pod| !pod.is_leader());
            match pods.iter().find(|pod| is_rejected(pod)) {
                Some(rejected) => Some(vec![rejected.clone()]),
                None => (pods.len() == self.size).then_some(pods),
            }
        };
        loop {
            let is_due = |state: &NamespaceState| next(state).is_some();
            self.ctx
                .wait_for_within(TIMEOUT, "a group starts", is_due)
                .await?;
            let found = next(&self.ctx.state());
            if let Some(pods) = found {
                self.handled
                    .extend(pods.iter().map(|pod| pod.uid().to_owned()));
                return Ok(pods);
            }
        }
    }

    async fn wait_until_ready(&self, leader: &Object) -> Result<()> {
        let holds = |state: &NamespaceState| {
            let leader = state.find(Kind::Pod, leader.name());
            leader.is_some_and(|it| it.annotation(annotation::GROUP_WAS_READY).is_some())
                && state.get(self.shape.kind(), "llm").is("Available")
                && state.serving_groups().len() == 1
        };
        self.ctx
            .wait_for_within(TIMEOUT, "the group is ready", holds)
            .await
    }

    async fn set_status(&self, pod: &Object, status: Value) {
        let patch = json!({"metadata": {"uid": pod.uid()}, "status": status});
        // The pod may have been deleted with its group.
        let _ = self.ctx.patch_status(Kind::Pod, pod.name(), patch).await;
    }

    /// Waits until the status lists exactly the nodes that `holds` accepts as a whole.
    async fn wait_for_suspects(&self, holds: impl Fn(&BTreeSet<&str>) -> bool) -> Result<()> {
        let has_suspects = |state: &NamespaceState| {
            let avoided = state
                .get(self.shape.kind(), "llm")
                .at("/status/avoidedNodes");
            let avoided = avoided.as_array().into_iter().flatten();
            holds(&avoided.filter_map(Value::as_str).collect())
        };
        self.ctx
            .wait_for_within(TIMEOUT, "the suspects are as expected", has_suspects)
            .await
    }

    fn serving_nodes(&self) -> Result<BTreeSet<String>> {
        Ok(self
            .serving()?
            .iter()
            .map(|pod| node(pod).to_owned())
            .collect())
    }
}

fn status(ready: &str, restarts: i32) -> Value {
    let now = Timestamp::now().to_string();
    let conditions = [
        ("PodScheduled", "True"),
        ("ContainersReady", ready),
        ("Ready", ready),
    ]
    .map(|(kind, status)| json!({"type": kind, "status": status, "lastTransitionTime": now}));
    let exit = (restarts > 0).then(|| json!({"exitCode": 1, "reason": "Error"}));
    let container = json!({"name": "c", "image": "nginx", "imageID": "", "ready": ready == "True",
        "restartCount": restarts, "lastState": {"terminated": exit}});
    json!({"phase": "Running", "containerStatuses": [container], "conditions": conditions})
}

fn node(pod: &Object) -> &str {
    pod.str_at("/spec/nodeName")
}

/// A fault, the size of the group and the free nodes, and the most starts that it may waste.
type Search = (Fault, [usize; 2], usize);

async fn search(ctx: &TestContext, shape: Shape, (fault, sizes, most): Search) -> Result<()> {
    let spec = match fault {
        Fault::StartHangs => json!({"failurePolicy": {"startupDeadlineSeconds": 20}}),
        _ => json!({}),
    };
    let mut run = Run::start(ctx, shape, sizes, spec).await?;
    let (faulty, wasted) = run.break_nodes(1, fault, most + 1).await?;
    ensure!(wasted <= most, "{wasted} starts were wasted");
    let serving = run.serving_nodes()?;
    let is_cleared = |node: &&str| !serving.contains(*node) || fault == Fault::FailsOnceReady;
    run.wait_for_suspects(|it| it.contains(&*faulty[0]) && it.iter().all(is_cleared))
        .await?;
    let claim = if fault == Fault::Rejects {
        "failure(s) began"
    } else {
        "may be"
    };
    ctx.wait_for_event("Warning", "NodeAvoided", claim).await
}

#[tokio::test]
async fn group_leaves_a_node_that_makes_its_leader_exit() -> Result<()> {
    let scenario =
        async |ctx: &TestContext, shape| search(ctx, shape, (Fault::LeaderExits, [2, 2], 1)).await;
    on_shared_cluster(async |ctx| ctx.for_every_shape(1, scenario).await).await
}

#[tokio::test]
async fn faulty_node_costs_few_starts() -> Result<()> {
    let searches: [Search; 8] = [
        (Fault::LeaderExits, [8, 8], 1),
        (Fault::LeaderExits, [8, 1], 8),
        (Fault::LeaderExits, [4, 1], 4),
        (Fault::PodExits, [4, 1], 1),
        (Fault::StartHangs, [2, 2], 1),
        (Fault::StartHangs, [2, 1], 2),
        // The failure of the serving group is the first of three.
        (Fault::FailsOnceReady, [2, 2], 2),
        // Kubernetes can replace a rejected pod before the manager's watch has reported it.
        (Fault::Rejects, [2, 1], 2),
    ];
    let cases = searches
        .into_iter()
        .flat_map(|it| Shape::ALL.map(|shape| (shape, it)));
    let scenario = async |ctx: &TestContext, (shape, case)| search(ctx, shape, case).await;
    on_shared_cluster(async |ctx| ctx.for_every_case(9, cases, scenario).await).await
}

#[tokio::test]
async fn failures_that_no_node_causes_leave_no_lasting_suspect() -> Result<()> {
    on_shared_cluster(async |ctx| {
        tokio::try_join!(
            ctx.for_every_shape(1, one_crash_returns_the_group_to_its_nodes),
            ctx.for_every_shape(1, suspects_are_used_if_no_other_node_fits),
            ctx.for_every_shape(1, earlier_outage_does_not_prolong_the_search),
            ctx.for_every_shape(1, bad_image_steers_no_other_revision),
        )
        .map(drop)
    })
    .await
}

async fn one_crash_returns_the_group_to_its_nodes(ctx: &TestContext, shape: Shape) -> Result<()> {
    let mut run = Run::start(ctx, shape, [2, 6], json!({})).await?;
    let before = run.serving_nodes()?;
    run.break_nodes(1, Fault::PodExits, 0).await?;
    ensure!(run.serving_nodes()? == before);
    Ok(())
}

async fn suspects_are_used_if_no_other_node_fits(ctx: &TestContext, shape: Shape) -> Result<()> {
    let mut run = Run::start(ctx, shape, [2, 0], json!({})).await?;
    run.break_nodes(2, Fault::LeaderExits, 4).await?;
    ctx.wait_for_event("Warning", "NodeAvoided", "One of these nodes")
        .await?;
    run.wait_for_suspects(|it| it.is_empty()).await
}

/// The template also prefers the whole pool, with the highest weight.
async fn earlier_outage_does_not_prolong_the_search(ctx: &TestContext, shape: Shape) -> Result<()> {
    let in_pool = json!({"matchExpressions": [{"key": "rack", "operator": "Exists"}]});
    let terms = json!([{"weight": 100, "preference": in_pool}]);
    let affinity =
        json!({"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": terms}});
    let spec =
        json!({"leaderWorkerTemplate": {"workerTemplate": {"spec": {"affinity": affinity}}}});
    let mut run = Run::start(ctx, shape, [2, 0], spec).await?;
    let mut nodes = ctx.add_gpu_nodes("c", 2, 1).await?;
    nodes.extend(run.serving_nodes()?);
    ctx.wait_for_steady_state().await?;
    run.set_status(&run.serving()?[0], status("False", 1)).await;
    run.until_served(&nodes, Fault::LeaderExits, 6).await?;
    let serving = run.serving_nodes()?;
    run.wait_for_suspects(|it| it.len() == 2 && !it.iter().any(|node| serving.contains(*node)))
        .await?;
    ctx.wait_for_steady_state().await?;

    let (_, wasted) = run.break_nodes(1, Fault::LeaderExits, 3).await?;
    ensure!(wasted == 1, "{wasted} starts were wasted");
    Ok(())
}

async fn bad_image_steers_no_other_revision(ctx: &TestContext, shape: Shape) -> Result<()> {
    let mut run = Run::start(ctx, shape, [2, 2], json!({})).await?;
    run.apply("nginx:bad").await?;
    for _ in 0..2 {
        let pods = run.next_start(|_| false).await?;
        run.set_status(&pods[1], status("False", 0)).await;
        run.set_status(&pods[0], status("False", 1)).await;
    }
    run.wait_for_suspects(|it| it.len() == 4).await?;
    ctx.wait_for_event("Warning", "NodeAvoided", "check its template")
        .await?;
    run.next_start(|_| false).await?;
    run.apply(NEW).await?;
    run.until_served(&[], Fault::PodExits, 0).await?;
    let pods = run.serving()?;
    ensure!(pods.iter().all(|pod| pod.at("/spec/affinity").is_null()));
    run.wait_for_suspects(|it| it.is_empty()).await
}

#[tokio::test]
async fn preferences_that_a_policy_forbids_keep_no_group_down() -> Result<()> {
    let scenario = async |ctx: &TestContext, (shape, is_warm): (Shape, bool)| {
        let spec = json!({"capacityPolicy": {"preferWarmNodes": is_warm}});
        let mut run = Run::start(ctx, shape, [2, 2], spec).await?;
        ctx.deny_creates("", "pods", "!has(object.spec.affinity)")
            .await?;
        run.break_nodes(2, Fault::LeaderExits, 1).await?;
        run.apply(NEW).await?;
        run.until_served(&[], Fault::PodExits, 0).await?;
        ensure!(run.serving()?[0].image() == NEW);
        ctx.allow_creates().await
    };
    let cases = [false, true]
        .into_iter()
        .flat_map(|it| Shape::ALL.map(|shape| (shape, it)));
    on_shared_cluster(async |ctx| ctx.for_every_case(6, cases, scenario).await).await
}
