//! Affinity terms for exclusive placement: one topology domain for each group or subgroup.

use k8s_openapi::api::core::v1::PodAffinityTerm;
use kube::core::{Expression, Selector};
use lws_api::names::label;
use lws_model::json::{list_at, str_at};
use lws_model::state;
use lws_resources::affinity::{required_affinity, slice_topology};
use serde_json::{Value, json};

use super::object::SubmittedPod;
use crate::formats::is_qualified_name;

const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";

/// The pods that get a topology domain to themselves: a group or a subgroup.
#[derive(Debug, Clone, Copy)]
pub(super) enum PlacementUnit {
    Group,
    Subgroup,
}

/// The means by which a pod shares a topology domain with the rest of its group or subgroup.
#[derive(Debug, Clone, Copy)]
pub(super) enum Colocation {
    /// The pod gets a required affinity term for the other pods of its group or subgroup.
    Affinity,
    /// The pod is a leader that is scheduled first. Its workers are then created with a node
    /// selector for its topology domain.
    ///
    /// The leader gets no affinity term for its group, because that would break its existing
    /// required terms. The scheduler looks for one pod that matches *all* terms, and a new group
    /// has no such pod yet. It would then place the leader on any node, or on none.
    Followed,
}

impl Colocation {
    /// Returns `Followed` if the leader already has required pod affinity and its workers will be
    /// [pinned to its topology domain](lws_resources::affinity::leader_topology). Otherwise
    /// returns `Affinity`. Call it before adding the terms for exclusive placement.
    pub(super) fn of_leader(leader: &SubmittedPod<'_>) -> Self {
        let is_followed = state::exclusive_topology(leader).is_some()
            || (slice_topology(&leader.json).is_some()
                && state::scheduling_level(leader).is_none());
        if is_followed && !required_affinity(&leader.json).is_empty() {
            Self::Followed
        } else {
            Self::Affinity
        }
    }
}

/// Requires the pod to share a topology domain with the pods whose `group-key` or `subgroup-key`
/// label is `value`, and with no other group or subgroup in its namespace.
///
/// Adds no term that the pod already has: one with this topology key that selects by this label. A
/// pod that is restored from a backup has the terms from its first admission.
pub(super) fn add_exclusive_terms(
    pod: &mut SubmittedPod<'_>,
    level: PlacementUnit,
    value: &str,
    colocation: Colocation,
) {
    let (topology, key) = match level {
        PlacementUnit::Group => (state::exclusive_topology(pod), label::GROUP_KEY),
        PlacementUnit::Subgroup => (state::subgroup_topology(pod), label::SUBGROUP_KEY),
    };
    let Some(topology) = topology.map(str::to_owned) else {
        return;
    };
    let [has_affinity, has_anti_affinity] = ["podAffinity", "podAntiAffinity"].map(|affinity| {
        let terms = list_at(&pod.json, &format!("/spec/affinity/{affinity}/{REQUIRED}"));
        terms.iter().any(|term| {
            let mut expressions = list_at(term, "/labelSelector/matchExpressions").iter();
            str_at(term, "/topologyKey") == topology
                && expressions.any(|it| str_at(it, "/key") == key)
        })
    });
    let same = vec![Expression::In(key.to_owned(), [value.to_owned()].into())];
    let others = vec![
        Expression::Exists(key.to_owned()),
        Expression::NotIn(key.to_owned(), [value.to_owned()].into()),
    ];
    let [together, apart] = [same, others].map(|expressions| {
        json!(PodAffinityTerm {
            topology_key: topology.clone(),
            label_selector: Some(expressions.into_iter().collect::<Selector>().into()),
            ..Default::default()
        })
    });
    match colocation {
        _ if has_affinity => {}
        Colocation::Affinity => pod.push(&["spec", "affinity", "podAffinity", REQUIRED], together),
        // Require the node label only if the topology key is valid, because an overlong key would
        // be copied into every node selector term. The API server rejects a pod with an invalid key
        // anyway.
        Colocation::Followed if is_qualified_name(&topology) => require_node_label(pod, &topology),
        Colocation::Followed => {}
    }
    if !has_anti_affinity {
        pod.push(&["spec", "affinity", "podAntiAffinity", REQUIRED], apart);
    }
}

/// Requires the pod's node to have the label `key`, as a pod affinity term with that topology key
/// would.
fn require_node_label(pod: &mut SubmittedPod<'_>, key: &str) {
    let exists = json!({"key": key, "operator": "Exists"});
    let path = [
        "spec",
        "affinity",
        "nodeAffinity",
        REQUIRED,
        "nodeSelectorTerms",
    ];
    let mut terms = list_at(&pod.json, &format!("/{}", path.join("/"))).to_vec();
    if terms.is_empty() {
        return pod.push(&path, json!({"matchExpressions": [exists]}));
    }
    // Add the requirement to every term, because the terms are alternatives. Skip an empty term,
    // which matches no node and must stay that way.
    for term in &mut terms {
        let mut expressions = list_at(term, "/matchExpressions").to_vec();
        let is_empty = expressions.is_empty() && list_at(term, "/matchFields").is_empty();
        if !is_empty
            && !expressions.contains(&exists)
            && let Value::Object(fields) = term
        {
            expressions.push(exists.clone());
            fields.insert("matchExpressions".to_owned(), expressions.into());
        }
    }
    pod.set(&path, terms.into());
}
