//! The preferred node affinity against avoided nodes. By default, these are `a` in the rack `r1`,
//! and `b`, which has no rack label.

use std::sync::Arc;

use lws_fixtures::node;
use lws_model::{Capabilities, Node};
use lws_policies::faulty_nodes::AvoidedNodes;
use serde_json::{Value, json};

use super::{Pod, PodRequest, mutate};

const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";

fn admit(pod: Value) -> Value {
    let avoided = vec![node("a").label("rack", "r1").shared(), node("b").shared()];
    admit_with(pod, &avoiding(vec![avoided]))
}

fn avoiding(ranking: Vec<Vec<Arc<Node>>>) -> AvoidedNodes {
    AvoidedNodes { ranking }
}

fn admit_with(mut pod: Value, avoided_nodes: &AvoidedNodes) -> Value {
    let request = PodRequest {
        pod: &pod,
        namespace: "default",
        random: 1,
        needs_readiness_gate: false,
        avoided_nodes,
    };
    if let Some(patch) = mutate(&request, &Capabilities::default()).unwrap() {
        json_patch::patch(&mut pod, &patch).unwrap();
    }
    pod
}

fn other_nodes() -> Value {
    let not = |name: &str| json!({"key": "metadata.name", "operator": "NotIn", "values": [name]});
    json!({"weight": 100, "preference": {"matchFields": [not("a"), not("b")]}})
}

#[test]
fn every_member_prefers_other_nodes_and_keeps_its_own_terms() {
    let own = json!({"weight": 1, "preference": {}});
    for pod in [
        Pod::leader("demo-0", 2),
        Pod::hash_leader(2),
        Pod::worker("demo-0-1", 2),
    ] {
        let affinity = json!({"nodeAffinity": {PREFERRED: [own]}});
        let once = admit(pod.with("/spec/affinity", affinity).value);
        let expected = json!({"nodeAffinity": {PREFERRED: [own, other_nodes()]}});
        assert_eq!(once["spec"]["affinity"], expected);
        assert_eq!(admit(once)["spec"]["affinity"], expected);
    }
}

#[test]
fn terms_against_avoided_nodes_outweigh_heavy_own_terms() {
    let avoided = avoiding(vec![vec![node("a").shared()], vec![node("b").shared()]]);
    // `own` has the weights of the template's terms, and `added` those of the terms from admission.
    for (own, added) in [
        (&[49][..], &[100, 20][..]),
        (&[100], &[100, 100, 100, 60]),
        (&[100; 9], &[100; 6]),
    ] {
        let term = |weight| json!({"weight": weight, "preference": {}});
        let affinity = json!({"nodeAffinity": {PREFERRED: Vec::from_iter(own.iter().map(term))}});
        let pod = Pod::worker("demo-0-1", 2).with("/spec/affinity", affinity);
        let once = admit_with(pod.value, &avoided);
        let terms = once["spec"]["affinity"]["nodeAffinity"][PREFERRED].as_array();
        let weights = terms.unwrap().iter().filter_map(|it| it["weight"].as_i64());
        assert_eq!(Vec::from_iter(weights), [own, added].concat());
        assert_eq!(admit_with(once.clone(), &avoided), once);
    }
}

#[test]
fn worst_avoided_nodes_get_at_most_three_further_terms() {
    // Each letter is a node, and spaces separate the tiers of nodes, worst first. An expected term
    // is `<weight>:<nodes that it avoids>`.
    for (tiers, expected) in [
        ("ab", "100:ab"),
        ("a bc", "100:abc 20:a"),
        ("a b c d e f", "100:abcdef 20:abc 4:ab 1:a"),
    ] {
        let nodes = |tier: &str| {
            tier.chars()
                .map(|it| node(&it.to_string()).shared())
                .collect()
        };
        let avoided = avoiding(tiers.split(' ').map(nodes).collect());
        let pod = admit_with(Pod::worker("demo-0-1", 2).value, &avoided);
        let describe = |term: &Value| {
            let fields = term["preference"]["matchFields"].as_array().unwrap();
            let names = fields.iter().filter_map(|it| it["values"][0].as_str());
            format!("{}:{}", term["weight"], String::from_iter(names))
        };
        let terms = pod["spec"]["affinity"]["nodeAffinity"][PREFERRED].as_array();
        assert_eq!(
            Vec::from_iter(terms.unwrap().iter().map(describe)).join(" "),
            expected
        );
    }
}

#[test]
fn exclusive_group_also_prefers_other_domains() {
    let leader = admit(
        Pod::leader("demo-0", 2)
            .annotation("exclusive-topology", "rack")
            .value,
    );
    let elsewhere = json!({"key": "rack", "operator": "NotIn", "values": ["r1"]});
    let other_racks = json!({"weight": 100, "preference": {"matchExpressions": [elsewhere]}});
    assert_eq!(
        leader["spec"]["affinity"]["nodeAffinity"][PREFERRED],
        json!([other_nodes(), other_racks])
    );
}

#[test]
fn terms_for_other_domains_outweigh_heavy_own_terms() {
    let own = json!({"weight": 100, "preference": {}});
    let leader = Pod::leader("demo-0", 2)
        .annotation("exclusive-topology", "rack")
        .with(
            "/spec/affinity",
            json!({"nodeAffinity": {PREFERRED: [own]}}),
        );
    let leader = admit(leader.value);
    let terms = leader["spec"]["affinity"]["nodeAffinity"][PREFERRED].as_array();
    let is_for_racks = |term: &&Value| term["preference"]["matchExpressions"][0]["key"] == "rack";
    assert_eq!(terms.unwrap().iter().filter(is_for_racks).count(), 3);
}

#[test]
fn pod_with_a_node_gets_no_affinity() {
    let pod = Pod::worker("demo-0-1", 2).with("/spec/nodeName", json!("a"));
    assert_eq!(admit(pod.value)["spec"]["affinity"], Value::Null);
}
