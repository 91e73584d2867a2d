//! Restores the objects in a spec that server-side apply has emptied.
//!
//! An apply can remove the last field of an object, as in the change from
//! `disruptionPolicy: {maxUnavailable: 2}` to `disruptionPolicy: {}`. The API server then leaves
//! `null` in place of the object, which the schema rejects. In all other requests, the API server
//! prunes nulls before admission, so a `null` there still removes the field.

use std::collections::BTreeMap;
use std::fmt::Display;

use json_patch::jsonptr::Pointer;
use json_patch::{PatchOperation, ReplaceOperation};
use serde_json::{Value, json};

/// The maximum number of warnings, which bounds the size of the response.
const MAX_WARNINGS: usize = 10;

/// The webhook's response to a server-side apply that left `null` in place of objects in the spec.
#[derive(Debug)]
pub struct KeptObjects {
    /// The patch operation, which replaces the whole spec.
    pub operation: PatchOperation,
    /// One warning for each `null` that was replaced with `{}`, because the manifest's author may
    /// have meant to remove the object. Admission cannot tell a manifest with `null` from one with
    /// `{}`.
    pub warnings: Vec<String>,
}

/// Replaces each `null` in the spec of either kind of set with `{}`, if the `old` spec has a
/// non-empty object at that path. Returns `None` if nothing is replaced.
///
/// Any other `null` was written in the manifest, and [is removed](super::spelling). Replacing it
/// with `{}` could enable a policy.
pub fn keep_objects(new: &Value, old: &Value) -> Option<KeptObjects> {
    let mut spec = new.get("spec")?.clone();
    let mut warnings = Vec::new();
    replace_nulls(&mut spec, old.get("spec")?, &"spec", &mut warnings);
    if warnings.is_empty() {
        return None;
    }
    let operation = PatchOperation::Replace(ReplaceOperation {
        path: Pointer::from_static("/spec").to_buf(),
        value: spec,
    });
    Some(KeptObjects {
        operation,
        warnings,
    })
}

fn replace_nulls(new: &mut Value, old: &Value, path: &dyn Display, warnings: &mut Vec<String>) {
    if new.is_null() && old.as_object().is_some_and(|fields| !fields.is_empty()) {
        *new = json!({});
        if warnings.len() < MAX_WARNINGS {
            warnings.push(format!(
                "{path} is now {{}}, so its defaults apply; to remove it, omit the field"
            ));
        }
        return;
    }
    match (new, old) {
        (Value::Object(fields), Value::Object(old_fields)) => {
            for (name, field) in fields {
                if let Some(old_field) = old_fields.get(name) {
                    replace_nulls(field, old_field, &format_args!("{path}.{name}"), warnings);
                }
            }
        }
        // Match list items by name, because server-side apply merges roles, containers and volumes
        // by name and can reorder them.
        (Value::Array(items), Value::Array(old_items)) => {
            let old_items: BTreeMap<&str, &Value> = old_items
                .iter()
                .filter_map(|item| Some((name_of(item)?, item)))
                .collect();
            for (index, item) in items.iter_mut().enumerate() {
                if let Some(old_item) = name_of(item).and_then(|name| old_items.get(name).copied())
                {
                    replace_nulls(item, old_item, &format_args!("{path}[{index}]"), warnings);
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
        let (spec, warnings) = kept(&nested(Value::Null), &old).unwrap();
        assert_eq!(spec, nested(json!({})));
        assert_eq!(warnings.len(), 1);
        assert!(warnings[0].starts_with("spec.failurePolicy.nodeLost is now {}"));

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
        let (spec, warnings) = kept(&new, &old).unwrap();
        assert!(warnings[0].starts_with("spec.roles[1].spec.disruptionPolicy is now {}"));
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
