//! Admission requests and responses over TLS.

use serde_json::{Value, json};

use crate::client::TestServer;

pub const REQUEST_UID: &str = "request-uid";
const MUTATE_LWS: &str = "/mutate-leaderworkerset-x-k8s-io-v1-leaderworkerset";
pub const VALIDATE_LWS: &str = "/validate-leaderworkerset-x-k8s-io-v1-leaderworkerset";
const MUTATE_DS: &str = "/mutate-disaggregatedset-x-k8s-io-v1-disaggregatedset";
const VALIDATE_DS: &str = "/validate-disaggregatedset-x-k8s-io-v1-disaggregatedset";
pub const MUTATE_POD: &str = "/mutate--v1-pod";
const VALIDATE_POD: &str = "/validate--v1-pod";

/// Builds an AdmissionReview with the field order that the API server uses.
pub fn review(operation: &str, object: &Value, old: &Value) -> String {
    format!(
        r#"{{"kind":"AdmissionReview","apiVersion":"admission.k8s.io/v1","request":{{
            "uid":"{REQUEST_UID}","kind":{{"group":"","version":"v1","kind":"X"}},
            "resource":{{"group":"","version":"v1","resource":"xs"}},
            "name":"demo","namespace":"tenant","operation":"{operation}","userInfo":{{"uid":"user"}},
            "object":{object},"oldObject":{old},"dryRun":false}}}}"#
    )
}

pub fn create(object: &Value) -> String {
    review("CREATE", object, &Value::Null)
}

fn lws(spec: Value) -> Value {
    let mut object = json!({
        "metadata": {"name": "demo", "namespace": "tenant"},
        "spec": {"replicas": 1, "leaderWorkerTemplate": {"workerTemplate": {"spec": {"containers": []}}}},
    });
    json_patch::merge(&mut object["spec"], &spec);
    object
}

pub fn leader() -> Value {
    json!({
        "metadata": {
            "name": "demo-0",
            "labels": {"leaderworkerset.sigs.k8s.io/name": "demo", "leaderworkerset.sigs.k8s.io/worker-index": "0"},
            "annotations": {"leaderworkerset.sigs.k8s.io/size": "2"},
        },
        "spec": {"hostname": "demo-0", "subdomain": "demo", "containers": [{"name": "c"}]},
    })
}

pub async fn admit(server: &TestServer, path: &str, review: &str) -> Value {
    let reply = server.client().post(path, review.as_bytes()).await.unwrap();
    assert_eq!(reply.status, 200);
    let body = reply.json();
    assert_eq!(body["apiVersion"], "admission.k8s.io/v1");
    assert_eq!(body["kind"], "AdmissionReview");
    body["response"].clone()
}

fn patched(response: &Value, object: &Value) -> Value {
    assert_eq!(response["patchType"], "JSONPatch");
    let patch: k8s_openapi::ByteString = serde_json::from_value(response["patch"].clone()).unwrap();
    let patch: json_patch::Patch = serde_json::from_slice(&patch.0).unwrap();
    let mut object = object.clone();
    json_patch::patch(&mut object, &patch).unwrap();
    object
}

#[tokio::test]
async fn allows_or_denies_by_path_and_operation() {
    let server = TestServer::start().await;
    let (valid, invalid) = (lws(json!({})), lws(json!({"replicas": -1})));
    let mut deleting = invalid.clone();
    deleting["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z".into();
    let mut no_size = leader();
    no_size["metadata"]["annotations"] = json!({});
    let roles = json!({"metadata": {"name": "demo"}, "spec": {"roles": [{"name": "decode"}]}});
    let negative = Some("spec.replicas: Invalid value: -1: ");
    let missing_spec = Some("spec.roles[0].spec: Required value: ");
    let missing_size = Some("annotation leaderworkerset.sigs.k8s.io/size is missing");
    for (path, operation, object, old, denial) in [
        (VALIDATE_LWS, "CREATE", &valid, &Value::Null, None),
        (VALIDATE_LWS, "CREATE", &invalid, &Value::Null, negative),
        (VALIDATE_LWS, "UPDATE", &invalid, &valid, negative),
        (VALIDATE_LWS, "UPDATE", &invalid, &invalid, None),
        (VALIDATE_LWS, "UPDATE", &deleting, &valid, None),
        (VALIDATE_LWS, "DELETE", &Value::Null, &invalid, None),
        (VALIDATE_DS, "CREATE", &roles, &Value::Null, missing_spec),
        (VALIDATE_DS, "UPDATE", &roles, &roles, None),
        (VALIDATE_DS, "DELETE", &Value::Null, &roles, None),
        // Pods are checked only by the mutating webhook, and only at creation.
        (MUTATE_POD, "CREATE", &no_size, &Value::Null, missing_size),
        (MUTATE_POD, "UPDATE", &no_size, &no_size, None),
        (VALIDATE_POD, "CREATE", &no_size, &Value::Null, None),
        (VALIDATE_POD, "UPDATE", &no_size, &no_size, None),
    ] {
        let response = admit(&server, path, &review(operation, object, old)).await;
        let case = format!("{path} {operation}: {response}");
        assert_eq!(response["uid"], REQUEST_UID);
        assert_eq!(response["allowed"], denial.is_none(), "{case}");
        if let Some(expected) = denial {
            assert_eq!(response["status"]["code"], 403);
            assert_eq!(response["status"]["reason"], "Forbidden");
            let message = response["status"]["message"].as_str().unwrap();
            assert!(message.contains(expected), "{case}");
        }
        assert_eq!(response.get("patch"), None, "{case}");
    }
}

#[tokio::test]
async fn mutations_are_json_patches() {
    let server = TestServer::start().await;
    let object = lws(json!({}));
    for operation in ["CREATE", "UPDATE"] {
        let request = review(operation, &object, &Value::Null);
        let response = admit(&server, MUTATE_LWS, &request).await;
        let stored = patched(&response, &object);
        assert_eq!(stored["spec"]["networkConfig"]["subdomainPolicy"], "Shared");
        let request = review(operation, &stored, &Value::Null);
        let again = admit(&server, MUTATE_LWS, &request).await;
        assert_eq!(again["allowed"], true);
        assert_eq!(again.get("patch"), None, "defaulting is idempotent");
    }
    let pod = leader();
    let response = admit(&server, MUTATE_POD, &create(&pod)).await;
    let env = &patched(&response, &pod)["spec"]["containers"][0]["env"];
    assert_eq!(
        env[0],
        json!({"name": "LWS_LEADER_ADDRESS", "value": "demo-0.demo.tenant"}),
        "namespace of the request"
    );
}

#[tokio::test]
async fn policy_that_server_side_apply_empties_is_kept() {
    let server = TestServer::start().await;
    let set = |policy: Value| {
        let mut object = lws(json!({}));
        object["spec"]["disruptionPolicy"] = policy;
        object
    };
    let ds =
        |policy: Value| json!({"spec": {"roles": [{"name": "a", "spec": set(policy)["spec"]}]}});
    let policy = || json!({"waitForReplacementSeconds": 900});
    for (path, object, old, spec) in [
        (MUTATE_LWS, set(Value::Null), set(policy()), "/spec"),
        (
            MUTATE_DS,
            ds(Value::Null),
            ds(policy()),
            "/spec/roles/0/spec",
        ),
    ] {
        let response = admit(&server, path, &review("UPDATE", &object, &old)).await;
        let stored = patched(&response, &object);
        assert_eq!(stored.pointer(spec).unwrap()["disruptionPolicy"], json!({}));
        let is_defaulted = stored["spec"]["networkConfig"].is_object();
        assert_eq!(is_defaulted, path == MUTATE_LWS);
        assert_eq!(response["warnings"].as_array().unwrap().len(), 1);
    }
}

#[tokio::test]
async fn warnings_reach_the_client() {
    let server = TestServer::start().await;
    let mut object = lws(json!({}));
    // A valid name, but long enough for a warning about the names derived from it.
    object["metadata"]["name"] = "n".repeat(53).into();
    let response = admit(&server, VALIDATE_LWS, &create(&object)).await;
    assert_eq!(response["allowed"], true);
    assert_eq!(response["warnings"].as_array().unwrap().len(), 1);

    let mut old = object.clone();
    old["metadata"]["annotations"] =
        json!({"leaderworkerset.sigs.k8s.io/group-restart-counts": "{}"});
    let response = admit(&server, MUTATE_LWS, &review("UPDATE", &object, &old)).await;
    assert_eq!(patched(&response, &object)["metadata"], old["metadata"]);
    assert_eq!(response["warnings"].as_array().unwrap().len(), 1);
}

#[tokio::test]
async fn malformed_requests_are_denied() {
    let server = TestServer::start().await;
    let client = server.client();
    let valid = create(&lws(json!({})));
    let other_version = valid.replace("admission.k8s.io/v1", "admission.k8s.io/v1beta1");
    let no_object = create(&Value::Null);
    let padded = |length: usize| valid.clone() + &" ".repeat(length - valid.len());
    let limit = 7 * 1024 * 1024;
    for (content_type, body, code) in [
        ("application/json", String::new(), Some(400)),
        ("application/json", "{".to_owned(), Some(400)),
        (
            "application/json",
            "{\"apiVersion\": \"admission.k8s.io/v1\", \"kind\": \"AdmissionReview\"}".to_owned(),
            Some(400),
        ),
        ("application/json", other_version, Some(400)),
        ("application/json", no_object, Some(400)),
        ("application/yaml", valid.clone(), Some(400)),
        ("application/json; charset=utf-8", valid.clone(), Some(400)),
        ("application/json", padded(limit), Some(413)),
        ("application/json", padded(limit + 3_000_000), Some(413)),
        ("application/json", padded(limit - 1), None),
    ] {
        let case = format!("{content_type}, {} bytes", body.len());
        let mut connection = client.http().await;
        let request = connection.send("POST", VALIDATE_LWS, content_type, body.into());
        let reply = request.await.unwrap();
        let response = reply.json()["response"].clone();
        assert_eq!(reply.status, 200);
        assert_eq!(response["allowed"], code.is_none(), "{case}");
        assert_eq!(response["status"]["code"].as_u64(), code, "{case}");
    }
    let mut connection = client.http().await;
    let get = connection.send("GET", VALIDATE_LWS, "application/json", "".into());
    assert_eq!(get.await.unwrap().status, 405);
    assert_eq!(client.post("/other", b"{}").await.unwrap().status, 404);
}

#[tokio::test]
async fn conversion_returns_objects_unchanged() {
    let server = TestServer::start().await;
    let objects = json!([{"apiVersion": "leaderworkerset.x-k8s.io/v1", "spec": {"x": 1}}]);
    let review = json!({
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "ConversionReview",
        "request": {"uid": "c-1", "desiredAPIVersion": "leaderworkerset.x-k8s.io/v1", "objects": objects},
    });
    let reply = server
        .client()
        .post("/convert", review.to_string().as_bytes())
        .await
        .unwrap()
        .json();
    assert_eq!(reply["response"]["uid"], "c-1");
    assert_eq!(reply["response"]["convertedObjects"], objects);
    assert_eq!(reply["response"]["result"]["status"], "Success");
    let reply = server.client().post("/convert", b"{").await.unwrap();
    assert_eq!(reply.status, 400);
}

#[tokio::test]
async fn tolerates_metadata_that_kube_cannot_decode() {
    let server = TestServer::start().await;
    for (path, mut object) in [
        (MUTATE_POD, leader()),
        (MUTATE_LWS, lws(json!({}))),
        (VALIDATE_LWS, lws(json!({}))),
    ] {
        object["metadata"]["creationTimestamp"] = json!("9999-12-31T23:59:59Z");
        let deep = (0..200).fold(json!({}), |inner, _| json!({"f:a": inner}));
        object["metadata"]["managedFields"] = json!([
            {"time": "9999-12-31T23:59:59Z", "fieldsV1": deep},
            {"fieldsV1": {"$serde_json::private::RawValue": "{"}},
        ]);
        let response = admit(&server, path, &create(&object)).await;
        assert_eq!(response["allowed"], true, "{path}: {response}");
    }
}

#[tokio::test]
async fn controller_is_recognized_by_its_user() {
    let server = TestServer::start().await;
    let old = lws(json!({}));
    let template = json!({"metadata": {"labels": {"injected": "true"}}});
    let new = lws(json!({"leaderWorkerTemplate": {"workerTemplate": template}}));
    // The controller never means to change a template, so its change is undone.
    for (user, expected) in [("manager", &old), ("tenant", &new)] {
        let sender = format!(r#"{{"username":"{user}"}},"options":{{"fieldManager":"lws"}}"#);
        let request = review("UPDATE", &new, &old).replace(r#"{"uid":"user"}"#, &sender);
        let stored = patched(&admit(&server, MUTATE_LWS, &request).await, &new);
        let path = "/spec/leaderWorkerTemplate/workerTemplate/metadata";
        assert_eq!(stored.pointer(path), expected.pointer(path), "{user}");
    }
}
