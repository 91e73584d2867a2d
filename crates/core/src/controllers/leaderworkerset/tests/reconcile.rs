use std::sync::Arc;

use serde_json::{Value, json};

use super::fixture::{
    NOW, Pass, bare, change_leader_set, demo_with, key_of, pass, pass_with, refused, running,
    settled,
};
use crate::controllers::leaderworkerset::{Snapshot, plan};
use crate::plan::Intent;
use crate::plan::executor::Request;
use crate::plan::outcome::{ErrorKind, Failure};

#[test]
fn first_reconcile_creates_all_children_in_order() {
    let set = demo_with(json!({}));
    let key = key_of(&set);
    let pass = pass(&bare(set));
    assert_eq!(
        pass.writes(),
        [
            "create ControllerRevision revision_missing",
            "create+claim StatefulSet leader_set_missing",
            "create Service service_missing"
        ]
    );
    assert_eq!(
        pass.events(),
        [
            format!(
                "Normal CreatingRevision Creating revision with key {key} for a newly created LeaderWorkerSet"
            ),
            "Normal GroupsProgressing Created leader statefulset demo".to_owned(),
        ]
    );
    assert_eq!(pass.parameters(), (0, 2));
    assert_eq!(pass.follow_up(), ["patch LeaderWorkerSet status_differs"]);
    let status = pass.status();
    assert_eq!(status["conditions"].as_array().unwrap().len(), 3);
    assert_eq!(
        (
            &status["conditions"][0]["type"],
            &status["conditions"][0]["status"]
        ),
        (&json!("Progressing"), &json!("True"))
    );
    assert_eq!(
        (&status["observedGeneration"], &status["replicas"]),
        (&json!(1), &Value::Null)
    );
}

#[test]
fn steady_state_causes_no_writes() {
    let pass = pass(&settled(demo_with(json!({})), (2, 0), "NN"));
    assert_eq!(
        (
            pass.writes().len(),
            pass.follow_up().len(),
            pass.plan.plan.wake_after
        ),
        (0, 0, None)
    );
    assert!(pass.events().is_empty() && pass.plan.plan.errors.is_empty());
}

#[test]
fn any_change_to_the_stateful_set_triggers_an_apply() {
    let changes: [fn(&mut crate::model::StatefulSet); 5] = [
        |set| set.meta.generation += 1,
        |set| set.metadata_hash += 1,
        |set| set.meta.uid = "recreated".into(),
        |set| set.is_unclaimed = true,
        |set| set.replicas = 5,
    ];
    for (number, change) in changes.into_iter().enumerate() {
        let mut snapshot = settled(demo_with(json!({})), (2, 0), "NN");
        change_leader_set(&mut snapshot, change);
        if number == 4 {
            change_leader_set(&mut snapshot, |set| set.meta.generation += 1);
        }
        let expected = if number == 3 {
            "claim+apply StatefulSet leader_set_differs"
        } else {
            "apply StatefulSet leader_set_differs"
        };
        assert_eq!(pass(&snapshot).writes(), [expected], "change {number}");
    }
}

#[test]
fn first_apply_after_a_restart_is_conditional() {
    let version = |snapshot: &Snapshot| {
        let steps = plan(snapshot, NOW).plan.steps;
        steps.iter().find_map(|step| match &step.intent {
            Intent::Apply {
                resource_version, ..
            } => Some(resource_version.is_some()),
            _ => None,
        })
    };
    let mut snapshot = settled(demo_with(json!({})), (2, 0), "NN");
    change_leader_set(&mut snapshot, |set| set.meta.generation += 1);
    assert_eq!(version(&snapshot), Some(false), "later applies");
    snapshot.applied = None;
    assert_eq!(version(&snapshot), Some(true), "first apply");
    change_leader_set(&mut snapshot, |set| set.is_unclaimed = true);
    assert_eq!(version(&snapshot), Some(true), "managed fields upgrade");
}

/// The apply may have succeeded, so the next step could be based on a stale partition.
#[test]
fn apply_without_a_response_clears_the_record() {
    let mut snapshot = settled(demo_with(json!({})), (2, 0), "NN");
    assert!(pass(&snapshot).report.applied.is_some(), "no apply needed");
    change_leader_set(&mut snapshot, |set| set.meta.generation += 1);
    let lost = |request: &Request| {
        matches!(request, Request::Apply { .. }).then(|| Failure {
            class: ErrorKind::Unknown,
            message: "timed out".to_owned(),
            retry_after: None,
        })
    };
    assert_eq!(pass_with(&snapshot, lost).report.applied, None);
}

#[test]
fn only_successful_writes_are_recorded() {
    let created = pass(&bare(demo_with(json!({})))).report.applied.unwrap();
    assert_eq!(
        (created.uid.as_str(), created.generation),
        ("demo-set-uid", 1)
    );
    let taken = |request: &Request| match request {
        Request::Create { target, .. } if target.kind.name() == "StatefulSet" => Some(Failure {
            class: ErrorKind::AlreadyExists,
            message: "exists".to_owned(),
            retry_after: None,
        }),
        _ => None,
    };
    assert_eq!(
        pass_with(&bare(demo_with(json!({}))), taken).report.applied,
        None
    );
    assert_eq!(
        pass(&running(demo_with(json!({})), (2, 0), "NN"))
            .report
            .applied
            .map(|a| a.generation),
        Some(1)
    );
}

#[test]
fn failure_skips_dependent_writes_but_not_the_status() {
    let generation = |pass: &Pass| pass.status()["observedGeneration"].clone();
    let set =
        || demo_with(json!({"metadata": {"generation": 4}, "status": {"observedGeneration": 3}}));

    let leader_set = pass_with(&bare(set()), refused("StatefulSet"));
    assert_eq!(
        leader_set.events()[1],
        "Warning FailedCreate Failed to create leader statefulset demo: no"
    );
    assert!(
        leader_set.outcome.responses[2].is_some(),
        "the Service is still created"
    );
    assert_eq!(generation(&leader_set), 3);

    let service = pass_with(&bare(set()), refused("Service"));
    assert_eq!(
        service.events()[2],
        "Warning FailedCreate Failed to create headless service for error: no"
    );
    assert_eq!(generation(&service), 3);

    let update = pass_with(&running(set(), (2, 0), "NN"), refused("StatefulSet"));
    assert_eq!(
        update.events(),
        ["Warning FailedUpdate Failed to update leader statefulset demo: no"]
    );
    assert_eq!(
        (generation(&update), &update.status()["readyReplicas"]),
        (json!(3), &json!(2))
    );

    let revision = pass_with(&bare(set()), refused("ControllerRevision"));
    assert!(!revision.outcome.stopped && revision.outcome.responses.iter().all(Option::is_none));
}

#[test]
fn termination_annotation_changes_only_with_a_new_revision() {
    const HINT: &str = "leaderworkerset.sigs.k8s.io/pod-termination-policy";
    let parallel = || demo_with(json!({"spec": {"podTerminationPolicy": "Parallel"}}));
    let hint = |snapshot: &Snapshot| {
        pass(snapshot).body("StatefulSet")["spec"]["template"]["metadata"]["annotations"]
            .get(HINT)
            .cloned()
    };
    assert_eq!(hint(&bare(parallel())), Some(json!("Parallel")));
    assert_eq!(hint(&bare(demo_with(json!({})))), None);
    assert_eq!(
        hint(&running(parallel(), (2, 0), "NN")),
        None,
        "stays absent"
    );
    let mut with_hint = running(demo_with(json!({})), (2, 0), "NN");
    let meta = serde_json::from_value(json!({"annotations": {HINT: "Parallel"}})).unwrap();
    change_leader_set(&mut with_hint, |set| {
        set.template_annotations = crate::model::Meta::ours(&meta).annotations
    });
    assert_eq!(hint(&with_hint), Some(json!("Parallel")), "stays present");
    let mut rolled = running(demo_with(json!({})), (2, 0), "NN");
    rolled.lws = Arc::new(demo_with(
        json!({"spec": {"podTerminationPolicy": "Parallel", "leaderWorkerTemplate": {"size": 4}}}),
    ));
    assert_eq!(hint(&rolled), Some(json!("Parallel")), "a new revision");
}

#[test]
fn rollback_takes_the_termination_annotation_from_remaining_leaders() {
    const HINT: &str = "leaderworkerset.sigs.k8s.io/pod-termination-policy";
    let parallel = demo_with(json!({"spec": {"podTerminationPolicy": "Parallel"}}));
    for (groups, hint) in [("NO", None), ("OO", Some(json!("Parallel")))] {
        let mut snapshot = running(parallel.clone(), (2, 1), groups);
        let other =
            json!({"labels": {"leaderworkerset.sigs.k8s.io/template-revision-hash": "old"}});
        let other = crate::model::Meta::ours(&serde_json::from_value(other).unwrap());
        change_leader_set(&mut snapshot, |set| set.meta.labels = other.labels);
        let template = pass(&snapshot).body("StatefulSet")["spec"]["template"].clone();
        assert_eq!(
            template["metadata"]["annotations"].get(HINT).cloned(),
            hint,
            "{groups}"
        );
    }
}

/// Returns a converged LWS whose metadata was just edited.
fn with_new_metadata(metadata: Value) -> Snapshot {
    let mut snapshot = settled(demo_with(json!({})), (2, 0), "NN");
    let mut set = demo_with(json!({"metadata": metadata}));
    set.status = snapshot.lws.status.clone();
    snapshot.lws = Arc::new(set);
    snapshot
}

#[test]
fn changed_topology_starts_a_rollout() {
    let topology = "leaderworkerset.sigs.k8s.io/exclusive-topology";
    let snapshot = with_new_metadata(json!({"annotations": {topology: "rack"}}));
    let pass = pass(&snapshot);
    assert_eq!(
        pass.body("ControllerRevision")["data"]["spec"]["placementPolicy"]["topology"],
        "rack"
    );
    let template = pass.body("StatefulSet")["spec"]["template"]["metadata"].clone();
    assert_eq!(template["annotations"][topology], "rack");
    assert_eq!(
        template["labels"]["leaderworkerset.sigs.k8s.io/template-revision-hash"],
        key_of(&snapshot.lws).as_str()
    );
    assert_eq!(pass.parameters(), (2, 2));
}

#[test]
fn lws_metadata_reaches_the_stateful_set_but_not_its_pods() {
    let pass = pass(&with_new_metadata(
        json!({"labels": {"team": "y"}, "annotations": {"note": "b"}}),
    ));
    assert_eq!(pass.writes(), ["apply StatefulSet leader_set_differs"]);
    let body = pass.body("StatefulSet");
    assert_eq!(
        (
            &body["metadata"]["labels"]["team"],
            &body["metadata"]["annotations"]["note"]
        ),
        (&json!("y"), &json!("b"))
    );
    let template = body["spec"]["template"]["metadata"].to_string();
    assert!(
        !template.contains("team") && !template.contains("note"),
        "{template}"
    );
}

#[test]
fn deleted_stateful_set_is_recreated_with_the_same_revision() {
    let mut snapshot = settled(demo_with(json!({})), (2, 0), "NN");
    snapshot.leader_set = None;
    let pass = pass(&snapshot);
    assert_eq!(
        pass.writes(),
        ["create+claim StatefulSet leader_set_missing"]
    );
    let labels = &pass.body("StatefulSet")["metadata"]["labels"];
    assert_eq!(
        labels["leaderworkerset.sigs.k8s.io/template-revision-hash"],
        key_of(&snapshot.lws).as_str()
    );
}
