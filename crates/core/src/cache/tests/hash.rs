//! Triggers and lookups for Hash identity.

use super::triggers::expected_triggers;
use super::*;
use crate::cache::Change::{Applied, Deleted};
use crate::model::{Deployment, ReplicaSet};

fn deployment(edits: &[Edit<'_>]) -> Deployment {
    let owner = owner("LeaderWorkerSet", "x", "x-uid");
    let object = json!({"metadata": metadata("x", "d"), "spec": {"selector": {}, "template": {}}});
    let object = edited(object, &[("/metadata/ownerReferences", owner)]);
    serde_json::from_value::<crate::model::wire::Deployment>(edited(object, edits))
        .unwrap()
        .into()
}

fn replica_set(name: &str, deployment: &str) -> ReplicaSet {
    let mut object = metadata(name, name);
    object["ownerReferences"] = owner("Deployment", "x", deployment);
    let object = json!({"metadata": object, "spec": {"selector": {}}});
    serde_json::from_value::<crate::model::wire::ReplicaSet>(object)
        .unwrap()
        .into()
}

/// Builds the leader `x-<index>` of ReplicaSet `rs`.
fn hash_leader(index: &str, edits: &[Edit<'_>]) -> Pod {
    let mut all = vec![
        annotated(annotation::GROUP_IDENTITY, "Hash"),
        ("/metadata/ownerReferences", owner("ReplicaSet", "rs", "rs")),
    ];
    all.extend_from_slice(edits);
    leader(index, index, &all)
}

/// Builds a cache with a normal group `a`, a gated group `g` and a retained group `r`.
fn three_groups() -> Cache {
    let mut cache = Cache::default();
    cache.apply_leader_worker_sets(Applied(lws(&[])));
    cache.apply_deployments(Applied(deployment(&[])));
    cache.apply_replica_sets(Applied(replica_set("rs", "d")));
    cache.apply_pods(Change::relisted(vec![
        hash_leader("a", &[]),
        hash_leader("g", &[gated()]),
        hash_leader("r", &[retained()]),
    ]));
    cache
}

#[test]
fn deployment_triggers_its_lws_and_retained_groups() {
    for (change, expected, case) in [
        (
            Applied(deployment(&[version("2")])),
            expected_triggers(&["x"], &["x-r"]),
            "changed",
        ),
        (
            Deleted(deployment(&[])),
            expected_triggers(&["x"], &["x-r"]),
            "gone",
        ),
        (
            Change::relisted(vec![deployment(&[])]),
            expected_triggers(&[], &[]),
            "unchanged in a relist",
        ),
    ] {
        assert_eq!(three_groups().apply_deployments(change), expected, "{case}");
    }
    let mut cache = three_groups();
    cache.apply_deployments(Deleted(deployment(&[])));
    assert_eq!(
        cache.apply_deployments(Applied(deployment(&[]))),
        expected_triggers(&["x"], &["x-a", "x-g", "x-r"]),
        "the Deployment completes the owner chain"
    );
}

#[test]
fn new_replica_set_triggers_its_leaders() {
    let mut cache = three_groups();
    cache.apply_replica_sets(Deleted(replica_set("rs", "d")));
    assert_eq!(
        cache.apply_replica_sets(Applied(replica_set("rs", "d"))),
        expected_triggers(&["x"], &["x-a", "x-g", "x-r"])
    );
    assert_eq!(
        cache.apply_replica_sets(Applied(replica_set("other", "d"))),
        expected_triggers(&["x"], &[])
    );
    let found = cache.replica_sets_of(&key("x"));
    assert_eq!(names(found), ["other", "rs"]);
}

#[test]
fn changes_that_can_ungate_a_leader_trigger_the_lws() {
    let mut cache = three_groups();
    cache.apply_pods(Applied(worker("7", "w", "s", &[])));
    assert_eq!(
        cache.apply_pods(Deleted(worker("7", "w", "s", &[]))),
        expected_triggers(&["x"], &["x-7", "x-g"]),
        "the last pod of a group"
    );
    assert_eq!(
        cache.apply_pods(Applied(hash_leader("h", &[gated()]))),
        expected_triggers(&["x"], &["x-g", "x-h", "x-r"]),
        "another gated leader"
    );
    assert_eq!(
        cache.apply_pods(Applied(hash_leader("h", &[version("2")]))),
        expected_triggers(&["x"], &["x-h", "x-r"]),
        "gate removed"
    );
    let service = service("x-g", owner("Pod", "x-g", "g"));
    assert_eq!(
        cache.apply_services(Applied(service)),
        expected_triggers(&["x"], &["x-g"]),
        "the Service of a gated group"
    );
}

#[test]
fn pod_lookup_excludes_an_lws_with_a_longer_name() {
    let mut cache = three_groups();
    cache.apply_pods(Applied(worker("a", "w", "s", &[])));
    cache.apply_pods(Applied(leader("o", "o", &[labeled(label::NAME, "xx")])));
    let (sts, other) = (key("x"), key("xx"));
    assert_eq!(names(cache.pods_of(&sts)), ["x-a", "x-a-1", "x-g", "x-r"]);
    assert_eq!(names(cache.pods_of(&other)), ["x-o"]);
}
