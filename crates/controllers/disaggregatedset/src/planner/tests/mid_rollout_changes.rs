//! Scaling, further updates and rollbacks during a rollout.

use crate::tests::slice_model::{SliceModel, bootstrap, grow_only, ordinary, ready, replicas};

#[test]
fn scale_up_keeps_more_groups_available_under_both_policies() {
    let deferred = SliceModel::template_change([2, 4]).surge_only(1);
    for slice in [deferred.clone(), deferred.immediate()] {
        slice
            .after_steps([
                ordinary().old([2, 4]).target([1, 1]),
                ordinary().old([1, 3]).target([1, 1]),
                ordinary().old([1, 3]).target([2, 2]),
            ])
            .scaled_to([3, 6])
            .assert_steps([
                ordinary().old([1, 3]).target([2, 3]),
                ordinary().old([1, 3]).target([3, 4]),
                ordinary().old([1, 2]).target([3, 4]),
                ordinary().old([1, 2]).target([3, 5]),
                ordinary().old([1, 1]).target([3, 5]),
                ordinary().old([1, 1]).target([3, 6]),
                ordinary().old([0, 0]).target([3, 6]),
            ]);
    }
}

#[test]
fn scale_down_retires_old_groups_under_both_policies() {
    let deferred = SliceModel::template_change([4, 8]).surge_only(1);
    for slice in [deferred.clone(), deferred.immediate()] {
        slice
            .after_steps([
                ordinary().old([4, 8]).target([1, 1]),
                ordinary().old([3, 7]).target([1, 1]),
                ordinary().old([3, 7]).target([2, 2]),
                ordinary().old([2, 6]).target([2, 2]),
                ordinary().old([2, 6]).target([2, 3]),
            ])
            .scaled_to([2, 4])
            .assert_steps([
                ordinary().old([1, 1]).target([2, 3]),
                ordinary().old([1, 1]).target([2, 4]),
                ordinary().old([0, 0]).target([2, 4]),
            ]);
    }
}

/// Plays the first steps of a template change of two roles with 4 groups each.
fn after_five_steps(slice: SliceModel) -> SliceModel {
    slice.surge_only(1).after_steps([
        ordinary().old([4, 4]).target([1, 1]),
        ordinary().old([3, 3]).target([1, 1]),
        ordinary().old([3, 3]).target([2, 2]),
        ordinary().old([2, 2]).target([2, 2]),
        ordinary().old([2, 2]).target([3, 3]),
    ])
}

#[test]
fn only_the_immediate_policy_removes_target_groups_above_the_desired_replicas() {
    let slice = SliceModel::template_change([4, 4]);
    after_five_steps(slice.clone())
        .scaled_to([1, 1])
        .assert_steps([ordinary().old([0, 0]).target([3, 3])]);
    after_five_steps(slice.immediate())
        .scaled_to([1, 1])
        .assert_steps([
            ordinary().old([0, 0]).target([3, 3]),
            ordinary().target([1, 1]),
        ]);
}

#[test]
fn only_the_immediate_policy_applies_a_scale_down_by_an_autoscaler() {
    let slice = SliceModel::template_change([4, 4]).external_role(1);
    after_five_steps(slice.clone())
        .scaled_to([4, 1])
        .assert_steps([
            ordinary().old([1, 1]).target([3, 3]),
            ordinary().old([1, 1]).target([4, 3]),
            ordinary().old([0, 0]).target([4, 3]),
        ]);
    after_five_steps(slice.immediate())
        .scaled_to([4, 1])
        .assert_steps([
            ordinary().old([1, 1]).target([3, 3]),
            ordinary().old([1, 1]).target([4, 1]),
            ordinary().old([0, 0]).target([4, 1]),
        ]);
}

#[test]
fn second_update_retires_the_newer_revision_first() {
    SliceModel::desired([4, 4])
        .surge_only(1)
        .old(ready([2, 2]))
        .old(ready([3, 3]))
        .assert_steps([
            ordinary().old([1, 1]).target([0, 0]),
            ordinary().old([1, 1]).target([1, 1]),
            ordinary().old([0, 0]).target([1, 1]),
            ordinary().old([3, 3]).target([2, 2]),
            ordinary().old([2, 2]).target([2, 2]),
            ordinary().old([2, 2]).target([3, 3]),
            ordinary().old([1, 1]).target([3, 3]),
            ordinary().old([1, 1]).target([4, 4]),
            ordinary().old([0, 0]).target([4, 4]),
        ]);
}

#[test]
fn second_update_exceeds_max_surge_to_start_a_small_role() {
    SliceModel::desired([2, 4])
        .old(ready([1, 1]))
        .old(ready([1, 2]))
        .assert_steps([
            ordinary().old([1, 1]).target([0, 1]),
            bootstrap().old([1, 1]).target([1, 1]),
            ordinary().old([0, 0]).target([1, 1]),
            ordinary().old([1, 2]).target([1, 2]),
            ordinary().old([1, 1]).target([1, 2]),
            ordinary().old([1, 1]).target([1, 3]),
            ordinary().old([0, 0]).target([1, 3]),
            grow_only().target([2, 4]),
        ]);
}

#[test]
fn second_update_removes_a_broken_revision_first() {
    SliceModel::desired([4, 4])
        .surge_only(1)
        .old(replicas([1, 1]))
        .old(ready([4, 4]))
        .assert_steps([
            ordinary().old([0, 0]).target([0, 0]),
            ordinary().old([4, 4]).target([1, 1]),
            ordinary().old([3, 3]).target([1, 1]),
            ordinary().old([3, 3]).target([2, 2]),
            ordinary().old([2, 2]).target([2, 2]),
            ordinary().old([2, 2]).target([3, 3]),
            ordinary().old([1, 1]).target([3, 3]),
            ordinary().old([1, 1]).target([4, 4]),
            ordinary().old([0, 0]).target([4, 4]),
        ]);
}

#[test]
fn second_update_also_resizes_the_roles() {
    SliceModel::desired([5, 2])
        .surge_only(1)
        .old(ready([2, 2]).baseline([3, 3]))
        .old(ready([2, 2]).baseline([3, 3]))
        .assert_steps([
            ordinary().old([2, 1]).target([1, 0]),
            ordinary().old([2, 1]).target([2, 1]),
            ordinary().old([1, 1]).target([2, 1]),
            ordinary().old([1, 1]).target([3, 1]),
            ordinary().old([0, 0]).target([3, 1]),
            ordinary().old([2, 1]).target([4, 2]),
            ordinary().old([1, 1]).target([4, 2]),
            ordinary().old([1, 1]).target([5, 2]),
            ordinary().old([0, 0]).target([5, 2]),
        ]);
}

#[test]
fn rollback_resumes_from_the_current_replicas() {
    SliceModel::desired([4, 4])
        .surge_only(1)
        .target(ready([3, 3]))
        .old(ready([2, 2]))
        .assert_steps([
            ordinary().old([1, 1]).target([3, 3]),
            ordinary().old([1, 1]).target([4, 4]),
            ordinary().old([0, 0]).target([4, 4]),
        ]);
}

#[test]
fn rollback_removes_a_broken_revision_in_one_step() {
    SliceModel::desired([4, 4])
        .surge_only(1)
        .target(ready([4, 4]))
        .old(replicas([1, 1]))
        .assert_steps([ordinary().old([0, 0]).target([4, 4])]);
}
