//! The inputs and outputs that all gang scheduling providers share.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use lws_model::{CompactMap, Lws, Pod, PodGroupRef, StatefulSet};
use lws_plan::events::{Action, Event};
use lws_plan::{OnError, Plan, PlanError, Purpose, Step};

use super::condition::SchedulingStatus;
use super::error::{SchedulingError, SchedulingReason};
use super::snapshot::GangSnapshot;

/// A provider's input for a LeaderWorkerSet whose leader StatefulSet or Deployment is about to be
/// written.
pub struct LwsInput<'a> {
    /// The set to plan for.
    pub lws: &'a Lws,
    /// The scheduler's objects for the set.
    pub gangs: &'a GangSnapshot,
    /// The leader pods of the set.
    pub leaders: &'a [Arc<Pod>],
    /// The leader StatefulSet, with Ordinal identity.
    pub leader_sts: Option<&'a StatefulSet>,
    /// The StatefulSets that are labeled with the LeaderWorkerSet's name, by name.
    pub stateful_sets: &'a BTreeMap<Arc<str>, Arc<StatefulSet>>,
    /// The annotations of the existing leader pod template, or of a leader restored from a backup.
    /// They name the Workload in use.
    pub leader_annotations: Option<&'a CompactMap>,
    /// The time of the reconcile.
    pub now: Timestamp,
}

impl LwsInput<'_> {
    /// Returns the leaders that are not terminating, ordered by group index.
    pub(super) fn live_leaders(&self) -> impl Iterator<Item = &Arc<Pod>> {
        let mut leaders: Vec<_> = self
            .leaders
            .iter()
            .filter(|leader| !leader.meta.is_terminating())
            .collect();
        leaders.sort_by_cached_key(|leader| leader.meta.group_index());
        leaders.into_iter()
    }
}

/// Whether the leader StatefulSet or Deployment may be written.
#[derive(Default)]
pub enum GangReadiness {
    /// The leader StatefulSet or Deployment may be written, with these PodGroup annotations in its
    /// pod template.
    Ready(Option<PodGroupRef>),
    /// The leader StatefulSet or Deployment must not be written yet, because its pods would not be
    /// scheduled as a gang.
    #[default]
    Blocked,
}

/// A provider's result for a LeaderWorkerSet.
#[derive(Default)]
pub struct LwsGangPlan {
    /// The writes.
    pub plan: Plan,
    /// Whether `plan` may run only after confirming that the cached LeaderWorkerSet is up to date.
    pub needs_current_spec: bool,
    /// Whether pods may be created.
    pub readiness: GangReadiness,
    /// The input for the `WorkloadSchedulingCreated` condition.
    pub status: SchedulingStatus,
}

impl LwsGangPlan {
    /// Adds a required step. If it fails, the leader workload is not written, and the
    /// `WorkloadSchedulingCreated` condition reports the error.
    pub(super) fn require(&mut self, step: Step, purpose: Purpose) {
        self.plan
            .steps
            .push(step.purpose(purpose).on_error(OnError::SkipToStatus));
    }

    /// Requests another reconcile after at most `delay`.
    pub(super) fn requeue(&mut self, delay: Duration) {
        self.plan.requeue(delay);
    }
}

/// A provider's input for a group whose leader exists.
pub struct GroupInput<'a> {
    /// The set of the group.
    pub lws: &'a Lws,
    /// The scheduler's objects for the set.
    pub gangs: &'a GangSnapshot,
    /// The leader pod of the group.
    pub leader: &'a Pod,
    /// The spec at the leader's revision.
    pub spec: &'a LeaderWorkerSetSpec,
}

impl GroupInput<'_> {
    /// Builds a warning event about the group. Errors are reported this way because only the
    /// LeaderWorkerSet controller writes the status condition.
    pub(super) fn warning(&self, reason: SchedulingReason, note: String) -> Event {
        Event::warning(self.lws, reason.as_str(), Action::Create, note).related(self.leader)
    }
}

/// A provider's result for a group.
#[derive(Default)]
pub struct GroupGangPlan {
    /// The writes, which apply even if the group is blocked.
    pub steps: Vec<Step>,
    /// A best-effort write, whose failure does not block the group.
    pub optional_step: Option<Step>,
    /// A warning event that explains `blocked`. `None` for a routine wait.
    pub event: Option<Event>,
    /// The reason why the leader must keep its scheduling gate and get no workers, if any.
    pub blocked: Option<SchedulingError>,
}

impl From<SchedulingError> for PlanError {
    fn from(error: SchedulingError) -> Self {
        Self::new(error.message)
    }
}
