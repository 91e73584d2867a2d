//! Lets a drain evict all groups of a slice, so that they can start in another topology domain.
//!
//! A slice is *stranded* if pod affinity ties its groups to one domain, and one group finds no node
//! there. That group can start elsewhere only after all other groups have left, so a budget that
//! waits for it would block the drain forever. The budget therefore *releases* (stops protecting)
//! the slice's groups on cordoned nodes. A LeaderWorkerSet counts as one slice.

use std::collections::BTreeMap;
use std::sync::Arc;

use lws_api::names::ds_label;
use lws_cache::Cache;
use lws_model::numbers::count;
use lws_model::{Lws, Pod, Timers};
use lws_resources::affinity::ties_groups;

use super::groups::{ServingState, is_drained, max_unavailable};
use crate::capacity::{Lack, Shortages};

/// The slices that one PodDisruptionBudget covers. Empty unless a drain may need to evict a slice
/// as a whole.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Slices {
    /// How many slices `disruptionPolicy` allows to be down at a time.
    limit: u32,
    slices: Vec<ObservedSlice>,
}

#[derive(Clone, Debug, PartialEq)]
struct ObservedSlice {
    /// Whether any revision of the slice serves.
    serving: ServingState,
    /// `No` if the slice is stuck: pod affinity ties its groups to one topology domain, a group is
    /// unschedulable there, and fewer than `spec.replicas` groups serve.
    tied_groups: ServingState,
    has_drained_pod: bool,
    has_staying_pod: bool,
    /// Whether a node in another topology domain has free capacity for a pending pod of the slice.
    /// If not, evicted groups would find no nodes either.
    has_capacity_elsewhere: bool,
    /// The leaders of the groups that the budget covers and that have a pod on a cordoned node.
    drained_leaders: Vec<Arc<Pod>>,
}

impl Slices {
    /// Reads the slices for the budget of `lws` or of its role.
    pub fn observe(lws: &Lws, cache: &Cache) -> Self {
        // Never exempt groups from the budget if the policy sets `minAvailable`. That field
        // guarantees a number of serving groups, whereas `maxUnavailable` only limits the pace.
        // Test: `only_a_positive_max_unavailable_releases_groups`.
        let policy = lws.spec.disruption_policy.as_ref();
        let mut peers = cache.peers_of(lws);
        if policy.is_none_or(|policy| policy.min_available.is_some())
            || peers.all(|set| tied_groups(set, cache) == ServingState::Yes)
        {
            return Self::default();
        }
        let limit = max_unavailable(lws, cache);
        let mut pods = cache.peers_of(lws).flat_map(|set| cache.pods_of(set.key()));
        if limit == 0 || !pods.any(|pod| cache.is_on_drained_node(pod)) {
            return Self::default();
        }
        let role = lws.meta.label(ds_label::ROLE);
        let live = cache.peers_of(lws).filter(|set| !set.meta.is_terminating());
        let slices = by_label(live, ds_label::SLICE)
            .map(|sets| ObservedSlice::observe(&sets, role, cache))
            .collect();
        Self { limit, slices }
    }

    /// Returns the leaders of the groups that the budget stops protecting, so that their slice can
    /// leave its topology domain.
    // Tests: `budget_releases_the_cordoned_groups_of_one_stranded_slice_at_a_time`,
    // `failed_probe_releases_no_group`, `hung_group_is_released_at_its_deadline`.
    pub fn released(&self, timers: &Timers) -> Vec<&Arc<Pod>> {
        let mut down = count(
            self.slices
                .iter()
                .filter(|it| it.serving != ServingState::Yes),
        );
        let mut released = Vec::new();
        for slice in &self.slices {
            if !slice.has_drained_pod || slice.tied_groups.counts_at(timers) {
                continue;
            }
            // Apply the limits only to a slice that still serves. Evicting a slice that is already
            // down costs nothing.
            if slice.serving.counts_at(timers) {
                let others_down = down - u32::from(slice.serving != ServingState::Yes);
                // Evicting the last serving slice causes an outage. Allow that only if all its pods
                // are on drained nodes. A remaining pod would tie the new groups to the same full
                // topology domain.
                let is_last = others_down + 1 == count(self.slices.iter());
                if others_down >= self.limit
                    || (is_last && slice.has_staying_pod)
                    || !slice.has_capacity_elsewhere
                {
                    continue;
                }
                down = others_down + 1;
            }
            released.extend(&slice.drained_leaders);
        }
        released
    }
}

impl ObservedSlice {
    fn observe(sets: &[&Lws], role: &str, cache: &Cache) -> Self {
        let (drained, staying): (Vec<_>, Vec<_>) = sets
            .iter()
            .flat_map(|set| cache.pods_of(set.key()))
            .filter(|pod| pod.is_bound() && !pod.meta.is_terminating())
            .partition(|pod| cache.is_on_drained_node(pod));
        let revisions = by_label(sets.iter().copied(), ds_label::REVISION);
        let serving = revisions.map(|roles| ServingState::of_revision(&roles, cache));
        let needed = sets.iter().map(|set| tied_groups(set, cache));
        Self {
            serving: serving.max().unwrap_or(ServingState::No),
            tied_groups: needed.min().unwrap_or(ServingState::Yes),
            has_drained_pod: !drained.is_empty(),
            has_staying_pod: !staying.is_empty(),
            has_capacity_elsewhere: sets.iter().any(|set| lacks(set, Lack::Topology, cache)),
            drained_leaders: sets
                .iter()
                .filter(|set| set.meta.label(ds_label::ROLE) == role)
                .flat_map(|set| cache.leaders_of(set.key()))
                .filter(|leader| is_drained(&cache.group(leader), cache))
                .cloned()
                .collect(),
        }
    }
}

/// Checks whether `set` is stuck in its topology domain. If pod affinity ties its groups to one
/// domain and a group is unschedulable, returns whether `spec.replicas` groups still serve.
/// Otherwise, returns `Yes` (not stuck).
// Tests: `groups_of_a_leader_worker_set_are_released_only_if_they_attract_each_other`,
// `unschedulable_surge_group_releases_no_group`.
fn tied_groups(set: &Lws, cache: &Cache) -> ServingState {
    if lacks(set, Lack::Nodes, cache) && ties_groups(set) {
        ServingState::of_at_least(set.spec.replicas(), set, cache)
    } else {
        ServingState::Yes
    }
}

fn lacks(set: &Lws, lack: Lack, cache: &Cache) -> bool {
    let shortages = Shortages::observe(set, cache);
    shortages.groups.iter().any(|group| group.lacks(lack))
}

/// Groups `sets` by the value of a label, in ascending order.
fn by_label<'a>(
    sets: impl Iterator<Item = &'a Lws>,
    key: &str,
) -> impl Iterator<Item = Vec<&'a Lws>> {
    let mut groups: BTreeMap<&str, Vec<&Lws>> = BTreeMap::new();
    for set in sets {
        groups.entry(set.meta.label(key)).or_default().push(set);
    }
    groups.into_values()
}
