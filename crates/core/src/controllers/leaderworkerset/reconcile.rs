//! Plans the writes of a LeaderWorkerSet (LWS) reconcile from one snapshot.
//!
//! Only objects that the LWS controls are changed, apart from its orphans, which are adopted or
//! replaced. The status is planned afterwards, from the outcome of these writes.

use std::time::Duration;

use jiff::Timestamp;
use lws_api::leaderworkerset::GroupIdentity;

use super::builder::{LEFTOVER_REQUEUE_DELAY, LwsPlanBuilder};
use super::children::WorkloadWrite;
use super::context::{Blocked, LwsContext};
use super::create_retry::CreateRetry;
use super::hash::writes::{HashRollout, update_restart_counts};
use super::ordinal::writes::OrdinalRollout;
use super::output::{GroupStatusInput, LwsPlan, LwsStatusInput};
use super::parking::Parking;
use super::snapshot::LwsSnapshot;
use super::template_check::TemplateVerdict;
use super::{
    children, ordinal, overruled, ownership, revisions, scheduling, start, template_check, yielding,
};
use crate::model::{Kind, Lws, Target};
use crate::plan::{Intent, Plan, PlanError, Precondition, Reason, Step};
use crate::scheduling::GangReadiness;
use crate::scheduling::condition::SchedulingStatus;
use crate::status::node_failures;
use crate::status::patch::lws_status_patch;
use crate::status::progress::time_left;

/// Returns the writes that move a LeaderWorkerSet one step towards its spec.
pub fn plan(snapshot: &LwsSnapshot, now: Timestamp) -> LwsPlan {
    let lws = &*snapshot.lws;
    // Whether the pods are deleted or orphaned is up to the garbage collector, unless a finalizer
    // stalls it. Once the leaders are deleted, the group controller applies `podTerminationPolicy`.
    if lws.meta.is_terminating() {
        let steps = ownership::stop_lingering_child(snapshot)
            .into_iter()
            .collect();
        return LwsPlan::without_status(Plan {
            steps,
            ..Plan::default()
        });
    }
    if lws.unsupported.is_undecodable() {
        return LwsPlan::without_status(report_undecodable(lws, now));
    }
    let context = match LwsContext::new(snapshot) {
        Ok(context) => context,
        Err(blocked) => return LwsPlan::without_status(wait(blocked)),
    };

    // Decide the next rollout step, and whether the template of the spec may be used.
    let rollout = LeaderRollout::decide(&context, now);
    let rejection = template_check::known_rejection(&context);
    let reverted = match rejection {
        Some(_) => template_check::with_previous_template(snapshot),
        None => None,
    };
    let parking = Parking::decide(&context, now);
    let parked = parking.as_ref().and_then(Parking::context);
    let is_parked = parked.is_some();
    let verdict = match parked {
        Some(previous) => TemplateVerdict::KeepPrevious {
            previous: Box::new(previous),
            retries: false,
        },
        None => template_check::assess(rejection.as_ref(), reverted.as_ref()),
    };

    let mut builder = LwsPlanBuilder::new(&lws.meta);
    let emitted = match verdict {
        TemplateVerdict::FollowSpec | TemplateVerdict::Retry => {
            emit(&context, &rollout, &mut builder, now)
        }
        TemplateVerdict::KeepPrevious { previous, retries } => {
            let rollout = LeaderRollout::decide(&previous, now);
            let emitted = emit(&previous, &rollout, &mut builder, now);
            // The dry runs come last, because a failed one skips all later steps.
            if retries {
                template_check::dry_run(&context, &mut builder);
            }
            emitted
        }
    };
    let yielding = yielding::assess(snapshot, now);
    for delay in [next_timer(snapshot, now), yielding.requeue_after]
        .into_iter()
        .flatten()
    {
        builder.requeue_after(delay);
    }
    if let Some(delay) = overruled::requeue_delay(&context, now) {
        builder.requeue_after(delay);
    }

    let unneeded = match &emitted.scheduling {
        Some(scheduling) => scheduling.unused.clone(),
        None => Vec::new(),
    };
    // The status refers to the spec, whichever template is reconciled.
    let status_input = LwsStatusInput {
        revision_key: context.revision.key.clone(),
        group_input: rollout.status_input(&context),
        is_parked,
        workload: emitted.workload,
        scheduling: emitted.scheduling,
        yields: yielding.status,
        unreplaced_groups: rollout.unreplaced_groups(&context, now),
    };
    LwsPlan {
        plan: builder.finish(),
        status_input: Some(status_input),
        unneeded,
        rejection,
    }
}

/// Appends the writes for the template of `context`, in the order in which they are executed.
fn emit(
    context: &LwsContext<'_>,
    rollout: &LeaderRollout<'_>,
    builder: &mut LwsPlanBuilder<'_>,
    now: Timestamp,
) -> Emitted {
    let (snapshot, lws) = (context.snapshot, context.lws);
    builder.warn(revisions::ambiguous_keys(
        &snapshot.revisions,
        &lws.meta.uid,
    ));
    if context.withholds_template {
        children::report_withheld_template(context, builder);
    }

    // Gates come first, so that a failed group is replaced even if a later write keeps failing.
    let places = match rollout {
        LeaderRollout::Ordinal(_) => start::ordinal_places(snapshot, now),
        LeaderRollout::Hash(rollout) => rollout.places(context, now),
    };
    let starts = start::decide(snapshot, places);
    match rollout {
        LeaderRollout::Ordinal(_) => builder.warn(ordinal::groups::mislabeled_leaders(snapshot)),
        // This must succeed before a gate is removed, or the group would start with a count of 0.
        LeaderRollout::Hash(_) => {
            update_restart_counts(context, builder, &start::writes::starting(&starts));
        }
    }
    start::writes::emit(snapshot, &starts, builder, now);

    // Ownership precedes the rollout, so that replacing a group deletes no claim by accident.
    ownership::reconcile(context, builder);

    // Nothing is stored for a new template before the API server has accepted it.
    if template_check::is_needed(context) {
        template_check::dry_run(context, builder);
    }
    children::create_revision(context, builder);

    let next_step = match rollout {
        LeaderRollout::Ordinal(rollout) => {
            rollout.prune_restart_counts(context, builder);
            Some(rollout.next)
        }
        LeaderRollout::Hash(_) => None,
    };

    let retry = CreateRetry::decide(snapshot, now);

    // The gang scheduling objects must exist before the pods that refer to them.
    let (readiness, scheduling) = scheduling::prepare_gangs(context, builder, next_step, now);
    let workload = match (readiness, rollout) {
        (GangReadiness::Blocked, _) => None,
        (GangReadiness::Ready(pod_group), LeaderRollout::Ordinal(rollout)) => {
            Some(rollout.write_leaders(context, builder, pod_group.as_ref(), retry.as_ref(), now))
        }
        (GangReadiness::Ready(pod_group), LeaderRollout::Hash(rollout)) => {
            Some(rollout.write_leaders(context, builder, pod_group.as_ref(), retry.as_ref(), now))
        }
    };

    children::reconcile_disruption_budget(context, builder);
    if let Some(retry) = &retry {
        retry.mark_worker_sets(builder);
        // The check in front of these deletions would conflict with our own write, and abort the
        // reconcile. They are left to the one that a changed StatefulSet triggers.
        if workload.as_ref().is_none_or(|write| !write.is_planned) {
            retry.delete_surplus_leaders(lws, builder);
        }
    }
    Emitted {
        workload,
        scheduling,
    }
}

/// The fields of [`LwsStatusInput`] that are known only once the writes are planned.
struct Emitted {
    workload: Option<WorkloadWrite>,
    scheduling: Option<SchedulingStatus>,
}

/// The decision on how far the leaders may be scaled and updated, by `groupIdentity`.
enum LeaderRollout<'a> {
    Ordinal(OrdinalRollout<'a>),
    Hash(HashRollout<'a>),
}

impl<'a> LeaderRollout<'a> {
    fn decide(context: &LwsContext<'a>, now: Timestamp) -> Self {
        match context.lws.spec.group_identity() {
            GroupIdentity::Ordinal => Self::Ordinal(OrdinalRollout::decide(context, now)),
            GroupIdentity::Hash => Self::Hash(HashRollout::decide(context, now)),
        }
    }

    fn status_input(&self, context: &LwsContext<'_>) -> GroupStatusInput {
        match self {
            Self::Ordinal(rollout) => GroupStatusInput::Ordinal(rollout.status_input(context)),
            Self::Hash(_) => GroupStatusInput::Hash(HashRollout::status_input(context)),
        }
    }

    fn unreplaced_groups(&self, context: &LwsContext<'_>, now: Timestamp) -> Vec<String> {
        match self {
            Self::Ordinal(_) => Vec::new(),
            Self::Hash(rollout) => rollout.unreplaced_groups(context, now),
        }
    }
}

/// Returns a plan without writes that tries again later.
fn wait(blocked: Blocked) -> Plan {
    match blocked {
        Blocked::Leftover => Plan {
            requeue_after: Some(LEFTOVER_REQUEUE_DELAY),
            ..Plan::default()
        },
        // Guessing the limits could take down more groups than the user allows.
        Blocked::InvalidLimit(error) => Plan {
            errors: vec![PlanError::new(error.to_string())],
            ..Plan::default()
        },
    }
}

/// Returns the delay until a group becomes available, the failure of a node expires or the progress
/// deadline passes.
///
/// The stored deadline is enough, because writing a new one triggers another reconcile.
fn next_timer(snapshot: &LwsSnapshot, now: Timestamp) -> Option<Duration> {
    let (spec, status) = (&snapshot.lws.spec, &snapshot.lws.status);
    let delays = [
        snapshot.availability.requeue_after(now),
        snapshot
            .failure_log
            .as_ref()
            .and_then(|log| node_failures::requeue_after(log, now)),
        time_left(
            status.rollout_progress.as_ref(),
            spec.progress_deadline_seconds,
            now,
        ),
    ];
    delays.into_iter().flatten().min()
}

/// Sets the condition that names the undecodable field, and keeps the rest of the status.
fn report_undecodable(lws: &Lws, now: Timestamp) -> Plan {
    let mut status = lws.status.clone();
    let generation = lws.meta.generation;
    let Some(event) = lws
        .unsupported
        .report(lws, generation, &mut status.conditions, now)
    else {
        return Plan::default();
    };
    let intent = Intent::patch_status(
        Target::of(Kind::LeaderWorkerSet, &lws.meta),
        Precondition::unchanged(&lws.meta),
        lws_status_patch(&status),
    );
    Plan {
        steps: vec![Step::new(Reason::StatusDiffers, intent).event_on_success(event)],
        ..Plan::default()
    }
}
