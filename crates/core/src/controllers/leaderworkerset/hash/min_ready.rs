//! Passes `minReadySeconds` on to the leader Deployment.
//!
//! The Deployment sees only leaders, and a leader learns of a failed worker through its readiness
//! gate. While no manager runs, the Deployment would count a broken group as available and delete
//! another old one. So it gets a longer period until the controller has confirmed each new group.

use std::sync::Arc;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::leaders::{LeaderState, in_revision};
use crate::controllers::leaderworkerset::snapshot::Snapshot;
use crate::model::Pod;
use crate::model::availability::available_at;
use crate::resources::group_size;

/// The manager outage that the longer period covers. It is finite, so that a leader that keeps
/// becoming unready cannot prevent the others from being counted.
const CONFIRMATION_SECONDS: i32 = 120;
/// The default `progressDeadlineSeconds` of a Deployment.
const DEFAULT_DEADLINE_SECONDS: i32 = 600;

/// Returns the ready leaders of a revision whose groups are not available yet.
pub(super) fn unconfirmed<'a>(
    snapshot: &'a Snapshot,
    revision_key: &str,
    now: Timestamp,
) -> Vec<&'a Pod> {
    let waiting = snapshot.availability.waiting(now);
    in_revision(&snapshot.leaders, revision_key)
        .filter(|leader| LeaderState::from_pod(leader).is_live())
        .filter(|leader| leader.ready && waiting.contains(&leader.meta.uid))
        .map(Arc::as_ref)
        .collect()
}

/// Returns the seconds by which a group became ready later than its leader, up to `now`.
///
/// A worker can fail and recover before the readiness gate closes. That restarts the period of the
/// group, but not the period that the Deployment measures.
fn worker_delay(snapshot: &Snapshot, leader: &Pod, now: Timestamp) -> Option<i32> {
    let period = snapshot.lws.spec.min_ready_seconds;
    let delay = match snapshot.availability.available_at(leader) {
        Some(group) => group.duration_since(available_at([leader], period)?),
        None => now.duration_since(leader.ready_transition?),
    };
    delay.as_secs().max(0).try_into().ok()
}

/// Sets `minReadySeconds` of the desired Deployment, so that it counts no `unconfirmed` leader.
pub(super) fn apply(
    deployment: &mut Value,
    snapshot: &Snapshot,
    unconfirmed: &[&Pod],
    now: Timestamp,
) {
    let spec = &snapshot.lws.spec;
    let mut seconds = spec.min_ready_seconds();
    if seconds == 0 {
        return;
    }
    if !unconfirmed.is_empty() && group_size(spec) > 1 {
        let delays = unconfirmed
            .iter()
            .filter_map(|leader| worker_delay(snapshot, leader, now));
        seconds = seconds
            .saturating_add(CONFIRMATION_SECONDS)
            .saturating_add(delays.max().unwrap_or(0));
    }
    // The Deployment's own deadline is not used, but the API server requires it to be greater.
    let fields = json!({
        "minReadySeconds": seconds.min(i32::MAX - 1),
        "progressDeadlineSeconds": seconds.saturating_add(DEFAULT_DEADLINE_SECONDS),
    });
    json_patch::merge(deployment, &json!({"spec": fields}));
}
