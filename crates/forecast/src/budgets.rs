//! Finds the pods whose eviction a PodDisruptionBudget of the user refuses.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use lws_model::PodSelector;
use lws_model::json::{list_at, raw};
use serde::Deserialize;
use serde_json::Value;

use super::cluster::Cluster;
use super::object::namespace_of;
use super::set::Set;

/// The PodDisruptionBudgets of a set's namespace.
pub(crate) struct Budgets(Vec<Budget>);

struct Budget {
    selector: PodSelector,
    /// Whether the budget allows no eviction, and does not implement a `disruptionPolicy`. The
    /// forecast derives the effect of that policy from the spec.
    is_closed: bool,
}

impl Budgets {
    pub fn of(set: &Set<'_>, cluster: &Cluster) -> Self {
        let namespace = namespace_of(set.subject.object);
        let read = |budget: &Value| {
            // In `policy/v1`, a budget without a selector matches no pod.
            let selector = LabelSelector::deserialize(raw(budget, "/spec/selector")).ok()?;
            let mut owners = list_at(budget, "/metadata/ownerReferences").iter();
            let is_of_set = owners
                .any(|it| it["kind"] == "LeaderWorkerSet" || it["kind"] == "DisaggregatedSet");
            Some(Budget {
                selector: PodSelector(selector),
                is_closed: !is_of_set && raw(budget, "/status/disruptionsAllowed") == 0,
            })
        };
        let budgets = cluster.budgets.iter().flatten();
        let own = budgets.filter(|budget| namespace_of(budget) == namespace);
        Self(own.filter_map(read).collect())
    }

    /// Returns whether the API server refuses to evict a ready pod. It also does so if several
    /// budgets select the pod.
    pub fn refuse(&self, pod: &Value) -> bool {
        let label = |key: &str| raw(pod, "/metadata/labels")[key].as_str();
        let mut matching = self.0.iter().filter(|it| it.selector.matches(label));
        matching.next().is_some_and(|it| it.is_closed) || matching.next().is_some()
    }
}
