//! Shares the disruptions that a `disruptionPolicy` allows between evictions and the recreation of
//! groups that look whole. The eviction webhook and the group controller both decide from it.

use lws_api::names::label;

use crate::cache::{Cache, RoleScope};
use crate::model::membership::worker_ordinal_of;
use crate::model::state::WorkerRecord;
use crate::model::{GroupView, IgnoredContainers, Lws, ObjectKey, Pod};
use crate::plan::RecordedFailure;
use crate::resources::disruption_budget;

/// The *queued* groups of one budget: those that are whole, but have to be recreated because a
/// worker was replaced while no controller was running.
#[derive(Clone, Debug, PartialEq)]
pub struct RecreationQueue {
    /// Their leaders, sorted, so that concurrent reconciles agree on the order.
    queued: Vec<ObjectKey>,
    /// The number of whole groups, including the queued ones.
    whole: usize,
    /// The number of groups that the set or role should have.
    desired: usize,
    /// The number of groups that must stay whole.
    min_available: usize,
    /// Whether the controller is recreating a group for a lost worker. That bypasses the Eviction
    /// API, so the status of the budget may still count the group.
    is_recreating: bool,
}

impl RecreationQueue {
    /// Returns the queue if the group of `leader` is in it. Only then are other groups read.
    pub(crate) fn containing(lws: &Lws, leader: &Pod, cache: &Cache) -> Option<Self> {
        if lws.spec.disruption_policy.is_none()
            || !has_lost_worker(lws, leader, cache)
            || !is_whole(lws, leader, cache)
        {
            return None;
        }
        Self::observe(lws, cache)
    }

    /// Returns whether the policy can spare the group of `leader` and all that precede it.
    ///
    /// If it can never spare one, the groups go one at a time, so that the queue ends.
    pub(crate) fn admits(&self, leader: &Pod) -> bool {
        let ahead = self.queued.partition_point(|key| key < leader.key());
        ahead < self.whole.saturating_sub(self.min_available)
            || (ahead == 0 && self.whole >= self.desired)
    }

    /// Returns whether an eviction from the group of `leader` could take a disruption that a
    /// recreation takes too. Recreations go first, and never wait for an eviction that is refused.
    pub(super) fn holds_eviction(lws: &Lws, leader: &Pod, cache: &Cache) -> bool {
        is_whole(lws, leader, cache)
            && Self::observe(lws, cache).is_some_and(|queue| {
                !queue.queued.is_empty()
                    || (queue.is_recreating && queue.whole <= queue.min_available)
            })
    }

    /// Reads all groups that share the budget of `lws`. Returns `None` without a valid policy.
    fn observe(lws: &Lws, cache: &Cache) -> Option<Self> {
        let RoleScope { role, mut sets } = RoleScope::of(lws, cache);
        // The budget does not count the groups of a deleted child either.
        sets.retain(|set| set.key() == lws.key() || !set.meta.is_terminating());
        let mut policy = lws.spec.disruption_policy.as_ref();
        let mut desired: Option<i32> = None;
        if let Some((ds, role)) = role {
            policy = ds.disruption_policy_of(lws);
            // During a rollout, the replicas of the children do not add up to those of the role.
            let mut statuses = ds.status.role_statuses.iter();
            desired = statuses
                .find(|status| status.total.name == role)
                .and_then(|status| status.total.desired_replicas);
        }
        let replicas = sets.iter().map(|set| set.spec.replicas());
        let desired = desired.unwrap_or_else(|| replicas.fold(0, i32::saturating_add));
        let min_available = disruption_budget::min_available(policy?, desired.try_into().ok()?)?;
        let mut queue = Self {
            queued: Vec::new(),
            whole: 0,
            desired: desired.try_into().ok()?,
            min_available: min_available.try_into().ok()?,
            is_recreating: false,
        };
        for set in sets {
            for leader in cache.leaders_of(set.key()) {
                queue.add(set, leader, cache);
            }
        }
        queue.queued.sort();
        Some(queue)
    }

    fn add(&mut self, lws: &Lws, leader: &Pod, cache: &Cache) {
        // A group that is never recreated must not hold evictions back.
        let is_due = lws.spec.leader_worker_template.recreates_groups()
            && !lws.unsupported.blocks_recreation()
            && has_lost_worker(lws, leader, cache);
        if is_whole(lws, leader, cache) {
            self.whole = self.whole.saturating_add(1);
            if is_due {
                self.queued.push(leader.key().clone());
            }
        } else if is_due && !leader.is_exhausted() && !leader.is_recreate_pending() {
            // A leader that terminates without a recorded failure was evicted or rolled out.
            let is_by_controller =
                !leader.meta.is_terminating() || RecordedFailure::read(leader).is_some();
            self.is_recreating = self.is_recreating || is_by_controller;
        }
    }
}

/// Returns whether all pods of a group are ready, and its recreation has not been decided.
fn is_whole(lws: &Lws, leader: &Pod, cache: &Cache) -> bool {
    let members: Vec<&Pod> = cache
        .pods_with_index(lws.key(), leader.meta.label(label::GROUP_INDEX))
        .map(|pod| &**pod)
        .filter(|pod| cache.is_member(lws, pod))
        .collect();
    let ignored = IgnoredContainers::of(lws.spec.failure_policy.as_ref());
    GroupView::of_leader(leader).is_ready_by_labels(&members, &ignored)
        && !leader.is_recreate_pending()
        && !leader.is_exhausted()
        && RecordedFailure::read(leader).is_none()
}

/// Returns whether the workers differ from those in the leader's [`WorkerRecord`].
fn has_lost_worker(lws: &Lws, leader: &Pod, cache: &Cache) -> bool {
    let Some(record) = WorkerRecord::read(&leader.meta) else {
        return false;
    };
    let count = u32::try_from(record.count).unwrap_or(u32::MAX);
    let workers: Vec<&Pod> = cache
        .pods_with_index(lws.key(), leader.meta.label(label::GROUP_INDEX))
        .map(|pod| &**pod)
        .filter(|pod| worker_ordinal_of(leader, pod).is_some_and(|ordinal| ordinal <= count))
        .collect();
    !record.matches(&workers)
}
