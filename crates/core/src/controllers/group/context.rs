//! The group that a reconcile is about, with its LeaderWorkerSet and the spec that applies to it.

use std::borrow::Cow;
use std::error::Error as _;
use std::sync::Arc;

use lws_api::failure::FailurePolicy;
use lws_api::leaderworkerset::{LeaderWorkerSetSpec, RestartPolicy};
use lws_api::names::{annotation, label};

use super::snapshot::GroupSnapshot;
use crate::controllers::leaderworkerset::revision::{RestoreError, placement_of, restore};
use crate::model::{Lws, Pod};
use crate::plan::PlanError;
use crate::plan::events::{Action, Event};
use crate::plan::ownership::ExpectedController;
use crate::resources::group_size;

/// A group whose leader belongs to an existing LeaderWorkerSet.
pub(super) struct GroupContext<'a> {
    pub snapshot: &'a GroupSnapshot,
    pub leader: &'a Arc<Pod>,
    pub lws: &'a Arc<Lws>,
    /// The spec at the leader's revision, or the LeaderWorkerSet's current (*live*) spec if that
    /// revision is not cached.
    pub spec: Cow<'a, LeaderWorkerSetSpec>,
}

impl<'a> GroupContext<'a> {
    /// Creates a group with the live spec.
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

    /// Returns the group with the spec at its leader's revision. Fails if that is malformed.
    pub(super) fn at_revision(mut self) -> Result<Self, PlanError> {
        if let Some(revision) = &self.snapshot.revision {
            let mut spec = restore(self.lws, revision).map_err(|error| restore_error(&error))?;
            let annotations = Some(&self.leader.meta.annotations);
            spec.placement_policy = placement_of(self.lws, revision, annotations);
            self.spec = Cow::Owned(spec);
        }
        if self.lws.unsupported.blocks_recreation() {
            // The spec has failure handling settings that this version does not support.
            self.spec.to_mut().leader_worker_template.restart_policy = Some(RestartPolicy::None);
        }
        Ok(self)
    }

    /// Returns whether the restart policy of the group's revision recreates it after a failure.
    pub(super) fn recreates_on_failure(&self) -> bool {
        self.spec.leader_worker_template.recreates_groups()
    }

    /// Returns the live failure policy, or `None` if the group is never recreated after a failure.
    pub(super) fn policy(&self) -> Option<&'a FailurePolicy> {
        if !self.recreates_on_failure() {
            return None;
        }
        self.lws.spec.failure_policy.as_ref()
    }

    /// Returns whether failures only count once every pod of the group has started.
    pub(super) fn waits_for_start(&self) -> bool {
        let annotations = &self.lws.meta.annotations;
        self.spec.leader_worker_template.restart_policy() == RestartPolicy::RecreateGroupAfterStart
            || annotations.get(annotation::RECREATE_AFTER_START).is_some()
    }

    /// Returns the number of pods, including the leader, at the group's revision.
    pub(super) fn size(&self) -> u32 {
        group_size(&self.spec)
    }

    /// Returns the group size that `pod` was created with, or else that of the group's revision.
    pub(super) fn annotated_size(&self, pod: &Pod) -> u32 {
        pod.group_size().unwrap_or_else(|| self.size())
    }

    /// Returns whether `pod` is a worker of this leader, by owner UID and revision.
    pub(super) fn has_worker(&self, pod: &Pod) -> bool {
        pod.meta.label(label::REVISION) == self.leader.meta.label(label::REVISION)
            && self.snapshot.is_worker_of(&self.leader.meta, pod)
    }

    /// Returns the leader and its workers.
    pub(super) fn members(&self) -> impl Iterator<Item = &'a Pod> {
        let pods = self.snapshot.pods_with_index.iter().map(|pod| &**pod);
        pods.filter(|pod| pod.meta.uid == self.leader.meta.uid || self.has_worker(pod))
    }

    /// Returns the group index label: an ordinal, or a generated key with `groupIdentity: Hash`.
    pub(super) fn index(&self) -> &str {
        self.leader.meta.label(label::GROUP_INDEX)
    }

    /// Returns the controller that the group's Service and worker StatefulSet must have.
    pub(super) fn controller(&self) -> ExpectedController {
        ExpectedController {
            kind: "Pod",
            name: self.leader.key().name.to_string(),
            uid: self.leader.meta.uid.clone(),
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
