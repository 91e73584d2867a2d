//! Encodes a value byte for byte as Go's `encoding/json` does with the upstream controller's types.
//!
//! Go writes the fields of a struct in the order of their declaration, and sorts the keys of a map.
//! `xtask/tools/go-json` generates the table of fields, and the samples that the tests compare.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use lws_model::Quantity;
use serde_json::Value;

/// A field of a Go struct.
struct GoField {
    name: &'static str,
    go_type: &'static str,
    /// Whether the field's tag has `omitempty`.
    omits_empty: bool,
}

/// The fields of each struct. A struct without fields has no entry.
static STRUCTS: LazyLock<BTreeMap<&str, Vec<GoField>>> = LazyLock::new(|| {
    let mut structs: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for row in rows(include_str!("go_fields.txt")) {
        let columns: Vec<&str> = row.split(' ').collect();
        if let [parent, name, go_type, options @ ..] = columns.as_slice() {
            structs.entry(*parent).or_default().push(GoField {
                name,
                go_type,
                omits_empty: options.is_empty(),
            });
        }
    }
    structs
});

/// Returns the Go type of the field `name` of a struct.
pub fn field_type(parent: &str, name: &str) -> Option<&'static str> {
    let field = STRUCTS.get(parent)?.iter().find(|it| it.name == name)?;
    Some(field.go_type)
}

/// Returns the JSON that Go writes for `value`. `go_type` is a type from `go_fields.txt`, such as
/// `[]Role`.
///
/// Returns `None` if Go would drop a part of the value or fail to read it, as with a pod field of a
/// newer Kubernetes version.
pub(crate) fn encode(go_type: &str, value: &Value) -> Option<String> {
    let mut text = encode_value(go_type, value)?;
    // Go escapes these characters for use in HTML. They occur only within strings, so a plain
    // replacement is safe.
    for character in ['<', '>', '&', '\u{2028}', '\u{2029}'] {
        text = text.replace(character, &format!("\\u{:04x}", u32::from(character)));
    }
    Some(text)
}

/// Encodes a value of any type. Null stands for an absent field, which has its type's zero value.
fn encode_value(go_type: &str, value: &Value) -> Option<String> {
    if value.is_null() && is_nullable(go_type) {
        return Some("null".to_owned());
    }
    if let Some(target) = go_type.strip_prefix('*') {
        return encode_value(target, value);
    }
    if let Some(item_type) = go_type.strip_prefix("[]") {
        return encode_list(item_type, value);
    }
    if let Some(item_type) = go_type.strip_prefix("map[]") {
        return encode_map(item_type, value);
    }
    match (go_type, value) {
        ("string", Value::Null) => Some(r#""""#.to_owned()),
        ("bool", Value::Null) => Some("false".to_owned()),
        ("int" | "IntOrString", Value::Null) => Some("0".to_owned()),
        ("Quantity", Value::Null) => Some(r#""0""#.to_owned()),
        ("string" | "IntOrString", Value::String(_)) | ("bool", Value::Bool(_)) => {
            Some(value.to_string())
        }
        ("int" | "IntOrString", _) => Some(value.as_i64()?.to_string()),
        ("Quantity", _) => Some(format!(r#""{}""#, Quantity::reencode(value)?)),
        ("string" | "bool", _) => None,
        _ => encode_struct(go_type, value),
    }
}

fn encode_struct(name: &str, value: &Value) -> Option<String> {
    let fields = STRUCTS.get(name).map(Vec::as_slice).unwrap_or_default();
    if !value.is_null() {
        for (key, member) in value.as_object()? {
            if !member.is_null() && fields.iter().all(|field| field.name != key) {
                return None;
            }
        }
    }
    let mut members = Vec::new();
    for field in fields {
        let member = value.get(field.name).unwrap_or(&Value::Null);
        if !(field.omits_empty && is_empty(field.go_type, member)) {
            let text = encode_value(field.go_type, member)?;
            members.push(format!(r#""{}":{text}"#, field.name));
        }
    }
    Some(format!("{{{}}}", members.join(",")))
}

fn encode_list(item_type: &str, value: &Value) -> Option<String> {
    let mut items = Vec::new();
    for item in value.as_array()? {
        items.push(encode_value(item_type, item)?);
    }
    Some(format!("[{}]", items.join(",")))
}

fn encode_map(item_type: &str, value: &Value) -> Option<String> {
    let sorted: BTreeMap<&String, &Value> = value.as_object()?.iter().collect();
    let mut members = Vec::new();
    for (key, item) in sorted {
        let key = Value::from(key.as_str());
        members.push(format!("{key}:{}", encode_value(item_type, item)?));
    }
    Some(format!("{{{}}}", members.join(",")))
}

/// Returns whether `omitempty` omits a value. It never omits a struct, or a pointer to zero.
fn is_empty(go_type: &str, value: &Value) -> bool {
    match value {
        Value::Null => is_nullable(go_type) || matches!(go_type, "string" | "bool" | "int"),
        Value::Bool(is_set) => go_type == "bool" && !is_set,
        Value::Number(number) => go_type == "int" && number.as_i64() == Some(0),
        Value::String(text) => go_type == "string" && text.is_empty(),
        Value::Array(items) => go_type.starts_with("[]") && items.is_empty(),
        Value::Object(members) => go_type.starts_with("map[]") && members.is_empty(),
    }
}

/// Returns whether a type is a pointer, a slice or a map.
fn is_nullable(go_type: &str) -> bool {
    go_type.starts_with(['*', '[']) || go_type.starts_with("map[]")
}

fn rows(table: &str) -> impl Iterator<Item = &str> {
    table.lines().filter(|line| !line.starts_with('#'))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use serde_json::json;

    use super::*;

    #[test]
    fn every_type_is_encoded_as_go_encoded_it() {
        let mut recorded = BTreeSet::new();
        for row in rows(include_str!("go_samples.txt")) {
            let columns: Vec<&str> = row.split('\t').collect();
            let input: Value = serde_json::from_str(columns[1]).unwrap();
            let encoded = encode(columns[0], &input);
            assert_eq!(encoded.as_deref(), Some(columns[2]), "{row}");
            recorded.insert(columns[0]);
        }
        assert!(STRUCTS.keys().all(|name| recorded.contains(name)));
    }

    #[test]
    fn value_that_go_would_truncate_or_reject_has_no_encoding() {
        for container in [
            json!({"future": true}),
            json!({"resources": {"future": {}}}),
            json!({"name": 1}),
            json!({"tty": "true"}),
            json!({"args": "a"}),
            json!({"resources": []}),
            json!({"ports": [{"containerPort": 1.5}]}),
            json!({"resources": {"limits": {"cpu": "many"}}}),
            json!({"resources": {"limits": {"memory": "16Ei"}}}),
        ] {
            assert_eq!(encode("Container", &container), None, "{container}");
        }
    }

    /// Lists the fields of an OpenAPI schema that `go_type` lacks. The webhook removes
    /// `creationTimestamp`, so no revision has it.
    fn find_unknown(schema: &Value, go_type: &str, unknown: &mut BTreeSet<String>) {
        let name = go_type.trim_start_matches(['*', '[', ']']);
        let schema = schema.get("items").unwrap_or(schema);
        for (key, property) in schema["properties"].as_object().into_iter().flatten() {
            let mut fields = STRUCTS.get(name).into_iter().flatten();
            if let Some(field) = fields.find(|field| field.name == key) {
                find_unknown(property, field.go_type, unknown);
            } else if name != "PersistentVolumeClaimStatus" && key != "creationTimestamp" {
                unknown.insert(format!("{name}.{key}"));
            }
        }
    }

    #[test]
    fn table_has_every_template_field_of_the_crds() {
        let crds = lws_api::crd::all().unwrap();
        let root = &crds[0].definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
        let group = &root["properties"]["spec"]["properties"]["leaderWorkerTemplate"];
        assert!(group["properties"].is_object());
        let mut unknown = BTreeSet::new();
        find_unknown(group, "LeaderWorkerTemplate", &mut unknown);
        assert!(unknown.is_empty(), "run xtask/tools/go-json: {unknown:?}");
    }
}
