//! Creates the worker StatefulSet of a group.
//!
//! [`Ownership`] defines when an existing StatefulSet is owned, leftover or foreign.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use lws_api::leaderworkerset::StartupPolicy;
use lws_api::names::annotation;

use super::name_conflicts::{NameAvailability, check_worker_names};
use super::{Group, error, name_conflict, placement, requeue, scheduling};
use crate::model::{Kind, ObjectKey, Pod, StatefulSet, Target};
use crate::plan::events::{Action, Event};
use crate::plan::ownership::{Ownership, classify};
use crate::plan::{Intent, OnAlreadyExists, Plan, PlanError, Reason, Step};
use crate::resources::worker_sts::{WorkerSts, worker_sts, worker_sts_name};

const RETRY_DELAY: Duration = Duration::from_secs(1);
/// The maximum delay before a repeatedly deleted worker StatefulSet is recreated.
const MAX_RECREATE_DELAY: Duration = Duration::from_secs(300);

/// Returns `Break` if the leader is really a worker. If the cluster ignores `spec.ordinals.start`
/// of StatefulSets, the first worker gets index 0, looks like a leader, and would start an endless
/// chain of StatefulSets.
pub(super) fn check_not_a_worker(group: &Group<'_>, plan: &mut Plan) -> ControlFlow<()> {
    if group
        .leader
        .meta
        .annotation(annotation::LEADER_NAME)
        .is_empty()
    {
        return ControlFlow::Continue(());
    }
    // The wording is that of the upstream Go controller.
    plan.events.push(group.failed_create(format!(
        "leader pod {} contains mistake annotation '{}': requires Kubernetes ≥v1.27 or v1.26 with StatefulSetStartOrdinal feature",
        group.leader.key(),
        annotation::LEADER_NAME
    )));
    ControlFlow::Break(())
}

/// Creates the worker StatefulSet once its preconditions hold. An existing one is never updated,
/// because a rollout replaces the whole group.
pub(super) fn ensure(group: &Group<'_>, now: Timestamp, plan: &mut Plan) -> ControlFlow<()> {
    if group.size() == 1 || waits_for_leader(group) {
        return ControlFlow::Break(());
    }
    if let Some(sts) = &group.snapshot.worker_sts {
        return check_existing(group, sts, plan);
    }
    // Workers must match their leader's revision, so the current template cannot be used instead.
    if group.snapshot.revision.is_none() {
        requeue(plan, RETRY_DELAY);
        return ControlFlow::Break(());
    }
    if group.leader.hostname.is_empty() || group.leader.subdomain.is_empty() {
        plan.errors.push(missing_address_error(group.leader));
        return ControlFlow::Break(());
    }
    group.check_child_name("hostname", &group.leader.hostname, plan)?;
    let topology = placement::topology(group, plan)?;
    match check_worker_names(group) {
        NameAvailability::Free => match recreate_delay(group, now) {
            Some(remaining) => requeue(plan, remaining),
            None => plan.steps.push(create(group, topology)),
        },
        NameAvailability::AwaitingDeletion => {}
        NameAvailability::Foreign(pod) => {
            let sts = worker_sts_name(group.leader);
            report_conflict(
                group,
                format!("pod {} is not controlled by statefulset {sts}", pod.key()),
                plan,
            );
        }
    }
    ControlFlow::Continue(())
}

/// Returns whether `plan` creates a worker StatefulSet.
pub(super) fn creates_sts(plan: &Plan) -> bool {
    let mut steps = plan.steps.iter();
    steps.any(|step| step.reason == Reason::WorkerStsMissing)
}

/// Returns the remaining delay before a deleted worker StatefulSet is recreated.
///
/// If the cache still shows a deleted leader, the garbage collector removes every StatefulSet that
/// is created for it. To slow that loop, the n-th replacement waits until 2^n seconds after the
/// previous creation. A creation time in the future indicates clock skew and causes no delay.
fn recreate_delay(group: &Group<'_>, now: Timestamp) -> Option<Duration> {
    let deletions = group.snapshot.deleted_worker_sts?;
    let elapsed = Duration::try_from(now.duration_since(deletions.created?)).ok()?;
    let doubled = 1_u64.checked_shl(deletions.count).map(Duration::from_secs);
    doubled
        .map_or(MAX_RECREATE_DELAY, |delay| delay.min(MAX_RECREATE_DELAY))
        .checked_sub(elapsed)
        .filter(|remaining| !remaining.is_zero())
}

fn waits_for_leader(group: &Group<'_>) -> bool {
    match group.lws.spec.startup_policy() {
        StartupPolicy::LeaderCreated => false,
        // The `group-ready` readiness gate waits for the workers, so waiting for it would deadlock.
        StartupPolicy::LeaderReady => !group.leader.is_ready_without_group(),
    }
}

/// Checks the existing StatefulSet that has the desired name.
fn check_existing(group: &Group<'_>, sts: &StatefulSet, plan: &mut Plan) -> ControlFlow<()> {
    match classify(&sts.meta, &group.controller()) {
        Ownership::Owned => scheduling::recreate_if_split(group, sts, plan),
        Ownership::Leftover => requeue(plan, RETRY_DELAY),
        Ownership::Foreign => report_conflict(group, conflict_message(group), plan),
    }
    ControlFlow::Break(())
}

/// Reports that an object with another owner has a required name.
fn report_conflict(group: &Group<'_>, message: String, plan: &mut Plan) {
    plan.events.push(failure(group).with_cause(&message));
    plan.errors.push(name_conflict(message));
}

fn create(group: &Group<'_>, topology: Option<(&str, &str)>) -> Step {
    let pod_group = scheduling::worker_pod_group(group);
    let template = WorkerSts {
        lws: group.lws,
        spec: &group.spec,
        leader: group.leader,
        topology,
        pod_group: pod_group.as_ref(),
    };
    let intent = Intent::Create {
        target: Target::new(Kind::StatefulSet, key(group)),
        body: Arc::new(worker_sts(&template)),
        on_already_exists: OnAlreadyExists::AcceptIfControlled {
            controller: group.controller(),
            foreign: conflict_message(group),
        },
        upgrade_managed_fields: false,
    };
    let created = format!(
        "Created worker statefulset for leader pod {}",
        group.leader.key().name
    );
    let event = group.event("GroupsProgressing", Action::Create, created);
    Step::new(Reason::WorkerStsMissing, intent)
        .event_on_success(event)
        .event_on_failure(failure(group))
}

fn key(group: &Group<'_>) -> ObjectKey {
    group.leader.key().sibling(worker_sts_name(group.leader))
}

fn failure(group: &Group<'_>) -> Event {
    group.failed_create(format!(
        "Failed to create worker statefulset for leader pod {}",
        group.leader.key().name
    ))
}

fn conflict_message(group: &Group<'_>) -> String {
    format!(
        "statefulset {} is not controlled by Pod {}",
        key(group),
        group.leader.key().name
    )
}

/// Builds the error for a leader without a DNS name.
pub(super) fn missing_address_error(leader: &Pod) -> PlanError {
    error(format!(
        "leader pod {} has no hostname or subdomain",
        leader.key()
    ))
}
