//! Reports the [moves](crate::disruption::moves) of a LeaderWorkerSet.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use lws_api::names::label;

use super::summary::{AVAILABLE, NOT_DEGRADED, StatusSummary, UPDATING};
use crate::controllers::leaderworkerset::snapshot::LwsSnapshot;
use crate::disruption::moves::{MovableGroup, MoveStage, Moves};
use crate::model::numbers::count;
use crate::model::{Cause, Lws};
use crate::plan::events::{Action, Event};
use crate::resources::int32;
use crate::status::conditions::{ConditionDetail, MOVING, announce, set_or_remove};
use crate::status::message::with_detail;

const TIMED_OUT: &str = "ReplacementTimedOut";

/// Adds the moves to `summary`.
///
/// A move is not a fault. While enough groups are available, the set therefore has exactly its
/// desired counts, which deployment tools, autoscalers and a DisaggregatedSet compare with the
/// spec.
pub(super) fn summarize(
    summary: StatusSummary,
    snapshot: &LwsSnapshot,
    revision_key: &str,
    now: Timestamp,
) -> StatusSummary {
    let moves = &snapshot.moves;
    let desired = int32(summary.desired);
    let updated = moves
        .available(now)
        .filter(|group| group.leader.meta.label(label::REVISION) == revision_key);
    let has_enough_available = count(updated) >= summary.desired.max(1)
        && !summary.is_degraded
        && !summary.conditions.contains(&UPDATING);
    // The counts still include a spare for a while after the workload was scaled down.
    let is_settled = summary.conditions.contains(&AVAILABLE)
        && [summary.replicas, summary.ready, summary.updated] == [desired; 3];
    let is_finishing =
        moves.spares > 0 || (snapshot.lws.is_moving() && has_enough_available && !is_settled);
    let oldest = moves.marked(now).find_map(|it| describe(moves, it, now));
    let has_waiting_eviction = moves
        .marked(now)
        .any(|it| it.is_available(now) && !it.has_drain_ended);
    // More nodes are no remedy for a missing claim, which the message names below.
    let scheduling = summary.causes.scheduling.as_ref();
    let lacks_claim = scheduling.is_some_and(|pod| matches!(pod.cause, Cause::Claim(_)));
    let (reason, mut message) = match oldest {
        // The missing group uses up a user's own budget, so the eviction can wait for good. Test:
        // `drain_that_a_pending_index_holds_up_is_reported`.
        Some((reason, message)) => match describe_stand_in(moves, now) {
            Some(stand_in) if has_waiting_eviction && !lacks_claim => {
                (reason, with_detail(&message, &stand_in))
            }
            Some(_) | None => (reason, message),
        },
        None if is_finishing => ("FinishingMove", describe_end(moves, now)),
        None => return summary,
    };
    if let Some(pod) = scheduling {
        message = with_detail(&message, &pod.message);
    }
    let moving = Some((reason, message));
    if !has_enough_available {
        return StatusSummary { moving, ..summary };
    }
    // A Hash group has no index, and any of them can stay.
    let staying = moves
        .available(now)
        .filter(|group| group.index < Some(moves.desired));
    StatusSummary {
        relies_on_spare: count(staying) < moves.desired,
        has_waiting_eviction,
        replicas: desired,
        ready: desired,
        available: desired,
        updated: desired,
        conditions: vec![AVAILABLE, NOT_DEGRADED],
        moving,
        ..summary
    }
}

/// Returns the reason and message for a marked group, or `None` if it has left as planned.
fn describe(moves: &Moves, group: &MovableGroup, now: Timestamp) -> Option<(&'static str, String)> {
    let (name, wait) = (&group.leader.key().name, moves.wait.as_secs());
    let is_waiting = moves.time_left(group, now)?.is_positive();
    if group.has_drain_ended && moves.spares == 0 {
        return None;
    }
    // An eviction can follow the end of the wait before a reconcile has reported that.
    if group.leader.meta.is_terminating()
        && (is_waiting || count(moves.available(now)) >= moves.desired)
    {
        return None;
    }
    Some(
        if moves.stage(&group.leader, now) == Some(MoveStage::Replaced) {
            let message = format!("A replacement of group {name} is available");
            ("ReplacementReady", message)
        } else if is_waiting {
            ("WaitingForReplacement", describe_wait(moves, group)?)
        } else if group.leader.meta.is_terminating() {
            let mut message = format!(
                "Group {name} was evicted, because no replacement became available within {wait}s"
            );
            if is_down(moves) {
                message.push_str(", and no group is serving");
            }
            (TIMED_OUT, message)
        } else if let Some(reason) = moves.reason_to_stay(&group.leader) {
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

/// Describes the wait of a marked group. It names the end as a time, which needs no updates. Test:
/// `drain_without_room_is_reported_with_its_cost`.
fn describe_wait(moves: &Moves, group: &MovableGroup) -> Option<String> {
    let (name, wait) = (&group.leader.key().name, moves.wait.as_secs());
    let Some(room) = moves.spare_lacks() else {
        return Some(format!(
            "The eviction of group {name} waits up to {wait}s for a replacement"
        ));
    };
    let end = group.marked_at?.checked_add(moves.wait).ok()?;
    let cost = if moves.depends_on_spare {
        format!("the eviction of group {name} waits without a time limit")
    } else if moves.has_one_group {
        format!("the model stops at {end:.0}, when its only group {name} is evicted")
    } else {
        format!("group {name} can be evicted without a replacement from {end:.0}")
    };
    Some(format!(
        "The spare has no {room}, so {cost}. Add {room} for one group, or cancel the drain"
    ))
}

fn is_down(moves: &Moves) -> bool {
    moves.desired > 0 && moves.groups.iter().all(|it| it.available_at.is_none())
}

/// Describes a move for which no eviction waits. Test: `end_of_a_move_says_what_serves_and_why`.
fn describe_end(moves: &Moves, now: Timestamp) -> String {
    if is_down(moves) {
        // A group that can load is the first to serve again.
        let next = moves
            .groups
            .iter()
            .min_by_key(|it| (it.cannot_return_at.is_some(), !it.is_placed));
        return match next {
            Some(group) => format!("No group is serving, because {}", why_down(group, now)),
            None => "No group is serving, because none has been created yet".to_owned(),
        };
    }
    if let Some(message) = describe_stand_in(moves, now) {
        return message;
    }
    let is_lost = |group: &&MovableGroup| group.cannot_return_at.is_some_and(|time| time <= now);
    match moves.groups.iter().find(is_lost) {
        Some(group) => format!("The set needs a spare, because {}", why_down(group, now)),
        None => "The set is returning to its desired replicas after a move".to_owned(),
    }
}

/// Says why an Ordinal spare serves in place of a desired group, or returns `None` if none does.
fn describe_stand_in(moves: &Moves, now: Timestamp) -> Option<String> {
    let is_spare = |group: &MovableGroup| group.index >= Some(moves.desired);
    if !moves.available(now).any(is_spare) {
        return None;
    }
    let mut down = moves.groups.iter().filter(|it| it.available_at.is_none());
    let group = down.find(|it| !is_spare(it))?;
    Some(format!("A spare serves, because {}", why_down(group, now)))
}

/// Says why a group is not serving, with the remedy if it needs one.
fn why_down(group: &MovableGroup, now: Timestamp) -> String {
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

/// Sets or removes the `Moving` condition. Returns an event if it has changed.
pub(super) fn report(
    lws: &Lws,
    summary: &StatusSummary,
    conditions: &mut Vec<Condition>,
    now: Timestamp,
) -> Option<Event> {
    let generation = lws.meta.generation;
    let Some((reason, message)) = &summary.moving else {
        set_or_remove(conditions, MOVING, None, generation, now);
        return None;
    };
    let detail = ConditionDetail::new(reason, message);
    if !announce(conditions, MOVING, true, &detail, generation, now) {
        return None;
    }
    Some(if *reason == TIMED_OUT {
        Event::warning(lws, reason, Action::Wait, detail.message)
    } else {
        Event::normal(lws, reason, Action::Wait, detail.message)
    })
}
