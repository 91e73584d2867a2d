//! Recreates the groups that lost a node, and removes the pods that are stuck there.
//!
//! Every deletion is preceded by a read of the Node from the API server, because a stalled watch
//! would hide that it is Ready again. Nothing is deleted while most nodes are lost: the likely
//! cause is then the control plane or the network, and the pods are still serving.
//!
//! A node is *lost* if it is not Ready or was deleted. A *tombstone* is the last observed state of
//! a deleted worker pod.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use lws_api::failure::NodeLostPolicy;

use super::snapshot::was_worker_of;
use super::{Group, GroupSnapshot, due_or_requeue, requeue, restart, steps};
use crate::model::membership::{is_leader, is_worker};
use crate::model::{Kind, Lws, NodeState, ObjectKey, Phase, Pod, Target};
use crate::plan::events::{Action, Event};
use crate::plan::{
    Cause, CauseEvent, Intent, OnError, Plan, Propagation, Reason, Requirement, Step,
};

const FOREGROUND_FINALIZER: &str = "foregroundDeletion";

/// Returns `failurePolicy.nodeLost`, unless the spec has settings that this version cannot
/// interpret.
fn policy(lws: &Lws) -> Option<&NodeLostPolicy> {
    let is_understood = !lws.unsupported.is_undecodable() && !lws.unsupported.blocks_recreation();
    lws.spec
        .failure_policy
        .as_ref()?
        .node_lost
        .as_ref()
        .filter(|_| is_understood)
}

/// Plans the recreation of a group whose node has been lost for `afterSeconds`, and returns whether
/// it did. Neither `maxGroupRestarts` nor the restart backoff applies.
///
/// If the group `has_failed` already, it is recreated immediately. Its other pods often crash
/// before `afterSeconds` have passed, and that must not count as a restart.
pub(super) fn recreate(
    group: &Group<'_>,
    has_failed: bool,
    now: Timestamp,
    plan: &mut Plan,
) -> bool {
    let snapshot = group.snapshot;
    let after = policy(group.lws).and_then(|policy| policy.after_seconds);
    let Some(after) = after.filter(|_| snapshot.lost_nodes.cluster_stable_since.is_some()) else {
        return false;
    };
    let tombstones = snapshot.tombstones.iter();
    let deleted =
        tombstones.filter(|tombstone| has_failed && was_worker_of(&group.leader.meta, tombstone));
    let lost = group
        .members()
        .chain(deleted.map(|tombstone| &*tombstone.pod))
        .find(|pod| {
            let Some(state) = snapshot.lost_nodes.get(pod) else {
                return false;
            };
            (has_failed && pod.phase != Phase::Pending)
                || state.lost_since().is_some_and(|since| {
                    // A pod that tolerates the node's taints can be scheduled there again. It then
                    // waits as long as the node had been lost when the pod was created, which
                    // doubles the delay with each attempt.
                    let start = pod.meta.creation_timestamp.unwrap_or(since).max(since);
                    let delay = seconds(after).max(start.duration_since(since));
                    is_due(snapshot, pod, start, delay, now, plan)
                })
        });
    let Some(pod) = lost else {
        return false;
    };
    // The check of the node below can fail because it is Ready again. That Node update enqueues
    // only groups that still have a pod on it, so other groups need a requeue.
    if snapshot.pods().all(|other| other.node != pod.node) {
        requeue(plan, Duration::from_secs(1));
    }
    let cause = Cause {
        pod: pod.key().name.clone(),
        node: pod.node.clone(),
        event: CauseEvent::Disrupted("NodeLost".into()),
        container: None,
    };
    plan.steps.extend(verify_node(snapshot, pod));
    plan.steps
        .push(restart::recreate(group, cause, Reason::NodeLost));
    true
}

/// Plans the deletions for terminating pods whose kubelet cannot confirm that they have stopped.
pub(super) fn delete_stuck_pods(snapshot: &GroupSnapshot, now: Timestamp, plan: &mut Plan) {
    let mut batches = Vec::from_iter(delete_workers(snapshot, now, plan));
    batches.extend(
        snapshot
            .pods()
            .filter_map(|pod| force_delete(snapshot, pod, now, plan)),
    );
    // Each pod has its own batch of steps, so that a failed check skips only that deletion.
    for (batch, steps) in (1..).zip(batches) {
        let steps = steps.into_iter().map(|step| Step { batch, ..step });
        plan.steps
            .extend(steps.map(|step| step.on_error(OnError::SkipBatch)));
    }
}

/// Deletes the workers of a leader that is stuck terminating on a lost node. After an eviction, the
/// garbage collector waits until the leader is gone, so they would keep their accelerators
/// indefinitely.
fn delete_workers(snapshot: &GroupSnapshot, now: Timestamp, plan: &mut Plan) -> Option<Vec<Step>> {
    let leader = snapshot.leader.as_ref()?;
    let sts = snapshot.worker_sts_awaiting_collection()?;
    let deadline = leader.meta.deletion_timestamp?;
    let should_delete = !snapshot.endangers_claims
        && is_due(snapshot, leader, deadline, SignedDuration::ZERO, now, plan);
    let verify = verify_node(snapshot, leader).filter(|_| should_delete)?;
    Some(vec![
        verify,
        steps::delete_stateful_set(sts, Reason::LeaderStuck),
    ])
}

/// Deletes a pod without a grace period, unless it has a PersistentVolumeClaim that only one node
/// may mount.
fn force_delete(
    snapshot: &GroupSnapshot,
    pod: &Pod,
    now: Timestamp,
    plan: &mut Plan,
) -> Option<Vec<Step>> {
    let deadline = pod.meta.deletion_timestamp?;
    let lws = snapshot.owning_lws()?.as_ref();
    let delay = seconds(policy(lws)?.force_delete_after_seconds?);
    let should_delete = matches!(snapshot.lost_nodes.get(pod)?, NodeState::Unreachable(_))
        && !pod.awaits_only_finalizers
        && !pod.meta.orphans_dependents()
        && (is_leader(lws, &pod.meta) || is_worker(lws, &pod.meta))
        && !snapshot.has_foreign_controller(lws, pod)
        && is_due(snapshot, pod, deadline, delay, now, plan);
    let verify = verify_node(snapshot, pod).filter(|_| should_delete)?;
    let delete = Intent::Delete {
        target: steps::pod(pod),
        uid: pod.meta.uid.clone(),
        resource_version: None,
        // The propagation policy of this request replaces that of the first deletion.
        propagation: if pod.meta.has_finalizer(FOREGROUND_FINALIZER) {
            Propagation::Foreground
        } else {
            Propagation::Background
        },
        grace_period_seconds: Some(0),
    };
    let note = format!(
        "Force-deleted pod {} on unreachable node {}",
        pod.key().name,
        pod.node
    );
    let event = Event::warning(lws, "PodForceDeleted", Action::Delete, note).related(pod);
    let delete = Step::new(Reason::PodUnreachable, delete).event_on_success(event);
    let claims = pod.claims.iter().map(|claim| verify_claim(lws, pod, claim));
    Some(claims.chain([verify, delete]).collect())
}

/// Returns whether `delay` has passed since `start`, and otherwise requeues for that moment.
///
/// The delay also runs from the loss of the pod's node, and from the end of a cluster-wide outage:
/// nodes return one by one, and the last ones must not be overdue as soon as half are back.
fn is_due(
    snapshot: &GroupSnapshot,
    pod: &Pod,
    start: Timestamp,
    delay: SignedDuration,
    now: Timestamp,
    plan: &mut Plan,
) -> bool {
    let nodes = &snapshot.lost_nodes;
    let lost = nodes.get(pod).and_then(NodeState::lost_since);
    let Some((lost, stable)) = lost.zip(nodes.cluster_stable_since) else {
        return false;
    };
    due_or_requeue(start.max(lost).max(stable), delay, now, plan)
}

fn seconds(seconds: i32) -> SignedDuration {
    SignedDuration::from_secs(seconds.max(0).into())
}

/// Builds the check that the pod's node is still lost. Returns `None` if it is ready.
pub(super) fn verify_node(snapshot: &GroupSnapshot, pod: &Pod) -> Option<Step> {
    let intent = Intent::Verify {
        requirement: Requirement::NodeState(snapshot.lost_nodes.get(pod)?),
        target: Target::new(Kind::Node, ObjectKey::new("", &pod.node)),
    };
    Some(Step::new(Reason::NodeLost, intent))
}

/// Builds the check that several nodes may mount a PersistentVolumeClaim. It is read from the API
/// server, because only claims from `volumeClaimTemplates` are cached.
fn verify_claim(lws: &Lws, pod: &Pod, claim: &str) -> Step {
    let intent = Intent::Verify {
        requirement: Requirement::SharedClaim,
        target: Target::new(Kind::PersistentVolumeClaim, pod.key().sibling(claim)),
    };
    let note = format!(
        "Pod {} is not force-deleted, because node {} may still have exclusive access to claim {claim}",
        pod.key().name,
        pod.node
    );
    let event = Event::warning(lws, "ForceDeleteSkipped", Action::Ignore, note).related(pod);
    Step::new(Reason::PodUnreachable, intent).event_on_failure(event)
}
