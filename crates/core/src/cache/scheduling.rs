//! Cached gang scheduling state: Workloads, PodGroups, and the pods that reference them.
//!
//! A PodGroup can be observed before its pods, so it is deleted only after it has been unneeded for
//! a grace period. The controller decides what is needed, and the cache keeps the start times.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;

use super::change::{Change, Move, Object, Objects, moves};
use super::index::Index;
use super::triggers::Wakes;
use super::{Cache, file, replace};
use crate::model::{
    Environment, Kind, Meta, ObjectKey, Pod, PodGroup, Uid, VolcanoGroup, Workload,
};

#[derive(Clone, Debug, PartialEq, Default)]
pub(super) struct Gangs {
    environment: Environment,
    workloads: Objects<Workload>,
    /// Workloads by the UID of their controller.
    workloads_by: Index<Uid>,
    native: PodGroups<PodGroup>,
    volcano: PodGroups<VolcanoGroup>,
}

/// PodGroups of one scheduler.
#[derive(Clone, Debug, PartialEq)]
pub struct PodGroups<T> {
    objects: Objects<T>,
    /// PodGroups by LeaderWorkerSet name label.
    of_set: Index<ObjectKey>,
    /// Pods by the PodGroup that they reference.
    members: Index<ObjectKey>,
    /// The UID of each unneeded PodGroup, and the time at which it became unneeded.
    unneeded: BTreeMap<ObjectKey, (Uid, Timestamp)>,
}

impl<T> Default for PodGroups<T> {
    fn default() -> Self {
        Self {
            objects: Objects::default(),
            of_set: Index::default(),
            members: Index::default(),
            unneeded: BTreeMap::default(),
        }
    }
}

impl<T> PodGroups<T> {
    /// Returns a PodGroup.
    pub fn get(&self, key: &ObjectKey) -> Option<&Arc<T>> {
        self.objects.get(key)
    }

    /// Returns the PodGroups labeled with the name of a LeaderWorkerSet.
    pub fn of<'a>(&'a self, set: &ObjectKey) -> impl Iterator<Item = &'a Arc<T>> + use<'a, T> {
        self.of_set.at(set).filter_map(|key| self.get(key))
    }

    /// Returns whether any pod references the PodGroup.
    pub fn is_named(&self, pod_group: &ObjectKey) -> bool {
        self.members.at(pod_group).next().is_some()
    }

    /// Returns the time since which the PodGroup has been continuously unneeded.
    pub fn unneeded_since(&self, pod_group: &ObjectKey, uid: &Uid) -> Option<Timestamp> {
        let (of, since) = self.unneeded.get(pod_group)?;
        (of == uid).then_some(*since)
    }

    fn note_member(&mut self, step: &Move<Pod>, named: fn(&Pod) -> &str) {
        for (pod, edit) in step.edits() {
            let name = named(pod);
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
    pub(super) fn note_member(&mut self, step: &Move<Pod>) {
        self.native.note_member(step, |pod| &pod.scheduling_group);
        self.volcano.note_member(step, Pod::volcano_group);
    }
}

impl Cache {
    /// Returns the gang scheduling configuration and the kinds that the API server serves.
    pub fn environment(&self) -> Environment {
        self.gangs.environment
    }

    /// Replaces the capabilities. This enqueues nothing.
    pub fn set_environment(&mut self, environment: Environment) {
        self.gangs.environment = environment;
    }

    /// Returns a Workload.
    pub fn workload(&self, key: &ObjectKey) -> Option<&Arc<Workload>> {
        self.gangs.workloads.get(key)
    }

    /// Returns the Workloads whose controller has this UID.
    pub fn workloads_by<'a>(
        &'a self,
        controller: &Uid,
    ) -> impl Iterator<Item = &'a Arc<Workload>> + use<'a> {
        let keys = self.gangs.workloads_by.at(controller);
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

    /// Marks these PodGroups of a LeaderWorkerSet as unneeded, and its other PodGroups as needed.
    ///
    /// A start time in the future is reset, so that setting the clock back does not delay cleanup.
    pub fn note_unneeded(&mut self, set: &ObjectKey, unneeded: &[Uid], now: Timestamp) {
        note_unneeded(&mut self.gangs.native, set, unneeded, now);
        note_unneeded(&mut self.gangs.volcano, set, unneeded, now);
    }

    /// Applies a change of Workloads.
    pub fn apply_workloads(&mut self, change: Change<Workload>) -> Wakes {
        self.note_newest(Kind::Workload, &change);
        let mut wakes = Wakes::default();
        for step in moves(&self.gangs.workloads, change) {
            replace(&mut self.gangs.workloads, &step);
            for (Workload { meta, .. }, edit) in step.edits() {
                if let Some(owner) = &meta.owner {
                    self.gangs.workloads_by.edit(edit, &owner.uid, &meta.key);
                }
            }
            self.index_orphan(Kind::Workload, &step, &mut wakes);
            self.wake_by_workload(&step, &mut wakes);
        }
        wakes
    }

    /// Applies a change of `scheduling.k8s.io` PodGroups.
    pub fn apply_pod_groups(&mut self, change: Change<PodGroup>) -> Wakes {
        self.note_newest(Kind::PodGroup, &change);
        let mut wakes = Wakes::default();
        for step in moves(&self.gangs.native.objects, change) {
            keep(&mut self.gangs.native, &step);
            self.wake_by_pod_group(&step, &mut wakes);
        }
        wakes
    }

    /// Applies a change of Volcano PodGroups.
    pub fn apply_volcano_groups(&mut self, change: Change<VolcanoGroup>) -> Wakes {
        self.note_newest(Kind::VolcanoPodGroup, &change);
        let mut wakes = Wakes::default();
        for step in moves(&self.gangs.volcano.objects, change) {
            keep(&mut self.gangs.volcano, &step);
            self.wake_by_pod_group(&step, &mut wakes);
        }
        wakes
    }
}

fn note_unneeded<T: Object>(
    groups: &mut PodGroups<T>,
    set: &ObjectKey,
    unneeded: &[Uid],
    now: Timestamp,
) {
    for key in groups.of_set.at(set) {
        let uid = groups.objects.get(key).map(|group| &group.meta().uid);
        match uid.filter(|uid| unneeded.contains(uid)) {
            Some(uid) if groups.members.at(key).next().is_none() => {
                let known = groups.unneeded.get(key);
                let holds = known.is_some_and(|(of, since)| of == uid && *since <= now);
                if !holds {
                    groups.unneeded.insert(key.clone(), (uid.clone(), now));
                }
            }
            Some(_) | None => {
                groups.unneeded.remove(key);
            }
        }
    }
}

fn keep<T: Object>(groups: &mut PodGroups<T>, step: &Move<T>) {
    replace(&mut groups.objects, step);
    file(&mut groups.of_set, step, Meta::set_key);
    if let (Some(old), None) = (&step.old, &step.new) {
        groups.unneeded.remove(&old.meta().key);
    }
}
