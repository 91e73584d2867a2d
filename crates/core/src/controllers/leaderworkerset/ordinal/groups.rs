//! Reads the state of each Ordinal group and of the leader StatefulSet, for a rollout and the
//! status.

use std::collections::BTreeSet;
use std::sync::Arc;

use jiff::Timestamp;
use lws_api::names::label;

use super::rollout::{GroupState, GroupStates, StsState};
use crate::controllers::leaderworkerset::leader_workload::LeaderWorkload;
use crate::controllers::leaderworkerset::limits::RolloutLimits;
use crate::controllers::leaderworkerset::snapshot::LwsSnapshot;
use crate::model::numbers::{count, unsigned};
use crate::model::{Health, Pod, StatefulSet, Uid};
use crate::plan::denial::WebhookFailure;
use crate::policies::capacity::Shortage;
use crate::status::conditions::{FAILED_CREATE, REPLICA_FAILURE, find_true};

/// The state of a group that has a leader pod, relative to one revision and one point in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OrdinalGroup {
    /// The leader's `group-index` label.
    pub index: u32,
    /// The leader is named `<lws>-<index>`, and its worker StatefulSet has the same index.
    pub matches_index: bool,
    /// The opposite of [`lacks_worker_sts`](crate::model::GroupView::lacks_worker_sts).
    pub is_complete: bool,
    /// See [`has_updated_leader`](crate::model::GroupView::has_updated_leader).
    pub has_updated_leader: bool,
    /// See [`is_recreating`](crate::model::GroupView::is_recreating).
    pub is_recreating: bool,
    /// See [`is_ready`](crate::model::GroupView::is_ready).
    pub is_ready: bool,
    /// The group is ready, and [`available_at`](crate::model::GroupView::available_at) has passed.
    pub is_available: bool,
    /// See [`health`](crate::model::GroupView::health).
    pub health: Health,
    /// See [`is_updated`](crate::model::GroupView::is_updated).
    pub is_updated: bool,
    /// See [`Pod::is_exhausted`].
    pub is_exhausted: bool,
    /// Its revision [is given up](crate::model::was_rolled_back).
    pub was_rolled_back: bool,
    /// See [`GroupState::must_release_capacity`].
    pub must_release_capacity: bool,
}

/// Returns a group for each leader with a valid index. `is_waiting` tells whether a leader's group
/// has yet to stay ready for `minReadySeconds`.
pub(crate) fn groups(
    snapshot: &LwsSnapshot,
    revision_key: &str,
    is_waiting: impl Fn(&Pod) -> bool,
    now: Timestamp,
) -> Vec<OrdinalGroup> {
    let leader_sts = up_to_date_sts(snapshot, revision_key);
    let rolled_back = snapshot.rollback(revision_key).rolled_back;
    let reclaimable = snapshot.reclaimable(revision_key, now).into_iter();
    let reclaimable: BTreeSet<&Uid> = reclaimable.map(|leader| &leader.meta.uid).collect();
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
            is_exhausted: leader.is_exhausted(),
            was_rolled_back: rolled_back.contains(leader.meta.label(label::REVISION)),
            must_release_capacity: reclaimable.contains(&leader.meta.uid),
        })
    };
    snapshot.leaders.iter().filter_map(group).collect()
}

/// Returns the states of the groups below `replicas`.
///
/// A group that is being recreated counts as missing: the partition decides its next revision.
// Test: `group_serves_only_with_a_live_leader_and_matching_workers`.
pub(crate) fn states(groups: &[OrdinalGroup], replicas: u32) -> GroupStates {
    groups
        .iter()
        .filter(|group| group.index < replicas && group.matches_index && !group.is_recreating)
        .map(|group| {
            // If a new leader has old workers, the group counts as unready, because they are about
            // to be replaced. Test: `group_serves_only_with_a_live_leader_and_matching_workers`.
            let is_mixed = group.has_updated_leader && !group.is_updated;
            // `minReadySeconds` does not apply to an old group: it serves as soon as it is ready,
            // so deleting it would cost capacity. Test:
            // `partition_is_lowered_only_once_the_new_group_is_available`.
            let awaits_min_ready = group.has_updated_leader && !group.is_available;
            let state = GroupState {
                is_ready: group.health.is_serving() && !awaits_min_ready && !is_mixed,
                is_updated: group.has_updated_leader,
                may_be_serving: matches!(group.health, Health::LeaderOnlyReady | Health::Failed)
                    && !group.has_updated_leader
                    && !group.was_rolled_back,
                // An idle group can be ready here, such as one whose worker StatefulSet was scaled
                // down. The floor relies on it then. Test:
                // `group_that_counts_as_ready_does_not_give_way`.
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
    now: Timestamp,
) -> StsState {
    let workload = LeaderWorkload::from(sts);
    let may_replace = !snapshot.lets_old_groups_restart(revision_key);
    StsState {
        replicas: unsigned(sts.replicas),
        partition: unsigned(effective_partition(sts)),
        desired_replicas: workload
            .desired_replicas()
            .unwrap_or(limits.desired_replicas),
        baseline: workload.baseline(),
        on_delete: sts.on_delete,
        is_unobserved: !sts.is_observed(),
        is_edited: is_edited(snapshot, revision_key),
        // A surge can wait for room for days. One failed probe in that time must not get an old
        // group replaced in place.
        // Test: `old_group_keeps_its_nodes_during_its_first_unready_minute`.
        surge_lacks_capacity: may_replace
            && surge_lacks_capacity(snapshot, limits, revision_key)
            && !snapshot
                .non_serving_groups
                .may_all_recover(revision_key, now),
        are_non_serving_groups_broken: may_replace
            && snapshot
                .non_serving_groups
                .are_all_broken(revision_key, limits.desired_replicas),
        rejects_old_leaders: rejects_old_leaders(snapshot, sts, revision_key),
        is_rollback: snapshot.rollback(revision_key).is_rollback,
    }
}

/// Returns whether the surge was refused nodes or quota, so that the rollout may give it up.
///
/// An old surge group does not show that, because the new template may fit. Neither does a missing
/// one, unless a ResourceQuota rejects pods: a rejected leader does not exist.
// Test: `surge_lacks_room_only_if_its_new_groups_were_refused`.
fn surge_lacks_capacity(snapshot: &LwsSnapshot, limits: RolloutLimits, revision_key: &str) -> bool {
    let shortages = &snapshot.shortages;
    // A claim is also missing if the name of its template is mistyped. That must not cost a good
    // group its place. Test: `missing_claim_of_the_surge_replaces_no_revision_that_has_worked`.
    let may_be_mistyped = |shortage: &Shortage| {
        shortage.members.pods().any(Pod::lacks_claim)
            && was_other_revision_available(snapshot, revision_key)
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

/// Returns whether a leader is missing and rejected, and waiting is unlikely to change that.
///
/// A webhook that cannot be reached may return, and a quota may have room again. The group then
/// recovers on its old revision, which is worth the wait only if one has worked.
// Test: `only_a_lasting_rejection_moves_a_missing_leader_to_the_new_template`.
fn rejects_old_leaders(snapshot: &LwsSnapshot, sts: &StatefulSet, revision_key: &str) -> bool {
    let (lws, status) = (&snapshot.lws, &snapshot.lws.status);
    let failure = find_true(&status.conditions, REPLICA_FAILURE);
    let Some(failure) = failure.filter(|it| it.reason == FAILED_CREATE) else {
        return false;
    };
    let webhook = WebhookFailure::from_message(&failure.message);
    let may_pass = lws.exceeds_quota() || matches!(webhook, Some(WebhookFailure::CallFailed(_)));
    // The failure can be that of a new leader, while an old one is only terminating.
    let partition = unsigned(effective_partition(sts).min(sts.replicas));
    let leaders = snapshot.leaders.iter();
    let existing = count(leaders.filter(|leader| leader.meta.group_index() < Some(partition)));
    existing < partition && !(may_pass && was_other_revision_available(snapshot, revision_key))
}

fn was_other_revision_available(snapshot: &LwsSnapshot, revision_key: &str) -> bool {
    let mut revisions = snapshot.lws.status.ever_available_revisions.iter();
    revisions.any(|it| it != revision_key)
}

/// Returns the lowest index that Kubernetes updates. Under `OnDelete` it updates no leader.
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

/// Returns the leader StatefulSet, unless its `status.updateRevision` is known to describe another
/// revision than `revision_key`. With such a status, updated leaders would look old, and could be
/// replaced again.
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
