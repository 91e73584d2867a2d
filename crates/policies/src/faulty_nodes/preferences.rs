//! Builds the preferred node affinity that steers a new pod away from nodes on which groups have
//! failed.

use std::collections::BTreeSet;
use std::sync::Arc;

use jiff::Timestamp;
use lws_cache::Cache;
use lws_model::state::{self, Annotated};
use lws_model::{Lws, Node, Timers};
use serde_json::{Value, json};

use super::ranking::NodeRanking;

/// The weight of the affinity term that excludes all avoided nodes. Kubernetes accepts no higher
/// weight.
const AVOIDED_NODE_WEIGHT: i64 = 100;
/// The weights of the affinity terms that rank the avoided nodes among themselves. Each term
/// excludes a smaller set of the nodes with the most failures. Small weights suffice, because
/// kube-scheduler scales the best score among the feasible nodes to 100.
const WORSE_WEIGHTS: [i64; 3] = [20, 4, 1];
/// The largest factor by which lws multiplies its affinity weights. A larger one would raise the
/// first of [`WORSE_WEIGHTS`] above Kubernetes' limit of 100.
const MAX_EMPHASIS: i64 = 5;

/// The existing nodes that a new pod avoids under `capacityPolicy.avoidNodes`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct AvoidedNodes {
    /// The avoided nodes, grouped into tiers with the same failure score, worst first. No tier is
    /// empty.
    pub ranking: Vec<Vec<Arc<Node>>>,
}

impl AvoidedNodes {
    /// Returns the nodes that a pod of `lws` and `revision` should avoid if it is created at `now`.
    pub fn of(lws: &Lws, revision: &str, cache: &Cache, now: Timestamp) -> Self {
        // If the API server has rejected a pod for a reason other than quota, avoid no nodes. An
        // admission policy may forbid the added node affinity.
        // Test: `retry_of_a_rejected_pod_has_no_preferences_unless_it_lacked_quota`.
        if lws.has_failed_write() && !lws.exceeds_quota() {
            return Self::default();
        }
        let Some(log) = cache.failure_log_for(lws) else {
            return Self::default();
        };
        // Avoiding nodes could send the group to a rack that is too small for it. Take that risk
        // only after a failed start, because a group that crashes occasionally still serves most of
        // the time.
        // Test: `crashes_alone_send_no_group_where_it_could_stay_down`.
        if risks_a_small_rack(lws) && !log.failures.values().any(|it| it.failed_start) {
            return Self::default();
        }
        let ranking = NodeRanking::of(&log, Some(revision), &Timers::new(now));
        let existing = |tier: Vec<&str>| {
            Vec::from_iter(tier.into_iter().filter_map(|it| cache.node(it).cloned()))
        };
        let tiers = ranking.tiers().map(existing);
        Self {
            ranking: tiers.filter(|tier| !tier.is_empty()).collect(),
        }
    }

    /// Returns the terms to append to the preferred node affinity of `pod`, whose existing terms
    /// are `own`.
    pub fn terms(&self, pod: &impl Annotated, own: &[Value]) -> Vec<Value> {
        let terms = against(pod, &self.ranking, emphasis(own));
        // Do not add the terms twice. A pod can be admitted again, for example when it is restored
        // from a backup.
        if terms.first().is_some_and(|term| own.contains(term)) {
            return Vec::new();
        }
        terms
    }
}

/// Returns whether a group of `lws` could get stuck in a topology domain with too few nodes. That
/// is a risk if a group has just had to leave such a domain, or if lws could not move it out of
/// one.
fn risks_a_small_rack(lws: &Lws) -> bool {
    let reclaims = lws.status.reclaims.as_ref();
    reclaims.is_some_and(|it| !it.avoided_domains.is_empty())
        || lws.spec.subgroup_topology().is_some()
        || (lws.spec.group_topology().is_some() && lws.spec.scheduling_deadline().is_none())
}

/// Returns the factor by which to multiply the weights of lws's affinity terms. They must weigh
/// over twice as much as the pod's `own` terms. Otherwise, kube-scheduler's bonus for a cached
/// image could still attract the pod to a faulty node.
// Test: `terms_against_avoided_nodes_outweigh_heavy_own_terms`.
fn emphasis(own: &[Value]) -> i64 {
    let sum: i64 = own.iter().map(weight).sum();
    (1 + 2 * sum / AVOIDED_NODE_WEIGHT).min(MAX_EMPHASIS)
}

fn weight(term: &Value) -> i64 {
    let weight = term.get("weight").and_then(Value::as_i64);
    weight.unwrap_or(0).clamp(1, AVOIDED_NODE_WEIGHT)
}

fn term(weight: i64, preference: Value) -> Value {
    Value::from_iter([("weight", weight.into()), ("preference", preference)])
}

/// Returns the affinity terms that make `pod` prefer any other node to the nodes in `tiers`. Among
/// those nodes, the pod prefers the later tiers, which have fewer failures.
///
/// With exclusive placement, the first pod chooses the topology domain, and the group may need
/// every node in it. So the pod also prefers domains without an avoided node.
fn against(pod: &impl Annotated, tiers: &[Vec<Arc<Node>>], emphasis: i64) -> Vec<Value> {
    if tiers.is_empty() {
        return Vec::new();
    }
    // A term's weight cannot exceed 100, so repeat the term instead.
    let copies = usize::try_from(emphasis).unwrap_or(1);
    let mut terms = vec![term(AVOIDED_NODE_WEIGHT, none_of(tiers)); copies];
    let worse = (1..tiers.len()).take(WORSE_WEIGHTS.len()).rev();
    for (count, weight) in worse.zip(WORSE_WEIGHTS) {
        terms.push(term(weight * emphasis, none_of(tiers.iter().take(count))));
    }
    let topologies = [
        state::exclusive_topology(pod),
        state::subgroup_topology(pod),
    ];
    for key in topologies.into_iter().flatten() {
        let ranking = tiers.iter().flatten();
        let domains = BTreeSet::from_iter(ranking.filter_map(|node| node.meta.labels.get(key)));
        if !domains.is_empty() {
            let elsewhere = json!({"key": key, "operator": "NotIn", "values": domains});
            let preference = json!({"matchExpressions": [elsewhere]});
            terms.extend(vec![term(AVOIDED_NODE_WEIGHT, preference); copies]);
        }
    }
    terms
}

/// Returns a node selector term that excludes the nodes in `tiers`. It matches `metadata.name`,
/// because the hostname label can differ from the node's name. Each node needs its own requirement,
/// because `matchFields` takes only one value.
fn none_of<'a>(tiers: impl IntoIterator<Item = &'a Vec<Arc<Node>>>) -> Value {
    let fields = tiers.into_iter().flatten().map(|node| {
        let name = &*node.meta.key.name;
        json!({"key": "metadata.name", "operator": "NotIn", "values": [name]})
    });
    json!({"matchFields": Vec::from_iter(fields)})
}
