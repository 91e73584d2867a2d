//! Keeps the retirement of one sub-role from taking the ready groups of another.
//!
//! With Ordinal identity, sub-roles share a StatefulSet, which removes its highest ordinals. The
//! groups that remain are relabeled to match the new counts.
//!
//! For example, ordinals 0 and 1 are broken groups of `x`, and 2 and 3 are ready groups of `y`.
//! Retiring `x` seems to cost nothing, but it removes ordinals 2 and 3, and leaves `y` with the two
//! broken groups. So `x` keeps its count until the target has grown.

use std::iter::zip;

use super::state::{ReplicaStep, RoleState, SharedChild, SharedSubRole, SliceRollout};

/// The effect of shared children on the retirement of a step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum SubRoleRetirement {
    /// No sub-role drops below its floor.
    Safe,
    /// The step makes progress without the unsafe part, so it retires only to `old`.
    /// Test: `broken_groups_below_the_ready_groups_of_another_sub_role_are_kept`.
    Partial { old: Vec<u64> },
    /// Groups above `maxSurge` cannot be scheduled, so the whole retirement proceeds to free
    /// capacity. Test:
    /// `retirement_takes_from_another_sub_role_only_if_groups_above_max_surge_are_unschedulable`.
    Fallback,
    /// Groups that are starting may make the retirement safe. Test:
    /// `retirement_takes_from_another_sub_role_only_if_groups_above_max_surge_are_unschedulable`.
    Wait,
    /// Nothing is retired. The target gets one more group instead, even above `maxSurge`.
    /// Test: `unsafe_retirement_is_replaced_by_growth_of_the_roles_below_their_desired_replicas`.
    Bootstrap { old: Vec<u64>, target: Vec<u64> },
    /// The target is complete and ready, so nothing can make the retirement safer, and it proceeds.
    /// Test: `retirement_is_not_postponed_if_the_target_can_neither_grow_nor_become_more_ready`.
    Unavoidable,
}

/// Decides how much of the retirement of `step` can proceed.
pub(super) fn assess(rollout: &SliceRollout, step: &ReplicaStep) -> SubRoleRetirement {
    let Some(active) = step.active.and_then(|index| rollout.old.get(index)) else {
        return SubRoleRetirement::Safe;
    };
    let old = safe_replicas(rollout, step);
    if old == step.old {
        return SubRoleRetirement::Safe;
    }
    let roles = &rollout.roles;
    let retires = zip(active, &old).any(|(current, next)| *next < current.replicas);
    let resizes_target = zip(roles, &step.target).any(|(role, next)| *next != role.target.replicas);
    if retires || resizes_target {
        return SubRoleRetirement::Partial { old };
    }
    if zip(roles, &old).any(|(role, old)| {
        role.is_unschedulable && role.target.replicas + old > role.desired + role.max_surge
    }) {
        return SubRoleRetirement::Fallback;
    }
    if roles
        .iter()
        .any(|role| role.target.committed < role.target.replicas.min(role.desired))
    {
        return SubRoleRetirement::Wait;
    }
    let can_grow = |role: &RoleState| role.target.replicas < role.desired;
    if roles.iter().any(can_grow) {
        let target = roles
            .iter()
            .map(|role| {
                if can_grow(role) {
                    role.target.replicas + 1
                } else {
                    role.target.replicas
                }
            })
            .collect();
        return SubRoleRetirement::Bootstrap { old, target };
    }
    SubRoleRetirement::Unavoidable
}

/// Returns the counts of the active revision without the unsafe part of the retirement.
///
/// In a child that would exceed a `maxUnavailable`, each sub-role keeps a replica for each of its
/// groups that is unready or about to be removed, so that it passes none of them on to another
/// sub-role.
fn safe_replicas(rollout: &SliceRollout, step: &ReplicaStep) -> Vec<u64> {
    let mut counts = step.old.clone();
    for child in &rollout.shared_children {
        if Some(child.revision) != step.active
            || !exceeds_max_unavailable(rollout, child, &step.old)
        {
            continue;
        }
        for sub_role in &child.sub_roles {
            if let Some(count) = counts.get_mut(sub_role.role) {
                let unready = sub_role
                    .groups
                    .replicas
                    .saturating_sub(sub_role.groups.remaining_ready);
                *count = (*count).max(unready);
            }
        }
    }
    counts
}

/// Checks whether a retirement to `counts` can leave a sub-role of `child` with too few ready
/// groups.
fn exceeds_max_unavailable(rollout: &SliceRollout, child: &SharedChild, counts: &[u64]) -> bool {
    let next = |sub_role: &SharedSubRole| counts.get(sub_role.role).copied().unwrap_or_default();
    let expected = |sub_role: &SharedSubRole| sub_role.groups.ready_at(next(sub_role));
    let replicas: u64 = child.sub_roles.iter().map(next).sum();
    let remaining: u64 = child
        .remaining_ready_positions
        .iter()
        .map(|position| u64::from(*position < replicas))
        .sum();
    let expected_total: u64 = child.sub_roles.iter().map(expected).sum();
    // Any one sub-role may have to bear the whole shortfall.
    let shortfall = expected_total.saturating_sub(remaining);
    child.sub_roles.iter().any(|sub_role| {
        let needed = match rollout.roles.get(sub_role.role) {
            Some(role) if role.desired > 0 => {
                let floor = role.desired.saturating_sub(role.max_unavailable);
                floor.saturating_sub(role.target.committed)
            }
            // A removed sub-role still serves, so it loses only what the step intends.
            Some(_) | None => u64::MAX,
        };
        expected(sub_role).saturating_sub(shortfall) < expected(sub_role).min(needed)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controllers::disaggregatedset::planner::{StepKind, SubRoleGroups};
    use crate::testing::slice::{SliceModel, ready, replicas};

    /// Builds the sub-roles `x` and `y`. Old ordinals 0 and 1 are broken groups of `x`, and 2 and 3
    /// are ready groups of `y`.
    fn with_broken_low_ordinals(slice: SliceModel) -> SliceRollout {
        let sub_role = |role, remaining_ready| SharedSubRole {
            role,
            groups: SubRoleGroups {
                replicas: 2,
                remaining_ready,
                unready_tail: 0,
            },
        };
        let old = replicas([2, 2]).ready([0, 2]).baseline([2, 2]);
        SliceRollout {
            shared_children: vec![SharedChild {
                revision: 0,
                sub_roles: vec![sub_role(0, 0), sub_role(1, 2)],
                remaining_ready_positions: vec![2, 3],
            }],
            ..slice.surge_only(1).old(old).rollout()
        }
    }

    fn step(old: [u64; 2], target: [u64; 2]) -> ReplicaStep {
        ReplicaStep {
            kind: StepKind::Ordinary,
            active: Some(0),
            old: old.to_vec(),
            target: target.to_vec(),
        }
    }

    #[test]
    fn broken_groups_below_the_ready_groups_of_another_sub_role_are_kept() {
        let rollout = with_broken_low_ordinals(SliceModel::desired([2, 2]));
        assert_eq!(
            assess(&rollout, &step([0, 2], [1, 1])),
            SubRoleRetirement::Partial { old: vec![2, 2] }
        );
    }

    #[test]
    fn retirement_is_not_postponed_if_the_target_can_neither_grow_nor_become_more_ready() {
        // The retirement of `x` removes a ready group of `y`, which the spec no longer has.
        let rollout = with_broken_low_ordinals(SliceModel::desired([2, 0]).target(ready([2, 2])));
        assert_eq!(
            assess(&rollout, &step([1, 2], [2, 2])),
            SubRoleRetirement::Unavoidable
        );
    }
}
