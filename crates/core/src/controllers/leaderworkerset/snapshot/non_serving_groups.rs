//! Finds the groups that a rollout may delete because they [cannot
//! serve](crate::policies::capacity::cannot_serve).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;
use lws_api::names::label;

use crate::cache::Cache;
use crate::model::Timers;
use crate::model::numbers::count;
use crate::model::{Cause, Lws, Pod, recovery};
use crate::policies::capacity::{
    CapacityDemand, FailedRevision, NonServingGroup, Shortages, selects_no_node,
};

/// The unready groups of a LeaderWorkerSet that occupy capacity. Empty unless some pod of the set
/// cannot start or lacks capacity, or a revision is failing.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct NonServingGroups {
    groups: Vec<RetirementCandidate>,
    /// The revisions that are failing while nothing serves.
    failed: BTreeMap<String, FailedRevision>,
    /// Whether the groups of a revision that has never been available lack capacity, and [a
    /// template selects no node](selects_no_node).
    pub(crate) selects_no_node: bool,
    /// Whether `failed` has the revision of every leader, and of their StatefulSet or Deployment.
    have_all_failed: bool,
}

#[derive(Clone, Debug, PartialEq)]
struct RetirementCandidate {
    leader: Arc<Pod>,
    /// Whether the group [cannot serve](crate::policies::capacity::cannot_serve), for example
    /// because of a bad image, and its leader is not Ready.
    cannot_serve: bool,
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
        let failed = BTreeMap::from_iter(lws.status.failing_revisions.iter().filter_map(|it| {
            let failed = FailedRevision::observe(lws, &it.revision, cache)?;
            Some((it.revision.clone(), failed))
        }));
        let leaders = cache.leaders_of(lws.key());
        let revisions = leaders.map(|it| it.meta.label(label::REVISION));
        let have_all_failed = [revision]
            .into_iter()
            .chain(revisions)
            .all(|it| failed.contains_key(it));
        let entries = groups.into_iter().map(|group| RetirementCandidate {
            cannot_serve: group.cannot_serve && !group.members.leader.ready,
            occupies_needed_capacity: demand.could_use(&group.members),
            newly_unready_until: recovery::rollout_deadline(
                &group.members.leader,
                &group.members.workers,
            ),
            leader: group.members.leader,
        });
        Self {
            groups: entries.collect(),
            failed,
            selects_no_node: !waiting.is_empty()
                && !lws.was_ever_available(revision)
                && selects_no_node(lws, cache),
            have_all_failed,
        }
    }

    /// Returns whether `revision` [has failed](FailedRevision), and must release its capacity.
    pub(crate) fn releases_capacity(&self, revision: &str, timers: &Timers) -> bool {
        let failed = self.failed.get(revision);
        failed.is_some_and(|it| it.must_release_capacity(timers))
    }

    /// Returns the latest time at which a revision other than `revision` [failed](FailedRevision).
    pub(crate) fn last_old_failure(&self, revision: &str) -> Option<Timestamp> {
        let old = self.failed.iter().filter(|(key, _)| *key != revision);
        old.map(|(_, it)| it.since).max()
    }

    fn is_down_for_good(&self, group: &RetirementCandidate, timers: &Timers) -> bool {
        group.cannot_serve
            || self.releases_capacity(group.leader.meta.label(label::REVISION), timers)
    }

    /// Returns whether there are unready old groups below the index `desired`, and each of them is
    /// unable to serve or has a failed revision. A group is old if its revision is not `revision`.
    ///
    /// This decides how a rollout begins, so a failed revision gets no minute to recover. A surge
    /// group would otherwise take the capacity of an index between two of its starts.
    // Test: `early_fix_takes_the_index_of_a_crashing_group`.
    pub(crate) fn are_all_down_for_good(&self, revision: &str, desired: u32) -> bool {
        let is_desired =
            |group: &&RetirementCandidate| group.leader.meta.group_index() < Some(desired);
        let has_failed =
            |leader: &Pod| self.failed.contains_key(leader.meta.label(label::REVISION));
        let mut groups = self.old(revision).filter(is_desired).peekable();
        // Between two starts, a crashing group may have no pods.
        (groups.peek().is_some() || self.have_all_failed)
            && groups.all(|group| group.cannot_serve || has_failed(&group.leader))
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
                it.occupies_needed_capacity && (self.is_down_for_good(it, timers) || stays_down(it))
            })
            .map(|group| &*group.leader)
    }

    fn old(&self, revision: &str) -> impl Iterator<Item = &RetirementCandidate> {
        let groups = self.groups.iter();
        groups.filter(move |group| group.leader.meta.label(label::REVISION) != revision)
    }
}
