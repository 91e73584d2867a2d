//! Scales up the target revision as far as `maxSurge` allows.
//!
//! The terms are defined in the parent module.

use super::bounds::{Row, View};
use super::window::Window;

/// The upper bounds for one role of the target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Limit {
    /// Replicas needed to replace the active revision.
    pub phase: u64,
    /// Replicas that the ceiling and the limit on starting groups allow.
    pub hard: u64,
}

/// Returns the limits of each role.
pub(super) fn limits(view: &View) -> Vec<Limit> {
    let largest = view.rows.iter().map(size).max().unwrap_or_default();
    let limit = |row: &Row| Limit {
        phase: phase_target(view, row),
        hard: hard_limit(view, row, largest),
    };
    view.rows.iter().map(limit).collect()
}

/// Returns the next replicas of the target, never fewer than it has.
///
/// The window holds every role close to the most constrained one, so that no role takes capacity
/// for groups that the others cannot match.
pub(super) fn within(view: &View, limits: &[Limit]) -> Vec<u64> {
    let proposal = |limit: &Limit| limit.phase.min(limit.hard);
    let window = Window::over(limits.iter().map(|limit| (limit.phase, proposal(limit))));
    let grown = view.rows.iter().zip(limits).map(|(row, limit)| {
        let reach = window.map_or(u64::MAX, |window| window.reach(limit.phase));
        proposal(limit).min(reach).max(row.target.spec)
    });
    grown.collect()
}

fn size(row: &Row) -> u64 {
    row.baseline.max(row.role.desired)
}

/// Returns the size that the target needs to replace the active revision, at least one group.
pub(super) fn phase_target(view: &View, row: &Row) -> u64 {
    let desired = row.role.desired;
    // Only the target's groups replace a renamed role, so parked ones do not help there.
    let parked = if view.rename.is_some() {
        0
    } else {
        row.parked_usable
    };
    let needed = desired.saturating_sub(parked);
    needed.max(desired.min(1)).max(row.target.spec)
}

fn hard_limit(view: &View, row: &Row, largest: u64) -> u64 {
    // Old replicas count as observed, not as they will be after this step's drain, which may fail.
    let room = row.ceiling().saturating_sub(row.old_spec);
    // Growth stays close to the ready groups, so a broken revision stalls after a few groups.
    let pending = pending(size(row), row.role.surge + row.role.unavailable, largest);
    let paced = match view.rename.filter(|_| row.is_successor) {
        Some(rename) => rename
            .limit(row)
            .min(rename.replaced(row.role.desired) + pending),
        None if row.old_spec > 0 => row.target.committed + pending,
        None => room,
    };
    row.role.desired.min(room).min(paced).max(row.target.spec)
}

/// Returns how many groups of a role may be starting at a time. The largest role gets its whole
/// `budget` (`maxSurge + maxUnavailable`), and smaller roles a proportional part.
fn pending(size: u64, budget: u64, largest: u64) -> u64 {
    if largest == 0 {
        return 0;
    }
    size.saturating_mul(budget).div_ceil(largest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn starting_groups_are_proportional_to_role_size() {
        for (sizes, budget, expected) in [
            ([8, 4], 4, [4, 2]),
            ([3, 7], 1, [1, 1]),
            ([1, 5], 1, [1, 1]),
            ([0, 8], 4, [0, 4]),
            ([8, 4], 0, [0, 0]),
            ([0, 0], 4, [0, 0]),
        ] {
            let largest = sizes.into_iter().max().unwrap();
            let all = sizes.map(|size| pending(size, budget, largest));
            assert_eq!(all, expected, "{sizes:?} with {budget}");
        }
    }
}
