//! Evictions of a group that was ready until second 0.

use lws_fixtures::node;

use super::*;

/// Caches a set of 2 replicas whose other group is missing, so that the policy needs this one.
fn busy(set: Builder<Lws>) -> Cache {
    let mut cache = serving(set.replicas(2));
    cache.put(bound_leader().newly_unready());
    cache
}

/// Returns whether the evictions of the leader and of the worker are refused.
fn refusals(cache: &Cache, seconds: i64) -> [bool; 2] {
    let of_leader = evict(cache, "x-0", None, seconds);
    [of_leader, decide(&of_worker(None), cache, at(seconds))].map(|it| is_refused(&it))
}

#[test]
fn newly_unready_group_is_kept_until_its_deadline() {
    for (policy, deadline) in [
        (Value::Null, 120),
        (json!({"unreadyDeadlineSeconds": 30}), 30),
        (json!({"unreadyDeadlineSeconds": 900}), 120),
        (json!({"unreadyDeadlineSeconds": 0}), 120),
    ] {
        let by_leader = busy(protected().spec(json!({"failurePolicy": policy})));
        let mut by_worker = by_leader.clone();
        by_worker.put(bound_leader().newly_unready().ready());
        by_worker.put(bound_worker().unready_since(at(0)));
        for cache in [by_leader, by_worker] {
            assert_eq!(refusals(&cache, deadline - 1), [true; 2], "{policy}");
            assert_eq!(refusals(&cache, deadline), [false; 2], "{policy}");
        }
    }
}

#[test]
fn newly_unready_group_is_refused_only_where_a_ready_one_would_be() {
    let other = || leader("x", 1).size(1);
    for (limit, other, expected) in [
        (1, other().ready(), false),
        (0, other().ready(), true),
        (1, other().unready(), true),
        (1, other().newly_unready(), true),
        (2, other().unready(), false),
    ] {
        let mut cache = busy(lws("x").spec(json!({"disruptionPolicy": {"maxUnavailable": limit}})));
        cache.put(other.clone());
        assert_eq!(refusals(&cache, 10), [expected; 2], "{limit} {other:?}");
    }
}

#[test]
fn unready_group_that_will_not_recover_is_evicted_at_once() {
    let unready = || bound_leader().newly_unready();
    for (case, pod) in [
        ("never ready", bound_leader().unready_since(at(0))),
        (
            "failed",
            unready().annotation(annotation::GROUP_RECREATE_PENDING, "now"),
        ),
        ("missing worker", unready().size(3)),
        ("exited worker", bound_worker().phase("Failed")),
        ("deleted worker", bound_worker().ready().terminating()),
        ("lost node", bound_worker().ready().on_node("lost")),
    ] {
        let mut cache = busy(protected());
        cache.put(node("n").ready_status("True", at(0)));
        cache.put(node("lost").ready_status("Unknown", at(0)));
        assert_eq!(refusals(&cache, 10), [true; 2]);
        cache.put(pod);
        assert_eq!(
            evict(&cache, "x-0", None, 10),
            EvictionDecision::Allow,
            "{case}"
        );
    }
}

#[test]
fn budgets_of_the_user_apply_to_all_pods_of_a_newly_unready_group() {
    let mut cache = busy(protected());
    cache.put(selecting(pdb("mine", 0), label::WORKER_INDEX, "0"));
    assert_eq!(evict(&cache, "x-0", None, 10), EvictionDecision::Allow);
    assert_eq!(decide(&of_worker(None), &cache, at(10)), evict_leader("a"));

    let mut cache = busy(protected());
    cache.put(leader("x", 1).size(1).ready());
    cache.put(selecting(pdb("mine", 0), label::WORKER_INDEX, "1"));
    assert!(is_refused(&evict(&cache, "x-0", None, 10)));
}
