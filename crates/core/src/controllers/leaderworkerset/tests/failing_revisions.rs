//! Which revisions are failing, and what gives way. The revision `old` has worked, and `new` was
//! applied at second 0. Groups have one pod, and evictions wait for 100 seconds.

use std::sync::Arc;

use serde_json::{Value, json};

use super::fixture::revision;
use crate::cache::Cache;
use crate::controllers::leaderworkerset::{LwsSnapshot, observe};
use crate::disruption::moves::tests::movable;
use crate::model::{Lws, Pod};
use crate::testing::*;

fn set(failing: Value) -> Builder<Lws> {
    movable(1)
        .max_surge(1)
        .max_unavailable(0)
        .spec(json!({"progressDeadlineSeconds": 900, "capacityPolicy": {}}))
        .status(json!({
            "workingRevisions": ["old"], "failingRevisions": failing,
            "rolloutProgress": {"target": "new/0/0/1"},
        }))
}

fn entry(revision: &str, reason: &str, since: i64) -> Value {
    json!({"revision": revision, "reason": reason, "time": at(since).to_string()})
}

/// Builds a leader from `revision:state@second`, where the second is that of its creation.
fn group(index: usize, word: &str) -> Builder<Pod> {
    let (word, second) = word.split_once('@').unwrap_or((word, "0"));
    let ((revision, state), time) = (word.split_once(':').unwrap(), at(second.parse().unwrap()));
    let pod = leader("demo", index)
        .size(1)
        .revision(revision)
        .created_at(time)
        .phase("Pending");
    let waiting =
        json!({"name": "c", "restartCount": 0, "state": {"waiting": {"reason": "ErrImagePull"}}});
    match state {
        "refused" => pod.condition(
            json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}),
        ),
        "pulling" => pod.on_node("n"),
        "unpullable" => pod
            .on_node("n")
            .status(json!({"containerStatuses": [waiting]})),
        "loading" => pod.on_node("n").phase("Running"),
        "ready" => pod.on_node("n").ready_since(time),
        "leaving" => pod.on_node("n").terminating(),
        _ => panic!("unknown state {state}"),
    }
}

fn observed(set: Builder<Lws>, groups: &str) -> LwsSnapshot {
    let mut cache = Cache::default();
    cache.put(set);
    cache.put(leader_sts("demo").revision("new"));
    for (index, word) in groups.split_whitespace().enumerate() {
        cache.put(group(index, word));
    }
    let mut snapshot = observe(&key("demo"), &cache).unwrap();
    let mut new = revision(&snapshot.lws, "new", 2);
    Arc::make_mut(&mut new).meta.creation_timestamp = Some(NOW);
    snapshot.revisions.push(new);
    snapshot
}

fn is_new_failing(snapshot: &LwsSnapshot, second: i64) -> bool {
    let failing =
        snapshot
            .starts
            .failing_revisions(&snapshot.lws, "new", &snapshot.failures, at(second));
    failing.iter().any(|it| it.revision == "new")
}

#[test]
fn slow_load_is_failing_only_while_an_old_group_needs_its_room() {
    for (groups, second, expected) in [
        ("old:ready new:loading", 800, false),
        ("old:refused new:loading", 99, false),
        ("old:refused new:loading", 100, true),
        ("old:refused new:refused", 100, false),
        ("old:refused new:loading new:ready", 100, false),
        ("old:ready new:unpullable", 0, true),
    ] {
        assert_eq!(
            is_new_failing(&observed(set(json!([])), groups), second),
            expected,
            "{groups} {second}"
        );
    }
}

#[test]
fn revision_is_failing_after_more_failed_starts_than_it_has_unready_groups() {
    // The failures are listed from the newest. `false` is the crash of a group that was ready.
    for (groups, failed_starts, expected) in [
        ("new:loading", &[true][..], false),
        ("new:loading", &[true, true], true),
        ("new:loading", &[true, false, true], false),
        ("new:loading new:leaving", &[true, true], false),
        ("new:loading new:leaving", &[true, true, true], true),
        ("new:loading new:ready@45", &[true, true], false),
    ] {
        let mut snapshot = observed(set(json!([entry("other", "CrashLoop", 0)])), groups);
        for (second, failed_start) in [50, 40, 30].into_iter().zip(failed_starts) {
            let failure = json!({"container": "c", "failedStart": failed_start});
            snapshot.failures.push(
                serde_json::from_value(merged(entry("new", "Error", second), failure)).unwrap(),
            );
        }
        assert_eq!(
            is_new_failing(&snapshot, 50),
            expected,
            "{groups} {failed_starts:?}"
        );
    }
}

#[test]
fn revision_stays_failing_until_a_group_gets_further() {
    for (reason, groups, expected) in [
        ("ImagePullError", "", true),
        ("ImagePullError", "new:refused@20", true),
        ("ImagePullError", "new:pulling@20", true),
        ("ImagePullError", "new:loading", false),
        ("CrashLoop", "new:loading@20", true),
        ("CrashLoop", "new:ready@20", false),
        ("NotReadyInTime", "new:loading@10", true),
        ("NotReadyInTime", "new:loading@20", false),
    ] {
        let snapshot = observed(set(json!([entry("new", reason, 10)])), groups);
        assert_eq!(is_new_failing(&snapshot, 30), expected, "{reason} {groups}");
    }
}

#[test]
fn old_group_that_goes_down_during_a_rollout_keeps_its_revision() {
    let failing = |revision, since| set(json!([entry(revision, "CrashLoop", since)]));
    for (case, set, group, expected) in [
        ("restarts", set(json!([])), "old:loading@1", true),
        ("was down before", set(json!([])), "old:loading@-1", false),
        ("its fix fails", failing("new", 5), "old:loading@-1", true),
        ("fails later", failing("old", 1), "old:loading@9", true),
        ("failed before", failing("old", -1), "old:loading@9", false),
        ("has never worked", set(json!([])), "other:loading@1", false),
        (
            "may be replaced in place",
            set(json!([])).max_unavailable(1),
            "old:loading@1",
            false,
        ),
    ] {
        assert_eq!(
            observed(set, group).lets_old_groups_restart("new"),
            expected,
            "{case}"
        );
    }
}

#[test]
fn old_template_is_restored_only_for_a_sound_revision_that_lacks_groups() {
    let [old, new] = ["old", "new"].map(|it| entry(it, "CrashLoop", 0));
    let failing = || set(json!([new]));
    let worked = |revisions: [&str; 2]| failing().status(json!({"workingRevisions": revisions}));
    let paused = failing().annotation(lws_api::names::annotation::PAUSED, "true");
    for (case, set, groups, expected) in [
        ("whole", failing(), "old:ready", Some(false)),
        ("refused", failing(), "old:refused", Some(false)),
        ("restarts", failing(), "old:leaving", Some(true)),
        ("scaled up", failing().replicas(2), "old:ready", Some(true)),
        ("nothing fails", set(json!([])), "old:leaving", None),
        ("both fail", set(json!([old, new])), "old:leaving", None),
        ("has worked", worked(["old", "new"]), "old:leaving", None),
        (
            "two serve",
            worked(["old", "other"]),
            "old:leaving other:ready",
            None,
        ),
        ("paused", paused, "old:leaving", None),
        ("canary", failing().partition(1), "old:leaving", None),
        (
            "in place",
            failing().max_unavailable(1),
            "old:leaving",
            None,
        ),
        (
            "no deadline",
            failing().spec(json!({"progressDeadlineSeconds": null})),
            "old:leaving",
            None,
        ),
    ] {
        assert_eq!(
            observed(set, groups).stable.map(|it| it.lacks_groups),
            expected,
            "{case}"
        );
    }
}
