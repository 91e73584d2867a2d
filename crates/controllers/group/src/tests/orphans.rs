//! Deletions with `--cascade=orphan`.

use lws_api::names::annotation;
use lws_fixtures::{deletes_only_if_unchanged, format_step};
use lws_model::Kind;
use lws_plan::{Intent, Step};
use serde_json::{Value, json};

use super::fixture::Fixture;
use super::hash;
use super::node_loss::set_node;

/// A running group with `podTerminationPolicy: Parallel`.
struct ParallelGroup {
    fixture: Fixture,
    leader: &'static str,
    worker_sts: &'static str,
    leader_workload: Kind,
}

/// Returns a group of each identity.
fn parallel_groups() -> [ParallelGroup; 2] {
    let spec = || json!({"podTerminationPolicy": "Parallel"});
    let ordinal = ParallelGroup {
        fixture: Fixture::running(spec()),
        leader: "x-0",
        worker_sts: "x-0",
        leader_workload: Kind::StatefulSet,
    };
    let hash = ParallelGroup {
        fixture: hash::serving(spec()),
        leader: hash::LEADER,
        worker_sts: hash::HOST,
        leader_workload: Kind::Deployment,
    };
    [ordinal, hash].map(|mut group| {
        let key = annotation::POD_TERMINATION_POLICY;
        group.fixture.annotate(group.leader, key, "Parallel");
        group.fixture.reconcile(group.leader);
        group
    })
}

impl ParallelGroup {
    fn start_orphaning(&mut self, kind: Kind, name: &str) {
        self.fixture.terminate(kind, name);
        self.set_finalizers(kind, name, json!(["orphan"]));
    }

    fn set_finalizers(&mut self, kind: Kind, name: &str, finalizers: Value) {
        let patch = json!({"metadata": {"finalizers": finalizers}});
        self.fixture.edit(kind, name, patch);
    }

    fn deletions(&mut self) -> Vec<Step> {
        let mut steps = self.fixture.reconcile(self.leader).steps().to_vec();
        steps.retain(|step| matches!(step.intent, Intent::Delete { .. }));
        steps
    }

    #[track_caller]
    fn assert_deletes_nothing(&mut self, moment: &str) {
        let deletions: Vec<_> = self.deletions().iter().map(format_step).collect();
        assert!(deletions.is_empty(), "{moment}: {deletions:?}");
    }
}

#[test]
fn no_stage_of_an_orphaning_deletion_deletes_a_dependent() {
    for link in 0..4 {
        for mut group in parallel_groups() {
            let worker = format!("{}-1", group.worker_sts);
            let chain = [
                (Kind::LeaderWorkerSet, "x"),
                (group.leader_workload, "x"),
                (Kind::Pod, group.leader),
                (Kind::StatefulSet, group.worker_sts),
                (Kind::Pod, worker.as_str()),
            ];
            let ((kind, name), (dependent_kind, dependent)) = (chain[link], chain[link + 1]);

            group.start_orphaning(kind, name);
            group.assert_deletes_nothing(&format!("{kind:?} {name} is orphaning"));
            // The leader of a Deployment keeps its ReplicaSet.
            if kind != Kind::Deployment {
                let fixture = &mut group.fixture;
                fixture.set_owners(dependent_kind, dependent, &Value::Null);
            }
            group.assert_deletes_nothing(&format!("{kind:?} {name} has no dependents"));
            group.set_finalizers(kind, name, Value::Null);
            group.assert_deletes_nothing(&format!("{kind:?} {name} has no finalizer"));
            group.fixture.remove(kind, name);
            group.assert_deletes_nothing(&format!("{kind:?} {name} is gone"));
        }
    }
}

#[test]
fn orphaning_leader_keeps_its_workers_after_the_lws_is_gone() {
    for mut group in parallel_groups() {
        group.fixture.remove(Kind::LeaderWorkerSet, "x");
        group.start_orphaning(Kind::Pod, group.leader);
        group.assert_deletes_nothing(group.leader);
    }
}

#[test]
fn orphaning_leader_on_a_lost_node_keeps_its_workers() {
    for mut group in parallel_groups() {
        for (node, ready) in [("n", "Unknown"), ("a", "True"), ("b", "True")] {
            set_node(&mut group.fixture, node, ready, 0);
        }
        group.start_orphaning(Kind::Pod, group.leader);
        group.fixture.now_seconds = 1000;
        group.assert_deletes_nothing(group.leader);
    }
}

/// The leader has lost its `orphan` finalizer, but the cached StatefulSet still shows its owner.
#[test]
fn worker_sts_that_was_orphaned_since_it_was_cached_is_not_deleted() {
    for mut group in parallel_groups() {
        group.fixture.terminate(Kind::Pod, group.leader);
        let deletions = group.deletions();
        assert_eq!(deletions.len(), 1);
        assert!(deletes_only_if_unchanged(&deletions[0]));
    }
}
