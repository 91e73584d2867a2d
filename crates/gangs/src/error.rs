//! Errors that prevent gang scheduling.

use lws_plan::batch::truncate_messages;

/// The reasons of the condition `WorkloadSchedulingCreated` when it is False.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr)]
pub enum SchedulingReason {
    /// The API server does not serve a required kind, or drops a required field.
    #[strum(serialize = "APINotAvailable")]
    ApiNotAvailable,
    /// No provider is configured, or it does not support the requested settings.
    #[strum(serialize = "UnsupportedProviderCapability")]
    Unsupported,
    /// The settings are invalid, or conflict with immutable fields of an existing object.
    #[strum(serialize = "InvalidSchedulingConfiguration")]
    Invalid,
    /// The API server has stored the Workload without its topology constraints.
    #[strum(serialize = "SchedulingConstraintsDropped")]
    ConstraintsDropped,
    /// The Workload cannot be written, or has another owner.
    WorkloadCreateFailed,
    /// A PodGroup cannot be written, or has another owner.
    PodGroupCreateFailed,
    /// The Workload of the LeaderWorkerSet's owner cannot be found.
    #[strum(serialize = "ParentWorkloadNotReady")]
    ParentNotReady,
    /// A required PodGroup is terminating.
    #[strum(serialize = "PodGroupCleanupBlocked")]
    CleanupBlocked,
}

impl SchedulingReason {
    /// Returns the reason as it appears in conditions and events.
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

/// An error that is reported in a condition or an event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SchedulingError {
    /// The reason of the condition or event, in CamelCase.
    pub reason: SchedulingReason,
    /// The message of the condition or event. It may join the errors of several groups.
    pub message: String,
}

impl SchedulingError {
    /// Creates an error with the reason and the message of the condition.
    pub fn new(reason: SchedulingReason, message: impl Into<String>) -> Self {
        Self {
            reason,
            message: message.into(),
        }
    }

    /// Returns `Ok` if `errors` is empty. Otherwise joins their messages into one error, with the
    /// reason of the first.
    pub(crate) fn combine(errors: Vec<Self>) -> Result<(), Self> {
        let Some(reason) = errors.first().map(|error| error.reason) else {
            return Ok(());
        };
        let mut messages: Vec<_> = errors.into_iter().map(|error| error.message).collect();
        truncate_messages(&mut messages);
        Err(Self::new(reason, messages.join("; ")))
    }

    pub(crate) fn no_provider() -> Self {
        Self::new(
            SchedulingReason::Unsupported,
            "spec.scheduling is set, but no scheduler provider is configured",
        )
    }

    /// Reports that more than one [`Level`](lws_model::Level) is set, which is only possible if
    /// the webhook was bypassed.
    pub(crate) fn ambiguous_level() -> Self {
        Self::new(
            SchedulingReason::Invalid,
            "spec.scheduling requires exactly one active scheduling level",
        )
    }

    /// Builds the error for scheduling the leader and the workers separately while the
    /// LeaderWorkerSet uses an owner's Workload. The webhook rejects this combination too.
    pub(crate) fn roles_with_parent() -> Self {
        Self::new(
            SchedulingReason::Invalid,
            "leader and workers cannot be scheduled separately with a template of a parent Workload",
        )
    }

    pub(crate) fn not_served() -> Self {
        Self::new(
            SchedulingReason::ApiNotAvailable,
            "the API server does not serve Workload and PodGroup of scheduling.k8s.io/v1beta1",
        )
    }

    pub(crate) fn volcano_not_served() -> Self {
        Self::new(
            SchedulingReason::ApiNotAvailable,
            "the API server does not serve PodGroup of scheduling.volcano.sh/v1beta1",
        )
    }

    /// Reports a pod that Volcano would schedule outside its gang.
    pub(crate) fn not_a_member(pod: &str) -> Self {
        Self::new(
            SchedulingReason::Unsupported,
            format!(
                "pod {pod} was created for another scheduler and does not reference its Volcano PodGroup; delete it to recreate its group"
            ),
        )
    }

    /// Reports a pod that lacks `spec.schedulingGroup`.
    pub(crate) fn field_dropped(pod: &str) -> Self {
        Self::new(
            SchedulingReason::ApiNotAvailable,
            format!(
                "pod {pod} has no spec.schedulingGroup: the feature gate GenericWorkload of the API server is off, or the pod was not admitted by lws"
            ),
        )
    }
}
