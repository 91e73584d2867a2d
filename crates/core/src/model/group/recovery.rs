//! How long a group that has become unready is given to recover.
//!
//! A busy engine can fail its probe for some seconds, whereas a new group loads for minutes. Until
//! its time is up, a group is *newly unready*, and its unreadiness does not justify its removal.

use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use lws_api::failure::FailurePolicy;

use crate::model::{Lws, Members, Pod, state};

/// The time for which a pod must be unready or unschedulable before a rollout gives up old groups
/// because of it.
// Test: `retirement_exceeds_max_unavailable_once_pods_are_unschedulable_for_a_minute`.
pub const ROLLOUT_TOLERANCE: SignedDuration = SignedDuration::from_secs(60);

/// Returns the time until which an eviction treats a group as newly unready. That lasts for
/// `unreadyDeadlineSeconds`, but at most for its default, because drains have time limits.
// Test: `newly_unready_group_is_kept_until_its_deadline`.
pub fn eviction_deadline(lws: &Lws, group: &Members) -> Option<Timestamp> {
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

/// Returns the time until which a rollout treats a group as newly unready.
///
/// A set without policies does not record whether a group was ready. So a group that has been
/// unready since its first minute counts as still loading.
// Test: `old_group_keeps_its_nodes_during_its_first_unready_minute`.
pub fn rollout_deadline(leader: &Pod, workers: &[Arc<Pod>]) -> Option<Timestamp> {
    let since = last_ready(leader, workers)?;
    if since.duration_since(leader.meta.creation_timestamp?) < ROLLOUT_TOLERANCE {
        return None;
    }
    since.checked_add(ROLLOUT_TOLERANCE).ok()
}

/// Returns the time since which the leader is not Ready, or else a worker. The leader comes first,
/// because a worker can have been unready for hours due to an ignored container.
fn last_ready(leader: &Pod, workers: &[Arc<Pod>]) -> Option<Timestamp> {
    if !leader.ready {
        return leader.ready_transition;
    }
    let unready = workers.iter().filter(|pod| !pod.ready);
    unready.filter_map(|pod| pod.ready_transition).min()
}
