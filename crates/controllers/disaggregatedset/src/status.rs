//! Plans the status writes of a DisaggregatedSet and its scalers.
//!
//! A status is written only if it changed. It is written even if another write for a slice has
//! failed.

mod conditions;
mod failure;
mod scaler;
mod slices;

use jiff::Timestamp;
use lws_api::disaggregatedset::{DisaggregatedSetStatus, ReplicaStatus};
use lws_api::record::StatusRecord;
use lws_model::{Kind, Target, Timers};
use lws_plan::outcome::Outcome;
use lws_plan::{Intent, Plan, Precondition, Purpose, Reason, Step};
use lws_policies::disruption::budget;
use lws_status::conditions::{ConditionDetail, surge_eviction_wait_event};
use lws_status::patch::replace_status;
use lws_status::record::Stall;
use lws_status::{template_check, unsupported};

use self::conditions::{Advice, DsHealth};
use super::output::DsPlan;
use super::snapshot::DsSnapshot;
use super::targets::DesiredRole;
use super::{canary, events, replicas};

/// Returns the status patches that follow the execution of `plan`, scalers first.
pub fn plan_status(
    snapshot: &DsSnapshot,
    plan: &DsPlan,
    outcome: &Outcome,
    now: Timestamp,
) -> Plan {
    let timers = Timers::new(now);
    Plan {
        steps: status_steps(snapshot, plan, outcome, &timers),
        requeue_after: timers.requeue_after(),
        ..Plan::default()
    }
}

fn status_steps(
    snapshot: &DsSnapshot,
    plan: &DsPlan,
    outcome: &Outcome,
    timers: &Timers,
) -> Vec<Step> {
    let Some(status_input) = &plan.status_input else {
        return Vec::new();
    };
    // Skip the update until the new scalers are in the cache. Otherwise the status would briefly
    // report their roles' replicas as unknown.
    if status_input.awaits_scalers && outcome.failure.is_none() {
        return Vec::new();
    }
    let mut steps = Vec::new();
    for (unit, scaler) in status_input.scalers.usable() {
        steps.extend(scaler::status_step(snapshot, unit, scaler, timers));
    }

    let failure = failure::replica_failure(snapshot, plan, status_input, outcome);
    let dry_run = template_check::DryRunResult::new(&plan.plan.steps, outcome).report(
        &snapshot.target.revision,
        snapshot.ds.status.dry_run_failure.as_ref(),
        status_input.rejection.as_ref(),
        timers,
    );
    let status = DisaggregatedSetStatus {
        dry_run_failure: dry_run.failure,
        waiting_slices: status_input.waiting_slices.clone(),
        ..ds_status(
            snapshot,
            &status_input.desired,
            failure,
            dry_run.rejection.map(Stall::Rejected),
            Advice {
                remedy: status_input.remedy.as_deref(),
                kept_slice: status_input.kept_slice,
            },
            timers,
        )
    };
    let precondition = match patched_version(plan, outcome) {
        Some(version) => Precondition::unchanged_since(&snapshot.ds.meta, version.into()),
        None => Precondition::unchanged(&snapshot.ds.meta),
    };
    steps.extend(ds_status_step(snapshot, precondition, status, timers));
    steps
}

/// Computes the status of the DisaggregatedSet.
///
/// - `failure` explains why this reconcile could not write a child or scaler.
/// - `stalled` explains why the rollout cannot start.
fn ds_status(
    snapshot: &DsSnapshot,
    desired: &[DesiredRole],
    failure: Option<ConditionDetail>,
    stalled: Option<Stall>,
    advice: Advice<'_>,
    timers: &Timers,
) -> DisaggregatedSetStatus {
    let generation = snapshot.ds.meta.generation;
    let role_statuses = replicas::role_statuses(snapshot, desired, timers);
    let roles = || role_statuses.iter().map(|role| &role.total);
    let sum = |count: fn(&ReplicaStatus) -> i32| roles().map(count).fold(0, i32::saturating_add);
    let slices = slices::count(snapshot);
    let mut status = DisaggregatedSetStatus {
        observed_generation: generation,
        target_revision: snapshot.target.revision.clone(),
        updated_slices: slices.updated,
        updating_slices: slices.updating,
        canary: canary::status(snapshot),
        state: String::new(),
        desired_replicas: sum(|role| role.desired_replicas.unwrap_or(0)),
        ready_replicas: sum(|role| role.ready_replicas),
        updated_replicas: sum(|role| role.updated_replicas),
        role_summary: roles().map(summarize).collect::<Vec<_>>().join(","),
        role_statuses,
        rollout_progress: None,
        dry_run_failure: None,
        waiting_slices: Vec::new(),
        avoided_nodes: snapshot.ds.status.avoided_nodes.clone(),
        node_failures: snapshot.ds.status.node_failures.clone(),
        record: StatusRecord::default(),
        conditions: Vec::new(),
    };
    let entries = status.entries();
    let health = DsHealth::assess(
        snapshot, &entries, desired, failure, stalled, advice, timers,
    );
    status.conditions = conditions::conditions(snapshot, &entries, &health, timers.now);
    status.state = conditions::report_state(
        snapshot,
        &entries,
        advice.remedy,
        &mut status.conditions,
        timers,
    );
    status.record = health.record(snapshot, timers);
    status.rollout_progress = health.progress;
    status
}

/// Formats a role as `<name>=<ready>/<desired>`.
fn summarize(role: &ReplicaStatus) -> String {
    let desired = role
        .desired_replicas
        .map_or("?".to_owned(), |count| count.to_string());
    format!("{}={}/{desired}", role.name, role.ready_replicas)
}

/// Returns the `resourceVersion` of the DisaggregatedSet if this reconcile patched its annotations.
fn patched_version<'a>(plan: &'a DsPlan, outcome: &'a Outcome) -> Option<&'a str> {
    let (_, result) = outcome
        .results_of(&plan.plan.steps)
        .find(|(step, _)| step.purpose == Some(Purpose::DsAnnotations))?;
    result.resource_version()
}

fn ds_status_step(
    snapshot: &DsSnapshot,
    precondition: Precondition,
    mut status: DisaggregatedSetStatus,
    timers: &Timers,
) -> Option<Step> {
    let ds = &*snapshot.ds;
    let event = unsupported::report(
        &ds.unsupported,
        ds,
        ds.meta.generation,
        &mut status.conditions,
        timers.now,
    );
    let ignored_policy =
        budget::update_condition(snapshot.pdbs.as_ref(), &mut status.conditions, timers.now);
    if status == ds.status {
        return None;
    }
    let rejection = template_check::warning(ds, &ds.status.conditions, &status.conditions);
    let target = Target::of(Kind::DisaggregatedSet, &ds.meta);
    let intent = Intent::patch_status(target, precondition, replace_status(&ds.status, &status));
    let step = Step::new(Reason::StatusDiffers, intent)
        .events_on_success(ignored_policy)
        .events_on_success(event)
        .events_on_success(rejection)
        .events_on_success(surge_eviction_wait_event(
            ds,
            &ds.status.conditions,
            &status.conditions,
        ))
        .events_on_success(events::problems(ds, &status))
        .events_on_success(events::deadline_exceeded(ds, &status));
    Some(step)
}

#[cfg(test)]
mod tests;
