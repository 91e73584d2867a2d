//! Handles an *exhausted* group: one that exceeded `maxGroupRestarts` or matched a `FailGroup`
//! rule. Its pods are deleted, but a finalizer keeps the pod objects so that no replacement starts.

use jiff::Timestamp;
use lws_api::leaderworkerset::GroupIdentity;
use lws_api::names::{EXHAUSTED_FINALIZER, annotation, label};
use lws_model::state::RestartCounts;
use lws_model::{Deployment, FOREGROUND_FINALIZER, Lws, Pod, PodFailureCause, StatefulSet, state};
use lws_plan::{PlanError, Reason, Step};
use lws_policies::hash_leaders::{is_replaced, is_surplus};
use lws_policies::removal::Removal;
use serde_json::json;

use super::context::GroupContext;
use super::snapshot::GroupSnapshot;
use super::{recreate, steps};

/// The next action on a group that is [exhausted](Pod::is_exhausted) (may not restart again).
pub(super) enum Exhausted<'a> {
    /// Delete the leader. It is already annotated as exhausted (may not restart again), but
    /// [`terminate`] was interrupted before the deletion.
    FinishTerminating,
    /// Remove the finalizers, because the user requested recovery, or a rollout or scale-down
    /// removes the group.
    Finalize {
        /// The restart counts to store, with this group's count removed. `None` if no write is
        /// needed.
        counts: Option<RestartCounts>,
        retained: Vec<&'a Pod>,
    },
}

/// Returns the next action on an exhausted group (one that may not restart again), if any. If the
/// set's StatefulSet or ReplicaSet no longer owns the leader, the action may remove finalizers but
/// never deletes the leader.
// Test: `exhausted_leader_with_another_owner_is_not_deleted`.
pub(super) fn assess<'a>(group: &GroupContext<'a>) -> Result<Option<Exhausted<'a>>, PlanError> {
    let (snapshot, lws, leader) = (group.snapshot, group.lws, group.leader);
    let finalize = |counts: Option<RestartCounts>| {
        let retained = retained_pods(snapshot);
        if counts.is_none() && retained.is_empty() {
            return None;
        }
        Some(Exhausted::Finalize { counts, retained })
    };
    if blocks_workload_deletion(snapshot, lws) || is_obsolete(snapshot, lws, leader)? {
        return Ok(match lws.spec.group_identity() {
            // Leave the restart count, because the LeaderWorkerSet controller removes it.
            GroupIdentity::Ordinal => finalize(None),
            // Clear the restart count, because a later leader would inherit it. If the counts are
            // malformed, remove the finalizers anyway.
            // Test: `finalize_clears_the_restart_count`.
            GroupIdentity::Hash => finalize(cleared_counts(group).unwrap_or_default()),
        });
    }
    let is_terminating = leader.meta.is_terminating();
    // If the user asked to recover the group, remove the finalizers, but only once the leader is
    // terminating. Removing them earlier would leave the failed pods running.
    // Test: `interrupted_exhaustion_is_resumed`.
    if is_terminating && state::is_recovery_requested(&leader.meta) {
        return Ok(finalize(cleared_counts(group)?));
    }
    if !is_terminating && snapshot.is_leader_owned(lws) {
        return Ok(Some(Exhausted::FinishTerminating));
    }
    Ok(None)
}

/// Returns the set's restart counts with this group's count removed, or `None` if the group has no
/// count.
fn cleared_counts(group: &GroupContext<'_>) -> Result<Option<RestartCounts>, PlanError> {
    let mut counts = group.restart_counts()?;
    if !counts.clear(group.leader.meta.label(label::REVISION), group.index()) {
        return Ok(None);
    }
    Ok(Some(counts))
}

/// Stops a group that may not restart again: annotates the leader as exhausted, adds a finalizer to
/// all pods and deletes the leader. The annotation is written first, so that the next reconcile can
/// resume an interrupted sequence.
// Test: `interrupted_exhaustion_is_resumed`.
pub(super) fn terminate(
    group: &GroupContext<'_>,
    cause: Option<PodFailureCause>,
    now: Timestamp,
) -> Vec<Step> {
    let leader = group.leader;
    let mut steps = Vec::from_iter(mark_exhausted(leader));
    for pod in members(group.snapshot, leader) {
        if is_retainable(group, pod) {
            let body = json!({"metadata": {"finalizers": with_exhausted_finalizer(pod)}});
            steps.push(steps::patch_pod(pod, body, Reason::LimitReached));
        }
    }
    steps.extend(recreate::steps(group, &Removal::Exhausted(cause), now));
    steps
}

/// Annotates the leader as exhausted (may not restart again) and adds the finalizer. Also removes
/// any recovery annotation that the user set before this point.
// Test: `exhaustion_annotates_the_leader_and_adds_finalizers_before_the_deletion`.
fn mark_exhausted(leader: &Pod) -> Option<Step> {
    let is_marked = leader.is_exhausted();
    if is_marked && leader.meta.has_finalizer(EXHAUSTED_FINALIZER) {
        return None;
    }
    let (key, value) = state::encode_exhausted();
    let annotations = if is_marked {
        json!({key: value})
    } else {
        json!({key: value, annotation::RECOVER: null})
    };
    let body = json!({"metadata": {
        "annotations": annotations,
        "finalizers": with_exhausted_finalizer(leader),
    }});
    Some(steps::patch_pod(leader, body, Reason::LimitReached))
}

/// Returns whether `pod` is a worker that does not have the exhausted-group finalizer yet.
/// Terminating pods are skipped, because the API server rejects new finalizers on them.
// Test: `exhaustion_annotates_the_leader_and_adds_finalizers_before_the_deletion`.
fn is_retainable(group: &GroupContext<'_>, pod: &Pod) -> bool {
    pod.meta.uid != group.leader.meta.uid
        && !pod.meta.is_terminating()
        && !pod.meta.has_finalizer(EXHAUSTED_FINALIZER)
        && group.snapshot.is_worker_of(&group.leader.meta, pod)
}

/// Returns the pods with the leader's group index and revision, including the leader.
fn members<'a>(snapshot: &'a GroupSnapshot, leader: &'a Pod) -> impl Iterator<Item = &'a Pod> {
    let revision = leader.meta.label(label::REVISION);
    snapshot
        .pods_with_index
        .iter()
        .map(AsRef::as_ref)
        .filter(move |pod: &&Pod| pod.meta.label(label::REVISION) == revision)
}

/// Returns the pods that have the exhausted-group finalizer, in the order in which to remove it.
/// The leader is last, so that its replacement does not start while the old workers still have
/// their names.
// Test: `recovery_clears_the_count_and_finalizes_the_leader_last`.
pub(super) fn retained_pods(snapshot: &GroupSnapshot) -> Vec<&Pod> {
    let Some(leader) = snapshot.leader.as_deref() else {
        return snapshot.pods().filter(|pod| is_retained(pod)).collect();
    };
    members(snapshot, leader)
        .filter(|pod| pod.meta.uid != leader.meta.uid)
        .chain([leader])
        .filter(|pod| is_retained(pod))
        .collect()
}

/// Returns the pods that still have the finalizer of an exhausted (permanently failed) group,
/// although their leader is gone or not exhausted. This happens if a user removes the leader's
/// finalizer by hand. Unless lws removes theirs too, they block the replacement group forever.
// Test: `workers_are_finalized_when_their_exhausted_leader_is_gone`.
pub(super) fn abandoned_pods(snapshot: &GroupSnapshot) -> Vec<&Pod> {
    if snapshot.leader.as_deref().is_some_and(Pod::is_exhausted) {
        return Vec::new();
    }
    snapshot
        .workers
        .iter()
        .chain(&snapshot.leader)
        .map(AsRef::as_ref)
        .filter(|pod| is_retained(pod))
        .collect()
}

fn is_retained(pod: &Pod) -> bool {
    pod.meta.has_finalizer(EXHAUSTED_FINALIZER)
}

/// Returns whether the leaders' StatefulSet, Deployment or ReplicaSet is being deleted in the
/// foreground, and so waits for this group's pods. If their finalizers stayed, that workload could
/// not be recreated, and all other groups would stay down.
// Test: `only_foreground_deletion_of_the_leader_workload_finalizes_the_group`.
fn blocks_workload_deletion(snapshot: &GroupSnapshot, lws: &Lws) -> bool {
    let workloads = [
        snapshot.owned_leader_sts(lws).map(|owned| &owned.meta),
        snapshot.owned_deployment(lws).map(|owned| &owned.meta),
        snapshot.replica_set.as_ref().map(|workload| &workload.meta),
    ];
    workloads
        .into_iter()
        .flatten()
        .any(|meta| meta.is_terminating() && meta.has_finalizer(FOREGROUND_FINALIZER))
}

/// Removes the finalizer and the annotations of an exhausted group from each pod.
pub(super) fn finalize(retained: &[&Pod]) -> Vec<Step> {
    let finalize_pod = |pod: &&Pod| {
        let body = json!({"metadata": {
            "finalizers": without_exhausted_finalizer(pod),
            "annotations": {annotation::RESTART_BUDGET_EXHAUSTED: null, annotation::RECOVER: null},
        }});
        steps::patch_pod(pod, body, Reason::GroupFinalized)
    };
    retained.iter().map(finalize_pod).collect()
}

/// Returns whether a scale-down or a rollout requires the group to be removed now.
fn is_obsolete(snapshot: &GroupSnapshot, lws: &Lws, leader: &Pod) -> Result<bool, PlanError> {
    match lws.spec.group_identity() {
        GroupIdentity::Ordinal => match snapshot.owned_leader_sts(lws) {
            Some(leader_sts) => is_ordinal_group_obsolete(lws, leader_sts, leader),
            None => Ok(false),
        },
        GroupIdentity::Hash => Ok(snapshot
            .owned_deployment(lws)
            .is_some_and(|deployment| is_hash_group_obsolete(snapshot, lws, deployment, leader))),
    }
}

/// Returns whether an exhausted group (one that may not restart again) with Hash identity is no
/// longer needed. That is so if it has an old revision, has been replaced, or exceeds
/// `spec.replicas`.
// Tests: `exhausted_group_is_finalized_if_its_revision_is_old_or_others_fill_all_slots`,
// `exhausted_group_is_kept_if_the_deployment_names_no_revision`.
fn is_hash_group_obsolete(
    snapshot: &GroupSnapshot,
    lws: &Lws,
    deployment: &Deployment,
    leader: &Pod,
) -> bool {
    let desired = deployment.meta.label(label::REVISION);
    let revision = leader.meta.label(label::REVISION);
    let replicas = usize::try_from(lws.spec.replicas()).unwrap_or_default();
    (!desired.is_empty() && desired != revision)
        || is_replaced(&snapshot.leaders, leader)
        || is_surplus(&snapshot.leaders, leader, replicas)
}

/// Returns whether the leader StatefulSet would remove or update this group: its index is beyond
/// `replicas`, or it is outdated and at or above the partition. Fails if the index is malformed.
// Tests: `scale_down_or_rollout_finalizes_the_group`,
// `exhausted_group_is_finalized_only_once_its_stateful_set_would_replace_it`.
fn is_ordinal_group_obsolete(
    lws: &Lws,
    leader_sts: &StatefulSet,
    leader: &Pod,
) -> Result<bool, PlanError> {
    let index = leader.meta.group_index().ok_or_else(|| {
        PlanError::new(format!(
            "parsing group index for pod {}: {:?} is not a valid index",
            leader.key().name,
            leader.meta.label(label::GROUP_INDEX)
        ))
    })?;
    let index = i64::from(index);
    let revision = leader_sts.meta.label(label::REVISION);
    // Use the StatefulSet's status only if its `observedGeneration` is current, because a stale
    // status may describe an earlier template. Otherwise compare only the revision labels.
    // Test: `exhausted_group_is_finalized_only_once_its_stateful_set_would_replace_it`.
    let is_outdated = (!revision.is_empty() && revision != leader.meta.label(label::REVISION))
        || (leader_sts.is_observed() && leader_sts.supersedes(&leader.meta));
    // An `OnDelete` StatefulSet has no partition of its own, so use that of the LeaderWorkerSet.
    let partition = if leader_sts.on_delete {
        lws.spec.partition()
    } else {
        leader_sts.partition
    };
    Ok(index >= i64::from(leader_sts.replicas) || (is_outdated && index >= i64::from(partition)))
}

fn with_exhausted_finalizer(pod: &Pod) -> Vec<&str> {
    let mut finalizers = without_exhausted_finalizer(pod);
    finalizers.push(EXHAUSTED_FINALIZER);
    finalizers
}

fn without_exhausted_finalizer(pod: &Pod) -> Vec<&str> {
    pod.meta
        .finalizers
        .iter()
        .filter(|finalizer| *finalizer != EXHAUSTED_FINALIZER)
        .collect()
}
