//! The watch cache. It stores objects reduced to the fields that the controllers read, secondary
//! indexes, and [`Tombstone`]s (the last state of recently deleted pods).
//!
//! Watches call the `apply_*` methods, such as [`Cache::apply_pods`], which return the keys to
//! reconcile ([`Triggers`]). Controllers read the cache to take snapshots. A standby manager also
//! maintains the cache, so that it does not miss a worker's deletion during a failover.
//!
//! Iteration is ordered by name, so plans do not depend on the order of watch events.
//!
//! Indexes, triggers and facts that only a watch event shows belong here. Decisions about those
//! facts do not.

#![deny(missing_docs)]

mod apply;
mod blocked_pods;
mod change;
mod compute_domains;
mod deleted_worker_sts;
mod disruption;
mod failed_starts;
mod index;
mod new_claims;
mod nodes;
mod observed_failures;
mod ownership;
mod pods;
mod predicates;
mod ready_workers;
mod role_scope;
mod rollouts;
mod scheduling;
mod stuck;
mod triggers;
mod unschedulable;
mod unstored_restarts;

#[cfg(test)]
mod tests;

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::Arc;

use lws_api::failure::RecentFailure;
use lws_api::leaderworkerset::GroupIdentity;
use lws_api::names::label;
use lws_model::state::Restart;
use lws_model::{
    Deployment, Ds, Group, GroupView, Health, IgnoredContainers, Kind, Lws, Meta, Node, ObjectKey,
    Pod, ReplicaSet, Revision, RoleScaler, Service, StatefulSet, Target, Uid, VolumeClaim,
    membership, resource_version,
};
use lws_plan::outcome::{Expectation, Written};

pub use self::change::{Change, Object};
use self::change::{Delta, Objects};
pub use self::deleted_worker_sts::WorkerStsDeletions;
use self::index::Index;
pub use self::nodes::LostNodes;
use self::pods::Pods;
pub use self::pods::{CachedGroup, TOMBSTONE_TTL, Tombstone, leader_name};
pub use self::role_scope::RoleScope;
use self::scheduling::Gangs;
pub use self::scheduling::{PodGroups, PriorityClasses};
pub use self::triggers::Triggers;

/// The watched objects, their indexes, and recently deleted pods. Cloning the cache does not copy
/// the objects. The `_by_lws` and `_by_ds` indexes use the label that names a LeaderWorkerSet or
/// DisaggregatedSet, not the owner reference.
#[derive(Clone, Debug, PartialEq, Default)]
pub struct Cache {
    leader_worker_sets: Objects<Lws>,
    stateful_sets: Objects<StatefulSet>,
    stateful_set_keys: BTreeMap<Uid, ObjectKey>,
    stateful_sets_by_lws: Index<ObjectKey>,
    deployments: Objects<Deployment>,
    replica_sets: Objects<ReplicaSet>,
    replica_sets_by_lws: Index<ObjectKey>,
    replica_sets_by_hash: Index<(ObjectKey, Box<str>)>,
    services: Objects<Service>,
    revisions: Objects<Revision>,
    revisions_by_lws: Index<ObjectKey>,
    nodes: Objects<Node>,
    lost_nodes: LostNodes,
    claims: Objects<VolumeClaim>,
    claims_by_lws: Index<ObjectKey>,
    claims_by_ds: Index<ObjectKey>,
    /// By the key of a LeaderWorkerSet, which may be gone.
    new_claims: BTreeMap<ObjectKey, new_claims::NewClaims>,
    ready_workers: ready_workers::ReadyWorkers,
    claims_by_controller: Index<Uid>,
    /// Objects without a controller, by the LeaderWorkerSet in their labels and by kind.
    orphans: Index<(ObjectKey, Kind)>,
    namespaces: Objects<Meta>,
    disaggregated_sets: Objects<Ds>,
    children_by_ds: Index<ObjectKey>,
    revisions_by_ds: Index<ObjectKey>,
    scalers: Objects<RoleScaler>,
    scalers_by_ds: Index<ObjectKey>,
    pods: Pods,
    /// How often each group's worker StatefulSet was deleted, by leader UID. An entry is removed
    /// with its leader pod.
    worker_sts_deletions: BTreeMap<Uid, WorkerStsDeletions>,
    /// The node failures that are not yet written to a status, by the UID of the set that will
    /// store them.
    unstored_failures: BTreeMap<Uid, failed_starts::UnstoredFailures>,
    /// The group failures to add to `status.recentFailures`, by the UID of the LeaderWorkerSet.
    observed_failures: BTreeMap<Uid, Vec<RecentFailure>>,
    /// The restart that each group has failed to store, with the UID of its LeaderWorkerSet.
    unstored_restarts: BTreeMap<ObjectKey, (Uid, Arc<Restart>)>,
    gangs: Gangs,
    domains: compute_domains::ComputeDomains,
    disruptions: disruption::Disruptions,
    latest_versions: BTreeMap<Kind, Arc<str>>,
}

impl Cache {
    /// Returns the LeaderWorkerSet with this key, which may be terminating.
    pub fn lws(&self, key: &ObjectKey) -> Option<&Arc<Lws>> {
        self.leader_worker_sets.get(key)
    }

    /// Returns the LeaderWorkerSets in `prefix.namespace` whose names start with `prefix.name`.
    pub fn lws_with_prefix(&self, prefix: &ObjectKey) -> impl Iterator<Item = &Arc<Lws>> {
        with_prefix(&self.leader_worker_sets, prefix)
    }

    /// Returns the StatefulSet with this key, regardless of its owner.
    pub fn stateful_set(&self, key: &ObjectKey) -> Option<&Arc<StatefulSet>> {
        self.stateful_sets.get(key)
    }

    /// Returns the worker StatefulSet that `leader` controls.
    ///
    /// The StatefulSet is named after the leader's hostname. Earlier builds of kubernetes-sigs/lws
    /// named it after the leader pod, so that name is tried second.
    pub fn worker_sts_of(&self, leader: &Pod) -> Option<&Arc<StatefulSet>> {
        [leader.hostname_or_name(), &*leader.key().name]
            .into_iter()
            .filter_map(|name| self.stateful_set(&leader.key().sibling(name)))
            .find(|sts| sts.meta.is_controlled_by(&leader.meta.uid))
    }

    /// Returns a [`GroupView`] of `leader` and its worker StatefulSet. The StatefulSet has the
    /// status that the API server reported, not the fresher count of [`Self::with_ready_workers`].
    pub fn group_view<'a>(&'a self, leader: &'a Pod) -> GroupView<'a> {
        GroupView::new(leader, self.worker_sts_of(leader).map(Arc::as_ref))
    }

    /// Returns the leader of the group that `pod` belongs to. For a leader, this is the pod itself.
    pub fn leader_of(&self, pod: &Pod) -> Option<&Arc<Pod>> {
        self.pod(&pods::group_of(pod))
    }

    /// Returns the workers that a group [owns](GroupView::owns_worker), ordered by name.
    pub fn workers_of(&self, group: GroupView<'_>) -> Vec<Arc<Pod>> {
        let Some(sts) = group.worker_sts() else {
            return Vec::new();
        };
        self.pods_named_after(sts.key())
            .filter(|(ordinal, pod)| group.owns_worker(*ordinal, pod))
            .map(|(_, pod)| pod.clone())
            .collect()
    }

    /// Returns the group of `leader`, with the workers that it owns.
    pub fn group(&self, leader: &Arc<Pod>) -> Group {
        Group {
            leader: leader.clone(),
            workers: self.workers_of(self.group_view(leader)),
            is_ready: self.is_group_ready(leader),
        }
    }

    /// Returns whether the group of `leader` [is serving](Health::of_pods), as evictions, budgets
    /// and metrics count it.
    pub fn is_serving(&self, lws: &Lws, leader: &Pod) -> bool {
        let pods = self.pods_with_index(lws.key(), leader.meta.label(label::GROUP_INDEX));
        let members = pods.map(Arc::as_ref).filter(|pod| self.is_member(lws, pod));
        Health::of_pods(leader, members, &IgnoredContainers::of_set(lws)).is_serving()
    }

    /// Returns the metadata of the workload that runs the leaders: a StatefulSet for Ordinal
    /// identity, or a Deployment for Hash.
    pub fn leader_workload(&self, lws: &Lws) -> Option<&Meta> {
        match lws.spec.group_identity() {
            GroupIdentity::Ordinal => self.stateful_set(lws.key()).map(|it| &it.meta),
            GroupIdentity::Hash => self.deployment(lws.key()).map(|it| &it.meta),
        }
    }

    /// Returns whether the leaders' StatefulSet or ReplicaSets have fewer pods than their
    /// `replicas`. This counts the cached pods, because a StatefulSet's `status.replicas` includes
    /// pods that a scale-down is removing, which could hide a missing leader.
    pub fn lacks_leaders(&self, lws: &Lws) -> bool {
        let leaders = self.leaders_of(lws.key());
        let (existing, replicas) = match lws.spec.group_identity() {
            GroupIdentity::Ordinal => {
                let sts = self.stateful_set(lws.key());
                let replicas = sts.map_or(0, |sts| i64::from(sts.replicas));
                let indexes = leaders.filter_map(|leader| leader.meta.group_index());
                let existing = indexes.filter(|index| i64::from(*index) < replicas);
                (existing.count(), replicas)
            }
            GroupIdentity::Hash => {
                let replica_sets = self.replica_sets_of(lws.key());
                let active = leaders.filter(|leader| GroupView::of_leader(leader).is_active());
                let replicas = replica_sets.map(|owner| i64::from(owner.replicas));
                (active.count(), replicas.sum())
            }
        };
        i64::try_from(existing).is_ok_and(|existing| existing < replicas)
    }

    /// Returns the StatefulSet with this UID.
    pub fn stateful_set_by_uid(&self, uid: &Uid) -> Option<&Arc<StatefulSet>> {
        self.stateful_sets.get(self.stateful_set_keys.get(uid)?)
    }

    /// Returns the Deployment with this key, regardless of its owner.
    pub fn deployment(&self, key: &ObjectKey) -> Option<&Arc<Deployment>> {
        self.deployments.get(key)
    }

    /// Returns the ReplicaSet with this key, regardless of its owner.
    pub fn replica_set(&self, key: &ObjectKey) -> Option<&Arc<ReplicaSet>> {
        self.replica_sets.get(key)
    }

    /// Returns the Service with this key, regardless of its owner.
    pub fn service(&self, key: &ObjectKey) -> Option<&Arc<Service>> {
        self.services.get(key)
    }

    /// Returns the Services in `prefix.namespace` whose names start with `prefix.name`.
    pub fn services_with_prefix(&self, prefix: &ObjectKey) -> impl Iterator<Item = &Arc<Service>> {
        with_prefix(&self.services, prefix)
    }

    /// Returns the Node with this name. To tell whether a missing Node was deleted, use
    /// [`Self::lost_nodes`].
    pub fn node(&self, name: &str) -> Option<&Arc<Node>> {
        self.nodes.get(&ObjectKey::new("", name))
    }

    /// Returns whether a namespace is being deleted.
    pub fn is_namespace_terminating(&self, name: &str) -> bool {
        self.namespaces
            .values()
            .any(|meta| *meta.key.name == *name && meta.is_terminating())
    }

    /// Returns the pod with this key, which need not be a [member](Self::is_member) of a
    /// LeaderWorkerSet.
    pub fn pod(&self, key: &ObjectKey) -> Option<&Arc<Pod>> {
        self.pods.objects.get(key)
    }

    /// Returns the pods named `<parent>-<ordinal>` with their ordinals, regardless of their owner.
    pub fn pods_named_after(&self, parent: &ObjectKey) -> impl Iterator<Item = (u32, &Arc<Pod>)> {
        let prefix = format!("{}-", parent.name);
        let first = parent.sibling(&prefix);
        let namespace = first.namespace.clone();
        let ordinal = |text: &str| text.parse().ok().filter(|n: &u32| n.to_string() == text);
        self.pods
            .objects
            .range(first..)
            .map_while(move |(key, pod)| {
                let rest = key.name.strip_prefix(&prefix)?;
                if key.namespace != namespace {
                    return None;
                }
                Some((ordinal(rest), pod))
            })
            .filter_map(|(ordinal, pod)| Some((ordinal?, pod)))
    }

    /// Returns the leader pods of a LeaderWorkerSet. Unrelated pods that merely have the same
    /// labels are excluded.
    pub fn leaders_of<'a>(
        &'a self,
        lws_key: &ObjectKey,
    ) -> impl Iterator<Item = &'a Arc<Pod>> + use<'a> {
        let lws = self.lws(lws_key);
        let labeled = self.pods.leaders.lookup(lws_key, &self.pods.objects);
        labeled.filter(move |pod| lws.is_none_or(|lws| self.is_member(lws, pod)))
    }

    /// Returns whether a pod that is labeled with the name of `lws` is one of its leaders or
    /// workers.
    pub fn is_member(&self, lws: &Lws, pod: &Pod) -> bool {
        if !membership::is_leader(lws, &pod.meta) {
            return membership::is_worker(lws, &pod.meta);
        }
        if pod.meta.controller_ref.is_some() || lws.spec.group_identity() == GroupIdentity::Ordinal
        {
            return true;
        }
        // With Hash identity, exclude an ownerless leader that no ReplicaSet selects. Nothing would
        // delete that pod, so it would count toward `replicas` forever.
        self.replica_sets_of(lws.key()).next().is_none()
            || template_key(&pod.meta)
                .is_some_and(|key| self.replica_sets_by_hash.get(&key).next().is_some())
    }

    /// Returns the leader and worker StatefulSets labeled with the name of a LeaderWorkerSet.
    pub fn stateful_sets_of<'a>(
        &'a self,
        lws_key: &ObjectKey,
    ) -> impl Iterator<Item = &'a Arc<StatefulSet>> + use<'a> {
        self.stateful_sets_by_lws
            .lookup(lws_key, &self.stateful_sets)
    }

    /// Returns the ReplicaSets labeled with the name of a LeaderWorkerSet.
    pub fn replica_sets_of<'a>(
        &'a self,
        lws_key: &ObjectKey,
    ) -> impl Iterator<Item = &'a Arc<ReplicaSet>> + use<'a> {
        self.replica_sets_by_lws.lookup(lws_key, &self.replica_sets)
    }

    /// Returns the ControllerRevisions labeled with the name of a LeaderWorkerSet.
    pub fn revisions_of<'a>(
        &'a self,
        lws_key: &ObjectKey,
    ) -> impl Iterator<Item = &'a Arc<Revision>> + use<'a> {
        self.revisions_by_lws.lookup(lws_key, &self.revisions)
    }

    /// Returns the group whose leader pod has this key, if the cache has any existing or recently
    /// deleted pod of that group.
    pub fn cached_group(&self, leader: &ObjectKey) -> Option<&CachedGroup> {
        self.pods.groups.get(leader)
    }

    /// Returns the pods of a LeaderWorkerSet that have this `group-index` label.
    pub fn pods_with_index<'a>(
        &'a self,
        lws_key: &ObjectKey,
        group_index: &str,
    ) -> impl Iterator<Item = &'a Arc<Pod>> + use<'a> {
        let at = (lws_key.clone(), group_index.into());
        self.pods.by_group_index.lookup(&at, &self.pods.objects)
    }

    /// Returns the pods labeled with the name of a LeaderWorkerSet, by group index and then name.
    pub fn pods_of<'a>(
        &'a self,
        lws_key: &'a ObjectKey,
    ) -> impl Iterator<Item = &'a Arc<Pod>> + use<'a> {
        self.pods.for_lws(lws_key).filter_map(|key| self.pod(key))
    }

    /// Returns the keys of the groups of a LeaderWorkerSet that have at least one pod.
    pub fn groups_of<'a>(
        &'a self,
        lws_key: &ObjectKey,
    ) -> impl Iterator<Item = &'a ObjectKey> + use<'a> {
        self.pods.groups_by_lws.get(lws_key)
    }

    /// Returns the DisaggregatedSet with this key, which may be terminating.
    pub fn disaggregated_set(&self, key: &ObjectKey) -> Option<&Arc<Ds>> {
        self.disaggregated_sets.get(key)
    }

    /// Returns the DisaggregatedSet that controls `lws`, matched by name and UID.
    pub fn controlling_ds(&self, lws: &Lws) -> Option<&Arc<Ds>> {
        let owner = lws.meta.controller_ref.as_ref()?;
        self.disaggregated_set(&lws.key().sibling(&owner.name))
            .filter(|ds| ds.meta.uid == owner.uid)
    }

    /// Returns the LeaderWorkerSets labeled with the name of a DisaggregatedSet.
    pub fn children_of<'a>(
        &'a self,
        ds: &ObjectKey,
    ) -> impl Iterator<Item = &'a Arc<Lws>> + use<'a> {
        self.children_by_ds.lookup(ds, &self.leader_worker_sets)
    }

    /// Returns the LeaderWorkerSets that have the same DisaggregatedSet label and the same
    /// controller as `lws`, including `lws`. If `lws` has no controller, returns those that have
    /// none.
    pub(crate) fn siblings_of<'a>(
        &'a self,
        lws: &'a Lws,
    ) -> impl Iterator<Item = &'a Arc<Lws>> + use<'a> {
        lws.meta
            .ds_key()
            .into_iter()
            .flat_map(move |ds| self.children_of(&ds))
            .filter(move |child| match &lws.meta.controller_ref {
                Some(owner) => child.meta.is_controlled_by(&owner.uid),
                None => child.meta.controller_ref.is_none(),
            })
    }

    /// Returns `lws` and, if a DisaggregatedSet controls it, the other LeaderWorkerSets of that
    /// DisaggregatedSet.
    pub fn peers_of<'a>(&'a self, lws: &'a Lws) -> impl Iterator<Item = &'a Lws> {
        let others = self
            .siblings_of(lws)
            .filter(|other| other.meta.controller_ref.is_some() && other.key() != lws.key());
        std::iter::once(lws).chain(others.map(Arc::as_ref))
    }

    /// Returns the ControllerRevisions labeled with the name of a DisaggregatedSet.
    pub fn ds_revisions<'a>(
        &'a self,
        ds: &ObjectKey,
    ) -> impl Iterator<Item = &'a Arc<Revision>> + use<'a> {
        self.revisions_by_ds.lookup(ds, &self.revisions)
    }

    /// Returns the DisaggregatedSetRoleScaler with this key, regardless of its owner.
    pub fn scaler(&self, key: &ObjectKey) -> Option<&Arc<RoleScaler>> {
        self.scalers.get(key)
    }

    /// Returns the role scalers labeled with the name of a DisaggregatedSet.
    pub fn scalers_of<'a>(
        &'a self,
        ds: &ObjectKey,
    ) -> impl Iterator<Item = &'a Arc<RoleScaler>> + use<'a> {
        self.scalers_by_ds.lookup(ds, &self.scalers)
    }

    /// Returns the LeaderWorkerSets of a namespace.
    pub fn leader_worker_sets_in<'a>(
        &'a self,
        namespace: &'a str,
    ) -> impl Iterator<Item = &'a Arc<Lws>> {
        change::in_namespace(&self.leader_worker_sets, namespace)
    }

    /// Returns the work queue key of every cached object, for every controller.
    pub fn all_keys(&self) -> Triggers {
        let sets = self
            .leader_worker_sets
            .keys()
            .chain(self.disaggregated_sets.keys());
        Triggers {
            lws: self.leader_worker_sets.keys().cloned().collect(),
            groups: self.pods.groups.keys().cloned().collect(),
            capacity: sets.map(|key| key.sibling("")).collect(),
            domains: self.compute_domain_keys().cloned().collect(),
            ds: self.disaggregated_sets.keys().cloned().collect(),
            ..Triggers::default()
        }
    }

    /// Returns whether the cache already reflects a write that a reconcile has made.
    ///
    /// That is the case once any object of the same kind has reached the write's resourceVersion,
    /// because a watch delivers events in order. This works even if the written object was deleted
    /// since. A version that cannot be compared counts as observed, because the next reconcile
    /// would otherwise wait forever.
    pub fn has_observed(&self, written: &Written) -> bool {
        let cached = self.meta(&written.target);
        match &written.expectation {
            Expectation::Version(version) => {
                let is_at_least =
                    |known: &str| resource_version::compare(known, version) != Some(Ordering::Less);
                let newest = self.latest_versions.get(&written.target.kind);
                cached.is_some_and(|cached| is_at_least(&cached.resource_version))
                    || newest.is_some_and(|newest| is_at_least(newest))
            }
            Expectation::Deleted => {
                cached.is_none_or(|cached| cached.uid != written.uid || cached.is_terminating())
            }
            Expectation::NotVersion(version) => {
                cached.is_none_or(|cached| cached.resource_version != *version)
            }
        }
    }

    /// Returns whether the cache knows enough to decide which leader pod a deleted worker belonged
    /// to.
    ///
    /// That depends on the worker's StatefulSet. If it is not cached, its watch may just be
    /// lagging, so this returns false until that watch has caught up. Deciding earlier could
    /// dismiss a real failure of the group.
    pub fn can_classify(&self, tombstone: &Tombstone) -> bool {
        let pod = &tombstone.pod.meta;
        if tombstone.sts_owner.is_some() {
            return true;
        }
        // If no StatefulSet controlled the pod, there is no StatefulSet watch to wait for.
        if pod.controller_of_kind(Kind::StatefulSet).is_none() {
            return true;
        }
        let Some(newest) = self.latest_versions.get(&Kind::StatefulSet) else {
            return false;
        };
        // The StatefulSet was created before its pod. So if the StatefulSet watch has reached the
        // pod's resourceVersion, it has already reported that StatefulSet.
        resource_version::compare(newest, &pod.resource_version) != Some(Ordering::Less)
    }

    fn meta(&self, target: &Target) -> Option<&Meta> {
        match target.kind {
            Kind::LeaderWorkerSet => meta_in(&self.leader_worker_sets, &target.key),
            Kind::StatefulSet => meta_in(&self.stateful_sets, &target.key),
            Kind::Deployment => meta_in(&self.deployments, &target.key),
            Kind::ReplicaSet => meta_in(&self.replica_sets, &target.key),
            Kind::ControllerRevision => meta_in(&self.revisions, &target.key),
            Kind::Service => meta_in(&self.services, &target.key),
            Kind::PodDisruptionBudget => meta_in(&self.disruptions.pdbs, &target.key),
            Kind::Pod => meta_in(&self.pods.objects, &target.key),
            Kind::PersistentVolumeClaim => meta_in(&self.claims, &target.key),
            Kind::Node => meta_in(&self.nodes, &target.key),
            Kind::DisaggregatedSet => meta_in(&self.disaggregated_sets, &target.key),
            Kind::RoleScaler => meta_in(&self.scalers, &target.key),
            Kind::ComputeDomain => self.compute_domain(&target.key).map(|domain| &domain.meta),
            Kind::Workload => self.workload(&target.key).map(|workload| &workload.meta),
            Kind::PodGroup => self.pod_groups().get(&target.key).map(|group| &group.meta),
            Kind::VolcanoPodGroup => self
                .volcano_groups()
                .get(&target.key)
                .map(|group| &group.meta),
        }
    }
}

fn with_prefix<'a, T>(
    objects: &'a Objects<T>,
    prefix: &ObjectKey,
) -> impl Iterator<Item = &'a Arc<T>> {
    objects
        .range(prefix.clone()..)
        .take_while(|(key, _)| {
            key.namespace == prefix.namespace && key.name.starts_with(&*prefix.name)
        })
        .map(|(_, object)| object)
}

fn meta_in<'a, T: Object + 'a>(objects: &'a Objects<T>, key: &ObjectKey) -> Option<&'a Meta> {
    objects.get(key).map(|object| object.meta())
}

/// Returns the LeaderWorkerSet and `pod-template-hash` of a ReplicaSet or one of its pods.
fn template_key(meta: &Meta) -> Option<(ObjectKey, Box<str>)> {
    Some((meta.lws_key()?, meta.label(label::POD_TEMPLATE_HASH).into()))
}

fn controller_uid(meta: &Meta) -> Option<Uid> {
    Some(meta.controller_ref.as_ref()?.uid.clone())
}

fn replace<T: Object>(objects: &mut Objects<T>, delta: &Delta<T>) {
    if let Some(old) = &delta.old {
        objects.remove(&old.meta().key);
    }
    if let Some(new) = &delta.new {
        objects.insert(new.meta().key.clone(), new.clone());
    }
}

/// Updates an index of objects by the value that `parent` derives from their metadata.
fn update_index<T: Object, V: Ord + Clone>(
    index: &mut Index<V>,
    delta: &Delta<T>,
    parent: fn(&Meta) -> Option<V>,
) {
    for (object, edit) in delta.edits() {
        if let Some(parent) = parent(object.meta()) {
            index.edit(edit, &parent, &object.meta().key);
        }
    }
}
