//! The choice among several old revisions.

use crate::tests::slice_model::{SliceModel, ordinary, ready, replicas};

#[test]
fn unready_revision_retires_before_newer_ones() {
    let with_older = |older| {
        SliceModel::desired([4])
            .surge_only(1)
            .old(ready([2]))
            .old(older)
            .target(ready([1]))
    };
    assert_eq!(
        with_older(replicas([2])).next_step(),
        ordinary().older([0]).target([1])
    );
    assert_eq!(
        with_older(ready([2])).next_step(),
        ordinary().old([1]).target([1])
    );
}

#[test]
fn old_revision_without_ready_groups_retires_before_a_newer_one() {
    let slice = SliceModel::desired([1])
        .max_surge(1)
        .max_unavailable(1)
        .old(ready([1]))
        .old(replicas([1]));
    assert_eq!(slice.next_step().retiring, Some(1));
}

#[test]
fn target_grows_only_to_replace_the_retiring_revision() {
    let slice = SliceModel::desired([4])
        .surge_only(2)
        .old(ready([1]))
        .old(ready([3]));
    assert_eq!(slice.next_step(), ordinary().old([1]).target([1]));
}

#[test]
fn retired_revision_does_not_affect_the_step() {
    // The second role grows, although not beyond its size in the retired revision.
    let slice = SliceModel::template_change([8, 4]).scaled_to([2, 8]);
    let with_retired = slice.clone().old(ready([0, 0]).baseline([8, 8]));
    assert_eq!(with_retired.next_step(), slice.next_step());
    assert_eq!(with_retired.next_step().old, [2, 4]);
}

#[test]
fn retiring_takes_precedence_over_shrinking_the_target() {
    let slice = SliceModel::desired([2, 0])
        .max_surge(1)
        .max_unavailable(1)
        .immediate()
        .old(replicas([2, 1]).ready([1, 1]).baseline([2, 1]))
        .old(ready([1, 0]).baseline([1, 3]))
        .target(ready([0, 1]));
    assert_eq!(slice.next_step(), ordinary().older([0, 0]).target([0, 1]));
}
