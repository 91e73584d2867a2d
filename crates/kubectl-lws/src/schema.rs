//! Validates an object against its CRD as the API server does: defaults, strict decoding, the
//! structural schema and CEL rules.

mod rules;

use std::sync::LazyLock;

use anyhow::{Context, Result};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use lws_admission::set::schema::{Violations, field_schema, non_null_fields};
use lws_api::crd::{self, PublishedCrd};
use lws_model::ErrorList;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::cluster::Kind;

static CRDS: LazyLock<serde_json::Result<Vec<PublishedCrd>>> = LazyLock::new(crd::all);

fn schema_of(kind: impl std::fmt::Display) -> Result<&'static Value> {
    let name = Value::from(kind.to_string());
    let crds = CRDS.as_ref().context("cannot load the embedded CRDs")?;
    crds.iter()
        .find(|crd| crd.definition.pointer("/spec/names/kind") == Some(&name))
        .and_then(|crd| {
            crd.definition
                .pointer("/spec/versions/0/schema/openAPIV3Schema")
        })
        .with_context(|| format!("no schema for {kind}"))
}

/// Returns the unknown fields of the object, or else its violations of the structural schema.
///
/// # Errors
/// Fails if the embedded CRDs cannot be loaded.
pub fn structural_errors(kind: Kind, object: &Value) -> Result<Option<String>> {
    let violations = Violations::find(schema_of(kind)?, &defaulted(kind, object)?);
    Ok(message(violations))
}

/// Returns the fields of a stored spec that the CRD of `kind` would prune or reject.
pub fn incompatibilities(kind: &str, spec: &Value) -> Result<Violations> {
    let schema = schema_of(kind)?;
    let mut object = json!({"spec": spec});
    apply_defaults(schema, &mut object);
    let mut violations = Violations::find(schema, &object);
    if violations.errors.is_empty() {
        rules::check("", schema, &object, None, &mut violations.errors)?;
    }
    Ok(violations)
}

/// Returns the CEL rules that a defaulted object violates, as an update if `old` is set.
pub fn violated_rules(kind: Kind, object: &Value, old: Option<&Value>) -> Result<Option<String>> {
    let mut violations = Violations::default();
    rules::check("", schema_of(kind)?, object, old, &mut violations.errors)?;
    Ok(message(violations))
}

/// Returns the object with the defaults of its CRD and without known fields that are null.
pub fn defaulted(kind: Kind, object: &Value) -> Result<Value> {
    let mut object = object.clone();
    apply_defaults(schema_of(kind)?, &mut object);
    Ok(object)
}

fn apply_defaults(schema: &Value, value: &mut Value) {
    if let Value::Array(items) = value {
        for item in items {
            apply_defaults(&schema["items"], item);
        }
    }
    let Value::Object(fields) = value else {
        return;
    };
    // Remove a known field that is null, so that it gets its default. Keep an unknown field, so
    // that validation reports it.
    fields.retain(|name, field| !field.is_null() || field_schema(schema, name).is_none());
    for (name, property) in non_null_fields(&schema["properties"]) {
        if let Some(default) = property.get("default") {
            fields.entry(name).or_insert_with(|| default.clone());
        }
    }
    for (name, field) in fields {
        if let Some(schema) = field_schema(schema, name) {
            apply_defaults(schema, field);
        }
    }
}

/// Returns the object without unknown fields, as the API server stores it unless the client asks
/// for strict validation.
///
/// # Errors
/// Fails if the embedded CRDs cannot be loaded.
pub fn pruned(kind: Kind, object: &Value) -> Result<Value> {
    let mut pruned = object.clone();
    prune(schema_of(kind)?, &mut pruned);
    // The CRD has no schema for `metadata`, so drop its unknown fields by decoding it as
    // `ObjectMeta`.
    if let (Some(sent), Value::Object(fields)) = (object.get("metadata"), &mut pruned) {
        let metadata = match ObjectMeta::deserialize(sent) {
            Ok(decoded) => json!(decoded),
            Err(_) => sent.clone(),
        };
        fields.insert("metadata".to_owned(), metadata);
    }
    Ok(pruned)
}

fn prune(schema: &Value, value: &mut Value) {
    if let Value::Array(items) = value {
        for item in items {
            prune(&schema["items"], item);
        }
    }
    let Value::Object(fields) = value else {
        return;
    };
    if schema["x-kubernetes-preserve-unknown-fields"] != true {
        fields.retain(|name, _| field_schema(schema, name).is_some());
    }
    for (name, field) in fields {
        if let Some(schema) = field_schema(schema, name) {
            prune(schema, field);
        }
    }
}

/// Formats the violations. If there are unknown fields, reports only those, as the API server does.
fn message(violations: Violations) -> Option<String> {
    let unknown: Vec<String> = violations
        .unknown
        .iter()
        .map(|path| format!("unknown field \"{path}\""))
        .collect();
    match (unknown.as_slice(), violations.errors.as_slice()) {
        ([], []) => None,
        ([], _) => Some(ErrorList::from_iter(violations.errors).to_string()),
        (unknown, _) => Some(format!("strict decoding error: {}", unknown.join(", "))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn errors_for(spec: Value) -> Option<String> {
        let template = json!({"spec": {"containers": [{"name": "c", "image": "i"}]}});
        let mut object = json!({"apiVersion": "x", "kind": "y", "metadata": {"name": "llm"}, "spec": {"leaderWorkerTemplate": {"workerTemplate": template}}});
        json_patch::merge(&mut object, &json!({"spec": spec}));
        structural_errors(Kind::LeaderWorkerSet, &object).unwrap()
    }

    #[test]
    fn reports_the_same_errors_as_the_api_server() {
        let template = |fields: Value| json!({"leaderWorkerTemplate": {"workerTemplate": {"spec": {"containers": [fields]}}}});
        for (spec, denial) in [
            (
                json!({"rolloutStrategy": {"rollingUpdateConfiguration": {"maxSurge": "50%"}}}),
                "",
            ),
            (
                template(
                    json!({"name": "c", "resources": {"limits": {"nvidia.com/gpu": 8, "memory": "1Gi"}}}),
                ),
                "",
            ),
            (
                json!({"replcas": 3}),
                "strict decoding error: unknown field \"spec.replcas\"",
            ),
            (
                template(json!({"name": "c", "imagePullPolcy": "Never"})),
                "strict decoding error: unknown field \"spec.leaderWorkerTemplate.workerTemplate.spec.containers[0].imagePullPolcy\"",
            ),
            (
                json!({"replicas": "2"}),
                "spec.replicas: Invalid value: \"string\": spec.replicas in body must be of type integer: \"string\"",
            ),
            (
                json!({"replicas": -1}),
                "spec.replicas: Invalid value: -1: spec.replicas in body should be greater than or equal to 0",
            ),
            (
                json!({"startupPolicy": "Soon"}),
                "spec.startupPolicy: Unsupported value: \"Soon\": supported values: \"LeaderCreated\", \"LeaderReady\"",
            ),
            (
                template(json!({"image": "i"})),
                "spec.leaderWorkerTemplate.workerTemplate.spec.containers[0].name: Required value",
            ),
        ] {
            assert_eq!(errors_for(spec).unwrap_or_default(), denial);
        }
    }

    #[test]
    fn reports_the_length_of_a_list_like_the_api_server() {
        for (count, denial) in [
            (0, "spec.roles: Too few: 0: must have at least 1 item"),
            (11, "spec.roles: Too many: 11: must have at most 10 items"),
        ] {
            let spec = json!({"roles": vec![json!({"name": "a"}); count]});
            let object =
                json!({"apiVersion": "x", "kind": "y", "metadata": {"name": "llm"}, "spec": spec});
            let errors = structural_errors(Kind::DisaggregatedSet, &object).unwrap();
            assert_eq!(errors.as_deref(), Some(denial));
        }
    }

    #[test]
    fn cel_rules_compare_with_the_old_object() {
        let object = |identity: &str, size: i64| {
            let group = json!({"size": size, "subGroupPolicy": {"subGroupSize": 4}});
            json!({"spec": {"groupIdentity": identity, "leaderWorkerTemplate": group}})
        };
        for (new, old, is_valid) in [
            (object("Hash", 8), None, true),
            (object("Hash", 6), None, false),
            (object("Hash", 6), Some(object("Hash", 6)), true),
            (object("Hash", 8), Some(object("Ordinal", 8)), false),
        ] {
            let violated = violated_rules(Kind::LeaderWorkerSet, &new, old.as_ref()).unwrap();
            assert_eq!(violated.is_none(), is_valid, "{new}: {violated:?}");
        }
    }

    #[test]
    fn prunes_unknown_fields_at_every_level() {
        let role = json!({"name": "a", "metadata": {"labels": {"any": "key"}}});
        let known = json!({"metadata": {"name": "llm"}, "spec": {"roles": [role]}});
        let mut sent = known.clone();
        for parent in ["", "/metadata", "/spec", "/spec/roles/0"] {
            sent.pointer_mut(parent).unwrap()["unknown"] = json!(1);
        }
        assert_eq!(pruned(Kind::DisaggregatedSet, &sent).unwrap(), known);
    }

    #[test]
    fn rejects_unknown_fields_in_roles() {
        let object = json!({"spec": {"roles": [{"name": "a", "spce": {}}]}});
        let message = structural_errors(Kind::DisaggregatedSet, &object)
            .unwrap()
            .unwrap();
        assert!(message.contains("spec.roles[0].spce"), "{message}");
    }
}
