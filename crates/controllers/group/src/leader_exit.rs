//! Handles a leader that has *exited* (its phase is Failed or Succeeded) like a failed worker.
//!
//! The usual cause is an eviction by the kubelet, for example because an `emptyDir` exceeded its
//! size limit. The handling depends on `groupIdentity`:
//!
//! - Hash: the ReplicaSet leaves the exited leader in place, so its group fails like any other.
//! - Ordinal: the StatefulSet replaces the leader at once. The failure is then applied to the new
//!   leader, using the cached last state of the old one.

use jiff::SignedDuration;
use lws_api::failure::{FailureAction, RecentFailure};
use lws_api::names::label;
use lws_model::state::RestartCounts;
use lws_model::{FailureKind, Pod, Timers, Uid};

use super::context::GroupContext;
use super::failure::{PodFailure, status_entry};
use super::respond::remaining_backoff;
use super::rules;
use super::snapshot::GroupSnapshot;

/// How long the cache remembers a failed, deleted leader while no replacement appears. After a
/// scale-down, for example, none ever does.
// Test: `rejected_leader_without_a_replacement_is_forgotten`.
const REPLACEMENT_TIMEOUT: SignedDuration = SignedDuration::from_secs(60);

/// How the exit of the previous leader affects its replacement, with Ordinal identity.
pub(super) enum Inherited<'a> {
    /// The new leader is treated as failed. Either its group is stopped until the user recovers it,
    /// or it keeps its scheduling gate until the backoff ends and is then recreated. Recreating it
    /// resets the creation time, from which the next backoff counts.
    Failure(PodFailure<'a>),
    /// The replacement may start once these restart counts, which include the exit, are stored.
    Restart(RestartCounts),
}

/// Returns whether the exit of `leader` is the workload's fault, so that `failurePolicy.rules` and
/// `maxGroupRestarts` apply. It is not if the kubelet rejected the pod or the node is lost.
// Tests: `leader_that_ends_with_its_node_is_not_counted`,
// `replacement_of_a_rejected_ordinal_leader_waits_without_using_the_restart_limit`.
fn is_workload_failure(group: &GroupContext<'_>, leader: &Pod) -> bool {
    group.recreates_on_failure()
        && !leader.is_rejected
        && group.snapshot.lost_nodes.get(leader).is_none()
}

/// Returns whether the exit of a leader with Hash identity is subject to `maxGroupRestarts` and
/// `restartBackoff`, like a worker's failure. The workload must be at fault, and the new leader
/// must get a scheduling gate, so that it can wait for the backoff.
pub(super) fn counts_exit(group: &GroupContext<'_>) -> bool {
    is_workload_failure(group, group.leader) && is_replacement_gated(group)
}

/// Returns the exit of `leader` as a failure. If the workload is at fault, `failurePolicy.rules`
/// select the action, as for a deleted worker.
pub(super) fn failure<'a>(group: &GroupContext<'_>, leader: &'a Pod) -> PodFailure<'a> {
    let action = if is_workload_failure(group, leader) {
        rules::action(group, leader, None)
    } else {
        FailureAction::RecreateGroupAndIgnoreMaxRestarts
    };
    PodFailure {
        action,
        ..PodFailure::new(leader, FailureKind::Terminated)
    }
}

/// Returns whether the replacement of an exited leader will have a scheduling gate, which makes it
/// wait for the restart backoff. A pod with `nodeName` cannot have one, so replacements would start
/// at once, fail and pile up.
// Test: `rejected_hash_leader_is_deleted_at_once_if_it_is_old_or_its_replacement_has_no_gate`.
pub(super) fn is_replacement_gated(group: &GroupContext<'_>) -> bool {
    let template = group.lws.spec.leader_worker_template.leader_template();
    template.spec_field("nodeName").is_none_or(|it| it == "")
}

/// With Ordinal identity, applies `failurePolicy.rules`, `maxGroupRestarts` and `restartBackoff` to
/// the exit of the group's previous leader. Returns `None` if the new leader can simply start.
// Test: `eviction_by_the_kubelet_has_the_same_outcome_on_every_rank`.
pub(super) fn inherited<'a>(group: &GroupContext<'a>, timers: &Timers) -> Option<Inherited<'a>> {
    let previous = predecessor(group.snapshot)?;
    let (revision, index) = (group.leader.meta.label(label::REVISION), group.index());
    let is_rejection = previous.is_rejected && group.recreates_on_failure();
    // If the new leader has another revision, ignore the old leader's failure, because the new
    // template may have fixed it.
    // Test: `replacement_that_is_admitted_or_of_another_revision_does_not_wait`.
    if previous.meta.label(label::REVISION) != revision
        || !(is_rejection || is_workload_failure(group, previous))
    {
        return None;
    }
    let mut counts = group.restart_counts().ok()?;
    // Skip an exit that an earlier reconcile has already counted as a restart. Counting it twice
    // could wrongly exceed `maxGroupRestarts`.
    // Test: `ordinal_replacement_that_needs_no_backoff_is_kept`.
    if counts.is_charged(revision, index, &previous.meta.uid) {
        return None;
    }
    let failure = failure(group, previous);
    let template = &group.lws.spec.leader_worker_template;
    let (limit, backoff) = (template.max_group_restarts, &template.restart_backoff);
    let restarts = counts.get(revision, index);
    let is_counted = failure.action == FailureAction::RecreateGroup;
    if failure.action == FailureAction::FailGroup
        || (is_counted && limit.is_some_and(|limit| restarts >= limit))
    {
        return Some(Inherited::Failure(failure));
    }
    // Apply the backoff only while the new leader has its scheduling gate. Without the gate, the
    // leader is already starting.
    // Test: `replacement_that_is_admitted_or_of_another_revision_does_not_wait`.
    if group.leader.is_gated()
        && let Some(backoff) = backoff
        && let created = previous.meta.creation_timestamp
        && remaining_backoff(backoff, restarts, created, timers.now).is_some()
    {
        return Some(Inherited::Failure(failure));
    }
    if !is_counted || (limit.is_none() && backoff.is_none()) {
        return None;
    }
    counts.charge(revision, index, &previous.meta.uid);
    Some(Inherited::Restart(counts))
}

/// Returns the `status.recentFailures` entry for the group's previous leader, if that leader failed
/// (Ordinal identity only).
pub(super) fn predecessor_entry(snapshot: &GroupSnapshot) -> Option<RecentFailure> {
    let failure = PodFailure::new(predecessor(snapshot)?, FailureKind::Terminated);
    // Use a stored timestamp instead of the current time, so that a new manager does not list the
    // same failure twice.
    let replaced_at = snapshot.leader.as_ref()?.meta.creation_timestamp;
    let time = failure.time().or(replaced_at)?;
    Some(status_entry(
        snapshot.owning_lws()?,
        failure.pod,
        &failure.cause(),
        time,
    ))
}

/// Returns the UID of the group's previous, failed leader if the cache can now forget that pod. It
/// can if this reconcile reports the failure (`is_reported`), or if no replacement has appeared in
/// time.
pub(super) fn handled_leader(
    snapshot: &GroupSnapshot,
    is_reported: bool,
    timers: &Timers,
) -> Option<Uid> {
    let failed = &snapshot.failed_leader.as_ref()?.meta;
    if !is_reported
        && let Some(deleted) = failed.deletion_timestamp
        && !timers.has_expired(deleted, REPLACEMENT_TIMEOUT)
    {
        return None;
    }
    Some(failed.uid.clone())
}

/// Returns the group's previous leader if it failed and had the same StatefulSet as the current
/// leader. A set that is recreated under the same name must not inherit the old set's failures.
// Test: `leader_of_a_recreated_stateful_set_inherits_no_failure`.
fn predecessor(snapshot: &GroupSnapshot) -> Option<&Pod> {
    let leader = snapshot.leader.as_ref()?;
    snapshot
        .failed_leader
        .as_deref()
        .filter(|failed| failed.meta.controller_ref == leader.meta.controller_ref)
}
