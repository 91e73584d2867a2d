//! Decides whether the model is down, and which revision must then release its capacity.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;
use lws_api::names::{ds_label, label};

use crate::cache::Cache;
use crate::model::recovery::ROLLOUT_TOLERANCE;
use crate::model::serving::revision_serves;
use crate::model::state::reclaims;
use crate::model::{Lws, Pod, Timers};

/// A revision that has been available, but is failing while no copy of the model serves.
///
/// Limits protect only what serves. So whatever the cause of its failure, such a revision gives its
/// capacity to a newer one that is not failing.
// Tests: `fix_gets_the_capacity_of_a_failing_revision`,
// `waiting_update_gets_the_capacity_of_a_revision_that_begins_to_fail`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FailedRevision {
    /// The time since which the revision has been failing. The rollout's progress deadline starts
    /// again then, because the new revision may have stalled only for lack of capacity.
    // Test: `stalled_update_gets_the_capacity_of_a_revision_that_begins_to_fail`.
    pub since: Timestamp,
}

impl FailedRevision {
    /// Returns `None` unless the revision `key` of `lws` has failed in this way.
    pub fn observe(lws: &Lws, key: &str, cache: &Cache) -> Option<Self> {
        let since = lws.failing_since(key)?;
        (lws.was_ever_available(key) && is_down(lws, cache)).then_some(Self { since })
    }

    /// Returns whether the revision has had its minute to recover, for example from one failed
    /// image pull.
    pub fn must_release_capacity(self, timers: &Timers) -> bool {
        timers.has_expired(self.since, ROLLOUT_TOLERANCE)
    }
}

/// Returns whether a new revision lacks nodes or quota while no copy of the model serves. A
/// revision is new if it has never been available. Returns false if a new revision is failing.
pub(crate) fn new_revision_waits_during_outage(lws: &Lws, cache: &Cache) -> bool {
    let new_revisions = || {
        let others = cache.peers_of(lws);
        let others = others.filter(|it| it.key() == lws.key() || copy_of(it).1 != copy_of(lws).1);
        others.filter_map(|set| {
            let key = cache.leader_workload(set)?.label(label::REVISION);
            (!set.was_ever_available(key)).then_some((set, key))
        })
    };
    let lacks_capacity = |(set, key): (&Lws, &str)| {
        let mut pending = cache.unschedulable_groups(set);
        set.exceeds_quota() || pending.any(|it| it.meta.label(label::REVISION) == key)
    };
    is_down(lws, cache)
        && new_revisions().any(lacks_capacity)
        && !new_revisions().any(|(set, key)| set.is_failing(key))
}

/// Returns until when an old revision keeps the nodes on which its containers cannot be pulled or
/// created, although a failing new revision waits for them. Returns `None` unless there is such a
/// revision, and no copy of the model serves.
///
/// A revision is old if it has been available. In a DisaggregatedSet, only the other revisions in
/// the slice of `lws` count.
pub(crate) fn old_revision_keeps_nodes_until(lws: &Lws, cache: &Cache) -> Option<Timestamp> {
    if lws.status.failing_revisions.is_empty() {
        return None;
    }
    let (slice, revision) = copy_of(lws);
    let sets = cache.peers_of(lws).filter(|it| {
        let (its_slice, its_revision) = copy_of(it);
        it.key() == lws.key() || (its_slice == slice && its_revision != revision)
    });
    let ends = sets.flat_map(|set| {
        let pods = cache.blocked_pods(set).into_iter();
        pods.filter_map(move |pod| end_of_turn(set, &pod))
    });
    let end = ends.min()?;
    is_down(lws, cache).then_some(end)
}

/// Returns when `pod` has waited long enough for its container, if it belongs to a failing old
/// revision.
///
/// The wait is `schedulingDeadlineSeconds` plus the length of the outage when the pod got its node.
/// It thus doubles with each turn, as the backoff between reclaims does, because other workloads
/// can take the nodes whenever the revisions change places.
fn end_of_turn(set: &Lws, pod: &Pod) -> Option<Timestamp> {
    let key = pod.meta.label(label::REVISION);
    if !pod.lacks_container() || !set.was_ever_available(key) {
        return None;
    }
    let (bound_at, failing_since) = (pod.bound_at()?, set.failing_since(key)?);
    // In a LeaderWorkerSet, each turn resets the time of the failure.
    let changed = set.status.record.availability_time.as_ref();
    let down_since = changed.map_or(failing_since, |time| time.0.min(failing_since));
    let outage = Duration::try_from(bound_at.duration_since(down_since)).unwrap_or_default();
    let wait = reclaims::deadline(set)?.saturating_add(outage.min(reclaims::MAX_BACKOFF));
    bound_at.checked_add(wait).ok()
}

/// Returns whether no copy of the model serves. A group with a Ready leader may still serve.
fn is_down(lws: &Lws, cache: &Cache) -> bool {
    !cache.leaders_of(lws.key()).any(|leader| leader.ready) && serving_copies(lws, cache).is_empty()
}

/// Returns the slice and the revision of each copy of the model that serves, according to the
/// status of `lws` and of the other children of its DisaggregatedSet.
pub(crate) fn serving_copies<'a>(lws: &'a Lws, cache: &'a Cache) -> BTreeSet<(&'a str, &'a str)> {
    let mut copies: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for role in cache.peers_of(lws).filter(|it| it.full_size() > 0) {
        let roles = copies.entry(copy_of(role)).or_default();
        roles.push((true, role.status.ready_replicas > 0));
    }
    copies.retain(|_, roles| revision_serves(roles.iter().copied()));
    copies.into_keys().collect()
}

/// Returns the slice and the revision of a DisaggregatedSet's child.
pub(crate) fn copy_of(child: &Lws) -> (&str, &str) {
    let label = |key| child.meta.label(key);
    (label(ds_label::SLICE), label(ds_label::REVISION))
}
