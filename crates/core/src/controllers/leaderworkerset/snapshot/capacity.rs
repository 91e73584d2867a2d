//! The groups that the scheduler cannot place, and those that they compete with.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use lws_api::capacity::YieldedGroup;
use lws_api::names::label;

use crate::cache::Cache;
use crate::controllers::stored_revisions::{by_key, restore};
use crate::model::state::yields;
use crate::model::{Lws, Members, Placement, Pod, Revision};
use crate::resources::affinity::colocation_topology;
use crate::resources::requests::Requests;

/// The most extended resources of a pod that are considered.
const MAX_RESOURCES: usize = 8;

/// The unschedulable groups of a LeaderWorkerSet, and the sets that compete with them.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CapacitySnapshot {
    /// The set's own groups that have an unschedulable pod.
    pub pending: Vec<PendingGroup>,
    /// The sets of the namespace that take part in yielding and lack room, including this one.
    /// Empty unless this one has a group that may yield, or has yielded.
    pub contestants: Vec<Contestant>,
    /// The last time at which a group of a set that takes part was completely bound. It is observed
    /// only while one of those sets keeps successors gated.
    pub last_completion: Option<Timestamp>,
    /// The last time at which the leader of a group that is still *starting* was bound: its workers
    /// neither all have a node nor are unschedulable. It is observed like `last_completion`.
    pub last_start: Option<Timestamp>,
    /// Whether the desired groups and all others, such as surge groups, are completely bound. It is
    /// observed only if the set has a record of yields.
    pub is_placed: bool,
}

/// A group with an unschedulable pod, whose leader is not terminating.
#[derive(Clone, Debug, PartialEq)]
pub struct PendingGroup {
    pub members: Members,
    /// See [`Members::may_yield`].
    pub may_yield: bool,
    /// The leader's revision, if it is cached.
    pub revision: Option<Arc<Revision>>,
    /// The topology domain to which its bound pods tie the group, if its set takes part in
    /// yielding.
    pub domain: Option<String>,
}

/// A LeaderWorkerSet whose groups take part in yielding.
#[derive(Clone, Debug, PartialEq)]
pub struct Contestant {
    pub lws: Arc<Lws>,
    pub pending: Vec<PendingGroup>,
    /// Whether the set runs a role of a DisaggregatedSet, and none of its groups is bound
    /// completely.
    pub is_starved_role: bool,
    /// The stage of each entry of `status.yields.groups`, by the UID of its leader.
    pub stages: BTreeMap<String, YieldStage>,
}

/// The progress of one yield.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum YieldStage {
    /// The group controller has yet to delete the leader.
    Due,
    /// The group was not deleted and may no longer yield, for example because it found room.
    Withdrawn,
    /// The leader was deleted, and some of the pods still occupy a node.
    Leaving,
    /// The nodes are free.
    Vacated,
}

impl CapacitySnapshot {
    pub(super) fn observe(lws: &Lws, cache: &Cache) -> Self {
        let mut snapshot = Self {
            pending: pending_groups(lws, cache),
            ..Self::default()
        };
        let record = yields::read(lws);
        let may_yield =
            yields::deadline(lws).is_some() && snapshot.pending.iter().any(|group| group.may_yield);
        if record.is_none() && !may_yield {
            return snapshot;
        }
        let sets = || cache.sets_that_yield(&lws.key().namespace);
        snapshot.contestants = sets()
            .filter(|set| cache.lacks_room(set))
            .map(|set| Contestant::observe(set, cache))
            .collect();
        let gates_successors =
            |set: &Lws| yields::read(set).is_some_and(|it| !it.groups.is_empty());
        if gates_successors(lws) || sets().any(|set| gates_successors(set)) {
            snapshot.last_completion = sets().flat_map(|set| completions(set, cache)).max();
            snapshot.last_start = sets().flat_map(|set| starts(set, cache)).max();
        }
        if record.is_some() && !gates_successors(lws) {
            let desired = usize::try_from(lws.spec.replicas()).unwrap_or_default();
            let existing = cache.leaders_of(lws.key()).count();
            snapshot.is_placed = completions(lws, cache).count() >= desired.max(existing);
        }
        snapshot
    }
}

impl Contestant {
    fn observe(lws: &Arc<Lws>, cache: &Cache) -> Self {
        let pending = pending_groups(lws, cache);
        let yielded = yields::read(lws).into_iter().flat_map(|it| &it.groups);
        Self {
            stages: yielded
                .map(|group| (group.leader_uid.clone(), stage(lws, group, &pending, cache)))
                .collect(),
            is_starved_role: lws.meta.controller_ref.is_some()
                && lws.meta.ds_key().is_some()
                && completions(lws, cache).next().is_none(),
            lws: lws.clone(),
            pending,
        }
    }

    /// Returns the yields whose successors stay gated, with their stages.
    pub fn unreleased(&self, now: Timestamp) -> impl Iterator<Item = (&YieldedGroup, YieldStage)> {
        yields::unreleased(&self.lws, now)
            .filter_map(|group| Some((group, *self.stages.get(&group.leader_uid)?)))
            .filter(|(_, stage)| *stage != YieldStage::Withdrawn)
    }
}

impl PendingGroup {
    /// Returns the group's share of something of which the leader needs `leader` and each worker
    /// `worker`.
    pub fn share(&self, leader: u64, worker: u64) -> Share {
        let size = u64::from(self.members.leader.group_size().unwrap_or(1));
        let total = leader.saturating_add(worker.saturating_mul(size.saturating_sub(1)));
        let bound = self.members.pods().filter(|pod| pod.is_bound());
        let held = bound
            .map(|pod| if pod.is_leader() { leader } else { worker })
            .fold(0, u64::saturating_add);
        Share {
            held,
            missing: total.saturating_sub(held),
        }
    }
}

/// The amount of one resource that a group has and lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Share {
    /// The requests of the pods that are bound.
    pub held: u64,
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

fn pending_groups(lws: &Lws, cache: &Cache) -> Vec<PendingGroup> {
    let mut leaders = cache
        .unschedulable_groups(lws)
        .filter(|leader| !leader.meta.is_terminating())
        .peekable();
    if leaders.peek().is_none() {
        return Vec::new();
    }
    let revisions: Vec<_> = cache.revisions_of(lws.key()).cloned().collect();
    leaders
        .map(|leader| {
            let revision = leader.meta.label(label::REVISION);
            let members = cache.members(leader);
            PendingGroup {
                may_yield: members.may_yield(lws),
                revision: by_key(&revisions, &lws.meta.uid, revision).cloned(),
                domain: domain(lws, &members, cache),
                members,
            }
        })
        // The index also has the workers of an earlier leader with the same name.
        .filter(|group| group.members.pods().any(Pod::is_unschedulable))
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

fn stage(lws: &Lws, yielded: &YieldedGroup, pending: &[PendingGroup], cache: &Cache) -> YieldStage {
    let is_yielded = |pod: &Pod| yields::is_about(yielded, &pod.meta);
    let pods = || cache.pods_with_index(lws.key(), &yielded.group);
    if pods().any(|pod| is_yielded(pod) && !pod.meta.is_terminating()) {
        let group = pending
            .iter()
            .find(|group| is_yielded(&group.members.leader));
        if group.is_some_and(|group| group.may_yield) {
            return YieldStage::Due;
        }
        return YieldStage::Withdrawn;
    }
    // After a failover, a manager with a stale cache may have admitted the successor too early.
    let is_replaced = pods().any(|pod| pod.is_leader() && !is_yielded(pod) && !pod.is_gated());
    if !is_replaced && pods().any(|pod| pod.is_bound() && !pod.is_terminal()) {
        return YieldStage::Leaving;
    }
    YieldStage::Vacated
}

/// Returns [`Members::placed_at`] for each completely bound group of a set.
fn completions<'a>(lws: &'a Lws, cache: &'a Cache) -> impl Iterator<Item = Timestamp> + 'a {
    cache
        .leaders_of(lws.key())
        .filter(|leader| leader.is_bound() && !leader.meta.is_terminating())
        .filter_map(|leader| cache.members(leader).placed_at())
}

/// Returns when the leader of each [starting](CapacitySnapshot::last_start) group was bound.
fn starts<'a>(lws: &'a Lws, cache: &'a Cache) -> impl Iterator<Item = Timestamp> + 'a {
    cache
        .leaders_of(lws.key())
        .filter(|leader| leader.is_bound() && !leader.meta.is_terminating())
        .filter(move |leader| {
            let placement = cache.members(leader).placement(lws);
            matches!(placement, Placement::AwaitingLeader | Placement::Scheduling)
        })
        .filter_map(|leader| leader.conditions.scheduled_at())
}
