//! Applies `subRoleScaleDelaySeconds`, which batches replica changes of sub-roles.
//!
//! Each sub-role has its own scaler, so shifting a replica between two sub-roles takes two writes.
//! Applied separately, they would stop a running group and start another. Applied together, they
//! only relabel a group.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use lws_api::disaggregatedset::DisaggregatedSetSpec;
use lws_model::Timers;

use super::children::DsChild;
use super::readiness::Observation;
use super::sub_roles::{SubRoleCounts, SubRoleState};
use super::targets::DesiredRole;

/// The roles whose sub-role replica changes are being delayed.
///
/// The delays are kept only in memory. After a restart they begin again, which is harmless.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScaleDelays(BTreeMap<Arc<str>, ScaleDelay>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct ScaleDelay {
    /// The replicas that apply during the delay.
    counts: SubRoleCounts,
    /// When the delay ends. Later replica changes do not extend it, because a busy autoscaler could
    /// then postpone scaling forever.
    // Test: `changes_are_applied_together_two_seconds_after_the_first`.
    ends_at: Timestamp,
}

impl ScaleDelays {
    /// Returns the delays for this reconcile: continues running ones, starts new ones, and drops
    /// those whose change was applied or reverted. `children` are those of the current revision.
    pub(super) fn next(
        &self,
        spec: &DisaggregatedSetSpec,
        children: &[&DsChild],
        is_rollout: bool,
        desired: &[DesiredRole],
        now: Timestamp,
    ) -> Self {
        let delay = spec.sub_role_scale_delay();
        // Do not delay scaling during a rollout, where `maxSurge` and `maxUnavailable` set the
        // pace. Also skip sets with several slices, which cannot have scalers.
        // Test: `rollout_is_not_delayed`.
        if delay.is_zero() || is_rollout || spec.slices() != 1 {
            return Self::default();
        }
        let mut delays = BTreeMap::new();
        for role in desired {
            let Some(counts) = applied_counts(children, &role.role) else {
                continue;
            };
            if !has_delayable_change(role, &counts) {
                continue;
            }
            let new_end = now.checked_add(delay).unwrap_or(now);
            let ends_at = match self.0.get(&role.role) {
                // Keep the running delay, but end it earlier if `subRoleScaleDelaySeconds` was
                // lowered.
                // Test: `shorter_delay_applies_to_a_change_that_is_waiting`.
                Some(running) if running.counts == counts => running.ends_at.min(new_end),
                Some(_) | None => new_end,
            };
            delays.insert(role.role.clone(), ScaleDelay { counts, ends_at });
        }
        Self(delays)
    }

    /// Returns `desired` without the changes whose delay is still running.
    pub(super) fn apply(&self, desired: &[DesiredRole], timers: &Timers) -> Vec<DesiredRole> {
        let mut roles = desired.to_vec();
        for role in &mut roles {
            if let Some(delay) = self.0.get(&role.role)
                && timers.is_before(delay.ends_at)
            {
                role.replicas = Some(delay.counts.sum());
                for unit in &mut role.units {
                    let name = unit.key.sub_role.as_deref().unwrap_or_default();
                    unit.replicas = Some(delay.counts.get(name));
                }
            }
        }
        roles
    }
}

/// Returns the replicas per sub-role that the child of `role` has, or is being scaled to. Omits
/// sub-roles with 0 replicas.
fn applied_counts(children: &[&DsChild], role: &str) -> Option<SubRoleCounts> {
    let child = children
        .iter()
        .find(|child| child.role() == role && !child.is_terminating())?;
    let state = SubRoleState::new(child, &Observation::default()).ok()?;
    let counts = state.plan.or(state.current_counts)?;
    Some(
        counts
            .iter()
            .filter(|(_, count)| *count > 0)
            .map(|(name, count)| (name.clone(), count))
            .collect(),
    )
}

/// Checks whether the desired sub-role replicas of `role` differ from the `applied` ones, and the
/// change may be delayed.
fn has_delayable_change(role: &DesiredRole, applied: &SubRoleCounts) -> bool {
    let units = &role.units;
    if role.replicas.is_none() || units.len() < 2 || !units.iter().any(|unit| unit.is_external) {
        return false;
    }
    let desired: SubRoleCounts = units
        .iter()
        .filter_map(|unit| Some((unit.key.sub_role.clone()?, unit.replicas?)))
        .collect();
    // Do not delay a scale-up from 0, because the sub-role has no group to serve requests
    // meanwhile.
    // Test: `sub_role_without_groups_is_scaled_up_at_once`.
    let scales_from_zero = desired
        .iter()
        .any(|(name, count)| count > 0 && applied.get(name) == 0);
    // Do not delay the removal of a sub-role, because its groups would belong to no sub-role in the
    // spec.
    // Test: `only_several_sub_roles_with_a_scaler_are_delayed`.
    let removes_sub_role = applied.iter().any(|(name, _)| !desired.contains(name));
    let is_changed = desired
        .iter()
        .any(|(name, count)| count != applied.get(name));
    is_changed && !scales_from_zero && !removes_sub_role
}
