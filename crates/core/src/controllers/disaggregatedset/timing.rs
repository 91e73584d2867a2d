//! Applies `minReadySeconds` and `progressDeadlineSeconds` to a DisaggregatedSet.
//!
//! Progress is tracked for all roles and slices together, because a role that waits for another
//! one is not stalled.

use std::time::Duration;

use jiff::Timestamp;
use lws_api::disaggregatedset::Role;
use lws_api::progress::RolloutProgress;

use super::children::DsChild;
use super::readiness::ChildGroup;
use super::snapshot::DsSnapshot;
use crate::model::availability::until_next;
use crate::status::node_failures;
use crate::status::progress::{ObservedRollout, time_left};

/// Checks whether a group is *soaking*: it is ready, but not yet for `minReadySeconds`, so a
/// rollout must wait before it relies on the group.
///
/// Old groups count as soon as they are ready. Otherwise a revision that has just started would be
/// drained all at once, or one that crashes repeatedly would block its own replacement.
pub(super) fn is_soaking(
    snapshot: &DsSnapshot,
    child: &DsChild,
    group: &ChildGroup,
    now: Timestamp,
) -> bool {
    let role = snapshot.role(child.role());
    let minimum = role.and_then(|role| snapshot.ds.spec.min_ready_seconds_for(role));
    snapshot.is_target(child) && group.is_ready && !group.is_available(minimum, now)
}

/// Checks whether all new groups of a slice are ready and some are soaking.
pub(super) fn is_slice_soaking(snapshot: &DsSnapshot, slice: u32, now: Timestamp) -> bool {
    let mut has_soaking = false;
    for child in snapshot.children.in_slice(slice) {
        if !snapshot.is_target(child) {
            continue;
        }
        let Some(observation) = snapshot.observation(child) else {
            return false;
        };
        if observation.unready() > 0 {
            return false;
        }
        has_soaking |= observation
            .groups
            .iter()
            .any(|group| is_soaking(snapshot, child, group, now));
    }
    has_soaking
}

/// Returns the next `status.rolloutProgress`, or `None` if no role has a deadline.
pub(super) fn track(
    snapshot: &DsSnapshot,
    is_complete: bool,
    now: Timestamp,
) -> Option<RolloutProgress> {
    let ds = &snapshot.ds;
    let sum_target = |count: fn(&DsChild) -> i32| {
        snapshot
            .target_children()
            .map(|child| unsigned(count(child)).min(child.replicas()))
            .fold(0, u32::saturating_add)
    };
    let rollout = ObservedRollout {
        target: snapshot.target.revision.clone(),
        replicas: snapshot
            .target_children()
            .map(DsChild::full_size)
            .fold(0, u32::saturating_add),
        outdated: snapshot
            .children
            .list
            .iter()
            .filter(|child| !snapshot.is_target(child))
            .map(|child| unsigned(child.lws.status.replicas).max(child.replicas()))
            .fold(0, u32::saturating_add),
        updated: sum_target(|child| child.lws.status.replicas),
        ready: sum_target(|child| child.lws.status.ready_replicas),
        available: sum_target(DsChild::available_replicas),
        is_complete,
    };
    let any_deadline = ds
        .spec
        .roles
        .iter()
        .find_map(|role| ds.spec.progress_deadline_for(role));
    rollout.track(ds.status.rollout_progress.as_ref(), any_deadline, now)
}

/// Returns the deadline in seconds: the longest of the roles whose new groups are not available,
/// or of all roles while the rollout waits for something else.
pub(super) fn deadline(snapshot: &DsSnapshot) -> Option<i32> {
    let spec = &snapshot.ds.spec;
    let is_awaited = |role: &Role| {
        snapshot.target_children().any(|child| {
            child.role() == role.name && unsigned(child.available_replicas()) < child.replicas()
        })
    };
    let awaits_groups = spec.roles.iter().any(is_awaited);
    spec.roles
        .iter()
        .filter(|role| !awaits_groups || is_awaited(role))
        .filter_map(|role| spec.progress_deadline_for(role))
        .max()
}

/// Returns the delay until the deadline passes, the failure of a node expires or an observed group
/// becomes available. For the other groups, the status of their child triggers a reconcile.
pub(super) fn requeue_after(snapshot: &DsSnapshot, now: Timestamp) -> Option<Duration> {
    let mut times = Vec::new();
    for child in &snapshot.children.list {
        let Some(observation) = snapshot.observation(child) else {
            continue;
        };
        for group in &observation.groups {
            times.extend(group.available_at(child.lws.spec.min_ready_seconds));
        }
    }
    let progress = snapshot.ds.status.rollout_progress.as_ref();
    let until_deadline = time_left(progress, deadline(snapshot), now);
    let log = snapshot.failure_log.as_ref();
    let until_expiry = log.and_then(|log| node_failures::requeue_after(log, now));
    [until_next(times, now), until_deadline, until_expiry]
        .into_iter()
        .flatten()
        .min()
}

fn unsigned(count: i32) -> u32 {
    u32::try_from(count).unwrap_or_default()
}
