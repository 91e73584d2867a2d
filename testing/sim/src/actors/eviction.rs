//! The Eviction API and the PodDisruptionBudgets that it consults.
//!
//! The allowance of a budget is computed from the stored pods on demand, as if the disruption
//! controller had always just updated its status.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::{Write, controller, is_ready, number, placement, uid};
use crate::apiserver::{Key, Kind, Store, is_terminating};

/// The client that deletes a pod for the Eviction API.
pub const EVICTION: &str = "eviction";

/// A request to evict a pod.
#[derive(Clone, Debug)]
pub struct Eviction {
    /// The pod.
    pub pod: Key,
    /// The UID precondition. Without one, the request applies to whichever pod has the name.
    pub uid: Option<String>,
}

/// The response to an [`Eviction`], as far as it matters to a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The pod is evicted or gone: 201, 404 or 409.
    Done,
    /// The client should try again: 429.
    Retry,
}

/// Serves an eviction that admission has allowed.
pub fn evict(store: &mut Store, eviction: &Eviction) -> Reply {
    let Some(pod) = store.get(&eviction.pod).cloned() else {
        return Reply::Done;
    };
    let is_other_pod = eviction.uid.as_deref().is_some_and(|id| id != uid(&pod));
    if is_other_pod || is_terminating(&pod) {
        return Reply::Done;
    }
    if !is_allowed(store, &pod) {
        return Reply::Retry;
    }
    disrupt(store, EVICTION, &eviction.pod, "EvictionByEvictionAPI");
    Reply::Done
}

/// Returns whether the budgets let a pod be evicted now.
pub fn is_allowed(store: &Store, pod: &Value) -> bool {
    if pod["status"]["phase"] != "Running" || is_terminating(pod) {
        return true;
    }
    match budgets_of(store, pod).as_slice() {
        [] => true,
        [budget] if is_ready(pod) => disruptions_allowed(store, budget) > 0,
        [budget] => {
            budget["spec"]["unhealthyPodEvictionPolicy"] == "AlwaysAllow"
                || surplus_pods(store, budget) >= 0
        }
        _ => false,
    }
}

/// Returns the PodDisruptionBudgets that select a pod.
pub(super) fn budgets_of<'a>(store: &'a Store, pod: &Value) -> Vec<&'a Value> {
    store
        .list(Kind::PodDisruptionBudget)
        .map(|(_, budget)| &**budget)
        .filter(|budget| selects(budget, pod))
        .collect()
}

/// Returns `status.disruptionsAllowed` of a budget with an absolute limit.
pub(super) fn disruptions_allowed(store: &Store, budget: &Value) -> i64 {
    surplus_pods(store, budget).max(0)
}

/// Returns how many more healthy pods a budget has than it requires.
fn surplus_pods(store: &Store, budget: &Value) -> i64 {
    let pods = store.list(Kind::Pod).map(|(_, pod)| &**pod);
    let pods = Vec::from_iter(pods.filter(|pod| selects(budget, pod)));
    let healthy = pods
        .iter()
        .filter(|pod| is_ready(pod) && !is_terminating(pod));
    let required = match budget["spec"]["maxUnavailable"].as_i64() {
        Some(max_unavailable) => (expected_pods(store, &pods) - max_unavailable).max(0),
        None => number(budget, "/spec/minAvailable"),
    };
    healthy.count() as i64 - required
}

/// Adds up the replicas of the StatefulSets and Deployments that `pods` belong to.
fn expected_pods(store: &Store, pods: &[&Value]) -> i64 {
    let owner = |kind, object: &Value| {
        let id = controller(object)?["uid"].as_str()?;
        let (_, found) = store.list(kind).find(|(_, owner)| uid(owner) == id)?;
        Some(&**found)
    };
    let mut replicas = BTreeMap::new();
    for &pod in pods {
        let workload = match owner(Kind::ReplicaSet, pod) {
            Some(replica_set) => owner(Kind::Deployment, replica_set),
            None => owner(Kind::StatefulSet, pod),
        };
        if let Some(workload) = workload {
            replicas.insert(uid(workload), number(workload, "/spec/replicas"));
        }
    }
    replicas.values().sum()
}

fn selects(budget: &Value, pod: &Value) -> bool {
    budget["metadata"]["namespace"] == pod["metadata"]["namespace"]
        && placement::matches(&budget["spec"]["selector"], pod)
}

/// Gives a pod the condition `DisruptionTarget` with this reason, and deletes it.
pub(super) fn disrupt(store: &mut Store, by: &'static str, key: &Key, reason: &str) {
    let Some(pod) = store.get(key).cloned() else {
        return;
    };
    let status = disruption_status(&pod, reason, store.now());
    for write in [Write::Status(key.clone(), status), Write::delete(key, &pod)] {
        write.perform(store, by).expect("the pod exists");
    }
}

fn disruption_status(pod: &Value, reason: &str, now: Timestamp) -> Value {
    let stored = pod["status"]["conditions"].as_array();
    let mut conditions = stored.cloned().unwrap_or_default();
    conditions.push(json!({
        "type": "DisruptionTarget",
        "status": "True",
        "reason": reason,
        "lastTransitionTime": now.to_string(),
    }));
    json!({"status": {"conditions": conditions}})
}
