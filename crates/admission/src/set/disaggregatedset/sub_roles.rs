//! Validates a role that has sub-roles.

use lws_api::leaderworkerset::MAX_REPLICAS;
use lws_model::ErrorList;

use super::role::{RoleView, static_replicas};
use crate::set::lws::MAX_PODS;

pub(super) fn check(view: &RoleView<'_>, errors: &mut ErrorList) {
    if view.role.has_sub_roles() && view.role.scaling.is_some() {
        errors.forbidden(
            view.field_path("scaling"),
            "must not be set together with subRoles",
        );
    }
    if view.role.has_sub_roles()
        && let Some(policy) = &view.spec.disruption_policy
        && policy.wait_for_replacement_seconds.is_some()
    {
        errors.forbidden(
            view.field_path("spec.disruptionPolicy.waitForReplacementSeconds"),
            "must not be set together with subRoles",
        );
    }
    // The sub-roles share one LeaderWorkerSet, so its limits apply to their sum.
    let replicas = view.role.sub_roles().iter().filter_map(static_replicas);
    let sum: i64 = replicas.map(i64::from).sum();
    if sum > i64::from(MAX_REPLICAS) {
        let detail = format!("must not have more than {MAX_REPLICAS} replicas in total");
        errors.invalid(view.field_path("subRoles"), sum, detail);
    } else if sum.saturating_mul(view.spec.size().into()) > MAX_PODS {
        let detail = format!("must not have more than {MAX_PODS} pods in total");
        errors.invalid(view.field_path("subRoles"), sum, detail);
    }
}
