//! Plans the status update of a LeaderWorkerSet (LWS) and the cleanup after a rollout.
//!
//! A changed status is written even if an earlier write failed, so that it never goes stale.
//! Cleanup requires a reconcile without failures.

pub(super) mod causes;
mod delayed_recreation;
mod ever_available_revisions;
mod failing_pods;
pub(super) mod failing_revisions;
pub(super) mod health;
mod invalid_template;
mod results;
pub(super) mod summary;
mod surge_evictions;
pub(super) mod unready_workers;
mod unschedulable;
pub(super) mod update;

use std::collections::BTreeSet;
use std::time::Duration;

use jiff::Timestamp;
use lws_api::names::label;
use lws_api::progress::RolloutProgress;
use lws_model::state::{RestartCounts, is_lws_paused, recent_failures};
use lws_model::{Deployment, Kind, Lws, Revision, StatefulSet, Target, Timers, wire};
use lws_plan::events::{Action, Event};
use lws_plan::outcome::Outcome;
use lws_plan::ownership::check_owner;
use lws_plan::{FailedWrite, Intent, Precondition, Purpose, Reason, Step, WriteId};
use lws_policies::disruption::budget;
use lws_resources::stored_revisions::by_key;
use lws_status::conditions::surge_eviction_wait_event;
use lws_status::patch::replace_status;
use lws_status::record::{Stall, last_two, since};
use lws_status::{history, template_check, unsupported};
use serde::Deserialize;
use serde_json::Value;

use self::causes::Causes;
use self::invalid_template::InvalidTemplate;
use self::results::{WorkloadResult, WriteResults};
use self::summary::StatusSummary;
use self::update::{StatusUpdate, build_status};
use super::leader_workload::{Applied, LeaderWorkload, TemplateHashes, workload_kind};
use super::output::{GroupStatusInput, LwsPlan, LwsStatusInput};
use super::snapshot::{LwsSnapshot, ReportedWrite};
use super::steps::write_restart_counts;
use super::template::selection::TemplateSource;
use super::{events, hash, ordinal, stop};

/// The writes that conclude a reconcile.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct StatusPlan {
    /// The status patch, then updates of the revision history and the restart counts.
    pub steps: Vec<Step>,
    /// The last apply of the leader workload, if its result is known.
    pub applied: Option<Applied>,
    /// The next [`LwsSnapshot::settled_templates`] (the template hashes after a successful write),
    /// or `None` if they are unchanged.
    pub settled_templates: Option<TemplateHashes>,
    /// The failed write that the status reports, if any.
    pub reported_write: Option<ReportedWrite>,
    /// The delay until the status changes although no object does.
    pub requeue_after: Option<Duration>,
}

/// Plans the status update and cleanup from the `outcome` of executing `plan`.
pub fn plan_status(
    snapshot: &LwsSnapshot,
    plan: &LwsPlan,
    outcome: &Outcome,
    now: Timestamp,
) -> StatusPlan {
    let timers = &Timers::new(now);
    let Some(status_input) = &plan.status_input else {
        return StatusPlan::default();
    };
    let (lws, key) = (&*snapshot.lws, status_input.revision_key.as_str());
    let results = WriteResults::new(lws, &plan.plan, outcome);
    let response = results.workload.response();

    // Summarize the groups, then add the reasons why they do not match the spec.
    let mut counted = summarize(snapshot, status_input, response, timers);
    counted.causes = Causes::find(snapshot, key, timers);
    counted.unschedulable = unschedulable::describe(snapshot, key, &counted.causes);
    let mut summary = surge_evictions::summarize(counted, snapshot, status_input, timers);
    if status_input.awaits_surge_eviction() {
        summary.await_surge_eviction();
    }
    summary.is_paused = is_lws_paused(&lws.meta);
    summary.is_update_done &= plan.rejection.is_none()
        && !status_input.has_old_template()
        && !matches!(
            status_input.template,
            TemplateSource::PreviousBecauseRejected { .. }
        );
    let stored_failure = lws.status.dry_run_failure.as_ref();
    let dry_run = results
        .dry_run
        .report(key, stored_failure, plan.rejection.as_ref(), timers);
    let is_rejected = dry_run.rejection.is_some();
    summary.dry_run_failure = dry_run.failure;
    if is_rejected {
        summary.stalled = dry_run.rejection.map(Stall::Rejected);
    } else {
        summary.progress = track_progress(snapshot, status_input, &summary, timers);
    }
    let mut failed_writes = Vec::new();
    if !is_rejected && let Some(write) = results.dry_run.failed_write(lws, key) {
        failed_writes.push(write);
    }
    failed_writes.extend_from_slice(&results.failed_writes);
    let (applied, settled_templates) =
        last_applied(snapshot, status_input, results.workload, timers.now);
    failed_writes.extend(mutated_write_failure(lws, applied.as_ref()));
    let reported_write = health::write_to_report(snapshot, &failed_writes);
    health::diagnose(
        &mut summary,
        snapshot,
        key,
        &failed_writes,
        reported_write.as_ref(),
    );
    if summary.stalled.is_none() {
        let missed = summary.missed_deadline(lws, timers);
        summary.stalled = missed.map(|it| Stall::DeadlineExceeded(it.message));
    }

    // Advance `observedGeneration` for a rejected template too, because Helm and Flux ignore
    // `Stalled` until the generation has been observed.
    let invalid = InvalidTemplate::find(snapshot, &summary, &results, reported_write.as_ref());
    let is_observed = results.succeeded || is_rejected || invalid.is_some();
    let mut update = desired_status(
        snapshot,
        status_input,
        &results,
        &summary,
        is_observed,
        timers,
    );
    if let Some(invalid) = invalid {
        update.event = None;
        let warning = invalid.report(lws, &mut update.status.conditions, timers.now);
        update.other_events.extend(warning);
    }
    let writes_status = update.status != lws.status;
    let is_applied = results.succeeded && !is_rejected;
    let is_update_done = results.succeeded && summary.is_update_done;

    let mut steps = Vec::new();
    if writes_status {
        steps.push(write_status(snapshot, results.lws_version, update));
    }
    if is_applied {
        steps.extend(promote_revision(snapshot, key));
    }
    if is_update_done && can_delete_old_revisions(snapshot, status_input, response) {
        let obsolete = obsolete_revisions(snapshot, status_input);
        // Check that the cached LWS is current before deleting revisions, because the user may just
        // have rolled back to one. A status patch already makes that check.
        if !obsolete.is_empty() && !writes_status {
            steps.push(check_owner(Kind::LeaderWorkerSet, &lws.meta));
        }
        steps.extend(obsolete.into_iter().map(history::delete));
    }
    // Prune the restart counts only if the status is not written, because the status write would
    // make this patch conflict. A status write triggers another reconcile, which can prune them.
    if is_update_done && !writes_status {
        steps.extend(prune_restart_counts(snapshot, status_input));
    }
    StatusPlan {
        steps,
        applied,
        settled_templates,
        reported_write,
        requeue_after: timers.requeue_after(),
    }
}

/// Counts the groups. `response` is the leader workload as this reconcile wrote it, which is newer
/// than the snapshot.
fn summarize(
    snapshot: &LwsSnapshot,
    status_input: &LwsStatusInput,
    response: Option<&Value>,
    timers: &Timers,
) -> StatusSummary {
    match &status_input.group_input {
        GroupStatusInput::Ordinal(input) => {
            let replicas = response.map_or(input.replicas, replicas);
            ordinal::status::summarize_groups(&input.groups, input.limits, replicas)
        }
        GroupStatusInput::Hash(input) => {
            let written = response.and_then(deployment);
            hash::status::summarize(snapshot, input, &status_input.revision_key, written, timers)
        }
    }
}

/// Returns the next `status.rolloutProgress`. Returns `None` without `progressDeadlineSeconds`, and
/// while an incomplete rollout is paused, so that resuming restarts the deadline.
fn track_progress(
    snapshot: &LwsSnapshot,
    status_input: &LwsStatusInput,
    summary: &StatusSummary,
    timers: &Timers,
) -> Option<RolloutProgress> {
    let (lws, key) = (&snapshot.lws, &status_input.revision_key);
    let deadline = lws.spec.progress_deadline_seconds?;
    // Do not start the progress deadline while the rollout waits for an eviction. If the previous
    // rollout completed, keep its `status.rolloutProgress`, in case the user undoes the template
    // change.
    if status_input.awaits_surge_eviction() {
        let previous = lws.status.rollout_progress.clone();
        return previous.filter(|it| it.last_progress_time.is_none());
    }
    let mut rollout = match &status_input.group_input {
        GroupStatusInput::Ordinal(input) => ordinal::status::observed_rollout(snapshot, input, key),
        GroupStatusInput::Hash(_) => hash::status::observed_rollout(snapshot, summary, key, timers),
    };
    rollout.is_complete |= summary.relies_on_surge_group;
    rollout.is_complete &= !status_input.has_old_template();
    rollout.old_failed_at = snapshot.outage_since(key);
    let stored = stop::stored_progress(lws, key);
    let progress = rollout.track(stored.as_ref(), Some(deadline), timers.now)?;
    if summary.is_paused && progress.last_progress_time.is_some() {
        return None;
    }
    Some(progress)
}

/// Returns the complete status: `summary`, the recent failures and the conditions of each feature.
fn desired_status(
    snapshot: &LwsSnapshot,
    status_input: &LwsStatusInput,
    results: &WriteResults<'_>,
    summary: &StatusSummary,
    is_observed: bool,
    timers: &Timers,
) -> StatusUpdate {
    let lws = &*snapshot.lws;
    let mut update = build_status(lws, summary, is_observed, timers);
    update.status.ever_available_revisions =
        ever_available_revisions::list(snapshot, &status_input.revision_key, timers);
    update.status.record.unscheduled_time = since(
        snapshot.starts.lacks_released_capacity,
        lws.status.record.unscheduled_time.as_ref(),
        timers.now,
    );
    // The child of a DisaggregatedSet has no rollout of its own. At 0 replicas, even the rollout of
    // a broken revision is done, and an undo must not return to that revision.
    // Test: `revision_is_not_finished_without_a_ready_group`.
    let has_served = update
        .status
        .ever_available_revisions
        .contains(&status_input.revision_key);
    let is_finished =
        summary.is_update_done && summary.ready > 0 && has_served && lws.meta.ds_key().is_none();
    update.status.record.finished_revisions = last_two(
        is_finished.then_some(&status_input.revision_key),
        &lws.status.record.finished_revisions,
    );
    update.status.serves_with_unready_workers = snapshot.serves_with_unready_workers;
    update.status.recent_failures =
        recent_failures::merge(&update.status.recent_failures, &snapshot.failures);
    update.status.failing_revisions = snapshot.starts.failing_revisions(
        lws,
        &status_input.revision_key,
        &update.status.recent_failures,
        timers,
    );
    update
        .status
        .unreplaced_groups
        .clone_from(&status_input.unreplaced_groups);
    let conditions = &mut update.status.conditions;
    health::set_conditions(conditions, snapshot, summary, timers.now);
    let rejection = template_check::warning(lws, &lws.status.conditions, conditions);
    let scheduling_event = match &status_input.scheduling {
        Some(input) => {
            input.update_condition(lws, &results.gang_prerequisites, conditions, timers.now)
        }
        None => None,
    };
    let ignored_policy = budget::update_condition(snapshot.pdbs.as_ref(), conditions, timers.now);
    let node_lost = snapshot.node_loss.report(lws, conditions, timers.now);
    let stuck = snapshot.stuck_pods.report(lws, conditions, timers);
    let delayed = delayed_recreation::report(lws, &snapshot.leaders, conditions, timers.now);
    let surge_eviction = surge_evictions::report(lws, summary, conditions, timers.now);
    let unsupported = unsupported::report(
        &lws.unsupported,
        lws,
        lws.meta.generation,
        conditions,
        timers.now,
    );
    update.other_events.extend(rejection);
    update.other_events.extend(surge_eviction_wait_event(
        lws,
        &lws.status.conditions,
        conditions,
    ));
    update.other_events.extend(scheduling_event);
    update.other_events.extend(unsupported);
    update.other_events.extend(ignored_policy);
    update.other_events.extend(node_lost);
    update.other_events.extend(stuck);
    update.other_events.extend(delayed);
    update.other_events.extend(surge_eviction);
    let status = &mut update.status;
    let failing = failing_pods::report(
        snapshot,
        summary,
        &status_input.revision_key,
        status,
        timers,
    );
    let failed = failing_pods::new_failure_events(lws, &status.recent_failures);
    let facts = health::facts(snapshot, summary, status);
    status.state = facts.report(&mut status.conditions, lws.meta.generation, timers.now);
    update.other_events.extend(failed);
    update.other_events.extend(failing);
    update
}

/// Builds the status patch with its events. If this reconcile has already patched the LWS,
/// `version` is the resulting resource version, which replaces the cached one as the precondition.
fn write_status(snapshot: &LwsSnapshot, version: Option<&str>, update: StatusUpdate) -> Step {
    let lws = &*snapshot.lws;
    let precondition = match version {
        Some(version) => Precondition::unchanged_since(&lws.meta, version.into()),
        None => Precondition::unchanged(&lws.meta),
    };
    let target = Target::of(Kind::LeaderWorkerSet, &lws.meta);
    let patch = replace_status(&lws.status, &update.status);
    let intent = Intent::patch_status(target, precondition, patch);
    let transition = update
        .event
        .map(|(reason, message)| Event::normal(lws, reason, Action::Update, message));
    Step::new(Reason::StatusDiffers, intent)
        .events_on_success(transition)
        .events_on_success(update.other_events)
        .events_on_success(health::pod_failure_event(snapshot))
}

/// Returns whether old revisions can be deleted, because Kubernetes can no longer create a leader
/// from an old template.
///
/// A StatefulSet creates pods below its partition from `status.currentRevision`, which lags behind
/// the last leader update. Such a leader would get no workers if its LWS revision were already
/// deleted.
fn can_delete_old_revisions(
    snapshot: &LwsSnapshot,
    status_input: &LwsStatusInput,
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
fn promote_revision(snapshot: &LwsSnapshot, revision_key: &str) -> Option<Step> {
    let (revisions, lws) = (&snapshot.revisions, &snapshot.lws.meta);
    let current = by_key(revisions, &lws.uid, revision_key)?;
    history::promote(revisions, current, lws)
}

/// Returns the unused revisions beyond `revisionHistoryLimit`.
fn obsolete_revisions<'a>(
    snapshot: &'a LwsSnapshot,
    status_input: &LwsStatusInput,
) -> Vec<&'a Revision> {
    let lws = &snapshot.lws;
    let mut in_use: BTreeSet<&str> = snapshot
        .leaders
        .iter()
        .filter(|leader| !leader.meta.is_terminating())
        .map(|leader| leader.meta.label(label::REVISION))
        .collect();
    in_use.insert(&status_input.revision_key);
    let limit = lws.spec.revision_history_limit;
    history::obsolete(
        &snapshot.revisions,
        &lws.meta.uid,
        limit,
        &lws.status.record,
        |revision| in_use.contains(revision.key()),
    )
}

/// Drops the restart counts of old revisions.
fn prune_restart_counts(snapshot: &LwsSnapshot, status_input: &LwsStatusInput) -> Option<Step> {
    let mut counts = RestartCounts::read(&snapshot.lws.meta).ok()?;
    if !counts.keep_revision(&status_input.revision_key) {
        return None;
    }
    Some(write_restart_counts(
        &snapshot.lws.meta,
        &counts,
        Reason::CountsObsolete,
    ))
}

fn replicas(leader_sts: &Value) -> i32 {
    leader_sts
        .pointer("/status/replicas")
        .and_then(Value::as_i64)
        .and_then(|replicas| i32::try_from(replicas).ok())
        .unwrap_or(0)
}

/// Returns the record of the last server-side apply, which lets the next reconcile skip an
/// identical apply. Also returns the template hashes if this reconcile wrote the workload.
///
/// A write without a response may still have succeeded. The record is then dropped, so that the
/// next reconcile applies again.
fn last_applied(
    snapshot: &LwsSnapshot,
    status_input: &LwsStatusInput,
    result: WorkloadResult<'_>,
    now: Timestamp,
) -> (Option<Applied>, Option<TemplateHashes>) {
    let Some(write) = &status_input.workload else {
        return (snapshot.applied.clone(), None);
    };
    let WorkloadResult::Written(response) = result else {
        return (None, None);
    };
    let record = |stored: LeaderWorkload<'_>| write.record(stored, response, now);
    let recorded = match status_input.group_input {
        GroupStatusInput::Ordinal(_) => stateful_set(response).map(|sts| record((&sts).into())),
        GroupStatusInput::Hash(_) => deployment(response).map(|found| record((&found).into())),
    };
    recorded.unzip()
}

/// If an admission webhook altered the last write of the leader StatefulSet or Deployment, returns
/// that as a failed write.
fn mutated_write_failure(lws: &Lws, applied: Option<&Applied>) -> Option<FailedWrite> {
    let mutated_field = applied?.mutated_field.as_ref()?;
    let kind = workload_kind(lws);
    Some(FailedWrite {
        id: WriteId {
            purpose: Purpose::LeaderWorkload,
            target: Target::of(kind, &lws.meta),
            is_create: false,
        },
        event: events::leaders_not_updated(lws, kind),
        error: mutated_field.message.clone(),
        denial: None,
    })
}

fn stateful_set(response: &Value) -> Option<StatefulSet> {
    wire::WireStatefulSet::deserialize(response)
        .ok()
        .map(Into::into)
}

fn deployment(response: &Value) -> Option<Deployment> {
    wire::WireDeployment::deserialize(response)
        .ok()
        .map(Into::into)
}
