//! The pod affinity that keeps each slice of a DisaggregatedSet in one topology domain, and other
//! slices out of it.

use k8s_openapi::api::core::v1::PodAffinityTerm;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, LabelSelectorRequirement};
use lws_api::disaggregatedset::{DisaggregatedSetSpec, PlacementType};
use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use lws_api::names::{annotation, ds_label, label};
use lws_api::template::PodTemplate;
use lws_model::json::{list_at, str_at};
use lws_model::{Lws, MemberLabels, Pod, PodSelector, state};
use serde::Deserialize;
use serde_json::{Value, json};

use super::to_json;

const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";

/// The inputs of the pod affinity for one slice of a DisaggregatedSet.
#[derive(Clone, Copy, Debug)]
pub(super) struct SliceAffinity<'a> {
    ds: &'a str,
    slice: u32,
    kind: PlacementType,
    /// The topology key. If it is empty, no affinity is added.
    topology: &'a str,
}

impl<'a> SliceAffinity<'a> {
    pub fn new(ds: &'a str, spec: &'a DisaggregatedSetSpec, slice: u32) -> Self {
        Self {
            ds,
            slice,
            kind: spec.placement_type(),
            topology: spec.placement_topology(),
        }
    }

    /// Appends the slice's affinity terms to those in the user's pod template.
    pub fn add_to(&self, template: &mut Value) {
        if self.topology.is_empty() || self.kind == PlacementType::None {
            return;
        }
        let mut add = |kind, expressions| {
            if let Some(terms) = required_terms(template, kind) {
                terms.push(term(self.topology, expressions));
            }
        };
        add("podAffinity", same_slice(self.ds, self.slice));
        add("podAntiAffinity", other_slices(self.ds, self.slice));
        if self.kind == PlacementType::ExclusiveTopology {
            add("podAntiAffinity", other_disaggregated_sets(self.ds));
        }
    }
}

/// Returns the list of required terms, creating it if needed, or `None` if a field is malformed.
fn required_terms<'a>(template: &'a mut Value, kind: &str) -> Option<&'a mut Vec<Value>> {
    let mut field = template;
    for name in ["spec", "affinity", kind, REQUIRED] {
        field = field.as_object_mut()?.entry(name).or_insert(Value::Null);
        if field.is_null() {
            *field = if name == REQUIRED {
                json!([])
            } else {
                json!({})
            };
        }
    }
    field.as_array_mut()
}

/// Returns the topology key by which workers are pinned to their leader's topology domain. If there
/// is a key, the workers are created after the leader is scheduled, with a node selector for its
/// domain.
///
/// With exclusive placement of the group, this is its key. With exclusive placement of only the
/// subgroups, it is the key of the pod affinity that keeps a DisaggregatedSet's slice together.
/// Without the node selector, the first pod of a subgroup could leave the slice's domain. No pod
/// matches *all* its required affinity terms yet, so the scheduler ignores them.
///
/// The slice's key is not used with `spec.scheduling`, because a gang's leader may not be scheduled
/// until its workers exist.
pub fn leader_topology(spec: &LeaderWorkerSetSpec) -> Option<String> {
    if let Some(key) = spec.group_topology() {
        return Some(key.to_owned());
    }
    if !has_subgroup_affinity(spec) || spec.scheduling.is_some() {
        return None;
    }
    let leader = spec.leader_worker_template.leader_template().to_value();
    slice_topology(&leader).map(str::to_owned)
}

/// Returns the topology key that confines a group to its leader's topology domain, if recreating
/// the group could select another domain.
///
/// That is the key of exclusive placement, or of a required pod affinity to the group's own pods.
/// An affinity that also selects other pods, such as those of a slice, does not count. It would
/// bring the new group back to the same domain.
pub fn colocation_topology(lws: &Lws, leader: &Pod) -> Option<String> {
    if let Some(key) = state::exclusive_topology(&leader.meta) {
        return Some(key.to_owned());
    }
    let terms = affinity_terms(&lws.spec.leader_worker_template.worker_template)?;
    let is_only_group = lws.spec.replicas() == 1 && lws.meta.ds_key().is_none();
    let labels = MemberLabels::of(lws);
    let selects_own_group = |term: &PodAffinityTerm| {
        let mut keys = term.match_label_keys.iter().flatten();
        if keys.any(|key| identifies_group(lws, key)) {
            return true;
        }
        let selector = term.label_selector.clone().map(PodSelector);
        is_only_group && selector.is_some_and(|it| it.matches(|key| labels.of_pod(leader, key)))
    };
    Some(terms.into_iter().find(selects_own_group)?.topology_key)
}

/// Returns whether a required pod affinity, such as that of a DisaggregatedSet's slice, forces all
/// groups of `lws` into the same topology domain.
pub fn ties_groups(lws: &Lws) -> bool {
    let (templates, labels) = (&lws.spec.leader_worker_template, MemberLabels::of(lws));
    let has_tie = |template: &PodTemplate, is_leader: bool| {
        affinity_terms(template).into_iter().flatten().any(|term| {
            let mut keys = term.match_label_keys.iter().flatten();
            let is_within_group =
                keys.any(|key| identifies_group(lws, key) || key == label::SUBGROUP_KEY);
            let selector = term.label_selector.map(PodSelector);
            !is_within_group
                && selector.is_some_and(|it| it.matches(|key| labels.of_new_pod(is_leader, key)))
        })
    };
    has_tie(templates.leader_template(), true) || has_tie(&templates.worker_template, false)
}

/// Returns whether the label `key` has a different value for each group of `lws`.
fn identifies_group(lws: &Lws, key: &str) -> bool {
    match key {
        label::GROUP_KEY | label::GROUP_INDEX => true,
        // The label identifies a group only if each group has its own ComputeDomain. Otherwise all
        // groups of a slice share one.
        label::COMPUTE_DOMAIN => state::compute_domain::is_per_group(&lws.meta),
        _ => false,
    }
}

/// Decodes the required pod affinity terms of a template.
fn affinity_terms(template: &PodTemplate) -> Option<Vec<PodAffinityTerm>> {
    let affinity = template.spec_field("affinity")?;
    Vec::deserialize(affinity.get("podAffinity")?.get(REQUIRED)?).ok()
}

/// Returns whether the workers get affinity terms for their subgroup.
pub fn has_subgroup_affinity(spec: &LeaderWorkerSetSpec) -> bool {
    let on_workers = spec.leader_worker_template.worker_template.annotations();
    let annotated = on_workers.get(annotation::SUBGROUP_EXCLUSIVE_TOPOLOGY);
    spec.subgroup_topology().is_some() || annotated.is_some_and(|key| !key.is_empty())
}

/// Returns the topology key of the affinity term that keeps a pod or template together with its
/// slice, if it has that term.
pub fn slice_topology(pod: &Value) -> Option<&str> {
    let mut terms = required_affinity(pod).iter();
    let term = terms.find(|term| is_slice_term(pod, term))?;
    term.get("topologyKey")?.as_str()
}

/// Returns whether a pod template has required pod affinity terms other than those that lws adds
/// for its slice.
pub fn has_own_affinity(template: &Value) -> bool {
    required_affinity(template)
        .iter()
        .any(|term| !is_slice_term(template, term))
}

/// Returns the required pod affinity terms of a pod or pod template.
pub fn required_affinity(pod: &Value) -> &[Value] {
    list_at(pod, &format!("/spec/affinity/podAffinity/{REQUIRED}"))
}

fn is_slice_term(pod: &Value, term: &Value) -> bool {
    let label = |key: &str| pod.pointer("/metadata/labels")?.get(key)?.as_str();
    let slice = label(ds_label::SLICE).and_then(|slice| slice.parse().ok());
    match (label(ds_label::NAME), slice) {
        (Some(ds), Some(slice)) => is_generated(term, ds, slice),
        _ => false,
    }
}

/// Removes the affinity terms that lws adds for this slice under any placement policy. Fields that
/// become empty are removed too.
pub fn remove_from(template: &mut Value, ds: &str, slice: u32) {
    let Some(spec) = template.get_mut("spec").and_then(Value::as_object_mut) else {
        return;
    };
    let Some(affinity) = spec.get_mut("affinity").and_then(Value::as_object_mut) else {
        return;
    };
    for kind in ["podAffinity", "podAntiAffinity"] {
        if let Some(Value::Object(terms)) = affinity.get_mut(kind) {
            if let Some(Value::Array(list)) = terms.get_mut(REQUIRED) {
                list.retain(|term| !is_generated(term, ds, slice));
            }
            terms.retain(|_, list| list.as_array().is_none_or(|list| !list.is_empty()));
        }
    }
    affinity.retain(|_, kind| kind.as_object().is_none_or(|kind| !kind.is_empty()));
    if affinity.is_empty() {
        spec.remove("affinity");
    }
}

fn is_generated(candidate: &Value, ds: &str, slice: u32) -> bool {
    let topology = str_at(candidate, "/topologyKey");
    [
        same_slice(ds, slice),
        other_slices(ds, slice),
        other_labeled_slices(ds, slice),
        other_disaggregated_sets(ds),
    ]
    .into_iter()
    .any(|expressions| *candidate == term(topology, expressions))
}

fn term(topology: &str, expressions: Vec<LabelSelectorRequirement>) -> Value {
    to_json(PodAffinityTerm {
        topology_key: topology.to_owned(),
        label_selector: Some(LabelSelector {
            match_expressions: Some(expressions),
            match_labels: None,
        }),
        ..Default::default()
    })
}

/// Selects the pods of this slice.
fn same_slice(ds: &str, slice: u32) -> Vec<LabelSelectorRequirement> {
    vec![
        expression(ds_label::NAME, "In", Some(ds)),
        expression(ds_label::SLICE, "In", Some(&slice.to_string())),
    ]
}

/// Selects the pods of the DisaggregatedSet's other slices.
fn other_slices(ds: &str, slice: u32) -> Vec<LabelSelectorRequirement> {
    vec![
        expression(ds_label::NAME, "In", Some(ds)),
        expression(ds_label::SLICE, "NotIn", Some(&slice.to_string())),
    ]
}

/// Returns the form of [`other_slices`] that slice 0 has if lws 1.0.0-lws.2 or an earlier release
/// created it.
fn other_labeled_slices(ds: &str, slice: u32) -> Vec<LabelSelectorRequirement> {
    let mut expressions = other_slices(ds, slice);
    expressions.insert(1, expression(ds_label::SLICE, "Exists", None));
    expressions
}

/// Selects the pods of other DisaggregatedSets.
fn other_disaggregated_sets(ds: &str) -> Vec<LabelSelectorRequirement> {
    vec![
        expression(ds_label::NAME, "Exists", None),
        expression(ds_label::NAME, "NotIn", Some(ds)),
        expression(ds_label::SLICE, "Exists", None),
    ]
}

fn expression(key: &str, operator: &str, value: Option<&str>) -> LabelSelectorRequirement {
    LabelSelectorRequirement {
        key: key.to_owned(),
        operator: operator.to_owned(),
        values: value.map(|value| vec![value.to_owned()]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALL: [PlacementType; 3] = [
        PlacementType::None,
        PlacementType::ExclusiveSlice,
        PlacementType::ExclusiveTopology,
    ];

    fn placement(kind: PlacementType, slice: u32, topology: &str) -> SliceAffinity<'_> {
        SliceAffinity {
            ds: "pd",
            slice,
            kind,
            topology,
        }
    }

    /// Counts the expressions in each affinity term and each anti-affinity term.
    fn expression_counts(placement: SliceAffinity<'_>) -> (Vec<usize>, Vec<usize>) {
        let mut template = json!({"spec": {"containers": []}});
        placement.add_to(&mut template);
        let counts = |kind: &str| -> Vec<usize> {
            let list = template.pointer(&format!("/spec/affinity/{kind}/{REQUIRED}"));
            let terms = list.and_then(Value::as_array).into_iter().flatten();
            let selectors = terms.map(|term| &term["labelSelector"]["matchExpressions"]);
            selectors
                .map(|list| list.as_array().unwrap().len())
                .collect()
        };
        (counts("podAffinity"), counts("podAntiAffinity"))
    }

    #[test]
    fn affinity_terms_depend_on_the_placement_policy() {
        use PlacementType::{ExclusiveSlice, ExclusiveTopology};
        for (kind, slice, topology, expected) in [
            (PlacementType::None, 0, "rack", (vec![], vec![])),
            (ExclusiveSlice, 0, "", (vec![], vec![])),
            (ExclusiveSlice, 1, "rack", (vec![2], vec![2])),
            (ExclusiveSlice, 0, "rack", (vec![2], vec![2])),
            (ExclusiveTopology, 0, "rack", (vec![2], vec![2, 3])),
        ] {
            let counts = expression_counts(placement(kind, slice, topology));
            assert_eq!(counts, expected, "{kind:?} {slice}");
        }
    }

    #[test]
    fn builds_exclusive_topology_terms() {
        let mut template = json!({"spec": {}});
        placement(PlacementType::ExclusiveTopology, 0, "rack").add_to(&mut template);
        let yaml = serde_saphyr::to_string(&template).unwrap();
        insta::assert_snapshot!(yaml);
    }

    #[test]
    fn workers_follow_their_leader_if_affinity_cannot_keep_them_in_the_slice() {
        let rack = json!({"type": "ExclusiveTopology", "topology": "rack"});
        let (groups, subgroups) = (rack.clone(), json!({"subGroup": rack}));
        let sliced = PlacementType::ExclusiveSlice;
        for (kind, policy, scheduling, expected) in [
            (sliced, &Value::Null, Value::Null, None),
            (sliced, &groups, Value::Null, Some("rack")),
            (sliced, &subgroups, Value::Null, Some("zone")),
            (sliced, &subgroups, json!({}), None),
            (PlacementType::None, &subgroups, Value::Null, None),
        ] {
            let labels = json!({ds_label::NAME: "pd", ds_label::SLICE: "1"});
            let mut template = json!({"metadata": {"labels": labels}});
            placement(kind, 1, "zone").add_to(&mut template);
            assert!(!has_own_affinity(&template));
            let spec = json!({
                "placementPolicy": policy,
                "scheduling": scheduling,
                "leaderWorkerTemplate": {"workerTemplate": template},
            });
            let spec = serde_json::from_value(spec).unwrap();
            assert_eq!(
                leader_topology(&spec).as_deref(),
                expected,
                "{kind:?} {policy}"
            );
        }
    }

    #[test]
    fn removal_preserves_the_users_terms() {
        let custom = json!({"spec": {"affinity": {
            "nodeAffinity": {"x": []},
            "podAffinity": {REQUIRED: [{"topologyKey": "zone"}]},
        }}});
        for kind in ALL {
            for slice in [0, 3] {
                for start in [
                    &custom,
                    &json!({"spec": {}}),
                    &json!({"spec": {"affinity": null}}),
                ] {
                    let mut template = start.clone();
                    placement(kind, slice, "rack").add_to(&mut template);
                    if kind != PlacementType::None && *start == custom {
                        let first =
                            template.pointer(&format!("/spec/affinity/podAffinity/{REQUIRED}/0"));
                        assert_eq!(first, Some(&json!({"topologyKey": "zone"})));
                    }
                    remove_from(&mut template, "pd", slice);
                    if start["spec"]["affinity"].is_object() || kind != PlacementType::None {
                        let expected = if *start == custom {
                            start.clone()
                        } else {
                            json!({"spec": {}})
                        };
                        assert_eq!(template, expected, "{kind:?} {slice}");
                    }
                }
            }
        }
    }
}
