//! Nodes, of which only the labels, the `Ready` condition and the signs of a drain are read.

use jiff::Timestamp;

use super::{CompactMap, Meta, wire};

/// The taints with which `kubectl drain` and node autoscalers mark a node that they empty.
pub(crate) const DRAIN_TAINTS: [&str; 3] = [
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
        let conditions = node.status.and_then(|status| status.conditions);
        let ready = conditions.iter().flatten().find(|c| c.type_ == "Ready");
        let since = ready.and_then(|c| Some(c.last_transition_time.as_ref()?.0));
        let spec = node.spec.unwrap_or_default();
        let mut taints = spec.taints.iter().flatten();
        Self {
            is_cordoned: spec.unschedulable == Some(true)
                || taints.any(|taint| DRAIN_TAINTS.contains(&taint.key.as_str())),
            meta: Meta {
                annotations: CompactMap::default(),
                ..Meta::all(&node.metadata.object_meta)
            },
            // Without a transition time, `Timestamp::MAX` keeps the timeouts for an unready node
            // from ever expiring.
            state: match ready.map(|c| c.status.as_str()) {
                None | Some("True") => NodeState::Ready(since.unwrap_or_default()),
                Some("Unknown") => NodeState::Unreachable(since.unwrap_or(Timestamp::MAX)),
                Some(_) => NodeState::NotReady(since.unwrap_or(Timestamp::MAX)),
            },
        }
    }
}
