//! Classifies and counts the leader pods of a LeaderWorkerSet with `groupIdentity: Hash`.

use std::sync::Arc;

use lws_api::names::label;
use lws_model::Pod;

/// The lifecycle state of a leader pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaderState {
    /// The group may not restart again, for example after `maxGroupRestarts`. A finalizer keeps the
    /// leader pod, which still counts toward `spec.replicas`.
    Exhausted,
    /// The leader is being deleted. Its ReplicaSet already replaces it, although its group may
    /// still run.
    Terminating,
    /// The leader still has the scheduling gate with which every new leader is created.
    Gated,
    /// The leader's `group-replacement` scheduling gate has been removed, so it is schedulable or
    /// running.
    Admitted,
}

impl LeaderState {
    /// Classifies a leader.
    pub fn from_pod(leader: &Pod) -> Self {
        if leader.is_exhausted() {
            Self::Exhausted
        } else if leader.meta.is_terminating() {
            Self::Terminating
        } else if leader.is_gated() {
            Self::Gated
        } else {
            Self::Admitted
        }
    }

    /// Returns whether the leader is *live*: its group is running or is expected to run.
    pub fn is_live(self) -> bool {
        matches!(self, Self::Gated | Self::Admitted)
    }

    /// Returns whether the group still uses its restart count. Once the leader is terminating, a
    /// replacement can inherit the count.
    pub fn owns_restart_count(self) -> bool {
        self != Self::Terminating
    }
}

/// Numbers of leaders by state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct LeaderCounts {
    /// Leaders in the state [`LeaderState::Exhausted`].
    pub exhausted: usize,
    /// Leaders in the state [`LeaderState::Gated`].
    pub gated: usize,
    /// Leaders in the state [`LeaderState::Admitted`].
    pub admitted: usize,
}

impl LeaderCounts {
    /// Counts one more leader, unless it is terminating.
    pub fn add(&mut self, state: LeaderState) {
        match state {
            LeaderState::Exhausted => self.exhausted += 1,
            LeaderState::Gated => self.gated += 1,
            LeaderState::Admitted => self.admitted += 1,
            LeaderState::Terminating => {}
        }
    }

    /// Counts `leaders`.
    pub fn from_leaders<'a>(leaders: impl Iterator<Item = &'a Arc<Pod>>) -> Self {
        let mut leader_counts = Self::default();
        for leader in leaders {
            leader_counts.add(LeaderState::from_pod(leader));
        }
        leader_counts
    }

    /// Returns how many leaders count toward `spec.replicas`: those whose scheduling gate was
    /// removed, and those of exhausted groups (which may not restart again). Each takes one *slot*
    /// (replica) of the ReplicaSet.
    pub fn occupied(self) -> usize {
        self.exhausted.saturating_add(self.admitted)
    }
}

/// Lists the `leaders` that have `revision`.
pub fn in_revision<'a>(
    leaders: &'a [Arc<Pod>],
    revision: &str,
) -> impl Iterator<Item = &'a Arc<Pod>> {
    leaders
        .iter()
        .filter(move |leader| leader.meta.label(label::REVISION) == revision)
}

/// Returns a sort key that puts older leaders first. The name breaks ties within a second.
pub fn age(leader: &Pod) -> impl Ord {
    (leader.meta.creation_timestamp, leader.key().clone())
}

/// Identifies a leader's ReplicaSet by revision and pod template hash. A revision can have several
/// ReplicaSets, for example after `kubectl rollout restart`.
pub fn replica_set_key(leader: &Pod) -> (&str, &str) {
    (
        leader.meta.label(label::REVISION),
        leader.meta.label(label::POD_TEMPLATE_HASH),
    )
}

/// Returns whether an exhausted leader (one that may not restart again) is surplus to the
/// `replicas` of its ReplicaSet, so that a scale-down should remove it.
///
/// Starting and running leaders fill the replicas first, unless they have a scheduling gate.
/// Exhausted leaders fill the rest, oldest first.
// Test: `scale_down_removes_the_newest_exhausted_leaders`.
pub fn is_surplus(leaders: &[Arc<Pod>], exhausted_leader: &Pod, replicas: usize) -> bool {
    let siblings = || {
        leaders
            .iter()
            .filter(|leader| replica_set_key(leader) == replica_set_key(exhausted_leader))
    };
    let allowed = replicas.saturating_sub(LeaderCounts::from_leaders(siblings()).admitted);
    let mut exhausted: Vec<_> = siblings()
        .filter(|leader| LeaderState::from_pod(leader) == LeaderState::Exhausted)
        .collect();
    exhausted.sort_by_cached_key(|leader| age(leader));
    exhausted
        .iter()
        .skip(allowed)
        .any(|leader| leader.meta.uid == exhausted_leader.meta.uid)
}

/// Returns whether a newer ReplicaSet of the same revision has replaced an exhausted leader, for
/// example after `kubectl rollout restart`.
// Test: `exhausted_group_is_finalized_after_a_restart_of_the_deployment`.
pub fn is_replaced(leaders: &[Arc<Pod>], exhausted_leader: &Pod) -> bool {
    let replaces = |leader: &Arc<Pod>| {
        let (revision, template) = replica_set_key(leader);
        let (own_revision, own_template) = replica_set_key(exhausted_leader);
        revision == own_revision
            && template != own_template
            && LeaderState::from_pod(leader).is_live()
            && leader.meta.creation_timestamp > exhausted_leader.meta.creation_timestamp
    };
    leaders.iter().any(replaces)
}
