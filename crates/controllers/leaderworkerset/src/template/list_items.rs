//! Looks up the items of a list in a pod template.

use std::collections::BTreeMap;

use serde_json::Value;

/// Indexes the items of a list by their field `key`.
pub(super) fn by_key<'a>(list: &'a Value, key: &str) -> BTreeMap<&'a str, &'a Value> {
    items(list).map(|item| (key_of(item, key), item)).collect()
}

/// Returns the items of a list, or none if it is not one.
pub(super) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Returns the field `key` of a list item, or an empty string.
pub(super) fn key_of<'a>(item: &'a Value, key: &str) -> &'a str {
    item.get(key).and_then(Value::as_str).unwrap_or_default()
}
