//! Decides for each replacement what it waits for, whether it has made progress, and whether its
//! [extra group](Replacement::extra_group) may occupy nodes.

use std::collections::BTreeMap;

use jiff::SignedDuration;
use lws_model::state::replacements::{Cause, Milestone, Replacement, State};
use lws_model::{Group, Lws, Placement, Timers};

use super::pairing::Pair;
use super::queue::{Queue, after, changed_at, settled};
use super::{EvictionGroup, SurgeEvictions};
use crate::removal::may_take_capacity;

/// The longest time between two attempts of a returning index that does not fit.
const MAX_RETRY_DELAY: SignedDuration = SignedDuration::from_hours(1);

/// The decisions about the replacements of one set.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Replacements {
    /// The next value of the annotation `replacements`.
    pub entries: Vec<Replacement>,
    /// How many evictions have a surge group, or are about to get one.
    pub surge_groups: u32,
    /// The extra groups that keep their scheduling gate, by the name of the leader.
    pub gated: BTreeMap<String, State>,
    /// The extra groups to delete, so that they release their nodes.
    pub releases: Vec<Group>,
}

impl SurgeEvictions {
    /// Updates the state of each pair of `lws`.
    pub fn advance(
        &self,
        lws: &Lws,
        pairs: Vec<Pair>,
        queue: &Queue,
        timers: &Timers,
    ) -> Replacements {
        let mut next = Replacements::default();
        for Pair { mut entry, refused } in pairs {
            let previous = entry.state;
            let is_eviction = entry.cause == Cause::Eviction;
            next.surge_groups += u32::from(is_eviction && refused.is_none());
            entry.state = match refused {
                Some(state) => state,
                None if is_eviction || self.has_stand_in(&entry, timers) => State::Starting,
                None => State::Needed,
            };
            let extra = entry.extra_group().and_then(|name| self.group(name));
            if entry.state == State::Starting && refused.is_none() {
                entry.state = self.state_of(extra, &entry, timers);
            }
            // Without `waitForReplacementSeconds`, only the surge group that still serves is left.
            if let Some(extra) = extra
                && !self.wait.is_zero()
            {
                if entry.state == State::Starting && extra.leader.is_gated() {
                    entry.state = self.start(&mut entry, extra, queue, timers);
                    if entry.state != State::Starting {
                        next.gated.insert(extra.name().to_owned(), entry.state);
                    }
                } else if may_release(&entry, extra, self, lws, timers) {
                    next.releases
                        .extend(release(&mut entry, extra, self, queue, timers));
                }
                if extra.is_unschedulable() && entry.empty_nodes.is_none() {
                    entry.fits |= queue.fits(&entry);
                    if is_eviction && queue.is_behind_a_load(&entry, timers) {
                        entry.state = State::WaitingForTurn;
                    }
                }
            }
            self.record_progress(&mut entry, previous, extra, queue, timers);
            next.entries.push(entry);
        }
        next
    }

    /// Returns whether the surge group of an absent index does all that the index would do, or is
    /// loading in order to do so.
    // Test: `index_starts_at_once_unless_its_surge_group_can_stand_in`.
    fn has_stand_in(&self, entry: &Replacement, timers: &Timers) -> bool {
        let surge_group = entry.replacement.as_deref().and_then(|it| self.group(it));
        surge_group.is_some_and(|it| it.is_placed() && !self.is_marked(it, timers))
            && !self
                .group(&entry.group)
                .is_some_and(|it| it.has_own_service)
    }

    /// Returns what the pods of an extra group show it to be waiting for.
    fn state_of(
        &self,
        extra: Option<&EvictionGroup>,
        entry: &Replacement,
        timers: &Timers,
    ) -> State {
        let Some(extra) = extra else {
            return if self.exceeds_quota {
                State::WaitingForQuota
            } else {
                State::Starting
            };
        };
        match extra.placement {
            _ if self.can_replace(extra, entry, timers) => State::Available,
            _ if entry.is_returning() && extra.is_available(timers) => State::WaitingForDrain,
            Placement::Placed | Placement::AwaitingLeader => State::Loading,
            Placement::Ended | Placement::Gated | Placement::Scheduling => State::Starting,
            Placement::OverQuota => State::WaitingForQuota,
            Placement::Queued | Placement::Preempting | Placement::Unschedulable => {
                State::WaitingForNodes
            }
        }
    }

    /// Returns `Starting` if an extra group may lose its scheduling gate, or else what it waits
    /// for.
    fn start(
        &self,
        entry: &mut Replacement,
        extra: &EvictionGroup,
        queue: &Queue,
        timers: &Timers,
    ) -> State {
        if let (Some(released), Some(empty_nodes)) = (entry.release_time, entry.empty_nodes) {
            // lws does not see the pods of other workloads leave, so the index also tries again
            // after a delay. The delay is the time that it has waited so far, and so doubles.
            // Test: `index_that_does_not_fit_holds_no_node_and_tries_again`.
            let waited = released.duration_since(entry.since);
            let retry_at = after(released, waited.max(self.wait).min(MAX_RETRY_DELAY));
            if queue.empty_nodes(entry) <= empty_nodes && timers.is_before(retry_at) {
                return State::WaitingForNodes;
            }
            entry.empty_nodes = None;
            entry.progress_time = timers.now;
        }
        if queue.must_wait(entry, extra.leader.priority, timers) {
            State::WaitingForTurn
        } else if is_releasing(entry, timers) {
            State::WaitingForNodes
        } else {
            State::Starting
        }
    }

    /// Starts the wait of `entry` again if there has been progress.
    // Test: `wait_measures_the_time_without_progress`.
    fn record_progress(
        &self,
        entry: &mut Replacement,
        previous: State,
        extra: Option<&EvictionGroup>,
        queue: &Queue,
        timers: &Timers,
    ) {
        // A Hash entry may already name the successor of a replacement that was evicted.
        let recorded = self.entry(&entry.group).and_then(Replacement::extra_group);
        let mut groups = extra
            .into_iter()
            .chain(recorded.and_then(|it| self.group(it)));
        let is_drained = groups.any(|it| it.is_cordoned);
        let reached = match entry.state {
            State::Available => Milestone::Available,
            _ if is_drained => Milestone::Requested,
            State::Loading => Milestone::Scheduled,
            _ if extra.is_some_and(|it| it.is_partially_scheduled) => Milestone::PartiallyScheduled,
            _ => Milestone::Requested,
        };
        // A replacement that is evicted before it serves has to start again, through no fault of
        // its own.
        let is_evicted = is_drained && reached < entry.reached;
        let has_advanced = reached > entry.reached && reached >= Milestone::Scheduled;
        entry.reached = if is_evicted {
            reached
        } else {
            reached.max(entry.reached)
        };
        let is_scheduled = entry.reached >= Milestone::Scheduled;
        let has_got_turn = match (previous, entry.state) {
            (State::WaitingForTurn | State::WaitingForRollout, State::Starting) => !is_scheduled,
            (State::WaitingForTurn, State::WaitingForNodes) => {
                !is_scheduled && extra.is_some_and(|it| it.is_unschedulable())
            }
            // The drain was canceled, or has begun again.
            (previous, state) => (previous == State::Canceled) != (state == State::Canceled),
        };
        if is_evicted || has_advanced || has_got_turn {
            entry.progress_time = timers.now;
        }
        let of_others = match (entry.cause, entry.state) {
            // The rollout of a large set can take hours, so only its first steps count.
            (Cause::Eviction, State::WaitingForRollout) => self
                .last_rollout_step
                .filter(|it| *it < after(entry.since, self.wait.saturating_mul(2))),
            (Cause::Eviction, State::Canceled) => None,
            (Cause::Eviction, _) if !is_scheduled => queue.last_progress(entry),
            (Cause::Eviction, _) => None,
            (_, State::WaitingForTurn) => queue.last_progress(entry),
            _ => None,
        };
        if let Some(time) = of_others.filter(|it| *it <= timers.now) {
            entry.progress_time = entry.progress_time.max(time);
        }
    }
}

/// Returns whether an extra group occupies or requests nodes that it may have to release. A
/// replacement keeps its nodes once it is scheduled, but a returning index only once it serves.
fn may_release(
    entry: &Replacement,
    extra: &EvictionGroup,
    set: &SurgeEvictions,
    lws: &Lws,
    timers: &Timers,
) -> bool {
    let is_starting =
        extra.is_unschedulable() || (extra.is_placed() && extra.available_at.is_none());
    (extra.is_partially_scheduled || (entry.is_returning() && is_starting))
        && extra.newly_unready_until.is_none()
        && may_take_capacity(
            lws,
            extra,
            !set.groups.iter().any(|it| it.may_serve(timers)),
        )
}

/// Decides whether an extra group releases its nodes. The decision is stored first, and the group
/// is returned for deletion by the next reconcile. Otherwise its successor could start at once, and
/// take the nodes back.
fn release(
    entry: &mut Replacement,
    extra: &EvictionGroup,
    set: &SurgeEvictions,
    queue: &Queue,
    timers: &Timers,
) -> Option<Group> {
    if is_releasing(entry, timers) {
        return Some(extra.group.clone());
    }
    // The surge group serves, so a returning index that does not fit has no reason to hold nodes,
    // or to take those of the next group that restarts. Its pods first stay pending for long enough
    // that a node autoscaler sees them. The groups of a failed rollout release their nodes one
    // after another, so the index keeps those that it gets.
    // Test: `stalled_surge_is_reclaimed_for_the_drained_group`.
    // The leader may have been gated for long, so its creation alone does not show since when the
    // pods have been pending.
    // Test: `index_that_has_waited_for_its_turn_stays_pending_too`.
    let pending_since = changed_at(&extra.group).max(Some(entry.progress_time));
    let does_not_fit = entry.is_returning()
        && (extra.is_partially_scheduled || extra.is_unschedulable())
        && extra.placement != Placement::Preempting
        && !(entry.fits && timers.is_before(entry.wait_end(set.wait)))
        && !set.is_beside_failed_rollout
        && timers.has_passed(pending_since.map(settled));
    if queue.is_in_the_way(entry, &extra.group, timers) {
        entry.release_time = Some(timers.now);
    } else if does_not_fit {
        entry.release_time = Some(timers.now);
        (entry.fits, entry.empty_nodes) = (false, Some(queue.empty_nodes(entry)));
    }
    None
}

/// Returns whether the extra group of `entry` has just had to release its nodes, and the scheduler
/// may not have reused them yet.
fn is_releasing(entry: &Replacement, timers: &Timers) -> bool {
    entry
        .release_time
        .is_some_and(|it| it <= timers.now && timers.is_before(settled(it)))
}
