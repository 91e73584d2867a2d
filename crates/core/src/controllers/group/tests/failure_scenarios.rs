//! Failure handling across several reconciles, including the restart backoff.

use lws_api::names::annotation;
use serde_json::{Value, json};

use super::fixture::{World, assert_nothing};
use crate::model::Kind;

fn template(template: Value) -> World {
    World::new(json!({"leaderWorkerTemplate": template}))
}

/// Replaces a group with a new, running one.
fn restarted_group(world: &mut World, index: u32) {
    world.end_group(index);
    world.leader(index, "r", 3);
    let leader = format!("x-{index}");
    assert_eq!(
        world.run(&leader).writes(),
        [format!("create StatefulSet {leader}")]
    );
    for ordinal in [1, 2] {
        world.worker(index, ordinal, "r", 3);
    }
}

#[test]
fn deleted_worker_recreates_its_group_once() {
    let mut world = template(json!({}));
    world.group(0);
    world.group(1);
    world.delete(Kind::Pod, "x-0-1");
    let done = world.run("x-0");
    assert_eq!(
        done.events(),
        [
            "RecreateGroup: Worker pod x-0-1 failed, deleted leader pod x-0 to recreate group 0: Deleted on node n"
        ]
    );
    assert!(world.is_terminating(Kind::Pod, "x-0"));
    world.delete(Kind::StatefulSet, "x-0");
    world.delete(Kind::Pod, "x-0-2");
    world.gone(Kind::Pod, "x-0-1");
    assert_nothing(&world.run("x-0"));
    assert_eq!(
        world.snapshot("x-0").tombstones,
        [],
        "tombstones are dropped while the leader is terminating"
    );
    restarted_group(&mut world, 0);
    assert_nothing(&world.run("x-0"));
    assert_nothing(&world.run("x-1"));
}

#[test]
fn deleting_the_leader_is_not_a_failure() {
    for policy in ["Default", "Parallel"] {
        let mut world = World::new(json!({"podTerminationPolicy": policy}));
        world.group(0);
        world.delete(Kind::Pod, "x-0");
        let done = world.run("x-0");
        assert_eq!(done.events(), Vec::<String>::new());
        assert_eq!(done.writes().len(), usize::from(policy == "Parallel"));
        // The leader is replaced before its workers are garbage collected.
        world.gone(Kind::Pod, "x-0");
        world.leader(0, "r", 3);
        world.delete(Kind::StatefulSet, "x-0");
        for worker in ["x-0-1", "x-0-2"] {
            world.delete(Kind::Pod, worker);
        }
        let done = world.run("x-0");
        assert_nothing(&done);
        assert_eq!(done.wake_seconds(), Some(1));
        world.gone(Kind::StatefulSet, "x-0");
        world.gone(Kind::Pod, "x-0-1");
        assert_nothing(&world.run("x-0"));
        world.gone(Kind::Pod, "x-0-2");
        assert_eq!(world.run("x-0").writes(), ["create StatefulSet x-0"]);
    }
}

#[test]
fn old_workers_do_not_fail_a_group_during_a_rollout() {
    let mut world = template(json!({}));
    world.group(1);
    world.revision("r2", 2);
    world.leader_set(2, "r2");
    world.delete(Kind::Pod, "x-1");
    assert_nothing(&world.run("x-1"));
    world.gone(Kind::Pod, "x-1");
    world.leader(1, "r2", 3);
    world.delete(Kind::Pod, "x-1-1");
    world.restart("x-1-2");
    assert_nothing(&world.run("x-1"));
    world.gone(Kind::Pod, "x-1-1");
    assert_nothing(&world.run("x-1"));
}

#[test]
fn budget_is_exhausted_and_reset_by_recovery() {
    let mut world = template(json!({"maxGroupRestarts": 2}));
    world.group(0);
    for count in [1, 2] {
        world.restart("x-0-1");
        assert_eq!(
            world.run("x-0").writes(),
            ["patch LeaderWorkerSet x", "delete Pod x-0"]
        );
        assert_eq!(world.counts(), json!(format!(r#"{{"r/0":{count}}}"#)));
        restarted_group(&mut world, 0);
    }
    world.restart("x-0-1");
    let done = world.run("x-0");
    assert_eq!(
        done.writes(),
        [
            "patch Pod x-0",
            "patch Pod x-0-1",
            "patch Pod x-0-2",
            "delete Pod x-0"
        ]
    );
    assert_eq!(done.events().len(), 1);
    world.edit_spec(json!({"leaderWorkerTemplate": {"maxGroupRestarts": 5}}));
    assert_nothing(&world.run("x-0"));
    assert_eq!(world.counts(), json!(r#"{"r/0":2}"#));
    world.annotate("x-0", annotation::RECOVER, "true");
    world.run("x-0");
    assert_eq!(world.counts(), Value::Null);
    assert_eq!(world.pod("x-0")["metadata"]["finalizers"], json!([]));
    restarted_group(&mut world, 0);
    world.restart("x-0-1");
    assert_eq!(
        world.run("x-0").writes(),
        ["patch LeaderWorkerSet x", "delete Pod x-0"]
    );
    assert_eq!(world.counts(), json!(r#"{"r/0":1}"#));
}

#[test]
fn crash_loop_doubles_the_backoff() {
    let mut world = template(json!({"restartBackoff": {}}));
    world.group(0);
    for (count, failed, delay, recreated) in [
        (0, 2, 10, 10),
        (1, 15, 20, 33),
        (2, 38, 40, 76),
        (3, 81, 80, 159),
        (4, 164, 160, 322),
        (5, 327, 300, 625),
    ] {
        world.second = failed;
        world.restart("x-0-1");
        let done = world.run("x-0");
        let wait = recreated - failed;
        let text = format!(
            "GroupRestartBackoff: Pod x-0-1 failed; recreation of group 0 waits {wait}s (restart backoff, {count} recreations so far): \
             container c exited with code 137 (OOMKilled), restart count 1"
        );
        assert_eq!(
            (done.events(), done.writes()),
            (vec![text], vec!["patch Pod x-0".to_owned()]),
            "delay {delay}"
        );
        assert_eq!(done.wake_seconds(), u64::try_from(wait).ok());
        world.second = recreated;
        let done = world.run("x-0");
        assert_eq!(
            done.events(),
            [
                "RecreateGroup: Worker pod x-0 failed, deleted leader pod x-0 to recreate group 0: restart backoff ended"
            ]
        );
        world.second = recreated + 3;
        restarted_group(&mut world, 0);
    }
    world.second = 2000;
    world.restart("x-0-1");
    let done = world.run("x-0");
    assert_eq!(done.writes(), ["patch LeaderWorkerSet x", "delete Pod x-0"]);
    assert_eq!(world.counts(), json!(r#"{"r/0":7}"#));
}

#[test]
fn exhausted_budget_takes_precedence_over_backoff() {
    let mut world = template(json!({"maxGroupRestarts": 1, "restartBackoff": {}}));
    world.group(0);
    world.second = 2;
    world.restart("x-0-1");
    assert_eq!(world.run("x-0").wake_seconds(), Some(8));
    world.second = 10;
    world.run("x-0");
    assert_eq!(world.counts(), json!(r#"{"r/0":1}"#));
    world.second = 13;
    restarted_group(&mut world, 0);
    world.second = 15;
    world.restart("x-0-1");
    let done = world.run("x-0");
    assert!(done.events()[0].starts_with("ReplicaRestartBudgetExceeded"));
    assert_eq!(done.wake_seconds(), None);
}

#[test]
fn backoff_continues_without_the_tombstone() {
    for (back, wait) in [(7, Some(3)), (60, None)] {
        let mut world = template(json!({"restartBackoff": {}}));
        world.group(0);
        world.second = 2;
        world.gone(Kind::Pod, "x-0-1");
        assert_eq!(world.run("x-0").events().len(), 1);
        world.worker(0, 1, "r", 3);
        world.second = back;
        let done = world.run("x-0");
        assert_eq!(done.wake_seconds(), wait);
        if wait.is_some() {
            assert_nothing(&done);
            world.second = 10;
            assert_eq!(
                world.run("x-0").writes(),
                ["patch LeaderWorkerSet x", "delete Pod x-0"]
            );
        } else {
            assert_eq!(done.writes(), ["patch LeaderWorkerSet x", "delete Pod x-0"]);
        }
    }
}

#[test]
fn backoff_emits_one_event_and_always_ends_in_recreation() {
    let mut world = template(json!({"restartBackoff": {}}));
    world.group(0);
    world.second = 2;
    world.restart("x-0-1");
    assert_eq!(world.run("x-0").events().len(), 1);
    world.restart("x-0-2");
    world.second = 5;
    let done = world.run("x-0");
    assert_nothing(&done);
    assert_eq!(done.wake_seconds(), Some(5));
    for worker in ["x-0-1", "x-0-2"] {
        world.edit_pod(worker, json!({"status": {"containerStatuses": []}}));
    }
    world.second = 10;
    assert_eq!(world.run("x-0").writes().len(), 2);
}

#[test]
fn pending_recreation_follows_the_backoff_settings_and_policy() {
    let pending = |mut world: World| {
        world.group(0);
        world.annotate("x-0", annotation::GROUP_RECREATE_PENDING, "true");
        world
    };
    let mut world = pending(template(json!({"restartBackoff": {"baseSeconds": 100}})));
    assert_eq!(world.run("x-0").wake_seconds(), Some(100));
    world.edit_spec(json!({"leaderWorkerTemplate": {"restartBackoff": {"baseSeconds": 50}}}));
    assert_eq!(world.run("x-0").wake_seconds(), Some(50));
    world.edit_spec(json!({"leaderWorkerTemplate": {"restartBackoff": null}}));
    assert_eq!(world.run("x-0").writes(), ["delete Pod x-0"]);

    let mut world = pending(template(json!({"restartPolicy": "None"})));
    assert_nothing(&world.run("x-0"));
}

#[test]
fn pending_worker_does_not_postpone_a_marked_group() {
    let mut world =
        template(json!({"restartPolicy": "RecreateGroupAfterStart", "restartBackoff": {}}));
    world.group(0);
    world.annotate("x-0", annotation::GROUP_RECREATE_PENDING, "true");
    world.edit_pod("x-0-1", json!({"status": {"phase": "Pending"}}));
    world.second = 10;
    assert_eq!(world.run("x-0").writes().len(), 2);
}

#[test]
fn scale_down_terminates_workers_in_parallel() {
    let mut world = World::new(json!({"podTerminationPolicy": "Parallel"}));
    world.group(1);
    world.leader_set(1, "r");
    world.delete(Kind::Pod, "x-1");
    assert_eq!(world.run("x-1").writes(), ["delete StatefulSet x-1"]);
    assert!(world.is_terminating(Kind::StatefulSet, "x-1"));
}

#[test]
fn exhausted_group_is_released_when_the_partition_reaches_it() {
    for (index, partition, released) in [
        (1, 2, false),
        (1, 1, true),
        (0, 2, false),
        (0, 1, false),
        (0, 0, true),
    ] {
        let mut world = template(json!({"maxGroupRestarts": 0}));
        world.group(index);
        world.restart(&format!("x-{index}-1"));
        world.run(&format!("x-{index}"));
        world.leader_set(2, "r2");
        world.edit(
            Kind::StatefulSet,
            "x",
            json!({"spec": {"updateStrategy": {"rollingUpdate": {"partition": partition}}}}),
        );
        assert_eq!(
            world.run(&format!("x-{index}")).writes().len(),
            if released { 3 } else { 0 },
            "{index} {partition}"
        );
    }
}

#[test]
fn backoff_marker_holds_the_time_and_any_value_counts() {
    let marker = annotation::GROUP_RECREATE_PENDING;
    let mut world = template(json!({"restartBackoff": {}}));
    world.group(0);
    for (value, recreated) in [("2026-10-16T08:00:00Z", true), ("true", true), ("", false)] {
        let mut world = world.clone();
        world.edit_pod("x-0", json!({"metadata": {"annotations": {marker: value}}}));
        world.second = 10;
        world.run("x-0");
        assert_eq!(world.is_terminating(Kind::Pod, "x-0"), recreated, "{value}");
    }
    world.restart("x-0-1");
    world.run("x-0");
    assert_eq!(
        world.pod("x-0")["metadata"]["annotations"][marker],
        "2027-01-15T08:00:00Z"
    );
}
