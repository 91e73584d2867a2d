//! Groups that the user has frozen for inspection.
//!
//! In the [fixture](super::fixture), LeaderWorkerSet `x` has revision `r`. Its group 0 is leader
//! `x-0` with workers `x-0-1` and `x-0-2`.

use lws_api::names::annotation;
use lws_fixtures::{CacheExt, key, replica_set};
use lws_model::Kind;
use serde_json::{Value, json};

use super::fixture::Fixture;
use super::hash::{LEADER, add_leader, serving};
use super::node_loss::{one_pod_per_node, set_node};
use super::shared_cause::overdue;

fn with_template(template: Value) -> Fixture {
    let mut fixture = Fixture::running(json!({"leaderWorkerTemplate": template}));
    fixture.reconcile("x-0");
    fixture
}

fn with_limit() -> Fixture {
    with_template(json!({"maxGroupRestarts": 3}))
}

fn in_backoff() -> Fixture {
    let mut fixture = with_template(json!({"restartBackoff": {}}));
    fixture.restart("x-0-1");
    fixture.reconcile("x-0");
    assert!(
        fixture
            .snapshot("x-0")
            .leader
            .unwrap()
            .is_recreate_pending()
    );
    fixture
}

fn replace_worker(fixture: &mut Fixture) {
    fixture.remove(Kind::Pod, "x-0-1");
    fixture.add_worker(0, 1);
}

/// Asserts that the frozen group of `leader` outlasts `fault` unchanged, and is then recreated.
fn assert_kept_until_unfrozen(
    case: &str,
    fixture: &mut Fixture,
    leader: &str,
    fault: fn(&mut Fixture),
) {
    fixture.annotate(leader, annotation::FREEZE, "true");
    fixture.reconcile(leader);
    let annotations = fixture.pod(leader)["metadata"]["annotations"].clone();
    fault(fixture);
    fixture.now_seconds = 1000;
    for _ in 0..3 {
        let result = fixture.reconcile(leader);
        assert!(!result.writes().concat().contains("delete"), "{case}");
        assert!(result.events().concat().contains("is frozen"), "{case}");
    }
    assert_eq!(
        fixture.pod(leader)["metadata"]["annotations"],
        annotations,
        "{case}"
    );
    assert_eq!(fixture.restart_counts(), Value::Null, "{case}");

    fixture.annotate(leader, annotation::FREEZE, "false");
    // Under a `failurePolicy`, the first reconcile only stores the failure.
    fixture.reconcile(leader);
    fixture.reconcile(leader);
    assert!(fixture.is_terminating(Kind::Pod, leader), "{case}");
}

#[test]
fn frozen_group_is_kept_and_its_failure_counts_once_it_is_unfrozen() {
    type Fault = fn(&mut Fixture);
    let crash: Fault = |it| it.restart("x-0-1");
    let lose_node: Fault = |it| drop(set_node(it, "x-0-1", "Unknown", 0));
    let node_lost = json!({"failurePolicy": {"nodeLost": {"afterSeconds": 5}}});
    let counted = json!(r#"{"r/0":1}"#);
    let cases: [(&str, Fixture, Fault, &Value); 6] = [
        ("crash", with_limit(), crash, &counted),
        ("replaced worker", with_limit(), replace_worker, &counted),
        ("backoff", in_backoff(), |_| {}, &counted),
        (
            "limit",
            with_template(json!({"maxGroupRestarts": 0})),
            crash,
            &Value::Null,
        ),
        ("deadline", overdue(2), |_| {}, &Value::Null),
        (
            "lost node",
            one_pod_per_node(node_lost),
            lose_node,
            &Value::Null,
        ),
    ];
    for (case, mut fixture, fault, counts) in cases {
        assert_kept_until_unfrozen(case, &mut fixture, "x-0", fault);
        assert_eq!(&fixture.restart_counts(), counts, "{case}");
    }
}

#[test]
fn frozen_hash_leader_stays_after_it_has_exited() {
    for policy in ["None", "RecreateGroupOnPodRestart"] {
        let mut fixture = serving(json!({"leaderWorkerTemplate": {"restartPolicy": policy}}));
        let owner = replica_set("x", "x-rs").uid("rs").replicas(1).version(2);
        fixture.cache.put(owner.controller_uid("deployment"));
        assert_kept_until_unfrozen(policy, &mut fixture, LEADER, |it| {
            it.set_phase(LEADER, "Failed")
        });
    }
}

#[test]
fn exited_hash_leader_is_removed_with_its_replica_although_it_is_frozen() {
    for (replicas, has_other, is_removed) in [
        (1, false, false),
        (0, false, true),
        (2, true, false),
        (1, true, true),
    ] {
        let mut fixture = serving(json!({}));
        fixture.annotate(LEADER, annotation::FREEZE, "true");
        fixture.set_phase(LEADER, "Failed");
        if has_other {
            add_leader(&mut fixture, "x-rs-bbbbb", "other", 3);
        }
        let resized = replica_set("x", "x-rs")
            .uid("rs")
            .controller_uid("deployment");
        fixture.cache.put(resized.clone().replicas(3).version(2));
        let triggers = fixture.cache.put(resized.replicas(replicas).version(3));
        assert!(triggers.groups.contains(&key(LEADER)));
        fixture.reconcile(LEADER);
        assert_eq!(
            fixture.is_terminating(Kind::Pod, LEADER),
            is_removed,
            "{replicas} {has_other}"
        );
    }
}

#[test]
fn frozen_group_that_has_not_failed_gets_no_event() {
    let mut fixture = with_limit();
    fixture.annotate("x-0", annotation::FREEZE, "true");
    assert_eq!(fixture.reconcile("x-0").events(), Vec::<String>::new());
}
