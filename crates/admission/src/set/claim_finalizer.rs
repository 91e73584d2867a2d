//! Protects the PersistentVolumeClaims of a set whose `whenDeleted` changes to `Retain`.
//!
//! The set owns the claims until the controller has removed its owner references. If the set were
//! deleted before that, the garbage collector would delete them. So this adds a finalizer, which
//! the controller removes afterwards. Foreground deletion deletes dependents regardless of
//! finalizers, so it is denied until then.

use lws_api::disaggregatedset::MAX_ROLES;
use lws_api::names::CLAIMS_FINALIZER;
use lws_model::Kind;
use lws_model::json::{list_at, raw};
use serde_json::{Value, json};

use crate::object::{controller_name, stored_role};

/// Adds the finalizer to `set` if the update from `old` stops the deletion of claims.
pub(super) fn add(set: &mut Value, old: &Value) {
    let roles = |set| list_at(set, "/spec/roles").iter().take(MAX_ROLES);
    // A role that the update removes may have been renamed, so compare it with every new role.
    let role_stops = |old: &Value| match stored_role(set, old) {
        Value::Null => roles(set).any(|new| stops_deleting(new, old)),
        new => stops_deleting(new, old),
    };
    let is_needed = stops_deleting(set, old) || roles(old).any(role_stops);
    // The claims of a child belong to its DisaggregatedSet.
    if !is_needed || controller_name(set, Kind::DisaggregatedSet).is_some() {
        return;
    }
    let mut finalizers = list_at(set, "/metadata/finalizers").to_vec();
    if !finalizers.contains(&json!(CLAIMS_FINALIZER)) {
        finalizers.push(json!(CLAIMS_FINALIZER));
        json_patch::merge(set, &json!({"metadata": {"finalizers": finalizers}}));
    }
}

/// Validates the deletion of `set` with these `DeleteOptions`.
///
/// # Errors
/// Fails with a message for the user if the deletion would delete claims that must be retained.
pub fn validate_deletion(set: &Value, options: &Value) -> Result<(), &'static str> {
    if raw(options, "/propagationPolicy") == "Foreground"
        && list_at(set, "/metadata/finalizers").contains(&json!(CLAIMS_FINALIZER))
    {
        return Err(
            "whenDeleted has changed to Retain, but the set still owns PersistentVolumeClaims, which \
             foreground deletion would delete; try again in a moment, or use --cascade=background",
        );
    }
    Ok(())
}

/// Compares two versions of a LeaderWorkerSet or of a role.
fn stops_deleting(new: &Value, old: &Value) -> bool {
    let path = "/spec/leaderWorkerTemplate/persistentVolumeClaimRetentionPolicy/whenDeleted";
    raw(old, path) == "Delete" && raw(new, path) != "Delete"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_foreground_deletion_waits_for_the_finalizer() {
        for (finalizer, policy, is_allowed) in [
            (CLAIMS_FINALIZER, Some("Foreground"), false),
            (CLAIMS_FINALIZER, Some("Background"), true),
            (CLAIMS_FINALIZER, None, true),
            ("example.com/other", Some("Foreground"), true),
        ] {
            let set = json!({"metadata": {"finalizers": [finalizer]}});
            let result = validate_deletion(&set, &json!({"propagationPolicy": policy}));
            assert_eq!(result.is_ok(), is_allowed, "{finalizer} {policy:?}");
        }
    }

    #[test]
    fn only_a_change_from_delete_to_retain_adds_the_finalizer_once() {
        let lws = |rule: Option<&str>| {
            let policy = json!({"persistentVolumeClaimRetentionPolicy": {"whenDeleted": rule}});
            json!({"name": "decode", "spec": {"leaderWorkerTemplate": policy}})
        };
        let ds = |rule| json!({"spec": {"roles": [lws(rule)]}});
        for (old, new, expected) in [
            (Some("Delete"), Some("Retain"), 1),
            (Some("Delete"), None, 1),
            (Some("Delete"), Some("Delete"), 0),
            (None, Some("Retain"), 0),
        ] {
            for (old, mut new) in [(lws(old), lws(new)), (ds(old), ds(new))] {
                add(&mut new, &old);
                add(&mut new, &old);
                assert_eq!(
                    list_at(&new, "/metadata/finalizers").len(),
                    expected,
                    "{new}"
                );
            }
        }
    }
}
