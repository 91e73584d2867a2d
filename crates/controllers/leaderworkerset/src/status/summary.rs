//! The summary of a LeaderWorkerSet's groups, and the conditions that follow from it.

use std::sync::Arc;

use lws_api::dry_run::DryRunFailure;
use lws_api::progress::RolloutProgress;
use lws_model::{Lws, Timers};
use lws_status::conditions::{self, ConditionDetail, EXHAUSTED};
use lws_status::message::with_effect;
use lws_status::progress::exceeded;
use lws_status::record::Stall;

use super::causes::{Causes, PodCause};

/// A summary of the groups that does not depend on `groupIdentity`.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct StatusSummary {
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
    /// Whether a group has exceeded its restart limit.
    pub is_degraded: bool,
    /// Whether the user has paused the rollouts of the set.
    pub is_paused: bool,
    /// Whether only the groups below the user's `partition` have an old revision.
    pub is_at_partition: bool,
    /// Whether the rollout has not begun, because it waits until a group that is being evicted has
    /// been replaced.
    pub awaits_surge_eviction: bool,
    /// Conditions to set, in order; `Degraded` is the last one.
    pub conditions: Vec<DesiredCondition>,
    /// Whether the rollout is complete, so that old revisions can be deleted.
    pub is_update_done: bool,
    /// The unready pods to name in condition messages, with their causes.
    pub causes: Causes,
    /// Describes the groups that the scheduler cannot place, surge groups included.
    pub unschedulable: Option<String>,
    /// Why an object of the set cannot be created or updated, for `ReplicaFailure`.
    pub failure: Option<ConditionDetail>,
    /// Whether a ResourceQuota rejects a pod or another object of the set.
    pub exceeds_quota: bool,
    /// The leaders of the unready groups, old groups first. Empty for a new set.
    pub awaited: Vec<Arc<str>>,
    /// The reason and message of the `SurgeEviction` condition.
    pub surge_eviction: Option<(&'static str, String)>,
    /// Whether the set is available only because a surge group serves in place of a regular Ordinal
    /// group.
    pub relies_on_surge_group: bool,
    /// Whether lws has refused the eviction of an available group, and the client may still retry.
    pub has_waiting_eviction: bool,
    /// The next `status.dryRunFailure`.
    pub dry_run_failure: Option<DryRunFailure>,
    /// The reason that the desired state cannot be reached without user action.
    pub stalled: Option<Stall>,
    /// The next `status.rolloutProgress`.
    pub progress: Option<RolloutProgress>,
}

impl StatusSummary {
    /// Reports a rollout as `Progressing` while it waits for an eviction to get its replacement
    /// group. `UpdateInProgress` is not set, because lws would then remove that replacement group.
    // Test: `new_template_waits_for_a_surge_eviction_without_a_deadline`.
    pub fn await_surge_eviction(&mut self) {
        self.awaits_surge_eviction = true;
        self.is_update_done = false;
        self.conditions.retain(|it| it.kind == DEGRADED.kind);
        self.conditions.insert(0, PROGRESSING);
    }

    /// Returns `cause`, unless its pod has an old revision and an active rollout is going to
    /// replace the pod. So once a user has fixed a template, the status no longer reports the old
    /// problem.
    pub fn current<'a>(&self, cause: Option<&'a PodCause>) -> Option<&'a PodCause> {
        let is_stopped = self.is_paused || self.awaits_surge_eviction || self.stalled.is_some();
        cause.filter(|it| !it.is_outdated || is_stopped)
    }

    /// Returns the reason and message to report if the rollout has exceeded its progress deadline.
    /// The message also describes any unschedulable groups, because it overwrites the
    /// `GroupUnschedulable` message.
    pub fn missed_deadline(&self, lws: &Lws, timers: &Timers) -> Option<ConditionDetail> {
        let deadline = lws.spec.progress_deadline_seconds;
        let missed = exceeded(self.progress.as_ref(), deadline, timers)?;
        let Some(pending) = &self.unschedulable else {
            return Some(missed);
        };
        let message = with_effect(&missed.message, pending);
        Some(ConditionDetail::new(&missed.reason, message))
    }
}

const RECOVERY_STOPPED: &str = "Automatic recovery is stopped for one or more replicas";

/// A condition without its transition time and generation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DesiredCondition {
    pub kind: &'static str,
    pub is_true: bool,
    pub reason: &'static str,
    pub message: &'static str,
}

pub(crate) const AVAILABLE: DesiredCondition = DesiredCondition {
    kind: conditions::AVAILABLE,
    is_true: true,
    reason: "AllGroupsReady",
    message: "All replicas are ready",
};
pub(crate) const PROGRESSING: DesiredCondition = DesiredCondition {
    kind: conditions::PROGRESSING,
    is_true: true,
    reason: "GroupsProgressing",
    message: "Replicas are progressing",
};
pub(crate) const UPDATING: DesiredCondition = DesiredCondition {
    kind: conditions::UPDATE_IN_PROGRESS,
    is_true: true,
    reason: "GroupsUpdating",
    message: "Rolling Upgrade is in progress",
};
pub(crate) const DEGRADED: DesiredCondition = DesiredCondition {
    kind: "Degraded",
    is_true: true,
    reason: EXHAUSTED,
    message: RECOVERY_STOPPED,
};
pub(crate) const NOT_DEGRADED: DesiredCondition = DesiredCondition {
    kind: "Degraded",
    is_true: false,
    reason: "AsExpected",
    message: "No replica has exhausted its restart budget",
};
pub(crate) const NOT_AVAILABLE: DesiredCondition = DesiredCondition {
    kind: conditions::AVAILABLE,
    is_true: false,
    reason: EXHAUSTED,
    message: "Not all replicas are ready",
};
pub(crate) const NOT_PROGRESSING: DesiredCondition = DesiredCondition {
    kind: conditions::PROGRESSING,
    is_true: false,
    reason: EXHAUSTED,
    message: RECOVERY_STOPPED,
};
/// With Hash identity, upstream reports `UpdateInProgress` from the start, also without a rollout.
pub(crate) const UPDATED: DesiredCondition = DesiredCondition {
    reason: UPDATING.reason,
    ..NOT_UPDATING
};
pub(crate) const NOT_UPDATING: DesiredCondition = DesiredCondition {
    kind: conditions::UPDATE_IN_PROGRESS,
    is_true: false,
    reason: EXHAUSTED,
    message: "No rolling update is in progress",
};
