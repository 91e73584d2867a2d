//! Decides which groups are serving, and protects the last serving slice of a DisaggregatedSet from
//! eviction. A PodDisruptionBudget cannot protect a slice, because it covers only one role.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use lws_api::names::ds_label;
use lws_cache::{Cache, RoleScope};
use lws_model::numbers::{count, unsigned};
use lws_model::serving::scarcest_role;
use lws_model::{Group, Lws, Phase, Pod, Timers, recovery, state};

use crate::disruption::budget_spec;

/// A `disruptionPolicy`, resolved for the groups of one LeaderWorkerSet or role.
struct Limit {
    desired: u32,
    min_available: u32,
}

impl Limit {
    /// Resolves the `disruptionPolicy` of `lws` or of its role. Returns `None` if it is missing or
    /// malformed.
    // Test: `limit_of_a_role_follows_its_current_policy_and_desired_groups`.
    fn of(lws: &Lws, cache: &Cache) -> Option<Self> {
        let RoleScope { role, mut sets } = RoleScope::of(lws, cache);
        // Skip terminating LeaderWorkerSets, as the PodDisruptionBudget does.
        sets.retain(|set| !set.meta.is_terminating());
        let mut policy = lws.spec.disruption_policy.as_ref();
        let mut desired = None;
        if let Some((ds, role)) = role {
            policy = ds.disruption_policy_of(lws);
            // Prefer the role's desired replicas in the DisaggregatedSet's status. During a
            // rollout, the replicas of its LeaderWorkerSets do not add up to that number.
            let mut statuses = ds.status.role_statuses.iter();
            desired = statuses
                .find(|status| status.total.name == role)
                .and_then(|status| status.total.desired_replicas);
        }
        let replicas = sets.iter().map(|set| set.spec.replicas());
        let desired = unsigned(desired.unwrap_or_else(|| replicas.fold(0, i32::saturating_add)));
        Some(Self {
            min_available: budget_spec::min_available(policy?, desired)?,
            desired,
        })
    }
}

/// Returns whether a group is serving, and its `disruptionPolicy` can ever allow an eviction.
// Test: `group_is_deleted_without_a_policy_or_if_its_budget_can_never_open`.
pub fn is_evictable(lws: &Lws, leader: &Pod, cache: &Cache) -> bool {
    lws.spec.disruption_policy.is_some()
        && cache.is_serving(lws, leader)
        && max_unavailable(lws, cache) > 0
}

/// Returns how many groups the `disruptionPolicy` allows to be evicted at a time.
pub(super) fn max_unavailable(lws: &Lws, cache: &Cache) -> u32 {
    Limit::of(lws, cache).map_or(0, |limit| limit.desired.saturating_sub(limit.min_available))
}

/// Returns until when a group that has just become unready is still protected from eviction,
/// because it may only be busy. Returns `None` if the group is serving, has failed, or has a pod
/// that is not running.
// Test: `unready_group_that_will_not_recover_is_evicted_at_once`.
pub(super) fn newly_unready_until(lws: &Lws, group: &Group, cache: &Cache) -> Option<Timestamp> {
    let deadline = recovery::eviction_deadline(lws, group)?;
    let is_running = |pod: &Pod| {
        pod.phase == Phase::Running
            && !pod.meta.is_terminating()
            && cache.lost_node_of(pod).is_none()
    };
    if cache.is_serving(lws, &group.leader)
        || group.leader.has_failed_group()
        || has_replaced_worker(group)
        || group.lacks_pods()
        || !group.pods().all(is_running)
    {
        return None;
    }
    Some(deadline)
}

/// Returns whether fewer groups serve than the `disruptionPolicy` of `lws` or its role requires.
pub(super) fn is_below_minimum(lws: &Lws, cache: &Cache) -> bool {
    let sets = RoleScope::of(lws, cache).sets.into_iter();
    let live = sets.filter(|set| !set.meta.is_terminating());
    let serving = count(live.flat_map(|set| serving_groups(set, cache)));
    Limit::of(lws, cache).is_some_and(|limit| serving < limit.min_available)
}

/// Returns whether a pod of the group is on a cordoned or deleted node.
pub(super) fn is_drained(group: &Group, cache: &Cache) -> bool {
    group.pods().any(|pod| cache.is_on_drained_node(pod))
}

/// Returns whether a worker was replaced while the controller was not running. Such a group may be
/// ready, but is unlikely to work, so the group controller evicts it.
// Test: `group_with_a_replaced_worker_does_not_wait`.
pub(super) fn has_replaced_worker(group: &Group) -> bool {
    let workers: Vec<&Pod> = group.workers.iter().map(Arc::as_ref).collect();
    state::WorkerRecord::read(&group.leader.meta)
        .is_some_and(|record| record.count == workers.len() && !record.matches(&workers))
}

/// Returns the leaders of the serving groups of `lws`.
pub(super) fn serving_groups<'a>(
    lws: &'a Lws,
    cache: &'a Cache,
) -> impl Iterator<Item = &'a Arc<Pod>> {
    let leaders = cache.leaders_of(lws.key());
    leaders.filter(move |leader| cache.is_serving(lws, leader))
}

/// Whether a group, or several groups together, are serving. Ordered from worst to best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ServingState {
    No,
    /// The group has just become unready. Until this time, it is still protected from eviction, but
    /// lws does not rely on it to serve while another group is evicted.
    Until(Timestamp),
    Yes,
}

impl ServingState {
    fn of(lws: &Lws, leader: &Arc<Pod>, cache: &Cache) -> Self {
        if cache.is_serving(lws, leader) {
            return Self::Yes;
        }
        newly_unready_until(lws, &cache.group(leader), cache).map_or(Self::No, Self::Until)
    }

    /// Returns whether `lws` has at least `groups` serving groups.
    pub fn of_at_least(groups: i32, lws: &Lws, cache: &Cache) -> Self {
        let Ok(rank) = usize::try_from(groups.saturating_sub(1)) else {
            return Self::Yes;
        };
        if serving_groups(lws, cache).nth(rank).is_some() {
            return Self::Yes;
        }
        let leaders = cache.leaders_of(lws.key());
        let mut states: Vec<Self> = leaders.map(|it| Self::of(lws, it, cache)).collect();
        states.sort_unstable();
        states.into_iter().nth_back(rank).unwrap_or(Self::No)
    }

    /// Returns whether a DisaggregatedSet revision serves: each of its required `roles` has a
    /// serving group.
    pub fn of_revision(roles: &[&Lws], cache: &Cache) -> Self {
        let states = roles
            .iter()
            .map(|role| (role.full_size() > 0, Self::of_at_least(1, role, cache)));
        scarcest_role(states).unwrap_or(Self::No)
    }

    /// Returns whether the groups are serving, or became unready so recently that they are still
    /// protected at `now`.
    pub fn counts_at(self, timers: &Timers) -> bool {
        match self {
            Self::No => false,
            Self::Until(deadline) => timers.is_before(deadline),
            Self::Yes => true,
        }
    }
}

/// How the eviction of a group would affect the serving slices of its DisaggregatedSet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SliceLoss {
    /// The eviction may proceed: the set keeps serving, the policy allows all groups to be evicted,
    /// or delaying the eviction would not prevent an outage.
    Acceptable,
    /// The serving slice with the highest index would stop, while a slice with a lower index still
    /// serves.
    Highest,
    /// The last serving slice would stop, while another slice is recovering.
    Last,
}

impl SliceLoss {
    /// Returns the effect of evicting the group of `leader`.
    // Test: `last_slice_that_serves_is_kept_while_another_is_on_its_way_back`.
    pub fn of(lws: &Lws, leader: &Arc<Pod>, cache: &Cache, timers: &Timers) -> Self {
        let mut slices: BTreeMap<_, Vec<&Lws>> = BTreeMap::new();
        for child in cache.peers_of(lws) {
            // Include a role that a rollout has scaled to 0 or has yet to start, because the other
            // roles cannot serve without it.
            // Test: `last_slice_that_serves_is_kept_while_another_is_on_its_way_back`.
            if child.full_size() > 0 && !child.meta.is_terminating() {
                slices
                    .entry(slice_and_revision(child))
                    .or_default()
                    .push(child);
            }
        }
        let own = slice_and_revision(lws);
        let own_roles = slices.remove(&own).unwrap_or_default();
        if !ServingState::of(lws, leader, cache).counts_at(timers)
            || serving_groups(lws, cache).any(|other| other.meta.uid != leader.meta.uid)
            || !ServingState::of_revision(&own_roles, cache).counts_at(timers)
            || Limit::of(lws, cache).is_some_and(|limit| limit.min_available == 0)
        {
            return Self::Acceptable;
        }
        let will_return = |role: &&Lws| {
            let exhausted = cache
                .leaders_of(role.key())
                .filter(|leader| leader.is_exhausted());
            role.status.record.has_been_available()
                && unsigned(role.spec.replicas()) > count(exhausted)
        };
        match slices
            .iter()
            .rfind(|(_, roles)| ServingState::of_revision(roles, cache) == ServingState::Yes)
        {
            Some((other, _)) if *other < own => Self::Highest,
            None if slices.values().any(|roles| roles.iter().all(will_return)) => Self::Last,
            Some(_) | None => Self::Acceptable,
        }
    }
}

fn slice_and_revision(child: &Lws) -> [&str; 2] {
    [ds_label::SLICE, ds_label::REVISION].map(|key| child.meta.label(key))
}
