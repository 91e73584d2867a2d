//! Predicates and accessors for stored objects and writes, shared by invariants and scenarios.

use lws_api::names::{REPLACEMENT_GATE, annotation as annotations, label as labels};
use serde_json::Value;

use crate::actors::{annotation, controller, is_ready, label};
pub use crate::apiserver::elements;
use crate::apiserver::{Change, Commit, Key, Kind, Store, is_terminating};

/// Returns whether a replica of `lws-manager` made the write.
pub fn is_by_manager(commit: &Commit) -> bool {
    commit.by.starts_with("lws")
}

/// Returns whether a write deletes an object that was not terminating yet.
pub fn starts_deletion(commit: &Commit) -> bool {
    commit.before.as_deref().map(is_terminating) == Some(false)
        && (commit.change == Change::Deleted || is_terminating(&commit.object))
}

/// Returns the LeaderWorkerSet that a written pod belongs to.
pub fn lws_of<'a>(store: &'a Store, pod: &Commit) -> Option<&'a Value> {
    let name = label(&pod.object, labels::NAME);
    let key = Key::new(Kind::LeaderWorkerSet, &pod.key.namespace, name);
    store.get(&key).map(|lws| &**lws)
}

/// Returns the UID in an object's controller reference.
pub fn controller_uid(object: &Value) -> Option<&str> {
    controller(object)?["uid"].as_str()
}

/// Returns whether a pod is ready and not terminating.
pub fn is_serving(pod: &Value) -> bool {
    is_ready(pod) && !is_terminating(pod)
}

/// Returns whether a leader's group is exhausted because it exceeded `maxGroupRestarts`.
pub fn is_exhausted(leader: &Value) -> bool {
    annotation(leader, annotations::RESTART_BUDGET_EXHAUSTED) == "true"
}

/// Returns whether a leader has the scheduling gate at which it waits to replace an old group.
pub fn has_replacement_gate(leader: &Value) -> bool {
    elements(&leader["spec"]["schedulingGates"]).any(|gate| gate["name"] == REPLACEMENT_GATE)
}

/// Returns the name of a pod's LeaderWorkerSet and the index of its group.
pub fn group_of(pod: &Value) -> (&str, &str) {
    (label(pod, labels::NAME), label(pod, labels::GROUP_INDEX))
}

/// Returns the number of surge groups for evictions that is recorded on a leader StatefulSet or
/// Deployment.
pub fn eviction_surge(workload: &Value) -> i64 {
    annotation(workload, annotations::SURGE_EVICTION_REPLICAS)
        .parse()
        .unwrap_or(0)
}

/// Returns the number of pods per group that is recorded on a pod.
pub fn group_size(pod: &Value) -> i64 {
    annotation(pod, annotations::SIZE).parse().unwrap_or(1)
}
