//! The groups that the scheduler cannot place, and the resources that they occupy and lack.

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use lws_api::names::{ds_label, label};

use super::stored_revisions::{by_key, restore};
use crate::cache::Cache;
use crate::model::state::yields;
use crate::model::{Lws, Members, Pod, Revision};
use crate::resources::affinity::colocation_topology;
use crate::resources::requests::Requests;
use crate::room::{
    IdleGroup, Lack, Shortage, Shortages, WantedRoom, has_worked, is_stalled, usable_warm_nodes,
};

/// The most extended resources of a pod that are considered.
const MAX_RESOURCES: usize = 8;

/// A group that [lacks nodes](Lack::Nodes).
#[derive(Clone, Debug, PartialEq)]
pub struct PendingGroup {
    pub members: Members,
    /// See [`Shortage`].
    pub unschedulable_since: Option<Timestamp>,
    /// See [`Members::may_yield`].
    pub may_yield: bool,
    /// The leader's revision, if it is cached.
    pub revision: Option<Arc<Revision>>,
    /// The topology domain to which its bound pods tie the group, if its set takes part in
    /// yielding.
    pub domain: Option<String>,
    /// The group [is confined](Shortage::is_confined) to a `domain` in which it has a warm node.
    pub is_in_warm_domain: bool,
}

impl PendingGroup {
    /// Returns the group's share of a resource. `leader` and `worker` are the requests of one pod.
    pub fn share(&self, leader: u64, worker: u64) -> Share {
        let size = u64::from(self.members.leader.group_size().unwrap_or(1));
        let total = leader.saturating_add(worker.saturating_mul(size.saturating_sub(1)));
        let bound = self.members.pods().filter(|pod| pod.is_bound());
        let occupied = bound
            .map(|pod| if pod.is_leader() { leader } else { worker })
            .fold(0, u64::saturating_add);
        Share {
            occupied,
            missing: total.saturating_sub(occupied),
        }
    }
}

/// The amount of one resource that a group has and lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Share {
    /// The requests of the pods that are bound.
    pub occupied: u64,
    /// The requests of the others, including those that do not exist yet.
    pub missing: u64,
}

/// The extended resources that the groups of one LeaderWorkerSet request.
///
/// They are read from the templates, once for each revision, so that cached pods need not keep
/// their requests.
pub struct ExtendedRequests<'a> {
    lws: &'a Lws,
    /// The amounts of a leader and of a worker, by revision and resource.
    by_revision: BTreeMap<&'a str, Option<BTreeMap<String, [u64; 2]>>>,
}

impl<'a> ExtendedRequests<'a> {
    pub fn new(lws: &'a Lws) -> Self {
        Self {
            lws,
            by_revision: BTreeMap::new(),
        }
    }

    /// Returns a group's shares by resource name, or `None` if its revision is missing or invalid.
    pub fn shares(&mut self, group: &'a PendingGroup) -> Option<BTreeMap<String, Share>> {
        let (lws, revision) = (self.lws, group.revision.as_deref()?);
        let amounts = self
            .by_revision
            .entry(revision.key())
            .or_insert_with(|| amounts(lws, revision))
            .as_ref()?;
        let shares = amounts
            .iter()
            .map(|(name, [leader, worker])| (name.clone(), group.share(*leader, *worker)));
        Some(shares.collect())
    }
}

fn amounts(lws: &Lws, revision: &Revision) -> Option<BTreeMap<String, [u64; 2]>> {
    let template = restore(lws, revision).ok()?.leader_worker_template;
    let leader = Requests::for_pod(template.leader_template());
    let worker = Requests::for_pod(&template.worker_template);
    let mut amounts: BTreeMap<String, [u64; 2]> = BTreeMap::new();
    for (name, amount) in leader.extended().take(MAX_RESOURCES) {
        amounts.insert(name.to_owned(), [amount, 0]);
    }
    for (name, amount) in worker.extended().take(MAX_RESOURCES) {
        let [_, of_worker] = amounts.entry(name.to_owned()).or_default();
        *of_worker = amount;
    }
    Some(amounts)
}

/// Returns the pending groups among the `shortages` of a set.
pub fn pending_groups(lws: &Lws, shortages: &Shortages, cache: &Cache) -> Vec<PendingGroup> {
    if shortages.groups.is_empty() {
        return Vec::new();
    }
    let revisions: Vec<_> = cache.revisions_of(lws.key()).cloned().collect();
    let warm = LazyCell::new(|| usable_warm_nodes(lws, cache));
    let is_on_warm_node = |pod: &Pod| warm.iter().any(|node| *node.meta.key.name == *pod.node);
    shortages
        .lacking(Lack::Nodes)
        .map(|shortage| {
            let members = shortage.members.clone();
            let revision = members.leader.meta.label(label::REVISION);
            let domain = domain(lws, &members, cache);
            PendingGroup {
                unschedulable_since: shortage.unschedulable_since,
                may_yield: members.may_yield(lws),
                revision: by_key(&revisions, &lws.meta.uid, revision).cloned(),
                is_in_warm_domain: domain.is_some()
                    && shortage.is_confined()
                    && members.pods().any(is_on_warm_node),
                domain,
                members,
            }
        })
        .collect()
}

/// Returns the groups of `lws` that [give way](IdleGroup) by a yield, each with the leader of a
/// group that waits for its nodes. That group is in the same set or DisaggregatedSet.
///
/// A group yields only to a revision that has worked, or to a later one in a stalled rollout. So
/// two revisions that have never worked do not take the room from each other in turn. Test:
/// `revision_that_cannot_serve_yields_at_once_only_to_one_that_has_worked`.
pub fn giving_way(lws: &Lws, cache: &Cache) -> Vec<(Members, Arc<Pod>)> {
    if !cache.peers_of(lws).any(|peer| cache.lacks_room(peer)) {
        return Vec::new();
    }
    let holders = IdleGroup::all(lws, cache)
        .filter(|group| group.cannot_serve && group.members.may_be_recreated_for_room());
    let holders = Vec::from_iter(holders);
    if holders.is_empty() {
        return Vec::new();
    }
    let peers = cache.peers_of(lws);
    let waiting = Vec::from_iter(peers.flat_map(|peer| WaitingRevision::all(peer, cache)));
    let is_stalled = is_stalled(lws, cache);
    let mut giving_way = Vec::new();
    for holder in holders {
        let own = RevisionOf::group(lws, &holder.members.leader, cache);
        let comes_first = |other: &&WaitingRevision<'_>| {
            let revision = RevisionOf::group(other.set, &other.leader, cache);
            // The roles of one revision need each other, so none gives way to another.
            revision.key != own.key
                && (has_worked(other.set, &other.leader)
                    || (is_stalled && revision.order > own.order))
        };
        let mut others = waiting.iter().filter(comes_first);
        if let Some(other) = others.find(|other| holder.occupies(&other.room)) {
            giving_way.push((holder.members, other.leader.clone()));
        }
    }
    giving_way
}

/// The groups of one revision that lack nodes.
struct WaitingRevision<'a> {
    set: &'a Lws,
    /// The leader of one of them.
    leader: Arc<Pod>,
    room: WantedRoom,
}

impl<'a> WaitingRevision<'a> {
    fn all(set: &'a Lws, cache: &Cache) -> Vec<Self> {
        let shortages = Shortages::observe(set, cache);
        let mut by_revision: BTreeMap<&str, Vec<&Shortage>> = BTreeMap::new();
        for shortage in shortages.lacking(Lack::Nodes) {
            let revision = shortage.members.leader.meta.label(label::REVISION);
            by_revision.entry(revision).or_default().push(shortage);
        }
        let revisions: Vec<_> = cache.revisions_of(set.key()).cloned().collect();
        let observe = |(key, waiting): (&str, Vec<&Shortage>)| {
            let spec = restore(set, by_key(&revisions, &set.meta.uid, key)?).ok()?;
            Some(Self {
                set,
                leader: waiting.first()?.members.leader.clone(),
                room: WantedRoom::new(&waiting, &spec.leader_worker_template, set, cache),
            })
        };
        by_revision.into_iter().filter_map(observe).collect()
    }
}

/// The revision of a group within its DisaggregatedSet, or else within its LeaderWorkerSet.
struct RevisionOf<'a> {
    key: &'a str,
    /// Higher for a later revision. A child has one revision, and is created for it.
    order: (Option<Timestamp>, Option<i64>),
}

impl<'a> RevisionOf<'a> {
    fn group(set: &'a Lws, leader: &'a Pod, cache: &Cache) -> Self {
        let key = leader.meta.label(label::REVISION);
        let revisions = Vec::from_iter(cache.revisions_of(set.key()).cloned());
        let stored = by_key(&revisions, &set.meta.uid, key);
        Self {
            key: set.meta.labels.get(ds_label::REVISION).unwrap_or(key),
            order: (set.meta.creation_timestamp, stored.map(|it| it.number)),
        }
    }
}

fn domain(lws: &Lws, group: &Members, cache: &Cache) -> Option<String> {
    yields::deadline(lws)?;
    let node = cache.node(&group.pods().find(|pod| pod.is_bound())?.node)?;
    let value = node
        .meta
        .labels
        .get(&colocation_topology(lws, &group.leader)?)?;
    Some(value.to_owned())
}
