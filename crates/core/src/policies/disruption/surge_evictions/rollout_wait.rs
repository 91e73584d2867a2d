//! Makes a rollout that has not begun wait for a move whose spare has its nodes.
//!
//! A rollout would remove that spare. If a bad revision then took its nodes, the evicted group
//! would find none.
// Test: `bad_rollout_begins_after_the_move`.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::SurgeEvictions;
use crate::model::availability::until_next;
use crate::model::numbers::count;
use crate::model::recovery::ROLLOUT_TOLERANCE;
use crate::status::conditions::{PROGRESSING, STALLED, UPDATE_IN_PROGRESS, find, find_true};

impl SurgeEvictions {
    /// Returns the delay until the wait of a new template for a move can end, or `None` if its
    /// rollout may begin. `conditions` are those of the set that has the new template.
    // Test: `rollout_waits_only_for_a_move_whose_spare_has_its_nodes`.
    pub(crate) fn rollout_wait(
        &self,
        conditions: &[Condition],
        now: Timestamp,
    ) -> Option<Duration> {
        if self.eviction_surge == 0 || self.wait.is_zero() || self.is_rolling {
            return None;
        }
        // A spare that keeps failing is not worth the wait.
        // Test: `fix_replaces_a_spare_that_cannot_start`.
        let wait_ends_at = self
            .failing_since
            .and_then(|it| it.checked_add(ROLLOUT_TOLERANCE).ok());
        if wait_ends_at.is_some_and(|time| time <= now) {
            return None;
        }
        // The new template may be the repair, but one failed probe does not show a need for that.
        let mut groups = self.groups.iter();
        let is_serving =
            groups.any(|it| it.available_at.is_some() || it.newly_unready_until > Some(now));
        let is_stalled = find_true(conditions, STALLED).is_some() && !self.is_beside_failed_rollout;
        if !is_serving || is_stalled {
            return None;
        }
        // Moves that start after the edit do not count, or a pool upgrade could delay the rollout
        // for hours. Test: `later_move_does_not_extend_the_wait_of_a_rollout`.
        let since = self.edited_at(conditions).unwrap_or(now);
        let lifetime = self.wait + self.expiry_delay();
        let expiries = [self.start_of_leaving(now), self.start_of_returning(now)]
            .into_iter()
            .flatten()
            .filter(|start| start.as_second() <= since.as_second())
            .filter_map(|start| start.checked_add(lifetime).ok());
        let expiry = until_next(expiries, now)?;
        let recoveries = self.groups.iter().filter_map(|it| it.newly_unready_until);
        Some(
            until_next(recoveries.chain(wait_ends_at), now)
                .map_or(expiry, |delay| delay.min(expiry)),
        )
    }

    /// Returns when the new template was applied, as far as the `conditions` show that yet.
    ///
    /// A move leaves `Progressing` false, and a new template makes it true. After a failed rollout
    /// it is true already, and the wait ends `UpdateInProgress` instead.
    // Test: `tag_is_corrected_while_the_spare_loads`.
    fn edited_at(&self, conditions: &[Condition]) -> Option<Timestamp> {
        if self.is_beside_failed_rollout {
            return None;
        }
        let progressing = find_true(conditions, PROGRESSING)?;
        let changes = find(conditions, UPDATE_IN_PROGRESS)
            .into_iter()
            .chain([progressing]);
        changes.map(|it| it.last_transition_time.0).max()
    }

    /// Returns the start of the oldest move whose group still exists, if a spare has its nodes.
    fn start_of_leaving(&self, now: Timestamp) -> Option<Timestamp> {
        let with_nodes = self.groups.iter().filter(|group| {
            group.is_settled || (group.marked_at.is_some() && group.leader.meta.is_terminating())
        });
        if count(with_nodes) <= self.desired {
            return None;
        }
        self.marked(now)
            .filter(|group| !group.has_drain_ended && group.index < Some(self.desired))
            .find_map(|group| group.marked_at)
    }

    /// Returns the start of an Ordinal move whose evicted index has yet to return. Its mark has
    /// gone with the old leader, so the creation of the spare takes its place.
    fn start_of_returning(&self, now: Timestamp) -> Option<Timestamp> {
        let not_awaited = self.groups.iter().filter(|group| {
            group.index < Some(self.desired) && (group.is_available(now) || group.is_late(now))
        });
        if count(not_awaited) >= self.desired {
            return None;
        }
        self.groups
            .iter()
            .filter(|group| group.index >= Some(self.desired) && group.is_placed)
            .filter_map(|surge_group| surge_group.leader.meta.creation_timestamp)
            .min()
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

    use super::*;
    use crate::model::Lws;
    use crate::policies::disruption::surge_evictions::tests::{
        cluster, reporting, with_surge_eviction,
    };
    use crate::testing::{Builder, NOW, at, parse_conditions, secs};

    fn with_surge_group(set: Builder<Lws>, groups: &str) -> SurgeEvictions {
        let set = set.build();
        SurgeEvictions::observe(&set, &cluster(&set, 1, groups))
    }

    #[test]
    fn rollout_waits_only_for_a_move_whose_spare_has_its_nodes() {
        for (groups, expected) in [
            ("ready@-99 loading", Some(101)),
            ("ready@-199 ready", Some(1)),
            ("evicted@-99 ready", Some(101)),
            ("ready@-200 ready", None),
            ("ready@-99 pending", None),
            ("ready ready", None),
            // Nothing serves.
            ("evicted@-100 loading", None),
            ("unready@-99 loading", None),
        ] {
            for set in [
                with_surge_eviction(1),
                with_surge_eviction(1).hash_identity(),
            ] {
                let wait = with_surge_group(set, groups).rollout_wait(&[], NOW);
                assert_eq!(wait, expected.map(secs), "{groups}");
            }
        }
    }

    #[test]
    fn rollout_waits_for_an_evicted_index_unless_it_is_late_or_the_move_has_expired() {
        for (groups, expected) in [
            ("gated ready loading", Some(101)),
            ("just-unschedulable ready loading", Some(101)),
            ("unschedulable ready loading", None),
            ("ready ready loading", None),
            ("gated ready loading-long", None),
        ] {
            let wait = with_surge_group(with_surge_eviction(2), groups).rollout_wait(&[], NOW);
            assert_eq!(wait, expected.map(secs), "{groups}");
        }
    }

    #[test]
    fn failed_probe_does_not_end_the_wait_of_a_rollout() {
        let mut surge_evictions = with_surge_group(with_surge_eviction(1), "unready@-99 loading");
        surge_evictions.groups[0].newly_unready_until = Some(at(1));
        assert!(surge_evictions.rollout_wait(&[], NOW).is_some());
        assert!(surge_evictions.rollout_wait(&[], at(1)).is_none());
    }

    #[test]
    fn later_move_does_not_extend_the_wait_of_a_rollout() {
        let surge_evictions = with_surge_group(with_surge_eviction(1), "ready@-50 loading");
        for (edited_at, waits) in [(-49, true), (-50, true), (-51, false)] {
            let mut conditions = parse_conditions("Progressing=True");
            conditions[0].last_transition_time = Time(at(edited_at));
            let wait = surge_evictions.rollout_wait(&conditions, NOW);
            assert_eq!(wait.is_some(), waits, "{edited_at}");
        }
    }

    #[test]
    fn rollout_that_has_begun_or_is_stalled_waits_for_no_move() {
        let groups = "ready@0 loading";
        let rolling = with_surge_group(
            with_surge_eviction(1).patch(reporting(UPDATE_IN_PROGRESS)),
            groups,
        );
        assert_eq!(rolling.rollout_wait(&[], NOW), None);
        let stalled = parse_conditions("Stalled=True");
        assert_eq!(
            with_surge_group(with_surge_eviction(1), groups).rollout_wait(&stalled, NOW),
            None
        );
    }
}
