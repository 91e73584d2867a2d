//! VOL-3 … VOL-15: the PodGroup of Volcano of a group.

use lws_api::names::{REPLACEMENT_GATE, annotation, label};
use serde_json::{Value, json};

use super::fixture::{Done, REVISION, World, owner};
use super::hash;
use crate::model::fixture::volcano;
use crate::model::{Environment, Kind, ServedKinds};

const GROUP: &str = "x-0-r";

/// A set with this spec, and a new leader of group 0 as admission leaves it.
fn with(spec: Value) -> World {
    let mut world = World::new(spec);
    world.cache.set_environment(volcano());
    admit(&mut world);
    world
}

fn admit(world: &mut World) {
    world.leader(0, REVISION, 3);
    let named = json!({"metadata": {"annotations": {annotation::VOLCANO_GROUP_NAME: GROUP}}});
    world.edit_pod("x-0", named);
}

/// A PodGroup under the wanted name.
fn put_group(world: &mut World, owners: Value) {
    let labels = json!({label::NAME: "x", label::GROUP_INDEX: "0"});
    let metadata =
        json!({"name": GROUP, "uid": "group", "labels": labels, "ownerReferences": owners});
    world.put(Kind::VolcanoPodGroup, json!({"metadata": metadata}));
}

fn of_leader(world: &World) -> Value {
    owner("Pod", "x-0", &world.uid(Kind::Pod, "x-0"))
}

fn assert_held(done: &Done, error: &str) {
    assert_eq!(done.writes(), [""; 0]);
    assert_eq!(done.errors(), [error]);
}

#[test]
fn gang_vol_3_vol_7_the_pod_group_comes_before_the_workers_and_is_never_written_again() {
    let mut world = with(json!({}));
    let done = world.run("x-0");
    assert_eq!(
        done.writes(),
        ["create PodGroup x-0-r", "create StatefulSet x-0"]
    );
    let group = world.object(Kind::VolcanoPodGroup, GROUP).expect("a group");
    assert_eq!(group["apiVersion"], "scheduling.volcano.sh/v1beta1");
    assert_eq!(group["metadata"]["ownerReferences"], of_leader(&world));
    assert_eq!(group["spec"], json!({"minMember": 3, "minResources": {}}));
    let workers = world.object(Kind::StatefulSet, "x-0").expect("workers");
    let annotations = &workers["spec"]["template"]["metadata"]["annotations"];
    assert_eq!(annotations.get(annotation::WORKLOAD_NAME), None);
    let changed = json!({"metadata": {"annotations": {"volcano.sh/x": "y"}}});
    world.edit(Kind::LeaderWorkerSet, "x", changed);
    assert_eq!(world.run("x-0").writes(), [""; 0]);
}

#[test]
fn gang_vol_4_vol_17_a_leader_that_goes_first_is_waited_for_alone() {
    for (spec, members) in [
        (json!({"startupPolicy": "LeaderReady"}), 1),
        (json!({"startupPolicy": "LeaderCreated"}), 3),
    ] {
        let mut world = with(spec);
        world.run("x-0");
        let group = world.object(Kind::VolcanoPodGroup, GROUP).expect("a group");
        assert_eq!(group["spec"]["minMember"], members);
    }
}

#[test]
fn gang_vol_8_existing_pod_groups() {
    let mut world = with(json!({}));
    let owners = of_leader(&world);
    put_group(&mut world, owners);
    assert_eq!(world.run("x-0").writes(), ["create StatefulSet x-0"]);

    world.gone(Kind::StatefulSet, "x-0");
    world.delete(Kind::VolcanoPodGroup, GROUP);
    let done = world.run("x-0");
    assert_held(&done, "PodGroup x-0-r is being deleted");
    assert_eq!(done.events(), [""; 0]);

    put_group(&mut world, owner("Pod", "x-0", "before"));
    let done = world.run("x-0");
    assert_held(&done, "PodGroup x-0-r is of an earlier Pod x-0");
    assert_eq!(done.events(), [""; 0]);

    for owners in [json!([]), owner("LeaderWorkerSet", "x", "set")] {
        put_group(&mut world, owners);
        let done = world.run("x-0");
        let wrong = "PodGroup x-0-r exists and is not controlled by Pod x-0";
        assert_held(&done, wrong);
        assert_eq!(done.events(), [format!("UnexpectedPodGroupOwner: {wrong}")]);
        let regarding = &done.plan.plan.notices[0].regarding;
        assert_eq!(regarding.target.kind, Kind::Pod);
    }
}

#[test]
fn gang_vol_11_a_pod_group_that_the_cache_does_not_show_is_judged_when_it_is_met() {
    let meet = |uid: Option<&str>, terminating: bool| {
        let mut world = with(json!({}));
        let snapshot = world.snapshot("x-0");
        let ours = world.uid(Kind::Pod, "x-0");
        let owners = owner("Pod", "x-0", uid.unwrap_or(&ours));
        put_group(&mut world, owners);
        if terminating {
            world.delete(Kind::VolcanoPodGroup, GROUP);
        }
        let done = world.run_from(&snapshot, "x-0");
        let has_workers = world.object(Kind::StatefulSet, "x-0").is_some();
        (has_workers, done)
    };
    assert!(meet(None, false).0);
    for (uid, terminating) in [(None, true), (Some("before"), false)] {
        let (has_workers, done) = meet(uid, terminating);
        assert!(!has_workers && done.outcome.conflict);
        assert_eq!(done.outcome.notices, []);
    }
    let mut world = with(json!({}));
    let snapshot = world.snapshot("x-0");
    put_group(&mut world, json!([]));
    let done = world.run_from(&snapshot, "x-0");
    assert_eq!(world.object(Kind::StatefulSet, "x-0"), None);
    assert!(done.outcome.failure.is_some());
    assert_eq!(
        done.events(),
        ["UnexpectedPodGroupOwner: PodGroup x-0-r exists and is not controlled by Pod x-0"]
    );
}

#[test]
fn gang_vol_9_a_recreated_leader_waits_for_its_own_pod_group() {
    let mut world = with(json!({}));
    world.run("x-0");
    world.end_group(0);
    admit(&mut world);
    assert_held(&world.run("x-0"), "PodGroup x-0-r is of an earlier Pod x-0");
    world.gone(Kind::VolcanoPodGroup, GROUP);
    assert_eq!(
        world.run("x-0").writes(),
        ["create PodGroup x-0-r", "create StatefulSet x-0"]
    );
}

#[test]
fn gang_vol_9_vol_10_a_group_of_an_older_revision_keeps_its_size() {
    let mut world = with(json!({}));
    world.edit_spec(json!({"leaderWorkerTemplate": {"size": 5}}));
    world.run("x-0");
    let group = world.object(Kind::VolcanoPodGroup, GROUP).expect("a group");
    assert_eq!(group["spec"]["minMember"], 3);
}

#[test]
fn gang_vol_3_without_the_crd_a_group_gets_no_workers() {
    let mut world = with(json!({}));
    world.cache.set_environment(Environment {
        served: ServedKinds::default(),
        ..volcano()
    });
    let done = world.run("x-0");
    let wrong = "the API server does not serve PodGroup of scheduling.volcano.sh/v1beta1";
    assert_held(&done, wrong);
    assert_eq!(done.events(), [format!("APINotAvailable: {wrong}")]);
}

#[test]
fn gang_vol_4_an_exclusive_leader_that_is_placed_first_is_waited_for_alone() {
    let mut world = with(json!({}));
    let exclusive = json!({"metadata": {"annotations": {annotation::EXCLUSIVE_TOPOLOGY: "rack"}}});
    world.edit(Kind::LeaderWorkerSet, "x", exclusive.clone());
    world.edit_pod("x-0", exclusive);
    world.run("x-0");
    let group = world.object(Kind::VolcanoPodGroup, GROUP).expect("a group");
    assert_eq!(group["spec"]["minMember"], 1);
}

/// Volcano itself makes a PodGroup for pods that name none, and writes its name on them. New workers of such a leader name ours.
#[test]
fn gang_vol_1_a_leader_from_before_volcano_stays_a_plain_one() {
    for named in ["", "podgroup-1"] {
        let mut world = with(json!({}));
        world.leader(0, REVISION, 3);
        let named = json!({"metadata": {"annotations": {annotation::VOLCANO_GROUP_NAME: named}}});
        world.edit_pod("x-0", named);
        world.put(
            Kind::VolcanoPodGroup,
            json!({"metadata": {"name": "podgroup-1", "uid": "of-volcano"}}),
        );
        let unserved = Environment {
            served: ServedKinds::default(),
            ..volcano()
        };
        world.cache.set_environment(unserved);
        assert_eq!(world.run("x-0").writes(), ["create StatefulSet x-0"]);
        world.cache.set_environment(volcano());
        assert_eq!(world.run("x-0").writes(), ["create PodGroup x-0-r"]);
        let group = world.object(Kind::VolcanoPodGroup, GROUP).expect("a group");
        assert_eq!(
            group["spec"],
            json!({"minMember": 1}),
            "nothing is reserved"
        );
        assert_eq!(world.run("x-0").writes(), [""; 0]);
    }
}

#[test]
fn gang_vol_14_with_scheduling_the_pod_group_of_an_ordinal_set_is_only_looked_at() {
    let mut world = with(json!({"scheduling": {}}));
    let done = world.run("x-0");
    assert_held(&done, "PodGroup x-0-r does not exist yet");
    assert_eq!(done.events(), [""; 0]);
    put_group(&mut world, owner("LeaderWorkerSet", "x", "set"));
    assert_eq!(world.run("x-0").writes(), ["create StatefulSet x-0"]);
    world.gone(Kind::StatefulSet, "x-0");
    let owners = of_leader(&world);
    put_group(&mut world, owners);
    assert_held(
        &world.run("x-0"),
        "PodGroup x-0-r exists and is not controlled by LeaderWorkerSet x",
    );
}

#[test]
fn gang_vol_13_what_volcano_cannot_do_gets_no_workers() {
    for scheduling in [
        json!({"schedulingPolicy": {"gang": {}}}),
        json!({"replica": {"leader": {}}}),
        json!({"replica": {"schedulingPolicy": {"basic": {}}}}),
        json!({"replica": {"schedulingConstraints": {"topology": [{"key": "rack"}]}}}),
        json!({"replica": {"disruptionMode": {"all": {}}}}),
    ] {
        let mut world = with(json!({"scheduling": scheduling}));
        let done = world.run("x-0");
        assert_eq!(done.writes(), [""; 0], "{scheduling}");
        let events = done.events();
        assert!(
            events[0].starts_with("UnsupportedProviderCapability: Volcano "),
            "{events:?}"
        );
    }
    let mut unnamed = with(json!({"scheduling": {}}));
    unnamed.leader(0, REVISION, 3);
    assert_held(
        &unnamed.run("x-0"),
        "pod x-0 names no PodGroup of lws for Volcano: it was made for another scheduler; delete it to have its group made anew",
    );
}

#[test]
fn gang_vol_15_a_gated_hash_leader_gets_its_pod_group_and_no_workers_yet() {
    for spec in [json!({}), json!({"scheduling": {}})] {
        let mut world = hash::hash(spec);
        world.cache.set_environment(volcano());
        hash::leader(&mut world, "x-rs-a", "key", 3);
        let gates = json!([{"name": REPLACEMENT_GATE}]);
        let named = json!({"annotations": {annotation::VOLCANO_GROUP_NAME: "x-key-r"}});
        world.edit_pod(
            "x-rs-a",
            json!({"metadata": named, "spec": {"schedulingGates": gates, "nodeName": null}}),
        );
        assert_eq!(world.run("x-rs-a").writes(), ["create PodGroup x-key-r"]);
        let group = world
            .object(Kind::VolcanoPodGroup, "x-key-r")
            .expect("a group");
        let uid = world.uid(Kind::Pod, "x-rs-a");
        assert_eq!(
            group["metadata"]["ownerReferences"],
            owner("Pod", "x-rs-a", &uid)
        );
    }
}
