//! Reports the [surge evictions](crate::policies::disruption::surge_evictions) of a
//! LeaderWorkerSet: evictions that wait until a replacement group is available.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use lws_api::names::label;

use super::summary::{AVAILABLE, NOT_DEGRADED, StatusSummary, UPDATING};
use crate::controllers::leaderworkerset::output::{GroupStatusInput, LwsStatusInput};
use crate::controllers::leaderworkerset::snapshot::LwsSnapshot;
use crate::model::numbers::count;
use crate::model::{Cause, Lws};
use crate::plan::events::{Action, Event, Reference};
use crate::policies::disruption::surge_evictions::{
    ObservedGroup, SurgeEvictionStage, SurgeEvictions,
};
use crate::resources::int32;
use crate::status::conditions::{ConditionDetail, SURGE_EVICTION, announce, set_or_remove};
use crate::status::message::with_detail;

const TIMED_OUT: &str = "ReplacementTimedOut";

/// Adds the state of evictions that wait for a replacement group to `summary`.
///
/// While enough groups are available, the replica counts are reported as exactly `spec.replicas`,
/// hiding the surge groups. Deployment tools, autoscalers and a DisaggregatedSet would otherwise
/// see a mismatch with the spec.
pub(super) fn summarize(
    summary: StatusSummary,
    snapshot: &LwsSnapshot,
    status_input: &LwsStatusInput,
    now: Timestamp,
) -> StatusSummary {
    let surge_evictions = &snapshot.surge_evictions;
    let revision_key = status_input.revision_key.as_str();
    let desired = int32(summary.desired);
    let updated = surge_evictions
        .available(now)
        .filter(|group| group.leader.meta.label(label::REVISION) == revision_key);
    let rollout_surge = describe_rollout_surge(snapshot, status_input);
    let has_enough_available = (count(updated) >= summary.desired.max(1)
        || rollout_surge.is_some())
        && !summary.is_degraded
        && !summary.conditions.contains(&UPDATING);
    // After an eviction, the replica counts include its temporary replacement group for a while.
    // Keep reporting the eviction until the counts equal `spec.replicas`.
    let is_settled = summary.conditions.contains(&AVAILABLE)
        && [summary.replicas, summary.ready, summary.updated] == [desired; 3];
    let is_reported = snapshot.lws.has_surge_eviction() || rollout_surge.is_some();
    let is_finishing =
        surge_evictions.eviction_surge > 0 || (is_reported && has_enough_available && !is_settled);
    let oldest = surge_evictions
        .marked(now)
        .find_map(|it| describe(surge_evictions, it, now));
    let has_waiting_eviction = surge_evictions
        .marked(now)
        .any(|it| it.is_available(now) && !it.has_drain_ended);
    // If a pod lacks its ResourceClaim, do not advise adding nodes. The message names the claim
    // instead.
    let scheduling = summary.causes.scheduling.as_ref();
    let lacks_claim = scheduling.is_some_and(|pod| matches!(pod.cause, Cause::Claim(_)));
    let (reason, mut message) = match oldest {
        // Also name any group below `replicas` that is down. It counts against the user's own
        // PodDisruptionBudget, which could block the eviction forever.
        // Test: `drain_that_a_pending_index_holds_up_is_reported`.
        Some((reason, message)) => match describe_serving_surge_group(surge_evictions, now) {
            Some(cause) if has_waiting_eviction && !lacks_claim => {
                (reason, with_detail(&message, &cause))
            }
            Some(_) | None => (reason, message),
        },
        None if is_finishing => {
            let message = match rollout_surge {
                Some(message) => message.to_owned(),
                None => describe_end(surge_evictions, now),
            };
            ("FinishingReplacement", message)
        }
        None => return summary,
    };
    if let Some(pod) = scheduling {
        message = with_detail(&message, &pod.message);
    }
    let surge_eviction = Some((reason, message));
    if !has_enough_available {
        return StatusSummary {
            surge_eviction,
            ..summary
        };
    }
    // Count the available groups that are not temporary surge groups. All Hash groups count,
    // because they have no index (`None` sorts first).
    let staying = surge_evictions
        .available(now)
        .filter(|group| group.index < Some(surge_evictions.desired));
    StatusSummary {
        relies_on_surge_group: count(staying) < surge_evictions.desired,
        has_waiting_eviction,
        replicas: desired,
        ready: desired,
        available: desired,
        updated: desired,
        conditions: vec![AVAILABLE, NOT_DEGRADED],
        surge_eviction,
        ..summary
    }
}

/// Returns a message if the surge group of an Ordinal rollout serves in place of a new group that
/// lacks capacity, or has yet to load its model after that.
///
/// The surge group may occupy the very capacity that the other group lacks, so the rollout could
/// wait forever. A set with `waitForReplacementSeconds` is therefore reported as it is after an
/// eviction: available, with the condition `SurgeEviction`. No group is added or removed for that.
// Test: `surge_group_completes_a_rollout_whose_last_group_lacks_capacity`.
fn describe_rollout_surge(
    snapshot: &LwsSnapshot,
    status_input: &LwsStatusInput,
) -> Option<&'static str> {
    let GroupStatusInput::Ordinal(input) = &status_input.group_input else {
        return None;
    };
    let lws = &*snapshot.lws;
    // The child of a DisaggregatedSet has no rollout of its own.
    if lws.replacement_wait().is_none()
        || snapshot.surge_evictions.eviction_surge > 0
        || Reference::parent_of(lws).is_some()
        || !input.needs_surge_groups()
    {
        None
    } else if snapshot.shortages.since().is_some() {
        Some("A surge group serves, because another group lacks capacity. Add nodes or quota")
    } else if lws.has_surge_eviction() {
        Some("A surge group serves, because another group is not ready")
    } else {
        None
    }
}

/// Returns the reason and message for a group whose eviction was requested. Returns `None` if the
/// drain has ended, or the group is terminating as planned.
fn describe(
    surge_evictions: &SurgeEvictions,
    group: &ObservedGroup,
    now: Timestamp,
) -> Option<(&'static str, String)> {
    let (name, wait) = (&group.leader.key().name, surge_evictions.wait.as_secs());
    let is_waiting = surge_evictions.time_left(group, now)?.is_positive();
    if group.has_drain_ended && surge_evictions.eviction_surge == 0 {
        return None;
    }
    // Report a terminating group only if its wait for a replacement timed out, and the set now
    // lacks available groups. The eviction can happen before any reconcile has reported that
    // timeout.
    if group.leader.meta.is_terminating()
        && (is_waiting || count(surge_evictions.available(now)) >= surge_evictions.desired)
    {
        return None;
    }
    Some(
        if surge_evictions.stage(&group.leader, now) == Some(SurgeEvictionStage::Replaced) {
            let message = format!("A replacement of group {name} is available");
            ("ReplacementReady", message)
        } else if is_waiting {
            (
                "WaitingForReplacement",
                describe_wait(surge_evictions, group)?,
            )
        } else if group.leader.meta.is_terminating() {
            let mut message = format!(
                "Group {name} was evicted, because no replacement became available within {wait}s"
            );
            if is_down(surge_evictions) {
                message.push_str(", and no group is serving");
            }
            (TIMED_OUT, message)
        } else if let Some(reason) = surge_evictions.reason_to_stay(&group.leader) {
            (TIMED_OUT, format!("An eviction waits, because {reason}"))
        } else {
            let message = format!(
                "No replacement of group {name} became available within {wait}s, so only the \
             disruption budget protects the group"
            );
            (TIMED_OUT, message)
        },
    )
}

/// Describes an eviction that waits for a replacement group. The message gives a fixed end time
/// instead of a countdown, so it needs no updates.
// Test: `drain_without_capacity_is_reported_with_its_cost`.
fn describe_wait(surge_evictions: &SurgeEvictions, group: &ObservedGroup) -> Option<String> {
    let (name, wait) = (&group.leader.key().name, surge_evictions.wait.as_secs());
    let Some(capacity) = surge_evictions.surge_group_lacks() else {
        return Some(format!(
            "The eviction of group {name} waits up to {wait}s for a replacement"
        ));
    };
    let end = group.marked_at?.checked_add(surge_evictions.wait).ok()?;
    let cost = if surge_evictions.depends_on_surge_group {
        format!("the eviction of group {name} waits without a time limit")
    } else if surge_evictions.has_one_group {
        format!("the model stops at {end:.0}, when its only group {name} is evicted")
    } else {
        format!("group {name} can be evicted without a replacement from {end:.0}")
    };
    Some(format!(
        "The surge group has no {capacity}, so {cost}. Add {capacity} for one group, or cancel the \
         drain"
    ))
}

fn is_down(surge_evictions: &SurgeEvictions) -> bool {
    surge_evictions.desired > 0
        && surge_evictions
            .groups
            .iter()
            .all(|it| it.available_at.is_none())
}

/// Describes the time after an eviction has stopped waiting, until the set is back at
/// `spec.replicas` groups.
// Test: `end_of_a_surge_eviction_says_what_serves_and_why`.
fn describe_end(surge_evictions: &SurgeEvictions, now: Timestamp) -> String {
    if is_down(surge_evictions) {
        // Name the group that is likely to serve first: preferably one that is scheduled and has no
        // stuck pod.
        let next = surge_evictions
            .groups
            .iter()
            .min_by_key(|it| (it.cannot_return_at.is_some(), !it.is_placed));
        return match next {
            Some(group) => format!("No group is serving, because {}", why_down(group, now)),
            None => "No group is serving, because none has been created yet".to_owned(),
        };
    }
    if let Some(message) = describe_serving_surge_group(surge_evictions, now) {
        return message;
    }
    let is_lost = |group: &&ObservedGroup| group.cannot_return_at.is_some_and(|time| time <= now);
    match surge_evictions.groups.iter().find(is_lost) {
        Some(group) => format!(
            "The set needs a surge group, because {}",
            why_down(group, now)
        ),
        None => "The set is returning to its desired replicas".to_owned(),
    }
}

/// Says why a temporary group, added for an eviction, serves in place of a regular Ordinal group.
/// Returns `None` if none does.
fn describe_serving_surge_group(
    surge_evictions: &SurgeEvictions,
    now: Timestamp,
) -> Option<String> {
    let is_surge_group = |group: &ObservedGroup| group.index >= Some(surge_evictions.desired);
    if !surge_evictions.available(now).any(is_surge_group) {
        return None;
    }
    let mut down = surge_evictions
        .groups
        .iter()
        .filter(|it| it.available_at.is_none());
    let group = down.find(|it| !is_surge_group(it))?;
    Some(format!(
        "A surge group serves, because {}",
        why_down(group, now)
    ))
}

/// Says why a group is not serving, with the remedy if it needs one.
fn why_down(group: &ObservedGroup, now: Timestamp) -> String {
    let state = if group.leader.is_exhausted() {
        "has exhausted its restart budget. Run `kubectl lws recover`"
    } else if group.cannot_return_at.is_some_and(|time| time <= now) {
        "has a pod that is stuck or on a lost node. See the condition PodsStuck or NodeLost"
    } else if group.leader.meta.is_terminating() {
        "is terminating"
    } else if group.is_unschedulable {
        "has no nodes. Add nodes, or uncordon the drained ones"
    } else {
        "is not ready"
    };
    format!("group {} {state}", group.leader.key().name)
}

/// Sets or removes the `SurgeEviction` condition. Returns an event if it has changed.
pub(super) fn report(
    lws: &Lws,
    summary: &StatusSummary,
    conditions: &mut Vec<Condition>,
    now: Timestamp,
) -> Option<Event> {
    let generation = lws.meta.generation;
    let Some((reason, message)) = &summary.surge_eviction else {
        set_or_remove(conditions, SURGE_EVICTION, None, generation, now);
        return None;
    };
    let detail = ConditionDetail::new(reason, message);
    if !announce(conditions, SURGE_EVICTION, true, &detail, generation, now) {
        return None;
    }
    Some(if *reason == TIMED_OUT {
        Event::warning(lws, reason, Action::Wait, detail.message)
    } else {
        Event::normal(lws, reason, Action::Wait, detail.message)
    })
}
