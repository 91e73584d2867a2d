//! Builds the patch that unblocks a rollout whose new groups need the capacity of its old groups.
//!
//! The controllers decide which `maxUnavailable` limits block a rollout, and name them in the set's
//! conditions. This module finds where to change each limit: in the spec or in the `overrides`
//! annotation.

use jiff::Timestamp;
use json_patch::Patch;
use lws_admission::set::overrides;
use lws_api::disaggregatedset::DisaggregatedSetSpec;
use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use lws_api::names::annotation::OVERRIDES;
use lws_disaggregatedset::targets::ScalingUnit;
use lws_leaderworkerset::limits::RolloutLimits;
use lws_model::Kind;
use lws_model::json::{list_at, raw, str_at};
use lws_status::message::{advised_max_unavailable, advises_rollout_in_place};
use lws_status::progress::DEADLINE_EXCEEDED;
use serde_json::{Value, json};

use super::annotation::to_yaml;

const MAX_SURGE: &str = "/rolloutStrategy/rollingUpdateConfiguration/maxSurge";
const MAX_UNAVAILABLE: &str = "/rolloutStrategy/rollingUpdateConfiguration/maxUnavailable";
const PROGRESS_DEADLINE: &str = "/progressDeadlineSeconds";

/// A new value for a field of a set.
struct FieldChange {
    /// The JSON pointer to the spec of the set or of a role, or to a sub-role.
    owner: String,
    /// The JSON pointer to the field within `owner`.
    field: &'static str,
    value: u64,
    /// Whether the `overrides` annotation can set this field. If it does, its value takes
    /// precedence over the spec.
    is_overridable: bool,
}

/// Returns the JSON patch that raises `maxUnavailable` as the conditions of a stored `set` advise.
/// Returns `None` if they give no such advice, or if the status is out of date.
///
/// If the `overrides` annotation sets a field, the patch changes the annotation, because admission
/// would undo a change of the spec. If the rollout has missed its progress deadline, the patch also
/// extends the deadline, because the rollout would otherwise replace no more groups.
pub fn raise_max_unavailable(kind: Kind, set: &Value, now: Timestamp) -> Option<Patch> {
    if raw(set, "/status/observedGeneration") != raw(set, "/metadata/generation") {
        return None;
    }
    let mut changes = if kind == Kind::DisaggregatedSet {
        ds_limits(set)?
    } else {
        lws_limits(set)?
    };
    if changes.is_empty() {
        return None;
    }
    changes.extend(extended_deadlines(set, now).unwrap_or_default());
    Some(json_patch::diff(set, &with_changes(kind, set, changes)))
}

/// Lists the messages of the conditions of `set`.
pub(crate) fn messages(set: &Value) -> impl Iterator<Item = &str> {
    let conditions = list_at(set, "/status/conditions").iter();
    conditions.map(|condition| str_at(condition, "/message"))
}

/// Returns the changes to `maxSurge: 0` and `maxUnavailable: 1`, if a condition of the
/// LeaderWorkerSet advises them.
fn lws_limits(set: &Value) -> Option<Vec<FieldChange>> {
    let spec: LeaderWorkerSetSpec = serde_json::from_value(raw(set, "/spec").clone()).ok()?;
    // Never patch a child of a DisaggregatedSet, because its parent sets its limits.
    let mut owners = list_at(set, "/metadata/ownerReferences").iter();
    if owners.any(|owner| owner["kind"] == Kind::DisaggregatedSet.name())
        || RolloutLimits::from_spec(&spec).ok()?.max_unavailable > 0
        || !messages(set).any(advises_rollout_in_place)
    {
        return None;
    }
    let change = |field, value| FieldChange {
        owner: "/spec".to_owned(),
        field,
        value,
        is_overridable: true,
    };
    Some(vec![change(MAX_SURGE, 0), change(MAX_UNAVAILABLE, 1)])
}

/// Returns the `maxUnavailable` that the set's status conditions advise for each role and sub-role.
fn ds_limits(set: &Value) -> Option<Vec<FieldChange>> {
    let spec: DisaggregatedSetSpec = serde_json::from_value(raw(set, "/spec").clone()).ok()?;
    let advised = |role: &str, sub_role: Option<&str>| {
        let unit = ScalingUnit::new(role, sub_role).to_string();
        messages(set).find_map(|message| advised_max_unavailable(message, &unit))
    };
    let mut changes = Vec::new();
    for (index, role) in spec.roles.iter().enumerate() {
        if let Some(value) = advised(&role.name, None) {
            changes.push(FieldChange {
                owner: format!("/spec/roles/{index}/spec"),
                field: MAX_UNAVAILABLE,
                value,
                is_overridable: true,
            });
        }
        for (position, sub_role) in role.sub_roles().iter().enumerate() {
            if let Some(value) = advised(&role.name, Some(&sub_role.name)) {
                changes.push(FieldChange {
                    owner: format!("/spec/roles/{index}/subRoles/{position}"),
                    field: "/maxUnavailable",
                    value,
                    is_overridable: false,
                });
            }
        }
    }
    Some(changes)
}

/// If the rollout has missed its progress deadline, raises each `progressDeadlineSeconds` so that
/// at least its current value remains after `now`. The new value is a multiple of the current one,
/// so that the patch does not change every second.
fn extended_deadlines(set: &Value, now: Timestamp) -> Option<Vec<FieldChange>> {
    let mut conditions = list_at(set, "/status/conditions").iter();
    if !conditions.any(|condition| condition["reason"] == DEADLINE_EXCEEDED) {
        return None;
    }
    let last_progress = str_at(set, "/status/rolloutProgress/lastProgressTime");
    let elapsed = now.duration_since(last_progress.parse().ok()?).as_secs();
    let extend = |owner: String| {
        let current = raw(set, &format!("{owner}{PROGRESS_DEADLINE}")).as_i64()?;
        let extended = current.checked_mul(elapsed.checked_div(current)? + 2)?;
        Some(FieldChange {
            // On a DisaggregatedSet, the `overrides` annotation can set the deadline of the set,
            // but not that of a role.
            is_overridable: owner == "/spec",
            owner,
            field: PROGRESS_DEADLINE,
            value: u64::try_from(extended.min(i32::MAX.into())).ok()?,
        })
    };
    let roles = 0..list_at(set, "/spec/roles").len();
    let owners = roles.map(|index| format!("/spec/roles/{index}/spec"));
    let owners = owners.chain(["/spec".to_owned()]);
    Some(owners.filter_map(extend).collect())
}

/// Returns a copy of `set` with the changes applied. A field is changed in the `overrides`
/// annotation if the annotation sets it, and otherwise in the spec.
fn with_changes(kind: Kind, set: &Value, mut changes: Vec<FieldChange>) -> Value {
    let stored_keys = overrides::keys(kind, set).unwrap_or_default();
    let (mut changed, mut keys) = (set.clone(), stored_keys.clone());
    // The `overrides` annotation has one value for all roles. Write the highest value last, so that
    // it wins.
    changes.sort_by_key(|change| change.value);
    for change in changes {
        if change.is_overridable
            && let Some(key) = keys.pointer_mut(change.field)
        {
            *key = json!(change.value);
        } else if let Some(owner) = changed.pointer_mut(&change.owner) {
            let names = change.field.rsplit('/');
            let names = names.filter(|name| !name.is_empty());
            let field = names.fold(json!(change.value), |inner, name| json!({name: inner}));
            json_patch::merge(owner, &field);
        }
    }
    if keys != stored_keys {
        let annotation = json!({"metadata": {"annotations": {OVERRIDES: to_yaml(&keys)}}});
        json_patch::merge(&mut changed, &annotation);
    }
    changed
}
