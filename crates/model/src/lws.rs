//! LeaderWorkerSets.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use lws_api::failure::{FailingRevision, RecentFailure};
use lws_api::leaderworkerset::{LeaderWorkerSet, LeaderWorkerSetSpec, LeaderWorkerSetStatus};
use lws_api::names::{ds_label, label};

use super::numbers::unsigned;
use super::{IntOrPercent, Meta, ObjectKey, Round, state};
use crate::unsupported::Unsupported;

/// A cached LeaderWorkerSet.
#[derive(Clone, Debug, PartialEq)]
pub struct Lws {
    /// Metadata with all labels and annotations, because StatefulSets and Deployments inherit them.
    /// A DisaggregatedSet's LeaderWorkerSet from upstream v0.9 has no slice label, so decoding adds
    /// one for slice 0.
    pub meta: Meta,
    /// The spec. It may have bypassed defaulting and validation, so read it through its accessors.
    /// The exclusive-topology annotations are already merged into `placementPolicy`.
    pub spec: LeaderWorkerSetSpec,
    /// The status that is stored in the API server.
    pub status: LeaderWorkerSetStatus,
    /// The parts of the stored spec that this version of lws cannot decode, such as unknown fields.
    pub unsupported: Unsupported,
}

impl Lws {
    /// Returns whether the status reports fewer ready groups than the spec asks for.
    pub fn lacks_ready_groups(&self) -> bool {
        self.status.ready_replicas < self.spec.replicas()
    }

    /// Returns the namespace and name.
    pub fn key(&self) -> &ObjectKey {
        &self.meta.key
    }

    /// Returns the number of groups that this set has when no DisaggregatedSet rollout is scaling
    /// it. That is the `initial-replicas` annotation, or else `spec.replicas`.
    pub fn full_size(&self) -> u32 {
        state::initial_replicas(&self.meta).unwrap_or(unsigned(self.spec.replicas()))
    }

    /// Returns whether upstream v0.9 created this set for a DisaggregatedSet. That release had no
    /// slices, so neither the set's name nor its pod labels have a slice index.
    pub fn predates_slices(&self) -> bool {
        is_named_without_slice(&self.key().name, |key| self.meta.labels.get(key))
    }

    /// Returns whether a pod or another object of the set cannot be created or updated.
    pub fn has_failed_write(&self) -> bool {
        self.status.record.write_failure.is_some()
    }

    /// Returns whether any group of `revision` has ever been available, according to the status.
    pub fn was_ever_available(&self, revision: &str) -> bool {
        self.status
            .ever_available_revisions
            .iter()
            .any(|it| it == revision)
    }

    /// Returns the entry of a revision in `status.failingRevisions`.
    pub fn failure_of(&self, revision: &str) -> Option<&FailingRevision> {
        let mut failing = self.status.failing_revisions.iter();
        failing.find(|it| it.revision == revision)
    }

    /// Returns whether the status lists `revision` as *failing*: its groups were scheduled, but
    /// fail to start. See `docs/design/rollouts.md`.
    pub fn is_failing(&self, revision: &str) -> bool {
        self.failure_of(revision).is_some()
    }

    /// Returns the time since which the groups of `revision` have been [failing to
    /// start](Self::is_failing).
    pub fn failing_since(&self, revision: &str) -> Option<Timestamp> {
        Some(self.failure_of(revision)?.time.as_ref()?.0)
    }

    /// Returns the time since which this set's groups have been failing to start. Use it only if a
    /// DisaggregatedSet owns this set, because it assumes a single revision.
    pub fn role_failing_since(&self) -> Option<Timestamp> {
        self.failing_since(&self.status.failing_revisions.first()?.revision)
    }

    /// Returns whether any group of this set has ever been available. Use it only if a
    /// DisaggregatedSet owns this set, because it assumes a single revision.
    pub fn was_role_ever_available(&self) -> bool {
        !self.status.ever_available_revisions.is_empty()
    }

    /// Returns `disruptionPolicy.waitForReplacementSeconds`: how long an eviction may wait for a
    /// replacement group.
    pub fn replacement_wait(&self) -> Option<SignedDuration> {
        let policy = self.spec.disruption_policy.as_ref()?;
        let seconds = policy.wait_for_replacement_seconds?;
        Some(SignedDuration::from_secs(seconds.max(0).into()))
    }

    /// Returns whether `leader` is annotated once its group [has been ready](state::was_ready),
    /// which tells a failed start from a later failure. The deadlines of `failurePolicy`,
    /// `avoidNodes` and `disruptionPolicy` always need that. The annotation costs a write, so
    /// without them only the groups that start after a failure of their revision get it.
    // Test: `fix_gets_the_capacity_of_a_crashing_revision_without_policies`.
    pub fn records_readiness(&self, leader: &Meta) -> bool {
        let spec = &self.spec;
        let has_deadline = spec
            .failure_policy
            .as_ref()
            .is_some_and(|it| it.has_deadline());
        let precedes_leader = |failure: &RecentFailure| {
            failure.revision == leader.label(label::REVISION)
                && failure.time.as_ref().map(|it| it.0) <= leader.creation_timestamp
        };
        (has_deadline && spec.leader_worker_template.recreates_groups())
            || spec.avoid_nodes().is_some()
            || spec.disruption_policy.is_some()
            || self.status.recent_failures.iter().any(precedes_leader)
    }

    /// Returns whether a rollout stops an old group only once a new one replaces it:
    /// `maxUnavailable` is 0, and `maxSurge` is not.
    pub fn starts_new_groups_first(&self) -> bool {
        let replicas = unsigned(self.spec.replicas()).max(1);
        let resolve = |limit, round| IntOrPercent::resolve(&limit, replicas, round);
        resolve(self.spec.max_unavailable(), Round::Down) == Some(0)
            && resolve(self.spec.max_surge(), Round::Up) > Some(0)
    }

    /// Returns whether the status reports that a ResourceQuota rejects an object of the set. A
    /// missing ResourceClaim counts too, because a quota may be the cause.
    pub fn exceeds_quota(&self) -> bool {
        self.over_quota_since().is_some()
    }

    /// Returns the time since which the status has reported [an exceeded
    /// quota](Self::exceeds_quota).
    pub fn over_quota_since(&self) -> Option<Timestamp> {
        Some(self.status.record.over_quota_time.as_ref()?.0)
    }

    /// Returns whether the set runs a group beyond `spec.replicas`, to replace a group that is
    /// being evicted.
    pub fn has_surge_eviction(&self) -> bool {
        self.status.record.surge_eviction
    }

    /// Estimates the memory of the templates, labels and annotations as JSON trees, in bytes.
    pub fn unpacked_bytes(&self) -> usize {
        self.spec.leader_worker_template.unpacked_bytes()
            + self.meta.labels.unpacked_bytes()
            + self.meta.annotations.unpacked_bytes()
    }
}

impl From<LeaderWorkerSet> for Lws {
    fn from(mut lws: LeaderWorkerSet) -> Self {
        if lws.metadata.deletion_timestamp.is_some() {
            limit_claim_templates(&mut lws.spec);
        }
        default_slice(&mut lws.metadata);
        Self {
            meta: Meta::all(&lws.metadata),
            spec: lws
                .spec
                .with_effective_placement(lws.metadata.annotations.as_ref()),
            status: super::migrations::lws_status(lws.status.unwrap_or_default()),
            unsupported: Unsupported::default(),
        }
    }
}

/// Labels a DisaggregatedSet's LeaderWorkerSet as slice 0 if it [was created before slices
/// existed](Lws::predates_slices). Upstream v0.10 does the same. The pod templates are not labeled,
/// because that would restart the pods.
// Test: `children_without_slices_are_adopted_as_slice_0`.
fn default_slice(metadata: &mut ObjectMeta) {
    if let (Some(name), Some(labels)) = (&metadata.name, &mut metadata.labels)
        && is_named_without_slice(name, |key| labels.get(key).map(String::as_str))
    {
        let slice = labels.entry(ds_label::SLICE.to_owned());
        slice.or_insert_with(|| "0".to_owned());
    }
}

/// Returns whether `name` is `<set>-<revision>-<role>`. `label` looks up a label of the object.
fn is_named_without_slice<'a>(name: &str, label: impl Fn(&str) -> Option<&'a str>) -> bool {
    match [ds_label::NAME, ds_label::REVISION, ds_label::ROLE].map(label) {
        [Some(set), Some(revision), Some(role)] => name == format!("{set}-{revision}-{role}"),
        _ => false,
    }
}

/// Limits the number of `volumeClaimTemplates` that are cached for a terminating set, to bound
/// memory. The webhook does not validate updates of a terminating set, and a decoded template can
/// be 20 times as large as its JSON.
pub(super) fn limit_claim_templates(spec: &mut LeaderWorkerSetSpec) {
    /// Roughly the largest number of volumes that a node can attach.
    const MAX_TEMPLATES: usize = 128;
    if let Some(claims) = &mut spec.leader_worker_template.volume_claim_templates {
        let named = claims.iter().filter(|claim| !claim.name().is_empty());
        *claims = named.take(MAX_TEMPLATES).cloned().collect();
    }
}
