//! Non-negative durations in Go's format, such as `15s`, `1h30m` or `1.5h`.

use std::str::FromStr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// A non-negative duration that is parsed and serialized in Go's format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "kube::core::Duration")]
pub struct GoDuration(pub Duration);

/// A string that is malformed, negative or out of range.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("invalid duration {0:?}, expected a form like 15s, 1h30m or 300ms")]
pub struct InvalidDuration(String);

impl FromStr for GoDuration {
    type Err = InvalidDuration;

    fn from_str(value: &str) -> Result<Self, Self::Err> {
        let invalid = || InvalidDuration(value.to_owned());
        let parsed: kube::core::Duration = value.parse().map_err(|_| invalid())?;
        let duration = Duration::from(parsed);
        // Go rejects an empty string, and its durations are 64-bit nanosecond counts.
        if value.is_empty() || parsed.is_negative() || i64::try_from(duration.as_nanos()).is_err() {
            return Err(invalid());
        }
        Ok(Self(duration))
    }
}

impl TryFrom<String> for GoDuration {
    type Error = InvalidDuration;

    fn try_from(value: String) -> Result<Self, Self::Error> {
        value.parse()
    }
}

impl From<GoDuration> for kube::core::Duration {
    fn from(duration: GoDuration) -> Self {
        duration.0.into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_go_durations() {
        for (value, millis) in [
            ("1h30m", 5_400_000),
            ("1.5s", 1_500),
            ("300ms", 300),
            ("0", 0),
        ] {
            assert_eq!(value.parse(), Ok(GoDuration(Duration::from_millis(millis))));
        }
    }

    #[test]
    fn rejects_malformed_negative_and_huge_values() {
        let huge = "999999999999999999999h";
        for value in ["", "15", "s", "15 s", "-5s", "1h-5m", "1d", "1.2.3s", huge] {
            assert!(value.parse::<GoDuration>().is_err(), "{value}");
        }
    }
}
