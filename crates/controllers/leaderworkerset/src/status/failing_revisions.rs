//! Decides which revisions [are failing](Lws::is_failing): their groups do not start.
//!
//! The result is stored in `status.failingRevisions`, because deleting a group also deletes the pod
//! statuses that show the failure. An entry stays until a group gets past the point of failure.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use lws_api::capacity::MAX_EVER_AVAILABLE_REVISIONS;
use lws_api::failure::{FailingRevision, MAX_RECENT_FAILURES, RecentFailure};
use lws_api::names::label;
use lws_cache::Cache;
use lws_model::recovery::ROLLOUT_TOLERANCE;
use lws_model::state::recent_failures::describe;
use lws_model::state::reclaims;
use lws_model::{Cause, FailureClass, Group, IgnoredContainers, Lws, Phase, Pod, Timers};
use lws_policies::capacity::{Shortage, lacks_released_capacity};
use lws_status::state::SetState;

/// How far the groups of each revision got in starting. Empty if nothing suggests a failure.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct StartEvidence {
    by_revision: BTreeMap<String, Evidence>,
    /// See [`lacks_released_capacity`].
    pub(crate) lacks_released_capacity: bool,
}

/// The state of the groups of one revision.
#[derive(Clone, Debug, Default, PartialEq)]
struct Evidence {
    /// The latest time at which a group that is ready now became ready.
    last_ready: Option<Timestamp>,
    unready: usize,
    /// How many unready groups lack capacity or are on a lost node. Always 0 during a rollout,
    /// because groups of the other revision may have taken their nodes.
    without_nodes: usize,
    /// The state and message to report for a pod that [cannot start](Pod::cannot_start), for
    /// example because of an image pull error.
    blocked: Option<(SetState, String)>,
    /// Whether all pods of some unready group are running.
    is_running: bool,
    /// The time from which the revision counts as failing, because it [lacks
    /// capacity](lacks_released_capacity).
    unschedulable_at: Option<Timestamp>,
}

impl StartEvidence {
    pub(crate) fn observe(lws: &Lws, blocked_pods: &[Arc<Pod>], cache: &Cache) -> Self {
        let workload = cache.leader_workload(lws);
        let current = workload.map_or("", |it| it.label(label::REVISION));
        let lacks_released_capacity = lacks_released_capacity(lws, current, cache);
        if !lacks_released_capacity
            && lws.status.failing_revisions.is_empty()
            && !blocked_pods.iter().any(|pod| pod.cannot_start())
            && !cache.observed_failures(lws).iter().any(is_failed_start)
        {
            return Self::default();
        }
        let ignored = IgnoredContainers::of_set(lws);
        let mut revisions: BTreeMap<String, Evidence> = BTreeMap::new();
        let is_rollout = cache.rollout(lws).has_begun();
        for leader in cache.leaders_of(lws.key()) {
            let group = cache.group(leader);
            let view = group.view();
            let key = leader.meta.label(label::REVISION);
            let evidence = revisions.entry(key.to_owned()).or_default();
            if group.health().is_serving() {
                let since = leader.ready_transition.or(leader.meta.creation_timestamp);
                evidence.last_ready = evidence.last_ready.max(since);
            } else if view.is_active() || !leader.is_hash() {
                // Count a terminating Ordinal group as unready, because its replacement cannot
                // start until it is gone. Skip a terminating Hash group, whose replacement already
                // exists and is counted instead.
                evidence.unready += 1;
                if !is_rollout && lacks_nodes(&group, lws, cache) {
                    evidence.without_nodes += 1;
                }
                if view.is_active() {
                    evidence.add_start(&group, lws, &ignored);
                }
            }
        }
        for (key, evidence) in &mut revisions {
            // If another group of a new revision runs, blame the blocked pod on its node or image
            // pull, not on the revision. Only a crash loop still counts against the revision.
            if !lws.was_ever_available(key)
                && (evidence.is_running || evidence.last_ready.is_some())
            {
                evidence
                    .blocked
                    .take_if(|(state, _)| *state != SetState::CrashLoop);
            }
        }
        if lacks_released_capacity {
            let evidence = revisions.entry(current.to_owned()).or_default();
            evidence.unschedulable_at = unschedulable_at(lws, cache);
        }
        Self {
            by_revision: revisions,
            lacks_released_capacity,
        }
    }

    /// Returns the next `status.failingRevisions`. `current` is the revision of the spec, and
    /// `failures` are the next `status.recentFailures`.
    pub(crate) fn failing_revisions(
        &self,
        lws: &Lws,
        current: &str,
        failures: &[RecentFailure],
        timers: &Timers,
    ) -> Vec<FailingRevision> {
        let mut revisions = self.by_revision.clone();
        // Keep the current and the last available revision in `status.failingRevisions` even if
        // they have no groups, because both can get groups again.
        let last_available = lws
            .status
            .ever_available_revisions
            .first()
            .map(String::as_str);
        for key in last_available.into_iter().chain([current]) {
            revisions.entry(key.to_owned()).or_default();
        }
        // A failing revision that has given up its groups gets another try once the current
        // revision has failed too.
        // Tests: `old_revision_is_tried_again_if_the_fix_fails_too`,
        // `old_image_returns_while_the_fix_lacks_its_image`.
        let has_current_failed = lws.is_failing(current)
            && (failures.first().is_some_and(|it| it.revision == current)
                || self.lacks_released_capacity
                || revisions
                    .get(current)
                    .is_some_and(|it| it.blocked.is_some()));
        let is_retried =
            |key: &str| key != current && has_current_failed && !self.by_revision.contains_key(key);
        let verdicts = revisions
            .iter()
            .filter(|(key, _)| !is_retried(key))
            .filter_map(|(key, evidence)| match lws.failure_of(key) {
                Some(stored) if !evidence.refutes(stored, lws) => Some(stored.clone()),
                Some(_) | None => evidence.verdict(lws, key, failures, timers),
            });
        verdicts.take(MAX_EVER_AVAILABLE_REVISIONS).collect()
    }
}

impl Evidence {
    /// Records how far the start of an unready group has got.
    fn add_start(&mut self, group: &Group, lws: &Lws, ignored: &IgnoredContainers) {
        let blocked = group
            .pods()
            .find(|pod| pod.cannot_start() && !ignored.excuse(pod));
        if let Some(pod) = blocked
            && let Some(cause) = Cause::of(pod)
        {
            self.blocked
                .get_or_insert_with(|| ((&cause).into(), cause.describe(pod)));
        } else if group.placement(lws).is_scheduled() {
            let runs =
                |pod: &Pod| pod.phase == Phase::Running || pod.running_init_container.is_some();
            self.is_running |= group.pods().all(runs);
        }
    }

    fn verdict(
        &self,
        lws: &Lws,
        key: &str,
        failures: &[RecentFailure],
        timers: &Timers,
    ) -> Option<FailingRevision> {
        let (reason, message, since): (&str, _, _) = if let Some((state, message)) = &self.blocked {
            (state.into(), message.clone(), timers.now)
        } else if let Some((last, since)) = self.failed_starts(lws, key, failures) {
            (SetState::CrashLoop.into(), describe(last), since)
        } else if timers.has_passed(self.unschedulable_at) {
            let message = "Its groups do not fit on the capacity that the old revision has freed";
            (
                SetState::Unschedulable.into(),
                message.to_owned(),
                timers.now,
            )
        } else {
            return None;
        };
        Some(FailingRevision {
            revision: key.to_owned(),
            reason: reason.to_owned(),
            message,
            // The API stores whole seconds.
            time: Timestamp::from_second(since.as_second()).ok().map(Time),
        })
    }

    /// Detects repeated startup failures of the revision `key`. Returns the last failure and the
    /// time of the first one.
    ///
    /// Returns `None` unless a start has just failed, and there are more consecutive failures than
    /// unready groups. One crash per group is thus tolerated, but not a missed startup deadline,
    /// because the next try would take as long.
    // Test: `revision_is_failing_after_more_failed_starts_than_it_has_unready_groups`.
    fn failed_starts<'a>(
        &self,
        lws: &Lws,
        key: &str,
        failures: &'a [RecentFailure],
    ) -> Option<(&'a RecentFailure, Timestamp)> {
        // Count only the failures since a group last became ready. `last_ready` misses groups that
        // are gone, for example after a drain, so also ignore failures from before the set was last
        // `Available`.
        // Test: `failed_start_from_before_the_set_was_available_is_not_consecutive`.
        let last_available = lws
            .status
            .record
            .availability_time
            .as_ref()
            .filter(|_| lws.was_ever_available(key))
            .map(|time| time.0);
        let is_consecutive = |failure: &&RecentFailure| {
            let time = failure.time.as_ref().map(|time| time.0);
            failure.failed_start && time > self.last_ready && time >= last_available
        };
        let starts: Vec<&RecentFailure> = failures
            .iter()
            .filter(|failure| failure.revision == key)
            .take_while(is_consecutive)
            .filter(|failure| is_failed_start(failure))
            .collect();
        let last = *starts.first()?;
        let tolerated = self.unready.clamp(1, MAX_RECENT_FAILURES - 2)
            - usize::from(FailureClass::of(last) == FailureClass::SlowStart);
        if lws.status.recent_failures.contains(last) || starts.len() <= tolerated {
            return None;
        }
        Some((last, starts.last()?.time.as_ref()?.0))
    }

    /// Returns whether the revision has recovered from the `stored` failure.
    // Test: `revision_stays_failing_until_a_group_gets_further`.
    fn refutes(&self, stored: &FailingRevision, lws: &Lws) -> bool {
        let since = stored.time.as_ref().map(|time| time.0);
        if self.blocked.is_some() {
            return false;
        }
        // The revision has recovered if all its groups serve, except those that lack nodes. Skip
        // this rule while an eviction waits for a replacement group, because lws would start
        // another replacement that fails.
        // Test: `groups_that_were_ready_before_the_fault_end_it_once_no_other_group_can_start`.
        let not_ready = lws
            .spec
            .replicas()
            .saturating_sub(lws.status.ready_replicas);
        let all_scheduled_groups_serve = !lws.has_surge_eviction()
            && self.last_ready.is_some()
            && self.unready == self.without_nodes
            && usize::try_from(not_ready).unwrap_or_default() <= self.without_nodes;
        if all_scheduled_groups_serve || self.last_ready > since {
            return true;
        }
        self.is_running && stored.reason.parse() != Ok(SetState::CrashLoop)
    }
}

/// Returns when the scheduler has had a minute to use the capacity that an old revision has freed.
/// Roles can split that capacity, so they also get the time until a reclaim.
fn unschedulable_at(lws: &Lws, cache: &Cache) -> Option<Timestamp> {
    let since = lws.status.record.unscheduled_time.as_ref()?.0;
    let reclaim = reclaims::deadline(lws).filter(|_| cache.controlling_ds(lws).is_some());
    let end = since.checked_add(ROLLOUT_TOLERANCE).ok()?;
    end.checked_add(reclaim.unwrap_or_default()).ok()
}

/// Returns whether a group crashed or exceeded its startup deadline before it ever became ready.
fn is_failed_start(failure: &RecentFailure) -> bool {
    failure.failed_start && FailureClass::of(failure).fails_start()
}

/// Returns whether `group` lacks capacity, or has a pod on a lost node.
fn lacks_nodes(group: &Group, lws: &Lws, cache: &Cache) -> bool {
    Shortage::of(group, lws, cache).is_some()
        || group.pods().any(|pod| cache.lost_node_of(pod).is_some())
}
