//! Continues a rollout whose new groups find no room, within the limits that the user has set.
//!
//! Surge and a scale-up add groups before old ones go. On a full cluster they can take the room
//! that another role has freed for itself, or wait for room that only their own old groups occupy.
//! A rollout *in place* has neither problem: each role keeps the smaller of its old and its new
//! size until its old groups are gone. If new pods are unschedulable, the steps here move the
//! rollout towards those sizes.

use super::bounds::{Bounds, RoleBounds};
use super::state::{ReplicaCounts, ReplicaStep, SliceRollout, StepKind};
use super::{outage, retire, scale_down};

/// Retires the roles without a Ready leader from the revision that
/// [gives way](SliceRollout::giving_way). Its other roles keep their floors, because a router may
/// use them alone, as llm-d does with decode groups. In a rollback, the user has given up on those
/// too. Test: `only_the_roles_without_a_ready_leader_give_way`.
pub(super) fn retire_broken_roles(rollout: &SliceRollout) -> Option<ReplicaStep> {
    let old = rollout.old.get(rollout.giving_way?)?;
    let serving = ReplicaCounts::serving(old, |counts| counts.ready);
    let is_retired = |role: &ReplicaCounts| rollout.is_rollback || role.with_doubtful().ready == 0;
    if serving.iter().any(|groups| *groups > 0)
        || !old.iter().any(|role| role.replicas > 0 && is_retired(role))
    {
        return None;
    }
    let next = |role: &ReplicaCounts| if is_retired(role) { 0 } else { role.replicas };
    let roles = rollout.roles.iter();
    Some(ReplicaStep {
        kind: StepKind::MakeRoom,
        active: rollout.giving_way,
        old: old.iter().map(next).collect(),
        target: roles.map(|role| role.target.replicas).collect(),
    })
}

/// Frees capacity for the target, in the way that costs least. It does so only once waiting cannot
/// help. Test: `only_old_group_makes_room_for_several_smaller_ones_if_the_limits_let_it_go`.
pub(super) fn make_room(rollout: &SliceRollout, active: usize) -> Option<ReplicaStep> {
    if !rollout.lacks_room() || !rollout.is_at_standstill() {
        return None;
    }
    let mut bounds = Bounds::new(rollout, Some(active));
    let step = |old, target| ReplicaStep {
        kind: StepKind::MakeRoom,
        active: Some(active),
        old,
        target,
    };
    // A queue may only be slow, so it costs no role its floor. Test: `slow_queue_lowers_no_floor`.
    if rollout.is_unschedulable() {
        bounds = in_place(bounds);
        if let Some(old) = retire_replaced_group(&bounds) {
            return Some(step(old, bounds.target_replicas()));
        }
        let as_active = in_place(Bounds::for_target(rollout));
        if let Some(target) = scale_down::within(&as_active, &bounds, |row| withdrawn(&bounds, row))
            && target != bounds.target_replicas()
        {
            return Some(step(bounds.active_replicas(), target));
        }
    }
    let bounds = outage::without_room(rollout, bounds);
    // Retire down to the in-place floors, which are lower than the ordinary ones only if a role
    // grows. For example, with 1 old group and 2 desired, the ordinary floor of 1 keeps the old
    // group, although each new group may need half of its nodes.
    let old = retire::next_replicas(rollout, &bounds);
    if old == bounds.active_replicas() {
        return None;
    }
    Some(step(old, bounds.target_replicas()))
}

/// Bases the floor of each growing role on its old size, as a LeaderWorkerSet does. A percentage
/// was resolved against the new size, so no more than one group is given up.
/// Test: `only_old_group_makes_room_for_several_smaller_ones_if_the_limits_let_it_go`.
pub(super) fn in_place(mut bounds: Bounds) -> Bounds {
    for row in &mut bounds.rows {
        if row.old_size == 0 || row.role.desired <= row.old_size {
            continue;
        }
        let floor = row.old_size - row.role.max_unavailable.min(1);
        row.floor = row.floor.min(floor);
    }
    bounds
}

/// Retires one old group of a role that has more ready groups than it would have in place, even if
/// that role is ahead of the others. Test: `old_group_is_retired_once_its_replacement_is_ready`.
fn retire_replaced_group(bounds: &Bounds) -> Option<Vec<u64>> {
    for (index, row) in bounds.rows.iter().enumerate() {
        // The revision stops serving with the last group of a role, so that group stays.
        // Test: `last_old_group_of_a_role_is_not_retired_ahead_of_the_other_roles`.
        if row.total_ready <= row.size_in_place() || row.active.replicas <= 1 {
            continue;
        }
        let mut old = bounds.active_replicas();
        *old.get_mut(index)? -= 1;
        if retire::is_safe(bounds, &old) {
            return Some(old);
        }
    }
    None
}

/// Returns the size to which a role of the target shrinks, to free room for a role that is
/// [owed room](RoleBounds::is_owed_room).
///
/// Groups that are pending occupy nothing. They stay, so that a node autoscaler sees them.
/// Test: `surge_group_gives_back_the_room_that_another_role_freed`.
pub(super) fn withdrawn(bounds: &Bounds, row: &RoleBounds) -> u64 {
    match growth_limit(bounds, row) {
        Some(limit) if row.target.committed > limit || row.role.has_partial_group => {
            limit.min(row.target.replicas)
        }
        Some(_) | None => row.target.replicas,
    }
}

/// Returns the most replicas that a role of the target gets while another role is owed room, or
/// `None` if no other is. Without this limit, withdrawn groups would come back at once.
/// Test: `surge_group_gives_back_the_room_that_another_role_freed`.
pub(super) fn growth_limit(bounds: &Bounds, row: &RoleBounds) -> Option<u64> {
    if bounds.owed_roles <= usize::from(row.is_owed_room()) || row.role.desired == 0 {
        return None;
    }
    // A role that may lose no group cannot advance without one surge group.
    // Test: `role_keeps_one_surge_group_if_it_may_lose_none`.
    let needed_surge = u64::from(row.role.max_unavailable == 0);
    Some((row.freed() + needed_surge).max(1))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::slice::{SliceModel, ready, replicas};

    #[test]
    fn old_group_is_retired_once_its_replacement_is_ready() {
        for (new_ready, expected) in [([1, 0], Some(vec![3, 4])), ([0, 0], None)] {
            let slice = SliceModel::desired([4, 4])
                .max_surge(1)
                .max_unavailable(1)
                .old(ready([4, 4]))
                .target(replicas([1, 1]).ready(new_ready));
            let bounds = Bounds::new(&slice.rollout(), Some(0));
            assert_eq!(retire_replaced_group(&bounds), expected, "{slice:?}");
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
            assert_eq!(retire_replaced_group(&bounds), expected, "{slice:?}");
        }
    }

    #[test]
    fn role_keeps_one_surge_group_if_it_may_lose_none() {
        for (max_unavailable, expected) in [(1, 1), (0, 2)] {
            let slice = SliceModel::desired([3, 3])
                .max_surge(1)
                .max_unavailables([max_unavailable, 1])
                .old(ready([2, 2]))
                .target(replicas([2, 2]).ready([2, 0]))
                .unschedulable_role(1);
            let bounds = Bounds::new(&slice.rollout(), Some(0));
            assert_eq!(withdrawn(&bounds, &bounds.rows[0]), expected, "{slice:?}");
        }
    }
}
