//! The deadlines and safety limits of `failurePolicy.nodeLost`.
//!
//! In the [fixture](super::fixture), LeaderWorkerSet `x` has revision `r`. Its group 0 is leader
//! `x-0` with workers `x-0-1` and `x-0-2`.

use lws_cache::Triggers;
use lws_fixtures::{CacheExt, key, node, owner};
use lws_model::Kind;
use lws_model::unsupported::Unsupported;
use lws_plan::{Intent, Propagation, Reason};
use serde_json::{Value, json};

use super::fixture::{Fixture, assert_no_op, assert_waits, time, unknown_restart_policy};
use super::hash::{HOST, LEADER, serving};
use crate::plan;

/// Gives a node's Ready condition the status `ready` from second `since`. Returns the keys to
/// reconcile.
pub(super) fn set_node(fixture: &mut Fixture, name: &str, ready: &str, since: i64) -> Triggers {
    fixture
        .cache
        .put(node(name).ready_status(ready, time(since)))
}

/// Builds group 0, with each pod on a node of the same name.
pub(super) fn one_pod_per_node(spec: Value) -> Fixture {
    let mut fixture = Fixture::running(spec);
    bind_pods(&mut fixture);
    fixture
}

/// Binds each pod to a ready node of the same name.
fn bind_pods(fixture: &mut Fixture) {
    for name in fixture.names(Kind::Pod) {
        set_node(fixture, &name, "True", -1000);
        fixture.edit_pod(&name, json!({"spec": {"nodeName": name}}));
    }
}

/// Starts the group of leader `x-0` and makes a worker's node unreachable. Asserts that the
/// group is recreated, and then removes the group as the garbage collector would.
pub(super) fn start_and_lose_node(fixture: &mut Fixture) {
    fixture.edit_spec(json!({"failurePolicy": {"nodeLost": {"afterSeconds": 30}}}));
    fixture.reconcile("x-0");
    fixture.set_phase("x-0", "Running");
    for ordinal in [1, 2] {
        fixture.add_worker(0, ordinal);
    }
    bind_pods(fixture);
    set_node(fixture, "x-0-1", "Unknown", 10);
    assert_eq!(due_at(fixture, 40), recreation("x-0-1"));
    fixture.terminate(Kind::StatefulSet, "x-0");
    assert_no_op(&fixture.reconcile("x-0"));
    fixture.remove_group(0);
}

fn with_policy() -> Fixture {
    one_pod_per_node(json!({
        "failurePolicy": {"nodeLost": {"afterSeconds": 30, "forceDeleteAfterSeconds": 20}},
        "leaderWorkerTemplate": {"maxGroupRestarts": 0, "restartBackoff": {"baseSeconds": 300}},
    }))
}

/// Asserts that nothing happens before `second`, and returns the steps that are planned at
/// `second`.
#[track_caller]
pub(super) fn due_at(fixture: &mut Fixture, second: i64) -> Vec<String> {
    fixture.now_seconds = second - 1;
    assert_waits(&fixture.reconcile("x-0"), 1);
    fixture.now_seconds = second;
    fixture.reconcile("x-0").writes()
}

/// Returns the steps that recreate group 0 after the loss of `node`. The workers on other nodes are
/// deleted first, with a shorter grace period.
pub(super) fn recreation(node: &str) -> Vec<String> {
    let mut steps = vec![
        "verify LeaderWorkerSet x".to_owned(),
        format!("verify Node {node}"),
        "patch Pod x-0".to_owned(),
        "patch StatefulSet x-0".to_owned(),
    ];
    let pods = ["x-0-1", "x-0-2"].into_iter().filter(|pod| *pod != node);
    steps.extend(pods.chain(["x-0"]).map(|pod| format!("delete Pod {pod}")));
    steps
}

#[test]
fn group_is_recreated_without_limit_or_backoff() {
    for (name, ready) in [("x-0", "Unknown"), ("x-0-2", "Unknown"), ("x-0-1", "False")] {
        let mut fixture = with_policy();
        let triggers = set_node(&mut fixture, name, ready, 10);
        assert_eq!(
            (triggers.groups, triggers.lws),
            ([key("x-0")].into(), [key("x")].into())
        );
        assert_eq!(due_at(&mut fixture, 40), recreation(name));
        assert_eq!(fixture.restart_counts(), Value::Null);
    }
}

#[test]
fn pod_that_crashes_after_the_loss_uses_no_restart_limit() {
    let mut fixture = with_policy();
    set_node(&mut fixture, "x-0-1", "Unknown", 0);
    fixture.restart("x-0");
    assert_eq!(fixture.reconcile("x-0").writes(), recreation("x-0-1"));
}

#[test]
fn pod_that_is_removed_with_its_node_uses_no_restart_limit() {
    let mut fixture = with_policy();
    fixture.cache.delete(node("x-0-1"));
    fixture.remove(Kind::Pod, "x-0-1");
    assert_eq!(fixture.reconcile("x-0").writes(), recreation("x-0-1"));
}

#[test]
fn pod_that_was_placed_on_a_lost_node_backs_off() {
    let mut fixture = with_policy();
    set_node(&mut fixture, "x-0-1", "Unknown", -200);
    assert_eq!(due_at(&mut fixture, 200), recreation("x-0-1"));
}

#[test]
fn delay_restarts_after_a_cluster_wide_outage() {
    let mut fixture = with_policy();
    set_node(&mut fixture, "x-0-1", "Unknown", 0);
    set_node(&mut fixture, "other-1", "Unknown", 0);
    set_node(&mut fixture, "other-2", "Unknown", 0);
    fixture.now_seconds = 1000;
    assert_no_op(&fixture.reconcile("x-0"));
    let triggers = set_node(&mut fixture, "other-1", "True", 1000);
    assert!(triggers.groups.contains(&key("x-0")));
    assert_eq!(due_at(&mut fixture, 1030), recreation("x-0-1"));
}

#[test]
fn check_of_a_deleted_workers_node_requeues_the_group() {
    let mut fixture = with_policy();
    set_node(&mut fixture, "x-0-1", "Unknown", 0);
    fixture.remove(Kind::Pod, "x-0-1");
    let result = fixture.reconcile("x-0");
    assert_eq!(result.writes(), recreation("x-0-1"));
    assert_eq!(result.requeue_seconds(), Some(1));
}

#[test]
fn workers_of_a_leader_terminating_on_a_lost_node_are_deleted_without_a_policy() {
    // The kubelet has seen the deletion at second 300, so the leader has its grace period.
    for (ready, since) in [("False", 0), ("Unknown", 310)] {
        let mut fixture = one_pod_per_node(json!({}));
        fixture.now_seconds = 300;
        fixture.terminate(Kind::Pod, "x-0");
        fixture.now_seconds = 310;
        set_node(&mut fixture, "x-0", ready, since);
        assert_eq!(
            due_at(&mut fixture, 330),
            ["verify Node x-0", "delete StatefulSet x-0"]
        );
        assert_no_op(&fixture.reconcile("x-0"));
    }
}

#[test]
fn workers_do_not_wait_for_a_leader_that_was_deleted_while_unreachable() {
    let mut fixture = one_pod_per_node(json!({}));
    set_node(&mut fixture, "x-0", "Unknown", 0);
    fixture.now_seconds = 300;
    assert_no_op(&fixture.reconcile("x-0"));
    fixture.terminate(Kind::Pod, "x-0");
    assert_eq!(
        fixture.reconcile("x-0").writes(),
        ["verify Node x-0", "delete StatefulSet x-0"]
    );
}

/// Builds a group whose grace period ends at second 30, with `pod` on an unreachable node.
fn stuck(pod: &str) -> Fixture {
    let mut fixture = with_policy();
    set_node(&mut fixture, pod, "Unknown", 0);
    fixture.terminate(Kind::StatefulSet, "x-0");
    for name in fixture.names(Kind::Pod) {
        fixture.terminate(Kind::Pod, &name);
    }
    fixture
}

#[test]
fn force_deletion_follows_checks_of_all_claims_and_the_node() {
    let mut fixture = stuck("x-0-1");
    let volumes = json!([
        {"name": "a", "persistentVolumeClaim": {"claimName": "model"}},
        {"name": "b", "ephemeral": {}},
        {"name": "c", "emptyDir": {}},
    ]);
    fixture.edit_pod("x-0-1", json!({"spec": {"volumes": volumes}}));
    assert_eq!(
        due_at(&mut fixture, 50),
        [
            "verify PersistentVolumeClaim model",
            "verify PersistentVolumeClaim x-0-1-b",
            "verify LeaderWorkerSet x",
            "verify Node x-0-1",
            "delete Pod x-0-1"
        ]
    );
}

#[test]
fn pod_of_an_unrelated_workload_is_not_force_deleted() {
    for (pod, sts) in [("x-0", "x"), ("x-0-1", "x-0")] {
        let mut fixture = stuck(pod);
        let database = owner("Database", "db", "db");
        fixture.set_owners(Kind::StatefulSet, sts, &database);
        fixture.now_seconds = 1000;
        assert!(fixture.reconcile("x-0").writes().is_empty(), "{pod}");
    }
}

#[test]
fn force_deletion_does_not_wait_for_the_dependents_of_the_pod() {
    // With a grace period of 0, only the finalizer keeps the pod.
    for (pod, grace_period) in [("x-0", 30), ("x-0-1", 30), ("x-0-1", 0)] {
        let mut fixture = stuck(pod);
        let metadata = json!({"finalizers": ["foregroundDeletion"],
            "deletionGracePeriodSeconds": grace_period});
        fixture.edit_pod(pod, json!({"metadata": metadata}));
        fixture.now_seconds = 50;
        let is_forced = matches!(
            fixture.reconcile("x-0").plan.plan.steps[2].intent,
            Intent::Delete {
                propagation: Propagation::Background,
                grace_period_seconds: Some(0),
                ..
            }
        );
        assert!(is_forced, "{pod} {grace_period}");
    }
}

#[test]
fn pod_is_not_force_deleted_unless_it_is_safe_and_enabled() {
    for limit in [
        "ready",
        "reachable",
        "most nodes lost",
        "not enabled",
        "finalizer",
    ] {
        let mut fixture = stuck("x-0-1");
        match limit {
            "ready" => drop(set_node(&mut fixture, "x-0-1", "True", 1)),
            "reachable" => drop(set_node(&mut fixture, "x-0-1", "False", 1)),
            "most nodes lost" => drop(set_node(&mut fixture, "x-0-2", "Unknown", 1)),
            "not enabled" => fixture.edit_spec(
                json!({"failurePolicy": {"nodeLost": {"forceDeleteAfterSeconds": null}}}),
            ),
            _ => fixture.edit_pod(
                "x-0-1",
                json!({"metadata": {"deletionGracePeriodSeconds": 0, "finalizers": ["a/b"]}}),
            ),
        }
        fixture.now_seconds = 1000;
        assert!(fixture.reconcile("x-0").writes().is_empty(), "{limit}");
    }
}

#[test]
fn workers_of_a_stuck_leader_are_kept_while_their_deletion_would_delete_claims() {
    let mut fixture = one_pod_per_node(json!({}));
    set_node(&mut fixture, "x-0", "Unknown", 0);
    fixture.terminate(Kind::Pod, "x-0");
    fixture.endanger_claims();
    fixture.now_seconds = 1000;
    assert_no_op(&fixture.reconcile("x-0"));
}

#[test]
fn orphaning_pod_and_pod_outside_the_group_are_not_force_deleted() {
    let mut orphaning = stuck("x-0-1");
    orphaning.edit_pod("x-0-1", json!({"metadata": {"finalizers": ["orphan"]}}));
    let mut outside = stuck("x-0-1");
    outside.copy_pod("x-0-1", "copy", json!({}));
    outside.remove(Kind::Pod, "x-0-1");
    for mut fixture in [orphaning, outside] {
        fixture.now_seconds = 1000;
        assert_no_op(&fixture.reconcile("x-0"));
    }
}

#[test]
fn pod_is_not_force_deleted_while_the_failure_handling_is_not_understood() {
    let mut fixture = stuck("x-0-1");
    fixture.now_seconds = 1000;
    for unsupported in [
        Unsupported::undecodable("invalid type"),
        unknown_restart_policy(),
    ] {
        assert_no_op(&fixture.plan_with(unsupported));
    }
}

#[test]
fn each_force_deletion_depends_only_on_its_own_checks() {
    let mut fixture = stuck("x-0-1");
    fixture.edit_pod("x-0-2", json!({"spec": {"nodeName": "x-0-1"}}));
    fixture.now_seconds = 1000;
    let result = fixture.reconcile("x-0");
    let batches: Vec<_> = result.steps().iter().map(|step| step.batch).collect();
    assert_eq!(batches, [1, 1, 1, 2, 2, 2]);
    assert!(matches!(
        result.steps()[2].intent,
        Intent::Delete {
            propagation: Propagation::Background,
            ..
        }
    ));
}

#[test]
fn recreation_of_a_group_with_a_pod_on_the_lost_node_needs_no_requeue() {
    let mut fixture = with_policy();
    set_node(&mut fixture, "x-0-1", "Unknown", 0);
    fixture.now_seconds = 30;
    let result = fixture.reconcile("x-0");
    assert_eq!(
        (result.writes(), result.requeue_seconds()),
        (recreation("x-0-1"), None)
    );
}

#[test]
fn crash_is_not_blamed_on_a_node_that_cannot_have_caused_it() {
    let mut crashed = with_policy();
    set_node(&mut crashed, "x-0-1", "Unknown", 0);
    crashed.restart("x-0");

    let mut outage = crashed.clone();
    set_node(&mut outage, "x-0-2", "Unknown", 0);
    let mut pending = crashed.clone();
    pending.set_phase("x-0-1", "Pending");
    let mut unscheduled = crashed.clone();
    unscheduled.edit_pod("x-0-1", json!({"spec": {"nodeName": null}}));
    crashed.remove(Kind::Pod, "x-0-1");
    let mut earlier = crashed.snapshot("x-0");
    earlier.tombstones[0].sts_owner.as_mut().unwrap().uid = "earlier-leader".into();

    for (case, snapshot) in [
        ("most nodes are lost", outage.snapshot("x-0")),
        ("the pod has not started", pending.snapshot("x-0")),
        ("the pod has no node", unscheduled.snapshot("x-0")),
        ("the pod was a worker of an earlier leader", earlier),
    ] {
        let steps = plan(&snapshot, time(0)).plan.steps;
        let reasons: Vec<_> = steps.iter().map(|step| step.reason).collect();
        assert_eq!(
            reasons,
            [Reason::OwnerCheck, Reason::FailureRecorded],
            "{case}"
        );
    }
}

#[test]
fn deleted_worker_does_not_recreate_a_group_that_tolerates_failures() {
    let mut fixture = one_pod_per_node(json!({
        "failurePolicy": {"nodeLost": {"afterSeconds": 30}},
        "leaderWorkerTemplate": {"restartPolicy": "None"},
    }));
    set_node(&mut fixture, "x-0-1", "Unknown", 0);
    fixture.remove(Kind::Pod, "x-0-1");
    fixture.now_seconds = 1000;
    assert_no_op(&fixture.reconcile("x-0"));
}

#[test]
fn recreation_for_a_lost_node_is_reported_as_a_recent_failure() {
    let mut fixture = with_policy();
    set_node(&mut fixture, "x-0-1", "Unknown", 0);
    fixture.now_seconds = 30;
    let failure = fixture.reconcile("x-0").plan.failure.unwrap();
    assert_eq!((&*failure.pod, &*failure.reason), ("x-0-1", "NodeLost"));
}

#[test]
fn default_recreates_only_a_group_that_can_be_replaced() {
    let force = json!({"nodeLost": {"forceDeleteAfterSeconds": 20}});
    let claim = |mode: &str| {
        let claim = json!({"metadata": {"name": "data"}, "spec": {"accessModes": [mode]}});
        json!({"volumeClaimTemplates": [claim]})
    };
    for (policy, template, is_recreated) in [
        (&json!({}), json!({}), false),
        (&force, json!({}), true),
        (&force, claim("ReadWriteMany"), true),
        (&force, claim("ReadWriteOnce"), false),
        (&force, json!({"restartPolicy": "None"}), false),
    ] {
        for (node, ready) in [("x-0", "Unknown"), ("x-0-1", "False")] {
            let spec = json!({"failurePolicy": policy, "leaderWorkerTemplate": template});
            let mut fixture = one_pod_per_node(spec.clone());
            fixture.reconcile("x-0");
            set_node(&mut fixture, node, ready, 0);
            fixture.now_seconds = 30;
            let writes = fixture.reconcile("x-0").writes();
            assert_eq!(writes == recreation(node), is_recreated, "{spec}");
        }
    }
}

#[test]
fn default_recreates_an_ordinal_group_that_has_failed_or_whose_node_is_deleted() {
    let template = json!({"maxGroupRestarts": 0});
    let mut deleted =
        one_pod_per_node(json!({"failurePolicy": {}, "leaderWorkerTemplate": template}));
    set_node(&mut deleted, "x-0-1", "Unknown", 0);
    let mut evicted = deleted.clone();
    deleted.cache.delete(node("x-0-1"));
    assert_eq!(due_at(&mut deleted, 30), recreation("x-0-1"));
    evicted.terminate(Kind::Pod, "x-0-1");
    assert_eq!(evicted.reconcile("x-0").writes(), recreation("x-0-1"));
}

#[test]
fn workers_of_an_evicted_leader_stop_when_a_lost_node_would_recreate_the_group() {
    let worker = format!("{HOST}-1");
    for (pod, is_deleted, policy, due) in [
        (LEADER, false, json!({}), Some(40)),
        (LEADER, true, json!({}), Some(40)),
        (&*worker, false, json!({}), Some(40)),
        (
            LEADER,
            false,
            json!({"nodeLost": {"afterSeconds": 0}}),
            Some(600),
        ),
        (&*worker, false, Value::Null, None),
    ] {
        let mut fixture = serving(json!({"failurePolicy": policy}));
        bind_pods(&mut fixture);
        let evicted = json!({
            "metadata": {"deletionTimestamp": time(600).to_string()},
            "spec": {"terminationGracePeriodSeconds": 600},
        });
        fixture.edit_pod(LEADER, evicted);
        set_node(&mut fixture, pod, "Unknown", 10);
        if is_deleted {
            fixture.cache.delete(node(pod));
        }
        let stopped = (10..700).step_by(10).find(|second| {
            fixture.now_seconds = *second;
            let writes = fixture.reconcile(LEADER).writes();
            writes
                == [
                    format!("verify Node {pod}"),
                    format!("delete StatefulSet {HOST}"),
                ]
        });
        assert_eq!(stopped, due, "{pod} {is_deleted} {policy}");
    }
}

#[test]
fn workers_are_left_to_kubernetes_if_it_is_about_to_delete_them() {
    let mut deleted_node = one_pod_per_node(json!({}));
    deleted_node.cache.delete(node("x-0"));

    let mut foreground = with_policy();
    set_node(&mut foreground, "x-0-1", "Unknown", 0);
    foreground.edit_pod(
        "x-0",
        json!({"metadata": {"finalizers": ["foregroundDeletion"]}}),
    );

    for mut fixture in [deleted_node, foreground] {
        fixture.terminate(Kind::Pod, "x-0");
        fixture.now_seconds = 1000;
        fixture.reconcile("x-0");
        assert!(!fixture.is_terminating(Kind::StatefulSet, "x-0"));
    }
}
