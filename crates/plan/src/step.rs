//! One write of a plan, with what follows from its success or failure.

use lws_model::{PodFailureCause, Target};

use super::events::{Action, Event, Reference};
use super::{Intent, Intervention, Reason};

/// One write with its reason, events and error policy.
#[derive(Clone, Debug, PartialEq)]
pub struct Step {
    /// The API operation, with its preconditions.
    pub intent: Intent,
    /// The reason, for logs and metrics.
    pub reason: Reason,
    /// What the step is for. It is set only if the status needs the result of this particular step.
    pub purpose: Option<Purpose>,
    /// The action that this write performs on a group, such as recreating it. The metrics count it.
    pub intervention: Option<Intervention>,
    /// The pod failure that caused the write, for the log.
    pub cause: Option<PodFailureCause>,
    /// The events to record if this reconcile performs the write.
    pub on_success: Vec<Event>,
    /// The event to record on failure. The error message is appended to its note.
    pub on_failure: Option<Event>,
    /// The prefix of the error message on failure.
    pub context: Option<String>,
    /// The effect of a failure on the remaining steps and on the status.
    pub on_error: OnError,
    /// The number of the step's batch. Consecutive steps with the same number are skipped together
    /// by [`OnError::SkipBatch`].
    pub batch: u32,
    /// Whether this patch counts as rejected if it leaves the object unchanged, for example because
    /// a webhook undid it. The patch needs a resourceVersion precondition.
    pub must_change: bool,
}

impl Step {
    /// Creates a step that has no events and aborts the reconcile if it fails.
    pub fn new(reason: Reason, intent: Intent) -> Self {
        Self {
            intent,
            reason,
            purpose: None,
            intervention: None,
            cause: None,
            on_success: Vec::new(),
            on_failure: None,
            context: None,
            on_error: OnError::Stop,
            batch: 0,
            must_change: false,
        }
    }

    /// Marks the step as the one that performs an action on a group, which the metrics count.
    #[must_use]
    pub fn counted_as(mut self, intervention: impl Into<Option<Intervention>>) -> Self {
        self.intervention = intervention.into();
        self
    }

    /// Sets what the step is for, so that the status can report its result.
    #[must_use]
    pub fn purpose(mut self, purpose: Purpose) -> Self {
        self.purpose = Some(purpose);
        self
    }

    /// Sets the pod failure that caused the write.
    #[must_use]
    pub fn caused_by(mut self, cause: impl Into<Option<PodFailureCause>>) -> Self {
        self.cause = cause.into();
        self
    }

    /// Adds an event to record if the write succeeds.
    #[must_use]
    pub fn event_on_success(mut self, event: Event) -> Self {
        self.on_success.push(event);
        self
    }

    /// Adds any number of events to record if the write succeeds.
    #[must_use]
    pub fn events_on_success(mut self, events: impl IntoIterator<Item = Event>) -> Self {
        self.on_success.extend(events);
        self
    }

    /// Adds a success event on `owner` that names the deleted object and the `cause` of its
    /// deletion.
    #[must_use]
    pub fn report_deletion(
        self,
        owner: impl Into<Reference>,
        reason: &'static str,
        cause: &str,
    ) -> Self {
        let Target { kind, key } = self.intent.target();
        let note = format!("Deleted {} {}, because {cause}", kind.name(), key.name);
        self.event_on_success(Event::normal(owner, reason, Action::Delete, note))
    }

    /// Sets the event to record if the write fails.
    #[must_use]
    pub fn event_on_failure(mut self, event: Event) -> Self {
        self.on_failure = Some(event);
        self
    }

    /// Sets the failure event to a `FailedUpdate` warning on `owner` that names the written object.
    #[must_use]
    pub fn warn_on_failure(self, owner: impl Into<Reference>) -> Self {
        let warning = self.generic_warning(owner);
        self.event_on_failure(warning)
    }

    /// Returns a `FailedUpdate` warning on `owner` that names the written object.
    pub fn generic_warning(&self, owner: impl Into<Reference>) -> Event {
        let Target { kind, key } = self.intent.target();
        let note = format!("Failed to reconcile {} {}", kind.name(), key.name);
        Event::warning(owner, "FailedUpdate", Action::Update, note)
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

    /// Sets whether the patch [counts as rejected](Self::must_change) if it leaves the object
    /// unchanged.
    #[must_use]
    pub fn requiring_change(mut self, must_change: bool) -> Self {
        self.must_change = must_change;
        self
    }

    /// Sets the batch for [`OnError::SkipBatch`].
    #[must_use]
    pub fn in_batch(mut self, batch: u32) -> Self {
        self.batch = batch;
        self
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
    /// Continue with the next step, because this step is optional. A failure or conflict does not
    /// fail the reconcile, cause a retry or record an event.
    Tolerate,
}

/// What a step is for, if its result affects the status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// Stores or checks the restart counts in the LeaderWorkerSet's annotations. The later status
    /// patch must use the resourceVersion of this response, or it would conflict.
    RestartCounts,
    /// Writes the leaders' StatefulSet or Deployment. The status uses the response, which is newer
    /// than the cache.
    LeaderWorkload,
    /// Writes the set's headless Service, which the pods need to resolve each other.
    SharedService,
    /// Writes a ControllerRevision or the PodDisruptionBudget of a LeaderWorkerSet, or corrects an
    /// owner reference. A failure sets the `ReplicaFailure` condition.
    LwsChild,
    /// Writes the gang scheduling Workload, which must exist before the leader pods.
    GangWorkload,
    /// Writes a PodGroup that must exist before the leader pods.
    GangPodGroup,
    /// Checks a new template with a dry run.
    TemplateCheck,
    /// Patches the annotations of a DisaggregatedSet. The later status patch must use the
    /// resourceVersion of this response, or it would conflict.
    DsAnnotations,
    /// Creates an object that a DisaggregatedSet needs. A failure sets `ReplicaFailure`.
    DsCreate,
    /// Patches an object of a DisaggregatedSet. A rejection sets `ReplicaFailure`.
    DsUpdate,
    /// Writes a ControllerRevision of a DisaggregatedSet. No condition reports a failure.
    DsHistory,
}
