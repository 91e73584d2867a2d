//! Spreads out the recreations of groups that miss `unreadyDeadlineSeconds` or
//! `startupDeadlineSeconds` together.
//!
//! Such groups usually share a cause, such as an outage of a backend that their readiness probes
//! depend on. When the outage ends, a group that was kept serves at once, but a recreated group
//! must first load its model. So the groups of a [set or role](RoleScope) are recreated one at a
//! time, starting with the one that has been unready longest.
//!
//! Each deadline has its own queue, so a revision that never starts does not delay the recreation
//! of a hung group.

use std::sync::Arc;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use lws_api::leaderworkerset::StartupPolicy;
use lws_api::names::label;
use lws_cache::{Cache, RoleScope};
use lws_model::{FailureKind, GroupView, IgnoredContainers, Lws, ObjectKey, Pod, state};
use lws_plan::RecordedFailure;
use lws_policies::removal::{Purpose, check};
use lws_resources::stored_revisions::{by_key, restore};

/// If all groups of a set miss a deadline together, their recreations are spread over about this
/// many periods, each as long as the deadline. A set with fewer groups than this recreates one
/// group per period.
const PERIODS: u32 = 4;

/// The state of the set's other groups, which determines when a group that missed a deadline may be
/// recreated.
#[derive(Clone, Debug, PartialEq)]
pub struct PacingSnapshot {
    /// The desired number of groups.
    groups: u32,
    /// Another group that the same deadline applies to, as the start of its deadline and the key of
    /// its leader. A group whose deadline started before this group's is preferred, because it is
    /// recreated first.
    other_group: Option<(Timestamp, ObjectKey)>,
    /// When a group was last recreated for missing the same deadline. The newest leader's creation
    /// time cannot be used instead: a scale-up or crash loop keeps creating leaders, so a hung
    /// group would never be recreated.
    // Test: `only_a_recent_recreation_for_the_deadline_in_the_same_role_delays_a_group`.
    last_recreation: Option<Timestamp>,
    /// The creation time of the youngest group that has become ready.
    latest_start: Option<Timestamp>,
    /// `unreadyDeadlineSeconds`, or `startupDeadlineSeconds` if the former is disabled.
    unready_deadline: SignedDuration,
    /// `startupDeadlineSeconds`, or zero if it is not set.
    startup_deadline: SignedDuration,
}

impl PacingSnapshot {
    /// Takes a snapshot of the set's other groups. Returns `None` if neither the startup nor the
    /// unready deadline is running for this group, or if it is the only group.
    pub(super) fn observe(
        lws: &Lws,
        leader: &Arc<Pod>,
        workers: &[Arc<Pod>],
        cache: &Cache,
    ) -> Option<Self> {
        let policy = lws.spec.failure_policy.as_ref()?;
        let is_ready = leader.containers_ready && workers.iter().all(|pod| pod.containers_ready);
        if is_ready || check(Purpose::Automatic, leader).is_err() {
            return None;
        }
        let was_ready = state::was_ready(&leader.meta);
        let (deadline, kind) = if was_ready {
            (
                policy.unready_deadline_seconds()?,
                FailureKind::UnreadyDeadline,
            )
        } else {
            (
                policy.startup_deadline_seconds?,
                FailureKind::StartupDeadline,
            )
        };
        if !was_ready && (!leader.is_bound() || !workers.iter().all(|pod| pod.is_bound())) {
            return None;
        }
        let sets = RoleScope::of(lws, cache).sets;
        let groups = sets
            .iter()
            .map(|set| u32::try_from(set.spec.replicas()).unwrap_or(0))
            .fold(0, u32::saturating_add);
        // Do not delay a set's only group. No other group could serve in the meantime, so a delay
        // would only prolong the outage.
        // Test: `single_group_is_not_delayed_by_its_own_last_recreation`.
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
                .filter_map(|set| last_recreation(set, kind.reason(), cache))
                .max(),
            latest_start: leaders
                .filter(|other| state::was_ready(&other.meta))
                .filter_map(|other| other.meta.creation_timestamp)
                .max(),
            unready_deadline: seconds(policy.unready_deadline_seconds().unwrap_or(deadline)),
            startup_deadline: seconds(policy.startup_deadline_seconds.unwrap_or(0)),
        })
    }

    /// For a group that has missed a deadline, returns how long to wait before checking it again,
    /// or `None` if it is recreated now.
    ///
    /// A quarter of the set's groups are recreated per period. At first, the period is the longer
    /// of the startup and unready deadlines. It drops to the unready deadline once a new group has
    /// become ready, which shows that recreating helps. The next group does not wait for the
    /// previous replacement to be ready, because that may never happen.
    ///
    /// For example, 4 groups with an unready deadline of 120 s and a startup deadline of 1800 s
    /// become unready at 0 s. The first is recreated at 120 s. If it is ready at 700 s, the others
    /// follow by 820 s, 940 s and 1060 s. Otherwise they follow at 1920 s, 3720 s and 5520 s.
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
        // Wait until one interval after the last recreation. `abs` ignores a time far in the
        // future, so that a wrong clock cannot stop all recreations.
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
        // Check the group again after at most `unready_deadline`. Its wait gets shorter when
        // another group becomes ready, but that triggers no reconcile of this group.
        // Test: `delayed_group_is_checked_again_within_the_unready_deadline`.
        Some(wait.min(self.unready_deadline).unsigned_abs())
    }
}

/// Returns the leaders of the groups that could still be recreated for missing a deadline. A group
/// waits its turn only behind these, because it would wait forever behind a group that is never
/// recreated.
// Tests: `group_waits_only_for_an_earlier_one_that_the_deadline_can_recreate`,
// `starting_group_waits_only_for_an_earlier_one_that_the_deadline_can_recreate`.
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
            && check(Purpose::Automatic, leader).is_ok()
            && state::was_ready(&leader.meta) == was_ready
            && cache.is_member(lws, leader)
    })
}

fn has_lost_node(leader: &Arc<Pod>, cache: &Cache) -> bool {
    let workers = cache.group(leader).workers;
    !cache.lost_nodes(workers.iter().chain([leader])).is_empty()
}

/// Returns the groups whose `unreadyDeadlineSeconds` is running, each as the time at which it
/// became unready and its leader.
fn unready_groups(lws: &Lws, cache: &Cache) -> Vec<(Timestamp, ObjectKey)> {
    let ignored = IgnoredContainers::of_set(lws);
    let mut groups = Vec::new();
    for leader in candidates(lws, true, cache) {
        let group = cache.group(leader);
        if let Some(since) =
            GroupView::of_leader(leader).unready_since(group.pods(), &ignored, Timestamp::MAX)
            && !has_lost_node(leader, cache)
        {
            groups.push((since, leader.key().clone()));
        }
    }
    groups
}

/// Finds a group whose startup deadline began before that of `own`, and returns that time and the
/// group's leader.
///
/// Stops at the first match instead of finding the earliest, because a new set can have very many
/// starting groups.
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

/// Returns the time from which a group's startup deadline counts, or `None` while a worker pod is
/// still missing.
fn starting_since(lws: &Lws, leader: &Arc<Pod>, cache: &Cache) -> Option<Timestamp> {
    let group = cache.group(leader);
    if cache.worker_sts_of(leader).is_some()
        && !GroupView::of_leader(leader).has_all_workers(&group.workers)
    {
        return None;
    }
    let ignored = IgnoredContainers::of_set(lws);
    GroupView::starting_since(&Vec::from_iter(group.pods()), &ignored)
}

/// Returns whether `startupDeadlineSeconds` can recreate this starting group, given the restart and
/// startup policies of its revision.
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

/// Returns the last time at which a group of `lws` was recreated for `reason`. Checks both the
/// leaders' failure annotations and `status.recentFailures`, because the annotation disappears with
/// its leader.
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
