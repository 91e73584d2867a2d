//! Responds to a failure: recreates the group, waits for its backoff, or stops recovery.
//!
//! The restart budget (`maxGroupRestarts`) and the backoff come from the current spec instead of
//! the group's revision, so edits apply without a rollout.

use std::time::Duration;

use jiff::Timestamp;
use lws_api::failure::FailureAction;
use lws_api::names::{annotation, label};

use super::failure::{FailureKind, PodFailure};
use super::{Group, backoff, requeue, restart_budget, steps};
use crate::model::Kind;
use crate::plan::events::Action;
use crate::plan::metadata_patch::MetadataPatch;
use crate::plan::ownership::check_owner;
use crate::plan::{Cause, Plan, PlanError, Reason, Step};

/// Adds the response to a failure to `plan`. Fails, adding nothing, if the stored restart counts
/// are malformed.
pub(super) fn respond(
    group: &Group<'_>,
    cause: Cause,
    action: FailureAction,
    now: Timestamp,
    plan: &mut Plan,
) -> Result<(), PlanError> {
    if action == FailureAction::FailGroup {
        plan.steps
            .extend(restart_budget::exhaust(group, Some(cause)));
        return Ok(());
    }
    let template = &group.lws.spec.leader_worker_template;
    if template.max_group_restarts.is_none() && template.restart_backoff.is_none() {
        plan.steps.push(recreate(group, cause, Reason::GroupFailed));
        return Ok(());
    }
    let mut counts = restart_budget::counts(group.lws, group.leader)?;
    let (revision, index) = (group.leader.meta.label(label::REVISION), group.index());
    let leader = &group.leader.meta.uid;
    // This leader's restart is already counted, but its deletion failed or was interrupted.
    if counts.is_charged(revision, index, leader) {
        plan.steps.push(recreate(group, cause, Reason::GroupFailed));
        return Ok(());
    }
    let count = counts.get(revision, index);
    let is_counted = action != FailureAction::RecreateGroupAndIgnoreMaxRestarts;
    if is_counted
        && template
            .max_group_restarts
            .is_some_and(|budget| count >= budget)
    {
        // Only a user can restart a stopped group, so the budget and the count must be current.
        plan.steps
            .push(check_owner(Kind::LeaderWorkerSet, &group.lws.meta));
        plan.steps
            .extend(restart_budget::exhaust(group, Some(cause)));
        return Ok(());
    }
    let wait = template.restart_backoff.as_ref().and_then(|settings| {
        backoff::remaining_backoff(settings, count, group.leader.meta.creation_timestamp, now)
    });
    if let Some(wait) = wait {
        plan.steps
            .extend(start_backoff(group, cause, count, wait, now));
        requeue(plan, wait);
        return Ok(());
    }
    // The count is stored before the deletion, so that a crash cannot cause an uncounted restart.
    if is_counted {
        counts.charge(revision, index, leader);
        let context = format!(
            "updating group restart count for {}",
            group.leader.key().name
        );
        let step = steps::patch_lws(group.lws, counts.patch(), Reason::GroupFailed);
        plan.steps.push(step.context(context));
    }
    plan.steps.push(recreate(group, cause, Reason::GroupFailed));
    Ok(())
}

/// Deletes a leader with `groupIdentity: Hash` that is Failed or Succeeded, without counting
/// against the restart budget.
///
/// Its ReplicaSet creates a replacement but never deletes the old pod. Its workers would keep
/// running, and the replacement would keep its scheduling gate.
pub(super) fn delete_terminal_leader(group: &Group<'_>) -> Step {
    let failed = PodFailure::new(group.leader, FailureKind::Terminal);
    recreate(
        group,
        Cause::from_failure(&failed),
        Reason::LeaderTerminated,
    )
}

/// Deletes the leader. Foreground propagation keeps it until its workers are gone.
pub(super) fn recreate(group: &Group<'_>, cause: Cause, reason: Reason) -> Step {
    // The note says "Worker pod" even for a failed leader, as in the upstream Go controller,
    // because users match on that text.
    let note = format!(
        "Worker pod {} failed, deleted leader pod {} to recreate group {}: {cause}",
        cause.pod,
        group.leader.key().name,
        group.index()
    );
    let event = group.event("RecreateGroup", Action::Delete, note);
    steps::delete_pod(group.leader, reason)
        .event_on_success(event)
        .caused_by(cause)
}

/// Annotates the leader for recreation, unless it is already annotated. The group is then recreated
/// even if the failed pod is replaced or the manager restarts during the backoff.
fn start_backoff(
    group: &Group<'_>,
    cause: Cause,
    count: i32,
    wait: Duration,
    now: Timestamp,
) -> Option<Step> {
    if group.leader.is_recreate_pending() {
        return None;
    }
    let note = format!(
        "Pod {} failed; recreation of group {} waits {}s (restart backoff, {count} recreations so far): {cause}",
        cause.pod,
        group.index(),
        backoff::ceil_seconds(wait)
    );
    let event = group.event("GroupRestartBackoff", Action::Update, note);
    let time = format!("{now:.0}");
    let body = MetadataPatch::annotation(annotation::GROUP_RECREATE_PENDING, Some(time)).body();
    let leader = &group.leader.meta;
    let step = steps::patch(Kind::Pod, leader, body, Reason::BackoffStarted);
    Some(step.event_on_success(event).caused_by(cause))
}
