//! Validates a step before it is applied.
//!
//! The checks inspect the resulting counts, so a bug in choosing a step causes a reconcile error
//! instead of an outage.

use std::iter::zip;

use super::bounds::{Bounds, RoleBounds};
use super::state::{ReplicaStep, SliceRollout, StepKind};
use super::window::Window;
use super::{capacity, outage, retire, scale_down, scale_up, step};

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

/// Validates `step` against the state that it was planned from, and returns the first invariant
/// that it breaks.
pub(super) fn check(rollout: &SliceRollout, step: &ReplicaStep) -> Result<(), Violation> {
    StepChecker::new(rollout, step, Strictness::Full).check()
}

/// Validates a step that protects sub-roles from each other.
pub(super) fn check_with_sub_roles(
    rollout: &SliceRollout,
    step: &ReplicaStep,
) -> Result<(), Violation> {
    StepChecker::new(rollout, step, Strictness::UserLimits).check()
}

/// The rules that apply to a step.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Strictness {
    Full,
    /// The limits that users set, but not the window or the purpose of a fallback. Delaying one
    /// sub-role lets the others leave the window, and shrinking one can free the capacity that
    /// another needs. Rejecting such a step would stall the rollout.
    UserLimits,
}

struct StepChecker<'a> {
    rollout: &'a SliceRollout,
    step: &'a ReplicaStep,
    strictness: Strictness,
    bounds: Bounds,
}

impl<'a> StepChecker<'a> {
    fn new(rollout: &'a SliceRollout, step: &'a ReplicaStep, strictness: Strictness) -> Self {
        let bounds = Bounds::new(rollout, step.active);
        let bounds = match step.kind {
            // A step that makes room becomes a fallback if it takes groups of another sub-role.
            StepKind::Fallback if strictness == Strictness::UserLimits => {
                step::fallback_bounds(outage::without_room(rollout, bounds))
            }
            StepKind::Fallback => step::fallback_bounds(bounds),
            StepKind::MakeRoom => outage::without_room(rollout, capacity::in_place(bounds)),
            _ => bounds,
        };
        Self {
            rollout,
            step,
            strictness,
            bounds,
        }
    }

    fn check(&self) -> Result<(), Violation> {
        let require = |holds: bool, violation| if holds { Ok(()) } else { Err(violation) };
        require(self.has_all_counts(), Violation::Direction)?;
        require(
            self.retires() || self.grows() || self.shrinks(),
            Violation::Empty,
        )?;
        require(self.keeps_direction(), Violation::Direction)?;
        require(self.keeps_ceiling(), Violation::Ceiling)?;
        if self.strictness == Strictness::Full {
            require(self.grows_within_window(), Violation::Window)?;
            require(self.retires_within_window(), Violation::Window)?;
        }
        require(self.keeps_complete(), Violation::Completeness)?;
        require(self.keeps_available(), Violation::Availability)?;
        require(self.matches_kind(), Violation::WrongKind)
    }

    fn has_all_counts(&self) -> bool {
        let (step, roles) = (self.step, self.bounds.rows.len());
        let has_no_old_revision = step.active.is_none() && step.old.is_empty();
        step.target.len() == roles && (step.old.len() == roles || has_no_old_revision)
    }

    /// Checks that old revisions only shrink, and that the target shrinks only as far as permitted.
    fn keeps_direction(&self) -> bool {
        if self.old().any(|(row, count)| count > row.active.replicas) {
            return false;
        }
        if self.retires() {
            // If both shrank, each would rely on the other's ready groups.
            return !self.shrinks();
        }
        self.target().all(|(row, count)| {
            let lowest = scale_down::scaled_down(self.rollout.policy, row);
            let is_withdrawn = self.step.kind == StepKind::MakeRoom
                && count >= capacity::withdrawn(&self.bounds, row);
            count >= lowest || is_withdrawn
        })
    }

    fn keeps_ceiling(&self) -> bool {
        let extra = match self.step.kind {
            StepKind::Bootstrap => 1,
            _ => 0,
        };
        self.target().all(|(row, count)| {
            let highest = row.ceiling.max(row.total_replicas()) + extra;
            count <= row.target.replicas || row.old_replicas + count <= highest
        })
    }

    fn grows_within_window(&self) -> bool {
        if self.step.kind == StepKind::GrowOnly {
            return true;
        }
        let needed = |row: &RoleBounds| scale_up::needed_replicas(row);
        let window = Window::new(
            self.target()
                .map(|(row, count)| (needed(row), count.max(row.target.replicas))),
        );
        self.target().all(|(row, count)| {
            count <= row.target.replicas
                || count <= scale_up::immediate_replicas(&self.bounds, row)
                || window.is_some_and(|window| count <= window.max_progress(needed(row)))
        })
    }

    fn retires_within_window(&self) -> bool {
        let window = retire::window(&self.bounds, &self.step.old);
        let ahead = match self.step.kind {
            StepKind::Unblock | StepKind::MakeRoom => 1,
            _ => 0,
        };
        self.old().all(|(row, count)| {
            count >= retire::lowest_in_window(window, row, row.excess.max(ahead))
        })
    }

    /// Checks that the active revision keeps a group of every required role, or of none.
    fn keeps_complete(&self) -> bool {
        let running = || self.old().filter(|(row, _)| row.active.replicas > 0);
        self.bounds.allows_outage
            || running().all(|(_, count)| count == 0)
            || running().all(|(_, count)| count > 0)
    }

    fn keeps_available(&self) -> bool {
        if !retire::is_safe(&self.bounds, &self.step.old) {
            return false;
        }
        if !self.shrinks() {
            return true;
        }
        let shrunk: Vec<u64> = self
            .target()
            .map(|(row, count)| count.min(row.target.replicas))
            .collect();
        let as_active = match self.step.kind {
            StepKind::MakeRoom => capacity::in_place(Bounds::for_target(self.rollout)),
            _ => Bounds::for_target(self.rollout),
        };
        retire::is_safe(&as_active, &shrunk)
    }

    fn matches_kind(&self) -> bool {
        let only_retires = !self.grows() && !self.shrinks();
        match (self.step.kind, self.strictness) {
            (StepKind::Ordinary, _) => true,
            (StepKind::Unblock, _) | (StepKind::Fallback, Strictness::UserLimits) => only_retires,
            (StepKind::Fallback, Strictness::Full) => {
                only_retires && step::frees_capacity(&self.bounds, &self.step.old)
            }
            (StepKind::MakeRoom, _) => self.rollout.is_at_standstill() && !self.grows(),
            (StepKind::Bootstrap, _) => !self.retires() && !self.shrinks(),
            (StepKind::GrowOnly, _) => self.bounds.rows.iter().all(|row| row.old_replicas == 0),
        }
    }

    /// Pairs each role with its next count in the active revision.
    fn old(&self) -> impl Iterator<Item = (&RoleBounds, u64)> {
        zip(&self.bounds.rows, self.step.old.iter().copied())
    }

    /// Pairs each role with its next count in the target.
    fn target(&self) -> impl Iterator<Item = (&RoleBounds, u64)> {
        zip(&self.bounds.rows, self.step.target.iter().copied())
    }

    fn retires(&self) -> bool {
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
}
