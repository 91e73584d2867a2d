//! Creates the worker StatefulSet of a group.

use std::time::Duration;

use jiff::Timestamp;
use lws_api::names::annotation;
use lws_model::{GroupView, Kind, ObjectKey, Pod, StatefulSet, Target, Timers, state};
use lws_plan::events::{Action, Event};
use lws_plan::ownership::{Ownership, classify};
use lws_plan::{Intent, OnAlreadyExists, PlanError, Reason, Step};
use lws_resources::affinity::leader_topology;
use lws_resources::worker_sts::{WorkerSts, worker_sts, worker_sts_name};

use super::obstacle::{Obstacle, check_child_name};
use crate::context::GroupContext;

const RETRY_DELAY: Duration = Duration::from_secs(1);
/// The maximum delay before a repeatedly deleted worker StatefulSet is recreated.
const MAX_RECREATE_DELAY: Duration = Duration::from_secs(300);

/// The state of a group's worker StatefulSet.
pub(crate) enum Workers {
    /// The workers must wait for the Service, a PodGroup or the removal of the leader's scheduling
    /// gate.
    Unprepared(Obstacle),
    /// The Service and PodGroups are ready, but the StatefulSet cannot be created yet.
    Blocked(Obstacle),
    /// The StatefulSet is created now. If a topology domain is given, its pods must run there.
    Create(Option<TopologyDomain>),
    /// The StatefulSet exists, or the group needs none. An existing one is never updated, because a
    /// rollout replaces the whole group.
    Unchanged,
    /// The StatefulSet exists, but its unscheduled pods are in a different PodGroup from their
    /// leader.
    InAnotherGang,
}

/// The nodes that have the same value of a topology label as the leader's node, such as its rack.
pub(crate) struct TopologyDomain {
    key: String,
    value: String,
}

/// Fails if the leader is really a worker. If the cluster ignores `spec.ordinals.start` of
/// StatefulSets, the first worker gets index 0, looks like a leader, and would start an endless
/// chain of StatefulSets.
pub(super) fn check_not_a_worker(group: &GroupContext<'_>) -> Result<(), Obstacle> {
    if state::leader_name(&group.leader.meta.annotations).is_none() {
        return Ok(());
    }
    // This message matches that of the upstream Go controller.
    Err(Obstacle::Event(Box::new(group.failed_create(format!(
        "leader pod {} contains mistake annotation '{}': requires Kubernetes ≥v1.27 or v1.26 with StatefulSetStartOrdinal feature",
        group.leader.key(),
        annotation::LEADER_NAME
    )))))
}

/// Decides whether to create the worker StatefulSet. Call this once the Service and PodGroups are
/// ready.
pub(super) fn assess(group: &GroupContext<'_>, timers: &Timers) -> Result<Workers, Obstacle> {
    if group.size() == 1 {
        return Ok(Workers::Unchanged);
    }
    if GroupView::of_leader(group.leader).waits_for_leader(group.lws.spec.startup_policy()) {
        return Err(Obstacle::Pending);
    }
    if let Some(sts) = &group.snapshot.worker_sts {
        return assess_existing(group, sts, timers);
    }
    // If the leader's ControllerRevision is not cached, wait for it. The workers must match their
    // leader, so the current template cannot be used instead.
    // Test: `waits_for_an_unknown_revision`.
    if group.snapshot.revision.is_none() {
        timers.requeue(RETRY_DELAY);
        return Err(Obstacle::Pending);
    }
    if group.leader.hostname.is_empty() || group.leader.subdomain.is_empty() {
        return Err(Obstacle::missing_address(group.leader));
    }
    check_child_name(group, "hostname", &group.leader.hostname)?;
    let domain = topology_domain(group)?;
    check_pod_names(group)?;
    if let Some(remaining) = recreate_delay(group, timers.now) {
        timers.requeue(remaining);
        return Err(Obstacle::Pending);
    }
    Ok(Workers::Create(domain))
}

/// Returns the topology domain (such as the rack) of the leader's node, or `None` if the workers
/// may run anywhere.
///
/// Fails until the leader is bound to a node that has the topology label. An empty label value
/// counts as missing.
fn topology_domain(group: &GroupContext<'_>) -> Result<Option<TopologyDomain>, Obstacle> {
    let Some(key) = &leader_topology(&group.spec) else {
        return Ok(None);
    };
    if group.leader.node.is_empty() {
        return Err(Obstacle::Pending);
    }
    let Some(node) = &group.snapshot.node else {
        let message = format!("getting node {:?}: not found", group.leader.node);
        return Err(Obstacle::Error(PlanError::new(message)));
    };
    let value = node.meta.label(key);
    if value.is_empty() {
        let message = format!("node does not have topology label: {key}");
        return Err(Obstacle::Error(PlanError::new(message)));
    }
    Ok(Some(TopologyDomain {
        key: key.to_owned(),
        value: value.to_owned(),
    }))
}

/// Fails unless the names `<StatefulSet>-1` to `<StatefulSet>-<size - 1>` are free.
///
/// A new leader usually exists long before the old workers have terminated. If its StatefulSet were
/// created immediately, the StatefulSet controller would hit name conflicts and back off, which
/// stalls large rollouts.
// Tests: `waits_until_old_workers_free_their_names`, `name_conflicts_depend_on_ordinal_and_owner`.
fn check_pod_names(group: &GroupContext<'_>) -> Result<(), Obstacle> {
    let mut awaits_deletion = false;
    for (ordinal, pod) in &group.snapshot.pods_with_worker_names {
        // Skip names that the group does not need. Also skip a pod without a controller, because
        // the StatefulSet controller adopts it or reports the conflict.
        if !(1..group.size()).contains(ordinal) || pod.meta.controller_ref.is_none() {
            continue;
        }
        if !will_be_removed(group, pod) {
            let sts = worker_sts_name(group.leader);
            let message = format!("pod {} is not controlled by statefulset {sts}", pod.key());
            return Err(name_conflict(group, message));
        }
        awaits_deletion = true;
    }
    if awaits_deletion {
        // No requeue is needed, because the old pod's deletion triggers a reconcile.
        return Err(Obstacle::Pending);
    }
    Ok(())
}

/// Returns whether the pod is terminating or its StatefulSet no longer exists.
fn will_be_removed(group: &GroupContext<'_>, pod: &Pod) -> bool {
    let is_sts_deleted = pod.meta.controller_ref.as_ref().is_some_and(|owner| {
        owner.kind == "StatefulSet" && group.snapshot.controller_sts(owner).is_none()
    });
    pod.meta.is_terminating() || is_sts_deleted
}

/// Returns how long to wait before recreating a deleted worker StatefulSet.
///
/// If the leader is deleted but still cached, lws keeps creating a StatefulSet that the garbage
/// collector deletes at once. To slow this loop, the n-th replacement waits until 2^n seconds after
/// the previous creation. A creation time in the future indicates clock skew and causes no delay.
// Tests: `repeatedly_deleted_sts_is_recreated_with_backoff`, `sts_backoff_tolerates_clock_skew`.
fn recreate_delay(group: &GroupContext<'_>, now: Timestamp) -> Option<Duration> {
    let deletions = group.snapshot.deleted_worker_sts?;
    let elapsed = Duration::try_from(now.duration_since(deletions.created?)).ok()?;
    let doubled = 1_u64.checked_shl(deletions.count).map(Duration::from_secs);
    doubled
        .map_or(MAX_RECREATE_DELAY, |delay| delay.min(MAX_RECREATE_DELAY))
        .checked_sub(elapsed)
        .filter(|remaining| !remaining.is_zero())
}

/// Checks whether `sts`, which already has the name of the worker StatefulSet, belongs to this
/// leader.
fn assess_existing(
    group: &GroupContext<'_>,
    sts: &StatefulSet,
    timers: &Timers,
) -> Result<Workers, Obstacle> {
    match classify(&sts.meta, &group.controller()) {
        Ownership::Owned if waits_in_another_gang(group, sts) => Ok(Workers::InAnotherGang),
        Ownership::Owned => Ok(Workers::Unchanged),
        Ownership::Leftover => {
            timers.requeue(RETRY_DELAY);
            Err(Obstacle::Pending)
        }
        Ownership::Foreign => Err(name_conflict(group, conflict_message(group))),
    }
}

/// Returns whether the group must be recreated because the unscheduled workers of `sts` are in a
/// different gang (PodGroup) from their leader.
///
/// Returns false once a worker is scheduled, because the two gangs then do not block each other.
/// Also returns false while `sts` is terminating, because its replacement will join the leader's
/// gang.
// Tests: `group_whose_leader_and_workers_join_different_gangs_is_recreated`,
// `split_group_is_recreated_only_if_its_leader_has_a_gang_of_its_own`.
fn waits_in_another_gang(group: &GroupContext<'_>, sts: &StatefulSet) -> bool {
    let snapshot = group.snapshot;
    let has_scheduled_worker = snapshot
        .workers
        .iter()
        .any(|pod| snapshot.has_worker_name(pod) && !pod.node.is_empty());
    snapshot.gangs.provider().is_split(&group.gang_input(), sts)
        && !sts.meta.is_terminating()
        && !has_scheduled_worker
}

fn name_conflict(group: &GroupContext<'_>, message: String) -> Obstacle {
    Obstacle::NameConflict {
        failure: Box::new(failure(group)),
        message,
    }
}

/// Builds the step that creates the worker StatefulSet, from the spec at the leader's revision.
pub(super) fn create(group: &GroupContext<'_>, domain: Option<&TopologyDomain>) -> Step {
    let pod_group = group
        .snapshot
        .gangs
        .provider()
        .worker_pod_group(&group.gang_input());
    let template = WorkerSts {
        lws: group.lws,
        spec: &group.spec,
        leader: group.leader,
        topology: domain.map(|domain| (domain.key.as_str(), domain.value.as_str())),
        pod_group: pod_group.as_ref(),
    };
    let target = Target::new(Kind::StatefulSet, key(group));
    let on_already_exists = OnAlreadyExists::AcceptIfControlled {
        controller: group.controller(),
        foreign: conflict_message(group),
    };
    let intent = Intent::create(target, worker_sts(&template), on_already_exists);
    Step::new(Reason::WorkerStsMissing, intent)
        .events_on_success(created(group))
        .event_on_failure(failure(group))
}

/// Builds the event that reports the creation of a worker StatefulSet. Returns `None` during the
/// set's first start, because an event for every group would only be noise.
fn created(group: &GroupContext<'_>) -> Option<Event> {
    if !group.lws.status.record.has_been_available() {
        return None;
    }
    let note = format!(
        "Created worker statefulset for leader pod {}",
        group.leader.key().name
    );
    Some(group.event("GroupsProgressing", Action::Create, note))
}

fn key(group: &GroupContext<'_>) -> ObjectKey {
    group.leader.key().sibling(worker_sts_name(group.leader))
}

fn failure(group: &GroupContext<'_>) -> Event {
    group.failed_create(format!(
        "Failed to create worker statefulset for leader pod {}",
        group.leader.key().name
    ))
}

fn conflict_message(group: &GroupContext<'_>) -> String {
    format!(
        "statefulset {} is not controlled by Pod {}",
        key(group),
        group.leader.key().name
    )
}
