//! `status.rolloutProgress` of LeaderWorkerSets and DisaggregatedSets. The kubernetes-sigs/lws
//! project does not have this field.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::schema::is_zero;

/// The state that progressDeadlineSeconds is measured from.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
pub struct RolloutProgress {
    /// Opaque identifier of the rollout.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub target: String,
    /// Desired number of groups when the rollout was last observed.
    #[serde(skip_serializing_if = "is_zero")]
    pub replicas: i64,
    /// Opaque measure of the furthest point that the rollout has reached. Only a higher score
    /// counts as progress.
    #[serde(skip_serializing_if = "is_zero")]
    pub score: i64,
    /// Whether the set was scaled since the rollout last made progress. Scaling distorts the score
    /// field, so only an increase of the ready or available field then counts as progress.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub scaled: bool,
    /// Highest number of updated groups that have been ready at the same time.
    #[serde(skip_serializing_if = "is_zero")]
    pub ready: i64,
    /// Number of updated groups that were available. After the set is scaled, exceeding this number
    /// counts as progress.
    #[serde(skip_serializing_if = "is_zero")]
    pub available: i64,
    /// Time of the last progress. Absent once the rollout is complete or has updated every group
    /// that rollingUpdateConfiguration.partition allows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_progress_time: Option<Time>,
}
