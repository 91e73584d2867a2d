//! How long a group that has become unready is given to recover.
//!
//! A busy model server can fail its probe for a few seconds, but a replacement takes minutes to
//! load. So rollouts and evictions first treat an unready group as *newly unready*, and do not
//! remove it for being unready.

use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use lws_api::failure::FailurePolicy;

use crate::{Group, Lws, Pod, state};

/// How long a rollout waits for an unready or unschedulable pod before it deletes old groups
/// because of that pod.
// Test: `retirement_exceeds_max_unavailable_once_pods_are_unschedulable_for_a_minute`.
pub const ROLLOUT_TOLERANCE: SignedDuration = SignedDuration::from_secs(60);

/// Returns the time until which an unready group is expected to recover, so that its unreadiness is
/// no reason to allow an eviction. Returns `None` if the group has never been ready.
///
/// The period is `unreadyDeadlineSeconds`, capped at that field's default because node drains have
/// time limits.
// Test: `newly_unready_group_is_kept_until_its_deadline`.
pub fn eviction_deadline(lws: &Lws, group: &Group) -> Option<Timestamp> {
    if !state::was_ready(&group.leader.meta) {
        return None;
    }
    let limit = FailurePolicy::DEFAULT_UNREADY_DEADLINE_SECONDS;
    let policy = lws.spec.failure_policy.as_ref();
    let seconds = policy.and_then(FailurePolicy::unready_deadline_seconds);
    let period = SignedDuration::from_secs(seconds.unwrap_or(limit).min(limit).into());
    let since = last_ready(&group.leader, &group.workers)?;
    since.checked_add(period).ok()
}

/// Returns the time until which a rollout expects an unready group to recover, and so does not
/// delete it for being unready.
///
/// Returns `None` if the group has been unready since its first minute, because it is probably
/// still loading its model. This is a guess, since not every set records whether a group was ever
/// ready.
// Test: `failed_probe_does_not_let_a_pending_rollback_take_the_last_group`.
pub fn rollout_deadline(leader: &Pod, workers: &[Arc<Pod>]) -> Option<Timestamp> {
    let since = last_ready(leader, workers)?;
    if since.duration_since(leader.meta.creation_timestamp?) < ROLLOUT_TOLERANCE {
        return None;
    }
    since.checked_add(ROLLOUT_TOLERANCE).ok()
}

/// Returns the time at which the leader became unready. If the leader is Ready, returns the
/// earliest such time of a worker. The leader takes precedence, because a container that
/// `failurePolicy` ignores can keep a worker unready for hours.
fn last_ready(leader: &Pod, workers: &[Arc<Pod>]) -> Option<Timestamp> {
    if !leader.ready {
        return leader.ready_transition;
    }
    let unready = workers.iter().filter(|pod| !pod.ready);
    unready.filter_map(|pod| pod.ready_transition).min()
}
