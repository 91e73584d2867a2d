//! Validates a step before it is applied.
//!
//! The checks inspect the resulting counts, so a bug in choosing a step causes a reconcile error
//! instead of an outage. The terms are defined in the parent module.

use super::bounds::{Row, View};
use super::window::Window;
use super::{Kind, Rollout, Step, drain, scale_down, scale_up, step};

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
    /// The changes are not allowed for the step's [`Kind`].
    #[error("the changes do not match the kind of step")]
    Marker,
}

/// Validates `step` against the state that it was planned from.
///
/// # Errors
/// Returns the first invariant that the step breaks.
pub fn check(rollout: &Rollout, step: &Step) -> Result<(), Violation> {
    let mut view = View::of(rollout, step.active);
    if step.kind == Kind::Fallback {
        step::lower_floors(&mut view);
    }
    let roles = view.rows.len();
    let has_old = step.old.len() == roles || step.active.is_none() && step.old.is_empty();
    if !has_old || step.target.len() != roles {
        return Err(Violation::Direction);
    }
    let judged = Judged {
        rollout,
        step,
        view: &view,
    };
    let rules = [
        (Violation::Empty, judged.changes()),
        (Violation::Direction, judged.keeps_direction()),
        (Violation::Ceiling, judged.keeps_ceiling()),
        (Violation::Window, judged.keeps_window()),
        (Violation::Completeness, judged.keeps_complete()),
        (Violation::Availability, judged.keeps_available()),
        (Violation::Marker, judged.is_what_it_says()),
    ];
    let broken = rules.into_iter().find(|(_, holds)| !holds);
    broken.map_or(Ok(()), |(violation, _)| Err(violation))
}

struct Judged<'a> {
    rollout: &'a Rollout,
    step: &'a Step,
    view: &'a View,
}

impl Judged<'_> {
    /// Pairs each role with its next count in the active revision.
    fn old(&self) -> impl Iterator<Item = (&Row, u64)> {
        self.view.rows.iter().zip(self.step.old.iter().copied())
    }

    fn target(&self) -> impl Iterator<Item = (&Row, u64)> {
        self.view.rows.iter().zip(self.step.target.iter().copied())
    }

    fn drains(&self) -> bool {
        self.old().any(|(row, count)| count < row.active.spec)
    }

    fn grows(&self) -> bool {
        self.target().any(|(row, count)| count > row.target.spec)
    }

    fn shrinks(&self) -> bool {
        self.target().any(|(row, count)| count < row.target.spec)
    }

    fn changes(&self) -> bool {
        self.drains() || self.grows() || self.shrinks()
    }

    /// Checks that old revisions only shrink, and that the target shrinks only as far as permitted.
    /// They never shrink together, because each would rely on the other's ready groups.
    fn keeps_direction(&self) -> bool {
        let keeps = |(row, count): (&Row, u64)| {
            let lowest = scale_down::scaled_down(self.rollout.policy, row)
                .min(scale_down::trimmed(self.view, row));
            count >= row.target.spec || (!self.drains() && count >= lowest)
        };
        self.old().all(|(row, count)| count <= row.active.spec) && self.target().all(keeps)
    }

    fn keeps_ceiling(&self) -> bool {
        let extra = u64::from(self.step.kind == Kind::Bootstrap);
        let keeps = |(row, count): (&Row, u64)| {
            let highest = row.ceiling().max(row.all_spec()) + extra;
            count <= row.target.spec || row.old_spec + count <= highest
        };
        self.target().all(keeps)
    }

    fn keeps_window(&self) -> bool {
        let phase = |(row, count): (&Row, u64)| {
            let progress = count.max(row.target.spec);
            (scale_up::phase_target(self.view, row), progress)
        };
        let sizes: Vec<(u64, u64)> = self.target().map(phase).collect();
        let window = Window::over(sizes.iter().copied());
        let mut grown = self.target().zip(&sizes);
        let is_within = self.step.kind == Kind::GrowOnly
            || grown.all(|((row, count), (size, _))| {
                count <= row.target.spec || window.is_some_and(|of| count <= of.reach(*size))
            });
        let drained =
            |(row, count): (&Row, u64)| (row.baseline, row.baseline.saturating_sub(count));
        let window = Window::over(self.old().map(drained));
        let mut old = self.old();
        is_within && old.all(|(row, count)| count >= self.lowest_in(window, row))
    }

    fn lowest_in(&self, window: Option<Window>, row: &Row) -> u64 {
        let reach = window.map_or(0, |window| window.reach(row.baseline));
        let held = row.baseline.saturating_sub(reach).min(row.active.spec);
        let ahead = self
            .view
            .excess(row)
            .max((self.step.kind == Kind::Release).into());
        held.min(row.active.spec.saturating_sub(ahead))
    }

    fn keeps_complete(&self) -> bool {
        let left = || {
            let required = |row: &Row| row.baseline > 0 && row.active.spec > 0;
            self.old().filter(move |(row, _)| required(row))
        };
        self.view.allows_outage
            || left().all(|(_, count)| count == 0)
            || left().all(|(_, count)| count > 0)
    }

    fn keeps_available(&self) -> bool {
        let keeps_old = self.step.old.is_empty() || drain::is_safe(self.view, &self.step.old);
        let shrunk = self.target().map(|(row, count)| count.min(row.target.spec));
        let shrunk: Vec<u64> = shrunk.collect();
        let as_active = View::of_target(self.rollout);
        keeps_old && (!self.shrinks() || drain::is_safe(&as_active, &shrunk))
    }

    fn is_what_it_says(&self) -> bool {
        let has_old = self.view.rows.iter().any(|row| row.old_spec > 0);
        let makes_room = || step::makes_room(self.view, &self.step.old);
        match self.step.kind {
            Kind::Ordinary => true,
            Kind::Release => !self.grows() && !self.shrinks(),
            Kind::Bootstrap => !self.drains() && !self.shrinks(),
            Kind::Fallback => !self.grows() && !self.shrinks() && makes_room(),
            Kind::GrowOnly => !has_old,
        }
    }
}
