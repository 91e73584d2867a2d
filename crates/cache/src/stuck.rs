//! Defines when a terminating pod counts as *stuck*, so that the controllers stop waiting for its
//! removal.

use std::sync::Arc;

use jiff::Timestamp;
use lws_api::names::EXHAUSTED_FINALIZER;
use lws_model::{Lws, Pod};

use super::change::Delta;
use super::{Cache, Triggers};

impl Cache {
    /// Returns the time from which a terminating pod counts as stuck, which may be in the future.
    ///
    /// A pod is stuck [a minute after its grace period](Pod::overdue_at), whatever the reason. It
    /// is stuck at once if its node is lost, or if it has exited and is [held by another program's
    /// finalizer](Pod::is_held_by_finalizer). The pods of a group that exceeded its restart limit
    /// are kept on purpose, and are never stuck.
    pub fn stuck_at(&self, pod: &Pod) -> Option<Timestamp> {
        let own = self.stuck_by_itself_at(pod)?;
        if !pod.awaits_only_dependents() || self.lost_node_of(pod).is_some() {
            return Some(own);
        }
        // This leader only waits for its workers, whose grace period may be much longer. So it
        // counts as stuck only once all workers do.
        // Test: `exited_leader_is_stuck_only_with_all_of_its_workers`.
        let mut latest = None;
        for worker in self.cached_group(pod.key())?.workers(self) {
            latest = latest.max(Some(self.stuck_by_itself_at(worker)?));
        }
        latest
    }

    fn stuck_by_itself_at(&self, pod: &Pod) -> Option<Timestamp> {
        let overdue_at = pod.overdue_at()?;
        let is_exhausted = self.leader_of(pod).is_some_and(|it| it.is_exhausted());
        if is_exhausted || pod.meta.has_finalizer(EXHAUSTED_FINALIZER) {
            return None;
        }
        if pod.is_held_by_finalizer() {
            return pod.deleted_at();
        }
        match self.lost_node_of(pod) {
            Some(node) => Some(node.lost_since().or(pod.deleted_at())?.min(overdue_at)),
            None => Some(overdue_at),
        }
    }

    /// Returns the terminating pods of `lws`, ordered by name.
    pub fn terminating_pods(&self, lws: &Lws) -> Vec<Arc<Pod>> {
        let pods = self.pods.terminating.lookup(lws.key(), &self.pods.objects);
        pods.filter(|pod| self.is_member(lws, pod))
            .cloned()
            .collect()
    }
}

impl Triggers {
    /// Enqueues the LeaderWorkerSet of a pod whose termination starts, advances or ends.
    pub(super) fn add_for_terminating_pod(&mut self, delta: &Delta<Pod>) {
        let [old, new] = [&delta.old, &delta.new].map(|pod| {
            let pod = pod.as_deref()?;
            let deadline = pod.meta.deletion_timestamp?;
            Some((
                deadline,
                pod.is_held_by_finalizer(),
                pod.awaits_only_dependents(),
            ))
        });
        if old != new {
            let sets = delta.versions().filter_map(|pod| pod.meta.lws_key());
            self.lws.extend(sets);
        }
    }
}
