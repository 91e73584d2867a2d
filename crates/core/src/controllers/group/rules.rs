//! Applies `failurePolicy.rules` to container restarts and pod deletions.

use lws_api::failure::{ExitCodeOperator, ExitCodes, FailureAction, FailureRule};

use super::context::GroupContext;
use super::steps;
use crate::model::state::IgnoredRestarts;
use crate::model::{Pod, Restart};
use crate::plan::events::{Action, Event};
use crate::plan::metadata_patch::MetadataPatch;
use crate::plan::{Reason, Step};

/// Returns the action of the first rule that matches `restart`, or the pod's deletion if `restart`
/// is `None`.
pub(super) fn action(
    group: &GroupContext<'_>,
    pod: &Pod,
    restart: Option<&Restart>,
) -> FailureAction {
    let rules = group.policy().into_iter().flat_map(|policy| &policy.rules);
    rules
        .filter(|rule| matches(rule, pod, restart))
        .map(|rule| rule.action.unwrap_or_default())
        // A replacement pod cannot rejoin a running group, so a deletion is never ignored.
        .find(|action| restart.is_some() || *action != FailureAction::Ignore)
        .unwrap_or_default()
}

fn matches(rule: &FailureRule, pod: &Pod, restart: Option<&Restart>) -> bool {
    let (names, patterns) = (&rule.container_names, &rule.on_pod_conditions);
    let has_name = restart.is_some_and(|r| names.iter().any(|name| **name == *r.container));
    let has_condition = patterns.iter().any(|pattern| {
        pod.conditions
            .has(&pattern.type_, pattern.status.as_deref().unwrap_or("True"))
    });
    let code = restart.and_then(|restart| restart.exit_code);
    let has_code = |codes| code.is_some_and(|code| matches_code(codes, code));
    (names.is_empty() || has_name)
        && (patterns.is_empty() || has_condition)
        && rule.on_exit_codes.as_ref().is_none_or(has_code)
}

fn matches_code(codes: &ExitCodes, code: i32) -> bool {
    match codes.operator {
        Some(ExitCodeOperator::In) => codes.values.contains(&code),
        // Exit code 0 never matches, because it says nothing about the cause: a worker of the vLLM
        // inference server exits with 0 even when its process is killed.
        Some(ExitCodeOperator::NotIn) => code != 0 && !codes.values.contains(&code),
        None => false,
    }
}

/// Returns the restart with the most severe action, and of those the latest, unless all are
/// ignored.
pub(super) fn worst_restart<'a>(
    group: &GroupContext<'_>,
    pod: &'a Pod,
) -> Option<(FailureAction, &'a Restart)> {
    new_restarts(pod)
        .map(|restart| (action(group, pod, Some(restart)), restart))
        .filter(|(action, _)| *action != FailureAction::Ignore)
        .max_by_key(|(action, restart)| (*action, restart.finished))
}

/// Returns the patches that record [`IgnoredRestarts`] on their pods. A restart count never resets,
/// so without this record the removal of a rule would recreate every group that it ever applied to.
pub(super) fn record_ignored(group: &GroupContext<'_>) -> Vec<Step> {
    let record = |pod: &Pod| {
        let restart = new_restarts(pod).next()?;
        if worst_restart(group, pod).is_some() {
            return None;
        }
        let body = MetadataPatch::annotations([IgnoredRestarts::encode(pod)]).body();
        let note = format!(
            "Ignored a restart of container {} in pod {}",
            restart.container,
            pod.key().name
        );
        let event = Event::normal(group.lws.as_ref(), "RestartIgnored", Action::Update, note);
        Some(
            steps::patch_pod(pod, body, Reason::RestartIgnored)
                .event_on_success(event.related(pod)),
        )
    };
    group.members().filter_map(record).collect()
}

/// Returns the restarts that are not recorded as ignored.
fn new_restarts(pod: &Pod) -> impl Iterator<Item = &Restart> {
    let ignored = IgnoredRestarts::read(&pod.meta);
    pod.restarts
        .iter()
        .filter(move |restart| !ignored.contains(restart))
}
