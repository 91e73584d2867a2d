//! The preferred node affinity that steers a new pod away from the suspects.

use std::collections::BTreeSet;
use std::sync::Arc;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::ranking::NodeRanking;
use crate::cache::Cache;
use crate::model::state::{self, Annotated};
use crate::model::{Lws, Node};

/// The weight of the term against all suspects, which is the highest that Kubernetes accepts.
const AVOIDED_NODE_WEIGHT: i64 = 100;
/// The weights of the terms against fewer and fewer of the worst suspects. kube-scheduler scales
/// the best sum among the nodes that fit to 100, so each tier still outweighs a node's cached
/// image.
const WORSE_WEIGHTS: [i64; 3] = [20, 4, 1];
/// The highest [`emphasis`], at which the first of those weights reaches 100.
const MAX_EMPHASIS: i64 = 5;

/// The existing nodes that a new pod avoids under `capacityPolicy.avoidNodes`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct AvoidedNodes {
    /// The nodes in tiers of equal suspicion, the worst first. No tier is empty.
    pub ranking: Vec<Vec<Arc<Node>>>,
}

impl AvoidedNodes {
    /// Returns the nodes for a pod of `lws` and `revision` that is created at `now`.
    pub fn of(lws: &Lws, revision: &str, cache: &Cache, now: Timestamp) -> Self {
        // An admission policy may forbid the preferences themselves.
        // Test: `retry_of_a_rejected_pod_has_no_preferences_unless_it_lacked_quota`.
        if lws.has_failed_write() && !lws.exceeds_quota() {
            return Self::default();
        }
        let Some(log) = cache.failure_log_for(lws) else {
            return Self::default();
        };
        // A group that only crashes now and then serves more on its suspects than in a small rack.
        // Test: `crashes_alone_send_no_group_where_it_could_stay_down`.
        if risks_a_small_rack(lws) && !log.failures.values().any(|it| it.failed_start) {
            return Self::default();
        }
        let ranking = NodeRanking::of(&log, Some(revision), now);
        let existing = |tier: Vec<&str>| {
            Vec::from_iter(tier.into_iter().filter_map(|it| cache.node(it).cloned()))
        };
        let tiers = ranking.tiers().map(existing);
        Self {
            ranking: tiers.filter(|tier| !tier.is_empty()).collect(),
        }
    }

    /// Returns the terms to append to the `own` preferred node affinity of `pod`.
    pub(crate) fn terms(&self, pod: &impl Annotated, own: &[Value]) -> Vec<Value> {
        let terms = against(pod, &self.ranking, emphasis(own));
        // A pod can be admitted twice, for example when it is restored from a backup.
        if terms.first().is_some_and(|term| own.contains(term)) {
            return Vec::new();
        }
        terms
    }
}

/// Returns whether a group of `lws` has just met a topology domain that was too small, or could not
/// yield in one.
fn risks_a_small_rack(lws: &Lws) -> bool {
    let reclaims = lws.status.reclaims.as_ref();
    reclaims.is_some_and(|it| !it.avoided_domains.is_empty())
        || lws.spec.subgroup_topology().is_some()
        || (lws.spec.group_topology().is_some() && lws.spec.scheduling_deadline().is_none())
}

/// Returns the factor for the weights against suspects. kube-scheduler gives a cached image half
/// the score of the best node preference. So a suspect that meets the pod's `own` terms wins,
/// unless ours weigh more than twice as much.
// Test: `terms_against_suspects_outweigh_heavy_own_terms`.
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

/// Returns the terms that make the pod prefer every other node to the suspects, and a later one of
/// their `tiers` to an earlier one.
///
/// With exclusive placement, the first pod chooses the topology domain for the others, which may
/// then need each of its nodes. So the pod also prefers the domains without a suspect.
fn against(pod: &impl Annotated, tiers: &[Vec<Arc<Node>>], emphasis: i64) -> Vec<Value> {
    if tiers.is_empty() {
        return Vec::new();
    }
    // One term cannot weigh more, so it is repeated.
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

/// Returns the selector for all nodes but those of `tiers`. The hostname label can differ from the
/// name, and a field requirement takes only one value.
fn none_of<'a>(tiers: impl IntoIterator<Item = &'a Vec<Arc<Node>>>) -> Value {
    let fields = tiers.into_iter().flatten().map(|node| {
        let name = &*node.meta.key.name;
        json!({"key": "metadata.name", "operator": "NotIn", "values": [name]})
    });
    json!({"matchFields": Vec::from_iter(fields)})
}
