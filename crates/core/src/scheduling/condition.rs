//! The `WorkloadSchedulingCreated` condition of a LeaderWorkerSet.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

use crate::model::{Lws, Uid};
use crate::plan::conditions::put;
use crate::plan::events::{Action, Notice};
use crate::plan::outcome::Outcome;
use crate::scheduling::{Fault, Reason};

const KIND: &str = "WorkloadSchedulingCreated";

/// The planning results that determine the condition once the plan has been executed.
#[derive(Clone, Debug, PartialEq, Default)]
pub(crate) struct Prepared {
    /// The index of each scheduling step in the plan, and the reason to report if it fails.
    pub steps: Vec<(usize, Reason)>,
    /// An error found during planning.
    pub fault: Option<Fault>,
    /// Whether some objects are left to a later reconcile.
    pub is_unfinished: bool,
    /// The UIDs of unused PodGroups.
    pub unneeded: Vec<Uid>,
}

impl Prepared {
    /// Updates the condition if its state is known. Returns a warning if it changed and is False.
    pub fn tell(
        &self,
        lws: &Lws,
        outcome: &Outcome,
        conditions: &mut Vec<Condition>,
        now: Timestamp,
    ) -> Option<Notice> {
        let verdict = self.verdict(outcome)?;
        let (status, reason, message) = match &verdict {
            Ok(()) => (
                "True",
                "SchedulingPrerequisitesCreated",
                "Scheduling prerequisites created".to_owned(),
            ),
            Err(fault) => ("False", fault.reason.as_str(), fault.message.clone()),
        };
        let condition = Condition {
            type_: KIND.to_owned(),
            status: status.to_owned(),
            reason: reason.to_owned(),
            message: message.clone(),
            observed_generation: Some(lws.meta.generation),
            last_transition_time: Time(now),
        };
        let stored = lws.status.conditions.iter().find(|of| of.type_ == KIND);
        put(conditions, condition);
        let is_news = conditions.iter().find(|of| of.type_ == KIND) != stored;
        (is_news && verdict.is_err()).then(|| Notice::warning(lws, reason, Action::Create, message))
    }

    /// Returns `None` if the scheduling steps were skipped or more are still to come.
    fn verdict(&self, outcome: &Outcome) -> Option<Result<(), Fault>> {
        if let Some(fault) = &self.fault {
            return Some(Err(fault.clone()));
        }
        let failed = outcome.failed_at.zip(outcome.failure.as_ref());
        let Some((at, failure)) = failed else {
            return (!self.is_unfinished).then_some(Ok(()));
        };
        let of_ours = self.steps.iter().find(|(step, _)| *step == at);
        if let Some((_, reason)) = of_ours {
            return Some(Err(Fault::new(*reason, failure.message.clone())));
        }
        let is_reached = self.steps.iter().all(|(step, _)| {
            let answer = outcome.responses.get(*step);
            answer.is_some_and(Option::is_some)
        });
        (is_reached && !self.is_unfinished).then_some(Ok(()))
    }
}
