//! Measures `progressDeadlineSeconds` for LeaderWorkerSets and DisaggregatedSets.
//!
//! The status records the furthest point that a rollout has reached, and when. Only getting beyond
//! that point is progress. A Deployment compares with the previous status instead, which would let
//! a group that keeps becoming ready and crashing postpone the deadline forever.
//!
//! An autoscaler could postpone the deadline too, by creating and removing groups. So after the set
//! was scaled, only an updated group that becomes ready or available counts as progress.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use lws_api::progress::RolloutProgress;
use lws_model::Timers;

use super::conditions::{ConditionDetail, PROGRESSING, put};

/// The reason of the conditions and the event of a rollout that missed its deadline.
pub const DEADLINE_EXCEEDED: &str = "ProgressDeadlineExceeded";

/// The observed state of a rollout. All numbers count groups.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ObservedRollout {
    /// Identifies what is rolled out, such as a revision. When this value changes, the progress
    /// deadline starts again.
    pub target: String,
    /// Desired groups, without surge. A change means that the set was scaled.
    pub replicas: u32,
    /// Groups that remain to be replaced.
    pub outdated: u32,
    /// Groups that have the revision which is being rolled out.
    pub updated: u32,
    /// Updated groups that are ready.
    pub ready: u32,
    /// Updated groups that are available.
    pub available: u32,
    /// Whether the rollout has completed.
    pub is_complete: bool,
    /// The time at which an old revision failed,
    /// unless the new one is failing too. It counts as progress.
    pub old_failed_at: Option<Timestamp>,
}

impl ObservedRollout {
    /// Returns the next `status.rolloutProgress`, or `None` if the set has no `deadline` (in
    /// seconds).
    ///
    /// As for a Deployment, the deadline does not apply to scaling or failures after a rollout has
    /// completed.
    pub fn track(
        &self,
        stored: Option<&RolloutProgress>,
        deadline: Option<i32>,
        now: Timestamp,
    ) -> Option<RolloutProgress> {
        #[allow(clippy::question_mark, reason = "the value is not needed")]
        if deadline.is_none() {
            return None;
        }
        let stored = stored.filter(|stored| stored.target == self.target);
        let running = stored.filter(|stored| stored.last_progress_time.is_some());
        let was_complete = stored.is_some() && running.is_none();
        if self.is_complete || (was_complete && self.outdated == 0) {
            return Some(RolloutProgress {
                target: self.target.clone(),
                ..RolloutProgress::default()
            });
        }
        let current = RolloutProgress {
            target: self.target.clone(),
            replicas: self.replicas.into(),
            score: self.score(),
            scaled: false,
            ready: self.ready.into(),
            available: self.available.into(),
            last_progress_time: Some(Time(now)),
        };
        Some(match running {
            Some(best) => self.compare(best, current),
            None => current,
        })
    }

    /// Returns the progress to store, given the furthest point so far (`best`) and the `current`
    /// observation. `lastProgressTime` advances only if `current` is beyond `best`.
    fn compare(&self, best: &RolloutProgress, current: RolloutProgress) -> RolloutProgress {
        let is_resized = best.replicas != current.replicas;
        let is_scaled = best.scaled || is_resized;
        let has_progressed = if is_scaled {
            current.ready > best.ready || current.available > best.available
        } else {
            current.score > best.score
        };
        let ready = best.ready.max(current.ready);
        if has_progressed {
            return RolloutProgress {
                // Remember that `replicas` has just changed. Creating or removing groups for that
                // scaling must not count as rollout progress later.
                scaled: is_resized,
                ready,
                ..current
            };
        }
        // After scaling, store the current number of available groups instead of the highest so
        // far. A scale-down may have put the highest number out of reach, and later progress would
        // then go unnoticed.
        let available = if is_scaled && self.outdated > 0 {
            current.available
        } else {
            best.available.max(current.available)
        };
        RolloutProgress {
            score: best.score,
            scaled: is_scaled,
            ready,
            available,
            last_progress_time: (self.old_failed_at.map(Time)).max(best.last_progress_time.clone()),
            ..current
        }
    }

    /// Returns a number that rises as the rollout progresses. It rises by 1 when an old group is
    /// removed, and when a new group is created, becomes ready or becomes available.
    fn score(&self) -> i64 {
        i64::from(self.updated) + i64::from(self.ready) + i64::from(self.available)
            - i64::from(self.outdated)
    }
}

fn expires_at(progress: Option<&RolloutProgress>, deadline: Option<i32>) -> Option<Timestamp> {
    let since = progress?.last_progress_time.as_ref()?.0;
    let deadline = SignedDuration::from_secs(deadline?.into());
    since.checked_add(deadline).ok()
}

/// Returns the reason and message of the `Stalled` condition if the deadline has passed.
pub fn exceeded(
    progress: Option<&RolloutProgress>,
    deadline: Option<i32>,
    timers: &Timers,
) -> Option<ConditionDetail> {
    let seconds = deadline?;
    if !timers.has_passed(expires_at(progress, deadline)) {
        return None;
    }
    let message = format!("The rollout exceeded its progress deadline of {seconds}s");
    Some(ConditionDetail::new(DEADLINE_EXCEEDED, message))
}

/// Sets `Progressing` to false with `detail`. Returns whether the reason is new.
///
/// Do not also set `Progressing` to its usual value in the same reconcile. The status would flip
/// twice, which would change the transition time in every reconcile.
pub fn set_not_progressing(
    conditions: &mut Vec<Condition>,
    detail: &ConditionDetail,
    generation: i64,
    now: Timestamp,
) -> bool {
    let is_new = conditions.iter().all(|old| old.reason != detail.reason);
    put(
        conditions,
        PROGRESSING,
        "False",
        detail.clone(),
        generation,
        now,
    );
    is_new
}

#[cfg(test)]
mod tests {
    use lws_fixtures::at;

    use super::*;

    /// Builds a rollout from the state of each group: `old`, `missing`, or, for an updated group,
    /// `unready`, `ready` or `available`.
    fn rollout(target: &str, groups: &str) -> ObservedRollout {
        let groups: Vec<_> = groups.split(' ').collect();
        let count = |state: &str| {
            let matching = groups.iter().filter(|group| **group == state);
            u32::try_from(matching.count()).unwrap()
        };
        ObservedRollout {
            target: target.to_owned(),
            replicas: u32::try_from(groups.len()).unwrap(),
            outdated: count("old"),
            updated: count("unready") + count("ready") + count("available"),
            ready: count("ready") + count("available"),
            available: count("available"),
            is_complete: groups.iter().all(|group| *group == "available"),
            old_failed_at: None,
        }
    }

    #[test]
    fn deadline_restarts_on_new_progress_but_not_on_recovery_from_a_crash() {
        let mut stored = None;
        for (now, target, groups, since, case) in [
            (0, "a", "old old old", Some(0), "start"),
            (1, "a", "old old missing", Some(1), "old group deleted"),
            (2, "a", "old old unready", Some(2), "new group created"),
            (3, "a", "old old ready", Some(3), "ready"),
            (4, "a", "old old missing", Some(3), "crash"),
            (5, "a", "old old ready", Some(3), "ready again"),
            (6, "a", "old old available", Some(6), "available"),
            (7, "a", "old old", Some(6), "scale-down"),
            (
                8,
                "a",
                "old available",
                Some(8),
                "progress at a lower score",
            ),
            (9, "b", "old old", Some(9), "new target"),
            (10, "b", "available available", None, "complete"),
            (11, "b", "available unready", None, "later failure"),
            (12, "b", "available available missing", None, "scale-up"),
            (13, "b", "old old old", Some(13), "rollout restart"),
        ] {
            stored = rollout(target, groups).track(stored.as_ref(), Some(60), at(now));
            let actual = stored.clone().unwrap().last_progress_time;
            assert_eq!(actual, since.map(at).map(Time), "{case}");
        }
        assert_eq!(
            rollout("b", "old").track(stored.as_ref(), None, at(14)),
            None
        );
    }

    /// Returns the positions in `states` at which the deadline restarts.
    fn restarts(states: &[&str]) -> Vec<i64> {
        let mut stored = None;
        let mut seconds = Vec::new();
        for (second, groups) in (0..).zip(states) {
            stored = rollout("a", groups).track(stored.as_ref(), Some(60), at(second));
            if stored.clone().unwrap().last_progress_time == Some(Time(at(second))) {
                seconds.push(second);
            }
        }
        seconds
    }

    #[test]
    fn deadline_restarts_once_when_an_old_revision_fails() {
        let mut stored = None;
        for (now, failed_at, since) in [
            (10, Some(5), 10),
            (90, None, 10),
            (95, Some(92), 92),
            (99, Some(92), 92),
        ] {
            let rollout = ObservedRollout {
                old_failed_at: failed_at.map(at),
                ..rollout("a", "old unready")
            };
            stored = rollout.track(stored.as_ref(), Some(60), at(now));
            let actual = stored.clone().unwrap().last_progress_time;
            assert_eq!(actual, Some(Time(at(since))), "{now}");
        }
    }

    #[test]
    fn scaling_is_not_progress() {
        let stuck = "old old old unready";
        for scaled in [
            "old old old unready unready",
            "old old old old unready",
            "old old",
            "old unready",
        ] {
            assert_eq!(restarts(&[stuck, scaled].repeat(3)), [0], "{scaled}");
        }
    }

    #[test]
    fn added_group_is_progress_at_most_once_if_no_old_group_remains() {
        let stuck = "unready available";
        let cycle = [
            stuck,
            "unready available unready",
            "unready available available",
        ];
        assert_eq!(restarts(&cycle.repeat(3)), [0, 2]);
    }

    #[test]
    fn every_stage_counts_again_after_the_first_progress_at_a_new_size() {
        let states = [
            "old old unready",
            "old old unready unready",
            "old old ready unready",
            "old missing ready unready",
            "old unready ready unready",
        ];
        assert_eq!(restarts(&states), [0, 2, 3, 4]);
    }

    #[test]
    fn deadline_is_either_pending_or_exceeded() {
        let progress = rollout("a", "old").track(None, Some(60), at(10));
        for (now, left) in [(10, Some(60)), (69, Some(1)), (70, None), (500, None)] {
            let timers = Timers::new(at(now));
            let missed = exceeded(progress.as_ref(), Some(60), &timers);
            assert_eq!(missed.is_some(), left.is_none());
            assert_eq!(
                timers.requeue_after(),
                left.map(std::time::Duration::from_secs)
            );
        }
    }
}
