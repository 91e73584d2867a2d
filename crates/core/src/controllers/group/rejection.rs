//! Enforces `restartBackoff` while a kubelet [rejects](Pod::is_rejected) every new pod.
//!
//! Kubernetes replaces a rejected pod at once, and the scheduler tends to pick the same node again.
//! The controller ends that loop differently for each kind of pod:
//!
//! | Rejected pod | What Kubernetes does | What lws does during the backoff |
//! |---|---|---|
//! | Worker | Deletes and recreates it | Deletes the worker StatefulSet |
//! | Hash leader | Keeps it, and creates a gated replacement | Keeps the replacement gated |
//! | Ordinal leader | Deletes it, and creates a gated replacement | Treats that pod as failed |
//!
//! A rejected leader has not run, so it does not count as a restart. [`leader_exit`] applies the
//! failure of an Ordinal leader to its replacement.

use super::context::{GroupContext, Timers};
use super::leader_exit;
use super::respond::{self, Response};
use crate::model::StatefulSet;

/// With Hash identity, starts or continues the restart backoff of a leader that its kubelet
/// rejected. Returns `None` if the leader can be deleted now.
// Test: `rejected_hash_leader_is_deleted_at_once_if_it_is_old_or_its_replacement_has_no_gate`.
pub(super) fn hash_backoff(group: &GroupContext<'_>, timers: &mut Timers) -> Option<Response> {
    if !group.leader.is_rejected || !leader_exit::is_replacement_gated(group) {
        return None;
    }
    let failure = leader_exit::failure(group, group.leader);
    match respond::choose(group, failure.cause(), failure.action, timers) {
        response @ (Response::StartBackoff { .. } | Response::ContinueBackoff) => Some(response),
        _ => None,
    }
}

/// Returns the worker StatefulSet to delete during a restart backoff. It is deleted if a kubelet
/// rejected one of the group's pods, or if the leader has exited. A rollout or scale-down would not
/// remove an exited leader's workers.
// Tests: `workers_are_terminated_if_another_is_rejected_during_the_backoff`,
// `workers_of_a_hash_leader_stop_during_its_backoff`.
pub(super) fn workers_to_stop<'a>(group: &GroupContext<'a>) -> Option<&'a StatefulSet> {
    let sts = group.snapshot.owned_worker_sts()?;
    if sts.meta.is_terminating() {
        return None;
    }
    if group.leader.is_terminal() {
        return Some(sts);
    }
    let is_live_pod_rejected = group.members().any(|pod| pod.is_rejected);
    let was_worker_rejected = group.deleted_workers().any(|pod| pod.is_rejected);
    // Ignore an earlier rejection if all workers are ready now, because the replacement worker has
    // then found a node that runs it.
    // Test: `workers_stay_during_the_backoff_unless_they_keep_being_rejected`.
    if is_live_pod_rejected || (was_worker_rejected && !sts.is_ready()) {
        return Some(sts);
    }
    None
}
