//! The steps that change the sub-role counts of one child LeaderWorkerSet.

use lws_fixtures::{SubRoleWord, parse_sub_roles};

use super::*;

fn counts(value: &str) -> SubRoleCounts {
    SubRoleCounts::parse(value).unwrap()
}

/// Builds a converged child with one [`SubRoleWord`] per ordinal.
fn with_sub_roles(current_counts: &str, labels: &str) -> SubRoleState {
    let current_counts = counts(current_counts);
    SubRoleState {
        replicas: current_counts.sum(),
        initial: Some(current_counts.sum()),
        current_counts: Some(current_counts.clone()),
        baseline: Some(current_counts),
        is_observed: true,
        groups: groups(labels),
        ..SubRoleState::default()
    }
}

fn groups(labels: &str) -> BTreeMap<u64, LabeledGroup> {
    let group = |word: SubRoleWord<'_>| LabeledGroup {
        is_ready: word.is_ready,
        ..LabeledGroup::ready(word.label.map(Into::into))
    };
    (0..).zip(parse_sub_roles(labels).map(group)).collect()
}

/// Builds a request to scale to the counts of the spec.
fn sync_request(desired: &str) -> SyncRequest {
    SyncRequest {
        spec_counts: Some(counts(desired)),
        target: Some(counts(desired)),
        baseline: None,
        is_only_revision: true,
    }
}

fn relabeled<const N: usize>(groups: [(u64, Option<&str>); N]) -> SyncResult {
    let groups = groups.into_iter();
    relabel_step(
        groups
            .map(|(ordinal, to)| (ordinal, to.map(Into::into)))
            .collect(),
    )
}

fn written(synced: SyncResult) -> ChildPatch {
    match synced {
        SyncResult::InProgress(SyncStep {
            write: Some(write), ..
        }) => write,
        other => panic!("nothing is written: {other:?}"),
    }
}

impl SubRoleState {
    /// Syncs until converged, asserting that the counts always add up to `spec.replicas`.
    fn converge_fully(&mut self, request: &SyncRequest) -> usize {
        for reconciles in 0..50 {
            let sum = self.current_counts.as_ref().map(SubRoleCounts::sum);
            assert!(
                sum.is_none_or(|sum| sum == self.replicas),
                "wrong sum: {self:?}"
            );
            match sync(self, request).unwrap() {
                SyncResult::NoSubRoles | SyncResult::Converged => return reconciles,
                SyncResult::Wait => panic!("stalled: {self:?}"),
                SyncResult::InProgress(step) => self.apply(&step),
            }
        }
        panic!("does not converge: {self:?}");
    }
}

#[test]
fn child_without_sub_roles_is_unchanged() {
    let plain = SubRoleState {
        replicas: 2,
        groups: groups("- -"),
        ..SubRoleState::default()
    };
    let removed = SyncRequest {
        spec_counts: Some(SubRoleCounts::default()),
        ..SyncRequest::default()
    };
    for request in [SyncRequest::default(), removed] {
        assert_eq!(sync(&plain, &request), Ok(SyncResult::NoSubRoles));
    }
}

#[test]
fn initializes_the_counts_of_a_running_child() {
    let state = SubRoleState {
        replicas: 2,
        initial: Some(4),
        groups: groups("- -"),
        ..SubRoleState::default()
    };
    let write = written(sync(&state, &sync_request(r#"{"a":1,"b":2}"#)).unwrap());
    let expected = ChildPatch {
        replicas: 2,
        initial: Some(4),
        current_counts: Some(counts(r#"{"a":1,"b":1}"#)),
        baseline: Some(counts(r#"{"a":2,"b":2}"#)),
        plan: None,
        ready_floor: None,
    };
    assert_eq!(write, expected);
}

#[test]
fn new_sub_role_starts_at_zero_with_the_requested_baseline() {
    let state = with_sub_roles(r#"{"a":2}"#, "a a");
    let mut desired = sync_request(r#"{"a":1,"b":1}"#);
    let write = written(sync(&state, &desired).unwrap());
    assert_eq!(write.current_counts, Some(counts(r#"{"a":2,"b":0}"#)));
    assert_eq!(write.baseline, Some(counts(r#"{"a":2,"b":0}"#)));
    desired.baseline = Some(counts(r#"{"a":1,"b":5}"#));
    let write = written(sync(&state, &desired).unwrap());
    assert_eq!(write.baseline, Some(counts(r#"{"a":1,"b":5}"#)));
    assert_eq!(write.initial, Some(6));
}

#[test]
fn relabels_before_scaling_down() {
    let mut state = with_sub_roles(r#"{"long":2,"short":2}"#, "short short long long");
    let desired = sync_request(r#"{"long":2,"short":1}"#);
    let plan = Some(counts(r#"{"long":2,"short":1}"#));
    let step = |state: &mut SubRoleState| {
        let synced = sync(state, &desired).unwrap();
        if let SyncResult::InProgress(step) = &synced {
            state.apply(step);
        }
        synced
    };
    let planned = written(step(&mut state));
    assert_eq!((planned.replicas, planned.plan), (4, plan.clone()));
    assert_eq!(step(&mut state), relabeled([(1, Some("long")), (3, None)]));
    assert_eq!(state.labels(), "short long long -");
    let shrunk = written(step(&mut state));
    assert_eq!(
        (shrunk.replicas, shrunk.current_counts, shrunk.plan),
        (3, plan, None)
    );
    assert_eq!(step(&mut state), SyncResult::Converged);
    assert_eq!(state.labels(), "short long long");
}

#[test]
fn all_groups_that_a_scale_down_removes_lose_their_label_first() {
    let mut state = with_sub_roles(r#"{"a":3}"#, "a a a");
    state.plan = Some(counts(r#"{"a":1}"#));
    let synced = sync(&state, &sync_request(r#"{"a":1}"#));
    assert_eq!(synced, Ok(relabeled([(1, None), (2, None)])));
}

#[test]
fn scales_up_before_labeling() {
    let mut state = with_sub_roles(r#"{"a":1,"b":1}"#, "a b");
    let desired = sync_request(r#"{"a":2,"b":1}"#);
    let grown = written(sync(&state, &desired).unwrap());
    assert_eq!((grown.replicas, grown.plan), (3, None));
    state.converge_fully(&desired);
    assert_eq!(state.labels(), "a b a");
}

#[test]
fn groups_of_a_removed_sub_role_are_reassigned() {
    let mut state = with_sub_roles(r#"{"a":2,"b":1}"#, "a a b");
    state.converge_fully(&sync_request(r#"{"b":2,"c":1}"#));
    assert_eq!(state.labels(), "b c b");
    assert_eq!(state.current_counts, Some(counts(r#"{"a":0,"b":2,"c":1}"#)));
}

#[test]
fn sub_role_plan_relabels_one_group_at_a_time_and_is_dropped_if_a_group_is_lost() {
    let mut state = with_sub_roles(r#"{"a":2,"b":2}"#, "a a b b");
    state.plan = Some(counts(r#"{"a":0,"b":4}"#));
    let request = SyncRequest::default();
    assert_eq!(sync(&state, &request), Ok(relabeled([(0, Some("b"))])));
    state.groups.get_mut(&3).unwrap().will_remain = false;
    assert_eq!(
        sync(&state, &request),
        Ok(unchanged(&state).without_plan().into())
    );
    state.groups.remove(&3);
    assert_eq!(
        sync(&state, &request),
        Ok(unchanged(&state).without_plan().into())
    );
}

#[test]
fn missing_and_mixed_labels_are_repaired_first() {
    let mut state = with_sub_roles(r#"{"a":1,"b":1}"#, "a - b");
    state.groups.get_mut(&0).unwrap().has_consistent_labels = false;
    state.groups.get_mut(&1).unwrap().is_ready = false;
    let request = SyncRequest::default();
    let repair = relabeled([(0, Some("a")), (1, Some("b"))]);
    assert_eq!(sync(&state, &request), Ok(repair));
    state.groups = groups("a b b");
    assert_eq!(sync(&state, &request), Ok(relabeled([(2, None)])));
}

#[test]
fn recreated_group_gets_the_sub_role_that_lacks_a_group() {
    let mut state = with_sub_roles(r#"{"a":1,"b":2}"#, "- b b");
    state.groups.remove(&0);
    assert_eq!(
        sync(&state, &SyncRequest::default()),
        Ok(SyncResult::Converged)
    );
    state.groups = groups("- b b");
    let label = relabeled([(0, Some("a"))]);
    assert_eq!(sync(&state, &SyncRequest::default()), Ok(label));
}

#[test]
fn waits_until_the_workload_observes_its_replicas() {
    let mut state = with_sub_roles(r#"{"a":1}"#, "a");
    state.is_observed = false;
    assert_eq!(sync(&state, &SyncRequest::default()), Ok(SyncResult::Wait));
}

#[test]
fn removing_sub_roles_clears_labels_and_annotations() {
    let mut state = with_sub_roles(r#"{"a":1,"b":1}"#, "a b");
    state.groups.get_mut(&1).unwrap().is_ready = false;
    let removed = SyncRequest {
        spec_counts: Some(SubRoleCounts::default()),
        ..SyncRequest::default()
    };
    let planned = written(sync(&state, &removed).unwrap());
    assert_eq!(
        (planned.replicas, planned.plan),
        (2, Some(SubRoleCounts::removal_plan(2)))
    );
    let hash = SubRoleState {
        is_hash: true,
        ..state.clone()
    };
    let floor = written(sync(&hash, &removed).unwrap()).ready_floor;
    assert_eq!(
        floor,
        Some(SubRoleCounts::default()),
        "Hash plans have a floor"
    );
    state.converge_fully(&removed);
    assert_eq!(state.labels(), "- -");
    assert_eq!((state.replicas, state.initial), (2, Some(2)));
    assert_eq!(
        (state.current_counts, state.baseline, state.plan),
        (None, None, None)
    );
}

#[test]
fn recorded_plan_finishes_before_a_new_request() {
    let mut state = with_sub_roles(r#"{"a":2,"b":2}"#, "a a b b");
    state.plan = Some(counts(r#"{"a":1,"b":2}"#));
    let desired = sync_request(r#"{"a":2,"b":5}"#);
    assert_eq!(
        sync(&state, &desired),
        Ok(relabeled([(1, Some("b")), (3, None)]))
    );
    state.converge_fully(&desired);
    assert_eq!(state.current_counts, Some(counts(r#"{"a":2,"b":5}"#)));
    assert_eq!(state.labels(), "a b b a b b b");
}

#[test]
fn old_child_retires_by_its_recorded_counts() {
    let mut state = with_sub_roles(r#"{"a":1,"b":1}"#, "a b");
    let retirement = SyncRequest {
        target: Some(counts(r#"{"a":0,"b":0}"#)),
        ..SyncRequest::default()
    };
    state.converge_fully(&retirement);
    assert_eq!((state.replicas, state.labels()), (0, String::new()));
}

#[test]
fn unready_groups_do_not_block_a_change_of_counts() {
    for (before, desired, after) in [
        ("a? a b b", r#"{"a":1,"b":3}"#, "b a b b"),
        ("a a? b b", r#"{"a":1,"b":3}"#, "a b b b"),
        ("a a b? b", r#"{"a":1,"b":3}"#, "a b b b"),
        ("a? a? b? b?", r#"{"a":1,"b":3}"#, "a b b b"),
        ("a? a b b", r#"{"a":1,"b":2}"#, "b a b"),
        ("a? a b b", r#"{"a":2,"b":2}"#, "a a b b"),
    ] {
        let mut state = with_sub_roles(r#"{"a":2,"b":2}"#, before);
        state.converge_fully(&sync_request(desired));
        assert_eq!(state.labels(), after, "{before} to {desired}");
    }
}

#[test]
fn shrinking_sub_role_keeps_a_ready_group_if_no_other_revision_serves() {
    for (labels, desired, is_only_revision, floor) in [
        ("a? a b b", r#"{"a":1,"b":3}"#, true, r#"{"a":1,"b":2}"#),
        ("a? a b b", r#"{"a":1,"b":3}"#, false, r#"{"a":0,"b":2}"#),
        ("a? a? b b", r#"{"a":1,"b":3}"#, true, r#"{"a":0,"b":2}"#),
        ("a? a b b", r#"{"a":0,"b":4}"#, true, r#"{"a":0,"b":2}"#),
    ] {
        let state = with_sub_roles(r#"{"a":2,"b":2}"#, labels);
        let request = SyncRequest {
            is_only_revision,
            ..sync_request(desired)
        };
        let planned = written(sync(&state, &request).unwrap());
        assert_eq!(
            planned.ready_floor,
            Some(counts(floor)),
            "{labels} to {desired}, only revision: {is_only_revision}"
        );
    }
}

#[test]
fn child_without_a_stateful_set_can_be_retired() {
    let mut state = with_sub_roles(r#"{"a":1}"#, "");
    state.is_observed = false;
    let plan = written(sync(&state, &sync_request(r#"{"a":0}"#)).unwrap()).plan;
    state.plan = plan;
    assert_eq!(
        written(sync(&state, &SyncRequest::default()).unwrap()).replicas,
        0
    );
}

#[test]
fn adds_counts_to_a_child_of_zero_replicas_that_has_only_a_baseline() {
    let desired = r#"{"a":2,"b":1}"#;
    for (request, current_counts, labels) in [
        (sync_request(desired), desired, "a a b"),
        (SyncRequest::default(), r#"{"a":0,"b":0}"#, ""),
    ] {
        let mut state = SubRoleState {
            baseline: Some(counts(desired)),
            is_observed: true,
            ..SubRoleState::default()
        };
        state.converge_fully(&request);
        assert_eq!(state.labels(), labels);
        assert_eq!(state.current_counts, Some(counts(current_counts)));
        assert_eq!(state.baseline, Some(counts(desired)));
    }
}

#[test]
fn hash_scale_down_converges_whichever_leader_the_replica_set_removes() {
    let desired = r#"{"a":1,"b":1}"#;
    for removed in [1, 2] {
        let mut state = with_sub_roles(r#"{"a":2,"b":1}"#, "a a b");
        state.is_hash = true;
        // Record the plan, lower a leader's deletion cost, scale down, and wait for the ReplicaSet.
        for (replicas, marked) in [(3, vec![]), (3, vec![1]), (2, vec![1]), (2, vec![1])] {
            match sync(&state, &sync_request(desired)) {
                Ok(SyncResult::InProgress(step)) => state.apply(&step),
                Ok(SyncResult::Wait) => {}
                other => panic!("{other:?}: {state:?}"),
            }
            assert_eq!(
                (state.replicas, Vec::from_iter(state.marked.clone())),
                (replicas, marked)
            );
            assert_eq!(state.ready_floor, Some(counts(desired)));
            assert_eq!(state.labels(), "a a b");
        }
        state.groups.remove(&removed);
        state.marked.remove(&removed);
        state.converge_fully(&sync_request(desired));
        assert_eq!(state.labels(), "a b");
        assert!(state.marked.is_empty() && state.plan.is_none());
    }
}

#[test]
fn plan_object_needs_counts_and_ready_floor() {
    let value = r#"{"counts":{"bulk":2,"chat":2,"idle":0},"readyFloor":{"bulk":2,"chat":2}}"#;
    let (plan, floor) = SubRoleCounts::parse_plan(value).unwrap();
    assert_eq!(plan.to_plan_json(floor.as_ref()), value);
    for value in [r#"{"counts":{"a":1}}"#, r#"{"readyFloor":{}}"#] {
        assert_eq!(
            SubRoleCounts::parse_plan(value),
            Err(SubRoleCountsError::Malformed)
        );
    }
}
