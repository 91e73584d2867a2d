//! Pods that copy the labels and the owner reference of a member.

use lws_api::names::{REPLACEMENT_GATE, annotation, label};
use serde_json::{Value, json};

use super::fixture::{REVISION, World, key, owner};
use super::hash;
use crate::cache::Change;
use crate::model::Kind;
use crate::model::membership::retain_members;
use crate::model::unsupported::Unsupported;

fn copy(world: &mut World, original: &str, name: &str, patch: Value) {
    let mut pod = world.pod(original).clone();
    json_patch::merge(
        &mut pod,
        &json!({"metadata": {"name": name, "uid": name}, "spec": {"hostname": name}}),
    );
    json_patch::merge(&mut pod, &patch);
    world.put(Kind::Pod, pod);
}

fn running_group() -> World {
    let mut world = World::new(json!({}));
    world.group(0);
    world
}

/// Counts the leaders as the controllers do, and the members as the plugin does.
fn counts(world: &World) -> (usize, usize) {
    let (cache, key) = (&world.cache, key("x"));
    let mut pods: Vec<_> = cache.pods_of(&key).collect();
    retain_members(cache.set(&key).unwrap(), &mut pods, |pod| pod.meta.clone());
    (cache.leaders_of(&key).count(), pods.len())
}

#[test]
fn copy_of_an_ordinal_leader_is_ignored() {
    let foreign =
        json!({"labels": {label::GROUP_INDEX: "1"}, "ownerReferences": owner("Job", "x", "job")});
    let hash = json!({"annotations": {annotation::GROUP_IDENTITY: "Hash"}});
    for (name, metadata) in [
        ("db-0", json!({})),
        ("x-00", json!({})),
        ("x-1", json!({})),
        ("x-1", foreign),
        ("x-db", hash),
    ] {
        let mut world = running_group();
        copy(&mut world, "x-0", name, json!({"metadata": metadata}));
        assert!(world.run(name).writes().is_empty(), "{name}");
        assert_eq!(counts(&world), (1, 3), "{name}");
    }
}

#[test]
fn leader_gets_workers_only_once_its_ordinal_is_desired() {
    let mut world = running_group();
    world.leader(7, REVISION, 3);
    let done = world.run("x-7");
    assert_eq!((done.writes(), done.wake_seconds()), (vec![], Some(1)));
    world.leader_set(8, REVISION);
    assert_eq!(world.run("x-7").writes(), ["create StatefulSet x-7"]);
}

#[test]
fn hash_leader_counts_only_if_a_replica_set_owns_or_will_adopt_it() {
    for (name, metadata, leaders) in [
        ("db", json!({}), 1),
        ("x-db", json!({}), 1),
        (
            "x-web-rs-a",
            json!({"ownerReferences": owner("ReplicaSet", "x-web-rs", "web")}),
            1,
        ),
        (
            "x-rs-b",
            json!({"ownerReferences": null, "labels": {label::POD_TEMPLATE_HASH: "other"}}),
            1,
        ),
        ("x-rs-b", json!({"ownerReferences": null}), 2),
    ] {
        let mut world = hash::hash(json!({}));
        hash::leader(&mut world, "x-rs-a", "key", 3);
        copy(&mut world, "x-rs-a", name, json!({"metadata": metadata}));
        assert!(world.run(name).writes().is_empty(), "{name}");
        assert_eq!(counts(&world).0, leaders, "{name}");
    }
}

#[test]
fn leader_cannot_choose_the_names_of_its_children() {
    for (policy, field) in [("Shared", "hostname"), ("UniquePerReplica", "subdomain")] {
        let spec = json!({"networkConfig": {"subdomainPolicy": policy}});
        let (mut ordinal, mut hashed) = (World::new(spec.clone()), hash::hash(spec));
        ordinal.leader(0, REVISION, 3);
        hash::leader(&mut hashed, "x-rs-a", "key", 3);
        for (mut world, leader) in [(ordinal, "x-0"), (hashed, "x-rs-a")] {
            world.edit_pod(leader, json!({"spec": {field: "db"}}));
            let done = world.run(leader);
            assert!(done.writes().is_empty(), "{leader} {field}");
            assert!(done.events()[0].contains(field));
        }
    }
}

#[test]
fn copy_of_a_worker_never_recreates_the_group() {
    for name in ["x-0-9", "x-0-3", "x-0-0", "x-0-01", "db-1"] {
        let mut world = running_group();
        copy(
            &mut world,
            "x-0-1",
            name,
            json!({"metadata": {"annotations": {annotation::SIZE: "10"}}}),
        );
        assert_eq!(counts(&world), (1, 3), "{name}");
        world.restart(name);
        assert!(world.run("x-0").writes().is_empty(), "{name} restarted");
        world.delete(Kind::Pod, name);
        assert!(world.run("x-0").writes().is_empty(), "{name} terminating");
        world.gone(Kind::Pod, name);
        assert!(world.run("x-0").writes().is_empty(), "{name} deleted");
        assert!(world.snapshot("x-0").tombstones.is_empty());
    }
}

#[test]
fn terminating_copy_of_a_worker_does_not_keep_a_leader_gated() {
    let mut world = running_group();
    copy(&mut world, "x-0-1", "db-1", json!({}));
    world.delete(Kind::Pod, "db-1");
    world.end_group(0);
    world.leader(0, REVISION, 3);
    world.edit_pod(
        "x-0",
        json!({"spec": {"schedulingGates": [{"name": REPLACEMENT_GATE}]}}),
    );
    assert_eq!(world.run("x-0").writes()[0], "patch Pod x-0");
}

#[test]
fn failure_is_handled_once_the_spec_is_decodable_again() {
    let mut world = running_group();
    let valid = (**world.cache.set(&key("x")).unwrap()).clone();
    let mut invalid = valid.clone();
    invalid.unsupported = Unsupported::undecodable("spec.replicas: too large");
    world.cache.apply_sets(Change::Applied(invalid));
    world.gone(Kind::Pod, "x-0-1");
    assert!(world.run("x-0").writes().is_empty());
    assert!(
        world
            .cache
            .apply_sets(Change::Applied(valid))
            .groups
            .contains(&key("x-0"))
    );
    assert_eq!(world.run("x-0").writes(), ["delete Pod x-0"]);
}
