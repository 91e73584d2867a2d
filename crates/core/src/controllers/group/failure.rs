//! Which failure, if any, recreates a group now (FAIL-1 … FAIL-4, FAIL-31 … FAIL-36).
//!
//! Decided from the pods of the snapshot and the tombstones, and from the spec as of the group's revision. Says nothing about budget and
//! back-off, and never looks at a leader that is terminating or exhausted: those end the run before (FAIL-42, FAIL-43).

use lws_api::leaderworkerset::RestartPolicy;
use lws_api::names::{annotation, label};

use super::snapshot::{GroupSnapshot, was_worker_of};
use super::worker_uids::Record;
use super::{Group, error};
use crate::cache::{Tombstone, leader_name};
use crate::model::{Lws, Phase, Pod, Uid};
use crate::plan::events::{Action, Notice};
use crate::plan::{Cause, CauseEvent, PlanError};

/// A failed pod.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Failed<'a> {
    /// The pod, live or as last seen.
    pub pod: &'a Pod,
    /// How it failed.
    pub how: How,
}

/// How a pod failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum How {
    /// FAIL-1: a container restarted.
    Restarted,
    /// FAIL-2: it is terminating or gone.
    Deleted,
    /// It is a leader of a Hash set, and it is over.
    Over,
    /// FAIL-64: it is a leader whose group is to be recreated since an earlier failure.
    RecreatePending,
    /// It is a leader whose recorded workers no longer all exist.
    WorkerLost,
}

/// What a look at all pods of a group gave.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Search<'a> {
    /// The first failure that counts, in the order of FAIL-30.
    pub failed: Option<Failed<'a>>,
    /// FAIL-33: a failed pod is there, but the group is still starting.
    pub look_again: bool,
    /// A recreation was skipped because the group has not started.
    pub postponed: bool,
    /// Tombstones that the run is done with; without the failed one.
    pub judged: Vec<Uid>,
}

/// FAIL-30 steps 6–8: leader, workers, tombstones, up to the first failure that counts (FAIL-48).
pub(super) fn search<'a>(group: &Group<'a>) -> Search<'a> {
    let mut search = Search::default();
    let tombstones = &group.snapshot.tombstones;
    if !group.spec.leader_worker_template.recreates_groups() {
        search.judged = tombstones
            .iter()
            .map(|tombstone| tombstone.pod.meta.uid.clone())
            .collect();
        return search;
    }
    let live = leader_failure(group.leader).into_iter().chain(
        group
            .snapshot
            .workers
            .iter()
            .filter_map(|pod| worker_failure(group, pod)),
    );
    let record = Record::of(group.leader);
    let has_started = record.is_some_and(|record| record.started);
    let has_lost_worker = record.is_some_and(|record| !record.is_intact(group));
    let is_starting = |pod: &Pod| waits_for_start(group) && !has_started && is_pending(group, pod);
    for failed in live {
        if failed.how == How::RecreatePending || !is_starting(failed.pod) {
            search.failed = Some(failed);
            return search;
        }
        search.look_again = true;
    }
    // A replica that takes over can still hold tombstones from before the group started.
    let deleted_before_start = waits_for_start(group) && has_started && !has_lost_worker;
    for tombstone in tombstones {
        let pod = tombstone.pod.as_ref();
        if is_recent(group, tombstone) && !deleted_before_start {
            if !is_starting(pod) {
                search.failed = Some(Failed {
                    pod,
                    how: How::Deleted,
                });
                return search;
            }
            search.postponed = true;
        }
        search.judged.push(pod.meta.uid.clone());
    }
    if has_lost_worker && is_starting(group.leader) {
        search.look_again = true;
    } else if has_lost_worker {
        search.failed = Some(Failed {
            pod: group.leader,
            how: How::WorkerLost,
        });
    }
    search.postponed |= search.look_again;
    search
}

/// Returns a warning if an unschedulable member keeps a failed group from being recreated.
pub(super) fn unschedulable_member(group: &Group<'_>) -> Option<Notice> {
    let pod = group.members().find(|pod| pod.is_unschedulable())?;
    let note = format!(
        "Group {} is not recreated until all its pods have started, and pod {} is unschedulable",
        group.index(),
        pod.key().name
    );
    let notice = Notice::warning(
        group.lws.as_ref(),
        "GroupUnschedulable",
        Action::Update,
        note,
    );
    Some(notice.related(pod))
}

/// FAIL-34: failed workers that name no leader; each is a group by itself. No controller of ours made them, so they have no
/// revision and the live policy counts.
pub(super) fn without_leader_name(snapshot: &GroupSnapshot, lws: &Lws) -> Vec<PlanError> {
    let failed = snapshot
        .workers
        .iter()
        .filter(|pod| failure(pod).is_some() && leader_name(pod).is_none());
    failed
        .filter(|_| lws.spec.leader_worker_template.recreates_groups())
        .map(|pod| error(format!("parsing pod name for pod {}", pod.key().name)))
        .collect()
}

fn leader_failure(leader: &Pod) -> Option<Failed<'_>> {
    let how = if leader.is_recreate_pending() {
        Some(How::RecreatePending)
    } else {
        failure(leader)
    };
    how.map(|how| Failed { pod: leader, how })
}

/// FAIL-35, FAIL-36: leftovers of an earlier leader never recreate the new group.
fn worker_failure<'a>(group: &Group<'_>, pod: &'a Pod) -> Option<Failed<'a>> {
    let how = failure(pod)?;
    group.has_worker(pod).then_some(Failed { pod, how })
}

fn is_recent(group: &Group<'_>, tombstone: &Tombstone) -> bool {
    has_same_revision(group, &tombstone.pod)
        && group.snapshot.has_worker_name(&tombstone.pod)
        && was_worker_of(&group.leader.meta, tombstone)
}

fn has_same_revision(group: &Group<'_>, pod: &Pod) -> bool {
    pod.meta.label(label::REVISION) == group.leader.meta.label(label::REVISION)
}

fn failure(pod: &Pod) -> Option<How> {
    if pod.meta.is_terminating() {
        Some(How::Deleted)
    } else {
        pod.has_restarted().then_some(How::Restarted)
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
    pub(super) fn of(failed: &Failed<'_>) -> Self {
        let pod = failed.pod;
        let event = match failed.how {
            How::Restarted => CauseEvent::Restarted,
            How::Deleted if pod.reason.is_empty() => CauseEvent::Deleted,
            How::Over if pod.reason.is_empty() => CauseEvent::Over,
            How::Deleted | How::Over => CauseEvent::Disrupted(pod.reason.clone()),
            How::RecreatePending => CauseEvent::BackoffEnded,
            How::WorkerLost => CauseEvent::WorkerLost,
        };
        let container = match event {
            CauseEvent::Restarted | CauseEvent::Deleted => pod.restart.clone(),
            CauseEvent::Disrupted(_)
            | CauseEvent::Over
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
