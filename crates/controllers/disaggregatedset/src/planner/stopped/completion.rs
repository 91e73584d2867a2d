//! Scales up the roles that an old revision lacks, if a rollout is stopped and no revision serves
//! with all roles.
//!
//! For example, the new prefill role is failing, and the rollout has already removed the only old
//! decode group. The old prefill groups are ready, but cannot serve until the old decode role has a
//! group again.
// Test: `stalled_rollout_returns_retired_engines_to_the_old_revision`.

use std::iter::zip;

use super::running::{RunningRevision, RunningSlice};

/// An old revision that would serve again if its *empty* roles were scaled up. An empty role has 0
/// replicas in this revision, although the spec asks for some.
pub(super) struct Completion<'a> {
    slice: &'a RunningSlice,
    /// The index of `old` in the slice's revisions.
    index: usize,
    old: &'a RunningRevision,
    empty_roles: Vec<usize>,
}

impl<'a> Completion<'a> {
    /// Picks the oldest revision that would serve if its missing roles were scaled up. Returns
    /// `None` if a revision already serves with all roles. Never picks a revision that was rolled
    /// back.
    // Test: `old_revision_gets_back_the_role_that_the_rollout_has_retired`.
    pub fn find(slice: &'a RunningSlice) -> Option<Self> {
        let is_complete = |revision: &RunningRevision| {
            slice.serves(revision) && empty_roles(slice, revision).is_empty()
        };
        // Change nothing until the last replica change has been observed. Before that, a serving
        // revision can appear to lack a role.
        // Test: `old_revision_gets_no_role_back_until_the_last_write_is_observed`.
        if !slice.is_observed() || slice.revisions.iter().any(is_complete) {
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

    /// Checks whether `role` is to be scaled up from 0 in the old revision.
    pub fn adds(&self, role: usize) -> bool {
        self.empty_roles.contains(&role)
    }

    /// Returns each revision's next replicas of a `role` that is scaled up from 0 in the old
    /// revision.
    ///
    /// The new revision shrinks first, and the old revision grows in the next reconcile. This
    /// respects `maxSurge` if a write fails, and frees capacity on a full cluster.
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

    /// Checks whether every old role that still has replicas has a ready group. Otherwise, adding
    /// the missing roles would not make the revision serve. A revision that has given up all its
    /// roles returns only if it has served, and the new one is failing or past its deadline.
    // Tests: `old_revision_gets_back_the_role_that_the_rollout_has_retired`,
    // `revision_without_groups_returns_only_if_it_has_served`.
    fn other_roles_are_ready(&self) -> bool {
        let required = self.slice.required_roles(self.old);
        let mut others = required.filter(|role| !self.adds(*role)).peekable();
        match others.peek() {
            Some(_) => self.old.serves_with(others),
            None => self.slice.awaits_target && self.old.has_served && !self.empty_roles.is_empty(),
        }
    }

    /// Checks whether `maxSurge` allows one more old group of each missing role, after the new
    /// revision has shrunk.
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

    /// Returns how many groups of `role` the new revision keeps when the old revision scales that
    /// role up from 0.
    fn kept(&self, role: usize) -> u64 {
        let needed = self.needed_for_target_recovery(role);
        if self.slice.awaits_target {
            return needed;
        }
        // The new revision is not known to be failing, so remove only as many of its groups as one
        // old group needs to fit within `maxSurge`.
        // Test: `paused_target_gives_up_at_most_one_group_while_its_router_is_down`.
        let below_ceiling = self.ceiling(role).saturating_sub(1);
        needed.max(self.target_replicas(role).min(below_ceiling))
    }

    /// Returns how many groups of `role` a failing new revision must keep to be able to recover.
    // Tests: `old_revision_gets_back_the_role_that_the_rollout_has_retired`,
    // `old_revision_gets_the_role_that_was_scaled_up_from_0`.
    fn needed_for_target_recovery(&self, role: usize) -> u64 {
        let Some(target) = self.target() else {
            return 0;
        };
        let counts = target.role(role).unwrap_or_default();
        // If another new role has no ready group, watching that role is enough to notice a
        // recovery. The new revision may then do without groups of `role`.
        let fails_elsewhere = self.slice.required_roles(target).any(|other| {
            let counts = target.role(other).unwrap_or_default();
            !self.adds(other) && counts.replicas > 0 && counts.ready == 0
        });
        // True if the old revision never ran this role, so that its new groups replaced no old
        // ones.
        let is_scale_up = self.old.role(role).unwrap_or_default().baseline() == 0;
        if fails_elsewhere && (is_scale_up || counts.committed > 0) {
            0
        } else if is_scale_up {
            counts.replicas.min(1)
        } else {
            // Keep the role's new groups. They may still be starting, and the other new roles may
            // need them to become ready.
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
