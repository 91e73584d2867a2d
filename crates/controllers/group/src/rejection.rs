//! Enforces `restartBackoff` while a kubelet [refuses to run](Pod::is_rejected) (rejects) every new
//! pod.
//!
//! Kubernetes replaces a rejected pod at once, and the scheduler tends to pick the same node again.
//! The controller ends that loop differently for each kind of pod:
//!
//! - Worker: lws deletes the worker StatefulSet during the backoff.
//! - Leader with Hash identity: the replacement keeps its scheduling gate during the backoff.
//! - Leader with Ordinal identity: [`leader_exit`] treats the replacement as failed, so it waits
//!   for the backoff too.
//!
//! A rejected leader has not run, so it does not count as a restart.

use lws_model::{StatefulSet, Timers};

use super::context::GroupContext;
use super::leader_exit;
use super::respond::{self, Response};

/// With Hash identity, starts or continues the restart backoff of a leader that its kubelet
/// rejected. Returns `None` if the leader can be deleted now.
// Test: `rejected_hash_leader_is_deleted_at_once_if_it_is_old_or_its_replacement_has_no_gate`.
pub(super) fn hash_backoff(group: &GroupContext<'_>, timers: &Timers) -> Option<Response> {
    if !group.leader.is_rejected || !leader_exit::is_replacement_gated(group) {
        return None;
    }
    let failure = leader_exit::failure(group, group.leader);
    match respond::choose(group, failure.cause(), failure.action, timers) {
        response @ (Response::StartBackoff { .. } | Response::ContinueBackoff) => Some(response),
        _ => None,
    }
}

/// Returns the worker StatefulSet if it must be deleted during a restart backoff, which is in two
/// cases:
///
/// - A kubelet refused to run one of the group's pods, and would keep refusing its replacements.
/// - The leader has exited, so not even a rollout or scale-down would remove its workers.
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
