//! The API server defaults that the manager or an actor depends on.

use serde_json::{Value, json};

use super::Kind;
use crate::go_client::encode;

/// Applies the defaults of a kind.
pub fn fill(kind: Kind, object: &mut Value) {
    let pod_spec = || json!({"terminationGracePeriodSeconds": 30});
    match kind {
        Kind::Pod => add_missing(object, "/spec", pod_spec()),
        Kind::StatefulSet => {
            let spec = json!({
                "replicas": 1,
                "podManagementPolicy": "OrderedReady",
                "updateStrategy": {"type": "RollingUpdate"},
                "persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Retain", "whenScaled": "Retain"},
            });
            add_missing(object, "/spec", spec);
            add_missing(object, "/spec/template/spec", pod_spec());
            if object["spec"]["updateStrategy"]["type"] == "RollingUpdate" {
                let limits = json!({"partition": 0, "maxUnavailable": 1});
                add_missing(object, "/spec/updateStrategy", json!({"rollingUpdate": {}}));
                add_missing(object, "/spec/updateStrategy/rollingUpdate", limits);
            }
        }
        Kind::Deployment => {
            let spec = json!({
                "replicas": 1,
                "revisionHistoryLimit": 10,
                "progressDeadlineSeconds": 600,
                "strategy": {"type": "RollingUpdate", "rollingUpdate": {}},
            });
            let limits = json!({"maxUnavailable": "25%", "maxSurge": "25%"});
            add_missing(object, "/spec", spec);
            add_missing(object, "/spec/template/spec", pod_spec());
            add_missing(object, "/spec/strategy/rollingUpdate", limits);
        }
        Kind::Service => {
            let spec = json!({"publishNotReadyAddresses": false, "sessionAffinity": "None", "type": "ClusterIP"});
            add_missing(object, "/spec", spec);
        }
        // The PodGroup templates of a Workload have no such default.
        Kind::PodGroup => add_missing(object, "/spec", json!({"disruptionMode": {"single": {}}})),
        _ => {}
    }
}

/// Reverts a change to the form of a workload's templates. Kubernetes stores them as Go types, in
/// which `hostNetwork: false`, for example, is no change.
pub(super) fn keep_equivalent_templates(kind: Kind, live: &Value, object: &mut Value) {
    if !matches!(kind, Kind::StatefulSet | Kind::Deployment) {
        return;
    }
    for (pointer, go_type) in [
        ("/spec/template", "PodTemplateSpec"),
        ("/spec/volumeClaimTemplates", "[]PersistentVolumeClaim"),
    ] {
        if let (Some(old), Some(new)) = (live.pointer(pointer), object.pointer_mut(pointer))
            && *old != *new
            && encode(go_type, old) == encode(go_type, new)
        {
            *new = old.clone();
        }
    }
}

/// Adds the missing fields of `defaults` to the object at the JSON pointer `parent`, if it exists.
fn add_missing(object: &mut Value, parent: &str, defaults: Value) {
    if let Some(Value::Object(fields)) = object.pointer_mut(parent)
        && let Value::Object(defaults) = defaults
    {
        for (name, value) in defaults {
            fields.entry(name).or_insert(value);
        }
    }
}
