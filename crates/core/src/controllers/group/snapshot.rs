//! The cached objects that one reconcile of a group reads.

use std::sync::Arc;

use lws_api::leaderworkerset::GroupIdentity;
use lws_api::names::label;

use crate::cache::{Cache, Lost, Tombstone};
use crate::controllers::leaderworkerset::revision::by_key;
use crate::model::{
    Deployment, Lws, Meta, Node, ObjectKey, Owner, Pairs, Pod, ReplicaSet, Revision, Service,
    StatefulSet, membership,
};
use crate::plan::ownership::{is_orphan, is_worker_set, orphaned_service_group};
use crate::resources::worker_sts::worker_set_name;
use crate::scheduling::Gangs;

/// The pods of one group and their related objects.
#[derive(Clone, Debug, PartialEq)]
pub struct GroupSnapshot {
    /// The leader pod.
    pub leader: Option<Arc<Pod>>,
    /// The other pods of the group, by ordinal.
    pub workers: Vec<Arc<Pod>>,
    /// Deleted workers whose deletion has not been handled yet.
    pub tombstones: Vec<Tombstone>,
    /// The LeaderWorkerSet in the pods' name label.
    pub lws: Option<Arc<Lws>>,
    /// Whether the namespace is being deleted.
    pub namespace_terminating: bool,
    /// The StatefulSet with the name of the LeaderWorkerSet, regardless of its owner.
    pub leader_set: Option<Arc<StatefulSet>>,
    /// The Deployment with the name of the LeaderWorkerSet, regardless of its owner.
    pub deployment: Option<Arc<Deployment>>,
    /// The ReplicaSet that controls the leader.
    pub replica_set: Option<Arc<ReplicaSet>>,
    /// All leaders of the LeaderWorkerSet. Empty unless this is an exhausted Hash group.
    pub leaders: Vec<Arc<Pod>>,
    /// The ControllerRevision in the leader's revision label.
    pub revision: Option<Arc<Revision>>,
    /// All pods with the leader's name and group index labels, including the leader itself and the
    /// workers of previous leaders.
    pub peers: Vec<Arc<Pod>>,
    /// The StatefulSet with the name of the group's worker StatefulSet, regardless of its owner.
    pub worker_set: Option<Arc<StatefulSet>>,
    /// Whether deleting that StatefulSet could delete a PersistentVolumeClaim.
    pub endangers_claims: bool,
    /// The record of this leader's deleted worker StatefulSets.
    pub lost: Option<Lost>,
    /// Pods named `<worker StatefulSet>-<ordinal>`, with that ordinal. Empty if the StatefulSet
    /// exists.
    pub holders: Vec<(u32, Arc<Pod>)>,
    /// The StatefulSets that control any of the pods above.
    pub controllers: Vec<Arc<StatefulSet>>,
    /// The Service named after the leader's subdomain.
    pub service: Option<Arc<Service>>,
    /// The Node that the leader is bound to.
    pub node: Option<Arc<Node>>,
    /// The gang scheduling objects of this group.
    pub gangs: Gangs,
}

/// Takes a snapshot of the group whose leader pod is `key`. Returns `None` if the group has neither
/// pods nor tombstones.
pub fn observe(key: &ObjectKey, cache: &Cache) -> Option<GroupSnapshot> {
    let group = cache.group(key)?;
    let leader = cache.pod(key).filter(|pod| pod.is_leader());
    let mut workers: Vec<_> = group.workers(cache).cloned().collect();
    workers.sort_by_cached_key(|pod| (worker_index(pod), pod.key().clone()));
    let judged = group.tombstones().filter(|t| cache.may_judge(t));
    let tombstones: Vec<_> = judged.cloned().collect();
    let of = |pod: &Arc<Pod>| pod.meta.set_key();
    let set = leader.map_or_else(
        || {
            workers
                .iter()
                .find_map(of)
                .or_else(|| tombstones.iter().find_map(|t| of(&t.pod)))
        },
        of,
    );
    let lws = set.as_ref().and_then(|set| cache.set(set));
    let worker_set = leader.and_then(|leader| worker_set(leader, cache));
    let holders = leader
        .filter(|_| worker_set.is_none())
        .map_or_else(Vec::new, |leader| holders(leader, cache));
    let mut snapshot = GroupSnapshot {
        revision: leader
            .zip(lws)
            .and_then(|(leader, lws)| revision(lws, leader, cache)),
        lws: lws.cloned(),
        namespace_terminating: cache.is_namespace_terminating(&key.namespace),
        leader_set: set
            .as_ref()
            .and_then(|set| cache.stateful_set(set))
            .cloned(),
        deployment: set.as_ref().and_then(|set| cache.deployment(set)).cloned(),
        replica_set: leader
            .and_then(|leader| replica_set(leader, cache))
            .cloned(),
        leaders: leader.map_or_else(Vec::new, |leader| leaders(leader, cache)),
        peers: leader.map_or_else(Vec::new, |leader| peers(leader, cache)),
        worker_set: worker_set.map(|sts| cache.with_ready_workers(sts)),
        endangers_claims: worker_set.is_some_and(|set| cache.endangers_claims(set)),
        lost: leader
            .and_then(|leader| cache.lost_worker_sets(&leader.meta.uid))
            .copied(),
        holders,
        controllers: Vec::new(),
        service: leader
            .and_then(|leader| cache.service(&key.sibling(&leader.subdomain)))
            .cloned(),
        node: leader.and_then(|leader| cache.node(&leader.node)).cloned(),
        gangs: lws
            .zip(leader)
            .map(|(lws, leader)| Gangs::observe_group(lws, leader, cache))
            .unwrap_or_default(),
        leader: leader.cloned(),
        workers,
        tombstones,
    };
    snapshot.controllers = controllers(&snapshot, cache);
    Some(snapshot)
}

/// Finds the worker StatefulSet by the leader's hostname. Earlier upstream releases named it after
/// the leader pod, and such a StatefulSet stays in use.
fn worker_set<'a>(leader: &Pod, cache: &'a Cache) -> Option<&'a Arc<StatefulSet>> {
    let named_after_pod = cache
        .stateful_set(leader.key())
        .filter(|set| set.meta.is_controlled_by(&leader.meta.uid));
    named_after_pod.or_else(|| cache.stateful_set(&leader.key().sibling(worker_set_name(leader))))
}

fn replica_set<'a>(leader: &Pod, cache: &'a Cache) -> Option<&'a Arc<ReplicaSet>> {
    let owner = leader.meta.owner.as_ref()?;
    cache
        .replica_set(&leader.key().sibling(&owner.name))
        .filter(|set| set.meta.uid == owner.uid)
}

fn leaders(leader: &Pod, cache: &Cache) -> Vec<Arc<Pod>> {
    let set = leader.meta.set_key();
    let wanted = set.filter(|_| leader.is_exhausted() && leader.is_hash());
    wanted.map_or_else(Vec::new, |set| cache.leaders_of(&set).cloned().collect())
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

fn peers(leader: &Pod, cache: &Cache) -> Vec<Arc<Pod>> {
    let Some(set) = leader.meta.set_key() else {
        return Vec::new();
    };
    cache
        .pods_with_index(&set, leader.meta.label(label::GROUP_INDEX))
        .cloned()
        .collect()
}

fn holders(leader: &Pod, cache: &Cache) -> Vec<(u32, Arc<Pod>)> {
    let parent = leader.key().sibling(worker_set_name(leader));
    cache
        .pods_below(&parent)
        .map(|(ordinal, pod)| (ordinal, pod.clone()))
        .collect()
}

fn controllers(snapshot: &GroupSnapshot, cache: &Cache) -> Vec<Arc<StatefulSet>> {
    let pods = snapshot
        .workers
        .iter()
        .chain(&snapshot.peers)
        .chain(snapshot.holders.iter().map(|(_, pod)| pod));
    let mut found: Vec<Arc<StatefulSet>> = Vec::new();
    for owner in pods.filter_map(|pod| pod.meta.owner.as_ref()) {
        // All workers of a group have the same controller.
        if found.iter().all(|set| set.meta.uid != owner.uid) {
            found.extend(cache.stateful_set_by_uid(&owner.uid).cloned());
        }
    }
    found
}

impl GroupSnapshot {
    /// Returns the group's LeaderWorkerSet, or `None` if it was deleted, even if a new one has its
    /// name.
    pub(super) fn set(&self) -> Option<&Arc<Lws>> {
        let lws = self.lws.as_ref()?;
        let pod = self.leader.as_ref().or_else(|| self.workers.first())?;
        let is_older = pod
            .meta
            .created
            .zip(lws.meta.created)
            .is_some_and(|(pod, lws)| pod < lws);
        (!is_older || self.is_leader_ours(lws)).then_some(lws)
    }

    /// Returns whether the leader is controlled by the leader StatefulSet or by a ReplicaSet of the
    /// leader Deployment. Labels are not enough, because any pod can copy them.
    pub(super) fn is_leader_ours(&self, lws: &Lws) -> bool {
        let Some(leader) = &self.leader else {
            return false;
        };
        match lws.spec.group_identity() {
            GroupIdentity::Ordinal => self
                .our_leader_set(lws)
                .is_some_and(|set| leader.meta.is_controlled_by(&set.meta.uid)),
            GroupIdentity::Hash => self.our_deployment(lws).is_some_and(|deployment| {
                let made_by = self.replica_set.as_ref();
                made_by.is_some_and(|set| set.meta.is_controlled_by(&deployment.meta.uid))
            }),
        }
    }

    /// Returns whether the LeaderWorkerSet controller has yet to protect the group's claims or to
    /// resolve its orphans.
    pub(super) fn awaits_ownership(&self, lws: &Lws, leader: &Pod) -> bool {
        let workers = self.worker_set.as_ref().is_some_and(|set| {
            let is_unsafe = self.endangers_claims
                && set.meta.is_controlled_by(&leader.meta.uid)
                && !set.meta.is_terminating();
            (is_unsafe || set.meta.is_adoptable()) && is_worker_set(set, lws.key())
        });
        let service = self.service.as_ref();
        workers
            || service.is_some_and(|service| orphaned_service_group(service, lws.key()).is_some())
    }

    /// Returns the leader StatefulSet if `lws` controls it or will adopt it.
    pub(super) fn our_leader_set(&self, lws: &Lws) -> Option<&Arc<StatefulSet>> {
        let set = self.leader_set.as_ref();
        set.filter(|set| is_ours(&set.meta, set.selector.as_ref(), lws))
    }

    /// Returns the leader Deployment if `lws` controls it or will adopt it.
    pub(super) fn our_deployment(&self, lws: &Lws) -> Option<&Arc<Deployment>> {
        let deployment = self.deployment.as_ref();
        deployment.filter(|found| is_ours(&found.meta, found.selector.as_ref(), lws))
    }

    /// Returns whether `pod` has the name of one of the leader's workers.
    pub(super) fn has_worker_name(&self, pod: &Pod) -> bool {
        let leader = self.leader.as_ref();
        leader.is_some_and(|leader| {
            membership::has_worker_name(leader, self.worker_set.as_deref(), pod)
        })
    }

    /// Returns whether the leader has no workers and an ordinal that is not desired.
    pub(super) fn is_out_of_range(&self, lws: &Lws, leader: &Pod) -> bool {
        let (Some(sts), Some(index)) = (self.our_leader_set(lws), leader.meta.group_index()) else {
            return false;
        };
        lws.spec.group_identity() == GroupIdentity::Ordinal
            && self.worker_set.is_none()
            && i64::from(index) >= i64::from(sts.replicas.max(lws.spec.replicas()))
    }

    /// Returns whether `pod` has a worker's name and is controlled by the leader, directly or
    /// through a StatefulSet that exists.
    pub(super) fn is_worker_of(&self, leader: &Meta, pod: &Pod) -> bool {
        let Some(owner) = pod
            .meta
            .owner
            .as_ref()
            .filter(|_| self.has_worker_name(pod))
        else {
            return false;
        };
        match owner.kind.as_ref() {
            "Pod" => is_leader(owner, leader),
            "StatefulSet" => {
                let set = self
                    .controllers
                    .iter()
                    .find(|set| set.meta.uid == owner.uid);
                set.and_then(|set| set.meta.owner.as_ref())
                    .is_some_and(|owner| is_leader(owner, leader))
            }
            _ => false,
        }
    }
}

fn is_ours(meta: &Meta, selector: Option<&Pairs>, lws: &Lws) -> bool {
    meta.is_controlled_by(&lws.meta.uid) || is_orphan(meta, selector, lws.key())
}

/// Returns whether the recorded owner chain of a deleted pod leads to `leader`.
pub(super) fn was_worker_of(leader: &Meta, tombstone: &Tombstone) -> bool {
    let Some(owner) = &tombstone.pod.meta.owner else {
        return false;
    };
    match owner.kind.as_ref() {
        "Pod" => is_leader(owner, leader),
        "StatefulSet" => tombstone
            .set_owner
            .as_ref()
            .is_some_and(|owner| is_leader(owner, leader)),
        _ => false,
    }
}

fn is_leader(owner: &Owner, leader: &Meta) -> bool {
    owner.kind == "Pod" && owner.name == leader.key.name && owner.uid == leader.uid
}
