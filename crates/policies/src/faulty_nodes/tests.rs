//! The failures have the notation of [`failure_log`].

use lws_api::capacity::MAX_AVOIDED_NODES;
use lws_cache::Cache;
use lws_fixtures::{CacheExt, NOW, at, demo, failure_log, node, parse_conditions};
use lws_model::state::failure_log::FailureLog;
use lws_model::{KUEUE_TIMEOUT, Timers};
use serde_json::json;

use super::*;

/// Builds a log in which a node is avoided after one failure.
fn log(failures: &str) -> FailureLog {
    let mut log = failure_log(failures);
    log.policies[0].after_failures = Some(1);
    log
}

fn tiers(log: &FailureLog, revision: Option<&str>) -> String {
    let ranking = NodeRanking::of(log, revision, &Timers::new(NOW));
    Vec::from_iter(ranking.tiers().map(|tier| tier.concat())).join(" ")
}

#[test]
fn nodes_with_the_most_failures_are_the_worst() {
    for (failures, expected) in [
        ("abc!", "abc"),
        ("abc! bcd!", "bc ad"),
        ("aBc!", "b ac"),
        ("aBc! acd!", "ac b d"),
        ("B!", "b"),
        ("abc abc bCd", "c b a d"),
        // Crashes do not rank the nodes of failed starts.
        ("abx abx abC!", "c ab x"),
        ("ab ab! cd!", "abcd"),
        // The node of a crashed worker is left first, even if the leader then fails there.
        ("abC abc!", "c ab"),
        ("abC abc! abc!", "abc"),
    ] {
        assert_eq!(tiers(&log(failures), Some("v1")), expected, "{failures}");
    }
}

#[test]
fn failed_starts_of_an_earlier_incident_only_break_ties() {
    let mut log = log("cd! cd! ce! ab ab!");
    for (second, failure) in (-5..).zip(log.failures.values_mut()) {
        failure.time.as_mut().unwrap().0 = at(second);
    }
    assert_eq!(tiers(&log, None), "ab c d e");
}

#[test]
fn every_failure_counts_once_and_a_missed_startup_deadline_twice() {
    for (failures, last_reason, expected) in [
        ("ab ab", "Error", ""),
        ("ab ab!", "Error", ""),
        ("ab! ab!", "Error", ""),
        ("ab ab ab", "Error", "ab"),
        ("ab ab! bc!", "Error", "b"),
        ("ab ab", "UnreadyDeadlineExceeded", ""),
        ("ab!", "StartupDeadlineExceeded", ""),
        ("ab ab!", "StartupDeadlineExceeded", "ab"),
        ("ab ab!", KUEUE_TIMEOUT, "ab"),
    ] {
        let mut log = failure_log(failures);
        log.failures.values_mut().next_back().unwrap().reason = last_reason.to_owned();
        assert_eq!(tiers(&log, None), expected, "{failures} {last_reason}");
    }
}

/// Returns the most starts that can still fail after `failures`, if the node `a` is faulty and the
/// group needs all `nodes` but one. The scheduler omits any node of the worst tier, or any node at
/// all if none is avoided.
fn most_wasted_starts(nodes: &str, failures: &str) -> usize {
    assert!(failures.len() < 100, "the search does not end: {failures}");
    let tiers = tiers(&failure_log(failures), None);
    let worst = tiers.split_whitespace().next().unwrap_or(nodes);
    let wasted = worst.chars().filter(|it| *it != 'a').map(|left_out| {
        let used = nodes.replace(left_out, "");
        1 + most_wasted_starts(nodes, &format!("{failures} {used}!"))
    });
    wasted.max().unwrap_or(0)
}

#[test]
fn search_with_one_free_node_wastes_the_size_plus_one_starts_or_two_without_a_crash() {
    for group in ["a", "ab", "abc", "abcd"] {
        let nodes = format!("{group}z");
        assert_eq!(most_wasted_starts(&nodes, group), group.len() + 1);
        assert_eq!(most_wasted_starts(&nodes, ""), group.len() + 2);
    }
}

#[test]
fn retry_of_a_rejected_pod_has_no_preferences_unless_it_lacked_quota() {
    let mut cache = Cache::default();
    cache.put(node("a"));
    let failures = failure_log("a a a").failures;
    for (conditions, expected) in [
        ("", 1),
        ("ReplicaFailure=True", 0),
        ("ReplicaFailure=True QuotaExceeded=True", 1),
    ] {
        let status = json!({"conditions": parse_conditions(conditions), "nodeFailures": failures});
        let lws = demo().spec(json!({"capacityPolicy": {}})).status(status);
        let avoided = AvoidedNodes::of(&lws.build(), "v1", &cache, NOW);
        assert_eq!(avoided.ranking.len(), expected, "{conditions}");
    }
}

#[test]
fn crashes_alone_send_no_group_where_it_could_stay_down() {
    let mut cache = Cache::default();
    cache.put(node("a"));
    let rack = json!({"type": "ExclusiveTopology", "topology": "rack"});
    let exclusive = |deadline| {
        let policy = json!({"schedulingDeadlineSeconds": deadline});
        demo().spec(json!({"placementPolicy": rack, "capacityPolicy": policy}))
    };
    let subgroups = json!({
        "leaderWorkerTemplate": {"subGroupPolicy": {"subGroupSize": 1}},
        "placementPolicy": {"subGroup": rack},
        "capacityPolicy": {},
    });
    let reclaimed = json!({"reclaims": {"avoidedDomains": ["small"]}});
    for (failures, expected) in [("a a a", [1, 0, 0, 0]), ("a a! a!", [1; 4])] {
        let sets = [
            exclusive(300),
            exclusive(300).status(reclaimed.clone()),
            exclusive(0),
            demo().spec(subgroups.clone()),
        ];
        let tiers = sets.map(|lws| {
            let lws = lws.status(json!({"nodeFailures": failure_log(failures).failures}));
            AvoidedNodes::of(&lws.build(), "v1", &cache, NOW)
                .ranking
                .len()
        });
        assert_eq!(tiers, expected, "{failures}");
    }
}

#[test]
fn failures_of_a_never_available_revision_apply_only_to_that_revision() {
    let mut log = log("ab! C!");
    log.failures.get_mut("000").unwrap().revision = "v2".to_owned();
    for (revision, expected) in [(Some("v1"), "c"), (Some("v2"), "c ab"), (None, "c ab")] {
        assert_eq!(tiers(&log, revision), expected, "{revision:?}");
    }
}

#[test]
fn failure_counts_for_a_day() {
    let log = log("ab!");
    assert_eq!(
        NodeRanking::of(&log, None, &Timers::new(at(86_399)))
            .names()
            .len(),
        2
    );
    assert!(
        NodeRanking::of(&log, None, &Timers::new(at(86_400)))
            .names()
            .is_empty()
    );
}

#[test]
fn failures_that_version_0_6_has_stored_count_against_their_node() {
    let old = json!({"node": "a", "pod": "p", "reason": "Error", "time": NOW.to_string()});
    let status = json!({"nodeFailures": {"x": old, "y": old, "z": old}});
    let lws = demo().spec(json!({"capacityPolicy": {}})).status(status);
    assert_eq!(tiers(&FailureLog::of_lws(&lws.build()), Some("v1")), "a");
}

#[test]
fn only_the_worst_of_very_many_failing_nodes_are_avoided() {
    let mut log = log("a! a! z! z!");
    for (uid, first) in [("000", 0), ("001", 100)] {
        let nodes = (first..first + 100).map(|index| format!("n{index}"));
        log.failures.get_mut(uid).unwrap().nodes = nodes.collect();
    }
    let names = NodeRanking::of(&log, None, &Timers::new(NOW)).names();
    assert!(names.len() == MAX_AVOIDED_NODES && names.contains("z"));
}

fn explained(log: &FailureLog) -> Vec<String> {
    let names = NodeRanking::of(log, None, &Timers::new(NOW)).names();
    let avoided = Vec::from_iter(names.into_iter().map(str::to_owned));
    explain_avoided_nodes(&avoided, &log.failures)
}

#[test]
fn explanation_tells_this_node_from_one_of_these_nodes() {
    for (failures, expected) in [
        (
            "B!",
            "new pods avoid node b, where 1 failure(s) began, the last in pod p0 (Error)",
        ),
        (
            "ab!",
            "new pods avoid nodes a, b after 1 failure(s) of a group, the last in pod p0 (Error). \
             One of these nodes may be faulty",
        ),
        (
            "ab! bc!",
            "new pods avoid nodes a, b, c after 2 failure(s) of a group, the last in pod p1 \
             (Error). One of these nodes may be faulty, most likely node b",
        ),
        (
            "b!",
            "new pods avoid node b after 1 failure(s) of a group, the last in pod p0 (Error). \
             That node may be faulty, but this is not certain",
        ),
    ] {
        assert_eq!(explained(&log(failures)), [expected]);
    }
}

#[test]
fn explanation_names_an_unhealthy_device_and_an_unproven_revision() {
    let mut log = log("abcdefghij!");
    let failure = log.failures.get_mut("000").unwrap();
    failure.unhealthy_device = "GPU-3 of node b".to_owned();
    failure.revision = "v2".to_owned();
    let text = explained(&log).concat();
    for part in ["h and 2 more", "Device GPU-3 of node b", "its template"] {
        assert!(text.contains(part), "{text}");
    }
}
