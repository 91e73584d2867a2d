//! Restart counts, and the retention, recovery and finalization of exhausted groups.
//!
//! In the [fixture](super::fixture), LeaderWorkerSet `x` has revision `r`. Its group 0 is leader
//! `x-0` with workers `x-0-1` and `x-0-2`. Restart counts are keyed by `<revision>/<group index>`.

use lws_api::names::{EXHAUSTED_FINALIZER, annotation, label};
use lws_cache::Change;
use lws_fixtures::{assert_requires_current, owner};
use lws_model::{Kind, Meta};
use lws_plan::Reason;
use serde_json::{Value, json};

use super::fixture::{COUNT_AND_DELETE, Fixture, assert_no_op, time};

const FOREGROUND: &str = "foregroundDeletion";
/// The writes that remove the finalizers of group 0, from the leader last.
const FINALIZE_GROUP: [&str; 3] = ["patch Pod x-0-1", "patch Pod x-0-2", "patch Pod x-0"];

fn with_limit(limit: Value) -> Fixture {
    Fixture::running(json!({"leaderWorkerTemplate": {"maxGroupRestarts": limit}}))
}

fn is_marked_exhausted(fixture: &Fixture, pod: &str) -> bool {
    fixture.pod(pod)["metadata"]["annotations"][annotation::RESTART_BUDGET_EXHAUSTED] == "true"
}

/// Builds an exhausted group whose leader is terminating.
fn exhausted() -> Fixture {
    let mut fixture = with_limit(json!(0));
    fixture.restart("x-0-1");
    fixture.reconcile("x-0");
    fixture.edit_pod(
        "x-0",
        json!({"metadata": {"finalizers": [EXHAUSTED_FINALIZER, FOREGROUND]}}),
    );
    fixture
}

#[test]
fn failure_is_counted_until_the_limit_is_exhausted() {
    for (policy, limit, stored, marked, count, exhausted) in [
        ("RecreateGroupOnPodRestart", Value::Null, 0, false, 0, false),
        ("RecreateGroupOnPodRestart", json!(0), 0, false, 0, true),
        ("RecreateGroupOnPodRestart", json!(1), 0, false, 1, false),
        ("RecreateGroupAfterStart", json!(1), 0, false, 1, false),
        ("RecreateGroupOnPodRestart", json!(1), 1, false, 1, true),
        ("RecreateGroupOnPodRestart", json!(2), 1, true, 1, true),
        ("RecreateGroupOnPodRestart", Value::Null, 0, true, 0, true),
    ] {
        let case = format!("{policy} {limit} {stored} {marked}");
        let mut fixture = Fixture::running(
            json!({"leaderWorkerTemplate": {"restartPolicy": policy, "maxGroupRestarts": limit}}),
        );
        if stored > 0 {
            fixture.set_restart_counts(&json!({"r/0": stored}).to_string());
        }
        if marked {
            fixture.annotate("x-0", annotation::RESTART_BUDGET_EXHAUSTED, "true");
        }
        fixture.restart("x-0-1");
        fixture.reconcile("x-0");
        assert!(fixture.is_terminating(Kind::Pod, "x-0"), "{case}");
        let counts = if count == 0 {
            Value::Null
        } else {
            json!(format!(r#"{{"r/0":{count}}}"#))
        };
        assert_eq!(fixture.restart_counts(), counts, "{case}");
        assert_eq!(is_marked_exhausted(&fixture, "x-0"), exhausted, "{case}");
        assert_eq!(fixture.is_retained("x-0"), exhausted, "{case}");
    }
}

#[test]
fn group_is_not_exhausted_by_a_stale_limit() {
    let mut fixture = with_limit(json!(0));
    fixture.restart("x-0-1");
    let result = fixture.reconcile("x-0");
    assert_requires_current(Kind::LeaderWorkerSet, result.steps(), Reason::LimitReached);
}

#[test]
fn terminating_leader_is_neither_deleted_nor_counted() {
    let mut fixture = with_limit(json!(1));
    fixture.restart("x-0-1");
    fixture.terminate(Kind::Pod, "x-0");
    assert_no_op(&fixture.reconcile("x-0"));
    assert_eq!(fixture.restart_counts(), Value::Null);
}

#[test]
fn each_group_has_its_own_count() {
    let mut fixture = with_limit(json!(3));
    fixture.add_group(1);
    fixture.restart("x-0-1");
    fixture.restart("x-1-1");
    fixture.reconcile("x-0");
    fixture.reconcile("x-1");
    assert_eq!(fixture.restart_counts(), json!(r#"{"r/0":1,"r/1":1}"#));
}

#[test]
fn count_is_stored_with_a_precondition_before_the_deletion() {
    let mut fixture = with_limit(json!(3));
    fixture.restart("x-0-1");
    let result = fixture.reconcile("x-0");
    assert_eq!(result.writes(), COUNT_AND_DELETE);
    assert_eq!(result.version_checks(), [true, false]);
    assert_eq!(
        result.steps()[0].context.as_deref(),
        Some("updating group restart count for x-0")
    );
}

/// Builds three groups that have failed. The writes of groups 1 and 2 have had a conflict.
fn after_conflicts() -> Fixture {
    let mut fixture = with_limit(json!(3));
    fixture.set_leader_sts(3, "r");
    fixture.restart("x-0-1");
    for index in [1, 2] {
        fixture.add_group(index);
        fixture.restart(&format!("x-{index}-1"));
        fixture.conflict(&format!("x-{index}"));
    }
    fixture
}

#[test]
fn one_write_counts_the_restarts_of_all_groups_that_had_a_conflict() {
    let mut fixture = after_conflicts();
    fixture.assert_writes("x-0", COUNT_AND_DELETE);
    fixture.assert_writes("x-1", ["delete Pod x-1"]);
    fixture.assert_writes("x-2", ["delete Pod x-2"]);
    assert_eq!(fixture.restart_counts(), r#"{"r/0":1,"r/1":1,"r/2":1}"#);
    assert_eq!(fixture.snapshot("x-0").unstored_restarts, []);
}

#[test]
fn count_that_has_changed_since_the_conflict_is_kept() {
    let mut fixture = after_conflicts();
    fixture.set_restart_counts(r#"{"r/1":2}"#);
    fixture.reconcile("x-0");
    assert_eq!(fixture.restart_counts(), r#"{"r/0":1,"r/1":2,"r/2":1}"#);
}

#[test]
fn malformed_counts_block_recreation() {
    for (stored, error) in [
        (
            "null",
            "reading persisted group restart count for x-0: invalid group restart counts: expected a JSON object",
        ),
        (
            r#"{"r/9":-1}"#,
            r#"reading persisted group restart count for x-0: invalid group restart count for group "r/9": must be non-negative"#,
        ),
    ] {
        let mut fixture = with_limit(json!(1));
        fixture.set_restart_counts(stored);
        fixture.restart("x-0-1");
        let result = fixture.reconcile("x-0");
        assert_eq!((result.writes(), result.errors()), (vec![], vec![error]));
    }
}

#[test]
fn exhaustion_annotates_the_leader_and_adds_finalizers_before_the_deletion() {
    let mut fixture = with_limit(json!(0));
    fixture.edit_pod("x-0", json!({"metadata": {"annotations": {annotation::RECOVER: "true"}, "finalizers": ["third-party/x"]}}));
    fixture.set_owners(Kind::Pod, "x-0-2", &owner("StatefulSet", "other", "other"));
    fixture.edit(Kind::StatefulSet, "x-0", json!({"spec": {"replicas": 3}}));
    fixture.add_worker(0, 3);
    fixture.terminate(Kind::Pod, "x-0-3");
    let result = fixture.reconcile("x-0");
    assert_eq!(result.version_checks(), [true, true, true, false]);
    assert_eq!(
        result.writes(),
        [
            "patch LeaderWorkerSet x",
            "patch Pod x-0",
            "patch Pod x-0-1",
            "delete Pod x-0"
        ]
    );
    assert_eq!(
        result.events(),
        [
            "ReplicaRestartBudgetExceeded: Restart budget exhausted; terminated group 0 and stopped automatic recovery"
        ]
    );
    assert_eq!(result.steps()[3].reason, Reason::LimitReached);
    assert_eq!(
        result.steps()[3].cause.as_ref().map(|cause| &*cause.pod),
        Some("x-0-3")
    );
    let leader = &fixture.pod("x-0")["metadata"];
    assert_eq!(
        leader["finalizers"],
        json!(["third-party/x", EXHAUSTED_FINALIZER])
    );
    assert_eq!(
        leader["annotations"][annotation::RECOVER],
        Value::Null,
        "an earlier recovery request is discarded"
    );
    assert!(fixture.is_retained("x-0-1"));
    assert!(!fixture.is_retained("x-0-2"), "foreign");
    assert!(!fixture.is_retained("x-0-3"), "terminating");
}

#[test]
fn pods_of_other_revisions_are_not_retained() {
    let mut fixture = with_limit(json!(0));
    fixture.label("x-0-2", label::REVISION, "older");
    fixture.restart("x-0-1");
    fixture.reconcile("x-0");
    assert!(fixture.is_retained("x-0-1") && !fixture.is_retained("x-0-2"));
}

#[test]
fn interrupted_exhaustion_is_resumed() {
    let mut fixture = with_limit(json!(0));
    fixture.restart("x-0-1");
    fixture.edit_pod("x-0", json!({"metadata": {"annotations": {annotation::RESTART_BUDGET_EXHAUSTED: "true", annotation::RECOVER: "true"},
        "finalizers": [EXHAUSTED_FINALIZER]}}));
    fixture.assert_writes(
        "x-0",
        ["patch Pod x-0-1", "patch Pod x-0-2", "delete Pod x-0"],
    );
    assert_eq!(
        fixture.pod("x-0")["metadata"]["annotations"][annotation::RECOVER],
        "true",
        "a later recovery request is kept"
    );
}

#[test]
fn limit_edits_pod_deletions_and_invalid_recovery_requests_finalize_no_group() {
    fn edit_template(fixture: &mut Fixture, patch: Value) {
        fixture.edit_spec(json!({"leaderWorkerTemplate": patch}));
    }
    let edits: [fn(&mut Fixture); 7] = [
        |fixture| edit_template(fixture, json!({"maxGroupRestarts": 9})),
        |fixture| edit_template(fixture, json!({"maxGroupRestarts": null})),
        |fixture| edit_template(fixture, json!({"restartBackoff": {}})),
        |fixture| fixture.terminate(Kind::Pod, "x-0-1"),
        |fixture| fixture.terminate(Kind::Pod, "x-0"),
        |fixture| fixture.annotate("x-0", annotation::RECOVER, "True"),
        |fixture| fixture.annotate("x-0", annotation::RECOVER, "yes"),
    ];
    for (row, edit) in edits.into_iter().enumerate() {
        let mut fixture = exhausted();
        edit(&mut fixture);
        let result = fixture.reconcile("x-0");
        assert_eq!(
            (result.writes(), result.errors()),
            (vec![], vec![]),
            "{row}"
        );
    }
}

#[test]
fn limit_edits_apply_to_the_next_failure() {
    let mut fixture = with_limit(json!(2));
    fixture.set_restart_counts(r#"{"r/0":2}"#);
    fixture.edit_spec(json!({"leaderWorkerTemplate": {"maxGroupRestarts": 3}}));
    fixture.restart("x-0-1");
    fixture.reconcile("x-0");
    assert_eq!(
        (
            fixture.restart_counts(),
            is_marked_exhausted(&fixture, "x-0")
        ),
        (json!(r#"{"r/0":3}"#), false)
    );

    let mut fixture = with_limit(json!(5));
    fixture.set_restart_counts(r#"{"r/0":4}"#);
    fixture.edit_spec(json!({"leaderWorkerTemplate": {"maxGroupRestarts": 1}}));
    assert_no_op(&fixture.reconcile("x-0"));
    fixture.restart("x-0-1");
    fixture.reconcile("x-0");
    assert!(is_marked_exhausted(&fixture, "x-0"));
}

#[test]
fn recovery_clears_the_count_and_finalizes_the_leader_last() {
    let mut fixture = exhausted();
    fixture.set_restart_counts(r#"{"r/0":2,"r/1":1}"#);
    fixture.annotate("x-0", annotation::RECOVER, "true");
    let result = fixture.reconcile("x-0");
    assert_eq!(
        result.writes(),
        [
            "patch LeaderWorkerSet x",
            "patch Pod x-0-1",
            "patch Pod x-0-2",
            "patch Pod x-0"
        ]
    );
    assert_eq!(fixture.restart_counts(), json!(r#"{"r/1":1}"#));
    let leader = &fixture.pod("x-0")["metadata"];
    assert_eq!(leader["finalizers"], json!([FOREGROUND]));
    assert_eq!(leader["annotations"][annotation::RECOVER], Value::Null);
    assert!(!is_marked_exhausted(&fixture, "x-0"));
    assert_eq!(result.version_checks(), [true; 4]);
    let mut steps = result.steps().iter();
    assert!(steps.all(|step| step.reason == Reason::GroupFinalized));
    assert_no_op(&fixture.reconcile("x-0"));
}

#[test]
fn recovery_request_is_ignored_unless_exhausted() {
    let mut fixture = with_limit(json!(1));
    fixture.annotate("x-0", annotation::RECOVER, "true");
    assert_no_op(&fixture.reconcile("x-0"));
    fixture.terminate(Kind::Pod, "x-0");
    assert_no_op(&fixture.reconcile("x-0"));
}

#[test]
fn scale_down_or_rollout_finalizes_the_group() {
    for (replicas, partition, revision, finalized) in [
        (1, 0, "r", false),
        (0, 0, "r", true),
        (2, 0, "r2", true),
        (2, 1, "r2", false),
        (2, 0, "", false),
    ] {
        let mut fixture = exhausted();
        fixture.set_restart_counts(r#"{"r/0":1}"#);
        fixture.set_leader_sts(replicas, revision);
        fixture.set_partition(partition);
        let result = fixture.reconcile("x-0");
        let expected: &[&str] = if finalized { &FINALIZE_GROUP } else { &[] };
        assert_eq!(
            result.writes(),
            expected,
            "{replicas} {partition} {revision}"
        );
        assert_eq!(
            fixture.restart_counts(),
            json!(r#"{"r/0":1}"#),
            "the LeaderWorkerSet controller prunes the count"
        );
    }
}

#[test]
fn group_is_retained_without_a_leader_sts() {
    let mut fixture = exhausted();
    fixture.remove(Kind::StatefulSet, "x");
    assert_no_op(&fixture.reconcile("x-0"));
    fixture.annotate("x-0", annotation::RECOVER, "true");
    assert_eq!(
        fixture.reconcile("x-0").writes().len(),
        3,
        "it can still be recovered"
    );
}

#[test]
fn malformed_group_index_is_reported() {
    let mut fixture = exhausted();
    fixture.label("x-0", label::GROUP_INDEX, "one");
    assert_eq!(
        fixture.reconcile("x-0").errors(),
        ["parsing group index for pod x-0: \"one\" is not a valid index"]
    );
}

#[test]
fn finalize_keeps_foreign_finalizers_and_annotations() {
    let mut fixture = exhausted();
    fixture.edit_pod("x-0-1", json!({"metadata": {"finalizers": ["third-party/x", EXHAUSTED_FINALIZER], "annotations": {"third-party": "y"}}}));
    fixture.set_leader_sts(0, "r");
    fixture.reconcile("x-0");
    let pod = &fixture.pod("x-0-1")["metadata"];
    assert_eq!(
        (&pod["finalizers"], &pod["annotations"]["third-party"]),
        (&json!(["third-party/x"]), &json!("y"))
    );
}

#[test]
fn deleting_the_lws_finalizes_the_group() {
    let mut fixture = exhausted();
    fixture.remove(Kind::LeaderWorkerSet, "x");
    fixture.assert_writes("x-0", FINALIZE_GROUP);
    assert_no_op(&fixture.reconcile("x-0"));
}

#[test]
fn workers_are_finalized_without_lws_and_leader() {
    let mut fixture = exhausted();
    fixture.remove(Kind::LeaderWorkerSet, "x");
    fixture.remove(Kind::Pod, "x-0");
    fixture.assert_writes("x-0", ["patch Pod x-0-1", "patch Pod x-0-2"]);
}

#[test]
fn failures_are_ignored_while_the_lws_terminates() {
    let mut fixture = with_limit(json!(1));
    fixture.set_restart_counts(r#"{"r/0":1}"#);
    fixture.terminate(Kind::LeaderWorkerSet, "x");
    fixture.restart("x-0-1");
    fixture.remove(Kind::Pod, "x-0-2");
    assert_no_op(&fixture.reconcile("x-0"));
    assert_eq!(fixture.restart_counts(), json!(r#"{"r/0":1}"#));
}

#[test]
fn recreating_the_lws_finalizes_its_old_groups() {
    let mut fixture = exhausted();
    fixture.now_seconds = 100;
    let mut recreated = fixture.object(Kind::LeaderWorkerSet, "x").unwrap().clone();
    recreated["metadata"]["uid"] = json!("another");
    recreated["metadata"]["creationTimestamp"] = Value::Null;
    fixture.remove(Kind::LeaderWorkerSet, "x");
    fixture.remove(Kind::StatefulSet, "x");
    fixture.put(Kind::LeaderWorkerSet, recreated);
    fixture.assert_writes("x-0", FINALIZE_GROUP);
}

#[test]
fn pods_without_an_lws_are_ignored() {
    let mut fixture = Fixture::new(json!({}));
    fixture.add_leader_with(0, "r", 1);
    fixture.remove(Kind::LeaderWorkerSet, "x");
    fixture.restart("x-0");
    assert_no_op(&fixture.reconcile("x-0"));
}

#[test]
fn worker_failures_and_leader_restarts_are_counted() {
    for (pod, deleted) in [("x-0-1", true), ("x-0-1", false), ("x-0", false)] {
        let mut fixture = with_limit(json!(5));
        if deleted {
            fixture.terminate(Kind::Pod, pod);
        } else {
            fixture.restart(pod);
        }
        fixture.reconcile("x-0");
        assert_eq!(
            fixture.restart_counts(),
            json!(r#"{"r/0":1}"#),
            "{pod} {deleted}"
        );
    }
}

#[test]
fn count_survives_time_spec_edits_and_leader_deletion() {
    let mut fixture = with_limit(json!(5));
    fixture.restart("x-0-1");
    fixture.reconcile("x-0");
    fixture.remove_group(0);
    fixture.add_group(0);
    fixture.now_seconds = 100_000;
    fixture.reconcile("x-0");
    for template in [
        json!({"maxGroupRestarts": 1}),
        json!({"restartBackoff": {}}),
        json!({"maxGroupRestarts": null, "restartBackoff": null}),
    ] {
        fixture.edit_spec(json!({"leaderWorkerTemplate": template}));
        assert_no_op(&fixture.reconcile("x-0"));
    }
    fixture.terminate(Kind::Pod, "x-0");
    fixture.reconcile("x-0");
    fixture.terminate(Kind::LeaderWorkerSet, "x");
    fixture.reconcile("x-0");
    assert_eq!(fixture.restart_counts(), json!(r#"{"r/0":1}"#));
}

#[test]
fn interrupted_recreation_is_not_counted_or_delayed_again() {
    let mut fixture = with_limit(json!(1));
    fixture.edit_spec(json!({"leaderWorkerTemplate": {"restartBackoff": {}}}));
    fixture.now_seconds = 10;
    fixture.restart("x-0-1");
    fixture.reconcile("x-0");
    // As if the manager had stopped between storing the count and deleting the leader.
    fixture.edit_pod("x-0", json!({"metadata": {"deletionTimestamp": null}}));
    fixture.assert_writes("x-0", ["delete Pod x-0"]);
    assert_eq!(fixture.restart_counts(), json!(r#"{"r/0":1}"#));
}

#[test]
fn workers_are_finalized_when_their_exhausted_leader_is_gone() {
    for replaced in [false, true] {
        let mut fixture = exhausted();
        fixture.remove(Kind::Pod, "x-0");
        if replaced {
            fixture.add_leader(0);
        }
        fixture.assert_writes("x-0", ["patch Pod x-0-1", "patch Pod x-0-2"]);
        assert!(!fixture.is_retained("x-0-1"));
    }
}

#[test]
fn only_foreground_deletion_of_the_leader_workload_finalizes_the_group() {
    for (finalizer, retained) in [(FOREGROUND, false), ("orphan", true)] {
        let mut fixture = exhausted();
        fixture.edit(
            Kind::StatefulSet,
            "x",
            json!({"metadata": {"finalizers": [finalizer]}}),
        );
        fixture.terminate(Kind::StatefulSet, "x");
        fixture.reconcile("x-0");
        assert_eq!(fixture.is_retained("x-0"), retained, "{finalizer}");
    }
}

#[test]
fn exhausted_group_is_finalized_when_its_namespace_terminates() {
    let mut fixture = exhausted();
    let namespace = json!({"name": "ns", "deletionTimestamp": time(0).to_string()});
    let namespace = Meta::filtered(&serde_json::from_value(namespace).unwrap());
    fixture.cache.apply_namespaces(Change::Applied(namespace));
    fixture.assert_writes("x-0", FINALIZE_GROUP);
}

#[test]
fn exhausted_leader_with_another_owner_is_not_deleted() {
    let mut fixture = with_limit(json!(0));
    fixture.annotate("x-0", annotation::RESTART_BUDGET_EXHAUSTED, "true");
    fixture.set_owners(Kind::Pod, "x-0", &owner("StatefulSet", "x", "other"));
    assert_no_op(&fixture.reconcile("x-0"));
}

#[test]
fn exhausted_group_is_finalized_only_once_its_stateful_set_would_replace_it() {
    let restarted = |observed: i64| json!({"metadata": {"generation": 2}, "status": {"observedGeneration": observed, "updateRevision": "b"}});
    let on_delete = json!({
        "metadata": {"labels": {label::REVISION: "r2"}}, "spec": {"updateStrategy": {"type": "OnDelete"}},
    });
    for (patch, partition, is_finalized) in [
        (restarted(2), 0, true),
        (restarted(1), 0, false),
        (on_delete.clone(), 0, true),
        (on_delete, 1, false),
        // The StatefulSet is not being deleted.
        (json!({"metadata": {"finalizers": [FOREGROUND]}}), 0, false),
    ] {
        let mut fixture = exhausted();
        fixture.label("x-0", label::CONTROLLER_REVISION_HASH, "a");
        fixture.edit_spec(
            json!({"rolloutStrategy": {"rollingUpdateConfiguration": {"partition": partition}}}),
        );
        fixture.edit(Kind::StatefulSet, "x", patch.clone());
        fixture.reconcile("x-0");
        assert_eq!(
            fixture.is_retained("x-0"),
            !is_finalized,
            "{patch} {partition}"
        );
    }
}

#[test]
fn teardown_without_a_leader_patches_only_retained_pods() {
    let mut fixture = exhausted();
    fixture.edit_pod("x-0-2", json!({"metadata": {"finalizers": []}}));
    fixture.remove(Kind::Pod, "x-0");
    fixture.terminate(Kind::LeaderWorkerSet, "x");
    fixture.assert_writes("x-0", ["patch Pod x-0-1"]);
}
