//! Tombstones: the last states of deleted workers. [`super`] explains the fixtures.

use std::time::Duration;

use super::*;
use crate::TOMBSTONE_TTL;
use crate::pods::MAX_TOMBSTONES;

/// Returns the pod name, pod UID and leader UID of each tombstone of group 0.
fn tombstones(cache: &Cache) -> Vec<(String, String, Option<String>)> {
    let group = cache.cached_group(&key("x-0"));
    group
        .into_iter()
        .flat_map(|group| group.tombstones())
        .map(|tombstone| {
            let meta = &tombstone.pod.meta;
            let leader = tombstone.sts_owner.as_ref();
            let leader_uid = leader.map(|leader| leader.uid.to_string());
            (meta.key.name.to_string(), meta.uid.to_string(), leader_uid)
        })
        .collect()
}

/// Returns the expected [`tombstones`] after the worker of [`one_group`] is deleted.
fn deleted_worker() -> Vec<(String, String, Option<String>)> {
    vec![("x-0-1".into(), "worker0".into(), Some("leader0".into()))]
}

#[test]
fn deleted_worker_leaves_a_tombstone() {
    let gone = worker(0).version(2).terminating();

    let same_name = worker(0).uid("worker1");
    for (change, case) in [
        (deleted(gone), "delete event"),
        (relisted([leader(0)]), "absent from a relist"),
        (
            relisted([leader(0), same_name.clone()]),
            "replaced in a relist",
        ),
        (applied(same_name), "replaced under its name"),
    ] {
        let mut cache = one_group();
        let triggers = cache.apply_pods(change);
        assert_eq!(tombstones(&cache), deleted_worker(), "{case}");
        assert!(triggers.groups.contains(&key("x-0")), "{case}");
    }
}

#[test]
fn removing_the_labels_counts_as_a_deletion() {
    let mut cache = one_group();
    let unlabeled = worker(0).version(2).metadata(json!({"labels": null}));
    cache.delete(unlabeled);
    assert_eq!(tombstones(&cache), deleted_worker());
    let group = cache.cached_group(&key("x-0")).unwrap();
    let tombstone = group.tombstones().next().unwrap();
    assert_eq!(
        tombstone.pod.meta.label(label::GROUP_INDEX),
        "0",
        "the labeled state is kept"
    );
}

#[test]
fn tombstone_keeps_the_state_from_the_delete_event() {
    let mut cache = one_group();
    cache.delete(worker(0).version(2).status(json!({"reason": "Evicted"})));
    let group = cache.cached_group(&key("x-0")).unwrap();
    assert_eq!(
        group
            .tombstones()
            .map(|t| t.pod.reason.as_ref())
            .collect::<Vec<_>>(),
        ["Evicted"]
    );
    cache.delete(member("x-0-2").uid("worker2").worker_index(2));
    assert_eq!(tombstones(&cache).len(), 2);
}

#[test]
fn only_the_latest_tombstone_per_name_is_kept() {
    let mut cache = one_group();
    cache.put(worker(0).uid("worker1"));
    cache.put(worker(0).uid("worker2"));
    assert_eq!(
        tombstones(&cache),
        [("x-0-1".into(), "worker1".into(), Some("leader0".into()))]
    );
}

#[test]
fn handled_tombstone_is_removed() {
    let mut cache = one_group();
    cache.delete(worker(0));
    cache.remove_tombstone(&key("x-0"), &"worker9".into());
    assert_eq!(
        tombstones(&cache),
        deleted_worker(),
        "another pod was handled"
    );
    cache.remove_tombstone(&key("x-1"), &"worker0".into());
    assert_eq!(tombstones(&cache), deleted_worker(), "in another group");
    cache.remove_tombstone(&key("x-0"), &"worker0".into());
    assert_eq!(tombstones(&cache), []);
}

#[test]
fn tombstones_are_removed_with_the_leader() {
    let replacement = || worker(0).uid("worker1");
    for (change, case) in [
        (deleted(leader(0)), "leader gone"),
        (applied(leader(0).terminating()), "leader terminating"),
        (applied(leader(0).uid("leader1")), "another leader"),
        (applied(leader(0).worker_index(1)), "no leader any more"),
        (
            relisted([leader(0).uid("leader1"), replacement()]),
            "another leader in a relist",
        ),
        (
            relisted([leader(0).terminating()]),
            "terminating in a relist",
        ),
    ] {
        let mut cache = one_group();
        cache.put(replacement());
        assert_eq!(tombstones(&cache), deleted_worker(), "{case}");
        cache.apply_pods(change);
        assert_eq!(tombstones(&cache), [], "{case}");
    }
}

#[test]
fn leader_update_keeps_tombstones() {
    let mut cache = one_group();
    cache.delete(worker(0));
    cache.put(leader(0).version(2).annotation(annotation::RECOVER, "true"));
    assert_eq!(tombstones(&cache), deleted_worker());
}

#[test]
fn worker_without_a_live_leader_leaves_no_tombstone() {
    for leader in [None, Some(leader(0).terminating())] {
        let mut cache = Cache::default();
        if let Some(leader) = leader.clone() {
            cache.put(leader);
        }
        cache.put(worker(0));
        cache.delete(worker(0));
        assert_eq!(tombstones(&cache), []);
        assert_eq!(cache.cached_group(&key("x-0")).is_some(), leader.is_some());
    }
}

#[test]
fn tombstone_records_the_owner_at_deletion_time() {
    let mut cache = one_group();
    cache.delete(worker(0));
    cache.delete(worker_sts(0));
    assert_eq!(tombstones(&cache), deleted_worker());

    let mut cache = one_group();
    cache.delete(worker_sts(0));
    cache.delete(worker(0));
    cache.put(worker_sts(0).uid("sts1"));
    assert_eq!(
        tombstones(&cache),
        [("x-0-1".into(), "worker0".into(), None)]
    );
}

#[test]
fn stateful_set_cached_after_the_deletion_resolves_the_tombstone_owner() {
    let mut cache = Cache::default();
    cache.relist([leader(0), worker(0)]);
    cache.delete(worker(0));
    let triggers = cache.put(worker_sts(0));
    assert_eq!(tombstones(&cache), deleted_worker());
    assert!(triggers.groups.contains(&key("x-0")));
    cache.put(
        worker_sts(0)
            .controlled_by("Pod", "x-0", "leader9")
            .version(2),
    );
    assert_eq!(
        tombstones(&cache),
        deleted_worker(),
        "a known owner is not overwritten"
    );
}

/// A manager that wins the leader election while its StatefulSet watch is stalled must not miss the
/// failure.
#[test]
fn tombstone_waits_for_the_stateful_set_watch() {
    let can_classify = |cache: &Cache| {
        let group = cache.cached_group(&key("x-0")).unwrap();
        let tombstone = group.tombstones().next().unwrap();
        cache.can_classify(tombstone)
    };
    let mut cache = Cache::default();
    cache.put(leader(0));
    cache.delete(worker(0).version(7));
    assert!(!can_classify(&cache), "no StatefulSet was seen");
    cache.put(leader_sts().version(6));
    assert!(!can_classify(&cache), "the StatefulSet watch is behind");
    let mut behind = cache.clone();
    behind.put(worker_sts(0));
    assert!(can_classify(&behind), "the owner is known");
    cache.put(leader_sts().version(7));
    assert!(can_classify(&cache), "its StatefulSet is gone");
}

#[test]
fn tombstones_expire_after_their_ttl() {
    let start = Duration::from_secs(1000);
    let mut cache = one_group();
    cache.delete(worker(0));
    cache.expire_tombstones(start);
    cache.expire_tombstones(start + TOMBSTONE_TTL);
    assert_eq!(tombstones(&cache), deleted_worker());
    cache.expire_tombstones(start + TOMBSTONE_TTL + Duration::from_millis(1));
    assert_eq!(tombstones(&cache), []);
    assert!(cache.cached_group(&key("x-0")).is_some());
}

#[test]
fn tombstones_of_a_group_are_limited() {
    let mut cache = Cache::default();
    cache.put(leader(0).size(1000));
    for ordinal in 1..1000 {
        let worker = lws_fixtures::worker("x", 0, ordinal).size(1000);
        cache.put(worker.clone());
        cache.delete(worker);
    }
    assert_eq!(tombstones(&cache).len(), MAX_TOMBSTONES);
}
