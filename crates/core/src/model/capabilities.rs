//! The gang scheduling support of the manager and the cluster.

/// The manager settings and served APIs that admission and the controllers depend on.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Capabilities {
    /// Feature gate `WorkloadAwareScheduling`.
    pub workload_aware_scheduling: bool,
    /// The configured gang scheduler, if any.
    pub scheduler_provider: Option<SchedulerProvider>,
    /// Kinds of the configured scheduler that the API server serves.
    pub served: ServedKinds,
}

/// A gang scheduling implementation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SchedulerProvider {
    /// The Workload and PodGroup APIs of `scheduling.k8s.io`.
    Kubernetes,
    /// Volcano's PodGroup API.
    Volcano,
}

/// The kinds that the API server serves in the API group of the configured provider.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ServedKinds {
    /// Kind `Workload`, which Volcano does not have.
    pub workload: bool,
    /// Kind `PodGroup`.
    pub pod_group: bool,
}
