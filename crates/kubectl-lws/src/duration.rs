//! Parses the durations on a command line.

use std::time::Duration;

use jiff::SignedDuration;

/// Parses a duration that is not negative. As in kubectl, only zero needs no unit.
///
/// `kube::core::Duration` panics on `1h-5m` and on overflow, and reads an empty string as zero.
pub fn parse(text: &str) -> Result<Duration, String> {
    if text == "0" {
        return Ok(Duration::ZERO);
    }
    match text.parse::<SignedDuration>().map(Duration::try_from) {
        Ok(Ok(duration)) => Ok(duration),
        Ok(Err(_)) | Err(_) => Err("expected a duration such as 90s or 10m".to_owned()),
    }
}
