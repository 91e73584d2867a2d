//! Keeps a lower `spec.slices` from stopping the last slice that serves without need.

use crate::controllers::disaggregatedset::children::DsChild;
use crate::controllers::disaggregatedset::readiness::ChildGroup;
use crate::controllers::disaggregatedset::replicas::serving_children;
use crate::controllers::disaggregatedset::snapshot::DsSnapshot;
use crate::controllers::disaggregatedset::targets::DesiredRole;
use crate::model::recovery::ROLLOUT_TOLERANCE;
use crate::model::{Placement, Timers};

/// Returns the slice at or above `spec.slices` that must stay, because no desired slice serves yet.
/// Returns `None` if every desired slice waits for capacity that this slice occupies.
// Tests: `fewer_slices_while_the_first_reloads`, `fewer_slices_free_the_nodes_of_the_first`,
// `removed_slice_stays_only_while_it_serves_last`.
pub(super) fn kept(snapshot: &DsSnapshot, desired: &[DesiredRole], timers: &Timers) -> Option<u32> {
    let slices = snapshot.slices();
    let removed = || {
        let children = snapshot.children.list.iter();
        children.filter(|it| it.slice >= slices && !it.is_terminating())
    };
    if removed().next().is_none() || desired.iter().all(|role| role.replicas == Some(0)) {
        return None;
    }
    let serving = serving_children(snapshot, desired, timers).into_iter();
    let serving = serving.filter(|it| it.lws.status.ready_replicas > 0 && !it.is_terminating());
    // The last slice gets all requests, so it may fail a probe only because it is busy.
    let busy = removed().filter(|it| snapshot.may_serve(it, timers));
    let lowest = serving.map(|it| it.slice).min();
    let lowest = lowest.or_else(|| busy.map(|it| it.slice).min())?;
    let is_blocked = |slice| {
        let mut roles = snapshot.children.in_slice(slice);
        roles.any(|role| waits_for_capacity_of(snapshot, role, lowest, timers))
    };
    (lowest >= slices && !(0..slices).all(is_blocked)).then_some(lowest)
}

/// Checks whether `role` has no scheduled group, and has waited for a minute for capacity that the
/// slice `other` occupies. Any slice is assumed to occupy it if the role waits for quota or in a
/// queue, or if the manager does not watch Nodes.
fn waits_for_capacity_of(
    snapshot: &DsSnapshot,
    role: &DsChild,
    other: u32,
    timers: &Timers,
) -> bool {
    let Some(own) = snapshot
        .observation(role)
        .filter(|it| it.is_unscheduled_role)
    else {
        return false;
    };
    let has_lasted =
        |since: Option<_>| since.is_some_and(|it| timers.has_expired(it, ROLLOUT_TOLERANCE));
    let is_queued = |group: &ChildGroup| {
        group.placement == Placement::Queued && has_lasted(group.leader.meta.creation_timestamp)
    };
    let others = snapshot.children.in_slice(other);
    let mut groups = others
        .filter_map(|it| snapshot.observation(it))
        .flat_map(|it| &it.groups);
    let could_use = own.demand.is_unknown || groups.any(|group| own.demand.could_use(group));
    (could_use && has_lasted(own.unschedulable_since)) || own.groups.iter().any(is_queued)
}
