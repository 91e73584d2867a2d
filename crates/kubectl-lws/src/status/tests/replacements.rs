//! Tests the output for waiting evictions, and for groups that wait to return.

use std::slice::from_ref;

use super::*;

/// Returns a stored entry whose last progress was 60 seconds ago.
fn entry(group: &str, cause: &str, replacement: Option<&str>, state: &str) -> Value {
    let time = "1970-01-01T00:00:40Z";
    json!({
        "group": group, "cause": cause, "replacement": replacement, "state": state,
        "since": time, "progressTime": time, "reached": "Requested",
    })
}

/// Returns a set that waits 600 seconds for a replacement, and has these stored entries.
fn with_entries(entries: &[Value]) -> Snapshot {
    let mut snapshot = healthy();
    let detail = json!({"reason": "WaitingForReplacement", "message": "It waits"});
    let conditions = json!([merged(condition("SurgeEviction", "True"), detail)]);
    snapshot.lws.status.as_mut().unwrap().conditions = from_json(conditions);
    snapshot.lws.spec.disruption_policy = from_json(json!({"waitForReplacementSeconds": 600}));
    let workload = &mut snapshot.stateful_sets[0].metadata;
    workload.annotations = from_json(json!({annotation::REPLACEMENTS: json!(entries).to_string()}));
    snapshot.deployment = from_json(json!({"metadata": workload}));
    snapshot
}

/// Returns what `status -A` prints below its table.
fn below_the_list(snapshot: &Snapshot) -> String {
    let workloads = snapshot.stateful_sets.iter().map(|it| &it.metadata);
    let summary = summary(&snapshot.lws, workloads, snapshot.now);
    let text = render::list(from_ref(&summary), true, view(false));
    text.split_once("\n\n").unwrap_or_default().1.to_owned()
}

#[test]
fn says_what_each_eviction_and_each_returning_group_waits_for() {
    let eviction = |state| entry("llm-0", "Eviction", None, state);
    let paired = |cause, state| entry("llm-0", cause, Some("llm-1"), state);
    let late = json!({"progressTime": "1969-12-31T00:00:00Z"});
    for (entry, expected) in [
        (
            eviction("WaitingForTurn"),
            "The eviction of llm-0 waits for its turn, 19m left",
        ),
        (
            eviction("WaitingForRollout"),
            "The eviction of llm-0 waits for the rollout, 9m left",
        ),
        (
            eviction("WaitingForQuota"),
            "The eviction of llm-0 waits for quota, 9m left",
        ),
        (
            merged(eviction("WaitingForNodes"), late),
            "The eviction of llm-0 waits for nodes, no time left",
        ),
        (
            paired("Eviction", "Loading"),
            "The eviction of llm-0 waits for the load, 9m left (replacement: llm-1)",
        ),
        (
            paired("Eviction", "Available"),
            "The eviction of llm-0 can proceed (replacement: llm-1)",
        ),
        (
            paired("Recreation", "WaitingForTurn"),
            "The return of llm-0 waits for its turn (llm-1 serves in its place)",
        ),
        (
            paired("Recreation", "WaitingForDrain"),
            "The return of llm-0 waits for its node to be drained (llm-1 serves in its place)",
        ),
        (
            paired("StuckPod", "Needed"),
            "The return of llm-0 waits for a stuck pod to be removed",
        ),
    ] {
        let snapshot = with_entries(&[entry]);
        assert_eq!(below_the_list(&snapshot), format!("demo/llm: {expected}\n"));
        let report = report(&snapshot);
        let ds: DisaggregatedSet = from_json(json!({"metadata": {}, "spec": {}}));
        for text in [
            tree(&report, false),
            DsReport::new(&ds, &[], vec![report], snapshot.now).render(view(false)),
        ] {
            assert!(text.contains(&format!("\n- {expected}\n")), "{text}");
        }
    }
}

#[test]
fn json_has_the_entries_beside_the_condition() {
    let snapshot = with_entries(&[entry("llm-0", "Eviction", Some("llm-1"), "Loading")]);
    let printed = json!(report(&snapshot));
    assert_eq!(printed["surgeEviction"], "WaitingForReplacement: It waits");
    let expected = json!([{
        "group": "llm-0", "cause": "Eviction", "replacement": "llm-1", "state": "Loading",
        "secondsLeft": 540,
    }]);
    assert_eq!(printed["replacements"], expected);
}

#[test]
fn list_shows_only_the_condition_without_the_workload_of_the_set() {
    let mut snapshot = with_entries(&[entry("llm-0", "Eviction", None, "WaitingForNodes")]);
    let expected = "demo/llm: WaitingForReplacement: It waits\n";
    snapshot.stateful_sets[0].metadata.owner_references = from_json(owner("LeaderWorkerSet", "b"));
    assert_eq!(below_the_list(&snapshot), expected);
    snapshot.stateful_sets.clear();
    assert_eq!(below_the_list(&snapshot), expected);
}

#[test]
fn entry_of_a_canceled_drain_is_not_shown() {
    let mut snapshot = with_entries(&[entry("llm-0", "Eviction", None, "WaitingForNodes")]);
    assert_ne!(below_the_list(&snapshot), "");
    snapshot.lws.status = healthy().lws.status;
    assert_eq!(below_the_list(&snapshot), "");
}

#[test]
fn names_in_an_entry_cannot_control_the_terminal() {
    let name = "a\u{1b}[2J\nforged\u{202e}";
    let snapshot = with_entries(&[entry(name, "Eviction", Some(name), "Loading")]);
    for text in [below_the_list(&snapshot), tree(&report(&snapshot), false)] {
        assert!(text.contains("a [2J forged"), "{text}");
        assert!(!text.contains(['\u{1b}', '\u{202e}']), "{text}");
    }
}

#[test]
fn labels_the_surge_group_and_the_leaving_group_of_a_surge_eviction() {
    for (identity, [old, other, surge_group]) in [
        (GroupIdentity::Ordinal, ["0", "1", "2"]),
        (GroupIdentity::Hash, ["b", "c", "a"]),
    ] {
        let mut snapshot = with_entries(&[entry("old", "Eviction", Some("surge"), "Loading")]);
        snapshot.lws.spec.group_identity = Some(identity);
        snapshot.lws.spec.replicas = Some(2);
        snapshot.pods = vec![
            pod("surge", surge_group, "0", json!({})),
            pod("old", old, "0", json!({})),
            pod("other", other, "0", json!({})),
        ];
        let text = tree(&report(&snapshot), false);
        for title in [
            format!("group {old} (leaving)"),
            format!("group {other}  "),
            format!("group {surge_group} (surge)"),
        ] {
            assert!(text.contains(&title), "{text}");
        }
    }
}

#[test]
fn index_that_waits_to_return_is_no_fault() {
    let spec = json!({"nodeName": null, "schedulingGates": [{"name": REPLACEMENT_GATE}]});
    for (state, is_fault) in [
        ("WaitingForTurn", false),
        ("WaitingForNodes", false),
        ("Needed", true),
    ] {
        let mut snapshot = with_entries(&[entry("llm-0", "Recreation", Some("llm-1"), state)]);
        snapshot.pods = vec![
            leader(json!({"spec": spec, "status": {"phase": "Pending", "conditions": []}})),
            pod("llm-1", "1", "0", json!({})),
            pod("llm-1-1", "1", "1", json!({})),
        ];
        let report = report(&snapshot);
        let text = tree(&report, false);
        println!("{text}");
        assert!(
            text.contains("group 0 (returning)") && text.contains("group 1 (surge)"),
            "{text}"
        );
        let signs = [
            text.contains('!'),
            text.contains("NotReady"),
            !reasons(&report).is_empty(),
        ];
        assert_eq!(signs, [is_fault; 3], "{text}");
    }
}

#[test]
fn index_that_replaces_an_evicted_surge_group_has_one_line() {
    let snapshot = with_entries(&[
        entry("llm-0", "Recreation", Some("llm-1"), "Needed"),
        entry("llm-1", "Eviction", Some("llm-0"), "Loading"),
    ]);
    assert_eq!(
        below_the_list(&snapshot),
        "demo/llm: The eviction of llm-1 waits for the load, 9m left (replacement: llm-0)\n"
    );
}
