//! Warns of label and annotation keys that look like a misspelled lws key, and so have no effect.
//!
//! The mistake is easy to make: the API group of a LeaderWorkerSet ends in `x-k8s.io` and its keys
//! in `sigs.k8s.io`, while the keys of a DisaggregatedSet do end in `x-k8s.io`.

use std::collections::BTreeSet;

use lws_api::names::{DS_GROUP, GROUP_READY, annotation, ds_annotation, ds_label, label};
use lws_model::ErrorList;
use lws_model::json::raw;
use serde_json::Value;
use strsim::osa_distance;

const LWS_DOMAIN: &str = "leaderworkerset.sigs.k8s.io";
/// Rules for detecting a misspelled domain in a label or annotation key: the domain's first DNS
/// label, the number of typos to tolerate in it, and the correct domain.
const KINDS: [(&str, usize, &str); 3] = [
    ("leaderworkerset", 3, LWS_DOMAIN),
    ("lws", 0, LWS_DOMAIN),
    ("disaggregatedset", 3, DS_GROUP),
];
/// The maximum edit distance at which a whole domain counts as misspelled.
const MAX_TYPOS: usize = 2;
/// The label and annotation keys that users set or refer to. A name counts as a misspelling if it
/// has one typo, because two typos could match another valid key.
const KEYS: [&str; 23] = [
    GROUP_READY,
    label::NAME,
    label::ROLE,
    label::GROUP_INDEX,
    label::GROUP_KEY,
    label::WORKER_INDEX,
    annotation::SIZE,
    annotation::LEADER_NAME,
    annotation::EXCLUSIVE_TOPOLOGY,
    annotation::SUBGROUP_EXCLUSIVE_TOPOLOGY,
    annotation::RECREATE_AFTER_START,
    annotation::OVERRIDES,
    annotation::PAUSED,
    annotation::SKIP_DRY_RUN,
    annotation::AUTO_COMPUTE_DOMAIN,
    annotation::COMPUTE_DOMAIN_CONTAINERS,
    ds_label::NAME,
    ds_label::ROLE,
    ds_label::SUBROLE,
    ds_label::SLICE,
    ds_label::REVISION,
    ds_annotation::PAUSED,
    ds_annotation::AUTO_COMPUTE_DOMAIN,
];
/// The maximum number of warnings, which bounds the memory for an object with many misspelled keys.
const MAX_WARNINGS: usize = 10;

/// Warns of misspelled keys in either kind of set. If an update leaves the spec unchanged, as a
/// controller's does, only the keys that it adds get a warning.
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

/// A search for misspelled keys, among map keys and in fields whose value is a key, such as
/// selectors.
#[derive(Default)]
struct Search {
    /// The field path of the value that is being visited.
    path: String,
    warnings: BTreeSet<String>,
}

impl Search {
    /// Searches `value` for misspelled keys. `field` is the name of the field that contains
    /// `value`, and `step` is its segment of the field path.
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
            && let Some(intended) = intended_key(key)
            && intended != key
        {
            let path = &self.path;
            self.warnings.insert(format!(
                "{path}: lws does not use {key}; did you mean {intended}?"
            ));
        }
    }
}

/// Returns the lws key that `text` may refer to, if `field` belongs to a readiness or scheduling
/// gate, a selector or the downward API.
fn referenced_key<'a>(field: &str, text: &'a str) -> Option<&'a str> {
    match field {
        "conditionType" | "name" | "key" | "matchLabelKeys" | "mismatchLabelKeys" => Some(text),
        // The path has the form `metadata.labels['KEY']`.
        "fieldPath" => text.split('\'').nth(1),
        _ => None,
    }
}

/// Returns the key that the user probably meant, or `None` if the domain of `key` does not resemble
/// an lws domain.
fn intended_key(key: &str) -> Option<String> {
    let (domain, name) = key.split_once('/')?;
    let domain = intended_domain(domain)?;
    let lowercase = name.to_ascii_lowercase();
    let similar = KEYS.into_iter().filter(|known| {
        let (_, known_name) = known.split_once('/').unwrap_or_default();
        is_within(&lowercase, &known_name.to_ascii_lowercase(), 1)
    });
    // Names such as `paused` exist for both kinds of set, so prefer the key with the matching
    // domain.
    Some(
        match similar.max_by_key(|known| known.starts_with(domain)) {
            Some(known) => known.to_owned(),
            None => format!("{domain}/{name}"),
        },
    )
}

/// Returns the lws key domain that `domain` equals or resembles.
///
/// A similar domain has a few typos, or has the name of the kind under another Kubernetes domain,
/// such as `leaderworkerset.x-k8s.io`.
fn intended_domain(domain: &str) -> Option<&'static str> {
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

/// Returns whether `text` is at most `typos` edits from `expected`. Compares the lengths first,
/// because the edit distance of a long text is expensive.
fn is_within(text: &str, expected: &str, typos: usize) -> bool {
    text.len().abs_diff(expected.len()) <= typos && osa_distance(text, expected) <= typos
}
