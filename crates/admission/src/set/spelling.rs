//! Rewrites the values that Go's types decode, but that the schema of a CRD would reject.
//!
//! Upstream accepts such values, because its webhook decodes a set and encodes it again. Each value
//! gets the form that Go would write. A value that the schema accepts stays as it is, so that
//! GitOps tools find no difference from the manifest.

use lws_model::{Kind, Quantity};
use lws_resources::templates::go_json::field_type;
use serde_json::{Value, json};

/// Repairs the spec of a set of this `kind`.
pub fn repair(kind: Kind, set: &mut Value) {
    let Some(spec) = set.get_mut("spec") else {
        return;
    };
    simplify(spec);
    if kind == Kind::LeaderWorkerSet {
        repair_value("RoleSpec", spec);
    } else if let Some(roles) = spec.get_mut("roles").and_then(Value::as_array_mut) {
        for role in roles {
            repair_value("Role", role);
        }
    }
}

/// Does what `kubectl apply` does to a manifest: removes the fields that are null, and turns whole
/// numbers such as `2.0` and `1e3` into integers.
pub fn simplify(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, field| !field.is_null());
            fields.values_mut().for_each(simplify);
        }
        Value::Array(items) => items.iter_mut().for_each(simplify),
        Value::Number(number) if number.is_f64() => {
            let text = number.as_f64().unwrap_or_default().to_string();
            if let Ok(integer) = text.parse::<i64>() {
                *number = integer.into();
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// Repairs a value of this Go type. Only the item of a list can still be null.
fn repair_value(go_type: &str, value: &mut Value) {
    let go_type = go_type.trim_start_matches('*');
    match (go_type, &mut *value) {
        ("Quantity", _) => {
            if let Some(text) = repaired_quantity(value) {
                *value = text.into();
            }
        }
        (_, Value::Array(items)) => {
            if let Some(item_type) = go_type.strip_prefix("[]") {
                for item in items {
                    repair_value(item_type, item);
                }
            }
        }
        (_, Value::Object(fields)) => {
            // The CRDs declare this field only for server-side apply, and upstream's prune it.
            // Test: `manifest_that_go_exported_is_accepted_by_server_side_apply`.
            if go_type == "ObjectMeta" {
                fields.remove("creationTimestamp");
            }
            for (name, field) in fields {
                let field_type = go_type.strip_prefix("map[]").or(field_type(go_type, name));
                if let Some(field_type) = field_type {
                    repair_value(field_type, field);
                }
            }
        }
        ("string", Value::Null) => *value = json!(""),
        ("int", Value::Null) => *value = json!(0),
        (_, Value::Null) => *value = json!({}),
        (_, Value::Bool(_) | Value::Number(_) | Value::String(_)) => {}
    }
}

/// Returns Go's form of a quantity that is a fraction, or has spaces around it.
fn repaired_quantity(value: &Value) -> Option<String> {
    let text = match value {
        Value::Number(number) if !number.is_i64() => number.to_string(),
        Value::String(text) if text.trim() != text => text.trim().to_owned(),
        _ => return None,
    };
    Quantity::reencode(&text.into())
}

#[cfg(test)]
mod tests;
