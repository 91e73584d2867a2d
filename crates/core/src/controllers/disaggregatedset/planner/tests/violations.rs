//! Hand-written steps that each break one invariant.

use crate::controllers::disaggregatedset::planner::SliceRollout;
use crate::controllers::disaggregatedset::planner::Violation::*;
use crate::controllers::disaggregatedset::planner::check::{check, check_with_sub_roles};
use crate::testing::slice::{SliceModel, bootstrap, fallback, grow_only, ordinary, ready};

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
        (
            start(),
            grow_only().old([4, 4]).target([1, 1]),
            Err(WrongKind),
        ),
    ] {
        assert_eq!(check(&rollout, &step), expected, "{step:?}");
    }
}

#[test]
fn step_without_a_count_for_every_role_is_rejected() {
    for step in [
        ordinary().old([4]).target([1, 1]),
        ordinary().old([4, 4]).target([1]),
    ] {
        assert_eq!(check(&start(), &step), Err(Direction), "{step:?}");
    }
}

#[test]
fn step_that_protects_sub_roles_is_checked_against_the_limits() {
    for (rollout, step, expected) in [
        (start(), ordinary().old([4, 4]).target([0, 0]), Err(Empty)),
        (
            start(),
            ordinary().old([5, 4]).target([1, 1]),
            Err(Direction),
        ),
        (start(), ordinary().old([4, 4]).target([2, 1]), Err(Ceiling)),
        (
            start(),
            bootstrap().old([4, 4]).target([3, 3]),
            Err(Ceiling),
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
        (
            start(),
            fallback().old([2, 2]).target([0, 0]),
            Err(Availability),
        ),
        (
            start(),
            fallback().old([3, 3]).target([1, 1]),
            Err(WrongKind),
        ),
        (start(), fallback().old([3, 4]).target([0, 0]), Ok(())),
        (large_surge(), ordinary().old([4, 4]).target([4, 0]), Ok(())),
    ] {
        assert_eq!(check_with_sub_roles(&rollout, &step), expected, "{step:?}");
    }
}
