//! The LeaderWorkerSet resource.
//!
//! Read optional fields through their accessors, which apply the defaults: a stored object may have
//! bypassed the defaulting webhook or predate a field. Empty and unknown enum values decode as
//! absent.
//!
//! ```
//! use lws_api::leaderworkerset::{GroupIdentity, LeaderWorkerSet, LeaderWorkerSetSpec};
//!
//! let mut spec = LeaderWorkerSetSpec::default();
//! spec.leader_worker_template.size = Some(4);
//! let lws = LeaderWorkerSet::new("llm", spec);
//!
//! assert_eq!(lws.spec.replicas, None);
//! assert_eq!((lws.spec.replicas(), lws.spec.size()), (1, 4));
//! assert_eq!(lws.spec.group_identity(), GroupIdentity::Ordinal);
//! ```

use std::collections::BTreeMap;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use validator::Validate;

use crate::capacity::{
    AvoidNodes, CapacityPolicy, MAX_AVOIDED_NODES, MAX_EVER_AVAILABLE_REVISIONS, NodeFailure,
    ReclaimStatus,
};
use crate::dry_run::DryRunFailure;
use crate::failure::{FailingRevision, FailurePolicy, MAX_RECENT_FAILURES, RecentFailure, enabled};
use crate::names::annotation::{EXCLUSIVE_TOPOLOGY, SUBGROUP_EXCLUSIVE_TOPOLOGY};
use crate::placement::GroupPlacement;
use crate::progress::RolloutProgress;
use crate::record::StatusRecord;
pub use crate::scheduling::*;
use crate::schema::{any_object, conditions, empty_as_absent, is_zero, remove_description};
use crate::template::{ClaimTemplate, PodTemplate};

/// The maximum of `spec.replicas`.
pub const MAX_REPLICAS: i32 = 1_000_000;
/// The most pods in a set, across its roles and slices.
pub const MAX_SET_PODS: i64 = 1_000_000;

/// Desired state of the LeaderWorkerSet.
#[derive(
    CustomResource, Serialize, Deserialize, JsonSchema, Validate, Clone, Debug, Default, PartialEq,
)]
#[kube(
    group = "leaderworkerset.x-k8s.io",
    version = "v1",
    kind = "LeaderWorkerSet",
    plural = "leaderworkersets",
    singular = "leaderworkerset",
    shortname = "lws",
    namespaced,
    status = "LeaderWorkerSetStatus",
    derive = "Default",
    derive = "PartialEq",
    doc = "A LeaderWorkerSet runs groups of pods, each group with one leader and zero or more workers, and scales, updates and restarts each group as a whole. Fields marked as an alpha extension do not exist in upstream, the kubernetes-sigs/lws project, and can change in a minor release of lws.",
    scale(
        spec_replicas_path = ".spec.replicas",
        status_replicas_path = ".status.replicas",
        label_selector_path = ".status.hpaPodSelector"
    ),
    printcolumn(
        name = "Ready",
        type_ = "integer",
        json_path = ".status.readyReplicas",
        description = "Number of ready replicas"
    ),
    printcolumn(
        name = "Desired",
        type_ = "integer",
        json_path = ".spec.replicas",
        description = "Number of desired replicas"
    ),
    printcolumn(
        name = "Up-to-date",
        type_ = "integer",
        json_path = ".status.updatedReplicas",
        description = "Number of up-to-date replicas"
    ),
    printcolumn(name = "Status", type_ = "string", json_path = ".status.state"),
    printcolumn(
        name = "Age",
        type_ = "date",
        json_path = ".metadata.creationTimestamp"
    ),
    printcolumn(
        name = "Available",
        type_ = "integer",
        json_path = ".status.availableReplicas",
        priority = 1
    ),
    printcolumn(
        name = "Size",
        type_ = "integer",
        json_path = ".spec.leaderWorkerTemplate.size",
        priority = 1
    ),
    printcolumn(
        name = "Identity",
        type_ = "string",
        json_path = ".spec.groupIdentity",
        priority = 1
    ),
    printcolumn(
        name = "Image",
        type_ = "string",
        json_path = ".spec.leaderWorkerTemplate.workerTemplate.spec.containers[0].image",
        priority = 1
    ),
    printcolumn(
        name = "Last-failure",
        type_ = "string",
        json_path = ".status.recentFailures[0].reason",
        priority = 1
    )
)]
#[serde(rename_all = "camelCase", default)]
#[schemars(extend("required" = ["leaderWorkerTemplate"]))]
pub struct LeaderWorkerSetSpec {
    /// Number of groups. Can be set through the scale subresource, for example by a
    /// HorizontalPodAutoscaler. Defaults to 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[validate(range(min = 0, max = MAX_REPLICAS))]
    #[schemars(extend("default" = 1))]
    pub replicas: Option<i32>,
    /// Template of a group. Changing any field except maxGroupRestarts and restartBackoff creates a
    /// revision (a version of the template) and starts a rollout, which replaces the groups.
    pub leader_worker_template: LeaderWorkerTemplate,
    /// Strategy for replacing groups when the template changes.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("default" = {"type": "RollingUpdate"}))]
    pub rollout_strategy: Option<RolloutStrategy>,
    /// Determines when workers are created: as soon as the leader pod exists (LeaderCreated, the
    /// default) or once it is ready (LeaderReady).
    #[serde(
        deserialize_with = "empty_as_absent",
        skip_serializing_if = "Option::is_none"
    )]
    #[schemars(extend("default" = "LeaderCreated"))]
    pub startup_policy: Option<StartupPolicy>,
    /// DNS names of the pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub network_config: Option<NetworkConfig>,
    /// Gang scheduling, which binds a set of pods to nodes all together or not at all (alpha).
    /// Configure one level: the whole LeaderWorkerSet, each group (replica), or its leader and
    /// workers separately. An empty object schedules each group as a gang. Requires the
    /// WorkloadAwareScheduling feature gate and gangSchedulingManagement.schedulerProvider in the
    /// lws controller's configuration. Immutable.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scheduling: Option<Scheduling>,
    /// Determines how groups are named (alpha). Ordinal (default) uses stable StatefulSet ordinals.
    /// Hash uses a random key per leader pod that is never reused. Immutable.
    #[serde(
        deserialize_with = "empty_as_absent",
        skip_serializing_if = "Option::is_none"
    )]
    #[schemars(extend("default" = "Ordinal"))]
    pub group_identity: Option<GroupIdentity>,
    /// Determines when a group that replaces another can be scheduled (alpha). PostTermination
    /// (default) waits until the pods of the old group are gone. Immediate does not wait, and
    /// requires groupIdentity Hash.
    #[serde(
        deserialize_with = "empty_as_absent",
        skip_serializing_if = "Option::is_none"
    )]
    #[schemars(extend("default" = "PostTermination"))]
    pub group_replacement_policy: Option<GroupReplacementPolicy>,
    /// Order in which the pods of a group terminate (alpha). Sequential (default) deletes the
    /// workers after the leader. Parallel deletes them together. Immutable, except in a role of a
    /// DisaggregatedSet.
    #[serde(
        deserialize_with = "empty_as_absent",
        skip_serializing_if = "Option::is_none"
    )]
    #[schemars(extend("default" = "Sequential"))]
    pub pod_termination_policy: Option<PodTerminationPolicy>,
    /// Gives each group or subgroup its own topology domain, such as a rack (alpha). A
    /// change starts a rollout.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub placement_policy: Option<GroupPlacement>,
    /// Detection of failed groups and the response to them (alpha extension). A change applies to
    /// running groups without a rollout. An empty object enables the defaults of its fields.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failure_policy: Option<FailurePolicy>,
    /// Limits the number of groups that evictions, such as those of a node drain, can disrupt at
    /// once (alpha extension). The controller creates a PodDisruptionBudget for it. In a
    /// DisaggregatedSet, it counts the role's groups in all slices. An empty object allows one
    /// group at a time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disruption_policy: Option<DisruptionPolicy>,
    /// Placement of groups on a cluster that is full or has faulty nodes (alpha extension). A
    /// change applies without a rollout. An empty object enables the defaults of its fields.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub capacity_policy: Option<CapacityPolicy>,
    /// Seconds that all pods of a group must be ready before it counts as available
    /// (alpha extension). Defaults to 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[validate(range(min = 0))]
    pub min_ready_seconds: Option<i32>,
    /// Seconds that a rollout may make no progress before it stops and the Stalled condition is set
    /// (alpha extension). A stopped rollout is not rolled back, and continues if its new groups
    /// become available. With maxUnavailable 0, setting this field also lets the controller delete
    /// failing new groups before the deadline, if old groups need their nodes. Unlimited if unset.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub progress_deadline_seconds: Option<i32>,
    /// Number of unused revisions (earlier versions of leaderWorkerTemplate) to keep for a rollback
    /// (alpha extension). Defaults to 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[validate(range(min = 0))]
    pub revision_history_limit: Option<i32>,
}

impl LeaderWorkerSetSpec {
    /// Returns the desired number of groups, by default 1.
    pub fn replicas(&self) -> i32 {
        self.replicas.unwrap_or(1)
    }

    /// Returns the pods per group including the leader, by default 1.
    pub fn size(&self) -> i32 {
        self.leader_worker_template.size()
    }

    /// Returns the startup policy, by default `LeaderCreated`.
    pub fn startup_policy(&self) -> StartupPolicy {
        self.startup_policy.unwrap_or_default()
    }

    /// Returns the subdomain policy, by default `Shared`.
    pub fn subdomain_policy(&self) -> SubdomainPolicy {
        self.network_config
            .as_ref()
            .and_then(|network| network.subdomain_policy)
            .unwrap_or_default()
    }

    /// Returns the group identity, by default `Ordinal`.
    pub fn group_identity(&self) -> GroupIdentity {
        self.group_identity.unwrap_or_default()
    }

    /// Returns the replacement policy, by default `PostTermination`.
    pub fn group_replacement_policy(&self) -> GroupReplacementPolicy {
        self.group_replacement_policy.unwrap_or_default()
    }

    /// Returns the termination policy, by default `Sequential`.
    pub fn pod_termination_policy(&self) -> PodTerminationPolicy {
        self.pod_termination_policy.unwrap_or_default()
    }

    /// Returns the lowest group index that a rollout updates, by default 0.
    pub fn partition(&self) -> i32 {
        self.rolling_update()
            .and_then(|update| update.partition)
            .unwrap_or(0)
    }

    /// Returns `minReadySeconds`, or 0 if it is absent or negative.
    pub fn min_ready_seconds(&self) -> i32 {
        self.min_ready_seconds.unwrap_or(0).max(0)
    }

    /// Returns `capacityPolicy.schedulingDeadlineSeconds`, if it is enabled.
    pub fn scheduling_deadline(&self) -> Option<Duration> {
        self.capacity_policy.as_ref()?.scheduling_deadline()
    }

    /// Returns `capacityPolicy.avoidNodes`, if it is enabled.
    pub fn avoid_nodes(&self) -> Option<&AvoidNodes> {
        self.capacity_policy.as_ref()?.avoid_nodes()
    }

    /// Returns `maxUnavailable` in groups or as a percentage, by default 1.
    pub fn max_unavailable(&self) -> IntOrString {
        self.rolling_update()
            .and_then(|update| update.max_unavailable.clone())
            .unwrap_or(IntOrString::Int(1))
    }

    /// Returns `maxSurge` in groups or as a percentage, by default 0.
    pub fn max_surge(&self) -> IntOrString {
        self.rolling_update()
            .and_then(|update| update.max_surge.clone())
            .unwrap_or(IntOrString::Int(0))
    }

    /// Returns the topology key if groups are placed exclusively.
    pub fn group_topology(&self) -> Option<&str> {
        self.placement_policy.as_ref()?.group_topology()
    }

    /// Returns the topology key if subgroups are placed exclusively.
    pub fn subgroup_topology(&self) -> Option<&str> {
        self.placement_policy.as_ref()?.subgroup_topology()
    }

    /// Sets `placement_policy` to the placement that applies, in canonical form. For groups and for
    /// subgroups, an exclusive placement in the field wins. Otherwise the `exclusive-topology` or
    /// `subgroup-exclusive-topology` annotation applies.
    pub fn with_effective_placement(
        mut self,
        annotations: Option<&BTreeMap<String, String>>,
    ) -> Self {
        let annotation = |key: &str| annotations?.get(key).map(String::as_str);
        let group = self.group_topology().or(annotation(EXCLUSIVE_TOPOLOGY));
        let subgroup = if self.leader_worker_template.sub_group_policy.is_some() {
            self.subgroup_topology()
                .or(annotation(SUBGROUP_EXCLUSIVE_TOPOLOGY))
        } else {
            None
        };
        self.placement_policy = GroupPlacement::exclusive(group, subgroup);
        self
    }

    fn rolling_update(&self) -> Option<&RollingUpdateConfiguration> {
        self.rollout_strategy
            .as_ref()?
            .rolling_update_configuration
            .as_ref()
    }
}

/// Template of a group.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
#[schemars(extend("required" = ["workerTemplate"]))]
pub struct LeaderWorkerTemplate {
    /// Template of the leader pods. Defaults to workerTemplate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leader_template: Option<PodTemplate>,
    /// Template of the worker pods.
    pub worker_template: PodTemplate,
    /// Number of pods per group, including the leader. Defaults to 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("default" = 1))]
    pub size: Option<i32>,
    /// Determines what happens when a pod is deleted or a container restarts.
    /// RecreateGroupOnPodRestart (default) recreates the whole group. RecreateGroupAfterStart does
    /// so only if all its pods exist and none is Pending. None leaves the other pods running. The
    /// value Default is a deprecated alias of None.
    #[serde(
        deserialize_with = "empty_as_absent",
        skip_serializing_if = "Option::is_none"
    )]
    #[schemars(extend("default" = "RecreateGroupOnPodRestart"))]
    pub restart_policy: Option<RestartPolicy>,
    /// Number of times a group can be recreated after failures (alpha). The next failure stops the
    /// group: its pods terminate and are not replaced until `kubectl lws recover` or a rollout.
    /// Unlimited if unset.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub max_group_restarts: Option<i32>,
    /// Exponential backoff before a failed group is recreated (alpha). The delay counts from the
    /// creation of the group's leader pod. No delay if unset.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restart_backoff: Option<RestartBackoff>,
    /// Splits each group into subgroups of subGroupSize pods, which placementPolicy.subGroup can
    /// place in separate topology domains. Cannot be added or removed after creation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sub_group_policy: Option<SubGroupPolicy>,
    /// PersistentVolumeClaims to create for each pod. Not supported with groupIdentity Hash.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-kubernetes-list-type" = "atomic"))]
    pub volume_claim_templates: Option<Vec<ClaimTemplate>>,
    /// Lifecycle of the claims created from volumeClaimTemplates. In a DisaggregatedSet,
    /// whenDeleted: Delete also deletes the claims of old revisions, except those that a rollback
    /// would use. If whenScaled is Delete too, a finished rollout deletes those as well.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub persistent_volume_claim_retention_policy: Option<ClaimRetentionPolicy>,
}

impl LeaderWorkerTemplate {
    /// Returns the estimated memory of all pod and claim templates as JSON trees, in bytes.
    pub fn unpacked_bytes(&self) -> usize {
        let pods = self.leader_template.iter().chain([&self.worker_template]);
        let claims = self.claim_templates().iter();
        pods.map(PodTemplate::unpacked_bytes)
            .chain(claims.map(ClaimTemplate::unpacked_bytes))
            .sum()
    }

    /// Returns the pods per group including the leader, by default 1.
    pub fn size(&self) -> i32 {
        self.size.unwrap_or(1)
    }

    /// Returns the leader template, by default the worker template.
    pub fn leader_template(&self) -> &PodTemplate {
        self.leader_template
            .as_ref()
            .unwrap_or(&self.worker_template)
    }

    /// Returns the restart policy, with the deprecated `Default` mapped to `None`.
    pub fn restart_policy(&self) -> RestartPolicy {
        match self.restart_policy.unwrap_or_default() {
            RestartPolicy::Default => RestartPolicy::None,
            policy => policy,
        }
    }

    /// Returns whether a pod failure can recreate the whole group.
    pub fn recreates_groups(&self) -> bool {
        self.restart_policy() != RestartPolicy::None
    }

    /// Returns the volume claim templates, if any.
    pub fn claim_templates(&self) -> &[ClaimTemplate] {
        self.volume_claim_templates.as_deref().unwrap_or_default()
    }
}

impl FailurePolicy {
    /// Returns `nodeLost.afterSeconds` for the groups of `template`, or `None` if it is disabled.
    ///
    /// The default is 30. With `restartPolicy: None` it is disabled, because those groups are meant
    /// to survive the loss of a pod.
    pub fn node_lost_after_seconds(&self, template: &LeaderWorkerTemplate) -> Option<i32> {
        match self.node_lost.as_ref().and_then(|lost| lost.after_seconds) {
            Some(seconds) => enabled(seconds),
            None if template.recreates_groups() => Some(30),
            None => None,
        }
    }
}

/// Strategy for replacing groups when the template changes.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
pub struct RolloutStrategy {
    /// Type of the rollout. Only RollingUpdate is supported.
    #[serde(
        rename = "type",
        deserialize_with = "empty_as_absent",
        skip_serializing_if = "Option::is_none"
    )]
    #[schemars(extend("default" = "RollingUpdate"))]
    pub type_: Option<RolloutStrategyType>,
    /// Limits of a rolling update.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("default" = {}))]
    pub rolling_update_configuration: Option<RollingUpdateConfiguration>,
}

/// Type of a rollout.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[schemars(transform = remove_description)]
pub enum RolloutStrategyType {
    /// Groups are replaced step by step.
    #[default]
    RollingUpdate,
}

/// Limits of a rolling update.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
pub struct RollingUpdateConfiguration {
    /// Lowest group index (StatefulSet ordinal) to update. Groups below it keep their old template.
    /// Must be 0 with groupIdentity Hash. Defaults to 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("default" = 0))]
    pub partition: Option<i32>,
    /// Maximum unavailable groups during a rollout: a number, or a percentage of replicas (rounded
    /// down). Defaults to 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("default" = 1))]
    pub max_unavailable: Option<IntOrString>,
    /// Maximum groups above replicas during a rollout: a number, or a percentage of replicas
    /// (rounded up). Defaults to 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("default" = 0))]
    pub max_surge: Option<IntOrString>,
}

/// Network identity of the pods.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
pub struct NetworkConfig {
    /// Shared creates one headless Service for all groups. UniquePerReplica creates one per group.
    #[serde(
        deserialize_with = "empty_as_absent",
        skip_serializing_if = "Option::is_none"
    )]
    pub subdomain_policy: Option<SubdomainPolicy>,
}

/// The scope of the headless Service that provides the pods' DNS names.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[schemars(transform = remove_description)]
pub enum SubdomainPolicy {
    /// One Service for all groups.
    #[default]
    Shared,
    /// One Service for each group.
    UniquePerReplica,
}

/// The point at which the workers of a group are created.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[schemars(transform = remove_description)]
pub enum StartupPolicy {
    /// As soon as the leader pod exists.
    #[default]
    LeaderCreated,
    /// Once the leader is ready.
    LeaderReady,
}

/// The naming scheme of groups.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[schemars(transform = remove_description)]
pub enum GroupIdentity {
    /// Stable ordinals. A StatefulSet manages the leaders.
    #[default]
    Ordinal,
    /// A random key per leader pod. A Deployment manages the leaders.
    Hash,
}

/// The point at which a replacement group can be scheduled.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[schemars(transform = remove_description)]
pub enum GroupReplacementPolicy {
    /// Without waiting for the old group.
    Immediate,
    /// After the old group is deleted.
    #[default]
    PostTermination,
}

/// The order in which the pods of a group terminate.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[schemars(transform = remove_description)]
pub enum PodTerminationPolicy {
    /// The workers terminate after the leader is gone.
    #[default]
    Sequential,
    /// The leader and the workers terminate together.
    Parallel,
}

/// The response to a pod failure.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[schemars(transform = remove_description)]
pub enum RestartPolicy {
    /// Deprecated name of `None`.
    Default,
    /// Recreates the whole group.
    #[default]
    RecreateGroupOnPodRestart,
    /// Recreates the whole group, but only if all its pods exist and none is pending.
    RecreateGroupAfterStart,
    /// Restarts or replaces only the failed pod.
    None,
}

/// The delay before a group is recreated: min(base × 2^restarts, cap) seconds.
#[derive(Serialize, Deserialize, JsonSchema, Validate, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
pub struct RestartBackoff {
    /// Delay in seconds before the first recreation. Doubles with each recreation. Defaults to 10.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[validate(range(min = 1, message = "must be greater than 0"))]
    #[schemars(extend("default" = 10))]
    pub base_seconds: Option<i32>,
    /// Maximum delay in seconds. Defaults to 300.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[validate(range(min = 1, message = "must be greater than 0"))]
    #[schemars(extend("default" = 300))]
    pub cap_seconds: Option<i32>,
}

impl RestartBackoff {
    /// Returns the initial delay in seconds, by default 10.
    pub fn base_seconds(&self) -> i32 {
        self.base_seconds.unwrap_or(10)
    }

    /// Returns the maximum delay in seconds, by default 300.
    pub fn cap_seconds(&self) -> i32 {
        self.cap_seconds.unwrap_or(300)
    }
}

/// A disruption budget in groups, and the time for which an eviction waits for a replacement.
#[derive(Serialize, Deserialize, JsonSchema, Validate, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
pub struct DisruptionPolicy {
    /// Maximum unavailable groups after an eviction (alpha extension): a number, or a percentage of
    /// replicas (rounded up). Cannot be combined with minAvailable. Defaults to 1 if neither is
    /// set. 100% allows every eviction. If all groups of a DisaggregatedSet slice must move to
    /// another topology domain together, they count as one group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_unavailable: Option<IntOrString>,
    /// Minimum ready groups after an eviction (alpha extension): a number, or a percentage of
    /// replicas (rounded up). Cannot be combined with maxUnavailable.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_available: Option<IntOrString>,
    /// Makes the eviction of a ready group wait while an extra group (a surge group) starts in its
    /// place (alpha extension). The wait ends after this many seconds without progress, so set it
    /// above the time to provision a node and the time to load the model. If unset, a group is
    /// replaced only after its eviction. With groupIdentity Ordinal, a surge group also stands in
    /// for a group that a stuck pod or a lost node keeps from restarting.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[validate(range(min = 1))]
    pub wait_for_replacement_seconds: Option<i32>,
}

impl DisruptionPolicy {
    /// Returns `maxUnavailable`, by default 1 unless `minAvailable` is set.
    pub fn max_unavailable(&self) -> Option<&IntOrString> {
        static DEFAULT: IntOrString = IntOrString::Int(1);
        match (&self.max_unavailable, &self.min_available) {
            (None, None) => Some(&DEFAULT),
            (max, _) => max.as_ref(),
        }
    }
}

/// Division of a group into subgroups.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
pub struct SubGroupPolicy {
    /// LeaderWorker (default) puts the leader in the first subgroup. LeaderExcluded puts it in
    /// none.
    #[serde(
        deserialize_with = "empty_as_absent",
        skip_serializing_if = "Option::is_none"
    )]
    #[schemars(extend("default" = "LeaderWorker"))]
    pub sub_group_policy_type: Option<SubGroupPolicyType>,
    /// Number of pods per subgroup. Must divide size or size - 1. Immutable.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sub_group_size: Option<i32>,
}

impl SubGroupPolicy {
    /// Returns the policy type, by default `LeaderWorker`.
    pub fn policy_type(&self) -> SubGroupPolicyType {
        self.sub_group_policy_type.unwrap_or_default()
    }
}

/// The subgroup membership of the leader.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[schemars(transform = remove_description)]
pub enum SubGroupPolicyType {
    /// The leader is in the first subgroup.
    #[default]
    LeaderWorker,
    /// The leader is in no subgroup.
    LeaderExcluded,
}

/// Lifecycle of PersistentVolumeClaims, with the same values as in a StatefulSet.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
pub struct ClaimRetentionPolicy {
    /// Retain (default) or Delete the claims when the LeaderWorkerSet is deleted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub when_deleted: Option<String>,
    /// Retain (default) or Delete the claims of the groups that a scale-down removes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub when_scaled: Option<String>,
}

/// The maximum length of `status.unreplacedGroups`.
pub const MAX_UNREPLACED_GROUPS: usize = 256;

/// Observed state of the LeaderWorkerSet.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
pub struct LeaderWorkerSetStatus {
    /// Conditions of type Available, Progressing, UpdateInProgress, Degraded, Reconciling, Stalled,
    /// Paused, ReplicaFailure, QuotaExceeded, DisruptionProtected, SurgeEviction, NodeLost,
    /// PodsFailing, PodsStuck, RecreationDelayed, WorkloadSchedulingCreated and UnsupportedFields.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "conditions")]
    pub conditions: Vec<Condition>,
    /// One-word summary of the set's state, such as Available, RollingOut or NotServing (alpha
    /// extension). It is for display, so automation should read the conditions.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub state: String,
    /// Number of groups whose pods are all ready, whether updated or not.
    #[serde(skip_serializing_if = "is_zero")]
    #[schemars(extend("default" = 0))]
    pub ready_replicas: i32,
    /// Number of groups that have been ready for minReadySeconds (alpha extension).
    #[serde(skip_serializing_if = "is_zero")]
    #[schemars(extend("default" = 0))]
    pub available_replicas: i32,
    /// Number of groups that use the template in the spec, ready or not.
    #[serde(skip_serializing_if = "is_zero")]
    #[schemars(extend("default" = 0))]
    pub updated_replicas: i32,
    /// Total number of groups.
    #[serde(skip_serializing_if = "is_zero")]
    pub replicas: i32,
    /// Label selector of the leader pods, for a HorizontalPodAutoscaler.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub hpa_pod_selector: String,
    /// Most recent generation observed by the controller.
    #[serde(skip_serializing_if = "is_zero")]
    pub observed_generation: i64,
    /// Latest failures of groups, newest first (alpha extension).
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = MAX_RECENT_FAILURES), extend("x-kubernetes-list-type" = "atomic"))]
    pub recent_failures: Vec<RecentFailure>,
    /// Nodes that new pods avoid because of capacityPolicy.avoidNodes (alpha extension). For a role
    /// of a DisaggregatedSet, see the status of the DisaggregatedSet instead.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = MAX_AVOIDED_NODES), extend("x-kubernetes-list-type" = "atomic"))]
    pub avoided_nodes: Vec<String>,
    /// Failures that count toward avoiding nodes, keyed by the UID of the rejected pod or of the
    /// failed group's leader (alpha extension).
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub node_failures: BTreeMap<String, NodeFailure>,
    /// Revisions (versions of the template) that have or recently had an available group (alpha
    /// extension). Their groups take precedence when nodes or quota are scarce. A node on which
    /// they fail is avoided by all revisions. The failures of any other revision affect only that
    /// revision.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = MAX_EVER_AVAILABLE_REVISIONS), extend("x-kubernetes-list-type" = "atomic"))]
    pub ever_available_revisions: Vec<String>,
    /// Whether a leader has been Ready although no group is, for example because the workers never
    /// pass their readiness probe (alpha extension). Until a group is ready, disruptionPolicy then
    /// adds no readiness gate, and startupDeadlineSeconds recreates no group with a Ready leader.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub serves_with_unready_workers: bool,
    /// Revisions (versions of the template) whose groups were scheduled but do not start (alpha
    /// extension). The controller may delete the groups of a failing new revision to free nodes or
    /// quota for the old revision.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = MAX_EVER_AVAILABLE_REVISIONS), extend("x-kubernetes-list-type" = "atomic"))]
    pub failing_revisions: Vec<FailingRevision>,
    /// With groupIdentity Hash: the keys of the terminating groups that get no replacement, for
    /// example after a scale-down (alpha extension). New groups can start before these groups are
    /// gone.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = MAX_UNREPLACED_GROUPS), extend("x-kubernetes-list-type" = "atomic"))]
    pub unreplaced_groups: Vec<String>,
    /// Progress of the latest rollout, if progressDeadlineSeconds is set (alpha extension).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rollout_progress: Option<RolloutProgress>,
    /// Present while a server-side dry run of the pod templates in the spec fails (alpha
    /// extension).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dry_run_failure: Option<DryRunFailure>,
    /// Groups that were deleted to free their nodes and quota for other groups, because of
    /// capacityPolicy.schedulingDeadlineSeconds (alpha extension).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reclaims: Option<ReclaimStatus>,
    /// What the controller last observed (alpha extension). It is internal, so automation should
    /// read the conditions.
    #[serde(skip_serializing_if = "StatusRecord::is_unknown")]
    pub record: StatusRecord,
    /// Former name of everAvailableRevisions, which the controller migrates.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = MAX_EVER_AVAILABLE_REVISIONS), extend("x-kubernetes-list-type" = "atomic"))]
    pub working_revisions: Vec<String>,
    /// Former name of reclaims, which the controller migrates.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "any_object")]
    pub yields: Option<ReclaimStatus>,
}

#[cfg(test)]
mod tests;
