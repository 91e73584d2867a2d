//! Classifies and counts the leader pods of a LeaderWorkerSet with Hash identity.

use std::sync::Arc;

use lws_api::names::label;

use crate::model::Pod;

/// The lifecycle state of a leader pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Standing {
    /// Out of restart budget. The pod is retained, usually while terminating, and keeps its slot.
    Exhausted,
    /// Being deleted.
    Terminating,
    /// Waiting behind the replacement scheduling gate.
    Gated,
    /// Past the gate: schedulable or running.
    Admitted,
}

impl Standing {
    pub(crate) fn of(leader: &Pod) -> Self {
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

    /// Returns whether the group is running or is expected to run.
    pub(crate) fn is_live(self) -> bool {
        matches!(self, Self::Gated | Self::Admitted)
    }

    /// Returns whether the group's restart count is still unavailable to a replacement.
    pub(crate) fn owns_count(self) -> bool {
        self != Self::Terminating
    }
}

/// Numbers of leaders by state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub(super) struct Tally {
    pub exhausted: usize,
    pub gated: usize,
    pub admitted: usize,
}

impl Tally {
    pub fn add(&mut self, standing: Standing) {
        match standing {
            Standing::Exhausted => self.exhausted += 1,
            Standing::Gated => self.gated += 1,
            Standing::Admitted => self.admitted += 1,
            Standing::Terminating => {}
        }
    }

    pub fn of<'a>(leaders: impl Iterator<Item = &'a Arc<Pod>>) -> Self {
        let mut tally = Self::default();
        leaders.for_each(|leader| tally.add(Standing::of(leader)));
        tally
    }

    /// Returns the number of replica slots that are taken.
    pub fn occupied(self) -> usize {
        self.exhausted.saturating_add(self.admitted)
    }
}

pub(super) fn of_revision<'a>(
    leaders: &'a [Arc<Pod>],
    revision: &'a str,
) -> impl Iterator<Item = &'a Arc<Pod>> {
    leaders
        .iter()
        .filter(move |leader| leader.meta.label(label::REVISION) == revision)
}

/// Returns a sort key that puts older leaders first. The name breaks ties within a second.
pub(super) fn age(leader: &Pod) -> impl Ord {
    (leader.meta.created, leader.key().clone())
}

/// Identifies a leader's ReplicaSet by revision and pod template hash. A revision can have several
/// ReplicaSets, for example after `kubectl rollout restart`.
pub(super) fn made_by(leader: &Pod) -> (&str, &str) {
    (
        leader.meta.label(label::REVISION),
        leader.meta.label(label::POD_TEMPLATE_HASH),
    )
}

/// Returns whether an exhausted leader no longer fits into `replicas` slots of its ReplicaSet.
///
/// Admitted leaders get their slots first, then exhausted ones from oldest to newest.
pub(crate) fn surplus(leaders: &[Arc<Pod>], given_up: &Pod, replicas: usize) -> bool {
    let of_set = || {
        let leaders = leaders.iter();
        leaders.filter(|leader| made_by(leader) == made_by(given_up))
    };
    let allowed = replicas.saturating_sub(Tally::of(of_set()).admitted);
    let mut exhausted: Vec<_> = of_set()
        .filter(|leader| Standing::of(leader) == Standing::Exhausted)
        .collect();
    exhausted.sort_by_cached_key(|leader| age(leader));
    exhausted
        .iter()
        .skip(allowed)
        .any(|leader| leader.meta.uid == given_up.meta.uid)
}

/// Returns whether a newer ReplicaSet of the same revision supersedes an exhausted leader, as a new
/// revision would.
pub(crate) fn is_replaced(leaders: &[Arc<Pod>], given_up: &Pod) -> bool {
    let replaces = |leader: &Arc<Pod>| {
        let (revision, template) = made_by(leader);
        let (own_revision, own_template) = made_by(given_up);
        revision == own_revision
            && template != own_template
            && Standing::of(leader).is_live()
            && leader.meta.created > given_up.meta.created
    };
    leaders.iter().any(replaces)
}
