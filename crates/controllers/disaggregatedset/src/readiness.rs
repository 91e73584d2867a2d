//! Counts the ready groups of a child LeaderWorkerSet from its cached pods.
//!
//! A rollout cannot use the child's status, because that includes groups that a scale-down is about
//! to remove. It relies only on ready groups that will remain, called
//! [committed](Observation::committed) groups.

mod group;
mod workload;

use std::collections::BTreeSet;
use std::sync::Arc;

use jiff::Timestamp;
use lws_api::leaderworkerset::GroupIdentity;
use lws_cache::Cache;
use lws_model::numbers::{count, unsigned};
use lws_model::{Health, Lws, Placement, Pod};
use lws_policies::capacity::{
    CapacityDemand, Pool, Shortages, UnscheduledRole, cannot_serve, is_down, selects_no_node,
};

pub use self::group::ChildGroup;
use self::workload::ChildWorkload;
use super::planner::LeaderOnlyReadyGroups;

/// The groups of one child LeaderWorkerSet, as read from its cached pods.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Observation {
    /// The groups, by leader name.
    pub groups: Vec<ChildGroup>,
    /// Whether the leader StatefulSet or Deployment has observed the child's `spec.replicas`.
    pub is_observed: bool,
    /// The child's `spec.replicas`.
    pub replicas: u32,
    /// The number of surge groups that the child has added to replace groups before they are
    /// evicted.
    pub eviction_surge: u32,
    /// Whether the pod cache is stale: it shows fewer ready groups than the child's status
    /// guarantees.
    pub is_stale: bool,
    /// The earliest time at which a pod became unschedulable or was rejected by a quota.
    pub unschedulable_since: Option<Timestamp>,
    /// Whether no group is scheduled, and at least one lacks capacity or waits in a queue.
    pub is_unscheduled_role: bool,
    /// The nodes that the child's pods can use. Computed only while some child of the set lacks
    /// capacity or is queued.
    pub pool: Pool,
    /// Whether groups lack capacity, and [a template selects no node](selects_no_node).
    pub selects_no_node: bool,
    /// The nodes and quota that the child's pending groups could use.
    pub demand: CapacityDemand,
    /// Whether the child has never been available and all its groups [cannot serve](cannot_serve),
    /// for example because an image is missing. A rollout may scale such an old child down, so one
    /// failed image pull must not set this for a child that has served.
    pub cannot_serve: bool,
    /// Whether the capacity controller [acts on the child](Cache::reclaims_capacity).
    pub reclaims_capacity: bool,
    /// Whether the child is failing, and no copy of the model serves.
    pub is_down: bool,
    /// When the last terminating pod will count as [stuck](Cache::stuck_at), if it has not exited
    /// by then.
    pub terminating_until: Option<Timestamp>,
}

impl Observation {
    /// Counts the ready groups, including terminating ones.
    pub fn ready(&self) -> u32 {
        count(self.groups.iter().filter(|group| group.is_ready))
    }

    /// Counts the ready groups that no pending scale-down or deletion can remove. Returns 0 until
    /// the leader StatefulSet or Deployment has observed `spec.replicas`, because it may still act
    /// on an earlier value.
    ///
    /// For example, an Ordinal child was scaled from 4 to 3, group 1 is unready, and the pods of
    /// group 3 still run. 3 groups are ready, but only groups 0 and 2 count.
    pub fn committed(&self, awaits_min_ready: impl Fn(&ChildGroup) -> bool) -> u32 {
        if !self.is_observed {
            return 0;
        }
        let stays = |it: &&ChildGroup| it.is_ready && it.will_remain && !awaits_min_ready(it);
        count(self.groups.iter().filter(stays)).min(self.replicas)
    }

    /// Counts the desired groups that are missing, unready or terminating. A ready group beyond
    /// `spec.replicas` does not make up for one of them.
    pub fn unready(&self) -> u32 {
        self.replicas
            .saturating_sub(self.count_desired(Health::Serving))
    }

    fn count_desired(&self, health: Health) -> u32 {
        let groups = self.groups.iter();
        count(groups.filter(|it| it.ordinal < Some(self.replicas) && it.health() == health))
    }

    /// Counts the unready groups that a scale-down removes before any ready one, and so at no cost
    /// in availability.
    ///
    /// A StatefulSet removes its highest ordinals first, and a ReplicaSet its unready leaders. For
    /// example, only groups 0 and 2 of 4 have ready pods. The result is 1 with Ordinal identity,
    /// and 2 with Hash identity.
    pub fn unready_tail(&self, identity: GroupIdentity) -> u32 {
        self.tail(identity, |group| group.is_ready)
    }

    /// Returns the lowest index without a ready group. Returns `None` with Hash identity, whose
    /// scale-down removes the unready groups first.
    pub fn first_unready_index(&self, identity: GroupIdentity) -> Option<u64> {
        if identity == GroupIdentity::Hash {
            return None;
        }
        let ready = self.groups.iter().filter(|group| group.is_ready);
        let ready: BTreeSet<u32> = ready.filter_map(|group| group.ordinal).collect();
        (0..self.replicas)
            .find(|it| !ready.contains(it))
            .map(u64::from)
    }

    /// Counts the groups that have a Ready leader but are not fully ready. Omits those that a
    /// scale-down is about to remove.
    pub fn leader_only_ready(&self, identity: GroupIdentity) -> LeaderOnlyReadyGroups {
        let has_ready_leader = |group: &ChildGroup| group.view().is_ready_in_deployment();
        LeaderOnlyReadyGroups {
            count: self
                .count_desired(Health::LeaderOnlyReady)
                .min(self.unready())
                .into(),
            tail: self.tail(identity, has_ready_leader).into(),
        }
    }

    /// Counts the groups that a scale-down removes before it reaches a group for which `is_kept` is
    /// true.
    fn tail(&self, identity: GroupIdentity, is_kept: impl Fn(&ChildGroup) -> bool) -> u32 {
        if !self.is_observed {
            return 0;
        }
        let kept = match identity {
            GroupIdentity::Ordinal => self
                .groups
                .iter()
                .filter(|group| is_kept(group))
                .filter_map(|group| group.ordinal)
                // Also consider surge groups, which replace groups that are being evicted. Scaling
                // away an evicted group removes its replacement too, which may be serving.
                .filter(|ordinal| *ordinal < self.replicas.saturating_add(self.eviction_surge))
                .max()
                .map_or(0, |highest| highest + 1),
            GroupIdentity::Hash => count(self.groups.iter().filter(|group| group.leader.ready)),
        };
        self.replicas.saturating_sub(kept)
    }

    /// Checks that no pod is bound to a node: each group has a scheduling gate, or all its pods
    /// exist without a node. Returns false if a pod is missing from the cache, because it may
    /// already be bound.
    pub fn is_unscheduled(&self) -> bool {
        let waits =
            |pod: &Pod| pod.node.is_empty() && !pod.meta.is_terminating() && !pod.is_terminal();
        count(self.groups.iter()) == self.replicas
            && self.groups.iter().all(|group| {
                group.placement == Placement::Gated
                    || (group.view().has_all_workers(&group.workers) && group.pods().all(waits))
            })
    }
}

/// Reads the groups of `child` from the cache, following owner UIDs.
///
/// # Errors
/// Fails if a leader pod has no valid size annotation.
pub fn observe(child: &Lws, cache: &Cache) -> Result<Observation, String> {
    let replicas = unsigned(child.spec.replicas());
    let Some(workload) = ChildWorkload::find(child, cache) else {
        return Ok(Observation {
            replicas,
            is_stale: min_ready_from_status(child) > 0,
            ..Observation::default()
        });
    };
    let mut groups: Vec<ChildGroup> = cache
        .leaders_of(child.key())
        .filter(|leader| workload.controls(leader))
        .map(|leader| read_group(leader, child, cache))
        .collect::<Result<_, _>>()?;
    workload.mark_leaving(&mut groups, replicas);
    let is_queued = |set| {
        cache
            .blocked_pods(set)
            .iter()
            .any(|pod| pod.has_foreign_gate())
    };
    let is_scarce = cache
        .peers_of(child)
        .any(|set| cache.may_lack_capacity(set) || is_queued(set));
    let is_not_serving = |group: &ChildGroup| !group.is_ready && cannot_serve(group, child, cache);
    let is_observed = !child.meta.is_terminating()
        && child.status.observed_generation >= child.meta.generation
        && workload.has_observed_replicas(replicas);
    let shortages = Shortages::observe(child, cache);
    let mut observation = Observation {
        is_observed,
        unschedulable_since: shortages.since(),
        is_unscheduled_role: UnscheduledRole::of(child, cache).is_some(),
        cannot_serve: !child.was_role_ever_available()
            && !groups.is_empty()
            && groups.iter().all(is_not_serving),
        reclaims_capacity: cache.reclaims_capacity(child),
        is_down: !child.status.failing_revisions.is_empty() && is_down(child, cache),
        terminating_until: cache
            .terminating_pods(child)
            .iter()
            .filter_map(|pod| cache.stuck_at(pod))
            .max(),
        groups,
        replicas,
        eviction_surge: workload.eviction_surge(),
        ..Observation::default()
    };
    if is_scarce {
        observation.pool = Pool::of(child, cache);
        let waiting = Vec::from_iter(&shortages.groups);
        observation.selects_no_node = !waiting.is_empty() && selects_no_node(child, cache);
        observation.demand = CapacityDemand::new(&waiting, &child.spec, child, cache);
    }
    observation.is_stale = observation.ready() < min_ready_from_status(child);
    Ok(observation)
}

/// Returns the minimum number of ready groups that the child's status implies, after any pending
/// scale-down.
///
/// If the cache shows fewer, a pod or StatefulSet watch has stalled. Trusting that cache would make
/// a ready revision look unready, and a rollout would remove it at once.
///
/// For example, the status has 5 groups of which 4 are ready, and `spec.replicas` is 3. Both
/// removed groups may be ready ones, so the result is 2.
fn min_ready_from_status(child: &Lws) -> u32 {
    let status = &child.status;
    let desired = child.spec.replicas();
    let leaving = status.replicas.saturating_sub(desired).max(0);
    unsigned(status.ready_replicas.saturating_sub(leaving).min(desired))
}

fn read_group(leader: &Arc<Pod>, child: &Lws, cache: &Cache) -> Result<ChildGroup, String> {
    let key = leader.key();
    if leader.group_size().is_none_or(|size| size == 0) {
        return Err(format!("leader pod {key} has no valid size annotation"));
    }
    let group = cache.group(leader);
    let view = cache.group_view(leader);
    Ok(ChildGroup {
        ordinal: ordinal(&key.name, &child.key().name),
        placement: group.placement(child),
        is_partially_scheduled: group.is_partially_scheduled(child),
        is_loading: group.is_loading(child),
        will_remain: view.health_with(&group.workers, true).is_serving() && view.is_observed(),
        group,
    })
}

/// Parses the ordinal from `<lws>-<ordinal>`.
fn ordinal(pod: &str, lws: &str) -> Option<u32> {
    pod.strip_prefix(lws)?.strip_prefix('-')?.parse().ok()
}

#[cfg(test)]
mod tests;
