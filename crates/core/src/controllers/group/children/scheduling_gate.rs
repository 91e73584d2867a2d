//! Keeps the scheduling gate of a leader with `groupIdentity: Ordinal` until the previous group
//! with its index is gone, so that the two do not compete for capacity. If that group
//! has yielded, the gate also stays until other groups have taken its nodes. With either identity,
//! it stays until the group's ComputeDomain exists.

use std::time::Duration;

use lws_api::leaderworkerset::GroupIdentity;

use super::obstacle::Obstacle;
use crate::controllers::group::context::{GroupContext, Timers};
use crate::model::membership::is_worker;
use crate::model::state::{compute_domain, yields};
use crate::model::{Pod, StatefulSet, state};
use crate::plan::events::Action;
use crate::plan::ownership::{Ownership, classify};
use crate::plan::scheduling_gate;

/// Fails while the leader's scheduling gate must stay. A gated leader gets no workers.
pub(super) fn check_removable(
    group: &GroupContext<'_>,
    timers: &mut Timers,
) -> Result<(), Obstacle> {
    if let Some(domain) = &group.snapshot.awaited_domain {
        return Err(match domain.problem() {
            Some((reason, note)) => {
                Obstacle::Event(Box::new(group.warning(reason, Action::Wait, note)))
            }
            None => Obstacle::Pending,
        });
    }
    match group.lws.spec.group_identity() {
        GroupIdentity::Ordinal => {}
        // The LeaderWorkerSet controller removes these gates, because it must consider all groups.
        GroupIdentity::Hash => return Err(Obstacle::Pending),
    }
    if yields::gates_successor(group.lws, &group.leader.meta, timers.now) {
        // The release triggers a reconcile, but the expiry of the yield does not.
        timers.requeue(Duration::from_secs(60));
        return Err(Obstacle::Pending);
    }
    if has_predecessor(group) {
        timers.requeue(Duration::from_secs(10));
        let event = scheduling_gate::deferred(group.lws, group.leader, 1);
        return Err(Obstacle::Event(Box::new(event)));
    }
    Ok(())
}

/// Returns whether workers of an earlier leader exist, or a StatefulSet that can create them.
fn has_predecessor(group: &GroupContext<'_>) -> bool {
    let snapshot = group.snapshot;
    if snapshot
        .worker_sts
        .as_ref()
        .is_some_and(|sts| is_leftover(group, sts))
    {
        return true;
    }
    snapshot
        .pods_with_index
        .iter()
        .any(|pod| is_worker(group.lws, &pod.meta) && is_old_worker(group, pod))
}

/// Returns whether the leader has to wait for `pod` to be removed.
///
/// Nothing deletes a worker that was orphaned or restored from a backup, so waiting for one would
/// never end. It is adopted instead, unless it belongs to the gang of another leader.
fn is_old_worker(group: &GroupContext<'_>, pod: &Pod) -> bool {
    if pod.meta.is_terminating() {
        return true;
    }
    match &pod.meta.controller_ref {
        // The garbage collector deletes the pod if its StatefulSet is gone or about to be.
        Some(owner) => {
            let sts = group.snapshot.controller_sts(owner);
            owner.kind == "StatefulSet" && sts.is_none_or(|sts| is_leftover(group, sts))
        }
        // The LeaderWorkerSet controller deletes an orphan of another gang or ComputeDomain.
        None => {
            state::workload_name(&pod.meta) != state::workload_name(&group.leader.meta)
                || compute_domain::name(&pod.meta) != compute_domain::name(&group.leader.meta)
        }
    }
}

fn is_leftover(group: &GroupContext<'_>, sts: &StatefulSet) -> bool {
    classify(&sts.meta, &group.controller()) == Ownership::Leftover
}
