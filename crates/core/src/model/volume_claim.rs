//! PersistentVolumeClaims. Only their metadata is cached.

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use kube::core::PartialObjectMeta;
use lws_api::names::label;
use lws_api::packed::Packed;

use super::Meta;
use crate::model::identity::parse_ordinal;

/// A PersistentVolumeClaim that is labeled with the name of a LeaderWorkerSet.
#[derive(Clone, Debug, PartialEq)]
pub struct VolumeClaim {
    /// Metadata, with only the labels and annotations that the controllers read.
    pub meta: Meta,
    /// The owner references other than the controller. They are cached because a merge patch
    /// replaces the whole list, and so must include them.
    pub other_owners: Packed<Vec<OwnerReference>>,
}

impl VolumeClaim {
    /// Extracts the cached fields.
    pub fn new(meta: &ObjectMeta) -> Self {
        let owners = meta.owner_references.iter().flatten();
        let others = owners.filter(|owner| owner.controller != Some(true));
        Self {
            meta: Meta::filtered(meta),
            other_owners: Packed::new(&others.cloned().collect()),
        }
    }

    /// Returns the name of the claim's template and the index of its group. Returns `None` unless
    /// the claim is named and labeled like those of a leader or worker StatefulSet.
    pub fn origin(&self) -> Option<(&str, u32)> {
        let (stateful_set, ordinal) = parse_ordinal(&self.meta.key.name)?;
        let (prefix, group) = if self.meta.label(label::WORKER_INDEX) == "0" {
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
