//! Handles a leader that has *exited* (its phase is Failed or Succeeded) like a failed worker.
//!
//! The usual cause is an eviction by the kubelet, for example for the size limit of an `emptyDir`.
//! A ReplicaSet keeps such a leader, so a Hash group fails as any other does. A StatefulSet deletes
//! it at once, so the gated replacement of an Ordinal leader inherits the failure from a tombstone.

use jiff::SignedDuration;
use lws_api::failure::{FailureAction, RecentFailure};
use lws_api::names::label;

use super::context::{GroupContext, Timers};
use super::failure::{FailureKind, PodFailure, status_entry};
use super::respond::remaining_backoff;
use super::rules;
use super::snapshot::GroupSnapshot;
use crate::model::state::RestartCounts;
use crate::model::{Pod, Uid};

/// The time for which the tombstone of a failed leader waits for a replacement. A scale-down, for
/// example, leaves it without one.
// Test: `rejected_leader_without_a_replacement_is_forgotten`.
const REPLACEMENT_TIMEOUT: SignedDuration = SignedDuration::from_secs(60);

/// The effect of the previous Ordinal leader's exit on its replacement.
pub(super) enum Inherited<'a> {
    /// The replacement takes over the failure. It is exhausted, or waits for the backoff behind its
    /// gate and is then recreated too, so that the next backoff starts with the next attempt.
    Failure(PodFailure<'a>),
    /// The replacement starts once these counts, which include the restart, are stored.
    Restart(RestartCounts),
}

/// Returns whether the exit of `leader` is a failure of the workload, to which the rules and the
/// restart limit apply. A rejection or a lost node says nothing about the workload.
// Tests: `leader_that_ends_with_its_node_is_not_counted`,
// `replacement_of_a_rejected_ordinal_leader_waits_without_using_the_restart_limit`.
pub(super) fn is_workload_failure(group: &GroupContext<'_>, leader: &Pod) -> bool {
    group.recreates_on_failure()
        && !leader.is_rejected
        && group.snapshot.lost_nodes.get(leader).is_none()
}

/// Returns the exit of `leader` as a failure, with the action that a worker's would get.
pub(super) fn failure<'a>(group: &GroupContext<'_>, leader: &'a Pod) -> PodFailure<'a> {
    let action = if is_workload_failure(group, leader) {
        rules::action(group, leader, None)
    } else {
        FailureAction::RecreateGroupAndIgnoreMaxRestarts
    };
    PodFailure {
        action,
        ..PodFailure::new(leader, FailureKind::Terminal)
    }
}

/// Returns whether the replacement of an exited Hash leader gets a scheduling gate. A pod with
/// `nodeName` cannot have one, so failed replacements would pile up during a backoff.
// Test: `rejected_hash_leader_is_deleted_at_once_if_it_is_old_or_its_replacement_has_no_gate`.
pub(super) fn is_replacement_gated(group: &GroupContext<'_>) -> bool {
    let template = group.lws.spec.leader_worker_template.leader_template();
    template.spec_field("nodeName").is_none_or(|it| it == "")
}

/// Applies the rules, the restart limit and the backoff to the exit of the previous Ordinal leader.
/// Returns `None` if nothing is left to do.
// Test: `eviction_by_the_kubelet_has_the_same_outcome_on_every_rank`.
pub(super) fn inherited<'a>(group: &GroupContext<'a>, timers: &Timers) -> Option<Inherited<'a>> {
    let previous = predecessor(group.snapshot)?;
    let (revision, index) = (group.leader.meta.label(label::REVISION), group.index());
    let is_rejection = previous.is_rejected && group.recreates_on_failure();
    // A leader of another revision inherits nothing, because that revision may fix the failure.
    // Test: `replacement_that_is_admitted_or_of_another_revision_does_not_wait`.
    if previous.meta.label(label::REVISION) != revision
        || !(is_rejection || is_workload_failure(group, previous))
    {
        return None;
    }
    let mut counts = group.restart_counts().ok()?;
    // If an earlier reconcile has counted this exit, nothing is left to do. The tombstone outlasts
    // that reconcile, and the raised count could otherwise exhaust the replacement. Test:
    // `ordinal_replacement_that_needs_no_backoff_is_kept`.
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
    // A replacement without its gate has already started, so a backoff would come too late. Test:
    // `replacement_that_is_admitted_or_of_another_revision_does_not_wait`.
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

/// Returns the entry for `status.recentFailures` about the previous Ordinal leader, if that failed.
pub(super) fn predecessor_entry(snapshot: &GroupSnapshot) -> Option<RecentFailure> {
    let failure = PodFailure::new(predecessor(snapshot)?, FailureKind::Terminal);
    // Every manager derives the same time, so a failover does not list the failure twice.
    let replaced_at = snapshot.leader.as_ref()?.meta.creation_timestamp;
    let time = failure.time().or(replaced_at)?;
    Some(status_entry(
        snapshot.owning_lws()?,
        failure.pod,
        &failure.cause(),
        time,
    ))
}

/// Returns the UID of the failed leader if its tombstone can be dropped: the failure `is_reported`
/// in this reconcile, or no replacement has come.
pub(super) fn handled_leader(
    snapshot: &GroupSnapshot,
    is_reported: bool,
    timers: &mut Timers,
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

/// Returns the failed leader, if the current one comes from the same StatefulSet. A set that is
/// recreated under the same name must not inherit the failures of the deleted one.
// Test: `leader_of_a_recreated_stateful_set_inherits_no_failure`.
fn predecessor(snapshot: &GroupSnapshot) -> Option<&Pod> {
    let leader = snapshot.leader.as_ref()?;
    snapshot
        .failed_leader
        .as_deref()
        .filter(|failed| failed.meta.controller_ref == leader.meta.controller_ref)
}
