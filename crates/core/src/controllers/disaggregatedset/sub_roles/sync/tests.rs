use super::*;

fn counts(text: &str) -> Counts {
    Counts::parse(text).unwrap()
}

/// Builds a converged child with one label per ordinal. `-` is an unlabeled group, and upper case
/// marks an unready one.
fn divided(issued: &str, labels: &str) -> Routing {
    let issued = counts(issued);
    Routing {
        spec: issued.sum(),
        initial: Some(issued.sum()),
        issued: Some(issued.clone()),
        baseline: Some(issued),
        is_observed: true,
        groups: groups(labels),
        ..Routing::default()
    }
}

fn groups(labels: &str) -> BTreeMap<u64, RoutedGroup> {
    let group = |label: &str| RoutedGroup {
        sub_role: (label != "-").then(|| label.to_lowercase().into()),
        is_coherent: true,
        is_ready: label == label.to_lowercase(),
        is_staying: true,
        is_ending: false,
    };
    (0..).zip(labels.split_whitespace().map(group)).collect()
}

/// Builds a request to scale to the counts of the spec.
fn ask(wanted: &str) -> Ask {
    Ask {
        membership: Some(counts(wanted)),
        target: Some(counts(wanted)),
        baseline: None,
        is_only_revision: true,
    }
}

fn relabelled<const N: usize>(groups: [(u64, Option<&str>); N]) -> Synced {
    let groups = groups.into_iter();
    waits(
        groups
            .map(|(ordinal, to)| (ordinal, to.map(Into::into)))
            .collect(),
    )
}

fn written(synced: Synced) -> Write {
    match synced {
        Synced::Waits(Move {
            write: Some(write), ..
        }) => write,
        other => panic!("nothing is written: {other:?}"),
    }
}

impl Routing {
    pub(crate) fn labels(&self) -> String {
        let groups = self.groups.values();
        let labels = groups.map(|group| group.sub_role.as_deref().unwrap_or("-"));
        labels.collect::<Vec<_>>().join(" ")
    }

    /// Applies a step. With Ordinal identity, scaling is instant and new groups have no label.
    pub(crate) fn perform(&mut self, step: &Move) {
        for (ordinal, to) in &step.relabelled {
            let group = self.groups.get_mut(ordinal).unwrap();
            group.sub_role.clone_from(to);
            group.is_coherent = true;
        }
        for (key, is_marked) in &step.marks {
            if *is_marked {
                self.marked.insert(*key);
            } else {
                self.marked.remove(key);
            }
        }
        let Some(write) = step.write.clone() else {
            return;
        };
        if !self.is_hash {
            self.groups.retain(|ordinal, _| *ordinal < write.replicas);
            for ordinal in 0..write.replicas {
                let new = RoutedGroup::healthy(None);
                self.groups.entry(ordinal).or_insert(new);
            }
        }
        self.spec = write.replicas;
        self.initial = write.initial;
        self.issued = write.issued;
        self.baseline = write.baseline;
        self.plan = write.plan;
        self.ready_floor = write.ready_floor;
    }

    /// Syncs until converged, asserting that the counts always add up to `spec.replicas`.
    fn settle(&mut self, ask: &Ask) -> usize {
        for passes in 0..50 {
            let sum = self.issued.as_ref().map(Counts::sum);
            assert!(
                sum.is_none_or(|sum| sum == self.spec),
                "wrong sum: {self:?}"
            );
            match sync(self, ask).unwrap() {
                Synced::Undivided | Synced::Settled => return passes,
                Synced::Waits(step) => {
                    assert_ne!(step, Move::default(), "stalled: {self:?}");
                    self.perform(&step);
                }
            }
        }
        panic!("does not settle: {self:?}");
    }
}

#[test]
fn child_without_sub_roles_is_unchanged() {
    let plain = Routing {
        spec: 2,
        groups: groups("- -"),
        ..Routing::default()
    };
    let removed = Ask {
        membership: Some(Counts::default()),
        ..Ask::default()
    };
    for ask in [Ask::default(), removed] {
        assert_eq!(sync(&plain, &ask), Ok(Synced::Undivided));
    }
}

#[test]
fn initializes_the_counts_of_a_running_child() {
    let routing = Routing {
        spec: 2,
        initial: Some(4),
        groups: groups("- -"),
        ..Routing::default()
    };
    let write = written(sync(&routing, &ask(r#"{"a":1,"b":2}"#)).unwrap());
    let expected = Write {
        replicas: 2,
        initial: Some(4),
        issued: Some(counts(r#"{"a":1,"b":1}"#)),
        baseline: Some(counts(r#"{"a":2,"b":2}"#)),
        plan: None,
        ready_floor: None,
    };
    assert_eq!(write, expected);
}

#[test]
fn new_sub_role_starts_at_zero_with_the_requested_baseline() {
    let routing = divided(r#"{"a":2}"#, "a a");
    let mut wanted = ask(r#"{"a":1,"b":1}"#);
    let write = written(sync(&routing, &wanted).unwrap());
    assert_eq!(write.issued, Some(counts(r#"{"a":2,"b":0}"#)));
    assert_eq!(write.baseline, Some(counts(r#"{"a":2,"b":0}"#)));
    wanted.baseline = Some(counts(r#"{"a":1,"b":5}"#));
    let write = written(sync(&routing, &wanted).unwrap());
    assert_eq!(write.baseline, Some(counts(r#"{"a":1,"b":5}"#)));
    assert_eq!(write.initial, Some(6));
}

#[test]
fn relabels_before_scaling_down() {
    let mut routing = divided(r#"{"long":2,"short":2}"#, "short short long long");
    let wanted = ask(r#"{"long":2,"short":1}"#);
    let plan = Some(counts(r#"{"long":2,"short":1}"#));
    let step = |routing: &mut Routing| {
        let synced = sync(routing, &wanted).unwrap();
        if let Synced::Waits(step) = &synced {
            routing.perform(step);
        }
        synced
    };
    let planned = written(step(&mut routing));
    assert_eq!((planned.replicas, planned.plan), (4, plan.clone()));
    assert_eq!(
        step(&mut routing),
        relabelled([(1, Some("long")), (3, None)])
    );
    assert_eq!(routing.labels(), "short long long -");
    let shrunk = written(step(&mut routing));
    assert_eq!(
        (shrunk.replicas, shrunk.issued, shrunk.plan),
        (3, plan, None)
    );
    assert_eq!(step(&mut routing), Synced::Settled);
    assert_eq!(routing.labels(), "short long long");
}

#[test]
fn scales_up_before_labeling() {
    let mut routing = divided(r#"{"a":1,"b":1}"#, "a b");
    let wanted = ask(r#"{"a":2,"b":1}"#);
    let grown = written(sync(&routing, &wanted).unwrap());
    assert_eq!((grown.replicas, grown.plan), (3, None));
    routing.settle(&wanted);
    assert_eq!(routing.labels(), "a b a");
}

#[test]
fn groups_of_a_removed_sub_role_are_reassigned() {
    let mut routing = divided(r#"{"a":2,"b":1}"#, "a a b");
    routing.settle(&ask(r#"{"b":2,"c":1}"#));
    assert_eq!(routing.labels(), "b c b");
    assert_eq!(routing.issued, Some(counts(r#"{"a":0,"b":2,"c":1}"#)));
}

#[test]
fn plan_moves_single_groups_and_is_dropped_on_failure() {
    let mut routing = divided(r#"{"a":2,"b":2}"#, "a a b b");
    routing.plan = Some(counts(r#"{"a":0,"b":4}"#));
    let ask = Ask::default();
    assert_eq!(sync(&routing, &ask), Ok(relabelled([(0, Some("b"))])));
    routing.groups.get_mut(&3).unwrap().is_staying = false;
    assert_eq!(
        sync(&routing, &ask),
        Ok(held(&routing).without_plan().into())
    );
    routing.groups.remove(&3);
    assert_eq!(
        sync(&routing, &ask),
        Ok(held(&routing).without_plan().into())
    );
}

#[test]
fn missing_and_mixed_labels_are_repaired_first() {
    let mut routing = divided(r#"{"a":1,"b":1}"#, "a - b");
    routing.groups.get_mut(&0).unwrap().is_coherent = false;
    routing.groups.get_mut(&1).unwrap().is_ready = false;
    let ask = Ask::default();
    let repair = relabelled([(0, Some("a")), (1, Some("b"))]);
    assert_eq!(sync(&routing, &ask), Ok(repair));
    routing.groups = groups("a b b");
    assert_eq!(sync(&routing, &ask), Ok(relabelled([(2, None)])));
}

#[test]
fn recreated_group_gets_the_vacant_sub_role() {
    let mut routing = divided(r#"{"a":1,"b":2}"#, "- b b");
    routing.groups.remove(&0);
    assert_eq!(sync(&routing, &Ask::default()), Ok(Synced::Settled));
    routing.groups = groups("- b b");
    let label = relabelled([(0, Some("a"))]);
    assert_eq!(sync(&routing, &Ask::default()), Ok(label));
}

#[test]
fn waits_until_the_workload_observes_its_replicas() {
    let mut routing = divided(r#"{"a":1}"#, "a");
    routing.is_observed = false;
    assert_eq!(sync(&routing, &Ask::default()), Ok(waits(BTreeMap::new())));
}

#[test]
fn removing_sub_roles_clears_labels_and_annotations() {
    let mut routing = divided(r#"{"a":1,"b":1}"#, "a b");
    routing.groups.get_mut(&1).unwrap().is_ready = false;
    let removed = Ask {
        membership: Some(Counts::default()),
        ..Ask::default()
    };
    let planned = written(sync(&routing, &removed).unwrap());
    assert_eq!(
        (planned.replicas, planned.plan),
        (2, Some(Counts::undivided(2)))
    );
    routing.settle(&removed);
    assert_eq!(routing.labels(), "- -");
    assert_eq!((routing.spec, routing.initial), (2, Some(2)));
    assert_eq!(
        (routing.issued, routing.baseline, routing.plan),
        (None, None, None)
    );
}

#[test]
fn recorded_plan_finishes_before_a_new_request() {
    let mut routing = divided(r#"{"a":2,"b":2}"#, "a a b b");
    routing.plan = Some(counts(r#"{"a":1,"b":2}"#));
    let wanted = ask(r#"{"a":2,"b":5}"#);
    assert_eq!(
        sync(&routing, &wanted),
        Ok(relabelled([(1, Some("b")), (3, None)]))
    );
    routing.settle(&wanted);
    assert_eq!(routing.issued, Some(counts(r#"{"a":2,"b":5}"#)));
    assert_eq!(routing.labels(), "a b b a b b b");
}

#[test]
fn old_child_drains_by_its_recorded_counts() {
    let mut routing = divided(r#"{"a":1,"b":1}"#, "a b");
    let drain = Ask {
        target: Some(counts(r#"{"a":0,"b":0}"#)),
        ..Ask::default()
    };
    routing.settle(&drain);
    assert_eq!((routing.spec, routing.labels()), (0, String::new()));
}

#[test]
fn unready_groups_do_not_block_a_change_of_counts() {
    for (before, desired, after) in [
        ("A a b b", r#"{"a":1,"b":3}"#, "b a b b"),
        ("a A b b", r#"{"a":1,"b":3}"#, "a b b b"),
        ("a a B b", r#"{"a":1,"b":3}"#, "a b b b"),
        ("A A B B", r#"{"a":1,"b":3}"#, "a b b b"),
        ("A a b b", r#"{"a":1,"b":2}"#, "b a b"),
        ("A a b b", r#"{"a":2,"b":2}"#, "a a b b"),
    ] {
        let mut routing = divided(r#"{"a":2,"b":2}"#, before);
        routing.settle(&ask(desired));
        assert_eq!(routing.labels(), after, "{before} to {desired}");
    }
}

#[test]
fn child_without_a_leader_workload_can_be_drained() {
    let mut routing = divided(r#"{"a":1}"#, "");
    routing.is_observed = false;
    let plan = written(sync(&routing, &ask(r#"{"a":0}"#)).unwrap()).plan;
    routing.plan = plan;
    assert_eq!(
        written(sync(&routing, &Ask::default()).unwrap()).replicas,
        0
    );
}

#[test]
fn completes_an_empty_upstream_child_that_has_only_a_baseline() {
    let desired = r#"{"a":2,"b":1}"#;
    for (ask, labels) in [(ask(desired), "a a b"), (Ask::default(), "")] {
        let mut routing = Routing {
            baseline: Some(counts(desired)),
            is_observed: true,
            ..Routing::default()
        };
        routing.settle(&ask);
        assert_eq!(routing.labels(), labels);
        assert_eq!(routing.baseline, Some(counts(desired)));
    }
}

#[test]
fn hash_shrink_marks_a_leader_and_repairs_the_replica_sets_choice() {
    let desired = r#"{"a":1,"b":1}"#;
    for removed in [1, 2] {
        let mut routing = divided(r#"{"a":2,"b":1}"#, "a a b");
        routing.is_hash = true;
        // Plan, mark, scale, and wait for the ReplicaSet.
        for (spec, marked) in [(3, vec![]), (3, vec![1]), (2, vec![1]), (2, vec![1])] {
            let Ok(Synced::Waits(step)) = sync(&routing, &ask(desired)) else {
                panic!("{routing:?}")
            };
            routing.perform(&step);
            assert_eq!(
                (routing.spec, Vec::from_iter(routing.marked.clone())),
                (spec, marked)
            );
            assert_eq!(routing.ready_floor, Some(counts(desired)));
            assert_eq!(routing.labels(), "a a b");
        }
        routing.groups.remove(&removed);
        routing.marked.remove(&removed);
        routing.settle(&ask(desired));
        assert_eq!(routing.labels(), "a b");
        assert!(routing.marked.is_empty() && routing.plan.is_none());
    }
}

#[test]
fn plan_object_needs_counts_and_ready_floor() {
    let text = r#"{"counts":{"bulk":2,"chat":2,"idle":0},"readyFloor":{"bulk":2,"chat":2}}"#;
    let (plan, floor) = Counts::parse_plan(text).unwrap();
    assert_eq!(plan.to_plan_json(floor.as_ref()), text);
    for text in [r#"{"counts":{"a":1}}"#, r#"{"readyFloor":{}}"#] {
        assert_eq!(Counts::parse_plan(text), Err(CountsError::Malformed));
    }
}
