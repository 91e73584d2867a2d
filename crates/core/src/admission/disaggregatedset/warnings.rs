//! Warns of settings that are allowed but ignored.

use std::collections::BTreeSet;

use lws_api::names::ds_label;

use super::role::RoleView;
use crate::model::ErrorList;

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
    for key in BTreeSet::from(ds_label::INJECTED) {
        if !view.label_paths(key).is_empty() {
            errors.warn(format!(
                "role {name}: the controller overwrites label {key}"
            ));
        }
    }
}
