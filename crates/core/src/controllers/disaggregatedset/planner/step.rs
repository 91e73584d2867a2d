//! The changes that the [attempts](super::attempts) propose, within the bounds that they are given.

use std::iter::zip;

use super::bounds::Bounds;
use super::role_bounds::RoleBounds;
use super::state::{ReplicaCounts, SliceRollout};
use super::{retire, scale_down, scale_up};

/// The next replicas of the active revision, and those of the target.
pub(super) type Proposal = (Vec<u64>, Vec<u64>);

/// Retires the broken roles of the revision that [gives way](SliceRollout::reclaimable). Its other
/// roles stay, because a router may use them alone, as llm-d does with decode groups.
// Test: `only_the_roles_without_a_ready_leader_give_way`.
pub(super) fn retire_broken_roles(rollout: &SliceRollout, bounds: &Bounds) -> Option<Proposal> {
    let serving = ReplicaCounts::serving(rollout.old.get(bounds.retiring?)?, |counts| counts.ready);
    if bounds.retiring != rollout.reclaimable || serving.iter().any(|groups| *groups > 0) {
        return None;
    }
    let mut old = bounds.retiring_replicas();
    for (row, count) in zip(&bounds.rows, &mut old) {
        if row.is_broken(bounds.was_rolled_back) {
            *count = 0;
        }
    }
    Some((old, bounds.target_replicas()))
}

/// Grows the target to its full size.
pub(super) fn grow_to_full_size(_: &SliceRollout, bounds: &Bounds) -> Option<Proposal> {
    let full_size = |row: &RoleBounds| row.role.desired.max(row.target.replicas);
    Some((Vec::new(), bounds.rows.iter().map(full_size).collect()))
}

/// Proposes the [`ordinary`] step, unless it shrinks the target.
pub(super) fn retire_and_grow(rollout: &SliceRollout, bounds: &Bounds) -> Option<Proposal> {
    let (old, target) = ordinary(rollout, bounds)?;
    if zip(&bounds.rows, &target).any(|(row, count)| *count < row.target.replicas) {
        return None;
    }
    Some((old, target))
}

/// Retires down to the floors and grows up to the ceilings. Both are computed from the current
/// counts, so neither relies on the other.
pub(super) fn ordinary(rollout: &SliceRollout, bounds: &Bounds) -> Option<Proposal> {
    let old = retire::next_replicas(rollout, bounds);
    let mut target = scale_up::next_replicas(bounds, &scale_up::limits(bounds));
    // A retirement relies on the target's ready groups, so the target shrinks only without one.
    // Test: `immediate_policy_retires_before_it_shrinks_the_target`.
    let goal = |row: &RoleBounds| scale_down::scaled_down(rollout.policy, row);
    if old == bounds.retiring_replicas()
        && let Some(shrunk) = scale_down::towards(rollout, bounds, goal)
    {
        for ((count, shrunk), row) in zip(zip(&mut target, shrunk), &bounds.rows) {
            if shrunk < row.target.replicas {
                *count = shrunk;
            }
        }
    }
    Some((old, target))
}

/// Retires one group of a role that would otherwise need a [`bootstrap`] step.
pub(super) fn unblock(rollout: &SliceRollout, bounds: &Bounds) -> Option<Proposal> {
    let (_, grown) = bootstrap(rollout, bounds)?;
    // The revision stops serving with the last group of a role, which the limits must allow.
    // Test: `unblock_retires_the_last_old_group_of_a_role_only_if_an_outage_is_allowed`.
    let kept = if bounds.allows_outage { 0 } else { 1 };
    let eligible = zip(&bounds.rows, grown)
        .map(|(row, count)| count > row.target.replicas && row.retiring.replicas > kept);
    retire_one(bounds, eligible)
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
// Test: `broken_old_group_does_not_block_a_ready_target`.
pub(super) fn bootstrap(rollout: &SliceRollout, bounds: &Bounds) -> Option<Proposal> {
    let is_target_ready = bounds
        .rows
        .iter()
        .all(|row| row.target.committed >= row.target.replicas.max(row.role.desired.min(1)));
    let awaits_capacity = rollout.has_role_awaiting_scheduler
        || (rollout.lacks_capacity() && rollout.has_exiting_pod);
    let mut limits = scale_up::limits(bounds);
    for (row, limit) in zip(&bounds.rows, &mut limits) {
        if *limit > row.target.replicas {
            // The role has room, and waits only for the others.
            continue;
        }
        if awaits_capacity && row.role.may_lose_all_groups() {
            // This role can be replaced in place, so it must not take the only room that suits
            // another. Test: `groups_within_max_surge_get_their_room_first`.
            continue;
        }
        // Without a first group of this role, the target can never serve. Any further group waits
        // for those that are starting, because they may yet allow a retirement.
        // Tests: `bootstrap_protects_the_last_ready_group`,
        // `broken_old_group_does_not_block_a_ready_target`.
        if row.target.replicas == 0 || is_target_ready {
            *limit += 1;
        }
    }
    let target = scale_up::next_replicas(bounds, &limits);
    Some((bounds.retiring_replicas(), target))
}

/// Retires one old group of a role that has more ready groups than it would have in place.
// Test: `old_group_is_retired_once_its_replacement_is_ready`.
pub(super) fn retire_replaced_group(_: &SliceRollout, bounds: &Bounds) -> Option<Proposal> {
    // The revision stops serving with the last group of a role, so that group stays.
    // Test: `last_old_group_of_a_role_is_not_retired_ahead_of_the_other_roles`.
    let is_eligible =
        |row: &RoleBounds| row.total_ready > row.size_in_place() && row.retiring.replicas > 1;
    retire_one(bounds, bounds.rows.iter().map(is_eligible))
}

/// Removes new groups that have taken the room of another role.
pub(super) fn withdraw(rollout: &SliceRollout, bounds: &Bounds) -> Option<Proposal> {
    let target = scale_down::towards(rollout, bounds, |row| scale_down::withdrawn(bounds, row))?;
    Some((bounds.retiring_replicas(), target))
}

/// Retires down to the floors.
pub(super) fn retire_to_floors(rollout: &SliceRollout, bounds: &Bounds) -> Option<Proposal> {
    let old = retire::next_replicas(rollout, bounds);
    Some((old, bounds.target_replicas()))
}

/// Retires down to the floors, if that frees capacity for unschedulable groups above `maxSurge`.
// Test: `fallback_gives_up_no_group_that_the_limits_protect`.
pub(super) fn retire_for_surge(rollout: &SliceRollout, bounds: &Bounds) -> Option<Proposal> {
    retire_to_floors(rollout, bounds).filter(|(old, _)| {
        zip(&bounds.rows, old)
            .any(|(row, count)| *count < row.retiring.replicas && row.has_unschedulable_surge())
    })
}

/// Retires one group of the first `eligible` role for which that is safe.
fn retire_one(bounds: &Bounds, eligible: impl Iterator<Item = bool>) -> Option<Proposal> {
    for (index, _) in eligible.enumerate().filter(|(_, is_eligible)| *is_eligible) {
        let mut old = bounds.retiring_replicas();
        *old.get_mut(index)? -= 1;
        if retire::is_safe(bounds, &old) {
            return Some((old, bounds.target_replicas()));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controllers::disaggregatedset::planner::bounds::Relax;
    use crate::testing::slice::{SliceModel, ready, replicas};

    fn fallback_floors(slice: &SliceModel) -> Vec<u64> {
        let bounds = Bounds::relaxed(&slice.rollout(), Some(0), &[Relax::AllFloorsByOne]);
        bounds.rows.iter().map(|row| row.floor).collect()
    }

    #[test]
    fn unblock_retires_the_last_old_group_of_a_role_only_if_an_outage_is_allowed() {
        for (max_unavailable, expected) in [(1, None), (4, Some(vec![0, 1]))] {
            let slice = SliceModel::desired([4, 4])
                .max_unavailable(max_unavailable)
                .old(ready([1, 1]))
                .target(ready([3, 3]));
            let bounds = Bounds::new(&slice.rollout(), Some(0));
            let old = unblock(&slice.rollout(), &bounds).map(|(old, _)| old);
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

    #[test]
    fn old_group_is_retired_once_its_replacement_is_ready() {
        for (new_ready, expected) in [([1, 0], Some(vec![3, 4])), ([0, 0], None)] {
            let slice = SliceModel::desired([4, 4])
                .max_surge(1)
                .max_unavailable(1)
                .old(ready([4, 4]))
                .target(replicas([1, 1]).ready(new_ready));
            let bounds = Bounds::new(&slice.rollout(), Some(0));
            let old = retire_replaced_group(&slice.rollout(), &bounds).map(|(old, _)| old);
            assert_eq!(old, expected, "{slice:?}");
        }
    }

    #[test]
    fn last_old_group_of_a_role_is_not_retired_ahead_of_the_other_roles() {
        for (old, expected) in [([2, 1], Some(vec![1, 1])), ([1, 1], None)] {
            let slice = SliceModel::desired([4, 4])
                .max_surge(2)
                .old(ready(old))
                .target(ready([4, 3]));
            let bounds = Bounds::new(&slice.rollout(), Some(0));
            let old = retire_replaced_group(&slice.rollout(), &bounds).map(|(old, _)| old);
            assert_eq!(old, expected, "{slice:?}");
        }
    }

    #[test]
    fn role_that_may_lose_no_group_keeps_one_surge_group_while_the_target_serves() {
        // The second role has retired two groups, and `other_ready` of their replacements are
        // ready.
        for (max_unavailable, other_ready, expected) in [(1, 1, 1), (0, 1, 2), (0, 0, 1)] {
            let slice = SliceModel::desired([3, 3])
                .max_surge(1)
                .max_unavailables([max_unavailable, 2])
                .old(ready([2, 1]).baseline([3, 3]))
                .target(replicas([2, 2]).ready([2, other_ready]))
                .unschedulable_role(1);
            let bounds = Bounds::new(&slice.rollout(), Some(0));
            assert_eq!(
                scale_down::withdrawn(&bounds, &bounds.rows[0]),
                expected,
                "{slice:?}"
            );
        }
    }
}
