//! Terminates, retains and releases groups that exhausted their restart budget.
//!
//! A finalizer retains the terminated pods. They use no resources, but block a replacement until
//! the user requests recovery, or a rollout or scale-down removes the group.
//!
//! The *restart budget* is `maxGroupRestarts`. To *release* a pod is to remove that finalizer. The
//! *leader workload* is the StatefulSet or Deployment that runs the leader pods.

use lws_api::failure::FailureAction;
use lws_api::leaderworkerset::GroupIdentity;
use lws_api::names::{BUDGET_FINALIZER, annotation, label};
use serde_json::json;

use super::decision::Decision;
use super::snapshot::GroupSnapshot;
use super::{Group, error, steps};
use crate::controllers::leaderworkerset::hash::{is_replaced, is_surplus};
use crate::model::restart_counts::RestartCounts;
use crate::model::{Deployment, Lws, Pod, StatefulSet};
use crate::plan::events::Action;
use crate::plan::{Cause, PlanError, Reason, Step};

/// Parses the restart counts. `leader` is only used in the error message.
pub(super) fn counts(lws: &Lws, leader: &Pod) -> Result<RestartCounts, PlanError> {
    let context = "reading persisted group restart count";
    RestartCounts::from_lws(lws)
        .map_err(|cause| error(format!("{context} for {}: {cause}", leader.key().name)))
}

/// Annotates the leader as exhausted, adds the finalizer to all pods and deletes the leader. The
/// annotation comes first so that an interrupted sequence is resumed.
pub(super) fn exhaust(group: &Group<'_>, cause: Option<Cause>) -> Vec<Step> {
    let leader = group.leader;
    let mut steps: Vec<_> = mark_exhausted(leader).into_iter().collect();
    steps.extend(
        members(group.snapshot, leader)
            .filter(|pod| is_retainable(group, pod))
            .map(|pod| {
                let body = json!({"metadata": {"finalizers": with_budget_finalizer(pod)}});
                steps::patch_pod(pod, body, Reason::BudgetExhausted)
            }),
    );
    let summary = match Decision::read(leader).map(|decision| decision.action) {
        Some(FailureAction::FailGroup) => "A FailGroup rule matched",
        _ => "Restart budget exhausted",
    };
    let note = format!(
        "{summary}; terminated group {} and stopped automatic recovery",
        group.index()
    );
    let event = group.warning("ReplicaRestartBudgetExceeded", Action::Delete, note);
    steps.push(
        steps::delete_pod(leader, Reason::BudgetExhausted)
            .event_on_success(event)
            .caused_by(cause),
    );
    steps
}

/// Marks the leader as exhausted, and discards a recovery request that predates the exhaustion.
fn mark_exhausted(leader: &Pod) -> Option<Step> {
    let is_marked = leader.is_exhausted();
    if is_marked && leader.meta.has_finalizer(BUDGET_FINALIZER) {
        return None;
    }
    let annotations = if is_marked {
        json!({annotation::RESTART_BUDGET_EXHAUSTED: "true"})
    } else {
        json!({annotation::RESTART_BUDGET_EXHAUSTED: "true", annotation::RECOVER: null})
    };
    let body = json!({"metadata": {"annotations": annotations, "finalizers": with_budget_finalizer(leader)}});
    Some(steps::patch_pod(leader, body, Reason::BudgetExhausted))
}

/// Returns whether a worker needs the finalizer. The API server rejects new finalizers on
/// terminating pods.
fn is_retainable(group: &Group<'_>, pod: &Pod) -> bool {
    pod.meta.uid != group.leader.meta.uid
        && !pod.meta.is_terminating()
        && !pod.meta.has_finalizer(BUDGET_FINALIZER)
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

/// Removes the finalizers. The leader is last, or its replacement would start while the old workers
/// still hold their names.
pub(super) fn release(snapshot: &GroupSnapshot) -> Vec<Step> {
    let Some(leader) = &snapshot.leader else {
        return snapshot.pods().filter_map(release_pod).collect();
    };
    let workers = members(snapshot, leader).filter(|pod| pod.meta.uid != leader.meta.uid);
    workers
        .filter_map(release_pod)
        .chain(release_pod(leader))
        .collect()
}

/// Releases retained pods that have no exhausted leader, for example because a user removed the
/// leader's finalizers. They could never be recovered, and would block the replacement group.
pub(super) fn release_abandoned(snapshot: &GroupSnapshot) -> Vec<Step> {
    if snapshot.leader.as_deref().is_some_and(Pod::is_exhausted) {
        return Vec::new();
    }
    let pods = snapshot.workers.iter().chain(&snapshot.leader);
    pods.filter_map(|pod| release_pod(pod)).collect()
}

/// Returns whether the foreground deletion of the leader's workload waits for this group. The
/// workload cannot be recreated until then, which keeps all other groups down.
fn blocks_workload_deletion(snapshot: &GroupSnapshot, lws: &Lws) -> bool {
    let workloads = [
        snapshot.owned_leader_sts(lws).map(|owned| &owned.meta),
        snapshot.owned_deployment(lws).map(|owned| &owned.meta),
        snapshot.replica_set.as_ref().map(|workload| &workload.meta),
    ];
    let mut workloads = workloads.into_iter().flatten();
    workloads.any(|meta| meta.is_terminating() && meta.has_finalizer("foregroundDeletion"))
}

fn release_pod(pod: &Pod) -> Option<Step> {
    pod.meta.has_finalizer(BUDGET_FINALIZER).then(|| {
        let body = json!({"metadata": {
            "finalizers": without_budget_finalizer(pod),
            "annotations": {annotation::RESTART_BUDGET_EXHAUSTED: null, annotation::RECOVER: null},
        }});
        steps::patch_pod(pod, body, Reason::GroupReleased)
    })
}

/// Plans the next steps for an exhausted group. If the leader workload no longer owns the leader,
/// the group can be released but is never deleted.
pub(super) fn reconcile_exhausted(group: &Group<'_>) -> Result<Vec<Step>, PlanError> {
    let (snapshot, lws, leader) = (group.snapshot, group.lws, group.leader);
    if blocks_workload_deletion(snapshot, lws) || is_obsolete(snapshot, lws, leader)? {
        return Ok(match lws.spec.group_identity() {
            // The LeaderWorkerSet controller prunes the restart count.
            GroupIdentity::Ordinal => release(snapshot),
            // Clear the restart count, which a later leader would inherit. Malformed counts must
            // not block the release.
            GroupIdentity::Hash => {
                recover(snapshot, lws, leader).unwrap_or_else(|_| release(snapshot))
            }
        });
    }
    let is_terminating = leader.meta.is_terminating();
    if is_terminating && leader.meta.annotation(annotation::RECOVER) == "true" {
        recover(snapshot, lws, leader)
    } else if !is_terminating && snapshot.is_leader_owned(lws) {
        // Resume an interrupted termination.
        Ok(exhaust(group, None))
    } else {
        Ok(Vec::new())
    }
}

/// Clears the restart count before releasing the pods, so that the new group starts at 0.
fn recover(snapshot: &GroupSnapshot, lws: &Lws, leader: &Pod) -> Result<Vec<Step>, PlanError> {
    let mut counts = counts(lws, leader)?;
    let cleared = counts.clear(
        leader.meta.label(label::REVISION),
        leader.meta.label(label::GROUP_INDEX),
    );
    let clear = cleared.then(|| steps::patch_lws(lws, counts.patch(), Reason::GroupReleased));
    Ok(clear.into_iter().chain(release(snapshot)).collect())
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

/// Returns whether the group is outdated, already replaced, or in excess of `spec.replicas`.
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

fn is_ordinal_group_obsolete(
    lws: &Lws,
    leader_sts: &StatefulSet,
    leader: &Pod,
) -> Result<bool, PlanError> {
    let index = leader.meta.group_index().ok_or_else(|| {
        error(format!(
            "parsing group index for pod {}: {:?} is not a valid index",
            leader.key().name,
            leader.meta.label(label::GROUP_INDEX)
        ))
    })?;
    let index = i64::from(index);
    let revision = leader_sts.meta.label(label::REVISION);
    let is_outdated = (!revision.is_empty() && revision != leader.meta.label(label::REVISION))
        || (leader_sts.is_observed() && leader_sts.supersedes(&leader.meta));
    // With `OnDelete`, the StatefulSet's own partition does not control the rollout.
    let partition = if leader_sts.on_delete {
        lws.spec.partition()
    } else {
        leader_sts.partition
    };
    Ok(index >= i64::from(leader_sts.replicas) || (is_outdated && index >= i64::from(partition)))
}

fn with_budget_finalizer(pod: &Pod) -> Vec<&str> {
    let mut finalizers = without_budget_finalizer(pod);
    finalizers.push(BUDGET_FINALIZER);
    finalizers
}

fn without_budget_finalizer(pod: &Pod) -> Vec<&str> {
    pod.meta
        .finalizers
        .iter()
        .map(AsRef::as_ref)
        .filter(|finalizer| *finalizer != BUDGET_FINALIZER)
        .collect()
}
