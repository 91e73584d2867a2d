//! Rewrites `managedFields`, so that a server-side apply can remove the fields of a creation.

use lws_model::Meta;
use serde_json::{Value, json};

/// Builds the patch that *upgrades* `managedFields`, like client-go's `csaupgrade`: it converts the
/// `Update` entry of the POST into an `Apply` entry. Otherwise a later apply could not remove the
/// fields that the POST set.
pub(super) fn patch(object: &Value, meta: &Meta) -> Value {
    let mut entries = object
        .pointer("/metadata/managedFields")
        .cloned()
        .unwrap_or_else(|| json!([]));
    if meta.controller_ref.is_none()
        && let Some(entries) = entries.as_array_mut()
    {
        take_over_restored_fields(entries);
    }
    for entry in entries.as_array_mut().into_iter().flatten() {
        let is_from_create = entry["manager"] == lws_api::names::FIELD_MANAGER
            && entry["operation"] == "Update"
            && entry["subresource"].as_str().is_none_or(str::is_empty);
        if is_from_create {
            entry["operation"] = json!("Apply");
        }
    }
    json!({"metadata": {"uid": meta.uid.as_str(), "resourceVersion": &*meta.resource_version, "managedFields": entries}})
}

/// Makes lws the field manager of the fields that a backup tool set when it restored a StatefulSet
/// or Deployment. Otherwise an apply could never remove those fields: renaming a container would
/// leave the old one in place.
fn take_over_restored_fields(entries: &mut Vec<Value>) {
    let manager = lws_api::names::FIELD_MANAGER;
    let is_creator = |entry: &Value| entry.pointer("/fieldsV1/f:spec/f:selector").is_some();
    let Some(position) = entries.iter().position(is_creator) else {
        return;
    };
    let mut creator = entries.remove(position);
    json_patch::merge(
        &mut creator,
        &json!({"manager": manager, "operation": "Apply"}),
    );
    entries.retain(|entry| entry["manager"] != manager);
    entries.push(creator);
}
