//! Indexes pods, and keeps a tombstone (the last observed state) of each deleted worker and failed
//! leader.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use lws_api::names::{EXHAUSTED_FINALIZER, label};
use lws_model::identity::parse_ordinal;
use lws_model::membership::worker_ordinal_of;
use lws_model::{ControllerRef, FOREGROUND_FINALIZER, ObjectKey, Pod, Uid, state};

use super::Cache;
use super::change::{Delta, Objects};
use super::index::{Edit, Index, KeySet};

/// How long a standby manager remembers a deleted pod. This must be longer than a leader election,
/// so that the new active manager still handles the deletion.
pub const TOMBSTONE_TTL: Duration = Duration::from_secs(60);

/// The maximum number of deleted pods that are remembered per group. Without a limit, a tenant
/// could fill the manager's memory through a group whose reconcile keeps failing.
pub(super) const MAX_TOMBSTONES: usize = 256;

/// The maximum length of a pod name. A longer `leader-name` annotation is ignored, because it could
/// be 256 KiB and would be copied into indexes and queues.
const MAX_NAME_LENGTH: usize = 253;

/// The last state of a deleted worker pod, kept so that a reconcile can detect the deletion.
///
/// A StatefulSet can replace a worker before its group is reconciled. If `llm-0-1` is deleted and
/// recreated between two reconciles, both find a complete group, and only the tombstone shows the
/// failure. The tombstone is kept until a reconcile has handled it, or until the leader starts
/// terminating, which recreates the group anyway.
///
/// With Ordinal identity, a leader that failed before its deletion also leaves a tombstone, so that
/// the failure can be applied to its replacement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tombstone {
    /// The last observed state of the pod.
    pub pod: Arc<Pod>,
    /// The leader pod that controlled the worker's StatefulSet, if that StatefulSet was observed.
    pub sts_owner: Option<ControllerRef>,
    /// How many consecutive pods with this name a kubelet has [rejected](Pod::is_rejected). The
    /// count restarts once this record is removed.
    pub rejections: u32,
    /// When `Cache::expire_tombstones` first saw this deleted pod. A standby manager forgets the
    /// pod [`TOMBSTONE_TTL`] later.
    ttl_start: Option<Duration>,
}

/// The cached pods of one group. The group's key is the name of its leader pod, even if that pod
/// does not exist.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct CachedGroup {
    has_leader: bool,
    workers: KeySet,
    /// The last state of the most recently deleted pod of each name.
    tombstones: BTreeMap<ObjectKey, Tombstone>,
}

impl CachedGroup {
    /// Iterates over the worker pods, ordered by name.
    pub fn workers<'a>(&'a self, cache: &'a Cache) -> impl Iterator<Item = &'a Arc<Pod>> {
        self.workers.iter().filter_map(|key| cache.pod(key))
    }

    /// Iterates over the deleted pods that no reconcile has handled yet, ordered by name. They can
    /// include a failed leader, so a group may consist of deleted pods only.
    pub fn tombstones(&self) -> impl Iterator<Item = &Tombstone> {
        self.tombstones.values()
    }

    fn is_empty(&self) -> bool {
        !self.has_leader && self.workers.is_empty() && self.tombstones.is_empty()
    }
}

/// Returns the key of a pod's group, which is the name of its leader. A worker whose leader is
/// unknown gets its own key, so that a reconcile reports the problem.
pub(super) fn group_of(pod: &Pod) -> ObjectKey {
    if pod.is_leader() {
        return pod.key().clone();
    }
    leader_name(pod).map_or_else(|| pod.key().clone(), |leader| pod.key().sibling(leader))
}

/// Returns a worker's `leader-name` annotation, or else its name without the ordinal.
pub fn leader_name(pod: &Pod) -> Option<&str> {
    match state::leader_name(&pod.meta.annotations) {
        Some(name) if name.len() <= MAX_NAME_LENGTH => Some(name),
        Some(_) | None => Some(parse_ordinal(&pod.key().name)?.0),
    }
}

/// Returns whether the pod is a leader with the [`group-replacement` scheduling
/// gate](Pod::is_gated).
pub(super) fn is_gated_leader(pod: &Pod) -> bool {
    pod.is_leader() && pod.is_gated()
}

/// Returns whether all fields that [`Pods::update_index`] reads are equal.
fn has_same_index_keys(old: &Pod, new: &Pod) -> bool {
    let (a, b) = (&old.meta, &new.meta);
    a.labels == b.labels
        && a.annotations == b.annotations
        && a.finalizers == b.finalizers
        && a.is_terminating() == b.is_terminating()
        && old.gates == new.gates
        && old.node == new.node
        && old.is_unschedulable() == new.is_unschedulable()
        && old.is_blocked() == new.is_blocked()
        && old.is_terminal() == new.is_terminal()
}

/// All pods and their indexes.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub(super) struct Pods {
    pub(super) objects: Objects<Pod>,
    pub(super) groups: BTreeMap<ObjectKey, CachedGroup>,
    /// Leader pods by LeaderWorkerSet.
    pub(super) leaders: Index<ObjectKey>,
    /// Pods by LeaderWorkerSet and `group-index` label.
    pub(super) by_group_index: Index<(ObjectKey, Box<str>)>,
    /// Groups with at least one pod, by LeaderWorkerSet.
    pub(super) groups_by_lws: Index<ObjectKey>,
    /// Groups whose leader has the `group-replacement` scheduling gate, by LeaderWorkerSet.
    pub(super) gated: Index<ObjectKey>,
    /// Groups that wait for their `restartBackoff`, by LeaderWorkerSet.
    pub(super) in_backoff: Index<ObjectKey>,
    /// *Retained* groups, by LeaderWorkerSet. These groups [may not restart
    /// again](Pod::is_exhausted), and a finalizer keeps at least one of their pods. A frozen group
    /// whose leader has exited is retained too.
    pub(super) retained: Index<ObjectKey>,
    /// Groups with an [unschedulable](Pod::is_unschedulable) pod, by LeaderWorkerSet.
    pub(super) unschedulable: Index<ObjectKey>,
    /// Pods that are [blocked](Pod::is_blocked) from starting, by LeaderWorkerSet.
    pub(super) blocked: Index<ObjectKey>,
    /// Terminating pods, by LeaderWorkerSet.
    pub(super) terminating: Index<ObjectKey>,
    /// Pods by node name.
    pub(super) by_node: Index<Box<str>>,
}

impl Pods {
    /// Updates the pod, its indexes and its group's record of deleted pods. For a deleted worker,
    /// `sts_owner` is the leader that controls its StatefulSet.
    pub(super) fn apply(&mut self, delta: &Delta<Pod>, sts_owner: Option<ControllerRef>) {
        match (&delta.old, &delta.new) {
            // Most updates change only the status, which is not indexed.
            (Some(old), Some(new)) if has_same_index_keys(old, new) => {
                self.objects.insert(new.key().clone(), new.clone());
            }
            (old, new) => {
                if let Some(old) = old {
                    self.objects.remove(old.key());
                    self.update_index(old, Edit::Remove);
                }
                if let Some(new) = new {
                    self.objects.insert(new.key().clone(), new.clone());
                    self.update_index(new, Edit::Add);
                }
            }
        }
        let Some(old) = &delta.old else {
            return;
        };
        if old.is_leader() {
            // If the leader is terminating or gone, forget its deleted workers, because the whole
            // group is being removed anyway.
            if !delta.new.as_deref().is_some_and(is_live_leader) {
                self.clear_tombstones(old);
            }
            if let Some(failed) = failed_leader(old, delta.new.as_ref()) {
                self.insert_tombstone(old.key().clone(), failed, None);
            }
        } else if delta.new.is_none() {
            self.add_tombstone(old, sts_owner);
        }
    }

    pub(super) fn for_lws<'a>(
        &'a self,
        lws_key: &'a ObjectKey,
    ) -> impl Iterator<Item = &'a ObjectKey> + use<'a> {
        self.by_group_index
            .range((lws_key.clone(), Box::default()), move |(actual, _)| {
                actual == lws_key
            })
    }

    fn update_index(&mut self, pod: &Pod, edit: Edit) {
        let group = group_of(pod);
        self.update_group(&group, pod, edit);
        if !pod.node.is_empty() {
            self.by_node.edit(edit, &pod.node, pod.key());
        }
        let Some(lws_key) = pod.meta.lws_key() else {
            return;
        };
        self.groups_by_lws.edit(edit, &lws_key, &group);
        if pod.meta.has_finalizer(EXHAUSTED_FINALIZER)
            || (pod.is_terminal() && state::is_frozen(&pod.meta))
        {
            self.retained.edit(edit, &lws_key, &group);
        }
        if pod.is_leader() {
            self.leaders.edit(edit, &lws_key, pod.key());
        }
        if is_gated_leader(pod) {
            self.gated.edit(edit, &lws_key, &group);
        }
        if pod.is_leader() && pod.is_recreate_pending() {
            self.in_backoff.edit(edit, &lws_key, &group);
        }
        if pod.is_unschedulable() {
            self.unschedulable.edit(edit, &lws_key, &group);
        }
        if pod.meta.is_terminating() {
            self.terminating.edit(edit, &lws_key, pod.key());
        }
        if pod.is_blocked() {
            self.blocked.edit(edit, &lws_key, pod.key());
        }
        let index = pod.meta.label(label::GROUP_INDEX);
        self.by_group_index
            .edit(edit, &(lws_key, index.into()), pod.key());
    }

    fn update_group(&mut self, key: &ObjectKey, pod: &Pod, edit: Edit) {
        let group = self.groups.entry(key.clone()).or_default();
        if pod.is_leader() {
            group.has_leader = edit == Edit::Add;
        } else {
            group.workers.edit(edit, pod.key());
        }
        self.drop_if_empty(key);
    }

    /// Remembers a deleted worker as a [`Tombstone`], so that a reconcile can treat the deletion as
    /// a failure. Does nothing if the leader is missing or terminating, because the whole group is
    /// then being removed anyway.
    fn add_tombstone(&mut self, pod: &Arc<Pod>, sts_owner: Option<ControllerRef>) {
        let key = group_of(pod);
        let Some(leader) = self.objects.get(&key) else {
            return;
        };
        if !is_live_leader(leader) || worker_ordinal_of(leader, pod).is_none() {
            return;
        }
        self.insert_tombstone(key, pod, sts_owner);
    }

    fn insert_tombstone(
        &mut self,
        group: ObjectKey,
        pod: &Arc<Pod>,
        sts_owner: Option<ControllerRef>,
    ) {
        let tombstones = &mut self.groups.entry(group).or_default().tombstones;
        let earlier = tombstones.get(pod.key()).map_or(0, |it| it.rejections);
        let tombstone = Tombstone {
            pod: pod.clone(),
            sts_owner,
            rejections: if pod.is_rejected {
                earlier.saturating_add(1)
            } else {
                0
            },
            ttl_start: None,
        };
        if tombstones.len() < MAX_TOMBSTONES || tombstones.contains_key(pod.key()) {
            tombstones.insert(pod.key().clone(), tombstone);
        }
    }

    /// Records `leader` on the tombstones (deleted workers) of the StatefulSet `sts`, for when
    /// `sts` is cached only after their deletion. A recorded leader is never overwritten, so that
    /// an old failure cannot recreate a later group.
    pub(super) fn resolve_tombstone_owners(
        &mut self,
        sts: &Uid,
        leader: &ControllerRef,
        group: &ObjectKey,
    ) {
        let Some(group) = self.groups.get_mut(group) else {
            return;
        };
        for tombstone in group.tombstones.values_mut() {
            if tombstone.sts_owner.is_none() && tombstone.pod.meta.is_controlled_by(sts) {
                tombstone.sts_owner = Some(leader.clone());
            }
        }
    }

    /// Forgets the deleted workers of a leader's group. The record of a failed leader is kept.
    fn clear_tombstones(&mut self, leader: &Pod) {
        if let Some(group) = self.groups.get_mut(leader.key()) {
            group
                .tombstones
                .retain(|_, tombstone| tombstone.pod.meta.uid == leader.meta.uid);
        }
        self.drop_if_empty(leader.key());
    }

    pub(super) fn remove_tombstone(&mut self, key: &ObjectKey, pod: &Uid) {
        if let Some(group) = self.groups.get_mut(key) {
            group
                .tombstones
                .retain(|_, tombstone| tombstone.pod.meta.uid != *pod);
        }
        self.drop_if_empty(key);
    }

    pub(super) fn expire_tombstones(&mut self, now: Duration) {
        for group in self.groups.values_mut() {
            group.tombstones.retain(|_, tombstone| {
                let start = *tombstone.ttl_start.get_or_insert(now);
                now.saturating_sub(start) <= TOMBSTONE_TTL
            });
        }
        self.groups.retain(|_, group| !group.is_empty());
    }

    fn drop_if_empty(&mut self, key: &ObjectKey) {
        if self.groups.get(key).is_some_and(CachedGroup::is_empty) {
            self.groups.remove(key);
        }
    }
}

fn is_live_leader(pod: &Pod) -> bool {
    pod.is_leader() && !pod.meta.is_terminating()
}

/// Returns the last state of an Ordinal leader if its StatefulSet is deleting it because it failed.
///
/// The pod must have failed before its deletion began, because even a healthy pod can end as
/// `Failed` when it is deleted. A foreground deletion is ignored: it comes from the group
/// controller, which has already handled the failure.
fn failed_leader<'a>(old: &'a Arc<Pod>, new: Option<&'a Arc<Pod>>) -> Option<&'a Arc<Pod>> {
    if old.is_hash() {
        return None;
    }
    let has_failed = old.is_terminal() && !old.meta.is_terminating();
    match new {
        None if has_failed || old.is_rejected => Some(old),
        Some(new)
            if has_failed
                && new.is_leader()
                && new.meta.is_terminating()
                && !new.meta.has_finalizer(FOREGROUND_FINALIZER) =>
        {
            Some(new)
        }
        None | Some(_) => None,
    }
}
