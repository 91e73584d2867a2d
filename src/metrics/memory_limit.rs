//! Reads the memory limit of the container, so that an alert needs no other exporter.

use std::fs;

/// The files that hold the memory limit in cgroup v2 and v1. A container sees its own cgroup at the
/// root.
const FILES: [&str; 2] = [
    "/sys/fs/cgroup/memory.max",
    "/sys/fs/cgroup/memory/memory.limit_in_bytes",
];
/// Without a limit, cgroup v1 reports a number close to `i64::MAX`.
const UNLIMITED: i64 = 1 << 60;

/// Returns the limit in bytes, or `None` if there is none or it cannot be read.
pub(super) fn read() -> Option<i64> {
    let text = FILES
        .iter()
        .find_map(|file| fs::read_to_string(file).ok())?;
    parse(&text)
}

fn parse(text: &str) -> Option<i64> {
    let bytes: i64 = text.trim().parse().ok()?;
    if bytes >= UNLIMITED {
        return None;
    }
    Some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recognizes_the_absence_of_a_limit_in_both_cgroup_versions() {
        assert_eq!(parse("1073741824\n"), Some(1 << 30));
        assert_eq!(parse("max\n"), None);
        assert_eq!(parse("9223372036854771712\n"), None);
    }
}
