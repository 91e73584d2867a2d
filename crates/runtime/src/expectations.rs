//! Read-your-writes consistency for reconciles.
//!
//! A key is not reconciled again until the cache has observed the writes of its previous reconcile.
//! If a write does not appear in time, the kind is relisted: planning from the stale cache could
//! repeat a step that must happen only once.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use lws_cache::Cache;
use lws_model::{Kind, Target};
use lws_plan::outcome::{Expectation, Written};

/// Time after which an unobserved write causes a relist.
const RELIST_AFTER: Duration = Duration::from_secs(30);
/// The maximum time that a key waits for the cache to update after a write conflict.
const CONFLICT_WAIT: Duration = Duration::from_secs(1);

/// Whether the cache has observed the writes of a key's previous reconcile.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ExpectationState {
    /// The cache has observed all writes of the key.
    Satisfied,
    /// At least one write has not been observed yet.
    Pending {
        /// The time at which to check again.
        until: Duration,
    },
    /// A write has not been observed in time, and its kind must be relisted.
    Expired {
        /// The kind of the overdue write, whose watch may have stalled.
        kind: Kind,
        /// The time at which to check again.
        until: Duration,
    },
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct PendingWrite {
    written: Written,
    recorded_at: Duration,
}

impl PendingWrite {
    /// Returns the time at which the expectation expires.
    fn deadline(&self) -> Duration {
        match self.written.expectation {
            Expectation::NotVersion(_) => self.recorded_at + CONFLICT_WAIT,
            Expectation::Version(_) | Expectation::Deleted => self.recorded_at + RELIST_AFTER,
        }
    }

    fn is_satisfied(&self, cache: &Cache, now: Duration) -> bool {
        if cache.has_observed(&self.written) {
            return true;
        }
        match self.written.expectation {
            // After a conflict, wait for a fresher cache only until the deadline. Nothing was
            // written, so at worst the retry conflicts again.
            Expectation::NotVersion(_) => now >= self.deadline(),
            Expectation::Version(_) | Expectation::Deleted => false,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Default)]
struct KeyExpectations {
    pending: Vec<PendingWrite>,
    /// Whether the key must be enqueued once its expectations are satisfied.
    blocked: bool,
}

/// The writes of each key that the cache has not observed yet.
///
/// For example, a reconcile lowers a partition, and the response has resourceVersion 120. Until the
/// StatefulSet watch reaches 120, the cache shows the old partition, and a reconcile would plan the
/// same step again. So [`Self::try_start`] blocks the key, and [`Self::observe_event`] unblocks
/// it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Expectations<K> {
    entries: BTreeMap<K, KeyExpectations>,
    /// The keys that have a pending write to each object.
    writers: BTreeMap<Target, BTreeSet<K>>,
    /// The time of the last relist request for each kind.
    relist_requested: BTreeMap<Kind, Duration>,
    /// The start time of each LIST in progress.
    listing: BTreeMap<Kind, Duration>,
    /// The keys that are being reconciled, each with the kinds that were relisted during that
    /// reconcile.
    running: BTreeMap<K, BTreeSet<Kind>>,
}

impl<K> Default for Expectations<K> {
    fn default() -> Self {
        Self {
            entries: BTreeMap::new(),
            writers: BTreeMap::new(),
            relist_requested: BTreeMap::new(),
            listing: BTreeMap::new(),
            running: BTreeMap::new(),
        }
    }
}

impl<K: Ord + Clone> Expectations<K> {
    /// Records the writes of a finished reconcile. A deletion replaces the earlier writes to the
    /// same object, because the cache may never show those.
    ///
    /// Returns true if the key must be requeued, because a kind that it wrote was relisted during
    /// the reconcile. If the written object was deleted before that LIST, no watch event would wake
    /// the key.
    #[must_use]
    pub fn record(&mut self, key: &K, written: Vec<Written>, now: Duration) -> bool {
        let listed = self.running.remove(key).unwrap_or_default();
        let needs_requeue = written
            .iter()
            .any(|written| listed.contains(&written.target.kind));
        for written in written {
            let target = written.target.clone();
            let entry = self.entries.entry(key.clone()).or_default();
            if written.expectation == Expectation::Deleted {
                entry
                    .pending
                    .retain(|p| p.written.target != target || p.written.uid != written.uid);
            }
            entry.pending.push(PendingWrite {
                written,
                recorded_at: now,
            });
            self.writers.entry(target).or_default().insert(key.clone());
        }
        needs_requeue
    }

    /// Checks the expectations of `key`, and marks it as running if they are satisfied.
    pub fn try_start(&mut self, key: &K, cache: &Cache, now: Duration) -> ExpectationState {
        let state = self.state(key, cache, now);
        if state == ExpectationState::Satisfied {
            self.running.insert(key.clone(), BTreeSet::new());
        }
        state
    }

    fn state(&mut self, key: &K, cache: &Cache, now: Duration) -> ExpectationState {
        self.prune(key, |pending| pending.is_satisfied(cache, now));
        let Some(entry) = self.entries.get_mut(key) else {
            return ExpectationState::Satisfied;
        };
        entry.blocked = true;
        if let Some(overdue) = entry.pending.iter().find(|write| now >= write.deadline()) {
            let kind = overdue.written.target.kind;
            return self.relist(kind, now);
        }
        let soonest = entry.pending.iter().map(PendingWrite::deadline).min();
        ExpectationState::Pending {
            until: soonest.unwrap_or(now + RELIST_AFTER),
        }
    }

    fn relist(&mut self, kind: Kind, now: Duration) -> ExpectationState {
        // Request at most one relist of a kind per interval. A stalled watch blocks many keys, and
        // one LIST unblocks them all.
        if let Some(requested) = self.relist_requested.get(&kind) {
            let until = *requested + RELIST_AFTER;
            if now < until {
                return ExpectationState::Pending { until };
            }
        }
        self.relist_requested.insert(kind, now);
        let until = now + RELIST_AFTER;
        ExpectationState::Expired { kind, until }
    }

    /// Returns the blocked keys whose expectations are satisfied now that the cache has applied an
    /// event for `target`.
    pub fn observe_event(&mut self, target: &Target, cache: &Cache) -> Vec<K> {
        let writers = self.writers.get(target).cloned().unwrap_or_default();
        let mut unblocked = Vec::new();
        for key in writers {
            let is_blocked = self.entries.get(&key).is_some_and(|entry| entry.blocked);
            let is_satisfied = self.prune(&key, |pending| cache.has_observed(&pending.written));
            // Enqueue a key only if a reconcile of it was held back to wait for these writes.
            if is_blocked && is_satisfied {
                unblocked.push(key);
            }
        }
        unblocked
    }

    /// Records the start of a LIST, whose response reflects all earlier writes.
    pub fn list_started(&mut self, kind: Kind, now: Duration) {
        self.listing.insert(kind, now);
    }

    /// Returns the keys to enqueue after the cache has applied a LIST.
    ///
    /// All writes made before the LIST now count as observed. Every key with a pending write of
    /// this kind is enqueued, even if it wrote during the LIST. The written object may have been
    /// deleted without a watch event, and then nothing else would wake the key.
    pub fn observe_list(&mut self, kind: Kind, cache: &Cache) -> Vec<K> {
        let Some(started) = self.listing.remove(&kind) else {
            return Vec::new();
        };
        self.relist_requested.remove(&kind);
        for listed in self.running.values_mut() {
            listed.insert(kind);
        }
        let writers: BTreeSet<K> = self
            .writers
            .iter()
            .filter(|(target, _)| target.kind == kind)
            .flat_map(|(_, keys)| keys)
            .cloned()
            .collect();
        let is_satisfied = |pending: &PendingWrite| {
            cache.has_observed(&pending.written)
                || (pending.written.target.kind == kind && pending.recorded_at <= started)
        };
        for key in &writers {
            self.prune(key, is_satisfied);
        }
        writers.into_iter().collect()
    }

    /// Discards all state of `key`.
    pub fn remove(&mut self, key: &K) {
        self.running.remove(key);
        self.prune(key, |_| true);
    }

    /// Removes the satisfied writes of `key`, and returns whether none remain.
    fn prune(&mut self, key: &K, is_satisfied: impl Fn(&PendingWrite) -> bool) -> bool {
        let Some(entry) = self.entries.get_mut(key) else {
            return true;
        };
        let satisfied: Vec<_> = entry
            .pending
            .extract_if(.., |write| is_satisfied(write))
            .collect();
        let target = |write: &PendingWrite| write.written.target.clone();
        let remaining: BTreeSet<_> = entry.pending.iter().map(target).collect();
        if remaining.is_empty() {
            self.entries.remove(key);
        }
        for write in satisfied {
            if !remaining.contains(&write.written.target) {
                self.unlink(&write.written.target, key);
            }
        }
        remaining.is_empty()
    }

    fn unlink(&mut self, target: &Target, key: &K) {
        let Some(keys) = self.writers.get_mut(target) else {
            return;
        };
        keys.remove(key);
        if keys.is_empty() {
            self.writers.remove(target);
        }
    }
}

#[cfg(test)]
mod tests {

    use lws_cache::Change;
    use lws_fixtures::{CacheExt, pod};
    use lws_model::ObjectKey;

    use super::ExpectationState::{Expired, Pending, Satisfied};
    use super::*;

    const fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    fn target(name: &str) -> Target {
        Target::new(Kind::Pod, ObjectKey::new("ns", name))
    }

    fn written(name: &str, expectation: Expectation) -> Written {
        Written {
            target: target(name),
            uid: name.into(),
            expectation,
        }
    }

    /// Returns a write of the pod `name` that resulted in this resourceVersion.
    fn version(name: &str, version: &str) -> Written {
        written(name, Expectation::Version(version.into()))
    }

    fn pending_until(millis: u64) -> ExpectationState {
        Pending { until: ms(millis) }
    }

    /// Expectations and their cache. The work queue keys `x` and `y` write the pods `a` and `b`.
    #[derive(Default)]
    struct ExpectationsFixture {
        expectations: Expectations<&'static str>,
        cache: Cache,
    }

    impl ExpectationsFixture {
        fn start(&mut self, key: &'static str, now: Duration) -> ExpectationState {
            self.expectations.try_start(&key, &self.cache, now)
        }

        /// Records writes and asserts that they do not requeue the key.
        fn record(&mut self, key: &'static str, written: Vec<Written>, now: Duration) {
            assert!(!self.expectations.record(&key, written, now));
        }

        /// Delivers the watch event of a pod and returns the unblocked keys.
        fn observe(&mut self, name: &str, version: &str) -> Vec<&'static str> {
            self.cache.put(pod(name).uid(name).version(version));
            self.expectations.observe_event(&target(name), &self.cache)
        }

        fn list(&mut self, kind: Kind) -> Vec<&'static str> {
            self.expectations.observe_list(kind, &self.cache)
        }
    }

    #[test]
    fn key_waits_for_all_its_writes_without_blocking_others() {
        let mut state = ExpectationsFixture::default();
        state.record("x", vec![version("a", "5"), version("b", "7")], ms(100));
        assert_eq!(state.start("y", ms(100)), Satisfied);
        assert_eq!(state.start("x", ms(100)), pending_until(30_100));
        assert!(state.observe("a", "5").is_empty());
        assert_eq!(state.observe("b", "8"), ["x"]);
        assert_eq!(state.start("x", ms(100)), Satisfied);
        for key in ["x", "y"] {
            state.record(key, vec![], ms(100));
        }
        assert_eq!(state.expectations, Expectations::default());
    }

    /// The pod is created and deleted before a LIST, but the create response arrives after it.
    #[test]
    fn write_during_a_list_requeues_the_key() {
        let mut state = ExpectationsFixture::default();
        assert_eq!(state.start("x", ms(0)), Satisfied);
        assert_eq!(state.start("y", ms(0)), Satisfied);
        state.expectations.list_started(Kind::Pod, ms(1));
        assert!(state.list(Kind::Pod).is_empty());
        let writes = vec![version("a", "5")];
        assert!(state.expectations.record(&"x", writes, ms(2)));
        state.record("y", vec![], ms(2));
        assert_eq!(state.start("x", ms(3)), pending_until(30_002));
    }

    #[test]
    fn key_that_was_not_blocked_is_not_enqueued() {
        let mut state = ExpectationsFixture::default();
        state.record("x", vec![version("a", "5")], ms(0));
        assert!(state.observe("a", "5").is_empty());
        assert!(state.expectations.entries.is_empty());
    }

    #[test]
    fn write_observed_before_its_response_does_not_block() {
        let mut state = ExpectationsFixture::default();
        state.observe("a", "6");
        state.record("x", vec![version("a", "5")], ms(0));
        assert_eq!(state.start("x", ms(0)), Satisfied);
    }

    #[test]
    fn write_stays_observed_after_its_object_is_deleted() {
        let mut state = ExpectationsFixture::default();
        state.record("x", vec![version("a", "5")], ms(0));
        state.observe("a", "5");

        state.cache.apply_pods(Change::relisted(Vec::new()));
        assert_eq!(state.start("x", ms(1)), Satisfied);
    }

    #[test]
    fn deletion_supersedes_earlier_writes() {
        let mut state = ExpectationsFixture::default();
        state.record(
            "x",
            vec![version("a", "5"), written("a", Expectation::Deleted)],
            ms(0),
        );
        assert_eq!(state.start("x", ms(0)), Satisfied);
    }

    #[test]
    fn conflict_blocks_for_at_most_one_second() {
        let mut state = ExpectationsFixture::default();
        state.observe("a", "5");
        let conflict = || vec![written("a", Expectation::NotVersion("5".into()))];
        state.record("x", conflict(), ms(0));
        assert_eq!(state.start("x", ms(999)), pending_until(1000));
        assert_eq!(state.start("x", ms(1000)), Satisfied);
        state.record("x", conflict(), ms(2000));
        assert_eq!(state.start("x", ms(2000)), pending_until(3000));
        assert_eq!(state.observe("a", "6"), ["x"]);
    }

    #[test]
    fn writes_that_stay_unobserved_too_long_share_one_relist() {
        let mut state = ExpectationsFixture::default();
        state.record("x", vec![version("a", "5")], ms(0));
        state.record("y", vec![version("b", "5")], ms(0));
        let expired = |until| Expired {
            kind: Kind::Pod,
            until: ms(until),
        };
        assert_eq!(state.start("x", ms(29_999)), pending_until(30_000));
        assert_eq!(state.start("x", ms(30_000)), expired(60_000));
        assert_eq!(state.start("x", ms(30_001)), pending_until(60_000));
        assert_eq!(state.start("y", ms(30_001)), pending_until(60_000));
        assert_eq!(state.start("y", ms(60_000)), expired(90_000));
    }

    #[test]
    fn only_a_list_that_starts_after_a_write_counts_as_observing_it() {
        let mut state = ExpectationsFixture::default();
        state.expectations.list_started(Kind::Pod, ms(0));
        state.record("x", vec![version("a", "5")], ms(1));
        state.start("x", ms(1));
        assert_eq!(state.list(Kind::Pod), ["x"]);
        // The LIST started before the write.
        assert_eq!(state.start("x", ms(1)), pending_until(30_001));
        state.expectations.list_started(Kind::Service, ms(2));
        assert!(state.list(Kind::Service).is_empty(), "another kind");
        assert!(state.list(Kind::Pod).is_empty(), "no list");
        state.expectations.list_started(Kind::Pod, ms(2));
        assert_eq!(state.list(Kind::Pod), ["x"]);
        assert_eq!(state.expectations, Expectations::default());
    }

    /// The pod is created and deleted before the LIST, so the cache does not change.
    #[test]
    fn list_enqueues_all_keys_with_unobserved_writes_of_its_kind() {
        let mut state = ExpectationsFixture::default();
        state.record("x", vec![version("a", "5")], ms(0));
        state.record("late", vec![version("b", "6")], ms(2));
        state.expectations.list_started(Kind::Pod, ms(1));
        state.cache.apply_pods(Change::relisted(Vec::new()));
        assert_eq!(state.list(Kind::Pod), ["late", "x"]);
    }

    #[test]
    fn removed_keys_leave_no_state() {
        let mut state = ExpectationsFixture::default();
        state.record("x", vec![version("a", "5")], ms(0));
        state.record("y", vec![version("a", "5")], ms(0));
        state.expectations.remove(&"x");
        state.expectations.remove(&"y");
        assert_eq!(state.expectations, Expectations::default());
    }
}
