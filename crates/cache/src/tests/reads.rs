//! Lookups, and the detection of observed writes. [`super`] explains the fixtures.

use lws_fixtures::{claim, service};
use lws_model::{Kind, Target, Uid};
use lws_plan::outcome::{Expectation, Written};

use super::*;

#[test]
fn finds_objects_by_label_name_and_uid() {
    let mut cache = one_group();
    cache.put(leader(1));
    cache.put(leader(9).uid("other").of_lws("y"));
    cache.relist([revision("x-b"), revision("x-a")]);
    let x = key("x");
    assert_eq!(names(cache.leaders_of(&x)), ["x-0", "x-1"]);
    assert_eq!(names(cache.stateful_sets_of(&x)), ["x", "x-0"]);
    assert_eq!(names(cache.revisions_of(&x)), ["x-a", "x-b"]);
    assert_eq!(names(cache.pods_with_index(&x, "0")), ["x-0", "x-0-1"]);
    assert_eq!(names(cache.pods_with_index(&x, "7")), [""; 0]);
    assert_eq!(
        cache.groups_of(&x).collect::<Vec<_>>(),
        [&key("x-0"), &key("x-1")]
    );
    assert_eq!(
        cache
            .stateful_set_by_uid(&"sts0".into())
            .map(|sts| sts.key()),
        Some(&key("x-0"))
    );
    assert_eq!(cache.stateful_set_by_uid(&"gone".into()), None);
    let all = cache.all_keys();
    assert_eq!(all.lws, [key("x")].into());
    assert_eq!(all.groups, [key("x-0"), key("x-1"), key("x-9")].into());
}

#[test]
fn finds_pods_by_name_prefix_and_an_ordinal_without_leading_zeros() {
    let mut cache = Cache::default();

    for name in [
        "x-0",
        "x-0-1",
        "x-0-10",
        "x-0-2",
        "x-0-02",
        "x-0-1-1",
        "x-0-a",
        "x-00-1",
        "x-0-4294967296",
    ] {
        cache.put(member(name));
    }
    cache.put(member("x-0-7").uid("other").namespace("other"));
    let found: Vec<_> = cache
        .pods_named_after(&key("x-0"))
        .map(|(ordinal, pod)| (ordinal, &*pod.key().name))
        .collect();
    assert_eq!(found, [(1, "x-0-1"), (10, "x-0-10"), (2, "x-0-2")]);
}

#[test]
fn label_change_reindexes_the_object() {
    let mut cache = one_group();
    cache.put(worker(0).version(2).label(label::GROUP_INDEX, "7"));
    assert_eq!(names(cache.pods_with_index(&key("x"), "0")), ["x-0"]);
    assert_eq!(names(cache.pods_with_index(&key("x"), "7")), ["x-0-1"]);
    cache.put(leader_sts().version(2).of_lws("y"));
    assert_eq!(names(cache.stateful_sets_of(&key("x"))), ["x-0"]);
    assert_eq!(names(cache.stateful_sets_of(&key("y"))), ["x"]);
}

#[test]
fn group_comes_from_the_leader_annotation_or_pod_name() {
    let named = |leader: &str| json!({annotation::LEADER_NAME: leader});
    for (name, worker_index, annotations, group) in [
        ("x-0", "0", json!({}), "x-0"),
        ("x-0", "0", named("y-0"), "x-0"),
        ("x-0-1", "1", json!({}), "x-0"),
        ("x-0-1", "1", named("x-abc"), "x-abc"),
        ("x-0-2147483647", "1", json!({}), "x-0"),
        ("x-0-2147483648", "1", json!({}), "x-0-2147483648"),
        ("x-0-1", "", json!({}), "x-0"),
        ("x-0-a", "1", json!({}), "x-0-a"),
        ("x-0-", "1", json!({}), "x-0-"),
        ("x", "1", json!({}), "x"),
    ] {
        let mut cache = Cache::default();
        cache.put(
            member(name)
                .worker_index(worker_index)
                .annotations(annotations),
        );
        assert_eq!(
            cache.all_keys().groups,
            [key(group)].into(),
            "{name} {worker_index}"
        );
        let workers = cache
            .cached_group(&key(group))
            .unwrap()
            .workers(&cache)
            .count();
        assert_eq!(
            workers,
            usize::from(worker_index != "0"),
            "{name} {worker_index}"
        );
    }
}

#[test]
fn group_is_removed_with_its_last_pod() {
    let mut cache = one_group();
    cache.delete(leader(0));
    let group = cache.cached_group(&key("x-0")).expect("a worker is left");
    assert_eq!(names(group.workers(&cache)), ["x-0-1"]);
    cache.delete(worker(0));
    assert_eq!(cache.cached_group(&key("x-0")), None);
    assert_eq!(cache.groups_of(&key("x")).count(), 0);
}

fn written(uid: &str, expectation: Expectation) -> Written {
    Written {
        target: Target::new(Kind::Pod, key("x-0")),
        uid: uid.into(),
        expectation,
    }
}

#[test]
fn write_is_observed_by_resource_version() {
    let version = |version: &str| Expectation::Version(version.into());
    for (cached, expected, observed) in [
        (Some("99"), "99", true),
        (Some("100"), "99", true),
        (Some("98"), "99", false),
        (Some("99"), "100", false),
        (Some("x"), "99", true),
        (Some("98"), "x", true),
        (Some("98"), "0", true),
        (None, "99", false),
    ] {
        let mut cache = Cache::default();
        if let Some(cached) = cached {
            cache.put(leader(0).version(cached));
        }
        assert_eq!(
            cache.has_observed(&written("leader0", version(expected))),
            observed,
            "{cached:?} {expected}"
        );
    }
}

#[test]
fn write_to_a_deleted_object_is_observed() {
    let mut cache = Cache::default();
    cache.put(leader(0).version(2));
    let patched = written("leader0", Expectation::Version("5".into()));
    assert!(!cache.has_observed(&patched));
    cache.delete(leader(0).version(6));
    assert!(cache.has_observed(&patched));
}

#[test]
fn delete_is_observed_when_terminating_absent_or_replaced() {
    let deleted = written("leader0", Expectation::Deleted);
    let mut cache = Cache::default();
    assert!(cache.has_observed(&deleted));
    cache.put(leader(0));
    assert!(!cache.has_observed(&deleted));
    cache.put(leader(0).terminating());
    assert!(cache.has_observed(&deleted));
    cache.put(leader(0).uid("leader1"));
    assert!(cache.has_observed(&deleted));
}

#[test]
fn conflict_is_resolved_by_any_other_version() {
    let rejected = written("leader0", Expectation::NotVersion("1".into()));
    let mut cache = Cache::default();
    assert!(cache.has_observed(&rejected));
    cache.put(leader(0));
    assert!(!cache.has_observed(&rejected));
    cache.put(leader(0).version(2));
    assert!(cache.has_observed(&rejected));
}

#[test]
fn writes_are_observed_for_each_kind() {
    let mut cache = one_group();
    cache.put(
        service("x")
            .of_lws("x")
            .controlled_by("LeaderWorkerSet", "x", "x-uid"),
    );
    cache.put(revision("x"));
    let uid = Uid::from("any");
    for (kind, name) in [
        (Kind::LeaderWorkerSet, "x"),
        (Kind::StatefulSet, "x"),
        (Kind::ControllerRevision, "x"),
        (Kind::Service, "x"),
        (Kind::Pod, "x-0"),
    ] {
        let observed = |name: &str, expected: &str| {
            let target = Target::new(kind, key(name));
            cache.has_observed(&Written {
                target,
                uid: uid.clone(),
                expectation: Expectation::Version(expected.into()),
            })
        };
        assert!(observed(name, "1"), "{kind:?}");
        assert!(!observed("absent", "9999"), "{kind:?}");
    }
}

#[test]
fn relist_shares_only_unchanged_objects_with_the_cache() {
    let mut cache = Cache::default();
    cache.put(leader(0));
    let cached = cache.pod(&key("x-0")).unwrap();
    assert!(Arc::ptr_eq(cached, &leader(0).build().share(&cache)));
    let changed = leader(0).terminating().build();
    assert_eq!(*changed.clone().share(&cache), changed);

    cache.put(lws_fixtures::deployment("x"));
    let cached = cache.deployment(&key("x")).unwrap();
    let listed = lws_fixtures::deployment("x").build();
    assert!(Arc::ptr_eq(cached, &listed.share(&cache)));
}

#[test]
fn leader_name_that_no_pod_can_have_is_not_indexed() {
    let name = "a".repeat(254);
    let mut cache = Cache::default();
    cache.put(worker(0).annotation(annotation::LEADER_NAME, &name));
    assert!(cache.cached_group(&key(&name)).is_none());
    assert!(cache.cached_group(&key("x-0")).is_some());
}

#[test]
fn only_workers_count_as_ready_workers() {
    for (worker_index, expected) in [("1", 1), ("0", 0)] {
        let mut cache = one_group();
        cache.put(worker(0).ready().worker_index(worker_index));
        let sts = cache.with_ready_workers(cache.stateful_set(&key("x-0")).unwrap());
        assert_eq!(
            sts.status.available, expected,
            "worker index {worker_index}"
        );
    }
    let leaders = leader_sts().available(1).shared();
    assert_eq!(one_group().with_ready_workers(&leaders), leaders);
}

#[test]
fn stateful_set_endangers_the_live_claims_that_it_created_and_controls() {
    for (claim, expected) in [
        (claim("data-x-0-1"), true),
        (claim("data-x-0-1").terminating(), false),
        (claim("unrelated"), false),
    ] {
        let claim = claim
            .of_lws("x")
            .in_group(0)
            .controlled_by("StatefulSet", "x-0", "sts0");
        let mut cache = one_group();
        cache.put(claim.clone());
        let sts = cache.stateful_set(&key("x-0")).unwrap();
        assert_eq!(cache.endangers_claims(sts), expected, "{claim:?}");
    }
}
