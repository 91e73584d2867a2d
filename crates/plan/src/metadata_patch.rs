//! Builds JSON merge patches for the metadata of an object.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use lws_model::state::Annotation;
use serde::Serialize;
use serde_json::{Value, json};

/// Changes to labels or annotations. `None` removes the key, which `ObjectMeta` cannot express.
pub type Changes = BTreeMap<&'static str, Option<String>>;

/// A change to one field of `metadata`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub enum MetadataPatch {
    /// Sets or removes labels.
    Labels(Changes),
    /// Sets or removes annotations.
    Annotations(Changes),
    /// Replaces all owner references.
    OwnerReferences(Vec<OwnerReference>),
}

impl MetadataPatch {
    /// Sets or removes one annotation.
    pub fn annotation(key: &'static str, value: Option<String>) -> Self {
        Self::Annotations([(key, value)].into())
    }

    /// Sets several annotations.
    pub fn annotations(entries: impl IntoIterator<Item = Annotation>) -> Self {
        let changes = entries.into_iter().map(|(key, value)| (key, Some(value)));
        Self::Annotations(changes.collect())
    }

    /// Returns the body of the request.
    pub fn body(&self) -> Value {
        json!({"metadata": self})
    }
}
