//! Restart backoff: the minimum age of a group before it is recreated.
//!
//! The delay runs from the leader's creation, so it needs no stored timer, and a group that fails
//! after running for a long time is recreated immediately.

use std::time::Duration;

use jiff::Timestamp;
use lws_api::leaderworkerset::RestartBackoff;

const DEFAULT_BASE_SECONDS: u64 = 10;
const DEFAULT_CAP_SECONDS: u64 = 300;

/// Returns `min(cap, base * 2^count)` seconds for a group that was recreated `count` times.
fn delay(backoff: &RestartBackoff, count: i32) -> Duration {
    let base = positive(backoff.base_seconds(), DEFAULT_BASE_SECONDS);
    let cap = positive(backoff.cap_seconds(), DEFAULT_CAP_SECONDS);
    let doubled = u32::try_from(count)
        .ok()
        .filter(|count| *count < 30)
        .and_then(|count| base.checked_mul(1 << count));
    Duration::from_secs(doubled.map_or(cap, |doubled| doubled.min(cap)))
}

fn positive(seconds: i32, default: u64) -> u64 {
    u64::try_from(seconds)
        .ok()
        .filter(|seconds| *seconds > 0)
        .unwrap_or(default)
}

/// Returns the remaining backoff of a group that was recreated `count` times and whose leader was
/// created at `created`, or `None` if it may be recreated now.
///
/// A creation time in the future counts as `now`, so the result never exceeds the full delay.
pub fn remaining_backoff(
    backoff: &RestartBackoff,
    count: i32,
    created: Option<Timestamp>,
    now: Timestamp,
) -> Option<Duration> {
    let elapsed = Duration::try_from(now.duration_since(created?)).unwrap_or_default();
    delay(backoff, count)
        .checked_sub(elapsed)
        .filter(|remaining| !remaining.is_zero())
}

/// Rounds up to whole seconds.
pub(super) fn ceil_seconds(wait: Duration) -> u64 {
    wait.as_secs() + u64::from(wait.subsec_nanos() > 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::at;

    fn backoff(base: i32, cap: i32) -> RestartBackoff {
        RestartBackoff {
            base_seconds: Some(base),
            cap_seconds: Some(cap),
        }
    }

    #[test]
    fn delay_doubles_up_to_the_cap() {
        // The restart count, and the delay in seconds for each `(base, cap)` below.
        let rows = [
            (0, [10, 5, 20, 1]),
            (1, [20, 10, 20, 2]),
            (2, [40, 20, 20, 4]),
            (3, [80, 40, 20, 8]),
            (4, [160, 60, 20, 16]),
            (5, [300, 60, 20, 32]),
            (29, [300, 60, 20, 536_870_912]),
            (30, [300, 60, 20, 2_147_483_647]),
            (i32::MAX, [300, 60, 20, 2_147_483_647]),
        ];
        for (count, delays) in rows {
            for ((base, cap), seconds) in [(10, 300), (5, 60), (20, 20), (1, i32::MAX)]
                .into_iter()
                .zip(delays)
            {
                assert_eq!(
                    delay(&backoff(base, cap), count),
                    Duration::from_secs(seconds),
                    "{base} {cap} {count}"
                );
            }
        }
    }

    #[test]
    fn missing_or_invalid_settings_use_the_defaults() {
        for (base_seconds, cap_seconds, first, last) in [
            (None, None, 10, 300),
            (Some(0), Some(-1), 10, 300),
            (None, Some(60), 10, 60),
            (Some(20), None, 20, 300),
            (Some(10), Some(5), 5, 5),
            (Some(i32::MAX), Some(i32::MAX), 2_147_483_647, 2_147_483_647),
        ] {
            let given = RestartBackoff {
                base_seconds,
                cap_seconds,
            };
            assert_eq!(delay(&given, 0), Duration::from_secs(first), "{given:?}");
            assert_eq!(delay(&given, 29), Duration::from_secs(last), "{given:?}");
        }
    }

    #[test]
    fn delay_runs_from_the_creation_of_the_leader() {
        let remaining = |created, now| {
            remaining_backoff(&backoff(10, 300), 0, created, now)
                .map(|remaining| remaining.as_secs())
        };
        assert_eq!(remaining(Some(at(100)), at(102)), Some(8));
        assert_eq!(remaining(Some(at(100)), at(110)), None);
        assert_eq!(remaining(Some(at(100)), at(5000)), None);
        assert_eq!(
            remaining(Some(at(100)), at(40)),
            Some(10),
            "created in the future"
        );
        assert_eq!(remaining(None, at(40)), None, "no creation timestamp");
    }

    #[test]
    fn seconds_are_rounded_up() {
        for (millis, seconds) in [(1, 1), (1000, 1), (1001, 2), (7999, 8)] {
            assert_eq!(ceil_seconds(Duration::from_millis(millis)), seconds);
        }
    }
}
