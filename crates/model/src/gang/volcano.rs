//! Volcano PodGroups. The cache keeps only the spec fields that show whether a PodGroup lacks its
//! priority class or some of its `minResources`.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::{Meta, ObjectKey};

/// The cached fields of a PodGroup of `scheduling.volcano.sh/v1beta1`.
#[derive(Clone, Debug, PartialEq)]
pub struct VolcanoGroup {
    /// Metadata, with only the labels and annotations that the controllers read.
    pub meta: Meta,
    /// `spec.priorityClassName`, or empty if it is not set.
    pub priority_class: String,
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
            priority_class: spec.priority_class_name.clone(),
            resource_count: spec.min_resources.len(),
        }
    }

    /// Returns the namespace and name.
    pub fn key(&self) -> &ObjectKey {
        &self.meta.key
    }
}
