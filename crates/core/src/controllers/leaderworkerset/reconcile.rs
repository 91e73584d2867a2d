//! Plans the writes of a LeaderWorkerSet (LWS) reconcile from one snapshot.
//!
//! Only objects that the LWS controls are changed, apart from its orphans, which are adopted or
//! replaced. The status is planned afterwards, from the outcome of these writes.

use std::time::Duration;

use jiff::Timestamp;
use lws_api::leaderworkerset::GroupIdentity;

use super::hash::HashPlanner;
use super::ordinal::OrdinalPlanner;
use super::plan_builder::PlanBuilder;
use super::rollout::InvalidLimit;
use super::scheduling::SchedulingStatus;
use super::snapshot::Snapshot;
use super::{hash, ordinal, template_check};
use crate::model::{Kind, Lws, Target, Uid};
use crate::plan::{Intent, Plan, PlanError, Precondition, Reason, Step};
use crate::status::patch::lws_status_patch;
use crate::status::progress::time_left;
use crate::status::template_check::Rejection;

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

/// The steps for a group identity, and what the status needs to know about them.
pub(super) struct Emitted<'a> {
    pub builder: PlanBuilder<'a>,
    /// See [`StatusInput`] for this field and the following ones.
    pub patches_counts: bool,
    pub workload: Option<WorkloadWrite>,
    pub scheduling: Option<SchedulingStatus>,
}

/// The template that a reconcile works towards.
enum TemplateVerdict<'a> {
    /// The template of the spec is not known to be rejected.
    FollowSpec,
    /// The API server rejects the template. The revision of the leader workload is reconciled
    /// instead, so that scaling and repairs continue.
    KeepPrevious {
        /// The planner for the spec as it is in that revision.
        planner: Planner<'a>,
        /// Whether the dry runs are repeated, because the rejection can end without an edit.
        retries: bool,
    },
    /// The API server rejects the template, and there is no revision to fall back on. The dry runs
    /// are repeated, and hold back the writes that follow them.
    Retry,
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
        match plan_writes(snapshot, now) {
            Ok(planned) => return planned,
            Err(Blocked::Leftover) => plan.requeue_after = Some(LEFTOVER_REQUEUE_DELAY),
            // Guessing the limits could take down more groups than the user allows.
            Err(Blocked::InvalidLimit(error)) => {
                plan.errors.push(PlanError::new(error.to_string()))
            }
        }
    }
    LwsPlan {
        plan,
        ..LwsPlan::default()
    }
}

/// Decides which template to reconcile, and then emits the steps for it.
fn plan_writes(snapshot: &Snapshot, now: Timestamp) -> Result<LwsPlan, Blocked> {
    let desired = Planner::new(snapshot, now)?;
    // The status refers to the spec, whichever template is reconciled.
    let revision_key = desired.builder().revision.key.clone();
    let group_input = desired.group_input();

    let rejection = desired.builder().known_rejection();
    let previous = match rejection {
        Some(_) => template_check::with_previous_template(snapshot),
        None => None,
    };
    let emitted = match assess_template(rejection.as_ref(), previous.as_ref(), now) {
        TemplateVerdict::FollowSpec | TemplateVerdict::Retry => desired.emit(now),
        TemplateVerdict::KeepPrevious { planner, retries } => {
            let mut emitted = planner.emit(now);
            // The dry runs come last, because a failed one skips all later steps.
            if retries {
                for dry_run in template_check::dry_runs(snapshot, &revision_key) {
                    emitted.builder.push(dry_run);
                }
            }
            emitted
        }
    };
    let Emitted {
        mut builder,
        patches_counts,
        workload,
        scheduling,
    } = emitted;
    if let Some(delay) = next_timer(snapshot, now) {
        builder.requeue_after(delay);
    }
    Ok(LwsPlan {
        plan: builder.finish(),
        unneeded: scheduling
            .as_ref()
            .map_or_else(Vec::new, |status| status.unused.clone()),
        status_input: Some(StatusInput {
            revision_key,
            group_input,
            patches_counts,
            workload,
            scheduling,
        }),
        rejection,
    })
}

/// Decides what to do about the template of the spec. `previous` is the snapshot with the spec
/// reverted to the revision of the leader workload.
fn assess_template<'a>(
    rejection: Option<&Rejection>,
    previous: Option<&'a Snapshot>,
    now: Timestamp,
) -> TemplateVerdict<'a> {
    let Some(rejection) = rejection else {
        return TemplateVerdict::FollowSpec;
    };
    let Some(planner) = previous.and_then(|previous| Planner::new(previous, now).ok()) else {
        return TemplateVerdict::Retry;
    };
    // A fallback that needs a dry run would itself start a rollout.
    if planner.builder().needs_dry_run() {
        return TemplateVerdict::Retry;
    }
    TemplateVerdict::KeepPrevious {
        planner,
        retries: !rejection.is_permanent,
    }
}

/// The current revision and the next rollout step of an LWS, before any write is planned.
enum Planner<'a> {
    Ordinal(Box<OrdinalPlanner<'a>>),
    Hash(Box<HashPlanner<'a>>),
}

impl<'a> Planner<'a> {
    fn new(snapshot: &'a Snapshot, now: Timestamp) -> Result<Self, Blocked> {
        Ok(match snapshot.lws.spec.group_identity() {
            GroupIdentity::Ordinal => Self::Ordinal(Box::new(OrdinalPlanner::new(snapshot, now)?)),
            GroupIdentity::Hash => Self::Hash(Box::new(HashPlanner::new(snapshot, now)?)),
        })
    }

    fn builder(&self) -> &PlanBuilder<'a> {
        match self {
            Self::Ordinal(planner) => &planner.builder,
            Self::Hash(planner) => &planner.builder,
        }
    }

    fn group_input(&self) -> GroupStatusInput {
        match self {
            Self::Ordinal(planner) => GroupStatusInput::Ordinal(planner.status_input()),
            Self::Hash(planner) => GroupStatusInput::Hash(planner.status_input()),
        }
    }

    /// Emits the writes for the `groupIdentity` of the LWS, followed by its PodDisruptionBudget.
    fn emit(self, now: Timestamp) -> Emitted<'a> {
        let mut emitted = match self {
            Self::Ordinal(planner) => planner.emit(now),
            Self::Hash(planner) => planner.emit(now),
        };
        emitted.builder.reconcile_disruption_budget();
        emitted
    }
}

/// Returns the delay until a group becomes available or the progress deadline passes.
///
/// The stored deadline is enough, because writing a new one triggers another reconcile.
fn next_timer(snapshot: &Snapshot, now: Timestamp) -> Option<Duration> {
    let (spec, status) = (&snapshot.lws.spec, &snapshot.lws.status);
    let delays = [
        snapshot.availability.requeue_after(now),
        time_left(
            status.rollout_progress.as_ref(),
            spec.progress_deadline_seconds,
            now,
        ),
    ];
    delays.into_iter().flatten().min()
}

/// Sets the condition that names the undecodable field, and keeps the rest of the status.
fn report_undecodable(lws: &Lws, now: Timestamp) -> Option<Step> {
    let mut status = lws.status.clone();
    let event = lws
        .unsupported
        .report(lws, lws.meta.generation, &mut status.conditions, now)?;
    let intent = Intent::patch_status(
        Target::of(Kind::LeaderWorkerSet, &lws.meta),
        Precondition::unchanged(&lws.meta),
        lws_status_patch(&status),
    );
    Some(Step::new(Reason::StatusDiffers, intent).event_on_success(event))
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
