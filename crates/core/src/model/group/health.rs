//! Whether a group serves. Ask here instead of combining readiness with termination and failure.

use std::sync::Arc;

use super::GroupView;
use crate::model::{IgnoredContainers, Pod};

/// Whether a group serves. The first variant that applies is the one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Health {
    /// The group is being deleted. Its pods may still be ready.
    Leaving,
    /// The group [has failed](Pod::has_failed_group), although its containers are ready again.
    Failed,
    /// The group is ready. Only such a group justifies the removal of another.
    Serving,
    /// The group is unready, but its leader is Ready and so gets requests.
    LeaderOnlyReady,
    /// The leader is not Ready.
    Down,
}

impl Health {
    /// Returns the health as far as the `leader` alone shows it.
    pub fn of_leader(leader: &Pod) -> Self {
        GroupView::of_leader(leader).health(leader.ready)
    }

    /// Returns whether the group is *serving*: it is ready, is not terminating and has not failed.
    pub fn is_serving(self) -> bool {
        self == Self::Serving
    }
}

impl GroupView<'_> {
    /// Returns the health, given the answer of one of the [sources of readiness](GroupView).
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

    /// Returns the health, with readiness [by labels](Self::is_ready_by_labels).
    pub fn health_by_labels(self, pods: &[&Pod], ignored: &IgnoredContainers) -> Health {
        self.health(self.is_ready_by_labels(pods, ignored))
    }

    /// Like [`health`](Self::health), but notices the deletion of one of the `workers` before that
    /// worker becomes unready.
    pub fn health_with(self, workers: &[Arc<Pod>], is_ready: bool) -> Health {
        if is_ready && workers.iter().any(|pod| pod.meta.is_terminating()) {
            return Health::Leaving;
        }
        self.health(is_ready)
    }
}
