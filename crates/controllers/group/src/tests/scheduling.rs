//! Groups with Kubernetes-native gang scheduling (Workload and PodGroup).
//!
//! In the [fixture](super::fixture), LeaderWorkerSet `x` has revision `r`. Its group 0 is leader
//! `x-0` with workers `x-0-1` and `x-0-2`.

use lws_api::names::{REPLACEMENT_GATE, annotation, label};
use lws_fixtures::{native, workload};
use lws_model::{Capabilities, Kind, ServedKinds};
use serde_json::{Value, json};

use super::fixture::Fixture;
use super::node_loss::start_and_lose_node;

const WORKLOAD: &str = "w";
/// The PodGroup of group 0: `<Workload>.<suffix unique to the leader>-<group index>-<revision>`.
const POD_GROUP: &str = "w.x7k2p-0-r";
/// The writes that start group 0.
const START_GROUP: [&str; 2] = ["create PodGroup w.x7k2p-0-r", "create StatefulSet x-0"];

/// Builds a LeaderWorkerSet, its Workload and a pending leader.
fn with_scheduling(scheduling: Value, template: Value) -> Fixture {
    let mut fixture = Fixture::new(json!({"scheduling": scheduling}));
    fixture.cache.set_capabilities(native());
    let controller =
        json!({"apiGroup": "leaderworkerset.x-k8s.io", "kind": "LeaderWorkerSet", "name": "x"});
    fixture.add(
        workload(WORKLOAD)
            .uid("workload")
            .controlled_by("LeaderWorkerSet", "x", "set")
            .spec(json!({"controllerRef": controller, "podGroupTemplates": template})),
    );
    add_pending_leader(&mut fixture, "w.x7k2p");
    fixture
}

/// Adds a pending leader with this `workload-name` annotation.
fn add_pending_leader(fixture: &mut Fixture, workload: &str) {
    fixture.add_leader(0);
    fixture.edit_pod(
        "x-0",
        json!({
            "metadata": {"annotations": {
                annotation::WORKLOAD_AWARE_SCHEDULING: "replica", annotation::WORKLOAD_NAME: workload,
            }},
            "spec": {
                "nodeName": null,
                "schedulingGroup": {"podGroupName": format!("{workload}-0-r")},
            },
            "status": {"phase": "Pending", "conditions": null},
        }),
    );
}

fn gang_of_three() -> Value {
    json!({"gang": {"minCount": 3}})
}

fn one_gang_per_group() -> Fixture {
    with_scheduling(
        json!({}),
        json!([{"name": "replica", "schedulingPolicy": {"gang": {"minCount": 3}}}]),
    )
}

#[test]
fn pod_group_precedes_workers() {
    let mut fixture = one_gang_per_group();
    fixture.assert_writes("x-0", START_GROUP);
    let group = fixture.object(Kind::PodGroup, POD_GROUP).unwrap();
    assert_eq!(group["spec"]["schedulingPolicy"], gang_of_three());
    assert_eq!(group["metadata"]["labels"][label::GROUP_INDEX], "0");
    let workers = fixture.object(Kind::StatefulSet, "x-0").expect("workers");
    let annotations = &workers["spec"]["template"]["metadata"]["annotations"];
    assert_eq!(annotations[annotation::WORKLOAD_NAME], "w.x7k2p");
    assert_eq!(
        annotations[annotation::WORKLOAD_AWARE_SCHEDULING],
        "replica"
    );
    assert!(fixture.reconcile("x-0").writes().is_empty());
}

#[test]
fn pod_group_is_created_while_the_leader_is_gated() {
    let mut fixture = one_gang_per_group();
    fixture.edit_pod(
        "x-0",
        json!({"spec": {"schedulingGates": [{"name": REPLACEMENT_GATE}]}}),
    );
    fixture.assert_writes("x-0", ["create PodGroup w.x7k2p-0-r"]);
}

#[test]
fn outdated_group_keeps_its_min_count() {
    let mut fixture = one_gang_per_group();
    fixture.edit_spec(json!({"leaderWorkerTemplate": {"size": 5}}));
    fixture.edit(
        Kind::Workload,
        WORKLOAD,
        json!({"spec": {"podGroupTemplates": [{"name": "replica", "schedulingPolicy": {"gang": {"minCount": 5}}}]}}),
    );
    fixture.reconcile("x-0");
    let group = fixture.object(Kind::PodGroup, POD_GROUP).unwrap();
    assert_eq!(group["spec"]["schedulingPolicy"], gang_of_three());
}

#[test]
fn min_count_comes_from_the_leader_without_a_revision() {
    let mut fixture = one_gang_per_group();
    fixture.remove(Kind::ControllerRevision, "x-r-1");
    fixture.edit_spec(json!({"leaderWorkerTemplate": {"size": 5}}));
    fixture.reconcile("x-0");
    let group = fixture.object(Kind::PodGroup, POD_GROUP).unwrap();
    assert_eq!(group["spec"]["schedulingPolicy"], gang_of_three());
}

#[test]
fn waits_for_a_missing_workload() {
    let mut fixture = one_gang_per_group();
    fixture.remove(Kind::Workload, WORKLOAD);
    let result = fixture.reconcile("x-0");
    assert!(result.writes().is_empty());
    assert_eq!(
        result.errors(),
        ["the Workload of the LeaderWorkerSet does not exist yet"]
    );
    assert!(result.events().is_empty());
}

#[test]
fn scheduling_errors_keep_the_leader_gated() {
    let unserved = Capabilities {
        served: ServedKinds::default(),
        ..native()
    };
    let with = |capabilities| {
        let mut fixture = one_gang_per_group();
        fixture.cache.set_capabilities(capabilities);
        fixture
    };
    let mut dropped_from_pod = one_gang_per_group();
    dropped_from_pod.edit_pod("x-0", json!({"spec": {"schedulingGroup": null}}));
    let dropped_from_workload = with_scheduling(
        json!({"replica": {"schedulingConstraints": {"topology": [{"key": "rack"}]}}}),
        json!([{"name": "replica", "schedulingPolicy": {"gang": {"minCount": 3}}}]),
    );
    let mut terminating = one_gang_per_group();
    terminating.reconcile("x-0");
    terminating.terminate(Kind::PodGroup, POD_GROUP);
    for (mut fixture, reason) in [
        (
            with(Capabilities::default()),
            "UnsupportedProviderCapability",
        ),
        (with(unserved), "APINotAvailable"),
        (dropped_from_pod, "APINotAvailable"),
        (dropped_from_workload, "SchedulingConstraintsDropped"),
        (terminating, "PodGroupCleanupBlocked"),
    ] {
        let result = fixture.reconcile("x-0");
        assert!(result.writes().is_empty(), "{reason}");
        assert_eq!(result.errors().len(), 1, "{reason}");
        let events = result.events();
        assert!(events[0].starts_with(reason), "{reason}: {events:?}");
    }
}

#[test]
fn terminating_leader_pod_group_does_not_block_the_worker_pod_group() {
    let mut fixture = with_scheduling(
        json!({"replica": {"worker": {"schedulingPolicy": {"gang": {}}}}}),
        json!([
            {"name": "leader", "schedulingPolicy": {"basic": {}}},
            {"name": "worker", "schedulingPolicy": {"gang": {"minCount": 2}}},
        ]),
    );
    let (leader_group, worker_group) = ("w.x7k2p-0-leader-r", "w.x7k2p-0-worker-r");
    fixture.edit_pod(
        "x-0",
        json!({"spec": {"schedulingGroup": {"podGroupName": leader_group}}}),
    );
    fixture.reconcile("x-0");
    fixture.terminate(Kind::PodGroup, leader_group);
    fixture.remove(Kind::PodGroup, worker_group);
    let result = fixture.reconcile("x-0");
    assert_eq!(result.writes(), ["create PodGroup w.x7k2p-0-worker-r"]);
    assert_eq!(
        result.errors(),
        ["PodGroup w.x7k2p-0-leader-r is being deleted"]
    );
}

/// Builds a group whose workers reference the Workload without the suffix of their leader.
fn split(node: &str) -> Fixture {
    let mut fixture = one_gang_per_group();
    fixture.reconcile("x-0");
    fixture.remove(Kind::StatefulSet, "x-0");
    fixture.add_worker_sts(0);
    let template = json!({"metadata": {"annotations": {annotation::WORKLOAD_NAME: WORKLOAD}}});
    fixture.edit(
        Kind::StatefulSet,
        "x-0",
        json!({"spec": {"template": template}}),
    );
    fixture.add_worker(0, 1);
    fixture.edit_pod("x-0-1", json!({"spec": {"nodeName": node}}));
    fixture
}

#[test]
fn group_whose_leader_and_workers_join_different_gangs_is_recreated() {
    let mut fixture = split("");
    let result = fixture.reconcile("x-0");
    assert_eq!(result.writes(), ["delete Pod x-0"]);
    assert_eq!(
        result.events(),
        [
            "RecreateGroup: Worker statefulset x-0 was created by a previous LWS version and its workers do not join the PodGroups of leader pod x-0, deleted the leader pod to recreate group 0"
        ]
    );
    assert!(
        split("n").reconcile("x-0").writes().is_empty(),
        "a worker is already scheduled"
    );
    let mut same_gang = one_gang_per_group();
    same_gang.reconcile("x-0");
    assert!(same_gang.reconcile("x-0").writes().is_empty());
}

#[test]
fn pod_group_uses_the_template_of_an_owners_workload() {
    let mut fixture = one_gang_per_group();
    fixture.remove(Kind::Workload, WORKLOAD);
    let job = |uid| json!([{"apiVersion": "batch/v1", "kind": "Job", "name": "train", "uid": uid, "controller": true}]);
    let metadata = json!({
        "annotations": {annotation::GROUP_TEMPLATE_NAME: "decode"}, "ownerReferences": job("job"),
    });
    fixture.edit(Kind::LeaderWorkerSet, "x", json!({"metadata": metadata}));
    let result = fixture.reconcile("x-0");
    assert!(result.writes().is_empty());
    assert!(result.events()[0].starts_with("ParentWorkloadNotReady"));
    fixture.put(
        Kind::Workload,
        json!({
            "metadata": {"name": "train", "uid": "train", "ownerReferences": job("job")},
            "spec": {
                "controllerRef": {"apiGroup": "batch", "kind": "Job", "name": "train"},
                "podGroupTemplates": [{"name": "decode", "schedulingPolicy": {"gang": {"minCount": 2}}}],
            },
        }),
    );
    fixture.assert_writes("x-0", START_GROUP);
    let group = fixture.object(Kind::PodGroup, POD_GROUP).unwrap();
    assert_eq!(
        group["spec"],
        json!({
            "workloadRef": {"workloadName": "train", "templateName": "decode"},
            "schedulingPolicy": {"gang": {"minCount": 2}},
        })
    );
    let workers = fixture.object(Kind::StatefulSet, "x-0").expect("workers");
    let annotations = &workers["spec"]["template"]["metadata"]["annotations"];
    let lws = fixture.snapshot("x-0").lws.unwrap();
    assert_eq!(
        annotations[annotation::WORKLOAD_NAME],
        json!(lws_gangs::workload_name(&lws))
    );
}

#[test]
fn group_that_loses_a_node_is_replaced_by_a_new_gang() {
    let mut fixture = one_gang_per_group();
    start_and_lose_node(&mut fixture);
    add_pending_leader(&mut fixture, "w.b4m9q");
    fixture.assert_writes(
        "x-0",
        ["create PodGroup w.b4m9q-0-r", "create StatefulSet x-0"],
    );
    let workers = fixture.object(Kind::StatefulSet, "x-0").unwrap();
    let annotations = &workers["spec"]["template"]["metadata"]["annotations"];
    assert_eq!(annotations[annotation::WORKLOAD_NAME], "w.b4m9q");
}

#[test]
fn split_group_is_recreated_only_if_its_leader_has_a_gang_of_its_own() {
    for (case, is_recreated) in [
        ("scheduled copy", true),
        ("terminating workers", false),
        ("no gang", false),
        ("Hash", false),
    ] {
        let mut fixture = split("");
        match case {
            "scheduled copy" => {
                fixture.copy_pod("x-0-1", "copy", json!({"spec": {"nodeName": "n"}}))
            }
            "terminating workers" => fixture.terminate(Kind::StatefulSet, "x-0"),
            "no gang" => fixture.annotate("x-0", annotation::WORKLOAD_AWARE_SCHEDULING, ""),
            _ => fixture.annotate("x-0", annotation::GROUP_IDENTITY, "Hash"),
        }
        fixture.reconcile("x-0");
        assert_eq!(
            fixture.is_terminating(Kind::Pod, "x-0"),
            is_recreated,
            "{case}"
        );
    }
}
