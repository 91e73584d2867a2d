//! What is to be done about one group, in the order of FAIL-30 and ORD-80.

use std::borrow::Cow;
use std::error::Error as _;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use lws_api::leaderworkerset::{GroupIdentity, PodTerminationPolicy, RestartPolicy};
use lws_api::names::{annotation, label};

use super::failure::Search;
use super::restart_budget::Retained;
use super::snapshot::GroupSnapshot;
use super::{
    Group, error, failure, restart, restart_budget, scheduling, scheduling_gate, service, status,
    steps, wake, worker_uids, workers,
};
use crate::cache::Cache;
use crate::controllers::leaderworkerset::revision::{RestoreError, placement_of, restore};
use crate::model::membership::is_leader;
use crate::model::{Lws, ObjectKey, Pod, Uid};
use crate::plan::{Plan, PlanError, Step, Why};

/// FAIL-33: when a failed pod of a starting group is looked at again.
const LOOK_AGAIN: Duration = Duration::from_secs(10);

/// What was decided about a group.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct GroupPlan {
    /// Writes and notices.
    pub plan: Plan,
    /// FAIL-21: tombstones that are handled once the run is complete.
    pub judged: Vec<Uid>,
    /// Leader that a worker StatefulSet is made for.
    pub made_for: Option<Uid>,
}

impl GroupPlan {
    /// What a run of the group `group` leaves for the next one: if it was complete, what vanished is handled.
    pub fn remember(
        &self,
        cache: &mut Cache,
        group: &ObjectKey,
        is_complete: bool,
        now: Timestamp,
    ) {
        for uid in self.judged.iter().filter(|_| is_complete) {
            cache.handled(group, uid);
        }
        if let Some(leader) = &self.made_for {
            cache.remember_worker_set(leader, now);
        }
    }
}

/// Decides on one snapshot of a group.
pub fn plan(snapshot: &GroupSnapshot, now: Timestamp) -> GroupPlan {
    let mut plan = Plan {
        errors: unlabelled(snapshot),
        ..Plan::default()
    };
    let judged = decide(snapshot, now, &mut plan);
    let leader = snapshot.leader.as_ref();
    let leader = leader.filter(|_| workers::are_made(&plan));
    GroupPlan {
        plan,
        judged,
        made_for: leader.map(|leader| leader.meta.uid.clone()),
    }
}

/// ORD-80 step 2: pods that did not come through admission. They take no part in the run.
fn unlabelled(snapshot: &GroupSnapshot) -> Vec<PlanError> {
    let pods = snapshot.leader.iter().chain(&snapshot.workers);
    let missing = pods.filter_map(|pod| {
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
        .map(|key| error(format!("{key} label is unexpected missing")))
        .collect()
}

/// FAIL-30; returns the tombstones that the run is done with.
fn decide(snapshot: &GroupSnapshot, now: Timestamp, plan: &mut Plan) -> Vec<Uid> {
    let all = || tombstones(snapshot).cloned().collect();
    // Kubernetes deletes a namespace's pods before anything else in it, so a retained pod that
    // waited for the deletion of its set would block the namespace forever.
    let is_live = |lws: &&Arc<Lws>| !lws.meta.is_terminating() && !snapshot.namespace_terminating;
    let Some(lws) = snapshot.set().filter(is_live) else {
        plan.steps = tear_down(snapshot);
        return all();
    };
    plan.steps = restart_budget::release_abandoned(snapshot);
    if !plan.steps.is_empty() {
        return Vec::new();
    }
    // FAIL-34, ORD-80 step 9: workers without a leader are leftovers, or a leader will come and find them.
    let Some(leader) = &snapshot.leader else {
        plan.errors
            .extend(failure::without_leader_name(snapshot, lws));
        return all();
    };
    if lws.unsupported.is_undecodable() || !is_leader(lws, &leader.meta) {
        return Vec::new();
    }
    if leader.is_exhausted() {
        retain(snapshot, lws, leader, plan);
        return all();
    }
    // FAIL-42, ORD-80 step 11: the group ends already.
    if leader.meta.is_terminating() {
        plan.steps
            .extend(end_in_parallel(snapshot, is_parallel(lws)));
        return all();
    }
    if !snapshot.is_leader_ours(lws) {
        return Vec::new();
    }
    // Either Kubernetes deletes a leader that is out of range, or the cached StatefulSet is stale.
    if snapshot.awaits_ownership(lws, leader) || snapshot.is_out_of_range(lws, leader) {
        wake(plan, Duration::from_secs(1));
        return Vec::new();
    }
    if leader.is_over() && lws.spec.group_identity() == GroupIdentity::Hash {
        let group = as_it_lives(snapshot, lws, leader);
        plan.steps.push(restart::give_up_leader(&group));
        return all();
    }
    match group(snapshot, lws, leader) {
        Ok(group) => run(&group, now, plan),
        Err(error) => {
            plan.errors.push(error);
            Vec::new()
        }
    }
}

fn tombstones(snapshot: &GroupSnapshot) -> impl Iterator<Item = &Uid> {
    snapshot
        .tombstones
        .iter()
        .map(|tombstone| &tombstone.pod.meta.uid)
}

/// ORD-80 step 7: the group with the spec as of its leader's revision.
fn group<'a>(
    snapshot: &'a GroupSnapshot,
    lws: &'a Arc<Lws>,
    leader: &'a Arc<Pod>,
) -> Result<Group<'a>, PlanError> {
    let mut spec = match &snapshot.revision {
        Some(revision) => {
            let mut spec = restore(lws, revision).map_err(|e| error(told(&e)))?;
            spec.placement_policy = placement_of(lws, revision, Some(&leader.meta.annotations));
            Cow::Owned(spec)
        }
        None => Cow::Borrowed(&lws.spec),
    };
    if lws.unsupported.blocks_recreation() {
        spec.to_mut().leader_worker_template.restart_policy = Some(RestartPolicy::None);
    }
    Ok(Group {
        snapshot,
        leader,
        lws,
        spec,
    })
}

/// The group with the live spec.
fn as_it_lives<'a>(
    snapshot: &'a GroupSnapshot,
    lws: &'a Arc<Lws>,
    leader: &'a Arc<Pod>,
) -> Group<'a> {
    Group {
        snapshot,
        leader,
        lws,
        spec: Cow::Borrowed(&lws.spec),
    }
}

fn told(error: &RestoreError) -> String {
    match error.source() {
        Some(source) => format!("{error}: {source}"),
        None => error.to_string(),
    }
}

/// FAIL-30 steps 6–8, then ORD-80 steps 10–21.
fn run(group: &Group<'_>, now: Timestamp, plan: &mut Plan) -> Vec<Uid> {
    let Search {
        failed,
        look_again,
        postponed,
        mut judged,
    } = failure::search(group);
    if let Some(failed) = failed {
        match restart::respond(group, &failed, now, plan) {
            Ok(()) => judged.extend(
                tombstones(group.snapshot)
                    .filter(|uid| **uid == failed.pod.meta.uid)
                    .cloned(),
            ),
            Err(error) => plan.errors.push(error),
        }
        // HASH-38: a leader that waits to be recreated is no more ready than its workers are.
        if plan.steps.is_empty() {
            status::sync(group, now, plan);
        }
        return judged;
    }
    if look_again {
        wake(plan, LOOK_AGAIN);
    }
    if postponed {
        plan.notices.extend(failure::unschedulable_member(group));
    }
    construct(group, now, plan);
    // Another write may change the leader's resourceVersion, and triggers a new reconcile anyway.
    if plan.steps.is_empty() {
        plan.steps.extend(worker_uids::record(group));
    }
    judged
}

/// ORD-80 steps 10–21.
fn construct(group: &Group<'_>, now: Timestamp, plan: &mut Plan) {
    let is_prepared = prepare(group, plan).is_continue();
    if is_prepared {
        // Whether that ended early makes no difference here.
        let (ControlFlow::Continue(()) | ControlFlow::Break(())) =
            workers::ensure(group, now, plan);
    }
    // HASH-38: whatever stands in the way, a leader is as ready as its workers are. A step may have ended it.
    if is_prepared || plan.steps.is_empty() {
        status::sync(group, now, plan);
    }
}

/// ORD-80 steps 10–14: what there must be before the workers; each step may end the run.
fn prepare(group: &Group<'_>, plan: &mut Plan) -> ControlFlow<()> {
    workers::leader_is_no_worker(group, plan)?;
    service::ensure(group, plan)?;
    scheduling::ensure(group, plan)?;
    scheduling_gate::lift(group, plan)
}

/// FAIL-30 steps 2 and 3: the set is gone or going.
fn tear_down(snapshot: &GroupSnapshot) -> Vec<Step> {
    let Some(leader) = &snapshot.leader else {
        return restart_budget::release(snapshot);
    };
    let by_spec = snapshot.set().is_some_and(|lws| is_parallel(lws));
    let by_hint = leader.meta.annotation(annotation::POD_TERMINATION_POLICY) == "Parallel";
    let ends = leader.meta.is_terminating() && !leader.is_exhausted();
    let delete = end_in_parallel(snapshot, ends && (by_spec || by_hint));
    delete
        .into_iter()
        .chain(restart_budget::release(snapshot))
        .collect()
}

/// FAIL-90, while the set is there.
fn is_parallel(lws: &Lws) -> bool {
    match lws.spec.pod_termination_policy() {
        PodTerminationPolicy::Sequential => false,
        PodTerminationPolicy::Parallel => true,
    }
}

/// FAIL-91: the workers end together with their terminating leader.
fn end_in_parallel(snapshot: &GroupSnapshot, parallel: bool) -> Option<Step> {
    let leader = snapshot.leader.as_ref().filter(|_| parallel)?;
    let set = snapshot.worker_set.as_ref()?;
    let is_wanted = !set.meta.is_terminating() && set.meta.is_controlled_by(&leader.meta.uid);
    is_wanted.then(|| steps::delete_stateful_set(set, Why::ParallelTermination))
}

/// FAIL-30 step 4. A group that lost its leader set is only ever let go.
fn retain(snapshot: &GroupSnapshot, lws: &Arc<Lws>, leader: &Arc<Pod>, plan: &mut Plan) {
    match restart_budget::retained(snapshot, lws, leader) {
        Ok(Retained::Release(steps)) => plan.steps = steps,
        Ok(Retained::Stay) => {}
        Ok(Retained::Terminate) if snapshot.is_leader_ours(lws) => {
            plan.steps = restart_budget::exhaust(&as_it_lives(snapshot, lws, leader), None);
        }
        Ok(Retained::Terminate) => {}
        Err(error) => plan.errors.push(error),
    }
}
