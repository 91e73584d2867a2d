//! Gives an old revision the roles that it lacks, if a stopped rollout has no complete revision.
//!
//! For example, the new prefill role is broken, and `maxUnavailable` has let the only old decode
//! group go. The old prefill is ready, but the old revision does not serve until decode runs in it
//! again.
// Test: `stalled_rollout_returns_retired_engines_to_the_old_revision`.

use std::iter::zip;

use super::running::{RunningRevision, RunningSlice};

/// An old revision that would serve if it had groups of its *empty* roles: those with desired
/// replicas of which it has a child, but no group.
pub(super) struct Completion<'a> {
    slice: &'a RunningSlice,
    /// The position of the old revision.
    index: usize,
    old: &'a RunningRevision,
    empty_roles: Vec<usize>,
}

impl<'a> Completion<'a> {
    /// Picks the longest-running revision that can be completed, unless one is complete. After a
    /// rollback there is none, because the user has rejected the revisions after the target.
    // Test: `old_revision_gets_back_the_role_that_the_rollout_has_retired`.
    pub fn find(slice: &'a RunningSlice) -> Option<Self> {
        let is_complete = |revision: &RunningRevision| {
            slice.serves(revision) && empty_roles(slice, revision).is_empty()
        };
        // Until the last write has been observed, a target that serves can seem incomplete, so
        // nothing moves. Test: `old_revision_gets_no_role_back_until_the_last_write_is_observed`.
        if !slice.is_settled() || slice.revisions.iter().any(is_complete) {
            return None;
        }
        zip(0.., &slice.revisions)
            .take_while(|(_, revision)| !revision.is_target)
            .map(|(index, old)| Self {
                slice,
                index,
                old,
                empty_roles: empty_roles(slice, old),
            })
            .find(|it| it.other_roles_are_ready() && it.fits_max_surge())
    }

    /// Checks whether the old revision gets groups of `role`.
    pub fn adds(&self, role: usize) -> bool {
        self.empty_roles.contains(&role)
    }

    /// Returns the next replicas of an empty role in each revision.
    ///
    /// The target shrinks first, and the old revision grows in the next reconcile. So `maxSurge`
    /// holds if a write fails, and the old groups find room on a full cluster.
    // Test: `paused_target_gives_up_at_most_one_group_while_its_router_is_down`.
    pub fn replicas(&self, role: usize) -> Vec<u64> {
        let has_shrunk = |role: &usize| self.target_replicas(*role) == self.kept(*role);
        let may_grow = self.empty_roles.iter().all(has_shrunk);
        let mut replicas = Vec::new();
        for (index, revision) in self.slice.revisions.iter().enumerate() {
            replicas.push(if revision.is_target {
                self.kept(role)
            } else if index == self.index && may_grow {
                self.slice.missing_groups(role).max(1)
            } else {
                revision.role(role).unwrap_or_default().replicas
            });
        }
        replicas
    }

    /// Checks whether the old revision still runs, and lacks nothing but its empty roles. Otherwise
    /// it would not serve with the added groups either.
    // Test: `old_revision_gets_back_the_role_that_the_rollout_has_retired`.
    fn other_roles_are_ready(&self) -> bool {
        let required = self.slice.required_roles(self.old);
        self.old
            .serves_with(required.filter(|role| !self.adds(*role)))
    }

    /// Checks whether each empty role can have an old group next to those that the target keeps.
    // Test: `old_revision_gets_back_the_role_that_the_rollout_has_retired`.
    fn fits_max_surge(&self) -> bool {
        self.empty_roles.iter().all(|&role| {
            let total: u64 = self.slice.counts(role).map(|it| it.replicas).sum();
            total - self.target_replicas(role) + self.kept(role) < self.ceiling(role)
        })
    }

    fn ceiling(&self, role: usize) -> u64 {
        let desired = self.slice.desired.get(role).copied().flatten().unwrap_or(0);
        desired + self.slice.limits.get(role).map_or(0, |it| it.max_surge)
    }

    /// Returns the groups of an empty role that stay in the target.
    fn kept(&self, role: usize) -> u64 {
        let needed = self.needed_by_broken_target(role);
        if self.slice.awaits_target {
            return needed;
        }
        // The target may only be restarting a group, so it makes room for no more than one.
        // Test: `paused_target_gives_up_at_most_one_group_while_its_router_is_down`.
        let capacity = self.ceiling(role).saturating_sub(1);
        needed.max(self.target_replicas(role).min(capacity))
    }

    /// Returns the groups of an empty role without which the target could not recover.
    // Tests: `old_revision_gets_back_the_role_that_the_rollout_has_retired`,
    // `old_revision_gets_the_role_that_was_scaled_up_from_0`.
    fn needed_by_broken_target(&self, role: usize) -> u64 {
        let Some(target) = self.target() else {
            return 0;
        };
        let counts = target.role(role).unwrap_or_default();
        // If another role of the target fails, that role shows when the target has recovered, so
        // this role needs no group for that.
        let fails_elsewhere = self.slice.required_roles(target).any(|other| {
            let counts = target.role(other).unwrap_or_default();
            !self.adds(other) && counts.replicas > 0 && counts.ready == 0
        });
        // A scale-up from 0 would have gone to the old revision if it had come after the stop.
        let is_scale_up = self.old.role(role).unwrap_or_default().baseline() == 0;
        if fails_elsewhere && (is_scale_up || counts.committed > 0) {
            0
        } else if is_scale_up {
            counts.replicas.min(1)
        } else {
            // The groups may be loading, and the rest of the target may only be waiting for them.
            counts.replicas
        }
    }

    fn target(&self) -> Option<&'a RunningRevision> {
        self.slice.revisions.iter().find(|it| it.is_target)
    }

    fn target_replicas(&self, role: usize) -> u64 {
        let counts = self.target().and_then(|target| target.role(role));
        counts.map_or(0, |counts| counts.replicas)
    }
}

fn empty_roles(slice: &RunningSlice, revision: &RunningRevision) -> Vec<usize> {
    zip(0.., zip(&slice.desired, &revision.roles))
        .filter(|(_, (desired, counts))| {
            **desired > Some(0) && counts.is_some_and(|counts| counts.replicas == 0)
        })
        .map(|(role, _)| role)
        .collect()
}
