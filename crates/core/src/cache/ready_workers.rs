//! Counts the ready pods of worker StatefulSets.
//!
//! The StatefulSet controller has little concurrency and writes a status only after it has created
//! the pods of earlier queue items. While many groups start, that status lags behind the pods by
//! many seconds, so group readiness is derived from the pods.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::change::Delta;
use super::{Cache, Triggers};
use crate::model::identity::parse_ordinal;
use crate::model::{IgnoredContainers, Kind, Meta, ObjectKey, Pod, StatefulSet, Uid};

/// The UID and key of a StatefulSet. A UID alone could be copied into another namespace.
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
            let mut ready = self.count_ready_workers(&sts);
            if ready < sts.replicas {
                ready += self.count_excused_workers(&sts);
            }
            if ready != sts.status.available {
                let status = &mut Arc::make_mut(&mut sts).status;
                status.available = ready;
                status.replicas = status.replicas.max(ready);
            }
        }
        sts
    }

    /// Updates the index. Enqueues the group and its LeaderWorkerSet when the last worker becomes
    /// ready or the first one becomes unready.
    pub(super) fn index_ready_worker(&mut self, delta: &Delta<Pod>, triggers: &mut Triggers) {
        self.trigger_for_excused_worker(delta, triggers);
        let old = delta.old.as_deref().and_then(index_entry);
        let new = delta.new.as_deref().and_then(index_entry);
        if old == new {
            return;
        }
        // Only a complete set of ready workers makes a difference, so the count is checked before a
        // removal and after an addition. With 3 workers, 2 to 3 and 3 to 2 enqueue, and 1 to 2 does
        // not.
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

    /// Enqueues a LeaderWorkerSet with ignored containers for each change of a worker's readiness.
    /// The index does not depend on the policy, so it cannot tell which change completes a group.
    fn trigger_for_excused_worker(&self, delta: &Delta<Pod>, triggers: &mut Triggers) {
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

    /// Counts the workers that only ignored containers keep from being ready.
    fn count_excused_workers(&self, sts: &StatefulSet) -> i32 {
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

    /// Returns the ignored containers of the LeaderWorkerSet that an object is labeled with, unless
    /// there are none.
    fn ignored_containers(&self, meta: &Meta) -> Option<IgnoredContainers> {
        let lws = self.lws(&meta.lws_key()?)?;
        let ignored = IgnoredContainers::of(lws.spec.failure_policy.as_ref());
        if ignored.is_empty() {
            return None;
        }
        Some(ignored)
    }

    /// Counts the ready pods with the ordinals `1..=replicas`. Higher ones are left over from a
    /// scale-down, and must not stand in for a missing worker.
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

/// Returns the controller and ordinal of a ready worker that is named after that controller.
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
