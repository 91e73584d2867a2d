//! Pods that are stuck terminating. The grace period of a pod deleted at second 0 ends at second
//! 30.

use lws_api::names::EXHAUSTED_FINALIZER;
use lws_fixtures::key;
use lws_model::Kind;
use serde_json::json;

use super::fixture::{Fixture, time};
use super::node_loss::{due_at, one_pod_per_node, set_node};

fn deleted(pod: &str) -> Fixture {
    let policy = json!({"nodeLost": {"forceDeleteAfterSeconds": 0}});
    let mut fixture = one_pod_per_node(json!({"failurePolicy": policy}));
    fixture.terminate(Kind::Pod, pod);
    fixture
}

fn stuck_at(fixture: &Fixture, pod: &str) -> Option<i64> {
    let at = fixture
        .cache
        .stuck_at(fixture.cache.pod(&key(pod)).unwrap())?;
    Some(at.duration_since(time(0)).as_secs())
}

fn keep(fixture: &mut Fixture, pod: &str, finalizer: &str) {
    fixture.edit_pod(pod, json!({"metadata": {"finalizers": [finalizer]}}));
}

#[test]
fn lost_node_or_foreign_finalizer_after_the_exit_shortens_the_minute() {
    let mut fixture = deleted("x-0-1");
    keep(&mut fixture, "x-0-1", "example.com/job");
    assert_eq!(stuck_at(&fixture, "x-0"), None);
    assert_eq!(stuck_at(&fixture, "x-0-1"), Some(90));
    set_node(&mut fixture, "x-0-1", "Unknown", 10);
    assert_eq!(stuck_at(&fixture, "x-0-1"), Some(10));
    fixture.set_phase("x-0-1", "Failed");
    assert_eq!(stuck_at(&fixture, "x-0-1"), Some(0));
}

#[test]
fn exited_leader_is_stuck_only_with_all_of_its_workers() {
    let mut fixture = deleted("x-0");
    keep(&mut fixture, "x-0", "foregroundDeletion");
    fixture.edit_pod(
        "x-0",
        json!({"metadata": {"deletionGracePeriodSeconds": 0}}),
    );
    fixture.terminate(Kind::Pod, "x-0-1");
    assert_eq!(stuck_at(&fixture, "x-0"), None);
    fixture.now_seconds = 600;
    fixture.terminate(Kind::Pod, "x-0-2");
    assert_eq!(stuck_at(&fixture, "x-0"), Some(690));
    fixture.remove(Kind::Pod, "x-0-1");
    fixture.remove(Kind::Pod, "x-0-2");
    assert_eq!(stuck_at(&fixture, "x-0"), None);
}

#[test]
fn workers_of_a_stuck_leader_stop_and_it_is_not_force_deleted() {
    let mut fixture = deleted("x-0");
    assert_eq!(due_at(&mut fixture, 90), ["delete StatefulSet x-0"]);
    fixture.now_seconds = 10_000;
    assert!(fixture.reconcile("x-0").writes().is_empty());
}

#[test]
fn workers_of_an_overdue_leader_stay_if_their_deletion_is_unsafe_or_needless() {
    let guards: [fn(&mut Fixture); 6] = [
        |it| it.endanger_claims(),
        |it| {
            it.endanger_claims();
            it.terminate(Kind::LeaderWorkerSet, "x");
        },
        |it| keep(it, "x-0", "orphan"),
        |it| keep(it, "x-0", "foregroundDeletion"),
        |it| keep(it, "x-0", EXHAUSTED_FINALIZER),
        |it| {
            set_node(it, "x-0", "Unknown", 0);
            set_node(it, "x-0-1", "Unknown", 0);
        },
    ];
    for (row, guard) in guards.into_iter().enumerate() {
        let mut fixture = deleted("x-0");
        guard(&mut fixture);
        fixture.now_seconds = 1000;
        fixture.reconcile("x-0");
        assert!(!fixture.is_terminating(Kind::StatefulSet, "x-0"), "{row}");
    }
}
