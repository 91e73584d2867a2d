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
fn ord_20_21_first_pass_creates_everything_in_order() {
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
fn ord_60_krs_57_settled_set_causes_no_write() {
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
fn ord_60_krs_57_any_change_of_the_live_object_is_applied_over() {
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
fn ord_60_krs_36_first_apply_of_a_process_is_on_the_version_that_was_read() {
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
    assert_eq!(version(&snapshot), Some(false), "later ones");
    snapshot.applied = None;
    assert_eq!(version(&snapshot), Some(true), "the first");
    change_leader_set(&mut snapshot, |set| set.is_unclaimed = true);
    assert_eq!(version(&snapshot), Some(true), "also with a claim");
}

/// It may have been done all the same: the partition of the next one would be that of a leader set that is no more (S-9).
#[test]
fn ord_60_krs_57_after_an_apply_without_answer_nothing_is_known() {
    let mut snapshot = settled(demo_with(json!({})), (2, 0), "NN");
    assert!(pass(&snapshot).report.applied.is_some(), "none was needed");
    change_leader_set(&mut snapshot, |set| set.meta.generation += 1);
    let lost = |request: &Request| {
        matches!(request, Request::Apply { .. }).then(|| Failure {
            class: ErrorKind::Unknown,
            message: "no answer".to_owned(),
            retry_after: None,
        })
    };
    assert_eq!(pass_with(&snapshot, lost).report.applied, None);
}

#[test]
fn ord_60_krs_57_only_a_write_of_this_pass_is_remembered() {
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
fn ord_23_failures_skip_what_depends_on_them_and_freeze_no_status() {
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
        "the Service is created all the same"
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
fn fail_94_hint_follows_the_spec_only_when_leaders_are_made_anew() {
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
        "carried over: there was none"
    );
    let mut with_hint = running(demo_with(json!({})), (2, 0), "NN");
    let meta = serde_json::from_value(json!({"annotations": {HINT: "Parallel"}})).unwrap();
    change_leader_set(&mut with_hint, |set| {
        set.template_annotations = crate::model::Meta::ours(&meta).annotations
    });
    assert_eq!(
        hint(&with_hint),
        Some(json!("Parallel")),
        "carried over: there was one"
    );
    let mut rolled = running(demo_with(json!({})), (2, 0), "NN");
    rolled.lws = Arc::new(demo_with(
        json!({"spec": {"podTerminationPolicy": "Parallel", "leaderWorkerTemplate": {"size": 4}}}),
    ));
    assert_eq!(hint(&rolled), Some(json!("Parallel")), "a new revision");
}

#[test]
fn fail_94_hint_after_a_rollback_is_that_of_the_leaders_that_stayed() {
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

/// A set with these metadata whose groups run and were applied without them.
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
fn ord_127_metadata_of_the_set_follow_on_the_leader_set() {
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
fn ord_131_a_deleted_leader_set_comes_back_with_its_revision() {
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
