//! Lists the kinds of rollout step that the planner tries, and the limits that each may exceed.
//!
//! A role has three limits: its *floor* (`replicas - maxUnavailable`), its *ceiling*
//! (`replicas + maxSurge`) and the *window* (how far it may get ahead of other roles). [`ATTEMPTS`]
//! and [`protect_sub_roles`] name the limits that they relax. These exceptions apply to every step:
//!
//! - **Floor.** A role that is already below its floor only has to keep its ready groups. Unready
//!   groups may be removed (`retire::may_retire_unready`).
//! - **Outage.** An old revision may stop serving if `maxUnavailable` covers all groups of every
//!   role, or if it already lacks a role (`Outage::AtOnce`).
//! - **Ceiling.** A role that shrinks keeps the ceiling of its old size, unless that capacity is
//!   needed (`role_bounds::set_ceilings`). A `Deferred` scale-down removes no new groups.
//! - **Window.** It does not delay the removal of groups above the ceiling, an `Immediate` scale-up
//!   (`scale_up::immediate_replicas`), or a scale-down of the new revision.

use std::iter::zip;

use lws_api::disaggregatedset::ScaleDownPolicy;

use super::bounds::{Bounds, Relax};
use super::check::{Violation, check};
use super::state::{ReplicaStep, RoleState, SliceRollout, StepKind};
use super::step::{self, Proposal};
use super::{retire, sub_roles};

/// One kind of rollout step: when it applies, which limits it may exceed, and which replica counts
/// it proposes.
struct Attempt {
    kind: StepKind,
    applies: fn(&SliceRollout) -> bool,
    relaxes: &'static [Relax],
    propose: fn(&SliceRollout, &Bounds) -> Option<Proposal>,
}

/// Scales down old roles that cannot serve, if the new revision needs their capacity.
const RETIRE_NON_SERVING: Attempt = Attempt {
    kind: StepKind::ReleaseCapacity,
    applies: |rollout| rollout.reclaimable.is_some(),
    relaxes: &[Relax::NonServingRoles, Relax::Window],
    propose: step::retire_non_serving_roles,
};

/// The rollout steps to try, from the least to the most disruptive.
const ATTEMPTS: &[Attempt] = &[
    RETIRE_NON_SERVING,
    // Once no old replicas remain, scale the new revision to its full size in one step.
    Attempt {
        kind: StepKind::GrowOnly,
        applies: |rollout| {
            !rollout.has_old_replicas() && rollout.policy == ScaleDownPolicy::Deferred
        },
        relaxes: &[Relax::Window],
        propose: step::grow_to_full_size,
    },
    Attempt {
        kind: StepKind::Ordinary,
        applies: |_| true,
        relaxes: &[],
        propose: step::retire_and_grow,
    },
    // Like the previous entry, but also shrinks the new revision if the user lowered `replicas`
    // under the `Immediate` policy.
    Attempt {
        kind: StepKind::Ordinary,
        applies: |_| true,
        relaxes: &[],
        propose: step::ordinary,
    },
    // Prefer letting one role get ahead of the others to exceeding `maxSurge`, because the user
    // chose `maxSurge`.
    // Test: `window_is_exceeded_before_max_surge`.
    Attempt {
        kind: StepKind::Unblock,
        applies: is_retirement_observed,
        relaxes: &[Relax::WindowByOne],
        propose: step::unblock,
    },
    Attempt {
        kind: StepKind::Bootstrap,
        applies: is_retirement_observed,
        relaxes: &[Relax::CeilingByOne],
        propose: step::bootstrap,
    },
    // The next three entries free capacity on a full cluster. There, new pods can stay Pending
    // because old groups, or another role's new groups, occupy the nodes.
    Attempt {
        kind: StepKind::ReleaseCapacity,
        applies: |rollout| needs_capacity(rollout) && rollout.is_unschedulable(),
        relaxes: &[Relax::FloorToOldSize, Relax::WindowByOne],
        propose: step::retire_replaced_group,
    },
    Attempt {
        kind: StepKind::ReleaseCapacity,
        applies: |rollout| needs_capacity(rollout) && rollout.is_unschedulable(),
        relaxes: &[Relax::FloorToOldSize, Relax::TargetSize],
        propose: step::withdraw,
    },
    // Compute minimum availability from the role's old size. Otherwise a role that changes from 1
    // large group to 2 small ones could never free the large group's nodes.
    Attempt {
        kind: StepKind::ReleaseCapacity,
        applies: |rollout| needs_capacity(rollout) && rollout.is_unschedulable(),
        relaxes: &[Relax::FloorToOldSize, Relax::Outage],
        propose: step::retire_to_floors,
    },
    // If the new groups are only waiting in a queue such as Kueue's, do not lower any role's
    // minimum of ready groups. The queue may just be slow.
    // Test: `slow_queue_lowers_no_floor`.
    Attempt {
        kind: StepKind::ReleaseCapacity,
        applies: |rollout| needs_capacity(rollout) && !rollout.is_unschedulable(),
        relaxes: &[Relax::Outage],
        propose: step::retire_to_floors,
    },
    // If the capacity does not suffice for a group above `maxSurge` and no pod is terminating,
    // exceed `maxUnavailable` by one group to free capacity. While the slice serves, repeating this
    // step never exceeds it by more.
    // Test: `unschedulable_group_above_max_surge_causes_a_fallback_step`.
    Attempt {
        kind: StepKind::Fallback,
        applies: may_exceed_max_unavailable,
        relaxes: &[Relax::UnschedulableFloorsByOne],
        propose: step::retire_for_surge,
    },
    // Test: `fallback_takes_a_group_of_another_role_only_if_it_has_to`.
    Attempt {
        kind: StepKind::Fallback,
        applies: may_exceed_max_unavailable,
        relaxes: &[Relax::AllFloorsByOne],
        propose: step::retire_for_surge,
    },
];

/// Checks whether old replicas remain and their StatefulSets or Deployments have observed the last
/// scale-down. Until then, do not exceed a limit, because an ordinary step may become possible.
// Test: `bootstrap_waits_until_the_last_scale_down_is_observed`.
fn is_retirement_observed(rollout: &SliceRollout) -> bool {
    let mut old = rollout.old.iter().flatten();
    rollout.has_old_replicas() && !old.any(|counts| counts.has_unobserved_write())
}

/// Checks whether the new revision lacks capacity while old groups remain, and no starting or
/// terminating pod will change that.
fn needs_capacity(rollout: &SliceRollout) -> bool {
    rollout.has_old_replicas() && rollout.lacks_capacity() && rollout.is_at_standstill()
}

fn may_exceed_max_unavailable(rollout: &SliceRollout) -> bool {
    !rollout.has_exiting_pod && !rollout.cannot_use_old_capacity()
}

/// Returns the first step in [`ATTEMPTS`] that changes a replica count, after validating it.
pub(super) fn next_step(rollout: &SliceRollout) -> Result<Option<ReplicaStep>, Violation> {
    let attempts = if retire::awaits_recovery(rollout) {
        &[RETIRE_NON_SERVING]
    } else {
        ATTEMPTS
    };
    let mut candidates = Vec::from_iter(rollout.candidates().into_iter().map(Some));
    if candidates.is_empty() {
        candidates.push(None);
    }
    // Try each kind of step on every old revision before the next, more disruptive kind. The two
    // `Ordinary` entries count as separate kinds.
    // Test: `retiring_takes_precedence_over_shrinking_the_target`.
    for same_kind in attempts.chunk_by(|a, b| a.kind == b.kind && a.kind != StepKind::Ordinary) {
        for &retiring in &candidates {
            for attempt in same_kind.iter().filter(|it| (it.applies)(rollout)) {
                let bounds = Bounds::relaxed(rollout, retiring, attempt.relaxes);
                if let Some((old, target)) = (attempt.propose)(rollout, &bounds)
                    && changes_counts(&bounds, &old, &target)
                {
                    let step = ReplicaStep {
                        kind: attempt.kind,
                        retiring,
                        old,
                        target,
                    };
                    check(rollout, &step, attempt.relaxes)?;
                    return protect_sub_roles(rollout, step, attempt.relaxes);
                }
            }
        }
    }
    Ok(None)
}

fn changes_counts(bounds: &Bounds, old: &[u64], target: &[u64]) -> bool {
    old != bounds.retiring_replicas() || target != bounds.target_replicas()
}

/// Adjusts a step if scaling down one sub-role would remove ready groups of another sub-role in the
/// same StatefulSet.
fn protect_sub_roles(
    rollout: &SliceRollout,
    mut step: ReplicaStep,
    mut relaxes: &[Relax],
) -> Result<Option<ReplicaStep>, Violation> {
    let safe = sub_roles::safe_replicas(rollout, &step);
    if safe == step.old || relaxes.contains(&Relax::NonServingRoles) {
        return Ok(Some(step));
    }
    let roles = &rollout.roles;
    let is_awaited = |role: &RoleState| role.is_starting() && role.target.committed < role.desired;
    let can_grow = |role: &RoleState| role.target.replicas < role.desired;
    if changes_counts(&Bounds::new(rollout, step.retiring), &safe, &step.target) {
        // Test: `broken_groups_below_the_ready_groups_of_another_sub_role_are_kept`.
        step.old = safe;
    } else if zip(roles, &safe).any(|(role, old)| {
        role.is_unschedulable && role.target.replicas + old > role.desired + role.max_surge
    }) {
        // New groups above `maxSurge` are unschedulable. Remove the old groups to free capacity,
        // even if another sub-role then exceeds its `maxUnavailable`.
        // Test:
        // `retirement_takes_from_another_sub_role_only_if_groups_above_max_surge_are_unschedulable`.
        step.kind = StepKind::Fallback;
    } else if roles.iter().any(is_awaited) {
        // Wait, because the scale-down may be safe once the starting groups are ready.
        return Ok(None);
    } else if roles.iter().any(can_grow) {
        // Grow the new revision instead of scaling down, even above `maxSurge`.
        // Test:
        // `unsafe_retirement_is_replaced_by_growth_of_the_roles_below_their_desired_replicas`.
        let grown = |role: &RoleState| role.target.replicas + u64::from(can_grow(role));
        step.kind = StepKind::Bootstrap;
        step.old = safe;
        step.target = roles.iter().map(grown).collect();
        relaxes = &[Relax::CeilingByOne];
    } else {
        // The new revision is complete and ready, so waiting would not help. Scale down, although
        // another sub-role loses old groups.
        // Test: `retirement_is_not_postponed_if_the_target_can_neither_grow_nor_become_more_ready`.
        return Ok(Some(step));
    }
    if step.kind == StepKind::Fallback {
        // Also let the old revision stop serving, because the step that is being adjusted may
        // already have been allowed to stop it.
        relaxes = &[Relax::Outage, Relax::AllFloorsByOne];
    }
    // Skip the check that roles progress in proportion, because delaying one sub-role lets the
    // others get ahead.
    check(rollout, &step, &[relaxes, &[Relax::Window]].concat())?;
    Ok(Some(step))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::planner::state::{SharedChild, SharedSubRole, SubRoleGroups};
    use crate::tests::slice_model::{SliceModel, ready, replicas};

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
            retiring: Some(0),
            old: old.to_vec(),
            target: target.to_vec(),
        }
    }

    #[test]
    fn broken_groups_below_the_ready_groups_of_another_sub_role_are_kept() {
        let rollout = with_broken_low_ordinals(SliceModel::desired([2, 2]));
        assert_eq!(
            protect_sub_roles(&rollout, step([0, 2], [1, 1]), &[]),
            Ok(Some(step([2, 2], [1, 1])))
        );
    }

    #[test]
    fn retirement_is_not_postponed_if_the_target_can_neither_grow_nor_become_more_ready() {
        // The retirement of `x` removes a ready group of `y`, which the spec no longer has.
        let rollout = with_broken_low_ordinals(SliceModel::desired([2, 0]).target(ready([2, 2])));
        assert_eq!(
            protect_sub_roles(&rollout, step([1, 2], [2, 2]), &[]),
            Ok(Some(step([1, 2], [2, 2])))
        );
    }
}
