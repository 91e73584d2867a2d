//! The scheduler's filters for cordons, taints, node selectors and required pod affinity and
//! anti-affinity, and its scores for preferred node affinity and for cached images.

use serde_json::Value;

use super::kubelet::is_condition_true;
use super::{label, node_name, occupies_capacity};
use crate::apiserver::{Key, Kind, Store};

const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";

/// Returns whether a pod can be bound to a node.
pub fn fits(store: &Store, key: &Key, node: &str) -> bool {
    let Some(pod) = store.get(key) else {
        return false;
    };
    is_eligible(store, pod, node) && meets_pod_affinity(store, key, pod, node)
}

/// Returns whether a node accepts pods, and has the labels that a pod selects.
pub fn is_eligible(store: &Store, pod: &Value, node: &str) -> bool {
    let object = store.get(&Key::new(Kind::Node, "", node));
    let selector = pod["spec"]["nodeSelector"].as_object();
    let mut desired = selector.into_iter().flatten();
    let repels = if tolerates_every_taint(pod) {
        is_lost
    } else {
        repels_pods
    };
    !object.is_some_and(|object| repels(object))
        && desired.all(|(name, value)| object.map_or("", |object| label(object, name)) == *value)
}

fn meets_pod_affinity(store: &Store, key: &Key, pod: &Value, node: &str) -> bool {
    let domain = |node: &str, topology: &str| {
        let node = store.get(&Key::new(Kind::Node, "", node));
        node.map_or("", |node| label(node, topology)).to_owned()
    };
    let others = || {
        let pods = store.list(Kind::Pod);
        pods.filter(move |(other, pod)| *other != key && occupies_capacity(pod))
            .filter_map(|(_, pod)| Some((&**pod, node_name(pod)?)))
    };
    let is_same_domain = |term: &Value, peer_node: &str| {
        let topology = term["topologyKey"].as_str().unwrap_or_default();
        let here = domain(node, topology);
        !here.is_empty() && here == domain(peer_node, topology)
    };
    terms(pod, "podAffinity").all(|term| {
        let found = others().filter(|(other, _)| selects(term, pod, other));
        let placements: Vec<&str> = found.map(|(_, peer_node)| peer_node).collect();
        // The first pod that matches its own affinity term can be placed anywhere.
        let is_first = placements.is_empty() && selects(term, pod, pod);
        is_first
            || placements
                .iter()
                .any(|peer_node| is_same_domain(term, peer_node))
    }) && terms(pod, "podAntiAffinity").all(|term| {
        !others()
            .any(|(other, peer_node)| selects(term, pod, other) && is_same_domain(term, peer_node))
    }) && others().all(|(other, peer_node)| {
        terms(other, "podAntiAffinity")
            .all(|term| !selects(term, other, pod) || !is_same_domain(term, peer_node))
    })
}

/// Returns whether a node is cordoned, tainted or not ready.
pub fn repels_pods(node: &Value) -> bool {
    let mut taints = node["spec"]["taints"].as_array().into_iter().flatten();
    is_lost(node)
        || node["spec"]["unschedulable"] == true
        || taints.any(|taint| taint["effect"] == "NoSchedule")
}

fn is_lost(node: &Value) -> bool {
    node["status"]["conditions"].is_array() && !is_condition_true(node, "Ready")
}

/// Returns whether a pod tolerates every taint, and so also a cordon. Tolerations of single taints
/// are not modeled.
fn tolerates_every_taint(pod: &Value) -> bool {
    let mut tolerations = pod["spec"]["tolerations"].as_array().into_iter().flatten();
    tolerations
        .any(|it| it["operator"] == "Exists" && it["key"].is_null() && it["effect"].is_null())
}

/// Returns the score of each of the `nodes` that fit a pod.
///
/// As in kube-scheduler, the best sum of preferences counts 200, however small it is, and a large
/// image that the node already has counts 100.
pub fn scores(pod: &Value, nodes: &[&Value]) -> Vec<i64> {
    let sums = Vec::from_iter(nodes.iter().map(|node| preference(pod, node)));
    let best = sums.iter().copied().max().unwrap_or(0).max(1);
    let score = |(node, sum): (&&Value, i64)| {
        2 * (100 * sum / best) + 100 * i64::from(has_image(node, pod))
    };
    nodes.iter().zip(sums).map(score).collect()
}

/// Returns whether a node reports the image of a pod.
pub fn has_image(node: &Value, pod: &Value) -> bool {
    let mut images = node["status"]["images"].as_array().into_iter().flatten();
    images.any(|image| image["names"][0] == pod["spec"]["containers"][0]["image"])
}

/// Returns the sum of the weights of a pod's preferred node affinity terms that a node matches.
fn preference(pod: &Value, node: &Value) -> i64 {
    let affinity = &pod["spec"]["affinity"]["nodeAffinity"];
    let terms = affinity["preferredDuringSchedulingIgnoredDuringExecution"].as_array();
    let matching = terms.into_iter().flatten();
    matching
        .filter(|term| matches(&term["preference"], node))
        .filter(|term| matches_name(&term["preference"], node))
        .filter_map(|term| term["weight"].as_i64())
        .sum()
}

/// Applies `matchFields`, which can only refer to the name of a node.
fn matches_name(selector: &Value, node: &Value) -> bool {
    let requirements = selector["matchFields"].as_array();
    requirements.into_iter().flatten().all(|requirement| {
        let is_named = requirement["values"][0] == node["metadata"]["name"];
        is_named == (requirement["operator"] == "In")
    })
}

fn terms<'a>(pod: &'a Value, kind: &str) -> impl Iterator<Item = &'a Value> {
    let terms = pod["spec"]["affinity"][kind][REQUIRED].as_array();
    terms.into_iter().flatten()
}

/// Returns whether an affinity term of the pod `owner` selects `pod`.
fn selects(term: &Value, owner: &Value, pod: &Value) -> bool {
    let keys = term["matchLabelKeys"].as_array().into_iter().flatten();
    let mut keys = keys.filter_map(Value::as_str);
    matches(&term["labelSelector"], pod) && keys.all(|key| label(owner, key) == label(pod, key))
}

/// Returns whether the labels of an object satisfy a selector.
pub(super) fn matches(selector: &Value, object: &Value) -> bool {
    let mut required = selector["matchLabels"].as_object().into_iter().flatten();
    if !required.all(|(name, value)| object["metadata"]["labels"][name] == *value) {
        return false;
    }
    let expressions = selector["matchExpressions"].as_array();
    expressions.into_iter().flatten().all(|expression| {
        let name = expression["key"].as_str().unwrap_or_default();
        let value = &object["metadata"]["labels"][name];
        let values = expression["values"].as_array();
        let is_listed = values.is_some_and(|values| values.contains(value));
        match expression["operator"].as_str() {
            Some("In") => is_listed,
            Some("NotIn") => !is_listed,
            Some("Exists") => !value.is_null(),
            _ => value.is_null(),
        }
    })
}
