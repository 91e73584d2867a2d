//! The API server defaults that the manager or an actor depends on.

use serde_json::{Value, json};

use super::Kind;

/// Applies the defaults of a kind.
pub fn fill(kind: Kind, object: &mut Value) {
    match kind {
        Kind::StatefulSet => stateful_set(object),
        Kind::Deployment => deployment(object),
        Kind::Pod => default(object, "/spec", "terminationGracePeriodSeconds", json!(30)),
        Kind::Service => {
            default(object, "/spec", "publishNotReadyAddresses", json!(false));
            default(object, "/spec", "sessionAffinity", json!("None"));
            default(object, "/spec", "type", json!("ClusterIP"));
        }
        Kind::LeaderWorkerSet
        | Kind::ReplicaSet
        | Kind::ControllerRevision
        | Kind::Node
        | Kind::Namespace
        | Kind::PersistentVolumeClaim
        | Kind::PodDisruptionBudget
        | Kind::Lease
        | Kind::DisaggregatedSet
        | Kind::RoleScaler
        | Kind::Workload
        | Kind::VolcanoPodGroup => {}
        Kind::PodGroup => super::gang::fill_pod_group(object),
    }
}

fn deployment(object: &mut Value) {
    default(object, "/spec", "replicas", json!(1));
    default(object, "/spec", "revisionHistoryLimit", json!(10));
    default(object, "/spec", "progressDeadlineSeconds", json!(600));
    let rolling = json!({"type": "RollingUpdate", "rollingUpdate": {}});
    default(object, "/spec", "strategy", rolling);
    for name in ["maxUnavailable", "maxSurge"] {
        let parent = "/spec/strategy/rollingUpdate";
        default(object, parent, name, json!("25%"));
    }
    default(
        object,
        "/spec/template/spec",
        "terminationGracePeriodSeconds",
        json!(30),
    );
}

fn stateful_set(object: &mut Value) {
    default(object, "/spec", "replicas", json!(1));
    default(
        object,
        "/spec",
        "podManagementPolicy",
        json!("OrderedReady"),
    );
    default(
        object,
        "/spec",
        "updateStrategy",
        json!({"type": "RollingUpdate"}),
    );
    if object
        .pointer("/spec/updateStrategy/type")
        .is_some_and(|t| t == "RollingUpdate")
    {
        default(object, "/spec/updateStrategy", "rollingUpdate", json!({}));
        default(
            object,
            "/spec/updateStrategy/rollingUpdate",
            "partition",
            json!(0),
        );
        default(
            object,
            "/spec/updateStrategy/rollingUpdate",
            "maxUnavailable",
            json!(1),
        );
    }
    default(
        object,
        "/spec",
        "persistentVolumeClaimRetentionPolicy",
        json!({"whenDeleted": "Retain", "whenScaled": "Retain"}),
    );
    default(
        object,
        "/spec/template/spec",
        "terminationGracePeriodSeconds",
        json!(30),
    );
}

fn default(object: &mut Value, parent: &str, name: &str, value: Value) {
    if let Some(fields) = object.pointer_mut(parent).and_then(Value::as_object_mut) {
        fields.entry(name).or_insert(value);
    }
}
