//! Validates `spec.failurePolicy`. The schema enforces ranges, lengths and enum values.

use std::collections::BTreeSet;

use lws_api::failure::{FailureAction, FailureRule};
use lws_api::leaderworkerset::GroupIdentity;
use lws_api::template::{ContainerRef, PodTemplate};
use lws_model::ErrorList;
use serde_json::Value;

use super::view::{LwsView, TEMPLATE_PATH};
use crate::formats::{is_dns1123_label, is_qualified_name};

const PATH: &str = "spec.failurePolicy";

pub(super) fn check(lws: &LwsView<'_>, errors: &mut ErrorList) {
    let Some(policy) = &lws.spec.failure_policy else {
        return;
    };
    let recreates_groups = lws.template().recreates_groups();
    // Do not warn of `Ignore` rules. They have an effect even with `restartPolicy: None`, because
    // they also affect whether a group counts as ready.
    let ignores = |rule: &FailureRule| rule.action == Some(FailureAction::Ignore);
    // Warn of fields that the user set and that have no effect with `restartPolicy: None`. Do not
    // deny them, because the `overrides` annotation of a DisaggregatedSet gives the same policy to
    // every role.
    for (field, is_set) in [
        (
            "crashGracePeriodSeconds",
            policy.crash_grace_period_seconds > Some(0),
        ),
        (
            "startupDeadlineSeconds",
            policy.startup_deadline_seconds.is_some(),
        ),
        (
            "unreadyDeadlineSeconds",
            policy.unready_deadline_seconds > Some(0),
        ),
        ("rules", !policy.rules.iter().all(ignores)),
    ] {
        if is_set && !recreates_groups {
            errors.warn(format!(
                "{PATH}.{field} has no effect with restartPolicy None"
            ));
        }
    }
    let disruption = lws.spec.disruption_policy.as_ref();
    let gets_surge_group = disruption.is_some_and(|it| it.wait_for_replacement_seconds.is_some());
    // Warn if `nodeLost.afterSeconds` would stop an Ordinal group that cannot be replaced while its
    // node is lost. If the field is unset, the group's other pods keep running.
    if let Some(node_lost) = &policy.node_lost
        && node_lost.after_seconds > Some(0)
        && node_lost.force_delete_after_seconds.is_none()
        && lws.spec.group_identity() == GroupIdentity::Ordinal
        && !gets_surge_group
    {
        errors.warn(format!(
            "{PATH}.nodeLost.afterSeconds stops an Ordinal group that cannot be replaced until its \
             node returns or is removed; set forceDeleteAfterSeconds, or omit afterSeconds to keep \
             the group until then"
        ));
    }
    if recreates_groups && let Some(deadline) = policy.startup_deadline_seconds {
        if let Some(leader) = &lws.template().leader_template {
            check_probes("leaderTemplate", leader, deadline, errors);
        }
        let worker = &lws.template().worker_template;
        check_probes("workerTemplate", worker, deadline, errors);
    }
    let containers: Vec<_> = lws
        .pod_templates()
        .into_iter()
        .flat_map(|template| [template.containers(), template.init_containers()])
        .flatten()
        .collect();
    let names: BTreeSet<_> = containers
        .iter()
        .map(|container| ContainerRef::new(container).name())
        .collect();
    for (index, rule) in policy.rules.iter().enumerate() {
        let path = format!("{PATH}.rules[{index}]");
        check_requirements(&path, rule, errors);
        check_names(&path, rule, &names, errors);
    }
}

/// Warns of each probe that allows a container more time to start than `startupDeadlineSeconds`
/// does.
fn check_probes(field: &str, pod: &PodTemplate, deadline: i32, errors: &mut ErrorList) {
    for (list, containers) in [
        ("initContainers", pod.init_containers()),
        ("containers", pod.containers()),
    ] {
        for (index, container) in containers.iter().enumerate() {
            if let Some(allowed) = startup_probe_seconds(container)
                && allowed > i64::from(deadline)
            {
                errors.warn(format!(
                    "{TEMPLATE_PATH}.{field}.spec.{list}[{index}].startupProbe allows {allowed} \
                     seconds, but {PATH}.startupDeadlineSeconds recreates the group after \
                     {deadline}; raise the deadline or lower failureThreshold"
                ));
            }
            let delay = container.pointer("/readinessProbe/initialDelaySeconds");
            if let Some(delay) = delay.and_then(Value::as_i64)
                && delay >= i64::from(deadline)
            {
                errors.warn(format!(
                    "{TEMPLATE_PATH}.{field}.spec.{list}[{index}].readinessProbe starts after \
                     {delay} seconds, but {PATH}.startupDeadlineSeconds recreates the group after \
                     {deadline}; raise the deadline or lower initialDelaySeconds"
                ));
            }
        }
    }
}

/// Returns the seconds that the container's startup probe allows for starting, or `None` without
/// such a probe.
pub fn startup_probe_seconds(container: &Value) -> Option<i64> {
    let probe = container.get("startupProbe")?.as_object()?;
    // Treat 0 as unset, as Kubernetes does.
    let setting = |name: &str, default: i64| match probe.get(name).and_then(Value::as_i64) {
        None | Some(0) => default,
        Some(value) => value,
    };
    let probing = setting("periodSeconds", 10).saturating_mul(setting("failureThreshold", 3));
    Some(probing.saturating_add(setting("initialDelaySeconds", 0)))
}

fn check_requirements(path: &str, rule: &FailureRule, errors: &mut ErrorList) {
    let selects_containers = !rule.container_names.is_empty() || rule.on_exit_codes.is_some();
    match (selects_containers, !rule.on_pod_conditions.is_empty()) {
        (false, false) => errors.required(
            path,
            "must have containerNames, onExitCodes or onPodConditions",
        ),
        (true, true) => errors.forbidden(
            format!("{path}.onPodConditions"),
            "cannot be combined with containerNames or onExitCodes",
        ),
        (false, true) if rule.action == Some(FailureAction::Ignore) => errors.invalid(
            format!("{path}.action"),
            rule.action,
            "a deleted pod cannot be ignored; use RecreateGroupAndIgnoreMaxRestarts",
        ),
        _ => {}
    }
}

fn check_names(
    path: &str,
    rule: &FailureRule,
    containers: &BTreeSet<&str>,
    errors: &mut ErrorList,
) {
    for (index, name) in rule.container_names.unpack().iter().enumerate() {
        let path = format!("{path}.containerNames[{index}]");
        if !is_dns1123_label(name) {
            errors.invalid(path, name, "must be a valid container name");
        } else if !containers.contains(name.as_str()) {
            errors.warn(format!(
                "{path}: no pod template has a container {name:?}, so it matches only if injected"
            ));
        }
    }
    for (index, pattern) in rule.on_pod_conditions.iter().enumerate() {
        if !is_qualified_name(&pattern.type_) {
            let path = format!("{path}.onPodConditions[{index}].type");
            errors.invalid(path, &pattern.type_, "must be a valid condition type");
        }
    }
}
