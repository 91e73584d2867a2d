//! Models of the Kubernetes controllers, the kubelet and users.
//!
//! Each actor reads the current store and proposes a single write, so that actors can interleave.

pub mod autoscaler;
pub mod capacity;
pub mod child_lws;
mod claims;
pub mod deployment;
pub mod ds_user;
pub mod external_edits;
pub mod garbage;
pub mod kubelet;
pub mod namespace;
pub mod placement;
pub mod replica_set;
pub mod scheduler;
pub mod stateful_set;
#[cfg(test)]
mod tests;
pub mod user;

use serde_json::Value;

use crate::apiserver::{str_at, value_at};

/// Returns the UID of an object.
pub fn uid(object: &Value) -> &str {
    str_at(object, "/metadata/uid").unwrap_or_default()
}

/// Returns the owner reference with `controller: true`.
pub fn controller(object: &Value) -> Option<&Value> {
    owners(object).find(|owner| owner["controller"] == true)
}

/// Returns all owner references.
pub fn owners(object: &Value) -> impl Iterator<Item = &Value> {
    let owners = value_at(object, "/metadata/ownerReferences").and_then(Value::as_array);
    owners.into_iter().flatten()
}

/// Returns a label, or an empty string.
pub fn label<'a>(object: &'a Value, name: &str) -> &'a str {
    metadata_entry(object, "labels", name)
}

/// Returns an annotation, or an empty string.
pub fn annotation<'a>(object: &'a Value, name: &str) -> &'a str {
    metadata_entry(object, "annotations", name)
}

fn metadata_entry<'a>(object: &'a Value, map: &str, name: &str) -> &'a str {
    object["metadata"][map][name].as_str().unwrap_or_default()
}

/// Returns the integer at a JSON pointer, or 0.
pub fn number(object: &Value, pointer: &str) -> i64 {
    value_at(object, pointer)
        .and_then(Value::as_i64)
        .unwrap_or_default()
}

/// Returns whether a pod is Running and Ready.
pub fn is_ready(pod: &Value) -> bool {
    let ready = value_at(pod, "/status/conditions").and_then(Value::as_array);
    str_at(pod, "/status/phase") == Some("Running")
        && ready
            .into_iter()
            .flatten()
            .any(|c| c["type"] == "Ready" && c["status"] == "True")
}

/// Returns whether a pod is the leader of its group.
pub fn is_leader(pod: &Value) -> bool {
    label(pod, lws_api::names::label::WORKER_INDEX) == "0"
}

/// Returns the restart count of the first container.
pub fn restarts(pod: &Value) -> i64 {
    number(pod, "/status/containerStatuses/0/restartCount")
}
