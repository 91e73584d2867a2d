//! The state that the controllers store in Kubernetes objects and read back.
//!
//! The controller can stop at any time, so whatever a later reconcile must know is stored in an
//! annotation or a status field. Each value has a function that reads it. Next to that, a function
//! named `encode` or `encode_*` returns the [`Annotation`] to write. A reader named `raw_*` returns
//! the unparsed text. A value that is valid for only one pod is stored with a [`UidBinding`].
//!
//! The formats are part of the API, because running groups keep their annotations across an upgrade
//! or a migration from the upstream controller. Users can edit the annotations too, so no reader
//! assumes that a value is valid.
//!
//! In the table:
//! - *group*, *LWS*, *DS* and *capacity* are the group, LeaderWorkerSet, DisaggregatedSet and
//!   capacity controllers.
//! - A *child* is a LeaderWorkerSet of a DisaggregatedSet.
//! - The *leader workload* is the StatefulSet or Deployment of the leader pods.
//! - Annotations are named without their prefix.
//! - A reader with a module path is defined in a higher layer.
//!
//! | Object | Annotation or field | Type or reader | Writer | Read by | If missing or invalid |
//! |---|---|---|---|---|---|
//! | Pod | `size` | [`group_size`] | LWS, group | all, webhook, plugin | The size is unknown; DS reports an error |
//! | Pod | `group-identity` | [`has_hash_identity`] | LWS, group | group, LWS, webhook | `Ordinal` |
//! | Pod | `workload-aware-scheduling` | [`scheduling_level`] | LWS, group | group, LWS, webhook | Missing: the pod is in no native gang. Invalid: the webhook denies the pod |
//! | Pod | `workload-name` | [`workload_name`] | LWS, group, webhook | group, LWS, webhook | The webhook uses the name of the LeaderWorkerSet |
//! | Pod | `group-name` | [`Pod::volcano_group`](super::Pod::volcano_group) | webhook | group, LWS | The pod is in no Volcano gang |
//! | Pod | `exclusive-topology` | [`exclusive_topology`] | LWS, group | group, LWS, webhook, plugin | The group may share a topology domain |
//! | Pod | `subgroup-exclusive-topology` | [`subgroup_topology`] | LWS, group | group, LWS, webhook | The subgroup may share a topology domain |
//! | Pod | `subgroup-size` | [`has_subgroups`] | LWS, group | webhook | Missing: no subgroups. Invalid: the webhook denies a pod that needs the size |
//! | Pod | `subgroup-policy-type` | [`is_leader_excluded`] | LWS, group | webhook | The leader is in subgroup 0 |
//! | Pod | `ignored-restarts` | [`IgnoredRestarts`] | group | group | No restart was ignored |
//! | Worker | `leader-name` | [`leader_name`] | group | group, LWS, webhook, plugin | The name is derived from the pod's |
//! | Worker | `leader-address` | [`leader_address`] | group | LWS, webhook | The webhook derives the address, or denies a Hash worker |
//! | Worker | `leader-requests-tpus` | [`leader_requests_tpus`] | group | webhook | The leader is not a TPU host |
//! | Leader | `subdomainPolicy` | [`has_own_service`] | LWS | LWS, webhook | The group uses the shared Service |
//! | Leader | `pod-termination-policy` | [`has_parallel_termination`] | LWS | group, LWS | The set's spec decides |
//! | Leader | `worker-uids`, `worker-uids-leader` | [`WorkerRecord`] | group | group | The current workers are recorded |
//! | Leader | `group-was-ready` | [`was_ready`] | group | group, webhook | The startup deadline applies, a failure counts as a failed start, and an unready group is evicted at once |
//! | Leader | `group-unready` | [`UnreadyRecord`] | group | group, LWS | With ignored containers, the unready deadline starts again |
//! | Leader | `group-failure` | `plan::RecordedFailure` | group | group, webhook | The failure is detected again |
//! | Leader | `group-recreate-pending` | [`is_recreate_pending`] | group | group, plugin | No backoff is running |
//! | Leader | `group-restart-budget-exhausted` | [`is_exhausted`] | group | all, plugin | The group is not exhausted |
//! | Leader | `eviction-requested` | [`eviction_requested_at`] | webhook | LWS, DS, webhook | The next eviction starts to wait |
//! | Leader | `recover` | [`is_recovery_requested`] | user, plugin | group | The group stays exhausted |
//! | Leader | `pod-deletion-cost` | `plan::scheduling_gate` | webhook, LWS, DS | LWS, DS | There is no cost to remove |
//! | Leader | `original-deletion-cost` | `disaggregatedset::sub_roles::saved_cost` | DS | DS | There is no cost to restore |
//! | Leader workload | `replicas` | [`applied_replicas`] | LWS | LWS | The previous count is unknown |
//! | Leader workload | `rollout-baseline-replicas` | [`rollout_baseline`] | LWS | LWS | No rollout has recorded one |
//! | Leader workload | `surge-eviction-replicas` | [`surge_eviction_replicas`] | LWS | LWS, DS, webhook | The set has no surge group for an eviction |
//! | Leader workload | `rollout-stalled` | [`is_rollout_stalled`] | LWS | LWS | Only an unavailable new group stops a rollout after its deadline |
//! | Leader Deployment | `rollout-unready-limit` | [`unready_limit`] | LWS | LWS | The ReplicaSets keep their sizes |
//! | Leader workload | `template-restored` | [`restored_generation`] | LWS | LWS, webhook | The template was never restored |
//! | Leader workload, worker StatefulSet | `create-retry` | [`encode_create_retry`] | LWS | LWS | The next retry is due |
//! | Pod | `compute-domain-prefix`, `compute-domain-name` | [`compute_domain`] | LWS, webhook, group | LWS, group, webhook, plugin | The group has no ComputeDomain of its own |
//! | DisaggregatedSet | `compute-domain-requested` | [`compute_domain::is_requested`] | webhook | DS | Slices get ComputeDomains with the next new revision |
//! | ControllerRevision | `placement-recorded` | [`records_placement`] | LWS | LWS, group | The data may omit the placement |
//! | ControllerRevision | `change-cause` | [`Revision::change_cause`](super::Revision::change_cause) | LWS, DS | LWS, DS, plugin | The change has no description |
//! | Claim | `delete-when-scaled` | [`is_deleted_when_scaled`] | LWS | LWS, DS | A scale-down keeps the claim |
//! | Claim | `template-labeled` | [`is_template_labeled`] | LWS | LWS | The claim gets the labels of its template |
//! | LeaderWorkerSet | `group-restart-counts` | [`RestartCounts`] | group, LWS | group, LWS, plugin | Missing: no restarts. Invalid: an error, and no group is recreated under a limit or backoff |
//! | LeaderWorkerSet | `group-restart-charged-leaders` | [`RestartCounts`] | group, LWS | group | One restart may be counted twice |
//! | LeaderWorkerSet | `paused` | [`is_lws_paused`] | user, plugin | LWS, plugin | The rollout is not paused |
//! | LeaderWorkerSet | `status.unreplacedGroups` | `leaderworkerset::hash::replacement` | LWS | LWS | Each terminating group blocks a leader |
//! | LeaderWorkerSet | `status.everAvailableRevisions` | `Lws::was_ever_available` | LWS | LWS, group | Until a group is available, node failures affect only the revision that had them |
//! | LeaderWorkerSet | `status.failingRevisions` | `Lws::is_failing` | LWS | all, webhook | No revision is failing until its groups fail again |
//! | LeaderWorkerSet | `status.recentFailures` | `state::recent_failures` | LWS | LWS, group, plugin | The list starts empty |
//! | LeaderWorkerSet | `status.reclaims` | [`reclaims`] | capacity | capacity, LWS, group, plugin | No group is deleted to reclaim its capacity, and no replacement stays gated for that |
//! | Child, ControllerRevision | `content-hash` | [`content_hash`] | DS | DS | A child's revision label is its hash |
//! | Child | `initial-replicas` | [`initial_replicas`] | DS | DS, LWS | DS uses `spec.replicas`; a scale-down deletes no claim |
//! | Child | `original-created` | [`original_created`] | DS | DS | The child's own creation time counts |
//! | Child | `subrole-replicas`, `initial-subrole-replicas`, `subrole-plan`, `subrole-scale-plan` | `disaggregatedset::sub_roles` | DS | DS | Missing: no sub-roles or no plan. Invalid: an error |
//! | DisaggregatedSet | `max-unavailable` | [`max_unavailable`] | DS | DS | A removed role has the default limits |
//! | DisaggregatedSet | `paused` | [`is_ds_paused`] | user, plugin | DS, plugin | Rollouts proceed |
//! | DisaggregatedSet | `revision-hash-version` | [`has_hash_version`] | DS | DS | The revisions may have legacy hashes |
//! | Both sets | `group-identity`, `pod-termination-policy` | `admission::set::overrides::creation` | webhook | webhook, plugin | An update that omits the field asks for its default |
//! | Both sets | `status.nodeFailures`, `status.avoidedNodes` | [`failure_log`] | group, capacity | group, capacity, webhook, plugin | No node is avoided |
//! | Both sets | `status.dryRunFailure`, condition `Stalled` | `status::template_check` | LWS, DS | LWS, DS | The template is not known to be rejected |
//!
//! `status.state` is only for display, and no controller reads it back.
//!
//! The other conditions are read back by type, status, reason and transition time. A stored message
//! is copied, or compared with the new one to avoid repeating an event or a status write.

mod annotated;
pub mod compute_domain;
mod disaggregatedset;
pub mod failure_log;
mod group;
mod ignored_restarts;
mod leaderworkerset;
mod pod_template;
pub(crate) mod recent_failures;
pub mod reclaims;
mod restart_counts;
mod unready;
mod worker_record;

use lws_api::names::{annotation, ds_annotation};

pub use self::annotated::Annotated;
pub use self::disaggregatedset::{
    content_hash, encode_content_hash, encode_ds_paused, encode_hash_version,
    encode_initial_replicas, encode_max_unavailable, encode_original_created, has_hash_version,
    initial_replicas, is_ds_paused, max_unavailable, original_created,
};
pub use self::group::{
    encode_eviction_request, encode_exhausted, encode_recovery_request, encode_recreate_pending,
    encode_was_ready, eviction_requested_at, has_failure, is_exhausted, is_recovery_requested,
    is_recreate_pending, is_requested_by_drain, raw_exhausted, recreate_pending_since, was_ready,
};
pub use self::ignored_restarts::IgnoredRestarts;
pub use self::leaderworkerset::{
    applied_replicas, copy_restoration, encode_applied_replicas, encode_create_retry,
    encode_deleted_when_scaled, encode_lws_paused, encode_records_placement, encode_restoration,
    encode_rollout_baseline, encode_rollout_stalled, encode_surge_eviction_replicas,
    encode_template_labeled, encode_unready_limit, is_deleted_when_scaled, is_lws_paused,
    is_rollout_stalled, is_template_labeled, records_placement, restored_generation,
    rollout_baseline, surge_eviction_replicas, unready_limit,
};
pub use self::pod_template::{
    encode_exclusive_topology, encode_group_size, encode_hash_identity, encode_leader_address,
    encode_leader_name, encode_leader_requests_tpus, encode_own_service,
    encode_parallel_termination, encode_scheduling_level, encode_subgroup_policy,
    encode_subgroup_size, encode_subgroup_topology, encode_workload_name, exclusive_topology,
    group_size, has_hash_identity, has_own_service, has_parallel_termination, has_subgroups,
    is_leader_excluded, leader_address, leader_name, leader_requests_tpus, raw_group_size,
    raw_leader_name, scheduling_level, subgroup_topology, workload_name,
};
pub use self::restart_counts::{RestartCounts, RestartCountsError};
pub use self::unready::UnreadyRecord;
pub use self::worker_record::WorkerRecord;
use super::identity::sha256_hex;
use super::{Meta, Uid};

/// The annotations in which the controllers store state on a LeaderWorkerSet or DisaggregatedSet.
/// Users often replace these objects as a whole, so the webhook restores any annotation that an
/// update omits.
pub const ON_SETS: &[&str] = &[
    annotation::GROUP_IDENTITY,
    annotation::GROUP_RESTART_CHARGED_LEADERS,
    annotation::GROUP_RESTART_COUNTS,
    annotation::POD_TERMINATION_POLICY,
    ds_annotation::COMPUTE_DOMAIN_REQUESTED,
    ds_annotation::CONTENT_HASH,
    ds_annotation::INITIAL_REPLICAS,
    ds_annotation::INITIAL_SUBROLE_REPLICAS,
    ds_annotation::MAX_UNAVAILABLE,
    ds_annotation::ORIGINAL_CREATED,
    ds_annotation::REVISION_HASH_VERSION,
    ds_annotation::SUBROLE_PLAN,
    ds_annotation::SUBROLE_REPLICAS,
    ds_annotation::SUBROLE_SCALE_PLAN,
];

/// The key of an annotation and its encoded value.
pub type Annotation = (&'static str, String);

/// Returns whether `object` already has this annotation with this value, so that no write is
/// needed.
pub fn is_stored(object: &Meta, (key, value): &Annotation) -> bool {
    object.annotations.get(key) == Some(value.as_str())
}

/// Ties a stored value to the one pod that it describes, by the pod's UID.
///
/// A replacement pod has the name of its predecessor, and a pod that is restored from a backup has
/// its annotations too. Only the UID differs. So a value about one pod is stored with that pod's
/// UID, and counts as missing for any other pod.
///
/// | Value | Place of the UID |
/// |---|---|
/// | `group-was-ready` | The whole value |
/// | `ignored-restarts`, `group-unready` | The first item of the list |
/// | `group-failure` | The JSON field `leader` |
/// | `worker-uids` | The annotation `worker-uids-leader`, since upstream defines the value's format |
/// | An entry of `status.reclaims.groups` | The field `leaderUID` |
/// | An entry of `group-restart-counts` | The same key in `group-restart-charged-leaders`, as a digest |
///
/// A restart count outlives the pod. Its UID only shows which leader was counted last.
#[derive(Clone, Copy, Debug)]
pub struct UidBinding<'a>(&'a Uid);

impl<'a> UidBinding<'a> {
    /// Creates the binding to the pod with this UID.
    pub fn new(pod: &'a Uid) -> Self {
        Self(pod)
    }

    /// Returns the pod's UID, to be stored next to the value that describes the pod.
    pub fn encode(self) -> String {
        self.0.as_str().to_owned()
    }

    /// Returns whether `stored` is the result of [`Self::encode`] for this pod.
    pub fn matches(self, stored: &str) -> bool {
        stored == self.0.as_str()
    }

    /// Returns a digest of the UID in 16 hex digits. It keeps an annotation short that has one UID
    /// per group.
    pub fn encode_digest(self) -> String {
        sha256_hex(self.0.as_str()).chars().take(16).collect()
    }

    /// Returns whether `stored` is the result of [`Self::encode_digest`] for this pod.
    pub fn matches_digest(self, stored: &str) -> bool {
        stored == self.encode_digest()
    }
}

#[cfg(test)]
mod tests;
