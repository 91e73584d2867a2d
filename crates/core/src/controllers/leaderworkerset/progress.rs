//! Describes the rollout of a LeaderWorkerSet for `progressDeadlineSeconds`.
//!
//! A *revision key* is the value of the `template-revision-hash` label.

use jiff::Timestamp;
use lws_api::names::label;
use lws_api::progress::RolloutProgress;

use super::groups::OrdinalGroup;
use super::ordinal::OrdinalStatusInput;
use super::plan::{GroupStatusInput, StatusInput};
use super::snapshot::Snapshot;
use super::status_builder::StatusSummary;
use crate::model::GroupView;
use crate::status::progress::ObservedRollout;

/// Returns the next `status.rolloutProgress`.
pub(super) fn track(
    snapshot: &Snapshot,
    input: &StatusInput,
    summary: &StatusSummary,
    now: Timestamp,
) -> Option<RolloutProgress> {
    let lws = &snapshot.lws;
    let deadline = lws.spec.progress_deadline_seconds?;
    let rollout = match &input.group_input {
        GroupStatusInput::Ordinal(groups) => ordinal(snapshot, groups, &input.revision_key),
        GroupStatusInput::Hash(_) => hash(snapshot, summary, &input.revision_key, now),
    };
    rollout.track(lws.status.rollout_progress.as_ref(), Some(deadline), now)
}

/// Describes the rollout of the groups at or above the partition in the spec. Changing that
/// partition counts as a new rollout.
fn ordinal(snapshot: &Snapshot, input: &OrdinalStatusInput, revision_key: &str) -> ObservedRollout {
    let (partition, desired) = (input.limits.user_partition, input.limits.desired_replicas);
    let sts = snapshot.leader_sts.as_ref();
    let replicas = sts
        .map_or(0, |sts| sts.replicas.unsigned_abs())
        .max(desired);
    let count_below = |end: u32, matches: fn(&OrdinalGroup) -> bool| {
        let groups = input.groups.iter();
        count(groups.filter(|group| (partition..end).contains(&group.index) && matches(group)))
    };
    let is_done = |group: &OrdinalGroup| group.is_updated && group.is_available;
    ObservedRollout {
        target: format!("{revision_key}/{partition}"),
        replicas,
        outdated: count_below(desired, |group| !group.has_updated_leader),
        updated: count_below(replicas, |group| group.has_updated_leader),
        ready: count_below(replicas, |group| group.is_updated && group.is_ready),
        available: count_below(replicas, is_done),
        is_complete: count_below(desired, is_done) >= desired.saturating_sub(partition),
    }
}

/// Describes the rollout of the leader Deployment, for `groupIdentity: Hash`.
fn hash(
    snapshot: &Snapshot,
    summary: &StatusSummary,
    revision_key: &str,
    now: Timestamp,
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
        .filter(|leader| !snapshot.availability.is_waiting(leader, now));
    // After `kubectl rollout restart` of the Deployment, leaders of this revision are outdated too.
    let old = count(old.iter());
    let reported_old = u32::try_from(summary.replicas.saturating_sub(summary.updated)).unwrap_or(0);
    let superseded = reported_old.saturating_sub(old);
    ObservedRollout {
        target: revision_key.to_owned(),
        replicas: summary.desired,
        outdated: old.max(reported_old),
        updated: count(new.iter()).saturating_sub(superseded),
        ready: count(ready).saturating_sub(superseded),
        available: count(available).saturating_sub(superseded),
        is_complete: summary.is_update_done,
    }
}

fn count(items: impl Iterator) -> u32 {
    u32::try_from(items.count()).unwrap_or(u32::MAX)
}
