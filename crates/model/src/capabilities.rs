//! The optional features of the manager and the cluster.

/// The features that the manager's configuration and the cluster's APIs enable.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Capabilities {
    /// Whether the feature gate `WorkloadAwareScheduling` is enabled.
    pub workload_aware_scheduling: bool,
    /// The configured gang scheduler, if any.
    pub scheduler_provider: Option<SchedulerProvider>,
    /// The kinds of the configured gang scheduler that the API server serves.
    pub served: ServedKinds,
    /// Whether sets can request ComputeDomains.
    pub compute_domains: DomainSupport,
    /// The default features that the installation has switched off.
    pub disabled: DisabledFeatures,
}

/// The features that an administrator has switched off, so that lws needs fewer RBAC permissions.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct DisabledFeatures {
    /// Whether the feature gate `ClaimDeletion` is off.
    pub claim_deletion: bool,
    /// Whether the feature gate `DisruptionPolicy` is off.
    pub disruption_policy: bool,
}

/// Whether lws can create NVIDIA [ComputeDomains](super::ComputeDomain) in this cluster.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum DomainSupport {
    /// The feature gate `AutoComputeDomain` is disabled.
    #[default]
    Disabled,
    /// The feature gate is enabled, but the API server does not serve the kind.
    Unserved,
    /// The feature gate is enabled, and the kind is served.
    Served,
}

/// A gang scheduling implementation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SchedulerProvider {
    /// The Workload and PodGroup APIs of `scheduling.k8s.io`.
    Kubernetes,
    /// Volcano's PodGroup API.
    Volcano,
}

/// The kinds that the API server serves in the API group of the configured gang scheduler.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ServedKinds {
    /// Whether the kind `Workload` is served. Volcano has no such kind.
    pub workload: bool,
    /// Whether the kind `PodGroup` is served. Both gang schedulers need it.
    pub pod_group: bool,
}
