//! Simulates the rollout of one DisaggregatedSet slice with the controller's planner.
//!
//! Assumes that the spec does not change and that every new group is ready before the next step.

use std::iter::zip;

use crate::controllers::disaggregatedset::planner::{
    Outage, ReplicaCounts, ReplicaStep, RolloutDecision, SliceRollout, StepKind, decide,
};

/// The steps that a simulation may take beyond one for each old and each new group.
const STEP_MARGIN: u64 = 10;

/// The predicted steps, availability and capacity of a rollout.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SliceSimulation {
    /// The steps, in order.
    pub steps: Vec<SliceStep>,
    /// The minimum number of serving groups per role, including the initial state.
    pub min_serving: Vec<u64>,
    /// When the limits let the slice stop serving.
    pub outage: Outage,
    /// Indexes of the roles whose last old group then goes before the target serves.
    pub outage_roles: Vec<usize>,
    /// Groups that the rollout needs at its peak beyond the slice's size and `maxSurge`.
    pub extra_groups: u64,
}

/// The state of a slice after one step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SliceStep {
    /// The limit that the step exceeds, if any.
    pub kind: StepKind,
    /// Replicas per role of each old revision, newest first.
    pub old: Vec<Vec<u64>>,
    /// Replicas per role of the target revision.
    pub target: Vec<u64>,
    /// Serving groups per role before the new ones are ready. A revision that lacks a required role
    /// does not serve.
    pub serving: Vec<u64>,
}

/// Simulates `rollout` until no step remains.
pub fn simulate(mut rollout: SliceRollout) -> SliceSimulation {
    let mut simulation = SliceSimulation {
        steps: Vec::new(),
        min_serving: serving(&rollout),
        outage: Outage::of_slice(&rollout),
        outage_roles: outage_roles(&rollout),
        extra_groups: 0,
    };
    if simulation.outage == Outage::AtOnce && !simulation.outage_roles.is_empty() {
        // Whether the slice stops serving can depend on which new group becomes ready first, so
        // assume that it does.
        simulation.min_serving.fill(0);
    }
    let capacity = expected_capacity(&rollout);
    if decide(&rollout) == Ok(RolloutDecision::Blocked) {
        mark_all_ready(&mut rollout);
    }
    for _ in 0..max_steps(&rollout) {
        let Ok(RolloutDecision::Step(step)) = decide(&rollout) else {
            break;
        };
        apply(&mut rollout, &step);
        let extra_groups = total_replicas(&rollout).saturating_sub(capacity);
        simulation.extra_groups = simulation.extra_groups.max(extra_groups);
        let state = slice_step(&rollout, step.kind);
        for (min_serving, serving) in zip(&mut simulation.min_serving, &state.serving) {
            *min_serving = (*min_serving).min(*serving);
        }
        simulation.steps.push(state);
        mark_all_ready(&mut rollout);
    }
    simulation
}

/// Returns the groups that a user expects the cluster to fit: those that exist, or the old or new
/// size of the slice plus `maxSurge`.
fn expected_capacity(rollout: &SliceRollout) -> u64 {
    let desired: u64 = rollout.roles.iter().map(|role| role.desired).sum();
    let surge: u64 = rollout.roles.iter().map(|role| role.max_surge).sum();
    let old_size = rollout
        .old
        .iter()
        .map(|revision| revision.iter().map(|old| old.baseline()).sum())
        .max()
        .unwrap_or_default();
    total_replicas(rollout).max(desired.max(old_size) + surge)
}

/// Returns an upper bound for the number of steps, which the planner's property tests check.
fn max_steps(rollout: &SliceRollout) -> u64 {
    let old = rollout.old.iter().flatten().map(|old| old.baseline());
    let new = rollout.roles.iter().map(|role| role.desired);
    old.chain(new).sum::<u64>() + STEP_MARGIN
}

/// Returns the roles that may lose their last old group before the target serves.
fn outage_roles(rollout: &SliceRollout) -> Vec<usize> {
    if rollout.target_serves() {
        return Vec::new();
    }
    let old_size = |index: usize| {
        let counts = rollout.old.iter().filter_map(|old| old.get(index));
        counts
            .filter(|old| old.replicas > 0)
            .map(|old| old.baseline())
            .max()
    };
    zip(0.., &rollout.roles)
        .filter(|(index, role)| old_size(*index).is_some_and(|size| role.may_stop(size)))
        .map(|(index, _)| index)
        .collect()
}

/// Returns the serving groups of each role, over all revisions.
fn serving(rollout: &SliceRollout) -> Vec<u64> {
    let mut total = rollout.target_serving();
    for revision in &rollout.old {
        let serving = ReplicaCounts::serving(revision, |counts| counts.committed);
        for (total, groups) in zip(&mut total, serving) {
            *total += groups;
        }
    }
    total
}

fn total_replicas(rollout: &SliceRollout) -> u64 {
    let old = rollout.old.iter().flatten().map(|old| old.replicas);
    let new = rollout.roles.iter().map(|role| role.target.replicas);
    old.chain(new).sum()
}

fn slice_step(rollout: &SliceRollout, kind: StepKind) -> SliceStep {
    SliceStep {
        kind,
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
    if let Some(active) = step.active.and_then(|index| rollout.old.get_mut(index)) {
        for (counts, replicas) in zip(active, &step.old) {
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::slice::SliceModel;

    #[test]
    fn surge_keeps_single_groups_serving() {
        let simulation = simulate(SliceModel::template_change([1, 1]).surge_only(1).rollout());
        let state = |old: [u64; 2], target: [u64; 2]| SliceStep {
            kind: StepKind::Ordinary,
            old: vec![old.to_vec()],
            target: target.to_vec(),
            serving: vec![1, 1],
        };
        assert_eq!(
            simulation.steps,
            [state([1, 1], [1, 1]), state([0, 0], [1, 1])]
        );
        assert_eq!(simulation.min_serving, [1, 1]);
    }

    #[test]
    fn predicts_step_count_and_minimum_availability() {
        let change = SliceModel::template_change;
        for (slice, steps, min_serving) in [
            (change([1, 1]), 2, [0, 0]),
            (change([1, 2]), 5, [1, 1]),
            (change([1, 2]).surge_only(1), 4, [1, 2]),
            (change([3, 7]), 14, [2, 6]),
            (change([3, 7]).surge_only(1), 14, [3, 7]),
            (change([8, 4]).max_surge(2).max_unavailable(2), 4, [6, 2]),
            (change([2, 4]).scaled_to([0, 0]).surge_only(1), 1, [0, 0]),
            (change([6, 14]), 28, [5, 13]),
        ] {
            let simulation = simulate(slice.rollout());
            assert_eq!(simulation.steps.len(), steps, "{slice:?}");
            assert_eq!(simulation.min_serving, min_serving, "{slice:?}");
            let desired = Vec::from_iter(slice.roles.iter().map(|role| role.desired));
            assert_eq!(simulation.steps.last().unwrap().target, desired);
        }
    }
}
