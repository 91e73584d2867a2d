//! Recording the workers of a group, and detecting their loss without a tombstone.

use lws_api::names::annotation::WORKER_UIDS;
use serde_json::{Value, json};

use super::fixture::{World, key};
use crate::model::Kind;

const ON_RESTART: &str = "RecreateGroupOnPodRestart";
const AFTER_START: &str = "RecreateGroupAfterStart";
/// The record of the worker UIDs `b` and `a`.
const RECORD: &str = "r|sha256:1eb7c54d52831bbfe8942af0b1c56b7409523a59ed6ca99c1174fef7eb32c1b5:2";

fn group(policy: &str) -> World {
    let mut world = World::new(json!({"leaderWorkerTemplate": {"restartPolicy": policy}}));
    world.group(0);
    world.edit_pod("x-0-1", json!({"metadata": {"uid": "b"}}));
    world.edit_pod("x-0-2", json!({"metadata": {"uid": "a"}}));
    restart_manager(&mut world);
    world
}

fn restart_manager(world: &mut World) {
    for tombstone in world.snapshot("x-0").tombstones {
        world.cache.handled(&key("x-0"), &tombstone.pod.meta.uid);
    }
}

fn record(world: &World) -> Value {
    world.pod("x-0")["metadata"]["annotations"][WORKER_UIDS].clone()
}

#[test]
fn complete_group_is_recorded_once() {
    let started = json!(format!("{RECORD}:started"));
    for (policy, phase, expected) in [
        (ON_RESTART, "Running", &started),
        (ON_RESTART, "Pending", &json!(RECORD)),
        (AFTER_START, "Running", &started),
        (AFTER_START, "Pending", &Value::Null),
        ("None", "Running", &Value::Null),
    ] {
        let mut world = group(policy);
        world.edit_pod("x-0-1", json!({"status": {"phase": phase}}));
        world.run("x-0");
        assert_eq!(&record(&world), expected, "{policy} {phase}");
        assert!(world.run("x-0").plan.plan.is_idle());
    }
}

#[test]
fn incomplete_group_is_not_recorded() {
    let mut world = group(ON_RESTART);
    world.gone(Kind::Pod, "x-0-1");
    restart_manager(&mut world);
    assert!(world.run("x-0").plan.plan.is_idle());
}

#[test]
fn missing_or_replaced_worker_is_a_counted_failure() {
    for policy in [ON_RESTART, AFTER_START] {
        for replaced in [false, true] {
            let mut world = group(policy);
            world.edit_spec(json!({"leaderWorkerTemplate": {"maxGroupRestarts": 1}}));
            world.run("x-0");
            world.gone(Kind::Pod, "x-0-1");
            if replaced {
                world.worker(0, 1, "r", 3);
                world.edit_pod("x-0-1", json!({"status": {"phase": "Pending"}}));
            }
            restart_manager(&mut world);
            assert_eq!(
                world.run("x-0").writes(),
                ["patch LeaderWorkerSet x", "delete Pod x-0"]
            );
        }
    }
}

#[test]
fn orphaned_workers_are_not_lost() {
    let mut world = group(ON_RESTART);
    world.run("x-0");
    world.edit_pod("x-0-1", json!({"metadata": {"ownerReferences": null}}));
    world.gone(Kind::StatefulSet, "x-0");
    world.run("x-0");
    assert!(!world.is_terminating(Kind::Pod, "x-0"));
}

#[test]
fn unusable_record_is_replaced() {
    for value in [
        "r|sha256:abc:2".to_owned(),
        format!("other-{RECORD}"),
        format!("{RECORD}:stopped"),
        RECORD.replace(":2", ":0"),
    ] {
        let mut world = group(ON_RESTART);
        world.run("x-0");
        let valid = record(&world);
        world.edit_pod(
            "x-0",
            json!({"metadata": {"annotations": {WORKER_UIDS: value}}}),
        );
        world.run("x-0");
        assert_eq!(record(&world), valid);
    }
}

#[test]
fn group_restored_from_a_backup_is_recorded_again_without_failing() {
    let mut world = group(ON_RESTART);
    world.edit_spec(json!({"leaderWorkerTemplate": {"maxGroupRestarts": 0}}));
    world.run("x-0");
    let annotations = world.pod("x-0")["metadata"]["annotations"].clone();
    world.end_group(0);
    world.group(0);
    world.edit_pod("x-0", json!({"metadata": {"annotations": annotations}}));
    world.run("x-0");
    assert!(!world.is_terminating(Kind::Pod, "x-0"));
    assert_ne!(record(&world), annotations[WORKER_UIDS]);
    assert!(world.run("x-0").plan.plan.is_idle());
}
