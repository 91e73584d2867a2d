//! Simulates the rollout of a LeaderWorkerSet with Ordinal identity, using [`rollout`].
//!
//! The simulation assumes that the spec does not change again, and that groups become ready one at
//! a time, highest index first, with all controllers converging in between. In a cluster several
//! groups can become ready together. That skips steps but does not lower availability.

use std::collections::BTreeSet;

use lws_api::leaderworkerset::LeaderWorkerSetSpec;

use crate::controllers::leaderworkerset::leader_workload::{Found, Workload};
use crate::controllers::leaderworkerset::ordinal::have;
use crate::controllers::leaderworkerset::plan_builder::current_revision;
use crate::controllers::leaderworkerset::rollout::{
    Budget, BudgetError, Current, GroupState, GroupStates, Parameters,
};
use crate::controllers::leaderworkerset::{Snapshot, groups, rollout};
use crate::model::{Kind, Lws};
use crate::resources::revision::revision_data;
use crate::revision::normalize;

/// The largest number of replicas whose rollout is simulated. The time is quadratic in it.
const MAX_GROUPS: u32 = 1000;

/// The initial state of a simulation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Start {
    /// The state of the leader StatefulSet, if it exists.
    pub current: Option<Current>,
    /// The template differs from the leader StatefulSet's.
    pub template_changed: bool,
    /// The groups that exist.
    pub groups: GroupStates,
}

/// A reason why a change cannot be previewed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unclear {
    /// `maxUnavailable` or `maxSurge` is invalid.
    #[error(transparent)]
    Budget(#[from] BudgetError),
    /// The LWS does not control the StatefulSet or Deployment with its name.
    #[error("a workload with the same name is not controlled by the LeaderWorkerSet")]
    Foreign,
    /// The leader workload is terminating or awaits garbage collection.
    #[error("the leader StatefulSet or Deployment is being deleted")]
    Leftover,
    /// The simulation takes time and memory for each requested group.
    #[error("changes are previewed only for sets of up to {MAX_GROUPS} groups")]
    TooLarge,
}

impl Start {
    /// Returns the state before an LWS is created.
    pub fn nothing() -> Self {
        Self::default()
    }

    /// Returns the state for a change from `old` to `new` while all groups are ready.
    ///
    /// # Errors
    /// Fails if the LWS is too large to simulate.
    pub fn at_rest(old: &LeaderWorkerSetSpec, new: &LeaderWorkerSetSpec) -> Result<Self, Unclear> {
        Self::healthy(old, is_new_template(old, new))
    }

    /// Returns the state for a template change to `spec` while all groups are ready.
    ///
    /// # Errors
    /// Fails if the LWS is too large to simulate.
    pub fn new_template(spec: &LeaderWorkerSetSpec) -> Result<Self, Unclear> {
        Self::healthy(spec, true)
    }

    fn healthy(spec: &LeaderWorkerSetSpec, template_changed: bool) -> Result<Self, Unclear> {
        let number = |number: i32| u32::try_from(number).unwrap_or_default();
        let replicas = number(spec.replicas());
        check_size(replicas)?;
        let group = GroupState {
            is_ready: true,
            is_updated: !template_changed,
        };
        Ok(Self {
            current: Some(Current {
                replicas,
                partition: number(spec.partition()),
                desired_replicas: replicas,
                ..Current::default()
            }),
            template_changed,
            groups: (0..replicas).map(|index| (index, group)).collect(),
        })
    }

    /// Returns the state of a running LWS. `snapshot.lws` holds the proposed spec.
    ///
    /// # Errors
    /// Fails if the StatefulSet is foreign or being deleted, or if the rollout limits are invalid.
    pub fn of(snapshot: &Snapshot) -> Result<Self, Unclear> {
        let lws = &*snapshot.lws;
        let set = snapshot.leader_set.as_deref();
        let (budget, workload) = running(lws, set.map(Workload::from))?;
        let Some(workload) = workload else {
            return Ok(Self::nothing());
        };
        let revision = current_revision(snapshot, Kind::StatefulSet, Some(workload));
        let current = set.map(|set| have(snapshot, set, budget, &revision.key));
        let groups = groups::groups(snapshot, &revision.key);
        Ok(Self {
            current,
            template_changed: revision.template_changed,
            groups: groups::states(&groups, current.map_or(0, |current| current.replicas)),
        })
    }
}

/// Returns whether changing `old` to `new` starts a rollout.
pub(super) fn is_new_template(old: &LeaderWorkerSetSpec, new: &LeaderWorkerSetSpec) -> bool {
    normalize(&revision_data(old)) != normalize(&revision_data(new))
}

/// Returns the rollout limits, and the leader workload if it exists.
pub(super) fn running<'a>(
    lws: &Lws,
    workload: Option<Workload<'a>>,
) -> Result<(Budget, Option<Workload<'a>>), Unclear> {
    let found = Found::judge(lws, workload).ok_or(Unclear::Leftover)?;
    let budget = Budget::of(&lws.spec)?;
    match found {
        Found::Nothing => Ok((budget, None)),
        Found::Foreign => Err(Unclear::Foreign),
        Found::Ours(workload) => Ok((budget, Some(workload))),
    }
}

/// All steps of a rollout.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rehearsal {
    /// The steps, in order.
    pub scenes: Vec<Scene>,
    /// Groups that are ready at the start.
    pub ready: u32,
    /// Minimum number of ready groups, including at the start.
    pub lowest: u32,
}

impl Rehearsal {
    /// Returns the indexes of the groups that are recreated.
    pub fn rolled(&self) -> BTreeSet<u32> {
        let scenes = self.scenes.iter();
        scenes.flat_map(|scene| scene.replaced.clone()).collect()
    }
}

/// One write to the leader StatefulSet and its effects until the next write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scene {
    /// The settings that are written.
    pub parameters: Parameters,
    /// Groups that are created.
    pub created: Vec<u32>,
    /// Groups that are removed.
    pub removed: Vec<u32>,
    /// Groups that are replaced by one of the new revision.
    pub replaced: Vec<u32>,
    /// Groups that are not ready right after the write.
    pub waiting: Vec<u32>,
    /// Minimum number of ready groups during the step.
    pub ready: u32,
}

/// Simulates a rollout until it completes or can make no more progress.
///
/// # Errors
/// Fails if the LWS is too large to simulate.
pub fn rehearse(budget: Budget, start: Start) -> Result<Rehearsal, Unclear> {
    check_size(budget.desired_replicas)?;
    let ready = ready(&start.groups);
    let mut play = Play {
        budget,
        current: start.current,
        template_changed: start.template_changed,
        groups: start.groups,
        scenes: Vec::new(),
    };
    while play.advance() {}
    let lowest = play.scenes.iter().map(|scene| scene.ready);
    Ok(Rehearsal {
        ready,
        lowest: lowest.fold(ready, u32::min),
        scenes: play.scenes,
    })
}

fn check_size(groups: u32) -> Result<(), Unclear> {
    if groups > MAX_GROUPS {
        return Err(Unclear::TooLarge);
    }
    Ok(())
}

struct Play {
    budget: Budget,
    current: Option<Current>,
    template_changed: bool,
    groups: GroupStates,
    scenes: Vec<Scene>,
}

impl Play {
    /// Runs one reconcile or, if that changes nothing, marks one group ready. Returns `false` when
    /// done, which must happen because each group is replaced at most once.
    fn advance(&mut self) -> bool {
        let want = rollout::parameters(
            self.budget,
            self.current,
            self.template_changed,
            &self.groups,
        );
        let wanted = Current {
            replicas: want.replicas,
            partition: want.partition,
            desired_replicas: self.budget.desired_replicas,
            baseline: want.baseline,
            ..Current::default()
        };
        let scenes = self.scenes.len();
        if self.current != Some(wanted) || self.template_changed {
            self.write(want, wanted);
        } else if self.is_settled(want) {
            return self.make_ready();
        }
        self.settle(want);
        let is_new = self.scenes.len() > scenes;
        if is_new {
            self.note_waiting();
        }
        true
    }

    fn write(&mut self, want: Parameters, wanted: Current) {
        let had = self.current.replace(wanted);
        self.template_changed = false;
        let is_same = had.is_some_and(|had| {
            (had.replicas, had.partition) == (wanted.replicas, wanted.partition)
        });
        if !is_same {
            self.begin_scene(want);
        }
    }

    fn begin_scene(&mut self, parameters: Parameters) {
        self.scenes.push(Scene {
            parameters,
            created: Vec::new(),
            removed: Vec::new(),
            replaced: Vec::new(),
            waiting: Vec::new(),
            ready: u32::MAX,
        });
    }

    /// Returns whether no group is left to create or replace.
    fn is_settled(&self, applied: Parameters) -> bool {
        u32::try_from(self.groups.len()) == Ok(applied.replicas)
            && rollout::replaceable(self.budget, applied, &self.groups).is_empty()
    }

    fn note_waiting(&mut self) {
        let waiting = self.groups.iter().filter(|(_, group)| !group.is_ready);
        let waiting = waiting.map(|(index, _)| *index).collect();
        if let Some(scene) = self.scenes.last_mut() {
            scene.waiting = waiting;
        }
    }

    fn make_ready(&mut self) -> bool {
        let unready = self.groups.values_mut().rev().find(|group| !group.is_ready);
        let found = unready.map(|group| group.is_ready = true);
        found.is_some()
    }

    /// Removes, creates and replaces groups as the controllers would after the step `current`.
    fn settle(&mut self, current: Parameters) {
        let removed: Vec<u32> = self
            .groups
            .split_off(&current.replicas)
            .into_keys()
            .collect();
        let missing = (0..current.replicas).filter(|index| !self.groups.contains_key(index));
        let created: Vec<u32> = missing.collect();
        for index in &created {
            let born = GroupState {
                is_ready: false,
                is_updated: current.on_delete
                    || *index >= current.partition
                    || current.baseline.is_none(),
            };
            self.groups.insert(*index, born);
        }
        let replaced = rollout::replaceable(self.budget, current, &self.groups);
        let starting = GroupState {
            is_ready: false,
            is_updated: true,
        };
        self.groups
            .extend(replaced.iter().map(|index| (*index, starting)));
        if self.scenes.is_empty() && !replaced.is_empty() {
            self.begin_scene(current);
        }
        let ready = ready(&self.groups);
        if let Some(scene) = self.scenes.last_mut() {
            scene.removed.extend(removed);
            scene.created.extend(created);
            scene.replaced.extend(replaced);
            scene.ready = scene.ready.min(ready);
        }
    }
}

fn ready(groups: &GroupStates) -> u32 {
    let groups = groups.values().filter(|group| group.is_ready);
    u32::try_from(groups.count()).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
    use lws_api::leaderworkerset::{RollingUpdateConfiguration, RolloutStrategy};
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;
    use crate::controllers::leaderworkerset::tests::fixture::{bare, demo_with, running};

    fn spec(
        replicas: i32,
        (surge, unavailable): (i32, i32),
        partition: i32,
    ) -> LeaderWorkerSetSpec {
        LeaderWorkerSetSpec {
            replicas: Some(replicas),
            rollout_strategy: Some(RolloutStrategy {
                type_: None,
                rolling_update_configuration: Some(RollingUpdateConfiguration {
                    partition: Some(partition),
                    max_unavailable: Some(IntOrString::Int(unavailable)),
                    max_surge: Some(IntOrString::Int(surge)),
                }),
            }),
            ..LeaderWorkerSetSpec::default()
        }
    }

    fn pairs(rehearsal: &Rehearsal) -> Vec<(u32, u32)> {
        let scenes = rehearsal.scenes.iter();
        scenes
            .map(|scene| (scene.parameters.replicas, scene.parameters.partition))
            .collect()
    }

    fn update(spec: &LeaderWorkerSetSpec) -> Rehearsal {
        rehearse(
            Budget::of(spec).unwrap(),
            Start::new_template(spec).unwrap(),
        )
        .unwrap()
    }

    /// `e2e/tests/lws/rollout.rs` observes the same sequences on a real control plane.
    #[test]
    fn steps_match_a_real_control_plane() {
        for (replicas, surge, unavailable, sequence, lowest) in [
            (4, 2, 2, vec![(6, 4), (6, 2), (6, 1), (6, 0), (4, 0)], 2),
            (1, 1, 0, vec![(2, 1), (2, 0), (1, 0)], 1),
            (4, 0, 1, vec![(4, 4), (4, 3), (4, 2), (4, 1), (4, 0)], 3),
            (4, 0, 2, vec![(4, 4), (4, 2), (4, 1), (4, 0)], 2),
            (
                4,
                1,
                1,
                vec![(5, 4), (5, 3), (5, 2), (5, 1), (5, 0), (4, 0)],
                3,
            ),
            (2, 0, 1, vec![(2, 2), (2, 1), (2, 0)], 1),
        ] {
            let rehearsal = update(&spec(replicas, (surge, unavailable), 0));
            assert_eq!(
                pairs(&rehearsal),
                sequence,
                "{replicas} +{surge} -{unavailable}"
            );
            assert_eq!(
                rehearsal.lowest, lowest,
                "{replicas} +{surge} -{unavailable}"
            );
            assert_eq!(rehearsal.rolled(), (0..replicas.unsigned_abs()).collect());
        }
    }

    #[test]
    fn rollout_stops_at_the_user_partition() {
        let rehearsal = update(&spec(4, (0, 1), 2));
        assert_eq!(pairs(&rehearsal), [(4, 4), (4, 3), (4, 2)]);
        assert_eq!(rehearsal.rolled(), [2, 3].into());
    }

    #[test]
    fn unready_groups_do_not_block_the_rollout() {
        for (budget, sequence) in [
            ((1, 0), vec![(5, 4), (5, 3), (5, 2), (5, 1), (5, 0), (4, 0)]),
            ((0, 1), vec![(4, 4), (4, 3), (4, 2), (4, 1), (4, 0)]),
        ] {
            let spec = spec(4, budget, 0);
            let mut start = Start::new_template(&spec).unwrap();
            for group in start.groups.values_mut() {
                group.is_ready = false;
            }
            let rehearsal = rehearse(Budget::of(&spec).unwrap(), start).unwrap();
            assert_eq!(pairs(&rehearsal), sequence, "{budget:?}");
        }
    }

    #[test]
    fn previews_scaling_with_and_without_a_new_template() {
        let (two, three) = (spec(2, (1, 0), 0), spec(3, (1, 0), 0));
        let budget = Budget::of(&three).unwrap();
        let grown = rehearse(budget, Start::at_rest(&two, &three).unwrap()).unwrap();
        assert_eq!(pairs(&grown), [(3, 0)]);
        assert_eq!((grown.rolled().len(), grown.lowest), (0, 2));
        let both = rehearse(budget, Start::new_template(&two).unwrap()).unwrap();
        assert_eq!(pairs(&both), [(3, 2), (4, 2), (4, 1), (4, 0), (3, 0)]);
        assert_eq!(both.lowest, 2);
        let waiting: Vec<_> = both
            .scenes
            .iter()
            .map(|scene| scene.waiting.as_slice())
            .collect();
        assert_eq!(waiting, [&[2][..], &[2, 3], &[1, 2], &[0, 1], &[]]);
        let born = rehearse(budget, Start::nothing()).unwrap();
        assert_eq!(pairs(&born), [(3, 0)]);
        assert_eq!(born.scenes[0].created, [0, 1, 2]);
        let shrunk = rehearse(
            Budget::of(&two).unwrap(),
            Start::at_rest(&three, &two).unwrap(),
        )
        .unwrap();
        assert_eq!(shrunk.scenes[0].removed, [2]);
    }

    #[test]
    fn only_revisioned_fields_change_the_template() {
        let old = demo_with(json!({})).spec;
        assert!(!Start::at_rest(&old, &old).unwrap().template_changed);
        let size = demo_with(json!({"spec": {"leaderWorkerTemplate": {"size": 7}}})).spec;
        assert!(Start::at_rest(&old, &size).unwrap().template_changed);
        let budget = json!({"spec": {"leaderWorkerTemplate": {"maxGroupRestarts": 7}}});
        assert!(
            !Start::at_rest(&old, &demo_with(budget).spec)
                .unwrap()
                .template_changed
        );
    }

    #[test]
    fn initial_state_reflects_the_running_groups() {
        let set = demo_with(json!({"spec": {"replicas": 2}}));
        assert_eq!(Start::of(&bare(set.clone())), Ok(Start::nothing()));
        let mut snapshot = running(set, (2, 0), "Nn");
        let same = Start::of(&snapshot).unwrap();
        assert!(!same.template_changed && same.groups[&0].is_updated);
        assert!(same.groups[&0].is_ready && !same.groups[&1].is_ready);
        let other = json!({"spec": {"replicas": 2, "leaderWorkerTemplate": {"size": 9}}});
        snapshot.lws = Arc::new(demo_with(other));
        let changed = Start::of(&snapshot).unwrap();
        assert!(changed.template_changed && !changed.groups[&0].is_updated);
    }

    proptest! {
        #[test]
        fn rollouts_complete_within_their_limits(replicas in 0..12i32, surge in 0..5i32, unavailable in 0..5i32, before in 0..12i32) {
            let new = spec(replicas, (surge, unavailable), 0);
            let budget = Budget::of(&new).unwrap();
            let old = spec(before, (0, 1), 0);
            let rehearsal = rehearse(budget, Start::new_template(&old).unwrap()).unwrap();
            let floor = budget.desired_replicas.min(before.unsigned_abs()).saturating_sub(budget.max_unavailable);
            prop_assert!(rehearsal.lowest >= floor, "{rehearsal:?}");
            if replicas > 0 && before > 0 {
                let last = rehearsal.scenes.last().unwrap();
                prop_assert_eq!((last.parameters.replicas, last.parameters.partition), (budget.desired_replicas, 0));
            }
        }
    }
}
