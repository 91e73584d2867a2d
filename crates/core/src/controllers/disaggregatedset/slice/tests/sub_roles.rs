//! Rollouts of sub-roles with broken groups, and with edits of the sub-roles.
//!
//! See `docs/design/disaggregatedset.md#terms` for *slice*, *child* and related terms.

use super::super::plan_roles::plan_roles;
use super::super::revisions::Revisions;
use super::super::sub_role_drain::protect_other_sub_roles;
use super::*;
use crate::controllers::disaggregatedset::planner::{Step, StepKind};

fn ready(slice: &Slice, name: &str) -> u64 {
    slice
        .children
        .iter()
        .filter_map(Child::valid_sub_role_state)
        .map(|state| state.ready(name))
        .sum()
}

/// Derives the readiness of a child from the groups in its sub-role state.
fn count_groups(child: &mut Child) {
    let Some(state) = child.valid_sub_role_state() else {
        return;
    };
    let ready = || state.groups.iter().filter(|(_, group)| group.is_ready);
    let count = u64::try_from(ready().count()).unwrap();
    child.readiness = Some(Readiness {
        ready: count,
        committed: count,
        unready: child.replicas - count,
        unready_tail: child.replicas - ready().next_back().map_or(0, |(ordinal, _)| ordinal + 1),
        ..Readiness::default()
    });
}

/// Builds a slice in which sub-roles `x` and `y` each have `size` of their 2 groups, and the lowest
/// `unready` ordinals are not ready.
fn running(revision: &str, size: u64, unready: u64) -> Slice {
    let mut slice = slice(revision, &[("a", 2 * size)], Vec::new())
        .with_sub_roles("a", &[("x", size), ("y", size)]);
    converge_fully(&mut slice);
    let child = &mut slice.children[0];
    let state = child.sub_role_state.as_mut().unwrap().as_mut().unwrap();
    state.initial = Some(4);
    state.baseline = Counts::parse(r#"{"x":2,"y":2}"#).ok();
    for (ordinal, group) in &mut state.groups {
        group.is_ready = *ordinal >= unready;
    }
    count_groups(child);
    slice
}

/// Finishes a rollout, calling `check` after every reconcile.
fn roll(slice: &mut Slice, check: impl Fn(&Slice)) {
    slice.revision = "2".into();
    for _ in 0..200 {
        slice.children.iter_mut().for_each(count_groups);
        let slice_plan = plan(slice);
        assert_eq!(slice_plan.errors, []);
        slice.apply(&slice_plan);
        check(slice);
        if !slice_plan.needs_requeue {
            break;
        }
    }
    assert!(
        slice
            .children
            .iter()
            .all(|child| child.revision == slice.revision),
        "{slice:?}"
    );
}

#[test]
fn rollout_respects_max_unavailable_whichever_old_groups_are_broken() {
    for (x, y) in [(1, 1), (2, 2), (1, 3), (3, 1), (3, 3), (2, 4)] {
        for (surge, unavailable) in [(0, 1), (1, 0), (1, 1), (2, 0), (0, 2)] {
            // Bit n of `broken` is set if the group with ordinal n is unready.
            for broken in 0..1_u64 << (x + y) {
                let mut slice = slice("1", &[("a", x + y)], Vec::new());
                slice.roles[0].leaves[0].limits = RoleLimits {
                    max_surge: surge,
                    max_unavailable: unavailable,
                };
                let mut slice = slice.with_sub_roles("a", &[("x", x), ("y", y)]);
                converge_fully(&mut slice);
                let state = slice.children[0].sub_role_state.as_mut().unwrap();
                for (ordinal, group) in &mut state.as_mut().unwrap().groups {
                    group.is_ready = broken & (1 << ordinal) == 0;
                }
                let floors = [("x", x), ("y", y)].map(|(name, size)| {
                    (
                        name,
                        ready(&slice, name).min(size.saturating_sub(unavailable)),
                    )
                });
                roll(&mut slice, |slice| {
                    for (name, floor) in floors {
                        assert!(
                            ready(slice, name) >= floor,
                            "{name}, broken {broken:b}: {slice:?}"
                        );
                    }
                });
            }
        }
    }
}

#[test]
fn drain_takes_from_another_sub_role_only_if_groups_above_max_surge_are_unschedulable() {
    // Replacing revision 3 is a rollback, which does not keep unready old groups.
    for (old, surge, expected) in [
        ("1", 1, false),
        ("1", 2, true),
        ("3", 1, false),
        ("3", 2, true),
    ] {
        // The old groups of `x` are broken, but the StatefulSet removes those of `y` first.
        let mut slice = running(old, 2, 2);
        slice.revision = "2".into();
        slice.children.extend(running("2", surge, 4).children);
        slice.child("2-a").has_unschedulable_pod = true;
        let events = plan(&slice).events;
        let falls_back = matches!(events[..], [SliceEvent::AvailabilityFallback { .. }]);
        // Otherwise the drain waits, because the groups that are starting may make it safe.
        let waits = matches!(events[..], [SliceEvent::DrainBlocked { .. }]);
        assert_eq!((falls_back, waits), (expected, !expected), "{events:?}");
    }
}

#[test]
fn step_that_protects_a_sub_role_is_never_rejected() {
    // Bit n of `broken` is set if the group with ordinal n is unready.
    let revision = |name: &str, (x, y): (u64, u64), broken: u64| {
        let mut slice =
            slice(name, &[("a", x + y)], Vec::new()).with_sub_roles("a", &[("x", x), ("y", y)]);
        converge_fully(&mut slice);
        let mut child = slice.children.remove(0);
        let state = child.sub_role_state.as_mut().unwrap().as_mut().unwrap();
        state.initial = Some(5);
        state.baseline = Counts::parse(r#"{"x":3,"y":2}"#).ok();
        for (ordinal, group) in &mut state.groups {
            group.is_ready = broken & (1 << ordinal) == 0;
        }
        count_groups(&mut child);
        child.has_unschedulable_pod = broken != 0;
        child
    };
    let all = |name: &str, sizes: &[(u64, u64)]| -> Vec<Child> {
        sizes
            .iter()
            .flat_map(|(x, y)| {
                (0..1 << (x + y)).map(move |broken| revision(name, (*x, *y), broken))
            })
            .collect()
    };
    let targets = all("2", &[(0, 0), (1, 1), (1, 2), (2, 1), (2, 2)]);
    // Replacing revision 3 is a rollback.
    for old in ["1", "3"]
        .into_iter()
        .flat_map(|name| all(name, &[(3, 2), (2, 2), (3, 1)]))
    {
        for target in &targets {
            for (max_surge, max_unavailable) in [(0, 1), (1, 0), (1, 1)] {
                let mut slice = slice("2", &[("a", 5)], vec![old.clone(), target.clone()]);
                slice.roles[0].leaves[0].limits = RoleLimits {
                    max_surge,
                    max_unavailable,
                };
                let slice = slice.with_sub_roles("a", &[("x", 3), ("y", 2)]);
                assert_eq!(plan(&slice).errors, [], "{slice:?}");
            }
        }
    }
}

#[test]
fn unsafe_drain_is_replaced_by_growth_of_the_roles_below_their_desired_replicas() {
    // Draining a broken group of `x` would remove the only ready group of `y`.
    let mut slice = running("1", 2, 3);
    for leaf in &mut slice.roles[0].leaves {
        leaf.limits = RoleLimits::DEFAULT;
    }
    slice.revision = "2".into();
    slice.children.extend(running("2", 0, 0).children);
    slice.roles.push(role("b", 0));
    slice.children.push(child("2", "b", 0, 0));
    let roles = vec!["a/x".to_owned(), "a/y".to_owned()];
    assert_eq!(plan(&slice).events, [SliceEvent::BootstrapSurge { roles }]);
}

#[test]
fn sub_role_whose_groups_are_all_ready_is_not_unschedulable() {
    // Only the group of `x` is unready.
    let mut slice = running("2", 1, 1);
    slice.child("2-a").has_unschedulable_pod = true;
    let rollout = planner_input(&slice).1.unwrap();
    let actual = Vec::from_iter(rollout.roles.iter().map(|role| role.is_unschedulable));
    assert_eq!(actual, [true, false]);
}

#[test]
fn safe_part_of_a_drain_proceeds_without_exceeding_max_surge() {
    // The new group of `y` replaces one old group. Draining `x` too would remove the other one.
    let mut slice = running("1", 2, 2);
    slice.revision = "2".into();
    slice.children.extend(running("2", 1, 0).children);
    let slice_plan = plan(&slice);
    assert_eq!(slice_plan.events, []);
    slice.apply(&slice_plan);
    let old = slice.child("1-a").valid_sub_role_state().unwrap();
    assert_eq!(old.plan, Counts::parse(r#"{"x":2,"y":1}"#).ok());
}

#[test]
fn unready_tail_is_split_among_the_sub_roles() {
    // Ordinals 0 and 1 belong to `x`, and ordinals 2 and 3 to `y`.
    for (unready, expected) in [([2, 3], [0, 2]), ([0, 2], [0, 0])] {
        let mut slice =
            slice("1", &[("a", 4)], Vec::new()).with_sub_roles("a", &[("x", 2), ("y", 2)]);
        converge_fully(&mut slice);
        let child = &mut slice.children[0];
        let state = child.sub_role_state.as_mut().unwrap().as_mut().unwrap();
        for (ordinal, group) in &mut state.groups {
            group.is_ready = !unready.contains(ordinal);
        }
        count_groups(child);
        slice.revision = "2".into();
        let rollout = planner_input(&slice).1.unwrap();
        let tails = Vec::from_iter(rollout.old[0].iter().map(|role| role.groups.unready_tail));
        assert_eq!(tails, expected, "unready {unready:?}");
    }
}

#[test]
fn old_revision_drains_with_its_recorded_sub_roles() {
    let with = |sub_role_sizes: &[(&str, u64)]| {
        let whole = slice("1", &[("a", 4), ("b", 1)], Vec::new());
        if sub_role_sizes.is_empty() {
            whole
        } else {
            whole.with_sub_roles("a", sub_role_sizes)
        }
    };
    let names =
        |child: &Child| Vec::from_iter(child.replicas_by_leaf().into_iter().map(|(key, _)| key));
    let (xy, xz) = ([("x", 2), ("y", 2)], [("x", 2), ("z", 2)]);
    for (before, after) in [(&xy[..], &xz[..]), (&xy, &[]), (&[], &xy)] {
        let mut slice = with(before);
        converge_fully(&mut slice);
        let recorded = names(slice.child("1-a"));
        slice.roles = with(after).roles;
        roll(&mut slice, |slice| {
            let matching = slice.children.iter().filter(|child| &*child.role == "a");
            assert!(
                matching.map(|child| child.replicas).sum::<u64>() >= 4,
                "{slice:?}"
            );
            let mut old = slice.children.iter().filter(|child| &*child.name == "1-a");
            assert!(old.all(|child| names(child) == recorded), "{slice:?}");
        });
    }
}

#[test]
fn nothing_is_drained_until_every_group_has_its_sub_role_label() {
    let mut slice = running("1", 2, 0);
    slice.revision = "2".into();
    slice.children.extend(running("2", 2, 0).children);
    let target = slice.child("2-a").sub_role_state.as_mut().unwrap();
    target
        .as_mut()
        .unwrap()
        .groups
        .get_mut(&0)
        .unwrap()
        .sub_role = None;
    slice.apply(&plan(&slice));
    let old = slice.child("1-a").valid_sub_role_state().unwrap();
    assert_eq!((old.replicas, &old.plan), (4, &None));
}

/// Builds a rollout to revision 2. `old` and `target` are the size and the unready groups of
/// [`running`], and `limits` is `(maxSurge, maxUnavailable)`.
fn rolling(old: (u64, u64), target: (u64, u64), limits: (u64, u64)) -> Slice {
    let mut slice = running("1", old.0, old.1);
    slice.roles = running("1", 2, 0).roles;
    for leaf in &mut slice.roles[0].leaves {
        (leaf.limits.max_surge, leaf.limits.max_unavailable) = limits;
    }
    slice.revision = "2".into();
    slice
        .children
        .extend(running("2", target.0, target.1).children);
    slice
}

#[test]
fn broken_groups_are_drained_if_no_sub_role_has_a_ready_group_to_lose() {
    let mut slice = rolling((1, 2), (0, 0), (0, 1));
    slice.apply(&plan(&slice));
    let old = slice.child("1-a").valid_sub_role_state().unwrap();
    assert_eq!(
        old.plan
            .as_ref()
            .or(old.current_counts.as_ref())
            .unwrap()
            .sum(),
        0
    );
}

#[test]
fn growth_within_max_surge_proceeds_while_the_drain_is_postponed() {
    let mut slice = rolling((2, 2), (0, 0), (1, 0));
    let slice_plan = plan(&slice);
    assert_eq!(slice_plan.events, []);
    slice.apply(&slice_plan);
    assert_eq!(slice.child("2-a").replicas, 2);
}

#[test]
fn postponed_drain_proceeds_only_if_the_group_above_max_surge_is_unschedulable() {
    for is_unschedulable in [true, false] {
        let mut slice = rolling((2, 3), (1, 2), (0, 1));
        slice.child("2-a").has_unschedulable_pod = is_unschedulable;
        let events = plan(&slice).events;
        let falls_back = matches!(events[..], [SliceEvent::AvailabilityFallback { .. }]);
        assert_eq!(falls_back, is_unschedulable, "{events:?}");
    }
}

#[test]
fn drain_is_not_postponed_if_the_target_can_neither_grow_nor_become_more_ready() {
    // The drain of `x` removes a ready group of `y`, which the spec no longer has.
    let slice = rolling((2, 2), (2, 0), (1, 0));
    let mut rollout = planner_input(&slice).1.unwrap();
    rollout.roles[1].desired = 0;
    let step = Step {
        kind: StepKind::Ordinary,
        active: Some(0),
        old: vec![1, 2],
        target: vec![2, 2],
    };
    let revisions = Revisions::new(&slice);
    let roles = plan_roles(&slice, &revisions);
    assert_eq!(
        protect_other_sub_roles(step.clone(), &rollout, &roles, &revisions),
        Some(step)
    );
}
