//! Decides how many surge groups a set runs for [surge
//! evictions](crate::policies::disruption::surge_evictions), which start a group's replacement
//! before evicting the group.
//!
//! Surge groups are added to the replicas of the leader StatefulSet or Deployment. With Hash
//! identity, the surge group permanently replaces the evicted group. With Ordinal identity, it
//! serves only until the evicted index has been recreated.

use jiff::Timestamp;

use super::limits::RolloutLimits;
use crate::controllers::hash_leaders::{LeaderState, age};
use crate::model::Pod;
use crate::model::numbers::count;
use crate::policies::disruption::surge_evictions::{ObservedGroup, SurgeEvictions};

/// The extra groups that a set with `groupIdentity: Hash` runs to replace groups before their
/// eviction.
#[derive(Debug, Default)]
pub(super) struct HashEvictionSurge<'a> {
    /// The replicas that are added to the Deployment.
    pub replicas: u32,
    /// How many of the added replicas may be scheduled. The others keep their scheduling gate, and
    /// are removed once the evicted leader is gone.
    pub slots: u32,
    /// The leaders to delete first when the Deployment is scaled back down after an eviction.
    pub unneeded: Vec<&'a Pod>,
}

/// Decides how many replicas to add to the leader Deployment for waiting evictions, and which
/// groups to remove afterwards. Not used during a rollout.
pub(super) fn for_hash(
    surge_evictions: &SurgeEvictions,
    limits: RolloutLimits,
    now: Timestamp,
) -> HashEvictionSurge<'_> {
    let slots = requested(surge_evictions, limits, now);
    // Do not scale the Deployment back down until the evicted leader is gone. By then, the
    // ReplicaSet has replaced that leader with a gated pod, so the scale-down deletes that pod and
    // no running group.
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

    let mut started: Vec<&ObservedGroup> = surge_evictions
        .groups
        .iter()
        .filter(|group| LeaderState::from_pod(&group.leader) == LeaderState::Admitted)
        .collect();
    // A drain can be abandoned with the node still cordoned. Once its eviction has expired, remove
    // the group on that node, provided that the replacement is available.
    // Test: `group_on_a_cordoned_node_is_removed_instead_of_its_available_surge_group`.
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

/// Returns how many surge groups to add to the leader StatefulSet outside a rollout. Each stands in
/// for an evicted or lost group.
///
/// - A serving surge group stays until the evicted group is available again.
/// - A scheduled but unready surge group is removed once the evicted group has made no progress for
///   `waitForReplacementSeconds`, because it may occupy the nodes that group needs.
/// - An unscheduled surge group stays only while an eviction is waiting or a group is lost.
pub(super) fn for_ordinal(
    surge_evictions: &SurgeEvictions,
    limits: RolloutLimits,
    now: Timestamp,
) -> u32 {
    type Matches<'a> = &'a dyn Fn(&ObservedGroup) -> bool;
    let requested = requested(surge_evictions, limits, now);
    // Returns how many replicas above `spec.replicas` keep the surge groups that are still needed.
    // A StatefulSet removes its highest indexes first, so count up to the highest needed index.
    // Test: `scheduled_ordinal_surge_group_stays_until_the_evicted_index_is_available_or_late`.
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
        group.is_available(now) || group.has_start_timed_out(now)
    });
    // Add a temporary group for each group that cannot be recreated because of a stuck pod or a
    // lost node. Do so even during the rollout of a DisaggregatedSet, because it only makes up for
    // the lost group.
    // Test: `index_that_cannot_return_gets_a_surge_group`.
    let for_lost = surge_evictions
        .lost_indexes(now)
        .min(limits.max_surge.max(1));
    requested.max(serving).max(loading).max(for_lost)
}

/// Returns how many surge groups (replacements that start before an eviction) the pending evictions
/// need. The eviction of an Ordinal surge group gets none.
///
/// An unscheduled surge group competes for nodes and quota, and counts as unavailable in a user's
/// PodDisruptionBudget. So it is requested only while all of these hold:
///
/// - The eviction still waits for its replacement. If the policy allows no unavailable group, that
///   wait has no time limit.
/// - The node drain has not ended.
/// - Every desired group is scheduled.
// Tests: `pending_surge_group_ends_with_its_drain`,
// `unscheduled_surge_group_is_requested_only_while_its_eviction_waits_and_others_are_scheduled`.
fn requested(surge_evictions: &SurgeEvictions, limits: RolloutLimits, now: Timestamp) -> u32 {
    // During a rollout, add no groups for evictions. Only the rollout decides on extra groups.
    // Test: `each_eviction_request_gets_a_surge_group_within_max_surge_and_none_during_a_rollout`.
    if surge_evictions.is_rolling {
        return 0;
    }
    let settled = surge_evictions
        .groups
        .iter()
        .filter(|group| group.needs_no_capacity);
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
        // Keep the surge groups that are already scheduled, and assign them to the oldest eviction
        // requests.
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
