//! Chooses the response to a pod failure: recreate the group, wait for its backoff, or stop it
//! until the user recovers it (the group is then *exhausted*).
//!
//! `maxGroupRestarts` and `restartBackoff` come from the current spec instead of the group's
//! revision, so edits apply without a rollout.

use std::time::Duration;

use jiff::Timestamp;
use lws_api::failure::FailureAction;
use lws_api::leaderworkerset::RestartBackoff;
use lws_api::names::label;
use lws_model::state::RestartCounts;
use lws_model::{FailureKind, Kind, Pod, PodFailureCause, Target, Timers, state};
use lws_plan::events::Action;
use lws_plan::metadata_patch::MetadataPatch;
use lws_plan::{Intent, Intervention, PlanError, Precondition, Reason, RecordedFailure, Step};
use lws_policies::removal::verify_failure_policy;

use super::context::GroupContext;
use super::failure::PodFailure;
use super::steps;

const DEFAULT_BASE_SECONDS: u64 = 10;
const DEFAULT_CAP_SECONDS: u64 = 300;

/// The response to a pod failure.
pub(super) enum Response {
    /// The group is recreated now.
    Recreate {
        cause: PodFailureCause,
        /// The restart counts to store, including this restart. `None` if no write is needed.
        counts: Option<RestartCounts>,
    },
    /// The restart backoff has not ended, so the leader is annotated for recreation after `wait`.
    StartBackoff {
        cause: PodFailureCause,
        /// How often the group has been recreated.
        restarts: i32,
        wait: Duration,
    },
    /// The leader is already annotated for recreation, and the restart backoff has not ended.
    ContinueBackoff,
    /// A `FailGroup` rule matched, so the group is stopped until the user recovers it.
    ExhaustedByRule(PodFailureCause),
    /// The group has reached `maxGroupRestarts`, so it is stopped until the user recovers it.
    ExhaustedByMaxRestarts(PodFailureCause),
    /// The stored restart counts are malformed.
    InvalidCounts(PlanError),
}

/// Chooses the response to a failure, based on the `failurePolicy` action, `maxGroupRestarts` and
/// `restartBackoff`, in that order.
///
/// For example, with `maxGroupRestarts: 2` and a base backoff of 10 s, a group that was recreated
/// once is not recreated again until it is 20 s old. If it fails after 5 s, the response is
/// `StartBackoff` for 15 s, and then `Recreate` with a count of 2. The next failure gets
/// `ExhaustedByMaxRestarts`.
pub(super) fn choose(
    group: &GroupContext<'_>,
    cause: PodFailureCause,
    action: FailureAction,
    timers: &Timers,
) -> Response {
    if action == FailureAction::FailGroup {
        return Response::ExhaustedByRule(cause);
    }
    let uncounted = |cause| Response::Recreate {
        cause,
        counts: None,
    };
    let template = &group.lws.spec.leader_worker_template;
    if template.max_group_restarts.is_none() && template.restart_backoff.is_none() {
        return uncounted(cause);
    }
    // If the stored counts are malformed, the group is not recreated, because neither the limit nor
    // the backoff could be enforced. Test: `malformed_counts_block_recreation`.
    let mut counts = match group.restart_counts() {
        Ok(counts) => counts,
        Err(error) => return Response::InvalidCounts(error),
    };
    let leader = &group.leader.meta;
    let (revision, index) = (leader.label(label::REVISION), group.index());
    // If this leader's restart is already counted, its deletion failed or was interrupted. Retry
    // the deletion without counting it again.
    // Test: `interrupted_recreation_is_not_counted_or_delayed_again`.
    if counts.is_charged(revision, index, &leader.uid) {
        return uncounted(cause);
    }
    let restarts = counts.get(revision, index);
    let is_counted = action != FailureAction::RecreateGroupAndIgnoreMaxRestarts;
    if is_counted
        && let Some(max_restarts) = template.max_group_restarts
        && restarts >= max_restarts
    {
        return Response::ExhaustedByMaxRestarts(cause);
    }
    if let Some(settings) = &template.restart_backoff
        && let start = backoff_start(group.leader, delay(settings, restarts), timers.now)
        && let Some(wait) = remaining_backoff(settings, restarts, start, timers.now)
    {
        timers.requeue(wait);
        if group.leader.is_recreate_pending() {
            return Response::ContinueBackoff;
        }
        return Response::StartBackoff {
            cause,
            restarts,
            wait,
        };
    }
    if !is_counted {
        return uncounted(cause);
    }
    counts.charge(revision, index, &leader.uid);
    Response::Recreate {
        cause,
        counts: Some(counts),
    }
}

/// Returns the time from which the restart backoff `delay` counts. This is usually the creation of
/// the leader.
///
/// For an exited leader with Hash identity, it is the time of the exit, but at most `delay` after
/// the creation. Such a leader may have waited behind a scheduling gate during the previous
/// backoff. Counted from its creation, the new backoff would be cut short.
// Test: `rejected_hash_leader_stays_for_the_backoff_without_using_the_restart_limit`.
fn backoff_start(leader: &Pod, delay: Duration, now: Timestamp) -> Option<Timestamp> {
    let created = leader.meta.creation_timestamp?;
    if !leader.is_terminal() || !leader.is_hash() {
        return Some(created);
    }
    let exited = state::recreate_pending_since(&leader.meta).unwrap_or(now);
    Some(exited.min(created.checked_add(delay).ok()?))
}

/// Returns the remaining backoff of a group that was recreated `count` times and whose leader was
/// created at `created`, or `None` if it may be recreated now.
///
/// The delay runs from the leader's creation, so it needs no stored timer, and a group that fails
/// after running for a long time is recreated immediately. See `docs/design/failure-handling.md`.
///
/// A creation time in the future counts as `now`, so the result never exceeds the full delay.
// Test: `delay_runs_from_the_creation_of_the_leader`.
pub fn remaining_backoff(
    backoff: &RestartBackoff,
    count: i32,
    created: Option<Timestamp>,
    now: Timestamp,
) -> Option<Duration> {
    let elapsed = Duration::try_from(now.duration_since(created?)).unwrap_or_default();
    delay(backoff, count)
        .checked_sub(elapsed)
        .filter(|remaining| !remaining.is_zero())
}

/// Returns `min(cap, base * 2^count)` seconds for a group that was recreated `count` times.
fn delay(backoff: &RestartBackoff, count: i32) -> Duration {
    let base = positive(backoff.base_seconds(), DEFAULT_BASE_SECONDS);
    let cap = positive(backoff.cap_seconds(), DEFAULT_CAP_SECONDS);
    let doubled = u32::try_from(count)
        .ok()
        .filter(|count| *count < 30)
        .and_then(|count| base.checked_mul(1 << count));
    Duration::from_secs(doubled.map_or(cap, |doubled| doubled.min(cap)))
}

fn positive(seconds: i32, default: u64) -> u64 {
    u64::try_from(seconds)
        .ok()
        .filter(|seconds| *seconds > 0)
        .unwrap_or(default)
}

/// Builds the steps that verify a failure and then store it in an annotation on the leader (a
/// [`RecordedFailure`]).
pub(super) fn record_failure(
    group: &GroupContext<'_>,
    failed: &PodFailure<'_>,
    now: Timestamp,
) -> Vec<Step> {
    let mut steps = vec![verify_failure_policy(group.lws)];
    // Before acting on a missed deadline, verify with the API server that the worker is still
    // unready, because it may have recovered. For a leader, the precondition of the patch below
    // does the same.
    // Test: `deadline_checks_that_the_worker_is_still_unready`.
    if failed.kind.class().is_deadline() && !failed.pod.is_leader() {
        steps.push(steps::verify_unready(failed.pod));
    }
    // For an evicted leader, use the time of the eviction. `status.recentFailures` may already list
    // the eviction with that time, and another time would create a duplicate entry.
    let time = match failed.kind {
        FailureKind::Terminated => failed.time().unwrap_or(now),
        _ => now,
    };
    steps.push(store_failure(group, failed.action, failed.cause(), time));
    steps
}

/// Builds the patch that stores a [`RecordedFailure`] on the leader, without verifying the failure
/// first.
pub(super) fn store_failure(
    group: &GroupContext<'_>,
    action: FailureAction,
    cause: PodFailureCause,
    time: Timestamp,
) -> Step {
    let record = RecordedFailure::encode(group.leader, action, cause, time);
    let body = MetadataPatch::annotations([record]).body();
    steps::patch_pod(group.leader, body, Reason::FailureRecorded)
}

/// Stores the restart counts, unless another reconcile has changed them since they were read. Adds
/// the restarts that other groups have failed to store.
// Test: `one_write_counts_the_restarts_of_all_groups_that_had_a_conflict`.
pub(super) fn store_counts(group: &GroupContext<'_>, mut counts: RestartCounts) -> Step {
    for restart in &group.snapshot.unstored_restarts {
        counts.add(restart);
    }
    let leader = &group.leader.key().name;
    steps::patch_lws(group.lws, counts.patch(), Reason::GroupFailed)
        .context(format!("updating group restart count for {leader}"))
}

/// Annotates the leader for recreation after the backoff. The annotation ensures that the group is
/// recreated even if the failed pod is replaced or the manager restarts meanwhile.
pub(super) fn start_backoff(
    group: &GroupContext<'_>,
    cause: PodFailureCause,
    restarts: i32,
    wait: Duration,
    now: Timestamp,
) -> Step {
    let note = format!(
        "Pod {} failed; recreation of group {} waits {}s (restart backoff, {restarts} recreations so far): {cause}",
        cause.pod,
        group.index(),
        ceil_seconds(wait)
    );
    let event = group.event("GroupRestartBackoff", Action::Update, note);
    let body = MetadataPatch::annotations([state::encode_recreate_pending(now)]).body();
    let leader = &group.leader.meta;
    let intent = Intent::patch(
        Target::of(Kind::Pod, leader),
        Precondition::same_object(leader),
        body,
    );
    Step::new(Reason::BackoffStarted, intent)
        .counted_as(Intervention::Backoff)
        .event_on_success(event)
        .caused_by(cause)
}

/// Rounds up to whole seconds.
fn ceil_seconds(wait: Duration) -> u64 {
    wait.as_secs() + u64::from(wait.subsec_nanos() > 0)
}

#[cfg(test)]
mod tests {
    use lws_fixtures::at;

    use super::*;

    fn backoff(base: i32, cap: i32) -> RestartBackoff {
        RestartBackoff {
            base_seconds: Some(base),
            cap_seconds: Some(cap),
        }
    }

    #[test]
    fn delay_doubles_up_to_the_cap() {
        // The restart count, and the delay in seconds for each `(base, cap)` below.
        let rows = [
            (0, [10, 5, 20, 1]),
            (1, [20, 10, 20, 2]),
            (2, [40, 20, 20, 4]),
            (3, [80, 40, 20, 8]),
            (4, [160, 60, 20, 16]),
            (5, [300, 60, 20, 32]),
            (29, [300, 60, 20, 536_870_912]),
            (30, [300, 60, 20, 2_147_483_647]),
            (i32::MAX, [300, 60, 20, 2_147_483_647]),
        ];
        for (count, delays) in rows {
            for ((base, cap), seconds) in [(10, 300), (5, 60), (20, 20), (1, i32::MAX)]
                .into_iter()
                .zip(delays)
            {
                assert_eq!(
                    delay(&backoff(base, cap), count),
                    Duration::from_secs(seconds),
                    "{base} {cap} {count}"
                );
            }
        }
    }

    #[test]
    fn missing_or_invalid_settings_use_the_defaults() {
        for (base_seconds, cap_seconds, first, last) in [
            (None, None, 10, 300),
            (Some(0), Some(-1), 10, 300),
            (None, Some(60), 10, 60),
            (Some(20), None, 20, 300),
            (Some(10), Some(5), 5, 5),
            (Some(i32::MAX), Some(i32::MAX), 2_147_483_647, 2_147_483_647),
        ] {
            let given = RestartBackoff {
                base_seconds,
                cap_seconds,
            };
            assert_eq!(delay(&given, 0), Duration::from_secs(first), "{given:?}");
            assert_eq!(delay(&given, 29), Duration::from_secs(last), "{given:?}");
        }
    }

    #[test]
    fn delay_runs_from_the_creation_of_the_leader() {
        let remaining = |created, now| {
            remaining_backoff(&backoff(10, 300), 0, created, now)
                .map(|remaining| remaining.as_secs())
        };
        assert_eq!(remaining(Some(at(100)), at(102)), Some(8));
        assert_eq!(remaining(Some(at(100)), at(110)), None);
        assert_eq!(remaining(Some(at(100)), at(5000)), None);
        assert_eq!(
            remaining(Some(at(100)), at(40)),
            Some(10),
            "created in the future"
        );
        assert_eq!(remaining(None, at(40)), None, "no creation timestamp");
    }

    #[test]
    fn seconds_are_rounded_up() {
        for (millis, seconds) in [(1, 1), (1000, 1), (1001, 2), (7999, 8)] {
            assert_eq!(ceil_seconds(Duration::from_millis(millis)), seconds);
        }
    }
}
