//! Decodes the metadata and spec of a custom resource for validation. The status is never read.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use lws_api::disaggregatedset::MAX_ROLES;
use lws_model::decode::{DecodeErrors, decode_pruning};
use lws_model::json::raw;
use lws_model::{FieldError, FieldErrorType, Kind};
use lws_resources::templates::without_nulls;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// The fields of `ObjectMeta` that are validated. Absent fields are empty.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct SubmittedMetadata {
    pub name: String,
    pub generate_name: String,
    pub namespace: String,
    pub labels: BTreeMap<String, String>,
    pub annotations: BTreeMap<String, String>,
    pub finalizers: Vec<String>,
    pub owner_references: Vec<OwnerReference>,
}

impl SubmittedMetadata {
    pub fn annotation(&self, key: &str) -> Option<&str> {
        self.annotations.get(key).map(String::as_str)
    }

    /// Iterates over the controller references. A valid object has at most one.
    pub fn controllers(&self) -> impl Iterator<Item = &OwnerReference> {
        self.owner_references
            .iter()
            .filter(|owner| owner.controller == Some(true))
    }
}

/// Returns whether the object is being deleted, even if it cannot be decoded.
pub(super) fn is_terminating(object: &Value) -> bool {
    !raw(object, "/metadata/deletionTimestamp").is_null()
}

/// Returns the name of the object's controller, if it is of this kind.
pub(super) fn controller_name(object: &Value, kind: Kind) -> Option<&str> {
    let owners = raw(object, "/metadata/ownerReferences").as_array()?;
    let controller = owners
        .iter()
        .find(|owner| owner["controller"] == true && owner["kind"] == kind.name())?;
    controller["name"].as_str()
}

/// Returns the role of the `stored` DisaggregatedSet that has the name of `role`, or null.
pub(super) fn stored_role<'a>(stored: &'a Value, role: &Value) -> &'a Value {
    let roles = raw(stored, "/spec/roles").as_array().into_iter().flatten();
    // Search at most `MAX_ROLES` roles to bound the work, because this runs for every role before
    // the schema has limited their number.
    let found = roles
        .take(MAX_ROLES)
        .find(|stored| stored.get("name") == role.get("name"));
    found.unwrap_or(&Value::Null)
}

/// Decodes a top-level field. Nulls count as absent, as they do in the API server.
///
/// # Errors
/// Returns the first value that has the wrong type or is out of range, at its field path.
pub(super) fn decode<T: DeserializeOwned + Default>(
    object: &Value,
    field: &str,
) -> Result<T, FieldError> {
    let value = object.get(field).map(without_nulls).unwrap_or_default();
    serde_path_to_error::deserialize(value)
        .map(Option::unwrap_or_default)
        .map_err(|error| {
            let path = format!("{field}.{}", error.path());
            FieldError::new(
                path.trim_end_matches('.'),
                FieldErrorType::Invalid,
                error.inner().to_string(),
            )
        })
}

/// Decodes a top-level field of the old object of an update, skipping undecodable values.
///
/// Skipping them allows the update that corrects such a value, while the other fields are still
/// checked for immutability.
pub(super) fn decode_stored<T: DeserializeOwned>(object: &Value, field: &str) -> Option<T> {
    let mut stored = Value::from_iter([(field, without_nulls(object.get(field)?))]);
    let decoded = decode_pruning::<BTreeMap<String, T>>(&mut stored, &mut DecodeErrors::default());
    decoded.ok()?.remove(field)
}
