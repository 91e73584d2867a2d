//! Old groups that are not ready.

use crate::planner::RolloutDecision::{Blocked, Step};
use crate::tests::slice_model::{SliceModel, ordinary, ready, replicas};

#[test]
fn unready_groups_can_be_retired() {
    let slice = SliceModel::desired([2, 4])
        .surge_only(1)
        .old(replicas([2, 4]).ready([2, 0]));
    assert_eq!(slice.next_step(), ordinary().old([2, 2]).target([1, 1]));
}

#[test]
fn unready_old_groups_are_kept_while_new_groups_are_unavailable() {
    for slice in [
        SliceModel::desired([4])
            .old(replicas([3]).ready([2]).unready_at_the_end())
            .target(replicas([1])),
        SliceModel::desired([4])
            .surge_only(1)
            .old(replicas([4]).unready_at_the_end())
            .target(replicas([1])),
        // The new groups of the second role cannot serve without those of the first.
        SliceModel::desired([2, 2])
            .old(replicas([1, 1]).ready([0, 1]).unready_at_the_end())
            .target(replicas([1, 1]).ready([0, 1])),
        // The first role's maxUnavailable has allowed an outage.
        SliceModel::desired([1, 4])
            .old(replicas([0, 3]).ready([0, 2]).unready_at_the_end())
            .target(replicas([1, 1])),
    ] {
        assert_eq!(slice.decision(), Blocked, "{slice:?}");
    }
}

#[test]
fn unready_old_groups_are_retired_for_a_target_that_has_been_available() {
    // The old revision has 4 replicas and the target 2.
    let with_ready = |old: u64, target: u64| {
        SliceModel::desired([4])
            .surge_only(2)
            .old(replicas([4]).ready([old]).unready_at_the_end())
            .target(replicas([2]).ready([target]))
    };
    let (one_old, one_of_each) = (|| with_ready(1, 0), || with_ready(1, 1));
    let (none, one_new) = (|| with_ready(0, 0), || with_ready(0, 1));
    for (slice, remaining) in [
        (one_old().unschedulable_role(0), 4),
        (one_old().rollback(), 4),
        (one_old().rollback().unschedulable_role(0), 1),
        // Each available new group replaces an old one.
        (one_of_each(), 3),
        (one_of_each().unschedulable_role(0), 1),
        (one_of_each().rollback(), 1),
        // The restored revision may be the broken one.
        (none().rollback(), 4),
        // Without a ready old group, a retirement can remove the whole revision.
        (none().unschedulable_role(0), 4),
        (none().rollback().unschedulable_role(0), 0),
        (one_new(), 3),
        (one_new().unschedulable_role(0), 0),
        (one_new().rollback(), 0),
    ] {
        let actual = match slice.decision() {
            Step(step) => step.old,
            _ => vec![4],
        };
        assert_eq!(actual, [remaining], "{slice:?}");
    }
}

#[test]
fn rollback_retires_a_failed_revision_while_a_restored_role_is_unready() {
    let slice = SliceModel::desired([2, 3])
        .old(replicas([1, 1]).unready_at_the_end())
        .target(replicas([1, 2]).ready([0, 2]));
    assert_eq!(slice.decision(), Blocked);
    assert_eq!(slice.rollback().next_step().old, [0, 0]);
}

#[test]
fn rollback_to_a_target_that_does_not_serve_keeps_a_partly_ready_old_revision() {
    let slice = SliceModel::desired([2, 2])
        .rollback()
        .old(replicas([2, 1]).ready([2, 0]).baseline([2, 1]))
        .target(replicas([1, 1]).ready([1, 0]));
    assert_eq!(slice.next_step(), ordinary().old([1, 1]).target([1, 1]));
}

#[test]
fn previous_target_loses_its_unready_groups_first_after_an_update_or_rollback() {
    let interrupted = || {
        SliceModel::desired([4, 4])
            .surge_only(1)
            .old(replicas([3, 3]).ready([2, 2]).unready_at_the_end())
    };
    let second_update = interrupted().old(ready([2, 2]));
    assert_eq!(
        second_update.next_step(),
        ordinary().old([2, 2]).target([0, 0])
    );
    let restored = interrupted().target(ready([2, 2]));
    assert_eq!(restored.next_step(), ordinary().old([2, 2]).target([2, 2]));
}

#[test]
fn target_that_does_not_serve_replaces_old_groups_only_if_they_can_never_serve_again() {
    let slice = SliceModel::desired([2, 1])
        .surge_only(2)
        .old(replicas([2, 1]).ready([0, 1]))
        .target(replicas([1, 1]).ready([1, 0]));
    assert_eq!(slice.next_step(), ordinary().old([2, 1]).target([2, 1]));
    let with_old = |old| {
        SliceModel::desired([1, 1])
            .surge_only(2)
            .old(old)
            .target(replicas([1, 1]).ready([0, 1]))
    };
    // The first role of the old revision has been retired.
    assert_eq!(
        with_old(ready([0, 1])).next_step(),
        ordinary().old([0, 0]).target([1, 1])
    );
    // The old revision never had the first role.
    assert_eq!(
        with_old(replicas([0, 1]).baseline([0, 1])).decision(),
        Blocked
    );
}
