//! Objects and helpers that the unit tests share.

use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::cluster::Kind;
use crate::manifest::Manifest;

pub fn from_json<T: DeserializeOwned>(value: Value) -> T {
    serde_json::from_value(value).unwrap()
}

/// Applies a JSON merge patch.
pub fn merged(mut object: Value, patch: Value) -> Value {
    json_patch::merge(&mut object, &patch);
    object
}

pub fn condition(kind: &str, status: &str) -> Value {
    let time = "2026-01-01T00:00:00Z";
    json!({"type": kind, "status": status, "reason": "Test", "message": "", "lastTransitionTime": time})
}

/// Returns the LeaderWorkerSet `llm` with groups of two pods. `spec` holds further fields as YAML,
/// such as `replicas: 4, groupIdentity: Hash`.
pub fn lws_manifest(image: &str, spec: &str) -> Manifest {
    manifest(Kind::LeaderWorkerSet, lws_spec(image, spec))
}

/// Returns the DisaggregatedSet `llm` with the roles `prefill` and `decode`. `spec`, `prefill`
/// and `decode` hold further fields, as YAML, of its own spec and of the spec of each role.
pub fn ds_manifest(image: &str, spec: &str, prefill: &str, decode: &str) -> Manifest {
    let roles = json!({"roles": [
        {"name": "prefill", "spec": lws_spec(image, prefill)},
        {"name": "decode", "spec": lws_spec(image, decode)},
    ]});
    manifest(Kind::DisaggregatedSet, with_fields(roles, spec))
}

fn lws_spec(image: &str, fields: &str) -> Value {
    let template = json!({"spec": {"containers": [{"name": "server", "image": image}]}});
    let spec = json!({"leaderWorkerTemplate": {"size": 2, "workerTemplate": template}});
    with_fields(spec, fields)
}

fn with_fields(object: Value, fields: &str) -> Value {
    let patch = serde_saphyr::from_str(&format!("{{{fields}}}")).unwrap();
    merged(object, patch)
}

fn manifest(kind: Kind, spec: Value) -> Manifest {
    let version = kind.resource().api_version;
    let object =
        json!({"apiVersion": version, "kind": kind, "metadata": {"name": "llm"}, "spec": spec});
    Manifest { kind, object }
}
