//! Keeps a lower `spec.slices` from stopping the last slice that serves without need.

use std::collections::BTreeSet;

use crate::controllers::disaggregatedset::children::DsChild;
use crate::controllers::disaggregatedset::snapshot::DsSnapshot;
use crate::controllers::disaggregatedset::targets::DesiredRole;
use crate::model::Placement;
use crate::model::serving::revision_serves;

/// Returns the slice at or above `spec.slices` that must stay, because no desired slice serves yet.
/// Returns `None` if every desired slice waits for capacity that this slice occupies.
// Tests: `fewer_slices_while_the_first_reloads`, `fewer_slices_free_the_nodes_of_the_first`,
// `removed_slice_stays_only_while_it_serves_last`.
pub(super) fn kept(snapshot: &DsSnapshot, desired: &[DesiredRole]) -> Option<u32> {
    let slices = snapshot.slices();
    let existing = BTreeSet::from_iter(snapshot.children.list.iter().map(|it| it.slice));
    if slices == 0
        || existing.range(slices..).next().is_none()
        || desired.iter().all(|role| role.replicas == Some(0))
    {
        return None;
    }
    let lowest = existing.into_iter().find(|it| serves(snapshot, *it))?;
    let is_blocked = |slice| {
        let mut roles = snapshot.children.in_slice(slice);
        roles.any(|role| waits_for_capacity_of(snapshot, role, lowest))
    };
    (lowest >= slices && !(0..slices).all(is_blocked)).then_some(lowest)
}

/// Returns the advice for the user while the slice with this index stays.
pub(super) fn remedy(slice: u32) -> String {
    format!(
        "Slice {slice} stays until another serves; to remove it now, delete its LeaderWorkerSets"
    )
}

/// Checks whether a revision has a ready group of every role in `slice`.
fn serves(snapshot: &DsSnapshot, slice: u32) -> bool {
    let children = || snapshot.children.in_slice(slice);
    let is_ready = |it: &DsChild| !it.is_terminating() && it.lws.status.ready_replicas > 0;
    children().filter(|it| is_ready(it)).any(|ready| {
        let roles = children().filter(|it| it.revision() == ready.revision());
        revision_serves(roles.map(|it| (it.full_size() > 0, is_ready(it))))
    })
}

/// Checks whether `role` has no scheduled group, and could use the capacity of the slice `other`.
/// That is assumed if the role waits for quota or in a queue.
fn waits_for_capacity_of(snapshot: &DsSnapshot, role: &DsChild, other: u32) -> bool {
    let Some(own) = snapshot
        .observation(role)
        .filter(|it| it.is_unscheduled_role)
    else {
        return false;
    };
    let others = snapshot.children.in_slice(other);
    let mut groups = others
        .filter_map(|it| snapshot.observation(it))
        .flat_map(|it| &it.groups);
    own.demand.is_unknown
        || own
            .groups
            .iter()
            .any(|it| it.placement == Placement::Queued)
        || groups.any(|group| own.demand.could_use(group))
}
