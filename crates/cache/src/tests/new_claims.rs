use std::time::Duration;

use lws_model::{Ds, VolumeClaim};
use serde_json::Value;

use super::*;
use crate::TOMBSTONE_TTL;

const KUBERNETES: &str = "kube-controller-manager";

fn policy(when_deleted: &str) -> Value {
    let policy = json!({"whenDeleted": when_deleted});
    json!({"leaderWorkerTemplate": {"persistentVolumeClaimRetentionPolicy": policy}})
}

fn set(when_deleted: &str) -> Builder<Lws> {
    lws_fixtures::lws("x").spec(policy(when_deleted))
}

fn child() -> Builder<Lws> {
    let child = set("Delete").label(ds_label::NAME, "pd");
    let child = child.label(ds_label::ROLE, "a");
    child.controlled_by("DisaggregatedSet", "pd", "pd-uid")
}

fn parent(when_deleted: &str, generation: i64) -> Builder<Ds> {
    let role = json!({"name": "a", "spec": policy(when_deleted)});
    let ds = lws_fixtures::disaggregated_set("pd").spec(json!({"roles": [role]}));
    ds.generation(generation)
}

fn claim(writers: &[&str]) -> Builder<VolumeClaim> {
    let entries = Vec::from_iter(writers.iter().map(|it| json!({"manager": it})));
    lws_fixtures::leader_claim("x").metadata(json!({"managedFields": entries}))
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
        "claim" => cache.put(claim(&[KUBERNETES])),
        "listed" => cache.relist([claim(&[KUBERNETES])]),
        "restored" => cache.put(claim(&["velero"])),
        "relabeled" => cache.put(claim(&[KUBERNETES, "kubectl-label"])),
        "no-writer" => cache.put(claim(&[])),
        "adopted" => cache.put(claim(&[]).controlled_by("LeaderWorkerSet", "x", "x-uid")),
        "sts" => cache.put(worker_sts(0)),
        "expiry" => {
            cache.expire_new_claims(Duration::ZERO);
            cache.expire_new_claims(TOMBSTONE_TTL * 2);
            return;
        }
        _ => unreachable!("{event}"),
    };
}

#[test]
fn only_a_claim_that_a_stateful_set_has_just_created_goes_with_its_set() {
    for (events, is_deleted) in [
        ("set claim set-gone", true),
        ("set set-gone claim", true),
        ("set claim relabeled set-gone", true),
        ("set claim foreground set-gone", true),
        ("set expiry claim set-gone", true),
        ("set sts set-gone expiry claim", true),
        ("parent child parent-gone set-gone claim", true),
        ("parent parent-gone child claim set-gone", true),
        // The claim is a restored or retained one, or can be.
        ("set sts set-gone restored", false),
        // A backup tool can restore `managedFields` after the creation.
        ("set set-gone restored claim", false),
        ("set relabeled set-gone", false),
        ("set no-writer set-gone", false),
        ("set listed set-gone", false),
        ("claim set set-gone", false),
        ("set claim adopted claim set-gone", false),
        ("set set-gone expiry claim", false),
        // The user keeps the claims.
        ("retain claim set-gone", false),
        ("set claim retain set-gone", false),
        ("set claim orphan set-gone", false),
        (
            "parent child claim parent-retain parent-gone set-gone",
            false,
        ),
        (
            "parent child parent-retain parent-gone claim set-gone",
            false,
        ),
    ] {
        let mut cache = Cache::default();
        for event in events.split(' ') {
            deliver(&mut cache, event);
        }
        let claim = cache.claims_of(&key("x")).next().unwrap();
        assert_eq!(cache.is_new_claim(claim), is_deleted, "{events}");
    }
}
