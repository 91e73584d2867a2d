//! The actions and events of one slice over successive reconciles.
//!
//! See `docs/design/disaggregatedset.md#terms` for *slice*, *child* and related terms.

mod sub_roles;

use super::*;
use crate::controllers::disaggregatedset::sub_roles::{Counts, LabeledGroup};
use crate::controllers::disaggregatedset::targets::{LeafKey, LeafTarget, RoleLimits};

fn role(name: &str, replicas: u64) -> RoleTarget {
    RoleTarget {
        role: name.into(),
        replicas,
        leaves: vec![LeafTarget {
            key: LeafKey::new(name, None),
            replicas,
            is_external: false,
            limits: RoleLimits {
                max_surge: 1,
                max_unavailable: 0,
            },
        }],
    }
}

fn ready_groups(count: u64) -> Readiness {
    Readiness {
        ready: count,
        committed: count,
        ..Readiness::default()
    }
}

/// Builds a ready child named `<revision>-<role>`, with `initial` as its `initial-replicas`
/// annotation (the *baseline*). The revision name is also its creation time: `1` is older than `2`.
fn child(revision: &str, role: &str, initial: u64, replicas: u64) -> Child {
    Child {
        name: format!("{revision}-{role}").into(),
        role: role.into(),
        revision: revision.into(),
        created: Some(Timestamp::from_second(revision.parse().unwrap()).unwrap()),
        is_terminating: false,
        replicas,
        initial: Some(initial),
        readiness: Some(ready_groups(replicas)),
        has_unschedulable_pod: false,
        sub_role_state: None,
    }
}

/// Builds the sub-role state of a new child, whose groups have no labels yet.
fn unlabeled(replicas: u64, initial: u64) -> SubRoleState {
    let group = LabeledGroup::healthy(None);
    SubRoleState {
        replicas,
        initial: Some(initial),
        is_observed: true,
        groups: (0..replicas)
            .map(|ordinal| (ordinal, group.clone()))
            .collect(),
        ..SubRoleState::default()
    }
}

fn slice(revision: &str, roles: &[(&str, u64)], children: Vec<Child>) -> Slice {
    Slice {
        policy: ScaleDownPolicy::Deferred,
        max_unavailable: Arc::default(),
        revision: revision.into(),
        roles: roles
            .iter()
            .map(|(name, desired)| role(name, *desired))
            .collect(),
        children,
    }
}

fn create(role: &str, replicas: u64, initial_replicas: u64) -> SliceAction {
    SliceAction::Create {
        role: role.into(),
        replicas,
        initial_replicas,
    }
}

fn delete(child: &str) -> SliceAction {
    let child = child.into();
    SliceAction::Delete { child }
}

fn baseline(child: &str, initial: u64) -> SliceAction {
    SliceAction::Update {
        child: child.into(),
        initial: Some(initial),
        replicas: None,
    }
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

fn blocked(reason: &str) -> SliceEvent {
    let reason = reason.to_owned();
    SliceEvent::DrainBlocked { reason }
}

impl Child {
    /// Applies a sub-role step to the child.
    fn sync_sub_roles(&mut self, step: &SyncStep) {
        let state = self.sub_role_state.as_mut().unwrap().as_mut().unwrap();
        state.apply(step);
        self.replicas = state.replicas;
        self.initial = state.initial;
    }
}

impl Slice {
    /// Gives a role these sub-roles and replicas.
    fn with_sub_roles(mut self, name: &str, sub_role_sizes: &[(&str, u64)]) -> Self {
        let role = self.roles.iter_mut().find(|role| &*role.role == name);
        let role = role.unwrap();
        let whole = role.leaves.remove(0);
        role.leaves = sub_role_sizes
            .iter()
            .map(|(sub_role, replicas)| LeafTarget {
                key: LeafKey::new(name, Some(*sub_role)),
                replicas: *replicas,
                ..whole.clone()
            })
            .collect();
        self
    }

    fn child(&mut self, name: &str) -> &mut Child {
        let mut children = self.children.iter_mut();
        children.find(|child| &*child.name == name).unwrap()
    }

    /// Reconciles until no requeue is needed, and returns the plans.
    fn run(&mut self) -> Vec<SlicePlan> {
        let mut plans: Vec<SlicePlan> = Vec::new();
        while plans.last().is_none_or(|last| last.needs_requeue) {
            let next = plan(self);
            self.apply(&next);
            plans.push(next);
        }
        plans
    }

    /// Applies the actions. New groups are ready immediately.
    fn apply(&mut self, slice_plan: &SlicePlan) {
        for action in &slice_plan.actions {
            match action {
                SliceAction::Create {
                    role,
                    replicas,
                    initial_replicas,
                } => {
                    let mut created = child(&self.revision, role, *initial_replicas, *replicas);
                    let mut roles = self.roles.iter().filter(|target| target.role == *role);
                    if roles.any(|target| !target.counts().is_empty()) {
                        created.sub_role_state = Some(Ok(unlabeled(*replicas, *initial_replicas)));
                    }
                    self.children.push(created);
                }
                SliceAction::Update {
                    child,
                    initial,
                    replicas,
                } => {
                    let child = self.child(child);
                    child.initial = initial.or(child.initial);
                    if let Some(scale) = replicas {
                        assert_eq!(child.replicas, scale.from);
                        child.replicas = scale.to;
                        child.readiness = Some(ready_groups(scale.to));
                    }
                }
                SliceAction::SyncSubRoles { child, step, .. } => {
                    self.child(child).sync_sub_roles(step)
                }
                SliceAction::Delete { child } => self.children.retain(|found| found.name != *child),
            }
        }
    }
}

#[test]
fn creates_missing_children_at_full_size() {
    let slice_plan = plan(&slice("1", &[("a", 2), ("b", 0)], Vec::new()));
    assert_eq!(slice_plan.actions, [create("a", 2, 2), create("b", 0, 0)]);
    assert_eq!(slice_plan.on_error, OnError::Continue);
    assert_eq!(slice_plan.events, []);
    assert!(!slice_plan.needs_requeue);
}

#[test]
fn baseline_and_replicas_change_in_one_write() {
    let update = |initial, replicas: Option<(u64, u64)>| SliceAction::Update {
        child: "1-a".into(),
        initial,
        replicas: replicas.map(|(from, to)| Scale {
            from,
            to,
            emits_event: false,
        }),
    };
    for (initial, replicas, expected) in [
        (Some(4), 4, vec![]),
        (None, 4, vec![update(Some(4), None)]),
        (Some(3), 4, vec![update(Some(4), None)]),
        (Some(4), 6, vec![update(None, Some((6, 4)))]),
        (Some(1), 1, vec![update(Some(4), Some((1, 4)))]),
    ] {
        let found = Child {
            initial,
            ..child("1", "a", 0, replicas)
        };
        let slice_plan = plan(&slice("1", &[("a", 4)], vec![found]));
        assert_eq!(slice_plan.actions, expected, "{initial:?} {replicas}");
    }
}

#[test]
fn terminating_child_is_recreated_after_its_deletion() {
    let terminating = Child {
        is_terminating: true,
        ..child("1", "a", 4, 4)
    };
    let mut slice = slice("1", &[("a", 4)], vec![terminating]);
    let slice_plan = plan(&slice);
    assert_eq!(slice_plan.actions, []);
    assert!(slice_plan.needs_requeue);
    slice.children.clear();
    assert_eq!(plan(&slice).actions, [create("a", 4, 4)]);
}

#[test]
fn newest_duplicate_child_is_used() {
    let duplicate = |name: &str, created: i64| Child {
        name: name.into(),
        created: Some(Timestamp::from_second(created).unwrap()),
        ..child("1", "a", 1, 1)
    };
    for (children, expected) in [
        (vec![duplicate("x", 8), duplicate("y", 7)], "x"),
        (vec![duplicate("x", 7), duplicate("y", 7)], "y"),
    ] {
        let slice_plan = plan(&slice("1", &[("a", 2)], children));
        let names: Vec<&str> = slice_plan.actions.iter().filter_map(updated).collect();
        assert_eq!(names, [expected]);
    }
}

fn updated(action: &SliceAction) -> Option<&str> {
    match action {
        SliceAction::Update { child, .. } => Some(child),
        _ => None,
    }
}

#[test]
fn rollout_creates_scales_and_deletes_children() {
    let old = vec![child("1", "a", 1, 1), child("1", "b", 2, 2)];
    let mut slice = slice("2", &[("a", 1), ("b", 2)], old);
    let plans = slice.run().into_iter();
    let rows: Vec<_> = plans.map(|plan| (plan.actions, plan.events)).collect();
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
    assert_eq!(plan(&slice).actions, []);
}

#[test]
fn missing_baseline_is_repaired_with_an_event() {
    let unset = Child {
        initial: None,
        ..child("1", "a", 0, 3)
    };
    let target = child("2", "a", 3, 1);
    let slice_plan = plan(&slice("2", &[("a", 3)], vec![unset, target]));
    let repaired = scale_with_baseline("1-a", 3, 2, Some(3));
    assert_eq!(slice_plan.actions, [repaired]);
    let missing = SliceEvent::InitialReplicasMissing {
        child: "1-a".into(),
        replicas: 3,
    };
    assert_eq!(slice_plan.events, [missing]);
}

#[test]
fn nothing_is_scaled_until_all_target_children_exist() {
    let children = vec![
        child("1", "a", 2, 2),
        child("1", "b", 2, 2),
        child("2", "a", 2, 0),
    ];
    let slice_plan = plan(&slice("2", &[("a", 2), ("b", 2)], children));
    assert_eq!(slice_plan.actions, [create("b", 0, 2)]);
    assert_eq!(slice_plan.on_error, OnError::Continue);
    assert_eq!(slice_plan.events, []);
    assert!(slice_plan.needs_requeue);
}

#[test]
fn target_baseline_follows_the_desired_replicas() {
    let children = vec![child("1", "a", 4, 4), child("2", "a", 4, 1)];
    let slice_plan = plan(&slice("2", &[("a", 5)], children));
    let grown = scale_with_baseline("2-a", 1, 2, Some(5));
    assert_eq!(slice_plan.actions, [grown]);
    let children = vec![child("1", "a", 4, 4), child("2", "a", 4, 1)];
    let slice_plan = plan(&slice("2", &[("a", 3)], children));
    assert_eq!(slice_plan.actions, [baseline("2-a", 3), scale("1-a", 4, 2)]);
}

#[test]
fn external_role_does_not_shrink_while_old_groups_exist() {
    let children = |old| {
        vec![
            child("1", "a", 4, old),
            child("2", "a", 3, 3),
            child("1", "b", 4, 1),
            child("2", "b", 4, 4),
        ]
    };
    for (old, is_external, expected) in [(1, true, None), (1, false, Some(1)), (0, true, Some(1))] {
        let mut slice = slice("2", &[("a", 1), ("b", 4)], children(old));
        slice.roles[0].leaves[0].is_external = is_external;
        let slice_plan = plan(&slice);
        let written = slice_plan.actions.iter().find_map(|action| match action {
            SliceAction::Update { child, initial, .. } if &**child == "2-a" => *initial,
            _ => None,
        });
        assert_eq!(written, expected, "old {old}, external {is_external}");
    }
}

#[test]
fn unknown_readiness_blocks_the_rollout() {
    let pending = |name: &str| {
        let children = vec![child("1", "a", 2, 2), child("2", "a", 2, 1)];
        let mut slice = slice("2", &[("a", 2)], children);
        slice.child(name).readiness = None;
        slice
    };
    for name in ["1-a", "2-a"] {
        let slice_plan = plan(&pending(name));
        assert_eq!(slice_plan.actions, [], "{name}");
        let reason = "waiting until the readiness of all groups is known";
        assert_eq!(slice_plan.events, [blocked(reason)]);
        assert!(slice_plan.needs_requeue);
    }
}

#[test]
fn revisions_of_the_same_age_drain_in_name_order() {
    let mut children = vec![
        child("1", "a", 2, 1),
        child("2", "a", 2, 1),
        child("3", "a", 2, 1),
    ];
    children[1].created = children[0].created;
    let slice_plan = plan(&slice("3", &[("a", 2)], children));
    assert_eq!(slice_plan.actions, [scale("1-a", 1, 0)]);
}

#[test]
fn blocked_rollout_names_the_unready_roles() {
    let children = vec![
        child("1", "a", 8, 8),
        child("1", "b", 4, 4),
        child("2", "a", 8, 1),
        child("2", "b", 4, 1),
    ];
    let mut slice = slice("2", &[("a", 8), ("b", 4)], children);
    for name in ["2-a", "2-b"] {
        slice.child(name).readiness = Some(Readiness::default());
    }
    let slice_plan = plan(&slice);
    assert_eq!(slice_plan.actions, []);
    assert_eq!(slice_plan.events, [blocked("a: 0/1, b: 0/1")]);
    assert!(slice_plan.needs_requeue);
}

#[test]
fn role_below_its_floor_drains_only_its_unready_tail_and_only_in_a_rollback() {
    for (old, unready_tail, expected) in [
        ("1", 1, vec![]),
        // Created in the same second as the target.
        ("02", 1, vec![]),
        ("3", 0, vec![]),
        ("3", 1, vec![scale("3-a", 4, 3)]),
    ] {
        let children = vec![child(old, "a", 4, 4), child("2", "a", 4, 1)];
        let mut slice = slice("2", &[("a", 4)], children);
        slice.child(&format!("{old}-a")).readiness = Some(Readiness {
            unready: 2,
            unready_tail,
            ..ready_groups(2)
        });
        slice.child("2-a").readiness = Some(Readiness::default());
        slice.child("2-a").has_unschedulable_pod = true;
        assert_eq!(plan(&slice).actions, expected, "{old}: {unready_tail}");
    }
}

#[test]
fn exceeding_a_limit_emits_an_event() {
    let roles = [("a", 2), ("b", 5)];
    let children = vec![
        child("1", "a", 2, 2),
        child("1", "b", 5, 4),
        child("2", "a", 2, 0),
        child("2", "b", 5, 1),
    ];
    let mut bootstrap = slice("2", &roles, children);
    for role in &mut bootstrap.roles {
        role.leaves[0].limits = RoleLimits::DEFAULT;
    }
    bootstrap.child("1-a").readiness = Some(Readiness {
        unready: 1,
        ..ready_groups(1)
    });
    let slice_plan = plan(&bootstrap);
    let roles = vec!["a".to_owned()];
    assert_eq!(slice_plan.actions, [scale("2-a", 0, 1)]);
    assert_eq!(slice_plan.events, [SliceEvent::BootstrapSurge { roles }]);

    let children = vec![
        child("1", "a", 3, 3),
        child("1", "b", 5, 4),
        child("2", "a", 3, 2),
        child("2", "b", 5, 3),
    ];
    let mut fallback = slice("2", &[("a", 3), ("b", 5)], children);
    fallback.roles[1].leaves[0].limits = RoleLimits::DEFAULT;
    fallback.child("2-a").readiness = Some(Readiness::default());
    fallback.child("2-b").readiness = Some(ready_groups(2));
    assert_eq!(plan(&fallback).actions, []);
    fallback.child("2-a").has_unschedulable_pod = true;
    let slice_plan = plan(&fallback);
    let fallback_event = SliceEvent::AvailabilityFallback {
        revision: "1".into(),
        roles: vec!["a".to_owned(), "b".to_owned()],
    };
    assert_eq!(slice_plan.actions, [scale("1-a", 3, 2), scale("1-b", 4, 3)]);
    assert_eq!(slice_plan.events, [fallback_event]);
}

#[test]
fn rollback_reuses_existing_children() {
    let children = vec![child("1", "a", 4, 3), child("2", "a", 4, 2)];
    let slice_plan = plan(&slice("1", &[("a", 4)], children));
    assert_eq!(slice_plan.actions, [scale("2-a", 2, 1)]);
}

#[test]
fn rollout_waits_for_a_terminating_target_child() {
    let children = vec![child("1", "a", 2, 2), child("2", "a", 2, 1)];
    let mut slice = slice("2", &[("a", 2)], children);
    slice.child("2-a").is_terminating = true;
    let slice_plan = plan(&slice);
    assert_eq!((slice_plan.actions, slice_plan.events), (vec![], vec![]));
    assert!(slice_plan.needs_requeue);
    slice.children.pop();
    let slice_plan = plan(&slice);
    assert_eq!(slice_plan.actions, [create("a", 0, 2)]);
}

#[test]
fn terminating_old_children_are_ignored() {
    let children = vec![child("1", "a", 2, 0), child("2", "a", 2, 2)];
    let mut slice = slice("2", &[("a", 2)], children);
    slice.child("1-a").is_terminating = true;
    let slice_plan = plan(&slice);
    assert_eq!(slice_plan.actions, []);
    assert!(!slice_plan.needs_requeue);
}

#[test]
fn newest_drained_revision_remains_until_completion() {
    let children = |newest, target| {
        vec![
            child("1", "a", 2, 0),
            child("2", "a", 2, 0),
            child("3", "a", 2, newest),
            child("4", "a", 2, target),
        ]
    };
    for (newest, target, is_ready, deleted) in [
        (1, 1, true, vec!["2-a", "1-a"]),
        (0, 2, false, vec!["2-a", "1-a"]),
        (0, 2, true, vec!["3-a", "2-a", "1-a"]),
    ] {
        let mut slice = slice("4", &[("a", 2)], children(newest, target));
        if !is_ready {
            slice.child("4-a").readiness = Some(Readiness::default());
        }
        let slice_plan = plan(&slice);
        let removed = slice_plan
            .actions
            .into_iter()
            .filter_map(|action| match action {
                SliceAction::Delete { child } => Some(child.to_string()),
                _ => None,
            });
        assert_eq!(
            removed.collect::<Vec<_>>(),
            deleted,
            "{newest} {target} {is_ready}"
        );
    }
}

#[test]
fn second_update_drains_and_deletes_revisions_in_order() {
    let children = vec![
        child("1", "a", 4, 3),
        child("1", "b", 4, 3),
        child("2", "a", 4, 2),
        child("2", "b", 4, 2),
    ];
    let mut slice = slice("3", &[("a", 4), ("b", 4)], children);
    let reconciles: Vec<_> = slice.run().into_iter().map(|plan| plan.actions).collect();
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

fn labels(child: &Child) -> String {
    child.valid_sub_role_state().unwrap().labels()
}

/// Reconciles until nothing changes, and returns the events other than `DrainBlocked`.
fn converge_fully(slice: &mut Slice) -> Vec<SliceEvent> {
    let mut events = Vec::new();
    for _ in 0..60 {
        let slice_plan = plan(slice);
        slice.apply(&slice_plan);
        assert_eq!(slice_plan.errors, []);
        let emitted = slice_plan.events.into_iter();
        events.extend(emitted.filter(|event| !matches!(event, SliceEvent::DrainBlocked { .. })));
        if slice_plan.actions.is_empty() && !slice_plan.needs_requeue {
            return events;
        }
    }
    panic!("does not converge: {slice:?}");
}

#[test]
fn labels_follow_the_sub_role_counts() {
    let sub_role_sizes = [("x", 2), ("y", 1)];
    let mut slice = slice("1", &[("a", 3)], Vec::new()).with_sub_roles("a", &sub_role_sizes);
    assert_eq!(converge_fully(&mut slice), []);
    assert_eq!(labels(&slice.children[0]), "x x y");
    slice.roles[0].leaves[0].replicas = 1;
    slice.roles[0].replicas = 2;
    assert_eq!(converge_fully(&mut slice), []);
    let child = &slice.children[0];
    assert_eq!(
        (child.replicas, child.initial, labels(child)),
        (2, Some(2), "x y".to_owned())
    );
}

#[test]
fn sub_roles_roll_out_like_roles() {
    let sub_role_sizes = [("x", 2), ("y", 2)];
    let roles = [("a", 4), ("b", 2)];
    let mut slice = slice("1", &roles, Vec::new()).with_sub_roles("a", &sub_role_sizes);
    converge_fully(&mut slice);
    slice.revision = "2".into();
    assert_eq!(
        converge_fully(&mut slice),
        [SliceEvent::Started, SliceEvent::Completed]
    );
    let names: Vec<&str> = slice.children.iter().map(|child| &*child.name).collect();
    assert_eq!(names, ["2-a", "2-b"]);
    assert_eq!(slice.children[0].replicas, 4);
    let mut sorted: Vec<String> = labels(&slice.children[0])
        .split(' ')
        .map(Into::into)
        .collect();
    sorted.sort();
    assert_eq!(sorted, ["x", "x", "y", "y"]);
}

#[test]
fn sub_roles_are_removed_before_scaling() {
    let mut slice = slice("1", &[("a", 3)], Vec::new()).with_sub_roles("a", &[("x", 2), ("y", 1)]);
    converge_fully(&mut slice);
    slice.roles = vec![role("a", 5)];
    let slice_plan = plan(&slice);
    let [SliceAction::SyncSubRoles { step, .. }] = slice_plan.actions.as_slice() else {
        panic!("{slice_plan:?}");
    };
    let write = step.write.as_ref().unwrap();
    assert_eq!(
        (write.replicas, write.plan.clone()),
        (3, Some(Counts::removal_plan(3)))
    );
    assert!(slice_plan.needs_requeue);
    converge_fully(&mut slice);
    let child = &slice.children[0];
    assert_eq!((child.replicas, child.initial), (5, Some(5)));
}

#[test]
fn old_child_without_sub_roles_drains_as_one_role() {
    let old = || vec![child("1", "a", 3, 3), child("1", "b", 2, 2)];
    let split = slice("2", &[("a", 3), ("b", 2)], old()).with_sub_roles("a", &[("x", 2), ("y", 1)]);
    let removed = slice("2", &[("b", 2)], old());
    for (mut slice, expected) in [(split, vec!["2-a", "2-b"]), (removed, vec!["2-b"])] {
        let events = converge_fully(&mut slice);
        assert_eq!(events, [SliceEvent::Started, SliceEvent::Completed]);
        let mut names: Vec<&str> = slice.children.iter().map(|child| &*child.name).collect();
        names.sort();
        assert_eq!(names, expected);
    }
}

#[test]
fn invalid_sub_role_counts_block_changes_to_the_child() {
    let mut slice = slice("1", &[("a", 3)], Vec::new()).with_sub_roles("a", &[("x", 3)]);
    converge_fully(&mut slice);
    slice.children[0].sub_role_state = Some(Err(CountsError::Malformed));
    slice.roles[0].replicas = 5;
    let slice_plan = plan(&slice);
    let error = SliceError::Counts {
        child: "1-a".into(),
        error: CountsError::Malformed,
    };
    assert_eq!(
        (slice_plan.actions, slice_plan.errors),
        (vec![], vec![error])
    );
}

#[test]
fn creates_children_only_if_one_is_missing() {
    for (children, expected) in [(vec![], true), (vec![child("1", "a", 2, 2)], false)] {
        let slice_plan = plan(&slice("1", &[("a", 2)], children));
        assert_eq!(slice_plan.creates_children(), expected);
    }
}

#[test]
fn surge_is_added_to_the_size_before_the_rollout() {
    let children = vec![child("1", "a", 4, 3), child("2", "a", 2, 1)];
    let actions = plan(&slice("2", &[("a", 2)], children)).actions;
    assert_eq!(actions, [scale("1-a", 3, 1), scale("2-a", 1, 2)]);
}

#[test]
fn unknown_readiness_blocks_sub_role_changes() {
    let mut slice = slice("1", &[("a", 3)], Vec::new()).with_sub_roles("a", &[("x", 2), ("y", 1)]);
    converge_fully(&mut slice);
    slice.child("1-a").readiness = None;
    slice.roles[0].leaves[0].replicas = 5;
    let slice_plan = plan(&slice);
    assert_eq!(slice_plan.actions, []);
    assert!(slice_plan.needs_requeue);
}

#[test]
fn terminating_old_child_is_not_deleted_again() {
    let children = vec![
        child("1", "a", 2, 0),
        child("2", "a", 2, 0),
        child("3", "a", 2, 2),
    ];
    let mut slice = slice("3", &[("a", 2)], children);
    slice.child("1-a").is_terminating = true;
    assert_eq!(plan(&slice).actions, [delete("2-a")]);
}

#[test]
fn target_without_children_is_not_a_rollback() {
    let slice = slice("2", &[("a", 2)], vec![child("1", "a", 2, 2)]);
    assert!(!planner_input(&slice).1.unwrap().is_rollback);
}

#[test]
fn spec_without_roles_reports_no_start_of_a_rollout() {
    let slice = slice("2", &[], vec![child("1", "a", 2, 2)]);
    assert!(!plan(&slice).events.contains(&SliceEvent::Started));
}
