//! Reports the pods that cannot start or keep crashing, and each failure of a group.

use std::collections::BTreeSet;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use lws_api::failure::{FailingRevision, RecentFailure};
use lws_api::leaderworkerset::LeaderWorkerSetStatus;
use lws_api::names::label;
use lws_model::state::recent_failures::describe;
use lws_model::{EVICTED, FailureClass, Lws, Timers};
use lws_plan::events::{Action, Event, GROUP_FAILED};
use lws_status::conditions::{
    ConditionDetail, PODS_FAILING, RESTART_TO_REPLACE, SURGE_EVICTION, availability, find,
};
use lws_status::state::SetState;

use super::summary::StatusSummary;
use crate::snapshot::LwsSnapshot;
use crate::steps::report_problem;

/// Sets or removes the `PodsFailing` condition. Returns an event if it is new or changed.
pub(super) fn report(
    snapshot: &LwsSnapshot,
    summary: &StatusSummary,
    revision_key: &str,
    status: &mut LeaderWorkerSetStatus,
    timers: &Timers,
) -> Option<Event> {
    let (lws, conditions) = (&*snapshot.lws, &mut status.conditions);
    let detail = match summary.current(summary.causes.container.as_ref()) {
        Some(pod) => Some(ConditionDetail::new(
            SetState::from(&pod.cause).into(),
            &pod.message,
        )),
        None => crash_loop(
            snapshot,
            summary,
            revision_key,
            &status.recent_failures,
            conditions,
        ),
    };
    let failing = failing_revision(snapshot, summary, revision_key, &status.failing_revisions);
    let detail = match (detail, failing) {
        // Add the advice to fix or undo the revision only if there is an earlier revision to return
        // to.
        (Some(cause), Some((_, remedy))) if lws.was_role_ever_available() => {
            let message = format!("{}. {remedy}", cause.message.trim_end_matches('.'));
            Some(ConditionDetail::new(&cause.reason, message))
        }
        // The failing pods have been deleted, so report the failure that is stored in the status.
        (None, Some((stored, remedy))) => {
            let message = format!("{remedy}. {}", stored.message);
            Some(ConditionDetail::new(&stored.reason, message))
        }
        (cause, _) => cause,
    };
    report_problem(
        lws,
        PODS_FAILING,
        Action::Wait,
        detail,
        conditions,
        timers.now,
    )
}

/// Returns the failing revision to report, with advice for the user. It is one of:
///
/// - The new revision `key`, if it has never been available and lws may delete its groups.
/// - An old revision whose failed groups keep restarting instead of being updated.
fn failing_revision<'a>(
    snapshot: &LwsSnapshot,
    summary: &StatusSummary,
    key: &str,
    failing: &'a [FailingRevision],
) -> Option<(&'a FailingRevision, String)> {
    let lws = &snapshot.lws;
    let may_be_reclaimed =
        lws.spec.scheduling_deadline().is_some() || lws.starts_new_groups_first();
    if let Some(new) = failing.iter().find(|it| it.revision == key)
        && may_be_reclaimed
        && !lws.was_ever_available(key)
    {
        let mut remedy = format!("Revision {key} is failing; fix or undo it");
        if snapshot.surge_evictions.is_beside_failed_rollout {
            remedy.push_str(", or end the evictions so that it is tried again");
        } else if summary.unschedulable.is_some() || lws.exceeds_quota() {
            // A failing revision gets no capacity from an old one, but a restart makes a new
            // revision.
            // Test: `neither_revision_can_start`.
            remedy.push_str(", or try it again with `kubectl lws rollout restart`");
        }
        return Some((new, remedy));
    }
    let old = failing.iter().find(|it| it.revision != key)?;
    let mut leaders = snapshot.leaders.iter();
    let is_down = leaders.any(|it| !it.ready && it.meta.label(label::REVISION) == old.revision);
    if !is_down || summary.unschedulable.is_none() || !snapshot.lets_old_groups_restart(key) {
        return None;
    }
    Some((old, RESTART_TO_REPLACE.to_owned()))
}

/// Describes a *crash loop*: groups of the current revision have crashed at least twice since the
/// set was last available and since a group last became ready.
///
/// A group is recreated after its first crash, so its pods never show `CrashLoopBackOff`.
///
/// With `groupIdentity: Ordinal`, a temporary group added for an eviction can keep the set
/// available while a regular group crashes. Crashes then count from the start of the eviction.
// Test: `ordinal_surge_group_does_not_hide_the_crashes_of_a_desired_group`.
fn crash_loop(
    snapshot: &LwsSnapshot,
    summary: &StatusSummary,
    revision_key: &str,
    failures: &[RecentFailure],
    conditions: &[Condition],
) -> Option<ConditionDetail> {
    let unavailable_since = match availability(conditions) {
        Some(_) if summary.relies_on_surge_group => {
            Some(find(conditions, SURGE_EVICTION)?.last_transition_time.0)
        }
        Some(available) if available.status == "True" => return None,
        Some(available) => Some(available.last_transition_time.0),
        None => None,
    };
    let (ready, unready): (Vec<_>, Vec<_>) = snapshot
        .leaders
        .iter()
        .partition(|leader| snapshot.is_group_ready(leader));
    // Report no crash loop if all unready groups wait for nodes, because none of them can be
    // crashing. That happens when a pending group takes the nodes of a crashed one.
    let pending = snapshot.pending.len();
    if pending > 0 && unready.len() <= pending && !snapshot.shortfall.lacks_leaders {
        return None;
    }
    let surge_evictions = &snapshot.surge_evictions;
    let ready_surge_groups: BTreeSet<&str> = surge_evictions
        .groups
        .iter()
        .filter(|it| {
            it.index >= Some(surge_evictions.desired) && snapshot.is_group_ready(&it.leader)
        })
        .map(|it| it.leader.meta.label(label::GROUP_INDEX))
        .collect();
    let recovered_at = ready
        .iter()
        .filter(|leader| !ready_surge_groups.contains(leader.meta.label(label::GROUP_INDEX)))
        .filter(|leader| leader.meta.label(label::REVISION) == revision_key)
        .filter_map(|leader| leader.ready_transition.max(leader.meta.creation_timestamp))
        .max();
    let mut crashes = failures.iter().filter(|failure| {
        !FailureClass::of(failure).is_external()
            && !ready_surge_groups.contains(failure.group.as_str())
            && failure.revision == revision_key
            && failure.time.as_ref().map(|time| time.0) > unavailable_since.max(recovered_at)
    });
    let (last, _earlier) = (crashes.next()?, crashes.next()?);
    let message = format!("Groups keep crashing. {}", describe(last));
    Some(ConditionDetail::new(SetState::CrashLoop.into(), message))
}

/// Returns an event for each of `failures` that the stored status does not have yet.
pub(super) fn new_failure_events(lws: &Lws, failures: &[RecentFailure]) -> Vec<Event> {
    let mut events = Vec::new();
    for failure in failures.iter().rev() {
        if lws.status.recent_failures.contains(failure) {
            continue;
        }
        // An eviction is intentional, so report it as a normal event instead of a warning.
        if failure.reason == EVICTED {
            let (group, pod) = (&failure.group, &failure.pod);
            let note =
                format!("An eviction was requested for group {group}, and removed pod {pod}");
            events.push(Event::normal(lws, "GroupEvicted", Action::Delete, note));
        } else {
            let note = describe(failure);
            events.extend(Event::warnings_with_parent(lws, GROUP_FAILED, &note));
        }
    }
    events
}
