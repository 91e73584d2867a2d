//! The result of planning one slice.

use std::sync::Arc;

use lws_plan::OnError;

use crate::planner::Violation;
use crate::sub_roles::{SubRoleCountsError, SyncStep};

/// The verdict, actions and events for one slice in one reconcile.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SlicePlan {
    /// The state of the slice, from which the actions follow.
    pub verdict: SliceVerdict,
    /// The writes, in order.
    pub actions: Vec<SliceAction>,
    /// The events to emit.
    pub events: Vec<SliceEvent>,
    /// Errors that prevented planning.
    pub errors: Vec<SliceError>,
}

/// The state of a slice in one reconcile.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SliceVerdict {
    /// There is no rollout, or it is stopped (for example paused), so the slice is only scaled.
    Scaling {
        /// Whether another reconcile is needed, for example because a LeaderWorkerSet is
        /// terminating.
        is_unfinished: bool,
    },
    /// The rollout is creating the LeaderWorkerSets of the new revision.
    CreatingTarget,
    /// The rollout waits until a terminating LeaderWorkerSet of the new revision is gone.
    AwaitingDeletion,
    /// The rollout has too many revisions or roles to be planned.
    TooLarge,
    /// The rollout waits, because no role can be scaled safely.
    Blocked,
    /// The rollout waits until the new groups have been ready for `minReadySeconds`.
    AwaitingMinReady,
    /// The rollout continues in a later reconcile.
    InProgress,
    /// The rollout is complete, and the last old children are deleted.
    Complete,
}

impl SliceVerdict {
    /// Checks whether work remains, so that the DisaggregatedSet must be requeued.
    pub fn needs_requeue(self) -> bool {
        match self {
            Self::Scaling { is_unfinished } => is_unfinished,
            Self::CreatingTarget
            | Self::AwaitingDeletion
            | Self::Blocked
            | Self::AwaitingMinReady
            | Self::InProgress => true,
            Self::TooLarge | Self::Complete => false,
        }
    }

    /// Returns the effect of a failed write on the slice's other writes. Other slices always
    /// continue.
    pub fn on_error(self) -> OnError {
        match self {
            // Each write scales or creates one role independently, so continue after a failure.
            Self::Scaling { .. } | Self::CreatingTarget | Self::AwaitingDeletion => {
                OnError::Continue
            }
            // The writes form one rollout step, so skip the rest after a failure.
            Self::TooLarge
            | Self::Blocked
            | Self::AwaitingMinReady
            | Self::InProgress
            | Self::Complete => OnError::SkipBatch,
        }
    }
}

/// A change to one child LeaderWorkerSet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SliceAction {
    /// Creates a missing LeaderWorkerSet of the current revision.
    Create(MissingChild),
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
        /// The pod labels, pod deletion costs and sub-role counts to write.
        step: SyncStep,
        /// Whether a change of `spec.replicas` emits a `ScalingUp` or `ScalingDown` event.
        emits_event: bool,
    },
    /// Deletes an old LeaderWorkerSet that has been scaled to 0.
    Delete {
        /// Name of the child.
        child: Arc<str>,
    },
}

/// A LeaderWorkerSet of the current revision that must be created.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MissingChild {
    /// The name of the role in the spec.
    pub role: Arc<str>,
    /// `spec.replicas` to start with.
    pub replicas: u64,
    /// The value of the `initial-replicas` annotation: the role's full size.
    pub initial_replicas: u64,
}

/// A change of `spec.replicas`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Scale {
    /// Current replicas.
    pub from: u64,
    /// New replicas.
    pub to: u64,
    /// Whether to emit a `ScalingUp` or `ScalingDown` event, as rollout steps do.
    pub emits_event: bool,
}

/// A Kubernetes event about the slice that does not depend on the outcome of a write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SliceEvent {
    /// The rollout starts: the first LeaderWorkerSet of the new revision is about to be created.
    Started,
    /// The rollout is complete.
    Completed,
    /// An old child has no valid `initial-replicas` annotation.
    InitialReplicasMissing {
        /// Name of the child.
        child: Arc<str>,
        /// The child's current replicas, which are written to the annotation.
        replicas: u64,
    },
    /// The step exceeds `maxSurge` to avoid a deadlock.
    BootstrapSurge {
        /// The roles that grow, as `role` or `role/subRole`.
        roles: Vec<String>,
    },
    /// The step removes groups because new pods lack capacity.
    ReleasingCapacity {
        /// The roles of an old revision that shrink, as `role` or `role/subRole`.
        retired: Vec<String>,
        /// The roles of the new revision that shrink.
        withdrawn: Vec<String>,
        /// Whether the old revision shrinks because one of its roles is down.
        cannot_serve: bool,
    },
    /// The step exceeds `maxUnavailable` to free capacity for unschedulable pods.
    AvailabilityFallback {
        /// The old revision that is scaled down.
        revision: Arc<str>,
        /// The roles that shrink, as `role` or `role/subRole`.
        roles: Vec<String>,
    },
    /// The rollout waits, because no role can be scaled safely.
    Blocked {
        /// A description of the groups that the rollout waits for.
        reason: String,
    },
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
    SubRoleCounts {
        /// Name of the child.
        child: Arc<str>,
        /// The defect in the annotations.
        error: SubRoleCountsError,
    },
}
