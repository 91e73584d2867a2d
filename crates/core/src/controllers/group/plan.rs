//! Plans one reconcile of a group: teardown, then failure handling, then missing objects.
//!
//! A *tombstone* is the last observed state of a deleted worker pod. An *exhausted* group is
//! stopped because it exceeded `maxGroupRestarts`. A finalizer *retains* its pods until they are
//! *released*; see [`restart_budget`].

use std::borrow::Cow;
use std::error::Error as _;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use lws_api::failure::{FailureAction, RecentFailure};
use lws_api::leaderworkerset::{GroupIdentity, PodTerminationPolicy, RestartPolicy};
use lws_api::names::{annotation, label};

use super::decision::Decision;
use super::failure::{Detection, FailureKind};
use super::snapshot::GroupSnapshot;
use super::{
    Group, deadlines, decision, error, failure, grace_period, node_loss, requeue, restart,
    restart_budget, rules, scheduling, scheduling_gate, service, status, steps, worker_uids,
    workers,
};
use crate::cache::Cache;
use crate::controllers::leaderworkerset::revision::{RestoreError, placement_of, restore};
use crate::model::membership::is_leader;
use crate::model::{Lws, ObjectKey, Uid};
use crate::plan::{Cause, Plan, PlanError, Reason, Step};

/// The interval at which the failure of a group that is still starting is checked again.
const RECHECK_INTERVAL: Duration = Duration::from_secs(10);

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
        for uid in self.handled_tombstones.iter().filter(|_| is_complete) {
            cache.remove_tombstone(group, uid);
        }
        if let Some(leader) = &self.creates_workers_for {
            cache.record_worker_sts_creation(leader, now);
        }
    }
}

/// Plans the writes for one group.
pub fn plan(snapshot: &GroupSnapshot, now: Timestamp) -> GroupPlan {
    let mut plan = Plan {
        errors: missing_label_errors(snapshot),
        ..Plan::default()
    };
    let handled_tombstones = decide(snapshot, now, &mut plan);
    // A group that cannot serve must stop receiving traffic even if `decide` planned no write, for
    // example because the leader is terminating.
    if plan.steps.is_empty() {
        status::mark_unready_if_broken(snapshot, now, &mut plan);
    }
    node_loss::delete_stuck_pods(snapshot, now, &mut plan);
    let mut failure = None;
    if let (Some(lws), Some(leader)) = (&snapshot.lws, &snapshot.leader)
        && snapshot.is_leader_owned(lws)
    {
        let group = Group::new(snapshot, lws, leader);
        grace_period::shorten(&group, &mut plan);
        failure = decision::recent_failure(&group, &plan, now);
    }
    let leader = snapshot.leader.as_ref();
    let leader = leader.filter(|_| workers::creates_sts(&plan));
    GroupPlan {
        plan,
        handled_tombstones,
        failure,
        creates_workers_for: leader.map(|leader| leader.meta.uid.clone()),
    }
}

/// Returns an error for each pod that lacks a required label. The rest of the group is still
/// reconciled.
fn missing_label_errors(snapshot: &GroupSnapshot) -> Vec<PlanError> {
    let missing = snapshot.pods().filter_map(|pod| {
        if pod.meta.label(label::NAME).is_empty() {
            Some(label::NAME)
        } else {
            pod.meta
                .labels
                .get(label::WORKER_INDEX)
                .is_none()
                .then_some(label::WORKER_INDEX)
        }
    });
    missing
        // The wording is that of the upstream Go controller.
        .map(|key| error(format!("{key} label is unexpected missing")))
        .collect()
}

/// Fills in `plan` and returns the pod UIDs of the handled tombstones.
fn decide(snapshot: &GroupSnapshot, now: Timestamp, plan: &mut Plan) -> Vec<Uid> {
    let all_tombstones = || snapshot.tombstone_uids().collect();
    // Kubernetes deletes a namespace's pods before anything else in it, so a retained pod that
    // waited for the deletion of its LeaderWorkerSet would block the namespace forever.
    let is_live = |lws: &&Arc<Lws>| !lws.meta.is_terminating() && !snapshot.namespace_terminating;
    let Some(lws) = snapshot.owning_lws().filter(is_live) else {
        plan.steps = tear_down(snapshot);
        return all_tombstones();
    };
    plan.steps = restart_budget::release_abandoned(snapshot);
    if !plan.steps.is_empty() {
        return Vec::new();
    }
    // Workers without a leader are about to be garbage collected, or the leader is not cached yet.
    let Some(leader) = &snapshot.leader else {
        plan.errors
            .extend(failure::missing_leader_errors(snapshot, lws));
        return all_tombstones();
    };
    if lws.unsupported.is_undecodable() || !is_leader(lws, &leader.meta) {
        return Vec::new();
    }
    let group = Group::new(snapshot, lws, leader);
    if leader.is_exhausted() {
        match restart_budget::reconcile_exhausted(&group) {
            Ok(steps) => plan.steps = steps,
            Err(error) => plan.errors.push(error),
        }
        return all_tombstones();
    }
    // The group is already being replaced or removed, so its failures are not counted.
    if leader.meta.is_terminating() {
        if is_parallel(lws) {
            plan.steps.extend(terminate_workers(snapshot));
        }
        return all_tombstones();
    }
    if !snapshot.is_leader_owned(lws) {
        return Vec::new();
    }
    // Wait for the LeaderWorkerSet controller to fix the ownership of the group's objects. Also
    // wait if the leader's ordinal is beyond the replicas: either the StatefulSet controller is
    // about to delete it, or the cached StatefulSet is stale.
    if snapshot.awaits_ownership(lws, leader) || snapshot.is_out_of_range(lws, leader) {
        requeue(plan, Duration::from_secs(1));
        return Vec::new();
    }
    if leader.is_terminal() && lws.spec.group_identity() == GroupIdentity::Hash {
        plan.steps.push(restart::delete_terminal_leader(&group));
        return all_tombstones();
    }
    match at_revision(group) {
        Ok(group) => reconcile_active(&group, now, plan),
        Err(error) => {
            plan.errors.push(error);
            Vec::new()
        }
    }
}

/// Returns the group with the spec at its leader's revision.
fn at_revision(mut group: Group<'_>) -> Result<Group<'_>, PlanError> {
    let (snapshot, lws, leader) = (group.snapshot, group.lws, group.leader);
    if let Some(revision) = &snapshot.revision {
        let mut spec = restore(lws, revision).map_err(|e| error(error_message(&e)))?;
        spec.placement_policy = placement_of(lws, revision, Some(&leader.meta.annotations));
        group.spec = Cow::Owned(spec);
    }
    if lws.unsupported.blocks_recreation() {
        // The spec has failure handling settings that this version does not support.
        group.spec.to_mut().leader_worker_template.restart_policy = Some(RestartPolicy::None);
    }
    Ok(group)
}

fn error_message(error: &RestoreError) -> String {
    match error.source() {
        Some(source) => format!("{error}: {source}"),
        None => error.to_string(),
    }
}

/// Handles a failure if there is one, and otherwise creates the group's missing objects.
fn reconcile_active(group: &Group<'_>, now: Timestamp, plan: &mut Plan) -> Vec<Uid> {
    if group.spec.leader_worker_template.recreates_groups()
        && let Some(decision) = Decision::read(group.leader)
    {
        respond(group, decision.cause, decision.action, now, plan);
        return Vec::new();
    }
    let Detection {
        failed,
        needs_recheck,
        postponed,
        mut handled_tombstones,
    } = failure::detect(group);
    if node_loss::recreate(group, failed.is_some(), now, plan) {
        return handled_tombstones;
    }
    if let Some(failed) = failed.or_else(|| deadlines::check(group, now, plan)) {
        if group.policy().is_some() && failed.kind != FailureKind::RecreatePending {
            decision::store(group, &failed, now, plan);
            return handled_tombstones;
        }
        let cause = Cause::from_failure(&failed);
        if respond(group, cause, failed.action, now, plan) {
            let uids = group.snapshot.tombstone_uids();
            handled_tombstones.extend(uids.filter(|uid| *uid == failed.pod.meta.uid));
        }
        return handled_tombstones;
    }
    if needs_recheck {
        requeue(plan, RECHECK_INTERVAL);
    }
    if postponed {
        plan.events.extend(failure::unschedulable_member(group));
    }
    ensure_children(group, now, plan);
    // These patches have a resourceVersion precondition that an earlier step could invalidate, so
    // they are left to the reconcile which that step triggers.
    if plan.steps.is_empty() {
        plan.steps.extend(worker_uids::record(group));
    }
    if plan.steps.is_empty() {
        plan.steps.extend(rules::record_ignored(group));
    }
    plan.steps.extend(deadlines::record_ready(group));
    handled_tombstones
}

/// Plans the response to a failure. Returns `false` if that ended in an error.
fn respond(
    group: &Group<'_>,
    cause: Cause,
    action: FailureAction,
    now: Timestamp,
    plan: &mut Plan,
) -> bool {
    let result = restart::respond(group, cause, action, now, plan);
    // During the backoff, the leader's readiness still follows its workers.
    if plan.steps.is_empty() {
        status::sync(group, now, plan);
    }
    result.map_err(|error| plan.errors.push(error)).is_ok()
}

fn ensure_children(group: &Group<'_>, now: Timestamp, plan: &mut Plan) {
    let is_prepared = prepare(group, plan).is_continue();
    if is_prepared {
        // Readiness is updated whether or not the workers could be created.
        let (ControlFlow::Continue(()) | ControlFlow::Break(())) =
            workers::ensure(group, now, plan);
    }
    // The `group-ready` condition must be updated even if a prerequisite is blocked. If there are
    // writes, the reconcile that they trigger updates it.
    if is_prepared || plan.steps.is_empty() {
        status::sync(group, now, plan);
    }
}

/// Plans the prerequisites of the workers, and returns `Break` at the first one that is blocked.
fn prepare(group: &Group<'_>, plan: &mut Plan) -> ControlFlow<()> {
    workers::check_not_a_worker(group, plan)?;
    service::ensure(group, plan)?;
    scheduling::ensure(group, plan)?;
    scheduling_gate::remove_gate(group, plan)
}

/// Plans the cleanup after the LeaderWorkerSet or its namespace was deleted.
fn tear_down(snapshot: &GroupSnapshot) -> Vec<Step> {
    let Some(leader) = &snapshot.leader else {
        return restart_budget::release(snapshot);
    };
    let by_spec = snapshot.owning_lws().is_some_and(|lws| is_parallel(lws));
    // The leader has a copy of the policy, which outlives the LeaderWorkerSet.
    let by_annotation = leader.meta.annotation(annotation::POD_TERMINATION_POLICY) == "Parallel";
    let mut steps = Vec::new();
    if (by_spec || by_annotation) && !leader.is_exhausted() {
        steps.extend(terminate_workers(snapshot));
    }
    steps.extend(restart_budget::release(snapshot));
    steps
}

fn is_parallel(lws: &Lws) -> bool {
    match lws.spec.pod_termination_policy() {
        PodTerminationPolicy::Sequential => false,
        PodTerminationPolicy::Parallel => true,
    }
}

/// Deletes the worker StatefulSet, so that the workers terminate together with their leader.
fn terminate_workers(snapshot: &GroupSnapshot) -> Option<Step> {
    let sts = snapshot.worker_sts_awaiting_collection()?;
    Some(steps::delete_stateful_set(sts, Reason::ParallelTermination))
}
