//! Decides what a group needs. [`assess_live`] lists every reason for which it is recreated.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use lws_api::failure::FailureAction;
use lws_api::leaderworkerset::{GroupIdentity, PodTerminationPolicy};

use super::children::{self, Workers};
use super::context::{GroupContext, Timers};
use super::exhausted::{self, Exhausted};
use super::failure::{FailureKind, PodFailure};
use super::leader_exit::{self, Inherited};
use super::respond::{self, Response};
use super::snapshot::GroupSnapshot;
use super::sync::{self, GroupSync};
use super::{detect, node_loss, rejection};
use crate::controllers::removal::{ReclaimPurpose, Removal, UnscheduledPart};
use crate::model::membership::is_leader;
use crate::model::state::{RestartCounts, reclaims};
use crate::model::{FOREGROUND_FINALIZER, Lws, Members, Pod, StatefulSet, Uid, state};
use crate::plan::{PlanError, Reason, RecordedFailure};
use crate::resources::affinity::colocation_topology;

/// The interval at which the failure of a group that is still starting is checked again.
const RECHECK_INTERVAL: Duration = Duration::from_secs(10);
/// The interval at which a group is checked again while its ownership is unclear.
const OWNERSHIP_INTERVAL: Duration = Duration::from_secs(1);
/// The delay after a write to the restart counts, which triggers no reconcile of the group.
const COUNTED_DELAY: Duration = Duration::from_millis(10);
/// The interval at which a refused eviction is repeated, as by `kubectl drain`.
const EVICTION_INTERVAL: Duration = Duration::from_secs(5);

/// The action to take on a group in this reconcile.
pub(super) enum GroupVerdict<'a> {
    /// Another controller or the user has to act first.
    Wait,
    /// Stored objects are malformed, and the group is left as it is.
    Invalid(Vec<PlanError>),
    /// The group is being deleted, and this controller stops its workers or removes finalizers.
    TearDown {
        /// The StatefulSet to delete now, ahead of the garbage collector, and the reason for that.
        workers: Option<(&'a StatefulSet, Reason)>,
        /// The pods whose finalizer is removed, in that order.
        retained: Vec<&'a Pod>,
    },
    /// An exhausted group is terminated or finalized.
    Exhausted(GroupContext<'a>, Exhausted<'a>),
    /// A failure is stored on the leader, and the next reconcile responds to it.
    Record(GroupContext<'a>, PodFailure<'a>),
    /// The exit of the previous Ordinal leader is counted, and the next reconcile keeps this one.
    CountRestart(GroupContext<'a>, RestartCounts),
    /// A pod failed, and the restart limit and the backoff have selected the response.
    Respond(GroupContext<'a>, Response),
    /// The group is recreated regardless of the restart limit and the backoff.
    Recreate(GroupContext<'a>, Removal<'a>),
    /// The group keeps its pods, and gets the objects that it lacks.
    Keep(GroupContext<'a>, Box<GroupSync<'a>>),
}

/// A verdict, and the tombstones that need no further attention once it is carried out.
pub(super) struct Assessment<'a> {
    pub verdict: GroupVerdict<'a>,
    /// The UIDs of the deleted pods.
    pub handled_tombstones: Vec<Uid>,
}

impl<'a> GroupVerdict<'a> {
    fn handling(self, handled_tombstones: Vec<Uid>) -> Assessment<'a> {
        Assessment {
            verdict: self,
            handled_tombstones,
        }
    }

    fn keeping_tombstones(self) -> Assessment<'a> {
        self.handling(Vec::new())
    }

    /// Returns `Respond`, unless the workers have to stop during the backoff.
    fn respond(group: GroupContext<'a>, response: Response) -> Self {
        if matches!(response, Response::ContinueBackoff)
            && let Some(sts) = rejection::workers_to_stop(&group)
        {
            let reason = if group.leader.is_terminal() {
                Reason::LeaderExited
            } else {
                Reason::PodRejected
            };
            return Self::tear_down(Some((sts, reason)), Vec::new());
        }
        Self::Respond(group, response)
    }

    /// Returns `Wait` if nothing is left for this controller to remove.
    fn tear_down(workers: Option<(&'a StatefulSet, Reason)>, retained: Vec<&'a Pod>) -> Self {
        if workers.is_none() && retained.is_empty() {
            return Self::Wait;
        }
        Self::TearDown { workers, retained }
    }
}

/// Decides what the group needs. The cases of a group that is going away or is not ours come first.
pub(super) fn assess<'a>(snapshot: &'a GroupSnapshot, timers: &mut Timers) -> Assessment<'a> {
    let all_tombstones = || snapshot.tombstone_uids().collect();
    let lws = match snapshot.owning_lws() {
        // Kubernetes deletes a namespace's pods before anything else in it, so a retained pod that
        // waited for the deletion of its LeaderWorkerSet would block the namespace forever. Test:
        // `exhausted_group_is_finalized_when_its_namespace_terminates`.
        Some(lws) if !lws.meta.is_terminating() && !snapshot.namespace_terminating => lws,
        // The set may be missing only because its watch lags, so the tombstones stay. If it really
        // is deleted, they go with the leader. Test: `tombstone_is_kept_until_the_set_is_cached`.
        _ if snapshot.has_uncached_lws() => {
            return assess_deleted(snapshot, timers).keeping_tombstones();
        }
        _ => return assess_deleted(snapshot, timers).handling(all_tombstones()),
    };
    let abandoned = exhausted::abandoned_pods(snapshot);
    if !abandoned.is_empty() {
        return GroupVerdict::tear_down(None, abandoned).keeping_tombstones();
    }
    // Workers without a leader are about to be garbage collected, or the leader is not cached yet.
    // Test: `workers_without_a_leader_are_ignored`.
    let Some(leader) = &snapshot.leader else {
        let errors = detect::missing_leader_errors(snapshot, lws);
        if errors.is_empty() {
            return GroupVerdict::Wait.handling(all_tombstones());
        }
        return GroupVerdict::Invalid(errors).handling(all_tombstones());
    };
    // A spec that cannot be read justifies no deletion, and neither does a pod that only copies a
    // leader's labels. Tests: `failure_is_handled_once_the_spec_is_decodable_again`,
    // `workers_of_a_terminating_pod_that_only_resembles_a_leader_are_kept`.
    if lws.unsupported.is_undecodable() || !is_leader(lws, &leader.meta) {
        return GroupVerdict::Wait.keeping_tombstones();
    }
    let group = GroupContext::new(snapshot, lws, leader);
    if leader.is_exhausted() {
        let verdict = match exhausted::assess(&group) {
            Ok(Some(next)) => GroupVerdict::Exhausted(group, next),
            Ok(None) => GroupVerdict::Wait,
            Err(error) => GroupVerdict::Invalid(vec![error]),
        };
        return verdict.handling(all_tombstones());
    }
    // The group is already being replaced or removed, so its failures are not counted. Test:
    // `terminating_leader_is_neither_deleted_nor_counted`.
    if leader.meta.is_terminating() {
        let workers = workers_to_stop(snapshot, leader, is_parallel(lws), timers);
        // The worker StatefulSet still owns its claims, and its deletion would take them along. It
        // waits until the LeaderWorkerSet controller has removed that owner. Test:
        // `workers_are_not_terminated_early_while_their_deletion_would_delete_claims`.
        if workers.is_some() && snapshot.endangers_claims {
            timers.requeue(OWNERSHIP_INTERVAL);
            return GroupVerdict::Wait.handling(all_tombstones());
        }
        return GroupVerdict::tear_down(workers, Vec::new()).handling(all_tombstones());
    }
    // Names are reused, so the leader may belong to another workload. Test:
    // `foreign_leader_is_ignored`.
    if !snapshot.is_leader_owned(lws) {
        return GroupVerdict::Wait.keeping_tombstones();
    }
    // Wait for the LeaderWorkerSet controller to fix the ownership of the group's objects. Also
    // wait if the leader's ordinal is beyond the replicas: either the StatefulSet controller is
    // about to delete it, or the cached StatefulSet is stale. Tests:
    // `recreation_waits_until_claims_are_safe_and_orphans_are_adopted`,
    // `leader_gets_workers_only_once_its_ordinal_is_desired`.
    if snapshot.awaits_ownership(lws, leader) || snapshot.is_out_of_range(lws, leader) {
        timers.requeue(OWNERSHIP_INTERVAL);
        return GroupVerdict::Wait.keeping_tombstones();
    }
    assess_live(group, timers)
}

/// Decides about a group whose leader belongs to its LeaderWorkerSet and is not terminating.
///
/// The numbered cases are all the reasons for which this controller recreates a group, in order of
/// precedence:
///
/// - Cases 2, 4 and 5 are failures of a pod, which `restartPolicy: None` ignores.
///   [`respond::choose`] may delay the recreation or exhaust the group instead. Under a
///   `failurePolicy`, cases 4 and 5 only record the failure, and the next reconcile finds it as
///   case 2.
/// - Cases 1, 3, 6 and 7 neither wait nor count as a restart, and apply under every
///   `restartPolicy`. For case 6, the capacity controller chooses the group.
/// - A leader that its kubelet rejects is not counted as a restart either, but has a backoff: in
///   case 1 with Hash identity, and through its replacement in case 2 with Ordinal identity. A
///   rejected worker is case 4. See [`rejection`].
///
/// [`Removal`] has the deletion for each, and the reasons of the LeaderWorkerSet controller.
fn assess_live<'a>(group: GroupContext<'a>, timers: &mut Timers) -> Assessment<'a> {
    // 1. A Hash leader has exited. Its ReplicaSet never deletes it, so its workers would keep
    //    running. If the workload is to blame and the replacement can wait behind a gate, case 4
    //    handles the exit. Otherwise the leader is deleted here, after a backoff if its kubelet
    //    rejected it. Tests: `leader_in_phase_failed_is_deleted`,
    //    `leader_that_ends_with_its_node_is_not_counted`.
    let at_own_revision = GroupContext::new(group.snapshot, group.lws, group.leader).at_revision();
    if group.leader.is_terminal()
        && group.lws.spec.group_identity() == GroupIdentity::Hash
        && !at_own_revision.as_ref().is_ok_and(|group| {
            leader_exit::is_workload_failure(group, group.leader)
                && leader_exit::is_replacement_gated(group)
        })
    {
        let tombstones = group.snapshot.tombstone_uids().collect();
        if let Some(response) = rejection::hash_backoff(&group, timers) {
            return GroupVerdict::respond(group, response).handling(tombstones);
        }
        let cause = PodFailure::new(group.leader, FailureKind::Terminal).cause();
        return GroupVerdict::Recreate(group, Removal::LeaderExited(cause)).handling(tombstones);
    }
    let group = match at_own_revision {
        Ok(group) => group,
        Err(error) => return GroupVerdict::Invalid(vec![error]).keeping_tombstones(),
    };

    // 2. An earlier reconcile recorded a failure, whose evidence may be gone by now. Tests:
    //    `crash_during_the_backoff_of_an_eviction_changes_neither_count_nor_grace_period`,
    //    `recorded_failure_waits_while_the_restart_policy_is_unknown`.
    if group.recreates_on_failure()
        && let Some(recorded) = RecordedFailure::read(group.leader)
    {
        let response = respond::choose(&group, recorded.cause, recorded.action, timers);
        return GroupVerdict::respond(group, response).keeping_tombstones();
    }
    //    If the previous Ordinal leader has exited, this one inherits that failure. Test:
    //    `eviction_by_the_kubelet_has_the_same_outcome_on_every_rank`.
    match leader_exit::inherited(&group, timers) {
        Some(Inherited::Failure(failure)) => {
            return GroupVerdict::Record(group, failure).keeping_tombstones();
        }
        Some(Inherited::Restart(counts)) => {
            timers.requeue(COUNTED_DELAY);
            return GroupVerdict::CountRestart(group, counts).keeping_tombstones();
        }
        None => {}
    }

    // 3. A pod has been on a lost node for `failurePolicy.nodeLost.afterSeconds`, or such a node
    //    explains a failure. This precedes 4, because the crashes that a lost node causes in the
    //    other pods must not count as restarts. Test:
    //    `pod_that_crashes_after_the_loss_uses_no_restart_limit`.
    let detection = detect::detect(&group);
    let handled = detection.handled_tombstones;
    if let Some(lost) = node_loss::lost_member(&group, detection.failed.is_some(), timers) {
        return GroupVerdict::Recreate(group, lost.removal()).handling(handled);
    }

    // 4. A container restarted, a worker was deleted or a Hash leader exited, now or before a
    //    backoff, and no rule of `failurePolicy` ignores it. `RecreateGroupAfterStart` postpones a
    //    restart until the group has started, and forgives the retries of init containers until
    //    then.
    if let Some(failure) = detection.failed {
        // A worker was evicted, and the group is serving again with its replacement. The group
        // stays until its budget has room, because many groups can be in that state at once. Test:
        // `whole_group_is_evicted_until_the_budget_allows_it`.
        if detection.is_only_evicted && group.snapshot.is_evictable {
            timers.requeue(EVICTION_INTERVAL);
            let removal = Removal::WorkerReplaced(failure.cause());
            return GroupVerdict::Recreate(group, removal).handling(handled);
        }
        return assess_failure(group, failure, handled, timers);
    }

    // 5. A pod has not become ready, or has stayed unready, within a deadline of `failurePolicy`.
    //    Groups that miss the same deadline together are recreated one after another. Test:
    //    `quarter_of_the_groups_is_recreated_in_each_period`.
    let mut delayed_since = None;
    if let Some((failure, since)) = detect::exceeded_deadline(&group, timers) {
        if let Some(pacing) = &group.snapshot.pacing
            && let Some(delay) = pacing.delay(group.leader, since, timers.now)
        {
            timers.requeue(delay);
            delayed_since = Some(since);
        } else {
            return assess_failure(group, failure, handled, timers);
        }
    }

    // 6. The group yields, because it is partial beyond `capacityPolicy.schedulingDeadlineSeconds`,
    //    or cannot serve and has room that another one needs.
    if let Some(removal) = due_reclaim(&group, timers.now) {
        return GroupVerdict::Recreate(group, removal).handling(handled);
    }

    // 7. The workers wait in another gang than their leader, so neither can become complete. Test:
    //    `group_whose_leader_and_workers_join_different_gangs_is_recreated`.
    let children = children::assess(&group, timers);
    if matches!(children.workers, Workers::InAnotherGang) {
        return GroupVerdict::Recreate(group, Removal::SplitGang).handling(handled);
    }

    if detection.needs_recheck {
        timers.requeue(RECHECK_INTERVAL);
    }
    let unready = sync::unready_record(&group, delayed_since, timers.now);
    let sync = sync::assess(&group, children, unready, detection.postponed);
    GroupVerdict::Keep(group, Box::new(sync)).handling(handled)
}

/// Returns the yield that the status of the LeaderWorkerSet asks for, unless the group has found
/// room or may not yield for another reason by now.
// Tests: `group_is_kept_if_the_yield_no_longer_applies`,
// `group_does_not_give_way_unless_it_is_told_to_and_still_cannot_serve`.
fn due_reclaim<'a>(group: &GroupContext<'a>, now: Timestamp) -> Option<Removal<'a>> {
    let entry = reclaims::due(group.lws, &group.leader.meta, now)?;
    let pods = group.snapshot.pods_with_index.iter();
    let members = Members {
        leader: group.leader.clone(),
        workers: pods.filter(|pod| group.has_worker(pod)).cloned().collect(),
    };
    if !members.is_reclaimable(group.lws) {
        if !group.snapshot.cannot_serve || !members.may_be_recreated_for_capacity() {
            return None;
        }
        return Some(Removal::ReclaimNonServing {
            unready: group
                .members()
                .find(|pod| !pod.containers_ready)
                .unwrap_or(group.leader),
            waiting: entry.competitor.as_deref()?,
        });
    }
    let mut pods = group.members();
    let unscheduled = match pods.find(|pod| pod.is_unschedulable() || pod.lacks_claim()) {
        Some(pod) => UnscheduledPart::Pod(pod),
        None => UnscheduledPart::WorkerOf(group.snapshot.owned_worker_sts()?),
    };
    let purpose = match entry.competitor.as_deref() {
        Some(leader) => ReclaimPurpose::Competitor(leader),
        None if colocation_topology(group.lws, group.leader).is_some() => {
            ReclaimPurpose::OtherDomain
        }
        None => ReclaimPurpose::OtherWorkloads,
    };
    Some(Removal::Reclaim(unscheduled, purpose))
}

/// Decides about a failure that no earlier reconcile has recorded.
fn assess_failure<'a>(
    group: GroupContext<'a>,
    failure: PodFailure<'a>,
    mut handled_tombstones: Vec<Uid>,
    timers: &mut Timers,
) -> Assessment<'a> {
    // Under a failure policy, the response can take many writes that destroy the evidence, so the
    // failure is stored first. An eviction is stored too, or it would count as a restart after a
    // backoff. A pending recreation is already stored. Tests:
    // `crash_during_the_backoff_of_an_eviction_changes_neither_count_nor_grace_period`,
    // `backoff_that_predates_the_policy_ends_without_a_recorded_failure`.
    let needs_record =
        group.failure_policy().is_some() || failure.action != FailureAction::default();
    if needs_record && failure.kind != FailureKind::RecreatePending {
        return GroupVerdict::Record(group, failure).handling(handled_tombstones);
    }
    let response = respond::choose(&group, failure.cause(), failure.action, timers);
    // After an error, the tombstone is the only evidence that the next attempt has. Test:
    // `tombstone_is_kept_while_recreation_fails`.
    if !matches!(response, Response::InvalidCounts(_)) {
        let tombstones = group.snapshot.tombstone_uids();
        handled_tombstones.extend(tombstones.filter(|uid| *uid == failure.pod.meta.uid));
    }
    GroupVerdict::respond(group, response).handling(handled_tombstones)
}

/// Decides about a group whose LeaderWorkerSet or namespace is being deleted or is gone.
fn assess_deleted<'a>(snapshot: &'a GroupSnapshot, timers: &mut Timers) -> GroupVerdict<'a> {
    let retained = exhausted::retained_pods(snapshot);
    let Some(leader) = &snapshot.leader else {
        return GroupVerdict::tear_down(None, retained);
    };
    // If the group is exhausted, only its finalizers are removed, even under `Parallel`
    // termination. Its leader is deleted in the foreground, which already stops the workers. Test:
    // `parallel_policy_skips_exhausted_groups`.
    if leader.is_exhausted() {
        return GroupVerdict::tear_down(None, retained);
    }
    let by_spec = snapshot.owning_lws().is_some_and(|lws| is_parallel(lws));
    // The leader has a copy of the policy, which outlives the LeaderWorkerSet. Test:
    // `termination_annotation_of_the_leader_applies_once_the_lws_is_gone`.
    let by_annotation = state::has_parallel_termination(&leader.meta.annotations);
    let workers = match workers_to_stop(snapshot, leader, by_spec || by_annotation, timers) {
        // Test: `workers_of_an_overdue_leader_stay_if_their_deletion_is_unsafe_or_needless`.
        Some((_, Reason::LeaderStuck)) if snapshot.endangers_claims => None,
        workers => workers,
    };
    GroupVerdict::tear_down(workers, retained)
}

/// Returns the worker StatefulSet of a terminating leader, if it must not wait until the leader is
/// gone. `Sequential` termination waits for the leader's containers, not for its object.
// Test: `sequential_policy_waits_for_the_containers_of_the_leader_but_not_for_its_object`.
fn workers_to_stop<'a>(
    snapshot: &'a GroupSnapshot,
    leader: &Pod,
    is_parallel: bool,
    timers: &mut Timers,
) -> Option<(&'a StatefulSet, Reason)> {
    let sts = snapshot.worker_sts_awaiting_collection()?;
    if is_parallel {
        return Some((sts, Reason::ParallelTermination));
    }
    // A kubelet keeps an exited pod until it has cleaned up, which a stuck volume can prevent. A
    // foreground deletion already stops the workers.
    let awaits_kubelet = leader.is_terminal() && !leader.meta.has_finalizer(FOREGROUND_FINALIZER);
    if awaits_kubelet || leader.is_held_by_finalizer() {
        return Some((sts, Reason::LeaderExited));
    }
    // On a lost node the leader may still serve, so `node_loss` decides with its own guards. Test:
    // `workers_of_an_overdue_leader_stay_if_their_deletion_is_unsafe_or_needless`.
    if snapshot.lost_nodes.get(leader).is_some() || leader.meta.has_finalizer(FOREGROUND_FINALIZER)
    {
        return None;
    }
    if timers.has_expired(snapshot.leader_stuck_at?, SignedDuration::ZERO) {
        return Some((sts, Reason::LeaderStuck));
    }
    None
}

fn is_parallel(lws: &Lws) -> bool {
    match lws.spec.pod_termination_policy() {
        PodTerminationPolicy::Sequential => false,
        PodTerminationPolicy::Parallel => true,
    }
}
