//! Finishes the removal of a group while a finalizer of another program keeps its worker
//! StatefulSet.
//!
//! The propagation policy of a DELETE replaces that of an earlier one, even if the object is
//! already terminating. A second deletion can therefore start or end the garbage collector's wait,
//! and leaves the other program's finalizer in place.

use std::time::Duration;

use super::context::Timers;
use super::snapshot::GroupSnapshot;
use super::steps;
use crate::controllers::removal::Removal;
use crate::model::{FOREGROUND_FINALIZER, Kind, Lws, Pod, StatefulSet};
use crate::plan::ownership::is_worker_sts;
use crate::plan::{OnError, Reason, Step};

/// The interval at which a StatefulSet that still owns claims is checked again. A change of a claim
/// triggers no reconcile of the group.
const CLAIMS_INTERVAL: Duration = Duration::from_secs(1);

/// A terminating object that is deleted again, with the other propagation policy.
pub(super) enum StalledDeletion<'a> {
    /// A StatefulSet that was deleted in the background. Its pods would run until it is gone.
    Workers(&'a StatefulSet),
    /// A Hash leader that was deleted in the foreground. It would remain until its StatefulSet is
    /// gone, and block its replacement, which does not need either name.
    Leader(&'a Lws, &'a Pod),
}

/// Returns the deletions that are due. This applies whatever the group's verdict, because the
/// StatefulSet may be that of an earlier leader, and the LeaderWorkerSet may be gone.
pub(super) fn stalled_deletions<'a>(
    snapshot: &'a GroupSnapshot,
    timers: &mut Timers,
) -> Vec<StalledDeletion<'a>> {
    let mut stalled = Vec::new();
    for sts in &snapshot.controllers {
        if !is_worker_sts_held_by_finalizer(sts) || !has_abandoned_workers(snapshot, sts) {
            continue;
        }
        // A foreground deletion would take the claims along. Test:
        // `worker_sts_is_not_deleted_again_while_that_would_delete_claims`.
        if snapshot.terminating_with_claims.contains(&sts.meta.uid) {
            timers.requeue(CLAIMS_INTERVAL);
        } else {
            stalled.push(StalledDeletion::Workers(sts));
        }
    }
    if let Some(leader) = waiting_leader(snapshot)
        && let Some(lws) = snapshot.owning_lws()
    {
        stalled.push(StalledDeletion::Leader(lws, leader));
    }
    stalled
}

impl StalledDeletion<'_> {
    /// Builds the deletion. The object must be unchanged, because it may be orphaning its
    /// dependents by now.
    pub(super) fn steps(&self, lws: Option<&Lws>) -> impl Iterator<Item = Step> + use<> {
        let steps = match self {
            Self::Workers(sts) => {
                vec![steps::delete_stateful_set(
                    lws,
                    sts,
                    Reason::OwnerHeldByFinalizer,
                )]
            }
            Self::Leader(lws, leader) => Removal::WorkerStsHeldByFinalizer.steps(lws, &[leader]),
        };
        steps
            .into_iter()
            .map(|step| step.on_error(OnError::Continue))
    }
}

/// Returns whether `sts` is a deleted worker StatefulSet that only another program keeps.
// Test: `only_a_worker_sts_that_nothing_but_another_program_keeps_is_deleted_again`.
fn is_worker_sts_held_by_finalizer(sts: &StatefulSet) -> bool {
    let meta = &sts.meta;
    meta.stalls_collection()
        && meta.controller_of_kind(Kind::Pod).is_some()
        && meta.lws_key().is_some_and(|lws| is_worker_sts(sts, &lws))
}

/// Returns whether `sts` has a pod that is not terminating, although its leader has exited or is
/// gone. The workers of a running leader may be serving, and could not be replaced.
// Test: `workers_stop_once_their_leader_has_exited`.
fn has_abandoned_workers(snapshot: &GroupSnapshot, sts: &StatefulSet) -> bool {
    if let Some(leader) = &snapshot.leader
        && sts.meta.is_controlled_by(&leader.meta.uid)
        && !leader.has_exited()
    {
        return false;
    }
    snapshot
        .workers
        .iter()
        .any(|pod| pod.meta.is_controlled_by(&sts.meta.uid) && !pod.meta.is_terminating())
}

/// Returns an exited Hash leader whose foreground deletion waits for a StatefulSet without pods.
// Tests:
// `exited_hash_leader_does_not_wait_for_a_worker_sts_without_pods`, `hash_leader_is_not_deleted_again_while_it_has_another_reason_to_remain`.
fn waiting_leader(snapshot: &GroupSnapshot) -> Option<&Pod> {
    let leader = snapshot.leader.as_deref()?;
    let sts = snapshot.owned_worker_sts()?;
    // The foreground deletion of a LeaderWorkerSet is meant to wait for all of its objects.
    if snapshot.owning_lws()?.meta.is_terminating() || !is_worker_sts_held_by_finalizer(sts) {
        return None;
    }
    // The API server ignores a second deletion during the grace period.
    let is_waiting =
        leader.awaits_only_finalizers && leader.meta.has_finalizer(FOREGROUND_FINALIZER);
    let has_workers = snapshot
        .workers
        .iter()
        .any(|pod| pod.meta.is_controlled_by(&sts.meta.uid));
    if !leader.is_hash() || leader.is_exhausted() || !is_waiting || has_workers {
        return None;
    }
    Some(leader)
}
