//! The input and the output of the planner.
//!
//! Every list of counts has one entry per role, in the order of [`SliceRollout::roles`]. Counts are
//! groups, and are wider than the API's `int32` so that sums over revisions do not overflow.

use std::iter::zip;

use lws_api::disaggregatedset::{ScaleDownPolicy, ScaleUpPolicy};
use lws_model::serving::revision_serves;

/// The replica counts and limits of one slice during a rollout.
///
/// The *target* is the revision of the current spec, and all others are *old*. A rollout grows the
/// target and *retires* (scales down) the old revisions. An old revision can grow again only while
/// the rollout is [stopped](super::RunningSlice).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SliceRollout {
    /// The policy for a scale-down that is requested during the rollout.
    pub policy: ScaleDownPolicy,
    /// The policy for a scale-up that is requested during the rollout.
    pub scale_up_policy: ScaleUpPolicy,
    /// The roles of the spec and the removed roles that old revisions still have. Each sub-role
    /// counts as a role.
    pub roles: Vec<RoleState>,
    /// The group counts of each old revision per role, newest revision first. A missing role has
    /// counts of 0.
    pub old: Vec<Vec<ReplicaCounts>>,
    /// The old LeaderWorkerSets whose groups are divided among sub-roles.
    pub shared_children: Vec<SharedChild>,
    /// How many old revisions the user has [rolled back](lws_model::was_rolled_back) from. They
    /// are the first entries of `old`.
    pub rolled_back: usize,
    /// The index of an old revision that must free capacity for the new revision. One of its roles
    /// is down and has no Ready leader.
    pub reclaimable: Option<usize>,
    /// Whether the revision at `reclaimable` is not expected to serve, so that no limit protects
    /// its groups.
    pub is_reclaimable_abandoned: bool,
    /// Whether a new group is scheduled but not yet available, for example because it is loading
    /// its model.
    pub has_loading_group: bool,
    /// Whether a pod of any revision is terminating, and so will soon free capacity.
    pub has_exiting_pod: bool,
    /// Whether a new group has waited in a queue, such as Kueue's, for at least 60 seconds.
    pub has_queued_group: bool,
    /// Whether a role of the new revision has no scheduled group yet, and has waited less than 60
    /// seconds.
    pub has_role_awaiting_scheduler: bool,
    /// Whether an old role has [only just](lws_model::recovery) lost its last ready group, and
    /// may still recover.
    pub has_newly_unready_group: bool,
    /// Whether `maxUnavailable: 0` protects the load of an old group.
    pub protects_load: bool,
}

impl SliceRollout {
    /// Checks whether any role has new pods that [are unschedulable](RoleState::is_unschedulable).
    pub(super) fn is_unschedulable(&self) -> bool {
        self.roles.iter().any(|role| role.is_unschedulable)
    }

    /// Checks whether new groups are unschedulable, or wait in a queue that may be full.
    pub(super) fn lacks_capacity(&self) -> bool {
        self.is_unschedulable() || self.has_queued_group
    }

    /// Checks whether stopping old groups cannot make the new revision serve, because its
    /// unschedulable pods could not use their nodes. An example is a mistyped `nodeSelector`.
    // Test: `mistyped_selector_of_roles`.
    pub(super) fn cannot_use_old_capacity(&self) -> bool {
        let waiting = || self.roles.iter().filter(|role| role.is_unschedulable);
        waiting().any(|role| role.fits_no_old_node && role.target.ready == 0)
            || (self.is_unschedulable()
                && !self.has_queued_group
                && waiting().all(|role| role.fits_no_old_node))
    }

    /// Checks whether the new revision can serve: every role has an available group that is not
    /// about to be removed.
    pub(crate) fn target_serves(&self) -> bool {
        self.target_serving().iter().any(|groups| *groups > 0)
    }

    /// Checks whether some old revision can serve: every role has a ready group that is not about
    /// to be removed.
    pub(crate) fn old_revision_serves(&self) -> bool {
        self.old
            .iter()
            .flat_map(|revision| ReplicaCounts::serving(revision, |counts| counts.committed))
            .any(|groups| groups > 0)
    }

    /// Checks whether waiting cannot advance the rollout: no new group is starting on its nodes, no
    /// pod is terminating, and every replica change has been observed.
    // Tests: `only_old_group_is_retired_for_several_smaller_ones_if_the_limits_allow_it`,
    // `surge_group_releases_the_capacity_that_another_role_freed`.
    pub(super) fn is_at_standstill(&self) -> bool {
        let targets = self.roles.iter().map(|role| &role.target);
        let mut counts = self.old.iter().flatten().chain(targets);
        !self.has_loading_group
            && !self.has_exiting_pod
            && !counts.any(|counts| counts.has_unobserved_write())
    }

    /// Returns each role's available groups in the new revision, or all zeros if a required role
    /// has none.
    pub(crate) fn target_serving(&self) -> Vec<u64> {
        self.target_serving_of(|counts| counts.committed)
    }

    /// Returns `count` for each role of the new revision, or all zeros if it is 0 for a required
    /// role.
    pub(super) fn target_serving_of(&self, count: fn(&ReplicaCounts) -> u64) -> Vec<u64> {
        serving(
            self.roles.iter().map(|role| role.desired > 0).collect(),
            self.roles.iter().map(|role| count(&role.target)).collect(),
        )
    }

    /// Lists the indexes of the old revisions that have replicas, in the order in which to scale
    /// them down.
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

/// The desired size, rollout limits and new groups of one role in one slice.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RoleState {
    /// Desired replicas; 0 for a role that was removed from the spec.
    pub desired: u64,
    /// `maxSurge`, in groups.
    pub max_surge: u64,
    /// `maxUnavailable`, in groups.
    pub max_unavailable: u64,
    /// Whether a new pod has been unschedulable or over quota for at least 60 seconds.
    pub is_unschedulable: bool,
    /// Whether all new pods exist and none is bound to a node, so that removing groups discards no
    /// startup progress.
    pub is_unscheduled: bool,
    /// Whether a new group is partially scheduled, and so occupies capacity without being able to
    /// start.
    pub holds_unused_capacity: bool,
    /// Whether this role's capacity is useless to every unschedulable role, because they use
    /// different nodes and no quota is exceeded.
    pub is_in_other_pool: bool,
    /// Whether the role's unschedulable pods could use none of the old revisions' nodes or quota.
    pub fits_no_old_node: bool,
    /// The role's groups in the new revision. Use `desired`, not `target.initial`, as their final
    /// number.
    pub target: ReplicaCounts,
}

impl RoleState {
    /// Checks whether `maxUnavailable` covers every group of the role.
    pub(crate) fn may_lose_all_groups(self) -> bool {
        self.desired > 0 && self.desired <= self.max_unavailable
    }

    /// Checks whether the role may lose all its old groups to free capacity. It may if
    /// `maxUnavailable` covers all its groups, or if it is being scaled up from 1 group and
    /// `maxUnavailable` is above 0.
    pub(crate) fn may_stop(self, old_size: u64) -> bool {
        self.may_lose_all_groups()
            || (old_size == 1 && self.desired > 1 && self.max_unavailable > 0)
    }

    /// Checks whether some of the role's new groups are not yet available.
    pub(crate) fn is_starting(self) -> bool {
        self.target.committed < self.target.replicas
    }
}

/// The groups of one role in one revision.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReplicaCounts {
    /// The `initial-replicas` annotation: the desired size when this revision last matched the
    /// spec.
    pub initial: u64,
    /// The child's `spec.replicas`.
    pub replicas: u64,
    /// Ready groups, including those that are about to be removed.
    pub ready: u64,
    /// Ready groups that no pending scale-down or deletion can remove. A rollout relies only on
    /// these when it removes other groups. New groups count only after `minReadySeconds`.
    pub committed: u64,
    /// Replicas that are missing, unready or terminating.
    pub unready: u64,
    /// The number of unready groups that a scale-down removes before it reaches a ready one. A
    /// StatefulSet removes its highest ordinals first, whether or not they are ready.
    pub unready_tail: u64,
    /// The unready groups with a Ready leader, which may still answer requests. Counted only for
    /// old revisions.
    pub leader_only_ready: LeaderOnlyReadyGroups,
}

/// The groups of a role that are unready but have a Ready leader. They may still answer requests,
/// for example if only a worker's sidecar is unready.
///
/// `maxUnavailable` limits their removal too, but they never count as a substitute for a ready
/// group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LeaderOnlyReadyGroups {
    /// The number of unready groups with a Ready leader.
    pub count: u64,
    /// How many groups a scale-down removes before it reaches a Ready leader. Unused if `count` is
    /// 0.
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

    /// Returns the counts as if every group with a Ready leader were ready.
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

    /// Returns the role's full size in an old revision: its replicas before the rollout began to
    /// scale it down.
    pub fn baseline(self) -> u64 {
        self.initial.max(self.replicas)
    }

    /// Returns `count` for each role of an old revision, or all zeros if the revision cannot serve.
    ///
    /// A request needs every role of one revision. So a revision serves only if `count` is above 0
    /// for every role whose full size is above 0.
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

    /// Checks whether the StatefulSet or Deployment has yet to observe the last replica change.
    /// Until it has, `committed` undercounts the ready groups.
    pub(super) fn has_unobserved_write(self) -> bool {
        self.committed + self.unready < self.replicas
    }
}

/// Returns `groups` if at least one role is required and every required role has a group. Returns
/// zeros otherwise.
fn serving(required: Vec<bool>, mut groups: Vec<u64>) -> Vec<u64> {
    let has_group = groups.iter().map(|count| *count > 0);
    if !required.contains(&true) || !revision_serves(zip(required, has_group)) {
        groups.fill(0);
    }
    groups
}

/// An old LeaderWorkerSet whose groups are divided among sub-roles.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SharedChild {
    /// The index of the LeaderWorkerSet's revision in [`SliceRollout::old`].
    pub revision: usize,
    /// All sub-roles of the role, including those that only other revisions have.
    pub sub_roles: Vec<SharedSubRole>,
    /// The position of each ready group that is not about to be removed. Groups are numbered from
    /// 0, so that a scale-down to n replicas keeps the positions below n.
    pub remaining_ready_positions: Vec<u64>,
}

/// One sub-role of a [`SharedChild`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SharedSubRole {
    /// The sub-role's index in [`SliceRollout::roles`].
    pub role: usize,
    /// The sub-role's groups in the LeaderWorkerSet.
    pub groups: SubRoleGroups,
}

/// The groups of one sub-role in one child.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SubRoleGroups {
    /// The sub-role's part of `spec.replicas`.
    pub replicas: u64,
    /// The sub-role's ready groups that are not about to be removed.
    pub remaining_ready: u64,
    /// The sub-role's unready groups above the highest ready ordinal, which a scale-down removes
    /// first.
    pub unready_tail: u64,
}

impl SubRoleGroups {
    /// Returns how many ready groups the sub-role would keep after a scale-down to `replicas`, if
    /// it had its own LeaderWorkerSet.
    pub fn ready_at(self, replicas: u64) -> u64 {
        let lost = self.replicas.saturating_sub(replicas + self.unready_tail);
        self.remaining_ready.saturating_sub(lost).min(replicas)
    }
}

/// The next replica counts of a slice.
///
/// A step scales down at most one old revision, the *retiring* revision.
///
/// The scale-down never relies on groups that the same step creates, and the scale-up never relies
/// on capacity that it frees. So a crash between the two writes exceeds neither `maxSurge` nor
/// `maxUnavailable`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaStep {
    /// The kind of step, which determines the limits that it may exceed.
    pub kind: StepKind,
    /// The index in [`SliceRollout::old`] of the revision to scale down; `None` once no old
    /// replicas remain.
    pub retiring: Option<usize>,
    /// Each role's next replicas in the revision at `retiring`. Unused if that is `None`.
    pub old: Vec<u64>,
    /// Each role's next replicas in the new revision.
    pub target: Vec<u64>,
}

/// The kind of a rollout step. `attempts.rs` lists the limits that each kind may exceed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StepKind {
    /// Stays within `maxSurge` and `maxUnavailable`, and keeps the roles in proportion.
    Ordinary,
    /// Removes one old group although that puts its role ahead of the others, so that a new group
    /// fits within `maxSurge`.
    Unblock,
    /// Adds one group above `maxSurge`, because no old group can be removed safely.
    Bootstrap,
    /// Frees capacity for new pods by removing old groups, or another role's new groups. This can
    /// [stop the old revision from serving](super::Outage).
    ReleaseCapacity,
    /// Exceeds `maxUnavailable` by one group, because new pods cannot be scheduled.
    Fallback,
    /// Scales the new revision to its full size once no old replicas remain.
    GrowOnly,
}
