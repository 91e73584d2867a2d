//! Counts the ready pods of worker StatefulSets, so that group readiness does not depend on the
//! StatefulSet's status.
//!
//! While many groups start, that status lags behind the pods by many seconds, because the
//! StatefulSet controller is busy creating the pods of other StatefulSets.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use lws_model::identity::parse_ordinal;
use lws_model::{IgnoredContainers, Kind, Meta, ObjectKey, Pod, StatefulSet, Uid};

use super::change::Delta;
use super::{Cache, Triggers};

/// The UID, namespace and name of a StatefulSet. The UID alone is not enough, because a pod in
/// another namespace could copy it into an owner reference.
type StatefulSetId = (Uid, ObjectKey);

/// The ordinals of the ready worker pods, by their controller.
pub(super) type ReadyWorkers = BTreeMap<StatefulSetId, BTreeSet<u32>>;

impl Cache {
    /// Returns a worker StatefulSet with `status.available` counted from the cached pods. That
    /// includes workers in which only [ignored containers](IgnoredContainers) are down. Any other
    /// StatefulSet is returned unchanged.
    pub fn with_ready_workers(&self, sts: &Arc<StatefulSet>) -> Arc<StatefulSet> {
        let mut sts = sts.clone();
        if leader_key(&sts).is_some() {
            let ready = self.ready_workers_of(&sts);
            if ready != sts.status.available {
                let status = &mut Arc::make_mut(&mut sts).status;
                status.available = ready;
                status.replicas = status.replicas.max(ready);
            }
        }
        sts
    }

    /// Returns whether the group of `leader` is ready, by the cached pods.
    pub fn is_group_ready(&self, leader: &Pod) -> bool {
        let view = self.group_view(leader);
        view.is_ready_with(|sts| self.ready_workers_of(sts))
    }

    fn ready_workers_of(&self, sts: &StatefulSet) -> i32 {
        let ready = self.count_ready_workers(sts);
        if ready < sts.replicas {
            return ready + self.count_ready_except_ignored(sts);
        }
        ready
    }

    /// Updates the index of ready workers. Enqueues the group and its LeaderWorkerSet when the last
    /// worker becomes ready or the first one becomes unready.
    pub(super) fn index_ready_worker(&mut self, delta: &Delta<Pod>, triggers: &mut Triggers) {
        self.trigger_for_ignored_containers(delta, triggers);
        let old = delta.old.as_deref().and_then(index_entry);
        let new = delta.new.as_deref().and_then(index_entry);
        if old == new {
            return;
        }
        // Enqueue only if the group enters or leaves the state in which all workers are ready. For
        // example, with 3 workers, a change from 2 to 3 ready pods or back enqueues the group, but
        // 1 to 2 does not.
        if let Some((id, ordinal)) = old {
            self.trigger_if_all_ready(&id, triggers);
            if let Some(ordinals) = self.ready_workers.get_mut(&id) {
                ordinals.remove(&ordinal);
                if ordinals.is_empty() {
                    self.ready_workers.remove(&id);
                }
            }
        }
        if let Some((id, ordinal)) = new {
            self.ready_workers
                .entry(id.clone())
                .or_default()
                .insert(ordinal);
            self.trigger_if_all_ready(&id, triggers);
        }
    }

    fn trigger_if_all_ready(&self, (_, key): &StatefulSetId, triggers: &mut Triggers) {
        if let Some(sts) = self.stateful_set(key)
            && self.count_ready_workers(sts) == sts.replicas
        {
            triggers.lws.extend(sts.meta.lws_key());
            triggers.groups.extend(leader_key(sts));
        }
    }

    /// If `failurePolicy` ignores some containers, enqueues the LeaderWorkerSet whenever a worker's
    /// readiness changes. The index of ready workers does not know about ignored containers, so it
    /// cannot tell when the whole group becomes ready.
    fn trigger_for_ignored_containers(&self, delta: &Delta<Pod>, triggers: &mut Triggers) {
        if let (Some(old), Some(new)) = (&delta.old, &delta.new)
            && old.is_running_and_ready() == new.is_running_and_ready()
            && old.is_terminal() == new.is_terminal()
            && old.partial_readiness == new.partial_readiness
        {
            return;
        }
        for pod in delta.versions() {
            if !pod.is_leader() && self.ignored_containers(&pod.meta).is_some() {
                triggers.lws.extend(pod.meta.lws_key());
            }
        }
    }

    /// Counts the workers that are unready only because of containers that `failurePolicy` ignores.
    fn count_ready_except_ignored(&self, sts: &StatefulSet) -> i32 {
        let Some(ignored) = self.ignored_containers(&sts.meta) else {
            return 0;
        };
        let ordinals = 1..=u32::try_from(sts.replicas).unwrap_or(0);
        let excused = self.pods_named_after(sts.key()).filter(|(ordinal, pod)| {
            ordinals.contains(ordinal)
                && pod.meta.is_controlled_by(&sts.meta.uid)
                && !pod.is_running_and_ready()
                && ignored.is_ready(pod)
        });
        i32::try_from(excused.count()).unwrap_or_default()
    }

    /// Returns the containers that `failurePolicy` ignores in the object's LeaderWorkerSet, or
    /// `None` if there are none.
    fn ignored_containers(&self, meta: &Meta) -> Option<IgnoredContainers> {
        let lws = self.lws(&meta.lws_key()?)?;
        let ignored = IgnoredContainers::of_set(lws);
        if ignored.is_empty() {
            return None;
        }
        Some(ignored)
    }

    /// Counts the ready pods with the ordinals `1..=replicas`. Pods with higher ordinals are left
    /// over from a scale-down, and must not make up for a missing worker.
    fn count_ready_workers(&self, sts: &StatefulSet) -> i32 {
        let id = (sts.meta.uid.clone(), sts.key().clone());
        let first_surplus = u32::try_from(sts.replicas).unwrap_or(0) + 1;
        let count = self.ready_workers.get(&id).map_or(0, |ordinals| {
            ordinals.len() - ordinals.range(first_surplus..).count()
        });
        i32::try_from(count).unwrap_or(i32::MAX)
    }
}

fn leader_key(sts: &StatefulSet) -> Option<ObjectKey> {
    let owner = sts.meta.controller_of_kind(Kind::Pod)?;
    Some(sts.key().sibling(&owner.name))
}

/// Returns the StatefulSet and ordinal under which a ready worker is indexed. Returns `None` if the
/// pod is not ready, or is not named `<StatefulSet>-<ordinal>`.
fn index_entry(pod: &Pod) -> Option<(StatefulSetId, u32)> {
    if pod.is_leader() || !pod.is_running_and_ready() {
        return None;
    }
    let owner = pod.meta.controller_ref.as_ref()?;
    let (_, ordinal) = parse_ordinal(&pod.key().name)?;
    let is_member = ordinal > 0 && *pod.key().name == format!("{}-{ordinal}", owner.name);
    if !is_member {
        return None;
    }
    let id = (owner.uid.clone(), pod.key().sibling(&owner.name));
    Some((id, ordinal))
}
