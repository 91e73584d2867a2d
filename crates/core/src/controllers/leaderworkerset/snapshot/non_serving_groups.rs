//! Finds the groups that a rollout may delete because they [cannot
//! serve](crate::policies::capacity::cannot_serve).

use std::collections::BTreeSet;
use std::sync::Arc;

use jiff::Timestamp;
use lws_api::names::label;

use crate::cache::Cache;
use crate::model::Timers;
use crate::model::numbers::count;
use crate::model::{Cause, Lws, Pod, recovery};
use crate::policies::capacity::{CapacityDemand, NonServingGroup, Shortages};

/// The unready groups of a LeaderWorkerSet that occupy capacity. Empty unless some pod of the set
/// cannot start or lacks capacity, or a revision is failing.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct NonServingGroups {
    groups: Vec<RetirementCandidate>,
    /// Whether no leader is Ready, and all groups belong to a revision that crashes at every start.
    are_all_crashing: bool,
}

#[derive(Clone, Debug, PartialEq)]
struct RetirementCandidate {
    leader: Arc<Pod>,
    /// Whether the group [cannot serve](crate::policies::capacity::cannot_serve), for example
    /// because of a bad image, and its leader is not Ready.
    is_down_for_good: bool,
    /// Whether a group of the current revision waits for capacity that this group occupies.
    occupies_needed_capacity: bool,
    /// If the group has only just become unready, the time until which a rollout expects it to
    /// recover.
    newly_unready_until: Option<Timestamp>,
}

impl NonServingGroups {
    pub(crate) fn observe(
        lws: &Lws,
        shortages: &Shortages,
        blocked_pods: &[Arc<Pod>],
        cache: &Cache,
    ) -> Self {
        // Skip the scan of all pods unless some pod cannot start or lacks capacity. A missing
        // sandbox does not count, because every pod lacks one briefly.
        let only_lack_sandboxes = blocked_pods
            .iter()
            .all(|pod| Cause::of(pod) == Some(Cause::NoSandbox));
        if only_lack_sandboxes
            && *shortages == Shortages::default()
            && lws.status.failing_revisions.is_empty()
        {
            return Self::default();
        }
        let workload = cache.leader_workload(lws);
        let revision = workload.map_or("", |it| it.label(label::REVISION));
        let is_current = |leader: &Pod| leader.meta.label(label::REVISION) == revision;
        let mut waiting = Vec::from_iter(&shortages.groups);
        waiting.retain(|shortage| is_current(&shortage.members.leader));
        let groups = Vec::from_iter(NonServingGroup::all(lws, cache));
        let demand = if groups.iter().all(|group| is_current(&group.members.leader)) {
            CapacityDemand::default()
        } else {
            CapacityDemand::new(&waiting, &lws.spec.leader_worker_template, lws, cache)
        };
        // Limits protect only what serves. So while nothing does, a revision that crashes at every
        // start yields to a newer one, even if it has served before.
        // Test: `fix_gets_the_quota_of_a_revision_that_always_crashes`.
        let leaders = || cache.leaders_of(lws.key());
        let is_down = !leaders().any(|leader| leader.ready);
        let is_crashing =
            |leader: &Pod| is_down && lws.is_crashing(leader.meta.label(label::REVISION));
        let entries = groups.into_iter().map(|group| RetirementCandidate {
            is_down_for_good: (group.cannot_serve && !group.members.leader.ready)
                || is_crashing(&group.members.leader),
            occupies_needed_capacity: demand.could_use(&group.members),
            newly_unready_until: recovery::rollout_deadline(
                &group.members.leader,
                &group.members.workers,
            ),
            leader: group.members.leader,
        });
        Self {
            groups: entries.collect(),
            are_all_crashing: is_down
                && lws.is_crashing(revision)
                && leaders().all(|it| is_crashing(it)),
        }
    }

    /// Returns whether there are unready old groups below the index `desired`, and each of them is
    /// unable to serve and has an unready leader. A group is old if its revision is not `revision`.
    pub(crate) fn are_all_down_for_good(&self, revision: &str, desired: u32) -> bool {
        let is_desired =
            |group: &&RetirementCandidate| group.leader.meta.group_index() < Some(desired);
        let mut groups = self.old(revision).filter(is_desired).peekable();
        // Between two starts, a crashing group may have no pods.
        (groups.peek().is_some() || self.are_all_crashing)
            && groups.all(|group| group.is_down_for_good)
    }

    /// Returns whether old groups with an unready leader exist, and all of them became unready so
    /// recently that they may still recover.
    pub(crate) fn may_all_recover(&self, revision: &str, timers: &Timers) -> bool {
        let mut groups = self.old(revision).filter(|it| !it.leader.ready).peekable();
        groups.peek().is_some() && groups.all(|group| timers.is_before(group.newly_unready_until))
    }

    /// Counts the unready groups whose revision is not `revision`.
    pub(crate) fn count_old(&self, revision: &str) -> u32 {
        count(self.old(revision))
    }

    /// Returns the leaders of the old groups that cannot serve and occupy capacity that a group of
    /// `revision` needs. A group of a `rolled_back` revision counts as unable to serve once it has
    /// been unready for a while.
    // Tests: `rollback_removes_failed_groups_for_a_restored_one_that_lacks_capacity`,
    // `failed_probe_does_not_let_a_pending_rollback_take_the_last_group`.
    pub(crate) fn reclaimable(
        &self,
        revision: &str,
        rolled_back: &BTreeSet<&str>,
        timers: &Timers,
    ) -> impl Iterator<Item = &Pod> {
        let stays_down = move |it: &RetirementCandidate| {
            rolled_back.contains(it.leader.meta.label(label::REVISION))
                && !timers.is_before(it.newly_unready_until)
        };
        self.old(revision)
            .filter(move |it| {
                it.occupies_needed_capacity && (it.is_down_for_good || stays_down(it))
            })
            .map(|group| &*group.leader)
    }

    fn old(&self, revision: &str) -> impl Iterator<Item = &RetirementCandidate> {
        let groups = self.groups.iter();
        groups.filter(move |group| group.leader.meta.label(label::REVISION) != revision)
    }
}
