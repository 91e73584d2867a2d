//! PersistentVolumeClaims, of which only the metadata is cached, and their retention policy.

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{
    ManagedFieldsEntry, ObjectMeta, OwnerReference,
};
use kube::core::PartialObjectMeta;
use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use lws_api::names::{ds_label, label};
use lws_api::packed::Packed;

use super::{Ds, Lws, Meta};
use crate::identity::parse_ordinal;

/// The field managers of the StatefulSet controller in Kubernetes, k3s and MicroK8s. A field
/// manager is named after the binary. Under another name, no claim counts as new, and all are kept.
const KUBERNETES_MANAGERS: [&str; 3] = ["kube-controller-manager", "k3s", "kubelite"];

/// A PersistentVolumeClaim that is labeled with the name of a LeaderWorkerSet.
#[derive(Clone, Debug, PartialEq)]
pub struct VolumeClaim {
    /// Metadata, with only the labels and annotations that the controllers read.
    pub meta: Meta,
    /// The owner references other than the controller. They are cached because a merge patch
    /// replaces the whole list, and so must include them.
    pub other_owners: Packed<Vec<OwnerReference>>,
    /// Whether `managedFields` names no writer other than the controllers of Kubernetes.
    pub is_written_only_by_kubernetes: bool,
}

impl VolumeClaim {
    /// Extracts the cached fields.
    pub fn new(meta: &ObjectMeta) -> Self {
        let owners = meta.owner_references.iter().flatten();
        let others = owners.filter(|owner| owner.controller != Some(true));
        let is_kubernetes = |entry: &ManagedFieldsEntry| {
            KUBERNETES_MANAGERS.contains(&entry.manager.as_deref().unwrap_or_default())
        };
        let writers = meta.managed_fields.as_deref().unwrap_or_default();
        Self {
            meta: Meta::filtered(meta),
            is_written_only_by_kubernetes: !writers.is_empty() && writers.iter().all(is_kubernetes),
            other_owners: Packed::new(&others.cloned().collect()),
        }
    }

    /// Returns whether the claim is labeled like those of the leader StatefulSet.
    fn is_for_leader(&self) -> bool {
        self.meta.label(label::WORKER_INDEX) == "0"
    }

    /// Returns the name of the claim's template and the index of its group. Returns `None` unless
    /// the claim is named and labeled like those of a leader or worker StatefulSet.
    pub fn origin(&self) -> Option<(&str, u32)> {
        let (stateful_set, ordinal) = parse_ordinal(&self.meta.key.name)?;
        let (prefix, group) = if self.is_for_leader() {
            (stateful_set, ordinal)
        } else {
            parse_ordinal(stateful_set)
                .filter(|(_, group)| self.meta.group_index() == Some(*group))?
        };
        let template = prefix
            .strip_suffix(self.meta.label(label::NAME))?
            .strip_suffix('-')?;
        Some((template, group))
    }
}

impl From<PartialObjectMeta<PersistentVolumeClaim>> for VolumeClaim {
    fn from(claim: PartialObjectMeta<PersistentVolumeClaim>) -> Self {
        Self::new(&claim.metadata)
    }
}

/// A `persistentVolumeClaimRetentionPolicy`. A field is true if its value is `Delete`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RetentionPolicy {
    /// Whether `whenDeleted` is `Delete`.
    pub when_deleted: bool,
    /// Whether `whenScaled` is `Delete`.
    pub when_scaled: bool,
}

impl RetentionPolicy {
    /// Returns the policy of a LeaderWorkerSet or of the template of a role.
    pub fn new(spec: &LeaderWorkerSetSpec) -> Self {
        let policy = &spec
            .leader_worker_template
            .persistent_volume_claim_retention_policy;
        policy.as_ref().map_or_else(Self::default, |policy| Self {
            when_deleted: policy.when_deleted.as_deref() == Some("Delete"),
            when_scaled: policy.when_scaled.as_deref() == Some("Delete"),
        })
    }

    /// Returns the current policy of a role. A role that was removed may have been renamed, so its
    /// policy is `Retain` if another role retains its claims, and otherwise `None`.
    // Test: `claims_of_a_renamed_role_follow_a_change_to_retain`.
    pub fn for_role(ds: &Ds, name: &str) -> Option<Self> {
        if let Some(role) = ds.spec.roles.iter().find(|role| role.name == name) {
            return role.spec.as_ref().map(Self::new);
        }
        let mut specs = ds.spec.roles.iter().filter_map(|role| role.spec.as_ref());
        let retains = |spec: &LeaderWorkerSetSpec| {
            !spec.leader_worker_template.claim_templates().is_empty()
                && !Self::new(spec).when_deleted
        };
        specs.any(retains).then(Self::default)
    }

    /// Returns the current policy of the role that `child` runs.
    pub fn for_child(ds: &Ds, child: &Lws) -> Option<Self> {
        Self::for_role(ds, child.meta.label(ds_label::ROLE))
    }
}
