//! The kinds that the controllers write.

/// Kinds that the controllers send requests for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, strum::IntoStaticStr)]
pub enum Kind {
    /// A set of groups, created by a user or by a DisaggregatedSet.
    LeaderWorkerSet,
    /// Runs the leader pods with `groupIdentity: Ordinal`, or the worker pods of one group.
    StatefulSet,
    /// Runs the leader pods with `groupIdentity: Hash`.
    Deployment,
    /// Runs the leader pods of one revision of the Deployment.
    ReplicaSet,
    /// A stored template of a LeaderWorkerSet or DisaggregatedSet.
    ControllerRevision,
    /// The headless Service of a LeaderWorkerSet or of one group.
    Service,
    /// A leader or a worker.
    Pod,
    /// A volume claim that a StatefulSet created from `volumeClaimTemplates`.
    PersistentVolumeClaim,
    /// A node, which lws reads but never writes. It is the only cluster-scoped kind here.
    Node,
    /// A set of roles that are rolled out together.
    DisaggregatedSet,
    /// The object through which an autoscaler resizes a role or sub-role of a DisaggregatedSet.
    #[strum(serialize = "DisaggregatedSetRoleScaler")]
    RoleScaler,
    /// The PodGroup templates of native gang scheduling (`scheduling.k8s.io`).
    Workload,
    /// Pods that kube-scheduler schedules together (`scheduling.k8s.io`).
    PodGroup,
    /// PodGroup of `scheduling.volcano.sh/v1beta1`.
    #[strum(serialize = "PodGroup")]
    VolcanoPodGroup,
    /// The budget that enforces a `disruptionPolicy`.
    PodDisruptionBudget,
    /// A set of pods that share GPU memory across nodes (`resource.nvidia.com`).
    ComputeDomain,
}

impl Kind {
    /// Returns the `apiVersion`.
    pub fn api_version(self) -> &'static str {
        match self {
            Self::LeaderWorkerSet => "leaderworkerset.x-k8s.io/v1",
            Self::StatefulSet | Self::Deployment | Self::ReplicaSet | Self::ControllerRevision => {
                "apps/v1"
            }
            Self::Service | Self::Pod | Self::PersistentVolumeClaim | Self::Node => "v1",
            Self::DisaggregatedSet | Self::RoleScaler => "disaggregatedset.x-k8s.io/v1",
            Self::Workload | Self::PodGroup => "scheduling.k8s.io/v1beta1",
            Self::VolcanoPodGroup => "scheduling.volcano.sh/v1beta1",
            Self::PodDisruptionBudget => "policy/v1",
            Self::ComputeDomain => "resource.nvidia.com/v1beta1",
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
            Self::ReplicaSet => "replicasets",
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
            Self::ComputeDomain => "computedomains",
        }
    }
}
