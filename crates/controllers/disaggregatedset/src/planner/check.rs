//! Validates a step before it is applied.
//!
//! The checks inspect the resulting counts, so a bug in choosing a step causes a reconcile error
//! instead of an outage.

use std::iter::zip;

use super::bounds::{Bounds, Relax};
use super::role_bounds::RoleBounds;
use super::state::{ReplicaStep, SliceRollout};
use super::window::Window;
use super::{retire, scale_down, scale_up};

/// The reason why a rollout step is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Violation {
    /// No replica count changes.
    #[error("the step changes nothing")]
    Empty,
    /// The step omits a role's count, grows an old revision, or shrinks the new revision too far.
    #[error("a replica count changes in the wrong direction")]
    Direction,
    /// A role grows above `replicas + maxSurge`.
    #[error("a role exceeds maxSurge")]
    Ceiling,
    /// A role gets too far ahead of the others.
    #[error("a role gets too far ahead of the other roles")]
    Window,
    /// An old revision loses one role but keeps others, which cannot serve without it.
    #[error("an old revision is left without one of its roles")]
    Completeness,
    /// A role drops below `replicas - maxUnavailable` ready groups.
    #[error("a role exceeds maxUnavailable")]
    Availability,
    /// A step that is meant to remove groups adds some, or the reverse.
    #[error("the changes do not match the kind of step")]
    WrongKind,
}

/// Validates `step` against all rollout limits except those in `relaxes`. Returns the first
/// violation.
pub(super) fn check(
    rollout: &SliceRollout,
    step: &ReplicaStep,
    relaxes: &[Relax],
) -> Result<(), Violation> {
    let step = StepChecker {
        rollout,
        step,
        relaxes,
        bounds: Bounds::relaxed(rollout, step.retiring, relaxes),
    };
    let require = |holds: bool, violation| if holds { Ok(()) } else { Err(violation) };
    require(step.has_all_counts(), Violation::Direction)?;
    require(
        step.retires() || step.grows() || step.shrinks(),
        Violation::Empty,
    )?;
    require(step.keeps_direction(), Violation::Direction)?;
    require(step.keeps_ceiling(), Violation::Ceiling)?;
    if !relaxes.contains(&Relax::Window) {
        require(step.grows_within_window(), Violation::Window)?;
        require(step.retires_within_window(), Violation::Window)?;
    }
    require(step.keeps_complete(), Violation::Completeness)?;
    require(step.keeps_available(), Violation::Availability)?;
    require(step.matches_purpose(), Violation::WrongKind)
}

struct StepChecker<'a> {
    rollout: &'a SliceRollout,
    step: &'a ReplicaStep,
    relaxes: &'a [Relax],
    bounds: Bounds,
}

impl StepChecker<'_> {
    fn has_all_counts(&self) -> bool {
        let (step, roles) = (self.step, self.bounds.rows.len());
        let has_no_old_revision = step.retiring.is_none() && step.old.is_empty();
        step.target.len() == roles && (step.old.len() == roles || has_no_old_revision)
    }

    /// Checks that the old revision does not grow, and that the new revision shrinks only as far as
    /// permitted.
    fn keeps_direction(&self) -> bool {
        if self.old().any(|(row, count)| count > row.retiring.replicas) {
            return false;
        }
        if self.retires() {
            // The old and new revisions must not shrink in the same step, because each scale-down
            // relies on the other revision's ready groups.
            return !self.shrinks();
        }
        self.target().all(|(row, count)| {
            let lowest = scale_down::scaled_down(self.rollout.policy, row);
            let is_withdrawn = self.relaxes.contains(&Relax::TargetSize)
                && count >= scale_down::withdrawn(&self.bounds, row);
            count >= lowest || is_withdrawn
        })
    }

    fn keeps_ceiling(&self) -> bool {
        let extra = u64::from(self.relaxes.contains(&Relax::CeilingByOne));
        self.target().all(|(row, count)| {
            let highest = row.ceiling.max(row.total_replicas()) + extra;
            count <= row.target.replicas || row.old_replicas + count <= highest
        })
    }

    fn grows_within_window(&self) -> bool {
        let needed = |row: &RoleBounds| scale_up::needed_replicas(row);
        let window = Window::new(
            self.target()
                .map(|(row, count)| (needed(row), count.max(row.target.replicas))),
        );
        self.target()
            .all(|(row, count)| count <= scale_up::highest_in_window(&self.bounds, window, row))
    }

    fn retires_within_window(&self) -> bool {
        let window = retire::window(&self.bounds, &self.step.old);
        let ahead = u64::from(self.relaxes.contains(&Relax::WindowByOne));
        self.old().all(|(row, count)| {
            count >= retire::lowest_in_window(window, row, row.excess.max(ahead))
        })
    }

    /// Checks that the old revision either keeps a group of every running role or loses all roles
    /// together, unless an outage is allowed.
    fn keeps_complete(&self) -> bool {
        let running = || self.old().filter(|(row, _)| row.retiring.replicas > 0);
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
        retire::is_safe(&self.bounds.for_target(self.rollout), &shrunk)
    }

    fn matches_purpose(&self) -> bool {
        self.relaxes.iter().all(|relax| match relax {
            Relax::Window => true,
            Relax::CeilingByOne => !self.retires() && !self.shrinks(),
            Relax::TargetSize | Relax::FloorToOldSize => !self.grows(),
            _ => !self.grows() && !self.shrinks(),
        })
    }

    /// Pairs each role with its next replicas in the old revision.
    fn old(&self) -> impl Iterator<Item = (&RoleBounds, u64)> {
        zip(&self.bounds.rows, self.step.old.iter().copied())
    }

    /// Pairs each role with its next replicas in the new revision.
    fn target(&self) -> impl Iterator<Item = (&RoleBounds, u64)> {
        zip(&self.bounds.rows, self.step.target.iter().copied())
    }

    fn retires(&self) -> bool {
        self.old().any(|(row, count)| count < row.retiring.replicas)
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
