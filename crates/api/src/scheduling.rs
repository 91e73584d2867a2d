//! Gang scheduling settings (`spec.scheduling`). The webhook validates combinations of fields.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Gang scheduling at one of three levels: the whole LeaderWorkerSet, each group, or the leader and
/// workers of each group separately.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
pub struct Scheduling {
    /// Scheduling policy of the whole LeaderWorkerSet. Set either basic (default) or gang.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scheduling_policy: Option<CompositePolicy>,
    /// Topology constraints for the whole LeaderWorkerSet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scheduling_constraints: Option<SchedulingConstraints>,
    /// Determines whether the scheduler preempts the pods of the LeaderWorkerSet individually or
    /// together. Set either single (default) or all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disruption_mode: Option<DisruptionMode>,
    /// Scheduling of each group (one replica of the LeaderWorkerSet).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replica: Option<ReplicaScheduling>,
}

/// Scheduling of each group.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
pub struct ReplicaScheduling {
    /// Scheduling policy of each group. Set either basic or gang (default).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scheduling_policy: Option<CompositePolicy>,
    /// Topology constraints for each group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scheduling_constraints: Option<SchedulingConstraints>,
    /// Determines whether the scheduler preempts the pods of a group individually or together. Set
    /// either single (default) or all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disruption_mode: Option<DisruptionMode>,
    /// Scheduling of the leader of each group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leader: Option<RoleScheduling>,
    /// Scheduling of the workers of each group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub worker: Option<RoleScheduling>,
}

/// Scheduling of the leader or of the workers of each group.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
pub struct RoleScheduling {
    /// Scheduling policy of these pods. Set either basic (default) or gang.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scheduling_policy: Option<LeafPolicy>,
    /// Topology constraints for these pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scheduling_constraints: Option<SchedulingConstraints>,
    /// Determines whether the scheduler preempts these pods individually or together. Set either
    /// single (default) or all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disruption_mode: Option<DisruptionMode>,
    /// ResourceClaims (Dynamic Resource Allocation) shared by these pods. Each must also be listed
    /// in their pod template.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(
        length(max = 4),
        extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"])
    )]
    pub resource_claims: Option<Vec<SharedResourceClaim>>,
}

/// Scheduling policy for a collection of pod groups. Exactly one field must be set.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
pub struct CompositePolicy {
    /// Schedules pods independently.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub basic: Option<Marker>,
    /// Schedules all of the pods together, or none of them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gang: Option<CompositeGang>,
}

/// Gang scheduling settings for a collection of pod groups.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
pub struct CompositeGang {
    /// Must not be set: the number of pods to schedule together is derived from replicas and size.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_group_count: Option<i32>,
}

/// Scheduling policy for a collection of pods. Exactly one field must be set.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
pub struct LeafPolicy {
    /// Schedules pods independently.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub basic: Option<Marker>,
    /// Schedules all of the pods together, or none of them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gang: Option<LeafGang>,
}

/// Gang scheduling settings for a collection of pods.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
pub struct LeafGang {
    /// Number of pods that must be scheduled together. If set, it must be 1 for the leader and
    /// size - 1 for the workers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_count: Option<i32>,
}

/// The unit of disruption, such as preemption. Exactly one field must be set.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
pub struct DisruptionMode {
    /// Pods can be preempted individually.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub single: Option<Marker>,
    /// Pods can only be preempted together. Requires the gang policy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub all: Option<Marker>,
}

/// An empty object whose presence selects an option.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Marker {}

/// Constraints on pod placement.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
pub struct SchedulingConstraints {
    /// Requires all pods to run in the same topology domain. At most one entry.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-kubernetes-list-type" = "atomic"))]
    pub topology: Option<Vec<TopologyConstraint>>,
}

/// A requirement that all pods run in the same topology domain.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
#[schemars(extend("required" = ["key"]))]
pub struct TopologyConstraint {
    /// Node label key. Nodes with the same value form one topology domain, such as a rack.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub key: String,
}

/// A resource claim shared by pods. Exactly one of the two references must be set.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq, Hash)]
#[serde(rename_all = "camelCase", default)]
#[schemars(extend("required" = ["name"]))]
pub struct SharedResourceClaim {
    /// Name of the entry in the pod template's spec.resourceClaims.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// Name of an existing ResourceClaim.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resource_claim_name: Option<String>,
    /// Name of the ResourceClaimTemplate to create the claim from.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resource_claim_template_name: Option<String>,
}
