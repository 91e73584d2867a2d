//! Turns the verdict for a namespace into status writes.

use std::time::Duration;

use jiff::Timestamp;
use lws_api::capacity::YieldStatus;

use super::snapshot::CapacitySnapshot;
use super::verdict::{self, YieldVerdict};
use super::{failure_expiry, yields};
use crate::model::{Kind, Lws, Target};
use crate::plan::{Intent, OnError, Plan, Precondition, Reason, Step};
use crate::status::patch::yields_patch;

/// The longest requeue delay while a set lacks room. Revisions, StatefulSets and nodes trigger no
/// reconcile.
const RECHECK_INTERVAL: Duration = Duration::from_secs(60);

/// Plans the writes for one namespace. A failed write does not affect the other sets.
pub fn plan(snapshot: &CapacitySnapshot, now: Timestamp) -> Plan {
    let verdict = verdict::decide(snapshot, now);

    let mut plan = Plan::default();
    for set in &snapshot.pending_sets {
        let status = yields::next_status(snapshot, set, &verdict, now);
        if status != set.lws.status.yields {
            plan.steps.push(write_yields(&set.lws, status.as_ref()));
        }
        plan.requeue(RECHECK_INTERVAL);
    }
    for lws in &snapshot.opted_out {
        plan.steps.push(write_yields(lws, None));
    }
    if let YieldVerdict::Wait { until }
    | YieldVerdict::Ungate {
        recheck_at: Some(until),
    } = verdict
    {
        plan.requeue(until.duration_since(now).unsigned_abs());
    }
    // Node failures are written last, because that changes the resource version that the writes of
    // `status.yields` require.
    for log in &snapshot.failure_logs {
        plan.steps.extend(failure_expiry::update(log, now));
        if let Some(delay) = failure_expiry::requeue_after(log, now) {
            plan.requeue(delay);
        }
    }
    plan
}

fn write_yields(lws: &Lws, status: Option<&YieldStatus>) -> Step {
    let intent = Intent::patch_status(
        Target::of(Kind::LeaderWorkerSet, &lws.meta),
        Precondition::unchanged(&lws.meta),
        yields_patch(status),
    );
    Step::new(Reason::YieldsDiffer, intent).on_error(OnError::Continue)
}
