//! Starts the replacement of a group before its eviction, under `waitForReplacementSeconds`.
//!
//! A *move* has these steps. See `docs/design/evictions.md`.
//!
//! 1. The webhook refuses the first eviction, and *marks* the leader with the time.
//! 2. The LeaderWorkerSet controller adds a *spare* group: see its module `eviction_surge`.
//! 3. The client's retry passes once the spare is available, or the wait is over.
//!
//! Nothing tells lws that an eviction was given up, so a mark expires after twice the wait, unless
//! the client keeps retrying. A spare without nodes ends earlier, when the node is uncordoned.

mod rollout_wait;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use lws_api::leaderworkerset::GroupIdentity;
use lws_api::names::{ds_label, label};

use super::groups::{is_drained, is_serving, max_unavailable, newly_unready_until};
use crate::cache::{Cache, RoleScope};
use crate::model::availability::until_next;
use crate::model::numbers::{count, unsigned};
use crate::model::{IgnoredContainers, Lws, Members, Meta, Placement, Pod, clock, state};
use crate::policies::capacity::{self, Shortages, StableRevision, has_unusable_role};
use crate::status::conditions::{STALLED, UPDATE_IN_PROGRESS, find_true};

/// A mark outlasts the wait by at least this time, so that a retry finds the wait over. Clients
/// retry within 10 s.
// Test: `mark_of_a_short_wait_lasts_until_the_next_retry`.
const MIN_EXPIRY_DELAY: SignedDuration = SignedDuration::from_secs(15);

/// The state of the moves of one LeaderWorkerSet. It has no groups unless the set uses moves.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SurgeEvictions {
    /// `waitForReplacementSeconds`, or zero without that field.
    pub(crate) wait: SignedDuration,
    /// The set [needs its user](needs_user), so no eviction begins to wait. A wait that has begun
    /// continues.
    // Test: `pause_does_not_end_a_wait_that_has_begun`.
    pub(crate) needs_user: bool,
    /// The set or its DisaggregatedSet has a rollout, whose limits leave no room for a spare.
    pub(crate) is_rolling: bool,
    /// A group is marked, and the policy lets none go without a spare.
    pub(crate) depends_on_surge_group: bool,
    /// A group is marked, and a desired group that competes with a spare lacks nodes.
    pub lacks_nodes: bool,
    /// A group is marked, and this [other role](overcommitted_role) would take its nodes.
    pub(crate) overcommitted_role: Option<Box<str>>,
    /// The time since which the revision of the spares [is failing](Lws::is_failing).
    pub(crate) failing_since: Option<Timestamp>,
    /// A new revision gives way to the spares.
    pub(crate) is_beside_failed_rollout: bool,
    /// A group is marked, and the set or its role has no other group in any slice.
    pub(crate) has_one_group: bool,
    /// See [`Lws::exceeds_quota`].
    pub(crate) exceeds_quota: bool,
    /// `spec.replicas`.
    pub(crate) desired: u32,
    /// The spare groups that the leader workload asks for.
    pub(crate) eviction_surge: u32,
    /// The groups by the time of their mark, without the indexes that a scale-down removes.
    pub(crate) groups: Vec<EvictionCandidate>,
}

/// One group of [`SurgeEvictions`].
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct EvictionCandidate {
    pub leader: Arc<Pod>,
    /// The index, with `groupIdentity: Ordinal`.
    pub index: Option<u32>,
    /// The time in its mark, which may have expired.
    pub marked_at: Option<Timestamp>,
    /// It has a mark, and one of its nodes is cordoned.
    pub is_drained: bool,
    /// A drain has marked it, and none of its nodes is cordoned any more.
    pub has_drain_ended: bool,
    /// The time from which it is available, or `None` unless it is serving.
    pub available_at: Option<Timestamp>,
    /// See [`newly_unready_until`].
    pub newly_unready_until: Option<Timestamp>,
    /// It has all the nodes that it needs for now.
    pub is_placed: bool,
    /// The scheduler has found no node for one of its pods.
    pub is_unschedulable: bool,
    /// It [is settled](is_settled).
    pub is_settled: bool,
    /// The time from which it is *late*: it is not serving, and its start has made no progress
    /// for `waitForReplacementSeconds`. `None` if it is serving, has yet to ask for room, or has
    /// returned after the start of a spare and is loading.
    pub late_at: Option<Timestamp>,
    /// The time from which this desired Ordinal index *cannot return*, because a pod
    /// [holds its name](Cache::blocks_replacement_at).
    pub cannot_return_at: Option<Timestamp>,
}

impl EvictionCandidate {
    pub fn is_available(&self, now: Timestamp) -> bool {
        self.available_at.is_some_and(|time| time <= now)
    }

    pub fn is_late(&self, now: Timestamp) -> bool {
        self.late_at.is_some_and(|time| time <= now)
    }
}

/// The point that the move of a serving group has reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SurgeEvictionStage {
    /// No eviction waits for the group.
    Unmarked,
    /// The eviction is refused for at most this long.
    Waiting(SignedDuration),
    /// A spare is available for this group, so its eviction costs nothing.
    Replaced,
    /// The wait is over, so only the budget protects the group.
    TimedOut,
}

impl SurgeEvictions {
    pub(crate) fn observe(lws: &Lws, cache: &Cache) -> Self {
        let workload = cache.leader_workload(lws);
        let eviction_surge = workload.map_or(0, state::surge_eviction_replicas);
        if lws.replacement_wait().is_none() && eviction_surge == 0 {
            return Self::default();
        }
        let desired = unsigned(lws.spec.replicas());
        let wait = lws.replacement_wait().unwrap_or_default();
        let ignored = IgnoredContainers::of(lws.spec.failure_policy.as_ref());
        let first_surge_group_created = cache
            .leaders_of(lws.key())
            .filter(|leader| index_of(lws, leader) >= Some(desired))
            .filter_map(|leader| leader.meta.creation_timestamp)
            .min();
        let mut groups = Vec::new();
        for leader in cache.leaders_of(lws.key()) {
            let index = index_of(lws, leader);
            // If a scale-down removes an index, its group is left out. It would otherwise be kept
            // as a spare. Test:
            // `ordinal_spare_with_nodes_stays_until_the_evicted_index_is_available_or_late`.
            if !cache.is_member(lws, leader)
                || index >= Some(desired.saturating_add(eviction_surge))
            {
                continue;
            }
            let members = cache.members(leader);
            let available_at = if is_serving(lws, leader, cache) {
                let view = cache.group_view(leader);
                view.available_at(&members.workers, &ignored, lws.spec.min_ready_seconds)
            } else {
                None
            };
            let placement = members.placement(lws);
            let is_placed = placement.has_nodes();
            // The load of an evicted group can take longer than the wait. A group that is older
            // than the spare was not evicted for it, and may hang for good.
            let has_returned =
                is_placed && leader.meta.creation_timestamp > first_surge_group_created;
            let late_at = if available_at.is_some() || has_returned {
                None
            } else {
                last_progress(lws, &members).and_then(|it| it.checked_add(wait).ok())
            };
            let marked_at = if is_leaving_lost_node(&members, cache) {
                None
            } else {
                state::eviction_requested_at(&leader.meta)
            };
            let is_drained = marked_at.is_some() && is_drained(&members, cache);
            groups.push(EvictionCandidate {
                leader: leader.clone(),
                index,
                marked_at,
                is_drained,
                has_drain_ended: state::is_requested_by_drain(&leader.meta) && !is_drained,
                available_at,
                newly_unready_until: newly_unready_until(lws, &members, cache),
                is_placed,
                is_unschedulable: placement == Placement::Unschedulable,
                is_settled: is_settled(lws, &members),
                late_at,
                cannot_return_at: match index {
                    Some(index) if index < desired && available_at.is_none() => {
                        cannot_return_at(lws, leader, cache)
                    }
                    Some(_) | None => None,
                },
            });
        }
        groups.sort_by_key(|group| group.marked_at);
        let stable = StableRevision::observe(lws, cache);
        let is_rolling = is_rolling(lws, workload, stable.as_ref(), cache);
        let is_marked = groups.iter().any(|group| group.marked_at.is_some());
        Self {
            wait,
            needs_user: stable.is_none() && needs_user(lws, is_rolling, cache),
            is_rolling,
            depends_on_surge_group: is_marked && max_unavailable(lws, cache) == 0,
            lacks_nodes: is_marked
                && competing_peers(lws, cache)
                    .into_iter()
                    .any(|set| lacks_nodes(set, cache)),
            overcommitted_role: if is_marked {
                overcommitted_role(lws, cache)
            } else {
                None
            },
            failing_since: workload.and_then(|it| lws.failing_since(it.label(label::REVISION))),
            is_beside_failed_rollout: eviction_surge > 0
                && (stable.is_some() || cache.peers_of(lws).any(|it| has_unusable_role(it, cache))),
            has_one_group: is_marked && replicas_of_role(lws, cache) == 1,
            exceeds_quota: lws.exceeds_quota(),
            desired,
            eviction_surge,
            groups,
        }
    }

    /// Returns the time that the eviction of `group` has yet to wait, which is negative once the
    /// wait is over. Returns `None` if the group has no valid mark.
    pub(crate) fn time_left(
        &self,
        group: &EvictionCandidate,
        now: Timestamp,
    ) -> Option<SignedDuration> {
        let marked_at = group.marked_at?;
        let left = self.wait - now.duration_since(marked_at);
        if self.wait.is_zero()
            || -left >= self.expiry_delay()
            || clock::is_implausible(marked_at, now)
        {
            return None;
        }
        Some(left)
    }

    /// Returns the time from the end of the wait to the expiry of the mark.
    fn expiry_delay(&self) -> SignedDuration {
        self.wait.max(MIN_EXPIRY_DELAY)
    }

    /// Returns a later time for the mark of `leader`, if that nears its expiry. With the new time,
    /// the wait has just ended. Without a renewal, a drain that a budget blocks would lose its
    /// spare, and wait again.
    // Test: `eviction_of_a_worker_marks_the_leader_and_waits_unless_it_is_urgent_or_a_dry_run`.
    pub(crate) fn renewal(&self, leader: &Pod, now: Timestamp) -> Option<Timestamp> {
        let renewed = now.checked_sub(self.wait).ok()?;
        let elapsed = renewed.duration_since(state::eviction_requested_at(&leader.meta)?);
        (elapsed > self.expiry_delay() / 3).then_some(renewed)
    }

    /// Returns the groups with a valid mark, oldest first. That includes terminating ones.
    pub(crate) fn marked(&self, now: Timestamp) -> impl Iterator<Item = &EvictionCandidate> {
        let groups = self.groups.iter();
        groups.filter(move |group| self.time_left(group, now).is_some())
    }

    /// Counts the indexes that [cannot return](EvictionCandidate::cannot_return_at), and get a
    /// spare.
    pub(crate) fn lost_indexes(&self, now: Timestamp) -> u32 {
        if self.wait.is_zero() || self.needs_user {
            return 0;
        }
        let times = self.groups.iter().filter_map(|it| it.cannot_return_at);
        count(times.filter(|time| *time <= now))
    }

    /// Returns whether the set has a spare, or would get one without a rollout.
    pub(crate) fn needs_surge_group(&self, now: Timestamp) -> bool {
        self.eviction_surge > 0
            || self.lost_indexes(now) > 0
            || self.marked(now).any(|it| !it.has_drain_ended)
    }

    /// Returns the available groups, spares included.
    pub(crate) fn available(&self, now: Timestamp) -> impl Iterator<Item = &EvictionCandidate> {
        self.groups.iter().filter(move |it| it.is_available(now))
    }

    /// Returns the stage of the group of `leader`, or `None` if its eviction never waits.
    // Test: `group_waits_until_it_has_a_spare_of_its_own_or_the_wait_is_over`.
    pub(crate) fn stage(&self, leader: &Pod, now: Timestamp) -> Option<SurgeEvictionStage> {
        let is_requested = |group: &EvictionCandidate| group.leader.meta.uid == leader.meta.uid;
        let group = self.groups.iter().find(|group| is_requested(group))?;
        // Test: `newly_unready_group_moves_like_a_ready_one`.
        let is_newly_unready = group.newly_unready_until > Some(now);
        if self.wait.is_zero() || (group.available_at.is_none() && !is_newly_unready) {
            return None;
        }
        let Some(left) = self.time_left(group, now) else {
            return (!self.needs_user).then_some(SurgeEvictionStage::Unmarked);
        };
        // Any other group above the replicas belongs to a rollout, or is being scaled down.
        let available = count(self.available(now)).saturating_add(is_newly_unready.into());
        let above_replicas = available.saturating_sub(self.desired);
        let available_surge_groups = above_replicas.min(self.eviction_surge);
        // Each spare is reserved for one mark, so that concurrent evictions cannot share it.
        let older = self.marked(now).take_while(|other| !is_requested(other));
        let reserved = count(older.filter(|other| other.available_at.is_some()));
        Some(if reserved < available_surge_groups {
            SurgeEvictionStage::Replaced
        } else if left.is_positive() {
            SurgeEvictionStage::Waiting(left)
        } else {
            SurgeEvictionStage::TimedOut
        })
    }

    /// Returns why the eviction of `leader` keeps waiting although it has [timed
    /// out](SurgeEvictionStage::TimedOut), with the remedy.
    pub(crate) fn reason_to_stay(&self, leader: &Pod) -> Option<String> {
        let (group, role) = (&leader.key().name, self.overcommitted_role.as_ref()?);
        Some(format!(
            "pending groups of role {role} would take the nodes of group {group}; add nodes, or \
             scale that role down"
        ))
    }

    /// Returns what the spare has asked for in vain, as a word for a message.
    // Test: `refusal_says_that_the_spare_has_no_nodes`.
    pub(crate) fn surge_group_lacks(&self) -> Option<&'static str> {
        let settled = count(self.groups.iter().filter(|group| group.is_settled));
        if self.eviction_surge == 0 || self.lacks_nodes || settled > self.desired {
            None
        } else if self.exceeds_quota {
            Some("quota")
        } else if self.groups.iter().any(|group| group.is_unschedulable) {
            Some("nodes")
        } else {
            None
        }
    }

    /// Returns the delay until a wait ends, a mark expires or a group becomes late.
    pub(crate) fn requeue_after(&self, now: Timestamp) -> Option<Duration> {
        let marks = self.marked(now).filter_map(|group| group.marked_at);
        let ages = [self.wait, self.wait + self.expiry_delay()];
        let ends = marks.flat_map(|time| ages.map(|age| time.checked_add(age).ok()));
        let ends = ends.chain(self.groups.iter().map(|group| group.cannot_return_at));
        // A late group matters only for the decision to keep a spare.
        if self.eviction_surge == 0 {
            return until_next(ends.flatten(), now);
        }
        let late = self
            .groups
            .iter()
            .flat_map(|it| [it.late_at, it.newly_unready_until]);
        until_next(ends.chain(late).flatten(), now)
    }
}

/// Returns whether an evicted group cannot finish terminating, because one of its nodes is lost. A
/// move that waited until it is gone would not end.
// Test: `move_ends_if_the_drained_node_is_lost`.
fn is_leaving_lost_node(group: &Members, cache: &Cache) -> bool {
    group.leader.meta.is_terminating() && group.pods().any(|pod| cache.lost_node_of(pod).is_some())
}

/// Returns another role that competes with `lws`, and in which more groups lack room than its
/// budget lets a drain evict, as after a scale-up. They would take the nodes of an evicted group
/// for good. Within one role, they use up the budget instead.
// Test: `drain_gives_no_nodes_to_the_scale_up_of_another_role`.
fn overcommitted_role(lws: &Lws, cache: &Cache) -> Option<Box<str>> {
    let mut waiting: BTreeMap<&str, u32> = BTreeMap::new();
    for peer in competing_peers(lws, cache) {
        let role = peer.meta.label(ds_label::ROLE);
        if role == lws.meta.label(ds_label::ROLE) || !cache.has_disruption_policy(peer) {
            continue;
        }
        let groups = waiting.entry(role).or_default();
        *groups +=
            groups_lacking_capacity(peer, cache).saturating_sub(eviction_surge_of(peer, cache));
        if *groups > max_unavailable(peer, cache) {
            return Some(role.into());
        }
    }
    None
}

fn cannot_return_at(lws: &Lws, leader: &Pod, cache: &Cache) -> Option<Timestamp> {
    // An exhausted group is meant to stay down.
    if leader.is_exhausted() {
        return None;
    }
    let pods = cache.pods_with_index(lws.key(), leader.meta.label(label::GROUP_INDEX));
    pods.filter(|pod| cache.is_member(lws, pod))
        .filter_map(|pod| cache.blocks_replacement_at(lws, pod))
        .min()
}

/// Returns the sets that compete with `lws` for nodes, except those that give way.
fn competing_peers<'a>(lws: &'a Lws, cache: &'a Cache) -> Vec<&'a Lws> {
    let mut peers = capacity::competing_peers(lws, cache);
    peers.retain(|peer| !has_unusable_role(peer, cache));
    peers
}

fn groups_lacking_capacity(lws: &Lws, cache: &Cache) -> u32 {
    count(Shortages::observe(lws, cache).groups.iter())
}

fn replicas_of_role(lws: &Lws, cache: &Cache) -> i32 {
    let sets = RoleScope::of(lws, cache).sets;
    let replicas = sets.iter().map(|set| set.spec.replicas());
    replicas.fold(0, i32::saturating_add)
}

fn eviction_surge_of(lws: &Lws, cache: &Cache) -> u32 {
    cache
        .leader_workload(lws)
        .map_or(0, state::surge_eviction_replicas)
}

fn index_of(lws: &Lws, leader: &Pod) -> Option<u32> {
    match lws.spec.group_identity() {
        GroupIdentity::Ordinal => leader.meta.group_index(),
        GroupIdentity::Hash => None,
    }
}

/// Returns whether a group fills its place without asking for room. An exhausted group does,
/// although it has no nodes.
fn is_settled(lws: &Lws, group: &Members) -> bool {
    group.leader.is_exhausted() || group.placement(lws).has_nodes()
}

/// Returns whether a desired group of `lws` asks for room, or is about to.
fn lacks_nodes(lws: &Lws, cache: &Cache) -> bool {
    let desired = unsigned(lws.spec.replicas());
    let settled = cache
        .leaders_of(lws.key())
        .filter(|leader| cache.is_member(lws, leader) && index_of(lws, leader) < Some(desired))
        .filter(|leader| is_settled(lws, &cache.members(leader)));
    count(settled) < desired
}

/// Returns the last time at which a pod of a group was created, or got its answer from the
/// scheduler. Returns `None` while the group is leaving, or the scheduler has yet to see its pods.
fn last_progress(lws: &Lws, group: &Members) -> Option<Timestamp> {
    // An exhausted group has ended too, but does not return by itself. It must become late, or
    // its spare would stay until the user acts. Test:
    // `ordinal_spare_with_nodes_stays_until_the_evicted_index_is_available_or_late`.
    if group.placement(lws).is_in_transit() && !group.leader.is_exhausted() {
        return None;
    }
    let times = group.pods().flat_map(|pod| {
        [
            pod.meta.creation_timestamp,
            pod.unschedulable_since,
            pod.conditions.scheduled_at(),
        ]
    });
    times.flatten().max()
}

fn is_rolling(
    lws: &Lws,
    workload: Option<&Meta>,
    stable: Option<&StableRevision>,
    cache: &Cache,
) -> bool {
    let revision = lws.meta.label(ds_label::REVISION);
    let runs_other_revision = |peer: &Lws| {
        peer.spec.replicas() > 0
            && peer.meta.label(ds_label::REVISION) != revision
            && !has_unusable_role(peer, cache)
    };
    // The condition refers to the template of the spec, also while the set runs its stable
    // revision.
    let is_updating = find_true(&lws.status.conditions, UPDATE_IN_PROGRESS).is_some()
        && !stable.is_some_and(|it| it.is_in_use);
    workload.and_then(state::rollout_baseline).is_some()
        || is_updating
        || cache.peers_of(lws).any(runs_other_revision)
}

/// Returns whether no replacement is expected until the user acts, so that waiting would not help.
// Tests:
// `no_group_waits_without_the_field_or_in_a_set_that_needs_its_user`, `no_group_waits_in_a_stopped_rollout_of_its_disaggregated_set`.
fn needs_user(lws: &Lws, is_rolling: bool, cache: &Cache) -> bool {
    let ds = RoleScope::of(lws, cache).role.map(|(ds, _)| ds);
    let is_ds_stopped = ds.is_some_and(|ds| {
        state::is_ds_paused(&ds.meta) || find_true(&ds.status.conditions, STALLED).is_some()
    });
    let is_stopped = is_ds_stopped || state::is_lws_paused(&lws.meta) || lws.spec.partition() > 0;
    (is_rolling && is_stopped) || find_true(&lws.status.conditions, STALLED).is_some()
}

#[cfg(test)]
pub(crate) mod tests;
