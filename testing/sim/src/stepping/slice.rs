//! Simulates the rollout of one DisaggregatedSet slice with the controller's planner.
//!
//! Assumes that the spec does not change and that every new group is ready before the next step.

use std::iter::zip;

use lws_disaggregatedset::planner::{
    ReplicaCounts, ReplicaStep, RolloutDecision, SliceRollout, decide,
};

/// The steps that a simulation may take beyond one for each old and each new group.
const STEP_MARGIN: u64 = 10;

/// The state of a slice after one step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SliceStep {
    /// Replicas per role of each old revision, newest first.
    pub old: Vec<Vec<u64>>,
    /// Replicas per role of the target revision.
    pub target: Vec<u64>,
    /// Serving groups per role before the new ones are ready. A revision that lacks a required role
    /// does not serve.
    pub serving: Vec<u64>,
}

/// Simulates `rollout` until no step remains.
pub fn simulate(mut rollout: SliceRollout) -> Vec<SliceStep> {
    let mut steps = Vec::new();
    if decide(&rollout) == Ok(RolloutDecision::Blocked) {
        mark_all_ready(&mut rollout);
    }
    for _ in 0..max_steps(&rollout) {
        let Ok(RolloutDecision::Step(step)) = decide(&rollout) else {
            break;
        };
        apply(&mut rollout, &step);
        steps.push(slice_step(&rollout));
        mark_all_ready(&mut rollout);
    }
    steps
}

/// Returns an upper bound for the number of steps, which the planner's property tests check.
fn max_steps(rollout: &SliceRollout) -> u64 {
    let old = rollout.old.iter().flatten().map(|old| old.baseline());
    let new = rollout.roles.iter().map(|role| role.desired);
    old.chain(new).sum::<u64>() + STEP_MARGIN
}

/// Returns the serving groups of each role, over all revisions. A revision serves while each role
/// that it requires has a committed group.
fn serving(rollout: &SliceRollout) -> Vec<u64> {
    let mut total = vec![0; rollout.roles.len()];
    // Takes the full size and the committed groups of each role.
    let mut add = |revision: Vec<(u64, u64)>| {
        if revision
            .iter()
            .all(|(size, groups)| *size == 0 || *groups > 0)
        {
            for (total, (_, groups)) in zip(&mut total, revision) {
                *total += groups;
            }
        }
    };
    let target = rollout.roles.iter();
    add(target
        .map(|role| (role.desired, role.target.committed))
        .collect());
    for revision in &rollout.old {
        add(revision
            .iter()
            .map(|old| (old.baseline(), old.committed))
            .collect());
    }
    total
}

fn slice_step(rollout: &SliceRollout) -> SliceStep {
    SliceStep {
        old: rollout
            .old
            .iter()
            .map(|revision| revision.iter().map(|old| old.replicas).collect())
            .collect(),
        target: rollout
            .roles
            .iter()
            .map(|role| role.target.replicas)
            .collect(),
        serving: serving(rollout),
    }
}

/// Scales the revisions. New groups are not ready yet.
fn apply(rollout: &mut SliceRollout, step: &ReplicaStep) {
    let resize = |counts: &mut ReplicaCounts, replicas: u64| {
        counts.replicas = replicas;
        counts.ready = counts.ready.min(replicas);
        counts.committed = counts.committed.min(replicas);
    };
    if let Some(retiring) = step.retiring.and_then(|index| rollout.old.get_mut(index)) {
        for (counts, replicas) in zip(retiring, &step.old) {
            resize(counts, *replicas);
        }
    }
    for (role, replicas) in zip(&mut rollout.roles, &step.target) {
        resize(&mut role.target, *replicas);
    }
}

fn mark_all_ready(rollout: &mut SliceRollout) {
    let old = rollout.old.iter_mut().flatten();
    let new = rollout.roles.iter_mut().map(|role| &mut role.target);
    for counts in old.chain(new) {
        *counts = ReplicaCounts {
            initial: counts.initial,
            ..ReplicaCounts::all_ready(counts.replicas)
        };
    }
}
