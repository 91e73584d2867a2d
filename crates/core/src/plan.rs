//! The output of a controller: an ordered list of writes and events, as data.
//!
//! Controllers perform no I/O. They return a [`Plan`], whose steps the [`executor`] turns into API
//! requests. The manager can stop after any step, so every prefix of a plan must be safe. A *group*
//! is a leader pod with its workers, and a *child* is a LeaderWorkerSet of a DisaggregatedSet
//! unless another owner is named. A *foreign* object has a required name but another owner. The
//! *leader workload* is the StatefulSet or Deployment that creates the leader pods.

pub(crate) mod batch;
mod cause;
pub mod conditions;
pub mod events;
pub mod executor;
#[cfg(test)]
pub(crate) mod fixture;
pub mod history;
pub(crate) mod metadata_patch;
pub mod outcome;
pub mod ownership;
pub mod progress;
mod requirement;
pub(crate) mod scheduling_gate;
mod unsupported;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Map, Value};

pub use self::cause::{Cause, CauseEvent};
pub use self::requirement::Requirement;
use crate::model::{Kind, Meta, Target, Uid};
use crate::plan::events::Event;
use crate::plan::ownership::ExpectedController;

/// The propagation policy of a deletion.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, strum::IntoStaticStr)]
pub enum Propagation {
    /// Dependents are collected after the object is gone.
    Background,
    /// The object remains until its blocking dependents are deleted.
    Foreground,
}

/// The part of an object that a patch addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Subresource {
    /// The object itself.
    None,
    /// Its status.
    Status,
}

/// The condition under which an existing object satisfies a create.
///
/// An earlier create may have succeeded without its response being received.
#[derive(Clone, Debug, PartialEq)]
pub enum OnAlreadyExists {
    /// Accepts an object with the expected controller.
    AcceptIfControlled {
        /// The expected controller.
        controller: ExpectedController,
        /// The error message for a foreign object.
        foreign: String,
    },
    /// Also accepts a headless Service that has no controller and the same selector.
    AcceptIfSelectorMatches {
        /// The expected controller.
        controller: ExpectedController,
        /// The desired selector.
        selector: BTreeMap<String, String>,
        /// The error message for a foreign object.
        foreign: String,
    },
    /// Accepts an object with the expected controller unless it is terminating.
    AcceptUnlessTerminating {
        /// The expected controller.
        controller: ExpectedController,
        /// The event for a foreign object. It replaces [`Step::on_failure`].
        foreign: Box<Event>,
    },
    /// Accepts a ControllerRevision with the expected controller and the same `data`.
    AcceptIfSameData {
        /// The expected controller.
        controller: ExpectedController,
    },
}

/// One write, or a check that precedes one.
#[derive(Clone, Debug, PartialEq)]
pub enum Intent {
    /// POST. Unlike an apply, it cannot take over a foreign object of the same name.
    Create {
        /// The object to create.
        target: Target,
        /// The whole object.
        body: Arc<Value>,
        /// The check for an existing object, which is fetched with a GET.
        on_already_exists: OnAlreadyExists,
        /// Whether to convert the resulting `managedFields` entry to `Apply`. Otherwise a later
        /// apply could not remove the fields that the POST set.
        upgrade_managed_fields: bool,
    },
    /// POST with `dryRun=All`, which stores nothing.
    DryRun {
        /// The object to check.
        target: Target,
        /// Its whole body.
        body: Arc<Value>,
        /// The warning to record if the manager may not create the object. The step then succeeds,
        /// because that says nothing about the object.
        on_unauthorized: Box<Event>,
    },
    /// GET. If the requirement is not met, the step's failure event and error policy apply, but the
    /// reconcile is not retried.
    Verify {
        /// The object to read.
        target: Target,
        /// The condition that it must meet.
        requirement: Requirement,
    },
    /// Forced server-side apply. The UID keeps it from recreating a deleted object.
    Apply {
        /// The object to update.
        target: Target,
        /// The UID precondition.
        uid: Uid,
        /// The resourceVersion precondition, or `None` if the cache is known to reflect the last
        /// apply.
        resource_version: Option<Arc<str>>,
        /// The full configuration, without UID and resourceVersion.
        body: Arc<Value>,
        /// Whether the `managedFields` entry of the create must be converted to `Apply` first.
        upgrade_managed_fields: bool,
    },
    /// JSON merge patch.
    Patch {
        /// The object to patch.
        target: Target,
        /// The UID precondition.
        uid: Uid,
        /// The resourceVersion precondition, or `None` if the patch does not depend on other
        /// fields.
        resource_version: Option<Arc<str>>,
        /// The subresource to patch.
        subresource: Subresource,
        /// The patch, without UID and resourceVersion.
        body: Value,
    },
    /// Strategic merge patch that sets one pod condition and preserves those of the kubelet.
    SetCondition {
        /// The pod.
        target: Target,
        /// The UID precondition.
        uid: Uid,
        /// The resourceVersion precondition, or `None` if the condition does not depend on other
        /// fields.
        resource_version: Option<Arc<str>>,
        /// The whole condition.
        condition: Value,
    },
    /// DELETE. It counts as successful if the object is already deleted.
    Delete {
        /// The object to delete.
        target: Target,
        /// The UID precondition, which protects a replacement of the same name.
        uid: Uid,
        /// The resourceVersion precondition, or `None` if the deletion does not depend on the
        /// object's state.
        resource_version: Option<Arc<str>>,
        /// The propagation policy.
        propagation: Propagation,
        /// The grace period of a pod, or `None` for the one in its spec.
        grace_period_seconds: Option<u32>,
    },
}

impl Intent {
    /// Builds an empty patch, which changes nothing but fails if the cached object is stale.
    pub fn assert_unchanged(kind: Kind, meta: &Meta, subresource: Subresource) -> Self {
        Self::patch_subresource(kind, meta, subresource, Value::Object(Map::new()))
    }

    /// Builds a merge patch that fails if the object changed since it was read.
    pub fn patch_unchanged(kind: Kind, meta: &Meta, body: Value) -> Self {
        Self::patch_subresource(kind, meta, Subresource::None, body)
    }

    fn patch_subresource(kind: Kind, meta: &Meta, subresource: Subresource, body: Value) -> Self {
        Self::Patch {
            target: Target::new(kind, meta.key.clone()),
            uid: meta.uid.clone(),
            resource_version: Some(meta.resource_version.clone()),
            subresource,
            body,
        }
    }

    /// Builds a background deletion that fails if the object changed since it was read.
    pub fn delete_unchanged(kind: Kind, meta: &Meta) -> Self {
        Self::Delete {
            target: Target::new(kind, meta.key.clone()),
            uid: meta.uid.clone(),
            resource_version: Some(meta.resource_version.clone()),
            propagation: Propagation::Background,
            grace_period_seconds: None,
        }
    }

    /// Returns the object that the write addresses.
    pub fn target(&self) -> &Target {
        match self {
            Self::Create { target, .. }
            | Self::DryRun { target, .. }
            | Self::Verify { target, .. }
            | Self::Apply { target, .. }
            | Self::Patch { target, .. }
            | Self::SetCondition { target, .. }
            | Self::Delete { target, .. } => target,
        }
    }
}

/// The effect of a failed step on the rest of the reconcile.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnError {
    /// Abort without writing the status.
    Stop,
    /// Skip the remaining steps, but write the status.
    SkipToStatus,
    /// Continue with the next step.
    Continue,
    /// Skip the remaining steps of this batch and continue with the next batch.
    SkipBatch,
}

/// The role of a step whose result affects the status of a LeaderWorkerSet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// Stores or checks the restart counts. The status patch needs the resourceVersion of the
    /// response.
    RestartCounts,
    /// Writes the leader workload. The response is newer than the snapshot.
    LeaderWorkload,
    /// Writes the Service without which the pods cannot resolve each other.
    SharedService,
    /// Writes the gang scheduling Workload that the leader workload requires.
    GangWorkload,
    /// Writes a PodGroup that the leader workload requires.
    GangPodGroup,
}

/// One write with its reason, events and error policy.
#[derive(Clone, Debug, PartialEq)]
pub struct Step {
    /// The write.
    pub intent: Intent,
    /// The reason, for logs and metrics.
    pub reason: Reason,
    /// The role of the step, if the status depends on more than its success or failure.
    pub purpose: Option<Purpose>,
    /// The pod failure that caused the write, for the log.
    pub cause: Option<Cause>,
    /// The events to record if this reconcile performs the write.
    pub on_success: Vec<Event>,
    /// The event to record on failure. The error message is appended to its note.
    pub on_failure: Option<Event>,
    /// The prefix of the error message on failure.
    pub context: Option<String>,
    /// The error policy.
    pub on_error: OnError,
    /// The batch for [`OnError::SkipBatch`]: consecutive steps with the same number.
    pub batch: u32,
}

impl Step {
    /// Creates a step that has no events and aborts the reconcile if it fails.
    pub fn new(reason: Reason, intent: Intent) -> Self {
        Self {
            intent,
            reason,
            purpose: None,
            cause: None,
            on_success: Vec::new(),
            on_failure: None,
            context: None,
            on_error: OnError::Stop,
            batch: 0,
        }
    }

    /// Sets what the result means for the status.
    #[must_use]
    pub fn purpose(mut self, purpose: Purpose) -> Self {
        self.purpose = Some(purpose);
        self
    }

    /// Sets the pod failure that caused the write.
    #[must_use]
    pub fn caused_by(mut self, cause: impl Into<Option<Cause>>) -> Self {
        self.cause = cause.into();
        self
    }

    /// Adds an event to record if the write succeeds.
    #[must_use]
    pub fn event_on_success(mut self, event: Event) -> Self {
        self.on_success.push(event);
        self
    }

    /// Sets the event to record if the write fails.
    #[must_use]
    pub fn event_on_failure(mut self, event: Event) -> Self {
        self.on_failure = Some(event);
        self
    }

    /// Sets the prefix of the error message.
    #[must_use]
    pub fn context(mut self, context: String) -> Self {
        self.context = Some(context);
        self
    }

    /// Sets the error policy.
    #[must_use]
    pub fn on_error(mut self, policy: OnError) -> Self {
        self.on_error = policy;
        self
    }
}

/// The reason for a write. Its snake_case name appears in logs and metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum Reason {
    /// No ControllerRevision stores the template.
    RevisionMissing,
    /// The number or change cause of the current ControllerRevision is out of date.
    RevisionDiffers,
    /// A rollout has completed, so older ControllerRevisions are deleted.
    RevisionObsolete,
    /// The leader workload does not exist.
    LeaderWorkloadMissing,
    /// The leader workload differs from the desired state.
    LeaderWorkloadDiffers,
    /// The leader workload has no controller and is to be adopted.
    LeaderWorkloadOrphaned,
    /// The cached owner or scaler is checked against the API server before a write that depends on
    /// it, such as an adoption or a scale-down.
    OwnerCheck,
    /// An orphaned child is adopted.
    OrphanAdopted,
    /// An orphaned child cannot be reused and is deleted.
    OrphanObsolete,
    /// A worker StatefulSet has a retention policy that deletes claims, or labels or annotations of
    /// a deployment tool that were copied from the LeaderWorkerSet.
    WorkerStsDiffers,
    /// The metadata of a PersistentVolumeClaim does not match the retention policy.
    ClaimDiffers,
    /// The group of a PersistentVolumeClaim was scaled down under `whenScaled: Delete`.
    ClaimScaledDown,
    /// A new template is checked with a dry-run pod creation before it is rolled out.
    TemplateChanged,
    /// A headless Service does not exist.
    ServiceMissing,
    /// The selector or `publishNotReadyAddresses` of a headless Service was edited.
    ServiceDiffers,
    /// A disruption policy has no PodDisruptionBudget.
    PdbMissing,
    /// A PodDisruptionBudget does not match the disruption policy and the replicas.
    PdbDiffers,
    /// A PodDisruptionBudget is not needed, overlaps with a user's, or has an edited selector.
    PdbObsolete,
    /// A group has no worker StatefulSet.
    WorkerStsMissing,
    /// All workers of a group exist, and their UIDs are recorded on the leader.
    WorkersRecorded,
    /// A group whose failure policy has deadlines is ready for the first time.
    StartupCompleted,
    /// A container restart matches an `Ignore` rule.
    RestartIgnored,
    /// The cause of a failure and the action of the failure policy are annotated on the leader.
    FailureRecorded,
    /// The workers of a crashed group get the grace period of the failure policy.
    GroupCrashed,
    /// A pod of the group failed.
    GroupFailed,
    /// A leader with `groupIdentity: Hash` is in a terminal phase, and its ReplicaSet does not
    /// delete such pods.
    LeaderTerminated,
    /// The node of a pod of the group is not ready.
    NodeLost,
    /// The leader is stuck terminating on a node that is not ready, so its workers are deleted.
    LeaderStuck,
    /// The pod is stuck terminating on an unreachable node, and is force-deleted.
    PodUnreachable,
    /// The group has exhausted `maxGroupRestarts`.
    BudgetExhausted,
    /// The group failed and is recreated after the restart backoff.
    BackoffStarted,
    /// Pods are deleted concurrently under `podTerminationPolicy: Parallel`.
    ParallelTermination,
    /// The finalizer that kept the pods after `maxGroupRestarts` was exceeded is removed.
    GroupReleased,
    /// The restart counts of deleted groups or revisions are removed.
    CountsObsolete,
    /// With `groupIdentity: Hash`, a replacement group inherits the restart count of a deleted
    /// group.
    CountInherited,
    /// The scheduling gate of a leader is removed.
    GateRemoved,
    /// The workers of a group became ready, or no longer are.
    GroupReadyDiffers,
    /// The workers of a ready group appear unready, which is checked against the API server.
    WorkersUnready,
    /// The stored status is out of date.
    StatusDiffers,
    /// A role has no LeaderWorkerSet for a slice and revision.
    ChildMissing,
    /// A child LeaderWorkerSet differs from its role in fields that are updated in place.
    ChildDiffers,
    /// A DisaggregatedSet rollout scales a child LeaderWorkerSet.
    ChildRolled,
    /// The slice of a child LeaderWorkerSet was scaled down.
    SliceRemoved,
    /// An old revision of a DisaggregatedSet has no groups left.
    RevisionDrained,
    /// An existing child LeaderWorkerSet is adopted for its role.
    ChildAdopted,
    /// An annotation that the controller maintains on the DisaggregatedSet is missing or outdated.
    AnnotationsOutdated,
    /// An externally scaled role has no DisaggregatedSetRoleScaler.
    ScalerMissing,
    /// The role of a scaler is no longer scaled externally.
    ScalerObsolete,
    /// A group is assigned to another sub-role.
    GroupReassigned,
    /// A gang-scheduled LeaderWorkerSet has no Workload.
    WorkloadMissing,
    /// The `minCount` values of a Workload are out of date.
    WorkloadDiffers,
    /// Pods that are scheduled together have no PodGroup.
    PodGroupMissing,
    /// The mutable fields of a PodGroup are out of date.
    PodGroupDiffers,
    /// Nothing needs the PodGroup any more.
    PodGroupObsolete,
    /// The workers of a group do not join the PodGroup of their leader.
    GroupSplit,
    /// A rollout replaces an old group that the StatefulSet controller would not reach.
    GroupBlocksRollout,
}

impl Reason {
    /// Returns the value for logs and metric labels.
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

/// The decisions that a controller derived from one snapshot.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Plan {
    /// Writes, in order.
    pub steps: Vec<Step>,
    /// Events that depend on no write.
    pub events: Vec<Event>,
    /// The delay until the next reconcile, unless a watch event arrives first.
    pub requeue_after: Option<Duration>,
    /// Errors found during planning. The first one is reported as the reconcile error.
    pub errors: Vec<PlanError>,
    /// Writes that are needed but cannot be attempted.
    pub blocked_writes: Vec<FailedWrite>,
    /// Log messages about input that was ignored.
    pub warnings: Vec<String>,
}

impl Plan {
    /// Returns whether the plan has no steps, events, errors or warnings.
    pub fn is_idle(&self) -> bool {
        self.steps.is_empty()
            && self.events.is_empty()
            && self.errors.is_empty()
            && self.warnings.is_empty()
    }
}

/// A write that failed or could not be attempted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedWrite {
    /// The purpose of the write, if it has one.
    pub purpose: Option<Purpose>,
    /// The event that names the write, without the error.
    pub event: Event,
    /// The error message.
    pub error: String,
}

/// An error found during planning. It is logged and the key is requeued.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlanError {
    /// The log message.
    pub message: String,
    /// The retry delay, or `None` for exponential backoff.
    pub retry_after: Option<Duration>,
}

impl PlanError {
    /// Creates an error that is retried with the work queue's backoff.
    pub fn new(message: String) -> Self {
        Self {
            message,
            retry_after: None,
        }
    }
}
