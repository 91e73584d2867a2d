//! Detection of the failures that recreate a group.

use lws_api::names::{annotation, label};
use serde_json::{Value, json};

use super::fixture::{Done, World, assert_nothing, owner, restarted, uids};
use crate::model::{Kind, Uid};
use crate::plan::{Intent, Propagation};

const PENDING: &str = "Pending";

fn policy(policy: &str) -> Value {
    json!({"leaderWorkerTemplate": {"restartPolicy": policy}})
}

fn on_pod_restart() -> World {
    let mut world = World::new(json!({}));
    world.group(0);
    world
}

fn after_start() -> World {
    let mut world = World::new(policy("RecreateGroupAfterStart"));
    world.group(0);
    world
}

/// Asserts that group 0 is recreated because of `pod`.
#[track_caller]
fn assert_recreated(done: &Done, pod: &str) {
    assert_eq!(done.writes(), ["delete Pod x-0"]);
    let events = done.events();
    assert_eq!(events.len(), 1, "{events:?}");
    let expected = format!(
        "RecreateGroup: Worker pod {pod} failed, deleted leader pod x-0 to recreate group 0: "
    );
    assert!(events[0].starts_with(&expected), "{events:?}");
}

#[test]
fn terminating_worker_deletes_the_leader_in_the_foreground() {
    let mut world = on_pod_restart();
    world.delete(Kind::Pod, "x-0-1");
    let done = world.run("x-0");
    assert_recreated(&done, "x-0-1");
    let Intent::Delete {
        uid, propagation, ..
    } = &done.plan.plan.steps[0].intent
    else {
        panic!("expected a delete")
    };
    assert_eq!(
        (uid.as_str(), *propagation),
        ("x-0#1", Propagation::Foreground)
    );
}

#[test]
fn default_policy_does_not_wait_for_pending_workers() {
    let mut world = on_pod_restart();
    world.edit_pod("x-0-2", json!({"status": {"phase": PENDING}}));
    world.restart("x-0-1");
    assert_recreated(&world.run("x-0"), "x-0-1");
}

#[test]
fn after_start_waits_for_a_pending_worker() {
    let mut world = after_start();
    world.edit_pod("x-0-2", json!({"status": {"phase": PENDING}}));
    world.restart("x-0-1");
    let done = world.run("x-0");
    assert_nothing(&done);
    assert_eq!(done.wake_seconds(), Some(10));
    world.edit_pod("x-0-2", json!({"status": {"phase": "Running"}}));
    assert_recreated(&world.run("x-0"), "x-0-1");
}

#[test]
fn after_start_counts_a_terminating_worker_as_present() {
    let mut world = after_start();
    world.delete(Kind::Pod, "x-0-1");
    assert_recreated(&world.run("x-0"), "x-0-1");
}

#[test]
fn after_start_counts_a_deleted_worker_unless_it_was_replaced() {
    let mut world = after_start();
    world.gone(Kind::Pod, "x-0-1");
    assert_recreated(&world.clone().run("x-0"), "x-0-1");
    world.worker(0, 1, "r", 3);
    world.edit_pod("x-0-1", json!({"status": {"phase": PENDING}}));
    let done = world.run("x-0");
    assert_nothing(&done);
    assert_eq!(done.wake_seconds(), None, "the failed pod is gone");
    assert_eq!(world.snapshot("x-0").tombstones, []);
}

#[test]
fn after_start_ignores_pending_pods_of_another_leader_or_revision() {
    for metadata in [
        json!({"ownerReferences": owner("StatefulSet", "x-0", "older")}),
        json!({"labels": {label::REVISION: "older"}}),
    ] {
        let mut world = after_start();
        world.worker(0, 3, "r", 4);
        world.edit_pod(
            "x-0-3",
            json!({"metadata": metadata, "status": {"phase": PENDING}}),
        );
        world.restart("x-0-1");
        assert_recreated(&world.run("x-0"), "x-0-1");
    }
}

#[test]
fn skipped_recreation_warns_of_an_unschedulable_member() {
    let warning = "GroupUnschedulable: Group 0 is not recreated until all its pods have started, \
                   and pod x-0-2 is unschedulable";
    for (reason, events) in [
        ("Unschedulable", vec![warning]),
        ("SchedulerError", vec![warning]),
        ("SchedulingGated", vec![]),
    ] {
        let mut world = after_start();
        let conditions = json!([{"type": "PodScheduled", "status": "False", "reason": reason}]);
        world.edit_pod(
            "x-0-2",
            json!({"status": {"phase": PENDING, "conditions": conditions}}),
        );
        assert_nothing(&world.run("x-0"));
        world.restart("x-0-1");
        assert_eq!(world.run("x-0").events(), events, "{reason}");
    }
}

#[test]
fn annotation_with_any_value_enables_after_start() {
    for value in ["true", "false", ""] {
        let mut world = on_pod_restart();
        world.edit(
            Kind::LeaderWorkerSet,
            "x",
            json!({"metadata": {"annotations": {annotation::RECREATE_AFTER_START: value}}}),
        );
        world.edit_pod("x-0-2", json!({"status": {"phase": PENDING}}));
        world.restart("x-0-1");
        let done = world.run("x-0");
        assert_nothing(&done);
        assert_eq!(done.wake_seconds(), Some(10), "{value:?}");
    }
}

#[test]
fn after_start_uses_the_size_of_the_group() {
    let mut world = World::new(
        json!({"leaderWorkerTemplate": {"restartPolicy": "RecreateGroupAfterStart", "size": 4}}),
    );
    world.group_of(0, "r", 4);
    world.edit_spec(json!({"leaderWorkerTemplate": {"size": 2}}));
    world.delete(Kind::Pod, "x-0-3");
    assert_recreated(&world.run("x-0"), "x-0-3");
}

#[test]
fn malformed_size_annotation_falls_back_to_the_revision() {
    let mut world = after_start();
    world.annotate("x-0-1", annotation::SIZE, "many");
    world.restart("x-0-1");
    assert_recreated(&world.run("x-0"), "x-0-1");
}

#[test]
fn worker_of_another_revision_is_ignored() {
    let mut world = on_pod_restart();
    world.revision("r2", 2);
    world.edit_pod(
        "x-0",
        json!({"metadata": {"labels": {label::REVISION: "r2"}}}),
    );
    world.delete(Kind::Pod, "x-0-1");
    assert_nothing(&world.run("x-0"));
}

#[test]
fn worker_of_the_previous_leader_is_ignored() {
    let mut world = on_pod_restart();
    world.delete(Kind::StatefulSet, "x-0");
    world.delete(Kind::Pod, "x-0-1");
    world.leader(0, "r", 3);
    let done = world.run("x-0");
    assert_nothing(&done);
    assert_eq!(
        done.wake_seconds(),
        Some(1),
        "the old worker StatefulSet still exists"
    );
}

#[test]
fn failures_are_ignored_while_the_leader_terminates() {
    let mut world = on_pod_restart();
    world.delete(Kind::Pod, "x-0");
    assert_nothing(&world.run("x-0"));
    world.delete(Kind::Pod, "x-0-1");
    world.restart("x-0-2");
    assert_nothing(&world.run("x-0"));
}

#[test]
fn leader_restart_recreates_a_single_pod_group() {
    let mut world = World::new(json!({"leaderWorkerTemplate": {"size": 1}}));
    world.group_of(0, "r", 1);
    world.restart("x-0");
    assert_recreated(&world.run("x-0"), "x-0");
}

#[test]
fn policy_none_ignores_failures() {
    for name in ["None", "Default"] {
        let mut world = World::new(policy(name));
        world.group(0);
        world.delete(Kind::Pod, "x-0-1");
        world.restart("x-0-2");
        world.restart("x-0");
        assert_nothing(&world.run("x-0"));
        world.gone(Kind::Pod, "x-0-1");
        let done = world.run("x-0");
        assert_nothing(&done);
        assert_eq!(done.plan.judged.len(), 1, "the tombstone is handled");
    }
}

#[test]
fn unknown_restart_policy_recreates_no_group() {
    let mut world = World::new(policy("Future"));
    world.group(0);
    let mut set = (*world.snapshot("x-0").lws.unwrap()).clone();
    set.unsupported = crate::model::unsupported::Unsupported::find(&policy("Future"), &set.spec);
    set.meta.resource_version = "1000".into();
    world.cache.apply_sets(crate::cache::Change::Applied(set));
    world.restart("x-0-2");
    assert_nothing(&world.run("x-0"));
}

#[test]
fn restart_policy_comes_from_the_group_revision() {
    let mut world = World::new(policy("None"));
    world.group(0);
    world.edit_spec(policy("RecreateGroupOnPodRestart"));
    world.restart("x-0-1");
    assert_nothing(&world.run("x-0"));

    let mut world = on_pod_restart();
    world.edit_spec(policy("None"));
    world.restart("x-0-1");
    assert_recreated(&world.run("x-0"), "x-0-1");
}

#[test]
fn live_policy_applies_if_the_revision_is_unknown() {
    let mut world = on_pod_restart();
    world.gone(Kind::ControllerRevision, "x-r-1");
    world.restart("x-0-1");
    assert_recreated(&world.run("x-0"), "x-0-1");
}

#[test]
fn only_restarts_and_worker_deletions_are_failures() {
    let containers = |count: i32| json!({"containerStatuses": [restarted("c", count)]});
    let init = json!({"phase": PENDING, "initContainerStatuses": [restarted("i", 1)]});
    for (pod, status, deleted, recreated) in [
        ("x-0-1", containers(0), false, false),
        ("x-0-1", containers(1), false, true),
        ("x-0-1", init, false, true),
        (
            "x-0-1",
            json!({"phase": "Failed", "containerStatuses": [restarted("c", 3)]}),
            false,
            false,
        ),
        (
            "x-0-1",
            json!({"phase": "Failed", "reason": "Evicted"}),
            false,
            false,
        ),
        (
            "x-0-1",
            json!({"conditions": [{"type": "Ready", "status": "False"}]}),
            false,
            false,
        ),
        ("x-0-1", json!({"phase": "Failed"}), true, true),
        ("x-0-1", containers(0), true, true),
        ("x-0", containers(1), false, true),
        ("x-0", containers(1), true, false),
    ] {
        let mut world = on_pod_restart();
        world.edit_pod(pod, json!({"status": status}));
        if deleted {
            world.delete(Kind::Pod, pod);
        }
        assert_eq!(
            world.run("x-0").writes().len(),
            usize::from(recreated),
            "{pod} {status} {deleted}"
        );
    }
}

#[test]
fn worker_counts_only_if_its_owners_lead_to_the_leader() {
    for (owners, recreated) in [
        (owner("Pod", "x-0", "x-0#1"), true),
        (owner("Pod", "x-0", "x-0#0"), false),
        (owner("ReplicaSet", "x-0", "x-0#1"), false),
        (owner("StatefulSet", "x-0", "deleted"), false),
        (Value::Null, false),
    ] {
        let mut world = on_pod_restart();
        world.edit_pod("x-0-1", json!({"metadata": {"ownerReferences": owners}}));
        world.delete(Kind::Pod, "x-0-1");
        assert_eq!(
            world.run("x-0").writes().len(),
            usize::from(recreated),
            "{owners}"
        );
    }
}

#[test]
fn tombstone_detects_a_worker_that_was_already_replaced() {
    let mut world = on_pod_restart();
    world.gone(Kind::Pod, "x-0-1");
    world.worker(0, 1, "r", 3);
    let done = world.run("x-0");
    assert_recreated(&done, "x-0-1");
    assert_eq!(uids(&done.plan.judged), ["x-0-1#2"]);
    assert_eq!(world.snapshot("x-0").tombstones, []);
}

#[test]
fn tombstone_is_handled_once() {
    let mut world = on_pod_restart();
    world.edit_pod("x-0-1", json!({"metadata": {"ownerReferences": null}}));
    world.gone(Kind::Pod, "x-0-1");
    let done = world.run("x-0");
    assert_nothing(&done);
    assert_eq!(uids(&done.plan.judged), ["x-0-1#2"]);
    assert_eq!(world.run("x-0").plan.judged, Vec::<Uid>::new());
}

#[test]
fn tombstone_is_kept_while_recreation_fails() {
    let mut world = World::new(json!({"leaderWorkerTemplate": {"maxGroupRestarts": 3}}));
    world.group(0);
    world.edit(
        Kind::LeaderWorkerSet,
        "x",
        json!({"metadata": {"annotations": {annotation::GROUP_RESTART_COUNTS: "null"}}}),
    );
    world.gone(Kind::Pod, "x-0-1");
    let done = world.run("x-0");
    assert_eq!((done.writes(), done.plan.judged.len()), (vec![], 0));
    assert_eq!(world.snapshot("x-0").tombstones.len(), 1);
}

#[test]
fn several_failures_cause_one_recreation() {
    let mut world = on_pod_restart();
    world.restart("x-0-2");
    world.delete(Kind::Pod, "x-0-1");
    assert_recreated(&world.run("x-0"), "x-0-1");
    for _ in 0..3 {
        assert_nothing(&world.run("x-0"));
    }
}

#[test]
fn lowest_failed_ordinal_is_reported() {
    let mut world = World::new(json!({"leaderWorkerTemplate": {"size": 12}}));
    world.group_of(0, "r", 12);
    world.restart("x-0-10");
    world.restart("x-0-2");
    assert_recreated(&world.run("x-0"), "x-0-2");
}

#[test]
fn workers_without_a_leader_are_ignored() {
    let mut world = on_pod_restart();
    world.restart("x-0-1");
    world.gone(Kind::Pod, "x-0");
    assert_nothing(&world.run("x-0"));
}

#[test]
fn failed_worker_without_a_leader_name_is_reported() {
    for (restart, errors) in [
        (
            "RecreateGroupOnPodRestart",
            vec!["parsing pod name for pod x"],
        ),
        ("None", vec![]),
    ] {
        let mut world = World::new(policy(restart));
        world.put(Kind::Pod, json!({"metadata": {"name": "x", "uid": "w", "labels": {label::NAME: "x", label::WORKER_INDEX: "1"}},
            "spec": {"containers": []}, "status": {"phase": "Running"}}));
        assert_nothing(&world.run("x"));
        world.restart("x");
        let done = world.run("x");
        assert_eq!(
            (done.errors(), done.writes()),
            (errors, vec![]),
            "{restart}"
        );
    }
}

#[test]
fn pods_without_required_labels_are_reported() {
    let mut world = on_pod_restart();
    world.edit_pod("x-0-1", json!({"metadata": {"labels": {label::NAME: ""}}}));
    world.edit_pod(
        "x-0-2",
        json!({"metadata": {"labels": {label::WORKER_INDEX: null}}}),
    );
    let done = world.run("x-0");
    assert_eq!(
        done.errors(),
        [
            "leaderworkerset.sigs.k8s.io/name label is unexpected missing",
            "leaderworkerset.sigs.k8s.io/worker-index label is unexpected missing",
        ]
    );
    world.restart("x-0");
    let done = world.run("x-0");
    assert_eq!(
        (done.writes().len(), done.errors().len()),
        (1, 2),
        "the rest of the group is still reconciled"
    );
}

#[test]
fn foreign_leader_is_ignored() {
    for owner in [
        Value::Null,
        owner("StatefulSet", "other", "other"),
        owner("StatefulSet", "x", "older leaders"),
    ] {
        let mut world = on_pod_restart();
        world.edit_pod("x-0", json!({"metadata": {"ownerReferences": owner}}));
        world.restart("x-0");
        world.restart("x-0-1");
        assert_nothing(&world.run("x-0"));
        world.gone(Kind::StatefulSet, "x-0");
        assert_nothing(&world.run("x-0"));
    }
}

#[test]
fn leaders_of_an_adoptable_sts_are_reconciled() {
    for (selector, recreated) in [(label::WORKER_INDEX, true), ("app", false)] {
        let mut world = on_pod_restart();
        let mut wanted = json!({label::NAME: "x"});
        wanted[selector] = json!("0");
        world.edit(
            Kind::StatefulSet,
            "x",
            json!({"metadata": {"ownerReferences": null},
            "spec": {"selector": {"matchLabels": {label::WORKER_INDEX: null}}}}),
        );
        world.edit(
            Kind::StatefulSet,
            "x",
            json!({"spec": {"selector": {"matchLabels": wanted}}}),
        );
        world.restart("x-0-1");
        assert_eq!(
            world.run("x-0").writes().len(),
            usize::from(recreated),
            "{selector}"
        );
    }
}

/// Controllers such as Kueue add their own metadata and scheduling fields to pods.
#[test]
fn changes_by_other_controllers_are_ignored() {
    let mut world = on_pod_restart();
    for pod in ["x-0", "x-0-1"] {
        world.edit_pod(
            pod,
            json!({
                "metadata": {"labels": {"kueue.x-k8s.io/managed": "true"}, "annotations": {"kueue.x-k8s.io/role-hash": "1"}, "finalizers": ["kueue.x-k8s.io/managed"]},
                "spec": {"nodeSelector": {"pool": "a"}, "schedulingGates": [{"name": "kueue.x-k8s.io/topology"}], "tolerations": [{"operator": "Exists"}]},
            }),
        );
    }
    assert_nothing(&world.run("x-0"));
}
