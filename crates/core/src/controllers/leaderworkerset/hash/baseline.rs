//! Keeps a scale-up or failed groups from blocking a rollout with `groupIdentity: Hash`.

use lws_api::names::label;

use crate::controllers::leaderworkerset::leader_workload::LeaderWorkload;
use crate::controllers::leaderworkerset::limits::RolloutLimits;
use crate::controllers::leaderworkerset::snapshot::LwsSnapshot;
use crate::controllers::leaderworkerset::template::revisions::{self, CurrentRevision};
use crate::model::{Deployment, GroupView, Pod};

/// Returns the [baseline](LeaderWorkload::baseline) of the rollout; `None` without a rollout.
///
/// A Deployment subtracts `maxUnavailable` from its new replica count. On a full cluster the added
/// groups stay pending, so it would never delete the old groups whose resources they need.
///
/// For example, one edit changes the template and raises `replicas` from 4 to 8, with
/// `maxUnavailable: 1`. The Deployment would wait for 7 available groups. The baseline is 4, so the
/// floor is 3, and the Deployment gets `maxUnavailable: 5`.
pub(crate) fn baseline(
    snapshot: &LwsSnapshot,
    limits: RolloutLimits,
    revision: &CurrentRevision,
) -> Option<u32> {
    let deployment = snapshot.deployment.as_deref()?;
    if !is_rolling(snapshot, deployment, revision) {
        return None;
    }
    // The first step of a rollout finds no recorded baseline, and takes the replica count from
    // before the edit.
    let workload = LeaderWorkload::from(deployment);
    let recorded = workload
        .baseline()
        .or(workload.desired_replicas())
        .unwrap_or(limits.desired_replicas);
    // A Deployment that is scaled during a rollout adds old groups too. Once they are ready, they
    // are capacity that the rollout must preserve.
    let ready_old = snapshot
        .leaders
        .iter()
        .filter(|leader| GroupView::of_leader(leader).is_ready_in_deployment())
        .filter(|leader| revision.template_changed || is_old(leader, &revision.key))
        .count();
    Some(limits.raise_baseline(recorded, u32::try_from(ready_old).unwrap_or(u32::MAX)))
}

/// Returns whether a rollout starts now or has yet to remove an old group.
fn is_rolling(snapshot: &LwsSnapshot, deployment: &Deployment, revision: &CurrentRevision) -> bool {
    let has_old_leader = snapshot
        .leaders
        .iter()
        .any(|leader| !leader.meta.is_terminating() && is_old(leader, &revision.key));
    if revision.template_changed || has_old_leader {
        return true;
    }
    // The pod cache can lag behind the Deployment, so a recorded rollout ends only once the status
    // of the Deployment agrees.
    let status = deployment.status;
    let may_have_old =
        status.observed_generation < deployment.meta.generation || status.updated < status.replicas;
    LeaderWorkload::from(deployment).baseline().is_some() && may_have_old
}

/// Returns the number of available groups in a [rollback](revisions::is_rollback) in which only the
/// restored revision works. `unconfirmed` of the ready groups are not available yet.
///
/// With a floor above that number, the Deployment would keep failed groups. For example, of 4
/// groups with a floor of 3, 2 are restored and available, and 2 still run the failed revision. The
/// floor is lowered to 2, so that the failed groups make room.
pub(super) fn restored_groups(
    snapshot: &LwsSnapshot,
    revision_key: &str,
    unconfirmed: usize,
) -> Option<u32> {
    let leaders = &snapshot.leaders;
    if !revisions::is_rollback(&snapshot.lws, &snapshot.revisions, leaders, revision_key) {
        return None;
    }
    let ready = leaders
        .iter()
        .filter(|leader| GroupView::of_leader(leader).is_ready_in_deployment());
    // A lower floor would let the Deployment remove a group that serves.
    if ready.clone().any(|leader| is_old(leader, revision_key)) {
        return None;
    }
    // A failed surge group can occupy the nodes or quota that the only restored group needs.
    let mut groups = snapshot.shortages.groups.iter();
    let needs_room = snapshot.shortages.over_quota_since.is_some()
        || groups.any(|group| !is_old(&group.members.leader, revision_key));
    match ready.count().saturating_sub(unconfirmed) {
        // The floor stays until a restored group is available, unless that group lacks room.
        0 if !needs_room => None,
        available => u32::try_from(available).ok(),
    }
}

fn is_old(leader: &Pod, revision_key: &str) -> bool {
    leader.meta.label(label::REVISION) != revision_key
}
