//! Adopts or deletes the children of a LeaderWorkerSet (LWS) that have no owner, after a restore
//! from a backup or a deletion with `--cascade=orphan`.
//!
//! An orphan belongs to the LWS only if its name, labels and selector are those that the controller
//! would give it. A restore creates objects in any order, so nothing waits for a missing leader:
//! the rest of its group is deleted, and is recreated if the leader appears.
//!
//! The *leader workload* is the StatefulSet or Deployment that runs the leader pods.

use std::collections::BTreeMap;
use std::sync::Arc;

use lws_api::names::{annotation, label};

use super::revision::{eligible, is_adoptable};
use super::snapshot::Snapshot;
use crate::cache::Cache;
use crate::model::identity::parse_ordinal;
use crate::model::membership::is_leader;
use crate::model::{CompactMap, Kind, Meta, ObjectKey, Pod, Service, StatefulSet};
use crate::plan::ownership::{
    adopt_by_lws, adopt_or_delete, delete_orphan, group_name, is_worker_sts, orphaned_service_group,
};
use crate::plan::{OnError, Step};
use crate::resources::service::shared_selector;

/// Objects that are labeled with the name of an LWS and have no controller reference.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Orphans {
    /// Excludes StatefulSets whose deletion could still delete a PersistentVolumeClaim.
    stateful_sets: Vec<Arc<StatefulSet>>,
    pods: Vec<Arc<Pod>>,
    services: Vec<Arc<Service>>,
}

impl Orphans {
    pub(super) fn observe(lws: &ObjectKey, cache: &Cache) -> Self {
        let keys = |kind| cache.orphans_of(lws, kind);
        Self {
            stateful_sets: cache
                .stateful_sets_of(lws)
                .filter(|sts| sts.meta.is_adoptable() && !cache.endangers_claims(sts))
                .cloned()
                .collect(),
            pods: keys(Kind::Pod)
                .filter_map(|key| cache.pod(key))
                .cloned()
                .collect(),
            services: keys(Kind::Service)
                .filter_map(|key| cache.service(key))
                .cloned()
                .collect(),
        }
    }

    /// Returns the annotations of a leader that was restored without its workload.
    pub(super) fn leader_annotations(&self) -> Option<&CompactMap> {
        let mut pods = self.pods.iter();
        let leader = pods.find(|pod| pod.is_leader() && pod.meta.is_adoptable())?;
        Some(&leader.meta.annotations)
    }
}

/// Returns the writes that adopt or delete the orphans of an LWS.
///
/// The leader workload and the gang scheduling Workload are adopted by the code that creates them.
/// Pods are adopted by their StatefulSet or ReplicaSet.
pub(super) fn plan(snapshot: &Snapshot) -> Vec<Step> {
    let (lws, orphans) = (&*snapshot.lws, &snapshot.orphans);
    let revisions = eligible(&snapshot.revisions, &lws.meta.uid)
        .filter(|revision| is_adoptable(lws, revision))
        .map(|revision| adopt_by_lws(Kind::ControllerRevision, &revision.meta, lws));
    let leaders = leaders(snapshot);
    let (services, workers) = (orphans.services.iter(), orphans.pods.iter());
    let stateful_sets = orphans.stateful_sets.iter();
    revisions
        .chain(services.filter_map(|service| adopt_or_delete_service(snapshot, &leaders, service)))
        .chain(stateful_sets.filter_map(|sts| adopt_or_delete_worker_sts(snapshot, &leaders, sts)))
        .chain(workers.filter_map(|pod| delete_unadoptable_worker(snapshot, &leaders, pod)))
        .chain(snapshot.gangs.resolve_orphans(lws, &leaders))
        .map(|step| step.on_error(OnError::Continue))
        .collect()
}

fn adopt_or_delete_service(
    snapshot: &Snapshot,
    leaders: &Leaders<'_>,
    service: &Service,
) -> Option<Step> {
    let (lws, meta) = (&*snapshot.lws, &service.meta);
    if meta.key == *lws.key() {
        let belongs_to_lws = meta.is_adoptable() && service.is_reusable_for(&shared_selector(lws));
        return belongs_to_lws.then(|| adopt_by_lws(Kind::Service, meta, lws));
    }
    let index = orphaned_service_group(service, lws.key())?;
    adopt_or_delete(Kind::Service, meta, leaders.get(index).copied())
}

fn adopt_or_delete_worker_sts(
    snapshot: &Snapshot,
    leaders: &Leaders<'_>,
    sts: &StatefulSet,
) -> Option<Step> {
    if !is_worker_sts(sts, snapshot.lws.key()) {
        return None;
    }
    let leader = leaders.get(sts.meta.label(label::GROUP_INDEX)).copied();
    let leader = leader.filter(|leader| can_join(leader, &sts.meta, &sts.template_annotations));
    adopt_or_delete(Kind::StatefulSet, &sts.meta, leader)
}

/// Deletes an ownerless worker pod, unless the worker StatefulSet of its leader can adopt it.
fn delete_unadoptable_worker(
    snapshot: &Snapshot,
    leaders: &Leaders<'_>,
    pod: &Pod,
) -> Option<Step> {
    let meta = &pod.meta;
    let index = meta.label(label::GROUP_INDEX);
    let (parent, _) = parse_ordinal(&meta.key.name)?;
    let belongs_to_lws = meta.is_adoptable()
        && !pod.is_leader()
        && parent == group_name(snapshot.lws.key(), index)
        && !meta.label(label::GROUP_KEY).is_empty()
        && !meta.label(label::REVISION).is_empty();
    let is_usable = leaders
        .get(index)
        .copied()
        .is_some_and(|leader| can_join(leader, meta, &meta.annotations));
    (belongs_to_lws && !is_usable).then(|| delete_orphan(Kind::Pod, meta))
}

/// Returns whether existing workers can run with `leader`.
///
/// A leader with a scheduling gate has not started, so they belong to its predecessor. The leader
/// address that they were given is wrong after a restore into another namespace.
fn can_join(leader: &Pod, workers: &Meta, annotations: &CompactMap) -> bool {
    let address = format!(
        "{}.{}.{}",
        leader.hostname,
        leader.subdomain,
        leader.key().namespace
    );
    !leader.is_gated()
        && [label::GROUP_KEY, label::REVISION]
            .iter()
            .all(|key| workers.label(key) == leader.meta.label(key))
        && annotations
            .get(annotation::LEADER_ADDRESS)
            .is_none_or(|found| found == address)
        && annotations.get_or_empty(annotation::WORKLOAD_NAME)
            == leader.meta.annotation(annotation::WORKLOAD_NAME)
}

/// Leader pods by group index.
type Leaders<'a> = BTreeMap<&'a str, &'a Pod>;

fn leaders(snapshot: &Snapshot) -> Leaders<'_> {
    let mut leaders = Leaders::new();
    // With `groupIdentity: Hash`, a leader can be restored before its ReplicaSet.
    let restored = snapshot
        .orphans
        .pods
        .iter()
        .filter(|pod| is_leader(&snapshot.lws, &pod.meta));
    for leader in snapshot.leaders.iter().chain(restored) {
        let index = leader.meta.label(label::GROUP_INDEX);
        if leader.is_hash() || *leader.key().name == group_name(snapshot.lws.key(), index) {
            leaders.entry(index).or_insert(leader);
        }
    }
    leaders
}
