//! Pods that their kubelet rejects.
//!
//! In the [fixture](super::fixture), LeaderWorkerSet `x` has revision `r`. Its group 0 is leader
//! `x-0` with workers `x-0-1` and `x-0-2`.

use lws_api::names::REPLACEMENT_GATE;
use lws_fixtures::{key, owner};
use lws_model::Kind;
use lws_plan::Reason;
use serde_json::{Value, json};

use super::fixture::{Fixture, Reconciled, assert_no_op, assert_waits, time};
use super::hash::{HOST, LEADER, serving};

const REASON: &str = "UnexpectedAdmissionError";

/// Returns a spec with a backoff of 120 s, and `template` merged into `leaderWorkerTemplate`.
fn with_backoff(template: Value) -> Value {
    let mut fields = json!({"restartBackoff": {"baseSeconds": 120, "capSeconds": 120}});
    json_patch::merge(&mut fields, &template);
    json!({"leaderWorkerTemplate": fields})
}

fn reject(fixture: &mut Fixture, pod: &str) {
    let status = json!({"phase": "Failed", "reason": REASON, "conditions": null});
    fixture.edit_pod(pod, json!({"status": status}));
}

/// Rejects a pod and deletes it, as its StatefulSet would.
fn reject_and_delete(fixture: &mut Fixture, pod: &str) {
    reject(fixture, pod);
    let now = time(fixture.now_seconds).to_string();
    fixture.edit_pod(pod, json!({"metadata": {"deletionTimestamp": now}}));
    fixture.remove(Kind::Pod, pod);
}

/// Replaces group 0, whose leader is rejected, with a gated leader.
fn replace_rejected_leader(fixture: &mut Fixture) {
    reject_and_delete(fixture, "x-0");
    fixture.remove_group(0);
    assert_no_op(&fixture.reconcile("x-0"));
    fixture.add_leader(0);
    let spec = json!({"nodeName": null, "schedulingGates": [{"name": REPLACEMENT_GATE}]});
    let status = json!({"phase": "Pending", "conditions": null});
    fixture.edit_pod("x-0", json!({"spec": spec, "status": status}));
}

fn reasons(result: &Reconciled) -> Vec<Reason> {
    result.steps().iter().map(|step| step.reason).collect()
}

#[track_caller]
fn assert_reports(result: &Reconciled, pod: &str) {
    let entry = result.plan.failure.as_ref().expect("a failure is reported");
    assert_eq!(
        (&*entry.pod, &*entry.reason, entry.node.as_deref()),
        (pod, REASON, Some("n"))
    );
}

#[test]
fn only_a_failure_that_the_kubelet_explains_and_that_is_no_eviction_is_a_rejection() {
    let disrupted = json!([{"type": "DisruptionTarget", "status": "True", "reason": "Shutdown"}]);
    let ran = json!([{"name": "c", "restartCount": 0}]);
    for (status, is_rejected) in [
        (json!({"reason": REASON}), true),
        (json!({"reason": "OutOfcpu"}), true),
        (json!({"reason": "Evicted"}), true),
        (
            json!({"reason": "Evicted", "containerStatuses": ran}),
            false,
        ),
        (
            json!({"reason": "Terminated", "conditions": disrupted}),
            false,
        ),
        (json!({"reason": "NodeLost", "phase": "Running"}), false),
        (json!({"reason": "DeadlineExceeded"}), false),
        (json!({"reason": "Preempting"}), false),
        (json!({}), false),
    ] {
        let mut fixture = Fixture::running(json!({}));
        let failed = json!({"phase": "Failed", "containerStatuses": null});
        fixture.edit_pod("x-0", json!({"status": failed}));
        fixture.edit_pod("x-0", json!({"status": status}));
        let leader = fixture.snapshot("x-0").leader.unwrap();
        assert_eq!(leader.is_rejected, is_rejected, "{status}");
    }
}

#[test]
fn workers_are_terminated_if_another_is_rejected_during_the_backoff() {
    let mut fixture = Fixture::running(with_backoff(json!({})));
    reject_and_delete(&mut fixture, "x-0-1");
    let result = fixture.reconcile("x-0");
    assert_eq!(reasons(&result), [Reason::BackoffStarted]);
    assert_reports(&result, "x-0-1");

    fixture.add_worker(0, 1);
    assert_waits(&fixture.reconcile("x-0"), 120);
    reject_and_delete(&mut fixture, "x-0-1");
    fixture.assert_writes("x-0", ["delete StatefulSet x-0"]);
    assert_waits(&fixture.reconcile("x-0"), 120);
    fixture.remove(Kind::StatefulSet, "x-0");
    assert_waits(&fixture.reconcile("x-0"), 120);

    fixture.now_seconds = 120;
    fixture.assert_writes("x-0", ["patch LeaderWorkerSet x", "delete Pod x-0"]);
}

#[test]
fn workers_stay_during_the_backoff_unless_they_keep_being_rejected() {
    let in_backoff = || {
        let mut fixture = Fixture::running(with_backoff(json!({})));
        fixture.restart("x-0-2");
        assert_eq!(reasons(&fixture.reconcile("x-0")), [Reason::BackoffStarted]);
        fixture
    };
    let mut deleted = in_backoff();
    deleted.remove(Kind::Pod, "x-0-1");
    assert_waits(&deleted.reconcile("x-0"), 120);

    let mut replaced = in_backoff();
    reject_and_delete(&mut replaced, "x-0-1");
    replaced.add_worker(0, 1);
    let status = json!({"replicas": 2, "readyReplicas": 2, "availableReplicas": 2});
    replaced.edit(Kind::StatefulSet, "x-0", json!({"status": status}));
    assert_waits(&replaced.reconcile("x-0"), 120);

    let mut with_claims = in_backoff();
    reject_and_delete(&mut with_claims, "x-0-1");
    with_claims.label_worker_sts();
    with_claims.endanger_claims();
    with_claims.reconcile("x-0");
    assert!(!with_claims.is_terminating(Kind::StatefulSet, "x-0"));
}

#[test]
fn group_that_has_not_started_fails_at_the_third_rejection_of_a_worker() {
    let policy = json!({"restartPolicy": "RecreateGroupAfterStart"});
    let mut fixture = Fixture::running(with_backoff(policy));
    fixture.set_phase("x-0", "Pending");
    for _ in 0..2 {
        reject_and_delete(&mut fixture, "x-0-1");
        assert_no_op(&fixture.reconcile("x-0"));
        fixture.add_worker(0, 1);
    }
    let mut started = fixture.clone();
    started.set_phase("x-0", "Running");
    assert_no_op(&started.reconcile("x-0"));
    assert_no_op(&started.reconcile("x-0"));
    assert_eq!(started.snapshot("x-0").tombstones, []);

    reject_and_delete(&mut fixture, "x-0-1");
    let result = fixture.reconcile("x-0");
    assert_eq!(reasons(&result), [Reason::BackoffStarted]);
    assert_reports(&result, "x-0-1");
}

#[test]
fn replacement_of_a_rejected_ordinal_leader_waits_without_using_the_restart_limit() {
    let mut fixture = Fixture::running(with_backoff(json!({"maxGroupRestarts": 0})));
    replace_rejected_leader(&mut fixture);
    assert_eq!(
        reasons(&fixture.reconcile("x-0")),
        [Reason::OwnerCheck, Reason::FailureRecorded]
    );
    let result = fixture.reconcile("x-0");
    assert_eq!(reasons(&result), [Reason::BackoffStarted]);
    assert_reports(&result, "x-0");

    fixture.now_seconds = 119;
    assert_waits(&fixture.reconcile("x-0"), 1);
    fixture.now_seconds = 120;
    fixture.assert_writes("x-0", ["delete Pod x-0"]);
    assert_eq!(fixture.restart_counts(), Value::Null);
}

#[test]
fn rejected_ordinal_leader_is_only_reported_if_no_backoff_applies() {
    let never_recreated = json!({"leaderWorkerTemplate": {"restartPolicy": "None"}});
    for (spec, age) in [
        (json!({}), 0),
        (never_recreated, 0),
        (with_backoff(json!({})), 120),
    ] {
        let mut fixture = Fixture::running(spec);
        fixture.now_seconds = age;
        replace_rejected_leader(&mut fixture);
        let result = fixture.reconcile("x-0");
        assert_eq!(reasons(&result), []);
        assert_reports(&result, "x-0");
        assert_eq!(fixture.reconcile("x-0").plan.failure, None);
    }
}

#[test]
fn replacement_that_is_admitted_or_of_another_revision_does_not_wait() {
    let revision = lws_api::names::label::REVISION;
    for change in [
        json!({"spec": {"schedulingGates": null}}),
        json!({"metadata": {"labels": {revision: "r2"}}}),
    ] {
        let mut fixture = Fixture::running(with_backoff(json!({})));
        replace_rejected_leader(&mut fixture);
        fixture.edit_pod("x-0", change);
        let result = fixture.reconcile("x-0");
        assert!(!reasons(&result).contains(&Reason::FailureRecorded));
        assert_reports(&result, "x-0");
    }
}

#[test]
fn leader_of_a_recreated_stateful_set_inherits_no_failure() {
    let mut fixture = Fixture::running(with_backoff(json!({})));
    replace_rejected_leader(&mut fixture);
    fixture.edit(Kind::StatefulSet, "x", json!({"metadata": {"uid": "new"}}));
    fixture.set_owners(Kind::Pod, "x-0", &owner("StatefulSet", "x", "new"));
    assert!(fixture.snapshot("x-0").failed_leader.is_some());
    let result = fixture.reconcile("x-0");
    assert_eq!(reasons(&result), []);
    assert_eq!(result.plan.failure, None);
}

#[test]
fn rejected_leader_without_a_replacement_is_forgotten() {
    let mut fixture = Fixture::running(with_backoff(json!({})));
    reject_and_delete(&mut fixture, "x-0");
    fixture.remove_group(0);
    assert_waits(&fixture.reconcile("x-0"), 60);
    fixture.now_seconds = 60;
    fixture.reconcile("x-0");
    assert_eq!(fixture.cache.cached_group(&key("x-0")), None);
}

#[test]
fn rejected_hash_leader_stays_for_the_backoff_without_using_the_restart_limit() {
    // A replacement loses its gate one backoff after its creation. If it is rejected then, it waits
    // for a full backoff too.
    for rejected_at in [0, 120] {
        let mut fixture = serving(with_backoff(json!({"maxGroupRestarts": 0})));
        fixture.now_seconds = rejected_at;
        reject(&mut fixture, LEADER);
        let result = fixture.reconcile(LEADER);
        assert_eq!(reasons(&result), [Reason::BackoffStarted]);
        assert_reports(&result, LEADER);
        fixture.assert_writes(LEADER, [format!("delete StatefulSet {HOST}")]);

        fixture.now_seconds = rejected_at + 119;
        let result = fixture.reconcile(LEADER);
        assert_eq!(result.requeue_seconds(), Some(1));
        assert!(!fixture.is_terminating(Kind::Pod, LEADER));

        fixture.now_seconds = rejected_at + 120;
        let result = fixture.reconcile(LEADER);
        assert_eq!(reasons(&result), [Reason::Removal("leader_terminated")]);
        assert_eq!(result.plan.failure, None);
        assert_eq!(fixture.restart_counts(), Value::Null);
    }
}

#[test]
fn rejected_hash_leader_is_deleted_at_once_if_it_is_old_or_its_replacement_has_no_gate() {
    let pinned = json!({"workerTemplate": {"spec": {"nodeName": "n"}}});
    for (template, age) in [(json!({}), 240), (pinned, 0)] {
        let mut fixture = serving(with_backoff(template));
        fixture.now_seconds = age;
        reject(&mut fixture, LEADER);
        let result = fixture.reconcile(LEADER);
        assert_eq!(reasons(&result), [Reason::Removal("leader_terminated")]);
        assert_reports(&result, LEADER);
    }
}
