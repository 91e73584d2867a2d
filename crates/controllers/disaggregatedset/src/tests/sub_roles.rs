//! The annotations and pod labels that one reconcile writes for sub-roles.

use std::sync::Arc;

use lws_api::names::{ds_annotation, ds_label};
use lws_fixtures::{NOW, StepExt, assert_requires_current, format_steps, parse_sub_roles};
use lws_model::{Ds, Kind};
use lws_plan::{Intent, OnError, Reason};
use serde_json::{Value, json};

use super::fixture::{child, current_observation, ds, labeled_group, patched, scaler, snapshot};
use super::reconcile::{checked_steps, planned, reasons, status_steps};
use crate::children::DsChild;
use crate::{DsPlan, DsSnapshot};

/// Builds a DisaggregatedSet with one role and these sub-roles, which may be null.
pub(super) fn sample_ds(sub_roles: Value, patch: Value) -> Ds {
    let mut role = json!({"name": "a", "subRoles": sub_roles,
        "spec": {"leaderWorkerTemplate": {"workerTemplate": {"spec": {"containers": []}}}}});
    json_patch::merge(&mut role, &patch);
    ds("pd", json!({"roles": [role]}))
}

pub(super) fn sub_role_specs(x: u32, y: u32) -> Value {
    json!([{"name": "x", "replicas": x}, {"name": "y", "replicas": y}])
}

/// Builds the child of the target revision.
pub(super) fn current(ds: &Ds, replicas: u32, annotations: Value) -> DsChild {
    let revision = snapshot(ds.clone(), vec![]).target.hash;
    let patch = json!({"metadata": {"annotations": {
            ds_annotation::CONTENT_HASH: revision, ds_annotation::INITIAL_REPLICAS: replicas.to_string()}},
        "spec": {"replicas": replicas}});
    let created = child("pd", 0, &revision, "a", patch);
    patched(&created, json!({"metadata": {"annotations": annotations}}))
}

/// Builds the annotations of a converged child.
pub(super) fn count_annotations(counts: &str) -> Value {
    json!({ds_annotation::SUBROLE_REPLICAS: counts, ds_annotation::INITIAL_SUBROLE_REPLICAS: counts})
}

/// Builds a snapshot from one string per group with one sub-role word per pod.
pub(super) fn with_groups(ds: Ds, child: DsChild, groups: &[&str]) -> DsSnapshot {
    let groups = (0..).zip(groups).map(|(ordinal, labels)| {
        let labels = parse_sub_roles(labels).map(|word| word.label.unwrap_or_default());
        labeled_group("c", ordinal, &labels.collect::<Vec<_>>())
    });
    let observation = current_observation(child.replicas(), groups.collect());
    let name = child.name().clone();
    let mut observed = snapshot(ds, vec![child]);
    observed.observations.insert(name, Ok(observation));
    observed
}

fn written(plan: &DsPlan) -> Value {
    let [step] = plan.plan.steps.as_slice() else {
        panic!("{:?}", format_steps(&plan.plan.steps));
    };
    step.body()
}

#[test]
fn new_child_gets_counts_and_baseline_in_one_patch() {
    let ds = sample_ds(sub_role_specs(2, 1), json!({}));
    let child = current(&ds, 3, json!({}));
    let plan = planned(&with_groups(ds, child, &["-", "-", "-"]));
    let counts = r#"{"x":2,"y":1}"#;
    assert_eq!(
        written(&plan),
        json!({"metadata": {"annotations": count_annotations(counts)}})
    );
    assert_eq!(plan.plan.requeue_after.map(|wait| wait.as_secs()), Some(1));
}

#[test]
fn labels_workers_first_and_skips_matching_pods() {
    let ds = sample_ds(sub_role_specs(1, 1), json!({}));
    let child = current(&ds, 2, count_annotations(r#"{"x":1,"y":1}"#));
    let plan = planned(&with_groups(ds, child, &["x x x", "- - y"]));
    let steps = &plan.plan.steps;
    assert_eq!(format_steps(steps), ["patch Pod c-1-1", "patch Pod c-1"]);
    let label = json!({"metadata": {"labels": {ds_label::SUBROLE: "y"}}});
    assert!(steps.iter().all(|step| step.body() == label));
    assert!(
        steps.iter().all(
            |step| step.reason == Reason::GroupReassigned && step.on_error == OnError::Continue
        )
    );
    let Intent::Patch { precondition, .. } = &steps[0].intent else {
        panic!("a patch")
    };
    assert_eq!(
        (
            precondition.uid.as_str(),
            precondition.resource_version.as_deref()
        ),
        ("c-1-1-uid", Some("4"))
    );
}

/// A group can take minutes to terminate. A scale-up in that time must not send it traffic again.
#[test]
fn terminating_group_is_neither_labeled_nor_awaited() {
    let ds = sample_ds(sub_role_specs(1, 1), json!({}));
    let child = current(&ds, 2, count_annotations(r#"{"x":1,"y":1}"#));
    let name = child.name().clone();
    let reported = |is_terminating: bool| {
        let mut observed = with_groups(ds.clone(), child.clone(), &["x", "-"]);
        let observation = observed
            .observations
            .get_mut(&name)
            .expect("an observation");
        let group = &mut observation.as_mut().expect("readable groups").groups[1];
        let leader = Arc::make_mut(&mut group.group.leader);
        leader.meta.deletion_timestamp = is_terminating.then_some(NOW);
        let plan = planned(&observed);
        let status = status_steps(&observed);
        let conditions = status[0].body()["status"]["conditions"].clone();
        let conditions = conditions.as_array().cloned().unwrap_or_default();
        let assigned = conditions
            .into_iter()
            .find(|found| found["type"] == "SubRolesAssigned");
        (
            format_steps(&plan.plan.steps),
            assigned.expect("a condition")["status"].clone(),
        )
    };
    assert_eq!(
        reported(false),
        (vec!["patch Pod c-1".to_owned()], json!("False"))
    );
    assert_eq!(reported(true), (vec![], json!("True")));
}

#[test]
fn counts_and_replicas_change_in_one_patch() {
    let ds = sample_ds(sub_role_specs(2, 2), json!({}));
    let child = current(&ds, 2, count_annotations(r#"{"x":1,"y":1}"#));
    let limits = json!({"spec": {"rolloutStrategy": {"type": "RollingUpdate",
        "rollingUpdateConfiguration": {"maxSurge": "50%", "maxUnavailable": 0}}}});
    let plan = planned(&with_groups(ds.clone(), child.clone(), &["x", "y"]));
    let counts = r#"{"x":2,"y":2}"#;
    let baseline = json!({"metadata": {"annotations": {
        ds_annotation::INITIAL_REPLICAS: "4", ds_annotation::INITIAL_SUBROLE_REPLICAS: counts}}});
    assert_eq!(written(&plan), baseline, "the baseline is written first");
    let mut annotations = count_annotations(r#"{"x":1,"y":1}"#);
    json_patch::merge(&mut annotations, &baseline["metadata"]["annotations"]);
    let child = patched(&current(&ds, 2, annotations), limits);
    let plan = planned(&with_groups(ds, child, &["x", "y"]));
    assert_eq!(
        written(&plan),
        json!({"metadata": {"annotations": {ds_annotation::SUBROLE_REPLICAS: counts}},
            "spec": {"replicas": 4, "rolloutStrategy": {"rollingUpdateConfiguration": {"maxSurge": 0, "maxUnavailable": 1}}}}),
        "the same patch replaces percentages"
    );
    assert!(
        plan.plan.steps[0].on_success.is_empty(),
        "only rollouts emit events"
    );
}

#[test]
fn scale_down_records_a_plan_then_relabels_then_scales() {
    let ds = sample_ds(sub_role_specs(1, 1), json!({}));
    let counts = r#"{"x":2,"y":1}"#;
    let reconcile = |plan: Option<&str>, groups: &[&str]| {
        let mut annotations = count_annotations(r#"{"x":1,"y":1}"#);
        annotations[ds_annotation::SUBROLE_REPLICAS] = json!(counts);
        annotations[ds_annotation::INITIAL_REPLICAS] = json!("2");
        if let Some(plan) = plan {
            annotations[ds_annotation::SUBROLE_SCALE_PLAN] = json!(plan);
        }
        planned(&with_groups(
            ds.clone(),
            current(&ds, 3, annotations),
            groups,
        ))
    };
    let plan = r#"{"x":1,"y":1}"#;
    assert_eq!(
        written(&reconcile(None, &["x", "x", "y"])),
        json!({"metadata": {"annotations": {ds_annotation::SUBROLE_PLAN: plan}}})
    );
    let next = reconcile(Some(plan), &["x", "x", "y"]);
    assert_eq!(
        format_steps(&next.plan.steps),
        ["patch Pod c-1", "patch Pod c-2"],
        "the highest ordinal passes its label to a remaining group"
    );
    let labels = next
        .plan
        .steps
        .iter()
        .map(|step| step.body()["metadata"]["labels"][ds_label::SUBROLE].take());
    assert_eq!(labels.collect::<Vec<_>>(), [json!("y"), json!(null)]);
    assert_eq!(
        written(&reconcile(Some(plan), &["x", "y", "-"])),
        json!({"metadata": {"annotations": {
                ds_annotation::SUBROLE_REPLICAS: plan, ds_annotation::SUBROLE_SCALE_PLAN: null}},
            "spec": {"replicas": 2}}),
        "the legacy plan annotation is removed too"
    );
}

#[test]
fn removing_sub_roles_clears_labels_then_annotations() {
    let ds = sample_ds(json!(null), json!({"spec": {"replicas": 2}}));
    let counts = r#"{"x":1,"y":1}"#;
    let reconcile = |annotations: Value, groups: &[&str]| {
        let child = current(&ds, 2, annotations);
        planned(&with_groups(ds.clone(), child, groups))
    };
    let plan = reconcile(count_annotations(counts), &["x", "y"]);
    let removal = json!({ds_annotation::SUBROLE_PLAN: r#"{"":2}"#});
    assert_eq!(
        written(&plan),
        json!({"metadata": {"annotations": removal}})
    );
    let mut annotations = count_annotations(counts);
    json_patch::merge(&mut annotations, &removal);
    let plan = reconcile(annotations.clone(), &["x", "y"]);
    assert_eq!(
        format_steps(&plan.plan.steps),
        ["patch Pod c-0", "patch Pod c-1"]
    );
    let plan = reconcile(annotations, &["-", "-"]);
    let gone = json!({ds_annotation::SUBROLE_REPLICAS: null,
        ds_annotation::INITIAL_SUBROLE_REPLICAS: null, ds_annotation::SUBROLE_PLAN: null});
    assert_eq!(written(&plan), json!({"metadata": {"annotations": gone}}));
}

/// Builds a rollout of sub-roles `x` and `y`, with these annotations on the old child.
fn rolling(mut old: Value) -> DsSnapshot {
    let surge = json!({"type": "RollingUpdate", "rollingUpdateConfiguration": {"maxSurge": 1, "maxUnavailable": 0}});
    let ds = sample_ds(
        sub_role_specs(1, 1),
        json!({"spec": {"rolloutStrategy": surge}}),
    );
    old[ds_annotation::CONTENT_HASH] = json!("old");
    old[ds_annotation::INITIAL_REPLICAS] = json!("2");
    let spec = json!({"replicas": 2, "startupPolicy": "LeaderReady"});
    let patch = json!({"metadata": {"annotations": old}, "spec": spec});
    let old = child("pd", 0, "old", "a", patch);
    let mut annotations = count_annotations(r#"{"x":0,"y":0}"#);
    annotations[ds_annotation::INITIAL_SUBROLE_REPLICAS] = json!(r#"{"x":1,"y":1}"#);
    annotations[ds_annotation::INITIAL_REPLICAS] = json!("2");
    let new = current(&ds, 0, annotations);
    let mut observed = with_groups(ds, old, &["x", "y"]);
    let empty = current_observation(0, Vec::new());
    observed.observations.insert(new.name().clone(), Ok(empty));
    observed.children.list.push(new.clone());
    observed.target.revision = new.revision().to_owned();
    observed
}

#[test]
fn sub_role_rollout_emits_scaling_events() {
    let plan = planned(&rolling(count_annotations(r#"{"x":1,"y":1}"#)));
    assert_eq!(reasons(&plan), Vec::<&str>::new());
    let reported = plan.plan.steps.iter().flat_map(|step| &step.on_success);
    let reported: Vec<_> = reported.map(|event| event.reason).collect();
    assert_eq!(reported, ["ScalingUp"]);
}

#[test]
fn reports_a_plan_that_waits_for_the_leader_stateful_set() {
    let mut annotations = count_annotations(r#"{"x":1,"y":1}"#);
    annotations[ds_annotation::SUBROLE_PLAN] = json!(r#"{"x":1,"y":0}"#);
    let mut observed = rolling(annotations);
    let old = observed.children.list[0].name().clone();
    let observation = observed.observations.get_mut(&old).expect("an observation");
    observation.as_mut().expect("readable groups").is_observed = false;
    let plan = planned(&observed);
    assert_eq!(reasons(&plan), ["RevisionDrainBlocked"]);
    let note = plan.plan.events[0].note.clone();
    assert!(note.contains(&*old), "{note}");
}

#[test]
fn error_in_reading_the_groups_prevents_relabeling() {
    let ds = sample_ds(sub_role_specs(1, 1), json!({}));
    let child = current(&ds, 3, count_annotations(r#"{"x":2,"y":1}"#));
    let mut observed = with_groups(ds, child, &["x", "x", "y"]);
    for observation in observed.observations.values_mut() {
        *observation = Err("leader pod ns/c-0 has no valid size annotation".to_owned());
    }
    let plan = planned(&observed);
    assert!(plan.plan.steps.is_empty());
    assert_eq!(plan.plan.requeue_after.map(|wait| wait.as_secs()), Some(1));
    assert_eq!(plan.plan.errors.len(), 1);
}

#[test]
fn child_that_someone_else_scaled_returns_to_its_recorded_counts() {
    let ds = sample_ds(sub_role_specs(1, 2), json!({}));
    let child = current(&ds, 2, count_annotations(r#"{"x":1,"y":2}"#));
    let plan = planned(&with_groups(ds, child, &["x", "y"])).plan;
    assert!(plan.errors.is_empty(), "{:?}", plan.errors);
    assert_eq!(plan.steps[0].body()["spec"]["replicas"], 3);
}

#[test]
fn only_the_target_child_gets_the_new_rollout_limits() {
    let observed = rolling(count_annotations(r#"{"x":1,"y":1}"#));
    assert_eq!(
        written(&planned(&observed))["spec"]["rolloutStrategy"]["rollingUpdateConfiguration"],
        json!({"maxSurge": 1, "maxUnavailable": 0})
    );
}

#[test]
fn converged_sub_roles_cause_no_requests() {
    let ds = sample_ds(sub_role_specs(1, 1), json!({}));
    let child = current(&ds, 2, count_annotations(r#"{"x":1,"y":1}"#));
    let plan = planned(&with_groups(ds, child, &["y", "x"]));
    assert!(plan.plan.steps.is_empty() && plan.plan.requeue_after.is_none());
}

#[test]
fn status_counts_the_groups_of_each_sub_role() {
    let ds = sample_ds(sub_role_specs(3, 1), json!({}));
    let child = current(&ds, 4, count_annotations(r#"{"x":3,"y":1}"#));
    let mut observed = with_groups(ds, child, &["x", "x", "x", "y"]);
    for observation in observed.observations.values_mut().flatten() {
        observation.groups[0].group.is_ready = false;
    }
    let status = status_steps(&observed);
    let sub_roles = &status[0].body()["status"]["roleStatuses"][0]["subRoleStatuses"];
    for (field, expected) in [
        ("replicas", [3, 1]),
        ("updatedReplicas", [3, 1]),
        ("readyReplicas", [2, 1]),
        ("availableReplicas", [2, 1]),
    ] {
        let actual = [0, 1].map(|index| sub_roles[index][field].clone());
        assert_eq!(actual, expected.map(|count| json!(count)), "{field}");
    }
}

#[test]
fn old_group_is_assigned_only_if_its_child_records_replicas_for_its_sub_role() {
    for (counts, expected) in [(r#"{"x":1,"y":1}"#, "True"), (r#"{"x":2,"y":0}"#, "False")] {
        let status = status_steps(&rolling(count_annotations(counts)));
        let body = status[0].body();
        let conditions = body["status"]["conditions"].as_array();
        let mut conditions = conditions.into_iter().flatten();
        let assigned = conditions.find(|found| found["type"] == "SubRolesAssigned");
        let assigned = assigned.expect("a condition");
        assert_eq!(assigned["status"], expected, "{counts}");
    }
}

#[test]
fn old_group_without_a_sub_role_still_counts_for_its_role() {
    let mut observed = rolling(count_annotations(r#"{"x":1,"y":1}"#));
    let old = Arc::make_mut(&mut observed.children.list[0].lws);
    // Only two of these groups have a label.
    old.status.replicas = 3;
    let status = status_steps(&observed);
    assert_eq!(status[0].body()["status"]["roleStatuses"][0]["replicas"], 3);
}

#[test]
fn sub_roles_are_not_changed_from_a_stale_spec_or_scaler() {
    let specs =
        json!([{"name": "x", "scaling": {"mode": "External"}}, {"name": "y", "replicas": 1}]);
    let mut ds = sample_ds(specs, json!({}));
    let no_delay = json!({"subRoleScaleDelaySeconds": 0});
    ds.spec.scaling_policy = serde_json::from_value(no_delay).expect("a policy");
    let child = current(&ds, 3, count_annotations(r#"{"x":2,"y":1}"#));
    let mut observed = with_groups(ds, child, &["x", "x", "y"]);
    observed.scalers = vec![scaler("pd", "a", "x", 1)];
    let steps = checked_steps(&observed);
    for kind in [Kind::DisaggregatedSet, Kind::RoleScaler] {
        assert_requires_current(kind, &steps, Reason::ChildDiffers);
    }
}
