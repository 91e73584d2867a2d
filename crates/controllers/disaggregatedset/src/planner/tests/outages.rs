//! Rollouts in which `maxUnavailable` covers all groups of some roles, but not of others.

use crate::planner::RolloutDecision::Blocked;
use crate::planner::needed_max_unavailable;
use crate::tests::slice_model::{
    SliceModel, bootstrap, ordinary, ready, release_capacity, replicas,
};

/// Builds one prefill group with the default limits, and one decode group that must stay available.
fn llm_d() -> SliceModel {
    SliceModel::desired([1, 1])
        .max_surges([0, 1])
        .max_unavailables([1, 0])
}

/// Builds a rollout with the default limits, whose group above `maxSurge` is not ready.
fn one_and_two() -> SliceModel {
    SliceModel::desired([1, 2])
        .old(ready([1, 1]))
        .target(replicas([1, 1]).ready([0, 1]))
}

#[test]
fn role_of_one_group_exceeds_max_surge_to_keep_another_role_serving() {
    llm_d().old(ready([1, 1])).assert_steps([
        ordinary().old([1, 1]).target([0, 1]),
        bootstrap().old([1, 1]).target([1, 1]),
        ordinary().old([0, 0]).target([1, 1]),
    ]);
}

#[test]
fn groups_within_max_surge_get_capacity_first() {
    let slice = llm_d().old(ready([1, 1])).target(replicas([0, 1]));
    let mut not_yet_scheduled = slice.clone();
    not_yet_scheduled.has_role_awaiting_scheduler = true;
    assert_eq!(not_yet_scheduled.decision(), Blocked);
    let unscheduled = slice.unschedulable_role(1);
    assert_eq!(
        unscheduled.next_step(),
        bootstrap().old([1, 1]).target([1, 1])
    );
    assert_eq!(unscheduled.with_exiting_pod().decision(), Blocked);
}

#[test]
fn max_unavailable_of_zero_keeps_all_roles_serving_on_a_full_cluster() {
    for prefill in [1, 2] {
        for (unscheduled, new_ready) in [(0, [0, 1]), (1, [1, 0]), (0, [0, 0])] {
            let slice = llm_d()
                .old(ready([1, 1]))
                .scaled_to([prefill, 1])
                .target(replicas([1, 1]).ready(new_ready))
                .unschedulable_role(unscheduled)
                .at_standstill();
            assert_eq!(slice.decision(), Blocked, "{slice:?}");
        }
    }
}

#[test]
fn old_revision_outlasts_an_unready_group_while_the_target_does_not_serve() {
    for old_ready in [[1, 0], [0, 1], [0, 0]] {
        for new_ready in [[1, 0], [0, 1], [0, 0]] {
            let slice = llm_d()
                .old(replicas([1, 1]).ready(old_ready).unready_at_the_end())
                .target(replicas([1, 1]).ready(new_ready));
            assert_eq!(slice.decision(), Blocked, "{slice:?}");
        }
    }
}

#[test]
fn slice_stops_serving_only_once_waiting_cannot_free_capacity() {
    let unscheduled = one_and_two().unschedulable_role(0).at_standstill();
    let mut queued = one_and_two().at_standstill();
    queued.has_queued_group = true;
    for slice in [&unscheduled, &queued] {
        assert_eq!(
            slice.next_step(),
            release_capacity().old([0, 0]).target([1, 1])
        );
    }
    let mut not_yet_scheduled = unscheduled.clone();
    not_yet_scheduled.has_role_awaiting_scheduler = true;
    for slice in [
        one_and_two().at_standstill(),
        one_and_two().unschedulable_role(0),
        unscheduled.with_exiting_pod(),
        not_yet_scheduled,
    ] {
        assert_eq!(slice.decision(), Blocked, "{slice:?}");
    }
}

#[test]
fn slice_that_is_down_does_not_wait_for_loading_groups() {
    let slice = SliceModel::desired([1, 2])
        .old(replicas([1, 1]).ready([0, 1]))
        .target(replicas([1, 1]));
    assert_eq!(slice.decision(), Blocked);
    assert_eq!(slice.unschedulable_role(0).next_step().old, [0, 1]);
}

#[test]
fn slow_queue_lowers_no_floor() {
    for (old, desired) in [([1, 1], [2, 2]), ([3, 3], [4, 4])] {
        let mut slice = SliceModel::template_change(old)
            .scaled_to(desired)
            .target(replicas([1, 1]))
            .at_standstill();
        slice.has_queued_group = true;
        assert_eq!(slice.decision(), Blocked, "{slice:?}");
    }
}

#[test]
fn failed_role_is_replaced_once_the_target_lacks_nothing_else() {
    let with_ready = |old: [u64; 2], new: [u64; 2]| {
        llm_d()
            .old(replicas([1, 1]).ready(old).unready_at_the_end())
            .target(replicas([1, 1]).ready(new))
            .unschedulable_role(usize::from(new == [1, 0]))
            .at_standstill()
    };
    let failed = with_ready([0, 1], [0, 1]);
    assert_eq!(
        failed.next_step(),
        release_capacity().old([0, 0]).target([1, 1])
    );

    let (mut busy, mut leader_only_ready) = (failed.clone(), failed);
    busy.has_newly_unready_group = true;
    leader_only_ready.old[0][0].leader_only_ready.count = 1;
    for slice in [
        busy,
        leader_only_ready,
        with_ready([0, 1], [0, 0]),
        with_ready([0, 1], [1, 0]),
        with_ready([1, 0], [1, 0]),
    ] {
        assert_eq!(slice.decision(), Blocked, "{slice:?}");
    }
}

#[test]
fn first_install_without_a_ready_group_is_replaced_at_once() {
    for slice in [
        llm_d().old(replicas([1, 1])),
        SliceModel::desired([1, 2]).old(replicas([1, 2])),
    ] {
        assert_eq!(slice.next_step().old, [0, 0], "{slice:?}");
    }
}

#[test]
fn added_and_removed_roles_do_not_prevent_an_outage() {
    for (old, desired) in [([1, 0], [1, 2]), ([1, 2], [1, 0]), ([1, 0], [1, 0])] {
        let slice = llm_d().old(ready(old).baseline(old)).scaled_to(desired);
        assert_eq!(slice.next_step().old, [0, 0], "{slice:?}");
    }
}

#[test]
fn blocked_rollout_goes_on_with_the_max_unavailable_that_it_names() {
    let started = llm_d().old(ready([1, 1])).target(replicas([1, 1]));
    let unscheduled = started.clone().unschedulable_role(1).at_standstill();
    for (mut slice, expected) in [
        (started.clone(), vec![(1, 1)]),
        (unscheduled.clone(), vec![(1, 1)]),
        (unscheduled.surge_only(1), vec![(0, 1), (1, 1)]),
        (one_and_two(), vec![(1, 2)]),
    ] {
        assert_eq!(slice.decision(), Blocked, "{slice:?}");
        assert_eq!(needed_max_unavailable(&slice.rollout()), expected);
        for (role, value) in expected {
            slice.roles[role].max_unavailable = value;
        }
        assert_eq!(slice.next_step().old, [0, 0], "{slice:?}");
    }
    assert_eq!(needed_max_unavailable(&started.surge_only(1).rollout()), []);
}

#[test]
fn first_step_waits_for_a_role_that_has_just_become_unready() {
    let old = || replicas([1, 1]).ready([1, 0]).unready_at_the_end();
    let mut slice = llm_d().old(old());
    assert_eq!(slice.next_step().old, [0, 0]);

    slice.has_newly_unready_group = true;
    assert_eq!(slice.decision(), Blocked);
    assert!(needed_max_unavailable(&slice.rollout()).is_empty());
    assert_eq!(slice.rollback().next_step().old, [0, 0]);

    // The default limits would let these groups go even if they were ready.
    let mut slice = SliceModel::desired([1, 1]).old(old());
    slice.has_newly_unready_group = true;
    assert_eq!(slice.next_step().old, [0, 0]);
}

#[test]
fn pending_rollback_waits_for_a_role_that_has_just_become_unready() {
    let mut slice = SliceModel::desired([1])
        .surge_only(1)
        .old(replicas([1]).ready([0]).unready_at_the_end())
        .target(replicas([1]).ready([0]))
        .rollback()
        .unschedulable_role(0);
    assert_eq!(slice.next_step().old, [0]);

    slice.has_newly_unready_group = true;
    assert_eq!(slice.decision(), Blocked);
}

#[test]
fn old_group_that_loads_is_not_retired() {
    let mut slice = SliceModel::desired([2, 1]).surge_only(1).old(ready([2, 1]));
    let loading = &mut slice.old[0][0];
    (loading.ready, loading.committed) = (1, 1);
    (loading.unready, loading.unready_tail) = (1, 1);
    assert_eq!(slice.next_step().old, [1, 1]);

    slice.protects_load = true;
    let step = slice.next_step();
    assert_eq!((step.old, step.target), (vec![2, 1], vec![1, 1]));
}
