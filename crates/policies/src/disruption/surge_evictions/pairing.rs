//! Decides which groups need a replacement, and which group replaces each of them.
//!
//! The surge groups of a set are interchangeable, so every reconcile assigns them again: the most
//! urgent entry gets the surge group that is furthest along.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use jiff::Timestamp;
use lws_api::leaderworkerset::GroupIdentity;
use lws_model::numbers::count;
use lws_model::state::replacements::{Cause, MAX_ENTRIES, Replacement, State};
use lws_model::{Timers, clock};

use super::{EvictionGroup, SurgeEvictions};

/// How far a rollout restricts the surge groups that a set may run for its replacements.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RolloutRestriction {
    /// There is no rollout, or it is stopped. The set may add groups of a revision that serves.
    AtRest,
    /// An Ordinal rollout has updated every group, but only its surge groups keep the set
    /// available, because an index lacks capacity. Those groups become replacements.
    LacksCapacity,
    /// A rollout waits to begin, or the set's DisaggregatedSet is rolling out. Scheduled surge
    /// groups stay, but an eviction gets no new one.
    Pending,
    /// The set's own rollout decides on all surge groups.
    Active,
}

/// The facts about a set's rollout that its replacements depend on.
#[derive(Clone, Copy, Debug)]
pub struct RolloutFacts {
    /// How the rollout restricts replacements.
    pub phase: RolloutRestriction,
    /// `maxSurge`, as a number of groups.
    pub max_surge: u32,
    /// How many groups above `spec.replicas` belong to a stopped rollout.
    pub surge_groups: u32,
}

/// An entry of the next annotation `replacements`.
#[derive(Clone, Debug, PartialEq)]
pub struct Pair {
    pub entry: Replacement,
    /// What the entry waits for if it gets no replacement. `None` if it has one, or if a Hash
    /// leader is about to be created for it.
    pub refused: Option<State>,
}

impl SurgeEvictions {
    /// Returns the groups that need a replacement, each with the group that replaces it.
    pub fn pair(&self, rollout: RolloutFacts, timers: &Timers) -> Vec<Pair> {
        let evictions = self.evictions(timers);
        if rollout.phase == RolloutRestriction::Active {
            let waiting = evictions.into_iter();
            return Vec::from_iter(waiting.map(|it| refuse(it, State::WaitingForRollout)));
        }
        let mut pairing = Pairing {
            set: self,
            surge_groups: self.surge_groups(rollout, timers),
            next_index: self.desired.saturating_add(rollout.surge_groups),
            rollout,
            pairs: Vec::new(),
            timers,
        };
        // A group that is down needs a surge group more than one that still serves.
        let (recorded, others): (Vec<_>, Vec<_>) = self
            .absent_indexes(rollout.phase, timers)
            .into_iter()
            .partition(|it| it.cause != Cause::Recreation || self.entry(&it.group).is_some());
        pairing.add_indexes(recorded);
        pairing.add_evictions(evictions);
        pairing.add_indexes(others);
        pairing.pairs.truncate(MAX_ENTRIES);
        pairing.pairs
    }

    /// Returns the stored entry of `group` if it is an eviction just when `cause` is, or else a new
    /// entry.
    fn continued(&self, group: &str, cause: Cause, now: Timestamp) -> Replacement {
        let stored = self.entry(group).filter(|it| {
            (it.cause == Cause::Eviction) == (cause == Cause::Eviction)
                && !clock::is_implausible(it.progress_time, now)
        });
        match stored {
            Some(entry) => Replacement {
                cause,
                ..entry.clone()
            },
            None => Replacement::new(group, cause, now),
        }
    }

    /// Returns an entry for each group that a client waits to evict, oldest request first. A
    /// canceled drain comes last, so that another eviction can take over its surge group.
    fn evictions(&self, timers: &Timers) -> Vec<Replacement> {
        let mut entries = Vec::new();
        for group in self.marked(timers) {
            // An Ordinal group that is terminating continues as an absent index.
            if group.index.is_none() || !group.leader.meta.is_terminating() {
                let entry = self.continued(group.name(), Cause::Eviction, timers.now);
                entries.push((group.has_drain_ended, entry));
            }
        }
        entries.sort_by_key(|(has_drain_ended, entry)| (*has_drain_ended, entry.since));
        entries.into_iter().map(|(_, entry)| entry).collect()
    }

    /// Returns an entry for each Ordinal group that a surge group could stand in for.
    fn absent_indexes(&self, phase: RolloutRestriction, timers: &Timers) -> Vec<Replacement> {
        let has_surge_groups =
            self.eviction_surge > 0 || phase == RolloutRestriction::LacksCapacity;
        let mut names = BTreeSet::from_iter(self.groups.iter().map(|it| it.name().to_owned()));
        names.extend(self.stored.keys().cloned());
        // Include the indexes without a leader, which are about to be created. Each surge group can
        // stand in for only one, which bounds the work if `spec.replicas` is huge.
        let existing = count(self.groups.iter());
        names.extend((0..self.desired.min(existing)).map(|index| self.leader_name(index)));
        let mut entries = Vec::new();
        for name in names {
            if self.index_of(&name).is_none_or(|it| it >= self.desired) {
                continue;
            }
            let (group, stored) = (self.group(&name), self.entry(&name));
            let is_absent = group.is_none_or(|it| {
                if it.leader.meta.is_terminating() {
                    return true;
                }
                // A group that tolerates the cordon can return to the node that is being drained.
                // Test: `index_on_a_cordoned_node_does_not_replace_its_surge_group`.
                let has_returned_to_drain =
                    it.is_cordoned && stored.is_some_and(|it| it.cause != Cause::Eviction);
                !self.is_marked(it, timers) && (!it.is_available(timers) || has_returned_to_drain)
            });
            let cause = if group.is_some_and(|it| self.cannot_return(it, timers)) {
                Cause::StuckPod
            } else if stored.map_or(phase == RolloutRestriction::LacksCapacity, |it| {
                it.cause == Cause::Rollout
            }) {
                Cause::Rollout
            } else {
                Cause::Recreation
            };
            if is_absent && (has_surge_groups || stored.is_some() || cause == Cause::StuckPod) {
                entries.push(self.continued(&name, cause, timers.now));
            }
        }
        entries.sort_by_key(|entry| entry.since);
        entries
    }

    /// Returns the existing groups beyond `spec.replicas`, the most useful first.
    fn surge_groups(&self, rollout: RolloutFacts, timers: &Timers) -> VecDeque<&EvictionGroup> {
        // A group of a stopped rollout replaces nothing until its revision is known to work.
        // Test: `surge_group_of_a_stopped_rollout_replaces_a_group_only_if_its_revision_serves`.
        // Nor does a group that cannot start keep its nodes from a rollout, which may be the fix.
        // Test: `fix_replaces_a_surge_group_that_cannot_start`.
        let cannot_start =
            rollout.phase == RolloutRestriction::Pending && timers.has_passed(self.given_up_at());
        let live = self.groups.iter().filter(|it| {
            !it.leader.meta.is_terminating()
                && !it.leader.is_terminal()
                && (!cannot_start || it.may_serve(timers))
                && (rollout.surge_groups == 0 || it.has_proven_revision)
        });
        let mut groups = Vec::from_iter(live);
        match self.identity {
            GroupIdentity::Ordinal => groups.retain(|it| it.index >= Some(self.desired)),
            // Hash groups have no index. The surge groups are the recorded ones, and then the
            // youngest.
            GroupIdentity::Hash => {
                let waiting = self
                    .marked(timers)
                    .filter(|it| !it.leader.meta.is_terminating());
                let recorded = BTreeSet::from_iter(
                    waiting.filter_map(|it| self.entry(it.name())?.replacement.as_deref()),
                );
                // A group that has exceeded `maxGroupRestarts` keeps its replica, and the leader
                // that the ReplicaSet creates for it keeps its scheduling gate.
                let stopped = count(self.groups.iter().filter(|it| it.leader.is_exhausted()));
                for _ in 0..stopped {
                    if let Some(position) = groups.iter().position(|it| it.leader.is_gated()) {
                        groups.swap_remove(position);
                    }
                }
                let regular = self.desired.saturating_sub(stopped);
                let surplus = count(groups.iter()).saturating_sub(regular);
                groups.sort_by_key(|it| {
                    let youth = Reverse(it.leader.meta.creation_timestamp);
                    let is_started = !it.leader.is_gated();
                    (
                        !recorded.contains(it.name()),
                        it.marked_at.is_some(),
                        is_started,
                        youth,
                    )
                });
                groups.truncate(usize::try_from(surplus).unwrap_or(usize::MAX));
            }
        }
        groups.sort_by_key(|it| {
            (
                !it.may_serve(timers),
                !it.is_placed(),
                it.is_cordoned,
                it.index,
            )
        });
        groups.into()
    }
}

/// The assignment of surge groups to entries, while it is being built.
struct Pairing<'a> {
    set: &'a SurgeEvictions,
    rollout: RolloutFacts,
    /// The surge groups that no entry has taken yet.
    surge_groups: VecDeque<&'a EvictionGroup>,
    /// The lowest Ordinal index that a new surge group could have.
    next_index: u32,
    pairs: Vec<Pair>,
    timers: &'a Timers,
}

impl Pairing<'_> {
    /// Pairs Ordinal groups that are not available with surge groups, and drops the other entries.
    fn add_indexes(&mut self, entries: Vec<Replacement>) {
        let mut stuck = 0;
        for mut entry in entries {
            let next = self.surge_groups.front();
            let keeps = next.is_some_and(|it| self.should_stand_in(it, &entry));
            // Add a group for a stuck pod even during the rollout of a DisaggregatedSet, because it
            // only makes up for the lost group.
            // Test: `index_that_cannot_return_gets_a_surge_group`.
            let is_stuck = entry.cause == Cause::StuckPod;
            if keeps || (is_stuck && stuck < self.limit()) {
                stuck += u32::from(is_stuck);
                entry.replacement = self.take();
                self.pairs.push(accept(entry));
            }
        }
    }

    /// Returns whether `surge_group` stays in place of the absent index of `entry`.
    // Test: `ordinal_surge_group_stays_while_it_serves_or_the_index_may_still_start`.
    fn should_stand_in(&self, surge_group: &EvictionGroup, entry: &Replacement) -> bool {
        let index = self.set.group(&entry.group);
        if index.is_some_and(|it| it.is_available(self.timers)) {
            return surge_group.is_available(self.timers) && !surge_group.is_cordoned;
        }
        // Only the index can serve a Service that selects it, so it gets the surge group's nodes.
        if entry.cause != Cause::Rollout
            && index.is_some_and(|it| it.has_own_service && it.is_unschedulable())
        {
            return false;
        }
        // A surge group that cannot start may occupy the nodes that the index lacks. So it is
        // removed once neither has served for a whole wait.
        let is_late = !surge_group.is_loading
            && entry.state != State::WaitingForTurn
            && self.timers.has_expired(entry.since, self.set.wait);
        surge_group.may_serve(self.timers)
            || (surge_group.is_placed() && (!is_late || index.is_some_and(|it| it.is_placed())))
    }

    /// Pairs each group that a client waits to evict with its replacement.
    fn add_evictions(&mut self, entries: Vec<Replacement>) {
        let set = self.set;
        let returning = self.pairs.iter().map(|it| &it.entry);
        let mut indexes = BTreeMap::from_iter(returning.filter_map(|entry| {
            Some((
                entry.replacement.clone()?,
                (entry.group.clone(), entry.cause),
            ))
        }));
        let mut started = 0;
        for mut entry in entries {
            let Some(group) = set.group(&entry.group) else {
                continue;
            };
            // The evicted Hash group needs nothing more. Its entry stays until it is gone.
            if group.leader.meta.is_terminating() {
                let state = entry.state;
                self.pairs.push(refuse(entry, state));
                continue;
            }
            // If a surge group is evicted in turn, the index that it stands in for replaces it.
            // Test: `evicted_surge_group_is_replaced_by_its_index`.
            let index = indexes.remove(&entry.group);
            if group.index >= Some(set.desired) && !matches!(index, Some((_, Cause::StuckPod))) {
                entry.replacement = Some(index.map_or_else(|| self.any_index(), |it| it.0));
                self.surge_groups.retain(|it| it.name() != entry.group);
                self.pairs.push(accept(entry));
                continue;
            }
            let is_scheduled = self.surge_groups.front().is_some_and(|it| it.is_placed());
            match self.obstacle(group, &entry, started) {
                // A canceled drain keeps no surge group, because another drain may need its nodes.
                Some(state) if !is_scheduled || state == State::Canceled => {
                    self.pairs.push(refuse(entry, state));
                }
                Some(_) | None => {
                    started += 1;
                    entry.replacement = self.take();
                    if let Some(name) = &entry.replacement {
                        indexes.insert(name.clone(), (entry.group.clone(), entry.cause));
                    }
                    self.pairs.push(accept(entry));
                }
            }
        }
    }

    /// Returns the regular group that must be available before a surge group may leave that stands
    /// in for no particular index.
    fn any_index(&self) -> String {
        let groups = self.set.groups.iter();
        let regular = groups.filter(|it| it.index < Some(self.set.desired));
        let chosen = regular.min_by_key(|it| (it.is_available(self.timers), it.is_cordoned));
        chosen.map_or_else(|| self.set.leader_name(0), |it| it.name().to_owned())
    }

    /// Returns why the eviction of `group` gets no surge group that is not scheduled yet. Such a
    /// group competes for nodes and quota, and counts as unavailable in a user's
    /// PodDisruptionBudget. `started` counts the evictions that have one.
    // Tests: `pending_surge_group_ends_with_its_drain`,
    // `unscheduled_surge_group_is_requested_only_while_its_eviction_waits_and_others_are_scheduled`.
    fn obstacle(&self, group: &EvictionGroup, entry: &Replacement, started: u32) -> Option<State> {
        let set = self.set;
        // If the policy allows no unavailable group, only a surge group can end the drain.
        let is_waiting = set.depends_on_surge_group
            || entry.state == State::Canceled
            || self.timers.is_before(entry.wait_end(set.wait));
        let has_returning_index = self
            .pairs
            .first()
            .is_some_and(|it| it.entry.cause != Cause::Eviction);
        if group.has_drain_ended {
            Some(State::Canceled)
        } else if self.rollout.phase == RolloutRestriction::Pending {
            Some(State::WaitingForRollout)
        } else if !is_waiting || set.lacks_nodes || set.desired == 0 {
            Some(State::WaitingForNodes)
        } else if entry.state == State::WaitingForQuota && has_returning_index {
            // The surge group and the index could each get a part of the quota. So let the index
            // return, and then take over the surge group that stands in for it.
            // Test: `two_drains_share_the_quota_for_one_surge_group`.
            Some(State::WaitingForQuota)
        } else {
            (started >= self.limit()).then_some(State::WaitingForTurn)
        }
    }

    /// Returns how many surge groups may be starting at once for one cause.
    fn limit(&self) -> u32 {
        self.rollout.max_surge.max(1)
    }

    /// Takes the most useful surge group, or the name of a new one. Returns `None` for a new Hash
    /// group, whose name is not known yet.
    fn take(&mut self) -> Option<String> {
        let set = self.set;
        if set.identity == GroupIdentity::Hash {
            return self.surge_groups.pop_front().map(|it| it.name().to_owned());
        }
        // A StatefulSet runs every index below its highest. So prefer a lower index that has no
        // group to a higher one that is not scheduled either.
        let next = self.surge_groups.front();
        if next.is_some_and(|it| it.is_placed() || it.index < Some(self.next_index)) {
            return self.surge_groups.pop_front().map(|it| it.name().to_owned());
        }
        loop {
            let name = set.leader_name(self.next_index);
            self.next_index = self.next_index.checked_add(1)?;
            if !set.group(&name).is_some_and(|it| it.is_placed()) {
                self.surge_groups.retain(|it| it.name() != name);
                return Some(name);
            }
        }
    }
}

fn accept(entry: Replacement) -> Pair {
    Pair {
        entry,
        refused: None,
    }
}

fn refuse(entry: Replacement, state: State) -> Pair {
    Pair {
        entry: Replacement {
            replacement: None,
            ..entry
        },
        refused: Some(state),
    }
}
