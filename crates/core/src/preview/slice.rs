//! Simulates the rollout of one DisaggregatedSet slice with the controller's planner.
//!
//! Assumes that the spec does not change and that every new group is ready before the next step. A
//! *slice* is one copy of all roles, and a *baseline* is a number of groups before the rollout.
//! `docs/design/disaggregatedset.md` defines *target*, *active*, *committed* and the step kinds.

use crate::controllers::disaggregatedset::planner::bounds::{Bounds, RoleBounds};
use crate::controllers::disaggregatedset::planner::{
    Decision, Groups, OldRole, Role, Rollout, Step, StepKind, decide,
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
    /// Indexes of the roles whose `maxUnavailable` lets the whole slice stop serving.
    pub outage_roles: Vec<usize>,
    /// Groups that the rollout needs at its peak beyond the slice's size and `maxSurge`.
    pub extra_groups: u64,
}

/// The state of a slice after one step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SliceStep {
    /// The kind of step.
    pub kind: StepKind,
    /// Replicas per role of each old revision, newest first.
    pub old: Vec<Vec<u64>>,
    /// Replicas per role of the target revision.
    pub target: Vec<u64>,
    /// Serving groups per role before the new ones are ready. A revision that lacks a required role
    /// does not serve.
    pub serving: Vec<u64>,
}

impl Rollout {
    /// Builds the start of a rollout from one revision with `before` ready groups per role.
    pub fn from_steady_state(before: &[u64], roles: Vec<Role>) -> Self {
        let ready = |initial: &u64| OldRole {
            initial: *initial,
            groups: Groups::all_ready(*initial),
        };
        Self {
            policy: Default::default(),
            old: vec![before.iter().map(ready).collect()],
            roles,
            is_rollback: false,
        }
    }

    /// Returns an upper bound for the number of steps, which the planner's property tests check.
    fn max_steps(&self) -> u64 {
        let old = self.old.iter().flatten().map(|role| role.baseline());
        let new = self.roles.iter().map(|role| role.desired);
        old.chain(new).sum::<u64>() + STEP_MARGIN
    }

    fn apply(&mut self, step: &Step) {
        let active = step.active.and_then(|index| self.old.get_mut(index));
        for (role, count) in active.into_iter().flatten().zip(&step.old) {
            role.groups.resize(*count);
        }
        for (role, count) in self.roles.iter_mut().zip(&step.target) {
            role.target.resize(*count);
        }
    }

    fn mark_all_ready(&mut self) {
        let old = self.old.iter_mut().flatten().map(|role| &mut role.groups);
        let new = self.roles.iter_mut().map(|role| &mut role.target);
        for groups in old.chain(new) {
            *groups = Groups::all_ready(groups.replicas);
        }
    }

    fn serving(&self) -> Vec<u64> {
        let mut serving = vec![0; self.roles.len()];
        for revision in self.old_revisions().iter().chain([&self.target_revision()]) {
            for (sum, groups) in serving
                .iter_mut()
                .zip(revision.serving(|groups| groups.committed))
            {
                *sum += groups;
            }
        }
        serving
    }

    /// Returns the full size of the largest old revision, summed over its roles.
    fn old_size(&self) -> u64 {
        let size = |old_roles: &Vec<OldRole>| old_roles.iter().map(|role| role.baseline()).sum();
        self.old.iter().map(size).max().unwrap_or_default()
    }

    fn replicas(&self) -> u64 {
        Bounds::new(self, None)
            .rows
            .iter()
            .map(RoleBounds::total_replicas)
            .sum()
    }

    fn outage_roles(&self) -> Vec<usize> {
        if self
            .target_revision()
            .serving(|groups| groups.committed)
            .any(|groups| groups > 0)
        {
            return Vec::new();
        }
        let rows = Bounds::new(self, None).rows.into_iter().enumerate();
        let rows = rows.filter(|(_, row)| row.old_replicas > 0 && row.role.allows_outage());
        rows.map(|(index, _)| index).collect()
    }

    fn slice_step(&self, kind: StepKind) -> SliceStep {
        let replicas =
            |old_roles: &Vec<OldRole>| old_roles.iter().map(|role| role.groups.replicas).collect();
        SliceStep {
            kind,
            old: self.old.iter().map(replicas).collect(),
            target: self.roles.iter().map(|role| role.target.replicas).collect(),
            serving: self.serving(),
        }
    }
}

impl Groups {
    pub(crate) fn all_ready(replicas: u64) -> Self {
        Self {
            replicas,
            ready: replicas,
            committed: replicas,
            ..Self::default()
        }
    }

    fn resize(&mut self, replicas: u64) {
        *self = Self {
            replicas,
            ready: self.ready.min(replicas),
            committed: self.committed.min(replicas),
            ..*self
        };
    }
}

/// Simulates `rollout` until no step remains.
pub fn simulate(mut rollout: Rollout) -> SliceSimulation {
    let mut simulation = SliceSimulation {
        steps: Vec::new(),
        min_serving: rollout.serving(),
        outage_roles: rollout.outage_roles(),
        extra_groups: 0,
    };
    if !simulation.outage_roles.is_empty() {
        // Whether the slice stops serving can depend on which new group becomes ready first, so
        // assume that it does.
        simulation.min_serving.fill(0);
    }
    let desired: u64 = rollout.roles.iter().map(|role| role.desired).sum();
    let surge: u64 = rollout.roles.iter().map(|role| role.max_surge).sum();
    let capacity = rollout
        .replicas()
        .max(desired + surge)
        .max(rollout.old_size() + surge);
    if decide(&rollout) == Decision::Blocked {
        rollout.mark_all_ready();
    }
    for _ in 0..rollout.max_steps() {
        let Decision::Step(step) = decide(&rollout) else {
            break;
        };
        rollout.apply(&step);
        simulation.extra_groups = simulation
            .extra_groups
            .max(rollout.replicas().saturating_sub(capacity));
        let state = rollout.slice_step(step.kind);
        for (min_serving, serving) in simulation.min_serving.iter_mut().zip(&state.serving) {
            *min_serving = (*min_serving).min(*serving);
        }
        simulation.steps.push(state);
        rollout.mark_all_ready();
    }
    simulation
}

#[cfg(test)]
mod tests {
    use super::*;

    fn simulate_change(
        before: &[u64],
        after: &[u64],
        (surge, unavailable): (u64, u64),
    ) -> SliceSimulation {
        let role = |desired: &u64| Role {
            desired: *desired,
            max_surge: surge,
            max_unavailable: unavailable,
            ..Role::default()
        };
        let roles = after.iter().map(role).collect();
        simulate(Rollout::from_steady_state(before, roles))
    }

    #[test]
    fn surge_keeps_single_groups_serving() {
        let SliceSimulation {
            steps, min_serving, ..
        } = simulate_change(&[1, 1], &[1, 1], (1, 0));
        let state = |old: [u64; 2], target: [u64; 2]| SliceStep {
            kind: StepKind::Ordinary,
            old: vec![old.to_vec()],
            target: target.to_vec(),
            serving: vec![1, 1],
        };
        assert_eq!(steps, [state([1, 1], [1, 1]), state([0, 0], [1, 1])]);
        assert_eq!(min_serving, [1, 1]);
    }

    #[test]
    fn predicts_step_count_and_minimum_availability() {
        // Each list has one count per role. `limits` is `(maxSurge, maxUnavailable)`.
        for (before, after, limits, steps, min_serving) in [
            (vec![1, 1], vec![1, 1], (0, 1), 2, vec![0, 0]),
            (vec![1, 2], vec![1, 2], (0, 1), 4, vec![0, 0]),
            (vec![1, 2], vec![1, 2], (1, 0), 4, vec![1, 2]),
            (vec![3, 7], vec![3, 7], (0, 1), 14, vec![2, 6]),
            (vec![3, 7], vec![3, 7], (1, 0), 14, vec![3, 7]),
            (vec![8, 4], vec![8, 4], (2, 2), 4, vec![6, 2]),
            (vec![2, 4], vec![0, 0], (1, 0), 1, vec![0, 0]),
            (vec![6, 14], vec![6, 14], (0, 1), 28, vec![5, 13]),
        ] {
            let simulation = simulate_change(&before, &after, limits);
            let case = format!("{before:?} to {after:?}, {limits:?}");
            assert_eq!(simulation.steps.len(), steps, "{case}");
            assert_eq!(simulation.min_serving, min_serving, "{case}");
            assert_eq!(simulation.steps.last().unwrap().target, after);
        }
    }
}
