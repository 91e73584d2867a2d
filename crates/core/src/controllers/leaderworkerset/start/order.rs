//! Orders the starts of a rollout's new groups, so that they do not divide the room that it frees.
//!
//! For example, a full cluster runs groups of 3 pods with `maxSurge: 1` and `maxUnavailable: 1`.
//! One old group is deleted. If both new groups asked for its nodes, one could get 2 and the other
//! 1. Neither would become ready, so no further old group could go.
//!
//! The order needs no stored state. With room, each group is placed at once and the next follows.
//! See `docs/design/capacity.md`.

mod observe;
pub(crate) mod quota;

use std::collections::BTreeSet;

use self::observe::{NewTemplate, StartedGroups};
use crate::model::Pod;

/// The state of a rollout that has both surge and `maxUnavailable`, in groups.
///
/// No other rollout has an order. Without surge, no more groups exist than had room before. With
/// `maxUnavailable: 0`, no room is freed, and a node autoscaler must see all pending pods.
#[derive(Clone, Debug, PartialEq)]
pub struct StartOrder {
    template: NewTemplate,
    /// The old groups that the rollout has removed so far. A scale-up frees no room, so its groups
    /// start one after another, unless the partition is reached or `scaleUpDuringRollout` is
    /// `Immediate`.
    freed: u32,
    /// The Ordinal indexes below this one had a group before the rollout, and so have volumes.
    pub reused_indexes: u32,
    /// The new groups that are past the gate.
    started: StartedGroups,
    /// The PodGroups of the started groups that lack nodes.
    pending_gangs: BTreeSet<Box<str>>,
    /// In a DisaggregatedSet, the most groups that may be past the gate, and the role that sets
    /// that limit.
    role_limit: Option<(u32, Box<str>)>,
}

/// The limit that keeps the next group of a rollout from starting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OrderLimit {
    /// The freed room is taken, and an earlier group still lacks nodes.
    EarlierGroup,
    /// The group could take the room that this role of its slice frees for itself.
    Role(Box<str>),
}

impl StartOrder {
    /// Counts the group of `leader` as started, or returns the limit that it must wait for.
    pub fn try_start(&mut self, leader: &Pod) -> Result<(), OrderLimit> {
        // Two kinds of leader skip the order. One with an old template restores a group that has
        // already served. One with a foreign gate waits for a queue, which admits whole groups.
        // Tests: `failed_group_recovers_ahead_of_the_new_groups_that_wait`,
        // `leader_with_a_foreign_gate_neither_waits_for_the_order_nor_takes_freed_room`.
        if !self.template.describes(leader) || leader.has_foreign_gate() {
            return Ok(());
        }
        // A gang that spans several groups is placed only once all of them have started.
        // Test: `group_does_not_wait_for_the_gang_that_it_completes`.
        let completes_gang = leader
            .gang()
            .is_some_and(|gang| self.pending_gangs.contains(gang));
        if !completes_gang && !self.may_overtake_groups_without_volumes(leader) {
            self.check_next()?;
        }
        self.started.pending += 1;
        self.pending_gangs.extend(leader.gang().map(Box::from));
        Ok(())
    }

    /// Checks whether one more new group may ask for room.
    // Test: `new_groups_take_the_freed_room_and_then_start_one_at_a_time`.
    fn check_next(&self) -> Result<(), OrderLimit> {
        // Each old group that was removed makes room for one new group. A new group that has failed
        // is not counted, so the next one gets its room.
        if self.started.total() < self.freed {
            return Ok(());
        }
        // One more group may look for spare room. If it finds none, it gets the room that is freed
        // next. A second pending group could take part of that room, so it waits.
        if self.started.pending > 0 {
            return Err(OrderLimit::EarlierGroup);
        }
        match &self.role_limit {
            Some((limit, role)) if self.started.total() >= *limit => {
                Err(OrderLimit::Role(role.clone()))
            }
            _ => Ok(()),
        }
    }

    /// Returns whether `leader` may take freed room ahead of groups that cannot use it because of
    /// their volumes. A surge index may get no volume, or a group's volumes may tie it to other
    /// nodes. Waiting for such a group would leave the room unused.
    // Test: `freed_room_does_not_wait_for_a_group_that_lacks_a_volume`.
    fn may_overtake_groups_without_volumes(&self, leader: &Pod) -> bool {
        // The freed room is for the replaced indexes. The child of a DisaggregatedSet replaces no
        // index, so any of its groups may take that room.
        // Test: `freed_room_of_a_role_does_not_wait_for_a_group_that_cannot_use_it`.
        let is_entitled = match self.reused_indexes {
            0 => !leader.is_hash(),
            reused => leader
                .meta
                .group_index()
                .is_some_and(|index| index < reused),
        };
        is_entitled && self.started.total() - self.started.lacking_volumes < self.freed
    }
}
