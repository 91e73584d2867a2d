//! Derives the state of each group from its leader pod and worker StatefulSet, for
//! `groupIdentity: Ordinal`.
//!
//! A recreated leader reuses its name, so a worker StatefulSet counts only if the current leader
//! pod controls it.
//!
//! A *revision key* is the value of the `template-revision-hash` label.

use std::collections::BTreeSet;

use lws_api::names::label;

use super::rollout::{GroupState, GroupStates};
use super::snapshot::Snapshot;
use crate::model::{Pod, StatefulSet, Uid};
use crate::resources::group_size;

/// The observed state of a group that has a leader pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OrdinalGroup {
    /// The leader's `group-index` label.
    pub index: u32,
    /// The leader is named `<lws>-<index>`, and its worker StatefulSet has the same index.
    pub matches_index: bool,
    /// The worker StatefulSet exists, or the group has size 1.
    pub is_complete: bool,
    /// The leader was created from the current template.
    pub has_updated_leader: bool,
    /// The leader is being deleted, and the StatefulSet will recreate it.
    pub is_recreating: bool,
    /// The leader and all workers are ready.
    pub is_ready: bool,
    /// They have been ready for `minReadySeconds`.
    pub is_available: bool,
    /// The leader or the worker StatefulSet is being deleted. The pods may still be ready.
    pub is_terminating: bool,
    /// Both the leader and the worker StatefulSet have the current revision.
    pub is_updated: bool,
    /// The group is stopped because it exceeded `maxGroupRestarts`.
    pub is_exhausted: bool,
}

/// Returns a group for each leader with a valid index. `waiting` holds the leaders whose groups
/// have yet to stay ready for `minReadySeconds`.
pub(crate) fn groups(
    snapshot: &Snapshot,
    revision_key: &str,
    waiting: &BTreeSet<Uid>,
) -> Vec<OrdinalGroup> {
    let sts = up_to_date_sts(snapshot, revision_key);
    snapshot
        .leaders
        .iter()
        .filter_map(|leader| group(snapshot, leader, revision_key, sts, waiting))
        .collect()
}

/// Returns whether the template of the leader StatefulSet was edited without a new revision, as by
/// `kubectl rollout restart`, and some leaders predate the edit.
pub(super) fn is_edited(snapshot: &Snapshot, revision_key: &str) -> bool {
    up_to_date_sts(snapshot, revision_key).is_some_and(|sts| {
        snapshot.leaders.iter().any(|leader| {
            leader.meta.label(label::REVISION) == revision_key && sts.supersedes(&leader.meta)
        })
    })
}

/// Returns the leader StatefulSet, unless its `status.updateRevision` is known to describe another
/// revision than `revision_key`.
fn up_to_date_sts<'a>(snapshot: &'a Snapshot, revision_key: &str) -> Option<&'a StatefulSet> {
    let sts = snapshot.leader_sts.as_deref()?;
    let is_stale = sts.meta.label(label::REVISION) != revision_key
        || snapshot.leaders.iter().any(|leader| {
            leader.meta.label(label::REVISION) != revision_key && !sts.supersedes(&leader.meta)
        });
    (!is_stale).then_some(sts)
}

/// Returns a log message for each leader without a valid index.
pub(super) fn mislabeled_leaders(snapshot: &Snapshot) -> impl Iterator<Item = String> {
    let leaders = snapshot.leaders.iter();
    let mislabeled = leaders.filter(|leader| leader.meta.group_index().is_none());
    mislabeled.map(|leader| {
        format!(
            "leader pod {} has group index {:?}",
            leader.key(),
            leader.meta.label(label::GROUP_INDEX)
        )
    })
}

/// Returns the states of the groups below `replicas`.
///
/// A group that is being recreated counts as missing: the partition decides its next revision.
pub(crate) fn states(groups: &[OrdinalGroup], replicas: u32) -> GroupStates {
    let existing = groups
        .iter()
        .filter(|group| group.index < replicas && group.matches_index && !group.is_recreating);
    existing
        .map(|group| {
            // Old workers under a new leader are about to be replaced, so do not rely on them.
            let is_mixed = group.has_updated_leader && !group.is_updated;
            // `minReadySeconds` does not apply to an old group: it serves as soon as it is ready,
            // so deleting it would cost capacity.
            let counts_as_ready = if group.has_updated_leader {
                group.is_available
            } else {
                group.is_ready
            };
            let state = GroupState {
                is_ready: counts_as_ready && !group.is_terminating && !is_mixed,
                is_updated: group.has_updated_leader,
            };
            (group.index, state)
        })
        .collect()
}

fn group(
    snapshot: &Snapshot,
    leader: &Pod,
    revision_key: &str,
    leader_sts: Option<&StatefulSet>,
    waiting: &BTreeSet<Uid>,
) -> Option<OrdinalGroup> {
    let index = leader.meta.group_index()?;
    // During a rollout, the size that a group was created with can differ from the spec.
    let live_size = group_size(&snapshot.lws.spec);
    let has_workers = leader.group_size().unwrap_or(live_size) > 1;
    let worker_sts = worker_sts(snapshot, leader);
    let name = format!("{}-{index}", snapshot.lws.key().name);
    let matches_index = *name == *leader.key().name
        && (!has_workers || worker_sts.is_none_or(|sts| sts.meta.group_index() == Some(index)));
    let is_complete = !has_workers || worker_sts.is_some();
    let is_current = |sts: &StatefulSet| sts.meta.label(label::REVISION) == revision_key;
    let has_updated_leader = leader.meta.label(label::REVISION) == revision_key
        && leader_sts.is_none_or(|sts| !sts.supersedes(&leader.meta));
    let is_ready = leader.is_running_and_ready()
        && (!has_workers || worker_sts.is_some_and(StatefulSet::is_ready));
    Some(OrdinalGroup {
        index,
        matches_index,
        is_complete,
        has_updated_leader,
        is_recreating: leader.meta.is_terminating() && !leader.is_exhausted(),
        is_ready,
        is_available: is_ready && !waiting.contains(&leader.meta.uid),
        is_terminating: leader.meta.is_terminating()
            || worker_sts.is_some_and(|sts| sts.meta.is_terminating()),
        is_updated: has_updated_leader && (!has_workers || worker_sts.is_some_and(is_current)),
        is_exhausted: leader.is_exhausted(),
    })
}

fn worker_sts<'a>(snapshot: &'a Snapshot, leader: &Pod) -> Option<&'a StatefulSet> {
    let sts = snapshot.stateful_sets.get(&leader.key().name)?;
    sts.meta.is_controlled_by(&leader.meta.uid).then_some(sts)
}
