//! The cached objects that one reconcile of a group reads.

use std::sync::Arc;

use lws_api::leaderworkerset::GroupIdentity;
use lws_api::names::label;

use crate::cache::{Cache, LostNodes, Tombstone, WorkerStsDeletions};
use crate::controllers::leaderworkerset::revision::by_key;
use crate::model::{
    CompactMap, ControllerRef, Deployment, GroupView, Kind, Lws, Meta, Node, ObjectKey, Pod,
    ReplicaSet, Revision, Service, StatefulSet, Uid,
};
use crate::plan::ownership::{
    has_foreign_workload, is_orphan, is_worker_sts, orphaned_service_group,
};
use crate::resources::worker_sts::worker_sts_name;
use crate::scheduling::GangSnapshot;

/// The pods of one group and their related objects.
#[derive(Clone, Debug, PartialEq)]
pub struct GroupSnapshot {
    /// The leader pod.
    pub leader: Option<Arc<Pod>>,
    /// The other pods of the group, by ordinal.
    pub workers: Vec<Arc<Pod>>,
    /// The last observed state of each deleted worker whose deletion has not been handled yet.
    pub tombstones: Vec<Tombstone>,
    /// The LeaderWorkerSet that the pods' `leaderworkerset.sigs.k8s.io/name` label refers to.
    pub lws: Option<Arc<Lws>>,
    /// Whether the namespace is being deleted.
    pub namespace_terminating: bool,
    /// The StatefulSet with the name of the LeaderWorkerSet, regardless of its owner.
    pub leader_sts: Option<Arc<StatefulSet>>,
    /// The Deployment with the name of the LeaderWorkerSet, regardless of its owner.
    pub deployment: Option<Arc<Deployment>>,
    /// The ReplicaSet that controls the leader.
    pub replica_set: Option<Arc<ReplicaSet>>,
    /// All leaders of the LeaderWorkerSet. Empty unless this group has `groupIdentity: Hash` and
    /// exceeded `maxGroupRestarts`.
    pub leaders: Vec<Arc<Pod>>,
    /// The ControllerRevision in the leader's revision label.
    pub revision: Option<Arc<Revision>>,
    /// All pods that have the same LeaderWorkerSet name and group index labels as the leader,
    /// including the leader itself and the workers of previous leaders.
    pub pods_with_index: Vec<Arc<Pod>>,
    /// The StatefulSet with the name of the group's worker StatefulSet, regardless of its owner.
    pub worker_sts: Option<Arc<StatefulSet>>,
    /// Whether deleting that StatefulSet could delete a PersistentVolumeClaim.
    pub endangers_claims: bool,
    /// How often this leader's worker StatefulSet was deleted, and when it was last created.
    pub deleted_worker_sts: Option<WorkerStsDeletions>,
    /// Pods named `<worker StatefulSet>-<ordinal>`, with that ordinal. Empty if the StatefulSet
    /// exists.
    pub pods_with_worker_names: Vec<(u32, Arc<Pod>)>,
    /// The StatefulSets that control any of the pods above.
    pub controllers: Vec<Arc<StatefulSet>>,
    /// The Service named after the leader's subdomain.
    pub service: Option<Arc<Service>>,
    /// The Node that the leader is bound to.
    pub node: Option<Arc<Node>>,
    /// The nodes of the pods and tombstones that are not ready.
    pub lost_nodes: LostNodes,
    /// The gang scheduling objects of this group.
    pub gangs: GangSnapshot,
}

/// Takes a snapshot of the group whose leader pod is `key`. Returns `None` if the group has neither
/// pods nor tombstones.
pub fn observe(key: &ObjectKey, cache: &Cache) -> Option<GroupSnapshot> {
    let group = cache.group(key)?;
    let leader = cache.pod(key).filter(|pod| pod.is_leader());
    let mut workers: Vec<_> = group.workers(cache).cloned().collect();
    workers.sort_by_cached_key(|pod| (worker_index(pod), pod.key().clone()));
    let resolved = group.tombstones().filter(|t| cache.can_classify(t));
    let tombstones: Vec<_> = resolved.cloned().collect();
    let deleted = tombstones.iter().map(|tombstone| &tombstone.pod);
    let pods = leader.into_iter().chain(&workers).chain(deleted);
    let lws_key = match leader {
        Some(leader) => leader.meta.lws_key(),
        None => pods.clone().find_map(|pod| pod.meta.lws_key()),
    };
    let lws_key = lws_key.as_ref();
    let lws = lws_key.and_then(|key| cache.lws(key));
    let worker_sts = leader.and_then(|leader| worker_sts(leader, cache));
    let pods_with_worker_names = leader
        .filter(|_| worker_sts.is_none())
        .map_or_else(Vec::new, |leader| pods_with_worker_names(leader, cache));
    let mut snapshot = GroupSnapshot {
        revision: leader
            .zip(lws)
            .and_then(|(leader, lws)| revision(lws, leader, cache)),
        lws: lws.cloned(),
        namespace_terminating: cache.is_namespace_terminating(&key.namespace),
        leader_sts: lws_key.and_then(|key| cache.stateful_set(key)).cloned(),
        deployment: lws_key.and_then(|key| cache.deployment(key)).cloned(),
        replica_set: leader
            .and_then(|leader| replica_set(leader, cache))
            .cloned(),
        leaders: leader.map_or_else(Vec::new, |leader| leaders(leader, cache)),
        pods_with_index: leader.map_or_else(Vec::new, |leader| pods_with_index(leader, cache)),
        worker_sts: worker_sts.map(|sts| cache.with_ready_workers(sts)),
        endangers_claims: worker_sts.is_some_and(|sts| cache.endangers_claims(sts)),
        deleted_worker_sts: leader
            .and_then(|leader| cache.worker_sts_deletions(&leader.meta.uid))
            .copied(),
        pods_with_worker_names,
        controllers: Vec::new(),
        service: leader
            .and_then(|leader| cache.service(&key.sibling(&leader.subdomain)))
            .cloned(),
        node: leader.and_then(|leader| cache.node(&leader.node)).cloned(),
        lost_nodes: cache.lost_nodes(pods),
        gangs: lws
            .zip(leader)
            .map(|(lws, leader)| GangSnapshot::observe_group(lws, leader, cache))
            .unwrap_or_default(),
        leader: leader.cloned(),
        workers,
        tombstones,
    };
    snapshot.controllers = controllers(&snapshot, cache);
    Some(snapshot)
}

/// Finds the leader's worker StatefulSet, or else the one that has the name it needs.
fn worker_sts<'a>(leader: &Pod, cache: &'a Cache) -> Option<&'a Arc<StatefulSet>> {
    cache
        .worker_sts_of(leader)
        .or_else(|| cache.stateful_set(&leader.key().sibling(worker_sts_name(leader))))
}

fn replica_set<'a>(leader: &Pod, cache: &'a Cache) -> Option<&'a Arc<ReplicaSet>> {
    let owner = leader.meta.controller_ref.as_ref()?;
    cache
        .replica_set(&leader.key().sibling(&owner.name))
        .filter(|rs| rs.meta.uid == owner.uid)
}

fn leaders(leader: &Pod, cache: &Cache) -> Vec<Arc<Pod>> {
    let lws_key = leader.meta.lws_key();
    let needed = lws_key.filter(|_| leader.is_exhausted() && leader.is_hash());
    needed.map_or_else(Vec::new, |lws_key| {
        cache.leaders_of(&lws_key).cloned().collect()
    })
}

fn worker_index(pod: &Pod) -> u32 {
    pod.meta
        .label(label::WORKER_INDEX)
        .parse()
        .unwrap_or(u32::MAX)
}

fn revision(lws: &Lws, leader: &Pod, cache: &Cache) -> Option<Arc<Revision>> {
    let revisions: Vec<_> = cache.revisions_of(lws.key()).cloned().collect();
    by_key(
        &revisions,
        &lws.meta.uid,
        leader.meta.label(label::REVISION),
    )
    .cloned()
}

fn pods_with_index(leader: &Pod, cache: &Cache) -> Vec<Arc<Pod>> {
    let Some(lws_key) = leader.meta.lws_key() else {
        return Vec::new();
    };
    cache
        .pods_with_index(&lws_key, leader.meta.label(label::GROUP_INDEX))
        .cloned()
        .collect()
}

fn pods_with_worker_names(leader: &Pod, cache: &Cache) -> Vec<(u32, Arc<Pod>)> {
    let parent = leader.key().sibling(worker_sts_name(leader));
    cache
        .pods_named_after(&parent)
        .map(|(ordinal, pod)| (ordinal, pod.clone()))
        .collect()
}

fn controllers(snapshot: &GroupSnapshot, cache: &Cache) -> Vec<Arc<StatefulSet>> {
    let pods = snapshot
        .workers
        .iter()
        .chain(&snapshot.pods_with_index)
        .chain(snapshot.pods_with_worker_names.iter().map(|(_, pod)| pod));
    let mut found: Vec<Arc<StatefulSet>> = Vec::new();
    for owner in pods.filter_map(|pod| pod.meta.controller_ref.as_ref()) {
        // All workers of a group have the same controller.
        if found.iter().all(|sts| sts.meta.uid != owner.uid) {
            found.extend(cache.stateful_set_by_uid(&owner.uid).cloned());
        }
    }
    found
}

impl GroupSnapshot {
    /// Returns the view of the group, or `None` if it has no leader.
    pub(super) fn view(&self) -> Option<GroupView<'_>> {
        let leader = self.leader.as_deref()?;
        Some(GroupView::new(leader, self.worker_sts.as_deref()))
    }

    /// Returns the leader and the workers, regardless of their owners.
    pub(super) fn pods(&self) -> impl Iterator<Item = &Pod> {
        self.leader.iter().chain(&self.workers).map(|pod| &**pod)
    }

    /// Returns the UIDs of the deleted workers.
    pub(super) fn tombstone_uids(&self) -> impl Iterator<Item = Uid> {
        self.tombstones.iter().map(|t| t.pod.meta.uid.clone())
    }

    /// Returns the StatefulSet that `owner` refers to, if it exists.
    pub(super) fn controller_sts(&self, owner: &ControllerRef) -> Option<&Arc<StatefulSet>> {
        let mut controllers = self.controllers.iter();
        controllers.find(|sts| sts.meta.uid == owner.uid)
    }

    /// Returns the worker StatefulSet if the leader controls it.
    pub(super) fn owned_worker_sts(&self) -> Option<&StatefulSet> {
        self.view()?.worker_sts()
    }

    /// Returns the worker StatefulSet if the garbage collector will delete it after the terminating
    /// leader, so that deleting it earlier changes only the timing.
    pub(super) fn worker_sts_awaiting_collection(&self) -> Option<&StatefulSet> {
        let leader = &self.leader.as_ref()?.meta;
        if !leader.is_terminating() || leader.orphans_dependents() {
            return None;
        }
        self.owned_worker_sts()
            .filter(|sts| !sts.meta.is_terminating())
    }

    /// Returns whether `pod` descends from a workload that is not one of `lws`, whatever its name
    /// and labels. A pod whose controller is gone does not, because it holds a name that the group
    /// needs.
    pub(super) fn has_foreign_controller(&self, lws: &Lws, pod: &Pod) -> bool {
        let owner = pod.meta.controller_ref.as_ref();
        if !pod.is_leader()
            && let Some(sts) = owner.and_then(|owner| self.controller_sts(owner))
            && let Some(sts_owner) = &sts.meta.controller_ref
            && sts_owner.kind != Kind::Pod.name()
        {
            return true;
        }
        has_foreign_workload(lws, self.leader_sts.as_deref(), self.deployment.as_deref())
    }

    /// Returns the group's LeaderWorkerSet, or `None` if it was deleted, even if a new one has its
    /// name.
    pub(super) fn owning_lws(&self) -> Option<&Arc<Lws>> {
        let lws = self.lws.as_ref()?;
        let pod = self.leader.as_ref().or_else(|| self.workers.first())?;
        let is_older = pod
            .meta
            .creation_timestamp
            .zip(lws.meta.creation_timestamp)
            .is_some_and(|(pod, lws)| pod < lws);
        (!is_older || self.is_leader_owned(lws)).then_some(lws)
    }

    /// Returns whether the leader is controlled by the leader StatefulSet or by a ReplicaSet of the
    /// leader Deployment. Labels are not enough, because any pod can copy them.
    pub(super) fn is_leader_owned(&self, lws: &Lws) -> bool {
        let Some(leader) = &self.leader else {
            return false;
        };
        match lws.spec.group_identity() {
            GroupIdentity::Ordinal => self
                .owned_leader_sts(lws)
                .is_some_and(|workload| leader.meta.is_controlled_by(&workload.meta.uid)),
            GroupIdentity::Hash => self.owned_deployment(lws).is_some_and(|deployment| {
                let owner = self.replica_set.as_ref();
                owner.is_some_and(|workload| workload.meta.is_controlled_by(&deployment.meta.uid))
            }),
        }
    }

    /// Returns whether the LeaderWorkerSet controller has yet to stop the worker StatefulSet from
    /// deleting PersistentVolumeClaims, or to adopt or delete the group's ownerless objects.
    pub(super) fn awaits_ownership(&self, lws: &Lws, leader: &Pod) -> bool {
        let workers = self.worker_sts.as_ref().is_some_and(|sts| {
            let is_unsafe = self.endangers_claims
                && sts.meta.is_controlled_by(&leader.meta.uid)
                && !sts.meta.is_terminating();
            (is_unsafe || sts.meta.is_adoptable()) && is_worker_sts(sts, lws.key())
        });
        let service = self.service.as_ref();
        workers
            || service.is_some_and(|service| orphaned_service_group(service, lws.key()).is_some())
    }

    /// Returns the leader StatefulSet if `lws` controls it or will adopt it.
    pub(super) fn owned_leader_sts(&self, lws: &Lws) -> Option<&Arc<StatefulSet>> {
        let sts = self.leader_sts.as_ref();
        sts.filter(|sts| is_owned(&sts.meta, sts.selector.as_ref(), lws))
    }

    /// Returns the leader Deployment if `lws` controls it or will adopt it.
    pub(super) fn owned_deployment(&self, lws: &Lws) -> Option<&Arc<Deployment>> {
        let deployment = self.deployment.as_ref();
        deployment.filter(|found| is_owned(&found.meta, found.selector.as_ref(), lws))
    }

    /// Returns whether `pod` has the name of one of the leader's workers.
    pub(super) fn has_worker_name(&self, pod: &Pod) -> bool {
        self.view().is_some_and(|group| group.has_worker_name(pod))
    }

    /// Returns whether the leader has no worker StatefulSet, and an ordinal beyond the replicas of
    /// both the LeaderWorkerSet and the leader StatefulSet.
    pub(super) fn is_out_of_range(&self, lws: &Lws, leader: &Pod) -> bool {
        let (Some(sts), Some(index)) = (self.owned_leader_sts(lws), leader.meta.group_index())
        else {
            return false;
        };
        lws.spec.group_identity() == GroupIdentity::Ordinal
            && self.worker_sts.is_none()
            && i64::from(index) >= i64::from(sts.replicas.max(lws.spec.replicas()))
    }

    /// Returns whether `pod` has a worker's name and is controlled by the leader, directly or
    /// through a StatefulSet that exists.
    pub(super) fn is_worker_of(&self, leader: &Meta, pod: &Pod) -> bool {
        let owner = pod.meta.controller_ref.as_ref();
        let sts = owner.and_then(|owner| self.controller_sts(owner));
        let sts_owner = sts.and_then(|sts| sts.meta.controller_ref.as_ref());
        self.has_worker_name(pod) && descends_from(leader, pod, sts_owner)
    }
}

fn is_owned(meta: &Meta, selector: Option<&CompactMap>, lws: &Lws) -> bool {
    meta.is_controlled_by(&lws.meta.uid) || is_orphan(meta, selector, lws.key())
}

/// Returns whether the recorded owner chain of a deleted pod leads to `leader`.
pub(super) fn was_worker_of(leader: &Meta, tombstone: &Tombstone) -> bool {
    descends_from(leader, &tombstone.pod, tombstone.sts_owner.as_ref())
}

/// Returns whether `leader` controls the pod, or is `sts_owner`, the controller of its StatefulSet.
fn descends_from(leader: &Meta, pod: &Pod, sts_owner: Option<&ControllerRef>) -> bool {
    let owner = match pod.meta.controller_ref.as_ref() {
        Some(owner) if owner.kind == "StatefulSet" => sts_owner,
        owner => owner,
    };
    owner.is_some_and(|owner| {
        owner.kind == "Pod" && owner.name == leader.key.name && owner.uid == leader.uid
    })
}
