//! Counts the worker StatefulSets that were deleted while their leader pod is still cached.
//!
//! If the pod watch stalls, a deleted leader still appears to exist, and the garbage collector
//! deletes every StatefulSet that is created for it. The group controller uses this count to back
//! off instead of recreating the StatefulSet in a tight loop.

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::model::{Meta, StatefulSet, Uid};

/// The deletions of one leader's worker StatefulSet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WorkerStsDeletions {
    /// The number of deletions.
    pub count: u32,
    /// The last creation time. The first comes from the API server's clock and later ones from the
    /// manager's, so they may be skewed.
    pub created: Option<Timestamp>,
}

/// Deletions by leader UID. An entry is removed together with its pod.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub(super) struct DeletionsByLeader(BTreeMap<Uid, WorkerStsDeletions>);

impl DeletionsByLeader {
    pub(super) fn get(&self, leader: &Uid) -> Option<&WorkerStsDeletions> {
        self.0.get(leader)
    }

    /// Counts the deletion of a StatefulSet, unless it belonged to an earlier pod of the same name.
    pub(super) fn record(&mut self, sts: &StatefulSet, leader: &Meta) {
        if !sts.meta.is_controlled_by(&leader.uid) {
            return;
        }
        let deletions = self
            .0
            .entry(leader.uid.clone())
            .or_insert(WorkerStsDeletions {
                count: 0,
                created: sts.meta.creation_timestamp,
            });
        deletions.count = deletions.count.saturating_add(1);
    }

    pub(super) fn created(&mut self, leader: &Uid, at: Timestamp) {
        if let Some(deletions) = self.0.get_mut(leader) {
            deletions.created = Some(at);
        }
    }

    pub(super) fn forget(&mut self, pod: &Uid) {
        self.0.remove(pod);
    }
}
