//! LeaderWorkerSets.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use lws_api::failure::FailingRevision;
use lws_api::leaderworkerset::{LeaderWorkerSet, LeaderWorkerSetSpec, LeaderWorkerSetStatus};
use lws_api::names::ds_label;

use super::numbers::unsigned;
use super::{Meta, ObjectKey, state};
use crate::model::unsupported::Unsupported;

/// The reason of the condition `ReplicaFailure` while a pod keeps
/// [lacking its claim](super::Pod::lacks_claim). Kubernetes does not say why in the pod's status,
/// so this is treated like an exceeded quota, which is the cause that waiting can end.
pub const CLAIM_MISSING: &str = "ClaimMissing";

/// A cached LeaderWorkerSet.
#[derive(Clone, Debug, PartialEq)]
pub struct Lws {
    /// Metadata with all labels and annotations, because workloads inherit them. A child that
    /// predates slices has the label of slice 0 here.
    pub meta: Meta,
    /// The spec. It may have bypassed defaulting and validation, so use its accessors. Its
    /// placement policy includes the effect of the exclusive-topology annotations.
    pub spec: LeaderWorkerSetSpec,
    /// Status as last written.
    pub status: LeaderWorkerSetStatus,
    /// The parts of the stored spec that decoding dropped.
    pub unsupported: Unsupported,
}

impl Lws {
    /// Returns the namespace and name.
    pub fn key(&self) -> &ObjectKey {
        &self.meta.key
    }

    /// Returns the groups outside a DisaggregatedSet rollout: `initial-replicas`, or else
    /// `spec.replicas`.
    pub fn full_size(&self) -> u32 {
        state::initial_replicas(&self.meta).unwrap_or(unsigned(self.spec.replicas()))
    }

    /// Returns whether this is the child of a DisaggregatedSet that upstream v0.9 created. That
    /// release had no slices, so the child has none in its name and in the labels of its pods.
    pub(crate) fn predates_slices(&self) -> bool {
        is_named_without_slice(&self.key().name, |key| self.meta.labels.get(key))
    }

    /// Returns whether the status reports that a pod or another object cannot be written.
    pub fn has_failed_write(&self) -> bool {
        let mut conditions = self.status.conditions.iter();
        conditions.any(|it| it.type_ == "ReplicaFailure" && it.status == "True")
    }

    /// Returns whether a revision *has worked*: one of its groups has been available.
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

    /// Returns whether a revision is *failing*: its groups have had nodes, and do not start. See
    /// `docs/design/failing-revisions.md`.
    pub fn is_failing(&self, revision: &str) -> bool {
        self.failure_of(revision).is_some()
    }

    /// Returns the time since which a revision [is failing](Self::is_failing).
    pub fn failing_since(&self, revision: &str) -> Option<Timestamp> {
        Some(self.failure_of(revision)?.time.as_ref()?.0)
    }

    /// Returns the time since which the one revision of a DisaggregatedSet's child is failing.
    pub fn role_failing_since(&self) -> Option<Timestamp> {
        self.failing_since(&self.status.failing_revisions.first()?.revision)
    }

    /// Returns whether the one revision of a DisaggregatedSet's child [has
    /// worked](Self::was_ever_available).
    pub fn was_role_ever_available(&self) -> bool {
        !self.status.ever_available_revisions.is_empty()
    }

    /// Returns `waitForReplacementSeconds`.
    pub fn replacement_wait(&self) -> Option<SignedDuration> {
        let policy = self.spec.disruption_policy.as_ref()?;
        let seconds = policy.wait_for_replacement_seconds?;
        Some(SignedDuration::from_secs(seconds.max(0).into()))
    }

    /// Returns whether the leaders record that their group [was ready](state::was_ready). The
    /// deadlines, `avoidNodes` and evictions need that, to tell a failed start from a later
    /// failure.
    pub fn records_readiness(&self) -> bool {
        let spec = &self.spec;
        let has_deadline = spec
            .failure_policy
            .as_ref()
            .is_some_and(|it| it.has_deadline());
        (has_deadline && spec.leader_worker_template.recreates_groups())
            || spec.avoid_nodes().is_some()
            || spec.disruption_policy.is_some()
    }

    /// Returns whether the status reports that a ResourceQuota rejects an object of the set, or
    /// [may reject a claim](CLAIM_MISSING).
    pub fn exceeds_quota(&self) -> bool {
        self.over_quota_since().is_some()
    }

    /// Returns the time since which [`Self::exceeds_quota`] has been true.
    pub(crate) fn over_quota_since(&self) -> Option<Timestamp> {
        let conditions = self.status.conditions.iter();
        conditions
            .filter(|it| match it.type_.as_str() {
                "ReplicaFailure" => it.reason == CLAIM_MISSING,
                kind => kind == "QuotaExceeded",
            })
            .filter(|it| it.status == "True")
            .map(|it| it.last_transition_time.0)
            .min()
    }

    /// Returns whether the status reports that a spare group stands in for an evicted one.
    pub fn has_surge_eviction(&self) -> bool {
        let mut conditions = self.status.conditions.iter();
        conditions.any(|it| it.type_ == "SurgeEviction")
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
            status: lws.status.unwrap_or_default(),
            unsupported: Unsupported::default(),
        }
    }
}

/// Puts a child that [predates slices](Lws::predates_slices) into slice 0, as upstream v0.10 does.
/// Its pod templates stay as they are, because a new label would restart the pods.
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

/// Limits the claim templates of a terminating set. Admission allows any update of such a set, and
/// an incomplete template takes up to 20 times its size in memory.
pub(super) fn limit_claim_templates(spec: &mut LeaderWorkerSetSpec) {
    /// About the most volumes that a node can attach.
    const MAX_TEMPLATES: usize = 128;
    if let Some(claims) = &mut spec.leader_worker_template.volume_claim_templates {
        let named = claims.iter().filter(|claim| !claim.name().is_empty());
        *claims = named.take(MAX_TEMPLATES).cloned().collect();
    }
}
