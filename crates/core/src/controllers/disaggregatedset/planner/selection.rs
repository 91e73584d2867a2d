//! Selects the old revision to drain and the least disruptive kind of step.
//!
//! See `docs/design/disaggregatedset.md#terms` for *target*, *drain* and related terms, and the
//! parent module for the kinds of step.

use lws_api::disaggregatedset::ScaleDownPolicy;

use super::{Rollout, Step, StepKind, step};

/// The planner's result for one slice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decision {
    /// No old replicas remain and the target is ready, so the old children can be deleted.
    Complete,
    /// The replica counts are final, but some groups of the target are not ready yet.
    AwaitingReadiness,
    /// Replica counts change.
    Step(Step),
    /// No step is safe until more groups become ready.
    Blocked,
}

/// Decides how a rollout continues.
pub fn decide(rollout: &Rollout) -> Decision {
    let candidates = candidates(rollout);
    if !candidates.is_empty() {
        return select(rollout, &candidates).map_or(Decision::Blocked, Decision::Step);
    }
    if has_final_counts(rollout) {
        return if is_ready(rollout) {
            Decision::Complete
        } else {
            Decision::AwaitingReadiness
        };
    }
    finish_target(rollout).map_or(Decision::Blocked, Decision::Step)
}

/// Lists the old revisions that have replicas, in drain order.
///
/// Revisions without a ready group come first, because removing them costs no availability. Then
/// newer ones precede older ones, which keeps the longest-running revision for a rollback.
fn candidates(rollout: &Rollout) -> Vec<usize> {
    let mut old: Vec<_> = rollout.old.iter().enumerate().collect();
    old.retain(|(_, roles)| roles.iter().any(|role| role.groups.replicas > 0));
    old.sort_by_key(|(_, roles)| roles.iter().any(|role| role.groups.ready > 0));
    old.into_iter().map(|(index, _)| index).collect()
}

/// Returns the first possible step. Each kind is tried on all old revisions before the next, so a
/// limit is exceeded only if no revision can make progress within the limits.
fn select(rollout: &Rollout, candidates: &[usize]) -> Option<Step> {
    let mut shrinking = None;
    for active in candidates {
        match step::ordinary(rollout, Some(*active)) {
            Some(step) if !shrinks_target(rollout, &step) => return Some(step),
            // Prefer removing old groups to removing updated ones.
            Some(step) => shrinking = shrinking.or(Some(step)),
            None => {}
        }
    }
    let first = |build: fn(&Rollout, usize) -> Option<Step>| {
        candidates.iter().find_map(|active| build(rollout, *active))
    };
    shrinking
        .or_else(|| first(step::trim))
        .or_else(|| first(step::release))
        .or_else(|| first(step::bootstrap))
        .or_else(|| first(step::fallback))
}

fn shrinks_target(rollout: &Rollout, step: &Step) -> bool {
    let mut target = rollout.roles.iter().zip(&step.target);
    target.any(|(role, count)| *count < role.target.replicas)
}

/// Checks whether the target has its final size. Under `Deferred`, groups above the desired
/// replicas are removed after the rollout.
fn has_final_counts(rollout: &Rollout) -> bool {
    rollout.roles.iter().all(|role| match rollout.policy {
        ScaleDownPolicy::Deferred => role.target.replicas >= role.desired,
        ScaleDownPolicy::Immediate => role.target.replicas == role.desired,
    })
}

fn is_ready(rollout: &Rollout) -> bool {
    let mut roles = rollout.roles.iter();
    roles.all(|role| role.target.committed >= role.desired)
}

/// Resizes the target once no old replicas remain. No old group is left to protect or to share the
/// ceiling with, so the target can grow in one step.
fn finish_target(rollout: &Rollout) -> Option<Step> {
    match rollout.policy {
        ScaleDownPolicy::Deferred => Some(Step {
            kind: StepKind::GrowOnly,
            active: None,
            old: Vec::new(),
            target: (rollout.roles.iter())
                .map(|role| role.desired.max(role.target.replicas))
                .collect(),
        }),
        ScaleDownPolicy::Immediate => step::ordinary(rollout, None),
    }
}
