//! Applies `failurePolicy.rules` to container restarts and pod deletions.

use lws_api::failure::{ExitCodeOperator, ExitCodes, FailureAction, FailureRule};
use lws_model::state::{IgnoredRestarts, WorkerRecord};
use lws_model::{Pod, Restart};

use super::context::GroupContext;

/// Returns the action of the first rule that matches `restart`, or the pod's deletion if `restart`
/// is `None`.
pub(super) fn action(
    group: &GroupContext<'_>,
    pod: &Pod,
    restart: Option<&Restart>,
) -> FailureAction {
    // With a `disruptionPolicy`, do not count an eviction, preemption or `NoExecute` taint against
    // `maxGroupRestarts`, because the workload is not at fault.
    // Test: `no_disruption_is_counted_under_a_disruption_policy`.
    if restart.is_none()
        && group.lws.spec.disruption_policy.is_some()
        && pod.conditions.is_disrupted()
    {
        return FailureAction::RecreateGroupAndIgnoreMaxRestarts;
    }
    let Some(policy) = group.failure_policy() else {
        return FailureAction::default();
    };
    for rule in &policy.rules {
        let action = rule.action.unwrap_or_default();
        // Skip `Ignore` rules for a deleted pod, because its replacement cannot rejoin a running
        // group.
        // Test: `deleted_pod_is_never_ignored`.
        if restart.is_none() && action == FailureAction::Ignore {
            continue;
        }
        if matches(rule, pod, restart) {
            return action;
        }
    }
    FailureAction::default()
}

/// Returns whether every criterion that the rule sets is met. A deletion has neither a container
/// nor an exit code, so only a rule without those criteria can match it.
fn matches(rule: &FailureRule, pod: &Pod, restart: Option<&Restart>) -> bool {
    let names = rule.container_names.unpack();
    if !names.is_empty()
        && !restart.is_some_and(|restart| names.iter().any(|name| **name == *restart.container))
    {
        return false;
    }
    let patterns = &rule.on_pod_conditions;
    let has_condition = patterns.iter().any(|pattern| {
        pod.conditions
            .has(&pattern.type_, pattern.status.as_deref().unwrap_or("True"))
    });
    if !patterns.is_empty() && !has_condition {
        return false;
    }
    let Some(codes) = &rule.on_exit_codes else {
        return true;
    };
    restart
        .and_then(|restart| restart.exit_code)
        .is_some_and(|code| matches_code(codes, code))
}

fn matches_code(codes: &ExitCodes, code: i32) -> bool {
    match codes.operator {
        Some(ExitCodeOperator::In) => codes.values.contains(&code),
        // Exit code 0 never matches, because it says nothing about the cause: a worker of the vLLM
        // inference server exits with 0 even when its process is killed.
        // Test: `first_matching_rule_applies_per_container_and_the_most_severe_action_wins`.
        Some(ExitCodeOperator::NotIn) => code != 0 && !codes.values.contains(&code),
        None => false,
    }
}

/// Returns the container restart of `pod` with the most severe action, and the latest one if
/// several tie. Leaves out restarts that a rule ignores, and [early retries of init
/// containers](is_forgiven).
pub(super) fn worst_restart<'a>(
    group: &GroupContext<'_>,
    pod: &'a Pod,
) -> Option<(FailureAction, &'a Restart)> {
    new_restarts(pod)
        .filter(|restart| !is_forgiven(group, restart))
        .map(|restart| (action(group, pod, Some(restart)), restart))
        .filter(|(action, _)| *action != FailureAction::Ignore)
        .max_by_key(|(action, restart)| (*action, restart.finished))
}

/// Returns whether to ignore `restart` because it is a [retry of an init
/// container](Restart::is_init_retry) before the group has started, under
/// `RecreateGroupAfterStart`.
///
/// Any other restart before the start is not ignored, and fails the group once it has started. A
/// peer may have connected to the process that exited, and would wait for it forever.
// Test: `after_start_forgives_init_retries_only_before_the_start`.
fn is_forgiven(group: &GroupContext<'_>, restart: &Restart) -> bool {
    let has_started = WorkerRecord::read(&group.leader.meta).is_some_and(|record| record.started);
    restart.is_init_retry && group.recreates_on_failure() && group.waits_for_start() && !has_started
}

/// Returns a container restart that lws ignores, but has not yet noted in the pod's
/// [`IgnoredRestarts`] annotation. Returns `None` if there is no new restart, or if any new restart
/// is a failure.
pub(super) fn newly_ignored<'a>(group: &GroupContext<'_>, pod: &'a Pod) -> Option<&'a Restart> {
    if worst_restart(group, pod).is_some() {
        return None;
    }
    new_restarts(pod).next()
}

/// Returns the container restarts of `pod` that are not yet in its [`IgnoredRestarts`] annotation.
// Test: `removed_ignore_rule_affects_only_later_restarts`.
fn new_restarts(pod: &Pod) -> impl Iterator<Item = &Restart> {
    let ignored = IgnoredRestarts::read(&pod.meta);
    pod.restarts
        .iter()
        .filter(move |restart| !ignored.contains(restart))
}
