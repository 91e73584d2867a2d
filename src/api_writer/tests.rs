//! Each test executes one [`Intent`], a planned API operation, against a mock server.

use std::sync::Arc;

use http::{Method, Response, StatusCode};
use kube::client::Body;
use lws_model::{Kind, ObjectKey, Target};
use lws_plan::outcome::{Expectation, Outcome};
use lws_plan::ownership::ExpectedController;
use lws_plan::{
    Intent, OnAlreadyExists, OnError, Precondition, Propagation, Reason, Requirement, Step,
    Subresource,
};
use serde_json::json;
use tower_test::mock;

use super::*;

impl ApiWriter {
    async fn run(&self, intent: Intent) -> Outcome {
        let step = Step::new(Reason::StatusDiffers, intent).on_error(OnError::Continue);
        let mut executor = Executor::new(vec![step]);
        while let Some(request) = executor.next_request() {
            self.execute(&request, &mut executor).await;
        }
        executor.finish()
    }
}

type Handle = mock::Handle<http::Request<Body>, Response<Body>>;

/// Creates a writer. `fence` determines whether, and until when, it holds the Lease.
fn writer(fence: Fence) -> (ApiWriter, Handle) {
    let (service, handle) = mock::pair::<http::Request<Body>, Response<Body>>();
    let (client, unlimited) = (Client::new(service, "default"), Limiter::new(-1.0, 1));
    (ApiWriter::new(client, unlimited, fence), handle)
}

fn target(kind: Kind) -> Target {
    Target {
        kind,
        key: ObjectKey::new("ns", "demo"),
    }
}

fn create() -> Intent {
    let controller = ExpectedController {
        kind: "LeaderWorkerSet",
        name: "demo".into(),
        uid: "owner".into(),
    };
    let on_already_exists = OnAlreadyExists::AcceptIfControlled {
        controller,
        foreign: "the Service has another owner".into(),
    };
    let body = json!({"kind": "Service"});
    Intent::create(target(Kind::Service), body, on_already_exists)
}

fn precondition(resource_version: Option<&str>) -> Precondition {
    Precondition {
        uid: "u1".into(),
        resource_version: resource_version.map(Arc::from),
    }
}

fn apply() -> Intent {
    let body = json!({"spec": {}});
    Intent::apply(target(Kind::StatefulSet), precondition(None), body, false)
}

fn patch(subresource: Subresource) -> Intent {
    let (target, precondition) = (target(Kind::LeaderWorkerSet), precondition(Some("7")));
    let body = json!({"status": {"replicas": 1}});
    match subresource {
        Subresource::None => Intent::patch(target, precondition, body),
        Subresource::Status => Intent::patch_status(target, precondition, body),
    }
}

fn delete(propagation: Propagation) -> Intent {
    Intent::delete(target(Kind::Pod), precondition(None), propagation)
}

/// Executes `intent` against a canned response, and returns the request head, body and outcome.
async fn exchange(
    intent: Intent,
    code: u16,
    headers: &[(&str, &str)],
    body: Value,
) -> (http::request::Parts, Value, Outcome) {
    let (writer, mut handle) = writer(Fence::open());
    let server = async {
        let (request, respond) = handle.next_request().await.unwrap();
        let (head, sent) = request.into_parts();
        let sent = sent.collect_bytes().await.unwrap();
        let mut response = Response::builder().status(code);
        for (name, value) in headers {
            response = response.header(*name, *value);
        }
        let body = Body::from(body.to_string().into_bytes());
        respond.send_response(response.body(body).unwrap());
        drop(handle);
        (head, serde_json::from_slice::<Value>(&sent).unwrap())
    };
    let ((head, sent), outcome) = tokio::join!(server, writer.run(intent));
    (head, sent, outcome)
}

#[tokio::test]
async fn encodes_each_intent() {
    let json = "application/json";
    for (intent, method, uri, media_type, body) in [
        (
            create(),
            Method::POST,
            "/api/v1/namespaces/ns/services?fieldManager=lws",
            json,
            json!({"kind": "Service"}),
        ),
        (
            apply(),
            Method::PATCH,
            "/apis/apps/v1/namespaces/ns/statefulsets/demo?fieldManager=lws&force=true",
            "application/apply-patch+yaml",
            json!({"metadata": {"uid": "u1"}, "spec": {}}),
        ),
        (
            patch(Subresource::None),
            Method::PATCH,
            "/apis/leaderworkerset.x-k8s.io/v1/namespaces/ns/leaderworkersets/demo?fieldManager=lws",
            "application/merge-patch+json",
            json!({"metadata": {"uid": "u1", "resourceVersion": "7"}, "status": {"replicas": 1}}),
        ),
        (
            patch(Subresource::Status),
            Method::PATCH,
            "/apis/leaderworkerset.x-k8s.io/v1/namespaces/ns/leaderworkersets/demo/status?fieldManager=lws",
            "application/merge-patch+json",
            json!({"metadata": {"uid": "u1", "resourceVersion": "7"}, "status": {"replicas": 1}}),
        ),
        (
            Intent::set_condition(
                target(Kind::Pod),
                precondition(Some("7")),
                json!({"type": "t"}),
            ),
            Method::PATCH,
            "/api/v1/namespaces/ns/pods/demo/status?fieldManager=lws",
            "application/strategic-merge-patch+json",
            json!({"metadata": {"uid": "u1", "resourceVersion": "7"}, "status": {"conditions": [{"type": "t"}]}}),
        ),
        (
            delete(Propagation::Foreground),
            Method::DELETE,
            "/api/v1/namespaces/ns/pods/demo",
            json,
            json!({"apiVersion": "v1", "kind": "DeleteOptions", "preconditions": {"uid": "u1"}, "propagationPolicy": "Foreground"}),
        ),
        (
            delete(Propagation::Background),
            Method::DELETE,
            "/api/v1/namespaces/ns/pods/demo",
            json,
            json!({"apiVersion": "v1", "kind": "DeleteOptions", "preconditions": {"uid": "u1"}, "propagationPolicy": "Background"}),
        ),
    ] {
        let response = json!({"metadata": {"name": "demo", "namespace": "ns", "uid": "u1", "resourceVersion": "8"}});
        let (head, sent, outcome) = exchange(intent, 200, &[], response).await;
        assert_eq!((head.method, head.uri.to_string().as_str()), (method, uri));
        assert_eq!(head.headers["content-type"], media_type, "{uri}");
        assert_eq!(sent, body, "{uri}");
        assert!(outcome.is_complete(), "{uri}: {outcome:?}");
        assert_eq!(outcome.written.len(), 1, "{uri}");
    }
}

#[tokio::test]
async fn requests_only_metadata_unless_the_object_is_needed() {
    let mut create_and_convert_managed_fields = create();
    if let Intent::Create {
        upgrade_managed_fields,
        ..
    } = &mut create_and_convert_managed_fields
    {
        *upgrade_managed_fields = true;
    }
    for (intent, is_full_object) in [
        (create(), false),
        (create_and_convert_managed_fields, true),
        (apply(), true),
        (patch(Subresource::Status), false),
        (delete(Propagation::Background), true),
    ] {
        let (head, ..) = exchange(intent, 500, &[], json!({})).await;
        let accepted = head.headers["accept"].to_str().unwrap();
        let is_plain_json = accepted == "application/json";
        assert_eq!(is_plain_json, is_full_object, "{}", head.uri);
        assert!(
            accepted.ends_with("application/json"),
            "errors need the plain JSON fallback"
        );
    }
}

fn status(code: u16, reason: &str, details: Value) -> Value {
    json!({"kind": "Status", "apiVersion": "v1", "status": "Failure", "code": code, "reason": reason, "message": "details", "details": details})
}

#[test]
fn classifies_error_responses() {
    use ErrorKind::*;

    let deletion = delete(Propagation::Background);
    let empty = json!({});
    let uid = json!({"causes": [{"field": "metadata.uid", "reason": "FieldValueInvalid", "message": "m"}]});
    let terminating = json!({"causes": [{"reason": "NamespaceTerminating", "message": "m", "field": "metadata.namespace"}]});
    let namespace = json!({"kind": "namespaces", "name": "ns"});
    for (intent, code, reason, details, expected) in [
        (apply(), 404, "NotFound", &empty, NotFound),
        (create(), 404, "NotFound", &namespace, NamespaceTerminating),
        (create(), 404, "NotFound", &empty, Rejected),
        (create(), 409, "AlreadyExists", &empty, AlreadyExists),
        (apply(), 409, "Conflict", &empty, Conflict),
        (deletion, 409, "Conflict", &empty, Conflict),
        (apply(), 422, "Invalid", &uid, Conflict),
        (apply(), 422, "Invalid", &empty, Rejected),
        (apply(), 400, "BadRequest", &empty, Rejected),
        (apply(), 403, "Forbidden", &empty, Rejected),
        (
            create(),
            403,
            "Forbidden",
            &terminating,
            NamespaceTerminating,
        ),
        (apply(), 405, "MethodNotAllowed", &empty, Rejected),
        (apply(), 413, "RequestEntityTooLarge", &empty, Rejected),
        (apply(), 401, "Unauthorized", &empty, Unknown),
        (apply(), 429, "TooManyRequests", &empty, Throttled),
        (apply(), 500, "InternalError", &empty, Unknown),
        (apply(), 502, "", &empty, Unknown),
        (apply(), 503, "ServiceUnavailable", &empty, Unknown),
        (apply(), 504, "Timeout", &empty, Unknown),
    ] {
        let mut executor = Executor::new(vec![Step::new(Reason::StatusDiffers, intent)]);
        let request = executor.next_request().unwrap();
        let body = status(code, reason, details.clone()).to_string();
        let code = StatusCode::from_u16(code).unwrap();
        let failure = classify::failure(&request, code, None, body.as_bytes());
        assert_eq!(failure.kind, expected, "{code} {reason} {details}");
        assert_eq!(failure.message, "details");
    }
}

#[tokio::test]
async fn throttling_honors_retry_after() {
    for (header, seconds) in [(Some(("retry-after", "7")), 7), (None, 1)] {
        let response = status(429, "TooManyRequests", json!({}));
        let (_, _, outcome) = exchange(apply(), 429, header.as_slice(), response).await;
        let delay = outcome.failure.unwrap().retry_after;
        assert_eq!(delay, Some(Duration::from_secs(seconds)));
    }
}

#[tokio::test]
async fn duplicate_keys_in_an_apply_are_rejected() {
    let mut response = status(500, "InternalError", json!({}));
    response["message"] = json!(
        "failed to create typed patch object (ns/demo; apps/v1, Kind=StatefulSet): errors: duplicate entries for key"
    );
    let (_, _, outcome) = exchange(apply(), 500, &[], response).await;
    assert_eq!(outcome.failure.unwrap().kind, ErrorKind::Rejected);
}

#[tokio::test]
async fn unparsable_response_has_an_unknown_outcome() {
    let (_, _, outcome) = exchange(apply(), 502, &[], json!("<html>")).await;
    let failure = outcome.failure.unwrap();
    assert_eq!(
        (failure.kind, failure.message.as_str()),
        (ErrorKind::Unknown, "502 Bad Gateway")
    );
}

#[tokio::test(start_paused = true)]
async fn write_has_an_unknown_outcome_after_the_lease_expires_or_it_times_out() {
    let (leading, lease_duration) = (Fence::pending(), Duration::from_secs(15));
    let now = Instant::now();
    leading.open_until(now + Duration::from_secs(10), now + lease_duration);
    for (fence, timeout) in [(leading, lease_duration), (Fence::open(), WRITE_TIMEOUT)] {
        let (writer, mut handle) = writer(fence);
        let start = Instant::now();
        let (unanswered, outcome) = tokio::join!(handle.next_request(), writer.run(apply()));
        assert!(unanswered.is_some());
        assert_eq!(outcome.failure.unwrap().kind, ErrorKind::Unknown);
        assert_eq!(start.elapsed(), timeout);
    }
}

#[tokio::test]
async fn no_write_starts_without_the_lease() {
    let fence = Fence::open();
    fence.close();
    let (writer, mut handle) = writer(fence);
    let outcome = writer.run(apply()).await;
    assert_eq!(outcome.failure.unwrap().kind, ErrorKind::Unknown);
    drop(writer);
    assert!(handle.next_request().await.is_none(), "a request was sent");
}

#[tokio::test]
async fn deleting_a_missing_or_replaced_object_succeeds() {
    for (code, reason) in [(404, "NotFound"), (409, "Conflict")] {
        let response = status(code, reason, json!({}));
        let (_, _, outcome) = exchange(delete(Propagation::Background), code, &[], response).await;
        assert!(outcome.is_complete());
        assert_eq!(outcome.written[0].expectation, Expectation::Deleted);
    }
}

#[tokio::test]
async fn claim_is_found_in_a_pod_that_is_too_large_to_decode() {
    for (template, is_unused) in [("demo", false), ("other", true)] {
        let spec = json!({
            "tolerations": vec![json!({"key": "a"}); 200_000],
            "resourceClaims": [{"name": "a"}, {"resourceClaimTemplateName": template}],
        });
        let page = json!({"metadata": {"continue": "next"}, "items": [{"spec": spec}]});
        let request = Request::ListDomainPods {
            target: target(Kind::ComputeDomain),
            is_labeled: false,
            page: String::new(),
        };
        let parsed = parse(&request, page.to_string().as_bytes()).unwrap();
        let no_claim = Requirement::NoClaimFrom("demo".into());
        assert_eq!(no_claim.is_met_by(Some(&parsed)), is_unused);
        assert!(!Requirement::NoPodInDomain.is_met_by(Some(&parsed)));
        assert_eq!(parsed["metadata"]["continue"], "next");
    }
}
