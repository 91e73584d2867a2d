//! A target that has more groups than the spec asks for.

use crate::planner::RolloutDecision::{Blocked, Complete};
use crate::tests::slice_model::{SliceModel, ordinary, ready, replicas};

fn immediate(desired: impl AsRef<[u64]>) -> SliceModel {
    SliceModel::desired(desired).surge_only(1).immediate()
}

#[test]
fn immediate_policy_retires_before_it_shrinks_the_target() {
    let with_target = |target| immediate([4, 4]).old(ready([4, 4])).target(target);
    assert_eq!(
        with_target(ready([5, 5])).next_step(),
        ordinary().old([0, 0]).target([5, 5])
    );
    assert_eq!(
        with_target(replicas([5, 5])).next_step(),
        ordinary().old([4, 4]).target([4, 4])
    );
    assert_eq!(
        with_target(replicas([5, 5])).unscheduled().next_step(),
        ordinary().old([4, 4]).target([1, 1])
    );
}

#[test]
fn immediate_policy_resizes_the_target_once_the_old_revision_is_retired() {
    let retired = |desired: [u64; 2], target| immediate(desired).old(ready([0, 0])).target(target);
    for (desired, target, expected) in [
        ([4, 2], ready([5, 3]), [4, 2]),
        ([0, 0], ready([2, 3]), [0, 0]),
        ([1, 4], replicas([1, 5]).ready([0, 5]), [1, 4]),
        ([2, 4], replicas([1, 5]).ready([0, 4]), [2, 5]),
        ([8, 4], ready([4, 8]), [8, 4]),
    ] {
        assert_eq!(
            retired(desired, target).next_step(),
            ordinary().target(expected)
        );
    }
    assert_eq!(
        retired([1, 4], replicas([1, 5]).ready([0, 4])).decision(),
        Blocked
    );
}

#[test]
fn immediate_policy_grows_the_target_within_the_rollout_limits() {
    let slice = immediate([8, 8])
        .old(ready([4, 4]).baseline([4, 4]))
        .target(ready([1, 1]));
    assert_eq!(slice.next_step(), ordinary().old([4, 4]).target([2, 2]));
    let slice = immediate([12, 12])
        .max_surge(2)
        .max_unavailable(2)
        .old(ready([8, 8]).baseline([8, 8]))
        .target(replicas([2, 2]));
    assert_eq!(slice.next_step(), ordinary().old([8, 8]).target([4, 4]));
}

#[test]
fn only_the_immediate_policy_shrinks_the_target() {
    let slice = SliceModel::desired([3, 3])
        .surge_only(1)
        .old(ready([0, 0]))
        .target(ready([5, 5]).committed([4, 4]));
    assert_eq!(slice.decision(), Complete);
    assert_eq!(slice.immediate().next_step(), ordinary().target([4, 4]));
}

#[test]
fn shrinking_target_keeps_each_role_and_its_floor() {
    let slice = immediate([1, 1])
        .max_surges([0, 1])
        .max_unavailables([2, 0])
        .old(ready([0, 2]).committed([0, 1]).baseline([0, 4]))
        .target(replicas([0, 2]));
    assert_eq!(slice.next_step(), ordinary().old([0, 2]).target([1, 1]));
    let slice = immediate([1])
        .old(ready([0]))
        .target(replicas([3]).ready([2]));
    assert_eq!(slice.next_step(), ordinary().target([2]));
}

#[test]
fn target_keeps_its_groups_within_max_surge_or_while_scale_downs_are_deferred() {
    let deferred = SliceModel::desired([1, 1])
        .surge_only(1)
        .old(ready([0, 1]).baseline([0, 1]))
        .target(ready([0, 2]));
    let expected = ordinary().old([0, 1]).target([1, 2]);
    assert_eq!(deferred.next_step(), expected);
    let within_surge = deferred
        .max_surges([0, 2])
        .max_unavailables([2, 0])
        .immediate();
    assert_eq!(within_surge.next_step(), expected);
}
