//! Validates JSON against the structural schema of a CRD, with the API server's messages.
//!
//! This is for input that the API server does not validate: the overrides in the annotation
//! of a set, and the manifests that the kubectl plugin checks offline.
//!
//! The `jsonschema` crate is not used because it does not find the unknown fields that Kubernetes
//! prunes, and ignores the `x-kubernetes-*` extensions. Adding those and translating its errors
//! would take most of this module's code.

use std::collections::HashSet;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use lws_model::FieldError;
use lws_model::FieldErrorType::{Duplicate, Invalid, Required, TooFew, TooMany, Unsupported};
use regex::Regex;
use serde::Deserialize;
use serde_json::{Map, Value, json};

/// The ways in which an object differs from its schema.
#[derive(Debug, Default)]
pub struct Violations {
    /// The paths of the fields that the schema does not describe.
    pub unknown: Vec<String>,
    /// The validation errors of the fields that the schema describes.
    pub errors: Vec<FieldError>,
}

impl Violations {
    /// Compares an `object` with its `schema`. A null is a value of the wrong type.
    pub fn find(schema: &Value, object: &Value) -> Self {
        let mut violations = Self::default();
        violations.check_object("", schema, object);
        violations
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
                ("metadata", Some(_)) => self.check_metadata(field),
                // In `status`, report unknown fields but ignore invalid values, as the API server
                // does.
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

/// Returns the path of the field `name` of the object at `path`, which is empty for the root.
pub fn child_path(path: &str, name: &str) -> String {
    match path {
        "" => name.to_owned(),
        path => format!("{path}.{name}"),
    }
}

/// Returns the schema of a field of an object, or of an entry of a map.
pub fn field_schema<'a>(schema: &'a Value, name: &str) -> Option<&'a Value> {
    schema["properties"]
        .get(name)
        .or(schema.get("additionalProperties"))
}

/// Iterates over the items of a list. Any other value has none.
pub fn entries(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Returns the key of `item`, if the `x-kubernetes-list-type` of its list requires unique keys.
pub fn list_key(list_schema: &Value, item: &Value) -> Option<Value> {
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
pub fn field_or_null<'a>(value: &'a Value, name: &str) -> &'a Value {
    value.get(name).unwrap_or(&Value::Null)
}

/// Returns the fields that are not null.
pub fn non_null_fields(value: &Value) -> impl Iterator<Item = (&str, &Value)> {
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
    if let Value::Array(items) = value {
        return check_item_count(path, schema, items.len());
    }
    let detail = format!("{path} in body should {}", unmet_constraint(schema, value)?);
    Some(FieldError::new(path, Invalid, detail).with_value(value))
}

fn check_item_count(path: &str, schema: &Value, count: usize) -> Option<FieldError> {
    let bound = |keyword: &str| usize::try_from(field_or_null(schema, keyword).as_u64()?).ok();
    let (type_, side, limit) = match (bound("minItems"), bound("maxItems")) {
        (Some(min), _) if count < min => (TooFew, "least", min),
        (_, Some(max)) if count > max => (TooMany, "most", max),
        _ => return None,
    };
    let unit = if limit == 1 { "item" } else { "items" };
    let detail = format!("must have at {side} {limit} {unit}");
    Some(FieldError::new(path, type_, detail).with_value(count))
}

/// Describes the bound, pattern or format that `value` does not meet.
fn unmet_constraint(schema: &Value, value: &Value) -> Option<String> {
    let bound = |keyword: &str| field_or_null(schema, keyword).as_i64();
    match value {
        Value::String(text) => {
            let length = i64::try_from(text.chars().count()).ok()?;
            match (bound("minLength"), bound("maxLength")) {
                (Some(min), _) if length < min => Some(format!("have at least {min} characters")),
                (_, Some(max)) if length > max => Some(format!("have at most {max} characters")),
                _ => unmet_pattern(schema, text),
            }
        }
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
