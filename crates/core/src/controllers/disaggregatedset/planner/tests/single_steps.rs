//! Single decisions with slow, broken or unschedulable groups. `2/4` is the counts of two roles.

use super::super::*;
use super::fixture::counts;

/// The `(replicas, ready, committed)` groups of a revision.
type GroupCounts = (&'static str, &'static str, &'static str);

/// The observed state of a slice with one old revision.
#[derive(Clone)]
struct Seen {
    policy: ScaleDownPolicy,
    sizes: &'static str,
    baseline: &'static str,
    budgets: Vec<(u64, u64)>,
    unschedulable: &'static [usize],
    is_unscheduled: bool,
    old: GroupCounts,
    target: GroupCounts,
}

/// Builds a state with limits `(maxSurge, maxUnavailable)`.
fn seen(sizes: &'static str, budget: (u64, u64), old: GroupCounts, target: GroupCounts) -> Seen {
    Seen {
        policy: ScaleDownPolicy::Deferred,
        sizes,
        baseline: sizes,
        budgets: vec![budget; counts(sizes).len()],
        unschedulable: &[],
        is_unscheduled: false,
        old,
        target,
    }
}

fn ready(spec: &'static str) -> GroupCounts {
    (spec, spec, spec)
}

fn some_ready(spec: &'static str, ready: &'static str) -> GroupCounts {
    (spec, ready, ready)
}

fn groups((spec, raw, committed): (&str, &str, &str)) -> Vec<Groups> {
    let counts = counts(spec)
        .into_iter()
        .zip(counts(raw))
        .zip(counts(committed));
    let groups = counts.map(|((spec, raw), committed)| Groups {
        spec,
        raw,
        committed,
        unready: spec.saturating_sub(committed),
        unready_tail: 0,
    });
    groups.collect()
}

impl Seen {
    fn rollout(&self) -> Rollout {
        let desired = counts(self.sizes);
        let budgets = self.budgets.iter();
        let roles = desired
            .iter()
            .zip(budgets)
            .zip(groups(self.target))
            .enumerate();
        let roles = roles.map(|(index, ((desired, budget), target))| Role {
            desired: *desired,
            surge: budget.0,
            unavailable: budget.1,
            is_unschedulable: self.unschedulable.contains(&index),
            is_unscheduled: self.is_unscheduled,
            target,
        });
        let shares = counts(self.baseline).into_iter().zip(groups(self.old));
        let shares = shares.map(|(initial, groups)| Share { initial, groups });
        Rollout {
            policy: self.policy,
            roles: roles.collect(),
            old: vec![shares.collect()],
        }
    }

    /// Asserts the kind and the resulting replicas of the next step.
    fn gives(&self, kind: Kind, old: &str, target: &str) {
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

    fn is_blocked(&self) {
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
    let at = |old, target| seen("8/4", (2, 2), ready(old), target);
    at("8/4", ready("0/0")).gives(Kind::Ordinary, "6/2", "2/2");
    at("6/2", some_ready("2/2", "0/0")).gives(Kind::Ordinary, "6/2", "4/2");
    at("6/2", some_ready("4/2", "0/0")).is_blocked();
    at("6/2", some_ready("4/2", "0/2")).gives(Kind::Ordinary, "6/2", "4/3");
    at("6/2", some_ready("4/2", "1/2")).gives(Kind::Ordinary, "5/2", "4/3");
    at("6/2", some_ready("4/2", "4/2")).gives(Kind::Ordinary, "2/1", "4/3");
}

#[test]
fn starting_groups_may_use_both_limits() {
    seen("20/20", (2, 2), ready("18/18"), some_ready("2/2", "0/0")).gives(
        Kind::Ordinary,
        "18/18",
        "4/4",
    );
}

#[test]
fn slow_group_blocks_the_rollout() {
    let at = |old, target| seen("2/4", (1, 0), ready(old), target);
    for (old, target, was, next_old, next_target) in [
        ("2/4", "1/1", "0/0", "1/3", "1/1"),
        ("1/3", "2/2", "1/1", "1/2", "2/2"),
        ("1/2", "2/3", "2/2", "1/1", "2/3"),
        ("1/1", "2/4", "2/3", "0/0", "2/4"),
    ] {
        at(old, some_ready(target, was)).is_blocked();
        at(old, ready(target)).gives(Kind::Ordinary, next_old, next_target);
    }
    at("2/4", ready("0/0")).gives(Kind::Ordinary, "2/4", "1/1");
    at("1/3", ready("1/1")).gives(Kind::Ordinary, "1/3", "2/2");
    at("1/2", ready("2/2")).gives(Kind::Ordinary, "1/2", "2/3");
    at("1/1", ready("2/3")).gives(Kind::Ordinary, "1/1", "2/4");
}

#[test]
fn terminating_groups_do_not_justify_a_drain() {
    seen("4/4", (1, 0), ("3/3", "4/4", "3/3"), ready("1/1")).gives(Kind::Ordinary, "3/3", "2/2");
}

#[test]
fn partially_written_step_is_completed() {
    seen("4/4", (1, 0), ready("3/4"), ready("1/1")).gives(Kind::Ordinary, "3/3", "2/1");
}

#[test]
fn ready_groups_of_an_incomplete_revision_count_for_their_role() {
    seen("4/4", (1, 0), ready("0/2"), ready("3/3")).gives(Kind::Ordinary, "0/1", "4/3");
}

#[test]
fn unready_groups_can_be_drained() {
    seen("2/4", (1, 0), some_ready("2/4", "2/0"), ready("0/0")).gives(Kind::Ordinary, "2/2", "1/1");
}

#[test]
fn window_holds_back_the_leading_role() {
    let at = |target| seen("8/4", (2, 2), ready("2/1"), target);
    at(some_ready("6/1", "6/0")).gives(Kind::Ordinary, "2/1", "6/2");
    at(ready("6/1")).gives(Kind::Ordinary, "1/1", "8/3");
}

#[test]
fn single_group_makes_room_for_its_unschedulable_replacement() {
    Seen {
        unschedulable: &[0],
        ..seen("1/5", (0, 1), ready("1/4"), some_ready("1/1", "0/1"))
    }
    .gives(Kind::Ordinary, "0/3", "1/1");
}

#[test]
fn unschedulable_extra_group_causes_a_fallback() {
    Seen {
        budgets: vec![(1, 0), (0, 1)],
        unschedulable: &[0],
        ..seen("3/5", (1, 0), ready("3/4"), some_ready("2/3", "0/2"))
    }
    .gives(Kind::Fallback, "2/3", "2/3");
}

#[test]
fn immediate_policy_resizes_the_target_safely() {
    let at = |sizes, old, target| Seen {
        policy: ScaleDownPolicy::Immediate,
        ..seen(sizes, (1, 0), ready(old), target)
    };
    at("4/4", "4/4", ready("5/5")).gives(Kind::Ordinary, "0/0", "5/5");
    at("4/4", "4/4", some_ready("5/5", "0/0")).gives(Kind::Ordinary, "4/4", "4/4");
    Seen {
        is_unscheduled: true,
        ..at("4/4", "4/4", some_ready("5/5", "0/0"))
    }
    .gives(Kind::Ordinary, "4/4", "1/1");
    at("4/2", "0/0", ready("5/3")).gives(Kind::Ordinary, "0/0", "4/2");
    at("0/0", "0/0", ready("2/3")).gives(Kind::Ordinary, "0/0", "0/0");
    at("1/4", "0/0", some_ready("1/5", "0/4")).is_blocked();
    at("1/4", "0/0", some_ready("1/5", "0/5")).gives(Kind::Ordinary, "0/0", "1/4");
    at("2/4", "0/0", some_ready("1/5", "0/4")).gives(Kind::Ordinary, "0/0", "2/5");
    at("8/4", "0/0", ready("4/8")).gives(Kind::Ordinary, "0/0", "8/4");
    let larger = Seen {
        baseline: "4/4",
        ..at("8/8", "4/4", ready("1/1"))
    };
    larger.gives(Kind::Ordinary, "4/4", "2/2");
    let larger = Seen {
        baseline: "8/8",
        budgets: vec![(2, 2); 2],
        ..at("12/12", "8/8", some_ready("2/2", "0/0"))
    };
    larger.gives(Kind::Ordinary, "8/8", "4/4");
    let stuck = Seen {
        baseline: "2/3",
        budgets: vec![(2, 0), (0, 2)],
        ..at("6/4", "2/2", ready("4/2"))
    };
    stuck.gives(Kind::Release, "2/1", "4/2");
}

#[test]
fn only_the_immediate_policy_shrinks_the_target() {
    let coupled = seen("3/3", (1, 0), ready("0/0"), ("5/5", "5/5", "4/4"));
    assert_eq!(decide(&coupled.rollout()), Decision::Complete);
    let advancing = Seen {
        policy: ScaleDownPolicy::Immediate,
        ..coupled
    };
    advancing.gives(Kind::Ordinary, "0/0", "4/4");
}

#[test]
fn uncommitted_target_groups_do_not_justify_a_drain() {
    // The old revision is larger than desired, but the target's ready groups may be removed.
    Seen {
        policy: ScaleDownPolicy::Immediate,
        baseline: "2/0",
        budgets: vec![(2, 0), (0, 1)],
        ..seen("1/2", (0, 1), ready("2/0"), ("1/1", "1/1", "0/0"))
    }
    .gives(Kind::Ordinary, "2/0", "1/2");
}

#[test]
fn bootstrap_waits_for_uncommitted_target_groups() {
    let at = |committed| Seen {
        policy: ScaleDownPolicy::Immediate,
        baseline: "2",
        ..seen("2", (0, 1), ready("1"), ("1", "1", committed))
    };
    at("0").is_blocked();
    at("1").gives(Kind::Ordinary, "0", "1");
}

#[test]
fn broken_old_group_does_not_block_a_ready_target() {
    let at = |budget, old, target| seen("4", budget, some_ready(old, "1"), target);
    at((0, 1), "2", ready("2")).gives(Kind::Bootstrap, "2", "3");
    at((0, 1), "2", some_ready("2", "1")).is_blocked();
    seen("4", (1, 0), some_ready("4", "3"), ready("1")).gives(Kind::Bootstrap, "4", "2");
    seen("4", (1, 0), some_ready("4", "3"), ready("2")).gives(Kind::Ordinary, "3", "2");
    // One of the 3 ready groups is the child's own surge group, so it is not committed.
    seen("4", (1, 0), ("3", "3", "2"), ready("2")).gives(Kind::Bootstrap, "3", "3");
}

#[test]
fn shrinking_target_keeps_each_role_and_its_floor() {
    Seen {
        policy: ScaleDownPolicy::Immediate,
        baseline: "0/4",
        budgets: vec![(0, 2), (1, 0)],
        ..seen(
            "1/1",
            (1, 0),
            ("0/2", "0/2", "0/1"),
            some_ready("0/2", "0/0"),
        )
    }
    .gives(Kind::Ordinary, "0/2", "1/1");
    Seen {
        policy: ScaleDownPolicy::Immediate,
        ..seen("1", (1, 0), ready("0"), some_ready("3", "2"))
    }
    .gives(Kind::Ordinary, "0", "2");
}

/// Adds an older revision.
fn beside(newest: &Seen, baseline: &'static str, old: GroupCounts) -> Rollout {
    let mut rollout = newest.rollout();
    let older = Seen {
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
    let newest = seen("4", (1, 0), ready("2"), ready("1"));
    let unready = beside(&newest, "4", some_ready("2", "0"));
    assert_eq!(chosen(&unready), (Some(1), vec![0], vec![1]));
    let both_ready = beside(&newest, "4", ready("2"));
    assert_eq!(chosen(&both_ready), (Some(0), vec![1], vec![1]));
}

#[test]
fn draining_takes_precedence_over_shrinking_the_target() {
    let newest = Seen {
        policy: ScaleDownPolicy::Immediate,
        baseline: "2/1",
        ..seen("2/0", (1, 1), some_ready("2/1", "1/1"), ready("0/1"))
    };
    let rollout = beside(&newest, "1/3", some_ready("1/0", "1/0"));
    assert_eq!(chosen(&rollout), (Some(1), vec![0, 0], vec![0, 1]));
}

#[test]
fn bootstrap_protects_the_last_ready_group() {
    seen("2/5", (0, 1), some_ready("2/4", "1/4"), ready("0/1")).gives(
        Kind::Bootstrap,
        "2/4",
        "1/1",
    );
}

#[test]
fn bootstrap_waits_until_the_last_scale_down_is_observed() {
    let mut rollout = seen("4", (0, 1), ("4", "4", "0"), ready("0")).rollout();
    rollout.old[0][0].groups.unready = 0;
    assert_eq!(decide(&rollout), Decision::Blocked);
}

#[test]
fn interrupted_revision_gives_up_its_starting_groups_first() {
    let interrupted = |target| seen("4/4", (1, 0), some_ready("3/3", "2/2"), ready(target));
    let third_image = beside(&interrupted("0/0"), "4/4", ready("2/2"));
    let rollback = interrupted("2/2").rollout();
    for (mut rollout, target) in [(third_image, "0/0"), (rollback, "2/2")] {
        for share in &mut rollout.old[0] {
            share.groups.unready_tail = 1;
        }
        assert_eq!(chosen(&rollout), (Some(0), vec![2, 2], counts(target)));
    }
}

#[test]
fn successor_can_override_the_limits_of_a_removed_role() {
    for (last, successor, old, target) in [
        (0, (1, 0), "0/6", "1/0"),
        (0, (1, 1), "0/6", "1/0"),
        (0, (0, 1), "0/5", "0/0"),
        (2, (0, 1), "0/4", "0/0"),
        (2, (1, 0), "0/6", "1/0"),
    ] {
        Seen {
            baseline: "0/6",
            budgets: vec![successor, (0, last)],
            ..seen("6/0", successor, ready("0/6"), ready("0/0"))
        }
        .gives(Kind::Ordinary, old, target);
    }
}

#[test]
fn rename_trims_only_unscheduled_successors() {
    let at = |is_unscheduled| Seen {
        baseline: "0/0/4/4",
        is_unscheduled,
        ..seen(
            "4/4/0/0",
            (0, 1),
            ready("0/0/3/3"),
            some_ready("4/1/0/0", "0/0/0/0"),
        )
    };
    at(true).gives(Kind::Ordinary, "0/0/3/3", "1/1/0/0");
    at(false).is_blocked();
}

#[test]
fn shrinking_successor_keeps_groups_that_justified_a_drain() {
    Seen {
        policy: ScaleDownPolicy::Immediate,
        baseline: "0/4",
        budgets: vec![(1, 3), (0, 0)],
        ..seen("4/0", (1, 0), ready("0/1"), some_ready("6/0", "3/0"))
    }
    .is_blocked();
}

#[test]
fn rename_falls_back_when_its_extra_group_is_unschedulable() {
    let at = |sizes, baseline, old, target| Seen {
        baseline,
        unschedulable: &[1],
        ..seen(sizes, (0, 1), ready(old), target)
    };
    at(
        "2/4/0/0",
        "0/0/2/4",
        "0/0/1/1",
        some_ready("2/3/0/0", "2/2/0/0"),
    )
    .gives(Kind::Fallback, "0/0/0/0", "2/3/0/0");
    at("2/1/0", "2/0/1", "1/0/1", some_ready("1/1/0", "1/0/0")).gives(
        Kind::Fallback,
        "0/0/0",
        "1/1/0",
    );
}
