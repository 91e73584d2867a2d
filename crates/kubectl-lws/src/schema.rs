//! Validates an object against its CRD as the API server does: defaults, strict decoding, the
//! structural schema and CEL rules.
//!
//! The `jsonschema` crate is not used because it only validates: it neither applies defaults nor
//! finds the unknown fields that Kubernetes prunes, and it ignores the `x-kubernetes-*` extensions.
//! Adding those and translating its errors into the API server's messages would take most of this
//! module's code.

mod rules;

use std::collections::HashSet;
use std::sync::LazyLock;

use anyhow::{Context, Result};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use lws_api::crd::{self, PublishedCrd};
use lws_core::model::FieldErrorType::{Duplicate, Invalid, Required, Unsupported};
use lws_core::model::{ErrorList, FieldError};
use regex::Regex;
use serde::Deserialize;
use serde_json::{Map, Value, json};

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
    let mut validator = Validator::default();
    validator.check_object("", schema_of(kind)?, &defaulted(kind, object)?);
    Ok(validator.into_message())
}

/// Describes the fields of a stored spec that the CRD of `kind` would prune or reject.
pub fn incompatibilities(kind: &str, spec: &Value) -> Result<Vec<String>> {
    let schema = schema_of(kind)?;
    let mut object = json!({"spec": spec});
    apply_defaults(schema, &mut object);
    let mut validator = Validator::default();
    validator.check_object("", schema, &object);
    if validator.errors.is_empty() {
        rules::check("", schema, &object, None, &mut validator.errors)?;
    }
    let dropped = validator
        .unknown
        .iter()
        .map(|path| format!("would drop {path}"));
    let rejected = validator
        .errors
        .iter()
        .map(|error| format!("would reject {error}"));
    Ok(dropped.chain(rejected).collect())
}

/// Returns the CEL rules that a defaulted object violates, as an update if `old` is set.
pub fn violated_rules(kind: Kind, object: &Value, old: Option<&Value>) -> Result<Option<String>> {
    let mut validator = Validator::default();
    rules::check("", schema_of(kind)?, object, old, &mut validator.errors)?;
    Ok(validator.into_message())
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
    // A null counts as absent and gets the default. An unknown field is kept, to be reported.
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
    // The CRD does not describe `metadata`, which is decoded as in any other kind.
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

/// The results of a traversal of an object and its schema.
#[derive(Default)]
struct Validator {
    /// Paths of the fields that the schema does not describe.
    unknown: Vec<String>,
    errors: Vec<FieldError>,
}

impl Validator {
    /// Formats the errors. As in the API server, unknown fields fail decoding and hide the rest.
    fn into_message(self) -> Option<String> {
        let unknown: Vec<String> = self
            .unknown
            .iter()
            .map(|path| format!("unknown field \"{path}\""))
            .collect();
        match (unknown.as_slice(), self.errors.as_slice()) {
            ([], []) => None,
            ([], _) => Some(ErrorList::from_iter(self.errors).to_string()),
            (unknown, _) => Some(format!("strict decoding error: {}", unknown.join(", "))),
        }
    }

    fn check_value(&mut self, path: &str, schema: &Value, value: &Value) {
        if let Some(error) = check_keywords(path, schema, value) {
            self.errors.push(error);
            return;
        }
        match value {
            Value::Object(_) => self.check_object(path, schema, value),
            Value::Array(entries) => {
                let mut keys = HashSet::new();
                for (index, entry) in entries.iter().enumerate() {
                    let path = format!("{path}[{index}]");
                    self.check_value(&path, &schema["items"], entry);
                    if let Some(key) = list_key(schema, entry)
                        && !keys.insert(key.clone())
                    {
                        self.errors
                            .push(FieldError::new(path, Duplicate, "").with_value(key));
                    }
                }
            }
            _ => {}
        }
    }

    fn check_object(&mut self, path: &str, schema: &Value, value: &Value) {
        for (name, field) in value.as_object().into_iter().flatten() {
            let path = child_path(path, name);
            match (path.as_str(), field_schema(schema, name)) {
                ("metadata", _) => self.check_metadata(field),
                // The API server rejects unknown fields in the status, but ignores its values.
                ("status", Some(schema)) => {
                    let before = self.errors.len();
                    self.check_value(&path, schema, field);
                    self.errors.truncate(before);
                }
                (_, Some(schema)) => self.check_value(&path, schema, field),
                (_, None) if schema["x-kubernetes-preserve-unknown-fields"] == true => {}
                (_, None) => self.unknown.push(path),
            }
        }
        for name in entries(&schema["required"]).filter_map(Value::as_str) {
            if field_or_null(value, name).is_null() {
                self.errors
                    .push(FieldError::new(child_path(path, name), Required, ""));
            }
        }
    }

    /// Checks `metadata`, which the CRD does not describe, by decoding it field by field.
    fn check_metadata(&mut self, metadata: &Value) {
        for (name, field) in non_null_fields(metadata) {
            let path = child_path("metadata", name);
            let mut field = field.clone();
            if let Value::Object(map) = &mut field {
                map.retain(|_, value| !value.is_null());
            }
            match ObjectMeta::deserialize(json!({name: field})) {
                Ok(decoded) => self.record_unknown(path, &field, json!(decoded).get(name)),
                Err(error) => self
                    .errors
                    .push(FieldError::new(path, Invalid, error.to_string())),
            }
        }
    }

    /// Records the fields of `value` that are missing from `decoded` as unknown.
    fn record_unknown(&mut self, path: String, value: &Value, decoded: Option<&Value>) {
        let Some(decoded) = decoded else {
            return self.unknown.push(path);
        };
        for (name, field) in non_null_fields(value) {
            self.record_unknown(child_path(&path, name), field, decoded.get(name));
        }
        for (index, item) in entries(value).enumerate() {
            self.record_unknown(format!("{path}[{index}]"), item, decoded.get(index));
        }
    }
}

fn child_path(path: &str, name: &str) -> String {
    match path {
        "" => name.to_owned(),
        path => format!("{path}.{name}"),
    }
}

fn field_schema<'a>(schema: &'a Value, name: &str) -> Option<&'a Value> {
    schema["properties"]
        .get(name)
        .or(schema.get("additionalProperties"))
}

fn entries(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Returns the key of `item`, if the `x-kubernetes-list-type` of its list requires unique keys.
fn list_key(list_schema: &Value, item: &Value) -> Option<Value> {
    match list_schema["x-kubernetes-list-type"].as_str()? {
        "set" => Some(item.clone()),
        "map" => {
            let keys =
                entries(&list_schema["x-kubernetes-list-map-keys"]).filter_map(Value::as_str);
            Some(
                keys.map(|key| (key, field_or_null(item, key).clone()))
                    .collect(),
            )
        }
        _ => None,
    }
}

/// Returns a field, or null if it is absent.
fn field_or_null<'a>(value: &'a Value, name: &str) -> &'a Value {
    value.get(name).unwrap_or(&Value::Null)
}

/// Returns the fields that are not null.
fn non_null_fields(value: &Value) -> impl Iterator<Item = (&str, &Value)> {
    value
        .as_object()
        .into_iter()
        .flat_map(Map::iter)
        .filter(|(_, value)| !value.is_null())
        .map(|(name, value)| (name.as_str(), value))
}

/// Validates a value without its nested fields.
fn check_keywords(path: &str, schema: &Value, value: &Value) -> Option<FieldError> {
    let kind = openapi_type(value);
    let expected = match &schema["x-kubernetes-int-or-string"] {
        Value::Bool(true) if kind == "string" => kind,
        Value::Bool(true) if kind != "integer" => "integer,string",
        _ => schema["type"].as_str().unwrap_or(kind),
    };
    if expected != kind && (expected, kind) != ("number", "integer") {
        let detail = format!("{path} in body must be of type {expected}: \"{kind}\"");
        return Some(FieldError::new(path, Invalid, detail).with_value(kind));
    }
    if let Some(known) = schema["enum"].as_array()
        && !known.contains(value)
    {
        let known: Vec<String> = known.iter().map(Value::to_string).collect();
        let detail = format!("supported values: {}", known.join(", "));
        return Some(FieldError::new(path, Unsupported, detail).with_value(value));
    }
    let detail = format!("{path} in body should {}", unmet_constraint(schema, value)?);
    let error = FieldError::new(path, Invalid, detail);
    Some(match value {
        Value::Array(items) => error.with_value(items.len()),
        _ => error.with_value(value),
    })
}

/// Describes the bound, pattern or format that `value` does not meet.
fn unmet_constraint(schema: &Value, value: &Value) -> Option<String> {
    let bound = |keyword: &str| field_or_null(schema, keyword).as_i64();
    let size = |size: usize, min, max, unit| {
        let size = i64::try_from(size).ok()?;
        match (bound(min), bound(max)) {
            (Some(min), _) if size < min => Some(format!("have at least {min} {unit}")),
            (_, Some(max)) if size > max => Some(format!("have at most {max} {unit}")),
            _ => None,
        }
    };
    match value {
        Value::Array(items) => size(items.len(), "minItems", "maxItems", "items"),
        Value::String(text) => size(text.chars().count(), "minLength", "maxLength", "characters")
            .or_else(|| unmet_pattern(schema, text)),
        _ => match (value.as_i64()?, bound("minimum"), bound("maximum")) {
            (number, Some(min), _) if number < min => {
                Some(format!("be greater than or equal to {min}"))
            }
            (number, _, Some(max)) if number > max => {
                Some(format!("be less than or equal to {max}"))
            }
            (number, ..) if schema["format"] == "int32" && i32::try_from(number).is_err() => {
                Some("fit in 32 bits".to_owned())
            }
            _ => None,
        },
    }
}

fn unmet_pattern(schema: &Value, text: &str) -> Option<String> {
    let pattern = Regex::new(schema["pattern"].as_str()?).ok()?;
    if pattern.is_match(text) {
        return None;
    }
    Some(format!("match '{pattern}'"))
}

fn openapi_type(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(number) if !number.is_i64() => "number",
        Value::Number(_) => "integer",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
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
