//! The input of the LeaderWorkerSet validation rules.

use lws_api::leaderworkerset::{GroupIdentity, LeaderWorkerSetSpec, LeaderWorkerTemplate};
use lws_api::template::PodTemplate;
use lws_model::Kind;
use serde_json::Value;

use crate::object::SubmittedMetadata;

/// The field path of the group template.
pub(crate) const TEMPLATE_PATH: &str = "spec.leaderWorkerTemplate";
/// The label that assigns an object to a queue of Kueue.
pub const KUEUE_QUEUE: &str = "kueue.x-k8s.io/queue-name";
/// The annotation that Kueue's mutating webhook adds to the pod templates of an object it manages.
pub const KUEUE_PARENT: &str = "kueue.x-k8s.io/pod-suspending-parent";

/// A decoded LeaderWorkerSet, or the one that a DisaggregatedSet role would create.
#[derive(Debug)]
pub(crate) struct LwsView<'a> {
    pub metadata: &'a SubmittedMetadata,
    pub spec: LeaderWorkerSetSpec,
    /// The spec as it was sent, including the unknown enum values that decoding drops.
    pub raw_spec: &'a Value,
}

impl LwsView<'_> {
    pub fn is_hash(&self) -> bool {
        self.spec.group_identity() == GroupIdentity::Hash
    }

    /// Returns whether a DisaggregatedSet controls this set. A rule that a stored role may break
    /// must skip such a set, or the role could not get a new revision or slice.
    pub fn is_role(&self) -> bool {
        let mut controllers = self.metadata.controllers();
        controllers.any(|owner| owner.kind == Kind::DisaggregatedSet.name())
    }

    pub fn uses_kueue(&self) -> bool {
        let on_workers = self.template().worker_template.annotations();
        self.metadata.labels.contains_key(KUEUE_QUEUE) || on_workers.contains_key(KUEUE_PARENT)
    }

    pub fn template(&self) -> &LeaderWorkerTemplate {
        &self.spec.leader_worker_template
    }

    /// Returns the effective leader template and the worker template.
    pub fn pod_templates(&self) -> [&PodTemplate; 2] {
        [
            self.template().leader_template(),
            &self.template().worker_template,
        ]
    }
}

/// Returns the field path of an annotation.
pub(super) fn annotation_path(key: &str) -> String {
    format!("metadata.annotations[{key}]")
}
