//! `status.dryRunFailure` of LeaderWorkerSets and DisaggregatedSets. The kubernetes-sigs/lws
//! project does not have this field.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The state of a template whose server-side dry run fails.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
pub struct DryRunFailure {
    /// Revision of the template.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub revision: String,
    /// True if the template failed validation. The dry run is then not retried until the spec
    /// changes.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub invalid: bool,
    /// Time since which the dry run has been denied or has had server errors.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_error_time: Option<Time>,
}
