//! Checks whether the ResourceQuotas of a namespace allow more groups to be created.

use serde_json::Value;

use super::needs::{GroupNeeds, amounts};
use super::set::name_of;
use super::verdict::{Capacity, MissingCapacity, UnknownReason};
use crate::model::json::raw;
use crate::model::numbers::count;

/// The ResourceQuota entries that count objects which a new group needs only in some
/// configurations. If one of them is nearly used up, the capacity estimate is `Unknown`.
const OBJECT_COUNTS: [&str; 5] = [
    "services",
    "count/services",
    "count/statefulsets.apps",
    "count/replicasets.apps",
    "count/leaderworkersets.leaderworkerset.x-k8s.io",
];

/// An upper bound on the objects of one kind in [`OBJECT_COUNTS`] that a new group needs. The value
/// is 2, in units of 10^-9.
const OBJECTS_PER_GROUP: i128 = 2_000_000_000;

/// Returns whether the `quotas` allow all these `groups`.
pub(super) fn check(quotas: Option<&[Value]>, groups: &[&GroupNeeds<'_>]) -> Capacity {
    let unknown = Capacity::Unknown {
        reason: UnknownReason::Quota,
    };
    let Some(quotas) = quotas else {
        return unknown;
    };
    let objects = OBJECTS_PER_GROUP * i128::from(count(groups.iter()));
    let mut capacity = Capacity::Yes;
    for quota in quotas {
        let spec = &quota["spec"];
        let is_scoped = spec["scopes"].is_array() || spec["scopeSelector"].is_object();
        let used = amounts(raw(quota, "/status/used"));
        for (resource, hard) in amounts(&spec["hard"]) {
            let left = hard
                .saturating_sub(*used.get(&resource).unwrap_or(&0))
                .max(0);
            let is_exceeded = demand(&resource, groups) > left;
            if is_exceeded && !is_scoped {
                let name = name_of(quota).to_owned();
                return Capacity::No {
                    lack: MissingCapacity::Quota { name, resource },
                };
            }
            if is_exceeded || (left < objects && OBJECT_COUNTS.contains(&resource.as_str())) {
                capacity = unknown.clone();
            }
        }
    }
    capacity
}

/// Returns what the pods of the `groups` add to one entry of a quota, in units of 10^-9.
fn demand(entry: &str, groups: &[&GroupNeeds<'_>]) -> i128 {
    let mut total: i128 = 0;
    for pods in groups.iter().flat_map(|group| &group.pods) {
        let amount = match entry.split_once('.') {
            Some(("limits", resource)) => pods.limits.get(resource),
            Some(("requests", resource)) => pods.requests.get(resource),
            _ => pods.requests.get(entry.trim_start_matches("count/")),
        };
        total = total.saturating_add(amount.unwrap_or(&0).saturating_mul(pods.count.into()));
    }
    total
}
