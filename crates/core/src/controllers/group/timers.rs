//! The deadlines of one reconcile.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};

/// The maximum requeue delay. Deadlines derive from stored timestamps, which can be arbitrary.
const MAX_REQUEUE_DELAY: Duration = Duration::from_secs(24 * 3600);

/// The current time, and the earliest time at which a decision can change without a watch event.
pub(super) struct Timers {
    pub now: Timestamp,
    requeue_after: Option<Duration>,
}

impl Timers {
    pub(super) fn new(now: Timestamp) -> Self {
        Self {
            now,
            requeue_after: None,
        }
    }

    /// Requests another reconcile after at most `delay`.
    pub(super) fn requeue(&mut self, delay: Duration) {
        if self.requeue_after.is_none_or(|earlier| delay < earlier) {
            self.requeue_after = Some(delay);
        }
    }

    /// Returns whether `delay` has passed since `start`, and otherwise requeues for that moment.
    pub(super) fn has_expired(&mut self, start: Timestamp, delay: SignedDuration) -> bool {
        let remaining = start.duration_since(self.now).saturating_add(delay);
        if remaining.is_positive() {
            self.requeue(remaining.unsigned_abs().min(MAX_REQUEUE_DELAY));
            return false;
        }
        true
    }

    /// Returns the shortest delay that was requested.
    pub(super) fn requeue_after(&self) -> Option<Duration> {
        self.requeue_after
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn earliest_timer_sets_the_requeue_delay() {
        let mut timers = Timers::new(Timestamp::UNIX_EPOCH);
        for seconds in [20, 10, 30] {
            timers.requeue(Duration::from_secs(seconds));
        }
        assert_eq!(timers.requeue_after(), Some(Duration::from_secs(10)));
    }
}
