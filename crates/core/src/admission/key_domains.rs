//! Warns of keys whose domain resembles one that the controllers use, because they have no effect.
//!
//! The mistake is easy to make: the API group of a LeaderWorkerSet ends in `x-k8s.io` and its keys
//! in `sigs.k8s.io`, while the keys of a DisaggregatedSet do end in `x-k8s.io`.

use std::collections::BTreeSet;

use lws_api::names::DS_GROUP;
use serde_json::Value;
use strsim::osa_distance;

use super::object::raw;
use crate::model::ErrorList;

const LWS_DOMAIN: &str = "leaderworkerset.sigs.k8s.io";
/// The names that stand for a kind at the start of a domain, with the number of typos that are
/// tolerated in each, and the domain of the kind's keys.
const KINDS: [(&str, usize, &str); 3] = [
    ("leaderworkerset", 3, LWS_DOMAIN),
    ("lws", 0, LWS_DOMAIN),
    ("disaggregatedset", 3, DS_GROUP),
];
/// The number of typos that are tolerated in a whole domain.
const MAX_TYPOS: usize = 2;
/// Bounds the memory for an object with many such keys.
const MAX_WARNINGS: usize = 10;

/// Checks either kind of set. An update that leaves the spec unchanged, such as that of a
/// controller, is warned only of the keys that it adds.
pub(super) fn check(new: &Value, old: Option<&Value>, errors: &mut ErrorList) {
    let mut found = warnings(new);
    if !found.is_empty()
        && let Some(old) = old
        && raw(old, "/spec") == raw(new, "/spec")
    {
        let stored = warnings(old);
        found.retain(|warning| !stored.contains(warning));
    }
    for warning in found {
        errors.warn(warning);
    }
}

fn warnings(set: &Value) -> BTreeSet<String> {
    let mut search = Search::default();
    for (path, pointer) in [
        ("metadata.labels", "/metadata/labels"),
        ("metadata.annotations", "/metadata/annotations"),
        ("spec", "/spec"),
    ] {
        search.visit(path, "", raw(set, pointer));
    }
    search.warnings
}

/// A traversal of the keys in an object: those of maps, and those that fields refer to.
#[derive(Default)]
struct Search {
    /// The field path of the value that is being visited.
    path: String,
    warnings: BTreeSet<String>,
}

impl Search {
    /// Visits the value or a list item of `field`, which `step` leads to from the current path.
    fn visit(&mut self, step: &str, field: &str, value: &Value) {
        let parent_length = self.path.len();
        self.path.push_str(step);
        match value {
            Value::Object(fields) => {
                for (name, inner) in fields {
                    self.check_key(name);
                    self.visit(&format!(".{name}"), name, inner);
                }
            }
            Value::Array(items) => {
                for (index, item) in items.iter().enumerate() {
                    self.visit(&format!("[{index}]"), field, item);
                }
            }
            Value::String(text) => {
                if let Some(key) = referenced_key(field, text) {
                    self.check_key(key);
                }
            }
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
        self.path.truncate(parent_length);
    }

    fn check_key(&mut self, key: &str) {
        if self.warnings.len() < MAX_WARNINGS
            && let Some((domain, name)) = key.split_once('/')
            && let Some(intended) = intended_domain(domain)
        {
            let path = &self.path;
            self.warnings.insert(format!(
                "{path}: lws does not use {key}; did you mean {intended}/{name}?"
            ));
        }
    }
}

/// Returns the key that a field of a gate, a selector or the downward API refers to.
fn referenced_key<'a>(field: &str, text: &'a str) -> Option<&'a str> {
    match field {
        "conditionType" | "name" | "key" | "matchLabelKeys" | "mismatchLabelKeys" => Some(text),
        // The path has the form `metadata.labels['KEY']`.
        "fieldPath" => text.split('\'').nth(1),
        _ => None,
    }
}

/// Returns the domain of the controllers that `domain` resembles without being equal to it.
///
/// That is the case if it has a few typos, or names the kind under another domain of Kubernetes.
fn intended_domain(domain: &str) -> Option<&'static str> {
    if domain == LWS_DOMAIN || domain == DS_GROUP {
        return None;
    }
    let domain = domain.to_ascii_lowercase();
    let (first, rest) = domain.split_once('.')?;
    let is_of_kubernetes = rest.ends_with("k8s.io") || rest.ends_with("kubernetes.io");
    for (kind, typos, intended) in KINDS {
        if is_within(&domain, intended, MAX_TYPOS)
            || (is_of_kubernetes && is_within(first, kind, typos))
        {
            return Some(intended);
        }
    }
    None
}

/// Compares the lengths first, because the edit distance of a long text is expensive.
fn is_within(text: &str, expected: &str, typos: usize) -> bool {
    text.len().abs_diff(expected.len()) <= typos && osa_distance(text, expected) <= typos
}
