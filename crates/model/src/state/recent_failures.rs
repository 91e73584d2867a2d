//! The list in `status.recentFailures`.

use lws_api::failure::{MAX_RECENT_FAILURES, RecentFailure};

use crate::FailureClass;

/// Merges two lists of failures, newest first and without duplicates. If the result is too long,
/// evictions and preemptions are dropped first, so that a node drain does not displace crashes.
///
/// The order is total, so merging the same failures again changes nothing.
pub fn merge(known: &[RecentFailure], new: &[RecentFailure]) -> Vec<RecentFailure> {
    let mut all = [known, new].concat();
    all.sort_by(|a, b| b.time.cmp(&a.time).then_with(|| a.pod.cmp(&b.pod)));
    all.dedup_by(|a, b| a.time == b.time && a.pod == b.pod);
    while all.len() > MAX_RECENT_FAILURES
        && let Some(oldest) = all.iter().rposition(is_eviction)
    {
        all.remove(oldest);
    }
    // Always keep the latest failure for each deadline, even if crashes fill the list. lws needs
    // its time to limit how often it recreates groups for that deadline.
    let pacing: Vec<usize> = all
        .iter()
        .filter(|it| FailureClass::of(it).is_deadline())
        .filter_map(|it| all.iter().position(|first| first.reason == it.reason))
        .collect();
    for index in (0..all.len()).rev() {
        if all.len() > MAX_RECENT_FAILURES && !pacing.contains(&index) {
            all.remove(index);
        }
    }
    all
}

fn is_eviction(failure: &RecentFailure) -> bool {
    FailureClass::of(failure) == FailureClass::Eviction
}

/// Formats a failure, as in `Pod llm-0-1 on node a failed (OOMKilled, container c, exit code 137)`.
pub fn describe(failure: &RecentFailure) -> String {
    let mut text = format!("Pod {}", failure.pod);
    if let Some(node) = &failure.node {
        text.push_str(&format!(" on node {node}"));
    }
    let mut details = vec![failure.reason.clone()];
    details.extend(failure.container.iter().map(|it| format!("container {it}")));
    details.extend(failure.exit_code.map(|code| format!("exit code {code}")));
    text.push_str(&format!(" failed ({})", details.join(", ")));
    if let Some(message) = &failure.message {
        text.push_str(&format!(": {message}"));
    }
    text
}

#[cfg(test)]
mod tests {
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

    use super::*;

    #[test]
    fn merge_keeps_the_newest_and_is_idempotent() {
        let failure = |index: i64| RecentFailure {
            pod: format!("x-{index:02}"),
            time: Some(Time(jiff::Timestamp::from_second(index / 12).unwrap())),
            ..RecentFailure::default()
        };
        let all: Vec<_> = (0..14).map(failure).collect();
        let merged = merge(&[], &all);
        assert_eq!(merged, [12, 13, 0, 1, 2, 3, 4, 5, 6, 7].map(failure));
        assert_eq!(merge(&merged, &all), merged);
    }

    #[test]
    fn full_list_drops_evictions_first_and_keeps_the_last_missed_deadline() {
        for (first, later) in [
            ("OOMKilled", "EvictionByEvictionAPI"),
            ("UnreadyDeadlineExceeded", "Error"),
            ("StartupDeadlineExceeded", "UnreadyDeadlineExceeded"),
        ] {
            let failure = |second: i64| RecentFailure {
                reason: match second {
                    0 => first.to_owned(),
                    _ => later.to_owned(),
                },
                time: Some(Time(jiff::Timestamp::from_second(second).unwrap())),
                ..RecentFailure::default()
            };
            let all: Vec<_> = (0..13).map(failure).collect();
            let merged = merge(&[], &all);
            assert_eq!(merged, [12, 11, 10, 9, 8, 7, 6, 5, 4, 0].map(failure));
            assert_eq!(merge(&merged, &all), merged);
        }
    }
}
