use super::*;
use crate::model::ObjectKey;
use crate::plan::Why;
use crate::plan::events::{Action, Notice, Reference};
use crate::plan::ownership::Expected;

fn target(name: &str) -> Target {
    Target {
        kind: Kind::StatefulSet,
        key: ObjectKey::new("ns", name),
    }
}

fn notice(note: &str) -> Notice {
    let regarding = Reference {
        target: target("x"),
        uid: "set".into(),
    };
    Notice::normal(regarding, "GroupsProgressing", Action::Create, note)
}

fn create(name: &str, claim: bool) -> Step {
    let by = Expected {
        kind: "LeaderWorkerSet",
        name: "x".into(),
        uid: "set".into(),
    };
    let accept = Accept::Controlled {
        by,
        foreign: "it is foreign".into(),
    };
    Step::new(
        Why::LeaderSetMissing,
        Intent::Create {
            target: target(name),
            body: Arc::new(json!({"data": 1})),
            accept,
            claim,
        },
    )
    .then(notice("created"))
    .or_else(notice("failed"))
}

fn delete() -> Step {
    let intent = Intent::Delete {
        target: target("x"),
        uid: "u".into(),
        resource_version: None,
        propagation: Propagation::Foreground,
    };
    Step::new(Why::GroupFailed, intent).then(notice("deleted"))
}

fn object(owner: &str) -> Value {
    json!({"metadata": {"name": "x", "namespace": "ns", "uid": "u", "resourceVersion": "7", "ownerReferences":
        [{"apiVersion": "v", "kind": "LeaderWorkerSet", "name": "other", "uid": owner, "controller": true}]}})
}

fn failure(class: ErrorKind) -> Failure {
    Failure {
        class,
        message: "denied".into(),
        retry_after: None,
    }
}

fn messages(outcome: &Outcome) -> Vec<String> {
    outcome.notices.iter().map(|n| n.note.clone()).collect()
}

#[test]
fn create_records_its_event_and_version() {
    let mut executor = Executor::new(vec![create("x", false)]);
    assert!(matches!(
        executor.next_request(),
        Some(Request::Create { .. })
    ));
    executor.handle_response(Ok(object("set")));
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
fn existing_owned_object_is_accepted_without_an_event() {
    let mut executor = Executor::new(vec![create("x", false), create("y", false)]);
    executor.next_request();
    executor.handle_response(Err(failure(ErrorKind::AlreadyExists)));
    assert_eq!(
        executor.next_request(),
        Some(Request::Read {
            target: target("x")
        })
    );
    executor.handle_response(Ok(object("set")));
    assert!(
        matches!(executor.next_request(), Some(Request::Create { target, .. }) if &*target.key.name == "y")
    );
    assert_eq!(messages(executor.outcome()), Vec::<String>::new());
}

#[test]
fn existing_foreign_object_is_reported() {
    let mut executor = Executor::new(vec![
        create("x", false).if_failed(IfFailed::Continue),
        create("y", false),
    ]);
    executor.next_request();
    executor.handle_response(Err(failure(ErrorKind::AlreadyExists)));
    executor.next_request();
    executor.handle_response(Ok(object("foreign_owner")));
    assert_eq!(messages(executor.outcome()), ["failed: it is foreign"]);
    assert_eq!(
        executor.outcome().failure.as_ref().map(|f| f.class),
        Some(ErrorKind::AlreadyExists)
    );
    assert!(executor.next_request().is_some(), "later steps still run");
}

#[test]
fn equivalent_unowned_service_is_accepted() {
    let selector = BTreeMap::from([("app".to_owned(), "x".to_owned())]);
    let execute = |spec: Value, owner: Value| {
        let mut step = create("x", false);
        let Intent::Create { accept, .. } = &mut step.intent else {
            panic!("expected a create")
        };
        let Accept::Controlled { by, foreign } = accept.clone() else {
            panic!("controlled")
        };
        *accept = Accept::Serving {
            by,
            selector: selector.clone(),
            foreign,
        };
        let mut executor = Executor::new(vec![step]);
        executor.next_request();
        executor.handle_response(Err(failure(ErrorKind::AlreadyExists)));
        executor.next_request();
        executor.handle_response(Ok(json!({"metadata": {"name": "x", "resourceVersion": "7", "ownerReferences": owner}, "spec": spec})));
        executor.finish()
    };
    let same = json!({"clusterIP": "None", "selector": {"app": "x"}});
    let outcome = execute(same.clone(), json!([]));
    assert!(outcome.is_complete() && outcome.written.is_empty() && outcome.notices.is_empty());
    let foreign_owner =
        json!([{"apiVersion": "v", "kind": "K", "name": "n", "uid": "u", "controller": true}]);
    for (spec, owner) in [
        (same, foreign_owner),
        (
            json!({"clusterIP": "10.0.0.1", "selector": {"app": "x"}}),
            json!([]),
        ),
        (json!({"clusterIP": "None", "selector": {}}), json!([])),
    ] {
        assert_eq!(messages(&execute(spec, owner)), ["failed: it is foreign"]);
    }
}

#[test]
fn existing_terminating_object_is_a_conflict() {
    let mut executor = Executor::new(vec![create("x", false)]);
    executor.next_request();
    executor.handle_response(Err(failure(ErrorKind::AlreadyExists)));
    executor.next_request();
    let mut leftover = object("foreign_owner");
    leftover["metadata"]["deletionTimestamp"] = json!("2026-01-01T00:00:00Z");
    executor.handle_response(Ok(leftover));
    let outcome = executor.finish();
    assert!(outcome.conflict && outcome.stopped);
    assert_eq!(outcome.notices, []);
}

#[test]
fn error_policy_decides_about_remaining_steps() {
    for (policy, next_is_sent, stopped) in [
        (IfFailed::Stop, false, true),
        (IfFailed::Report, false, false),
        (IfFailed::Continue, true, false),
    ] {
        let mut executor = Executor::new(vec![
            create("x", false).if_failed(policy),
            create("y", false),
        ]);
        executor.next_request();
        executor.handle_response(Err(failure(ErrorKind::Rejected)));
        assert_eq!(
            executor.next_request().is_some(),
            next_is_sent,
            "{policy:?}"
        );
        assert_eq!(executor.outcome().stopped, stopped, "{policy:?}");
        assert_eq!(messages(executor.outcome()), ["failed: denied"]);
    }
}

#[test]
fn error_includes_the_context_of_the_step() {
    for (step, message) in [
        (create("x", false), "denied"),
        (
            create("x", false).doing("counting".into()),
            "counting: denied",
        ),
    ] {
        let mut executor = Executor::new(vec![step]);
        executor.next_request();
        executor.handle_response(Err(failure(ErrorKind::Rejected)));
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
    for class in [ErrorKind::NotFound, ErrorKind::Conflict] {
        let mut executor = Executor::new(vec![delete()]);
        executor.next_request();
        executor.handle_response(Err(failure(class)));
        let outcome = executor.finish();
        assert!(outcome.is_complete());
        assert_eq!(outcome.notices, []);
        assert_eq!(outcome.written.len(), 1);
    }
}

#[test]
fn stale_patch_aborts_and_waits_for_the_cache() {
    for class in [ErrorKind::Conflict, ErrorKind::NotFound] {
        assert_patch_conflicts(class);
    }
}

fn assert_patch_conflicts(class: ErrorKind) {
    let intent = Intent::Patch {
        target: target("x"),
        uid: "u".into(),
        resource_version: Some("5".into()),
        subresource: Subresource::None,
        body: json!({"metadata": {"annotations": {"a": "b"}}}),
    };
    let mut executor = Executor::new(vec![Step::new(Why::GroupFailed, intent), delete()]);
    let Some(Request::Patch { body, .. }) = executor.next_request() else {
        panic!("expected a patch")
    };
    assert_eq!(
        body,
        json!({"metadata": {"annotations": {"a": "b"}, "uid": "u", "resourceVersion": "5"}})
    );
    executor.handle_response(Err(failure(class)));
    assert_eq!(executor.next_request(), None, "the leader is not deleted");
    let outcome = executor.finish();
    assert!(outcome.conflict && outcome.failure.is_none());
    assert_eq!(
        outcome.written.first().map(|w| w.expectation.clone()),
        Some(Expectation::NotVersion("5".into()))
    );
}

#[test]
fn create_upgrades_managed_fields_once() {
    let mut created = object("set");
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
    executor.handle_response(Err(failure(ErrorKind::Conflict)));
    assert_eq!(executor.next_request(), None);
    assert!(
        executor.finish().is_complete(),
        "the upgrade is retried before the next apply"
    );
}

#[test]
fn apply_after_a_crash_upgrades_managed_fields_first() {
    let intent = Intent::Apply {
        target: target("x"),
        uid: "u".into(),
        resource_version: None,
        body: Arc::new(json!({"kind": "StatefulSet"})),
        claim: true,
    };
    let mut executor = Executor::new(vec![Step::new(Why::LeaderSetDiffers, intent)]);
    assert!(matches!(
        executor.next_request(),
        Some(Request::Read { .. })
    ));
    executor.handle_response(Ok(object("set")));
    assert!(matches!(
        executor.next_request(),
        Some(Request::Patch { .. })
    ));
    executor.handle_response(Ok(object("set")));
    assert!(
        matches!(executor.next_request(), Some(Request::Apply { body, .. }) if body["metadata"]["uid"] == "u")
    );
    executor.handle_response(Ok(object("set")));
    assert!(executor.next_request().is_none());
    assert!(executor.finish().is_complete());
}

#[test]
fn managed_fields_upgrade_aborts_on_a_stale_version() {
    for (version, is_stale) in [("6", true), ("7", false)] {
        let intent = Intent::Apply {
            target: target("x"),
            uid: "u".into(),
            resource_version: Some(version.into()),
            body: Arc::new(json!({"kind": "StatefulSet"})),
            claim: true,
        };
        let mut executor = Executor::new(vec![Step::new(Why::LeaderSetDiffers, intent)]);
        while let Some(request) = executor.next_request() {
            if let Request::Apply { body, .. } = request {
                assert!(!is_stale && body["metadata"]["resourceVersion"].is_null());
            }
            executor.handle_response(Ok(object("set")));
        }
        assert_eq!(executor.finish().conflict, is_stale);
    }
}

#[test]
fn quota_rejection_skips_later_creates_but_not_other_writes() {
    for (message, next) in [("exceeded quota: sets", "x"), ("invalid name", "b")] {
        let steps = [create("a", false), create("b", false), delete()];
        let mut executor =
            Executor::new(steps.map(|step| step.if_failed(IfFailed::Continue)).into());
        executor.next_request();
        executor.handle_response(Err(Failure {
            message: message.into(),
            ..failure(ErrorKind::Rejected)
        }));
        assert_eq!(executor.next_request().unwrap().target(), &target(next));
        assert_eq!(executor.outcome().failed_at, Some(0));
    }
}
