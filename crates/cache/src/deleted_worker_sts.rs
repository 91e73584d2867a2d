//! Counts the worker StatefulSets that were deleted while their leader pod is still cached.
//!
//! If the pod watch stalls, a deleted leader still appears to exist, and the garbage collector
//! deletes every StatefulSet that is created for it. The group controller uses this count to back
//! off instead of recreating the StatefulSet in a tight loop.

use jiff::Timestamp;
use lws_model::{Kind, StatefulSet, Uid};

use super::Cache;

/// The deletions of one leader's worker StatefulSet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WorkerStsDeletions {
    /// The number of deletions.
    pub count: u32,
    /// When the StatefulSet was last created. The first value comes from the API server's clock and
    /// later ones from the manager's, so they may be skewed.
    pub created: Option<Timestamp>,
}

impl Cache {
    /// Returns the worker StatefulSet deletions observed for the leader pod with this UID.
    pub fn worker_sts_deletions(&self, leader: &Uid) -> Option<&WorkerStsDeletions> {
        self.worker_sts_deletions.get(leader)
    }

    /// Counts the deletion of a worker StatefulSet, unless it belonged to an earlier leader pod of
    /// the same name.
    pub(super) fn record_worker_sts_deletion(&mut self, sts: &StatefulSet) {
        if let Some(owner) = sts.meta.controller_of_kind(Kind::Pod)
            && let Some(leader) = self.pod(&sts.key().sibling(&owner.name))
            && leader.meta.uid == owner.uid
        {
            let created = sts.meta.creation_timestamp;
            let entry = self.worker_sts_deletions.entry(owner.uid.clone());
            let deletions = entry.or_insert(WorkerStsDeletions { count: 0, created });
            deletions.count = deletions.count.saturating_add(1);
        }
    }

    /// Records the time at which a deleted worker StatefulSet of `leader` was recreated.
    pub fn record_worker_sts_creation(&mut self, leader: &Uid, at: Timestamp) {
        if let Some(deletions) = self.worker_sts_deletions.get_mut(leader) {
            deletions.created = Some(at);
        }
    }
}
