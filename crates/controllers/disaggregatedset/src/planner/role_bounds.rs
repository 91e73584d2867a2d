//! Computes each role's minimum and maximum number of groups for one rollout step, and sums its
//! groups over the revisions.

use std::iter::zip;

use lws_api::disaggregatedset::ScaleDownPolicy;

use super::state::{ReplicaCounts, RoleState, SliceRollout};

/// The limits of one role, and its groups in all revisions.
#[derive(Clone, Debug, Default)]
pub(super) struct RoleBounds {
    pub role: RoleState,

    /// The minimum number of available groups over all revisions, normally
    /// `desired - maxUnavailable`.
    pub floor: u64,
    /// The maximum number of replicas over all revisions, normally `desired + maxSurge`.
    pub ceiling: u64,
    /// Replicas above the `maxSurge` limit that may be removed without waiting for other roles.
    pub excess: u64,

    /// The role's groups in the retiring revision: the old revision that this step scales down.
    pub retiring: ReplicaCounts,
    /// The role's size in the revision that this step scales down, before the rollout shrank it.
    pub baseline: u64,
    /// Serving groups of the revision that this step scales down. Excludes groups that are about to
    /// be removed.
    pub retiring_serving: u64,
    /// Ready groups of the old revisions that this step does not scale down. Excludes groups that
    /// are about to be removed.
    pub other_old_committed: u64,
    /// Serving groups of the old revisions that this step does not scale down. Excludes groups that
    /// are about to be removed.
    pub other_old_serving: u64,
    /// The role's groups in the new revision.
    pub target: ReplicaCounts,
    /// Serving groups of the new revision that are not about to be removed.
    pub target_serving: u64,

    /// Replicas of all old revisions.
    pub old_replicas: u64,
    /// The role's size before the rollout shrank it. Uses the largest among the old revisions that
    /// still have replicas.
    pub old_size: u64,
    /// Ready groups of all revisions, including those about to be removed.
    pub total_ready: u64,
    /// Unready groups with a Ready leader, in the old revisions that this step does not scale down.
    pub other_old_leader_only_ready: u64,
    /// Serving groups of all revisions, including those about to be removed.
    pub total_serving: u64,
}

impl RoleBounds {
    /// Computes the limits of each role, for scaling down the old revision at index `retiring`, if
    /// any.
    pub fn rows(rollout: &SliceRollout, retiring: Option<usize>) -> Vec<Self> {
        let mut rows = target_rows(rollout);
        for (index, revision) in rollout.old.iter().enumerate() {
            add_old_revision(&mut rows, revision, Some(index) == retiring);
        }
        set_ceilings(&mut rows, rollout.policy);
        rows
    }

    /// Counts the role's serving groups in all revisions except the one being scaled down.
    pub fn serving_elsewhere(&self) -> u64 {
        self.other_old_serving + self.target_serving
    }

    /// Counts the role's committed groups (ready, and not about to be removed) in all revisions
    /// except the one being scaled down.
    pub fn committed_elsewhere(&self) -> u64 {
        if self.role.desired == 0 {
            // The role has no desired replicas, so its new groups will be removed and do not count.
            return self.other_old_committed;
        }
        self.other_old_committed + self.target.committed
    }

    pub fn total_replicas(&self) -> u64 {
        self.old_replicas + self.target.replicas
    }

    /// Checks whether other roles must leave capacity for this role's unschedulable new pods. They
    /// must if this role has no ready new group, or has removed more old groups than it has
    /// replaced.
    // Test: `surge_group_is_withdrawn_for_a_role_without_a_ready_new_group`.
    pub fn needs_capacity_from_other_roles(&self) -> bool {
        self.role.is_unschedulable && self.target.committed < self.freed().max(1)
    }

    /// Returns how many new groups can use the capacity of the role's already removed old groups.
    /// For a role that the update adds, returns its desired replicas.
    pub fn freed(&self) -> u64 {
        if self.old_size == 0 {
            return self.role.desired;
        }
        self.size_in_place().saturating_sub(self.old_replicas)
    }

    /// Returns how many groups the role can run without additional capacity: the smaller of its old
    /// and new size.
    pub fn size_in_place(&self) -> u64 {
        self.old_size.min(self.role.desired)
    }

    /// Checks whether the role counts as not serving in the old revision: it has no Ready leader
    /// there, or the revision [is abandoned](super::bounds::Bounds::is_abandoned).
    pub fn cannot_serve(&self, is_abandoned: bool) -> bool {
        is_abandoned || self.retiring.with_leader_only_ready().ready == 0
    }

    pub fn exceeds_max_surge(&self) -> bool {
        self.total_replicas() > self.ceiling
    }

    /// Checks whether the role exceeds `maxSurge` and its new pods are unschedulable.
    pub fn has_unschedulable_surge(&self) -> bool {
        self.role.is_unschedulable && self.exceeds_max_surge()
    }
}

/// Builds each role's [`RoleBounds`] from the new revision alone. The caller adds the old
/// revisions.
fn target_rows(rollout: &SliceRollout) -> Vec<RoleBounds> {
    let serving = zip(
        rollout.target_serving_of(|counts| counts.ready),
        rollout.target_serving(),
    );
    let mut rows = Vec::new();
    for (role, (serving, committed_serving)) in zip(&rollout.roles, serving) {
        let mut row = RoleBounds {
            role: *role,
            // Base the minimum of ready groups on the desired size, not the old size. During a
            // scale-up, old groups then stay until enough new ones are ready.
            // Test: `scale_up_keeps_old_groups_until_the_floor_of_the_new_size_is_met`.
            floor: role.desired.saturating_sub(role.max_unavailable),
            target: role.target,
            ..RoleBounds::default()
        };
        if role.desired > 0 {
            row.target_serving = committed_serving;
            row.total_serving = serving;
            row.total_ready = role.target.ready;
        }
        rows.push(row);
    }
    rows
}

/// Adds the groups of one old revision to each role's totals.
fn add_old_revision(rows: &mut [RoleBounds], revision: &[ReplicaCounts], is_retiring: bool) {
    let has_replicas = revision.iter().any(|counts| counts.replicas > 0);
    let serving = zip(
        ReplicaCounts::serving(revision, |counts| counts.ready),
        ReplicaCounts::serving(revision, |counts| counts.committed),
    );
    for ((row, counts), (serving, committed_serving)) in zip(zip(rows, revision), serving) {
        if is_retiring {
            row.retiring = *counts;
            row.baseline = counts.baseline();
            row.retiring_serving = committed_serving;
        }
        if has_replicas {
            row.old_replicas += counts.replicas;
            row.old_size = row.old_size.max(counts.baseline());
        }
        // A removed role has no minimum availability, so skip its ready groups.
        if row.role.desired == 0 {
            continue;
        }
        row.total_ready += counts.ready;
        row.total_serving += serving;
        if !is_retiring {
            row.other_old_committed += counts.committed;
            row.other_old_leader_only_ready += counts.leader_only_ready.count;
            row.other_old_serving += committed_serving;
        }
    }
}

/// Sets each role's `ceiling` (maximum replicas over all revisions), and its `excess` replicas
/// above that.
///
/// A role that shrinks from 8 to 4 groups already occupies the capacity for 8, so its ceiling is
/// `8 + maxSurge`. The ceiling is `4 + maxSurge` only if that capacity must be freed during the
/// rollout.
// Test: `ceiling_of_a_shrinking_role_is_based_on_its_old_size_unless_the_capacity_is_needed`.
fn set_ceilings(rows: &mut [RoleBounds], policy: ScaleDownPolicy) {
    let is_immediate = policy == ScaleDownPolicy::Immediate;
    let some_role_grows = rows.iter().any(|row| row.role.desired > row.old_size);
    for row in rows {
        let size = if is_immediate {
            row.role.desired
        } else if some_role_grows && row.role.max_surge == 0 {
            // `maxSurge: 0` suggests a full cluster. Limit a shrinking role to its new size,
            // because a growing role may need its capacity.
            row.role.desired
        } else {
            row.baseline.max(row.role.desired)
        };
        row.ceiling = size + row.role.max_surge;
        if (is_immediate || some_role_grows) && row.role.desired > 0 {
            row.excess = row.total_replicas().saturating_sub(row.ceiling);
        }
    }
}
