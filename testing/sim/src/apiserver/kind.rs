//! Kinds and names of the simulated API.

use std::fmt;
use std::sync::Arc;

/// A kind that the fake API server serves.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, strum::EnumIter, strum::IntoStaticStr,
)]
pub enum Kind {
    /// `leaderworkerset.x-k8s.io/v1`.
    LeaderWorkerSet,
    /// `apps/v1`.
    StatefulSet,
    /// `apps/v1`.
    Deployment,
    /// `apps/v1`.
    ReplicaSet,
    /// `apps/v1`.
    ControllerRevision,
    /// `v1`.
    Service,
    /// `v1`.
    Pod,
    /// `disaggregatedset.x-k8s.io/v1`.
    DisaggregatedSet,
    /// `disaggregatedset.x-k8s.io/v1`.
    RoleScaler,
    /// `scheduling.k8s.io/v1beta1`.
    Workload,
    /// `scheduling.k8s.io/v1beta1`.
    PodGroup,
    /// `scheduling.volcano.sh/v1beta1`.
    VolcanoPodGroup,
    /// `v1`, cluster-scoped.
    Node,
    /// `v1`, cluster-scoped.
    Namespace,
    /// `v1`.
    PersistentVolumeClaim,
    /// `coordination.k8s.io/v1`.
    Lease,
    /// `policy/v1`.
    PodDisruptionBudget,
    /// `resource.nvidia.com/v1beta1`.
    ComputeDomain,
}

impl From<lws_model::Kind> for Kind {
    fn from(kind: lws_model::Kind) -> Self {
        use lws_model::Kind as Core;
        match kind {
            Core::LeaderWorkerSet => Self::LeaderWorkerSet,
            Core::StatefulSet => Self::StatefulSet,
            Core::Deployment => Self::Deployment,
            Core::ReplicaSet => Self::ReplicaSet,
            Core::ControllerRevision => Self::ControllerRevision,
            Core::Service => Self::Service,
            Core::Pod => Self::Pod,
            Core::PodDisruptionBudget => Self::PodDisruptionBudget,
            Core::PersistentVolumeClaim => Self::PersistentVolumeClaim,
            Core::Node => Self::Node,
            Core::DisaggregatedSet => Self::DisaggregatedSet,
            Core::RoleScaler => Self::RoleScaler,
            Core::Workload => Self::Workload,
            Core::PodGroup => Self::PodGroup,
            Core::VolcanoPodGroup => Self::VolcanoPodGroup,
            Core::ComputeDomain => Self::ComputeDomain,
        }
    }
}

impl Kind {
    /// Returns whether the kind has `metadata.generation`.
    pub fn has_generation(self) -> bool {
        matches!(
            self,
            Self::LeaderWorkerSet
                | Self::DisaggregatedSet
                | Self::RoleScaler
                | Self::StatefulSet
                | Self::Deployment
                | Self::ReplicaSet
                | Self::Pod
        )
    }

    /// Returns the value of the `kind` field.
    pub fn name(self) -> &'static str {
        match self {
            Self::RoleScaler => "DisaggregatedSetRoleScaler",
            Self::VolcanoPodGroup => "PodGroup",
            _ => self.into(),
        }
    }
}

/// The identity of an object.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key {
    /// Kind.
    pub kind: Kind,
    /// Namespace, empty for cluster-scoped kinds.
    pub namespace: Arc<str>,
    /// Name.
    pub name: Arc<str>,
}

impl Key {
    /// Creates a key.
    pub fn new(kind: Kind, namespace: &str, name: &str) -> Self {
        Self {
            kind,
            namespace: namespace.into(),
            name: name.into(),
        }
    }
}

impl From<&lws_model::Target> for Key {
    fn from(target: &lws_model::Target) -> Self {
        Self {
            kind: target.kind.into(),
            namespace: target.key.namespace.clone(),
            name: target.key.name.clone(),
        }
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}/{}", self.kind.name(), self.namespace, self.name)
    }
}
