//! Keeps the objects of a spec that server-side apply has emptied.
//!
//! When an apply removes the last field of an object, as in the change from
//! `disruptionPolicy: {maxUnavailable: 2}` to `disruptionPolicy: {}`, the API server leaves `null`
//! in its place, which the schema then rejects. It prunes the nulls of every other kind of request
//! before admission, so those still remove a field.

use std::collections::BTreeMap;

use json_patch::jsonptr::Pointer;
use json_patch::{PatchOperation, ReplaceOperation};
use lws_api::extensions::added_fields;
use serde_json::{Value, json};

/// The response to an update that has emptied objects.
#[derive(Debug)]
pub struct KeptObjects {
    /// Replaces the whole spec, so it must come before other operations on the spec.
    pub operation: PatchOperation,
    /// One warning for each policy that is kept. A manifest that sets the policy to `null` causes
    /// the same request as one with `{}`, but may have been meant to remove it.
    pub warnings: Vec<String>,
}

/// Replaces each `null` in the spec of either kind of set with `{}`, if the `old` spec has an
/// object with fields in its place. Returns `None` if there is none.
///
/// Any other `null` comes from the manifest. It is left to the schema, so it never enables a
/// policy.
pub fn keep_objects(new: &Value, old: &Value) -> Option<KeptObjects> {
    let sent = new.get("spec")?;
    let mut spec = sent.clone();
    replace_nulls(&mut spec, old.get("spec")?);
    if spec == *sent {
        return None;
    }
    let warnings = added_fields(&spec)
        .difference(&added_fields(sent))
        .map(|field| {
            format!("{field} is now {{}}, so its defaults apply; to remove it, omit the field")
        })
        .collect();
    let operation = PatchOperation::Replace(ReplaceOperation {
        path: Pointer::from_static("/spec").to_buf(),
        value: spec,
    });
    Some(KeptObjects {
        operation,
        warnings,
    })
}

fn replace_nulls(new: &mut Value, old: &Value) {
    if new.is_null() && old.as_object().is_some_and(|fields| !fields.is_empty()) {
        *new = json!({});
        return;
    }
    match (new, old) {
        (Value::Object(fields), Value::Object(old_fields)) => {
            for (name, field) in fields {
                if let Some(old_field) = old_fields.get(name) {
                    replace_nulls(field, old_field);
                }
            }
        }
        // Server-side apply merges roles, containers and volumes by name, and can reorder them.
        (Value::Array(items), Value::Array(old_items)) => {
            let old_items: BTreeMap<&str, &Value> = old_items
                .iter()
                .filter_map(|item| Some((name_of(item)?, item)))
                .collect();
            for item in items {
                if let Some(old_item) = name_of(item).and_then(|name| old_items.get(name).copied())
                {
                    replace_nulls(item, old_item);
                }
            }
        }
        _ => {}
    }
}

fn name_of(item: &Value) -> Option<&str> {
    item.get("name")?.as_str()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the patched spec and the warnings, or `None` if the update stays as it is.
    fn kept(new: &Value, old: &Value) -> Option<(Value, Vec<String>)> {
        let mut new = json!({"spec": new});
        let kept = keep_objects(&new, &json!({"spec": old}))?;
        json_patch::patch(&mut new, &[kept.operation]).unwrap();
        Some((new["spec"].take(), kept.warnings))
    }

    #[test]
    fn emptied_objects_are_kept_at_every_depth() {
        let nested = |node_lost: Value| json!({"failurePolicy": {"nodeLost": node_lost}});
        let old = nested(json!({"afterSeconds": 60}));
        let expected = (nested(json!({})), Vec::new());
        assert_eq!(kept(&nested(Value::Null), &old), Some(expected));

        let (spec, warnings) = kept(&json!({"failurePolicy": null}), &old).unwrap();
        assert_eq!(spec, json!({"failurePolicy": {}}));
        assert_eq!(warnings.len(), 1);
        assert!(warnings[0].starts_with("spec.failurePolicy is now {}"));
    }

    #[test]
    fn list_items_are_matched_by_name() {
        let role =
            |name: &str, policy: Value| json!({"name": name, "spec": {"disruptionPolicy": policy}});
        let old = json!({"roles": [role("a", json!({"maxUnavailable": 2}))]});
        let new = json!({"roles": [role("b", Value::Null), role("a", Value::Null)]});
        let (spec, _) = kept(&new, &old).unwrap();
        let expected = json!([role("b", Value::Null), role("a", json!({}))]);
        assert_eq!(spec["roles"], expected);
    }

    #[test]
    fn other_updates_are_unchanged() {
        let policy = |policy: Value| json!({"disruptionPolicy": policy});
        for (new, old) in [
            (json!({}), policy(json!({"maxUnavailable": 2}))),
            (policy(Value::Null), json!({})),
            (policy(Value::Null), policy(json!({}))),
            (json!({"replicas": null}), json!({"replicas": 2})),
        ] {
            assert_eq!(kept(&new, &old), None, "{new} {old}");
        }
    }
}
