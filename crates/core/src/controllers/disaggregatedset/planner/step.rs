//! Builds the ordinary step, and three of the four exceptions for a rollout that has none. The
//! other one is [`make_room`](super::capacity::make_room).
//!
//! Each function takes the position of the active revision, and returns `None` if its step does not
//! apply or would change nothing.

use std::iter::zip;

use super::bounds::{Bounds, RoleBounds};
use super::state::{ReplicaStep, SliceRollout, StepKind};
use super::{retire, scale_down, scale_up};

/// Retires down to the floors and grows up to the ceilings. Both are computed from the current
/// counts, so neither relies on the other.
pub(super) fn ordinary(rollout: &SliceRollout, active: Option<usize>) -> Option<ReplicaStep> {
    let bounds = Bounds::new(rollout, active);
    let old = retire::next_replicas(rollout, &bounds);
    let mut target = scale_up::next_replicas(&bounds, &scale_up::limits(&bounds));
    // A retirement relies on the target's ready groups, so the target shrinks only without one.
    // Test: `immediate_policy_retires_before_it_shrinks_the_target`.
    let goal = |row: &RoleBounds| scale_down::scaled_down(rollout.policy, row);
    if old == bounds.active_replicas()
        && let Some(shrunk) = scale_down::towards(rollout, &bounds, goal)
    {
        for ((count, shrunk), row) in zip(zip(&mut target, shrunk), &bounds.rows) {
            if shrunk < row.target.replicas {
                *count = shrunk;
            }
        }
    }
    step_if_changed(&bounds, StepKind::Ordinary, active, old, target)
}

/// Retires one group ahead of the other roles to make room for a role that would otherwise need a
/// [`bootstrap`] step.
///
/// The user sets `maxSurge`, whereas the window is internal, so the window is exceeded first. The
/// floors still apply. Test: `window_is_exceeded_before_max_surge`.
pub(super) fn unblock(rollout: &SliceRollout, active: usize) -> Option<ReplicaStep> {
    let bootstrapped = bootstrap(rollout, active)?.target;
    let bounds = Bounds::new(rollout, Some(active));
    for (index, (row, count)) in zip(&bounds.rows, bootstrapped).enumerate() {
        let is_stuck = count > row.target.replicas;
        // The revision stops serving with the last group of a role, which the limits must allow.
        // Test: `unblock_retires_the_last_old_group_of_a_role_only_if_an_outage_is_allowed`.
        let kept = if bounds.allows_outage { 0 } else { 1 };
        if !is_stuck || row.active.replicas <= kept {
            continue;
        }
        let mut old = bounds.active_replicas();
        *old.get_mut(index)? -= 1;
        if retire::is_safe(&bounds, &old) {
            return retire_active(&bounds, StepKind::Unblock, active, old);
        }
    }
    None
}

/// Adds one group above `maxSurge` to the roles for which waiting would not help.
///
/// This breaks the deadlock in which a retirement needs a new ready group and growth needs a
/// retirement. It removes nothing, and a role gets no further such group until the whole target is
/// ready.
///
/// For example, a role of 4 groups with `maxUnavailable: 1` has 3 old groups and 1 new one, which
/// is its ceiling. Old group 0 is broken, so it is also at its floor of 3, and a scale-down would
/// remove the ready group 2. A second new group lets the retirement continue.
/// Test: `broken_old_group_does_not_block_a_ready_target`.
pub(super) fn bootstrap(rollout: &SliceRollout, active: usize) -> Option<ReplicaStep> {
    // An ordinary step may become possible once the previous scale-down has been observed.
    // Test: `bootstrap_waits_until_the_last_scale_down_is_observed`.
    if rollout
        .old
        .iter()
        .flatten()
        .any(|old| old.has_unobserved_write())
    {
        return None;
    }
    let bounds = Bounds::new(rollout, Some(active));
    let is_target_ready = bounds
        .rows
        .iter()
        .all(|row| row.target.committed >= row.target.replicas.max(row.role.desired.min(1)));
    let awaits_room = rollout.has_untried_role || (rollout.lacks_room() && rollout.has_exiting_pod);
    let mut limits = scale_up::limits(&bounds);
    for (row, limit) in zip(&bounds.rows, &mut limits) {
        if limit.allowed > row.target.replicas {
            // The role has room, and is blocked only by the others.
            continue;
        }
        if awaits_room && row.role.may_lose_all_groups() {
            // This role can be replaced in place, so it must not take the only room that suits
            // another. Test: `groups_within_max_surge_get_their_room_first`.
            continue;
        }
        // Without a first group of this role, the target can never serve. Any further group waits
        // for those that are starting, because they may yet allow a retirement.
        // Tests: `bootstrap_protects_the_last_ready_group`,
        // `broken_old_group_does_not_block_a_ready_target`.
        if row.target.replicas == 0 || is_target_ready {
            limit.allowed += 1;
        }
    }
    let target = scale_up::next_replicas(&bounds, &limits);
    resize_target(&bounds, StepKind::Bootstrap, active, target)
}

/// Gives up one group of availability when groups above `maxSurge` cannot be scheduled.
///
/// On a full cluster, only an old group can free the capacity for the group above `maxSurge` that
/// a [`bootstrap`] step adds. The floors are recomputed from the spec for every step, so repeated
/// fallbacks do not lower them further while the slice serves.
pub(super) fn fallback(rollout: &SliceRollout, active: usize) -> Option<ReplicaStep> {
    if rollout.has_exiting_pod {
        // Wait for the terminating pod, because the room that it frees may be enough.
        // Test: `unschedulable_group_above_max_surge_causes_a_fallback_step`.
        return None;
    }
    let strict = Bounds::new(rollout, Some(active));
    let relaxed = fallback_bounds(strict.clone());
    // The roles that are not stuck keep their floors, unless the others cannot retire without them.
    // Test: `fallback_takes_a_group_of_another_role_only_if_the_stuck_one_cannot_retire_alone`.
    let mut relaxed_if_stuck = relaxed.clone();
    for (row, strict) in zip(&mut relaxed_if_stuck.rows, &strict.rows) {
        if !row.is_surge_stuck() {
            row.floor = strict.floor;
        }
    }
    for bounds in [relaxed_if_stuck, relaxed] {
        let old = retire::next_replicas(rollout, &bounds);
        if frees_capacity(&bounds, &old) {
            return retire_active(&bounds, StepKind::Fallback, active, old);
        }
    }
    None
}

/// Relaxes `bounds` for a fallback. Serving stops only if they allow an outage.
/// Test: `fallback_lowers_a_floor_to_zero_only_to_end_an_outage`.
pub(super) fn fallback_bounds(mut bounds: Bounds) -> Bounds {
    let is_down = bounds.allows_outage && bounds.rows.iter().all(|row| row.total_serving == 0);
    for row in &mut bounds.rows {
        row.floor = if is_down && row.is_surge_stuck() {
            // Keeping even the last ready group would make the outage permanent.
            row.floor.min(row.total_ready).saturating_sub(1)
        } else if row.floor > 1 {
            row.floor - 1
        } else {
            // Every other role keeps its last group.
            row.floor
        };
    }
    bounds
}

/// Checks whether retiring to `counts` frees capacity for unschedulable groups above `maxSurge`.
/// Test: `fallback_gives_up_no_group_that_the_limits_protect`.
pub(super) fn frees_capacity(bounds: &Bounds, counts: &[u64]) -> bool {
    zip(&bounds.rows, counts)
        .any(|(row, count)| *count < row.active.replicas && row.is_surge_stuck())
}

fn retire_active(
    bounds: &Bounds,
    kind: StepKind,
    active: usize,
    old: Vec<u64>,
) -> Option<ReplicaStep> {
    step_if_changed(bounds, kind, Some(active), old, bounds.target_replicas())
}

fn resize_target(
    bounds: &Bounds,
    kind: StepKind,
    active: usize,
    target: Vec<u64>,
) -> Option<ReplicaStep> {
    step_if_changed(bounds, kind, Some(active), bounds.active_replicas(), target)
}

fn step_if_changed(
    bounds: &Bounds,
    kind: StepKind,
    active: Option<usize>,
    old: Vec<u64>,
    target: Vec<u64>,
) -> Option<ReplicaStep> {
    if old == bounds.active_replicas() && target == bounds.target_replicas() {
        return None;
    }
    Some(ReplicaStep {
        kind,
        active,
        old,
        target,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::slice::{SliceModel, ready, replicas};

    fn fallback_floors(slice: &SliceModel) -> Vec<u64> {
        let bounds = fallback_bounds(Bounds::new(&slice.rollout(), Some(0)));
        bounds.rows.iter().map(|row| row.floor).collect()
    }

    #[test]
    fn unblock_retires_the_last_old_group_of_a_role_only_if_an_outage_is_allowed() {
        for (max_unavailable, expected) in [(1, None), (4, Some(vec![0, 1]))] {
            let slice = SliceModel::desired([4, 4])
                .max_unavailable(max_unavailable)
                .old(ready([1, 1]))
                .target(ready([3, 3]));
            let old = unblock(&slice.rollout(), 0).map(|step| step.old);
            assert_eq!(old, expected, "{slice:?}");
        }
    }

    #[test]
    fn fallback_lowers_a_floor_to_zero_only_to_end_an_outage() {
        // The first role may lose its group, and the second has a floor of 1.
        for (old, target, is_unschedulable, floors) in [
            ([0, 1], [0, 2], true, vec![0, 0]),
            ([1, 1], [0, 2], true, vec![0, 1]),
            ([0, 1], [0, 2], false, vec![0, 1]),
            ([0, 1], [0, 1], true, vec![0, 1]),
        ] {
            let mut slice = SliceModel::desired([1, 1])
                .max_surges([0, 1])
                .max_unavailables([1, 0])
                .old(ready(old))
                .target(replicas(target));
            slice.roles[1].is_unschedulable = is_unschedulable;
            assert_eq!(fallback_floors(&slice), floors, "{slice:?}");
        }
    }
}
