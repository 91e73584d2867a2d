//! Single decisions with starting, broken or unschedulable groups. `2/4` is the counts of two
//! roles, and a pair such as `(1, 0)` is `(maxSurge, maxUnavailable)`.
//!
//! See `docs/design/disaggregatedset.md#terms` for *target*, *committed* and related terms. The
//! same page explains the kinds of step.

use super::super::StepKind::{Bootstrap, Fallback, Ordinary, Release};
use super::super::bounds::{Bounds, Revision};
use super::super::*;
use super::fixture::{Slice, counts};

/// The `(replicas, ready, committed)` groups of a revision.
type GroupCounts = (&'static str, &'static str, &'static str);

/// The observed state of a slice with one old revision.
#[derive(Clone)]
struct State {
    policy: ScaleDownPolicy,
    /// The desired replicas.
    sizes: &'static str,
    /// The replicas of the old revision before the rollout.
    baseline: &'static str,
    limits: Vec<(u64, u64)>,
    /// Indexes of the roles whose new pods cannot be scheduled.
    unschedulable: &'static [usize],
    /// No new pod is bound to a node.
    is_unscheduled: bool,
    old: GroupCounts,
    target: GroupCounts,
}

/// Builds a state with limits `(maxSurge, maxUnavailable)`.
fn state(sizes: &'static str, limits: (u64, u64), old: GroupCounts, target: GroupCounts) -> State {
    State {
        policy: ScaleDownPolicy::Deferred,
        sizes,
        baseline: sizes,
        limits: vec![limits; counts(sizes).len()],
        unschedulable: &[],
        is_unscheduled: false,
        old,
        target,
    }
}

fn ready(replicas: &'static str) -> GroupCounts {
    (replicas, replicas, replicas)
}

fn some_ready(replicas: &'static str, ready: &'static str) -> GroupCounts {
    (replicas, ready, ready)
}

fn groups((replicas, ready, committed): (&str, &str, &str)) -> Vec<Groups> {
    let counts = counts(replicas)
        .into_iter()
        .zip(counts(ready))
        .zip(counts(committed));
    let groups = counts.map(|((replicas, ready), committed)| Groups {
        replicas,
        ready,
        committed,
        unready: replicas.saturating_sub(committed),
        unready_tail: 0,
    });
    groups.collect()
}

impl State {
    fn rollout(&self) -> Rollout {
        let desired = counts(self.sizes);
        let limits = self.limits.iter();
        let roles = desired
            .iter()
            .zip(limits)
            .zip(groups(self.target))
            .enumerate();
        let roles = roles.map(|(index, ((desired, limits), target))| Role {
            desired: *desired,
            max_surge: limits.0,
            max_unavailable: limits.1,
            is_unschedulable: self.unschedulable.contains(&index),
            is_unscheduled: self.is_unscheduled,
            target,
        });
        let old_roles = counts(self.baseline).into_iter().zip(groups(self.old));
        let old_roles = old_roles.map(|(initial, groups)| OldRole { initial, groups });
        Rollout {
            policy: self.policy,
            roles: roles.collect(),
            old: vec![old_roles.collect()],
            is_rollback: false,
        }
    }

    /// Asserts the kind and the resulting replicas of the next step.
    fn assert_step(&self, kind: StepKind, old: &str, target: &str) {
        let Decision::Step(step) = decide(&self.rollout()) else {
            panic!("no step from {:?} | {:?}", self.old, self.target);
        };
        let from = format!("from {:?} | {:?}", self.old, self.target);
        assert_eq!(check(&self.rollout(), &step), Ok(()), "{from}");
        let old_counts = if step.old.is_empty() {
            counts(self.old.0)
        } else {
            step.old
        };
        assert_eq!(
            (step.kind, old_counts, step.target),
            (kind, counts(old), counts(target)),
            "{from}"
        );
    }

    fn assert_blocked(&self) {
        assert_eq!(
            decide(&self.rollout()),
            Decision::Blocked,
            "from {:?} | {:?}",
            self.old,
            self.target
        );
    }
}

#[test]
fn drain_waits_until_every_target_role_is_ready() {
    let at = |old, target| state("8/4", (2, 2), ready(old), target);
    at("8/4", ready("0/0")).assert_step(Ordinary, "6/2", "2/2");
    at("6/2", some_ready("2/2", "0/0")).assert_step(Ordinary, "6/2", "4/2");
    at("6/2", some_ready("4/2", "0/0")).assert_blocked();
    at("6/2", some_ready("4/2", "0/2")).assert_step(Ordinary, "6/2", "4/3");
    at("6/2", some_ready("4/2", "1/2")).assert_step(Ordinary, "5/2", "4/3");
    at("6/2", some_ready("4/2", "4/2")).assert_step(Ordinary, "2/1", "4/3");
}

#[test]
fn up_to_max_surge_plus_max_unavailable_groups_start_at_a_time() {
    state("20/20", (2, 2), ready("18/18"), some_ready("2/2", "0/0"))
        .assert_step(Ordinary, "18/18", "4/4");
}

#[test]
fn rollout_waits_until_each_new_group_is_ready() {
    let at = |old, target| state("2/4", (1, 0), ready(old), target);
    for (old, target, ready_before, next_old, next_target) in [
        ("2/4", "1/1", "0/0", "1/3", "1/1"),
        ("1/3", "2/2", "1/1", "1/2", "2/2"),
        ("1/2", "2/3", "2/2", "1/1", "2/3"),
        ("1/1", "2/4", "2/3", "0/0", "2/4"),
    ] {
        at(old, some_ready(target, ready_before)).assert_blocked();
        at(old, ready(target)).assert_step(Ordinary, next_old, next_target);
    }
    at("2/4", ready("0/0")).assert_step(Ordinary, "2/4", "1/1");
    at("1/3", ready("1/1")).assert_step(Ordinary, "1/3", "2/2");
    at("1/2", ready("2/2")).assert_step(Ordinary, "1/2", "2/3");
    at("1/1", ready("2/3")).assert_step(Ordinary, "1/1", "2/4");
}

#[test]
fn terminating_groups_do_not_justify_a_drain() {
    state("4/4", (1, 0), ("3/3", "4/4", "3/3"), ready("1/1")).assert_step(Ordinary, "3/3", "2/2");
}

#[test]
fn partially_written_step_is_completed() {
    state("4/4", (1, 0), ready("3/4"), ready("1/1")).assert_step(Ordinary, "3/3", "2/1");
}

#[test]
fn ready_old_groups_count_even_if_another_role_of_their_revision_has_no_groups() {
    state("4/4", (1, 0), ready("0/2"), ready("3/3")).assert_step(Ordinary, "0/1", "4/3");
}

#[test]
fn unready_groups_can_be_drained() {
    state("2/4", (1, 0), some_ready("2/4", "2/0"), ready("0/0"))
        .assert_step(Ordinary, "2/2", "1/1");
}

#[test]
fn unready_old_groups_are_kept_while_new_groups_are_unavailable() {
    for (sizes, limits, old, target) in [
        ("4", (0, 1), some_ready("3", "2"), some_ready("1", "0")),
        ("4", (1, 0), some_ready("4", "0"), some_ready("1", "0")),
        // The new groups of the second role cannot serve without those of the first.
        (
            "2/2",
            (0, 1),
            some_ready("1/1", "0/1"),
            some_ready("1/1", "0/1"),
        ),
        // The first role's maxUnavailable has allowed an outage.
        (
            "1/4",
            (0, 1),
            some_ready("0/3", "0/2"),
            some_ready("1/1", "0/0"),
        ),
    ] {
        let mut rollout = state(sizes, limits, old, target).rollout();
        for old_role in &mut rollout.old[0] {
            old_role.groups.unready_tail = old_role.groups.unready;
        }
        assert_eq!(decide(&rollout), Decision::Blocked, "{old:?}");
    }
}

#[test]
fn unready_old_groups_make_way_for_a_target_that_has_worked() {
    for (old_ready, available, is_rollback, is_unschedulable, remaining) in [
        ("1", "0", false, true, 4),
        ("1", "0", true, false, 4),
        ("1", "0", true, true, 1),
        // Each available new group replaces an old one.
        ("1", "1", false, false, 3),
        ("1", "1", false, true, 1),
        ("1", "1", true, false, 1),
        // The restored revision may be the broken one.
        ("0", "0", true, false, 4),
        // Without a ready old group, a drain can remove the whole revision.
        ("0", "0", false, true, 4),
        ("0", "0", true, true, 0),
        ("0", "1", false, false, 3),
        ("0", "1", false, true, 0),
        ("0", "1", true, false, 0),
    ] {
        let (old, target) = (some_ready("4", old_ready), some_ready("2", available));
        let mut rollout = state("4", (2, 0), old, target).rollout();
        let groups = &mut rollout.old[0][0].groups;
        groups.unready_tail = groups.unready;
        rollout.roles[0].is_unschedulable = is_unschedulable;
        rollout.is_rollback = is_rollback;
        let actual = match decide(&rollout) {
            Decision::Step(step) => step.old,
            _ => vec![4],
        };
        assert_eq!(actual, [remaining], "{rollout:?}");
    }
}

#[test]
fn rollback_drains_a_failed_revision_while_a_restored_role_is_unready() {
    let (old, target) = (some_ready("1/1", "0/0"), some_ready("1/2", "0/2"));
    let mut rollout = state("2/3", (0, 1), old, target).rollout();
    for old_role in &mut rollout.old[0] {
        old_role.groups.unready_tail = 1;
    }
    assert_eq!(decide(&rollout), Decision::Blocked);
    rollout.is_rollback = true;
    let decision = decide(&rollout);
    assert!(
        matches!(&decision, Decision::Step(step) if step.old == [0, 0]),
        "{decision:?}"
    );
}

#[test]
fn window_holds_back_the_role_that_is_furthest_ahead() {
    let at = |target| state("8/4", (2, 2), ready("2/1"), target);
    at(some_ready("6/1", "6/0")).assert_step(Ordinary, "2/1", "6/2");
    at(ready("6/1")).assert_step(Ordinary, "1/1", "8/3");
}

#[test]
fn only_group_of_a_role_is_drained_for_its_unschedulable_replacement() {
    State {
        unschedulable: &[0],
        ..state("1/5", (0, 1), ready("1/4"), some_ready("1/1", "0/1"))
    }
    .assert_step(Ordinary, "0/3", "1/1");
}

#[test]
fn unschedulable_group_above_max_surge_causes_a_fallback_step() {
    State {
        limits: vec![(1, 0), (0, 1)],
        unschedulable: &[0],
        ..state("3/5", (1, 0), ready("3/4"), some_ready("2/3", "0/2"))
    }
    .assert_step(Fallback, "2/3", "2/3");
}

#[test]
fn outage_releases_the_last_ready_group_for_an_unschedulable_group_above_max_surge() {
    // Neither revision has a ready group of both roles.
    let at = |target| State {
        unschedulable: &[1],
        ..state("1/2", (0, 1), ready("0/1"), some_ready(target, "1/0"))
    };
    at("1/1").assert_blocked();
    at("1/2").assert_step(Fallback, "0/0", "1/2");
}

#[test]
fn immediate_policy_resizes_the_target_within_the_rollout_budget() {
    let at = |sizes, old, target| State {
        policy: ScaleDownPolicy::Immediate,
        ..state(sizes, (1, 0), ready(old), target)
    };
    at("4/4", "4/4", ready("5/5")).assert_step(Ordinary, "0/0", "5/5");
    at("4/4", "4/4", some_ready("5/5", "0/0")).assert_step(Ordinary, "4/4", "4/4");
    State {
        is_unscheduled: true,
        ..at("4/4", "4/4", some_ready("5/5", "0/0"))
    }
    .assert_step(Ordinary, "4/4", "1/1");
    at("4/2", "0/0", ready("5/3")).assert_step(Ordinary, "0/0", "4/2");
    at("0/0", "0/0", ready("2/3")).assert_step(Ordinary, "0/0", "0/0");
    at("1/4", "0/0", some_ready("1/5", "0/4")).assert_blocked();
    at("1/4", "0/0", some_ready("1/5", "0/5")).assert_step(Ordinary, "0/0", "1/4");
    at("2/4", "0/0", some_ready("1/5", "0/4")).assert_step(Ordinary, "0/0", "2/5");
    at("8/4", "0/0", ready("4/8")).assert_step(Ordinary, "0/0", "8/4");
    let larger = State {
        baseline: "4/4",
        ..at("8/8", "4/4", ready("1/1"))
    };
    larger.assert_step(Ordinary, "4/4", "2/2");
    let larger = State {
        baseline: "8/8",
        limits: vec![(2, 2); 2],
        ..at("12/12", "8/8", some_ready("2/2", "0/0"))
    };
    larger.assert_step(Ordinary, "8/8", "4/4");
    let stuck = State {
        baseline: "2/3",
        limits: vec![(2, 0), (0, 2)],
        ..at("6/4", "2/2", ready("4/2"))
    };
    stuck.assert_step(Release, "2/1", "4/2");
}

#[test]
fn only_the_immediate_policy_shrinks_the_target() {
    let deferred = state("3/3", (1, 0), ready("0/0"), ("5/5", "5/5", "4/4"));
    assert_eq!(decide(&deferred.rollout()), Decision::Complete);
    let immediate = State {
        policy: ScaleDownPolicy::Immediate,
        ..deferred
    };
    immediate.assert_step(Ordinary, "0/0", "4/4");
}

#[test]
fn uncommitted_target_groups_do_not_justify_a_drain() {
    // The old revision is larger than desired, but the target's ready groups may be removed.
    State {
        policy: ScaleDownPolicy::Immediate,
        baseline: "2/0",
        limits: vec![(2, 0), (0, 1)],
        ..state("1/2", (0, 1), ready("2/0"), ("1/1", "1/1", "0/0"))
    }
    .assert_step(Ordinary, "2/0", "1/2");
}

#[test]
fn bootstrap_waits_for_uncommitted_target_groups() {
    let at = |committed| State {
        policy: ScaleDownPolicy::Immediate,
        baseline: "2",
        ..state("2", (0, 1), ready("1"), ("1", "1", committed))
    };
    at("0").assert_blocked();
    at("1").assert_step(Ordinary, "0", "1");
}

#[test]
fn broken_old_group_does_not_block_a_ready_target() {
    let at = |limits, old, target| state("4", limits, some_ready(old, "1"), target);
    at((0, 1), "2", ready("2")).assert_step(Bootstrap, "2", "3");
    at((0, 1), "2", some_ready("2", "1")).assert_blocked();
    state("4", (1, 0), some_ready("4", "3"), ready("1")).assert_step(Bootstrap, "4", "2");
    state("4", (1, 0), some_ready("4", "3"), ready("2")).assert_step(Ordinary, "3", "2");
    // One of the 3 ready groups is the child's own surge group, so it is not committed.
    state("4", (1, 0), ("3", "3", "2"), ready("2")).assert_step(Bootstrap, "3", "3");
}

#[test]
fn shrinking_target_keeps_each_role_and_its_floor() {
    State {
        policy: ScaleDownPolicy::Immediate,
        baseline: "0/4",
        limits: vec![(0, 2), (1, 0)],
        ..state(
            "1/1",
            (1, 0),
            ("0/2", "0/2", "0/1"),
            some_ready("0/2", "0/0"),
        )
    }
    .assert_step(Ordinary, "0/2", "1/1");
    State {
        policy: ScaleDownPolicy::Immediate,
        ..state("1", (1, 0), ready("0"), some_ready("3", "2"))
    }
    .assert_step(Ordinary, "0", "2");
}

/// Adds an older revision.
fn with_older_revision(newest: &State, baseline: &'static str, old: GroupCounts) -> Rollout {
    let mut rollout = newest.rollout();
    let older = State {
        baseline,
        old,
        ..newest.clone()
    };
    rollout.old.extend(older.rollout().old);
    rollout
}

/// Returns the index of the active revision, its next replicas and those of the target.
fn chosen(rollout: &Rollout) -> (Option<usize>, Vec<u64>, Vec<u64>) {
    let Decision::Step(step) = decide(rollout) else {
        panic!("no step");
    };
    assert_eq!(check(rollout, &step), Ok(()));
    (step.active, step.old, step.target)
}

#[test]
fn unready_revision_drains_before_newer_ones() {
    let newest = state("4", (1, 0), ready("2"), ready("1"));
    let unready = with_older_revision(&newest, "4", some_ready("2", "0"));
    assert_eq!(chosen(&unready), (Some(1), vec![0], vec![1]));
    let both_ready = with_older_revision(&newest, "4", ready("2"));
    assert_eq!(chosen(&both_ready), (Some(0), vec![1], vec![1]));
}

#[test]
fn drained_revision_does_not_affect_the_step() {
    // The second role grows, although not beyond its size in the drained revision.
    let newest = State {
        baseline: "8/4",
        ..state("2/8", (0, 1), ready("8/4"), ready("0/0"))
    };
    let with_drained = with_older_revision(&newest, "8/8", ready("0/0"));
    assert_eq!(chosen(&with_drained), chosen(&newest.rollout()));
    assert_eq!(chosen(&with_drained).1, [2, 4]);
}

#[test]
fn draining_takes_precedence_over_shrinking_the_target() {
    let newest = State {
        policy: ScaleDownPolicy::Immediate,
        baseline: "2/1",
        ..state("2/0", (1, 1), some_ready("2/1", "1/1"), ready("0/1"))
    };
    let rollout = with_older_revision(&newest, "1/3", some_ready("1/0", "1/0"));
    assert_eq!(chosen(&rollout), (Some(1), vec![0, 0], vec![0, 1]));
}

#[test]
fn bootstrap_protects_the_last_ready_group() {
    state("2/5", (0, 1), some_ready("2/4", "1/4"), ready("0/1"))
        .assert_step(Bootstrap, "2/4", "1/1");
}

#[test]
fn bootstrap_waits_until_the_last_scale_down_is_observed() {
    let mut rollout = state("4", (0, 1), ("4", "4", "0"), ready("0")).rollout();
    rollout.old[0][0].groups.unready = 0;
    assert_eq!(decide(&rollout), Decision::Blocked);
}

#[test]
fn previous_target_loses_its_unready_groups_first_after_an_update_or_rollback() {
    let interrupted = |target| state("4/4", (1, 0), some_ready("3/3", "2/2"), ready(target));
    let second_update = with_older_revision(&interrupted("0/0"), "4/4", ready("2/2"));
    let rollback = interrupted("2/2").rollout();
    for (mut rollout, target) in [(second_update, "0/0"), (rollback, "2/2")] {
        for old_role in &mut rollout.old[0] {
            old_role.groups.unready_tail = 1;
        }
        assert_eq!(chosen(&rollout), (Some(0), vec![2, 2], counts(target)));
    }
}

#[test]
fn successor_can_override_max_unavailable_of_a_removed_role() {
    for (removed_max_unavailable, successor, old, target) in [
        (0, (1, 0), "0/6", "1/0"),
        (0, (1, 1), "0/6", "1/0"),
        (0, (0, 1), "0/5", "0/0"),
        (2, (0, 1), "0/4", "0/0"),
        (2, (1, 0), "0/6", "1/0"),
    ] {
        State {
            baseline: "0/6",
            limits: vec![successor, (0, removed_max_unavailable)],
            ..state("6/0", successor, ready("0/6"), ready("0/0"))
        }
        .assert_step(Ordinary, old, target);
    }
}

#[test]
fn successor_starts_once_any_removed_role_has_freed_capacity() {
    State {
        baseline: "0/4/4",
        ..state("4/0/0", (0, 1), ready("0/3/4"), ready("0/0/0"))
    }
    .assert_step(Ordinary, "0/3/3", "1/0/0");
}

#[test]
fn successor_grows_like_any_added_role_once_the_removed_role_is_drained() {
    State {
        baseline: "4/0/4",
        ..state("4/4/0", (0, 1), ready("2/0/0"), ready("2/0/0"))
    }
    .assert_step(Ordinary, "1/0/0", "2/3/0");
}

#[test]
fn role_that_keeps_its_name_does_not_drain_ahead_for_a_successor() {
    // The first role is above its floor, but only the removed role makes room for the successor.
    State {
        baseline: "4/0/4",
        limits: vec![(0, 2), (0, 1), (0, 1)],
        ..state(
            "4/4/0",
            (0, 1),
            some_ready("3/0/4", "3/0/3"),
            ready("1/0/0"),
        )
    }
    .assert_step(Bootstrap, "3/0/4", "1/1/0");
}

#[test]
fn rename_shrinks_successors_only_if_none_of_their_pods_is_scheduled() {
    let at = |is_unscheduled| State {
        baseline: "0/0/4/4",
        is_unscheduled,
        ..state(
            "4/4/0/0",
            (0, 1),
            ready("0/0/3/3"),
            some_ready("4/1/0/0", "0/0/0/0"),
        )
    };
    at(true).assert_step(Ordinary, "0/0/3/3", "1/1/0/0");
    at(false).assert_blocked();
}

#[test]
fn rename_does_not_shrink_successors_if_another_role_keeps_its_name() {
    State {
        baseline: "4/0/4",
        is_unscheduled: true,
        ..state(
            "4/4/0",
            (0, 1),
            ready("3/0/3"),
            some_ready("1/4/0", "0/0/0"),
        )
    }
    .assert_blocked();
}

#[test]
fn shrinking_successor_keeps_groups_that_justified_a_drain() {
    State {
        policy: ScaleDownPolicy::Immediate,
        baseline: "0/4",
        limits: vec![(1, 3), (0, 0)],
        ..state("4/0", (1, 0), ready("0/1"), some_ready("6/0", "3/0"))
    }
    .assert_blocked();
}

#[test]
fn rename_takes_a_fallback_step_if_a_group_above_max_surge_is_unschedulable() {
    let at = |sizes, baseline, old, target| State {
        baseline,
        unschedulable: &[1],
        ..state(sizes, (0, 1), ready(old), target)
    };
    at(
        "2/4/0/0",
        "0/0/2/4",
        "0/0/1/1",
        some_ready("2/3/0/0", "2/2/0/0"),
    )
    .assert_step(Fallback, "0/0/0/0", "2/3/0/0");
    at("2/1/0", "2/0/1", "1/0/1", some_ready("1/1/0", "1/0/0"))
        .assert_step(Fallback, "0/0/0", "1/1/0");
}

#[test]
fn role_whose_new_groups_meet_its_floor_keeps_a_ready_old_group_for_the_other_role() {
    state("4/4", (2, 1), some_ready("3/3", "3/2"), ready("1/3"))
        .assert_step(Ordinary, "2/2", "3/3");
}

#[test]
fn roles_added_and_removed_relative_to_different_revisions_are_not_a_rename() {
    let mut slice = Slice::new("4/0/4", (2, 0))
        .old("B", "4/4/4", "1/1/1")
        .old("A", "4/0/0", "3/0/0");
    assert_eq!(slice.reconcile(), "ordinary, active B");
    // A rename would start the last role with one group instead of `maxSurge` groups.
    assert_eq!(slice.target, counts("1/0/2"));
}

impl State {
    fn baseline(self, baseline: &'static str) -> Self {
        Self { baseline, ..self }
    }

    fn limits(self, limits: &[(u64, u64)]) -> Self {
        let limits = limits.to_vec();
        Self { limits, ..self }
    }

    fn unschedulable(self, unschedulable: &'static [usize]) -> Self {
        Self {
            unschedulable,
            ..self
        }
    }

    fn immediate(self) -> Self {
        let policy = ScaleDownPolicy::Immediate;
        Self { policy, ..self }
    }

    fn bounds(&self) -> Bounds {
        Bounds::new(&self.rollout(), Some(0))
    }
}

/// Returns the next replicas of the old revision that drains, and of the target.
fn next_counts(rollout: &Rollout) -> Option<(Vec<u64>, Vec<u64>)> {
    match decide(rollout) {
        Decision::Step(step) => Some((step.old, step.target)),
        _ => None,
    }
}

#[test]
fn role_above_its_ceiling_drains_ahead_only_if_the_capacity_is_needed() {
    state(
        "3/2",
        (1, 0),
        some_ready("3/2", "2/2"),
        some_ready("0/2", "0/1"),
    )
    .limits(&[(1, 0), (0, 2)])
    .assert_step(Ordinary, "3/1", "1/2");
    // A removed role has no ceiling.
    state(
        "0/1/3",
        (0, 2),
        some_ready("3/0/3", "3/0/1"),
        ready("0/0/0"),
    )
    .baseline("3/0/3")
    .limits(&[(0, 2), (0, 2), (2, 0)])
    .assert_step(Ordinary, "2/0/3", "0/0/2");
}

#[test]
fn rollback_to_a_target_that_does_not_serve_keeps_a_partly_ready_old_revision() {
    let mut rollout = state(
        "2/2",
        (0, 1),
        some_ready("2/1", "2/0"),
        some_ready("1/1", "1/0"),
    )
    .baseline("2/1")
    .rollout();
    rollout.is_rollback = true;
    assert_eq!(next_counts(&rollout), Some((counts("1/1"), counts("1/1"))));
}

#[test]
fn role_that_loses_no_group_does_not_block_the_drain_of_another() {
    state(
        "0/2",
        (1, 0),
        ("2/2", "2/2", "2/1"),
        some_ready("0/1", "0/0"),
    )
    .baseline("2/2")
    .assert_step(Ordinary, "1/2", "0/1");
}

#[test]
fn target_that_does_not_serve_replaces_old_groups_only_if_they_can_never_serve_again() {
    let at = |sizes, old, target| state(sizes, (2, 0), old, target);
    at("2/1", some_ready("2/1", "0/1"), some_ready("1/1", "1/0"))
        .assert_step(Ordinary, "2/1", "2/1");
    // The first role of the old revision has been drained.
    at("1/1", ready("0/1"), some_ready("1/1", "0/1")).assert_step(Ordinary, "0/0", "1/1");
    // The old revision never had the first role.
    at("1/1", some_ready("0/1", "0/0"), some_ready("1/1", "0/1"))
        .baseline("0/1")
        .assert_blocked();
}

#[test]
fn target_keeps_its_groups_within_max_surge_or_while_scale_downs_are_deferred() {
    let above_desired = state("1/1", (1, 0), ready("0/1"), ready("0/2")).baseline("0/1");
    above_desired.assert_step(Ordinary, "0/1", "1/2");
    above_desired
        .limits(&[(0, 2), (2, 0)])
        .immediate()
        .assert_step(Ordinary, "0/1", "1/2");
}

#[test]
fn old_revision_without_ready_groups_drains_before_a_newer_one() {
    let slice = Slice::new("1", (1, 1))
        .old("B", "1", "1")
        .broken("A", "1", "1");
    let Decision::Step(step) = decide(&slice.rollout()) else {
        panic!("no step");
    };
    assert_eq!(step.active, Some(1));
}

#[test]
fn fallback_gives_up_no_group_that_the_limits_protect() {
    // The last group of a role stays, even if it is unready.
    state("1", (1, 0), some_ready("1", "0"), some_ready("2", "0"))
        .unschedulable(&[0])
        .assert_blocked();
    // So does that of a removed role whose successor does not serve.
    let rename = |old, target| {
        state("0/2", (0, 1), old, target)
            .baseline(old.0)
            .unschedulable(&[1])
    };
    rename(some_ready("2/0", "1/0"), some_ready("0/1", "0/0")).assert_blocked();
    // The successor forbids unavailable groups.
    rename(ready("3/0"), some_ready("0/2", "0/0"))
        .limits(&[(0, 2), (1, 0)])
        .immediate()
        .assert_blocked();
    // The groups of both roles together are within `maxSurge`.
    let mut within_surge = rename(some_ready("3/0", "2/0"), some_ready("0/1", "0/0"))
        .limits(&[(1, 1), (1, 1)])
        .rollout();
    within_surge.is_rollback = true;
    assert_eq!(decide(&within_surge), Decision::Blocked);
    // Only the role that can be scheduled would be drained.
    state(
        "2/3",
        (0, 2),
        ("1/3", "2/3", "1/3"),
        some_ready("2/1", "0/0"),
    )
    .limits(&[(0, 2), (1, 0)])
    .unschedulable(&[0])
    .assert_blocked();
}

#[test]
fn fallback_lowers_a_floor_to_zero_only_to_end_an_outage() {
    let floors = |state: State| {
        let mut bounds = state.bounds();
        step::lower_floors(&mut bounds);
        let floors = Vec::from_iter(bounds.rows.iter().map(|row| row.floor));
        (floors, bounds.allows_outage)
    };
    // The first role allows an outage, and the second has a floor of 1.
    for (old_ready, target, unschedulable, expected) in [
        ("0/1", "0/2", &[1][..], "0/0"),
        ("1/1", "0/2", &[1], "0/1"),
        ("0/1", "0/2", &[], "0/1"),
        ("0/1", "0/1", &[1], "0/1"),
    ] {
        let state = state(
            "1/1",
            (0, 1),
            some_ready("1/1", old_ready),
            some_ready(target, "0/0"),
        )
        .limits(&[(0, 1), (1, 0)])
        .unschedulable(unschedulable);
        assert_eq!(
            floors(state),
            (counts(expected), true),
            "{old_ready} {target} {unschedulable:?}"
        );
    }
    for (desired, baseline, old, target, expected, allows_outage) in [
        // A successor keeps its last group.
        ("0/2", "2/0", "2/0", "0/1", "0/1", false),
        // `maxUnavailable` covers only a removed role that is already drained.
        ("0/0/2", "1/3/0", "0/3/0", "0/0/0", "0/1/1", false),
        // The second role allows an outage already.
        ("0/1/3", "1/1/0", "1/1/0", "0/0/0", "0/0/1", true),
    ] {
        let state = state(desired, (0, 1), ready(old), ready(target)).baseline(baseline);
        assert_eq!(
            floors(state),
            (counts(expected), allows_outage),
            "{desired}"
        );
    }
}

#[test]
fn removed_role_is_released_only_for_a_successor_that_cannot_grow() {
    for (desired, old, target, expected) in [
        ("0/2", "2/0", some_ready("0/0", "0/0"), "1/0"),
        // The successor has its group, and the last role is the one that cannot grow.
        ("0/1/2", "2/0/2", some_ready("0/1/0", "0/0/0"), "2/0/1"),
    ] {
        let rollout = state(desired, (0, 1), ready(old), target)
            .baseline(old)
            .rollout();
        let released = step::release(&rollout, 0).map(|step| step.old);
        assert_eq!(released, Some(counts(expected)), "{desired}");
    }
}

#[test]
fn drain_that_takes_the_last_ready_group_of_a_required_role_is_unsafe() {
    let mut bounds = state("0/2", (1, 0), some_ready("2/2", "1/2"), ready("0/0"))
        .baseline("2/2")
        .bounds();
    assert!(!drain::is_safe(&bounds, &[1, 2]));
    // A role without replicas has no ready group, whichever groups are known to be unready.
    bounds.rows[0].active.unready_tail = 2;
    bounds.rows[1].floor = 1;
    assert!(drain::is_safe(&bounds, &[1, 1]));
    assert!(!drain::is_safe(&bounds, &[0, 1]));
}

#[test]
fn groups_of_roles_that_nothing_requires_do_not_count_as_serving() {
    let drained = Revision {
        baselines: vec![0],
        groups: groups(("0", "1", "0")),
    };
    assert_eq!(Vec::from_iter(drained.serving(|groups| groups.ready)), [0]);
    let removed = state("0/2", (1, 0), ready("2/2"), ready("0/0"))
        .baseline("2/2")
        .bounds();
    assert_eq!(
        Vec::from_iter(removed.rows.iter().map(|row| row.total_serving)),
        [0, 2]
    );
}

#[test]
fn target_shrinks_only_while_its_remaining_groups_are_known_to_serve() {
    for (target, expected) in [
        (ready("1/2"), Some("0/2")),
        (("1/2", "1/2", "1/0"), None),
        // There is nothing to remove.
        (ready("0/2"), None),
    ] {
        let state = state("0/2", (1, 0), ready("0/0"), target);
        let shrunk = scale_down::towards(&state.rollout(), &state.bounds(), |row| row.role.desired);
        assert_eq!(shrunk, expected.map(counts), "{target:?}");
    }
}

#[test]
fn scale_down_never_adds_groups() {
    let bounds = state("2", (1, 0), ready("0"), ready("1")).bounds();
    assert_eq!(
        scale_down::scaled_down(ScaleDownPolicy::Immediate, &bounds.rows[0]),
        1
    );
}

#[test]
fn only_successors_of_a_target_that_does_not_serve_are_trimmed() {
    for (target_ready, expected) in [("0/3/0", "1/1/2"), ("0/3/1", "1/3/2")] {
        let bounds = state(
            "0/1/3",
            (0, 1),
            ready("1/0/0"),
            some_ready("1/3/2", target_ready),
        )
        .baseline("1/0/0")
        .bounds();
        let trimmed = Vec::from_iter(
            bounds
                .rows
                .iter()
                .map(|row| scale_down::trimmed(&bounds, row)),
        );
        assert_eq!(trimmed, counts(expected), "{target_ready}");
    }
}
