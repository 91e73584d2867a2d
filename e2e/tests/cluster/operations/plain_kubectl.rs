//! `kubectl get`, `describe` and `events` tell the states of a set apart, and name their causes.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use anyhow::{Context, Result};
use lws_api::names::{annotation, ds_annotation};
use lws_e2e::{Kind, LwsBuilder, Object, Shape, TestContext, on_shared_cluster, wait_for};
use lws_testenv::MANUAL_STATUS;
use serde_json::json;

/// A set with two groups per role, which a rollout replaces only once their successors are ready.
struct Set<'a> {
    ctx: &'a TestContext,
    shape: Shape,
}

impl<'a> Set<'a> {
    async fn with_nodes(ctx: &'a TestContext, shape: Shape) -> Result<Self> {
        ctx.add_gpu_nodes("a", 4, 4).await?;
        Ok(Self { ctx, shape })
    }

    fn manifest(&self) -> LwsBuilder {
        let groups = match self.shape {
            Shape::Ordinal | Shape::Hash => 2,
            Shape::Disaggregated => 4,
        };
        let lws = LwsBuilder::new("llm", groups, 2).surge_one_at_a_time();
        lws.pod(self.ctx.gpu_pod(1))
    }

    fn resource(&self) -> &'static str {
        match self.shape {
            Shape::Ordinal | Shape::Hash => "lws/llm",
            Shape::Disaggregated => "dset/llm",
        }
    }

    async fn apply(&self, lws: LwsBuilder) -> Result<()> {
        self.ctx.apply(self.shape.build(lws)).await.map(drop)
    }

    /// Waits until the column `STATUS`, the heading of the plugin and the reason of `Available`,
    /// unless that is true, have the word `state`.
    async fn shows(&self, state: &str) -> Result<()> {
        wait_for(&format!("STATUS is {state}"), async || {
            let table = self.ctx.kubectl(&["get", self.resource()]).await?;
            let column = |line: &str| line.split_whitespace().nth_back(1).map(str::to_owned);
            let status = self.ctx.plugin(&["status", self.resource()]).await?.stdout;
            let heading = status.lines().next().unwrap_or_default();
            let set = self.ctx.state().get(self.shape.kind(), "llm").clone();
            let available = set.condition_entry("Available");
            Ok(
                available.is_some_and(|it| it["status"] == "True" || it["reason"] == state)
                    && table.lines().filter_map(column).eq(["STATUS", state])
                    && heading.contains(&format!("({state})")),
            )
        })
        .await
    }

    /// Waits until the conditions, as `describe` prints them, contain all `texts`.
    async fn describes(&self, texts: &[&str]) -> Result<()> {
        let arguments = ["describe", self.resource(), "--show-events=false"];
        wait_for(&format!("the description has {texts:?}"), async || {
            let description = self.ctx.kubectl(&arguments).await?;
            Ok(texts.iter().all(|text| description.contains(text)))
        })
        .await
    }

    /// Waits for a warning about the set that contains `text`.
    async fn warns_of(&self, text: &str) -> Result<()> {
        let line = format!("events --types=Warning --for={}", self.resource());
        wait_for(&format!("a warning has {text:?}"), async || {
            Ok(self.ctx.kubectl_line(&line).await?.contains(text))
        })
        .await
    }

    /// Waits for a scheduled worker whose status the test writes.
    async fn manual_worker(&self) -> Result<Object> {
        self.ctx.wait_for_steady_state().await?;
        let is_wanted = |pod: &&Object| {
            pod.annotation(MANUAL_STATUS).is_some()
                && !pod.is_leader()
                && !pod.is_terminating()
                && pod.is("PodScheduled")
        };
        let description = "a new worker has a node";
        self.ctx
            .wait_for(description, |state| {
                state.all(Kind::Pod).any(|pod| is_wanted(&pod))
            })
            .await?;
        let worker = self.ctx.state().all(Kind::Pod).find(is_wanted).cloned();
        worker.context("the worker is gone")
    }
}

async fn trouble_in_a_rollout(ctx: &TestContext, shape: Shape) -> Result<()> {
    let set = Set::with_nodes(ctx, shape).await?;
    set.apply(set.manifest()).await?;
    set.shows("Available").await?;
    set.apply(set.manifest().manual_readiness()).await?;
    set.shows("RollingOut").await?;

    let paused = match shape {
        Shape::Ordinal | Shape::Hash => annotation::PAUSED,
        Shape::Disaggregated => ds_annotation::PAUSED,
    };
    for (value, state) in [(json!("true"), "Paused"), (json!(null), "RollingOut")] {
        ctx.annotate(shape.kind(), "llm", json!({paused: value}))
            .await?;
        set.shows(state).await?;
    }

    let worker = set.manual_worker().await?;
    ctx.fail_image_pull(worker.name(), "c").await?;
    set.shows("ImagePullError").await?;
    let cause = format!("pod {} is waiting (ImagePullBackOff)", worker.name());
    set.describes(&[&cause, "manifest unknown"]).await?;
    set.warns_of(&cause).await?;

    // Each role of a DisaggregatedSet has a new group, so one of them crashes twice.
    for _ in 0..3 {
        let worker = set.manual_worker().await?;
        ctx.restart_container(worker.name(), "c").await?;
        set.warns_of(&format!("Pod {} on node", worker.name()))
            .await?;
    }
    set.manual_worker().await?;
    set.shows("CrashLoop").await?;
    set.describes(&["Groups keep crashing", "exit code 137"])
        .await?;

    let deadline = json!({"spec": {"progressDeadlineSeconds": 2}});
    ctx.patch(shape.kind(), "llm", deadline).await?;
    set.shows("Stalled").await?;
    set.describes(&["ProgressDeadlineExceeded", "Groups keep crashing"])
        .await
}

async fn trouble_with_nodes(ctx: &TestContext, shape: Shape) -> Result<()> {
    let set = Set::with_nodes(ctx, shape).await?;
    set.apply(set.manifest().manual_readiness()).await?;
    set.shows("Starting").await?;
    set.apply(set.manifest().pod(ctx.gpu_pod(5))).await?;
    set.shows("Unschedulable").await?;
    set.describes(&["Insufficient nvidia.com/gpu"]).await?;
    set.warns_of("Insufficient nvidia.com/gpu").await?;
    let deadline = |seconds| json!({"spec": {"progressDeadlineSeconds": seconds}});
    ctx.patch(shape.kind(), "llm", deadline(json!(2))).await?;
    set.shows("Stalled").await?;
    set.describes(&["Insufficient nvidia.com/gpu"]).await?;
    ctx.patch(shape.kind(), "llm", deadline(json!(null)))
        .await?;
    set.apply(set.manifest()).await?;
    set.shows("Available").await?;

    // One group of the set moves to a node of its own, which then fails.
    let nodes = (0..4).map(|index| format!("{}-a-{index}", ctx.namespace()));
    let cordon = format!("cordon {}", nodes.collect::<Vec<_>>().join(" "));
    ctx.kubectl_line(&cordon).await?;
    let lost = ctx.add_gpu_nodes("b", 1, 2).await?.remove(0);
    ctx.wait_for_steady_state().await?;
    let groups = ctx.state().serving_groups().len();
    let leader = ctx.state().serving_groups()[0][0].name().to_owned();
    ctx.delete(Kind::Pod, &leader).await?;
    let is_on_node = |pod: &Object| pod.str_at("/spec/nodeName") == lost;
    ctx.wait_for("the group serves on the new node", |state| {
        let serving = state.serving_groups();
        serving.len() == groups && serving.iter().any(|pods| is_on_node(pods[0]))
    })
    .await?;
    let pods: Vec<Object> = ctx.state().all(Kind::Pod).cloned().collect();
    ctx.set_node_ready(&lost, "Unknown").await?;
    for pod in pods.iter().filter(|pod| is_on_node(pod)) {
        ctx.hang(pod.name()).await?;
    }
    set.shows("NodeLost").await?;
    set.warns_of(&lost).await?;

    for pod in pods.iter().filter(|pod| pod.is_leader()) {
        ctx.hang(pod.name()).await?;
    }
    set.describes(&["No group is serving", "ready; not ready: llm-"])
        .await?;
    set.shows("NodeLost").await?;
    ctx.set_node_ready(&lost, "True").await?;
    set.shows("NotServing").await
}

async fn trouble_before_scheduling(ctx: &TestContext, shape: Shape) -> Result<()> {
    let set = Set::with_nodes(ctx, shape).await?;
    let claims = json!([{"name": "c", "resourceClaimTemplateName": "missing"}]);
    let pod = json!({"spec": {"resourceClaims": claims}});
    set.apply(set.manifest().pod(pod)).await?;
    set.shows("Unschedulable").await?;
    set.warns_of("ResourceClaimTemplate missing exists").await
}

async fn nodes_come_and_go(ctx: &TestContext, shape: Shape) -> Result<()> {
    let set = Set::with_nodes(ctx, shape).await?;
    set.apply(set.manifest().pod(ctx.gpu_pod(5))).await?;
    set.shows("Unschedulable").await?;
    ctx.wait_for_steady_state().await?;
    let status = || ctx.state().get(shape.kind(), "llm").at("/status").clone();
    let before = status();
    // The scheduler tries a pod again when it might fit a new node, or when the pod changes.
    ctx.add_gpu_nodes("b", 2, 4).await?;
    ctx.kubectl_line("label pods --all retry=true").await?;
    ctx.wait_for("the scheduler counts the new nodes", |state| {
        let mut pods = state.all(Kind::Pod);
        pods.any(|pod| {
            pod.at("/status/conditions")
                .to_string()
                .contains("6 Insufficient")
        })
    })
    .await?;
    ctx.wait_for_steady_state().await?;
    assert_eq!(status(), before);
    Ok(())
}

#[tokio::test]
async fn rollout_shows_its_pause_a_bad_image_a_crash_loop_and_its_deadline() -> Result<()> {
    on_shared_cluster(async |ctx| ctx.for_every_shape(1, trouble_in_a_rollout).await).await
}

#[tokio::test]
async fn set_shows_its_start_a_lack_of_capacity_a_lost_node_and_an_outage() -> Result<()> {
    on_shared_cluster(async |ctx| ctx.for_every_shape(1, trouble_with_nodes).await).await
}

#[tokio::test]
async fn set_names_a_missing_resource_claim_template() -> Result<()> {
    on_shared_cluster(async |ctx| ctx.for_every_shape(1, trouble_before_scheduling).await).await
}

#[tokio::test]
async fn status_of_a_pending_set_stays_the_same_while_nodes_are_added() -> Result<()> {
    on_shared_cluster(async |ctx| ctx.for_every_shape(1, nodes_come_and_go).await).await
}
