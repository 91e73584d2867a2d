//! The marks on a leader pod that record the stages of its group's life.

use jiff::Timestamp;
use lws_api::names::annotation;

use super::{Annotation, UidBinding};
use crate::model::Meta;

/// Returns whether all pods of the leader's group have been ready at the same time. It is recorded
/// only under a `failurePolicy` with deadlines, `avoidNodes` or a `disruptionPolicy`.
pub fn was_ready(leader: &Meta) -> bool {
    UidBinding::new(&leader.uid).matches(leader.annotation(annotation::GROUP_WAS_READY))
}

/// Encodes [`was_ready`] for this leader.
pub fn encode_was_ready(leader: &Meta) -> Annotation {
    let binding = UidBinding::new(&leader.uid);
    (annotation::GROUP_WAS_READY, binding.encode())
}

/// Returns whether the leader's group is recreated once its restart backoff ends. Any value counts,
/// because the backoff runs from the creation of the leader.
pub fn is_recreate_pending(leader: &Meta) -> bool {
    !leader
        .annotation(annotation::GROUP_RECREATE_PENDING)
        .is_empty()
}

/// Returns the time at which [`is_recreate_pending`] was stored, if that is valid.
pub fn recreate_pending_since(leader: &Meta) -> Option<Timestamp> {
    let text = leader.annotation(annotation::GROUP_RECREATE_PENDING);
    text.parse().ok()
}

/// Encodes [`is_recreate_pending`] as the time of the decision, in RFC 3339 with whole seconds.
pub fn encode_recreate_pending(now: Timestamp) -> Annotation {
    (annotation::GROUP_RECREATE_PENDING, format!("{now:.0}"))
}

/// Returns whether a failure is recorded for this leader. `plan::RecordedFailure` reads the
/// details.
pub fn has_failure(leader: &Meta) -> bool {
    let text = leader.annotations.get(annotation::GROUP_FAILURE);
    let record = text.and_then(|text| serde_json::from_str::<serde_json::Value>(text).ok());
    let owner = record.as_ref().and_then(|it| it.get("leader")?.as_str());
    owner.is_some_and(|owner| UidBinding::new(&leader.uid).matches(owner))
}

/// Returns whether `maxGroupRestarts` or a `FailGroup` rule has exhausted the leader's group.
pub fn is_exhausted(leader: &Meta) -> bool {
    raw_exhausted(leader) == Some("true")
}

/// Returns the text of [`is_exhausted`], whatever its value.
pub fn raw_exhausted(pod: &Meta) -> Option<&str> {
    pod.annotations.get(annotation::RESTART_BUDGET_EXHAUSTED)
}

/// Encodes [`is_exhausted`].
pub fn encode_exhausted() -> Annotation {
    (annotation::RESTART_BUDGET_EXHAUSTED, "true".to_owned())
}

/// Returns whether the user has asked to recreate the leader's exhausted group.
pub fn is_recovery_requested(leader: &Meta) -> bool {
    leader.annotation(annotation::RECOVER) == "true"
}

/// Encodes [`is_recovery_requested`].
pub fn encode_recovery_request() -> Annotation {
    (annotation::RECOVER, "true".to_owned())
}

/// Returns the time since which an eviction waits for a replacement of the leader's group.
pub fn eviction_requested_at(leader: &Meta) -> Option<Timestamp> {
    let text = leader.annotations.get(annotation::EVICTION_REQUESTED)?;
    text.trim_end_matches(BY_DRAIN).parse().ok()
}

/// Follows the time of an eviction that found a node of the group cordoned.
const BY_DRAIN: &str = ",drain";

/// Returns whether the eviction of [`eviction_requested_at`] was part of a drain.
pub fn is_requested_by_drain(leader: &Meta) -> bool {
    let text = leader.annotation(annotation::EVICTION_REQUESTED);
    text.ends_with(BY_DRAIN)
}

/// Encodes [`eviction_requested_at`] in RFC 3339. The milliseconds order concurrent evictions.
pub fn encode_eviction_request(now: Timestamp, is_drain: bool) -> Annotation {
    let suffix = if is_drain { BY_DRAIN } else { "" };
    (annotation::EVICTION_REQUESTED, format!("{now:.3}{suffix}"))
}
