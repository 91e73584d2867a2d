//! Slices without an old revision.

use jiff::Timestamp;
use lws_plan::OnError;

use super::*;

#[test]
fn creates_missing_children_at_full_size() {
    let slice_plan = plan(&surging([2, 0]).with_children());
    assert_eq!(slice_plan.actions, [create("a", 2, 2), create("b", 0, 0)]);
    assert_eq!(slice_plan.events, []);
    assert_eq!(slice_plan.verdict.on_error(), OnError::Continue);
    assert!(!slice_plan.verdict.needs_requeue());
}

#[test]
fn creates_children_only_if_one_is_missing() {
    let creates = |slice: SliceModel| !missing_children(&slice.with_children()).is_empty();
    assert!(creates(surging([2])));
    assert!(!creates(surging([2]).target(ready([2]))));
    assert!(creates(surging([2]).old(ready([2]))));
    assert!(!creates(surging([2]).old(ready([2])).target(ready([0]))));
}

#[test]
fn baseline_and_replicas_change_in_one_write() {
    let update = |initial, from: Option<u64>| SliceAction::Update {
        child: "1-a".into(),
        initial,
        replicas: from.map(|from| Scale {
            from,
            to: 4,
            emits_event: false,
        }),
    };
    for (initial, replicas, expected) in [
        (Some(4), 4, vec![]),
        (None, 4, vec![update(Some(4), None)]),
        (Some(3), 4, vec![update(Some(4), None)]),
        (Some(4), 6, vec![update(None, Some(6))]),
        (Some(1), 1, vec![update(Some(4), Some(1))]),
    ] {
        let mut slice = surging([4]).target(ready([replicas])).with_children();
        slice.child("1-a").set_initial(initial);
        assert_eq!(plan(&slice).actions, expected, "{initial:?} {replicas}");
    }
}

#[test]
fn terminating_child_is_recreated_after_its_deletion() {
    let mut slice = surging([4]).target(ready([4])).with_children();
    slice.child("1-a").is_terminating = true;
    let slice_plan = plan(&slice);
    assert_eq!(slice_plan.actions, []);
    assert!(slice_plan.verdict.needs_requeue());
    slice.children.clear();
    assert_eq!(plan(&slice).actions, [create("a", 4, 4)]);
}

#[test]
fn newest_duplicate_child_is_used() {
    let mut slice = surging([2])
        .target(ready([1]).baseline([1]))
        .with_children();
    let original = slice.children.remove(0);
    let duplicate = |name: &str, created: i64| ChildSummary {
        name: name.into(),
        created: Some(Timestamp::from_second(created).unwrap()),
        ..original.clone()
    };
    for (children, expected) in [
        (vec![duplicate("x", 8), duplicate("y", 7)], "x"),
        (vec![duplicate("x", 7), duplicate("y", 7)], "y"),
    ] {
        slice.children = children;
        let actions = plan(&slice).actions;
        assert!(
            matches!(&actions[..], [SliceAction::Update { child, .. }] if &**child == expected),
            "{actions:?}"
        );
    }
}

#[test]
fn terminating_old_children_are_ignored() {
    let mut slice = surging([2])
        .old(ready([0]))
        .target(ready([2]))
        .with_children();
    slice.child("1-a").is_terminating = true;
    let slice_plan = plan(&slice);
    assert_eq!(slice_plan.actions, []);
    assert!(!slice_plan.verdict.needs_requeue());
}
