//! Scales a slice whose rollout is stopped.
//!
//! No group is replaced, so the replicas change only as far as the desired size requires. Growth
//! goes to a revision that serves, and a scale-down first removes the groups that do not serve. If
//! no revision has all roles, `completion.rs` moves the missing ones to an old revision.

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
    /// The [baseline](ReplicaCounts::baseline), from which the rollout continues.
    pub baseline: u64,
}

impl RunningSlice {
    /// Returns the next sizes, indexed like [`Self::revisions`] and their roles.
    pub fn next_sizes(&self) -> Vec<Vec<Option<StoppedSize>>> {
        let serves: Vec<bool> = self.revisions.iter().map(|r| self.serves(r)).collect();
        let is_settled = self.is_settled();
        let growing = self.growing_revisions(&serves, is_settled);
        let completion = Completion::find(self);
        let mut sizes: Vec<Vec<Option<StoppedSize>>> = vec![Vec::new(); self.revisions.len()];
        for (role, desired) in self.desired.iter().enumerate() {
            let current: Vec<u64> = self.counts(role).map(|counts| counts.replicas).collect();
            let next = match *desired {
                Some(0) if is_settled => self
                    .revisions
                    .iter()
                    .map(|it| self.kept_at_0(it, role))
                    .collect(),
                Some(desired) if is_settled && self.is_scaled_down(role, desired) => {
                    self.shrunk(role, desired, &serves)
                }
                Some(_) | None => current.clone(),
            };
            let next = match &completion {
                Some(completion) if completion.adds(role) => completion.replicas(role),
                Some(_) | None => self.grown(role, next, &growing, &serves),
            };
            let is_final = is_settled && next == current;
            for ((revision, sizes), replicas) in zip(zip(&self.revisions, &mut sizes), next) {
                sizes.push(revision.role(role).map(|_| StoppedSize {
                    replicas,
                    baseline: self.baseline(revision, role, is_final),
                }));
            }
        }
        sizes
    }

    /// Returns the next baseline of `role` in `revision`. It falls only once the replicas are
    /// final, because until then it is the record of a scale-down.
    // Tests: `scale_down_waits_until_the_last_write_is_observed`,
    // `rollout_continues_from_the_size_to_which_the_slice_was_scaled`.
    fn baseline(&self, revision: &RunningRevision, role: usize, is_final: bool) -> u64 {
        let counts = revision.role(role).unwrap_or_default();
        let Some(&Some(desired)) = self.desired.get(role) else {
            return counts.initial;
        };
        // A target that was scaled to 0 keeps a baseline of 0 until it gets a group. That
        // distinguishes it from a target whose rollout is about to begin.
        // Test: `rollout_that_missed_its_deadline_returns_from_0_replicas_on_the_old_revision`.
        if revision.is_target && (desired == 0 || counts.baseline() == 0) {
            return 0;
        }
        let reached = if revision.is_target {
            desired
        } else if counts.baseline() == 0 {
            // A baseline would make the revision depend on a role that it never ran.
            // Test: `old_revision_gets_no_baseline_for_a_role_that_it_never_ran`.
            0
        } else {
            // The baseline rises only to a size that the role has reached. On a full cluster, a
            // rollout makes room based on the old size, and would assume capacity that the role
            // never had. Test: `resumed_rollout_still_makes_room_for_several_smaller_groups`.
            self.counts(role).map(|counts| counts.committed).sum()
        };
        let baseline = counts.initial.max(reached.min(desired));
        if is_final {
            baseline.min(desired.max(counts.replicas))
        } else {
            baseline
        }
    }

    /// Returns the positions of the revisions that may get more groups, in the order of preference.
    fn growing_revisions(&self, serves: &[bool], is_settled: bool) -> Vec<usize> {
        // No revision grows until the last write has been observed, because the preferred revision
        // may turn out to serve. Test: `target_grows_only_once_its_groups_are_committed`.
        if !is_settled && serves.first() != Some(&true) {
            return Vec::new();
        }
        if serves.contains(&true) {
            return zip(0.., serves)
                .filter(|(_, serves)| **serves)
                .map(|(index, _)| index)
                .collect();
        }
        // Groups are of no use in a revision that would still lack one of its roles.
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

    /// Returns the groups that the revision at `growing` needs so that `role` meets
    /// `maxUnavailable`, as far as `maxSurge` allows.
    ///
    /// For example, 4 old groups serve next to a broken surge group. A scale-up to 5 leaves no
    /// group missing, but with `maxUnavailable: 0` all 5 must serve.
    // Test: `broken_surge_group_does_not_take_the_place_of_one_that_serves`.
    fn groups_below_floor(&self, role: usize, growing: usize, serves: &[bool]) -> u64 {
        let (Some(&Some(desired)), Some(limit)) = (self.desired.get(role), self.limits.get(role))
        else {
            return 0;
        };
        // More groups help only a revision that is known to serve, and an added role gets no more
        // than its share. An unfinished scale-down would take the groups away again before they are
        // ready.
        // Tests: `floor_is_restored_only_in_a_serving_revision_and_once_the_slice_has_settled`,
        // `renamed_role_keeps_its_groups_and_its_new_name_only_its_share`.
        if serves.get(growing) != Some(&true)
            || !self.is_settled()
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
        let capacity = (desired + limit.max_surge).saturating_sub(total);
        floor.saturating_sub(usable).min(capacity)
    }

    /// Checks whether the user has lowered the replicas of `role`. The total does not show that,
    /// because a rollout can stop with surge groups.
    // Tests:
    // `slice_that_is_not_scaled_keeps_its_groups_and_needs_no_requeue`, `old_revision_above_the_desired_size_shrinks_even_if_the_target_records_that_size`.
    fn is_scaled_down(&self, role: usize, desired: u64) -> bool {
        let target = self.revisions.iter().find(|revision| revision.is_target);
        let recorded = match target.and_then(|target| target.role(role)) {
            Some(counts) => Some(counts.initial),
            None => self.counts(role).map(|counts| counts.initial).max(),
        };
        recorded > Some(desired) || self.counts(role).any(|counts| counts.replicas > desired)
    }

    /// Returns the replicas that `revision` keeps of a role that is scaled to 0.
    ///
    /// The old templates may need that role, even if the new ones do not. So an old revision keeps
    /// its ready groups while its other roles run.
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
    /// Each revision keeps one group, because its other roles cannot serve without it, and because
    /// a target without groups could not show that it has recovered.
    ///
    /// For example, 3 old groups serve and 1 new group is broken. For 2 replicas the result is 2
    /// old groups and the new one: removing another old group would leave only 1 that serves.
    // Tests: `scaling_down_and_up_again_loses_no_serving_group`,
    // `scale_down_removes_unready_groups_first_and_divides_the_rest`.
    fn shrunk(&self, role: usize, desired: u64, serves: &[bool]) -> Vec<u64> {
        let mut rows: Vec<(ReplicaCounts, bool, u64)> = zip(self.counts(role), serves)
            .map(|(counts, serves)| (counts, *serves, counts.replicas.min(desired)))
            .collect();
        let total: u64 = rows.iter().map(|(_, _, next)| next).sum();
        let mut surplus = total.saturating_sub(desired);

        // Groups that do not serve go first, starting with the newest revision.
        let (mut serving, mut undivided) = (0_u64, 0_u64);
        for (counts, serves, next) in rows.iter_mut().rev() {
            let idle = if *serves {
                counts.unready_tail.saturating_sub(counts.replicas - *next)
            } else {
                *next
            };
            let removed = surplus.min(idle).min(next.saturating_sub(1));
            *next -= removed;
            surplus -= removed;
            if *serves {
                serving += counts.committed.saturating_sub(counts.lost_at(*next));
                undivided += *next;
            }
        }

        // The serving revisions share the rest, which keeps the roles of each in proportion.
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
