//! Finds the [`FailureLog`] of a set, and remembers rejected pods until that log stores them.
//!
//! A StatefulSet or ReplicaSet replaces a pod as soon as the kubelet has rejected it, usually
//! before any reconcile. Counting the rejection here lets admission steer that very replacement.

use std::collections::BTreeMap;
use std::time::Duration;

use lws_api::capacity::{MAX_NODE_FAILURES, NodeFailure};

use super::change::{Delta, in_namespace};
use super::{Cache, TOMBSTONE_TTL, Triggers};
use crate::model::state::failure_log::{FailureLog, failed_start_of, missed_deadline};
use crate::model::{Ds, KUEUE_TIMEOUT, Kind, Lws, Pod, Uid, state};

/// The rejections that the status of one keeper lacks.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub(super) struct UnstoredFailures {
    by_pod: BTreeMap<String, NodeFailure>,
    /// The time at which [`Cache::expire_unstored_failures`] first found these.
    ttl_start: Option<Duration>,
}

impl Cache {
    /// Returns the log that applies to the pods of `lws`, unless its keeper has no `avoidNodes` or
    /// is not cached.
    pub fn failure_log_for(&self, lws: &Lws) -> Option<FailureLog> {
        let log = match lws.meta.controller_of_kind(Kind::DisaggregatedSet) {
            Some(_) => FailureLog::of_ds(self.controlling_ds(lws)?),
            None => FailureLog::of_lws(lws),
        };
        if log.policies.is_empty() {
            return None;
        }
        Some(self.with_unstored_failures(log))
    }

    /// Returns the logs of a namespace that are not empty.
    pub(crate) fn failure_logs_in(&self, namespace: &str) -> Vec<FailureLog> {
        // The policy of an undecodable set is unknown, so its log is left as it is.
        let of_lws = self
            .leader_worker_sets_in(namespace)
            .filter(|lws| !lws.unsupported.is_undecodable())
            .map(|lws| FailureLog::of_lws(lws));
        let of_ds = in_namespace(&self.disaggregated_sets, namespace)
            .filter(|ds| !ds.unsupported.is_undecodable())
            .map(|ds| FailureLog::of_ds(ds));
        of_lws
            .chain(of_ds)
            .map(|log| self.with_unstored_failures(log))
            .filter(|log| !log.is_empty())
            .collect()
    }

    /// Adds the rejections that are not stored yet.
    fn with_unstored_failures(&self, mut log: FailureLog) -> FailureLog {
        if let Some(unstored) = self.unstored_failures.get(&log.uid) {
            log.failures.extend(unstored.by_pod.clone());
        }
        log
    }

    /// Counts a pod that has just been [rejected](Pod::is_rejected), or whose group Kueue is about
    /// to delete because it has not become ready.
    pub(super) fn track_failed_start(&mut self, delta: &Delta<Pod>, triggers: &mut Triggers) {
        let has_failed = |pod: &Pod| pod.is_rejected || &*pod.reason == KUEUE_TIMEOUT;
        if let Some(pod) = &delta.new
            && has_failed(pod)
            && delta.old.as_ref().is_none_or(|old| !has_failed(old))
            && let Some(lws) = pod.meta.lws_key().and_then(|key| self.lws(&key).cloned())
        {
            self.count_failed_start(&lws, pod, triggers);
        }
    }

    /// Enqueues the log of a pod that has become ready, because its group may now clear its nodes.
    /// The status of a Hash set can show that before the pods in the cache do.
    // Test: `pod_that_becomes_ready_enqueues_a_log_with_failures`.
    pub(super) fn trigger_for_good_start(&self, delta: &Delta<Pod>, triggers: &mut Triggers) {
        if let Some(pod) = &delta.new
            && pod.ready
            && delta.old.as_ref().is_none_or(|old| !old.ready)
            && let Some(lws) = pod.meta.lws_key().and_then(|key| self.lws(&key))
            && self.failure_log_for(lws).is_some_and(|log| !log.is_empty())
        {
            triggers.add_capacity(lws.key());
        }
    }

    /// Applies the change of a LeaderWorkerSet to the unstored failures.
    pub(super) fn track_lws_failures(&mut self, delta: &Delta<Lws>, triggers: &mut Triggers) {
        // The status of a child tells which of the revisions in its parent's log have worked.
        if let Some(new) = &delta.new
            && (!FailureLog::of_lws(new).is_empty()
                || self.failure_log_for(new).is_some_and(|log| !log.is_empty()))
        {
            triggers.add_capacity(new.key());
        }
        match (&delta.old, &delta.new) {
            (None, Some(new)) => self.count_existing_rejections(new, triggers),
            (Some(_), Some(new)) => self.forget_stored(&new.meta.uid, || FailureLog::of_lws(new)),
            (Some(old), None) => drop(self.unstored_failures.remove(&old.meta.uid)),
            (None, None) => {}
        }
    }

    /// Applies the change of a DisaggregatedSet to the unstored failures.
    pub(super) fn track_ds_failures(&mut self, delta: &Delta<Ds>, triggers: &mut Triggers) {
        if let Some(new) = &delta.new
            && !FailureLog::of_ds(new).is_empty()
        {
            triggers.add_capacity(new.key());
        }
        match (&delta.old, &delta.new) {
            (None, Some(new)) => {
                let children: Vec<_> = self.children_of(new.key()).cloned().collect();
                for child in children {
                    self.count_existing_rejections(&child, triggers);
                }
            }
            (Some(_), Some(new)) => self.forget_stored(&new.meta.uid, || FailureLog::of_ds(new)),
            (Some(old), None) => drop(self.unstored_failures.remove(&old.meta.uid)),
            (None, None) => {}
        }
    }

    /// Removes the failures that a standby has kept for longer than a failover takes. Its watch may
    /// have skipped the status that stored them.
    pub(super) fn expire_unstored_failures(&mut self, now: Duration) {
        self.unstored_failures.retain(|_, unstored| {
            let start = *unstored.ttl_start.get_or_insert(now);
            now.saturating_sub(start) <= TOMBSTONE_TTL
        });
    }

    /// Counts the rejected pods that were cached before their set, as when a manager starts.
    fn count_existing_rejections(&mut self, lws: &Lws, triggers: &mut Triggers) {
        if lws.spec.avoid_nodes().is_none() {
            return;
        }
        let rejected: Vec<_> = self
            .pods_of(lws.key())
            .filter(|pod| pod.is_rejected)
            .cloned()
            .collect();
        for pod in rejected {
            self.count_failed_start(lws, &pod, triggers);
        }
    }

    fn count_failed_start(&mut self, lws: &Lws, pod: &Pod, triggers: &mut Triggers) {
        if lws.spec.avoid_nodes().is_none() || !pod.is_bound() || !self.is_member(lws, pod) {
            return;
        }
        let (Some(log), Some((uid, failure))) =
            (self.failure_log_for(lws), self.failed_start(lws, pod))
        else {
            return;
        };
        if log.failures.contains_key(&uid) {
            return;
        }
        let unstored = self.unstored_failures.entry(log.uid).or_default();
        if unstored.by_pod.len() < MAX_NODE_FAILURES {
            unstored.by_pod.insert(uid, failure);
        }
        triggers.add_capacity(lws.key());
    }

    /// Returns the failure and its key. Kueue marks every pod of a group, which is only one
    /// failure.
    // Test: `timeout_of_kueue_is_one_missed_deadline_of_the_whole_group`.
    fn failed_start(&self, lws: &Lws, pod: &Pod) -> Option<(String, NodeFailure)> {
        if pod.is_rejected {
            // After a reboot, a healthy kubelet rejects its old GPU pods until the device plugin
            // has registered. Test: `reboot_under_serving_groups_makes_no_suspect`.
            if pod.meta.is_terminating() || !self.is_in_starting_group(pod) {
                return None;
            }
            return Some((
                pod.meta.uid.to_string(),
                failed_start_of(pod, lws, &pod.reason),
            ));
        }
        let group = self.members(self.leader_of(pod)?);
        let failure = missed_deadline(&Vec::from_iter(group.pods()), pod, lws, &pod.reason)?;
        Some((group.leader.meta.uid.to_string(), failure))
    }

    /// Returns whether the group of `pod` has never been ready. Only its own leader can tell, and
    /// not a replacement with the same name.
    fn is_in_starting_group(&self, pod: &Pod) -> bool {
        let Some(leader) = self.leader_of(pod) else {
            return false;
        };
        let workers = self.worker_sts_of(leader);
        let is_its_worker = workers.is_some_and(|sts| pod.meta.is_controlled_by(&sts.meta.uid));
        (pod.is_leader() || is_its_worker) && !state::was_ready(&leader.meta)
    }

    /// Forgets the failures that `keeper` has stored, or all of them if it has no policy any more.
    fn forget_stored(&mut self, keeper: &Uid, read: impl FnOnce() -> FailureLog) {
        let Some(unstored) = self.unstored_failures.get_mut(keeper) else {
            return;
        };
        let log = read();
        unstored
            .by_pod
            .retain(|uid, _| !log.failures.contains_key(uid));
        if unstored.by_pod.is_empty() || log.policies.is_empty() {
            self.unstored_failures.remove(keeper);
        }
    }
}
