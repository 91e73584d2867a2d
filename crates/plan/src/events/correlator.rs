//! Deduplicates and rate-limits events.
//!
//! The first occurrence of an event is posted immediately. Identical repetitions update its
//! `series` field. New events are limited by a token bucket per object, reason and action, so a
//! flood of one reason does not hide another. The caller posts the events and never reports
//! failures back.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{Action, Event, MAX_NOTE_BYTES, Reference};

/// Minimum time between the creation of an event and the first update of its series.
const FIRST_UPDATE: Duration = Duration::from_secs(1);
/// Minimum time between later updates of a series.
const UPDATE_PERIOD: Duration = Duration::from_secs(300);
/// An event series ends if it has no new occurrence for this long after its last post.
const SERIES_TTL: Duration = Duration::from_secs(600);
/// The size of a token bucket: how many new events with one reason an object can get at once.
const BURST: u32 = 25;
/// The size of the token bucket for events about deletions. It is larger because many groups can
/// fail together, and the event is the only record of the cause once the pods are gone.
const DELETION_BURST: u32 = 500;
/// Time in which a bucket gains one token.
const REFILL_PERIOD: Duration = Duration::from_secs(10);
/// Maximum number of remembered series. Further events are posted without deduplication.
const CAPACITY: usize = 4096;

/// An event to create or update.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CorrelatedEvent {
    /// Identifies the event. All posts of a series share it.
    pub id: u64,
    /// Number of occurrences. Above 1, the post updates the series of the event.
    pub count: u32,
    /// Time since the last occurrence.
    pub age: Duration,
    /// The event, with a note that fits the API's limit.
    pub event: Event,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Series {
    id: u64,
    count: u32,
    observed_at: Duration,
    posted_count: u32,
    posted_at: Duration,
}

impl Series {
    /// Returns the time at which the next update of the event series is due. If there are no new
    /// occurrences, returns the time at which the series ends.
    fn deadline(&self) -> Duration {
        self.posted_at
            + match self.posted_count {
                posted if posted == self.count => SERIES_TTL,
                1 => FIRST_UPDATE,
                _ => UPDATE_PERIOD,
            }
    }

    fn post(&mut self, event: &Event, now: Duration) -> CorrelatedEvent {
        (self.posted_count, self.posted_at) = (self.count, now);
        CorrelatedEvent {
            id: self.id,
            count: self.count,
            age: now.saturating_sub(self.observed_at),
            event: event.clone(),
        }
    }
}

/// Recent events and their rate limits.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EventCorrelator {
    series: BTreeMap<Event, Series>,
    /// The time at which each token bucket is full again.
    buckets: BTreeMap<(Reference, &'static str, Action), Duration>,
    deadline: Option<Duration>,
    last_id: u64,
}

impl EventCorrelator {
    /// Records an occurrence, and returns the event if it is new and within the rate limit.
    pub fn record(&mut self, mut event: Event, now: Duration) -> Option<CorrelatedEvent> {
        truncate(&mut event.note);
        let (post, deadline) = if let Some(series) = self.series.get_mut(&event) {
            series.count = series.count.saturating_add(1);
            series.observed_at = now;
            (None, series.deadline())
        } else {
            if !self.take_token(&event, now) {
                return None;
            }
            self.last_id += 1;
            let mut series = Series {
                id: self.last_id,
                count: 1,
                observed_at: now,
                posted_count: 0,
                posted_at: now,
            };
            let created = (Some(series.post(&event, now)), series.deadline());
            if self.series.len() < CAPACITY {
                self.series.insert(event, series);
            }
            created
        };
        if self.deadline.is_none_or(|known| deadline < known) {
            self.deadline = Some(deadline);
        }
        post
    }

    /// Returns the series updates that are due, and forgets idle series.
    pub fn due(&mut self, now: Duration) -> Vec<CorrelatedEvent> {
        let mut posts = Vec::new();
        self.series.retain(|event, series| {
            if series.deadline() <= now && series.count > series.posted_count {
                posts.push(series.post(event, now));
            }
            series.deadline() > now
        });
        self.buckets.retain(|_, full_at| *full_at > now);
        self.deadline = self.series.values().map(Series::deadline).min();
        posts
    }

    /// Returns the time at which [`EventCorrelator::due`] must be called next.
    pub fn next_deadline(&self) -> Option<Duration> {
        self.deadline
    }

    /// Takes a token from the event's bucket, and returns whether there was one.
    ///
    /// A bucket is stored as the time at which it is full again, so it needs no periodic refill.
    /// Taking a token delays that time by one [`REFILL_PERIOD`], up to `burst` periods from now.
    fn take_token(&mut self, event: &Event, now: Duration) -> bool {
        let burst = match event.action {
            Action::Delete => DELETION_BURST,
            _ => BURST,
        };
        let key = (event.regarding.clone(), event.reason, event.action);
        let full_at = self.buckets.entry(key).or_default();
        let next = now.max(*full_at) + REFILL_PERIOD;
        let has_token = next <= now + REFILL_PERIOD * burst;
        if has_token {
            *full_at = next;
        }
        has_token
    }
}

/// Shortens a message to [`MAX_NOTE_BYTES`] bytes.
pub fn truncate(message: &mut String) {
    const ELLIPSIS: &str = "...";
    if message.len() > MAX_NOTE_BYTES {
        let end = (0..=MAX_NOTE_BYTES - ELLIPSIS.len()).rfind(|end| message.is_char_boundary(*end));
        message.truncate(end.unwrap_or_default());
        message.push_str(ELLIPSIS);
    }
}

#[cfg(test)]
mod tests;
