//! Chooses the next replica counts of one slice during a rollout.
//!
//! `decide_by_role` lists the decisions in order. It sees only the numbers in a [`SliceRollout`],
//! and keeps no state between steps. `docs/design/disaggregatedset.md` has worked examples.

mod bounds;
mod capacity;
mod check;
mod outage;
mod rename;
mod retire;
mod scale_down;
mod scale_up;
mod selection;
mod state;
mod step;
mod stopped;
mod sub_roles;
mod window;

pub use self::check::Violation;
use self::check::{check, check_with_sub_roles};
pub use self::outage::{Outage, needed_max_unavailable};
use self::rename::Renames;
pub use self::scale_down::deferred_replicas;
pub use self::state::{
    DoubtfulGroups, ReplicaCounts, ReplicaStep, RoleState, SharedChild, SharedSubRole,
    SliceRollout, StepKind, SubRoleGroups,
};
pub use self::stopped::{RunningLimits, RunningRevision, RunningSlice, StoppedSize};
use self::sub_roles::SubRoleRetirement;

/// The planner's verdict on one slice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RolloutDecision {
    /// No old replicas remain and the target is ready, so the old children can be deleted.
    Complete,
    /// The replica counts are final, but some groups of the target are not ready yet.
    AwaitingReadiness,
    /// Replica counts change.
    Step(ReplicaStep),
    /// No step is allowed until more groups become ready. Every role is at a limit on its growth,
    /// and a retirement would break a floor or remove unready groups that may still recover.
    /// The first step also waits for an old role that has just become unready.
    Blocked,
}

/// Decides how a rollout continues.
///
/// # Errors
/// Fails if the chosen step breaks an invariant, which indicates a bug in the planner.
pub fn decide(rollout: &SliceRollout) -> Result<RolloutDecision, Violation> {
    let renames = Renames::find(rollout);
    Ok(match decide_by_role(&renames.with_new_names(rollout))? {
        RolloutDecision::Step(step) => RolloutDecision::Step(renames.with_old_names(step)),
        other => other,
    })
}

/// Decides about a rollout in which no role is renamed.
fn decide_by_role(rollout: &SliceRollout) -> Result<RolloutDecision, Violation> {
    if let Some(step) = capacity::retire_broken_roles(rollout) {
        return Ok(RolloutDecision::Step(step));
    }
    if retire::awaits_recovery(rollout) {
        return Ok(RolloutDecision::Blocked);
    }
    let candidates = selection::candidates(rollout);
    let step = if !candidates.is_empty() {
        // From the least to the most disruptive kind. Each is tried on all old revisions before the
        // next, so a limit is exceeded only if no revision can make progress within the limits.
        let first = |build: fn(&SliceRollout, usize) -> Option<ReplicaStep>| {
            candidates.iter().find_map(|active| build(rollout, *active))
        };
        selection::ordinary(rollout, &candidates)
            .or_else(|| first(step::unblock))
            .or_else(|| first(step::bootstrap))
            .or_else(|| first(capacity::make_room))
            .or_else(|| first(step::fallback))
    } else if !selection::has_final_counts(rollout) {
        selection::finish_target(rollout)
    } else if selection::is_ready(rollout) {
        return Ok(RolloutDecision::Complete);
    } else {
        return Ok(RolloutDecision::AwaitingReadiness);
    };
    let Some(step) = step else {
        return Ok(RolloutDecision::Blocked);
    };
    check(rollout, &step)?;

    // The step treats sub-roles as independent. It is adjusted here, because the retirement of one
    // sub-role can remove the groups of another.
    let step = match sub_roles::assess(rollout, &step) {
        SubRoleRetirement::Safe | SubRoleRetirement::Unavoidable => {
            return Ok(RolloutDecision::Step(step));
        }
        SubRoleRetirement::Wait => return Ok(RolloutDecision::Blocked),
        SubRoleRetirement::Partial { old } => ReplicaStep { old, ..step },
        SubRoleRetirement::Fallback => ReplicaStep {
            kind: StepKind::Fallback,
            ..step
        },
        SubRoleRetirement::Bootstrap { old, target } => ReplicaStep {
            kind: StepKind::Bootstrap,
            active: step.active,
            old,
            target,
        },
    };
    check_with_sub_roles(rollout, &step)?;
    Ok(RolloutDecision::Step(step))
}

#[cfg(test)]
mod tests;
