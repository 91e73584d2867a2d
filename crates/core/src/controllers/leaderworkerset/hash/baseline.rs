//! Keeps a scale-up or failed groups from blocking a rollout with `groupIdentity: Hash`.

use jiff::Timestamp;
use lws_api::names::label;

use crate::controllers::leaderworkerset::leader_workload::LeaderWorkload;
use crate::controllers::leaderworkerset::limits::RolloutLimits;
use crate::controllers::leaderworkerset::snapshot::LwsSnapshot;
use crate::controllers::leaderworkerset::template::revisions::CurrentRevision;
use crate::model::numbers::count;
use crate::model::{Deployment, Pod};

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
    // before the edit. Test: `only_ready_groups_raise_the_baseline`.
    let workload = LeaderWorkload::from(deployment);
    let recorded = workload
        .baseline()
        .or(workload.desired_replicas())
        .unwrap_or(limits.desired_replicas);
    // A Deployment that is scaled during a rollout adds old groups too. Once they are ready, they
    // are capacity that the rollout must preserve.
    // Test: `baseline_is_kept_while_old_groups_may_exist`.
    let ready_old = snapshot
        .ready_leaders()
        // In the first step, every ready group counts, even one that already has the restored
        // revision, because all of them served before the edit.
        // Test: `groups_of_a_restored_revision_raise_the_baseline`.
        .filter(|leader| revision.template_changed || is_old(leader, &revision.key));
    Some(limits.raise_baseline(recorded, count(ready_old)))
}

/// Returns whether a rollout starts now or has yet to remove an old group.
fn is_rolling(snapshot: &LwsSnapshot, deployment: &Deployment, revision: &CurrentRevision) -> bool {
    // A terminating old leader does not count, because the rollout has already removed it.
    // Test: `baseline_is_kept_while_old_groups_may_exist`.
    let has_old_leader = snapshot
        .leaders
        .iter()
        .any(|leader| !leader.meta.is_terminating() && is_old(leader, &revision.key));
    if revision.template_changed || has_old_leader {
        return true;
    }
    // The pod cache can lag behind the Deployment, so a recorded rollout ends only once the status
    // of the Deployment agrees. Test: `baseline_is_kept_while_old_groups_may_exist`.
    let status = deployment.status;
    let may_have_old =
        status.observed_generation < deployment.meta.generation || status.updated < status.replicas;
    LeaderWorkload::from(deployment).baseline().is_some() && may_have_old
}

/// Returns the number of groups that the Deployment must keep available. It is `floor`, unless that
/// would keep failed old groups. `not_yet_available` of the ready groups are not available yet.
///
/// For example, of 4 groups with a floor of 3, 2 are restored and available, and 2 still run the
/// failed revision. The floor is lowered to 2, so that the failed groups make room.
pub(super) fn lowered_floor(
    snapshot: &LwsSnapshot,
    revision: &CurrentRevision,
    floor: u32,
    not_yet_available: usize,
    now: Timestamp,
) -> u32 {
    let key = &revision.key;
    let is_rollback = snapshot.rollback(key).is_rollback;
    let ready = snapshot.ready_leaders();
    // The Deployment compares the floor with its available groups, so a floor that included the
    // unconfirmed ones would keep failed groups until `minReadySeconds` has passed.
    // Test: `rollback_lowers_the_floor_to_the_groups_that_are_available`.
    let available =
        u32::try_from(ready.clone().count().saturating_sub(not_yet_available)).unwrap_or(0);
    // Only the restored revision works, so no old group is worth waiting for.
    // Test: `rollback_lowers_the_floor_if_only_the_restored_revision_has_ready_groups`.
    if is_rollback && available > 0 && !ready.clone().any(|leader| is_old(leader, key)) {
        return floor.min(available);
    }
    let reclaimable = count(snapshot.reclaimable(key, now).iter());
    if reclaimable == 0 {
        return floor;
    }
    // Some old groups give way to a new one, so the floor drops to the groups that are ready or
    // still loading. Old groups without a node are not counted either, because a ReplicaSet removes
    // those first. Test: `rollback_removes_failed_groups_for_a_restored_one_that_has_no_room`.
    let loading = snapshot.non_serving_groups.count_old(key) - reclaimable;
    floor.min(count(ready).saturating_add(loading))
}

fn is_old(leader: &Pod, revision_key: &str) -> bool {
    leader.meta.label(label::REVISION) != revision_key
}
