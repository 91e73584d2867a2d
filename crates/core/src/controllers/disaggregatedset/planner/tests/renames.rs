//! Updates that remove some roles and add others.

use crate::controllers::disaggregatedset::planner::RolloutDecision::Blocked;
use crate::testing::slice::{SliceModel, bootstrap, ordinary, ready, replicas};

#[test]
fn successor_can_override_max_unavailable_of_a_removed_role() {
    let (grows, drains) = (
        ordinary().old([0, 6]).target([1, 0]),
        ordinary().target([0, 0]),
    );
    // The first role is the successor.
    for (max_surges, max_unavailables, expected) in [
        ([1, 0], [0, 0], grows.clone()),
        ([1, 0], [1, 0], grows.clone()),
        ([0, 0], [1, 0], drains.clone().old([0, 5])),
        ([0, 0], [1, 2], drains.old([0, 4])),
        ([1, 0], [0, 2], grows),
    ] {
        let slice = SliceModel::template_change([0, 6])
            .scaled_to([6, 0])
            .max_surges(max_surges)
            .max_unavailables(max_unavailables);
        assert_eq!(slice.next_step(), expected, "{slice:?}");
    }
}

#[test]
fn successor_starts_once_any_removed_role_has_freed_capacity() {
    let slice = SliceModel::desired([4, 0, 0]).old(ready([0, 3, 4]).baseline([0, 4, 4]));
    assert_eq!(
        slice.next_step(),
        ordinary().old([0, 3, 3]).target([1, 0, 0])
    );
}

#[test]
fn successor_grows_like_any_added_role_once_the_removed_role_is_drained() {
    let slice = SliceModel::desired([4, 4, 0])
        .old(ready([2, 0, 0]).baseline([4, 0, 4]))
        .target(ready([2, 0, 0]));
    assert_eq!(
        slice.next_step(),
        ordinary().old([1, 0, 0]).target([2, 3, 0])
    );
}

#[test]
fn role_that_keeps_its_name_does_not_drain_ahead_for_a_successor() {
    // The first role is above its floor, but only the removed role makes room for the successor.
    let slice = SliceModel::desired([4, 4, 0])
        .max_unavailables([2, 1, 1])
        .old(replicas([3, 0, 4]).ready([3, 0, 3]).baseline([4, 0, 4]))
        .target(ready([1, 0, 0]));
    assert_eq!(
        slice.next_step(),
        bootstrap().old([3, 0, 4]).target([1, 1, 0])
    );
}

#[test]
fn rename_shrinks_successors_only_if_none_of_their_pods_is_scheduled() {
    let slice = SliceModel::desired([4, 4, 0, 0])
        .old(ready([0, 0, 3, 3]).baseline([0, 0, 4, 4]))
        .target(replicas([4, 1, 0, 0]));
    assert_eq!(slice.decision(), Blocked);
    assert_eq!(
        slice.unscheduled().next_step(),
        ordinary().old([0, 0, 3, 3]).target([1, 1, 0, 0])
    );
}

#[test]
fn rename_does_not_shrink_successors_if_another_role_keeps_its_name() {
    let slice = SliceModel::desired([4, 4, 0])
        .old(ready([3, 0, 3]).baseline([4, 0, 4]))
        .target(replicas([1, 4, 0]))
        .unscheduled();
    assert_eq!(slice.decision(), Blocked);
}

#[test]
fn shrinking_successor_keeps_groups_that_justified_a_drain() {
    let slice = SliceModel::desired([4, 0])
        .max_surges([1, 0])
        .max_unavailables([3, 0])
        .immediate()
        .old(ready([0, 1]).baseline([0, 4]))
        .target(replicas([6, 0]).ready([3, 0]));
    assert_eq!(slice.decision(), Blocked);
}

#[test]
fn roles_added_and_removed_relative_to_different_revisions_are_not_a_rename() {
    let step = SliceModel::desired([4, 0, 4])
        .surge_only(2)
        .old(ready([1, 1, 1]).baseline([4, 4, 4]))
        .old(ready([3, 0, 0]).baseline([4, 0, 0]))
        .next_step();
    // A rename would start the last role with one group instead of `maxSurge` groups.
    assert_eq!(step, ordinary().old(&step.old).target([1, 0, 2]));
}
