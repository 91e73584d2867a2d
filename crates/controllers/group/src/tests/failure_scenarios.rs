//! Failure handling across several reconciles, including the restart backoff.
//!
//! In the [fixture](super::fixture), LeaderWorkerSet `x` has revision `r`. Its group 0 is leader
//! `x-0` with workers `x-0-1` and `x-0-2`. Restart counts are keyed by `<revision>/<group index>`.

use lws_api::names::annotation;
use lws_model::Kind;
use serde_json::{Value, json};

use super::fixture::{COUNT_AND_DELETE, Fixture, assert_no_op, assert_waits};

fn with_template(template: Value) -> Fixture {
    Fixture::new(json!({"leaderWorkerTemplate": template}))
}

/// Replaces a group with a new, running one.
fn replace_group(fixture: &mut Fixture, index: u32) {
    fixture.remove_group(index);
    fixture.add_leader(index);
    let leader = format!("x-{index}");
    fixture.assert_writes(&leader, [format!("create StatefulSet {leader}")]);
    for ordinal in [1, 2] {
        fixture.add_worker(index, ordinal);
    }
}

#[test]
fn deleted_worker_recreates_its_group_once() {
    let mut fixture = with_template(json!({}));
    fixture.add_group(0);
    fixture.add_group(1);
    fixture.terminate(Kind::Pod, "x-0-1");
    let result = fixture.reconcile("x-0");
    assert_eq!(
        result.events(),
        [
            "RecreateGroup: Worker pod x-0-1 failed, deleted leader pod x-0 to recreate group 0: Deleted on node n"
        ]
    );
    assert!(fixture.is_terminating(Kind::Pod, "x-0"));
    fixture.terminate(Kind::StatefulSet, "x-0");
    fixture.terminate(Kind::Pod, "x-0-2");
    fixture.remove(Kind::Pod, "x-0-1");
    assert_no_op(&fixture.reconcile("x-0"));
    assert_eq!(
        fixture.snapshot("x-0").tombstones,
        [],
        "tombstones are dropped while the leader is terminating"
    );
    replace_group(&mut fixture, 0);
    assert_no_op(&fixture.reconcile("x-0"));
    assert_no_op(&fixture.reconcile("x-1"));
}

#[test]
fn deleting_the_leader_is_not_a_failure() {
    for policy in ["Sequential", "Parallel"] {
        let mut fixture = Fixture::running(json!({"podTerminationPolicy": policy}));
        fixture.terminate(Kind::Pod, "x-0");
        let result = fixture.reconcile("x-0");
        // The only write and the only event are those of the deletion of the workers.
        assert_eq!(result.events().len(), usize::from(policy == "Parallel"));
        assert_eq!(result.writes().len(), usize::from(policy == "Parallel"));
        // The leader is replaced before its workers are garbage collected.
        fixture.remove(Kind::Pod, "x-0");
        fixture.add_leader(0);
        fixture.terminate(Kind::StatefulSet, "x-0");
        for worker in ["x-0-1", "x-0-2"] {
            fixture.terminate(Kind::Pod, worker);
        }
        assert_waits(&fixture.reconcile("x-0"), 1);
        fixture.remove(Kind::StatefulSet, "x-0");
        fixture.remove(Kind::Pod, "x-0-1");
        assert_no_op(&fixture.reconcile("x-0"));
        fixture.remove(Kind::Pod, "x-0-2");
        fixture.assert_writes("x-0", ["create StatefulSet x-0"]);
    }
}

#[test]
fn old_workers_do_not_fail_a_group_during_a_rollout() {
    let mut fixture = with_template(json!({}));
    fixture.add_group(1);
    fixture.add_revision("r2", 2);
    fixture.set_leader_sts(2, "r2");
    fixture.terminate(Kind::Pod, "x-1");
    assert_no_op(&fixture.reconcile("x-1"));
    fixture.remove(Kind::Pod, "x-1");
    fixture.add_leader_with(1, "r2", 3);
    fixture.terminate(Kind::Pod, "x-1-1");
    fixture.restart("x-1-2");
    assert_no_op(&fixture.reconcile("x-1"));
    fixture.remove(Kind::Pod, "x-1-1");
    assert_no_op(&fixture.reconcile("x-1"));
}

#[test]
fn limit_is_exhausted_and_reset_by_recovery() {
    let mut fixture = with_template(json!({"maxGroupRestarts": 2}));
    fixture.add_group(0);
    for count in [1, 2] {
        fixture.restart("x-0-1");
        fixture.assert_writes("x-0", COUNT_AND_DELETE);
        assert_eq!(
            fixture.restart_counts(),
            json!(format!(r#"{{"r/0":{count}}}"#))
        );
        replace_group(&mut fixture, 0);
    }
    fixture.restart("x-0-1");
    let result = fixture.reconcile("x-0");
    assert_eq!(
        result.writes(),
        [
            "patch LeaderWorkerSet x",
            "patch Pod x-0",
            "patch Pod x-0-1",
            "patch Pod x-0-2",
            "delete Pod x-0"
        ]
    );
    assert_eq!(result.events().len(), 1);
    fixture.edit_spec(json!({"leaderWorkerTemplate": {"maxGroupRestarts": 5}}));
    assert_no_op(&fixture.reconcile("x-0"));
    assert_eq!(fixture.restart_counts(), json!(r#"{"r/0":2}"#));
    fixture.annotate("x-0", annotation::RECOVER, "true");
    fixture.reconcile("x-0");
    assert_eq!(fixture.restart_counts(), Value::Null);
    assert_eq!(fixture.pod("x-0")["metadata"]["finalizers"], json!([]));
    replace_group(&mut fixture, 0);
    fixture.restart("x-0-1");
    fixture.assert_writes("x-0", COUNT_AND_DELETE);
    assert_eq!(fixture.restart_counts(), json!(r#"{"r/0":1}"#));
}

#[test]
fn crash_loop_doubles_the_backoff() {
    let mut fixture = with_template(json!({"restartBackoff": {}}));
    fixture.add_group(0);
    for (count, failed_at, delay, recreated_at) in [
        (0, 2, 10, 10),
        (1, 15, 20, 33),
        (2, 38, 40, 76),
        (3, 81, 80, 159),
        (4, 164, 160, 322),
        (5, 327, 300, 625),
    ] {
        fixture.now_seconds = failed_at;
        fixture.restart("x-0-1");
        let result = fixture.reconcile("x-0");
        let wait = recreated_at - failed_at;
        let text = format!(
            "GroupRestartBackoff: Pod x-0-1 failed; recreation of group 0 waits {wait}s (restart backoff, {count} recreations so far): \
             container c exited with code 137 (OOMKilled), restart count 1"
        );
        assert_eq!(
            (result.events(), result.writes()),
            (vec![text], vec!["patch Pod x-0".to_owned()]),
            "delay {delay}"
        );
        assert_eq!(result.requeue_seconds(), u64::try_from(wait).ok());
        fixture.now_seconds = recreated_at;
        let result = fixture.reconcile("x-0");
        assert_eq!(
            result.events(),
            [
                "RecreateGroup: Worker pod x-0 failed, deleted leader pod x-0 to recreate group 0: restart backoff ended"
            ]
        );
        fixture.now_seconds = recreated_at + 3;
        replace_group(&mut fixture, 0);
    }
    fixture.now_seconds = 2000;
    fixture.restart("x-0-1");
    let result = fixture.reconcile("x-0");
    assert_eq!(result.writes(), COUNT_AND_DELETE);
    assert_eq!(fixture.restart_counts(), json!(r#"{"r/0":7}"#));
}

#[test]
fn exhausted_limit_takes_precedence_over_backoff() {
    let mut fixture = with_template(json!({"maxGroupRestarts": 1, "restartBackoff": {}}));
    fixture.add_group(0);
    fixture.now_seconds = 2;
    fixture.restart("x-0-1");
    assert_eq!(fixture.reconcile("x-0").requeue_seconds(), Some(8));
    fixture.now_seconds = 10;
    fixture.reconcile("x-0");
    assert_eq!(fixture.restart_counts(), json!(r#"{"r/0":1}"#));
    fixture.now_seconds = 13;
    replace_group(&mut fixture, 0);
    fixture.now_seconds = 15;
    fixture.restart("x-0-1");
    let result = fixture.reconcile("x-0");
    assert!(result.events()[0].starts_with("ReplicaRestartBudgetExceeded"));
    assert_eq!(result.requeue_seconds(), None);
}

#[test]
fn backoff_continues_without_the_tombstone() {
    for (resumed_at, wait) in [(7, Some(3)), (60, None)] {
        let mut fixture = with_template(json!({"restartBackoff": {}}));
        fixture.add_group(0);
        fixture.now_seconds = 2;
        fixture.remove(Kind::Pod, "x-0-1");
        assert_eq!(fixture.reconcile("x-0").events().len(), 1);
        fixture.add_worker(0, 1);
        fixture.now_seconds = resumed_at;
        let result = fixture.reconcile("x-0");
        assert_eq!(result.requeue_seconds(), wait);
        if wait.is_some() {
            assert_no_op(&result);
            fixture.now_seconds = 10;
            fixture.assert_writes("x-0", COUNT_AND_DELETE);
        } else {
            assert_eq!(result.writes(), COUNT_AND_DELETE);
        }
    }
}

#[test]
fn backoff_emits_one_event_and_always_ends_in_recreation() {
    let mut fixture = with_template(json!({"restartBackoff": {}}));
    fixture.add_group(0);
    fixture.now_seconds = 2;
    fixture.restart("x-0-1");
    assert_eq!(fixture.reconcile("x-0").events().len(), 1);
    fixture.restart("x-0-2");
    fixture.now_seconds = 5;
    assert_waits(&fixture.reconcile("x-0"), 5);
    for worker in ["x-0-1", "x-0-2"] {
        fixture.edit_pod(worker, json!({"status": {"containerStatuses": []}}));
    }
    fixture.now_seconds = 10;
    assert_eq!(fixture.reconcile("x-0").writes().len(), 2);
}

#[test]
fn pending_recreation_follows_the_backoff_settings_and_policy() {
    let pending = |mut fixture: Fixture| {
        fixture.add_group(0);
        fixture.annotate("x-0", annotation::GROUP_RECREATE_PENDING, "true");
        fixture
    };
    let mut fixture = pending(with_template(
        json!({"restartBackoff": {"baseSeconds": 100}}),
    ));
    assert_eq!(fixture.reconcile("x-0").requeue_seconds(), Some(100));
    fixture.edit_spec(json!({"leaderWorkerTemplate": {"restartBackoff": {"baseSeconds": 50}}}));
    assert_eq!(fixture.reconcile("x-0").requeue_seconds(), Some(50));
    fixture.edit_spec(json!({"leaderWorkerTemplate": {"restartBackoff": null}}));
    fixture.assert_writes("x-0", ["delete Pod x-0"]);

    let mut fixture = pending(with_template(json!({"restartPolicy": "None"})));
    assert_no_op(&fixture.reconcile("x-0"));
}

#[test]
fn pending_worker_does_not_postpone_recreation_after_the_backoff() {
    let mut fixture =
        with_template(json!({"restartPolicy": "RecreateGroupAfterStart", "restartBackoff": {}}));
    fixture.add_group(0);
    fixture.annotate("x-0", annotation::GROUP_RECREATE_PENDING, "true");
    fixture.set_phase("x-0-1", "Pending");
    fixture.now_seconds = 10;
    assert_eq!(fixture.reconcile("x-0").writes().len(), 2);
}

#[test]
fn scale_down_terminates_workers_in_parallel() {
    let mut fixture = Fixture::new(json!({"podTerminationPolicy": "Parallel"}));
    fixture.add_group(1);
    fixture.set_leader_sts(1, "r");
    fixture.terminate(Kind::Pod, "x-1");
    fixture.assert_writes("x-1", ["delete StatefulSet x-1"]);
    assert!(fixture.is_terminating(Kind::StatefulSet, "x-1"));
}

#[test]
fn exhausted_group_is_finalized_when_the_partition_reaches_it() {
    for (index, partition, finalized) in [
        (1, 2, false),
        (1, 1, true),
        (0, 2, false),
        (0, 1, false),
        (0, 0, true),
    ] {
        let mut fixture = with_template(json!({"maxGroupRestarts": 0}));
        fixture.add_group(index);
        fixture.restart(&format!("x-{index}-1"));
        fixture.reconcile(&format!("x-{index}"));
        fixture.set_leader_sts(2, "r2");
        fixture.set_partition(partition);
        assert_eq!(
            fixture.reconcile(&format!("x-{index}")).writes().len(),
            if finalized { 3 } else { 0 },
            "{index} {partition}"
        );
    }
}

#[test]
fn recreate_pending_annotation_holds_the_time_but_any_nonempty_value_counts() {
    let key = annotation::GROUP_RECREATE_PENDING;
    let mut fixture = with_template(json!({"restartBackoff": {}}));
    fixture.add_group(0);
    for (value, recreated) in [("2026-10-16T08:00:00Z", true), ("true", true), ("", false)] {
        let mut fixture = fixture.clone();
        fixture.annotate("x-0", key, value);
        fixture.now_seconds = 10;
        fixture.reconcile("x-0");
        assert_eq!(
            fixture.is_terminating(Kind::Pod, "x-0"),
            recreated,
            "{value}"
        );
    }
    fixture.restart("x-0-1");
    fixture.reconcile("x-0");
    assert_eq!(
        fixture.pod("x-0")["metadata"]["annotations"][key],
        "2027-01-15T08:00:00Z"
    );
}
