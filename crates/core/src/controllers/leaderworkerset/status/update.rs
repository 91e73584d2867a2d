//! Builds the replica counts and conditions of a LeaderWorkerSet's status.
//!
//! The groups are summarized in a [`StatusSummary`], here for `groupIdentity: Ordinal` and in
//! `hash::status` for `Hash`. The summary is then merged into the stored status. An *exhausted*
//! group is stopped because it exceeded `maxGroupRestarts`.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use lws_api::dry_run::DryRunFailure;
use lws_api::leaderworkerset::LeaderWorkerSetStatus;
use lws_api::names::label;
use lws_api::progress::RolloutProgress;

use super::groups::OrdinalGroup;
use super::rollout::RolloutLimits;
use crate::model::Lws;
use crate::plan::events::{Action, Event};
use crate::resources::int32;
use crate::status::conditions::{ConditionDetail, put, set_or_remove};
use crate::status::progress::{DEADLINE_EXCEEDED, exceeded, set_not_progressing};

pub(super) const EXHAUSTED: &str = "ReplicaRestartBudgetExceeded";
const UNSCHEDULABLE: &str = "GroupUnschedulable";
const RECOVERY_STOPPED: &str = "Automatic recovery is stopped for one or more replicas";

/// Numbers of Ordinal groups. A *desired* group has an index below `spec.replicas`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
struct GroupCounts {
    /// Exhausted groups, surge included.
    exhausted: u32,
    /// Desired groups that are exhausted.
    exhausted_desired: u32,
    /// Ready groups, surge included.
    ready: u32,
    /// Available groups, surge included.
    available: u32,
    /// Updated groups, surge included.
    updated: u32,
    /// Desired groups that are available and not exhausted.
    serving: u32,
    /// Desired groups at or above the user's partition.
    to_update: u32,
    /// The groups in `to_update` that are updated.
    to_update_updated: u32,
    /// The groups in `to_update` that are updated and available.
    to_update_done: u32,
}

impl GroupCounts {
    fn new(groups: &[OrdinalGroup], limits: RolloutLimits) -> Self {
        groups
            .iter()
            .fold(Self::default(), |counts, group| counts.with(group, limits))
    }

    fn with(mut self, group: &OrdinalGroup, limits: RolloutLimits) -> Self {
        let is_desired = group.index < limits.desired_replicas;
        self.exhausted += u32::from(group.is_exhausted);
        self.exhausted_desired += u32::from(group.is_exhausted && is_desired);
        if !group.is_complete {
            return self;
        }
        let is_in_rollout = is_desired && group.index >= limits.user_partition;
        self.ready += u32::from(group.is_ready);
        self.available += u32::from(group.is_available);
        self.updated += u32::from(group.is_updated);
        self.serving += u32::from(is_desired && group.is_available && !group.is_exhausted);
        self.to_update += u32::from(is_in_rollout);
        self.to_update_updated += u32::from(is_in_rollout && group.is_updated);
        self.to_update_done += u32::from(is_in_rollout && group.is_updated && group.is_available);
        self
    }

    fn is_rolling(self) -> bool {
        self.to_update_updated < self.to_update
    }

    /// Returns whether all desired groups are ready, and those from the partition on are updated.
    fn is_all_ready(self, limits: RolloutLimits) -> bool {
        self.serving == limits.desired_replicas && self.to_update_done == self.to_update
    }

    /// Returns whether a group can still become updated or ready without user action.
    fn is_progressing(self, limits: RolloutLimits) -> bool {
        self.is_rolling()
            || self.serving.saturating_add(self.exhausted_desired) < limits.desired_replicas
    }

    /// Returns whether no desired group needs an old revision any more.
    fn is_update_done(self, limits: RolloutLimits) -> bool {
        limits.user_partition == 0 && self.to_update_done == limits.desired_replicas
    }
}

/// A condition without its transition time and generation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct DesiredCondition {
    kind: &'static str,
    is_true: bool,
    pub reason: &'static str,
    message: &'static str,
}

pub(super) const AVAILABLE: DesiredCondition = DesiredCondition {
    kind: "Available",
    is_true: true,
    reason: "AllGroupsReady",
    message: "All replicas are ready",
};
pub(super) const PROGRESSING: DesiredCondition = DesiredCondition {
    kind: "Progressing",
    is_true: true,
    reason: "GroupsProgressing",
    message: "Replicas are progressing",
};
pub(super) const UPDATING: DesiredCondition = DesiredCondition {
    kind: "UpdateInProgress",
    is_true: true,
    reason: "GroupsUpdating",
    message: "Rolling Upgrade is in progress",
};
pub(super) const DEGRADED: DesiredCondition = DesiredCondition {
    kind: "Degraded",
    is_true: true,
    reason: EXHAUSTED,
    message: RECOVERY_STOPPED,
};
pub(super) const NOT_DEGRADED: DesiredCondition = DesiredCondition {
    kind: "Degraded",
    is_true: false,
    reason: "AsExpected",
    message: "No replica has exhausted its restart budget",
};
pub(super) const NOT_AVAILABLE: DesiredCondition = DesiredCondition {
    kind: "Available",
    is_true: false,
    reason: EXHAUSTED,
    message: "Not all replicas are ready",
};
pub(super) const NOT_PROGRESSING: DesiredCondition = DesiredCondition {
    kind: "Progressing",
    is_true: false,
    reason: EXHAUSTED,
    message: RECOVERY_STOPPED,
};
pub(super) const NOT_UPDATING: DesiredCondition = DesiredCondition {
    kind: "UpdateInProgress",
    is_true: false,
    reason: EXHAUSTED,
    message: "No rolling update is in progress",
};

/// Returns the conditions to set, in order, with `Degraded` last.
fn desired_conditions(counts: GroupCounts, limits: RolloutLimits) -> Vec<DesiredCondition> {
    let mut list = if counts.is_rolling() {
        vec![UPDATING, PROGRESSING]
    } else if counts.is_all_ready(limits) {
        vec![AVAILABLE]
    } else if counts.exhausted > 0 {
        let progressing = if counts.is_progressing(limits) {
            PROGRESSING
        } else {
            NOT_PROGRESSING
        };
        vec![NOT_AVAILABLE, progressing, NOT_UPDATING]
    } else {
        vec![PROGRESSING]
    };
    list.push(if counts.exhausted > 0 {
        DEGRADED
    } else {
        NOT_DEGRADED
    });
    list
}

/// Sets a condition and returns whether it changed.
fn set_condition(
    conditions: &mut Vec<Condition>,
    desired: DesiredCondition,
    generation: i64,
    now: Timestamp,
) -> bool {
    let new = Condition {
        type_: desired.kind.to_owned(),
        status: if desired.is_true { "True" } else { "False" }.to_owned(),
        reason: desired.reason.to_owned(),
        message: desired.message.to_owned(),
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
) -> Option<Event> {
    let message = format!("The leader pods of {count} group(s) cannot be scheduled");
    let is_new = conditions.iter().all(|stored| stored.message != message);
    let cause = ConditionDetail::new(UNSCHEDULABLE, &message);
    set_or_remove(
        conditions,
        PROGRESSING.kind,
        Some(cause),
        lws.meta.generation,
        now,
    );
    is_new.then(|| Event::warning(lws, UNSCHEDULABLE, Action::Update, message))
}

/// Sets the stored conditions that no longer apply to false. They keep their reason, unless it
/// names a problem that is now over.
fn clear_others(conditions: &mut [Condition], current: &[DesiredCondition], now: Timestamp) {
    for condition in conditions {
        let message = match condition.type_.as_str() {
            kind if current.iter().any(|current| current.kind == kind) => continue,
            "Available" => "The desired replicas are not all available and up to date",
            "Progressing" => "No replicas are progressing",
            "UpdateInProgress" => NOT_UPDATING.message,
            _ => continue,
        };
        message.clone_into(&mut condition.message);
        if [UNSCHEDULABLE, DEADLINE_EXCEEDED].contains(&condition.reason.as_str()) {
            PROGRESSING.reason.clone_into(&mut condition.reason);
        }
        if condition.status != "False" {
            "False".clone_into(&mut condition.status);
            condition.last_transition_time = Time(now);
        }
    }
}

/// A summary of the groups that does not depend on `groupIdentity`.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct StatusSummary {
    /// Groups that exist.
    pub replicas: i32,
    /// Groups that are ready.
    pub ready: i32,
    /// Groups that have been ready for `minReadySeconds`.
    pub available: i32,
    /// Groups of the current revision.
    pub updated: i32,
    /// `spec.replicas`.
    pub desired: u32,
    /// A group has exhausted its restart budget.
    pub is_degraded: bool,
    /// Conditions to set, in order; `Degraded` is the last one.
    pub conditions: Vec<DesiredCondition>,
    /// The rollout is complete, so old revisions can be deleted.
    pub is_update_done: bool,
    /// Leaders that the scheduler cannot place, surge groups included.
    pub unschedulable: usize,
    /// The reason that a child cannot be created or updated.
    pub failure: Option<ConditionDetail>,
    /// A ResourceQuota rejects a pod or another child.
    pub exceeds_quota: bool,
    /// The next `status.dryRunFailure`.
    pub dry_run_failure: Option<DryRunFailure>,
    /// The reason that the desired state cannot be reached without user action.
    pub stalled: Option<ConditionDetail>,
    /// The next `status.rolloutProgress`.
    pub progress: Option<RolloutProgress>,
}

impl StatusSummary {
    /// Returns the cause to report if the rollout has exceeded its progress deadline.
    pub fn missed_deadline(&self, lws: &Lws, now: Timestamp) -> Option<ConditionDetail> {
        exceeded(
            self.progress.as_ref(),
            lws.spec.progress_deadline_seconds,
            now,
        )
    }
}

/// Summarizes Ordinal groups. `replicas` is `status.replicas` of the leader StatefulSet.
pub(super) fn summarize_groups(
    groups: &[OrdinalGroup],
    limits: RolloutLimits,
    replicas: i32,
) -> StatusSummary {
    let counts = GroupCounts::new(groups, limits);
    StatusSummary {
        replicas,
        ready: int32(counts.ready),
        available: int32(counts.available),
        updated: int32(counts.updated),
        desired: limits.desired_replicas,
        is_degraded: counts.exhausted > 0,
        conditions: desired_conditions(counts, limits),
        is_update_done: counts.is_update_done(limits),
        ..StatusSummary::default()
    }
}

/// The desired status and the events to emit once it is written.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct StatusUpdate {
    pub status: LeaderWorkerSetStatus,
    /// Reason and message of the event about changed conditions.
    pub event: Option<(&'static str, String)>,
    /// Events about new problems, such as a missed deadline or unschedulable groups.
    pub warnings: Vec<Event>,
}

/// Merges `summary` into the stored status. `observedGeneration` advances only if `is_observed`, so
/// that clients do not mistake a spec that failed to apply for one that is in effect.
pub(super) fn build_status(
    lws: &Lws,
    summary: &StatusSummary,
    is_observed: bool,
    now: Timestamp,
) -> StatusUpdate {
    let generation = lws.meta.generation;
    let mut conditions = lws.status.conditions.clone();
    let mut changed = false;
    let mut warning = None;
    for condition in &summary.conditions {
        if condition.kind == PROGRESSING.kind
            && let Some(cause) = summary.missed_deadline(lws, now)
        {
            warning = set_not_progressing(&mut conditions, &cause, generation, now)
                .then(|| Event::warning(lws, DEADLINE_EXCEEDED, Action::Update, cause.message));
        } else if *condition == PROGRESSING && summary.unschedulable > 0 {
            warning = set_unschedulable(&mut conditions, lws, summary.unschedulable, now);
        } else {
            changed |= set_condition(&mut conditions, *condition, generation, now);
        }
    }
    clear_others(&mut conditions, &summary.conditions, now);
    for condition in &mut conditions {
        condition.observed_generation = Some(generation);
    }
    let main_condition = if summary.is_degraded {
        summary.conditions.last()
    } else {
        summary.conditions.first()
    };
    let suffix = format!(
        ", with {} groups ready of total {} groups",
        summary.ready, summary.desired
    );
    let event = main_condition
        .filter(|_| changed)
        .map(|condition| (condition.reason, format!("{}{suffix}", condition.message)));
    let status = LeaderWorkerSetStatus {
        available_replicas: summary.available,
        recent_failures: lws.status.recent_failures.clone(),
        conditions,
        rollout_progress: summary.progress.clone(),
        dry_run_failure: summary.dry_run_failure.clone(),
        ready_replicas: summary.ready,
        updated_replicas: summary.updated,
        replicas: summary.replicas,
        hpa_pod_selector: selector(lws),
        observed_generation: if is_observed {
            generation
        } else {
            lws.status.observed_generation
        },
    };
    StatusUpdate {
        status,
        event,
        warnings: Vec::from_iter(warning),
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

#[cfg(test)]
mod tests;
