//! Detects timestamps that were stored by a controller with a wrong clock.

use jiff::{SignedDuration, Timestamp};

/// The largest expected difference between the clocks of two controller replicas.
const MAX_SKEW: SignedDuration = SignedDuration::from_mins(5);

/// Returns whether `time`, the stored time of a past event, is further in the future than clock
/// skew can explain. A delay that counted from that time would be far too long.
pub fn is_implausible(time: Timestamp, now: Timestamp) -> bool {
    time.duration_since(now) > MAX_SKEW
}
