//! Simulates the rollout of one DisaggregatedSet slice with the controller's planner.
//!
//! Assumes that the spec does not change and that every new group is ready before the next step.

use crate::controllers::disaggregatedset::planner::bounds::{Row, View};
use crate::controllers::disaggregatedset::planner::{
    Decision, Groups, Kind, Role, Rollout, Share, Step, decide,
};

/// The predicted steps, availability and capacity of a rollout.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rehearsal {
    /// The steps, in order.
    pub scenes: Vec<Scene>,
    /// The minimum number of serving groups per role, including the initial state.
    pub lowest: Vec<u64>,
    /// Indexes of the roles whose `maxUnavailable` lets the whole slice stop serving.
    pub outage_roles: Vec<usize>,
    /// Groups that the rollout needs at its peak beyond the slice's size and `maxSurge`.
    pub extra_groups: u64,
}

/// The state of a slice after one step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scene {
    /// The kind of step.
    pub kind: Kind,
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
    pub fn from_rest(before: &[u64], roles: Vec<Role>) -> Self {
        let ready = |initial: &u64| Share {
            initial: *initial,
            groups: Groups::all_ready(*initial),
        };
        Self {
            policy: Default::default(),
            old: vec![before.iter().map(ready).collect()],
            roles,
        }
    }

    /// Returns an upper bound for the number of steps, which the planner's property tests check.
    fn longest(&self) -> u64 {
        let old = self.old.iter().flatten().map(|share| share.baseline());
        let new = self.roles.iter().map(|role| role.desired);
        old.chain(new).sum::<u64>() + 10
    }

    fn take(&mut self, step: &Step) {
        let active = step.active.and_then(|index| self.old.get_mut(index));
        for (share, count) in active.into_iter().flatten().zip(&step.old) {
            share.groups.resize(*count);
        }
        for (role, count) in self.roles.iter_mut().zip(&step.target) {
            role.target.resize(*count);
        }
    }

    fn settle(&mut self) {
        let old = self.old.iter_mut().flatten().map(|share| &mut share.groups);
        let new = self.roles.iter_mut().map(|role| &mut role.target);
        for groups in old.chain(new) {
            *groups = Groups::all_ready(groups.spec);
        }
    }

    fn serving(&self) -> Vec<u64> {
        let mut serving = vec![0; self.roles.len()];
        for revision in self.old_revisions().iter().chain([&self.target_revision()]) {
            for (sum, groups) in serving
                .iter_mut()
                .zip(revision.usable(|groups| groups.committed))
            {
                *sum += groups;
            }
        }
        serving
    }

    fn old_size(&self) -> u64 {
        let size = |shares: &Vec<Share>| shares.iter().map(|share| share.baseline()).sum();
        self.old.iter().map(size).max().unwrap_or_default()
    }

    fn replicas(&self) -> u64 {
        View::of(self, None).rows.iter().map(Row::all_spec).sum()
    }

    fn outage_roles(&self) -> Vec<usize> {
        if self
            .target_revision()
            .usable(|groups| groups.committed)
            .any(|groups| groups > 0)
        {
            return Vec::new();
        }
        let rows = View::of(self, None).rows.into_iter().enumerate();
        let rows = rows.filter(|(_, row)| row.old_spec > 0 && row.role.allows_outage());
        rows.map(|(index, _)| index).collect()
    }

    fn scene(&self, kind: Kind) -> Scene {
        let specs = |shares: &Vec<Share>| shares.iter().map(|share| share.groups.spec).collect();
        Scene {
            kind,
            old: self.old.iter().map(specs).collect(),
            target: self.roles.iter().map(|role| role.target.spec).collect(),
            serving: self.serving(),
        }
    }
}

impl Groups {
    pub(crate) fn all_ready(spec: u64) -> Self {
        Self {
            spec,
            raw: spec,
            committed: spec,
            ..Self::default()
        }
    }

    fn resize(&mut self, spec: u64) {
        *self = Self {
            spec,
            raw: self.raw.min(spec),
            committed: self.committed.min(spec),
            ..*self
        };
    }
}

/// Simulates `rollout` until no step remains.
pub fn rehearse(mut rollout: Rollout) -> Rehearsal {
    let mut rehearsal = Rehearsal {
        scenes: Vec::new(),
        lowest: rollout.serving(),
        outage_roles: rollout.outage_roles(),
        extra_groups: 0,
    };
    if !rehearsal.outage_roles.is_empty() {
        // Whether the gap occurs can depend on which new group becomes ready first.
        rehearsal.lowest.fill(0);
    }
    let desired: u64 = rollout.roles.iter().map(|role| role.desired).sum();
    let surge: u64 = rollout.roles.iter().map(|role| role.surge).sum();
    let capacity = rollout
        .replicas()
        .max(desired + surge)
        .max(rollout.old_size() + surge);
    if decide(&rollout) == Decision::Blocked {
        rollout.settle();
    }
    for _ in 0..rollout.longest() {
        let Decision::Step(step) = decide(&rollout) else {
            break;
        };
        rollout.take(&step);
        rehearsal.extra_groups = rehearsal
            .extra_groups
            .max(rollout.replicas().saturating_sub(capacity));
        let scene = rollout.scene(step.kind);
        for (lowest, serving) in rehearsal.lowest.iter_mut().zip(&scene.serving) {
            *lowest = (*lowest).min(*serving);
        }
        rehearsal.scenes.push(scene);
        rollout.settle();
    }
    rehearsal
}

#[cfg(test)]
mod tests {
    use super::*;

    fn play(before: &[u64], after: &[u64], (surge, unavailable): (u64, u64)) -> Rehearsal {
        let role = |desired: &u64| Role {
            desired: *desired,
            surge,
            unavailable,
            ..Role::default()
        };
        let roles = after.iter().map(role).collect();
        rehearse(Rollout::from_rest(before, roles))
    }

    #[test]
    fn surge_keeps_single_groups_serving() {
        let Rehearsal { scenes, lowest, .. } = play(&[1, 1], &[1, 1], (1, 0));
        let scene = |old: [u64; 2], target: [u64; 2]| Scene {
            kind: Kind::Ordinary,
            old: vec![old.to_vec()],
            target: target.to_vec(),
            serving: vec![1, 1],
        };
        assert_eq!(scenes, [scene([1, 1], [1, 1]), scene([0, 0], [1, 1])]);
        assert_eq!(lowest, [1, 1]);
    }

    #[test]
    fn predicts_step_count_and_minimum_availability() {
        for (before, after, budget, steps, lowest) in [
            (vec![1, 1], vec![1, 1], (0, 1), 2, vec![0, 0]),
            (vec![1, 2], vec![1, 2], (0, 1), 4, vec![0, 0]),
            (vec![1, 2], vec![1, 2], (1, 0), 4, vec![1, 2]),
            (vec![3, 7], vec![3, 7], (0, 1), 14, vec![2, 6]),
            (vec![3, 7], vec![3, 7], (1, 0), 14, vec![3, 7]),
            (vec![8, 4], vec![8, 4], (2, 2), 4, vec![6, 2]),
            (vec![2, 4], vec![0, 0], (1, 0), 1, vec![0, 0]),
            (vec![6, 14], vec![6, 14], (0, 1), 28, vec![5, 13]),
        ] {
            let played = play(&before, &after, budget);
            assert_eq!(
                played.scenes.len(),
                steps,
                "{before:?} to {after:?}, {budget:?}"
            );
            assert_eq!(played.lowest, lowest, "{before:?} to {after:?}, {budget:?}");
            assert_eq!(played.scenes.last().unwrap().target, after);
        }
    }
}
