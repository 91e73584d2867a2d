//! Validates `spec.capacityPolicy`.

use lws_model::ErrorList;

use super::view::LwsView;

const PATH: &str = "spec.capacityPolicy";

pub(super) fn check(lws: &LwsView<'_>, errors: &mut ErrorList) {
    let Some(policy) = &lws.spec.capacity_policy else {
        return;
    };
    errors.check_bounds(PATH, policy);
    if let Some(avoid_nodes) = &policy.avoid_nodes {
        errors.check_bounds(&format!("{PATH}.avoidNodes"), avoid_nodes);
    }
    // Warn only if the user set `schedulingDeadlineSeconds` explicitly.
    if policy.scheduling_deadline_seconds > Some(0) {
        warn_if_never_partially_scheduled(lws, errors);
    }
}

/// Warns if `schedulingDeadlineSeconds` does not apply to the groups.
fn warn_if_never_partially_scheduled(lws: &LwsView<'_>, errors: &mut ErrorList) {
    let path = format!("{PATH}.schedulingDeadlineSeconds");
    if lws.spec.scheduling.is_some() {
        errors.warn(format!(
            "{path} has no effect with spec.scheduling, which leaves placement to a gang scheduler"
        ));
    } else if lws.spec.size() <= 1 {
        errors.warn(format!("{path} has no effect on groups of one pod"));
    }
}
