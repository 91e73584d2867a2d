//! Filters out the updates that cannot change a plan.
//!
//! A healthy group of 8 pods causes about 30 pod and StatefulSet updates while it starts.

use lws_api::names::{BUDGET_FINALIZER, annotation, label};

use super::Cache;
use super::change::Move;
use super::pods::group_of;
use crate::model::membership::has_worker_name;
use crate::model::{Phase, Pod, StatefulSet};

impl Cache {
    /// Returns whether a worker was created, scheduled or became ready in a healthy group.
    ///
    /// In an unhealthy group every update matters, because recreating it can depend on whether the
    /// other workers have started.
    pub(super) fn is_mere_progress(&self, step: &Move<Pod>) -> bool {
        let Some(new) = &step.new else {
            return false;
        };
        let is_as_before = step.old.as_ref().is_none_or(|old| {
            let (old, new) = (&old.meta, &new.meta);
            old.labels == new.labels && old.annotations == new.annotations && old.owner == new.owner
        });
        is_as_before
            && !new.is_leader()
            && step.old.as_deref().is_none_or(is_well)
            && self.is_group_well(new)
            && !self.completes_group(step.old.as_deref(), new)
    }

    /// Returns whether `new` is the last worker to be created or to start. These are the moments
    /// at which the worker UIDs can be recorded.
    fn completes_group(&self, old: Option<&Pod>, new: &Pod) -> bool {
        let (Some(group), Some(size)) = (self.group(&group_of(new)), new.group_size()) else {
            return false;
        };
        match old {
            None => u32::try_from(group.workers(self).count() + 1).is_ok_and(|pods| pods >= size),
            Some(old) => {
                let leader = self.pod(&group_of(new));
                let mut pending = group
                    .workers(self)
                    .filter(|pod| pod.phase == Phase::Pending);
                old.phase == Phase::Pending
                    && !pending
                        .any(|pod| leader.is_none_or(|leader| has_worker_name(leader, None, pod)))
            }
        }
    }

    fn is_group_well(&self, worker: &Pod) -> bool {
        let key = group_of(worker);
        let (Some(leader), Some(group)) = (self.pod(&key), self.group(&key)) else {
            return false;
        };
        is_well(leader)
            && group.tombstones().next().is_none()
            && group.workers(self).all(|worker| is_well(worker))
    }
}

/// Returns whether the pod requires no action from the group controller.
fn is_well(pod: &Pod) -> bool {
    let has_label = |key| pod.meta.labels.get(key).is_some();
    let is_marked = |key| pod.meta.annotations.get(key).is_some();
    matches!(pod.phase, Phase::Pending | Phase::Running)
        && pod.restart.is_none()
        && !pod.meta.is_terminating()
        && !pod.is_gated()
        && !pod.meta.has_finalizer(BUDGET_FINALIZER)
        && !is_marked(annotation::RESTART_BUDGET_EXHAUSTED)
        && !pod.is_recreate_pending()
        && has_label(label::NAME)
        && has_label(label::WORKER_INDEX)
}

/// Returns whether a worker StatefulSet changed only in status fields that no controller reads.
pub(super) fn is_mere_count(step: &Move<StatefulSet>) -> bool {
    let (Some(old), Some(new)) = (&step.old, &step.new) else {
        return false;
    };
    let read = |set: &StatefulSet| {
        let meta = &set.meta;
        let is_ending = meta.is_terminating();
        (
            set.metadata_hash,
            meta.generation,
            is_ending,
            set.is_ready(),
            set.has_one_revision(),
        )
    };
    let is_of_group = new.meta.owner.as_ref().is_some_and(|of| of.kind == "Pod");
    is_of_group && read(old) == read(new)
}
