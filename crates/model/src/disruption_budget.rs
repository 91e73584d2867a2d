//! PodDisruptionBudgets.

use std::collections::BTreeMap;

use k8s_openapi::api::policy::v1::{PodDisruptionBudget, PodDisruptionBudgetSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use lws_api::names::label;
use lws_api::packed::Packed;

use super::{Kind, Lws, Meta, Pod};

/// The maximum number of requirements and values in a cached selector. Kubernetes accepts hundreds
/// of thousands, and matching those against every pod would be too slow.
const MAX_SELECTOR_TERMS: usize = 1000;

/// A cached PodDisruptionBudget.
#[derive(Clone, Debug, PartialEq)]
pub struct Pdb {
    /// Metadata, with only the labels and annotations that the controllers read.
    pub meta: Meta,
    /// The spec. An oversized selector is dropped, so that the budget matches no pod.
    pub spec: Packed<PodDisruptionBudgetSpec>,
    /// `status.disruptionsAllowed`. Only the webhooks may read this. A change of it triggers no
    /// reconcile, so a controller would not notice when its decision became outdated.
    pub allowed: Option<i32>,
}

impl Pdb {
    /// Returns whether the budget currently allows no disruption.
    pub fn is_closed(&self) -> bool {
        self.allowed == Some(0)
    }

    /// Returns whether lws created this budget to enforce the `disruptionPolicy` of a set.
    pub fn is_managed(&self) -> bool {
        let is_controlled_by = |kind| self.meta.controller_of_kind(kind).is_some();
        self.meta.key.name.ends_with("-groups")
            && (is_controlled_by(Kind::LeaderWorkerSet) || is_controlled_by(Kind::DisaggregatedSet))
    }

    /// Decodes the selector. As in `policy/v1`, a budget without a selector matches no pod.
    pub fn selector(&self) -> Option<PodSelector> {
        self.spec.unpack().selector.map(PodSelector)
    }

    /// Returns whether the budget has `minAvailable: 0`, and so allows every eviction.
    pub fn is_unlimited(&self) -> bool {
        self.spec.unpack().min_available == Some(IntOrString::Int(0))
    }
}

/// A label selector for pods, such as that of a PodDisruptionBudget.
#[derive(Clone, Debug)]
pub struct PodSelector(pub LabelSelector);

impl PodSelector {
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

    /// Returns a copy whose `matchExpressions` do not mention the label `key`.
    #[must_use]
    pub fn without_expressions_on(&self, key: &str) -> Self {
        let mut selector = self.0.clone();
        if let Some(expressions) = &mut selector.match_expressions {
            expressions.retain(|expression| expression.key != key);
        }
        Self(selector)
    }

    /// Returns whether `matchLabels` has all of `labels`.
    pub fn requires(&self, labels: &BTreeMap<String, String>) -> bool {
        labels
            .iter()
            .all(|(key, value)| self.required_value(key) == Some(value))
    }

    /// Returns whether `matchLabels` requires a different value for one of `labels`. The selector
    /// then matches no pod with those labels.
    pub fn rules_out(&self, labels: &BTreeMap<String, String>) -> bool {
        labels
            .iter()
            .any(|(key, value)| self.required_value(key).is_some_and(|other| other != value))
    }

    fn required_value(&self, key: &str) -> Option<&String> {
        self.0.match_labels.as_ref()?.get(key)
    }
}

/// The known labels of a LeaderWorkerSet's pods. The cache drops the user's labels from pods, so
/// those labels are read from the current pod templates.
#[derive(Clone, Debug)]
pub struct MemberLabels {
    leader: BTreeMap<String, String>,
    worker: BTreeMap<String, String>,
}

impl MemberLabels {
    /// Decodes the labels of the pod templates.
    pub fn of(lws: &Lws) -> Self {
        let complete = |mut labels: BTreeMap<String, String>, index: &str| {
            labels.insert(label::NAME.to_owned(), lws.key().name.to_string());
            labels.insert(label::WORKER_INDEX.to_owned(), index.to_owned());
            labels
        };
        let templates = &lws.spec.leader_worker_template;
        Self {
            leader: complete(templates.leader_template().labels(), "0"),
            worker: complete(templates.worker_template.labels(), "1"),
        }
    }

    /// Looks up a label of an existing pod.
    pub fn of_pod<'a>(&'a self, pod: &'a Pod, key: &str) -> Option<&'a str> {
        let name = &*pod.key().name;
        let is_of_sts = || pod.meta.controller_of_kind(Kind::StatefulSet).is_some();
        match key {
            "statefulset.kubernetes.io/pod-name" if is_of_sts() => Some(name),
            "apps.kubernetes.io/pod-index" if is_of_sts() => name.rsplit('-').next(),
            _ => pod
                .meta
                .labels
                .get(key)
                .or_else(|| self.of_new_pod(pod.is_leader(), key)),
        }
    }

    /// Returns the value that the label `key` will have on a newly created pod: a leader if
    /// `is_leader`, or else the worker with index 1.
    pub fn of_new_pod(&self, is_leader: bool, key: &str) -> Option<&str> {
        let labels = if is_leader {
            &self.leader
        } else {
            &self.worker
        };
        labels.get(key).map(String::as_str)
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
            allowed: pdb
                .status
                .map(|status| status.disruptions_allowed.unwrap_or_default()),
        }
    }
}

fn count_terms(selector: &LabelSelector) -> usize {
    let labels = selector.match_labels.iter().flatten().count();
    let expressions = selector.match_expressions.iter().flatten();
    let terms = expressions.map(|expression| 1 + expression.values.as_ref().map_or(0, Vec::len));
    labels + terms.sum::<usize>()
}
