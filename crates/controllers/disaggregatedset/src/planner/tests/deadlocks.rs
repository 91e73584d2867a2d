//! The unblock, bootstrap and fallback steps, which exceed a limit so that a rollout can continue.

use crate::planner::RolloutDecision::Blocked;
use crate::tests::slice_model::{
    SliceModel, bootstrap, fallback, ordinary, ready, release_capacity, replicas, unblock,
};

#[test]
fn window_is_exceeded_before_max_surge() {
    let slice = SliceModel::desired([6, 4])
        .max_surges([2, 0])
        .max_unavailables([0, 2])
        .immediate()
        .old(ready([2, 2]).baseline([2, 3]))
        .target(ready([4, 2]));
    assert_eq!(slice.next_step(), unblock().old([2, 1]).target([4, 2]));
}

#[test]
fn bootstrap_waits_for_uncommitted_target_groups() {
    let with_target = |target| {
        SliceModel::desired([2])
            .immediate()
            .old(ready([1]))
            .target(target)
    };
    assert_eq!(with_target(ready([1]).committed([0])).decision(), Blocked);
    assert_eq!(
        with_target(ready([1])).next_step(),
        ordinary().old([0]).target([1])
    );
}

#[test]
fn broken_old_group_does_not_block_a_ready_target() {
    let with_target = |target| {
        SliceModel::desired([4])
            .old(replicas([2]).ready([1]))
            .target(target)
    };
    assert_eq!(
        with_target(ready([2])).next_step(),
        bootstrap().old([2]).target([3])
    );
    assert_eq!(with_target(replicas([2]).ready([1])).decision(), Blocked);
    for (old, target, expected) in [
        (
            replicas([4]).ready([3]),
            ready([1]),
            bootstrap().old([4]).target([2]),
        ),
        (
            replicas([4]).ready([3]),
            ready([2]),
            ordinary().old([3]).target([2]),
        ),
        // One of the 3 ready groups is the child's own surge group, so it is not committed.
        (
            ready([3]).committed([2]),
            ready([2]),
            bootstrap().old([3]).target([3]),
        ),
    ] {
        let slice = SliceModel::desired([4])
            .surge_only(1)
            .old(old)
            .target(target);
        assert_eq!(slice.next_step(), expected);
    }
}

#[test]
fn bootstrap_protects_the_last_ready_group() {
    let slice = SliceModel::desired([2, 5])
        .old(replicas([2, 4]).ready([1, 4]))
        .target(ready([0, 1]));
    assert_eq!(slice.next_step(), bootstrap().old([2, 4]).target([1, 1]));
}

#[test]
fn bootstrap_waits_until_the_last_scale_down_is_observed() {
    let mut slice = SliceModel::template_change([4]);
    slice.old[0][0].committed = 0;
    assert_eq!(slice.decision(), Blocked);
}

#[test]
fn only_group_of_a_role_is_retired_for_its_unschedulable_replacement() {
    let slice = SliceModel::desired([1, 5])
        .old(ready([1, 4]))
        .target(replicas([1, 1]).ready([0, 1]))
        .unschedulable_role(0)
        .at_standstill();
    assert_eq!(
        slice.next_step(),
        release_capacity().old([0, 3]).target([1, 1])
    );
}

#[test]
fn unschedulable_group_above_max_surge_causes_a_fallback_step() {
    let slice = SliceModel::desired([3, 5])
        .max_surges([1, 0])
        .max_unavailables([0, 1])
        .old(ready([3, 4]))
        .target(replicas([2, 3]).ready([0, 2]))
        .unschedulable_role(0);
    assert_eq!(slice.next_step(), fallback().old([2, 4]).target([2, 3]));
    assert_eq!(slice.with_exiting_pod().decision(), Blocked);
}

#[test]
fn fallback_takes_a_group_of_another_role_only_if_it_has_to() {
    // The first role is as far ahead of the second as the window allows.
    let slice = SliceModel::desired([4, 4])
        .max_surges([0, 1])
        .max_unavailables([1, 0])
        .old(ready([3, 4]))
        .target(replicas([2, 1]).ready([0, 1]))
        .unschedulable_role(0);
    assert_eq!(slice.next_step(), fallback().old([2, 3]).target([2, 1]));
}

#[test]
fn fallback_does_not_depend_on_which_role_got_the_last_nodes() {
    // A second update needs a third group of the first role, and only one of two new groups fits.
    for (ready_groups, unschedulable) in [([0, 1], 0), ([1, 0], 1)] {
        let slice = SliceModel::desired([1, 3])
            .surge_only(1)
            .old(ready([1, 2]).baseline([1, 3]))
            .old(ready([1, 1]).baseline([1, 3]))
            .target(replicas([1, 1]).ready(ready_groups))
            .unschedulable_role(unschedulable)
            .at_standstill();
        let expected = fallback().older([0, 0]).target([1, 1]);
        assert_eq!(slice.next_step(), expected, "{slice:?}");
    }
}

#[test]
fn outage_retires_the_last_ready_group_for_an_unschedulable_group_above_max_surge() {
    // Neither revision has a ready group of both roles.
    let with_target = |target: [u64; 2]| {
        SliceModel::desired([1, 2])
            .old(ready([0, 1]))
            .target(replicas(target).ready([1, 0]))
            .unschedulable_role(1)
    };
    assert_eq!(with_target([1, 1]).decision(), Blocked);
    assert_eq!(
        with_target([1, 2]).next_step(),
        fallback().old([0, 0]).target([1, 2])
    );
}

#[test]
fn fallback_gives_up_no_group_that_the_limits_protect() {
    for slice in [
        // The last group of a role stays, even if it is unready.
        SliceModel::desired([1])
            .surge_only(1)
            .old(replicas([1]))
            .target(replicas([2]))
            .unschedulable_role(0),
        // Only the role that can be scheduled would be retired.
        SliceModel::desired([2, 3])
            .max_surges([0, 1])
            .max_unavailables([2, 0])
            .old(ready([1, 3]).plus_terminating([1, 0]))
            .target(replicas([2, 1]))
            .unschedulable_role(0),
    ] {
        assert_eq!(slice.decision(), Blocked, "{slice:?}");
    }
}
