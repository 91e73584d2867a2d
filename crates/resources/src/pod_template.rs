//! The fields that the controller adds to the user's leader and worker pod templates.

use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use lws_api::template::PodTemplate;
use lws_model::json::{CONTAINER_LISTS, list_at_mut};
use lws_model::{PodGroupRef, state};
use serde::Serialize;
use serde_json::Value;

use super::{StringMap, group_size, non_default_fields};
use crate::templates::without_nulls;

/// A merge patch for a pod template.
#[derive(Debug, Default, Serialize)]
pub(super) struct TemplatePatch {
    metadata: PodMetadataPatch,
    pub spec: PodSpecPatch,
}

#[derive(Debug, Default, Serialize)]
struct PodMetadataPatch {
    labels: StringMap,
    annotations: StringMap,
}

/// The fields of a pod spec that lws sets. `PodSpec` cannot be used as a patch, because it always
/// serializes `containers`, which would erase the user's containers.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct PodSpecPatch {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subdomain: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node_selector: Option<StringMap>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub readiness_gates: Option<Vec<Value>>,
}

impl TemplatePatch {
    /// Creates a patch with `labels` and the annotations that the pod webhook reads on every pod.
    pub fn new(
        labels: StringMap,
        spec: &LeaderWorkerSetSpec,
        pod_group: Option<&PodGroupRef>,
    ) -> Self {
        let mut patch = Self::default();
        patch.metadata.labels = labels;
        patch.store(state::encode_group_size(group_size(spec)));
        if let Some(key) = spec.group_topology().filter(|key| !key.is_empty()) {
            patch.store(state::encode_exclusive_topology(key));
        }
        if let Some(policy) = &spec.leader_worker_template.sub_group_policy {
            if let Some(type_) = policy.sub_group_policy_type {
                patch.store(state::encode_subgroup_policy(type_));
            }
            if let Some(size) = policy.sub_group_size {
                patch.store(state::encode_subgroup_size(size));
            }
            if let Some(key) = spec.subgroup_topology().filter(|key| !key.is_empty()) {
                patch.store(state::encode_subgroup_topology(key));
            }
        }
        if let Some(PodGroupRef { level, workload }) = pod_group {
            patch.store(state::encode_scheduling_level(*level));
            patch.store(state::encode_workload_name(workload));
        }
        patch
    }

    /// Adds an annotation to the pod template.
    pub fn store(&mut self, (key, value): state::Annotation) {
        self.metadata.annotations.insert(key.to_owned(), value);
    }

    /// Returns the patched template. Nulls are removed, because server-side apply would otherwise
    /// take ownership of those fields.
    pub fn apply(&self, template: &PodTemplate) -> Value {
        let mut template = without_nulls(&template.to_value());
        drop_empty_protocols(&mut template);
        json_patch::merge(&mut template, &non_default_fields(self).into());
        template
    }
}

/// Removes `protocol: ""` from the container ports. The API server stores it as `TCP`, but
/// server-side apply identifies a port by the protocol as sent, and would add the port again.
fn drop_empty_protocols(template: &mut Value) {
    for list in CONTAINER_LISTS {
        for container in list_at_mut(template, list) {
            let ports = container.get_mut("ports").and_then(Value::as_array_mut);
            for port in ports.into_iter().flatten().filter_map(Value::as_object_mut) {
                port.retain(|name, value| name != "protocol" || *value != "");
            }
        }
    }
}
