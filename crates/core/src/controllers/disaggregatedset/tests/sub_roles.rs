//! The annotations and pod labels that one reconcile writes for sub-roles.

use std::sync::Arc;

use jiff::Timestamp;
use lws_api::names::{ds_annotation, ds_label};
use serde_json::{Value, json};

use super::fixture::{acknowledged, child, ds, labelled_group, patched, snapshot};
use super::reconcile::{body, planned, reasons, verbs};
use crate::controllers::disaggregatedset::children::Child;
use crate::controllers::disaggregatedset::{SetPlan, Snapshot, report};
use crate::model::Ds;
use crate::plan::outcome::Outcome;
use crate::plan::{IfFailed, Intent, Why};

const NOW: Timestamp = Timestamp::UNIX_EPOCH;

/// Builds a DisaggregatedSet with one role and these sub-roles, which may be null.
fn set(shares: Value, patch: Value) -> Ds {
    let mut role = json!({"name": "a", "subRoles": shares,
        "spec": {"leaderWorkerTemplate": {"workerTemplate": {"spec": {"containers": []}}}}});
    json_patch::merge(&mut role, &patch);
    ds("pd", json!({"roles": [role]}))
}

fn shares(x: u32, y: u32) -> Value {
    json!([{"name": "x", "replicas": x}, {"name": "y", "replicas": y}])
}

/// Builds the child of the target revision.
fn current(set: &Ds, replicas: u32, annotations: Value) -> Child {
    let revision = snapshot(set.clone(), vec![]).target.hash;
    let marked = json!({"metadata": {"annotations": {
            ds_annotation::CONTENT_HASH: revision, ds_annotation::INITIAL_REPLICAS: replicas.to_string()}},
        "spec": {"replicas": replicas}});
    let made = child("pd", 0, &revision, "a", marked);
    patched(&made, json!({"metadata": {"annotations": annotations}}))
}

/// Builds the annotations of a converged child.
fn issued(counts: &str) -> Value {
    json!({ds_annotation::SUBROLE_REPLICAS: counts, ds_annotation::INITIAL_SUBROLE_REPLICAS: counts})
}

/// Builds a snapshot from one string per group with one label per pod; `-` omits the label.
fn seen(set: Ds, child: Child, groups: &[&str]) -> Snapshot {
    let groups = (0..).zip(groups).map(|(ordinal, labels)| {
        let labels = labels.split(' ').map(|label| label.trim_matches('-'));
        labelled_group("c", ordinal, &labels.collect::<Vec<_>>())
    });
    let observation = acknowledged(child.replicas(), groups.collect());
    let name = child.name().clone();
    let mut seen = snapshot(set, vec![child]);
    seen.observations.insert(name, Ok(observation));
    seen
}

fn written(plan: &SetPlan) -> &Value {
    let [step] = plan.plan.steps.as_slice() else {
        panic!("{:?}", verbs(&plan.plan.steps));
    };
    body(step)
}

#[test]
fn new_child_gets_counts_and_baseline_in_one_patch() {
    let set = set(shares(2, 1), json!({}));
    let child = current(&set, 3, json!({}));
    let plan = planned(&seen(set, child, &["-", "-", "-"]));
    let counts = r#"{"x":2,"y":1}"#;
    assert_eq!(
        *written(&plan),
        json!({"metadata": {"annotations": issued(counts)}})
    );
    assert_eq!(plan.plan.wake_after.map(|wait| wait.as_secs()), Some(1));
}

#[test]
fn labels_workers_first_and_skips_matching_pods() {
    let set = set(shares(1, 1), json!({}));
    let child = current(&set, 2, issued(r#"{"x":1,"y":1}"#));
    let plan = planned(&seen(set, child, &["x x x", "- - y"]));
    let steps = &plan.plan.steps;
    assert_eq!(verbs(steps), ["patch Pod c-1-1", "patch Pod c-1"]);
    let label = json!({"metadata": {"labels": {ds_label::SUBROLE: "y"}}});
    assert!(steps.iter().all(|step| *body(step) == label));
    assert!(
        steps
            .iter()
            .all(|step| step.why == Why::GroupReassigned && step.if_failed == IfFailed::Continue)
    );
    let Intent::Patch {
        uid,
        resource_version,
        ..
    } = &steps[0].intent
    else {
        panic!("a patch")
    };
    assert_eq!(
        (uid.as_str(), resource_version.as_deref()),
        ("c-1-1-uid", Some("4"))
    );
}

/// A group can take minutes to terminate. A scale-up in that time must not send it traffic again.
#[test]
fn terminating_group_is_neither_labeled_nor_awaited() {
    let set = set(shares(1, 1), json!({}));
    let child = current(&set, 2, issued(r#"{"x":1,"y":1}"#));
    let name = child.name().clone();
    let told = |is_ending: bool| {
        let mut seen = seen(set.clone(), child.clone(), &["x", "-"]);
        let observation = seen.observations.get_mut(&name).expect("an observation");
        let group = &mut observation.as_mut().expect("readable groups").groups[1];
        let leader = Arc::make_mut(&mut group.leader);
        leader.meta.deleted = is_ending.then_some(NOW);
        let plan = planned(&seen);
        let status = report(&seen, &plan, &Outcome::default(), NOW);
        let conditions = body(&status[0])["status"]["conditions"].clone();
        let conditions = conditions.as_array().cloned().unwrap_or_default();
        let assigned = conditions
            .into_iter()
            .find(|found| found["type"] == "SubRolesAssigned");
        (
            verbs(&plan.plan.steps),
            assigned.expect("a condition")["status"].clone(),
        )
    };
    assert_eq!(
        told(false),
        (vec!["patch Pod c-1".to_owned()], json!("False"))
    );
    assert_eq!(told(true), (vec![], json!("True")));
}

#[test]
fn counts_and_replicas_change_in_one_patch() {
    let set = set(shares(2, 2), json!({}));
    let child = current(&set, 2, issued(r#"{"x":1,"y":1}"#));
    let budget = json!({"spec": {"rolloutStrategy": {"type": "RollingUpdate",
        "rollingUpdateConfiguration": {"maxSurge": "50%", "maxUnavailable": 0}}}});
    let plan = planned(&seen(set.clone(), child.clone(), &["x", "y"]));
    let counts = r#"{"x":2,"y":2}"#;
    let baseline = json!({"metadata": {"annotations": {
        ds_annotation::INITIAL_REPLICAS: "4", ds_annotation::INITIAL_SUBROLE_REPLICAS: counts}}});
    assert_eq!(*written(&plan), baseline, "the baseline is written first");
    let mut annotations = issued(r#"{"x":1,"y":1}"#);
    json_patch::merge(&mut annotations, &baseline["metadata"]["annotations"]);
    let child = patched(&current(&set, 2, annotations), budget);
    let plan = planned(&seen(set, child, &["x", "y"]));
    assert_eq!(
        *written(&plan),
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
    let set = set(shares(1, 1), json!({}));
    let counts = r#"{"x":2,"y":1}"#;
    let passed = |plan: Option<&str>, groups: &[&str]| {
        let mut annotations = issued(r#"{"x":1,"y":1}"#);
        annotations[ds_annotation::SUBROLE_REPLICAS] = json!(counts);
        annotations[ds_annotation::INITIAL_REPLICAS] = json!("2");
        if let Some(plan) = plan {
            annotations[ds_annotation::SUBROLE_SCALE_PLAN] = json!(plan);
        }
        planned(&seen(set.clone(), current(&set, 3, annotations), groups))
    };
    let plan = r#"{"x":1,"y":1}"#;
    assert_eq!(
        *written(&passed(None, &["x", "x", "y"])),
        json!({"metadata": {"annotations": {ds_annotation::SUBROLE_PLAN: plan}}})
    );
    let next = passed(Some(plan), &["x", "x", "y"]);
    assert_eq!(
        verbs(&next.plan.steps),
        ["patch Pod c-1", "patch Pod c-2"],
        "the highest ordinal passes its label to a remaining group"
    );
    let labels = next
        .plan
        .steps
        .iter()
        .map(|step| &body(step)["metadata"]["labels"][ds_label::SUBROLE]);
    assert_eq!(labels.collect::<Vec<_>>(), [&json!("y"), &json!(null)]);
    assert_eq!(
        *written(&passed(Some(plan), &["x", "y", "-"])),
        json!({"metadata": {"annotations": {
                ds_annotation::SUBROLE_REPLICAS: plan, ds_annotation::SUBROLE_SCALE_PLAN: null}},
            "spec": {"replicas": 2}}),
        "the legacy plan annotation is removed too"
    );
}

#[test]
fn removing_sub_roles_clears_labels_then_annotations() {
    let set = set(json!(null), json!({"spec": {"replicas": 2}}));
    let counts = r#"{"x":1,"y":1}"#;
    let child = |annotations: Value| current(&set, 2, annotations);
    let plan = planned(&seen(set.clone(), child(issued(counts)), &["x", "y"]));
    let removal = json!({ds_annotation::SUBROLE_PLAN: r#"{"":2}"#});
    assert_eq!(
        *written(&plan),
        json!({"metadata": {"annotations": removal}})
    );
    let mut annotations = issued(counts);
    json_patch::merge(&mut annotations, &removal);
    let plan = planned(&seen(set.clone(), child(annotations.clone()), &["x", "y"]));
    assert_eq!(verbs(&plan.plan.steps), ["patch Pod c-0", "patch Pod c-1"]);
    let plan = planned(&seen(set.clone(), child(annotations), &["-", "-"]));
    let gone = json!({ds_annotation::SUBROLE_REPLICAS: null,
        ds_annotation::INITIAL_SUBROLE_REPLICAS: null, ds_annotation::SUBROLE_PLAN: null});
    assert_eq!(*written(&plan), json!({"metadata": {"annotations": gone}}));
}

/// Builds a rollout of sub-roles `x` and `y`, with these annotations on the old child.
fn rolling(old: Value) -> Snapshot {
    let surge = json!({"type": "RollingUpdate", "rollingUpdateConfiguration": {"maxSurge": 1, "maxUnavailable": 0}});
    let set = set(shares(1, 1), json!({"spec": {"rolloutStrategy": surge}}));
    let old = child(
        "pd",
        0,
        "old",
        "a",
        json!({"metadata": {"annotations": old}, "spec": {"replicas": 2, "startupPolicy": "LeaderReady"}}),
    );
    let old = patched(
        &old,
        json!({"metadata": {"annotations": {ds_annotation::CONTENT_HASH: "old", ds_annotation::INITIAL_REPLICAS: "2"}}}),
    );
    let mut annotations = issued(r#"{"x":0,"y":0}"#);
    annotations[ds_annotation::INITIAL_SUBROLE_REPLICAS] = json!(r#"{"x":1,"y":1}"#);
    annotations[ds_annotation::INITIAL_REPLICAS] = json!("2");
    let new = current(&set, 0, annotations);
    let mut seen = seen(set, old, &["x", "y"]);
    let empty = acknowledged(0, Vec::new());
    seen.observations.insert(new.name().clone(), Ok(empty));
    seen.children.list.push(new.clone());
    seen.target.revision = new.revision().to_owned();
    seen
}

#[test]
fn sub_role_rollout_emits_scaling_events() {
    let plan = planned(&rolling(issued(r#"{"x":1,"y":1}"#)));
    assert_eq!(reasons(&plan), Vec::<&str>::new());
    let told = plan.plan.steps.iter().flat_map(|step| &step.on_success);
    let told: Vec<_> = told.map(|notice| notice.reason).collect();
    assert_eq!(told, ["ScalingUp"]);
}

#[test]
fn reports_a_plan_that_waits_for_the_leader_workload() {
    let mut annotations = issued(r#"{"x":1,"y":1}"#);
    annotations[ds_annotation::SUBROLE_PLAN] = json!(r#"{"x":1,"y":0}"#);
    let mut seen = rolling(annotations);
    let old = seen.children.list[0].name().clone();
    let observation = seen.observations.get_mut(&old).expect("an observation");
    observation
        .as_mut()
        .expect("readable groups")
        .is_acknowledged = false;
    let plan = planned(&seen);
    assert_eq!(reasons(&plan), ["RevisionDrainBlocked"]);
    let note = plan.plan.notices[0].note.clone();
    assert!(note.contains(&*old), "{note}");
}

#[test]
fn unreadable_groups_are_not_relabeled() {
    let set = set(shares(1, 1), json!({}));
    let child = current(&set, 3, issued(r#"{"x":2,"y":1}"#));
    let mut seen = seen(set, child, &["x", "x", "y"]);
    for observation in seen.observations.values_mut() {
        *observation = Err("leader pod ns/c-0 has no valid size annotation".to_owned());
    }
    let plan = planned(&seen);
    assert!(plan.plan.steps.is_empty());
    assert_eq!(plan.plan.wake_after.map(|wait| wait.as_secs()), Some(1));
    assert_eq!(plan.plan.errors.len(), 1);
}

#[test]
fn invalid_counts_cause_an_error_and_no_writes() {
    let set = set(shares(1, 1), json!({}));
    let child = current(&set, 2, issued(r#"{"x":1,"y":2}"#));
    let name = child.name().clone();
    let plan = planned(&seen(set, child, &["x", "y"]));
    assert!(plan.plan.steps.is_empty());
    assert_eq!(
        plan.plan.errors[0].message,
        format!("slice 0: sub-role counts of {name}: the counts do not add up to spec.replicas")
    );
}

#[test]
fn only_the_current_child_follows_the_rollout_budget() {
    let seen = rolling(issued(r#"{"x":1,"y":1}"#));
    assert_eq!(
        written(&planned(&seen))["spec"]["rolloutStrategy"]["rollingUpdateConfiguration"],
        json!({"maxSurge": 1, "maxUnavailable": 0})
    );
}

#[test]
fn converged_sub_roles_cause_no_requests() {
    let set = set(shares(1, 1), json!({}));
    let child = current(&set, 2, issued(r#"{"x":1,"y":1}"#));
    let plan = planned(&seen(set, child, &["y", "x"]));
    assert!(plan.plan.steps.is_empty() && plan.plan.wake_after.is_none());
}
