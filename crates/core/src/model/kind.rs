//! The kinds that the controllers write, and references to their objects.

use super::{Meta, ObjectKey};

/// Kinds that the controllers send requests for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, strum::IntoStaticStr)]
pub enum Kind {
    /// `leaderworkerset.x-k8s.io/v1`.
    LeaderWorkerSet,
    /// `apps/v1`.
    StatefulSet,
    /// `apps/v1`.
    Deployment,
    /// `apps/v1`.
    ControllerRevision,
    /// `v1`.
    Service,
    /// `v1`.
    Pod,
    /// `v1`.
    PersistentVolumeClaim,
    /// `v1`, cluster-scoped. It is only read.
    Node,
    /// `disaggregatedset.x-k8s.io/v1`.
    DisaggregatedSet,
    /// `disaggregatedset.x-k8s.io/v1`.
    #[strum(serialize = "DisaggregatedSetRoleScaler")]
    RoleScaler,
    /// `scheduling.k8s.io/v1beta1`.
    Workload,
    /// `scheduling.k8s.io/v1beta1`.
    PodGroup,
    /// PodGroup of `scheduling.volcano.sh/v1beta1`.
    #[strum(serialize = "PodGroup")]
    VolcanoPodGroup,
    /// `policy/v1`.
    PodDisruptionBudget,
}

impl Kind {
    /// Returns the `apiVersion`.
    pub fn api_version(self) -> &'static str {
        match self {
            Self::LeaderWorkerSet => "leaderworkerset.x-k8s.io/v1",
            Self::StatefulSet | Self::Deployment | Self::ControllerRevision => "apps/v1",
            Self::Service | Self::Pod | Self::PersistentVolumeClaim | Self::Node => "v1",
            Self::DisaggregatedSet | Self::RoleScaler => "disaggregatedset.x-k8s.io/v1",
            Self::Workload | Self::PodGroup => "scheduling.k8s.io/v1beta1",
            Self::VolcanoPodGroup => "scheduling.volcano.sh/v1beta1",
            Self::PodDisruptionBudget => "policy/v1",
        }
    }

    /// Returns the value of the `kind` field.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// Returns the resource name that is used in URLs.
    pub fn plural(self) -> &'static str {
        match self {
            Self::LeaderWorkerSet => "leaderworkersets",
            Self::StatefulSet => "statefulsets",
            Self::Deployment => "deployments",
            Self::ControllerRevision => "controllerrevisions",
            Self::Service => "services",
            Self::Pod => "pods",
            Self::PersistentVolumeClaim => "persistentvolumeclaims",
            Self::Node => "nodes",
            Self::DisaggregatedSet => "disaggregatedsets",
            Self::RoleScaler => "disaggregatedsetrolescalers",
            Self::Workload => "workloads",
            Self::PodGroup | Self::VolcanoPodGroup => "podgroups",
            Self::PodDisruptionBudget => "poddisruptionbudgets",
        }
    }
}

/// An object by kind and name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Target {
    /// Kind.
    pub kind: Kind,
    /// Namespace and name.
    pub key: ObjectKey,
}

impl Target {
    /// Refers to the object of this kind with this namespace and name.
    pub fn new(kind: Kind, key: ObjectKey) -> Self {
        Self { kind, key }
    }

    /// Returns the target of the object of `kind` that has the metadata `meta`.
    pub fn of(kind: Kind, meta: &Meta) -> Self {
        Self::new(kind, meta.key.clone())
    }
}
