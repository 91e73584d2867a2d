//! Plans the status update of a LeaderWorkerSet and the cleanup after a rollout.
//!
//! A changed status is written even if an earlier write failed, so that it never goes stale.
//! Cleanup requires a reconcile without failures.

use jiff::Timestamp;
use serde::Deserialize;
use serde_json::Value;

use super::leader_workload::Workload;
use super::plan::{Basis, Counted, SetPlan};
use super::plan_builder::write_counts;
use super::snapshot::Snapshot;
use super::{Applied, hash, health, status_builder};
use crate::model::restart_counts::RestartCounts;
use crate::model::{Deployment, Kind, Revision, StatefulSet, Target, wire};
use crate::plan::conditions::Cause;
use crate::plan::events::{Action, Notice};
use crate::plan::outcome::Outcome;
use crate::plan::{Intent, Propagation, Step, Subresource, Why};
use crate::resources::dry_run;
use crate::resources::status::lws_status_patch;

/// The writes that conclude a reconcile.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Report {
    /// The status patch, then the removal of obsolete revisions and restart counts.
    pub steps: Vec<Step>,
    /// The last apply of the leader workload, if its result is known.
    pub applied: Option<Applied>,
}

/// Plans the status update and cleanup from the `outcome` of executing `plan`.
pub fn report(snapshot: &Snapshot, plan: &SetPlan, outcome: &Outcome, now: Timestamp) -> Report {
    let Some(basis) = &plan.basis else {
        return Report::default();
    };
    let answer = basis
        .workload
        .as_ref()
        .and_then(|workload| outcome.responses.get(workload.step?)?.as_ref());
    let is_clean = plan.plan.errors.is_empty() && outcome.is_complete();
    let mut state = match &basis.counted {
        Counted::Ordinal(counted) => {
            let replicas = answer.map_or(counted.replicas, replicas);
            status_builder::of_groups(&counted.groups, counted.budget, replicas)
        }
        Counted::Hash(counted) => hash::state(
            snapshot,
            counted,
            &basis.revision_key,
            answer.and_then(deployment),
        ),
    };
    let error = dry_run::server_error(&plan.plan.steps, outcome);
    let overdue = error
        .filter(|_| dry_run::is_overdue(&snapshot.lws.status.conditions, &basis.revision_key, now));
    let rejection = dry_run::rejection(
        plan.rejection.as_deref().or(overdue),
        &plan.plan.steps,
        outcome,
    );
    // Deployment tools read `Stalled` only for an observed generation.
    let is_observed = is_clean || rejection.is_some();
    state.is_update_done &= plan.rejection.is_none();
    if let Some(message) = rejection {
        state.stalled = Some(Cause::new(dry_run::TEMPLATE_REJECTED, message));
    }
    let error = error
        .map(|message| Notice::warning(&*snapshot.lws, "FailedUpdate", Action::Update, message));
    let notices = error
        .iter()
        .chain(&plan.plan.notices)
        .chain(&outcome.notices);
    health::diagnose(&mut state, snapshot, &basis.revision_key, notices);
    let mut decided = status_builder::decide(&snapshot.lws, &state, is_observed, now);
    let conditions = &mut decided.status.conditions;
    health::set_conditions(conditions, &state, snapshot.lws.meta.generation, now);
    let prepared = basis.prepared.as_ref();
    let fault = prepared.and_then(|of| of.tell(&snapshot.lws, outcome, conditions, now));
    let lws = &*snapshot.lws;
    let unsupported = lws
        .unsupported
        .report(lws, lws.meta.generation, conditions, now);
    let warnings = fault.into_iter().chain(unsupported).collect();
    let is_update_done = is_clean && state.is_update_done;
    let mut steps = Vec::from_iter(write_status(snapshot, basis, outcome, decided, warnings));
    if is_update_done {
        // A status write changes the resource version, so this patch would conflict. The reconcile
        // that the status write triggers prunes the counts instead.
        let counts = if steps.is_empty() {
            obsolete_counts(snapshot, basis)
        } else {
            None
        };
        if no_leader_is_made_of_an_old_template(snapshot, basis, answer) {
            steps.extend(obsolete_revisions(snapshot, basis));
        }
        steps.extend(counts);
    }
    Report {
        steps,
        applied: known(snapshot, plan, basis, outcome, answer),
    }
}

/// Returns the status patch with its events, or `None` if the status is unchanged.
fn write_status(
    snapshot: &Snapshot,
    basis: &Basis,
    outcome: &Outcome,
    decided: status_builder::Decided,
    warnings: Vec<Notice>,
) -> Option<Step> {
    let lws = &*snapshot.lws;
    if decided.status == lws.status {
        return None;
    }
    // If this reconcile patched the LWS, the cached resource version would conflict.
    let written = basis
        .set_step
        .and_then(|step| outcome.responses.get(step)?.as_ref());
    let version = written.and_then(|set| set.pointer("/metadata/resourceVersion")?.as_str());
    let intent = Intent::Patch {
        target: Target {
            kind: Kind::LeaderWorkerSet,
            key: lws.key().clone(),
        },
        uid: lws.meta.uid.clone(),
        resource_version: Some(
            version.map_or_else(|| lws.meta.resource_version.clone(), Into::into),
        ),
        subresource: Subresource::Status,
        body: lws_status_patch(&decided.status),
    };
    let mut step = Step::new(Why::StatusDiffers, intent);
    step.on_success.extend(
        decided
            .event
            .map(|(reason, text)| Notice::normal(lws, reason, Action::Update, text)),
    );
    step.on_success.extend(decided.warning);
    step.on_success.extend(warnings);
    step.on_success.extend(health::pod_failure_event(snapshot));
    Some(step)
}

/// Returns whether Kubernetes can no longer create a leader from an old template.
///
/// Below the partition, which the next edit may raise, a StatefulSet creates pods from its
/// `currentRevision`. That field lags behind the last leader update. A leader created from it would
/// get no workers if its LWS revision were already deleted.
fn no_leader_is_made_of_an_old_template(
    snapshot: &Snapshot,
    basis: &Basis,
    answer: Option<&Value>,
) -> bool {
    match basis.counted {
        Counted::Hash(_) => true,
        Counted::Ordinal(_) => match answer {
            Some(answer) => stateful_set(answer).is_some_and(|set| set.has_rolled()),
            None => snapshot
                .leader_set
                .as_ref()
                .is_some_and(|set| set.has_rolled()),
        },
    }
}

fn obsolete_revisions(snapshot: &Snapshot, basis: &Basis) -> impl Iterator<Item = Step> {
    let set = &snapshot.lws.meta.uid;
    let obsolete = move |revision: &&Revision| {
        revision.meta.is_controlled_by(set) && revision.key() != basis.revision_key
    };
    snapshot
        .revisions
        .iter()
        .map(|revision| &**revision)
        .filter(obsolete)
        .map(|revision| {
            let target = Target {
                kind: Kind::ControllerRevision,
                key: revision.meta.key.clone(),
            };
            let intent = Intent::Delete {
                target,
                uid: revision.meta.uid.clone(),
                resource_version: None,
                propagation: Propagation::Background,
            };
            Step::new(Why::RevisionObsolete, intent)
        })
}

/// Drops the restart counts of old revisions.
fn obsolete_counts(snapshot: &Snapshot, basis: &Basis) -> Option<Step> {
    let mut counts = RestartCounts::of(&snapshot.lws).ok()?;
    counts
        .keep_revision(&basis.revision_key)
        .then(|| write_counts(&snapshot.lws, &counts, Why::CountsObsolete))
}

fn replicas(leader_set: &Value) -> i32 {
    let replicas = leader_set
        .pointer("/status/replicas")
        .and_then(Value::as_i64);
    replicas
        .and_then(|replicas| i32::try_from(replicas).ok())
        .unwrap_or(0)
}

/// Returns the apply record for the next reconcile.
///
/// A write without a response may still have succeeded. The record is then dropped, which makes the
/// next apply conditional on the cached resource version.
fn known(
    snapshot: &Snapshot,
    plan: &SetPlan,
    basis: &Basis,
    outcome: &Outcome,
    answer: Option<&Value>,
) -> Option<Applied> {
    let workload = basis.workload.as_ref();
    if workload.and_then(|workload| workload.step).is_none() {
        return snapshot.applied.clone();
    }
    answer
        .filter(|_| was_written(plan, basis, outcome))
        .and_then(|answer| applied(answer, basis))
}

/// Returns whether this reconcile wrote the workload. A create that finds an existing object also
/// yields a response, with possibly different content, but emits no success event.
fn was_written(plan: &SetPlan, basis: &Basis, outcome: &Outcome) -> bool {
    let workload = basis.workload.as_ref();
    let step = workload.and_then(|workload| plan.plan.steps.get(workload.step?));
    step.is_some_and(|step| {
        step.on_success
            .iter()
            .all(|notice| outcome.notices.contains(notice))
    })
}

fn applied(answer: &Value, basis: &Basis) -> Option<Applied> {
    let hash = basis.workload.as_ref()?.desired_hash;
    match basis.counted {
        Counted::Ordinal(_) => stateful_set(answer).map(|set| Workload::from(&set).applied(hash)),
        Counted::Hash(_) => {
            deployment(answer).map(|deployment| Workload::from(&deployment).applied(hash))
        }
    }
}

fn stateful_set(answer: &Value) -> Option<StatefulSet> {
    wire::StatefulSet::deserialize(answer).ok().map(Into::into)
}

fn deployment(answer: &Value) -> Option<Deployment> {
    wire::Deployment::deserialize(answer).ok().map(Into::into)
}
