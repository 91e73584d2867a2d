//! Mutations that keep a document valid JSON, so that most inputs pass the parser.

use fastrand::Rng;
use serde_json::{Map, Value, json};

use crate::expand::{INDEX, NEST, REPEAT};

/// Changes one value of a document.
pub fn mutate(document: &mut Value, rng: &mut Rng) {
    let pointers = pointers(document);
    let Some(pointer) = rng.choice(&pointers) else {
        return;
    };
    let copy = rng
        .choice(&pointers)
        .and_then(|pointer| document.pointer(pointer));
    let copy = copy.cloned().unwrap_or_default();
    let Some(value) = document.pointer_mut(pointer) else {
        return;
    };
    // Large inputs are slow to check, so they are rare.
    if rng.usize(..32) == 0 {
        return enlarge(value, rng);
    }
    match rng.usize(..7) {
        0 => *value = edge_case(rng),
        1 => *value = copy,
        2 => remove(value, rng),
        3 => insert(value, copy, rng),
        4 => insert(value, edge_case(rng), rng),
        5 => set_large_number(value, rng),
        _ => change_slightly(value, rng),
    }
}

/// Copies a value of `other` into the document, at the same path where possible.
pub fn crossover(document: &mut Value, other: &Value, rng: &mut Rng) {
    let pointers = pointers(other);
    let Some(pointer) = rng.choice(&pointers) else {
        return;
    };
    let Some(part) = other.pointer(pointer) else {
        return;
    };
    let (parent, name) = pointer.rsplit_once('/').unwrap_or_default();
    match document.pointer_mut(parent) {
        Some(Value::Object(fields)) => drop(fields.insert(unescaped(name), part.clone())),
        Some(Value::Array(items)) => items.push(part.clone()),
        Some(_) | None => mutate(document, rng),
    }
}

fn unescaped(token: &str) -> String {
    token.replace("~1", "/").replace("~0", "~")
}

/// Returns the JSON pointers of all values, including the root.
fn pointers(document: &Value) -> Vec<String> {
    let mut found = vec![String::new()];
    let mut next = 0;
    while let Some(pointer) = found.get(next).cloned() {
        next += 1;
        match document.pointer(&pointer) {
            Some(Value::Object(fields)) => found.extend(fields.keys().map(|name| {
                let name = name.replace('~', "~0").replace('/', "~1");
                format!("{pointer}/{name}")
            })),
            Some(Value::Array(items)) => {
                found.extend((0..items.len()).map(|index| format!("{pointer}/{index}")));
            }
            Some(_) | None => {}
        }
    }
    found
}

fn remove(value: &mut Value, rng: &mut Rng) {
    match value {
        Value::Object(fields) => {
            let name = fields.keys().nth(rng.usize(..fields.len().max(1))).cloned();
            name.map(|name| fields.remove(&name));
        }
        Value::Array(items) if !items.is_empty() => {
            items.remove(rng.usize(..items.len()));
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Array(_) => {
            *value = Value::Null
        }
    }
}

fn insert(value: &mut Value, new: Value, rng: &mut Rng) {
    match value {
        Value::Object(fields) => {
            let name = fields.keys().nth(rng.usize(..fields.len().max(1))).cloned();
            fields.insert(name.unwrap_or_default(), new);
        }
        Value::Array(items) => items.insert(rng.usize(..items.len() + 1), new),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => *value = new,
    }
}

/// Sets a large number that can still pass validation. A label or annotation stays a string.
fn set_large_number(value: &mut Value, rng: &mut Rng) {
    let number = rng
        .choice([100, 20_000, 1_000_000, i32::MAX])
        .unwrap_or_default();
    *value = if value.is_string() {
        number.to_string().into()
    } else {
        number.into()
    };
}

/// Wraps a value in a `$repeat` or `$nest` directive, which makes it very long or deeply nested.
fn enlarge(value: &mut Value, rng: &mut Rng) {
    if rng.usize(..4) == 0 {
        // serde_json stops at 128 levels.
        *value = json!({NEST: [rng.choice([50, 110, 120, 128, 10_000]), value]});
        return;
    }
    // Unique names keep the copies from being merged or rejected as duplicates.
    match value {
        Value::Object(fields) => {
            *fields = std::mem::take(fields)
                .into_iter()
                .map(|(name, field)| (name + INDEX, field))
                .collect();
        }
        Value::Array(items) => {
            for item in items {
                if let Some(Value::String(name)) = item.get_mut("name") {
                    name.push_str(INDEX);
                }
            }
        }
        _ => {}
    }
    *value = json!({REPEAT: [rng.choice([10, 32, 1000, 100_000]), value]});
}

/// Changes a value slightly.
fn change_slightly(value: &mut Value, rng: &mut Rng) {
    let step = i64::from(rng.bool()) * 2 - 1;
    match value {
        Value::Null => *value = json!({}),
        Value::Bool(flag) => *flag = !*flag,
        Value::Number(number) => {
            let number = number.as_i64().unwrap_or_default();
            *value = match rng.usize(..3) {
                0 => number.saturating_add(step),
                1 => number.saturating_mul(2),
                _ => number.saturating_neg(),
            }
            .into();
        }
        Value::String(text) => match rng.usize(..4) {
            0 => drop(text.pop()),
            1 => text.push_str(&text.clone()),
            2 => text.extend(rng.choice(&['-', '.', '0', '%', '/', 'a', ' ', '\u{e9}'])),
            _ => *value = text.parse::<i64>().map_or(Value::Null, Value::from),
        },
        Value::Array(items) => items.reverse(),
        Value::Object(fields) => *fields = Map::new(),
    }
}

/// Returns a boundary value of any type.
fn edge_case(rng: &mut Rng) -> Value {
    let edge_case = [
        json!(null),
        json!(true),
        json!(0),
        json!(1),
        json!(2),
        json!(-1),
        json!(i32::MAX),
        json!(i32::MIN),
        json!(u32::MAX),
        json!(i64::MAX),
        json!(u64::MAX),
        json!(0.5),
        json!(1e300),
        json!(""),
        json!("0"),
        json!("1"),
        json!("-1"),
        json!("50%"),
        json!("4294967296%"),
        json!("9223372036854775807"),
        json!("a".repeat(64)),
        json!("\u{e9}\u{0}/~"),
        json!("2026-01-01T00:00:00Z"),
        json!([]),
        json!({}),
        json!([[null]]),
        json!({"": null}),
    ];
    rng.choice(&edge_case).cloned().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mutation_is_deterministic() {
        let document = json!({"spec": {"replicas": 3, "roles": [{"name": "a/b~c"}]}});
        let changed = |seed| {
            let (mut changed, mut rng) = (document.clone(), Rng::with_seed(seed));
            mutate(&mut changed, &mut rng);
            changed
        };
        assert!((0..20).all(|seed| changed(seed) == changed(seed)));
        assert!((0..20).any(|seed| changed(seed) != document));
    }

    #[test]
    fn value_copied_from_another_document_keeps_its_path() {
        let other = json!({"a/b~c": {"d": 1}});
        let crossed = |seed| {
            let mut document = json!({"a/b~c": {}});
            crossover(&mut document, &other, &mut Rng::with_seed(seed));
            document
        };
        assert!((0..20).any(|seed| crossed(seed) == other));
    }
}
