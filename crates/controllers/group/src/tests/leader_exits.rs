//! Leaders that their kubelet ends, for example by evicting them.
//!
//! In the [fixture](super::fixture), LeaderWorkerSet `x` has revision `r`. Its group 0 is leader
//! `x-0` with workers `x-0-1` and `x-0-2`. They run on node `n`.

use lws_api::failure::RecentFailure;
use lws_api::names::REPLACEMENT_GATE;
use lws_model::Kind;
use lws_model::state::recent_failures;
use serde_json::{Value, json};

use super::fixture::{Fixture, time};
use super::hash::{HOST, LEADER, serving};
use super::node_loss::set_node;

const MESSAGE: &str = "Usage of EmptyDir volume \"model\" exceeds the limit \"1Gi\".";

#[derive(Clone, Copy, Debug, PartialEq)]
enum Rank {
    Worker,
    OrdinalLeader,
    HashLeader,
}

const LEADERS: [Rank; 2] = [Rank::OrdinalLeader, Rank::HashLeader];
const RANKS: [Rank; 3] = [Rank::Worker, Rank::OrdinalLeader, Rank::HashLeader];

/// The state of the group after the failure.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Outcome {
    Uncounted,
    Counted,
    InBackoff,
    Exhausted,
}

fn fail(fixture: &mut Fixture, pod: &str, is_disruption: bool) {
    let mut conditions = Vec::new();
    if is_disruption {
        conditions.push(json!({
            "type": "DisruptionTarget", "status": "True", "reason": "TerminationByKubelet",
            "lastTransitionTime": time(fixture.now_seconds - 1).to_string(),
        }));
    }
    let status = json!({
        "phase": "Failed", "reason": "Evicted", "message": MESSAGE, "conditions": conditions,
        "containerStatuses": [{"name": "c", "restartCount": 0}],
    });
    fixture.edit_pod(pod, json!({"status": status}));
}

/// Replaces the terminating group 0 with a gated leader.
fn replace(fixture: &mut Fixture) {
    fixture.remove_group(0);
    fixture.add_leader(0);
    let spec = json!({"nodeName": null, "schedulingGates": [{"name": REPLACEMENT_GATE}]});
    let status = json!({"phase": "Pending", "conditions": null});
    fixture.edit_pod("x-0", json!({"spec": spec, "status": status}));
}

fn running(rank: Rank, spec: &Value) -> Fixture {
    match rank {
        Rank::HashLeader => serving(spec.clone()),
        Rank::Worker | Rank::OrdinalLeader => Fixture::running(spec.clone()),
    }
}

/// Evicts a pod as a kubelet does, and lets Kubernetes and the controller respond.
fn evict(fixture: &mut Fixture, rank: Rank, is_disruption: bool) -> (Outcome, Vec<RecentFailure>) {
    let (pod, leader) = match rank {
        Rank::Worker => ("x-0-1", "x-0"),
        Rank::OrdinalLeader => ("x-0", "x-0"),
        Rank::HashLeader => (LEADER, LEADER),
    };
    fail(fixture, pod, is_disruption);
    let mut failures = Vec::new();
    if rank != Rank::HashLeader {
        fixture.terminate(Kind::Pod, pod);
    }
    if rank == Rank::OrdinalLeader {
        failures.extend(fixture.reconcile(leader).plan.failure);
        replace(fixture);
    }
    for _ in 0..4 {
        failures.extend(fixture.reconcile(leader).plan.failure);
    }
    (
        outcome(fixture, leader),
        recent_failures::merge(&[], &failures),
    )
}

fn outcome(fixture: &Fixture, leader: &str) -> Outcome {
    let leader = fixture.snapshot(leader).leader.unwrap();
    if leader.is_exhausted() {
        Outcome::Exhausted
    } else if leader.is_recreate_pending() && !leader.meta.is_terminating() {
        Outcome::InBackoff
    } else if let Some(counts) = fixture.restart_counts().as_str() {
        assert!(counts.ends_with(":1}"), "{counts}");
        Outcome::Counted
    } else {
        Outcome::Uncounted
    }
}

fn limit(restarts: i32) -> Value {
    json!({"leaderWorkerTemplate": {"maxGroupRestarts": restarts}})
}

#[test]
fn eviction_by_the_kubelet_has_the_same_outcome_on_every_rank() {
    let backoff = |seconds: i32| json!({"leaderWorkerTemplate": {"restartBackoff": {"baseSeconds": seconds}}});
    let with_budget =
        json!({"disruptionPolicy": {}, "leaderWorkerTemplate": {"maxGroupRestarts": 0}});
    let rule = json!({"action": "FailGroup", "onPodConditions": [{"type": "DisruptionTarget"}]});
    for (spec, is_disruption, expected) in [
        (json!({}), false, Outcome::Uncounted),
        (limit(1), false, Outcome::Counted),
        (limit(1), true, Outcome::Counted),
        (limit(0), false, Outcome::Exhausted),
        (backoff(200), false, Outcome::InBackoff),
        (backoff(10), false, Outcome::Counted),
        (with_budget.clone(), false, Outcome::Exhausted),
        (with_budget, true, Outcome::Uncounted),
        (
            json!({"failurePolicy": {"rules": [rule]}}),
            true,
            Outcome::Exhausted,
        ),
    ] {
        for rank in RANKS {
            let mut fixture = running(rank, &spec);
            fixture.now_seconds = 100;
            let (outcome, failures) = evict(&mut fixture, rank, is_disruption);
            assert_eq!(outcome, expected, "{rank:?} {spec}");
            let reported: Vec<_> = failures
                .iter()
                .map(|failure| (&*failure.reason, failure.message.as_deref()))
                .collect();
            assert_eq!(reported, [("Evicted", Some(MESSAGE))], "{rank:?} {spec}");
        }
    }
}

#[test]
fn ordinal_replacement_that_needs_no_backoff_is_kept() {
    let mut fixture = Fixture::running(limit(1));
    let (outcome, _) = evict(&mut fixture, Rank::OrdinalLeader, false);
    assert_eq!(outcome, Outcome::Counted);
    assert!(!fixture.is_terminating(Kind::Pod, "x-0"));
}

#[test]
fn workers_of_a_hash_leader_stop_during_its_backoff() {
    let mut fixture = serving(json!({"leaderWorkerTemplate": {"restartBackoff": {}}}));
    let (outcome, _) = evict(&mut fixture, Rank::HashLeader, false);
    assert_eq!(outcome, Outcome::InBackoff);
    assert!(fixture.is_terminating(Kind::StatefulSet, HOST));
}

#[test]
fn leader_that_ends_with_its_node_is_not_counted() {
    for rank in LEADERS {
        let mut fixture = running(rank, &limit(0));
        set_node(&mut fixture, "n", "False", 0);
        assert_eq!(evict(&mut fixture, rank, true).0, Outcome::Uncounted);
    }
}

#[test]
fn leader_that_fails_after_its_deletion_or_that_the_controller_deletes_is_not_counted() {
    let mut deleted = Fixture::running(limit(0));
    let mut recreated = deleted.clone();
    deleted.terminate(Kind::Pod, "x-0");
    fail(&mut deleted, "x-0", false);

    fail(&mut recreated, "x-0", false);
    let now = time(0).to_string();
    let foreground = json!({"deletionTimestamp": now, "finalizers": ["foregroundDeletion"]});
    recreated.edit_pod("x-0", json!({"metadata": foreground}));
    for mut fixture in [deleted, recreated] {
        replace(&mut fixture);
        for _ in 0..2 {
            fixture.reconcile("x-0");
        }
        assert_eq!(outcome(&fixture, "x-0"), Outcome::Uncounted);
    }
}
