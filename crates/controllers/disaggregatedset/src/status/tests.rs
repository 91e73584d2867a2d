//! Replica counts and conditions in the status.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use lws_api::names::ds_annotation;
use lws_fixtures::{NOW, annotated, parse_conditions};
use lws_plan::Intent;
use lws_plan::executor::Executor;
use lws_plan::outcome::{ErrorKind, Failure};
use lws_status::conditions::{RECONCILING, REPLICA_FAILURE, STALLED, find_true};
use serde_json::{Value, json};

use super::scaler::{scaler_status, selector};
use super::*;
use crate::children::DsChild;
use crate::targets::{ScalingUnit, desired_roles};
use crate::tests::fixture::{child, ds_with, lws, patched, scaler, snapshot};
use crate::{plan, plan_status};

/// The group counts in the status of a child.
struct ChildCounts {
    replicas: i32,
    ready: i32,
    updated: i32,
}

impl ChildCounts {
    /// Returns groups that are all ready and updated.
    fn all(replicas: i32) -> Self {
        Self {
            replicas,
            ready: replicas,
            updated: replicas,
        }
    }

    fn ready(self, ready: i32) -> Self {
        Self { ready, ..self }
    }
}

fn sized(slice: u32, revision: &str, role: &str, groups: ChildCounts) -> DsChild {
    let ChildCounts {
        replicas,
        ready,
        updated,
    } = groups;
    let status = json!({"replicas": replicas, "readyReplicas": ready, "updatedReplicas": updated});
    let hash = if revision == "new" { "hash" } else { "other" };
    let mut patch = annotated(ds_annotation::CONTENT_HASH, hash);
    patch["status"] = status;
    child("pd", slice, revision, role, patch)
}

/// Builds a child in slice 0 whose groups are all ready and updated.
fn ready(revision: &str, role: &str, count: i32) -> DsChild {
    sized(0, revision, role, ChildCounts::all(count))
}

fn role(name: &str, patch: Value) -> Value {
    let mut role = json!({"name": name, "spec": {"replicas": 2}});
    json_patch::merge(&mut role, &patch);
    role
}

/// Computes the status with `new` as the target revision.
fn status(spec: Value, before: Value, children: Vec<DsChild>) -> DisaggregatedSetStatus {
    let ds = ds_with(
        "pd",
        spec,
        json!({"metadata": {"generation": 7}, "status": before}),
    );
    let mut observed = snapshot(ds, children);
    observed.target.revision = "new".to_owned();
    let desired = desired_roles(&observed.ds.spec, |_| None);
    ds_status(
        &observed,
        &desired,
        None,
        None,
        Advice::default(),
        &Timers::new(NOW),
    )
}

/// Returns each role's desired (-1 if unknown), current, ready and updated replicas.
fn replica_counts(status: &DisaggregatedSetStatus) -> Vec<(String, [i32; 4])> {
    let entry = |entry: &ReplicaStatus| {
        let numbers = [
            entry.desired_replicas.unwrap_or(-1),
            entry.replicas,
            entry.ready_replicas,
            entry.updated_replicas,
        ];
        (entry.name.clone(), numbers)
    };
    status.entries().iter().map(entry).collect()
}

/// Skips the conditions that have their own tests below.
fn is_progress(condition: &&Condition) -> bool {
    !["MinimumReplicasAvailable", RECONCILING].contains(&condition.type_.as_str())
        && condition.status != "Unknown"
}

fn condition_summaries(status: &DisaggregatedSetStatus) -> Vec<String> {
    let mut names: Vec<String> = status
        .conditions
        .iter()
        .filter(is_progress)
        .map(|condition| {
            format!(
                "{}={} {}",
                condition.type_, condition.status, condition.reason
            )
        })
        .collect();
    names.sort();
    names
}

#[test]
fn set_serves_only_while_a_revision_has_a_ready_group_of_every_role() {
    let spec = json!({"roles": [role("a", json!({})), role("b", json!({}))]});
    let was_available = json!({"conditions": parse_conditions("Available=True")});
    let old = || [ready("old", "a", 1), ready("old", "b", 1)];
    let unready = |revision, role| sized(0, revision, role, ChildCounts::all(2).ready(0));
    for (children, expected) in [
        (vec![], "NotServing"),
        (
            vec![ready("new", "a", 2), unready("new", "b")],
            "NotServing",
        ),
        (
            vec![ready("new", "a", 1), ready("new", "b", 2)],
            "PartlyAvailable",
        ),
        (
            old().into_iter().chain([unready("new", "a")]).collect(),
            "RollingOut",
        ),
        (
            vec![ready("new", "a", 2), ready("new", "b", 2)],
            "Available",
        ),
    ] {
        let status = status(spec.clone(), was_available.clone(), children);
        assert_eq!(status.state, expected);
    }
}

#[test]
fn available_only_when_all_counts_match_the_spec() {
    let available = "Available=True AllRolesReady";
    let progressing = "Progressing=True RolloutInProgress";
    let new = |count| ready("new", "a", count);
    let rolling = vec![ready("old", "a", 1), new(1)];
    let retiring = vec![new(2), ready("old", "b", 1)];
    for (case, replicas, children, entry, condition) in [
        ("steady state", 2, vec![new(2)], [2, 2, 2, 2], available),
        ("scaling up", 2, vec![new(1)], [2, 1, 1, 1], progressing),
        ("zero replicas", 0, vec![new(0)], [0, 0, 0, 0], available),
        ("rolling", 2, rolling, [2, 2, 2, 1], progressing),
        ("removed role", 2, retiring, [2, 2, 2, 2], available),
    ] {
        let spec = json!({"roles": [role("a", json!({"spec": {"replicas": replicas}}))]});
        let status = status(spec, json!({}), children);
        assert_eq!(replica_counts(&status), [("a".to_owned(), entry)], "{case}");
        assert_eq!(condition_summaries(&status), [condition], "{case}");
        assert_eq!(status.observed_generation, 7);
    }
}

#[test]
fn counts_are_summed_over_slices() {
    let spec = json!({"slices": 3, "roles": [role("a", json!({}))]});
    let children = (0..3)
        .map(|slice| sized(slice, "new", "a", ChildCounts::all(2)))
        .collect();
    let status = status(spec, json!({}), children);
    assert_eq!(replica_counts(&status), [("a".to_owned(), [6, 6, 6, 6])]);
    assert!(condition_summaries(&status)[0].starts_with("Available=True"));
}

#[test]
fn external_role_without_a_scaler_reports_replica_targets_unresolved() {
    let spec = json!({"roles": [role("a", json!({"scaling": {"mode": "External"}})), role("b", json!({}))]});
    let children = vec![ready("new", "a", 3), ready("new", "b", 2)];
    let status = status(spec, json!({}), children);
    assert_eq!(replica_counts(&status)[0], ("a".to_owned(), [-1, 3, 3, 3]));
    assert_eq!(
        condition_summaries(&status),
        ["Progressing=True ReplicaTargetsUnresolved"]
    );
    assert_eq!(
        status.conditions[0].message,
        "DisaggregatedSetRoleScaler could not be created or adopted for roles: a"
    );
}

fn condition(kind: &str, status: &str, reason: &str, generation: i64) -> Value {
    json!({"type": kind, "status": status, "reason": reason, "message": "before", "observedGeneration": generation,
        "lastTransitionTime": "2026-01-01T00:00:00Z"})
}

/// Returns the resulting conditions as `type status reason generation changed|kept`.
fn conditions_after(before: Value, is_available: bool) -> Vec<String> {
    let count = if is_available { 2 } else { 1 };
    let spec = json!({"roles": [role("a", json!({}))]});
    let status = status(
        spec,
        json!({"conditions": before}),
        vec![ready("new", "a", count)],
    );
    let value = |condition: &Condition| {
        let has_changed = condition.last_transition_time == Time(NOW);
        format!(
            "{} {} {} {} {}",
            condition.type_,
            condition.status,
            condition.reason,
            condition.observed_generation.unwrap_or_default(),
            if has_changed { "changed" } else { "kept" }
        )
    };
    status
        .conditions
        .iter()
        .filter(is_progress)
        .map(value)
        .collect()
}

#[test]
fn transition_time_changes_only_with_the_condition_status() {
    let progressing = || json!([condition("Progressing", "True", "RolloutInProgress", 6)]);
    assert_eq!(
        conditions_after(json!([]), false),
        ["Progressing True RolloutInProgress 7 changed"]
    );
    assert_eq!(
        conditions_after(progressing(), false),
        ["Progressing True RolloutInProgress 7 kept"]
    );
    assert_eq!(
        conditions_after(progressing(), true),
        [
            "Progressing False AllRolesReady 7 changed",
            "Available True AllRolesReady 7 changed"
        ]
    );
    let both = json!([
        condition("Available", "True", "AllRolesReady", 6),
        condition("Progressing", "False", "Old", 6)
    ]);
    assert_eq!(
        conditions_after(both, true),
        [
            "Available True AllRolesReady 7 kept",
            "Progressing False AllRolesReady 7 kept"
        ]
    );
    let other = json!([condition("Foo", "True", "Bar", 3)]);
    assert_eq!(conditions_after(other, false)[0], "Foo True Bar 3 kept");
}

#[test]
fn sub_roles_assigned_condition_is_removed_with_the_sub_roles() {
    let before = json!([condition("SubRolesAssigned", "True", "Assigned", 6)]);
    assert_eq!(
        conditions_after(before, true),
        ["Available True AllRolesReady 7 changed"]
    );
}

#[test]
fn deleted_child_that_only_another_program_keeps_is_not_counted() {
    let spec = json!({"roles": [role("a", json!({"scaling": {"mode": "External"}}))]});
    let mut held_by_finalizer = ready("old", "a", 1);
    let meta = &mut std::sync::Arc::make_mut(&mut held_by_finalizer.lws).meta;
    meta.deletion_timestamp = Some(NOW);
    meta.finalizers = ["example.com/hold"].into_iter().collect();
    let children = vec![held_by_finalizer, ready("new", "a", 2)];
    let observed = snapshot(ds_with("pd", spec, json!({})), children);
    let unit = ScalingUnit::new("a", None);
    let status = scaler_status(
        &observed,
        &unit,
        &scaler("pd", "a", "", 2),
        &Timers::new(NOW),
    );
    assert_eq!(status.replicas, 2);
}

#[test]
fn scaler_status_counts_all_revisions_and_selects_leaders() {
    let spec = json!({"roles": [role("a", json!({"scaling": {"mode": "External"}}))]});
    let children = vec![ready("old", "a", 1), ready("new", "a", 2)];
    let mut observed = snapshot(ds_with("pd", spec, json!({})), children);
    observed.scalers = vec![scaler("pd", "a", "", 2)];
    let unit = ScalingUnit::new("a", None);
    let status = scaler_status(&observed, &unit, &observed.scalers[0], &Timers::new(NOW));
    assert_eq!(status.replicas, 3);
    assert_eq!(
        status.selector,
        "disaggregatedset.x-k8s.io/name=pd,disaggregatedset.x-k8s.io/role=a,leaderworkerset.sigs.k8s.io/worker-index=0"
    );
    let found = &status.conditions[0];
    let summary = [&*found.type_, &*found.status, &*found.reason];
    assert_eq!(summary, ["Ready", "True", "Bound"]);
    let sub_role = ScalingUnit::new("a", Some("x"));
    assert!(selector("pd", &sub_role).ends_with(
        ",leaderworkerset.sigs.k8s.io/worker-index=0,disaggregatedset.x-k8s.io/subrole=x"
    ));
}

#[test]
fn writes_zero_desired_replicas_and_omits_other_zero_counts() {
    let status = status(
        json!({"roles": [role("a", json!({"spec": {"replicas": 0}}))]}),
        json!({}),
        vec![],
    );
    let status = json!(status);
    assert_eq!(
        status["roleStatuses"],
        json!([{"name": "a", "desiredReplicas": 0, "minAvailableReplicas": 0}])
    );
    assert_eq!(status["observedGeneration"], 7);
}

fn find<'a>(status: &'a DisaggregatedSetStatus, kind: &str) -> Option<&'a Condition> {
    status.conditions.iter().find(|found| found.type_ == kind)
}

#[test]
fn groups_are_available_only_with_every_required_role() {
    let in_other_slice = sized(1, "new", "b", ChildCounts::all(2));
    for (a, b, available, expected) in [
        (ready("old", "a", 1), ready("old", "b", 2), 2, "True"),
        (ready("old", "a", 0), ready("old", "b", 1), 0, "False"),
        (ready("old", "a", 1), ready("new", "b", 2), 0, "False"),
        (ready("new", "a", 1), in_other_slice, 0, "False"),
        (ready("new", "a", 1), ready("new", "b", 1), 1, "False"),
    ] {
        let roles = [
            role("a", json!({"spec": {"replicas": 1}})),
            role("b", json!({})),
        ];
        let status = status(json!({"slices": 2, "roles": roles}), json!({}), vec![a, b]);
        let b = &status.role_statuses[1].total;
        assert_eq!(
            (b.available_replicas, b.min_available_replicas),
            (available, Some(2))
        );
        assert_eq!(
            find(&status, "MinimumReplicasAvailable").unwrap().status,
            expected
        );
    }
}

#[test]
fn role_with_too_few_ready_groups_is_reported_before_a_missing_scaler() {
    for (ready, expected) in [
        (0, ("False", "MinimumReplicasUnavailable")),
        (1, ("Unknown", "ReplicaTargetsUnresolved")),
    ] {
        let roles = [
            role("a", json!({"scaling": {"mode": "External"}})),
            role("b", json!({})),
        ];
        let children = vec![
            sized(0, "new", "a", ChildCounts::all(1)),
            sized(0, "new", "b", ChildCounts::all(2).ready(ready)),
        ];
        let status = status(json!({"roles": roles}), json!({}), children);
        let found = find(&status, "MinimumReplicasAvailable").unwrap();
        assert_eq!((&*found.status, &*found.reason), expected);
    }
}

#[test]
fn nests_sub_roles_in_spec_order() {
    let sub_roles = json!([{"name": "y", "replicas": 3}, {"name": "x", "replicas": 2}, {"name": "z", "replicas": 0}]);
    let status = status(
        json!({"roles": [role("a", json!({"subRoles": sub_roles}))]}),
        json!({}),
        vec![],
    );
    assert_eq!(
        json!(status.role_statuses),
        json!([{"name": "a", "desiredReplicas": 5, "minAvailableReplicas": 3, "subRoleStatuses": [
            {"name": "y", "desiredReplicas": 3, "minAvailableReplicas": 2},
            {"name": "x", "desiredReplicas": 2, "minAvailableReplicas": 1},
            {"name": "z", "desiredReplicas": 0, "minAvailableReplicas": 0},
        ]}])
    );
    assert_eq!(
        find(&status, "SubRolesAssigned").unwrap().reason,
        "Assigned"
    );
    assert_eq!(
        find(&status, "MinimumReplicasAvailable").unwrap().message,
        "Below minimum availability: a (0 of 3), a/y (0 of 2), a/x (0 of 1)"
    );
}

#[test]
fn previous_counts_are_kept_while_the_groups_cannot_be_read() {
    let sub_roles = json!([{"name": "x", "replicas": 2}, {"name": "y", "replicas": 1}]);
    let spec = json!({"roles": [role("a", json!({"subRoles": sub_roles}))]});
    let before = json!({"roleStatuses": [{"name": "a", "replicas": 3, "subRoleStatuses": [
        {"name": "x", "replicas": 2},
        {"name": "y", "replicas": 1},
    ]}]});
    let status = status(spec, before, vec![ready("new", "a", 4)]);
    let replicas = Vec::from_iter(status.entries().iter().map(|entry| entry.replicas));
    assert_eq!(replicas, [3, 2, 1]);
}

#[test]
fn reconciling_and_stalled_follow_the_children_of_the_target_revision() {
    let kinds = ["Available", RECONCILING, STALLED, REPLICA_FAILURE];
    for (revision, ready, on_child, expected) in [
        ("new", 2, "Available", vec!["Available"]),
        ("new", 1, "Progressing", vec![RECONCILING]),
        ("new", 1, STALLED, vec![STALLED]),
        (
            "new",
            2,
            REPLICA_FAILURE,
            vec![RECONCILING, REPLICA_FAILURE],
        ),
        ("old", 1, STALLED, vec![RECONCILING]),
    ] {
        let reported = json!({"observedGeneration": 1, "record": null, "conditions": [condition(on_child, "True", "ChildReason", 1)]});
        let child = patched(
            &sized(0, revision, "a", ChildCounts::all(2).ready(ready)),
            json!({"status": reported}),
        );
        let before = json!({"conditions": kinds.map(|kind| condition(kind, "True", "Old", 6))});
        let status = status(
            json!({"roles": [role("a", json!({}))]}),
            before,
            vec![child],
        );
        let is_true = |kind: &&str| find(&status, kind).is_some_and(|found| found.status == "True");
        assert_eq!(
            kinds.into_iter().filter(is_true).collect::<Vec<_>>(),
            expected
        );
        assert!(status.conditions.iter().all(|found| found.reason != "Old"));
    }
}

#[test]
fn phase_follows_the_record_of_a_child_and_not_its_conditions() {
    let shown = [STALLED, REPLICA_FAILURE].map(|kind| condition(kind, "True", "Edited", 1));
    for (record, conditions, expected) in [
        (json!({"phase": "Idle"}), json!(shown), ("Idle", true)),
        (
            json!({"phase": "Exhausted"}),
            json!([]),
            ("Exhausted", false),
        ),
        (
            json!({"phase": "Idle", "writeFailure": "Other"}),
            json!([]),
            ("Idle", false),
        ),
    ] {
        let reported = json!({"observedGeneration": 1, "record": record, "conditions": conditions});
        let child = patched(&ready("new", "a", 2), json!({"status": reported}));
        let spec = json!({"roles": [role("a", json!({}))]});
        let found = status(spec, json!({}), vec![child]).record;
        let phase = format!("{:?}", found.phase);
        assert_eq!((phase.as_str(), found.available), expected, "{record}");
    }
}

#[test]
fn progressing_repeats_the_report_of_a_child_with_unschedulable_pods() {
    for (revision, reason, is_repeated) in [
        ("new", "GroupUnschedulable", true),
        ("new", "GroupsProgressing", false),
        ("old", "GroupUnschedulable", false),
    ] {
        let mut report = condition("Progressing", "True", reason, 1);
        report["message"] = json!("no capacity");
        let child = patched(
            &sized(0, revision, "a", ChildCounts::all(2).ready(1)),
            json!({"status": {"conditions": [report]}}),
        );
        let spec = json!({"roles": [role("a", json!({}))]});
        let status = status(spec, json!({}), vec![child]);
        let message = &find(&status, "Progressing").unwrap().message;
        assert_eq!(message.ends_with(": no capacity"), is_repeated, "{message}");
    }
}

#[test]
fn progressing_repeats_the_report_of_each_child_that_has_lost_a_group() {
    let children = ["a", "b"].map(|name| {
        let mut report = condition(RECONCILING, "True", "GroupsProgressing", 1);
        report["message"] = json!(format!("not ready: {name}-0"));
        patched(
            &sized(0, "new", name, ChildCounts::all(2).ready(1)),
            json!({"status": {"conditions": [report]}}),
        )
    });
    let spec = json!({"roles": [role("a", json!({})), role("b", json!({}))]});
    let before = json!({"conditions": [condition("Available", "True", "AllRolesReady", 7)]});
    let status = status(spec, before, children.into());
    let message = &find(&status, "Progressing").unwrap().message;
    for lost in ["not ready: a-0", "not ready: b-0"] {
        assert!(message.contains(lost), "{message}");
    }
}

#[test]
fn available_has_the_state_and_the_cause_of_a_child() {
    for (revision, kind, reason, first_start, outage) in [
        ("new", "PodsFailing", "CrashLoop", "CrashLoop", "CrashLoop"),
        (
            "new",
            "PodsFailing",
            "ImagePullError",
            "ImagePullError",
            "ImagePullError",
        ),
        ("new", "NodeLost", "NodeLost", "NodeLost", "NodeLost"),
        (
            "new",
            "Progressing",
            "GroupUnschedulable",
            "Unschedulable",
            "Unschedulable",
        ),
        (
            "new",
            REPLICA_FAILURE,
            "FailedCreate",
            "ReplicaFailure",
            "ReplicaFailure",
        ),
        (
            "new",
            RECONCILING,
            "WorkersNotReady",
            "Starting",
            "NotServing",
        ),
        ("new", STALLED, "TemplateRejected", "Stalled", "NotServing"),
        // The rollout replaces these children.
        (
            "old",
            "PodsFailing",
            "ImagePullError",
            "RollingOut",
            "NotServing",
        ),
        (
            "old",
            "Progressing",
            "GroupUnschedulable",
            "RollingOut",
            "NotServing",
        ),
    ] {
        for (stored, value, state) in [
            ("", "Unknown", first_start),
            ("Available=True", "False", outage),
        ] {
            let reported = json!({"observedGeneration": 1, "record": null, "conditions": [condition(kind, "True", reason, 1)]});
            let child = sized(0, revision, "a", ChildCounts::all(2).ready(0));
            let status = status(
                json!({"roles": [role("a", json!({}))]}),
                json!({"conditions": parse_conditions(stored)}),
                vec![patched(&child, json!({"status": reported}))],
            );
            let found = find(&status, "Available").unwrap();
            assert_eq!(
                [&*found.status, &found.reason, &status.state],
                [value, state, state]
            );
            assert_eq!(
                found.message.ends_with(": before"),
                revision == "new",
                "{found:?}"
            );
        }
    }
}

#[test]
fn available_set_reports_what_blocks_the_surge_eviction_of_a_child() {
    let surge_eviction = |role, state, reason| {
        let conditions = [
            condition("Available", "True", "AllGroupsReady", 1),
            condition("SurgeEviction", "True", reason, 1),
            condition("PodsFailing", "True", "ImagePullError", 1),
        ];
        let reported = json!({"observedGeneration": 1, "state": state, "conditions": conditions, "availableReplicas": 2});
        patched(&ready("new", role, 2), json!({"status": reported}))
    };
    for (of_child, state, reason) in [
        ("SurgeEviction", "SurgeEviction", "FinishingReplacement"),
        ("Stalled", "SurgeEviction", "FinishingReplacement"),
        ("ImagePullError", "ImagePullError", "ReplacementTimedOut"),
        ("Unschedulable", "Unschedulable", "ReplacementTimedOut"),
        ("ReplicaFailure", "ReplicaFailure", "ReplacementTimedOut"),
    ] {
        let children = vec![
            surge_eviction("a", "SurgeEviction", "FinishingReplacement"),
            surge_eviction("b", of_child, "ReplacementTimedOut"),
        ];
        let spec = json!({"roles": [role("a", json!({})), role("b", json!({}))]});
        let status = status(spec, json!({}), children);
        assert!(find_true(&status.conditions, "Available").is_some());
        assert_eq!(status.state, state);
        let quoted = find_true(&status.conditions, "SurgeEviction").unwrap();
        assert_eq!(quoted.reason, reason, "{of_child}");
    }
}

#[test]
fn new_problem_leaves_one_warning() {
    for kind in ["NodeLost", "PodsFailing", REPLICA_FAILURE] {
        let reported = json!({"conditions": [condition(kind, "True", "Reason", 1)]});
        let status = serde_json::from_value(reported.clone()).unwrap();
        for (stored, expected) in [(json!({}), vec![kind]), (reported, vec![])] {
            let ds = ds_with("pd", json!({"roles": []}), json!({"status": stored}));
            let warnings = events::problems(&ds, &status);
            let reasons: Vec<_> = warnings.iter().map(|event| event.reason).collect();
            assert_eq!(reasons, expected);
        }
    }
}

#[test]
fn child_of_a_removed_slice_does_not_stall_the_set() {
    let conditions = [condition(STALLED, "True", "ChildReason", 1)];
    let reported = json!({"status": {"observedGeneration": 1, "conditions": conditions}});
    let removed = patched(
        &sized(1, "new", "a", ChildCounts::all(2).ready(1)),
        reported,
    );
    let spec = json!({"roles": [role("a", json!({}))]});
    let status = status(spec, json!({}), vec![ready("new", "a", 2), removed]);
    assert!(find_true(&status.conditions, STALLED).is_none());
}

#[test]
fn reports_why_a_child_or_scaler_cannot_be_created() {
    for (mode, is_name_taken, expected) in [
        ("Static", false, "-a: exceeded quota"),
        (
            "External",
            false,
            "DisaggregatedSetRoleScaler pd-a: exceeded quota",
        ),
        ("Static", true, "is not controlled by DisaggregatedSet pd"),
    ] {
        let spec = json!({"roles": [role("a", json!({"scaling": {"mode": mode}}))]});
        let mut observed = snapshot(ds_with("pd", spec, json!({})), vec![]);
        if is_name_taken {
            let name = format!("pd-0-{}-a", observed.target.revision);
            observed
                .name_conflicts
                .insert(name.as_str().into(), lws(&name, json!({})));
        }
        let plan = plan(&observed, NOW);
        let mut executor = Executor::new(plan.plan.steps.clone());
        while let Some(request) = executor.next_request() {
            executor.handle_response(match request {
                lws_plan::executor::Request::Create { .. } => Err(Failure {
                    kind: ErrorKind::Rejected,
                    message: "exceeded quota".into(),
                    retry_after: None,
                }),
                _ => Ok(json!({})),
            });
        }
        assert!(!executor.outcome().aborted);
        let steps = plan_status(&observed, &plan, executor.outcome(), NOW).steps;
        let Intent::Patch { body, .. } = &steps[0].intent else {
            panic!("{steps:?}")
        };
        let mut status = json!({});
        json_patch::merge(&mut status, &body["status"]);
        let status = serde_json::from_value(status).unwrap();
        let found = find(&status, REPLICA_FAILURE).unwrap();
        assert!(found.message.ends_with(expected), "{found:?}");
    }
}

#[test]
fn revision_is_not_finished_without_a_ready_group() {
    for (replicas, expected) in [(0, vec![]), (2, vec!["new"])] {
        let spec = json!({"roles": [role("decode", json!({"spec": {"replicas": replicas}}))]});
        let found = status(spec, json!({}), vec![ready("new", "decode", replicas)]);
        assert_eq!(found.record.finished_revisions, expected, "{replicas}");
    }
}
