//! A replaced group keeps its nodes, with the real scheduler.
//!
//! Each scenario is a function of the [`Shape`]. The suite `e2e` runs the main one once, and the
//! suite `capacity` runs all of them in every shape.
//!
//! Every pod needs one GPU. Fixtures and terms are defined in [`lws_e2e`].

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Result;
use futures::future::try_join_all;
use lws_api::names::label;
use lws_e2e::{
    GPU, Kind, LwsBuilder, NamespaceState, Object, Shape, TestContext, on_own_cluster,
    on_shared_cluster, wait_for,
};
use serde_json::{Value, json};

/// Many runs share two cores.
const TIMEOUT: Duration = Duration::from_secs(240);
/// The pod that waits for a GPU.
const BATCH: &str = "batch";

fn set(ctx: &TestContext, replicas: i64, size: i64) -> LwsBuilder {
    LwsBuilder::new("llm", replicas, size)
        .pod(restricted_pod(ctx))
        .spec(json!({"capacityPolicy": {"holdNodesSeconds": 600}}))
}

/// Returns a pod template that passes the restricted Pod Security level.
fn restricted_pod(ctx: &TestContext) -> Value {
    let mut pod = ctx.gpu_pod(1);
    pod["spec"]["containers"][0]["securityContext"] = json!({
        "allowPrivilegeEscalation": false,
        "capabilities": {"drop": ["ALL"]},
        "runAsNonRoot": true,
        "seccompProfile": {"type": "RuntimeDefault"},
    });
    pod
}

fn kind(shape: Shape) -> Kind {
    match shape {
        Shape::Ordinal | Shape::Hash => Kind::Lws,
        Shape::Disaggregated => Kind::DisaggregatedSet,
    }
}

fn is_placeholder(pod: &Object) -> bool {
    pod.label(label::PLACEHOLDER_FOR).is_some()
}

fn placeholders(state: &NamespaceState) -> Vec<&Object> {
    let pods = state.all(Kind::Pod);
    pods.filter(|pod| is_placeholder(pod)).collect()
}

fn holds_nothing(state: &NamespaceState) -> bool {
    let has_hold = |lws: &Object| {
        let holds = lws.at("/status/nodeHolds").as_object();
        holds.is_some_and(|holds| !holds.is_empty())
    };
    placeholders(state).is_empty() && !state.all(Kind::Lws).any(has_hold)
}

/// The pods that serve at one time.
#[derive(Default)]
struct Serving {
    uids: BTreeSet<String>,
    /// The node and the worker index of each pod, sorted.
    ranks: Vec<(String, String)>,
    /// The names of the pods of one group.
    group: Vec<String>,
}

impl Serving {
    fn of(state: &NamespaceState) -> Self {
        let mut serving = Self::default();
        for group in state.serving_groups() {
            serving.group = group.iter().map(|pod| pod.name().to_owned()).collect();
            for pod in group {
                let rank = pod.label(label::WORKER_INDEX).unwrap_or_default();
                serving.uids.insert(pod.uid().to_owned());
                serving
                    .ranks
                    .push((pod.str_at("/spec/nodeName").to_owned(), rank.to_owned()));
            }
        }
        serving.ranks.sort();
        serving
    }
}

/// Adds `nodes` nodes with `gpus` GPUs each, and waits until all groups of `lws` serve.
async fn start(
    ctx: &TestContext,
    shape: Shape,
    lws: &LwsBuilder,
    (nodes, gpus): (usize, u32),
) -> Result<Serving> {
    let level = "pod-security.kubernetes.io/enforce=restricted";
    ctx.kubectl(&["label", "namespace", ctx.namespace(), level])
        .await?;
    ctx.add_gpu_nodes("a", nodes, gpus).await?;
    ctx.create(shape.build(lws.clone())).await?;
    let replicas = lws.json()["spec"]["replicas"].clone();
    ctx.wait_for_within(TIMEOUT, "all groups serve", |state| {
        replicas == state.serving_groups().len()
    })
    .await?;
    Ok(Serving::of(&ctx.state()))
}

/// Creates the pod [`BATCH`], and waits until the scheduler has found no room for it.
async fn add_waiting_pod(ctx: &TestContext, priority_class: Option<&str>) -> Result<()> {
    let mut spec = restricted_pod(ctx)["spec"].take();
    spec["priorityClassName"] = json!(priority_class);
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": BATCH}, "spec": spec});
    // The API server learns of a new PriorityClass from a watch.
    wait_for("the pod is created", async || {
        Ok(ctx.create(pod.clone()).await.is_ok())
    })
    .await?;
    ctx.wait_for_within(TIMEOUT, "the pod is unschedulable", |state| {
        state.pod(BATCH).condition("PodScheduled") == Some("False")
    })
    .await
}

async fn crash(ctx: &TestContext, before: &Serving) -> Result<()> {
    let pod = before.group.last().expect("a group serves");
    ctx.restart_container(pod, "c").await
}

/// Keeps the leader of the group that [`crash`] fails from terminating.
async fn hold_leader(ctx: &TestContext, before: &Serving) -> Result<()> {
    let leader = {
        let state = ctx.state();
        let leader = before.group.iter().find(|name| state.pod(name).is_leader());
        leader.expect("the group has a leader").clone()
    };
    ctx.hold_termination(&[&leader]).await
}

/// Waits until `count` of the pods that served `before` are replaced, and no hold remains. Fails if
/// the waiting pod gets a GPU, or a rank moves to another node.
async fn expect_same_nodes(ctx: &TestContext, before: &Serving, count: usize) -> Result<Serving> {
    let has_lost = |state: &NamespaceState| {
        let batch = state.find(Kind::Pod, BATCH);
        batch.is_some_and(|pod| pod.is("PodScheduled"))
    };
    ctx.wait_for_within(TIMEOUT, "the pods are replaced", |state| {
        let now = Serving::of(state);
        let is_replaced = now.uids.len() == before.uids.len()
            && now.uids.difference(&before.uids).count() == count;
        has_lost(state) || (is_replaced && holds_nothing(state))
    })
    .await?;
    let state = ctx.state();
    anyhow::ensure!(!has_lost(&state), "the waiting pod took a GPU");
    let after = Serving::of(&state);
    anyhow::ensure!(
        after.ranks == before.ranks,
        "{:?} became {:?}",
        before.ranks,
        after.ranks
    );
    Ok(after)
}

/// Fills the nodes with `lws`, and lets a pod wait while one group crashes and all are updated.
async fn keeps_its_nodes(
    ctx: &TestContext,
    shape: Shape,
    lws: LwsBuilder,
    nodes: (usize, u32),
) -> Result<()> {
    let before = start(ctx, shape, &lws, nodes).await?;
    add_waiting_pod(ctx, None).await?;
    crash(ctx, &before).await?;
    let before = expect_same_nodes(ctx, &before, before.group.len()).await?;
    rolls_on_the_same_nodes(ctx, shape, lws, &before).await
}

/// Updates all groups of `lws`, which are those that served `before`.
async fn rolls_on_the_same_nodes(
    ctx: &TestContext,
    shape: Shape,
    lws: LwsBuilder,
    before: &Serving,
) -> Result<()> {
    let annotated = lws.pod(json!({"metadata": {"annotations": {"version": "2"}}}));
    let patch = json!({"spec": shape.build(annotated)["spec"]});
    ctx.patch(kind(shape), "llm", patch).await?;
    expect_same_nodes(ctx, before, before.uids.len()).await?;
    Ok(())
}

async fn crashed_and_rolled_groups_keep_their_nodes(ctx: &TestContext, shape: Shape) -> Result<()> {
    keeps_its_nodes(ctx, shape, set(ctx, 2, 2), (4, 1)).await
}

/// The surge group is pending like the waiting pod, which is ahead of it in the scheduler's queue.
async fn rollout_with_surge_keeps_its_nodes(ctx: &TestContext, shape: Shape) -> Result<()> {
    let lws = set(ctx, 2, 2).max_surge(1).max_unavailable(1);
    let before = start(ctx, shape, &lws, (4, 1)).await?;
    add_waiting_pod(ctx, None).await?;
    rolls_on_the_same_nodes(ctx, shape, lws, &before).await
}

async fn waiting_pod_wins_without_the_policy(ctx: &TestContext, shape: Shape) -> Result<()> {
    let lws = set(ctx, 1, 2).spec(json!({"capacityPolicy": null}));
    let before = start(ctx, shape, &lws, (2, 1)).await?;
    add_waiting_pod(ctx, None).await?;
    // Otherwise the successor can be scheduled while the pod is in the scheduler's backoff.
    hold_leader(ctx, &before).await?;
    crash(ctx, &before).await?;
    ctx.wait_for_within(TIMEOUT, "the waiting pod runs", |state| {
        state.pod(BATCH).is_ready()
    })
    .await?;
    finish_termination(ctx).await?;
    ctx.wait_for_steady_state().await?;
    for pod in ctx.state().versions(Kind::Pod) {
        assert!(!is_placeholder(pod) && pod.at("/spec/affinity").is_null());
        assert!(pod.is_leader() || pod.at("/spec/schedulingGates").is_null());
    }
    Ok(())
}

async fn pod_of_higher_priority_wins(ctx: &TestContext, shape: Shape) -> Result<()> {
    let before = start(ctx, shape, &set(ctx, 1, 2), (2, 1)).await?;
    // It must not preempt the group before that crashes.
    let class = ctx.namespace();
    ctx.kubectl_line(&format!(
        "create priorityclass {class} --value=1000 --preemption-policy=Never"
    ))
    .await?;
    add_waiting_pod(ctx, Some(class)).await?;
    ctx.kubectl(&["delete", "priorityclass", class]).await?;
    // The successor waits for the old leader, so the pod competes with the worker's placeholder.
    hold_leader(ctx, &before).await?;
    crash(ctx, &before).await?;
    ctx.wait_for("the waiting pod runs", |state| state.pod(BATCH).is_ready())
        .await?;
    finish_termination(ctx).await?;
    ctx.wait_for_event(
        "Warning",
        "NodeHoldEnded",
        "its replacement is unschedulable",
    )
    .await?;
    ctx.wait_for("nothing is held", holds_nothing).await
}

/// An Ordinal group needs the names of the old pods, so this applies only to Hash.
async fn successor_does_not_wait_for_finalizers(ctx: &TestContext) -> Result<()> {
    let before = start(ctx, Shape::Hash, &set(ctx, 1, 2), (4, 1)).await?;
    let set_finalizers = async |finalizers: Value| {
        let patch = json!({"metadata": {"finalizers": finalizers}}).to_string();
        for name in &before.group {
            ctx.kubectl(&["patch", "pod", name, "--type=merge", "-p", &patch])
                .await?;
        }
        anyhow::Ok(())
    };
    set_finalizers(json!(["example.com/job"])).await?;
    crash(ctx, &before).await?;
    ctx.wait_for("a new group serves, and nothing is held", |state| {
        let now = Serving::of(state);
        !now.uids.is_empty() && now.uids.is_disjoint(&before.uids) && holds_nothing(state)
    })
    .await?;
    set_finalizers(Value::Null).await
}

/// A group of 2 crashes under a quota that has room for `spare` more pods.
async fn recovers_under_a_quota(ctx: &TestContext, shape: Shape, spare: usize) -> Result<()> {
    let limit = format!("--hard=requests.{GPU}={}", 2 + spare);
    ctx.kubectl(&["create", "quota", "gpus", &limit]).await?;
    let is_counted = "--for=jsonpath={.status.used}";
    ctx.kubectl(&["wait", "quota/gpus", is_counted, "--timeout=90s"])
        .await?;
    // With free nodes, only a nomination brings a rank back to its own.
    let before = start(ctx, shape, &set(ctx, 1, 2), (6, 1)).await?;
    crash(ctx, &before).await?;
    expect_same_nodes(ctx, &before, 2).await?;
    if spare == 0 {
        // Without a placeholder, nothing can have delayed a successor.
        assert!(!ctx.state().versions(Kind::Pod).any(is_placeholder));
        ctx.wait_for_event("Warning", "FailedHoldNodes", "exceeded quota")
            .await?;
    }
    Ok(())
}

/// Crashes a group whose pods never finish terminating, and waits for its placeholders.
async fn start_long_hold(ctx: &TestContext, shape: Shape) -> Result<()> {
    let before = start(ctx, shape, &set(ctx, 1, 2), (2, 1)).await?;
    let names: Vec<_> = before.group.iter().map(String::as_str).collect();
    ctx.hold_termination(&names).await?;
    crash(ctx, &before).await?;
    ctx.wait_for(
        "both nodes are reserved and the group terminates",
        |state| {
            let nominated = placeholders(state).into_iter();
            nominated
                .filter(|pod| !pod.str_at("/status/nominatedNodeName").is_empty())
                .count()
                == 2
                && names.iter().all(|name| state.pod(name).is_terminating())
        },
    )
    .await
}

/// Sets a field in the spec of the set, or of its only role.
async fn edit(ctx: &TestContext, shape: Shape, path: &str, value: Value) -> Result<()> {
    let (object, spec) = match shape {
        Shape::Ordinal | Shape::Hash => ("leaderworkerset/llm", "/spec"),
        Shape::Disaggregated => ("disaggregatedset/llm", "/spec/roles/0/spec"),
    };
    ctx.set_field(object, &format!("{spec}/{path}"), value)
        .await
}

#[derive(Clone, Copy, Debug)]
enum Ending {
    ScaleDown,
    Deletion,
    Orphaning,
    PolicyRemoval,
    TimeUp,
}

async fn no_placeholder_remains(ctx: &TestContext, shape: Shape, ending: Ending) -> Result<()> {
    start_long_hold(ctx, shape).await?;
    match ending {
        Ending::ScaleDown => edit(ctx, shape, "replicas", json!(0)).await?,
        Ending::Deletion => ctx.delete(kind(shape), "llm").await?,
        Ending::Orphaning => {
            ctx.wait_for_garbage_collector().await?;
            ctx.kubectl_line("delete leaderworkersets --all --cascade=orphan --wait=false")
                .await?;
        }
        Ending::PolicyRemoval => edit(ctx, shape, "capacityPolicy", json!({})).await?,
        Ending::TimeUp => edit(ctx, shape, "capacityPolicy/holdNodesSeconds", json!(3)).await?,
    }
    let description = format!("nothing is held after {ending:?}");
    ctx.wait_for(&description, holds_nothing).await?;
    finish_termination(ctx).await
}

/// Lets the pods of [`start_long_hold`] exit.
async fn finish_termination(ctx: &TestContext) -> Result<()> {
    let names: Vec<String> = {
        let state = ctx.state();
        let bound = state.all(Kind::Pod).filter(|pod| pod.is("PodScheduled"));
        let terminating = bound.filter(|pod| pod.is_terminating());
        terminating.map(|pod| pod.name().to_owned()).collect()
    };
    let names: Vec<_> = names.iter().map(String::as_str).collect();
    ctx.finish_termination(&names).await
}

#[tokio::test]
async fn replaced_groups_keep_their_nodes() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.for_every_shape(1, crashed_and_rolled_groups_keep_their_nodes)
            .await
    })
    .await
}

#[tokio::test]
#[ignore = "suite capacity: 30 runs"]
async fn replaced_groups_keep_their_nodes_in_every_run() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.for_every_shape(10, crashed_and_rolled_groups_keep_their_nodes)
            .await
    })
    .await
}

#[tokio::test]
#[ignore = "suite capacity: runs each variant in every shape"]
async fn every_kind_of_group_keeps_its_nodes() -> Result<()> {
    let shared_nodes =
        async |ctx: &TestContext, shape| keeps_its_nodes(ctx, shape, set(ctx, 2, 3), (3, 2)).await;
    let one_node =
        async |ctx: &TestContext, shape| keeps_its_nodes(ctx, shape, set(ctx, 1, 4), (1, 4)).await;
    let single_pods =
        async |ctx: &TestContext, shape| keeps_its_nodes(ctx, shape, set(ctx, 3, 1), (3, 1)).await;
    let leader_ready = async |ctx: &TestContext, shape| {
        let lws = set(ctx, 1, 3).spec(json!({"startupPolicy": "LeaderReady"}));
        keeps_its_nodes(ctx, shape, lws, (3, 1)).await
    };
    let two_at_a_time = async |ctx: &TestContext, shape| {
        keeps_its_nodes(ctx, shape, set(ctx, 4, 2).max_unavailable(2), (8, 1)).await
    };
    on_shared_cluster(async |ctx| {
        tokio::try_join!(
            ctx.for_every_shape(1, shared_nodes),
            ctx.for_every_shape(1, one_node),
            ctx.for_every_shape(1, single_pods),
            ctx.for_every_shape(1, leader_ready),
            ctx.for_every_shape(1, two_at_a_time),
            ctx.for_every_shape(1, rollout_with_surge_keeps_its_nodes),
            ctx.for_every_shape(1, waiting_pod_wins_without_the_policy),
            ctx.for_every_shape(1, pod_of_higher_priority_wins),
            ctx.in_new_namespace(successor_does_not_wait_for_finalizers),
        )
        .map(drop)
    })
    .await
}

#[tokio::test]
#[ignore = "suite capacity: runs each ending in every shape"]
async fn no_placeholder_outlives_its_purpose() -> Result<()> {
    use Ending::*;
    on_shared_cluster(async |ctx| {
        let runs = [ScaleDown, Deletion, Orphaning, PolicyRemoval, TimeUp].map(|ending| {
            ctx.for_every_shape(1, async move |ctx: &TestContext, shape| {
                no_placeholder_remains(ctx, shape, ending).await
            })
        });
        try_join_all(runs).await.map(drop)
    })
    .await
}

#[tokio::test]
#[ignore = "suite capacity: needs a cluster of its own"]
async fn hold_survives_quotas_tenants_and_a_killed_manager() -> Result<()> {
    on_own_cluster("holds", async |cluster| {
        let quotas = [0, 1, 2].map(|spare| {
            cluster.for_every_shape(1, async move |ctx: &TestContext, shape| {
                recovers_under_a_quota(ctx, shape, spare).await
            })
        });
        try_join_all(quotas).await?;

        for shape in Shape::ALL {
            let run = async |ctx: &TestContext| {
                start_long_hold(ctx, shape).await?;
                add_waiting_pod(ctx, None).await?;
                let name = placeholders(&ctx.state())[0].name().to_owned();
                let hide = json!({"metadata": {"labels": {label::NAME: null}}});
                let denial = ctx.expect_patch_denied(Kind::Pod, &name, hide).await?;
                denial.assert_mentions("labels", "cannot be changed while the pod reserves a node");

                // The nodes become free while no manager runs.
                ctx.env().kill_manager()?;
                finish_termination(ctx).await?;
                ctx.wait_for("the old pods are gone", |state| {
                    !state.all(Kind::Pod).any(|pod| pod.is("PodScheduled"))
                })
                .await?;
                // Without leader election, the manager need not wait for the Lease to expire.
                let config = json!({"leaderElection": {"leaderElect": false}});
                ctx.env().start_manager_configured(config)?;
                ctx.wait_for("the group serves, and nothing is held", |state| {
                    state.serving_groups().len() == 1 && holds_nothing(state)
                })
                .await
            };
            cluster.in_new_namespace(run).await?;
        }
        Ok(())
    })
    .await
}
