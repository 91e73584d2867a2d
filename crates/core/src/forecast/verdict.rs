//! The answer to the question whether there is room.

use std::collections::BTreeMap;

use serde::Serialize;

/// An estimate of whether further pods fit, from the best case to the worst. It does not foresee
/// node autoscalers, preemption or the pending pods of others.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(tag = "answer", rename_all = "camelCase")]
pub enum Capacity {
    /// They fit.
    Yes,
    /// Nothing is known to be missing, but the estimate is incomplete.
    Unknown {
        /// The case that it does not cover.
        reason: UnknownReason,
    },
    /// They do not fit.
    No {
        /// The first thing that is missing.
        lack: Shortfall,
    },
}

impl Capacity {
    /// Returns whether the pods fit, or `assumed` if that is unknown.
    pub(super) fn fits(&self, assumed: bool) -> bool {
        match self {
            Self::Yes => true,
            Self::Unknown { .. } => assumed,
            Self::No { .. } => false,
        }
    }
}

/// Something that an estimate of room does not cover.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum UnknownReason {
    /// The nodes or the pods of the cluster were not listed.
    Cluster,
    /// The quotas were not listed, or one that may not apply is full.
    Quota,
    /// A queue, a scheduling gate, gang scheduling or another scheduler decides.
    Scheduler,
    /// The pods have ResourceClaims, or request a device that no node reports.
    Devices,
    /// The pods have a required affinity or spread, or their slice has no domain yet.
    Affinity,
    /// The pods have a claim that is not known to suit every node.
    Volumes,
    /// The pods use ports of their node.
    HostPorts,
    /// The pods need a toleration that admission may add.
    Tolerations,
}

/// An unmet need of a further group. `role` is `ROLE[/SUB-ROLE]`, and empty for a LeaderWorkerSet.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(tag = "kind", rename_all = "camelCase")]
pub enum Shortfall {
    /// The usable nodes have too few free resources.
    Nodes {
        /// The role of the group.
        role: String,
        /// The pods of the group.
        pods: u64,
        /// Those of them that fit.
        fitting: u64,
        /// The extended resources of its largest pod.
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
}
