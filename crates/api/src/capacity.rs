//! The capacity policy of a LeaderWorkerSet and its state in the status. Both are extensions, which
//! kubernetes-sigs/lws does not have.

use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use validator::Validate;

use crate::schema::is_zero;

/// Placement of groups on a cluster that is full or has faulty nodes.
#[derive(Serialize, Deserialize, JsonSchema, Validate, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
pub struct CapacityPolicy {
    /// Seconds that a group may occupy nodes or quota while one of its pods cannot be scheduled
    /// (alpha extension). The group can then be recreated, which frees that capacity for another
    /// partially scheduled group in the namespace. Set it above the time to provision a node.
    /// Defaults to 300. 0 disables the deadline. With 0, the groups of a new revision that cannot
    /// serve are not deleted to free capacity either. Without a capacityPolicy, the default applies
    /// during a rollout with maxUnavailable 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[validate(range(min = 0))]
    pub scheduling_deadline_seconds: Option<i32>,
    /// Makes new pods avoid the nodes on which groups keep failing, if other nodes fit (alpha
    /// extension). Enabled by default. Set afterFailures to 0 to disable it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub avoid_nodes: Option<AvoidNodes>,
}

impl CapacityPolicy {
    /// Returns `schedulingDeadlineSeconds`, by default 300, or `None` if it is disabled.
    pub fn scheduling_deadline(&self) -> Option<Duration> {
        positive_seconds(self.scheduling_deadline_seconds.or(Some(300)))
    }

    /// Returns `avoidNodes`, or `None` if it is disabled.
    pub fn avoid_nodes(&self) -> Option<&AvoidNodes> {
        match &self.avoid_nodes {
            Some(avoid) if avoid.after_failures == Some(0) => None,
            Some(avoid) => Some(avoid),
            None => Some(&AvoidNodes {
                after_failures: None,
                for_seconds: None,
            }),
        }
    }
}

/// The failures after which a node is avoided.
#[derive(Serialize, Deserialize, JsonSchema, Validate, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
pub struct AvoidNodes {
    /// Number of failures within forSeconds after which the nodes of a group are avoided
    /// (alpha extension). A missed startup deadline counts twice. Defaults to 3.
    /// 0 disables avoidNodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[validate(range(min = 0, max = MAX_AFTER_FAILURES))]
    pub after_failures: Option<i32>,
    /// Seconds for which a failure counts against its nodes (alpha extension). Defaults to 86400.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[validate(range(min = 1))]
    pub for_seconds: Option<i32>,
}

/// The maximum of `avoidNodes.afterFailures`, which bounds the failures that are stored per node.
pub const MAX_AFTER_FAILURES: i32 = 10;

impl AvoidNodes {
    /// Returns `afterFailures`, by default 3, limited to the range from 1 to
    /// [`MAX_AFTER_FAILURES`].
    pub fn after_failures(&self) -> i32 {
        self.after_failures
            .unwrap_or(3)
            .clamp(1, MAX_AFTER_FAILURES)
    }

    /// Returns `forSeconds`, or one day if it is absent or not positive. The default is that long
    /// because half of the GPU faults in a published study (InfiniteHBD, arXiv 2502.03885) lasted
    /// over 20 hours.
    pub fn period(&self) -> Duration {
        positive_seconds(self.for_seconds).unwrap_or(Duration::from_secs(86_400))
    }
}

/// The number of entries to which `status.nodeFailures` is trimmed.
pub const MAX_NODE_FAILURES: usize = 100;

/// The maximum length of `status.avoidedNodes`, and of the `nodes` of one failure.
pub const MAX_AVOIDED_NODES: usize = 100;
/// The maximum length of `status.everAvailableRevisions`.
pub const MAX_EVER_AVAILABLE_REVISIONS: usize = 10;

/// A group failure that counts toward avoiding nodes.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
pub struct NodeFailure {
    /// Nodes of the failed group, any of which may be the cause. Absent if the cause is known to be
    /// one node, which the node field then names.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = MAX_AVOIDED_NODES), extend("x-kubernetes-list-type" = "atomic"))]
    pub nodes: Vec<String>,
    /// The node that most likely caused the failure. Its pod was rejected by the kubelet, was the
    /// only pod of the group that did not start, or was the worker that crashed first. After a
    /// crash, the failure still counts against every node in the nodes field.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub node: String,
    /// Name of the pod in which the failure was observed.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub pod: String,
    /// Reason for the failure, such as Error, UnexpectedAdmissionError or StartupDeadlineExceeded.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reason: String,
    /// Whether the group failed before it became ready. If so, the failure stops counting against a
    /// node once a group becomes available on that node.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub failed_start: bool,
    /// Revision of the failed group, if that revision has never been available. Its template may
    /// then be the cause, so only pods of that revision avoid the nodes.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub revision: String,
    /// A device of the group that its kubelet reported as Unhealthy, and the node that has it.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub unhealthy_device: String,
    /// Time from which avoidNodes.forSeconds is measured.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<Time>,
}

impl NodeFailure {
    /// Returns the names of the nodes that the failure counts against.
    pub fn against(&self) -> &[String] {
        if self.nodes.is_empty() && !self.node.is_empty() {
            std::slice::from_ref(&self.node)
        } else {
            &self.nodes
        }
    }
}

/// The maximum length of `status.reclaims.groups`.
pub const MAX_RECLAIMED_GROUPS: usize = 100;
/// The maximum length of `status.reclaims.avoidedDomains`.
pub const MAX_AVOIDED_DOMAINS: usize = 32;

/// The groups that were deleted to free their nodes and quota, because of
/// schedulingDeadlineSeconds.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
pub struct ReclaimStatus {
    /// Groups that were deleted to free their capacity in the current round. A round is a series of
    /// such deletions in the namespace, and ends when no further group can be deleted. The
    /// replacement groups are not scheduled until then.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = MAX_RECLAIMED_GROUPS), extend("x-kubernetes-list-type" = "atomic"))]
    pub groups: Vec<ReclaimedGroup>,
    /// Number of consecutive rounds (series of deletions to free capacity) after which still no
    /// group was fully scheduled. Each such round doubles the delay from roundEndTime to the next
    /// deletion.
    #[serde(skip_serializing_if = "is_zero")]
    pub unsuccessful_rounds: i32,
    /// Time at which the last round (a series of deletions to free capacity) ended.
    #[serde(skip_serializing_if = "Option::is_none", alias = "releaseTime")]
    pub round_end_time: Option<Time>,
    /// Topology domains that were too small for a group that must fit in one domain. The
    /// replacement group prefers other domains.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = MAX_AVOIDED_DOMAINS), extend("x-kubernetes-list-type" = "atomic"))]
    pub avoided_domains: Vec<String>,
}

/// A group that is deleted to reclaim its nodes and quota.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
pub struct ReclaimedGroup {
    /// Index of the group, or its key with groupIdentity Hash.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub group: String,
    /// Revision of the group. While a ResourceQuota is exceeded, new leader pods of this revision
    /// are denied until the current series of deletions ends, so that they do not take the freed
    /// quota back.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub revision: String,
    /// UID of the group's leader pod.
    #[serde(rename = "leaderUID", skip_serializing_if = "String::is_empty")]
    pub leader_uid: String,
    /// Name of the leader pod whose group needs the nodes or quota of the deleted group. If a
    /// ResourceQuota prevents the creation of that pod, the name of its set instead. Absent if the
    /// deletion is for no particular group, for example because a topology domain was too small.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub competitor: Option<String>,
    /// Time of the decision to reclaim the group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<Time>,
    /// Time at which all pods of the group had left their nodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vacated_time: Option<Time>,
}

fn positive_seconds(seconds: Option<i32>) -> Option<Duration> {
    match u64::try_from(seconds?) {
        Ok(0) | Err(_) => None,
        Ok(seconds) => Some(Duration::from_secs(seconds)),
    }
}
