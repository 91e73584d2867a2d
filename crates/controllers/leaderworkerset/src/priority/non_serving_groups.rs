//! Finds the groups that a rollout may delete because they [cannot
//! serve](lws_policies::capacity::cannot_serve).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use lws_api::names::label;
use lws_cache::Cache;
use lws_model::numbers::count;
use lws_model::recovery::ROLLOUT_TOLERANCE;
use lws_model::{Cause, Group, Lws, Pod, Timers, recovery};
use lws_policies::capacity::{
    CapacityDemand, GroupRequests, NonServingGroup, Priority, RevisionRecord, Shortages, completes,
    is_down, priority, selects_no_node,
};
use lws_resources::stored_revisions::{by_key, restore};

/// The unready groups of a LeaderWorkerSet that occupy capacity. Empty unless some pod of the set
/// cannot start or lacks capacity, a revision is failing, or groups are being replaced in place.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct NonServingGroups {
    groups: Vec<RetirementCandidate>,
    /// Whether a revision is failing, and no copy of the model serves.
    pub(super) is_down: bool,
    /// Whether the groups of a revision that has never been available lack capacity, and [a
    /// template selects no node](selects_no_node).
    pub(crate) selects_no_node: bool,
    /// Whether the revisions of all leaders, and of their StatefulSet or Deployment, have caused an
    /// [outage](Priority::Outage).
    have_all_failed: bool,
    /// The capacity that the groups of the current revision wait for.
    demand: CapacityDemand,
    /// The requests of each revision that has been available.
    requests: BTreeMap<String, GroupRequests>,
    /// Whether a group of the spec requests more than one of the revision that was available last,
    /// and so cannot replace it on its own nodes.
    pub(crate) needs_more_capacity: bool,
}

#[derive(Clone, Debug, PartialEq)]
struct RetirementCandidate {
    members: Group,
    /// Whether the group [cannot serve](lws_policies::capacity::cannot_serve), for example
    /// because of a bad image, and its leader is not Ready.
    cannot_serve: bool,
    is_loading: bool,
    record: RevisionRecord,
    /// Whether the group's revision has caused an [outage](Priority::Outage).
    has_failed: bool,
}

impl RetirementCandidate {
    fn revision(&self) -> &str {
        self.members.leader.meta.label(label::REVISION)
    }

    fn may_recover(&self, timers: &Timers) -> bool {
        let group = &self.members;
        timers.is_before(recovery::rollout_deadline(&group.leader, &group.workers))
    }

    /// Returns whether the group is not expected to serve. If its revision has served, a container
    /// that cannot start gets a minute, and a crashing group every load that it begins.
    fn is_down_for_good(&self, timers: &Timers) -> bool {
        if !self.record.has_served {
            self.cannot_serve
        } else if self.cannot_serve {
            let since = self.record.failing_since;
            since.is_some_and(|it| timers.has_expired(it, ROLLOUT_TOLERANCE))
        } else {
            !self.is_loading && self.has_failed
        }
    }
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
            && !rolls_out_in_place(lws, cache)
        {
            return Self::default();
        }
        let workload = cache.leader_workload(lws);
        let revision = workload.map_or("", |it| it.label(label::REVISION));
        let mut waiting = Vec::from_iter(&shortages.groups);
        waiting.retain(|it| it.members.leader.meta.label(label::REVISION) == revision);
        let is_down = !lws.status.failing_revisions.is_empty() && is_down(lws, cache);
        let record = |key: &str| RevisionRecord::of(lws, key, []);
        let has_failed = |key: &str| {
            priority(record(key), RevisionRecord::default(), is_down) == Priority::Outage
        };
        let leaders = || cache.leaders_of(lws.key());
        let groups = Vec::from_iter(leaders().filter_map(|leader| {
            if !cache.is_member(lws, leader) {
                return None;
            }
            let key = leader.meta.label(label::REVISION);
            // A crashing group is nearly always loading, so its capacity must change hands while it
            // terminates or its successor waits.
            let (members, cannot_serve) = match NonServingGroup::of(leader, lws, cache) {
                Some(group) => (group.members, group.cannot_serve && !leader.ready),
                None if has_failed(key) => (cache.group(leader), false),
                None => return None,
            };
            Some(RetirementCandidate {
                is_loading: members.is_loading(lws),
                record: record(key),
                has_failed: has_failed(key),
                members,
                cannot_serve,
            })
        }));
        let requests = requests_of_available_revisions(lws, cache);
        let last_available = lws.status.ever_available_revisions.first();
        Self {
            selects_no_node: !waiting.is_empty()
                && !lws.was_ever_available(revision)
                && selects_no_node(lws, cache),
            have_all_failed: has_failed(revision)
                && leaders().all(|it| has_failed(it.meta.label(label::REVISION))),
            demand: if groups.iter().all(|it| it.revision() == revision) {
                CapacityDemand::default()
            } else {
                CapacityDemand::new(&waiting, &lws.spec, lws, cache)
            },
            needs_more_capacity: last_available
                .and_then(|key| requests.get(key))
                .is_some_and(|old| GroupRequests::of(&lws.spec).exceeds(old)),
            requests,
            groups,
            is_down,
        }
    }

    /// Returns the leaders of the old groups that are unready, but may become ready on their nodes.
    /// Omits those of a revision that was replaced before it served, if another one has served.
    pub(crate) fn recovering(&self, revision: &str, timers: &Timers) -> impl Iterator<Item = &Pod> {
        self.old(revision)
            .filter(|it| self.requests.is_empty() || it.record.has_served)
            .filter(|it| (it.is_loading || it.cannot_serve) && !it.is_down_for_good(timers))
            .map(|it| &*it.members.leader)
    }

    /// Returns whether there are unready old groups below the index `desired`, and none of them is
    /// expected to serve. A group is old if its revision is not `revision`.
    // Test: `early_fix_takes_the_index_of_a_crashing_group`.
    pub(crate) fn are_all_down_for_good(
        &self,
        revision: &str,
        desired: u32,
        timers: &Timers,
    ) -> bool {
        let is_desired =
            |group: &&RetirementCandidate| group.members.leader.meta.group_index() < Some(desired);
        let mut groups = self.old(revision).filter(is_desired).peekable();
        // Between two starts, a crashing group may have no pods.
        (groups.peek().is_some() || self.have_all_failed)
            && groups.all(|group| group.is_down_for_good(timers))
    }

    /// Returns whether old groups with an unready leader exist, and all of them became unready so
    /// recently that they may still recover.
    pub(crate) fn may_all_recover(&self, revision: &str, timers: &Timers) -> bool {
        let unready = self.old(revision).filter(|it| !it.members.leader.ready);
        let mut groups = unready.peekable();
        groups.peek().is_some() && groups.all(|it| it.may_recover(timers))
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
    ) -> Vec<&Pod> {
        let stays_down = |it: &RetirementCandidate| {
            rolled_back.contains(it.revision()) && !it.may_recover(timers)
        };
        let mut groups = Vec::from_iter(self.old(revision).filter(|it| {
            self.demand.could_use(&it.members) && (it.is_down_for_good(timers) || stays_down(it))
        }));
        // A revision that has been available may recover, so it keeps capacity that is too little
        // for a new group.
        // Test: `missing_image_frees_nothing_for_an_update_that_does_not_fit`.
        let holders = groups
            .iter()
            .filter_map(|it| Some((&it.members, self.requests.get(it.revision())?)));
        if !completes(&[&self.demand], &Vec::from_iter(holders)) {
            groups.retain(|it| !it.record.has_served || stays_down(it));
        }
        groups.into_iter().map(|it| &*it.members.leader).collect()
    }

    fn old(&self, revision: &str) -> impl Iterator<Item = &RetirementCandidate> {
        self.groups
            .iter()
            .filter(move |it| it.revision() != revision)
    }
}

/// Returns whether an Ordinal rollout with `maxUnavailable: 0` runs no surge group.
fn rolls_out_in_place(lws: &Lws, cache: &Cache) -> bool {
    let sts = cache.stateful_set(lws.key());
    lws.starts_new_groups_first()
        && sts.is_some_and(|it| it.replicas <= lws.spec.replicas() && !it.is_rollout_complete())
}

fn requests_of_available_revisions(lws: &Lws, cache: &Cache) -> BTreeMap<String, GroupRequests> {
    let requests = lws.status.ever_available_revisions.iter().map(|key| {
        let revision = by_key(cache.revisions_of(lws.key()), &lws.meta.uid, key);
        let spec = revision.and_then(|it| restore(lws, it).ok());
        (
            key.clone(),
            GroupRequests::of(spec.as_ref().unwrap_or(&lws.spec)),
        )
    });
    requests.collect()
}
