//! Reads lists and strings from untrusted JSON. A value that is absent or has another type is read
//! as empty.

use serde_json::Value;

/// JSON pointers to the container lists of a pod or pod template.
pub const CONTAINER_LISTS: [&str; 2] = ["/spec/containers", "/spec/initContainers"];

/// Returns the value at a JSON pointer, or null if there is none.
pub fn raw<'a>(value: &'a Value, pointer: &str) -> &'a Value {
    value.pointer(pointer).unwrap_or(&Value::Null)
}

/// Returns the string at a JSON pointer.
pub fn str_at<'a>(value: &'a Value, pointer: &str) -> &'a str {
    let text = value.pointer(pointer).and_then(Value::as_str);
    text.unwrap_or_default()
}

/// Returns the list at a JSON pointer.
pub fn list_at<'a>(value: &'a Value, pointer: &str) -> &'a [Value] {
    let list = value.pointer(pointer).and_then(Value::as_array);
    list.map_or(&[], Vec::as_slice)
}

/// Returns the list at a JSON pointer as a mutable slice.
pub fn list_at_mut<'a>(value: &'a mut Value, pointer: &str) -> &'a mut [Value] {
    let list = value.pointer_mut(pointer).and_then(Value::as_array_mut);
    list.map(Vec::as_mut_slice).unwrap_or_default()
}
