//! Fixtures for admission tests.

use serde_json::Value;

use crate::model::ErrorList;

/// Returns `object` with a merge patch applied.
pub(super) fn merged(object: &Value, patch: Value) -> Value {
    let mut object = object.clone();
    json_patch::merge(&mut object, &patch);
    object
}

/// Returns `<path>: <type>` for each error.
pub(super) fn summaries(errors: &ErrorList) -> Vec<String> {
    errors
        .iter()
        .map(|error| format!("{}: {}", error.path, error.type_))
        .collect()
}
