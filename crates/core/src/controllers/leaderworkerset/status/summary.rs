//! The summary of a LeaderWorkerSet's groups, and the conditions that it can ask for.

use std::sync::Arc;

use jiff::Timestamp;
use lws_api::dry_run::DryRunFailure;
use lws_api::progress::RolloutProgress;

use super::causes::{Causes, PodCause};
use crate::model::Lws;
use crate::status::conditions::{self, ConditionDetail};
use crate::status::message::with_effect;
use crate::status::progress::exceeded;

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
    /// A group has exhausted its restart limit.
    pub is_degraded: bool,
    /// The user has paused the rollouts of the set.
    pub is_paused: bool,
    /// The rollout has not begun, because it waits for a move.
    pub awaits_surge_eviction: bool,
    /// Conditions to set, in order; `Degraded` is the last one.
    pub conditions: Vec<DesiredCondition>,
    /// The rollout is complete, so old revisions can be deleted.
    pub is_update_done: bool,
    /// The pods that the conditions name.
    pub causes: Causes,
    /// Describes the groups that the scheduler cannot place, surge groups included.
    pub unschedulable: Option<String>,
    /// The reason that a child cannot be created or updated.
    pub failure: Option<ConditionDetail>,
    /// A ResourceQuota rejects a pod or another child.
    pub exceeds_quota: bool,
    /// The leaders of the updated groups that are not ready, unless the set is new.
    pub awaited: Vec<Arc<str>>,
    /// The reason and message of the `SurgeEviction` condition.
    pub surge_eviction: Option<(&'static str, String)>,
    /// The set is available only because an Ordinal spare serves in place of a desired group.
    pub relies_on_surge_group: bool,
    /// The eviction of an available group has been refused, and may be retried.
    pub has_waiting_eviction: bool,
    /// The next `status.dryRunFailure`.
    pub dry_run_failure: Option<DryRunFailure>,
    /// The reason that the desired state cannot be reached without user action.
    pub stalled: Option<ConditionDetail>,
    /// The next `status.rolloutProgress`.
    pub progress: Option<RolloutProgress>,
}

impl StatusSummary {
    /// Reports a rollout that waits for a move as incomplete, but without `UpdateInProgress`, which
    /// would end that move.
    // Test: `new_template_waits_for_a_move_without_a_deadline`.
    pub fn await_surge_eviction(&mut self) {
        self.awaits_surge_eviction = true;
        self.is_update_done = false;
        self.conditions.retain(|it| it.kind == DEGRADED.kind);
        self.conditions.insert(0, PROGRESSING);
    }

    /// Returns `cause` unless a running rollout replaces its pod. After a user has corrected a
    /// template, the state is thus that of the new revision.
    pub fn current<'a>(&self, cause: Option<&'a PodCause>) -> Option<&'a PodCause> {
        let is_stopped = self.is_paused || self.awaits_surge_eviction || self.stalled.is_some();
        cause.filter(|it| !it.is_outdated || is_stopped)
    }

    /// Returns the detail to report if the rollout has exceeded its progress deadline. It replaces
    /// the report of unschedulable groups, so it repeats that.
    pub fn missed_deadline(&self, lws: &Lws, now: Timestamp) -> Option<ConditionDetail> {
        let deadline = lws.spec.progress_deadline_seconds;
        let missed = exceeded(self.progress.as_ref(), deadline, now)?;
        let Some(pending) = &self.unschedulable else {
            return Some(missed);
        };
        let message = with_effect(&missed.message, pending);
        Some(ConditionDetail::new(&missed.reason, message))
    }
}

/// The reason of the conditions that report an [exhausted](crate::model::Pod::is_exhausted) group.
pub(crate) const EXHAUSTED: &str = "ReplicaRestartBudgetExceeded";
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
pub(crate) const NOT_UPDATING: DesiredCondition = DesiredCondition {
    kind: conditions::UPDATE_IN_PROGRESS,
    is_true: false,
    reason: EXHAUSTED,
    message: "No rolling update is in progress",
};
