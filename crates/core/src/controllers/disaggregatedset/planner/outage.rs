//! Decides when a rollout may cause an *outage*: retire the last old group of one role, although
//! the other roles of that revision cannot serve without it.
//!
//! For example, prefill has 1 group and decode has 2, both with `maxSurge: 0` and
//! `maxUnavailable: 1`. The limits of prefill let its group go first, but those of decode promise
//! that one group serves. So prefill gets a group above `maxSurge`, and its old group goes first
//! only if there is no room for that.

use super::rename::Renames;
use super::role_bounds::RoleBounds;
use super::state::SliceRollout;

/// When the limits of the roles allow an outage, from the strictest case.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Outage {
    /// Every role keeps a group, or some role has `maxUnavailable: 0`.
    Never,
    /// Only some roles may lose all their groups, so the rollout first looks for room.
    WithoutCapacity,
    /// Every role may lose all its groups, or there is no service left to protect.
    AtOnce,
}

impl Outage {
    /// Returns when all old revisions of a slice may stop serving.
    pub fn of_slice(rollout: &SliceRollout) -> Self {
        let rollout = Renames::find(rollout).with_new_names(rollout);
        rollout
            .candidates()
            .into_iter()
            .map(|old| Self::of_retiring(&rollout, &RoleBounds::rows(&rollout, Some(old))))
            .min()
            .unwrap_or(Self::Never)
    }

    /// Returns when the active revision may stop serving.
    pub(super) fn of_retiring(rollout: &SliceRollout, rows: &[RoleBounds]) -> Self {
        // Only replicas show that a revision is lost, because an unready group may recover.
        // Test: `old_revision_outlasts_an_unready_group_while_the_target_does_not_serve`.
        let is_retired = |row: &RoleBounds| row.baseline > 0 && row.retiring.replicas == 0;
        if !kept_roles(rows).any(may_stop) {
            Self::Never
        } else if rows.iter().any(is_retired)
            || kept_roles(rows).all(|row| row.role.may_lose_all_groups())
        {
            Self::AtOnce
        } else if kept_roles(rows).any(|row| row.role.max_unavailable == 0) {
            Self::Never
        } else if rollout.lacks_capacity() && rows.iter().any(|row| has_failed(rollout, row)) {
            // Waiting for the groups that load would only prolong the outage.
            // Test: `slice_that_is_down_does_not_wait_for_loading_groups`.
            Self::AtOnce
        } else {
            Self::WithoutCapacity
        }
    }
}

/// Lists the roles that both the active revision and the target need. The limits of the others
/// promise nothing about the old groups.
// Test: `added_and_removed_roles_do_not_prevent_an_outage`.
fn kept_roles(rows: &[RoleBounds]) -> impl Iterator<Item = &RoleBounds> {
    rows.iter()
        .filter(|row| row.baseline > 0 && row.role.desired > 0)
}

fn may_stop(row: &RoleBounds) -> bool {
    row.role.may_stop(row.old_size)
}

/// Checks whether a role that may stop has had no Ready leader in the active revision for a minute.
fn has_failed(rollout: &SliceRollout, row: &RoleBounds) -> bool {
    row.baseline > 0
        && may_stop(row)
        && row.retiring.with_leader_only_ready().ready == 0
        && !rollout.has_newly_unready_group
}

/// Checks whether an outage is allowed in a rollout that lacks room, and that waiting cannot help.
pub(super) fn without_capacity(rollout: &SliceRollout, rows: &[RoleBounds]) -> bool {
    // A role that grows from one group gives it up only for its own new groups.
    let needs_stop = |row: &RoleBounds| {
        row.role.may_lose_all_groups() || (may_stop(row) && row.role.is_unschedulable)
    };
    match Outage::of_retiring(rollout, rows) {
        Outage::AtOnce => true,
        _ if rollout.has_role_awaiting_scheduler => false,
        Outage::WithoutCapacity => kept_roles(rows).any(needs_stop),
        Outage::Never => lacks_only_failed_roles(rollout, rows),
    }
}

/// Checks whether the active revision is already down, and the target lacks only the roles that
/// have failed there. Their old groups would otherwise keep the room that ends the outage.
// Test: `failed_role_is_replaced_once_the_target_lacks_nothing_else`.
fn lacks_only_failed_roles(rollout: &SliceRollout, rows: &[RoleBounds]) -> bool {
    let mut required = rows.iter().filter(|row| row.role.desired > 0);
    rows.iter().any(|row| has_failed(rollout, row))
        && required.all(|row| row.target.committed > 0 || has_failed(rollout, row))
}
