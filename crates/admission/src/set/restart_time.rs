//! Keeps the `restartedAt` annotation in the pod templates when an update omits it.
//!
//! A restart writes its time into the pod templates, but the user's manifest lacks that time.
//! Without this module, applying the manifest could remove the annotation and start another
//! rollout.
//!
//! The annotation also stays when an update changes the templates. Reverting a bad image then
//! restores exactly the template of the old groups, so they need no restart. Only
//! `kubectl lws rollout undo` can remove the annotation.

use std::iter;

use jiff::{SignedDuration, Timestamp};
use lws_api::disaggregatedset::MAX_ROLES;
use lws_api::names::annotation::{RESTARTED_AT, UNDONE_VERSION};
use lws_model::json::{list_at, list_at_mut, raw};
use lws_model::state::Annotated as _;
use lws_resources::templates::ds_hash;
use serde_json::{Value, json};

use super::copied_annotations::keep_stored;
use crate::object::stored_role;
use crate::workload::template_edit::LWS_TEMPLATES;

/// Returns the `restartedAt` time for a new restart of either kind of set. That is `now`, or one
/// second after the last restart if that is later, because admission ignores an earlier time.
pub fn next(set: &Value, now: Timestamp) -> Timestamp {
    templates(set)
        .filter_map(parsed_time)
        .filter_map(|time| time.checked_add(SignedDuration::from_secs(1)).ok())
        .fold(now, Timestamp::max)
}

/// The handling of a restart time that is earlier than the stored one.
#[derive(Clone, Copy, PartialEq, Eq)]
enum EarlierTime {
    /// Keep the stored time. Nothing else in the update starts a rollout, and an earlier time alone
    /// must not restart the groups.
    Ignore,
    /// Accept the earlier time, because the update starts a rollout anyway. The user may be
    /// reverting a manifest change that also set `restartedAt`.
    // Test: `revert_of_a_change_with_its_own_time_returns_to_the_earlier_revision`.
    Accept,
}

/// Copies the stored `restartedAt` time into each pod template that omits it. Also replaces a time
/// that is earlier than the stored one, and returns a warning, unless the update starts a rollout
/// anyway.
pub(super) fn keep(set: &mut Value, old: &Value) -> Option<String> {
    if is_undo(set, old) {
        return None;
    }
    let common = common_template(old);
    let earlier = if starts_rollout_anyway(set, old) {
        EarlierTime::Accept
    } else {
        EarlierTime::Ignore
    };
    let mut ignores_time = keep_in_templates(set, old, common, earlier);
    // Stop at `MAX_ROLES` to bound memory, because each role gets a copy of the stored value.
    // Validation denies further roles later.
    for role in list_at_mut(set, "/spec/roles").iter_mut().take(MAX_ROLES) {
        let stored = stored_role(old, role);
        if keep_in_templates(role, stored, common, earlier) {
            ignores_time = true;
        }
    }
    if !ignores_time {
        return None;
    }
    Some(format!(
        "annotation {RESTARTED_AT} keeps its stored value; only a later time restarts groups"
    ))
}

/// Returns whether the update comes from `kubectl lws rollout undo`, which sets the
/// `undone-version` annotation to the stored resourceVersion.
///
/// The annotation is not removed, because a reinvoked webhook must see it too. Later updates ignore
/// it, because their resourceVersion differs.
fn is_undo(set: &Value, old: &Value) -> bool {
    set.get_annotation(UNDONE_VERSION)
        .is_some_and(|version| raw(old, "/metadata/resourceVersion") == version)
}

/// Returns a pod template of `set` if all templates have the same `restartedAt` time, and otherwise
/// null.
///
/// A newly added role or leader template inherits that time. Removing a role and adding it back
/// therefore restores the same revision.
// Test: `revert_of_a_change_returns_to_the_restarted_revision`.
fn common_template(set: &Value) -> &Value {
    let first = templates(set).next().unwrap_or(&Value::Null);
    if templates(set).all(|template| time(template) == time(first)) {
        return first;
    }
    &Value::Null
}

/// Restores the `stored` `restartedAt` time in the pod templates of a LeaderWorkerSet or role.
/// Returns whether this overwrote a submitted time that was earlier than the stored one.
fn keep_in_templates(
    owner: &mut Value,
    stored: &Value,
    common: &Value,
    earlier: EarlierTime,
) -> bool {
    remove_leftover_leader(owner);
    let mut ignores_time = false;
    for pointer in LWS_TEMPLATES {
        let Some(template) = owner.pointer_mut(pointer).filter(|it| it.is_object()) else {
            continue;
        };
        let stored = stored.pointer(pointer).unwrap_or(common);
        let is_omitted = time(template).is_empty() && !time(stored).is_empty();
        let times = parsed_time(template).zip(parsed_time(stored));
        if is_omitted || times.is_some_and(|(sent, last)| sent == last) {
            keep_stored(template, stored, RESTARTED_AT);
        } else if earlier == EarlierTime::Ignore && times.is_some_and(|(sent, last)| sent < last) {
            keep_stored(template, stored, RESTARTED_AT);
            ignores_time = true;
        }
    }
    ignores_time
}

/// Removes a `leaderTemplate` that contains only the `restartedAt` annotation. Server-side apply
/// leaves this remainder when it removes the template, because another field manager owns the
/// annotation.
// Test: `leader_template_with_nothing_but_the_time_is_removed`.
fn remove_leftover_leader(owner: &mut Value) {
    let Some(Value::Object(group)) = owner.pointer_mut("/spec/leaderWorkerTemplate") else {
        return;
    };
    let is_leftover = group.get("leaderTemplate").is_some_and(|leader| {
        *leader == json!({"metadata": {"annotations": {RESTARTED_AT: time(leader)}}})
    });
    if is_leftover {
        group.remove("leaderTemplate");
    }
}

/// Iterates over the pod templates of either kind of set.
fn templates(set: &Value) -> impl Iterator<Item = &Value> {
    let owners = iter::once(set).chain(list_at(set, "/spec/roles"));
    owners
        .flat_map(|owner| LWS_TEMPLATES.map(|pointer| owner.pointer(pointer)))
        .flatten()
}

/// Returns whether the update of either kind of set starts a rollout even without a change of
/// `restartedAt`.
fn starts_rollout_anyway(set: &Value, old: &Value) -> bool {
    let is_changed = |role: &Value| {
        let stored = stored_role(old, role);
        rollout_fields(role) != rollout_fields(stored) || metadata(role) != metadata(stored)
    };
    let roles = list_at(set, "/spec/roles");
    rollout_fields(set) != rollout_fields(old)
        || roles.len() != list_at(old, "/spec/roles").len()
        || roles.iter().any(is_changed)
}

/// Returns the spec fields of a LeaderWorkerSet or role whose change starts a rollout, without
/// `restartedAt` and without default values.
fn rollout_fields(owner: &Value) -> Value {
    let mut spec = json!({
        "leaderWorkerTemplate": raw(owner, "/spec/leaderWorkerTemplate"),
        "networkConfig": raw(owner, "/spec/networkConfig"),
        "placementPolicy": raw(owner, "/spec/placementPolicy"),
    });
    for template in ds_hash::templates(&mut spec) {
        keep_stored(template, &Value::Null, RESTARTED_AT);
    }
    ds_hash::canonical_json(spec)
}

/// Returns the labels and the annotations of a role. An empty map counts as absent.
fn metadata(role: &Value) -> [Option<&Value>; 2] {
    ["/metadata/labels", "/metadata/annotations"]
        .map(|pointer| role.pointer(pointer).filter(|map| **map != json!({})))
}

/// Returns the `restartedAt` annotation of a pod template, or an empty string.
fn time(template: &Value) -> &str {
    template.get_annotation(RESTARTED_AT).unwrap_or_default()
}

fn parsed_time(template: &Value) -> Option<Timestamp> {
    time(template).parse().ok()
}

#[cfg(test)]
mod tests;
