//! Tests of DisaggregatedSet validation.

mod errors;
mod names;
mod placement;
mod roles;
mod rollout;
mod scaling;
mod updates;
mod warnings;

use lws_fixtures::{manifest, merged, native};
use lws_model::{ErrorList, Kind};
use serde_json::{Value, json};

use super::validate;
use crate::fixture::summaries;

/// Builds a DisaggregatedSet with the role `decode` and applies the merge patches `patch` to the
/// object and `role` to the role.
fn ds_with(patch: Value, role: Value) -> Value {
    let mut object = merged(
        manifest(Kind::DisaggregatedSet, json!({"slices": 1})),
        patch,
    );
    if object["spec"].get("roles").is_none() {
        object["spec"]["roles"] = json!([role_with("decode", role)]);
    }
    object
}

fn role_with(name: &str, patch: Value) -> Value {
    let template = json!({"size": 1, "workerTemplate": {"spec": {"containers": [{"name": "c", "image": "nginx:1.27"}]}}});
    let mut role = json!({"name": name, "spec": {"replicas": 2, "leaderWorkerTemplate": template}});
    json_patch::merge(&mut role, &patch);
    role
}

/// Builds a DisaggregatedSet with a merge patch of its only role.
fn role(patch: Value) -> Value {
    ds_with(json!({}), patch)
}

/// Builds a DisaggregatedSet with a merge patch of the spec of its only role.
fn spec(patch: Value) -> Value {
    role(json!({"spec": patch}))
}

/// Returns the merge patch of a role that sets its replicas and its rollout limits.
fn rollout(replicas: i64, surge: Value, unavailable: Value) -> Value {
    let configuration = json!({"maxSurge": surge, "maxUnavailable": unavailable});
    json!({"spec": {"replicas": replicas, "rolloutStrategy": {"rollingUpdateConfiguration": configuration}}})
}

fn with_roles(roles: &[Value]) -> Value {
    ds_with(json!({"spec": {"roles": roles}}), json!({}))
}

/// Validates a create and summarizes the errors.
fn create(object: &Value) -> Vec<String> {
    summaries(&error_list(object))
}

fn error_list(object: &Value) -> ErrorList {
    validate(object, None, &native())
}

fn update(old: &Value, new: &Value) -> Vec<String> {
    summaries(&validate(new, Some(old), &native()))
}

/// Returns the message of the only error of a create.
fn message(object: &Value) -> String {
    let errors = error_list(object);
    assert_eq!(errors.iter().count(), 1, "{errors}");
    errors.to_string()
}

const CONFIGURATION: &str = "spec.roles[0].spec.rolloutStrategy.rollingUpdateConfiguration";

fn external_sub_role(name: &str) -> Value {
    sub_roles(json!([{"name": name, "scaling": {"mode": "External"}}]))
}

fn sub_roles(list: Value) -> Value {
    json!({"subRoles": list})
}

/// Asserts that a request is allowed with exactly one warning, which contains `text`.
#[track_caller]
fn assert_warns(new: &Value, old: Option<&Value>, text: &str) {
    let errors = validate(new, old, &native());
    assert!(errors.is_empty(), "{errors}");
    let warnings = errors.warnings();
    assert!(
        warnings.len() == 1 && warnings[0].contains(text),
        "{warnings:?}"
    );
}
