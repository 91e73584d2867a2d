//! A simplified server-side apply.
//!
//! `metadata.managedFields` holds the submitted configuration instead of a field set. That is
//! enough to compute the fields that a later apply removes, and to model that a create and an apply
//! own their fields separately even under the same field manager. Only the pod template edits of
//! other clients are recorded as real field sets, because the manager reads those.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::metadata;

const MANAGER: &str = "lws";

/// Records the fields that a create owns.
pub fn record_create(by: &str, body: &Value, object: &mut Value) {
    let operation = json!([{"manager": manager(by), "operation": "Update", "fieldsV1": body}]);
    metadata(object).insert("managedFields".into(), operation);
}

/// Merges `body` and removes previously applied fields that it omits, unless a create owns them.
pub fn apply(by: &str, body: &Value, object: &mut Value) {
    let mut body = body.clone();
    for name in ["uid", "managedFields"] {
        metadata(&mut body).remove(name);
    }
    let manager = manager(by);
    let mut entries = object
        .pointer("/metadata/managedFields")
        .and_then(Value::as_array)
        .cloned()
        .unwrap_or_default();
    let owned_by = |entries: &[Value], operation: &str| {
        entries
            .iter()
            .find(|e| e["manager"] == manager && e["operation"] == operation)
            .map(|e| e["fieldsV1"].clone())
    };
    let created = owned_by(&entries, "Update").unwrap_or_default();
    if let Some(last_applied) = owned_by(&entries, "Apply") {
        remove_omitted(object, &last_applied, &body, &created);
    }
    merge(object, &body);
    entries.retain(|e| !(e["manager"] == manager && e["operation"] == "Apply"));
    entries.push(json!({"manager": manager, "operation": "Apply", "fieldsV1": body}));
    metadata(object).insert("managedFields".into(), json!(entries));
}

/// Makes a client other than the manager the owner of the template fields that its patch changes.
pub fn record_template_edit(by: &str, old: &Value, new: &mut Value) {
    if manager(by) == MANAGER {
        return;
    }
    let Some(fields) = changed_fields(&old["spec"]["template"], &new["spec"]["template"]) else {
        return;
    };
    let fields = json!({"f:spec": {"f:template": fields}});
    let entries = metadata(new).entry("managedFields").or_insert(json!([]));
    if let Some(entries) = entries.as_array_mut() {
        entries.push(json!({"manager": by, "operation": "Update", "fieldsV1": fields}));
    }
}

/// Takes the template fields that a forced apply changes away from the clients that edited them.
pub fn disown_edited_fields(old: &Value, new: &mut Value) {
    let Some(changed) = changed_fields(&old["spec"]["template"], &new["spec"]["template"]) else {
        return;
    };
    let entries = new["metadata"]["managedFields"].as_array_mut();
    for entry in entries.into_iter().flatten() {
        if let Some(owned) = entry.pointer_mut("/fieldsV1/f:spec/f:template")
            && remove_fields(owned, &changed)
        {
            entry["fieldsV1"] = json!({});
        }
    }
}

/// Returns the fields that `new` adds or changes, in the `FieldsV1` format.
fn changed_fields(old: &Value, new: &Value) -> Option<Value> {
    if old == new {
        return None;
    }
    let mut fields = serde_json::Map::new();
    match new {
        Value::Object(members) => {
            for (name, member) in members {
                let changed = changed_fields(&old[name], member);
                fields.extend(changed.map(|set| (format!("f:{name}"), set)));
            }
        }
        Value::Array(items) if is_keyed(items) => {
            let old = index(old.as_array().map_or(&[], Vec::as_slice));
            for item in items {
                let changed = changed_fields(find(&old, item).unwrap_or(&Value::Null), item);
                let key = json!({"name": item["name"]});
                fields.extend(changed.map(|set| (format!("k:{key}"), set)));
            }
        }
        _ => return Some(json!({})),
    }
    (!fields.is_empty()).then_some(Value::Object(fields))
}

/// Removes one field set from another, and returns whether nothing is left.
fn remove_fields(owned: &mut Value, removed: &Value) -> bool {
    let Some(fields) = owned.as_object_mut() else {
        return true;
    };
    fields.retain(|name, set| {
        let removed = removed.get(name);
        !removed.is_some_and(|removed| remove_fields(set, removed))
    });
    fields.is_empty()
}

/// Returns the field manager of a client.
pub fn manager(by: &str) -> &str {
    if by.starts_with(MANAGER) { MANAGER } else { by }
}

/// Removes from `live` the fields of `last_applied` that are in neither `new` nor `created`.
fn remove_omitted(live: &mut Value, last_applied: &Value, new: &Value, created: &Value) {
    match (live, last_applied) {
        (Value::Object(live), Value::Object(last_applied)) => {
            for (name, old) in last_applied {
                let owned_by_create = created.get(name).unwrap_or(&Value::Null);
                match (new.get(name), live.get_mut(name)) {
                    (None, Some(_)) if owned_by_create.is_null() => {
                        live.remove(name);
                    }
                    (Some(new), Some(live)) => remove_omitted(live, old, new, owned_by_create),
                    (None, Some(_)) | (None | Some(_), None) => {}
                }
            }
        }
        (Value::Array(live), Value::Array(last_applied)) if is_keyed(last_applied) => {
            let last_applied = index(last_applied);
            let [new, created] =
                [new, created].map(|list| index(list.as_array().map_or(&[], Vec::as_slice)));
            live.retain_mut(|item| {
                let [last_applied, new, created] =
                    [&last_applied, &new, &created].map(|list| find(list, item));
                if let (Some(last_applied), Some(new)) = (last_applied, new) {
                    remove_omitted(item, last_applied, new, created.unwrap_or(&Value::Null));
                }
                last_applied.is_none() || new.is_some() || created.is_some()
            });
        }
        _ => {}
    }
}

fn merge(live: &mut Value, new: &Value) {
    match (live, new) {
        (Value::Object(live), Value::Object(new)) => {
            for (name, value) in new {
                merge(live.entry(name.clone()).or_insert(Value::Null), value);
            }
        }
        (Value::Array(live), Value::Array(new)) if is_keyed(new) && is_keyed(live) => {
            let (live_items, new_items) = (index(live), index(new));
            let others: Vec<Value> = live
                .iter()
                .filter(|item| find(&new_items, item).is_none())
                .cloned()
                .collect();
            let mut merged: Vec<Value> = new
                .iter()
                .map(|item| find(&live_items, item).cloned().unwrap_or(Value::Null))
                .collect();
            for (old, item) in merged.iter_mut().zip(new) {
                merge(old, item);
            }
            merged.extend(others);
            *live = merged;
        }
        (live, new) => *live = new.clone(),
    }
}

/// Returns whether a list is merged by the name or UID of its items.
fn is_keyed(list: &[Value]) -> bool {
    !list.is_empty() && list.iter().all(|item| item_key(item).is_some())
}

fn item_key(item: &Value) -> Option<&str> {
    item.get("uid")
        .or_else(|| item.get("name"))
        .and_then(Value::as_str)
}

/// Maps each key to the first item that has it.
fn index(list: &[Value]) -> BTreeMap<&str, &Value> {
    list.iter()
        .rev()
        .filter_map(|item| Some((item_key(item)?, item)))
        .collect()
}

fn find<'a>(index: &BTreeMap<&str, &'a Value>, item: &Value) -> Option<&'a Value> {
    index.get(item_key(item)?).copied()
}
