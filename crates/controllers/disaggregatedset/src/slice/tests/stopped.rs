//! Slices whose rollout is stopped.

use super::*;
use crate::planner::ReplicaCounts;
use crate::tests::slice_model::sub_role_child;

fn stopped(model: SliceModel, stop: SliceStop) -> Slice {
    Slice {
        stop: Some(stop),
        ..model.with_children()
    }
}

/// Returns the replicas of the children after one reconcile of a paused slice, the target's last.
fn paused(model: SliceModel) -> Vec<u64> {
    replicas_after_reconcile(&mut stopped(model, SliceStop::Paused))
}

fn replicas_after_reconcile(slice: &mut Slice) -> Vec<u64> {
    slice.reconcile();
    slice.children.iter().map(|child| child.replicas).collect()
}

#[test]
fn slice_that_is_not_scaled_keeps_its_groups_and_needs_no_requeue() {
    for model in [
        SliceModel::template_change([4]),
        SliceModel::desired([4]).old(ready([3])).target(ready([1])),
        surging([4]).old(ready([4])).target(ready([1])),
    ] {
        let slice_plan = plan(&stopped(model, SliceStop::Paused));
        assert_eq!(slice_plan.actions, []);
        assert!(!slice_plan.verdict.needs_requeue());
    }
}

#[test]
fn only_a_missed_deadline_lets_the_first_new_child_be_created() {
    for (stop, expected) in [
        (SliceStop::Paused, vec![]),
        (SliceStop::AwaitingOtherSlices, vec![]),
        (SliceStop::AwaitingTarget, vec![create("a", 0, 4)]),
    ] {
        let slice = stopped(SliceModel::template_change([4]), stop);
        assert_eq!(plan(&slice).actions, expected, "{stop:?}");
    }
}

#[test]
fn stopped_slice_with_too_many_revisions_is_only_reported() {
    let (revisions, roles) = (129, 1);
    let mut model = SliceModel::desired([4]);
    for _ in 0..revisions {
        model = model.old(ready([1]));
    }
    let error = SliceError::TooLarge { revisions, roles };
    let slice_plan = plan(&stopped(model, SliceStop::AwaitingTarget));
    assert_eq!(slice_plan.errors, [error]);
    assert_eq!(slice_plan.actions, []);
    assert!(!slice_plan.verdict.needs_requeue());
}

#[test]
fn scaling_down_and_up_again_loses_no_serving_group() {
    let stalled = |desired: u64, old: u64| {
        SliceModel::desired([desired])
            .old(ready([old]))
            .target(replicas([1]))
    };
    assert_eq!(paused(stalled(4, 3).scaled_to([2])), [2, 1]);
    assert_eq!(paused(stalled(4, 3).scaled_to([1])), [1, 1]);
    assert_eq!(paused(stalled(2, 2).scaled_to([4])), [3, 1]);
    assert_eq!(paused(stalled(4, 1)), [3, 1], "scaled before the stop");
}

#[test]
fn scale_up_uses_the_longest_running_revision_that_serves() {
    let scaled =
        |model: SliceModel, old, target| paused(model.old(old).target(target).scaled_to([3, 2]));
    let (update, rollback) = (
        || SliceModel::desired([2, 2]),
        || SliceModel::desired([2, 2]).rollback(),
    );
    let (serving, broken) = (|| ready([1, 1]), || replicas([1, 1]).ready([1, 0]));
    assert_eq!(scaled(update(), serving(), serving()), [2, 1, 1, 1]);
    assert_eq!(scaled(update(), broken(), serving()), [1, 1, 2, 1]);
    assert_eq!(scaled(update(), broken(), broken()), [2, 1, 1, 1]);
    assert_eq!(scaled(rollback(), serving(), serving()), [1, 1, 2, 1]);
}

#[test]
fn pause_between_retirement_and_growth_restores_the_old_groups() {
    let retired = SliceModel::desired([1, 1])
        .old(ready([0, 0]))
        .target(ready([0, 0]));
    assert_eq!(paused(retired), [1, 1, 0, 0]);
}

#[test]
fn scale_down_removes_unready_groups_first_and_divides_the_rest() {
    let scaled = |old, target| {
        let model = SliceModel::desired([8]).old(old).target(target);
        paused(model.scaled_to([6]))
    };
    let half_ready = || replicas([4]).ready([2]);
    assert_eq!(scaled(ready([4]), ready([4])), [3, 3]);
    assert_eq!(scaled(ready([4]), replicas([4])), [4, 2]);
    assert_eq!(
        scaled(half_ready().unready_at_the_end(), ready([4])),
        [2, 4]
    );
    assert_eq!(scaled(half_ready(), ready([4])), [4, 4], "only 6 serve");
}

#[test]
fn scale_down_waits_until_the_last_write_is_observed() {
    let model = SliceModel::desired([8]).old(ready([4])).target(ready([4]));
    let mut slice = stopped(model.scaled_to([6]), SliceStop::Paused);
    slice.child("2-a").counts.as_mut().unwrap().committed = 0;
    let slice_plan = plan(&slice);
    assert_eq!(slice_plan.actions, []);
    assert!(slice_plan.verdict.needs_requeue());
}

#[test]
fn rollout_continues_from_the_size_to_which_the_slice_was_scaled() {
    for desired in [2, 6] {
        let model = SliceModel::template_change([4]).scaled_to([desired]);
        let mut slice = stopped(model, SliceStop::Paused);
        slice.converge();
        let old = slice.child("1-a");
        assert_eq!((old.replicas, old.initial), (desired, Some(desired)));
    }
}

#[test]
fn renamed_role_keeps_its_groups_and_its_new_name_grows_only_in_proportion() {
    for (desired, expected) in [(4, 2), (8, 4)] {
        let model = SliceModel::desired([4, 4, 4])
            .old(ready([2, 2, 0]))
            .target(ready([2, 0, 2]))
            .scaled_to([4, 0, desired]);
        let mut slice = stopped(model, SliceStop::Paused);
        slice.roles.remove(1);
        slice
            .children
            .retain(|child| !["1-c", "2-b"].contains(&&*child.name));
        assert_eq!(replicas_after_reconcile(&mut slice), [2, 2, 2, expected]);
    }
}

#[test]
fn sub_roles_of_an_old_revision_are_scaled() {
    let mut slice = stopped(SliceModel::desired([2]), SliceStop::Paused)
        .with_sub_roles(&[("x", 2), ("y", 1)])
        .with_child(sub_role_child(0, &[("x", 1), ("y", 1)]));
    slice.converge();
    assert_eq!(child_names(&slice), ["0-a"]);
    assert_eq!(slice.child("0-a").sub_roles().labels(), "x y x");
}

#[test]
fn broken_surge_group_does_not_take_the_place_of_one_that_serves() {
    let stalled =
        |desired: u64, old: u64| surging([desired]).old(ready([old])).target(replicas([1]));
    assert_eq!(paused(stalled(4, 4)), [4, 1]);
    assert_eq!(paused(stalled(4, 4).scaled_to([2])), [2, 1]);
    assert_eq!(paused(stalled(2, 2).scaled_to([4])), [4, 1]);
    assert_eq!(paused(stalled(4, 4).scaled_to([5])), [5, 1]);
}

#[test]
fn floor_is_restored_only_in_a_serving_revision_and_once_writes_are_observed() {
    let broken = surging([4]).old(replicas([4])).target(replicas([1]));
    assert_eq!(paused(broken.scaled_to([5])), [4, 1], "nothing serves");

    let mut unobserved = surging([4]).old(ready([4])).target(ready([1]));
    unobserved.roles[0].target.committed = 0;
    assert_eq!(paused(unobserved.scaled_to([5])), [4, 1], "unobserved");

    let shrinking = surging([8]).old(ready([3])).target(replicas([1]));
    assert_eq!(paused(shrinking.scaled_to([4])), [3, 1], "scale-down");
}

/// After a rollback, the target is the preferred revision.
#[test]
fn target_grows_only_once_its_groups_are_committed() {
    for (case, committed, unready, expected) in [
        ("committed", 1, 0, [1, 2]),
        ("not available yet", 0, 1, [2, 1]),
        ("unobserved", 0, 0, [1, 1]),
    ] {
        let mut model = SliceModel::desired([2])
            .rollback()
            .old(ready([1]))
            .target(ready([1]));
        model.roles[0].target.committed = committed;
        model.roles[0].target.unready = unready;
        assert_eq!(paused(model.scaled_to([3])), expected, "{case}");
    }
}

#[test]
fn revision_that_would_still_lack_a_role_does_not_grow() {
    let model = SliceModel::desired([2, 1])
        .old(replicas([1, 0]))
        .target(replicas([1, 1]));
    assert_eq!(paused(model.scaled_to([3, 1])), [1, 0, 2, 1]);
}

#[test]
fn revision_serves_without_a_role_that_is_scaled_to_0() {
    let model = SliceModel::desired([2, 1])
        .old(ready([1, 0]))
        .target(replicas([1, 0]));
    assert_eq!(paused(model.scaled_to([3, 0])), [2, 0, 1, 0]);
}

#[test]
fn both_planners_need_a_role_at_0_only_in_an_old_revision() {
    for (old_ready, old_serves) in [(0, false), (1, true)] {
        let model = surging([2, 1])
            .old(replicas([2, 1]).ready([2, old_ready]))
            .target(ready([1, 0]))
            .scaled_to([2, 0]);
        let expected = [old_serves, true];

        let rollout = model.rollout();
        let old = ReplicaCounts::serving(&rollout.old[0], |counts| counts.ready);
        assert_eq!([old[0] > 0, rollout.target_serves()], expected, "rolling");

        let slice = model.with_children();
        let revisions = revisions::Revisions::new(&slice);
        let by_age = running::by_age(&slice, &revisions);
        let running = running::count(&slice, &by_age, &units::list(&slice, &revisions)).unwrap();
        let serves = Vec::from_iter(running.revisions.iter().map(|it| running.serves(it)));
        assert_eq!(serves, expected, "stopped");

        if old_serves {
            assert_eq!(model.next_step().old[1], 1);
        }
        assert_eq!(stalled(model.clone())[1], old_ready);

        let unused = model.scaled_to([0, 0]);
        assert_eq!(unused.next_step().old, [0, 0]);
        assert_eq!(paused(unused), [0, 0, 0, 0]);
    }
}

#[test]
fn old_revision_gets_no_baseline_for_a_role_that_it_never_ran() {
    let model = SliceModel::desired([2, 1])
        .old(ready([1, 0]).baseline([2, 0]))
        .target(ready([1, 1]));
    let mut slice = stopped(model, SliceStop::Paused);
    slice.reconcile();
    assert_eq!(slice.child("1-b").initial, Some(0));
}

#[test]
fn old_revision_above_the_desired_size_shrinks_even_if_the_target_records_that_size() {
    let model = SliceModel::desired([2])
        .old(ready([4]).baseline([4]))
        .target(replicas([1]));
    assert_eq!(paused(model), [2, 1]);
}

#[test]
fn resumed_rollout_still_frees_capacity_for_several_smaller_groups() {
    let model = SliceModel::desired([2])
        .old(ready([1]).baseline([1]))
        .target(replicas([1]))
        .unschedulable_role(0)
        .at_standstill();
    let mut slice = stopped(model, SliceStop::Paused);
    assert_eq!(replicas_after_reconcile(&mut slice), [1, 1]);
    slice.stop = None;
    assert_eq!(replicas_after_reconcile(&mut slice), [0, 1]);
}

#[test]
fn paused_slice_returns_from_0_replicas_on_the_old_revision() {
    let none = || ready([0, 0]).baseline([0, 0]);
    let model = SliceModel::desired([4, 2]).old(none()).target(none());
    assert_eq!(paused(model), [4, 2, 0, 0]);
}

/// Returns the replicas of a stalled slice once it has been scaled, the target's last.
fn stalled(model: SliceModel) -> Vec<u64> {
    let mut slice = stopped(model, SliceStop::AwaitingTarget);
    let before = slice.children.clone();
    let mut history = Vec::new();
    for _ in 0..5 {
        history.push(replicas_after_reconcile(&mut slice));
        // No group becomes ready.
        for (child, before) in std::iter::zip(&mut slice.children, &before) {
            let ready = before.counts.unwrap().ready.min(child.replicas);
            child.counts.as_mut().unwrap().set_ready(ready);
        }
    }
    assert_eq!(history[3], history[4]);
    history.remove(4)
}

#[test]
fn old_revision_gets_the_role_that_was_scaled_up_from_0() {
    for (case, engines, target, expected) in [
        ("router", 1, replicas([1, 1]).ready([0, 1]), [1, 1, 1, 0]),
        ("both", 1, replicas([1, 1]), [1, 1, 1, 0]),
        ("some", 4, replicas([1, 2]).ready([0, 2]), [1, 4, 1, 0]),
        ("engines", 4, replicas([1, 4]).ready([1, 0]), [1, 3, 1, 1]),
        (
            "no capacity",
            1,
            replicas([1, 1]).ready([1, 0]),
            [1, 0, 1, 1],
        ),
        ("nothing", 1, ready([1, 1]), [1, 0, 1, 1]),
    ] {
        let model = SliceModel::desired([1, engines])
            .max_surges([1, 0])
            .max_unavailables([0, 1])
            .old(ready([1, 0]).baseline([1, 0]));
        assert_eq!(stalled(model.target(target)), expected, "{case}");
    }
}

#[test]
fn paused_target_gives_up_at_most_one_group_while_its_router_is_down() {
    for (engine_surge, expected) in [(0, [1, 0, 1, 7]), (1, [1, 1, 1, 8])] {
        let model = SliceModel::desired([1, 8])
            .max_surges([1, engine_surge])
            .max_unavailables([0, 1])
            .old(ready([1, 0]).baseline([1, 0]))
            .target(replicas([1, 8]).ready([0, 8]));
        assert_eq!(paused(model), expected, "{engine_surge}");
    }
}

#[test]
fn old_revision_gets_back_the_role_that_the_rollout_has_retired() {
    let (old, broken_router) = (|| ready([1, 0]), || replicas([1, 1]).ready([0, 1]));
    let slice = |engine_surge| {
        SliceModel::desired([1, 1])
            .max_surges([1, engine_surge])
            .max_unavailables([0, 1])
    };
    for (case, model, old, target, expected) in [
        ("moved", slice(0), old(), broken_router(), [1, 1, 1, 0]),
        ("loading", slice(0), old(), replicas([1, 1]), [1, 0, 1, 1]),
        ("surge", slice(1), old(), replicas([1, 1]), [1, 1, 1, 1]),
        (
            "broken as well",
            slice(0),
            replicas([1, 0]),
            broken_router(),
            [1, 0, 1, 1],
        ),
        (
            "rollback",
            slice(0).rollback(),
            old(),
            broken_router(),
            [1, 0, 1, 1],
        ),
    ] {
        assert_eq!(stalled(model.old(old).target(target)), expected, "{case}");
    }
}

#[test]
fn revision_without_groups_returns_only_if_it_has_served() {
    for (stop, has_served, expected) in [
        (SliceStop::AwaitingTarget, true, [1, 1, 1, 1]),
        (SliceStop::AwaitingTarget, false, [0, 0, 1, 1]),
        (SliceStop::Paused, true, [0, 0, 1, 1]),
    ] {
        let old = replicas([0, 0]).baseline([1, 1]);
        let mut slice = stopped(surging([1, 1]).old(old).target(replicas([1, 1])), stop);
        for child in &mut slice.children {
            child.was_ever_available = has_served && child.replicas == 0;
        }
        let replicas = replicas_after_reconcile(&mut slice);
        assert_eq!(replicas, expected, "{stop:?} {has_served}");
    }
}

#[test]
fn old_revision_gets_no_role_back_until_the_last_write_is_observed() {
    let mut model = surging([1, 1]).old(ready([1, 0])).target(ready([1, 1]));
    model.roles[0].target.committed = 0;
    assert_eq!(paused(model), [1, 0, 1, 1]);
}

#[test]
fn autoscaler_cannot_scale_a_stopped_rollout_to_0() {
    let model = SliceModel::desired([4])
        .old(ready([3]))
        .target(replicas([1]))
        .scaled_to([0]);
    assert_eq!(paused(model.clone()), [0, 0]);
    assert_eq!(paused(model.external_role(0)), [1, 1]);
}

#[test]
fn no_role_is_scaled_until_every_group_has_its_sub_role_label() {
    let sub_roles = [("x", 2), ("y", 1)];
    let model = SliceModel::template_change([3, 2]).scaled_to([3, 3]);
    let mut slice = stopped(model, SliceStop::Paused).with_sub_roles(&sub_roles);
    let mut child = sub_role_child(1, &sub_roles);
    child.sub_roles_mut().groups.get_mut(&0).unwrap().sub_role = None;
    *slice.child("1-a") = child;
    assert_eq!(replicas_after_reconcile(&mut slice), [3, 2]);
    assert_eq!(replicas_after_reconcile(&mut slice), [3, 3]);
}
