//! Keeps a scale-up or failed groups from blocking a rollout with `groupIdentity: Hash`.

use lws_api::names::label;
use lws_model::numbers::count;
use lws_model::{Deployment, Pod, Timers};

use crate::leader_workload::LeaderWorkload;
use crate::limits::RolloutLimits;
use crate::snapshot::LwsSnapshot;
use crate::template::revisions::CurrentRevision;

/// Returns the [baseline](LeaderWorkload::baseline): the number of groups before the rollout.
/// Returns `None` without a rollout.
///
/// A Deployment subtracts `maxUnavailable` from its new replica count. On a full cluster, added
/// groups stay pending, so the Deployment would never delete the old groups whose nodes they need.
///
/// For example, one edit changes the template and raises `replicas` from 4 to 8, with
/// `maxUnavailable: 1`. The Deployment would wait for 7 available groups. With the baseline of 4,
/// only 3 must stay available, so the Deployment gets `maxUnavailable: 5`.
pub(crate) fn baseline(
    snapshot: &LwsSnapshot,
    limits: RolloutLimits,
    revision: &CurrentRevision,
) -> Option<u32> {
    let deployment = snapshot.deployment.as_deref()?;
    if !is_rolling(snapshot, deployment, revision) {
        return None;
    }
    // At the start of a rollout, no baseline (the group count before the rollout) is stored yet.
    // Use the replica count from before the edit.
    // Test: `only_ready_groups_raise_the_baseline`.
    let workload = LeaderWorkload::from(deployment);
    let recorded = workload
        .baseline()
        .or(workload.desired_replicas())
        .unwrap_or(limits.desired_replicas);
    // Scaling a Deployment during a rollout also adds old groups. Once they are ready, count them
    // among the groups that the rollout must preserve.
    // Test: `baseline_is_kept_while_old_groups_may_exist`.
    let ready_old = snapshot
        .ready_leaders()
        // If the template has just changed, count every ready group as old, because it served
        // before the edit. In a rollback, that includes groups of the restored revision.
        // Test: `groups_of_a_restored_revision_raise_the_baseline`.
        .filter(|leader| revision.template_changed || is_old(leader, &revision.key));
    Some(limits.raise_baseline(recorded, count(ready_old)))
}

/// Returns whether a rollout is starting or still has old groups to remove.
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
    // The pod cache may be missing an old leader. So a rollout in progress ends only once the
    // Deployment's status also shows no old replicas.
    // Test: `baseline_is_kept_while_old_groups_may_exist`.
    let status = deployment.status;
    let may_have_old =
        status.observed_generation < deployment.meta.generation || status.updated < status.replicas;
    LeaderWorkload::from(deployment).baseline().is_some() && may_have_old
}

/// Returns how many groups the Deployment must keep available. That is normally `floor`, but is
/// lowered if `floor` would prevent the deletion of failed old groups. `not_yet_available` counts
/// the ready groups that still wait for `minReadySeconds`.
///
/// For example, `floor` is 3 of 4 groups. After a rollback, 2 groups are available and 2 still run
/// the failed revision. The result is 2, so the Deployment deletes the failed groups.
pub(super) fn lowered_floor(
    snapshot: &LwsSnapshot,
    revision: &CurrentRevision,
    floor: u32,
    not_yet_available: usize,
    timers: &Timers,
) -> u32 {
    let key = &revision.key;
    let is_rollback = snapshot.rollback(key).is_rollback;
    let ready = snapshot.ready_leaders();
    // Count the available groups as the Deployment does: without those that still wait for
    // `minReadySeconds`. With a higher count, the Deployment would keep failed groups during that
    // wait.
    // Test: `rollback_lowers_the_floor_to_the_groups_that_are_available`.
    let available =
        u32::try_from(ready.clone().count().saturating_sub(not_yet_available)).unwrap_or(0);
    // If only the restored revision has ready groups after a rollback, assume that the other groups
    // have failed. Let the Deployment delete them all at once.
    // Test: `rollback_lowers_the_floor_if_only_the_restored_revision_has_ready_groups`.
    if is_rollback && available > 0 && !ready.clone().any(|leader| is_old(leader, key)) {
        return floor.min(available);
    }
    let reclaimable = count(snapshot.reclaimable(key, timers).iter());
    if reclaimable == 0 {
        return floor;
    }
    // A new group needs the nodes or quota of old groups that cannot serve. To let the Deployment
    // delete those groups, lower the minimum to the number of groups that are ready or still
    // loading. Ignore unscheduled old groups, because a ReplicaSet deletes them first.
    // Test: `rollback_removes_failed_groups_for_a_restored_one_that_lacks_capacity`.
    let loading = snapshot.non_serving_groups.count_old(key) - reclaimable;
    floor.min(count(ready).saturating_add(loading))
}

fn is_old(leader: &Pod, revision_key: &str) -> bool {
    leader.meta.label(label::REVISION) != revision_key
}
