//! A group that cannot serve never keeps room from one that can.
//!
//! This module says which groups *give way* under that rule. A rollout retires such a group if it
//! is outdated, whatever `maxUnavailable` is. Under a `capacityPolicy`, it yields where no rollout
//! does that.

use std::sync::Arc;

use lws_api::leaderworkerset::LeaderWorkerTemplate;
use lws_api::names::label;

use super::stable::{is_stalled, roles, took_nodes_of_old_role};
use super::{Lack, Pool, Shortage, UnscheduledRole};
use crate::cache::Cache;
use crate::model::{BlockedContainer, ContainerFault, IgnoredContainers, Lws, Members, Pod};

/// Returns whether an unready group *cannot serve*: a container cannot start, or its revision has
/// never worked, and is failing or has run out of room or time. That includes the room for another
/// role. Otherwise, a group that is loading may serve soon.
// Test: `only_a_group_that_cannot_start_or_has_never_worked_cannot_serve`.
pub fn cannot_serve(group: &Members, lws: &Lws, cache: &Cache) -> bool {
    let is_crash = |it: &BlockedContainer| matches!(it.fault, ContainerFault::Crash(_));
    let mut blocked = group
        .pods()
        .filter_map(|it| it.blocked_container.as_deref());
    if blocked.any(|container| !is_crash(container)) {
        return true;
    }
    // A leader that keeps crashing is not loading. A worker can keep crashing only because it waits
    // for a leader that loads.
    // Test: `group_whose_leader_crashes_cannot_serve_unless_its_revision_has_worked`.
    let crashes = group.leader.blocked_container.is_some();
    let lacks_capacity =
        || group.placed_at().is_none() && Shortage::of(group, lws, cache).is_some();
    let revision = group.leader.meta.label(label::REVISION);
    !lws.was_ever_available(revision)
        && (crashes
            || lws.is_failing(revision)
            || took_nodes_of_old_role(group, lws, cache)
            || lacks_capacity()
            || needs_role_without_capacity(lws, cache)
            || is_stalled(lws, cache))
}

/// Returns whether another role of the same slice and revision has room for none of its groups.
///
/// For example, a pending new prefill takes the nodes of a crashed old one, and the new decode
/// stays pending. Neither revision has all its roles until the new prefill gives way.
// Test: `loading_group_yields_while_another_role_of_its_revision_has_no_room`.
fn needs_role_without_capacity(lws: &Lws, cache: &Cache) -> bool {
    roles(lws, cache)
        .filter(|role| role.key() != lws.key())
        .any(|role| UnscheduledRole::of(role, cache) == Some(UnscheduledRole::LacksCapacity))
}

/// A group that holds room, and is not ready.
#[derive(Clone, Debug, PartialEq)]
pub struct NonServingGroup {
    /// The existing pods of the group.
    pub members: Members,
    /// See [`cannot_serve`].
    pub cannot_serve: bool,
}

impl NonServingGroup {
    /// Returns `None` if the group of `leader` is ready, holds no room or is leaving.
    pub fn of(leader: &Arc<Pod>, lws: &Lws, cache: &Cache) -> Option<Self> {
        let (members, view) = (cache.members(leader), cache.group_view(leader));
        let ignored = IgnoredContainers::of(lws.spec.failure_policy.as_ref());
        // A pod with a mistyped selector has no node, but counts against a quota.
        // Test: `group_without_a_node_is_idle_only_while_its_quota_is_wanted`.
        let holds_capacity = members.pods().any(Pod::is_bound)
            || (leader.is_unschedulable() && cache.peers_of(lws).any(Lws::exceeds_quota));
        if !view.is_active()
            || !holds_capacity
            || view.are_all_pods_ready(&members.workers, &ignored)
        {
            return None;
        }
        Some(Self {
            cannot_serve: cannot_serve(&members, lws, cache),
            members,
        })
    }

    /// Returns the group of `leader` if it cannot serve. A ready group cannot either while its
    /// revision [is set aside](super::has_unusable_role).
    pub fn reclaimable(
        leader: &Arc<Pod>,
        lws: &Lws,
        has_unusable_role: bool,
        cache: &Cache,
    ) -> Option<Self> {
        let members = cache.members(leader);
        // The only pod with a node can be a worker.
        // Test: `spare_keeps_the_nodes_that_a_new_revision_has_yielded`.
        if has_unusable_role && members.pods().any(Pod::is_bound) {
            return Some(Self {
                members,
                cannot_serve: true,
            });
        }
        Self::of(leader, lws, cache).filter(|group| group.cannot_serve)
    }

    /// Iterates over the idle groups of `lws`. It visits every pod.
    pub fn all<'a>(lws: &'a Lws, cache: &'a Cache) -> impl Iterator<Item = Self> + 'a {
        cache
            .leaders_of(lws.key())
            .filter(move |leader| cache.is_member(lws, leader))
            .filter_map(move |leader| Self::of(leader, lws, cache))
    }

    /// Returns whether the group has some of the `wanted` room.
    pub fn occupies(&self, wanted: &CapacityDemand) -> bool {
        wanted.quota || self.members.pods().any(|pod| wanted.has_node_of(pod))
    }
}

/// The room that some groups of one template are waiting for.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CapacityDemand {
    /// The pools of their unschedulable pods.
    pools: Vec<Pool>,
    /// A ResourceQuota rejects a pod, so every pod of the namespace has some of the room.
    // Test: `every_idle_group_occupies_room_while_a_quota_is_exceeded`.
    quota: bool,
}

impl CapacityDemand {
    /// Returns the room for the `shortages` of groups of `lws` that have this `template`.
    pub fn new(
        shortages: &[&Shortage],
        template: &LeaderWorkerTemplate,
        lws: &Lws,
        cache: &Cache,
    ) -> Self {
        // No other group's node helps a pod whose volume keeps it from nodes that have room. Test:
        // `pod_that_its_volume_holds_back_wants_no_room`.
        let unschedulable = shortages
            .iter()
            .filter(|shortage| !shortage.lacks(Lack::Volumes))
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
            pools,
            quota: lws.exceeds_quota(),
        }
    }

    /// Returns whether `pod` is on one of the wanted nodes.
    pub fn has_node_of(&self, pod: &Pod) -> bool {
        self.pools.iter().any(|pool| pool.contains(&pod.node))
    }

    /// Returns whether both want nodes of pools that [compete](Pool::competes_with).
    pub fn competes_with(&self, other: &Self) -> bool {
        let competes = |pool: &Pool| other.pools.iter().any(|it| pool.competes_with(it));
        self.pools.iter().any(competes)
    }
}
