//! The replica under test is `me`. A fraction such as `0.0` is the random number for jitter.

use lws_fixtures::secs;

use super::ElectionAction::{Acquire, Lost, Read, Renew, Wait};
use super::*;

const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// Returns the default `leaseDuration`, `renewDeadline` and `retryPeriod`.
fn timings() -> Timings {
    Timings::new(secs(15), secs(10), secs(2)).unwrap()
}

fn record(version: &str, holder: &str, duration: Option<i32>) -> Record {
    Record {
        version: version.into(),
        holder: holder.into(),
        duration_seconds: duration,
        acquired: Some(Timestamp::UNIX_EPOCH),
        renewed: Some(Timestamp::UNIX_EPOCH),
        transitions: 4,
    }
}

fn held(version: &str, holder: &str) -> Option<Record> {
    Some(record(version, holder, Some(15)))
}

fn released(version: &str) -> Option<Record> {
    Some(record(version, "", Some(1)))
}

/// Returns a watching candidate that observed `record` at time 0.
fn candidate(record: Option<Record>, random: f64) -> Elector {
    let mut elector = Elector::new("me", timings());
    elector.watching(true, secs(0), 0.0);
    elector.observe(record, secs(0), random);
    elector
}

/// Returns a leader that acquired the Lease at time 0.
fn holder() -> Elector {
    let mut elector = candidate(None, 0.0);
    elector.succeeded(record("10", "me", Some(15)), secs(0));
    elector
}

#[test]
fn timings_are_validated() {
    let too_short = "leaseDuration must be greater than renewDeadline";
    let jitter = "renewDeadline must be greater than retryPeriod*JitterFactor";
    let zero = "retryPeriod must be greater than zero";
    for (lease, renew, retry, error) in [
        (secs(15), secs(10), secs(2), None),
        (secs(60), secs(60), secs(60), Some(too_short)),
        (secs(15), secs(15), secs(2), Some(too_short)),
        (secs(10), secs(15), secs(2), Some(too_short)),
        (secs(15), secs(10), secs(9), Some(jitter)),
        (secs(15), ms(10_800), secs(9), Some(jitter)),
        (secs(15), ms(10_801), secs(9), None),
        (secs(0), secs(0), secs(0), Some(too_short)),
        (secs(15), secs(0), secs(0), Some(jitter)),
        (secs(15), secs(10), secs(0), Some(zero)),
    ] {
        let actual = Timings::new(lease, renew, retry)
            .err()
            .map(|error| error.to_string());
        assert_eq!(actual.as_deref(), error, "{lease:?} {renew:?} {retry:?}");
    }
}

#[test]
fn request_timeout_is_half_the_renew_deadline() {
    assert_eq!(timings().request_timeout(), secs(5));
    assert_eq!(
        Timings::new(secs(2), ms(1500), secs(1)).map(|t| t.request_timeout()),
        Ok(secs(1))
    );
}

#[test]
fn lease_is_read_before_the_first_write() {
    let mut elector = Elector::new("me", timings());
    assert_eq!(elector.decide(secs(0)), Read);
    elector.read_failed(secs(0));
    assert_eq!(elector.decide(secs(1)), Wait(secs(2)));
    assert_eq!(elector.decide(secs(2)), Read);
}

#[test]
fn candidate_acquires_a_free_or_expired_lease() {
    let held_for = |seconds| Some(record("1", "other", seconds));
    for (observed, random, expiry) in [
        (None, 1.0, ms(0)),
        (released("1"), 0.0, ms(0)),
        (released("1"), 1.0, ms(200)),
        (released("1"), f64::NAN, ms(0)),
        (held_for(Some(15)), 1.0, secs(15)),
        (held_for(Some(3)), 1.0, secs(3)),
        // Without a positive duration in the Lease, the configured one applies.
        (held_for(None), 1.0, secs(15)),
        (held_for(Some(0)), 1.0, secs(15)),
        (held_for(Some(-1)), 1.0, secs(15)),
        // The Lease was acquired by a write whose response was lost.
        (held("1", "me"), 1.0, ms(0)),
    ] {
        let case = format!("{observed:?} {random}");
        let elector = candidate(observed, random);
        if !expiry.is_zero() {
            assert_eq!(elector.decide(expiry - ms(1)), Wait(expiry), "{case}");
        }
        assert_eq!(elector.decide(expiry), Acquire, "{case}");
    }
}

#[test]
fn every_change_of_the_lease_restarts_its_expiry() {
    let other = |version| record(version, "other", Some(15));
    let renewed = Record {
        renewed: Some(Timestamp::UNIX_EPOCH + secs(1)),
        ..other("1")
    };
    for (change, expiry, case) in [
        (Some(other("1")), secs(15), "the same again"),
        (Some(renewed), secs(25), "renewTime"),
        (Some(other("2")), secs(25), "resourceVersion"),
        (held("2", "third"), secs(25), "holder"),
        (released("2"), secs(10), "released"),
        (None, secs(10), "deleted"),
    ] {
        let mut elector = candidate(Some(other("1")), 0.0);
        elector.observe(change, secs(10), 0.0);
        let expected = if expiry == secs(10) {
            Acquire
        } else {
            Wait(expiry)
        };
        assert_eq!(elector.decide(secs(10)), expected, "{case}");
        assert_eq!(elector.decide(expiry), Acquire, "{case}");
    }
}

#[test]
fn stale_watch_event_is_ignored() {
    let mut elector = holder();
    elector.observe(held("9", "other"), secs(1), 0.0);
    assert_eq!(elector.decide(secs(1)), Wait(secs(2)));
    elector.observe(held("11", "other"), secs(1), 0.0);
    assert_eq!(elector.decide(secs(1)), Lost);
}

#[test]
fn read_is_accepted_after_an_etcd_restore() {
    let mut elector = candidate(held("1000", "other"), 0.0);
    assert_eq!(elector.decide(secs(16)), Acquire);
    elector.failed(LeaseWriteFailure::Conflict, secs(16));
    assert_eq!(elector.decide(secs(16)), Read);
    elector.read(held("500", "other"), secs(16), 0.0);
    assert!(matches!(elector.decide(secs(16)), Wait(until) if until <= secs(31)));
    assert_eq!(elector.decide(secs(31)), Acquire);
    let desired = elector.desired_record(Timestamp::UNIX_EPOCH);
    assert_eq!(&*desired.version, "500");
}

#[test]
fn failed_write_is_retried_after_the_retry_period() {
    let mut elector = candidate(None, 0.0);
    elector.failed(LeaseWriteFailure::Other, secs(1));
    assert_eq!(elector.decide(secs(1)), Wait(secs(3)));
    assert_eq!(elector.decide(secs(3)), Acquire);
    elector.failed(LeaseWriteFailure::Conflict, secs(3));
    // A conflict causes an immediate read.
    assert_eq!(elector.decide(secs(3)), Read);
    elector.observe(released("1"), secs(3), 0.0);
    assert_eq!(elector.decide(secs(3)), Wait(secs(5)));
    assert_eq!(elector.decide(secs(5)), Acquire);
}

#[test]
fn loser_of_a_race_waits_for_expiry() {
    let mut elector = candidate(None, 0.0);
    elector.failed(LeaseWriteFailure::Conflict, secs(0));
    elector.observe(held("1", "other"), secs(1), 0.0);
    assert_eq!(elector.decide(secs(2)), Wait(secs(16)));
}

#[test]
fn lease_is_polled_without_a_watch() {
    for (random, interval) in [
        (0.0, ms(2000)),
        (0.5, ms(3200)),
        (1.0, ms(4400)),
        (9.0, ms(4400)),
    ] {
        let mut elector = candidate(held("1", "other"), 0.0);
        elector.watching(false, secs(1), random);
        let first = secs(1) + interval;
        assert_eq!(elector.decide(secs(1)), Wait(first), "{random}");
        assert_eq!(elector.decide(first), Read, "{random}");
        elector.observe(held("2", "other"), first, random);
        assert_eq!(elector.decide(first), Wait(first + interval), "{random}");
        elector.watching(true, first, random);
        assert_eq!(elector.decide(first), Wait(first + secs(15)), "{random}");
    }
}

#[test]
fn lease_expires_while_polls_fail() {
    let mut elector = candidate(held("1", "other"), 0.0);
    elector.watching(false, secs(12), 0.0);
    assert_eq!(elector.decide(secs(14)), Read);
    elector.read_failed(secs(14));
    assert_eq!(elector.decide(secs(14)), Wait(secs(15)));
    assert_eq!(elector.decide(secs(15)), Acquire);
}

#[test]
fn renewals_are_timed_from_the_request() {
    let mut elector = holder();
    assert_eq!(elector.decide(ms(1999)), Wait(secs(2)));
    assert_eq!(elector.decide(secs(2)), Renew);
    elector.succeeded(record("11", "me", Some(15)), secs(2));
    assert_eq!(elector.decide(ms(2500)), Wait(secs(4)));
    elector.failed(LeaseWriteFailure::Other, secs(4));
    assert_eq!(elector.decide(secs(5)), Wait(secs(6)));
    assert_eq!(elector.decide(secs(11)), Renew);
    // 10 s after the renewal of second 2.
    assert_eq!(elector.decide(secs(12)), Lost);
}

#[test]
fn lease_holder_waits_no_longer_than_its_renew_deadline() {
    let mut elector = holder();
    elector.failed(LeaseWriteFailure::Other, secs(9));
    assert_eq!(elector.decide(secs(9)), Wait(secs(10)));
}

#[test]
fn another_holder_ends_leadership_permanently() {
    let mut elector = holder();
    elector.observe(held("11", "other"), secs(1), 0.0);
    assert_eq!(elector.decide(secs(1)), Lost);
    elector.succeeded(record("12", "me", Some(15)), secs(1));
    assert_eq!((elector.decide(secs(2)), elector.fence()), (Lost, None));
}

#[test]
fn lease_holder_restores_a_deleted_or_cleared_lease() {
    for erased in [None, released("11")] {
        let mut elector = holder();
        elector.observe(erased, secs(1), 1.0);
        assert_eq!(elector.decide(secs(1)), Renew);
    }
}

#[test]
fn conflicting_renewal_reads_the_lease() {
    let mut elector = holder();
    elector.failed(LeaseWriteFailure::Conflict, secs(2));
    assert_eq!(elector.decide(secs(2)), Read);
    elector.observe(held("12", "me"), secs(2), 0.0);
    assert_eq!(elector.decide(secs(4)), Renew);
    let desired = elector.desired_record(Timestamp::UNIX_EPOCH);
    assert_eq!(&*desired.version, "12");
}

/// A write must start by the renew deadline and finish before the Lease can expire.
#[test]
fn write_deadlines_follow_the_last_renewal() {
    let mut elector = candidate(None, 0.0);
    assert_eq!((elector.fence(), elector.is_leader()), (None, false));
    for (version, sent, start_by, finish_by) in
        [("10", 3, secs(13), secs(18)), ("11", 5, secs(15), secs(20))]
    {
        elector.succeeded(record(version, "me", Some(15)), secs(sent));
        let fence = elector.fence().unwrap();
        assert_eq!((fence.start_by, fence.finish_by), (start_by, finish_by));
        assert!(elector.is_leader());
    }
}

#[test]
fn acquiring_or_renewing_sets_holder_times_and_transitions() {
    let now = Timestamp::UNIX_EPOCH + secs(100);
    let desired = |observed: Option<Record>| candidate(observed, 0.0).desired_record(now);
    let base = Record {
        version: "1".into(),
        holder: "me".into(),
        duration_seconds: Some(15),
        acquired: Some(now),
        renewed: Some(now),
        transitions: 5,
    };
    assert_eq!(desired(held("1", "other")), base, "takeover");
    assert_eq!(desired(released("1")), base, "after a release");
    let created = Record {
        version: "".into(),
        transitions: 0,
        ..base.clone()
    };
    assert_eq!(desired(None), created, "creation");
    let renewal = Record {
        acquired: Some(Timestamp::UNIX_EPOCH),
        transitions: 4,
        ..base
    };
    assert_eq!(desired(held("1", "me")), renewal, "renewal");
}

#[test]
fn release_clears_the_holder() {
    let now = Timestamp::UNIX_EPOCH + secs(100);
    assert_eq!(candidate(None, 0.0).release(now), None);
    let actual = holder().release(now).expect("the holder releases");
    let expected = Record {
        acquired: Some(now),
        renewed: Some(now),
        ..record("10", "", Some(1))
    };
    assert_eq!(actual, expected);
}
