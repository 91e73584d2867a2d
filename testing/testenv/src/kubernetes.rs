//! The tested control plane versions: the oldest and the newest that lws supports.

/// A minor version of Kubernetes. The patch release is pinned in `xtask/tools`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kubernetes {
    /// 1.34.
    V1_34,
    /// 1.38.
    V1_38,
}

impl Kubernetes {
    /// All versions, oldest first.
    pub const ALL: [Self; 2] = [Self::V1_34, Self::V1_38];
    /// The newest version, which is compiled from source.
    pub const NEWEST: Self = Self::V1_38;

    /// Returns the version as a string such as `1.38`.
    pub fn name(self) -> &'static str {
        match self {
            Self::V1_34 => "1.34",
            Self::V1_38 => "1.38",
        }
    }

    /// Parses a string such as `1.38`.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|version| version.name() == name)
    }

    /// Returns whether the version can serve the `v1beta1` Workload and PodGroup APIs.
    pub fn has_gang_scheduling(self) -> bool {
        self == Self::V1_38
    }

    /// Returns whether `MaxUnavailableStatefulSet` is enabled by default. Without that feature
    /// gate, the API server drops `maxUnavailable` from StatefulSets.
    pub fn has_max_unavailable(self) -> bool {
        self == Self::V1_38
    }

    /// Returns the Go module in `xtask/tools` that builds its control plane. 1.34 has none, because
    /// its binaries are downloaded from conda-forge.
    pub(crate) fn module_dir(self) -> Option<&'static str> {
        match self {
            Self::V1_34 => None,
            Self::V1_38 => Some("kubernetes"),
        }
    }
}
