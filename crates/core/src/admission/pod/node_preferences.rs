//! The preferred node affinity of a `capacityPolicy`: against avoided nodes, and for warm ones.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::{Value, json};

use super::object::{SubmittedPod, list_at, str_at};
use crate::model::{Node, state};
use crate::room::NodeHistory;

const PATH: [&str; 4] = [
    "spec",
    "affinity",
    "nodeAffinity",
    "preferredDuringSchedulingIgnoredDuringExecution",
];
const HOSTNAME: &str = "kubernetes.io/hostname";
/// The highest weight that Kubernetes accepts.
const AVOID_WEIGHT: i64 = 100;
/// The lowest. kube-scheduler scales the best sum to 100, so even this outweighs its other scores
/// unless the pod has further terms.
const WARM_WEIGHT: i64 = 1;

/// Appends the terms that follow from `history` to the pod's own.
pub(super) fn add(pod: &mut SubmittedPod<'_>, history: &NodeHistory) {
    if !str_at(&pod.json, "/spec/nodeName").is_empty() {
        return;
    }
    let terms =
        |pod: &SubmittedPod<'_>| list_at(&pod.json, &format!("/{}", PATH.join("/"))).to_vec();
    // A pod can be admitted twice, for example when it is restored from a backup.
    for term in against(pod, &history.avoided) {
        if !terms(pod).contains(&term) {
            pod.push(&PATH, term);
        }
    }
    let others = terms(pod);
    let Some(warm) = towards(&history.warm).filter(|term| !others.contains(term)) else {
        return;
    };
    // The warm nodes must only break ties, but no weight is lower than 1. If the other terms could
    // decide by so little, each is repeated, which doubles all their differences.
    if others.iter().any(|term| weight(term) % 2 != 0) {
        for term in others {
            pod.push(&PATH, term);
        }
    }
    pod.push(&PATH, warm);
}

fn weight(term: &Value) -> i64 {
    term.get("weight").and_then(Value::as_i64).unwrap_or(0)
}

/// Returns the term for the `warm` nodes. A term for a node's name would take only one.
fn towards(warm: &[Arc<Node>]) -> Option<Value> {
    let labeled = warm
        .iter()
        .filter_map(|node| node.meta.labels.get(HOSTNAME));
    let hosts = BTreeSet::from_iter(labeled);
    if hosts.is_empty() {
        return None;
    }
    let is_warm = json!({"key": HOSTNAME, "operator": "In", "values": hosts});
    Some(json!({"weight": WARM_WEIGHT, "preference": {"matchExpressions": [is_warm]}}))
}

/// Returns the terms that make the pod prefer every other node to `avoided`.
///
/// With exclusive placement, the first pod chooses the topology domain for the others, which may
/// then need each of its nodes. So the pod also prefers the domains without an avoided node.
fn against(pod: &SubmittedPod<'_>, avoided: &[Arc<Node>]) -> Vec<Value> {
    if avoided.is_empty() {
        return Vec::new();
    }
    // The hostname label can differ from the name, and a field requirement takes only one value.
    let fields: Vec<Value> = avoided
        .iter()
        .map(|node| {
            let name = &*node.meta.key.name;
            json!({"key": "metadata.name", "operator": "NotIn", "values": [name]})
        })
        .collect();
    let mut preferences = vec![json!({"matchFields": fields})];
    let topologies = [
        state::exclusive_topology(pod),
        state::subgroup_topology(pod),
    ];
    for key in topologies.into_iter().flatten() {
        let domains: BTreeSet<&str> = avoided
            .iter()
            .filter_map(|node| node.meta.labels.get(key))
            .collect();
        if !domains.is_empty() {
            let elsewhere = json!({"key": key, "operator": "NotIn", "values": domains});
            preferences.push(json!({"matchExpressions": [elsewhere]}));
        }
    }
    let term = |preference| json!({"weight": AVOID_WEIGHT, "preference": preference});
    preferences.into_iter().map(term).collect()
}
