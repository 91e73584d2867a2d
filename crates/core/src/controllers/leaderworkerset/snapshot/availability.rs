//! Applies `minReadySeconds` to the groups of a LeaderWorkerSet.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;

use crate::cache::Cache;
use crate::model::availability::until_next;
use crate::model::{IgnoredContainers, Lws, Pod, Uid};
use crate::resources::group_size;

/// The time at which each group becomes available, by leader, or `None` if the group is unready.
///
/// It is empty without `minReadySeconds`, which saves reading every worker in each reconcile.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Availability(pub(crate) BTreeMap<Uid, Option<Timestamp>>);

impl Availability {
    pub(crate) fn observe(lws: &Lws, leaders: &[Arc<Pod>], cache: &Cache) -> Self {
        if lws.spec.min_ready_seconds() == 0 {
            return Self::default();
        }
        let ignored = IgnoredContainers::of(lws.spec.failure_policy.as_ref());
        let entry = |leader: &Arc<Pod>| {
            let group = cache
                .group_view(leader)
                .with_default_size(group_size(&lws.spec));
            let workers = cache.workers_of(group);
            let time = group.available_at(&workers, &ignored, lws.spec.min_ready_seconds);
            (leader.meta.uid.clone(), time)
        };
        Self(leaders.iter().map(entry).collect())
    }

    /// Returns whether a leader's group has not yet been ready for `minReadySeconds`. Always false
    /// if that field is unset, even for an unready group.
    pub(crate) fn is_waiting(&self, leader: &Pod, now: Timestamp) -> bool {
        match self.0.get(&leader.meta.uid) {
            Some(available_at) => available_at.is_none_or(|time| time > now),
            None => false,
        }
    }

    /// Returns the time at which a leader's group becomes available, or `None` if it is unready.
    pub(crate) fn available_at(&self, leader: &Pod) -> Option<Timestamp> {
        *self.0.get(&leader.meta.uid)?
    }

    /// Returns the delay until the next group becomes available. That causes no watch event, so the
    /// LeaderWorkerSet must be requeued.
    pub(crate) fn requeue_after(&self, now: Timestamp) -> Option<Duration> {
        until_next(self.0.values().flatten().copied(), now)
    }
}
