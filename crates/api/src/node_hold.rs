//! The nodes that `capacityPolicy.holdNodesSeconds` reserves. This is an extension, which
//! kubernetes-sigs/lws does not have.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The nodes of a group that is being replaced.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
pub struct NodeHold {
    /// Index of the replaced group, or its key with groupIdentity Hash.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub group: String,
    /// Name of the LeaderWorkerSet of the replaced group, if it is that of an old revision of a
    /// DisaggregatedSet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// Time from which holdNodesSeconds is measured.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Time>,
    /// Nodes by worker index. The first is that of the leader.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "atomic"))]
    pub nodes: Vec<HeldNode>,
    /// Leader pod of the group that gets the nodes, once it exists.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub successor: Option<SuccessorReference>,
}

/// The node of one pod of a replaced group.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
pub struct HeldNode {
    /// Name of the node. Absent if the pod had none.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// UID of the replaced pod. Absent if it was already deleted.
    #[serde(rename = "podUID", skip_serializing_if = "String::is_empty")]
    pub pod_uid: String,
}

/// The leader pod of a replacement group.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(default)]
pub struct SuccessorReference {
    /// Name of the pod.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// UID of the pod.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub uid: String,
}
