//! Decides whether the rollout of a LeaderWorkerSet (LWS) is stopped: paused, or past its progress
//! deadline.

pub(super) mod cause;
pub(super) mod old_template;

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use lws_api::names::label;
use lws_api::progress::RolloutProgress;
use lws_model::{Lws, Timers, state};
use lws_policies::capacity::Priority;
use lws_status::progress::exceeded;

use self::cause::StopCause;
use super::context::LwsContext;

/// Counts of the groups of the new revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NewGroups {
    /// The groups that exist, or that the leader workload is trying to create.
    pub requested: u32,
    pub available: u32,
}

impl StopCause {
    /// Returns why a rollout that is in progress must stop, or `None` if it may continue.
    pub(super) fn assess(
        context: &LwsContext<'_>,
        new: NewGroups,
        timers: &Timers,
    ) -> Option<Self> {
        let (snapshot, key) = (context.snapshot, &context.revision.key);
        let set = &snapshot.surge_evictions;
        // If the set falls back to a revision that serves, an eviction gets a surge group of it.
        // Tests: `pause_while_a_drain_waits_beside_a_mistyped_tag`,
        // `fix_that_fails_one_pull_replaces_a_surge_group_that_cannot_start`.
        let mut serving = set
            .available(timers)
            .map(|it| it.leader.meta.label(label::REVISION));
        let is_replacing = set.needs_surge_group(timers)
            && serving.any(|old| snapshot.priority(old, key) == Priority::Fallback)
            && context.limits.desired_replicas > 0;
        Self::by_user_or_deadline(context, new, timers)
            .or(is_replacing.then_some(Self::ReplacingGroup))
    }

    fn by_user_or_deadline(
        context: &LwsContext<'_>,
        new: NewGroups,
        timers: &Timers,
    ) -> Option<Self> {
        let lws = context.lws;
        if context.is_paused {
            return Some(Self::Paused);
        }
        let was_stalled = state::is_rollout_stalled(context.workload.owned()?.meta);
        let deadline = lws.spec.progress_deadline_seconds;
        let is_past_deadline = match &lws.status.rollout_progress {
            Some(progress) => {
                progress.target == progress_target(lws, &context.revision.key)
                    && exceeded(Some(progress), deadline, timers).is_some()
            }
            // A rejected template clears `status.rolloutProgress`, but the previous rollout is
            // still in place. If that rollout had stalled, keep it stopped.
            // Test: `rollout_past_its_deadline_stays_stopped_until_a_template_is_accepted`.
            None => {
                was_stalled && context.reports_rejection() && !context.revision.template_changed
            }
        };
        if !is_past_deadline {
            return None;
        }
        // The deadline can also pass during a controller outage, so stop the rollout only if a new
        // group is unavailable. If there are no new groups, as after a scale-down, keep the
        // previous decision.
        // Test: `stop_needs_an_unavailable_group_to_begin_and_outlasts_it`.
        let is_at_fault = match new.requested {
            0 => was_stalled,
            requested => new.available < requested,
        };
        if is_at_fault {
            Some(Self::DeadlineExceeded)
        } else {
            None
        }
    }
}

/// Returns `status.rolloutProgress.target`, which identifies a rollout by its revision, partition,
/// `maxUnavailable` and `maxSurge`.
///
/// Users edit those limits to unblock a rollout. Including them makes such an edit restart the
/// deadline and resume the rollout.
// Test: `other_limits_restart_the_deadline_of_an_incomplete_rollout_only`.
pub(super) fn progress_target(lws: &Lws, revision_key: &str) -> String {
    let spec = &lws.spec;
    let [unavailable, surge] =
        [spec.max_unavailable(), spec.max_surge()].map(|limit| match limit {
            IntOrString::Int(groups) => groups.to_string(),
            IntOrString::String(percent) => percent,
        });
    format!("{revision_key}/{}/{unavailable}/{surge}", spec.partition())
}

/// Returns `status.rolloutProgress`. If the rollout of `revision_key` is complete, refreshes the
/// [`target`](progress_target) field, so that an edit such as a new `maxSurge` does not look like a
/// new rollout with its own deadline.
pub(super) fn stored_progress(lws: &Lws, revision_key: &str) -> Option<RolloutProgress> {
    let mut progress = lws.status.rollout_progress.clone()?;
    let has_revision = progress.target.split('/').next() == Some(revision_key);
    if has_revision && progress.last_progress_time.is_none() {
        progress.target = progress_target(lws, revision_key);
    }
    Some(progress)
}
