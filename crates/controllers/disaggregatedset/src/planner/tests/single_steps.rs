//! The next decision in common states of a rollout.

use crate::planner::RolloutDecision::{Blocked, Step};
use crate::tests::slice_model::{SliceModel, ordinary, ready, replicas};

#[test]
fn two_roles_take_the_largest_step_within_their_limits() {
    // The roles are prefill and decode.
    let slice = || SliceModel::desired([6, 3]).max_surge(1);
    for (slice, expected) in [
        (
            slice()
                .max_unavailable(1)
                .old(ready([6, 3]))
                .target(ready([0, 0])),
            ordinary().old([5, 2]).target([1, 1]),
        ),
        (
            slice()
                .max_unavailable(0)
                .old(ready([5, 3]))
                .target(ready([2, 1])),
            ordinary().old([4, 2]).target([2, 1]),
        ),
    ] {
        assert_eq!(slice.next_step(), expected, "{slice:?}");
    }
}

#[test]
fn renamed_role_with_surge_grows_before_its_predecessor_retires() {
    // The roles are prefill, generate and decode.
    for (target, expected) in [
        ([0, 0, 0], ordinary().old([4, 0, 2]).target([1, 1, 0])),
        ([1, 1, 0], ordinary().old([3, 0, 1]).target([1, 1, 0])),
    ] {
        let slice = SliceModel::template_change([4, 0, 2])
            .scaled_to([4, 2, 0])
            .max_surges([1, 1, 0])
            .max_unavailable(0)
            .target(ready(target));
        assert_eq!(slice.next_step(), expected, "{slice:?}");
    }
}

#[test]
fn unready_highest_ordinal_is_retired_only_within_max_unavailable() {
    for (old, target, expected) in [
        (
            replicas([4]).ready([3]),
            replicas([0]),
            Step(ordinary().old([3]).target([1])),
        ),
        (replicas([3]).ready([2]), replicas([2]), Blocked),
    ] {
        let slice = SliceModel::desired([4])
            .max_surge(1)
            .max_unavailable(1)
            .old(old.unready_at_the_end())
            .target(target);
        assert_eq!(slice.decision(), expected, "{slice:?}");
    }
}
