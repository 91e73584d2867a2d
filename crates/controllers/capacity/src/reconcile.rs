//! Plans the status writes of the capacity controller for one namespace.

use std::time::Duration;

use jiff::Timestamp;
use lws_api::capacity::ReclaimStatus;
use lws_model::{Kind, Lws, Target, Timers};
use lws_plan::{Intent, OnError, Plan, Precondition, Reason, Step};
use lws_status::patch::replace_reclaims;

use super::snapshot::CapacitySnapshot;
use super::verdict::{self, ReclaimVerdict};
use super::{failure_expiry, reclaims};

/// The longest requeue delay while a set lacks capacity. The controller must poll, because changes
/// to revisions, StatefulSets and nodes do not trigger it.
const RECHECK_INTERVAL: Duration = Duration::from_secs(60);

/// Plans the writes for one namespace. A failed write does not affect the other sets.
pub fn plan(snapshot: &CapacitySnapshot, now: Timestamp) -> Plan {
    let verdict = verdict::decide(snapshot, now);

    let mut plan = Plan::default();
    for set in &snapshot.pending_sets {
        let status = reclaims::next_status(snapshot, set, &verdict, now);
        if status != set.lws.status.reclaims {
            plan.steps.push(write_reclaims(&set.lws, status.as_ref()));
        }
        plan.requeue(RECHECK_INTERVAL);
    }
    for lws in &snapshot.opted_out {
        plan.steps.push(write_reclaims(lws, None));
    }
    if let ReclaimVerdict::Wait { until }
    | ReclaimVerdict::Ungate {
        recheck_at: Some(until),
    } = verdict
    {
        plan.requeue(until.duration_since(now).unsigned_abs());
    }
    // Write `status.nodeFailures` last. The write changes the set's resourceVersion, so a later
    // write of `status.reclaims` would conflict.
    let timers = Timers::new(now);
    for log in &snapshot.failure_logs {
        plan.steps.extend(failure_expiry::update(log, &timers));
    }
    plan.requeue(timers.requeue_after());
    plan
}

fn write_reclaims(lws: &Lws, status: Option<&ReclaimStatus>) -> Step {
    let intent = Intent::patch_status(
        Target::of(Kind::LeaderWorkerSet, &lws.meta),
        Precondition::unchanged(&lws.meta),
        replace_reclaims(lws.status.reclaims.as_ref(), status),
    );
    Step::new(Reason::ReclaimsDiffer, intent).on_error(OnError::Continue)
}
