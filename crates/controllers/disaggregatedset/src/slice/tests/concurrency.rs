//! The slices whose rollout may continue.

use std::collections::BTreeMap;

use serde_json::json;

use super::*;

/// Builds one slice per word. Each has two roles of one group:
///
/// - `empty` has no children.
/// - `old` serves with the old revision, and `down` has lost a group of it.
/// - `trial` has replaced its groups with new ones that do not serve.
/// - `unscheduled` is like `trial`, but the new groups are unschedulable. In `loading`, only one of
///   them is.
/// - `ready` has new groups that serve, next to the old ones.
/// - `updated` serves with the target alone, and `failed` has lost a group of it.
/// - `added` has only the target, which has never served.
/// - `prepared` is like `old`, but has children of the target with 0 replicas.
fn slices(states: &str) -> Vec<Slice> {
    let slice = |state: &str| {
        let (serving, broken) = (ready([1, 1]), replicas([1, 1]).ready([0, 1]));
        let model = SliceModel::desired([1, 1]);
        let mut slice = match state {
            "empty" | "old" => model.old(serving),
            "down" => model.old(broken),
            "prepared" => model.old(serving).target(ready([0, 0])),
            "trial" | "failed" | "added" => model.old(ready([0, 0])).target(broken),
            "loading" => model
                .old(ready([0, 0]))
                .target(broken)
                .unschedulable_role(0),
            "unscheduled" => model
                .old(ready([0, 0]))
                .target(broken)
                .unschedulable_role(0)
                .at_standstill(),
            "ready" | "updated" => model.old(serving.clone()).target(serving),
            _ => panic!("unknown state {state}"),
        }
        .with_children();
        if matches!(state, "empty" | "updated" | "failed" | "added") {
            slice.children.retain(|child| &*child.revision == "2");
            for child in &mut slice.children {
                child.was_ever_available = state != "added";
            }
        }
        slice
    };
    states.split(' ').map(slice).collect()
}

fn at_most(slices: usize) -> SlicePacing {
    SlicePacing {
        max_updating: Some(slices),
        ..SlicePacing::default()
    }
}

#[test]
fn slices_wait_while_the_maximum_number_is_updating() {
    for (states, limit, waiting) in [
        ("old old old", 1, vec![1, 2]),
        ("old old old", 2, vec![2]),
        ("trial old old", 1, vec![1, 2]),
        ("ready old old", 1, vec![1, 2]),
        ("updated old old", 1, vec![2]),
        ("failed old old", 1, vec![1, 2]),
        ("old old empty", 1, vec![1]),
        ("old old added", 1, vec![1]),
        ("down down down", 1, vec![1, 2]),
        ("old down down", 1, vec![1, 2]),
        ("trial trial old", 1, vec![2]),
    ] {
        let concurrency = SliceConcurrency::decide(&slices(states), at_most(limit));
        assert_eq!(concurrency.queue, waiting, "{states}");
        assert_eq!(
            Vec::from_iter(concurrency.stops.into_keys()),
            waiting,
            "{states}"
        );
    }
}

#[test]
fn capacity_is_split_if_several_slices_hold_a_part_and_lack_the_rest() {
    for (states, expected) in [
        ("unscheduled unscheduled old", true),
        ("unscheduled old", false),
        ("unscheduled trial", false),
    ] {
        assert_eq!(have_split_capacity(&slices(states)), expected, "{states}");
    }
}

#[test]
fn slice_whose_new_children_are_empty_has_not_started() {
    for (states, waiting) in [
        ("trial prepared prepared", vec![1, 2]),
        ("prepared prepared prepared", vec![1, 2]),
        ("updated prepared prepared", vec![2]),
    ] {
        let concurrency = SliceConcurrency::decide(&slices(states), at_most(1));
        assert_eq!(concurrency.queue, waiting, "{states}");
    }
}

#[test]
fn pause_stops_every_slice_that_has_something_to_replace() {
    let pacing = SlicePacing {
        is_paused: true,
        ..SlicePacing::default()
    };
    let concurrency =
        SliceConcurrency::decide(&slices("updated ready trial old down empty"), pacing);
    let expected: BTreeMap<_, _> = (1..=5).map(|index| (index, SliceStop::Paused)).collect();
    assert_eq!(concurrency.stops, expected);
    assert_eq!(concurrency.copy_source, Some((1, "1".into())));
}

#[test]
fn missed_deadline_stops_a_slice_until_its_new_groups_are_ready() {
    let pacing = SlicePacing {
        awaits_target: true,
        ..SlicePacing::default()
    };
    let concurrency = SliceConcurrency::decide(&slices("trial ready old empty"), pacing);
    let expected = [
        (0, SliceStop::AwaitingTarget),
        (2, SliceStop::AwaitingOtherSlices),
        (3, SliceStop::AwaitingOtherSlices),
    ];
    assert_eq!(concurrency.stops, BTreeMap::from(expected));
}

#[test]
fn missed_deadline_does_not_stop_a_revision_that_serves_and_only_lacks_capacity() {
    let pacing = SlicePacing {
        awaits_target: true,
        ..SlicePacing::default()
    };
    for (states, is_stopped) in [
        ("unscheduled updated", false),
        ("unscheduled failed", true),
        ("loading updated", true),
    ] {
        let concurrency = SliceConcurrency::decide(&slices(states), pacing);
        assert_eq!(concurrency.stops.contains_key(&0), is_stopped, "{states}");
    }
}

#[test]
fn limit_rounds_down_but_is_at_least_one() {
    for (value, expected) in [
        (json!(null), None),
        (json!(2), Some(2)),
        (json!("50%"), Some(2)),
        (json!("1%"), Some(1)),
        (json!("many"), Some(1)),
    ] {
        let spec = json!({"slices": 5, "rolloutStrategy": {"maxConcurrentSlices": value}});
        let pacing = SlicePacing::from_spec(&serde_json::from_value(spec).unwrap());
        assert_eq!(pacing.max_updating, expected, "{value}");
    }
}

#[test]
fn rollout_that_missed_its_deadline_returns_from_0_replicas_on_the_old_revision() {
    let pacing = SlicePacing {
        awaits_target: true,
        ..SlicePacing::default()
    };
    let mut slice = SliceModel::desired([4])
        .old(ready([3]))
        .target(replicas([1]))
        .with_children();
    for (desired, expected) in [(0, [0, 0]), (0, [0, 0]), (4, [4, 0]), (4, [4, 0])] {
        slice.roles[0].replicas = desired;
        slice.roles[0].units[0].replicas = desired;
        let concurrency = SliceConcurrency::decide(std::slice::from_ref(&slice), pacing);
        slice.stop = concurrency.stops.get(&0).copied();
        assert_eq!(slice.stop, Some(SliceStop::AwaitingTarget));
        slice.reconcile();
        assert_eq!(
            ["1-a", "2-a"].map(|name| slice.child(name).replicas),
            expected
        );
    }
}
