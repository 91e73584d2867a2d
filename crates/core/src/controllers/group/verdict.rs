//! Decides what a group needs. [`assess_live`] lists every reason for which it is recreated.

use std::time::Duration;

use lws_api::leaderworkerset::{GroupIdentity, PodTerminationPolicy};

use super::children::{self, Children, Workers};
use super::context::GroupContext;
use super::detect::{self, FailureKind, PodFailure};
use super::exhausted::{self, Exhausted};
use super::recorded_failure::RecordedFailure;
use super::recreate::Recreation;
use super::respond::{self, Response};
use super::snapshot::GroupSnapshot;
use super::timers::Timers;
use super::{deadlines, node_loss};
use crate::model::membership::is_leader;
use crate::model::{Lws, Pod, StatefulSet, Uid, state};
use crate::plan::{PlanError, PodFailureCause};

/// The interval at which the failure of a group that is still starting is checked again.
const RECHECK_INTERVAL: Duration = Duration::from_secs(10);
/// The interval at which a group is checked again while its ownership is unclear.
const OWNERSHIP_INTERVAL: Duration = Duration::from_secs(1);

/// The action to take on a group in this reconcile.
pub(super) enum Verdict<'a> {
    /// Another controller or the user has to act first.
    Wait,
    /// Stored objects are malformed, and the group is left as it is.
    Invalid(Vec<PlanError>),
    /// The group is going away, and this controller has a part in that.
    TearDown {
        /// The StatefulSet to delete now, so that the workers terminate together with their leader.
        workers: Option<&'a StatefulSet>,
        /// The pods whose finalizer is removed, in that order.
        retained: Vec<&'a Pod>,
    },
    /// An exhausted group is stopped or released.
    Exhausted(GroupContext<'a>, Exhausted<'a>),
    /// A failure is stored on the leader, and the next reconcile responds to it.
    Record(GroupContext<'a>, PodFailure<'a>),
    /// A pod failed, and the restart budget and the backoff have selected the response.
    Respond(GroupContext<'a>, Response),
    /// The group is recreated regardless of the restart budget and the backoff.
    Recreate(GroupContext<'a>, Recreation<'a>),
    /// The group keeps its pods, and gets the objects that it lacks.
    Keep {
        group: GroupContext<'a>,
        children: Children,
        /// A pod has failed, but the group has not started, so the failure does not count yet.
        has_postponed_failure: bool,
    },
}

/// A verdict, and the tombstones that need no further attention once it is carried out.
pub(super) struct Assessment<'a> {
    pub verdict: Verdict<'a>,
    /// Pod UIDs.
    pub handled_tombstones: Vec<Uid>,
}

impl<'a> Verdict<'a> {
    fn handling(self, handled_tombstones: Vec<Uid>) -> Assessment<'a> {
        Assessment {
            verdict: self,
            handled_tombstones,
        }
    }

    fn keeping_tombstones(self) -> Assessment<'a> {
        self.handling(Vec::new())
    }

    fn tear_down(workers: Option<&'a StatefulSet>, retained: Vec<&'a Pod>) -> Self {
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
        // waited for the deletion of its LeaderWorkerSet would block the namespace forever.
        Some(lws) if !lws.meta.is_terminating() && !snapshot.namespace_terminating => lws,
        _ => return assess_deleted(snapshot).handling(all_tombstones()),
    };
    let abandoned = exhausted::abandoned_pods(snapshot);
    if !abandoned.is_empty() {
        return Verdict::tear_down(None, abandoned).keeping_tombstones();
    }
    // Workers without a leader are about to be garbage collected, or the leader is not cached yet.
    let Some(leader) = &snapshot.leader else {
        let errors = detect::missing_leader_errors(snapshot, lws);
        if errors.is_empty() {
            return Verdict::Wait.handling(all_tombstones());
        }
        return Verdict::Invalid(errors).handling(all_tombstones());
    };
    if lws.unsupported.is_undecodable() || !is_leader(lws, &leader.meta) {
        return Verdict::Wait.keeping_tombstones();
    }
    let group = GroupContext::new(snapshot, lws, leader);
    if leader.is_exhausted() {
        let verdict = match exhausted::assess(&group) {
            Ok(Some(next)) => Verdict::Exhausted(group, next),
            Ok(None) => Verdict::Wait,
            Err(error) => Verdict::Invalid(vec![error]),
        };
        return verdict.handling(all_tombstones());
    }
    // The group is already being replaced or removed, so its failures are not counted.
    if leader.meta.is_terminating() {
        if !is_parallel(lws) {
            return Verdict::Wait.handling(all_tombstones());
        }
        let workers = snapshot.worker_sts_awaiting_collection();
        return Verdict::tear_down(workers, Vec::new()).handling(all_tombstones());
    }
    if !snapshot.is_leader_owned(lws) {
        return Verdict::Wait.keeping_tombstones();
    }
    // Wait for the LeaderWorkerSet controller to fix the ownership of the group's objects. Also
    // wait if the leader's ordinal is beyond the replicas: either the StatefulSet controller is
    // about to delete it, or the cached StatefulSet is stale.
    if snapshot.awaits_ownership(lws, leader) || snapshot.is_out_of_range(lws, leader) {
        timers.requeue(OWNERSHIP_INTERVAL);
        return Verdict::Wait.keeping_tombstones();
    }
    assess_live(group, timers)
}

/// Decides about a group whose leader belongs to its LeaderWorkerSet and is not terminating.
///
/// The numbered cases are all the reasons for which this controller recreates a group, in order of
/// precedence. Rollouts and evictions replace groups too, but they are not failures.
fn assess_live<'a>(group: GroupContext<'a>, timers: &mut Timers) -> Assessment<'a> {
    // 1. A Hash leader has exited for good.
    if group.leader.is_terminal() && group.lws.spec.group_identity() == GroupIdentity::Hash {
        let tombstones = group.snapshot.tombstone_uids().collect();
        return Verdict::Recreate(group, Recreation::LeaderTerminated).handling(tombstones);
    }
    let group = match group.at_revision() {
        Ok(group) => group,
        Err(error) => return Verdict::Invalid(vec![error]).keeping_tombstones(),
    };

    // 2. An earlier reconcile recorded a failure, whose evidence may be gone by now.
    if group.recreates_on_failure()
        && let Some(recorded) = RecordedFailure::read(group.leader)
    {
        let response = respond::choose(&group, recorded.cause, recorded.action, timers);
        return Verdict::Respond(group, response).keeping_tombstones();
    }

    // 3. A pod is on a lost node. This precedes 4, because the crashes that a lost node causes in
    //    the other pods must not count as restarts.
    let detection = detect::detect(&group);
    let handled = detection.handled_tombstones;
    if let Some(lost) = node_loss::lost_member(&group, detection.failed.is_some(), timers) {
        return Verdict::Recreate(group, Recreation::NodeLost(lost)).handling(handled);
    }

    // 4. A container restarted or a pod was deleted, now or before a backoff.
    if let Some(failure) = detection.failed {
        return assess_failure(group, failure, handled, timers);
    }

    // 5. A pod has not become ready, or has stayed unready, within a deadline of `failurePolicy`.
    if let Some(failure) = deadlines::exceeded(&group, timers) {
        return assess_failure(group, failure, handled, timers);
    }

    // 6. The workers wait in another gang than their leader, so neither can become complete.
    let children = children::assess(&group, timers);
    if matches!(children.workers, Workers::InAnotherGang) {
        return Verdict::Recreate(group, Recreation::SplitGang).handling(handled);
    }

    if detection.needs_recheck {
        timers.requeue(RECHECK_INTERVAL);
    }
    let verdict = Verdict::Keep {
        group,
        children,
        has_postponed_failure: detection.postponed,
    };
    verdict.handling(handled)
}

/// Decides about a failure that no earlier reconcile has recorded.
fn assess_failure<'a>(
    group: GroupContext<'a>,
    failure: PodFailure<'a>,
    mut handled_tombstones: Vec<Uid>,
    timers: &mut Timers,
) -> Assessment<'a> {
    if group.policy().is_some() && failure.kind != FailureKind::RecreatePending {
        return Verdict::Record(group, failure).handling(handled_tombstones);
    }
    let cause = PodFailureCause::from_failure(&failure);
    let response = respond::choose(&group, cause, failure.action, timers);
    // After an error, the tombstone is the only evidence that the next attempt has.
    if !matches!(response, Response::InvalidCounts(_)) {
        let tombstones = group.snapshot.tombstone_uids();
        handled_tombstones.extend(tombstones.filter(|uid| *uid == failure.pod.meta.uid));
    }
    Verdict::Respond(group, response).handling(handled_tombstones)
}

/// Decides about a group whose LeaderWorkerSet or namespace is being deleted or is gone.
fn assess_deleted(snapshot: &GroupSnapshot) -> Verdict<'_> {
    let retained = exhausted::retained_pods(snapshot);
    let Some(leader) = &snapshot.leader else {
        return Verdict::tear_down(None, retained);
    };
    let by_spec = snapshot.owning_lws().is_some_and(|lws| is_parallel(lws));
    // The leader has a copy of the policy, which outlives the LeaderWorkerSet.
    let by_annotation = state::has_parallel_termination(&leader.meta.annotations);
    if (by_spec || by_annotation) && !leader.is_exhausted() {
        return Verdict::tear_down(snapshot.worker_sts_awaiting_collection(), retained);
    }
    Verdict::tear_down(None, retained)
}

fn is_parallel(lws: &Lws) -> bool {
    match lws.spec.pod_termination_policy() {
        PodTerminationPolicy::Sequential => false,
        PodTerminationPolicy::Parallel => true,
    }
}
