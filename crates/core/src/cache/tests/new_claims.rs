use std::time::Duration;

use jiff::SignedDuration;
use serde_json::Value;

use super::*;
use crate::cache::TOMBSTONE_TTL;
use crate::model::{Ds, VolumeClaim};
use crate::testing::NOW;

const LATER: SignedDuration = SignedDuration::from_secs(5);

fn policy(when_deleted: &str) -> Value {
    let policy = json!({"whenDeleted": when_deleted});
    json!({"leaderWorkerTemplate": {"persistentVolumeClaimRetentionPolicy": policy}})
}

fn set(when_deleted: &str) -> Builder<Lws> {
    testing::lws("x").spec(policy(when_deleted))
}

fn child() -> Builder<Lws> {
    let child = set("Delete").label(ds_label::NAME, "pd");
    let child = child.label(ds_label::ROLE, "a");
    child.controlled_by("DisaggregatedSet", "pd", "pd-uid")
}

fn parent(when_deleted: &str, generation: i64) -> Builder<Ds> {
    let role = json!({"name": "a", "spec": policy(when_deleted)});
    let ds = testing::disaggregated_set("pd").spec(json!({"roles": [role]}));
    ds.generation(generation)
}

fn claim() -> Builder<VolumeClaim> {
    testing::leader_claim("x").created_at(NOW)
}

fn worker_claim() -> Builder<VolumeClaim> {
    let claim = testing::claim("data-x-0-1").of_lws("x").in_group(0);
    claim.created_at(NOW)
}

fn annotated_claim() -> Builder<VolumeClaim> {
    worker_claim().annotation(annotation::DELETE_UNLESS_ADOPTED, "true")
}

fn pod() -> Builder<Pod> {
    let pod = leader(0).controlled_by("StatefulSet", "x", "x-sts");
    pod.created_at(NOW)
}

/// Delivers one watch event, or lets the record of a deleted set expire.
fn deliver(cache: &mut Cache, event: &str) {
    let held = |finalizer| set("Delete").metadata(json!({"finalizers": [finalizer]}));
    let _ = match event {
        "set" => cache.put(set("Delete")),
        "retain" => cache.put(set("Retain")),
        "orphan" => cache.put(held("orphan").terminating()),
        "foreground" => cache.put(held("foregroundDeletion").terminating()),
        "set-gone" => cache.relist::<Lws>([]),
        "parent" => cache.put(parent("Delete", 1)),
        "parent-retain" => cache.put(parent("Retain", 2)),
        "parent-gone" => cache.relist::<Ds>([]),
        "child" => cache.put(child()),
        "claim" => cache.put(claim()),
        "later-claim" => cache.put(claim().created_at(NOW + LATER)),
        "listed-claim" => cache.relist([claim()]),
        "adopted" => cache.put(claim().controlled_by("LeaderWorkerSet", "x", "x-uid")),
        "pod" => cache.put(pod()),
        "pod-stops" => cache.put(pod().on_node("n").terminating_at(NOW + LATER)),
        "pending-pod-gone" => cache.delete(pod().terminating_at(NOW + LATER)),
        "restored-pod" => cache.put(leader(0).created_at(NOW)),
        "worker-claim" => cache.put(worker_claim()),
        "annotated" => cache.put(annotated_claim()),
        "later-annotated" => cache.put(annotated_claim().created_at(NOW + LATER)),
        "listed-annotated" => cache.relist([annotated_claim()]),
        "worker" => cache.put(worker(0).created_at(NOW)),
        "pending-worker-gone" => cache.delete(worker(0).terminating_at(NOW + LATER)),
        "sts" => cache.put(worker_sts(0)),
        "sts-gone" => cache.relist::<StatefulSet>([]),
        "expiry" => {
            cache.expire_new_claims(Duration::ZERO);
            cache.expire_new_claims(TOMBSTONE_TTL * 2);
            return;
        }
        _ => unreachable!("{event}"),
    };
}

#[test]
fn only_a_claim_that_was_created_for_a_pod_goes_with_its_set() {
    for (events, is_deleted) in [
        ("set claim pod set-gone", true),
        ("set set-gone claim pod", true),
        ("set set-gone pod pending-pod-gone claim", true),
        ("set claim foreground pod set-gone", true),
        ("set pod set-gone later-claim pending-pod-gone", true),
        ("set expiry claim pod set-gone", true),
        ("set claim pod set-gone pod-stops expiry", true),
        ("parent child parent-gone set-gone claim pod", true),
        ("parent parent-gone child claim pod set-gone", true),
        ("set set-gone worker-claim worker", true),
        ("set set-gone later-annotated pending-worker-gone", true),
        ("set sts set-gone annotated sts-gone", true),
        // The claim can be a restored or retained one.
        ("annotated", false),
        ("set sts worker set-gone sts-gone later-annotated", false),
        ("set sts set-gone worker-claim sts-gone", false),
        ("set sts listed-annotated worker set-gone sts-gone", false),
        ("set set-gone worker-claim pod", false),
        ("set set-gone claim restored-pod", false),
        ("set set-gone claim", false),
        ("set pod set-gone pod-stops later-claim", false),
        ("set listed-claim pod set-gone", false),
        ("claim set pod set-gone", false),
        ("set claim pod adopted claim set-gone", false),
        ("set set-gone expiry claim pod", false),
        // The user keeps the claims.
        ("retain claim pod set-gone", false),
        ("set claim pod retain set-gone", false),
        ("set claim pod orphan set-gone", false),
        ("set sts annotated worker retain set-gone sts-gone", false),
        (
            "parent child claim pod parent-retain parent-gone set-gone",
            false,
        ),
        (
            "parent child parent-retain parent-gone claim pod set-gone",
            false,
        ),
    ] {
        let mut cache = Cache::default();
        for event in events.split(' ') {
            deliver(&mut cache, event);
        }
        let claim = cache.claims_of(&key("x")).next().unwrap();
        assert_eq!(
            cache.is_deleted_unless_adopted(claim),
            is_deleted,
            "{events}"
        );
    }
}

#[test]
fn leader_that_arrives_after_its_claim_enqueues_the_deleted_set() {
    let mut cache = Cache::default();
    for event in ["set", "set-gone", "claim"] {
        deliver(&mut cache, event);
    }
    assert!(cache.put(pod()).lws.contains(&key("x")));
}
