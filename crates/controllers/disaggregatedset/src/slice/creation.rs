//! Finds the LeaderWorkerSets of the current revision that a slice lacks.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::actions::{MissingChild, SliceAction};
use super::revisions::Revisions;
use super::state::{Slice, SliceStop};
use crate::targets::RoleTarget;

/// The missing LeaderWorkerSets that this reconcile must not create, for example because their
/// template was rejected.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeferredCreations {
    /// The roles whose missing child is not created in this reconcile.
    pub roles: BTreeSet<Arc<str>>,
    /// Whether to omit the `RollingUpdateStarted` event in this reconcile.
    pub suppresses_start_event: bool,
}

/// Lists the missing children in the order of the spec's roles.
pub(super) fn missing(slice: &Slice, revisions: &Revisions<'_>) -> Vec<MissingChild> {
    // Creating the first new LeaderWorkerSet starts the slice's rollout. Do not create it while the
    // slice is paused or waits for other slices.
    // Test: `only_a_missed_deadline_lets_the_first_new_child_be_created`.
    let may_begin = match slice.stop {
        Some(SliceStop::Paused | SliceStop::AwaitingOtherSlices) => false,
        Some(SliceStop::AwaitingTarget) | None => true,
    };
    if revisions.target.is_empty() && !may_begin {
        return Vec::new();
    }
    slice
        .roles
        .iter()
        .filter(|role| !revisions.target.contains_key(&role.role))
        .map(|role| MissingChild::new(role, revisions))
        .collect()
}

impl MissingChild {
    pub(super) fn new(role: &RoleTarget, revisions: &Revisions<'_>) -> Self {
        // During a rollout, create the LeaderWorkerSet with 0 replicas. Later rollout steps scale
        // it up.
        // Test: `rollout_creates_scales_and_deletes_children`.
        let is_rollout = !revisions.old.is_empty();
        Self {
            role: role.role.clone(),
            replicas: if is_rollout { 0 } else { role.replicas },
            initial_replicas: role.replicas,
        }
    }

    /// Returns the action that creates the child, unless it is deferred.
    pub(super) fn create(self, deferred: &DeferredCreations) -> Option<SliceAction> {
        if deferred.roles.contains(&self.role) {
            return None;
        }
        Some(SliceAction::Create(self))
    }
}
