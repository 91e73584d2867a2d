//! What a plan wants done: writes as plain data, one API request each, in order.

pub(crate) mod batch;
mod cause;
pub mod conditions;
pub mod events;
pub mod executor;
pub mod outcome;
pub mod ownership;
pub(crate) mod scheduling_gate;
mod unsupported;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Map, Value};

pub use self::cause::{Cause, CauseEvent};
use crate::model::{Kind, Meta, Target, Uid};
use crate::plan::events::Notice;
use crate::plan::ownership::Expected;

/// What follows the object's own end to its dependents.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, strum::IntoStaticStr)]
pub enum Propagation {
    /// Dependents are collected after the object is gone.
    Background,
    /// The object stays until its blocking dependents are gone (FAIL-46).
    Foreground,
}

/// Part of an object that a patch goes to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Subresource {
    /// The object itself.
    None,
    /// Its status.
    Status,
}

/// What makes an object that already stands under the wanted name as good as created.
#[derive(Clone, Debug, PartialEq)]
pub enum Accept {
    /// ORD-135: it has this controller; `foreign` is the error text if it does not and is no leftover.
    Controlled {
        /// The controller it must have.
        by: Expected,
        /// Error text otherwise, without the API's words.
        foreign: String,
    },
    /// ORD-74: as [`Accept::Controlled`], or a headless Service of nobody with this selector.
    Serving {
        /// The controller it must have.
        by: Expected,
        /// The selector that makes a Service of nobody as good.
        selector: BTreeMap<String, String>,
        /// Error text otherwise, without the API's words.
        foreign: String,
    },
    /// VOL-8, VOL-11, VOL-16: it has this controller and is not about to go.
    Staying {
        /// The controller it must have.
        by: Expected,
        /// Says what is wrong if it has another one for good; posted instead of what follows a failure.
        foreign: Box<Notice>,
    },
    /// ORD-39: it has this controller and the same member `data`.
    SameData {
        /// The controller it must have.
        by: Expected,
    },
}

/// One write.
#[derive(Clone, Debug, PartialEq)]
pub enum Intent {
    /// POST. An object that exists already is read once and judged.
    Create {
        /// What is created.
        target: Target,
        /// The whole object.
        body: Arc<Value>,
        /// What counts as created by us before.
        accept: Accept,
        /// Make the fields of the POST part of a later apply (KRS-54).
        claim: bool,
    },
    /// POST with `dryRun=All`, which stores nothing.
    DryRun {
        /// The object to check.
        target: Target,
        /// Its whole body.
        body: Arc<Value>,
    },
    /// Server-side apply, forced, with the UID in the body (ORD-60), and where it matters the resourceVersion (KRS-54).
    Apply {
        /// What is applied.
        target: Target,
        /// UID of the object that was judged.
        uid: Uid,
        /// Version that was judged; `None` where the cache is known to show our last apply.
        resource_version: Option<Arc<str>>,
        /// The full configuration, without UID and resourceVersion.
        body: Arc<Value>,
        /// Fields of an earlier POST must be claimed first (KRS-54).
        claim: bool,
    },
    /// Merge patch with UID and, where it matters, resourceVersion.
    Patch {
        /// What is patched.
        target: Target,
        /// UID of the object that was read.
        uid: Uid,
        /// Version that was read; `None` where the change does not depend on the rest of the object.
        resource_version: Option<Arc<str>>,
        /// Which part.
        subresource: Subresource,
        /// The patch, without UID and resourceVersion.
        body: Value,
    },
    /// One condition of a pod's status, with its UID; the other conditions are those of others and stay (HASH-36).
    SetCondition {
        /// The pod.
        target: Target,
        /// UID of the pod that was read.
        uid: Uid,
        /// Version that it was decided on; `None` where the condition holds whatever else changed.
        resource_version: Option<Arc<str>>,
        /// The whole condition.
        condition: Value,
    },
    /// Delete with a UID precondition. Gone, or another UID, is as good as done (KRS-58).
    Delete {
        /// What is deleted.
        target: Target,
        /// UID of the object that was decided on.
        uid: Uid,
        /// Version that it was decided on; `None` where the deletion does not depend on the rest of the object.
        resource_version: Option<Arc<str>>,
        /// What follows for its dependents.
        propagation: Propagation,
    },
}

impl Intent {
    /// Asks whether an object is still as it was read: a patch without content changes nothing, and fails on an old version.
    pub fn confirm(kind: Kind, meta: &Meta, subresource: Subresource) -> Self {
        Self::patch_subresource(kind, meta, subresource, Value::Object(Map::new()))
    }

    /// Builds a merge patch that fails if the object changed since it was read.
    pub fn patch_unchanged(kind: Kind, meta: &Meta, body: Value) -> Self {
        Self::patch_subresource(kind, meta, Subresource::None, body)
    }

    fn patch_subresource(kind: Kind, meta: &Meta, subresource: Subresource, body: Value) -> Self {
        Self::Patch {
            target: Target {
                kind,
                key: meta.key.clone(),
            },
            uid: meta.uid.clone(),
            resource_version: Some(meta.resource_version.clone()),
            subresource,
            body,
        }
    }

    /// Builds a background deletion that fails if the object changed since it was read.
    pub fn delete_unchanged(kind: Kind, meta: &Meta) -> Self {
        Self::Delete {
            target: Target {
                kind,
                key: meta.key.clone(),
            },
            uid: meta.uid.clone(),
            resource_version: Some(meta.resource_version.clone()),
            propagation: Propagation::Background,
        }
    }

    /// The object that the write goes to.
    pub fn target(&self) -> &Target {
        match self {
            Self::Create { target, .. }
            | Self::DryRun { target, .. }
            | Self::Apply { target, .. }
            | Self::Patch { target, .. }
            | Self::SetCondition { target, .. }
            | Self::Delete { target, .. } => target,
        }
    }
}

/// What a failed step means for the rest of the pass (ORD-23).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IfFailed {
    /// The pass ends here, without a status.
    Stop,
    /// The remaining steps are left out; the status is written.
    Report,
    /// The next steps are done all the same.
    Continue,
    /// The other steps of the same part are left out; the next part is done all the same.
    LeavePart,
}

/// One write, why it is made, and what is told about it.
#[derive(Clone, Debug, PartialEq)]
pub struct Step {
    /// The write.
    pub intent: Intent,
    /// Log field, metric label and answer to "who did this?".
    pub why: Why,
    /// The failure that the write answers, for the log (FAIL-100).
    pub cause: Option<Cause>,
    /// Posted when the write was made by this pass.
    pub on_success: Vec<Notice>,
    /// Posted when it failed; the API's words are appended after `: `.
    pub on_failure: Option<Notice>,
    /// What the error begins with when it failed; the API's words follow after `: `.
    pub doing: Option<String>,
    /// What a failure means for the rest.
    pub if_failed: IfFailed,
    /// Steps of one number belong together, for [`IfFailed::LeavePart`].
    pub part: u32,
}

impl Step {
    /// A step that ends the pass if it fails and tells nobody.
    pub fn new(why: Why, intent: Intent) -> Self {
        Self {
            intent,
            why,
            cause: None,
            on_success: Vec::new(),
            on_failure: None,
            doing: None,
            if_failed: IfFailed::Stop,
            part: 0,
        }
    }

    /// The write answers a failure (FAIL-100).
    #[must_use]
    pub fn caused_by(mut self, cause: impl Into<Option<Cause>>) -> Self {
        self.cause = cause.into();
        self
    }

    /// Post `notice` when the write was made.
    #[must_use]
    pub fn then(mut self, notice: Notice) -> Self {
        self.on_success.push(notice);
        self
    }

    /// Post `notice` when it failed.
    #[must_use]
    pub fn or_else(mut self, notice: Notice) -> Self {
        self.on_failure = Some(notice);
        self
    }

    /// What the error says that the write was for.
    #[must_use]
    pub fn doing(mut self, what: String) -> Self {
        self.doing = Some(what);
        self
    }

    /// What a failure means for the rest.
    #[must_use]
    pub fn if_failed(mut self, what: IfFailed) -> Self {
        self.if_failed = what;
        self
    }
}

/// Why a write is made.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum Why {
    /// The set has no revision yet, its revision is missing, or its template changed.
    RevisionMissing,
    /// A rollout is over: older revisions go.
    RevisionObsolete,
    /// The leader workload does not exist.
    LeaderSetMissing,
    /// The leader workload differs from what is wanted.
    LeaderSetDiffers,
    /// The leader workload has no controller and is to be adopted.
    LeaderSetOrphaned,
    /// The following writes are safe only if the cached owner is current.
    OwnerCheck,
    /// An object of ours has no controller and is adopted.
    OrphanAdopted,
    /// An object of ours has no controller and cannot be reused.
    OrphanObsolete,
    /// A worker StatefulSet has a retention policy or metadata that must not be inherited.
    WorkerSetDiffers,
    /// The metadata of a PersistentVolumeClaim does not match the retention policy.
    ClaimDiffers,
    /// The group of a PersistentVolumeClaim was scaled down under `whenScaled: Delete`.
    ClaimScaledDown,
    /// The leaders are to be made of an earlier template again.
    TemplateReturned,
    /// A new template is checked before it is rolled out.
    TemplateChanged,
    /// A headless Service does not exist.
    ServiceMissing,
    /// A headless Service was changed in what peers rely on.
    ServiceDiffers,
    /// A group has no worker set.
    WorkerSetMissing,
    /// All workers of a group exist, and their UIDs are recorded on the leader.
    WorkersRecorded,
    /// A pod of the group failed.
    GroupFailed,
    /// The leader is over, and nobody else takes it away.
    LeaderOver,
    /// The group failed too often.
    BudgetExhausted,
    /// The group failed; it is recreated when the back-off ends.
    BackoffStarted,
    /// The leader is terminating, or the set is, and pods end in parallel.
    ParallelTermination,
    /// Retained pods are let go.
    GroupReleased,
    /// Restart counts of groups or revisions that are gone.
    CountsObsolete,
    /// A replacement takes over the restart count of a group that is gone.
    CountHandedOver,
    /// Nothing holds the leader back any more.
    GateLifted,
    /// The workers of a group became ready, or no longer are.
    GroupReadyDiffers,
    /// The workers of a group that serves seem not to be ready any more.
    WorkersUnready,
    /// Status differs from what was seen.
    StatusDiffers,
    /// A role has no child set in a slice and revision.
    ChildMissing,
    /// A child set differs from its role in what is kept up to date.
    ChildDiffers,
    /// A rollout gives and takes groups.
    ChildRolled,
    /// The slice of a child set is not wanted any more.
    SliceRemoved,
    /// The revision of a child set has no groups any more.
    RevisionDrained,
    /// A child set that was made otherwise stands for its role.
    ChildAdopted,
    /// The set does not say yet which revisions it has.
    SetUnmarked,
    /// A role that is scaled from outside has no scaler.
    ScalerMissing,
    /// The role of a scaler is not scaled from outside.
    ScalerObsolete,
    /// A group is to belong to another sub-role.
    GroupReassigned,
    /// A set that is scheduled in gangs has no Workload.
    WorkloadMissing,
    /// The counts of a Workload are others.
    WorkloadDiffers,
    /// Pods that are scheduled together have no PodGroup.
    PodGroupMissing,
    /// A PodGroup differs in what may change.
    PodGroupDiffers,
    /// Nothing needs the PodGroup any more.
    PodGroupObsolete,
    /// The workers of a group do not join the PodGroup of their leader.
    GroupSplit,
    /// A rollout replaces an old group that the StatefulSet controller would not reach.
    GroupInTheWay,
}

impl Why {
    /// Label value and log field.
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

/// What a controller decided from one snapshot.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Plan {
    /// Writes, in order.
    pub steps: Vec<Step>,
    /// Events that depend on no write.
    pub notices: Vec<Notice>,
    /// When to look again without being woken.
    pub wake_after: Option<Duration>,
    /// What is wrong although no request failed; the first one counts as the error of the pass.
    pub errors: Vec<PlanError>,
    /// What was passed over, for the log.
    pub remarks: Vec<String>,
}

impl Plan {
    /// There is nothing to do, and nothing to say.
    pub fn is_idle(&self) -> bool {
        self.steps.is_empty()
            && self.notices.is_empty()
            && self.errors.is_empty()
            && self.remarks.is_empty()
    }
}

/// A finding of a plan that needs no request to fail: it is reported, and the key is tried again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlanError {
    /// What is wrong, for the log.
    pub message: String,
    /// When to look again; `None`: the queue's back-off decides.
    pub retry_after: Option<Duration>,
}
