//! Builders for the objects that the controllers create and apply.
//!
//! Objects are built from typed structs and returned as JSON. The user's pod and claim templates
//! stay raw JSON, to preserve fields that are newer than `k8s-openapi`. Builders never fail: a
//! malformed template results in an object that the API server rejects with its own error.
//!
//! What an object contains belongs here, and so does its revision: [`templates`] hashes and
//! compares templates. Whether and when the object is written does not.

#![deny(missing_docs)]

pub mod affinity;
pub mod child_lws;
pub mod claims;
pub mod compute_domain;
pub mod ds_revision;
pub mod leader_deployment;
pub mod leader_sts;
pub mod leader_template;
mod pod_template;
pub mod requests;
pub mod revision;
pub mod role_scaler;
pub mod service;
pub mod stored_revisions;
pub mod templates;
pub mod worker_sts;

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta};
use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use lws_api::names::{annotation, label};
use lws_model::{CompactMap, Kind, Lws, Meta, is_tool_key};
use lws_plan::ownership::controller_reference;
use serde::Serialize;
use serde_json::{Map, Value, json};

/// Labels, annotations or an equality selector.
pub type StringMap = BTreeMap<String, String>;

/// Returns the number of pods per group, including the leader. It is at least 1.
pub fn group_size(spec: &LeaderWorkerSetSpec) -> u32 {
    u32::try_from(spec.size()).unwrap_or_default().max(1)
}

/// Serializes the top-level fields that differ from `T::default()`, for use in a patch.
pub fn non_default_fields<T: Serialize + Default>(value: &T) -> Map<String, Value> {
    let Value::Object(mut fields) = to_json(value) else {
        return Map::new();
    };
    let defaults = to_json(T::default());
    fields.retain(|name, field| defaults.get(name) != Some(field));
    fields
}

/// Builds the merge patch that sets the non-default fields of `spec`.
pub fn spec_patch<T: Serialize + Default>(spec: &T) -> Value {
    json!({"spec": non_default_fields(spec)})
}

/// Serializes an API type. This cannot fail, because all map keys in API types are strings.
pub fn to_json(value: impl Serialize) -> Value {
    serde_json::to_value(value).unwrap_or_default()
}

/// Builds a custom resource from its metadata and spec.
pub fn custom_resource(kind: Kind, metadata: ObjectMeta, spec: impl Serialize) -> Value {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Manifest<S> {
        api_version: &'static str,
        kind: &'static str,
        metadata: ObjectMeta,
        spec: S,
    }
    to_json(Manifest {
        api_version: kind.api_version(),
        kind: kind.name(),
        metadata,
        spec,
    })
}

/// Inserts raw JSON into the spec of a serialized object.
fn set_spec_field(object: &mut Value, name: &str, value: Value) {
    if let Some(Value::Object(spec)) = object.get_mut("spec") {
        spec.insert(name.to_owned(), value);
    }
}

/// Builds the metadata of an object that `owner` controls, in the owner's namespace.
pub fn owned_metadata(name: &str, labels: StringMap, owner_kind: Kind, owner: &Meta) -> ObjectMeta {
    ObjectMeta {
        name: Some(name.to_owned()),
        namespace: Some(owner.key.namespace.to_string()),
        labels: Some(labels),
        owner_references: Some(vec![controller_reference(owner_kind, owner)]),
        ..Default::default()
    }
}

/// Returns the labels or annotations that an object inherits from its LeaderWorkerSet, together
/// with its `own`. The keys of [deployment tools](is_tool_key) and those that only the webhook
/// reads are left out.
fn inherit(source: &CompactMap, own: StringMap) -> StringMap {
    let is_inherited = |key: &str| {
        !is_tool_key(key) && key != annotation::OVERRIDES && key != annotation::UNDONE_VERSION
    };
    let mut map = string_map(source.iter().filter(|(key, _)| is_inherited(key)));
    map.extend(own);
    map
}

/// Returns the label that names the LeaderWorkerSet, together with `others`.
pub fn lws_labels(lws: &Lws, others: &[(&str, &str)]) -> StringMap {
    let name = (label::NAME, &*lws.key().name);
    string_map(others.iter().copied().chain([name]))
}

/// Collects labels or annotations.
pub fn string_map(pairs: impl IntoIterator<Item = (impl ToString, impl ToString)>) -> StringMap {
    pairs
        .into_iter()
        .map(|(key, value)| (key.to_string(), value.to_string()))
        .collect()
}

/// Builds a selector for objects that have all `labels`.
pub fn match_labels(labels: StringMap) -> LabelSelector {
    LabelSelector {
        match_labels: Some(labels),
        match_expressions: None,
    }
}

/// Converts a count to the API's `int32`, saturating on overflow.
pub fn int32(count: u32) -> i32 {
    i32::try_from(count).unwrap_or(i32::MAX)
}

#[cfg(test)]
mod tests;
