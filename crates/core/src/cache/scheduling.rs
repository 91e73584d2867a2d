//! What gang scheduling goes by: who schedules, Workloads, PodGroups, and which of these the pods name.
//!
//! Nothing here decides whether an object is needed; a PodGroup that was found not to be is remembered as such until it is, or a pod names it.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;

use super::change::{Change, Move, Object, Objects, moves};
use super::index::{Edit, Index};
use super::triggers::Wakes;
use super::{Cache, file, replace};
use crate::model::{
    Environment, Kind, Meta, ObjectKey, Pod, PodGroup, Uid, VolcanoGroup, Workload,
};

#[derive(Clone, Debug, PartialEq, Default)]
pub(super) struct Gangs {
    environment: Environment,
    workloads: Objects<Workload>,
    /// Controller → Workloads that it controls.
    workloads_by: Index<Uid>,
    native: PodGroups<PodGroup>,
    volcano: PodGroups<VolcanoGroup>,
}

/// PodGroups of one scheduler.
#[derive(Clone, Debug, PartialEq)]
pub struct PodGroups<T> {
    objects: Objects<T>,
    /// Set → PodGroups that carry its name.
    of_set: Index<ObjectKey>,
    /// PodGroup → pods that name it.
    members: Index<ObjectKey>,
    /// Since when PodGroups have not been needed.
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
    /// A PodGroup.
    pub fn get(&self, key: &ObjectKey) -> Option<&Arc<T>> {
        self.objects.get(key)
    }

    /// PodGroups that carry the name of `set`.
    pub fn of<'a>(&'a self, set: &ObjectKey) -> impl Iterator<Item = &'a Arc<T>> + use<'a, T> {
        self.of_set.at(set).filter_map(|key| self.get(key))
    }

    /// NAT-44: a pod names the PodGroup.
    pub fn is_named(&self, pod_group: &ObjectKey) -> bool {
        self.members.at(pod_group).next().is_some()
    }

    /// NAT-44: since when the PodGroup with this UID has not been needed, if that is known.
    pub fn unneeded_since(&self, pod_group: &ObjectKey, uid: &Uid) -> Option<Timestamp> {
        let (of, since) = self.unneeded.get(pod_group)?;
        (of == uid).then_some(*since)
    }

    /// A pod that names one came, went or changed.
    fn note_member(&mut self, step: &Move<Pod>, named: fn(&Pod) -> &str) {
        for (version, edit) in [(&step.old, Edit::Remove), (&step.new, Edit::Add)] {
            let Some(pod) = version else { continue };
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
    /// A pod came, went or changed.
    pub(super) fn note_member(&mut self, step: &Move<Pod>) {
        self.native.note_member(step, |pod| &pod.scheduling_group);
        self.volcano.note_member(step, Pod::volcano_group);
    }
}

impl Cache {
    /// Who schedules, and what the API server serves of it.
    pub fn environment(&self) -> Environment {
        self.gangs.environment
    }

    /// The scheduler and the served kinds are these from now on; what that changes for sets is for them to find out.
    pub fn set_environment(&mut self, environment: Environment) {
        self.gangs.environment = environment;
    }

    /// A Workload.
    pub fn workload(&self, key: &ObjectKey) -> Option<&Arc<Workload>> {
        self.gangs.workloads.get(key)
    }

    /// NAT-37: Workloads that the object with this UID controls.
    pub fn workloads_by<'a>(
        &'a self,
        controller: &Uid,
    ) -> impl Iterator<Item = &'a Arc<Workload>> + use<'a> {
        let keys = self.gangs.workloads_by.at(controller);
        keys.filter_map(|key| self.workload(key))
    }

    /// PodGroups of Kubernetes itself.
    pub fn pod_groups(&self) -> &PodGroups<PodGroup> {
        &self.gangs.native
    }

    /// PodGroups of Volcano.
    pub fn volcano_groups(&self) -> &PodGroups<VolcanoGroup> {
        &self.gangs.volcano
    }

    /// NAT-44: of the PodGroups that carry the name of `set`, those with these UIDs are not needed at `now`. What was noted by a clock that has
    /// gone back since is noted anew, or it would count for nothing as long as that clock was ahead.
    pub fn note_unneeded(&mut self, set: &ObjectKey, unneeded: &[Uid], now: Timestamp) {
        note_unneeded(&mut self.gangs.native, set, unneeded, now);
        note_unneeded(&mut self.gangs.volcano, set, unneeded, now);
    }

    /// Takes a change of Workloads.
    pub fn apply_workloads(&mut self, change: Change<Workload>) -> Wakes {
        self.note_newest(Kind::Workload, &change);
        let mut wakes = Wakes::default();
        for step in moves(&self.gangs.workloads, change) {
            replace(&mut self.gangs.workloads, &step);
            for (version, edit) in [(&step.old, Edit::Remove), (&step.new, Edit::Add)] {
                let meta = version.as_ref().map(|workload| &workload.meta);
                if let Some((meta, owner)) =
                    meta.and_then(|meta| Some((meta, meta.owner.as_ref()?)))
                {
                    self.gangs.workloads_by.edit(edit, &owner.uid, &meta.key);
                }
            }
            self.index_orphan(Kind::Workload, &step, &mut wakes);
            self.wake_by_workload(&step, &mut wakes);
        }
        wakes
    }

    /// Takes a change of PodGroups of Kubernetes itself.
    pub fn apply_pod_groups(&mut self, change: Change<PodGroup>) -> Wakes {
        self.note_newest(Kind::PodGroup, &change);
        let mut wakes = Wakes::default();
        for step in moves(&self.gangs.native.objects, change) {
            keep(&mut self.gangs.native, &step);
            self.wake_by_pod_group(&step, &mut wakes);
        }
        wakes
    }

    /// Takes a change of PodGroups of Volcano.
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
