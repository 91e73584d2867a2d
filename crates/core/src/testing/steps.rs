//! Descriptions of planned steps, and their execution against stubbed responses.

use serde_json::{Value, json};

use crate::model::Kind;
use crate::plan::executor::{Executor, Request};
use crate::plan::outcome::{ErrorKind, Failure};
use crate::plan::{Intent, Reason, Step};

/// Formats a step as `<verb> <kind> <name>`.
pub(crate) fn format_step(step: &Step) -> String {
    let target = step.intent.target();
    format!("{} {} {}", verb(step), target.kind.name(), target.key.name)
}

/// Applies [`format_step`] to each step.
pub(crate) fn format_steps(steps: &[Step]) -> Vec<String> {
    steps.iter().map(format_step).collect()
}

/// Formats a step as `<verb> <kind> <reason>`, for plans that write to one object for several
/// reasons. `upgrade-managed-fields` is the patch that prepares an object for server-side apply.
pub(crate) fn format_step_with_reason(step: &Step) -> String {
    let verb = match step.intent {
        Intent::Create {
            upgrade_managed_fields: true,
            ..
        } => "create+upgrade-managed-fields",
        Intent::Apply {
            upgrade_managed_fields: true,
            ..
        } => "upgrade-managed-fields+apply",
        _ => verb(step),
    };
    let kind = step.intent.target().kind.name();
    format!("{verb} {kind} {}", step.reason.as_str())
}

fn verb(step: &Step) -> &'static str {
    match step.intent {
        Intent::Create { .. } => "create",
        Intent::Apply { .. } => "apply",
        Intent::Patch { .. } => "patch",
        Intent::DryRun { .. } => "dry-run",
        Intent::CheckQuotas { .. } => "check-quotas",
        Intent::Verify { .. } => "verify",
        Intent::SetCondition { .. } => "condition",
        Intent::Delete { .. } => "delete",
        Intent::Evict { .. } => "evict",
    }
}

pub(crate) fn step_reasons(steps: &[Step]) -> Vec<Reason> {
    steps.iter().map(|step| step.reason).collect()
}

/// Access to the content of a step, whatever its intent.
pub(crate) trait StepExt {
    /// Returns the object, patch or condition that the step sends, or null if it sends none.
    fn body(&self) -> Value;
}

impl StepExt for Step {
    fn body(&self) -> Value {
        match &self.intent {
            Intent::Create { body, .. }
            | Intent::DryRun { body, .. }
            | Intent::Apply { body, .. } => (**body).clone(),
            Intent::Patch { body, .. } => body.clone(),
            Intent::SetCondition { condition, .. } => condition.clone(),
            Intent::Delete { .. }
            | Intent::Evict { .. }
            | Intent::Verify { .. }
            | Intent::CheckQuotas { .. } => Value::Null,
        }
    }
}

pub(crate) fn failure(kind: ErrorKind, message: &str) -> Failure {
    Failure {
        kind,
        message: message.to_owned(),
        retry_after: None,
    }
}

/// Rejects every request for an object of `kind` with the message `denied`.
pub(crate) fn rejecting(kind: &'static str) -> impl Fn(&Request) -> Option<Failure> {
    move |request| {
        (request.target().kind.name() == kind).then(|| failure(ErrorKind::Rejected, "denied"))
    }
}

/// Returns whether `step` is a deletion that fails if the object has changed, as it has once the
/// garbage collector has orphaned it.
pub(crate) fn deletes_only_if_unchanged(step: &Step) -> bool {
    matches!(
        &step.intent, Intent::Delete { precondition, .. } if precondition.resource_version.is_some()
    )
}

/// Executes `steps` while the cached objects of `stale` kinds are outdated, so that every write to
/// them conflicts. Returns the reasons of the steps that succeed.
pub(crate) fn executed(steps: &[Step], stale: &[Kind]) -> Vec<Reason> {
    let mut executor = Executor::new(steps.to_vec());
    let mut reasons = Vec::new();
    while let Some(request) = executor.next_request() {
        if stale.contains(&request.target().kind) {
            executor.handle_response(Err(failure(
                ErrorKind::Conflict,
                "the object has been modified",
            )));
        } else {
            reasons.extend(executor.step().map(|step| step.reason));
            executor.handle_response(Ok(json!({})));
        }
    }
    reasons
}

/// Asserts that a step for `reason` is executed only if the cached object of `kind` is current.
#[track_caller]
pub(crate) fn assert_requires_current(kind: Kind, steps: &[Step], reason: Reason) {
    let (current, stale) = (executed(steps, &[]), executed(steps, &[kind]));
    assert!(current.contains(&reason), "no {reason:?} in {current:?}");
    assert!(!stale.contains(&reason), "{stale:?} from a stale {kind:?}");
}
