//! What admission knows besides the request (ADM-6).

/// Configuration of this process and capabilities of the cluster that admission depends on.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Environment {
    /// Feature gate `WorkloadAwareScheduling`.
    pub workload_aware_scheduling: bool,
    /// Configured gang scheduler, if any (CFG-1).
    pub scheduler_provider: Option<SchedulerProvider>,
    /// Kinds of the configured scheduler that the API server serves.
    pub served: ServedKinds,
}

/// Who schedules the pods of a group together (CFG-1).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SchedulerProvider {
    /// Workload and PodGroup of Kubernetes itself.
    Kubernetes,
    /// PodGroup of Volcano.
    Volcano,
}

/// Served kinds of the configured scheduler: of `scheduling.k8s.io/v1beta1` (S-4), or of `scheduling.volcano.sh/v1beta1`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ServedKinds {
    /// Kind `Workload`, which Volcano does not have.
    pub workload: bool,
    /// Kind `PodGroup`.
    pub pod_group: bool,
}
