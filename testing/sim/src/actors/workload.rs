//! Logic that the StatefulSet, Deployment and ReplicaSet controllers share.

use std::hash::{DefaultHasher, Hash, Hasher};

use serde_json::{Value, json};

use super::{Write, label, owners, uid};
use crate::apiserver::{Key, Kind};

/// Returns whether a workload's selector matches an object.
pub fn selects(workload: &Value, object: &Value) -> bool {
    let selector = workload["spec"]["selector"]["matchLabels"].as_object();
    selector.is_some_and(|labels| {
        labels
            .iter()
            .all(|(name, value)| label(object, name) == value)
    })
}

/// Returns a controller reference to a workload.
pub fn controller_ref(key: &Key, workload: &Value) -> Value {
    let api_version = match key.kind {
        Kind::LeaderWorkerSet => "leaderworkerset.x-k8s.io/v1",
        _ => "apps/v1",
    };
    json!({"apiVersion": api_version, "kind": key.kind.name(), "name": &*key.name,
        "uid": uid(workload), "controller": true, "blockOwnerDeletion": true})
}

/// Returns the patch that adds an owner reference to an object.
pub fn adopt(key: &Key, object: &Value, reference: Value) -> Write {
    let all: Vec<Value> = owners(object).cloned().chain([reference]).collect();
    let patch = json!({"metadata": {"uid": uid(object), "ownerReferences": all}});
    Write::Patch(key.clone(), patch)
}

/// Returns the patch that removes a pod's owner reference to a workload.
pub fn disown(key: &Key, pod: &Value, workload: &Value) -> Write {
    let others: Vec<&Value> = owners(pod).filter(|o| o["uid"] != uid(workload)).collect();
    let patch = json!({"metadata": {"uid": uid(pod), "ownerReferences": others}});
    Write::Patch(key.clone(), patch)
}

/// Returns the patch that sets a workload's status, unless it is unchanged.
pub fn update_status(key: &Key, workload: &Value, status: Value) -> Option<Write> {
    (workload["status"] != status).then(|| Write::Status(key.clone(), json!({"status": status})))
}

/// Returns the ordinal in the name of a StatefulSet's pod.
pub fn ordinal(sts: &Key, pod: &Key) -> Option<i64> {
    let suffix = pod.name.strip_prefix(&*sts.name)?.strip_prefix('-')?;
    suffix.parse().ok()
}

/// Returns the name suffix that identifies a pod template.
pub fn hash(template: impl Hash) -> String {
    let mut hasher = DefaultHasher::new();
    template.hash(&mut hasher);
    format!("{:08x}", hasher.finish() & 0xffff_ffff)
}

/// Adds the finalizers of a pod template to the metadata of a new pod.
pub fn with_finalizers(mut metadata: Value, template: &Value) -> Value {
    if let Some(finalizers) = template.pointer("/metadata/finalizers") {
        metadata["finalizers"] = finalizers.clone();
    }
    metadata
}
