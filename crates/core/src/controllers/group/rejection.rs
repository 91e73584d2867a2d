//! Makes `restartBackoff` hold while a kubelet [rejects](Pod::is_rejected) every new pod.
//!
//! Kubernetes replaces a rejected pod at once, and the scheduler tends to pick the same node again.
//! The controller ends that loop differently for each kind of pod:
//!
//! | Rejected pod | Kubernetes | During the backoff |
//! |---|---|---|
//! | Worker | Deletes and recreates it | The worker StatefulSet is deleted |
//! | Hash leader | Keeps it, and creates a gated replacement | It stays, and keeps that gate |
//! | Ordinal leader | Deletes it, and creates a gated replacement | That one has its failure |
//!
//! A rejected leader never counts as a restart, as no leader does that the cluster removes.

use jiff::SignedDuration;
use lws_api::failure::{FailureAction, RecentFailure};
use lws_api::names::label;

use super::context::{GroupContext, Timers};
use super::failure::{FailureKind, PodFailure, status_entry};
use super::respond::{self, Response, remaining_backoff};
use super::snapshot::{GroupSnapshot, was_worker_of};
use crate::model::{Pod, StatefulSet, Uid};

/// The time for which the tombstone of a rejected leader waits for a replacement. A scale-down, for
/// example, leaves it without one.
const REPLACEMENT_TIMEOUT: SignedDuration = SignedDuration::from_secs(60);

/// Returns the backoff of a rejected Hash leader, or `None` if it can be deleted now.
pub(super) fn hash_backoff(group: &GroupContext<'_>, timers: &mut Timers) -> Option<Response> {
    if !group.leader.is_rejected {
        return None;
    }
    // A pod with a node name cannot be gated, so its rejected replacements would pile up.
    let template = group.lws.spec.leader_worker_template.leader_template();
    if template.spec_field("nodeName").is_some_and(|it| it != "") {
        return None;
    }
    let failure = leader_failure(group.leader);
    match respond::choose(group, failure.cause(), failure.action, timers) {
        response @ (Response::StartBackoff { .. } | Response::ContinueBackoff) => Some(response),
        _ => None,
    }
}

/// Returns the rejection of the previous Ordinal leader, if that left a backoff to wait for.
///
/// Once it is recorded, the new leader waits like that of any failed group, and keeps its gate. It
/// is then recreated too, so that the next backoff starts with the next attempt.
pub(super) fn inherited_failure<'a>(
    group: &GroupContext<'a>,
    timers: &Timers,
) -> Option<PodFailure<'a>> {
    let rejected = predecessor(group.snapshot)?;
    let backoff = group
        .lws
        .spec
        .leader_worker_template
        .restart_backoff
        .as_ref()?;
    let revision = group.leader.meta.label(label::REVISION);
    // A new revision may well be the remedy.
    if !group.leader.is_gated()
        || !group.recreates_on_failure()
        || rejected.meta.label(label::REVISION) != revision
    {
        return None;
    }
    let restarts = group.restart_counts().ok()?.get(revision, group.index());
    remaining_backoff(
        backoff,
        restarts,
        rejected.meta.creation_timestamp,
        timers.now,
    )?;
    Some(leader_failure(rejected))
}

/// Returns the worker StatefulSet of a group in backoff, if one of its pods was rejected.
pub(super) fn workers_to_stop<'a>(group: &GroupContext<'a>) -> Option<&'a StatefulSet> {
    let sts = group.snapshot.owned_worker_sts()?;
    if sts.meta.is_terminating() {
        return None;
    }
    let is_live_pod_rejected = group.members().any(|pod| pod.is_rejected);
    let was_worker_rejected =
        group.snapshot.tombstones.iter().any(|tombstone| {
            tombstone.pod.is_rejected && was_worker_of(&group.leader.meta, tombstone)
        });
    // If all workers are ready, the replacement of the rejected one has found a node that runs it.
    if is_live_pod_rejected || (was_worker_rejected && !sts.is_ready()) {
        return Some(sts);
    }
    None
}

/// Returns the entry for `status.recentFailures` about the previous Ordinal leader, if that was
/// rejected.
pub(super) fn predecessor_entry(snapshot: &GroupSnapshot) -> Option<RecentFailure> {
    let rejected = predecessor(snapshot)?;
    // Every manager derives the same time, so a failover does not list the failure twice.
    let time = snapshot.leader.as_ref()?.meta.creation_timestamp?;
    Some(status_entry(
        rejected,
        &leader_failure(rejected).cause(),
        time,
    ))
}

/// Returns the UID of the rejected leader if its tombstone has served its purpose: the rejection
/// `is_reported` in this reconcile, or no replacement has come.
pub(super) fn handled_leader(
    snapshot: &GroupSnapshot,
    is_reported: bool,
    timers: &mut Timers,
) -> Option<Uid> {
    let rejected = &snapshot.rejected_leader.as_ref()?.meta;
    if !is_reported
        && let Some(deleted) = rejected.deletion_timestamp
        && !timers.has_expired(deleted, REPLACEMENT_TIMEOUT)
    {
        return None;
    }
    Some(rejected.uid.clone())
}

/// Returns the rejected leader, if the current one comes from the same StatefulSet.
fn predecessor(snapshot: &GroupSnapshot) -> Option<&Pod> {
    let leader = snapshot.leader.as_ref()?;
    snapshot
        .rejected_leader
        .as_deref()
        .filter(|rejected| rejected.meta.controller_ref == leader.meta.controller_ref)
}

fn leader_failure(rejected: &Pod) -> PodFailure<'_> {
    PodFailure {
        action: FailureAction::RecreateGroupAndIgnoreMaxRestarts,
        ..PodFailure::new(rejected, FailureKind::Terminal)
    }
}
