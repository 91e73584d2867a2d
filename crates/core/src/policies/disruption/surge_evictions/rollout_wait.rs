//! Delays the start of a rollout while an eviction uses a replacement (surge) group that is already
//! scheduled.
//!
//! The rollout would remove the surge group. If a bad revision then took that group's nodes, the
//! evicted group could not be scheduled again.
// Test: `bad_rollout_begins_after_the_surge_eviction`.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::SurgeEvictions;
use crate::model::availability::until_next;
use crate::model::numbers::count;
use crate::model::recovery::ROLLOUT_TOLERANCE;
use crate::status::conditions::{PROGRESSING, STALLED, UPDATE_IN_PROGRESS, find, find_true};

impl SurgeEvictions {
    /// Returns the delay until the next check, if a rollout must wait for an eviction that has a
    /// surge group. Returns `None` if the rollout may begin. `conditions` belong to the set that
    /// has the new template.
    // Test: `rollout_waits_only_for_a_surge_eviction_whose_surge_group_is_scheduled`.
    pub(crate) fn rollout_wait(
        &self,
        conditions: &[Condition],
        now: Timestamp,
    ) -> Option<Duration> {
        // Stop delaying the rollout once the surge group's revision has been failing for a minute,
        // because the new template may be the fix.
        // Test: `fix_replaces_a_surge_group_that_cannot_start`.
        let wait_ends_at = self
            .failing_since
            .and_then(|it| it.checked_add(ROLLOUT_TOLERANCE).ok());
        if wait_ends_at.is_some_and(|time| time <= now) || !self.may_delay(conditions, now) {
            return None;
        }
        let changed_at = self.template_changed_at(conditions).unwrap_or(now);
        let expiry = self.until_expiry(changed_at, now)?;
        let recoveries = self.groups.iter().filter_map(|it| it.newly_unready_until);
        let recheck = until_next(recoveries.chain(wait_ends_at), now);
        Some(recheck.map_or(expiry, |delay| delay.min(expiry)))
    }

    /// Returns whether an eviction's surge group may delay the start of a rollout. There is no
    /// delay if no group serves or the set is stalled, because the new template may be the fix.
    fn may_delay(&self, conditions: &[Condition], now: Timestamp) -> bool {
        let has_surge_group = self.eviction_surge > 0 && !self.wait.is_zero();
        // A group that has only just become unready still counts as serving.
        let mut groups = self.groups.iter();
        let is_serving =
            groups.any(|it| it.available_at.is_some() || it.newly_unready_until > Some(now));
        let is_stalled = find_true(conditions, STALLED).is_some() && !self.is_beside_failed_rollout;
        has_surge_group && !self.is_rolling && is_serving && !is_stalled
    }

    /// Returns the time left until the oldest eviction request expires. Ignores requests made after
    /// the template changed at `changed_at`, because successive drains could otherwise delay a
    /// rollout for hours.
    // Test: `later_surge_eviction_does_not_extend_the_wait_of_a_rollout`.
    fn until_expiry(&self, changed_at: Timestamp, now: Timestamp) -> Option<Duration> {
        let lifetime = self.wait + self.expiry_delay();
        let expiries = [self.oldest_request(now), self.oldest_surge_group(now)]
            .into_iter()
            .flatten()
            .filter(|start| start.as_second() <= changed_at.as_second())
            .filter_map(|start| start.checked_add(lifetime).ok());
        until_next(expiries, now)
    }

    /// Estimates when the new template was applied, from the transition times of the set's
    /// `conditions`. Returns `None` if they do not show the change yet.
    ///
    /// Normally, the new template turns `Progressing` true. After a failed rollout, `Progressing`
    /// is already true, but `UpdateInProgress` turns false when lws delays the new rollout. So the
    /// later transition counts.
    // Test: `tag_is_corrected_while_the_surge_group_loads`.
    fn template_changed_at(&self, conditions: &[Condition]) -> Option<Timestamp> {
        if self.is_beside_failed_rollout {
            return None;
        }
        let progressing = find_true(conditions, PROGRESSING)?;
        let changes = find(conditions, UPDATE_IN_PROGRESS)
            .into_iter()
            .chain([progressing]);
        changes.map(|it| it.last_transition_time.0).max()
    }

    /// Returns the time of the oldest eviction request whose group still exists. Returns `None`
    /// unless a surge group is scheduled.
    fn oldest_request(&self, now: Timestamp) -> Option<Timestamp> {
        let with_nodes = self.groups.iter().filter(|group| {
            group.needs_no_capacity
                || (group.marked_at.is_some() && group.leader.meta.is_terminating())
        });
        if count(with_nodes) <= self.desired {
            return None;
        }
        self.marked(now)
            .filter(|group| !group.has_drain_ended && group.index < Some(self.desired))
            .find_map(|group| group.marked_at)
    }

    /// Returns the creation time of the oldest scheduled surge group, while an evicted Ordinal
    /// group has yet to become available again. This approximates the time of the eviction request,
    /// which was lost with the evicted leader's annotation.
    fn oldest_surge_group(&self, now: Timestamp) -> Option<Timestamp> {
        let not_awaited = self.groups.iter().filter(|group| {
            group.index < Some(self.desired)
                && (group.is_available(now) || group.has_start_timed_out(now))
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
    fn rollout_waits_only_for_a_surge_eviction_whose_surge_group_is_scheduled() {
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
    fn rollout_waits_for_an_evicted_index_until_its_start_or_the_eviction_times_out() {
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
    fn later_surge_eviction_does_not_extend_the_wait_of_a_rollout() {
        let surge_evictions = with_surge_group(with_surge_eviction(1), "ready@-50 loading");
        for (edited_at, waits) in [(-49, true), (-50, true), (-51, false)] {
            let mut conditions = parse_conditions("Progressing=True");
            conditions[0].last_transition_time = Time(at(edited_at));
            let wait = surge_evictions.rollout_wait(&conditions, NOW);
            assert_eq!(wait.is_some(), waits, "{edited_at}");
        }
    }

    #[test]
    fn rollout_that_has_begun_or_is_stalled_waits_for_no_surge_eviction() {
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
