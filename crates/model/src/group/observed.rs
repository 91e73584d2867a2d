//! A group with all its pods, as the controllers, the policies and the metrics read it.

use std::sync::Arc;

use jiff::Timestamp;

use super::ignored_containers::IgnoredContainers;
use super::{GroupView, Health, availability};
use crate::{Lws, Pod};

/// The existing pods of one group, and their health. `Cache::group`
/// builds it.
///
/// That visits every pod of the group. Code that reads all groups of a set in every reconcile uses
/// a [`GroupView`] instead.
#[derive(Clone, Debug, PartialEq)]
pub struct Group {
    /// The leader, which may be terminating.
    pub leader: Arc<Pod>,
    /// The workers that belong to `leader`, ordered by name.
    pub workers: Vec<Arc<Pod>>,
    /// Whether the group [is ready](GroupView::is_ready). A terminating group can still be ready.
    pub is_ready: bool,
}

impl Group {
    /// Creates a group from pods that were found by their names or labels, without a StatefulSet.
    pub fn of_pods(lws: &Lws, leader: Arc<Pod>, workers: Vec<Arc<Pod>>) -> Self {
        let pods = std::iter::once(&leader).chain(&workers).map(Arc::as_ref);
        let health = Health::of_pods(&leader, pods, &IgnoredContainers::of_set(lws));
        Self {
            is_ready: matches!(health, Health::Serving | Health::Failed),
            leader,
            workers,
        }
    }

    /// Iterates over the leader, and then the workers.
    pub fn pods(&self) -> impl Iterator<Item = &Pod> + Clone {
        std::iter::once(&*self.leader).chain(self.workers.iter().map(Arc::as_ref))
    }

    /// Returns whether the group serves. A ready group with a terminating worker is `Leaving`.
    pub fn health(&self) -> Health {
        self.view().health_with(&self.workers, self.is_ready)
    }

    /// Returns the name of the leader.
    pub fn name(&self) -> &str {
        &self.leader.key().name
    }

    /// Returns the pod that is furthest from being ready, or the leader if none is behind it.
    pub fn least_advanced(&self) -> &Arc<Pod> {
        let pods = std::iter::once(&self.leader).chain(&self.workers);
        pods.min_by_key(|pod| (pod.is_bound(), pod.containers_ready))
            .unwrap_or(&self.leader)
    }

    /// Returns the view of the leader alone.
    pub fn view(&self) -> GroupView<'_> {
        GroupView::of_leader(&self.leader)
    }

    /// Returns the time from which the group is *available*: all its pods have been ready for
    /// `min_ready_seconds`. Returns `None` if the group is not ready.
    pub fn available_at(&self, min_ready_seconds: Option<i32>) -> Option<Timestamp> {
        if !self.is_ready {
            return None;
        }
        // In a ready group, a worker is unready only because of ignored containers. Its `Ready`
        // condition does not show since when the others have been ready.
        let workers = self.workers.iter().filter(|pod| pod.ready);
        let pods = std::iter::once(&self.leader).chain(workers);
        availability::available_at(pods.map(Arc::as_ref), min_ready_seconds)
    }
}
