//! Merges the annotation `leaderworkerset.sigs.k8s.io/overrides` into the spec of a set.
//!
//! Some platforms and charts build the spec themselves, but pass annotations through. The
//! annotation holds a partial spec, the *overrides*, which admission merges into the set at every
//! write. The controllers see only the spec. `docs/reference/overrides.md` describes the behavior
//! for users.
//!
//! No override changes a running pod, so the annotation can be added, changed and removed at any
//! time. To keep that true, `creation` applies `groupIdentity` and `podTerminationPolicy` only to
//! new sets and roles.

mod creation;
mod parse;
mod removal;

use lws_api::disaggregatedset::MAX_ROLES;
use lws_api::names::annotation::OVERRIDES;
use lws_model::json::raw;
use lws_model::state::Annotated as _;
use lws_model::{ErrorList, Kind};
use serde_json::Value;

use self::parse::Overrides;
use crate::object::controller_name;

/// The field manager of `kubectl apply` without `--server-side`.
const CLIENT_SIDE_APPLY: &str = "kubectl-client-side-apply";

/// Merges the `overrides` annotation into the spec of `set`, and resets the fields that were
/// removed from the annotation. Returns the warnings.
///
/// # Errors
/// Fails if the annotation is invalid and differs from the stored one.
pub(super) fn apply(
    kind: Kind,
    set: &mut Value,
    old: Option<&Value>,
    field_manager: &str,
) -> Result<Vec<String>, ErrorList> {
    let stored = old.unwrap_or(&Value::Null);
    let is_changed = set.get_annotation(OVERRIDES) != stored.get_annotation(OVERRIDES);
    let new = match read(kind, set) {
        Ok(overrides) => overrides,
        Err(errors) if is_changed => return Err(errors),
        // If the invalid annotation is already stored, only warn, so that the set stays editable.
        // The upstream controller does not validate this annotation.
        Err(errors) => return Ok(vec![format!("the overrides are ignored: {errors}")]),
    };
    let mut warnings = Vec::new();
    let mut previously_chosen = Value::Null;
    if is_changed {
        let previous = read(kind, stored).unwrap_or_default();
        warnings.extend(removal::reset(set, &previous, &new, field_manager));
        previously_chosen = previous.at_creation;
    }
    // Warn if the `overrides` annotation undoes a direct edit of the spec. Do not warn if the
    // client sends a whole manifest, which is expected to lack the overridden values. Such a
    // request has no UID, or comes from client-side apply.
    // Test: `client_side_apply_of_a_manifest_gets_no_warning`.
    let is_edit = !is_changed
        && field_manager != CLIENT_SIDE_APPLY
        && !raw(set, "/metadata/uid").is_null()
        && raw(set, "/spec") != raw(stored, "/spec");
    if is_edit && set.get_annotation(OVERRIDES).is_some() {
        let sent = raw(set, "/spec").clone();
        merge(set, &new);
        if sent != *raw(set, "/spec") {
            warnings.push(format!(
                "annotation {OVERRIDES} wins over a field of this update; change the field there"
            ));
        }
    } else {
        merge(set, &new);
    }
    warnings.extend(creation::apply(
        set,
        stored,
        &new.at_creation,
        &previously_chosen,
    ));
    Ok(warnings)
}

/// Returns the overrides of a set, which are empty without the annotation.
fn read(kind: Kind, set: &Value) -> Result<Overrides, ErrorList> {
    let Some(text) = set.get_annotation(OVERRIDES) else {
        return Ok(Overrides::default());
    };
    // Deny overrides on a child of a DisaggregatedSet, because its controller would undo them.
    if let Some(parent) = controller_name(set, Kind::DisaggregatedSet) {
        let mut errors = ErrorList::default();
        errors.forbidden(path(), format!("set it on DisaggregatedSet {parent}"));
        return Err(errors);
    }
    Overrides::parse(kind, text)
}

fn merge(set: &mut Value, overrides: &Overrides) {
    // Skip a `spec` that is not an object, so that the schema still rejects it.
    let merge_into = |owner: &mut Value, fields: &Value| {
        if let Some(spec) = owner.get_mut("spec").filter(|spec| spec.is_object()) {
            json_patch::merge(spec, fields);
        }
    };
    merge_into(set, &overrides.of_set);
    for role in roles(set) {
        merge_into(role, &overrides.of_roles);
    }
}

/// Iterates over the roles of a DisaggregatedSet. A LeaderWorkerSet has none.
fn roles(set: &mut Value) -> impl Iterator<Item = &mut Value> {
    let roles = set.pointer_mut("/spec/roles").and_then(Value::as_array_mut);
    // Stop at `MAX_ROLES` to bound memory, because each role gets a copy of the overrides.
    // Validation denies further roles later.
    roles.into_iter().flatten().take(MAX_ROLES)
}

/// Denies a set whose overrides were not merged, which happens if the mutating webhook fails open
/// or its configuration is outdated. Also adds the annotation's name to those `errors` that concern
/// an overridden field.
pub(super) fn check(kind: Kind, new: &Value, old: Option<&Value>, errors: &mut ErrorList) {
    let stored = old.unwrap_or(&Value::Null);
    if new.get_annotation(OVERRIDES).is_none() {
        return;
    }
    let is_changed = new.get_annotation(OVERRIDES) != stored.get_annotation(OVERRIDES);
    let is_child = controller_name(new, Kind::DisaggregatedSet).is_some();
    if is_child || (!is_changed && raw(new, "/spec") == raw(stored, "/spec")) {
        return;
    }
    let overrides = match read(kind, new) {
        Ok(overrides) => overrides,
        Err(invalid) if is_changed => return errors.extend(invalid),
        Err(_) => return,
    };
    for error in errors.iter_mut() {
        if overrides.sets_field(&error.path) {
            error.detail += &format!(" (set by annotation {OVERRIDES})");
        }
    }
    let mut merged = new.clone();
    merge(&mut merged, &overrides);
    creation::apply(&mut merged, stored, &overrides.at_creation, &Value::Null);
    if raw(&merged, "/spec") != raw(new, "/spec") {
        let detail = "was not merged into the spec; try again, and check the mutating webhooks \
                      with `kubectl lws doctor`";
        errors.forbidden(path(), detail);
    }
}

/// Returns whether the `overrides` annotation of `set` sets the field at `path`, or a part of it.
pub(super) fn has_field(kind: Kind, set: &Value, path: &str) -> bool {
    read(kind, set).is_ok_and(|overrides| overrides.sets_field(path))
}

/// Returns the fields in the `overrides` annotation as one object, or `None` without the
/// annotation. The object is empty if the annotation is invalid.
pub fn keys(kind: Kind, set: &Value) -> Option<Value> {
    set.get_annotation(OVERRIDES)?;
    let overrides = read(kind, set).unwrap_or_default();
    let mut keys = overrides.of_set;
    json_patch::merge(&mut keys, &overrides.of_roles);
    json_patch::merge(&mut keys, &overrides.at_creation);
    Some(keys)
}

/// Returns the field path of the annotation.
fn path() -> String {
    format!("metadata.annotations[{OVERRIDES}]")
}

#[cfg(test)]
mod tests;
