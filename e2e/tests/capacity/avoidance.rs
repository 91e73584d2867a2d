//! Groups leave a node on which they keep failing, with the real scheduler.
//!
//! Each set has one group of two pods, and the test plays the kubelets. The template prefers the
//! bad node, so only `avoidNodes` makes a pod go elsewhere. Fixtures and terms are defined in
//! [`lws_e2e`].

use std::collections::BTreeSet;

use anyhow::Result;
use futures::future::try_join_all;
use jiff::Timestamp;
use lws_e2e::{
    Kind, LwsBuilder, NamespaceState, Object, Shape, TestContext, on_shared_cluster, wait_for,
};
use serde_json::{Value, json};

use super::fixtures::TIMEOUT;

const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";

/// The effect of the bad node on one member of the group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    CrashWorker,
    RejectWorker,
    RejectLeader,
}

impl Fault {
    fn hits(self, pod: &Object) -> bool {
        pod.is_leader() == (self == Self::RejectLeader)
    }

    fn status(self) -> Value {
        if self != Self::CrashWorker {
            let reason = "UnexpectedAdmissionError";
            return json!({"phase": "Failed", "reason": reason, "conditions": null});
        }
        let container = json!({"name": "c", "image": "nginx", "imageID": "", "ready": false,
            "restartCount": 1, "lastState": {"terminated": {"exitCode": 1, "reason": "Error"}}});
        json!({"phase": "Running", "containerStatuses": [container], "conditions": ready("False")})
    }
}

fn ready(status: &str) -> Value {
    let now = Timestamp::now().to_string();
    let condition = |name: &str| json!({"type": name, "status": status, "lastTransitionTime": now});
    json!([condition("ContainersReady"), condition("Ready")])
}

/// Creates the set and the bad node, and returns the name of that node.
async fn create(ctx: &TestContext, shape: Shape, spec: Value) -> Result<String> {
    let bad = ctx.add_gpu_nodes("bad", 1, 2).await?.remove(0);
    let in_rack = json!({"key": "rack", "operator": "In", "values": ["bad"]});
    let term = json!({"weight": 10, "preference": {"matchExpressions": [in_rack]}});
    let lws = LwsBuilder::new("llm", 1, 2)
        .pod(ctx.gpu_pod(1))
        .pod(json!({"spec": {"affinity": {"nodeAffinity": {PREFERRED: [term]}}}}))
        .manual_readiness()
        .spec(json!({"capacityPolicy": {"avoidNodes": {}}}))
        .spec(spec);
    ctx.create(shape.build(lws)).await?;
    Ok(bad)
}

/// Creates the set, and lets it serve on the bad node until its revision is known to work.
async fn start(ctx: &TestContext, shape: Shape, spec: Value) -> Result<String> {
    let bad = create(ctx, shape, spec).await?;
    run_kubelets(ctx, &bad, Fault::CrashWorker, 0).await?;
    ctx.wait_for_within(TIMEOUT, "the revision works", |state| {
        let mut sets = state.all(Kind::Lws);
        sets.any(|lws| lws.at("/status/workingRevisions").is_array())
    })
    .await?;
    Ok(bad)
}

/// Fails up to `limit` pods on the node `bad`, and starts all others, until the group serves.
/// Returns the number of failures, and the serving pod that `fault` would hit.
async fn run_kubelets(
    ctx: &TestContext,
    bad: &str,
    fault: Fault,
    limit: usize,
) -> Result<(usize, Object)> {
    let (mut handled, mut failed) = (BTreeSet::<String>::new(), BTreeSet::<String>::new());
    loop {
        let is_doomed = |pod: &Object| failed.len() < limit && fault.hits(pod) && node(pod) == bad;
        let next = |state: &NamespaceState| {
            let is_due = |pod: &&Object| {
                !node(pod).is_empty()
                    && !pod.is_terminating()
                    && !handled.contains(pod.uid())
                    && (is_doomed(pod) || pod.str_at("/status/phase") == "Pending")
                    && (fault != Fault::CrashWorker || !awaits_leader(state, pod))
            };
            state.all(Kind::Pod).find(is_due).cloned()
        };
        let survivor = |state: &NamespaceState| {
            let mut pods = state.serving_groups().into_iter().flatten();
            pods.find(|pod| fault.hits(pod) && !failed.contains(pod.uid()))
                .cloned()
        };
        ctx.wait_for_within(TIMEOUT, "a pod is new or the group serves", |state| {
            next(state).is_some() || survivor(state).is_some()
        })
        .await?;
        let found = {
            let state = ctx.state();
            (next(&state), survivor(&state))
        };
        let pod = match found {
            (Some(pod), _) => pod,
            (None, Some(survivor)) => return Ok((failed.len(), survivor)),
            (None, None) => continue,
        };
        let fails = is_doomed(&pod);
        let status = if fails {
            fault.status()
        } else {
            json!({"phase": "Running", "conditions": ready("True")})
        };
        let patch = json!({"metadata": {"uid": pod.uid()}, "status": status});
        // The pod may have been deleted with its group.
        if ctx.patch_status(Kind::Pod, pod.name(), patch).await.is_ok() && fails {
            failed.insert(pod.uid().to_owned());
        }
        handled.insert(pod.uid().to_owned());
    }
}

/// Returns whether `pod` is a worker whose leader has not started. Its crash would blame no node.
fn awaits_leader(state: &NamespaceState, pod: &Object) -> bool {
    let is_starting = |other: &Object| {
        other.is_leader() && !other.is_terminating() && other.str_at("/status/phase") == "Pending"
    };
    !pod.is_leader() && state.all(Kind::Pod).any(is_starting)
}

fn node(pod: &Object) -> &str {
    pod.str_at("/spec/nodeName")
}

/// Waits until the status has this many failures, and lists exactly the nodes `avoided`.
async fn expect_status(
    ctx: &TestContext,
    shape: Shape,
    failures: usize,
    avoided: Value,
) -> Result<()> {
    let description = format!("the status has {failures} failures and avoids {avoided}");
    ctx.wait_for_within(TIMEOUT, &description, |state| {
        let set = state.get(shape.kind(), "llm");
        let stored = set.at("/status/nodeFailures").as_object();
        stored.map_or(0, |all| all.len()) == failures && *set.at("/status/avoidedNodes") == avoided
    })
    .await
}

fn is_steered(pod: &Object) -> bool {
    !pod.at("/spec/affinity/nodeAffinity")[PREFERRED][1].is_null()
}

async fn node_is_left(ctx: &TestContext, shape: Shape, fault: Fault, spec: Value) -> Result<()> {
    let bad = start(ctx, shape, spec).await?;
    let good = ctx.add_gpu_nodes("good", 1, 2).await?.remove(0);
    wait_for("the good node accepts pods", async || {
        let taints = "-o=jsonpath={.spec.taints}";
        let taints = ctx.kubectl(&["get", "node", &good, taints]).await?;
        Ok(!taints.contains("not-ready"))
    })
    .await?;

    let (failures, survivor) = run_kubelets(ctx, &bad, fault, 5).await?;
    assert_eq!(node(&survivor), good, "{shape:?} {fault:?}");
    // Kubernetes can replace a rejected pod before the manager's watch has reported it.
    let most = if fault == Fault::CrashWorker { 2 } else { 3 };
    assert!(
        (2..=most).contains(&failures),
        "{shape:?} {fault:?}: {failures} failures"
    );
    expect_status(ctx, shape, failures, json!([bad])).await?;
    ctx.wait_for_event("Warning", "NodeAvoided", &bad).await
}

async fn node_is_used_if_no_other_fits_and_is_forgiven(
    ctx: &TestContext,
    shape: Shape,
) -> Result<()> {
    let bad = start(ctx, shape, json!({})).await?;
    let (_, survivor) = run_kubelets(ctx, &bad, Fault::CrashWorker, 2).await?;
    assert!(is_steered(&survivor) && node(&survivor) == bad);
    expect_status(ctx, shape, 2, json!([bad])).await?;

    let (object, spec) = match shape {
        Shape::Ordinal | Shape::Hash => ("leaderworkerset/llm", "/spec"),
        Shape::Disaggregated => ("disaggregatedset/llm", "/spec/roles/0/spec"),
    };
    let path = format!("{spec}/capacityPolicy/avoidNodes");
    ctx.set_field(object, &path, json!({"forSeconds": 5}))
        .await?;
    expect_status(ctx, shape, 0, Value::Null).await?;
    assert_eq!(ctx.state().pod(survivor.name()).uid(), survivor.uid());
    Ok(())
}

async fn bad_image_blames_no_node(ctx: &TestContext, shape: Shape) -> Result<()> {
    let bad = create(ctx, shape, json!({})).await?;
    let (failures, survivor) = run_kubelets(ctx, &bad, Fault::CrashWorker, 3).await?;
    assert!(failures == 3 && !is_steered(&survivor));
    for set in ctx.state().versions(shape.kind()) {
        assert!(set.at("/status/nodeFailures").is_null());
    }
    Ok(())
}

#[tokio::test]
async fn node_that_crashes_every_pod_is_left_after_two_failures() -> Result<()> {
    let scenario = async |ctx: &TestContext, shape| {
        node_is_left(ctx, shape, Fault::CrashWorker, json!({})).await
    };
    on_shared_cluster(async |ctx| ctx.for_every_shape(1, scenario).await).await
}

#[tokio::test]
#[ignore = "suite capacity: runs each variant in every shape"]
async fn only_faulty_nodes_are_avoided_and_none_is_excluded() -> Result<()> {
    let no_restarts = json!({"leaderWorkerTemplate": {"restartPolicy": "None"}});
    let variants = [
        (Fault::RejectLeader, json!({})),
        (Fault::RejectWorker, json!({})),
        (Fault::RejectWorker, no_restarts),
    ];
    on_shared_cluster(async |ctx| {
        let runs = variants.map(|(fault, spec)| {
            ctx.for_every_shape(1, async move |ctx: &TestContext, shape| {
                node_is_left(ctx, shape, fault, spec.clone()).await
            })
        });
        tokio::try_join!(
            try_join_all(runs),
            ctx.for_every_shape(1, node_is_used_if_no_other_fits_and_is_forgiven),
            ctx.for_every_shape(1, bad_image_blames_no_node),
        )
        .map(drop)
    })
    .await
}
