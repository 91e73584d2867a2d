//! The actions and events of one slice over successive reconciles.

mod sub_roles;

use super::*;
use crate::controllers::disaggregatedset::sub_roles::{Counts, RoutedGroup};
use crate::controllers::disaggregatedset::targets::{Budget, LeafKey, LeafTarget};

fn role(name: &str, replicas: u64) -> RoleTarget {
    let role: Arc<str> = name.into();
    RoleTarget {
        role: role.clone(),
        replicas,
        leaves: vec![LeafTarget {
            key: LeafKey {
                role,
                sub_role: None,
            },
            replicas,
            is_external: false,
            budget: Budget {
                surge: 1,
                unavailable: 0,
            },
        }],
    }
}

/// Builds a ready child. The revision name is also its creation time: `1` is older than `2`.
fn child(revision: &str, role: &str, initial: u64, spec: u64) -> Child {
    Child {
        name: format!("{revision}-{role}").into(),
        role: role.into(),
        revision: revision.into(),
        created: Some(Timestamp::from_second(revision.parse().unwrap()).unwrap()),
        is_terminating: false,
        spec,
        initial: Some(initial),
        ready: Some(Ready {
            raw: spec,
            committed: spec,
            ..Ready::default()
        }),
        has_unschedulable_pod: false,
        routing: None,
    }
}

/// Builds the sub-role state of a new child, whose groups have no labels yet.
fn undivided(spec: u64, initial: u64) -> Routing {
    let group = RoutedGroup::healthy(None);
    Routing {
        spec,
        initial: Some(initial),
        is_observed: true,
        groups: (0..spec).map(|ordinal| (ordinal, group.clone())).collect(),
        ..Routing::default()
    }
}

fn slice(revision: &str, roles: &[(&str, u64)], children: Vec<Child>) -> Slice {
    Slice {
        policy: ScaleDownPolicy::Deferred,
        max_unavailable: Arc::default(),
        revision: revision.into(),
        roles: roles
            .iter()
            .map(|(name, wanted)| role(name, *wanted))
            .collect(),
        children,
    }
}

fn create(role: &str, starting: u64, intended: u64) -> Act {
    Act::Create {
        role: role.into(),
        starting,
        intended,
    }
}

fn delete(child: &str) -> Act {
    let child = child.into();
    Act::Delete { child }
}

fn baseline(child: &str, initial: u64) -> Act {
    Act::Update {
        child: child.into(),
        initial: Some(initial),
        replicas: None,
    }
}

fn scale(child: &str, from: u64, to: u64) -> Act {
    Act::Update {
        child: child.into(),
        initial: None,
        replicas: Some(Scale {
            from,
            to,
            is_told: true,
        }),
    }
}

fn blocked(reason: &str) -> Event {
    let reason = reason.to_owned();
    Event::DrainBlocked { reason }
}

impl Child {
    /// Applies a sub-role step to the child.
    fn route(&mut self, step: &Move) {
        let routing = self.routing.as_mut().unwrap().as_mut().unwrap();
        routing.perform(step);
        self.spec = routing.spec;
        self.initial = routing.initial;
    }
}

impl Slice {
    /// Gives a role these sub-roles and replicas.
    fn divided(mut self, name: &str, shares: &[(&str, u64)]) -> Self {
        let role = self.roles.iter_mut().find(|role| &*role.role == name);
        let role = role.unwrap();
        let whole = role.leaves.remove(0);
        role.leaves = shares
            .iter()
            .map(|(share, replicas)| LeafTarget {
                key: LeafKey {
                    role: whole.key.role.clone(),
                    sub_role: Some((*share).into()),
                },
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

    /// Applies the actions. New groups are ready immediately.
    fn perform(&mut self, pass: &Pass) {
        for act in &pass.acts {
            match act {
                Act::Create {
                    role,
                    starting,
                    intended,
                } => {
                    let mut made = child(&self.revision, role, *intended, *starting);
                    let mut roles = self.roles.iter().filter(|of| of.role == *role);
                    if roles.any(|of| !of.counts().is_empty()) {
                        made.routing = Some(Ok(undivided(*starting, *intended)));
                    }
                    self.children.push(made);
                }
                Act::Update {
                    child,
                    initial,
                    replicas,
                } => {
                    let child = self.child(child);
                    child.initial = initial.or(child.initial);
                    if let Some(scale) = replicas {
                        assert_eq!(child.spec, scale.from);
                        child.spec = scale.to;
                        child.ready = Some(Ready {
                            raw: scale.to,
                            committed: scale.to,
                            ..Ready::default()
                        });
                    }
                }
                Act::Route { child, step, .. } => self.child(child).route(step),
                Act::Delete { child } => self.children.retain(|found| found.name != *child),
            }
        }
    }
}

#[test]
fn creates_missing_children_at_full_size() {
    let asked = pass(&slice("1", &[("a", 2), ("b", 0)], Vec::new()));
    assert_eq!(asked.acts, [create("a", 2, 2), create("b", 0, 0)]);
    assert_eq!(asked.on_failure, Rest::GoesOn);
    assert_eq!(asked.events, []);
    assert!(!asked.is_unfinished);
}

#[test]
fn baseline_and_replicas_change_in_one_write() {
    let update = |initial, replicas: Option<(u64, u64)>| Act::Update {
        child: "1-a".into(),
        initial,
        replicas: replicas.map(|(from, to)| Scale {
            from,
            to,
            is_told: false,
        }),
    };
    for (initial, spec, expected) in [
        (Some(4), 4, vec![]),
        (None, 4, vec![update(Some(4), None)]),
        (Some(3), 4, vec![update(Some(4), None)]),
        (Some(4), 6, vec![update(None, Some((6, 4)))]),
        (Some(1), 1, vec![update(Some(4), Some((1, 4)))]),
    ] {
        let found = Child {
            initial,
            ..child("1", "a", 0, spec)
        };
        let asked = pass(&slice("1", &[("a", 4)], vec![found]));
        assert_eq!(asked.acts, expected, "{initial:?} {spec}");
    }
}

#[test]
fn terminating_child_is_recreated_after_its_deletion() {
    let going = Child {
        is_terminating: true,
        ..child("1", "a", 4, 4)
    };
    let mut slice = slice("1", &[("a", 4)], vec![going]);
    let asked = pass(&slice);
    assert_eq!((asked.acts, asked.is_unfinished), (vec![], true));
    slice.children.clear();
    assert_eq!(pass(&slice).acts, [create("a", 4, 4)]);
}

#[test]
fn newest_duplicate_child_is_used() {
    let double = |name: &str, created: i64| Child {
        name: name.into(),
        created: Some(Timestamp::from_second(created).unwrap()),
        ..child("1", "a", 1, 1)
    };
    for (children, expected) in [
        (vec![double("x", 8), double("y", 7)], "x"),
        (vec![double("x", 7), double("y", 7)], "y"),
    ] {
        let asked = pass(&slice("1", &[("a", 2)], children));
        let names: Vec<&str> = asked.acts.iter().filter_map(updated).collect();
        assert_eq!(names, [expected]);
    }
}

fn updated(act: &Act) -> Option<&str> {
    match act {
        Act::Update { child, .. } => Some(child),
        Act::Create { .. } | Act::Delete { .. } | Act::Route { .. } => None,
    }
}

#[test]
fn rollout_creates_scales_and_deletes_children() {
    let old = vec![child("1", "a", 1, 1), child("1", "b", 2, 2)];
    let mut slice = slice("2", &[("a", 1), ("b", 2)], old);
    let mut rows = Vec::new();
    loop {
        let asked = pass(&slice);
        slice.perform(&asked);
        rows.push((asked.acts, asked.events));
        if !asked.is_unfinished {
            break;
        }
    }
    let expected = [
        (
            vec![create("a", 0, 1), create("b", 0, 2)],
            vec![Event::Started],
        ),
        (vec![scale("2-a", 0, 1), scale("2-b", 0, 1)], vec![]),
        (vec![scale("1-b", 2, 1)], vec![]),
        (vec![scale("2-b", 1, 2)], vec![]),
        (vec![scale("1-a", 1, 0), scale("1-b", 1, 0)], vec![]),
        (vec![delete("1-a"), delete("1-b")], vec![Event::Completed]),
    ];
    assert_eq!(rows, expected);
    assert_eq!(pass(&slice).acts, []);
}

#[test]
fn missing_baseline_is_repaired_with_an_event() {
    let unset = Child {
        initial: None,
        ..child("1", "a", 0, 3)
    };
    let target = child("2", "a", 3, 1);
    let asked = pass(&slice("2", &[("a", 3)], vec![unset, target]));
    let repaired = Act::Update {
        child: "1-a".into(),
        initial: Some(3),
        replicas: Some(Scale {
            from: 3,
            to: 2,
            is_told: true,
        }),
    };
    assert_eq!(asked.acts, [repaired]);
    let missing = Event::InitialReplicasMissing {
        child: "1-a".into(),
        replicas: 3,
    };
    assert_eq!(asked.events, [missing]);
}

#[test]
fn nothing_is_scaled_until_all_target_children_exist() {
    let children = vec![
        child("1", "a", 2, 2),
        child("1", "b", 2, 2),
        child("2", "a", 2, 0),
    ];
    let asked = pass(&slice("2", &[("a", 2), ("b", 2)], children));
    assert_eq!(asked.acts, [create("b", 0, 2)]);
    assert_eq!(asked.on_failure, Rest::GoesOn);
    assert_eq!(asked.events, []);
    assert!(asked.is_unfinished);
}

#[test]
fn target_baseline_follows_the_desired_replicas() {
    let children = vec![child("1", "a", 4, 4), child("2", "a", 4, 1)];
    let asked = pass(&slice("2", &[("a", 5)], children));
    let grown = Act::Update {
        child: "2-a".into(),
        initial: Some(5),
        replicas: Some(Scale {
            from: 1,
            to: 2,
            is_told: true,
        }),
    };
    assert_eq!(asked.acts, [grown]);
    let children = vec![child("1", "a", 4, 4), child("2", "a", 4, 1)];
    let asked = pass(&slice("2", &[("a", 3)], children));
    assert_eq!(asked.acts, [baseline("2-a", 3), scale("1-a", 4, 2)]);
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
        let asked = pass(&slice);
        let written = asked.acts.iter().find_map(|act| match act {
            Act::Update { child, initial, .. } if &**child == "2-a" => *initial,
            Act::Update { .. } | Act::Create { .. } | Act::Delete { .. } | Act::Route { .. } => {
                None
            }
        });
        assert_eq!(written, expected, "old {old}, external {is_external}");
    }
}

#[test]
fn unknown_readiness_blocks_the_rollout() {
    let pending = |name: &str| {
        let children = vec![child("1", "a", 2, 2), child("2", "a", 2, 1)];
        let mut slice = slice("2", &[("a", 2)], children);
        slice.child(name).ready = None;
        slice
    };
    for name in ["1-a", "2-a"] {
        let asked = pass(&pending(name));
        assert_eq!(asked.acts, [], "{name}");
        assert_eq!(asked.events, [blocked("waiting for observation")]);
        assert!(asked.is_unfinished);
    }
}

#[test]
fn smaller_revision_name_drains_first_on_equal_times() {
    let mut children = vec![
        child("1", "a", 2, 1),
        child("2", "a", 2, 1),
        child("3", "a", 2, 1),
    ];
    children[1].created = children[0].created;
    let asked = pass(&slice("3", &[("a", 2)], children));
    assert_eq!(asked.acts, [scale("1-a", 1, 0)]);
}

#[test]
fn blocked_rollout_names_the_unready_roles() {
    let mut slice = slice(
        "2",
        &[("a", 8), ("b", 4)],
        vec![
            child("1", "a", 8, 8),
            child("1", "b", 4, 4),
            child("2", "a", 8, 1),
            child("2", "b", 4, 1),
        ],
    );
    for name in ["2-a", "2-b"] {
        slice.child(name).ready = Some(Ready::default());
    }
    let asked = pass(&slice);
    assert_eq!(asked.acts, []);
    assert_eq!(asked.events, [blocked("a: 0/1, b: 0/1")]);
    assert!(asked.is_unfinished);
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
        role.leaves[0].budget = Budget {
            surge: 0,
            unavailable: 1,
        };
    }
    bootstrap.child("1-a").ready = Some(Ready {
        raw: 1,
        committed: 1,
        unready: 1,
        ..Ready::default()
    });
    let asked = pass(&bootstrap);
    let roles = vec!["a".to_owned()];
    assert_eq!(asked.acts, [scale("2-a", 0, 1)]);
    assert_eq!(asked.events, [Event::BootstrapSurge { roles }]);

    let children = vec![
        child("1", "a", 3, 3),
        child("1", "b", 5, 4),
        child("2", "a", 3, 2),
        child("2", "b", 5, 3),
    ];
    let mut fallback = slice("2", &[("a", 3), ("b", 5)], children);
    fallback.roles[1].leaves[0].budget = Budget {
        surge: 0,
        unavailable: 1,
    };
    fallback.child("2-a").ready = Some(Ready::default());
    fallback.child("2-b").ready = Some(Ready {
        raw: 2,
        committed: 2,
        ..Ready::default()
    });
    assert_eq!(pass(&fallback).acts, []);
    fallback.child("2-a").has_unschedulable_pod = true;
    let asked = pass(&fallback);
    let released = Event::AvailabilityFallback {
        revision: "1".into(),
        roles: vec!["a".to_owned(), "b".to_owned()],
    };
    assert_eq!(asked.acts, [scale("1-a", 3, 2), scale("1-b", 4, 3)]);
    assert_eq!(asked.events, [released]);
}

#[test]
fn rollback_reuses_existing_children() {
    let children = vec![child("1", "a", 4, 3), child("2", "a", 4, 2)];
    let asked = pass(&slice("1", &[("a", 4)], children));
    assert_eq!(asked.acts, [scale("2-a", 2, 1)]);
}

#[test]
fn rollout_waits_for_a_terminating_target_child() {
    let mut slice = slice(
        "2",
        &[("a", 2)],
        vec![child("1", "a", 2, 2), child("2", "a", 2, 1)],
    );
    slice.child("2-a").is_terminating = true;
    let asked = pass(&slice);
    assert_eq!((asked.acts, asked.events), (vec![], vec![]));
    assert!(asked.is_unfinished);
    slice.children.pop();
    let asked = pass(&slice);
    assert_eq!(asked.acts, [create("a", 0, 2)]);
}

#[test]
fn terminating_old_children_are_ignored() {
    let mut slice = slice(
        "2",
        &[("a", 2)],
        vec![child("1", "a", 2, 0), child("2", "a", 2, 2)],
    );
    slice.child("1-a").is_terminating = true;
    let asked = pass(&slice);
    assert_eq!((asked.acts, asked.is_unfinished), (vec![], false));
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
            slice.child("4-a").ready = Some(Ready::default());
        }
        let asked = pass(&slice);
        let gone = asked.acts.into_iter().filter_map(|act| match act {
            Act::Delete { child } => Some(child.to_string()),
            Act::Create { .. } | Act::Update { .. } | Act::Route { .. } => None,
        });
        assert_eq!(
            gone.collect::<Vec<_>>(),
            deleted,
            "{newest} {target} {is_ready}"
        );
    }
}

#[test]
fn second_update_drains_and_deletes_revisions_in_order() {
    let mut slice = slice(
        "3",
        &[("a", 4), ("b", 4)],
        vec![
            child("1", "a", 4, 3),
            child("1", "b", 4, 3),
            child("2", "a", 4, 2),
            child("2", "b", 4, 2),
        ],
    );
    let mut passes = Vec::new();
    loop {
        let asked = pass(&slice);
        slice.perform(&asked);
        passes.push(asked.acts);
        if !asked.is_unfinished {
            break;
        }
    }
    let pair = |revision: &str, from, to| {
        ["a", "b"].map(|role| scale(&format!("{revision}-{role}"), from, to))
    };
    let gone = |revision: &str| ["a", "b"].map(|role| delete(&format!("{revision}-{role}")));
    let expected = [
        vec![create("a", 0, 4), create("b", 0, 4)],
        pair("2", 2, 1).to_vec(),
        pair("3", 0, 1).to_vec(),
        pair("2", 1, 0).to_vec(),
        [pair("3", 1, 2), gone("2")].concat(),
        pair("1", 3, 2).to_vec(),
        pair("3", 2, 3).to_vec(),
        pair("1", 2, 1).to_vec(),
        pair("3", 3, 4).to_vec(),
        pair("1", 1, 0).to_vec(),
        gone("1").to_vec(),
    ];
    assert_eq!(passes, expected);
}

fn labels(child: &Child) -> String {
    child.divided().unwrap().labels()
}

fn settle(slice: &mut Slice) -> Vec<Event> {
    let mut events = Vec::new();
    for _ in 0..60 {
        let asked = pass(slice);
        slice.perform(&asked);
        assert_eq!(asked.faults, []);
        let told = asked.events.into_iter();
        events.extend(told.filter(|event| !matches!(event, Event::DrainBlocked { .. })));
        if asked.acts.is_empty() && !asked.is_unfinished {
            return events;
        }
    }
    panic!("does not converge: {slice:?}");
}

#[test]
fn labels_follow_the_sub_role_counts() {
    let shares = [("x", 2), ("y", 1)];
    let mut slice = slice("1", &[("a", 3)], Vec::new()).divided("a", &shares);
    assert_eq!(settle(&mut slice), []);
    assert_eq!(labels(&slice.children[0]), "x x y");
    slice.roles[0].leaves[0].replicas = 1;
    slice.roles[0].replicas = 2;
    assert_eq!(settle(&mut slice), []);
    let child = &slice.children[0];
    assert_eq!(
        (child.spec, child.initial, labels(child)),
        (2, Some(2), "x y".to_owned())
    );
}

#[test]
fn sub_roles_roll_out_like_roles() {
    let shares = [("x", 2), ("y", 2)];
    let roles = [("a", 4), ("b", 2)];
    let mut slice = slice("1", &roles, Vec::new()).divided("a", &shares);
    settle(&mut slice);
    slice.revision = "2".into();
    assert_eq!(settle(&mut slice), [Event::Started, Event::Completed]);
    let names: Vec<&str> = slice.children.iter().map(|child| &*child.name).collect();
    assert_eq!(names, ["2-a", "2-b"]);
    assert_eq!(slice.children[0].spec, 4);
    let mut sorted: Vec<String> = labels(&slice.children[0])
        .split(' ')
        .map(Into::into)
        .collect();
    sorted.sort();
    assert_eq!(sorted, ["x", "x", "y", "y"]);
}

#[test]
fn sub_roles_are_removed_before_scaling() {
    let mut slice = slice("1", &[("a", 3)], Vec::new()).divided("a", &[("x", 2), ("y", 1)]);
    settle(&mut slice);
    slice.roles = vec![role("a", 5)];
    let asked = pass(&slice);
    let [Act::Route { step, .. }] = asked.acts.as_slice() else {
        panic!("{asked:?}");
    };
    let write = step.write.as_ref().unwrap();
    assert_eq!(
        (write.replicas, write.plan.clone()),
        (3, Some(Counts::undivided(3)))
    );
    assert!(asked.is_unfinished);
    settle(&mut slice);
    let child = &slice.children[0];
    assert_eq!((child.spec, child.initial), (5, Some(5)));
}

#[test]
fn old_child_without_sub_roles_drains_as_one_role() {
    for is_current in [true, false] {
        let roles: &[(&str, u64)] = if is_current {
            &[("a", 3), ("b", 2)]
        } else {
            &[("b", 2)]
        };
        let hash = child("1", "a", 3, 3);
        let mut slice = slice("2", roles, vec![hash, child("1", "b", 2, 2)]);
        if is_current {
            slice = slice.divided("a", &[("x", 2), ("y", 1)]);
        }
        assert_eq!(settle(&mut slice), [Event::Started, Event::Completed]);
        let mut names: Vec<&str> = slice.children.iter().map(|child| &*child.name).collect();
        names.sort();
        let expected: &[&str] = if is_current {
            &["2-a", "2-b"]
        } else {
            &["2-b"]
        };
        assert_eq!(names, expected);
    }
}

#[test]
fn unknown_readiness_blocks_sub_role_changes() {
    let mut slice = slice("1", &[("a", 3)], Vec::new()).divided("a", &[("x", 2), ("y", 1)]);
    settle(&mut slice);
    slice.child("1-a").ready = None;
    slice.roles[0].leaves[0].replicas = 5;
    let asked = pass(&slice);
    assert_eq!((asked.acts, asked.is_unfinished), (vec![], true));
}

#[test]
fn invalid_counts_block_changes_to_the_child() {
    let mut slice = slice("1", &[("a", 3)], Vec::new()).divided("a", &[("x", 3)]);
    settle(&mut slice);
    slice.children[0].routing = Some(Err(CountsError::Malformed));
    slice.roles[0].replicas = 5;
    let asked = pass(&slice);
    let fault = Fault::Counts {
        child: "1-a".into(),
        error: CountsError::Malformed,
    };
    assert_eq!((asked.acts, asked.faults), (vec![], vec![fault]));
}
