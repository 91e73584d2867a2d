//! Decides which children of one [`Slice`] to create, scale and delete.
//!
//! This module works on names and counts. The `writes` module turns each [`SliceAction`] into an
//! API write.

mod actions;
mod concurrency;
mod creation;
mod revisions;
mod rollout;
mod running;
mod scaling;
mod state;
mod stopped;
mod sync;
mod units;

pub use self::actions::{
    MissingChild, Scale, SliceAction, SliceError, SliceEvent, SlicePlan, SliceVerdict,
};
pub use self::concurrency::{SliceConcurrency, SlicePacing};
pub use self::creation::DeferredCreations;
use self::revisions::Revisions;
pub use self::state::{ChildSummary, Slice, SliceStop};
use super::planner::{SliceRollout, needed_max_unavailable};
use super::targets::ScalingUnit;
use crate::plan::batch::truncate_messages;
use crate::status::message::max_unavailable_advice;

/// Lists the children of the target revision that the slice lacks, in spec order.
pub fn missing_children(slice: &Slice) -> Vec<MissingChild> {
    creation::missing(slice, &Revisions::new(slice))
}

/// Plans a rollout step while an old child exists and nothing stops the rollout, and plain
/// scaling otherwise.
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

/// Returns the planner's roles and its input, which is `None` while readiness is unknown.
pub(crate) fn planner_input(slice: &Slice) -> (Vec<ScalingUnit>, Option<SliceRollout>) {
    let revisions = Revisions::new(slice);
    let units = units::list(slice, &revisions);
    let rollout = units::planner_input(slice, &revisions, &units);
    (units.into_iter().map(|unit| unit.key).collect(), rollout)
}

/// Checks whether the new groups of several slices each hold some room, and lack the rest.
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

/// Names the limits that keep a blocked rollout from replacing groups in place, if there are any.
/// If the slices [have split the room](have_split_capacity), it may suffice for one at a time.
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
    // If no old revision serves, an undo does not help, and higher limits interrupt nothing.
    // Test: `fix_of_a_dead_role_in_two_slices`.
    if is_capacity_split && rollout.old_revision_serves() {
        // A lower limit does not stop the slices that have begun.
        let remedy = "If the slices wait for each other because they have split the free room, add \
                      capacity, or undo the rollout and repeat it with maxConcurrentSliceUpdates: 1";
        return Some(remedy.to_owned());
    }
    truncate_messages(&mut changes);
    if slice.stop == Some(SliceStop::AwaitingTarget) {
        changes.push("progressDeadlineSeconds".to_owned());
    }
    Some(format!(
        "If the new groups need the room or the volumes of the old ones, raise {}, which can \
         interrupt serving",
        changes.join(" and ")
    ))
}

#[cfg(test)]
mod tests;
