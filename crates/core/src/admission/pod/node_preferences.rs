//! The preferred node affinity of a `capacityPolicy`: against suspects, and for warm ones.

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
/// The weight of the term against all suspects, which is the highest that Kubernetes accepts.
const SUSPECT_WEIGHT: i64 = 100;
/// The weights of the terms against fewer and fewer of the worst suspects. kube-scheduler scales the
/// best sum among the nodes that fit to 100, so each tier still outweighs a node's cached image.
const WORSE_WEIGHTS: [i64; 3] = [20, 4, 1];
/// The highest [`emphasis`], at which the first of those weights reaches 100.
const MAX_EMPHASIS: i64 = 5;
const WARM_WEIGHT: i64 = 1;
/// The weight of a term that every node meets. Without it, the scaling would turn [`WARM_WEIGHT`]
/// into the full score, which outweighs the spreading of pods.
const BASE_WEIGHT: i64 = 10;
/// The weight to which light terms of the pod are raised, so that they outweigh those two.
const OWN_WEIGHT: i64 = 40;

/// Appends the terms that follow from `history` to the pod's own.
pub(super) fn add(pod: &mut SubmittedPod<'_>, history: &NodeHistory) {
    if !str_at(&pod.json, "/spec/nodeName").is_empty() {
        return;
    }
    let mut terms = list_at(&pod.json, &format!("/{}", PATH.join("/"))).to_vec();
    let existing = terms.len();
    // A pod can be admitted twice, for example when it is restored from a backup.
    let warm = towards(&history.warm).filter(|term| !terms.contains(term));
    if warm.is_some() {
        terms.extend(raised(&terms));
        // The terms against suspects already set the scale.
        if history.suspects.is_empty() {
            let any_node = json!({"key": HOSTNAME, "operator": "Exists"});
            terms.push(term(BASE_WEIGHT, json!({"matchExpressions": [any_node]})));
        }
    }
    let against = against(pod, &history.suspects, emphasis(&terms));
    if against.first().is_some_and(|term| !terms.contains(term)) {
        terms.extend(against);
    }
    for term in terms.into_iter().skip(existing).chain(warm) {
        pod.push(&PATH, term);
    }
}

/// Returns the factor for the weights against suspects. kube-scheduler gives a cached image half the
/// score of the best node preference. So a suspect that meets the pod's `own` terms wins, unless
/// ours weigh more than twice as much. Test: `terms_against_suspects_outweigh_heavy_own_terms`.
fn emphasis(own: &[Value]) -> i64 {
    let sum: i64 = own.iter().map(weight).sum();
    (1 + 2 * sum / SUSPECT_WEIGHT).min(MAX_EMPHASIS)
}

fn weight(term: &Value) -> i64 {
    let weight = term.get("weight").and_then(Value::as_i64);
    weight.unwrap_or(0).clamp(1, SUSPECT_WEIGHT)
}

/// Returns heavier copies of the pod's `own` terms, in the same proportions, if all are light.
/// Test: `warm_nodes_weigh_far_less_than_the_own_terms`.
fn raised(own: &[Value]) -> Vec<Value> {
    let factor = own.iter().map(weight).max().map_or(0, |it| OWN_WEIGHT / it);
    if factor == 0 {
        return Vec::new();
    }
    let copy = |own: &Value| term(weight(own) * factor, own["preference"].clone());
    own.iter().map(copy).collect()
}

fn term(weight: i64, preference: Value) -> Value {
    Value::from_iter([("weight", weight.into()), ("preference", preference)])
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
    Some(term(WARM_WEIGHT, json!({"matchExpressions": [is_warm]})))
}

/// Returns the terms that make the pod prefer every other node to the suspects, and a later one of
/// their `tiers` to an earlier one.
///
/// With exclusive placement, the first pod chooses the topology domain for the others, which may
/// then need each of its nodes. So the pod also prefers the domains without a suspect.
fn against(pod: &SubmittedPod<'_>, tiers: &[Vec<Arc<Node>>], emphasis: i64) -> Vec<Value> {
    if tiers.is_empty() {
        return Vec::new();
    }
    // One term cannot weigh more, so it is repeated.
    let copies = usize::try_from(emphasis).unwrap_or(1);
    let mut terms = vec![term(SUSPECT_WEIGHT, none_of(tiers)); copies];
    let worse = (1..tiers.len()).take(WORSE_WEIGHTS.len()).rev();
    for (count, weight) in worse.zip(WORSE_WEIGHTS) {
        terms.push(term(weight * emphasis, none_of(tiers.iter().take(count))));
    }
    let topologies = [
        state::exclusive_topology(pod),
        state::subgroup_topology(pod),
    ];
    for key in topologies.into_iter().flatten() {
        let suspects = tiers.iter().flatten();
        let domains = BTreeSet::from_iter(suspects.filter_map(|node| node.meta.labels.get(key)));
        if !domains.is_empty() {
            let elsewhere = json!({"key": key, "operator": "NotIn", "values": domains});
            let preference = json!({"matchExpressions": [elsewhere]});
            terms.extend(vec![term(SUSPECT_WEIGHT, preference); copies]);
        }
    }
    terms
}

/// Returns the selector for all nodes but those of `tiers`. The hostname label can differ from the
/// name, and a field requirement takes only one value.
fn none_of<'a>(tiers: impl IntoIterator<Item = &'a Vec<Arc<Node>>>) -> Value {
    let fields = tiers.into_iter().flatten().map(|node| {
        let name = &*node.meta.key.name;
        json!({"key": "metadata.name", "operator": "NotIn", "values": [name]})
    });
    json!({"matchFields": Vec::from_iter(fields)})
}
