//! The [placeholder](crate::model::Pod::placeholder_for) pod that reserves one node.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use lws_api::names::{PLACEHOLDER_GATE, label};
use lws_api::template::{ContainerRef, PodTemplate};
use serde_json::{Value, json};

use super::{owned_metadata, string_map};
use crate::model::identity::sha256_hex;
use crate::model::{Kind, Lws, state};
use crate::revision::without_nulls;

/// Returns the name of the placeholder for one worker index of the hold `id`.
pub(crate) fn placeholder_name(lws: &Lws, id: &str, rank: u32) -> String {
    let digest: String = sha256_hex(id).chars().take(10).collect();
    format!("{}-hold-{rank}-{digest}", lws.key().name)
}

/// Builds a placeholder for the pod `replaced_uid`, which was created from `template`.
///
/// It has the fields of the template from which the scheduler, LimitRanges and ResourceQuotas
/// derive the size and priority of a pod, so they treat it like the pod. The images are copied only
/// to satisfy policies on registries, and are never pulled.
pub(crate) fn placeholder(
    lws: &Lws,
    name: &str,
    template: &PodTemplate,
    replaced_uid: &str,
) -> Value {
    // The empty name label selects the pod for the manager's watch, but for nothing else.
    let labels = string_map([
        (label::NAME, ""),
        (label::PLACEHOLDER_FOR, &*lws.key().name),
    ]);
    let metadata = ObjectMeta {
        annotations: Some(string_map([state::encode_replaced_pod(replaced_uid)])),
        ..owned_metadata(name, labels, Kind::LeaderWorkerSet, &lws.meta)
    };
    let containers: Vec<_> = template.containers().iter().map(container).collect();
    let init_containers: Vec<_> = template.init_containers().iter().map(container).collect();
    // An empty term matches no node, in case someone removes the gate.
    let no_node = json!({"nodeSelectorTerms": [{}]});
    let spec = json!({
        "schedulingGates": [{"name": PLACEHOLDER_GATE}],
        "affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": no_node}},
        "containers": containers,
        "initContainers": init_containers,
        "resources": template.spec_field("resources"),
        "overhead": template.spec_field("overhead"),
        "runtimeClassName": template.spec_field("runtimeClassName"),
        "priorityClassName": template.priority_class_name(),
        "serviceAccountName": template.spec_field("serviceAccountName"),
        "automountServiceAccountToken": false,
        "securityContext": {"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}},
    });
    let mut pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata});
    json_patch::merge(&mut pod, &json!({"spec": without_nulls(&spec)}));
    pod
}

/// Builds a container of the same size that passes the restricted Pod Security level.
fn container(original: &Value) -> Value {
    let field = |pointer| original.pointer(pointer);
    json!({
        "name": ContainerRef::new(original).name(),
        "image": field("/image"),
        // An init container with this policy is a sidecar, whose requests add up.
        "restartPolicy": field("/restartPolicy"),
        "resources": {"requests": field("/resources/requests"), "limits": field("/resources/limits")},
        "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}},
    })
}
