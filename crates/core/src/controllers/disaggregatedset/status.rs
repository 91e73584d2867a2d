//! Plans the status writes of a DisaggregatedSet and its scalers.
//!
//! A status is written only if it changed. A failed write in a slice does not prevent that.

use jiff::Timestamp;
use lws_api::disaggregatedset::DisaggregatedSetStatus;

use super::plan::{DsPlan, StatusInput};
use super::snapshot::Snapshot;
use super::{events, status_builder};
use crate::controllers::disruption;
use crate::model::{Kind, Target};
use crate::plan::outcome::{ErrorKind, Outcome};
use crate::plan::{Intent, OnError, Precondition, Purpose, Reason, Step};
use crate::status::conditions::{ConditionDetail, REPLICA_FAILURE, find_true};
use crate::status::patch::{ds_status_patch, scaler_status_patch};
use crate::status::template_check;

/// Returns the status patches that follow the execution of `plan`, scalers first.
pub fn plan_status(
    snapshot: &Snapshot,
    plan: &DsPlan,
    outcome: &Outcome,
    now: Timestamp,
) -> Vec<Step> {
    let Some(status_input) = &plan.status_input else {
        return Vec::new();
    };
    if status_input.awaits_scalers && outcome.failure.is_none() {
        return Vec::new();
    }
    let failure = failure(snapshot, plan, status_input, outcome);
    let mut steps: Vec<Step> = scaler_status_steps(snapshot, status_input, now).collect();
    let rejection = template_check::DryRunResult::new(&plan.plan.steps, outcome)
        .rejection(status_input.rejection.as_ref());
    let dry_run = template_check::Report::new(&snapshot.target.revision, rejection, None);
    let status = DisaggregatedSetStatus {
        dry_run_failure: dry_run.failure,
        ..status_builder::ds_status(
            snapshot,
            &status_input.desired,
            failure,
            dry_run.stalled,
            now,
        )
    };
    let precondition = match patched_version(plan, outcome) {
        Some(version) => Precondition::unchanged_since(&snapshot.ds.meta, version.into()),
        None => Precondition::unchanged(&snapshot.ds.meta),
    };
    steps.extend(ds_status_step(snapshot, precondition, status, now));
    steps
}

/// Returns the cause of the `ReplicaFailure` condition.
fn failure(
    snapshot: &Snapshot,
    plan: &DsPlan,
    status_input: &StatusInput,
    outcome: &Outcome,
) -> Option<ConditionDetail> {
    if let Some(conflict) = &status_input.name_conflict {
        return Some(ConditionDetail::new("FailedCreate", conflict));
    }
    if let Some(cause) = failed_write(snapshot, plan, outcome) {
        return Some(cause);
    }
    let invalid = status_input.invalid_children.as_ref()?;
    Some(ConditionDetail::new("InvalidChildren", invalid))
}

/// Explains why the write of a child or scaler failed.
fn failed_write(snapshot: &Snapshot, plan: &DsPlan, outcome: &Outcome) -> Option<ConditionDetail> {
    let failure = outcome.failure.as_ref()?;
    let intent = &outcome.first_failed(&plan.plan.steps)?.intent;
    // The groups do not depend on the history, so this failure must not show in the conditions that
    // deployment tools wait for.
    if intent.target().kind == Kind::ControllerRevision {
        return None;
    }
    let is_transient = matches!(failure.kind, ErrorKind::Unknown | ErrorKind::Throttled);
    let stored = find_true(&snapshot.ds.status.conditions, REPLICA_FAILURE);
    // The message of a transient error can differ on each retry, and each status write would
    // trigger the next retry.
    if is_transient && let Some(stored) = stored {
        return Some(ConditionDetail::new(&stored.reason, &stored.message));
    }
    let (reason, verb) = match intent {
        Intent::Create { .. } => ("FailedCreate", "create"),
        Intent::Patch { .. } if !is_transient => ("FailedUpdate", "update"),
        _ => return None,
    };
    let Target { kind, key } = intent.target();
    let message = format!(
        "Failed to {verb} {} {}: {}",
        kind.name(),
        key.name,
        failure.message
    );
    Some(ConditionDetail::new(reason, message))
}

fn scaler_status_steps<'a>(
    snapshot: &'a Snapshot,
    status_input: &'a StatusInput,
    now: Timestamp,
) -> impl Iterator<Item = Step> + 'a {
    status_input
        .scalers
        .usable()
        .filter_map(move |(leaf, scaler)| {
            let mut status = status_builder::scaler_status(snapshot, leaf, scaler, now);
            let event = scaler.unsupported.report(
                &**scaler,
                scaler.meta.generation,
                &mut status.conditions,
                now,
            );
            if status == scaler.status {
                return None;
            }
            // A concurrent write to /scale must not delay the status that the autoscaler reads.
            let precondition = Precondition::same_object(&scaler.meta);
            let target = Target::of(Kind::RoleScaler, &scaler.meta);
            let intent = Intent::patch_status(target, precondition, scaler_status_patch(&status));
            let step = Step::new(Reason::StatusDiffers, intent)
                .events_on_success(event)
                .on_error(OnError::Continue);
            Some(step)
        })
}

/// Returns the `resourceVersion` of the DisaggregatedSet if this reconcile patched its annotations.
fn patched_version<'a>(plan: &'a DsPlan, outcome: &'a Outcome) -> Option<&'a str> {
    let (_, result) = outcome
        .results_of(&plan.plan.steps)
        .find(|(step, _)| step.purpose == Some(Purpose::DsAnnotations))?;
    result.resource_version()
}

fn ds_status_step(
    snapshot: &Snapshot,
    precondition: Precondition,
    mut status: DisaggregatedSetStatus,
    now: Timestamp,
) -> Option<Step> {
    let ds = &*snapshot.ds;
    let event = ds
        .unsupported
        .report(ds, ds.meta.generation, &mut status.conditions, now);
    let ignored_policy =
        disruption::update_condition(snapshot.budgets.as_ref(), &mut status.conditions, now);
    if status == ds.status {
        return None;
    }
    let target = Target::of(Kind::DisaggregatedSet, &ds.meta);
    let intent = Intent::patch_status(target, precondition, ds_status_patch(&status));
    let step = Step::new(Reason::StatusDiffers, intent)
        .events_on_success(ignored_policy)
        .events_on_success(event)
        .events_on_success(events::deadline_exceeded(ds, &status));
    Some(step)
}
