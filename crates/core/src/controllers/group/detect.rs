//! Detects the failure, if any, that requires a group to be recreated.
//!
//! The restart policy is that of the group's revision.

use std::cmp::Reverse;

use jiff::Timestamp;
use lws_api::failure::FailureAction;
use lws_api::names::label;

use super::context::GroupContext;
use super::snapshot::{GroupSnapshot, was_worker_of};
use super::{rules, worker_uids};
use crate::cache::{Tombstone, leader_name};
use crate::model::state::WorkerRecord;
use crate::model::{Lws, Phase, Pod, Restart, Uid};
use crate::plan::events::{Action, Event};
use crate::plan::{CauseEvent, PlanError, PodFailureCause};

/// A failed pod.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct PodFailure<'a> {
    /// The pod, or its last observed state if it was deleted.
    pub pod: &'a Pod,
    pub kind: FailureKind,
    /// The restart that caused the failure or preceded the deletion.
    pub restart: Option<&'a Restart>,
    pub action: FailureAction,
}

impl<'a> PodFailure<'a> {
    /// Creates a failure with the default action, to which `failurePolicy.rules` do not apply.
    pub(super) fn new(pod: &'a Pod, kind: FailureKind) -> Self {
        Self {
            pod,
            kind,
            restart: None,
            action: FailureAction::default(),
        }
    }

    fn deleted(group: &GroupContext<'_>, pod: &'a Pod) -> Self {
        Self {
            pod,
            kind: FailureKind::Deleted,
            restart: rules::worst_restart(group, pod).map(|(_, restart)| restart),
            action: rules::action(group, pod, None),
        }
    }

    fn restarted(group: &GroupContext<'_>, pod: &'a Pod) -> Option<Self> {
        if !pod.has_restarted() {
            return None;
        }
        let (action, restart) = rules::worst_restart(group, pod)?;
        Some(Self {
            pod,
            kind: FailureKind::Restarted,
            restart: Some(restart),
            action,
        })
    }

    fn is_disruption(&self) -> bool {
        self.kind == FailureKind::Deleted && self.pod.conditions.is_disrupted()
    }

    /// Returns the time of a restart or a disruption.
    fn time(&self) -> Option<Timestamp> {
        match self.kind {
            FailureKind::Restarted => self.restart?.finished,
            _ => self.pod.conditions.disrupted_at(),
        }
    }
}

/// The ways in which a pod can fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FailureKind {
    /// A container or init container restarted.
    Restarted,
    /// The pod exceeded `startupDeadlineSeconds`.
    StartupDeadline,
    /// The pod exceeded `unreadyDeadlineSeconds`.
    UnreadyDeadline,
    /// The pod is terminating or deleted.
    Deleted,
    /// A leader with `groupIdentity: Hash` reached the phase Failed or Succeeded.
    Terminal,
    /// An earlier failure annotated the leader for recreation once the restart backoff has passed.
    RecreatePending,
    /// A worker whose UID is recorded on the leader no longer exists; see [`worker_uids`].
    WorkerLost,
}

/// The result of checking a group for failures.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Detection<'a> {
    /// The failure that determines what happens to the group.
    pub failed: Option<PodFailure<'a>>,
    /// A failure must be checked again, because the group is still starting.
    pub needs_recheck: bool,
    /// A recreation was skipped because the group has not started.
    pub postponed: bool,
    /// The pod UIDs of tombstones that require no action and can be dropped.
    pub handled_tombstones: Vec<Uid>,
}

/// Checks the leader, the workers by ordinal, the tombstones and the recorded worker UIDs, and
/// selects one failure. Recreating the group resolves the other failures too.
pub(super) fn detect<'a>(group: &GroupContext<'a>) -> Detection<'a> {
    let mut detection = Detection::default();
    if !group.recreates_on_failure() {
        detection.handled_tombstones = group.snapshot.tombstone_uids().collect();
        return detection;
    }
    if group.leader.is_recreate_pending() {
        detection.failed = Some(PodFailure::new(group.leader, FailureKind::RecreatePending));
        return detection;
    }
    let record = WorkerRecord::read(&group.leader.meta);
    let has_started = record.is_some_and(|record| record.started);
    let has_lost_worker = record.is_some_and(|record| !worker_uids::is_intact(group, record));
    let is_starting = |pod: &Pod| group.waits_for_start() && !has_started && is_pending(group, pod);
    let (postponed, mut failures): (Vec<_>, Vec<_>) = existing_pod_failures(group)
        .into_iter()
        .partition(|failed| is_starting(failed.pod));
    detection.needs_recheck = !postponed.is_empty();
    // A newly elected manager can still hold tombstones from before the group started.
    let deleted_before_start = group.waits_for_start() && has_started && !has_lost_worker;
    for tombstone in &group.snapshot.tombstones {
        let pod = tombstone.pod.as_ref();
        if belongs_to_group(group, tombstone) && !deleted_before_start {
            if !is_starting(pod) {
                failures.push(PodFailure::deleted(group, pod));
                failures.extend(PodFailure::restarted(group, pod));
                continue;
            }
            detection.postponed = true;
        }
        detection.handled_tombstones.push(pod.meta.uid.clone());
    }
    if has_lost_worker && is_starting(group.leader) {
        detection.needs_recheck = true;
    } else if has_lost_worker && failures.is_empty() {
        failures.push(PodFailure::new(group.leader, FailureKind::WorkerLost));
    }
    detection.failed = select(group, failures);
    detection.postponed |= detection.needs_recheck;
    detection
}

/// Returns a warning if an unschedulable member keeps a failed group from being recreated.
pub(super) fn unschedulable_member(group: &GroupContext<'_>) -> Option<Event> {
    let pod = group.members().find(|pod| pod.is_unschedulable())?;
    let note = format!(
        "Group {} is not recreated until all its pods have started, and pod {} is unschedulable",
        group.index(),
        pod.key().name
    );
    let event = Event::warning(
        group.lws.as_ref(),
        "GroupUnschedulable",
        Action::Update,
        note,
    );
    Some(event.related(pod))
}

/// Returns an error for each failed worker whose leader cannot be determined. Such pods were
/// created by hand and have no revision, so the restart policy of the current spec applies.
pub(super) fn missing_leader_errors(snapshot: &GroupSnapshot, lws: &Lws) -> Vec<PlanError> {
    if !lws.spec.leader_worker_template.recreates_groups() {
        return Vec::new();
    }
    snapshot
        .workers
        .iter()
        .filter(|pod| has_failed(pod) && leader_name(pod).is_none())
        .map(|pod| PlanError::new(format!("parsing pod name for pod {}", pod.key().name)))
        .collect()
}

/// Returns the failures of existing pods. Workers of a previous leader are ignored, or their
/// termination would recreate every replacement group.
fn existing_pod_failures<'a>(group: &GroupContext<'a>) -> Vec<PodFailure<'a>> {
    let workers = group
        .snapshot
        .workers
        .iter()
        .filter(|pod| group.has_worker(pod));
    let mut failures = Vec::new();
    for pod in std::iter::once(group.leader).chain(workers) {
        if pod.meta.is_terminating() {
            failures.push(PodFailure::deleted(group, pod));
        }
        failures.extend(PodFailure::restarted(group, pod));
    }
    failures
}

/// Selects the failure to act on: the one with the most severe action, and of those the earliest.
fn select<'a>(
    group: &GroupContext<'a>,
    mut failures: Vec<PodFailure<'a>>,
) -> Option<PodFailure<'a>> {
    if failures.is_empty() {
        return None;
    }
    // The kubelet does not delete a pod that it evicts, so others can crash before the deletion.
    let evicted = group
        .members()
        .filter(|pod| pod.is_terminal() && pod.conditions.is_disrupted());
    failures.extend(evicted.map(|pod| PodFailure::deleted(group, pod)));

    // Crashes after a disruption are its consequence, and must not override its action.
    let disruptions = failures.iter().filter(|failed| failed.is_disruption());
    if let Some(disrupted_at) = disruptions.map(PodFailure::time).min() {
        failures.retain(|failed| {
            let is_earlier = failed.time().is_some() && failed.time() < disrupted_at;
            failed.kind != FailureKind::Restarted || is_earlier
        });
    }
    failures
        .into_iter()
        .min_by_key(|failed| (Reverse(failed.action), failed.time()))
}

fn belongs_to_group(group: &GroupContext<'_>, tombstone: &Tombstone) -> bool {
    tombstone.pod.meta.label(label::REVISION) == group.leader.meta.label(label::REVISION)
        && group.snapshot.has_worker_name(&tombstone.pod)
        && was_worker_of(&group.leader.meta, tombstone)
}

fn has_failed(pod: &Pod) -> bool {
    pod.meta.is_terminating() || pod.has_restarted()
}

/// Returns whether a member is missing or Pending. `failed` counts as a member even if it is gone,
/// unless a pod of the same name has replaced it.
fn is_pending(group: &GroupContext<'_>, failed: &Pod) -> bool {
    let size = group.annotated_size(failed);
    let mut members: Vec<_> = group.members().collect();
    if members.iter().all(|pod| pod.key() != failed.key()) {
        members.push(failed);
    }
    u32::try_from(members.len()) != Ok(size)
        || members.iter().any(|pod| pod.phase == Phase::Pending)
}

impl PodFailureCause {
    /// Describes a failure for events and logs.
    pub(super) fn from_failure(failed: &PodFailure<'_>) -> Self {
        let pod = failed.pod;
        let event = match failed.kind {
            FailureKind::Restarted => CauseEvent::Restarted,
            FailureKind::StartupDeadline => CauseEvent::StartupDeadline,
            FailureKind::UnreadyDeadline => CauseEvent::UnreadyDeadline,
            FailureKind::Deleted if pod.reason.is_empty() => CauseEvent::Deleted,
            FailureKind::Terminal if pod.reason.is_empty() => CauseEvent::Terminated,
            FailureKind::Deleted | FailureKind::Terminal => {
                CauseEvent::Disrupted(pod.reason.clone())
            }
            FailureKind::RecreatePending => CauseEvent::BackoffEnded,
            FailureKind::WorkerLost => CauseEvent::WorkerLost,
        };
        let container = match event {
            CauseEvent::Disrupted(_) => None,
            _ => failed.restart.cloned(),
        };
        Self {
            pod: pod.key().name.clone(),
            node: pod.node.clone(),
            event,
            container,
        }
    }
}
