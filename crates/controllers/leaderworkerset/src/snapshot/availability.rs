//! Applies `minReadySeconds` to the groups of a LeaderWorkerSet.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use lws_cache::Cache;
use lws_model::{Lws, Pod, Timers, Uid};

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
        let entry = |leader: &Arc<Pod>| {
            let time = cache.group(leader).available_at(lws.spec.min_ready_seconds);
            (leader.meta.uid.clone(), time)
        };
        Self(leaders.iter().map(entry).collect())
    }

    /// Returns whether a leader's group has not yet been ready for `minReadySeconds`. Always false
    /// if that field is unset, even for an unready group.
    pub(crate) fn is_waiting(&self, leader: &Pod, timers: &Timers) -> bool {
        match self.0.get(&leader.meta.uid) {
            Some(available_at) => !timers.has_passed(*available_at),
            None => false,
        }
    }

    /// Returns the time at which a leader's group becomes available, or `None` if it is unready.
    pub(crate) fn available_at(&self, leader: &Pod) -> Option<Timestamp> {
        *self.0.get(&leader.meta.uid)?
    }
}
