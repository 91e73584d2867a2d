//! Enqueued keys and lookups for the LeaderWorkerSet `x` with `groupIdentity: Hash`.

use lws_fixtures::{deployment, lws, replica_set, service};

use super::triggers::enqueued;
use super::*;

/// Starts the leader `x-<group>` of ReplicaSet `rs`.
fn hash_leader(group: &str) -> Builder<Pod> {
    leader(group)
        .uid(group)
        .hash_identity()
        .controlled_by("ReplicaSet", "rs", "rs-uid")
}

/// Builds a cache with the groups `normal`, `gated` (its leader has a scheduling gate) and `kept`
/// (retained by a finalizer after exceeding `maxGroupRestarts`).
fn three_groups() -> Cache {
    let mut cache = Cache::default();
    cache.put(lws("x"));
    cache.put(deployment("x"));
    cache.put(replica_set("x", "rs"));
    cache.relist([
        hash_leader("normal"),
        hash_leader("gated").gated(),
        hash_leader("kept").retained(),
    ]);
    cache
}

#[test]
fn deployment_triggers_its_lws_and_retained_groups() {
    for (change, expected, case) in [
        (
            applied(deployment("x").version(2)),
            enqueued(&["x"], &["x-kept"]),
            "changed",
        ),
        (
            deleted(deployment("x")),
            enqueued(&["x"], &["x-kept"]),
            "gone",
        ),
        (
            relisted([deployment("x")]),
            enqueued(&[], &[]),
            "unchanged in a relist",
        ),
    ] {
        assert_eq!(three_groups().apply_deployments(change), expected, "{case}");
    }
    let mut cache = three_groups();
    cache.delete(deployment("x"));
    assert_eq!(
        cache.put(deployment("x")),
        enqueued(&["x"], &["x-normal", "x-gated", "x-kept"]),
        "the owner references of the leaders lead to the LeaderWorkerSet again"
    );
}

#[test]
fn new_replica_set_triggers_its_leaders() {
    let mut cache = three_groups();
    cache.delete(replica_set("x", "rs"));
    assert_eq!(
        cache.put(replica_set("x", "rs")),
        enqueued(&["x"], &["x-normal", "x-gated", "x-kept"])
    );
    assert_eq!(cache.put(replica_set("x", "other")), enqueued(&["x"], &[]));
    let found = cache.replica_sets_of(&key("x"));
    assert_eq!(names(found), ["other", "rs"]);
}

#[test]
fn changes_that_can_ungate_a_leader_trigger_the_lws() {
    let mut cache = three_groups();
    cache.put(worker(7).uid("worker").controller_uid("sts"));
    assert_eq!(
        cache.delete(worker(7).uid("worker").controller_uid("sts")),
        enqueued(&["x"], &["x-7"]),
        "the last pod of a group"
    );
    assert_eq!(
        cache.put(hash_leader("new").gated()),
        enqueued(&["x"], &["x-new", "x-kept"]),
        "another gated leader"
    );
    assert_eq!(
        cache.put(hash_leader("new").version(2)),
        enqueued(&["x"], &["x-new", "x-kept"]),
        "gate removed"
    );
    let service = service("x-gated")
        .of_lws("x")
        .controlled_by("Pod", "x-gated", "gated");
    assert_eq!(
        cache.put(service),
        enqueued(&["x"], &["x-gated"]),
        "the Service of a gated group"
    );
}

#[test]
fn pod_lookup_excludes_an_lws_with_a_longer_name() {
    let mut cache = three_groups();
    cache.put(worker("normal").uid("worker").controller_uid("sts"));
    cache.put(leader("other").uid("other").of_lws("xx"));
    let (lws_key, other) = (key("x"), key("xx"));
    let expected = ["x-gated", "x-kept", "x-normal", "x-normal-1"];
    assert_eq!(names(cache.pods_of(&lws_key)), expected);
    assert_eq!(names(cache.pods_of(&other)), ["x-other"]);
}
