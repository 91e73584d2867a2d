//! Validates `maxGroupRestarts` and `restartBackoff`.

use lws_api::leaderworkerset::{LeaderWorkerTemplate, RestartBackoff};
use lws_api::messages;
use lws_model::ErrorList;

use super::view::TEMPLATE_PATH;

pub(super) fn check(template: &LeaderWorkerTemplate, errors: &mut ErrorList) {
    if let Some(max) = template.max_group_restarts
        && !template.recreates_groups()
    {
        let path = format!("{TEMPLATE_PATH}.maxGroupRestarts");
        errors.invalid(path, max, messages::MAX_GROUP_RESTARTS_POLICY);
    }
    let Some(backoff) = &template.restart_backoff else {
        return;
    };
    let path = format!("{TEMPLATE_PATH}.restartBackoff");
    if !template.recreates_groups() {
        errors.invalid(&path, backoff, messages::RESTART_BACKOFF_POLICY);
    }
    errors.check_bounds(&path, backoff);
    let (base_path, base) = (format!("{path}.baseSeconds"), backoff.base_seconds());
    let (cap_path, cap) = (format!("{path}.capSeconds"), backoff.cap_seconds());
    // If `baseSeconds` exceeds `capSeconds`, report the error at the field that the user set. If
    // `baseSeconds` has its default value, assume that the user set `capSeconds`.
    if base > cap && base == RestartBackoff::default().base_seconds() {
        errors.invalid(cap_path, cap, messages::RESTART_BACKOFF_ORDER);
    } else if base > cap {
        errors.invalid(base_path, base, messages::RESTART_BACKOFF_ORDER);
    }
}
