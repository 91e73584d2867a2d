//! Parallel termination and the replacement scheduling gate.

use lws_api::names::{REPLACEMENT_GATE, annotation};
use serde_json::json;

use super::fixture::{World, assert_nothing, owner};
use crate::model::Kind;
use crate::plan::{Intent, Propagation, Why};

fn group(policy: &str) -> World {
    let mut world = World::new(json!({"podTerminationPolicy": policy}));
    world.group(0);
    world
}

fn hint(world: &mut World, value: &str) {
    world.annotate("x-0", annotation::POD_TERMINATION_POLICY, value);
}

#[test]
fn parallel_policy_deletes_the_workers_of_a_terminating_leader() {
    let mut world = group("Parallel");
    assert_nothing(&world.run("x-0"));
    world.delete(Kind::Pod, "x-0");
    let done = world.run("x-0");
    assert_eq!(done.writes(), ["delete StatefulSet x-0"]);
    let step = &done.plan.plan.steps[0];
    let Intent::Delete {
        uid, propagation, ..
    } = &step.intent
    else {
        panic!("expected a delete")
    };
    assert_eq!(
        (uid.as_str(), *propagation, step.why),
        (
            "workers of x-0#1",
            Propagation::Foreground,
            Why::ParallelTermination
        )
    );
    assert_nothing(&world.run("x-0"));
}

#[test]
fn default_policy_leaves_workers_to_the_garbage_collector() {
    let mut world = group("Default");
    hint(&mut world, "Parallel");
    world.delete(Kind::Pod, "x-0");
    assert_nothing(&world.run("x-0"));
}

#[test]
fn sts_of_another_leader_is_not_deleted() {
    let mut world = group("Parallel");
    world.edit(
        Kind::StatefulSet,
        "x-0",
        json!({"metadata": {"ownerReferences": owner("Pod", "x-0", "another")}}),
    );
    world.delete(Kind::Pod, "x-0");
    assert_nothing(&world.run("x-0"));
}

#[test]
fn leader_annotation_applies_once_the_lws_is_gone() {
    for (value, parallel) in [("Parallel", true), ("Default", false), ("", false)] {
        let mut world = group("Default");
        hint(&mut world, value);
        world.delete(Kind::Pod, "x-0");
        world.gone(Kind::LeaderWorkerSet, "x");
        assert_eq!(
            world.run("x-0").writes().len(),
            usize::from(parallel),
            "{value}"
        );
    }
}

#[test]
fn spec_or_annotation_applies_while_the_lws_terminates() {
    for (policy, value, parallel) in [
        ("Parallel", "", true),
        ("Default", "Parallel", true),
        ("Parallel", "Parallel", true),
        ("Default", "", false),
    ] {
        let mut world = group(policy);
        hint(&mut world, value);
        world.delete(Kind::LeaderWorkerSet, "x");
        assert_nothing(&world.run("x-0"));
        world.delete(Kind::Pod, "x-0");
        assert_eq!(
            world.run("x-0").writes().len(),
            usize::from(parallel),
            "{policy} {value}"
        );
    }
}

#[test]
fn parallel_policy_skips_exhausted_groups() {
    let mut world = group("Parallel");
    world.annotate("x-0", annotation::RESTART_BUDGET_EXHAUSTED, "true");
    world.delete(Kind::Pod, "x-0");
    assert_nothing(&world.run("x-0"));
    hint(&mut world, "Parallel");
    world.gone(Kind::LeaderWorkerSet, "x");
    assert_nothing(&world.run("x-0"));
}

fn gated() -> World {
    let mut world = World::new(json!({"replicas": 3}));
    world.group(0);
    world.leader(2, "r", 3);
    world.edit_pod("x-2", json!({"spec": {"nodeName": null, "schedulingGates": [{"name": "theirs"}, {"name": REPLACEMENT_GATE}]}}));
    world
}

#[test]
fn gate_is_removed_when_the_index_is_free() {
    let mut world = gated();
    world.delete(Kind::Pod, "x-0");
    let done = world.run("x-2");
    assert_eq!(
        done.writes(),
        ["patch Pod x-2", "create StatefulSet x-2"],
        "groups of other indexes do not matter"
    );
    assert_eq!(
        done.events()[0],
        "GroupReplacementAdmitted: Leader pod x-2 admitted for scheduling"
    );
    assert_eq!(
        world.pod("x-2")["spec"]["schedulingGates"],
        json!([{"name": "theirs"}])
    );
    assert!(done.version_checks()[0]);
}

#[test]
fn gate_stays_while_the_old_group_terminates() {
    let mut world = gated();
    world.worker_set(2);
    world.worker(2, 1, "r", 3);
    world.edit_pod(
        "x-2-1",
        json!({"metadata": {"ownerReferences": owner("StatefulSet", "x-2", "older")}}),
    );
    world.delete(Kind::Pod, "x-2-1");
    world.second += 2;
    world.gone(Kind::StatefulSet, "x-2");
    let done = world.run("x-2");
    assert_eq!(done.writes(), Vec::<String>::new());
    assert_eq!(
        done.events(),
        [
            "GroupReplacementDeferred: Leader pod x-2 waits for 1 terminating group(s) to be removed before scheduling"
        ]
    );
    assert_eq!(done.wake_seconds(), Some(10));
    world.gone(Kind::Pod, "x-2-1");
    assert_eq!(
        world.run("x-2").writes(),
        ["patch Pod x-2", "create StatefulSet x-2"]
    );
}

/// The old worker has the group's index, but a name that no new worker needs.
#[test]
fn gated_leader_gets_only_its_service() {
    let mut world = World::new(json!({"networkConfig": {"subdomainPolicy": "UniquePerReplica"}}));
    world.leader(0, "r", 3);
    world.edit_pod(
        "x-0",
        json!({"spec": {"subdomain": "x-0", "schedulingGates": [{"name": REPLACEMENT_GATE}]}}),
    );
    world.worker_set(0);
    world.worker(0, 7, "r", 8);
    world.second += 2;
    world.gone(Kind::StatefulSet, "x-0");
    assert_eq!(world.run("x-0").writes(), ["create Service x-0"]);
    assert_eq!(world.run("x-0").wake_seconds(), Some(10));
    world.gone(Kind::Pod, "x-0-7");
    assert_eq!(
        world.run("x-0").writes(),
        ["patch Pod x-0", "create StatefulSet x-0"]
    );
}

#[test]
fn retained_group_does_not_gate_other_indexes() {
    let mut world = gated();
    world.annotate("x-0", annotation::RESTART_BUDGET_EXHAUSTED, "true");
    world.delete(Kind::Pod, "x-0");
    assert_eq!(
        world.run("x-2").writes(),
        ["patch Pod x-2", "create StatefulSet x-2"]
    );
}

#[test]
fn gate_does_not_wait_for_workers_that_nothing_deletes() {
    for (kind, name) in [(Kind::Pod, "x-2-1"), (Kind::StatefulSet, "x-2")] {
        let mut world = gated();
        world.worker_set(2);
        world.worker(2, 1, "r", 3);
        world.edit(kind, name, json!({"metadata": {"ownerReferences": null}}));
        world.run("x-2");
        assert_eq!(
            world.pod("x-2")["spec"]["schedulingGates"],
            json!([{"name": "theirs"}])
        );
    }
}
