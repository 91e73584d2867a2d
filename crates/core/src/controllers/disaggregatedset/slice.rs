//! Decides which children of one slice to create, scale and delete.
//!
//! A *slice* is an independent copy of all roles. This module works on names and counts, so the
//! preview can use it too. The controller's plan turns each [`Act`] into an API write.

mod plan_roles;
mod revisions;
mod rollout;
mod scaling;
mod sub_role_drain;
mod sub_roles;

use std::sync::Arc;

use jiff::Timestamp;
use lws_api::disaggregatedset::ScaleDownPolicy;
pub(crate) use rollout::rollout_of;

use super::max_unavailable::MaxUnavailable;
use super::planner::Violation;
use super::sub_roles::{CountsError, Move, Routing};
use super::targets::RoleTarget;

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
    pub spec: u64,
    /// Annotation `initial-replicas`; `None` when missing or invalid.
    pub initial: Option<u64>,
    /// Group readiness; `None` while the cache is stale or the groups cannot be read.
    pub ready: Option<Ready>,
    /// A pod has been unschedulable or over quota for at least 60 seconds.
    pub has_unschedulable_pod: bool,
    /// Sub-role state; `None` if the child neither has nor needs sub-roles.
    pub routing: Option<Result<Routing, CountsError>>,
}

/// The readiness of a child's groups.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Ready {
    /// Ready groups, including those that are about to be removed.
    pub raw: u64,
    /// Ready groups that no scale-down or deletion in flight can remove.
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
pub enum Act {
    /// Creates a missing child of the target revision.
    Create {
        /// The role.
        role: Arc<str>,
        /// `spec.replicas` to start with.
        starting: u64,
        /// Annotation `initial-replicas`.
        intended: u64,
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
    Route {
        /// Name of the child.
        child: Arc<str>,
        /// The changes.
        step: Move,
        /// A change of `spec.replicas` emits `ScalingUp` or `ScalingDown`.
        is_told: bool,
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
    pub is_told: bool,
}

/// A Kubernetes event about the slice that does not depend on the outcome of a write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// The first child of the target revision is about to be created.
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

/// The effect of a failed write on the slice's remaining writes. Other slices always continue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rest {
    /// Continues, because the writes are independent.
    GoesOn,
    /// Skips them, because they belong to one rollout step. The next reconcile plans again.
    IsLeft,
}

/// The actions and events for one slice in one reconcile.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pass {
    /// The writes, in order.
    pub acts: Vec<Act>,
    /// The handling of a failed write.
    pub on_failure: Rest,
    /// The events to emit.
    pub events: Vec<Event>,
    /// Work remains, so the DisaggregatedSet must be requeued.
    pub is_unfinished: bool,
    /// Errors that prevented planning.
    pub faults: Vec<Fault>,
}

impl Pass {
    /// Leaves the creation of children to a later reconcile.
    pub(super) fn defer_creates(&mut self) {
        let planned = self.acts.len();
        self.acts.retain(|act| !matches!(act, Act::Create { .. }));
        self.events.retain(|event| *event != Event::Started);
        self.is_unfinished |= self.acts.len() < planned;
    }
}

/// An error that prevents planning for a slice or one of its children.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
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
pub fn pass(slice: &Slice) -> Pass {
    let is_old = |child: &&Child| child.revision != slice.revision && !child.is_terminating;
    if slice.children.iter().any(|child| is_old(&child)) {
        rollout::pass(slice)
    } else {
        scaling::pass(slice)
    }
}

#[cfg(test)]
mod tests;
