//! The annotations on a leader pod that record the lifecycle of its group.

use jiff::Timestamp;
use lws_api::names::annotation;

use super::{Annotation, UidBinding};
use crate::Meta;

/// Returns whether all pods of the leader's group have ever been ready at the same time. This is
/// recorded only for sets with `failurePolicy` deadlines, `avoidNodes` or a `disruptionPolicy`.
pub fn was_ready(leader: &Meta) -> bool {
    UidBinding::new(&leader.uid).matches(leader.annotation(annotation::GROUP_WAS_READY))
}

/// Encodes the annotation which records that this leader's group has been ready.
pub fn encode_was_ready(leader: &Meta) -> Annotation {
    let binding = UidBinding::new(&leader.uid);
    (annotation::GROUP_WAS_READY, binding.encode())
}

/// Returns whether the leader's group will be recreated when its restart backoff ends. Any
/// non-empty annotation counts: its time is not needed, because the backoff is measured from the
/// leader's creation.
pub fn is_recreate_pending(leader: &Meta) -> bool {
    !leader
        .annotation(annotation::GROUP_RECREATE_PENDING)
        .is_empty()
}

/// Returns the time at which the controller decided to recreate the group after a backoff, or
/// `None` if the annotation has no valid time.
pub fn recreate_pending_since(leader: &Meta) -> Option<Timestamp> {
    let text = leader.annotation(annotation::GROUP_RECREATE_PENDING);
    text.parse().ok()
}

/// Encodes the annotation which says that the group will be recreated after a backoff. Its value is
/// `now` in RFC 3339, with whole seconds.
pub fn encode_recreate_pending(now: Timestamp) -> Annotation {
    (annotation::GROUP_RECREATE_PENDING, format!("{now:.0}"))
}

/// Returns whether the `group-failure` annotation records a failure of this leader's group.
/// `plan::RecordedFailure` reads the details.
pub fn has_failure(leader: &Meta) -> bool {
    let text = leader.annotations.get(annotation::GROUP_FAILURE);
    let record = text.and_then(|text| serde_json::from_str::<serde_json::Value>(text).ok());
    let owner = record.as_ref().and_then(|it| it.get("leader")?.as_str());
    owner.is_some_and(|owner| UidBinding::new(&leader.uid).matches(owner))
}

/// Returns whether the leader's group is *exhausted*: it may not restart again, because of
/// `maxGroupRestarts` or a `FailGroup` rule.
pub fn is_exhausted(leader: &Meta) -> bool {
    raw_exhausted(leader) == Some("true")
}

/// Returns the unparsed value of the annotation which says that a group may not restart again.
pub fn raw_exhausted(pod: &Meta) -> Option<&str> {
    pod.annotations.get(annotation::RESTART_BUDGET_EXHAUSTED)
}

/// Encodes the annotation which says that a group may not restart again.
pub fn encode_exhausted() -> Annotation {
    (annotation::RESTART_BUDGET_EXHAUSTED, "true".to_owned())
}

/// Returns whether the user has set the `recover` annotation, which asks lws to recreate a group
/// that has used up its restarts.
pub fn is_recovery_requested(leader: &Meta) -> bool {
    leader.annotation(annotation::RECOVER) == "true"
}

/// Returns whether the user has *frozen* the leader's group, to inspect it. The annotation has no
/// effect on a group that is already exhausted.
pub fn is_frozen(leader: &Meta) -> bool {
    leader.annotation(annotation::FREEZE) == "true" && !is_exhausted(leader)
}

/// Returns the time since which an eviction has been waiting for a replacement of the leader's
/// group, from the `eviction-requested` annotation.
pub fn eviction_requested_at(leader: &Meta) -> Option<Timestamp> {
    let text = leader.annotations.get(annotation::EVICTION_REQUESTED)?;
    text.trim_end_matches(BY_DRAIN).parse().ok()
}

/// The suffix of the `eviction-requested` annotation if a node of the group was cordoned at the
/// time of the eviction.
const BY_DRAIN: &str = ",drain";

/// Returns whether the eviction in the leader's `eviction-requested` annotation was part of a node
/// drain.
pub fn is_requested_by_drain(leader: &Meta) -> bool {
    let text = leader.annotation(annotation::EVICTION_REQUESTED);
    text.ends_with(BY_DRAIN)
}

/// Encodes the `eviction-requested` annotation. The time is in RFC 3339, with milliseconds so that
/// concurrent evictions can be ordered.
pub fn encode_eviction_request(now: Timestamp, is_drain: bool) -> Annotation {
    let suffix = if is_drain { BY_DRAIN } else { "" };
    (annotation::EVICTION_REQUESTED, format!("{now:.3}{suffix}"))
}
