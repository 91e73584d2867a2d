//! Finds the fields of a pod template that the API server silently drops, because its version does
//! not know or enable them.
//!
//! If an upgrade of Kubernetes enables one of those fields, the next write of the template stores
//! it. That replaces every group, although the user has changed nothing.

use std::collections::BTreeMap;

use serde_json::{Value, json};

/// The pod template fields that the response to a dry run of a StatefulSet or Deployment should
/// contain.
#[derive(Clone, Debug, PartialEq)]
pub struct ExpectedTemplate(Value);

impl ExpectedTemplate {
    /// Wraps a pod template. The caller must have removed the empty and zero values that the API
    /// server always omits.
    pub fn new(normalized: Value) -> Self {
        Self(normalized)
    }

    /// Returns the paths of the fields that are missing from the pod template in `answer`, the
    /// response to the dry run. Values are not compared, because the API server reformats
    /// quantities and webhooks change images.
    pub fn dropped_from(&self, answer: &Value) -> Vec<String> {
        let mut dropped = Vec::new();
        if let Some(template) = answer.pointer("/spec/template") {
            find("", &self.0, template, &mut dropped);
        }
        dropped
    }
}

/// Returns a copy of `workload` that uses `generateName`. A dry run with an existing name fails
/// with `AlreadyExists`, and so returns no object to compare.
pub fn with_free_name(workload: &Value) -> Value {
    let mut workload = workload.clone();
    let metadata = json!({"name": null, "generateName": "dry-run-"});
    json_patch::merge(&mut workload, &json!({"metadata": metadata}));
    workload
}

fn find(path: &str, sent: &Value, answer: &Value, dropped: &mut Vec<String>) {
    match (sent, answer) {
        // Descend even if the response lacks this object, so that the exact field is reported. For
        // example, if Kubernetes drops `lifecycle.stopSignal`, it also removes the then empty
        // `lifecycle`.
        (Value::Object(fields), _) if !fields.is_empty() => {
            for (name, field) in fields {
                let found = answer.get(name).unwrap_or(&Value::Null);
                find(&format!("{path}.{name}"), field, found, dropped);
            }
        }
        (Value::Array(sent), Value::Array(answer)) => find_in_list(path, sent, answer, dropped),
        (_, Value::Null) => dropped.push(path.trim_start_matches('.').to_owned()),
        _ => {}
    }
}

/// Finds the dropped fields in a list. Items are paired by name, because a webhook can add a
/// container and Kubernetes can drop a whole volume. Items without a name are paired by position,
/// if the lists have the same length.
fn find_in_list(path: &str, sent: &[Value], answer: &[Value], dropped: &mut Vec<String>) {
    let mut by_name: BTreeMap<_, Vec<&Value>> = BTreeMap::new();
    for item in answer.iter().rev() {
        by_name.entry(name_of(item)).or_default().push(item);
    }
    for (index, item) in sent.iter().enumerate() {
        let name = name_of(item);
        if name.is_some() || sent.len() == answer.len() {
            let found = by_name.get_mut(&name).and_then(Vec::pop);
            let found = found.unwrap_or(&Value::Null);
            find(&format!("{path}[{index}]"), item, found, dropped);
        }
    }
}

fn name_of(item: &Value) -> Option<&str> {
    item.get("name")?.as_str().filter(|name| !name.is_empty())
}
