//! Finishes the removal of a group whose worker StatefulSet is held by another program's finalizer.
//!
//! This works by deleting a terminating object again with a different propagation policy, which
//! replaces the earlier policy. The garbage collector then starts deleting the dependents, or stops
//! waiting for them. The other program's finalizer stays in place.

use std::time::Duration;

use lws_model::{FOREGROUND_FINALIZER, Kind, Lws, Pod, StatefulSet, Timers};
use lws_plan::ownership::is_worker_sts;
use lws_plan::{OnError, Reason, Step};
use lws_policies::removal::Removal;

use super::snapshot::GroupSnapshot;
use super::steps;

/// How often to recheck a StatefulSet that still owns PersistentVolumeClaims. Polling is needed
/// because a change to a claim does not trigger a reconcile of the group.
const CLAIMS_INTERVAL: Duration = Duration::from_secs(1);

/// A terminating object that must be deleted again, with a different propagation policy.
pub(super) enum StalledDeletion<'a> {
    /// A worker StatefulSet that was deleted in the background. It is deleted again in the
    /// foreground, because its pods would otherwise keep running.
    Workers(&'a StatefulSet),
    /// A leader with Hash identity that was deleted in the foreground. It is deleted again in the
    /// background, because it would otherwise wait for its stuck worker StatefulSet, and the
    /// replacement group could not start.
    Leader(&'a Lws, &'a Pod),
}

/// Returns the terminating objects that must be deleted again with another propagation policy.
/// Every reconcile checks this, because a stuck worker StatefulSet can outlive its leader and its
/// LeaderWorkerSet.
pub(super) fn stalled_deletions<'a>(
    snapshot: &'a GroupSnapshot,
    timers: &Timers,
) -> Vec<StalledDeletion<'a>> {
    let mut stalled = Vec::new();
    for sts in &snapshot.controllers {
        if !is_worker_sts_held_by_finalizer(sts) || !has_abandoned_workers(snapshot, sts) {
            continue;
        }
        // Wait while the StatefulSet owns PersistentVolumeClaims, because a foreground deletion
        // would delete them too.
        // Test: `worker_sts_is_not_deleted_again_while_that_would_delete_claims`.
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
    /// Builds the step that deletes the terminating object again. The object must be unchanged, so
    /// that a stale cache cannot make lws override a user's deletion with `--cascade=orphan`.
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

/// Returns whether `sts` is a terminating worker StatefulSet that is held only by another program's
/// finalizer.
// Test: `only_a_worker_sts_that_nothing_but_another_program_keeps_is_deleted_again`.
fn is_worker_sts_held_by_finalizer(sts: &StatefulSet) -> bool {
    let meta = &sts.meta;
    meta.stalls_collection()
        && meta.controller_of_kind(Kind::Pod).is_some()
        && meta.lws_key().is_some_and(|lws| is_worker_sts(sts, &lws))
}

/// Returns whether `sts` has a worker that is not terminating, although the group's leader has
/// exited or is gone. Returns false while the leader runs: the workers may be serving, and the
/// terminating `sts` would not replace them.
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

/// Returns the leader if it has Hash identity, has exited, and its foreground deletion waits only
/// for an empty worker StatefulSet.
// Tests: `exited_hash_leader_does_not_wait_for_a_worker_sts_without_pods`,
// `hash_leader_is_not_deleted_again_while_it_has_another_reason_to_remain`.
fn waiting_leader(snapshot: &GroupSnapshot) -> Option<&Pod> {
    let leader = snapshot.leader.as_deref()?;
    let sts = snapshot.owned_worker_sts()?;
    // If the LeaderWorkerSet itself is terminating, leave the leader alone. A foreground deletion
    // of the set is meant to wait for all its objects.
    if snapshot.owning_lws()?.meta.is_terminating() || !is_worker_sts_held_by_finalizer(sts) {
        return None;
    }
    // Act only after the leader's grace period, because the API server ignores a second deletion
    // until then.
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
