//! Derives the replica counts, conditions and progress of a LeaderWorkerSet from its Ordinal
//! groups.

use lws_model::numbers::count;
use lws_resources::int32;
use lws_status::progress::ObservedRollout;

use super::groups::OrdinalGroup;
use crate::limits::RolloutLimits;
use crate::snapshot::LwsSnapshot;
use crate::status::summary::{
    AVAILABLE, DEGRADED, DesiredCondition, NOT_AVAILABLE, NOT_DEGRADED, NOT_PROGRESSING,
    NOT_UPDATING, PROGRESSING, StatusSummary, UPDATING,
};
use crate::stop::progress_target;

/// The Ordinal-specific input of the status.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct OrdinalStatusInput {
    /// The groups, compared with the current revision.
    pub groups: Vec<OrdinalGroup>,
    pub limits: RolloutLimits,
    /// `status.replicas` of the leader StatefulSet in the snapshot.
    pub replicas: i32,
}

/// Summarizes Ordinal groups. `replicas` is `status.replicas` of the leader StatefulSet.
pub(crate) fn summarize_groups(
    groups: &[OrdinalGroup],
    limits: RolloutLimits,
    replicas: i32,
) -> StatusSummary {
    let counts = GroupCounts::new(groups, limits);
    let is_kept = |it: &OrdinalGroup| it.index < limits.user_partition && !it.has_updated_leader;
    StatusSummary {
        is_at_partition: !counts.is_rolling() && groups.iter().any(is_kept),
        replicas,
        ready: int32(counts.ready),
        available: int32(counts.available),
        updated: int32(counts.updated),
        desired: limits.desired_replicas,
        is_degraded: counts.exhausted > 0,
        conditions: desired_conditions(counts, limits),
        is_update_done: counts.is_update_done(limits),
        ..StatusSummary::default()
    }
}

/// Returns the conditions to set, in order, with `Degraded` last.
fn desired_conditions(counts: GroupCounts, limits: RolloutLimits) -> Vec<DesiredCondition> {
    let mut list = if counts.is_rolling() {
        vec![UPDATING, PROGRESSING]
    } else if counts.is_all_ready(limits) {
        vec![AVAILABLE]
    } else if counts.exhausted > 0 {
        let progressing = if counts.is_progressing(limits) {
            PROGRESSING
        } else {
            NOT_PROGRESSING
        };
        vec![NOT_AVAILABLE, progressing, NOT_UPDATING]
    } else {
        vec![PROGRESSING]
    };
    list.push(if counts.exhausted > 0 {
        DEGRADED
    } else {
        NOT_DEGRADED
    });
    list
}

/// Describes the rollout for `progressDeadlineSeconds`. Only groups at or above the spec's
/// partition count.
pub(crate) fn observed_rollout(
    snapshot: &LwsSnapshot,
    input: &OrdinalStatusInput,
    revision_key: &str,
) -> ObservedRollout {
    let (partition, desired) = (input.limits.user_partition, input.limits.desired_replicas);
    let sts = snapshot.leader_sts.as_ref();
    let replicas = sts
        .map_or(0, |sts| sts.replicas.unsigned_abs())
        .max(desired);
    let count_below = |end: u32, matches: fn(&OrdinalGroup) -> bool| {
        let in_range = |group: &OrdinalGroup| (partition..end).contains(&group.index);
        count(input.groups.iter().filter(|it| in_range(it) && matches(it)))
    };
    let is_done = |group: &OrdinalGroup| group.is_updated && group.is_available;
    ObservedRollout {
        target: progress_target(&snapshot.lws, revision_key),
        replicas: desired,
        outdated: count_below(desired, |group| !group.has_updated_leader),
        updated: count_below(replicas, |group| group.has_updated_leader),
        ready: count_below(replicas, |group| group.is_updated && group.is_ready),
        available: count_below(replicas, is_done),
        is_complete: count_below(desired, is_done) >= desired.saturating_sub(partition),
        ..ObservedRollout::default()
    }
}

/// Numbers of Ordinal groups. A *desired* group has an index below `spec.replicas`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
struct GroupCounts {
    /// Groups that exceeded their restart limit, including surge groups.
    exhausted: u32,
    /// Groups below `spec.replicas` that exceeded their restart limit.
    exhausted_desired: u32,
    /// Ready groups, surge included.
    ready: u32,
    /// Available groups, surge included.
    available: u32,
    /// Updated groups, surge included.
    updated: u32,
    /// Desired groups that are available and serving.
    serving: u32,
    /// Desired groups at or above the user's partition.
    to_update: u32,
    /// The groups in `to_update` that are updated.
    to_update_updated: u32,
    /// The groups in `to_update` that are updated and available.
    to_update_done: u32,
}

impl GroupCounts {
    fn new(groups: &[OrdinalGroup], limits: RolloutLimits) -> Self {
        groups
            .iter()
            .fold(Self::default(), |counts, group| counts.with(group, limits))
    }

    fn with(mut self, group: &OrdinalGroup, limits: RolloutLimits) -> Self {
        let is_desired = group.index < limits.desired_replicas;
        self.exhausted += u32::from(group.is_exhausted);
        self.exhausted_desired += u32::from(group.is_exhausted && is_desired);
        let is_group = group.is_complete || group.matches_index;
        let is_in_rollout = is_group && is_desired && group.index >= limits.user_partition;
        self.to_update += u32::from(is_in_rollout);
        // Without a worker StatefulSet, the leader alone shows whether the rollout has reached the
        // group.
        if !group.is_complete {
            self.to_update_updated += u32::from(is_in_rollout && group.has_updated_leader);
            return self;
        }
        self.ready += u32::from(group.is_ready && !group.is_terminating);
        self.available += u32::from(group.is_available && !group.is_terminating);
        self.updated += u32::from(group.is_updated);
        self.serving += u32::from(is_desired && group.is_available && group.health.is_serving());
        self.to_update_updated += u32::from(is_in_rollout && group.is_updated);
        self.to_update_done += u32::from(is_in_rollout && group.is_updated && group.is_available);
        self
    }

    fn is_rolling(self) -> bool {
        self.to_update_updated < self.to_update
    }

    /// Returns whether all desired groups are ready, and those from the partition on are updated.
    fn is_all_ready(self, limits: RolloutLimits) -> bool {
        self.serving == limits.desired_replicas && self.to_update_done == self.to_update
    }

    /// Returns whether a group can still become updated or ready without user action.
    fn is_progressing(self, limits: RolloutLimits) -> bool {
        self.is_rolling()
            || self.serving.saturating_add(self.exhausted_desired) < limits.desired_replicas
    }

    /// Returns whether the rollout is complete: the partition is 0, and all desired groups are
    /// updated and available.
    fn is_update_done(self, limits: RolloutLimits) -> bool {
        limits.user_partition == 0 && self.to_update_done == limits.desired_replicas
    }
}

#[cfg(test)]
mod tests;
