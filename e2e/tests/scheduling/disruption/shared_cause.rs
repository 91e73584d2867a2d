//! A cause that several groups or pods share does not recreate more than it has to.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Result;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::api::{Api, DeleteParams, Patch, PatchParams, PostParams};
use lws_api::names::{GROUP_READY, annotation};
use lws_e2e::{Kind, LwsBuilder, NamespaceState, Object, Shape, TestContext, on_shared_cluster};
use lws_testenv::MANUAL_STATUS;
use serde_json::{Value, json};

/// Builds groups of two pods with the `group-ready` gate.
fn groups(replicas: i64, policy: Value) -> LwsBuilder {
    LwsBuilder::new("demo", replicas, 2)
        .spec(json!({"failurePolicy": policy}))
        .pod(json!({"spec": {"readinessGates": [{"conditionType": GROUP_READY}]}}))
}

/// Builds groups whose pods each need a node of their own, and that one counted failure stops.
fn gpu_groups(ctx: &TestContext, replicas: i64, policy: Value) -> LwsBuilder {
    groups(replicas, policy)
        .pod(ctx.gpu_pod(1))
        .group(json!({"maxGroupRestarts": 0}))
}

/// Creates a set, waits until `count` groups serve, and returns the UIDs of their pods.
async fn start(
    ctx: &TestContext,
    shape: Shape,
    lws: LwsBuilder,
    count: usize,
) -> Result<BTreeSet<String>> {
    ctx.create(shape.build(lws)).await?;
    ctx.wait_for("all groups serve", |state| {
        state.serving_groups().len() == count
    })
    .await?;
    Ok(live_pods(&ctx.state()))
}

fn live_pods(state: &NamespaceState) -> BTreeSet<String> {
    let live = state.all(Kind::Pod).filter(|pod| !pod.is_terminating());
    live.map(|pod| pod.uid().to_owned()).collect()
}

fn pods(ctx: &TestContext, is_selected: impl Fn(&Object) -> bool) -> Vec<Object> {
    let state = ctx.state();
    let selected = state.all(Kind::Pod).filter(|pod| is_selected(pod));
    selected.cloned().collect()
}

async fn wait_for_new_groups(
    ctx: &TestContext,
    old: &BTreeSet<String>,
    count: usize,
) -> Result<()> {
    ctx.wait_for("all groups are replaced", |state| {
        state.serving_groups().len() == count && live_pods(state).is_disjoint(old)
    })
    .await
}

/// Waits until every LeaderWorkerSet has the condition `NodeLost` with this reason.
async fn wait_for_node_lost(ctx: &TestContext, reason: &str) -> Result<()> {
    ctx.wait_for(&format!("NodeLost has the reason {reason}"), |state| {
        state.all(Kind::Lws).all(|lws| {
            let condition = lws.condition_entry("NodeLost");
            condition.is_some_and(|condition| condition["reason"] == reason)
        })
    })
    .await
}

/// Returns the entries of `status.recentFailures`.
fn failures(lws: &Object) -> Vec<Value> {
    let entries = lws.at("/status/recentFailures").as_array();
    entries.cloned().unwrap_or_default()
}

fn assert_no_restart_is_counted(ctx: &TestContext) {
    for lws in ctx.state().all(Kind::Lws) {
        assert_eq!(lws.annotation(annotation::GROUP_RESTART_COUNTS), None);
        assert!(!lws.is("Degraded"));
    }
}

fn condition(type_: &str, status: &str) -> Value {
    json!({"type": type_, "status": status, "lastTransitionTime": Timestamp::now().to_string()})
}

/// Reports that the container `log` is down, and whether `c` is ready.
async fn stop_sidecar(ctx: &TestContext, pod: &Object, is_main_ready: bool) -> Result<()> {
    ctx.annotate(Kind::Pod, pod.name(), json!({MANUAL_STATUS: "true"}))
        .await?;
    let containers = [("c", is_main_ready), ("log", false)].map(|(name, ready)| {
        json!({"name": name, "image": "nginx:1.27", "imageID": "", "restartCount": 0, "ready": ready})
    });
    let mut status = json!({"containerStatuses": containers});
    // The conditions change only with the first container that goes down.
    if is_main_ready {
        status["conditions"] = json!(["ContainersReady", "Ready"].map(|it| condition(it, "False")));
    }
    let patch = Patch::Strategic(json!({"status": status}));
    Api::<Pod>::namespaced(ctx.client(), ctx.namespace())
        .patch_status(pod.name(), &PatchParams::default(), &patch)
        .await?;
    Ok(())
}

#[tokio::test]
async fn ignored_sidecar_costs_no_group_and_unready_groups_are_queued() -> Result<()> {
    const DEADLINE: u64 = 3;
    let scenario = async |ctx: &TestContext, shape: Shape| {
        let rule = json!({"action": "Ignore", "containerNames": ["log"]});
        let containers = ["c", "log"].map(|name| json!({"name": name, "image": "nginx:1.27"}));
        let lws = groups(
            4,
            json!({"unreadyDeadlineSeconds": DEADLINE, "rules": [rule]}),
        )
        .pod(json!({"spec": {"containers": containers}}));
        let old = start(ctx, shape, lws, 4).await?;
        ctx.wait_for("the controller has seen all groups ready", |state| {
            let mut leaders = state.all(Kind::Pod).filter(|pod| pod.is_leader());
            leaders.all(|pod| pod.annotation(annotation::GROUP_WAS_READY).is_some())
        })
        .await?;

        let workers = pods(ctx, |pod| !pod.is_leader());
        for worker in &workers {
            stop_sidecar(ctx, worker, true).await?;
        }
        ctx.wait_for_idle(Duration::from_secs(DEADLINE + 1)).await?;
        assert_eq!(live_pods(&ctx.state()), old);
        assert_eq!(pods(ctx, |pod| pod.is_leader() && pod.is_ready()).len(), 4);

        for worker in &workers {
            stop_sidecar(ctx, worker, false).await?;
        }
        wait_for_new_groups(ctx, &old, 4).await?;
        ctx.wait_for_event("Warning", "RecreationDelayed", "shared cause")
            .await?;
        ctx.wait_for("all failures are listed, and no group waits", |state| {
            let listed: usize = state.all(Kind::Lws).map(|lws| failures(lws).len()).sum();
            listed == 4 && state.all(Kind::Lws).all(|lws| !lws.is("RecreationDelayed"))
        })
        .await?;
        for lws in ctx.state().all(Kind::Lws) {
            let entries = failures(lws);
            let seconds: BTreeSet<_> = entries.iter().map(|it| it["time"].as_str()).collect();
            assert_eq!(seconds.len(), entries.len(), "{entries:?}");
        }
        anyhow::Ok(())
    };
    on_shared_cluster(async |ctx| ctx.for_every_shape(1, scenario).await).await
}

#[tokio::test]
async fn groups_stay_while_their_pool_is_cut_off_and_are_replaced_if_one_node_is_lost() -> Result<()>
{
    const AFTER: u64 = 4;
    let scenario = async |ctx: &TestContext, shape: Shape| {
        // Nodes without GPUs are the majority of the cluster.
        ctx.add_gpu_nodes("cpu", 4, 0).await?;
        let pool = ctx.add_gpu_nodes("gpu", 3, 2).await?;
        let policy = json!({"nodeLost": {"afterSeconds": AFTER, "forceDeleteAfterSeconds": 1}});
        // Each node fits one pod.
        let lws = gpu_groups(ctx, 1, policy).pod(ctx.gpu_pod(2));
        let old = start(ctx, shape, lws, 1).await?;

        for node in &pool {
            ctx.set_node_ready(node, "Unknown").await?;
        }
        wait_for_node_lost(ctx, "MostNodesLost").await?;
        ctx.wait_for_idle(Duration::from_secs(AFTER + 1)).await?;
        assert_eq!(live_pods(&ctx.state()), old);
        for node in &pool {
            ctx.set_node_ready(node, "True").await?;
        }
        ctx.wait_for("the group serves again", |state| {
            state.serving_groups().len() == 1
        })
        .await?;
        assert_eq!(live_pods(&ctx.state()), old);

        let worker = pods(ctx, |pod| !pod.is_leader()).remove(0);
        let node = worker.str_at("/spec/nodeName");
        ctx.set_node_ready(node, "Unknown").await?;
        wait_for_new_groups(ctx, &old, 1).await?;
        assert_no_restart_is_counted(ctx);
        anyhow::Ok(())
    };
    on_shared_cluster(async |ctx| ctx.for_every_shape(1, scenario).await).await
}

#[tokio::test]
async fn leader_that_its_kubelet_evicts_counts_as_a_restart() -> Result<()> {
    let scenario = async |ctx: &TestContext, shape: Shape| {
        let lws = LwsBuilder::new("demo", 1, 2).group(json!({"maxGroupRestarts": 1}));
        let old = start(ctx, shape, lws, 1).await?;
        ctx.fail_pod(pods(ctx, Object::is_leader)[0].name()).await?;
        wait_for_new_groups(ctx, &old, 1).await?;
        let leader = pods(ctx, |pod| pod.is_leader() && !pod.is_terminating()).remove(0);
        ctx.fail_pod(leader.name()).await?;
        ctx.wait_for(
            "the group is exhausted, with the kubelet's message",
            |state| {
                state.all(Kind::Lws).all(|lws| {
                    let message = lws.str_at("/status/recentFailures/0/message");
                    lws.is("Degraded") && message.contains("low on resource")
                })
            },
        )
        .await
    };
    on_shared_cluster(async |ctx| ctx.for_every_shape(1, scenario).await).await
}

#[tokio::test]
async fn after_seconds_applies_to_a_deleted_node() -> Result<()> {
    let scenario = async |ctx: &TestContext, shape: Shape| {
        ctx.add_gpu_nodes("gpu", 3, 1).await?;
        let lws = gpu_groups(ctx, 1, json!({"nodeLost": {"afterSeconds": 2}}));
        let old = start(ctx, shape, lws, 1).await?;
        let worker = pods(ctx, |pod| !pod.is_leader()).remove(0);
        ctx.block_termination(&[worker.name()]).await?;

        let nodes = Api::<Node>::all(ctx.client());
        let name = worker.str_at("/spec/nodeName");
        let mut node = nodes.get(name).await?;
        nodes.delete(name, &DeleteParams::default()).await?;
        wait_for_new_groups(ctx, &old, 1).await?;
        // The controller has removed the pod, and not the pod garbage collector of Kubernetes.
        ctx.wait_for_event("Warning", "PodForceDeleted", "on deleted node")
            .await?;
        assert_no_restart_is_counted(ctx);

        // The cleanup of the test expects the node to exist.
        node.metadata.resource_version = None;
        node.metadata.uid = None;
        nodes.create(&PostParams::default(), &node).await?;
        anyhow::Ok(())
    };
    on_shared_cluster(async |ctx| ctx.for_every_shape(1, scenario).await).await
}

#[tokio::test]
async fn crash_before_a_node_shutdown_reaches_the_worker_is_not_counted() -> Result<()> {
    let scenario = async |ctx: &TestContext, shape: Shape| {
        ctx.add_gpu_nodes("gpu", 3, 1).await?;
        let rule = json!({
            "action": "RecreateGroupAndIgnoreMaxRestarts",
            "onPodConditions": [{"type": "DisruptionTarget"}],
        });
        let old = start(ctx, shape, gpu_groups(ctx, 1, json!({"rules": [rule]})), 1).await?;
        let leader = pods(ctx, Object::is_leader).remove(0);
        let worker = pods(ctx, |pod| !pod.is_leader()).remove(0);

        // The kubelet reports this first, and `DisruptionTarget` once the containers have exited.
        let shutting_down = json!({
            "status": "False", "reason": "KubeletNotReady", "message": "node is shutting down",
        });
        ctx.set_node_ready_with(worker.str_at("/spec/nodeName"), shutting_down)
            .await?;
        wait_for_node_lost(ctx, "NodeLost").await?;
        ctx.restart_container(leader.name(), "c").await?;
        wait_for_new_groups(ctx, &old, 1).await?;
        assert_no_restart_is_counted(ctx);
        anyhow::Ok(())
    };
    on_shared_cluster(async |ctx| ctx.for_every_shape(1, scenario).await).await
}
