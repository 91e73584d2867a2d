//! The record of a group's worker UIDs in an annotation of its leader, which reveals workers that
//! were deleted while the manager was down.
//!
//! In the [fixture](super::fixture), LeaderWorkerSet `x` has revision `r`. Its group 0 is leader
//! `x-0` with workers `x-0-1` and `x-0-2`.

use lws_api::names::annotation::{RECREATE_AFTER_START, WORKER_UIDS};
use lws_fixtures::key;
use lws_model::Kind;
use serde_json::{Value, json};

use super::fixture::{COUNT_AND_DELETE, Fixture, assert_no_op, assert_waits};

const ON_RESTART: &str = "RecreateGroupOnPodRestart";
const AFTER_START: &str = "RecreateGroupAfterStart";
/// The record of the worker UIDs `b` and `a`.
const RECORD: &str = "r|sha256:1eb7c54d52831bbfe8942af0b1c56b7409523a59ed6ca99c1174fef7eb32c1b5:2";

fn group(policy: &str) -> Fixture {
    let mut fixture = Fixture::running(json!({"leaderWorkerTemplate": {"restartPolicy": policy}}));
    fixture.edit_pod("x-0-1", json!({"metadata": {"uid": "b"}}));
    fixture.edit_pod("x-0-2", json!({"metadata": {"uid": "a"}}));
    restart_manager(&mut fixture);
    fixture
}

/// Drops the tombstones, the in-memory records of deleted workers.
fn restart_manager(fixture: &mut Fixture) {
    for tombstone in fixture.snapshot("x-0").tombstones {
        fixture
            .cache
            .remove_tombstone(&key("x-0"), &tombstone.pod.meta.uid);
    }
}

fn record(fixture: &Fixture) -> Value {
    fixture.pod("x-0")["metadata"]["annotations"][WORKER_UIDS].clone()
}

#[test]
fn worker_uids_are_recorded_once_when_all_workers_exist() {
    let started = json!(format!("{RECORD}:started"));
    for (policy, phase, expected) in [
        (ON_RESTART, "Running", &started),
        (ON_RESTART, "Pending", &json!(RECORD)),
        (AFTER_START, "Running", &started),
        (AFTER_START, "Pending", &Value::Null),
        ("None", "Running", &Value::Null),
    ] {
        let mut fixture = group(policy);
        fixture.set_phase("x-0-1", phase);
        fixture.reconcile("x-0");
        assert_eq!(&record(&fixture), expected, "{policy} {phase}");
        assert!(fixture.reconcile("x-0").plan.plan.is_idle());
    }
}

#[test]
fn recording_the_worker_uids_does_not_conflict_with_updates_of_the_leader() {
    let mut fixture = group(ON_RESTART);
    assert_eq!(fixture.reconcile("x-0").version_checks(), [false]);
    assert_eq!(record(&fixture), json!(format!("{RECORD}:started")));
}

#[test]
fn worker_uids_are_not_recorded_while_a_worker_is_missing() {
    let mut fixture = group(ON_RESTART);
    fixture.remove(Kind::Pod, "x-0-1");
    restart_manager(&mut fixture);
    assert!(fixture.reconcile("x-0").plan.plan.is_idle());
}

#[test]
fn missing_or_replaced_worker_is_a_counted_failure() {
    for policy in [ON_RESTART, AFTER_START] {
        for replaced in [false, true] {
            let mut fixture = group(policy);
            fixture.edit_spec(json!({"leaderWorkerTemplate": {"maxGroupRestarts": 1}}));
            fixture.reconcile("x-0");
            fixture.remove(Kind::Pod, "x-0-1");
            if replaced {
                fixture.add_worker(0, 1);
                fixture.set_phase("x-0-1", "Pending");
            }
            restart_manager(&mut fixture);
            fixture.assert_writes("x-0", COUNT_AND_DELETE);
        }
    }
}

#[test]
fn orphaned_workers_do_not_count_as_deleted() {
    let mut fixture = group(ON_RESTART);
    fixture.reconcile("x-0");
    fixture.set_owners(Kind::Pod, "x-0-1", &Value::Null);
    fixture.remove(Kind::StatefulSet, "x-0");
    fixture.reconcile("x-0");
    assert!(!fixture.is_terminating(Kind::Pod, "x-0"));
}

#[test]
fn invalid_worker_uids_annotation_is_replaced() {
    for value in [
        "r|sha256:abc:2".to_owned(),
        format!("other-{RECORD}"),
        format!("{RECORD}:stopped"),
        RECORD.replace(":2", ":0"),
        RECORD.replace("1eb7", "wxyz"),
    ] {
        let mut fixture = group(ON_RESTART);
        fixture.reconcile("x-0");
        let valid = record(&fixture);
        fixture.annotate("x-0", WORKER_UIDS, &value);
        fixture.reconcile("x-0");
        assert_eq!(record(&fixture), valid);
    }
}

#[test]
fn group_restored_from_a_backup_is_recorded_again_without_failing() {
    let mut fixture = group(ON_RESTART);
    fixture.edit_spec(json!({"leaderWorkerTemplate": {"maxGroupRestarts": 0}}));
    fixture.reconcile("x-0");
    let annotations = fixture.pod("x-0")["metadata"]["annotations"].clone();
    fixture.remove_group(0);
    fixture.add_group(0);
    fixture.edit_pod("x-0", json!({"metadata": {"annotations": annotations}}));
    fixture.reconcile("x-0");
    assert!(!fixture.is_terminating(Kind::Pod, "x-0"));
    assert_ne!(record(&fixture), annotations[WORKER_UIDS]);
    assert!(fixture.reconcile("x-0").plan.plan.is_idle());
}

#[test]
fn pod_beyond_the_recorded_workers_is_not_a_failure() {
    let mut fixture = group(ON_RESTART);
    fixture.reconcile("x-0");
    fixture.add_worker(0, 3);
    assert_no_op(&fixture.reconcile("x-0"));
}

#[test]
fn worker_lost_before_the_group_started_waits_for_the_start() {
    let mut fixture = group(ON_RESTART);
    fixture.set_phase("x-0-1", "Pending");
    fixture.reconcile("x-0");
    fixture.annotate_lws(RECREATE_AFTER_START, "true");
    fixture.remove(Kind::Pod, "x-0-2");
    restart_manager(&mut fixture);
    assert_waits(&fixture.reconcile("x-0"), 10);
}

#[test]
fn tombstone_that_predates_the_record_counts_only_if_failures_before_the_start_do() {
    for (policy, is_recreated) in [(ON_RESTART, true), (AFTER_START, false)] {
        let mut standby = group(policy);
        standby.remove(Kind::Pod, "x-0-1");
        standby.add_worker(0, 1);
        let mut active = standby.clone();
        restart_manager(&mut active);
        active.reconcile("x-0");
        standby.put(Kind::Pod, active.pod("x-0").clone());
        standby.reconcile("x-0");
        assert_eq!(
            standby.is_terminating(Kind::Pod, "x-0"),
            is_recreated,
            "{policy}"
        );
    }
}

#[test]
fn tombstone_of_a_recorded_worker_names_the_failed_pod() {
    let mut fixture = group(AFTER_START);
    fixture.reconcile("x-0");
    fixture.remove(Kind::Pod, "x-0-1");
    assert_eq!(fixture.reconcile("x-0").plan.failure.unwrap().pod, "x-0-1");
}

/// Returns a group that any counted restart would exhaust, and whose backoff lasts 30 s.
fn protected_group() -> Fixture {
    let mut fixture = group(ON_RESTART);
    fixture.edit_spec(json!({
        "disruptionPolicy": {"maxUnavailable": 1},
        "leaderWorkerTemplate": {"maxGroupRestarts": 0, "restartBackoff": {"baseSeconds": 30}},
    }));
    fixture.reconcile("x-0");
    fixture
}

/// Records the failure and waits for the backoff. Returns whether that exhausted the group.
fn is_exhausted_by_failure(fixture: &mut Fixture) -> bool {
    fixture.reconcile("x-0");
    if fixture.is_retained("x-0") {
        return true;
    }
    fixture.reconcile("x-0");
    fixture.now_seconds = 1000;
    fixture.assert_writes("x-0", ["delete Pod x-0"]);
    false
}

#[test]
fn worker_that_is_lost_unseen_under_a_disruption_policy_is_not_counted() {
    let mut fixture = protected_group();
    fixture.remove(Kind::Pod, "x-0-1");
    restart_manager(&mut fixture);
    fixture.restart("x-0");
    assert!(!is_exhausted_by_failure(&mut fixture));
}

#[test]
fn no_disruption_is_counted_under_a_disruption_policy() {
    for (reason, status, is_counted) in [
        ("EvictionByEvictionAPI", "True", false),
        ("PreemptionByScheduler", "True", false),
        ("TerminationByKubelet", "True", false),
        ("DeletionByTaintManager", "True", false),
        ("DeletionByPodGC", "True", false),
        ("", "False", true),
    ] {
        let mut fixture = protected_group();
        let condition = json!({"type": "DisruptionTarget", "status": status, "reason": reason});
        fixture.edit_pod("x-0-1", json!({"status": {"conditions": [condition]}}));
        fixture.remove(Kind::Pod, "x-0-1");
        assert_eq!(
            is_exhausted_by_failure(&mut fixture),
            is_counted,
            "{reason}"
        );
    }
}
