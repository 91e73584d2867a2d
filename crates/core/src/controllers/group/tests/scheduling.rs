//! Groups with the native gang scheduling provider.

use lws_api::names::{REPLACEMENT_GATE, annotation, label};
use serde_json::{Value, json};

use super::fixture::{REVISION, World, owner};
use crate::model::fixture::native;
use crate::model::{Environment, Kind, ServedKinds};

const WORKLOAD: &str = "w";
const GROUP: &str = "w.x7k2p-0-r";

/// Builds a LeaderWorkerSet, its Workload and a gated leader.
fn asked(scheduling: Value, template: Value) -> World {
    let mut world = World::new(json!({"scheduling": scheduling}));
    world.cache.set_environment(native());
    world.put(
        Kind::Workload,
        json!({
            "metadata": {"name": WORKLOAD, "uid": "workload", "ownerReferences": owner("LeaderWorkerSet", "x", "set")},
            "spec": {
                "controllerRef": {"apiGroup": "leaderworkerset.x-k8s.io", "kind": "LeaderWorkerSet", "name": "x"},
                "podGroupTemplates": template,
            },
        }),
    );
    world.leader(0, REVISION, 3);
    world.edit_pod(
        "x-0",
        json!({
            "metadata": {"annotations": {
                annotation::WORKLOAD_AWARE_SCHEDULING: "replica", annotation::WORKLOAD_NAME: "w.x7k2p",
            }},
            "spec": {
                "nodeName": null, "schedulingGates": [{"name": REPLACEMENT_GATE}],
                "schedulingGroup": {"podGroupName": GROUP},
            },
            "status": {"phase": "Pending", "conditions": null},
        }),
    );
    world
}

fn replica() -> World {
    asked(
        json!({}),
        json!([{"name": "replica", "schedulingPolicy": {"gang": {"minCount": 3}}}]),
    )
}

#[test]
fn pod_group_precedes_gate_removal_and_workers() {
    let mut world = replica();
    let done = world.run("x-0");
    assert_eq!(
        done.writes(),
        [
            "create PodGroup w.x7k2p-0-r",
            "patch Pod x-0",
            "create StatefulSet x-0"
        ]
    );
    let group = world.object(Kind::PodGroup, GROUP).unwrap();
    assert_eq!(
        group["spec"]["schedulingPolicy"],
        json!({"gang": {"minCount": 3}})
    );
    assert_eq!(group["metadata"]["labels"][label::GROUP_INDEX], "0");
    let workers = world.object(Kind::StatefulSet, "x-0").expect("workers");
    let annotations = &workers["spec"]["template"]["metadata"]["annotations"];
    assert_eq!(annotations[annotation::WORKLOAD_NAME], "w.x7k2p");
    assert_eq!(
        annotations[annotation::WORKLOAD_AWARE_SCHEDULING],
        "replica"
    );
    assert!(world.run("x-0").writes().is_empty());
}

#[test]
fn pod_group_is_created_while_the_leader_is_gated() {
    let mut world = replica();
    world.put(
        Kind::Pod,
        json!({
            "metadata": {"name": "x-0-2", "uid": "old", "labels":
                {label::NAME: "x", label::WORKER_INDEX: "2", label::GROUP_INDEX: "0"}},
            "spec": {"containers": []}, "status": {"phase": "Running"},
        }),
    );
    let done = world.run("x-0");
    assert_eq!(done.writes(), ["create PodGroup w.x7k2p-0-r"]);
    assert_eq!(done.wake_seconds(), Some(10));
    world.gone(Kind::Pod, "x-0-2");
    assert_eq!(
        world.run("x-0").writes(),
        ["patch Pod x-0", "create StatefulSet x-0"]
    );
}

#[test]
fn outdated_group_keeps_its_min_count() {
    let mut world = replica();
    world.edit_spec(json!({"leaderWorkerTemplate": {"size": 5}}));
    world.edit(
        Kind::Workload,
        WORKLOAD,
        json!({"spec": {"podGroupTemplates": [{"name": "replica", "schedulingPolicy": {"gang": {"minCount": 5}}}]}}),
    );
    world.run("x-0");
    let group = world.object(Kind::PodGroup, GROUP).unwrap();
    assert_eq!(
        group["spec"]["schedulingPolicy"],
        json!({"gang": {"minCount": 3}})
    );
}

#[test]
fn min_count_comes_from_the_leader_without_a_revision() {
    let mut world = replica();
    world.gone(Kind::ControllerRevision, "x-r-1");
    world.edit_spec(json!({"leaderWorkerTemplate": {"size": 5}}));
    world.run("x-0");
    let group = world.object(Kind::PodGroup, GROUP).unwrap();
    assert_eq!(
        group["spec"]["schedulingPolicy"],
        json!({"gang": {"minCount": 3}})
    );
}

#[test]
fn waits_for_a_missing_workload() {
    let mut world = replica();
    world.gone(Kind::Workload, WORKLOAD);
    let done = world.run("x-0");
    assert_eq!(done.writes(), [""; 0]);
    assert_eq!(
        done.errors(),
        ["the Workload of the LeaderWorkerSet does not exist yet"]
    );
    assert_eq!(done.events(), [""; 0]);
}

#[test]
fn scheduling_errors_keep_the_leader_gated() {
    let unserved = Environment {
        served: ServedKinds::default(),
        ..native()
    };
    let with = |environment| {
        let mut world = replica();
        world.cache.set_environment(environment);
        world
    };
    let mut dropped_by_pod = replica();
    dropped_by_pod.edit_pod("x-0", json!({"spec": {"schedulingGroup": null}}));
    let dropped_by_workload = asked(
        json!({"replica": {"schedulingConstraints": {"topology": [{"key": "rack"}]}}}),
        json!([{"name": "replica", "schedulingPolicy": {"gang": {"minCount": 3}}}]),
    );
    let mut terminating = replica();
    terminating.run("x-0");
    terminating.delete(Kind::PodGroup, GROUP);
    for (mut world, reason) in [
        (
            with(Environment::default()),
            "UnsupportedProviderCapability",
        ),
        (with(unserved), "APINotAvailable"),
        (dropped_by_pod, "APINotAvailable"),
        (dropped_by_workload, "InvalidSchedulingConfiguration"),
        (terminating, "PodGroupCleanupBlocked"),
    ] {
        let done = world.run("x-0");
        assert_eq!(done.writes(), [""; 0], "{reason}");
        assert_eq!(done.errors().len(), 1, "{reason}");
        let events = done.events();
        assert!(events[0].starts_with(reason), "{reason}: {events:?}");
    }
}

#[test]
fn terminating_leader_pod_group_does_not_block_the_other() {
    let mut world = asked(
        json!({"replica": {"worker": {"schedulingPolicy": {"gang": {}}}}}),
        json!([
            {"name": "leader", "schedulingPolicy": {"basic": {}}},
            {"name": "worker", "schedulingPolicy": {"gang": {"minCount": 2}}},
        ]),
    );
    let (of_leader, of_workers) = ("w.x7k2p-0-leader-r", "w.x7k2p-0-worker-r");
    world.edit_pod(
        "x-0",
        json!({"spec": {"schedulingGroup": {"podGroupName": of_leader}}}),
    );
    world.run("x-0");
    world.delete(Kind::PodGroup, of_leader);
    world.gone(Kind::PodGroup, of_workers);
    let done = world.run("x-0");
    assert_eq!(done.writes(), ["create PodGroup w.x7k2p-0-worker-r"]);
    assert_eq!(
        done.errors(),
        ["PodGroup w.x7k2p-0-leader-r is being deleted"]
    );
}

/// Builds a group whose workers reference the Workload without the leader's incarnation suffix.
fn split(node: &str) -> World {
    let mut world = replica();
    world.run("x-0");
    world.gone(Kind::StatefulSet, "x-0");
    world.worker_set(0);
    let template = json!({"metadata": {"annotations": {annotation::WORKLOAD_NAME: WORKLOAD}}});
    world.edit(
        Kind::StatefulSet,
        "x-0",
        json!({"spec": {"template": template}}),
    );
    world.worker(0, 1, REVISION, 3);
    world.edit_pod("x-0-1", json!({"spec": {"nodeName": node}}));
    world
}

#[test]
fn group_split_across_gangs_is_recreated() {
    let mut world = split("");
    let done = world.run("x-0");
    assert_eq!(done.writes(), ["delete Pod x-0"]);
    assert_eq!(
        done.events(),
        [
            "RecreateGroup: Worker statefulset x-0 was created by a previous LWS version and its workers do not join the PodGroups of leader pod x-0, deleted the leader pod to recreate group 0"
        ]
    );
    assert!(
        split("n").run("x-0").writes().is_empty(),
        "a worker is already scheduled"
    );
    let mut whole = replica();
    whole.run("x-0");
    assert!(whole.run("x-0").writes().is_empty());
}

#[test]
fn pod_group_uses_the_parent_template() {
    let mut world = replica();
    world.gone(Kind::Workload, WORKLOAD);
    let job = |uid| json!([{"apiVersion": "batch/v1", "kind": "Job", "name": "train", "uid": uid, "controller": true}]);
    let uses = json!({
        "annotations": {annotation::GROUP_TEMPLATE_NAME: "decode"}, "ownerReferences": job("job"),
    });
    world.edit(Kind::LeaderWorkerSet, "x", json!({"metadata": uses}));
    let done = world.run("x-0");
    assert_eq!(done.writes(), [""; 0]);
    assert!(done.events()[0].starts_with("ParentWorkloadNotReady"));
    world.put(
        Kind::Workload,
        json!({
            "metadata": {"name": "train", "uid": "train", "ownerReferences": job("job")},
            "spec": {
                "controllerRef": {"apiGroup": "batch", "kind": "Job", "name": "train"},
                "podGroupTemplates": [{"name": "decode", "schedulingPolicy": {"gang": {"minCount": 2}}}],
            },
        }),
    );
    assert_eq!(
        world.run("x-0").writes(),
        [
            "create PodGroup w.x7k2p-0-r",
            "patch Pod x-0",
            "create StatefulSet x-0"
        ]
    );
    let group = world.object(Kind::PodGroup, GROUP).unwrap();
    assert_eq!(
        group["spec"],
        json!({
            "workloadRef": {"workloadName": "train", "templateName": "decode"},
            "schedulingPolicy": {"gang": {"minCount": 2}},
        })
    );
    let workers = world.object(Kind::StatefulSet, "x-0").expect("workers");
    let annotations = &workers["spec"]["template"]["metadata"]["annotations"];
    let lws = world.snapshot("x-0").lws.unwrap();
    assert_eq!(
        annotations[annotation::WORKLOAD_NAME],
        json!(crate::scheduling::workload_name(&lws))
    );
}
