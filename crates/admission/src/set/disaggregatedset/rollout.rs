//! Validates the rollout settings of a DisaggregatedSet, its roles and their sub-roles.

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use lws_api::disaggregatedset::DisaggregatedSetSpec;
use lws_model::{ErrorList, IntOrPercent};

use super::role::{RoleView, static_replicas};
use crate::set::lws::rollout::{
    BOTH_ZERO, CONFIGURATION_PATH, blocks_rollout, check_limit, check_timing,
    warn_of_short_progress_deadline,
};

/// Validates `maxSurge` and `maxUnavailable` of a role and of the sub-roles that override them.
pub(super) fn check(view: &RoleView<'_>, is_changed: bool, errors: &mut ErrorList) {
    let (unavailable, surge) = (view.spec.max_unavailable(), view.spec.max_surge());
    let replicas = if view.is_external() {
        None
    } else {
        Some(view.replicas())
    };
    // If the role is autoscaled or has 0 replicas, validate its limits only when the role changes.
    // The upstream Go controller accepts invalid limits in such a role, and a stored set must stay
    // editable.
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

/// Validates the timing and history fields of the DisaggregatedSet, and their combination with
/// those of each role.
pub(super) fn check_timings(
    spec: &DisaggregatedSetSpec,
    roles: &[RoleView<'_>],
    errors: &mut ErrorList,
) {
    let shared_deadline = spec.progress_deadline_seconds;
    check_timing(
        "spec",
        spec,
        spec.min_ready_seconds,
        shared_deadline,
        errors,
    );
    for view in roles {
        let own = view.spec;
        let deadline = own.progress_deadline_seconds.or(shared_deadline);
        warn_of_short_progress_deadline(&view.field_path("spec"), own, deadline, errors);
        check_timing(
            &view.field_path("spec"),
            own,
            own.min_ready_seconds.or(spec.min_ready_seconds),
            own.progress_deadline_seconds,
            errors,
        );
        if let (Some(min_ready), Some(deadline)) = (own.min_ready_seconds, shared_deadline)
            && own.progress_deadline_seconds.is_none()
            && min_ready >= deadline
        {
            errors.invalid(
                view.field_path("spec.minReadySeconds"),
                min_ready,
                format!("must be less than spec.progressDeadlineSeconds ({deadline})"),
            );
        }
    }
}

/// Validates `rolloutStrategy` of the DisaggregatedSet, and the former name of its limit on slices.
pub(super) fn check_strategy(spec: &DisaggregatedSetSpec, errors: &mut ErrorList) {
    const PATH: &str = "spec.rolloutStrategy.maxConcurrentSlices";
    const FORMER_PATH: &str = "spec.maxConcurrentSliceUpdates";
    let former = spec.max_concurrent_slice_updates.as_ref();
    for (path, value) in [(PATH, spec.max_concurrent_slices()), (FORMER_PATH, former)] {
        if let Some(value) = value
            && check_limit(path.to_owned(), value, errors).is_some_and(IntOrPercent::is_zero)
        {
            let detail = "must not be 0; to stop a rollout, run `kubectl lws rollout pause`";
            errors.invalid(path, value, detail);
        }
    }
    if former.is_some() {
        errors.warn(format!("{FORMER_PATH} is deprecated; use {PATH} instead"));
    }
    if spec.active_canary().is_some() {
        errors.warn(
            "lws does not start or advance a canary: while spec.rolloutStrategy.canary.percent is \
             below 100, no group is updated to new templates"
                .to_owned(),
        );
    }
}

/// Validates `maxUnavailable` and `maxSurge` together. `replicas` is `None` if a
/// DisaggregatedSetRoleScaler sets it.
fn check_limits(
    path: &str,
    unavailable: &IntOrString,
    surge: &IntOrString,
    replicas: Option<i32>,
    errors: &mut ErrorList,
) {
    let unavailable_path = format!("{path}.maxUnavailable");
    check_limit(unavailable_path.clone(), unavailable, errors);
    check_limit(format!("{path}.maxSurge"), surge, errors);
    if blocks_rollout(unavailable, surge, replicas.unwrap_or(1)) {
        errors.invalid(unavailable_path, unavailable, BOTH_ZERO);
    }
}
