//! Objects and cluster capabilities that the tests of several layers share.

use lws_api::disaggregatedset::DisaggregatedSet;
use lws_api::names::ds_annotation;
use serde_json::{Value, json};

use super::{Capabilities, Ds, Pod, SchedulerProvider, ServedKinds, wire};

/// Returns `object` with a merge patch applied.
pub(crate) fn merged(mut object: Value, patch: Value) -> Value {
    json_patch::merge(&mut object, &patch);
    object
}

/// Builds a DisaggregatedSet that is annotated with the current version of the revision hash
/// algorithm.
pub(crate) fn ds(name: &str, spec: Value) -> Ds {
    ds_with(name, spec, json!({}))
}

/// Builds the same object as [`ds`] and applies a merge patch.
pub(crate) fn ds_with(name: &str, spec: Value, patch: Value) -> Ds {
    let metadata = json!({
        "namespace": "ns", "name": name, "uid": format!("{name}-uid"), "resourceVersion": "1", "generation": 1,
        "annotations": {ds_annotation::REVISION_HASH_VERSION: "v2"},
    });
    let mut object = json!({"apiVersion": "disaggregatedset.x-k8s.io/v1", "kind": "DisaggregatedSet",
        "metadata": metadata, "spec": spec});
    json_patch::merge(&mut object, &patch);
    serde_json::from_value::<DisaggregatedSet>(object)
        .unwrap()
        .into()
}

pub(crate) fn leader(name: &str, labels: Value, is_ready: bool) -> Pod {
    let object = json!({
        "metadata": {"name": name, "namespace": "ns", "uid": format!("{name}-pod"), "labels": labels,
            "annotations": {"leaderworkerset.sigs.k8s.io/size": "3"}},
        "spec": {"containers": []},
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": if is_ready { "True" } else { "False" }}]},
    });
    serde_json::from_value::<wire::Pod>(object).unwrap().into()
}

/// Returns the capabilities of a cluster with Volcano.
pub(crate) fn volcano() -> Capabilities {
    Capabilities {
        scheduler_provider: Some(SchedulerProvider::Volcano),
        served: ServedKinds {
            workload: false,
            pod_group: true,
        },
        ..native()
    }
}

/// Returns the capabilities of a cluster that has gang scheduling in `scheduling.k8s.io`.
pub(crate) fn native() -> Capabilities {
    Capabilities {
        workload_aware_scheduling: true,
        scheduler_provider: Some(SchedulerProvider::Kubernetes),
        served: ServedKinds {
            workload: true,
            pod_group: true,
        },
    }
}
