//! ROL-17: steps that the planner does not make, each against one rule.

use super::super::*;

fn ready(spec: u64) -> Groups {
    Groups {
        spec,
        raw: spec,
        committed: spec,
        ..Groups::default()
    }
}

/// Two roles of four groups, all of them old and Ready but for those that `target` has.
fn rollout(surge: u64, old: u64, target: u64) -> Rollout {
    let role = Role {
        desired: 4,
        surge,
        target: ready(target),
        ..Role::default()
    };
    let share = Share {
        initial: 4,
        groups: ready(old),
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
fn dsr_rol_17_a_step_against_a_rule_is_refused() {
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
