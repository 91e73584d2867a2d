//! The failure policy of a LeaderWorkerSet and the failures in its status. Both are extensions,
//! which kubernetes-sigs/lws does not have.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::packed::Packed;
use crate::schema::{empty_as_absent, remove_description};

/// The maximum length of `status.recentFailures`.
pub const MAX_RECENT_FAILURES: usize = 10;

/// Detection of failed groups and the response to them.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
pub struct FailurePolicy {
    /// Shortens the termination grace period of a failed group's pods to at most this many seconds
    /// (alpha extension). It applies after a container restart, a missed deadline or a node loss,
    /// but not to the pods on the lost node. Rollouts, scale-downs, deletions and evictions are not
    /// affected. Defaults to 2. 0 disables it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub crash_grace_period_seconds: Option<i32>,
    /// Seconds that a group may take to become ready before it is recreated, counted from when all
    /// its pods are bound to nodes (alpha extension). Several overdue groups are recreated in
    /// sequence. Unlimited if unset.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub startup_deadline_seconds: Option<i32>,
    /// Seconds that a pod may be unready before its group is recreated (alpha extension). Applies
    /// only to a group that has been ready. Several unready groups are recreated in sequence.
    /// Defaults to 120. 0 disables it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub unready_deadline_seconds: Option<i32>,
    /// Response when a node that runs a pod of the group is lost, meaning that its Ready condition
    /// is not True (alpha extension). By default, the group is recreated after 30 seconds, if it
    /// can be replaced without that node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node_lost: Option<NodeLostPolicy>,
    /// Actions for container restarts and pod deletions (alpha extension). Each failure gets the
    /// action of the first matching rule, or else RecreateGroup. For simultaneous failures, the
    /// order of precedence is FailGroup, RecreateGroup, RecreateGroupAndIgnoreMaxRestarts, Ignore.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 20), extend("x-kubernetes-list-type" = "atomic"))]
    pub rules: Vec<FailureRule>,
}

impl FailurePolicy {
    /// The default of `unreadyDeadlineSeconds`.
    pub const DEFAULT_UNREADY_DEADLINE_SECONDS: i32 = 120;

    /// Returns whether a startup deadline or an unready deadline is enabled.
    pub fn has_deadline(&self) -> bool {
        self.startup_deadline_seconds.is_some() || self.unready_deadline_seconds().is_some()
    }

    /// Returns `crashGracePeriodSeconds`, by default 2, or `None` if it is disabled.
    pub fn crash_grace_period_seconds(&self) -> Option<i32> {
        enabled(self.crash_grace_period_seconds.unwrap_or(2))
    }

    /// Returns `unreadyDeadlineSeconds`, by default 120, or `None` if it is disabled.
    pub fn unready_deadline_seconds(&self) -> Option<i32> {
        let seconds = self.unready_deadline_seconds;
        enabled(seconds.unwrap_or(Self::DEFAULT_UNREADY_DEADLINE_SECONDS))
    }

    /// Returns `nodeLost.forceDeleteAfterSeconds`, which has no default.
    pub fn force_delete_after_seconds(&self) -> Option<i32> {
        self.node_lost.as_ref()?.force_delete_after_seconds
    }
}

pub(crate) fn enabled(seconds: i32) -> Option<i32> {
    if seconds > 0 { Some(seconds) } else { None }
}

/// Response to the loss of a node.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
pub struct NodeLostPolicy {
    /// Seconds that a node may be not Ready or deleted before the groups with a pod on it are
    /// recreated (alpha extension). This does not count toward maxGroupRestarts. Defaults to 30, or
    /// to 0 with restartPolicy None. 0 disables it. Omitting the field differs from setting it to
    /// 30: if it is omitted, a group that has not failed is kept while its replacement could not
    /// start. With groupIdentity Ordinal, a replacement must wait for the lost node unless
    /// forceDeleteAfterSeconds is set.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub after_seconds: Option<i32>,
    /// Seconds after the end of its grace period at which a terminating pod is force-deleted, if
    /// the Ready condition of its node is Unknown (alpha extension). The pod's containers may still
    /// be running. Disabled if unset.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub force_delete_after_seconds: Option<i32>,
}

/// An action for the failures that meet all requirements of the rule.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
#[schemars(extend("required" = ["action"]))]
pub struct FailureRule {
    /// Response to the failure (alpha extension). Ignore leaves a container restart to the kubelet.
    /// RecreateGroupAndIgnoreMaxRestarts and RecreateGroup recreate the group, and only the latter
    /// counts toward maxGroupRestarts. FailGroup stops the group as if it had exceeded
    /// maxGroupRestarts.
    #[serde(
        deserialize_with = "empty_as_absent",
        skip_serializing_if = "Option::is_none"
    )]
    pub action: Option<FailureAction>,
    /// Containers or init containers that the rule applies to (alpha extension). Defaults to all.
    #[serde(skip_serializing_if = "Packed::is_empty")]
    #[schemars(
        length(max = 32),
        inner(length(min = 1, max = 63)),
        extend("x-kubernetes-list-type" = "set")
    )]
    pub container_names: Packed<Vec<String>>,
    /// Exit codes of a restarted container that the rule applies to (alpha extension). Defaults to
    /// all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub on_exit_codes: Option<ExitCodes>,
    /// Applies the rule to a pod that has at least one of these conditions (alpha extension).
    /// Cannot be combined with containerNames or onExitCodes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 20), extend("x-kubernetes-list-type" = "atomic"))]
    pub on_pod_conditions: Vec<PodConditionPattern>,
}

/// The response to a failure, ordered by severity.
#[derive(
    Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord,
)]
#[schemars(transform = remove_description)]
pub enum FailureAction {
    /// Leaves the group running.
    Ignore,
    /// Recreates the group without counting a restart.
    RecreateGroupAndIgnoreMaxRestarts,
    /// Recreates the group within its restart limit.
    #[default]
    RecreateGroup,
    /// Stops the group as if it had exceeded `maxGroupRestarts`.
    FailGroup,
}

/// A requirement on the exit code of a container.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
#[schemars(extend("required" = ["operator", "values"]))]
pub struct ExitCodes {
    /// Relation between the exit code and the values (alpha extension). In matches the listed exit
    /// codes. NotIn matches all others except 0.
    #[serde(
        deserialize_with = "empty_as_absent",
        skip_serializing_if = "Option::is_none"
    )]
    pub operator: Option<ExitCodeOperator>,
    /// Exit codes (alpha extension).
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(min = 1, max = 255),
        inner(range(min = i32::MIN)),
        extend("x-kubernetes-list-type" = "set")
    )]
    pub values: Vec<i32>,
}

/// The relation between an exit code and a list.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
#[schemars(transform = remove_description)]
pub enum ExitCodeOperator {
    /// Matches the listed exit codes.
    In,
    /// Matches any exit code that is not listed, except 0.
    NotIn,
}

/// A pod condition to match.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
#[schemars(extend("required" = ["type"]))]
pub struct PodConditionPattern {
    /// Type of the condition, such as DisruptionTarget (alpha extension).
    #[serde(rename = "type", skip_serializing_if = "String::is_empty")]
    #[schemars(length(min = 1, max = 316))]
    pub type_: String,
    /// Status of the condition (alpha extension). Defaults to True.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("enum" = ["True", "False", "Unknown"]))]
    pub status: Option<String>,
}

/// A revision whose groups were scheduled but do not start.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
pub struct FailingRevision {
    /// Hash of the revision, as in the template-revision-hash label.
    pub revision: String,
    /// The kind of fault, such as ImagePullError or CrashLoop.
    pub reason: String,
    /// A message that names the pod or group with the fault.
    pub message: String,
    /// Time since which the revision has been failing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<Time>,
}

/// A failure that caused a group to be recreated, or stopped until it is recovered.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
pub struct RecentFailure {
    /// Index of the group, or its key with groupIdentity Hash.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub group: String,
    /// Revision of the group, as in its template-revision-hash label.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub revision: String,
    /// Name of the pod that failed.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub pod: String,
    /// Name of the container, if one terminated.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub container: Option<String>,
    /// Node of the failed pod. Absent if it is not known which pod failed. The pod field then names
    /// the leader.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// CamelCase cause, such as OOMKilled, Deleted or StartupDeadlineExceeded.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reason: String,
    /// Exit code of the container.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exit_code: Option<i32>,
    /// Details of the failure: the end of the container's termination message, or the kubelet's
    /// reason for evicting or rejecting the pod. If neither exists, a description by the
    /// controller.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub message: Option<String>,
    /// Whether the group failed before it was ever ready. In a set without a failurePolicy,
    /// capacityPolicy or disruptionPolicy, this is known only after a first failure of the revision.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub failed_start: bool,
    /// Time of the failure.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<Time>,
}
