//! Hand-written steps that each break one invariant.

use crate::planner::SliceRollout;
use crate::planner::Violation::*;
use crate::planner::bounds::Relax;
use crate::planner::check::check;
use crate::tests::slice_model::{SliceModel, ordinary, ready};

fn start() -> SliceRollout {
    SliceModel::template_change([4, 4]).surge_only(1).rollout()
}

fn large_surge() -> SliceRollout {
    SliceModel::template_change([4, 4]).surge_only(4).rollout()
}

fn last_groups() -> SliceRollout {
    SliceModel::desired([4, 4])
        .surge_only(1)
        .old(ready([1, 1]))
        .target(ready([4, 4]))
        .rollout()
}

#[test]
fn unsafe_steps_are_rejected() {
    for (rollout, step, expected) in [
        (start(), ordinary().old([4, 4]).target([1, 1]), Ok(())),
        (start(), ordinary().old([4, 4]).target([0, 0]), Err(Empty)),
        (
            start(),
            ordinary().old([5, 4]).target([1, 1]),
            Err(Direction),
        ),
        (start(), ordinary().old([4, 4]).target([2, 1]), Err(Ceiling)),
        (
            large_surge(),
            ordinary().old([4, 4]).target([4, 0]),
            Err(Window),
        ),
        (
            last_groups(),
            ordinary().old([0, 1]).target([4, 4]),
            Err(Completeness),
        ),
        (
            start(),
            ordinary().old([3, 3]).target([1, 1]),
            Err(Availability),
        ),
    ] {
        assert_eq!(check(&rollout, &step, &[]), expected, "{step:?}");
    }
}

#[test]
fn step_without_a_count_for_every_role_is_rejected() {
    for step in [
        ordinary().old([4]).target([1, 1]),
        ordinary().old([4, 4]).target([1]),
    ] {
        assert_eq!(check(&start(), &step, &[]), Err(Direction), "{step:?}");
    }
}

#[test]
fn step_exceeds_only_the_limit_that_it_relaxes() {
    for (relax, old, target, expected) in [
        (Relax::Window, [4, 4], [2, 1], Err(Ceiling)),
        (Relax::Window, [3, 3], [1, 1], Err(Availability)),
        (Relax::CeilingByOne, [4, 4], [2, 2], Ok(())),
        (Relax::CeilingByOne, [4, 4], [3, 3], Err(Ceiling)),
        (Relax::AllFloorsByOne, [3, 4], [0, 0], Ok(())),
        (Relax::AllFloorsByOne, [2, 2], [0, 0], Err(Availability)),
        (Relax::AllFloorsByOne, [3, 3], [1, 1], Err(WrongKind)),
        (Relax::NonServingRoles, [0, 0], [0, 0], Err(Availability)),
    ] {
        let step = ordinary().old(old).target(target);
        assert_eq!(check(&start(), &step, &[relax]), expected, "{step:?}");
    }
    let ahead = ordinary().old([4, 4]).target([4, 0]);
    assert_eq!(check(&large_surge(), &ahead, &[Relax::Window]), Ok(()));
}
