//! Hand-written steps that each break one invariant.
//!
//! See `docs/design/disaggregatedset.md#terms` for *target* and related terms.

use super::super::StepKind::{Bootstrap, Fallback, GrowOnly, Ordinary};
use super::super::Violation::*;
use super::super::*;

/// Builds two roles with 4 desired replicas each. All existing groups are ready.
fn rollout(surge: u64, old: u64, target: u64) -> Rollout {
    let role = Role {
        desired: 4,
        max_surge: surge,
        target: Groups::all_ready(target),
        ..Role::default()
    };
    let old_role = OldRole {
        initial: 4,
        groups: Groups::all_ready(old),
    };
    Rollout {
        policy: ScaleDownPolicy::Deferred,
        roles: vec![role; 2],
        old: vec![vec![old_role; 2]],
        is_rollback: false,
    }
}

#[test]
fn unsafe_steps_are_rejected() {
    let (start, large_surge, last_groups) = (rollout(1, 4, 0), rollout(4, 4, 0), rollout(1, 1, 4));
    for (rollout, kind, old, target, expected) in [
        (&start, Ordinary, [4, 4], [1, 1], Ok(())),
        (&start, Ordinary, [4, 4], [0, 0], Err(Empty)),
        (&start, Ordinary, [5, 4], [1, 1], Err(Direction)),
        (&start, Ordinary, [4, 4], [2, 1], Err(Ceiling)),
        (&large_surge, Ordinary, [4, 4], [4, 0], Err(Window)),
        (&last_groups, Ordinary, [0, 1], [4, 4], Err(Completeness)),
        (&start, Ordinary, [3, 3], [1, 1], Err(Availability)),
        (&start, GrowOnly, [4, 4], [1, 1], Err(WrongKind)),
    ] {
        let step = Step {
            kind,
            active: Some(0),
            old: old.to_vec(),
            target: target.to_vec(),
        };
        assert_eq!(check(rollout, &step), expected, "{step:?}");
    }
}

#[test]
fn step_without_a_count_for_every_role_is_rejected() {
    for (old, target) in [(vec![4], vec![1, 1]), (vec![4, 4], vec![1])] {
        let step = Step {
            kind: Ordinary,
            active: Some(0),
            old,
            target,
        };
        assert_eq!(check(&rollout(1, 4, 0), &step), Err(Direction), "{step:?}");
    }
}

#[test]
fn adjusted_step_is_checked_against_the_limits() {
    let (start, large_surge, last_groups) = (rollout(1, 4, 0), rollout(4, 4, 0), rollout(1, 1, 4));
    for (rollout, kind, old, target, expected) in [
        (&start, Ordinary, [4, 4], [0, 0], Err(Empty)),
        (&start, Ordinary, [5, 4], [1, 1], Err(Direction)),
        (&start, Ordinary, [4, 4], [2, 1], Err(Ceiling)),
        (&start, Bootstrap, [4, 4], [3, 3], Err(Ceiling)),
        (&last_groups, Ordinary, [0, 1], [4, 4], Err(Completeness)),
        (&start, Ordinary, [3, 3], [1, 1], Err(Availability)),
        (&start, Fallback, [2, 2], [0, 0], Err(Availability)),
        (&start, Fallback, [3, 3], [1, 1], Err(WrongKind)),
        (&start, Fallback, [3, 4], [0, 0], Ok(())),
        (&large_surge, Ordinary, [4, 4], [4, 0], Ok(())),
    ] {
        let Decision::Step(planned) = decide(rollout) else {
            panic!("no step for {rollout:?}");
        };
        let adjusted = Step {
            kind,
            active: Some(0),
            old: old.to_vec(),
            target: target.to_vec(),
        };
        let result = finalize(rollout, planned, |_| Some(adjusted.clone()));
        assert_eq!(result, expected.map(|()| Some(adjusted)));
    }
}
