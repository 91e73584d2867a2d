//! Handles updates from clients that write a whole set and omit the parts that they do not know.
//!
//! `kubectl replace` omits the annotations in which the controllers store state. A client with
//! upstream's Go types omits the [extensions](lws_api::extensions). The status needs no protection,
//! because an update of the set itself never changes it.

use std::collections::BTreeSet;

use json_patch::Patch;
use lws_api::extensions::{added_fields, specs};
use lws_api::names::FIELD_MANAGER;
use lws_api::names::annotation::OVERRIDES;
use lws_model::json::raw;
use lws_model::{ErrorList, Kind, state};
use serde_json::{Map, Value, json};

use super::overrides;
use crate::object::is_terminating;

/// The field managers that send only what they mean to change. If they remove an annotation, it is
/// not restored.
const DELIBERATE_MANAGERS: [&str; 4] = [
    FIELD_MANAGER,
    "kubectl-annotate",
    "kubectl-edit",
    "kubectl-patch",
];

/// The response to an update that may omit the annotations in which the controllers store state.
#[derive(Debug, Default)]
pub struct RestoredState {
    /// The JSON patch that restores the annotations. It is empty if none is missing.
    pub patch: Patch,
    /// A warning that the omitted state annotations were restored. The client may have meant to
    /// remove them, but admission cannot tell.
    pub warning: Option<String>,
}

/// Restores the [state annotations](state::ON_SETS) of the controllers if an update of either kind
/// of set omits them.
///
/// `field_manager` comes from the options of the request, and is empty if they name none.
pub fn restore_state(new: &Value, old: &Value, field_manager: &str) -> RestoredState {
    if DELIBERATE_MANAGERS.contains(&field_manager) || is_terminating(new) {
        return RestoredState::default();
    }
    let mut missing = Map::new();
    for &key in state::ON_SETS {
        if raw(new, "/metadata/annotations").get(key).is_none()
            && let Some(value) = raw(old, "/metadata/annotations").get(key)
        {
            missing.insert(key.to_owned(), value.clone());
        }
    }
    if missing.is_empty() {
        return RestoredState::default();
    }
    // Do not warn for `kubectl replace`, because a manifest is expected to lack the annotations in
    // which the controllers store state.
    let warning = if field_manager == "kubectl-replace" {
        None
    } else {
        let keys: Vec<&str> = missing.keys().map(String::as_str).collect();
        Some(format!(
            "this update omits the controller's state in {}, which is kept; to remove it, use \
             `kubectl annotate`",
            keys.join(", ")
        ))
    };
    let sent = json!({"metadata": raw(new, "/metadata")});
    let mut restored = sent.clone();
    json_patch::merge(
        &mut restored,
        &json!({"metadata": {"annotations": missing}}),
    );
    RestoredState {
        patch: json_patch::diff(&sent, &restored),
        warning,
    }
}

/// Warns if an update removes fields that upstream v1.0.0 lacks, as a client with upstream's types
/// does by accident. The update is allowed, because a deliberate removal looks the same.
pub(super) fn warn_of_removed_fields(
    kind: Kind,
    new: &Value,
    old: Option<&Value>,
    errors: &mut ErrorList,
) {
    let stored = old.unwrap_or(&Value::Null);
    let (new, old) = (raw(new, "/spec"), raw(stored, "/spec"));
    let remaining_roles: BTreeSet<_> = specs(new).map(|(role, _)| role).collect();
    let removed: Vec<String> = added_fields(old)
        .difference(&added_fields(new))
        .filter(|field| remaining_roles.contains(&field.role))
        // Admission itself advises replacing this deprecated field.
        .filter(|field| field.name != "maxConcurrentSliceUpdates")
        .map(ToString::to_string)
        .filter(|path| !overrides::has_field(kind, stored, path))
        .collect();
    if !removed.is_empty() {
        errors.warn(format!(
            "this update removes {}; a client that uses the API types of upstream LWS can drop \
             such fields, unless they are in annotation {OVERRIDES}",
            removed.join(", ")
        ));
    }
}

#[cfg(test)]
mod tests {
    use lws_api::extensions::{EXTENSIONS, PLACEMENT_POLICY};
    use lws_api::names::annotation::GROUP_RESTART_COUNTS;
    use lws_model::Capabilities;

    use super::*;
    use crate::set;

    fn annotations_after(sent: Value, stored: &Value, field_manager: &str) -> Value {
        let mut new = json!({"metadata": sent});
        let old = json!({"metadata": {"annotations": stored}});
        let patch = restore_state(&new, &old, field_manager).patch;
        json_patch::patch(&mut new, &patch).unwrap();
        new["metadata"]["annotations"].take()
    }

    #[test]
    fn replace_keeps_the_stored_state_but_no_other_annotation() {
        let state = Value::from_iter(state::ON_SETS.iter().map(|key| (*key, "stored")));
        let mut stored = state.clone();
        stored["note"] = json!("the user's");
        for field_manager in ["", "kubectl-replace"] {
            assert_eq!(annotations_after(json!({}), &stored, field_manager), state);
        }
    }

    #[test]
    fn state_can_still_be_changed_and_removed() {
        let stored = json!({GROUP_RESTART_COUNTS: r#"{"a/0":1}"#});
        let reset = json!({GROUP_RESTART_COUNTS: "{}"});
        let sent = json!({"annotations": reset});
        assert_eq!(annotations_after(sent, &stored, ""), reset);
        for field_manager in [FIELD_MANAGER, "kubectl-annotate"] {
            assert!(annotations_after(json!({}), &stored, field_manager).is_null());
        }
    }

    #[test]
    fn client_that_may_have_meant_to_remove_the_state_is_warned() {
        let old = json!({"metadata": {"annotations": {GROUP_RESTART_COUNTS: "{}"}}});
        let bare = json!({"metadata": {}});
        let warning = restore_state(&bare, &old, "").warning.unwrap();
        assert!(warning.contains(GROUP_RESTART_COUNTS), "{warning}");
        for (new, field_manager) in [
            (&old, ""),
            (&bare, "kubectl-replace"),
            (&bare, "kubectl-annotate"),
        ] {
            assert_eq!(restore_state(new, &old, field_manager).warning, None);
        }
    }

    #[test]
    fn removing_a_field_that_upstream_lacks_warns() {
        let warns = |new: Value, old: Value, path: &str| {
            let kind = match new.get("roles") {
                Some(_) => Kind::DisaggregatedSet,
                None => Kind::LeaderWorkerSet,
            };
            let [new, old] = [new, old].map(|spec| json!({"metadata": {}, "spec": spec}));
            let errors = set::validate(kind, &new, Some(&old), "", &Capabilities::default());
            let expected = format!("this update removes {path};");
            let is_expected =
                |text: &String| text.starts_with(&expected) && text.ends_with(OVERRIDES);
            errors.warnings().iter().any(is_expected)
        };
        let role = |name: &str, spec: Value| json!({"roles": [{"name": name, "spec": spec}]});
        for &name in EXTENSIONS.iter().chain([&PLACEMENT_POLICY]) {
            let (with, without) = (|| json!({name: {}}), || json!({}));
            let path = format!("spec.{name}");
            if name == "maxConcurrentSliceUpdates" {
                assert!(!warns(without(), with(), &path));
                continue;
            }
            assert!(warns(without(), with(), &path), "{name}");
            assert!(!warns(with(), without(), &path), "{name}");

            let mut ds = role("a", without());
            ds[name] = json!({});
            let is_extension = name != PLACEMENT_POLICY;
            assert_eq!(warns(role("a", without()), ds, &path), is_extension);

            let path = format!("spec.roles[a].spec.{name}");
            assert!(warns(role("a", without()), role("a", with()), &path));
            assert!(!warns(role("b", without()), role("a", with()), &path));
        }
    }
}
