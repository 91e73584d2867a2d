//! Creates the worker StatefulSet of a group.

use std::time::Duration;

use jiff::Timestamp;
use lws_api::leaderworkerset::StartupPolicy;
use lws_api::names::annotation;

use super::name_conflicts::{NameAvailability, check_worker_names};
use super::obstacle::{Obstacle, check_child_name};
use super::{placement, pod_groups};
use crate::controllers::group::context::GroupContext;
use crate::controllers::group::timers::Timers;
use crate::model::{Kind, ObjectKey, StatefulSet, Target, state};
use crate::plan::events::{Action, Event};
use crate::plan::ownership::{Ownership, classify};
use crate::plan::{Intent, OnAlreadyExists, Reason, Step};
use crate::resources::worker_sts::{WorkerSts, worker_sts, worker_sts_name};

const RETRY_DELAY: Duration = Duration::from_secs(1);
/// The maximum delay before a repeatedly deleted worker StatefulSet is recreated.
const MAX_RECREATE_DELAY: Duration = Duration::from_secs(300);

/// The state of a group's worker StatefulSet, or the write that creates it.
pub(in crate::controllers::group) enum Workers {
    /// The Service, a PodGroup or the leader's scheduling gate is in the way.
    Unprepared(Obstacle),
    /// The prerequisites are met, but the StatefulSet cannot be created yet.
    Blocked(Obstacle),
    Create(Box<Step>),
    /// The StatefulSet exists, or the group needs none. An existing one is never updated, because a
    /// rollout replaces the whole group.
    Unchanged,
    /// The StatefulSet exists, and its pods wait in another gang than their leader.
    InAnotherGang,
}

impl Workers {
    pub(in crate::controllers::group) fn is_created_now(&self) -> bool {
        matches!(self, Self::Create(_))
    }
}

/// Fails if the leader is really a worker. If the cluster ignores `spec.ordinals.start` of
/// StatefulSets, the first worker gets index 0, looks like a leader, and would start an endless
/// chain of StatefulSets.
pub(super) fn check_not_a_worker(group: &GroupContext<'_>) -> Result<(), Obstacle> {
    if state::leader_name(&group.leader.meta.annotations).is_none() {
        return Ok(());
    }
    // The wording is that of the upstream Go controller.
    Err(Obstacle::Event(Box::new(group.failed_create(format!(
        "leader pod {} contains mistake annotation '{}': requires Kubernetes ≥v1.27 or v1.26 with StatefulSetStartOrdinal feature",
        group.leader.key(),
        annotation::LEADER_NAME
    )))))
}

/// Decides what the worker StatefulSet needs, once its prerequisites are met.
pub(super) fn assess(group: &GroupContext<'_>, timers: &mut Timers) -> Result<Workers, Obstacle> {
    if group.size() == 1 {
        return Ok(Workers::Unchanged);
    }
    if waits_for_leader(group) {
        return Err(Obstacle::Pending);
    }
    if let Some(sts) = &group.snapshot.worker_sts {
        return assess_existing(group, sts, timers);
    }
    // Workers must match their leader's revision, so the current template cannot be used instead.
    if group.snapshot.revision.is_none() {
        timers.requeue(RETRY_DELAY);
        return Err(Obstacle::Pending);
    }
    if group.leader.hostname.is_empty() || group.leader.subdomain.is_empty() {
        return Err(Obstacle::missing_address(group.leader));
    }
    check_child_name(group, "hostname", &group.leader.hostname)?;
    let topology = placement::topology(group)?;
    match check_worker_names(group) {
        NameAvailability::Free => {}
        NameAvailability::AwaitingDeletion => return Err(Obstacle::Pending),
        NameAvailability::Foreign(pod) => {
            let sts = worker_sts_name(group.leader);
            let message = format!("pod {} is not controlled by statefulset {sts}", pod.key());
            return Err(name_conflict(group, message));
        }
    }
    if let Some(remaining) = recreate_delay(group, timers.now) {
        timers.requeue(remaining);
        return Err(Obstacle::Pending);
    }
    Ok(Workers::Create(Box::new(create(group, topology))))
}

/// Returns the remaining delay before a deleted worker StatefulSet is recreated.
///
/// If the cache still shows a deleted leader, the garbage collector removes every StatefulSet that
/// is created for it. To slow that loop, the n-th replacement waits until 2^n seconds after the
/// previous creation. A creation time in the future indicates clock skew and causes no delay.
fn recreate_delay(group: &GroupContext<'_>, now: Timestamp) -> Option<Duration> {
    let deletions = group.snapshot.deleted_worker_sts?;
    let elapsed = Duration::try_from(now.duration_since(deletions.created?)).ok()?;
    let doubled = 1_u64.checked_shl(deletions.count).map(Duration::from_secs);
    doubled
        .map_or(MAX_RECREATE_DELAY, |delay| delay.min(MAX_RECREATE_DELAY))
        .checked_sub(elapsed)
        .filter(|remaining| !remaining.is_zero())
}

fn waits_for_leader(group: &GroupContext<'_>) -> bool {
    match group.lws.spec.startup_policy() {
        StartupPolicy::LeaderCreated => false,
        // The `group-ready` readiness gate waits for the workers, so waiting for it would deadlock.
        StartupPolicy::LeaderReady => !group.leader.is_ready_without_group(),
    }
}

/// Checks the existing StatefulSet that has the desired name.
fn assess_existing(
    group: &GroupContext<'_>,
    sts: &StatefulSet,
    timers: &mut Timers,
) -> Result<Workers, Obstacle> {
    match classify(&sts.meta, &group.controller()) {
        Ownership::Owned if pod_groups::waits_in_another_gang(group, sts) => {
            Ok(Workers::InAnotherGang)
        }
        Ownership::Owned => Ok(Workers::Unchanged),
        Ownership::Leftover => {
            timers.requeue(RETRY_DELAY);
            Err(Obstacle::Pending)
        }
        Ownership::Foreign => Err(name_conflict(group, conflict_message(group))),
    }
}

fn name_conflict(group: &GroupContext<'_>, message: String) -> Obstacle {
    Obstacle::NameConflict {
        failure: Box::new(failure(group)),
        message,
    }
}

fn create(group: &GroupContext<'_>, topology: Option<(&str, &str)>) -> Step {
    let pod_group = pod_groups::worker_pod_group(group);
    let template = WorkerSts {
        lws: group.lws,
        spec: &group.spec,
        leader: group.leader,
        topology,
        pod_group: pod_group.as_ref(),
    };
    let target = Target::new(Kind::StatefulSet, key(group));
    let on_already_exists = OnAlreadyExists::AcceptIfControlled {
        controller: group.controller(),
        foreign: conflict_message(group),
    };
    let intent = Intent::create(target, worker_sts(&template), on_already_exists);
    let created = format!(
        "Created worker statefulset for leader pod {}",
        group.leader.key().name
    );
    let event = group.event("GroupsProgressing", Action::Create, created);
    Step::new(Reason::WorkerStsMissing, intent)
        .event_on_success(event)
        .event_on_failure(failure(group))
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
