//! A node autoscaler that replaces drifted nodes one at a time, as Karpenter does.
//!
//! It starts on a node only if the PodDisruptionBudgets of all its pods allow an eviction, and then
//! never gives up. A node keeps its name when it is replaced.

use serde_json::{Value, json};

use super::eviction::{self, Eviction};
use super::scheduler::pods_on;
use super::{Write, label, uid};
use crate::apiserver::{Key, Kind, Store, is_terminating};

/// The label of a node that should be replaced.
const DRIFTED: &str = "drifted";
/// The taint of the node that is being drained.
const DISRUPTED: &str = "karpenter.sh/disrupted";

/// A request of the autoscaler.
#[derive(Clone, Debug)]
pub enum Operation {
    /// Taints or replaces a node.
    Write(Write),
    /// Evicts a pod from the tainted node.
    Evict(Eviction),
}

/// Returns the possible next requests.
pub fn next(store: &Store) -> Vec<Operation> {
    if let Some((key, _)) = store.list(Kind::Node).find(|(_, node)| is_disrupted(node)) {
        return drain(store, key);
    }
    let taint = json!({"key": DISRUPTED, "effect": "NoSchedule"});
    store
        .list(Kind::Node)
        .filter(|(_, node)| is_drifted(node))
        .filter(|(key, _)| {
            pods_on(store, &key.name).all(|(_, pod)| eviction::is_allowed(store, pod))
        })
        .map(|(key, _)| Write::Patch(key.clone(), json!({"spec": {"taints": [taint]}})))
        .map(Operation::Write)
        .collect()
}

fn drain(store: &Store, node: &Key) -> Vec<Operation> {
    if pods_on(store, &node.name).next().is_none() {
        let new = json!({"metadata": {"labels": {DRIFTED: null}}, "spec": {"taints": null}});
        return vec![Operation::Write(Write::Patch(node.clone(), new))];
    }
    pods_on(store, &node.name)
        .filter(|(_, pod)| !is_terminating(pod))
        .map(|(key, pod)| {
            Operation::Evict(Eviction {
                pod: key.clone(),
                uid: Some(uid(pod).to_owned()),
            })
        })
        .collect()
}

/// Returns the write that makes a node drift.
pub fn drift(node: &str) -> Write {
    let key = Key::new(Kind::Node, "", node);
    Write::Patch(key, json!({"metadata": {"labels": {DRIFTED: "true"}}}))
}

/// Returns whether a node is still to be replaced.
pub fn is_drifted(node: &Value) -> bool {
    !label(node, DRIFTED).is_empty()
}

/// Returns whether the autoscaler has started to drain a node.
pub fn is_disrupted(node: &Value) -> bool {
    is_drifted(node) && node["spec"]["taints"][0]["key"] == DISRUPTED
}
