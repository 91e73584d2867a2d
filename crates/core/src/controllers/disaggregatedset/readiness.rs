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
use lws_api::names::{annotation, ds_label};

use self::workload::Workload;
use crate::cache::Cache;
use crate::model::availability::available_at;
use crate::model::{Lws, Phase, Pod, StatefulSet};
use crate::status::conditions::{QUOTA_EXCEEDED, find_true};

/// One group of a child.
#[derive(Clone, Debug, PartialEq)]
pub struct ChildGroup {
    /// The leader pod.
    pub leader: Arc<Pod>,
    /// The pods of the worker StatefulSet.
    pub workers: Vec<Arc<Pod>>,
    /// Position of a group with Ordinal identity, from the leader's name.
    pub ordinal: Option<u32>,
    /// All pods exist and are Running and Ready.
    pub is_ready: bool,
    /// The group is not terminating, is not about to be removed by a scale-down and has not
    /// exhausted its restart budget, and the status of its worker StatefulSet is current.
    pub will_remain: bool,
}

impl ChildGroup {
    /// Lists the leader and the workers.
    pub fn pods(&self) -> impl Iterator<Item = &Arc<Pod>> {
        std::iter::once(&self.leader).chain(&self.workers)
    }

    /// Returns the time from which all pods have been ready for `min_ready_seconds`.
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

    /// Returns whether the leader is neither terminating nor finished.
    pub fn is_active(&self) -> bool {
        !self.leader.meta.is_terminating() && !self.leader.is_terminal()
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
        let is_terminating = |pod: &Arc<Pod>| pod.meta.is_terminating() || pod.is_exhausted();
        let serves = |group: &&ChildGroup| {
            group.is_ready && is_desired(group) && !group.pods().any(is_terminating)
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
            GroupIdentity::Hash => count(groups.filter(|group| group.leader.ready)),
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
                group.leader.group_size() == Some(count(group.pods())) && group.pods().all(waits)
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

fn has_observed(sts: &StatefulSet) -> bool {
    sts.status.observed_generation >= sts.meta.generation
}

fn group(leader: &Arc<Pod>, child: &Lws, cache: &Cache) -> Result<ChildGroup, String> {
    let size: u32 = leader
        .meta
        .annotation(annotation::SIZE)
        .parse()
        .ok()
        .filter(|size| *size > 0)
        .ok_or_else(|| format!("leader pod {} has no valid size annotation", leader.key()))?;
    let key = leader.key();
    let worker_sts = cache.worker_sts_of(leader);
    let workers: Vec<Arc<Pod>> = worker_sts
        .into_iter()
        .flat_map(|sts| cache.pods_named_after(sts.key()))
        .filter_map(|(ordinal, pod)| (1..size).contains(&ordinal).then_some(pod))
        .filter(|pod| worker_sts.is_some_and(|sts| pod.meta.is_controlled_by(&sts.meta.uid)))
        .cloned()
        .collect();
    let has_workers = size > 1;
    let sts_satisfies = |predicate: &dyn Fn(&StatefulSet) -> bool| {
        !has_workers || worker_sts.is_some_and(|sts| predicate(sts))
    };
    let is_complete = 1 + count(workers.iter()) == size;
    let all = |predicate: &dyn Fn(&Pod) -> bool| {
        predicate(leader) && workers.iter().all(|pod| predicate(pod))
    };
    let is_ready = is_complete
        && sts_satisfies(&|sts| {
            u32::try_from(sts.replicas) == Ok(size - 1) && sts.has_one_revision()
        })
        && all(&Pod::is_running_and_ready);
    let will_remain = all(&|pod| !pod.meta.is_terminating())
        && sts_satisfies(&|sts| !sts.meta.is_terminating() && has_observed(sts))
        && leader.meta.annotation(annotation::RESTART_BUDGET_EXHAUSTED) != "true";
    Ok(ChildGroup {
        leader: leader.clone(),
        workers,
        ordinal: ordinal(&key.name, &child.key().name),
        is_ready,
        will_remain,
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
