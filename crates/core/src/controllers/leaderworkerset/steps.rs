//! Builders for the writes and reports that several parts of the controller share.

use std::time::Duration;

use crate::model::state::RestartCounts;
use crate::model::{Kind, Meta};
use crate::plan::events::Event;
use crate::plan::{FailedWrite, Intent, Plan, PlanError, Reason, Step, WriteId};

/// Requeue delay while an object with a needed name is terminating or awaits garbage collection.
pub(super) const LEFTOVER_REQUEUE_DELAY: Duration = Duration::from_secs(5);
/// Retry delay for problems that a user has to resolve, such as a name conflict.
const BLOCKED_RETRY_DELAY: Duration = Duration::from_secs(30);

/// Reports a write that cannot be attempted, and schedules a retry.
pub(super) fn report_blocked(plan: &mut Plan, id: WriteId, event: Event, error: String) {
    plan.events.push(event.clone().with_error(&error));
    plan.errors.push(PlanError::with_retry_after(
        error.clone(),
        BLOCKED_RETRY_DELAY,
    ));
    plan.blocked_writes.push(FailedWrite {
        id,
        event,
        error,
        denial: None,
    });
}

/// Patches the restart counts conditionally, because the group controller updates them too.
pub(super) fn write_restart_counts(lws: &Meta, counts: &RestartCounts, reason: Reason) -> Step {
    let intent = Intent::patch_unchanged(Kind::LeaderWorkerSet, lws, counts.patch());
    Step::new(reason, intent)
}
