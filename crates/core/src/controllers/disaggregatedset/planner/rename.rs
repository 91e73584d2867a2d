//! Pairs the roles that an update removes with those that it adds, so that the rest of the planner
//! sees a renamed role as one role.
//!
//! On its own, a removed role has a floor of 0 and an added role has no old groups to wait for, so
//! the first would stop at once and the second start at full size.
// Test: `renaming_all_roles_takes_the_steps_of_a_template_change`.

use std::cmp::Reverse;
use std::iter::zip;

use super::state::{ReplicaCounts, ReplicaStep, RoleState, SliceRollout};

/// The positions of the old and the new name of each renamed role, for each old revision.
pub(super) struct Renames(Vec<Vec<(usize, usize)>>);

impl Renames {
    pub fn find(rollout: &SliceRollout) -> Self {
        let old = rollout.old.iter();
        Self(
            old.map(|revision| pairs(&rollout.roles, revision))
                .collect(),
        )
    }

    /// Returns the rollout as if its old groups already had the new names.
    pub fn with_new_names(&self, rollout: &SliceRollout) -> SliceRollout {
        let mut renamed = rollout.clone();
        for (revision, pairs) in zip(&mut renamed.old, &self.0) {
            for (old, new) in pairs {
                revision.swap(*old, *new);
            }
        }
        // The sub-roles of a shared child move with their counts. Otherwise a renamed one would
        // seem to retire entirely, and nothing would protect its ready groups.
        // Test: `renamed_sub_role_loses_no_ready_group_to_the_retirement_of_another`.
        for child in &mut renamed.shared_children {
            for (old, new) in self.in_revision(Some(child.revision)) {
                for sub_role in &mut child.sub_roles {
                    if sub_role.role == old {
                        sub_role.role = new;
                    } else if sub_role.role == new {
                        sub_role.role = old;
                    }
                }
            }
        }
        renamed
    }

    /// Translates a step of that rollout to the names that the old groups really have.
    pub fn with_old_names(&self, mut step: ReplicaStep) -> ReplicaStep {
        for (old, new) in self.in_revision(step.retiring) {
            step.old.swap(old, new);
        }
        step
    }

    fn in_revision(&self, index: Option<usize>) -> impl Iterator<Item = (usize, usize)> {
        let pairs = index.and_then(|index| self.0.get(index));
        pairs.into_iter().flatten().copied()
    }
}

/// Pairs the removed roles of an old revision with the added ones, largest first. Those that are
/// left over are plain removals or additions.
///
/// The spec does not say which role replaces which. If only names change, this order pairs roles of
/// the same size and `maxUnavailable`, which have the same floor.
// Tests: `renaming_all_roles_takes_the_steps_of_a_template_change`,
// `role_that_is_split_keeps_the_floor_of_the_largest_new_role`.
fn pairs(roles: &[RoleState], revision: &[ReplicaCounts]) -> Vec<(usize, usize)> {
    let (mut removed, mut added) = (Vec::new(), Vec::new());
    for (index, (role, old)) in zip(roles, revision).enumerate() {
        match (old.baseline(), role.desired) {
            (size @ 1.., 0) => removed.push((Reverse(size), role.max_unavailable, index)),
            (0, size @ 1..) => added.push((Reverse(size), role.max_unavailable, index)),
            _ => {}
        }
    }
    removed.sort();
    added.sort();
    zip(removed, added)
        .map(|((.., old), (.., new))| (old, new))
        .collect()
}
