//! Keeps the drain of one sub-role from taking ready groups of another.
//!
//! The planner treats sub-roles as independent, but with Ordinal identity they share a StatefulSet,
//! which removes its highest ordinals. Draining a broken group at a low ordinal therefore removes
//! a ready group instead.
//!
//! See `docs/design/disaggregatedset.md#terms` for *target*, *sub-role* and related terms.

use super::Child;
use super::plan_roles::PlanRole;
use super::revisions::Revisions;
use super::rollout::counts;
use crate::controllers::disaggregatedset::planner::{Rollout, Step, StepKind};

/// Postpones the part of `step` that would exceed another sub-role's `maxUnavailable`. Returns
/// `None` to wait.
///
/// If the rest of the step changes nothing, the target gets one more group instead, even above
/// `maxSurge`. If groups above `maxSurge` cannot be scheduled, the whole drain proceeds.
pub(super) fn protect_other_sub_roles(
    step: Step,
    rollout: &Rollout,
    roles: &[PlanRole<'_>],
    revisions: &Revisions<'_>,
) -> Option<Step> {
    let Some(old) = step.active.and_then(|index| revisions.old.get(index)) else {
        return Some(step);
    };
    let mut safe = step.clone();
    let mut drains = false;
    for (role, next) in roles.iter().zip(&mut safe.old) {
        let Some(child) = old.by_role.get(&role.key.role) else {
            continue;
        };
        let current = child.replicas_of(role.key.sub_role.as_ref());
        if let (Some(name), Some(state)) = (&role.key.sub_role, child.valid_sub_role_state()) {
            let unhealthy = current.saturating_sub(state.healthy(name));
            if *next < unhealthy && exceeds_max_unavailable(child, &step, rollout, roles) {
                *next = unhealthy;
            }
        }
        drains |= *next < current;
    }
    let targets = || rollout.roles.iter();
    let resizes = |step: &Step| {
        targets()
            .zip(&step.target)
            .any(|(role, next)| role.target.replicas != *next)
    };
    if drains || resizes(&safe) {
        return Some(safe);
    }
    let is_surge_stuck = targets().zip(&safe.old).any(|(role, old)| {
        role.is_unschedulable && role.target.replicas + old > role.desired + role.max_surge
    });
    if is_surge_stuck {
        return Some(Step {
            kind: StepKind::Fallback,
            ..step
        });
    }
    // A group that is still starting may make the drain safe.
    if targets().any(|role| role.target.committed < role.target.replicas.min(role.desired)) {
        return None;
    }
    safe.kind = StepKind::Bootstrap;
    for (role, next) in targets().zip(&mut safe.target) {
        *next += u64::from(*next < role.desired);
    }
    Some(if resizes(&safe) { safe } else { step })
}

/// Returns whether `step` leaves `child` with fewer ready groups than some sub-role needs.
fn exceeds_max_unavailable(
    child: &Child,
    step: &Step,
    rollout: &Rollout,
    roles: &[PlanRole<'_>],
) -> bool {
    let Some(state) = child.valid_sub_role_state() else {
        return false;
    };
    let next = counts(roles, &child.role, step.old.iter().copied());
    let floor = state.floor_at(&next);
    let shortfall = floor.sum().saturating_sub(state.healthy_candidates(&next));
    let needed = rollout.roles.iter().map(|role| match role.desired {
        // Only the planner knows how many groups a removed sub-role must keep.
        0 => u64::MAX,
        desired => desired
            .saturating_sub(role.max_unavailable)
            .saturating_sub(role.target.committed),
    });
    let needed = counts(roles, &child.role, needed);
    floor
        .iter()
        .any(|(name, floor)| floor.saturating_sub(shortfall) < floor.min(needed.get(name)))
}
