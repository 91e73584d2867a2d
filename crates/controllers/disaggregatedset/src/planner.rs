//! Chooses the next replica counts of one slice during a rollout.
//!
//! `attempts.rs` lists the steps in order. The planner sees only the numbers in a [`SliceRollout`],
//! and keeps no state between steps. See `docs/design/disaggregatedset.md` for examples.

mod attempts;
mod bounds;
mod check;
mod outage;
mod rename;
mod retire;
mod role_bounds;
mod scale_down;
mod scale_up;
mod state;
mod step;
mod stopped;
mod sub_roles;
mod window;

use lws_api::disaggregatedset::ScaleDownPolicy;

pub use self::check::Violation;
pub use self::outage::Outage;
use self::rename::Renames;
pub use self::scale_down::deferred_replicas;
pub use self::state::{
    LeaderOnlyReadyGroups, ReplicaCounts, ReplicaStep, RoleState, SharedChild, SharedSubRole,
    SliceRollout, StepKind, SubRoleGroups,
};
pub use self::stopped::{RunningLimits, RunningRevision, RunningSlice, StoppedSize};

/// How the rollout of one slice continues.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RolloutDecision {
    /// No old replicas remain and the new revision is ready, so the old LeaderWorkerSets can be
    /// deleted.
    Complete,
    /// The replica counts are final, but some new groups are not ready yet.
    AwaitingReadiness,
    /// The rollout continues with these replica counts.
    Step(ReplicaStep),
    /// The rollout waits for more groups to become ready. No role may grow, and scaling down would
    /// exceed `maxUnavailable` or remove unready groups that may still recover.
    Blocked,
}

/// Decides how a rollout continues.
///
/// # Errors
/// Fails if the chosen step breaks an invariant, which indicates a bug in the planner.
pub fn decide(rollout: &SliceRollout) -> Result<RolloutDecision, Violation> {
    if !rollout.has_old_replicas() && has_final_counts(rollout) {
        let is_ready = |role: &RoleState| role.target.committed >= role.desired;
        if rollout.roles.iter().all(is_ready) {
            return Ok(RolloutDecision::Complete);
        }
        return Ok(RolloutDecision::AwaitingReadiness);
    }
    let renames = Renames::find(rollout);
    match attempts::next_step(&renames.with_new_names(rollout))? {
        Some(step) => Ok(RolloutDecision::Step(renames.with_old_names(step))),
        None => Ok(RolloutDecision::Blocked),
    }
}

/// Checks whether the new revision needs no more scaling. With the `Deferred` scale-down policy, a
/// role may exceed its desired replicas, because it shrinks after the rollout.
fn has_final_counts(rollout: &SliceRollout) -> bool {
    rollout.roles.iter().all(|role| match rollout.policy {
        ScaleDownPolicy::Deferred => role.target.replicas >= role.desired,
        ScaleDownPolicy::Immediate => role.target.replicas == role.desired,
    })
}

/// Suggests higher `maxUnavailable` values with which a blocked rollout could delete old groups
/// first. Returns pairs of role index and value.
// Test: `blocked_rollout_goes_on_with_the_max_unavailable_that_it_names`.
pub fn needed_max_unavailable(rollout: &SliceRollout) -> Vec<(usize, u64)> {
    let rollout = Renames::find(rollout).with_new_names(rollout);
    if retire::awaits_recovery(&rollout) {
        return Vec::new(); // That wait ends by itself.
    }
    let replaced = || {
        let roles = rollout.roles.iter().enumerate();
        roles.filter(|(index, role)| role.desired > 0 && rollout.old_replicas(*index) > 0)
    };
    let strict = || replaced().filter(|(_, role)| role.max_unavailable == 0);
    if rollout.lacks_capacity() && strict().next().is_some() {
        return strict().map(|(index, _)| (index, 1)).collect();
    }
    // A new group that seems to start slowly may be waiting for an old group's volume. To let the
    // rollout delete all old groups first, suggest a `maxUnavailable` equal to each role's size.
    if rollout.target_serves() || !replaced().any(|(_, role)| role.may_lose_all_groups()) {
        return Vec::new();
    }
    replaced()
        .filter(|(_, role)| !role.may_lose_all_groups())
        .map(|(index, role)| (index, role.desired))
        .collect()
}

#[cfg(test)]
mod tests;
