//! The part of a group in a [hold](crate::controllers::node_hold): a failed group reserves its
//! nodes, and the workers of a successor take them over.

use std::sync::Arc;

use jiff::Timestamp;

use super::context::{GroupContext, Timers};
use super::snapshot::GroupSnapshot;
use crate::controllers::node_hold::{
    Departure, HeldRank, NewHold, POLL_INTERVAL, steps as hold_steps,
};
use crate::model::Pod;
use crate::model::identity::parse_ordinal;
use crate::plan::scheduling_gate::remove_worker_gate;
use crate::plan::{Intent, OnError, PodFailureCause, PodFailureKind, Propagation, Reason, Step};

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
    let departure = Departure {
        lws: group.lws,
        spec: &group.spec,
        leader: group.leader,
        members: group.members().collect(),
        vacant_nodes,
        unusable_nodes: &holds.unusable_nodes,
        since: now,
    };
    NewHold::decide(group.lws, &existing, &departure)
}

/// A write that a pod needs whatever the state of its group, even if its LeaderWorkerSet is gone.
pub(super) enum PodRelease<'a> {
    /// A worker loses its scheduling gate, after the handover of this rank, if any.
    Ungate(&'a Pod, Option<&'a HeldRank>),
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
    let leader = snapshot.leader.as_deref();
    if leader.is_some_and(|leader| leader.meta.is_terminating()) {
        return releases;
    }
    let holds = &snapshot.holds;
    let hold = leader.and_then(|leader| holds.claimed_by(leader, timers.now));
    for worker in &snapshot.workers {
        if !worker.is_gated() || worker.meta.is_terminating() {
            continue;
        }
        let is_own = |rank: &&HeldRank| {
            let successor = rank.successor.as_ref();
            successor.is_some_and(|pod| pod.meta.uid == worker.meta.uid)
        };
        let rank = hold
            .and_then(|hold| hold.ranks.iter().find(is_own))
            .filter(|rank| rank.is_usable && !worker.has_foreign_gate());
        match rank {
            Some(rank) if holds.waits && rank.has_neighbors() => timers.requeue(POLL_INTERVAL),
            // The placeholder stays until the node is free, in case no other node has room.
            Some(rank) if rank.predecessor.is_some() => {
                releases.push(PodRelease::Ungate(worker, None));
            }
            rank => releases.push(PodRelease::Ungate(worker, rank)),
        }
    }
    releases
}

impl PodRelease<'_> {
    /// Builds the writes. Unlike the steps of a handover, these are retried if they fail.
    pub(super) fn steps(&self) -> Vec<Step> {
        let mut steps = Vec::new();
        let last = match *self {
            Self::Ungate(worker, rank) => {
                if let Some(rank) = rank {
                    steps.extend(hold_steps::hand_over(rank, worker));
                }
                remove_worker_gate(worker)
            }
            Self::ClearNomination(pod) => hold_steps::clear_nomination(pod),
            Self::DeletePlaceholder(pod) => {
                let intent = Intent::delete_pod(pod, Propagation::Background, None);
                Step::new(Reason::NodeReleased, intent)
            }
        };
        steps.push(last.on_error(OnError::Continue));
        steps
    }
}
