//! Orders the groups of all namespaces that need the same nodes, so that an [extra
//! group](Replacement::extra_group) never blocks a more urgent group.
//!
//! lws does not know what fits on a node, and only observes what the scheduler does. A pending
//! group takes every free node that it can use. So the *spare nodes* of a pool are those that the
//! extra groups occupy, and a group *fits* if it needs no more than those.
//!
//! Each set decides only about its own groups, from the entries that all sets have stored.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use lws_api::names::label;
use lws_cache::Cache;
use lws_model::numbers::count;
use lws_model::state::replacements::{Cause, Milestone, Replacement, State};
use lws_model::{Group, Lws, ObjectKey, Pod, Timers};

use crate::capacity::{
    GroupRequests, Lack, PODS, Pool, SETTLE_TIME, Shortage, Shortages, has_served,
};

/// How urgently a group needs nodes, the most urgent first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Urgency {
    /// Its set lacks the group.
    Lacking,
    /// An eviction waits for the group.
    Replacement,
    /// A surge group serves in place of this Ordinal group.
    Returning,
}

impl Urgency {
    fn of(entry: &Replacement) -> Self {
        match entry.cause {
            Cause::Eviction => Self::Replacement,
            Cause::Recreation | Cause::StuckPod | Cause::Rollout => Self::Returning,
        }
    }
}

/// A group that waits for nodes, or an extra group that occupies some.
#[derive(Clone, Debug, PartialEq)]
struct Contender {
    set: ObjectKey,
    urgency: Urgency,
    /// The stored entry. A group that a set lacks has none, so one is derived from its pods.
    entry: Replacement,
    /// Whether the scheduler has found no node for a pod of the group.
    is_unschedulable: bool,
    /// `waitForReplacementSeconds` of the set.
    wait: Option<SignedDuration>,
    priority: i32,
    requests: GroupRequests,
    /// The pods on nodes that the observing set could use.
    scheduled: Vec<Arc<Pod>>,
    /// When the leader was created, or a pod was last bound.
    changed_at: Option<Timestamp>,
    /// Whether volumes or its own pods tie the group to certain nodes, so that others are useless
    /// to it.
    is_confined: bool,
    pool: Arc<Pool>,
}

impl Contender {
    fn occupied(&self, resource: &str) -> u64 {
        self.requests
            .sum(resource, self.scheduled.iter().map(Arc::as_ref))
    }

    fn occupies_any(&self, resources: &BTreeMap<String, u64>) -> bool {
        resources.keys().any(|it| self.occupied(it) > 0)
    }
}

/// The groups that compete for the nodes of one set, including its own. Empty unless the set has an
/// extra group.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Queue {
    set: ObjectKey,
    wait: SignedDuration,
    contenders: Vec<Contender>,
    /// The spare amount of each resource that all contenders request.
    spare: BTreeMap<String, u64>,
    /// How many schedulable nodes of the set's pool run no pod of a set (`None`), or only pods of
    /// one group of this set (the name of its leader).
    nodes_by_user: BTreeMap<Option<String>, u32>,
}

impl Queue {
    /// Reads the groups of all sets that compete with `lws` for nodes.
    pub fn observe(lws: &Lws, cache: &Cache) -> Self {
        let own = cache.replacements_of(lws);
        let Some(wait) = lws.replacement_wait() else {
            return Self::default();
        };
        if own.is_empty() {
            return Self::default();
        }
        let mut pools = BTreeMap::new();
        let mut pool_of = |set: &Lws| {
            let pool = pools.entry(Pool::key(set));
            Arc::clone(pool.or_insert_with(|| Arc::new(Pool::of(set, cache))))
        };
        let own_pool = pool_of(lws);
        let mut contenders = Vec::new();
        for set in cache.sets_that_need_nodes(own.iter().any(Replacement::is_returning)) {
            let pool = pool_of(set);
            if Arc::ptr_eq(&pool, &own_pool) || pool.competes_with(&own_pool) {
                let observer = Observer {
                    set,
                    pool,
                    own_pool: &own_pool,
                    cache,
                };
                contenders.extend(observer.contenders());
            }
        }
        Self {
            set: lws.key().clone(),
            wait,
            spare: spare(&contenders),
            contenders,
            nodes_by_user: nodes_by_user(lws, &own_pool, cache),
        }
    }

    fn is_own(&self, contender: &Contender, entry: &Replacement) -> bool {
        contender.set == self.set && contender.entry.group == entry.group
    }

    fn others<'a>(&'a self, entry: &'a Replacement) -> impl Iterator<Item = &'a Contender> {
        self.contenders.iter().filter(|it| !self.is_own(it, entry))
    }

    /// Returns the groups that may go before the extra group of `entry`, whose leader has this
    /// `priority`. A replacement never waits for a group with a lower pod priority.
    // Test: `replacement_yields_to_no_group_of_a_lower_priority`.
    fn rivals<'a>(
        &'a self,
        entry: &'a Replacement,
        priority: i32,
    ) -> impl Iterator<Item = &'a Contender> {
        let is_returning = Urgency::of(entry) == Urgency::Returning;
        self.others(entry)
            .filter(move |it| is_returning || it.priority >= priority)
    }

    /// Returns whether the group of `contender` would fit on the spare nodes. The nodes of a group
    /// that its set lacks are not spare, so they count in addition.
    fn has_room_for(&self, contender: &Contender) -> bool {
        self.spare.iter().all(|(resource, spare)| {
            let own = match contender.urgency {
                Urgency::Lacking => contender.occupied(resource),
                Urgency::Replacement | Urgency::Returning => 0,
            };
            contender.requests.total(resource) <= spare.saturating_add(own)
        })
    }

    /// Counts the nodes that would be empty without the returning index of `entry`. The nodes of
    /// another returning index do not count, because it keeps them once it serves.
    // Test: `index_tries_again_on_the_nodes_that_another_return_has_freed`.
    pub(super) fn empty_nodes(&self, entry: &Replacement) -> u32 {
        let users = [None, Some(entry.group.clone())];
        users
            .iter()
            .filter_map(|it| self.nodes_by_user.get(it))
            .sum()
    }

    /// Returns whether the extra group of `entry` would fit on the spare nodes.
    pub(super) fn fits(&self, entry: &Replacement) -> bool {
        let own = self.contenders.iter().find(|it| self.is_own(it, entry));
        own.is_some_and(|it| self.has_room_for(it))
    }

    /// Returns until when `other` may delay a group of this set. The set's own wait is a limit too,
    /// so that a tenant gains nothing from a long one.
    fn turn_end(&self, other: &Contender) -> Timestamp {
        let wait = other.wait.map_or(self.wait, |it| it.min(self.wait));
        after(other.entry.progress_time, wait)
    }

    fn is_older(&self, other: &Contender, entry: &Replacement) -> bool {
        (other.entry.since, &other.set, &other.entry.group) < (entry.since, &self.set, &entry.group)
    }

    /// Returns whether the progress of `other` counts for `entry`. For a replacement, that is
    /// limited to those requested before its first wait ended, so no set can extend the wait
    /// forever.
    // Test: `wait_starts_again_only_for_replacements_that_are_ahead`.
    fn is_ahead(&self, other: &Contender, entry: &Replacement) -> bool {
        match Urgency::of(entry) {
            Urgency::Returning => other.urgency < Urgency::Returning || self.is_older(other, entry),
            Urgency::Lacking | Urgency::Replacement => {
                other.urgency == Urgency::Replacement
                    && other.entry.since < after(entry.since, self.wait)
            }
        }
    }

    /// Returns whether `other` should get nodes before the extra group of `entry`. A group that
    /// does not fit goes before no other, because it would only keep them from starting. Among
    /// equally urgent groups, one that is loading keeps its nodes.
    // Test: `replacement_that_does_not_fit_delays_no_other`.
    fn goes_before(&self, other: &Contender, entry: &Replacement, timers: &Timers) -> bool {
        let has_turn = other.entry.fits && timers.is_before(self.turn_end(other));
        let fits = match other.urgency {
            Urgency::Lacking => self.has_room_for(other),
            Urgency::Replacement | Urgency::Returning => other.entry.fits,
        };
        if other.is_confined {
            false
        } else if other.urgency != Urgency::of(entry) {
            other.urgency < Urgency::of(entry) && fits
        } else {
            let has_own_turn = entry.fits && timers.is_before(entry.wait_end(self.wait));
            let is_first = !has_own_turn || self.is_older(other, entry);
            has_turn && is_first && entry.state != State::Loading
        }
    }

    /// Returns whether the extra group of `entry` must keep its scheduling gate for another group.
    ///
    /// A replacement waits only for a group that is taking free nodes, or may be about to. If no
    /// node is free, all replacements start, so that a node autoscaler sees their pods. A returning
    /// index waits for every group that is ahead and wants nodes.
    // Test: `extra_groups_start_in_the_order_of_their_urgency`.
    pub(super) fn must_wait(&self, entry: &Replacement, priority: i32, timers: &Timers) -> bool {
        let is_returning = Urgency::of(entry) == Urgency::Returning;
        self.rivals(entry, priority)
            .filter(|it| self.is_ahead(it, entry) && timers.is_before(self.turn_end(it)))
            .any(|other| {
                let is_first = is_returning || self.is_older(other, entry);
                match other.entry.state {
                    _ if other.is_unschedulable => {
                        is_returning
                            || (other.occupies_any(&self.spare)
                                && self.goes_before(other, entry, timers))
                    }
                    State::WaitingForTurn => is_first,
                    State::Starting => {
                        (is_first && timers.is_before(settled(other.entry.progress_time)))
                            || (is_returning && other.urgency < Urgency::Returning)
                            || self.goes_before(other, entry, timers)
                    }
                    // The group is about to be scheduled, or has just released its nodes. If it
                    // does not fit, it waits for more nodes to become empty.
                    State::WaitingForNodes => is_returning && other.entry.empty_nodes.is_none(),
                    _ => false,
                }
            })
    }

    /// Returns whether a replacement that is ahead of `entry` has its nodes. Once that eviction
    /// ends, with or without an available replacement, the evicted group frees nodes.
    // Test: `replacement_that_never_loads_does_not_use_up_the_wait_of_another`.
    pub(super) fn is_behind_a_load(&self, entry: &Replacement, timers: &Timers) -> bool {
        self.others(entry).any(|it| {
            self.is_ahead(it, entry)
                && it.entry.reached >= Milestone::Scheduled
                && timers.is_before(self.turn_end(it))
        })
    }

    /// Returns whether a more urgent group waits for nodes that `group`, the extra group of
    /// `entry`, occupies.
    ///
    /// lws cannot know whether the scheduler will use those nodes. So it releases them again for
    /// the same group only if that group has gained a node since.
    // Test: `extra_group_releases_its_nodes_to_a_more_urgent_group_that_fits`.
    pub(super) fn is_in_the_way(
        &self,
        entry: &Replacement,
        group: &Group,
        timers: &Timers,
    ) -> bool {
        let last_release = entry.release_time.map(Timestamp::as_second);
        self.rivals(entry, group.leader.priority).any(|other| {
            other.is_unschedulable
                && other.changed_at.map(Timestamp::as_second) > last_release
                && group.pods().any(|pod| other.pool.contains(&pod.node))
                && self.goes_before(other, entry, timers)
        })
    }

    /// Returns the last progress of the groups that are older than `entry`, or have overtaken it.
    pub(super) fn last_progress(&self, entry: &Replacement) -> Option<Timestamp> {
        self.others(entry)
            .filter(|it| self.is_ahead(it, entry))
            .filter(|it| self.is_older(it, entry) || it.entry.reached >= Milestone::Scheduled)
            .map(|it| it.entry.progress_time)
            .max()
    }
}

/// Reads the groups of one set that compete for the nodes in `own_pool`.
struct Observer<'a> {
    set: &'a Lws,
    pool: Arc<Pool>,
    own_pool: &'a Pool,
    cache: &'a Cache,
}

impl Observer<'_> {
    fn contenders(&self) -> Vec<Contender> {
        let entries = self.cache.replacements_of(self.set);
        let pod = |name: &str| self.cache.pod(&self.set.key().sibling(name));
        let mut contenders = Vec::new();
        for entry in entries {
            let extra = entry.extra_group().and_then(pod);
            if entry.extra_group().is_some() || entry.state == State::Starting {
                let priority = extra.or(pod(&entry.group)).map_or(0, |it| it.priority);
                let members = extra.map(|leader| self.cache.group(leader));
                // The stored state lags behind the eviction of a partially scheduled group. The
                // group starts again, and must keep its place meanwhile.
                // Test: `extra_groups_start_in_the_order_of_their_urgency`.
                let mut entry = entry.clone();
                if entry.state == State::WaitingForNodes
                    && extra.is_some_and(|it| it.meta.is_terminating())
                {
                    entry.state = State::Starting;
                }
                contenders.push(self.contender(entry, priority, members.as_ref()));
            }
        }
        contenders.extend(self.lacking(entries));
        contenders
    }

    /// Returns a group that the set needs, and that has no nodes or is about to be recreated.
    ///
    /// Only a group of a revision that has served outranks the extra groups of other sets. One
    /// group stands for the set, so that a tenant gains nothing from a large `spec.replicas`.
    // Tests: `only_a_group_that_has_served_outranks_a_replacement`,
    // `crash_while_an_index_waits_on_a_full_pool`.
    fn lacking(&self, entries: &[Replacement]) -> Option<Contender> {
        let is_needed = |leader: &Pod| {
            let name = &*leader.key().name;
            has_served(self.set, leader.meta.label(label::REVISION), self.cache)
                && !entries.iter().any(|it| it.extra_group() == Some(name))
        };
        let unschedulable = Shortages::observe(self.set, self.cache)
            .groups
            .into_iter()
            .filter(|it| it.lacks(Lack::Nodes) && is_needed(&it.members.leader))
            .map(|it| it.members)
            .max_by_key(|it| count(it.pods().filter(|it| it.is_bound())));
        let (group, state) = match unschedulable {
            Some(group) => (group, State::WaitingForNodes),
            None => (self.restarting(is_needed)?, State::Starting),
        };
        let since = group.leader.deleted_at().or(changed_at(&group));
        let entry = Replacement {
            state,
            ..Replacement::new("", Cause::Recreation, since.unwrap_or_default())
        };
        Some(Contender {
            urgency: Urgency::Lacking,
            ..self.contender(entry, group.leader.priority, Some(&group))
        })
    }

    /// Returns a group whose pods are leaving or have yet to be scheduled, if the set lacks ready
    /// groups.
    fn restarting(&self, is_needed: impl Fn(&Pod) -> bool) -> Option<Group> {
        if !self.set.lacks_ready_groups() {
            return None;
        }
        let leaders = self.cache.leaders_of(self.set.key());
        leaders
            .filter(|leader| !leader.is_exhausted() && is_needed(leader))
            .map(|leader| self.cache.group(leader))
            .find(|group| group.placement(self.set).is_in_transit())
    }

    fn contender(&self, entry: Replacement, priority: i32, group: Option<&Group>) -> Contender {
        let pods = group
            .into_iter()
            .flat_map(|it| it.workers.iter().chain([&it.leader]));
        let shortage = group.and_then(|it| Shortage::of(it, self.set, self.cache));
        Contender {
            set: self.set.key().clone(),
            urgency: Urgency::of(&entry),
            entry,
            is_unschedulable: shortage.as_ref().is_some_and(|it| it.lacks(Lack::Nodes)),
            wait: self.set.replacement_wait(),
            priority,
            requests: GroupRequests::of(&self.set.spec),
            scheduled: pods
                .filter(|pod| self.own_pool.contains(&pod.node))
                .cloned()
                .collect(),
            changed_at: group.and_then(changed_at),
            is_confined: shortage.is_some_and(|it| it.is_confined() || it.lacks(Lack::Volumes)),
            pool: self.pool.clone(),
        }
    }
}

/// Returns how much the extra groups occupy of each resource that all `contenders` request. A group
/// cannot show how much its nodes have of a device that it does not use. If the contenders share no
/// device, the result counts pods.
// Test: `device_that_only_one_set_requests_does_not_decide_what_fits`.
fn spare(contenders: &[Contender]) -> BTreeMap<String, u64> {
    let candidates = contenders
        .iter()
        .take(1)
        .flat_map(|it| it.requests.resources());
    let is_shared = |resource: &&str| contenders.iter().all(|it| it.requests.total(resource) > 0);
    let mut resources = Vec::from_iter(candidates.filter(is_shared));
    if resources.is_empty() {
        resources.push(PODS);
    }
    let amounts = resources.into_iter().map(|resource| {
        let extra = contenders
            .iter()
            .filter(|it| it.urgency != Urgency::Lacking);
        let occupied = extra.map(|it| it.occupied(resource));
        (resource.to_owned(), occupied.fold(0, u64::saturating_add))
    });
    amounts.collect()
}

/// Returns when the leader of `group` was created, or one of its pods was last bound.
pub(super) fn changed_at(group: &Group) -> Option<Timestamp> {
    let bindings = group.pods().filter_map(|pod| pod.conditions.scheduled_at());
    bindings.chain(group.leader.meta.creation_timestamp).max()
}

fn nodes_by_user(lws: &Lws, pool: &Pool, cache: &Cache) -> BTreeMap<Option<String>, u32> {
    let own_leader = |pod: &Pod| {
        let is_own = pod.meta.lws_key().as_ref() == Some(lws.key());
        cache
            .leader_of(pod)
            .filter(|_| is_own)
            .map(|it| &*it.key().name)
    };
    let mut nodes = BTreeMap::new();
    for node in pool.nodes().filter_map(|name| cache.node(name)) {
        let name = &node.meta.key.name;
        if node.is_cordoned || node.state.ready_since().is_none() {
            continue;
        }
        let mut leaders = cache.pods_on(name).map(|pod| own_leader(pod));
        let user = match leaders.next() {
            None => None,
            Some(Some(first)) if leaders.all(|it| it == Some(first)) => Some(first.to_owned()),
            Some(_) => continue,
        };
        *nodes.entry(user).or_insert(0) += 1;
    }
    nodes
}

/// Returns the time by which the scheduler has reacted to a change at `time`.
pub(super) fn settled(time: Timestamp) -> Timestamp {
    time.checked_add(SETTLE_TIME).unwrap_or(Timestamp::MAX)
}

pub(super) fn after(time: Timestamp, delay: SignedDuration) -> Timestamp {
    time.checked_add(delay).unwrap_or(Timestamp::MAX)
}
