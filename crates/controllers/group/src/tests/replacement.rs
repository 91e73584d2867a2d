//! `podTerminationPolicy: Parallel`, and the objects of a new leader that is still gated.
//!
//! In the [fixture](super::fixture), LeaderWorkerSet `x` has revision `r`. Its group 0 is leader
//! `x-0` with workers `x-0-1` and `x-0-2`. The n-th pod created has the UID `<name>#<n>`.

use lws_api::names::{REPLACEMENT_GATE, annotation};
use lws_fixtures::owner;
use lws_model::Kind;
use lws_plan::Reason;
use serde_json::json;

use super::fixture::{Fixture, assert_no_op};

fn group(policy: &str) -> Fixture {
    Fixture::running(json!({"podTerminationPolicy": policy}))
}

fn annotate_policy(fixture: &mut Fixture, value: &str) {
    fixture.annotate("x-0", annotation::POD_TERMINATION_POLICY, value);
}

#[test]
fn parallel_policy_deletes_the_workers_of_a_terminating_leader() {
    let mut fixture = group("Parallel");
    assert_no_op(&fixture.reconcile("x-0"));
    fixture.terminate(Kind::Pod, "x-0");
    let result = fixture.reconcile("x-0");
    assert_eq!(result.writes(), ["delete StatefulSet x-0"]);
    assert_eq!(result.foreground_deletion(), Some("workers of x-0#1"));
    assert_eq!(result.steps()[0].reason, Reason::ParallelTermination);
    assert_no_op(&fixture.reconcile("x-0"));
}

#[test]
fn sequential_policy_leaves_workers_to_the_garbage_collector() {
    let mut fixture = group("Sequential");
    annotate_policy(&mut fixture, "Parallel");
    fixture.terminate(Kind::Pod, "x-0");
    assert_no_op(&fixture.reconcile("x-0"));
}

#[test]
fn sts_of_another_leader_is_not_deleted() {
    let mut fixture = group("Parallel");
    fixture.set_owners(Kind::StatefulSet, "x-0", &owner("Pod", "x-0", "another"));
    fixture.terminate(Kind::Pod, "x-0");
    assert_no_op(&fixture.reconcile("x-0"));
}

#[test]
fn termination_annotation_of_the_leader_applies_once_the_lws_is_gone() {
    for (value, parallel) in [("Parallel", true), ("Sequential", false), ("", false)] {
        let mut fixture = group("Sequential");
        annotate_policy(&mut fixture, value);
        fixture.terminate(Kind::Pod, "x-0");
        fixture.remove(Kind::LeaderWorkerSet, "x");
        let writes = fixture.reconcile("x-0").writes();
        assert_eq!(writes.len(), usize::from(parallel), "{value}");
    }
}

#[test]
fn parallel_policy_in_spec_or_annotation_applies_while_the_lws_terminates() {
    for (policy, value, parallel) in [
        ("Parallel", "", true),
        ("Sequential", "Parallel", true),
        ("Parallel", "Parallel", true),
        ("Sequential", "", false),
    ] {
        let mut fixture = group(policy);
        annotate_policy(&mut fixture, value);
        fixture.terminate(Kind::LeaderWorkerSet, "x");
        assert_no_op(&fixture.reconcile("x-0"));
        fixture.terminate(Kind::Pod, "x-0");
        let writes = fixture.reconcile("x-0").writes();
        assert_eq!(writes.len(), usize::from(parallel), "{policy} {value}");
    }
}

#[test]
fn parallel_policy_skips_exhausted_groups() {
    let mut fixture = group("Parallel");
    fixture.annotate("x-0", annotation::RESTART_BUDGET_EXHAUSTED, "true");
    fixture.terminate(Kind::Pod, "x-0");
    assert_no_op(&fixture.reconcile("x-0"));
    annotate_policy(&mut fixture, "Parallel");
    fixture.remove(Kind::LeaderWorkerSet, "x");
    assert_no_op(&fixture.reconcile("x-0"));
}

#[test]
fn gated_leader_gets_only_its_service() {
    let mut fixture =
        Fixture::new(json!({"networkConfig": {"subdomainPolicy": "UniquePerReplica"}}));
    fixture.add_leader(0);
    fixture.edit_pod(
        "x-0",
        json!({"spec": {"subdomain": "x-0", "schedulingGates": [{"name": REPLACEMENT_GATE}]}}),
    );
    fixture.assert_writes("x-0", ["create Service x-0"]);
    assert_no_op(&fixture.reconcile("x-0"));
    fixture.edit_pod("x-0", json!({"spec": {"schedulingGates": null}}));
    fixture.assert_writes("x-0", ["create StatefulSet x-0"]);
}

#[test]
fn early_deletion_of_workers_is_reported_with_its_cause() {
    for (policy, phase, cause) in [
        ("Parallel", "Running", "podTerminationPolicy is Parallel"),
        ("Sequential", "Failed", "its leader has exited"),
    ] {
        let mut fixture = group(policy);
        fixture.terminate(Kind::Pod, "x-0");
        fixture.edit_pod("x-0", json!({"status": {"phase": phase}}));
        let events = fixture.reconcile("x-0").events();
        assert_eq!(events.len(), 1, "{events:?}");
        assert!(events[0].starts_with("WorkersDeleted: Deleted StatefulSet x-0, because"));
        assert!(events[0].ends_with(cause), "{events:?}");
    }
}

#[test]
fn sequential_policy_waits_for_the_containers_of_the_leader_but_not_for_its_object() {
    let other = "example.com/job";
    for (finalizers, grace, phase, deletions) in [
        (vec![other], Some(30), "Running", 0),
        (vec![other], Some(30), "Succeeded", 1),
        (vec![other], Some(0), "Running", 1),
        (vec![other], None, "Failed", 0),
        (vec![other, "orphan"], Some(0), "Failed", 0),
        (vec!["foregroundDeletion"], Some(0), "Failed", 0),
        (vec!["orphan"], Some(30), "Failed", 0),
        (vec![], Some(30), "Running", 0),
        (vec![], Some(30), "Succeeded", 1),
        (vec![], Some(30), "Failed", 1),
    ] {
        for is_set_deleted in [false, true] {
            let mut fixture = group("Sequential");
            if grace.is_some() {
                fixture.terminate(Kind::Pod, "x-0");
            }
            let metadata = json!({"finalizers": finalizers, "deletionGracePeriodSeconds": grace});
            let patch = json!({"metadata": metadata, "status": {"phase": phase}});
            fixture.edit_pod("x-0", patch);
            if is_set_deleted {
                fixture.remove(Kind::LeaderWorkerSet, "x");
            }
            assert_eq!(
                fixture.reconcile("x-0").writes(),
                vec!["delete StatefulSet x-0"; deletions],
                "{finalizers:?} {grace:?} {phase} {is_set_deleted}"
            );
        }
    }
}

#[test]
fn workers_are_not_terminated_early_while_their_deletion_would_delete_claims() {
    for policy in ["Sequential", "Parallel"] {
        let mut fixture = group(policy);
        fixture.terminate(Kind::Pod, "x-0");
        let held_by_finalizer =
            json!({"finalizers": ["example.com/job"], "deletionGracePeriodSeconds": 0});
        fixture.edit_pod("x-0", json!({"metadata": held_by_finalizer}));
        fixture.endanger_claims();
        let result = fixture.reconcile("x-0");
        assert!(result.writes().is_empty(), "{policy}");
        assert_eq!(result.requeue_seconds(), Some(1), "{policy}");
    }
}
