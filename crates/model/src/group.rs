//! The definitions of a group's states, such as ready, available and updated.

pub mod availability;
mod health;
pub mod identity;
pub(super) mod ignored_containers;
pub mod membership;
mod observed;
mod placement;
pub mod recovery;

use std::sync::Arc;

use jiff::Timestamp;
use lws_api::leaderworkerset::StartupPolicy;
use lws_api::names::label;

pub use self::health::Health;
pub use self::observed::Group;
pub use self::placement::Placement;
use super::identity::parse_ordinal;
use super::membership::worker_ordinal_of;
use super::numbers::{count, unsigned};
use super::state::UnreadyRecord;
use super::{IgnoredContainers, Pod, StatefulSet};

/// A group of pods, represented by its leader pod and the worker StatefulSet that the leader
/// controls.
///
/// A view borrows both objects and allocates nothing. Its predicates take constant time, except for
/// those that take pods as an argument.
///
/// There are three ways in which a group can be ready. All of them disregard the [ignored
/// containers](IgnoredContainers) of a worker.
///
/// | What is ready | Predicate | Used for |
/// |---|---|---|
/// | The pods | [`Self::is_ready`], or [`Health::of_pods`] without a StatefulSet | Rollouts, status, evictions and metrics |
/// | The containers, whatever the readiness gates say | [`Self::are_containers_ready`] | The deadlines of a failure policy |
/// | The leader, as its Deployment sees it | [`Self::is_ready_in_deployment`] | Hash rollouts and status |
#[derive(Clone, Copy, Debug)]
pub struct GroupView<'a> {
    leader: &'a Pod,
    worker_sts: Option<&'a StatefulSet>,
    /// The number of pods, including the leader, or `None` if it is unknown.
    size: Option<u32>,
}

impl<'a> GroupView<'a> {
    /// Creates the view of a leader's group.
    ///
    /// `worker_sts` is ignored unless this leader controls it, because it may belong to an earlier
    /// leader of the same name. The group size comes from the leader's annotation, which can differ
    /// from the spec during a rollout.
    pub fn new(leader: &'a Pod, worker_sts: Option<&'a StatefulSet>) -> Self {
        Self {
            leader,
            worker_sts: worker_sts.filter(|sts| sts.meta.is_controlled_by(&leader.meta.uid)),
            size: leader.group_size(),
        }
    }

    /// Creates a view of the group from its leader alone. Use it only with methods that do not read
    /// the worker StatefulSet.
    pub fn of_leader(leader: &'a Pod) -> Self {
        Self::new(leader, None)
    }

    /// Assumes `size` pods if the leader has no valid `size` annotation.
    #[must_use]
    pub fn with_default_size(self, size: u32) -> Self {
        Self {
            size: self.size.or(Some(size)),
            ..self
        }
    }

    /// Returns the worker StatefulSet, or `None` if the leader controls none.
    pub fn worker_sts(self) -> Option<&'a StatefulSet> {
        self.worker_sts
    }
}

impl<'a> GroupView<'a> {
    /// Returns whether the group is *ready*: the leader and all workers are running and ready, and
    /// the worker StatefulSet is neither scaled down nor in a rolling update. A terminating group
    /// can still be ready.
    ///
    /// This reads the StatefulSet's status instead of the worker pods. That status lags behind the
    /// pods, so take the StatefulSet from
    /// `Cache::with_ready_workers`.
    pub fn is_ready(self) -> bool {
        self.is_ready_with(|sts| sts.status.available)
    }

    /// Like [`is_ready`](Self::is_ready), but `ready_workers` counts the StatefulSet's ready pods.
    // Test: `readiness_predicates_differ_in_what_they_check`.
    pub fn is_ready_with(self, ready_workers: impl FnOnce(&StatefulSet) -> i32) -> bool {
        let has_all_workers = |sts: &StatefulSet| {
            self.size <= Some(unsigned(sts.replicas) + 1)
                && sts.has_one_revision()
                && ready_workers(sts) == sts.replicas
        };
        self.leader.is_running_and_ready() && self.has_required_sts(has_all_workers)
    }

    /// Returns whether the Deployment of the leader pods counts the group as ready.
    ///
    /// With `groupIdentity: Hash`, that Deployment performs the rollout. It sees only the leaders,
    /// whose readiness gate follows the workers with some delay. Use this
    /// predicate for any count that is compared with the Deployment's status.
    pub fn is_ready_in_deployment(self) -> bool {
        self.leader.ready && !self.leader.meta.is_terminating()
    }

    /// Returns the first pod of the group that is not running and ready. The `group-ready`
    /// readiness gate and the containers that `failurePolicy` ignores do not count.
    pub fn first_unready_member(
        self,
        pods: &'a [Arc<Pod>],
        ignored: &IgnoredContainers,
    ) -> Option<&'a Pod> {
        self.named_members(pods)
            .find(|pod| !pod.is_running_and_ready_without_group() && !ignored.excuse(pod))
    }

    /// Returns whether all pods exist and their containers are ready, apart from `ignored` ones.
    /// `members` includes the leader. Returns `false` if the group size is unknown.
    ///
    /// This is what a group must reach within `startupDeadlineSeconds`. Unlike
    /// [`is_ready`](Self::is_ready), it depends on neither readiness gates nor node heartbeats.
    pub fn are_containers_ready(self, members: &[&Pod], ignored: &IgnoredContainers) -> bool {
        self.size.is_some_and(|size| count(members.iter()) >= size)
            && Self::longest_unready(members.iter().copied(), ignored).is_none()
    }

    /// Returns the pod whose containers have been unready for the longest time. Pods in which only
    /// `ignored` containers are unready do not count.
    pub fn longest_unready<'p>(
        members: impl Iterator<Item = &'p Pod>,
        ignored: &IgnoredContainers,
    ) -> Option<&'p Pod> {
        members
            .filter(|pod| !pod.containers_ready && !ignored.excuse(pod))
            .min_by_key(|pod| pod.conditions.containers_unready_since())
    }

    /// Returns the time from which `startupDeadlineSeconds` counts: when the last pod of the group
    /// was bound to a node. Returns `None` if all pods are ready, or if a pod is unscheduled.
    pub fn starting_since(members: &[&Pod], ignored: &IgnoredContainers) -> Option<Timestamp> {
        if !members.iter().all(|pod| pod.is_bound()) {
            return None;
        }
        let unready = Self::longest_unready(members.iter().copied(), ignored)?;
        let bound_at = members.iter().filter_map(|pod| pod.bound_at()).max()?;
        // If the containers became unready after the pods were bound, count from that later time.
        // The group may have been ready without lws recording it, for example while the controller
        // was down.
        let reported = unready.conditions.containers_unready_since();
        Some(reported.map_or(bound_at, |since| since.max(bound_at)))
    }

    /// Returns the time since which the group has had an unready container that is not `ignored`.
    ///
    /// A pod's `ContainersReady` condition covers all containers, so its time may come from an
    /// ignored container that has been down for hours. If any container is ignored, the result is
    /// therefore no earlier than the time in the leader's [`UnreadyRecord`], or `now` if there is
    /// no record yet.
    pub fn unready_since<'p>(
        self,
        members: impl Iterator<Item = &'p Pod>,
        ignored: &IgnoredContainers,
        now: Timestamp,
    ) -> Option<Timestamp> {
        let pod = Self::longest_unready(members, ignored)?;
        let reported = pod.conditions.containers_unready_since()?;
        if ignored.is_empty() {
            return Some(reported);
        }
        let recorded = UnreadyRecord::read(&self.leader.meta).map_or(now, |record| record.since);
        Some(reported.max(recorded))
    }
}

impl GroupView<'_> {
    /// Returns whether `startupPolicy: LeaderReady` still delays the creation of the workers.
    pub fn waits_for_leader(self, policy: StartupPolicy) -> bool {
        match policy {
            StartupPolicy::LeaderCreated => false,
            // Ignore the leader's `group-ready` readiness gate. It waits for the workers, so
            // waiting for it would deadlock.
            StartupPolicy::LeaderReady => !self.leader.is_ready_without_group(),
        }
    }

    /// Returns whether `startupPolicy: LeaderReady` delays the workers because the leader's
    /// containers are not ready. Unlike [`waits_for_leader`](Self::waits_for_leader), this always
    /// ignores the user's readiness gates.
    pub fn waits_for_leader_containers(self, policy: StartupPolicy) -> bool {
        policy == StartupPolicy::LeaderReady && !self.leader.containers_ready
    }
}

/// In these methods, `revision_key` is a value of the `template-revision-hash` label.
impl GroupView<'_> {
    /// Returns whether the leader was created from the current template.
    ///
    /// `kubectl rollout restart` edits the template of `leader_sts` without creating a revision. A
    /// leader that was created before that edit is outdated too.
    pub fn has_updated_leader(self, revision_key: &str, leader_sts: Option<&StatefulSet>) -> bool {
        self.leader.meta.label(label::REVISION) == revision_key
            && leader_sts.is_none_or(|sts| !sts.supersedes(&self.leader.meta))
    }

    /// Returns whether the group is *updated*: both its [leader](Self::has_updated_leader) and its
    /// worker StatefulSet have the revision `revision_key`.
    pub fn is_updated(self, revision_key: &str, leader_sts: Option<&StatefulSet>) -> bool {
        self.has_updated_leader(revision_key, leader_sts)
            && self.has_required_sts(|sts| sts.meta.label(label::REVISION) == revision_key)
    }
}

impl GroupView<'_> {
    /// Returns whether the leader or the worker StatefulSet is being deleted. The pods may still be
    /// ready.
    pub fn is_terminating(self) -> bool {
        self.leader.meta.is_terminating()
            || self.worker_sts.is_some_and(|sts| sts.meta.is_terminating())
    }

    /// Returns whether the leader is terminating, and a new leader can take its place. This is
    /// false for an [exhausted](Pod::is_exhausted) group (one that may not restart again), because
    /// a finalizer holds its leader.
    pub fn is_recreating(self) -> bool {
        self.leader.meta.is_terminating() && !self.leader.is_exhausted()
    }

    /// Returns whether the leader is neither terminating nor finished, so that a ReplicaSet counts
    /// it toward its replicas.
    pub fn is_active(self) -> bool {
        !self.leader.meta.is_terminating() && !self.leader.is_terminal()
    }

    /// Returns whether Kubernetes has observed the latest edit of the worker StatefulSet. Until
    /// then, the edit may still remove a pod.
    pub fn is_observed(self) -> bool {
        self.has_required_sts(StatefulSet::is_observed)
    }
}

impl<'a> GroupView<'a> {
    /// Returns whether the group is known to have more pods than its leader.
    pub fn needs_workers(self) -> bool {
        self.size.is_some_and(|size| size > 1)
    }

    /// Returns whether the group needs a worker StatefulSet and has none.
    pub fn lacks_worker_sts(self) -> bool {
        self.needs_workers() && self.worker_sts.is_none()
    }

    /// Returns whether the group's worker StatefulSet controls `pod`, and `ordinal` is below the
    /// group size. `pod` must be named `<worker StatefulSet>-<ordinal>`.
    pub fn owns_worker(self, ordinal: u32, pod: &Pod) -> bool {
        let (Some(sts), Some(size)) = (self.worker_sts, self.size) else {
            return false;
        };
        (1..size).contains(&ordinal) && pod.meta.is_controlled_by(&sts.meta.uid)
    }

    /// Returns whether the group has all its workers. `workers` are the pods that its StatefulSet
    /// [owns](Self::owns_worker). Returns `false` if the group size is unknown.
    pub fn has_all_workers(self, workers: &[Arc<Pod>]) -> bool {
        self.size
            .is_some_and(|size| count(workers.iter()) == size.saturating_sub(1))
    }

    /// Returns whether `pod` is named like a worker of this group. Unlike
    /// [`owns_worker`](Self::owns_worker), this is also true for a worker of a previous leader.
    pub fn has_worker_name(self, pod: &Pod) -> bool {
        let Some(ordinal) = worker_ordinal_of(self.leader, pod) else {
            return false;
        };
        !self.is_duplicate(pod)
            && self
                .last_worker_ordinal()
                .is_none_or(|last| ordinal <= last)
    }

    /// Returns whether `pod` is a duplicate worker, which upstream v0.10 adds to a group with
    /// `groupIdentity: Hash`. Duplicates are named after the leader's pod name, and real workers
    /// after its hostname. A duplicate is not a member, so it cannot make the group fail.
    // Test: `duplicate_workers_do_not_affect_the_group`.
    pub fn is_duplicate(self, pod: &Pod) -> bool {
        let leader = &*self.leader.key().name;
        let hostname = self.leader.hostname_or_name();
        hostname != leader
            && self
                .worker_sts
                .is_some_and(|sts| *sts.key().name == *hostname)
            && parse_ordinal(&pod.key().name).is_some_and(|(parent, _)| parent == leader)
    }

    /// Returns the leader, followed by the `pods` that are [named like its
    /// workers](Self::has_worker_name).
    pub fn named_members(self, pods: &'a [Arc<Pod>]) -> impl Iterator<Item = &'a Pod> {
        let workers = pods
            .iter()
            .map(Arc::as_ref)
            .filter(move |pod| self.has_worker_name(pod));
        std::iter::once(self.leader).chain(workers)
    }

    /// Returns the highest ordinal that a worker can have, or `None` if it is unknown.
    pub fn last_worker_ordinal(self) -> Option<u32> {
        // A StatefulSet that kubernetes-sigs/lws created may have more replicas than the leader's
        // `size` annotation implies, so use the larger number.
        let by_sts = self
            .worker_sts
            .and_then(|sts| u32::try_from(sts.replicas).ok());
        let by_size = self.size.map(|size| size.saturating_sub(1));
        by_size.max(by_sts)
    }

    /// Returns whether the group has a worker StatefulSet that satisfies `predicate`, or needs
    /// none.
    fn has_required_sts(self, predicate: impl FnOnce(&StatefulSet) -> bool) -> bool {
        !self.needs_workers() || self.worker_sts.is_some_and(predicate)
    }
}

#[cfg(test)]
mod tests;
