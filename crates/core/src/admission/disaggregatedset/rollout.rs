//! Validates `maxUnavailable` and `maxSurge` of roles and sub-roles.

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use super::role::{RoleView, static_replicas};
use crate::admission::lws::rollout::{BOTH_ZERO, CONFIGURATION_PATH, blocks_rollout, check_limit};
use crate::model::ErrorList;

/// Validates the budget of a role, and those of the sub-roles that override it.
pub(super) fn check(view: &RoleView<'_>, is_changed: bool, errors: &mut ErrorList) {
    let (unavailable, surge) = (view.spec.max_unavailable(), view.spec.max_surge());
    let replicas = (!view.is_external()).then(|| view.replicas());
    // Upstream resolves percentages first, so it stores invalid budgets for roles without replicas.
    if is_changed || replicas.is_some_and(|replicas| replicas != 0) {
        let path = view.field_path(CONFIGURATION_PATH);
        check_limits(&path, &unavailable, &surge, replicas, errors);
    }
    for (path, sub_role) in view.sub_roles() {
        if sub_role.max_unavailable.is_some() || sub_role.max_surge.is_some() {
            let unavailable = sub_role.max_unavailable.as_ref().unwrap_or(&unavailable);
            let surge = sub_role.max_surge.as_ref().unwrap_or(&surge);
            check_limits(&path, unavailable, surge, static_replicas(sub_role), errors);
        }
    }
}

/// Validates a pair of limits. `replicas` is `None` if a scaler sets it.
fn check_limits(
    path: &str,
    unavailable: &IntOrString,
    surge: &IntOrString,
    replicas: Option<i32>,
    errors: &mut ErrorList,
) {
    let unavailable_path = format!("{path}.maxUnavailable");
    let (Some(valid_unavailable), Some(valid_surge)) = (
        check_limit(unavailable_path.clone(), unavailable, errors),
        check_limit(format!("{path}.maxSurge"), surge, errors),
    ) else {
        return;
    };
    let is_blocked = match replicas {
        Some(replicas) => blocks_rollout(unavailable, surge, replicas.max(0)),
        None => valid_unavailable.is_zero() && valid_surge.is_zero(),
    };
    if is_blocked {
        errors.invalid(unavailable_path, unavailable, BOTH_ZERO);
    }
}
