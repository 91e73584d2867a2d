//! The inputs to every decision about a group: its pods, the spec that applies to it, and the time.

use std::borrow::Cow;
use std::error::Error as _;
use std::sync::Arc;

use lws_api::failure::FailurePolicy;
use lws_api::leaderworkerset::{GroupIdentity, LeaderWorkerSetSpec, RestartPolicy, StartupPolicy};
use lws_api::names::{annotation, label};
use lws_gangs::GroupInput;
use lws_model::membership::worker_ordinal_of;
use lws_model::state::RestartCounts;
use lws_model::{GroupView, Kind, Lws, Pod};
use lws_plan::PlanError;
use lws_plan::events::{Action, Event};
use lws_plan::ownership::ExpectedController;
use lws_resources::group_size;
use lws_resources::stored_revisions::{RestoreError, placement_of, restore};

use super::snapshot::{GroupSnapshot, was_worker_of};

/// A group whose leader belongs to an existing LeaderWorkerSet.
pub(super) struct GroupContext<'a> {
    pub snapshot: &'a GroupSnapshot,
    pub leader: &'a Arc<Pod>,
    pub lws: &'a Arc<Lws>,
    /// The spec at the leader's revision, or the LeaderWorkerSet's current spec if that revision
    /// is not cached.
    pub spec: Cow<'a, LeaderWorkerSetSpec>,
}

impl<'a> GroupContext<'a> {
    /// Creates a context that uses the LeaderWorkerSet's current spec.
    pub(super) fn new(
        snapshot: &'a GroupSnapshot,
        lws: &'a Arc<Lws>,
        leader: &'a Arc<Pod>,
    ) -> Self {
        Self {
            snapshot,
            leader,
            lws,
            spec: Cow::Borrowed(&lws.spec),
        }
    }

    /// Switches to the spec of the leader's revision. Fails if that ControllerRevision is
    /// malformed.
    pub(super) fn at_revision(mut self) -> Result<Self, PlanError> {
        if let Some(revision) = &self.snapshot.revision {
            let mut spec = restore(self.lws, revision).map_err(|error| restore_error(&error))?;
            let annotations = Some(&self.leader.meta.annotations);
            spec.placement_policy = placement_of(self.lws, revision, annotations);
            self.spec = Cow::Owned(spec);
        }
        if self.lws.unsupported.blocks_recreation() {
            // Recreate no group for a pod failure, because this version of lws does not understand
            // the restart policy or a failure rule. A reclaim, a split gang and an exited Hash
            // leader depend on neither, and still recreate the group.
            self.spec.to_mut().leader_worker_template.restart_policy = Some(RestartPolicy::None);
        }
        Ok(self)
    }

    /// Returns whether the `restartPolicy` of the group's revision recreates the group after a pod
    /// fails.
    pub(super) fn recreates_on_failure(&self) -> bool {
        self.spec.leader_worker_template.recreates_groups()
    }

    /// Returns the current failure policy, or `None` if the group is never recreated after a
    /// failure.
    pub(super) fn failure_policy(&self) -> Option<&'a FailurePolicy> {
        if !self.recreates_on_failure() {
            return None;
        }
        self.lws.spec.failure_policy.as_ref()
    }

    /// Returns whether the group is recreated only after all its pods have started, as with
    /// `RecreateGroupAfterStart`.
    pub(super) fn waits_for_start(&self) -> bool {
        let annotations = &self.lws.meta.annotations;
        self.spec.leader_worker_template.restart_policy() == RestartPolicy::RecreateGroupAfterStart
            || annotations.get(annotation::RECREATE_AFTER_START).is_some()
    }

    /// Returns the number of pods, including the leader, at the group's revision.
    pub(super) fn size(&self) -> u32 {
        group_size(&self.spec)
    }

    /// Returns the group size in the annotation of `pod`, or else the size in the group's revision.
    pub(super) fn annotated_size(&self, pod: &Pod) -> u32 {
        pod.group_size().unwrap_or_else(|| self.size())
    }

    /// Returns whether `pod` is a worker of this leader: the leader owns it, usually through the
    /// worker StatefulSet, and both have the same revision.
    pub(super) fn has_worker(&self, pod: &Pod) -> bool {
        pod.meta.label(label::REVISION) == self.leader.meta.label(label::REVISION)
            && self.snapshot.is_worker_of(&self.leader.meta, pod)
    }

    /// Returns the leader and its workers.
    pub(super) fn members(&self) -> impl Iterator<Item = &'a Pod> {
        self.snapshot
            .pods_with_index
            .iter()
            .map(|pod| &**pod)
            .filter(|pod| pod.meta.uid == self.leader.meta.uid || self.has_worker(pod))
    }

    /// Returns the last state of this leader's recently deleted workers.
    pub(super) fn deleted_workers(&self) -> impl Iterator<Item = &'a Pod> {
        let tombstones = self.snapshot.tombstones.iter();
        tombstones
            .filter(|tombstone| was_worker_of(&self.leader.meta, tombstone))
            .map(|tombstone| &*tombstone.pod)
    }

    /// Returns whether the set has Hash identity, and the leader's phase is Failed or Succeeded.
    pub(super) fn has_exited_hash_leader(&self) -> bool {
        self.leader.is_terminal() && self.lws.spec.group_identity() == GroupIdentity::Hash
    }

    /// Returns whether all pods of the group exist.
    pub(super) fn is_complete(&self) -> bool {
        let size = self.annotated_size(self.leader);
        u32::try_from(self.members().count()).is_ok_and(|members| members >= size)
    }

    /// Returns whether the leader has no workers yet because of `startupPolicy: LeaderReady`.
    pub(super) fn starts_alone(&self) -> bool {
        self.spec.startup_policy() == StartupPolicy::LeaderReady
            && self.snapshot.worker_sts.is_none()
    }

    /// Returns whether all pods of the group exist and their containers are ready, apart from the
    /// containers that `failurePolicy` ignores.
    pub(super) fn are_containers_ready(&self) -> bool {
        let members: Vec<_> = self.members().collect();
        GroupView::of_leader(self.leader)
            .with_default_size(self.size())
            .are_containers_ready(&members, &self.snapshot.ignored_containers())
    }

    /// Returns the pods that have the names of workers 1 to `count`, whatever their owner.
    ///
    /// Owners are ignored so that a worker does not appear to be missing when it is orphaned, or
    /// when the StatefulSet watch lags behind the pod watch.
    pub(super) fn first_workers(&self, count: usize) -> Vec<&'a Pod> {
        let group = GroupView::new(self.leader, self.snapshot.worker_sts.as_deref());
        let is_among_first = |pod: &&Pod| {
            worker_ordinal_of(self.leader, pod).is_some_and(|ordinal| {
                usize::try_from(ordinal).is_ok_and(|ordinal| ordinal <= count)
            })
        };
        self.snapshot
            .pods_with_index
            .iter()
            .map(|pod| &**pod)
            .filter(is_among_first)
            .filter(|pod| !group.is_duplicate(pod))
            .collect()
    }

    /// Reads the restart counts of all groups of the LeaderWorkerSet. Fails if they are malformed.
    pub(super) fn restart_counts(&self) -> Result<RestartCounts, PlanError> {
        RestartCounts::read(&self.lws.meta).map_err(|cause| {
            PlanError::new(format!(
                "reading persisted group restart count for {}: {cause}",
                self.leader.key().name
            ))
        })
    }

    /// Returns the group index label: an ordinal, or a generated key with `groupIdentity: Hash`.
    pub(super) fn index(&self) -> &str {
        self.leader.meta.label(label::GROUP_INDEX)
    }

    /// Returns the leader pod as the expected controller (owner) of the group's Service and worker
    /// StatefulSet.
    pub(super) fn controller(&self) -> ExpectedController {
        ExpectedController::of(Kind::Pod, &self.leader.meta)
    }

    /// Describes the group to the gang scheduling provider.
    pub(super) fn gang_input(&self) -> GroupInput<'_> {
        GroupInput {
            lws: self.lws,
            gangs: &self.snapshot.gangs,
            leader: self.leader,
            spec: &self.spec,
        }
    }

    /// Builds a Normal event on the LeaderWorkerSet that refers to the leader.
    pub(super) fn event(&self, reason: &'static str, action: Action, note: String) -> Event {
        Event::normal(self.lws.as_ref(), reason, action, note).related(self.leader.as_ref())
    }

    /// Builds a Warning event on the LeaderWorkerSet that refers to the leader.
    pub(super) fn warning(&self, reason: &'static str, action: Action, note: String) -> Event {
        Event::warning(self.lws.as_ref(), reason, action, note).related(self.leader.as_ref())
    }

    /// Builds the warning that the group's Service or worker StatefulSet cannot be created.
    pub(super) fn failed_create(&self, note: impl Into<String>) -> Event {
        self.warning("FailedCreate", Action::Create, note.into())
    }
}

fn restore_error(error: &RestoreError) -> PlanError {
    match error.source() {
        Some(source) => PlanError::new(format!("{error}: {source}")),
        None => PlanError::new(error.to_string()),
    }
}
