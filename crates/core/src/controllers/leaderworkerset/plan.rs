//! Plans the writes of a LeaderWorkerSet (LWS) reconcile from one snapshot.
//!
//! Only objects that the LWS controls are changed, apart from its orphans, which are adopted or
//! replaced. The status is planned afterwards, from the outcome of these writes.

use std::time::Duration;

use jiff::Timestamp;
use lws_api::leaderworkerset::GroupIdentity;

use super::plan_builder::require_current_spec;
use super::rollout::InvalidLimit;
use super::scheduling::SchedulingStatus;
use super::snapshot::Snapshot;
use super::{hash, ordinal};
use crate::model::{Lws, Uid};
use crate::plan::batch::truncate_messages;
use crate::plan::progress::time_left;
use crate::plan::{Intent, Plan, PlanError, Reason, Step, Subresource};
use crate::resources::dry_run::Rejection;
use crate::resources::status::lws_status_patch;

/// Requeue delay while an object with a needed name is terminating or awaits garbage collection.
pub(super) const LEFTOVER_REQUEUE_DELAY: Duration = Duration::from_secs(5);

/// The planned writes of a reconcile, and the input of its status update.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct LwsPlan {
    /// The writes, events and requeue delay.
    pub plan: Plan,
    /// `None` if the reconcile does not update the status.
    pub(super) status_input: Option<StatusInput>,
    /// UIDs of the LWS's PodGroups that are no longer in use.
    pub unneeded: Vec<Uid>,
    /// The API server's rejection of the current template, as stored in the status.
    pub(super) rejection: Option<Rejection>,
}

/// The results of planning that the status depends on.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct StatusInput {
    /// The `template-revision-hash` label of the current revision.
    pub revision_key: String,
    pub group_input: GroupStatusInput,
    /// Whether a step stores or checks the restart counts, which shows that the cached LWS is
    /// current.
    pub patches_counts: bool,
    /// `None` if gang scheduling blocks the leader workload.
    pub workload: Option<WorkloadWrite>,
    /// The input of the scheduling condition, if `spec.scheduling` is set.
    pub scheduling: Option<SchedulingStatus>,
}

/// The part of the status input that depends on the group identity.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum GroupStatusInput {
    Ordinal(ordinal::OrdinalStatusInput),
    Hash(hash::HashStatusInput),
}

/// The planned write of the leader workload.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct WorkloadWrite {
    /// False if the write is unnecessary or blocked.
    pub is_planned: bool,
    /// Hash of the desired object.
    pub desired_hash: u64,
}

impl LwsPlan {
    pub(super) fn new(mut plan: Plan, status_input: StatusInput) -> Self {
        truncate_messages(&mut plan.warnings);
        let scheduling = status_input.scheduling.as_ref();
        Self {
            plan,
            unneeded: scheduling.map_or_else(Vec::new, |scheduling| scheduling.unused.clone()),
            status_input: Some(status_input),
            rejection: None,
        }
    }
}

/// Returns the writes that move a LeaderWorkerSet one step towards its spec.
pub fn plan(snapshot: &Snapshot, now: Timestamp) -> LwsPlan {
    let lws = &*snapshot.lws;
    // Whether the pods are deleted or orphaned is up to the garbage collector. If it deletes the
    // leaders, the group controller applies `podTerminationPolicy`.
    if lws.meta.is_terminating() {
        return LwsPlan::default();
    }
    let mut plan = Plan::default();
    if lws.unsupported.is_undecodable() {
        plan.steps.extend(report_undecodable(lws, now));
    } else {
        match super::template_check::plan(snapshot, now) {
            Ok(planned) => return with_timers(planned, snapshot, now),
            Err(Blocked::Leftover) => plan.requeue_after = Some(LEFTOVER_REQUEUE_DELAY),
            // Guessing the limits could take down more groups than the user allows.
            Err(Blocked::InvalidLimit(error)) => plan.errors.push(PlanError {
                message: error.to_string(),
                retry_after: None,
            }),
        }
    }
    LwsPlan {
        plan,
        ..LwsPlan::default()
    }
}

/// Requeues the LWS for when a group becomes available or the progress deadline passes.
///
/// The stored deadline is enough, because writing a new one triggers another reconcile.
fn with_timers(mut planned: LwsPlan, snapshot: &Snapshot, now: Timestamp) -> LwsPlan {
    let (spec, status) = (&snapshot.lws.spec, &snapshot.lws.status);
    let delays = [
        planned.plan.requeue_after,
        snapshot.availability.requeue_after(now),
        time_left(
            status.rollout_progress.as_ref(),
            spec.progress_deadline_seconds,
            now,
        ),
    ];
    planned.plan.requeue_after = delays.into_iter().flatten().min();
    planned
}

/// Sets the condition that names the undecodable field, and keeps the rest of the status.
fn report_undecodable(lws: &Lws, now: Timestamp) -> Option<Step> {
    let mut status = lws.status.clone();
    let event = lws
        .unsupported
        .report(lws, lws.meta.generation, &mut status.conditions, now)?;
    let intent = Intent::Patch {
        target: event.regarding.target.clone(),
        uid: lws.meta.uid.clone(),
        resource_version: Some(lws.meta.resource_version.clone()),
        subresource: Subresource::Status,
        body: lws_status_patch(&status),
    };
    Some(Step::new(Reason::StatusDiffers, intent).event_on_success(event))
}

/// Plans the writes for the `groupIdentity` of the LWS, followed by its PodDisruptionBudget.
pub(super) fn plan_by_identity(snapshot: &Snapshot, now: Timestamp) -> Result<LwsPlan, Blocked> {
    let mut planned = match snapshot.lws.spec.group_identity() {
        GroupIdentity::Ordinal => ordinal::plan(snapshot, now),
        GroupIdentity::Hash => hash::plan(snapshot, now),
    }?;
    if let Some(budgets) = &snapshot.budgets {
        let replicas = u32::try_from(snapshot.lws.spec.replicas()).ok();
        for step in budgets.plan(|_| replicas) {
            if matches!(step.reason, Reason::PdbDiffers | Reason::PdbObsolete) {
                require_current_spec(&mut planned.plan.steps, &snapshot.lws);
            }
            planned.plan.steps.push(step);
        }
    }
    Ok(planned)
}

/// A reason why no write can be planned.
#[derive(Debug)]
pub(super) enum Blocked {
    /// The leader workload is terminating or awaits garbage collection.
    Leftover,
    /// `maxUnavailable` or `maxSurge` is invalid.
    InvalidLimit(InvalidLimit),
}

impl From<InvalidLimit> for Blocked {
    fn from(error: InvalidLimit) -> Self {
        Self::InvalidLimit(error)
    }
}
