//! Describes one group of a child LeaderWorkerSet, for rollout decisions.

use std::sync::Arc;

use jiff::Timestamp;
use lws_api::names::ds_label;

use crate::model::availability::available_at;
use crate::model::{GroupView, Health, Placement, Pod, recovery};

/// One group (a leader and its workers) of a child LeaderWorkerSet.
#[derive(Clone, Debug, PartialEq)]
pub struct ChildGroup {
    /// The leader pod, which may be terminating.
    pub leader: Arc<Pod>,
    /// The workers that the group [owns](GroupView::owns_worker), ordered by name.
    pub workers: Vec<Arc<Pod>>,
    /// The ordinal in the leader's name, for a group with Ordinal identity.
    pub ordinal: Option<u32>,
    /// The group's scheduling state: for example, held by a scheduling gate, waiting in a queue, or
    /// scheduled.
    pub placement: Placement,
    /// Whether some of the group's pods have a node while others cannot get one.
    pub is_partially_scheduled: bool,
    /// Whether all pods of the group exist and [are ready](GroupView::are_all_pods_ready).
    pub is_ready: bool,
    /// True if no deletion, recreation or scale-down is about to remove the group.
    pub will_remain: bool,
}

impl ChildGroup {
    /// Lists the leader and the workers.
    pub fn pods(&self) -> impl Iterator<Item = &Arc<Pod>> {
        std::iter::once(&self.leader).chain(&self.workers)
    }

    /// Returns the time at which all existing pods will have been ready for `min_ready_seconds`.
    /// Unlike [`Self::is_available`], it ignores missing pods.
    pub fn available_at(&self, min_ready_seconds: Option<i32>) -> Option<Timestamp> {
        // If the group is ready, skip its unready workers. They are unready only because of a
        // container that `failurePolicy` ignores.
        let workers = self
            .workers
            .iter()
            .filter(|pod| pod.ready || !self.is_ready);
        let pods = std::iter::once(&self.leader).chain(workers);
        available_at(pods.map(Arc::as_ref), min_ready_seconds)
    }

    /// Returns the group's [`Health`], such as serving, or unready with a Ready leader.
    pub fn health(&self) -> Health {
        self.view().health_with(&self.workers, self.is_ready)
    }

    /// Checks whether the group has been ready for `min_ready_seconds`.
    pub fn is_available(&self, min_ready_seconds: Option<i32>, now: Timestamp) -> bool {
        let since = self.available_at(min_ready_seconds);
        self.is_ready && (min_ready_seconds.is_none() || since.is_some_and(|time| time <= now))
    }

    /// Checks whether the group became unready so [recently](recovery::rollout_deadline) that a
    /// rollout should wait for it to recover.
    pub fn is_newly_unready(&self, now: Timestamp) -> bool {
        !self.is_ready && recovery::rollout_deadline(&self.leader, &self.workers) > Some(now)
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
        if label.is_empty() || !self.has_consistent_labels() {
            return None;
        }
        Some(label)
    }

    pub(crate) fn view(&self) -> GroupView<'_> {
        GroupView::of_leader(&self.leader)
    }
}
