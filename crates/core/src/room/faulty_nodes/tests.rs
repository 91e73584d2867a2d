//! The failures have the notation of [`failure_log`](crate::testing::failure_log).

use serde_json::json;

use super::*;
use crate::testing::{NOW, at, demo, disaggregated_set, failure_log as log};

fn tiers(log: &FailureLog, revision: Option<&str>) -> String {
    let suspects = Suspects::of(log, revision, NOW);
    Vec::from_iter(suspects.tiers().map(|tier| tier.concat())).join(" ")
}

#[test]
fn nodes_with_the_most_failures_are_the_worst() {
    for (failures, expected) in [
        ("abc!", "abc"),
        ("abc! bcd!", "bc ad"),
        ("aBc!", "b ac"),
        ("aBc! acd!", "ac b d"),
        ("B!", "b"),
        ("abc abc", ""),
        ("abc abc bCd", "c b"),
        // Crashes do not rank the nodes of failed starts.
        ("abx abx abC!", "c ab"),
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
fn disaggregated_set_has_served_once_a_revision_that_has_worked_fails() {
    for (revision, expected) in [("", true), ("v1", false)] {
        let status = json!({"nodeFailures": {"x": {"nodes": ["a"], "revision": revision}}});
        let ds = disaggregated_set("pd").status(status).build();
        assert_eq!(FailureLog::of_ds(&ds).has_served, expected);
    }
}

#[test]
fn failed_start_steers_at_once_unless_the_set_has_never_served() {
    for (has_served, failures, expected) in [
        (true, "ab!", "ab"),
        (false, "ab! ab!", ""),
        (false, "ab! ab! ab!", "ab"),
    ] {
        let log = FailureLog {
            has_served,
            ..log(failures)
        };
        assert_eq!(tiers(&log, None), expected, "{failures}");
    }
}

#[test]
fn revision_that_has_never_worked_steers_only_itself() {
    let mut log = log("ab! C!");
    log.failures.get_mut("000").unwrap().revision = "v2".to_owned();
    for (revision, expected) in [(Some("v1"), "c"), (Some("v2"), "c ab"), (None, "c ab")] {
        assert_eq!(tiers(&log, revision), expected, "{revision:?}");
    }
}

#[test]
fn failure_counts_for_a_day() {
    let log = log("ab!");
    assert_eq!(Suspects::of(&log, None, at(86_399)).names().len(), 2);
    assert!(Suspects::of(&log, None, at(86_400)).names().is_empty());
}

#[test]
fn failures_that_version_0_6_has_stored_count_against_their_node() {
    let old = json!({"node": "a", "pod": "p", "reason": "Error", "time": NOW.to_string()});
    let status = json!({"nodeFailures": {"x": old, "y": old, "z": old}});
    let lws = demo().spec(json!({"capacityPolicy": {}})).status(status);
    assert_eq!(tiers(&FailureLog::of_lws(&lws.build()), Some("v1")), "a");
}

#[test]
fn only_the_worst_of_very_many_suspects_are_avoided() {
    let mut log = log("a! a! z! z!");
    for (uid, first) in [("000", 0), ("001", 100)] {
        let nodes = (first..first + 100).map(|index| format!("n{index}"));
        log.failures.get_mut(uid).unwrap().nodes = nodes.collect();
    }
    let names = Suspects::of(&log, None, NOW).names();
    assert!(names.len() == MAX_AVOIDED_NODES && names.contains("z"));
}

fn explained(log: &FailureLog) -> Vec<String> {
    let names = Suspects::of(log, None, NOW).names();
    let avoided = Vec::from_iter(names.into_iter().map(str::to_owned));
    explain_suspects(&avoided, &log.failures)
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
             That node is a suspect, but may be healthy",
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
