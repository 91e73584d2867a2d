//! Finds the groups that a rollout may retire because they
//! [cannot serve](crate::policies::capacity::cannot_serve).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use lws_api::names::label;

use crate::cache::Cache;
use crate::model::availability::until_next;
use crate::model::numbers::count;
use crate::model::{Cause, Lws, Pod, recovery};
use crate::policies::capacity::{CapacityDemand, NonServingGroup, Shortages};

/// The idle groups of a LeaderWorkerSet in which a pod is blocked or lacks room.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct NonServingGroups(Vec<Entry>);

#[derive(Clone, Debug, PartialEq)]
struct Entry {
    leader: Arc<Pod>,
    /// The group [cannot serve](crate::policies::capacity::cannot_serve), and its leader is not
    /// Ready either.
    is_down_for_good: bool,
    /// A group with the revision of the leader workload waits for room that this one has.
    is_in_the_way: bool,
    /// See [`recovery::rollout_deadline`].
    newly_unready_until: Option<Timestamp>,
}

impl NonServingGroups {
    pub(crate) fn observe(
        lws: &Lws,
        shortages: &Shortages,
        blocked_pods: &[Arc<Pod>],
        cache: &Cache,
    ) -> Self {
        // Without a blocked pod or a shortage there is nothing to find, so no pod is visited.
        // Every pod lacks a sandbox for a moment, so that does not count.
        let only_lack_sandboxes = blocked_pods
            .iter()
            .all(|pod| Cause::of(pod) == Some(Cause::NoSandbox));
        if only_lack_sandboxes && *shortages == Shortages::default() {
            return Self::default();
        }
        let workload = cache.leader_workload(lws);
        let revision = workload.map_or("", |it| it.label(label::REVISION));
        let is_current = |leader: &Pod| leader.meta.label(label::REVISION) == revision;
        let mut waiting = Vec::from_iter(&shortages.groups);
        waiting.retain(|shortage| is_current(&shortage.members.leader));
        let idle = Vec::from_iter(NonServingGroup::all(lws, cache));
        let wanted = if idle.iter().all(|group| is_current(&group.members.leader)) {
            CapacityDemand::default()
        } else {
            CapacityDemand::new(&waiting, &lws.spec.leader_worker_template, lws, cache)
        };
        let entries = idle.into_iter().map(|group| Entry {
            is_down_for_good: group.cannot_serve && !group.members.leader.ready,
            is_in_the_way: group.occupies(&wanted),
            newly_unready_until: recovery::rollout_deadline(
                &group.members.leader,
                &group.members.workers,
            ),
            leader: group.members.leader,
        });
        Self(entries.collect())
    }

    /// Returns whether there are idle old groups below the index `desired`, and all of them are
    /// down for good. `revision` is the new one.
    pub(crate) fn are_all_broken(&self, revision: &str, desired: u32) -> bool {
        let is_desired = |group: &&Entry| group.leader.meta.group_index() < Some(desired);
        let mut groups = self.old(revision).filter(is_desired).peekable();
        groups.peek().is_some() && groups.all(|group| group.is_down_for_good)
    }

    /// Returns whether there are old groups without a Ready leader, and all are newly unready.
    pub(crate) fn may_all_recover(&self, revision: &str, now: Timestamp) -> bool {
        let mut groups = self.old(revision).filter(|it| !it.leader.ready).peekable();
        groups.peek().is_some() && groups.all(|group| group.newly_unready_until > Some(now))
    }

    /// Returns the delay until a group is no longer newly unready.
    pub(crate) fn requeue_after(&self, now: Timestamp) -> Option<Duration> {
        until_next(self.0.iter().filter_map(|it| it.newly_unready_until), now)
    }

    /// Counts the idle groups of other revisions than `revision`.
    pub(crate) fn count_old(&self, revision: &str) -> u32 {
        count(self.old(revision))
    }

    /// Iterates over the leaders of the old groups that give way to a group of `revision`. In a
    /// rollback, every one that stays unready does, because the user has given up on its revision.
    // Tests:
    // `rollback_removes_failed_groups_for_a_restored_one_that_has_no_room`, `failed_probe_does_not_let_a_pending_rollback_take_the_last_group`.
    pub(crate) fn reclaimable(
        &self,
        revision: &str,
        rolled_back: &BTreeSet<&str>,
        now: Timestamp,
    ) -> impl Iterator<Item = &Pod> {
        let stays_down = move |it: &Entry| {
            rolled_back.contains(it.leader.meta.label(label::REVISION))
                && it.newly_unready_until <= Some(now)
        };
        self.old(revision)
            .filter(move |it| it.is_in_the_way && (it.is_down_for_good || stays_down(it)))
            .map(|group| &*group.leader)
    }

    fn old(&self, revision: &str) -> impl Iterator<Item = &Entry> {
        let groups = self.0.iter();
        groups.filter(move |group| group.leader.meta.label(label::REVISION) != revision)
    }
}
