//! The time of a reconcile, and the timer for the next one.
//!
//! No watch event reports that a deadline has passed. So a decision compares a deadline through
//! [`Timers`], which schedules another reconcile for the moment at which the answer changes.

use std::cell::Cell;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};

/// The maximum requeue delay. It is capped because deadlines are computed from stored timestamps,
/// which can be far in the future.
const MAX_REQUEUE_DELAY: Duration = Duration::from_hours(24);

/// The current time, and the shortest requeue delay that any decision has requested.
#[derive(Debug)]
pub struct Timers {
    /// The current time, to store or display. To compare it with a deadline, use a method.
    pub now: Timestamp,
    requeue_after: Cell<Option<Duration>>,
}

impl Timers {
    /// Starts without a timer.
    pub fn new(now: Timestamp) -> Self {
        Self {
            now,
            requeue_after: Cell::new(None),
        }
    }

    /// Requests another reconcile after at most `delay`.
    pub fn requeue(&self, delay: Duration) {
        if self.requeue_after().is_none_or(|earlier| delay < earlier) {
            self.requeue_after.set(Some(delay));
        }
    }

    /// Returns whether `delay` has passed since `start`, and otherwise requeues for that moment.
    pub fn has_expired(&self, start: Timestamp, delay: SignedDuration) -> bool {
        let remaining = start.duration_since(self.now).saturating_add(delay);
        if remaining.is_positive() {
            self.requeue(remaining.unsigned_abs().min(MAX_REQUEUE_DELAY));
        }
        !remaining.is_positive()
    }

    /// Returns whether there is a `deadline`, and it has been reached. Requeues for a later one.
    pub fn has_passed(&self, deadline: impl Into<Option<Timestamp>>) -> bool {
        let deadline = deadline.into();
        deadline.is_some_and(|time| self.has_expired(time, SignedDuration::ZERO))
    }

    /// Returns whether there is a `deadline` in the future, and if so requeues for it.
    pub fn is_before(&self, deadline: impl Into<Option<Timestamp>>) -> bool {
        deadline.into().is_some_and(|time| !self.has_passed(time))
    }

    /// Returns the shortest delay that was requested.
    pub fn requeue_after(&self) -> Option<Duration> {
        self.requeue_after.get()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn earliest_future_deadline_sets_the_requeue_delay() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let timers = Timers::new(at(100));
        assert!(timers.has_passed(at(100)) && !timers.is_before(at(100)));
        assert!(!timers.has_passed(None) && !timers.is_before(None));
        assert_eq!(timers.requeue_after(), None);

        assert!(timers.is_before(Timestamp::MAX));
        assert_eq!(timers.requeue_after(), Some(MAX_REQUEUE_DELAY));
        assert!(!timers.has_expired(at(90), SignedDuration::from_secs(15)));
        assert!(!timers.has_passed(at(130)));
        timers.requeue(Duration::from_secs(7));
        assert_eq!(timers.requeue_after(), Some(Duration::from_secs(5)));
    }
}
