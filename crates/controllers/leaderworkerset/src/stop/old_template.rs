//! Keeps the old revision when a [stopped](StopCause) (paused or stalled) rollout is scaled to 0.
//!
//! Without replicas, a StatefulSet or Deployment regards its rollout as complete. The next scale-up
//! would then run only the new, possibly broken template. So the write that removes the last groups
//! also restores the old template. The new template is written again after the next scale-up.
// Test: `stopped_rollout_keeps_the_old_template_through_0_replicas`.

use lws_api::names::label;
use lws_model::{Kind, Timers};

use super::NewGroups;
use super::cause::StopCause;
use crate::context::LwsContext;

/// If a paused or stalled rollout is at 0 replicas or being scaled to 0, returns the key of the old
/// revision to keep and why the rollout is stopped.
pub(crate) fn decide<'a>(
    context: &LwsContext<'a>,
    timers: &Timers,
) -> Option<(&'a str, StopCause)> {
    let key = revision_to_keep(context).filter(|key| *key != context.revision.key)?;
    let no_groups = NewGroups {
        requested: 0,
        available: 0,
    };
    Some((key, StopCause::assess(context, no_groups, timers)?))
}

/// Returns the key of the revision from which a scale-up from 0 replicas creates groups. Returns
/// `None` if the set is neither at 0 replicas nor being scaled to 0.
fn revision_to_keep<'a>(context: &LwsContext<'a>) -> Option<&'a str> {
    let (snapshot, workload) = (context.snapshot, context.workload.owned()?);
    let stored = workload.meta.label(label::REVISION);
    if workload.desired_replicas() == Some(0) {
        return Some(stored);
    }
    if context.limits.desired_replicas == 0 {
        return Some(serving_revision(context).unwrap_or(stored));
    }
    // During a scale-up from 0, keep the Deployment's current template until a ReplicaSet has
    // replicas. Otherwise the paused Deployment would give all replicas to the new revision.
    let has_replicas = snapshot.replica_sets.values().any(|it| it.replicas > 0);
    if context.kind == Kind::Deployment && !has_replicas {
        return Some(stored);
    }
    None
}

/// Returns the revision of the leader that most likely serves. Prefers ready leaders, then those of
/// an old revision, then the oldest.
fn serving_revision<'a>(context: &LwsContext<'a>) -> Option<&'a str> {
    let leaders = context.snapshot.leaders.iter();
    let leader = leaders
        .filter(|leader| !leader.meta.is_terminating())
        .min_by_key(|leader| {
            let is_updated = leader.meta.label(label::REVISION) == context.revision.key;
            (!leader.ready, is_updated, leader.meta.creation_timestamp)
        })?;
    Some(leader.meta.label(label::REVISION))
}
