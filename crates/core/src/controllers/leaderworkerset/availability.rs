//! Applies `minReadySeconds` to the groups of a LeaderWorkerSet.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;

use crate::cache::Cache;
use crate::model::availability::{available_at, until_next};
use crate::model::{Lws, Pod, Uid};
use crate::resources::group_size;

/// The time at which each group becomes available, by leader, or `None` if the group is unready.
///
/// It is empty without `minReadySeconds`, which saves reading every worker in each reconcile.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Availability(pub(super) BTreeMap<Uid, Option<Timestamp>>);

impl Availability {
    pub(super) fn observe(lws: &Lws, leaders: &[Arc<Pod>], cache: &Cache) -> Self {
        if lws.spec.min_ready_seconds() == 0 {
            return Self::default();
        }
        let entry = |leader: &Arc<Pod>| {
            let pods = members(lws, leader, cache);
            let time = pods.and_then(|pods| available_at(pods, lws.spec.min_ready_seconds));
            (leader.meta.uid.clone(), time)
        };
        Self(leaders.iter().map(entry).collect())
    }

    /// Returns the leaders whose groups have yet to stay ready for `minReadySeconds`.
    pub(super) fn waiting(&self, now: Timestamp) -> BTreeSet<Uid> {
        self.0
            .iter()
            .filter(|(_, time)| time.is_none_or(|time| time > now))
            .map(|(leader, _)| leader.clone())
            .collect()
    }

    /// Returns the time at which a leader's group becomes available, or `None` if it is unready.
    pub(super) fn available_at(&self, leader: &Pod) -> Option<Timestamp> {
        *self.0.get(&leader.meta.uid)?
    }

    /// Returns the delay until the next group becomes available. That causes no watch event, so the
    /// LeaderWorkerSet must be requeued.
    pub(super) fn requeue_after(&self, now: Timestamp) -> Option<Duration> {
        until_next(self.0.values().flatten().copied(), now)
    }
}

/// Returns the pods of a group, or `None` if a worker is missing.
fn members<'a>(lws: &Lws, leader: &'a Pod, cache: &'a Cache) -> Option<Vec<&'a Pod>> {
    let size = leader.group_size().unwrap_or_else(|| group_size(&lws.spec));
    let sts = cache.worker_sts_of(leader);
    let workers = (1..size).map(|ordinal| {
        let key = sts?.key();
        let pod = cache.pod(&key.sibling(&format!("{}-{ordinal}", key.name)))?;
        pod.meta.is_controlled_by(&sts?.meta.uid).then_some(&**pod)
    });
    workers.chain([Some(leader)]).collect()
}
