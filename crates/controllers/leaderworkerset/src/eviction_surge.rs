//! Applies the decisions about [surge evictions](lws_policies::disruption::surge_evictions),
//! which start a group's replacement before evicting the group.
//!
//! Surge groups are added to the replicas of the leader StatefulSet or Deployment. With Hash
//! identity, the surge group permanently replaces the evicted group. With Ordinal identity, it
//! serves only until the evicted index has returned.

use lws_model::numbers::count;
use lws_model::{Pod, Timers};
use lws_policies::disruption::surge_evictions::{
    EvictionGroup, Replacements, RolloutFacts, RolloutRestriction, SurgeEvictions,
};
use lws_policies::hash_leaders::{LeaderState, age};

use super::context::LwsContext;

/// Decides the replacements of a set whose own rollout is in `phase`. `surge_groups` counts the
/// groups above `spec.replicas` that belong to a stopped rollout.
pub(super) fn replacements(
    context: &LwsContext<'_>,
    phase: RolloutRestriction,
    surge_groups: u32,
    timers: &Timers,
) -> Replacements {
    let (set, queue) = (&context.snapshot.surge_evictions, &context.snapshot.queue);
    let is_pending = context.awaits_replacement || set.is_parent_rolling;
    let rollout = RolloutFacts {
        phase: match phase {
            RolloutRestriction::AtRest if is_pending => RolloutRestriction::Pending,
            phase => phase,
        },
        max_surge: context.limits.max_surge,
        surge_groups,
    };
    set.advance(context.lws, set.pair(rollout, timers), queue, timers)
}

/// Returns how many replicas the leader StatefulSet needs in order to run all replacements.
pub(super) fn ordinal_replicas(set: &SurgeEvictions, replacements: &Replacements) -> u32 {
    let names = replacements.entries.iter().flat_map(|it| &it.replacement);
    let highest = names.filter_map(|name| set.index_of(name)).max();
    highest.map_or(0, |index| index.saturating_add(1))
}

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

/// Decides how many replicas to add to the leader Deployment, so that `slots` surge groups run, and
/// which groups to remove afterwards. Not used while the rollout replaces groups.
pub(super) fn for_hash<'a>(
    set: &'a SurgeEvictions,
    slots: u32,
    timers: &Timers,
) -> HashEvictionSurge<'a> {
    // Do not scale the Deployment back down until the evicted leader is gone. By then, the
    // ReplicaSet has replaced that leader with a gated pod, so the scale-down deletes that pod and
    // no running group.
    // Test: `hash_replicas_stay_until_the_evicted_leader_is_gone`.
    let evicted = count(
        set.marked(timers)
            .filter(|it| it.leader.meta.is_terminating()),
    );
    let kept = slots.saturating_add(evicted).min(set.eviction_surge);
    let replicas = slots.max(kept).min(set.desired);

    let mut started: Vec<&EvictionGroup> = set
        .groups
        .iter()
        .filter(|group| LeaderState::from_pod(&group.leader) == LeaderState::Admitted)
        .collect();
    // A drain can be abandoned with the node still cordoned. Once its eviction has expired, remove
    // the group on that node, provided that the replacement is available.
    // Test: `group_on_a_cordoned_node_is_removed_instead_of_its_available_surge_group`.
    let available_surge_groups = count(set.available(timers)).saturating_sub(set.desired);
    let abandoned = set
        .available(timers)
        .filter(|it| it.marked_at.is_some() && it.is_cordoned && !set.is_marked(it, timers));
    let replaced = Vec::from_iter(
        (0..available_surge_groups)
            .zip(abandoned)
            .map(|(_, group)| group.name()),
    );
    started.sort_by_cached_key(|it| {
        (
            !it.is_placed(),
            replaced.contains(&it.name()),
            age(&it.leader),
        )
    });
    let surplus = count(started.iter()).saturating_sub(set.desired.saturating_add(replicas));
    let removed = set.eviction_surge.saturating_sub(replicas).min(surplus);
    HashEvictionSurge {
        replicas,
        slots,
        unneeded: (0..removed)
            .filter_map(|_| Some(&*started.pop()?.leader))
            .collect(),
    }
}
