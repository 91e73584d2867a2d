//! Describes one group of a child LeaderWorkerSet, for rollout decisions.

use std::ops::Deref;

use lws_api::names::ds_label;
use lws_model::{Group, Placement, Timers, recovery};

/// One group (a leader and its workers) of a child LeaderWorkerSet.
#[derive(Clone, Debug, PartialEq)]
pub struct ChildGroup {
    /// The pods and their health.
    pub group: Group,
    /// The ordinal in the leader's name, for a group with Ordinal identity.
    pub ordinal: Option<u32>,
    /// The group's scheduling state: for example, held by a scheduling gate, waiting in a queue, or
    /// scheduled.
    pub placement: Placement,
    /// Whether some of the group's pods have a node while others cannot get one.
    pub is_partially_scheduled: bool,
    /// Whether the group [is loading](Group::is_loading), if it is not ready.
    pub is_loading: bool,
    /// True if no deletion, recreation or scale-down is about to remove the group.
    pub will_remain: bool,
}

impl Deref for ChildGroup {
    type Target = Group;

    fn deref(&self) -> &Group {
        &self.group
    }
}

impl ChildGroup {
    /// Checks whether the group has been ready for `min_ready_seconds`.
    pub fn is_available(&self, min_ready_seconds: Option<i32>, timers: &Timers) -> bool {
        let since = self.available_at(min_ready_seconds);
        self.is_ready && (min_ready_seconds.is_none() || timers.has_passed(since))
    }

    /// Checks whether the group became unready so [recently](recovery::rollout_deadline) that a
    /// rollout should wait for it to recover.
    pub fn is_newly_unready(&self, timers: &Timers) -> bool {
        !self.is_ready && timers.is_before(recovery::rollout_deadline(&self.leader, &self.workers))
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
}
