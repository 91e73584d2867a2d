//! Caches the objects for gang scheduling: Workloads, PodGroups, and the pods that reference them.
//!
//! A new PodGroup can appear in the cache before its pods and look unneeded. So it is deleted only
//! after it has been unneeded for a grace period. The controller decides which PodGroups are
//! needed, and the cache stores when each became unneeded.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use lws_model::{
    Capabilities, Kind, Meta, ObjectKey, Pod, PodGroup, PriorityClass, Uid, VolcanoGroup, Workload,
};

use super::change::{Change, Delta, Object, Objects, deltas};
use super::index::Index;
use super::triggers::Triggers;
use super::{Cache, controller_uid, replace, update_index};

#[derive(Clone, Debug, PartialEq, Default)]
pub(super) struct Gangs {
    capabilities: Capabilities,
    workloads: Objects<Workload>,
    workloads_by_controller: Index<Uid>,
    native: PodGroups<PodGroup>,
    volcano: PodGroups<VolcanoGroup>,
    priority_classes: Arc<PriorityClasses>,
}

/// All PriorityClasses. The namespace of each key is empty.
pub type PriorityClasses = BTreeMap<ObjectKey, Arc<PriorityClass>>;

/// PodGroups of one scheduler.
#[derive(Clone, Debug, PartialEq)]
pub struct PodGroups<T> {
    objects: Objects<T>,
    /// PodGroups by the LeaderWorkerSet in their labels.
    by_lws: Index<ObjectKey>,
    /// Pods by the PodGroup that they reference.
    members: Index<ObjectKey>,
    /// The UID of each unneeded PodGroup, and the time at which it became unneeded.
    unneeded: BTreeMap<ObjectKey, (Uid, Timestamp)>,
}

impl<T> Default for PodGroups<T> {
    fn default() -> Self {
        Self {
            objects: Objects::default(),
            by_lws: Index::default(),
            members: Index::default(),
            unneeded: BTreeMap::default(),
        }
    }
}

impl<T> PodGroups<T> {
    /// Returns the PodGroup with this key, regardless of its owner.
    pub fn get(&self, key: &ObjectKey) -> Option<&Arc<T>> {
        self.objects.get(key)
    }

    /// Returns the PodGroups labeled with the name of a LeaderWorkerSet.
    pub fn for_lws<'a>(
        &'a self,
        lws_key: &ObjectKey,
    ) -> impl Iterator<Item = &'a Arc<T>> + use<'a, T> {
        self.by_lws.get(lws_key).filter_map(|key| self.get(key))
    }

    /// Returns whether any pod references the PodGroup.
    pub fn is_referenced(&self, pod_group: &ObjectKey) -> bool {
        self.members.get(pod_group).next().is_some()
    }

    /// Returns the time since which the PodGroup has been continuously unneeded.
    pub fn unneeded_since(&self, pod_group: &ObjectKey, uid: &Uid) -> Option<Timestamp> {
        let (actual, since) = self.unneeded.get(pod_group)?;
        if actual == uid { Some(*since) } else { None }
    }

    fn index_member(&mut self, delta: &Delta<Pod>, pod_group_name: fn(&Pod) -> &str) {
        for (pod, edit) in delta.edits() {
            let name = pod_group_name(pod);
            if name.is_empty() {
                continue;
            }
            let group = pod.key().sibling(name);
            self.members.edit(edit, &group, pod.key());
            self.unneeded.remove(&group);
        }
    }
}

impl Gangs {
    pub(super) fn index_member(&mut self, delta: &Delta<Pod>) {
        self.native.index_member(delta, |pod| &pod.scheduling_group);
        self.volcano.index_member(delta, Pod::volcano_group);
    }
}

impl Cache {
    /// Returns which optional features are enabled and which optional kinds the API server serves.
    pub fn capabilities(&self) -> Capabilities {
        self.gangs.capabilities
    }

    /// Replaces the enabled features and served kinds. This triggers no reconcile.
    pub fn set_capabilities(&mut self, capabilities: Capabilities) {
        self.gangs.capabilities = capabilities;
    }

    /// Returns the Workload with this key, regardless of its owner.
    pub fn workload(&self, key: &ObjectKey) -> Option<&Arc<Workload>> {
        self.gangs.workloads.get(key)
    }

    /// Returns the Workloads whose controller has this UID.
    pub fn workloads_by<'a>(
        &'a self,
        controller: &Uid,
    ) -> impl Iterator<Item = &'a Arc<Workload>> + use<'a> {
        let keys = self.gangs.workloads_by_controller.get(controller);
        keys.filter_map(|key| self.workload(key))
    }

    /// Returns the `scheduling.k8s.io` PodGroups.
    pub fn pod_groups(&self) -> &PodGroups<PodGroup> {
        &self.gangs.native
    }

    /// Returns the Volcano PodGroups.
    pub fn volcano_groups(&self) -> &PodGroups<VolcanoGroup> {
        &self.gangs.volcano
    }

    /// Returns the PriorityClasses. They are watched only if Volcano is the provider.
    pub fn priority_classes(&self) -> &Arc<PriorityClasses> {
        &self.gangs.priority_classes
    }

    /// Marks these PodGroups of a LeaderWorkerSet as unneeded, and its other PodGroups as needed.
    ///
    /// If a PodGroup is recorded as unneeded since a future time, that time is reset to `now`, so
    /// that setting the clock back does not delay its deletion.
    pub fn mark_unneeded(&mut self, lws_key: &ObjectKey, unneeded: &[Uid], now: Timestamp) {
        mark_unneeded(&mut self.gangs.native, lws_key, unneeded, now);
        mark_unneeded(&mut self.gangs.volcano, lws_key, unneeded, now);
    }

    /// Applies a Workload watch event or list, and returns the keys to reconcile.
    pub fn apply_workloads(&mut self, change: Change<Workload>) -> Triggers {
        self.record_latest_version(Kind::Workload, &change);
        let mut triggers = Triggers::default();
        for delta in deltas(&self.gangs.workloads, change) {
            replace(&mut self.gangs.workloads, &delta);
            let index = &mut self.gangs.workloads_by_controller;
            update_index(index, &delta, controller_uid);
            self.index_orphan(Kind::Workload, &delta, &mut triggers);
            self.trigger_for_workload(&delta, &mut triggers);
        }
        triggers
    }

    /// Applies a `scheduling.k8s.io` PodGroup watch event or list, and returns the keys to
    /// reconcile.
    pub fn apply_pod_groups(&mut self, change: Change<PodGroup>) -> Triggers {
        self.record_latest_version(Kind::PodGroup, &change);
        let mut triggers = Triggers::default();
        for delta in deltas(&self.gangs.native.objects, change) {
            store(&mut self.gangs.native, &delta);
            self.trigger_for_pod_group(&delta, &mut triggers);
        }
        triggers
    }

    /// Applies a PriorityClass watch event or list. Such changes are rare, so this enqueues all
    /// groups with a Volcano PodGroup, whichever class they use.
    pub fn apply_priority_classes(&mut self, change: Change<PriorityClass>) -> Triggers {
        let changed = deltas(&self.gangs.priority_classes, change);
        for delta in &changed {
            replace(Arc::make_mut(&mut self.gangs.priority_classes), delta);
        }
        let mut triggers = Triggers::default();
        if !changed.is_empty() {
            for group in self.gangs.volcano.objects.values() {
                self.trigger_pod_group_users(&group.meta, &mut triggers);
            }
        }
        triggers
    }

    /// Applies a Volcano PodGroup watch event or list, and returns the keys to reconcile.
    pub fn apply_volcano_groups(&mut self, change: Change<VolcanoGroup>) -> Triggers {
        self.record_latest_version(Kind::VolcanoPodGroup, &change);
        let mut triggers = Triggers::default();
        for delta in deltas(&self.gangs.volcano.objects, change) {
            store(&mut self.gangs.volcano, &delta);
            self.trigger_for_pod_group(&delta, &mut triggers);
        }
        triggers
    }
}

fn mark_unneeded<T: Object>(
    groups: &mut PodGroups<T>,
    lws_key: &ObjectKey,
    unneeded: &[Uid],
    now: Timestamp,
) {
    for key in groups.by_lws.get(lws_key) {
        let uid = groups.objects.get(key).map(|group| &group.meta().uid);
        match uid {
            // Check again that no pod uses the PodGroup, because one may have joined since the
            // snapshot was taken.
            Some(uid) if unneeded.contains(uid) && groups.members.get(key).next().is_none() => {
                let known = groups.unneeded.get(key);
                let is_current =
                    known.is_some_and(|(actual, since)| actual == uid && *since <= now);
                if !is_current {
                    groups.unneeded.insert(key.clone(), (uid.clone(), now));
                }
            }
            Some(_) | None => {
                groups.unneeded.remove(key);
            }
        }
    }
}

fn store<T: Object>(groups: &mut PodGroups<T>, delta: &Delta<T>) {
    replace(&mut groups.objects, delta);
    update_index(&mut groups.by_lws, delta, Meta::lws_key);
    if let Some(old) = delta.deletion() {
        groups.unneeded.remove(&old.meta().key);
    }
}
