//! Builders for the writes and reports that several parts of the controller share.

use std::time::Duration;

use lws_api::names::annotation;

use crate::model::state::RestartCounts;
use crate::model::{Kind, Meta, Pod, Target, state};
use crate::plan::events::Event;
use crate::plan::metadata_patch::MetadataPatch;
use crate::plan::{
    FailedWrite, Intent, OnError, Plan, PlanError, Precondition, Reason, Step, WriteId,
};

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

/// Makes a ReplicaSet remove `leader` before other ready leaders, but after gated ones. Returns
/// `None` if the leader already has that cost.
pub(super) fn lower_deletion_cost(leader: &Pod) -> Option<Step> {
    let cost = (annotation::POD_DELETION_COST, "-1".to_owned());
    if state::is_stored(&leader.meta, &cost) {
        return None;
    }
    let intent = Intent::patch(
        Target::of(Kind::Pod, &leader.meta),
        Precondition::same_object(&leader.meta),
        MetadataPatch::annotations([cost]).body(),
    );
    Some(Step::new(Reason::SurgeUnneeded, intent).on_error(OnError::Continue))
}
