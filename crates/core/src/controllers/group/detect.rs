//! Detects the pod failure, if any, that requires a group to be recreated.
//!
//! [`detect`] finds restarts and deletions, under the restart policy of the group's revision.
//! [`exceeded_deadline`] finds pods that stay unready.

use std::cmp::Reverse;

use jiff::{SignedDuration, Timestamp};
use lws_api::failure::{FailureAction, FailurePolicy};
use lws_api::leaderworkerset::GroupIdentity;
use lws_api::names::label;

use super::context::{GroupContext, Timers};
use super::failure::{FailureKind, PodFailure};
use super::node_loss::LostPod;
use super::snapshot::{GroupSnapshot, was_worker_of};
use super::{leader_exit, rules};
use crate::cache::{Tombstone, leader_name};
use crate::model::state::{self, WorkerRecord};
use crate::model::{GroupView, Lws, Phase, Pod, Uid};
use crate::plan::PlanError;

/// The number of rejections of one worker that fails a group before it has started.
const REJECTIONS_BEFORE_START: u32 = 3;

/// The result of checking a group for failures.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Detection<'a> {
    /// The failure that determines what happens to the group.
    pub failed: Option<PodFailure<'a>>,
    /// Whether a worker was lost, and nothing suggests another cause than an eviction.
    pub is_only_evicted: bool,
    /// Whether a failure does not count because the group has not started.
    pub postponed: bool,
    /// Whether a postponed failure will count once the group has started.
    pub needs_recheck: bool,
    /// The pod UIDs of tombstones that require no action and can be dropped.
    pub handled_tombstones: Vec<Uid>,
}

impl Detection<'_> {
    /// Notes a failure that counts once the group has started.
    fn postpone(&mut self) {
        self.postponed = true;
        self.needs_recheck = true;
    }
}

/// Collects the restarts and deletions of the group's pods, and [selects](select) one. Recreating
/// the group resolves the others too.
///
/// A StatefulSet replaces a deleted worker within moments, so there are three sources of evidence:
/// the existing pods, the [`Tombstone`]s of deletions that this manager has watched, and the
/// [`WorkerRecord`] for those that it has not.
pub(super) fn detect<'a>(group: &GroupContext<'a>) -> Detection<'a> {
    let mut detection = Detection::default();
    if !group.recreates_on_failure() {
        detection.handled_tombstones = group.snapshot.tombstone_uids().collect();
        return detection;
    }
    // The group is in its backoff, and the pod that failed may be gone by now. Test:
    // `backoff_continues_without_the_tombstone`.
    if group.leader.is_recreate_pending() {
        detection.failed = Some(PodFailure::new(group.leader, FailureKind::RecreatePending));
        return detection;
    }
    // An exited Hash leader is the failure, even if its workers have crashed since. An exited
    // Ordinal leader is deleted by its StatefulSet. Tests:
    // `eviction_by_the_kubelet_has_the_same_outcome_on_every_rank`,
    // `failed_leader_is_left_to_its_stateful_set`.
    if group.leader.is_terminal() && group.lws.spec.group_identity() == GroupIdentity::Hash {
        detection.failed = Some(leader_exit::failure(group, group.leader));
        return detection;
    }
    let record = WorkerRecord::read(&group.leader.meta);
    let has_started = record.is_some_and(|record| record.started);
    let has_lost_worker =
        record.is_some_and(|record| !record.matches(&group.first_workers(record.count)));
    // `RecreateGroupAfterStart` keeps a group until all its pods have started. Test:
    // `after_start_waits_for_a_pending_worker`.
    let is_starting = |pod: &Pod| group.waits_for_start() && !has_started && is_pending(group, pod);

    let mut failures = Vec::new();
    for failure in existing_pod_failures(group) {
        if is_starting(failure.pod) {
            detection.postpone();
        } else {
            failures.push(failure);
        }
    }

    // A newly elected manager can still hold tombstones from before the group started. They are
    // ignored if the workers that were recorded at the start still exist. Test:
    // `tombstone_that_predates_the_record_counts_only_if_failures_before_the_start_do`.
    let deleted_before_start = group.waits_for_start() && has_started && !has_lost_worker;
    let has_backoff = group
        .lws
        .spec
        .leader_worker_template
        .restart_backoff
        .is_some();
    for tombstone in &group.snapshot.tombstones {
        let pod = tombstone.pod.as_ref();
        if deleted_before_start || !belongs_to_group(group, tombstone) {
            detection.handled_tombstones.push(pod.meta.uid.clone());
        } else if pod.is_rejected && has_backoff && group.waits_for_start() && record.is_none() {
            // A kubelet keeps rejecting a worker, so the group never starts. It fails after a few
            // rejections, or it would never back off. The tombstone stays, because the next
            // rejection continues its count. Test:
            // `group_that_has_not_started_fails_at_the_third_rejection_of_a_worker`.
            if tombstone.rejections >= REJECTIONS_BEFORE_START {
                failures.push(deletion(group, pod));
            }
        } else if is_starting(pod) {
            // The replacement starts with the rest of the group, so this deletion never counts.
            // Test: `after_start_counts_a_deleted_worker_unless_it_was_replaced`.
            detection.postponed = true;
            detection.handled_tombstones.push(pod.meta.uid.clone());
        } else {
            failures.push(deletion(group, pod));
            failures.extend(restart(group, pod));
        }
    }

    if has_lost_worker {
        // After a crash, the group is not worth keeping until its budget has room. Test:
        // `group_that_is_unready_or_has_crashed_is_deleted`.
        detection.is_only_evicted = failures.iter().all(|failure| {
            failure.kind == FailureKind::Deleted
                && failure.restart.is_none()
                && failure.action == FailureAction::RecreateGroupAndIgnoreMaxRestarts
        });
        // If the workers were recorded before `RecreateGroupAfterStart` applied, the group may
        // still be starting. The loss then counts only after the start, as that policy requires.
        // Test: `worker_lost_before_the_group_started_waits_for_the_start`.
        if is_starting(group.leader) {
            detection.postpone();
        } else if may_be_unseen_eviction(group, &failures) {
            failures = vec![PodFailure {
                action: FailureAction::RecreateGroupAndIgnoreMaxRestarts,
                ..PodFailure::new(group.leader, FailureKind::WorkerLost)
            }];
        } else if failures.is_empty() {
            // The worker record is the last resort, because it shows neither which worker was lost
            // nor why. Test: `tombstone_of_a_recorded_worker_names_the_failed_pod`.
            failures.push(PodFailure::new(group.leader, FailureKind::WorkerLost));
        }
    }
    detection.failed = select(group, failures);
    detection
}

/// Returns whether a lost worker is assumed to have been evicted, which would explain the crashes
/// among `failures`. This applies under a `disruptionPolicy`, because an eviction that no manager
/// watched leaves no other trace.
// Test: `worker_that_is_lost_unseen_under_a_disruption_policy_is_not_counted`.
fn may_be_unseen_eviction(group: &GroupContext<'_>, failures: &[PodFailure<'_>]) -> bool {
    group.lws.spec.disruption_policy.is_some()
        && failures
            .iter()
            .all(|failure| failure.kind != FailureKind::Deleted)
}

/// Returns the failures of existing pods. Workers of a previous leader are ignored, or their
/// termination would recreate every replacement group.
// Test: `worker_of_the_previous_leader_is_ignored`.
fn existing_pod_failures<'a>(group: &GroupContext<'a>) -> Vec<PodFailure<'a>> {
    let workers = group
        .snapshot
        .workers
        .iter()
        .filter(|pod| group.has_worker(pod));
    let mut failures = Vec::new();
    for pod in std::iter::once(group.leader).chain(workers) {
        if pod.meta.is_terminating() {
            failures.push(deletion(group, pod));
        }
        failures.extend(restart(group, pod));
    }
    failures
}

/// Returns the deletion of `pod` as a failure.
fn deletion<'a>(group: &GroupContext<'_>, pod: &'a Pod) -> PodFailure<'a> {
    PodFailure {
        pod,
        kind: FailureKind::Deleted,
        restart: rules::worst_restart(group, pod).map(|(_, restart)| restart),
        action: rules::action(group, pod, None),
    }
}

/// Returns the most severe container restart of `pod` as a failure, unless all are ignored.
fn restart<'a>(group: &GroupContext<'_>, pod: &'a Pod) -> Option<PodFailure<'a>> {
    if !pod.has_restarted() {
        return None;
    }
    let (action, restart) = rules::worst_restart(group, pod)?;
    Some(PodFailure {
        pod,
        kind: FailureKind::Restarted,
        restart: Some(restart),
        action,
    })
}

/// Selects the failure to act on: the one with the most severe action, and of those the earliest.
///
/// For example, a node drain evicts worker 1 at 10:00:00, and the leader crashes at 10:00:05
/// because it lost its peer. The eviction is selected even if a rule maps the leader's exit code to
/// `FailGroup`. Had the leader crashed at 09:59:55, that rule would apply.
fn select<'a>(
    group: &GroupContext<'a>,
    mut failures: Vec<PodFailure<'a>>,
) -> Option<PodFailure<'a>> {
    if failures.is_empty() {
        return None;
    }
    // The kubelet does not delete a pod that it evicts, so others can crash before the deletion.
    // Test: `crash_counts_only_if_it_precedes_an_eviction`.
    let evicted = group
        .members()
        .filter(|pod| pod.is_terminal() && pod.conditions.is_disrupted());
    failures.extend(evicted.map(|pod| deletion(group, pod)));

    // Crashes after a disruption are its consequence, and must not override its action. Test:
    // `crash_counts_only_if_it_precedes_an_eviction`.
    let first_disruption = failures
        .iter()
        .filter(|failed| failed.is_disruption())
        .map(|failed| failed.pod.earliest_disruption())
        .min();
    if let Some(disrupted_at) = first_disruption {
        failures.retain(|failed| match (failed.kind, failed.time(), disrupted_at) {
            (FailureKind::Restarted, Some(crashed), Some(disrupted)) => crashed < disrupted,
            // Without both times, the crash is assumed to be the later one, so that a disruption
            // cannot use up `maxGroupRestarts` or fail the group for good. Test:
            // `crash_is_the_consequence_of_an_eviction_if_either_has_no_time`.
            (FailureKind::Restarted, _, _) => false,
            _ => true,
        });
    }
    failures
        .into_iter()
        .min_by_key(|failed| (Reverse(failed.action), failed.time()))
}

/// Returns whether a deleted pod was a worker of the current leader.
// Tests: `deleted_worker_of_another_revision_is_not_a_failure`,
// `copy_of_a_worker_never_recreates_the_group`.
fn belongs_to_group(group: &GroupContext<'_>, tombstone: &Tombstone) -> bool {
    tombstone.pod.meta.label(label::REVISION) == group.leader.meta.label(label::REVISION)
        && group.snapshot.has_worker_name(&tombstone.pod)
        && was_worker_of(&group.leader.meta, tombstone)
}

/// Returns whether a member is missing or Pending. `failed` counts as a member even if it is gone,
/// unless a pod of the same name has replaced it.
fn is_pending(group: &GroupContext<'_>, failed: &Pod) -> bool {
    let size = group.annotated_size(failed);
    let mut members: Vec<_> = group.members().collect();
    if members.iter().all(|pod| pod.key() != failed.key()) {
        members.push(failed);
    }
    u32::try_from(members.len()) != Ok(size)
        || members.iter().any(|pod| pod.phase == Phase::Pending)
}

/// Returns the pod that exceeded a deadline and since when the group is unready, or else requeues
/// for the time at which the current deadline expires. The startup deadline applies until the group
/// has been ready once, and the unready deadline from then on.
///
/// Both use the readiness of the containers that are not ignored. The pod condition `Ready` also
/// depends on readiness gates and the node's heartbeat, so with it a control plane outage could
/// cause every group to be recreated.
pub(super) fn exceeded_deadline<'a>(
    group: &GroupContext<'a>,
    timers: &mut Timers,
) -> Option<(PodFailure<'a>, Timestamp)> {
    let policy = group.failure_policy()?;
    if awaits_node(group, policy) {
        return None;
    }
    let ignored = group.snapshot.ignored_containers();
    let pod = GroupView::longest_unready(group.members(), &ignored)?;
    let (kind, seconds, since, start) = if state::was_ready(&group.leader.meta) {
        let seconds = policy.unready_deadline_seconds()?;
        let since = unready_since(group, timers.now)?;
        // A group that has waited for a lost node gets the whole period once that node is back.
        // Test: `unready_deadline_waits_for_a_lost_node_and_starts_again_when_it_returns`.
        let start = since.max(group.snapshot.nodes_ready_since.unwrap_or(since));
        (FailureKind::UnreadyDeadline, seconds, since, start)
    } else {
        // With `startupPolicy: LeaderReady`, a leader that hangs never gets workers, so its startup
        // deadline runs without waiting for them. Tests:
        // `startup_deadline_waits_for_missing_workers`,
        // `startup_deadline_covers_a_leader_that_starts_before_its_workers`.
        if !group.starts_alone() && !group.is_complete() {
            return None;
        }
        let seconds = policy.startup_deadline_seconds?;
        let since = GroupView::starting_since(&Vec::from_iter(group.members()), &ignored)?;
        (FailureKind::StartupDeadline, seconds, since, since)
    };
    if !timers.has_expired(start, SignedDuration::from_secs(seconds.into())) {
        return None;
    }
    Some((PodFailure::new(pod, kind), since))
}

/// Returns the start of the unready deadline, if that deadline is running.
pub(super) fn unready_since(group: &GroupContext<'_>, now: Timestamp) -> Option<Timestamp> {
    let policy = group.failure_policy()?;
    if policy.unready_deadline_seconds().is_none() || !state::was_ready(&group.leader.meta) {
        return None;
    }
    let ignored = group.snapshot.ignored_containers();
    GroupView::of_leader(group.leader).unready_since(group.members(), &ignored, now)
}

/// Returns whether the group has a lost node and either `nodeLost` handles it or the group cannot
/// be replaced. The deadlines do not apply in either case.
// Tests:
// `deadline_waits_for_a_lost_node_that_the_policy_handles_or_that_blocks_a_replacement`, `deadline_waits_for_a_lost_pool`.
fn awaits_node(group: &GroupContext<'_>, policy: &FailurePolicy) -> bool {
    let nodes = &group.snapshot.lost_nodes;
    let template = &group.spec.leader_worker_template;
    let is_handled = policy.node_lost_after_seconds(template).is_some();
    let can_move = |pod: &Pod| {
        nodes.cluster_stable_since.is_some()
            && group.snapshot.pools.of(pod).usable_since().is_some()
    };
    group.members().any(|pod| {
        LostPod::find(group.snapshot, pod)
            .is_some_and(|lost| is_handled || !can_move(pod) || lost.blocks_replacement(group.lws))
    })
}

/// Returns an error for each failed worker whose leader cannot be determined. Such pods were
/// created by hand and have no revision, so the restart policy of the current spec applies.
pub(super) fn missing_leader_errors(snapshot: &GroupSnapshot, lws: &Lws) -> Vec<PlanError> {
    if !lws.spec.leader_worker_template.recreates_groups() {
        return Vec::new();
    }
    snapshot
        .workers
        .iter()
        .filter(|pod| has_failed(pod) && leader_name(pod).is_none())
        .map(|pod| PlanError::new(format!("parsing pod name for pod {}", pod.key().name)))
        .collect()
}

fn has_failed(pod: &Pod) -> bool {
    pod.meta.is_terminating() || pod.has_restarted()
}
