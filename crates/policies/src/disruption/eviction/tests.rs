//! Eviction decisions before, during and after the replacement of a group. The group has the leader
//! `x-0` and the worker `x-0-1`.

mod newly_unready;

use lws_api::names::{annotation, ds_annotation, ds_label, label};
use lws_cache::Cache;
use lws_fixtures::{
    Builder, CacheExt, at, disaggregated_set, key, leader, leader_sts, lws, pod, worker, worker_sts,
};
use lws_model::{Lws, Node, Pdb, Pod};
use serde_json::{Value, json};

use super::{EvictionDecision, EvictionRequest, decide, is_draining, refusal};
use crate::disruption::groups::max_unavailable;

fn policy() -> Value {
    json!({"disruptionPolicy": {"maxUnavailable": 1}})
}

fn protected() -> Builder<Lws> {
    lws("x").spec(policy())
}

/// Starts a pod of any name that has the labels of a worker of group 0, but no owner.
fn member(name: &str) -> Builder<Pod> {
    pod(name).of_lws("x").in_group(0).worker_index(1)
}

/// Creates or replaces the group. `uid` is that of its leader.
fn add_group(cache: &mut Cache, uid: &str) {
    let (sts, worker_uid) = (format!("{uid}-sts"), format!("{uid}-worker"));
    cache.put(leader("x", 0).uid(uid).created_at(at(0)));
    cache.put(worker_sts("x", 0).uid(&sts).controller_uid(uid));
    cache.put(
        worker("x", 0, 1)
            .uid(&worker_uid)
            .controller_uid(&sts)
            .created_at(at(0)),
    );
}

fn running(lws: Builder<Lws>) -> Cache {
    let mut cache = Cache::default();
    cache.put(lws);
    add_group(&mut cache, "a");
    cache
}

/// Decides an eviction with an optional UID precondition, `seconds` after the pods' creation.
fn evict(cache: &Cache, name: &str, uid: Option<&str>, seconds: i64) -> EvictionDecision {
    let preconditions = serde_json::from_value(json!({"uid": uid})).unwrap();
    let request = EvictionRequest {
        pod: key(name),
        preconditions,
        ..EvictionRequest::default()
    };
    decide(&request, cache, at(seconds))
}

/// Returns the decision to evict the leader with this UID instead.
fn evict_leader(uid: &str) -> EvictionDecision {
    evict_leader_then(uid, EvictionDecision::Wait)
}

fn evict_leader_then(uid: &str, then: EvictionDecision) -> EvictionDecision {
    EvictionDecision::EvictLeader {
        leader: key("x-0"),
        uid: uid.into(),
        then: Box::new(then),
    }
}

#[test]
fn worker_eviction_evicts_the_leader_only_with_a_disruption_policy() {
    let mut cache = running(protected());
    cache.put(member("unrelated-1"));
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
    let independent = json!({"leaderWorkerTemplate": {"restartPolicy": "None"}});
    for cache in [running(lws("x")), running(protected().spec(independent))] {
        assert_eq!(evict(&cache, "x-0-1", None, 0), EvictionDecision::Allow);
    }
}

#[test]
fn uncached_pod_is_read_only_if_its_name_can_return() {
    for (set, expected) in [
        (protected(), EvictionDecision::Uncached),
        (protected().hash_identity(), EvictionDecision::Allow),
    ] {
        assert_eq!(evict(&running(set), "x-1-1", None, 0), expected);
    }
}

#[test]
fn leader_of_an_unrelated_workload_is_not_evicted() {
    for (kind, name, expected) in [
        ("LeaderWorkerSet", "x", evict_leader("a")),
        ("Database", "db", EvictionDecision::Allow),
    ] {
        let mut cache = running(protected());
        cache.put(leader_sts("x").controlled_by(kind, name, &format!("{name}-uid")));
        assert_eq!(evict(&cache, "x-0-1", None, 0), expected, "{kind}");
    }
}

#[test]
fn retried_eviction_never_evicts_the_replacement_pod() {
    let mut cache = running(protected());
    let condition =
        json!([{"type": "DisruptionTarget", "status": "True", "reason": "EvictionByEvictionAPI"}]);
    let evicted = leader("x", 0)
        .uid("a")
        .terminating()
        .status(json!({"conditions": condition}));
    cache.put(evicted.clone());
    for name in ["x-0", "x-0-1"] {
        assert_eq!(evict(&cache, name, None, 0), EvictionDecision::Wait);
        assert_eq!(
            evict(&cache, name, None, 60),
            EvictionDecision::Allow,
            "the leader is stuck"
        );
    }
    cache.delete(evicted);
    assert_eq!(evict(&cache, "x-0-1", None, 0), EvictionDecision::Wait);
    cache.put(leader("x", 0).uid("b"));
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
        ("not a member", member("copy-1").terminating()),
        ("no owner", member("x-0-1").created_at(at(0))),
        (
            "beyond the size",
            member("x-0-2")
                .worker_index(2)
                .controlled_by("StatefulSet", "x-0", "a-sts"),
        ),
    ] {
        let mut cache = running(protected());
        let pod = pod.build();
        cache.put(pod.clone());
        assert_eq!(
            evict(&cache, &pod.key().name, None, 0),
            EvictionDecision::Allow,
            "{case}"
        );
    }

    let mut cache = running(protected());
    let not_a_leader = leader("x", 0).uid("a").worker_index(1);
    cache.put(not_a_leader);
    assert_eq!(evict(&cache, "x-0-1", None, 0), EvictionDecision::Allow);

    let mut cache = running(protected());
    cache.put(worker_sts("x", 0).uid("a-sts").orphaned());
    assert_eq!(evict(&cache, "x-0-1", None, 0), EvictionDecision::Allow);

    let cache = running(protected().terminating());
    assert_eq!(evict(&cache, "x-0-1", None, 0), EvictionDecision::Allow);

    // A Hash group is never replaced by pods of the same names.
    let cache = running(protected().spec(json!({"groupIdentity": "Hash"})));
    assert_eq!(evict(&cache, "x-1", None, 0), EvictionDecision::Allow);
}

#[test]
fn worker_that_its_leader_controls_directly_evicts_the_leader() {
    let mut cache = running(protected());
    cache.put(member("x-0-1").controlled_by("Pod", "x-0", "a"));
    assert_eq!(evict(&cache, "x-0-1", None, 0), evict_leader("a"));
}

#[test]
fn disruption_policy_of_a_role_protects_its_child() {
    let child = lws("x")
        .label(ds_label::NAME, "pd")
        .label(ds_label::ROLE, "a")
        .controlled_by("DisaggregatedSet", "pd", "pd-uid");
    for (spec, expected) in [
        (policy(), evict_leader("a")),
        (json!({}), EvictionDecision::Allow),
    ] {
        let mut cache = running(child.clone());
        let roles = json!([{"name": "a", "spec": spec}]);
        cache.put(
            disaggregated_set("pd")
                .spec(json!({"roles": roles}))
                .build(),
        );
        assert_eq!(evict(&cache, "x-0-1", None, 0), expected);
    }
}

#[test]
fn limit_of_a_role_follows_its_current_policy_and_desired_groups() {
    let child = |name: &str| {
        lws(name)
            .spec(policy())
            .replicas(4)
            .labels(json!({ds_label::NAME: "pd", ds_label::ROLE: "a"}))
            .controlled_by("DisaggregatedSet", "pd", "pd-uid")
    };
    let roles = json!([{"name": "a", "spec": {"disruptionPolicy": {"maxUnavailable": "50%"}}}]);
    for (case, other, desired, expected) in [
        ("no status", child("y"), None, 4),
        ("deleted child", child("y").terminating(), None, 2),
        ("surge", child("y"), Some(6), 3),
    ] {
        let status = json!({"roleStatuses": [{"name": "a", "desiredReplicas": desired}]});
        let mut cache = Cache::default();
        cache.put(
            disaggregated_set("pd")
                .spec(json!({"roles": roles}))
                .status(status),
        );
        cache.put(child("x"));
        cache.put(other);
        let limit = max_unavailable(&child("x").build(), &cache);
        assert_eq!(limit, expected, "{case}");
    }
}

#[test]
fn leader_is_evicted_only_if_the_resource_version_of_the_worker_matches() {
    for (version, expected) in [("1", evict_leader("a")), ("2", EvictionDecision::Conflict)] {
        let request = EvictionRequest {
            pod: key("x-0-1"),
            preconditions: serde_json::from_value(json!({"resourceVersion": version})).unwrap(),
            ..EvictionRequest::default()
        };
        assert_eq!(decide(&request, &running(protected()), at(0)), expected);
    }
}

#[test]
fn terminating_worker_does_not_evict_its_leader() {
    let mut cache = running(protected());
    cache.put(
        worker("x", 0, 1)
            .uid("a-worker")
            .controller_uid("a-sts")
            .terminating(),
    );
    for (uid, seconds, expected) in [
        (Some("a-worker"), 0, EvictionDecision::Allow),
        (None, 59, EvictionDecision::Wait),
        (None, 60, EvictionDecision::Allow),
    ] {
        assert_eq!(
            evict(&cache, "x-0-1", uid, seconds),
            expected,
            "{uid:?} {seconds}"
        );
    }
}

fn by_eviction() -> Value {
    json!({"reason": "EvictionByEvictionAPI"})
}

#[test]
fn replacement_on_a_draining_node_is_evicted_again() {
    let mut cache = running(protected());
    cache.put(leader("x", 0).uid("a").status(by_eviction()));
    add_group(&mut cache, "b");
    assert!(matches!(
        evict(&cache, "x-0-1", None, 0),
        EvictionDecision::Replaced { .. }
    ));
    let request = EvictionRequest {
        pod: key("x-0-1"),
        is_node_draining: Some(true),
        ..EvictionRequest::default()
    };
    assert_eq!(decide(&request, &cache, at(0)), evict_leader("b"));
}

#[test]
fn only_evictions_of_protected_ordinal_leaders_are_remembered() {
    let evicted_leader = || leader("x", 0).uid("a");
    let evicted_worker = worker("x", 0, 1).uid("a-worker").controller_uid("a-sts");
    for (case, lws, pod, expected) in [
        ("leader", protected(), evicted_leader(), true),
        ("no policy", lws("x"), evicted_leader(), false),
        ("Hash", protected(), evicted_leader().hash_identity(), false),
        ("worker", protected(), evicted_worker, false),
        (
            "not a member",
            protected(),
            member("copy").worker_index(0),
            false,
        ),
    ] {
        let pod = pod.status(by_eviction()).build();
        let mut cache = running(lws.clone());
        cache.put(pod.clone());
        cache.delete(pod.clone());
        assert_eq!(
            cache.replaces_evicted_pod(&lws.build(), &pod),
            expected,
            "{case}"
        );
    }
}

#[test]
fn pod_with_an_invented_owner_waits_only_while_it_is_new() {
    for kind in ["StatefulSet", "Pod"] {
        let mut cache = running(protected());
        let forged = worker("x", 7, 1).controlled_by(kind, "x-7", "invented");
        cache.put(forged.created_at(at(0)));
        assert_eq!(evict(&cache, "x-7-1", None, 29), EvictionDecision::Wait);
        assert_eq!(evict(&cache, "x-7-1", None, 30), EvictionDecision::Allow);
    }
}

#[test]
fn retained_pod_counts_as_gone_once_it_has_exited() {
    for lws in [protected(), lws("x")] {
        let mut cache = running(lws);
        let exhausted = leader("x", 0).uid("a").exhausted().retained().terminating();
        cache.put(exhausted.clone());
        cache.put(worker("x", 0, 1).controller_uid("a-sts").retained());
        for name in ["x-0", "x-0-1"] {
            assert_eq!(evict(&cache, name, None, 0), EvictionDecision::Wait);
        }
        cache.put(exhausted.phase("Failed"));
        assert_eq!(evict(&cache, "x-0", None, 0), EvictionDecision::Exited);
        let for_replacement = evict(&cache, "x-0", Some("b"), 0);
        assert_ne!(for_replacement, EvictionDecision::Exited);
    }
}

/// Starts the child `x` of the DisaggregatedSet `pd`, for the role `a`.
fn protected_child() -> Builder<Lws> {
    protected()
        .label(ds_label::ROLE, "a")
        .controlled_by("DisaggregatedSet", "pd", "pd-uid")
}

/// Starts a budget that selects all pods and allows this many disruptions.
fn pdb(name: &str, allowed: u32) -> Builder<Pdb> {
    let status = json!({
        "disruptionsAllowed": allowed, "currentHealthy": 0, "desiredHealthy": 0, "expectedPods": 0,
    });
    let metadata = json!({"namespace": "ns", "name": name, "uid": name});
    Builder::from_json(json!({"metadata": metadata, "spec": {"selector": {}}, "status": status}))
}

#[test]
fn closed_budget_is_reported_on_the_set_that_has_the_policy() {
    for (lws, is_ready, allowed, expected) in [
        (protected(), true, 0, Some("x")),
        (protected_child(), true, 0, Some("pd")),
        (protected(), true, 1, None),
        (protected(), false, 0, None),
        (lws("x"), true, 0, None),
    ] {
        let mut cache = running(lws);
        cache.put(leader("x", 0).uid("a").ready_if(is_ready));
        cache.put(pdb("budget", allowed));
        let regarding = refusal(&key("x-0"), &cache).map(|(_, event)| event.regarding.target.key);
        assert_eq!(regarding, expected.map(key));
    }
}

#[test]
fn eviction_waits_while_an_open_budget_selects_a_new_worker_of_a_starting_group() {
    let budget = |allowed| pdb("x-groups", allowed).controlled_by("LeaderWorkerSet", "x", "x-uid");
    let first_group = json!({"selector": {"matchLabels": {label::GROUP_INDEX: "0"}}});
    let unlimited = json!({"minAvailable": 0});
    for (case, pdb, now, is_waiting) in [
        ("outdated", budget(2), 0, true),
        ("never updated", budget(2), 30, false),
        ("updated", budget(1).spec(first_group), 0, false),
        ("closed", budget(0), 0, false),
        ("unlimited", budget(2).spec(unlimited), 0, false),
        ("a user's", pdb("mine", 2), 0, false),
    ] {
        let mut cache = running(protected());
        cache.put(leader("x", 0).uid("a").ready());
        cache.put(leader("x", 1).size(2).unready());
        cache.put(worker_sts("x", 1).controller_uid("x-1-pod"));
        cache.put(worker("x", 1, 1).created_at(at(0)).ready());
        cache.put(pdb);
        let decision = evict(&cache, "x-0", None, now);
        assert_eq!(decision == EvictionDecision::Wait, is_waiting, "{case}");
        assert_eq!(evict(&cache, "x-1", None, now), EvictionDecision::Allow);
    }
}

#[test]
fn retry_does_not_evict_a_group_that_was_recreated_while_a_drain_waited() {
    for is_cordoned in [true, false] {
        let mut cache = running(protected());
        let node = json!({"metadata": {"name": "n"}, "spec": {"unschedulable": is_cordoned}});
        cache.put(Builder::<Node>::from_json(node));
        cache.put(worker("x", 0, 1).uid("a-worker").on_node("n"));
        add_group(&mut cache, "b");
        let decision = evict(&cache, "x-0-1", None, 0);
        assert_eq!(
            matches!(decision, EvictionDecision::Replaced { .. }),
            is_cordoned
        );
    }
}

fn bound_leader() -> Builder<Pod> {
    leader("x", 0)
        .uid("a")
        .size(2)
        .on_node("n")
        .created_at(at(0))
}

fn bound_worker() -> Builder<Pod> {
    worker("x", 0, 1)
        .uid("a-worker")
        .controller_uid("a-sts")
        .on_node("n")
        .created_at(at(0))
}

fn serving(lws: Builder<Lws>) -> Cache {
    let mut cache = running(lws);
    cache.put(bound_leader().ready());
    cache.put(bound_worker().ready());
    cache
}

/// Builds the eviction of the worker, whose stored labels are known.
fn of_worker(grace_period_seconds: Option<i64>) -> EvictionRequest {
    let labels = json!({label::WORKER_INDEX: "1", "by-hand": "yes"});
    EvictionRequest {
        pod: key("x-0-1"),
        grace_period_seconds,
        labels: serde_json::from_value(labels).unwrap(),
        ..EvictionRequest::default()
    }
}

fn selecting(pdb: Builder<Pdb>, key: &str, value: &str) -> Builder<Pdb> {
    pdb.spec(json!({"selector": {"matchLabels": {key: value}}}))
}

fn is_refused(decision: &EvictionDecision) -> bool {
    matches!(decision, EvictionDecision::Refuse(_))
}

#[test]
fn budget_of_the_user_counts_every_eviction_of_a_worker_that_it_selects() {
    let workers = |allowed| selecting(pdb("mine", allowed), label::WORKER_INDEX, "1");
    let in_order = evict_leader_then("a", EvictionDecision::Allow);
    for (case, mine, is_leader_ready, expected) in [
        ("closed", workers(0), true, EvictionDecision::Allow),
        ("stricter", workers(1), true, EvictionDecision::Allow),
        ("as generous", workers(2), true, in_order),
        ("unready leader", workers(2), false, EvictionDecision::Allow),
        (
            "by an uncached label",
            selecting(pdb("mine", 0), "by-hand", "yes"),
            true,
            EvictionDecision::Allow,
        ),
        ("with the leader", pdb("mine", 1), true, evict_leader("a")),
        (
            "with an unready leader",
            pdb("mine", 0),
            false,
            EvictionDecision::Allow,
        ),
        (
            "unrelated",
            selecting(pdb("mine", 0), "app", "db"),
            true,
            evict_leader("a"),
        ),
    ] {
        let mut cache = serving(protected());
        cache.put(bound_leader().ready_if(is_leader_ready));
        let managed = pdb("x-groups", 2).controlled_by("LeaderWorkerSet", "x", "x-uid");
        cache.put(selecting(managed, label::WORKER_INDEX, "0"));
        cache.put(mine);
        assert_eq!(
            evict(&cache, "x-0-1", None, 99),
            EvictionDecision::ReadLabels
        );
        assert_eq!(decide(&of_worker(None), &cache, at(99)), expected, "{case}");
    }
}

#[test]
fn budget_of_the_user_is_compared_only_with_the_policies_of_sets_that_it_can_select() {
    let in_order = evict_leader_then("a", EvictionDecision::Allow);
    for ((key, value), other_worker, expected) in [
        ((label::WORKER_INDEX, "1"), 2, in_order),
        ((label::WORKER_INDEX, "1"), 1, EvictionDecision::Allow),
        (("by-hand", "yes"), 2, EvictionDecision::Allow),
    ] {
        let mut cache = serving(protected());
        cache.put(lws("y").spec(policy()));
        cache.put(worker("y", 0, other_worker));
        for set in ["x", "y"] {
            let (name, uid) = (format!("{set}-groups"), format!("{set}-uid"));
            let managed = pdb(&name, 1).controlled_by("LeaderWorkerSet", set, &uid);
            let of_set = selecting(managed, label::NAME, set);
            cache.put(selecting(of_set, label::WORKER_INDEX, "0"));
        }
        cache.put(selecting(pdb("mine", 1), key, value));
        assert_eq!(decide(&of_worker(None), &cache, at(99)), expected, "{key}");
    }
}

#[test]
fn closed_budget_of_a_worker_protects_its_leader_unless_the_group_is_broken() {
    for (allowed, is_ready, expected) in [(0, true, true), (1, true, false), (0, false, false)] {
        let mut cache = serving(protected());
        cache.put(bound_worker().ready_if(is_ready));
        cache.put(selecting(pdb("mine", allowed), label::WORKER_INDEX, "1"));
        assert_eq!(is_refused(&evict(&cache, "x-0", None, 99)), expected);
    }
}

#[test]
fn requested_grace_period_reaches_the_worker_once_its_leader_is_evicted() {
    let mut cache = serving(protected());
    let evict = |cache: &Cache, seconds| decide(&of_worker(Some(seconds)), cache, at(0));
    let deletion = EvictionDecision::DeleteWorker("a-worker".into());
    assert_eq!(evict(&cache, 30), evict_leader("a"), "the pod's own");
    assert_eq!(evict(&cache, 5), evict_leader_then("a", deletion.clone()));
    cache.put(bound_leader().terminating());
    assert_eq!(evict(&cache, 30), EvictionDecision::Wait);
    assert_eq!(evict(&cache, 5), deletion);

    let mut guarded = cache.clone();
    guarded.put(selecting(pdb("mine", 0), label::WORKER_INDEX, "1"));
    assert_eq!(
        evict(&guarded, 5),
        EvictionDecision::Allow,
        "no deletion past a budget"
    );
    cache.put(bound_worker().terminating());
    assert_eq!(evict(&cache, 5), EvictionDecision::Allow);
}

#[test]
fn group_that_does_not_serve_can_be_evicted_under_the_strictest_policy() {
    let in_backoff = bound_leader().annotation(annotation::GROUP_RECREATE_PENDING, "now");
    for (case, leader) in [
        ("starting", bound_leader()),
        ("no node", bound_leader().on_node("")),
        ("failed", in_backoff),
    ] {
        let mut cache = serving(lws("x").replicas(1).spec(json!({
            "disruptionPolicy": {"maxUnavailable": 0, "waitForReplacementSeconds": 900},
            "failurePolicy": {"startupDeadlineSeconds": 3600},
        })));
        cache.put(leader.unready());
        let decisions = ["x-0", "x-0-1"].map(|pod| evict(&cache, pod, None, 99));
        let expected = [EvictionDecision::Allow, evict_leader("a")];
        assert_eq!(decisions, expected, "{case}");
    }
}

#[test]
fn closed_budget_of_an_unready_leader_does_not_keep_its_workers() {
    let unready = || bound_leader().unready();
    for (case, leader, allowed, expected) in [
        ("closed", unready(), 0, EvictionDecision::Allow),
        ("open", unready(), 1, evict_leader("a")),
        (
            "leaving",
            unready().terminating(),
            0,
            EvictionDecision::Wait,
        ),
    ] {
        let mut cache = serving(protected());
        cache.put(leader);
        cache.put(selecting(pdb("mine", allowed), label::WORKER_INDEX, "0"));
        assert_eq!(decide(&of_worker(None), &cache, at(0)), expected, "{case}");
    }
}

#[test]
fn last_slice_that_serves_is_kept_while_another_is_on_its_way_back() {
    let child = |role: &str, slice: u32| {
        let available = json!({"type": "Available", "status": "True", "reason": "r", "message": "", "lastTransitionTime": at(0)});
        lws(&format!("{role}{slice}"))
            .spec(policy())
            .replicas(1)
            .labels(json!({ds_label::NAME: "pd", ds_label::ROLE: role}))
            .label(ds_label::SLICE, slice)
            .controlled_by("DisaggregatedSet", "pd", "pd-uid")
            .status(json!({"conditions": [available]}))
    };
    let ds = |spec: Value| {
        let roles = ["p", "d"].map(|name| json!({"name": name, "spec": spec}));
        disaggregated_set("pd")
            .spec(json!({"slices": 2, "roles": roles}))
            .build()
    };
    let mut cache = Cache::default();
    cache.put(ds(policy()));
    for (role, slice) in [("p", 0), ("d", 0), ("p", 1), ("d", 1)] {
        cache.put(child(role, slice));
        cache.put(leader(&format!("{role}{slice}"), 0).size(1).ready());
    }
    assert_eq!(evict(&cache, "p0-0", None, 0), EvictionDecision::Allow);
    assert_eq!(evict(&cache, "d1-0", None, 0), EvictionDecision::Delay);

    cache.put(leader("p0", 0).terminating());
    assert!(is_refused(&evict(&cache, "d1-0", None, 0)));
    assert_eq!(evict(&cache, "d0-0", None, 0), EvictionDecision::Allow);

    let mut busy = cache.clone();
    busy.put(leader("d1", 0).size(1).newly_unready());
    for name in ["p1-0", "d1-0"] {
        assert!(is_refused(&evict(&busy, name, None, 10)), "{name}");
        assert_eq!(evict(&busy, name, None, 120), EvictionDecision::Allow);
    }
    busy.put(leader("d1", 1).size(1).unready());
    assert_eq!(evict(&busy, "d1-1", None, 10), EvictionDecision::Allow);

    let [mut second_group, mut exhausted, mut never_available] = [(); 3].map(|()| cache.clone());
    second_group.put(leader("d1", 1).size(1).ready());
    exhausted.put(leader("p0", 0).exhausted().terminating());
    never_available.put(child("p", 0).status(json!({"conditions": []})));
    let mut retired = cache.clone();
    let empty = child("p", 0).replicas(0);
    retired.put(empty.annotation(ds_annotation::INITIAL_REPLICAS, 1));
    let mut unlimited = cache;
    unlimited.put(ds(json!({"disruptionPolicy": {"maxUnavailable": "100%"}})));
    for cache in [second_group, exhausted, never_available, retired, unlimited] {
        assert_eq!(evict(&cache, "d1-0", None, 0), EvictionDecision::Allow);
    }
}
