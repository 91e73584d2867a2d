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
pub struct Lost {
    /// The number of deletions.
    pub count: u32,
    /// The last creation time. The first comes from the API server's clock and later ones from the
    /// manager's, so they may be skewed.
    pub created: Option<Timestamp>,
}

/// Deletions by leader UID. An entry is removed together with its pod.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub(super) struct LostSets(BTreeMap<Uid, Lost>);

impl LostSets {
    pub(super) fn of(&self, leader: &Uid) -> Option<&Lost> {
        self.0.get(leader)
    }

    /// Counts the deletion of a StatefulSet, unless it belonged to an earlier pod of the same name.
    pub(super) fn note(&mut self, set: &StatefulSet, leader: &Meta) {
        if !set.meta.is_controlled_by(&leader.uid) {
            return;
        }
        let lost = self.0.entry(leader.uid.clone()).or_insert(Lost {
            count: 0,
            created: set.meta.created,
        });
        lost.count = lost.count.saturating_add(1);
    }

    pub(super) fn created(&mut self, leader: &Uid, at: Timestamp) {
        if let Some(lost) = self.0.get_mut(leader) {
            lost.created = Some(at);
        }
    }

    pub(super) fn forget(&mut self, pod: &Uid) {
        self.0.remove(pod);
    }
}
