//! Scales down the active revision as far as availability allows.
//!
//! The terms are defined in the parent module.

use super::bounds::{Bounds, RoleBounds};
use super::window::Window;

/// Returns the next replicas of the active revision, never more than it has.
pub(super) fn next_replicas(bounds: &Bounds) -> Vec<u64> {
    let mut counts = lowest_safe(bounds);
    keep_unready(bounds, &mut counts);
    keep_within_window(bounds, &mut counts);
    keep_complete(bounds, &mut counts);
    // Keeping a role's last group reduces its progress, which moves the window back.
    keep_within_window(bounds, &mut counts);
    // The counts were derived per role, but whether the revision serves depends on all of them.
    // Draining nothing is always safe.
    if is_safe(bounds, &counts) {
        counts
    } else {
        bounds.rows.iter().map(|row| row.active.replicas).collect()
    }
}

/// Checks that a scale-down leaves every role at its floor, or no worse off than it is.
///
/// The second case lets a rollout replace a revision that is already broken. The requirement counts
/// all ready groups, but only committed ones can meet it, so a group that the previous drain is
/// still removing cannot justify the next drain.
pub(super) fn is_safe(bounds: &Bounds, counts: &[u64]) -> bool {
    let pairs = || bounds.rows.iter().zip(counts);
    if pairs().all(|(row, count)| row.active.lost_at(*count) == 0) {
        return true;
    }
    let left = serving_after(bounds, counts);
    pairs().zip(left).all(|((row, count), left)| {
        let removed = row.active.lost_at(*count);
        let committed_left = row.committed_elsewhere + row.active.committed.saturating_sub(removed);
        // A role that loses no group itself still stops serving if another role loses its last.
        let keeps_serving = removed == 0 && left > 0
            || row.serving_elsewhere() + left >= row.total_serving.min(row.floor);
        // Ready groups are protected even while their revision does not serve: they can take
        // minutes to start, and serve again as soon as the missing role recovers.
        let keeps_ready = removed == 0 || committed_left >= row.total_ready.min(row.floor);
        (bounds.allows_outage || keeps_serving) && keeps_ready
    })
}

/// Returns the serving groups of the active revision at `counts`. All are 0 if a required role
/// loses its last ready group.
fn serving_after(bounds: &Bounds, counts: &[u64]) -> Vec<u64> {
    let left = |(row, count): (&RoleBounds, &u64)| {
        let removed = row.active.lost_at(*count);
        row.active_serving.saturating_sub(removed)
    };
    let left: Vec<u64> = bounds.rows.iter().zip(counts).map(left).collect();
    let mut required = bounds.rows.iter().zip(counts).zip(&left);
    let is_complete =
        required.all(|((row, count), left)| row.baseline == 0 || *count > 0 && *left > 0);
    if is_complete {
        left
    } else {
        vec![0; left.len()]
    }
}

/// Returns the lowest count of each role that keeps the serving and ready groups that [`is_safe`]
/// requires.
pub(super) fn lowest_safe(bounds: &Bounds) -> Vec<u64> {
    let needs = bounds.rows.iter().map(|row| {
        let kept = if bounds.allows_outage {
            0
        } else {
            row.total_serving.min(row.floor)
        };
        kept.saturating_sub(row.serving_elsewhere())
    });
    let needs: Vec<u64> = needs.collect();
    // If any role depends on this revision, every required role must keep a ready group in it.
    let must_serve = needs.iter().any(|need| *need > 0);
    let lowest = bounds.rows.iter().zip(needs).map(|(row, need)| {
        let stays_complete = must_serve && row.baseline > 0;
        let serving = need.max(u64::from(stays_complete));
        let needed_ready = row.total_ready.min(row.floor);
        let needed_ready = needed_ready.saturating_sub(row.committed_elsewhere);
        let for_serving = min_replicas(row, row.active_serving, serving);
        for_serving.max(min_replicas(row, row.active.committed, needed_ready))
    });
    lowest.collect()
}

/// Returns the lowest count that is sure to leave `needed` of the `ready` groups.
fn min_replicas(row: &RoleBounds, ready: u64, needed: u64) -> u64 {
    if needed == 0 {
        return 0;
    }
    // The StatefulSet or ReplicaSet picks the groups to remove. Beyond the unready ones that it is
    // known to pick first, assume that each was ready.
    let removable = row.active.unready_tail + ready.saturating_sub(needed);
    row.active.replicas.saturating_sub(removable)
}

/// Keeps the replicas that each role needs for its floor, whether or not they are ready.
///
/// Draining an unready group costs nothing at that moment, but old revisions never grow again. A
/// stalled rollout would therefore lose a group for good with every crash, eviction or failed probe.
fn keep_unready(bounds: &Bounds, counts: &mut [u64]) {
    if !bounds.keeps_unready {
        return;
    }
    let has_groups = |row: &RoleBounds| row.baseline == 0 || row.active.replicas > 0;
    let must_serve = !bounds.allows_outage && bounds.rows.iter().all(has_groups);
    for (row, count) in bounds.rows.iter().zip(counts) {
        let parked = row.old_replicas.saturating_sub(row.active.replicas);
        let replaced = if must_serve {
            row.target_serving
        } else {
            row.target.committed
        };
        let needed = row.floor.saturating_sub(parked + replaced);
        *count = (*count).max(needed.min(row.active.replicas));
    }
}

/// Keeps each role from draining far ahead of the others, except for replicas above its ceiling.
/// This only raises counts, so it costs no availability.
fn keep_within_window(bounds: &Bounds, counts: &mut [u64]) {
    let drained = |(row, count): (&RoleBounds, &mut u64)| {
        let removed = row.baseline.saturating_sub(*count);
        (row.baseline, removed)
    };
    let window = Window::new(bounds.rows.iter().zip(counts.iter_mut()).map(drained));
    for (row, count) in bounds.rows.iter().zip(counts) {
        let before = *count;
        let max_progress = window.map_or(0, |window| window.max_progress(row.baseline));
        let held = before.max(row.baseline.saturating_sub(max_progress));
        let released = row.active.replicas.saturating_sub(bounds.excess(row));
        *count = held.min(row.active.replicas).min(before.max(released));
    }
}

/// Keeps one group of every required role until all roles can reach 0 together. Otherwise the
/// remaining groups would hold capacity without serving.
fn keep_complete(bounds: &Bounds, counts: &mut [u64]) {
    if bounds.allows_outage || counts.iter().all(|count| *count == 0) {
        return;
    }
    for (row, count) in bounds.rows.iter().zip(counts) {
        *count = (*count).max(row.active.replicas.min(1));
    }
}
