//! Estimates which nodes the pods of a template can run on.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::{NodeSelectorRequirement, NodeSelectorTerm, Toleration};
use lws_api::template::{ContainerRef, PodTemplate};
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::{Node, NodeTaint, is_positive};

/// The size limit, in bytes, for a node selector, affinity or list of tolerations. Larger ones are
/// ignored, because each is compared with every node.
pub const MAX_CONSTRAINT_BYTES: usize = 16 << 10;
const REQUIRED_TERMS: &str =
    "/nodeAffinity/requiredDuringSchedulingIgnoredDuringExecution/nodeSelectorTerms";

/// The scheduling constraints of a pod template that depend only on the node, and not on other pods
/// or volumes.
pub struct NodeFilter<'a> {
    node_name: String,
    selector: BTreeMap<String, String>,
    terms: Vec<NodeSelectorTerm>,
    tolerations: Vec<Toleration>,
    /// The taints of the nodes on which pods of this template already run. They count as tolerated,
    /// because admission plugins and queues add tolerations that the template lacks.
    accepted_taints: BTreeSet<&'a NodeTaint>,
    resources: BTreeSet<&'a str>,
}

impl<'a> NodeFilter<'a> {
    /// Reads the constraints of a template. `used` are the nodes on which its pods already run.
    pub fn new(template: &PodTemplate, used: &[&'a Node]) -> Self {
        let containers = [template.containers(), template.init_containers()].concat();
        let is_requested = |resource: &str| {
            containers
                .iter()
                .filter_map(|container| ContainerRef::new(container).limit(resource))
                .any(|amount| is_positive(amount.to_string().trim_matches('"')))
        };
        let mut accepted_taints: BTreeSet<&NodeTaint> = BTreeSet::new();
        let mut resources: BTreeSet<&str> = BTreeSet::new();
        for &node in used {
            accepted_taints.extend(node.taints.iter());
            // Require only the extended resources that these nodes advertise. A resource from a DRA
            // driver appears on no node, so requiring it would exclude every node.
            resources.extend(node.extended_resources.iter());
        }
        resources.retain(|&resource| is_requested(resource));
        let affinity = template.spec_field("affinity").unwrap_or_default();
        Self {
            node_name: constraint(template.spec_field("nodeName")),
            selector: constraint(template.spec_field("nodeSelector")),
            terms: constraint(affinity.pointer(REQUIRED_TERMS).cloned()),
            tolerations: constraint(template.spec_field("tolerations")),
            accepted_taints,
            resources,
        }
    }

    /// Adds tolerations for the taints that are named after these extended resources. The admission
    /// plugin ExtendedResourceToleration does the same for a pod that requests them.
    pub fn requesting(mut self, resources: &BTreeSet<String>) -> Self {
        self.tolerations
            .extend(resources.iter().map(|name| Toleration {
                key: Some(name.clone()),
                operator: Some("Exists".to_owned()),
                effect: Some("NoSchedule".to_owned()),
                ..Toleration::default()
            }));
        self
    }

    /// Returns whether a pod could run on `node`, assuming that the node is ready and has free
    /// capacity.
    pub fn accepts(&self, node: &Node) -> bool {
        let has_label =
            |(key, value): (&String, &String)| node.meta.labels.get(key) == Some(value.as_str());
        let has_resource = |name: &&str| node.extended_resources.iter().any(|it| it == *name);
        let is_tolerated = |taint: &NodeTaint| {
            self.accepted_taints.contains(taint)
                || self.tolerations.iter().any(|it| tolerates(it, taint))
        };
        (self.node_name.is_empty() || self.node_name.as_str() == &*node.meta.key.name)
            && self.selector.iter().all(has_label)
            && (self.terms.is_empty() || self.terms.iter().any(|term| selects(term, node)))
            && self.resources.iter().all(has_resource)
            && node.taints.iter().all(is_tolerated)
    }
}

/// Decodes a field of a pod template. A malformed or oversized field counts as absent.
fn constraint<T: DeserializeOwned + Default>(field: Option<Value>) -> T {
    match field {
        Some(field) if field.to_string().len() <= MAX_CONSTRAINT_BYTES => {
            serde_json::from_value(field).unwrap_or_default()
        }
        Some(_) | None => T::default(),
    }
}

fn selects(term: &NodeSelectorTerm, node: &Node) -> bool {
    let labels = term.match_expressions.as_deref().unwrap_or_default();
    // `metadata.name` is the only field that can be selected.
    let fields = term.match_fields.as_deref().unwrap_or_default();
    if labels.is_empty() && fields.is_empty() {
        return false;
    }
    let name: &str = &node.meta.key.name;
    labels
        .iter()
        .all(|it| is_met(it, node.meta.labels.get(&it.key)))
        && fields.iter().all(|it| is_met(it, Some(name)))
}

fn is_met(requirement: &NodeSelectorRequirement, actual: Option<&str>) -> bool {
    let values = requirement.values.as_deref().unwrap_or_default();
    let is_listed = values.iter().any(|value| actual == Some(value.as_str()));
    let number = actual.and_then(|text| text.parse::<i64>().ok());
    let bound = values.first().and_then(|text| text.parse::<i64>().ok());
    match (requirement.operator.as_str(), number, bound) {
        ("In", ..) => is_listed,
        ("NotIn", ..) => !is_listed,
        ("Exists", ..) => actual.is_some(),
        ("DoesNotExist", ..) => actual.is_none(),
        ("Gt", Some(number), Some(bound)) => number > bound,
        ("Lt", Some(number), Some(bound)) => number < bound,
        _ => false,
    }
}

fn tolerates(toleration: &Toleration, taint: &NodeTaint) -> bool {
    let key = toleration.key.as_deref().unwrap_or_default();
    let effect = toleration.effect.as_deref().unwrap_or_default();
    let value = toleration.value.as_deref().unwrap_or_default();
    (key.is_empty() || key == &*taint.key)
        && (effect.is_empty() || effect == &*taint.effect)
        && (toleration.operator.as_deref() == Some("Exists") || value == &*taint.value)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::decode;
    use crate::wire::WireNode;

    #[test]
    fn nodes_are_filtered_by_labels_resources_and_taints() {
        let taint = |key: &str| json!({"taints": [{"key": key, "effect": "NoSchedule"}]});
        let gpus = json!({"allocatable": {"cpu": "8", "nvidia.com/gpu": "8"}});
        let node = |name: &str, labels: Value, status: &Value, spec: Value| -> Node {
            let metadata = json!({"name": name, "labels": labels});
            decode::<WireNode, _>(json!({"metadata": metadata, "spec": spec, "status": status}))
        };
        let unreachable = taint("node.kubernetes.io/unreachable");
        let nodes = [
            node("used", json!({"tier": "2"}), &gpus, taint("gpu")),
            node("gpu", json!({"tier": "3"}), &gpus, taint("gpu")),
            node("reserved", json!({}), &gpus, taint("team")),
            node("cpu", json!({}), &json!({}), unreachable),
        ];
        let limits = |name: &str, amount: Value| json!({"containers": [{"resources": {"limits": {name: amount}}}]});
        let term = |kind: &str, key: &str, operator: &str, values: &[&str]| {
            let term = json!({kind: [{"key": key, "operator": operator, "values": values}]});
            let required = json!({"nodeSelectorTerms": [term]});
            json!({"affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": required}}})
        };
        let tier =
            |operator: &str, values: &[&str]| term("matchExpressions", "tier", operator, values);
        for (spec, expected) in [
            (json!({}), "used gpu cpu"),
            (json!({"nodeName": "used"}), "used"),
            (json!({"nodeSelector": {"tier": "3"}}), "gpu"),
            (json!({"nodeSelector": 7}), "used gpu cpu"),
            (
                json!({"tolerations": [{"key": "team"}]}),
                "used gpu reserved cpu",
            ),
            (
                json!({"tolerations": [{"key": "team", "value": "a"}]}),
                "used gpu cpu",
            ),
            (
                json!({"tolerations": [{"operator": "Exists", "effect": "NoExecute"}]}),
                "used gpu cpu",
            ),
            (limits("nvidia.com/gpu", json!(1)), "used gpu"),
            (limits("nvidia.com/gpu", json!("0")), "used gpu cpu"),
            (limits("example.com/dra", json!("1")), "used gpu cpu"),
            (tier("In", &["2"]), "used"),
            (tier("NotIn", &["2"]), "gpu cpu"),
            (tier("Exists", &[]), "used gpu"),
            (tier("DoesNotExist", &[]), "cpu"),
            (tier("Gt", &["2"]), "gpu"),
            (tier("Lt", &["3"]), "used"),
            (term("matchFields", "metadata.name", "In", &["cpu"]), "cpu"),
        ] {
            let template = PodTemplate::new(json!({"spec": spec}));
            let filter = NodeFilter::new(&template, &[&nodes[0]]);
            let accepted: Vec<&str> = nodes
                .iter()
                .filter(|node| filter.accepts(node))
                .map(|node| &*node.meta.key.name)
                .collect();
            assert_eq!(accepted.join(" "), expected, "{spec}");
        }
    }
}
