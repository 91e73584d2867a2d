//! Affinity terms. Pods are built from their name and group size; see [`Pod`].

use lws_model::identity::{group_key, subgroup_key};
use serde_json::{Value, json};

use super::{Admitted, Pod};

const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";

/// Returns the expected affinity term and anti-affinity term.
fn exclusive_terms(topology: &str, key: &str, value: &str) -> (Value, Value) {
    let key = format!("leaderworkerset.sigs.k8s.io/{key}");
    let term = |expressions: Value| json!({"topologyKey": topology, "labelSelector": {"matchExpressions": expressions}});
    let together = term(json!([{"key": key, "operator": "In", "values": [value]}]));
    let apart = term(
        json!([{"key": key, "operator": "Exists"}, {"key": key, "operator": "NotIn", "values": [value]}]),
    );
    (together, apart)
}

fn terms(pod: &Admitted, kind: &str) -> Vec<Value> {
    let terms = pod
        .value
        .pointer(&format!("/spec/affinity/{kind}/{REQUIRED}"));
    terms.and_then(Value::as_array).cloned().unwrap_or_default()
}

#[test]
fn leader_gets_affinity_and_anti_affinity() {
    let pod = Pod::leader("demo-0", 2)
        .annotation("exclusive-topology", "rack")
        .admit();
    let (together, apart) = exclusive_terms("rack", "group-key", &group_key("default", "demo-0"));
    let expected = json!({
        "podAffinity": {REQUIRED: [together]},
        "podAntiAffinity": {REQUIRED: [apart]},
    });
    assert_eq!(pod.value["spec"]["affinity"], expected);
}

/// No terms are added if the user has both an affinity and an anti-affinity for the topology key.
#[test]
fn affinity_terms_of_the_user_are_preserved() {
    let user = |topology: &str| json!({"topologyKey": topology, "labelSelector": {"matchLabels": {"a": "b"}}});
    let by_group = |topology: &str| {
        let expression =
            json!({"key": "leaderworkerset.sigs.k8s.io/group-key", "operator": "Exists"});
        json!({"topologyKey": topology, "labelSelector": {"matchExpressions": [expression]}})
    };
    // `together` and `apart` are the expected numbers of affinity and anti-affinity terms.
    for (affinity, together, apart) in [
        (json!({}), 1, 1),
        (json!({"nodeAffinity": {"x": 1}}), 1, 1),
        (json!({"podAffinity": {REQUIRED: [user("rack")]}}), 1, 1),
        (json!({"podAntiAffinity": {REQUIRED: [user("rack")]}}), 1, 2),
        (
            json!({"podAffinity": {REQUIRED: [user("rack")]}, "podAntiAffinity": {REQUIRED: [user("zone")]}}),
            1,
            2,
        ),
        (
            json!({"podAffinity": {"preferred": []}, "podAntiAffinity": {REQUIRED: []}}),
            1,
            1,
        ),
        (
            json!({"podAffinity": {REQUIRED: [user("rack")]}, "podAntiAffinity": {REQUIRED: [user("rack")]}}),
            1,
            2,
        ),
        (
            json!({"podAntiAffinity": {REQUIRED: [by_group("rack")]}}),
            1,
            1,
        ),
        (
            json!({"podAntiAffinity": {REQUIRED: [by_group("zone")]}}),
            1,
            2,
        ),
    ] {
        let pod = Pod::leader("demo-0", 2)
            .annotation("exclusive-topology", "rack")
            .with("/spec/affinity", affinity.clone());
        let pod = pod.admit();
        let found = (
            terms(&pod, "podAffinity").len(),
            terms(&pod, "podAntiAffinity").len(),
        );
        assert_eq!(found, (together, apart), "{affinity}");
        for field in ["nodeAffinity/x", "podAffinity/preferred"] {
            assert_eq!(
                pod.value.pointer(&format!("/spec/affinity/{field}")),
                affinity.pointer(&format!("/{field}"))
            );
        }
    }
}

#[test]
fn group_affinity_precedes_subgroup_affinity_and_is_only_on_leaders() {
    let both = |pod: Pod| {
        let pod = pod
            .annotation("exclusive-topology", "rack")
            .annotation("subgroup-size", "2");
        pod.annotation("subgroup-exclusive-topology", "host")
            .admit()
    };
    let group = exclusive_terms("rack", "group-key", &group_key("default", "demo-0"));
    let first = exclusive_terms("host", "subgroup-key", &subgroup_key("demo-0", "0"));
    let leader = both(Pod::leader("demo-0", 4));
    assert_eq!(terms(&leader, "podAffinity"), [group.0, first.0]);
    assert_eq!(terms(&leader, "podAntiAffinity"), [group.1, first.1]);

    let second = exclusive_terms("host", "subgroup-key", &subgroup_key("demo-0", "1"));
    let worker = both(Pod::worker("demo-0-3", 4));
    assert_eq!(terms(&worker, "podAffinity"), [second.0]);
    assert_eq!(terms(&worker, "podAntiAffinity"), [second.1]);
}

#[test]
fn leader_excluded_policy_gives_the_leader_no_subgroup_affinity() {
    let excluded = |pod: Pod| {
        let pod = pod
            .annotation("subgroup-size", "2")
            .annotation("subgroup-policy-type", "LeaderExcluded")
            .annotation("subgroup-exclusive-topology", "host");
        pod.admit()
    };
    let leader = excluded(Pod::leader("demo-0", 5));
    assert_eq!(leader.value.pointer("/spec/affinity"), None);
    for (worker, subgroup) in [("demo-0-1", "0"), ("demo-0-2", "0"), ("demo-0-3", "1")] {
        let worker = excluded(Pod::worker(worker, 5));
        let (together, apart) =
            exclusive_terms("host", "subgroup-key", &subgroup_key("demo-0", subgroup));
        assert_eq!(terms(&worker, "podAffinity"), [together]);
        assert_eq!(terms(&worker, "podAntiAffinity"), [apart]);
    }
}

#[test]
fn empty_annotation_counts_as_absent() {
    let pod = Pod::leader("demo-0", 2)
        .annotation("exclusive-topology", "")
        .admit();
    assert_eq!(pod.value.pointer("/spec/affinity"), None);
}

fn node_terms(pod: &Admitted) -> &Value {
    &pod.value["spec"]["affinity"]["nodeAffinity"][REQUIRED]["nodeSelectorTerms"]
}

fn exists(key: &str) -> Value {
    json!({"key": key, "operator": "Exists"})
}

#[test]
fn leader_with_affinity_of_its_own_gets_no_term_that_would_void_it() {
    let own = json!({"topologyKey": "zone", "labelSelector": {"matchLabels": {"app": "cache"}}});
    for leader in [Pod::leader("demo-0", 4), Pod::hash_leader(4)] {
        let pod = leader
            .annotation("exclusive-topology", "rack")
            .annotation("subgroup-size", "2")
            .annotation("subgroup-exclusive-topology", "host")
            .with("/spec/affinity", json!({"podAffinity": {REQUIRED: [own]}}))
            .admit();
        assert_eq!(terms(&pod, "podAffinity"), std::slice::from_ref(&own));
        assert_eq!(terms(&pod, "podAntiAffinity").len(), 2);
        let expected = json!([{"matchExpressions": [exists("rack"), exists("host")]}]);
        assert_eq!(node_terms(&pod), &expected);

        let value = pod.value.clone();
        let restored = Pod { value }.admit();
        let affinity = "/spec/affinity";
        assert_eq!(
            restored.value.pointer(affinity),
            pod.value.pointer(affinity)
        );
    }
}

#[test]
fn topology_label_is_required_in_every_node_selector_term() {
    let (gpu, named) = (exists("gpu"), json!([exists("metadata.name")]));
    let selector = json!([{"matchExpressions": [gpu]}, {"matchFields": named}, {}]);
    let affinity = json!({
        "podAffinity": {REQUIRED: [{"topologyKey": "zone"}]},
        "nodeAffinity": {REQUIRED: {"nodeSelectorTerms": selector}},
    });
    let pod = Pod::leader("demo-0", 2)
        .annotation("exclusive-topology", "rack")
        .with("/spec/affinity", affinity)
        .admit();
    let expected = json!([
        {"matchExpressions": [gpu, exists("rack")]},
        {"matchExpressions": [exists("rack")], "matchFields": named},
        {},
    ]);
    assert_eq!(node_terms(&pod), &expected);
}

#[test]
fn leader_keeps_its_subgroup_term_unless_the_workers_follow_it() {
    let (name, slice) = (
        lws_api::names::ds_label::NAME,
        lws_api::names::ds_label::SLICE,
    );
    let of_slice = json!([
        {"key": name, "operator": "In", "values": ["pd"]},
        {"key": slice, "operator": "In", "values": ["0"]},
    ]);
    for (expressions, expected) in [(of_slice, 1), (json!([exists("cache")]), 2)] {
        let term =
            json!({"topologyKey": "zone", "labelSelector": {"matchExpressions": expressions}});
        let pod = Pod::leader("demo-0", 4)
            .label(name, "pd")
            .label(slice, "0")
            .annotation("subgroup-size", "2")
            .annotation("subgroup-exclusive-topology", "rack")
            .with("/spec/affinity", json!({"podAffinity": {REQUIRED: [term]}}))
            .admit();
        assert_eq!(terms(&pod, "podAffinity").len(), expected, "{term}");
    }
}
