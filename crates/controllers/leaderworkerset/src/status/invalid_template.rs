//! Reports a template that the API server rejects as invalid, in the conditions that upstream uses
//! for it.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use lws_model::Lws;
use lws_plan::Purpose;
use lws_plan::denial::ApiDenial;
use lws_plan::events::{Action, Event};
use lws_status::conditions::{
    AVAILABLE, ConditionDetail, PROGRESSING, UPDATE_IN_PROGRESS, find, put,
};

use super::results::WriteResults;
use super::summary::StatusSummary;
use crate::snapshot::{LwsSnapshot, ReportedWrite};

/// The reason of the conditions.
pub(super) const INVALID_TEMPLATE: &str = "InvalidTemplate";

/// The API server's answer that a template is invalid.
pub(super) struct InvalidTemplate {
    message: String,
    /// The warning about a dry run. A real write posts its own.
    warning: Option<Event>,
}

impl InvalidTemplate {
    /// Finds the answer in the dry runs, or in the write of the leader workload.
    pub fn find(
        snapshot: &LwsSnapshot,
        summary: &StatusSummary,
        results: &WriteResults<'_>,
        reported: Option<&ReportedWrite>,
    ) -> Option<Self> {
        if summary
            .dry_run_failure
            .as_ref()
            .is_some_and(|it| it.invalid)
        {
            let message = summary.stalled.as_ref()?.detail().message;
            let (reason, action) =
                if snapshot.leader_workload().is_none() || results.has_invalid_workers {
                    ("FailedCreate", Action::Create)
                } else {
                    ("FailedUpdate", Action::Update)
                };
            let warning = Some(Event::warning(&*snapshot.lws, reason, action, &message));
            return Some(Self { message, warning });
        }
        let write = &reported?.write;
        if write.id.purpose != Purpose::LeaderWorkload || write.denial != Some(ApiDenial::Invalid) {
            return None;
        }
        Some(Self {
            message: write.error.clone(),
            warning: None,
        })
    }

    /// Sets `Available`, `Progressing` and a stored `UpdateInProgress` to False. Returns a warning
    /// unless the stored conditions already have this message.
    pub fn report(
        self,
        lws: &Lws,
        conditions: &mut Vec<Condition>,
        now: Timestamp,
    ) -> Option<Event> {
        let stored = |kind: &str| find(&lws.status.conditions, kind);
        let kinds = [AVAILABLE, PROGRESSING, UPDATE_IN_PROGRESS];
        // Start from the stored conditions, so that their transition times do not change in every
        // reconcile.
        conditions
            .retain(|it| it.type_ != UPDATE_IN_PROGRESS || stored(UPDATE_IN_PROGRESS).is_some());
        for condition in conditions
            .iter_mut()
            .filter(|it| kinds.contains(&it.type_.as_str()))
        {
            if let Some(stored) = stored(&condition.type_) {
                condition.clone_from(stored);
                condition.observed_generation = Some(lws.meta.generation);
            }
        }
        for kind in kinds {
            if kind != UPDATE_IN_PROGRESS || stored(kind).is_some_and(|it| it.status == "True") {
                let detail = ConditionDetail::new(INVALID_TEMPLATE, &self.message);
                put(conditions, kind, "False", detail, lws.meta.generation, now);
            }
        }
        if stored(PROGRESSING).is_some_and(|it| it.message == self.message) {
            return None;
        }
        self.warning
    }
}
