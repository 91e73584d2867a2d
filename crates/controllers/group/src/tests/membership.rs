//! Pods that copy the labels and the owner reference of a leader or worker, and must not count as
//! members of its group.
//!
//! In the [fixture](super::fixture), LeaderWorkerSet `x` has revision `r`. Its group 0 is leader
//! `x-0` with workers `x-0-1` and `x-0-2`.

use lws_api::names::{annotation, label};
use lws_fixtures::{CacheExt, key, owner};
use lws_model::Kind;
use lws_model::membership::retain_members;
use lws_model::unsupported::Unsupported;
use serde_json::json;

use super::fixture::{Fixture, REVISION, running_group};
use super::hash;

/// Counts the leaders as the controllers do, and the members as `kubectl lws` does.
fn leaders_and_members(fixture: &Fixture) -> (usize, usize) {
    let (cache, key) = (&fixture.cache, key("x"));
    let mut pods: Vec<_> = cache.pods_of(&key).collect();
    retain_members(cache.lws(&key).unwrap(), &mut pods, |pod| pod.meta.clone());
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
        let mut fixture = running_group();
        fixture.copy_pod("x-0", name, json!({"metadata": metadata}));
        assert!(fixture.reconcile(name).writes().is_empty(), "{name}");
        assert_eq!(leaders_and_members(&fixture), (1, 3), "{name}");
    }
}

#[test]
fn leader_gets_workers_only_once_its_ordinal_is_desired() {
    let mut fixture = running_group();
    fixture.add_leader(7);
    let result = fixture.reconcile("x-7");
    assert_eq!(
        (result.writes(), result.requeue_seconds()),
        (vec![], Some(1))
    );
    fixture.set_leader_sts(8, REVISION);
    fixture.assert_writes("x-7", ["create StatefulSet x-7"]);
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
        let mut fixture = hash::hash_lws(json!({}));
        hash::add_leader(&mut fixture, "x-rs-a", "key", 3);
        fixture.copy_pod("x-rs-a", name, json!({"metadata": metadata}));
        assert!(fixture.reconcile(name).writes().is_empty(), "{name}");
        assert_eq!(leaders_and_members(&fixture).0, leaders, "{name}");
    }
}

#[test]
fn leader_cannot_choose_the_name_of_its_service_or_worker_sts() {
    for (policy, field) in [("Shared", "hostname"), ("UniquePerReplica", "subdomain")] {
        let spec = json!({"networkConfig": {"subdomainPolicy": policy}});
        let (mut ordinal, mut hashed) = (Fixture::new(spec.clone()), hash::hash_lws(spec));
        ordinal.add_leader(0);
        hash::add_leader(&mut hashed, "x-rs-a", "key", 3);
        for (mut fixture, leader) in [(ordinal, "x-0"), (hashed, "x-rs-a")] {
            fixture.edit_pod(leader, json!({"spec": {field: "db"}}));
            let result = fixture.reconcile(leader);
            assert!(result.writes().is_empty(), "{leader} {field}");
            assert!(result.events()[0].contains(field));
        }
    }
}

#[test]
fn copy_of_a_worker_never_recreates_the_group() {
    for name in ["x-0-9", "x-0-3", "x-0-0", "x-0-01", "db-1"] {
        let mut fixture = running_group();
        fixture.copy_pod(
            "x-0-1",
            name,
            json!({"metadata": {"annotations": {annotation::SIZE: "10"}}}),
        );
        assert_eq!(leaders_and_members(&fixture), (1, 3), "{name}");
        fixture.restart(name);
        assert!(fixture.reconcile("x-0").writes().is_empty(), "{name}");
        fixture.terminate(Kind::Pod, name);
        assert!(fixture.reconcile("x-0").writes().is_empty(), "{name}");
        fixture.remove(Kind::Pod, name);
        assert!(fixture.reconcile("x-0").writes().is_empty(), "{name}");
        assert!(fixture.snapshot("x-0").tombstones.is_empty());
    }
}

#[test]
fn failure_is_handled_once_the_spec_is_decodable_again() {
    let mut fixture = running_group();
    let valid = (**fixture.cache.lws(&key("x")).unwrap()).clone();
    let mut invalid = valid.clone();
    invalid.unsupported = Unsupported::undecodable("spec.replicas: too large");
    fixture.cache.put(invalid);
    fixture.remove(Kind::Pod, "x-0-1");
    assert!(fixture.reconcile("x-0").writes().is_empty());
    assert!(fixture.cache.put(valid).groups.contains(&key("x-0")));
    fixture.assert_writes("x-0", ["delete Pod x-0"]);
}
