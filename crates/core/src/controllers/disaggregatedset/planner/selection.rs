//! Selects the old revision to retire, and finishes the rollout once none is left.

use std::iter::zip;

use lws_api::disaggregatedset::ScaleDownPolicy;

use super::state::{ReplicaStep, SliceRollout, StepKind};
use super::step;

/// Lists the old revisions that have replicas, in retirement order.
///
/// Revisions without a ready group come first, because removing them costs no availability. Then
/// newer ones precede older ones, which keeps the longest-running revision for a rollback.
/// Tests: `unready_revision_retires_before_newer_ones`,
/// `second_update_retires_the_newer_revision_first`.
pub(super) fn candidates(rollout: &SliceRollout) -> Vec<usize> {
    let mut old: Vec<_> = rollout.old.iter().enumerate().collect();
    old.retain(|(_, roles)| roles.iter().any(|role| role.replicas > 0));
    old.sort_by_key(|(_, roles)| roles.iter().any(|role| role.ready > 0));
    old.into_iter().map(|(index, _)| index).collect()
}

/// Returns the ordinary step for the first of the `candidates` that has one.
pub(super) fn ordinary(rollout: &SliceRollout, candidates: &[usize]) -> Option<ReplicaStep> {
    let mut shrinking = None;
    for active in candidates {
        match step::ordinary(rollout, Some(*active)) {
            Some(step) if !shrinks_target(rollout, &step) => return Some(step),
            // Prefer removing old groups to removing updated ones.
            // Test: `retiring_takes_precedence_over_shrinking_the_target`.
            Some(step) => shrinking = shrinking.or(Some(step)),
            None => {}
        }
    }
    shrinking
}

fn shrinks_target(rollout: &SliceRollout, step: &ReplicaStep) -> bool {
    zip(&rollout.roles, &step.target).any(|(role, count)| *count < role.target.replicas)
}

/// Checks whether the target has its final size. Under `Deferred`, groups above the desired
/// replicas are removed after the rollout.
pub(super) fn has_final_counts(rollout: &SliceRollout) -> bool {
    rollout.roles.iter().all(|role| match rollout.policy {
        ScaleDownPolicy::Deferred => role.target.replicas >= role.desired,
        ScaleDownPolicy::Immediate => role.target.replicas == role.desired,
    })
}

/// Checks whether the desired groups of every role are committed.
pub(super) fn is_ready(rollout: &SliceRollout) -> bool {
    rollout
        .roles
        .iter()
        .all(|role| role.target.committed >= role.desired)
}

/// Resizes the target once no old replicas remain. No old group is left to protect or to share the
/// ceiling with, so the target can grow in one step.
pub(super) fn finish_target(rollout: &SliceRollout) -> Option<ReplicaStep> {
    match rollout.policy {
        ScaleDownPolicy::Deferred => Some(ReplicaStep {
            kind: StepKind::GrowOnly,
            active: None,
            old: Vec::new(),
            target: rollout
                .roles
                .iter()
                .map(|role| role.desired.max(role.target.replicas))
                .collect(),
        }),
        ScaleDownPolicy::Immediate => step::ordinary(rollout, None),
    }
}
