//! Removes the gates of the leaders that start, and reports why the others wait.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use lws_api::names::label;

use super::{STARTS_PER_REVISION, Start, Starts, WaitReason, starting};
use crate::controllers::leaderworkerset::snapshot::LwsSnapshot;
use crate::controllers::removal::Removal;
use crate::model::state::reclaims;
use crate::model::{Lws, Pod};
use crate::plan::batch::{BATCH_SIZE, NEXT_BATCH_DELAY};
use crate::plan::events::{Action, Event};
use crate::plan::scheduling_gate::{DEFERRED, WAITING, remove_gate};
use crate::plan::{OnError, Plan, Step};
use crate::resources::affinity::colocation_topology;
use crate::status::conditions::has_been_available;

/// A leader's wait is reported from this age on, and checked again at this interval. Shorter waits
/// are routine, and not worth a request.
const NOTICEABLE_WAIT: Duration = Duration::from_secs(5);

/// Appends the writes and events for `starts`.
pub(crate) fn emit(snapshot: &LwsSnapshot, starts: &Starts<'_>, plan: &mut Plan, now: Timestamp) {
    let lws = &*snapshot.lws;
    let starting = starting(starts);
    if starting.len() >= STARTS_PER_REVISION {
        plan.requeue(NEXT_BATCH_DELAY);
    }
    for leader in starting {
        plan.steps
            .push(admit(lws, leader, now).on_error(OnError::Continue));
    }
    let waiting = starts.iter().filter_map(|(leader, start)| match start {
        // The next batch follows within a second. An event would add a request for nearly every
        // group of a large set.
        Start::Now | Start::Wait(WaitReason::BatchLimit) => None,
        Start::Wait(reason) => Some((leader, reason)),
    });
    for (leader, reason) in waiting.take(BATCH_SIZE) {
        plan.requeue(NOTICEABLE_WAIT);
        if wastes_quota(snapshot, leader, reason, now) {
            for step in Removal::QuotaNeeded.steps(lws, &[leader]) {
                plan.steps.push(step.on_error(OnError::Continue));
            }
        } else if let Some(event) = report(lws, leader, reason, now) {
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
    // The first leaders of a set replace nothing.
    if !has_been_available(&lws.status.conditions) && !has_waited(leader, now) {
        return step;
    }
    let note = format!("Leader pod {} admitted for scheduling", leader.key().name);
    let event = Event::normal(lws, "GroupReplacementAdmitted", Action::Update, note);
    step.event_on_success(event.related(leader))
}

/// Returns whether a leader counts against a ResourceQuota that the groups ahead of it need.
///
/// A leader that was restored from a backup can have adopted running workers, which would be
/// deleted with it.
// Test: `leader_is_deleted_for_quota_only_if_it_is_ours_unchanged_and_without_workers`.
fn wastes_quota(snapshot: &LwsSnapshot, leader: &Pod, reason: &WaitReason, now: Timestamp) -> bool {
    let mut stateful_sets = snapshot.stateful_sets.values();
    let is_needed = match reason {
        WaitReason::Order(_) => snapshot.gates.is_quota_needed,
        // A leader of another revision would not be denied, and so return at once.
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
