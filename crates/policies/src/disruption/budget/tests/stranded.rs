//! The budgets of groups that pod affinity ties to each other.
//!
//! A slice is written as the groups of its roles `p` and `d`, such as `"?c w"`. Each character is
//! one group:
//!
//! - `w`: serving on a schedulable node
//! - `c`: serving on a cordoned node
//! - `b`: on a cordoned node, and too busy for its probe
//! - `l`: loading
//! - `?`: unschedulable, with free capacity in another domain
//! - `!`: unschedulable, without free capacity anywhere

use std::iter::zip;

use lws_api::names::{GROUP_READY, annotation, ds_label, label};
use lws_cache::Cache;
use lws_fixtures::{
    Builder, CacheExt, StepExt, at, disaggregated_set, key, leader, lws, worker, worker_sts,
};
use lws_model::{Lws, Node, Pdb, Pod, Timers};
use serde_json::{Value, json};

use crate::disruption::budget::DisruptionBudgets;
use crate::disruption::eviction::{EvictionDecision, EvictionRequest, decide};

fn node(name: &str, is_cordoned: bool) -> Builder<Node> {
    Builder::from_json(json!({"metadata": {"name": name}, "spec": {"unschedulable": is_cordoned}}))
}

/// Returns a pod affinity term that selects all pods.
fn tie() -> Value {
    json!({"topologyKey": "rack", "labelSelector": {"matchLabels": {"app": "llm"}}})
}

fn set(name: &str, groups: &str, policy: &Value, term: &Value) -> Builder<Lws> {
    let affinity =
        json!({"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}});
    let pod = json!({"metadata": {"labels": {"app": "llm"}}, "spec": {"affinity": affinity}});
    lws(name).spec(json!({
        "replicas": groups.len(),
        "disruptionPolicy": policy,
        "leaderWorkerTemplate": {"size": 1, "workerTemplate": pod},
    }))
}

fn group(set: &str, index: u32, state: char) -> Builder<Pod> {
    let pod = leader(set, index)
        .size(1)
        .label(label::GROUP_KEY, format!("{set}-{index}"));
    match state {
        'w' => pod.on_node("free").ready(),
        'c' => pod.on_node("cordoned").ready(),
        'b' => pod.on_node("cordoned").newly_unready(),
        'l' => pod.on_node("free").unready(),
        _ => pod.phase("Pending").condition(json!({
            "type": "PodScheduled", "status": "False", "reason": "Unschedulable",
            "lastTransitionTime": at(0),
            "message": if state == '?' { "didn't match pod affinity rules" } else { "Insufficient" },
        })),
    }
}

fn add(cache: &mut Cache, set: Builder<Lws>, groups: &str) {
    let set = set.build();
    for (index, state) in zip(0.., groups.chars()) {
        cache.put(group(&set.key().name, index, state));
    }
    cache.put(set);
    cache.put(node("free", false));
    cache.put(node("cordoned", true));
}

fn with_slices(slices: &[&str], policy: &Value) -> Cache {
    let mut cache = Cache::default();
    let roles = ["p", "d"].map(|name| json!({"name": name, "spec": {"disruptionPolicy": policy}}));
    cache.put(
        disaggregated_set("pd")
            .spec(json!({"roles": roles}))
            .build(),
    );
    for (slice, roles) in slices.iter().enumerate() {
        for (role, groups) in zip(["p", "d"], roles.split(' ')) {
            let child = set(&format!("{role}{slice}"), groups, policy, &tie())
                .labels(json!({ds_label::NAME: "pd", ds_label::ROLE: role}))
                .label(ds_label::SLICE, slice)
                .controlled_by("DisaggregatedSet", "pd", "pd-uid");
            add(&mut cache, child, groups);
        }
    }
    cache
}

/// Returns the spec of each budget.
fn specs(budgets: Option<DisruptionBudgets>, replicas: u32) -> Vec<Value> {
    let steps = budgets.unwrap().plan(|_| Some(replicas));
    steps
        .iter()
        .map(|step| step.body()["spec"].clone())
        .collect()
}

fn ds_specs(cache: &Cache, replicas: u32) -> Vec<Value> {
    let ds = cache.disaggregated_set(&key("pd")).unwrap();
    specs(DisruptionBudgets::for_ds(ds, cache), replicas)
}

/// Lists the groups that the budgets leave out.
fn left_out(specs: &[Value]) -> String {
    let expressions = specs
        .iter()
        .filter_map(|spec| spec["selector"]["matchExpressions"].as_array());
    let keys = expressions
        .flatten()
        .filter(|it| it["key"] == label::GROUP_KEY && it["operator"] == "NotIn")
        .flat_map(|it| it["values"].as_array().unwrap());
    Vec::from_iter(keys.filter_map(Value::as_str)).join(" ")
}

#[test]
fn budget_releases_the_cordoned_groups_of_one_stranded_slice_at_a_time() {
    for (case, slices, expected) in [
        ("nothing waits", &["cc c", "ww w"][..], ""),
        ("loading", &["lc c", "ww w"], ""),
        ("no drain", &["?w w", "ww w"], ""),
        ("rack", &["?c c", "ww w"], "d0-0 p0-1"),
        ("node by node", &["?c w", "ww w"], "p0-1"),
        ("other role", &["cc ?", "ww w"], "p0-0 p0-1"),
        ("other slice", &["?w w", "cc c"], ""),
        ("two racks", &["?c cc", "cc ?c"], "d0-0 d0-1 p0-1"),
        ("one is down", &["?c c", "cc ?"], "p1-0 p1-1"),
        ("one returns", &["ll l", "?c c"], ""),
        ("only slice", &["?c c"], "d0-0 p0-1"),
        ("no capacity elsewhere", &["!c c"], ""),
        ("part of the only slice", &["?c w"], ""),
    ] {
        let cache = with_slices(slices, &json!({}));
        assert_eq!(left_out(&ds_specs(&cache, 4)), expected, "{case}");
    }
}

#[test]
fn failed_probe_releases_no_group() {
    for slices in [&["!b c"][..], &["?b w"], &["?b c"], &["ll l", "?b c"]] {
        let ready = Vec::from_iter(slices.iter().map(|it| it.replace('b', "c")));
        let ready = Vec::from_iter(ready.iter().map(String::as_str));
        let released = |slices| left_out(&ds_specs(&with_slices(slices, &json!({})), 4));
        assert_eq!(released(slices), released(&ready), "{slices:?}");
    }
    // The group without a node is a surge group.
    let mut cache = Cache::default();
    add(&mut cache, set("x", "b", &json!({}), &tie()), "b?");
    let budgets = DisruptionBudgets::for_lws(cache.lws(&key("x")).unwrap(), &cache);
    assert_eq!(left_out(&specs(budgets, 1)), "");
}

#[test]
fn hung_group_is_released_at_its_deadline() {
    let cache = with_slices(&["!b c"], &json!({}));
    let ds = cache.disaggregated_set(&key("pd")).unwrap();
    let budgets = DisruptionBudgets::for_ds(ds, &cache).unwrap();
    for (second, expected, delay) in [(119, "", Some(1)), (120, "d0-0 p0-1", None)] {
        let timers = Timers::new(at(second));
        let writes = budgets.writes(|_| Some(4), &timers).into_iter();
        let specs = Vec::from_iter(writes.map(|it| budgets.step(it).body()["spec"].clone()));
        assert_eq!(left_out(&specs), expected, "{second}");
        let requeue = timers.requeue_after();
        assert_eq!(requeue.map(|it| it.as_secs()), delay, "{second}");
    }
}

#[test]
fn released_group_is_left_out_although_its_leader_has_the_readiness_gate() {
    let mut cache = with_slices(&["?c w", "ww w"], &json!({}));
    let gates = json!({"readinessGates": [{"conditionType": GROUP_READY}]});
    cache.put(group("p0", 1, 'c').spec(gates));
    assert_eq!(left_out(&ds_specs(&cache, 4)), "p0-1");
}

#[test]
fn budget_stays_closed_for_the_other_slices() {
    let specs = ds_specs(&with_slices(&["?c cc", "ww ww"], &json!({})), 4);
    assert!(specs.iter().all(|spec| spec["minAvailable"] == 3));
}

#[test]
fn only_a_positive_max_unavailable_releases_groups() {
    for (policy, expected) in [
        (json!({"maxUnavailable": 1}), "p0-1"),
        (json!({"maxUnavailable": 0}), ""),
        (json!({"minAvailable": 3}), ""),
    ] {
        let cache = with_slices(&["?c w", "ww w"], &policy);
        assert_eq!(left_out(&ds_specs(&cache, 4)), expected, "{policy}");
    }
}

#[test]
fn groups_of_a_leader_worker_set_are_released_only_if_they_attract_each_other() {
    let mut within_group = tie();
    within_group["matchLabelKeys"] = json!([label::GROUP_KEY]);
    let mut to_others = tie();
    to_others["labelSelector"]["matchLabels"]["app"] = json!("cache");
    for (term, expected) in [(tie(), "x-1"), (within_group, ""), (to_others, "")] {
        let mut cache = Cache::default();
        add(&mut cache, set("x", "?c", &json!({}), &term), "?c");
        let budgets = DisruptionBudgets::for_lws(cache.lws(&key("x")).unwrap(), &cache);
        assert_eq!(left_out(&specs(budgets, 2)), expected, "{term}");
    }
}

#[test]
fn affinity_to_a_compute_domain_of_their_own_does_not_release_groups() {
    let keys = [label::COMPUTE_DOMAIN];
    let term = json!({"topologyKey": "rack", "labelSelector": {}, "matchLabelKeys": keys});
    for (own_domains, expected) in [("enabled", ""), ("disabled", "x-1")] {
        let mut cache = Cache::default();
        let groups = set("x", "?c", &json!({}), &term)
            .annotation(annotation::AUTO_COMPUTE_DOMAIN, own_domains);
        add(&mut cache, groups, "?c");
        let budgets = DisruptionBudgets::for_lws(cache.lws(&key("x")).unwrap(), &cache);
        assert_eq!(left_out(&specs(budgets, 2)), expected, "{own_domains}");
    }
}

#[test]
fn unschedulable_surge_group_releases_no_group() {
    for (replicas, expected) in [(3, "x-0 x-1"), (2, "")] {
        let mut cache = Cache::default();
        let groups = set("x", "cc?", &json!({}), &tie()).replicas(replicas);
        add(&mut cache, groups, "cc?");
        let budgets = DisruptionBudgets::for_lws(cache.lws(&key("x")).unwrap(), &cache);
        assert_eq!(left_out(&specs(budgets, replicas)), expected, "{replicas}");
    }
}

#[test]
fn released_group_waits_for_no_surge_group() {
    let request = EvictionRequest {
        pod: key("p0-1"),
        ..EvictionRequest::default()
    };
    for (slice, waits) in [("cc c", true), ("?c c", false)] {
        let cache = with_slices(&[slice, "ww w"], &json!({"waitForReplacementSeconds": 60}));
        let is_allowed = decide(&request, &cache, at(0)) == EvictionDecision::Allow;
        assert_eq!(is_allowed, !waits, "{slice}");
    }
}

#[test]
fn released_group_waits_for_no_update_of_the_budget() {
    let request = EvictionRequest {
        pod: key("p0-1"),
        ..EvictionRequest::default()
    };
    let open = Builder::<Pdb>::from_json(json!({
        "metadata": {"namespace": "ns", "name": "pd-p-groups", "uid": "budget"},
        "spec": {"selector": {}},
        "status": {
            "disruptionsAllowed": 1, "currentHealthy": 0, "desiredHealthy": 0, "expectedPods": 0,
        },
    }));
    let open = open.controlled_by("DisaggregatedSet", "pd", "pd-uid");
    for (slice, expected) in [
        ("?w w", EvictionDecision::Wait),
        ("?c c", EvictionDecision::Allow),
    ] {
        let mut cache = with_slices(&[slice, "ww w"], &json!({}));
        cache.put(group("p0", 0, '?').size(2));
        cache.put(worker_sts("p0", 0));
        cache.put(worker("p0", 0, 1).created_at(at(0)));
        cache.put(open.clone());
        assert_eq!(decide(&request, &cache, at(0)), expected, "{slice}");
    }
}

#[test]
fn cordon_triggers_the_owner_of_the_budget() {
    let mut cache = with_slices(&["?w w"], &json!({}));
    let triggers = cache.put(node("free", true));
    assert!(triggers.ds.contains(&key("pd")) && triggers.lws.contains(&key("p0")));
}
