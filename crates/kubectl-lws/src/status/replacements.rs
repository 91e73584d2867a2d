//! Reads and describes the waiting evictions of a set, and its Ordinal groups that wait to return.

use std::collections::BTreeSet;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta};
use lws_api::leaderworkerset::LeaderWorkerSet;
use lws_model::state::replacements::{self, Cause, State};
use lws_model::{Lws, Meta};
use lws_status::conditions::{SURGE_EVICTION, find_true};
use serde::Serialize;

use crate::objects::is_controlled_by;
use crate::output::age;

/// A group that is leaving or is not available, and the group that serves in its place.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Replacement {
    /// The name of the group's leader.
    pub group: String,
    pub cause: Cause,
    /// The name of the replacement's leader, if the group has a replacement.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replacement: Option<String>,
    /// The state of the replacement before an eviction, and of the returning group afterwards.
    pub state: State,
    /// Seconds until an eviction stops waiting for its replacement, unless there is progress.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seconds_left: Option<i64>,
}

/// Returns the condition `SurgeEviction` of `set`, if it is true.
pub fn condition(set: &LeaderWorkerSet) -> Option<&Condition> {
    find_true(&set.status.as_ref()?.conditions, SURGE_EVICTION)
}

/// Returns the replacements of `set`, whose leader StatefulSet or Deployment is among `workloads`.
/// Omits a canceled drain, whose entry stays until the eviction request expires.
pub fn read<'a>(
    set: &LeaderWorkerSet,
    workloads: impl IntoIterator<Item = &'a ObjectMeta>,
    now: Timestamp,
) -> Vec<Replacement> {
    if condition(set).is_none() {
        return Vec::new();
    }
    let wait = Lws::from(set.clone())
        .replacement_wait()
        .unwrap_or_default();
    let entries = workloads
        .into_iter()
        .filter(|workload| is_controlled_by(workload, &set.metadata))
        .flat_map(|workload| replacements::read(&Meta::filtered(workload)))
        .filter(|entry| entry.state != State::Canceled);
    let mut entries = Vec::from_iter(entries);
    // The index that replaces an evicted surge group is named in the entry of that eviction.
    let evictions = entries.iter().filter(|it| it.cause == Cause::Eviction);
    let named = BTreeSet::from_iter(evictions.filter_map(|it| it.replacement.clone()));
    entries.retain(|it| it.cause == Cause::Eviction || !named.contains(&it.group));
    Vec::from_iter(entries.into_iter().map(|entry| {
        let is_timed = entry.cause == Cause::Eviction && entry.state != State::Available;
        let left = entry.wait_end(wait).duration_since(now);
        Replacement {
            seconds_left: is_timed.then_some(left.as_secs().max(0)),
            group: entry.group,
            cause: entry.cause,
            replacement: entry.replacement,
            state: entry.state,
        }
    }))
}

impl Replacement {
    /// Returns the leader of the group that lws holds back or that lacks capacity, while the other
    /// group serves. A replacement without capacity is a fault, so it does not count.
    pub fn waiting_group(&self) -> Option<&str> {
        match (self.cause, self.state) {
            (Cause::Eviction, State::WaitingForTurn) => self.replacement.as_deref(),
            (
                Cause::Recreation | Cause::Rollout,
                State::WaitingForTurn | State::WaitingForNodes | State::WaitingForQuota,
            ) => Some(&self.group),
            _ => None,
        }
    }

    /// Returns whether an eviction waits for a replacement that lacks nodes or quota.
    pub fn lacks_capacity(&self) -> bool {
        self.cause == Cause::Eviction && self.state.lacks().is_some()
    }

    /// Says in one sentence what the eviction or the returning group waits for.
    pub fn describe(&self) -> String {
        let awaited = match self.state {
            _ if self.cause == Cause::StuckPod => "a stuck pod to be removed",
            State::WaitingForRollout => "the rollout",
            State::WaitingForTurn => "its turn",
            State::Starting | State::Needed => "pods to start",
            State::WaitingForNodes => "nodes",
            State::WaitingForQuota => "quota",
            State::Loading => "the load",
            State::WaitingForDrain => "its node to be drained",
            State::Available | State::Canceled => "nothing",
        };
        let (group, is_eviction) = (&self.group, self.cause == Cause::Eviction);
        let subject = if is_eviction { "eviction" } else { "return" };
        let mut text = match self.state {
            State::Available if is_eviction => format!("The eviction of {group} can proceed"),
            State::Available => format!("{group} has returned"),
            _ => format!("The {subject} of {group} waits for {awaited}"),
        };
        match self.seconds_left {
            Some(0) => text.push_str(", no time left"),
            Some(seconds) => text.push_str(&format!(", {} left", age(seconds))),
            None => {}
        }
        match &self.replacement {
            Some(name) if is_eviction => format!("{text} (replacement: {name})"),
            Some(name) if self.state != State::Needed => {
                format!("{text} ({name} serves in its place)")
            }
            Some(_) | None => text,
        }
    }
}
