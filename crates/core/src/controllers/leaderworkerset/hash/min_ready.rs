//! Passes `minReadySeconds` on to the leader Deployment.
//!
//! The Deployment sees only leader pods. When a worker fails, the group controller makes the leader
//! unready through a readiness gate. If that controller is down, the Deployment would count a
//! broken group as available and delete another old one. So the Deployment gets a higher
//! `minReadySeconds` while a new group is *unconfirmed*: its leader is ready, but not all of its
//! pods have been ready for `minReadySeconds`.

use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::api::apps::v1::DeploymentSpec;
use serde_json::Value;

use super::leaders::{LeaderState, in_revision};
use crate::controllers::leaderworkerset::snapshot::Snapshot;
use crate::model::availability::available_at;
use crate::model::{GroupView, Pod};
use crate::resources::{group_size, spec_patch};

/// The seconds added to `minReadySeconds`, and thus the longest controller outage that is covered.
/// The limit keeps one flapping leader from blocking the rollout indefinitely.
const OUTAGE_MARGIN_SECONDS: i32 = 120;
/// The default `progressDeadlineSeconds` of a Deployment.
const DEFAULT_DEADLINE_SECONDS: i32 = 600;

/// Returns the ready leaders of a revision whose groups are not available yet.
pub(super) fn unconfirmed<'a>(
    snapshot: &'a Snapshot,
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
fn worker_delay(snapshot: &Snapshot, leader: &Pod, now: Timestamp) -> Option<i32> {
    let period = snapshot.lws.spec.min_ready_seconds;
    let delay = match snapshot.availability.available_at(leader) {
        Some(group) => group.duration_since(available_at([leader], period)?),
        None => now.duration_since(leader.ready_transition?),
    };
    delay.as_secs().max(0).try_into().ok()
}

/// Sets `minReadySeconds` of the desired Deployment, so that no `unconfirmed` leader is available.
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
            .saturating_add(OUTAGE_MARGIN_SECONDS)
            .saturating_add(delays.max().unwrap_or(0));
    }
    // The Deployment's own deadline is not used, but it must exceed `minReadySeconds`.
    let patch = spec_patch(&DeploymentSpec {
        min_ready_seconds: Some(seconds.min(i32::MAX - 1)),
        progress_deadline_seconds: Some(seconds.saturating_add(DEFAULT_DEADLINE_SECONDS)),
        ..Default::default()
    });
    json_patch::merge(deployment, &patch);
}
