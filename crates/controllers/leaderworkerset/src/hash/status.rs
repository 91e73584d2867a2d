//! Derives the status of a LeaderWorkerSet with `groupIdentity: Hash`.
//!
//! A readiness gate keeps each leader unready until its workers are ready, so the Deployment's
//! replica counts describe groups, not leader pods.

use lws_api::names::label;
use lws_model::numbers::{count, unsigned};
use lws_model::{Deployment, DeploymentStatus, GroupView, Pod, Timers};
use lws_policies::hash_leaders::{LeaderState, in_revision};
use lws_status::progress::ObservedRollout;

use crate::snapshot::LwsSnapshot;
use crate::status::summary::{
    AVAILABLE, DEGRADED, DesiredCondition, NOT_AVAILABLE, NOT_DEGRADED, NOT_PROGRESSING,
    NOT_UPDATING, PROGRESSING, StatusSummary, UPDATED, UPDATING,
};
use crate::stop::progress_target;

/// The Hash-specific input of the status.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct HashStatusInput {
    /// Desired number of groups.
    pub replicas: u32,
    /// Whether the LWS controls, or is adopting, the Deployment in the snapshot.
    pub owns_deployment: bool,
}

/// Summarizes the progress towards `revision_key`. `written` is the response to this reconcile's
/// write of the Deployment, which is newer than the snapshot.
pub(crate) fn summarize(
    snapshot: &LwsSnapshot,
    group_input: &HashStatusInput,
    revision_key: &str,
    written: Option<Deployment>,
    timers: &Timers,
) -> StatusSummary {
    let deployment = match &written {
        None if group_input.owns_deployment => snapshot.deployment.as_deref(),
        written => written.as_ref(),
    };
    let mut progress = DeploymentProgress::new(deployment, snapshot, group_input.replicas);
    // After a failed write, the Deployment's status still describes the previous revision.
    progress.is_current &=
        deployment.is_some_and(|found| found.meta.label(label::REVISION) == revision_key);
    let counts = progress.counts;
    let available = available(snapshot, counts.ready, timers);
    progress.awaits_min_ready = available < counts.ready;
    // The Deployment's `updatedReplicas` may refer to an old template. So cap it at the number of
    // leaders that do not have an old revision.
    let old = snapshot
        .leaders
        .iter()
        .filter(|leader| is_older(leader, revision_key));
    let not_old = counts
        .replicas
        .saturating_sub(i32::try_from(old.count()).unwrap_or(i32::MAX));
    StatusSummary {
        replicas: counts.replicas,
        ready: counts.ready,
        available,
        updated: counts.updated.min(not_old.max(0)),
        desired: group_input.replicas,
        is_degraded: progress.is_degraded(),
        conditions: progress.conditions(),
        is_update_done: progress.is_available(),
        ..StatusSummary::default()
    }
}

/// Counts how many of the Deployment's `ready` groups have been ready for `minReadySeconds`.
fn available(snapshot: &LwsSnapshot, ready: i32, timers: &Timers) -> i32 {
    if snapshot.lws.spec.min_ready_seconds() == 0 {
        return ready;
    }
    let leaders = snapshot.ready_leaders();
    let available = leaders.filter(|leader| !snapshot.availability.is_waiting(leader, timers));
    ready.min(i32::try_from(available.count()).unwrap_or(i32::MAX))
}

/// Describes the rollout of the leader Deployment, for `progressDeadlineSeconds`.
pub(crate) fn observed_rollout(
    snapshot: &LwsSnapshot,
    summary: &StatusSummary,
    revision_key: &str,
    timers: &Timers,
) -> ObservedRollout {
    let (new, old): (Vec<_>, Vec<_>) = snapshot
        .leaders
        .iter()
        .filter(|leader| !leader.meta.is_terminating())
        .partition(|leader| leader.meta.label(label::REVISION) == revision_key);
    let ready = new
        .iter()
        .filter(|leader| GroupView::of_leader(leader).is_ready_in_deployment());
    let available = ready
        .clone()
        .filter(|leader| !snapshot.availability.is_waiting(leader, timers));
    // After `kubectl rollout restart` of the Deployment, leaders are outdated although they have
    // the current revision. Only the Deployment's status shows how many.
    let old = count(old.iter());
    let reported_old = unsigned(summary.replicas.saturating_sub(summary.updated));
    let superseded = reported_old.saturating_sub(old);
    ObservedRollout {
        target: progress_target(&snapshot.lws, revision_key),
        replicas: summary.desired,
        outdated: old.max(reported_old),
        updated: count(new.iter()).saturating_sub(superseded),
        ready: count(ready).saturating_sub(superseded),
        available: count(available).saturating_sub(superseded),
        is_complete: summary.is_update_done,
        ..ObservedRollout::default()
    }
}

/// The state of the leader Deployment and its groups, from which the status conditions are derived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct DeploymentProgress {
    /// Desired number of groups.
    desired: i64,
    counts: DeploymentStatus,
    /// The number of groups that [exceeded their restart limit](Pod::is_exhausted).
    exhausted: i64,
    /// How many groups exceeded their restart limit but still count as ready in the Deployment.
    exhausted_ready: i64,
    /// Whether leaders of another revision or template exist.
    is_rolling: bool,
    /// Whether the Deployment has finished rolling out its template, and its status can be trusted.
    is_current: bool,
    /// Whether a ready group still waits for `minReadySeconds`.
    awaits_min_ready: bool,
}

impl DeploymentProgress {
    fn new(deployment: Option<&Deployment>, snapshot: &LwsSnapshot, desired: u32) -> Self {
        let leaders = &snapshot.leaders;
        let is_exhausted = |leader: &Pod| LeaderState::from_pod(leader) == LeaderState::Exhausted;
        let counts = deployment.map_or_else(DeploymentStatus::default, |found| found.status);
        let revision = deployment.map_or("", |found| found.meta.label(label::REVISION));
        let is_rolling = counts.updated < counts.replicas
            || (!revision.is_empty() && leaders.iter().any(|leader| is_older(leader, revision)));
        let has_all_leaders = count(in_revision(leaders, revision)) >= desired;
        let is_observed =
            deployment.is_some_and(|found| counts.observed_generation >= found.meta.generation);
        let is_complete = if is_observed {
            has_all_leaders || leaders.is_empty()
        } else {
            // The Deployment's `observedGeneration` lags, as it does even after an annotation
            // change. Trust its replica counts only if the set is already `Available` and still has
            // all its leaders.
            has_all_leaders && snapshot.lws.status.record.available
        };
        Self {
            desired: desired.into(),
            counts,
            exhausted: count(leaders.iter().filter(|it| is_exhausted(it))).into(),
            exhausted_ready: count(snapshot.ready_leaders().filter(|it| is_exhausted(it))).into(),
            is_rolling,
            is_current: !is_rolling && is_complete,
            awaits_min_ready: false,
        }
    }

    fn is_degraded(&self) -> bool {
        self.exhausted > 0
    }

    /// Counts the ready groups, except those that exceeded their restart limit.
    fn ready(&self) -> i64 {
        i64::from(self.counts.ready) - self.exhausted_ready
    }

    fn is_available(&self) -> bool {
        let counts = [
            i64::from(self.counts.replicas),
            self.ready(),
            self.counts.updated.into(),
        ];
        self.is_current
            && !self.awaits_min_ready
            && !self.is_degraded()
            && counts.into_iter().all(|count| count == self.desired)
    }

    fn is_progressing(&self) -> bool {
        (self.is_rolling && !self.is_degraded())
            || self.awaits_min_ready
            || self.ready() + self.exhausted < self.desired.max(self.counts.replicas.into())
    }

    /// Returns the conditions to set, in order, with `Degraded` last.
    fn conditions(&self) -> Vec<DesiredCondition> {
        let progressing = if self.is_progressing() {
            PROGRESSING
        } else {
            NOT_PROGRESSING
        };
        let mut list = match (self.is_rolling, self.is_degraded()) {
            (true, false) => vec![UPDATING, PROGRESSING],
            (true, true) => vec![NOT_AVAILABLE, progressing, UPDATING],
            (false, false) if self.is_available() => vec![AVAILABLE, UPDATED],
            (false, false) => vec![PROGRESSING, UPDATED],
            (false, true) => vec![NOT_AVAILABLE, progressing, NOT_UPDATING],
        };
        list.push(if self.is_degraded() {
            DEGRADED
        } else {
            NOT_DEGRADED
        });
        list
    }
}

fn is_older(leader: &Pod, revision: &str) -> bool {
    !leader.meta.is_terminating() && leader.meta.label(label::REVISION) != revision
}
