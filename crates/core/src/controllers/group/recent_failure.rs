//! The entry of a failure in `status.recentFailures`.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use lws_api::failure::RecentFailure;

use super::context::GroupContext;
use super::detect::{FailureKind, PodFailure};
use super::recorded_failure::RecordedFailure;
use super::respond::Response;
use super::snapshot::GroupSnapshot;
use super::verdict::Verdict;
use crate::model::state::recent_failures::truncate;
use crate::plan::{CauseEvent, PodFailureCause};

/// Returns the status entry for the failure that causes the group to be recreated or stopped, if
/// there is one. A failure that several reconciles report has the same time in each.
pub(super) fn entry(
    snapshot: &GroupSnapshot,
    verdict: &Verdict<'_>,
    now: Timestamp,
) -> Option<RecentFailure> {
    let (lws, leader) = (snapshot.lws.as_ref()?, snapshot.leader.as_ref()?);
    if !snapshot.is_leader_owned(lws) {
        return None;
    }
    let group = GroupContext::new(snapshot, lws, leader);
    if let Some(recorded) = RecordedFailure::read(leader) {
        return Some(describe(&group, &recorded.cause, recorded.time.0));
    }
    // Kubernetes replaces a disrupted leader without any write by this controller.
    if (leader.meta.is_terminating() || leader.is_terminal())
        && let Some(time) = leader.conditions.disrupted_at()
    {
        let cause = PodFailureCause::from_failure(&PodFailure::new(leader, FailureKind::Deleted));
        return Some(describe(&group, &cause, time));
    }
    // The reconcile that started the backoff has reported the failure.
    if leader.is_recreate_pending() {
        return None;
    }
    let cause = match verdict {
        Verdict::Recreate(_, recreation) => recreation.cause(&group)?,
        Verdict::Respond(
            _,
            Response::Recreate { cause, .. }
            | Response::StartBackoff { cause, .. }
            | Response::StopByRule(cause)
            | Response::StopByBudget(cause),
        ) => cause.clone(),
        _ => return None,
    };
    Some(describe(&group, &cause, now))
}

fn describe(
    group: &GroupContext<'_>,
    cause: &PodFailureCause,
    observed: Timestamp,
) -> RecentFailure {
    let text = |text: &str| match truncate(text) {
        "" => None,
        text => Some(text.to_owned()),
    };
    let restart = cause.container.as_ref();
    // A time before the leader's creation or after `observed` comes from a node with a wrong clock.
    let lifetime = group.leader.meta.creation_timestamp.unwrap_or_default()..=observed;
    let time = restart
        .and_then(|restart| restart.finished)
        .filter(|time| cause.event == CauseEvent::Restarted && lifetime.contains(time))
        .unwrap_or(observed);
    RecentFailure {
        group: group.index().to_owned(),
        pod: truncate(&cause.pod).to_owned(),
        container: restart.and_then(|restart| text(&restart.container)),
        node: text(&cause.node),
        reason: text(cause.reason()).unwrap_or_else(|| "Restarted".to_owned()),
        exit_code: restart.and_then(|restart| restart.exit_code),
        message: restart
            .and_then(|restart| text(&restart.message))
            .or_else(|| text(&cause.to_string())),
        // The API stores whole seconds.
        time: Timestamp::from_second(time.as_second()).ok().map(Time),
    }
}
