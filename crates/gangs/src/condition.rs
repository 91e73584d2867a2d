//! The `WorkloadSchedulingCreated` condition of a LeaderWorkerSet.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use lws_model::{Lws, Uid};
use lws_plan::events::{Action, Event};
use lws_plan::outcome::Outcome;
use lws_plan::{Purpose, Step};
use lws_status::conditions::{ConditionDetail, find, put};

use super::error::{SchedulingError, SchedulingReason};

const CONDITION_TYPE: &str = "WorkloadSchedulingCreated";

/// The planning results that determine the condition once the plan has been executed.
#[derive(Clone, Debug, PartialEq, Default)]
pub struct SchedulingStatus {
    /// An error found during planning.
    pub error: Option<SchedulingError>,
    /// Whether a later reconcile still has to create some Workload or PodGroup.
    pub is_unfinished: bool,
    /// The UIDs of unused PodGroups.
    pub unused: Vec<Uid>,
}

/// The result of writing the Workload and PodGroups, which must exist before the leader StatefulSet
/// or Deployment is written.
#[derive(Clone, Debug, PartialEq)]
pub enum Prerequisites {
    /// No Workload or PodGroup write failed, or was skipped because of a failure.
    Written,
    /// A Workload or PodGroup write was the first step to fail.
    Failed(SchedulingError),
    /// The result is unknown, because an unrelated step failed before all Workload and PodGroup
    /// writes had succeeded.
    Unknown,
}

impl Prerequisites {
    /// Reads the result from the `outcome` of executing `steps`.
    pub fn new(steps: &[Step], outcome: &Outcome) -> Self {
        let Some(failure) = &outcome.failure else {
            return Self::Written;
        };
        if let Some(reason) = outcome.first_failed(steps).and_then(failure_reason) {
            return Self::Failed(SchedulingError::new(reason, failure.message.clone()));
        }
        let all_succeeded = outcome
            .results_of(steps)
            .filter(|(step, _)| failure_reason(step).is_some())
            .all(|(_, result)| result.response().is_some());
        if all_succeeded {
            Self::Written
        } else {
            Self::Unknown
        }
    }
}

/// Returns the condition reason to report if `step` fails, or `None` if the step writes no required
/// Workload or PodGroup.
fn failure_reason(step: &Step) -> Option<SchedulingReason> {
    match step.purpose? {
        Purpose::GangWorkload => Some(SchedulingReason::WorkloadCreateFailed),
        Purpose::GangPodGroup => Some(SchedulingReason::PodGroupCreateFailed),
        _ => None,
    }
}

impl SchedulingStatus {
    /// Updates the `WorkloadSchedulingCreated` condition if its state is known. Returns a warning
    /// event if the condition changed and is False.
    pub fn update_condition(
        &self,
        lws: &Lws,
        prerequisites: &Prerequisites,
        conditions: &mut Vec<Condition>,
        now: Timestamp,
    ) -> Option<Event> {
        let result = self.result(prerequisites)?;
        let (status, reason, message) = match &result {
            Ok(()) => (
                "True",
                "SchedulingPrerequisitesCreated",
                "Scheduling prerequisites created".to_owned(),
            ),
            Err(error) => ("False", error.reason.as_str(), error.message.clone()),
        };
        let detail = ConditionDetail {
            reason: reason.to_owned(),
            message: message.clone(),
        };
        let generation = lws.meta.generation;
        put(conditions, CONDITION_TYPE, status, detail, generation, now);
        let stored = find(&lws.status.conditions, CONDITION_TYPE);
        let has_changed = find(conditions, CONDITION_TYPE) != stored;
        if !has_changed || result.is_ok() {
            return None;
        }
        Some(Event::warning(lws, reason, Action::Create, message))
    }

    /// Returns whether the Workload and PodGroups were created. Returns `None` if their steps were
    /// skipped, or are left to a later reconcile.
    fn result(&self, prerequisites: &Prerequisites) -> Option<Result<(), SchedulingError>> {
        if let Some(error) = &self.error {
            return Some(Err(error.clone()));
        }
        match prerequisites {
            Prerequisites::Failed(error) => Some(Err(error.clone())),
            Prerequisites::Unknown => None,
            Prerequisites::Written if self.is_unfinished => None,
            Prerequisites::Written => Some(Ok(())),
        }
    }
}
