//! Nodes. The cache keeps only the `Ready` condition and the fields that affect scheduling.

pub(super) mod filter;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Taint;

use super::{CompactList, CompactMap, Meta, is_positive, wire};

/// The taints that `kubectl drain` and node autoscalers put on a node that they drain.
pub const DRAIN_TAINTS: [&str; 3] = [
    "node.kubernetes.io/unschedulable",
    "ToBeDeletedByClusterAutoscaler",
    "karpenter.sh/disrupted",
];

/// The cached fields of a Node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// Metadata with all labels; no annotations.
    pub meta: Meta,
    /// The `Ready` condition.
    pub state: NodeState,
    /// Whether the node is marked unschedulable, or tainted for a drain.
    pub is_cordoned: bool,
    /// The taints that reserve the node for certain pods. Taints for node conditions and drains are
    /// left out.
    pub taints: Box<[NodeTaint]>,
    /// The names of the allocatable extended resources, such as `nvidia.com/gpu`.
    pub extended_resources: CompactList,
}

impl Node {
    /// Returns whether both versions of a node are in the same state and accept the same pods.
    pub fn is_equivalent(&self, other: &Self) -> bool {
        self.state == other.state
            && self.is_cordoned == other.is_cordoned
            && self.taints == other.taints
            && self.extended_resources == other.extended_resources
            && self.meta.labels == other.meta.labels
    }
}

/// A taint that keeps pods off a node unless they tolerate it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct NodeTaint {
    /// The key.
    pub key: Box<str>,
    /// The value, empty if absent.
    pub value: Box<str>,
    /// `NoSchedule` or `NoExecute`.
    pub effect: Box<str>,
}

/// The `Ready` condition of a node, with the time of its last transition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeState {
    /// The condition is True, or not reported yet.
    Ready(Timestamp),
    /// The condition is False: the kubelet is running and reports a problem.
    NotReady(Timestamp),
    /// The condition is Unknown: the kubelet has stopped sending heartbeats.
    Unreachable(Timestamp),
    /// The Node does not exist. Kubernetes removes its pods within about a minute.
    Deleted,
}

impl NodeState {
    /// Returns the time since which an existing node is not ready.
    pub fn lost_since(self) -> Option<Timestamp> {
        match self {
            Self::NotReady(since) | Self::Unreachable(since) => Some(since),
            Self::Ready(_) | Self::Deleted => None,
        }
    }

    /// Returns the time since which the node is ready.
    pub fn ready_since(self) -> Option<Timestamp> {
        match self {
            Self::Ready(since) => Some(since),
            Self::NotReady(_) | Self::Unreachable(_) | Self::Deleted => None,
        }
    }
}

impl From<wire::WireNode> for Node {
    fn from(node: wire::WireNode) -> Self {
        let status = node.status.unwrap_or_default();
        let conditions = status.conditions;
        let ready = conditions.iter().flatten().find(|c| c.type_ == "Ready");
        let since = ready.and_then(|c| Some(c.last_transition_time.as_ref()?.0));
        let spec = node.spec.unwrap_or_default();
        let mut taints = spec.taints.iter().flatten();
        Self {
            is_cordoned: spec.unschedulable == Some(true)
                || taints.any(|taint| DRAIN_TAINTS.contains(&taint.key.as_str())),
            taints: reserving_taints(spec.taints.as_deref().unwrap_or_default()),
            extended_resources: status
                .allocatable
                .iter()
                .flatten()
                .filter(|(name, amount)| {
                    name.contains('/') && amount.as_str().is_some_and(is_positive)
                })
                .map(|(name, _)| name)
                .collect(),
            meta: Meta {
                annotations: CompactMap::default(),
                ..Meta::all(&node.metadata.object_meta)
            },
            // If an unready node has no transition time, use `Timestamp::MAX`, so that it never
            // counts as having been unready for too long.
            state: match ready.map(|c| c.status.as_str()) {
                None | Some("True") => NodeState::Ready(since.unwrap_or_default()),
                Some("Unknown") => NodeState::Unreachable(since.unwrap_or(Timestamp::MAX)),
                Some(_) => NodeState::NotReady(since.unwrap_or(Timestamp::MAX)),
            },
        }
    }
}

fn reserving_taints(taints: &[Taint]) -> Box<[NodeTaint]> {
    let describes_state = |key: &str| {
        key.starts_with("node.kubernetes.io/")
            || key.starts_with("node.cloudprovider.kubernetes.io/")
            || DRAIN_TAINTS.contains(&key)
    };
    taints
        .iter()
        .filter(|taint| taint.effect != "PreferNoSchedule" && !describes_state(&taint.key))
        .map(|taint| NodeTaint {
            key: taint.key.as_str().into(),
            value: taint.value.as_deref().unwrap_or_default().into(),
            effect: taint.effect.as_str().into(),
        })
        .collect()
}
