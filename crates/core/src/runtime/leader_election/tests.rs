use super::Decision::{Acquire, Lost, Read, Renew, Wait};
use super::*;

const fn s(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

fn timings() -> Timings {
    Timings::new(s(15), s(10), s(2)).expect("the defaults hold")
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
    elector.watching(true, s(0), 0.0);
    elector.observe(record, s(0), random);
    elector
}

/// Returns a leader that acquired the Lease at time 0.
fn holder() -> Elector {
    let mut elector = candidate(None, 0.0);
    elector.succeeded(record("10", "me", Some(15)), s(0));
    elector
}

#[test]
fn timings_are_validated() {
    let too_short = "leaseDuration must be greater than renewDeadline";
    let jitter = "renewDeadline must be greater than retryPeriod*JitterFactor";
    for (lease, renew, retry, error) in [
        (s(15), s(10), s(2), None),
        (s(60), s(60), s(60), Some(too_short)),
        (s(15), s(15), s(2), Some(too_short)),
        (s(10), s(15), s(2), Some(too_short)),
        (s(15), s(10), s(9), Some(jitter)),
        (s(15), ms(10_800), s(9), Some(jitter)),
        (s(15), ms(10_801), s(9), None),
        (s(0), s(0), s(0), Some(too_short)),
        (s(15), s(0), s(0), Some(jitter)),
        (
            s(15),
            s(10),
            s(0),
            Some("retryPeriod must be greater than zero"),
        ),
    ] {
        let actual = Timings::new(lease, renew, retry)
            .err()
            .map(|error| error.to_string());
        assert_eq!(actual.as_deref(), error, "{lease:?} {renew:?} {retry:?}");
    }
}

#[test]
fn request_timeout_is_half_the_renew_deadline() {
    assert_eq!(timings().request_timeout(), s(5));
    assert_eq!(
        Timings::new(s(2), ms(1500), s(1)).map(|t| t.request_timeout()),
        Ok(s(1))
    );
}

#[test]
fn lease_is_read_before_the_first_write() {
    let mut elector = Elector::new("me", timings());
    assert_eq!(elector.decide(s(0)), Read);
    elector.read_failed(s(0));
    assert_eq!(elector.decide(s(1)), Wait(s(2)));
    assert_eq!(elector.decide(s(2)), Read);
}

#[test]
fn candidate_acquires_a_free_or_expired_lease() {
    let held_for = |seconds| Some(record("1", "other", seconds));
    for (observed, random, free_at) in [
        (None, 1.0, ms(0)),
        (released("1"), 0.0, ms(0)),
        (released("1"), 1.0, ms(200)),
        (released("1"), f64::NAN, ms(0)),
        (held_for(Some(15)), 1.0, s(15)),
        (held_for(Some(3)), 1.0, s(3)),
        // Without a positive duration in the Lease, the configured one applies.
        (held_for(None), 1.0, s(15)),
        (held_for(Some(0)), 1.0, s(15)),
        (held_for(Some(-1)), 1.0, s(15)),
        // The Lease was acquired by a write whose response was lost.
        (held("1", "me"), 1.0, ms(0)),
    ] {
        let case = format!("{observed:?} {random}");
        let elector = candidate(observed, random);
        if !free_at.is_zero() {
            assert_eq!(elector.decide(free_at - ms(1)), Wait(free_at), "{case}");
        }
        assert_eq!(elector.decide(free_at), Acquire, "{case}");
    }
}

#[test]
fn every_change_restarts_the_expiry() {
    let other = |version| record(version, "other", Some(15));
    let renewed = Record {
        renewed: Some(Timestamp::UNIX_EPOCH + s(1)),
        ..other("1")
    };
    for (change, free_at, case) in [
        (Some(other("1")), s(15), "the same again"),
        (Some(renewed), s(25), "renewTime"),
        (Some(other("2")), s(25), "resourceVersion"),
        (held("2", "third"), s(25), "holder"),
        (released("2"), s(10), "released"),
        (None, s(10), "deleted"),
    ] {
        let mut elector = candidate(Some(other("1")), 0.0);
        elector.observe(change, s(10), 0.0);
        let expected = if free_at == s(10) {
            Acquire
        } else {
            Wait(free_at)
        };
        assert_eq!(elector.decide(s(10)), expected, "{case}");
        assert_eq!(elector.decide(free_at), Acquire, "{case}");
    }
}

#[test]
fn stale_watch_event_is_ignored() {
    let mut elector = holder();
    elector.observe(held("9", "other"), s(1), 0.0);
    assert_eq!(elector.decide(s(1)), Wait(s(2)));
    elector.observe(held("11", "other"), s(1), 0.0);
    assert_eq!(elector.decide(s(1)), Lost);
}

#[test]
fn read_is_accepted_after_an_etcd_restore() {
    let mut elector = candidate(held("1000", "other"), 0.0);
    assert_eq!(elector.decide(s(16)), Acquire);
    elector.failed(Failed::Conflict, s(16));
    assert_eq!(elector.decide(s(16)), Read);
    elector.read(held("500", "other"), s(16), 0.0);
    assert!(matches!(elector.decide(s(16)), Wait(until) if until <= s(31)));
    assert_eq!(elector.decide(s(31)), Acquire);
    assert_eq!(&*elector.claim(Timestamp::UNIX_EPOCH).version, "500");
}

#[test]
fn failed_write_is_retried_after_the_retry_period() {
    let mut elector = candidate(None, 0.0);
    elector.failed(Failed::Other, s(1));
    assert_eq!(elector.decide(s(1)), Wait(s(3)));
    assert_eq!(elector.decide(s(3)), Acquire);
    elector.failed(Failed::Conflict, s(3));
    assert_eq!(
        elector.decide(s(3)),
        Read,
        "a conflict causes an immediate read"
    );
    elector.observe(released("1"), s(3), 0.0);
    assert_eq!(elector.decide(s(3)), Wait(s(5)));
    assert_eq!(elector.decide(s(5)), Acquire);
}

#[test]
fn loser_of_a_race_waits_for_expiry() {
    let mut elector = candidate(None, 0.0);
    elector.failed(Failed::Conflict, s(0));
    elector.observe(held("1", "other"), s(1), 0.0);
    assert_eq!(elector.decide(s(2)), Wait(s(16)));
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
        elector.watching(false, s(1), random);
        let first = s(1) + interval;
        assert_eq!(elector.decide(s(1)), Wait(first), "{random}");
        assert_eq!(elector.decide(first), Read, "{random}");
        elector.observe(held("2", "other"), first, random);
        assert_eq!(elector.decide(first), Wait(first + interval), "{random}");
        elector.watching(true, first, random);
        assert_eq!(elector.decide(first), Wait(first + s(15)), "{random}");
    }
}

#[test]
fn lease_expires_while_polls_fail() {
    let mut elector = candidate(held("1", "other"), 0.0);
    elector.watching(false, s(12), 0.0);
    assert_eq!(elector.decide(s(14)), Read);
    elector.read_failed(s(14));
    assert_eq!(elector.decide(s(14)), Wait(s(15)));
    assert_eq!(elector.decide(s(15)), Acquire);
}

#[test]
fn renewals_are_timed_from_the_request() {
    let mut elector = holder();
    assert_eq!(elector.decide(ms(1999)), Wait(s(2)));
    assert_eq!(elector.decide(s(2)), Renew);
    elector.succeeded(record("11", "me", Some(15)), s(2));
    assert_eq!(elector.decide(ms(2500)), Wait(s(4)));
    elector.failed(Failed::Other, s(4));
    assert_eq!(elector.decide(s(5)), Wait(s(6)));
    assert_eq!(elector.decide(s(11)), Renew);
    assert_eq!(
        elector.decide(s(12)),
        Lost,
        "10 s after the renewal of second 2"
    );
}

#[test]
fn leader_wakes_at_its_renew_deadline() {
    let mut elector = holder();
    elector.failed(Failed::Other, s(9));
    assert_eq!(elector.decide(s(9)), Wait(s(10)));
}

#[test]
fn another_holder_ends_leadership_permanently() {
    let mut elector = holder();
    elector.observe(held("11", "other"), s(1), 0.0);
    assert_eq!(elector.decide(s(1)), Lost);
    elector.succeeded(record("12", "me", Some(15)), s(1));
    assert_eq!((elector.decide(s(2)), elector.fence()), (Lost, None));
}

#[test]
fn leader_restores_a_deleted_or_cleared_lease() {
    for erased in [None, released("11")] {
        let mut elector = holder();
        elector.observe(erased, s(1), 1.0);
        assert_eq!(elector.decide(s(1)), Renew);
    }
}

#[test]
fn conflicting_renewal_reads_the_lease() {
    let mut elector = holder();
    elector.failed(Failed::Conflict, s(2));
    assert_eq!(elector.decide(s(2)), Read);
    elector.observe(held("12", "me"), s(2), 0.0);
    assert_eq!(elector.decide(s(4)), Renew);
    assert_eq!(elector.claim(Timestamp::UNIX_EPOCH).version.as_ref(), "12");
}

#[test]
fn standby_takes_over_within_20_seconds_of_a_crash() {
    let mut elector = candidate(held("1", "other"), 1.0);
    // The leader renews at 30 s and crashes. The watch event arrives 500 ms later.
    elector.observe(held("2", "other"), ms(30_500), 1.0);
    assert_eq!(elector.decide(ms(45_499)), Wait(ms(45_500)));
    assert_eq!(elector.decide(ms(45_500)), Acquire);
}

#[test]
fn fence_follows_the_last_renewal() {
    let mut elector = candidate(None, 0.0);
    assert_eq!((elector.fence(), elector.is_leader()), (None, false));
    for (version, sent, until, hard) in [("10", 3, s(13), s(18)), ("11", 5, s(15), s(20))] {
        elector.succeeded(record(version, "me", Some(15)), s(sent));
        assert_eq!(elector.fence(), Some(Fence { until, hard }));
        assert!(elector.is_leader());
    }
}

#[test]
fn claim_sets_holder_times_and_transitions() {
    let wall = Timestamp::UNIX_EPOCH + s(100);
    let claim = |observed: Option<Record>| candidate(observed, 0.0).claim(wall);
    let base = Record {
        version: "1".into(),
        holder: "me".into(),
        duration_seconds: Some(15),
        acquired: Some(wall),
        renewed: Some(wall),
        transitions: 5,
    };
    assert_eq!(claim(held("1", "other")), base, "takeover");
    assert_eq!(claim(released("1")), base, "after a release");
    let created = Record {
        version: "".into(),
        transitions: 0,
        ..base.clone()
    };
    assert_eq!(claim(None), created, "creation");
    let renewal = Record {
        acquired: Some(Timestamp::UNIX_EPOCH),
        transitions: 4,
        ..base
    };
    assert_eq!(claim(held("1", "me")), renewal, "renewal");
}

#[test]
fn release_clears_the_holder() {
    let wall = Timestamp::UNIX_EPOCH + s(100);
    assert_eq!(candidate(None, 0.0).release(wall), None);
    let actual = holder().release(wall).expect("the holder releases");
    let expected = Record {
        acquired: Some(wall),
        renewed: Some(wall),
        ..record("10", "", Some(1))
    };
    assert_eq!(actual, expected);
}
