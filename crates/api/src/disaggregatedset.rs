//! The DisaggregatedSet resource.
//!
//! As in [`crate::leaderworkerset`], optional fields have accessors that apply their defaults. A
//! role embeds a LeaderWorkerSet spec, but not its immutability rules: a rollout creates new
//! LeaderWorkerSets instead of updating the old ones.

use std::collections::BTreeMap;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use validator::Validate;

use crate::capacity::{MAX_AVOIDED_NODES, NodeFailure};
use crate::dry_run::DryRunFailure;
use crate::leaderworkerset::LeaderWorkerSetSpec;
use crate::packed::Packed;
use crate::progress::RolloutProgress;
use crate::record::StatusRecord;
use crate::rollout_strategy::{Canary, CanaryStatus, DsRolloutStrategy};
use crate::schema::{
    conditions, empty_as_absent, is_zero, remove_default, remove_description, rules,
};

/// The maximum number of roles in a DisaggregatedSet.
pub const MAX_ROLES: usize = 10;
/// The maximum number of sub-roles in a role.
pub const MAX_SUB_ROLES: usize = 32;

/// Desired state of the DisaggregatedSet.
#[derive(
    CustomResource, Serialize, Deserialize, JsonSchema, Validate, Clone, Debug, Default, PartialEq,
)]
#[kube(
    group = "disaggregatedset.x-k8s.io",
    version = "v1",
    kind = "DisaggregatedSet",
    plural = "disaggregatedsets",
    singular = "disaggregatedset",
    shortname = "dset",
    shortname = "disaggset",
    namespaced,
    status = "DisaggregatedSetStatus",
    derive = "Default",
    derive = "PartialEq",
    doc = "A DisaggregatedSet runs the roles of one service, such as prefill and decode, as LeaderWorkerSets that are rolled out together. Fields marked as an alpha extension do not exist in upstream, the kubernetes-sigs/lws project, and can change in a minor release of lws.",
    printcolumn(name = "Slices", type_ = "integer", json_path = ".spec.slices"),
    printcolumn(
        name = "Updated",
        type_ = "integer",
        json_path = ".status.updatedSlices"
    ),
    printcolumn(
        name = "Updating",
        type_ = "integer",
        json_path = ".status.updatingSlices"
    ),
    printcolumn(
        name = "Available",
        type_ = "string",
        json_path = r#".status.conditions[?(@.type=="Available")].status"#
    ),
    printcolumn(name = "Roles", type_ = "string", json_path = ".status.roleSummary"),
    printcolumn(name = "Status", type_ = "string", json_path = ".status.state"),
    printcolumn(
        name = "Revision",
        type_ = "string",
        json_path = ".status.targetRevision",
        priority = 1
    ),
    printcolumn(
        name = "Age",
        type_ = "date",
        json_path = ".metadata.creationTimestamp"
    ),
    printcolumn(
        name = "Ready",
        type_ = "integer",
        json_path = ".status.readyReplicas",
        priority = 1
    ),
    printcolumn(
        name = "Desired",
        type_ = "integer",
        json_path = ".status.desiredReplicas",
        priority = 1
    ),
    printcolumn(
        name = "Up-to-date",
        type_ = "integer",
        json_path = ".status.updatedReplicas",
        priority = 1
    ),
    printcolumn(
        name = "Progressing",
        type_ = "string",
        json_path = r#".status.conditions[?(@.type=="Progressing")].status"#,
        priority = 1
    ),
    printcolumn(
        name = "Reason",
        type_ = "string",
        json_path = r#".status.conditions[?(@.type=="Progressing")].reason"#,
        priority = 1
    )
)]
#[serde(rename_all = "camelCase", default)]
#[schemars(extend("required" = ["roles"], "x-kubernetes-validations" = rules::roles()))]
pub struct DisaggregatedSetSpec {
    /// Components of the service, such as prefill (processing the prompt) and decode (generating
    /// tokens). Each role runs as one LeaderWorkerSet per slice (a copy of all roles) and revision
    /// (a version of the templates of all roles). Its replicas are groups: a leader pod and its
    /// workers.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(min = 1, max = MAX_ROLES),
        extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"])
    )]
    pub roles: Vec<Role>,
    /// Number of slices, which are independent copies of all roles. Must be 1 if any role or
    /// sub-role has scaling.mode External. Defaults to 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 100), extend("default" = 1))]
    pub slices: Option<i32>,
    /// Limits the slices that a rollout updates at a time, and the share of a canary.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rollout_strategy: Option<DsRolloutStrategy>,
    /// Deprecated name of rolloutStrategy.maxConcurrentSlices, which takes precedence
    /// (alpha extension).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_concurrent_slice_updates: Option<IntOrString>,
    /// Determines when a change of a replica count takes effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scaling_policy: Option<ScalingPolicy>,
    /// Placement of slices (copies of all roles) in topology domains, such as racks. A change
    /// applies to existing slices at their next rollout.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub placement_policy: Option<PlacementPolicy>,
    /// Seconds that all pods of a group must be ready before it counts as available
    /// (alpha extension). A role's spec can override it. Defaults to 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[validate(range(min = 0))]
    pub min_ready_seconds: Option<i32>,
    /// Seconds that a rollout may make no progress before the Stalled condition is set (alpha
    /// extension). The rollout is not rolled back. A role's spec can override this field. Unlimited
    /// if unset.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub progress_deadline_seconds: Option<i32>,
    /// Number of unused revisions (earlier versions of the roles' templates) to keep for a rollback
    /// (alpha extension). If roles override it, the highest limit of any role applies. Defaults to
    /// 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[validate(range(min = 0))]
    pub revision_history_limit: Option<i32>,
}

impl DisaggregatedSetSpec {
    /// Estimates the memory of the templates and metadata of all roles as JSON trees, in bytes.
    pub fn unpacked_bytes(&self) -> usize {
        let mut bytes = 0;
        for role in &self.roles {
            if let Some(metadata) = &role.metadata {
                bytes += metadata.unpacked_bytes();
            }
            if let Some(spec) = &role.spec {
                bytes += spec.leader_worker_template.unpacked_bytes();
            }
        }
        bytes
    }

    /// Returns the number of slices, by default 1.
    pub fn slices(&self) -> i32 {
        self.slices.unwrap_or(1)
    }

    /// Returns `rolloutStrategy.maxConcurrentSlices`.
    pub fn max_concurrent_slices(&self) -> Option<&IntOrString> {
        self.rollout_strategy
            .as_ref()?
            .max_concurrent_slices
            .as_ref()
    }

    /// Returns the canary, if its `percent` is below 100.
    pub fn active_canary(&self) -> Option<&Canary> {
        let canary = self.rollout_strategy.as_ref()?.canary.as_ref();
        canary.filter(|it| it.percent() < 100)
    }

    /// Returns the `minReadySeconds` of a role, which defaults to the top-level field.
    pub fn min_ready_seconds_for(&self, role: &Role) -> Option<i32> {
        let overridden = role.spec.as_ref().and_then(|spec| spec.min_ready_seconds);
        overridden.or(self.min_ready_seconds)
    }

    /// Returns the `progressDeadlineSeconds` of a role, which defaults to the top-level field.
    pub fn progress_deadline_for(&self, role: &Role) -> Option<i32> {
        let overridden = role
            .spec
            .as_ref()
            .and_then(|spec| spec.progress_deadline_seconds);
        overridden.or(self.progress_deadline_seconds)
    }

    /// Returns the highest `revisionHistoryLimit` of any role, because a revision covers all roles.
    pub fn effective_history_limit(&self) -> Option<i32> {
        self.roles
            .iter()
            .filter_map(|role| self.history_limit_for(role))
            .max()
    }

    fn history_limit_for(&self, role: &Role) -> Option<i32> {
        let overridden = role
            .spec
            .as_ref()
            .and_then(|spec| spec.revision_history_limit);
        overridden.or(self.revision_history_limit)
    }

    /// Returns the policy for a scale-down during a rollout.
    pub fn scale_down_policy(&self) -> ScaleDownPolicy {
        self.scaling_policy
            .as_ref()
            .and_then(|policy| policy.scale_down_during_rollout)
            .unwrap_or_default()
    }

    /// Returns the policy for a scale-up during a rollout.
    pub fn scale_up_policy(&self) -> ScaleUpPolicy {
        self.scaling_policy
            .as_ref()
            .and_then(|policy| policy.scale_up_during_rollout)
            .unwrap_or_default()
    }

    /// Returns `subRoleScaleDelaySeconds`, limited to its valid range.
    pub fn sub_role_scale_delay(&self) -> Duration {
        let seconds = self
            .scaling_policy
            .as_ref()
            .and_then(|policy| policy.sub_role_scale_delay_seconds)
            .unwrap_or(DEFAULT_SUB_ROLE_SCALE_DELAY_SECONDS);
        Duration::from_secs(seconds.clamp(0, 60).unsigned_abs().into())
    }

    /// Returns the placement type, by default `None`.
    pub fn placement_type(&self) -> PlacementType {
        self.placement_policy
            .as_ref()
            .and_then(|policy| policy.type_)
            .unwrap_or_default()
    }

    /// Returns the topology key, or an empty string.
    pub fn placement_topology(&self) -> &str {
        self.placement_policy
            .as_ref()
            .and_then(|policy| policy.topology.as_deref())
            .unwrap_or_default()
    }
}

/// One role of the service.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
#[schemars(extend("required" = ["name"]))]
pub struct Role {
    /// Name of the role, unique within the DisaggregatedSet.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[schemars(
        length(min = 1, max = 63),
        regex(pattern = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$")
    )]
    pub name: String,
    /// Splits the groups of this role into sub-roles: independently scaled pools that share one
    /// template and differ in the pod label disaggregatedset.x-k8s.io/subrole. If set, the role's
    /// scaling and spec.replicas are ignored.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(
        length(min = 1, max = MAX_SUB_ROLES),
        extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"])
    )]
    pub sub_roles: Option<Vec<SubRole>>,
    /// Source of the replica count. Defaults to the role's spec.replicas.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scaling: Option<Scaling>,
    /// Labels and annotations of the LeaderWorkerSets of this role.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Packed<EmbeddedMetadata>>,
    /// Spec of the LeaderWorkerSets of this role. The replicas field counts groups per slice.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spec: Option<LeaderWorkerSetSpec>,
}

impl Role {
    /// Decodes `metadata`, which is empty if absent.
    pub fn unpack_metadata(&self) -> EmbeddedMetadata {
        self.metadata
            .as_ref()
            .map(Packed::unpack)
            .unwrap_or_default()
    }

    /// Returns the scaling mode, by default `Static`.
    pub fn scaling_mode(&self) -> ScalingMode {
        mode(self.scaling.as_ref())
    }

    /// Returns the sub-roles, if any.
    pub fn sub_roles(&self) -> &[SubRole] {
        self.sub_roles.as_deref().unwrap_or_default()
    }

    /// Returns whether the role has sub-roles.
    pub fn has_sub_roles(&self) -> bool {
        !self.sub_roles().is_empty()
    }
}

/// An independently scaled subset of the groups of a role.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
#[schemars(extend("required" = ["name"], "x-kubernetes-validations" = rules::sub_roles()))]
pub struct SubRole {
    /// Name of the sub-role, unique within the role.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[schemars(
        length(min = 1, max = 63),
        regex(pattern = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$")
    )]
    pub name: String,
    /// Number of groups per slice. Must be omitted if scaling.mode is External. Defaults to 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub replicas: Option<i32>,
    /// Source of the replica count. Defaults to the replicas field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scaling: Option<Scaling>,
    /// Maximum groups above this sub-role's replicas during a rollout: a number, or a percentage of
    /// its replicas (rounded up). Defaults to the role's maxSurge.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_surge: Option<IntOrString>,
    /// Groups of this sub-role that may be unavailable in a rollout: a number, or a percentage of
    /// its replicas (rounded down). Defaults to the role's maxUnavailable.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_unavailable: Option<IntOrString>,
}

impl SubRole {
    /// Returns the groups per slice of a `Static` sub-role, by default 1.
    pub fn replicas(&self) -> i32 {
        self.replicas.unwrap_or(1)
    }

    /// Returns the scaling mode, by default `Static`.
    pub fn scaling_mode(&self) -> ScalingMode {
        mode(self.scaling.as_ref())
    }
}

fn mode(scaling: Option<&Scaling>) -> ScalingMode {
    scaling.and_then(|scaling| scaling.mode).unwrap_or_default()
}

/// Scaling settings of a role or sub-role.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
pub struct Scaling {
    /// Static (default) uses the replica count in this object. External uses that of a
    /// DisaggregatedSetRoleScaler, which an autoscaler or `kubectl scale` can set.
    #[serde(
        deserialize_with = "empty_as_absent",
        skip_serializing_if = "Option::is_none"
    )]
    #[schemars(extend("default" = "Static"))]
    pub mode: Option<ScalingMode>,
}

/// The source of a replica count.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[schemars(transform = remove_description)]
pub enum ScalingMode {
    /// The replica count comes from the DisaggregatedSet.
    #[default]
    Static,
    /// The replica count comes from a DisaggregatedSetRoleScaler.
    External,
}

/// Metadata for the objects created from a template. Only labels and annotations are used.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
pub struct EmbeddedMetadata {
    /// Annotations to add to the LeaderWorkerSets.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub annotations: Option<BTreeMap<String, String>>,
    /// Not used.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub creation_timestamp: Option<String>,
    /// Not used.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub finalizers: Option<Vec<String>>,
    /// Labels to add to the LeaderWorkerSets.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub labels: Option<BTreeMap<String, String>>,
    /// Not used.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Not used.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
}

/// The default of `subRoleScaleDelaySeconds`, which applies even without a `scalingPolicy`.
pub const DEFAULT_SUB_ROLE_SCALE_DELAY_SECONDS: i32 = 2;

/// The timing of changes to replica counts.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
pub struct ScalingPolicy {
    /// Determines when a scale-down during a rollout removes surplus groups that are already
    /// updated. Deferred (default) removes them after the rollout. Immediate removes them during
    /// the rollout, as far as maxUnavailable allows.
    #[serde(
        deserialize_with = "empty_as_absent",
        skip_serializing_if = "Option::is_none"
    )]
    #[schemars(extend("default" = "Deferred"))]
    pub scale_down_during_rollout: Option<ScaleDownPolicy>,
    /// Determines when a scale-up during a rollout adds its groups. Deferred (default) adds them
    /// gradually, as updated groups become ready. Immediate adds them at once, with the new
    /// templates.
    #[serde(
        deserialize_with = "empty_as_absent",
        skip_serializing_if = "Option::is_none"
    )]
    #[schemars(extend("default" = "Deferred"))]
    pub scale_up_during_rollout: Option<ScaleUpPolicy>,
    /// Seconds for which replica changes of a role's sub-roles are collected and then applied
    /// together. If one sub-role shrinks and another grows in that time, groups move between them
    /// without a restart. Applies to roles with several sub-roles, at least one of them External.
    /// Does not apply during a rollout, or when a sub-role is scaled up from 0. Defaults to 2; 0
    /// disables the delay.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 60), extend("default" = 2))]
    pub sub_role_scale_delay_seconds: Option<i32>,
}

/// The timing of a scale-up during a rollout.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[schemars(transform = remove_description)]
pub enum ScaleUpPolicy {
    /// Adds groups as the new groups of the rollout become ready.
    #[default]
    Deferred,
    /// Adds all groups at once.
    Immediate,
}

/// The timing of a scale-down during a rollout.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[schemars(transform = remove_description)]
pub enum ScaleDownPolicy {
    /// Removes the excess groups after the rollout.
    #[default]
    Deferred,
    /// Removes the excess groups during the rollout.
    Immediate,
}

/// Placement of slices in topology domains.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
pub struct PlacementPolicy {
    /// None (default) adds no constraint. ExclusiveSlice places all roles of a slice in one
    /// topology domain and excludes other slices of this DisaggregatedSet from it.
    /// ExclusiveTopology also excludes slices of other DisaggregatedSets.
    #[serde(
        rename = "type",
        deserialize_with = "empty_as_absent",
        skip_serializing_if = "Option::is_none"
    )]
    #[schemars(extend("default" = "None"))]
    pub type_: Option<PlacementType>,
    /// Node label key. Nodes with the same value form one topology domain, such as a rack. Required
    /// unless type is None.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topology: Option<String>,
}

/// The exclusivity of a slice's topology domain.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[schemars(transform = remove_description)]
pub enum PlacementType {
    /// No constraint.
    #[default]
    None,
    /// Excludes other slices of the same DisaggregatedSet.
    ExclusiveSlice,
    /// Excludes other slices of any DisaggregatedSet.
    ExclusiveTopology,
}

/// Observed state of the DisaggregatedSet.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
pub struct DisaggregatedSetStatus {
    /// Most recent generation observed by the controller.
    #[serde(skip_serializing_if = "is_zero")]
    pub observed_generation: i64,
    /// One-word summary of the set's state, such as Available, RollingOut or NotServing (alpha
    /// extension). It is for display, so automation should read the conditions.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub state: String,
    /// One entry for each role, in spec order.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"]))]
    pub role_statuses: Vec<RoleStatus>,
    /// Desired number of groups of all roles (alpha extension).
    #[serde(skip_serializing_if = "is_zero")]
    #[schemars(extend("default" = 0))]
    pub desired_replicas: i32,
    /// Number of ready groups of all roles (alpha extension).
    #[serde(skip_serializing_if = "is_zero")]
    #[schemars(extend("default" = 0))]
    pub ready_replicas: i32,
    /// Number of groups of all roles that use the templates in the spec (alpha extension).
    #[serde(skip_serializing_if = "is_zero")]
    #[schemars(extend("default" = 0))]
    pub updated_replicas: i32,
    /// Ready and desired groups of each role for display, such as "prefill=2/2,decode=3/4"
    /// (alpha extension).
    #[serde(skip_serializing_if = "String::is_empty")]
    pub role_summary: String,
    /// Revision of the templates in the spec, as in the revision label of its LeaderWorkerSets.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub target_revision: String,
    /// Number of slices that have all roles of the target revision and no other revision, ready or
    /// not.
    #[schemars(transform = remove_default)]
    pub updated_slices: i32,
    /// Number of slices in which a rollout has begun and an old revision remains.
    #[schemars(transform = remove_default)]
    pub updating_slices: i32,
    /// Present while a canary keeps an old revision running.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub canary: Option<CanaryStatus>,
    /// Indexes of the slices (copies of all roles) whose update waits for other slices to finish
    /// (alpha extension).
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "atomic"))]
    pub waiting_slices: Vec<i32>,
    /// Progress of the latest rollout, if progressDeadlineSeconds is set (alpha extension).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rollout_progress: Option<RolloutProgress>,
    /// Present while a server-side dry run of the pod templates in the spec fails (alpha
    /// extension).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dry_run_failure: Option<DryRunFailure>,
    /// Nodes that the new pods of all roles avoid because of capacityPolicy.avoidNodes
    /// (alpha extension).
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = MAX_AVOIDED_NODES), extend("x-kubernetes-list-type" = "atomic"))]
    pub avoided_nodes: Vec<String>,
    /// Failures that count toward avoiding nodes, keyed by the UID of the rejected pod or of the
    /// failed group's leader (alpha extension).
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub node_failures: BTreeMap<String, NodeFailure>,
    /// What the controller last observed (alpha extension). It is internal, so automation should
    /// read the conditions.
    #[serde(skip_serializing_if = "StatusRecord::is_unknown")]
    pub record: StatusRecord,
    /// Conditions of type Available, Progressing, SubRolesAssigned, MinimumReplicasAvailable,
    /// Reconciling, Stalled, Paused, ReplicaFailure, DisruptionProtected, SurgeEviction, NodeLost,
    /// PodsFailing, PodsStuck, RecreationDelayed and UnsupportedFields.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "conditions")]
    pub conditions: Vec<Condition>,
}

impl DisaggregatedSetStatus {
    /// Lists each role followed by its sub-roles, which are named `<role>/<sub-role>`.
    pub fn entries(&self) -> Vec<ReplicaStatus> {
        let mut entries = Vec::new();
        for role in &self.role_statuses {
            entries.push(role.total.clone());
            entries.extend(role.sub_role_statuses.iter().map(|sub_role| ReplicaStatus {
                name: format!("{}/{}", role.total.name, sub_role.name),
                ..sub_role.clone()
            }));
        }
        entries
    }
}

/// Status of one role.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct RoleStatus {
    /// Name and group counts of the whole role.
    #[serde(flatten)]
    pub total: ReplicaStatus,
    /// One entry for each sub-role, in spec order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"]))]
    pub sub_role_statuses: Vec<ReplicaStatus>,
}

/// Group counts of one role or sub-role.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
#[schemars(extend("required" = ["name"]))]
pub struct ReplicaStatus {
    /// Name of the role or sub-role.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// Desired number of groups across all slices. Absent while it is unknown, for example because
    /// a DisaggregatedSetRoleScaler is missing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub desired_replicas: Option<i32>,
    /// Number of groups across all slices and revisions.
    #[serde(skip_serializing_if = "is_zero")]
    pub replicas: i32,
    /// Number of ready groups across all slices and revisions.
    #[serde(skip_serializing_if = "is_zero")]
    pub ready_replicas: i32,
    /// Number of groups that use the templates in the spec, ready or not.
    #[serde(skip_serializing_if = "is_zero")]
    pub updated_replicas: i32,
    /// Number of groups that have been ready for minReadySeconds. A group counts only if every
    /// other role and sub-role also has a ready group in the same slice and revision. Those
    /// scaled to 0 are exempt.
    #[serde(skip_serializing_if = "is_zero")]
    pub available_replicas: i32,
    /// Available groups that the MinimumReplicasAvailable condition requires: the desired groups
    /// minus the rollout's maxUnavailable, across all slices. Absent if desiredReplicas is absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_available_replicas: Option<i32>,
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn absent_fields_use_defaults() {
        let spec: DisaggregatedSetSpec =
            serde_json::from_value(json!({"roles": [{"name": "prefill"}]})).unwrap();
        assert_eq!(spec.slices(), 1);
        assert_eq!(spec.scale_down_policy(), ScaleDownPolicy::Deferred);
        assert_eq!(spec.scale_up_policy(), ScaleUpPolicy::Deferred);
        assert_eq!(spec.sub_role_scale_delay(), Duration::from_secs(2));
        assert_eq!(
            (spec.placement_type(), spec.placement_topology()),
            (PlacementType::None, "")
        );
        let role = &spec.roles[0];
        assert_eq!(
            (role.scaling_mode(), role.has_sub_roles()),
            (ScalingMode::Static, false)
        );
        assert_eq!(SubRole::default().replicas(), 1);
    }

    #[test]
    fn explicit_fields_override_defaults() {
        let spec: DisaggregatedSetSpec = serde_json::from_value(json!({
            "roles": [{"name": "a", "subRoles": [{"name": "b", "replicas": 0, "scaling": {"mode": "External"}}]}],
            "slices": 3,
            "scalingPolicy": {"scaleDownDuringRollout": "Immediate",
                "scaleUpDuringRollout": "Immediate", "subRoleScaleDelaySeconds": 0},
            "placementPolicy": {"type": "ExclusiveSlice", "topology": "example.com/rack"},
        }))
        .unwrap();
        assert_eq!(spec.slices(), 3);
        assert_eq!(spec.scale_down_policy(), ScaleDownPolicy::Immediate);
        assert_eq!(spec.scale_up_policy(), ScaleUpPolicy::Immediate);
        assert_eq!(spec.sub_role_scale_delay(), Duration::ZERO);
        assert_eq!(
            (spec.placement_type(), spec.placement_topology()),
            (PlacementType::ExclusiveSlice, "example.com/rack")
        );
        let role = &spec.roles[0];
        assert!(role.has_sub_roles());
        assert_eq!(
            (
                role.sub_roles()[0].replicas(),
                role.sub_roles()[0].scaling_mode()
            ),
            (0, ScalingMode::External)
        );
    }

    #[test]
    fn status_omits_zero_counts() {
        let status = ReplicaStatus {
            name: "decode".into(),
            ready_replicas: 2,
            ..Default::default()
        };
        assert_eq!(
            serde_json::to_value(status).unwrap(),
            json!({"name": "decode", "readyReplicas": 2})
        );
    }
}
