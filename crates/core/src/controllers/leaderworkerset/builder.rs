//! Collects the writes of a reconcile, and guards those that a stale spec would make harmful.

use std::time::Duration;

use crate::model::state::RestartCounts;
use crate::model::{Kind, Meta};
use crate::plan::batch::truncate_messages;
use crate::plan::events::Event;
use crate::plan::ownership::check_owner;
use crate::plan::{FailedWrite, Intent, OnError, Plan, PlanError, Purpose, Reason, Step, WriteId};

/// Requeue delay while an object with a needed name is terminating or awaits garbage collection.
pub(super) const LEFTOVER_REQUEUE_DELAY: Duration = Duration::from_secs(5);
/// Retry delay for problems that a user has to resolve, such as a name conflict.
const BLOCKED_RETRY_DELAY: Duration = Duration::from_secs(30);

/// The plan for a LeaderWorkerSet (LWS) while it is being built. It can only be appended to.
pub(crate) struct LwsPlanBuilder<'a> {
    lws: &'a Meta,
    plan: Plan,
    /// Whether a step so far patches the LWS. Each such patch fails if the cached LWS is stale, and
    /// then skips the remaining steps.
    is_spec_checked: bool,
}

impl<'a> LwsPlanBuilder<'a> {
    pub fn new(lws: &'a Meta) -> Self {
        Self {
            lws,
            plan: Plan::default(),
            is_spec_checked: false,
        }
    }

    pub fn push(&mut self, step: Step) {
        self.plan.steps.push(step);
    }

    /// Appends the steps, events, errors and requeue delay of a plan that was built elsewhere.
    pub fn append(&mut self, other: Plan) {
        self.plan.steps.extend(other.steps);
        self.plan.events.extend(other.events);
        self.plan.errors.extend(other.errors);
        if let Some(delay) = other.requeue_after {
            self.requeue_after(delay);
        }
    }

    /// Makes the steps that follow depend on the cached LWS being current. After a failover, they
    /// could otherwise undo an edit that the previous manager has applied.
    pub fn require_current_spec(&mut self) {
        if !self.is_spec_checked {
            self.check_spec();
        }
    }

    /// Appends a step that aborts the reconcile if the cached LWS is stale at this point.
    pub fn check_spec(&mut self) {
        self.push(check_owner(Kind::LeaderWorkerSet, self.lws));
        self.mark_spec_checked();
    }

    /// Records that the caller has appended a step that fails if the cached LWS is stale.
    pub fn mark_spec_checked(&mut self) {
        self.is_spec_checked = true;
    }

    /// Parses the restart counts. An invalid annotation is only logged, so it blocks no rollout.
    pub fn read_restart_counts(&mut self) -> Option<RestartCounts> {
        match RestartCounts::read(self.lws) {
            Ok(counts) => Some(counts),
            Err(error) => {
                self.warn([error.to_string()]);
                None
            }
        }
    }

    /// Appends a step that stores or checks the restart counts. Its failure skips the remaining
    /// writes, which rely on the counts.
    pub fn push_counts_patch(&mut self, patch: Step) {
        self.push(
            patch
                .purpose(Purpose::RestartCounts)
                .on_error(OnError::SkipToStatus),
        );
        self.mark_spec_checked();
    }

    /// Reports a write that cannot be attempted, and schedules a retry.
    pub fn report_blocked(&mut self, id: WriteId, event: Event, error: String) {
        self.plan.events.push(event.clone().with_error(&error));
        self.plan.errors.push(PlanError::with_retry_after(
            error.clone(),
            BLOCKED_RETRY_DELAY,
        ));
        self.plan.blocked_writes.push(FailedWrite {
            id,
            event,
            error,
            denial: None,
        });
    }

    /// Requeues the LWS after at most `delay`.
    pub fn requeue_after(&mut self, delay: Duration) {
        self.plan.requeue(delay);
    }

    /// Adds an event that depends on no write.
    pub fn event(&mut self, event: Event) {
        self.plan.events.push(event);
    }

    /// Adds log messages about input that is ignored.
    pub fn warn(&mut self, messages: impl IntoIterator<Item = String>) {
        self.plan.warnings.extend(messages);
    }

    /// Returns the finished plan.
    pub fn finish(mut self) -> Plan {
        truncate_messages(&mut self.plan.warnings);
        self.plan
    }
}

/// Patches the restart counts conditionally, because the group controller updates them too.
pub(super) fn write_restart_counts(lws: &Meta, counts: &RestartCounts, reason: Reason) -> Step {
    let intent = Intent::patch_unchanged(Kind::LeaderWorkerSet, lws, counts.patch());
    Step::new(reason, intent)
}
