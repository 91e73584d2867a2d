//! Prevents the scale-down of one sub-role from removing the ready groups of another.
//!
//! With Ordinal identity, sub-roles share a StatefulSet, which removes its highest ordinals. The
//! groups that remain are relabeled to match the new counts.
//!
//! For example, ordinals 0 and 1 are unready groups of `x`, and 2 and 3 are ready groups of `y`.
//! Scaling `x` to 0 removes ordinals 2 and 3, and leaves `y` with the two unready groups. So `x`
//! keeps its count until the new revision has grown.

use super::state::{ReplicaStep, SharedChild, SharedSubRole, SliceRollout};

/// Returns the old replica counts of `step`, raised where a sub-role would otherwise exceed its
/// `maxUnavailable`.
///
/// In that case, each sub-role of the LeaderWorkerSet keeps enough replicas for its own unready or
/// terminating groups. Otherwise they would be relabeled to another sub-role, in place of its ready
/// groups.
pub(super) fn safe_replicas(rollout: &SliceRollout, step: &ReplicaStep) -> Vec<u64> {
    let mut counts = step.old.clone();
    for child in &rollout.shared_children {
        if Some(child.revision) != step.retiring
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

/// Checks whether a scale-down to `counts` can leave a sub-role of `child` with too few ready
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
    // The StatefulSet removes its highest ordinals, so it may remove more ready groups than
    // intended. Assume that a single sub-role bears this whole loss.
    let shortfall = expected_total.saturating_sub(remaining);
    child.sub_roles.iter().any(|sub_role| {
        let needed = match rollout.roles.get(sub_role.role) {
            Some(role) if role.desired > 0 => {
                let floor = role.desired.saturating_sub(role.max_unavailable);
                floor.saturating_sub(role.target.committed)
            }
            // A sub-role that was removed from the spec still serves, so it must lose no more ready
            // groups than the step intends.
            Some(_) | None => u64::MAX,
        };
        expected(sub_role).saturating_sub(shortfall) < expected(sub_role).min(needed)
    })
}
