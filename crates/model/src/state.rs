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
//! | Object | Annotation or field | Type or reader | Writer | Read by | What lws does if the value is missing or invalid |
//! |---|---|---|---|---|---|
//! | Pod | `size` | [`group_size`] | LWS, group | all, webhook, plugin | Treats the group's size as unknown. The DS controller reports an error |
//! | Pod | `group-identity` | [`has_hash_identity`] | LWS, group | group, LWS, webhook | Assumes `groupIdentity: Ordinal` |
//! | Pod | `workload-aware-scheduling` | [`scheduling_level`] | LWS, group | group, LWS, webhook | If missing, adds the pod to no `scheduling.k8s.io` PodGroup. If invalid, denies the pod |
//! | Pod | `workload-name` | [`workload_name`] | LWS, group, webhook | group, LWS, webhook | Assumes that the Workload is named after the LeaderWorkerSet |
//! | Pod | `group-name` | [`Pod::volcano_group`](super::Pod::volcano_group) | webhook | group, LWS | Assumes that the pod is in no Volcano PodGroup |
//! | Pod | `exclusive-topology` | [`exclusive_topology`] | LWS, group | group, LWS, webhook, plugin | Lets the group share a topology domain with other groups |
//! | Pod | `subgroup-exclusive-topology` | [`subgroup_topology`] | LWS, group | group, LWS, webhook | Lets the subgroup share a topology domain with other subgroups |
//! | Pod | `subgroup-size` | [`has_subgroups`] | LWS, group | webhook | If missing, forms no subgroups. If invalid, denies a pod whose subgroup depends on the size |
//! | Pod | `subgroup-policy-type` | [`is_leader_excluded`] | LWS, group | webhook | Puts the leader in subgroup 0 |
//! | Pod | `ignored-restarts` | [`IgnoredRestarts`] | group | group | Assumes that it has not yet ignored any container restart of the pod |
//! | Worker | `leader-name` | [`leader_name`] | group | group, LWS, webhook, plugin | Derives the leader's name from the worker's name |
//! | Worker | `leader-address` | [`leader_address`] | group | LWS, webhook | Derives the address from the worker's labels. With `groupIdentity: Hash`, denies the worker instead |
//! | Worker | `leader-requests-tpus` | [`leader_requests_tpus`] | group | webhook | Assumes that the leader requests no TPUs |
//! | Leader | `subdomainPolicy` | [`has_own_service`] | LWS | LWS, webhook | Uses the headless Service that all groups share |
//! | Leader | `pod-termination-policy` | [`has_parallel_termination`] | LWS | group, LWS | Uses `podTerminationPolicy` from the set's spec |
//! | Leader | `worker-uids`, `worker-uids-leader` | [`WorkerRecord`] | group | group | Records the UIDs of the current workers |
//! | Leader | `group-was-ready` | [`was_ready`] | group | group, webhook | Treats the group as still starting: applies `startupDeadlineSeconds`, counts a failure as a failed start, and allows an eviction at once while the group is unready |
//! | Leader | `group-unready` | [`UnreadyRecord`] | group | group, LWS | Counts `unreadyDeadlineSeconds` from now if `failurePolicy` ignores some containers |
//! | Leader | `group-failure` | `plan::RecordedFailure` | group | group, webhook | Detects the group's failure from its pods again |
//! | Leader | `group-recreate-pending` | [`is_recreate_pending`] | group | group, plugin | Assumes that the group is not waiting for a restart backoff |
//! | Leader | `group-restart-budget-exhausted` | [`is_exhausted`] | group | all, plugin | Assumes that the group may still restart |
//! | Leader | `eviction-requested` | [`eviction_requested_at`] | webhook | LWS, DS, webhook | Starts a new wait for a replacement group at the next eviction request |
//! | Leader | `recover` | [`is_recovery_requested`] | user, plugin | group | Does not recreate a group that has used up its restarts |
//! | Leader | `freeze` | [`is_frozen`] | user, plugin | all, plugin | Recreates the group as usual |
//! | Leader | `pod-deletion-cost` | `plan::scheduling_gate` | webhook, LWS, DS | LWS, DS | Leaves the deletion cost unchanged when it removes the scheduling gate |
//! | Leader | `original-deletion-cost` | `disaggregatedset::sub_roles::saved_cost` | DS | DS | Has no previous deletion cost to restore after a sub-role's scale-down |
//! | Leader workload | `replicas` | [`applied_replicas`] | LWS | LWS | Treats the set's previous `spec.replicas` as unknown |
//! | Leader workload | `rollout-baseline-replicas` | [`rollout_baseline`] | LWS | LWS | Assumes that the number of groups before the rollout has not been recorded yet |
//! | Leader workload | `surge-eviction-replicas` | [`surge_eviction_replicas`] | LWS | LWS, DS, webhook | Assumes that no group was added to replace one that is being evicted |
//! | Leader workload | `replacements` | [`replacements`] | LWS | LWS, DS, webhook, plugin | Records each waiting eviction again, with a new wait. Keeps a scheduled surge group for any index that is not available |
//! | Leader workload | `rollout-stalled` | [`is_rollout_stalled`] | LWS | LWS | Stops a rollout after `progressDeadlineSeconds` only if a new group is unavailable |
//! | Leader Deployment | `rollout-unready-limit` | [`unready_limit`] | LWS | LWS | Does not shrink the ReplicaSets without a ready group after a scale-up |
//! | Leader workload | `template-restored` | [`restored_generation`] | LWS | LWS, webhook | Assumes that it has never restored the workload's pod template |
//! | Leader workload, worker StatefulSet | `create-retry` | [`encode_create_retry`] | LWS | LWS | Retries a failed pod creation at once |
//! | Pod | `compute-domain-prefix`, `compute-domain-name` | [`compute_domain`] | LWS, webhook, group | LWS, group, webhook, plugin | Gives the group no ComputeDomain of its own |
//! | DisaggregatedSet | `compute-domain-requested` | [`compute_domain::is_requested`] | webhook | DS | Starts no rollout just to add ComputeDomains, and adds them with the next revision |
//! | ControllerRevision | `placement-recorded` | [`records_placement`] | LWS | LWS, group | Does not trust the revision to include the set's `placementPolicy` |
//! | ControllerRevision | `change-cause` | [`Revision::change_cause`](super::Revision::change_cause) | LWS, DS | LWS, DS, plugin | Shows no description for the revision |
//! | Claim | `delete-when-scaled` | [`is_deleted_when_scaled`] | LWS | LWS, DS | Keeps the volume claim when the set is scaled down |
//! | Claim | `delete-when-replaced` | [`is_deleted_when_replaced`] | LWS | DS | Keeps the volume claim when its revision is replaced |
//! | Claim | `template-labeled` | [`is_template_labeled`] | LWS | LWS | Copies the labels of the volume claim template to the claim |
//! | LeaderWorkerSet | `group-restart-counts` | [`RestartCounts`] | group, LWS | group, LWS, plugin | If missing, counts 0 restarts. If invalid, reports an error, and recreates no group while `maxGroupRestarts` or `restartBackoff` is set |
//! | LeaderWorkerSet | `group-restart-charged-leaders` | [`RestartCounts`] | group, LWS | group | May count one restart twice |
//! | LeaderWorkerSet | `paused` | [`is_lws_paused`] | user, plugin | LWS, plugin | Does not pause rollouts |
//! | LeaderWorkerSet | `status.unreplacedGroups` | `leaderworkerset::hash::replacement` | LWS | LWS | Makes one new leader wait for each terminating group, even for a group that was scaled down |
//! | LeaderWorkerSet | `status.everAvailableRevisions` | `Lws::was_ever_available` | LWS | LWS, group | Avoids a node only for the revision that failed on it, until that revision has an available group |
//! | LeaderWorkerSet | `status.failingRevisions` | `Lws::is_failing` | LWS | all, webhook | Treats no revision as failing until its groups fail again |
//! | LeaderWorkerSet | `status.recentFailures` | `state::recent_failures` | LWS | LWS, group, plugin | Starts a new, empty list of failures |
//! | LeaderWorkerSet | `status.reclaims` | [`reclaims`] | capacity | capacity, LWS, group, plugin | Assumes that no group is being deleted to free its capacity, and so delays no replacement leader |
//! | Child, ControllerRevision | `content-hash` | [`content_hash`] | DS | DS | Uses the child's revision label as its content hash |
//! | Child | `canary-stable`, `canary-admitted-replicas` | [`is_canary_baseline`] | upstream | DS | Takes the oldest revision that has replicas as the baseline of a canary |
//! | Child | `initial-replicas` | [`initial_replicas`] | DS | DS, LWS | Takes `spec.replicas` as the child's size outside a rollout, and deletes no volume claim in a scale-down |
//! | Child | `original-created` | [`original_created`] | DS | DS | Orders revisions by the child's own creation time |
//! | Child | `subrole-replicas`, `initial-subrole-replicas`, `subrole-plan`, `subrole-scale-plan` | `disaggregatedset::sub_roles` | DS | DS | If missing, assumes that the child has no sub-roles, or no planned change to them. If invalid, reports an error |
//! | DisaggregatedSet | `max-unavailable` | [`max_unavailable`] | DS | DS | Uses the default `maxUnavailable` for a role that was removed from the spec |
//! | DisaggregatedSet | `paused` | [`is_ds_paused`] | user, plugin | DS, plugin | Does not pause rollouts |
//! | DisaggregatedSet | `revision-hash-version` | [`has_hash_version`] | DS | DS | Assumes that upstream v0.10 or earlier, which hashed fewer fields, may have named the revisions |
//! | Both sets | `group-identity`, `pod-termination-policy` | `admission::set::overrides::creation` | webhook | webhook, plugin | Reads an update that omits `groupIdentity` or `podTerminationPolicy` as a request for the default |
//! | Both sets | `status.nodeFailures`, `status.avoidedNodes` | [`failure_log`] | group, capacity | group, capacity, webhook, plugin | Avoids no node when placing new pods |
//! | Both sets | `status.dryRunFailure` | `status::template_check` | LWS, DS | LWS, DS | Assumes that no dry run has rejected the template yet |
//! | Both sets | `status.record` | `lws_api::record` | LWS, DS | all, webhook | Derives it from the conditions, as for a set that upstream has run |
//!
//! `status.state` and the conditions are only for display. They are read back only to write the
//! next message, or to avoid repeating an event.

mod annotated;
pub mod compute_domain;
mod disaggregatedset;
pub mod failure_log;
mod group;
mod ignored_restarts;
mod leaderworkerset;
mod pod_template;
pub mod recent_failures;
pub mod reclaims;
pub mod replacements;
mod restart_counts;
mod unready;
mod worker_record;

use lws_api::names::{annotation, ds_annotation};

pub use self::annotated::Annotated;
pub use self::disaggregatedset::{
    content_hash, encode_content_hash, encode_ds_paused, encode_hash_version,
    encode_initial_replicas, encode_max_unavailable, encode_original_created, has_hash_version,
    initial_replicas, is_canary_baseline, is_ds_paused, max_unavailable, original_created,
};
pub use self::group::{
    encode_eviction_request, encode_exhausted, encode_recreate_pending, encode_was_ready,
    eviction_requested_at, has_failure, is_exhausted, is_frozen, is_recovery_requested,
    is_recreate_pending, is_requested_by_drain, raw_exhausted, recreate_pending_since, was_ready,
};
pub use self::ignored_restarts::IgnoredRestarts;
pub use self::leaderworkerset::{
    applied_replicas, copy_restoration, encode_applied_replicas, encode_create_retry,
    encode_deleted_when_replaced, encode_deleted_when_scaled, encode_lws_paused,
    encode_records_placement, encode_restoration, encode_rollout_baseline, encode_rollout_stalled,
    encode_surge_eviction_replicas, encode_template_labeled, encode_unready_limit,
    is_deleted_when_replaced, is_deleted_when_scaled, is_lws_paused, is_rollout_stalled,
    is_template_labeled, records_placement, restored_generation, rollout_baseline,
    surge_eviction_replicas, unready_limit,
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
pub use self::restart_counts::{Restart, RestartCounts, RestartCountsError};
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

    /// Returns a digest of the UID in 16 hex digits, for an annotation that would be too long with
    /// a full UID for each group.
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
