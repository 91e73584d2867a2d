//! Counts the ready groups of a child LeaderWorkerSet from its cached pods.
//!
//! The child's status is not enough for a rollout, because it includes groups that a scale-down is
//! about to remove. A ready group that will remain is *committed*, and only committed groups
//! justify draining others.
//!
//! See `docs/design/disaggregatedset.md#terms` for *child*, *sub-role* and related terms.

mod workload;

use std::sync::Arc;

use jiff::Timestamp;
use lws_api::leaderworkerset::GroupIdentity;
use lws_api::names::ds_label;

use self::workload::Workload;
use crate::cache::Cache;
use crate::model::availability::available_at;
use crate::model::{GroupView, Lws, Phase, Pod};
use crate::status::conditions::{QUOTA_EXCEEDED, find_true};

/// One group of a child, with its pods.
#[derive(Clone, Debug, PartialEq)]
pub struct ChildGroup {
    /// The leader pod.
    pub leader: Arc<Pod>,
    /// The workers that the group [owns](GroupView::owns_worker), ordered by name.
    pub workers: Vec<Arc<Pod>>,
    /// Position of a group with Ordinal identity, from the leader's name.
    pub ordinal: Option<u32>,
    /// See [`GroupView::are_all_pods_ready`].
    pub is_ready: bool,
    /// The group is [stable](GroupView::is_stable), and no scale-down is about to remove it.
    pub will_remain: bool,
}

impl ChildGroup {
    /// Lists the leader and the workers.
    pub fn pods(&self) -> impl Iterator<Item = &Arc<Pod>> {
        std::iter::once(&self.leader).chain(&self.workers)
    }

    /// Returns the time from which the existing pods have been ready for `min_ready_seconds`. Use
    /// [`Self::is_available`] to also require that no pod is missing.
    pub fn available_at(&self, min_ready_seconds: Option<i32>) -> Option<Timestamp> {
        available_at(self.pods().map(Arc::as_ref), min_ready_seconds)
    }

    /// Checks whether the group has been ready for `min_ready_seconds`.
    pub fn is_available(&self, min_ready_seconds: Option<i32>, now: Timestamp) -> bool {
        self.is_ready
            && (min_ready_seconds.is_none()
                || self
                    .available_at(min_ready_seconds)
                    .is_some_and(|time| time <= now))
    }

    /// Returns whether the group is [active](GroupView::is_active).
    pub fn is_active(&self) -> bool {
        self.view().is_active()
    }

    /// Checks whether all pods have the same sub-role label, or all have none.
    pub fn has_consistent_labels(&self) -> bool {
        let label = self.leader.meta.label(ds_label::SUBROLE);
        self.pods()
            .all(|pod| pod.meta.label(ds_label::SUBROLE) == label)
    }

    /// Returns the sub-role label if all pods agree on it.
    pub fn sub_role(&self) -> Option<&str> {
        let label = self.leader.meta.label(ds_label::SUBROLE);
        (!label.is_empty() && self.has_consistent_labels()).then_some(label)
    }

    fn view(&self) -> GroupView<'_> {
        GroupView::of_leader(&self.leader)
    }
}

/// The observed groups of one child.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Observation {
    /// The groups, by leader name.
    pub groups: Vec<ChildGroup>,
    /// The leader StatefulSet or Deployment has observed the child's `spec.replicas`.
    pub is_observed: bool,
    /// The child's `spec.replicas`.
    pub replicas: u32,
    /// The cache shows fewer ready groups than the child's status guarantees.
    pub is_stale: bool,
    /// The earliest time at which a pod became unschedulable or was rejected by a quota.
    pub unschedulable_since: Option<Timestamp>,
}

impl Observation {
    /// Counts the ready groups, including terminating ones.
    pub fn ready(&self) -> u32 {
        count(self.groups.iter().filter(|group| group.is_ready))
    }

    /// Counts the ready groups that will remain. Returns 0 until the leader StatefulSet or
    /// Deployment has observed the replica count, because its controller may still act on an
    /// earlier one.
    pub fn committed(&self) -> u32 {
        self.committed_where(|_| true)
    }

    /// Counts the [committed](Self::committed) groups that satisfy `predicate`.
    pub fn committed_where(&self, predicate: impl Fn(&ChildGroup) -> bool) -> u32 {
        if !self.is_observed {
            return 0;
        }
        let stays = |group: &&ChildGroup| group.is_ready && group.will_remain && predicate(group);
        count(self.groups.iter().filter(stays)).min(self.replicas)
    }

    /// Counts the replicas that are missing, unready or terminating. Surge groups of a rollout
    /// within the child do not make up for them.
    pub fn unready(&self) -> u32 {
        let is_desired =
            |group: &ChildGroup| group.ordinal.is_none_or(|index| index < self.replicas);
        let serves = |group: &&ChildGroup| {
            group.is_ready && is_desired(group) && !group.view().is_losing_pods(&group.workers)
        };
        let serving = count(self.groups.iter().filter(serves));
        self.replicas.saturating_sub(serving)
    }

    /// Counts the unready groups that a scale-down removes before it reaches a ready one.
    ///
    /// A StatefulSet removes the highest ordinals first, and a ReplicaSet its unready leaders.
    pub fn unready_tail(&self, identity: GroupIdentity) -> u32 {
        if !self.is_observed {
            return 0;
        }
        let groups = self.groups.iter();
        let kept = match identity {
            GroupIdentity::Ordinal => {
                let ready = groups
                    .filter(|group| group.is_ready)
                    .filter_map(|group| group.ordinal);
                ready
                    .filter(|ordinal| *ordinal < self.replicas)
                    .max()
                    .map_or(0, |highest| highest + 1)
            }
            GroupIdentity::Hash => count(groups.filter(|group| group.view().has_ready_leader())),
        };
        self.replicas.saturating_sub(kept)
    }

    /// Checks that every pod exists and waits for a node. A pod that is missing from the cache may
    /// already be bound to one.
    pub fn is_unscheduled(&self) -> bool {
        let waits = |pod: &Arc<Pod>| {
            pod.node.is_empty() && !pod.meta.is_terminating() && !pod.is_terminal()
        };
        count(self.groups.iter()) == self.replicas
            && self.groups.iter().all(|group| {
                group.view().has_all_workers(&group.workers) && group.pods().all(waits)
            })
    }
}

fn count<T>(items: impl Iterator<Item = T>) -> u32 {
    u32::try_from(items.count()).unwrap_or(u32::MAX)
}

/// Reads the groups of `child` from the cache, following owner UIDs.
///
/// # Errors
/// Fails if a leader pod has no valid size annotation.
pub fn observe(child: &Lws, cache: &Cache) -> Result<Observation, String> {
    let replicas = u32::try_from(child.spec.replicas()).unwrap_or_default();
    let Some(workload) = Workload::find(child, cache) else {
        return Ok(Observation {
            replicas,
            is_stale: min_ready_from_status(child) > 0,
            ..Observation::default()
        });
    };
    let mut groups: Vec<ChildGroup> = cache
        .leaders_of(child.key())
        .filter(|leader| workload.controls(leader))
        .map(|leader| group(leader, child, cache))
        .collect::<Result<_, _>>()?;
    workload.mark_leaving(&mut groups, replicas);
    let waiting = groups
        .iter()
        .flat_map(ChildGroup::pods)
        .filter_map(|pod| unschedulable_since(pod));
    let is_observed = !child.meta.is_terminating()
        && child.status.observed_generation >= child.meta.generation
        && workload.has_observed_replicas(replicas);
    let mut observation = Observation {
        is_observed,
        unschedulable_since: waiting.chain(exceeds_quota_since(child)).min(),
        groups,
        replicas,
        is_stale: false,
    };
    observation.is_stale = observation.ready() < min_ready_from_status(child);
    Ok(observation)
}

/// Returns the ready groups that the child's status guarantees after any pending scale-down.
///
/// This detects a stalled pod or StatefulSet watch. It would make a healthy revision look unready,
/// and an unready revision is drained immediately.
fn min_ready_from_status(child: &Lws) -> u32 {
    let status = &child.status;
    let desired = child.spec.replicas();
    let leaving = status.replicas.saturating_sub(desired).max(0);
    let ready = status.ready_replicas.saturating_sub(leaving).min(desired);
    u32::try_from(ready).unwrap_or_default()
}

fn group(leader: &Arc<Pod>, child: &Lws, cache: &Cache) -> Result<ChildGroup, String> {
    let key = leader.key();
    if leader.group_size().is_none_or(|size| size == 0) {
        return Err(format!("leader pod {key} has no valid size annotation"));
    }
    let view = cache.group_view(leader);
    let workers = cache.workers_of(view);
    Ok(ChildGroup {
        leader: leader.clone(),
        ordinal: ordinal(&key.name, &child.key().name),
        is_ready: view.are_all_pods_ready(&workers),
        will_remain: view.is_stable(&workers),
        workers,
    })
}

/// Parses the ordinal from `<lws>-<ordinal>`.
fn ordinal(pod: &str, lws: &str) -> Option<u32> {
    pod.strip_prefix(lws)?.strip_prefix('-')?.parse().ok()
}

/// Returns the time since which a ResourceQuota has rejected pods of `child`. Such pods are never
/// created, so the scheduler cannot report them as unschedulable.
fn exceeds_quota_since(child: &Lws) -> Option<Timestamp> {
    find_true(&child.status.conditions, QUOTA_EXCEEDED).map(|quota| quota.last_transition_time.0)
}

fn unschedulable_since(pod: &Pod) -> Option<Timestamp> {
    pod.unschedulable_since
        .filter(|_| pod.phase == Phase::Pending && !pod.meta.is_terminating())
}

#[cfg(test)]
mod tests;
