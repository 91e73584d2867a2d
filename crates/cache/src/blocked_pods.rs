//! Finds the pods that are [blocked](Pod::is_blocked) from starting, for example by a missing
//! image. The LeaderWorkerSet's status reports them.

use std::sync::Arc;

use lws_model::numbers::count;
use lws_model::{Cause, Lws, Pod};

use super::change::Delta;
use super::{Cache, Triggers};

impl Cache {
    /// Returns the pods of `lws` that cannot start or become ready, ordered by name.
    pub fn blocked_pods(&self, lws: &Lws) -> Vec<Arc<Pod>> {
        // Do not report a leader as blocked if the containers of its whole group are ready. It only
        // waits for lws to set the condition of its readiness gate.
        let is_about_to_be_ready = |pod: &Arc<Pod>| {
            pod.awaits_workers()
                && Some(count(
                    self.group(pod).pods().filter(|it| it.containers_ready),
                )) >= pod.group_size()
        };
        let pods = self.pods.blocked.lookup(lws.key(), &self.pods.objects);
        pods.filter(|pod| self.is_member(lws, pod) && !is_about_to_be_ready(pod))
            .cloned()
            .collect()
    }

    /// Enqueues the pod's LeaderWorkerSet if the pod became blocked or unblocked, or is blocked for
    /// a new reason.
    pub(super) fn trigger_for_blocked_pod(&self, delta: &Delta<Pod>, triggers: &mut Triggers) {
        let [old, new] = [&delta.old, &delta.new].map(|pod| {
            let blocked = pod.as_deref().filter(|pod| pod.is_blocked());
            blocked.and_then(Cause::of)
        });
        if old == new {
            return;
        }
        for set in delta.versions().filter_map(|pod| pod.meta.lws_key()) {
            if let Some(lws) = self.lws(&set) {
                self.trigger_failing_peers(lws, triggers);
            }
            triggers.lws.insert(set);
        }
    }

    /// If `lws` is failing, enqueues the failing sets of its DisaggregatedSet, which may then get
    /// another try.
    pub(super) fn trigger_failing_peers(&self, lws: &Lws, triggers: &mut Triggers) {
        let is_failing = |set: &&Lws| set.role_failing_since().is_some();
        if is_failing(&lws) {
            let failing = self.peers_of(lws).filter(is_failing);
            triggers.lws.extend(failing.map(|it| it.key().clone()));
        }
    }
}

/// Keeps the kubelet's first message about a container that cannot start, as long as the cause
/// stays the same. The wording changes with each attempt, and each change would cause a status
/// write and an event.
pub(super) fn keep_first_wording(delta: &mut Delta<Pod>) {
    if let (Some(old), Some(new)) = (&delta.old, &mut delta.new)
        && old.blocked_container != new.blocked_container
        && matches!(Cause::of(old), Some(Cause::Container(..)))
        && Cause::of(old) == Cause::of(new)
    {
        Arc::make_mut(new)
            .blocked_container
            .clone_from(&old.blocked_container);
    }
}
