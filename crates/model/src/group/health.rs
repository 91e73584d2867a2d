//! Decides whether a group is serving, from its readiness, termination and recorded failures.
//! Callers use [`Health`] instead of combining those themselves.

use std::sync::Arc;

use super::GroupView;
use crate::numbers::count;
use crate::{IgnoredContainers, Pod};

/// Whether a group is serving, or why it is not. If several variants apply, the first is used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Health {
    /// The group is being deleted. Its pods may still be ready.
    Leaving,
    /// The group is ready, but [a failure is recorded](Pod::has_failed_group) on its leader, so its
    /// pods will be deleted.
    Failed,
    /// The group is ready, and is neither failed nor being deleted. Only such a group counts as the
    /// replacement of another group.
    Serving,
    /// The group is unready, but its leader is Ready, so Services still send it requests.
    LeaderOnlyReady,
    /// The group is unready, and so is its leader.
    Down,
}

impl Health {
    /// Returns the health of a group, judged only by its leader pod.
    pub fn of_leader(leader: &Pod) -> Self {
        GroupView::of_leader(leader).health(leader.ready)
    }

    /// Returns the health of the group of `leader` from the `pods` with its labels, the leader
    /// included.
    ///
    /// Evictions, budgets and metrics all judge a group this way, because a PodDisruptionBudget
    /// also goes by labels. It needs no StatefulSet, so a group stays protected while its own is
    /// orphaned.
    pub fn of_pods<'a>(
        leader: &Pod,
        pods: impl Iterator<Item = &'a Pod>,
        ignored: &IgnoredContainers,
    ) -> Self {
        let up = count(pods.filter(|pod| ignored.is_up(pod)));
        let is_ready = ignored.is_up(leader) && up >= leader.group_size().unwrap_or(1);
        GroupView::of_leader(leader).health(is_ready)
    }

    /// Returns whether the group is *serving*: it is ready, is not terminating and has not failed.
    pub fn is_serving(self) -> bool {
        self == Self::Serving
    }
}

impl GroupView<'_> {
    /// Returns the health of the group. `is_ready` is the result of one of the readiness predicates
    /// of [`GroupView`].
    pub fn health(self, is_ready: bool) -> Health {
        if self.is_terminating() {
            Health::Leaving
        } else if is_ready && self.leader.has_failed_group() {
            Health::Failed
        } else if is_ready {
            Health::Serving
        } else if self.leader.ready {
            Health::LeaderOnlyReady
        } else {
            Health::Down
        }
    }

    /// Like [`health`](Self::health), but a ready group also counts as `Leaving` if one of its
    /// `workers` is terminating.
    pub fn health_with(self, workers: &[Arc<Pod>], is_ready: bool) -> Health {
        if is_ready && workers.iter().any(|pod| pod.meta.is_terminating()) {
            return Health::Leaving;
        }
        self.health(is_ready)
    }
}
