//! Creates the worker StatefulSet of a group.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use lws_api::leaderworkerset::StartupPolicy;
use lws_api::names::annotation;

use super::name_conflicts::{Names, names};
use super::{Group, error, foreign, placement, scheduling, wake};
use crate::model::{Kind, ObjectKey, Pod, StatefulSet, Target};
use crate::plan::events::{Action, Notice};
use crate::plan::ownership::{Ownership, judge};
use crate::plan::{Accept, Intent, Plan, PlanError, Step, Why};
use crate::resources::worker_sts::{GroupTemplate, worker_set, worker_set_name};

const SOON: Duration = Duration::from_secs(1);
/// The maximum delay before a repeatedly deleted worker StatefulSet is recreated.
const LONGEST_PAUSE: Duration = Duration::from_secs(300);

/// Breaks if the leader is really a worker. Without support for start ordinals, the first worker
/// gets index 0, looks like a leader, and would start an endless chain of StatefulSets.
pub(super) fn leader_is_no_worker(group: &Group<'_>, plan: &mut Plan) -> ControlFlow<()> {
    if group
        .leader
        .meta
        .annotation(annotation::LEADER_NAME)
        .is_empty()
    {
        return ControlFlow::Continue(());
    }
    plan.notices.push(group.failed_create(format!(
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
    if let Some(set) = &group.snapshot.worker_set {
        return meet(group, set, plan);
    }
    // Workers must match their leader's revision, so the live template is no substitute.
    if group.snapshot.revision.is_none() {
        wake(plan, SOON);
        return ControlFlow::Break(());
    }
    if group.leader.hostname.is_empty() || group.leader.subdomain.is_empty() {
        plan.errors.push(no_address(group.leader));
        return ControlFlow::Break(());
    }
    group.check_child_name("hostname", &group.leader.hostname, plan)?;
    let topology = placement::topology(group, plan)?;
    match names(group) {
        Names::Free => match pause(group, now) {
            Some(left) => wake(plan, left),
            None => plan.steps.push(create(group, topology)),
        },
        Names::Held => {}
        Names::Foreign(pod) => {
            let set = worker_set_name(group.leader);
            refuse(
                group,
                format!("pod {} is not controlled by statefulset {set}", pod.key()),
                plan,
            );
        }
    }
    ControlFlow::Continue(())
}

/// Returns whether `plan` creates a worker StatefulSet.
pub(super) fn are_made(plan: &Plan) -> bool {
    let mut steps = plan.steps.iter();
    steps.any(|step| step.why == Why::WorkerSetMissing)
}

/// Returns the remaining delay before a deleted worker StatefulSet is recreated.
///
/// If the cache still shows a deleted leader, the garbage collector removes every StatefulSet that
/// is created for it. To slow that loop, the n-th replacement waits until 2^n seconds after the
/// previous creation. A creation time in the future indicates clock skew and causes no delay.
fn pause(group: &Group<'_>, now: Timestamp) -> Option<Duration> {
    let lost = group.snapshot.lost?;
    let elapsed = Duration::try_from(now.duration_since(lost.created?)).ok()?;
    let doubled = 1_u64.checked_shl(lost.count).map(Duration::from_secs);
    doubled
        .map_or(LONGEST_PAUSE, |pause| pause.min(LONGEST_PAUSE))
        .checked_sub(elapsed)
        .filter(|left| !left.is_zero())
}

fn waits_for_leader(group: &Group<'_>) -> bool {
    match group.lws.spec.startup_policy() {
        StartupPolicy::LeaderCreated => false,
        // A Hash leader is Ready only once its workers are, so waiting for that would deadlock.
        StartupPolicy::LeaderReady if group.leader.is_hash() => !group.leader.containers_ready,
        StartupPolicy::LeaderReady => !group.leader.ready,
    }
}

/// Checks the existing StatefulSet that has the desired name.
fn meet(group: &Group<'_>, set: &StatefulSet, plan: &mut Plan) -> ControlFlow<()> {
    match judge(&set.meta, &group.controller()) {
        Ownership::Ours => scheduling::mend_split(group, set, plan),
        Ownership::Leftover => wake(plan, SOON),
        Ownership::Foreign => refuse(group, foreign_set(group), plan),
    }
    ControlFlow::Break(())
}

/// Reports that a foreign object holds a required name.
fn refuse(group: &Group<'_>, message: String, plan: &mut Plan) {
    plan.notices.push(failure(group).because(&message));
    plan.errors.push(foreign(message));
}

fn create(group: &Group<'_>, topology: Option<(&str, &str)>) -> Step {
    let Group {
        snapshot: _,
        leader,
        lws,
        spec,
    } = group;
    let membership = scheduling::membership(group);
    let template = GroupTemplate {
        lws,
        spec,
        leader,
        topology,
        membership: membership.as_ref(),
    };
    let intent = Intent::Create {
        target: Target {
            kind: Kind::StatefulSet,
            key: key(group),
        },
        body: Arc::new(worker_set(&template)),
        accept: Accept::Controlled {
            by: group.controller(),
            foreign: foreign_set(group),
        },
        claim: false,
    };
    let created = format!(
        "Created worker statefulset for leader pod {}",
        leader.key().name
    );
    let notice = Notice::normal(lws.as_ref(), "GroupsProgressing", Action::Create, created)
        .related(leader.as_ref());
    Step::new(Why::WorkerSetMissing, intent)
        .then(notice)
        .or_else(failure(group))
}

fn key(group: &Group<'_>) -> ObjectKey {
    group.leader.key().sibling(worker_set_name(group.leader))
}

fn failure(group: &Group<'_>) -> Notice {
    group.failed_create(format!(
        "Failed to create worker statefulset for leader pod {}",
        group.leader.key().name
    ))
}

fn foreign_set(group: &Group<'_>) -> String {
    format!(
        "statefulset {} is not controlled by Pod {}",
        key(group),
        group.leader.key().name
    )
}

/// Builds the error for a leader without a DNS name.
pub(super) fn no_address(leader: &Pod) -> PlanError {
    error(format!(
        "leader pod {} has no hostname or subdomain",
        leader.key()
    ))
}
