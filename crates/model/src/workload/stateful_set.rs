//! Leader and worker StatefulSets.

use lws_api::names::label;
use lws_api::packed::Packed;
use serde_json::Value;

use super::fields::{leader_template, match_labels, template_annotations};
use crate::{CompactMap, Meta, ObjectKey, wire};

/// The cached fields of a StatefulSet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StatefulSet {
    /// Metadata, with only the labels and annotations that the controllers read.
    pub meta: Meta,
    /// A hash of labels, annotations and owner references. It reveals edits to them, which do not
    /// change `generation`.
    pub metadata_hash: u64,
    /// Whether `managedFields` still records the object's creation by lws as an `Update` operation.
    /// Until that entry is changed to `Apply`, a server-side apply cannot remove the fields that
    /// were set at creation.
    pub needs_managed_fields_upgrade: bool,
    /// `spec.replicas`, 1 if absent.
    pub replicas: i32,
    /// `spec.updateStrategy.rollingUpdate.partition`, 0 if absent.
    pub partition: i32,
    /// Whether `spec.updateStrategy.type` is `OnDelete`.
    pub on_delete: bool,
    /// `spec.selector.matchLabels`, or `None` if the selector has expressions.
    pub selector: Option<CompactMap>,
    /// `spec.volumeClaimTemplates`. `None` if there are none, and for a worker StatefulSet.
    pub claim_templates: Option<Packed<Vec<Value>>>,
    /// Whether Kubernetes may delete this StatefulSet's volume claims. Unlike `deletes_claims`,
    /// this is also true until the StatefulSet controller has observed the latest edit, because it
    /// may still act on a previous `Delete` policy.
    pub may_delete_claims: bool,
    /// Whether the StatefulSet has claim templates, and `Delete` in its
    /// `persistentVolumeClaimRetentionPolicy`.
    pub deletes_claims: bool,
    /// The label and annotation keys by which [deployment tools track](crate::is_tool_key)
    /// the StatefulSet.
    pub tool_keys: Box<[Box<str>]>,
    /// The pod template annotations that the controllers read.
    pub template_annotations: CompactMap,
    /// The pod template if this StatefulSet runs leader pods, or else `None`.
    pub leader_template: Option<Packed>,
    /// The fields of the pod template that other clients own, as `FieldsV1` JSON for each client.
    pub edited_fields: Box<[Packed]>,
    /// The state that the StatefulSet controller last reported, which can lag behind the pods.
    pub status: StatefulSetStatus,
}

/// The cached fields of a StatefulSet's status.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct StatefulSetStatus {
    /// The generation of the spec that the status describes, or 0 before the first status.
    pub observed_generation: i64,
    /// The number of pods that exist.
    pub replicas: i32,
    /// The number of available pods.
    pub available: i32,
    /// `status.currentRevision`: the revision of the pods that are not updated yet.
    pub current_revision: Box<str>,
    /// `status.updateRevision`: the revision of the updated pods.
    pub update_revision: Box<str>,
}

impl StatefulSet {
    /// Returns the namespace and name.
    pub fn key(&self) -> &ObjectKey {
        &self.meta.key
    }

    /// Decodes [`Self::claim_templates`].
    pub fn unpack_claim_templates(&self) -> Vec<Value> {
        self.claim_templates
            .as_ref()
            .map(Packed::unpack)
            .unwrap_or_default()
    }

    /// Returns whether all replicas are available and no rolling update is in progress.
    pub fn is_ready(&self) -> bool {
        self.replicas == self.status.available && self.has_one_revision()
    }

    /// Returns whether the status reports no rolling update.
    pub fn has_one_revision(&self) -> bool {
        self.status.current_revision == self.status.update_revision
    }

    /// Returns whether the status describes the current spec.
    pub fn is_observed(&self) -> bool {
        self.status.observed_generation >= self.meta.generation
    }

    /// Returns whether `pod` has an outdated template: its `controller-revision-hash` differs from
    /// `status.updateRevision`.
    pub fn supersedes(&self, pod: &Meta) -> bool {
        let current = pod.label(label::CONTROLLER_REVISION_HASH);
        let update = &*self.status.update_revision;
        !current.is_empty() && !update.is_empty() && current != update
    }

    /// Returns whether the StatefulSet controller creates pods only from the current template.
    pub fn is_rollout_complete(&self) -> bool {
        self.is_observed() && self.has_one_revision()
    }
}

impl From<wire::WireStatefulSet> for StatefulSet {
    fn from(sts: wire::WireStatefulSet) -> Self {
        let spec = sts.spec.unwrap_or_default();
        let status = sts.status.unwrap_or_default();
        let meta = sts.metadata.meta;
        let template = spec.template.as_ref();
        let selector = match_labels(spec.selector);
        let runs_leaders = selector
            .as_ref()
            .is_some_and(|labels| labels.get(label::WORKER_INDEX).is_some());
        let claims = spec.volume_claim_templates.unwrap_or_default();
        let policy = spec
            .persistent_volume_claim_retention_policy
            .unwrap_or_default();
        let deletes = [
            policy.when_deleted.as_deref(),
            policy.when_scaled.as_deref(),
        ]
        .contains(&Some("Delete"));
        let strategy = spec.update_strategy.unwrap_or_default();
        let partition = strategy.rolling_update.and_then(|update| update.partition);
        let has_unobserved_edit = meta.generation > status.observed_generation.unwrap_or(0).max(1);
        Self {
            may_delete_claims: !claims.is_empty() && (deletes || has_unobserved_edit),
            deletes_claims: !claims.is_empty() && deletes,
            claim_templates: if runs_leaders && !claims.is_empty() {
                Some(Packed::new(&claims))
            } else {
                None
            },
            tool_keys: sts.metadata.tool_keys,
            edited_fields: if runs_leaders {
                sts.metadata.edited_fields
            } else {
                Box::default()
            },
            leader_template: leader_template(&meta, template),
            template_annotations: template_annotations(template),
            meta,
            metadata_hash: sts.metadata.hash,
            needs_managed_fields_upgrade: sts.metadata.needs_managed_fields_upgrade,
            replicas: spec.replicas.unwrap_or(1),
            on_delete: strategy.type_.as_deref() == Some("OnDelete"),
            partition: partition.unwrap_or(0),
            selector,
            status: StatefulSetStatus {
                observed_generation: status.observed_generation.unwrap_or_default(),
                replicas: status.replicas,
                available: status.available_replicas.unwrap_or(0),
                current_revision: status.current_revision.unwrap_or_default().into(),
                update_revision: status.update_revision.unwrap_or_default().into(),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::decode;
    use crate::wire::WireStatefulSet;

    #[test]
    fn ready_requires_all_replicas_available_at_one_revision() {
        let ready = |replicas: i32, available: i32, current: &str| {
            decode::<WireStatefulSet, StatefulSet>(serde_json::json!({"spec": {"replicas": replicas},
                "status": {"availableReplicas": available, "currentRevision": current, "updateRevision": "b"}}))
            .is_ready()
        };
        assert!(ready(2, 2, "b"));
        assert!(!ready(2, 1, "b"));
        assert!(!ready(2, 2, "a"));
    }

    #[test]
    fn partition_defaults_to_zero() {
        assert_eq!(
            decode::<WireStatefulSet, StatefulSet>(
                serde_json::json!({"spec": {"updateStrategy": {"type": "OnDelete"}}})
            )
            .partition,
            0
        );
    }
}
