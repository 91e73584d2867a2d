//! Builders for the writes and reports that several parts of the controller share.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use lws_api::names::annotation;
use lws_model::state::RestartCounts;
use lws_model::{Kind, Lws, Meta, Pod, Target, state};
use lws_plan::events::{Action, Event};
use lws_plan::metadata_patch::MetadataPatch;
use lws_plan::{
    FailedWrite, Intent, OnError, Plan, PlanError, Precondition, Reason, Step, WriteId,
};
use lws_status::conditions::{ConditionDetail, announce};

/// Requeue delay while a leftover object, which is terminating or awaits garbage collection, blocks
/// the name of a new object.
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

/// Sets the condition of type `kind` to true, or removes it if `detail` is `None`. If the condition
/// is new or has changed, returns a warning event with `kind` as its reason.
pub(super) fn report_problem(
    lws: &Lws,
    kind: &'static str,
    action: Action,
    detail: Option<ConditionDetail>,
    conditions: &mut Vec<Condition>,
    now: Timestamp,
) -> Option<Event> {
    let Some(detail) = detail else {
        conditions.retain(|condition| condition.type_ != kind);
        return None;
    };
    if !announce(conditions, kind, true, &detail, lws.meta.generation, now) {
        return None;
    }
    Some(Event::warning(lws, kind, action, detail.message))
}

/// Patches the restart counts if the LWS's resource version is unchanged, so that an update by the
/// group controller is not overwritten.
pub(super) fn write_restart_counts(lws: &Meta, counts: &RestartCounts, reason: Reason) -> Step {
    let intent = Intent::patch_unchanged(Kind::LeaderWorkerSet, lws, counts.patch());
    Step::new(reason, intent)
}

/// Lowers the `pod-deletion-cost` of `leader`, so that its ReplicaSet deletes it before other ready
/// leaders, but after gated ones. Returns `None` if the cost is already set.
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
