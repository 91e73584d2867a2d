//! Reads what the status depends on from the outcome of a LeaderWorkerSet's writes.

use lws_gangs::condition::Prerequisites;
use lws_model::Lws;
use lws_plan::denial::ApiDenial;
use lws_plan::outcome::{Outcome, StepResult};
use lws_plan::{FailedWrite, Intent, Plan, Purpose, Step, WriteId};
use lws_status::template_check;
use serde_json::Value;

/// The results of the writes of one reconcile.
pub(super) struct WriteResults<'a> {
    /// Whether planning found no error and every step succeeded.
    pub succeeded: bool,
    /// The resource version of the LeaderWorkerSet after the patch of its restart counts.
    pub lws_version: Option<&'a str>,
    pub workload: WorkloadResult<'a>,
    pub dry_run: template_check::DryRunResult,
    /// Whether a dry run found the workers invalid.
    pub has_invalid_workers: bool,
    pub gang_prerequisites: Prerequisites,
    /// The blocked and failed writes that count as a `ReplicaFailure`.
    pub failed_writes: Vec<FailedWrite>,
}

/// The result of writing the leader StatefulSet or Deployment.
#[derive(Clone, Copy)]
pub(super) enum WorkloadResult<'a> {
    /// The write was not planned, was skipped or failed. A failed one may still have been stored.
    NoResponse,
    /// The desired object was created or applied.
    Written(&'a Value),
    /// The create request failed, because the workload already exists. Holds the existing object,
    /// which may differ from the desired one.
    Found(&'a Value),
}

impl<'a> WorkloadResult<'a> {
    /// Returns the stored object, which is newer than the snapshot.
    pub fn response(self) -> Option<&'a Value> {
        match self {
            Self::Written(response) | Self::Found(response) => Some(response),
            Self::NoResponse => None,
        }
    }
}

impl<'a> WriteResults<'a> {
    pub fn new(lws: &Lws, plan: &'a Plan, outcome: &'a Outcome) -> Self {
        let mut lws_version = None;
        let mut workload = WorkloadResult::NoResponse;
        let mut has_invalid_workers = false;
        let mut failed_writes = plan.blocked_writes.clone();
        for (step, result) in outcome.results_of(&plan.steps) {
            match (step.purpose, result) {
                (Some(Purpose::RestartCounts), StepResult::Performed(_)) => {
                    lws_version = result.resource_version();
                }
                (Some(Purpose::LeaderWorkload), StepResult::Performed(response)) => {
                    workload = WorkloadResult::Written(response);
                }
                (Some(Purpose::LeaderWorkload), StepResult::Found(response)) => {
                    workload = WorkloadResult::Found(response);
                }
                (Some(Purpose::TemplateCheck), StepResult::Rejected(ApiDenial::Invalid, _)) => {
                    has_invalid_workers = template_check::is_of_workers(lws, step);
                }
                _ => {}
            }
            failed_writes.extend(replica_failure(lws, step, result));
        }
        Self {
            succeeded: plan.errors.is_empty() && outcome.is_complete(),
            lws_version,
            workload,
            dry_run: template_check::DryRunResult::new(&plan.steps, outcome),
            has_invalid_workers,
            gang_prerequisites: Prerequisites::new(&plan.steps, outcome),
            failed_writes,
        }
    }
}

/// Returns the error of a failed write for the `ReplicaFailure` condition. Ignores gang scheduling
/// and the dry run, which have their own conditions.
fn replica_failure(lws: &Lws, step: &Step, result: &StepResult) -> Option<FailedWrite> {
    let Some(purpose @ (Purpose::LeaderWorkload | Purpose::SharedService | Purpose::LwsChild)) =
        step.purpose
    else {
        return None;
    };
    let error = result.error()?;
    Some(FailedWrite {
        id: WriteId {
            purpose,
            target: step.intent.target().clone(),
            is_create: matches!(step.intent, Intent::Create { .. }),
        },
        event: step
            .on_failure
            .clone()
            .unwrap_or_else(|| step.generic_warning(lws)),
        error: error.to_owned(),
        denial: result.denial(),
    })
}
