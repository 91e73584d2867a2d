//! Eviction decisions before, during and after the replacement of a group. The group has the leader
//! `x-0` and the worker `x-0-1`, and is *protected* if its LeaderWorkerSet has a
//! `disruptionPolicy`.

use jiff::{SignedDuration, Timestamp};
use lws_api::names::{annotation, ds_label, label};
use serde_json::json;

use super::{EvictionDecision, EvictionRequest, decide, is_draining};
use crate::cache::tests::{
    Edit, annotated, key, labeled, leader, lws, owner, pod, terminating, worker, worker_sts,
};
use crate::cache::{Cache, Change};
use crate::model::fixture::ds;
use crate::model::wire;

const START: &str = "2026-01-01T00:00:00Z";

fn at(seconds: i64) -> Timestamp {
    START.parse::<Timestamp>().unwrap() + SignedDuration::from_secs(seconds)
}

fn policy() -> Edit<'static> {
    ("/spec/disruptionPolicy", json!({"maxUnavailable": 1}))
}

/// Creates or replaces the group. `uid` is that of its leader.
fn add_group(cache: &mut Cache, uid: &str) {
    let created = [("/metadata/creationTimestamp", json!(START))];
    let (sts, worker_uid) = (format!("{uid}-sts"), format!("{uid}-worker"));
    cache.apply_pods(Change::Applied(leader("0", uid, &created)));
    cache.apply_stateful_sets(Change::Applied(worker_sts("0", &sts, uid)));
    cache.apply_pods(Change::Applied(worker("0", &worker_uid, &sts, &created)));
}

fn running(edits: &[Edit<'_>]) -> Cache {
    let mut cache = Cache::default();
    cache.apply_leader_worker_sets(Change::Applied(lws(edits)));
    add_group(&mut cache, "a");
    cache
}

/// Decides an eviction with an optional UID precondition, `seconds` after the pods' creation.
fn evict(cache: &Cache, name: &str, uid: Option<&str>, seconds: i64) -> EvictionDecision {
    let preconditions = serde_json::from_value(json!({"uid": uid})).unwrap();
    let request = EvictionRequest {
        pod: key(name),
        preconditions,
        is_node_draining: false,
    };
    decide(&request, cache, at(seconds))
}

/// Returns the decision to evict the leader with this UID instead.
fn evict_leader(uid: &str) -> EvictionDecision {
    EvictionDecision::EvictLeader(key("x-0"), uid.into())
}

#[test]
fn worker_eviction_evicts_the_leader_only_with_a_disruption_policy() {
    let mut cache = running(&[policy()]);
    cache.apply_pods(Change::Applied(pod("unrelated-1", "i", "1", "0", &[])));
    for (name, expected) in [
        ("x-0-1", evict_leader("a")),
        ("x-0", EvictionDecision::Allow),
        ("unrelated-1", EvictionDecision::Allow),
        ("db-0", EvictionDecision::Allow),
        ("x-1", EvictionDecision::Uncached),
        ("x-1-1", EvictionDecision::Uncached),
    ] {
        assert_eq!(evict(&cache, name, None, 0), expected, "{name}");
    }
    let independent = ("/spec/leaderWorkerTemplate/restartPolicy", json!("None"));
    for cache in [running(&[]), running(&[policy(), independent])] {
        assert_eq!(evict(&cache, "x-0-1", None, 0), EvictionDecision::Allow);
    }
}

#[test]
fn leader_of_an_unrelated_workload_is_not_evicted() {
    for (kind, name, expected) in [
        ("LeaderWorkerSet", "x", evict_leader("a")),
        ("Database", "db", EvictionDecision::Allow),
    ] {
        let mut cache = running(&[policy()]);
        let uid = if name == "x" {
            lws(&[]).meta.uid
        } else {
            name.into()
        };
        let owner = json!({"apiVersion": "v1", "kind": kind, "name": name, "uid": uid.as_str(), "controller": true});
        let sts = json!({"metadata": {"namespace": &*key("x").namespace, "name": "x", "ownerReferences": [owner]}, "spec": {}});
        let sts: wire::StatefulSet = serde_json::from_value(sts).unwrap();
        cache.apply_stateful_sets(Change::Applied(sts.into()));
        assert_eq!(evict(&cache, "x-0-1", None, 0), expected, "{kind}");
    }
}

#[test]
fn retried_eviction_never_evicts_the_replacement_pod() {
    let mut cache = running(&[policy()]);
    let condition =
        json!([{"type": "DisruptionTarget", "status": "True", "reason": "EvictionByEvictionAPI"}]);
    let evicted = leader(
        "0",
        "a",
        &[terminating(), ("/status/conditions", condition)],
    );
    cache.apply_pods(Change::Applied(evicted.clone()));
    for name in ["x-0", "x-0-1"] {
        assert_eq!(evict(&cache, name, None, 0), EvictionDecision::Wait);
        assert_eq!(
            evict(&cache, name, None, 31),
            EvictionDecision::Allow,
            "the leader is stuck"
        );
    }
    cache.apply_pods(Change::Deleted(evicted));
    assert_eq!(evict(&cache, "x-0-1", None, 0), EvictionDecision::Wait);
    cache.apply_pods(Change::Applied(leader("0", "b", &[])));
    assert_eq!(evict(&cache, "x-0-1", None, 0), EvictionDecision::Wait);

    add_group(&mut cache, "b");
    for name in ["x-0", "x-0-1"] {
        assert!(matches!(
            evict(&cache, name, None, 29),
            EvictionDecision::Replaced { .. }
        ));
    }
    assert_eq!(
        evict(&cache, "x-0-1", Some("a-worker"), 0),
        EvictionDecision::Conflict
    );
    assert_eq!(
        evict(&cache, "x-0-1", Some("b-worker"), 0),
        evict_leader("b")
    );
    assert_eq!(evict(&cache, "x-0-1", None, 30), evict_leader("b"));

    // This replacement does not follow an eviction.
    add_group(&mut cache, "c");
    assert_eq!(evict(&cache, "x-0-1", None, 0), evict_leader("c"));
}

#[test]
fn node_drain_applies_only_to_pods_that_are_older_than_its_taint() {
    let cordoned = |seconds| {
        let taint = json!({"key": "node.kubernetes.io/unschedulable", "timeAdded": at(seconds).to_string()});
        json!({"unschedulable": true, "taints": [taint]})
    };
    for (node, expected) in [
        (json!({"taints": [{"key": "gpu"}]}), false),
        (json!({"taints": [{"key": "karpenter.sh/disrupted"}]}), true),
        (json!({"unschedulable": true}), true),
        (cordoned(1), true),
        (cordoned(-1), false),
    ] {
        let spec = serde_json::from_value(node.clone()).unwrap();
        assert_eq!(is_draining(&spec, at(0)), expected, "{node}");
    }
}

#[test]
fn eviction_of_a_pod_that_no_protected_leader_controls_is_allowed() {
    for (case, pod) in [
        (
            "not a member",
            pod("copy-1", "i", "1", "0", &[terminating()]),
        ),
        (
            "beyond the size",
            pod(
                "x-0-2",
                "i",
                "2",
                "0",
                &[(
                    "/metadata/ownerReferences",
                    owner("StatefulSet", "x-0", "a-sts"),
                )],
            ),
        ),
    ] {
        let mut cache = running(&[policy()]);
        cache.apply_pods(Change::Applied(pod.clone()));
        assert_eq!(
            evict(&cache, &pod.key().name, None, 0),
            EvictionDecision::Allow,
            "{case}"
        );
    }

    let mut cache = running(&[policy()]);
    let not_a_leader = leader("0", "a", &[labeled(label::WORKER_INDEX, "1")]);
    cache.apply_pods(Change::Applied(not_a_leader));
    assert_eq!(evict(&cache, "x-0-1", None, 0), EvictionDecision::Allow);

    let cache = running(&[policy(), terminating()]);
    assert_eq!(evict(&cache, "x-0-1", None, 0), EvictionDecision::Allow);

    // A Hash group is never replaced by pods of the same names.
    let cache = running(&[policy(), ("/spec/groupIdentity", json!("Hash"))]);
    assert_eq!(evict(&cache, "x-1", None, 0), EvictionDecision::Allow);
}

#[test]
fn worker_that_its_leader_controls_directly_evicts_the_leader() {
    let mut cache = running(&[policy()]);
    let owner = ("/metadata/ownerReferences", owner("Pod", "x-0", "a"));
    cache.apply_pods(Change::Applied(pod("x-0-1", "i", "1", "0", &[owner])));
    assert_eq!(evict(&cache, "x-0-1", None, 0), evict_leader("a"));
}

#[test]
fn disruption_policy_of_a_role_protects_its_child() {
    let child = [
        labeled(ds_label::NAME, "pd"),
        labeled(ds_label::ROLE, "a"),
        (
            "/metadata/ownerReferences",
            owner("DisaggregatedSet", "pd", "pd-uid"),
        ),
    ];
    for (policy, expected) in [
        (policy().1, evict_leader("a")),
        (json!(null), EvictionDecision::Allow),
    ] {
        let mut cache = running(&child);
        let roles = json!([{"name": "a", "spec": {"disruptionPolicy": policy}}]);
        cache.apply_disaggregated_sets(Change::Applied(ds("pd", json!({"roles": roles}))));
        assert_eq!(evict(&cache, "x-0-1", None, 0), expected);
    }
}

#[test]
fn leader_is_evicted_only_if_the_resource_version_of_the_worker_matches() {
    for (version, expected) in [("1", evict_leader("a")), ("2", EvictionDecision::Conflict)] {
        let request = EvictionRequest {
            pod: key("x-0-1"),
            preconditions: serde_json::from_value(json!({"resourceVersion": version})).unwrap(),
            is_node_draining: false,
        };
        assert_eq!(decide(&request, &running(&[policy()]), at(0)), expected);
    }
}

#[test]
fn terminating_worker_does_not_evict_its_leader() {
    let mut cache = running(&[policy()]);
    cache.apply_pods(Change::Applied(worker(
        "0",
        "a-worker",
        "a-sts",
        &[terminating()],
    )));
    for (uid, seconds, expected) in [
        (Some("a-worker"), 0, EvictionDecision::Allow),
        (None, 30, EvictionDecision::Wait),
        (None, 31, EvictionDecision::Allow),
    ] {
        assert_eq!(
            evict(&cache, "x-0-1", uid, seconds),
            expected,
            "{uid:?} {seconds}"
        );
    }
}

fn by_eviction() -> Edit<'static> {
    ("/status/reason", json!("EvictionByEvictionAPI"))
}

#[test]
fn replacement_on_a_draining_node_is_evicted_again() {
    let mut cache = running(&[policy()]);
    cache.apply_pods(Change::Applied(leader("0", "a", &[by_eviction()])));
    add_group(&mut cache, "b");
    assert!(matches!(
        evict(&cache, "x-0-1", None, 0),
        EvictionDecision::Replaced { .. }
    ));
    let request = EvictionRequest {
        pod: key("x-0-1"),
        preconditions: Default::default(),
        is_node_draining: true,
    };
    assert_eq!(decide(&request, &cache, at(0)), evict_leader("b"));
}

#[test]
fn only_evictions_of_protected_ordinal_leaders_are_remembered() {
    let evicted = [by_eviction()];
    let hash = [by_eviction(), annotated(annotation::GROUP_IDENTITY, "Hash")];
    for (case, edits, pod, expected) in [
        ("leader", vec![policy()], leader("0", "a", &evicted), true),
        ("no policy", vec![], leader("0", "a", &evicted), false),
        ("Hash", vec![policy()], leader("0", "a", &hash), false),
        (
            "worker",
            vec![policy()],
            worker("0", "a-worker", "a-sts", &evicted),
            false,
        ),
        (
            "not a member",
            vec![policy()],
            pod("copy", "i", "0", "0", &evicted),
            false,
        ),
    ] {
        let mut cache = running(&edits);
        cache.apply_pods(Change::Applied(pod.clone()));
        cache.apply_pods(Change::Deleted(pod.clone()));
        assert_eq!(
            cache.replaces_evicted_leader(&lws(&edits), &pod),
            expected,
            "{case}"
        );
    }
}
