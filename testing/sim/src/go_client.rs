//! A client that reads a set into the Go types of upstream v1.0.0 and writes it back, as KServe and
//! Dynamo do.
//!
//! Go drops unknown fields and most zero values, adds empty structs, and reformats quantities.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde_json::{Map, Value, json};

use crate::random::Rng;

/// The spec fields of v1.0.0.
const LWS_FIELDS: [&str; 9] = [
    "replicas",
    "leaderWorkerTemplate",
    "rolloutStrategy",
    "startupPolicy",
    "networkConfig",
    "scheduling",
    "groupIdentity",
    "groupReplacementPolicy",
    "podTerminationPolicy",
];
const DS_FIELDS: [&str; 4] = ["roles", "slices", "scalingPolicy", "placementPolicy"];

/// A field of a Go struct.
struct GoField {
    name: &'static str,
    go_type: &'static str,
    omits_empty: bool,
}

/// The fields of the structs in pod and claim templates, by the name of the struct.
static STRUCTS: LazyLock<BTreeMap<&str, Vec<GoField>>> = LazyLock::new(|| {
    let mut structs: BTreeMap<_, Vec<_>> = BTreeMap::new();
    let table = include_str!("../../../crates/resources/src/templates/go_fields.txt");
    for line in table.lines().filter(|line| !line.starts_with('#')) {
        let columns: Vec<_> = line.split(' ').collect();
        structs.entry(columns[0]).or_default().push(GoField {
            name: columns[1],
            go_type: columns[2],
            omits_empty: columns.len() == 3,
        });
    }
    structs
});

/// Returns the LeaderWorkerSet or DisaggregatedSet that the client sends after it has read `set`.
pub fn write_back(set: &Value) -> Value {
    let mut set = set.clone();
    let spec = &mut set["spec"];
    if let Some(Value::Array(roles)) = spec.get_mut("roles") {
        for role in roles {
            role["metadata"] = encode("ObjectMeta", &role["metadata"]);
            encode_lws_spec(&mut role["spec"]);
        }
        retain(spec, &DS_FIELDS);
        if let Some(policy) = spec.get_mut("scalingPolicy") {
            retain(policy, &["scaleDownDuringRollout"]);
        }
    } else {
        encode_lws_spec(spec);
    }
    set
}

fn encode_lws_spec(spec: &mut Value) {
    retain(spec, &LWS_FIELDS);
    let group = &mut spec["leaderWorkerTemplate"];
    for name in ["leaderTemplate", "workerTemplate"] {
        if let Some(template) = group.get_mut(name) {
            *template = encode("PodTemplateSpec", template);
            // Client libraries before Kubernetes 1.34 do not omit a zero time.
            template["metadata"]["creationTimestamp"] = Value::Null;
        }
    }
    if let Some(claims) = group.get_mut("volumeClaimTemplates") {
        *claims = encode("[]PersistentVolumeClaim", claims);
    }
}

fn retain(object: &mut Value, known: &[&str]) {
    if let Some(fields) = object.as_object_mut() {
        fields.retain(|name, _| known.contains(&name.as_str()));
    }
}

/// Returns `value` as Go encodes it after decoding it into `go_type`, such as `[]Container`.
pub fn encode(go_type: &str, value: &Value) -> Value {
    if let Some(target) = go_type.strip_prefix('*') {
        return match value {
            Value::Null => Value::Null,
            _ => encode(target, value),
        };
    }
    if let Some(item_type) = go_type.strip_prefix("[]") {
        let items = value.as_array().into_iter().flatten();
        return items.map(|item| encode(item_type, item)).collect();
    }
    if let Some(item_type) = go_type.strip_prefix("map[]") {
        let entries = value.as_object().into_iter().flatten();
        return entries
            .map(|(key, item)| (key.clone(), encode(item_type, item)))
            .collect();
    }
    if go_type == "Quantity" {
        return canonical_quantity(value).map_or_else(|| value.clone(), Value::String);
    }
    let Some(fields) = STRUCTS.get(go_type) else {
        return value.clone();
    };
    let mut object = Map::new();
    for field in fields {
        let encoded = encode(field.go_type, &value[field.name]);
        let is_omitted = field.omits_empty && empty_value(field.go_type).as_ref() == Some(&encoded);
        if !encoded.is_null() && !is_omitted {
            object.insert(field.name.to_owned(), encoded);
        }
    }
    Value::Object(object)
}

/// Returns the value that `omitempty` omits, apart from null. Structs and pointers have none.
fn empty_value(go_type: &str) -> Option<Value> {
    match go_type {
        "string" => Some(json!("")),
        "bool" => Some(json!(false)),
        "int" => Some(json!(0)),
        _ if go_type.starts_with("[]") => Some(json!([])),
        _ if go_type.starts_with("map[]") => Some(json!({})),
        _ => None,
    }
}

/// Formats a quantity as an integer with the largest suffix of its kind. Returns `None` for the
/// notations that the tests do not use.
fn canonical_quantity(value: &Value) -> Option<String> {
    let text = match value {
        Value::Null => return Some("0".to_owned()),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    };
    let (number, suffix) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let (base, suffixes) = if suffix.ends_with('i') {
        (1024.0, ["", "Ki", "Mi", "Gi", "Ti", "Pi"])
    } else {
        (1000.0, ["m", "", "k", "M", "G", "T"])
    };
    let mut number: f64 = number.parse().ok()?;
    let mut index = suffixes.iter().position(|known| *known == suffix)?;
    while number.fract() != 0.0 && index > 0 {
        (number, index) = ((number * base).round(), index - 1);
    }
    while number != 0.0 && number % base == 0.0 && index + 1 < suffixes.len() {
        (number, index) = (number / base, index + 1);
    }
    Some(format!("{number}{}", suffixes[index]))
}

/// Adds some of the fields that Go omits to `value`, which has the type `go_type`, at any depth.
pub fn add_zero_values(go_type: &str, value: &mut Value, rng: &mut Rng) {
    let go_type = go_type.trim_start_matches(['*', '[', ']']);
    if let Value::Array(items) = value {
        for item in items {
            add_zero_values(go_type, item, rng);
        }
        return;
    }
    for field in STRUCTS.get(go_type).into_iter().flatten() {
        if let Some(inner) = value.get_mut(field.name) {
            add_zero_values(field.go_type, inner, rng);
        } else if let Some(empty) = empty_value(field.go_type)
            && field.omits_empty
            && rng.random_bool(0.3)
        {
            value[field.name] = empty;
        }
    }
}

/// Returns the merge patch that turns `old` into `new`.
pub fn replacement(old: &Value, new: &Value) -> Value {
    let (Value::Object(old_fields), Value::Object(new_fields)) = (old, new) else {
        return new.clone();
    };
    let names = old_fields.keys().chain(new_fields.keys());
    names
        .map(|name| (name.clone(), replacement(&old[name], &new[name])))
        .collect()
}
