//! Checks whether the ResourceQuotas of a namespace allow more groups to be created.

use lws_model::json::raw;
use serde_json::Value;

use super::cluster::Cluster;
use super::needs::GroupNeeds;
use super::object::{name_of, namespace_of};
use super::resources::{ONE, ResourceAmounts, amounts};
use super::verdict::{Capacity, MissingCapacity, UnknownReason};

/// The ResourceQuota entries that count objects which a new group needs only in some
/// configurations. If one of them is nearly used up, the capacity estimate is `Unknown`.
const OBJECT_COUNTS: [&str; 5] = [
    "services",
    "count/services",
    "count/statefulsets.apps",
    "count/replicasets.apps",
    "count/leaderworkersets.leaderworkerset.x-k8s.io",
];

/// An upper bound on the objects of one kind in [`OBJECT_COUNTS`] that a new group needs.
const OBJECTS_PER_GROUP: i128 = 2 * ONE;

/// Returns whether the namespace is known to have a ResourceQuota.
pub(crate) fn exists(cluster: &Cluster, namespace: &str) -> bool {
    of_namespace(cluster, namespace).next().is_some()
}

/// Adds what one `group` needs to `demand`, under every name that a quota's entry can have.
pub(crate) fn add_demand(demand: &mut ResourceAmounts, group: &GroupNeeds<'_>) {
    let mut add = |entry: String, amount: i128| {
        let sum = demand.entry(entry).or_default();
        *sum = sum.saturating_add(amount);
    };
    for pods in &group.pods {
        let total = |amount: &i128| amount.saturating_mul(pods.count.into());
        for (resource, amount) in &pods.requests {
            add(format!("requests.{resource}"), total(amount));
            if !pods.devices.contains_key(resource) {
                add(resource.clone(), total(amount));
                add(format!("count/{resource}"), total(amount));
            }
        }
        // Kubernetes enforces only the entry `requests.NAME` of an extended resource.
        let limits = pods.limits.iter();
        for (resource, amount) in limits.filter(|(name, _)| !pods.devices.contains_key(*name)) {
            add(format!("limits.{resource}"), total(amount));
        }
    }
    for entry in OBJECT_COUNTS {
        add(entry.to_owned(), OBJECTS_PER_GROUP);
    }
}

/// Returns whether the quotas of a namespace allow the additional `demand`.
pub(crate) fn check(cluster: &Cluster, namespace: &str, demand: &ResourceAmounts) -> Capacity {
    let unknown = Capacity::Unknown {
        reason: UnknownReason::Quota,
    };
    if cluster.quotas.is_none() {
        return unknown;
    }
    let mut capacity = Capacity::Yes;
    for quota in of_namespace(cluster, namespace) {
        let spec = &quota["spec"];
        let is_scoped = spec["scopes"].is_array() || spec["scopeSelector"].is_object();
        let used = amounts(raw(quota, "/status/used"));
        for (resource, hard) in amounts(&spec["hard"]) {
            let left = hard.saturating_sub(*used.get(&resource).unwrap_or(&0));
            if *demand.get(&resource).unwrap_or(&0) <= left.max(0) {
                continue;
            }
            if !is_scoped && !OBJECT_COUNTS.contains(&resource.as_str()) {
                let name = name_of(quota).to_owned();
                return Capacity::No {
                    lack: MissingCapacity::Quota { name, resource },
                };
            }
            capacity = unknown.clone();
        }
    }
    capacity
}

fn of_namespace<'a>(cluster: &'a Cluster, namespace: &str) -> impl Iterator<Item = &'a Value> {
    let quotas = cluster.quotas.iter().flatten();
    quotas.filter(move |quota| namespace_of(quota) == namespace)
}
