//! Leader election with a Lease, compatible with client-go's.
//!
//! A Lease expires when it has not changed for its duration on the local monotonic clock. Its
//! timestamps are never compared, so clock skew is harmless. Every write has a resourceVersion
//! precondition, so only one candidate can win.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use lws_model::resource_version;

use super::workqueue::unit_interval;

/// Maximum random delay before a candidate acquires a released Lease.
pub const MAX_ACQUIRE_JITTER: Duration = Duration::from_millis(200);
/// Maximum jitter of the polling interval, as a multiple of `retryPeriod`.
const JITTER_FACTOR: f64 = 1.2;

/// Validated leader election timings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timings {
    lease: Duration,
    renew: Duration,
    retry: Duration,
}

/// An invalid combination of timings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TimingError {
    /// `leaseDuration` is too short: another replica could take over while the holder still leads.
    #[error("leaseDuration must be greater than renewDeadline")]
    LeaseTooShort,
    /// `renewDeadline` is too short: a single failed renewal would end leadership.
    #[error("renewDeadline must be greater than retryPeriod*JitterFactor")]
    DeadlineTooShort,
    /// A duration is zero.
    #[error("{0} must be greater than zero")]
    Zero(&'static str),
}

impl Timings {
    /// Validates the timings as client-go does.
    ///
    /// # Errors
    /// Returns the first violated constraint.
    pub fn new(
        lease_duration: Duration,
        renew_deadline: Duration,
        retry_period: Duration,
    ) -> Result<Self, TimingError> {
        if lease_duration <= renew_deadline {
            return Err(TimingError::LeaseTooShort);
        }
        // Compare with `retry_period * JITTER_FACTOR`, in integer arithmetic.
        if renew_deadline.as_nanos() * 10 <= retry_period.as_nanos() * 12 {
            return Err(TimingError::DeadlineTooShort);
        }
        if retry_period.is_zero() {
            return Err(TimingError::Zero("retryPeriod"));
        }
        Ok(Self {
            lease: lease_duration,
            renew: renew_deadline,
            retry: retry_period,
        })
    }

    /// Returns the timeout for Lease requests.
    pub fn request_timeout(&self) -> Duration {
        (self.renew / 2).max(Duration::from_secs(1))
    }
}

/// The fields of a Lease that the election uses.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Record {
    /// `metadata.resourceVersion`, or empty if the Lease must be created.
    pub version: Arc<str>,
    /// `holderIdentity`, or empty if the Lease was released.
    pub holder: Arc<str>,
    /// `leaseDurationSeconds`: how long the Lease must stay unchanged before another candidate may
    /// take it over.
    pub duration_seconds: Option<i32>,
    /// `acquireTime`: when the holder took over, by its own clock.
    pub acquired: Option<Timestamp>,
    /// `renewTime`. It only ensures that each renewal changes the Lease, and is never compared with
    /// a clock.
    pub renewed: Option<Timestamp>,
    /// `leaseTransitions`: how often the holder has changed.
    pub transitions: i32,
}

/// The next action of the election loop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ElectionAction {
    /// Get the Lease, then call [`Elector::read`] or [`Elector::read_failed`].
    Read,
    /// Write [`Elector::desired_record`], then call [`Elector::succeeded`] or [`Elector::failed`].
    Acquire,
    /// Renew the Lease that this replica holds. The calls are the same as for [`Self::Acquire`].
    Renew,
    /// Wait until this time or the next watch event.
    Wait(Duration),
    /// Exit the process, because leadership is lost.
    Lost,
}

/// The category of a failed Lease write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaseWriteFailure {
    /// The Lease changed since it was read.
    Conflict,
    /// Any other error, including a timeout.
    Other,
}

/// The *fence*: the deadlines that stop a leader's writes before its Lease can expire, so that they
/// never overlap with the next leader's.
///
/// With a `renewDeadline` of 10 s and a `leaseDuration` of 15 s, a leader that sent its last
/// successful renewal at 100 s starts no write after 110 s, and abandons those in flight at 115 s.
/// A candidate observed that renewal no earlier than 100 s, so it waits until at least 115 s.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fence {
    /// The time before which a write must start: the last renewal plus `renewDeadline`.
    pub start_by: Duration,
    /// The time by which a write must have finished: the last renewal plus `leaseDuration`.
    pub finish_by: Duration,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum ElectorRole {
    Candidate,
    Holder {
        /// The time at which the last successful renewal was sent.
        renewed: Duration,
    },
    Lost,
}

/// The election state of one replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Elector {
    identity: Arc<str>,
    timings: Timings,
    role: ElectorRole,
    /// The last observed Lease, or `None` if it does not exist.
    observed: Option<Record>,
    /// The time at which the observed Lease expires.
    expires_at: Duration,
    /// The earliest time of the next write.
    write_at: Duration,
    /// Whether the Lease must be read before the next write.
    is_stale: bool,
    /// The time of the next read.
    read_at: Option<Duration>,
    is_watched: bool,
}

impl Elector {
    /// Creates a candidate. `identity` must be unique to the process.
    pub fn new(identity: &str, timings: Timings) -> Self {
        Self {
            identity: identity.into(),
            timings,
            role: ElectorRole::Candidate,
            observed: None,
            expires_at: Duration::ZERO,
            write_at: Duration::ZERO,
            is_stale: true,
            read_at: Some(Duration::ZERO),
            is_watched: false,
        }
    }

    /// Returns the next action. A leader that has passed `renewDeadline` gets `Lost` even if a
    /// renewal is due, because the [`Fence`] has already stopped its writes.
    pub fn decide(&self, now: Duration) -> ElectionAction {
        let (write_at, write, deadline) = match self.role {
            ElectorRole::Lost => return ElectionAction::Lost,
            ElectorRole::Holder { renewed } => (
                self.write_at,
                ElectionAction::Renew,
                Some(renewed + self.timings.renew),
            ),
            ElectorRole::Candidate => (
                self.write_at.max(self.expires_at),
                ElectionAction::Acquire,
                None,
            ),
        };
        // If the cached Lease is stale, read it before writing, because the write would only
        // conflict.
        let write_at = if self.is_stale { None } else { Some(write_at) };
        let is_due = |at: Option<Duration>| at.is_some_and(|at| now >= at);
        if is_due(deadline) {
            ElectionAction::Lost
        } else if is_due(write_at) {
            write
        } else if is_due(self.read_at) {
            ElectionAction::Read
        } else {
            // `earliest` is never `None`, because a read is scheduled whenever `write_at` is
            // `None`.
            let earliest = [deadline, write_at, self.read_at]
                .into_iter()
                .flatten()
                .min();
            ElectionAction::Wait(earliest.unwrap_or(now + self.timings.retry))
        }
    }

    /// Handles a watch event, where `None` is a deletion. Older versions are ignored, because the
    /// watch can lag behind a read. `random` is from 0 to 1.
    pub fn observe(&mut self, record: Option<Record>, now: Duration, random: f64) {
        if let (Some(old), Some(new)) = (&self.observed, &record)
            && resource_version::compare(&new.version, &old.version)
                .is_some_and(std::cmp::Ordering::is_lt)
        {
            return;
        }
        self.read(record, now, random);
    }

    /// Handles the response to a GET of the Lease. Even an older resourceVersion is accepted,
    /// because versions go back after an etcd restore.
    pub fn read(&mut self, record: Option<Record>, now: Duration, random: f64) {
        let is_first = self.is_stale && self.observed.is_none();
        let has_changed = is_first || record != self.observed;
        self.is_stale = false;
        self.read_at = self.next_poll(now, random);
        if has_changed {
            self.expires_at = now + self.remaining(record.as_ref(), random);
            self.observed = record;
            self.check_holder(now);
        }
    }

    /// Returns how long a candidate must wait after it observed a change to `record`.
    fn remaining(&self, record: Option<&Record>, random: f64) -> Duration {
        match record {
            None => Duration::ZERO,
            Some(record) if record.holder == self.identity => Duration::ZERO,
            // The Lease was released. Jitter keeps the standbys from all writing at once.
            Some(record) if record.holder.is_empty() => {
                MAX_ACQUIRE_JITTER.mul_f64(unit_interval(random))
            }
            Some(record) => {
                let stated = record
                    .duration_seconds
                    .and_then(|seconds| u64::try_from(seconds).ok());
                stated
                    .filter(|seconds| *seconds > 0)
                    .map_or(self.timings.lease, Duration::from_secs)
            }
        }
    }

    /// If this replica leads, checks the holder of the observed Lease. Steps down if it is another
    /// replica, and renews immediately if there is none.
    fn check_holder(&mut self, now: Duration) {
        let ElectorRole::Holder { .. } = self.role else {
            return;
        };
        match self.observed.as_ref().map(|record| &record.holder) {
            Some(holder) if *holder == self.identity => {}
            Some(holder) if !holder.is_empty() => self.role = ElectorRole::Lost,
            Some(_) | None => self.write_at = now,
        }
    }

    /// Records whether the watch of the Lease is healthy. While it is not, the Lease is polled.
    pub fn watching(&mut self, is_watched: bool, now: Duration, random: f64) {
        if self.is_watched == is_watched {
            return;
        }
        self.is_watched = is_watched;
        if !self.is_stale {
            self.read_at = self.next_poll(now, random);
        }
    }

    /// Returns the time of the next poll of the Lease, or `None` while the watch reports its
    /// changes.
    fn next_poll(&self, now: Duration, random: f64) -> Option<Duration> {
        if self.is_watched {
            return None;
        }
        let retry = self.timings.retry;
        Some(now + retry + retry.mul_f64(JITTER_FACTOR * unit_interval(random)))
    }

    /// Handles the success of a write that was sent at `sent`.
    pub fn succeeded(&mut self, record: Record, sent: Duration) {
        match self.role {
            ElectorRole::Lost => return,
            ElectorRole::Candidate | ElectorRole::Holder { .. } => {
                self.role = ElectorRole::Holder { renewed: sent }
            }
        }
        self.observed = Some(record);
        self.is_stale = false;
        self.read_at = None;
        self.write_at = sent + self.timings.retry;
    }

    /// Handles a failed write by scheduling a retry after `retryPeriod`. After a conflict, the
    /// Lease is read first.
    pub fn failed(&mut self, failure: LeaseWriteFailure, sent: Duration) {
        self.write_at = sent + self.timings.retry;
        if failure == LeaseWriteFailure::Conflict {
            self.is_stale = true;
            self.read_at = Some(sent);
        }
    }

    /// Schedules another read after `retryPeriod`.
    pub fn read_failed(&mut self, sent: Duration) {
        self.read_at = Some(sent + self.timings.retry);
    }

    /// Returns whether this replica acquired the Lease. Use [`Self::fence`] to check for expiry.
    pub fn is_leader(&self) -> bool {
        matches!(self.role, ElectorRole::Holder { .. })
    }

    /// Returns the write deadlines, if this replica leads.
    pub fn fence(&self) -> Option<Fence> {
        match self.role {
            ElectorRole::Holder { renewed } => Some(Fence {
                start_by: renewed + self.timings.renew,
                finish_by: renewed + self.timings.lease,
            }),
            ElectorRole::Candidate | ElectorRole::Lost => None,
        }
    }

    /// Builds the record to write in order to acquire or renew the Lease.
    pub fn desired_record(&self, now: Timestamp) -> Record {
        let old = self.observed.clone().unwrap_or_default();
        let is_holder = old.holder == self.identity;
        let is_new = self.observed.is_none();
        Record {
            holder: self.identity.clone(),
            duration_seconds: Some(i32::try_from(self.timings.lease.as_secs()).unwrap_or(i32::MAX)),
            acquired: if is_holder { old.acquired } else { Some(now) },
            renewed: Some(now),
            transitions: if is_holder || is_new {
                old.transitions
            } else {
                old.transitions.saturating_add(1)
            },
            version: old.version,
        }
    }

    /// Builds the record that releases the Lease, so that a standby can take over at once. Returns
    /// `None` unless this replica leads.
    pub fn release(&self, now: Timestamp) -> Option<Record> {
        if !self.is_leader() {
            return None;
        }
        let old = self.observed.as_ref()?;
        Some(Record {
            holder: "".into(),
            duration_seconds: Some(1),
            acquired: Some(now),
            renewed: Some(now),
            ..old.clone()
        })
    }
}

#[cfg(test)]
mod tests;
