//! Applies a scale-down to the new revision during a rollout, or defers it until the rollout ends.

use std::iter::zip;

use lws_api::disaggregatedset::ScaleDownPolicy;

use super::bounds::Bounds;
use super::role_bounds::RoleBounds;
use super::state::SliceRollout;
use super::{retire, scale_up};

/// Returns the desired replicas of an autoscaled role under the `Deferred` scale-down policy.
///
/// While the role has old replicas, the new revision does not shrink, because the autoscaler's
/// `desired` is based on old and new groups together.
// Test: `only_the_immediate_policy_applies_a_scale_down_by_an_autoscaler`.
pub fn deferred_replicas(desired: u64, target_replicas: u64, old_replicas: u64) -> u64 {
    if old_replicas > 0 {
        desired.max(target_replicas)
    } else {
        desired
    }
}

/// Returns the new revision's replicas, scaled down as close to `goal` as availability allows.
/// Returns `None` if they already equal `goal`, or if no scale-down is safe.
// Test: `target_shrinks_only_while_its_remaining_groups_are_known_to_serve`.
pub(super) fn towards(
    rollout: &SliceRollout,
    bounds: &Bounds,
    goal: impl Fn(&RoleBounds) -> u64,
) -> Option<Vec<u64>> {
    let goals: Vec<u64> = bounds.rows.iter().map(goal).collect();
    if goals == bounds.target_replicas() {
        return None;
    }
    let as_retiring = bounds.for_target(rollout);
    let counts: Vec<u64> = zip(goals, retire::lowest_safe(&as_retiring))
        .map(|(goal, lowest)| goal.max(lowest))
        .collect();
    if !retire::is_safe(&as_retiring, &counts) {
        return None;
    }
    Some(counts)
}

/// Returns a role's replicas in the new revision after a requested scale-down. Under `Deferred`,
/// they stay unchanged.
pub(super) fn scaled_down(policy: ScaleDownPolicy, row: &RoleBounds) -> u64 {
    let desired = row.role.desired;
    if policy == ScaleDownPolicy::Deferred || row.target.replicas <= desired {
        return row.target.replicas;
    }
    if row.old_replicas == 0 {
        return desired;
    }
    // Remove only the new groups that exceed `maxSurge`. The others can still replace old groups.
    // Test: `target_keeps_its_groups_within_max_surge_or_while_scale_downs_are_deferred`.
    let headroom = (desired + row.role.max_surge).saturating_sub(row.old_replicas);
    keep_started_groups(row, headroom)
}

/// Returns the replicas to which a role of the new revision shrinks, to free capacity for another
/// role's unschedulable pods.
///
/// The role does not shrink if it would lose only Pending groups. They occupy no node, and a node
/// autoscaler should see them.
// Test: `surge_group_releases_the_capacity_that_another_role_freed`.
pub(super) fn withdrawn(bounds: &Bounds, row: &RoleBounds) -> u64 {
    match scale_up::growth_limit(bounds, row) {
        Some(_) if row.role.is_in_other_pool => row.target.replicas,
        Some(limit) if row.target.committed > limit || row.role.holds_unused_capacity => {
            limit.min(row.target.replicas)
        }
        Some(_) | None => row.target.replicas,
    }
}

/// Raises the scale-down `goal` to the desired replicas, so that groups that are needed later keep
/// their startup progress. If no new pod is bound to a node yet, raises it only to 1.
// Test: `immediate_policy_retires_before_it_shrinks_the_target`.
fn keep_started_groups(row: &RoleBounds, goal: u64) -> u64 {
    let desired = row.role.desired;
    let kept = if row.role.is_unscheduled {
        desired.min(1)
    } else {
        desired
    };
    goal.max(kept).min(row.target.replicas)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::slice_model::{SliceModel, ready};

    #[test]
    fn target_shrinks_only_while_its_remaining_groups_are_known_to_serve() {
        for (target, expected) in [
            (ready([1, 2]), Some(vec![0, 2])),
            (ready([1, 2]).committed([1, 0]), None),
            // There is nothing to remove.
            (ready([0, 2]), None),
        ] {
            let slice = SliceModel::desired([0, 2]).surge_only(1).old(ready([0, 0]));
            let rollout = slice.target(target).rollout();
            let bounds = Bounds::new(&rollout, Some(0));
            let shrunk = towards(&rollout, &bounds, |row| row.role.desired);
            assert_eq!(shrunk, expected, "{rollout:?}");
        }
    }

    #[test]
    fn scale_down_never_adds_groups() {
        let slice = SliceModel::desired([2]).surge_only(1).old(ready([0]));
        let bounds = Bounds::new(&slice.target(ready([1])).rollout(), Some(0));
        assert_eq!(scaled_down(ScaleDownPolicy::Immediate, &bounds.rows[0]), 1);
    }
}
