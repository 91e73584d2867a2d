//! Converts roles, sub-roles and children into the planner's flat list of roles.
//!
//! See `docs/design/disaggregatedset.md#terms` for *sub-role*, *child* and related terms.

use std::collections::BTreeSet;
use std::sync::Arc;

use lws_api::disaggregatedset::ScaleDownPolicy;

use super::revisions::{ByRole, Revisions};
use super::{Child, Readiness, Slice};
use crate::controllers::disaggregatedset::planner;
use crate::controllers::disaggregatedset::planner::{Groups, OldRole};
use crate::controllers::disaggregatedset::sub_roles::{Counts, SubRoleState};
use crate::controllers::disaggregatedset::targets::{LeafKey, LeafTarget, RoleLimits};

/// A role or sub-role, which the planner treats alike.
pub(super) struct PlanRole<'a> {
    pub key: LeafKey,
    /// Desired replicas; 0 if it was removed from the spec.
    pub desired: u64,
    pub limits: RoleLimits,
    /// The child of the target revision.
    pub target: Option<&'a Child>,
}

/// Lists the roles of the spec in order, then the removed roles by name. Removed sub-roles follow
/// the current sub-roles of their role.
pub(super) fn plan_roles<'a>(slice: &Slice, revisions: &Revisions<'a>) -> Vec<PlanRole<'a>> {
    let mut roles = Vec::new();
    for role in &slice.roles {
        let target = revisions.target.get(&role.role).copied();
        roles.extend(role.leaves.iter().map(|leaf| PlanRole {
            key: leaf.key.clone(),
            desired: desired_replicas(slice, revisions, leaf),
            limits: leaf.limits,
            target,
        }));
        let counts = role.counts();
        let known: BTreeSet<&Arc<str>> = counts.iter().map(|(name, _)| name).collect();
        let removed = sub_roles(revisions, &role.role).into_iter();
        let removed = removed.filter(|name| !known.contains(name));
        roles.extend(removed.map(|name| PlanRole::removed(slice, &role.role, Some(name), target)));
        if !counts.is_empty() && has_child_without_sub_roles(revisions, &role.role) {
            roles.push(PlanRole::removed(slice, &role.role, None, None));
        }
    }
    let known: BTreeSet<&Arc<str>> = slice.roles.iter().map(|role| &role.role).collect();
    let old = revisions.old.iter().flat_map(|old| old.by_role.keys());
    let removed: BTreeSet<&Arc<str>> = old.copied().filter(|role| !known.contains(role)).collect();
    for role in removed {
        if has_child_without_sub_roles(revisions, role) {
            roles.push(PlanRole::removed(slice, role, None, None));
        }
        let names = sub_roles(revisions, role).into_iter();
        roles.extend(names.map(|name| PlanRole::removed(slice, role, Some(name), None)));
    }
    roles
}

/// Checks whether an old child of `role` has no sub-roles. It drains as a separate planner role.
fn has_child_without_sub_roles(revisions: &Revisions<'_>, role: &Arc<str>) -> bool {
    let old = revisions.old.iter();
    let mut children = old.filter_map(|old| old.by_role.get(role));
    children.any(|child| child.sub_role_state.is_none())
}

/// Returns the sub-roles recorded on any child of `role`.
fn sub_roles(revisions: &Revisions<'_>, role: &Arc<str>) -> BTreeSet<Arc<str>> {
    let all = revisions.old.iter().map(|old| &old.by_role);
    let children = all
        .chain([&revisions.target])
        .filter_map(|by_role| by_role.get(role));
    let current_counts = children.filter_map(|child| child.current_counts());
    current_counts
        .flat_map(|counts| counts.iter().map(|(name, _)| name.clone()))
        .collect()
}

fn desired_replicas(slice: &Slice, revisions: &Revisions<'_>, leaf: &LeafTarget) -> u64 {
    let replicas_in = |by_role: &ByRole<'_>| {
        let child = by_role.get(&leaf.key.role);
        child.map_or(0, |child| child.replicas_of(leaf.key.sub_role.as_ref()))
    };
    match slice.policy {
        ScaleDownPolicy::Deferred if leaf.is_external => {
            let old = revisions
                .old
                .iter()
                .map(|old| replicas_in(&old.by_role))
                .sum();
            planner::deferred_replicas(leaf.replicas, replicas_in(&revisions.target), old)
        }
        ScaleDownPolicy::Deferred | ScaleDownPolicy::Immediate => leaf.replicas,
    }
}

impl<'a> PlanRole<'a> {
    /// Builds the entry for a role or sub-role that was removed from the spec.
    fn removed(
        slice: &Slice,
        role: &Arc<str>,
        sub_role: Option<Arc<str>>,
        target: Option<&'a Child>,
    ) -> Self {
        let key = LeafKey {
            role: role.clone(),
            sub_role,
        };
        Self {
            desired: 0,
            limits: slice.max_unavailable.limits(&key),
            key,
            target,
        }
    }

    /// Returns the planner's input for the target, or `None` while readiness is unknown.
    pub fn planned(&self) -> Option<planner::Role> {
        let target = match self.target {
            Some(child) => child.groups_of(self.key.sub_role.as_ref())?,
            None => Groups::default(),
        };
        let has_unschedulable_pod = self.target.is_some_and(|child| child.has_unschedulable_pod);
        Some(planner::Role {
            desired: self.desired,
            max_surge: self.limits.max_surge,
            max_unavailable: self.limits.max_unavailable,
            is_unschedulable: has_unschedulable_pod && target.replicas > target.committed,
            is_unscheduled: self
                .target
                .and_then(|child| child.readiness)
                .is_some_and(|ready| ready.is_unscheduled),
            target,
        })
    }

    /// Returns the planner's input for an old revision, or `None` while readiness is unknown.
    pub fn old_role(&self, by_role: &ByRole<'_>) -> Option<OldRole> {
        let Some(child) = by_role.get(&self.key.role) else {
            return Some(OldRole::default());
        };
        let sub_role = self.key.sub_role.as_ref();
        Some(OldRole {
            initial: child.initial_of(sub_role),
            groups: child.groups_of(sub_role)?,
        })
    }
}

impl Child {
    pub(super) fn valid_sub_role_state(&self) -> Option<&SubRoleState> {
        self.sub_role_state.as_ref()?.as_ref().ok()
    }

    fn current_counts(&self) -> Option<&Counts> {
        self.valid_sub_role_state()?.current_counts.as_ref()
    }

    /// Returns the replicas of each sub-role, or of the role if it has none.
    pub(crate) fn replicas_by_leaf(&self) -> Vec<(LeafKey, u64)> {
        let key = |sub_role| LeafKey {
            role: self.role.clone(),
            sub_role,
        };
        match self.current_counts() {
            Some(counts) => {
                let counts = counts.iter();
                counts
                    .map(|(name, groups)| (key(Some(name.clone())), groups))
                    .collect()
            }
            None => vec![(key(None), self.replicas)],
        }
    }

    /// Returns the replicas of a sub-role, or for `None` those that belong to no sub-role.
    pub(super) fn replicas_of(&self, sub_role: Option<&Arc<str>>) -> u64 {
        match (sub_role, self.current_counts()) {
            (Some(name), Some(counts)) => counts.get(name),
            (None, None) => self.replicas,
            (Some(_), None) | (None, Some(_)) => 0,
        }
    }

    /// Returns the full size of a sub-role, or for `None` that of a child without sub-roles.
    fn initial_of(&self, sub_role: Option<&Arc<str>>) -> u64 {
        let baseline = self
            .valid_sub_role_state()
            .and_then(|state| state.baseline.as_ref());
        match (sub_role, baseline) {
            (Some(name), Some(counts)) => counts.get(name),
            (None, None) => self.initial.unwrap_or(self.replicas),
            (Some(_), None) | (None, Some(_)) => 0,
        }
    }

    /// Returns the group counts, or `None` while readiness is unknown.
    fn groups_of(&self, sub_role: Option<&Arc<str>>) -> Option<Groups> {
        let ready = self.readiness?;
        let replicas = self.replicas_of(sub_role);
        let (observed_ready, committed, unready) = match (sub_role, self.valid_sub_role_state()) {
            (Some(name), Some(state)) => {
                let unready = replicas
                    .saturating_sub(state.healthy(name))
                    .min(ready.unready);
                (state.ready(name), state.available(name), unready)
            }
            (None, None) => (ready.ready, ready.committed, ready.unready),
            (Some(_), None) | (None, Some(_)) => (0, 0, 0),
        };
        Some(Groups {
            replicas,
            ready: observed_ready,
            committed: committed.min(replicas),
            unready: unready.min(replicas),
            unready_tail: self.unready_tail_of(sub_role, ready).min(replicas),
        })
    }

    /// Returns a lower bound for a sub-role's part of [`Readiness::unready_tail`].
    fn unready_tail_of(&self, sub_role: Option<&Arc<str>>, ready: Readiness) -> u64 {
        let Some((name, state)) = sub_role.zip(self.valid_sub_role_state()) else {
            return ready.unready_tail;
        };
        let unready = self.replicas_of(sub_role).saturating_sub(state.ready(name));
        // The unready groups that a scale-down does not reach first may all belong to this
        // sub-role.
        unready.saturating_sub(ready.unready.saturating_sub(ready.unready_tail))
    }
}
