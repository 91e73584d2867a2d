//! Reports the pods that cannot start or keep crashing, and each failure of a group.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use lws_api::failure::RecentFailure;
use lws_api::leaderworkerset::LeaderWorkerSetStatus;

use super::health::is_group_ready;
use crate::controllers::leaderworkerset::snapshot::LwsSnapshot;
use crate::model::{EVICTED, Lws, Pod};
use crate::plan::events::{Action, Event, GROUP_FAILED};
use crate::status::conditions::{
    CONTAINER_ERROR, CRASH_LOOP, ConditionDetail, IMAGE_PULL_ERROR, PODS_FAILING, announce,
    availability, find, set_or_remove,
};

/// Sets or removes the `PodsFailing` condition. Returns an event if it is new or changed.
pub(super) fn report(
    snapshot: &LwsSnapshot,
    revision_key: &str,
    status: &mut LeaderWorkerSetStatus,
    now: Timestamp,
) -> Option<Event> {
    let (lws, conditions) = (&*snapshot.lws, &mut status.conditions);
    let detail = match &snapshot.blocked_pod {
        Some(pod) => blocked(pod, find(conditions, PODS_FAILING)),
        None => crash_loop(snapshot, revision_key, &status.recent_failures, conditions),
    };
    let generation = lws.meta.generation;
    let Some(detail) = detail else {
        set_or_remove(conditions, PODS_FAILING, None, generation, now);
        return None;
    };
    if !announce(conditions, PODS_FAILING, true, &detail, generation, now) {
        return None;
    }
    Some(Event::warning(
        lws,
        PODS_FAILING,
        Action::Wait,
        detail.message,
    ))
}

/// Describes the container that the kubelet of `pod` fails to start.
///
/// A kubelet changes its reason with each attempt, for example between `ErrImagePull` and
/// `ImagePullBackOff`. The `stored` message stays while the container has the same kind of problem.
fn blocked(pod: &Pod, stored: Option<&Condition>) -> Option<ConditionDetail> {
    let container = pod.blocked_container.as_ref()?;
    let reason = if container.is_crashing() {
        CRASH_LOOP
    } else if container.lacks_image() {
        IMAGE_PULL_ERROR
    } else {
        CONTAINER_ERROR
    };
    let subject = format!("Container {} of pod {} is", container.name, pod.key().name);
    if let Some(stored) = stored
        && stored.reason == reason
        && stored.message.starts_with(&subject)
    {
        return Some(ConditionDetail::new(reason, &stored.message));
    }
    let mut message = format!("{subject} waiting ({})", container.reason);
    if !container.message.is_empty() {
        message = format!("{message}: {}", container.message);
    }
    Some(ConditionDetail::new(reason, message))
}

/// Describes a *crash loop*: containers of the current revision have crashed several times since
/// the set was last available, and no group that was created after the last crash is ready.
///
/// A group is recreated after its first crash, so its pods never show `CrashLoopBackOff`.
fn crash_loop(
    snapshot: &LwsSnapshot,
    revision_key: &str,
    failures: &[RecentFailure],
    conditions: &[Condition],
) -> Option<ConditionDetail> {
    let unavailable_since = match availability(conditions) {
        Some(available) if available.status == "True" => return None,
        Some(available) => Some(&available.last_transition_time),
        None => None,
    };
    let mut crashes = failures.iter().filter(|failure| {
        failure.container.is_some()
            && failure.revision == revision_key
            && failure.time.as_ref() > unavailable_since
    });
    let (last, _earlier) = (crashes.next()?, crashes.next()?);
    let crashed_at = last.time.as_ref().map(|time| time.0);
    let has_recovered = snapshot.leaders.iter().any(|leader| {
        leader.meta.creation_timestamp >= crashed_at && is_group_ready(snapshot, leader)
    });
    if has_recovered {
        return None;
    }
    let message = format!("Groups keep crashing. {}", describe(last));
    Some(ConditionDetail::new(CRASH_LOOP, message))
}

/// Returns a warning for each of `failures` that the stored status does not have yet.
pub(super) fn new_failure_events(lws: &Lws, failures: &[RecentFailure]) -> Vec<Event> {
    let mut events = Vec::new();
    for failure in failures.iter().rev() {
        // An eviction is someone's decision, and no fault.
        if lws.status.recent_failures.contains(failure) || failure.reason == EVICTED {
            continue;
        }
        let note = describe(failure);
        events.extend(Event::warnings_with_parent(lws, GROUP_FAILED, &note));
    }
    events
}

/// Formats a failure, as in `Pod llm-0-1 on node a failed (OOMKilled, container c, exit code 137)`.
fn describe(failure: &RecentFailure) -> String {
    let mut text = format!("Pod {}", failure.pod);
    if let Some(node) = &failure.node {
        text.push_str(&format!(" on node {node}"));
    }
    let mut details = vec![failure.reason.clone()];
    details.extend(failure.container.iter().map(|it| format!("container {it}")));
    details.extend(failure.exit_code.map(|code| format!("exit code {code}")));
    text.push_str(&format!(" failed ({})", details.join(", ")));
    if let Some(message) = &failure.message {
        text.push_str(&format!(": {message}"));
    }
    text
}
