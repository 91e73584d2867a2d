//! Reads the state of each Ordinal group and of the leader StatefulSet, for a rollout and the
//! status.

use std::collections::BTreeSet;
use std::sync::Arc;

use lws_api::names::label;
use lws_api::record::WriteFailure;
use lws_model::numbers::{count, unsigned};
use lws_model::{Health, Pod, StatefulSet, Timers, Uid};
use lws_policies::capacity::Shortage;

use super::rollout::{GroupState, GroupStates, StsState};
use crate::leader_workload::LeaderWorkload;
use crate::limits::RolloutLimits;
use crate::snapshot::LwsSnapshot;

/// The state of a group that has a leader pod, relative to one revision and one point in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OrdinalGroup {
    /// The leader's `group-index` label.
    pub index: u32,
    /// Whether the leader is named `<lws>-<index>`, and its worker StatefulSet has the same index.
    pub matches_index: bool,
    /// Whether the group has its worker StatefulSet, or needs none.
    pub is_complete: bool,
    /// Whether the leader was created from the current template.
    pub has_updated_leader: bool,
    /// Whether the leader is being deleted and will be recreated.
    pub is_recreating: bool,
    /// Whether the leader and all workers are ready.
    pub is_ready: bool,
    /// Whether the group has been ready for `minReadySeconds`.
    pub is_available: bool,
    pub health: Health,
    /// Whether both the leader and the worker StatefulSet have the current template.
    pub is_updated: bool,
    /// Whether the leader or the worker StatefulSet has a deletion timestamp.
    pub is_terminating: bool,
    /// Whether the group exceeded its restart limit, and is no longer recreated.
    pub is_exhausted: bool,
    /// Whether the user has [rolled back](lws_model::was_rolled_back) from the group's revision.
    pub was_rolled_back: bool,
    /// Whether the group is old and cannot serve, and a new group needs its capacity.
    pub must_release_capacity: bool,
    /// Whether the group is old and unready, and `maxUnavailable: 0` protects it like a group that
    /// serves: it may still become ready, or its capacity is too little for a new group.
    pub keeps_capacity: bool,
}

/// Returns a group for each leader with a valid index. `is_waiting` tells whether a leader's group
/// has yet to stay ready for `minReadySeconds`.
pub(crate) fn groups(
    snapshot: &LwsSnapshot,
    revision_key: &str,
    is_waiting: impl Fn(&Pod) -> bool,
    timers: &Timers,
) -> Vec<OrdinalGroup> {
    let leader_sts = up_to_date_sts(snapshot, revision_key);
    let rolled_back = snapshot.rollback(revision_key).rolled_back;
    let reclaimable = snapshot.reclaimable(revision_key, timers).into_iter();
    let reclaimable: BTreeSet<&Uid> = reclaimable.map(|leader| &leader.meta.uid).collect();
    let non_serving = &snapshot.non_serving_groups;
    let recovering = non_serving.recovering(revision_key, timers);
    let recovering: BTreeSet<&Uid> = recovering.map(|leader| &leader.meta.uid).collect();
    let is_protected = snapshot.lws.starts_new_groups_first();
    let group = |leader: &Arc<Pod>| {
        let index = leader.meta.group_index()?;
        let view = snapshot.group(leader);
        let has_indexed_name = *leader.key().name == format!("{}-{index}", snapshot.lws.key().name);
        let has_mislabeled_workers = view.needs_workers()
            && view
                .worker_sts()
                .is_some_and(|sts| sts.meta.group_index() != Some(index));
        Some(OrdinalGroup {
            index,
            matches_index: has_indexed_name && !has_mislabeled_workers,
            is_complete: !view.lacks_worker_sts(),
            has_updated_leader: view.has_updated_leader(revision_key, leader_sts),
            is_recreating: view.is_recreating(),
            is_ready: view.is_ready(),
            is_available: view.is_ready() && !is_waiting(leader),
            health: view.health(view.is_ready()),
            is_updated: view.is_updated(revision_key, leader_sts),
            is_terminating: leader.meta.is_terminating()
                || view
                    .worker_sts()
                    .is_some_and(|sts| sts.meta.is_terminating()),
            is_exhausted: leader.is_exhausted(),
            was_rolled_back: rolled_back.contains(leader.meta.label(label::REVISION)),
            must_release_capacity: reclaimable.contains(&leader.meta.uid),
            keeps_capacity: is_protected
                && !leader.is_exhausted()
                && !reclaimable.contains(&leader.meta.uid)
                && (recovering.contains(&leader.meta.uid) || non_serving.needs_more_capacity),
        })
    };
    snapshot.leaders.iter().filter_map(group).collect()
}

/// Returns the rollout state of each group with an index below `replicas`.
///
/// A group that is being recreated is left out, because it may return on either revision, depending
/// on the partition.
// Test: `group_serves_only_with_a_live_leader_and_matching_workers`.
pub(crate) fn states(groups: &[OrdinalGroup], replicas: u32) -> GroupStates {
    groups
        .iter()
        .filter(|group| group.index < replicas && group.matches_index && !group.is_recreating)
        .map(|group| {
            // If a new leader has old workers, count the group as unready, because those workers
            // are about to be replaced.
            // Test: `group_serves_only_with_a_live_leader_and_matching_workers`.
            let is_mixed = group.has_updated_leader && !group.is_updated;
            // Apply `minReadySeconds` only to updated groups. An old group serves as soon as it is
            // ready, so the rollout must protect it from then on.
            // Test: `partition_is_lowered_only_once_the_new_group_is_available`.
            let awaits_min_ready = group.has_updated_leader && !group.is_available;
            let state = GroupState {
                is_ready: group.health.is_serving() && !awaits_min_ready && !is_mixed,
                is_updated: group.has_updated_leader,
                is_exhausted: group.is_exhausted,
                may_be_serving: (matches!(group.health, Health::LeaderOnlyReady | Health::Failed)
                    || (group.keeps_capacity && !group.health.is_serving()))
                    && !group.has_updated_leader
                    && !group.was_rolled_back,
                // Never delete a ready group to free its capacity, because the rollout relies on it
                // for `maxUnavailable`. A group can be ready although it cannot serve, for example
                // if its worker StatefulSet was scaled down.
                // Test: `group_that_counts_as_ready_is_not_reclaimed`.
                must_release_capacity: group.must_release_capacity && !group.is_ready,
            };
            (group.index, state)
        })
        .collect()
}

/// Reads the state of the rollout from the leader StatefulSet.
pub(crate) fn sts_state(
    snapshot: &LwsSnapshot,
    sts: &StatefulSet,
    limits: RolloutLimits,
    revision_key: &str,
    timers: &Timers,
) -> StsState {
    let workload = LeaderWorkload::from(sts);
    let non_serving = &snapshot.non_serving_groups;
    let may_replace =
        !snapshot.lets_old_groups_restart(revision_key) && !non_serving.needs_more_capacity;
    StsState {
        replicas: unsigned(sts.replicas),
        partition: unsigned(effective_partition(sts)),
        desired_replicas: workload
            .desired_replicas()
            .unwrap_or(limits.desired_replicas),
        eviction_surge: snapshot.surge_evictions.eviction_surge,
        baseline: workload.baseline(),
        on_delete: sts.on_delete,
        is_unobserved: !sts.is_observed(),
        is_edited: is_edited(snapshot, revision_key),
        // Report no lack of capacity while the old groups have only just become unready. The surge
        // groups of a rollback can be pending for days, and one failed probe would otherwise get an
        // old group replaced.
        // Test: `old_group_keeps_its_nodes_during_its_first_unready_minute`.
        surge_lacks_capacity: may_replace
            && surge_lacks_capacity(snapshot, limits, revision_key)
            && !non_serving.may_all_recover(revision_key, timers),
        old_groups_cannot_serve: may_replace
            && non_serving.are_all_down_for_good(revision_key, limits.desired_replicas, timers),
        rejects_old_leaders: rejects_old_leaders(snapshot, sts, revision_key),
        is_rollback: snapshot.rollback(revision_key).is_rollback,
    }
}

/// Returns whether all surge groups have the new revision and lack nodes or quota. The rollout may
/// then remove them.
///
/// A surge group of an old revision proves nothing, because the new template may fit. If no surge
/// leader exists, the result is true only while a ResourceQuota rejects pods.
// Test: `surge_lacks_capacity_only_if_its_new_groups_lack_nodes_or_quota`.
fn surge_lacks_capacity(snapshot: &LwsSnapshot, limits: RolloutLimits, revision_key: &str) -> bool {
    let shortages = &snapshot.shortages;
    // A template that selects no node can have a mistyped selector, and a missing ResourceClaim can
    // mean a mistyped template name. If another revision has been available, assume a typo, so that
    // its groups are not replaced by a broken template.
    // Tests: `mistyped_selector_while_the_old_group_restarts`,
    // `missing_claim_of_the_surge_replaces_no_revision_that_has_been_available`.
    let may_be_mistyped = |shortage: &Shortage| {
        (snapshot.non_serving_groups.selects_no_node
            || shortage.members.pods().any(Pod::lacks_claim))
            && snapshot.has_other_proven_revision(revision_key)
    };
    let lacks_capacity = |leader: &Pod| shortages.of(leader).is_some_and(|it| !may_be_mistyped(it));
    let mut surge = snapshot
        .leaders
        .iter()
        .filter(|leader| leader.meta.group_index() >= Some(limits.desired_replicas))
        .peekable();
    (shortages.over_quota_since.is_some() || surge.peek().is_some())
        && surge.all(|it| it.meta.label(label::REVISION) == revision_key && lacks_capacity(it))
}

/// Returns whether admission rejects the recreation of an old leader, and waiting is unlikely to
/// help.
///
/// An unreachable webhook or an exceeded quota may be temporary. It counts as a rejection only if
/// no revision other than `revision_key` has ever been available.
// Test: `only_a_lasting_rejection_moves_a_missing_leader_to_the_new_template`.
fn rejects_old_leaders(snapshot: &LwsSnapshot, sts: &StatefulSet, revision_key: &str) -> bool {
    let may_pass = match snapshot.lws.status.record.write_failure {
        Some(WriteFailure::CreateDenied) => snapshot.lws.exceeds_quota(),
        Some(WriteFailure::WebhookUnreachable) => true,
        None | Some(WriteFailure::ClaimMissing | WriteFailure::Other) => return false,
    };
    // The failure may be about a leader of the new template. So also require a
    // missing leader below the partition, where the old template is used.
    let partition = unsigned(effective_partition(sts).min(sts.replicas));
    let leaders = snapshot.leaders.iter();
    let existing = count(leaders.filter(|leader| leader.meta.group_index() < Some(partition)));
    existing < partition && !(may_pass && snapshot.has_other_proven_revision(revision_key))
}

/// Returns the lowest index that the StatefulSet controller updates. Under `OnDelete` it updates no
/// pod, so the result is `replicas`.
pub(crate) fn effective_partition(sts: &StatefulSet) -> i32 {
    if sts.on_delete {
        sts.replicas
    } else {
        sts.partition
    }
}

/// Returns whether the template of the leader StatefulSet was edited without a new revision, as by
/// `kubectl rollout restart`, and some leaders predate the edit.
pub(crate) fn is_edited(snapshot: &LwsSnapshot, revision_key: &str) -> bool {
    up_to_date_sts(snapshot, revision_key).is_some_and(|sts| {
        snapshot.leaders.iter().any(|leader| {
            leader.meta.label(label::REVISION) == revision_key && sts.supersedes(&leader.meta)
        })
    })
}

/// Returns the leader StatefulSet, or `None` if its `status.updateRevision` is known to describe a
/// revision other than `revision_key`. Such a stale status would make updated leaders look old, and
/// they could be replaced again.
// Test: `leader_is_old_after_an_edit_of_the_stateful_set_if_its_status_is_current`.
fn up_to_date_sts<'a>(snapshot: &'a LwsSnapshot, revision_key: &str) -> Option<&'a StatefulSet> {
    let sts = snapshot.leader_sts.as_deref()?;
    let is_stale = sts.meta.label(label::REVISION) != revision_key
        || snapshot.leaders.iter().any(|leader| {
            leader.meta.label(label::REVISION) != revision_key && !sts.supersedes(&leader.meta)
        });
    if is_stale { None } else { Some(sts) }
}

/// Returns a log message for each leader without a valid index.
pub(crate) fn mislabeled_leaders(snapshot: &LwsSnapshot) -> impl Iterator<Item = String> {
    snapshot
        .leaders
        .iter()
        .filter(|leader| leader.meta.group_index().is_none())
        .map(|leader| {
            format!(
                "leader pod {} has group index {:?}",
                leader.key(),
                leader.meta.label(label::GROUP_INDEX)
            )
        })
}
