//! The fake nodes that KWOK simulates, and the annotations through which tests control it.
//!
//! KWOK updates nodes and pods as a kubelet would. Each of its `Stage` objects patches or deletes
//! the objects that it selects.

use serde_json::{Value, json};

/// A pod or node annotation (any value) that stops KWOK from writing the object's status.
pub const MANUAL_STATUS: &str = "e2e.lws/manual-status";
/// A pod annotation that keeps a scheduled pod Pending for a duration (`"3s"`). The delay restarts
/// whenever the pod changes.
pub const START_AFTER: &str = "e2e.lws/start-after";
/// A pod annotation that delays termination by a duration (`"3s"`) or by the grace period
/// (`"grace"`). The delay restarts whenever the terminating pod changes.
pub const DELETE_AFTER: &str = "e2e.lws/delete-after";
/// A pod annotation (any value) that keeps a deleted pod terminating as long as it is set.
pub const BLOCK_DELETION: &str = "e2e.lws/hold-deletion";

/// KWOK's stages.
pub(crate) const STAGES: &str = include_str!("kwok.yaml");

const RACKS_PER_ZONE: usize = 2;

/// Returns `count` nodes with enough capacity for every test, and the [`deletion_policy`].
pub(crate) fn objects(count: usize) -> Vec<Value> {
    (0..count).map(node).chain(deletion_policy()).collect()
}

/// Returns an admission policy that lets KWOK delete only terminating pods.
///
/// Unlike a kubelet, KWOK deletes without a UID precondition, so a late request could delete a
/// replacement pod with the same name.
fn deletion_policy() -> [Value; 2] {
    let name = "fake-nodes-delete-deleted-pods";
    let deletion = json!({
        "apiGroups": [""],
        "apiVersions": ["v1"],
        "resources": ["pods"],
        "operations": ["DELETE"],
    });
    let by_kwok = json!({"name": "kwok", "expression": "request.userInfo.username == 'kwok'"});
    [
        json!({
            "apiVersion": "admissionregistration.k8s.io/v1",
            "kind": "ValidatingAdmissionPolicy",
            "metadata": {"name": name},
            "spec": {
                "matchConstraints": {"resourceRules": [deletion]},
                "matchConditions": [by_kwok],
                "validations": [{
                    "expression": "has(oldObject.metadata.deletionTimestamp)",
                    "message": "the pod is not terminating",
                }],
            },
        }),
        json!({
            "apiVersion": "admissionregistration.k8s.io/v1",
            "kind": "ValidatingAdmissionPolicyBinding",
            "metadata": {"name": name},
            "spec": {"policyName": name, "validationActions": ["Deny"]},
        }),
    ]
}

fn node(index: usize) -> Value {
    let name = format!("fake-{index}");
    let rack = format!("rack-{index}");
    let zone = format!("zone-{}", index / RACKS_PER_ZONE);
    let pool = format!("pool-{index}");
    let resources = json!({
        "cpu": "1000",
        "memory": "16Ti",
        "ephemeral-storage": "16Ti",
        "pods": "10000",
        "nvidia.com/gpu": "1000",
        "google.com/tpu": "1000",
    });
    json!({
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {
            "name": name,
            "labels": {
                "type": "kwok",
                "kubernetes.io/hostname": name,
                "kubernetes.io/os": "linux",
                "kubernetes.io/arch": "amd64",
                "topology.kubernetes.io/region": "region-0",
                "topology.kubernetes.io/zone": zone,
                "rack": rack,
                // The manifests in examples/ use these labels.
                "example.com/rack": rack,
                "cloud.google.com/gke-nodepool": pool,
                "cloud.google.com/gke-tpu-accelerator": "tpu-v5-lite-podslice",
                "cloud.google.com/gke-tpu-topology": "4x4",
            },
        },
        "status": {"capacity": resources, "allocatable": resources},
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    fn stages() -> Vec<Value> {
        STAGES
            .split("\n---\n")
            .map(|text| serde_saphyr::from_str(text).unwrap())
            .collect()
    }

    fn stage(name: &str) -> Value {
        stages()
            .into_iter()
            .find(|stage| stage["metadata"]["name"] == name)
            .unwrap()
    }

    #[test]
    fn stages_are_valid_documents() {
        let mut names = BTreeSet::new();
        for document in stages().iter().skip(1) {
            assert_eq!(document["apiVersion"], "kwok.x-k8s.io/v1alpha1");
            assert_eq!(document["kind"], "Stage");
            assert!(document["spec"]["selector"]["matchExpressions"].is_array());
            assert!(document["spec"]["steps"].is_array());
            assert!(names.insert(document["metadata"]["name"].to_string()));
        }
        assert_eq!(names.len(), 7);
    }

    #[test]
    fn no_stage_sets_a_readiness_gate() {
        for document in stages() {
            let steps = document["spec"]["steps"].to_string();
            assert!(!steps.contains("conditionType"), "{steps}");
        }
    }

    #[test]
    fn pod_patches_carry_the_uid() {
        for name in ["pod-run", "pod-ready", "pod-not-ready"] {
            let patch = &stage(name)["spec"]["steps"][0]["patch"];
            let template = patch["template"].as_str().unwrap();
            assert!(template.contains("uid: {{ .metadata.uid | Quote }}"));
            assert_eq!(patch["subresource"], "status");
        }
    }

    #[test]
    fn stages_use_the_annotations() {
        for name in ["node-ready", "pod-run", "pod-ready", "pod-not-ready"] {
            let selector = stage(name)["spec"]["selector"].to_string();
            assert!(selector.contains(MANUAL_STATUS), "{name}");
        }
        assert!(stage("pod-run")["spec"].to_string().contains(START_AFTER));
        let delete = stage("pod-delete")["spec"].to_string();
        assert!(delete.contains(BLOCK_DELETION));
        assert!(delete.contains(DELETE_AFTER));
    }

    #[test]
    fn nodes_have_topology_and_accelerators() {
        let list = objects(3);
        for (node, zone) in list.iter().zip(["zone-0", "zone-0", "zone-1"]) {
            let labels = &node["metadata"]["labels"];
            assert_eq!(labels["topology.kubernetes.io/zone"], zone);
        }
        assert_eq!(list.iter().filter(|item| item["kind"] == "Node").count(), 3);
        let node = &list[2];
        assert_eq!(node["metadata"]["labels"]["type"], "kwok");
        assert_eq!(node["metadata"]["labels"]["rack"], "rack-2");
        for resource in ["nvidia.com/gpu", "google.com/tpu"] {
            assert!(node["status"]["allocatable"][resource].is_string());
        }
    }
}
