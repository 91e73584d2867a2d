//! The pod affinity that colocates each slice of a DisaggregatedSet and separates it from others.

use k8s_openapi::api::core::v1::PodAffinityTerm;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, LabelSelectorRequirement};
use lws_api::disaggregatedset::{DisaggregatedSetSpec, PlacementType};
use lws_api::names::ds_label;
use serde_json::{Value, json};

use super::to_json;

const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";

/// The placement of one slice.
#[derive(Clone, Copy, Debug)]
pub(super) struct Placement<'a> {
    ds: &'a str,
    slice: u32,
    kind: PlacementType,
    /// The topology key. Placement is disabled if it is empty.
    topology: &'a str,
}

impl<'a> Placement<'a> {
    pub fn new(ds: &'a str, spec: &'a DisaggregatedSetSpec, slice: u32) -> Self {
        Self {
            ds,
            slice,
            kind: spec.placement_type(),
            topology: spec.placement_topology(),
        }
    }

    /// Appends the affinity terms to those of the user.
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

/// Removes the terms that any placement policy adds for this slice, and the fields left empty.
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
    let topology = candidate
        .get("topologyKey")
        .and_then(Value::as_str)
        .unwrap_or_default();
    [
        same_slice(ds, slice),
        other_slices(ds, slice),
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

/// Selects the pods of the other slices. `NotIn` also matches pods without a slice label, so slice
/// 0 adds `Exists` to exclude them.
fn other_slices(ds: &str, slice: u32) -> Vec<LabelSelectorRequirement> {
    let own = expression(ds_label::NAME, "In", Some(ds));
    let other = expression(ds_label::SLICE, "NotIn", Some(&slice.to_string()));
    if slice == 0 {
        vec![own, expression(ds_label::SLICE, "Exists", None), other]
    } else {
        vec![own, other]
    }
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

    fn placement(kind: PlacementType, slice: u32, topology: &str) -> Placement<'_> {
        Placement {
            ds: "pd",
            slice,
            kind,
            topology,
        }
    }

    /// Counts the expressions in each affinity term and each anti-affinity term.
    fn expression_counts(placement: Placement<'_>) -> (Vec<usize>, Vec<usize>) {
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
            (ExclusiveSlice, 0, "rack", (vec![2], vec![3])),
            (ExclusiveTopology, 0, "rack", (vec![2], vec![3, 3])),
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
