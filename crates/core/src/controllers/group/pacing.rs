//! Paces the recreations for `unreadyDeadlineSeconds`.
//!
//! Groups that become unready together usually have a shared cause, such as a backend that their
//! readiness probes depend on. Once it is gone, a group that was kept serves at once, while one
//! that was recreated still has to load its model. So the groups of a [scope](RoleScope) take
//! *turns*. A turn is a write to their set with a resourceVersion precondition, so two concurrent
//! reconciles cannot both take it.

use std::sync::Arc;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};

use crate::cache::{Cache, RoleScope};
use crate::model::state::{self, UnreadyRecreation};
use crate::model::{Kind, Lws, Meta, Pod};
use crate::plan::metadata_patch::MetadataPatch;
use crate::plan::{Intent, OnError, Reason, Step};

/// The number of periods over which the recreation of all groups is spread, if there are as many.
const PERIODS: u32 = 4;
/// The number of unready deadlines after which a [`Turn`] is overdue: its own, and one per period.
const OVERDUE_AFTER_DEADLINES: i32 = 5;

/// The state of the other groups, which determines when this one may be recreated.
#[derive(Clone, Debug, PartialEq)]
pub struct PacingSnapshot {
    /// The kind of `keeper`.
    kind: Kind,
    /// The LeaderWorkerSet or DisaggregatedSet that stores the last turn.
    keeper: Meta,
    /// The name of the role, which is empty if `keeper` is a LeaderWorkerSet.
    role: Box<str>,
    /// The desired number of groups.
    groups: u32,
    /// The creation time of the youngest group that has become ready.
    latest_start: Option<Timestamp>,
    unready_deadline: SignedDuration,
    /// Zero if there is none.
    startup_deadline: SignedDuration,
}

/// Whether a group that has exceeded its unready deadline is recreated now.
pub(super) enum Pace<'a> {
    /// It already has the turn.
    Proceed,
    /// It is recreated if it can take the turn.
    TakeTurn(Turn<'a>),
    /// Another group was recreated too recently.
    Wait(Duration),
}

/// A turn that no group has taken.
pub(super) struct Turn<'a> {
    pacing: &'a PacingSnapshot,
    /// Whether the group has waited so long that it is recreated even if the write fails, as it
    /// would if an admission policy protects the set. A conflict still means that it came second.
    is_overdue: bool,
}

impl PacingSnapshot {
    /// Returns `None` unless the group's unready deadline may be running and it has peers.
    pub(super) fn observe(
        lws: &Lws,
        leader: &Pod,
        workers: &[Arc<Pod>],
        cache: &Cache,
    ) -> Option<Self> {
        let policy = lws.spec.failure_policy.as_ref()?;
        let unready_deadline = policy.unready_deadline_seconds?;
        let is_ready = leader.containers_ready && workers.iter().all(|pod| pod.containers_ready);
        if is_ready || !state::was_ready(&leader.meta) {
            return None;
        }
        let scope = RoleScope::of(lws, cache);
        let groups = scope
            .sets
            .iter()
            .map(|set| u32::try_from(set.spec.replicas()).unwrap_or(0))
            .fold(0, u32::saturating_add);
        if groups <= 1 {
            return None;
        }
        let latest_start = scope
            .sets
            .iter()
            .flat_map(|set| cache.leaders_of(set.key()))
            .filter(|other| state::was_ready(&other.meta))
            .filter_map(|other| other.meta.creation_timestamp)
            .max();
        let (kind, keeper, role) = match scope.role {
            Some((ds, role)) => (Kind::DisaggregatedSet, &ds.meta, role),
            None => (Kind::LeaderWorkerSet, &lws.meta, ""),
        };
        let seconds = |seconds: i32| SignedDuration::from_secs(seconds.into());
        Some(Self {
            kind,
            keeper: keeper.clone(),
            role: role.into(),
            groups,
            latest_start,
            unready_deadline: seconds(unready_deadline),
            startup_deadline: seconds(policy.startup_deadline_seconds.unwrap_or(0)),
        })
    }

    /// Decides about the group of `leader`, which has been unready since `unready_since`.
    ///
    /// A quarter of the groups get a turn in each period. The period is the unready deadline once a
    /// new group has become ready, which shows that recreating helps. Until then it is the startup
    /// deadline, if that is longer. The wait is never unbounded, because a replacement can also
    /// fail to start for a reason of its own.
    ///
    /// For example, 4 groups with deadlines of 120 s and 1800 s become unready at 0 s. The first is
    /// recreated at 120 s. If it is ready at 700 s, the others follow by 820 s, 940 s and 1060 s.
    /// If it never is, they follow at 1920 s, 3720 s and 5520 s.
    pub(super) fn assess(
        &self,
        leader: &Pod,
        unready_since: Timestamp,
        now: Timestamp,
    ) -> Pace<'_> {
        let patience = self
            .unready_deadline
            .saturating_mul(OVERDUE_AFTER_DEADLINES);
        let turn = Turn {
            pacing: self,
            is_overdue: now.duration_since(unready_since) >= patience,
        };
        let Some(last) = UnreadyRecreation::read(&self.keeper, &self.role) else {
            return Pace::TakeTurn(turn);
        };
        // Creation times have whole seconds.
        let onset = unready_since.min(last.time).as_second();
        let has_helped = self
            .latest_start
            .is_some_and(|start| start.as_second() >= onset);
        let period = if has_helped {
            self.unready_deadline
        } else {
            self.unready_deadline.max(self.startup_deadline)
        };
        let turns = i32::try_from(self.groups.div_ceil(PERIODS)).unwrap_or(i32::MAX);
        let interval = period.checked_div(turns).unwrap_or(period);
        let elapsed = now.duration_since(last.time);
        // A time far in the future comes from a wrong clock, and must not stop all recreations.
        if elapsed.abs() >= interval {
            return Pace::TakeTurn(turn);
        }
        if last.is_of(&leader.meta) {
            return Pace::Proceed;
        }
        // No watch event tells this group that another one has become ready.
        let wait = interval.saturating_sub(elapsed).min(self.unready_deadline);
        Pace::Wait(wait.unsigned_abs())
    }
}

impl Turn<'_> {
    /// Builds the write that gives the turn to the group of `leader`.
    pub(super) fn take(&self, leader: &Pod, now: Timestamp) -> Step {
        let pacing = self.pacing;
        let turn = UnreadyRecreation::encode(&pacing.keeper, &pacing.role, &leader.meta, now);
        let body = MetadataPatch::annotations([turn]).body();
        let intent = Intent::patch_unchanged(pacing.kind, &pacing.keeper, body);
        let step = Step::new(Reason::TurnTaken, intent);
        if self.is_overdue {
            return step.on_error(OnError::Continue);
        }
        step
    }
}
