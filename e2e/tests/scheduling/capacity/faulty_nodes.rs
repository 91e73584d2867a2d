//! Groups leave a faulty node and stay on healthy ones, with the real scheduler.
//!
//! In a [`Run`], the set has one group, and each node fits one pod. The test plays the kubelets,
//! which report their images, so the scheduler alone would send a group back to its nodes. Fixtures
//! and terms are defined in [`lws_e2e`].

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result, bail, ensure};
use futures::future::join_all;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Node;
use kube::Api;
use lws_api::names::{annotation, label};
use lws_e2e::fixtures::capacity::reclaims::DEADLINE;
use lws_e2e::fixtures::capacity::{NEW, OLD, TIMEOUT, pod, wait_for_bound_pods, wait_for_only};
use lws_e2e::{
    Kind, LwsBuilder, NamespaceState, Object, RESERVED_TAINT, Shape, TestContext,
    on_shared_cluster, wait_for,
};
use serde_json::{Value, json};

/// The effect of a faulty node on each group that has a pod there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    PodExits,
    LeaderExits,
    StartHangs,
    /// The group becomes ready, and then its leader exits.
    FailsOnceReady,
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
    /// Places a group of `size` pods on as many nodes in the rack `a`, and then adds `free` nodes
    /// in the rack `b`.
    async fn place(
        ctx: &'a TestContext,
        shape: Shape,
        [size, free]: [usize; 2],
        spec: Value,
    ) -> Result<Self> {
        let handled = BTreeSet::new();
        let run = Self {
            ctx,
            shape,
            size,
            spec,
            handled,
        };
        ctx.add_gpu_nodes("a", size, 1).await?;
        run.apply(OLD).await?;
        wait_for_bound_pods(ctx, size).await?;
        ctx.add_gpu_nodes("b", free, 1).await?;
        // The scheduler ignores a new node until it has lost the taint `not-ready`.
        let nodes = Api::<Node>::all(ctx.client());
        for index in 0..free {
            let name = format!("{}-b-{index}", ctx.namespace());
            wait_for("the free nodes accept pods", async || {
                let taints = nodes.get(&name).await?.spec.and_then(|it| it.taints);
                Ok(taints.iter().flatten().all(|it| it.key == RESERVED_TAINT))
            })
            .await?;
        }
        Ok(run)
    }

    /// Like [`Self::place`], and lets the group serve.
    async fn start(
        ctx: &'a TestContext,
        shape: Shape,
        sizes: [usize; 2],
        spec: Value,
    ) -> Result<Self> {
        let mut run = Self::place(ctx, shape, sizes, spec).await?;
        run.serve().await?;
        ctx.wait_for_steady_state().await?;
        Ok(run)
    }

    async fn apply(&self, image: &str) -> Result<()> {
        let lws = LwsBuilder::new("llm", 1, self.size as i64)
            .pod(pod(self.ctx, image, 1))
            .manual_readiness()
            .spec(policies())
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

    /// Crashes the group that serves.
    async fn crash(&self) -> Result<()> {
        set_status(self.ctx, &self.serving()?[0], status("False", 1)).await;
        Ok(())
    }

    /// Lets the next start succeed.
    async fn serve(&mut self) -> Result<()> {
        self.until_served(Fault::LeaderExits, 0, |_| false).await
    }

    /// Fails the next `count` starts, on any nodes.
    async fn fail_starts(&mut self, count: usize) -> Result<()> {
        for _ in 0..count {
            let pods = self.next_start().await?;
            self.run_pods(&pods, "False").await?;
            set_status(self.ctx, &pods[0], status("False", 1)).await;
        }
        Ok(())
    }

    /// Breaks the node of the last worker, which may waste `most` starts. Returns that node.
    async fn break_node(&mut self, fault: Fault, most: usize) -> Result<String> {
        let pods = self.serving()?;
        let last = &pods[self.size - 1];
        let first = if fault == Fault::PodExits {
            last
        } else {
            &pods[0]
        };
        set_status(self.ctx, first, status("False", 1)).await;
        self.until_served(fault, most, |it| it == node(last))
            .await?;
        Ok(node(last).to_owned())
    }

    /// Starts groups until one serves, and fails if that wastes more than `most` starts. `fails_on`
    /// is asked once for each node of each start.
    async fn until_served(
        &mut self,
        fault: Fault,
        most: usize,
        mut fails_on: impl FnMut(&str) -> bool,
    ) -> Result<()> {
        for _ in 0..=most {
            let pods = self.next_start().await?;
            let doomed = Vec::from_iter(pods.iter().filter(|pod| fails_on(node(pod))));
            if doomed.is_empty() || fault == Fault::FailsOnceReady {
                self.run_pods(&pods, "True").await?;
                self.wait_until_ready(&pods[0]).await?;
            } else {
                self.run_pods(&pods, "False").await?;
            }
            match (doomed.first(), fault) {
                (None, _) => return Ok(()),
                (Some(_), Fault::StartHangs) => {}
                (Some(pod), Fault::PodExits) => set_status(self.ctx, pod, status("False", 1)).await,
                (Some(_), _) => set_status(self.ctx, &pods[0], status("False", 1)).await,
            }
        }
        bail!("more than {most} starts were wasted")
    }

    /// Waits for a new group with all its nodes, and returns its pods, the leader first.
    async fn next_start(&mut self) -> Result<Vec<Object>> {
        let size = self.size;
        self.next_pods(|mut pods| {
            // The workers of a reclaimed group can outlast their leader.
            let leader = pods.iter().find(|pod| pod.is_leader())?.clone();
            pods.retain(|pod| pod.label(label::GROUP_KEY) == leader.label(label::GROUP_KEY));
            pods.sort_by_key(|pod| !pod.is_leader());
            (pods.len() == size).then_some(pods)
        })
        .await
    }

    /// Waits until `select` finds what it needs among the new pods that have a node.
    async fn next_pods(
        &mut self,
        select: impl Fn(Vec<Object>) -> Option<Vec<Object>>,
    ) -> Result<Vec<Object>> {
        let next = |state: &NamespaceState| {
            let is_new = |pod: &&Object| {
                !node(pod).is_empty() && !pod.is_terminating() && !self.handled.contains(pod.uid())
            };
            select(state.all(Kind::Pod).filter(is_new).cloned().collect())
        };
        loop {
            let is_due = |state: &NamespaceState| next(state).is_some();
            self.ctx
                .wait_for_within(TIMEOUT, "new pods have nodes", is_due)
                .await?;
            let found = next(&self.ctx.state());
            if let Some(pods) = found {
                self.handled
                    .extend(pods.iter().map(|pod| pod.uid().to_owned()));
                return Ok(pods);
            }
        }
    }

    async fn run_pods(&self, pods: &[Object], ready: &str) -> Result<()> {
        self.ctx.report_images(pods).await?;
        let run = |pod| set_status(self.ctx, pod, status(ready, 0));
        join_all(pods.iter().map(run)).await;
        Ok(())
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

    /// Waits until the status lists exactly the nodes that `holds` accepts as a whole.
    async fn wait_for_avoided_nodes(&self, holds: impl Fn(&BTreeSet<&str>) -> bool) -> Result<()> {
        let has_avoided_nodes = |state: &NamespaceState| {
            let avoided = state
                .get(self.shape.kind(), "llm")
                .at("/status/avoidedNodes");
            let avoided = avoided.as_array().into_iter().flatten();
            holds(&avoided.filter_map(Value::as_str).collect())
        };
        self.ctx
            .wait_for_within(
                TIMEOUT,
                "the avoided nodes are as expected",
                has_avoided_nodes,
            )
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

/// Returns the recommended policies that concern failures.
fn policies() -> Value {
    json!({"failurePolicy": {"startupDeadlineSeconds": 3600}, "capacityPolicy": {}})
}

/// Returns a part of a spec with which nodes are avoided after a single failure.
fn after_one_failure() -> Value {
    json!({"capacityPolicy": {"avoidNodes": {"afterFailures": 1}}})
}

/// Returns a part of a spec, which prefers each list of racks with the highest weight.
fn preferring(lists: &[&[&str]]) -> Value {
    let terms = Vec::from_iter(lists.iter().map(|racks| {
        let in_racks = json!({"key": "rack", "operator": "In", "values": racks});
        json!({"weight": 100, "preference": {"matchExpressions": [in_racks]}})
    }));
    let affinity =
        json!({"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": terms}});
    json!({"leaderWorkerTemplate": {"workerTemplate": {"spec": {"affinity": affinity}}}})
}

async fn set_status(ctx: &TestContext, pod: &Object, status: Value) {
    let patch = json!({"metadata": {"uid": pod.uid()}, "status": status});
    // The pod may have been deleted with its group.
    let _ = ctx.patch_status(Kind::Pod, pod.name(), patch).await;
}

async fn reject(ctx: &TestContext, pod: &Object) {
    let status =
        json!({"phase": "Failed", "reason": "UnexpectedAdmissionError", "conditions": null});
    set_status(ctx, pod, status).await;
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

/// Counts the present and past pods that `selects` accepts.
fn count_pods(ctx: &TestContext, selects: impl Fn(&Object) -> bool) -> usize {
    let state = ctx.state();
    let pods = state.versions(Kind::Pod).filter(|pod| selects(pod));
    BTreeSet::from_iter(pods.map(Object::uid)).len()
}

fn in_every_shape<Case: Copy>(cases: &[Case]) -> Vec<(Shape, Case)> {
    let shapes = |case: &Case| Shape::ALL.map(|shape| (shape, *case));
    cases.iter().flat_map(shapes).collect()
}

/// A fault, the size of the group and the free nodes, and the most starts that it may waste.
type Search = (Fault, [usize; 2], usize);

/// The crash of the serving group is the first of three failures.
#[tokio::test]
async fn faulty_node_costs_few_starts() -> Result<()> {
    let cases = in_every_shape::<Search>(&[
        // A missed startup deadline counts twice.
        (Fault::StartHangs, [2, 1], 2),
        (Fault::StartHangs, [2, 2], 1),
        (Fault::LeaderExits, [8, 1], 9),
        (Fault::LeaderExits, [4, 1], 5),
        (Fault::LeaderExits, [2, 1], 3),
        (Fault::LeaderExits, [2, 2], 2),
        (Fault::PodExits, [4, 1], 5),
        (Fault::FailsOnceReady, [2, 2], 2),
    ]);
    on_shared_cluster(async |ctx| ctx.for_every_case(9, cases, search).await).await
}

async fn search(ctx: &TestContext, (shape, (fault, sizes, most)): (Shape, Search)) -> Result<()> {
    let mut run = Run::start(ctx, shape, sizes, json!({})).await?;
    if fault == Fault::StartHangs {
        run.spec = json!({"failurePolicy": {"startupDeadlineSeconds": 20}});
        run.apply(OLD).await?;
    }
    let faulty = run.break_node(fault, most).await?;
    if fault == Fault::PodExits {
        // Only the exit of a worker points to its node, and the leader can land there instead.
        let workers = count_pods(ctx, |pod| {
            let has_exited = *pod.at("/status/containerStatuses/0/restartCount") == 1;
            has_exited && !pod.is_leader() && node(pod) == faulty
        });
        ensure!(workers <= 3, "{workers} workers have exited on {faulty}");
    }
    let serving = run.serving_nodes()?;
    run.wait_for_avoided_nodes(|it| {
        it.contains(&*faulty) && !it.iter().any(|node| serving.contains(*node))
    })
    .await?;
    ctx.wait_for_event("Warning", "NodeAvoided", "may be").await
}

#[tokio::test]
async fn node_that_was_already_faulty_costs_one_more_start() -> Result<()> {
    let scenario = async |ctx: &TestContext,
                          (shape, (sizes, most)): (Shape, ([usize; 2], usize))| {
        let mut run = Run::place(ctx, shape, sizes, json!({})).await?;
        run.until_served(Fault::LeaderExits, most, |node| node.ends_with("-a-0"))
            .await
    };
    let cases = in_every_shape(&[([4, 1], 6), ([2, 1], 4), ([2, 2], 3)]);
    on_shared_cluster(async |ctx| ctx.for_every_case(3, cases, scenario).await).await
}

#[tokio::test]
async fn rejections_count_only_for_new_groups() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.for_every_shape(1, rebooted_node_is_not_avoided).await?;
        ctx.for_every_shape(1, node_that_rejects_every_pod_is_left)
            .await
    })
    .await
}

/// After a reboot, a kubelet rejects its old pods until the device plugin has registered.
async fn rebooted_node_is_not_avoided(ctx: &TestContext, shape: Shape) -> Result<()> {
    ctx.add_gpu_nodes("a", 1, 8).await?;
    let lws = LwsBuilder::new("llm", 4, 2).pod(pod(ctx, OLD, 1));
    ctx.apply(shape.build(lws.spec(policies()))).await?;
    wait_for_only(ctx, OLD, 8).await?;
    ctx.wait_for("the manager has seen each group ready", |state| {
        let mut leaders = state.all(Kind::Pod).filter(|pod| pod.is_leader());
        leaders.all(|it| it.annotation(annotation::GROUP_WAS_READY).is_some())
    })
    .await?;

    let old = ctx.state().serving_uids();
    let pods = Vec::from_iter(ctx.state().all(Kind::Pod).cloned());
    join_all(pods.iter().map(|pod| reject(ctx, pod))).await;
    ctx.wait_for_within(TIMEOUT, "four new groups serve", |state| {
        state.serving_groups().len() == 4 && state.serving_uids().is_disjoint(&old)
    })
    .await?;
    ctx.wait_for_steady_state().await?;
    let state = ctx.state();
    for set in state.versions(shape.kind()) {
        let status = set.at("/status");
        let failures = status["nodeFailures"].as_object();
        ensure!(failures.is_none_or(|it| it.is_empty()), "{status}");
        ensure!(status["avoidedNodes"].is_null(), "{status}");
    }
    Ok(())
}

async fn node_that_rejects_every_pod_is_left(ctx: &TestContext, shape: Shape) -> Result<()> {
    let mut run = Run::start(ctx, shape, [2, 1], json!({})).await?;
    let faulty = node(&run.serving()?[1]).to_owned();
    let is_doomed = |pod: &Object| node(pod) == faulty;
    run.crash().await?;
    // After two rejections, the node is avoided. Kubernetes can replace each of these pods before
    // the manager has reacted.
    for rejections in 0.. {
        let pods = run
            .next_pods(|pods| match pods.iter().find(|pod| is_doomed(pod)) {
                Some(pod) => Some(vec![pod.clone()]),
                None => {
                    let is_steered = |pod: &Object| !pod.at("/spec/affinity").is_null();
                    (pods.len() == 2 && pods.iter().any(is_steered)).then_some(pods)
                }
            })
            .await?;
        if !is_doomed(&pods[0]) {
            break;
        }
        ensure!(rejections < 4, "a fifth pod is sent to {faulty}");
        reject(ctx, &pods[0]).await;
    }
    run.wait_for_avoided_nodes(|it| it.len() == 1 && it.contains(&*faulty))
        .await?;
    ctx.wait_for_event("Warning", "NodeAvoided", "failure(s) began")
        .await
}

#[tokio::test]
async fn failed_starts_that_a_retry_cures_keep_the_group_on_its_nodes() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.for_every_shape(1, engine_fills_a_cache).await?;
        ctx.for_every_shape(1, model_store_is_down).await
    })
    .await
}

/// A new image exits until its second attempt on a node, and the next one until its third.
async fn engine_fills_a_cache(ctx: &TestContext, shape: Shape) -> Result<()> {
    let mut run = Run::start(ctx, shape, [2, 10], json!({})).await?;
    for (image, exits) in [(NEW, 1), ("nginx:1.29", 2)] {
        run.apply(image).await?;
        let mut attempts = BTreeMap::<String, usize>::new();
        run.until_served(Fault::LeaderExits, exits, |node| {
            let count = attempts.entry(node.to_owned()).or_default();
            *count += 1;
            *count <= exits
        })
        .await?;
        wait_for_only(ctx, image, 2).await?;
        ctx.wait_for_steady_state().await?;
    }
    Ok(())
}

/// Only the nodes that have the model can start it.
async fn model_store_is_down(ctx: &TestContext, shape: Shape) -> Result<()> {
    let mut run = Run::start(ctx, shape, [2, 4], json!({})).await?;
    let with_model = run.serving_nodes()?;
    run.crash().await?;
    run.fail_starts(1).await?;
    run.until_served(Fault::LeaderExits, 0, |node| !with_model.contains(node))
        .await
}

#[tokio::test]
async fn rack_that_is_too_small_keeps_no_group_down() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.for_every_shape(1, two_failures_cost_no_reclaim).await?;
        tokio::try_join!(
            ctx.for_every_shape(1, three_crashes_cost_one_reclaim),
            ctx.for_every_shape(1, small_rack_outweighs_avoided_nodes_and_own_preferences),
        )
        .map(drop)
    })
    .await
}

/// Starts an exclusive group of 4. The only other rack has 3 nodes.
async fn beside_a_small_rack(ctx: &TestContext, shape: Shape, mut spec: Value) -> Result<Run<'_>> {
    spec["placementPolicy"] = json!({"type": "ExclusiveTopology", "topology": "rack"});
    let mut run = Run::start(ctx, shape, [4, 3], spec).await?;
    // With this deadline, the first group could be reclaimed while its nodes are not ready yet, so
    // set the deadline only now.
    run.spec["capacityPolicy"]["schedulingDeadlineSeconds"] = json!(DEADLINE.as_secs());
    run.apply(OLD).await?;
    Ok(run)
}

/// Fails if more than `most` leaders have been in the small rack. A group leaves that rack only if
/// it is reclaimed.
fn ensure_reclaims(ctx: &TestContext, most: usize) -> Result<()> {
    let reclaims = count_pods(ctx, |pod| pod.is_leader() && node(pod).contains("-b-"));
    ensure!(reclaims <= most, "{reclaims} groups were reclaimed");
    Ok(())
}

async fn two_failures_cost_no_reclaim(ctx: &TestContext, shape: Shape) -> Result<()> {
    let mut run = beside_a_small_rack(ctx, shape, json!({})).await?;
    run.crash().await?;
    run.fail_starts(1).await?;
    run.serve().await?;
    ensure_reclaims(ctx, 0)
}

async fn three_crashes_cost_one_reclaim(ctx: &TestContext, shape: Shape) -> Result<()> {
    let mut run = beside_a_small_rack(ctx, shape, json!({})).await?;
    for _ in 0..3 {
        run.crash().await?;
        run.serve().await?;
    }
    run.wait_for_avoided_nodes(|it| it.len() == 4).await?;
    ensure_reclaims(ctx, 1)
}

/// The template prefers the whole pool, and above all the small rack.
async fn small_rack_outweighs_avoided_nodes_and_own_preferences(
    ctx: &TestContext,
    shape: Shape,
) -> Result<()> {
    let mut spec = preferring(&[&["a", "b"], &["b"]]);
    json_patch::merge(&mut spec, &after_one_failure());
    let mut run = beside_a_small_rack(ctx, shape, spec).await?;
    run.crash().await?;
    run.serve().await?;
    run.wait_for_avoided_nodes(|it| it.len() == 4).await?;
    ensure_reclaims(ctx, 1)
}

#[tokio::test]
async fn failures_that_no_node_causes_leave_no_node_avoided() -> Result<()> {
    on_shared_cluster(async |ctx| {
        tokio::try_join!(
            ctx.for_every_shape(1, avoided_nodes_are_used_if_no_other_node_fits),
            ctx.for_every_shape(1, earlier_outage_does_not_prolong_the_search),
            ctx.for_every_shape(1, bad_image_steers_no_other_revision),
        )
        .map(drop)
    })
    .await
}

async fn avoided_nodes_are_used_if_no_other_node_fits(
    ctx: &TestContext,
    shape: Shape,
) -> Result<()> {
    let mut run = Run::start(ctx, shape, [2, 0], json!({})).await?;
    run.crash().await?;
    run.fail_starts(2).await?;
    ctx.wait_for_event("Warning", "NodeAvoided", "One of these nodes")
        .await?;
    run.serve().await?;
    run.wait_for_avoided_nodes(|it| it.is_empty()).await
}

/// The template also prefers the whole pool.
async fn earlier_outage_does_not_prolong_the_search(ctx: &TestContext, shape: Shape) -> Result<()> {
    let mut run = Run::start(ctx, shape, [2, 2], preferring(&[&["a", "b"]])).await?;
    run.crash().await?;
    run.fail_starts(6).await?;
    run.serve().await?;
    let serving = run.serving_nodes()?;
    run.wait_for_avoided_nodes(|it| {
        it.len() == 2 && !it.iter().any(|node| serving.contains(*node))
    })
    .await?;
    ctx.wait_for_steady_state().await?;
    run.break_node(Fault::LeaderExits, 2).await.map(drop)
}

async fn bad_image_steers_no_other_revision(ctx: &TestContext, shape: Shape) -> Result<()> {
    let mut run = Run::start(ctx, shape, [2, 2], after_one_failure()).await?;
    run.apply("nginx:bad").await?;
    run.fail_starts(2).await?;
    run.wait_for_avoided_nodes(|it| it.len() == 4).await?;
    ctx.wait_for_event("Warning", "NodeAvoided", "check its template")
        .await?;
    run.next_start().await?;
    run.apply(NEW).await?;
    run.serve().await?;
    let pods = run.serving()?;
    ensure!(pods.iter().all(|pod| pod.at("/spec/affinity").is_null()));
    run.wait_for_avoided_nodes(|it| it.is_empty()).await
}

#[tokio::test]
async fn preferences_that_a_policy_forbids_keep_no_group_down() -> Result<()> {
    let scenario = async |ctx: &TestContext, shape: Shape| {
        let mut run = Run::start(ctx, shape, [2, 2], json!({})).await?;
        ctx.deny_creates("", "pods", "!has(object.spec.affinity)")
            .await?;
        run.crash().await?;
        run.fail_starts(2).await?;
        run.serve().await?;
        run.apply(NEW).await?;
        run.serve().await?;
        ensure!(run.serving()?[0].image() == NEW);
        ctx.allow_creates().await
    };
    on_shared_cluster(async |ctx| ctx.for_every_shape(1, scenario).await).await
}
