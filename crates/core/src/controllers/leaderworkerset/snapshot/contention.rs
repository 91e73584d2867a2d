//! Finds the groups and workloads that wait for capacity.

use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use lws_api::leaderworkerset::GroupIdentity;
use lws_api::names::ds_label;

use crate::cache::Cache;
use crate::controllers::leaderworkerset::summary::UPDATING;
use crate::model::{GroupView, Lws, ObjectKey, Pod, StatefulSet};
use crate::resources::requests::Requests;
use crate::status::conditions::{REPLICA_FAILURE, find_true};
use crate::status::reservation::{CAPACITY_RESERVED, peers};

/// The competition for capacity among the groups of a LeaderWorkerSet (LWS) and its [`peers`].
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Contention {
    /// The LWS or one of its peers is in a rollout.
    pub(crate) is_rolling: bool,
    /// The leader workload has yet to create a leader.
    pub(crate) lacks_leaders: bool,
    /// The peers that have the condition `CapacityReserved`, whether it is true or false.
    pub(crate) reservations: Vec<(Arc<Lws>, Condition)>,
    /// The contenders of all peers. Empty if the LWS itself has none, and in an ordinary start.
    pub(crate) contenders: Vec<Contender>,
    /// The latest end of a grace period among the pods of the peers, which then free capacity. Only
    /// set with several contenders or a reservation.
    pub(crate) terminating_until: Option<Timestamp>,
}

/// A group that takes capacity as soon as any is free, because it is not
/// [placed](GroupView::is_placed).
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Contender {
    pub lws: Arc<Lws>,
    pub leader: Arc<Pod>,
    pub worker_sts: Option<Arc<StatefulSet>>,
    /// One of its pods that is missing or has no node.
    pub unplaced: ObjectKey,
    /// Its existing pods, which count against a ResourceQuota.
    pub pods: usize,
    /// Its pods that have a node, without a leader that [holds nothing](leader_competes).
    pub bound: usize,
    /// The creation time of its worker StatefulSet, if that has yet to create a pod.
    pub incomplete_since: Option<Timestamp>,
    /// The earliest time at which one of its pods became unschedulable.
    pub unschedulable_since: Option<Timestamp>,
}

impl Contention {
    pub(crate) fn observe(lws: &Arc<Lws>, cache: &Cache) -> Self {
        let peers = peers(lws, cache);
        let mut reservations = Vec::new();
        for peer in &peers {
            let conditions = &peer.status.conditions;
            if let Some(found) = conditions.iter().find(|c| c.type_ == CAPACITY_RESERVED) {
                reservations.push((Arc::clone(peer), found.clone()));
            }
        }
        let is_rolling = peers.iter().any(|peer| is_rolling(peer, lws, cache));
        // The scans below visit every pod, which a large set cannot afford in each reconcile.
        let may_compete = is_rolling || !reservations.is_empty();
        let mut contenders = Vec::new();
        if may_compete || find_true(&lws.status.conditions, REPLICA_FAILURE).is_some() {
            contenders = contenders_of(lws, cache);
        }
        if may_compete && !contenders.is_empty() {
            for peer in peers.iter().filter(|peer| peer.meta.uid != lws.meta.uid) {
                contenders.extend(contenders_of(peer, cache));
            }
        }
        let mut terminating_until = None;
        if (is_rolling && contenders.len() > 1) || !reservations.is_empty() {
            terminating_until = peers
                .iter()
                .flat_map(|peer| cache.pods_of(peer.key()))
                .filter_map(|pod| pod.meta.deletion_timestamp)
                .max();
        }
        Self {
            is_rolling,
            lacks_leaders: lacks_leaders(lws, cache),
            reservations,
            contenders,
            terminating_until,
        }
    }
}

/// Returns whether `peer` has old or surge groups, or another DisaggregatedSet revision than `lws`.
fn is_rolling(peer: &Lws, lws: &Lws, cache: &Cache) -> bool {
    let leader_sts = cache.stateful_set(peer.key());
    find_true(&peer.status.conditions, UPDATING.kind).is_some()
        || leader_sts.is_some_and(|sts| sts.replicas > peer.spec.replicas())
        || peer.meta.label(ds_label::REVISION) != lws.meta.label(ds_label::REVISION)
}

/// Compares the leaders with the replicas of their workload. The status of a StatefulSet is no
/// substitute, because it also counts the pods above its replicas.
fn lacks_leaders(lws: &Lws, cache: &Cache) -> bool {
    let leaders = cache.leaders_of(lws.key());
    let (existing, replicas) = match lws.spec.group_identity() {
        GroupIdentity::Ordinal => {
            let sts = cache.stateful_set(lws.key());
            let replicas = sts.map_or(0, |sts| i64::from(sts.replicas));
            let indexes = leaders.filter_map(|leader| leader.meta.group_index());
            let existing = indexes.filter(|index| i64::from(*index) < replicas);
            (existing.count(), replicas)
        }
        GroupIdentity::Hash => {
            let replica_sets = cache.replica_sets_of(lws.key());
            let active = leaders.filter(|leader| GroupView::of_leader(leader).is_active());
            let replicas = replica_sets.map(|owner| i64::from(owner.replicas));
            (active.count(), replicas.sum())
        }
    };
    i64::try_from(existing).is_ok_and(|existing| existing < replicas)
}

fn contenders_of(lws: &Arc<Lws>, cache: &Cache) -> Vec<Contender> {
    let mut contenders = Vec::new();
    let mut counts_leaders = None;
    for leader in cache.leaders_of(lws.key()) {
        let group = cache.group_view(leader);
        if group.is_ready() || !may_contend(leader, group) || !may_delete(lws, leader, cache) {
            continue;
        }
        let workers = cache.workers_of(group);
        // A queue such as Kueue admits whole groups, but only those whose pods all exist.
        let is_queued = leader.has_foreign_gate();
        if is_queued && group.has_all_workers(&workers) {
            continue;
        }
        let Some(unplaced) = unplaced_pod(leader, group, &workers, cache) else {
            continue;
        };
        let (bound, unbound): (Vec<_>, Vec<_>) = workers
            .iter()
            .chain([leader])
            .partition(|pod| pod.is_bound());
        let counts_leader = *counts_leaders.get_or_insert_with(|| leader_competes(lws));
        let incomplete_since = match group.worker_sts() {
            Some(sts) if !group.has_all_workers(&workers) => sts.meta.creation_timestamp,
            _ => None,
        };
        contenders.push(Contender {
            lws: lws.clone(),
            leader: leader.clone(),
            worker_sts: group.worker_sts().and(cache.worker_sts_of(leader)).cloned(),
            unplaced,
            pods: bound.len() + unbound.len(),
            bound: bound
                .iter()
                .filter(|pod| counts_leader || !pod.is_leader())
                .count(),
            incomplete_since,
            unschedulable_since: unbound
                .iter()
                .filter_map(|pod| pod.unschedulable_since)
                .min(),
        });
    }
    contenders
}

/// Returns whether the group asks for capacity now.
fn may_contend(leader: &Pod, group: GroupView<'_>) -> bool {
    // Deleting a failed group would bypass its restart budget or backoff.
    let has_failed = leader.is_terminal() || leader.is_exhausted() || leader.is_recreate_pending();
    // With `startupPolicy: LeaderReady`, the leader may be loading.
    let awaits_leader = leader.is_bound() && group.lacks_worker_sts();
    !(group.is_terminating() || has_failed || awaits_leader)
}

/// Returns whether the workload of `lws` controls the leader, and so would replace it, and whether
/// the claims of its workers would outlive the group.
fn may_delete(lws: &Lws, leader: &Pod, cache: &Cache) -> bool {
    let is_owned = match lws.spec.group_identity() {
        GroupIdentity::Ordinal => cache.stateful_set(lws.key()).is_some_and(|sts| {
            sts.meta.is_controlled_by(&lws.meta.uid) && leader.meta.is_controlled_by(&sts.meta.uid)
        }),
        GroupIdentity::Hash => cache.deployment(lws.key()).is_some_and(|deployment| {
            deployment.meta.is_controlled_by(&lws.meta.uid)
                && cache.replica_sets_of(lws.key()).any(|owner| {
                    owner.meta.is_controlled_by(&deployment.meta.uid)
                        && leader.meta.is_controlled_by(&owner.meta.uid)
                })
        }),
    };
    let workers = cache.worker_sts_of(leader);
    is_owned
        && cache.is_member(lws, leader)
        && !workers.is_some_and(|sts| cache.endangers_claims(sts))
}

/// Returns a pod of the group that has no node, or else one that is missing.
///
/// A group that is not [placed](GroupView::is_placed) can still have no such pod: its size is
/// unknown, it has no worker StatefulSet, or other pods have the names of its missing workers.
fn unplaced_pod(
    leader: &Arc<Pod>,
    group: GroupView<'_>,
    workers: &[Arc<Pod>],
    cache: &Cache,
) -> Option<ObjectKey> {
    if group.is_placed(workers) {
        return None;
    }
    if let Some(pod) = workers.iter().chain([leader]).find(|pod| !pod.is_bound()) {
        return Some(pod.key().clone());
    }
    let sts = group.worker_sts()?.key();
    (1..leader.group_size()?)
        .map(|ordinal| sts.sibling(&format!("{}-{ordinal}", sts.name)))
        .find(|key| cache.pod(key).is_none())
}

/// Returns whether a leader takes room that a worker could use. One without the accelerator of the
/// workers does not, so deleting it would only hide its pending workers from a node autoscaler.
fn leader_competes(lws: &Lws) -> bool {
    let template = &lws.spec.leader_worker_template;
    let leader = Requests::for_pod(template.leader_template());
    let worker = Requests::for_pod(&template.worker_template);
    worker
        .extended()
        .all(|(needed, _)| leader.extended().any(|(held, _)| held == needed))
}
