//! The properties that the scaling of a stopped rollout must satisfy.
//!
//! Source: "Stopped rollouts" in `docs/design/disaggregatedset.md`.

use super::rollout_step::{Role, RolloutStep};
use crate::invariants::Invariant::RoleLimits;
use crate::invariants::Violation;

/// Checks a step. `desired` returns the replicas of a role, or `None` if it was removed.
///
/// # Errors
/// The first violated property.
pub fn check(step: &RolloutStep, desired: impl Fn(&str) -> Option<i64>) -> Result<(), Violation> {
    for role in &step.roles {
        if let Some(message) = violated_property(step, role, desired(&role.name)) {
            return RoleLimits.fail(format!(
                "stopped rollout: {} {message}: {step:?}",
                role.name
            ));
        }
    }
    Ok(())
}

fn violated_property(
    step: &RolloutStep,
    role: &Role,
    desired: Option<i64>,
) -> Option<&'static str> {
    let total = step.replicas(role);
    let desired = desired.unwrap_or(total.before);
    // An old revision that lacks the role gets it, if necessary from the new revision.
    let completes_old = step.serving(role).before == 0
        && step
            .running()
            .any(|old| old.groups(role).replicas.before == 0);
    if total.added() > 0 && total.after > desired.max(role.replicas) {
        let floor = desired.max(role.replicas) - role.max_unavailable;
        if total.after > desired.max(role.replicas) + role.max_surge {
            return Some("exceeds maxSurge");
        }
        if step.serving(role).before >= floor && !completes_old {
            return Some("grows beyond its replicas although enough groups serve");
        }
    }
    if total.falls_below(desired) && !completes_old {
        return Some("shrinks below its replicas");
    }
    // A scale-down cannot choose its groups, so only revisions without an unready one are checked.
    let mut old_groups = step.old.iter().flat_map(|old| old.0.values());
    let are_old_ready = old_groups.all(|groups| groups.ready.before == groups.replicas.before);
    let new = step.new.groups(role);
    let is_scaled_to_zero = step.roles.iter().any(|role| role.replicas == 0);
    if are_old_ready
        && !is_scaled_to_zero
        && new.replicas.removed() == 0
        && step.serving(role).falls_below(desired)
    {
        return Some("loses a serving group");
    }
    let old_serves = step.old.iter().any(|old| old.serving(role).before > 0);
    if new.replicas.added() > 0 && step.new.serving(role).before == 0 && old_serves {
        return Some("grows in a revision that does not serve");
    }
    None
}
