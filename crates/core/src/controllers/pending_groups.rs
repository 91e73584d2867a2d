//! The groups that the scheduler cannot place, and the resources that they occupy and lack.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use lws_api::names::label;

use super::stored_revisions::{by_key, restore};
use crate::cache::Cache;
use crate::model::state::yields;
use crate::model::{Lws, Members, Revision};
use crate::resources::affinity::colocation_topology;
use crate::resources::requests::Requests;
use crate::room::{Lack, Shortages};

/// The most extended resources of a pod that are considered.
const MAX_RESOURCES: usize = 8;

/// A group that [lacks nodes](Lack::Nodes).
#[derive(Clone, Debug, PartialEq)]
pub struct PendingGroup {
    pub members: Members,
    /// See [`Shortage`](crate::room::Shortage).
    pub unschedulable_since: Option<Timestamp>,
    /// See [`Members::may_yield`].
    pub may_yield: bool,
    /// The leader's revision, if it is cached.
    pub revision: Option<Arc<Revision>>,
    /// The topology domain to which its bound pods tie the group, if its set takes part in
    /// yielding.
    pub domain: Option<String>,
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
    shortages
        .lacking(Lack::Nodes)
        .map(|shortage| {
            let members = shortage.members.clone();
            let revision = members.leader.meta.label(label::REVISION);
            PendingGroup {
                unschedulable_since: shortage.unschedulable_since,
                may_yield: members.may_yield(lws),
                revision: by_key(&revisions, &lws.meta.uid, revision).cloned(),
                domain: domain(lws, &members, cache),
                members,
            }
        })
        .collect()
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
