//! What a leader of a Hash set counts as (reconcile-hash section 1).

use std::sync::Arc;

use lws_api::names::label;

use crate::model::Pod;

/// What a leader counts as.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Standing {
    /// Its restart budget is used up; it is retained, mostly terminating.
    Exhausted,
    /// On its way out.
    Terminating,
    /// Held back from scheduling.
    Gated,
    /// Free to run.
    Admitted,
}

impl Standing {
    /// What `leader` counts as.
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

    /// The group lives, or will.
    pub(crate) fn is_live(self) -> bool {
        matches!(self, Self::Gated | Self::Admitted)
    }

    /// HASH-65: the group keeps its restart count.
    pub(crate) fn owns_count(self) -> bool {
        self != Self::Terminating
    }
}

/// Leaders of one revision by standing, as far as they are counted.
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

    /// Leaders that take a group's place: A + E of HASH-40.
    pub fn occupied(self) -> usize {
        self.exhausted.saturating_add(self.admitted)
    }
}

/// Leaders of one revision.
pub(super) fn of_revision<'a>(
    leaders: &'a [Arc<Pod>],
    revision: &'a str,
) -> impl Iterator<Item = &'a Arc<Pod>> {
    leaders
        .iter()
        .filter(move |leader| leader.meta.label(label::REVISION) == revision)
}

/// HASH-40, HASH-68: older leaders come first.
pub(super) fn age(leader: &Pod) -> impl Ord {
    (leader.meta.created, leader.key().clone())
}

/// HASH-55: the ReplicaSet that made a leader, of which one revision may have several.
pub(super) fn made_by(leader: &Pod) -> (&str, &str) {
    (
        leader.meta.label(label::REVISION),
        leader.meta.label(label::POD_TEMPLATE_HASH),
    )
}

/// HASH-68 (b): whether the exhausted leader `given_up` has no place among `replicas` groups of its ReplicaSet, the older ones being served first.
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

/// HASH-55, HASH-68 (a): a change outside the revision makes a new ReplicaSet, whose leaders replace those that were given up as a new revision would.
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
