//! Scaling, further updates and rollbacks during a rollout.
//!
//! Columns: step, old revisions (oldest first, `-` once deleted), target revision, kind of step.
//! `2/4` is the replicas of two roles, and a pair such as `(1, 0)` is `(maxSurge, maxUnavailable)`.
//! `active A` means that the step may scale down the old revision `A`, which is older than `B`.
//! `docs/design/disaggregatedset.md` explains the kinds of step.

use super::fixture::{Slice, template_change};

#[test]
fn scale_up_keeps_more_groups_available_under_both_policies() {
    let steps = "
        0 | 2/4 | 0/0 | start
        1 | 2/4 | 1/1 | ordinary, active A
        2 | 1/3 | 1/1 | ordinary, active A
        3 | 1/3 | 2/2 | ordinary, active A
        4 | 1/3 | 2/3 | desired becomes 3/6; ordinary, active A
        5 | 1/3 | 3/4 | ordinary, active A
        6 | 1/2 | 3/4 | ordinary, active A
        7 | 1/2 | 3/5 | ordinary, active A
        8 | 1/1 | 3/5 | ordinary, active A
        9 | 1/1 | 3/6 | ordinary, active A
        10 | 0/0 | 3/6 | ordinary, active A
        11 | 0/0 | 3/6 | complete
        ";
    template_change("2/4", (1, 0)).assert_steps(steps);
    template_change("2/4", (1, 0))
        .immediate()
        .assert_steps(steps);
}

#[test]
fn scale_down_drains_old_groups_under_both_policies() {
    let steps = "
        0 | 4/8 | 0/0 | start
        1 | 4/8 | 1/1 | ordinary, active A
        2 | 3/7 | 1/1 | ordinary, active A
        3 | 3/7 | 2/2 | ordinary, active A
        4 | 2/6 | 2/2 | ordinary, active A
        5 | 2/6 | 2/3 | ordinary, active A
        6 | 1/1 | 2/3 | desired becomes 2/4; ordinary, active A
        7 | 1/1 | 2/4 | ordinary, active A
        8 | 0/0 | 2/4 | ordinary, active A
        9 | 0/0 | 2/4 | complete
        ";
    template_change("4/8", (1, 0)).assert_steps(steps);
    template_change("4/8", (1, 0))
        .immediate()
        .assert_steps(steps);
}

/// Returns a table that starts with the first steps of `template_change("4/4", (1, 0))`.
fn after_five_steps(rest: &str) -> String {
    let start = "
        0 | 4/4 | 0/0 | start
        1 | 4/4 | 1/1 | ordinary, active A
        2 | 3/3 | 1/1 | ordinary, active A
        3 | 3/3 | 2/2 | ordinary, active A
        4 | 2/2 | 2/2 | ordinary, active A
        5 | 2/2 | 3/3 | ordinary, active A";
    format!("{start}{rest}")
}

#[test]
fn only_the_immediate_policy_removes_target_groups_above_the_desired_replicas() {
    let deferred = "
        6 | 0/0 | 3/3 | desired becomes 1/1; ordinary, active A
        7 | 0/0 | 3/3 | complete";
    let immediate = "
        6 | 0/0 | 3/3 | desired becomes 1/1; ordinary, active A
        7 | 0/0 | 1/1 | ordinary, target only
        8 | 0/0 | 1/1 | complete";
    let slice = template_change("4/4", (1, 0));
    slice.clone().assert_steps(&after_five_steps(deferred));
    slice.immediate().assert_steps(&after_five_steps(immediate));
}

#[test]
fn only_the_immediate_policy_applies_a_scale_down_by_an_autoscaler() {
    let deferred = "
        6 | 1/1 | 3/3 | desired becomes 4/1; ordinary, active A
        7 | 1/1 | 4/3 | ordinary, active A
        8 | 0/0 | 4/3 | ordinary, active A
        9 | 0/0 | 4/3 | complete";
    let immediate = "
        6 | 1/1 | 3/3 | desired becomes 4/1; ordinary, active A
        7 | 1/1 | 4/1 | ordinary, active A
        8 | 0/0 | 4/1 | ordinary, active A
        9 | 0/0 | 4/1 | complete";
    let slice = template_change("4/4", (1, 0)).external(1);
    slice.clone().assert_steps(&after_five_steps(deferred));
    slice.immediate().assert_steps(&after_five_steps(immediate));
}

#[test]
fn second_update_drains_the_newer_revision_first() {
    Slice::new("4/4", (1, 0))
        .old("B", "4/4", "2/2")
        .old("A", "4/4", "3/3")
        .assert_steps(
            "
        0 | 3/3 | 2/2 | 0/0 | start
        1 | 3/3 | 1/1 | 0/0 | ordinary, active B
        2 | 3/3 | 1/1 | 1/1 | ordinary, active B
        3 | 3/3 | 0/0 | 1/1 | ordinary, active B
        4 | 3/3 | - | 2/2 | ordinary, active A
        5 | 2/2 | - | 2/2 | ordinary, active A
        6 | 2/2 | - | 3/3 | ordinary, active A
        7 | 1/1 | - | 3/3 | ordinary, active A
        8 | 1/1 | - | 4/4 | ordinary, active A
        9 | 0/0 | - | 4/4 | ordinary, active A
        10 | 0/0 | - | 4/4 | complete
        ",
        );
}

#[test]
fn second_update_exceeds_max_surge_to_start_a_small_role() {
    Slice::new("2/4", (0, 1))
        .old("B", "2/4", "1/1")
        .old("A", "2/4", "1/2")
        .assert_steps(
            "
        0 | 1/2 | 1/1 | 0/0 | start
        1 | 1/2 | 1/1 | 0/1 | ordinary, active B
        2 | 1/2 | 1/1 | 1/1 | bootstrap, active B
        3 | 1/2 | 0/0 | 1/1 | ordinary, active B
        4 | 1/2 | - | 1/2 | ordinary, active A
        5 | 1/1 | - | 1/2 | ordinary, active A
        6 | 1/1 | - | 1/3 | ordinary, active A
        7 | 0/0 | - | 1/3 | ordinary, active A
        8 | 0/0 | - | 2/4 | grow-only
        9 | 0/0 | - | 2/4 | complete
        ",
        );
}

#[test]
fn second_update_removes_a_broken_revision_first() {
    Slice::new("4/4", (1, 0))
        .broken("B", "4/4", "1/1")
        .old("A", "4/4", "4/4")
        .assert_steps(
            "
        0 | 4/4 | 1/1 | 0/0 | start
        1 | 4/4 | 0/0 | 0/0 | ordinary, active B
        2 | 4/4 | - | 1/1 | ordinary, active A
        3 | 3/3 | - | 1/1 | ordinary, active A
        4 | 3/3 | - | 2/2 | ordinary, active A
        5 | 2/2 | - | 2/2 | ordinary, active A
        6 | 2/2 | - | 3/3 | ordinary, active A
        7 | 1/1 | - | 3/3 | ordinary, active A
        8 | 1/1 | - | 4/4 | ordinary, active A
        9 | 0/0 | - | 4/4 | ordinary, active A
        10 | 0/0 | - | 4/4 | complete
        ",
        );
}

#[test]
fn second_update_also_resizes_the_roles() {
    Slice::new("5/2", (1, 0))
        .old("B", "3/3", "2/2")
        .old("A", "3/3", "2/2")
        .assert_steps(
            "
        0 | 2/2 | 2/2 | 0/0 | start
        1 | 2/2 | 2/1 | 1/0 | ordinary
        2 | 2/2 | 2/1 | 2/1 | ordinary
        3 | 2/2 | 1/1 | 2/1 | ordinary
        4 | 2/2 | 1/1 | 3/1 | ordinary
        5 | 2/2 | 0/0 | 3/1 | ordinary
        6 | 2/1 | - | 4/2 | ordinary
        7 | 1/1 | - | 4/2 | ordinary
        8 | 1/1 | - | 5/2 | ordinary
        9 | 0/0 | - | 5/2 | ordinary
        ",
        );
}

#[test]
fn rollback_resumes_from_the_current_replicas() {
    Slice::new("4/4", (1, 0))
        .target("3/3")
        .old("B", "4/4", "2/2")
        .assert_steps(
            "
        0 | 2/2 | 3/3 | start
        1 | 1/1 | 3/3 | ordinary, active B
        2 | 1/1 | 4/4 | ordinary, active B
        3 | 0/0 | 4/4 | ordinary, active B
        4 | 0/0 | 4/4 | complete
        ",
        );
}

#[test]
fn rollback_removes_a_broken_revision_in_one_step() {
    Slice::new("4/4", (1, 0))
        .target("4/4")
        .broken("B", "4/4", "1/1")
        .assert_steps(
            "
        0 | 1/1 | 4/4 | start
        1 | 0/0 | 4/4 | ordinary, active B
        2 | 0/0 | 4/4 | complete
        ",
        );
}
