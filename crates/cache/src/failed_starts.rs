//! Finds a set's log of node failures ([`FailureLog`]), and remembers the pods that a kubelet
//! rejected until the set's status stores them.
//!
//! A StatefulSet or ReplicaSet replaces a rejected pod at once, usually before any reconcile.
//! Counting the rejection here lets the pod webhook steer that replacement away from the node.

use std::collections::BTreeMap;
use std::time::Duration;

use lws_api::capacity::{MAX_NODE_FAILURES, NodeFailure};
use lws_model::state::failure_log::{FailureLog, failed_start_of, missed_deadline};
use lws_model::{Ds, KUEUE_TIMEOUT, Kind, Lws, Pod, Uid, state};

use super::change::{Delta, in_namespace};
use super::{Cache, TOMBSTONE_TTL, Triggers};

/// The failed starts that are not yet stored in the status of a LeaderWorkerSet or
/// DisaggregatedSet.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub(super) struct UnstoredFailures {
    by_pod: BTreeMap<String, NodeFailure>,
    /// When [`Cache::expire_unstored_failures`] first saw these failures. Their expiry counts from
    /// then.
    ttl_start: Option<Duration>,
}

impl Cache {
    /// Returns the node failures (`status.nodeFailures`) that apply to the pods of `lws`. If a
    /// DisaggregatedSet controls `lws`, they come from that DisaggregatedSet. Returns `None` if the
    /// set has no `avoidNodes` or is not cached.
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

    /// Returns the non-empty logs of node failures of all sets in a namespace.
    pub fn failure_logs_in(&self, namespace: &str) -> Vec<FailureLog> {
        // Skip a set whose spec cannot be decoded. Its `avoidNodes` policy is unknown, so its
        // `status.nodeFailures` must be left alone.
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

    /// Adds to `log` the failed starts that are not yet stored in the set's status.
    fn with_unstored_failures(&self, mut log: FailureLog) -> FailureLog {
        if let Some(unstored) = self.unstored_failures.get(&log.uid) {
            log.failures.extend(unstored.by_pod.clone());
        }
        log
    }

    /// Records a failed start if a kubelet has just [rejected](Pod::is_rejected) the pod, or if
    /// Kueue is about to delete its group for not becoming ready.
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

    /// Enqueues the capacity controller when a pod becomes ready and its set has
    /// `status.nodeFailures`, because a successful start can clear them. Relying on the set's
    /// status update would not do: with Hash identity, it can arrive before the cache shows the pod
    /// as ready.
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

    /// Handles a change of a LeaderWorkerSet: updates the node failures that the cache holds until
    /// the set's status stores them. Enqueues the capacity controller if the set has node failures.
    pub(super) fn track_lws_failures(&mut self, delta: &Delta<Lws>, triggers: &mut Triggers) {
        // Also enqueue if the failures are in the status of the parent DisaggregatedSet. How they
        // count depends on whether their revision has been available, which this LeaderWorkerSet's
        // status reports.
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

    /// Handles a change of a DisaggregatedSet: updates the node failures that the cache holds until
    /// the set's status stores them. Enqueues the capacity controller if the set has node failures.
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

    /// On a standby manager, forgets the node failures that have waited longer than
    /// [`TOMBSTONE_TTL`] to appear in a status. The watch may have skipped the status update that
    /// stored them, so they could otherwise stay forever.
    pub(super) fn expire_unstored_failures(&mut self, now: Duration) {
        self.unstored_failures.retain(|_, unstored| {
            let start = *unstored.ttl_start.get_or_insert(now);
            now.saturating_sub(start) <= TOMBSTONE_TTL
        });
    }

    /// Records the rejected pods that were cached before their LeaderWorkerSet, which happens when
    /// a manager starts.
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

    /// Builds the `status.nodeFailures` entry for a pod that failed to start, and the UID that is
    /// its key. For a Kueue timeout, that is the leader's UID, so that the group counts once
    /// although Kueue marks all its pods.
    // Test: `timeout_of_kueue_is_one_missed_deadline_of_the_whole_group`.
    fn failed_start(&self, lws: &Lws, pod: &Pod) -> Option<(String, NodeFailure)> {
        if pod.is_rejected {
            // Count a rejection only while the group is starting. After a reboot, even a healthy
            // kubelet rejects its old GPU pods until the device plugin has registered.
            // Test: `node_reboot_under_serving_groups_counts_no_failure`.
            if pod.meta.is_terminating() || !self.is_in_starting_group(pod) {
                return None;
            }
            return Some((
                pod.meta.uid.to_string(),
                failed_start_of(pod, lws, &pod.reason),
            ));
        }
        let group = self.group(self.leader_of(pod)?);
        let failure = missed_deadline(&Vec::from_iter(group.pods()), pod, lws, &pod.reason)?;
        Some((group.leader.meta.uid.to_string(), failure))
    }

    /// Returns whether the group of `pod` has never been ready. Returns false if the pod's own
    /// leader is gone, because only that leader recorded whether the group had been ready.
    fn is_in_starting_group(&self, pod: &Pod) -> bool {
        let Some(leader) = self.leader_of(pod) else {
            return false;
        };
        let workers = self.worker_sts_of(leader);
        let is_its_worker = workers.is_some_and(|sts| pod.meta.is_controlled_by(&sts.meta.uid));
        (pod.is_leader() || is_its_worker) && !state::was_ready(&leader.meta)
    }

    /// Removes from the cache the node failures that now appear in the status of the set with the
    /// UID `keeper`. Removes all of that set's failures if it no longer has `avoidNodes`.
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
