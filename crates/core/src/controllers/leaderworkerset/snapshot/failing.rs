//! Decides which revisions [are failing](Lws::is_failing).
//!
//! The verdict is stored, because a group that gives way takes the evidence with it. It lasts until
//! a group gets further than the one that failed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use lws_api::capacity::MAX_WORKING_REVISIONS;
use lws_api::failure::{FailingRevision, MAX_RECENT_FAILURES, RecentFailure};
use lws_api::names::label;

use crate::cache::Cache;
use crate::model::availability::until_next;
use crate::model::state::recent_failures::{STARTUP_DEADLINE_EXCEEDED, describe};
use crate::model::{Cause, IgnoredContainers, Lws, Members, Phase, Pod};
use crate::room::old_group_lacks_room_at;
use crate::status::conditions::NOT_READY_IN_TIME;
use crate::status::state::SetState;

/// The evidence about each revision that has a group, by its key. Empty while nothing is wrong.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct StartEvidence(BTreeMap<String, Evidence>);

/// The state of the groups of one revision.
#[derive(Clone, Debug, Default, PartialEq)]
struct Evidence {
    /// The last time at which one of its ready groups became so.
    last_ready: Option<Timestamp>,
    unready: usize,
    /// The state and the message of a pod that [cannot start](Pod::cannot_start).
    blocked: Option<(SetState, String)>,
    /// The containers of an unready group run.
    is_running: bool,
    /// The last time at which an unready group without such a pod got its nodes.
    last_start: Option<Timestamp>,
    /// The time from which that group counts as hung.
    hung_at: Option<Timestamp>,
}

impl StartEvidence {
    pub(crate) fn observe(lws: &Lws, blocked_pods: &[Arc<Pod>], cache: &Cache) -> Self {
        // A slow load looks like a hang, so it gets more time for as long as that costs nothing.
        // Test: `slow_load_is_failing_only_while_an_old_group_needs_its_room`.
        let wait = lws.replacement_wait().filter(|wait| wait.is_positive());
        let patience = wait.and_then(|wait| Some((wait, old_group_lacks_room_at(lws, cache)?)));
        if patience.is_none()
            && lws.status.failing_revisions.is_empty()
            && !blocked_pods.iter().any(|pod| pod.cannot_start())
            && !cache.observed_failures(lws).iter().any(is_failed_start)
        {
            return Self::default();
        }
        let ignored = IgnoredContainers::of(lws.spec.failure_policy.as_ref());
        let mut revisions: BTreeMap<String, Evidence> = BTreeMap::new();
        for leader in cache.leaders_of(lws.key()) {
            let (group, view) = (cache.members(leader), cache.group_view(leader));
            let key = leader.meta.label(label::REVISION);
            let evidence = revisions.entry(key.to_owned()).or_default();
            if view
                .health(view.are_all_pods_ready(&group.workers, &ignored))
                .is_serving()
            {
                let since = leader.ready_transition.or(leader.meta.creation_timestamp);
                evidence.last_ready = evidence.last_ready.max(since);
            } else if view.is_active() {
                evidence.add_unready(&group, lws, &ignored);
            } else if !leader.is_hash() {
                // An Ordinal group is not replaced until it is gone.
                evidence.unready += 1;
            }
        }
        for (_, evidence) in revisions.iter_mut().filter(|(key, _)| !lws.has_worked(key)) {
            // Another group runs the same template, so only one pull or node is at fault.
            if evidence.is_running || evidence.last_ready.is_some() {
                evidence
                    .blocked
                    .take_if(|(state, _)| *state != SetState::CrashLoop);
            }
            if let (Some((wait, needed_at)), Some(start)) = (patience, evidence.last_start)
                && evidence.last_ready.is_none()
            {
                evidence.hung_at = start.checked_add(wait).ok().map(|it| it.max(needed_at));
            }
        }
        Self(revisions)
    }

    /// Returns the next `status.failingRevisions`. `current` is the revision of the spec, and
    /// `failures` are the next `status.recentFailures`.
    pub(crate) fn failing_revisions(
        &self,
        lws: &Lws,
        current: &str,
        failures: &[RecentFailure],
        now: Timestamp,
    ) -> Vec<FailingRevision> {
        let mut revisions = self.0.clone();
        // These two can get groups again.
        let last_working = lws.status.working_revisions.first().map(String::as_str);
        for key in last_working.into_iter().chain([current]) {
            revisions.entry(key.to_owned()).or_default();
        }
        let verdicts = revisions
            .iter()
            .filter_map(|(key, evidence)| match lws.failure_of(key) {
                Some(stored) if !evidence.refutes(stored, lws) => Some(stored.clone()),
                Some(_) | None => evidence.verdict(lws, key, failures, now),
            });
        verdicts.take(MAX_WORKING_REVISIONS).collect()
    }

    /// Returns the delay until a group counts as hung.
    pub(crate) fn requeue_after(&self, now: Timestamp) -> Option<Duration> {
        until_next(self.0.values().filter_map(|it| it.hung_at), now)
    }
}

impl Evidence {
    fn add_unready(&mut self, group: &Members, lws: &Lws, ignored: &IgnoredContainers) {
        self.unready += 1;
        let blocked = group
            .pods()
            .find(|pod| pod.cannot_start() && !ignored.excuse(pod));
        if let Some(pod) = blocked
            && let Some(cause) = Cause::of(pod)
        {
            self.blocked
                .get_or_insert_with(|| ((&cause).into(), cause.describe(pod)));
        } else if group.placement(lws).has_nodes() {
            let runs =
                |pod: &Pod| pod.phase == Phase::Running || pod.running_init_container.is_some();
            self.is_running |= group.pods().all(runs);
            self.last_start = self
                .last_start
                .max(group.pods().filter_map(Pod::bound_at).max());
        }
    }

    fn verdict(
        &self,
        lws: &Lws,
        key: &str,
        failures: &[RecentFailure],
        now: Timestamp,
    ) -> Option<FailingRevision> {
        let (reason, message, since) = if let Some((state, message)) = &self.blocked {
            (state.into(), message.clone(), now)
        } else if let Some((last, since)) = self.failed_starts(lws, key, failures) {
            (SetState::CrashLoop.into(), describe(last), since)
        } else if self.hung_at? <= now {
            let message = "Its groups were not ready within waitForReplacementSeconds, and an old \
                           group needs room";
            (NOT_READY_IN_TIME, message.to_owned(), self.last_start?)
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

    /// Returns the last failed start and the beginning of the trouble, if a start has just failed
    /// and there are more in a row than unready groups. So each group may fail once.
    /// Test: `revision_is_failing_after_more_failed_starts_than_it_has_unready_groups`.
    fn failed_starts<'a>(
        &self,
        lws: &Lws,
        key: &str,
        failures: &'a [RecentFailure],
    ) -> Option<(&'a RecentFailure, Timestamp)> {
        let (mut starts, mut since) = (Vec::new(), None);
        for failure in failures.iter().filter(|it| it.revision == key) {
            let time = failure.time.as_ref().map(|time| time.0);
            if time <= self.last_ready {
                break;
            }
            since = time;
            if !failure.failed_start {
                break;
            }
            if is_failed_start(failure) {
                starts.push(failure);
            }
        }
        let last = *starts.first()?;
        if lws.status.recent_failures.contains(last)
            || starts.len() <= self.unready.clamp(1, MAX_RECENT_FAILURES - 2)
        {
            return None;
        }
        Some((last, since?))
    }

    /// Returns whether the groups have got past the `stored` fault.
    /// Test: `revision_stays_failing_until_a_group_gets_further`.
    fn refutes(&self, stored: &FailingRevision, lws: &Lws) -> bool {
        let since = stored.time.as_ref().map(|time| time.0);
        if self.blocked.is_some() {
            return false;
        }
        // A move would only start another spare, and fail in the same way.
        let is_whole = !lws.is_moving()
            && self.last_ready.is_some()
            && self.unready == 0
            && lws.status.ready_replicas >= lws.spec.replicas();
        if is_whole || self.last_ready > since {
            return true;
        }
        match stored.reason.parse() {
            Ok(SetState::CrashLoop) => false,
            // A new group gets another wait.
            _ if stored.reason == NOT_READY_IN_TIME => {
                self.last_start.map(|it| it.as_second()) > since.map(|it| it.as_second())
            }
            _ => self.is_running,
        }
    }
}

/// Returns whether a group failed by itself before it was ready.
fn is_failed_start(failure: &RecentFailure) -> bool {
    failure.failed_start
        && (failure.container.is_some() || failure.reason == STARTUP_DEADLINE_EXCEEDED)
}
