//! Pairs the roles that an update removes with those that it adds, so that the rest of the planner
//! sees a renamed role as one role.
//!
//! Without the pairing, the removed role would stop at once, and the added role would start at full
//! size.
// Test: `renaming_all_roles_takes_the_steps_of_a_template_change`.

use std::cmp::Reverse;
use std::iter::zip;

use super::state::{ReplicaCounts, ReplicaStep, RoleState, SliceRollout};

/// For each old revision, the role indexes (old name, new name) of each renamed role.
pub(super) struct Renames(Vec<Vec<(usize, usize)>>);

impl Renames {
    pub fn find(rollout: &SliceRollout) -> Self {
        let old = rollout.old.iter();
        Self(
            old.map(|revision| pairs(&rollout.roles, revision))
                .collect(),
        )
    }

    /// Returns a copy of `rollout` in which the old groups of renamed roles are counted under the
    /// new names.
    pub fn with_new_names(&self, rollout: &SliceRollout) -> SliceRollout {
        let mut renamed = rollout.clone();
        for (revision, pairs) in zip(&mut renamed.old, &self.0) {
            for (old, new) in pairs {
                revision.swap(*old, *new);
            }
        }
        // Rename the sub-roles too. Otherwise a renamed sub-role would seem to be scaled to 0, and
        // its ready groups would not be protected.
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

    /// Reverses [`Self::with_new_names`] for `step`, so that its old counts use the real role
    /// names.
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

/// Guesses which roles were renamed, because the spec does not say. Sorts the removed and the added
/// roles by size, largest first, and pairs them in that order.
///
/// If only names change, each pair has the same size and `maxUnavailable`. Unpaired roles are plain
/// removals or additions.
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
