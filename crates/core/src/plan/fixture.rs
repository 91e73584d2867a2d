//! Test helpers that the controllers share.

use super::{Intent, Step};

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
        step.intent,
        Intent::Delete {
            resource_version: Some(_),
            ..
        }
    )
}
