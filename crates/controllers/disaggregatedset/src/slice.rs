//! Decides which children of one [`Slice`] to create, scale and delete.
//!
//! This module works on names and counts. The `writes` module turns each [`SliceAction`] into an
//! API write.

mod actions;
mod concurrency;
mod creation;
mod deferred_scaling;
mod revisions;
mod rollout;
mod running;
mod scaling;
mod state;
mod stopped;
mod sync;
mod units;

use lws_plan::batch::truncate_messages;
use lws_status::message::{RAISE_LIMITS_REMEDY, SPLIT_CAPACITY_REMEDY, max_unavailable_advice};

pub use self::actions::{
    MissingChild, Scale, SliceAction, SliceError, SliceEvent, SlicePlan, SliceVerdict,
};
pub use self::concurrency::{SliceConcurrency, SlicePacing};
pub use self::creation::DeferredCreations;
pub use self::deferred_scaling::defer_scaling;
use self::revisions::Revisions;
pub use self::state::{ChildSummary, Slice, SliceStop};
use super::planner::{SliceRollout, needed_max_unavailable};
use super::targets::ScalingUnit;

/// Lists the LeaderWorkerSets of the current revision that the slice lacks, in spec order.
pub fn missing_children(slice: &Slice) -> Vec<MissingChild> {
    creation::missing(slice, &Revisions::new(slice))
}

/// Plans one reconcile of a slice: a rollout step if it has an old revision and is not stopped, and
/// otherwise only scaling.
pub fn plan(slice: &Slice, deferred: &DeferredCreations) -> SlicePlan {
    let revisions = Revisions::new(slice);
    if let Some(stop) = slice.stop {
        stopped::plan(slice, &revisions, deferred, stop)
    } else if revisions.old.is_empty() {
        scaling::plan(slice, &revisions, deferred)
    } else {
        rollout::plan(slice, &revisions, deferred)
    }
}

/// Returns the roles and sub-roles in the planner's order, and the planner's input. The input is
/// `None` while readiness is unknown.
pub(crate) fn planner_input(slice: &Slice) -> (Vec<ScalingUnit>, Option<SliceRollout>) {
    let revisions = Revisions::new(slice);
    let units = units::list(slice, &revisions);
    let rollout = units::planner_input(slice, &revisions, &units);
    (units.into_iter().map(|unit| unit.key).collect(), rollout)
}

/// Checks whether several slices each hold part of the capacity for their new groups, while their
/// other new pods are unschedulable.
pub fn have_split_capacity(slices: &[Slice]) -> bool {
    let holds_capacity = |child: &ChildSummary| {
        child.counts.is_some_and(|it| it.ready > 0)
            || child.has_loading_group
            || child.holds_unused_capacity
    };
    let has_a_part = |slice: &Slice| {
        let new = || {
            slice
                .children
                .iter()
                .filter(|it| it.revision == slice.revision)
        };
        new().any(holds_capacity) && new().any(|it| it.has_unschedulable_pod)
    };
    slices.iter().filter(|slice| has_a_part(slice)).count() > 1
}

/// Returns advice for the user on how to unblock a rollout, if there is any.
///
/// It suggests a higher `maxUnavailable`, or updating one slice at a time if several slices
/// [compete for capacity](have_split_capacity).
pub fn remedy(slice: &Slice, is_capacity_split: bool) -> Option<String> {
    let (units, rollout) = planner_input(slice);
    let rollout = rollout?;
    let mut changes: Vec<String> = needed_max_unavailable(&rollout)
        .into_iter()
        .filter_map(|(role, value)| {
            Some(max_unavailable_advice(&units.get(role)?.to_string(), value))
        })
        .collect();
    if changes.is_empty() {
        return None;
    }
    // Suggest undoing the rollout only if an old revision serves. If none serves, an undo does not
    // help, and raising `maxUnavailable` interrupts nothing.
    // Test: `fix_of_a_dead_role_in_two_slices`.
    if is_capacity_split && rollout.old_revision_serves() {
        // The undo is needed because lowering `maxConcurrentSlices` does not stop slices that
        // are already updating.
        return Some(SPLIT_CAPACITY_REMEDY.to_owned());
    }
    truncate_messages(&mut changes);
    if slice.stop == Some(SliceStop::AwaitingTarget) {
        changes.push("progressDeadlineSeconds".to_owned());
    }
    Some(format!(
        "{RAISE_LIMITS_REMEDY} {}, which can interrupt serving",
        changes.join(" and ")
    ))
}

#[cfg(test)]
mod tests;
