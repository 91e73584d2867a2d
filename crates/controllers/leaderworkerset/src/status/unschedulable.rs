//! Describes the groups that the scheduler cannot place.

use std::collections::BTreeMap;

use lws_model::{Cause, Kind, Lws, Pod};
use lws_policies::capacity::Lack;
use lws_policies::capacity::pending_groups::{DeviceRequests, PendingGroup};
use lws_resources::affinity::ties_groups;
use lws_resources::requests::CLAIMED_DEVICES;
use lws_status::message::{LARGER_GROUP_REMEDY, NO_NODE_REMEDY};

use super::causes::Causes;
use crate::limits::RolloutLimits;
use crate::snapshot::LwsSnapshot;

const ROLLOUT_WITHOUT_QUOTA: &str =
    "A rollout without free quota needs maxUnavailable of at least 1";

/// Returns the remedy for a rollout that waits for quota.
// Test: `larger_groups_are_not_advised_to_replace_old_ones_under_a_quota`.
pub(super) fn quota_remedy(snapshot: &LwsSnapshot) -> &'static str {
    if snapshot.non_serving_groups.needs_more_capacity {
        LARGER_GROUP_REMEDY
    } else {
        ROLLOUT_WITHOUT_QUOTA
    }
}

/// Returns the message of `GroupUnschedulable`, or `None` if no group is pending. It has three
/// sentences: the groups and what they occupy, the remedy, and the scheduler's reason for one pod.
pub(super) fn describe(
    snapshot: &LwsSnapshot,
    revision_key: &str,
    causes: &Causes,
) -> Option<String> {
    let (lws, quoted) = (&*snapshot.lws, causes.scheduling.as_ref()?);
    let has_surge = RolloutLimits::from_spec(&lws.spec).is_ok_and(|limits| limits.max_surge > 0);
    // A surge group that was added for an eviction must not get the advice to change `maxSurge`,
    // which is meant for rollouts.
    let only_surge_evictions = snapshot.surge_evictions.eviction_surge > 0;
    // Give no rollout advice for the child of a DisaggregatedSet. The parent gives its own, which
    // considers all roles and slices.
    let parent = lws.meta.controller_of_kind(Kind::DisaggregatedSet);
    let is_surging =
        has_surge && snapshot.shortfall.is_rolling && !only_surge_evictions && parent.is_none();
    // If a ResourceClaim is missing, report that instead of advising more capacity.
    if matches!(quoted.cause, Cause::Claim(_)) {
        let mut message = quoted.message.clone();
        if is_surging && causes.claim.is_some() {
            message.push_str(&format!(". {}", quota_remedy(snapshot)));
        }
        return Some(message);
    }
    let pending = snapshot.pending.iter();
    let pending = Vec::from_iter(pending.filter(|it| it.shortage.lacks(Lack::Nodes)));
    let mut message = format!("{} group(s) cannot be scheduled", pending.len());
    let partially_scheduled: Vec<_> = pending
        .into_iter()
        .filter(|group| group.members().is_partially_scheduled(lws))
        .collect();
    if !partially_scheduled.is_empty() {
        message.push_str(&format!(
            ", and {} of the groups occupy {} without serving",
            partially_scheduled.len(),
            occupied_resources(lws, &partially_scheduled),
        ));
    }
    let remedy = if is_surging && snapshot.non_serving_groups.selects_no_node {
        NO_NODE_REMEDY
    } else if is_surging && lws.is_failing(revision_key) {
        // More capacity would not help, and stopping an old group would cost serving.
        // Test: `failing_revision_is_not_advised_to_replace_old_groups`.
        "The new revision is failing, so correct its template or undo the rollout"
    } else if is_surging && snapshot.non_serving_groups.needs_more_capacity {
        LARGER_GROUP_REMEDY
    } else if is_surging {
        surge_remedy(lws)
    } else if partially_scheduled.is_empty() {
        "Add capacity, or check the requests and constraints of their pods"
    } else {
        partially_scheduled_remedy(lws)
    };
    Some(format!("{message}. {remedy}. {}", quoted.message))
}

/// Formats the bound pods and their extended resources, as in `3 pod(s) with 24 nvidia.com/gpu`.
fn occupied_resources(lws: &Lws, partially_scheduled: &[&PendingGroup]) -> String {
    let mut requests = DeviceRequests::new(lws);
    let mut resources: BTreeMap<String, u64> = BTreeMap::new();
    for group in partially_scheduled {
        for (name, amounts) in requests.of(group).into_iter().flatten() {
            let sum = resources.entry(name.clone()).or_default();
            *sum = sum.saturating_add(group.share(*amounts, Pod::is_bound).occupied);
        }
    }
    resources.remove(CLAIMED_DEVICES);
    let amounts: Vec<_> = resources
        .iter()
        .filter(|(_, occupied)| **occupied > 0)
        .map(|(name, occupied)| format!("{occupied} {name}"))
        .collect();
    let pods: u64 = partially_scheduled
        .iter()
        .map(|group| group.share([1, 1], Pod::is_bound).occupied)
        .sum();
    if amounts.is_empty() {
        return format!("capacity for {pods} pod(s)");
    }
    format!("capacity for {pods} pod(s) with {}", amounts.join(", "))
}

fn surge_remedy(lws: &Lws) -> &'static str {
    if ties_groups(lws) {
        "Add capacity in the topology domain of the other groups, or set maxSurge to 0 and \
         maxUnavailable to at least 1, which stops each old group before its replacement starts"
    } else {
        "Add capacity, or set maxSurge to 0 and maxUnavailable to at least 1, which stops each old \
         group before its replacement starts"
    }
}

fn partially_scheduled_remedy(lws: &Lws) -> &'static str {
    if lws.spec.scheduling.is_some() {
        "Add capacity, or schedule each group as one gang"
    } else if lws.spec.scheduling_deadline().is_some() {
        "Their capacity is reclaimed after schedulingDeadlineSeconds if that can complete a group; \
         otherwise add capacity or reduce the replicas"
    } else {
        "Add capacity, or set capacityPolicy.schedulingDeadlineSeconds if several groups block \
         each other or a group is tied to too small a domain"
    }
}

#[cfg(test)]
mod tests {
    use lws_api::leaderworkerset::LeaderWorkerSet;
    use lws_status::message::advises_rollout_in_place;

    use super::*;

    #[test]
    fn remedies_for_a_surge_are_recognized_as_advice() {
        let lws = Lws::from(LeaderWorkerSet::new("llm", Default::default()));
        assert!(advises_rollout_in_place(surge_remedy(&lws)));
        assert!(advises_rollout_in_place(ROLLOUT_WITHOUT_QUOTA));
        assert!(!advises_rollout_in_place(partially_scheduled_remedy(&lws)));
    }
}
