//! Filters out the watch events that need no reconcile, like controller-runtime's predicates.
//!
//! A group of 8 pods causes about 30 pod and StatefulSet updates during a normal start.

use lws_api::failure::FailureAction;
use lws_api::names::{EXHAUSTED_FINALIZER, label};
use lws_model::{GroupView, Kind, Phase, Pod, StatefulSet, state};

use super::Cache;
use super::change::Delta;
use super::pods::group_of;

impl Cache {
    /// Returns whether a pod update needs no reconcile of its group: a worker was created,
    /// scheduled or became ready, and nothing in the group has failed.
    ///
    /// After a failure, every update matters, because the group's recreation can depend on whether
    /// the other workers have started.
    pub(super) fn is_routine_update(&self, delta: &Delta<Pod>) -> bool {
        let Some(new) = &delta.new else {
            return false;
        };
        let has_same_metadata = delta.old.as_ref().is_none_or(|old| {
            let (old, new) = (&old.meta, &new.meta);
            old.labels == new.labels
                && old.annotations == new.annotations
                && old.controller_ref == new.controller_ref
        });
        if new.is_leader() || !has_same_metadata {
            return false;
        }
        let old = delta.old.as_deref();
        // Reconcile if the update affects a readiness gate or a `failurePolicy` deadline, because
        // the group controller maintains both.
        if old.map_or((false, None), gate_inputs) != gate_inputs(new)
            || self.affects_failure_policy(old, new)
        {
            return false;
        }
        // Reconcile if any pod of the group has failed, because the group's recreation may be
        // waiting for this update.
        if !old.is_none_or(needs_no_action) || !self.is_group_routine(new) {
            return false;
        }
        !self.completes_group(old, new)
    }

    /// Returns whether `new` is the group's last worker to be created or to start. The group
    /// controller then stores the workers' UIDs on the leader, to detect replaced workers later.
    fn completes_group(&self, old: Option<&Pod>, new: &Pod) -> bool {
        let (Some(group), Some(size)) = (self.cached_group(&group_of(new)), new.group_size())
        else {
            return false;
        };
        match old {
            None => u32::try_from(group.workers(self).count() + 1).is_ok_and(|pods| pods >= size),
            Some(old) => {
                if old.phase != Phase::Pending {
                    return false;
                }
                let view = self
                    .pod(&group_of(new))
                    .map(|leader| GroupView::of_leader(leader));
                !group
                    .workers(self)
                    .filter(|pod| pod.phase == Phase::Pending)
                    .any(|pod| view.is_none_or(|view| view.has_worker_name(pod)))
            }
        }
    }

    /// Returns whether the update can start or stop a deadline of the failure policy, or change the
    /// readiness of a group with [ignored containers](lws_model::IgnoredContainers).
    fn affects_failure_policy(&self, old: Option<&Pod>, new: &Pod) -> bool {
        let lws = new.meta.lws_key().and_then(|key| self.lws(&key));
        let Some(policy) = lws.and_then(|lws| lws.spec.failure_policy.as_ref()) else {
            return false;
        };
        let may_ignore = policy
            .rules
            .iter()
            .any(|rule| rule.action == Some(FailureAction::Ignore));
        (policy.has_deadline() || may_ignore)
            && old.is_none_or(|old| {
                old.node != new.node
                    || old.conditions != new.conditions
                    || old.partial_readiness != new.partial_readiness
            })
    }

    /// Returns whether the worker's group needs nothing: no pod requires an action, and no deletion
    /// of a worker is unhandled.
    fn is_group_routine(&self, worker: &Pod) -> bool {
        let key = group_of(worker);
        let (Some(leader), Some(group)) = (self.pod(&key), self.cached_group(&key)) else {
            return false;
        };
        needs_no_action(leader)
            && group.tombstones().next().is_none()
            && group.workers(self).all(|worker| needs_no_action(worker))
    }
}

/// Returns the pod state that the `group-ready` readiness gate depends on:
///
/// 1. Whether the pod has that gate and its containers are ready.
/// 2. The current status of the `group-ready` condition.
fn gate_inputs(pod: &Pod) -> (bool, Option<bool>) {
    let is_up = pod.phase == Phase::Running && pod.containers_ready;
    (pod.has_group_gate && is_up, pod.group_ready)
}

/// Returns whether the pod requires no action from the group controller.
fn needs_no_action(pod: &Pod) -> bool {
    let has_label = |key| pod.meta.labels.get(key).is_some();
    matches!(pod.phase, Phase::Pending | Phase::Running)
        && pod.restarts.is_empty()
        && !pod.meta.is_terminating()
        && !pod.is_gated()
        && !pod.meta.has_finalizer(EXHAUSTED_FINALIZER)
        && state::raw_exhausted(&pod.meta).is_none()
        && !pod.is_recreate_pending()
        && has_label(label::NAME)
        && has_label(label::WORKER_INDEX)
}

/// Returns whether a worker StatefulSet changed only in status fields that no controller reads.
pub(super) fn is_routine_status_update(delta: &Delta<StatefulSet>) -> bool {
    let (Some(old), Some(new)) = (&delta.old, &delta.new) else {
        return false;
    };
    let read = |sts: &StatefulSet| {
        let meta = &sts.meta;
        let is_terminating = meta.is_terminating();
        (
            sts.metadata_hash,
            meta.generation,
            is_terminating,
            meta.stalls_collection(),
            sts.is_ready(),
            sts.has_one_revision(),
        )
    };
    let is_worker_sts = new.meta.controller_of_kind(Kind::Pod).is_some();
    is_worker_sts && read(old) == read(new)
}
