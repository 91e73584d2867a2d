//! Tests of LeaderWorkerSet defaulting and validation.

mod capacity_policy;
mod claims;
mod defaults;
mod failure_policy;
mod metadata;
mod misspelled_keys;
mod pods;
mod properties;
mod scheduling;
mod spec;
mod updates;

use lws_fixtures::{manifest, merged};
use lws_model::{Capabilities, Kind};
use serde_json::{Value, json};

use super::{default, validate};
use crate::fixture::summaries;
use crate::set;

/// Builds a LeaderWorkerSet, applies a merge patch and then the defaults.
fn lws(patch: Value) -> Value {
    let pod = json!({"spec": {"containers": [{"name": "c", "image": "nginx:1.27"}]}});
    let spec = json!({"leaderWorkerTemplate": {"workerTemplate": pod}});
    let mut object = merged(manifest(Kind::LeaderWorkerSet, spec), patch);
    default(&mut object);
    object
}

/// Builds a LeaderWorkerSet with a merge patch of `spec`.
fn spec(patch: Value) -> Value {
    lws(json!({"spec": patch}))
}

/// Builds a LeaderWorkerSet with a merge patch of `spec.leaderWorkerTemplate`.
fn template(patch: Value) -> Value {
    spec(json!({"leaderWorkerTemplate": patch}))
}

/// Builds a LeaderWorkerSet with 2 replicas and a rolling update configuration.
fn rollout(patch: Value) -> Value {
    spec(
        json!({"replicas": 2, "rolloutStrategy": {"type": "RollingUpdate", "rollingUpdateConfiguration": patch}}),
    )
}

/// Validates a create and summarizes the errors.
fn create(object: &Value) -> Vec<String> {
    summaries(&validate(object, None, &Capabilities::default()))
}

/// Validates a create with the given capabilities and summarizes the errors.
fn create_in(object: &Value, capabilities: &Capabilities) -> Vec<String> {
    summaries(&validate(object, None, capabilities))
}

/// Validates an update and summarizes the errors.
fn update(old: &Value, new: &Value) -> Vec<String> {
    summaries(&validate(new, Some(old), &Capabilities::default()))
}

/// Returns the patch with which the webhook creates `object`, or `None` if it is empty.
fn mutate(object: &Value) -> Option<json_patch::Patch> {
    let mutated = set::mutate(Kind::LeaderWorkerSet, object, None, "").unwrap();
    Some(json_patch::diff(object, &mutated.object)).filter(|patch| !patch.is_empty())
}
