//! Computes the replica counts that each [kind of rollout step](super::attempts) proposes.

use std::iter::zip;

use super::bounds::Bounds;
use super::role_bounds::RoleBounds;
use super::state::{ReplicaCounts, SliceRollout};
use super::{retire, scale_down, scale_up};

/// Each role's next replicas in the old revision, and in the new revision.
pub(super) type Proposal = (Vec<u64>, Vec<u64>);

/// Scales to 0 the old roles that cannot serve, in the revision whose [capacity is
/// needed](SliceRollout::reclaimable). The other roles stay, because a router may use them alone,
/// as llm-d does with decode groups.
// Test: `only_the_roles_without_a_ready_leader_release_their_capacity`.
pub(super) fn retire_non_serving_roles(
    rollout: &SliceRollout,
    bounds: &Bounds,
) -> Option<Proposal> {
    let serving = ReplicaCounts::serving(rollout.old.get(bounds.retiring?)?, |counts| counts.ready);
    if bounds.retiring != rollout.reclaimable || serving.iter().any(|groups| *groups > 0) {
        return None;
    }
    let mut old = bounds.retiring_replicas();
    for (row, count) in zip(&bounds.rows, &mut old) {
        if row.cannot_serve(bounds.is_abandoned()) {
            *count = 0;
        }
    }
    Some((old, bounds.target_replicas()))
}

/// Scales every role of the new revision up to its desired replicas.
pub(super) fn grow_to_full_size(_: &SliceRollout, bounds: &Bounds) -> Option<Proposal> {
    let full_size = |row: &RoleBounds| row.role.desired.max(row.target.replicas);
    Some((Vec::new(), bounds.rows.iter().map(full_size).collect()))
}

/// Proposes the [`ordinary`] step, unless it would shrink the new revision.
pub(super) fn retire_and_grow(rollout: &SliceRollout, bounds: &Bounds) -> Option<Proposal> {
    let (old, target) = ordinary(rollout, bounds)?;
    if zip(&bounds.rows, &target).any(|(row, count)| *count < row.target.replicas) {
        return None;
    }
    Some((old, target))
}

/// Scales the old revision down as far as `maxUnavailable` allows, and the new revision up as far
/// as `maxSurge` allows. Both use the current counts, so neither relies on the other.
pub(super) fn ordinary(rollout: &SliceRollout, bounds: &Bounds) -> Option<Proposal> {
    let old = retire::next_replicas(rollout, bounds);
    let mut target = scale_up::next_replicas(bounds, &scale_up::limits(bounds));
    // Shrink the new revision only if the old one stays unchanged, because the old revision's
    // scale-down relies on the new ready groups.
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

/// Removes one old group of a role that would otherwise have to exceed `maxSurge` in a
/// [`bootstrap`] step.
pub(super) fn unblock(rollout: &SliceRollout, bounds: &Bounds) -> Option<Proposal> {
    let (_, grown) = bootstrap(rollout, bounds)?;
    // Keep a role's last old group unless an outage is allowed, because the old revision cannot
    // serve without it.
    // Test: `unblock_retires_the_last_old_group_of_a_role_only_if_an_outage_is_allowed`.
    let kept = if bounds.allows_outage { 0 } else { 1 };
    let eligible = zip(&bounds.rows, grown)
        .map(|(row, count)| count > row.target.replicas && row.retiring.replicas > kept);
    retire_one(bounds, eligible)
}

/// Adds one group above `maxSurge` to each deadlocked role. A role is deadlocked if it needs a
/// ready new group to scale down, but must scale down to add one.
///
/// For example, a role of 4 groups with `maxSurge: 0` and `maxUnavailable: 1` has 3 old groups and
/// 1 new one. Old group 0 is unready, but a scale-down would remove the ready group 2 and leave
/// only 2 ready groups. A second new group lets the rollout continue.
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
            // This role can still grow, so it need not exceed `maxSurge`.
            continue;
        }
        if awaits_capacity && row.role.may_lose_all_groups() {
            // Capacity may be short, so do not exceed `maxSurge` for a role that may delete its old
            // groups first. Another role may need the free nodes.
            // Test: `groups_within_max_surge_get_capacity_first`.
            continue;
        }
        // Exceed `maxSurge` for a role's first new group, without which the new revision cannot
        // serve. For further groups, wait until all new groups are ready, which may already unblock
        // the rollout.
        // Tests: `bootstrap_protects_the_last_ready_group`,
        // `broken_old_group_does_not_block_a_ready_target`.
        if row.target.replicas == 0 || is_target_ready {
            *limit += 1;
        }
    }
    let target = scale_up::next_replicas(bounds, &limits);
    Some((bounds.retiring_replicas(), target))
}

/// Removes one old group whose replacement is ready. For example, a role of size 4 that has 4 old
/// and 1 new ready groups loses one old group.
// Test: `old_group_is_retired_once_its_replacement_is_ready`.
pub(super) fn retire_replaced_group(_: &SliceRollout, bounds: &Bounds) -> Option<Proposal> {
    // Keep a role's last old group, because the old revision cannot serve without it.
    // Test: `last_old_group_of_a_role_is_not_retired_ahead_of_the_other_roles`.
    let is_eligible =
        |row: &RoleBounds| row.total_ready > row.size_in_place() && row.retiring.replicas > 1;
    retire_one(bounds, bounds.rows.iter().map(is_eligible))
}

/// Removes new groups that occupy capacity that another role needs.
pub(super) fn withdraw(rollout: &SliceRollout, bounds: &Bounds) -> Option<Proposal> {
    let target = scale_down::towards(rollout, bounds, |row| scale_down::withdrawn(bounds, row))?;
    Some((bounds.retiring_replicas(), target))
}

/// Scales the old revision down to each role's minimum availability, without growing the new
/// revision.
pub(super) fn retire_to_floors(rollout: &SliceRollout, bounds: &Bounds) -> Option<Proposal> {
    let old = retire::next_replicas(rollout, bounds);
    Some((old, bounds.target_replicas()))
}

/// Scales the old revision down, but only if that shrinks a role above `maxSurge` whose groups are
/// unschedulable, or occupy the capacity that another role needs.
// Tests: `fallback_gives_up_no_group_that_the_limits_protect`,
// `fallback_does_not_depend_on_which_role_got_the_last_nodes`.
pub(super) fn retire_for_surge(rollout: &SliceRollout, bounds: &Bounds) -> Option<Proposal> {
    let is_blocked = rollout.is_unschedulable() && rollout.is_at_standstill();
    let is_cause = |row: &RoleBounds| {
        row.has_unschedulable_surge()
            || (is_blocked && row.exceeds_max_surge() && !row.role.is_in_other_pool)
    };
    retire_to_floors(rollout, bounds).filter(|(old, _)| {
        zip(&bounds.rows, old).any(|(row, count)| *count < row.retiring.replicas && is_cause(row))
    })
}

/// Removes one old group of the first `eligible` role that can lose it within `maxUnavailable`.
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
    use crate::planner::bounds::Relax;
    use crate::tests::slice_model::{SliceModel, ready, replicas};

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
