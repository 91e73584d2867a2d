//! Plans the writes of a LeaderWorkerSet (LWS) reconcile from one snapshot.
//!
//! Only objects that the LWS controls are changed, apart from its orphans, which are adopted or
//! replaced. The status is planned afterwards, from the outcome of these writes.

use jiff::Timestamp;
use lws_api::leaderworkerset::GroupIdentity;
use lws_model::{Kind, Lws, Target, Timers};
use lws_plan::batch::truncate_messages;
use lws_plan::events::Event;
use lws_plan::ownership::check_owner;
use lws_plan::{Intent, OnError, Plan, PlanError, Precondition, Purpose, Reason, Step};
use lws_policies::disruption::surge_evictions;
use lws_status::patch::replace_status;
use lws_status::unsupported;

use super::context::{Blocked, LwsContext};
use super::hash::verdict::HashRollout;
use super::output::{GroupStatusInput, LwsPlan, LwsStatusInput};
use super::restart_counts::CountsChange;
use super::snapshot::LwsSnapshot;
use super::start::WaitReason;
use super::steps::{LEFTOVER_REQUEUE_DELAY, lower_deletion_cost, write_restart_counts};
use super::template::selection::{self, TemplateSource};
use super::template::{revisions, template_check};
use super::verdict::{LeaderRollout, LwsVerdict};
use super::{children, events, ordinal, ownership, start};

/// Returns the writes that move a LeaderWorkerSet one step towards its spec.
pub fn plan(snapshot: &LwsSnapshot, now: Timestamp) -> LwsPlan {
    let timers = Timers::new(now);
    let mut planned = plan_writes(snapshot, &timers);
    planned.plan.requeue(timers.requeue_after());
    planned
}

fn plan_writes(snapshot: &LwsSnapshot, timers: &Timers) -> LwsPlan {
    let lws = &*snapshot.lws;
    // This takes a reconcile of its own, because the later writes would conflict with it.
    let steps = ownership::claims::finalize(snapshot);
    if !steps.is_empty() {
        return LwsPlan::without_status(Plan {
            steps,
            ..Plan::default()
        });
    }
    // Leave the pods of a deleted LWS to the garbage collector. If another program's finalizer
    // blocks the collection of a role or of a `Parallel` set, delete the leader workload here, so
    // that the groups stop.
    if lws.meta.is_terminating() {
        let steps = ownership::stop_child_held_by_finalizer(snapshot)
            .into_iter()
            .collect();
        return LwsPlan::without_status(Plan {
            steps,
            ..Plan::default()
        });
    }
    if lws.unsupported.is_undecodable() {
        let mut plan = report_undecodable(lws, timers);
        report_gated_leaders(snapshot, &WaitReason::InvalidSpec, &mut plan, timers);
        return LwsPlan::without_status(plan);
    }
    let context = match LwsContext::new(snapshot) {
        Ok(context) => context,
        Err(blocked) => return LwsPlan::without_status(wait(snapshot, blocked, timers)),
    };

    // Select the template to run (normally that of the spec), and decide which writes it requires.
    let rejection = template_check::known_rejection(&context);
    let template = selection::select(&context, rejection.as_ref(), timers);
    let reverted = template.reverted_context();
    let effective = reverted.as_ref().unwrap_or(&context);
    let rollout = LeaderRollout::decide(&context, timers);
    let verdict = match &reverted {
        Some(reverted) => {
            LwsVerdict::decide(reverted, &LeaderRollout::decide(reverted, timers), timers)
        }
        None => LwsVerdict::decide(&context, &rollout, timers),
    };

    // The status always compares the groups with the spec, even if an earlier template is applied.
    let (group_input, unreplaced_groups) = match &rollout {
        LeaderRollout::Ordinal(rollout) => (
            GroupStatusInput::Ordinal(rollout.status_input(&context)),
            Vec::new(),
        ),
        LeaderRollout::Hash(rollout) => (
            GroupStatusInput::Hash(HashRollout::status_input(&context)),
            rollout.unreplaced_groups(&context, timers),
        ),
    };
    let scheduling = verdict.gangs.as_ref().map(|gangs| gangs.status.clone());
    let unneeded = scheduling.iter().flat_map(|it| it.unused.clone()).collect();
    let status_input = LwsStatusInput {
        revision_key: context.revision.key.clone(),
        group_input,
        template: template.source,
        workload: verdict.workload.as_ref().and_then(|it| it.write.clone()),
        scheduling,
        unreplaced_groups,
        replacements: verdict.replacements.entries.clone(),
    };

    let mut plan = Plan {
        warnings: warnings(snapshot, &verdict),
        ..Plan::default()
    };
    let restored = events::template_restored(&context, effective, template.source);
    emit(effective, verdict, restored, &mut plan, timers);
    // Retry the dry run of a rejected template last, because a failed dry run skips all later
    // steps.
    if let TemplateSource::PreviousBecauseRejected {
        is_permanent: false,
    } = template.source
    {
        template_check::dry_run(&context, &mut plan);
    }
    LwsPlan {
        plan,
        status_input: Some(status_input),
        unneeded,
        rejection,
    }
}

/// Appends the writes that carry out `verdict`, in the order in which they are executed. `restored`
/// is the event to emit if the leader workload is reverted to an old template.
fn emit(
    context: &LwsContext<'_>,
    verdict: LwsVerdict<'_>,
    restored: Option<Event>,
    plan: &mut Plan,
    timers: &Timers,
) {
    if context.defers_template {
        children::report_deferred_template(context, plan);
    }

    // Remove scheduling gates first, so that a failed group is replaced even if a later write keeps
    // failing.
    let spec_check = spec_check(context, &verdict);
    if verdict.counts.precedes_starts {
        plan.steps.extend(spec_check);
        start::writes::emit(context.snapshot, &verdict.starts, plan, timers);
    } else {
        start::writes::emit(context.snapshot, &verdict.starts, plan, timers);
        plan.steps.extend(spec_check);
    }

    // Correct owner references before the rollout, so that replacing a group does not delete its
    // PersistentVolumeClaims.
    plan.steps.extend(verdict.corrections.steps);

    if verdict.needs_dry_run {
        template_check::dry_run(context, plan);
    }
    children::create_revision(context, plan);

    // The gang scheduling objects must exist before the pods that refer to them.
    if let Some(gangs) = verdict.gangs {
        plan.steps.extend(gangs.plan.steps);
        plan.events.extend(gangs.plan.events);
        plan.errors.extend(gangs.plan.errors);
        plan.requeue(gangs.plan.requeue_after);
    }
    let mut workarounds = Vec::new();
    if let Some(mut workload) = verdict.workload {
        workload.on_update.extend(restored);
        for workaround in &workload.workarounds {
            workarounds.extend(children::workaround_steps(context.lws, workaround));
        }
        for leader in &workload.unneeded_surge_groups {
            plan.steps.extend(lower_deletion_cost(leader));
        }
        children::write_workload(context, plan, workload);
    }
    children::write_pdbs(context, plan, verdict.pdbs);
    if let Some(retry) = &verdict.retry {
        retry.annotate_dependents(plan);
    }
    // The workarounds come last, because a failure in one of them skips all later steps.
    plan.steps.extend(workarounds);
    for group in &verdict.replacements.releases {
        plan.steps
            .extend(surge_evictions::release(context.lws, group));
    }
}

/// Returns a conditional write of the LWS, which fails if the cached LWS is stale and so prevents
/// the later writes. If the restart counts have changed, their patch is that write. Returns `None`
/// if no check is needed.
fn spec_check(context: &LwsContext<'_>, verdict: &LwsVerdict<'_>) -> Option<Step> {
    let lws = &context.lws.meta;
    let patch = match &verdict.counts.change {
        CountsChange::Inherit(counts) => write_restart_counts(lws, counts, Reason::CountInherited),
        CountsChange::Prune(counts) => write_restart_counts(lws, counts, Reason::CountsObsolete),
        CountsChange::None if verdict.counts.precedes_starts => {
            check_owner(Kind::LeaderWorkerSet, lws)
        }
        CountsChange::None if verdict.needs_current_spec(context) => {
            return Some(check_owner(Kind::LeaderWorkerSet, lws));
        }
        CountsChange::None => return None,
    };
    Some(
        patch
            .purpose(Purpose::RestartCounts)
            .on_error(OnError::SkipToStatus),
    )
}

/// Returns log messages about invalid data that the reconcile ignores, such as a leader without a
/// valid index.
fn warnings(snapshot: &LwsSnapshot, verdict: &LwsVerdict<'_>) -> Vec<String> {
    let lws = &snapshot.lws;
    let mut warnings = Vec::from_iter(revisions::ambiguous_keys(
        &snapshot.revisions,
        &lws.meta.uid,
    ));
    if lws.spec.group_identity() == GroupIdentity::Ordinal {
        warnings.extend(ordinal::groups::mislabeled_leaders(snapshot));
    }
    warnings.extend_from_slice(&verdict.counts.warnings);
    truncate_messages(&mut warnings);
    warnings
}

/// Returns a plan without writes that tries again later.
fn wait(snapshot: &LwsSnapshot, blocked: Blocked, timers: &Timers) -> Plan {
    let mut plan = Plan::default();
    let reason = match blocked {
        Blocked::Leftover => {
            plan.requeue(LEFTOVER_REQUEUE_DELAY);
            WaitReason::WorkloadTerminating
        }
        // Report an invalid `maxUnavailable` or `maxSurge` and write nothing. Guessing a value
        // could take down more groups than the user allows.
        Blocked::InvalidLimit(error) => {
            plan.errors.push(PlanError::new(error.to_string()));
            WaitReason::InvalidSpec
        }
    };
    report_gated_leaders(snapshot, &reason, &mut plan, timers);
    plan
}

/// Emits events that say why the gated leaders must wait while the reconcile is blocked.
fn report_gated_leaders(
    snapshot: &LwsSnapshot,
    reason: &WaitReason,
    plan: &mut Plan,
    timers: &Timers,
) {
    start::writes::emit(snapshot, &start::all_wait(snapshot, reason), plan, timers);
}

/// Sets the condition that names the undecodable field, and keeps the rest of the status.
fn report_undecodable(lws: &Lws, timers: &Timers) -> Plan {
    let mut status = lws.status.clone();
    let generation = lws.meta.generation;
    let Some(event) = unsupported::report(
        &lws.unsupported,
        lws,
        generation,
        &mut status.conditions,
        timers.now,
    ) else {
        return Plan::default();
    };
    let intent = Intent::patch_status(
        Target::of(Kind::LeaderWorkerSet, &lws.meta),
        Precondition::unchanged(&lws.meta),
        replace_status(&lws.status, &status),
    );
    Plan {
        steps: vec![Step::new(Reason::StatusDiffers, intent).event_on_success(event)],
        ..Plan::default()
    }
}
