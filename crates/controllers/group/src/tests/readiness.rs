//! The `group-ready` readiness gate of leaders and workers with `groupIdentity: Ordinal`.
//!
//! In the [fixture](super::fixture), LeaderWorkerSet `x` has revision `r`. Its group 0 is leader
//! `x-0` with workers `x-0-1` and `x-0-2`.

use lws_api::names::GROUP_READY;
use lws_fixtures::{CacheExt, key, node};
use lws_model::Kind;
use lws_plan::Intent;
use serde_json::{Value, json};

use super::fixture::{Fixture, REVISION, assert_no_op};
use super::node_loss::{one_pod_per_node, set_node};

const PODS: [&str; 3] = ["x-0", "x-0-1", "x-0-2"];

fn containers(status: &str) -> Value {
    json!({"status": {"conditions": [{"type": "ContainersReady", "status": status}]}})
}

fn add_gate(fixture: &mut Fixture, pod: &str) {
    fixture.edit_pod(
        pod,
        json!({"spec": {"readinessGates": [{"conditionType": GROUP_READY}]}}),
    );
    fixture.edit_pod(pod, containers("True"));
}

fn with_gates(pods: &[&str]) -> Fixture {
    let mut fixture = one_pod_per_node(json!({"leaderWorkerTemplate": {"restartPolicy": "None"}}));
    for pod in pods {
        add_gate(&mut fixture, pod);
    }
    fixture
}

/// Returns the pods that are not terminating and whose condition is True.
fn open_gates(fixture: &Fixture) -> Vec<&'static str> {
    let is_open = |name: &&str| {
        let pod = fixture.cache.pod(&key(name));
        pod.is_some_and(|pod| pod.group_ready == Some(true) && !pod.meta.is_terminating())
    };
    PODS.into_iter().filter(is_open).collect()
}

#[test]
fn only_pods_that_list_the_gate_get_the_condition() {
    for pods in [&PODS[..0], &PODS[..1], &PODS[1..], &PODS[..]] {
        let mut fixture = with_gates(pods);
        fixture.reconcile("x-0");
        assert_eq!(open_gates(&fixture), pods);
        assert_no_op(&fixture.reconcile("x-0"));
    }
}

#[test]
fn any_unready_deleted_or_unreachable_pod_closes_all_readiness_gates() {
    for pod in PODS {
        for fault in [
            "unready",
            "terminating",
            "gone",
            "node lost",
            "node deleted",
        ] {
            let mut fixture = with_gates(&PODS);
            fixture.reconcile("x-0");
            match fault {
                "unready" => fixture.edit_pod(pod, containers("False")),
                "terminating" => fixture.terminate(Kind::Pod, pod),
                "gone" => fixture.remove(Kind::Pod, pod),
                "node lost" => drop(set_node(&mut fixture, pod, "Unknown", 0)),
                _ => {
                    let triggers = fixture.cache.delete(node(pod));
                    assert!(triggers.groups.contains(&key("x-0")));
                }
            }
            fixture.reconcile("x-0");
            assert!(open_gates(&fixture).is_empty(), "{pod}: {fault}");
            assert_no_op(&fixture.reconcile("x-0"));
        }
    }
}

/// Makes the containers of a pod unready, and leaves its gate open.
fn fail_probe(fixture: &mut Fixture, pod: &str) {
    let conditions = json!([
        {"type": "ContainersReady", "status": "False"},
        {"type": GROUP_READY, "status": "True"},
    ]);
    fixture.edit_pod(pod, json!({"status": {"conditions": conditions}}));
}

/// Reconciles, and returns each pod whose condition is set, with whether it must be unchanged.
fn set_conditions(fixture: &mut Fixture) -> Vec<(String, bool)> {
    let mut pods = Vec::new();
    for step in fixture.reconcile("x-0").steps() {
        if let Intent::SetCondition { precondition, .. } = &step.intent {
            let name = step.intent.target().key.name.to_string();
            pods.push((name, precondition.resource_version.is_some()));
        }
    }
    pods
}

#[test]
fn leader_gate_opens_last_and_only_closing_needs_an_unchanged_pod() {
    let mut fixture = with_gates(&PODS);
    let opened = ["x-0-1", "x-0-2", "x-0"].map(|pod| (pod.to_owned(), false));
    assert_eq!(set_conditions(&mut fixture), opened);
    fail_probe(&mut fixture, "x-0");
    let closed = PODS.map(|pod| (pod.to_owned(), true));
    assert_eq!(set_conditions(&mut fixture), closed);
}

#[test]
fn gates_close_after_one_check_of_the_cause_unless_it_needs_none() {
    for (fault, check, closed) in [
        ("unready worker", Some("patch Pod x-0-1"), &PODS[..]),
        ("lost node", Some("verify Node x-0-1"), &PODS[..]),
        ("unready leader", None, &PODS[..]),
        ("terminating worker", None, &PODS[..2]),
    ] {
        let mut fixture = with_gates(&PODS);
        fixture.reconcile("x-0");
        match fault {
            "unready worker" => fail_probe(&mut fixture, "x-0-1"),
            "lost node" => drop(set_node(&mut fixture, "x-0-1", "Unknown", 0)),
            "unready leader" => fail_probe(&mut fixture, "x-0"),
            _ => {
                fail_probe(&mut fixture, "x-0-2");
                fixture.terminate(Kind::Pod, "x-0-2");
            }
        }
        let mut expected = Vec::from_iter(check.map(str::to_owned));
        expected.extend(closed.iter().map(|pod| format!("condition Pod {pod}")));
        assert_eq!(fixture.reconcile("x-0").writes(), expected, "{fault}");
    }
}

#[test]
fn gate_of_a_pod_that_only_resembles_a_worker_is_not_closed() {
    let mut fixture = with_gates(&PODS);
    fixture.reconcile("x-0");
    fixture.copy_pod("x-0-1", "copy", json!({}));
    fail_probe(&mut fixture, "x-0");
    let closed = PODS.map(|pod| (pod.to_owned(), true));
    assert_eq!(set_conditions(&mut fixture), closed);
}

#[test]
fn workers_of_a_previous_leader_do_not_open_the_gate() {
    let mut fixture = with_gates(&[]);
    fixture.add_leader(0);
    fixture.edit_pod("x-0", json!({"spec": {"nodeName": "x-0"}}));
    add_gate(&mut fixture, "x-0");
    fixture.reconcile("x-0");
    assert!(open_gates(&fixture).is_empty());
}

#[test]
fn leader_does_not_wait_for_its_own_gate() {
    for (size, expected) in [(1, "condition Pod x-0"), (3, "create StatefulSet x-0")] {
        let mut fixture = Fixture::new(
            json!({"startupPolicy": "LeaderReady", "leaderWorkerTemplate": {"size": size}}),
        );
        fixture.add_leader_with(0, REVISION, size);
        add_gate(&mut fixture, "x-0");
        fixture.assert_writes("x-0", [expected]);
    }
}

#[test]
fn gates_of_workers_do_not_block_an_update_of_their_stateful_set() {
    let mut fixture = with_gates(&PODS);
    for (current, expected) in [("a", &PODS[1..]), ("b", &PODS[..])] {
        let status = json!({"status": {"currentRevision": current, "updateRevision": "b"}});
        fixture.edit(Kind::StatefulSet, "x-0", status);
        fixture.reconcile("x-0");
        assert_eq!(open_gates(&fixture), expected);
    }
}

#[test]
fn gates_close_while_the_lws_is_being_deleted() {
    let mut fixture = with_gates(&PODS);
    fixture.reconcile("x-0");
    fixture.terminate(Kind::LeaderWorkerSet, "x");
    fixture.terminate(Kind::Pod, "x-0");
    fixture.reconcile("x-0");
    assert!(open_gates(&fixture).is_empty());
}
