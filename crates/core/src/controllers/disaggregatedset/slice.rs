//! Decides which children of one slice to create, scale and delete.
//!
//! A *slice* is an independent copy of all roles. This module works on names and counts, so the
//! kubectl plugin can use it to preview a rollout. The controller's plan turns each [`SliceAction`]
//! into an API write.

mod plan_roles;
mod revisions;
mod rollout;
mod scaling;
mod sub_role_drain;
mod sub_roles;

use std::sync::Arc;

use jiff::Timestamp;
use lws_api::disaggregatedset::ScaleDownPolicy;
pub(crate) use rollout::planner_input;

use super::max_unavailable::MaxUnavailable;
use super::planner::Violation;
use super::sub_roles::{CountsError, SubRoleState, SyncStep};
use super::targets::RoleTarget;
use crate::plan::OnError;

/// The desired and observed state of one slice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Slice {
    /// The policy for a scale-down that is requested during a rollout.
    pub policy: ScaleDownPolicy,
    /// The revision label of the target revision.
    pub revision: Arc<str>,
    /// The current roles, in the order of the spec.
    pub roles: Vec<RoleTarget>,
    /// The recorded `maxUnavailable` values, which apply to removed roles.
    pub max_unavailable: Arc<MaxUnavailable>,
    /// The owned children of the slice, of all revisions.
    pub children: Vec<Child>,
}

/// A summary of one child LeaderWorkerSet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Child {
    /// The object's name.
    pub name: Arc<str>,
    /// The role label.
    pub role: Arc<str>,
    /// The revision label.
    pub revision: Arc<str>,
    /// The creation timestamp.
    pub created: Option<Timestamp>,
    /// The child has a deletion timestamp.
    pub is_terminating: bool,
    /// `spec.replicas`.
    pub replicas: u64,
    /// Annotation `initial-replicas`; `None` when missing or invalid.
    pub initial: Option<u64>,
    /// Group readiness; `None` while the cache is stale or the groups cannot be read.
    pub readiness: Option<Readiness>,
    /// A pod has been unschedulable or over quota for at least 60 seconds.
    pub has_unschedulable_pod: bool,
    /// Sub-role state; `None` if the child neither has nor needs sub-roles.
    pub sub_role_state: Option<Result<SubRoleState, CountsError>>,
}

/// The readiness of a child's groups.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Readiness {
    /// Ready groups, including those that are about to be removed.
    pub ready: u64,
    /// Ready groups that no scale-down or deletion in flight can remove. Groups of the target
    /// revision count only after `minReadySeconds`.
    pub committed: u64,
    /// Replicas that are missing, unready or terminating.
    pub unready: u64,
    /// Unready groups that a scale-down removes before it reaches a ready one.
    pub unready_tail: u64,
    /// Every pod exists and none is bound to a node.
    pub is_unscheduled: bool,
}

/// A change to one child.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SliceAction {
    /// Creates a missing child of the target revision.
    Create {
        /// The role.
        role: Arc<str>,
        /// `spec.replicas` to start with.
        replicas: u64,
        /// Annotation `initial-replicas`.
        initial_replicas: u64,
    },
    /// Patches a child. At least one of the optional fields is set.
    Update {
        /// Name of the child.
        child: Arc<str>,
        /// The new `initial-replicas` annotation.
        initial: Option<u64>,
        /// The change of `spec.replicas`.
        replicas: Option<Scale>,
    },
    /// Changes the sub-role counts of a child or the labels of its groups.
    SyncSubRoles {
        /// Name of the child.
        child: Arc<str>,
        /// The changes.
        step: SyncStep,
        /// A change of `spec.replicas` emits `ScalingUp` or `ScalingDown`.
        emits_event: bool,
    },
    /// Deletes a drained child.
    Delete {
        /// Name of the child.
        child: Arc<str>,
    },
}

/// A change of `spec.replicas`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Scale {
    /// Current replicas.
    pub from: u64,
    /// New replicas.
    pub to: u64,
    /// The change is a rollout step, which emits `ScalingUp` or `ScalingDown`.
    pub emits_event: bool,
}

/// A Kubernetes event about the slice that does not depend on the outcome of a write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SliceEvent {
    /// The rollout starts: the first child of the target revision is about to be created.
    Started,
    /// The rollout is complete.
    Completed,
    /// An old child has no valid `initial-replicas` annotation.
    InitialReplicasMissing {
        /// Name of the child.
        child: Arc<str>,
        /// The value that replaces it.
        replicas: u64,
    },
    /// The step exceeds `maxSurge` to avoid a deadlock.
    BootstrapSurge {
        /// The roles that grow, as `role` or `role/subRole`.
        roles: Vec<String>,
    },
    /// The step exceeds `maxUnavailable` to free capacity for unschedulable pods.
    AvailabilityFallback {
        /// The old revision that is scaled down.
        revision: Arc<str>,
        /// The roles that shrink, as `role` or `role/subRole`.
        roles: Vec<String>,
    },
    /// No step is safe.
    DrainBlocked {
        /// A description of the groups that the rollout waits for.
        reason: String,
    },
}

/// The actions and events for one slice in one reconcile.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SlicePlan {
    /// The writes, in order.
    pub actions: Vec<SliceAction>,
    /// The effect of a failed write. The writes of a slice form one batch, which is skipped if
    /// they belong to one rollout step. Other slices always continue.
    pub on_error: OnError,
    /// The events to emit.
    pub events: Vec<SliceEvent>,
    /// Work remains, so the DisaggregatedSet must be requeued.
    pub needs_requeue: bool,
    /// Errors that prevented planning.
    pub errors: Vec<SliceError>,
}

impl SlicePlan {
    /// Returns whether the slice lacks a child of the target revision.
    pub(super) fn creates_children(&self) -> bool {
        self.actions
            .iter()
            .any(|action| matches!(action, SliceAction::Create { .. }))
    }

    /// Returns whether the rollout has no safe step.
    pub(super) fn is_blocked(&self) -> bool {
        self.events
            .iter()
            .any(|event| matches!(event, SliceEvent::DrainBlocked { .. }))
    }
}

/// An error that prevents planning for a slice or one of its children.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SliceError {
    /// The planner's step failed validation, which indicates a bug.
    #[error("rejected an unsafe rollout step: {0}")]
    Step(#[from] Violation),
    /// The slice has too many children for the planner.
    #[error(
        "cannot plan a rollout of {revisions} old revisions with {roles} roles and sub-roles; \
         delete obsolete LeaderWorkerSets"
    )]
    TooLarge {
        /// The number of old revisions.
        revisions: usize,
        /// The number of distinct roles and sub-roles in all revisions.
        roles: usize,
    },
    /// A child has invalid sub-role annotations.
    #[error("sub-role counts of {child}: {error}")]
    Counts {
        /// Name of the child.
        child: Arc<str>,
        /// The cause.
        error: CountsError,
    },
}

/// Plans a rollout step while an old child exists, and plain scaling otherwise.
pub fn plan(slice: &Slice) -> SlicePlan {
    let is_old = |child: &Child| child.revision != slice.revision && !child.is_terminating;
    if slice.children.iter().any(is_old) {
        rollout::plan(slice)
    } else {
        scaling::plan(slice)
    }
}

#[cfg(test)]
mod tests;
