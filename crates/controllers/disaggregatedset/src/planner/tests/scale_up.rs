//! A scale-up during a rollout, under `scaleUpDuringRollout`.

use crate::planner::RolloutDecision::Blocked;
use crate::planner::Violation;
use crate::planner::check::check;
use crate::tests::slice_model::{SliceModel, ordinary, ready, release_capacity, replicas};

#[test]
fn only_an_immediate_scale_up_adds_groups_while_new_ones_are_unready() {
    let slice = SliceModel::desired([10])
        .surge_only(1)
        .old(ready([4]).baseline([4]))
        .target(replicas([1]));
    assert_eq!(slice.decision(), Blocked);
    let slice = slice.immediate_scale_up();
    assert_eq!(slice.next_step(), ordinary().old([4]).target([6]));
    assert_eq!(slice.target(replicas([6])).decision(), Blocked);
}

#[test]
fn immediate_scale_up_ignores_the_window_only_for_the_missing_groups() {
    let slice = SliceModel::desired([12, 4])
        .surge_only(1)
        .old(ready([4, 4]).baseline([4, 4]))
        .target(replicas([1, 1]));
    let step = ordinary().old([4, 4]).target([8, 1]);
    assert_eq!(check(&slice.rollout(), &step, &[]), Err(Violation::Window));
    let slice = slice.immediate_scale_up();
    assert_eq!(slice.next_step(), step);
    let surge = ordinary().old([4, 4]).target([9, 1]);
    assert_eq!(check(&slice.rollout(), &surge, &[]), Err(Violation::Window));
}

#[test]
fn unready_groups_of_all_old_revisions_count_towards_an_immediate_scale_up() {
    let slice = SliceModel::desired([10])
        .surge_only(1)
        .immediate_scale_up()
        .old(replicas([2]).baseline([4]))
        .old(replicas([4]).ready([3]).baseline([4]))
        .target(replicas([1]));
    assert_eq!(slice.next_step(), ordinary().old([2]).target([4]));
}

#[test]
fn immediate_scale_up_does_not_start_a_renamed_role_at_its_full_size() {
    let slice = SliceModel::desired([0, 4])
        .surge_only(1)
        .old(ready([4, 0]).baseline([4, 0]));
    assert_eq!(
        slice.immediate_scale_up().next_step(),
        ordinary().old([4, 0]).target([0, 1])
    );
}

#[test]
fn immediate_scale_up_releases_the_capacity_that_another_role_freed() {
    let with_target = |target| {
        SliceModel::desired([8, 3])
            .immediate_scale_up()
            .old(ready([1, 2]).baseline([3, 3]))
            .target(target)
            .unschedulable_role(1)
            .at_standstill()
    };
    assert_eq!(
        with_target(replicas([7, 1]).ready([7, 0])).next_step(),
        release_capacity().old([1, 2]).target([2, 1])
    );
    let withdrawn = with_target(replicas([2, 1]).ready([2, 0]));
    assert_eq!(withdrawn.decision(), Blocked, "they do not come back");
}
