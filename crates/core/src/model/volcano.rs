//! Volcano PodGroups. The controller never updates their spec, so only metadata is cached.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::{Meta, ObjectKey};

/// The cached fields of a PodGroup of `scheduling.volcano.sh/v1beta1`.
#[derive(Clone, Debug, PartialEq)]
pub struct VolcanoGroup {
    /// Metadata, with only the labels and annotations that the controllers read.
    pub meta: Meta,
}

impl VolcanoGroup {
    /// Extracts the cached fields.
    pub fn new(meta: &ObjectMeta) -> Self {
        Self {
            meta: Meta::filtered(meta),
        }
    }

    /// Returns the namespace and name.
    pub fn key(&self) -> &ObjectKey {
        &self.meta.key
    }
}
