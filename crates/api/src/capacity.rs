//! The capacity policy of a LeaderWorkerSet. It is an extension, which kubernetes-sigs/lws does not
//! have.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Placement of groups on a cluster that is full or has faulty nodes.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
pub struct CapacityPolicy {
    /// Seconds that a group may hold nodes while one of its pods is unschedulable. It can then be
    /// recreated, so that another such group in the namespace gets the nodes. Set it above the time
    /// to provision a node. Unlimited if unset.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub scheduling_deadline_seconds: Option<i32>,
    /// Seconds for which the nodes of a group that fails or is updated are reserved for its
    /// replacement, against pods of equal or lower priority. Best effort. Disabled if unset.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub hold_nodes_seconds: Option<i32>,
    /// Makes new pods prefer other nodes to one on which groups keep failing. Disabled if unset.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub avoid_nodes: Option<AvoidNodes>,
}

impl CapacityPolicy {
    /// Returns `schedulingDeadlineSeconds`, or `None` if it is absent or not positive.
    pub fn scheduling_deadline(&self) -> Option<Duration> {
        positive_seconds(self.scheduling_deadline_seconds)
    }

    /// Returns `holdNodesSeconds`, or `None` if it is absent or not positive.
    pub fn hold_nodes(&self) -> Option<Duration> {
        positive_seconds(self.hold_nodes_seconds)
    }
}

/// The failures after which a node is avoided.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
pub struct AvoidNodes {
    /// Number of failures that must begin on a node within forSeconds. Defaults to 2.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = MAX_AFTER_FAILURES))]
    pub after_failures: Option<i32>,
    /// Seconds for which a failure counts against its node. Defaults to 1800.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub for_seconds: Option<i32>,
}

/// The maximum of `avoidNodes.afterFailures`, which bounds the failures that are stored per node.
pub const MAX_AFTER_FAILURES: i32 = 10;

impl AvoidNodes {
    /// Returns `afterFailures`, by default 2, limited to the range from 1 to
    /// [`MAX_AFTER_FAILURES`].
    pub fn after_failures(&self) -> i32 {
        self.after_failures
            .unwrap_or(2)
            .clamp(1, MAX_AFTER_FAILURES)
    }

    /// Returns `forSeconds`, or 30 minutes if it is absent or not positive.
    pub fn period(&self) -> Duration {
        positive_seconds(self.for_seconds).unwrap_or(Duration::from_secs(1800))
    }
}

fn positive_seconds(seconds: Option<i32>) -> Option<Duration> {
    match u64::try_from(seconds?) {
        Ok(0) | Err(_) => None,
        Ok(seconds) => Some(Duration::from_secs(seconds)),
    }
}
