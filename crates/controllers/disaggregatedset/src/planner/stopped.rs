//! Scales a slice whose rollout is stopped, for example by a pause or a missed deadline.
//!
//! No group is replaced. A scale-up goes to a revision that serves, and a scale-down first removes
//! the groups that do not serve. If no revision has all roles, `completion.rs` gives the missing
//! roles to an old revision.

mod completion;
mod running;

use std::iter::zip;

use self::completion::Completion;
pub use self::running::{RunningLimits, RunningRevision, RunningSlice};
use super::state::ReplicaCounts;

/// The next size of one role in one revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoppedSize {
    /// `spec.replicas`.
    pub replicas: u64,
    /// The role's [full size](ReplicaCounts::baseline), from which the rollout continues when it
    /// resumes.
    pub baseline: u64,
}

impl RunningSlice {
    /// Returns the next size of each role in each of [`Self::revisions`]; `None` where a revision
    /// lacks the role.
    pub fn next_sizes(&self) -> Vec<Vec<Option<StoppedSize>>> {
        let serves: Vec<bool> = self.revisions.iter().map(|r| self.serves(r)).collect();
        let is_observed = self.is_observed();
        let growing = self.growing_revisions(&serves, is_observed);
        let completion = Completion::find(self);
        let mut sizes: Vec<Vec<Option<StoppedSize>>> = vec![Vec::new(); self.revisions.len()];
        for (role, desired) in self.desired.iter().enumerate() {
            let current: Vec<u64> = self.counts(role).map(|counts| counts.replicas).collect();
            let next = match *desired {
                Some(0) if is_observed => self
                    .revisions
                    .iter()
                    .map(|it| self.kept_at_0(it, role))
                    .collect(),
                Some(desired) if is_observed && self.is_scaled_down(role, desired) => {
                    self.shrunk(role, desired, &serves)
                }
                Some(_) | None => current.clone(),
            };
            let next = match &completion {
                Some(completion) if completion.adds(role) => completion.replicas(role),
                Some(_) | None => self.grown(role, next, &growing, &serves),
            };
            let is_final = is_observed && next == current;
            for ((revision, sizes), replicas) in zip(zip(&self.revisions, &mut sizes), next) {
                sizes.push(revision.role(role).map(|_| StoppedSize {
                    replicas,
                    baseline: self.baseline(revision, role, is_final),
                }));
            }
        }
        sizes
    }

    /// Returns the next `initial-replicas` annotation (full size) of `role` in `revision`. The
    /// value drops only once a scale-down has finished, because later reconciles detect the
    /// scale-down by comparing it with the desired size.
    // Tests: `scale_down_waits_until_the_last_write_is_observed`,
    // `rollout_continues_from_the_size_to_which_the_slice_was_scaled`.
    fn baseline(&self, revision: &RunningRevision, role: usize, is_final: bool) -> u64 {
        let counts = revision.role(role).unwrap_or_default();
        let Some(&Some(desired)) = self.desired.get(role) else {
            return counts.initial;
        };
        // If the new revision was scaled to 0, keep its `initial-replicas` at 0 until it gets a
        // group. Otherwise it would look like a revision that has not been tried yet, and a failed
        // rollout would resume.
        // Test: `rollout_that_missed_its_deadline_returns_from_0_replicas_on_the_old_revision`.
        if revision.is_target && (desired == 0 || counts.baseline() == 0) {
            return 0;
        }
        let reached = if revision.is_target {
            desired
        } else if counts.baseline() == 0 {
            // The old revision never ran this role, so keep `initial-replicas` at 0. A higher value
            // would make the role required, and the revision would no longer count as serving.
            // Test: `old_revision_gets_no_baseline_for_a_role_that_it_never_ran`.
            0
        } else {
            // Raise an old revision's `initial-replicas` only to the role's number of ready groups.
            // The resumed rollout assumes that this many groups fit, and might otherwise free no
            // capacity for Pending new pods.
            // Test: `resumed_rollout_still_frees_capacity_for_several_smaller_groups`.
            self.counts(role).map(|counts| counts.committed).sum()
        };
        let baseline = counts.initial.max(reached.min(desired));
        if is_final {
            baseline.min(desired.max(counts.replicas))
        } else {
            baseline
        }
    }

    /// Returns the indexes of the revisions that may get the groups of a scale-up, in order of
    /// preference.
    fn growing_revisions(&self, serves: &[bool], is_observed: bool) -> Vec<usize> {
        // A scale-up prefers the oldest revision, which can seem not to serve until the last
        // replica change has been observed. In that case, grow nothing yet.
        // Test: `target_grows_only_once_its_groups_are_committed`.
        if !is_observed && serves.first() != Some(&true) {
            return Vec::new();
        }
        if serves.contains(&true) {
            return zip(0.., serves)
                .filter(|(_, serves)| **serves)
                .map(|(index, _)| index)
                .collect();
        }
        // No revision serves, so pick the oldest one that would have a group of every role after
        // the scale-up.
        // Tests: `revision_that_would_still_lack_a_role_does_not_grow`,
        // `pause_between_retirement_and_growth_restores_the_old_groups`.
        let can_serve = |revision: &RunningRevision| {
            self.required_roles(revision).all(|role| {
                revision
                    .role(role)
                    .is_some_and(|counts| counts.replicas > 0 || self.missing_groups(role) > 0)
            })
        };
        Vec::from_iter(self.revisions.iter().position(can_serve))
    }

    /// Adds the missing groups of `role` to the first of the `growing` revisions that has the role.
    fn grown(
        &self,
        role: usize,
        mut replicas: Vec<u64>,
        growing: &[usize],
        serves: &[bool],
    ) -> Vec<u64> {
        let has_role = |index: &&usize| {
            let revision = self.revisions.get(**index);
            revision.is_some_and(|revision| revision.role(role).is_some())
        };
        if let Some(index) = growing.iter().find(has_role)
            && let Some(count) = replicas.get_mut(*index)
        {
            let below_floor = self.groups_below_floor(role, *index, serves);
            *count += self.missing_groups(role).max(below_floor);
        }
        replicas
    }

    /// Returns how many groups to add to the revision at `growing` so that `role` meets
    /// `maxUnavailable`, as far as `maxSurge` allows.
    ///
    /// For example, 4 old groups serve next to a failing surge group. After a scale-up to 5 the
    /// total is correct, but `maxUnavailable: 0` requires 5 serving groups, so the result is 1.
    // Test: `broken_surge_group_does_not_take_the_place_of_one_that_serves`.
    fn groups_below_floor(&self, role: usize, growing: usize, serves: &[bool]) -> u64 {
        let (Some(&Some(desired)), Some(limit)) = (self.desired.get(role), self.limits.get(role))
        else {
            return 0;
        };
        // Add no groups in these cases:
        // - The revision is not known to serve, so more groups would not help.
        // - The role is new, and grows only as the roles that it replaces shrink.
        // - A scale-down is unfinished, and would remove the groups again.
        // Tests: `floor_is_restored_only_in_a_serving_revision_and_once_writes_are_observed`,
        // `renamed_role_keeps_its_groups_and_its_new_name_grows_only_in_proportion`.
        if serves.get(growing) != Some(&true)
            || !self.is_observed()
            || self.is_added(role)
            || self.is_scaled_down(role, desired)
        {
            return 0;
        }
        let (mut total, mut usable) = (0, 0);
        for (index, (counts, serves)) in zip(self.counts(role), serves).enumerate() {
            total += counts.replicas;
            if index == growing {
                usable += counts.replicas;
            } else if *serves {
                usable += counts.committed;
            }
        }
        let floor = desired.saturating_sub(limit.max_unavailable);
        let headroom = (desired + limit.max_surge).saturating_sub(total);
        floor.saturating_sub(usable).min(headroom)
    }

    /// Checks whether the user has lowered the replicas of `role`. Comparing the total with
    /// `desired` would not work, because a stopped rollout can have surge groups.
    // Tests: `slice_that_is_not_scaled_keeps_its_groups_and_needs_no_requeue`,
    // `old_revision_above_the_desired_size_shrinks_even_if_the_target_records_that_size`.
    fn is_scaled_down(&self, role: usize, desired: u64) -> bool {
        let target = self.revisions.iter().find(|revision| revision.is_target);
        let recorded = match target.and_then(|target| target.role(role)) {
            Some(counts) => Some(counts.initial),
            None => self.counts(role).map(|counts| counts.initial).max(),
        };
        recorded > Some(desired) || self.counts(role).any(|counts| counts.replicas > desired)
    }

    /// Returns how many replicas `revision` keeps of a role that the spec scales to 0.
    ///
    /// The old templates may need that role, even if the new ones do not. So an old revision keeps
    /// the role's ready groups while its other roles run.
    // Test: `both_planners_need_a_role_at_0_only_in_an_old_revision`.
    fn kept_at_0(&self, revision: &RunningRevision, role: usize) -> u64 {
        let counts = revision
            .role(role)
            .unwrap_or_default()
            .with_leader_only_ready();
        let keeps_running = zip(&self.desired, &revision.roles)
            .any(|(desired, other)| *desired > Some(0) && other.is_some_and(|it| it.replicas > 0));
        if revision.is_target || !keeps_running || counts.ready == 0 {
            return 0;
        }
        counts.replicas.saturating_sub(counts.unready_tail)
    }

    /// Returns the replicas of `role` in each revision after a scale-down to `desired`.
    ///
    /// Each revision keeps at least one group, so that it can still serve or show that it has
    /// recovered. The total can therefore exceed `desired`: scaling 3 serving old groups and 1
    /// failing new group to 2 leaves 2 old groups and the new one.
    // Tests: `scaling_down_and_up_again_loses_no_serving_group`,
    // `scale_down_removes_unready_groups_first_and_divides_the_rest`.
    fn shrunk(&self, role: usize, desired: u64, serves: &[bool]) -> Vec<u64> {
        let mut rows: Vec<(ReplicaCounts, bool, u64)> = zip(self.counts(role), serves)
            .map(|(counts, serves)| (counts, *serves, counts.replicas.min(desired)))
            .collect();
        let total: u64 = rows.iter().map(|(_, _, next)| next).sum();
        let mut surplus = total.saturating_sub(desired);

        // First remove the groups that do not serve, starting with the newest revision.
        let (mut serving, mut undivided) = (0_u64, 0_u64);
        for (counts, serves, next) in rows.iter_mut().rev() {
            let not_serving = if *serves {
                counts.unready_tail.saturating_sub(counts.replicas - *next)
            } else {
                *next
            };
            let removed = surplus.min(not_serving).min(next.saturating_sub(1));
            *next -= removed;
            surplus -= removed;
            if *serves {
                serving += counts.committed.saturating_sub(counts.lost_at(*next));
                undivided += *next;
            }
        }

        // Divide the remaining scale-down among the serving revisions by size, so that each keeps
        // its roles in proportion.
        surplus = surplus.min(serving.saturating_sub(desired));
        for (_, serves, next) in rows.iter_mut().rev() {
            if !*serves || *next == 0 {
                continue;
            }
            let removed = surplus.saturating_mul(*next).div_ceil(undivided);
            let removed = removed.min(*next - 1);
            undivided -= *next;
            *next -= removed;
            surplus -= removed;
        }
        rows.into_iter().map(|(_, _, next)| next).collect()
    }
}
