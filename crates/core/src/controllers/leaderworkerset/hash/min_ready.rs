//! Passes `minReadySeconds` on to the leader Deployment.
//!
//! The Deployment sees only leader pods. When a worker fails, the group controller makes the leader
//! unready through a readiness gate. If that controller is down, the Deployment would count a
//! broken group as available and delete another old one. So the Deployment gets a higher
//! `minReadySeconds` until the controller has seen each new group become available.

use std::sync::Arc;

use jiff::Timestamp;

use crate::controllers::hash_leaders::{LeaderState, in_revision};
use crate::controllers::leaderworkerset::snapshot::LwsSnapshot;
use crate::model::availability::available_at;
use crate::model::{GroupView, Pod};
use crate::resources::group_size;

/// The seconds added to `minReadySeconds`, and thus the longest controller outage that is covered.
/// The limit keeps one flapping leader from blocking the rollout indefinitely.
const OUTAGE_MARGIN_SECONDS: i32 = 120;

/// Returns `minReadySeconds` for the Deployment, so that no `not_yet_available` leader is
/// available.
///
/// For example, with `minReadySeconds: 30`, a new leader becomes ready at second 0, and a worker is
/// briefly unready until second 20. The group is available at second 50, so the Deployment gets 30
/// + 120 + 20 seconds. The reconcile at second 50 restores 30, and the rollout continues.
pub(super) fn seconds(snapshot: &LwsSnapshot, not_yet_available: &[&Pod], now: Timestamp) -> i32 {
    let spec = &snapshot.lws.spec;
    let mut seconds = spec.min_ready_seconds();
    // Without `minReadySeconds`, a ready group is available at once, so there is no period for a
    // margin to protect.
    // Test: `min_ready_seconds_is_raised_only_for_a_live_ready_leader_with_workers`.
    if seconds == 0 {
        return 0;
    }
    // A group without workers needs no margin, because the Deployment sees its only pod.
    // Test: `min_ready_seconds_is_raised_only_for_a_live_ready_leader_with_workers`.
    if !not_yet_available.is_empty() && group_size(spec) > 1 {
        let delays = not_yet_available
            .iter()
            .filter_map(|leader| worker_delay(snapshot, leader, now));
        seconds = seconds
            .saturating_add(OUTAGE_MARGIN_SECONDS)
            .saturating_add(delays.max().unwrap_or(0));
    }
    seconds
}

/// Returns the leaders of the *unconfirmed* groups of a revision: the leader is ready, but not all
/// pods have been ready for `minReadySeconds`. A leader that is leaving is left out, because the
/// Deployment does not count it.
// Test: `min_ready_seconds_is_raised_only_for_a_live_ready_leader_with_workers`.
pub(super) fn not_yet_available<'a>(
    snapshot: &'a LwsSnapshot,
    revision_key: &str,
    now: Timestamp,
) -> Vec<&'a Pod> {
    in_revision(&snapshot.leaders, revision_key)
        .filter(|leader| LeaderState::from_pod(leader).is_live())
        .filter(|leader| GroupView::of_leader(leader).is_ready_in_deployment())
        .filter(|leader| snapshot.availability.is_waiting(leader, now))
        .map(Arc::as_ref)
        .collect()
}

/// Returns the seconds by which a group became ready later than its leader, up to `now`.
///
/// A worker can fail and recover before its leader is marked unready. `minReadySeconds` then starts
/// again for the group, but not for the Deployment.
// Test: `worker_that_became_ready_after_its_leader_raises_min_ready_seconds`.
fn worker_delay(snapshot: &LwsSnapshot, leader: &Pod, now: Timestamp) -> Option<i32> {
    let period = snapshot.lws.spec.min_ready_seconds;
    let delay = match snapshot.availability.available_at(leader) {
        Some(group) => group.duration_since(available_at([leader], period)?),
        None => now.duration_since(leader.ready_transition?),
    };
    delay.as_secs().max(0).try_into().ok()
}
