//! The PodDisruptionBudget that enforces a `disruptionPolicy`.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::policy::v1::{PodDisruptionBudget, PodDisruptionBudgetSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelectorRequirement;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use lws_api::leaderworkerset::DisruptionPolicy;
use lws_api::names::label;
use lws_model::{IntOrPercent, Kind, Meta, Pod, Round};
use lws_resources::{StringMap, int32, match_labels, owned_metadata, to_json};
use serde_json::{Value, json};

/// Returns how many of `replicas` groups must stay available, or `None` for a malformed policy.
pub fn min_available(policy: &DisruptionPolicy, replicas: u32) -> Option<u32> {
    let resolve = |value| IntOrPercent::resolve(value, replicas, Round::Up);
    match (&policy.min_available, policy.max_unavailable()) {
        (Some(min), None) => resolve(min),
        (None, Some(max)) => Some(replicas.saturating_sub(resolve(max)?)),
        _ => None,
    }
}

/// The pods that a budget selects.
pub(crate) struct Selection<'a> {
    /// The labels that all selected pods have.
    pub labels: &'a StringMap,
    /// The names of the selected LeaderWorkerSets. If empty, the selector does not restrict the
    /// names.
    pub sets: Vec<&'a str>,
    pub members: SelectedMembers,
    pub groups: SelectedGroups<'a>,
}

/// The groups that a budget selects, by their `group-key` label.
pub(crate) enum SelectedGroups<'a> {
    /// Only the listed groups. The list is never empty.
    Only(BTreeSet<&'a str>),
    /// All groups except the listed ones, including groups that are created later.
    AllBut(BTreeSet<&'a str>),
}

impl SelectedGroups<'_> {
    /// Returns whether the budget selects the group with this `group-key` label.
    pub fn includes(&self, key: &str) -> bool {
        match self {
            Self::Only(keys) => keys.contains(key),
            Self::AllBut(keys) => !keys.contains(key),
        }
    }
}

/// The pods of each group that a budget selects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SelectedMembers {
    All,
    Leaders,
    Workers,
}

impl SelectedMembers {
    /// Returns whether the budget selects this kind of pod (leader or worker).
    pub fn includes(self, pod: &Pod) -> bool {
        match self {
            Self::All => true,
            Self::Leaders => pod.is_leader(),
            Self::Workers => !pod.is_leader(),
        }
    }

    /// Returns how many pods the budget selects in a group of `size` pods.
    pub fn count(self, size: u32) -> u32 {
        match self {
            Self::All => size.max(1),
            Self::Leaders => 1,
            Self::Workers => size.saturating_sub(1),
        }
    }
}

/// Builds the spec of a budget that keeps `min_pods` of the selected pods healthy.
///
/// The spec always uses an absolute `minAvailable`. For a percentage or `maxUnavailable`,
/// Kubernetes sums the replicas of the existing pods' controllers. That sum includes surge groups,
/// and misses a StatefulSet that has no pods.
pub(crate) fn spec(selection: &Selection<'_>, min_pods: u32) -> PodDisruptionBudgetSpec {
    let mut expressions = Vec::new();
    if !selection.sets.is_empty() {
        expressions.push(requirement(label::NAME, "In", &selection.sets));
    }
    match selection.members {
        SelectedMembers::All => {}
        SelectedMembers::Leaders => {
            expressions.push(requirement(label::WORKER_INDEX, "In", &["0"]));
        }
        SelectedMembers::Workers => {
            expressions.push(requirement(label::WORKER_INDEX, "NotIn", &["0"]));
        }
    }
    let (operator, keys) = match &selection.groups {
        SelectedGroups::Only(keys) => ("In", keys),
        SelectedGroups::AllBut(keys) => ("NotIn", keys),
    };
    if !keys.is_empty() {
        let keys: Vec<&str> = keys.iter().copied().collect();
        expressions.push(requirement(label::GROUP_KEY, operator, &keys));
    }
    let mut selector = match_labels(selection.labels.clone());
    if !expressions.is_empty() {
        selector.match_expressions = Some(expressions);
    }
    PodDisruptionBudgetSpec {
        selector: Some(selector),
        min_available: Some(IntOrString::Int(int32(min_pods))),
        max_unavailable: None,
        unhealthy_pod_eviction_policy: Some("AlwaysAllow".to_owned()),
    }
}

fn requirement(key: &str, operator: &str, values: &[&str]) -> LabelSelectorRequirement {
    LabelSelectorRequirement {
        key: key.to_owned(),
        operator: operator.to_owned(),
        values: Some(values.iter().map(|value| (*value).to_owned()).collect()),
    }
}

pub(crate) fn pdb(
    name: &str,
    labels: &StringMap,
    spec: PodDisruptionBudgetSpec,
    owner_kind: Kind,
    owner: &Meta,
) -> Value {
    to_json(PodDisruptionBudget {
        metadata: owned_metadata(name, labels.clone(), owner_kind, owner),
        spec: Some(spec),
        status: None,
    })
}

/// Builds the merge patch from the `stored` spec to the `desired` one. The selector and the limit
/// change in one write, so no pod is left without a budget in between.
pub(crate) fn patch(stored: &PodDisruptionBudgetSpec, desired: &PodDisruptionBudgetSpec) -> Value {
    let old = stored.selector.clone().unwrap_or_default();
    let new = desired.selector.clone().unwrap_or_default();
    let mut labels: BTreeMap<String, Option<String>> = BTreeMap::new();
    for (key, _) in old.match_labels.into_iter().flatten() {
        labels.insert(key, None);
    }
    for (key, value) in new.match_labels.into_iter().flatten() {
        labels.insert(key, Some(value));
    }
    json!({"spec": {
        "selector": {"matchLabels": labels, "matchExpressions": new.match_expressions},
        "minAvailable": desired.min_available,
        "maxUnavailable": desired.max_unavailable,
        "unhealthyPodEvictionPolicy": desired.unhealthy_pod_eviction_policy,
    }})
}
