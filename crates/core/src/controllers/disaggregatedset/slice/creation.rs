//! The children of the target revision that a slice lacks.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::actions::{MissingChild, SliceAction};
use super::revisions::Revisions;
use super::state::{Slice, SliceStop};
use crate::controllers::disaggregatedset::targets::RoleTarget;

/// The creations that must wait for a reason outside the slice. The default defers nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeferredCreations {
    /// The roles whose missing child is not created in this reconcile.
    pub roles: BTreeSet<Arc<str>>,
    /// The start of the rollout is not announced in this reconcile.
    pub suppresses_start_event: bool,
}

/// Lists the missing children in the order of the spec's roles.
pub(super) fn missing(slice: &Slice, revisions: &Revisions<'_>) -> Vec<MissingChild> {
    // The first child of the target begins the rollout, and takes a turn.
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
        // In a rollout, only the planner's steps add groups.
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
