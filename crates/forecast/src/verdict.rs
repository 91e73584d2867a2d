//! The result of a capacity estimate.

use std::collections::BTreeMap;

use serde::Serialize;

/// An estimate of whether additional pods fit, ordered from best to worst. The estimate ignores
/// node autoscalers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(tag = "answer", rename_all = "camelCase")]
pub enum Capacity {
    /// The pods fit.
    Yes,
    /// Nothing is known to be missing, but the estimate is incomplete.
    Unknown {
        /// The constraint that the estimate does not model.
        reason: UnknownReason,
    },
    /// The pods do not fit.
    No {
        /// The first shortage that was found.
        lack: MissingCapacity,
    },
}

impl Capacity {
    /// Returns whether the pods fit, or `assumed` if that is unknown.
    pub fn fits(&self, assumed: bool) -> bool {
        match self {
            Self::Yes => true,
            Self::Unknown { .. } => assumed,
            Self::No { .. } => false,
        }
    }
}

/// Why free capacity could not be estimated. If several reasons apply, only one is reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum UnknownReason {
    /// The ResourceQuotas could not be listed, or the group would exceed a quota that may not apply
    /// to it, such as a scoped quota.
    Quota,
    /// Placement depends on Kueue, a scheduling gate, gang scheduling or a custom scheduler.
    Scheduler,
    /// The pods have ResourceClaims, or request a device that a DRA driver may provide.
    Devices,
    /// The pods have a required affinity or a topology spread constraint, or their slice has not
    /// been placed in a topology domain yet.
    Affinity,
    /// The pods use a PersistentVolumeClaim that some nodes may be unable to mount.
    Volumes,
    /// The pods lack a toleration that they need, but admission may add it.
    Tolerations,
    /// The pods fit only once terminating pods are gone, whose successors may need the capacity.
    Termination,
    /// The pods fit only if the scheduler preempts pods of a lower priority.
    Preemption,
    /// The nodes or the pods of the cluster could not be listed.
    Cluster,
}

/// Why an additional group does not fit. `role` is `ROLE[/SUB-ROLE]`, or empty for a
/// LeaderWorkerSet.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(tag = "kind", rename_all = "camelCase")]
pub enum MissingCapacity {
    /// The usable nodes have too few free resources.
    Nodes {
        /// The role of the group.
        role: String,
        /// The number of pods in the group.
        pods: u64,
        /// The number of the group's pods that fit.
        fitting: u64,
        /// The extended resources of the group's largest pod.
        devices: BTreeMap<String, u64>,
    },
    /// Under exclusive placement, no domain is both free of other groups and large enough.
    Domain {
        /// The role of the group.
        role: String,
        /// The node label that defines the domains.
        topology: String,
    },
    /// A ResourceQuota would be exceeded.
    Quota {
        /// The name of the quota.
        name: String,
        /// The exceeded entry, such as `requests.nvidia.com/gpu`.
        resource: String,
    },
    /// A pod needs a volume that is tied to the drained or lost node.
    LocalVolume,
    /// A pod needs a PersistentVolumeClaim that is being deleted.
    TerminatingClaim {
        /// The name of the claim.
        name: String,
    },
}
