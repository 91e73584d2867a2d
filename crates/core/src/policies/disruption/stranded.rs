//! Lets a slice leave its topology domain as a whole.
//!
//! A slice is *stranded* if pod affinity ties its groups to one domain, and one of them finds no
//! node. That group can start elsewhere only once all others have left, so a budget that kept them
//! until it returns would wait forever. Their budget therefore *releases* them when their node is
//! cordoned. A LeaderWorkerSet counts as one slice.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use lws_api::names::ds_label;

use super::groups::{Serving, is_drained, max_unavailable};
use crate::cache::Cache;
use crate::model::numbers::count;
use crate::model::{Lws, Pod};
use crate::policies::capacity::{Lack, Shortages};
use crate::resources::affinity::ties_groups;

/// The slices that one budget covers. Empty if it cannot release a group.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Slices {
    /// The number of slices that the policy lets go at a time.
    limit: u32,
    slices: Vec<Slice>,
}

#[derive(Clone, Debug, PartialEq)]
struct Slice {
    /// Whether one of its revisions serves.
    serving: Serving,
    /// See [`tied_groups`]. The slice is stranded once these do not count as serving.
    tied_groups: Serving,
    has_drained_pod: bool,
    has_staying_pod: bool,
    /// A node has room for one of its pods, but is in another domain. Otherwise, the groups that
    /// leave would find no nodes either.
    has_capacity_elsewhere: bool,
    /// The leaders of the budget's groups that have a pod on a cordoned node.
    drained_leaders: Vec<Arc<Pod>>,
}

impl Slices {
    /// Reads the slices for the budget of `lws` or of its role.
    pub fn observe(lws: &Lws, cache: &Cache) -> Self {
        // `minAvailable` promises a capacity, whereas `maxUnavailable` only sets a pace. Test:
        // `only_a_positive_max_unavailable_releases_groups`.
        let policy = lws.spec.disruption_policy.as_ref();
        let mut peers = cache.peers_of(lws);
        if policy.is_none_or(|policy| policy.min_available.is_some())
            || peers.all(|set| tied_groups(set, cache) == Serving::Yes)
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
            .map(|sets| Slice::observe(&sets, role, cache))
            .collect();
        Self { limit, slices }
    }

    /// Returns the leaders of the groups that the budget releases.
    // Tests:
    // `budget_releases_the_cordoned_groups_of_one_stranded_slice_at_a_time`, `failed_probe_releases_no_group`, `hung_group_is_released_at_its_deadline`.
    pub fn released(&self, now: Timestamp) -> Vec<&Arc<Pod>> {
        let mut down = count(self.slices.iter().filter(|it| it.serving != Serving::Yes));
        let mut released = Vec::new();
        for slice in &self.slices {
            if !slice.has_drained_pod || slice.tied_groups.counts_at(now) {
                continue;
            }
            // A slice that is down already has nothing to lose.
            if slice.serving.counts_at(now) {
                let others_down = down - u32::from(slice.serving != Serving::Yes);
                // The release of the last slice that serves causes an outage. That is worth it only
                // if all its pods leave, because any that stays keeps the slice in its domain.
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

    /// Returns the times at which [`Self::released`] can change.
    pub fn deadlines(&self) -> impl Iterator<Item = Timestamp> {
        let states = self
            .slices
            .iter()
            .flat_map(|it| [it.serving, it.tied_groups]);
        states.filter_map(|state| match state {
            Serving::Until(deadline) => Some(deadline),
            Serving::No | Serving::Yes => None,
        })
    }
}

impl Slice {
    fn observe(sets: &[&Lws], role: &str, cache: &Cache) -> Self {
        let (drained, staying): (Vec<_>, Vec<_>) = sets
            .iter()
            .flat_map(|set| cache.pods_of(set.key()))
            .filter(|pod| pod.is_bound() && !pod.meta.is_terminating())
            .partition(|pod| cache.is_on_drained_node(pod));
        let revisions = by_label(sets.iter().copied(), ds_label::REVISION);
        let serving = revisions.map(|roles| Serving::of_revision(&roles, cache));
        let needed = sets.iter().map(|set| tied_groups(set, cache));
        Self {
            serving: serving.max().unwrap_or(Serving::No),
            tied_groups: needed.min().unwrap_or(Serving::Yes),
            has_drained_pod: !drained.is_empty(),
            has_staying_pod: !staying.is_empty(),
            has_capacity_elsewhere: sets.iter().any(|set| lacks(set, Lack::Topology, cache)),
            drained_leaders: sets
                .iter()
                .filter(|set| set.meta.label(ds_label::ROLE) == role)
                .flat_map(|set| cache.leaders_of(set.key()))
                .filter(|leader| is_drained(&cache.members(leader), cache))
                .cloned()
                .collect(),
        }
    }
}

/// Returns whether the desired groups of `set` serve, or `Yes` unless it is tied to a domain and
/// has a group without a node. While they serve, that group is a spare, and strands nothing.
// Tests:
// `groups_of_a_leader_worker_set_are_released_only_if_they_attract_each_other`, `unschedulable_spare_releases_no_group`.
fn tied_groups(set: &Lws, cache: &Cache) -> Serving {
    if lacks(set, Lack::Nodes, cache) && ties_groups(set) {
        Serving::of_at_least(set.spec.replicas(), set, cache)
    } else {
        Serving::Yes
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
