//! Detects the pod failure, if any, that requires a group to be recreated.
//!
//! [`detect`] finds container restarts and pod deletions. [`exceeded_deadline`] finds pods that
//! stay unready for too long.

use std::cmp::Reverse;

use jiff::{SignedDuration, Timestamp};
use lws_api::failure::{FailureAction, FailurePolicy};
use lws_api::names::label;
use lws_cache::{Tombstone, leader_name};
use lws_model::state::{self, WorkerRecord};
use lws_model::{FailureClass, FailureKind, GroupView, Lws, Phase, Pod, Timers, Uid};
use lws_plan::PlanError;

use super::context::GroupContext;
use super::failure::PodFailure;
use super::node_loss::LostPod;
use super::snapshot::{GroupSnapshot, was_worker_of};
use super::{leader_exit, rules};

/// Under `RecreateGroupAfterStart`, a group that has not started fails once kubelets have rejected
/// the same worker this many times.
const REJECTIONS_BEFORE_START: u32 = 3;

/// The result of checking a group for failures.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Detection<'a> {
    /// The failure that determines what happens to the group.
    pub failed: Option<PodFailure<'a>>,
    /// Whether a worker is gone or was replaced, and an eviction is the only apparent cause.
    pub is_only_evicted: bool,
    /// Whether `RecreateGroupAfterStart` kept the group despite a failure, because some pods have
    /// not started.
    pub postponed: bool,
    /// Whether the group must be checked again, because a failure will count once all its pods have
    /// started.
    pub needs_recheck: bool,
    /// The UIDs of deleted pods that require no action, so the cache can forget them.
    pub handled_tombstones: Vec<Uid>,
}

impl Detection<'_> {
    /// Notes a failure that will count only once all pods of the group have started.
    fn postpone(&mut self) {
        self.postponed = true;
        self.needs_recheck = true;
    }
}

/// Collects the restarts and deletions of the group's pods, and [selects](select) one failure to
/// act on. Recreating the group resolves all of them.
///
/// A StatefulSet replaces a deleted worker within moments, so this checks three sources:
///
/// - The existing pods.
/// - The [`Tombstone`]s, which keep the last state of pods whose deletion this manager watched.
/// - The [`WorkerRecord`] (the worker UIDs stored on the leader), for deletions that it missed.
pub(super) fn detect<'a>(group: &GroupContext<'a>) -> Detection<'a> {
    let mut detection = Detection::default();
    if !group.recreates_on_failure() {
        detection.handled_tombstones = group.snapshot.tombstone_uids().collect();
        return detection;
    }
    // The group has already failed and is waiting out its restart backoff. Keep reporting a failure
    // based on the leader's annotation, because the pod that failed may be gone by now.
    // Test: `backoff_continues_without_the_tombstone`.
    if group.leader.is_recreate_pending() {
        detection.failed = Some(PodFailure::new(group.leader, FailureKind::BackoffEnded));
        return detection;
    }
    // With Hash identity, report an exited leader as the failure, even if its workers have crashed
    // since. With Ordinal identity, the StatefulSet deletes an exited leader itself.
    // Tests: `eviction_by_the_kubelet_has_the_same_outcome_on_every_rank`,
    // `failed_leader_is_left_to_its_stateful_set`.
    if group.has_exited_hash_leader() {
        detection.failed = Some(leader_exit::failure(group, group.leader));
        return detection;
    }
    let record = WorkerRecord::read(&group.leader.meta);
    let has_started = record.is_some_and(|record| record.started);
    let has_lost_worker =
        record.is_some_and(|record| !record.matches(&group.first_workers(record.count)));
    // `RecreateGroupAfterStart` does not recreate a group until all its pods have started.
    // Test: `after_start_waits_for_a_pending_worker`.
    let is_starting = |pod: &Pod| group.waits_for_start() && !has_started && is_pending(group, pod);

    let mut failures = Vec::new();
    for failure in existing_pod_failures(group) {
        if is_starting(failure.pod) {
            detection.postpone();
        } else {
            failures.push(failure);
        }
    }

    // Under `RecreateGroupAfterStart`, a deletion before the group started is no failure, but a
    // newly elected manager may still have it cached. So ignore deleted pods if the group still has
    // all the workers that it started with.
    // Test: `tombstone_that_predates_the_record_counts_only_if_failures_before_the_start_do`.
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
            // If kubelets keep refusing to run a worker, the group never starts, so it would never
            // fail and `restartBackoff` would never apply. Fail the group after a few rejections.
            // Keep the deleted pod's cache entry (`tombstone`), which counts them.
            // Test: `group_that_has_not_started_fails_at_the_third_rejection_of_a_worker`.
            if tombstone.rejections >= REJECTIONS_BEFORE_START {
                failures.push(deletion(group, pod));
            }
        } else if is_starting(pod) {
            // The group is still starting, so the replacement pod can join it. Do not count this
            // deletion as a failure, now or later.
            // Test: `after_start_counts_a_deleted_worker_unless_it_was_replaced`.
            detection.postponed = true;
            detection.handled_tombstones.push(pod.meta.uid.clone());
        } else {
            failures.push(deletion(group, pod));
            failures.extend(restart(group, pod));
        }
    }

    if has_lost_worker {
        // If the only failure is an eviction, the group may keep serving until its disruption
        // budget allows lws to recreate it. If a pod also crashed, the group is recreated without
        // waiting for the budget.
        // Test: `group_that_is_unready_or_has_crashed_is_deleted`.
        detection.is_only_evicted = failures.iter().all(|failure| {
            failure.kind == FailureKind::Deleted
                && failure.restart.is_none()
                && failure.action == FailureAction::RecreateGroupAndIgnoreMaxRestarts
        });
        // Under `RecreateGroupAfterStart`, a missing worker is a failure only once the group has
        // started. This case arises only if the policy was enabled after the workers' UIDs were
        // stored on the leader.
        // Test: `worker_lost_before_the_group_started_waits_for_the_start`.
        if is_starting(group.leader) {
            detection.postpone();
        } else if may_be_unseen_eviction(group, &failures) {
            failures = vec![PodFailure {
                action: FailureAction::RecreateGroupAndIgnoreMaxRestarts,
                ..PodFailure::new(group.leader, FailureKind::WorkerLost)
            }];
        } else if failures.is_empty() {
            // The workers' UIDs differ from those stored on the leader. Report this only if no
            // other failure was found, because it shows neither which worker is gone nor why.
            // Test: `tombstone_of_a_recorded_worker_names_the_failed_pod`.
            failures.push(PodFailure::new(group.leader, FailureKind::WorkerLost));
        }
    }
    detection.failed = select(group, failures);
    detection
}

/// Returns whether to assume that a missing worker was evicted, and that the eviction caused the
/// crashes in `failures`. This is assumed if the set has a `disruptionPolicy` and no deletion was
/// observed. An eviction leaves no trace if it happens while no manager is running.
// Test: `worker_that_is_lost_unseen_under_a_disruption_policy_is_not_counted`.
fn may_be_unseen_eviction(group: &GroupContext<'_>, failures: &[PodFailure<'_>]) -> bool {
    group.lws.spec.disruption_policy.is_some()
        && failures
            .iter()
            .all(|failure| failure.kind != FailureKind::Deleted)
}

/// Returns the container restarts and ongoing deletions of the group's existing pods. Workers of a
/// previous leader are ignored, because their termination would otherwise recreate every
/// replacement group.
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

/// Returns the most severe container restart of `pod` as a failure, or `None` if every restart is
/// ignored.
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

/// Selects the failure with the most severe action, and the earliest one if several tie. Crashes
/// that follow an eviction are left out.
///
/// For example, a node drain evicts worker 1 at 10:00:00, and the leader crashes at 10:00:05
/// because it lost its peer. The eviction is selected even if a rule maps the leader's exit code to
/// `FailGroup`. If the leader had crashed at 09:59:55, that rule would apply.
fn select<'a>(
    group: &GroupContext<'a>,
    mut failures: Vec<PodFailure<'a>>,
) -> Option<PodFailure<'a>> {
    if failures.is_empty() {
        return None;
    }
    // Treat a pod that a kubelet evicted as deleted. The kubelet only marks it as Failed, so its
    // peers can crash before the pod is really deleted.
    // Test: `crash_counts_only_if_it_precedes_an_eviction`.
    let evicted = group
        .members()
        .filter(|pod| pod.is_terminal() && pod.conditions.is_disrupted());
    failures.extend(evicted.map(|pod| deletion(group, pod)));

    // Ignore the crashes that followed the first eviction or preemption. They are only its
    // consequence, so they must not count as a restart or trigger a `FailGroup` rule.
    // Test: `crash_counts_only_if_it_precedes_an_eviction`.
    let first_disruption = failures
        .iter()
        .filter(|failed| failed.is_disruption())
        .map(|failed| failed.pod.earliest_disruption())
        .min();
    if let Some(disrupted_at) = first_disruption {
        failures.retain(
            |failed| match (failed.kind.class(), failed.time(), disrupted_at) {
                (FailureClass::Crash, Some(crashed), Some(disrupted)) => crashed < disrupted,
                // If the time of the crash or of the eviction is unknown, assume that the crash
                // came later and ignore it. An eviction must not use up `maxGroupRestarts` or
                // trigger a `FailGroup` rule.
                // Test: `crash_is_the_consequence_of_an_eviction_if_either_has_no_time`.
                (FailureClass::Crash, _, _) => false,
                _ => true,
            },
        );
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

/// Returns whether a pod of the group is missing or Pending. The `failed` pod counts as present
/// even if it was deleted, unless a pod of the same name has replaced it.
fn is_pending(group: &GroupContext<'_>, failed: &Pod) -> bool {
    let size = group.annotated_size(failed);
    let mut members: Vec<_> = group.members().collect();
    if members.iter().all(|pod| pod.key() != failed.key()) {
        members.push(failed);
    }
    u32::try_from(members.len()) != Ok(size)
        || members.iter().any(|pod| pod.phase == Phase::Pending)
}

/// If the group has missed a deadline, returns the pod that has been unready longest and the time
/// since which the group is unready. Otherwise requeues for the expiry of the deadline.
/// `startupDeadlineSeconds` applies until the group is first ready, and `unreadyDeadlineSeconds`
/// afterward.
///
/// Both deadlines check container readiness instead of the pod's `Ready` condition. That condition
/// also depends on readiness gates and node heartbeats, so a control plane outage could otherwise
/// recreate every group.
pub(super) fn exceeded_deadline<'a>(
    group: &GroupContext<'a>,
    timers: &Timers,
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
        // If a node of the group was lost and has returned, restart the deadline from its return.
        // Test: `unready_deadline_waits_for_a_lost_node_and_starts_again_when_it_returns`.
        let start = since.max(group.snapshot.nodes_ready_since.unwrap_or(since));
        (FailureKind::UnreadyDeadline, seconds, since, start)
    } else {
        // The startup deadline runs only once all pods exist. The exception is
        // `startupPolicy: LeaderReady`, where a leader that hangs never gets workers.
        // Tests: `startup_deadline_waits_for_missing_workers`,
        // `startup_deadline_covers_a_leader_that_starts_before_its_workers`.
        if !group.starts_alone() && !group.is_complete() {
            return None;
        }
        // Test: `policies_leave_a_set_alone_whose_workers_never_pass_their_probe`.
        if group.lws.status.serves_with_unready_workers && group.leader.ready {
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

/// Returns the time from which `unreadyDeadlineSeconds` counts, or `None` if that deadline is not
/// running.
pub(super) fn unready_since(group: &GroupContext<'_>, now: Timestamp) -> Option<Timestamp> {
    let policy = group.failure_policy()?;
    if policy.unready_deadline_seconds().is_none() || !state::was_ready(&group.leader.meta) {
        return None;
    }
    let ignored = group.snapshot.ignored_containers();
    GroupView::of_leader(group.leader).unready_since(group.members(), &ignored, now)
}

/// Returns whether the startup and unready deadlines are suspended because a pod of the group is on
/// a lost node. They are suspended if `failurePolicy.nodeLost` handles the loss, or if a
/// replacement group could not start.
// Tests: `deadline_waits_for_a_lost_node_that_the_policy_handles_or_that_blocks_a_replacement`,
// `deadline_waits_for_a_lost_pool`.
fn awaits_node(group: &GroupContext<'_>, policy: &FailurePolicy) -> bool {
    let nodes = &group.snapshot.lost_nodes;
    let template = &group.spec.leader_worker_template;
    let is_handled = policy.node_lost_after_seconds(template).is_some();
    let can_run_elsewhere = |pod: &Pod| {
        nodes.cluster_stable_since.is_some()
            && group.snapshot.pools.of(pod).usable_since().is_some()
    };
    group.members().any(|pod| {
        LostPod::find(group.snapshot, pod).is_some_and(|lost| {
            is_handled || !can_run_elsewhere(pod) || lost.blocks_replacement(group.lws)
        })
    })
}

/// Returns an error for each failed worker whose leader cannot be determined. Such a pod was
/// created by hand and has no revision, so the `restartPolicy` of the current spec decides whether
/// to report it.
pub(super) fn missing_leader_errors(snapshot: &GroupSnapshot, lws: &Lws) -> Vec<PlanError> {
    if !lws.spec.leader_worker_template.recreates_groups() {
        return Vec::new();
    }
    snapshot
        .workers
        .iter()
        .filter(|pod| pod.meta.is_terminating() || pod.has_restarted())
        .filter(|pod| leader_name(pod).is_none())
        .map(|pod| PlanError::new(format!("parsing pod name for pod {}", pod.key().name)))
        .collect()
}
