//! Observes whether the rollout of a DisaggregatedSet has begun, waits or is held.
//!
//! The status stores the answers, and other controllers read them as a
//! [`RolloutState`](lws_api::rollout_state::RolloutState).

use std::collections::BTreeMap;

use lws_model::{Timers, state};
use lws_policies::disruption::surge_evictions::SurgeEvictions;

use super::children::DsChild;
use super::snapshot::DsSnapshot;

impl DsSnapshot {
    /// Returns whether any child belongs to an old revision, which does not match the spec.
    pub(super) fn has_old_children(&self) -> bool {
        self.children
            .list
            .iter()
            .any(|child| !self.is_target(child))
    }

    /// Checks whether a pause or a canary stops a rollout that has old children left to replace.
    pub(super) fn is_paused(&self) -> bool {
        (state::is_ds_paused(&self.ds.meta) && self.has_old_children())
            || !self.canary_baselines().is_empty()
    }

    /// Returns the *baseline* of each slice that has one: the old revision that a canary keeps.
    ///
    /// The baseline is the revision that upstream has marked, or else the oldest one with replicas.
    /// If that is the target revision, the user has rolled back, and the slice has an ordinary
    /// rollout.
    pub(super) fn canary_baselines(&self) -> BTreeMap<u32, &str> {
        if self.ds.spec.active_canary().is_none() {
            return BTreeMap::new();
        }
        let is_marked = |child: &DsChild| state::is_canary_baseline(&child.lws.meta);
        let mut candidates: Vec<&DsChild> = self
            .children
            .list
            .iter()
            .filter(|child| child.slice < self.slices() && !child.is_terminating())
            .filter(|child| is_marked(child) || child.replicas() > 0)
            .collect();
        // Among equals, prefer an old revision, so that a doubt never promotes the canary.
        candidates.sort_by_key(|child| {
            let created = if is_marked(child) {
                None
            } else {
                state::original_created(&child.lws.meta)
            };
            (!is_marked(child), created, self.is_target(child))
        });
        let mut by_slice = BTreeMap::new();
        for child in candidates {
            by_slice.entry(child.slice).or_insert(child.revision());
        }
        by_slice.retain(|_, revision| *revision != self.target.revision);
        by_slice
    }

    /// Checks whether the start of a rollout must wait until a child has replaced a group that is
    /// being evicted. All slices wait, because starting the rollout in one slice would cancel these
    /// replacements in every slice.
    pub(super) fn awaits_surge_eviction(&self, timers: &Timers) -> bool {
        let is_stalled = self.ds.status.record.phase.is_stalled();
        let is_awaited = |child: &SurgeEvictions| child.delays_rollout(is_stalled, timers);
        let children = &self.children.list;
        self.surge_evictions.iter().any(is_awaited)
            && !children.iter().any(|child| self.is_target(child))
            && children.iter().any(|child| self.may_serve(child, timers))
    }
}
