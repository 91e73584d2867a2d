//! Candidates that compete for the Lease.

use std::time::Duration;

use jiff::Timestamp;
use lws_sim::apiserver::Store;
use lws_sim::mutants::Mutation;
use lws_sim::replica::candidate::{Candidate, holder};

/// Runs a candidate between two times, in seconds, and returns when it became the leader.
fn run(candidate: &mut Candidate, store: &mut Store, from: u64, to: u64) -> Option<Duration> {
    let mut now = Duration::from_secs(from);
    while now < Duration::from_secs(to) {
        if candidate.is_due(now) && !candidate.has_lost(now) {
            candidate.step(store, "lws", (now, Timestamp::UNIX_EPOCH), None);
        }
        if candidate.is_leader() {
            return Some(now);
        }
        now += Duration::from_millis(10);
    }
    None
}

#[test]
fn standby_waits_for_the_lease_to_expire() {
    let mut store = Store::new(Timestamp::UNIX_EPOCH);
    let mut first = Candidate::new("a".to_owned(), Mutation::default());
    assert!(run(&mut first, &mut store, 0, 1).is_some());
    assert_eq!(holder(&store), Some("a"));
    let mut second = Candidate::new("b".to_owned(), Mutation::default());
    assert_eq!(run(&mut second, &mut store, 1, 15), None);
    assert!(run(&mut second, &mut store, 15, 20).is_some());
    assert_eq!(holder(&store), Some("b"));
    assert!(first.has_lost(Duration::from_secs(20)));
}

#[test]
fn released_lease_is_acquired_immediately() {
    let mut store = Store::new(Timestamp::UNIX_EPOCH);
    let mut first = Candidate::new("a".to_owned(), Mutation::default());
    assert!(run(&mut first, &mut store, 0, 1).is_some());
    let mut second = Candidate::new("b".to_owned(), Mutation::default());
    second.deliver_event(&store, Duration::from_secs(1));
    first.start_release();
    while !first.has_released() {
        assert!(first.is_due(Duration::from_secs(2)));
        first.step(
            &mut store,
            "lws",
            (Duration::from_secs(2), Timestamp::UNIX_EPOCH),
            None,
        );
    }
    assert_eq!(first.fence(), None);
    assert_eq!(holder(&store), Some(""));
    while second.has_pending_event(&store) {
        second.deliver_event(&store, Duration::from_secs(2));
    }
    assert!(run(&mut second, &mut store, 2, 5).is_some());
}

#[test]
fn reconnected_watch_starts_from_the_current_lease() {
    let mut store = Store::new(Timestamp::UNIX_EPOCH);
    let mut candidate = Candidate::new("a".to_owned(), Mutation::default());
    candidate.deliver_event(&store, Duration::ZERO);
    assert!(!candidate.has_pending_event(&store));
    assert!(run(&mut candidate, &mut store, 0, 1).is_some());
    assert!(candidate.has_pending_event(&store));
    candidate.disconnect_watch(Duration::from_secs(1));
    candidate.deliver_event(&store, Duration::from_secs(1));
    assert!(!candidate.has_pending_event(&store));
    assert!(candidate.is_leader());
}
