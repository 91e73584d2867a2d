//! Resets the spec fields that an update removes from the `overrides` annotation.
//!
//! Admission merged these fields into the spec, so they would otherwise stay there. Their earlier
//! values are not stored, so each field returns to its default, unless the client sends its own
//! value.

use lws_api::leaderworkerset::{LeaderWorkerSetSpec, RestartBackoff};
use lws_api::names::annotation::{LAST_APPLIED, OVERRIDES};
use lws_model::decode;
use lws_model::json::raw;
use lws_model::state::Annotated as _;
use serde_json::{Value, json};

use super::parse::Overrides;
use super::roles;
use crate::object::{decode_stored, stored_role};
use crate::set::lws::rollout::blocks_rollout;

const LIMITS: &str = "/spec/rolloutStrategy/rollingUpdateConfiguration";

/// Removes from `set` the values that the `previous` overrides had and the `new` overrides lack.
/// Returns a warning that names these fields, because the client may have sent the same value on
/// purpose.
pub(super) fn reset(
    set: &mut Value,
    previous: &Overrides,
    new: &Overrides,
    field_manager: &str,
) -> Option<String> {
    // A request without a UID replaces the set with a manifest. Every field then comes from the
    // client, so reset nothing.
    if raw(set, "/metadata/uid").is_null() {
        return None;
    }
    let applied = applied_fields(set, field_manager);
    let mut removed = reset_spec(set, &previous.of_set, &new.of_set, &applied);
    for role in roles(set) {
        let key = format!("k:{}", json!({"name": raw(role, "/name")}));
        let owned = raw(&applied, "/f:spec/f:roles").get(key);
        let applied = owned.unwrap_or(stored_role(&applied, role));
        removed.extend(reset_spec(role, &previous.of_roles, &new.of_roles, applied));
    }
    removed.sort();
    removed.dedup();
    if removed.is_empty() {
        return None;
    }
    let fields = removed.join(", ");
    Some(format!(
        "this update resets {fields}, which annotation {OVERRIDES} no longer sets"
    ))
}

/// Returns the fields that the client's own manifest sets. They are in the `FieldsV1` format for a
/// server-side apply, and otherwise come from the `last-applied-configuration` annotation.
fn applied_fields(set: &Value, field_manager: &str) -> Value {
    let entries = raw(set, "/metadata/managedFields").as_array();
    let entry = entries.into_iter().flatten().find(|entry| {
        raw(entry, "/manager") == field_manager && raw(entry, "/operation") == "Apply"
    });
    match (entry, set.get_annotation(LAST_APPLIED)) {
        (Some(entry), _) => raw(entry, "/fieldsV1").clone(),
        (None, Some(manifest)) => decode::parse(manifest).unwrap_or_default(),
        (None, None) => Value::Null,
    }
}

/// Returns the child `name` of a value from [`applied_fields`], which is either plain JSON or
/// `FieldsV1`.
fn applied_field<'a>(parent: &'a Value, name: &str) -> &'a Value {
    let field = parent.get(name).or(parent.get(format!("f:{name}")));
    field.unwrap_or(&Value::Null)
}

/// Removes the values of dropped overrides from the spec of a set or role. Returns the paths of the
/// removed fields.
fn reset_spec(owner: &mut Value, previous: &Value, new: &Value, applied: &Value) -> Vec<String> {
    let sent_surge = raw(raw(owner, LIMITS), "/maxSurge").clone();
    let Some(spec) = owner.get_mut("spec") else {
        return Vec::new();
    };
    let previous = with_defaults(previous);
    let mut removed = remove_values(spec, &previous, new, applied_field(applied, "spec"));
    // Keep `maxSurge` if resetting it would leave both rollout limits at 0. For example, the
    // client's own `maxUnavailable: 0` is invalid without surge, so every retry of the update would
    // be denied.
    // Test: `removal_never_leaves_both_rollout_limits_at_zero`.
    let surge = "rolloutStrategy.rollingUpdateConfiguration.maxSurge";
    if removed.iter().any(|path| path == surge) && is_blocked(owner) {
        removed.retain(|path| path != surge);
        if let Some(limits) = owner.pointer_mut(LIMITS) {
            json_patch::merge(limits, &json!({"maxSurge": sent_surge}));
        }
    }
    removed
}

/// Adds the default values of `restartBackoff` to the `overrides`, so that removing that override
/// also removes them from the spec. Otherwise, they would keep the backoff enabled.
fn with_defaults(overrides: &Value) -> Value {
    let mut overrides = overrides.clone();
    if let Some(backoff) = overrides.pointer_mut("/leaderWorkerTemplate/restartBackoff") {
        let empty = RestartBackoff::default();
        let mut full =
            json!({"baseSeconds": empty.base_seconds(), "capSeconds": empty.cap_seconds()});
        json_patch::merge(&mut full, backoff);
        *backoff = full;
    }
    overrides
}

/// Removes each field of `sent` that still has its value from the `previous` overrides, and each
/// object that becomes empty. Keeps the fields that are in the `new` overrides or in the client's
/// `applied` manifest. Returns the removed paths.
fn remove_values(sent: &mut Value, previous: &Value, new: &Value, applied: &Value) -> Vec<String> {
    let (Some(fields), Some(previous)) = (sent.as_object_mut(), previous.as_object()) else {
        return Vec::new();
    };
    let mut removed = Vec::new();
    for (name, value) in previous {
        let Some(field) = fields.get_mut(name) else {
            continue;
        };
        let (new, applied) = (new.get(name), applied_field(applied, name));
        let nested = remove_values(field, value, new.unwrap_or(&Value::Null), applied);
        let is_left_over = field == value && !value.is_object() || *field == json!({});
        // If `applied` is in the `FieldsV1` format, it has no values: an object there means that
        // the client set the field.
        let is_applied = applied.is_object() || applied == field;
        if is_left_over && new.is_none() && !is_applied {
            fields.remove(name);
            removed.push(name.clone());
        } else {
            removed.extend(nested.iter().map(|path| format!("{name}.{path}")));
        }
    }
    removed
}

fn is_blocked(owner: &Value) -> bool {
    let spec: LeaderWorkerSetSpec = decode_stored(owner, "spec").unwrap_or_default();
    blocks_rollout(&spec.max_unavailable(), &spec.max_surge(), spec.replicas())
}
