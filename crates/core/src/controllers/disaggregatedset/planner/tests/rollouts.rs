//! Complete rollouts of a template change, alone or with changed sizes or roles.
//!
//! Columns: step, old revision, target revision, kind of step. `2/4` is the replicas of two roles,
//! and a pair such as `(1, 0)` is `(maxSurge, maxUnavailable)`. `docs/design/disaggregatedset.md`
//! defines the kinds of step, *drain*, *floor* and *successor*. A `grow-only` step scales the
//! target to its full size once no old replicas remain.

use super::fixture::{size_change, template_change};

#[test]
fn roles_of_one_group_stop_before_their_replacements_start() {
    template_change("1/1", (0, 1)).assert_steps(
        "
        0 | 1/1 | 0/0 | start
        1 | 0/0 | 0/0 | ordinary
        2 | 0/0 | 1/1 | grow-only
        ",
    );
}

#[test]
fn surge_replaces_roles_of_one_group_without_an_outage() {
    template_change("1/1", (1, 0)).assert_steps(
        "
        0 | 1/1 | 0/0 | start
        1 | 1/1 | 1/1 | ordinary
        2 | 0/0 | 1/1 | ordinary
        ",
    );
}

#[test]
fn roles_of_one_and_two_groups_need_no_spare_capacity() {
    template_change("1/2", (0, 1)).assert_steps(
        "
        0 | 1/2 | 0/0 | start
        1 | 0/1 | 0/0 | ordinary
        2 | 0/1 | 1/1 | ordinary
        3 | 0/0 | 1/1 | ordinary
        4 | 0/0 | 1/2 | grow-only
        ",
    );
}

#[test]
fn roles_of_different_sizes_drain_first_by_default() {
    template_change("3/7", (0, 1)).assert_steps(
        "
        0 | 3/7 | 0/0 | start
        1 | 2/6 | 0/0 | ordinary
        2 | 2/6 | 1/1 | ordinary
        3 | 2/5 | 1/1 | ordinary
        4 | 2/5 | 1/2 | ordinary
        5 | 1/4 | 1/2 | ordinary
        6 | 1/4 | 2/3 | ordinary
        7 | 1/3 | 2/3 | ordinary
        8 | 1/3 | 2/4 | ordinary
        9 | 1/2 | 2/4 | ordinary
        10 | 1/2 | 2/5 | ordinary
        11 | 1/1 | 2/5 | ordinary
        12 | 1/1 | 2/6 | ordinary
        13 | 0/0 | 2/6 | ordinary
        14 | 0/0 | 3/7 | grow-only
        ",
    );
}

#[test]
fn roles_of_different_sizes_grow_first_with_surge() {
    template_change("3/7", (1, 0)).assert_steps(
        "
        0 | 3/7 | 0/0 | start
        1 | 3/7 | 1/1 | ordinary
        2 | 2/6 | 1/1 | ordinary
        3 | 2/6 | 1/2 | ordinary
        4 | 2/5 | 1/2 | ordinary
        5 | 2/5 | 2/3 | ordinary
        6 | 1/4 | 2/3 | ordinary
        7 | 1/4 | 2/4 | ordinary
        8 | 1/3 | 2/4 | ordinary
        9 | 1/3 | 3/5 | ordinary
        10 | 1/2 | 3/5 | ordinary
        11 | 1/2 | 3/6 | ordinary
        12 | 1/1 | 3/6 | ordinary
        13 | 1/1 | 3/7 | ordinary
        14 | 0/0 | 3/7 | ordinary
        ",
    );
}

#[test]
fn roles_of_different_sizes_drain_and_grow_with_max_surge_and_max_unavailable() {
    template_change("3/7", (1, 1)).assert_steps(
        "
        0 | 3/7 | 0/0 | start
        1 | 2/6 | 1/1 | ordinary
        2 | 2/5 | 1/2 | ordinary
        3 | 1/4 | 2/3 | ordinary
        4 | 1/3 | 2/4 | ordinary
        5 | 1/2 | 3/5 | ordinary
        6 | 1/1 | 3/6 | ordinary
        7 | 0/0 | 3/7 | ordinary
        ",
    );
}

#[test]
fn roles_of_one_and_five_groups_need_no_spare_capacity() {
    template_change("1/5", (0, 1)).assert_steps(
        "
        0 | 1/5 | 0/0 | start
        1 | 0/4 | 0/0 | ordinary
        2 | 0/4 | 1/1 | ordinary
        3 | 0/3 | 1/1 | ordinary
        4 | 0/3 | 1/2 | ordinary
        5 | 0/2 | 1/2 | ordinary
        6 | 0/2 | 1/3 | ordinary
        7 | 0/1 | 1/3 | ordinary
        8 | 0/1 | 1/4 | ordinary
        9 | 0/0 | 1/4 | ordinary
        10 | 0/0 | 1/5 | grow-only
        ",
    );
}

#[test]
fn single_role_drains_first_by_default() {
    template_change("3", (0, 1)).assert_steps(
        "
        0 | 3 | 0 | start
        1 | 2 | 0 | ordinary
        2 | 2 | 1 | ordinary
        3 | 1 | 1 | ordinary
        4 | 1 | 2 | ordinary
        5 | 0 | 2 | ordinary
        6 | 0 | 3 | grow-only
        ",
    );
}

#[test]
fn single_role_grows_first_with_surge() {
    template_change("3", (1, 0)).assert_steps(
        "
        0 | 3 | 0 | start
        1 | 3 | 1 | ordinary
        2 | 2 | 1 | ordinary
        3 | 2 | 2 | ordinary
        4 | 1 | 2 | ordinary
        5 | 1 | 3 | ordinary
        6 | 0 | 3 | ordinary
        ",
    );
}

#[test]
fn three_roles_grow_first_with_surge() {
    template_change("2/4/6", (1, 0)).assert_steps(
        "
        0 | 2/4/6 | 0/0/0 | start
        1 | 2/4/6 | 1/1/1 | ordinary
        2 | 1/3/5 | 1/1/1 | ordinary
        3 | 1/3/5 | 1/2/2 | ordinary
        4 | 1/2/4 | 1/2/2 | ordinary
        5 | 1/2/4 | 2/3/3 | ordinary
        6 | 1/1/3 | 2/3/3 | ordinary
        7 | 1/1/3 | 2/4/4 | ordinary
        8 | 1/1/2 | 2/4/4 | ordinary
        9 | 1/1/2 | 2/4/5 | ordinary
        10 | 1/1/1 | 2/4/5 | ordinary
        11 | 1/1/1 | 2/4/6 | ordinary
        12 | 0/0/0 | 2/4/6 | ordinary
        ",
    );
}

#[test]
fn three_roles_drain_first_by_default() {
    template_change("2/4/6", (0, 1)).assert_steps(
        "
        0 | 2/4/6 | 0/0/0 | start
        1 | 1/3/5 | 0/0/0 | ordinary
        2 | 1/3/5 | 1/1/1 | ordinary
        3 | 1/2/4 | 1/1/1 | ordinary
        4 | 1/2/4 | 1/2/2 | ordinary
        5 | 1/1/3 | 1/2/2 | ordinary
        6 | 1/1/3 | 1/3/3 | ordinary
        7 | 1/1/2 | 1/3/3 | ordinary
        8 | 1/1/2 | 1/3/4 | ordinary
        9 | 1/1/1 | 1/3/4 | ordinary
        10 | 1/1/1 | 1/3/5 | ordinary
        11 | 0/0/0 | 1/3/5 | ordinary
        12 | 0/0/0 | 2/4/6 | grow-only
        ",
    );
}

#[test]
fn larger_limits_move_several_groups_per_step() {
    template_change("8/4", (2, 2)).assert_steps(
        "
        0 | 8/4 | 0/0 | start
        1 | 6/2 | 2/2 | ordinary
        2 | 4/1 | 4/3 | ordinary
        3 | 2/1 | 6/4 | ordinary
        4 | 0/0 | 8/4 | ordinary
        ",
    );
}

#[test]
fn surge_of_two_replaces_groups_in_pairs() {
    template_change("4/4", (2, 0)).assert_steps(
        "
        0 | 4/4 | 0/0 | start
        1 | 4/4 | 2/2 | ordinary
        2 | 2/2 | 2/2 | ordinary
        3 | 2/2 | 4/4 | ordinary
        4 | 0/0 | 4/4 | ordinary
        ",
    );
}

#[test]
fn each_role_uses_its_own_limits() {
    template_change("4/2", (1, 0))
        .limits(&[(1, 0), (0, 1)])
        .assert_steps(
            "
        0 | 4/2 | 0/0 | start
        1 | 4/1 | 1/0 | ordinary
        2 | 4/1 | 1/1 | ordinary
        3 | 3/1 | 1/1 | ordinary
        4 | 3/1 | 2/1 | ordinary
        5 | 2/1 | 2/1 | ordinary
        6 | 2/1 | 3/1 | ordinary
        7 | 1/1 | 3/1 | ordinary
        8 | 1/1 | 4/1 | ordinary
        9 | 0/0 | 4/1 | ordinary
        10 | 0/0 | 4/2 | grow-only
        ",
        );
}

#[test]
fn scale_up_keeps_old_groups_until_the_floor_of_the_new_size_is_met() {
    size_change("2/4", "4/8", (1, 0)).assert_steps(
        "
        0 | 2/4 | 0/0 | start
        1 | 2/4 | 1/1 | ordinary
        2 | 2/4 | 2/2 | ordinary
        3 | 2/4 | 2/3 | ordinary
        4 | 2/4 | 3/4 | ordinary
        5 | 1/4 | 3/5 | ordinary
        6 | 1/3 | 3/5 | ordinary
        7 | 1/3 | 4/6 | ordinary
        8 | 1/2 | 4/6 | ordinary
        9 | 1/2 | 4/7 | ordinary
        10 | 1/1 | 4/7 | ordinary
        11 | 1/1 | 4/8 | ordinary
        12 | 0/0 | 4/8 | ordinary
        ",
    );
}

#[test]
fn scale_up_keeps_the_only_group_until_a_new_one_is_ready() {
    size_change("1", "2", (0, 1)).assert_steps(
        "
        0 | 1 | 0 | start
        1 | 1 | 1 | ordinary
        2 | 0 | 1 | ordinary
        3 | 0 | 2 | grow-only
        ",
    );
}

#[test]
fn surge_does_not_prevent_an_outage_that_max_unavailable_allows() {
    template_change("1/2", (1, 1)).assert_steps(
        "
        0 | 1/2 | 0/0 | start
        1 | 0/1 | 1/1 | ordinary
        2 | 0/0 | 1/2 | ordinary
        ",
    );
}

#[test]
fn scale_down_first_drains_old_groups_above_the_desired_replicas() {
    size_change("4/8", "2/4", (1, 0)).assert_steps(
        "
        0 | 4/8 | 0/0 | start
        1 | 2/4 | 1/1 | ordinary
        2 | 1/3 | 2/2 | ordinary
        3 | 1/2 | 2/3 | ordinary
        4 | 1/1 | 2/4 | ordinary
        5 | 0/0 | 2/4 | ordinary
        ",
    );
}

#[test]
fn scale_to_zero_takes_one_step() {
    size_change("2/4", "0/0", (1, 0)).assert_steps(
        "
        0 | 2/4 | 0/0 | start
        1 | 0/0 | 0/0 | ordinary
        ",
    );
}

#[test]
fn added_role_starts_at_full_size() {
    size_change("2/2/0", "2/2/2", (1, 0)).assert_steps(
        "
        0 | 2/2/0 | 0/0/0 | start
        1 | 2/2/0 | 1/1/2 | ordinary
        2 | 1/1/0 | 1/1/2 | ordinary
        3 | 1/1/0 | 2/2/2 | ordinary
        4 | 0/0/0 | 2/2/2 | ordinary
        ",
    );
}

#[test]
fn removed_role_keeps_a_group_until_the_last_step() {
    size_change("2/2/2", "2/2/0", (1, 0)).assert_steps(
        "
        0 | 2/2/2 | 0/0/0 | start
        1 | 2/2/1 | 1/1/0 | ordinary
        2 | 1/1/1 | 1/1/0 | ordinary
        3 | 1/1/1 | 2/2/0 | ordinary
        4 | 0/0/0 | 2/2/0 | ordinary
        ",
    );
}

#[test]
fn renamed_role_drains_as_its_successor_becomes_ready() {
    size_change("2/0/2", "2/2/0", (1, 0)).assert_steps(
        "
        0 | 2/0/2 | 0/0/0 | start
        1 | 2/0/2 | 1/1/0 | ordinary
        2 | 1/0/1 | 1/1/0 | ordinary
        3 | 1/0/1 | 2/2/0 | ordinary
        4 | 0/0/0 | 2/2/0 | ordinary
        ",
    );
}

#[test]
fn renaming_all_roles_with_surge_grows_first() {
    size_change("0/0/2/2", "2/2/0/0", (1, 0)).assert_steps(
        "
        0 | 0/0/2/2 | 0/0/0/0 | start
        1 | 0/0/2/2 | 1/1/0/0 | ordinary
        2 | 0/0/1/1 | 2/2/0/0 | ordinary
        3 | 0/0/0/0 | 2/2/0/0 | ordinary
        ",
    );
}

#[test]
fn renaming_all_roles_without_surge_drains_first() {
    size_change("0/0/2/4", "2/4/0/0", (0, 1)).assert_steps(
        "
        0 | 0/0/2/4 | 0/0/0/0 | start
        1 | 0/0/1/3 | 0/0/0/0 | ordinary
        2 | 0/0/1/3 | 1/1/0/0 | ordinary
        3 | 0/0/1/2 | 1/2/0/0 | ordinary
        4 | 0/0/1/1 | 2/3/0/0 | ordinary
        5 | 0/0/0/0 | 2/4/0/0 | ordinary
        ",
    );
}

#[test]
fn renaming_all_roles_uses_surge_and_unavailability_together() {
    size_change("0/0/2/2", "2/2/0/0", (1, 1)).assert_steps(
        "
        0 | 0/0/2/2 | 0/0/0/0 | start
        1 | 0/0/1/1 | 1/1/0/0 | ordinary
        2 | 0/0/0/0 | 2/2/0/0 | ordinary
        ",
    );
}
