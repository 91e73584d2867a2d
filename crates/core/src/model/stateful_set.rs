//! StatefulSets: the leader set and the worker sets.

use std::sync::Arc;

use lws_api::names::label;
use serde_json::Value;

use super::apply_state::{leader_template, match_labels, template_annotations};
use super::{Meta, ObjectKey, Pairs, wire};

/// What the controllers read of a StatefulSet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StatefulSet {
    /// Metadata; labels and annotations of ours only.
    pub meta: Meta,
    /// Hash of all labels, annotations and owner references: a change by somebody else shows here, not in the generation (KRS-57).
    pub metadata_hash: u64,
    /// Fields that our POST wrote are not yet part of our apply (KRS-54).
    pub is_unclaimed: bool,
    /// `spec.replicas`, 1 if absent.
    pub replicas: i32,
    /// `spec.updateStrategy.rollingUpdate.partition`, 0 if absent (ORD-134).
    pub partition: i32,
    /// `spec.updateStrategy.type` is `OnDelete`.
    pub on_delete: bool,
    /// `spec.selector.matchLabels`, or nothing when the selector has expressions.
    pub selector: Option<Pairs>,
    /// `spec.volumeClaimTemplates`. Not cached for workers.
    pub claim_templates: Box<[Value]>,
    /// Its retention policy deletes claims, or Kubernetes has not yet observed a change of it.
    pub may_delete_claims: bool,
    /// Its retention policy deletes claims.
    pub deletes_claims: bool,
    /// Keys of the labels and annotations of deployment tools.
    pub tool_keys: Box<[Box<str>]>,
    /// Annotations of ours in the pod template.
    pub template_annotations: Pairs,
    /// The pod template, if these are the leaders of a set (ORD-33).
    pub leader_template: Option<Arc<Value>>,
    /// Status.
    pub status: StatefulSetStatus,
}

/// What the controllers read of a StatefulSet's status.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct StatefulSetStatus {
    /// Generation that the status was made from.
    pub observed_generation: i64,
    /// Pods that exist.
    pub replicas: i32,
    /// Pods that are available.
    pub available: i32,
    /// Revision of the pods that are not updated.
    pub current_revision: Box<str>,
    /// Revision of the pods that are.
    pub update_revision: Box<str>,
}

impl StatefulSet {
    /// Namespace and name.
    pub fn key(&self) -> &ObjectKey {
        &self.meta.key
    }

    /// ORD-46: all pods are there, available and of one revision.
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

    /// Returns whether a pod was created from another template than the one last observed.
    pub fn supersedes(&self, pod: &Meta) -> bool {
        let own = pod.label(label::CONTROLLER_REVISION_HASH);
        let update = &*self.status.update_revision;
        !own.is_empty() && !update.is_empty() && own != update
    }

    /// Kubernetes has seen the template as it is, and makes pods of no other.
    pub fn has_rolled(&self) -> bool {
        self.is_observed() && self.has_one_revision()
    }
}

impl From<wire::StatefulSet> for StatefulSet {
    fn from(set: wire::StatefulSet) -> Self {
        let spec = set.spec.unwrap_or_default();
        let status = set.status.unwrap_or_default();
        let wire::Metadata {
            meta,
            hash,
            is_unclaimed,
            tool_keys,
            ..
        } = set.metadata;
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
        let has_unobserved_edit = meta.generation > status.observed_generation.unwrap_or(0).max(1);
        Self {
            may_delete_claims: !claims.is_empty() && (deletes || has_unobserved_edit),
            deletes_claims: !claims.is_empty() && deletes,
            claim_templates: if runs_leaders {
                claims.into()
            } else {
                Box::default()
            },
            tool_keys,
            leader_template: leader_template(&meta, template),
            template_annotations: template_annotations(template),
            meta,
            metadata_hash: hash,
            is_unclaimed,
            replicas: spec.replicas.unwrap_or(1),
            on_delete: spec
                .update_strategy
                .as_ref()
                .is_some_and(|strategy| strategy.type_.as_deref() == Some("OnDelete")),
            partition: spec
                .update_strategy
                .and_then(|s| s.rolling_update)
                .and_then(|r| r.partition)
                .unwrap_or(0),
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

    fn set(value: serde_json::Value) -> StatefulSet {
        serde_json::from_value::<wire::StatefulSet>(value)
            .expect("a statefulset")
            .into()
    }

    #[test]
    fn ord_46_ready_needs_all_available_and_one_revision() {
        let ready = |replicas: i32, available: i32, current: &str| {
            set(serde_json::json!({"spec": {"replicas": replicas},
                "status": {"availableReplicas": available, "currentRevision": current, "updateRevision": "b"}}))
            .is_ready()
        };
        assert!(ready(2, 2, "b"));
        assert!(!ready(2, 1, "b"));
        assert!(!ready(2, 2, "a"));
    }

    #[test]
    fn ord_134_missing_rolling_update_reads_as_partition_0() {
        assert_eq!(
            set(serde_json::json!({"spec": {"updateStrategy": {"type": "OnDelete"}}})).partition,
            0
        );
    }
}
