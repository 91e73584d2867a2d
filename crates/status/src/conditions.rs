//! The conditions that deployment tools read.
//!
//! Helm and Flux use kstatus, which treats a custom resource as complete unless its generation is
//! unobserved or it has a true `Reconciling` or `Stalled` condition. By convention these
//! conditions are present only while they are true.

use std::borrow::Borrow;
use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use lws_plan::events::correlator::truncate;
use lws_plan::events::{Action, Event, Reference};

/// The condition that is true while a pod or another object of a set cannot be created or updated.
pub const REPLICA_FAILURE: &str = "ReplicaFailure";
/// The condition that is true while a ResourceQuota rejects a pod or another object of a set.
pub const QUOTA_EXCEEDED: &str = "QuotaExceeded";
/// The condition that is present while the set runs a surge group (one beyond `spec.replicas`) to
/// replace a group that is being evicted. It is removed once the set is back at `spec.replicas`.
pub const SURGE_EVICTION: &str = "SurgeEviction";
/// The reason of the `ReplicaFailure` condition while a pod's [ResourceClaim is not being
/// created](lws_model::Pod::lacks_claim). Kubernetes does not report why. lws assumes an exceeded
/// quota, because that is the cause that can resolve itself.
pub const CLAIM_MISSING: &str = "ClaimMissing";

/// The desired groups are ready.
pub const AVAILABLE: &str = "Available";
/// Groups are being created, updated or removed.
pub const PROGRESSING: &str = "Progressing";
/// A LeaderWorkerSet has groups that its rollout has yet to replace.
pub const UPDATE_IN_PROGRESS: &str = "UpdateInProgress";
/// The desired state is not reached yet. This condition is removed while [`STALLED`] is present,
/// because kstatus (used by Helm and Flux) reads only the first of the two and could miss
/// `Stalled`.
pub const RECONCILING: &str = "Reconciling";
/// The desired state cannot be reached without user intervention. Tools may fail a release on it,
/// so this is not for errors that a retry can resolve.
pub const STALLED: &str = "Stalled";
/// The reason of [`STALLED`] for a group that [exceeded its restart
/// limit](lws_model::Pod::is_exhausted).
pub const EXHAUSTED: &str = "ReplicaRestartBudgetExceeded";
/// The user has paused the rollouts of the set.
pub const PAUSED: &str = "Paused";
/// The reason of [`PAUSED`].
pub const ROLLOUT_PAUSED: &str = "RolloutPaused";
/// The reason of [`REPLICA_FAILURE`] if an object cannot be created.
pub const FAILED_CREATE: &str = "FailedCreate";
/// Pods are on nodes that are not ready.
pub const NODE_LOST: &str = "NodeLost";
/// A pod is stuck terminating, and the cause is not a lost node.
pub const PODS_STUCK: &str = "PodsStuck";
/// The reason of [`PODS_STUCK`] if the stuck pod's replacement needs the same name, and so cannot
/// be created. This happens only with `groupIdentity: Ordinal`.
pub const REPLACEMENT_BLOCKED: &str = "ReplacementBlocked";
/// A pod cannot start, or groups keep crashing. The reason names the cause, such as `CrashLoop`.
pub const PODS_FAILING: &str = "PodsFailing";
/// The reason of [`RECONCILING`] while a leader is unready only because its workers are.
pub const WORKERS_NOT_READY: &str = "WorkersNotReady";
/// The reason of `Reconciling` while a pod waits for another program's scheduling gate, for its
/// sandbox, or for an init container.
pub const PODS_WAITING: &str = "PodsWaiting";
/// Groups have exceeded `unreadyDeadlineSeconds`, and wait in a queue to be recreated.
pub const RECREATION_DELAYED: &str = "RecreationDelayed";
/// The reason of [`RECONCILING`] while a rollout cannot start yet, because the set is still
/// replacing a group that is being evicted.
pub const WAITING_FOR_SURGE_EVICTION: &str = "WaitingForSurgeEviction";
/// The reason of [`PROGRESSING`] while the scheduler cannot place a pod.
pub const UNSCHEDULABLE: &str = "GroupUnschedulable";

/// The reason and message of a condition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConditionDetail {
    /// The reason, in CamelCase.
    pub reason: String,
    /// The explanation for the user, which is short enough to be the note of an event.
    pub message: String,
}

impl ConditionDetail {
    /// Creates the detail, shortening a message that is too long for an event.
    pub fn new(reason: &str, message: impl Into<String>) -> Self {
        let mut message = message.into();
        truncate(&mut message);
        let reason = reason.to_owned();
        Self { reason, message }
    }

    /// Returns the reason and the message for a paused rollout.
    pub fn paused() -> Self {
        let message = "No further group is updated until the rollout is resumed";
        Self::new(ROLLOUT_PAUSED, message)
    }

    /// Returns the reason and the message for a rollout that waits for a drain.
    pub fn waiting_for_surge_eviction() -> Self {
        let message = "The rollout waits until a group has moved to other nodes for an eviction";
        Self::new(WAITING_FOR_SURGE_EVICTION, message)
    }
}

/// Returns a message suffix that lists the first few unready `leaders`, or an empty string if there
/// are none.
pub fn waiting_for(leaders: &[Arc<str>]) -> String {
    if leaders.is_empty() {
        return String::new();
    }
    format!("; not ready: {}", name_first_few(leaders))
}

/// Lists up to three of `names`, and counts the rest: `a, b, c and 2 more`.
pub fn name_first_few(names: &[impl Borrow<str>]) -> String {
    match names.split_at_checked(3) {
        Some((named, rest @ [_, ..])) => format!("{} and {} more", named.join(", "), rest.len()),
        _ => names.join(", "),
    }
}

/// Returns the condition of type `kind`, whatever its status.
pub fn find<'a>(conditions: &'a [Condition], kind: &str) -> Option<&'a Condition> {
    conditions.iter().find(|condition| condition.type_ == kind)
}

/// Returns the condition of type `kind` if it is true.
pub fn find_true<'a>(conditions: &'a [Condition], kind: &str) -> Option<&'a Condition> {
    find(conditions, kind).filter(|condition| condition.status == "True")
}

/// Returns the condition of type `kind` if it has become true, or its message has changed, between
/// `stored` and `new`. The caller emits an event for it after writing the status.
pub fn find_changed<'a>(
    stored: &[Condition],
    new: &'a [Condition],
    kind: &str,
) -> Option<&'a Condition> {
    let stored_message = find_true(stored, kind).map(|condition| &condition.message);
    find_true(new, kind).filter(|condition| Some(&condition.message) != stored_message)
}

/// Returns the [`AVAILABLE`] condition, or `None` if the set has never been available. Before a set
/// is first available, the condition is `Unknown` or absent.
pub fn availability(conditions: &[Condition]) -> Option<&Condition> {
    find(conditions, AVAILABLE).filter(|condition| condition.status != "Unknown")
}

/// Returns whether a set has ever been available.
pub fn has_been_available(conditions: &[Condition]) -> bool {
    availability(conditions).is_some()
}

/// The advice to the user if a failing old revision keeps the capacity that the new one waits for.
pub const RESTART_TO_REPLACE: &str = "The old revision is failing, and keeps its capacity; \
    if the new template repairs it, run `kubectl lws rollout restart`";

/// Returns an event if the set's rollout has just begun to wait until a group that is being evicted
/// has been replaced. `stored` and `conditions` are the set's conditions before and after the
/// status update.
pub fn surge_eviction_wait_event(
    set: impl Into<Reference>,
    stored: &[Condition],
    conditions: &[Condition],
) -> Option<Event> {
    let wait = |conditions| {
        find(conditions, RECONCILING).filter(|it| it.reason == WAITING_FOR_SURGE_EVICTION)
    };
    if wait(stored).is_some() {
        return None;
    }
    let message = &wait(conditions)?.message;
    Some(Event::normal(
        set,
        WAITING_FOR_SURGE_EVICTION,
        Action::Wait,
        message,
    ))
}

/// Sets the condition of type `kind` to true, or removes it if `detail` is `None`.
pub fn set_or_remove(
    conditions: &mut Vec<Condition>,
    kind: &str,
    detail: Option<ConditionDetail>,
    generation: i64,
    now: Timestamp,
) {
    match detail {
        Some(detail) => {
            announce(conditions, kind, true, &detail, generation, now);
        }
        None => conditions.retain(|condition| condition.type_ != kind),
    }
}

/// Sets the condition of type `kind`. Returns whether its status, reason or message has changed, so
/// that the caller emits an event only once. A change of the generation alone does not count.
pub fn announce(
    conditions: &mut Vec<Condition>,
    kind: &str,
    is_true: bool,
    detail: &ConditionDetail,
    generation: i64,
    now: Timestamp,
) -> bool {
    let status = if is_true { "True" } else { "False" };
    let is_known = conditions.iter().any(|old| {
        old.type_ == kind
            && old.status == status
            && old.reason == detail.reason
            && old.message == detail.message
    });
    put(conditions, kind, status, detail.clone(), generation, now);
    !is_known
}

/// Adds or replaces a condition like `meta.SetStatusCondition`, and returns whether that changed
/// anything. The transition time changes only with the status.
pub fn put(
    conditions: &mut Vec<Condition>,
    kind: &str,
    status: &str,
    detail: ConditionDetail,
    generation: i64,
    now: Timestamp,
) -> bool {
    let mut new = Condition {
        type_: kind.to_owned(),
        status: status.to_owned(),
        reason: detail.reason,
        message: detail.message,
        observed_generation: Some(generation),
        last_transition_time: Time(now),
    };
    let Some(old) = conditions.iter_mut().find(|old| old.type_ == kind) else {
        conditions.push(new);
        return true;
    };
    if old.status == new.status {
        new.last_transition_time = old.last_transition_time.clone();
    }
    let changed = *old != new;
    *old = new;
    changed
}
