//! Reads the sets of a namespace that compete for capacity or have node failures.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use lws_api::capacity::ReclaimedGroup;
use lws_cache::Cache;
use lws_model::state::reclaims;
use lws_model::{Group, Lws, Placement, Pod};
use lws_policies::capacity::pending_groups::{PendingGroup, pending_groups, reclaimable};
use lws_policies::capacity::{CapacityDemand, Shortages, UnscheduledRole};
use lws_policies::disruption::surge_evictions::eviction_surge_of;

use super::failure_expiry::LogSnapshot;

/// The state of `capacityPolicy` in one namespace.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CapacitySnapshot {
    /// The sets that have `schedulingDeadlineSeconds`, and either lack capacity or have a group
    /// whose capacity another revision needs.
    pub pending_sets: Vec<PendingSet>,
    /// The sets whose `status.reclaims` is left over, for example because the user has removed
    /// `schedulingDeadlineSeconds`.
    pub opted_out: Vec<Arc<Lws>>,
    /// The last time at which a group became fully scheduled, in any set with a scheduling
    /// deadline. `None` unless some set lists a group in `status.reclaims`.
    pub last_completion: Option<Timestamp>,
    /// The last time at which the leader of a starting group was bound to a node. A group is
    /// starting until its workers are all bound, or one is unschedulable. `None` unless some set
    /// lists a group in `status.reclaims`.
    pub last_start: Option<Timestamp>,
    /// The `status.nodeFailures` of each set that has any.
    pub failure_logs: Vec<LogSnapshot>,
}

/// A LeaderWorkerSet that has `schedulingDeadlineSeconds`, and either lacks capacity or has a group
/// whose capacity another revision needs.
#[derive(Clone, Debug, PartialEq)]
pub struct PendingSet {
    pub lws: Arc<Lws>,
    pub pending: Vec<PendingGroup>,
    /// The nodes and quota that the `pending` groups wait for.
    pub wanted: CapacityDemand,
    /// Whether the set has surge groups for an eviction, and `spec.replicas` groups are scheduled.
    pub has_eviction_surge: bool,
    /// The groups that cannot serve and occupy capacity that another revision needs. Each comes
    /// with the name of the leader or set that waits for the capacity.
    pub non_serving: Vec<(Group, Arc<str>)>,
    /// Whether the set is a DisaggregatedSet role that waits for capacity and has no scheduled
    /// group.
    pub is_unscheduled_role: bool,
    /// Whether all groups, including surge groups, exist and are scheduled.
    pub is_placed: bool,
    /// The stage of each entry of `status.reclaims.groups`, by the UID of the group's leader.
    pub stages: BTreeMap<String, ReclaimStage>,
}

/// How far the deletion of a group in `status.reclaims` has progressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReclaimStage {
    /// The group controller has yet to delete the leader.
    Due,
    /// The deletion is canceled, for example because the group has been scheduled meanwhile.
    Withdrawn,
    /// The leader was deleted, but some pods of the group still occupy a node.
    Leaving,
    /// All pods of the group have left their nodes.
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
        .partition(|lws| cache.reclaims_capacity(lws));
    for lws in &participants {
        let non_serving = reclaimable(lws, cache);
        if cache.may_lack_capacity(lws) || !non_serving.is_empty() {
            let set = PendingSet::observe(lws, non_serving, cache);
            snapshot.pending_sets.push(set);
        }
    }
    let opted_out = others.into_iter().filter(|it| it.status.reclaims.is_some());
    snapshot.opted_out.extend(opted_out.cloned());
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
    fn observe(lws: &Arc<Lws>, non_serving: Vec<(Group, Arc<str>)>, cache: &Cache) -> Self {
        let shortages = Shortages::observe(lws, cache);
        let pending = pending_groups(lws, &shortages, cache);
        let reclaimed = reclaims::read(lws).into_iter().flat_map(|it| &it.groups);
        let partial = pending
            .iter()
            .filter(|group| group.is_reclaimable)
            .map(PendingGroup::members);
        let eligible = Vec::from_iter(partial.chain(non_serving.iter().map(|(group, _)| group)));
        let desired = usize::try_from(lws.spec.replicas()).unwrap_or_default();
        let existing = cache.leaders_of(lws.key()).count();
        let placed = completions(lws, cache).count();
        Self {
            stages: reclaimed
                .map(|group| {
                    (
                        group.leader_uid.clone(),
                        stage(lws, group, &eligible, cache),
                    )
                })
                .collect(),
            is_unscheduled_role: lws.meta.controller_ref.is_some()
                && lws.meta.ds_key().is_some()
                && UnscheduledRole::of(lws, cache).is_some(),
            is_placed: placed >= desired.max(existing) && !cache.lacks_leaders(lws),
            wanted: CapacityDemand::new(&Vec::from_iter(&shortages.groups), &lws.spec, lws, cache),
            has_eviction_surge: eviction_surge_of(lws, cache) > 0 && placed >= desired,
            lws: lws.clone(),
            pending,
            non_serving,
        }
    }

    /// Returns the groups that lws deletes for their capacity, and how far each deletion is. Their
    /// replacements must keep their scheduling gates.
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
    eligible: &[&Group],
    cache: &Cache,
) -> ReclaimStage {
    let is_reclaimed = |pod: &Pod| reclaims::names_leader(reclaimed, &pod.meta);
    let pods = || cache.pods_with_index(lws.key(), &reclaimed.group);
    if pods().any(|pod| is_reclaimed(pod) && !pod.meta.is_terminating()) {
        // Check that the group may still be reclaimed. It may have been scheduled since it was
        // chosen.
        // Test: `reclaim_is_withdrawn_if_the_group_is_scheduled_first`.
        if eligible.iter().any(|group| is_reclaimed(&group.leader)) {
            return ReclaimStage::Due;
        }
        return ReclaimStage::Withdrawn;
    }
    // If the replacement leader has no scheduling gate, the pods with this group index may belong
    // to the new group. So do not wait for them to leave. A manager with a stale cache can remove
    // the gate early.
    // Test: `group_has_left_once_its_replacement_is_admitted`.
    let is_replaced = pods().any(|pod| pod.is_leader() && !is_reclaimed(pod) && !pod.is_gated());
    if !is_replaced && pods().any(|pod| pod.is_bound() && !pod.is_terminal()) {
        return ReclaimStage::Leaving;
    }
    ReclaimStage::Vacated
}

/// Returns, for each fully scheduled group of `lws`, when its last pod was bound.
fn completions<'a>(lws: &'a Lws, cache: &'a Cache) -> impl Iterator<Item = Timestamp> + 'a {
    cache
        .leaders_of(lws.key())
        .filter(|leader| leader.is_bound() && !leader.meta.is_terminating())
        .filter_map(|leader| cache.group(leader).placed_at())
}

/// Returns the binding time of each leader whose workers the scheduler has yet to try.
fn starts<'a>(lws: &'a Lws, cache: &'a Cache) -> impl Iterator<Item = Timestamp> + 'a {
    cache
        .leaders_of(lws.key())
        .filter(|leader| leader.is_bound() && !leader.meta.is_terminating())
        .filter(move |leader| {
            let placement = cache.group(leader).placement(lws);
            matches!(placement, Placement::AwaitingLeader | Placement::Scheduling)
        })
        .filter_map(|leader| leader.conditions.scheduled_at())
}
