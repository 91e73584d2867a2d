//! Paces the recreations for `unreadyDeadlineSeconds` and `startupDeadlineSeconds`.
//!
//! Groups that become unready together usually have a shared cause, such as a backend that their
//! readiness probes depend on. Once it is gone, a group that was kept serves at once, while one
//! that was recreated still has to load its model. So within a [scope](RoleScope), only the group
//! that has been unready longest is recreated, one interval after the previous one.
//!
//! Each deadline has its own queue, so that a revision that never starts delays no hung group.

use std::sync::Arc;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use lws_api::leaderworkerset::StartupPolicy;
use lws_api::names::label;

use crate::cache::{Cache, RoleScope};
use crate::controllers::stored_revisions::{by_key, restore};
use crate::model::state::recent_failures::{STARTUP_DEADLINE_EXCEEDED, UNREADY_DEADLINE_EXCEEDED};
use crate::model::{GroupView, IgnoredContainers, Lws, ObjectKey, Pod, state};
use crate::plan::RecordedFailure;

/// The number of periods over which the recreations are spread. With fewer groups than that, one
/// group is recreated in each period.
const PERIODS: u32 = 4;

/// The state of the other groups, which determines when this one may be recreated.
#[derive(Clone, Debug, PartialEq)]
pub struct PacingSnapshot {
    /// The desired number of groups.
    groups: u32,
    /// Another group with the same deadline: the start of its deadline, and its leader. If any
    /// groups precede this one in the queue, this is one of them.
    other_group: Option<(Timestamp, ObjectKey)>,
    /// The time of the last recreation for that deadline. The age of the youngest leader cannot
    /// stand in for it, because a scale-up or a crash loop would then keep a hung group waiting.
    // Test: `only_a_recent_recreation_for_the_deadline_in_the_same_role_delays_a_group`.
    last_recreation: Option<Timestamp>,
    /// The creation time of the youngest group that has become ready.
    latest_start: Option<Timestamp>,
    /// `unreadyDeadlineSeconds`, or the startup deadline if that is disabled.
    unready_deadline: SignedDuration,
    /// `startupDeadlineSeconds`, or zero if it is not set.
    startup_deadline: SignedDuration,
}

impl PacingSnapshot {
    /// Returns `None` unless a deadline of the group may be running and it has peers.
    pub(super) fn observe(
        lws: &Lws,
        leader: &Arc<Pod>,
        workers: &[Arc<Pod>],
        cache: &Cache,
    ) -> Option<Self> {
        let policy = lws.spec.failure_policy.as_ref()?;
        if leader.containers_ready && workers.iter().all(|pod| pod.containers_ready) {
            return None;
        }
        let was_ready = state::was_ready(&leader.meta);
        let (deadline, reason) = if was_ready {
            (
                policy.unready_deadline_seconds()?,
                UNREADY_DEADLINE_EXCEEDED,
            )
        } else {
            (policy.startup_deadline_seconds?, STARTUP_DEADLINE_EXCEEDED)
        };
        if !was_ready && (!leader.is_bound() || !workers.iter().all(|pod| pod.is_bound())) {
            return None;
        }
        let sets = RoleScope::of(lws, cache).sets;
        let groups = sets
            .iter()
            .map(|set| u32::try_from(set.spec.replicas()).unwrap_or(0))
            .fold(0, u32::saturating_add);
        // Pacing keeps some groups while others are recreated. With a single group, it would only
        // prolong the outage. Test: `single_group_is_not_delayed_by_its_own_last_recreation`.
        if groups <= 1 {
            return None;
        }
        let leaders = sets.iter().flat_map(|set| cache.leaders_of(set.key()));
        let seconds = |seconds: i32| SignedDuration::from_secs(seconds.into());
        let other_group = if was_ready {
            sets.iter()
                .flat_map(|set| unready_groups(set, cache))
                .filter(|(_, other)| other != leader.key())
                .min()
        } else {
            let own = (starting_since(lws, leader, cache)?, leader.key());
            sets.iter().find_map(|set| earlier_start(set, own, cache))
        };
        Some(Self {
            groups,
            other_group,
            last_recreation: sets
                .iter()
                .filter_map(|set| last_recreation(set, reason, cache))
                .max(),
            latest_start: leaders
                .filter(|other| state::was_ready(&other.meta))
                .filter_map(|other| other.meta.creation_timestamp)
                .max(),
            unready_deadline: seconds(policy.unready_deadline_seconds().unwrap_or(deadline)),
            startup_deadline: seconds(policy.startup_deadline_seconds.unwrap_or(0)),
        })
    }

    /// Returns how long the delayed group of `leader` waits before it is checked again, or `None`
    /// if it is recreated now.
    ///
    /// A quarter of the groups are recreated in each period. The period is the unready deadline
    /// once a new group has become ready, which shows that recreating helps. Until then it is the
    /// startup deadline, if that is longer. The next group does not wait for the replacement, which
    /// can also fail to start for a reason of its own.
    ///
    /// For example, 4 groups with deadlines of 120 s and 1800 s become unready at 0 s. The first is
    /// recreated at 120 s. If it is ready at 700 s, the others follow by 820 s, 940 s and 1060 s.
    /// If it never is, they follow at 1920 s, 3720 s and 5520 s.
    // Test: `period_is_the_startup_deadline_until_a_replacement_is_ready`.
    pub(super) fn delay(
        &self,
        leader: &Pod,
        unready_since: Timestamp,
        now: Timestamp,
    ) -> Option<Duration> {
        let last = self.last_recreation;
        let onset = last.map_or(unready_since, |last| last.min(unready_since));
        let period = if self.latest_start >= Some(onset) {
            self.unready_deadline
        } else {
            self.unready_deadline.max(self.startup_deadline)
        };
        let per_period = i32::try_from(self.groups.div_ceil(PERIODS)).unwrap_or(i32::MAX);
        let interval = period.checked_div(per_period).unwrap_or(period);
        // A time far in the future comes from a wrong clock, and must not stop all recreations.
        // Test: `only_a_recent_recreation_for_the_deadline_in_the_same_role_delays_a_group`.
        let wait = if let Some(elapsed) = last.map(|last| now.duration_since(last))
            && elapsed.abs() < interval
        {
            interval.saturating_sub(elapsed)
        } else if let Some((since, other)) = &self.other_group
            && (*since, other) < (unready_since, leader.key())
        {
            interval
        } else {
            return None;
        };
        // No watch event tells this group that another one has become ready. Test:
        // `delayed_group_is_checked_again_within_the_unready_deadline`.
        Some(wait.min(self.unready_deadline).unsigned_abs())
    }
}

/// Returns the leaders whose groups a deadline can still recreate. Waiting for any other group
/// would never end.
// Tests:
// `group_waits_only_for_an_earlier_one_that_the_deadline_can_recreate`, `starting_group_waits_only_for_an_earlier_one_that_the_deadline_can_recreate`.
fn candidates<'a>(
    lws: &'a Lws,
    was_ready: bool,
    cache: &'a Cache,
) -> impl Iterator<Item = &'a Arc<Pod>> {
    cache.leaders_of(lws.key()).filter(move |leader| {
        let is_leaving = lws.meta.is_terminating()
            || leader.meta.is_terminating()
            || leader.is_recreate_pending()
            || RecordedFailure::read(leader).is_some();
        !is_leaving
            && leader.is_bound()
            && state::was_ready(&leader.meta) == was_ready
            && cache.is_member(lws, leader)
    })
}

fn has_lost_node(leader: &Arc<Pod>, cache: &Cache) -> bool {
    let workers = cache.members(leader).workers;
    !cache.lost_nodes(workers.iter().chain([leader])).is_empty()
}

/// Returns the start of the unready deadline and the leader of each group that it can recreate.
fn unready_groups(lws: &Lws, cache: &Cache) -> Vec<(Timestamp, ObjectKey)> {
    let ignored = IgnoredContainers::of(lws.spec.failure_policy.as_ref());
    let mut groups = Vec::new();
    for leader in candidates(lws, true, cache) {
        let group = cache.members(leader);
        if let Some(since) =
            GroupView::of_leader(leader).unready_since(group.pods(), &ignored, Timestamp::MAX)
            && !has_lost_node(leader, cache)
        {
            groups.push((since, leader.key().clone()));
        }
    }
    groups
}

/// Returns the start of the startup deadline and the leader of a group that precedes `own`.
///
/// All groups of a new set start together, so this stops at the first one that it finds.
fn earlier_start(
    lws: &Lws,
    own: (Timestamp, &ObjectKey),
    cache: &Cache,
) -> Option<(Timestamp, ObjectKey)> {
    for leader in candidates(lws, false, cache) {
        if let Some(since) = starting_since(lws, leader, cache)
            && (since, leader.key()) < own
            && !has_lost_node(leader, cache)
            && has_startup_deadline(lws, leader, cache)
        {
            return Some((since, leader.key().clone()));
        }
    }
    None
}

/// Returns the start of a group's startup deadline, or `None` while its worker StatefulSet has yet
/// to create a pod.
fn starting_since(lws: &Lws, leader: &Arc<Pod>, cache: &Cache) -> Option<Timestamp> {
    let group = cache.members(leader);
    if cache.worker_sts_of(leader).is_some()
        && !GroupView::of_leader(leader).has_all_workers(&group.workers)
    {
        return None;
    }
    let ignored = IgnoredContainers::of(lws.spec.failure_policy.as_ref());
    GroupView::starting_since(&Vec::from_iter(group.pods()), &ignored)
}

/// Returns whether the revision of a starting group lets the startup deadline recreate it.
fn has_startup_deadline(lws: &Lws, leader: &Pod, cache: &Cache) -> bool {
    let revisions = cache.revisions_of(lws.key());
    let key = leader.meta.label(label::REVISION);
    let Some(Ok(spec)) = by_key(revisions, &lws.meta.uid, key).map(|it| restore(lws, it)) else {
        return false;
    };
    let lacks_workers =
        GroupView::of_leader(leader).needs_workers() && cache.worker_sts_of(leader).is_none();
    spec.leader_worker_template.recreates_groups()
        && (!lacks_workers || spec.startup_policy() == StartupPolicy::LeaderReady)
}

/// Returns when a group was last recreated for `reason`. A failure is recorded on the leader at
/// first, and in `status.recentFailures` once that leader is deleted.
fn last_recreation(lws: &Lws, reason: &str, cache: &Cache) -> Option<Timestamp> {
    let recorded = cache
        .leaders_of(lws.key())
        .filter_map(|leader| RecordedFailure::read(leader))
        .filter(|failure| failure.cause.reason() == reason)
        .map(|failure| failure.time.0);
    let reported = lws
        .status
        .recent_failures
        .iter()
        .chain(cache.observed_failures(lws))
        .filter(|failure| failure.reason == reason)
        .filter_map(|failure| Some(failure.time.as_ref()?.0));
    recorded.chain(reported).max()
}
