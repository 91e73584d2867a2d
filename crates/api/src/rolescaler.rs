//! The DisaggregatedSetRoleScaler resource: the scale target of a DisaggregatedSet role or sub-role
//! with `scaling.mode: External`.
//!
//! The controller creates it. Autoscalers and users set its `spec.replicas`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::schema::{conditions, is_zero};

/// Desired scale of the role or sub-role.
#[derive(
    CustomResource, Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq,
)]
#[kube(
    group = "disaggregatedset.x-k8s.io",
    version = "v1",
    kind = "DisaggregatedSetRoleScaler",
    plural = "disaggregatedsetrolescalers",
    singular = "disaggregatedsetrolescaler",
    shortname = "dsrs",
    namespaced,
    status = "DisaggregatedSetRoleScalerStatus",
    derive = "Default",
    derive = "PartialEq",
    doc = "A DisaggregatedSetRoleScaler is the scale target of one role of a DisaggregatedSet whose scaling mode is External. The controller creates it.",
    scale(
        spec_replicas_path = ".spec.replicas",
        status_replicas_path = ".status.replicas",
        label_selector_path = ".status.selector"
    ),
    printcolumn(name = "Desired", type_ = "integer", json_path = ".spec.replicas"),
    printcolumn(name = "Current", type_ = "integer", json_path = ".status.replicas"),
    printcolumn(
        name = "Age",
        type_ = "date",
        json_path = ".metadata.creationTimestamp"
    )
)]
#[serde(rename_all = "camelCase", default)]
pub struct DisaggregatedSetRoleScalerSpec {
    // Always serialized, because the scale subresource cannot be read if the field is absent.
    /// Desired number of groups (a leader pod and its workers) of the role or sub-role, set by an
    /// autoscaler or a user. Defaults to 0.
    #[schemars(range(min = 0), extend("default" = 0))]
    pub replicas: i32,
}

/// Observed scale of the role or sub-role.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
pub struct DisaggregatedSetRoleScalerStatus {
    /// Number of existing groups of the role or sub-role, including those that a rollout has yet to
    /// replace.
    #[serde(skip_serializing_if = "is_zero")]
    #[schemars(extend("default" = 0))]
    pub replicas: i32,
    /// Label selector that matches the leader pod of each group, for autoscalers.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub selector: String,
    /// Most recent generation observed by the controller.
    #[serde(skip_serializing_if = "is_zero")]
    pub observed_generation: i64,
    /// Conditions of the scaler. Ready means that a role or sub-role uses it. UnsupportedFields
    /// means that its spec has fields that the controller does not know.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "conditions")]
    pub conditions: Vec<Condition>,
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn zero_replicas_are_serialized() {
        let spec = DisaggregatedSetRoleScalerSpec::default();
        assert_eq!(serde_json::to_value(spec).unwrap(), json!({"replicas": 0}));
    }
}
