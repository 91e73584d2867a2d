//! Implements `waitForReplacementSeconds`, which starts the replacement of a group before the group
//! is evicted.
//!
//! Such a *surge eviction* has three steps. See `docs/design/evictions.md`.
//!
//! 1. The webhook refuses the first eviction, and *marks* the leader: it writes the time into the
//!    leader's eviction-request annotation.
//! 2. The LeaderWorkerSet controller records a [`Replacement`], and adds a surge group for it.
//! 3. The webhook allows the client's retry once the replacement is available, or the wait is over.
//!
//! Nothing tells lws that a client has stopped retrying, so the annotation expires after twice the
//! wait, unless retries renew it. An unscheduled surge group is removed earlier, when the node is
//! uncordoned.
//!
//! # Reading order
//!
//! 1. `observe` reads a set's groups and its stored replacements into [`SurgeEvictions`].
//! 2. `pairing` decides which group replaces which.
//! 3. `progress` decides what each replacement waits for, and when its wait starts again.
//! 4. `queue` orders the groups of all sets that need the same nodes.

mod observe;
mod pairing;
mod progress;
mod queue;
mod release;

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use lws_api::leaderworkerset::GroupIdentity;
use lws_model::identity::parse_ordinal;
use lws_model::recovery::ROLLOUT_TOLERANCE;
use lws_model::state::replacements::{Cause, Replacement, State};
use lws_model::{Group, Placement, Pod, Timers, clock, state};

pub use self::observe::eviction_surge_of;
pub use self::pairing::{RolloutFacts, RolloutRestriction};
pub use self::progress::Replacements;
pub use self::queue::Queue;
use self::queue::after;
pub use self::release::release;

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
    /// The name of the set.
    name: Arc<str>,
    identity: GroupIdentity,
    /// `waitForReplacementSeconds`, or zero without that field.
    pub wait: SignedDuration,
    /// Whether the set's DisaggregatedSet is rolling out its slice, or waits to begin.
    pub is_parent_rolling: bool,
    /// The last time at which a group of the set or its slice was scheduled, unless its revision is
    /// failing. `None` unless an eviction was requested.
    last_rollout_step: Option<Timestamp>,
    /// Whether the policy allows an eviction only once a surge group is available. False unless an
    /// eviction was requested.
    pub depends_on_surge_group: bool,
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
    pub is_beside_failed_rollout: bool,
    /// Whether the set or role has only one replica in all slices together. False unless an
    /// eviction was requested.
    pub has_one_group: bool,
    /// Whether a ResourceQuota rejects a pod of the set.
    pub(crate) exceeds_quota: bool,
    /// `spec.replicas`.
    pub desired: u32,
    /// The number of replicas that lws has added to the leaders' StatefulSet or Deployment, to
    /// replace groups before their eviction.
    pub eviction_surge: u32,
    /// The entries of the annotation `replacements`, by the name of the replaced group's leader.
    pub(crate) stored: BTreeMap<String, Replacement>,
    /// All groups, sorted by name. Omits the indexes that a scale-down is removing.
    pub groups: Vec<EvictionGroup>,
}

/// The facts about one group that decide whether an eviction waits for a replacement (surge) group.
/// Surge groups are observed too.
#[derive(Clone, Debug, PartialEq)]
pub struct EvictionGroup {
    /// The pods of the group.
    pub group: Group,
    /// The group index with `groupIdentity: Ordinal`, or `None` with `Hash`.
    pub index: Option<u32>,
    /// The time in the leader's eviction-request annotation, even if the annotation has expired.
    pub marked_at: Option<Timestamp>,
    /// Whether a pod of the group is on a cordoned or deleted node.
    pub is_cordoned: bool,
    /// Whether a drain requested the group's eviction, but none of its nodes is cordoned any more.
    pub has_drain_ended: bool,
    /// The time from which the group is available, or `None` if it is not serving.
    pub available_at: Option<Timestamp>,
    /// If the group has just become unready, the time until which it is still protected from
    /// eviction.
    pub newly_unready_until: Option<Timestamp>,
    /// How far the group is scheduled.
    pub placement: Placement,
    /// Whether the group [is loading](Group::is_loading), if it is not ready.
    pub is_loading: bool,
    /// Whether some pods of the group occupy nodes or quota, and the others lack capacity.
    pub is_partially_scheduled: bool,
    /// Whether the group serves, or its revision has been available.
    pub has_proven_revision: bool,
    /// Whether a user's Service selects this Ordinal group by its name or index, so that no other
    /// group can stand in for it. Such a group gets no surge group, which could take its nodes.
    pub has_own_service: bool,
    /// The time from which a stuck pod, or a pod on a lost node, [blocks the
    /// replacement](lws_cache::Cache::blocks_replacement_at) of this Ordinal group. `None` for a
    /// surge group.
    pub cannot_return_at: Option<Timestamp>,
}

impl Deref for EvictionGroup {
    type Target = Group;

    fn deref(&self) -> &Group {
        &self.group
    }
}

impl EvictionGroup {
    /// Returns whether the group is scheduled. Workers that wait for a ready leader are not
    /// required.
    pub fn is_placed(&self) -> bool {
        self.placement.is_scheduled()
    }

    /// Returns whether the scheduler has found no node for a pod of the group.
    pub fn is_unschedulable(&self) -> bool {
        self.placement == Placement::Unschedulable
    }

    /// Returns whether the group has been ready for `minReadySeconds`.
    pub fn is_available(&self, timers: &Timers) -> bool {
        timers.has_passed(self.available_at)
    }

    /// Returns whether the group serves, or became unready so recently that it may only be busy.
    pub fn may_serve(&self, timers: &Timers) -> bool {
        self.available_at.is_some() || timers.is_before(self.newly_unready_until)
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
    /// Returns the group whose leader has this name.
    pub fn group(&self, name: &str) -> Option<&EvictionGroup> {
        let position = self.groups.binary_search_by(|it| it.name().cmp(name));
        self.groups.get(position.ok()?)
    }

    /// Returns the stored entry of the group whose leader has this name.
    fn entry(&self, name: &str) -> Option<&Replacement> {
        self.stored.get(name)
    }

    fn leader_name(&self, index: u32) -> String {
        format!("{}-{index}", self.name)
    }

    /// Returns the index of the Ordinal group whose leader has this name.
    pub fn index_of(&self, name: &str) -> Option<u32> {
        let (set, index) = parse_ordinal(name)?;
        let is_own = self.identity == GroupIdentity::Ordinal && *set == *self.name;
        is_own.then_some(index)
    }

    /// Returns when the eviction-request annotation of `group` expires.
    fn mark_expiry(&self, group: &EvictionGroup) -> Option<Timestamp> {
        Some(after(group.marked_at?, self.wait + self.expiry_delay()))
    }

    /// Returns whether the leader of `group` has a valid eviction-request annotation.
    pub fn is_marked(&self, group: &EvictionGroup, timers: &Timers) -> bool {
        !self.wait.is_zero()
            && !group.has_own_service
            && timers.is_before(self.mark_expiry(group))
            && !group
                .marked_at
                .is_some_and(|it| clock::is_implausible(it, timers.now))
    }

    /// Returns how long the eviction-request annotation stays valid after
    /// `waitForReplacementSeconds` has passed.
    fn expiry_delay(&self) -> SignedDuration {
        self.wait.max(MIN_EXPIRY_DELAY)
    }

    /// Returns a new time for the eviction-request annotation of `leader`, if the annotation needs
    /// renewal. The time is backdated, so that the annotation expires one wait after the last
    /// retry. If it expired while the client still retries, lws would remove the surge group.
    // Test: `eviction_of_a_worker_marks_the_leader_and_waits_unless_it_is_urgent_or_a_dry_run`.
    pub(crate) fn renewal(&self, leader: &Pod, now: Timestamp) -> Option<Timestamp> {
        let renewed = now.checked_sub(self.wait).ok()?;
        let elapsed = renewed.duration_since(state::eviction_requested_at(&leader.meta)?);
        (elapsed > self.expiry_delay() / 3).then_some(renewed)
    }

    /// Returns the groups whose leader has a valid eviction-request annotation. Includes
    /// terminating groups.
    pub fn marked(&self, timers: &Timers) -> impl Iterator<Item = &EvictionGroup> {
        self.groups
            .iter()
            .filter(move |it| self.is_marked(it, timers))
    }

    /// Returns whether a stuck or lost pod keeps an Ordinal group from being recreated, so that the
    /// group gets a surge group.
    pub fn cannot_return(&self, group: &EvictionGroup, timers: &Timers) -> bool {
        !self.wait.is_zero() && !group.has_own_service && timers.has_passed(group.cannot_return_at)
    }

    /// Returns whether the set has a surge group for an eviction, or would get one if no rollout
    /// were in progress.
    pub fn needs_surge_group(&self, timers: &Timers) -> bool {
        self.eviction_surge > 0
            || self.groups.iter().any(|it| self.cannot_return(it, timers))
            || self.marked(timers).any(|it| !it.has_drain_ended)
    }

    /// Returns the available groups, including surge groups.
    pub fn available(&self, timers: &Timers) -> impl Iterator<Item = &EvictionGroup> {
        self.groups.iter().filter(move |it| it.is_available(timers))
    }

    /// Returns whether `group` serves, so that the other group of `entry` may leave.
    ///
    /// A group on a cordoned node replaces nothing, because the node is about to be removed. The
    /// exception is a group whose own eviction was requested later, and so waits for a replacement
    /// in turn. Without it, the two groups would wait for each other.
    // Test: `group_waits_until_its_replacement_is_available_or_the_wait_is_over`.
    fn can_replace(&self, group: &EvictionGroup, entry: &Replacement, timers: &Timers) -> bool {
        if !self.is_marked(group, timers) {
            return group.is_available(timers) && !group.is_cordoned;
        }
        let own = self.entry(group.name());
        let is_later = |own: &Replacement| (own.since, &own.group) > (entry.since, &entry.group);
        group.is_available(timers)
            && own.is_some_and(|it| it.cause == Cause::Eviction && is_later(it))
    }

    /// Returns how far the eviction of `leader` is in its wait for a replacement (surge) group.
    /// Returns `None` if the eviction need not wait at all.
    // Test: `group_waits_until_its_replacement_is_available_or_the_wait_is_over`.
    pub(crate) fn stage(&self, leader: &Pod, timers: &Timers) -> Option<SurgeEvictionStage> {
        let group = self.group(&leader.key().name)?;
        // Test: `newly_unready_group_waits_for_a_surge_group_like_a_ready_one`.
        if self.wait.is_zero() || group.has_own_service || !group.may_serve(timers) {
            return None;
        }
        if !self.is_marked(group, timers) {
            return Some(SurgeEvictionStage::Unmarked);
        }
        let end = match self.eviction_of(leader) {
            // A new request after a canceled drain gets a whole wait.
            // Test: `request_after_a_canceled_drain_waits_again`.
            Some(entry) if entry.state == State::Canceled => {
                if group.marked_at <= Some(entry.progress_time) {
                    return Some(SurgeEvictionStage::Unmarked);
                }
                after(group.marked_at?, self.wait)
            }
            Some(entry) => {
                let replacement = entry.replacement.as_deref().and_then(|it| self.group(it));
                if replacement.is_some_and(|it| self.can_replace(it, entry, timers)) {
                    return Some(SurgeEvictionStage::Replaced);
                }
                entry.wait_end(self.wait)
            }
            // The controller has not recorded the request yet, or cannot write the workload.
            None => after(group.marked_at?, self.wait),
        };
        Some(if timers.is_before(end) {
            SurgeEvictionStage::Waiting(end.duration_since(timers.now))
        } else {
            SurgeEvictionStage::TimedOut
        })
    }

    /// Returns the stored entry for the eviction of `leader`.
    pub(crate) fn eviction_of(&self, leader: &Pod) -> Option<&Replacement> {
        let entry = self.entry(&leader.key().name);
        entry.filter(|it| it.cause == Cause::Eviction)
    }

    /// Returns a message if the eviction of `leader` must still be refused after
    /// `waitForReplacementSeconds`. That happens if pending groups of another role would take the
    /// evicted group's nodes.
    pub fn reason_to_stay(&self, leader: &Pod) -> Option<String> {
        let (group, role) = (&leader.key().name, self.overcommitted_role.as_ref()?);
        Some(format!(
            "pending groups of role {role} would take the nodes of group {group}; add nodes, or \
             scale that role down"
        ))
    }

    /// Returns the time from which a surge group is not expected to start, because its revision has
    /// been failing for a minute.
    fn given_up_at(&self) -> Option<Timestamp> {
        self.failing_since.map(|it| after(it, ROLLOUT_TOLERANCE))
    }

    /// Returns whether a rollout must not begin yet, because a group is
    /// being replaced. The rollout would remove the surge group. If a bad revision then took that
    /// group's nodes, the evicted group could not be scheduled again.
    ///
    /// The new template may repair the set, so the rollout does not wait if no group serves, the
    /// set `is_stalled`, or the surge group's revision has been failing for a minute.
    // Tests: `rollout_waits_only_for_a_replacement_that_is_under_way`,
    // `bad_rollout_begins_after_the_surge_eviction`,
    // `fix_replaces_a_surge_group_that_cannot_start`.
    pub fn delays_rollout(&self, is_stalled: bool, timers: &Timers) -> bool {
        if self.eviction_surge == 0
            || timers.has_passed(self.given_up_at())
            || (is_stalled && !self.is_beside_failed_rollout)
            || !self.groups.iter().any(|it| it.may_serve(timers))
        {
            return false;
        }
        let rollout = RolloutFacts {
            phase: RolloutRestriction::Pending,
            max_surge: 0,
            surge_groups: 0,
        };
        let is_under_way = |entry: &Replacement| {
            let group = self.group(&entry.group);
            match entry.cause {
                Cause::Eviction => group.is_some_and(|it| {
                    !it.has_drain_ended
                        && (entry.replacement.is_some() || it.leader.meta.is_terminating())
                }),
                Cause::Recreation => !matches!(
                    entry.state,
                    State::WaitingForTurn
                        | State::WaitingForNodes
                        | State::WaitingForQuota
                        | State::Available
                ),
                Cause::StuckPod | Cause::Rollout => false,
            }
        };
        let entries = self.pair(rollout, timers).into_iter().map(|it| it.entry);
        entries
            .filter(is_under_way)
            .any(|it| !timers.has_expired(it.progress_time, self.wait.saturating_mul(2)))
    }
}

#[cfg(test)]
mod tests;
