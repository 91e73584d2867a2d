//! Decides whether the rollout of a LeaderWorkerSet (LWS) is stopped, whatever its `groupIdentity`.

pub(super) mod cause;
pub(super) mod old_template;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use lws_api::progress::RolloutProgress;

use self::cause::StopCause;
use super::context::LwsContext;
use crate::model::{Lws, state};
use crate::status::progress::exceeded;

/// The numbers of groups of the revision that is rolled out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NewGroups {
    /// The groups that exist, or that the leader workload is trying to create.
    pub requested: u32,
    pub available: u32,
}

impl StopCause {
    /// Returns why a rollout that is in progress must stop, or `None` if it may continue.
    pub(super) fn assess(context: &LwsContext<'_>, new: NewGroups, now: Timestamp) -> Option<Self> {
        let lws = context.lws;
        if context.is_paused {
            return Some(Self::Paused);
        }
        let was_stalled = state::is_rollout_stalled(context.workload.owned()?.meta);
        let deadline = lws.spec.progress_deadline_seconds;
        let is_past_deadline = match &lws.status.rollout_progress {
            Some(progress) => {
                progress.target == progress_target(lws, &context.revision.key)
                    && exceeded(Some(progress), deadline, now).is_some()
            }
            // A rejected template clears the progress, but leaves the previous rollout in place.
            // Test: `rollout_past_its_deadline_stays_stopped_until_a_template_is_accepted`.
            None => {
                was_stalled && context.reports_rejection() && !context.revision.template_changed
            }
        };
        if !is_past_deadline {
            return None;
        }
        // The deadline can also pass while the controller cannot write, with no group at fault. A
        // stop ends when the new groups recover, so it begins only if one is unavailable. If a
        // scale-down then removes that group, the stop continues.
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

/// Returns the target of `status.rolloutProgress` for the revision `revision_key`.
///
/// It includes the rolling update configuration. Editing that is how users unblock a rollout, so it
/// must restart the deadline and thereby end a stop.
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

/// Returns `status.rolloutProgress`. A complete rollout of `revision_key` gets the current
/// [target](progress_target), because it stays complete under another configuration.
pub(super) fn stored_progress(lws: &Lws, revision_key: &str) -> Option<RolloutProgress> {
    let mut progress = lws.status.rollout_progress.clone()?;
    let has_revision = progress.target.split('/').next() == Some(revision_key);
    if has_revision && progress.last_progress_time.is_none() {
        progress.target = progress_target(lws, revision_key);
    }
    Some(progress)
}
