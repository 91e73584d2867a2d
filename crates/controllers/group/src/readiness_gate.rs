//! Maintains the `group-ready` condition of the pods that list it as a readiness gate. The gate is
//! *open* if the condition is True, and otherwise *closed*.
//!
//! The gate keeps an incomplete group out of the endpoints of Services. Leaders with
//! `groupIdentity: Hash` always have it, so that their Deployment waits for whole groups during a
//! rollout.

use jiff::Timestamp;
use lws_api::names::GROUP_READY;
use lws_model::membership::{is_leader, is_worker};
use lws_model::numbers::count;
use lws_model::{Kind, Pod, StatefulSet, Target};
use lws_plan::{Intent, Precondition, Reason, Step};
use serde_json::json;

use super::context::GroupContext;
use super::node_loss::LostPod;
use super::snapshot::GroupSnapshot;
use super::steps;

/// The pods whose [`group-ready` condition](Pod::group_ready) is set to True (`Open`) or False
/// (`Close`), in the order of the writes.
pub(super) enum GateUpdate<'a> {
    Open(Vec<&'a Pod>),
    Close {
        pods: Vec<&'a Pod>,
        /// The pod or node that makes the group unready, if it must first be verified with the API
        /// server.
        cause: Option<Unreadiness<'a>>,
    },
}

/// The cached pod or node that makes a group unready. It is verified with the API server before the
/// group is marked unready, so that a stale cache cannot take a serving group out of its Services.
// Test: `unready_worker_makes_its_leader_unready`.
pub(super) enum Unreadiness<'a> {
    Pod(&'a Pod),
    Node(LostPod<'a>),
}

/// Returns the pods whose `group-ready` condition must change to match the group's readiness.
/// `creates_workers` is true if this reconcile creates the worker StatefulSet.
pub(super) fn assess<'a>(
    group: &GroupContext<'a>,
    creates_workers: bool,
) -> Option<GateUpdate<'a>> {
    let snapshot = group.snapshot;
    let leader: &Pod = group.leader;
    if can_serve(snapshot) {
        // During a rollout, do not mark a failed group as ready. The Deployment would count it as
        // available and remove another group, although this one is about to be recreated.
        // Test: `gate_of_a_failed_group_stays_closed_during_a_rollout`.
        let is_rolling = group.lws.status.record.rollout().has_begun();
        if is_rolling && leader.is_hash() && leader.has_failed_group() {
            return None;
        }
        return open(snapshot, leader);
    }
    let mut pods = open_gates(snapshot);
    let cause = cause_to_verify(snapshot, &pods);
    // A missing `group-ready` condition already means not ready, so initialize it to False only on
    // the leader. With Ordinal identity, do so only once the worker StatefulSet exists. An earlier
    // write could conflict with the removal of the leader's scheduling gate.
    // Tests: `worker_sts_is_named_after_the_leader_hostname`,
    // `leader_does_not_wait_for_its_own_gate`.
    let has_workers =
        snapshot.owned_worker_sts().is_some() || (leader.is_hash() && creates_workers);
    if leader.has_group_gate && leader.group_ready.is_none() && has_workers {
        pods.push(leader);
    }
    if pods.is_empty() {
        return None;
    }
    Some(GateUpdate::Close { pods, cause })
}

/// If the group cannot serve, sets `group-ready` to False on its pods. This also works if the
/// leader is terminating or gone.
// Test: `gates_close_while_the_lws_is_being_deleted`.
pub(super) fn close_if_not_serving(snapshot: &GroupSnapshot) -> Option<GateUpdate<'_>> {
    let pods = open_gates(snapshot);
    if pods.is_empty() || can_serve(snapshot) {
        return None;
    }
    let cause = cause_to_verify(snapshot, &pods);
    Some(GateUpdate::Close { pods, cause })
}

/// Sets `group-ready` to True on the pods of a group that can serve.
fn open<'a>(snapshot: &'a GroupSnapshot, leader: &'a Pod) -> Option<GateUpdate<'a>> {
    // Mark the group as ready only if this leader's StatefulSet owns all workers, because a
    // previous leader's workers have the same names. Otherwise change nothing: a ready group stays
    // ready, because its StatefulSet may just be uncached or not adopted yet.
    // Tests: `workers_of_a_previous_leader_do_not_open_the_gate`,
    // `group_stays_ready_while_its_sts_is_uncached`.
    let sts = snapshot.owned_worker_sts();
    let is_owned = |pod: &Pod| sts.is_some_and(|sts| pod.meta.is_controlled_by(&sts.meta.uid));
    if !named_workers(snapshot).all(is_owned) {
        return None;
    }
    // Mark the leader as ready last, because a ready leader lets a rollout continue. While the
    // worker StatefulSet has a rolling update, mark only the workers, because that update waits for
    // them to be ready.
    // Tests: `leader_gate_opens_last_and_only_closing_needs_an_unchanged_pod`,
    // `gates_of_workers_do_not_block_an_update_of_their_stateful_set`.
    let mut pods: Vec<&Pod> = named_workers(snapshot).collect();
    if sts.is_none_or(StatefulSet::has_one_revision) {
        pods.push(leader);
    }
    pods.retain(|pod| pod.has_group_gate && pod.group_ready != Some(true));
    if pods.is_empty() {
        return None;
    }
    Some(GateUpdate::Open(pods))
}

/// Returns the group's pods whose `group-ready` condition is True. Terminating pods are left out,
/// because they have already left the Service endpoints.
// Tests: `gates_close_after_one_check_of_the_cause_unless_it_needs_none`,
// `gate_of_a_pod_that_only_resembles_a_worker_is_not_closed`.
fn open_gates(snapshot: &GroupSnapshot) -> Vec<&Pod> {
    let Some(lws) = snapshot.owning_lws() else {
        return Vec::new();
    };
    snapshot
        .pods()
        .filter(|pod| pod.has_group_gate && pod.group_ready == Some(true))
        .filter(|pod| !pod.meta.is_terminating())
        .filter(|pod| is_leader(lws, &pod.meta) || is_worker(lws, &pod.meta))
        .collect()
}

/// Returns whether the gate should be open: every pod of the group exists, is ready apart from this
/// gate, and is not leaving. Owner references do not count, because a pod can serve while its owner
/// is not yet cached or adopted.
fn can_serve(snapshot: &GroupSnapshot) -> bool {
    let Some(group) = snapshot.view() else {
        return false;
    };
    let (pods, ignored) = (&snapshot.workers, snapshot.ignored_containers());
    // Check the node too, because a pod's `ContainersReady` stays True when its node becomes
    // unreachable.
    let is_leaving =
        |pod: &Pod| pod.meta.is_terminating() || snapshot.lost_nodes.get(pod).is_some();
    group.last_worker_ordinal() == Some(count(named_workers(snapshot)))
        && group.first_unready_member(pods, &ignored).is_none()
        && !group.named_members(pods).any(is_leaving)
}

/// Returns the pods that have the name of one of the leader's workers, whatever their owner.
fn named_workers(snapshot: &GroupSnapshot) -> impl Iterator<Item = &Pod> {
    snapshot
        .workers
        .iter()
        .map(|pod| &**pod)
        .filter(|pod| snapshot.has_worker_name(pod))
}

/// Returns the pod or node that makes the group unready, so that it can be verified with the API
/// server before `group-ready` is set to False on the pods in `open`. Returns `None` if no check is
/// needed.
// Test: `gates_close_after_one_check_of_the_cause_unless_it_needs_none`.
fn cause_to_verify<'a>(snapshot: &'a GroupSnapshot, open: &[&Pod]) -> Option<Unreadiness<'a>> {
    let first_written = open.first()?;
    let group = snapshot.view()?;
    let members = || group.named_members(&snapshot.workers);
    // If a pod is terminating, the cache needs no verification, because a deletion cannot be
    // undone.
    if members().any(|pod| pod.meta.is_terminating()) {
        return None;
    }
    let ignored = snapshot.ignored_containers();
    let Some(unready) = group.first_unready_member(&snapshot.workers, &ignored) else {
        let lost = members().find_map(|pod| LostPod::find(snapshot, pod))?;
        return Some(Unreadiness::Node(lost));
    };
    // If the unready pod is the first to be patched, it needs no separate check. The patch's
    // resourceVersion precondition fails if the cached pod is stale.
    if first_written.key() == unready.key() {
        return None;
    }
    Some(Unreadiness::Pod(unready))
}

impl GateUpdate<'_> {
    /// Builds the writes of the `group-ready` condition. If the API server shows that the cached
    /// unready pod or node has changed, the reconcile aborts before any of them.
    pub(super) fn steps(self, now: Timestamp) -> Vec<Step> {
        match self {
            Self::Open(pods) => pods
                .iter()
                .map(|pod| set_condition(pod, true, now))
                .collect(),
            Self::Close { pods, cause } => {
                let mut steps = Vec::new();
                match cause {
                    Some(Unreadiness::Pod(pod)) => steps.push(steps::verify_unready(pod)),
                    Some(Unreadiness::Node(lost)) => steps.push(lost.verify_node()),
                    None => {}
                }
                steps.extend(pods.iter().map(|pod| set_condition(pod, false, now)));
                steps
            }
        }
    }
}

fn set_condition(pod: &Pod, is_ready: bool, now: Timestamp) -> Step {
    let (status, reason) = if is_ready {
        ("True", "WorkerStatefulSetReady")
    } else {
        ("False", "WorkerStatefulSetNotReady")
    };
    // Setting the condition to False requires an unchanged pod, so that a stale cache cannot mark a
    // serving group as unready.
    // Test: `leader_gate_opens_last_and_only_closing_needs_an_unchanged_pod`.
    let precondition = if is_ready {
        Precondition::same_object(&pod.meta)
    } else {
        Precondition::unchanged(&pod.meta)
    };
    let condition = json!({
        "type": GROUP_READY,
        "status": status,
        "reason": reason,
        "lastTransitionTime": now.to_string(),
    });
    let intent = Intent::set_condition(Target::of(Kind::Pod, &pod.meta), precondition, condition);
    Step::new(Reason::GroupReadyDiffers, intent)
}
