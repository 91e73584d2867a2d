//! Keeps a lower `spec.slices` from stopping the last slice that serves without need.

use lws_model::{Placement, Timers};

use crate::children::DsChild;
use crate::readiness::{ChildGroup, Observation};
use crate::replicas::{by_revision, serving_children};
use crate::snapshot::DsSnapshot;
use crate::targets::DesiredRole;
use crate::timing::has_lasted;

/// Returns the slice at or above `spec.slices` that must stay, because no desired slice serves yet.
/// Returns `None` if every desired slice needs the capacity of that slice.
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
    // The last slice gets all requests, so it may fail a probe only because it is busy.
    let busy = removed().filter(|it| snapshot.may_serve(it, timers));
    let lowest = lowest_serving(snapshot, desired, timers);
    let lowest = lowest.or_else(|| busy.map(|it| it.slice).min())?;
    let is_needed = (0..slices).all(|slice| needs_capacity_of(snapshot, slice, lowest, timers));
    (lowest >= slices && !is_needed).then_some(lowest)
}

/// Returns the lowest slice that serves. The status of a child lags behind its pods, so both must
/// show a ready group.
// Test: `fewer_slices_right_after_a_failure`.
fn lowest_serving(snapshot: &DsSnapshot, desired: &[DesiredRole], timers: &Timers) -> Option<u32> {
    let keeps_serving = |role: &&DsChild| {
        let has_group = |it: &Observation| it.groups.iter().any(|it| it.is_ready && it.will_remain);
        !role.is_terminating() && snapshot.observation(role).is_none_or(has_group)
    };
    let serving = serving_children(snapshot, desired, timers).into_iter();
    let mut revisions = by_revision(serving.filter(|it| it.lws.status.ready_replicas > 0));
    revisions.retain(|_, roles| roles.iter().all(keeps_serving));
    revisions.into_keys().map(|(slice, _)| slice).next()
}

/// Checks whether `slice` can serve only with the capacity of the slice `other`: none of its
/// revisions is scheduled, none of its pods is about to free capacity, and that of `other` would
/// help every waiting role of one revision.
// Test: `fewer_slices_during_a_rollout`.
fn needs_capacity_of(snapshot: &DsSnapshot, slice: u32, other: u32, timers: &Timers) -> bool {
    let children = || snapshot.children.in_slice(slice);
    let mut observed = children().filter_map(|it| snapshot.observation(it));
    if observed.any(|it| timers.is_before(it.terminating_until)) {
        return false;
    }
    let mut is_needed = false;
    for roles in by_revision(children().filter(|it| it.full_size() > 0)).values() {
        let observed = roles.iter().filter_map(|it| snapshot.observation(it));
        let waiting = Vec::from_iter(observed.filter(|it| it.is_unscheduled_role));
        if !waiting.is_empty() {
            is_needed |= waiting
                .iter()
                .all(|it| waits_for(snapshot, it, other, timers));
        } else if roles.iter().all(|it| it.replicas() > 0) {
            return false;
        }
    }
    is_needed
}

/// Checks whether `role` has waited for a minute for capacity that the slice `other` occupies. Any
/// slice is assumed to occupy it if the role waits for quota or in a queue, or if the manager does
/// not watch Nodes.
fn waits_for(snapshot: &DsSnapshot, role: &Observation, other: u32, timers: &Timers) -> bool {
    let is_queued = |group: &ChildGroup| {
        group.placement == Placement::Queued
            && has_lasted(group.leader.meta.creation_timestamp, timers)
    };
    let others = snapshot.children.in_slice(other);
    let mut groups = others
        .filter_map(|it| snapshot.observation(it))
        .flat_map(|it| &it.groups);
    let could_use = role.demand.is_unknown || groups.any(|group| role.demand.could_use(group));
    (could_use && has_lasted(role.unschedulable_since, timers)) || role.groups.iter().any(is_queued)
}
