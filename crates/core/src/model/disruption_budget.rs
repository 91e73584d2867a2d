//! PodDisruptionBudgets.

use k8s_openapi::api::policy::v1::{PodDisruptionBudget, PodDisruptionBudgetSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use lws_api::packed::Packed;

use super::Meta;

/// The maximum number of requirements and values in a cached selector. Kubernetes accepts hundreds
/// of thousands, which would be compared with every leader of the namespace.
const MAX_SELECTOR_TERMS: usize = 1000;

/// A cached PodDisruptionBudget, without its status.
#[derive(Clone, Debug, PartialEq)]
pub struct Pdb {
    /// Metadata, with only the labels and annotations that the controllers read.
    pub meta: Meta,
    /// The spec. An oversized selector is dropped, so it matches no pod.
    pub spec: Packed<PodDisruptionBudgetSpec>,
}

impl Pdb {
    /// Decodes the selector. As in `policy/v1`, an absent one matches no pod.
    pub fn selector(&self) -> Option<PdbSelector> {
        self.spec.unpack().selector.map(PdbSelector)
    }
}

/// The selector of a PodDisruptionBudget.
#[derive(Clone, Debug)]
pub struct PdbSelector(LabelSelector);

impl PdbSelector {
    /// Returns whether the selector matches a pod. `label` looks up a label of that pod. An empty
    /// selector matches all pods.
    pub fn matches<'a>(&self, label: impl Fn(&str) -> Option<&'a str>) -> bool {
        let Self(selector) = self;
        let mut labels = selector.match_labels.iter().flatten();
        let mut expressions = selector.match_expressions.iter().flatten();
        labels.all(|(key, value)| label(key) == Some(value))
            && expressions.all(|expression| {
                let actual = label(&expression.key);
                let mut values = expression.values.iter().flatten();
                match expression.operator.as_str() {
                    "In" => values.any(|value| actual == Some(value)),
                    "NotIn" => values.all(|value| actual != Some(value)),
                    "Exists" => actual.is_some(),
                    "DoesNotExist" => actual.is_none(),
                    _ => false,
                }
            })
    }
}

impl From<PodDisruptionBudget> for Pdb {
    fn from(pdb: PodDisruptionBudget) -> Self {
        let mut spec = pdb.spec.unwrap_or_default();
        spec.selector = spec
            .selector
            .filter(|selector| count_terms(selector) <= MAX_SELECTOR_TERMS);
        Self {
            meta: Meta::filtered(&pdb.metadata),
            spec: Packed::new(&spec),
        }
    }
}

fn count_terms(selector: &LabelSelector) -> usize {
    let labels = selector.match_labels.iter().flatten().count();
    let expressions = selector.match_expressions.iter().flatten();
    let terms = expressions.map(|expression| 1 + expression.values.as_ref().map_or(0, Vec::len));
    labels + terms.sum::<usize>()
}
