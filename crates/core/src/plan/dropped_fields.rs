//! Finds the fields of a pod template that the API server drops without an error, because its
//! version does not know or enable them.
//!
//! Once an upgrade of Kubernetes enables such a field, the next write of the template stores it,
//! and that replaces every group although the user has changed nothing.

use std::collections::BTreeMap;

use serde_json::{Value, json};

/// The fields that the answer to the dry run of a StatefulSet or Deployment should have.
#[derive(Clone, Debug, PartialEq)]
pub struct ExpectedTemplate(Value);

impl ExpectedTemplate {
    /// Takes a pod template without the empty and zero values that the API server always omits.
    pub(crate) fn new(normalized: Value) -> Self {
        Self(normalized)
    }

    /// Returns the paths of the fields that the template of `answer` lacks. Values are not
    /// compared, because the API server reformats quantities and webhooks change images.
    pub fn dropped_from(&self, answer: &Value) -> Vec<String> {
        let mut dropped = Vec::new();
        if let Some(template) = answer.pointer("/spec/template") {
            find("", &self.0, template, &mut dropped);
        }
        dropped
    }
}

/// Returns `workload` with a generated name. The dry run of a taken name has no object as its
/// answer.
pub fn with_free_name(workload: &Value) -> Value {
    let mut workload = workload.clone();
    let metadata = json!({"name": null, "generateName": "dry-run-"});
    json_patch::merge(&mut workload, &json!({"metadata": metadata}));
    workload
}

fn find(path: &str, sent: &Value, answer: &Value, dropped: &mut Vec<String>) {
    match (sent, answer) {
        // Kubernetes also removes the object around a dropped field, as with
        // `lifecycle.stopSignal`.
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

/// Pairs items by name, because a webhook can add a container, and Kubernetes drops a whole volume
/// of a disabled kind. Items without a name are paired by position, if the lists are equally long.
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
