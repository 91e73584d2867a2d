//! The waits of an Ordinal leader outside a rollout. `hash::tests` has those of Hash leaders.

use lws_api::names::annotation;
use lws_fixtures::{StepExt, at, secs, service};
use lws_model::unsupported::Unsupported;

use super::*;
use crate::LeaderDenial;

fn only_group() -> Builder<Lws> {
    set("a", 0, 1).replicas(1)
}

fn gated() -> Builder<Pod> {
    owned_leader("a", 0).gated()
}

fn events(plan: &Plan) -> Vec<String> {
    let events = plan.events.iter();
    events
        .map(|it| format!("{}: {}", it.reason, it.note))
        .collect()
}

/// Asserts that no leader starts, and that the event about the wait contains `expected`.
fn assert_waits(cache: &Cache, expected: &str) {
    let plan = planned(cache, 5);
    assert_eq!(written(&plan, Reason::GateRemoved), "", "{expected}");
    assert!(events(&plan)[0].contains(expected), "{:?}", events(&plan));
}

#[test]
fn leader_waits_for_the_workers_of_its_index_unless_nothing_deletes_them() {
    let deferred = "GroupReplacementDeferred: Leader pod a-0 waits for 1 terminating group(s) to \
                    be removed before scheduling";
    for (old, waits) in [
        (worker("a", 0, 1).orphaned().terminating(), true),
        (worker("a", 0, 7), true),
        (
            worker("a", 0, 1)
                .orphaned()
                .annotation(annotation::WORKLOAD_NAME, "other"),
            true,
        ),
        (worker("a", 0, 1).orphaned(), false),
        (worker("a", 0, 1).name("copy").terminating(), false),
        (worker("a", 1, 1).terminating(), false),
    ] {
        let mut cache = cluster(only_group(), "g");
        cache.put(old.clone());
        if waits {
            assert_waits(&cache, deferred);
            assert!(cache.delete(old).lws.contains(&key("a")));
        }
        assert_eq!(started(&cache), "0");
    }
    let mut cache = cluster(only_group(), "g");
    cache.put(worker_sts("a", 0).controller_uid("earlier"));
    assert_waits(&cache, deferred);
}

#[test]
fn leader_waits_for_its_own_service() {
    let mut cache = cluster(only_group(), "g");
    cache.put(
        gated()
            .subdomain("a-0")
            .annotation(annotation::SUBDOMAIN_POLICY, "UniquePerReplica"),
    );
    cache.put(service("a-0").controlled_by("Pod", "a-0", "earlier"));
    assert_waits(&cache, "waits for its Service");
    let triggers = cache.put(service("a-0").controlled_by("Pod", "a-0", "a-0-pod"));
    assert!(triggers.lws.contains(&key("a")));
    assert_eq!(started(&cache), "0");
}

#[test]
fn leader_waits_for_its_pod_group() {
    let gang = only_group().spec(json!({"scheduling": {}}));
    assert_waits(&cluster(gang, "g"), "waits for its PodGroup");
}

#[test]
fn foreign_and_surplus_leaders_keep_their_gates() {
    for (leader, reason) in [
        (
            gated().controller_uid("other"),
            "until the set owns its group",
        ),
        (owned_leader("a", 1).gated(), "needs no further group"),
    ] {
        let mut cache = cluster(only_group(), "-");
        cache.put(leader);
        assert_waits(&cache, reason);
    }
}

#[test]
fn leader_waits_for_the_backoff_of_a_rejected_one() {
    let mut cache = cluster(only_group(), "-");
    let status = json!({"phase": "Failed", "reason": "UnexpectedAdmissionError"});
    let rejected = owned_leader("a", 0)
        .uid("earlier")
        .on_node("node")
        .status(status);
    cache.put(rejected.clone());
    cache.delete(rejected);
    cache.put(gated());
    assert_eq!(started(&cache), "0");
    cache.put(only_group().spec(json!({"leaderWorkerTemplate": {"restartBackoff": {}}})));
    assert_waits(&cache, "waits for restartBackoff");
}

#[test]
fn only_a_wait_of_some_seconds_is_reported() {
    let mut cache = cluster(set("a", 1, 1), "O O O g bbu");
    let early = planned(&cache, 4);
    assert_eq!(
        (early.events.len(), early.requeue_after),
        (0, Some(secs(5)))
    );
    assert_waits(
        &cache,
        "GroupWaiting: Leader pod a-3 waits until an earlier new group",
    );

    cache.put(worker("a", 4, 2).on_node("node"));
    for (seconds, admissions) in [(4, 0), (5, 1)] {
        assert_eq!(
            planned(&cache, seconds).steps[0].on_success.len(),
            admissions
        );
    }
}

#[test]
fn wait_for_the_next_batch_is_not_reported() {
    let cache = cluster(set("a", 0, 1).replicas(25), &"g ".repeat(25));
    let plan = planned(&cache, 60);
    assert_eq!(events(&plan), Vec::<String>::new());
    assert_eq!(plan.requeue_after, Some(secs(1)));
}

#[test]
fn leader_waits_while_the_spec_is_invalid() {
    let expected = "GroupWaiting: Leader pod a-0 waits until the spec of its set is valid";
    assert_waits(
        &cluster(only_group().max_unavailable("some"), "g"),
        expected,
    );

    let mut undecodable = only_group().build();
    undecodable.unsupported = Unsupported::undecodable("invalid type");
    let mut cache = cluster(only_group(), "g");
    cache.put(undecodable);
    assert_waits(&cache, expected);
}

#[test]
fn leader_waits_while_the_leader_workload_is_deleted() {
    let mut cache = cluster(only_group(), "g");
    cache.put(leader_sts("a").revision("new").replicas(1).terminating());
    assert_eq!(events(&planned(&cache, 4)), Vec::<String>::new());
    assert_waits(
        &cache,
        "GroupWaiting: Leader pod a-0 waits until the old StatefulSet or Deployment",
    );
}

fn with_reclaims(reclaims: Value) -> Builder<Lws> {
    let policy = json!({"capacityPolicy": {"schedulingDeadlineSeconds": 60}});
    only_group()
        .spec(policy)
        .status(json!({"reclaims": reclaims}))
}

#[test]
fn replacement_of_a_reclaimed_group_waits_until_the_entry_or_the_policy_ends() {
    let set =
        with_reclaims(json!({"groups": [{"group": "0", "leaderUID": "earlier", "time": NOW}]}));
    let cache = cluster(set.clone(), "g");
    assert_waits(&cache, "reclaimed capacity");
    // The entry has expired, or its time is implausible.
    for seconds in [3600, -301] {
        assert_eq!(written(&planned(&cache, seconds), Reason::GateRemoved), "0");
    }
    assert_eq!(
        started(&cluster(set.spec(json!({"capacityPolicy": null})), "g")),
        "0"
    );
}

#[test]
fn domain_that_was_too_small_meets_no_preference_of_the_replacement() {
    const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";
    let not = |key: &str, value: &str| json!({"key": key, "operator": "NotIn", "values": [value]});
    let (zone, rack) = (not("zone", "z"), not("rack", "r1"));
    let avoided_node = not("metadata.name", "a");
    let term = |preference: serde_json::Value| json!({"weight": 100, "preference": preference});
    let own = term(json!({"matchExpressions": [zone]}));
    let own_elsewhere = term(json!({"matchExpressions": [zone, rack]}));
    let healthy = term(json!({"matchFields": [avoided_node]}));
    let healthy_elsewhere =
        term(json!({"matchFields": [avoided_node], "matchExpressions": [rack]}));
    let too_large = term(json!({"matchFields": vec![avoided_node; 100]}));
    let elsewhere = json!({"weight": 50, "preference": {"matchExpressions": [rack]}});
    for (terms, seconds, patched) in [
        (json!(null), 0, json!([elsewhere])),
        (
            json!([own, healthy]),
            0,
            json!([own_elsewhere, healthy_elsewhere, elsewhere]),
        ),
        (
            json!([too_large, own]),
            0,
            json!([own_elsewhere, elsewhere]),
        ),
        (json!([own]), 600, json!(null)),
    ] {
        let set = with_reclaims(json!({"roundEndTime": NOW, "avoidedDomains": ["r1"]}));
        let mut cache = cluster(set, "g");
        let leader = gated().annotation(annotation::EXCLUSIVE_TOPOLOGY, "rack");
        cache.put(leader.spec(json!({"affinity": {"nodeAffinity": {PREFERRED: terms}}})));
        let spec = &planned(&cache, seconds).steps[0].body()["spec"];
        assert_eq!(spec["schedulingGates"], json!([]));
        assert_eq!(spec["affinity"]["nodeAffinity"][PREFERRED], patched);
    }
}

#[test]
fn replacement_of_a_reclaimed_group_is_denied_while_a_quota_is_exceeded() {
    let entry = json!({"group": "0", "revision": "new", "leaderUID": "earlier", "time": NOW});
    let set = with_reclaims(json!({"groups": [entry]}));
    let is_denied = |cache: &Cache, leader: Builder<Pod>, seconds| {
        let denial = LeaderDenial::of(cache.lws(&key("a")).unwrap(), cache, at(seconds));
        denial.message_for(&leader.json()).is_some()
    };
    let cache = cluster(set.clone(), "g");
    assert!(!is_denied(&cache, gated(), 0));
    assert_eq!(
        written(&planned(&cache, 0), Reason::Removal("quota_needed")),
        ""
    );

    let cache = cluster(with_condition(set, "QuotaExceeded"), "g");
    assert!(is_denied(&cache, gated(), 0));
    assert!(!is_denied(&cache, gated().revision("old"), 0));
    assert!(!is_denied(&cache, gated(), 3600), "the entry has expired");
    // A webhook with a stale cache has let the replacement in.
    assert_eq!(
        written(&planned(&cache, 0), Reason::Removal("quota_needed")),
        "0"
    );
}
