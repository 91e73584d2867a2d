//! Complete rollouts of a template change, alone or with changed sizes or roles.

use crate::tests::slice_model::{SliceModel, bootstrap, grow_only, ordinary};

#[test]
fn roles_of_one_group_stop_before_their_replacements_start() {
    SliceModel::template_change([1, 1]).assert_steps([
        ordinary().old([0, 0]).target([0, 0]),
        grow_only().target([1, 1]),
    ]);
}

#[test]
fn surge_replaces_roles_of_one_group_without_an_outage() {
    SliceModel::template_change([1, 1])
        .surge_only(1)
        .assert_steps([
            ordinary().old([1, 1]).target([1, 1]),
            ordinary().old([0, 0]).target([1, 1]),
        ]);
}

#[test]
fn roles_of_one_and_two_groups_keep_serving() {
    SliceModel::template_change([1, 2]).assert_steps([
        ordinary().old([1, 1]).target([0, 0]),
        ordinary().old([1, 1]).target([0, 1]),
        bootstrap().old([1, 1]).target([1, 1]),
        ordinary().old([0, 0]).target([1, 1]),
        grow_only().target([1, 2]),
    ]);
}

#[test]
fn roles_of_different_sizes_retire_first_by_default() {
    SliceModel::template_change([3, 7]).assert_steps([
        ordinary().old([2, 6]).target([0, 0]),
        ordinary().old([2, 6]).target([1, 1]),
        ordinary().old([2, 5]).target([1, 1]),
        ordinary().old([2, 5]).target([1, 2]),
        ordinary().old([1, 4]).target([1, 2]),
        ordinary().old([1, 4]).target([2, 3]),
        ordinary().old([1, 3]).target([2, 3]),
        ordinary().old([1, 3]).target([2, 4]),
        ordinary().old([1, 2]).target([2, 4]),
        ordinary().old([1, 2]).target([2, 5]),
        ordinary().old([1, 1]).target([2, 5]),
        ordinary().old([1, 1]).target([2, 6]),
        ordinary().old([0, 0]).target([2, 6]),
        grow_only().target([3, 7]),
    ]);
}

#[test]
fn roles_of_different_sizes_grow_first_with_surge() {
    SliceModel::template_change([3, 7])
        .surge_only(1)
        .assert_steps([
            ordinary().old([3, 7]).target([1, 1]),
            ordinary().old([2, 6]).target([1, 1]),
            ordinary().old([2, 6]).target([1, 2]),
            ordinary().old([2, 5]).target([1, 2]),
            ordinary().old([2, 5]).target([2, 3]),
            ordinary().old([1, 4]).target([2, 3]),
            ordinary().old([1, 4]).target([2, 4]),
            ordinary().old([1, 3]).target([2, 4]),
            ordinary().old([1, 3]).target([3, 5]),
            ordinary().old([1, 2]).target([3, 5]),
            ordinary().old([1, 2]).target([3, 6]),
            ordinary().old([1, 1]).target([3, 6]),
            ordinary().old([1, 1]).target([3, 7]),
            ordinary().old([0, 0]).target([3, 7]),
        ]);
}

#[test]
fn roles_of_different_sizes_retire_and_grow_with_max_surge_and_max_unavailable() {
    SliceModel::template_change([3, 7])
        .max_surge(1)
        .max_unavailable(1)
        .assert_steps([
            ordinary().old([2, 6]).target([1, 1]),
            ordinary().old([2, 5]).target([1, 2]),
            ordinary().old([1, 4]).target([2, 3]),
            ordinary().old([1, 3]).target([2, 4]),
            ordinary().old([1, 2]).target([3, 5]),
            ordinary().old([1, 1]).target([3, 6]),
            ordinary().old([0, 0]).target([3, 7]),
        ]);
}

#[test]
fn roles_of_one_and_five_groups_keep_serving() {
    SliceModel::template_change([1, 5]).assert_steps([
        ordinary().old([1, 4]).target([0, 0]),
        ordinary().old([1, 4]).target([0, 1]),
        bootstrap().old([1, 4]).target([1, 1]),
        ordinary().old([1, 3]).target([1, 1]),
        ordinary().old([1, 3]).target([1, 2]),
        ordinary().old([1, 2]).target([1, 2]),
        ordinary().old([1, 2]).target([1, 3]),
        ordinary().old([1, 1]).target([1, 3]),
        ordinary().old([1, 1]).target([1, 4]),
        ordinary().old([0, 0]).target([1, 4]),
        grow_only().target([1, 5]),
    ]);
}

#[test]
fn single_role_retires_first_by_default() {
    SliceModel::template_change([3]).assert_steps([
        ordinary().old([2]).target([0]),
        ordinary().old([2]).target([1]),
        ordinary().old([1]).target([1]),
        ordinary().old([1]).target([2]),
        ordinary().old([0]).target([2]),
        grow_only().target([3]),
    ]);
}

#[test]
fn single_role_grows_first_with_surge() {
    SliceModel::template_change([3])
        .surge_only(1)
        .assert_steps([
            ordinary().old([3]).target([1]),
            ordinary().old([2]).target([1]),
            ordinary().old([2]).target([2]),
            ordinary().old([1]).target([2]),
            ordinary().old([1]).target([3]),
            ordinary().old([0]).target([3]),
        ]);
}

#[test]
fn three_roles_grow_first_with_surge() {
    SliceModel::template_change([2, 4, 6])
        .surge_only(1)
        .assert_steps([
            ordinary().old([2, 4, 6]).target([1, 1, 1]),
            ordinary().old([1, 3, 5]).target([1, 1, 1]),
            ordinary().old([1, 3, 5]).target([1, 2, 2]),
            ordinary().old([1, 2, 4]).target([1, 2, 2]),
            ordinary().old([1, 2, 4]).target([2, 3, 3]),
            ordinary().old([1, 1, 3]).target([2, 3, 3]),
            ordinary().old([1, 1, 3]).target([2, 4, 4]),
            ordinary().old([1, 1, 2]).target([2, 4, 4]),
            ordinary().old([1, 1, 2]).target([2, 4, 5]),
            ordinary().old([1, 1, 1]).target([2, 4, 5]),
            ordinary().old([1, 1, 1]).target([2, 4, 6]),
            ordinary().old([0, 0, 0]).target([2, 4, 6]),
        ]);
}

#[test]
fn three_roles_retire_first_by_default() {
    SliceModel::template_change([2, 4, 6]).assert_steps([
        ordinary().old([1, 3, 5]).target([0, 0, 0]),
        ordinary().old([1, 3, 5]).target([1, 1, 1]),
        ordinary().old([1, 2, 4]).target([1, 1, 1]),
        ordinary().old([1, 2, 4]).target([1, 2, 2]),
        ordinary().old([1, 1, 3]).target([1, 2, 2]),
        ordinary().old([1, 1, 3]).target([1, 3, 3]),
        ordinary().old([1, 1, 2]).target([1, 3, 3]),
        ordinary().old([1, 1, 2]).target([1, 3, 4]),
        ordinary().old([1, 1, 1]).target([1, 3, 4]),
        ordinary().old([1, 1, 1]).target([1, 3, 5]),
        ordinary().old([0, 0, 0]).target([1, 3, 5]),
        grow_only().target([2, 4, 6]),
    ]);
}

#[test]
fn larger_limits_move_several_groups_per_step() {
    SliceModel::template_change([8, 4])
        .max_surge(2)
        .max_unavailable(2)
        .assert_steps([
            ordinary().old([6, 2]).target([2, 2]),
            ordinary().old([4, 1]).target([4, 3]),
            ordinary().old([2, 1]).target([6, 4]),
            ordinary().old([0, 0]).target([8, 4]),
        ]);
}

#[test]
fn surge_of_two_replaces_groups_in_pairs() {
    SliceModel::template_change([4, 4])
        .surge_only(2)
        .assert_steps([
            ordinary().old([4, 4]).target([2, 2]),
            ordinary().old([2, 2]).target([2, 2]),
            ordinary().old([2, 2]).target([4, 4]),
            ordinary().old([0, 0]).target([4, 4]),
        ]);
}

#[test]
fn each_role_uses_its_own_limits() {
    SliceModel::template_change([4, 2])
        .max_surges([1, 0])
        .max_unavailables([0, 1])
        .assert_steps([
            ordinary().old([4, 1]).target([1, 0]),
            ordinary().old([4, 1]).target([1, 1]),
            ordinary().old([3, 1]).target([1, 1]),
            ordinary().old([3, 1]).target([2, 1]),
            ordinary().old([2, 1]).target([2, 1]),
            ordinary().old([2, 1]).target([3, 1]),
            ordinary().old([1, 1]).target([3, 1]),
            ordinary().old([1, 1]).target([4, 1]),
            ordinary().old([0, 0]).target([4, 1]),
            grow_only().target([4, 2]),
        ]);
}

#[test]
fn scale_up_keeps_old_groups_until_the_floor_of_the_new_size_is_met() {
    SliceModel::template_change([2, 4])
        .scaled_to([4, 8])
        .surge_only(1)
        .assert_steps([
            ordinary().old([2, 4]).target([1, 1]),
            ordinary().old([2, 4]).target([2, 2]),
            ordinary().old([2, 4]).target([2, 3]),
            ordinary().old([2, 4]).target([3, 4]),
            ordinary().old([1, 4]).target([3, 5]),
            ordinary().old([1, 3]).target([3, 5]),
            ordinary().old([1, 3]).target([4, 6]),
            ordinary().old([1, 2]).target([4, 6]),
            ordinary().old([1, 2]).target([4, 7]),
            ordinary().old([1, 1]).target([4, 7]),
            ordinary().old([1, 1]).target([4, 8]),
            ordinary().old([0, 0]).target([4, 8]),
        ]);
}

#[test]
fn scale_up_keeps_the_only_group_until_a_new_one_is_ready() {
    SliceModel::template_change([1])
        .scaled_to([2])
        .assert_steps([
            ordinary().old([1]).target([1]),
            ordinary().old([0]).target([1]),
            grow_only().target([2]),
        ]);
}

#[test]
fn max_unavailable_of_one_role_causes_no_outage_with_surge() {
    SliceModel::template_change([1, 2])
        .max_surge(1)
        .max_unavailable(1)
        .assert_steps([
            ordinary().old([1, 1]).target([1, 1]),
            ordinary().old([0, 0]).target([1, 2]),
        ]);
}

#[test]
fn scale_down_first_retires_old_groups_above_the_desired_replicas() {
    SliceModel::template_change([4, 8])
        .scaled_to([2, 4])
        .surge_only(1)
        .assert_steps([
            ordinary().old([2, 4]).target([1, 1]),
            ordinary().old([1, 3]).target([2, 2]),
            ordinary().old([1, 2]).target([2, 3]),
            ordinary().old([1, 1]).target([2, 4]),
            ordinary().old([0, 0]).target([2, 4]),
        ]);
}

#[test]
fn scale_to_zero_takes_one_step() {
    SliceModel::template_change([2, 4])
        .scaled_to([0, 0])
        .surge_only(1)
        .assert_steps([ordinary().old([0, 0]).target([0, 0])]);
}

#[test]
fn added_role_starts_at_full_size() {
    SliceModel::template_change([2, 2, 0])
        .scaled_to([2, 2, 2])
        .surge_only(1)
        .assert_steps([
            ordinary().old([2, 2, 0]).target([1, 1, 2]),
            ordinary().old([1, 1, 0]).target([1, 1, 2]),
            ordinary().old([1, 1, 0]).target([2, 2, 2]),
            ordinary().old([0, 0, 0]).target([2, 2, 2]),
        ]);
}

#[test]
fn removed_role_keeps_a_group_until_the_last_step() {
    SliceModel::template_change([2, 2, 2])
        .scaled_to([2, 2, 0])
        .surge_only(1)
        .assert_steps([
            ordinary().old([2, 2, 1]).target([1, 1, 0]),
            ordinary().old([1, 1, 1]).target([1, 1, 0]),
            ordinary().old([1, 1, 1]).target([2, 2, 0]),
            ordinary().old([0, 0, 0]).target([2, 2, 0]),
        ]);
}
