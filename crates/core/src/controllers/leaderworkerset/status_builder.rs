//! Builds the replica counts and conditions of a LeaderWorkerSet's status.
//!
//! Each identity summarizes its groups in a [`State`] (Ordinal here, Hash in `hash::status`), which
//! is then merged into the stored status.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use lws_api::leaderworkerset::LeaderWorkerSetStatus;
use lws_api::names::label;

use super::groups::Group;
use super::rollout::Budget;
use crate::model::Lws;
use crate::plan::conditions::{Cause, put, set_or_remove};
use crate::plan::events::{Action, Notice};

pub(super) const EXHAUSTED: &str = "ReplicaRestartBudgetExceeded";
const UNSCHEDULABLE: &str = "GroupUnschedulable";
const RECOVERY_STOPPED: &str = "Automatic recovery is stopped for one or more replicas";

/// Numbers of Ordinal groups. A *desired* group has an index below `spec.replicas`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
struct Sums {
    /// Groups that have exhausted their restart budget.
    exhausted: u32,
    /// Desired groups that are exhausted.
    exhausted_wanted: u32,
    /// Ready groups, surge included.
    ready: u32,
    /// Updated groups, surge included.
    updated: u32,
    /// Desired groups that are ready and not exhausted.
    serving: u32,
    /// Desired groups at or above the user's partition.
    to_update: u32,
    /// The groups in `to_update` that are updated.
    to_update_updated: u32,
    /// The groups in `to_update` that are updated and ready.
    to_update_done: u32,
}

impl Sums {
    fn of(groups: &[Group], budget: Budget) -> Self {
        groups
            .iter()
            .fold(Self::default(), |sums, group| sums.with(group, budget))
    }

    fn with(mut self, group: &Group, budget: Budget) -> Self {
        let is_wanted = group.index < budget.desired_replicas;
        self.exhausted += u32::from(group.is_exhausted);
        self.exhausted_wanted += u32::from(group.is_exhausted && is_wanted);
        if !group.is_complete {
            return self;
        }
        let rolls = is_wanted && group.index >= budget.user_partition;
        self.ready += u32::from(group.is_ready);
        self.updated += u32::from(group.is_updated);
        self.serving += u32::from(is_wanted && group.is_ready && !group.is_exhausted);
        self.to_update += u32::from(rolls);
        self.to_update_updated += u32::from(rolls && group.is_updated);
        self.to_update_done += u32::from(rolls && group.is_updated && group.is_ready);
        self
    }

    fn is_rolling(self) -> bool {
        self.to_update_updated < self.to_update
    }

    /// Returns whether all desired groups are ready, and those from the partition on are updated.
    fn is_all_ready(self, budget: Budget) -> bool {
        self.serving == budget.desired_replicas && self.to_update_done == self.to_update
    }

    /// Returns whether a group can still become updated or ready without user action.
    fn is_progressing(self, budget: Budget) -> bool {
        self.is_rolling()
            || self.serving.saturating_add(self.exhausted_wanted) < budget.desired_replicas
    }

    /// Returns whether no desired group needs an old revision any more.
    fn is_update_done(self, budget: Budget) -> bool {
        budget.user_partition == 0 && self.to_update_done == budget.desired_replicas
    }
}

/// A condition without its transition time and generation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Wanted {
    kind: &'static str,
    is_true: bool,
    pub reason: &'static str,
    message: &'static str,
}

const fn holds(kind: &'static str, reason: &'static str, message: &'static str) -> Wanted {
    Wanted {
        kind,
        is_true: true,
        reason,
        message,
    }
}

const fn fails(kind: &'static str, reason: &'static str, message: &'static str) -> Wanted {
    Wanted {
        kind,
        is_true: false,
        reason,
        message,
    }
}

pub(super) const AVAILABLE: Wanted = holds("Available", "AllGroupsReady", "All replicas are ready");
pub(super) const PROGRESSING: Wanted = holds(
    "Progressing",
    "GroupsProgressing",
    "Replicas are progressing",
);
pub(super) const UPDATING: Wanted = holds(
    "UpdateInProgress",
    "GroupsUpdating",
    "Rolling Upgrade is in progress",
);
pub(super) const DEGRADED: Wanted = holds("Degraded", EXHAUSTED, RECOVERY_STOPPED);
pub(super) const NOT_DEGRADED: Wanted = fails(
    "Degraded",
    "AsExpected",
    "No replica has exhausted its restart budget",
);
pub(super) const NOT_AVAILABLE: Wanted =
    fails("Available", EXHAUSTED, "Not all replicas are ready");
pub(super) const NOT_PROGRESSING: Wanted = fails("Progressing", EXHAUSTED, RECOVERY_STOPPED);
pub(super) const NOT_UPDATING: Wanted = fails(
    "UpdateInProgress",
    EXHAUSTED,
    "No rolling update is in progress",
);

/// Returns the conditions to set, in order, with `Degraded` last.
fn wanted(sums: Sums, budget: Budget) -> Vec<Wanted> {
    let mut list = if sums.is_rolling() {
        vec![UPDATING, PROGRESSING]
    } else if sums.is_all_ready(budget) {
        vec![AVAILABLE]
    } else if sums.exhausted > 0 {
        let progressing = if sums.is_progressing(budget) {
            PROGRESSING
        } else {
            NOT_PROGRESSING
        };
        vec![NOT_AVAILABLE, progressing, NOT_UPDATING]
    } else {
        vec![PROGRESSING]
    };
    list.push(if sums.exhausted > 0 {
        DEGRADED
    } else {
        NOT_DEGRADED
    });
    list
}

/// Sets a condition and returns whether it changed.
fn set(conditions: &mut Vec<Condition>, wanted: Wanted, generation: i64, now: Timestamp) -> bool {
    let new = Condition {
        type_: wanted.kind.to_owned(),
        status: if wanted.is_true { "True" } else { "False" }.to_owned(),
        reason: wanted.reason.to_owned(),
        message: wanted.message.to_owned(),
        observed_generation: Some(generation),
        last_transition_time: Time(now),
    };
    put(conditions, new)
}

/// Reports unschedulable groups in `Progressing`. Returns a warning if their number changed.
fn set_unschedulable(
    conditions: &mut Vec<Condition>,
    lws: &Lws,
    count: usize,
    now: Timestamp,
) -> Option<Notice> {
    let message = format!("The leader pods of {count} group(s) cannot be scheduled");
    let is_new = conditions.iter().all(|stored| stored.message != message);
    let cause = Cause::new(UNSCHEDULABLE, &message);
    set_or_remove(
        conditions,
        PROGRESSING.kind,
        Some(cause),
        lws.meta.generation,
        now,
    );
    is_new.then(|| Notice::warning(lws, UNSCHEDULABLE, Action::Update, message))
}

/// Turns the stored conditions that no longer apply false. They keep their ordinary reason.
fn clear_others(conditions: &mut [Condition], current: &[Wanted], now: Timestamp) {
    for condition in conditions {
        let message = match condition.type_.as_str() {
            kind if current.iter().any(|current| current.kind == kind) => continue,
            "Available" => "The desired replicas are not all available and up to date",
            "Progressing" => "No replicas are progressing",
            "UpdateInProgress" => NOT_UPDATING.message,
            _ => continue,
        };
        message.clone_into(&mut condition.message);
        if condition.reason == UNSCHEDULABLE {
            PROGRESSING.reason.clone_into(&mut condition.reason);
        }
        if condition.status != "False" {
            "False".clone_into(&mut condition.status);
            condition.last_transition_time = Time(now);
        }
    }
}

/// A summary of the groups that does not depend on their identity.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct State {
    /// Groups that exist.
    pub replicas: i32,
    /// Groups that are ready.
    pub ready: i32,
    /// Groups of the current revision.
    pub updated: i32,
    /// `spec.replicas`.
    pub desired: u32,
    /// A group has exhausted its restart budget.
    pub is_degraded: bool,
    /// Conditions to set, in order; `Degraded` is the last one.
    pub conditions: Vec<Wanted>,
    /// The rollout is complete, so old revisions can be deleted.
    pub is_update_done: bool,
    /// Leaders that the scheduler cannot place, surge groups included.
    pub unschedulable: usize,
    /// The reason that a child cannot be created or updated.
    pub failure: Option<Cause>,
    /// The reason that the desired state cannot be reached without user action.
    pub stalled: Option<Cause>,
}

/// Summarizes Ordinal groups. `replicas` is `status.replicas` of the leader StatefulSet.
pub(super) fn of_groups(groups: &[Group], budget: Budget, replicas: i32) -> State {
    let sums = Sums::of(groups, budget);
    State {
        replicas,
        ready: api_number(sums.ready),
        updated: api_number(sums.updated),
        desired: budget.desired_replicas,
        is_degraded: sums.exhausted > 0,
        conditions: wanted(sums, budget),
        is_update_done: sums.is_update_done(budget),
        unschedulable: 0,
        failure: None,
        stalled: None,
    }
}

/// The desired status and the events to emit once it is written.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Decided {
    pub status: LeaderWorkerSetStatus,
    /// Reason and message of the event about changed conditions.
    pub event: Option<(&'static str, String)>,
    /// The event about a changed number of unschedulable groups.
    pub warning: Option<Notice>,
}

/// Merges `state` into the stored status. `observedGeneration` advances only if `is_observed`, so
/// that clients do not mistake a spec that failed to apply for one that is in effect.
pub(super) fn decide(lws: &Lws, state: &State, is_clean: bool, now: Timestamp) -> Decided {
    let generation = lws.meta.generation;
    let mut conditions = lws.status.conditions.clone();
    let mut changed = false;
    let mut warning = None;
    for condition in &state.conditions {
        if *condition == PROGRESSING && state.unschedulable > 0 {
            warning = set_unschedulable(&mut conditions, lws, state.unschedulable, now);
        } else {
            changed |= set(&mut conditions, *condition, generation, now);
        }
    }
    clear_others(&mut conditions, &state.conditions, now);
    for condition in &mut conditions {
        condition.observed_generation = Some(generation);
    }
    let told = if state.is_degraded {
        state.conditions.last()
    } else {
        state.conditions.first()
    };
    let suffix = format!(
        ", with {} groups ready of total {} groups",
        state.ready, state.desired
    );
    let event = told
        .filter(|_| changed)
        .map(|condition| (condition.reason, format!("{}{suffix}", condition.message)));
    let status = LeaderWorkerSetStatus {
        conditions,
        ready_replicas: state.ready,
        updated_replicas: state.updated,
        replicas: state.replicas,
        hpa_pod_selector: selector(lws),
        observed_generation: if is_clean {
            generation
        } else {
            lws.status.observed_generation
        },
    };
    Decided {
        status,
        event,
        warning,
    }
}

/// Returns the leader selector. A stored one is kept, because autoscalers rely on it.
fn selector(lws: &Lws) -> String {
    let stored = &lws.status.hpa_pod_selector;
    if stored.is_empty() {
        format!(
            "{}={},{}=0",
            label::NAME,
            lws.key().name,
            label::WORKER_INDEX
        )
    } else {
        stored.clone()
    }
}

fn api_number(number: u32) -> i32 {
    i32::try_from(number).unwrap_or(i32::MAX)
}

#[cfg(test)]
mod tests;
