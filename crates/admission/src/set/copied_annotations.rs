//! Removes the annotations that belong on a set from its pod templates.
//!
//! Platforms such as KServe copy a service's annotations to the set and to its pod templates.
//! Without this module, adding the `paused` annotation there would change the templates and start a
//! rollout.

use lws_api::names::{annotation, ds_annotation};
use lws_model::json::{list_at_mut, raw};
use lws_model::state::Annotated as _;
use serde_json::{Value, json};

use crate::object::stored_role;
use crate::workload::template_edit::LWS_TEMPLATES;

/// The annotations that have an effect on a set, but none in a pod template.
const NOT_FOR_TEMPLATES: [&str; 7] = [
    annotation::OVERRIDES,
    annotation::PAUSED,
    ds_annotation::PAUSED,
    annotation::SKIP_DRY_RUN,
    annotation::RECREATE_AFTER_START,
    annotation::AUTO_COMPUTE_DOMAIN,
    ds_annotation::AUTO_COMPUTE_DOMAIN,
];
/// The annotations that have no effect in the metadata of a role. They are removed if the set has
/// them too. Otherwise, validation denies them.
const NOT_FOR_ROLES: [&str; 3] = [
    annotation::OVERRIDES,
    annotation::PAUSED,
    ds_annotation::PAUSED,
];

/// Removes the annotations that belong on a set from its pod templates and roles. Returns a warning
/// for each annotation that was only in a pod template.
///
/// If the stored template already has the annotation, the stored value stays, because removing it
/// would start a rollout.
pub(super) fn remove(set: &mut Value, old: Option<&Value>) -> Vec<String> {
    let old = old.unwrap_or(&Value::Null);
    let on_set: Vec<&str> = NOT_FOR_TEMPLATES
        .into_iter()
        .filter(|key| set.get_annotation(key).is_some())
        .collect();
    let mut keys = NOT_FOR_TEMPLATES.to_vec();
    // `change-cause` is a Kubernetes annotation that users may put in a template on purpose. Remove
    // it only if the set has it too, which suggests a copy.
    if [&*set, old].map(|it| it.get_annotation(annotation::CHANGE_CAUSE)) != [None; 2] {
        keys.push(annotation::CHANGE_CAUSE);
    }
    let mut misplaced = remove_from_templates(set, old, &keys);
    for role in list_at_mut(set, "/spec/roles") {
        let stored = stored_role(old, role);
        for key in NOT_FOR_ROLES {
            if on_set.contains(&key) || stored.get_annotation(key).is_some() {
                keep_stored(role, stored, key);
            }
        }
        misplaced.extend(remove_from_templates(role, stored, &keys));
    }
    NOT_FOR_TEMPLATES
        .into_iter()
        .filter(|key| misplaced.contains(key) && !on_set.contains(key))
        .map(|key| format!("annotation {key} has no effect in a pod template; move it to the set"))
        .collect()
}

/// Resets the annotations `keys` in the pod templates of a LeaderWorkerSet or role to their
/// `stored` state. Returns the keys that were in a template but not on `owner`.
fn remove_from_templates<'a>(owner: &mut Value, stored: &Value, keys: &[&'a str]) -> Vec<&'a str> {
    let mut misplaced = Vec::new();
    for &key in keys {
        let is_copy = owner.get_annotation(key).is_some();
        for pointer in LWS_TEMPLATES {
            let Some(template) = owner.pointer_mut(pointer) else {
                continue;
            };
            let stored = raw(stored, pointer);
            if !is_copy && template.get_annotation(key).is_some() {
                misplaced.push(key);
            }
            keep_stored(template, stored, key);
        }
    }
    misplaced
}

/// Sets the annotation `key` of `object` to its value in `stored`, or removes it if `stored` has
/// none.
pub(super) fn keep_stored(object: &mut Value, stored: &Value, key: &str) {
    let value = stored.get_annotation(key);
    if object.get_annotation(key) == value {
        return;
    }
    json_patch::merge(object, &json!({"metadata": {"annotations": {key: value}}}));
    if raw(object, "/metadata/annotations") == &json!({}) {
        json_patch::merge(object, &json!({"metadata": {"annotations": null}}));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds either kind of set with `annotations` wherever a platform would copy them.
    fn sets(annotations: &Value) -> [Value; 2] {
        let metadata = json!({"labels": {"a": "b"}, "annotations": annotations});
        let template = json!({"metadata": metadata, "spec": {}});
        let group = json!({"leaderTemplate": template, "workerTemplate": template});
        let spec = json!({"leaderWorkerTemplate": group});
        let role = json!({"name": "a", "spec": spec});
        [spec, json!({"roles": [role]})].map(|spec| {
            lws_resources::templates::without_nulls(&json!({"metadata": metadata, "spec": spec}))
        })
    }

    #[test]
    fn annotation_of_the_set_never_changes_a_pod_template() {
        for key in NOT_FOR_TEMPLATES
            .into_iter()
            .chain([annotation::CHANGE_CAUSE])
        {
            let states = [Value::Null, json!({key: "a"}), json!({key: "b"})];
            for (stored, sent) in states
                .iter()
                .flat_map(|a| states.iter().map(move |b| (a, b)))
            {
                for (old, mut new) in sets(stored).into_iter().zip(sets(sent)) {
                    let metadata = new["metadata"].clone();
                    let warnings = remove(&mut new, Some(&old));
                    assert_eq!(new["spec"], old["spec"], "{stored} to {sent}");
                    assert_eq!((&new["metadata"], warnings), (&metadata, vec![]));
                }
            }
        }
    }

    #[test]
    fn new_set_keeps_only_the_annotations_that_pods_use() {
        let for_pods = json!({annotation::EXCLUSIVE_TOPOLOGY: "rack", "note": "mine"});
        let mut copied = for_pods.clone();
        copied[annotation::PAUSED] = json!("true");
        for (mut set, expected) in sets(&copied).into_iter().zip(sets(&for_pods)) {
            remove(&mut set, None);
            assert_eq!(set["spec"], expected["spec"]);
        }
    }

    #[test]
    fn annotation_that_is_only_in_a_pod_template_gets_a_warning() {
        for mut set in sets(&json!({annotation::OVERRIDES: "{}"})) {
            set["metadata"] = json!({});
            let warnings = remove(&mut set, None);
            assert_eq!(warnings.len(), 1);
            assert!(warnings[0].contains(annotation::OVERRIDES));
        }
    }

    #[test]
    fn role_loses_a_copy_but_keeps_its_own_annotation_for_validation() {
        for key in NOT_FOR_ROLES {
            let metadata = json!({"annotations": {key: "true"}});
            let spec = json!({"roles": [{"name": "a", "metadata": metadata}]});
            for (on_set, expected) in [(&metadata, None), (&json!({}), Some("true"))] {
                let mut set = json!({"metadata": on_set, "spec": spec});
                remove(&mut set, None);
                assert_eq!(set["spec"]["roles"][0].get_annotation(key), expected);
            }
        }
    }
}
