//! The preferred node affinity against the node `a` in the rack `r1`, and `b`, which is in none.

use serde_json::{Value, json};

use super::{Pod, PodRequest, mutate};
use crate::model::Capabilities;
use crate::testing::node;

const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";

fn admit(mut pod: Value) -> Value {
    let avoided = [node("a").label("rack", "r1").shared(), node("b").shared()];
    let request = PodRequest {
        pod: &pod,
        namespace: "default",
        random: 1,
        has_disruption_policy: false,
        avoided_nodes: &avoided,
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
fn pod_with_a_node_gets_no_affinity() {
    let pod = Pod::worker("demo-0-1", 2).with("/spec/nodeName", json!("a"));
    assert_eq!(admit(pod.value)["spec"]["affinity"], Value::Null);
}
