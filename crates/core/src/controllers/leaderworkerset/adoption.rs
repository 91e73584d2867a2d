//! Adopts or deletes the children that a restore or an orphaning deletion left without an owner.
//!
//! An orphan is ours only if its name, labels and selector are those that we would give it. A
//! restore creates objects in any order, so nothing waits for a missing leader: the rest of its
//! group is deleted, and is created again if the leader appears.

use std::collections::BTreeMap;
use std::sync::Arc;

use lws_api::leaderworkerset::GroupIdentity;
use lws_api::names::{annotation, label};

use super::revision::eligible;
use super::snapshot::Snapshot;
use crate::cache::Cache;
use crate::model::identity::parse_ordinal;
use crate::model::membership::is_leader;
use crate::model::{
    Kind, Lws, Meta, ObjectKey, Pairs, Pod, PodGroup, Service, StatefulSet, Workload,
};
use crate::plan::ownership::{
    adopt, controller_reference, group_name, is_worker_set, orphaned_service_group,
};
use crate::plan::{IfFailed, Intent, Step, Why};
use crate::resources::service::shared_selector;
use crate::scheduling::{incarnation, is_workload_of, volcano};

/// Objects that have the name label of a set and no controller.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Orphans {
    /// Excludes StatefulSets whose claims have to be protected first.
    stateful_sets: Vec<Arc<StatefulSet>>,
    pods: Vec<Arc<Pod>>,
    services: Vec<Arc<Service>>,
    workloads: Vec<Arc<Workload>>,
    volcano_groups: Vec<Meta>,
}

impl Orphans {
    pub(super) fn observe(set: &ObjectKey, cache: &Cache) -> Self {
        let keys = |kind| cache.orphans_of(set, kind);
        Self {
            stateful_sets: cache
                .stateful_sets_of(set)
                .filter(|set| set.meta.is_adoptable() && !cache.endangers_claims(set))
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
            workloads: keys(Kind::Workload)
                .filter_map(|key| cache.workload(key))
                .cloned()
                .collect(),
            volcano_groups: cache
                .volcano_groups()
                .of(set)
                .filter(|group| group.meta.is_adoptable())
                .map(|group| group.meta.clone())
                .collect(),
        }
    }

    /// Returns the ownerless Workloads of the set.
    pub(super) fn workloads(&self, lws: &Lws) -> impl Iterator<Item = &Arc<Workload>> {
        self.workloads.iter().filter(|workload| {
            workload.meta.is_adoptable()
                && is_workload_of(workload, lws)
                && is_named_after(lws, &workload.key().name)
        })
    }
}

/// Returns the writes that adopt or delete the orphans of a set.
///
/// The leader workload and the Workload are adopted where they would otherwise be created, and
/// Kubernetes adopts pods.
pub(super) fn plan(snapshot: &Snapshot) -> Vec<Step> {
    let (lws, orphans) = (&*snapshot.lws, &snapshot.orphans);
    let revisions = eligible(&snapshot.revisions, &lws.meta.uid)
        .filter(|revision| revision.meta.is_adoptable() && !revision.key().is_empty())
        .filter(|revision| is_named_after(lws, &revision.meta.key.name))
        .map(|revision| adopt_by_set(Kind::ControllerRevision, &revision.meta, lws));
    let duplicate_workloads = orphans
        .workloads(lws)
        .filter(|_| !snapshot.gangs.workloads.is_empty())
        .map(|workload| delete(Kind::Workload, &workload.meta));
    let leaders = leaders(snapshot);
    revisions
        .chain(
            orphans
                .services
                .iter()
                .filter_map(|orphan| service(snapshot, &leaders, orphan)),
        )
        .chain(
            orphans
                .stateful_sets
                .iter()
                .filter_map(|orphan| worker_set(snapshot, &leaders, orphan)),
        )
        .chain(
            orphans
                .pods
                .iter()
                .filter_map(|orphan| worker(snapshot, &leaders, orphan)),
        )
        .chain(
            orphans
                .volcano_groups
                .iter()
                .filter_map(|orphan| volcano_group(snapshot, &leaders, orphan)),
        )
        .chain(
            snapshot
                .gangs
                .pod_groups
                .values()
                .filter_map(|group| pod_group(lws, group)),
        )
        .chain(duplicate_workloads)
        .map(|step| step.if_failed(IfFailed::Continue))
        .collect()
}

/// Returns the Workload name that existing leaders use, unless an orphan has it.
///
/// A new name derives from the set's UID, which a restore changes. The name is part of the pod
/// template, so keeping it avoids replacing all groups.
pub(super) fn inherited_workload_name<'a>(
    snapshot: &'a Snapshot,
    template_annotations: Option<&'a Pairs>,
) -> Option<&'a str> {
    let orphans = &snapshot.orphans;
    let annotations = template_annotations.or_else(|| {
        let leader = orphans
            .pods
            .iter()
            .find(|pod| pod.is_leader() && pod.meta.is_adoptable());
        leader.map(|leader| &leader.meta.annotations)
    })?;
    let (name, _) = incarnation(annotations.text(annotation::WORKLOAD_NAME));
    let is_free = orphans
        .workloads
        .iter()
        .all(|workload| &*workload.key().name != name);
    (is_free && is_named_after(&snapshot.lws, name)).then_some(name)
}

fn service(snapshot: &Snapshot, leaders: &Leaders<'_>, service: &Service) -> Option<Step> {
    let (lws, meta) = (&*snapshot.lws, &service.meta);
    if meta.key == *lws.key() {
        let is_ours = meta.is_adoptable() && service.serves(&shared_selector(lws));
        return is_ours.then(|| adopt_by_set(Kind::Service, meta, lws));
    }
    let index = orphaned_service_group(service, lws.key())?;
    adopt_or_delete(Kind::Service, meta, leaders.get(index).copied())
}

fn worker_set(snapshot: &Snapshot, leaders: &Leaders<'_>, set: &StatefulSet) -> Option<Step> {
    if !is_worker_set(set, snapshot.lws.key()) {
        return None;
    }
    let leader = leaders.get(set.meta.label(label::GROUP_INDEX)).copied();
    let leader = leader.filter(|leader| can_join(leader, &set.meta, &set.template_annotations));
    adopt_or_delete(Kind::StatefulSet, &set.meta, leader)
}

/// Deletes an ownerless worker pod, unless the worker StatefulSet of its leader can adopt it.
fn worker(snapshot: &Snapshot, leaders: &Leaders<'_>, pod: &Pod) -> Option<Step> {
    let meta = &pod.meta;
    let index = meta.label(label::GROUP_INDEX);
    let (parent, _) = parse_ordinal(&meta.key.name)?;
    let is_ours = meta.is_adoptable()
        && !pod.is_leader()
        && parent == group_name(snapshot.lws.key(), index)
        && !meta.label(label::GROUP_KEY).is_empty()
        && !meta.label(label::REVISION).is_empty();
    let is_usable = leaders
        .get(index)
        .copied()
        .is_some_and(|leader| can_join(leader, meta, &meta.annotations));
    (is_ours && !is_usable).then(|| delete(Kind::Pod, meta))
}

/// Returns whether existing workers can run with `leader`.
///
/// A gated leader has not started, so they belong to its predecessor. The address differs after a
/// restore into another namespace.
fn can_join(leader: &Pod, workers: &Meta, annotations: &Pairs) -> bool {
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
        && annotations.text(annotation::WORKLOAD_NAME)
            == leader.meta.annotation(annotation::WORKLOAD_NAME)
}

/// Adopts a native PodGroup. If no pod uses it, the regular cleanup deletes it later.
fn pod_group(lws: &Lws, group: &PodGroup) -> Option<Step> {
    let meta = &group.meta;
    let is_ours = meta.owner.is_none()
        && !meta.is_terminating()
        && group
            .owners
            .iter()
            .all(|owner| owner.kind == Kind::Workload.name())
        && meta.label(label::NAME) == &*lws.key().name
        && !meta.label(label::SCHEDULING_LEVEL).is_empty()
        && is_named_after(lws, &meta.key.name);
    is_ours.then(|| {
        let mut owners = group.owners.clone();
        owners.push(controller_reference(Kind::LeaderWorkerSet, &lws.meta));
        adopt(Kind::PodGroup, meta, owners)
    })
}

fn volcano_group(snapshot: &Snapshot, leaders: &Leaders<'_>, meta: &Meta) -> Option<Step> {
    let lws = &*snapshot.lws;
    let index = meta.label(label::GROUP_INDEX);
    if *meta.key.name != volcano::name(&lws.key().name, index, meta.label(label::REVISION)) {
        return None;
    }
    if lws.spec.scheduling.is_some() && lws.spec.group_identity() == GroupIdentity::Ordinal {
        return Some(adopt_by_set(Kind::VolcanoPodGroup, meta, lws));
    }
    let leader = leaders
        .get(index)
        .copied()
        .filter(|leader| *meta.key.name == volcano::name_for(leader));
    adopt_or_delete(Kind::VolcanoPodGroup, meta, leader)
}

/// Leader pods by group index.
type Leaders<'a> = BTreeMap<&'a str, &'a Pod>;

fn leaders(snapshot: &Snapshot) -> Leaders<'_> {
    let mut leaders = Leaders::new();
    // A Hash leader can be restored before its ReplicaSet.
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

fn is_named_after(lws: &Lws, name: &str) -> bool {
    name.strip_prefix(&*lws.key().name)
        .is_some_and(|suffix| suffix.starts_with('-'))
}

pub(super) fn adopt_by_set(kind: Kind, orphan: &Meta, lws: &Lws) -> Step {
    adopt(
        kind,
        orphan,
        vec![controller_reference(Kind::LeaderWorkerSet, &lws.meta)],
    )
}

fn adopt_or_delete(kind: Kind, orphan: &Meta, leader: Option<&Pod>) -> Option<Step> {
    match leader {
        // The leader stops first.
        Some(leader) if leader.meta.is_terminating() => None,
        Some(leader) => Some(adopt(
            kind,
            orphan,
            vec![controller_reference(Kind::Pod, &leader.meta)],
        )),
        None => Some(delete(kind, orphan)),
    }
}

fn delete(kind: Kind, orphan: &Meta) -> Step {
    Step::new(Why::OrphanObsolete, Intent::delete_unchanged(kind, orphan))
}
