//! The work queue of one controller, modeled on client-go's rate-limiting queue.
//!
//! A key is queued at most once and is never reconciled concurrently. If it is added during a
//! reconcile, which may have read the cache before the change, it is reconciled once more. Each key
//! has one timer, and the earliest deadline wins.
//!
//! ```text
//!         add, or timer          get
//! Idle -----------------> Ready -----> Running
//!   ^                                     |
//!   +------------- done, defer -----------+
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use lws_plan::PlanError;
use lws_plan::outcome::{ErrorKind, Outcome};

use super::fair_queue::{FairQueue, Namespaced};

/// Initial delay of the exponential backoff, as in controller-runtime.
const BASE_DELAY: Duration = Duration::from_millis(5);
/// Initial delay after a rejected request, which is unlikely to succeed until something changes.
const BASE_DELAY_REJECTED: Duration = Duration::from_secs(30);
/// Maximum delay of a backoff or a `Retry-After`. It is short because only a retry discovers that a
/// failing webhook has recovered, and a group may be down until then.
const MAX_DELAY: Duration = Duration::from_secs(60);
/// Retry delay while an object with another owner has a name that the reconcile needs.
const NAME_TAKEN_DELAY: Duration = Duration::from_secs(30);
/// Delay after a 429 response without `Retry-After`.
const THROTTLED_DELAY: Duration = Duration::from_secs(1);
/// Maximum time to wait for a cache update after a conflict.
const CONFLICT_DELAY: Duration = Duration::from_secs(1);
/// Maximum fraction that jitter adds to a backoff.
const JITTER: f64 = 0.1;

/// The requeue decision of a reconcile.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct ReconcileResult {
    /// The delay until the next reconcile, unless a trigger arrives first.
    pub requeue_after: Option<Duration>,
    /// The reason to retry, or `None` after a success.
    pub retry: Option<Retry>,
}

/// A reason to retry a reconcile.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Retry {
    /// A failed request, or a [`PlanError`] that is treated as [`ErrorKind::Unknown`].
    Failed {
        /// The category, which selects the delay and whether it grows.
        kind: ErrorKind,
        /// The delay that the server requested with `Retry-After`, if any.
        after: Option<Duration>,
    },
    /// A [`PlanError`] with its own retry delay.
    After(Duration),
    /// A write conflicted because the cache was stale.
    Conflict,
}

impl ReconcileResult {
    /// Returns a result that retries with exponential backoff.
    pub fn backoff() -> Self {
        Self {
            requeue_after: None,
            retry: Some(Retry::Failed {
                kind: ErrorKind::Unknown,
                after: None,
            }),
        }
    }

    /// Combines a plan's delay and errors with the outcomes of its execution. A failed request
    /// takes precedence over a conflict, and a conflict over a plan error.
    pub fn new(
        requeue_after: Option<Duration>,
        errors: &[PlanError],
        outcomes: &[&Outcome],
    ) -> Self {
        let failure = outcomes.iter().find_map(|outcome| outcome.failure.as_ref());
        let retry = if let Some(failure) = failure {
            Some(Retry::Failed {
                kind: failure.kind,
                after: failure.retry_after,
            })
        } else if outcomes.iter().any(|outcome| outcome.conflict) {
            Some(Retry::Conflict)
        } else {
            errors.first().map(|error| match error.retry_after {
                Some(delay) => Retry::After(delay),
                None => Retry::Failed {
                    kind: ErrorKind::Unknown,
                    after: None,
                },
            })
        };
        let retry_after = errors.iter().filter_map(|error| error.retry_after).min();
        Self {
            requeue_after: earlier(retry_after, requeue_after),
            retry,
        }
    }
}

/// A key that was taken from the queue, with the time that it waited.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WorkItem<K> {
    /// The key to reconcile, which counts as running until it is done or deferred.
    pub key: K,
    /// The time that the key waited in the queue.
    pub waited: Duration,
}

/// Cumulative counters for the `workqueue_*` metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct QueueCounters {
    /// Keys that became ready.
    pub adds: u64,
    /// Reconciles that requested a retry.
    pub retries: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
enum KeyPhase {
    #[default]
    Idle,
    Ready {
        since: Duration,
    },
    Running {
        since: Duration,
        triggered: Option<Duration>,
    },
}

/// The state of one key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
struct KeyState {
    phase: KeyPhase,
    /// The deadline of the key's timer.
    due: Option<Duration>,
    /// The kind of error that the last reconcile had, and since when every reconcile has had that
    /// kind.
    failing: Option<(ErrorKind, Duration)>,
    cooldown: Option<Cooldown>,
}

/// A period after a reconcile in which triggers are coalesced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Cooldown {
    until: Duration,
    /// Whether a trigger is waiting for the cooldown to end.
    triggered: bool,
}

/// A deduplicating queue with delays, backoff and fairness between namespaces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WorkQueue<K> {
    entries: BTreeMap<K, KeyState>,
    ready: FairQueue<K>,
    timers: BTreeSet<(Duration, K)>,
    counts: QueueCounters,
}

impl<K: Ord + Clone + Namespaced> WorkQueue<K> {
    /// Creates a queue for up to `concurrency` concurrent reconciles, and at least one.
    pub fn new(concurrency: usize) -> Self {
        Self {
            entries: BTreeMap::new(),
            ready: FairQueue::new(concurrency),
            timers: BTreeSet::new(),
            counts: QueueCounters::default(),
        }
    }

    /// Marks `key` as ready to be reconciled. If the key is running or in its cooldown, it becomes
    /// ready afterward.
    pub fn add(&mut self, key: K, now: Duration) {
        let mut entry = self.entry(&key);
        match (&mut entry.phase, &mut entry.cooldown) {
            (KeyPhase::Ready { .. }, _) => return,
            (KeyPhase::Running { triggered, .. }, _) => *triggered = triggered.or(Some(now)),
            (KeyPhase::Idle, Some(cooldown)) if cooldown.until > now => {
                cooldown.triggered = true;
                entry.due = earlier(entry.due, Some(cooldown.until));
            }
            (KeyPhase::Idle, _) => {
                self.counts.adds += 1;
                self.ready.push(key.clone());
                entry.phase = KeyPhase::Ready { since: now };
                (entry.due, entry.cooldown) = (None, None);
            }
        }
        self.put(key, entry);
    }

    /// Calls [`Self::add`] for each key.
    pub fn add_all(&mut self, keys: impl IntoIterator<Item = K>, now: Duration) {
        for key in keys {
            self.add(key, now);
        }
    }

    /// Adds `key` after `delay`, unless it becomes ready earlier.
    pub fn add_after(&mut self, key: K, delay: Duration, now: Duration) {
        let mut entry = self.entry(&key);
        if !matches!(entry.phase, KeyPhase::Ready { .. }) {
            entry.due = earlier(entry.due, Some(now.saturating_add(delay)));
            self.put(key, entry);
        }
    }

    /// Returns the next ready key that the concurrency limit allows.
    pub fn get(&mut self, now: Duration) -> Option<WorkItem<K>> {
        self.fire_timers(now);
        let key = self.ready.pop()?;
        let entry = self.entry(&key);
        let waited = match entry.phase {
            KeyPhase::Ready { since } => now.saturating_sub(since),
            KeyPhase::Idle | KeyPhase::Running { .. } => Duration::ZERO,
        };
        let phase = KeyPhase::Running {
            since: now,
            triggered: None,
        };
        self.put(key.clone(), KeyState { phase, ..entry });
        Some(WorkItem { key, waited })
    }

    /// Starts a cooldown for the running `key`: triggers within `duration` take effect only once it
    /// has passed.
    pub fn cooldown(&mut self, key: &K, duration: Duration, now: Duration) {
        let entry = self.entry(key);
        let cooldown = if duration.is_zero() {
            None
        } else {
            Some(Cooldown {
                until: now + duration,
                triggered: false,
            })
        };
        self.put(key.clone(), KeyState { cooldown, ..entry });
    }

    /// Completes the reconcile of `key`. `jitter` is a random number from 0 to 1.
    pub fn done(&mut self, key: &K, result: &ReconcileResult, now: Duration, jitter: f64) {
        let mut entry = self.entry(key);
        let previous = entry.failing.take();
        let delay = match result.retry {
            None => None,
            Some(Retry::After(delay)) => Some(delay),
            Some(Retry::Conflict) => Some(CONFLICT_DELAY),
            Some(Retry::Failed { kind, after }) => {
                let since = match previous {
                    Some((earlier_kind, since)) if earlier_kind == kind => since,
                    Some(_) | None => now,
                };
                let delay = retry_delay(kind, after, now.saturating_sub(since), jitter);
                if delay.is_some() {
                    entry.failing = Some((kind, since));
                }
                delay
            }
        };
        if result.retry.is_some() {
            self.counts.retries += 1;
        }
        let retry = delay.map(|delay| now.saturating_add(delay));
        let requeue = result.requeue_after.map(|delay| now.saturating_add(delay));
        self.unblock(key, entry, earlier(retry, requeue));
    }

    /// Puts a dequeued key back until `until` or its next trigger, without changing its backoff.
    pub fn defer(&mut self, key: &K, until: Duration) {
        let entry = self.entry(key);
        self.unblock(key, entry, Some(until));
    }

    /// Returns the time at which the next timer expires.
    pub fn next_deadline(&self) -> Option<Duration> {
        self.timers.first().map(|(due, _)| *due)
    }

    /// Resets the backoff of `key`.
    pub fn forget(&mut self, key: &K) {
        let mut entry = self.entry(key);
        entry.failing = None;
        self.put(key.clone(), entry);
    }

    /// Removes the timer and backoff of a deleted object. A pending trigger is kept, because the
    /// object may have been recreated.
    pub fn remove(&mut self, key: &K) {
        let mut entry = self.entry(key);
        entry.failing = None;
        entry.cooldown = entry.cooldown.filter(|cooldown| cooldown.triggered);
        entry.due = entry.cooldown.map(|cooldown| cooldown.until);
        self.put(key.clone(), entry);
    }

    /// Returns the number of ready keys.
    pub fn depth(&self) -> usize {
        self.ready.depth()
    }

    /// Returns the running keys with their start times.
    pub fn running(&self) -> impl Iterator<Item = (&K, Duration)> {
        self.entries
            .iter()
            .filter_map(|(key, entry)| match entry.phase {
                KeyPhase::Running { since, .. } => Some((key, since)),
                KeyPhase::Idle | KeyPhase::Ready { .. } => None,
            })
    }

    /// Returns whether a key can be dequeued or a timer has expired.
    pub fn has_work(&self, now: Duration) -> bool {
        self.ready.can_pop() || self.next_deadline().is_some_and(|due| due <= now)
    }

    /// Returns the maximum number of concurrent reconciles.
    pub fn concurrency(&self) -> usize {
        self.ready.concurrency()
    }

    /// Returns the cumulative counters.
    pub fn counts(&self) -> QueueCounters {
        self.counts
    }

    fn fire_timers(&mut self, now: Duration) {
        while let Some((due, key)) = self.timers.first().cloned() {
            if due > now {
                return;
            }
            let entry = self.entry(&key);
            self.put(key.clone(), KeyState { due: None, ..entry });
            self.add(key, due);
        }
    }

    fn unblock(&mut self, key: &K, mut entry: KeyState, due: Option<Duration>) {
        let KeyPhase::Running { triggered, .. } = entry.phase else {
            return;
        };
        self.ready.done(key);
        entry.phase = KeyPhase::Idle;
        entry.due = earlier(entry.due, due);
        self.put(key.clone(), entry);
        if let Some(since) = triggered {
            self.add(key.clone(), since);
        }
    }

    fn entry(&self, key: &K) -> KeyState {
        self.entries.get(key).copied().unwrap_or_default()
    }

    /// Updates the timer and stores the entry, or removes the entry if it holds no state.
    fn put(&mut self, key: K, entry: KeyState) {
        if let Some(old) = self.entry(&key).due {
            self.timers.remove(&(old, key.clone()));
        }
        if let Some(new) = entry.due {
            self.timers.insert((new, key.clone()));
        }
        let is_empty = entry.phase == KeyPhase::Idle
            && entry.due.is_none()
            && entry.failing.is_none()
            && entry.cooldown.is_none();
        if is_empty {
            self.entries.remove(&key);
        } else {
            self.entries.insert(key, entry);
        }
    }
}

/// Returns the delay before retrying a request that has been failing for `failing_for`.
///
/// For most errors, the delay is an initial value plus `failing_for`. After a server error, that
/// gives 5 ms, 10 ms, 20 ms and so on. The delay grows with time rather than with attempts, so that
/// many quick attempts do not inflate it. Returns `None` in a terminating namespace, whose objects
/// are about to be deleted.
fn retry_delay(
    kind: ErrorKind,
    requested: Option<Duration>,
    failing_for: Duration,
    jitter: f64,
) -> Option<Duration> {
    let backoff = |initial: Duration| {
        let delay = initial + failing_for.min(MAX_DELAY);
        delay + delay.mul_f64(JITTER * unit_interval(jitter))
    };
    let delay = match kind {
        ErrorKind::NotFound | ErrorKind::Conflict => CONFLICT_DELAY,
        ErrorKind::AlreadyExists => NAME_TAKEN_DELAY,
        ErrorKind::Throttled => requested
            .filter(|delay| !delay.is_zero())
            .unwrap_or(THROTTLED_DELAY),
        ErrorKind::Rejected => backoff(BASE_DELAY_REJECTED),
        ErrorKind::Unknown => backoff(BASE_DELAY),
        ErrorKind::NamespaceTerminating => return None,
    };
    Some(delay.min(MAX_DELAY))
}

/// Clamps a random number to the range from 0 to 1, so that scaling a duration cannot panic.
pub(super) fn unit_interval(random: f64) -> f64 {
    if random.is_finite() {
        random.clamp(0.0, 1.0)
    } else {
        0.0
    }
}

fn earlier(a: Option<Duration>, b: Option<Duration>) -> Option<Duration> {
    a.into_iter().chain(b).min()
}

#[cfg(test)]
mod tests;
