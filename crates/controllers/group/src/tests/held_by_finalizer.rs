//! A finalizer of another program on a deleted worker StatefulSet.

use lws_api::names::{annotation, label};
use lws_fixtures::{controlled_by, deletes_only_if_unchanged};
use lws_model::Kind;
use lws_plan::{Intent, Propagation, Reason};
use serde_json::{Value, json};

use super::fixture::{Fixture, running_group};
use super::hash::{self, HOST, LEADER};

const OTHER: &str = "example.com/hold";

/// A group whose worker StatefulSet is terminating, with the finalizer [`OTHER`].
struct GroupHeldByFinalizer {
    fixture: Fixture,
    leader: &'static str,
    sts: &'static str,
}

/// Returns an Ordinal and a Hash group.
fn groups_held_by_finalizer() -> [GroupHeldByFinalizer; 2] {
    let groups = [
        (running_group(), "x-0", "x-0"),
        (hash::serving(json!({})), LEADER, HOST),
    ];
    groups.map(|(mut fixture, leader, sts)| {
        let index = sts.strip_prefix("x-").unwrap();
        let labels = json!({label::NAME: "x", label::GROUP_INDEX: index, label::GROUP_KEY: "k"});
        let patch = json!({
            "metadata": {"labels": labels, "finalizers": [OTHER]},
            "spec": {"selector": {"matchLabels": labels}},
        });
        fixture.edit(Kind::StatefulSet, sts, patch);
        fixture.terminate(Kind::StatefulSet, sts);
        GroupHeldByFinalizer {
            fixture,
            leader,
            sts,
        }
    })
}

impl GroupHeldByFinalizer {
    fn workers(&self) -> [String; 2] {
        [1, 2].map(|ordinal| format!("{}-{ordinal}", self.sts))
    }

    fn remove_leader(&mut self) {
        self.fixture.remove(Kind::Pod, self.leader);
    }

    fn remove_workers(&mut self) {
        for worker in self.workers() {
            self.fixture.remove(Kind::Pod, &worker);
        }
    }

    /// Leaves the leader as a foreground deletion does once its containers have exited.
    fn stop_leader(&mut self) {
        self.fixture.terminate(Kind::Pod, self.leader);
        self.edit_leader(
            json!({"finalizers": ["foregroundDeletion"], "deletionGracePeriodSeconds": 0}),
        );
    }

    fn edit_leader(&mut self, metadata: Value) {
        self.fixture
            .edit_pod(self.leader, json!({"metadata": metadata}));
    }

    fn edit_sts(&mut self, patch: Value) {
        self.fixture.edit(Kind::StatefulSet, self.sts, patch);
    }

    /// Returns the repeated deletions, and asserts that each requires an unchanged object.
    fn deletions(&mut self) -> Vec<(Kind, Propagation)> {
        let result = self.fixture.reconcile(self.leader);
        let mut deletions = Vec::new();
        for step in result.steps() {
            if let Intent::Delete { propagation, .. } = &step.intent
                && matches!(
                    step.reason,
                    Reason::OwnerHeldByFinalizer | Reason::Removal("worker_sts_held_by_finalizer")
                )
            {
                assert!(deletes_only_if_unchanged(step));
                deletions.push((step.intent.target().kind, *propagation));
            }
        }
        deletions
    }
}

const STOP_WORKERS: [(Kind, Propagation); 1] = [(Kind::StatefulSet, Propagation::Foreground)];

#[test]
fn workers_stop_once_their_leader_has_exited() {
    for mut group in groups_held_by_finalizer() {
        assert!(group.deletions().is_empty(), "the leader runs");
        group.fixture.terminate(Kind::Pod, group.leader);
        assert!(group.deletions().is_empty(), "the leader is terminating");
        group.stop_leader();
        assert_eq!(group.deletions(), STOP_WORKERS, "the leader has exited");
        group.remove_leader();
        assert_eq!(group.deletions(), STOP_WORKERS, "the leader is gone");
        group.fixture.remove(Kind::LeaderWorkerSet, "x");
        assert_eq!(group.deletions(), STOP_WORKERS, "the set is gone");
    }
}

#[test]
fn workers_of_a_previous_leader_stop() {
    let [mut group, _] = groups_held_by_finalizer();
    group.remove_leader();
    group.fixture.add_leader(0);
    assert_eq!(group.deletions(), STOP_WORKERS);
}

#[test]
fn only_a_worker_sts_that_nothing_but_another_program_keeps_is_deleted_again() {
    for metadata in [
        json!({"deletionTimestamp": null}),
        json!({"finalizers": null}),
        json!({"finalizers": [OTHER, "orphan"]}),
        json!({"finalizers": [OTHER, "foregroundDeletion"]}),
        json!({"ownerReferences": null}),
        controlled_by("Other", "other", "other"),
        json!({"labels": {label::GROUP_KEY: "other"}}),
    ] {
        for mut group in groups_held_by_finalizer() {
            group.remove_leader();
            group.edit_sts(json!({"metadata": metadata}));
            assert!(group.deletions().is_empty(), "{metadata}");
        }
    }
}

#[test]
fn worker_sts_is_not_deleted_again_for_terminating_or_orphaned_pods() {
    for mut group in groups_held_by_finalizer() {
        group.remove_leader();
        let [first, second] = group.workers();
        group.fixture.terminate(Kind::Pod, &first);
        assert_eq!(group.deletions(), STOP_WORKERS);
        group.fixture.set_owners(Kind::Pod, &second, &Value::Null);
        assert!(group.deletions().is_empty());
    }
}

#[test]
fn worker_sts_is_not_deleted_again_while_that_would_delete_claims() {
    let [mut group, _] = groups_held_by_finalizer();
    group.remove_leader();
    group.fixture.endanger_claims();
    let result = group.fixture.reconcile(group.leader);
    assert!(result.writes().is_empty());
    assert_eq!(result.requeue_seconds(), Some(1));
}

#[test]
fn exited_hash_leader_does_not_wait_for_a_worker_sts_without_pods() {
    let [mut ordinal, mut hash] = groups_held_by_finalizer();
    for group in [&mut ordinal, &mut hash] {
        group.stop_leader();
        for worker in group.workers() {
            group.fixture.terminate(Kind::Pod, &worker);
        }
        assert!(group.deletions().is_empty(), "the workers remain");
        group.remove_workers();
    }
    assert!(ordinal.deletions().is_empty());
    assert_eq!(hash.deletions(), [(Kind::Pod, Propagation::Background)]);
}

#[test]
fn hash_leader_is_not_deleted_again_while_it_has_another_reason_to_remain() {
    let changes: [fn(&mut GroupHeldByFinalizer); 5] = [
        |group| group.edit_leader(json!({"deletionGracePeriodSeconds": 30})),
        |group| group.edit_leader(json!({"finalizers": ["orphan"]})),
        |group| {
            group
                .edit_leader(json!({"annotations": {annotation::RESTART_BUDGET_EXHAUSTED: "true"}}))
        },
        |group| group.edit_sts(json!({"metadata": {"finalizers": [OTHER, "foregroundDeletion"]}})),
        |group| group.fixture.terminate(Kind::LeaderWorkerSet, "x"),
    ];
    for (index, change) in changes.into_iter().enumerate() {
        let [_, mut group] = groups_held_by_finalizer();
        group.stop_leader();
        group.remove_workers();
        change(&mut group);
        assert!(group.deletions().is_empty(), "change {index}");
    }
}
