//! The part of a group in a [hold](crate::controllers::node_hold): a failed group reserves its
//! nodes, and the workers of a successor take them over.

use std::sync::Arc;

use jiff::Timestamp;

use super::blame;
use super::context::{GroupContext, Timers};
use super::snapshot::GroupSnapshot;
use crate::controllers::node_hold::{
    Departure, HeldRank, NewHold, ObservedHold, POLL_INTERVAL, steps as hold_steps, waits_its_turn,
};
use crate::model::identity::parse_ordinal;
use crate::model::{Kind, Lws, Pod};
use crate::plan::ownership::check_owner;
use crate::plan::scheduling_gate::remove_worker_gate;
use crate::plan::{OnError, PodFailureCause, PodFailureKind, Reason, Step};

/// Decides whether a group that is recreated after the failure `cause` holds its nodes.
///
/// An evicted or preempted group does not: someone has asked for its nodes.
pub(super) fn after_failure<'a>(
    group: &'a GroupContext<'_>,
    cause: &'a PodFailureCause,
    now: Timestamp,
) -> Option<NewHold<'a>> {
    if matches!(cause.kind, PodFailureKind::Disrupted(_))
        || group.members().any(|pod| pod.conditions.is_disrupted())
    {
        return None;
    }
    // A deleted worker is not a member any more, but its node is still the group's.
    let deleted = match parse_ordinal(&cause.pod) {
        Some((_, rank)) if cause.pod != group.leader.key().name => Some((rank, &*cause.node)),
        _ => None,
    };
    reserve(group, deleted, now)
}

/// Decides whether a group that is recreated because a node is lost holds its other nodes.
pub(super) fn after_node_loss<'a>(
    group: &'a GroupContext<'_>,
    now: Timestamp,
) -> Option<NewHold<'a>> {
    reserve(group, None, now)
}

fn reserve<'a>(
    group: &'a GroupContext<'_>,
    deleted: Option<(u32, &'a str)>,
    now: Timestamp,
) -> Option<NewHold<'a>> {
    let holds = &group.snapshot.holds;
    // Without the revision, the size of the pods is unknown.
    if holds.period.is_none() || group.snapshot.revision.is_none() {
        return None;
    }
    // A successor can fail before all its pods exist. It passes on the nodes that they would get.
    let mut vacant_nodes = Vec::new();
    if let Some(claimed) = holds.claimed_by(group.leader, now) {
        let usable = (0..).zip(&claimed.ranks).filter(|(_, rank)| rank.is_usable);
        vacant_nodes.extend(usable.map(|(index, rank)| (index, &*rank.node)));
    }
    vacant_nodes.extend(deleted);
    let existing: Vec<Arc<Pod>> = holds
        .list
        .iter()
        .flat_map(|hold| &hold.ranks)
        .filter_map(|rank| rank.placeholder.clone())
        .collect();
    let mut unusable_nodes = holds.unusable_nodes.clone();
    unusable_nodes.extend(blame::newly_avoided(group, now));
    let departure = Departure {
        lws: group.lws,
        spec: &group.spec,
        leader: group.leader,
        members: group.members().collect(),
        vacant_nodes,
        unusable_nodes,
        since: now,
    };
    NewHold::decide(group.lws, &existing, &departure)
}

/// A write that a pod needs whatever the state of its group, even if its LeaderWorkerSet is gone.
pub(super) enum PodRelease<'a> {
    /// The writes that follow assume that the group has no hold, so the set must be current.
    ConfirmNoClaim(&'a Lws),
    /// A worker takes over the node of its rank.
    HandOver(&'a Pod, &'a HeldRank),
    /// A worker loses its scheduling gate.
    Ungate(&'a Pod),
    /// The pod will not be scheduled, so it must not reserve a node.
    ClearNomination(&'a Pod),
    /// A placeholder has lost its owner.
    DeletePlaceholder(&'a Pod),
}

/// Finds the pods that a hold keeps gated or nominated, and should not.
pub(super) fn releases<'a>(
    snapshot: &'a GroupSnapshot,
    timers: &mut Timers,
) -> Vec<PodRelease<'a>> {
    let mut releases = Vec::new();
    if let Some(stray) = &snapshot.stray_placeholder {
        if !stray.meta.is_terminating() {
            releases.push(PodRelease::DeletePlaceholder(stray));
        } else if !stray.nominated_node.is_empty() {
            releases.push(PodRelease::ClearNomination(stray));
        }
    }
    let is_abandoned =
        |pod: &Pod| pod.is_leader() && pod.is_gated() && snapshot.owning_lws().is_none();
    for pod in snapshot.pods() {
        // A terminating pod keeps its nomination behind a finalizer, but leaves the quota.
        if !pod.nominated_node.is_empty() && (pod.meta.is_terminating() || is_abandoned(pod)) {
            releases.push(PodRelease::ClearNomination(pod));
        }
    }
    releases.extend(worker_releases(snapshot, timers));
    releases
}

fn worker_releases<'a>(snapshot: &'a GroupSnapshot, timers: &mut Timers) -> Vec<PodRelease<'a>> {
    let (leader, holds) = (snapshot.leader.as_deref(), &snapshot.holds);
    let gated: Vec<&Pod> = snapshot
        .workers
        .iter()
        .map(Arc::as_ref)
        .filter(|worker| worker.is_gated() && !worker.meta.is_terminating())
        .collect();
    if gated.is_empty() || leader.is_some_and(|leader| leader.meta.is_terminating()) {
        return Vec::new();
    }
    if let Some(hold) = leader.and_then(|leader| holds.claimed_by(leader, timers.now)) {
        timers.requeue(POLL_INTERVAL);
        return successor_releases(hold, &gated, timers.now);
    }
    let mut releases = Vec::new();
    if holds.has_placeholders
        && let Some(lws) = &snapshot.lws
    {
        releases.push(PodRelease::ConfirmNoClaim(lws));
    }
    releases.extend(gated.into_iter().map(PodRelease::Ungate));
    releases
}

/// Decides about the `gated` workers of a successor. All handovers precede the removal of the first
/// gate, because pods that share a node [take turns](waits_its_turn).
fn successor_releases<'a>(
    hold: &'a ObservedHold,
    gated: &[&'a Pod],
    now: Timestamp,
) -> Vec<PodRelease<'a>> {
    // The ranks of the workers are known once their StatefulSet is cached.
    if !hold.expects_workers {
        return Vec::new();
    }
    let awaits_handovers = hold.awaits_handovers();
    let (mut releases, mut ungated) = (Vec::new(), Vec::new());
    for &worker in gated {
        let rank = hold.ranks.iter().find(|rank| {
            let successor = rank.successor.as_ref();
            successor.is_some_and(|pod| pod.meta.uid == worker.meta.uid)
        });
        // If the node is not free, the worker may start elsewhere. The placeholder stays in case
        // no other node has room.
        let Some(rank) = rank.filter(|rank| {
            rank.is_usable && rank.predecessor.is_none() && !worker.has_foreign_gate()
        }) else {
            ungated.push(worker);
            continue;
        };
        let takes_turns = waits_its_turn(worker, now);
        if takes_turns && rank.has_pending_leader {
            continue;
        }
        releases.push(PodRelease::HandOver(worker, rank));
        if !(takes_turns && awaits_handovers) {
            ungated.push(worker);
        }
    }
    releases.extend(ungated.into_iter().map(PodRelease::Ungate));
    releases
}

impl PodRelease<'_> {
    /// Builds the writes. All but those of a handover are retried if they fail.
    pub(super) fn steps(&self) -> Vec<Step> {
        let step = match *self {
            Self::HandOver(worker, rank) => return hold_steps::hand_over(rank, worker),
            Self::ConfirmNoClaim(lws) => check_owner(Kind::LeaderWorkerSet, &lws.meta),
            Self::Ungate(worker) => remove_worker_gate(worker),
            Self::ClearNomination(pod) => hold_steps::clear_nomination(pod),
            Self::DeletePlaceholder(pod) => {
                hold_steps::delete_placeholder(pod, Reason::NodeReleased)
            }
        };
        vec![step.on_error(OnError::Continue)]
    }
}
