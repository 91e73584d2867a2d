//! Keeps the scheduling gate of a leader with `groupIdentity: Ordinal` until the previous group
//! with its index is gone, so that the two do not compete for capacity.

use std::time::Duration;

use lws_api::leaderworkerset::GroupIdentity;
use lws_api::names::annotation;

use super::obstacle::Obstacle;
use crate::controllers::group::context::GroupContext;
use crate::controllers::group::timers::Timers;
use crate::model::membership::is_worker;
use crate::model::{Pod, StatefulSet};
use crate::plan::ownership::{Ownership, classify};
use crate::plan::{Step, scheduling_gate};

/// Removes the leader's scheduling gate if it has one. Fails while the gate must stay, because a
/// gated leader gets no workers.
pub(super) fn remove(
    group: &GroupContext<'_>,
    timers: &mut Timers,
) -> Result<Option<Step>, Obstacle> {
    let leader = group.leader;
    if !leader.is_gated() {
        return Ok(None);
    }
    match group.lws.spec.group_identity() {
        GroupIdentity::Ordinal => {}
        // The LeaderWorkerSet controller removes these gates, because it must consider all groups.
        GroupIdentity::Hash => return Err(Obstacle::Pending),
    }
    if has_predecessor(group) {
        timers.requeue(Duration::from_secs(10));
        let event = scheduling_gate::deferred(group.lws, leader, 1);
        return Err(Obstacle::Event(Box::new(event)));
    }
    Ok(Some(scheduling_gate::remove_gate(group.lws, leader)))
}

/// Returns whether workers of an earlier leader exist, or a StatefulSet that can create them.
fn has_predecessor(group: &GroupContext<'_>) -> bool {
    let snapshot = group.snapshot;
    let mut others = snapshot
        .pods_with_index
        .iter()
        .filter(|pod| is_worker(group.lws, &pod.meta));
    snapshot
        .worker_sts
        .as_ref()
        .is_some_and(|sts| is_leftover(group, sts))
        || others.any(|pod| is_old_worker(group, pod))
}

/// Returns whether the leader has to wait for `pod` to be removed.
///
/// Nothing deletes a worker that was orphaned or restored from a backup, so waiting for one would
/// never end. It is adopted instead, unless it belongs to the gang of another leader.
fn is_old_worker(group: &GroupContext<'_>, pod: &Pod) -> bool {
    let in_other_gang = pod.meta.annotation(annotation::WORKLOAD_NAME)
        != group.leader.meta.annotation(annotation::WORKLOAD_NAME);
    let will_be_collected = pod.meta.controller_ref.as_ref().is_some_and(|owner| {
        let sts = group.snapshot.controller_sts(owner);
        owner.kind == "StatefulSet" && sts.is_none_or(|sts| is_leftover(group, sts))
    });
    pod.meta.is_terminating()
        || will_be_collected
        || (pod.meta.controller_ref.is_none() && in_other_gang)
}

fn is_leftover(group: &GroupContext<'_>, sts: &StatefulSet) -> bool {
    classify(&sts.meta, &group.controller()) == Ownership::Leftover
}
