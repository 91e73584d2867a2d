//! Finds the groups that cannot serve, so that their capacity goes to groups that can.
//!
//! A rollout removes such a group regardless of `maxUnavailable` if its revision is outdated. If
//! not, the capacity controller deletes the group, provided that the set has a [scheduling
//! deadline](lws_model::state::reclaims::deadline).

use std::collections::BTreeMap;
use std::sync::Arc;

use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use lws_api::names::label;
use lws_cache::Cache;
use lws_model::{Group, Lws, Pod};

use super::stable::{is_stalled, required_roles};
use super::{GroupRequests, Lack, Pool, Shortage, UnscheduledRole};
use crate::removal::may_take_capacity;

/// Returns whether an unready group cannot serve, as opposed to still loading its model.
// Test: `only_a_group_that_cannot_start_or_was_never_available_cannot_serve`.
pub fn cannot_serve(group: &Group, lws: &Lws, cache: &Cache) -> bool {
    NotServingReason::of(group, lws, cache).is_some()
}

/// The reason why an unready group is not expected to become ready. Only `ContainerCannotStart`
/// applies to a revision that has been available.
enum NotServingReason {
    /// A container cannot start, for example because its image is missing.
    ContainerCannotStart,
    /// A container of the leader keeps crashing. A crashing worker does not count, because it may
    /// only be waiting for a leader that is loading.
    // Test: `group_whose_leader_crashes_cannot_serve_unless_its_revision_was_available`.
    LeaderCrashes,
    /// The group is between two starts, and its revision is listed in `status.failingRevisions`.
    RevisionFailing,
    /// Some pods of the group lack nodes or quota.
    LacksCapacity,
    /// Another role that the group needs lacks capacity, and has no scheduled group.
    OtherRoleLacksCapacity,
    /// The rollout has exceeded `progressDeadlineSeconds`.
    RolloutStalled,
}

impl NotServingReason {
    /// Returns the first reason why `group` cannot serve, or `None` if it may serve soon.
    fn of(group: &Group, lws: &Lws, cache: &Cache) -> Option<Self> {
        let revision = group.leader.meta.label(label::REVISION);
        if group.pods().any(Pod::lacks_container) {
            Some(Self::ContainerCannotStart)
        } else if lws.was_ever_available(revision) {
            None
        } else if group.leader.blocked_container.is_some() {
            Some(Self::LeaderCrashes)
        } else if lws.is_failing(revision) && !group.is_loading(lws) {
            Some(Self::RevisionFailing)
        } else if group.placed_at().is_none() && Shortage::of(group, lws, cache).is_some() {
            Some(Self::LacksCapacity)
        } else if needs_role_without_capacity(lws, cache) {
            Some(Self::OtherRoleLacksCapacity)
        } else {
            is_stalled(lws, cache).then_some(Self::RolloutStalled)
        }
    }
}

/// Returns whether another role of the same slice and revision lacks capacity, and has no scheduled
/// group.
///
/// For example, a new prefill group takes the nodes of a crashed old one, and the new decode group
/// stays pending. Neither revision has all its roles until the new prefill group releases those
/// nodes.
// Test: `loading_group_is_reclaimed_while_another_role_of_its_revision_lacks_capacity`.
fn needs_role_without_capacity(lws: &Lws, cache: &Cache) -> bool {
    required_roles(lws, cache)
        .filter(|role| role.key() != lws.key())
        .any(|role| UnscheduledRole::of(role, cache) == Some(UnscheduledRole::LacksCapacity))
}

/// A group that occupies nodes or quota, but serves no requests. It is unready, or it is ready but
/// another role of its DisaggregatedSet revision is unusable.
#[derive(Clone, Debug, PartialEq)]
pub struct NonServingGroup {
    /// The existing pods of the group.
    pub members: Group,
    /// Whether the group cannot serve, as opposed to still loading its model.
    pub cannot_serve: bool,
}

impl NonServingGroup {
    /// Returns the group of `leader` if it is unready, occupies capacity, and is not being removed.
    pub fn of(leader: &Arc<Pod>, lws: &Lws, cache: &Cache) -> Option<Self> {
        let members = cache.group(leader);
        // A pod without a node, for example with a mistyped node selector, still counts against a
        // quota. So it occupies capacity while a quota is exceeded.
        // Test: `group_without_a_node_occupies_capacity_only_while_a_quota_is_exceeded`.
        let holds_capacity = members.pods().any(Pod::is_bound)
            || (leader.is_unschedulable() && cache.peers_of(lws).any(Lws::exceeds_quota));
        if !members.view().is_active() || !holds_capacity || members.is_ready {
            return None;
        }
        Some(Self {
            cannot_serve: cannot_serve(&members, lws, cache),
            members,
        })
    }

    /// Returns the group of `leader` if it occupies capacity, cannot serve, and lws may delete it.
    /// Even a ready group cannot serve if its revision has [`unusable`](super::unusable_roles)
    /// roles. A loading group may make its own role usable, so only another role counts against it.
    pub fn if_unable_to_serve(
        leader: &Arc<Pod>,
        lws: &Lws,
        unusable: &[&Lws],
        cache: &Cache,
    ) -> Option<Self> {
        let members = cache.group(leader);
        let lacks_role = |role: &&Lws| role.key() != lws.key() || !members.is_loading(lws);
        let is_needed = lws.was_ever_available(leader.meta.label(label::REVISION))
            && !unusable.iter().any(lacks_role);
        if !may_take_capacity(lws, &members, is_needed) {
            return None;
        }
        // Check all pods, because a worker can have a node while its leader has none.
        // Test: `surge_group_keeps_the_nodes_reclaimed_from_a_new_revision`.
        if unusable.iter().any(lacks_role) && members.pods().any(Pod::is_bound) {
            return Some(Self {
                members,
                cannot_serve: true,
            });
        }
        Self::of(leader, lws, cache).filter(|group| group.cannot_serve)
    }

    /// Iterates over the unready groups of `lws` that occupy capacity. Visits every pod of the set.
    pub fn all<'a>(lws: &'a Lws, cache: &'a Cache) -> impl Iterator<Item = Self> + 'a {
        cache
            .leaders_of(lws.key())
            .filter(move |leader| cache.is_member(lws, leader))
            .filter_map(move |leader| Self::of(leader, lws, cache))
    }
}

/// The nodes and quota that pending groups with the same template are waiting for.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CapacityDemand {
    /// The nodes that the unschedulable leaders and workers could use.
    pools: Vec<Pool>,
    /// Whether the groups wait for quota. Every pod of the namespace is then assumed to use some of
    /// that quota.
    // Test: `every_non_serving_group_occupies_capacity_while_a_quota_is_exceeded`.
    quota: bool,
    /// Whether pods wait for nodes, but the manager does not watch Nodes and so cannot tell which.
    pub is_unknown: bool,
    /// How much of each resource the group that lacks the least still needs.
    pub missing: BTreeMap<String, u64>,
}

impl CapacityDemand {
    /// Returns the capacity that the groups in `shortages` wait for. They must belong to `lws`, and
    /// have the template of `spec`.
    pub fn new(
        shortages: &[&Shortage],
        spec: &LeaderWorkerSetSpec,
        lws: &Lws,
        cache: &Cache,
    ) -> Self {
        let template = &spec.leader_worker_template;
        // Skip a group whose volume keeps it off the nodes with free capacity, or that fits on no
        // node even if it is empty. Freeing a node would not help that group.
        // Test: `pod_that_its_volume_holds_back_demands_no_capacity`.
        let unschedulable = shortages
            .iter()
            .filter(|shortage| {
                !shortage.lacks(Lack::Volumes) && !shortage.lacks(Lack::SuitableNode)
            })
            .flat_map(|shortage| shortage.members.pods())
            .filter(|pod| pod.is_unschedulable());
        let (leaders, workers): (Vec<_>, Vec<_>) = unschedulable.partition(|pod| pod.is_leader());
        let mut pools = Vec::new();
        if !leaders.is_empty() {
            pools.push(Pool::of_template(template.leader_template(), lws, cache));
        }
        if !workers.is_empty() {
            pools.push(Pool::of_template(&template.worker_template, lws, cache));
        }
        Self {
            is_unknown: !pools.is_empty() && cache.all_nodes().next().is_none(),
            pools,
            quota: lws.exceeds_quota(),
            missing: missing(shortages, &GroupRequests::of(spec), lws),
        }
    }

    /// Returns the demand of a group that lacks nodes of `pool`.
    pub fn for_pool(pool: Pool) -> Self {
        Self {
            pools: vec![pool],
            ..Self::default()
        }
    }

    /// Returns whether `group` occupies nodes or quota that the pending groups could use.
    pub fn could_use(&self, group: &Group) -> bool {
        group.pods().any(|pod| self.could_use_pod(pod))
    }

    fn could_use_pod(&self, pod: &Pod) -> bool {
        self.quota || self.has_node_of(pod)
    }

    /// Returns whether `pod` is on a node that the pending groups could use.
    pub fn has_node_of(&self, pod: &Pod) -> bool {
        self.pools.iter().any(|pool| pool.contains(&pod.node))
    }

    /// Returns whether the pending pods of both demands [compete](Pool::competes_with) for the same
    /// nodes.
    pub fn competes_with(&self, other: &Self) -> bool {
        let competes = |pool: &Pool| other.pools.iter().any(|it| pool.competes_with(it));
        self.pools.iter().any(competes)
    }
}

/// Returns how much of each resource a group of `shortages` lacks at least. If a quota rejects the
/// leader, there is no such group, and all its requests are missing.
fn missing(shortages: &[&Shortage], requests: &GroupRequests, lws: &Lws) -> BTreeMap<String, u64> {
    if shortages.is_empty() && !lws.exceeds_quota() {
        return BTreeMap::new();
    }
    let amounts = requests.resources().map(|resource| {
        let occupied = shortages.iter().map(|it| {
            let provided = |pod: &&Pod| !pod.is_unschedulable() && !pod.lacks_claim();
            requests.sum(resource, it.members.pods().filter(provided))
        });
        let missing = requests
            .total(resource)
            .saturating_sub(occupied.max().unwrap_or(0));
        (resource.to_owned(), missing)
    });
    amounts.collect()
}

/// Returns whether deleting the `holders` would free all that one group of each demand lacks.
///
/// Only the scheduler knows whether the groups then fit. If they do not, the [capacity goes
/// back](super::lacks_released_capacity).
// Test: `capacity_must_complete_a_group_of_each_demand`.
pub fn completes(demands: &[&CapacityDemand], holders: &[(&Group, &GroupRequests)]) -> bool {
    let is_usable = |pod: &&Pod| demands.iter().any(|it| it.could_use_pod(pod));
    let mut resources = demands.iter().flat_map(|it| it.missing.keys());
    resources.all(|resource| {
        let missing = demands.iter().filter_map(|it| it.missing.get(resource));
        let freed = holders
            .iter()
            .map(|(group, requests)| requests.sum(resource, group.pods().filter(is_usable)));
        missing.copied().fold(0, u64::saturating_add) <= freed.fold(0, u64::saturating_add)
    })
}
