//! Applies `minReadySeconds` and `progressDeadlineSeconds` to a DisaggregatedSet.
//!
//! Progress is tracked for all roles and slices together, because a role that waits for another
//! one is not stalled.

use std::collections::BTreeSet;

use jiff::Timestamp;
use lws_api::disaggregatedset::Role;
use lws_api::progress::RolloutProgress;
use lws_model::Timers;
use lws_model::numbers::unsigned;
use lws_model::recovery::ROLLOUT_TOLERANCE;
use lws_status::progress::{ObservedRollout, exceeded};

use super::children::DsChild;
use super::priority::outage_since;
use super::readiness::ChildGroup;
use super::scalers::Scalers;
use super::snapshot::DsSnapshot;
use super::targets::desired_roles;

/// Checks whether a new group is ready, but not yet for `minReadySeconds`. A rollout must not rely
/// on it yet.
///
/// Old groups count as soon as they are ready. Otherwise an old revision that has just started
/// would look unavailable and be removed all at once. Also, an old revision that crashes repeatedly
/// would block the rollout.
// Test: `only_ready_groups_of_the_target_wait_for_min_ready_seconds`.
pub(super) fn awaits_min_ready(
    snapshot: &DsSnapshot,
    child: &DsChild,
    group: &ChildGroup,
    timers: &Timers,
) -> bool {
    let role = snapshot.role(child.role());
    let minimum = role.and_then(|role| snapshot.ds.spec.min_ready_seconds_for(role));
    snapshot.is_target(child) && group.is_ready && !group.is_available(minimum, timers)
}

/// Checks whether all new groups of a slice are ready, but some not yet for `minReadySeconds`.
pub(super) fn slice_awaits_min_ready(snapshot: &DsSnapshot, slice: u32, timers: &Timers) -> bool {
    let mut is_waiting = false;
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
        is_waiting |= observation
            .groups
            .iter()
            .any(|group| awaits_min_ready(snapshot, child, group, timers));
    }
    is_waiting
}

/// Returns the next `status.rolloutProgress`, or `None` if no role has a deadline. It is also
/// `None` while the rollout is paused or waits for an evicted group's replacement, so that the
/// deadline restarts afterwards.
pub(super) fn track(
    snapshot: &DsSnapshot,
    is_complete: bool,
    timers: &Timers,
) -> Option<RolloutProgress> {
    if (snapshot.is_paused() || snapshot.awaits_surge_eviction(timers)) && !is_complete {
        return None;
    }
    let ds = &snapshot.ds;
    let any_deadline = ds
        .spec
        .roles
        .iter()
        .find_map(|role| ds.spec.progress_deadline_for(role));
    let stored = ds.status.rollout_progress.as_ref();
    observe_rollout(snapshot, is_complete).track(stored, any_deadline, timers.now)
}

fn observe_rollout(snapshot: &DsSnapshot, is_complete: bool) -> ObservedRollout {
    let incomplete_slices: BTreeSet<u32> = snapshot
        .target_children()
        .filter(|child| child.replicas() > 0 && child.lws.status.ready_replicas <= 0)
        .map(|child| child.slice)
        .collect();
    let counted = |child: &DsChild| {
        // While a role of the slice has no ready group, count at most one group per role as
        // progress. Otherwise an autoscaler that grows another role would keep resetting the
        // progress deadline.
        if incomplete_slices.contains(&child.slice) {
            child.replicas().min(1)
        } else {
            child.replicas()
        }
    };
    let sum_target = |count: fn(&DsChild) -> i32| {
        snapshot
            .target_children()
            .map(|child| unsigned(count(child)).min(counted(child)))
            .fold(0, u32::saturating_add)
    };
    ObservedRollout {
        target: snapshot.target.revision.clone(),
        replicas: desired_groups(snapshot),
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
        old_failed_at: outage_since(snapshot),
    }
}

/// Returns the desired groups of all roles and slices. They are read from the spec and the scalers,
/// so that scaling is noticed before the children change.
fn desired_groups(snapshot: &DsSnapshot) -> u32 {
    let scalers = Scalers::new(&snapshot.ds, &snapshot.scalers);
    let per_slice: u64 = desired_roles(&snapshot.ds.spec, |unit| scalers.replicas(unit))
        .iter()
        .filter_map(|role| role.replicas)
        .sum();
    u32::try_from(per_slice.saturating_mul(snapshot.slices().into())).unwrap_or(u32::MAX)
}

/// Checks whether an unfinished rollout has missed its progress deadline. It includes progress that
/// the status does not show yet, such as progress while the controller was down.
pub(super) fn is_past_deadline(snapshot: &DsSnapshot, timers: &Timers) -> bool {
    let progress = track(snapshot, false, timers);
    exceeded(progress.as_ref(), deadline(snapshot), timers).is_some()
}

/// Returns the longest `progressDeadlineSeconds` among the roles that have unavailable new groups.
/// If there is no such role, all roles count.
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

/// Checks whether at least [`ROLLOUT_TOLERANCE`] (60 seconds) has passed since `since`.
pub(super) fn has_lasted(since: Option<Timestamp>, timers: &Timers) -> bool {
    since.is_some_and(|since| timers.has_expired(since, ROLLOUT_TOLERANCE))
}
