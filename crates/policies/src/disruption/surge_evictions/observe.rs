//! Reads the [`SurgeEvictions`] of a set from the cache.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use lws_api::leaderworkerset::GroupIdentity;
use lws_api::names::{ds_label, label};
use lws_cache::{Cache, RoleScope};
use lws_model::numbers::{count, unsigned};
use lws_model::{Group, Lws, Pod, Service, state};

use super::{EvictionGroup, SurgeEvictions};
use crate::capacity::{self, Shortages, StableRevision, has_unusable_role};
use crate::disruption::groups::{is_drained, max_unavailable, newly_unready_until};

impl SurgeEvictions {
    /// Reads the groups and the stored replacements of `lws`.
    pub fn observe(lws: &Lws, cache: &Cache) -> Self {
        let workload = cache.leader_workload(lws);
        let eviction_surge = eviction_surge_of(lws, cache);
        if lws.replacement_wait().is_none() && eviction_surge == 0 {
            return Self::default();
        }
        let desired = unsigned(lws.spec.replicas());
        let stored = cache.replacements_of(lws);
        let sts = cache.stateful_set(lws.key());
        let replicas = sts.map_or(0, |it| unsigned(it.replicas)).max(desired);
        let services = services_of_single_groups(lws, cache);
        let groups: Vec<_> = cache
            .leaders_of(lws.key())
            .filter(|leader| cache.is_member(lws, leader))
            .filter(|leader| group_index(lws, leader) < Some(replicas))
            .map(|leader| EvictionGroup::observe(leader, lws, &services, cache))
            .collect();
        let is_marked = groups.iter().any(|group| group.marked_at.is_some());
        let is_beside_failed_rollout = eviction_surge > 0
            && (StableRevision::observe(lws, cache).is_some()
                || cache.peers_of(lws).any(|it| has_unusable_role(it, cache)));
        let mut observed = Self {
            name: lws.key().name.clone(),
            identity: lws.spec.group_identity(),
            wait: lws.replacement_wait().unwrap_or_default(),
            failing_since: workload.and_then(|it| lws.failing_since(it.label(label::REVISION))),
            is_beside_failed_rollout,
            exceeds_quota: lws.exceeds_quota(),
            desired,
            eviction_surge,
            stored: BTreeMap::from_iter(stored.iter().map(|it| (it.group.clone(), it.clone()))),
            groups,
            ..Self::default()
        };
        if is_marked {
            let mut peers = competing_peers(lws, cache).into_iter();
            observed.lacks_nodes = peers.any(|set| lacks_nodes(set, cache));
            // A revision with a role that cannot serve replaces nothing.
            // Test: `role_gets_a_surge_group_unless_its_slice_is_being_replaced`.
            let rollout = cache.slice_rollout(lws, |it| !has_unusable_role(it, cache));
            observed.is_parent_rolling = rollout.is_active();
            observed.last_rollout_step = last_rollout_step(lws, cache);
            observed.depends_on_surge_group = max_unavailable(lws, cache) == 0;
            observed.overcommitted_role = overcommitted_role(lws, cache);
            observed.has_one_group = replicas_of_role(lws, cache) == 1;
        }
        observed
    }
}

impl EvictionGroup {
    fn observe(leader: &Arc<Pod>, lws: &Lws, services: &[&Service], cache: &Cache) -> Self {
        let workers = cache.workers_of(cache.group_view(leader));
        let members = Group::of_pods(lws, leader.clone(), workers);
        let available_at = members
            .available_at(lws.spec.min_ready_seconds)
            .filter(|_| members.health().is_serving());
        let (index, placement) = (group_index(lws, leader), members.placement(lws));
        let is_desired_index = index.is_some_and(|it| it < unsigned(lws.spec.replicas()));
        let is_cordoned = is_drained(&members, cache);
        Self {
            index,
            marked_at: if is_leaving_lost_node(&members, cache) {
                None
            } else {
                state::eviction_requested_at(&leader.meta)
            },
            is_cordoned,
            has_drain_ended: state::is_requested_by_drain(&leader.meta) && !is_cordoned,
            available_at,
            newly_unready_until: newly_unready_until(lws, &members, cache),
            placement,
            is_loading: members.is_loading(lws),
            is_partially_scheduled: members.is_partially_scheduled(lws),
            has_proven_revision: available_at.is_some()
                || lws.was_ever_available(leader.meta.label(label::REVISION)),
            has_own_service: is_desired_index
                && services
                    .iter()
                    .any(|it| it.selects_only_group_of(&leader.meta, &lws.spec)),
            cannot_return_at: (is_desired_index && available_at.is_none())
                .then(|| cannot_return_at(lws, leader, cache))
                .flatten(),
            group: members,
        }
    }
}

/// Returns the Services that may select a single Ordinal group of `lws`.
fn services_of_single_groups<'a>(lws: &Lws, cache: &'a Cache) -> Vec<&'a Service> {
    let namespace = lws.key().sibling("");
    cache
        .services_with_prefix(&namespace)
        .filter(|service| service.may_select_one_group())
        .map(Arc::as_ref)
        .collect()
}

/// Returns whether a terminating group has a pod on a lost node. Such a pod cannot finish
/// terminating, so lws treats the group's eviction as finished.
// Test: `surge_eviction_ends_if_the_drained_node_is_lost`.
fn is_leaving_lost_node(group: &Group, cache: &Cache) -> bool {
    group.leader.meta.is_terminating() && group.pods().any(|pod| cache.lost_node_of(pod).is_some())
}

/// Returns another role whose pending groups would permanently take the nodes of an evicted group
/// of `lws`. Such a role has more pending groups than its `disruptionPolicy` allows to be down, for
/// example after a scale-up. The role of `lws` needs no check, because its own pending groups make
/// its budget refuse the eviction.
// Test: `drain_gives_no_nodes_to_the_scale_up_of_another_role`.
fn overcommitted_role(lws: &Lws, cache: &Cache) -> Option<Box<str>> {
    let mut waiting: BTreeMap<&str, u32> = BTreeMap::new();
    for peer in competing_peers(lws, cache) {
        let role = peer.meta.label(ds_label::ROLE);
        if role == lws.meta.label(ds_label::ROLE) || !cache.has_disruption_policy(peer) {
            continue;
        }
        let groups = waiting.entry(role).or_default();
        let lacking = count(Shortages::observe(peer, cache).groups.iter());
        *groups += lacking.saturating_sub(eviction_surge_of(peer, cache));
        if *groups > max_unavailable(peer, cache) {
            return Some(role.into());
        }
    }
    None
}

fn cannot_return_at(lws: &Lws, leader: &Pod, cache: &Cache) -> Option<Timestamp> {
    // A group that has exceeded `maxGroupRestarts` is meant to stay down, so it gets no surge
    // group.
    if leader.is_exhausted() {
        return None;
    }
    let pods = cache.pods_with_index(lws.key(), leader.meta.label(label::GROUP_INDEX));
    pods.filter(|pod| cache.is_member(lws, pod))
        .filter_map(|pod| cache.blocks_replacement_at(lws, pod))
        .min()
}

/// Returns `lws` and the sets that compete with it for nodes. Omits a revision that cannot serve
/// because one of its roles is down, since that revision must release its nodes anyway.
fn competing_peers<'a>(lws: &'a Lws, cache: &'a Cache) -> Vec<&'a Lws> {
    let mut peers = capacity::competing_peers(lws, cache);
    peers.retain(|peer| !has_unusable_role(peer, cache));
    peers
}

fn replicas_of_role(lws: &Lws, cache: &Cache) -> i32 {
    let sets = RoleScope::of(lws, cache).sets;
    let replicas = sets.iter().map(|set| set.spec.replicas());
    replicas.fold(0, i32::saturating_add)
}

/// Returns how many surge groups the set has been given for evictions.
pub fn eviction_surge_of(lws: &Lws, cache: &Cache) -> u32 {
    cache
        .leader_workload(lws)
        .map_or(0, state::surge_eviction_replicas)
}

fn group_index(lws: &Lws, leader: &Pod) -> Option<u32> {
    match lws.spec.group_identity() {
        GroupIdentity::Ordinal => leader.meta.group_index(),
        GroupIdentity::Hash => None,
    }
}

/// Returns whether a group needs no further capacity: it is scheduled, or it has exceeded
/// `maxGroupRestarts` and stays down.
fn needs_no_capacity(lws: &Lws, group: &Group) -> bool {
    group.leader.is_exhausted() || group.placement(lws).is_scheduled()
}

/// Returns whether fewer than `spec.replicas` groups of `lws` have their capacity. A surge group
/// counts, because it stands in for an index that waits to return.
fn lacks_nodes(lws: &Lws, cache: &Cache) -> bool {
    let desired = unsigned(lws.spec.replicas());
    let replicas = desired.saturating_add(eviction_surge_of(lws, cache));
    let provided = cache
        .leaders_of(lws.key())
        .filter(|leader| cache.is_member(lws, leader) && group_index(lws, leader) < Some(replicas))
        .filter(|leader| needs_no_capacity(lws, &cache.group(leader)));
    count(provided) < desired
}

/// Returns `lws` and the other sets of its slice.
fn slice_of<'a>(lws: &'a Lws, cache: &'a Cache) -> impl Iterator<Item = &'a Lws> {
    let slice = lws.meta.label(ds_label::SLICE);
    let peers = cache.peers_of(lws);
    peers.filter(move |peer| peer.meta.label(ds_label::SLICE) == slice)
}

fn last_rollout_step(lws: &Lws, cache: &Cache) -> Option<Timestamp> {
    let steps = slice_of(lws, cache).flat_map(|set| {
        cache
            .leaders_of(set.key())
            .filter(|leader| !set.is_failing(leader.meta.label(label::REVISION)))
            .filter_map(|leader| cache.group(leader).placed_at())
    });
    steps.max()
}
