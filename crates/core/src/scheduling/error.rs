//! What keeps a set from being scheduled as it asks for (NAT-53).

use crate::plan::batch::truncate_messages;

/// Reasons of the condition `WorkloadSchedulingCreated` when it is False.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr)]
pub enum Reason {
    /// A kind is not served, or a field is not kept.
    #[strum(serialize = "APINotAvailable")]
    ApiNotAvailable,
    /// No scheduler is configured, or not one that can do it.
    #[strum(serialize = "UnsupportedProviderCapability")]
    Unsupported,
    /// What is stored cannot become what is wanted.
    #[strum(serialize = "InvalidSchedulingConfiguration")]
    Invalid,
    /// The Workload cannot be written, or is somebody else's.
    WorkloadCreateFailed,
    /// The same of a PodGroup.
    PodGroupCreateFailed,
    /// The ancestor's Workload cannot be found.
    #[strum(serialize = "ParentWorkloadNotReady")]
    ParentNotReady,
    /// A PodGroup that is needed is about to go.
    #[strum(serialize = "PodGroupCleanupBlocked")]
    CleanupBlocked,
}

impl Reason {
    /// The API's word.
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

/// A reason and what there is to say about it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    /// The reason.
    pub reason: Reason,
    /// The error in words.
    pub message: String,
}

impl Fault {
    pub(crate) fn new(reason: Reason, message: impl Into<String>) -> Self {
        Self {
            reason,
            message: message.into(),
        }
    }

    /// NAT-53: several faults as one; the first one's reason counts.
    pub(crate) fn joined(faults: Vec<Self>) -> Option<Self> {
        let reason = faults.first()?.reason;
        let mut messages: Vec<_> = faults.into_iter().map(|fault| fault.message).collect();
        truncate_messages(&mut messages);
        Some(Self::new(reason, messages.join("; ")))
    }

    /// CFG-1: spec.scheduling with nobody to do it.
    pub(crate) fn no_provider() -> Self {
        Self::new(
            Reason::Unsupported,
            "spec.scheduling is set, but no scheduler provider is configured",
        )
    }

    /// NAT-6, for a set that came past admission.
    pub(crate) fn no_level() -> Self {
        Self::new(
            Reason::Invalid,
            "spec.scheduling requires exactly one active scheduling level",
        )
    }

    /// NAT-17, for a set that came past admission.
    pub(crate) fn no_roles_of_parent() -> Self {
        Self::new(
            Reason::Invalid,
            "leader and worker cannot be scheduled apart with a template of an ancestor's Workload",
        )
    }

    /// E.3.
    pub(crate) fn not_served() -> Self {
        Self::new(
            Reason::ApiNotAvailable,
            "the API server does not serve Workload and PodGroup of scheduling.k8s.io/v1beta1",
        )
    }

    /// The CRD of Volcano is not installed.
    pub(crate) fn volcano_not_served() -> Self {
        Self::new(
            Reason::ApiNotAvailable,
            "the API server does not serve PodGroup of scheduling.volcano.sh/v1beta1",
        )
    }

    /// VOL-14: the controller of sets makes it.
    pub(crate) fn no_group_yet(name: &str) -> Self {
        Self::new(
            Reason::PodGroupCreateFailed,
            format!("PodGroup {name} does not exist yet"),
        )
    }

    /// VOL-1: the pod was not admitted for Volcano, so it would run ungrouped.
    pub(crate) fn names_no_group(pod: &str) -> Self {
        Self::new(
            Reason::Unsupported,
            format!(
                "pod {pod} names no PodGroup of lws for Volcano: it was made for another scheduler; delete it to have its group made anew"
            ),
        )
    }

    /// NAT-59: the pod came through our admission, but the API server did not keep what was added.
    pub(crate) fn field_dropped(pod: &str) -> Self {
        Self::new(
            Reason::ApiNotAvailable,
            format!(
                "pod {pod} has no spec.schedulingGroup: the feature gate GenericWorkload of the API server is off, or the pod was not admitted by lws"
            ),
        )
    }
}
