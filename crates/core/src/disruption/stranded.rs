//! Lets a slice leave its topology domain as a whole.
//!
//! A slice is *stranded* if pod affinity ties its groups to one domain, and one of them finds no
//! node. That group can start elsewhere only once all others have left, so a budget that kept them
//! until it returns would wait forever. Their budget therefore *releases* them when their node is
//! cordoned. A LeaderWorkerSet counts as one slice.

use std::collections::BTreeMap;
use std::sync::Arc;

use lws_api::names::ds_label;

use super::groups::{is_serving, max_unavailable, newly_unready_until};
use crate::cache::Cache;
use crate::model::numbers::{count, unsigned};
use crate::model::{Lws, Pod};
use crate::resources::affinity::ties_groups;
use crate::room::{Lack, Shortages};

/// Returns whether the group of `leader` is released. It waits for no spare, which would be tied to
/// the same domain. Test: `released_group_waits_for_no_spare`.
pub(super) fn is_released(lws: &Lws, leader: &Pod, cache: &Cache) -> bool {
    let released = released_leaders(lws, cache);
    released.iter().any(|it| it.meta.uid == leader.meta.uid)
}

/// Returns the leaders of the groups that the budget of `lws` or of its role releases.
pub(crate) fn released_leaders<'a>(lws: &'a Lws, cache: &'a Cache) -> Vec<&'a Pod> {
    let role = lws.meta.label(ds_label::ROLE);
    leaving_slices(lws, cache)
        .into_iter()
        .flatten()
        .filter(|set| set.meta.label(ds_label::ROLE) == role)
        .flat_map(|set| cache.leaders_of(set.key()))
        .filter(|leader| {
            cache
                .members(leader)
                .pods()
                .any(|it| cache.is_on_drained_node(it))
        })
        .map(|leader| &**leader)
        .collect()
}

/// Returns the sets of each stranded slice that the policy of `lws` lets go. Test:
/// `budget_releases_the_cordoned_groups_of_one_stranded_slice_at_a_time`.
fn leaving_slices<'a>(lws: &'a Lws, cache: &'a Cache) -> Vec<Vec<&'a Lws>> {
    // `minAvailable` promises a capacity, whereas `maxUnavailable` only sets a pace. Test:
    // `only_a_positive_max_unavailable_releases_groups`.
    let policy = lws.spec.disruption_policy.as_ref();
    if policy.is_none_or(|policy| policy.min_available.is_some())
        || !cache.peers_of(lws).any(|set| is_stranded(set, cache))
    {
        return Vec::new();
    }
    let limit = max_unavailable(lws, cache);
    if limit == 0 {
        return Vec::new();
    }
    let mut slices: BTreeMap<&str, Vec<&Lws>> = BTreeMap::new();
    for set in cache.peers_of(lws).filter(|set| !set.meta.is_terminating()) {
        let slice = set.meta.label(ds_label::SLICE);
        slices.entry(slice).or_default().push(set);
    }
    let total = count(slices.values());
    let serves = |sets: &[&Lws]| has_every_role(sets, cache, |set, it| is_serving(set, it, cache));
    let mut down = count(slices.values().filter(|sets| !serves(sets)));

    let mut leaving = Vec::new();
    for sets in slices.into_values() {
        let (drained, staying): (Vec<_>, Vec<_>) = sets
            .iter()
            .flat_map(|&set| cache.pods_of(set.key()))
            .filter(|pod| pod.is_bound() && !pod.meta.is_terminating())
            .partition(|pod| cache.is_on_drained_node(pod));
        if drained.is_empty() || !sets.iter().any(|set| is_stranded(set, cache)) {
            continue;
        }
        // The limit counts slices here. A slice that is down already has nothing to lose.
        if has_every_role(&sets, cache, |set, it| may_serve(set, it, cache)) {
            let others_down = down - u32::from(!serves(&sets));
            // If this is the last slice that serves, its release causes an outage. That is worth it
            // only if all its pods leave, because any that stays keeps the slice in its domain.
            let is_last = others_down + 1 == total;
            if others_down >= limit
                || (is_last && !staying.is_empty())
                || !has_room_elsewhere(&sets, cache)
            {
                continue;
            }
            down = others_down + 1;
        }
        leaving.push(sets);
    }
    leaving
}

/// Returns whether `set` is tied to a domain, and lacks a node for a group that is not a spare.
/// Test: `groups_of_a_leader_worker_set_are_released_only_if_they_attract_each_other`.
fn is_stranded(set: &Lws, cache: &Cache) -> bool {
    let leaders = cache.leaders_of(set.key());
    // While all desired groups serve, the group without a node is a spare, and the budget does not
    // wait for its return. Test: `unschedulable_spare_releases_no_group`.
    lacks(set, Lack::Nodes, cache)
        && count(leaders.filter(|it| may_serve(set, it, cache))) < unsigned(set.spec.replicas())
        && ties_groups(set)
}

/// Returns whether a node has room for a pod of a slice, but is in another domain. Otherwise, the
/// groups that leave would find no nodes either.
fn has_room_elsewhere(slice: &[&Lws], cache: &Cache) -> bool {
    slice.iter().any(|set| lacks(set, Lack::Topology, cache))
}

fn lacks(set: &Lws, lack: Lack, cache: &Cache) -> bool {
    let shortages = Shortages::observe(set, cache);
    shortages.lacking(lack).next().is_some()
}

/// Returns whether a group serves, or has served and only fails a probe. That alone releases no
/// group, however long it lasts. Test: `failed_probe_releases_no_group`.
fn may_serve(set: &Lws, leader: &Arc<Pod>, cache: &Cache) -> bool {
    is_serving(set, leader, cache)
        || newly_unready_until(set, &cache.members(leader), cache).is_some()
}

/// Returns whether each role of some revision of a slice has a group whose leader `matches`.
fn has_every_role(
    slice: &[&Lws],
    cache: &Cache,
    matches: impl Fn(&Lws, &Arc<Pod>) -> bool,
) -> bool {
    let has_group = |role: &&Lws| cache.leaders_of(role.key()).any(|it| matches(role, it));
    let mut revisions: BTreeMap<&str, Vec<&Lws>> = BTreeMap::new();
    for &set in slice.iter().filter(|set| set.full_size() > 0) {
        let revision = set.meta.label(ds_label::REVISION);
        revisions.entry(revision).or_default().push(set);
    }
    revisions.values().any(|roles| roles.iter().all(has_group))
}
