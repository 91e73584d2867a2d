//! Expands compact directives into very long or deeply nested JSON.
//!
//! The fuzzer and the corpus can then describe extreme inputs in a few bytes:
//!
//! | Directive | Result |
//! |---|---|
//! | `{"$repeat": [3, "a"]}` | `"aaa"` |
//! | `{"$repeat": [2, ["v$i"]]}` | `["v0", "v1"]` |
//! | `{"$repeat": [2, {"k$i": 1}]}` | `{"k0": 1, "k1": 1}` |
//! | `{"$nest": [2, 1]}` | `{"a": {"a": 1}}` |

use serde_json::Value;

pub(crate) const REPEAT: &str = "$repeat";
pub(crate) const NEST: &str = "$nest";
/// The placeholder for the number of a repetition.
pub(crate) const INDEX: &str = "$i";

/// The size at which directives stop adding to a document.
const MAX_BYTES: usize = 256 * 1024;
/// The nesting limit of the API server's JSON parser.
const MAX_DEPTH: usize = 10_000;

/// Returns the expanded document, or `None` if `input` is not JSON with a directive.
pub(crate) fn expand(input: &[u8]) -> Option<String> {
    let input = std::str::from_utf8(input).ok()?;
    if !input.contains(REPEAT) && !input.contains(NEST) {
        return None;
    }
    let mut output = String::new();
    write(&serde_json::from_str(input).ok()?, &mut output);
    Some(output)
}

fn directive<'a>(value: &'a Value, name: &str) -> Option<(usize, &'a Value)> {
    let arguments = value.get(name)?;
    Some((
        arguments.get(0)?.as_u64()?.try_into().ok()?,
        arguments.get(1)?,
    ))
}

fn write(value: &Value, output: &mut String) {
    if let Some((count, value)) = directive(value, REPEAT) {
        return repeat(count, value, output);
    }
    if let Some((depth, value)) = directive(value, NEST) {
        let depth = depth
            .min(MAX_DEPTH)
            .min(MAX_BYTES.saturating_sub(output.len()));
        output.push_str(&r#"{"a":"#.repeat(depth));
        write(value, output);
        return output.push_str(&"}".repeat(depth));
    }
    let separator = |index| if index == 0 { "" } else { "," };
    match value {
        Value::Array(items) => {
            output.push('[');
            for (index, item) in items.iter().enumerate() {
                output.push_str(separator(index));
                write(item, output);
            }
            output.push(']');
        }
        Value::Object(fields) => {
            output.push('{');
            for (index, (name, field)) in fields.iter().enumerate() {
                output.push_str(&format!(
                    "{}{}:",
                    separator(index),
                    Value::from(name.as_str())
                ));
                write(field, output);
            }
            output.push('}');
        }
        scalar => output.push_str(&scalar.to_string()),
    }
}

/// Writes a string, array or object with its content repeated.
fn repeat(count: usize, value: &Value, output: &mut String) {
    let start = output.len();
    write(value, output);
    if !output.ends_with(['"', ']', '}']) || output.len() == start + 2 {
        return;
    }
    let close = output.pop();
    let content = output.split_off(start + 1);
    for index in 0..count {
        if index > 0 && output.len() + content.len() > MAX_BYTES {
            break;
        }
        if index > 0 && close != Some('"') {
            output.push(',');
        }
        output.push_str(&content.replace(INDEX, &index.to_string()));
    }
    output.extend(close);
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn expands_repetitions_and_nesting() {
        for (input, expected) in [
            (json!({REPEAT: [3, "a"]}), json!("aaa")),
            (json!([1, {REPEAT: [2, ["v$i"]]}]), json!([1, ["v0", "v1"]])),
            (json!({REPEAT: [2, {"k$i": 1}]}), json!({"k0": 1, "k1": 1})),
            (json!({REPEAT: [u32::MAX, ""]}), json!("")),
            (json!({"b": {NEST: [2, 1]}}), json!({"b": {"a": {"a": 1}}})),
        ] {
            assert_eq!(
                expand(input.to_string().as_bytes()),
                Some(expected.to_string())
            );
        }
    }

    #[test]
    fn limits_the_size_of_nested_repetitions() {
        let input = json!({REPEAT: [u32::MAX, [{REPEAT: [1000, "a"]}]]});
        let output = expand(input.to_string().as_bytes()).unwrap();
        assert!(output.len().abs_diff(MAX_BYTES) < 2000);
    }
}
