//! The watch cache: trimmed objects, secondary indexes, and tombstones of deleted worker pods.
//!
//! Watches call the `apply_*` methods, such as [`Cache::apply_pods`], which return the keys to
//! enqueue. Controllers read the cache to take snapshots. Standby replicas maintain it too, so that
//! a worker deletion is not missed during a failover.
//!
//! Iteration is ordered by name, so plans do not depend on the order of watch events.

mod change;
mod deleted_worker_sts;
mod index;
mod ownership;
mod pods;
mod predicates;
mod ready_workers;
mod scheduling;
mod triggers;

#[cfg(test)]
mod tests;

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use lws_api::leaderworkerset::GroupIdentity;
use lws_api::names::label;

pub use self::change::{Change, Object};
use self::change::{Move, Objects, moves};
pub use self::deleted_worker_sts::Lost;
use self::deleted_worker_sts::LostSets;
use self::index::Index;
use self::pods::Pods;
pub(crate) use self::pods::leader_name;
pub use self::pods::{Group, TOMBSTONE_LIFE, Tombstone};
use self::scheduling::Gangs;
pub use self::scheduling::PodGroups;
pub use self::triggers::Wakes;
use crate::model::{
    Deployment, Ds, Kind, Lws, Meta, Node, ObjectKey, Owner, Pod, ReplicaSet, Revision, RoleScaler,
    Service, StatefulSet, Target, Uid, VolumeClaim, membership, resource_version,
};
use crate::plan::outcome::{Expectation, Written};

/// Objects, indexes and tombstones. A clone shares the objects.
#[derive(Clone, Debug, PartialEq, Default)]
pub struct Cache {
    leader_worker_sets: Objects<Lws>,
    stateful_sets: Objects<StatefulSet>,
    stateful_set_keys: BTreeMap<Uid, ObjectKey>,
    stateful_sets_of: Index<ObjectKey>,
    deployments: Objects<Deployment>,
    replica_sets: Objects<ReplicaSet>,
    replica_sets_of: Index<ObjectKey>,
    replica_sets_by_hash: Index<(ObjectKey, Box<str>)>,
    services: Objects<Service>,
    revisions: Objects<Revision>,
    revisions_of: Index<ObjectKey>,
    nodes: Objects<Node>,
    claims: Objects<VolumeClaim>,
    claims_of: Index<ObjectKey>,
    disaggregated_claims: Index<ObjectKey>,
    ready_workers: ready_workers::ReadyWorkers,
    /// Claims by the UID of their controller.
    claims_by: Index<Uid>,
    /// Objects without a controller, by LeaderWorkerSet name label and kind.
    orphans: Index<(ObjectKey, Kind)>,
    namespaces: Objects<Meta>,
    disaggregated_sets: Objects<Ds>,
    /// LeaderWorkerSets by DisaggregatedSet name label.
    children_of: Index<ObjectKey>,
    scalers: Objects<RoleScaler>,
    /// Role scalers by DisaggregatedSet name label.
    scalers_of: Index<ObjectKey>,
    pods: Pods,
    lost: LostSets,
    gangs: Gangs,
    newest: BTreeMap<Kind, Arc<str>>,
}

impl Cache {
    /// Returns a LeaderWorkerSet.
    pub fn set(&self, key: &ObjectKey) -> Option<&Arc<Lws>> {
        self.leader_worker_sets.get(key)
    }

    /// Returns the LeaderWorkerSets in the namespace of `prefix` whose names start with its name.
    pub fn lws_with_prefix(&self, prefix: &ObjectKey) -> impl Iterator<Item = &Arc<Lws>> {
        self.leader_worker_sets
            .range(prefix.clone()..)
            .map_while(|(key, lws)| {
                (key.namespace == prefix.namespace && key.name.starts_with(&*prefix.name))
                    .then_some(lws)
            })
    }

    /// Returns a StatefulSet.
    pub fn stateful_set(&self, key: &ObjectKey) -> Option<&Arc<StatefulSet>> {
        self.stateful_sets.get(key)
    }

    /// Returns the StatefulSet with this UID.
    pub fn stateful_set_by_uid(&self, uid: &Uid) -> Option<&Arc<StatefulSet>> {
        self.stateful_sets.get(self.stateful_set_keys.get(uid)?)
    }

    /// Returns a Deployment.
    pub fn deployment(&self, key: &ObjectKey) -> Option<&Arc<Deployment>> {
        self.deployments.get(key)
    }

    /// Returns a ReplicaSet.
    pub fn replica_set(&self, key: &ObjectKey) -> Option<&Arc<ReplicaSet>> {
        self.replica_sets.get(key)
    }

    /// Returns a Service.
    pub fn service(&self, key: &ObjectKey) -> Option<&Arc<Service>> {
        self.services.get(key)
    }

    /// Returns a Node.
    pub fn node(&self, name: &str) -> Option<&Arc<Node>> {
        self.nodes.get(&ObjectKey::new("", name))
    }

    /// Returns whether a namespace is being deleted.
    pub fn is_namespace_terminating(&self, name: &str) -> bool {
        let mut namespaces = self.namespaces.values();
        namespaces.any(|meta| *meta.key.name == *name && meta.is_terminating())
    }

    /// Returns a pod.
    pub fn pod(&self, key: &ObjectKey) -> Option<&Arc<Pod>> {
        self.pods.objects.get(key)
    }

    /// Returns the pods named `<parent>-<ordinal>` with their ordinals, regardless of their owner.
    pub fn pods_below(&self, parent: &ObjectKey) -> impl Iterator<Item = (u32, &Arc<Pod>)> {
        let prefix = format!("{}-", parent.name);
        let first = parent.sibling(&prefix);
        let namespace = first.namespace.clone();
        let ordinal = |text: &str| text.parse().ok().filter(|n: &u32| n.to_string() == text);
        self.pods
            .objects
            .range(first..)
            .map_while(move |(key, pod)| {
                let rest = key.name.strip_prefix(&prefix)?;
                (key.namespace == namespace).then_some((ordinal(rest), pod))
            })
            .filter_map(|(ordinal, pod)| Some((ordinal?, pod)))
    }

    /// Returns the leaders of a LeaderWorkerSet, excluding pods that only copy their labels.
    pub fn leaders_of<'a>(
        &'a self,
        set: &ObjectKey,
    ) -> impl Iterator<Item = &'a Arc<Pod>> + use<'a> {
        let lws = self.set(set);
        let labeled = self.pods.leaders.at(set).filter_map(|key| self.pod(key));
        labeled.filter(move |pod| lws.is_none_or(|lws| self.is_member(lws, pod)))
    }

    /// Returns whether a pod that has the name label of `lws` is one of its leaders or workers.
    pub fn is_member(&self, lws: &Lws, pod: &Pod) -> bool {
        if !membership::is_leader(lws, &pod.meta) {
            return membership::is_worker(lws, &pod.meta);
        }
        if pod.meta.owner.is_some() || lws.spec.group_identity() == GroupIdentity::Ordinal {
            return true;
        }
        // An ownerless leader that no ReplicaSet selects would hold a group's slot forever.
        self.replica_sets_of(lws.key()).next().is_none()
            || template_key(&pod.meta)
                .is_some_and(|key| self.replica_sets_by_hash.at(&key).next().is_some())
    }

    /// Returns the leader and worker StatefulSets labeled with the name of a LeaderWorkerSet.
    pub fn stateful_sets_of<'a>(
        &'a self,
        set: &ObjectKey,
    ) -> impl Iterator<Item = &'a Arc<StatefulSet>> + use<'a> {
        self.stateful_sets_of
            .at(set)
            .filter_map(|key| self.stateful_set(key))
    }

    /// Returns the ReplicaSets labeled with the name of a LeaderWorkerSet.
    pub fn replica_sets_of<'a>(
        &'a self,
        set: &ObjectKey,
    ) -> impl Iterator<Item = &'a Arc<ReplicaSet>> + use<'a> {
        self.replica_sets_of
            .at(set)
            .filter_map(|key| self.replica_set(key))
    }

    /// Returns the ControllerRevisions labeled with the name of a LeaderWorkerSet.
    pub fn revisions_of<'a>(
        &'a self,
        set: &ObjectKey,
    ) -> impl Iterator<Item = &'a Arc<Revision>> + use<'a> {
        self.revisions_of
            .at(set)
            .filter_map(|key| self.revisions.get(key))
    }

    /// Returns the group whose leader pod has this key, if any of its pods or tombstones exist.
    pub fn group(&self, leader: &ObjectKey) -> Option<&Group> {
        self.pods.groups.get(leader)
    }

    /// Returns the pods of a LeaderWorkerSet that have this `group-index` label.
    pub fn pods_with_index<'a>(
        &'a self,
        set: &ObjectKey,
        group_index: &str,
    ) -> impl Iterator<Item = &'a Arc<Pod>> + use<'a> {
        let at = (set.clone(), group_index.into());
        self.pods.with_index.at(&at).filter_map(|key| self.pod(key))
    }

    /// Returns the pods labeled with the name of a LeaderWorkerSet, by group index and then name.
    pub fn pods_of<'a>(
        &'a self,
        set: &'a ObjectKey,
    ) -> impl Iterator<Item = &'a Arc<Pod>> + use<'a> {
        self.pods.of(set).filter_map(|key| self.pod(key))
    }

    /// Returns the keys of the groups of a LeaderWorkerSet that have at least one pod.
    pub fn groups_of<'a>(
        &'a self,
        set: &ObjectKey,
    ) -> impl Iterator<Item = &'a ObjectKey> + use<'a> {
        self.pods.groups_of.at(set)
    }

    /// Returns a DisaggregatedSet.
    pub fn disaggregated_set(&self, key: &ObjectKey) -> Option<&Arc<Ds>> {
        self.disaggregated_sets.get(key)
    }

    /// Returns the LeaderWorkerSets labeled with the name of a DisaggregatedSet.
    pub fn children_of<'a>(
        &'a self,
        set: &ObjectKey,
    ) -> impl Iterator<Item = &'a Arc<Lws>> + use<'a> {
        self.children_of.at(set).filter_map(|key| self.set(key))
    }

    /// Returns a DisaggregatedSetRoleScaler.
    pub fn scaler(&self, key: &ObjectKey) -> Option<&Arc<RoleScaler>> {
        self.scalers.get(key)
    }

    /// Returns the role scalers labeled with the name of a DisaggregatedSet.
    pub fn scalers_of<'a>(
        &'a self,
        set: &ObjectKey,
    ) -> impl Iterator<Item = &'a Arc<RoleScaler>> + use<'a> {
        self.scalers_of.at(set).filter_map(|key| self.scaler(key))
    }

    /// Returns the keys of all LeaderWorkerSets, groups and DisaggregatedSets.
    pub fn all(&self) -> Wakes {
        Wakes {
            sets: self.leader_worker_sets.keys().cloned().collect(),
            groups: self.pods.groups.keys().cloned().collect(),
            disaggregated_sets: self.disaggregated_sets.keys().cloned().collect(),
            ..Wakes::default()
        }
    }

    /// Returns the worker StatefulSet deletions observed for the leader pod with this UID.
    pub fn lost_worker_sets(&self, leader: &Uid) -> Option<&Lost> {
        self.lost.of(leader)
    }

    /// Returns whether the cache has observed a write.
    ///
    /// A watch delivers events in resourceVersion order, so a newer version of any object of the
    /// kind is sufficient. That covers objects that were deleted after the write. Versions that
    /// cannot be compared count as observed, because waiting for them would never end.
    pub fn sees(&self, written: &Written) -> bool {
        let held = self.meta(&written.target);
        match &written.expectation {
            Expectation::Version(version) => {
                let newest = self.newest.get(&written.target.kind);
                let held = held.map(|held| &held.resource_version);
                held.into_iter()
                    .chain(newest)
                    .any(|known| resource_version::compare(known, version) != Some(Ordering::Less))
            }
            Expectation::Deleted => {
                held.is_none_or(|held| held.uid != written.uid || held.is_terminating())
            }
            Expectation::NotVersion(version) => {
                held.is_none_or(|held| held.resource_version != *version)
            }
        }
    }

    /// Returns whether enough is cached to attribute a deleted worker to a leader.
    ///
    /// If the worker's StatefulSet is unknown, it was either deleted or its watch is lagging. The
    /// tombstone must wait until that watch has caught up with the pod, or a failure could be
    /// missed.
    pub fn may_judge(&self, tombstone: &Tombstone) -> bool {
        let pod = &tombstone.pod.meta;
        let is_in_set = pod.owner.as_ref().is_some_and(|o| o.kind == "StatefulSet");
        let newest = self.newest.get(&Kind::StatefulSet);
        let is_behind = newest.is_none_or(|newest| {
            resource_version::compare(newest, &pod.resource_version) == Some(Ordering::Less)
        });
        tombstone.set_owner.is_some() || !is_in_set || !is_behind
    }

    fn meta(&self, target: &Target) -> Option<&Meta> {
        match target.kind {
            Kind::LeaderWorkerSet => meta_in(&self.leader_worker_sets, &target.key),
            Kind::StatefulSet => meta_in(&self.stateful_sets, &target.key),
            Kind::Deployment => meta_in(&self.deployments, &target.key),
            Kind::ControllerRevision => meta_in(&self.revisions, &target.key),
            Kind::Service => meta_in(&self.services, &target.key),
            Kind::Pod => meta_in(&self.pods.objects, &target.key),
            Kind::PersistentVolumeClaim => meta_in(&self.claims, &target.key),
            Kind::DisaggregatedSet => meta_in(&self.disaggregated_sets, &target.key),
            Kind::RoleScaler => meta_in(&self.scalers, &target.key),
            Kind::Workload => self.workload(&target.key).map(|workload| &workload.meta),
            Kind::PodGroup => self.pod_groups().get(&target.key).map(|group| &group.meta),
            Kind::VolcanoPodGroup => self
                .volcano_groups()
                .get(&target.key)
                .map(|group| &group.meta),
        }
    }
}

fn meta_in<'a, T: Object + 'a>(objects: &'a Objects<T>, key: &ObjectKey) -> Option<&'a Meta> {
    objects.get(key).map(|object| object.meta())
}

impl Cache {
    /// Applies a change of LeaderWorkerSets.
    pub fn apply_sets(&mut self, change: Change<Lws>) -> Wakes {
        self.note_newest(Kind::LeaderWorkerSet, &change);
        let mut wakes = Wakes::default();
        for step in moves(&self.leader_worker_sets, change) {
            replace(&mut self.leader_worker_sets, &step);
            file(&mut self.children_of, &step, Meta::disaggregated_set_key);
            self.wake_by_set(&step, &mut wakes);
        }
        wakes
    }

    /// Applies a change of StatefulSets.
    pub fn apply_stateful_sets(&mut self, change: Change<StatefulSet>) -> Wakes {
        self.note_newest(Kind::StatefulSet, &change);
        let mut wakes = Wakes::default();
        for step in moves(&self.stateful_sets, change) {
            replace(&mut self.stateful_sets, &step);
            file(&mut self.stateful_sets_of, &step, Meta::set_key);
            if let Some(old) = &step.old {
                self.stateful_set_keys.remove(&old.meta.uid);
                if step.new.is_none() {
                    self.note_lost(old);
                }
            }
            if let Some(new) = &step.new {
                self.stateful_set_keys
                    .insert(new.meta.uid.clone(), new.key().clone());
                self.complete_chains(&new.meta);
            }
            self.wake_by_stateful_set(&step, &mut wakes);
        }
        wakes
    }

    /// Applies a change of Deployments.
    pub fn apply_deployments(&mut self, change: Change<Deployment>) -> Wakes {
        self.note_newest(Kind::Deployment, &change);
        let mut wakes = Wakes::default();
        for step in moves(&self.deployments, change) {
            replace(&mut self.deployments, &step);
            self.wake_by_deployment(&step, &mut wakes);
        }
        wakes
    }

    /// Applies a change of ReplicaSets.
    pub fn apply_replica_sets(&mut self, change: Change<ReplicaSet>) -> Wakes {
        let mut wakes = Wakes::default();
        let deltas = moves(&self.replica_sets, change);
        for delta in &deltas {
            replace(&mut self.replica_sets, delta);
            file(&mut self.replica_sets_of, delta, Meta::set_key);
            file(&mut self.replica_sets_by_hash, delta, template_key);
        }
        self.wake_by_replica_set(&deltas, &mut wakes);
        wakes
    }

    /// Applies a change of Services.
    pub fn apply_services(&mut self, change: Change<Service>) -> Wakes {
        self.note_newest(Kind::Service, &change);
        let mut wakes = Wakes::default();
        for step in moves(&self.services, change) {
            replace(&mut self.services, &step);
            self.index_orphan(Kind::Service, &step, &mut wakes);
            self.wake_by_service(&step, &mut wakes);
        }
        wakes
    }

    /// Applies a change of ControllerRevisions. Only an orphan triggers a reconcile.
    pub fn apply_revisions(&mut self, change: Change<Revision>) -> Wakes {
        self.note_newest(Kind::ControllerRevision, &change);
        let mut wakes = Wakes::default();
        for step in moves(&self.revisions, change) {
            replace(&mut self.revisions, &step);
            file(&mut self.revisions_of, &step, Meta::set_key);
            self.index_orphan(Kind::ControllerRevision, &step, &mut wakes);
        }
        wakes
    }

    /// Applies a change of DisaggregatedSets.
    pub fn apply_disaggregated_sets(&mut self, change: Change<Ds>) -> Wakes {
        self.note_newest(Kind::DisaggregatedSet, &change);
        let mut wakes = Wakes::default();
        for step in moves(&self.disaggregated_sets, change) {
            replace(&mut self.disaggregated_sets, &step);
            wakes.by_disaggregated_set(&step);
        }
        self.trigger_claim_owners(&mut wakes);
        wakes
    }

    /// Applies a change of DisaggregatedSetRoleScalers.
    pub fn apply_scalers(&mut self, change: Change<RoleScaler>) -> Wakes {
        self.note_newest(Kind::RoleScaler, &change);
        let mut wakes = Wakes::default();
        for step in moves(&self.scalers, change) {
            replace(&mut self.scalers, &step);
            file(&mut self.scalers_of, &step, Meta::disaggregated_set_key);
            wakes.by_part(&step);
        }
        wakes
    }

    /// Applies a change of Nodes.
    pub fn apply_nodes(&mut self, change: Change<Node>) -> Wakes {
        let mut wakes = Wakes::default();
        for step in moves(&self.nodes, change) {
            replace(&mut self.nodes, &step);
            self.wake_by_node(&step, &mut wakes);
        }
        wakes
    }

    /// Applies a change of Namespaces. Only terminating ones need to be watched.
    pub fn apply_namespaces(&mut self, change: Change<Meta>) -> Wakes {
        let mut wakes = Wakes::default();
        for step in moves(&self.namespaces, change) {
            replace(&mut self.namespaces, &step);
            if let Some(namespace) = step.versions().find(|meta| meta.is_terminating()) {
                let name = &namespace.key.name;
                let groups = self.pods.groups.range(ObjectKey::new(name, "")..);
                let keys = groups.map(|(key, _)| key.clone());
                wakes
                    .groups
                    .extend(keys.take_while(|key| key.namespace == *name));
            }
        }
        wakes
    }

    /// Applies a change of pods.
    pub fn apply_pods(&mut self, change: Change<Pod>) -> Wakes {
        self.note_newest(Kind::Pod, &change);
        let mut wakes = Wakes::default();
        let mut waiting = triggers::WaitingGroups::default();
        for step in moves(&self.pods.objects, change) {
            let vanished = step.old.as_ref().filter(|_| step.new.is_none());
            let set_owner = vanished.and_then(|pod| self.set_owner(pod));
            self.pods.apply(&step, set_owner);
            self.gangs.note_member(&step);
            if let (Some(old), None) = (&step.old, &step.new) {
                self.lost.forget(&old.meta.uid);
            }
            self.index_orphan(Kind::Pod, &step, &mut wakes);
            self.index_ready_worker(&step, &mut wakes);
            self.wake_by_pod(&step, &mut wakes, &mut waiting);
        }
        self.wake_waiting(waiting, &mut wakes);
        wakes
    }

    /// Removes the tombstone of pod `uid` after a reconcile of `group` has handled it successfully.
    pub fn handled(&mut self, group: &ObjectKey, uid: &Uid) {
        self.pods.handled(group, uid);
    }

    /// Records the time at which a deleted worker StatefulSet of `leader` was recreated.
    pub fn remember_worker_set(&mut self, leader: &Uid, at: Timestamp) {
        self.lost.created(leader, at);
    }

    /// Removes tombstones older than [`TOMBSTONE_LIFE`]. A standby replica calls this periodically.
    /// The cache has no clock, so a tombstone's age starts at the first call that finds it.
    pub fn expire(&mut self, now: Duration) {
        self.pods.expire(now);
    }

    fn note_lost(&mut self, set: &StatefulSet) {
        let owner = set.meta.owner.as_ref().filter(|owner| owner.kind == "Pod");
        let leader = owner.and_then(|owner| self.pods.objects.get(&set.key().sibling(&owner.name)));
        if let Some(leader) = leader {
            self.lost.note(set, &leader.meta);
        }
    }

    fn note_newest<T: Object>(&mut self, kind: Kind, change: &Change<T>) {
        for object in change.objects() {
            let version = &object.meta().resource_version;
            let known = self.newest.entry(kind).or_insert_with(|| version.clone());
            if resource_version::compare(known, version) == Some(Ordering::Less) {
                *known = version.clone();
            }
        }
    }

    /// Returns the controller of the pod's StatefulSet. For a worker, that is its leader pod.
    fn set_owner(&self, pod: &Pod) -> Option<Owner> {
        let set = self.stateful_set_by_uid(&pod.meta.owner.as_ref()?.uid)?;
        set.meta.owner.clone()
    }

    fn complete_chains(&mut self, set: &Meta) {
        if let Some(owner) = set.owner.as_ref().filter(|owner| owner.kind == "Pod") {
            self.pods
                .complete_chains(&set.uid, owner, &set.key.sibling(&owner.name));
        }
    }
}

/// Returns the LeaderWorkerSet and `pod-template-hash` of a ReplicaSet or Hash leader.
fn template_key(meta: &Meta) -> Option<(ObjectKey, Box<str>)> {
    Some((meta.set_key()?, meta.label(label::POD_TEMPLATE_HASH).into()))
}

fn replace<T: Object>(objects: &mut Objects<T>, step: &Move<T>) {
    if let Some(old) = &step.old {
        objects.remove(&old.meta().key);
    }
    if let Some(new) = &step.new {
        objects.insert(new.meta().key.clone(), new.clone());
    }
}

/// Updates an index of objects by the parent that their name label refers to.
fn file<T: Object, V: Ord + Clone>(
    index: &mut Index<V>,
    step: &Move<T>,
    parent: fn(&Meta) -> Option<V>,
) {
    for (object, edit) in step.edits() {
        if let Some(parent) = parent(object.meta()) {
            index.edit(edit, &parent, &object.meta().key);
        }
    }
}
