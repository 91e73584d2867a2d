//! Reports the [surge evictions](lws_policies::disruption::surge_evictions) of a
//! LeaderWorkerSet: evictions that wait until a replacement group is available.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use lws_api::names::label;
use lws_model::numbers::count;
use lws_model::state::replacements::Cause::Eviction;
use lws_model::state::replacements::{Replacement, State};
use lws_model::{Cause, Lws, Timers};
use lws_plan::events::{Action, Event};
use lws_policies::disruption::surge_evictions::{EvictionGroup, SurgeEvictions};
use lws_resources::int32;
use lws_status::conditions::{ConditionDetail, SURGE_EVICTION, announce, set_or_remove};
use lws_status::message::with_detail;

use super::summary::{AVAILABLE, NOT_DEGRADED, StatusSummary, UPDATING};
use crate::output::LwsStatusInput;
use crate::snapshot::LwsSnapshot;

const TIMED_OUT: &str = "ReplacementTimedOut";
const NO_NODES: &str = "has no nodes. Add nodes, or uncordon the drained ones";

/// Adds the state of evictions that wait for a replacement group to `summary`.
///
/// While enough groups are available, the replica counts are reported as exactly `spec.replicas`,
/// hiding the surge groups. Deployment tools, autoscalers and a DisaggregatedSet would otherwise
/// see a mismatch with the spec.
pub(super) fn summarize(
    summary: StatusSummary,
    snapshot: &LwsSnapshot,
    status_input: &LwsStatusInput,
    timers: &Timers,
) -> StatusSummary {
    let (surge_evictions, entries) = (&snapshot.surge_evictions, &status_input.replacements);
    let revision_key = status_input.revision_key.as_str();
    let desired = int32(summary.desired);
    // A partition keeps old groups on purpose, so they count too.
    let has_partition = snapshot.lws.spec.partition() > 0;
    let counted = surge_evictions
        .available(timers)
        .filter(|group| has_partition || group.leader.meta.label(label::REVISION) == revision_key);
    let has_enough_available = count(counted) >= summary.desired.max(1)
        && !summary.is_degraded
        && !summary.conditions.contains(&UPDATING);
    // After an eviction, the replica counts include its temporary replacement group for a while.
    // Keep reporting the eviction until the counts equal `spec.replicas`.
    let updated = if has_partition {
        summary.updated.min(desired)
    } else {
        desired
    };
    let is_settled = summary.conditions.contains(&AVAILABLE)
        && [summary.replicas, summary.ready, summary.updated] == [desired, desired, updated];
    let is_finishing = surge_evictions.eviction_surge > 0
        || entries.iter().any(|it| it.cause != Eviction)
        || (snapshot.lws.has_surge_eviction() && has_enough_available && !is_settled);
    let oldest = describe_timeout(surge_evictions, timers).or_else(|| {
        let mut evictions = entries.iter().filter(|it| it.cause == Eviction);
        evictions.find_map(|it| describe(surge_evictions, it, timers))
    });
    let has_waiting_eviction = surge_evictions
        .marked(timers)
        .any(|it| it.is_available(timers) && !it.has_drain_ended);
    let stand_in = describe_serving_surge_group(surge_evictions, entries, timers);
    // If a pod lacks its ResourceClaim, do not advise adding nodes. The message names the claim
    // instead.
    let scheduling = summary.causes.scheduling.as_ref();
    let lacks_claim = scheduling.is_some_and(|pod| matches!(pod.cause, Cause::Claim(_)));
    let (reason, mut message) = match oldest {
        // Also name any group below `replicas` that is down. It counts against the user's own
        // PodDisruptionBudget, which could block the eviction forever.
        // Test: `drain_that_a_pending_index_holds_up_is_reported`.
        Some((reason, message)) => match stand_in {
            Some(cause) if has_waiting_eviction && !lacks_claim => {
                (reason, with_detail(&message, &cause))
            }
            Some(_) | None => (reason, message),
        },
        None if is_finishing => (
            "FinishingReplacement",
            stand_in.unwrap_or_else(|| describe_end(surge_evictions, timers)),
        ),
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
        .available(timers)
        .filter(|group| group.index < Some(surge_evictions.desired));
    StatusSummary {
        relies_on_surge_group: count(staying) < surge_evictions.desired,
        has_waiting_eviction,
        replicas: desired,
        ready: desired,
        available: desired,
        updated,
        conditions: vec![AVAILABLE, NOT_DEGRADED],
        surge_eviction,
        ..summary
    }
}

/// Reports a group that was evicted without a replacement, if the set now lacks available groups.
/// The eviction can happen before any reconcile has reported the end of its wait.
fn describe_timeout(set: &SurgeEvictions, timers: &Timers) -> Option<(&'static str, String)> {
    if count(set.available(timers)) >= set.desired {
        return None;
    }
    let group = set.marked(timers).find(|group| {
        group.leader.meta.is_terminating()
            && group
                .marked_at
                .is_some_and(|it| timers.has_expired(it, set.wait))
    })?;
    let mut message = format!(
        "Group {} was evicted, because no replacement became available within {}s",
        group.name(),
        set.wait.as_secs()
    );
    if is_down(set) {
        message.push_str(", and no group is serving");
    }
    Some((TIMED_OUT, message))
}

/// Returns the reason and message for a group whose eviction was requested. Returns `None` if the
/// drain has ended, or the group is terminating.
fn describe(
    set: &SurgeEvictions,
    entry: &Replacement,
    timers: &Timers,
) -> Option<(&'static str, String)> {
    let (name, group) = (&entry.group, set.group(&entry.group)?);
    if group.leader.meta.is_terminating() || entry.state == State::Canceled {
        return None;
    }
    Some(if entry.state == State::Available {
        let message = format!("A replacement of group {name} is available");
        ("ReplacementReady", message)
    } else if timers.is_before(entry.wait_end(set.wait)) {
        ("WaitingForReplacement", describe_wait(set, entry))
    } else if let Some(reason) = set.reason_to_stay(&group.leader) {
        (TIMED_OUT, format!("An eviction waits, because {reason}"))
    } else {
        let message = format!(
            "No replacement of group {name} became available within {}s, so only the disruption \
             budget protects the group",
            set.wait.as_secs()
        );
        (TIMED_OUT, message)
    })
}

/// Describes an eviction that waits for a replacement group. The message gives a fixed end time
/// instead of a countdown, so it needs no updates.
// Test: `drain_without_capacity_is_reported_with_its_cost`.
fn describe_wait(set: &SurgeEvictions, entry: &Replacement) -> String {
    let (name, wait) = (&entry.group, set.wait.as_secs());
    let Some(capacity) = entry.state.lacks() else {
        let detail = match entry.state {
            State::WaitingForRollout => ", which starts once the rollout has ended or is paused",
            State::WaitingForTurn => ", which starts once more urgent groups have their nodes",
            _ => "",
        };
        return format!(
            "The eviction of group {name} waits up to {wait}s for a replacement{detail}"
        );
    };
    let end = entry.wait_end(set.wait);
    let cost = if set.depends_on_surge_group {
        format!("the eviction of group {name} waits without a time limit")
    } else if set.has_one_group {
        format!("the model stops at {end:.0}, when its only group {name} is evicted")
    } else {
        format!("group {name} can be evicted without a replacement from {end:.0}")
    };
    // An evicted surge group is replaced by the index that it stands in for.
    let is_index = |name: &&String| set.index_of(name).is_some_and(|it| it < set.desired);
    let subject = match entry.replacement.as_ref().filter(is_index) {
        Some(index) => format!("Group {index}"),
        None => "The surge group".to_owned(),
    };
    format!(
        "{subject} has no {capacity}, so {cost}. Add {capacity} for one group, or cancel the drain"
    )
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
fn describe_end(surge_evictions: &SurgeEvictions, timers: &Timers) -> String {
    if is_down(surge_evictions) {
        // Name the group that is likely to serve first: preferably one that is scheduled and has no
        // stuck pod.
        let next = surge_evictions
            .groups
            .iter()
            .min_by_key(|it| (it.cannot_return_at.is_some(), !it.is_placed()));
        return match next {
            Some(group) => format!("No group is serving, because {}", why_down(group, timers)),
            None => "No group is serving, because none has been created yet".to_owned(),
        };
    }
    let is_lost = |group: &&EvictionGroup| timers.has_passed(group.cannot_return_at);
    match surge_evictions.groups.iter().find(is_lost) {
        Some(group) => format!(
            "The set needs a surge group, because {}",
            why_down(group, timers)
        ),
        None => "The set is returning to its desired replicas".to_owned(),
    }
}

/// Says why a surge group serves in place of a regular Ordinal group. Returns `None` if none does.
fn describe_serving_surge_group(
    set: &SurgeEvictions,
    entries: &[Replacement],
    timers: &Timers,
) -> Option<String> {
    let serves = |name: &String| set.group(name).is_some_and(|it| it.is_available(timers));
    let mut absent = entries.iter().filter(|it| it.cause != Eviction);
    let entry = absent.find(|it| it.replacement.as_ref().is_some_and(serves))?;
    let (name, group) = (&entry.group, set.group(&entry.group)?);
    let cause = match entry.state {
        _ if set.cannot_return(group, timers) => why_down(group, timers),
        State::WaitingForTurn => {
            format!("group {name} waits to return until more urgent groups have their nodes")
        }
        State::WaitingForQuota => {
            format!("group {name} has no quota. Add quota")
        }
        State::WaitingForNodes => format!("group {name} {NO_NODES}"),
        State::WaitingForDrain => format!("group {name} is on a cordoned node"),
        _ => why_down(group, timers),
    };
    Some(format!("A surge group serves, because {cause}"))
}

/// Says why a group is not serving, with the remedy if it needs one.
fn why_down(group: &EvictionGroup, timers: &Timers) -> String {
    let state = if group.leader.is_exhausted() {
        "has exhausted its restart budget. Run `kubectl lws recover`"
    } else if timers.has_passed(group.cannot_return_at) {
        "has a pod that is stuck or on a lost node. See the condition PodsStuck or NodeLost"
    } else if group.leader.meta.is_terminating() {
        "is terminating"
    } else if group.is_unschedulable() {
        NO_NODES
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
