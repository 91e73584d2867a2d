//! Keeps a replica from writing once another one may hold the Lease.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::time::Instant;

/// A check that precedes every write. It passes only until a deadline, which each renewal of the
/// Lease extends.
#[derive(Clone, Debug)]
pub struct Fence(Arc<Mutex<State>>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// Leader election is disabled.
    Open,
    /// The Lease is held. Writes must start before `until`, the renew deadline, and finish before
    /// the Lease's `expiry`.
    Held { until: Instant, expiry: Instant },
    /// The Lease has not been acquired yet.
    Pending,
    /// The Lease was lost or released.
    Closed,
}

/// The error for a write without a valid Lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fenced;

impl Fence {
    /// Creates a fence that admits all writes, for a manager without leader election.
    pub fn open() -> Self {
        Self::from(State::Open)
    }

    /// Creates a fence that admits no writes until [`Self::open_until`] is called.
    pub fn pending() -> Self {
        Self::from(State::Pending)
    }

    fn from(state: State) -> Self {
        Self(Arc::new(Mutex::new(state)))
    }

    /// Admits writes that start before `until`. They must finish by `expiry`.
    pub fn open_until(&self, until: Instant, expiry: Instant) {
        let mut state = self.0.lock();
        if *state != State::Closed {
            *state = State::Held { until, expiry };
        }
    }

    /// Rejects all further writes.
    pub fn close(&self) {
        *self.0.lock() = State::Closed;
    }

    /// Admits a write that starts at `now`, and returns its deadline. There is none without leader
    /// election.
    ///
    /// # Errors
    /// Returns [`Fenced`] if this replica does not hold a valid Lease.
    pub fn admit(&self, now: Instant) -> Result<Option<Instant>, Fenced> {
        match *self.0.lock() {
            State::Open => Ok(None),
            State::Held { until, expiry } if now < until => Ok(Some(expiry)),
            State::Held { .. } | State::Pending | State::Closed => Err(Fenced),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn admits_writes_only_between_renewal_and_deadline() {
        let now = Instant::now();
        let (until, expiry) = (now + Duration::from_secs(10), now + Duration::from_secs(15));
        let fence = Fence::pending();
        assert_eq!(fence.admit(now), Err(Fenced));
        fence.open_until(until, expiry);
        assert_eq!(fence.admit(now), Ok(Some(expiry)));
        assert_eq!(fence.admit(until), Err(Fenced));
    }

    #[test]
    fn closing_is_permanent() {
        let now = Instant::now();
        let fence = Fence::pending();
        fence.close();
        fence.open_until(now + Duration::from_secs(10), now + Duration::from_secs(15));
        assert_eq!(fence.admit(now), Err(Fenced));
    }
}
