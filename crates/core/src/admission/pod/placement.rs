//! Affinity terms for exclusive placement: one topology domain for each group or subgroup.

use k8s_openapi::api::core::v1::PodAffinityTerm;
use kube::core::{Expression, Selector};
use lws_api::names::label;
use serde_json::json;

use super::object::{SubmittedPod, list_at, str_at};
use crate::model::state;

const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";
const AFFINITIES: [&str; 2] = ["podAffinity", "podAntiAffinity"];

/// The unit that gets a topology domain to itself.
#[derive(Debug, Clone, Copy)]
pub(super) enum PlacementUnit {
    Group,
    Subgroup,
}

/// Requires the pod to share a topology domain with the pods whose `group-key` or `subgroup-key`
/// label is `value`, and with no other group or subgroup in its namespace.
///
/// Does nothing if no topology is requested, or if the pod already has both an affinity and an
/// anti-affinity term for it.
pub(super) fn add_exclusive_terms(pod: &mut SubmittedPod<'_>, level: PlacementUnit, value: &str) {
    let (topology, key) = match level {
        PlacementUnit::Group => (state::exclusive_topology(pod), label::GROUP_KEY),
        PlacementUnit::Subgroup => (state::subgroup_topology(pod), label::SUBGROUP_KEY),
    };
    let Some(topology) = topology.map(str::to_owned) else {
        return;
    };
    let has_term = |affinity| {
        let terms = list_at(&pod.json, &format!("/spec/affinity/{affinity}/{REQUIRED}"));
        terms
            .iter()
            .any(|term| str_at(term, "/topologyKey") == topology)
    };
    if AFFINITIES.iter().all(has_term) {
        return;
    }
    let same = vec![Expression::In(key.to_owned(), [value.to_owned()].into())];
    let others = vec![
        Expression::Exists(key.to_owned()),
        Expression::NotIn(key.to_owned(), [value.to_owned()].into()),
    ];
    for (affinity, expressions) in AFFINITIES.into_iter().zip([same, others]) {
        let term = PodAffinityTerm {
            topology_key: topology.clone(),
            label_selector: Some(expressions.into_iter().collect::<Selector>().into()),
            ..Default::default()
        };
        pod.push(&["spec", "affinity", affinity, REQUIRED], json!(term));
    }
}
