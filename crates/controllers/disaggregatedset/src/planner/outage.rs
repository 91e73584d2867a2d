//! Decides when a rollout may cause an *outage*: remove the last old group of one role, so that the
//! old revision cannot serve.
//!
//! For example, prefill has 1 group and decode has 2, both with `maxSurge: 0` and
//! `maxUnavailable: 1`. Prefill's limits allow deleting its only group, but decode's limits require
//! that one group serves. So the rollout first creates a prefill group above `maxSurge`. It deletes
//! the old group first only if the new group lacks capacity.

use super::rename::Renames;
use super::role_bounds::RoleBounds;
use super::state::SliceRollout;

/// The condition under which a rollout may stop an old revision from serving, strictest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Outage {
    /// The old revision must keep serving, because no role may lose all its groups or some role has
    /// `maxUnavailable: 0`.
    Never,
    /// The old revision may stop serving only if the new groups lack capacity. This applies if
    /// `maxUnavailable` covers all groups of some roles, but not of others.
    WithoutCapacity,
    /// The old revision may stop serving immediately, because it is already down or
    /// `maxUnavailable` covers all groups of every role.
    AtOnce,
}

impl Outage {
    /// Returns the condition under which the rollout may stop all old revisions of a slice from
    /// serving.
    pub fn of_slice(rollout: &SliceRollout) -> Self {
        let rollout = Renames::find(rollout).with_new_names(rollout);
        rollout
            .candidates()
            .into_iter()
            .map(|old| Self::of_retiring(&rollout, &RoleBounds::rows(&rollout, Some(old))))
            .min()
            .unwrap_or(Self::Never)
    }

    /// Returns the condition under which the old revision that is being scaled down may stop
    /// serving.
    pub(super) fn of_retiring(rollout: &SliceRollout, rows: &[RoleBounds]) -> Self {
        // Treat the revision as permanently down only if a role has 0 replicas, because an unready
        // group may recover.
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
            // The old revision is already down. Free its capacity without waiting for new groups
            // that are still starting.
            // Test: `slice_that_is_down_does_not_wait_for_loading_groups`.
            Self::AtOnce
        } else {
            Self::WithoutCapacity
        }
    }
}

/// Lists the roles that both the old and the new revision need. Only their `maxUnavailable` decides
/// whether an outage is allowed.
// Test: `added_and_removed_roles_do_not_prevent_an_outage`.
fn kept_roles(rows: &[RoleBounds]) -> impl Iterator<Item = &RoleBounds> {
    rows.iter()
        .filter(|row| row.baseline > 0 && row.role.desired > 0)
}

fn may_stop(row: &RoleBounds) -> bool {
    row.role.may_stop(row.old_size)
}

/// Checks whether an old role has had no Ready leader for a minute, and `maxUnavailable` lets it
/// lose all its groups.
fn has_failed(rollout: &SliceRollout, row: &RoleBounds) -> bool {
    row.baseline > 0
        && may_stop(row)
        && row.retiring.with_leader_only_ready().ready == 0
        && !rollout.has_newly_unready_group
}

/// Checks whether the old revision may stop serving to free capacity. Assumes that the new revision
/// lacks capacity, and that waiting would free none.
pub(super) fn without_capacity(rollout: &SliceRollout, rows: &[RoleBounds]) -> bool {
    // A role that is being scaled up from a single group may lose that old group only if the role's
    // own new pods are unschedulable.
    let needs_stop = |row: &RoleBounds| {
        row.role.may_lose_all_groups() || (may_stop(row) && row.role.is_unschedulable)
    };
    match Outage::of_retiring(rollout, rows) {
        Outage::AtOnce => true,
        _ if rollout.has_role_awaiting_scheduler || rollout.cannot_use_old_capacity() => false,
        Outage::WithoutCapacity => kept_roles(rows).any(needs_stop),
        Outage::Never => lacks_only_failed_roles(rollout, rows),
    }
}

/// Checks whether some old roles have failed, and every other role has a ready new group. Deleting
/// the failed groups then frees the capacity that the new revision needs to serve.
// Test: `failed_role_is_replaced_once_the_target_lacks_nothing_else`.
fn lacks_only_failed_roles(rollout: &SliceRollout, rows: &[RoleBounds]) -> bool {
    let mut required = rows.iter().filter(|row| row.role.desired > 0);
    rows.iter().any(|row| has_failed(rollout, row))
        && required.all(|row| row.target.committed > 0 || has_failed(rollout, row))
}
