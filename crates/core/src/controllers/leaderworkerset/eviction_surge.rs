//! Decides how many spare groups a set runs for its
//! [moves](crate::policies::disruption::surge_evictions).
//!
//! The spares are added to the replicas of the leader workload, like the surge of a rollout. With
//! Hash identity, a spare stays and takes the place of the evicted group. With Ordinal identity,
//! the evicted index returns, and the spare serves until then.

use jiff::Timestamp;

use super::limits::RolloutLimits;
use crate::controllers::hash_leaders::{LeaderState, age};
use crate::model::Pod;
use crate::model::numbers::count;
use crate::policies::disruption::surge_evictions::{EvictionCandidate, SurgeEvictions};

/// The spare groups of a set with `groupIdentity: Hash`.
#[derive(Debug, Default)]
pub(super) struct HashEvictionSurge<'a> {
    /// The replicas that are added to the Deployment.
    pub replicas: u32,
    /// How many of the added replicas may start. The others only replace an evicted leader in its
    /// ReplicaSet.
    pub slots: u32,
    /// The groups that the ReplicaSet should remove first when spares are withdrawn.
    pub unneeded: Vec<&'a Pod>,
}

/// Decides on the spares of a Deployment without a rollout.
pub(super) fn for_hash(
    surge_evictions: &SurgeEvictions,
    limits: RolloutLimits,
    now: Timestamp,
) -> HashEvictionSurge<'_> {
    let slots = requested(surge_evictions, limits, now);
    // The replicas stay until the evicted leader is gone. By then, the ReplicaSet has replaced it
    // with a gated leader, which it removes first.
    // Test: `hash_replicas_stay_until_the_evicted_leader_is_gone`.
    let evicted = count(
        surge_evictions
            .marked(now)
            .filter(|it| it.leader.meta.is_terminating()),
    );
    let kept = slots
        .saturating_add(evicted)
        .min(surge_evictions.eviction_surge);
    let replicas = slots.max(kept).min(surge_evictions.desired);

    let mut started: Vec<&EvictionCandidate> = surge_evictions
        .groups
        .iter()
        .filter(|group| LeaderState::from_pod(&group.leader) == LeaderState::Admitted)
        .collect();
    // A drain can give up and leave its cordon. If the spare is available by the time that the mark
    // expires, it stays, and the group on the cordoned node goes.
    // Test: `group_on_a_cordoned_node_goes_instead_of_its_available_spare`.
    let available_surge_groups =
        count(surge_evictions.available(now)).saturating_sub(surge_evictions.desired);
    let abandoned = surge_evictions
        .available(now)
        .filter(|it| it.is_drained && surge_evictions.time_left(it, now).is_none());
    let replaced = Vec::from_iter(
        (0..available_surge_groups)
            .zip(abandoned)
            .map(|(_, group)| group),
    );
    started.sort_by_cached_key(|it| (!it.is_placed, replaced.contains(it), age(&it.leader)));
    let surplus =
        count(started.iter()).saturating_sub(surge_evictions.desired.saturating_add(replicas));
    let removed = surge_evictions
        .eviction_surge
        .saturating_sub(replicas)
        .min(surplus);
    HashEvictionSurge {
        replicas,
        slots,
        unneeded: (0..removed)
            .filter_map(|_| Some(&*started.pop()?.leader))
            .collect(),
    }
}

/// Returns the indexes to add to a StatefulSet without a rollout.
///
/// A spare that serves stays until the evicted index is available again, however long its node is
/// away. Any other spare is removed if it has no nodes, or once that index is late. It may never
/// start, as with a `ReadWriteOnce` volume, and occupy the nodes that the index lacks.
pub(super) fn for_ordinal(
    surge_evictions: &SurgeEvictions,
    limits: RolloutLimits,
    now: Timestamp,
) -> u32 {
    type Matches<'a> = &'a dyn Fn(&EvictionCandidate) -> bool;
    let requested = requested(surge_evictions, limits, now);
    // A StatefulSet removes its highest indexes, so keeping a spare keeps those below it.
    // Test: `ordinal_spare_with_nodes_stays_until_the_evicted_index_is_available_or_late`.
    let keeping = |is_useful: Matches<'_>, needs_no_surge_group: Matches<'_>| {
        let desired = surge_evictions
            .groups
            .iter()
            .filter(|it| it.index < Some(surge_evictions.desired));
        let returning = surge_evictions
            .desired
            .saturating_sub(count(desired.filter(|it| needs_no_surge_group(it))));
        let needed = usize::try_from(returning.saturating_add(requested)).unwrap_or(usize::MAX);
        let useful = surge_evictions
            .groups
            .iter()
            .filter(|group| is_useful(group));
        let mut offsets: Vec<u32> = useful
            .filter_map(|group| group.index?.checked_sub(surge_evictions.desired))
            .collect();
        offsets.sort_unstable();
        offsets.truncate(needed);
        offsets.last().map_or(0, |highest| highest + 1)
    };
    let serving = keeping(
        &|surge_group| {
            surge_group.available_at.is_some() || surge_group.newly_unready_until > Some(now)
        },
        &|group| group.is_available(now),
    );
    let loading = keeping(&|surge_group| surge_group.is_placed, &|group| {
        group.is_available(now) || group.is_late(now)
    });
    // This also applies during the rollout of a DisaggregatedSet, because the spare only takes the
    // place of the lost group. Test: `index_that_cannot_return_gets_a_spare`.
    let for_lost = surge_evictions
        .lost_indexes(now)
        .min(limits.max_surge.max(1));
    requested.max(serving).max(loading).max(for_lost)
}

/// Counts the spares for the groups that have yet to be evicted. An Ordinal spare gets no spare of
/// its own, because the recreated group replaces it.
///
/// A spare that lacks nodes takes room and quota from other groups, and counts as unavailable in a
/// user's own budget. So it is requested only while an eviction waits for it, its drain has not
/// ended, and every desired group has its nodes. If the policy lets no group go without a spare,
/// the eviction counts as waiting even after its time is up, because only a spare can end the
/// drain.
// Tests: `pending_spare_ends_with_its_drain`,
// `spare_without_nodes_is_requested_only_while_its_eviction_waits_and_no_other_group_needs_room`.
fn requested(surge_evictions: &SurgeEvictions, limits: RolloutLimits, now: Timestamp) -> u32 {
    // During a rollout, the rollout alone decides on extra groups.
    // Test: `each_mark_gets_a_spare_within_max_surge_and_none_during_a_rollout`.
    if surge_evictions.is_rolling {
        return 0;
    }
    let settled = surge_evictions
        .groups
        .iter()
        .filter(|group| group.is_settled);
    let scheduled_surge_groups = count(settled).saturating_sub(surge_evictions.desired);
    let marked = surge_evictions.marked(now).filter(|group| {
        !group.leader.meta.is_terminating() && group.index < Some(surge_evictions.desired)
    });
    let mut eviction_surge = 0_u32;
    for group in marked {
        let is_waiting = surge_evictions.depends_on_surge_group
            || surge_evictions
                .time_left(group, now)
                .is_some_and(|it| it.is_positive());
        // The spares that already have nodes count for the groups whose eviction was requested
        // first.
        if eviction_surge < scheduled_surge_groups
            || (is_waiting && !group.has_drain_ended && !surge_evictions.lacks_nodes)
        {
            eviction_surge += 1;
        }
    }
    eviction_surge
        .min(limits.max_surge.max(1))
        .min(surge_evictions.desired)
}
