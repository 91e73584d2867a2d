//! Scaling and rollouts of a role `a` that has the sub-roles `x` and `y`.

use super::*;
use crate::sub_roles::{SubRoleCounts, SubRoleCountsError};
use crate::tests::slice_model::{sub_role_child, sub_role_counts};

const NONE: &[(&str, u64)] = &[("x", 0), ("y", 0)];
const ONE_EACH: &[(&str, u64)] = &[("x", 1), ("y", 1)];
const TWO_EACH: &[(&str, u64)] = &[("x", 2), ("y", 2)];
const TWO_AND_ONE: &[(&str, u64)] = &[("x", 2), ("y", 1)];

/// Creates revision 1 of `model` with these sub-roles.
fn running(model: SliceModel, sub_roles: &[(&str, u64)]) -> Slice {
    let mut slice = model.with_children().with_sub_roles(sub_roles);
    assert_eq!(milestones(slice.converge()), []);
    slice
}

/// Builds a rollout from `old` to `target`, with a full size of 2 groups per sub-role.
fn rolling(model: SliceModel, old: ChildSummary, target: ChildSummary) -> Slice {
    let mut slice = model.with_children().with_sub_roles(TWO_EACH);
    slice.revision = target.revision.clone();
    slice
        .with_child(old.sub_role_baseline(TWO_EACH))
        .with_child(target.sub_role_baseline(TWO_EACH))
}

/// Returns the events other than `Blocked`.
fn milestones(plans: Vec<SlicePlan>) -> Vec<SliceEvent> {
    plans
        .into_iter()
        .flat_map(|plan| plan.events)
        .filter(|event| !matches!(event, SliceEvent::Blocked { .. }))
        .collect()
}

/// Rolls out revision 2, calling `check` after every reconcile.
fn roll(slice: &mut Slice, check: impl Fn(&Slice)) -> Vec<SliceEvent> {
    slice.revision = "2".into();
    let plans = slice.converge_checking(check);
    assert!(
        slice
            .children
            .iter()
            .all(|child| child.revision == slice.revision),
        "{slice:?}"
    );
    milestones(plans)
}

/// Builds a child for every choice of broken groups.
fn with_any_broken_groups(child: &ChildSummary) -> Vec<ChildSummary> {
    let with_broken = |bits: u64| {
        let ordinals = (0..child.replicas).filter(|ordinal| bits & (1 << ordinal) != 0);
        child.clone().broken_ordinals(ordinals)
    };
    (0..1 << child.replicas).map(with_broken).collect()
}

fn ready_groups(slice: &Slice, sub_role: &str) -> u64 {
    slice
        .children
        .iter()
        .map(|child| child.sub_roles().ready(sub_role))
        .sum()
}

fn falls_back(slice_plan: &SlicePlan) -> bool {
    matches!(
        slice_plan.events[..],
        [SliceEvent::AvailabilityFallback { .. }]
    )
}

#[test]
fn labels_follow_the_sub_role_counts() {
    let mut slice = running(surging([3]), TWO_AND_ONE);
    assert_eq!(slice.child("1-a").sub_roles().labels(), "x x y");
    let mut slice = slice.with_sub_roles(ONE_EACH);
    assert_eq!(milestones(slice.converge()), []);
    let child = slice.child("1-a");
    assert_eq!((child.replicas, child.initial), (2, Some(2)));
    assert_eq!(child.sub_roles().labels(), "x y");
}

#[test]
fn sub_roles_are_removed_before_scaling() {
    let mut slice = running(surging([3]), TWO_AND_ONE);
    slice.roles = surging([5]).with_children().roles;
    let slice_plan = plan(&slice);
    let [SliceAction::SyncSubRoles { step, .. }] = slice_plan.actions.as_slice() else {
        panic!("{slice_plan:?}");
    };
    let write = step.write.as_ref().unwrap();
    assert_eq!(write.replicas, 3);
    assert_eq!(write.plan, Some(SubRoleCounts::removal_plan(3)));
    assert!(slice_plan.verdict.needs_requeue());
    slice.converge();
    let child = slice.child("1-a");
    assert_eq!((child.replicas, child.initial), (5, Some(5)));
}

#[test]
fn invalid_sub_role_counts_block_changes_to_the_child() {
    let mut slice = running(surging([3]), &[("x", 3)]).with_sub_roles(&[("x", 5)]);
    let error = SubRoleCountsError::Malformed;
    slice.child("1-a").sub_role_state = Some(Err(error));
    let slice_plan = plan(&slice);
    let child = "1-a".into();
    assert_eq!(slice_plan.actions, []);
    assert_eq!(
        slice_plan.errors,
        [SliceError::SubRoleCounts { child, error }]
    );
}

#[test]
fn unknown_readiness_blocks_sub_role_changes() {
    let mut slice = running(surging([3]), TWO_AND_ONE).with_sub_roles(&[("x", 5), ("y", 1)]);
    slice.child("1-a").counts = None;
    let slice_plan = plan(&slice);
    assert_eq!(slice_plan.actions, []);
    assert!(slice_plan.verdict.needs_requeue());
}

#[test]
fn sub_roles_roll_out_like_roles() {
    let mut slice = running(surging([4, 2]), TWO_EACH);
    assert_eq!(
        roll(&mut slice, |_| {}),
        [SliceEvent::Started, SliceEvent::Completed]
    );
    assert_eq!(child_names(&slice), ["2-a", "2-b"]);
    let state = slice.child("2-a").sub_roles();
    assert_eq!(
        (state.replicas, state.ready("x"), state.ready("y")),
        (4, 2, 2)
    );
}

#[test]
fn old_child_without_sub_roles_retires_as_one_role() {
    let whole = surging([3, 2]).old(ready([3, 2])).with_children();
    let split = whole.clone().with_sub_roles(TWO_AND_ONE);
    let mut removed = whole;
    removed.roles.remove(0);
    for (mut slice, expected) in [(split, vec!["2-a", "2-b"]), (removed, vec!["2-b"])] {
        assert_eq!(
            roll(&mut slice, |_| {}),
            [SliceEvent::Started, SliceEvent::Completed]
        );
        assert_eq!(child_names(&slice), expected);
    }
}

#[test]
fn old_revision_retires_with_its_recorded_sub_roles() {
    let whole = surging([4, 1]).with_children();
    let xy = whole.clone().with_sub_roles(TWO_EACH);
    let xz = whole.clone().with_sub_roles(&[("x", 2), ("z", 2)]);
    let units = |child: &ChildSummary| {
        let counts = child.sub_role_replicas();
        counts.map(|it| Vec::from_iter(it.iter().map(|(name, _)| name.clone())))
    };
    for (before, after) in [(&xy, &xz), (&xy, &whole), (&whole, &xy)] {
        let mut slice = before.clone();
        slice.converge();
        let recorded = units(slice.child("1-a"));
        slice.roles = after.roles.clone();
        roll(&mut slice, |slice| {
            let children = || slice.children.iter().filter(|child| &*child.role == "a");
            assert!(
                children().map(|child| child.replicas).sum::<u64>() >= 4,
                "{slice:?}"
            );
            for old in children().filter(|child| child.revision != slice.revision) {
                assert_eq!(units(old), recorded, "{slice:?}");
            }
        });
    }
}

#[test]
fn nothing_is_retired_until_every_group_has_its_sub_role_label() {
    let mut target = sub_role_child(2, TWO_EACH);
    target.sub_roles_mut().groups.get_mut(&0).unwrap().sub_role = None;
    let mut slice = rolling(surging([4]), sub_role_child(1, TWO_EACH), target);
    slice.reconcile();
    let old = slice.child("1-a").sub_roles();
    assert_eq!((old.replicas, &old.plan), (4, &None));
}

#[test]
fn growth_is_written_before_the_retirement_of_sub_roles() {
    let model = SliceModel::desired([4]).max_surge(1);
    let slice = rolling(model, sub_role_child(1, TWO_EACH), sub_role_child(2, NONE));
    let actions = plan(&slice).actions;
    let children = actions.iter().map(|action| match action {
        SliceAction::SyncSubRoles { child, .. } => &**child,
        other => panic!("{other:?}"),
    });
    assert_eq!(Vec::from_iter(children), ["2-a", "1-a"]);
}

#[test]
fn sub_role_whose_groups_are_all_ready_is_not_unschedulable() {
    // Only the group of `x` is unready.
    let mut child = sub_role_child(1, ONE_EACH).broken_ordinals([0]);
    child.has_unschedulable_pod = true;
    let slice = surging([2])
        .with_children()
        .with_sub_roles(ONE_EACH)
        .with_child(child);
    let roles = planner_input(&slice).1.unwrap().roles;
    assert_eq!(
        Vec::from_iter(roles.iter().map(|role| role.is_unschedulable)),
        [true, false]
    );
}

#[test]
fn unready_tail_is_split_among_the_sub_roles() {
    // Ordinals 0 and 1 belong to `x`, and ordinals 2 and 3 to `y`.
    for (broken, expected) in [([2, 3], [0, 2]), ([0, 2], [0, 0])] {
        let old = sub_role_child(1, TWO_EACH).broken_ordinals(broken);
        let slice = rolling(surging([4]), old, sub_role_child(2, NONE));
        let rollout = planner_input(&slice).1.unwrap();
        let tails = Vec::from_iter(rollout.old[0].iter().map(|counts| counts.unready_tail));
        assert_eq!(tails, expected, "broken {broken:?}");
    }
}

#[test]
fn rollout_respects_max_unavailable_whichever_old_groups_are_broken() {
    for (x, y) in [(1, 1), (2, 2), (1, 3), (3, 1), (3, 3), (2, 4)] {
        let sizes = [("x", x), ("y", y)];
        for (surge, unavailable) in [(0, 1), (1, 0), (1, 1), (2, 0), (0, 2)] {
            let model = SliceModel::desired([x + y])
                .max_surge(surge)
                .max_unavailable(unavailable);
            for old in with_any_broken_groups(&sub_role_child(1, &sizes)) {
                let mut slice = model.with_children().with_sub_roles(&sizes).with_child(old);
                let floors = sizes.map(|(name, size)| {
                    let floor = size.saturating_sub(unavailable);
                    (name, floor.min(ready_groups(&slice, name)))
                });
                roll(&mut slice, |slice| {
                    for (name, floor) in floors {
                        assert!(ready_groups(slice, name) >= floor, "{name}: {slice:?}");
                    }
                });
            }
        }
    }
}

#[test]
fn step_that_protects_a_sub_role_is_never_rejected() {
    const FULL_SIZE: &[(&str, u64)] = &[("x", 3), ("y", 2)];
    let children = |revision: i64, sizes: &[(u64, u64)]| {
        let mut children = Vec::new();
        for (x, y) in sizes {
            let child =
                sub_role_child(revision, &[("x", *x), ("y", *y)]).sub_role_baseline(FULL_SIZE);
            children.extend(with_any_broken_groups(&child));
        }
        for child in &mut children {
            child.has_unschedulable_pod = child.counts.unwrap().unready > 0;
        }
        children
    };
    let targets = children(2, &[(0, 0), (1, 1), (1, 2), (2, 1), (2, 2)]);
    // Replacing revision 3 is a rollback.
    for old in [1, 3]
        .into_iter()
        .flat_map(|revision| children(revision, &[(3, 2), (2, 2), (3, 1)]))
    {
        for target in &targets {
            for (surge, unavailable) in [(0, 1), (1, 0), (1, 1)] {
                let model = SliceModel::desired([5])
                    .max_surge(surge)
                    .max_unavailable(unavailable);
                let slice = Slice {
                    revision: "2".into(),
                    children: vec![old.clone(), target.clone()],
                    ..model.with_children().with_sub_roles(FULL_SIZE)
                };
                assert_eq!(plan(&slice).errors, [], "{slice:?}");
            }
        }
    }
}

#[test]
fn safe_part_of_a_retirement_proceeds_without_exceeding_max_surge() {
    // The new group of `y` replaces one old group. Retiring `x` too would remove the other one.
    let old = sub_role_child(1, TWO_EACH).broken_ordinals([0, 1]);
    let mut slice = rolling(surging([4]), old, sub_role_child(2, ONE_EACH));
    assert_eq!(slice.reconcile().events, []);
    assert_eq!(
        slice.child("1-a").sub_roles().plan,
        Some(sub_role_counts(TWO_AND_ONE))
    );
}

#[test]
fn growth_within_max_surge_proceeds_while_the_retirement_is_postponed() {
    let old = sub_role_child(1, TWO_EACH).broken_ordinals([0, 1]);
    let mut slice = rolling(surging([4]), old, sub_role_child(2, NONE));
    assert_eq!(slice.reconcile().events, []);
    assert_eq!(slice.child("2-a").replicas, 2);
}

#[test]
fn broken_groups_are_retired_if_no_sub_role_has_a_ready_group_to_lose() {
    let old = sub_role_child(1, ONE_EACH).broken_ordinals([0, 1]);
    let mut slice = rolling(SliceModel::desired([4]), old, sub_role_child(2, NONE));
    slice.reconcile();
    assert_eq!(
        slice.child("1-a").sub_roles().plan,
        Some(sub_role_counts(NONE))
    );
}

#[test]
fn unsafe_retirement_is_replaced_by_growth_of_the_roles_below_their_desired_replicas() {
    // Retiring a broken group of `x` would remove the only ready group of `y`.
    let old = sub_role_child(1, TWO_EACH).broken_ordinals([0, 1, 2]);
    let mut slice = rolling(SliceModel::desired([4, 0]), old, sub_role_child(2, NONE));
    assert_eq!(slice.reconcile().actions, [create("b", 0, 0)]);
    let roles = vec!["a/x".to_owned(), "a/y".to_owned()];
    assert_eq!(plan(&slice).events, [SliceEvent::BootstrapSurge { roles }]);
}

#[test]
fn retirement_takes_from_another_sub_role_only_if_groups_above_max_surge_are_unschedulable() {
    // Replacing revision 3 is a rollback, which does not keep unready old groups.
    for old_revision in [1, 3] {
        let with_target = |mut target: ChildSummary| {
            // The old groups of `x` are broken, but the StatefulSet removes those of `y` first.
            let old = sub_role_child(old_revision, TWO_EACH).broken_ordinals([0, 1]);
            target.has_unschedulable_pod = true;
            plan(&rolling(surging([4]), old, target))
        };
        // The groups that are starting may make the retirement safe.
        let within_surge = with_target(sub_role_child(2, ONE_EACH).broken_ordinals(0..2));
        assert!(
            matches!(within_surge.events[..], [SliceEvent::Blocked { .. }]),
            "{within_surge:?}"
        );
        let above_surge = with_target(sub_role_child(2, TWO_EACH).broken_ordinals(0..4));
        assert!(falls_back(&above_surge), "{above_surge:?}");
    }
}

#[test]
fn postponed_retirement_proceeds_only_if_the_group_above_max_surge_is_unschedulable() {
    for is_unschedulable in [true, false] {
        let old = sub_role_child(1, TWO_EACH).broken_ordinals([0, 1, 2]);
        let mut target = sub_role_child(2, ONE_EACH).broken_ordinals([0, 1]);
        target.has_unschedulable_pod = is_unschedulable;
        let slice_plan = plan(&rolling(SliceModel::desired([4]), old, target));
        assert_eq!(falls_back(&slice_plan), is_unschedulable, "{slice_plan:?}");
    }
}
