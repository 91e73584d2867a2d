//! Scales up the target revision as far as `maxSurge` allows.
//!
//! The terms are defined in the parent module.

use super::bounds::{Bounds, RoleBounds};
use super::window::Window;

/// The upper bounds for one role of the target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Limit {
    /// Replicas needed to replace the active revision.
    pub needed: u64,
    /// Replicas that the ceiling and the limit on starting groups allow.
    pub allowed: u64,
}

/// Returns the limits of each role.
pub(super) fn limits(bounds: &Bounds) -> Vec<Limit> {
    let largest = bounds.rows.iter().map(size).max().unwrap_or_default();
    let limit = |row: &RoleBounds| Limit {
        needed: needed_replicas(bounds, row),
        allowed: allowed_replicas(bounds, row, largest),
    };
    bounds.rows.iter().map(limit).collect()
}

/// Returns the next replicas of the target, never fewer than it has.
///
/// The window holds every role close to the one that can grow least, so that no role takes capacity
/// for groups that the others cannot match.
pub(super) fn next_replicas(bounds: &Bounds, limits: &[Limit]) -> Vec<u64> {
    let proposal = |limit: &Limit| limit.needed.min(limit.allowed);
    let window = Window::new(limits.iter().map(|limit| (limit.needed, proposal(limit))));
    let grown = bounds.rows.iter().zip(limits).map(|(row, limit)| {
        let max_progress = window.map_or(u64::MAX, |window| window.max_progress(limit.needed));
        proposal(limit).min(max_progress).max(row.target.replicas)
    });
    grown.collect()
}

/// Returns the larger of a role's old and new size.
fn size(row: &RoleBounds) -> u64 {
    row.baseline.max(row.role.desired)
}

/// Returns the size that the target needs to replace the active revision, at least one group.
pub(super) fn needed_replicas(bounds: &Bounds, row: &RoleBounds) -> u64 {
    let desired = row.role.desired;
    // In a rename, only the target's groups replace a removed role, so parked ones do not count.
    let parked = if bounds.rename.is_some() {
        0
    } else {
        row.parked_serving
    };
    let needed = desired.saturating_sub(parked);
    needed.max(desired.min(1)).max(row.target.replicas)
}

fn allowed_replicas(bounds: &Bounds, row: &RoleBounds, largest: u64) -> u64 {
    // Old replicas count as observed, not as they will be after this step's drain, which may fail.
    let headroom = row.ceiling().saturating_sub(row.old_replicas);
    // Growth stays close to the ready groups, so a broken revision stalls after a few groups.
    let starting = max_starting(
        size(row),
        row.role.max_surge + row.role.max_unavailable,
        largest,
    );
    let paced = match bounds.rename.filter(|_| row.is_successor) {
        Some(rename) => rename
            .limit(row)
            .min(rename.replaced(row.role.desired) + starting),
        None if row.old_replicas > 0 => row.target.committed + starting,
        None => headroom,
    };
    row.role
        .desired
        .min(headroom)
        .min(paced)
        .max(row.target.replicas)
}

/// Returns how many groups of a role may be starting at a time. The largest role may start `limit`
/// groups (`maxSurge + maxUnavailable`), and smaller roles a proportional part.
fn max_starting(size: u64, limit: u64, largest: u64) -> u64 {
    if largest == 0 {
        return 0;
    }
    size.saturating_mul(limit).div_ceil(largest)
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
