//! Reads the metadata of an object in JSON, and the node of a pod.

use lws_model::json::{raw, str_at};
use serde_json::Value;

pub(crate) fn name_of(object: &Value) -> &str {
    str_at(object, "/metadata/name")
}

pub(crate) fn namespace_of(object: &Value) -> &str {
    str_at(object, "/metadata/namespace")
}

pub(crate) fn node_of(pod: &Value) -> &str {
    str_at(pod, "/spec/nodeName")
}

/// Returns the value of a label, which is empty if the object lacks it.
pub(crate) fn label_of<'a>(object: &'a Value, key: &str) -> &'a str {
    // `Value::pointer` would allocate, and this runs for every node and set.
    let labels = object["metadata"].get("labels");
    labels.and_then(|it| it[key].as_str()).unwrap_or_default()
}

pub(crate) fn annotation_of<'a>(object: &'a Value, key: &str) -> Option<&'a str> {
    raw(object, "/metadata/annotations")[key].as_str()
}

pub(crate) fn is_terminating(object: &Value) -> bool {
    !raw(object, "/metadata/deletionTimestamp").is_null()
}
