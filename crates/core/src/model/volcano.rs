//! Volcano PodGroups. The controller never changes a setting of one, so the cache keeps only
//! whether it is present.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::{Meta, ObjectKey};

/// The cached fields of a PodGroup of `scheduling.volcano.sh/v1beta1`.
#[derive(Clone, Debug, PartialEq)]
pub struct VolcanoGroup {
    /// Metadata, with only the labels and annotations that the controllers read.
    pub meta: Meta,
    /// Whether `spec.priorityClassName` is set.
    pub has_priority_class: bool,
    /// The number of resources that `spec.minResources` lists.
    pub resource_count: usize,
}

/// The fields of a PodGroup's spec that are decoded.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct VolcanoGroupSpec {
    priority_class_name: String,
    min_resources: BTreeMap<String, IgnoredAny>,
}

impl VolcanoGroup {
    /// Extracts the cached fields.
    pub fn new(meta: &ObjectMeta, spec: &VolcanoGroupSpec) -> Self {
        Self {
            meta: Meta::filtered(meta),
            has_priority_class: !spec.priority_class_name.is_empty(),
            resource_count: spec.min_resources.len(),
        }
    }

    /// Returns the namespace and name.
    pub fn key(&self) -> &ObjectKey {
        &self.meta.key
    }
}
