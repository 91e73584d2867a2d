//! Validates the rolling update configuration.

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use lws_model::{ErrorList, IntOrPercent, Round};
use validator::Validate;

pub(crate) const CONFIGURATION_PATH: &str = "spec.rolloutStrategy.rollingUpdateConfiguration";
pub(crate) const BOTH_ZERO: &str = "must not be 0 when `maxSurge` is 0";

pub(super) fn check(
    new: &LeaderWorkerSetSpec,
    old: Option<&LeaderWorkerSetSpec>,
    errors: &mut ErrorList,
) {
    let path = |field| format!("{CONFIGURATION_PATH}.{field}");
    let (unavailable, surge) = (new.max_unavailable(), new.max_surge());
    for (field, value) in [("maxUnavailable", &unavailable), ("maxSurge", &surge)] {
        check_limit(path(field), value, errors);
        if IntOrPercent::parse_strict(value).is_none() {
            errors.invalid(
                path(field),
                value,
                "cannot be resolved to a number of groups",
            );
        }
    }
    if new.partition() < 0 {
        errors.invalid(path("partition"), new.partition(), "must not be negative");
    }
    check_timing(
        "spec",
        new,
        new.min_ready_seconds,
        new.progress_deadline_seconds,
        errors,
    );
    warn_of_short_progress_deadline("spec", new, new.progress_deadline_seconds, errors);
    // If `maxUnavailable` and `maxSurge` are both 0, deny only an update that changes them or
    // `replicas`. The scale subresource bypasses this webhook and can raise `replicas` from 0.
    // Updates of other fields must still work then.
    let inputs = |spec: &LeaderWorkerSetSpec| {
        let limits = [spec.max_unavailable(), spec.max_surge()];
        (
            spec.replicas(),
            limits.each_ref().map(IntOrPercent::parse_strict),
        )
    };
    if old.is_none_or(|old| inputs(old) != inputs(new))
        && blocks_rollout(&unavailable, &surge, new.replicas())
    {
        errors.invalid(path("maxUnavailable"), unavailable, BOTH_ZERO);
    }
}

/// Warns if `progressDeadlineSeconds` is below `startupDeadlineSeconds`, so that a rollout can time
/// out while a group is still allowed to start.
pub(crate) fn warn_of_short_progress_deadline(
    path: &str,
    spec: &LeaderWorkerSetSpec,
    progress_deadline: Option<i32>,
    errors: &mut ErrorList,
) {
    if let Some(policy) = &spec.failure_policy
        && let Some(startup) = policy.startup_deadline_seconds
        && let Some(progress) = progress_deadline
        && progress < startup
    {
        errors.warn(format!(
            "progressDeadlineSeconds ({progress}) is below \
             {path}.failurePolicy.startupDeadlineSeconds ({startup}), so a slow start stalls a \
             healthy rollout; raise progressDeadlineSeconds"
        ));
    }
}

/// Validates `progressDeadlineSeconds` and the numeric ranges of the fields of `spec`. Skips
/// `replicas`, because some DisaggregatedSet roles do not use that field.
pub(crate) fn check_timing(
    path: &str,
    spec: &impl Validate,
    min_ready: Option<i32>,
    deadline: Option<i32>,
    errors: &mut ErrorList,
) {
    errors.check_bounds_of(path, spec, |field| field != "replicas");
    let min_ready = min_ready.unwrap_or(0).max(0);
    if let Some(deadline) = deadline
        && deadline <= min_ready
    {
        errors.invalid(
            format!("{path}.progressDeadlineSeconds"),
            deadline,
            format!("must be greater than minReadySeconds ({min_ready})"),
        );
    }
}

/// Validates `maxUnavailable` or `maxSurge`, and returns the value if it is valid.
pub(crate) fn check_limit(
    path: String,
    value: &IntOrString,
    errors: &mut ErrorList,
) -> Option<IntOrPercent> {
    let detail = match IntOrPercent::parse_strict(value) {
        None => "must be an integer or a percentage such as \"25%\"",
        Some(IntOrPercent::Int(..0)) => "must not be negative",
        Some(IntOrPercent::Percent(101..)) => "must not be greater than 100%",
        valid => return valid,
    };
    errors.invalid(path, value, detail);
    None
}

/// Returns whether a set with `replicas` groups has both limits written as 0. A percentage that
/// only rounds down to 0 is valid, because the controller then allows one unavailable group.
pub(crate) fn blocks_rollout(
    unavailable: &IntOrString,
    surge: &IntOrString,
    replicas: i32,
) -> bool {
    let is_zero = |limit| IntOrPercent::parse_strict(limit).is_some_and(IntOrPercent::is_zero);
    replicas != 0 && is_zero(unavailable) && is_zero(surge)
}

/// Returns the number of groups that a rollout may add, which is at most the replicas.
pub(super) fn max_surge(spec: &LeaderWorkerSetSpec) -> i64 {
    let replicas = spec.replicas().into();
    let limit = IntOrPercent::parse_strict(&spec.max_surge());
    limit
        .map_or(0, |it| it.scale(replicas, Round::Up))
        .min(replicas)
}
