//! Generates `docs/reference/api.md` from the CRD schemas.

use anyhow::{Context, Result};
use serde_json::{Map, Value};

const INTRODUCTION: &str = "# API reference

Generated from the CRDs by `cargo xtask docs`. `[]` denotes list items, and required fields are
**bold**. The fields within an [alpha extension](compatibility.md#extensions) are extensions too.
`kubectl explain` describes the fields that this page does not expand.
";

/// The mark in the description of a field that upstream lacks.
const EXTENSION_MARK: &str = " (alpha extension)";

/// Fields that are documented elsewhere and not expanded, with the type name to show.
const OPAQUE_FIELDS: [(&str, &str); 11] = [
    ("leaderTemplate", "PodTemplateSpec (core/v1)"),
    ("workerTemplate", "PodTemplateSpec (core/v1)"),
    (
        "volumeClaimTemplates",
        "list of PersistentVolumeClaim (core/v1)",
    ),
    ("spec.roles[].spec", "spec of a LeaderWorkerSet"),
    ("spec.roles[].metadata", "`labels` and `annotations`"),
    ("spec.roles[].subRoles[].scaling", "same as a role's"),
    ("subRoleStatuses", "same as `roleStatuses`"),
    ("spec.scheduling", "[object](../tasks/gangs.md)"),
    // The controllers' own state.
    ("status.dryRunFailure", "object"),
    ("status.reclaims", "object"),
    ("status.rolloutProgress", "object"),
];

/// Renders the API reference as Markdown.
pub fn page() -> Result<String> {
    let mut page = INTRODUCTION.to_owned();
    for crd in lws_api::crd::all().context("a file in crates/api/schema is not JSON")? {
        let spec = at(&crd.definition, "/spec");
        let kind = text(at(spec, "/names/kind"));
        page.push_str(&format!("\n## {kind}\n\n"));
        page.push_str(&summary(spec));
        let schema = at(spec, "/versions/0/schema/openAPIV3Schema");
        page.push_str(&format!("\n{}\n", text(&schema["description"])));
        for part in ["spec", "status"] {
            page.push_str(&format!(
                "\n### {kind} {part}\n\n| Field | Type | Description |\n|---|---|---|\n"
            ));
            write_fields(part, at(schema, &format!("/properties/{part}")), &mut page);
        }
    }
    Ok(page)
}

/// Describes a CRD's group, version, names, subresources and printer columns.
fn summary(spec: &Value) -> String {
    let names = &spec["names"];
    let version = at(spec, "/versions/0");
    let short = names["shortNames"].as_array().into_iter().flatten();
    let short: Vec<String> = short.map(|name| format!(", `{}`", text(name))).collect();
    let columns = version["additionalPrinterColumns"].as_array();
    let columns = columns.into_iter().flatten();
    let columns: Vec<&str> = columns.map(|column| text(&column["name"])).collect();
    let subresources = version["subresources"].as_object();
    let subresources = subresources.into_iter().flat_map(Map::keys);
    let subresources: Vec<String> = subresources.map(|name| format!("`{name}`")).collect();
    format!(
        "`{}/{}`, `{}`{}. Subresources: {}. Printer columns: {}.\n",
        text(&spec["group"]),
        text(&version["name"]),
        text(&names["plural"]),
        short.concat(),
        subresources.join(", "),
        columns.join(", ")
    )
}

/// Appends a table row for each field, depth first.
fn write_fields(path: &str, schema: &Value, page: &mut String) {
    let required = schema["required"].as_array();
    let properties = schema["properties"].as_object();
    for (name, field) in properties.into_iter().flatten() {
        let path = format!("{path}.{name}");
        let opaque_type = OPAQUE_FIELDS
            .iter()
            .find(|(opaque, _)| *name == *opaque || path == *opaque)
            .map(|(_, description)| *description);
        let is_required = required.is_some_and(|names| names.contains(&Value::from(name.as_str())));
        let shown = if is_required {
            format!("**`{path}`**")
        } else {
            format!("`{path}`")
        };
        let field_type = opaque_type.map_or_else(|| type_name(field), str::to_owned);
        let description = describe(field);
        page.push_str(&format!("| {shown} | {field_type} | {description} |\n"));
        if opaque_type.is_some() {
            continue;
        }
        let mut nested = String::new();
        write_fields(&path, field, &mut nested);
        // Conditions have the standard Kubernetes fields.
        if path != "status.conditions" {
            write_fields(&format!("{path}[]"), &field["items"], &mut nested);
        }
        if description.contains(EXTENSION_MARK) {
            nested = nested.replace(EXTENSION_MARK, "");
        }
        page.push_str(&nested);
    }
}

fn type_name(schema: &Value) -> String {
    if schema["x-kubernetes-int-or-string"] == true {
        return "integer or percentage".to_owned();
    }
    if schema["additionalProperties"].is_object() {
        return format!("map of {}", type_name(&schema["additionalProperties"]));
    }
    match text(&schema["type"]) {
        "array" => format!("list of {}", type_name(&schema["items"])),
        other => other.to_owned(),
    }
}

/// Formats a field's description, default and constraints. Omits the default and the list of values
/// if the description already states them.
fn describe(schema: &Value) -> String {
    let prose = text(&schema["description"]);
    let mut parts = vec![prose.to_owned()];
    let default = match &schema["default"] {
        Value::Null => String::new(),
        Value::String(default) => default.clone(),
        default => default.to_string(),
    };
    let states_default = prose.contains(&format!("Defaults to {default}."))
        || prose.contains(&format!("{default} (default)"));
    if !default.is_empty() && !states_default {
        parts.push(format!("Default: `{default}`."));
    }
    let words: Vec<&str> = prose.split(|c: char| !c.is_alphanumeric()).collect();
    if let Some(values) = schema["enum"].as_array()
        && !values.iter().all(|value| words.contains(&text(value)))
    {
        let values: Vec<String> = values
            .iter()
            .map(|value| format!("`{}`", text(value)))
            .collect();
        parts.push(format!("One of {}.", values.join(", ")));
    }
    for (limit, description) in [
        ("minimum", "At least"),
        ("maximum", "At most"),
        ("minItems", "Minimum items:"),
        ("maxItems", "Maximum items:"),
        ("maxLength", "Maximum length:"),
    ] {
        // The range of a 32-bit integer is not worth stating.
        if !schema[limit].is_null() && schema[limit] != i32::MAX {
            parts.push(format!("{description} {}.", schema[limit]));
        }
    }
    let rules = schema["x-kubernetes-validations"].as_array();
    for rule in rules.into_iter().flatten() {
        parts.push(format!("Rule: {}.", text(&rule["message"])));
    }
    parts.retain(|part| !part.is_empty());
    parts.join(" ").replace('|', "\\|")
}

/// Returns the value at `pointer`, or null.
fn at<'a>(value: &'a Value, pointer: &str) -> &'a Value {
    value.pointer(pointer).unwrap_or(&Value::Null)
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn rows_show_type_default_and_limits() {
        let schema = json!({"required": ["size"], "properties": {
            "size": {"type": "integer", "default": 1, "minimum": 1, "description": "Pods."},
            "policy": {"type": "string", "enum": ["A", "B"]},
            "list": {"type": "array", "items": {"type": "object", "properties": {"name": {"type": "string"}}}},
            "workerTemplate": {"type": "object", "properties": {"spec": {"type": "object"}}},
        }});
        let mut page = String::new();
        write_fields("spec", &schema, &mut page);
        for row in [
            "| **`spec.size`** | integer | Pods. Default: `1`. At least 1. |",
            "| `spec.policy` | string | One of `A`, `B`. |",
            "| `spec.list` | list of object |  |",
            "| `spec.list[].name` | string |  |",
            "| `spec.workerTemplate` | PodTemplateSpec (core/v1) |  |",
        ] {
            assert!(page.lines().any(|line| line == row), "{row}\n{page}");
        }
        assert!(!page.contains("workerTemplate.spec"), "{page}");
    }

    #[test]
    fn rows_repeat_nothing() {
        let schema = json!({"properties": {
            "mode": {"type": "string", "default": "A", "enum": ["A", "B"], "description": "A (default) or B."},
            "policy": {"type": "object", "description": "Limits (alpha extension).", "properties": {
                "size": {"type": "integer", "default": 1, "maximum": i32::MAX, "description": "Pods (alpha extension). Defaults to 1."},
            }},
        }});
        let mut page = String::new();
        write_fields("spec", &schema, &mut page);
        let rows: Vec<&str> = page.lines().collect();
        let expected = [
            "| `spec.mode` | string | A (default) or B. |",
            "| `spec.policy` | object | Limits (alpha extension). |",
            "| `spec.policy.size` | integer | Pods. Defaults to 1. |",
        ];
        assert_eq!(rows, expected);
    }

    #[test]
    fn page_covers_every_kind() {
        let page = page().unwrap();
        for part in [
            "## LeaderWorkerSet\n",
            "## DisaggregatedSet\n",
            "## DisaggregatedSetRoleScaler\n",
            "`spec.leaderWorkerTemplate.restartBackoff.baseSeconds`",
            "`status.roleStatuses[].updatedReplicas`",
        ] {
            assert!(page.contains(part), "{part}");
        }
    }
}
