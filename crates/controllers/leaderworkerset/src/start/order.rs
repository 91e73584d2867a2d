//! Starts the new groups of a rollout in order, so that they do not split the freed capacity.
//!
//! For example, a full cluster runs groups of 3 pods with `maxSurge: 1` and `maxUnavailable: 1`.
//! One old group is deleted. If both new groups started, one could get two of its nodes and the
//! other group one. Neither would become ready, and the rollout would deadlock.
//!
//! The order needs no stored state. With free capacity, each group is scheduled at once and the
//! next follows. See `docs/design/capacity.md`.
//!
//! Reclaiming cannot replace the order, because it is optional and waits for a deadline. Outside a
//! rollout, groups start together: a gated pod still counts against a quota, and a node
//! autoscaler would see the pods of only one group at a time.

mod observe;
pub(crate) mod quota;

use std::collections::BTreeSet;

use lws_model::Pod;

use self::observe::{NewTemplate, StartedGroups};

/// The state that limits how many new groups start at once, in a rollout with both `maxSurge` and
/// `maxUnavailable` above 0.
///
/// Other rollouts need a limit only after they have stopped their last old group for a pending one.
/// Without surge, no more groups exist than fitted before. With `maxUnavailable: 0`, no capacity is
/// freed, and a node autoscaler must see all pending pods.
#[derive(Clone, Debug, PartialEq)]
pub struct StartOrder {
    template: NewTemplate,
    /// How many new groups may start without waiting for each other: normally one for each old
    /// group that the rollout has removed. Includes the groups of a scale-up if the rollout has
    /// reached its partition, or with `scaleUpDuringRollout: Immediate`.
    freed: u32,
    /// The number of Ordinal indexes that had a group before the rollout, and so already have
    /// volumes.
    pub reused_indexes: u32,
    /// The new groups whose scheduling gate has been removed.
    started: StartedGroups,
    /// The PodGroups of the started groups that are not scheduled yet.
    pending_gangs: BTreeSet<Box<str>>,
    /// In a DisaggregatedSet, how many new groups may start before they would take the capacity of
    /// another role, and the name of that role.
    role_limit: Option<(u32, Box<str>)>,
}

/// The limit that keeps the next group of a rollout from starting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OrderLimit {
    /// The group must wait until the previously started new groups are scheduled, because the
    /// capacity of the removed old groups is used up.
    EarlierGroup,
    /// The group must wait because it could take capacity that the named role of its
    /// DisaggregatedSet needs.
    Role(Box<str>),
}

impl StartOrder {
    /// Counts the group of `leader` as started, or returns the limit that it must wait for.
    pub fn try_start(&mut self, leader: &Pod) -> Result<(), OrderLimit> {
        // Two kinds of leader start without waiting:
        //
        // - A leader with an old template, because it restores a group that has already served.
        // - A leader with the scheduling gate of a queue such as Kueue, because the queue admits
        //   whole groups.
        //
        // Tests: `failed_group_recovers_ahead_of_the_new_groups_that_wait`,
        // `leader_with_a_foreign_gate_neither_waits_for_the_order_nor_takes_freed_capacity`.
        if !self.template.describes(leader) || leader.has_foreign_gate() {
            return Ok(());
        }
        // Do not make a group wait if its gang is already pending. A gang that spans several groups
        // is scheduled only once all of them have started.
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

    /// Checks whether one more new group may start. Returns the limit that prevents it otherwise.
    // Test: `new_groups_take_the_freed_capacity_and_then_start_one_at_a_time`.
    fn check_next(&self) -> Result<(), OrderLimit> {
        // Each removed old group frees the capacity for one new group. A failed new group does not
        // count as started, so the next group gets its capacity.
        if self.started.total() < self.freed {
            return Ok(());
        }
        // Once the capacity of the removed old groups is used up, allow only one pending group at a
        // time. Two could each get part of the next free nodes, and neither would become ready.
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

    /// Returns whether `leader` may start although an earlier group is unschedulable because of a
    /// volume. That group's volumes may tie it to other nodes, so waiting for it would leave the
    /// nodes of removed old groups unused.
    // Test: `freed_capacity_does_not_wait_for_a_group_that_lacks_a_volume`.
    fn may_overtake_groups_without_volumes(&self, leader: &Pod) -> bool {
        // Only an index that existed before the rollout may skip the wait, because its own old
        // group freed the nodes. A new LeaderWorkerSet of a DisaggregatedSet has no such index, so
        // any of its Ordinal groups may skip the wait.
        // Test: `freed_capacity_of_a_role_does_not_wait_for_a_group_that_cannot_use_it`.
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
