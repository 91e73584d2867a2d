//! Derives self-contained schemas ("fragments") of pod and PersistentVolumeClaim templates from the
//! Kubernetes OpenAPI v3 document.
//!
//! References are inlined, and keywords that a CRD does not support or need are dropped. The output
//! is committed, and is regenerated only when the pinned Kubernetes minor version changes.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, bail};
use serde_json::{Map, Value, json};

use crate::generated::Files;
use crate::repository;

const PREFIX: &str = "#/components/schemas/";
const POD_TEMPLATE: &str = "#/components/schemas/io.k8s.api.core.v1.PodTemplateSpec";
const CLAIM: &str = "#/components/schemas/io.k8s.api.core.v1.PersistentVolumeClaim";

/// The pattern of a quantity string.
const QUANTITY: &str = r"^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$";

/// Keywords that are copied unchanged.
const KEPT: [&str; 7] = [
    "type",
    "format",
    "required",
    "x-kubernetes-list-type",
    "x-kubernetes-list-map-keys",
    "x-kubernetes-map-type",
    "enum",
];
const DROPPED: [&str; 5] = [
    "description",
    "x-kubernetes-group-version-kind",
    "x-kubernetes-patch-merge-key",
    "x-kubernetes-patch-strategy",
    "x-kubernetes-unions",
];

/// Generates the files in `crates/api/schema`.
pub fn derive(source: &Path) -> Result<Files> {
    let text = fs::read_to_string(source)
        .with_context(|| format!("failed to read {}", source.display()))?;
    let document: Value =
        serde_json::from_str(&text).context("the OpenAPI document is not JSON")?;
    let schemas = document
        .pointer("/components/schemas")
        .and_then(Value::as_object)
        .context("the OpenAPI document has no components.schemas")?;
    let mut files = Files::new();
    for (name, reference) in [("pod-template", POD_TEMPLATE), ("claim-template", CLAIM)] {
        let mut fragment = resolve(schemas, reference)?;
        let path = format!("crates/api/schema/{name}.json");
        let committed: Value = serde_json::from_str(&repository::read(&path)?)?;
        keep_compatible(&mut fragment, &committed);
        fragment.sort_all_objects();
        files.push((path, format!("{fragment:#}\n")));
    }
    Ok(files)
}

/// Keeps the meaning of stored objects: a field of the `committed` schema keeps its default, which
/// is part of the revision hashes, and no field becomes required. Kubernetes 1.38, for example,
/// gives `iscsi.lun` a default and requires `storageos.volumeName`.
fn keep_compatible(fragment: &mut Value, committed: &Value) {
    let (Some(fragment), Some(committed)) = (fragment.as_object_mut(), committed.as_object())
    else {
        return;
    };
    match committed.get("default") {
        Some(default) => fragment.insert("default".into(), default.clone()),
        None => fragment.remove("default"),
    };
    if let Some(Value::Array(required)) = fragment.get_mut("required") {
        let before = committed.get("required").and_then(Value::as_array);
        required.retain(|name| before.is_some_and(|names| names.contains(name)));
        if required.is_empty() {
            fragment.remove("required");
        }
    }
    for keyword in ["items", "additionalProperties"] {
        if let (Some(inner), Some(before)) = (fragment.get_mut(keyword), committed.get(keyword)) {
            keep_compatible(inner, before);
        }
    }
    if let Some(Value::Object(properties)) = fragment.get_mut("properties") {
        for (name, inner) in properties {
            if let Some(before) = committed.get("properties").and_then(|all| all.get(name)) {
                keep_compatible(inner, before);
            }
        }
    }
}

/// Converts the schema that `reference` names.
fn resolve(schemas: &Map<String, Value>, reference: &str) -> Result<Value> {
    match reference.strip_prefix(PREFIX).unwrap_or(reference) {
        "io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta" => Ok(embedded_metadata()),
        "io.k8s.apimachinery.pkg.api.resource.Quantity" => Ok(quantity()),
        "io.k8s.apimachinery.pkg.util.intstr.IntOrString" => Ok(int_or_string()),
        name => {
            let schema = schemas
                .get(name)
                .with_context(|| format!("no schema {name}"))?;
            convert(schemas, schema).with_context(|| format!("in {name}"))
        }
    }
}

/// Converts a schema and inlines its references.
///
/// Descriptions are dropped to keep the CRDs small enough for client-side apply. An unknown keyword
/// is an error, so that additions in a new Kubernetes version are reviewed.
fn convert(schemas: &Map<String, Value>, schema: &Value) -> Result<Value> {
    let schema = schema.as_object().context("a schema is not an object")?;
    if let Some(reference) = reference(schema) {
        return resolve(schemas, reference);
    }
    let required = schema.get("required");
    let mut fragment = Map::new();
    for (keyword, value) in schema {
        let converted = match keyword.as_str() {
            "items" | "additionalProperties" => convert(schemas, value)?,
            "properties" => properties(schemas, value, required)?,
            // `properties` restores the defaults of optional fields.
            "default" => continue,
            kept if KEPT.contains(&kept) => value.clone(),
            dropped if DROPPED.contains(&dropped) => continue,
            unknown => bail!("unknown keyword {unknown}"),
        };
        fragment.insert(keyword.clone(), converted);
    }
    Ok(Value::Object(fragment))
}

/// Returns the schema's `$ref`, which may be wrapped in a single-element `allOf`.
fn reference(schema: &Map<String, Value>) -> Option<&str> {
    let direct = schema.get("$ref");
    let wrapped = || match schema.get("allOf")?.as_array()?.as_slice() {
        [only] => only.get("$ref"),
        _ => None,
    };
    direct.or_else(wrapped)?.as_str()
}

/// Converts the properties of an object.
///
/// The source lists Go zero values as the defaults of required fields and objects. A CRD would
/// apply them, so they are dropped. The remaining defaults are ones that Kubernetes applies too.
fn properties(
    schemas: &Map<String, Value>,
    properties: &Value,
    required: Option<&Value>,
) -> Result<Value> {
    let required = required.and_then(Value::as_array);
    let is_required =
        |name: &str| required.is_some_and(|names| names.iter().any(|required| required == name));
    let mut fragments = Map::new();
    for (name, schema) in properties
        .as_object()
        .context("properties is not an object")?
    {
        let mut fragment =
            convert(schemas, schema).with_context(|| format!("in property {name}"))?;
        let default = schema
            .get("default")
            .filter(|default| !default.is_object() && !is_required(name));
        if let (Some(default), Some(fragment)) = (default, fragment.as_object_mut()) {
            fragment.insert("default".into(), default.clone());
        }
        fragments.insert(name.clone(), fragment);
    }
    Ok(Value::Object(fragments))
}

/// Returns the schema of a template's metadata. The API server prunes unlisted fields.
fn embedded_metadata() -> Value {
    let text = json!({"type": "string"});
    let string_map = json!({"type": "object", "additionalProperties": text});
    json!({
        "type": "object",
        "properties": {
            "annotations": string_map,
            "finalizers": {"type": "array", "items": text},
            "labels": string_map,
            "name": text,
            "namespace": text,
        },
    })
}

/// Returns the schema of an integer or a string such as `100m`.
fn quantity() -> Value {
    json!({
        "anyOf": [{"type": "integer"}, {"type": "string"}],
        "pattern": QUANTITY,
        "x-kubernetes-int-or-string": true,
    })
}

/// Returns the schema of an integer or a string such as `25%`.
fn int_or_string() -> Value {
    json!({"anyOf": [{"type": "integer"}, {"type": "string"}], "x-kubernetes-int-or-string": true})
}

#[cfg(test)]
mod tests {
    use super::*;

    fn schemas(value: Value) -> Map<String, Value> {
        value.as_object().unwrap().clone()
    }

    #[test]
    fn inlines_references_and_drops_descriptions() {
        let schemas = schemas(json!({
            "Outer": {
                "type": "object",
                "description": "long",
                "x-kubernetes-unions": [],
                "properties": {"inner": {"allOf": [{"$ref": "#/components/schemas/Inner"}], "default": {}}},
            },
            "Inner": {"type": "string", "description": "long"},
        }));
        assert_eq!(
            resolve(&schemas, "#/components/schemas/Outer").unwrap(),
            json!({"type": "object", "properties": {"inner": {"type": "string"}}})
        );
    }

    #[test]
    fn keeps_only_defaults_of_optional_properties() {
        let schemas = schemas(json!({
            "Port": {
                "type": "object",
                "required": ["containerPort"],
                "properties": {
                    "containerPort": {"type": "integer", "default": 0},
                    "protocol": {"type": "string", "default": "TCP"},
                    "names": {"type": "array", "items": {"type": "string", "default": ""}},
                },
            },
        }));
        let port = resolve(&schemas, "Port").unwrap();
        assert_eq!(
            port["properties"]["containerPort"],
            json!({"type": "integer"})
        );
        assert_eq!(
            port["properties"]["protocol"],
            json!({"type": "string", "default": "TCP"})
        );
        assert_eq!(
            port["properties"]["names"]["items"],
            json!({"type": "string"})
        );
    }

    #[test]
    fn rejects_unknown_keywords() {
        let schemas = schemas(json!({"A": {"type": "string", "x-kubernetes-new": true}}));
        assert!(format!("{:#}", resolve(&schemas, "A").unwrap_err()).contains("x-kubernetes-new"));
    }

    #[test]
    fn quantities_have_both_types_and_a_pattern() {
        let schema = resolve(&Map::new(), "io.k8s.apimachinery.pkg.api.resource.Quantity").unwrap();
        assert_eq!(schema["x-kubernetes-int-or-string"], true);
        assert_eq!(
            schema["anyOf"],
            json!([{"type": "integer"}, {"type": "string"}])
        );
        assert!(schema["pattern"].is_string());
    }

    #[test]
    fn existing_fields_keep_their_defaults_and_stay_optional() {
        let list = |items: Value| json!({"items": items});
        let added = json!({"required": ["a"], "default": 1});
        let committed = list(json!({
            "required": ["kept", "relaxed"],
            "properties": {"lun": {}, "name": {"default": ""}, "source": {}},
        }));
        let mut fragment = list(json!({
            "required": ["kept", "name"],
            "properties": {
                "lun": {"default": 0}, "name": {}, "source": {"required": ["a"]}, "added": added,
            },
        }));
        keep_compatible(&mut fragment, &committed);
        let expected = list(json!({
            "required": ["kept"],
            "properties": {"lun": {}, "name": {"default": ""}, "source": {}, "added": added},
        }));
        assert_eq!(fragment, expected);
    }
}
