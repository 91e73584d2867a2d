//! Simulates the rollout of a LeaderWorkerSet (LWS) with `groupIdentity: Ordinal`, using
//! [`rollout`].
//!
//! The simulation assumes that the spec does not change again, and that groups become ready one at
//! a time, highest index first, with all controllers converging in between. In a cluster several
//! groups can become ready together. That skips steps but does not lower availability.

use jiff::Timestamp;
use lws_api::leaderworkerset::LeaderWorkerSetSpec;

use crate::controllers::leaderworkerset::LwsSnapshot;
use crate::controllers::leaderworkerset::context::current_revision;
use crate::controllers::leaderworkerset::leader_workload::{LeaderWorkload, WorkloadOwnership};
use crate::controllers::leaderworkerset::limits::{InvalidLimit, RolloutLimits};
use crate::controllers::leaderworkerset::ordinal::groups::{self, sts_state};
use crate::controllers::leaderworkerset::ordinal::rollout::{
    self, GroupState, GroupStates, RolloutStep, StsState,
};
use crate::model::numbers::{count, unsigned};
use crate::model::state::compute_domain::is_per_group;
use crate::model::{Kind, Lws};
use crate::resources::revision::revision_data;
use crate::revision::normalize;

/// The largest number of replicas whose rollout is simulated. The time is quadratic in it.
const MAX_GROUPS: u32 = 1000;

/// The initial state of a simulation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InitialState {
    /// The state of the leader StatefulSet, if it exists.
    pub current: Option<StsState>,
    /// The template differs from the leader StatefulSet's.
    pub template_changed: bool,
    /// The state of each existing group, by index.
    pub groups: GroupStates,
}

/// A reason why a change cannot be previewed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LwsPreviewError {
    /// `maxUnavailable` or `maxSurge` is invalid.
    #[error(transparent)]
    InvalidLimit(#[from] InvalidLimit),
    /// The LWS does not control the StatefulSet or Deployment with its name.
    #[error("a workload with the same name is not controlled by the LeaderWorkerSet")]
    Foreign,
    /// The StatefulSet or Deployment with its name is terminating or awaits garbage collection.
    #[error("the leader StatefulSet or Deployment is being deleted")]
    Leftover,
    /// The simulation takes time and memory for each requested group.
    #[error("changes are previewed only for sets of up to {MAX_GROUPS} groups")]
    TooLarge,
}

impl InitialState {
    /// Returns the state before an LWS is created.
    pub fn for_new_lws() -> Self {
        Self::default()
    }

    /// Returns the state for a change from `old` to `new` while all groups are ready.
    ///
    /// # Errors
    /// Fails if the LWS is too large to simulate.
    pub fn from_steady_state(old: &Lws, new: &Lws) -> Result<Self, LwsPreviewError> {
        Self::healthy(&old.spec, is_new_template(old, new))
    }

    fn healthy(
        spec: &LeaderWorkerSetSpec,
        template_changed: bool,
    ) -> Result<Self, LwsPreviewError> {
        let replicas = unsigned(spec.replicas());
        check_size(replicas)?;
        let group = GroupState {
            is_ready: true,
            is_updated: !template_changed,
            ..GroupState::default()
        };
        Ok(Self {
            current: Some(StsState {
                replicas,
                partition: unsigned(spec.partition()),
                desired_replicas: replicas,
                ..StsState::default()
            }),
            template_changed,
            groups: (0..replicas).map(|index| (index, group)).collect(),
        })
    }

    /// Returns the state of a running LWS. `snapshot.lws` holds the proposed spec.
    ///
    /// # Errors
    /// Fails if the StatefulSet has another owner or is being deleted, or if the rollout limits are
    /// invalid.
    pub fn from_snapshot(snapshot: &LwsSnapshot) -> Result<Self, LwsPreviewError> {
        let lws = &*snapshot.lws;
        let object = snapshot.leader_sts.as_deref();
        let (limits, workload) = limits_and_workload(lws, object.map(LeaderWorkload::from))?;
        let Some(workload) = workload else {
            return Ok(Self::for_new_lws());
        };
        let revision = current_revision(snapshot, Kind::StatefulSet, Some(workload));
        // A preview shows the steps that follow any wait for a newly unready group.
        let current =
            object.map(|object| sts_state(snapshot, object, limits, &revision.key, Timestamp::MAX));
        // No group fails in a preview, so `minReadySeconds` only delays the steps.
        let groups = groups::groups(snapshot, &revision.key, |_| false, Timestamp::MAX);
        Ok(Self {
            current,
            template_changed: revision.template_changed,
            groups: groups::states(&groups, current.map_or(0, |current| current.replicas)),
        })
    }
}

/// Returns whether changing `old` to `new` starts a rollout.
pub(super) fn is_new_template(old: &Lws, new: &Lws) -> bool {
    normalize(&revision_data(&old.spec)) != normalize(&revision_data(&new.spec))
        || is_per_group(&old.meta) != is_per_group(&new.meta)
}

/// Returns the rollout limits, and the leader StatefulSet or Deployment if it exists.
pub(super) fn limits_and_workload<'a>(
    lws: &Lws,
    workload: Option<LeaderWorkload<'a>>,
) -> Result<(RolloutLimits, Option<LeaderWorkload<'a>>), LwsPreviewError> {
    let found = WorkloadOwnership::classify(lws, workload).ok_or(LwsPreviewError::Leftover)?;
    let limits = RolloutLimits::from_spec(&lws.spec)?;
    match found {
        WorkloadOwnership::Missing => Ok((limits, None)),
        WorkloadOwnership::Foreign => Err(LwsPreviewError::Foreign),
        WorkloadOwnership::Owned(workload) => Ok((limits, Some(workload))),
    }
}

/// All steps of a rollout.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OrdinalPreview {
    /// The steps, in order. Empty if the change affects no group.
    pub steps: Vec<PreviewStep>,
    /// Groups that are ready at the start.
    pub ready: u32,
    /// Minimum number of ready groups, including at the start.
    pub min_ready: u32,
}

/// One write to the leader StatefulSet and its effects until the next write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PreviewStep {
    /// The settings that are written.
    pub parameters: RolloutStep,
    /// The indexes of the groups that are added or were missing.
    pub created: Vec<u32>,
    /// The indexes of the groups that a lower replica count removes.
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
pub fn simulate(
    limits: RolloutLimits,
    start: InitialState,
) -> Result<OrdinalPreview, LwsPreviewError> {
    check_size(limits.desired_replicas)?;
    let ready = count(start.groups.values().filter(|group| group.is_ready));
    let mut simulation = Simulation {
        limits,
        current: start.current,
        template_changed: start.template_changed,
        groups: start.groups,
        steps: Vec::new(),
    };
    while simulation.advance() {}
    let min_ready = simulation.steps.iter().map(|step| step.ready);
    Ok(OrdinalPreview {
        ready,
        min_ready: min_ready.fold(ready, u32::min),
        steps: simulation.steps,
    })
}

fn check_size(groups: u32) -> Result<(), LwsPreviewError> {
    if groups > MAX_GROUPS {
        return Err(LwsPreviewError::TooLarge);
    }
    Ok(())
}

struct Simulation {
    limits: RolloutLimits,
    current: Option<StsState>,
    template_changed: bool,
    groups: GroupStates,
    steps: Vec<PreviewStep>,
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
        self.steps.push(PreviewStep {
            parameters,
            created: Vec::new(),
            removed: Vec::new(),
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
        let removed: Vec<u32> = self
            .groups
            .split_off(&current.replicas)
            .into_keys()
            .collect();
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
        let ready = count(self.groups.values().filter(|group| group.is_ready));
        if let Some(step) = self.steps.last_mut() {
            step.removed.extend(removed);
            step.created.extend(created);
            step.replaced.extend(replaced);
            step.ready = step.ready.min(ready);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::sync::Arc;

    use proptest::prelude::*;
    use serde_json::json;

    use super::*;
    use crate::controllers::leaderworkerset::tests::fixture::{
        Replicas, running, without_children,
    };
    use crate::model::Lws;
    use crate::testing::{Builder, demo_with, lws};

    fn spec(lws: Builder<Lws>) -> LeaderWorkerSetSpec {
        lws.build().spec
    }

    /// Returns the StatefulSet's `(replicas, partition)` at each step.
    fn writes(preview: &OrdinalPreview) -> Vec<(u32, u32)> {
        let steps = preview.steps.iter();
        steps
            .map(|step| (step.parameters.replicas, step.parameters.partition))
            .collect()
    }

    fn replaced_groups(preview: &OrdinalPreview) -> BTreeSet<u32> {
        let steps = preview.steps.iter();
        steps.flat_map(|step| step.replaced.clone()).collect()
    }

    fn change(old: &LeaderWorkerSetSpec, new: &LeaderWorkerSetSpec) -> OrdinalPreview {
        let lws = |spec: &LeaderWorkerSetSpec| Lws {
            spec: spec.clone(),
            ..demo_with(json!({}))
        };
        let start = InitialState::from_steady_state(&lws(old), &lws(new)).unwrap();
        simulate(RolloutLimits::from_spec(new).unwrap(), start).unwrap()
    }

    fn update(spec: &LeaderWorkerSetSpec) -> OrdinalPreview {
        simulate(
            RolloutLimits::from_spec(spec).unwrap(),
            InitialState::healthy(spec, true).unwrap(),
        )
        .unwrap()
    }

    /// `e2e/tests/**/rollout.rs` observes the first three sequences on a real control plane.
    #[test]
    fn steps_match_a_real_control_plane() {
        for (replicas, surge, unavailable, sequence, min_ready) in [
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
            let preview = update(&spec(
                lws("x")
                    .replicas(replicas)
                    .max_surge(surge)
                    .max_unavailable(unavailable),
            ));
            let case = format!("replicas {replicas}, surge {surge}, unavailable {unavailable}");
            assert_eq!(writes(&preview), sequence, "{case}");
            assert_eq!(preview.min_ready, min_ready, "{case}");
            assert_eq!(replaced_groups(&preview), (0..replicas).collect());
        }
    }

    #[test]
    fn rollout_stops_at_the_partition_of_the_spec() {
        let preview = update(&spec(
            lws("x")
                .replicas(4)
                .max_surge(0)
                .max_unavailable(1)
                .partition(2),
        ));
        assert_eq!(writes(&preview), [(4, 4), (4, 3), (4, 2)]);
        assert_eq!(replaced_groups(&preview), [2, 3].into());
    }

    #[test]
    fn unready_groups_do_not_block_the_rollout() {
        for (surge, unavailable, sequence) in [
            (1, 0, vec![(5, 4), (5, 3), (5, 2), (5, 1), (5, 0), (4, 0)]),
            (0, 1, vec![(4, 4), (4, 3), (4, 2), (4, 1), (4, 0)]),
        ] {
            let spec = spec(
                lws("x")
                    .replicas(4)
                    .max_surge(surge)
                    .max_unavailable(unavailable),
            );
            let mut start = InitialState::healthy(&spec, true).unwrap();
            for group in start.groups.values_mut() {
                group.is_ready = false;
            }
            let preview = simulate(RolloutLimits::from_spec(&spec).unwrap(), start).unwrap();
            assert_eq!(writes(&preview), sequence, "surge {surge}");
        }
    }

    #[test]
    fn previews_scaling_with_and_without_a_new_template() {
        let [two, three] = [2, 3]
            .map(|replicas| spec(lws("x").replicas(replicas).max_surge(1).max_unavailable(0)));
        let limits = RolloutLimits::from_spec(&three).unwrap();
        let grown = change(&two, &three);
        assert_eq!(writes(&grown), [(3, 0)]);
        assert_eq!((replaced_groups(&grown).len(), grown.min_ready), (0, 2));
        let both = simulate(limits, InitialState::healthy(&two, true).unwrap()).unwrap();
        assert_eq!(writes(&both), [(3, 2), (4, 2), (4, 1), (4, 0), (3, 0)]);
        assert_eq!(both.min_ready, 2);
        let waiting: Vec<_> = both
            .steps
            .iter()
            .map(|step| step.waiting.as_slice())
            .collect();
        assert_eq!(waiting, [&[2][..], &[2, 3], &[1, 2], &[0, 1], &[]]);
        let added = simulate(limits, InitialState::for_new_lws()).unwrap();
        assert_eq!(writes(&added), [(3, 0)]);
        assert_eq!(added.steps[0].created, [0, 1, 2]);
        let shrunk = change(&three, &two);
        assert_eq!(shrunk.steps[0].removed, [2]);
    }

    #[test]
    fn only_fields_of_the_revision_start_a_rollout() {
        let old = demo_with(json!({}));
        for (patch, expected) in [
            (json!({}), false),
            (json!({"size": 7}), true),
            (json!({"maxGroupRestarts": 7}), false),
        ] {
            let new = demo_with(json!({"spec": {"leaderWorkerTemplate": patch}}));
            let start = InitialState::from_steady_state(&old, &new).unwrap();
            assert_eq!(start.template_changed, expected, "{patch}");
        }
    }

    #[test]
    fn initial_state_reflects_the_running_groups() {
        let object = demo_with(json!({"spec": {"replicas": 2}}));
        assert_eq!(
            InitialState::from_snapshot(&without_children(object.clone())),
            Ok(InitialState::for_new_lws())
        );
        // Two updated groups at partition 0, of which only the first is ready.
        let mut snapshot = running(object, Replicas(2).partition(0), "Nn");
        let same = InitialState::from_snapshot(&snapshot).unwrap();
        assert!(!same.template_changed && same.groups[&0].is_updated);
        assert!(same.groups[&0].is_ready && !same.groups[&1].is_ready);
        let other = json!({"spec": {"replicas": 2, "leaderWorkerTemplate": {"size": 9}}});
        snapshot.lws = Arc::new(demo_with(other));
        let changed = InitialState::from_snapshot(&snapshot).unwrap();
        assert!(changed.template_changed && !changed.groups[&0].is_updated);
    }

    proptest! {
        #[test]
        fn rollouts_complete_within_their_limits(replicas in 0..12i32, surge in 0..5i32, unavailable in 0..5i32, before in 0..12i32) {
            let new = spec(lws("x").replicas(replicas).max_surge(surge).max_unavailable(unavailable));
            let limits = RolloutLimits::from_spec(&new).unwrap();
            let old = spec(lws("x").replicas(before).max_surge(0).max_unavailable(1));
            let preview = simulate(limits, InitialState::healthy(&old, true).unwrap()).unwrap();
            let floor = limits.desired_replicas.min(before.unsigned_abs()).saturating_sub(limits.max_unavailable);
            prop_assert!(preview.min_ready >= floor, "{preview:?}");
            if replicas > 0 && before > 0 {
                let last = preview.steps.last().unwrap();
                prop_assert_eq!((last.parameters.replicas, last.parameters.partition), (limits.desired_replicas, 0));
            }
        }
    }
}
