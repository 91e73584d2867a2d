//! The cached objects that one reconcile of a group reads.

use std::sync::Arc;

use jiff::Timestamp;
use lws_api::leaderworkerset::GroupIdentity;
use lws_api::names::label;
use lws_cache::{Cache, LostNodes, Tombstone, WorkerStsDeletions};
use lws_gangs::GangSnapshot;
use lws_model::state::Restart;
use lws_model::state::failure_log::FailureLog;
use lws_model::{
    CompactMap, ControllerRef, Deployment, GroupView, IgnoredContainers, Kind, Lws, Meta, Node,
    ObjectKey, Pod, ReplicaSet, Revision, Service, StatefulSet, Uid,
};
use lws_plan::ownership::{has_foreign_workload, is_orphan, is_worker_sts, orphaned_service_group};
use lws_policies::capacity::node_pool::NodePools;
use lws_policies::capacity::{NonServingGroup, SETTLE_TIME, unusable_roles};
use lws_policies::disruption::groups::is_evictable;
use lws_resources::stored_revisions::by_key;
use lws_resources::worker_sts::worker_sts_name;

use super::pacing::PacingSnapshot;

/// The pods of one group and their related objects.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct GroupSnapshot {
    /// The leader pod, or `None` if it is gone or not cached yet.
    pub leader: Option<Arc<Pod>>,
    /// The time from which a terminating leader counts as [stuck](Cache::stuck_at), normally a
    /// minute after its grace period ends.
    pub leader_stuck_at: Option<Timestamp>,
    /// The group's worker pods, sorted by ordinal.
    pub workers: Vec<Arc<Pod>>,
    /// The last observed state of each deleted worker whose deletion has not been handled yet.
    pub tombstones: Vec<Tombstone>,
    /// The last observed state of the group's previous leader, if it failed before it was deleted
    /// (Ordinal identity only).
    pub failed_leader: Option<Arc<Pod>>,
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
    /// All leaders of the LeaderWorkerSet. Filled only if this group has `groupIdentity: Hash` and
    /// is [exhausted](Pod::is_exhausted) (may not restart again), or its leader has exited.
    pub leaders: Vec<Arc<Pod>>,
    /// The ControllerRevision that the leader's revision label names.
    pub revision: Option<Arc<Revision>>,
    /// All pods that have the same LeaderWorkerSet name and group index labels as the leader,
    /// including the leader itself and the workers of previous leaders.
    pub pods_with_index: Vec<Arc<Pod>>,
    /// The StatefulSet with the name of the group's worker StatefulSet, regardless of its owner.
    pub worker_sts: Option<Arc<StatefulSet>>,
    /// Whether deleting `worker_sts` could delete a PersistentVolumeClaim.
    pub endangers_claims: bool,
    /// How often this leader's worker StatefulSet was deleted, and when it was last created.
    pub deleted_worker_sts: Option<WorkerStsDeletions>,
    /// Pods named `<worker StatefulSet>-<ordinal>`, with that ordinal. Empty if the StatefulSet
    /// exists.
    pub pods_with_worker_names: Vec<(u32, Arc<Pod>)>,
    /// The StatefulSets that control any pod in this snapshot.
    pub controllers: Vec<Arc<StatefulSet>>,
    /// The UIDs of the terminating StatefulSets in `controllers` that may still own a
    /// PersistentVolumeClaim.
    pub terminating_with_claims: Vec<Uid>,
    /// The Service named after the leader's subdomain.
    pub service: Option<Arc<Service>>,
    /// The Node that the leader is bound to.
    pub node: Option<Arc<Node>>,
    /// The nodes that are not ready or were deleted, among those of the group's current and deleted
    /// pods.
    pub lost_nodes: LostNodes,
    /// The latest time at which one of the group's nodes became Ready.
    pub nodes_ready_since: Option<Timestamp>,
    /// Whether the pods on lost nodes could be scheduled on other nodes.
    pub pools: NodePools,
    /// Whether the group [cannot serve](lws_policies::capacity::cannot_serve), for example
    /// because its image is missing. Computed only while the set has `status.reclaims`.
    pub cannot_serve: bool,
    /// An unready pod of each group of the [unusable roles](unusable_roles), computed like
    /// `cannot_serve`.
    pub unready_in_unusable_roles: Vec<Arc<Pod>>,
    /// The time until which the LeaderWorkerSet controller may be deleting the group's pods,
    /// because it is an extra group that must release its nodes.
    pub released_until: Option<Timestamp>,
    /// The state of the set's other groups, which can delay this group's recreation after a missed
    /// startup or unready deadline.
    pub pacing: Option<PacingSnapshot>,
    /// Whether the group is serving, and its `disruptionPolicy` allows at least one group to be
    /// down.
    pub is_evictable: bool,
    /// The log of group failures that count against nodes, if `capacityPolicy.avoidNodes` is set.
    pub failure_log: Option<FailureLog>,
    /// The restarts that the set's groups have failed to store.
    pub unstored_restarts: Vec<Arc<Restart>>,
    /// The gang scheduling objects of this group.
    pub gangs: GangSnapshot,
}

/// Takes a snapshot of the group whose leader pod is `key`. Returns `None` if the cache has neither
/// existing nor recently deleted pods of the group.
pub fn observe(key: &ObjectKey, cache: &Cache) -> Option<GroupSnapshot> {
    let group = cache.cached_group(key)?;
    let leader = cache.pod(key).filter(|pod| pod.is_leader());
    let mut workers: Vec<_> = group.workers(cache).cloned().collect();
    workers.sort_by_cached_key(|pod| (worker_index(pod), pod.key().clone()));
    let tombstones: Vec<_> = group
        .tombstones()
        .filter(|tombstone| !tombstone.pod.is_leader() && cache.can_classify(tombstone))
        .cloned()
        .collect();
    let failed_leader = group
        .tombstones()
        .map(|tombstone| &tombstone.pod)
        .find(|pod| pod.is_leader());
    let deleted = tombstones.iter().map(|tombstone| &tombstone.pod);
    let pods = leader.into_iter().chain(&workers).chain(deleted);
    let lws_key = match leader {
        Some(leader) => leader.meta.lws_key(),
        None => pods.clone().find_map(|pod| pod.meta.lws_key()),
    };
    let mut snapshot = GroupSnapshot {
        failed_leader: failed_leader.cloned(),
        namespace_terminating: cache.is_namespace_terminating(&key.namespace),
        nodes_ready_since: pods
            .clone()
            .filter_map(|pod| cache.node(&pod.node)?.state.ready_since())
            .max(),
        lost_nodes: cache.lost_nodes(pods.chain(failed_leader)),
        workers,
        tombstones,
        ..GroupSnapshot::default()
    };
    if let Some(lws_key) = &lws_key {
        snapshot.lws = cache.lws(lws_key).cloned();
        snapshot.leader_sts = cache.stateful_set(lws_key).cloned();
        snapshot.deployment = cache.deployment(lws_key).cloned();
    }
    if let Some(leader) = leader {
        observe_leader(leader, cache, &mut snapshot);
    }
    snapshot.controllers = controllers(&snapshot, cache);
    snapshot.terminating_with_claims = snapshot
        .controllers
        .iter()
        .filter(|sts| sts.meta.is_terminating() && cache.endangers_claims(sts))
        .map(|sts| sts.meta.uid.clone())
        .collect();
    Some(snapshot)
}

/// Adds the leader and the objects that are found through it.
fn observe_leader(leader: &Arc<Pod>, cache: &Cache, snapshot: &mut GroupSnapshot) {
    snapshot.leader = Some(leader.clone());
    snapshot.leader_stuck_at = cache.stuck_at(leader);
    snapshot.replica_set = replica_set(leader, cache).cloned();
    snapshot.service = cache
        .service(&leader.key().sibling(&leader.subdomain))
        .cloned();
    snapshot.node = cache.node(&leader.node).cloned();
    snapshot.deleted_worker_sts = cache.worker_sts_deletions(&leader.meta.uid).copied();
    if let Some(sts) = worker_sts(leader, cache) {
        snapshot.worker_sts = Some(cache.with_ready_workers(sts));
        snapshot.endangers_claims = cache.endangers_claims(sts);
    } else {
        snapshot.pods_with_worker_names = pods_with_worker_names(leader, cache);
    }
    if let Some(lws_key) = leader.meta.lws_key() {
        let index = leader.meta.label(label::GROUP_INDEX);
        snapshot.pods_with_index = cache.pods_with_index(&lws_key, index).cloned().collect();
        // The other leaders are needed only with Hash identity, to decide whether a group that
        // its ReplicaSet no longer counts can be removed.
        if (leader.is_exhausted() || leader.is_terminal()) && leader.is_hash() {
            snapshot.leaders = cache.leaders_of(&lws_key).cloned().collect();
        }
    }
    if let Some(lws) = &snapshot.lws {
        let revision = leader.meta.label(label::REVISION);
        snapshot.revision = by_key(cache.revisions_of(lws.key()), &lws.meta.uid, revision).cloned();
        snapshot.failure_log = cache.failure_log_for(lws);
        snapshot.unstored_restarts = cache
            .unstored_restarts(lws)
            .map(|(_, restart)| restart.clone())
            .collect();
        if !snapshot.lost_nodes.is_empty() {
            snapshot.pools = NodePools::observe(lws, cache);
        }
        if lws.status.reclaims.is_some() {
            let roles = unusable_roles(lws, cache);
            snapshot.cannot_serve =
                NonServingGroup::if_unable_to_serve(leader, lws, &roles, cache).is_some();
            let leaders = roles.iter().flat_map(|it| cache.leaders_of(it.key()));
            snapshot.unready_in_unusable_roles = leaders
                .map(|it| cache.group(it).least_advanced().clone())
                .collect();
        }
        let mut entries = cache.replacements_of(lws).iter();
        snapshot.released_until = entries
            .find(|it| it.extra_group() == Some(&leader.key().name))
            .and_then(|it| it.release_time?.checked_add(SETTLE_TIME).ok());
        snapshot.pacing = PacingSnapshot::observe(lws, leader, &snapshot.workers, cache);
        // If `disruptionPolicy` is disabled in this installation, the manager may not evict pods,
        // so it deletes the leader instead.
        snapshot.is_evictable =
            !cache.capabilities().disabled.disruption_policy && is_evictable(lws, leader, cache);
        snapshot.gangs = GangSnapshot::observe_group(lws, leader, cache);
    }
}

/// Returns the leader's worker StatefulSet, or else any StatefulSet that has the same name.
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

fn worker_index(pod: &Pod) -> u32 {
    pod.meta
        .label(label::WORKER_INDEX)
        .parse()
        .unwrap_or(u32::MAX)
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
        // Skip duplicates, because all workers of a group have the same StatefulSet.
        if found.iter().all(|sts| sts.meta.uid != owner.uid) {
            found.extend(cache.stateful_set_by_uid(&owner.uid).cloned());
        }
    }
    found
}

impl GroupSnapshot {
    /// Returns a [`GroupView`], which tells whether the group is ready or can serve. Returns `None`
    /// if the group has no leader.
    pub fn view(&self) -> Option<GroupView<'_>> {
        let leader = self.leader.as_deref()?;
        Some(GroupView::new(leader, self.worker_sts.as_deref()))
    }

    /// Returns the leader and the workers, regardless of their owners.
    pub(super) fn pods(&self) -> impl Iterator<Item = &Pod> {
        self.leader.iter().chain(&self.workers).map(|pod| &**pod)
    }

    /// Returns the containers whose readiness does not count for the group.
    pub(super) fn ignored_containers(&self) -> IgnoredContainers {
        let lws = self.lws.as_ref();
        IgnoredContainers::of(lws.and_then(|lws| lws.spec.failure_policy.as_ref()))
    }

    /// Returns the UIDs of the deleted workers.
    pub(super) fn tombstone_uids(&self) -> impl Iterator<Item = Uid> {
        self.tombstones.iter().map(|t| t.pod.meta.uid.clone())
    }

    /// Returns the StatefulSet that `owner` refers to, if it exists.
    pub(super) fn controller_sts(&self, owner: &ControllerRef) -> Option<&Arc<StatefulSet>> {
        self.controllers
            .iter()
            .find(|sts| sts.meta.uid == owner.uid)
    }

    /// Returns the worker StatefulSet if the leader controls it.
    pub(super) fn owned_worker_sts(&self) -> Option<&StatefulSet> {
        self.view()?.worker_sts()
    }

    /// Returns the worker StatefulSet if the leader is terminating and the garbage collector will
    /// delete the StatefulSet afterward. It is then safe to delete it earlier.
    pub(super) fn worker_sts_awaiting_collection(&self) -> Option<&StatefulSet> {
        let leader = &self.leader.as_ref()?.meta;
        if !leader.is_terminating() || leader.orphans_dependents() {
            return None;
        }
        self.owned_worker_sts()
            .filter(|sts| !sts.meta.is_terminating())
    }

    /// Returns whether `pod` belongs to a workload that `lws` does not own, whatever its name and
    /// labels. Returns false if the pod's controller is gone, so that lws can force-delete a
    /// leftover pod whose name a replacement needs.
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

    /// Returns the group's LeaderWorkerSet, or `None` if it was deleted, even if a new one has the
    /// same name.
    pub(super) fn owning_lws(&self) -> Option<&Arc<Lws>> {
        let lws = self.lws.as_ref()?;
        let pod = self.leader.as_ref().or_else(|| self.workers.first())?;
        // A pod that is older than the LeaderWorkerSet belongs to a deleted set of the same name,
        // unless the new set has adopted it.
        if let Some(pod_created) = pod.meta.creation_timestamp
            && let Some(lws_created) = lws.meta.creation_timestamp
            && pod_created < lws_created
            && !self.is_leader_owned(lws)
        {
            return None;
        }
        Some(lws)
    }

    /// Returns whether the leaders' StatefulSet or Deployment is controlled by a LeaderWorkerSet
    /// that is not in the cache.
    pub(super) fn has_uncached_lws(&self) -> bool {
        let cached = self.lws.as_ref().map(|lws| &lws.meta.uid);
        let sts = self.leader_sts.iter().map(|sts| &sts.meta);
        let deployment = self.deployment.iter().map(|deployment| &deployment.meta);
        sts.chain(deployment)
            .filter_map(|workload| workload.controller_of_kind(Kind::LeaderWorkerSet))
            .any(|owner| Some(&owner.uid) != cached)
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

    /// Returns whether the group must wait for the LeaderWorkerSet controller to fix owner
    /// references. That is the case if the worker StatefulSet still owns PersistentVolumeClaims, or
    /// if that StatefulSet or the Service has no owner.
    pub(super) fn awaits_ownership(&self, lws: &Lws, leader: &Pod) -> bool {
        if let Some(sts) = &self.worker_sts
            && is_worker_sts(sts, lws.key())
        {
            let is_live = sts.meta.is_controlled_by(&leader.meta.uid) && !sts.meta.is_terminating();
            // Recreating the group now would delete the StatefulSet, and with it the
            // PersistentVolumeClaims.
            if is_live && self.endangers_claims {
                return true;
            }
            if sts.meta.is_adoptable() {
                return true;
            }
        }
        self.service
            .as_ref()
            .is_some_and(|service| orphaned_service_group(service, lws.key()).is_some())
    }

    /// Returns the leader StatefulSet if `lws` controls it or will adopt it.
    pub(super) fn owned_leader_sts(&self, lws: &Lws) -> Option<&Arc<StatefulSet>> {
        self.leader_sts
            .as_ref()
            .filter(|sts| is_owned(&sts.meta, sts.selector.as_ref(), lws))
    }

    /// Returns the leader Deployment if `lws` controls it or will adopt it.
    pub(super) fn owned_deployment(&self, lws: &Lws) -> Option<&Arc<Deployment>> {
        self.deployment
            .as_ref()
            .filter(|found| is_owned(&found.meta, found.selector.as_ref(), lws))
    }

    /// Returns whether `pod` has the name of one of the leader's workers.
    pub(super) fn has_worker_name(&self, pod: &Pod) -> bool {
        self.view().is_some_and(|group| group.has_worker_name(pod))
    }

    /// Returns whether the leader's ordinal is beyond the `replicas` of both the LeaderWorkerSet
    /// and the leader StatefulSet, and the leader has no workers yet.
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

/// Returns whether a deleted pod was a worker of `leader`, according to the owners that were cached
/// at its deletion.
pub(super) fn was_worker_of(leader: &Meta, tombstone: &Tombstone) -> bool {
    descends_from(leader, &tombstone.pod, tombstone.sts_owner.as_ref())
}

/// Returns whether `leader` controls `pod`, directly or through a StatefulSet. `sts_owner` is the
/// controller of the pod's StatefulSet.
fn descends_from(leader: &Meta, pod: &Pod, sts_owner: Option<&ControllerRef>) -> bool {
    let owner = match pod.meta.controller_ref.as_ref() {
        Some(owner) if owner.kind == "StatefulSet" => sts_owner,
        owner => owner,
    };
    owner.is_some_and(|owner| {
        owner.kind == "Pod" && owner.name == leader.key.name && owner.uid == leader.uid
    })
}
