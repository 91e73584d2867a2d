//! The PodDisruptionBudget that enforces a `disruptionPolicy`.

use std::collections::BTreeSet;

use k8s_openapi::api::policy::v1::{PodDisruptionBudget, PodDisruptionBudgetSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelectorRequirement;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use lws_api::leaderworkerset::DisruptionPolicy;
use lws_api::names::label;
use serde_json::{Value, json};

use super::{StringMap, int32, match_labels, owned_metadata, to_json};
use crate::model::{IntOrPercent, Kind, Meta, Round};

/// Returns how many of `replicas` groups must stay available, or `None` for a malformed policy.
pub(crate) fn min_available(policy: &DisruptionPolicy, replicas: u32) -> Option<u32> {
    let resolve = |value| IntOrPercent::resolve(value, replicas, Round::Up);
    match (&policy.min_available, &policy.max_unavailable) {
        (Some(min), None) => resolve(min),
        (None, Some(max)) => Some(replicas.saturating_sub(resolve(max)?)),
        _ => None,
    }
}

/// Builds the spec of a budget for the leaders with the given labels, except those whose group key
/// is `excluded`.
///
/// It always has an absolute `minAvailable`. For any other form, Kubernetes sums the replicas of
/// the existing pods' controllers, which includes surge groups and misses a workload without pods.
pub(crate) fn spec(
    labels: &StringMap,
    excluded: &BTreeSet<String>,
    min_available: u32,
) -> PodDisruptionBudgetSpec {
    let mut selector = match_labels(labels.clone());
    if !excluded.is_empty() {
        selector.match_expressions = Some(vec![LabelSelectorRequirement {
            key: label::GROUP_KEY.to_owned(),
            operator: "NotIn".to_owned(),
            values: Some(excluded.iter().cloned().collect()),
        }]);
    }
    PodDisruptionBudgetSpec {
        selector: Some(selector),
        min_available: Some(IntOrString::Int(int32(min_available))),
        max_unavailable: None,
        unhealthy_pod_eviction_policy: Some("AlwaysAllow".to_owned()),
    }
}

/// Builds a PodDisruptionBudget that has the labels which it selects.
pub(crate) fn pdb(
    name: &str,
    spec: PodDisruptionBudgetSpec,
    owner_kind: Kind,
    owner: &Meta,
) -> Value {
    let labels = spec
        .selector
        .clone()
        .and_then(|selector| selector.match_labels);
    to_json(PodDisruptionBudget {
        metadata: owned_metadata(name, labels.unwrap_or_default(), owner_kind, owner),
        spec: Some(spec),
        status: None,
    })
}

/// Builds the merge patch that sets all fields of `spec` except the labels that it selects.
pub(crate) fn patch(spec: &PodDisruptionBudgetSpec) -> Value {
    let expressions = spec
        .selector
        .as_ref()
        .map(|selector| &selector.match_expressions);
    json!({"spec": {
        "selector": {"matchExpressions": expressions},
        "minAvailable": spec.min_available,
        "maxUnavailable": spec.max_unavailable,
        "unhealthyPodEvictionPolicy": spec.unhealthy_pod_eviction_policy,
    }})
}
