//! The rollout strategy of a whole DisaggregatedSet, and the status of its canary.

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::schema::{empty_as_absent, remove_description};

/// Limits how far and how fast a rollout of a DisaggregatedSet proceeds.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
pub struct DsRolloutStrategy {
    /// Share of the set that may run new templates. lws does not start or advance a canary: while
    /// percent is below 100, the rollout stays where it is.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub canary: Option<Canary>,
    /// Number of slices that a rollout updates at a time: a number, or a percentage of slices
    /// (rounded down, at least 1). By default, all slices update at once, but one keeps serving if
    /// maxUnavailable lets a rollout stop all groups of a role.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_concurrent_slices: Option<IntOrString>,
}

/// The share of a DisaggregatedSet that may run new templates.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
pub struct Canary {
    /// Percentage of the groups or slices. If unset, it is 100, which is an ordinary rollout.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 100))]
    pub percent: Option<i32>,
    /// What percent counts: the Groups of each role (if unset), or whole Slices.
    #[serde(
        deserialize_with = "empty_as_absent",
        skip_serializing_if = "Option::is_none"
    )]
    pub dimension: Option<CanaryDimension>,
}

impl Canary {
    /// Returns `percent`, by default 100.
    pub fn percent(&self) -> i32 {
        self.percent.unwrap_or(100)
    }
}

/// The unit in which a canary is measured.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[schemars(transform = remove_description)]
pub enum CanaryDimension {
    /// The groups of each role, in every slice.
    #[default]
    Groups,
    /// Whole slices.
    Slices,
}

/// Observed state of a canary.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct CanaryStatus {
    /// Percentage that the spec requests.
    pub percent: i32,
    /// What percent counts.
    pub dimension: CanaryDimension,
    /// Revision of the templates in the spec.
    pub target_revision: String,
    /// Revisions that the canary keeps running beside the target revision.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "set"))]
    pub baseline_revisions: Vec<String>,
    /// Whether the requested share has been reached. lws always reports false.
    pub settled: bool,
}
