//! The Deployments and ReplicaSets that run leaders with `groupIdentity: Hash`.

use lws_api::packed::Packed;
use serde_json::Value;

use super::fields::{is_leader_workload, leader_template, match_labels, template_annotations};
use crate::{CompactMap, Meta, ObjectKey, wire};

/// The cached fields of a Deployment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Deployment {
    /// Metadata, with only the labels and annotations that the controllers read.
    pub meta: Meta,
    /// A hash of labels, annotations and owner references. It reveals edits to them, which
    /// `generation` may not show.
    pub metadata_hash: u64,
    /// Whether `managedFields` still records the object's creation by lws as an `Update` operation.
    /// Until that entry is changed to `Apply`, a server-side apply cannot remove the fields that
    /// were set at creation.
    pub needs_managed_fields_upgrade: bool,
    /// `spec.replicas`, 1 if absent.
    pub replicas: i32,
    /// `spec.selector.matchLabels`, or `None` if the selector has expressions.
    pub selector: Option<CompactMap>,
    /// The pod template annotations that the controllers read.
    pub template_annotations: CompactMap,
    /// The pod template if this Deployment runs leader pods, or else `None`.
    pub leader_template: Option<Packed>,
    /// The fields of the pod template that other clients own, as `FieldsV1` JSON for each client.
    pub edited_fields: Box<[Packed]>,
    /// `spec.strategy` as stored, or null if absent.
    pub strategy: Value,
    /// `spec.paused`.
    pub is_paused: bool,
    /// The counts that the Deployment controller last reported, which can lag behind the pods.
    pub status: DeploymentStatus,
}

/// The cached fields of a Deployment's status.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct DeploymentStatus {
    /// The number of leaders that exist and are not terminating.
    pub replicas: i32,
    /// The number of ready leaders. A readiness gate keeps a leader unready until its workers are
    /// ready.
    pub ready: i32,
    /// The number of leaders that have the current pod template.
    pub updated: i32,
    /// The generation of the spec that the status describes, or 0 before the first status.
    pub observed_generation: i64,
}

impl Deployment {
    /// Returns the namespace and name.
    pub fn key(&self) -> &ObjectKey {
        &self.meta.key
    }
}

impl From<wire::WireDeployment> for Deployment {
    fn from(deployment: wire::WireDeployment) -> Self {
        let spec = deployment.spec.unwrap_or_default();
        let status = deployment.status.unwrap_or_default();
        let meta = deployment.metadata.meta;
        let template = spec.template.as_ref();
        Self {
            leader_template: leader_template(&meta, template),
            template_annotations: template_annotations(template),
            edited_fields: if is_leader_workload(&meta) {
                deployment.metadata.edited_fields
            } else {
                Box::default()
            },
            meta,
            metadata_hash: deployment.metadata.hash,
            needs_managed_fields_upgrade: deployment.metadata.needs_managed_fields_upgrade,
            replicas: spec.replicas.unwrap_or(1),
            strategy: spec.strategy.unwrap_or_default(),
            is_paused: spec.paused.unwrap_or_default(),
            selector: match_labels(spec.selector),
            status: DeploymentStatus {
                replicas: status.replicas.unwrap_or(0),
                ready: status.ready_replicas.unwrap_or(0),
                updated: status.updated_replicas.unwrap_or(0),
                observed_generation: status.observed_generation.unwrap_or(0),
            },
        }
    }
}

/// The cached fields of a ReplicaSet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaSet {
    /// Metadata, with only the labels and annotations that the controllers read.
    pub meta: Meta,
    /// `spec.replicas`, 1 if absent.
    pub replicas: i32,
    /// The generation of the spec that the status describes, or 0 before the first status.
    pub observed_generation: i64,
}

impl From<wire::WireReplicaSet> for ReplicaSet {
    fn from(replica_set: wire::WireReplicaSet) -> Self {
        let status = replica_set.status.unwrap_or_default();
        Self {
            meta: replica_set.metadata.meta,
            replicas: replica_set.spec.and_then(|spec| spec.replicas).unwrap_or(1),
            observed_generation: status.observed_generation.unwrap_or(0),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::decode;
    use crate::wire::WireDeployment;

    fn deployment(object: serde_json::Value) -> Deployment {
        decode::<WireDeployment, _>(object)
    }

    #[test]
    fn absent_status_fields_are_zero() {
        assert_eq!(deployment(json!({})).status, DeploymentStatus::default());
        let status = json!({"replicas": 4, "readyReplicas": 3, "updatedReplicas": 2, "observedGeneration": 9});
        assert_eq!(
            deployment(json!({"status": status})).status,
            DeploymentStatus {
                replicas: 4,
                ready: 3,
                updated: 2,
                observed_generation: 9
            }
        );
    }
}
