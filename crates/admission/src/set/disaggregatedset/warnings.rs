//! Warns of settings that are allowed, but are ignored or can stop running groups.

use std::collections::BTreeSet;

use lws_api::names::{annotation, ds_label};
use lws_model::ErrorList;
use lws_model::json::raw;
use serde_json::Value;

use super::role::RoleView;

/// Warns if a DisaggregatedSet gains an annotation that works only on a LeaderWorkerSet or a role.
pub(super) fn check_annotations(new: &Value, old: Option<&Value>, errors: &mut ErrorList) {
    for key in [
        annotation::EXCLUSIVE_TOPOLOGY,
        annotation::SUBGROUP_EXCLUSIVE_TOPOLOGY,
        annotation::RECREATE_AFTER_START,
        annotation::AUTO_COMPUTE_DOMAIN,
    ] {
        let is_set = |ds: &Value| raw(ds, "/metadata/annotations").get(key).is_some();
        if is_set(new) && !old.is_some_and(is_set) {
            errors.warn(format!(
                "annotation {key} is ignored on a DisaggregatedSet; set it in spec.roles[].metadata"
            ));
        }
    }
}

pub(super) fn check_role(ds: &str, view: &RoleView<'_>, errors: &mut ErrorList) {
    let (name, replicas) = (&view.role.name, view.spec.replicas());
    // The schema defaults `replicas` to 1, so only a higher value shows that the user set it.
    if view.is_external() && replicas > 1 {
        errors.warn(format!(
            "role {name}: spec.replicas {replicas} is ignored, DisaggregatedSetRoleScaler \
             {ds}-{name} sets the number of groups"
        ));
    }
    if view.role.has_sub_roles() && replicas > 1 {
        errors.warn(format!(
            "role {name}: spec.replicas {replicas} is ignored, the sum of its sub-roles is used"
        ));
    }
    let metadata = view.role.unpack_metadata();
    let is_set = |text: &Option<String>| text.as_ref().is_some_and(|text| !text.is_empty());
    let finalizers = metadata.finalizers.as_deref().unwrap_or_default();
    for (field, is_set) in [
        ("name", is_set(&metadata.name)),
        ("namespace", is_set(&metadata.namespace)),
        ("finalizers", !finalizers.is_empty()),
    ] {
        if is_set {
            errors.warn(format!("role {name}: metadata.{field} is ignored"));
        }
    }
    for key in BTreeSet::from(ds_label::INJECTED) {
        if !view.label_paths(key).is_empty() {
            errors.warn(format!(
                "role {name}: the controller overwrites label {key}"
            ));
        }
    }
}
