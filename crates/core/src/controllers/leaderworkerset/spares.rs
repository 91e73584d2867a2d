//! Decides how many spare groups a set runs for its [moves](crate::disruption::moves).
//!
//! The spares are added to the replicas of the leader workload, like the surge of a rollout. With
//! Hash identity, a spare stays and takes the place of the evicted group. With Ordinal identity,
//! the evicted index returns, and the spare serves until then.

use jiff::Timestamp;

use super::limits::RolloutLimits;
use crate::controllers::hash_leaders::{LeaderState, age};
use crate::disruption::moves::{MovableGroup, Moves};
use crate::model::Pod;
use crate::model::numbers::count;

/// The spare groups of a set with `groupIdentity: Hash`.
#[derive(Debug, Default)]
pub(super) struct HashSpares<'a> {
    /// The replicas that are added to the Deployment.
    pub replicas: u32,
    /// How many of the added replicas may start. The others only replace an evicted leader in its
    /// ReplicaSet.
    pub slots: u32,
    /// The groups that the ReplicaSet should remove first when spares are withdrawn.
    pub unneeded: Vec<&'a Pod>,
}

/// Decides on the spares of a Deployment without a rollout.
pub(super) fn for_hash(moves: &Moves, limits: RolloutLimits, now: Timestamp) -> HashSpares<'_> {
    let slots = requested(moves, limits, now);
    // The replicas stay until the evicted leader is gone. By then, the ReplicaSet has replaced it
    // with a gated leader, which it removes first.
    // Test: `hash_replicas_stay_until_the_evicted_leader_is_gone`.
    let evicted = count(
        moves
            .marked(now)
            .filter(|it| it.leader.meta.is_terminating()),
    );
    let kept = slots.saturating_add(evicted).min(moves.spares);
    let replicas = slots.max(kept).min(moves.desired);

    let mut started: Vec<&MovableGroup> = moves
        .groups
        .iter()
        .filter(|group| LeaderState::from_pod(&group.leader) == LeaderState::Admitted)
        .collect();
    // A drain can give up and leave its cordon. If the spare is available by the time that the mark
    // expires, it stays, and the group on the cordoned node goes.
    // Test: `group_on_a_cordoned_node_goes_instead_of_its_available_spare`.
    let available_spares = count(moves.available(now)).saturating_sub(moves.desired);
    let abandoned = moves
        .available(now)
        .filter(|it| it.is_drained && moves.time_left(it, now).is_none());
    let replaced = Vec::from_iter((0..available_spares).zip(abandoned).map(|(_, group)| group));
    started.sort_by_cached_key(|it| (!it.is_placed, replaced.contains(it), age(&it.leader)));
    let surplus = count(started.iter()).saturating_sub(moves.desired.saturating_add(replicas));
    let removed = moves.spares.saturating_sub(replicas).min(surplus);
    HashSpares {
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
pub(super) fn for_ordinal(moves: &Moves, limits: RolloutLimits, now: Timestamp) -> u32 {
    type Matches<'a> = &'a dyn Fn(&MovableGroup) -> bool;
    let requested = requested(moves, limits, now);
    // A StatefulSet removes its highest indexes, so keeping a spare keeps those below it.
    // Test: `ordinal_spare_with_nodes_stays_until_the_evicted_index_is_available_or_late`.
    let keeping = |is_useful: Matches<'_>, needs_no_spare: Matches<'_>| {
        let desired = moves
            .groups
            .iter()
            .filter(|it| it.index < Some(moves.desired));
        let returning = moves
            .desired
            .saturating_sub(count(desired.filter(|it| needs_no_spare(it))));
        let needed = usize::try_from(returning.saturating_add(requested)).unwrap_or(usize::MAX);
        let useful = moves.groups.iter().filter(|group| is_useful(group));
        let mut offsets: Vec<u32> = useful
            .filter_map(|group| group.index?.checked_sub(moves.desired))
            .collect();
        offsets.sort_unstable();
        offsets.truncate(needed);
        offsets.last().map_or(0, |highest| highest + 1)
    };
    let serving = keeping(
        &|spare| spare.available_at.is_some() || spare.newly_unready_until > Some(now),
        &|group| group.is_available(now),
    );
    let loading = keeping(&|spare| spare.is_placed, &|group| {
        group.is_available(now) || group.is_late(now)
    });
    // This also applies during the rollout of a DisaggregatedSet, because the spare only takes the
    // place of the lost group. Test: `index_that_cannot_return_gets_a_spare`.
    let for_lost = moves.lost_indexes(now).min(limits.max_surge.max(1));
    requested.max(serving).max(loading).max(for_lost)
}

/// Counts the spares for the groups that have yet to be evicted. An Ordinal spare gets no spare of
/// its own, because the recreated group replaces it.
///
/// A spare that lacks nodes takes room and quota from other groups, and counts as unavailable in a
/// user's own budget. So it is requested only while an eviction waits for it, its drain has not
/// ended, and every desired group has its nodes. If the policy lets no group go without a spare,
/// the eviction counts as waiting even after its time is up, because only a spare can end the
/// drain. Tests: `pending_spare_ends_with_its_drain`,
/// `spare_without_nodes_is_requested_only_while_its_eviction_waits_and_no_other_group_needs_room`.
fn requested(moves: &Moves, limits: RolloutLimits, now: Timestamp) -> u32 {
    // During a rollout, the rollout alone decides on extra groups.
    // Test: `each_mark_gets_a_spare_within_max_surge_and_none_during_a_rollout`.
    if moves.is_rolling {
        return 0;
    }
    let settled = moves.groups.iter().filter(|group| group.is_settled);
    let placed_spares = count(settled).saturating_sub(moves.desired);
    let marked = moves
        .marked(now)
        .filter(|group| !group.leader.meta.is_terminating() && group.index < Some(moves.desired));
    let mut spares = 0_u32;
    for group in marked {
        let is_waiting = moves.depends_on_spare
            || moves
                .time_left(group, now)
                .is_some_and(|it| it.is_positive());
        // The spares that already have nodes count for the groups whose eviction was requested
        // first.
        if spares < placed_spares || (is_waiting && !group.has_drain_ended && !moves.lacks_nodes) {
            spares += 1;
        }
    }
    spares.min(limits.max_surge.max(1)).min(moves.desired)
}
