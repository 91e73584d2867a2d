//! Chooses the response to a pod failure: recreate the group, wait for its backoff, or stop it.
//!
//! The restart budget (`maxGroupRestarts`) and the backoff come from the current spec instead of
//! the group's revision, so edits apply without a rollout.

use std::time::Duration;

use jiff::Timestamp;
use lws_api::failure::FailureAction;
use lws_api::names::label;

use super::context::GroupContext;
use super::timers::Timers;
use super::{backoff, exhausted, steps};
use crate::model::state::RestartCounts;
use crate::model::{Kind, Target, state};
use crate::plan::events::Action;
use crate::plan::metadata_patch::MetadataPatch;
use crate::plan::{Intent, Intervention, PlanError, PodFailureCause, Precondition, Reason, Step};

/// The response to a pod failure.
pub(super) enum Response {
    /// The group is recreated now.
    Recreate {
        cause: PodFailureCause,
        /// The restart counts including this restart, unless they stay as they are.
        counts: Option<RestartCounts>,
    },
    /// The group is too young, and is marked for recreation after `wait`.
    StartBackoff {
        cause: PodFailureCause,
        /// How often the group has been recreated.
        restarts: i32,
        wait: Duration,
    },
    /// The group is already marked, and its backoff has not ended.
    ContinueBackoff,
    /// A `FailGroup` rule matched, so the group becomes exhausted.
    StopByRule(PodFailureCause),
    /// No restart is left, so the group becomes exhausted.
    StopByBudget(PodFailureCause),
    /// The stored restart counts are malformed.
    InvalidCounts(PlanError),
}

/// Applies the action of the failure policy, the restart budget and the backoff, in that order.
pub(super) fn choose(
    group: &GroupContext<'_>,
    cause: PodFailureCause,
    action: FailureAction,
    timers: &mut Timers,
) -> Response {
    if action == FailureAction::FailGroup {
        return Response::StopByRule(cause);
    }
    let uncounted = |cause| Response::Recreate {
        cause,
        counts: None,
    };
    let template = &group.lws.spec.leader_worker_template;
    if template.max_group_restarts.is_none() && template.restart_backoff.is_none() {
        return uncounted(cause);
    }
    let mut counts = match exhausted::counts(group.lws, group.leader) {
        Ok(counts) => counts,
        Err(error) => return Response::InvalidCounts(error),
    };
    let leader = &group.leader.meta;
    let (revision, index) = (leader.label(label::REVISION), group.index());
    // This leader's restart is already counted, but its deletion failed or was interrupted.
    if counts.is_charged(revision, index, &leader.uid) {
        return uncounted(cause);
    }
    let restarts = counts.get(revision, index);
    let is_counted = action != FailureAction::RecreateGroupAndIgnoreMaxRestarts;
    if is_counted
        && let Some(budget) = template.max_group_restarts
        && restarts >= budget
    {
        return Response::StopByBudget(cause);
    }
    if let Some(settings) = &template.restart_backoff
        && let Some(wait) =
            backoff::remaining_backoff(settings, restarts, leader.creation_timestamp, timers.now)
    {
        timers.requeue(wait);
        if group.leader.is_recreate_pending() {
            return Response::ContinueBackoff;
        }
        return Response::StartBackoff {
            cause,
            restarts,
            wait,
        };
    }
    if !is_counted {
        return uncounted(cause);
    }
    counts.charge(revision, index, &leader.uid);
    Response::Recreate {
        cause,
        counts: Some(counts),
    }
}

/// Stores the restart counts.
pub(super) fn store_counts(group: &GroupContext<'_>, counts: &RestartCounts) -> Step {
    let leader = &group.leader.key().name;
    steps::patch_lws(group.lws, counts.patch(), Reason::GroupFailed)
        .context(format!("updating group restart count for {leader}"))
}

/// Annotates the leader for recreation. The group is then recreated even if the failed pod is
/// replaced or the manager restarts during the backoff.
pub(super) fn start_backoff(
    group: &GroupContext<'_>,
    cause: PodFailureCause,
    restarts: i32,
    wait: Duration,
    now: Timestamp,
) -> Step {
    let note = format!(
        "Pod {} failed; recreation of group {} waits {}s (restart backoff, {restarts} recreations so far): {cause}",
        cause.pod,
        group.index(),
        backoff::ceil_seconds(wait)
    );
    let event = group.event("GroupRestartBackoff", Action::Update, note);
    let body = MetadataPatch::annotations([state::encode_recreate_pending(now)]).body();
    let leader = &group.leader.meta;
    let intent = Intent::patch(
        Target::of(Kind::Pod, leader),
        Precondition::same_object(leader),
        body,
    );
    Step::intervene(Intervention::Backoff, intent)
        .event_on_success(event)
        .caused_by(cause)
}
