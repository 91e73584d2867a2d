//! Validates a step before it is applied.
//!
//! The checks inspect the resulting counts, so a bug in choosing a step causes a reconcile error
//! instead of an outage. The terms are defined in the parent module.

use super::bounds::{Bounds, RoleBounds};
use super::window::Window;
use super::{Rollout, Step, StepKind, drain, scale_down, scale_up, step};

/// An invariant that a step breaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Violation {
    /// No replica count changes.
    #[error("the step changes nothing")]
    Empty,
    /// A count is missing, an old revision grows, or the target shrinks when it must not.
    #[error("a replica count changes in the wrong direction")]
    Direction,
    /// A role grows above its ceiling.
    #[error("a role exceeds maxSurge")]
    Ceiling,
    /// A role gets too far ahead of the others.
    #[error("a role gets too far ahead of the other roles")]
    Window,
    /// An old revision loses one role but keeps others, which cannot serve without it.
    #[error("an old revision is left without one of its roles")]
    Completeness,
    /// A role drops below its floor.
    #[error("a role exceeds maxUnavailable")]
    Availability,
    /// The changes are not allowed for the step's [`StepKind`].
    #[error("the changes do not match the kind of step")]
    WrongKind,
}

/// Validates `step` against the state that it was planned from.
///
/// # Errors
/// Returns the first invariant that the step breaks.
pub fn check(rollout: &Rollout, step: &Step) -> Result<(), Violation> {
    check_as(Origin::Planner, rollout, step)
}

/// Validates `step`, lets `adjust` replace or postpone it, and validates the result, which is the
/// step to apply.
///
/// # Errors
/// Returns the first invariant that either step breaks.
pub fn finalize(
    rollout: &Rollout,
    step: Step,
    adjust: impl FnOnce(Step) -> Option<Step>,
) -> Result<Option<Step>, Violation> {
    check(rollout, &step)?;
    let Some(adjusted) = adjust(step) else {
        return Ok(None);
    };
    check_as(Origin::Adjusted, rollout, &adjusted)?;
    Ok(Some(adjusted))
}

/// The source of a step. The limits that users set apply to both.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Origin {
    Planner,
    /// The step accounts for sub-roles that share a child, which the planner takes for independent.
    /// Holding one back lets the others leave the window, and draining one can free the capacity
    /// that another needs. Rejecting either would stall the rollout.
    Adjusted,
}

fn check_as(origin: Origin, rollout: &Rollout, step: &Step) -> Result<(), Violation> {
    let mut bounds = Bounds::new(rollout, step.active);
    if step.kind == StepKind::Fallback {
        step::lower_floors(&mut bounds);
    }
    let roles = bounds.rows.len();
    let has_old = step.old.len() == roles || step.active.is_none() && step.old.is_empty();
    if !has_old || step.target.len() != roles {
        return Err(Violation::Direction);
    }
    let checker = Checker {
        origin,
        rollout,
        step,
        bounds: &bounds,
    };
    let rules = [
        (Violation::Empty, checker.changes()),
        (Violation::Direction, checker.keeps_direction()),
        (Violation::Ceiling, checker.keeps_ceiling()),
        (Violation::Window, checker.keeps_window()),
        (Violation::Completeness, checker.keeps_complete()),
        (Violation::Availability, checker.keeps_available()),
        (Violation::WrongKind, checker.matches_kind()),
    ];
    let broken = rules.into_iter().find(|(_, holds)| !holds);
    broken.map_or(Ok(()), |(violation, _)| Err(violation))
}

struct Checker<'a> {
    origin: Origin,
    rollout: &'a Rollout,
    step: &'a Step,
    bounds: &'a Bounds,
}

impl Checker<'_> {
    /// Pairs each role with its next count in the active revision.
    fn old(&self) -> impl Iterator<Item = (&RoleBounds, u64)> {
        self.bounds.rows.iter().zip(self.step.old.iter().copied())
    }

    fn target(&self) -> impl Iterator<Item = (&RoleBounds, u64)> {
        self.bounds
            .rows
            .iter()
            .zip(self.step.target.iter().copied())
    }

    fn drains(&self) -> bool {
        self.old().any(|(row, count)| count < row.active.replicas)
    }

    fn grows(&self) -> bool {
        self.target()
            .any(|(row, count)| count > row.target.replicas)
    }

    fn shrinks(&self) -> bool {
        self.target()
            .any(|(row, count)| count < row.target.replicas)
    }

    fn changes(&self) -> bool {
        self.drains() || self.grows() || self.shrinks()
    }

    /// Checks that old revisions only shrink, and that the target shrinks only as far as permitted.
    /// They never shrink together, because each would rely on the other's ready groups.
    fn keeps_direction(&self) -> bool {
        let keeps = |(row, count): (&RoleBounds, u64)| {
            let lowest = scale_down::scaled_down(self.rollout.policy, row)
                .min(scale_down::trimmed(self.bounds, row));
            count >= row.target.replicas || (!self.drains() && count >= lowest)
        };
        self.old().all(|(row, count)| count <= row.active.replicas) && self.target().all(keeps)
    }

    fn keeps_ceiling(&self) -> bool {
        let extra = u64::from(self.step.kind == StepKind::Bootstrap);
        let keeps = |(row, count): (&RoleBounds, u64)| {
            let highest = row.ceiling().max(row.total_replicas()) + extra;
            count <= row.target.replicas || row.old_replicas + count <= highest
        };
        self.target().all(keeps)
    }

    fn keeps_window(&self) -> bool {
        if self.origin == Origin::Adjusted {
            return true;
        }
        let size_and_progress = |(row, count): (&RoleBounds, u64)| {
            let progress = count.max(row.target.replicas);
            (scale_up::needed_replicas(self.bounds, row), progress)
        };
        let sizes: Vec<(u64, u64)> = self.target().map(size_and_progress).collect();
        let window = Window::new(sizes.iter().copied());
        let mut grown = self.target().zip(&sizes);
        let is_within = self.step.kind == StepKind::GrowOnly
            || grown.all(|((row, count), (size, _))| {
                count <= row.target.replicas
                    || window.is_some_and(|range| count <= range.max_progress(*size))
            });
        let drained =
            |(row, count): (&RoleBounds, u64)| (row.baseline, row.baseline.saturating_sub(count));
        let window = Window::new(self.old().map(drained));
        let mut old = self.old();
        is_within && old.all(|(row, count)| count >= self.lowest_in_window(window, row))
    }

    /// Returns the lowest count to which the step may drain a role of the active revision.
    fn lowest_in_window(&self, window: Option<Window>, row: &RoleBounds) -> u64 {
        let max_progress = window.map_or(0, |window| window.max_progress(row.baseline));
        let held = row
            .baseline
            .saturating_sub(max_progress)
            .min(row.active.replicas);
        let ahead = self
            .bounds
            .excess(row)
            .max((self.step.kind == StepKind::Release).into());
        held.min(row.active.replicas.saturating_sub(ahead))
    }

    /// Checks that the active revision keeps a group of every required role, or of none.
    fn keeps_complete(&self) -> bool {
        let required_roles = || {
            let required = |row: &RoleBounds| row.baseline > 0 && row.active.replicas > 0;
            self.old().filter(move |(row, _)| required(row))
        };
        self.bounds.allows_outage
            || required_roles().all(|(_, count)| count == 0)
            || required_roles().all(|(_, count)| count > 0)
    }

    fn keeps_available(&self) -> bool {
        let keeps_old = self.step.old.is_empty() || drain::is_safe(self.bounds, &self.step.old);
        let shrunk = self
            .target()
            .map(|(row, count)| count.min(row.target.replicas));
        let shrunk: Vec<u64> = shrunk.collect();
        let as_active = Bounds::for_target(self.rollout);
        keeps_old && (!self.shrinks() || drain::is_safe(&as_active, &shrunk))
    }

    fn matches_kind(&self) -> bool {
        let has_old = self.bounds.rows.iter().any(|row| row.old_replicas > 0);
        let helps_scheduling =
            || self.origin == Origin::Adjusted || step::frees_capacity(self.bounds, &self.step.old);
        match self.step.kind {
            StepKind::Ordinary => true,
            StepKind::Release => !self.grows() && !self.shrinks(),
            StepKind::Bootstrap => !self.drains() && !self.shrinks(),
            StepKind::Fallback => !self.grows() && !self.shrinks() && helps_scheduling(),
            StepKind::GrowOnly => !has_old,
        }
    }
}
