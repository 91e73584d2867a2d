//! Keeps the old revision of a [stopped](StopCause) rollout through a scale-down to 0.
//!
//! Without replicas, a StatefulSet or Deployment regards its rollout as complete, and would create
//! all later leaders from its new template. So the rollout is *parked*: the write that removes the
//! last groups restores the template that served. The leader workload gets the new one again after
//! it has been scaled up, as if the template had changed during the stop.
// Test: `stopped_rollout_keeps_the_old_template_through_0_replicas`.

use jiff::Timestamp;
use lws_api::names::label;

use super::NewGroups;
use super::cause::StopCause;
use crate::controllers::leaderworkerset::context::LwsContext;
use crate::model::Kind;

/// Returns the key of the old revision to keep, and the cause of the stop. Returns `None` unless
/// the rollout is stopped and has no groups, or is about to have none.
pub(crate) fn decide<'a>(context: &LwsContext<'a>, now: Timestamp) -> Option<(&'a str, StopCause)> {
    let key = revision_to_keep(context).filter(|key| *key != context.revision.key)?;
    let no_groups = NewGroups {
        requested: 0,
        available: 0,
    };
    Some((key, StopCause::assess(context, no_groups, now)?))
}

/// Returns the key of the revision that the next scale-up uses, or `None` while the set has and
/// keeps groups.
fn revision_to_keep<'a>(context: &LwsContext<'a>) -> Option<&'a str> {
    let (snapshot, workload) = (context.snapshot, context.workload.owned()?);
    let stored = workload.meta.label(label::REVISION);
    if workload.desired_replicas() == Some(0) {
        return Some(stored);
    }
    if context.limits.desired_replicas == 0 {
        return Some(serving_revision(context).unwrap_or(stored));
    }
    // A paused Deployment without replicas gives them to the ReplicaSet of its current template.
    let has_replicas = snapshot.replica_sets.values().any(|it| it.replicas > 0);
    if context.kind == Kind::Deployment && !has_replicas {
        return Some(stored);
    }
    None
}

/// Picks among the revisions of the leaders: first a ready one, then an old one, then the oldest.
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
