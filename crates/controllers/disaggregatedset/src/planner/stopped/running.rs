//! Determines which revisions of a slice serve and how many groups are missing, while its rollout
//! is stopped.

use lws_model::serving::revision_serves;

use crate::planner::state::ReplicaCounts;

/// The revisions of a slice whose rollout is stopped, for example by a pause. In the per-role
/// lists, each sub-role counts as a role.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunningSlice {
    /// Desired replicas; `None` for a role that was removed from the spec.
    pub desired: Vec<Option<u64>>,
    /// The rollout limits of each role.
    pub limits: Vec<RunningLimits>,
    /// The revisions that have LeaderWorkerSets, oldest first.
    pub revisions: Vec<RunningRevision>,
    /// Whether the rollout stopped because the new revision is failing, lacks capacity or missed
    /// its deadline.
    pub awaits_target: bool,
}

/// The rollout limits of one role of a [`RunningSlice`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RunningLimits {
    /// `maxSurge`, in groups.
    pub max_surge: u64,
    /// `maxUnavailable`, in groups.
    pub max_unavailable: u64,
}

/// One revision of a [`RunningSlice`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunningRevision {
    /// Whether this is the revision of the current spec.
    pub is_target: bool,
    /// Whether each role that the revision ran has been available.
    pub has_served: bool,
    /// The groups of each role; `None` if the revision has no child for the role.
    pub roles: Vec<Option<ReplicaCounts>>,
}

impl RunningSlice {
    /// Checks whether every role that `revision` requires has a ready group. New groups count only
    /// after `minReadySeconds`.
    // Test: `target_grows_only_once_its_groups_are_committed`.
    pub fn serves(&self, revision: &RunningRevision) -> bool {
        revision.serves_with(self.required_roles(revision))
    }

    /// Checks whether every StatefulSet or Deployment has observed its last replica change. Until
    /// then, it is unknown which groups serve.
    // Test: `scale_down_waits_until_the_last_write_is_observed`.
    pub fn is_observed(&self) -> bool {
        let mut counts = self.revisions.iter().flat_map(|r| r.roles.iter().flatten());
        !counts.any(|counts| counts.has_unobserved_write())
    }

    /// Returns how many groups must be added for `role` to reach its desired size over all
    /// revisions.
    pub(super) fn missing_groups(&self, role: usize) -> u64 {
        let desired = self.desired.get(role).copied().flatten().unwrap_or(0);
        let needed = if self.is_added(role) {
            self.added_role_size(desired)
        } else {
            desired
        };
        needed.saturating_sub(self.counts(role).map(|counts| counts.replicas).sum())
    }

    pub(super) fn is_added(&self, role: usize) -> bool {
        self.old_revisions().all(|old| old.role(role).is_none())
    }

    /// Returns how many groups a role that the update adds should have now. It may be a removed
    /// role under a new name, so it grows only in proportion as the removed roles shrink.
    // Test: `renamed_role_keeps_its_groups_and_its_new_name_grows_only_in_proportion`.
    fn added_role_size(&self, desired: u64) -> u64 {
        let mut share = desired;
        for (role, in_spec) in self.desired.iter().enumerate() {
            if in_spec.is_some() {
                continue;
            }
            let old = || self.old_revisions().filter_map(move |old| old.role(role));
            let size = old().map(ReplicaCounts::baseline).max().unwrap_or(0);
            let retired = size.saturating_sub(old().map(|counts| counts.replicas).sum());
            if let Some(replaced) = desired.saturating_mul(retired).checked_div(size) {
                share = share.min(replaced);
            }
        }
        share
    }

    /// Lists the roles without which `revision` cannot serve.
    // Test: `revision_serves_without_a_role_that_is_scaled_to_0`.
    pub(super) fn required_roles(&self, revision: &RunningRevision) -> impl Iterator<Item = usize> {
        self.desired
            .iter()
            .enumerate()
            .filter(move |(role, desired)| match desired {
                _ if revision.is_target => **desired > Some(0),
                // A role that the spec scales to 0 is required only while it still has old
                // replicas.
                Some(0) => revision.role(*role).is_some_and(|old| old.replicas > 0),
                Some(_) | None => revision.role(*role).is_some_and(|old| old.baseline() > 0),
            })
            .map(|(role, _)| role)
    }

    /// Lists the groups of `role` in each revision, with zeros where a revision lacks it.
    pub(super) fn counts(&self, role: usize) -> impl Iterator<Item = ReplicaCounts> {
        self.revisions
            .iter()
            .map(move |revision| revision.role(role).unwrap_or_default())
    }

    fn old_revisions(&self) -> impl Iterator<Item = &RunningRevision> {
        self.revisions.iter().filter(|revision| !revision.is_target)
    }
}

impl RunningRevision {
    /// Checks whether `required` is not empty and each of its roles has a ready group in this
    /// revision.
    pub(super) fn serves_with(&self, required: impl Iterator<Item = usize>) -> bool {
        let has_group = |role| match self.role(role) {
            Some(counts) if self.is_target => counts.committed > 0,
            Some(counts) => counts.ready.min(counts.replicas) > 0,
            None => false,
        };
        let mut roles = required.map(|role| (true, has_group(role))).peekable();
        roles.peek().is_some() && revision_serves(roles)
    }

    pub(super) fn role(&self, role: usize) -> Option<ReplicaCounts> {
        self.roles.get(role).copied().flatten()
    }
}
