//! Turns the verdict about a group into writes and events.

use jiff::Timestamp;
use lws_api::failure::RecentFailure;
use lws_api::names::label;

use super::children::{Children, Workers};
use super::context::GroupContext;
use super::exhausted::Exhausted;
use super::respond::Response;
use super::snapshot::GroupSnapshot;
use super::timers::Timers;
use super::verdict::{Assessment, Verdict, assess};
use super::{
    deadlines, detect, exhausted, node_loss, readiness_gate, recent_failure, recorded_failure,
    recreate, respond, rules, steps, worker_uids,
};
use crate::cache::Cache;
use crate::model::{Kind, ObjectKey, Uid};
use crate::plan::ownership::check_owner;
use crate::plan::{Intervention, Plan, PlanError, Reason};

/// The result of planning a group.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct GroupPlan {
    /// The writes, events and errors.
    pub plan: Plan,
    /// The pod UIDs of the tombstones to drop once all steps have succeeded.
    pub handled_tombstones: Vec<Uid>,
    /// The UID of the leader, if the plan creates its worker StatefulSet.
    pub creates_workers_for: Option<Uid>,
    /// The entry for `status.recentFailures`, valid once all steps have succeeded.
    pub failure: Option<RecentFailure>,
}

impl GroupPlan {
    /// Records the executed plan in the cache. Tombstones are dropped only if all steps succeeded
    /// (`is_complete`), so that a retry still sees the failure.
    pub fn record_outcome(
        &self,
        cache: &mut Cache,
        group: &ObjectKey,
        is_complete: bool,
        now: Timestamp,
    ) {
        if is_complete {
            for uid in &self.handled_tombstones {
                cache.remove_tombstone(group, uid);
            }
        }
        if let Some(leader) = &self.creates_workers_for {
            cache.record_worker_sts_creation(leader, now);
        }
    }
}

/// Plans the writes for one group.
pub fn plan(snapshot: &GroupSnapshot, now: Timestamp) -> GroupPlan {
    let mut timers = Timers::new(now);
    let Assessment {
        verdict,
        handled_tombstones,
    } = assess(snapshot, &mut timers);
    let stuck_pods = node_loss::stuck_pods(snapshot, &mut timers);
    let failure = recent_failure::entry(snapshot, &verdict, now);
    let creates_workers_for = match &verdict {
        Verdict::Keep {
            group, children, ..
        } if children.workers.is_created_now() => Some(group.leader.meta.uid.clone()),
        _ => None,
    };

    let mut plan = Plan {
        errors: missing_label_errors(snapshot),
        requeue_after: timers.requeue_after(),
        ..Plan::default()
    };
    emit(snapshot, verdict, now, &mut plan);
    plan.steps.extend(node_loss::remove(&stuck_pods));
    GroupPlan {
        plan,
        handled_tombstones,
        creates_workers_for,
        failure,
    }
}

/// Adds the writes that carry out a verdict.
///
/// A verdict without writes of its own updates the readiness gates, so that a group that cannot
/// serve stops receiving traffic. Other verdicts leave that to the reconcile that their writes
/// trigger, because those invalidate the resourceVersion that closing a gate requires.
fn emit(snapshot: &GroupSnapshot, verdict: Verdict<'_>, now: Timestamp, plan: &mut Plan) {
    match verdict {
        Verdict::Wait => plan
            .steps
            .extend(readiness_gate::close_if_broken(snapshot, now)),
        Verdict::Invalid(errors) => {
            plan.errors.extend(errors);
            plan.steps
                .extend(readiness_gate::close_if_broken(snapshot, now));
        }
        Verdict::TearDown { workers, retained } => {
            if let Some(sts) = workers {
                plan.steps
                    .push(steps::delete_stateful_set(sts, Reason::ParallelTermination));
            }
            plan.steps.extend(exhausted::release(&retained));
        }
        Verdict::Exhausted(group, Exhausted::FinishStopping) => {
            plan.steps.extend(exhausted::stop(&group, None));
        }
        Verdict::Exhausted(group, Exhausted::Release { counts, retained }) => {
            // The count is cleared first, so that the new group starts at 0.
            if let Some(counts) = counts {
                let clear = steps::patch_lws(group.lws, counts.patch(), Reason::GroupReleased);
                plan.steps.push(clear);
            }
            plan.steps.extend(exhausted::release(&retained));
        }
        Verdict::Record(group, failure) => {
            plan.steps
                .extend(recorded_failure::store(&group, &failure, now));
        }
        Verdict::Respond(group, response) => emit_response(&group, response, now, plan),
        Verdict::Recreate(group, recreation) => plan.steps.extend(recreation.steps(&group)),
        Verdict::Keep {
            group,
            children,
            has_postponed_failure,
        } => {
            if has_postponed_failure {
                plan.events.extend(detect::unschedulable_member(&group));
            }
            emit_upkeep(&group, children, now, plan);
        }
    }
}

fn emit_response(group: &GroupContext<'_>, response: Response, now: Timestamp, plan: &mut Plan) {
    match response {
        Response::Recreate { cause, counts } => {
            // The count is stored first, so that a crash cannot cause an uncounted restart.
            if let Some(counts) = counts {
                plan.steps.push(respond::store_counts(group, &counts));
            }
            plan.steps.extend(recreate::after_failure(
                group,
                cause,
                Intervention::RecreationAfterFailure,
            ));
        }
        Response::StartBackoff {
            cause,
            restarts,
            wait,
        } => plan
            .steps
            .push(respond::start_backoff(group, cause, restarts, wait, now)),
        Response::ContinueBackoff => plan.steps.extend(readiness_gate::sync(group, false, now)),
        Response::StopByRule(cause) => plan.steps.extend(exhausted::stop(group, Some(cause))),
        Response::StopByBudget(cause) => {
            // Only a user can restart a stopped group, so the budget and the count must be current.
            plan.steps
                .push(check_owner(Kind::LeaderWorkerSet, &group.lws.meta));
            plan.steps.extend(exhausted::stop(group, Some(cause)));
        }
        Response::InvalidCounts(error) => {
            plan.errors.push(error);
            plan.steps.extend(readiness_gate::sync(group, false, now));
        }
    }
}

/// Adds the writes for a group that keeps its pods: its children, its readiness gates, and then
/// the annotations that later failure detection relies on.
fn emit_upkeep(group: &GroupContext<'_>, children: Children, now: Timestamp, plan: &mut Plan) {
    plan.events.extend(children.gang_warning);
    let mut repairs = children.prerequisites;
    match children.workers {
        Workers::Unprepared(obstacle) => {
            obstacle.report(plan);
            // The gates must not wait for the obstacle. A write triggers the next reconcile anyway.
            if repairs.is_empty() {
                repairs = readiness_gate::sync(group, false, now);
            }
        }
        Workers::Blocked(obstacle) => {
            obstacle.report(plan);
            repairs.extend(readiness_gate::sync(group, false, now));
        }
        Workers::Create(step) => {
            repairs.push(*step);
            repairs.extend(readiness_gate::sync(group, true, now));
        }
        Workers::Unchanged | Workers::InAnotherGang => {
            repairs.extend(readiness_gate::sync(group, false, now));
        }
    }
    // The two kinds of record have a resourceVersion precondition that an earlier write could
    // invalidate, so each waits for the reconcile which that write triggers.
    if !repairs.is_empty() {
        plan.steps.extend(repairs);
    } else if let Some(record) = worker_uids::record(group) {
        plan.steps.push(record);
    } else {
        plan.steps.extend(rules::record_ignored(group));
    }
    plan.steps.extend(deadlines::record_ready(group));
}

/// Returns an error for each pod that lacks a required label. The rest of the group is still
/// reconciled.
fn missing_label_errors(snapshot: &GroupSnapshot) -> Vec<PlanError> {
    let mut errors = Vec::new();
    for pod in snapshot.pods() {
        let key = if pod.meta.label(label::NAME).is_empty() {
            label::NAME
        } else if pod.meta.labels.get(label::WORKER_INDEX).is_none() {
            label::WORKER_INDEX
        } else {
            continue;
        };
        // The wording is that of the upstream Go controller.
        errors.push(PlanError::new(format!("{key} label is unexpected missing")));
    }
    errors
}
