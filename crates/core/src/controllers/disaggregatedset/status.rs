//! Plans the status writes of a DisaggregatedSet and its scalers.
//!
//! A status is written only if it changed, and also after a failed write in a slice.

use jiff::Timestamp;

use super::plan::{Basis, SetPlan};
use super::snapshot::Snapshot;
use super::status_builder;
use crate::model::{Kind, Target};
use crate::plan::conditions::{Cause, REPLICA_FAILURE, find_true};
use crate::plan::events::Action;
use crate::plan::outcome::{ErrorKind, Outcome};
use crate::plan::{IfFailed, Intent, Step, Subresource, Why};
use crate::resources::dry_run;
use crate::resources::status::{ds_status_patch, scaler_status_patch};

/// Returns the status patches that follow the execution of `plan`, scalers first.
pub fn report(snapshot: &Snapshot, plan: &SetPlan, outcome: &Outcome, now: Timestamp) -> Vec<Step> {
    let Some(basis) = &plan.basis else {
        return Vec::new();
    };
    if basis.awaits_scalers && outcome.failure.is_none() {
        return Vec::new();
    }
    let failure = failure(snapshot, plan, outcome).or_else(|| {
        Some(Cause::new(
            "InvalidChildren",
            basis.invalid_children.as_ref()?,
        ))
    });
    let mut steps: Vec<Step> = write_scalers(snapshot, basis, now).collect();
    let rejection = dry_run::rejection(basis.rejection.as_deref(), &plan.plan.steps, outcome);
    let stalled = rejection.map(|message| Cause::new(dry_run::TEMPLATE_REJECTED, message));
    steps.extend(write_set(snapshot, basis, outcome, failure, stalled, now));
    steps
}

/// Explains why a child or scaler could not be created or updated.
fn failure(snapshot: &Snapshot, plan: &SetPlan, outcome: &Outcome) -> Option<Cause> {
    let mut notices = plan.plan.notices.iter();
    if let Some(conflict) = notices.find(|notice| notice.action == Action::Conflict) {
        return Some(Cause::new("FailedCreate", &conflict.note));
    }
    let failure = outcome.failure.as_ref()?;
    let intent = &plan.plan.steps.get(outcome.failed_at?)?.intent;
    let is_transient = matches!(failure.class, ErrorKind::Unknown | ErrorKind::Throttled);
    let stored = find_true(&snapshot.set.status.conditions, REPLICA_FAILURE);
    // The message of a transient error can differ on each retry, and each status write would
    // trigger the next retry.
    if let Some(stored) = stored.filter(|_| is_transient) {
        return Some(Cause::new(&stored.reason, &stored.message));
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
    Some(Cause::new(reason, message))
}

fn write_scalers<'a>(
    snapshot: &'a Snapshot,
    basis: &'a Basis,
    now: Timestamp,
) -> impl Iterator<Item = Step> + 'a {
    basis.scalers.usable().filter_map(move |(leaf, scaler)| {
        let mut status = status_builder::of_scaler(snapshot, leaf, scaler, now);
        let event = scaler.unsupported.report(
            &**scaler,
            scaler.meta.generation,
            &mut status.conditions,
            now,
        );
        if status == scaler.status {
            return None;
        }
        let intent = Intent::Patch {
            target: Target {
                kind: Kind::RoleScaler,
                key: scaler.key().clone(),
            },
            uid: scaler.meta.uid.clone(),
            // A concurrent write to /scale must not delay the status that the autoscaler reads.
            resource_version: None,
            subresource: Subresource::Status,
            body: scaler_status_patch(&status),
        };
        let mut step = Step::new(Why::StatusDiffers, intent).if_failed(IfFailed::Continue);
        step.on_success.extend(event);
        Some(step)
    })
}

fn write_set(
    snapshot: &Snapshot,
    basis: &Basis,
    outcome: &Outcome,
    failure: Option<Cause>,
    stalled: Option<Cause>,
    now: Timestamp,
) -> Option<Step> {
    let set = &*snapshot.set;
    let mut status = status_builder::decide(snapshot, &basis.wanted, failure, stalled, now);
    let event = set
        .unsupported
        .report(set, set.meta.generation, &mut status.conditions, now);
    if status == set.status {
        return None;
    }
    // This reconcile's own annotation patch changes the resourceVersion.
    let marked = basis
        .set_step
        .and_then(|step| outcome.responses.get(step)?.as_ref());
    let version = marked.and_then(|set| set.pointer("/metadata/resourceVersion")?.as_str());
    let intent = Intent::Patch {
        target: Target {
            kind: Kind::DisaggregatedSet,
            key: set.key().clone(),
        },
        uid: set.meta.uid.clone(),
        resource_version: Some(
            version.map_or_else(|| set.meta.resource_version.clone(), Into::into),
        ),
        subresource: Subresource::Status,
        body: ds_status_patch(&status),
    };
    let mut step = Step::new(Why::StatusDiffers, intent);
    step.on_success.extend(event);
    Some(step)
}
