//! Models of the Kubernetes controllers, the kubelet and users.
//!
//! Each model, called an actor, reads the API server's store and proposes a single write, so that
//! actors can interleave.

pub mod autoscaler;
pub mod batch_scheduler;
pub mod capacity;
pub mod child_lws;
mod claims;
pub mod deployment;
pub mod ds_user;
pub mod eviction;
pub mod external_edits;
pub mod garbage;
pub mod kubelet;
pub mod namespace;
pub mod node_autoscaler;
pub mod placement;
pub mod preemption;
pub mod replica_set;
pub mod scheduler;
pub mod stateful_set;
pub mod user;
mod workload;

use serde_json::Value;

use crate::apiserver::{Deletion, Key, Kind, Response, Store, api, value_at};

/// A request of a Kubernetes controller.
#[derive(Clone, Debug)]
pub enum Write {
    /// Creates an object.
    Create(Key, Value),
    /// Creates a pod, with the key's name as `generateName`.
    Generate(Key, Value),
    /// Deletes an object.
    Delete(Key, Deletion),
    /// Merge-patches an object.
    Patch(Key, Value),
    /// Merge-patches the status subresource.
    Status(Key, Value),
}

impl Write {
    /// Returns a background deletion with a UID precondition.
    fn delete(key: &Key, object: &Value) -> Self {
        let deletion = Deletion {
            uid: Some(uid(object).to_owned()),
            ..Deletion::default()
        };
        Self::Delete(key.clone(), deletion)
    }

    /// Sends the request as the client named `by`.
    pub fn perform(self, store: &mut Store, by: &'static str) -> Response {
        match self {
            Self::Create(key, body) => api::create(store, by, key, body),
            Self::Generate(key, body) => api::generate(store, by, &key, body),
            Self::Delete(key, deletion) => store.delete(by, &key, &deletion),
            Self::Patch(key, patch) => store.patch(by, &key, &patch),
            Self::Status(key, patch) => store.patch_status(by, &key, &patch),
        }
    }
}

/// Returns the key of an object in the `default` namespace.
pub fn key(kind: Kind, name: &str) -> Key {
    Key::new(kind, "default", name)
}

/// Returns the UID of an object.
pub fn uid(object: &Value) -> &str {
    object["metadata"]["uid"].as_str().unwrap_or_default()
}

/// Returns the owner reference with `controller: true`.
pub fn controller(object: &Value) -> Option<&Value> {
    owners(object).find(|owner| owner["controller"] == true)
}

/// Returns all owner references.
pub fn owners(object: &Value) -> impl Iterator<Item = &Value> {
    let owners = object["metadata"]["ownerReferences"].as_array();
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

/// Returns whether a pod counts against its node and a quota. One that only a finalizer keeps does
/// not, because a kubelet reports a terminal phase once the containers have exited.
pub fn occupies_capacity(pod: &Value) -> bool {
    is_live(pod) && pod["metadata"]["deletionGracePeriodSeconds"] != 0
}

/// Returns whether a pod is in a non-terminal phase.
pub fn is_live(pod: &Value) -> bool {
    let phase = &pod["status"]["phase"];
    phase != "Failed" && phase != "Succeeded"
}

/// Returns whether a pod has a scheduling gate.
pub fn is_gated(pod: &Value) -> bool {
    pod["spec"]["schedulingGates"].get(0).is_some()
}

/// Returns the node that a pod is bound to.
pub fn node_name(pod: &Value) -> Option<&str> {
    pod["spec"]["nodeName"].as_str()
}

/// Returns whether a pod is Running and Ready.
pub fn is_ready(pod: &Value) -> bool {
    pod["status"]["phase"] == "Running" && kubelet::is_condition_true(pod, "Ready")
}

/// Returns whether a pod is the leader of its group.
pub fn is_leader(pod: &Value) -> bool {
    label(pod, lws_api::names::label::WORKER_INDEX) == "0"
}

/// Returns the restart count of the first container.
pub fn restarts(pod: &Value) -> i64 {
    number(pod, "/status/containerStatuses/0/restartCount")
}
