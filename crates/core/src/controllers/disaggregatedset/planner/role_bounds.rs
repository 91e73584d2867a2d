//! Derives each role's floor, ceiling and sums over the revisions, for one choice of the
//! [active](super::state::ReplicaStep) revision.

use std::iter::zip;

use lws_api::disaggregatedset::ScaleDownPolicy;

use super::state::{ReplicaCounts, RoleState, SliceRollout};

/// The limits of one role, and its groups in all revisions.
#[derive(Clone, Debug, Default)]
pub(super) struct RoleBounds {
    pub role: RoleState,

    /// The *floor*: groups that must stay available over all revisions. It is normally
    /// `desired - maxUnavailable`.
    pub floor: u64,
    /// The *ceiling*: the most replicas over all revisions. It is normally `desired + maxSurge`.
    pub ceiling: u64,
    /// Replicas above the ceiling that may retire regardless of the other roles' progress.
    pub excess: u64,

    /// Groups of the active revision.
    pub retiring: ReplicaCounts,
    /// Full size in the active revision.
    pub baseline: u64,
    /// Committed serving groups of the active revision.
    pub retiring_serving: u64,
    /// Committed groups of the inactive revisions, whether or not they serve.
    pub other_old_committed: u64,
    /// Committed serving groups of the inactive revisions.
    pub other_old_serving: u64,
    /// Groups of the target.
    pub target: ReplicaCounts,
    /// Committed serving groups of the target.
    pub target_serving: u64,

    /// Replicas of all old revisions.
    pub old_replicas: u64,
    /// Largest baseline among the old revisions that have replicas.
    pub old_size: u64,
    /// Ready groups of all revisions, whether or not they serve or are committed.
    pub total_ready: u64,
    /// [Doubtful](super::LeaderOnlyReadyGroups) groups of the inactive revisions.
    pub other_old_leader_only_ready: u64,
    /// Serving groups of all revisions, whether or not they are committed.
    pub total_serving: u64,
}

impl RoleBounds {
    /// Computes one row per role, for retiring the old revision at index `retiring`, if any.
    pub fn rows(rollout: &SliceRollout, retiring: Option<usize>) -> Vec<Self> {
        let mut rows = target_rows(rollout);
        for (index, revision) in rollout.old.iter().enumerate() {
            add_old_revision(&mut rows, revision, Some(index) == retiring);
        }
        set_ceilings(&mut rows, rollout.policy);
        rows
    }

    /// Returns the committed serving groups outside the active revision.
    pub fn serving_elsewhere(&self) -> u64 {
        self.other_old_serving + self.target_serving
    }

    /// Returns the committed groups outside the active revision, whether or not they serve.
    pub fn committed_elsewhere(&self) -> u64 {
        if self.role.desired == 0 {
            // The target is about to lose its groups of this role.
            return self.other_old_committed;
        }
        self.other_old_committed + self.target.committed
    }

    /// Returns the replicas of all revisions.
    pub fn total_replicas(&self) -> u64 {
        self.old_replicas + self.target.replicas
    }

    /// Checks whether other roles must leave room for this one. That is the case if its new pods
    /// are unschedulable, and it has either freed the room for them or has no ready new group,
    /// without which the target cannot serve.
    // Test: `surge_group_is_withdrawn_for_a_role_without_a_ready_new_group`.
    pub fn needs_capacity_from_other_roles(&self) -> bool {
        self.role.is_unschedulable && self.target.committed < self.freed().max(1)
    }

    /// Returns how many groups of the target take the place of retired ones.
    pub fn freed(&self) -> u64 {
        if self.old_size == 0 {
            return self.role.desired;
        }
        self.size_in_place().saturating_sub(self.old_replicas)
    }

    /// Returns the role's groups in a rollout *in place*, which needs no spare capacity.
    pub fn size_in_place(&self) -> u64 {
        self.old_size.min(self.role.desired)
    }

    /// Checks whether the role has no Ready leader in the active revision. In a revision that is
    /// given up, every role counts as broken.
    pub fn is_broken(&self, was_rolled_back: bool) -> bool {
        was_rolled_back || self.retiring.with_leader_only_ready().ready == 0
    }

    /// Checks whether the role has groups above its ceiling and cannot schedule its new pods.
    pub fn has_unschedulable_surge(&self) -> bool {
        self.role.is_unschedulable && self.total_replicas() > self.ceiling
    }
}

/// Builds one row per role with the groups of the target.
fn target_rows(rollout: &SliceRollout) -> Vec<RoleBounds> {
    let serving = zip(
        rollout.target_serving_of(|counts| counts.ready),
        rollout.target_serving(),
    );
    let mut rows = Vec::new();
    for (role, (serving, committed_serving)) in zip(&rollout.roles, serving) {
        let mut row = RoleBounds {
            role: *role,
            // Based on the desired size, so that old groups keep serving during a scale-up.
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

/// Adds the groups of one old revision to the sums.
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
        // The availability of a removed role does not matter.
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

/// Sets the ceilings, and the excess above them.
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
            // Without surge the cluster may be full, and then the role that grows needs the
            // capacity of the role that shrinks.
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
