//! Passes `minReadySeconds` on to the leader Deployment.
//!
//! The Deployment sees only leaders, and a leader learns of a failed worker through its readiness
//! gate. While no manager runs, the Deployment would count a broken group as available and delete
//! another old one. So it gets a longer period until the controller has confirmed each new group.

use jiff::Timestamp;
use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use serde_json::{Value, json};

use super::leaders::{LeaderState, in_revision};
use crate::controllers::leaderworkerset::snapshot::Snapshot;
use crate::resources::group_size;

/// The manager outage that the longer period covers. It is finite, so that a group that keeps
/// failing cannot prevent the others from being counted.
const CONFIRMATION_SECONDS: i32 = 120;
/// The default `progressDeadlineSeconds` of a Deployment.
const DEFAULT_DEADLINE_SECONDS: i32 = 600;

/// Counts the ready leaders of a revision whose groups are not available yet.
pub(super) fn unconfirmed(snapshot: &Snapshot, revision_key: &str, now: Timestamp) -> usize {
    let waiting = snapshot.availability.waiting(now);
    in_revision(&snapshot.leaders, revision_key)
        .filter(|leader| LeaderState::from_pod(leader).is_live())
        .filter(|leader| leader.ready && waiting.contains(&leader.meta.uid))
        .count()
}

/// Sets `minReadySeconds` of the desired Deployment.
pub(super) fn apply(deployment: &mut Value, spec: &LeaderWorkerSetSpec, awaits_confirmation: bool) {
    let mut seconds = spec.min_ready_seconds();
    if seconds == 0 {
        return;
    }
    if awaits_confirmation && group_size(spec) > 1 {
        seconds = seconds.saturating_add(CONFIRMATION_SECONDS);
    }
    // The Deployment's own deadline is not used, but the API server requires it to be greater.
    let fields = json!({
        "minReadySeconds": seconds.min(i32::MAX - 1),
        "progressDeadlineSeconds": seconds.saturating_add(DEFAULT_DEADLINE_SECONDS),
    });
    json_patch::merge(deployment, &json!({"spec": fields}));
}
