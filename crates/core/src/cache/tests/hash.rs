//! Enqueued keys and lookups for the LeaderWorkerSet `x` with `groupIdentity: Hash`.

use super::triggers::enqueued;
use super::*;
use crate::cache::Change::{Applied, Deleted};
use crate::model::{Deployment, ReplicaSet};

fn deployment(edits: &[Edit<'_>]) -> Deployment {
    let owner = owner("LeaderWorkerSet", "x", "x-uid");
    let object =
        json!({"metadata": metadata("x", "deployment"), "spec": {"selector": {}, "template": {}}});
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

/// Builds a cache with the groups `normal`, `gated` (its leader has a scheduling gate) and `kept`
/// (retained by a finalizer after exceeding `maxGroupRestarts`).
fn three_groups() -> Cache {
    let mut cache = Cache::default();
    cache.apply_leader_worker_sets(Applied(lws(&[])));
    cache.apply_deployments(Applied(deployment(&[])));
    cache.apply_replica_sets(Applied(replica_set("rs", "deployment")));
    cache.apply_pods(Change::relisted(vec![
        hash_leader("normal", &[]),
        hash_leader("gated", &[gated()]),
        hash_leader("kept", &[retained()]),
    ]));
    cache
}

#[test]
fn deployment_triggers_its_lws_and_retained_groups() {
    for (change, expected, case) in [
        (
            Applied(deployment(&[version("2")])),
            enqueued(&["x"], &["x-kept"]),
            "changed",
        ),
        (
            Deleted(deployment(&[])),
            enqueued(&["x"], &["x-kept"]),
            "gone",
        ),
        (
            Change::relisted(vec![deployment(&[])]),
            enqueued(&[], &[]),
            "unchanged in a relist",
        ),
    ] {
        assert_eq!(three_groups().apply_deployments(change), expected, "{case}");
    }
    let mut cache = three_groups();
    cache.apply_deployments(Deleted(deployment(&[])));
    assert_eq!(
        cache.apply_deployments(Applied(deployment(&[]))),
        enqueued(&["x"], &["x-normal", "x-gated", "x-kept"]),
        "the owner references of the leaders lead to the LeaderWorkerSet again"
    );
}

#[test]
fn new_replica_set_triggers_its_leaders() {
    let mut cache = three_groups();
    cache.apply_replica_sets(Deleted(replica_set("rs", "deployment")));
    assert_eq!(
        cache.apply_replica_sets(Applied(replica_set("rs", "deployment"))),
        enqueued(&["x"], &["x-normal", "x-gated", "x-kept"])
    );
    assert_eq!(
        cache.apply_replica_sets(Applied(replica_set("other", "deployment"))),
        enqueued(&["x"], &[])
    );
    let found = cache.replica_sets_of(&key("x"));
    assert_eq!(names(found), ["other", "rs"]);
}

#[test]
fn changes_that_can_ungate_a_leader_trigger_the_lws() {
    let mut cache = three_groups();
    cache.apply_pods(Applied(worker("7", "worker", "sts", &[])));
    assert_eq!(
        cache.apply_pods(Deleted(worker("7", "worker", "sts", &[]))),
        enqueued(&["x"], &["x-7", "x-gated"]),
        "the last pod of a group"
    );
    assert_eq!(
        cache.apply_pods(Applied(hash_leader("new", &[gated()]))),
        enqueued(&["x"], &["x-gated", "x-new", "x-kept"]),
        "another gated leader"
    );
    assert_eq!(
        cache.apply_pods(Applied(hash_leader("new", &[version("2")]))),
        enqueued(&["x"], &["x-new", "x-kept"]),
        "gate removed"
    );
    let service = service("x-gated", owner("Pod", "x-gated", "gated"));
    assert_eq!(
        cache.apply_services(Applied(service)),
        enqueued(&["x"], &["x-gated"]),
        "the Service of a gated group"
    );
}

#[test]
fn pod_lookup_excludes_an_lws_with_a_longer_name() {
    let mut cache = three_groups();
    cache.apply_pods(Applied(worker("normal", "worker", "sts", &[])));
    cache.apply_pods(Applied(leader(
        "other",
        "other",
        &[labeled(label::NAME, "xx")],
    )));
    let (lws_key, other) = (key("x"), key("xx"));
    let expected = ["x-gated", "x-kept", "x-normal", "x-normal-1"];
    assert_eq!(names(cache.pods_of(&lws_key)), expected);
    assert_eq!(names(cache.pods_of(&other)), ["x-other"]);
}
