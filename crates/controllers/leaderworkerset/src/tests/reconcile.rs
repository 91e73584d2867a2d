//! Creation of the children of a LeaderWorkerSet, and applies of its leader StatefulSet.
//!
//! The fixture is [`demo_with`]: LeaderWorkerSet `ns/demo`, with 2 groups of 3 pods by default. A
//! string such as `"OOn"` has one [`GroupLetter`](lws_fixtures::GroupLetter) per group.

use std::sync::Arc;

use lws_api::names::annotation::POD_TERMINATION_POLICY;
use lws_api::names::label;
use lws_fixtures::{NOW, cached_map, default_lws, demo_with, failure, rejecting};
use lws_plan::executor::Request;
use lws_plan::outcome::ErrorKind;
use lws_plan::{Intent, Reason};
use serde_json::{Value, json};

use super::fixture::{
    Reconciled, Replicas, change_leader_sts, key_of, reconcile, reconcile_with, running,
    steady_state, two_ready_groups, without_children,
};
use crate::{LwsSnapshot, plan};

#[test]
fn first_reconcile_creates_all_children_in_order() {
    let object = default_lws();
    let key = key_of(&object);
    let result = reconcile(&without_children(object));
    assert_eq!(
        result.writes(),
        [
            "create ControllerRevision revision_missing",
            "create+upgrade-managed-fields StatefulSet leader_workload_missing",
            "create Service service_missing"
        ]
    );
    assert_eq!(
        result.events(),
        [
            format!(
                "Normal CreatingRevision Creating revision with key {key} for a newly created LeaderWorkerSet"
            ),
            "Normal GroupsProgressing Created leader statefulset demo".to_owned(),
        ]
    );
    assert_eq!(result.written_sts(), Replicas(2).partition(0));
    assert_eq!(
        result.status_writes(),
        ["patch LeaderWorkerSet status_differs"]
    );
    let status = result.status();
    assert_eq!(status["conditions"].as_array().unwrap().len(), 4);
    assert_eq!(result.condition("Available").unwrap(), "Unknown Starting");
    assert_eq!(status["conditions"][0]["type"], "Progressing");
    assert_eq!(status["conditions"][0]["status"], "True");
    assert_eq!(status["observedGeneration"], 1);
    assert_eq!(status["replicas"], Value::Null);
}

#[test]
fn steady_state_causes_no_writes() {
    let result = reconcile(&steady_state());
    assert!(result.writes().is_empty() && result.status_writes().is_empty());
    assert_eq!(result.plan.plan.requeue_after, None);
    assert!(result.events().is_empty() && result.plan.plan.errors.is_empty());
}

#[test]
fn any_change_to_the_stateful_set_triggers_an_apply() {
    let writes_after = |change: fn(&mut lws_model::StatefulSet)| {
        let mut snapshot = steady_state();
        change_leader_sts(&mut snapshot, change);
        reconcile(&snapshot).writes()
    };
    for writes in [
        writes_after(|sts| sts.meta.generation += 1),
        writes_after(|sts| sts.metadata_hash += 1),
        writes_after(|sts| sts.meta.uid = "recreated".into()),
        writes_after(|sts| {
            sts.replicas = 1;
            sts.meta.generation += 1;
        }),
    ] {
        assert_eq!(writes, ["apply StatefulSet leader_workload_differs"]);
    }
    assert_eq!(
        writes_after(|sts| sts.needs_managed_fields_upgrade = true),
        ["upgrade-managed-fields+apply StatefulSet leader_workload_differs"]
    );
}

#[test]
fn apply_of_the_leader_workload_has_a_resource_version_precondition() {
    let is_conditional = |snapshot: &LwsSnapshot| {
        let steps = plan(snapshot, NOW).plan.steps;
        steps.iter().find_map(|step| match &step.intent {
            Intent::Apply { precondition, .. } => Some(precondition.resource_version.is_some()),
            _ => None,
        })
    };
    let mut snapshot = steady_state();
    change_leader_sts(&mut snapshot, |sts| sts.meta.generation += 1);
    assert_eq!(is_conditional(&snapshot), Some(true), "later applies");
    snapshot.applied = None;
    assert_eq!(is_conditional(&snapshot), Some(true), "first apply");
    change_leader_sts(&mut snapshot, |sts| sts.needs_managed_fields_upgrade = true);
    assert_eq!(is_conditional(&snapshot), Some(true), "managedFields");
}

#[test]
fn leader_workload_whose_claims_are_deleted_with_the_set_is_created_only_for_a_current_set() {
    let is_checked = |when_deleted: &str| {
        let mut lws = default_lws();
        let policy = serde_json::from_value(json!({"whenDeleted": when_deleted})).unwrap();
        let template = &mut lws.spec.leader_worker_template;
        template.persistent_volume_claim_retention_policy = Some(policy);
        let steps = plan(&without_children(lws), NOW).plan.steps;
        steps
            .iter()
            .take_while(|step| step.reason != Reason::LeaderWorkloadMissing)
            .any(|step| step.reason == Reason::OwnerCheck)
    };
    assert!(is_checked("Delete"));
    assert!(!is_checked("Retain"));
}

/// The server-side apply may have succeeded, so the next reconcile must not skip its own.
#[test]
fn apply_without_a_response_clears_the_last_applied_state() {
    let mut snapshot = steady_state();
    assert!(
        reconcile(&snapshot).status_plan.applied.is_some(),
        "no apply needed"
    );
    change_leader_sts(&mut snapshot, |sts| sts.meta.generation += 1);
    let timeout = |request: &Request| {
        matches!(request, Request::Apply { .. }).then(|| failure(ErrorKind::Unknown, "timed out"))
    };
    assert_eq!(reconcile_with(&snapshot, timeout).status_plan.applied, None);
}

#[test]
fn only_successful_writes_set_the_last_applied_state() {
    let new = without_children(default_lws());
    for snapshot in [&new, &two_ready_groups(default_lws())] {
        let applied = reconcile(snapshot).status_plan.applied.unwrap();
        assert_eq!(applied.uid.as_str(), "demo-workload-uid");
        assert_eq!(applied.generation, 1);
    }
    let exists = |request: &Request| {
        matches!(request, Request::Create { target, .. } if target.kind.name() == "StatefulSet")
            .then(|| failure(ErrorKind::AlreadyExists, "exists"))
    };
    assert_eq!(reconcile_with(&new, exists).status_plan.applied, None);
}

#[test]
fn failure_skips_dependent_writes_but_not_the_status() {
    let generation = |result: &Reconciled| result.status()["observedGeneration"].clone();
    let object =
        || demo_with(json!({"metadata": {"generation": 4}, "status": {"observedGeneration": 3}}));

    let leader_sts = reconcile_with(&without_children(object()), |request| {
        let is_dry_run = matches!(request, Request::DryRun { .. });
        rejecting("StatefulSet")(request).filter(|_| !is_dry_run)
    });
    assert_eq!(
        leader_sts.events()[1],
        "Warning FailedCreate Failed to create leader statefulset demo: denied"
    );
    assert!(
        leader_sts.outcome.results[3].response().is_some(),
        "the Service is still created"
    );
    assert_eq!(generation(&leader_sts), 3);

    let service = reconcile_with(&without_children(object()), rejecting("Service"));
    assert_eq!(
        service.events()[2],
        "Warning FailedCreate Failed to create headless service for error: denied"
    );
    assert_eq!(generation(&service), 3);

    let update = reconcile_with(&two_ready_groups(object()), rejecting("StatefulSet"));
    assert_eq!(
        update.events(),
        ["Warning FailedUpdate Failed to update leader statefulset demo: denied"]
    );
    assert_eq!(
        (generation(&update), &update.status()["readyReplicas"]),
        (json!(3), &json!(2))
    );

    let revision = reconcile_with(&without_children(object()), rejecting("ControllerRevision"));
    assert!(!revision.outcome.aborted && revision.outcome.written.is_empty());
}

fn termination_annotation(snapshot: &LwsSnapshot) -> Value {
    reconcile(snapshot).leader_annotations()[POD_TERMINATION_POLICY].clone()
}

#[test]
fn termination_annotation_changes_only_with_a_new_revision() {
    let parallel = || demo_with(json!({"spec": {"podTerminationPolicy": "Parallel"}}));
    let mut annotated = two_ready_groups(default_lws());
    let mut resized = annotated.clone();
    let annotations = cached_map(json!({POD_TERMINATION_POLICY: "Parallel"}));
    change_leader_sts(&mut annotated, |sts| sts.template_annotations = annotations);
    let spec = json!({"podTerminationPolicy": "Parallel", "leaderWorkerTemplate": {"size": 4}});
    resized.lws = Arc::new(demo_with(json!({"spec": spec})));
    for (name, snapshot, expected) in [
        ("new LWS", without_children(parallel()), Some("Parallel")),
        ("default", without_children(default_lws()), None),
        ("stays absent", two_ready_groups(parallel()), None),
        ("stays present", annotated, Some("Parallel")),
        ("new revision", resized, Some("Parallel")),
    ] {
        assert_eq!(termination_annotation(&snapshot), json!(expected), "{name}");
    }
}

#[test]
fn rollback_takes_the_termination_annotation_from_remaining_leaders() {
    let parallel = demo_with(json!({"spec": {"podTerminationPolicy": "Parallel"}}));
    for (groups, expected) in [("NO", Value::Null), ("OO", json!("Parallel"))] {
        let mut snapshot = running(parallel.clone(), Replicas(2).partition(1), groups);
        let labels = cached_map(json!({label::REVISION: "old"}));
        change_leader_sts(&mut snapshot, |sts| sts.meta.labels = labels);
        assert_eq!(termination_annotation(&snapshot), expected, "{groups}");
    }
}

/// Returns a converged LWS whose metadata was just edited.
fn with_new_metadata(metadata: Value) -> LwsSnapshot {
    let mut snapshot = steady_state();
    let mut object = demo_with(json!({"metadata": metadata}));
    object.status = snapshot.lws.status.clone();
    snapshot.lws = Arc::new(object);
    snapshot
}

#[test]
fn changed_topology_starts_a_rollout() {
    let topology = "leaderworkerset.sigs.k8s.io/exclusive-topology";
    let snapshot = with_new_metadata(json!({"annotations": {topology: "rack"}}));
    let result = reconcile(&snapshot);
    assert_eq!(
        result.body("ControllerRevision")["data"]["spec"]["placementPolicy"]["topology"],
        "rack"
    );
    let template = result.body("StatefulSet")["spec"]["template"]["metadata"].clone();
    assert_eq!(template["annotations"][topology], "rack");
    assert_eq!(
        template["labels"][label::REVISION],
        key_of(&snapshot.lws).as_str()
    );
    assert_eq!(result.written_sts(), Replicas(2).partition(2));
}

#[test]
fn lws_metadata_reaches_the_stateful_set_but_not_its_pods() {
    let result = reconcile(&with_new_metadata(
        json!({"labels": {"team": "y"}, "annotations": {"note": "b"}}),
    ));
    assert_eq!(
        result.writes(),
        ["apply StatefulSet leader_workload_differs"]
    );
    let body = result.body("StatefulSet");
    assert_eq!(body["metadata"]["labels"]["team"], "y");
    assert_eq!(body["metadata"]["annotations"]["note"], "b");
    let template = body["spec"]["template"]["metadata"].to_string();
    assert!(
        !template.contains("team") && !template.contains("note"),
        "{template}"
    );
}

#[test]
fn deleted_stateful_set_is_recreated_with_the_same_revision() {
    let mut snapshot = steady_state();
    snapshot.leader_sts = None;
    let result = reconcile(&snapshot);
    assert_eq!(
        result.writes(),
        [
            "patch LeaderWorkerSet owner_check",
            "create+upgrade-managed-fields StatefulSet leader_workload_missing"
        ]
    );
    let labels = &result.body("StatefulSet")["metadata"]["labels"];
    assert_eq!(labels[label::REVISION], key_of(&snapshot.lws).as_str());
}
