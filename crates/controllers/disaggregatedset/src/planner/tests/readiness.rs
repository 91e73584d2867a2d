//! The pace of a rollout while groups start or terminate.

use crate::planner::RolloutDecision::Blocked;
use crate::tests::slice_model::{SliceModel, ordinary, ready, replicas};

#[test]
fn retirement_waits_until_every_target_role_is_ready() {
    let slice = || SliceModel::desired([8, 4]).max_surge(2).max_unavailable(2);
    assert_eq!(
        slice().old(ready([8, 4])).next_step(),
        ordinary().old([6, 2]).target([2, 2])
    );
    let with_target = |target| slice().old(ready([6, 2])).target(target);
    assert_eq!(
        with_target(replicas([2, 2])).next_step(),
        ordinary().old([6, 2]).target([4, 2])
    );
    assert_eq!(with_target(replicas([4, 2])).decision(), Blocked);
    for (target_ready, expected) in [
        ([0, 2], ordinary().old([6, 2]).target([4, 3])),
        ([1, 2], ordinary().old([5, 2]).target([4, 3])),
        ([4, 2], ordinary().old([2, 1]).target([4, 3])),
    ] {
        assert_eq!(
            with_target(replicas([4, 2]).ready(target_ready)).next_step(),
            expected
        );
    }
}

#[test]
fn up_to_max_surge_plus_max_unavailable_groups_start_at_a_time() {
    let slice = SliceModel::desired([20, 20])
        .max_surge(2)
        .max_unavailable(2)
        .old(ready([18, 18]))
        .target(replicas([2, 2]));
    assert_eq!(slice.next_step(), ordinary().old([18, 18]).target([4, 4]));
}

#[test]
fn rollout_waits_until_each_new_group_is_ready() {
    let mut slice = SliceModel::template_change([2, 4]).surge_only(1);
    for (growth, retirement) in [
        (
            ordinary().old([2, 4]).target([1, 1]),
            ordinary().old([1, 3]).target([1, 1]),
        ),
        (
            ordinary().old([1, 3]).target([2, 2]),
            ordinary().old([1, 2]).target([2, 2]),
        ),
        (
            ordinary().old([1, 2]).target([2, 3]),
            ordinary().old([1, 1]).target([2, 3]),
        ),
        (
            ordinary().old([1, 1]).target([2, 4]),
            ordinary().old([0, 0]).target([2, 4]),
        ),
    ] {
        assert_eq!(slice.next_step(), growth);
        slice.apply(&growth);
        assert_eq!(slice.decision(), Blocked);
        slice.mark_target_ready();
        slice = slice.after_steps([retirement]);
    }
}

#[test]
fn terminating_groups_do_not_justify_a_retirement() {
    let slice = SliceModel::desired([4, 4])
        .surge_only(1)
        .old(ready([3, 3]).plus_terminating([1, 1]))
        .target(ready([1, 1]));
    assert_eq!(slice.next_step(), ordinary().old([3, 3]).target([2, 2]));
}

#[test]
fn uncommitted_target_groups_do_not_justify_a_retirement() {
    // The old revision is larger than desired, but the target's ready groups may be removed.
    let slice = SliceModel::desired([1, 2])
        .max_surges([2, 0])
        .max_unavailables([0, 1])
        .immediate()
        .old(ready([2, 0]).baseline([2, 0]))
        .target(ready([1, 1]).committed([0, 0]));
    assert_eq!(slice.next_step(), ordinary().old([2, 0]).target([1, 2]));
}

#[test]
fn partially_written_step_is_completed() {
    let slice = SliceModel::desired([4, 4])
        .surge_only(1)
        .old(ready([3, 4]))
        .target(ready([1, 1]));
    assert_eq!(slice.next_step(), ordinary().old([3, 3]).target([2, 1]));
}

#[test]
fn ready_old_groups_count_even_if_another_role_of_their_revision_has_no_groups() {
    let slice = SliceModel::desired([4, 4])
        .surge_only(1)
        .old(ready([0, 2]))
        .target(ready([3, 3]));
    assert_eq!(slice.next_step(), ordinary().old([0, 1]).target([4, 3]));
}

#[test]
fn window_blocks_the_role_that_is_furthest_ahead() {
    let with_target = |target| {
        SliceModel::desired([8, 4])
            .max_surge(2)
            .max_unavailable(2)
            .old(ready([2, 1]))
            .target(target)
    };
    assert_eq!(
        with_target(replicas([6, 1]).ready([6, 0])).next_step(),
        ordinary().old([2, 1]).target([6, 2])
    );
    assert_eq!(
        with_target(ready([6, 1])).next_step(),
        ordinary().old([1, 1]).target([8, 3])
    );
}

#[test]
fn role_whose_new_groups_meet_its_floor_keeps_a_ready_old_group_for_the_other_role() {
    let slice = SliceModel::desired([4, 4])
        .max_surge(2)
        .max_unavailable(1)
        .old(replicas([3, 3]).ready([3, 2]))
        .target(ready([1, 3]));
    assert_eq!(slice.next_step(), ordinary().old([2, 2]).target([3, 3]));
}

#[test]
fn role_above_its_ceiling_retires_ahead_only_if_the_capacity_is_needed() {
    let slice = SliceModel::desired([3, 2])
        .max_surges([1, 0])
        .max_unavailables([0, 2])
        .old(replicas([3, 2]).ready([2, 2]))
        .target(replicas([0, 2]).ready([0, 1]));
    assert_eq!(slice.next_step(), ordinary().old([3, 1]).target([1, 2]));
    // A removed role has no ceiling.
    let slice = SliceModel::desired([0, 1, 3])
        .max_surges([0, 0, 2])
        .max_unavailables([2, 2, 0])
        .old(replicas([3, 0, 3]).ready([3, 0, 1]).baseline([3, 0, 3]));
    assert_eq!(
        slice.next_step(),
        ordinary().old([2, 0, 3]).target([0, 0, 2])
    );
}

#[test]
fn role_that_loses_no_group_does_not_block_the_retirement_of_another() {
    let slice = SliceModel::desired([0, 2])
        .surge_only(1)
        .old(ready([2, 2]).committed([2, 1]).baseline([2, 2]))
        .target(replicas([0, 1]));
    assert_eq!(slice.next_step(), ordinary().old([1, 2]).target([0, 1]));
}
