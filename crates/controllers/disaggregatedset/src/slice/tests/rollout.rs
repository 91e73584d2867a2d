//! Rollouts of roles without sub-roles.

use lws_plan::OnError;

use super::*;

fn delete(child: &str) -> SliceAction {
    let child = child.into();
    SliceAction::Delete { child }
}

fn scale(child: &str, from: u64, to: u64) -> SliceAction {
    scale_with_baseline(child, from, to, None)
}

fn scale_with_baseline(child: &str, from: u64, to: u64, initial: Option<u64>) -> SliceAction {
    SliceAction::Update {
        child: child.into(),
        initial,
        replicas: Some(Scale {
            from,
            to,
            emits_event: true,
        }),
    }
}

fn actions(slice: SliceModel) -> Vec<SliceAction> {
    plan(&slice.with_children()).actions
}

#[track_caller]
fn assert_blocked(slice: &Slice, reason: &str) {
    let slice_plan = plan(slice);
    let reason = reason.to_owned();
    assert_eq!(slice_plan.verdict, SliceVerdict::Blocked);
    assert_eq!(slice_plan.actions, []);
    assert_eq!(slice_plan.events, [SliceEvent::Blocked { reason }]);
    assert!(slice_plan.verdict.needs_requeue());
}

#[test]
fn rollout_creates_scales_and_deletes_children() {
    let plans = surging([1, 2])
        .old(ready([1, 2]))
        .with_children()
        .converge();
    let rows = Vec::from_iter(plans.into_iter().map(|plan| (plan.actions, plan.events)));
    let expected = [
        (
            vec![create("a", 0, 1), create("b", 0, 2)],
            vec![SliceEvent::Started],
        ),
        (vec![scale("2-a", 0, 1), scale("2-b", 0, 1)], vec![]),
        (vec![scale("1-b", 2, 1)], vec![]),
        (vec![scale("2-b", 1, 2)], vec![]),
        (vec![scale("1-a", 1, 0), scale("1-b", 1, 0)], vec![]),
        (
            vec![delete("1-a"), delete("1-b")],
            vec![SliceEvent::Completed],
        ),
    ];
    assert_eq!(rows, expected);
}

#[test]
fn missing_baseline_is_repaired_with_an_event() {
    let mut slice = surging([3])
        .old(ready([3]))
        .target(ready([1]))
        .with_children();
    slice.child("1-a").set_initial(None);
    let slice_plan = plan(&slice);
    assert_eq!(
        slice_plan.actions,
        [scale_with_baseline("1-a", 3, 2, Some(3))]
    );
    let missing = SliceEvent::InitialReplicasMissing {
        child: "1-a".into(),
        replicas: 3,
    };
    assert_eq!(slice_plan.events, [missing]);
}

#[test]
fn nothing_is_scaled_until_all_target_children_exist() {
    let mut slice = surging([2, 2])
        .old(ready([2, 2]))
        .target(ready([0, 0]))
        .with_children();
    slice.children.retain(|child| &*child.name != "2-b");
    let slice_plan = plan(&slice);
    assert_eq!(slice_plan.actions, [create("b", 0, 2)]);
    assert_eq!(slice_plan.events, []);
    assert_eq!(slice_plan.verdict.on_error(), OnError::Continue);
    assert!(slice_plan.verdict.needs_requeue());
}

#[test]
fn target_baseline_follows_the_desired_replicas() {
    let slice = surging([4]).old(ready([4])).target(ready([1]));
    assert_eq!(
        actions(slice.clone().scaled_to([5])),
        [scale_with_baseline("2-a", 1, 2, Some(5))]
    );
    let baseline = SliceAction::Update {
        child: "2-a".into(),
        initial: Some(3),
        replicas: None,
    };
    assert_eq!(
        actions(slice.scaled_to([3])),
        [baseline, scale("1-a", 4, 2)]
    );
}

#[test]
fn external_role_does_not_shrink_while_old_groups_exist() {
    let with_old = |old| {
        surging([4, 4])
            .old(old)
            .target(ready([3, 4]).baseline([3, 4]))
            .scaled_to([1, 4])
    };
    for (model, baseline) in [
        (with_old(ready([1, 1])).external_role(0), 3),
        (with_old(ready([1, 1])), 1),
        (with_old(ready([0, 1])).external_role(0), 1),
    ] {
        let mut slice = model.with_children();
        slice.reconcile();
        assert_eq!(slice.child("2-a").initial, Some(baseline), "{model:?}");
    }
}

#[test]
fn unknown_readiness_blocks_the_rollout() {
    for name in ["1-a", "2-a"] {
        let mut slice = surging([2])
            .old(ready([2]))
            .target(ready([1]))
            .with_children();
        slice.child(name).counts = None;
        assert_blocked(&slice, "waiting until the readiness of all groups is known");
    }
}

#[test]
fn blocked_rollout_names_the_unready_roles() {
    let slice = surging([8, 4]).old(ready([8, 4])).target(replicas([1, 1]));
    assert_blocked(
        &slice.with_children(),
        "waiting for new groups to be ready (a: 0/1, b: 0/1)",
    );
}

#[test]
fn revisions_of_the_same_age_retire_in_name_order() {
    let mut slice = surging([2])
        .old(ready([1]))
        .old(ready([1]))
        .target(ready([1]))
        .with_children();
    slice.child("2-a").created = slice.child("1-a").created;
    assert_eq!(plan(&slice).actions, [scale("1-a", 1, 0)]);
}

#[test]
fn role_below_its_floor_retires_only_its_unready_tail_and_only_in_a_rollback() {
    let with_tail = |groups: u64| {
        surging([4])
            .old(replicas([4]).ready([2]).unready_tail([groups]))
            .target(replicas([1]))
            .unschedulable_role(0)
    };
    assert_eq!(actions(with_tail(1)), []);
    assert_eq!(actions(with_tail(0).rollback()), []);
    assert_eq!(actions(with_tail(1).rollback()), [scale("2-a", 4, 3)]);
    let mut same_age = with_tail(1).rollback().with_children();
    same_age.child("2-a").created = same_age.child("1-a").created;
    assert_eq!(plan(&same_age).actions, []);
}

#[test]
fn exceeding_max_surge_emits_an_event() {
    let slice = SliceModel::desired([2, 5])
        .old(replicas([2, 4]).ready([1, 4]))
        .target(ready([0, 1]));
    let slice_plan = plan(&slice.with_children());
    let roles = vec!["a".to_owned()];
    assert_eq!(slice_plan.actions, [scale("2-a", 0, 1)]);
    assert_eq!(slice_plan.events, [SliceEvent::BootstrapSurge { roles }]);
}

#[test]
fn exceeding_max_unavailable_emits_an_event() {
    let slice = SliceModel::desired([3, 5])
        .max_surges([1, 0])
        .max_unavailables([0, 1])
        .old(ready([3, 4]))
        .target(replicas([2, 3]).ready([0, 2]));
    assert_eq!(actions(slice.clone()), []);
    let slice_plan = plan(&slice.unschedulable_role(0).with_children());
    let event = SliceEvent::AvailabilityFallback {
        revision: "1".into(),
        roles: vec!["a".to_owned()],
    };
    assert_eq!(slice_plan.actions, [scale("1-a", 3, 2)]);
    assert_eq!(slice_plan.events, [event]);
}

#[test]
fn releasing_capacity_emits_an_event() {
    let slice = SliceModel::desired([3, 3])
        .max_surge(1)
        .old(ready([2, 2]))
        .target(replicas([2, 2]).ready([2, 0]))
        .unschedulable_role(1);
    assert_eq!(actions(slice.clone()), []);
    assert_eq!(
        actions(slice.clone().at_standstill().with_exiting_pod()),
        []
    );
    let slice_plan = plan(&slice.at_standstill().with_children());
    let event = SliceEvent::ReleasingCapacity {
        retired: Vec::new(),
        withdrawn: vec!["a".to_owned()],
        cannot_serve: false,
    };
    assert_eq!(slice_plan.actions, [scale("2-a", 2, 1)]);
    assert_eq!(slice_plan.events, [event]);
}

#[test]
fn rollback_reuses_existing_children() {
    let slice = surging([4]).rollback().old(ready([2])).target(ready([3]));
    assert_eq!(actions(slice), [scale("2-a", 2, 1)]);
}

#[test]
fn rollout_waits_for_a_terminating_target_child() {
    let mut slice = surging([2])
        .old(ready([2]))
        .target(ready([1]))
        .with_children();
    slice.child("2-a").is_terminating = true;
    let slice_plan = plan(&slice);
    assert_eq!((slice_plan.actions, slice_plan.events), (vec![], vec![]));
    assert!(slice_plan.verdict.needs_requeue());
    slice.children.pop();
    assert_eq!(plan(&slice).actions, [create("a", 0, 2)]);
}

#[test]
fn newest_retired_revision_remains_until_completion() {
    for (newest, target, deleted) in [
        (ready([1]), ready([1]), vec!["2-a", "1-a"]),
        (ready([0]), replicas([2]), vec!["2-a", "1-a"]),
        (ready([0]), ready([2]), vec!["3-a", "2-a", "1-a"]),
    ] {
        let slice = surging([2])
            .old(newest)
            .old(ready([0]))
            .old(ready([0]))
            .target(target);
        let mut deletions = actions(slice);
        deletions.retain(|action| matches!(action, SliceAction::Delete { .. }));
        assert_eq!(deletions, Vec::from_iter(deleted.into_iter().map(delete)));
    }
}

#[test]
fn second_update_retires_and_deletes_revisions_in_order() {
    let mut slice = surging([4, 4])
        .old(ready([2, 2]))
        .old(ready([3, 3]))
        .with_children();
    let reconciles = Vec::from_iter(slice.converge().into_iter().map(|plan| plan.actions));
    let pair = |revision: &str, from, to| {
        ["a", "b"].map(|role| scale(&format!("{revision}-{role}"), from, to))
    };
    let removed = |revision: &str| ["a", "b"].map(|role| delete(&format!("{revision}-{role}")));
    let expected = [
        vec![create("a", 0, 4), create("b", 0, 4)],
        pair("2", 2, 1).to_vec(),
        pair("3", 0, 1).to_vec(),
        pair("2", 1, 0).to_vec(),
        [pair("3", 1, 2), removed("2")].concat(),
        pair("1", 3, 2).to_vec(),
        pair("3", 2, 3).to_vec(),
        pair("1", 2, 1).to_vec(),
        pair("3", 3, 4).to_vec(),
        pair("1", 1, 0).to_vec(),
        removed("1").to_vec(),
    ];
    assert_eq!(reconciles, expected);
}

#[test]
fn surge_is_added_to_the_size_before_the_rollout() {
    let slice = surging([2])
        .old(ready([3]).baseline([4]))
        .target(ready([1]));
    assert_eq!(actions(slice), [scale("1-a", 3, 1), scale("2-a", 1, 2)]);
}

#[test]
fn terminating_old_child_is_not_deleted_again() {
    let mut slice = surging([2])
        .old(ready([0]))
        .old(ready([0]))
        .target(ready([2]))
        .with_children();
    slice.child("1-a").is_terminating = true;
    assert_eq!(plan(&slice).actions, [delete("2-a")]);
}

#[test]
fn target_without_children_is_not_a_rollback() {
    let slice = surging([2]).old(ready([2])).with_children();
    assert_eq!(planner_input(&slice).1.unwrap().rolled_back, 0);
}

#[test]
fn spec_without_roles_reports_no_start_of_a_rollout() {
    let mut slice = surging([2]).old(ready([2])).with_children();
    slice.roles.clear();
    assert!(!plan(&slice).events.contains(&SliceEvent::Started));
}

#[test]
fn deferred_children_are_not_created() {
    let slice = surging([2, 2]).old(ready([2, 2])).with_children();
    let deferred = DeferredCreations {
        roles: ["a".into()].into(),
        suppresses_start_event: true,
    };
    let slice_plan = crate::slice::plan(&slice, &deferred);
    assert_eq!(slice_plan.verdict, SliceVerdict::CreatingTarget);
    assert_eq!(slice_plan.actions, [create("b", 0, 2)]);
    assert_eq!(slice_plan.events, []);
}

#[test]
fn retired_child_stays_while_its_deletion_is_blocked() {
    let mut slice = surging([2, 2])
        .old(ready([0, 0]))
        .target(ready([2, 2]))
        .with_children();
    slice.child("1-a").awaits_claims = true;
    assert_eq!(plan(&slice).actions, [delete("1-b")]);
}

#[test]
fn retired_revision_with_deletable_claims_remains_until_completion() {
    let rollout = || {
        surging([4, 4])
            .old(ready([2, 2]))
            .old(ready([3, 3]))
            .with_children()
    };
    let actions =
        |plans: Vec<SlicePlan>| Vec::from_iter(plans.into_iter().flat_map(|it| it.actions));
    let mut with_claims = rollout();
    with_claims.child("2-a").has_deletable_claims = true;
    // The steps are the same as without claims, but all deletions come last.
    let mut expected = actions(rollout().converge());
    expected.sort_by_key(|action| matches!(action, SliceAction::Delete { .. }));
    assert_eq!(actions(with_claims.converge()), expected);
}

#[test]
fn rollout_completes_only_once_the_groups_that_remain_are_ready() {
    for (first_unready_index, completes) in [(0, false), (3, false), (4, true)] {
        let model = SliceModel::desired([4]).old(ready([0]));
        let mut slice = model.target(replicas([6]).ready([4])).with_children();
        slice.child("2-a").first_unready_index = Some(first_unready_index);
        let is_complete = plan(&slice).verdict == SliceVerdict::Complete;
        assert_eq!(is_complete, completes, "{first_unready_index}");
    }
}
