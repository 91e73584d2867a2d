//! Decides what to do with a group. [`assess_live`] lists every reason to recreate a group.

use std::time::Duration;

use jiff::Timestamp;
use lws_api::failure::FailureAction;
use lws_api::leaderworkerset::PodTerminationPolicy;
use lws_model::membership::is_leader;
use lws_model::state::{RestartCounts, reclaims};
use lws_model::{
    FOREGROUND_FINALIZER, FailureKind, Group, Lws, Pod, StatefulSet, Timers, Uid, state,
};
use lws_plan::events::Action;
use lws_plan::{PlanError, Reason, RecordedFailure};
use lws_policies::hash_leaders::LeaderCounts;
use lws_policies::removal::{
    Purpose, ReclaimPurpose, Removal, UnscheduledPart, check, may_take_capacity,
};
use lws_resources::affinity::colocation_topology;

use super::children::{self, Workers};
use super::context::GroupContext;
use super::detect::{self, Detection};
use super::exhausted::{self, Exhausted};
use super::failure::PodFailure;
use super::leader_exit::{self, Inherited, counts_exit};
use super::respond::{self, Response};
use super::snapshot::GroupSnapshot;
use super::sync::{self, GroupSync};
use super::{node_loss, rejection};

/// How often to recheck a failed group that `RecreateGroupAfterStart` keeps until all its pods have
/// started.
const RECHECK_INTERVAL: Duration = Duration::from_secs(10);
/// How often to recheck a group while another controller has yet to update the owners of its
/// objects.
const OWNERSHIP_INTERVAL: Duration = Duration::from_secs(1);
/// The requeue delay after storing the restart counts. A requeue is needed because they are stored
/// on the LeaderWorkerSet, and that write triggers no reconcile of a running group.
const COUNTED_DELAY: Duration = Duration::from_millis(10);
/// How often to retry an eviction that the API server refuses. `kubectl drain` uses the same
/// interval.
const EVICTION_INTERVAL: Duration = Duration::from_secs(5);

/// The action to take on a group in this reconcile.
pub(super) enum GroupVerdict<'a> {
    /// Do nothing, because another controller or the user has to act first.
    Wait,
    /// Stored objects are malformed, and the group is left as it is.
    Invalid(Vec<PlanError>),
    /// Delete the group's workers or remove finalizers from its pods. This happens while the group
    /// is being deleted, and during a restart backoff.
    TearDown {
        /// The worker StatefulSet to delete now instead of waiting for the garbage collector, and
        /// the reason.
        workers: Option<(&'a StatefulSet, Reason)>,
        /// The pods from which to remove the exhausted-group finalizer, in order.
        retained: Vec<&'a Pod>,
    },
    /// Stop a group that may not restart again, or remove its finalizers so that it can be
    /// replaced.
    Exhausted(GroupContext<'a>, Exhausted<'a>),
    /// Store a failure in an annotation on the leader. The next reconcile responds to it.
    StoreFailure(GroupContext<'a>, PodFailure<'a>),
    /// Count the exit of the group's previous leader as a restart. The new leader is kept.
    CountRestart(GroupContext<'a>, RestartCounts),
    /// Carry out the response that `maxGroupRestarts` and `restartBackoff` selected for a pod
    /// failure.
    Respond(GroupContext<'a>, Response),
    /// Recreate the group regardless of `maxGroupRestarts` and `restartBackoff`.
    Recreate(GroupContext<'a>, Removal<'a>),
    /// Keep the group's pods, and create any objects that the group lacks.
    Keep(GroupContext<'a>, Box<GroupSync<'a>>),
}

/// The action to take on a group, and the deleted pods that the cache can forget afterward.
pub(super) struct Assessment<'a> {
    pub verdict: GroupVerdict<'a>,
    /// The UIDs of the deleted pods whose tombstones (cached last states) are no longer needed.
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

    /// Returns `Respond`, or `TearDown` if the workers must be deleted during the restart backoff.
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

    /// Returns `TearDown`, or `Wait` if there are no workers to delete and no finalizers to remove.
    fn tear_down(workers: Option<(&'a StatefulSet, Reason)>, retained: Vec<&'a Pod>) -> Self {
        if workers.is_none() && retained.is_empty() {
            return Self::Wait;
        }
        Self::TearDown { workers, retained }
    }
}

/// Decides what to do with a group. Handles groups that are being deleted, may not restart again or
/// belong to another workload, and passes all others to [`assess_live`].
pub(super) fn assess<'a>(snapshot: &'a GroupSnapshot, timers: &Timers) -> Assessment<'a> {
    let all_tombstones = || snapshot.tombstone_uids().collect();
    let lws = match snapshot.owning_lws() {
        // Treat a terminating namespace like a deleted set. Kubernetes deletes a namespace's pods
        // first, so a pod finalizer that waited for the set's deletion would block the namespace
        // forever.
        // Test: `exhausted_group_is_finalized_when_its_namespace_terminates`.
        Some(lws) if !lws.meta.is_terminating() && !snapshot.namespace_terminating => lws,
        // The LeaderWorkerSet may be missing only because its watch lags, so the cache must keep
        // remembering the deleted workers. If the set is really gone, they are forgotten when the
        // leader is deleted.
        // Test: `tombstone_is_kept_until_the_set_is_cached`.
        _ if snapshot.has_uncached_lws() => {
            return assess_deleted(snapshot, timers).keeping_tombstones();
        }
        _ => return assess_deleted(snapshot, timers).handling(all_tombstones()),
    };
    let abandoned = exhausted::abandoned_pods(snapshot);
    if !abandoned.is_empty() {
        return GroupVerdict::tear_down(None, abandoned).keeping_tombstones();
    }
    // Leave workers without a leader alone. Either the garbage collector is about to delete them,
    // or the leader is not cached yet.
    // Test: `workers_without_a_leader_are_ignored`.
    let Some(leader) = &snapshot.leader else {
        let errors = detect::missing_leader_errors(snapshot, lws);
        if errors.is_empty() {
            return GroupVerdict::Wait.handling(all_tombstones());
        }
        return GroupVerdict::Invalid(errors).handling(all_tombstones());
    };
    // Delete nothing if the spec cannot be decoded, or if the pod only has a leader's labels
    // without being a leader of this set.
    // Tests: `failure_is_handled_once_the_spec_is_decodable_again`,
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
    // The group is already being replaced or removed, so its failures are not counted.
    // Test: `terminating_leader_is_neither_deleted_nor_counted`.
    if leader.meta.is_terminating() {
        let workers = workers_to_stop(snapshot, leader, is_parallel(lws), timers);
        // If the worker StatefulSet still owns PersistentVolumeClaims, deleting it would delete
        // them too. Wait until the LeaderWorkerSet controller has removed that owner reference.
        // Test: `workers_are_not_terminated_early_while_their_deletion_would_delete_claims`.
        if workers.is_some() && snapshot.endangers_claims {
            timers.requeue(OWNERSHIP_INTERVAL);
            return GroupVerdict::Wait.handling(all_tombstones());
        }
        return GroupVerdict::tear_down(workers, Vec::new()).handling(all_tombstones());
    }
    // Ignore a leader that this set's workload does not own. Names are reused, so it may belong to
    // another workload.
    // Test: `foreign_leader_is_ignored`.
    if !snapshot.is_leader_owned(lws) {
        return GroupVerdict::Wait.keeping_tombstones();
    }
    // Wait for the LeaderWorkerSet controller to fix the ownership of the group's objects. Also
    // wait if the leader's ordinal is beyond the replicas: either the StatefulSet controller is
    // about to delete it, or the cached StatefulSet is stale.
    // Tests: `recreation_waits_until_claims_are_safe_and_orphans_are_adopted`,
    // `leader_gets_workers_only_once_its_ordinal_is_desired`.
    if snapshot.awaits_ownership(lws, leader) || snapshot.is_out_of_range(lws, leader) {
        timers.requeue(OWNERSHIP_INTERVAL);
        return GroupVerdict::Wait.keeping_tombstones();
    }
    let assessment = assess_live(group, timers);
    match (check(Purpose::Automatic, leader), &assessment.verdict) {
        (Ok(()), _) | (_, GroupVerdict::Keep(..) | GroupVerdict::Invalid(_)) => assessment,
        // Keep the deleted pods, so that their failure counts once the group is unfrozen.
        (Err(_), _) => {
            assess_frozen(GroupContext::new(snapshot, lws, leader), timers).keeping_tombstones()
        }
    }
}

/// Keeps a frozen group that would otherwise be recreated, and reports that. A ReplicaSet never
/// deletes an exited leader, so lws does if a rollout or a scale-down has taken its replica.
// Tests: `frozen_group_is_kept_and_its_failure_counts_once_it_is_unfrozen`,
// `exited_hash_leader_is_removed_with_its_replica_although_it_is_frozen`.
fn assess_frozen<'a>(group: GroupContext<'a>, timers: &Timers) -> GroupVerdict<'a> {
    if let Some(replica_set) = &group.snapshot.replica_set
        && group.has_exited_hash_leader()
    {
        let leaders = group.snapshot.leaders.iter();
        let others = leaders
            .filter(|it| it.meta.is_controlled_by(&replica_set.meta.uid) && !it.is_terminal());
        if i32::try_from(LeaderCounts::from_leaders(others).occupied())
            .is_ok_and(|it| it >= replica_set.replicas)
        {
            return GroupVerdict::Recreate(group, Removal::ExitedSurplus);
        }
    }
    let group = match group.at_revision() {
        Ok(group) => group,
        Err(error) => return GroupVerdict::Invalid(vec![error]),
    };
    let (index, name) = (group.index(), &group.leader.key().name);
    let note = format!("Group {index} is not recreated, because its leader pod {name} is frozen");
    let event = group.event("GroupFrozen", Action::Update, note);
    let unready = sync::unready_record(&group, None, timers.now);
    let sync = sync::assess(
        &group,
        children::assess(&group, timers),
        unready,
        Some(event),
    );
    GroupVerdict::Keep(group, Box::new(sync))
}

/// Decides whether to recreate a group whose leader belongs to its set and is not terminating.
///
/// These are all the reasons to recreate a group, in order of precedence:
///
/// 1. With Hash identity, the leader exited, and that [does not count as a restart](counts_exit).
/// 2. An earlier reconcile stored a failure on the leader.
/// 3. With Ordinal identity, the previous leader exited.
/// 4. A node is lost ([`assess_pods`]).
/// 5. A container restarted, or a pod was deleted or exited ([`assess_pods`]).
/// 6. A pod missed a deadline ([`assess_pods`]).
/// 7. lws frees the group's capacity for other groups ([`assess_scheduling`]).
/// 8. The leader and the workers are in different PodGroups ([`assess_scheduling`]).
///
/// For 2, 3, 5 and 6, `restartBackoff` can delay the recreation, and `maxGroupRestarts` or
/// `restartPolicy: None` can prevent it. For 1, the backoff applies if a kubelet refused to run the
/// leader. [`Removal`] defines how each deletion is carried out.
fn assess_live<'a>(group: GroupContext<'a>, timers: &Timers) -> Assessment<'a> {
    let at_own_revision = GroupContext::new(group.snapshot, group.lws, group.leader).at_revision();
    if group.has_exited_hash_leader() && !at_own_revision.as_ref().is_ok_and(counts_exit) {
        let tombstones = group.snapshot.tombstone_uids().collect();
        return assess_exited_leader(group, timers).handling(tombstones);
    }
    let group = match at_own_revision {
        Ok(group) => group,
        Err(error) => return GroupVerdict::Invalid(vec![error]).keeping_tombstones(),
    };

    // If an earlier reconcile stored a failure on the leader, respond to that failure. The pod
    // that failed may be gone by now.
    // Tests: `crash_during_the_backoff_of_an_eviction_changes_neither_count_nor_grace_period`,
    // `recorded_failure_waits_while_the_restart_policy_is_unknown`.
    if group.recreates_on_failure()
        && let Some(recorded) = RecordedFailure::read(group.leader)
    {
        let response = respond::choose(&group, recorded.cause, recorded.action, timers);
        return GroupVerdict::respond(group, response).keeping_tombstones();
    }

    // With Ordinal identity, the StatefulSet replaces an exited leader at once. So apply the
    // previous leader's failure, if any, to this leader.
    // Test: `eviction_by_the_kubelet_has_the_same_outcome_on_every_rank`.
    match leader_exit::inherited(&group, timers) {
        Some(Inherited::Failure(failure)) => {
            GroupVerdict::StoreFailure(group, failure).keeping_tombstones()
        }
        Some(Inherited::Restart(counts)) => {
            timers.requeue(COUNTED_DELAY);
            GroupVerdict::CountRestart(group, counts).keeping_tombstones()
        }
        None => assess_pods(group, timers),
    }
}

/// Recreates a group with Hash identity whose leader has exited, without counting a restart. The
/// ReplicaSet never deletes an exited pod, so the workers would otherwise keep running. If a
/// kubelet refused to run the leader, this first waits for the restart backoff.
// Tests: `leader_in_phase_failed_is_deleted`, `leader_that_ends_with_its_node_is_not_counted`.
fn assess_exited_leader<'a>(group: GroupContext<'a>, timers: &Timers) -> GroupVerdict<'a> {
    if let Some(response) = rejection::hash_backoff(&group, timers) {
        return GroupVerdict::respond(group, response);
    }
    let cause = PodFailure::new(group.leader, FailureKind::Terminated).cause();
    GroupVerdict::Recreate(group, Removal::LeaderExited(cause))
}

/// Checks the group's pods for a lost node, a failure and a missed deadline, in that order. If none
/// of these recreates the group now, [`assess_scheduling`] decides.
fn assess_pods<'a>(group: GroupContext<'a>, timers: &Timers) -> Assessment<'a> {
    let mut detection = detect::detect(&group);
    let handled = std::mem::take(&mut detection.handled_tombstones);

    // Check for a lost node first, because the crashes that it causes in the other pods must not
    // count as restarts.
    // Test: `pod_that_crashes_after_the_loss_uses_no_restart_limit`.
    if let Some(lost) = node_loss::lost_member(&group, detection.failed.is_some(), timers) {
        return GroupVerdict::Recreate(group, lost.removal()).handling(handled);
    }

    if let Some(failure) = detection.failed {
        // The release of an extra group deletes its workers first, which is no failure.
        // Test: `deleted_worker_of_a_released_group_is_no_failure`.
        if timers.is_before(group.snapshot.released_until) {
            return GroupVerdict::Wait.handling(handled);
        }
        // If a worker was evicted and the group serves again with its replacement, evict the leader
        // instead of deleting it. The disruption budget then limits how many such groups go down.
        // Test: `whole_group_is_evicted_until_the_budget_allows_it`.
        if detection.is_only_evicted && group.snapshot.is_evictable {
            timers.requeue(EVICTION_INTERVAL);
            let removal = Removal::WorkerReplaced(failure.cause());
            return GroupVerdict::Recreate(group, removal).handling(handled);
        }
        return assess_failure(group, failure, handled, timers);
    }

    // A missed startup or unready deadline is a failure too. If several groups miss it together,
    // they are recreated one after another, so this group may have to wait.
    // Test: `quarter_of_the_groups_is_recreated_in_each_period`.
    let mut delayed_since = None;
    if let Some((failure, since)) = detect::exceeded_deadline(&group, timers) {
        let pacing = group.snapshot.pacing.as_ref();
        let Some(delay) = pacing.and_then(|it| it.delay(group.leader, since, timers.now)) else {
            return assess_failure(group, failure, handled, timers);
        };
        timers.requeue(delay);
        delayed_since = Some(since);
    }
    assess_scheduling(group, &detection, delayed_since, timers).handling(handled)
}

/// Recreates the group if other groups need its capacity, or if its leader and workers are in
/// different PodGroups. Otherwise keeps it. `delayed_since` is set if the group has missed a
/// deadline, but other groups are recreated first.
fn assess_scheduling<'a>(
    group: GroupContext<'a>,
    detection: &Detection<'_>,
    delayed_since: Option<Timestamp>,
    timers: &Timers,
) -> GroupVerdict<'a> {
    if let Some(removal) = due_reclaim(&group, timers.now) {
        return GroupVerdict::Recreate(group, removal);
    }

    // If the workers are in a different PodGroup from their leader, neither PodGroup can become
    // complete, so recreate the group.
    // Test: `group_whose_leader_and_workers_join_different_gangs_is_recreated`.
    let children = children::assess(&group, timers);
    if matches!(children.workers, Workers::InAnotherGang) {
        return GroupVerdict::Recreate(group, Removal::SplitGang);
    }

    if detection.needs_recheck {
        timers.requeue(RECHECK_INTERVAL);
    }
    let unready = sync::unready_record(&group, delayed_since, timers.now);
    let event = sync::unschedulable_member(&group).filter(|_| detection.postponed);
    let sync = sync::assess(&group, children, unready, event);
    GroupVerdict::Keep(group, Box::new(sync))
}

/// Returns the removal of the group if `status.reclaims` lists it for deletion, so that other
/// groups can use its capacity. Returns `None` if the deletion is no longer justified, for example
/// because the group has been scheduled since.
// Tests: `group_is_kept_if_the_reclaim_no_longer_applies`,
// `group_is_reclaimed_only_if_it_is_selected_and_still_cannot_serve`.
fn due_reclaim<'a>(group: &GroupContext<'a>, now: Timestamp) -> Option<Removal<'a>> {
    let entry = reclaims::due(group.lws, &group.leader.meta, now)?;
    let pods = group.snapshot.pods_with_index.iter();
    let workers = pods.filter(|pod| group.has_worker(pod)).cloned().collect();
    let members = Group::of_pods(group.lws, group.leader.clone(), workers);
    if !(members.holds_unused_capacity(group.lws) && may_take_capacity(group.lws, &members, true)) {
        if !group.snapshot.cannot_serve {
            return None;
        }
        return Some(Removal::ReclaimNonServing {
            unready: group
                .members()
                .find(|pod| !pod.containers_ready)
                .unwrap_or(group.leader),
            other_roles: &group.snapshot.unready_in_unusable_roles,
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

/// Decides how to respond to a newly detected pod failure: either stores it on the leader, or acts
/// on it at once.
fn assess_failure<'a>(
    group: GroupContext<'a>,
    failure: PodFailure<'a>,
    mut handled_tombstones: Vec<Uid>,
    timers: &Timers,
) -> Assessment<'a> {
    // Store the failure on the leader before responding, unless the restart backoff has already
    // begun. With a `failurePolicy`, the response may delete the pods that show the cause. An
    // eviction is always stored, because lws would otherwise forget it during the backoff and count
    // a restart.
    // Tests: `crash_during_the_backoff_of_an_eviction_changes_neither_count_nor_grace_period`,
    // `backoff_that_predates_the_policy_ends_without_a_recorded_failure`.
    let needs_record =
        group.failure_policy().is_some() || failure.action != FailureAction::default();
    if needs_record && failure.kind != FailureKind::BackoffEnded {
        return GroupVerdict::StoreFailure(group, failure).handling(handled_tombstones);
    }
    let response = respond::choose(&group, failure.cause(), failure.action, timers);
    // Let the cache forget the deleted pod, unless malformed restart counts block the recreation.
    // In that case, the retry needs the cached pod to detect the failure again.
    // Test: `tombstone_is_kept_while_recreation_fails`.
    if !matches!(response, Response::InvalidCounts(_)) {
        let tombstones = group.snapshot.tombstone_uids();
        handled_tombstones.extend(tombstones.filter(|uid| *uid == failure.pod.meta.uid));
    }
    GroupVerdict::respond(group, response).handling(handled_tombstones)
}

/// Decides what to do with a group whose LeaderWorkerSet or namespace is terminating or gone.
fn assess_deleted<'a>(snapshot: &'a GroupSnapshot, timers: &Timers) -> GroupVerdict<'a> {
    let retained = exhausted::retained_pods(snapshot);
    let Some(leader) = &snapshot.leader else {
        return GroupVerdict::tear_down(None, retained);
    };
    // For an exhausted group (one that may not restart again), only remove the finalizers, even
    // with `podTerminationPolicy: Parallel`. Its leader was deleted in the foreground, which
    // already stops the workers.
    // Test: `parallel_policy_skips_exhausted_groups`.
    if leader.is_exhausted() {
        return GroupVerdict::tear_down(None, retained);
    }
    let by_spec = snapshot.owning_lws().is_some_and(|lws| is_parallel(lws));
    // Also read `podTerminationPolicy` from the leader's annotation, because the LeaderWorkerSet
    // may be gone.
    // Test: `termination_annotation_of_the_leader_applies_once_the_lws_is_gone`.
    let by_annotation = state::has_parallel_termination(&leader.meta.annotations);
    let workers = match workers_to_stop(snapshot, leader, by_spec || by_annotation, timers) {
        // Keep the workers of a stuck leader if deleting them would delete PersistentVolumeClaims.
        // Test: `workers_of_an_overdue_leader_stay_if_their_deletion_is_unsafe_or_needless`.
        Some((_, Reason::LeaderStuck)) if snapshot.endangers_claims => None,
        workers => workers,
    };
    GroupVerdict::tear_down(workers, retained)
}

/// Returns the worker StatefulSet of a terminating leader if it should be deleted now, and the
/// reason. With `Parallel` termination, that is at once. With `Sequential`, it is once the leader
/// has exited or is stuck, even if the pod object remains.
// Test: `sequential_policy_waits_for_the_containers_of_the_leader_but_not_for_its_object`.
fn workers_to_stop<'a>(
    snapshot: &'a GroupSnapshot,
    leader: &Pod,
    is_parallel: bool,
    timers: &Timers,
) -> Option<(&'a StatefulSet, Reason)> {
    let sts = snapshot.worker_sts_awaiting_collection()?;
    if is_parallel {
        return Some((sts, Reason::ParallelTermination));
    }
    // Stop the workers once the leader has exited. Its pod object can remain for long, for example
    // if a volume cannot be unmounted. A foreground deletion already stops the workers.
    let awaits_kubelet = leader.is_terminal() && !leader.meta.has_finalizer(FOREGROUND_FINALIZER);
    if awaits_kubelet || leader.is_held_by_finalizer() {
        return Some((sts, Reason::LeaderExited));
    }
    // Leave a leader on a lost node to `node_loss`, which takes extra precautions because the pod
    // may still be serving.
    // Test: `workers_of_an_overdue_leader_stay_if_their_deletion_is_unsafe_or_needless`.
    if snapshot.lost_nodes.get(leader).is_some() || leader.meta.has_finalizer(FOREGROUND_FINALIZER)
    {
        return None;
    }
    if timers.has_passed(snapshot.leader_stuck_at) {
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
