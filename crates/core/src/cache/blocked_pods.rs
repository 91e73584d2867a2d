//! Finds the pods with a [blocked container](crate::model::BlockedContainer), which the status of
//! their LeaderWorkerSet reports.

use std::sync::Arc;

use super::change::Delta;
use super::{Cache, Triggers};
use crate::model::{Lws, Pod};

impl Cache {
    /// Returns the first pod of `lws`, by name, that [is blocked](Pod::is_blocked).
    pub(crate) fn first_blocked_pod(&self, lws: &Lws) -> Option<&Arc<Pod>> {
        let mut pods = self.pods.blocked.lookup(lws.key(), &self.pods.objects);
        pods.find(|pod| self.is_member(lws, pod))
    }
}

impl Triggers {
    /// Triggers the LeaderWorkerSet of a pod that is or was blocked, if its cause has changed.
    pub(super) fn add_for_blocked_pod(&mut self, delta: &Delta<Pod>) {
        let [old, new] = [&delta.old, &delta.new].map(|pod| {
            let blocked = pod.as_ref().filter(|pod| pod.is_blocked());
            blocked.map(|pod| &pod.blocked_container)
        });
        if old != new {
            let sets = delta.versions().filter_map(|pod| pod.meta.lws_key());
            self.lws.extend(sets);
        }
    }
}
