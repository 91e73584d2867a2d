//! Detects the failure, if any, that requires a group to be recreated.
//!
//! The restart policy is that of the group's revision. The caller has already handled terminating
//! and exhausted leaders, and `restart` applies the budget and the backoff afterwards.

use lws_api::leaderworkerset::RestartPolicy;
use lws_api::names::{annotation, label};

use super::snapshot::{GroupSnapshot, was_worker_of};
use super::worker_uids::WorkerRecord;
use super::{Group, error};
use crate::cache::{Tombstone, leader_name};
use crate::model::{Lws, Phase, Pod, Uid};
use crate::plan::events::{Action, Event};
use crate::plan::{Cause, CauseEvent, PlanError};

/// A failed pod.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct PodFailure<'a> {
    /// The pod, or its last observed state if it was deleted.
    pub pod: &'a Pod,
    pub kind: FailureKind,
}

/// The ways in which a pod can fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FailureKind {
    /// A container or init container restarted.
    Restarted,
    /// The pod is terminating or deleted.
    Deleted,
    /// A Hash leader reached the phase Failed or Succeeded.
    Terminal,
    /// The leader is marked for recreation after the backoff of an earlier failure.
    RecreatePending,
    /// A worker that is recorded on the leader no longer exists.
    WorkerLost,
}

/// The result of checking a group for failures.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Detection<'a> {
    /// The first failure that requires a recreation.
    pub failed: Option<PodFailure<'a>>,
    /// A failure must be checked again, because the group is still starting.
    pub needs_recheck: bool,
    /// A recreation was skipped because the group has not started.
    pub postponed: bool,
    /// The pod UIDs of tombstones that require no action and can be dropped.
    pub handled_tombstones: Vec<Uid>,
}

/// Checks the leader, the workers by ordinal, the tombstones and the recorded worker UIDs, and
/// stops at the first failure. One recreation resolves all others.
pub(super) fn detect<'a>(group: &Group<'a>) -> Detection<'a> {
    let mut detection = Detection::default();
    let tombstones = &group.snapshot.tombstones;
    if !group.spec.leader_worker_template.recreates_groups() {
        detection.handled_tombstones = tombstones
            .iter()
            .map(|tombstone| tombstone.pod.meta.uid.clone())
            .collect();
        return detection;
    }
    let live = leader_failure(group.leader).into_iter().chain(
        group
            .snapshot
            .workers
            .iter()
            .filter_map(|pod| worker_failure(group, pod)),
    );
    let record = WorkerRecord::parse(group.leader);
    let has_started = record.is_some_and(|record| record.started);
    let has_lost_worker = record.is_some_and(|record| !record.is_intact(group));
    let is_starting = |pod: &Pod| waits_for_start(group) && !has_started && is_pending(group, pod);
    for failed in live {
        if failed.kind == FailureKind::RecreatePending || !is_starting(failed.pod) {
            detection.failed = Some(failed);
            return detection;
        }
        detection.needs_recheck = true;
    }
    // A manager that becomes leader can still hold tombstones from before the group started.
    let deleted_before_start = waits_for_start(group) && has_started && !has_lost_worker;
    for tombstone in tombstones {
        let pod = tombstone.pod.as_ref();
        if belongs_to_group(group, tombstone) && !deleted_before_start {
            if !is_starting(pod) {
                detection.failed = Some(PodFailure {
                    pod,
                    kind: FailureKind::Deleted,
                });
                return detection;
            }
            detection.postponed = true;
        }
        detection.handled_tombstones.push(pod.meta.uid.clone());
    }
    if has_lost_worker && is_starting(group.leader) {
        detection.needs_recheck = true;
    } else if has_lost_worker {
        detection.failed = Some(PodFailure {
            pod: group.leader,
            kind: FailureKind::WorkerLost,
        });
    }
    detection.postponed |= detection.needs_recheck;
    detection
}

/// Returns a warning if an unschedulable member keeps a failed group from being recreated.
pub(super) fn unschedulable_member(group: &Group<'_>) -> Option<Event> {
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
/// created by hand and have no revision, so the live restart policy applies.
pub(super) fn missing_leader_errors(snapshot: &GroupSnapshot, lws: &Lws) -> Vec<PlanError> {
    let failed = snapshot
        .workers
        .iter()
        .filter(|pod| failure(pod).is_some() && leader_name(pod).is_none());
    failed
        .filter(|_| lws.spec.leader_worker_template.recreates_groups())
        .map(|pod| error(format!("parsing pod name for pod {}", pod.key().name)))
        .collect()
}

fn leader_failure(leader: &Pod) -> Option<PodFailure<'_>> {
    let kind = if leader.is_recreate_pending() {
        Some(FailureKind::RecreatePending)
    } else {
        failure(leader)
    };
    kind.map(|kind| PodFailure { pod: leader, kind })
}

/// Returns the failure of a worker. Workers of a previous leader are ignored, or their termination
/// would recreate every replacement group.
fn worker_failure<'a>(group: &Group<'_>, pod: &'a Pod) -> Option<PodFailure<'a>> {
    let kind = failure(pod)?;
    group.has_worker(pod).then_some(PodFailure { pod, kind })
}

fn belongs_to_group(group: &Group<'_>, tombstone: &Tombstone) -> bool {
    has_same_revision(group, &tombstone.pod)
        && group.snapshot.has_worker_name(&tombstone.pod)
        && was_worker_of(&group.leader.meta, tombstone)
}

fn has_same_revision(group: &Group<'_>, pod: &Pod) -> bool {
    pod.meta.label(label::REVISION) == group.leader.meta.label(label::REVISION)
}

fn failure(pod: &Pod) -> Option<FailureKind> {
    if pod.meta.is_terminating() {
        Some(FailureKind::Deleted)
    } else {
        pod.has_restarted().then_some(FailureKind::Restarted)
    }
}

/// Returns whether failures only count once every pod of the group has started.
pub(super) fn waits_for_start(group: &Group<'_>) -> bool {
    match group.spec.leader_worker_template.restart_policy() {
        RestartPolicy::RecreateGroupAfterStart => true,
        RestartPolicy::Default | RestartPolicy::None | RestartPolicy::RecreateGroupOnPodRestart => {
            group
                .lws
                .meta
                .annotations
                .get(annotation::RECREATE_AFTER_START)
                .is_some()
        }
    }
}

/// Returns whether a member is missing or Pending. `failed` counts as a member even if it is gone,
/// unless a pod of the same name has replaced it.
fn is_pending(group: &Group<'_>, failed: &Pod) -> bool {
    let size = failed.group_size().unwrap_or_else(|| group.size());
    let mut members: Vec<_> = group.members().collect();
    if members.iter().all(|pod| pod.key() != failed.key()) {
        members.push(failed);
    }
    u32::try_from(members.len()) != Ok(size)
        || members.iter().any(|pod| pod.phase == Phase::Pending)
}

impl Cause {
    /// Describes a failure for events and logs.
    pub(super) fn from_failure(failed: &PodFailure<'_>) -> Self {
        let pod = failed.pod;
        let event = match failed.kind {
            FailureKind::Restarted => CauseEvent::Restarted,
            FailureKind::Deleted if pod.reason.is_empty() => CauseEvent::Deleted,
            FailureKind::Terminal if pod.reason.is_empty() => CauseEvent::Terminated,
            FailureKind::Deleted | FailureKind::Terminal => {
                CauseEvent::Disrupted(pod.reason.clone())
            }
            FailureKind::RecreatePending => CauseEvent::BackoffEnded,
            FailureKind::WorkerLost => CauseEvent::WorkerLost,
        };
        let container = match event {
            CauseEvent::Restarted | CauseEvent::Deleted => pod.restart.clone(),
            CauseEvent::Disrupted(_)
            | CauseEvent::Terminated
            | CauseEvent::BackoffEnded
            | CauseEvent::WorkerLost => None,
        };
        Self {
            pod: pod.key().name.clone(),
            node: pod.node.clone(),
            event,
            container,
        }
    }
}
