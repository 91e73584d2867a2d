//! The `WorkloadSchedulingCreated` condition of a LeaderWorkerSet.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

use crate::model::{Lws, Uid};
use crate::plan::conditions::put;
use crate::plan::events::{Action, Event};
use crate::plan::outcome::Outcome;
use crate::scheduling::{SchedulingError, SchedulingReason};

const CONDITION_TYPE: &str = "WorkloadSchedulingCreated";

/// The planning results that determine the condition once the plan has been executed.
#[derive(Clone, Debug, PartialEq, Default)]
pub(crate) struct SchedulingStatus {
    /// The index of each scheduling step in the plan, and the reason to report if it fails.
    pub steps: Vec<(usize, SchedulingReason)>,
    /// An error found during planning.
    pub error: Option<SchedulingError>,
    /// Whether some objects are left to a later reconcile.
    pub is_unfinished: bool,
    /// The UIDs of unused PodGroups.
    pub unused: Vec<Uid>,
}

impl SchedulingStatus {
    /// Updates the condition if its state is known. Returns a warning if it changed and is False.
    pub fn update_condition(
        &self,
        lws: &Lws,
        outcome: &Outcome,
        conditions: &mut Vec<Condition>,
        now: Timestamp,
    ) -> Option<Event> {
        let result = self.result(outcome)?;
        let (status, reason, message) = match &result {
            Ok(()) => (
                "True",
                "SchedulingPrerequisitesCreated",
                "Scheduling prerequisites created".to_owned(),
            ),
            Err(error) => ("False", error.reason.as_str(), error.message.clone()),
        };
        let condition = Condition {
            type_: CONDITION_TYPE.to_owned(),
            status: status.to_owned(),
            reason: reason.to_owned(),
            message: message.clone(),
            observed_generation: Some(lws.meta.generation),
            last_transition_time: Time(now),
        };
        let has_type = |condition: &&Condition| condition.type_ == CONDITION_TYPE;
        let stored = lws.status.conditions.iter().find(has_type);
        put(conditions, condition);
        let has_changed = conditions.iter().find(has_type) != stored;
        (has_changed && result.is_err())
            .then(|| Event::warning(lws, reason, Action::Create, message))
    }

    /// Returns `None` if the scheduling steps were skipped or more are still to come.
    fn result(&self, outcome: &Outcome) -> Option<Result<(), SchedulingError>> {
        if let Some(error) = &self.error {
            return Some(Err(error.clone()));
        }
        let failed = outcome.failed_at.zip(outcome.failure.as_ref());
        let Some((at, failure)) = failed else {
            return (!self.is_unfinished).then_some(Ok(()));
        };
        let failed_step = self.steps.iter().find(|(step, _)| *step == at);
        if let Some((_, reason)) = failed_step {
            return Some(Err(SchedulingError::new(*reason, failure.message.clone())));
        }
        let all_executed = self.steps.iter().all(|(step, _)| {
            let response = outcome.responses.get(*step);
            response.is_some_and(Option::is_some)
        });
        (all_executed && !self.is_unfinished).then_some(Ok(()))
    }
}
