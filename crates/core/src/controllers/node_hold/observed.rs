//! The holds of a LeaderWorkerSet, joined with the pods and nodes that they refer to.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use lws_api::leaderworkerset::{GroupIdentity, GroupReplacementPolicy};
use lws_api::names::{ds_label, label};
use lws_api::node_hold::NodeHold;

use super::neighbors::{
    Neighbor, STUCK_AFTER, has_other_successor, has_pending_leader, last_binding,
};
use crate::cache::Cache;
use crate::model::membership::worker_ordinal_of;
use crate::model::node_hold::hold_period;
use crate::model::state::node_failures::FailureLog;
use crate::model::{GroupView, IntOrPercent, Lws, Pod, state};
use crate::resources::placeholder::placeholder_name;

/// The age up to which a new leader waits for an old revision to record the hold that is meant for
/// it. A DisaggregatedSet scales both revisions at almost the same time.
const DRAIN_WAIT: SignedDuration = SignedDuration::from_secs(60);
/// How far the start of a hold may lie in the future, because another manager's clock is ahead.
const MAX_CLOCK_SKEW: SignedDuration = SignedDuration::from_secs(60);

/// The state of `holdNodesSeconds` for a LeaderWorkerSet or one of its groups.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct NodeHolds {
    /// See [`hold_period`].
    pub(crate) period: Option<Duration>,
    /// The holds, oldest first.
    pub(crate) list: Vec<ObservedHold>,
    /// The avoided and the rejecting nodes, and those of the observed pods that accept no others.
    pub(crate) unusable_nodes: BTreeSet<Box<str>>,
    /// Whether a successor stays gated until its predecessor has left the nodes.
    pub(crate) waits: bool,
    /// Whether any hold of the set has a placeholder, even one that is not in `list`.
    pub(crate) has_placeholders: bool,
    /// Whether an old revision of the role is about to lose a group and record a hold for this set.
    expects_drain: bool,
    /// The creation time of the newest placeholder that belongs to no hold. The pod watch can be
    /// ahead of that of the LeaderWorkerSets, so the hold may be about to appear.
    unrecorded_since: Option<Timestamp>,
}

/// One entry of `status.nodeHolds`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ObservedHold {
    /// The key of the entry: the UID of the predecessor's leader.
    pub id: String,
    pub record: NodeHold,
    pub ranks: Vec<HeldRank>,
    /// The leader that has claimed the hold. If it is deleted, the next one can claim it.
    pub successor: Option<Arc<Pod>>,
    /// Whether the successor's worker StatefulSet exists, so that its pods are due.
    pub expects_workers: bool,
    /// The index that the successor must have, with `groupIdentity: Ordinal`.
    pub index: Option<u32>,
}

/// The node of one rank of a hold.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct HeldRank {
    /// The name of the node, or an empty string.
    pub node: Box<str>,
    /// Whether the node is neither missing, lost, cordoned nor avoided, and does not reject pods.
    pub is_usable: bool,
    /// The replaced pod, while it occupies the node.
    pub predecessor: Option<Arc<Pod>>,
    pub placeholder: Option<Arc<Pod>>,
    pub neighbors: Vec<Neighbor>,
    /// See [`has_pending_leader`].
    pub has_pending_leader: bool,
    /// See [`has_other_successor`].
    pub has_other_successor: bool,
    /// See [`last_binding`].
    pub last_binding: Option<Timestamp>,
    /// The successor's pod of this rank.
    pub successor: Option<Arc<Pod>>,
}

impl NodeHolds {
    /// Observes all holds of a set, and the nodes of `pods`.
    pub(crate) fn of_set<'a>(
        lws: &Lws,
        pods: impl Iterator<Item = &'a Arc<Pod>>,
        cache: &Cache,
    ) -> Self {
        Self::observe(lws, pods, true, cache, |_, _| true)
    }

    /// Observes the holds in which the group of `leader` has or can get a part, and the nodes of
    /// `pods`.
    pub(crate) fn of_group<'a>(
        lws: &Lws,
        leader: &Pod,
        pods: impl Iterator<Item = &'a Arc<Pod>>,
        cache: &Cache,
    ) -> Self {
        let uid = leader.meta.uid.as_str();
        // The LeaderWorkerSet controller removes the gates of Hash leaders.
        let is_waiting = leader.is_gated() && !leader.is_hash();
        let has_index = |record: &NodeHold| record.group == leader.meta.label(label::GROUP_INDEX);
        Self::observe(lws, pods, is_waiting, cache, |id, record| {
            id == uid
                || record.successor.as_ref().is_some_and(|own| own.uid == uid)
                || (is_waiting && (record.source.is_some() || has_index(record)))
        })
    }

    fn observe<'a>(
        lws: &Lws,
        pods: impl Iterator<Item = &'a Arc<Pod>>,
        has_gated_leader: bool,
        cache: &Cache,
        is_relevant: impl Fn(&str, &NodeHold) -> bool,
    ) -> Self {
        let mut holds = Self::default();
        let log = cache.failure_log_for(lws);
        let mut avoided = log.as_ref().map(FailureLog::avoided).unwrap_or_default();
        // A nomination would send every replacement back to the node that rejects it.
        for node in cache.rejecting_nodes(lws) {
            avoided.insert(node);
        }
        for (id, record) in &lws.status.node_holds {
            if is_relevant(id, record) {
                holds
                    .list
                    .push(ObservedHold::new(lws, id, record, &avoided, cache));
            }
        }
        holds.list.sort_by_key(ObservedHold::since);
        holds.period = hold_period(lws);
        if holds.period.is_none() {
            return holds;
        }
        holds.has_placeholders = cache.placeholders_of(lws).next().is_some();
        holds.waits = lws.spec.group_replacement_policy() != GroupReplacementPolicy::Immediate;
        holds.unusable_nodes = pods
            .filter(|pod| pod.is_bound() && (pod.is_rejected || !cache.accepts_pods(&pod.node)))
            .map(|pod| pod.node.clone())
            .chain(avoided.into_iter().map(Box::from))
            .collect();
        if has_gated_leader {
            holds.expects_drain =
                other_revisions(lws, cache).any(|other| has_surplus(other, cache));
            holds.unrecorded_since = newest_unrecorded(lws, cache);
        }
        holds
    }

    /// Returns whether a new leader must keep its scheduling gate, because it has yet to claim a
    /// hold or its nodes are not free.
    pub(crate) fn delays(&self, leader: &Pod, now: Timestamp) -> bool {
        if self.period.is_none() || leader.has_foreign_gate() {
            return false;
        }
        if let Some(hold) = self.claimed_by(leader, now) {
            return self.waits && hold.delays_leader(leader, now);
        }
        let is_new = |created| now.duration_since(created) < DRAIN_WAIT;
        self.active(now).any(|hold| hold.is_open_to(leader))
            || self
                .unrecorded_since
                .is_some_and(|since| !self.has_passed(since, now))
            || (self.expects_drain && leader.meta.creation_timestamp.is_some_and(is_new))
    }

    /// Returns whether the workers of `leader` start with a scheduling gate, which keeps them from
    /// the scheduler while a placeholder has their node. The cache can lack the leader's claim.
    pub(crate) fn gates_workers(&self, leader: &Pod, now: Timestamp) -> bool {
        self.has_placeholders || self.claimed_by(leader, now).is_some()
    }

    /// Returns the hold that `leader` has claimed, unless its time is up.
    pub(crate) fn claimed_by(&self, leader: &Pod, now: Timestamp) -> Option<&ObservedHold> {
        self.active(now).find(|hold| {
            let successor = hold.successor.as_ref();
            successor.is_some_and(|successor| successor.meta.uid == leader.meta.uid)
        })
    }

    fn active(&self, now: Timestamp) -> impl Iterator<Item = &ObservedHold> {
        self.list
            .iter()
            .filter(move |hold| !self.is_expired(hold, now))
    }

    /// Returns whether the time of a hold is up. Without a period, that of every hold is.
    pub(crate) fn is_expired(&self, hold: &ObservedHold, now: Timestamp) -> bool {
        self.has_passed(hold.since(), now)
    }

    fn has_passed(&self, since: Timestamp, now: Timestamp) -> bool {
        let Some(period) = self.period else {
            return true;
        };
        let age = now.duration_since(since);
        age < -MAX_CLOCK_SKEW || Duration::try_from(age).is_ok_and(|age| age >= period)
    }
}

impl ObservedHold {
    fn new(
        lws: &Lws,
        id: &str,
        record: &NodeHold,
        avoided: &BTreeSet<&str>,
        cache: &Cache,
    ) -> Self {
        let successor = record.successor.as_ref().and_then(|claim| {
            cache
                .pod(&lws.key().sibling(&claim.name))
                .filter(|leader| leader.meta.uid.as_str() == claim.uid && is_live(leader))
        });
        let mut pods = BTreeMap::new();
        let mut expects_workers = false;
        if let Some(leader) = successor {
            let group = cache.group_view(leader);
            expects_workers = group.worker_sts().is_some();
            pods.insert(0, leader.clone());
            for worker in cache.workers_of(group) {
                if let Some(rank) = worker_ordinal_of(leader, &worker)
                    && is_live(&worker)
                {
                    pods.insert(rank, worker);
                }
            }
        }
        let own: Vec<_> = pods.values().map(|pod| pod.meta.uid.clone()).collect();
        let mut ranks = Vec::new();
        for (rank, node) in (0..).zip(&record.nodes) {
            let key = lws.key().sibling(&placeholder_name(lws, id, rank));
            let placeholder = cache.pod(&key).filter(|pod| {
                pod.meta.is_controlled_by(&lws.meta.uid)
                    && pod.placeholder_for().is_some()
                    && !pod.meta.is_terminating()
            });
            ranks.push(HeldRank {
                node: node.name.as_str().into(),
                is_usable: cache.accepts_pods(&node.name) && !avoided.contains(node.name.as_str()),
                predecessor: cache.occupant(&node.name, &node.pod_uid).cloned(),
                placeholder: placeholder.cloned(),
                neighbors: Neighbor::observe(lws, record, &node.name, cache),
                has_pending_leader: has_pending_leader(lws, &node.name, cache),
                has_other_successor: has_other_successor(lws, &node.name, &own, cache),
                last_binding: last_binding(lws, record, &node.name, cache),
                successor: pods.remove(&rank),
            });
        }
        let keeps_index =
            lws.spec.group_identity() == GroupIdentity::Ordinal && record.source.is_none();
        Self {
            id: id.to_owned(),
            record: record.clone(),
            ranks,
            successor: successor.cloned(),
            expects_workers,
            index: if keeps_index {
                record.group.parse().ok()
            } else {
                None
            },
        }
    }

    /// Returns the start of the hold. One without a start has expired.
    pub fn since(&self) -> Timestamp {
        self.record
            .since
            .as_ref()
            .map_or(Timestamp::UNIX_EPOCH, |time| time.0)
    }

    /// Returns whether the hold is unclaimed, and `leader` could claim it.
    pub fn is_open_to(&self, leader: &Pod) -> bool {
        self.successor.is_none()
            && self
                .index
                .is_none_or(|index| leader.meta.group_index() == Some(index))
    }

    /// Returns the leader of the predecessor, while it occupies its node.
    pub fn predecessor(&self) -> Option<&Pod> {
        self.ranks.first()?.predecessor.as_deref()
    }

    /// Returns whether the predecessor still occupies a usable node, and will leave it by itself.
    /// One stuck pod rules that out, because the workers may be deleted only after their leader.
    pub fn awaits_predecessor(&self, now: Timestamp) -> bool {
        let is_stuck = |pod: &Pod| {
            let deadline = pod.meta.deletion_timestamp;
            deadline.is_some_and(|deadline| now.duration_since(deadline) > STUCK_AFTER)
        };
        let pods: Vec<&Pod> = self
            .ranks
            .iter()
            .filter_map(|rank| rank.predecessor.as_deref())
            .collect();
        self.usable_ranks().any(|rank| rank.predecessor.is_some())
            && !pods.iter().copied().any(is_stuck)
            && !GroupView::is_only_lingering(&pods)
    }

    /// Returns whether a placeholder on one of the nodes, of this or another hold, is about to be
    /// deleted.
    pub fn awaits_handovers(&self) -> bool {
        self.usable_ranks()
            .any(|rank| rank.awaits_handover() || !rank.neighbors.is_empty())
    }

    /// Returns whether the successor's `leader` may not fit on its node yet, or its workers on
    /// theirs.
    fn delays_leader(&self, leader: &Pod, now: Timestamp) -> bool {
        let awaits_its_node = |rank: &HeldRank| {
            let mut neighbors = rank.neighbors.iter();
            rank.awaits_handover() || neighbors.any(|other| other.precedes(leader, now))
        };
        self.ranks.first().is_some_and(awaits_its_node)
            || self.awaits_predecessor(now)
            || self.ranks.iter().any(HeldRank::is_overbooked)
    }

    fn usable_ranks(&self) -> impl Iterator<Item = &HeldRank> {
        self.ranks.iter().filter(|rank| rank.is_usable)
    }
}

impl HeldRank {
    /// Returns whether the successor has yet to be placed on a node against which a neighbor counts
    /// twice.
    pub fn is_overbooked(&self) -> bool {
        let is_placed = self.successor.as_deref().is_some_and(Pod::is_bound);
        self.is_usable && !is_placed && self.neighbors.iter().any(Neighbor::counts_twice)
    }

    /// Returns whether a reservation would count twice now, and keep the successor of another hold
    /// from the node.
    pub fn would_overbook(&self) -> bool {
        let is_handover_due = self.neighbors.iter().any(|other| !other.counts_twice());
        self.predecessor.is_some() && (self.has_other_successor || is_handover_due)
    }

    /// Returns whether only the placeholder keeps the successor from the node.
    fn awaits_handover(&self) -> bool {
        self.placeholder.is_some() && self.predecessor.is_none()
    }
}

/// Returns whether a leader can be given a hold: it waits for this controller, and for no other.
pub(crate) fn can_claim(leader: &Pod) -> bool {
    is_live(leader) && leader.is_gated() && !leader.has_foreign_gate()
}

/// Returns whether a group is *unplaced*: it has been admitted, but not all its pods have a node.
/// On a full cluster, a surge group stays so until it gets the nodes of an old group.
///
/// This is not the opposite of [`is_placed`](crate::model::GroupView::is_placed). A group without
/// nodes is neither if its leader is gated, exhausted or not [live](is_live). An unknown size
/// counts as 1 here, whereas such a group is never placed.
pub(crate) fn is_unplaced(leader: &Pod, workers: &[Arc<Pod>]) -> bool {
    let bound = workers.iter().filter(|pod| pod.is_bound()).count();
    let size = usize::try_from(leader.group_size().unwrap_or(1)).unwrap_or_default();
    let is_admitted = is_live(leader) && !leader.is_gated() && !leader.has_foreign_gate();
    is_admitted && !leader.is_exhausted() && (!leader.is_bound() || bound + 1 < size)
}

/// Returns whether a pod runs or is expected to.
pub(crate) fn is_live(pod: &Pod) -> bool {
    !pod.meta.is_terminating() && !pod.is_terminal()
}

/// Returns whether a rollout of the set may add groups before it removes any.
pub(crate) fn has_surge(lws: &Lws) -> bool {
    !IntOrPercent::parse(&lws.spec.max_surge()).is_some_and(IntOrPercent::is_zero)
}

/// Returns the sets of the other revisions of the same DisaggregatedSet, slice and role.
pub(crate) fn other_revisions<'a>(
    lws: &'a Lws,
    cache: &'a Cache,
) -> impl Iterator<Item = &'a Arc<Lws>> {
    let is_same = move |other: &Lws, key| other.meta.label(key) == lws.meta.label(key);
    cache.siblings_of(lws).filter(move |other| {
        other.meta.uid != lws.meta.uid
            && other.meta.controller_ref.is_some()
            && is_same(other, ds_label::SLICE)
            && is_same(other, ds_label::ROLE)
    })
}

/// Returns whether a set has been scaled down, and the groups that it loses are not deleted yet.
fn has_surplus(lws: &Lws, cache: &Cache) -> bool {
    let live = cache.leaders_of(lws.key()).filter(|leader| is_live(leader));
    live.count() > usize::try_from(lws.spec.replicas()).unwrap_or_default()
}

fn newest_unrecorded(lws: &Lws, cache: &Cache) -> Option<Timestamp> {
    let nodes = lws.status.node_holds.values().flat_map(|hold| &hold.nodes);
    let recorded: BTreeSet<_> = nodes.map(|node| node.pod_uid.as_str()).collect();
    cache
        .placeholders_of(lws)
        .filter(|placeholder| !recorded.contains(state::replaced_pod(&placeholder.meta)))
        .filter_map(|placeholder| placeholder.meta.creation_timestamp)
        .max()
}
