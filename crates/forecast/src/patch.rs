//! Writes the remedies of a forecast as patches for the set's manifest.
//!
//! A patch is committed and applied to later versions of the manifest, so it writes single values.
//! Only a merge patch can do so in an object that may not exist. It cannot address an item of a
//! list, so roles and containers get a JSON patch (RFC 6902).

use std::iter::once;

use lws_api::names::annotation::OVERRIDES;
use lws_model::json::{list_at, raw, str_at};
use serde_json::{Map, Value, json};

use super::object::{annotation_of, name_of};
use super::remedy::Remedy;
use super::requests::add;
use super::set::Manager;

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

/// Returns the patch that applies the policies of a [`Remedy::Annotate`] to `set`, which is a
/// manifest or a stored set. Any other remedy, or none, gives a patch that changes nothing.
pub fn policy_patch(set: &Value, remedy: Option<&Remedy>, target: PatchTarget) -> Value {
    let mut patch = json!({
        "apiVersion": set["apiVersion"],
        "kind": set["kind"],
        "metadata": {"name": name_of(set)},
    });
    if let Some(Remedy::Annotate {
        overrides, fields, ..
    }) = remedy
    {
        let change = match target {
            PatchTarget::Annotation => json!({"metadata": {"annotations": {OVERRIDES: overrides}}}),
            PatchTarget::Spec if list_at(set, "/spec/roles").is_empty() => json!({"spec": fields}),
            PatchTarget::Spec => return with_role_tests(set, role_operations(set, fields)),
        };
        json_patch::merge(&mut patch, &change);
    }
    patch
}

/// Returns the JSON patch for the `operations` of a [`Remedy::AddPreStopHook`]. It fails if the
/// containers have moved, or if it would replace a `lifecycle` that was added since.
pub fn hook_patch(set: &Value, operations: &[Value]) -> Value {
    let mut guarded = Vec::new();
    for operation in operations {
        let path = str_at(operation, "/path");
        if let Some((container, _)) = path.split_once("/lifecycle") {
            let name = format!("{container}/name");
            guarded.extend([test(&name, raw(set, &name)), test(path, &Value::Null)]);
        }
        guarded.push(operation.clone());
    }
    with_role_tests(set, guarded)
}

/// Prepends a test of each role's name, because the `operations` address roles by their position.
fn with_role_tests(set: &Value, operations: Vec<Value>) -> Value {
    let roles = list_at(set, "/spec/roles").iter().enumerate();
    let names = roles.map(|(index, it)| test(&format!("/spec/roles/{index}/name"), &it["name"]));
    // The test of the kind also keeps the patch from being empty, which kustomize rejects.
    let kind = once(test("/kind", &set["kind"]));
    kind.chain(names).chain(operations).collect()
}

/// Returns the operations that merge `fields` into a DisaggregatedSet and its roles.
fn role_operations(set: &Value, fields: &Value) -> Vec<Value> {
    let mut operations = Vec::new();
    let (of_set, of_roles) = divide(fields);
    write(set, "/spec", &of_set, &mut operations);
    for (name, value) in &of_roles {
        for index in 0..list_at(set, "/spec/roles").len() {
            let path = format!("/spec/roles/{index}/spec/{name}");
            write(set, &path, value, &mut operations);
        }
    }
    operations
}

/// Divides the advised `fields` into those of a DisaggregatedSet's own spec and those of its roles.
fn divide(fields: &Value) -> (Value, Map<String, Value>) {
    let mut of_roles = fields.as_object().cloned().unwrap_or_default();
    let mut of_set = Map::from_iter(of_roles.remove_entry("progressDeadlineSeconds"));
    if let Some((name, Value::Object(mut strategy))) = of_roles.remove_entry("rolloutStrategy") {
        if let Some((field, limit)) = strategy.remove_entry("maxConcurrentSlices") {
            of_set.insert(name.clone(), json!({field: limit}));
        }
        if !strategy.is_empty() {
            of_roles.insert(name, strategy.into());
        }
    }
    (of_set.into(), of_roles)
}

/// Adds the operations that write each single value of `value`. An object that `set` lacks is
/// created only if it is still absent, so that the patch fails instead of replacing later values.
fn write(set: &Value, path: &str, value: &Value, operations: &mut Vec<Value>) {
    match value {
        Value::Object(fields) if raw(set, path).is_object() => {
            for (name, value) in fields {
                write(set, &format!("{path}/{name}"), value, operations);
            }
        }
        Value::Object(_) => operations.extend([test(path, &Value::Null), add(path, value)]),
        _ => operations.push(add(path, value)),
    }
}

/// Builds a `test` operation. In kustomize and Kubernetes, a missing field equals null.
fn test(path: &str, value: &Value) -> Value {
    json!({"op": "test", "path": path, "value": value})
}
