//! Writes the remedies of a forecast as a JSON patch (RFC 6902) for the set's manifest.

use lws_api::names::annotation::OVERRIDES;
use serde_json::{Value, json};

use super::remedy::Remedy;
use super::requests::add;
use super::set::{Manager, annotation_of};
use lws_core::model::json::{list_at, raw};

/// The fields of the advice that a DisaggregatedSet has in its own spec, and not in its roles.
const SET_FIELDS: [&str; 2] = ["maxConcurrentSliceUpdates", "progressDeadlineSeconds"];

/// Where a patch puts the advised policies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PatchTarget {
    /// The `overrides` annotation.
    Annotation,
    /// The fields of the spec.
    Spec,
}

impl PatchTarget {
    /// Chooses the spec, unless the fields would not take effect there: the set's `overrides`
    /// annotation wins over them, the set's owner rewrites them, or upstream's CRDs drop them.
    pub fn for_set(set: &Value, controller: Manager) -> Self {
        if annotation_of(set, OVERRIDES).is_some()
            || !list_at(set, "/metadata/ownerReferences").is_empty()
            || controller == Manager::Upstream
        {
            Self::Annotation
        } else {
            Self::Spec
        }
    }
}

/// Returns the operations that apply `remedies` to `set`, which is a manifest or a stored set. Only
/// [`Remedy::Annotate`] and [`Remedy::AddPreStopHook`] have operations.
///
/// The patch addresses roles by their position, so it first tests the name of each role.
pub fn json_patch(set: &Value, remedies: &[&Remedy], target: PatchTarget) -> Vec<Value> {
    let mut changes = Vec::new();
    for remedy in remedies {
        match (remedy, target) {
            (Remedy::Annotate { overrides, .. }, PatchTarget::Annotation) => {
                changes.push(annotate(set, overrides));
            }
            (Remedy::Annotate { fields, .. }, PatchTarget::Spec) => {
                changes.extend(set_fields(set, fields));
            }
            (Remedy::AddPreStopHook { patch }, _) => changes.extend(patch.iter().cloned()),
            _ => {}
        }
    }
    if changes.is_empty() {
        // kustomize rejects an empty patch.
        return vec![json!({"op": "test", "path": "/kind", "value": set["kind"]})];
    }
    let roles = list_at(set, "/spec/roles").iter().enumerate();
    let tests = roles.map(|(index, role)| {
        json!({"op": "test", "path": format!("/spec/roles/{index}/name"), "value": role["name"]})
    });
    tests.chain(changes).collect()
}

fn annotate(set: &Value, overrides: &str) -> Value {
    if raw(set, "/metadata/annotations").is_object() {
        let key = OVERRIDES.replace('/', "~1");
        add(&format!("/metadata/annotations/{key}"), &json!(overrides))
    } else {
        add("/metadata/annotations", &json!({OVERRIDES: overrides}))
    }
}

/// Merges `fields` into the spec of a set or of its roles. Each operation sets a whole top-level
/// field, because the manifest in Git may lack the defaulted objects that a stored set has.
fn set_fields(set: &Value, fields: &Value) -> Vec<Value> {
    let roles = list_at(set, "/spec/roles").len();
    let mut operations = Vec::new();
    for (name, change) in fields.as_object().into_iter().flatten() {
        let paths = if roles == 0 || SET_FIELDS.contains(&name.as_str()) {
            vec![format!("/spec/{name}")]
        } else {
            Vec::from_iter((0..roles).map(|index| format!("/spec/roles/{index}/spec/{name}")))
        };
        for path in paths {
            let mut value = raw(set, &path).clone();
            json_patch::merge(&mut value, change);
            operations.push(add(&path, &value));
        }
    }
    operations
}
