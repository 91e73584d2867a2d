//! Scales up the new revision as far as `maxSurge` allows.

use std::iter::zip;

use lws_api::disaggregatedset::ScaleUpPolicy;

use super::bounds::Bounds;
use super::role_bounds::RoleBounds;
use super::window::Window;

/// Returns each role's next replicas in the new revision, never fewer than it has.
///
/// Every role stays in proportion with the role that can grow least, because groups without
/// partners in the other roles waste capacity. Only [`immediate_replicas`] are exempt.
///
/// For example, prefill and decode have 8 and 4 groups and `maxSurge: 2`. Next to 6 and 2 old
/// groups, each may have 4 new groups. But prefill is then at 2/4 of its size, so decode may reach
/// only 3/4. The result is 4 and 3.
// Test: `immediate_scale_up_ignores_the_window_only_for_the_missing_groups`.
pub(super) fn next_replicas(bounds: &Bounds, limits: &[u64]) -> Vec<u64> {
    let roles =
        || zip(&bounds.rows, limits).map(|(row, limit)| (row, needed_replicas(row), *limit));
    let window = Window::new(roles().map(|(_, needed, limit)| (needed, needed.min(limit))));
    roles()
        .map(|(row, _, limit)| limit.min(highest_in_window(bounds, window, row)))
        .collect()
}

/// Returns the most new replicas that a role may have without getting too far ahead of the other
/// roles.
pub(super) fn highest_in_window(bounds: &Bounds, window: Option<Window>, row: &RoleBounds) -> u64 {
    let max_progress = window.map_or(0, |window| window.max_progress(needed_replicas(row)));
    max_progress
        .max(immediate_replicas(bounds, row))
        .max(row.target.replicas)
}

/// Returns the most new replicas that each role may have, given `maxSurge` and the limit on groups
/// that start at once.
pub(super) fn limits(bounds: &Bounds) -> Vec<u64> {
    let largest = bounds.rows.iter().map(size).max().unwrap_or_default();
    let limit = |row| allowed_replicas(bounds, row, largest);
    bounds.rows.iter().map(limit).collect()
}

/// Returns how many new groups a role needs in order to replace the old revision that is being
/// scaled down.
///
/// Unless the role is scaled to 0, the result is at least 1, because the new revision cannot serve
/// without the role.
// Test: `second_update_also_resizes_the_roles`.
pub(super) fn needed_replicas(row: &RoleBounds) -> u64 {
    let desired = row.role.desired;
    // Subtract the serving groups of the old revisions that this step does not scale down, because
    // they need no replacement yet.
    // Test: `target_grows_only_to_replace_the_retiring_revision`.
    let needed = desired.saturating_sub(row.other_old_serving);
    needed.max(desired.min(1)).max(row.target.replicas)
}

/// Returns how many new groups `scaleUpDuringRollout: Immediate` gives a role at once: the desired
/// replicas minus all old replicas. For example, 10 desired and 4 old give 6.
///
/// Unready old groups are subtracted too, or a crash would look like a scale-up.
// Test: `unready_groups_of_all_old_revisions_count_towards_an_immediate_scale_up`.
fn immediate_replicas(bounds: &Bounds, row: &RoleBounds) -> u64 {
    if bounds.scale_up_policy == ScaleUpPolicy::Deferred {
        return 0;
    }
    let missing = row.role.desired.saturating_sub(row.old_replicas);
    // On a full cluster, the added groups must not take the capacity that another role needs to
    // finish the rollout.
    // Test: `immediate_scale_up_releases_the_capacity_that_another_role_freed`.
    missing.min(growth_limit(bounds, row).unwrap_or(u64::MAX))
}

/// Returns the most new replicas that a role may have while another role needs capacity, or `None`
/// if no other role does. Without this limit, groups removed to free capacity would be recreated at
/// once.
// Test: `surge_group_releases_the_capacity_that_another_role_freed`.
pub(super) fn growth_limit(bounds: &Bounds, row: &RoleBounds) -> Option<u64> {
    if bounds.roles_needing_capacity <= usize::from(row.needs_capacity_from_other_roles())
        || row.role.desired == 0
    {
        return None;
    }
    // With `maxUnavailable: 0`, a role must start a surge group before it can remove an old one.
    // Allow that group only once the new revision serves, because no old group can be removed
    // before then.
    // Test: `role_that_may_lose_no_group_keeps_one_surge_group_while_the_target_serves`.
    let needed_surge = u64::from(row.role.max_unavailable == 0 && row.target_serving > 0);
    Some((row.freed() + needed_surge).max(1))
}

fn allowed_replicas(bounds: &Bounds, row: &RoleBounds, largest: u64) -> u64 {
    let role = row.role;
    // Use the current old replicas, not those after this step's scale-down, because that write may
    // fail.
    // Test: `single_role_retires_first_by_default`.
    let below_ceiling = row.ceiling.saturating_sub(row.old_replicas);
    let starting = max_starting(size(row), role.max_surge + role.max_unavailable, largest);
    let paced = if row.old_replicas > 0 {
        // Allow only a few unready new groups, so that the rollout of a bad revision stalls early.
        // Test: `only_an_immediate_scale_up_adds_groups_while_new_ones_are_unready`.
        row.target.committed + starting
    } else {
        // The role has no old replicas, so do not limit how many of its groups start at once.
        // Test: `added_role_starts_at_full_size`.
        below_ceiling
    };
    role.desired
        .min(below_ceiling)
        .min(paced)
        .min(growth_limit(bounds, row).unwrap_or(u64::MAX))
        .max(immediate_replicas(bounds, row))
        .max(row.target.replicas)
}

/// Returns the larger of a role's old and new size.
fn size(row: &RoleBounds) -> u64 {
    row.baseline.max(row.role.desired)
}

/// Returns how many groups of a role may be starting at a time. The largest role may start
/// `maxSurge + maxUnavailable` groups, and smaller roles a proportional part.
// Test: `starting_groups_are_proportional_to_role_size`.
fn max_starting(size: u64, surge_plus_unavailable: u64, largest: u64) -> u64 {
    if largest == 0 {
        return 0;
    }
    size.saturating_mul(surge_plus_unavailable)
        .div_ceil(largest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn starting_groups_are_proportional_to_role_size() {
        for (sizes, limits, expected) in [
            ([8, 4], 4, [4, 2]),
            ([3, 7], 1, [1, 1]),
            ([1, 5], 1, [1, 1]),
            ([0, 8], 4, [0, 4]),
            ([8, 4], 0, [0, 0]),
            ([0, 0], 4, [0, 0]),
        ] {
            let largest = sizes.into_iter().max().unwrap();
            let all = sizes.map(|size| max_starting(size, limits, largest));
            assert_eq!(all, expected, "{sizes:?} with {limits}");
        }
    }
}
