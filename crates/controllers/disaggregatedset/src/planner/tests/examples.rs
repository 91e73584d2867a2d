//! The examples in `docs/design/disaggregatedset.md` and in the planner's doc comments.

use crate::planner::RolloutDecision::Blocked;
use crate::tests::slice_model::{SliceModel, bootstrap, ordinary, ready, replicas};

#[test]
fn plain_rollout_keeps_the_roles_in_proportion() {
    let slice = SliceModel::desired([8, 4])
        .max_surge(2)
        .max_unavailable(2)
        .old(ready([6, 2]))
        .target(ready([2, 2]));
    assert_eq!(slice.next_step(), ordinary().old([4, 1]).target([4, 3]));
}

#[test]
fn unready_old_group_with_the_highest_ordinal_is_retired_once_the_new_group_is_ready() {
    let slice = SliceModel::desired([4]).old(replicas([3]).ready([2]).unready_at_the_end());
    assert_eq!(slice.clone().target(replicas([1])).decision(), Blocked);
    assert_eq!(
        slice.target(ready([1])).next_step(),
        ordinary().old([2]).target([1])
    );
}

#[test]
fn unready_old_group_with_the_lowest_ordinal_needs_a_group_above_max_surge() {
    let slice = SliceModel::desired([4]).old(replicas([3]).ready([2]));
    assert_eq!(slice.clone().target(replicas([1])).decision(), Blocked);
    slice.target(ready([1])).after_steps([
        bootstrap().old([3]).target([2]),
        ordinary().old([2]).target([2]),
    ]);
}
