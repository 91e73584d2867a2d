//! The input and the output of the planner.
//!
//! Every list of counts has one entry per role, in the order of [`SliceRollout::roles`]. Counts are
//! groups, and are wider than the API's `int32` so that sums over revisions do not overflow.

use std::iter::zip;

use lws_api::disaggregatedset::{ScaleDownPolicy, ScaleUpPolicy};

use crate::model::serving::revision_serves;

/// One slice in a rollout.
///
/// The *target* is the revision of the current spec, and all others are *old*. A rollout grows the
/// target and *retires* (scales down) the old revisions, which grow only while it is
/// [stopped](super::RunningSlice).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SliceRollout {
    /// The policy for a scale-down that is requested during the rollout.
    pub policy: ScaleDownPolicy,
    /// The policy for a scale-up that is requested during the rollout.
    pub scale_up_policy: ScaleUpPolicy,
    /// The roles of the spec and the removed roles that old revisions still have. Each sub-role
    /// counts as a role.
    pub roles: Vec<RoleState>,
    /// The old revisions, newest first. A role that a revision lacks has counts of 0.
    pub old: Vec<Vec<ReplicaCounts>>,
    /// The children of old revisions that have sub-roles.
    pub shared_children: Vec<SharedChild>,
    /// The number of old revisions that are [given up](crate::model::was_rolled_back), which come
    /// first.
    pub rolled_back: usize,
    /// The position of an old revision that has room which the target lacks, and a role that
    /// cannot serve. No group of that role [may be serving](LeaderOnlyReadyGroups).
    pub reclaimable: Option<usize>,
    /// A group of the target has all the capacity that it needs, but is not committed yet.
    pub has_loading_group: bool,
    /// A pod of any revision is about to exit, and so to free capacity.
    pub has_exiting_pod: bool,
    /// A group of the target has waited in a queue, such as Kueue's, for at least 60 seconds.
    pub has_queued_group: bool,
    /// A role of the target is *untried*: none of its groups has nodes, or has waited 60 seconds
    /// for them.
    pub has_role_awaiting_scheduler: bool,
    /// An old role has no ready group, but a [newly unready](crate::model::recovery) one.
    pub has_newly_unready_group: bool,
}

impl SliceRollout {
    /// Checks whether a role of the target [is unschedulable](RoleState::is_unschedulable).
    pub(super) fn is_unschedulable(&self) -> bool {
        self.roles.iter().any(|role| role.is_unschedulable)
    }

    /// Checks whether the target is unschedulable, or waits in a queue that may be full.
    pub(super) fn lacks_capacity(&self) -> bool {
        self.is_unschedulable() || self.has_queued_group
    }

    /// Checks whether every role of the target has a committed group.
    pub(crate) fn target_serves(&self) -> bool {
        self.target_serving().iter().any(|groups| *groups > 0)
    }

    /// Checks whether an old revision has a committed group of every role.
    pub(crate) fn old_revision_serves(&self) -> bool {
        self.old
            .iter()
            .flat_map(|revision| ReplicaCounts::serving(revision, |counts| counts.committed))
            .any(|groups| groups > 0)
    }

    /// Checks whether the rollout cannot advance by waiting, unless the cluster grows: no group is
    /// loading, no pod is exiting, and every write has been observed. Before a write is observed, a
    /// role may seem to have fewer groups than it has.
    // Tests:
    // `only_old_group_makes_room_for_several_smaller_ones_if_the_limits_let_it_go`, `surge_group_gives_back_the_room_that_another_role_freed`.
    pub(super) fn is_at_standstill(&self) -> bool {
        let targets = self.roles.iter().map(|role| &role.target);
        let mut counts = self.old.iter().flatten().chain(targets);
        !self.has_loading_group
            && !self.has_exiting_pod
            && !counts.any(|counts| counts.has_unobserved_write())
    }

    /// Returns the committed groups of the target that [serve](ReplicaCounts::serving).
    pub(crate) fn target_serving(&self) -> Vec<u64> {
        self.target_serving_of(|counts| counts.committed)
    }

    /// Returns those of the target's groups, as selected by `count`, that serve.
    pub(super) fn target_serving_of(&self, count: fn(&ReplicaCounts) -> u64) -> Vec<u64> {
        serving(
            self.roles.iter().map(|role| role.desired > 0).collect(),
            self.roles.iter().map(|role| count(&role.target)).collect(),
        )
    }

    /// Lists the old revisions that have replicas, in retirement order.
    ///
    /// Revisions without a ready group come first, because removing them costs no availability.
    /// Then newer ones precede older ones, which keeps the longest-running revision for a rollback.
    // Tests: `unready_revision_retires_before_newer_ones`,
    // `second_update_retires_the_newer_revision_first`.
    pub(super) fn candidates(&self) -> Vec<usize> {
        let mut old: Vec<_> = self.old.iter().enumerate().collect();
        old.retain(|(_, roles)| roles.iter().any(|role| role.replicas > 0));
        old.sort_by_key(|(_, roles)| roles.iter().any(|role| role.ready > 0));
        old.into_iter().map(|(index, _)| index).collect()
    }

    /// Checks whether any old revision has replicas.
    pub(super) fn has_old_replicas(&self) -> bool {
        self.old.iter().flatten().any(|counts| counts.replicas > 0)
    }

    /// Returns the replicas of a role, summed over the old revisions.
    pub(crate) fn old_replicas(&self, role: usize) -> u64 {
        self.old
            .iter()
            .filter_map(|revision| revision.get(role))
            .map(|counts| counts.replicas)
            .sum()
    }
}

/// The desired size, the limits and the target's groups of one role in one slice.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RoleState {
    /// Desired replicas; 0 for a role that was removed from the spec.
    pub desired: u64,
    /// `maxSurge`, in groups.
    pub max_surge: u64,
    /// `maxUnavailable`, in groups.
    pub max_unavailable: u64,
    /// A pod of the target has been unschedulable or over quota for at least 60 seconds.
    pub is_unschedulable: bool,
    /// Every pod of the target exists and none is bound to a node, so removing groups discards no
    /// startup progress.
    pub is_unscheduled: bool,
    /// A group of the target occupies capacity although it lacks pods or nodes.
    pub holds_unused_capacity: bool,
    /// No role of the target that lacks room could use the nodes or the quota of this one.
    pub is_in_other_pool: bool,
    /// Groups of the target. Its full size is `desired`, whatever `initial` records.
    pub target: ReplicaCounts,
}

impl RoleState {
    /// Checks whether `maxUnavailable` covers every group of the role.
    pub(crate) fn may_lose_all_groups(self) -> bool {
        self.desired > 0 && self.desired <= self.max_unavailable
    }

    /// Checks whether the role may lose all groups of its `old_size`, at least if the cluster is
    /// full. That includes a role that grows from one group.
    pub(crate) fn may_stop(self, old_size: u64) -> bool {
        self.may_lose_all_groups()
            || (old_size == 1 && self.desired > 1 && self.max_unavailable > 0)
    }

    /// Checks whether some groups of the target are not committed yet.
    pub(crate) fn is_starting(self) -> bool {
        self.target.committed < self.target.replicas
    }
}

/// The groups of one role in one revision.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReplicaCounts {
    /// The `initial-replicas` annotation: the desired size when the revision was last the target.
    pub initial: u64,
    /// The child's `spec.replicas`.
    pub replicas: u64,
    /// Ready groups, including those that are about to be removed.
    pub ready: u64,
    /// Ready groups that no scale-down or deletion in flight can remove. Only these *committed*
    /// groups justify a retirement. Groups of the target count only after `minReadySeconds`.
    pub committed: u64,
    /// Replicas that are missing, unready or terminating.
    pub unready: u64,
    /// The *unready tail*: unready groups that a scale-down removes before it reaches a ready one.
    /// A StatefulSet removes its highest ordinals first, whether or not they are ready.
    pub unready_tail: u64,
    /// The unready groups that may be serving. The target has none.
    pub leader_only_ready: LeaderOnlyReadyGroups,
}

/// The *doubtful* groups of a role are unready, but their leader is Ready and so gets requests. An
/// unready sidecar of a worker, for example, does not keep them from answering. The floor protects
/// such a group like a ready one, but it does not justify the retirement of a ready one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LeaderOnlyReadyGroups {
    /// Their number.
    pub count: u64,
    /// If there are any, the groups that a scale-down removes before it reaches a Ready leader.
    pub tail: u64,
}

impl ReplicaCounts {
    /// Builds the counts of a role that is at its full size and entirely ready.
    pub fn all_ready(replicas: u64) -> Self {
        Self {
            initial: replicas,
            replicas,
            ready: replicas,
            committed: replicas,
            ..Self::default()
        }
    }

    /// Returns the counts as they would be if the doubtful groups were ready.
    pub(super) fn with_leader_only_ready(self) -> Self {
        let LeaderOnlyReadyGroups { count, tail } = self.leader_only_ready;
        if count == 0 {
            return self;
        }
        Self {
            ready: self.ready + count,
            committed: self.committed + count,
            unready: self.unready.saturating_sub(count),
            unready_tail: tail,
            ..self
        }
    }

    /// Returns the *baseline* of an old role: its full size, against which the progress of the
    /// retirement is measured.
    pub fn baseline(self) -> u64 {
        self.initial.max(self.replicas)
    }

    /// Returns an old revision's groups, as selected by `count`, or none unless the revision
    /// serves.
    ///
    /// A request needs every role of one revision. A revision *requires* the roles whose full size
    /// is above 0, and *serves* only while each of these has a ready group.
    pub(crate) fn serving(revision: &[Self], count: fn(&Self) -> u64) -> Vec<u64> {
        serving(
            revision
                .iter()
                .map(|counts| counts.baseline() > 0)
                .collect(),
            revision.iter().map(count).collect(),
        )
    }

    /// Returns how many ready groups a scale-down to `replicas` removes at most.
    pub(super) fn lost_at(self, replicas: u64) -> u64 {
        self.replicas.saturating_sub(replicas + self.unready_tail)
    }

    /// Checks whether some ready groups are not committed, which happens until the workload
    /// controller has observed the last change of replicas.
    pub(super) fn has_unobserved_write(self) -> bool {
        self.committed + self.unready < self.replicas
    }
}

/// Returns `groups` if the revision requires a role and serves, and zeros otherwise.
fn serving(required: Vec<bool>, mut groups: Vec<u64>) -> Vec<u64> {
    let has_group = groups.iter().map(|count| *count > 0);
    if !required.contains(&true) || !revision_serves(zip(required, has_group)) {
        groups.fill(0);
    }
    groups
}

/// An old child whose groups are divided among sub-roles.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SharedChild {
    /// Position of its revision in [`SliceRollout::old`].
    pub revision: usize,
    /// Every sub-role of its role, including those that only other revisions have.
    pub sub_roles: Vec<SharedSubRole>,
    /// The positions of its ready groups that are not about to be removed. A scale-down to n
    /// replicas keeps those below n.
    pub remaining_ready_positions: Vec<u64>,
}

/// One sub-role of a [`SharedChild`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SharedSubRole {
    /// Position in [`SliceRollout::roles`].
    pub role: usize,
    /// Its groups in the child.
    pub groups: SubRoleGroups,
}

/// The groups of one sub-role in one child.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SubRoleGroups {
    /// Its part of the child's replicas.
    pub replicas: u64,
    /// Its ready groups that are not about to be removed.
    pub remaining_ready: u64,
    /// Its unready groups that are known to be above the child's highest ready ordinal.
    pub unready_tail: u64,
}

impl SubRoleGroups {
    /// Returns the ready groups that the sub-role would be sure to keep at `replicas` if it had a
    /// child of its own.
    pub fn ready_at(self, replicas: u64) -> u64 {
        let lost = self.replicas.saturating_sub(replicas + self.unready_tail);
        self.remaining_ready.saturating_sub(lost).min(replicas)
    }
}

/// The next replica counts of a slice.
///
/// A step retires at most one old revision, the *active* one. The other old revisions are
/// *inactive*.
///
/// A retirement never relies on groups that the same step creates, and growth never relies on
/// capacity that the same step frees. The two can therefore be written separately, and a crash
/// between them breaks neither limit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaStep {
    /// The limit that the step may exceed, if any.
    pub kind: StepKind,
    /// Position of the active revision in [`SliceRollout::old`]; `None` once all are retired.
    pub retiring: Option<usize>,
    /// Replicas of the active revision per role. Not meaningful if `retiring` is `None`.
    pub old: Vec<u64>,
    /// Replicas of the target per role.
    pub target: Vec<u64>,
}

/// The kind of a step. `attempts.rs` has its exact limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StepKind {
    /// Stays within `maxSurge` and `maxUnavailable`, and keeps the roles in proportion.
    Ordinary,
    /// Retires one group ahead of the other roles, which avoids a [`Self::Bootstrap`] step.
    Unblock,
    /// Adds one group above `maxSurge`, because no old group can be retired safely.
    Bootstrap,
    /// Retires old groups or withdraws added ones, because new pods find no room. The floor of a
    /// growing role is based on its old size, and there can be an [outage](super::Outage).
    ReleaseCapacity,
    /// Retires one group beyond `maxUnavailable`, because new pods cannot be scheduled.
    Fallback,
    /// Scales the target to its full size once no old replicas remain.
    GrowOnly,
}
