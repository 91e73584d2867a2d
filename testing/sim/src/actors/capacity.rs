//! Limits on the number of pods in the simulated cluster.

use crate::actors::scheduler::{node_name, occupies_capacity};
use crate::apiserver::{Kind, Store};

/// A limit on pods. Terminating pods count until they are gone.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Capacity {
    /// Every pod fits.
    #[default]
    Unlimited,
    /// The nodes hold this many pods. Further pods stay Pending.
    Nodes(usize),
    /// A ResourceQuota admits this many pods. Further pods are not created, so they never become
    /// unschedulable.
    Quota(usize),
}

impl Capacity {
    /// Checks whether another pod can be created.
    pub fn can_create_pod(self, store: &Store) -> bool {
        let pods = store
            .list(Kind::Pod)
            .filter(|(_, pod)| occupies_capacity(pod));
        match self {
            Self::Quota(limit) => pods.count() < limit,
            Self::Unlimited | Self::Nodes(_) => true,
        }
    }

    /// Checks whether another pod can be bound to a node.
    pub fn can_bind_pod(self, store: &Store) -> bool {
        let pods = store
            .list(Kind::Pod)
            .filter(|(_, pod)| occupies_capacity(pod) && node_name(pod).is_some());
        match self {
            Self::Nodes(limit) => pods.count() < limit,
            Self::Unlimited | Self::Quota(_) => true,
        }
    }
}
