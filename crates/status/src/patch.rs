//! Merge patches that replace a status.
//!
//! The API types omit zero and empty fields, which would leave their old values in place. These
//! patches set such fields to null instead.

use lws_api::capacity::ReclaimStatus;
use lws_model::state::failure_log::FailureLog;
use lws_plan::{Intent, Precondition};
use serde::Serialize;
use serde_json::{Value, json};

/// The fields of a set's status that the capacity controller writes.
const CAPACITY_FIELDS: [&str; 3] = ["nodeFailures", "avoidedNodes", "reclaims"];

/// Builds the patch that replaces the `stored` status of a set or a scaler with `status`.
pub fn replace_status<T: Serialize>(stored: &T, status: &T) -> Value {
    let mut patch = replacement(&json!(stored), json!(status));
    if let Some(fields) = patch.as_object_mut() {
        fields.retain(|name, _| !CAPACITY_FIELDS.contains(&name.as_str()));
        // The cache does not keep the former name of this field, so `stored` cannot show it.
        if fields.contains_key("everAvailableRevisions") {
            fields.insert("workingRevisions".to_owned(), Value::Null);
        }
    }
    json!({"status": patch})
}

/// Builds the patch that replaces or removes `status.reclaims`, and removes its former name.
pub fn replace_reclaims(stored: Option<&ReclaimStatus>, reclaims: Option<&ReclaimStatus>) -> Value {
    let reclaims = replacement(&json!(stored), json!(reclaims));
    json!({"status": {"reclaims": reclaims, "yields": null}})
}

/// Returns `new` with a null for each field that only `old` has.
fn replacement(old: &Value, mut new: Value) -> Value {
    if let (Value::Object(old), Value::Object(fields)) = (old, &mut new) {
        for (name, old) in old {
            let field = fields.entry(name).or_insert(Value::Null);
            *field = replacement(old, field.take());
        }
    }
    new
}

/// Builds the write that merges `status` into the status of the set that stores `log`, the list of
/// node failures.
///
/// The group controller and the capacity controller both add failures. Each failure has its own map
/// key, so they cannot overwrite each other, and the write needs no resourceVersion.
pub fn patch_failure_log(log: &FailureLog, status: &Value) -> Intent {
    let same_object = Precondition {
        uid: log.uid.clone(),
        resource_version: None,
    };
    Intent::patch_status(log.keeper.clone(), same_object, json!({"status": status}))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patch_removes_omitted_fields_and_leaves_those_of_the_capacity_controller() {
        let stored = json!({"replicas": 2, "record": {"a": 1, "b": 1}, "reclaims": {"groups": []}});
        let status = json!({"record": {"b": 2}, "conditions": [], "nodeFailures": {}});
        assert_eq!(
            replace_status(&stored, &status)["status"],
            json!({"replicas": null, "record": {"a": null, "b": 2}, "conditions": []})
        );
    }
}
