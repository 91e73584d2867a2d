//! Scales down the active revision as far as availability allows.
//!
//! The terms are defined in the parent module.

use super::bounds::{Row, View};
use super::window::Window;

/// Returns the next replicas of the active revision, never more than it has.
pub(super) fn drained(view: &View) -> Vec<u64> {
    let mut counts = lowest_safe(view);
    hold_window(view, &mut counts);
    keep_complete(view, &mut counts);
    // Keeping a role's last group reduces its progress, which moves the window back.
    hold_window(view, &mut counts);
    // The counts were derived per role, but whether the revision serves depends on all of them.
    // Draining nothing is always safe.
    if is_safe(view, &counts) {
        counts
    } else {
        view.rows.iter().map(|row| row.active.spec).collect()
    }
}

/// Checks that a scale-down leaves every role at its floor, or no worse off than it is.
///
/// The second case lets a rollout replace a revision that is already broken. The requirement counts
/// all ready groups, but only committed ones can meet it, so two consecutive drains cannot spend
/// the same spare group.
pub(super) fn is_safe(view: &View, counts: &[u64]) -> bool {
    let pairs = || view.rows.iter().zip(counts);
    if pairs().all(|(row, count)| row.active.lost_at(*count) == 0) {
        return true;
    }
    let left = usable_left(view, counts);
    pairs().zip(left).all(|((row, count), left)| {
        let removed = row.active.lost_at(*count);
        let own_left = row.own_replacement + row.active.committed.saturating_sub(removed);
        // A role that loses no group itself still stops serving if another role loses its last.
        let keeps_usable =
            removed == 0 && left > 0 || row.replacement() + left >= row.observed.min(row.floor);
        // Ready groups are protected even while their revision does not serve: they take minutes to
        // load, and serve again as soon as the missing role recovers.
        let keeps_own = removed == 0 || own_left >= row.own_observed.min(row.floor);
        (view.allows_outage || keeps_usable) && keeps_own
    })
}

/// Returns the serving groups of the active revision at `counts`. All are 0 if a required role
/// loses its last ready group.
fn usable_left(view: &View, counts: &[u64]) -> Vec<u64> {
    let left = |(row, count): (&Row, &u64)| {
        let removed = row.active.lost_at(*count);
        row.active_usable.saturating_sub(removed)
    };
    let left: Vec<u64> = view.rows.iter().zip(counts).map(left).collect();
    let mut required = view.rows.iter().zip(counts).zip(&left);
    let is_complete =
        required.all(|((row, count), left)| row.baseline == 0 || *count > 0 && *left > 0);
    if is_complete {
        left
    } else {
        vec![0; left.len()]
    }
}

/// Returns the lowest count of each role that meets both conditions of [`is_safe`].
pub(super) fn lowest_safe(view: &View) -> Vec<u64> {
    let nothing = vec![0; view.rows.len()];
    if is_safe(view, &nothing) {
        return nothing;
    }
    let needs = view.rows.iter().map(|row| {
        let kept = if view.allows_outage {
            0
        } else {
            row.observed.min(row.floor)
        };
        kept.saturating_sub(row.replacement())
    });
    let needs: Vec<u64> = needs.collect();
    // If any role depends on this revision, every required role must keep a ready group in it.
    let serves_on = needs.iter().any(|need| *need > 0);
    let lowest = view.rows.iter().zip(needs).map(|(row, need)| {
        let stays_complete = serves_on && row.baseline > 0 && row.active.spec > 0;
        let usable = need.max(u64::from(stays_complete));
        let own = row.own_observed.min(row.floor);
        let own = own.saturating_sub(row.own_replacement);
        let of_usable = keep(row, row.active_usable, usable);
        of_usable.max(keep(row, row.active.committed, own))
    });
    lowest.collect()
}

/// Returns the lowest count that is sure to leave `needed` of the `ready` groups.
fn keep(row: &Row, ready: u64, needed: u64) -> u64 {
    if needed == 0 {
        return 0;
    }
    // The StatefulSet or ReplicaSet picks the groups to remove. Beyond the unready ones that it is
    // known to pick first, assume that each was ready.
    let removable = row.active.unready_tail + ready.saturating_sub(needed);
    row.active.spec.saturating_sub(removable)
}

/// Keeps each role from draining far ahead of the others, except for replicas above its ceiling.
/// This only raises counts, so it costs no availability.
fn hold_window(view: &View, counts: &mut [u64]) {
    let drained = |(row, count): (&Row, &mut u64)| {
        let gone = row.baseline.saturating_sub(*count);
        (row.baseline, gone)
    };
    let window = Window::over(view.rows.iter().zip(counts.iter_mut()).map(drained));
    for (row, count) in view.rows.iter().zip(counts) {
        let before = *count;
        let reach = window.map_or(0, |window| window.reach(row.baseline));
        let held = before.max(row.baseline.saturating_sub(reach));
        let released = row.active.spec.saturating_sub(view.excess(row));
        *count = held.min(row.active.spec).min(before.max(released));
    }
}

/// Keeps one group of every required role until all roles can reach 0 together. Otherwise the
/// remaining groups would hold capacity without serving.
fn keep_complete(view: &View, counts: &mut [u64]) {
    let is_left = |row: &Row| row.baseline > 0 && row.active.spec > 0;
    let mut pairs = view.rows.iter().zip(counts.iter());
    if view.allows_outage || pairs.all(|(row, count)| !is_left(row) || *count == 0) {
        return;
    }
    for (row, count) in view.rows.iter().zip(counts) {
        if is_left(row) {
            *count = (*count).max(1);
        }
    }
}
