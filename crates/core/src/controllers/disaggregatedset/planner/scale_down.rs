//! Shrinks the target while a rollout runs.
//!
//! See `docs/design/disaggregatedset.md#terms` for *target*, *drain* and related terms.

use lws_api::disaggregatedset::ScaleDownPolicy;

use super::bounds::{Bounds, RoleBounds};
use super::{Rollout, drain};

/// Returns the size that the `Immediate` policy reduces a role of the target to.
pub(super) fn scaled_down(policy: ScaleDownPolicy, row: &RoleBounds) -> u64 {
    let desired = row.role.desired;
    if policy == ScaleDownPolicy::Deferred || row.target.replicas <= desired {
        row.target.replicas
    } else if row.old_replicas == 0 {
        desired
    } else {
        bounded(
            row,
            (desired + row.role.max_surge).saturating_sub(row.old_replicas),
        )
    }
}

/// Returns the size that a role of the target is reduced (*trimmed*) to if the update renames all
/// roles and the target does not serve yet. The groups that it removes may hold the quota that
/// another role's first group needs.
pub(super) fn trimmed(bounds: &Bounds, row: &RoleBounds) -> u64 {
    let shares_role = bounds
        .rows
        .iter()
        .any(|row| row.role.desired > 0 && row.old_size > 0);
    match bounds.rename {
        Some(rename) if row.is_successor && !rename.is_serving() && !shares_role => {
            bounded(row, rename.headroom(row))
        }
        Some(_) | None => row.target.replicas,
    }
}

/// Raises `goal` to the desired replicas, so that groups that are starting and will be needed later
/// are kept. If no pod is bound to a node yet, one group is enough.
fn bounded(row: &RoleBounds, goal: u64) -> u64 {
    let desired = row.role.desired;
    let kept = if row.role.is_unscheduled {
        desired.min(1)
    } else {
        desired
    };
    goal.max(kept).min(row.target.replicas)
}

/// Returns the target's counts as close to `goal` as availability allows.
pub(super) fn towards(
    rollout: &Rollout,
    bounds: &Bounds,
    goal: impl Fn(&RoleBounds) -> u64,
) -> Option<Vec<u64>> {
    if bounds
        .rows
        .iter()
        .all(|row| goal(row) == row.target.replicas)
    {
        return None;
    }
    let as_active = Bounds::for_target(rollout);
    let lowest = bounds.rows.iter().zip(drain::lowest_safe(&as_active));
    let counts: Vec<u64> = lowest.map(|(row, lowest)| goal(row).max(lowest)).collect();
    drain::is_safe(&as_active, &counts).then_some(counts)
}
