//! One group of a child, as a rollout sees it.

use std::sync::Arc;

use jiff::Timestamp;
use lws_api::names::ds_label;

use crate::model::availability::available_at;
use crate::model::{GroupView, Health, Placement, Pod, recovery};

/// One group of a child, with its pods.
#[derive(Clone, Debug, PartialEq)]
pub struct ChildGroup {
    /// The leader pod, which may be terminating.
    pub leader: Arc<Pod>,
    /// The workers that the group [owns](GroupView::owns_worker), ordered by name.
    pub workers: Vec<Arc<Pod>>,
    /// Position of a group with Ordinal identity, from the leader's name.
    pub ordinal: Option<u32>,
    /// Where the group stands with the scheduler.
    pub placement: Placement,
    /// See [`Members::is_partially_scheduled`](crate::model::Members::is_partially_scheduled).
    pub is_partially_scheduled: bool,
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
        // In a ready group, a worker can be unready only because of an ignored container.
        let workers = self
            .workers
            .iter()
            .filter(|pod| pod.ready || !self.is_ready);
        let pods = std::iter::once(&self.leader).chain(workers);
        available_at(pods.map(Arc::as_ref), min_ready_seconds)
    }

    /// Returns whether the group serves.
    pub fn health(&self) -> Health {
        self.view().health_with(&self.workers, self.is_ready)
    }

    /// Checks whether the group has been ready for `min_ready_seconds`.
    pub fn is_available(&self, min_ready_seconds: Option<i32>, now: Timestamp) -> bool {
        let since = self.available_at(min_ready_seconds);
        self.is_ready && (min_ready_seconds.is_none() || since.is_some_and(|time| time <= now))
    }

    /// Checks whether the group is [newly unready](recovery::rollout_deadline).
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
