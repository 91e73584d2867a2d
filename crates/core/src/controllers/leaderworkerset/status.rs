//! Plans the status update of a LeaderWorkerSet (LWS) and the cleanup after a rollout.
//!
//! A changed status is written even if an earlier write failed, so that it never goes stale.
//! Cleanup requires a reconcile without failures.
//!
//! The *leader workload* is the StatefulSet or Deployment that runs the leader pods. A *revision
//! key* is the value of the `template-revision-hash` label.

use std::collections::BTreeSet;

use jiff::Timestamp;
use lws_api::names::label;
use serde::Deserialize;
use serde_json::Value;

use super::leader_workload::LeaderWorkload;
use super::plan::{GroupStatusInput, LwsPlan, StatusInput};
use super::plan_builder::{require_current_spec, write_restart_counts};
use super::snapshot::Snapshot;
use super::{Applied, hash, health, progress, revision, status_builder};
use crate::controllers::disruption;
use crate::model::restart_counts::RestartCounts;
use crate::model::{Deployment, Kind, Revision, StatefulSet, Target, recent_failures, wire};
use crate::plan::events::{Action, Event};
use crate::plan::outcome::Outcome;
use crate::plan::{Intent, Reason, Step, Subresource, history};
use crate::resources::dry_run;
use crate::resources::revision::canonical;
use crate::resources::status::lws_status_patch;

/// The writes that conclude a reconcile.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct StatusPlan {
    /// The status patch, then updates of the revision history and the restart counts.
    pub steps: Vec<Step>,
    /// The last apply of the leader workload, if its result is known.
    pub applied: Option<Applied>,
}

/// Plans the status update and cleanup from the `outcome` of executing `plan`.
pub fn plan_status(
    snapshot: &Snapshot,
    plan: &LwsPlan,
    outcome: &Outcome,
    now: Timestamp,
) -> StatusPlan {
    let Some(status_input) = &plan.status_input else {
        return StatusPlan::default();
    };
    let (lws, key) = (&*snapshot.lws, status_input.revision_key.as_str());
    let response = status_input
        .workload
        .as_ref()
        .and_then(|workload| outcome.responses.get(workload.step?)?.as_ref());
    let succeeded = plan.plan.errors.is_empty() && outcome.is_complete();
    let mut summary = match &status_input.group_input {
        GroupStatusInput::Ordinal(group_input) => {
            let replicas = response.map_or(group_input.replicas, replicas);
            status_builder::summarize_groups(&group_input.groups, group_input.limits, replicas)
        }
        GroupStatusInput::Hash(group_input) => hash::summarize(
            snapshot,
            group_input,
            key,
            response.and_then(deployment),
            now,
        ),
    };
    let verdict = dry_run::Verdict::new(&plan.plan.steps, outcome);
    let dry_run = verdict.lws_report(lws, key, plan.rejection.as_ref(), now);
    let is_rejected = dry_run.stalled.is_some();
    // Helm and Flux read `Stalled` only if `observedGeneration` is current.
    let is_observed = succeeded || is_rejected;
    let is_applied = succeeded && !is_rejected;
    summary.is_update_done &= plan.rejection.is_none();
    summary.dry_run_failure = dry_run.failure;
    if is_rejected {
        summary.stalled = dry_run.stalled;
    } else {
        summary.progress = progress::track(snapshot, status_input, &summary, now);
    }
    let mut failed_writes = Vec::from_iter(verdict.failed_write(lws, key));
    failed_writes.extend(health::failed_writes(&plan.plan, outcome));
    health::diagnose(&mut summary, snapshot, key, &failed_writes);
    if summary.stalled.is_none() {
        summary.stalled = summary.missed_deadline(lws, now);
    }
    let mut update = status_builder::build_status(lws, &summary, is_observed, now);
    update.status.recent_failures =
        recent_failures::merge(&update.status.recent_failures, &snapshot.failures);
    let conditions = &mut update.status.conditions;
    health::set_conditions(conditions, &summary, lws.meta.generation, now);
    let scheduling = status_input.scheduling.as_ref();
    let scheduling_event =
        scheduling.and_then(|input| input.update_condition(lws, outcome, conditions, now));
    let ignored_policy = disruption::update_condition(snapshot.budgets.as_ref(), conditions, now);
    let node_lost = snapshot.node_loss.report(lws, conditions, now);
    let unsupported = lws
        .unsupported
        .report(lws, lws.meta.generation, conditions, now);
    let warnings = [scheduling_event, unsupported, ignored_policy, node_lost];
    update.warnings.extend(warnings.into_iter().flatten());
    let is_update_done = succeeded && summary.is_update_done;
    let mut steps = Vec::from_iter(write_status(snapshot, status_input, outcome, update));
    let writes_status = !steps.is_empty();
    if is_applied {
        steps.extend(promote_revision(snapshot, key));
    }
    if is_update_done {
        // A status write changes the resource version, so this patch would conflict. The reconcile
        // that the status write triggers prunes the counts instead.
        let counts = prune_restart_counts(snapshot, status_input).filter(|_| !writes_status);
        if can_delete_old_revisions(snapshot, status_input, response) {
            let deletions = prune_revisions(snapshot, status_input);
            if !deletions.is_empty() && status_input.lws_patch_step.is_none() {
                require_current_spec(&mut steps, lws);
            }
            steps.extend(deletions);
        }
        steps.extend(counts);
    }
    StatusPlan {
        steps,
        applied: last_applied(snapshot, plan, status_input, outcome, response),
    }
}

/// Returns the status patch with its events, or `None` if the status is unchanged.
fn write_status(
    snapshot: &Snapshot,
    status_input: &StatusInput,
    outcome: &Outcome,
    update: status_builder::StatusUpdate,
) -> Option<Step> {
    let lws = &*snapshot.lws;
    if update.status == lws.status {
        return None;
    }
    // If this reconcile patched the LWS, the cached resource version would conflict.
    let written = status_input
        .lws_patch_step
        .and_then(|step| outcome.responses.get(step)?.as_ref());
    let version = written.and_then(|object| object.pointer("/metadata/resourceVersion")?.as_str());
    let intent = Intent::Patch {
        target: Target::new(Kind::LeaderWorkerSet, lws.key().clone()),
        uid: lws.meta.uid.clone(),
        resource_version: Some(
            version.map_or_else(|| lws.meta.resource_version.clone(), Into::into),
        ),
        subresource: Subresource::Status,
        body: lws_status_patch(&update.status),
    };
    let mut step = Step::new(Reason::StatusDiffers, intent);
    step.on_success.extend(
        update
            .event
            .map(|(reason, message)| Event::normal(lws, reason, Action::Update, message)),
    );
    step.on_success.extend(update.warnings);
    step.on_success.extend(health::pod_failure_event(snapshot));
    Some(step)
}

/// Returns whether Kubernetes can no longer create a leader from an old template.
///
/// Below the partition, which the next edit may raise, a StatefulSet creates pods from its
/// `currentRevision`. That field lags behind the last leader update. A leader created from it would
/// get no workers if its LWS revision were already deleted.
fn can_delete_old_revisions(
    snapshot: &Snapshot,
    status_input: &StatusInput,
    response: Option<&Value>,
) -> bool {
    if matches!(status_input.group_input, GroupStatusInput::Hash(_)) {
        return true;
    }
    match response {
        Some(response) => stateful_set(response).is_some_and(|sts| sts.is_rollout_complete()),
        None => snapshot
            .leader_sts
            .as_deref()
            .is_some_and(StatefulSet::is_rollout_complete),
    }
}

/// Gives the current revision the highest number and the current `kubernetes.io/change-cause`.
fn promote_revision(snapshot: &Snapshot, revision_key: &str) -> Option<Step> {
    let (revisions, lws) = (&snapshot.revisions, &snapshot.lws.meta);
    let current = revision::by_key(revisions, &lws.uid, revision_key)?;
    history::promote(revisions, current, lws).filter(|_| is_patchable(current))
}

/// Returns whether a patch leaves the immutable data of a revision unchanged. The API server
/// escapes `<`, `>` and `&` when it applies one, and version 0.1.0 of this controller stored them
/// unescaped.
fn is_patchable(revision: &Revision) -> bool {
    revision::records_placement(revision)
        || canonical(&revision.data).len() == revision.data.to_string().len()
}

/// Deletes the unused revisions beyond `revisionHistoryLimit`.
fn prune_revisions(snapshot: &Snapshot, status_input: &StatusInput) -> Vec<Step> {
    let lws = &snapshot.lws;
    let in_use: BTreeSet<&str> = snapshot
        .leaders
        .iter()
        .filter(|leader| !leader.meta.is_terminating())
        .map(|leader| leader.meta.label(label::REVISION))
        .chain([status_input.revision_key.as_str()])
        .collect();
    let limit = lws.spec.revision_history_limit;
    history::prune(&snapshot.revisions, &lws.meta.uid, limit, |revision| {
        in_use.contains(revision.key())
    })
}

/// Drops the restart counts of old revisions.
fn prune_restart_counts(snapshot: &Snapshot, status_input: &StatusInput) -> Option<Step> {
    let mut counts = RestartCounts::from_lws(&snapshot.lws).ok()?;
    counts
        .keep_revision(&status_input.revision_key)
        .then(|| write_restart_counts(&snapshot.lws, &counts, Reason::CountsObsolete))
}

fn replicas(leader_sts: &Value) -> i32 {
    let replicas = leader_sts
        .pointer("/status/replicas")
        .and_then(Value::as_i64);
    replicas
        .and_then(|replicas| i32::try_from(replicas).ok())
        .unwrap_or(0)
}

/// Returns the record of the last server-side apply, with which the next reconcile can skip an
/// identical one.
///
/// A write without a response may still have succeeded. The record is then dropped, which makes the
/// next apply conditional on the cached resource version.
fn last_applied(
    snapshot: &Snapshot,
    plan: &LwsPlan,
    status_input: &StatusInput,
    outcome: &Outcome,
    response: Option<&Value>,
) -> Option<Applied> {
    let workload = status_input.workload.as_ref();
    let Some(index) = workload.and_then(|workload| workload.step) else {
        return snapshot.applied.clone();
    };
    // A create that finds an existing object also yields a response, with possibly different
    // content, but emits no success event.
    let events = &plan.plan.steps.get(index)?.on_success;
    if !events.iter().all(|event| outcome.events.contains(event)) {
        return None;
    }
    let (response, hash) = (response?, workload?.desired_hash);
    Some(match status_input.group_input {
        GroupStatusInput::Ordinal(_) => {
            LeaderWorkload::from(&stateful_set(response)?).applied(hash)
        }
        GroupStatusInput::Hash(_) => LeaderWorkload::from(&deployment(response)?).applied(hash),
    })
}

fn stateful_set(response: &Value) -> Option<StatefulSet> {
    wire::StatefulSet::deserialize(response)
        .ok()
        .map(Into::into)
}

fn deployment(response: &Value) -> Option<Deployment> {
    wire::Deployment::deserialize(response).ok().map(Into::into)
}
