//! Plans one reconcile of a DisaggregatedSet: decides what to do, and then lists the writes in
//! order.

use std::time::Duration;

use jiff::Timestamp;
use lws_model::Timers;
use lws_plan::Plan;

use super::output::{DsPlan, DsStatusInput};
use super::snapshot::DsSnapshot;
use super::verdict::{self, DsDecisions, DsVerdict};
use super::writes::DsWrites;

/// The requeue delay while a rollout or another operation is in progress.
const IN_PROGRESS_REQUEUE: Duration = Duration::from_secs(1);

/// Plans the writes of one reconcile, except those of the status.
pub fn plan(snapshot: &DsSnapshot, now: Timestamp) -> DsPlan {
    let timers = Timers::new(now);
    let mut planned = plan_writes(snapshot, &timers);
    planned.plan.requeue(timers.requeue_after());
    planned
}

fn plan_writes(snapshot: &DsSnapshot, timers: &Timers) -> DsPlan {
    // This takes a reconcile of its own, because the later writes would conflict with it.
    let steps = snapshot.claims.finalize(&snapshot.ds);
    if !steps.is_empty() {
        return DsPlan {
            plan: Plan {
                steps,
                ..Plan::default()
            },
            ..DsPlan::default()
        };
    }
    match verdict::assess(snapshot, timers) {
        DsVerdict::Terminating => DsPlan::default(),
        DsVerdict::AdoptOrphans(orphans) => {
            let mut writes = DsWrites::new(snapshot);
            writes.adopt_orphans(&orphans);
            writes.into_adoption()
        }
        DsVerdict::AdoptRevision => {
            let mut writes = DsWrites::new(snapshot);
            writes.report_ignored_children();
            writes.report_observation_errors();
            writes.adopt_revision();
            writes.into_adoption()
        }
        DsVerdict::StatusOnly(decisions) => DsPlan {
            plan: Plan::default(),
            blocked: decisions.blocked_slices(),
            status_input: Some(status_input(&decisions)),
            ignored_children: None,
            scale_delays: decisions.scale_delays,
        },
        DsVerdict::Reconcile(decisions) => reconcile(snapshot, &decisions, timers),
    }
}

fn reconcile(snapshot: &DsSnapshot, decisions: &DsDecisions<'_>, timers: &Timers) -> DsPlan {
    let mut writes = DsWrites::new(snapshot);
    writes.report_ignored_children();
    writes.report_observation_errors();
    writes.remove_slices(decisions.kept_slice);
    writes.reconcile_claims();
    writes.reconcile_scalers(&decisions.scalers, &decisions.missing_scalers);
    // Record each role's `maxUnavailable` before creating its children, so that the value is known
    // if the role is removed later.
    writes.annotate(decisions.targets.as_deref());
    if let Some(targets) = &decisions.targets {
        writes.reconcile_slices(&decisions.slices, targets, &decisions.templates);
    }
    writes.reconcile_disruption_budgets(&decisions.desired, timers);
    writes.release_services();
    // Write the ControllerRevisions last, because no group depends on them.
    writes.record_history();
    writes.retry_dry_runs(&decisions.slices, &decisions.templates);

    // Poll only while work is in progress. Do not poll after a failed template dry run, because a
    // quick retry would fail too.
    if decisions.is_in_progress() && !decisions.templates.has_failed() {
        timers.requeue(IN_PROGRESS_REQUEUE);
    }
    DsPlan {
        blocked: decisions.blocked_slices(),
        status_input: Some(DsStatusInput {
            rejection: decisions.templates.rejection().cloned(),
            name_conflict: writes.name_conflict.take(),
            ..status_input(decisions)
        }),
        ignored_children: writes.ignored_children.take(),
        scale_delays: decisions.scale_delays.clone(),
        plan: writes.into_checked_plan(&decisions.scalers),
    }
}

/// Collects the inputs for the status that are known before any write is planned.
fn status_input(decisions: &DsDecisions<'_>) -> DsStatusInput {
    DsStatusInput {
        desired: decisions.desired.clone(),
        scalers: decisions.scalers.clone(),
        awaits_scalers: decisions.awaits_scalers(),
        invalid_children: decisions.invalid_children(),
        remedy: decisions.slices.iter().find_map(|it| it.remedy.clone()),
        kept_slice: decisions.kept_slice,
        waiting_slices: decisions.waiting_slices(),
        rejection: None,
        name_conflict: None,
    }
}
