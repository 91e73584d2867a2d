//! Turns the decision about a group (its `GroupVerdict`) into writes and events.

use std::sync::Arc;

use jiff::Timestamp;
use lws_api::failure::RecentFailure;
use lws_api::names::label;
use lws_cache::Cache;
use lws_model::state::Restart;
use lws_model::{EVICTED, FailureKind, Kind, Lws, ObjectKey, Pod, Timers, Uid, state};
use lws_plan::ownership::check_owner;
use lws_plan::{Plan, PlanError, Reason, RecordedFailure};
use lws_policies::removal::Removal;

use super::context::GroupContext;
use super::exhausted::Exhausted;
use super::failure::{PodFailure, status_entry};
use super::readiness_gate::GateUpdate;
use super::respond::Response;
use super::snapshot::GroupSnapshot;
use super::verdict::{Assessment, GroupVerdict, assess};
use super::{
    blame, exhausted, held_by_finalizer, leader_exit, node_loss, readiness_gate, recreate, respond,
    steps,
};

/// The result of planning a group.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct GroupPlan {
    /// The writes, events and errors.
    pub plan: Plan,
    /// The UIDs of the deleted pods that the cache can forget once all steps have succeeded.
    pub handled_tombstones: Vec<Uid>,
    /// The UID of the leader, if the plan creates its worker StatefulSet.
    pub creates_workers_for: Option<Uid>,
    /// The entry for `status.recentFailures`, valid once all steps have succeeded.
    pub failure: Option<RecentFailure>,
    /// The restart that the plan counts, with the UID of the LeaderWorkerSet.
    pub restart: Option<(Uid, Arc<Restart>)>,
    /// The names of the Nodes that this reconcile is the first to find deleted. The cache records
    /// the current time as their deletion time.
    pub deleted_nodes: Vec<Arc<str>>,
}

impl GroupPlan {
    /// Records the executed plan in the cache. The cache forgets deleted pods only if all steps
    /// succeeded (`is_complete`), so that a retry still sees the failure.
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
        cache.set_unstored_restart(group, self.restart.clone().filter(|_| !is_complete));
        if let Some(leader) = &self.creates_workers_for {
            cache.record_worker_sts_creation(leader, now);
        }
        for node in &self.deleted_nodes {
            cache.record_node_deletion(node, now);
        }
    }
}

/// Plans the writes for one group, as `docs/design/failure-handling.md` describes.
///
/// This does not fail: malformed objects are reported in the plan's errors.
pub fn plan(snapshot: &GroupSnapshot, now: Timestamp) -> GroupPlan {
    let timers = Timers::new(now);
    let Assessment {
        verdict,
        mut handled_tombstones,
    } = assess(snapshot, &timers);
    let is_kept = matches!(verdict, GroupVerdict::Keep(..));
    let failed_leader = leader_exit::handled_leader(snapshot, is_kept, &timers);
    handled_tombstones.extend(failed_leader);
    let stuck_pods = node_loss::stuck_pods(snapshot, &timers);
    let stalled = held_by_finalizer::stalled_deletions(snapshot, &timers);
    let failure = recent_failure(snapshot, &verdict, now);
    let restart = counted_restart(&verdict);
    let creates_workers_for = match &verdict {
        GroupVerdict::Keep(group, sync) if sync.children.creates_workers() => {
            Some(group.leader.meta.uid.clone())
        }
        _ => None,
    };

    let mut plan = Plan {
        errors: missing_label_errors(snapshot),
        requeue_after: timers.requeue_after(),
        ..Plan::default()
    };
    emit(snapshot, verdict, now, &mut plan);
    let lws = snapshot.lws.as_deref();
    plan.steps
        .extend(stalled.iter().flat_map(|it| it.steps(lws)));
    plan.steps.extend(node_loss::remove(lws, &stuck_pods));
    GroupPlan {
        plan,
        handled_tombstones,
        creates_workers_for,
        failure,
        restart,
        deleted_nodes: snapshot.lost_nodes.unrecorded_deletions(),
    }
}

/// Adds the writes that carry out `verdict` to `plan`.
///
/// For `Wait` and `Invalid`, this still sets `group-ready` to False if the group cannot serve, so
/// that it stops receiving traffic. Verdicts that delete or annotate pods leave that to the next
/// reconcile, because their writes would break that update's resourceVersion precondition.
fn emit(snapshot: &GroupSnapshot, verdict: GroupVerdict<'_>, now: Timestamp, plan: &mut Plan) {
    match verdict {
        GroupVerdict::Wait => emit_gates(readiness_gate::close_if_not_serving(snapshot), now, plan),
        GroupVerdict::Invalid(errors) => {
            plan.errors.extend(errors);
            emit_gates(readiness_gate::close_if_not_serving(snapshot), now, plan);
        }
        GroupVerdict::TearDown { workers, retained } => {
            if let Some((sts, reason)) = workers {
                let lws = snapshot.lws.as_deref();
                plan.steps
                    .push(steps::delete_stateful_set(lws, sts, reason));
            }
            plan.steps.extend(exhausted::finalize(&retained));
        }
        GroupVerdict::Exhausted(group, Exhausted::FinishTerminating) => {
            plan.steps.extend(exhausted::terminate(&group, None, now));
        }
        GroupVerdict::Exhausted(group, Exhausted::Finalize { counts, retained }) => {
            // Clear the restart count before removing the finalizers, so that the new group starts
            // at 0.
            // Test: `recovery_clears_the_count_and_finalizes_the_leader_last`.
            if let Some(counts) = counts {
                let clear = steps::patch_lws(group.lws, counts.patch(), Reason::GroupFinalized);
                plan.steps.push(clear);
            }
            plan.steps.extend(exhausted::finalize(&retained));
        }
        GroupVerdict::StoreFailure(group, failure) => {
            plan.steps
                .extend(blame::record(&group, &failure.cause(), now));
            plan.steps
                .extend(respond::record_failure(&group, &failure, now));
        }
        GroupVerdict::CountRestart(group, counts) => {
            plan.steps.push(respond::store_counts(&group, counts));
        }
        GroupVerdict::Respond(group, response) => emit_response(&group, response, now, plan),
        GroupVerdict::Recreate(group, removal) => {
            plan.steps.extend(recreate::steps(&group, &removal, now));
        }
        GroupVerdict::Keep(group, sync) => sync.emit(&group, now, plan),
    }
}

/// Adds the writes that respond to a pod failure.
fn emit_response(group: &GroupContext<'_>, response: Response, now: Timestamp, plan: &mut Plan) {
    match response {
        Response::Recreate { cause, counts } => {
            // Store the restart count before the deletion, so that the restart is counted even if
            // the manager crashes in between.
            // Test: `count_is_stored_with_a_precondition_before_the_deletion`.
            if let Some(counts) = counts {
                plan.steps.push(respond::store_counts(group, counts));
            }
            plan.steps.extend(blame::record(group, &cause, now));
            let removal = Removal::PodFailed(cause);
            plan.steps.extend(recreate::steps(group, &removal, now));
        }
        Response::StartBackoff {
            cause,
            restarts,
            wait,
        } => {
            plan.steps.extend(blame::record(group, &cause, now));
            plan.steps
                .push(respond::start_backoff(group, cause, restarts, wait, now));
        }
        Response::ContinueBackoff => emit_gates(readiness_gate::assess(group, false), now, plan),
        Response::ExhaustedByRule(cause) => {
            plan.steps
                .extend(exhausted::terminate(group, Some(cause), now));
        }
        Response::ExhaustedByMaxRestarts(cause) => {
            // First verify that the cached restart limit and count are current, because a group
            // that is stopped by mistake stays down until a user recovers it.
            // Test: `group_is_not_exhausted_by_a_stale_limit`.
            plan.steps
                .push(check_owner(Kind::LeaderWorkerSet, &group.lws.meta));
            plan.steps.extend(blame::record(group, &cause, now));
            plan.steps
                .extend(exhausted::terminate(group, Some(cause), now));
        }
        Response::InvalidCounts(error) => {
            plan.errors.push(error);
            emit_gates(readiness_gate::assess(group, false), now, plan);
        }
    }
}

fn emit_gates(update: Option<GateUpdate<'_>>, now: Timestamp, plan: &mut Plan) {
    if let Some(update) = update {
        plan.steps.extend(update.steps(now));
    }
}

fn counted_restart(verdict: &GroupVerdict<'_>) -> Option<(Uid, Arc<Restart>)> {
    let (group, counts) = match verdict {
        GroupVerdict::CountRestart(group, counts) => (group, counts),
        GroupVerdict::Respond(group, Response::Recreate { counts, .. }) => {
            (group, counts.as_ref()?)
        }
        _ => return None,
    };
    let restart = counts.last_restart(group.leader.meta.label(label::REVISION), group.index())?;
    Some((group.lws.meta.uid.clone(), Arc::new(restart)))
}

/// Returns the `status.recentFailures` entry for the failure that recreates or stops the group, if
/// any. If several reconciles report the same failure, they report the same time.
fn recent_failure(
    snapshot: &GroupSnapshot,
    verdict: &GroupVerdict<'_>,
    now: Timestamp,
) -> Option<RecentFailure> {
    let (lws, leader) = (snapshot.lws.as_ref()?, snapshot.leader.as_ref()?);
    if !snapshot.is_leader_owned(lws) {
        return None;
    }
    if let Some(recorded) = RecordedFailure::read(leader) {
        return Some(status_entry(lws, leader, &recorded.cause, recorded.time.0));
    }
    // Report an evicted or preempted leader whatever the verdict, because Kubernetes replaces it
    // without any action by this controller.
    if (leader.meta.is_terminating() || leader.is_terminal())
        && let Some(time) = leader.conditions.disrupted_at()
    {
        return disruption_entry(lws, leader, time);
    }
    // Do not report the failure again. The reconcile that started the backoff has reported it.
    if leader.is_recreate_pending() {
        return None;
    }
    let cause = match verdict {
        GroupVerdict::Recreate(_, removal) => removal.cause()?.clone(),
        GroupVerdict::Respond(
            _,
            Response::Recreate { cause, .. }
            | Response::StartBackoff { cause, .. }
            | Response::ExhaustedByRule(cause)
            | Response::ExhaustedByMaxRestarts(cause),
        ) => cause.clone(),
        GroupVerdict::Keep(..) => return leader_exit::predecessor_entry(snapshot),
        GroupVerdict::Respond(_, Response::ContinueBackoff | Response::InvalidCounts(_))
        | GroupVerdict::Wait
        | GroupVerdict::Invalid(_)
        | GroupVerdict::TearDown { .. }
        | GroupVerdict::Exhausted(..)
        | GroupVerdict::StoreFailure(..)
        | GroupVerdict::CountRestart(..) => return None,
    };
    Some(status_entry(lws, leader, &cause, now))
}

/// Returns the `status.recentFailures` entry for a leader that was evicted or preempted at `time`.
/// Returns `None` for a surge eviction (one for which lws first starts a replacement group).
fn disruption_entry(lws: &Lws, leader: &Pod, time: Timestamp) -> Option<RecentFailure> {
    let mut cause = PodFailure::new(leader, FailureKind::Deleted).cause();
    if &*leader.reason == EVICTED && lws.spec.disruption_policy.is_some() {
        // A surge eviction (one for which lws first starts a replacement group) is not a failure.
        // The `SurgeEviction` condition and its events report it.
        if state::eviction_requested_at(&leader.meta).is_some() {
            return None;
        }
        // Report no node. When a worker's node is drained, lws evicts the leader instead, and the
        // leader may run elsewhere.
        cause.node = Box::default();
    }
    Some(status_entry(lws, leader, &cause, time))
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
        // This message matches that of the upstream Go controller.
        errors.push(PlanError::new(format!("{key} label is unexpected missing")));
    }
    errors
}
