//! Parses the durations on a command line.

use std::time::Duration;

use lws_model::GoDuration;

/// Parses a non-negative duration in Go's format. As in kubectl, every value except 0 needs a unit.
pub fn parse(text: &str) -> Result<Duration, String> {
    match text.parse() {
        Ok(GoDuration(duration)) => Ok(duration),
        Err(_) => Err("expected a duration such as 90s or 10m".to_owned()),
    }
}

/// Parses a timeout. As in kubectl, zero means no limit.
pub fn parse_timeout(text: &str) -> Result<Duration, String> {
    let timeout = parse(text)?;
    if timeout.is_zero() {
        return Ok(Duration::MAX);
    }
    Ok(timeout)
}
