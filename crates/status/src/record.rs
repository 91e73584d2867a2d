//! Computes `status.record`, from which later reconciles read the state of a set.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use lws_api::record::{RolloutPhase, StatusRecord, WriteFailure};
use lws_model::clock;
use lws_plan::denial::WebhookFailure;

use super::conditions::{CLAIM_MISSING, ConditionDetail, EXHAUSTED, FAILED_CREATE};
use super::progress::DEADLINE_EXCEEDED;
use super::template_check::TEMPLATE_REJECTED;

/// Why a set cannot reach its spec without the user, with the message of `Stalled`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stall {
    /// The rollout has exceeded `progressDeadlineSeconds`.
    DeadlineExceeded(String),
    /// The API server rejects the template.
    Rejected(String),
    /// A group has exceeded `maxGroupRestarts`.
    Exhausted(String),
}

impl Stall {
    /// Returns the stall that `phase` records, if any.
    pub fn of(phase: RolloutPhase, message: String) -> Option<Self> {
        match phase {
            RolloutPhase::DeadlineExceeded => Some(Self::DeadlineExceeded(message)),
            RolloutPhase::Rejected => Some(Self::Rejected(message)),
            RolloutPhase::Exhausted => Some(Self::Exhausted(message)),
            RolloutPhase::Unknown
            | RolloutPhase::Idle
            | RolloutPhase::Waiting
            | RolloutPhase::Updating => None,
        }
    }

    /// Returns the reason and message of the `Stalled` condition.
    pub fn detail(&self) -> ConditionDetail {
        match self {
            Self::DeadlineExceeded(message) => ConditionDetail::new(DEADLINE_EXCEEDED, message),
            Self::Rejected(message) => ConditionDetail::new(TEMPLATE_REJECTED, message),
            Self::Exhausted(message) => ConditionDetail::new(EXHAUSTED, message),
        }
    }
}

/// What one reconcile has observed about a set.
#[derive(Clone, Copy, Debug, Default)]
pub struct Observations<'a> {
    /// Why the set cannot reach its spec, if it cannot.
    pub stalled: Option<&'a Stall>,
    /// Whether the rollout waits until a group has moved for an eviction.
    pub awaits_surge_eviction: bool,
    /// Whether old groups remain to be replaced.
    pub is_updating: bool,
    /// Whether a pause, a `partition` or a canary keeps old groups from being replaced.
    pub is_held: bool,
    /// Whether the set is available.
    pub is_available: bool,
    /// Whether an eviction has a surge group.
    pub has_surge_eviction: bool,
}

impl Observations<'_> {
    /// Returns the record that follows `stored`, with the facts that both kinds of set have.
    pub fn record(self, stored: &StatusRecord, now: Timestamp) -> StatusRecord {
        let phase = match self.stalled {
            Some(Stall::DeadlineExceeded(_)) => RolloutPhase::DeadlineExceeded,
            Some(Stall::Rejected(_)) => RolloutPhase::Rejected,
            Some(Stall::Exhausted(_)) => RolloutPhase::Exhausted,
            None if self.awaits_surge_eviction => RolloutPhase::Waiting,
            None if self.is_updating => RolloutPhase::Updating,
            None => RolloutPhase::Idle,
        };
        let availability_time = if self.is_available == stored.available {
            stored.availability_time.clone()
        } else {
            Some(Time(now))
        };
        StatusRecord {
            phase,
            held: self.is_held,
            update_start_time: since(self.is_updating, stored.update_start_time.as_ref(), now),
            available: self.is_available,
            availability_time,
            surge_eviction: self.has_surge_eviction,
            ..StatusRecord::default()
        }
    }
}

/// Returns the time since which a fact has held, or `None` if it does not hold now. A `stored` time
/// from a wrong clock starts again, because it would delay whatever counts from it.
pub fn since(holds: bool, stored: Option<&Time>, now: Timestamp) -> Option<Time> {
    let stored = stored.filter(|time| !clock::is_implausible(time.0, now));
    holds.then(|| stored.cloned().unwrap_or(Time(now)))
}

/// Returns the last two revisions with some property. `latest` is a revision that has it now.
pub fn last_two(latest: Option<&str>, stored: &[String]) -> Vec<String> {
    let earlier = stored
        .iter()
        .map(String::as_str)
        .filter(|it| Some(*it) != latest);
    latest
        .into_iter()
        .chain(earlier)
        .take(2)
        .map(str::to_owned)
        .collect()
}

/// Classifies the write that a set reports as failed.
pub fn write_failure(failure: &ConditionDetail) -> WriteFailure {
    match failure.reason.as_str() {
        FAILED_CREATE => match WebhookFailure::from_message(&failure.message) {
            Some(WebhookFailure::CallFailed(_)) => WriteFailure::WebhookUnreachable,
            _ => WriteFailure::CreateDenied,
        },
        CLAIM_MISSING => WriteFailure::ClaimMissing,
        _ => WriteFailure::Other,
    }
}
