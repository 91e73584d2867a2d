//! Explains why a reconcile could not create or change an object.

use lws_model::Target;
use lws_plan::Purpose;
use lws_plan::denial::without_usage;
use lws_plan::outcome::{ErrorKind, Outcome};
use lws_status::conditions::{ConditionDetail, REPLICA_FAILURE, find_true};

use crate::output::{DsPlan, DsStatusInput};
use crate::snapshot::DsSnapshot;

/// Returns the detail of the `ReplicaFailure` condition.
pub(super) fn replica_failure(
    snapshot: &DsSnapshot,
    plan: &DsPlan,
    status_input: &DsStatusInput,
    outcome: &Outcome,
) -> Option<ConditionDetail> {
    if let Some(conflict) = &status_input.name_conflict {
        return Some(ConditionDetail::new("FailedCreate", conflict));
    }
    if let Some(detail) = failed_write(snapshot, plan, outcome) {
        return Some(detail);
    }
    let invalid = status_input.invalid_children.as_ref()?;
    Some(ConditionDetail::new("InvalidChildren", invalid))
}

/// Explains why the write of a child or scaler failed.
fn failed_write(
    snapshot: &DsSnapshot,
    plan: &DsPlan,
    outcome: &Outcome,
) -> Option<ConditionDetail> {
    let failure = outcome.failure.as_ref()?;
    let step = outcome.first_failed(&plan.plan.steps)?;
    // Do not report a failed ControllerRevision write. The groups do not depend on it, and
    // deployment tools would treat the condition as a failed rollout.
    if step.purpose == Some(Purpose::DsHistory) {
        return None;
    }
    let is_transient = matches!(failure.kind, ErrorKind::Unknown | ErrorKind::Throttled);
    let stored = find_true(&snapshot.ds.status.conditions, REPLICA_FAILURE);
    // If the error is transient, keep the condition's existing message. The error text can change
    // on each retry, and each status write would trigger another reconcile at once.
    if is_transient && let Some(stored) = stored {
        return Some(ConditionDetail::new(&stored.reason, &stored.message));
    }
    let (reason, verb) = match step.purpose {
        Some(Purpose::DsCreate) => ("FailedCreate", "create"),
        // Report a failed update only if the error is not transient.
        Some(Purpose::DsUpdate | Purpose::DsAnnotations) if !is_transient => {
            ("FailedUpdate", "update")
        }
        _ => return None,
    };
    let Target { kind, key } = step.intent.target();
    let message = format!(
        "Failed to {verb} {} {}: {}",
        kind.name(),
        key.name,
        without_usage(&failure.message)
    );
    Some(ConditionDetail::new(reason, message))
}
