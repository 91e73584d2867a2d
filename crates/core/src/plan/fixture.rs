//! Test helpers that the controllers share.

use super::executor::Executor;
use super::outcome::{ErrorKind, Failure};
use super::{Intent, Reason, Step};
use crate::model::Kind;

/// Formats a step as `<verb> <kind> <name>`.
pub(crate) fn format_step(step: &Step) -> String {
    let verb = match &step.intent {
        Intent::Create { .. } => "create",
        Intent::Apply { .. } => "apply",
        Intent::Patch { .. } => "patch",
        Intent::DryRun { .. } => "dry-run",
        Intent::Verify { .. } => "verify",
        Intent::SetCondition { .. } => "condition",
        Intent::Delete { .. } => "delete",
    };
    let target = step.intent.target();
    format!("{verb} {} {}", target.kind.name(), target.key.name)
}

/// Returns whether `step` is a deletion that fails if the object has changed, as it has once the
/// garbage collector has orphaned it.
pub(crate) fn deletes_only_if_unchanged(step: &Step) -> bool {
    matches!(
        &step.intent,
        Intent::Delete { precondition, .. } if precondition.resource_version.is_some()
    )
}

/// Executes `steps` while the cached objects of `stale` kinds are outdated, so that every write to
/// them conflicts. Returns the reasons of the steps that succeed.
pub(crate) fn executed(steps: &[Step], stale: &[Kind]) -> Vec<Reason> {
    let mut executor = Executor::new(steps.to_vec());
    let mut reasons = Vec::new();
    while let Some(request) = executor.next_request() {
        if stale.contains(&request.target().kind) {
            executor.handle_response(Err(Failure {
                kind: ErrorKind::Conflict,
                message: "the object has been modified".to_owned(),
                retry_after: None,
            }));
        } else {
            reasons.extend(executor.step().map(|step| step.reason));
            executor.handle_response(Ok(serde_json::json!({})));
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
