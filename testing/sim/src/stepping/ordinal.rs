//! Simulates the rollout of a LeaderWorkerSet (LWS) with `groupIdentity: Ordinal`, using
//! [`rollout`].
//!
//! The simulation assumes that the spec does not change again, and that groups become ready one at
//! a time, highest index first, with all controllers converging in between. In a cluster several
//! groups can become ready together. That skips steps but does not lower availability.

use lws_leaderworkerset::limits::RolloutLimits;
use lws_leaderworkerset::ordinal::rollout::{self, GroupState, GroupStates, RolloutStep, StsState};
use serde_json::json;

/// Returns the limits of an LWS with these values in its spec.
pub fn limits(replicas: u32, max_surge: u32, max_unavailable: u32) -> RolloutLimits {
    let limits = json!({"maxSurge": max_surge, "maxUnavailable": max_unavailable});
    let spec =
        json!({"replicas": replicas, "rolloutStrategy": {"rollingUpdateConfiguration": limits}});
    let spec = serde_json::from_value(spec).expect("a spec");
    RolloutLimits::from_spec(&spec).expect("valid limits")
}

/// The state of an LWS whose template has just changed.
#[derive(Clone, Debug)]
pub struct InitialState {
    /// The state of the leader StatefulSet.
    pub current: StsState,
    /// The state of each existing group, by index.
    pub groups: GroupStates,
}

impl InitialState {
    /// Returns the state of `replicas` ready groups with the old template.
    pub fn outdated(replicas: u32) -> Self {
        let group = GroupState {
            is_ready: true,
            ..GroupState::default()
        };
        Self {
            current: StsState {
                replicas,
                desired_replicas: replicas,
                ..StsState::default()
            },
            groups: (0..replicas).map(|index| (index, group)).collect(),
        }
    }
}

/// One write to the leader StatefulSet and its effects until the next write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// The settings that are written.
    pub parameters: RolloutStep,
    /// The indexes of the groups that are added or were missing.
    pub created: Vec<u32>,
    /// Groups that are replaced by one of the new revision.
    pub replaced: Vec<u32>,
    /// Groups that are not ready right after the write.
    pub waiting: Vec<u32>,
    /// Minimum number of ready groups during the step.
    pub ready: u32,
}

/// Simulates a rollout until it completes or can make no more progress.
pub fn simulate(limits: RolloutLimits, start: InitialState) -> Vec<Step> {
    let mut simulation = Simulation {
        limits,
        current: Some(start.current),
        template_changed: true,
        groups: start.groups,
        steps: Vec::new(),
    };
    while simulation.advance() {}
    simulation.steps
}

struct Simulation {
    limits: RolloutLimits,
    current: Option<StsState>,
    template_changed: bool,
    groups: GroupStates,
    steps: Vec<Step>,
}

impl Simulation {
    /// Runs one reconcile or, if that changes nothing, marks one group ready. Returns `false` when
    /// done, which must happen because each group is replaced at most once.
    fn advance(&mut self) -> bool {
        let next = rollout::next_step(
            self.limits,
            self.current,
            self.template_changed,
            &self.groups,
        );
        let desired = StsState {
            replicas: next.replicas,
            partition: next.partition,
            desired_replicas: self.limits.desired_replicas,
            baseline: next.baseline,
            is_rollback: self.current.is_some_and(|current| current.is_rollback),
            ..StsState::default()
        };
        let steps = self.steps.len();
        if self.current != Some(desired) || self.template_changed {
            self.write(next, desired);
        } else if self.is_converged(next) {
            return self.mark_one_ready();
        }
        self.converge(next);
        if let Some(new_step) = self.steps.get_mut(steps) {
            let waiting = self.groups.iter().filter(|(_, group)| !group.is_ready);
            new_step.waiting = waiting.map(|(index, _)| *index).collect();
        }
        true
    }

    fn write(&mut self, next: RolloutStep, desired: StsState) {
        let previous = self.current.replace(desired);
        self.template_changed = false;
        let is_same = previous.is_some_and(|previous| {
            (previous.replicas, previous.partition) == (desired.replicas, desired.partition)
        });
        if !is_same {
            self.begin_step(next);
        }
    }

    fn begin_step(&mut self, parameters: RolloutStep) {
        self.steps.push(Step {
            parameters,
            created: Vec::new(),
            replaced: Vec::new(),
            waiting: Vec::new(),
            ready: u32::MAX,
        });
    }

    /// Returns whether no group is left to create or replace.
    fn is_converged(&self, applied: RolloutStep) -> bool {
        u32::try_from(self.groups.len()) == Ok(applied.replicas)
            && rollout::replaceable(self.limits, applied, &self.groups).is_empty()
    }

    /// Marks the unready group with the highest index ready. Returns `false` if there is none.
    fn mark_one_ready(&mut self) -> bool {
        let Some(group) = self.groups.values_mut().rev().find(|group| !group.is_ready) else {
            return false;
        };
        group.is_ready = true;
        true
    }

    /// Removes, creates and replaces groups as the controllers would after the step `current`.
    fn converge(&mut self, current: RolloutStep) {
        self.groups.retain(|index, _| *index < current.replicas);
        let missing = (0..current.replicas).filter(|index| !self.groups.contains_key(index));
        let created: Vec<u32> = missing.collect();
        for index in &created {
            let added = GroupState {
                is_ready: false,
                is_updated: current.on_delete
                    || *index >= current.partition
                    || current.baseline.is_none(),
                ..GroupState::default()
            };
            self.groups.insert(*index, added);
        }
        let replaced = rollout::replaceable(self.limits, current, &self.groups);
        let starting = GroupState {
            is_ready: false,
            is_updated: true,
            ..GroupState::default()
        };
        self.groups
            .extend(replaced.iter().map(|index| (*index, starting)));
        if self.steps.is_empty() && !replaced.is_empty() {
            self.begin_step(current);
        }
        let ready = self.groups.values().filter(|group| group.is_ready).count() as u32;
        if let Some(step) = self.steps.last_mut() {
            step.created.extend(created);
            step.replaced.extend(replaced);
            step.ready = step.ready.min(ready);
        }
    }
}
