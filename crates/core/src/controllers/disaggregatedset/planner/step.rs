//! Builds each kind of step for one choice of the active revision.
//!
//! A builder returns `None` if its step would change nothing. The terms are defined in the parent
//! module.

use super::bounds::{Bounds, RoleBounds};
use super::{Rollout, Step, StepKind, drain, scale_down, scale_up};

/// Drains and grows within `maxUnavailable` and `maxSurge`.
pub(super) fn ordinary(rollout: &Rollout, active: Option<usize>) -> Option<Step> {
    let bounds = Bounds::new(rollout, active);
    let old = drain::next_replicas(&bounds);
    let mut target = scale_up::next_replicas(&bounds, &scale_up::limits(&bounds));
    let goal = |row: &RoleBounds| scale_down::scaled_down(rollout.policy, row);
    // A drain relies on the target's ready groups, so the target shrinks only without one.
    if old == active_counts(&bounds)
        && let Some(shrunk) = scale_down::towards(rollout, &bounds, goal)
    {
        for ((count, shrunk), row) in target.iter_mut().zip(shrunk).zip(&bounds.rows) {
            if shrunk < row.target.replicas {
                *count = shrunk;
            }
        }
    }
    step_if_changed(&bounds, StepKind::Ordinary, active, old, target)
}

/// Shrinks successors whose groups may hold the capacity that another one's first group needs.
pub(super) fn trim(rollout: &Rollout, active: usize) -> Option<Step> {
    let bounds = Bounds::new(rollout, Some(active));
    let target = scale_down::towards(rollout, &bounds, |row| scale_down::trimmed(&bounds, row))?;
    resize_target(&bounds, StepKind::Ordinary, active, target)
}

/// Drains one group ahead of the other roles to make room for a role that would otherwise need a
/// [`bootstrap`] step.
///
/// The user sets `maxSurge`, whereas the window is internal, so the window is exceeded first. The
/// floors still apply.
pub(super) fn release(rollout: &Rollout, active: usize) -> Option<Step> {
    let grown = bootstrap(rollout, active)?.target;
    let bounds = Bounds::new(rollout, Some(active));
    let rows = || {
        bounds
            .rows
            .iter()
            .zip(&grown)
            .map(|(row, count)| (row, *count > row.target.replicas))
    };
    let is_successor_stuck = rows().any(|(row, is_stuck)| is_stuck && row.is_successor);
    let old = rows().enumerate().find_map(|(index, (row, is_stuck))| {
        let helps = is_stuck || (is_successor_stuck && row.replaced_size > 0);
        let left = row.active.replicas.checked_sub(1)?;
        let mut old = active_counts(&bounds);
        *old.get_mut(index)? = left;
        (helps && (left > 0 || bounds.allows_outage) && drain::is_safe(&bounds, &old))
            .then_some(old)
    })?;
    drain_active(&bounds, StepKind::Release, active, old)
}

/// Adds one group above `maxSurge` to the roles for which waiting would not help.
///
/// This breaks the deadlock in which a drain needs a new ready group and growth needs a drain. It
/// removes nothing, and a role gets no further such group until the whole target is ready.
pub(super) fn bootstrap(rollout: &Rollout, active: usize) -> Option<Step> {
    // An ordinary step may become possible once the previous scale-down has been observed.
    if rollout
        .old
        .iter()
        .flatten()
        .any(|old_role| old_role.groups.has_unobserved_write())
    {
        return None;
    }
    let bounds = Bounds::new(rollout, Some(active));
    // A target in which a role has no groups cannot serve, so only that role needs a group.
    // Otherwise a group that is still starting may yet allow a drain.
    let is_ready =
        |row: &RoleBounds| row.target.committed >= row.target.replicas.max(row.role.desired.min(1));
    let is_target_ready = bounds.rows.iter().all(is_ready);
    let mut limits = scale_up::limits(&bounds);
    for (row, limit) in bounds.rows.iter().zip(&mut limits) {
        if limit.allowed == row.target.replicas && (row.target.replicas == 0 || is_target_ready) {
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
pub(super) fn fallback(rollout: &Rollout, active: usize) -> Option<Step> {
    let mut bounds = Bounds::new(rollout, Some(active));
    lower_floors(&mut bounds);
    let old = drain::next_replicas(&bounds);
    if !frees_capacity(&bounds, &old) {
        return None;
    }
    drain_active(&bounds, StepKind::Fallback, active, old)
}

/// Lowers the floors for a fallback. Serving stops only if a role's `maxUnavailable` covers all its
/// groups.
pub(super) fn lower_floors(bounds: &mut Bounds) {
    let covers_role = |row: &RoleBounds| {
        row.active.replicas > 0 && (1..=row.role.max_unavailable).contains(&row.replaced_size)
    };
    let is_serving = bounds.rename.is_some_and(|rename| rename.is_serving());
    if !bounds.allows_outage && bounds.rows.iter().any(covers_role) {
        bounds.allows_outage = true;
        return;
    }
    let is_down = bounds.allows_outage && bounds.rows.iter().all(|row| row.total_serving == 0);
    for row in &mut bounds.rows {
        // Keep each role's last group, unless a serving successor has taken over from it.
        let lowest = u64::from(!is_serving || row.replaced_size == 0);
        if is_down && row.role.is_unschedulable && row.total_replicas() > row.ceiling() {
            // Keeping this group would make the outage permanent.
            row.floor = row.floor.min(row.total_ready).saturating_sub(1);
        } else if row.floor > lowest {
            row.floor -= 1;
        }
    }
}

/// Checks whether draining to `counts` frees capacity for unschedulable groups above `maxSurge`.
pub(super) fn frees_capacity(bounds: &Bounds, counts: &[u64]) -> bool {
    let rows = || bounds.rows.iter();
    let allowed: u64 = rows()
        .map(|row| row.role.desired + row.role.max_surge)
        .sum();
    let is_rename_stuck = rows().any(|row| row.role.is_unschedulable)
        && rows().map(RoleBounds::total_replicas).sum::<u64>() > allowed;
    let mut drained = rows()
        .zip(counts)
        .filter(|(row, count)| **count < row.active.replicas);
    drained.any(|(row, _)| {
        if row.replaced_size > 0 {
            is_rename_stuck && row.role.max_unavailable > 0
        } else {
            row.role.is_unschedulable && row.total_replicas() > row.ceiling()
        }
    })
}

fn drain_active(bounds: &Bounds, kind: StepKind, active: usize, old: Vec<u64>) -> Option<Step> {
    step_if_changed(bounds, kind, Some(active), old, target_counts(bounds))
}

fn resize_target(bounds: &Bounds, kind: StepKind, active: usize, target: Vec<u64>) -> Option<Step> {
    step_if_changed(bounds, kind, Some(active), active_counts(bounds), target)
}

fn target_counts(bounds: &Bounds) -> Vec<u64> {
    bounds.rows.iter().map(|row| row.target.replicas).collect()
}

fn active_counts(bounds: &Bounds) -> Vec<u64> {
    bounds.rows.iter().map(|row| row.active.replicas).collect()
}

fn step_if_changed(
    bounds: &Bounds,
    kind: StepKind,
    active: Option<usize>,
    old: Vec<u64>,
    target: Vec<u64>,
) -> Option<Step> {
    (old != active_counts(bounds) || target != target_counts(bounds)).then_some(Step {
        kind,
        active,
        old,
        target,
    })
}
