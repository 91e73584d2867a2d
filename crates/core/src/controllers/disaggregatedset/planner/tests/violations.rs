//! Hand-written steps that each break one invariant.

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
    }
}

fn step(kind: StepKind, old: [u64; 2], target: [u64; 2]) -> Step {
    Step {
        kind,
        active: Some(0),
        old: old.to_vec(),
        target: target.to_vec(),
    }
}

#[test]
fn unsafe_steps_are_rejected() {
    let start = rollout(1, 4, 0);
    let ordinary = |old, target| step(StepKind::Ordinary, old, target);
    let cases = [
        (&start, ordinary([4, 4], [1, 1]), Ok(())),
        (&start, ordinary([4, 4], [0, 0]), Err(Violation::Empty)),
        (&start, ordinary([5, 4], [1, 1]), Err(Violation::Direction)),
        (&start, ordinary([4, 4], [2, 1]), Err(Violation::Ceiling)),
        (
            &rollout(4, 4, 0),
            ordinary([4, 4], [4, 0]),
            Err(Violation::Window),
        ),
        (
            &rollout(1, 1, 4),
            ordinary([0, 1], [4, 4]),
            Err(Violation::Completeness),
        ),
        (
            &start,
            ordinary([3, 3], [1, 1]),
            Err(Violation::Availability),
        ),
        (
            &start,
            step(StepKind::GrowOnly, [4, 4], [1, 1]),
            Err(Violation::WrongKind),
        ),
    ];
    for (rollout, step, expected) in cases {
        assert_eq!(check(rollout, &step), expected, "{step:?}");
    }
}
