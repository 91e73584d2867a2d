//! Collects the sets of a namespace that compete for room or avoid nodes.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use lws_api::capacity::ReclaimedGroup;

use super::failure_expiry::LogSnapshot;
use crate::cache::Cache;
use crate::controllers::pending_groups::{PendingGroup, pending_groups, reclaimable};
use crate::model::state::{self, reclaims};
use crate::model::{Lws, Members, Placement, Pod};
use crate::policies::capacity::{CapacityDemand, Shortages, UnscheduledRole};

/// The state of `capacityPolicy` in one namespace.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CapacitySnapshot {
    /// The sets that take part in yielding, and lack room or have to give some up.
    pub pending_sets: Vec<PendingSet>,
    /// The sets that no longer take part, but still have `status.reclaims`.
    pub opted_out: Vec<Arc<Lws>>,
    /// The last time at which a group of a set that takes part was completely bound. It is observed
    /// only while one of those sets keeps replacements gated.
    pub last_completion: Option<Timestamp>,
    /// The last time at which the leader of a group that is still *starting* was bound: its workers
    /// neither all have a node nor are unschedulable. It is observed like `last_completion`.
    pub last_start: Option<Timestamp>,
    /// The logs of node failures that are not empty.
    pub failure_logs: Vec<LogSnapshot>,
}

/// A LeaderWorkerSet that takes part in yielding, and lacks room or has to give some up.
#[derive(Clone, Debug, PartialEq)]
pub struct PendingSet {
    pub lws: Arc<Lws>,
    pub pending: Vec<PendingGroup>,
    /// The room that the `pending` groups wait for.
    pub wanted: CapacityDemand,
    /// The set has added spares for a drain, and its desired number of groups is bound.
    pub has_eviction_surge: bool,
    /// The groups that give way, each with the name of a leader or set that waits for its room.
    pub reclaimable: Vec<(Members, Arc<str>)>,
    /// Whether the set is a child of a DisaggregatedSet, and is [starved](UnscheduledRole).
    pub is_unscheduled_role: bool,
    /// Whether the desired groups and all others, such as surge groups, exist and are bound.
    pub is_placed: bool,
    /// The stage of each entry of `status.reclaims.groups`, by the UID of its leader.
    pub stages: BTreeMap<String, ReclaimStage>,
}

/// The progress of one yield.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReclaimStage {
    /// The group controller has yet to delete the leader.
    Due,
    /// The group was not deleted and may no longer yield, for example because it found room.
    Withdrawn,
    /// The leader was deleted, and some of the pods still occupy a node.
    Leaving,
    /// The nodes are free.
    Vacated,
}

/// Takes a snapshot of a namespace. Returns `None` if none of its sets needs attention.
pub fn observe(namespace: &str, cache: &Cache) -> Option<CapacitySnapshot> {
    let logs = cache.failure_logs_in(namespace).into_iter();
    let mut snapshot = CapacitySnapshot {
        failure_logs: logs.map(|log| LogSnapshot::observe(log, cache)).collect(),
        ..CapacitySnapshot::default()
    };
    let (participants, others): (Vec<_>, Vec<_>) = cache
        .leader_worker_sets_in(namespace)
        .partition(|lws| reclaims::deadline(lws).is_some());
    for lws in &participants {
        let reclaimable = reclaimable(lws, cache);
        if cache.may_lack_capacity(lws) || !reclaimable.is_empty() {
            let set = PendingSet::observe(lws, reclaimable, cache);
            snapshot.pending_sets.push(set);
        }
    }
    for lws in others
        .into_iter()
        .filter(|lws| lws.status.reclaims.is_some())
    {
        snapshot.opted_out.push(lws.clone());
    }
    if snapshot
        .pending_sets
        .iter()
        .any(|set| !set.stages.is_empty())
    {
        let sets = || participants.iter();
        snapshot.last_completion = sets().flat_map(|set| completions(set, cache)).max();
        snapshot.last_start = sets().flat_map(|set| starts(set, cache)).max();
    }
    (snapshot != CapacitySnapshot::default()).then_some(snapshot)
}

impl PendingSet {
    fn observe(lws: &Arc<Lws>, reclaimable: Vec<(Members, Arc<str>)>, cache: &Cache) -> Self {
        let shortages = Shortages::observe(lws, cache);
        let pending = pending_groups(lws, &shortages, cache);
        let template = &lws.spec.leader_worker_template;
        let reclaimed = reclaims::read(lws).into_iter().flat_map(|it| &it.groups);
        let partial = pending
            .iter()
            .filter(|group| group.is_reclaimable)
            .map(PendingGroup::members);
        let is_reclaimable =
            Vec::from_iter(partial.chain(reclaimable.iter().map(|(group, _)| group)));
        let desired = usize::try_from(lws.spec.replicas()).unwrap_or_default();
        let existing = cache.leaders_of(lws.key()).count();
        let placed = completions(lws, cache).count();
        Self {
            stages: reclaimed
                .map(|group| {
                    (
                        group.leader_uid.clone(),
                        stage(lws, group, &is_reclaimable, cache),
                    )
                })
                .collect(),
            is_unscheduled_role: lws.meta.controller_ref.is_some()
                && lws.meta.ds_key().is_some()
                && UnscheduledRole::of(lws, cache).is_some(),
            is_placed: placed >= desired.max(existing) && !cache.lacks_leaders(lws),
            wanted: CapacityDemand::new(&Vec::from_iter(&shortages.groups), template, lws, cache),
            has_eviction_surge: cache
                .leader_workload(lws)
                .map_or(0, state::surge_eviction_replicas)
                > 0
                && placed >= desired,
            lws: lws.clone(),
            pending,
            reclaimable,
        }
    }

    /// Returns the yields whose replacements stay gated, with their stages.
    pub fn in_round(
        &self,
        now: Timestamp,
    ) -> impl Iterator<Item = (&ReclaimedGroup, ReclaimStage)> {
        reclaims::in_round(&self.lws, now)
            .filter_map(|group| Some((group, *self.stages.get(&group.leader_uid)?)))
            .filter(|(_, stage)| *stage != ReclaimStage::Withdrawn)
    }
}

fn stage(
    lws: &Lws,
    reclaimed: &ReclaimedGroup,
    is_reclaimable: &[&Members],
    cache: &Cache,
) -> ReclaimStage {
    let is_reclaimed = |pod: &Pod| reclaims::is_about(reclaimed, &pod.meta);
    let pods = || cache.pods_with_index(lws.key(), &reclaimed.group);
    if pods().any(|pod| is_reclaimed(pod) && !pod.meta.is_terminating()) {
        // The group may have found room since it was chosen. Test:
        // `yield_is_withdrawn_if_the_group_finds_room_first`.
        if is_reclaimable
            .iter()
            .any(|group| is_reclaimed(&group.leader))
        {
            return ReclaimStage::Due;
        }
        return ReclaimStage::Withdrawn;
    }
    // After a failover, a manager with a stale cache may have admitted the replacement too early.
    // Its pods have the same group index, and the round must not wait for them to leave.
    // Test: `group_has_left_once_its_replacement_is_admitted`.
    let is_replaced = pods().any(|pod| pod.is_leader() && !is_reclaimed(pod) && !pod.is_gated());
    if !is_replaced && pods().any(|pod| pod.is_bound() && !pod.is_terminal()) {
        return ReclaimStage::Leaving;
    }
    ReclaimStage::Vacated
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
