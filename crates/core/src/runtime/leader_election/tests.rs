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
    assert_eq!(elector.decide(s(0)), Decision::Read);
    elector.read_failed(s(0));
    assert_eq!(elector.decide(s(1)), Decision::Wait(s(2)));
    assert_eq!(elector.decide(s(2)), Decision::Read);
}

#[test]
fn candidate_acquires_a_free_or_expired_lease() {
    for (observed, random, free_at, case) in [
        (None, 1.0, ms(0), "no lease"),
        (Some(record("1", "", Some(1))), 0.0, ms(0), "released"),
        (
            Some(record("1", "", Some(1))),
            1.0,
            ms(200),
            "released, longest jitter",
        ),
        (
            Some(record("1", "", Some(1))),
            f64::NAN,
            ms(0),
            "released, no random number",
        ),
        (Some(record("1", "other", Some(15))), 1.0, s(15), "held"),
        (
            Some(record("1", "other", Some(3))),
            1.0,
            s(3),
            "held, of the record's own duration",
        ),
        (
            Some(record("1", "other", None)),
            1.0,
            s(15),
            "no duration: the configured one applies",
        ),
        (
            Some(record("1", "other", Some(0))),
            1.0,
            s(15),
            "zero duration: the configured one applies",
        ),
        (
            Some(record("1", "other", Some(-1))),
            1.0,
            s(15),
            "negative duration: the configured one applies",
        ),
        (
            Some(record("1", "me", Some(15))),
            1.0,
            ms(0),
            "acquired by a write whose response was lost",
        ),
    ] {
        let elector = candidate(observed, random);
        if !free_at.is_zero() {
            assert_eq!(
                elector.decide(free_at - ms(1)),
                Decision::Wait(free_at),
                "{case}"
            );
        }
        assert_eq!(elector.decide(free_at), Decision::Acquire, "{case}");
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
        (Some(record("2", "third", Some(15))), s(25), "holder"),
        (Some(record("2", "", Some(1))), s(10), "released"),
        (None, s(10), "deleted"),
    ] {
        let mut elector = candidate(Some(other("1")), 0.0);
        elector.observe(change, s(10), 0.0);
        let expected = if free_at == s(10) {
            Decision::Acquire
        } else {
            Decision::Wait(free_at)
        };
        assert_eq!(elector.decide(s(10)), expected, "{case}");
        assert_eq!(elector.decide(free_at), Decision::Acquire, "{case}");
    }
}

#[test]
fn stale_watch_event_is_ignored() {
    let mut elector = holder();
    elector.observe(Some(record("9", "other", Some(15))), s(1), 0.0);
    assert_eq!(elector.decide(s(1)), Decision::Wait(s(2)));
    elector.observe(Some(record("11", "other", Some(15))), s(1), 0.0);
    assert_eq!(elector.decide(s(1)), Decision::Lost);
}

#[test]
fn read_is_accepted_after_an_etcd_restore() {
    let mut elector = candidate(Some(record("1000", "other", Some(15))), 0.0);
    assert_eq!(elector.decide(s(16)), Decision::Acquire);
    elector.failed(Failed::Conflict, s(16));
    assert_eq!(elector.decide(s(16)), Decision::Read);
    elector.read(Some(record("500", "other", Some(15))), s(16), 0.0);
    assert!(matches!(elector.decide(s(16)), Decision::Wait(until) if until <= s(31)));
    assert_eq!(elector.decide(s(31)), Decision::Acquire);
    assert_eq!(&*elector.claim(Timestamp::UNIX_EPOCH).version, "500");
}

#[test]
fn failed_write_is_retried_after_the_retry_period() {
    let mut elector = candidate(None, 0.0);
    elector.failed(Failed::Other, s(1));
    assert_eq!(elector.decide(s(1)), Decision::Wait(s(3)));
    assert_eq!(elector.decide(s(3)), Decision::Acquire);
    elector.failed(Failed::Conflict, s(3));
    assert_eq!(
        elector.decide(s(3)),
        Decision::Read,
        "a conflict causes an immediate read"
    );
    elector.observe(Some(record("1", "", Some(1))), s(3), 0.0);
    assert_eq!(elector.decide(s(3)), Decision::Wait(s(5)));
    assert_eq!(elector.decide(s(5)), Decision::Acquire);
}

#[test]
fn loser_of_a_race_waits_for_expiry() {
    let mut elector = candidate(None, 0.0);
    elector.failed(Failed::Conflict, s(0));
    elector.observe(Some(record("1", "other", Some(15))), s(1), 0.0);
    assert_eq!(elector.decide(s(2)), Decision::Wait(s(16)));
}

#[test]
fn lease_is_polled_without_a_watch() {
    for (random, interval) in [
        (0.0, ms(2000)),
        (0.5, ms(3200)),
        (1.0, ms(4400)),
        (9.0, ms(4400)),
    ] {
        let mut elector = candidate(Some(record("1", "other", Some(15))), 0.0);
        elector.watching(false, s(1), random);
        let first = s(1) + interval;
        assert_eq!(elector.decide(s(1)), Decision::Wait(first), "{random}");
        assert_eq!(elector.decide(first), Decision::Read, "{random}");
        elector.observe(Some(record("2", "other", Some(15))), first, random);
        assert_eq!(
            elector.decide(first),
            Decision::Wait(first + interval),
            "{random}"
        );
        elector.watching(true, first, random);
        assert_eq!(
            elector.decide(first),
            Decision::Wait(first + s(15)),
            "{random}"
        );
    }
}

#[test]
fn lease_expires_while_polls_fail() {
    let mut elector = candidate(Some(record("1", "other", Some(15))), 0.0);
    elector.watching(false, s(12), 0.0);
    assert_eq!(elector.decide(s(14)), Decision::Read);
    elector.read_failed(s(14));
    assert_eq!(elector.decide(s(14)), Decision::Wait(s(15)));
    assert_eq!(elector.decide(s(15)), Decision::Acquire);
}

#[test]
fn renewals_are_timed_from_the_request() {
    let mut elector = holder();
    assert_eq!(elector.decide(ms(1999)), Decision::Wait(s(2)));
    assert_eq!(elector.decide(s(2)), Decision::Renew);
    elector.succeeded(record("11", "me", Some(15)), s(2));
    assert_eq!(elector.decide(ms(2500)), Decision::Wait(s(4)));
    elector.failed(Failed::Other, s(4));
    assert_eq!(elector.decide(s(5)), Decision::Wait(s(6)));
    assert_eq!(elector.decide(s(11)), Decision::Renew);
    assert_eq!(
        elector.decide(s(12)),
        Decision::Lost,
        "10 s after the renewal of second 2"
    );
}

#[test]
fn leader_wakes_at_its_renew_deadline() {
    let mut elector = holder();
    elector.failed(Failed::Other, s(9));
    assert_eq!(elector.decide(s(9)), Decision::Wait(s(10)));
}

#[test]
fn another_holder_ends_leadership_permanently() {
    let mut elector = holder();
    elector.observe(Some(record("11", "other", Some(15))), s(1), 0.0);
    assert_eq!(elector.decide(s(1)), Decision::Lost);
    elector.succeeded(record("12", "me", Some(15)), s(1));
    assert_eq!(
        (elector.decide(s(2)), elector.fence()),
        (Decision::Lost, None)
    );
}

#[test]
fn leader_restores_a_deleted_or_cleared_lease() {
    for erased in [None, Some(record("11", "", Some(1)))] {
        let mut elector = holder();
        elector.observe(erased, s(1), 1.0);
        assert_eq!(elector.decide(s(1)), Decision::Renew);
    }
}

#[test]
fn conflicting_renewal_reads_the_lease() {
    let mut elector = holder();
    elector.failed(Failed::Conflict, s(2));
    assert_eq!(elector.decide(s(2)), Decision::Read);
    elector.observe(Some(record("12", "me", Some(15))), s(2), 0.0);
    assert_eq!(elector.decide(s(4)), Decision::Renew);
    assert_eq!(elector.claim(Timestamp::UNIX_EPOCH).version.as_ref(), "12");
}

#[test]
fn standby_takes_over_within_20_seconds_of_a_crash() {
    let mut elector = candidate(Some(record("1", "other", Some(15))), 1.0);
    // The leader renews at 30 s and crashes. The watch event arrives 500 ms later.
    elector.observe(Some(record("2", "other", Some(15))), ms(30_500), 1.0);
    assert_eq!(elector.decide(ms(45_499)), Decision::Wait(ms(45_500)));
    assert_eq!(elector.decide(ms(45_500)), Decision::Acquire);
}

#[test]
fn fence_follows_the_last_renewal() {
    let mut elector = candidate(None, 0.0);
    assert_eq!((elector.fence(), elector.is_leader()), (None, false));
    elector.succeeded(record("10", "me", Some(15)), s(3));
    assert_eq!(
        (elector.fence(), elector.is_leader()),
        (
            Some(Fence {
                until: s(13),
                hard: s(18)
            }),
            true
        )
    );
    elector.succeeded(record("11", "me", Some(15)), s(5));
    assert_eq!(
        elector.fence(),
        Some(Fence {
            until: s(15),
            hard: s(20)
        })
    );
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
    assert_eq!(
        claim(Some(record("1", "other", Some(15)))),
        base,
        "takeover"
    );
    assert_eq!(
        claim(Some(record("1", "", Some(1)))),
        base,
        "after a release"
    );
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
    assert_eq!(claim(Some(record("1", "me", Some(15)))), renewal, "renewal");
}

#[test]
fn release_clears_the_holder() {
    let wall = Timestamp::UNIX_EPOCH + s(100);
    assert_eq!(candidate(None, 0.0).release(wall), None);
    let released = holder().release(wall).expect("the holder releases");
    let expected = Record {
        acquired: Some(wall),
        renewed: Some(wall),
        ..record("10", "", Some(1))
    };
    assert_eq!(released, expected);
}
