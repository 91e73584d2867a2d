//! Computes `minReadySeconds` for the leader Deployment.
//!
//! The Deployment sees only leader pods. When a worker fails, the group controller makes the leader
//! unready through a readiness gate. If that controller is down, the Deployment would count a
//! failed group as available and delete another old group. So the Deployment gets a higher
//! `minReadySeconds` until lws has seen each new group become available.

use std::sync::Arc;

use jiff::Timestamp;
use lws_model::availability::available_at;
use lws_model::{GroupView, Pod, Timers};
use lws_policies::hash_leaders::{LeaderState, in_revision};
use lws_resources::group_size;

use crate::snapshot::LwsSnapshot;

/// Seconds added to the Deployment's `minReadySeconds`, so that a rollout does not advance during a
/// controller outage of up to this length. The margin is finite so that one flapping leader cannot
/// block the rollout forever.
const OUTAGE_MARGIN_SECONDS: i32 = 120;

/// Returns a `minReadySeconds` that is high enough for the Deployment to count none of the
/// `not_yet_available` leaders as available.
///
/// For example, with `minReadySeconds: 30`, a new leader becomes ready at second 0, and a worker is
/// briefly unready until second 20. The group is available at second 50, so the Deployment gets 30
/// + 120 + 20 seconds. The reconcile at second 50 restores 30, and the rollout continues.
pub(super) fn seconds(snapshot: &LwsSnapshot, not_yet_available: &[&Pod], now: Timestamp) -> i32 {
    let spec = &snapshot.lws.spec;
    let mut seconds = spec.min_ready_seconds();
    // Without `minReadySeconds`, a ready group is available at once, so add no safety margin.
    // Test: `min_ready_seconds_is_raised_only_for_a_live_ready_leader_with_workers`.
    if seconds == 0 {
        return 0;
    }
    // Raise `minReadySeconds` only if groups have workers, because only a worker can fail without
    // the Deployment noticing.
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

/// Returns the ready leaders of a revision whose group has not yet been fully ready for
/// `minReadySeconds`. Terminating leaders are left out, because the Deployment does not count them.
// Test: `min_ready_seconds_is_raised_only_for_a_live_ready_leader_with_workers`.
pub(super) fn not_yet_available<'a>(
    snapshot: &'a LwsSnapshot,
    revision_key: &str,
    timers: &Timers,
) -> Vec<&'a Pod> {
    in_revision(&snapshot.leaders, revision_key)
        .filter(|leader| LeaderState::from_pod(leader).is_live())
        .filter(|leader| GroupView::of_leader(leader).is_ready_in_deployment())
        .filter(|leader| snapshot.availability.is_waiting(leader, timers))
        .map(Arc::as_ref)
        .collect()
}

/// Returns how many seconds later than its leader the whole group became ready. For a group that is
/// still unready, counts up to `now`.
///
/// A worker can fail and recover before its leader is marked unready. The Deployment sees only the
/// leader, so without this delay it would count the group as available too early.
// Test: `worker_that_became_ready_after_its_leader_raises_min_ready_seconds`.
fn worker_delay(snapshot: &LwsSnapshot, leader: &Pod, now: Timestamp) -> Option<i32> {
    let period = snapshot.lws.spec.min_ready_seconds;
    let delay = match snapshot.availability.available_at(leader) {
        Some(group) => group.duration_since(available_at([leader], period)?),
        None => now.duration_since(leader.ready_transition?),
    };
    delay.as_secs().max(0).try_into().ok()
}
