//! Applies the [`priority()`] of revisions to the groups of a LeaderWorkerSet.

pub(crate) mod non_serving_groups;

use jiff::Timestamp;
use lws_api::names::label;
use lws_model::state::reclaims;
use lws_model::{Health, Pod, Timers};
use lws_policies::capacity::{Priority, RevisionRecord, priority, protects_old_groups};
use lws_resources::stored_revisions::by_key;

use crate::snapshot::LwsSnapshot;

impl LwsSnapshot {
    /// Returns whether old groups that are down restart on their own revision, instead of being
    /// replaced by the new revision `key`.
    ///
    /// That requires `maxUnavailable: 0`, that `key` has never been available, and that it has no
    /// [priority](Self::priority). Unless `key` is failing, it also requires a progress deadline,
    /// and that the groups went down after `key` was applied.
    // Test: `old_group_that_goes_down_during_a_rollout_keeps_its_revision`.
    pub(crate) fn lets_old_groups_restart(&self, key: &str) -> bool {
        let lws = &*self.lws;
        // If the user has turned reclaims off, an old and a new group could each keep half of the
        // nodes forever.
        let can_reclaim = reclaims::deadline(lws).is_some();
        let is_protected =
            protects_old_groups(lws) || (lws.starts_new_groups_first() && lws.is_failing(key));
        if !is_protected || !can_reclaim || lws.was_ever_available(key) {
            return false;
        }
        let Some(revision) = by_key(&self.revisions, &lws.meta.uid, key) else {
            return false;
        };
        // Decide this without the leaders, because a crashing group has none between two starts.
        // Test: `early_fix_takes_the_index_of_a_crashing_group`.
        if self.outage_since(key).is_some() {
            return false;
        }
        let applied = revision.meta.creation_timestamp;
        self.leaders
            .iter()
            .filter(|it| Health::of_leader(it) == Health::Down)
            .all(|leader| {
                let old = leader.meta.label(label::REVISION);
                let down_since = leader.ready_transition.or(leader.meta.creation_timestamp);
                match self.priority(old, key) {
                    Priority::OldNeverServed | Priority::Outage | Priority::Fix => old == key,
                    Priority::FailedFix | Priority::Fallback => true,
                    Priority::Old => down_since > applied,
                }
            })
    }

    /// Returns whether the revision `old` or `new` gets the capacity that both need.
    pub(crate) fn priority(&self, old: &str, new: &str) -> Priority {
        let record = |key| RevisionRecord::of(&self.lws, key, &self.revisions);
        priority(record(old), record(new), self.non_serving_groups.is_down)
    }

    /// Returns when the [outage](Priority::Outage) began that gives the revision `key` priority.
    pub(crate) fn outage_since(&self, key: &str) -> Option<Timestamp> {
        let failing = self.lws.status.failing_revisions.iter();
        let old = failing.filter(|it| self.priority(&it.revision, key) == Priority::Outage);
        old.filter_map(|it| Some(it.time.as_ref()?.0)).max()
    }

    /// Returns the leaders of the old groups to delete: those that cannot serve, and occupy
    /// capacity that a group of the revision `key` needs.
    pub(crate) fn reclaimable(&self, key: &str, timers: &Timers) -> Vec<&Pod> {
        if self.non_serving_groups.count_old(key) == 0 || self.lets_old_groups_restart(key) {
            return Vec::new();
        }
        self.non_serving_groups
            .reclaimable(key, &self.rollback(key).rolled_back, timers)
    }

    /// Returns whether a revision other than `key` has served, so that it may serve again.
    pub(crate) fn has_other_proven_revision(&self, key: &str) -> bool {
        let mut revisions = self.lws.status.ever_available_revisions.iter();
        revisions.any(|it| it != key)
    }
}
