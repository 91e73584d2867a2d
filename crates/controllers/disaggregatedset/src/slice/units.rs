//! Maps the roles, sub-roles and children of a slice to the planner's lists of counts.

use std::collections::BTreeSet;
use std::iter::zip;
use std::sync::Arc;

use lws_api::disaggregatedset::ScaleDownPolicy;

use super::revisions::{ByRole, Revisions};
use super::state::{ChildSummary, Slice};
use crate::planner::{
    LeaderOnlyReadyGroups, ReplicaCounts, RoleState, SharedChild, SliceRollout, deferred_replicas,
};
use crate::sub_roles::SubRoleCounts;
use crate::targets::{RoleLimits, ScalingUnit, UnitTarget};

/// A sub-role, or a role without sub-roles, of any revision. The planner treats both as roles.
pub(super) struct RolloutUnit<'a> {
    pub key: ScalingUnit,
    /// Desired replicas; 0 if it was removed from the spec.
    pub desired: u64,
    pub limits: RoleLimits,
    /// The new revision's LeaderWorkerSet, if it can have groups of this role or sub-role.
    target: Option<&'a ChildSummary>,
}

/// Lists the roles of the spec in order, then the removed roles by name. Removed sub-roles follow
/// the current sub-roles of their role.
pub(super) fn list<'a>(slice: &Slice, revisions: &Revisions<'a>) -> Vec<RolloutUnit<'a>> {
    let removed = |role: &str, sub_role: Option<&str>, target| {
        let key = ScalingUnit::new(role, sub_role);
        RolloutUnit {
            desired: 0,
            limits: slice.max_unavailable.limits(&key),
            key,
            target,
        }
    };
    let mut units = Vec::new();
    for role in &slice.roles {
        let target = revisions.target.get(&role.role).copied();
        units.extend(role.units.iter().map(|unit| RolloutUnit {
            key: unit.key.clone(),
            desired: desired_replicas(slice, revisions, unit),
            limits: unit.limits,
            target,
        }));
        let in_spec = role.sub_role_counts();
        for name in recorded_sub_roles(revisions, &role.role) {
            if !in_spec.contains(name) {
                units.push(removed(&role.role, Some(name), target));
            }
        }
        if !in_spec.is_empty() && has_old_child_without_sub_roles(revisions, &role.role) {
            units.push(removed(&role.role, None, None));
        }
    }
    for role in removed_roles(slice, revisions) {
        if has_old_child_without_sub_roles(revisions, role) {
            units.push(removed(role, None, None));
        }
        for name in recorded_sub_roles(revisions, role) {
            units.push(removed(role, Some(name), None));
        }
    }
    units
}

/// Checks whether a slice would take too long to plan.
///
/// Planning is quadratic in `revisions` and `roles`, and a user can raise both by creating
/// LeaderWorkerSets with the DisaggregatedSet's owner reference. A spec has at most 320 sub-roles.
pub(super) fn is_too_large(revisions: usize, roles: usize) -> bool {
    revisions > 128 || roles > 1024 || revisions * roles > 16_384
}

/// Builds the planner's input. Returns `None` while any child's readiness is unknown.
pub(super) fn planner_input(
    slice: &Slice,
    revisions: &Revisions<'_>,
    units: &[RolloutUnit<'_>],
) -> Option<SliceRollout> {
    let rolled_back = revisions.rolled_back();
    let mut reclaimable = None;
    let mut old = Vec::new();
    let mut shared_children = Vec::new();
    for (index, revision) in revisions.old.iter().enumerate() {
        // An unready group whose leader is Ready may still serve, so it is normally protected. If
        // the user rolled back from the group's revision, assume that the group is broken, and drop
        // that protection.
        let old_counts = |mut counts: ReplicaCounts| {
            if index < rolled_back {
                counts.leader_only_ready = LeaderOnlyReadyGroups::default();
            }
            counts
        };
        let counts = |unit: &RolloutUnit<'_>| {
            let child = revision.by_role.get(&unit.key.role).copied();
            unit.counts_in(child).map(old_counts)
        };
        old.push(units.iter().map(counts).collect::<Option<_>>()?);
        for child in revision.by_role.values() {
            if child.must_release_capacity
                && child
                    .counts
                    .is_some_and(|it| old_counts(it).leader_only_ready.count == 0)
            {
                reclaimable.get_or_insert(index);
            }
            shared_children.extend(shared_child(index, child, units));
        }
    }
    let target = || revisions.target.values();
    Some(SliceRollout {
        policy: slice.policy,
        scale_up_policy: slice.scale_up_policy,
        roles: units
            .iter()
            .map(RolloutUnit::role_state)
            .collect::<Option<_>>()?,
        old,
        shared_children,
        rolled_back,
        reclaimable,
        is_reclaimable_abandoned: reclaimable
            .and_then(|index| revisions.old.get(index))
            .is_some_and(|old| {
                old.by_role.values().any(|child| {
                    child.is_abandoned
                        && child
                            .counts
                            .is_some_and(|it| it.leader_only_ready.count == 0)
                })
            }),
        has_loading_group: target().any(|child| child.has_loading_group),
        has_queued_group: target().any(|child| child.has_queued_group),
        has_role_awaiting_scheduler: target().any(|child| child.awaits_scheduler),
        has_newly_unready_group: revisions
            .old_children()
            .any(|child| child.has_newly_unready_group),
        protects_load: revisions.old_children().any(|child| child.protects_load),
        has_exiting_pod: slice.children.iter().any(|child| child.has_exiting_pod),
    })
}

/// Returns the desired replicas of `role`, summed over its sub-roles.
pub(super) fn desired_of(units: &[RolloutUnit<'_>], role: &str) -> u64 {
    let own = units.iter().filter(|unit| *unit.key.role == *role);
    own.map(|unit| unit.desired).sum()
}

/// Extracts the sub-role counts of `role` from `counts`, which is indexed like `units`.
pub(super) fn sub_role_counts(
    units: &[RolloutUnit<'_>],
    role: &str,
    counts: &[u64],
) -> SubRoleCounts {
    zip(units, counts)
        .filter(|(unit, _)| *unit.key.role == *role)
        .filter_map(|(unit, count)| Some((unit.key.sub_role.clone()?, *count)))
        .collect()
}

impl RolloutUnit<'_> {
    fn role_state(&self) -> Option<RoleState> {
        let target = self.counts_in(self.target)?;
        // Sub-roles share a LeaderWorkerSet. Attribute its unschedulable pods only to sub-roles
        // that have unavailable groups.
        let is_starting = target.committed < target.replicas;
        Some(RoleState {
            desired: self.desired,
            max_surge: self.limits.max_surge,
            max_unavailable: self.limits.max_unavailable,
            is_unschedulable: is_starting
                && self.target.is_some_and(|child| child.has_unschedulable_pod),
            is_unscheduled: self.target.is_some_and(|child| child.is_unscheduled),
            holds_unused_capacity: is_starting
                && self.target.is_some_and(|child| child.holds_unused_capacity),
            fits_no_old_node: self.target.is_some_and(|child| child.fits_no_old_node),
            is_in_other_pool: self.target.is_some_and(|child| child.is_in_other_pool),
            target,
        })
    }

    fn counts_in(&self, child: Option<&ChildSummary>) -> Option<ReplicaCounts> {
        match child {
            Some(child) => child.counts_of(self.key.sub_role.as_deref()),
            None => Some(ReplicaCounts::default()),
        }
    }
}

/// Converts an old LeaderWorkerSet into a [`SharedChild`] for the planner. Returns `None` if it has
/// no sub-roles.
fn shared_child(
    revision: usize,
    child: &ChildSummary,
    units: &[RolloutUnit<'_>],
) -> Option<SharedChild> {
    let state = child.valid_sub_role_state()?;
    let sub_roles = units
        .iter()
        .enumerate()
        .filter(|(_, unit)| unit.key.role == child.role)
        .filter_map(|(index, unit)| Some((index, unit.key.sub_role.as_deref()?)));
    Some(state.shared_child(revision, sub_roles))
}

fn desired_replicas(slice: &Slice, revisions: &Revisions<'_>, unit: &UnitTarget) -> u64 {
    if slice.policy == ScaleDownPolicy::Immediate || !unit.is_external {
        return unit.replicas;
    }
    let replicas_in = |by_role: &ByRole<'_>| match by_role.get(&unit.key.role) {
        Some(child) => child.replicas_of(unit.key.sub_role.as_deref()),
        None => 0,
    };
    let old = revisions
        .old
        .iter()
        .map(|old| replicas_in(&old.by_role))
        .sum();
    deferred_replicas(unit.replicas, replicas_in(&revisions.target), old)
}

/// Returns the roles that only old revisions have.
fn removed_roles<'a>(slice: &Slice, revisions: &Revisions<'a>) -> BTreeSet<&'a Arc<str>> {
    let mut roles: BTreeSet<_> = revisions
        .old
        .iter()
        .flat_map(|old| old.by_role.keys().copied())
        .collect();
    for role in &slice.roles {
        roles.remove(&role.role);
    }
    roles
}

/// Checks whether an old child of `role` has no sub-roles. The planner scales it down separately
/// from the role's sub-roles.
fn has_old_child_without_sub_roles(revisions: &Revisions<'_>, role: &Arc<str>) -> bool {
    revisions
        .old
        .iter()
        .filter_map(|old| old.by_role.get(role))
        .any(|child| child.sub_role_state.is_none())
}

/// Returns the sub-roles that are recorded on any child of `role`.
fn recorded_sub_roles<'a>(revisions: &Revisions<'a>, role: &Arc<str>) -> BTreeSet<&'a str> {
    revisions
        .old
        .iter()
        .map(|old| &old.by_role)
        .chain([&revisions.target])
        .filter_map(|by_role| by_role.get(role).copied()?.sub_role_replicas())
        .flat_map(|counts| counts.iter().map(|(name, _)| &**name))
        .collect()
}
