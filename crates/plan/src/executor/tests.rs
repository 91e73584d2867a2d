//! Requests and outcomes for each kind of step. The expected controller has the UID `lws-uid`.

use lws_model::ObjectKey;
use serde_json::json;

use super::*;
use crate::events::{Action, Event, Reference};
use crate::ownership::ExpectedController;
use crate::{Precondition, Propagation, Reason};

fn failure(kind: ErrorKind, message: &str) -> Failure {
    Failure {
        kind,
        message: message.to_owned(),
        retry_after: None,
    }
}

fn target(name: &str) -> Target {
    Target::new(Kind::StatefulSet, ObjectKey::new("ns", name))
}

fn new_event(note: &str) -> Event {
    let regarding = Reference {
        target: target("x"),
        uid: "lws-uid".into(),
    };
    Event::normal(regarding, "GroupsProgressing", Action::Create, note)
}

fn controller() -> ExpectedController {
    ExpectedController {
        kind: "LeaderWorkerSet",
        name: "x".into(),
        uid: "lws-uid".into(),
    }
}

fn create(name: &str, upgrade_managed_fields: bool) -> Step {
    let on_already_exists = OnAlreadyExists::AcceptIfControlled {
        controller: controller(),
        foreign: "it is foreign".into(),
    };
    Step::new(
        Reason::LeaderWorkloadMissing,
        Intent::Create {
            target: target(name),
            body: Arc::new(json!({"data": 1})),
            on_already_exists,
            upgrade_managed_fields,
        },
    )
    .event_on_success(new_event("created"))
    .event_on_failure(new_event("failed"))
}

fn apply(resource_version: Option<&str>) -> Step {
    let intent = Intent::Apply {
        target: target("x"),
        precondition: Precondition {
            uid: "u".into(),
            resource_version: resource_version.map(Arc::from),
        },
        body: Arc::new(json!({"kind": "StatefulSet"})),
        upgrade_managed_fields: true,
    };
    Step::new(Reason::LeaderWorkloadDiffers, intent)
}

fn delete() -> Step {
    let intent = Intent::Delete {
        target: target("x"),
        precondition: Precondition {
            uid: "u".into(),
            resource_version: None,
        },
        propagation: Propagation::Foreground,
        grace_period_seconds: None,
    };
    Step::new(Reason::GroupFailed, intent).event_on_success(new_event("deleted"))
}

fn owned_by(owner: &str) -> Value {
    json!({"metadata": {"name": "x", "namespace": "ns", "uid": "u", "resourceVersion": "7", "ownerReferences":
        [{"apiVersion": "v", "kind": "LeaderWorkerSet", "name": "other", "uid": owner, "controller": true}]}})
}

/// Returns an executor whose first request has failed.
fn fail_first(steps: Vec<Step>, kind: ErrorKind) -> Executor {
    let mut executor = Executor::new(steps);
    executor.next_request();
    executor.handle_response(Err(failure(kind, "denied")));
    executor
}

fn messages(outcome: &Outcome) -> Vec<String> {
    let events = outcome.events.iter();
    events.map(|event| event.note.clone()).collect()
}

#[test]
fn create_records_its_event_and_version() {
    let mut executor = Executor::new(vec![create("x", false)]);
    assert!(matches!(
        executor.next_request(),
        Some(Request::Create { .. })
    ));
    executor.handle_response(Ok(owned_by("lws-uid")));
    assert_eq!(executor.next_request(), None);
    let outcome = executor.finish();
    assert!(outcome.is_complete());
    assert_eq!(messages(&outcome), ["created"]);
    assert_eq!(
        outcome.written,
        [Written {
            target: target("x"),
            uid: "u".into(),
            expectation: Expectation::Version("7".into())
        }]
    );
}

#[test]
fn create_requests_the_whole_object_only_to_upgrade_managed_fields() {
    for (upgrade, is_metadata_only) in [(false, true), (true, false)] {
        let request = Executor::new(vec![create("x", upgrade)]).next_request();
        assert_eq!(request.unwrap().reads_metadata_only(), is_metadata_only);
    }
}

#[test]
fn existing_owned_object_is_accepted_without_an_event() {
    let steps = vec![create("x", false), create("y", false)];
    let mut executor = fail_first(steps, ErrorKind::AlreadyExists);
    assert_eq!(
        executor.next_request(),
        Some(Request::Read {
            target: target("x")
        })
    );
    executor.handle_response(Ok(owned_by("lws-uid")));
    assert!(
        matches!(executor.next_request(), Some(Request::Create { target, .. }) if &*target.key.name == "y")
    );
    assert_eq!(messages(executor.outcome()), Vec::<String>::new());
}

#[test]
fn existing_foreign_object_is_reported() {
    let steps = vec![
        create("x", false).on_error(OnError::Continue),
        create("y", false),
    ];
    let mut executor = fail_first(steps, ErrorKind::AlreadyExists);
    executor.next_request();
    executor.handle_response(Ok(owned_by("foreign_owner")));
    assert_eq!(messages(executor.outcome()), ["failed: it is foreign"]);
    assert_eq!(
        executor.outcome().failure.as_ref().map(|f| f.kind),
        Some(ErrorKind::AlreadyExists)
    );
    assert!(executor.next_request().is_some(), "later steps still run");
}

#[test]
fn existing_terminating_object_is_a_conflict() {
    let mut executor = fail_first(vec![create("x", false)], ErrorKind::AlreadyExists);
    executor.next_request();
    let mut terminating = owned_by("foreign_owner");
    terminating["metadata"]["deletionTimestamp"] = json!("2026-01-01T00:00:00Z");
    executor.handle_response(Ok(terminating));
    let outcome = executor.finish();
    assert!(outcome.conflict && outcome.aborted);
    assert_eq!(outcome.events, []);
}

#[test]
fn error_policy_decides_about_remaining_steps() {
    for (policy, next_is_sent, aborted) in [
        (OnError::Stop, false, true),
        (OnError::SkipToStatus, false, false),
        (OnError::Continue, true, false),
    ] {
        let steps = vec![create("x", false).on_error(policy), create("y", false)];
        let mut executor = fail_first(steps, ErrorKind::Rejected);
        assert_eq!(
            executor.next_request().is_some(),
            next_is_sent,
            "{policy:?}"
        );
        assert_eq!(executor.outcome().aborted, aborted, "{policy:?}");
        assert_eq!(messages(executor.outcome()), ["failed: denied"]);
    }
}

#[test]
fn error_includes_the_context_of_the_step() {
    for (step, message) in [
        (create("x", false), "denied"),
        (
            create("x", false).context("creating x".into()),
            "creating x: denied",
        ),
    ] {
        let executor = fail_first(vec![step], ErrorKind::Rejected);
        let outcome = executor.finish();
        assert_eq!(messages(&outcome), ["failed: denied"]);
        assert_eq!(
            outcome.failure.map(|failure| failure.message),
            Some(message.into())
        );
    }
}

#[test]
fn deleting_a_deleted_object_succeeds_without_an_event() {
    for kind in [ErrorKind::NotFound, ErrorKind::Conflict] {
        let executor = fail_first(vec![delete()], kind);
        let outcome = executor.finish();
        assert!(outcome.is_complete());
        assert_eq!(outcome.events, []);
        assert_eq!(outcome.written.len(), 1);
    }
}

#[test]
fn stale_patch_aborts_and_waits_for_the_cache() {
    for kind in [ErrorKind::Conflict, ErrorKind::NotFound] {
        let intent = Intent::Patch {
            target: target("x"),
            precondition: Precondition {
                uid: "u".into(),
                resource_version: Some("5".into()),
            },
            subresource: Subresource::None,
            body: json!({"metadata": {"annotations": {"a": "b"}}}),
        };
        let mut executor = Executor::new(vec![Step::new(Reason::GroupFailed, intent), delete()]);
        let Some(Request::Patch { body, .. }) = executor.next_request() else {
            panic!("expected a patch")
        };
        assert_eq!(
            body,
            json!({"metadata": {"annotations": {"a": "b"}, "uid": "u", "resourceVersion": "5"}})
        );
        executor.handle_response(Err(failure(kind, "denied")));
        assert_eq!(executor.next_request(), None, "the delete is not sent");
        let outcome = executor.finish();
        assert!(outcome.conflict && outcome.failure.is_none());
        assert_eq!(
            outcome.written.first().map(|w| w.expectation.clone()),
            Some(Expectation::NotVersion("5".into()))
        );
    }
}

#[test]
fn create_upgrades_managed_fields_once() {
    let mut created = owned_by("lws-uid");
    created["metadata"]["managedFields"] = json!([
        {"manager": "lws", "operation": "Update", "apiVersion": "apps/v1"},
        {"manager": "kube-controller-manager", "operation": "Update", "subresource": "status"}]);
    let mut executor = Executor::new(vec![create("x", true)]);
    executor.next_request();
    executor.handle_response(Ok(created));
    let Some(Request::Patch { body, .. }) = executor.next_request() else {
        panic!("expected a managedFields patch")
    };
    assert_eq!(body["metadata"]["managedFields"][0]["operation"], "Apply");
    assert_eq!(body["metadata"]["managedFields"][1]["operation"], "Update");
    assert_eq!(body["metadata"]["resourceVersion"], "7");
    executor.handle_response(Err(failure(ErrorKind::Conflict, "denied")));
    assert_eq!(executor.next_request(), None);
    assert!(
        executor.finish().is_complete(),
        "the upgrade is retried before the next apply"
    );
}

#[test]
fn apply_after_a_crash_upgrades_managed_fields_first() {
    let mut executor = Executor::new(vec![apply(None)]);
    assert!(matches!(
        executor.next_request(),
        Some(Request::Read { .. })
    ));
    executor.handle_response(Ok(owned_by("lws-uid")));
    assert!(matches!(
        executor.next_request(),
        Some(Request::Patch { .. })
    ));
    executor.handle_response(Ok(owned_by("lws-uid")));
    assert!(
        matches!(executor.next_request(), Some(Request::Apply { body, .. }) if body["metadata"]["uid"] == "u")
    );
    executor.handle_response(Ok(owned_by("lws-uid")));
    assert!(executor.next_request().is_none());
    assert!(executor.finish().is_complete());
}

#[test]
fn upgrade_takes_over_the_fields_of_a_restored_workload_only_if_it_has_no_controller() {
    let entry = |manager: &str, operation: &str, field: &str| {
        let fields = json!({"f:spec": {field: {}}});
        json!({"manager": manager, "operation": operation, "fieldsV1": fields})
    };
    let restored = entry("velero", "Update", "f:selector");
    let edited = entry("kubectl", "Update", "f:minReadySeconds");
    let mut object = owned_by("lws-uid");
    object["metadata"]["managedFields"] =
        json!([edited, restored, entry("lws", "Update", "f:replicas")]);
    assert_eq!(
        managed_fields::patch(&object, &metadata(&object))["metadata"]["managedFields"],
        json!([edited, restored, entry("lws", "Apply", "f:replicas")])
    );

    object["metadata"]["ownerReferences"] = json!([]);
    assert_eq!(
        managed_fields::patch(&object, &metadata(&object))["metadata"]["managedFields"],
        json!([edited, entry("lws", "Apply", "f:selector")])
    );
}

#[test]
fn managed_fields_upgrade_aborts_on_a_stale_version() {
    for (version, is_stale) in [("6", true), ("7", false)] {
        let mut executor = Executor::new(vec![apply(Some(version))]);
        while let Some(request) = executor.next_request() {
            if let Request::Apply { body, .. } = request {
                assert!(!is_stale && body["metadata"]["resourceVersion"].is_null());
            }
            executor.handle_response(Ok(owned_by("lws-uid")));
        }
        assert_eq!(executor.finish().conflict, is_stale);
    }
}

#[test]
fn quota_rejection_skips_later_creates_but_not_other_writes() {
    for (message, next) in [("exceeded quota: sets", "x"), ("invalid name", "b")] {
        let steps = [create("a", false), create("b", false), delete()];
        let mut executor = Executor::new(steps.map(|step| step.on_error(OnError::Continue)).into());
        executor.next_request();
        executor.handle_response(Err(Failure {
            message: message.into(),
            ..failure(ErrorKind::Rejected, "denied")
        }));
        assert_eq!(executor.next_request().unwrap().target(), &target(next));
        assert!(executor.outcome().results[0].error().is_some());
    }
}

#[test]
fn failed_verify_step_skips_the_rest_of_its_batch_without_a_retry() {
    let claim = |mode| Ok(json!({"spec": {"accessModes": [mode]}}));
    for (response, next_batch, is_error) in [
        (claim("ReadWriteMany"), 0, false),
        (claim("ReadWriteOnce"), 1, false),
        (Err(failure(ErrorKind::NotFound, "denied")), 1, false),
        (Err(failure(ErrorKind::Rejected, "denied")), 1, true),
    ] {
        let intent = Intent::Verify {
            target: target("data"),
            requirement: crate::Requirement::SharedClaim,
        };
        let verify =
            Step::new(Reason::Removal("pod_unreachable"), intent).on_error(OnError::SkipBatch);
        let mut executor = Executor::new(vec![
            verify,
            delete(),
            Step {
                batch: 1,
                ..delete()
            },
        ]);
        assert!(!executor.next_request().unwrap().is_write());
        executor.handle_response(response);
        assert_eq!(executor.step().unwrap().batch, next_batch);
        assert_eq!(executor.outcome().failure.is_some(), is_error);
        let kept = executor.outcome().results[0].response();
        assert!(kept.is_none_or(Value::is_null), "{kept:?}");
    }
}

#[test]
fn patch_that_must_change_its_target_is_rejected_if_the_version_stays() {
    for (must_change, version, fails) in
        [(true, "7", true), (true, "8", false), (false, "7", false)]
    {
        let precondition = Precondition {
            uid: "u".into(),
            resource_version: Some("7".into()),
        };
        let intent = Intent::patch(target("x"), precondition, json!({"spec": {"replicas": 2}}));
        let step = Step::new(Reason::LeaderWorkloadDiffers, intent).requiring_change(must_change);
        let mut executor = Executor::new(vec![step]);
        executor.next_request().unwrap();
        executor.handle_response(Ok(
            json!({"metadata": {"uid": "u", "resourceVersion": version}}),
        ));
        assert_eq!(executor.finish().failure.is_some(), fails);
    }
}

#[test]
fn tolerated_failure_does_not_fail_the_reconcile() {
    for kind in [ErrorKind::Rejected, ErrorKind::Conflict, ErrorKind::Unknown] {
        let steps = vec![
            create("a", false).on_error(OnError::Tolerate),
            create("c", false),
        ];
        let mut executor = Executor::new(steps.clone());
        executor.next_request();
        executor.handle_response(Err(failure(kind, "exceeded quota: pods")));
        assert_eq!(executor.next_request().unwrap().target(), &target("c"));
        executor.handle_response(Ok(json!({})));
        assert!(executor.outcome().is_complete(), "{kind:?}");
        assert_eq!(executor.outcome().first_failed(&steps), None);
    }
}
