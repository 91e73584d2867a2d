//! The gang scheduling support of the manager and the cluster.

/// The gang scheduling features that the manager's configuration and the cluster's APIs enable.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Capabilities {
    /// Whether the feature gate `WorkloadAwareScheduling` is enabled.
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
    /// Kind `PodGroup`, which both providers need.
    pub pod_group: bool,
}
