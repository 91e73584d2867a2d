//! Builds each kind of step for one choice of the active revision.
//!
//! A builder returns `None` if its step would change nothing. The terms are defined in the parent
//! module.

use super::bounds::{Row, View};
use super::{Kind, Rollout, Step, drain, scale_down, scale_up};

/// Drains and grows within `maxUnavailable` and `maxSurge`.
pub(super) fn ordinary(rollout: &Rollout, active: Option<usize>) -> Option<Step> {
    let view = View::of(rollout, active);
    let old = drain::drained(&view);
    let mut target = scale_up::within(&view, &scale_up::limits(&view));
    let goal = |row: &Row| scale_down::scaled_down(rollout.policy, row);
    // A drain relies on the target's ready groups, so the target shrinks only without one.
    if old == active_counts(&view)
        && let Some(shrunk) = scale_down::towards(rollout, &view, goal)
    {
        for ((count, shrunk), row) in target.iter_mut().zip(shrunk).zip(&view.rows) {
            if shrunk < row.target.spec {
                *count = shrunk;
            }
        }
    }
    changed(&view, Kind::Ordinary, active, old, target)
}

/// Removes surplus groups of the target that block a rename.
pub(super) fn trim(rollout: &Rollout, active: usize) -> Option<Step> {
    let view = View::of(rollout, Some(active));
    let target = scale_down::towards(rollout, &view, |row| scale_down::trimmed(&view, row))?;
    changed(
        &view,
        Kind::Ordinary,
        Some(active),
        active_counts(&view),
        target,
    )
}

/// Drains one group ahead of the other roles to make room for a role that would bootstrap.
///
/// `maxSurge` is the user's limit and the window is not, so the window is relaxed first. The floors
/// still apply.
pub(super) fn release(rollout: &Rollout, active: usize) -> Option<Step> {
    let grown = bootstrap(rollout, active)?.target;
    let view = View::of(rollout, Some(active));
    let rows = || {
        view.rows
            .iter()
            .zip(&grown)
            .map(|(row, count)| (row, *count > row.target.spec))
    };
    let is_successor_stuck = rows().any(|(row, is_stuck)| is_stuck && row.is_successor);
    let old = rows().enumerate().find_map(|(index, (row, is_stuck))| {
        let helps = is_stuck || (is_successor_stuck && row.replaced_size > 0);
        let left = row.active.spec.checked_sub(1)?;
        let mut old = active_counts(&view);
        *old.get_mut(index)? = left;
        (helps && (left > 0 || view.allows_outage) && drain::is_safe(&view, &old)).then_some(old)
    })?;
    changed(
        &view,
        Kind::Release,
        Some(active),
        old,
        target_counts(&view),
    )
}

/// Adds one group above `maxSurge` to the roles for which waiting would not help.
///
/// This breaks the deadlock in which a drain needs a new ready group and growth needs a drain. It
/// removes nothing, and a role gets no further extra group until the whole target is ready.
pub(super) fn bootstrap(rollout: &Rollout, active: usize) -> Option<Step> {
    // An ordinary step may become possible once the previous scale-down has been observed.
    if rollout
        .old
        .iter()
        .flatten()
        .any(|share| share.groups.is_settling())
    {
        return None;
    }
    let view = View::of(rollout, Some(active));
    // A target that lacks a role cannot serve, so only that role needs a group. Otherwise a
    // group that is still starting may yet allow a drain.
    let is_ready = |row: &Row| row.target.committed >= row.target.spec.max(row.role.desired.min(1));
    let is_target_ready = view.rows.iter().all(is_ready);
    let mut limits = scale_up::limits(&view);
    for (row, limit) in view.rows.iter().zip(&mut limits) {
        if limit.hard == row.target.spec && (row.target.spec == 0 || is_target_ready) {
            limit.hard += 1;
        }
    }
    let target = scale_up::within(&view, &limits);
    changed(
        &view,
        Kind::Bootstrap,
        Some(active),
        active_counts(&view),
        target,
    )
}

/// Gives up one group of availability when groups above `maxSurge` cannot be scheduled.
///
/// On a full cluster, only an old group can free the capacity for a bootstrap. The floors are
/// recomputed from the spec for every step, so repeated fallbacks do not lower them further while
/// the slice serves.
pub(super) fn fallback(rollout: &Rollout, active: usize) -> Option<Step> {
    let mut view = View::of(rollout, Some(active));
    lower_floors(&mut view);
    let old = drain::drained(&view);
    if !makes_room(&view, &old) {
        return None;
    }
    changed(
        &view,
        Kind::Fallback,
        Some(active),
        old,
        target_counts(&view),
    )
}

/// Lowers the floors for a fallback. Serving stops only if a role's `maxUnavailable` covers all its
/// groups.
pub(super) fn lower_floors(view: &mut View) {
    let covers_role =
        |row: &Row| row.active.spec > 0 && (1..=row.role.unavailable).contains(&row.replaced_size);
    let is_serving = view.rename.is_some_and(|rename| rename.is_serving());
    if !view.allows_outage && view.rows.iter().any(covers_role) {
        view.allows_outage = true;
        return;
    }
    let is_down = view.allows_outage && view.rows.iter().all(|row| row.observed == 0);
    for row in &mut view.rows {
        // Keep each role's last group, unless a serving successor has taken over from it.
        let lowest = u64::from(!is_serving || row.replaced_size == 0);
        if is_down && row.role.is_unschedulable && row.all_spec() > row.ceiling() {
            // Keeping this group would make the outage permanent.
            row.floor = row.floor.min(row.own_observed).saturating_sub(1);
        } else if row.floor > lowest {
            row.floor -= 1;
        }
    }
}

/// Checks whether draining to `counts` frees capacity for unschedulable groups above `maxSurge`.
pub(super) fn makes_room(view: &View, counts: &[u64]) -> bool {
    let rows = || view.rows.iter();
    let allowed: u64 = rows().map(|row| row.role.desired + row.role.surge).sum();
    let is_rename_stuck = rows().any(|row| row.role.is_unschedulable)
        && rows().map(Row::all_spec).sum::<u64>() > allowed;
    let mut drained = rows()
        .zip(counts)
        .filter(|(row, count)| **count < row.active.spec);
    drained.any(|(row, _)| {
        if row.replaced_size > 0 {
            is_rename_stuck && row.role.unavailable > 0
        } else {
            row.role.is_unschedulable && row.all_spec() > row.ceiling()
        }
    })
}

fn target_counts(view: &View) -> Vec<u64> {
    view.rows.iter().map(|row| row.target.spec).collect()
}

fn active_counts(view: &View) -> Vec<u64> {
    view.rows.iter().map(|row| row.active.spec).collect()
}

fn changed(
    view: &View,
    kind: Kind,
    active: Option<usize>,
    old: Vec<u64>,
    target: Vec<u64>,
) -> Option<Step> {
    let counts = view.rows.iter().zip(old.iter().zip(&target));
    let mut changes =
        counts.map(|(row, (old, target))| *old != row.active.spec || *target != row.target.spec);
    changes.any(|differs| differs).then_some(Step {
        kind,
        active,
        old,
        target,
    })
}
