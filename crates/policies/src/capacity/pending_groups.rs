//! Finds the groups that lack nodes or quota, and computes the resources that they occupy and still
//! need.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use lws_api::names::{ds_label, label};
use lws_cache::Cache;
use lws_model::{Group, Lws, Pod, Revision};
use lws_resources::affinity::colocation_topology;
use lws_resources::stored_revisions::{by_key, restore};

use super::stable::required_roles;
use super::{
    Amounts, CapacityDemand, GroupRequests, Lack, NonServingGroup, Priority, RevisionRecord,
    Shortage, Shortages, has_served, is_down, is_stalled, priority, unusable_roles,
};
use crate::removal::may_take_capacity;

/// A group that lacks nodes or quota.
#[derive(Clone, Debug, PartialEq)]
pub struct PendingGroup {
    /// The pods of the group, and what they lack.
    pub shortage: Shortage,
    /// Whether the group is partially scheduled, and lws [may recreate it](may_take_capacity)
    /// to free its capacity for other groups.
    pub is_reclaimable: bool,
    /// The leader's revision, if it is cached.
    pub revision: Option<Arc<Revision>>,
    /// The topology domain (such as the rack) in which the group must run, because one of its pods
    /// is already bound there. Set only with a scheduling deadline.
    pub domain: Option<String>,
}

impl PendingGroup {
    /// Returns the pods of the group.
    pub fn members(&self) -> &Group {
        &self.shortage.members
    }

    /// Returns how much of one resource the group occupies and how much it still needs. `leader`
    /// and `worker` are the requests per pod. `has_it` tells whether a pod already has the
    /// resource.
    pub fn share(&self, [leader, worker]: [u64; 2], has_it: impl Fn(&Pod) -> bool) -> Share {
        let size = u64::from(self.members().leader.group_size().unwrap_or(1));
        let total = leader.saturating_add(worker.saturating_mul(size.saturating_sub(1)));
        let pods = self.members().pods().filter(|pod| has_it(pod));
        let occupied = pods
            .map(|pod| if pod.is_leader() { leader } else { worker })
            .fold(0, u64::saturating_add);
        Share {
            occupied,
            missing: total.saturating_sub(occupied),
        }
    }
}

/// How much of one resource a group occupies, and how much it still needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Share {
    /// The total requests of the pods that already have the resource.
    pub occupied: u64,
    /// The total requests of the pods that still lack the resource, including pods that do not
    /// exist yet.
    pub missing: u64,
}

/// The devices (such as GPUs) that the groups of one LeaderWorkerSet request.
///
/// The requests are read from the templates, once per revision, so that cached pods need not store
/// them.
pub struct DeviceRequests<'a> {
    lws: &'a Lws,
    by_revision: BTreeMap<&'a str, Option<Amounts>>,
}

impl<'a> DeviceRequests<'a> {
    /// Reads each revision of `lws` only when a group needs it, and then once.
    pub fn new(lws: &'a Lws) -> Self {
        Self {
            lws,
            by_revision: BTreeMap::new(),
        }
    }

    /// Returns the device requests of a group's pods, or `None` if its revision is missing or
    /// invalid.
    pub fn of(&mut self, group: &'a PendingGroup) -> Option<&Amounts> {
        let (lws, revision) = (self.lws, group.revision.as_deref()?);
        let entry = self.by_revision.entry(revision.key());
        entry.or_insert_with(|| amounts(lws, revision)).as_ref()
    }
}

fn amounts(lws: &Lws, revision: &Revision) -> Option<Amounts> {
    Some(GroupRequests::of(&restore(lws, revision).ok()?).devices)
}

/// Returns a [`PendingGroup`] for each group of `lws` that `shortages` lists as lacking nodes or
/// quota.
pub fn pending_groups(lws: &Lws, shortages: &Shortages, cache: &Cache) -> Vec<PendingGroup> {
    if shortages.groups.is_empty() {
        return Vec::new();
    }
    let revisions: Vec<_> = cache.revisions_of(lws.key()).cloned().collect();
    shortages
        .groups
        .iter()
        .map(|shortage| {
            let members = &shortage.members;
            let revision = members.leader.meta.label(label::REVISION);
            let domain = domain(lws, members, cache).filter(|_| shortage.lacks(Lack::Nodes));
            PendingGroup {
                is_reclaimable: members.holds_unused_capacity(lws)
                    && may_take_capacity(lws, members, true),
                revision: by_key(&revisions, &lws.meta.uid, revision).cloned(),
                domain,
                shortage: shortage.clone(),
            }
        })
        .collect()
}

/// Returns the groups of `lws` that [cannot serve](NonServingGroup) and occupy capacity that
/// another revision of the same LeaderWorkerSet or DisaggregatedSet waits for. Each group is paired
/// with the name of the waiting leader or set.
///
/// The waiting revision must have been available before, or be the newer revision of a stalled
/// rollout. Otherwise two revisions that have never been available could keep taking capacity from
/// each other.
// Test: `revision_that_cannot_serve_is_reclaimed_at_once_only_for_one_that_was_available`.
pub fn reclaimable(lws: &Lws, cache: &Cache) -> Vec<(Group, Arc<str>)> {
    if !cache
        .peers_of(lws)
        .any(|peer| cache.may_lack_capacity(peer))
    {
        return Vec::new();
    }
    let unusable = unusable_roles(lws, cache);
    let holders = cache
        .leaders_of(lws.key())
        .filter(|leader| cache.is_member(lws, leader))
        .filter_map(|leader| NonServingGroup::if_unable_to_serve(leader, lws, &unusable, cache));
    let holders = Vec::from_iter(holders);
    if holders.is_empty() {
        return Vec::new();
    }
    let peers = cache.peers_of(lws);
    let waiting = Vec::from_iter(peers.flat_map(|peer| WaitingRevision::all(peer, cache)));
    let is_stalled = is_stalled(lws, cache);
    let mut reclaimable = Vec::new();
    for holder in holders {
        let key = holder.members.leader.meta.label(label::REVISION);
        let own = RevisionOf::new(lws, key, cache);
        let comes_first = |other: &&WaitingRevision<'_>| {
            let revision = RevisionOf::new(other.set, &other.key, cache);
            let has_priority = match priority(revision.record, own.record, other.is_down) {
                // A revision that has been available would take the capacity back at once.
                // Test: `stalled_rollout_reclaims_nothing_from_a_revision_that_was_available`.
                Priority::OldNeverServed => {
                    is_stalled && revision.order > own.order && !own.record.has_served
                }
                // A returning group would release the capacity again to a revision that has served.
                // Test: `returning_index_takes_nodes_only_from_a_revision_that_never_served`.
                _ if other.is_returning && has_served(lws, key, cache) => false,
                Priority::Outage | Priority::Fix => is_stalled,
                Priority::FailedFix | Priority::Fallback | Priority::Old => true,
            };
            // Never take a group's capacity for another role of the same revision, because the
            // roles need each other to serve.
            revision.key != own.key && has_priority
        };
        let mut others = waiting.iter().filter(comes_first);
        if let Some(other) = others.find(|other| other.capacity.could_use(&holder.members)) {
            reclaimable.push((holder.members, other.name.clone()));
        }
    }
    reclaimable
}

/// A revision whose groups lack nodes or quota, and the capacity that they need.
struct WaitingRevision<'a> {
    set: &'a Lws,
    key: String,
    /// Whether the groups are evicted Ordinal groups for which surge groups stand in.
    is_returning: bool,
    is_down: bool,
    /// The name of one waiting leader, or of the set if a quota rejects the creation of its
    /// leaders.
    name: Arc<str>,
    capacity: CapacityDemand,
}

impl<'a> WaitingRevision<'a> {
    fn all(set: &'a Lws, cache: &Cache) -> Vec<Self> {
        let shortages = Shortages::observe(set, cache);
        let mut by_revision: BTreeMap<(&str, bool), Vec<&Shortage>> = BTreeMap::new();
        let entries = cache.replacements_of(set);
        for shortage in &shortages.groups {
            let leader = &shortage.members.leader.meta;
            let name = &*leader.key.name;
            let is_returning = entries
                .iter()
                .any(|it| it.group == name && it.is_returning());
            let key = (leader.label(label::REVISION), is_returning);
            by_revision.entry(key).or_default().push(shortage);
        }
        // If a quota rejects a leader pod, the pod does not exist, so its revision is unknown.
        // Assume that every revision that has ever been available is waiting for quota.
        // Test: `group_that_cannot_serve_gives_its_quota_to_a_rejected_leader`.
        if set.exceeds_quota() && cache.lacks_leaders(set) {
            for revision in &set.status.ever_available_revisions {
                by_revision.entry((revision, false)).or_default();
            }
        }
        let revisions: Vec<_> = cache.revisions_of(set.key()).cloned().collect();
        let observe = |((key, is_returning), waiting): ((&str, bool), Vec<&Shortage>)| {
            let spec = restore(set, by_key(&revisions, &set.meta.uid, key)?).ok()?;
            let first = waiting.first().map(|group| group.members.leader.key());
            Some(Self {
                set,
                key: key.to_owned(),
                is_returning,
                is_down: is_down(set, cache),
                name: first.unwrap_or(set.key()).name.clone(),
                capacity: CapacityDemand::new(&waiting, &spec, set, cache),
            })
        };
        by_revision.into_iter().filter_map(observe).collect()
    }
}

/// Identifies a group's revision: that of its DisaggregatedSet if it has one, or else that of its
/// LeaderWorkerSet.
struct RevisionOf<'a> {
    key: &'a str,
    record: RevisionRecord,
    /// A sort key that is higher for a later revision. The LeaderWorkerSet's creation time comes
    /// first, because a DisaggregatedSet creates a new one for each revision.
    order: (Option<Timestamp>, Option<i64>),
}

impl<'a> RevisionOf<'a> {
    fn new(set: &'a Lws, key: &'a str, cache: &Cache) -> Self {
        let stored = by_key(cache.revisions_of(set.key()), &set.meta.uid, key);
        Self {
            key: set.meta.labels.get(ds_label::REVISION).unwrap_or(key),
            record: match set.meta.ds_key() {
                Some(_) => RevisionRecord::of_role(set, required_roles(set, cache)),
                None => RevisionRecord::of(set, key, stored),
            },
            order: (set.meta.creation_timestamp, stored.map(|it| it.number)),
        }
    }
}

fn domain(lws: &Lws, group: &Group, cache: &Cache) -> Option<String> {
    if !cache.reclaims_capacity(lws) {
        return None;
    }
    let node = cache.node(&group.pods().find(|pod| pod.is_bound())?.node)?;
    let value = node
        .meta
        .labels
        .get(&colocation_topology(lws, &group.leader)?)?;
    Some(value.to_owned())
}
