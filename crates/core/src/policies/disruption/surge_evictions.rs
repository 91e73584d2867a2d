//! Implements `waitForReplacementSeconds`, which starts the replacement of a group before the group
//! is evicted.
//!
//! Such a *surge eviction* has three steps. See `docs/design/evictions.md`.
//!
//! 1. The webhook refuses the first eviction, and *marks* the leader: it writes the time into the
//!    leader's eviction-request annotation.
//! 2. The LeaderWorkerSet controller adds a surge group, in its module `eviction_surge`.
//! 3. The webhook allows the client's retry once the surge group is available, or the wait is over.
//!
//! Nothing tells lws that a client has stopped retrying, so the annotation expires after twice the
//! wait, unless retries renew it. An unscheduled surge group is removed earlier, when the node is
//! uncordoned.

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

/// The minimum time for which the eviction-request annotation stays valid after
/// `waitForReplacementSeconds` has passed. Clients retry within 10 s, so the next retry is allowed
/// to proceed instead of starting another wait.
// Test: `annotation_of_a_short_wait_lasts_until_the_next_retry`.
const MIN_EXPIRY_DELAY: SignedDuration = SignedDuration::from_secs(15);

/// The state of a LeaderWorkerSet's *surge evictions*, which start a replacement (surge) group
/// before they evict a group. Empty if the set has neither `waitForReplacementSeconds` nor such a
/// surge group.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SurgeEvictions {
    /// `waitForReplacementSeconds`, or zero without that field.
    pub(crate) wait: SignedDuration,
    /// Whether the set is stalled, or its rollout is paused or partitioned. New evictions then do
    /// not wait for a surge group, but evictions that already wait continue to.
    // Test: `pause_does_not_end_a_wait_that_has_begun`.
    pub(crate) needs_user_action: bool,
    /// Whether the set or its DisaggregatedSet is in a rollout. lws then adds no surge group for an
    /// eviction.
    pub(crate) is_rolling: bool,
    /// Whether the policy allows an eviction only once a surge group is available. False unless an
    /// eviction was requested.
    pub(crate) depends_on_surge_group: bool,
    /// Whether nodes are short even without a surge group: one of the `spec.replicas` groups of
    /// this set, or of a competing role, is not scheduled. False unless an eviction was requested.
    pub lacks_nodes: bool,
    /// Another role whose pending groups would take the nodes of an evicted group. `None` unless an
    /// eviction was requested.
    pub(crate) overcommitted_role: Option<Box<str>>,
    /// The time since which the revision that a surge group would get [has been
    /// failing](Lws::is_failing).
    pub(crate) failing_since: Option<Timestamp>,
    /// Whether the set has surge groups of the old revision, because the new revision is failing,
    /// is stalled, or has a role that cannot serve.
    pub(crate) is_beside_failed_rollout: bool,
    /// Whether the set or role has only one replica in all slices together. False unless an
    /// eviction was requested.
    pub(crate) has_one_group: bool,
    /// Whether a ResourceQuota rejects a pod of the set.
    pub(crate) exceeds_quota: bool,
    /// `spec.replicas`.
    pub(crate) desired: u32,
    /// The number of replicas that lws has added to the leaders' StatefulSet or Deployment, to
    /// replace groups before their eviction.
    pub(crate) eviction_surge: u32,
    /// All groups, sorted by the time of their eviction request. Omits the indexes that a
    /// scale-down is removing.
    pub(crate) groups: Vec<ObservedGroup>,
}

/// The facts about one group that decide whether an eviction waits for a replacement (surge) group.
/// Surge groups are observed too.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ObservedGroup {
    pub leader: Arc<Pod>,
    /// The group index with `groupIdentity: Ordinal`, or `None` with `Hash`.
    pub index: Option<u32>,
    /// The time in the leader's eviction-request annotation, even if the annotation has expired.
    pub marked_at: Option<Timestamp>,
    /// Whether the group's eviction was requested, and one of its nodes is cordoned.
    pub is_drained: bool,
    /// Whether a drain requested the group's eviction, but none of its nodes is cordoned any more.
    pub has_drain_ended: bool,
    /// The time from which the group is available, or `None` if it is not serving.
    pub available_at: Option<Timestamp>,
    /// If the group has just become unready, the time until which it is still protected from
    /// eviction.
    pub newly_unready_until: Option<Timestamp>,
    /// Whether the group is scheduled. Workers that wait for a ready leader are not required.
    pub is_placed: bool,
    /// Whether the scheduler has found no node for a pod of the group.
    pub is_unschedulable: bool,
    /// Whether the group needs no further capacity, because it is scheduled or has exceeded
    /// `maxGroupRestarts`.
    pub needs_no_capacity: bool,
    /// The time at which lws stops waiting for this group to start: `waitForReplacementSeconds`
    /// after its last progress. `None` in these cases:
    ///
    /// - The group is serving.
    /// - The group is terminating, or the scheduler has yet to try it.
    /// - The group was recreated after its eviction, is scheduled, and is loading its model.
    pub start_timeout_at: Option<Timestamp>,
    /// The time from which a stuck pod, or a pod on a lost node, [blocks the
    /// replacement](Cache::blocks_replacement_at) of this Ordinal group. `None` for a surge group.
    pub cannot_return_at: Option<Timestamp>,
}

impl ObservedGroup {
    pub fn is_available(&self, now: Timestamp) -> bool {
        self.available_at.is_some_and(|time| time <= now)
    }

    pub fn has_start_timed_out(&self, now: Timestamp) -> bool {
        self.start_timeout_at.is_some_and(|time| time <= now)
    }
}

/// How far an eviction has progressed that first waits for a replacement (surge) group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SurgeEvictionStage {
    /// The leader has no valid eviction-request annotation, so no eviction is waiting yet.
    Unmarked,
    /// The eviction waits for a surge group, for at most this long.
    Waiting(SignedDuration),
    /// A surge group is available to replace this group, so the eviction may proceed.
    Replaced,
    /// `waitForReplacementSeconds` has passed, so only the PodDisruptionBudget protects the group.
    TimedOut,
}

impl SurgeEvictions {
    pub(crate) fn observe(lws: &Lws, cache: &Cache) -> Self {
        let workload = cache.leader_workload(lws);
        let eviction_surge = eviction_surge_of(lws, cache);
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
            // Skip an index that a scale-down is removing. Otherwise, its group would be kept as a
            // surge group.
            // Test:
            // `scheduled_ordinal_surge_group_stays_until_the_evicted_index_is_available_or_late`.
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
            let is_placed = placement.is_scheduled();
            // Decide whether this group is the evicted group's successor: scheduled, and newer than
            // the surge group. A successor gets no start timeout, because loading the model can
            // take long. Any other unready group gets one, because it may hang forever.
            let has_returned =
                is_placed && leader.meta.creation_timestamp > first_surge_group_created;
            let start_timeout_at = if available_at.is_some() || has_returned {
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
            groups.push(ObservedGroup {
                leader: leader.clone(),
                index,
                marked_at,
                is_drained,
                has_drain_ended: state::is_requested_by_drain(&leader.meta) && !is_drained,
                available_at,
                newly_unready_until: newly_unready_until(lws, &members, cache),
                is_placed,
                is_unschedulable: placement == Placement::Unschedulable,
                needs_no_capacity: needs_no_capacity(lws, &members),
                start_timeout_at,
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
            needs_user_action: stable.is_none() && needs_user_action(lws, is_rolling, cache),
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

    /// Returns how much longer the eviction of `group` must wait, which is negative once the wait
    /// is over. Returns `None` if the leader's eviction-request annotation is missing or has
    /// expired.
    pub(crate) fn time_left(
        &self,
        group: &ObservedGroup,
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

    /// Returns how long the eviction-request annotation stays valid after
    /// `waitForReplacementSeconds` has passed.
    fn expiry_delay(&self) -> SignedDuration {
        self.wait.max(MIN_EXPIRY_DELAY)
    }

    /// Returns a new time for the eviction-request annotation of `leader`, if the annotation needs
    /// renewal. The time is backdated, so that `waitForReplacementSeconds` does not start again. If
    /// the annotation expired while a budget blocks the drain, lws would remove the surge group.
    // Test: `eviction_of_a_worker_marks_the_leader_and_waits_unless_it_is_urgent_or_a_dry_run`.
    pub(crate) fn renewal(&self, leader: &Pod, now: Timestamp) -> Option<Timestamp> {
        let renewed = now.checked_sub(self.wait).ok()?;
        let elapsed = renewed.duration_since(state::eviction_requested_at(&leader.meta)?);
        (elapsed > self.expiry_delay() / 3).then_some(renewed)
    }

    /// Returns the groups whose leader has a valid eviction-request annotation, oldest request
    /// first. Includes terminating groups.
    pub(crate) fn marked(&self, now: Timestamp) -> impl Iterator<Item = &ObservedGroup> {
        let groups = self.groups.iter();
        groups.filter(move |group| self.time_left(group, now).is_some())
    }

    /// Counts the Ordinal groups that get a surge group because a stuck or lost pod blocks their
    /// replacement.
    pub(crate) fn lost_indexes(&self, now: Timestamp) -> u32 {
        if self.wait.is_zero() || self.needs_user_action {
            return 0;
        }
        let times = self.groups.iter().filter_map(|it| it.cannot_return_at);
        count(times.filter(|time| *time <= now))
    }

    /// Returns whether the set has a surge group for an eviction, or would get one if no rollout
    /// were in progress.
    pub(crate) fn needs_surge_group(&self, now: Timestamp) -> bool {
        self.eviction_surge > 0
            || self.lost_indexes(now) > 0
            || self.marked(now).any(|it| !it.has_drain_ended)
    }

    /// Returns the available groups, including surge groups.
    pub(crate) fn available(&self, now: Timestamp) -> impl Iterator<Item = &ObservedGroup> {
        self.groups.iter().filter(move |it| it.is_available(now))
    }

    /// Returns how far the eviction of `leader` is in its wait for a replacement (surge) group.
    /// Returns `None` if the eviction need not wait at all.
    // Test: `group_waits_until_it_has_its_own_surge_group_or_the_wait_is_over`.
    pub(crate) fn stage(&self, leader: &Pod, now: Timestamp) -> Option<SurgeEvictionStage> {
        let is_requested = |group: &ObservedGroup| group.leader.meta.uid == leader.meta.uid;
        let group = self.groups.iter().find(|group| is_requested(group))?;
        // Test: `newly_unready_group_waits_for_a_surge_group_like_a_ready_one`.
        let is_newly_unready = group.newly_unready_until > Some(now);
        if self.wait.is_zero() || (group.available_at.is_none() && !is_newly_unready) {
            return None;
        }
        let Some(left) = self.time_left(group, now) else {
            return (!self.needs_user_action).then_some(SurgeEvictionStage::Unmarked);
        };
        // Count at most `eviction_surge` of the groups above `spec.replicas`. The rest belong to a
        // rollout, or are being scaled down.
        let available = count(self.available(now)).saturating_add(is_newly_unready.into());
        let above_replicas = available.saturating_sub(self.desired);
        let available_surge_groups = above_replicas.min(self.eviction_surge);
        // Reserve one surge group for each earlier eviction request, so that concurrent evictions
        // cannot share a surge group.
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

    /// Returns a message if the eviction of `leader` must still be refused after
    /// `waitForReplacementSeconds`. That happens if pending groups of another role would take the
    /// evicted group's nodes.
    pub(crate) fn reason_to_stay(&self, leader: &Pod) -> Option<String> {
        let (group, role) = (&leader.key().name, self.overcommitted_role.as_ref()?);
        Some(format!(
            "pending groups of role {role} would take the nodes of group {group}; add nodes, or \
             scale that role down"
        ))
    }

    /// Returns what the surge group lacks, "quota" or "nodes", for use in a message.
    // Test: `refusal_says_that_the_surge_group_has_no_nodes`.
    pub(crate) fn surge_group_lacks(&self) -> Option<&'static str> {
        let provided = count(self.groups.iter().filter(|group| group.needs_no_capacity));
        if self.eviction_surge == 0 || self.lacks_nodes || provided > self.desired {
            None
        } else if self.exceeds_quota {
            Some("quota")
        } else if self.groups.iter().any(|group| group.is_unschedulable) {
            Some("nodes")
        } else {
            None
        }
    }

    /// Returns the delay until the next timeout, such as the end of a wait or the expiry of an
    /// eviction-request annotation.
    pub(crate) fn requeue_after(&self, now: Timestamp) -> Option<Duration> {
        let marks = self.marked(now).filter_map(|group| group.marked_at);
        let ages = [self.wait, self.wait + self.expiry_delay()];
        let ends = marks.flat_map(|time| ages.map(|age| time.checked_add(age).ok()));
        let ends = ends.chain(self.groups.iter().map(|group| group.cannot_return_at));
        // The timeouts of unready groups only decide whether to keep a surge group, so ignore them
        // if there is none.
        if self.eviction_surge == 0 {
            return until_next(ends.flatten(), now);
        }
        let timeouts = self
            .groups
            .iter()
            .flat_map(|it| [it.start_timeout_at, it.newly_unready_until]);
        until_next(ends.chain(timeouts).flatten(), now)
    }
}

/// Returns whether a terminating group has a pod on a lost node. Such a pod cannot finish
/// terminating, so lws treats the group's eviction as finished.
// Test: `surge_eviction_ends_if_the_drained_node_is_lost`.
fn is_leaving_lost_node(group: &Members, cache: &Cache) -> bool {
    group.leader.meta.is_terminating() && group.pods().any(|pod| cache.lost_node_of(pod).is_some())
}

/// Returns another role whose pending groups would permanently take the nodes of an evicted group
/// of `lws`. Such a role has more pending groups than its `disruptionPolicy` allows to be down, for
/// example after a scale-up. The role of `lws` needs no check, because its own pending groups make
/// its budget refuse the eviction.
// Test: `drain_gives_no_nodes_to_the_scale_up_of_another_role`.
fn overcommitted_role(lws: &Lws, cache: &Cache) -> Option<Box<str>> {
    let mut waiting: BTreeMap<&str, u32> = BTreeMap::new();
    for peer in competing_peers(lws, cache) {
        let role = peer.meta.label(ds_label::ROLE);
        if role == lws.meta.label(ds_label::ROLE) || !cache.has_disruption_policy(peer) {
            continue;
        }
        let groups = waiting.entry(role).or_default();
        let lacking = count(Shortages::observe(peer, cache).groups.iter());
        *groups += lacking.saturating_sub(eviction_surge_of(peer, cache));
        if *groups > max_unavailable(peer, cache) {
            return Some(role.into());
        }
    }
    None
}

fn cannot_return_at(lws: &Lws, leader: &Pod, cache: &Cache) -> Option<Timestamp> {
    // A group that has exceeded `maxGroupRestarts` is meant to stay down, so it gets no surge
    // group.
    if leader.is_exhausted() {
        return None;
    }
    let pods = cache.pods_with_index(lws.key(), leader.meta.label(label::GROUP_INDEX));
    pods.filter(|pod| cache.is_member(lws, pod))
        .filter_map(|pod| cache.blocks_replacement_at(lws, pod))
        .min()
}

/// Returns `lws` and the sets that compete with it for nodes. Omits a revision that cannot serve
/// because one of its roles is down, since that revision must release its nodes anyway.
fn competing_peers<'a>(lws: &'a Lws, cache: &'a Cache) -> Vec<&'a Lws> {
    let mut peers = capacity::competing_peers(lws, cache);
    peers.retain(|peer| !has_unusable_role(peer, cache));
    peers
}

fn replicas_of_role(lws: &Lws, cache: &Cache) -> i32 {
    let sets = RoleScope::of(lws, cache).sets;
    let replicas = sets.iter().map(|set| set.spec.replicas());
    replicas.fold(0, i32::saturating_add)
}

/// Returns how many surge groups the set has been given for evictions.
pub(crate) fn eviction_surge_of(lws: &Lws, cache: &Cache) -> u32 {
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

/// Returns whether a group needs no further capacity: it is scheduled, or it has exceeded
/// `maxGroupRestarts` and stays down.
fn needs_no_capacity(lws: &Lws, group: &Members) -> bool {
    group.leader.is_exhausted() || group.placement(lws).is_scheduled()
}

/// Returns whether one of the `spec.replicas` groups of `lws` is missing or still needs capacity.
fn lacks_nodes(lws: &Lws, cache: &Cache) -> bool {
    let desired = unsigned(lws.spec.replicas());
    let provided = cache
        .leaders_of(lws.key())
        .filter(|leader| cache.is_member(lws, leader) && index_of(lws, leader) < Some(desired))
        .filter(|leader| needs_no_capacity(lws, &cache.members(leader)));
    count(provided) < desired
}

/// Returns the last time at which a pod of the group was created, bound or found unschedulable.
/// Returns `None` if the group is terminating, or the scheduler has yet to try its pods.
fn last_progress(lws: &Lws, group: &Members) -> Option<Timestamp> {
    // A group that has exceeded `maxGroupRestarts` never starts again, so return a time that lets
    // its start time out. Otherwise, the surge group that stands in for it would stay until the
    // user acts.
    // Test: `scheduled_ordinal_surge_group_stays_until_the_evicted_index_is_available_or_late`.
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
    // Ignore `UpdateInProgress` if lws has restored the old template after a failed rollout. The
    // condition stays true then, although no rollout runs.
    let is_updating = find_true(&lws.status.conditions, UPDATE_IN_PROGRESS).is_some()
        && !stable.is_some_and(|it| it.is_in_use);
    workload.and_then(state::rollout_baseline).is_some()
        || is_updating
        || cache.peers_of(lws).any(runs_other_revision)
}

/// Returns whether the set is stalled, or its rollout is paused or partitioned. No surge group is
/// expected until the user acts, so an eviction should not wait for one.
// Tests: `no_group_waits_without_the_field_or_in_a_set_that_needs_user_action`,
// `no_group_waits_in_a_stopped_rollout_of_its_disaggregated_set`.
fn needs_user_action(lws: &Lws, is_rolling: bool, cache: &Cache) -> bool {
    let ds = RoleScope::of(lws, cache).role.map(|(ds, _)| ds);
    let is_ds_stopped = ds.is_some_and(|ds| {
        state::is_ds_paused(&ds.meta) || find_true(&ds.status.conditions, STALLED).is_some()
    });
    let is_stopped = is_ds_stopped || state::is_lws_paused(&lws.meta) || lws.spec.partition() > 0;
    (is_rolling && is_stopped) || find_true(&lws.status.conditions, STALLED).is_some()
}

#[cfg(test)]
pub(crate) mod tests;
