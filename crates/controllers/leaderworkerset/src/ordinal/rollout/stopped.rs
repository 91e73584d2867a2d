//! Chooses the replicas and partition of the leader StatefulSet while its rollout is paused or past
//! its deadline.
//!
//! A StatefulSet creates a leader below the partition from the last revision that was completely
//! rolled out. So raising the partition with a scale-up adds groups of that old revision. Updated
//! groups that end up below the partition keep running, but restart on the old revision if they
//! fail.

use super::{
    GroupState, GroupStates, Rollout, RolloutStep, StsState, count, count_except, first_accepted,
};
use crate::limits::RolloutLimits;
use crate::stop::NewGroups;

/// Returns the next replicas and partition of a rollout that is paused or past its deadline. The
/// partition stays above all old groups, so none is replaced.
pub(crate) fn next_step(
    limits: RolloutLimits,
    current: StsState,
    template_changed: bool,
    groups: &GroupStates,
) -> RolloutStep {
    // Raise the baseline (the group count from which `maxUnavailable` is subtracted) to the number
    // of ready groups. Otherwise resuming could replace all the groups of a scale-up at once.
    let ready = count(groups, 0..u32::MAX, |group| group.is_ready);
    let recorded = current.baseline.unwrap_or(current.desired_replicas);
    let baseline = limits.raise_baseline(recorded, ready);
    let rollout = Rollout {
        limits,
        groups,
        exhausted: 0,
        floor: limits.floor(Some(baseline)),
        replicas: current
            .replicas
            .saturating_sub(current.eviction_surge)
            .min(limits.max_replicas()),
    };
    let stopped = StoppedRollout { rollout, current };
    // With a new template, the partition is above every group, so that the write replaces none.
    // Test: `new_template_raises_the_partition_above_every_group`.
    let (replicas, partition) = if template_changed {
        let replicas = stopped.replicas(false);
        (replicas, replicas)
    } else {
        let adds_new = stopped.adds_new_groups();
        let replicas = stopped.replicas(adds_new);
        (replicas, stopped.partition(replicas, adds_new))
    };
    RolloutStep {
        partition: partition.max(limits.user_partition),
        replicas,
        baseline: Some(baseline),
        on_delete: false,
    }
}

/// Raises the replicas of `step` to `replicas`, for the groups that replace evicted ones. Like the
/// groups of a scale-up, they get a revision that serves.
// Test: `replacement_in_a_stopped_rollout_gets_a_revision_that_serves`.
pub(crate) fn with_replacements(
    step: RolloutStep,
    replicas: u32,
    limits: RolloutLimits,
    current: StsState,
    template_changed: bool,
    groups: &GroupStates,
) -> RolloutStep {
    if replicas <= step.replicas {
        return step;
    }
    let rollout = Rollout {
        limits,
        groups,
        exhausted: 0,
        floor: limits.floor(step.baseline),
        replicas: current.replicas,
    };
    let stopped = StoppedRollout { rollout, current };
    let partition = if template_changed {
        replicas
    } else {
        stopped.partition(replicas, stopped.adds_new_groups())
    };
    RolloutStep {
        partition: partition.max(step.partition),
        replicas,
        ..step
    }
}

/// Counts the groups of the new revision. A missing group at or above the partition counts too,
/// because it will be created from the new template.
pub(crate) fn new_groups(current: StsState, groups: &GroupStates) -> NewGroups {
    let missing = count_except(groups, current.partition..current.replicas, |_| true);
    NewGroups {
        requested: count(groups, 0..u32::MAX, |group| group.is_updated).saturating_add(missing),
        available: count(groups, 0..u32::MAX, GroupState::is_done),
    }
}

#[derive(Clone, Copy)]
struct StoppedRollout<'a> {
    rollout: Rollout<'a>,
    current: StsState,
}

impl StoppedRollout<'_> {
    /// Returns whether a scale-up adds groups of the new revision. It does if only the new revision
    /// has ready groups.
    // Test: `paused_rollout_adds_new_groups_only_if_the_old_revision_is_down`.
    fn adds_new_groups(self) -> bool {
        let old_serves = count(
            self.rollout.groups,
            0..u32::MAX,
            GroupState::is_old_and_ready,
        ) > 0;
        self.rollout.done() > 0 && !old_serves
    }

    /// Returns the replica count, which changes only if the LeaderWorkerSet is scaled.
    fn replicas(self, adds_new: bool) -> u32 {
        let Self { rollout, current } = self;
        let desired = rollout.limits.desired_replicas;
        if current.desired_replicas == desired {
            return rollout.replicas.max(desired);
        }
        // Make up for unready groups of the new revision by adding old groups, up to `maxSurge`, so
        // that the desired number of groups can serve.
        // Test: `stalled_rollout_replaces_nothing_and_adds_old_groups`.
        let needed = if adds_new {
            desired
        } else {
            first_accepted(desired..rollout.limits.max_replicas(), |replicas| {
                replicas.saturating_sub(self.unready_below(replicas)) >= desired
            })
        };
        if desired > current.desired_replicas {
            needed.max(rollout.replicas)
        } else {
            rollout.retain_serving(needed, rollout.replicas)
        }
    }

    /// Counts the updated groups below the index `end` that are unready or missing.
    fn unready_below(self, end: u32) -> u32 {
        let (groups, end) = (self.rollout.groups, end.min(self.rollout.replicas));
        let missing = count_except(groups, self.current.partition..end, |_| true);
        count(groups, 0..end, |group| group.is_updated && !group.is_ready).saturating_add(missing)
    }

    /// Returns the lowest partition that is above every old group, including those not created yet.
    /// Keeping it low lets updated groups restart on the new revision if they fail.
    fn partition(self, replicas: u32, adds_new: bool) -> u32 {
        if replicas > self.rollout.replicas && !adds_new {
            return replicas;
        }
        let groups = self.rollout.groups;
        let existing = replicas.min(self.rollout.replicas);
        let current = self.current.partition.min(existing);
        // Do not lower the partition until the StatefulSet controller has seen the last write.
        // Before that, old leaders may look updated, and a lower partition would replace them.
        // Test: `partition_stays_until_the_stateful_set_is_observed`.
        let lowest = if self.current.is_unobserved {
            current
        } else {
            0
        };
        first_accepted(lowest..existing, |partition| {
            count(groups, partition..existing, GroupState::is_old) == 0
                && count_except(groups, partition..current, |_| true) == 0
        })
    }
}

#[cfg(test)]
mod tests {
    use lws_fixtures::parse_groups;
    use proptest::prelude::*;

    use super::*;
    use crate::tests::fixture::limits_for;

    /// A StatefulSet with one [letter](lws_fixtures::GroupLetter) per replica.
    struct Stopped<'a> {
        groups: &'a str,
        partition: u32,
        /// The desired replicas before and after.
        desired: [u32; 2],
        max_surge: u32,
    }

    impl Stopped<'_> {
        /// Returns the next `(replicas, partition)`.
        fn step(&self, template_changed: bool) -> (u32, u32) {
            self.step_with_replacements(0, template_changed)
        }

        /// Returns the next `(replicas, partition)` if replacements need this many `replicas`.
        fn step_with_replacements(&self, replicas: u32, template_changed: bool) -> (u32, u32) {
            let limits = RolloutLimits {
                max_surge: self.max_surge,
                ..limits_for(self.desired[1])
            };
            let current = StsState {
                replicas: u32::try_from(self.groups.len()).unwrap(),
                partition: self.partition,
                desired_replicas: self.desired[0],
                ..StsState::default()
            };
            let groups: GroupStates = parse_groups(self.groups)
                .map(|(index, letter)| {
                    let state = GroupState {
                        is_ready: letter.is_ready,
                        is_updated: letter.is_updated,
                        ..GroupState::default()
                    };
                    (index, state)
                })
                .collect();
            let step = next_step(limits, current, template_changed, &groups);
            let step =
                with_replacements(step, replicas, limits, current, template_changed, &groups);
            (step.replicas, step.partition)
        }
    }

    #[test]
    fn replacement_in_a_stopped_rollout_gets_a_revision_that_serves() {
        for (groups, partition, template_changed, expected, case) in [
            ("On", 1, false, (3, 3), "only the old revision serves"),
            ("ON", 1, false, (3, 3), "both revisions serve"),
            ("oN", 1, false, (3, 1), "only the new one serves"),
            ("oN", 1, true, (3, 3), "no group has the newest template"),
            ("OON", 2, false, (3, 2), "the rollout has a surge group"),
        ] {
            let stopped = Stopped {
                groups,
                partition,
                desired: [2, 2],
                max_surge: 1,
            };
            let step = stopped.step_with_replacements(3, template_changed);
            assert_eq!(step, expected, "{case}");
        }
    }

    #[test]
    fn stalled_rollout_replaces_nothing_and_adds_old_groups() {
        for (groups, partition, desired, max_surge, expected, case) in [
            ("OOOn", 3, [4, 4], 0, (4, 3), "unchanged"),
            ("OOO-", 3, [4, 4], 0, (4, 3), "a failed group stays new"),
            ("OOOn", 3, [4, 2], 0, (2, 2), "scale-down"),
            ("OO", 2, [2, 2], 0, (2, 2), "a lower floor exposes nothing"),
            ("OO", 2, [2, 4], 0, (4, 4), "scale-up"),
            ("OO-o", 4, [4, 4], 0, (4, 4), "added groups are starting"),
            ("OOnN", 2, [4, 5], 0, (5, 5), "both revisions serve"),
            ("oonN", 2, [4, 5], 0, (5, 2), "only the new one serves"),
            ("OOOnO", 5, [5, 4], 0, (4, 3), "the partition returns"),
            (
                "OOOOn",
                4,
                [4, 5],
                1,
                (6, 6),
                "a surge group adds no capacity",
            ),
            (
                "OOnOO",
                5,
                [4, 3],
                1,
                (4, 4),
                "nor does it after a scale-down",
            ),
            ("OO", 2, [2, 2], 1, (2, 2), "no surge group is added"),
            ("OO-", 2, [2, 2], 1, (3, 2), "or removed"),
        ] {
            let stopped = Stopped {
                groups,
                partition,
                desired,
                max_surge,
            };
            assert_eq!(stopped.step(false), expected, "{case}");
        }
    }

    #[test]
    fn paused_rollout_adds_new_groups_only_if_the_old_revision_is_down() {
        for (groups, partition, desired, expected, case) in [
            ("OONN", 2, [4, 4], (4, 2), "unchanged"),
            ("OOON", 2, [4, 4], (4, 3), "an exposed group is protected"),
            ("OOON", 3, [4, 8], (8, 8), "both revisions serve"),
            ("ooNN", 2, [4, 6], (6, 2), "only the new one serves"),
            ("OOOO", 4, [4, 6], (6, 6), "it has no group"),
            ("OOOO", 4, [4, 4], (4, 4), "no surge group is added"),
            ("OOONN", 3, [4, 4], (5, 3), "or removed"),
        ] {
            let stopped = Stopped {
                groups,
                partition,
                desired,
                max_surge: 1,
            };
            assert_eq!(stopped.step(false), expected, "{case}");
        }
    }

    #[test]
    fn template_that_changes_during_a_pause_reaches_no_group() {
        for replicas in [2, 4, 6] {
            let stopped = Stopped {
                groups: "OOOO",
                partition: 0,
                desired: [4, replicas],
                max_surge: 0,
            };
            assert_eq!(stopped.step(true), (replicas, replicas));
        }
    }

    #[test]
    fn new_template_raises_the_partition_above_every_group() {
        let stopped = Stopped {
            groups: "OONN",
            partition: 2,
            desired: [4, 4],
            max_surge: 0,
        };
        assert_eq!(stopped.step(true), (4, 4));
    }

    #[test]
    fn partition_stays_until_the_stateful_set_is_observed() {
        let updated = GroupState {
            is_ready: true,
            is_updated: true,
            ..GroupState::default()
        };
        let groups = GroupStates::from([(0, updated), (1, updated)]);
        for (is_unobserved, partition) in [(true, 2), (false, 0)] {
            let current = StsState {
                replicas: 2,
                partition: 2,
                desired_replicas: 2,
                is_unobserved,
                ..StsState::default()
            };
            let step = next_step(limits_for(2), current, false, &groups);
            assert_eq!(step.partition, partition, "{current:?}");
        }
    }

    proptest! {
        #[test]
        fn no_old_group_is_exposed(groups in "[OoNn-]{1,8}", partition in 0..9u32, before in 1..9u32, after in 1..9u32, max_surge in 0..3u32) {
            let stopped = Stopped { groups: &groups, partition, desired: [before, after], max_surge };
            let (replicas, partition) = stopped.step(false);
            prop_assert!((after..=after + max_surge).contains(&replicas));
            for (index, group) in parse_groups(&groups) {
                prop_assert!(group.is_updated || !(partition..replicas).contains(&index));
            }
        }
    }
}
