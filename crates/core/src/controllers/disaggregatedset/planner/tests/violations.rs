//! Hand-written steps that each break one invariant.

use super::super::*;

/// Builds two roles with 4 desired replicas each. All existing groups are ready.
fn rollout(surge: u64, old: u64, target: u64) -> Rollout {
    let role = Role {
        desired: 4,
        surge,
        target: Groups::all_ready(target),
        ..Role::default()
    };
    let share = Share {
        initial: 4,
        groups: Groups::all_ready(old),
    };
    Rollout {
        policy: ScaleDownPolicy::Deferred,
        roles: vec![role; 2],
        old: vec![vec![share; 2]],
    }
}

fn step(kind: Kind, old: [u64; 2], target: [u64; 2]) -> Step {
    Step {
        kind,
        active: Some(0),
        old: old.to_vec(),
        target: target.to_vec(),
    }
}

#[test]
fn unsafe_steps_are_rejected() {
    let begun = rollout(1, 4, 0);
    let ordinary = |old, target| step(Kind::Ordinary, old, target);
    let cases = [
        (&begun, ordinary([4, 4], [1, 1]), Ok(())),
        (&begun, ordinary([4, 4], [0, 0]), Err(Violation::Empty)),
        (&begun, ordinary([5, 4], [1, 1]), Err(Violation::Direction)),
        (&begun, ordinary([4, 4], [2, 1]), Err(Violation::Ceiling)),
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
            &begun,
            ordinary([3, 3], [1, 1]),
            Err(Violation::Availability),
        ),
        (
            &begun,
            step(Kind::GrowOnly, [4, 4], [1, 1]),
            Err(Violation::Marker),
        ),
    ];
    for (rollout, step, verdict) in cases {
        assert_eq!(check(rollout, &step), verdict, "{step:?}");
    }
}
