//! Removes the scheduling gates of the leaders that may start, and reports why other leaders wait.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use lws_api::names::label;
use lws_model::state::reclaims;
use lws_model::{Lws, Pod, Timers};
use lws_plan::batch::{BATCH_SIZE, NEXT_BATCH_DELAY};
use lws_plan::events::{Action, Event};
use lws_plan::scheduling_gate::{DEFERRED, WAITING, remove_gate};
use lws_plan::{OnError, Plan, Step};
use lws_policies::removal::Removal;
use lws_resources::affinity::colocation_topology;

use super::{STARTS_PER_REVISION, Start, Starts, WaitReason, starting};
use crate::snapshot::LwsSnapshot;

/// How long a leader must wait at its scheduling gate before an event reports it, and the requeue
/// delay while it waits. Shorter waits are routine.
const NOTICEABLE_WAIT: Duration = Duration::from_secs(5);

/// Adds the gate removals for `starts` to the plan, and the events for leaders that wait.
pub(crate) fn emit(snapshot: &LwsSnapshot, starts: &Starts<'_>, plan: &mut Plan, timers: &Timers) {
    let lws = &*snapshot.lws;
    let starting = starting(starts);
    if starting.len() >= STARTS_PER_REVISION {
        plan.requeue(NEXT_BATCH_DELAY);
    }
    for leader in starting {
        plan.steps
            .push(admit(lws, leader, timers.now).on_error(OnError::Continue));
    }
    let waiting = starts.iter().filter_map(|(leader, start)| match start {
        // Emit no event for a leader that only waits for the next batch, which follows within a
        // second. A large set would otherwise get one for nearly every group.
        Start::Now | Start::Wait(WaitReason::BatchLimit) => None,
        Start::Wait(reason) => Some((leader, reason)),
    });
    for (leader, reason) in waiting.take(BATCH_SIZE) {
        plan.requeue(NOTICEABLE_WAIT);
        if wastes_quota(snapshot, leader, reason, timers.now) {
            for step in Removal::QuotaNeeded.steps(lws, &[leader]) {
                plan.steps.push(step.on_error(OnError::Continue));
            }
        } else if let Some(event) = report(lws, leader, reason, timers.now) {
            plan.events.push(event);
        }
    }
}

fn admit(lws: &Lws, leader: &Pod, now: Timestamp) -> Step {
    let avoided = reclaims::avoided_domains(lws, now);
    let topology = match avoided {
        [] => None,
        _ => colocation_topology(lws, leader),
    };
    let step = remove_gate(leader, topology.as_deref(), avoided);
    // Emit no event for the first leaders of a new set, because they replace nothing.
    if !lws.status.record.has_been_available() && !has_waited(leader, now) {
        return step;
    }
    let note = format!("Leader pod {} admitted for scheduling", leader.key().name);
    let event = Event::normal(lws, "GroupReplacementAdmitted", Action::Update, note);
    step.event_on_success(event.related(leader))
}

/// Returns whether a gated leader should be deleted, because it uses quota that other groups need.
///
/// A leader that has a worker StatefulSet is kept, because its workers would be deleted with it.
/// That can happen after a restore from a backup.
// Test: `leader_is_deleted_for_quota_only_if_it_is_ours_unchanged_and_without_workers`.
fn wastes_quota(snapshot: &LwsSnapshot, leader: &Pod, reason: &WaitReason, now: Timestamp) -> bool {
    let mut stateful_sets = snapshot.stateful_sets.values();
    let is_needed = match reason {
        WaitReason::Order(_) => snapshot.gates.is_quota_needed,
        // Delete the leader only if the pod webhook will deny its recreation, or it would return at
        // once. The webhook denies the revisions of the groups that lws deleted to free quota.
        WaitReason::Reclaimed => {
            let mut reclaimed = reclaims::in_round(&snapshot.lws, now);
            snapshot.gates.has_reclaimed_quota
                && reclaimed.any(|group| group.revision == leader.meta.label(label::REVISION))
        }
        _ => false,
    };
    is_needed && !stateful_sets.any(|sts| sts.meta.is_controlled_by(&leader.meta.uid))
}

/// Builds the event that explains a wait, which `kubectl lws status` shows too.
fn report(lws: &Lws, leader: &Pod, reason: &WaitReason, now: Timestamp) -> Option<Event> {
    let note = format!("Leader pod {} waits {reason}", leader.key().name);
    let event = if let WaitReason::ComputeDomain(domain) = reason
        && let Some(problem) = domain.problem()
    {
        Event::warning(lws, problem, Action::Wait, note)
    } else if let WaitReason::OldGroupTerminating { .. } = reason {
        Event::normal(lws, DEFERRED, Action::Update, note)
    } else if has_waited(leader, now) {
        Event::normal(lws, WAITING, Action::Wait, note)
    } else {
        return None;
    };
    Some(event.related(leader))
}

fn has_waited(leader: &Pod, now: Timestamp) -> bool {
    let created = leader.meta.creation_timestamp.unwrap_or(now);
    let age = now.duration_since(created).max(SignedDuration::ZERO);
    age.unsigned_abs() >= NOTICEABLE_WAIT
}
