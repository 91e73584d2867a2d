//! A model of one DisaggregatedSet slice, for the tests of the planner and of slices.
//!
//! Every list has one count per role:
//!
//! ```text
//! let slice = SliceModel::desired([4, 4])
//!     .surge_only(1)
//!     .old(ready([3, 3]).plus_terminating([1, 1]))
//!     .target(ready([1, 1]));
//! assert_eq!(slice.next_step(), ordinary().old([3, 3]).target([2, 2]));
//! ```
//!
//! [`SliceModel::with_children`] builds the children that have these counts.

mod children;

use std::iter::zip;

use lws_api::disaggregatedset::{ScaleDownPolicy, ScaleUpPolicy};

pub use self::children::{sub_role_child, sub_role_counts};
use crate::planner::{
    ReplicaCounts, ReplicaStep, RoleState, RolloutDecision, SliceRollout, StepKind, decide,
    deferred_replicas,
};

/// The groups of one revision.
#[derive(Clone, Debug)]
pub struct RevisionModel {
    counts: Vec<ReplicaCounts>,
    baseline: Option<Vec<u64>>,
}

/// Builds a revision whose groups are all ready.
pub fn ready(counts: impl AsRef<[u64]>) -> RevisionModel {
    replicas(&counts).ready(&counts)
}

/// Builds a revision without a ready group.
pub fn replicas(counts: impl AsRef<[u64]>) -> RevisionModel {
    let unready = |count: &u64| ReplicaCounts {
        replicas: *count,
        unready: *count,
        ..ReplicaCounts::default()
    };
    RevisionModel {
        counts: counts.as_ref().iter().map(unready).collect(),
        baseline: None,
    }
}

impl RevisionModel {
    /// Sets the ready groups. A scale-down removes them before the unready ones.
    pub fn ready(mut self, ready: impl AsRef<[u64]>) -> Self {
        set_each(&mut self.counts, ready, ReplicaCounts::set_ready);
        self
    }

    /// Sets how many of the ready groups are committed.
    pub fn committed(mut self, committed: impl AsRef<[u64]>) -> Self {
        set_each(&mut self.counts, committed, |counts, committed| {
            counts.committed = committed;
            counts.unready = counts.replicas - committed;
        });
        self
    }

    /// Adds ready groups that an earlier scale-down is still removing.
    pub fn plus_terminating(mut self, groups: impl AsRef<[u64]>) -> Self {
        set_each(&mut self.counts, groups, |counts, groups| {
            counts.ready += groups
        });
        self
    }

    /// Sets how many unready groups a scale-down removes first.
    pub fn unready_tail(mut self, groups: impl AsRef<[u64]>) -> Self {
        set_each(&mut self.counts, groups, |counts, groups| {
            counts.unready_tail = groups
        });
        self
    }

    /// Gives the unready groups the highest ordinals, so that a scale-down removes them first.
    pub fn unready_at_the_end(self) -> Self {
        let unready = Vec::from_iter(self.counts.iter().map(|counts| counts.unready));
        self.unready_tail(unready)
    }

    /// Sets the full size, which defaults to the slice's desired replicas.
    pub fn baseline(mut self, baseline: impl AsRef<[u64]>) -> Self {
        self.baseline = Some(baseline.as_ref().to_vec());
        self
    }
}

impl ReplicaCounts {
    /// Makes `ready` of the replicas ready and committed.
    pub(crate) fn set_ready(&mut self, ready: u64) {
        self.ready = ready;
        self.committed = ready;
        self.unready = self.replicas - ready;
    }

    /// Scales to `replicas`. New groups are not ready, and unready groups are removed first.
    fn scale(&mut self, replicas: u64) {
        let removed = self.replicas.saturating_sub(replicas);
        self.unready_tail = self.unready_tail.saturating_sub(removed);
        self.replicas = replicas;
        self.set_ready(self.ready.min(replicas));
    }
}

#[track_caller]
fn set_each<T>(roles: &mut [T], values: impl AsRef<[u64]>, set: impl Fn(&mut T, u64)) {
    assert_eq!(roles.len(), values.as_ref().len(), "one count per role");
    for (role, value) in zip(roles, values.as_ref()) {
        set(role, *value);
    }
}

/// A slice that can play a rollout.
#[derive(Clone, Debug)]
pub struct SliceModel {
    pub policy: ScaleDownPolicy,
    pub scale_up_policy: ScaleUpPolicy,
    pub roles: Vec<RoleState>,
    /// The old revisions, newest first.
    pub old: Vec<Vec<ReplicaCounts>>,
    pub is_rollback: bool,
    pub reclaimable: Option<usize>,
    pub has_loading_group: bool,
    pub has_exiting_pod: bool,
    pub has_queued_group: bool,
    pub has_role_awaiting_scheduler: bool,
    pub has_newly_unready_group: bool,
    pub protects_load: bool,
    /// The role whose replicas come from a scaler.
    external: Option<usize>,
    has_target: bool,
}

/// Building a slice.
impl SliceModel {
    /// Builds a slice without groups that has the defaults of the API: `maxSurge: 0`,
    /// `maxUnavailable: 1` and deferred scaling.
    pub fn desired(desired: impl AsRef<[u64]>) -> Self {
        let role = |desired: &u64| RoleState {
            desired: *desired,
            max_unavailable: 1,
            ..RoleState::default()
        };
        Self {
            policy: ScaleDownPolicy::Deferred,
            scale_up_policy: ScaleUpPolicy::Deferred,
            roles: desired.as_ref().iter().map(role).collect(),
            old: Vec::new(),
            is_rollback: false,
            reclaimable: None,
            has_loading_group: true,
            has_exiting_pod: false,
            has_queued_group: false,
            has_role_awaiting_scheduler: false,
            has_newly_unready_group: false,
            protects_load: false,
            external: None,
            has_target: false,
        }
    }

    /// Builds the start of a rollout that keeps the size of each role.
    pub fn template_change(sizes: impl AsRef<[u64]>) -> Self {
        Self::desired(&sizes).old(ready(&sizes))
    }

    /// Changes the desired replicas.
    pub fn scaled_to(mut self, desired: impl AsRef<[u64]>) -> Self {
        set_each(&mut self.roles, desired, |role, desired| {
            role.desired = desired
        });
        self
    }

    /// Sets `maxSurge` of every role.
    pub fn max_surge(self, groups: u64) -> Self {
        let all = vec![groups; self.roles.len()];
        self.max_surges(all)
    }

    /// Sets `maxUnavailable` of every role.
    pub fn max_unavailable(self, groups: u64) -> Self {
        let all = vec![groups; self.roles.len()];
        self.max_unavailables(all)
    }

    /// Sets `maxSurge` of every role, with `maxUnavailable: 0`.
    pub fn surge_only(self, max_surge: u64) -> Self {
        self.max_surge(max_surge).max_unavailable(0)
    }

    pub fn max_surges(mut self, groups: impl AsRef<[u64]>) -> Self {
        set_each(&mut self.roles, groups, |role, groups| {
            role.max_surge = groups
        });
        self
    }

    pub fn max_unavailables(mut self, groups: impl AsRef<[u64]>) -> Self {
        set_each(&mut self.roles, groups, |role, groups| {
            role.max_unavailable = groups
        });
        self
    }

    /// Sets `scaleDownDuringRollout: Immediate`.
    pub fn immediate(mut self) -> Self {
        self.policy = ScaleDownPolicy::Immediate;
        self
    }

    /// Sets `scaleUpDuringRollout: Immediate`.
    pub fn immediate_scale_up(mut self) -> Self {
        self.scale_up_policy = ScaleUpPolicy::Immediate;
        self
    }

    /// Makes the target the oldest revision.
    pub fn rollback(mut self) -> Self {
        self.is_rollback = true;
        self
    }

    pub fn external_role(mut self, role: usize) -> Self {
        self.external = Some(role);
        self
    }

    pub fn unschedulable_role(mut self, role: usize) -> Self {
        self.roles[role].is_unschedulable = true;
        self
    }

    /// Declares that no new group is still starting on its nodes.
    pub fn at_standstill(mut self) -> Self {
        self.has_loading_group = false;
        self
    }

    pub fn with_exiting_pod(mut self) -> Self {
        self.has_exiting_pod = true;
        self
    }

    /// Declares that no new pod is bound to a node.
    pub fn unscheduled(mut self) -> Self {
        for role in &mut self.roles {
            role.is_unscheduled = true;
        }
        self
    }

    /// Adds an old revision, older than those that were added before.
    pub fn old(mut self, revision: RevisionModel) -> Self {
        self.old.push(self.with_baseline(revision));
        self
    }

    /// Sets the groups of the target.
    pub fn target(mut self, revision: RevisionModel) -> Self {
        let counts = self.with_baseline(revision);
        for (role, counts) in zip(&mut self.roles, counts) {
            role.target = counts;
        }
        self.has_target = true;
        self
    }

    fn with_baseline(&self, revision: RevisionModel) -> Vec<ReplicaCounts> {
        let mut counts = revision.counts;
        let desired = self.roles.iter().map(|role| role.desired).collect();
        let baseline = revision.baseline.unwrap_or(desired);
        set_each(&mut counts, baseline, |counts, size| counts.initial = size);
        counts
    }
}

/// Playing a rollout.
impl SliceModel {
    /// Builds the planner's input.
    pub fn rollout(&self) -> SliceRollout {
        let mut rollout = SliceRollout {
            is_reclaimable_abandoned: false,
            policy: self.policy,
            scale_up_policy: self.scale_up_policy,
            roles: self.roles.clone(),
            old: self.old.clone(),
            shared_children: Vec::new(),
            rolled_back: if self.is_rollback { self.old.len() } else { 0 },
            reclaimable: self.reclaimable,
            has_loading_group: self.has_loading_group,
            has_exiting_pod: self.has_exiting_pod,
            has_queued_group: self.has_queued_group,
            has_role_awaiting_scheduler: self.has_role_awaiting_scheduler,
            has_newly_unready_group: self.has_newly_unready_group,
            protects_load: self.protects_load,
        };
        if let (Some(index), ScaleDownPolicy::Deferred) = (self.external, self.policy) {
            let old_replicas = rollout.old_replicas(index);
            let role = &mut rollout.roles[index];
            role.desired = deferred_replicas(role.desired, role.target.replicas, old_replicas);
        }
        rollout
    }

    /// Returns the planner's decision, which must pass validation.
    #[track_caller]
    pub fn decision(&self) -> RolloutDecision {
        match decide(&self.rollout()) {
            Ok(decision) => decision,
            Err(violation) => panic!("{violation}: {self:?}"),
        }
    }

    /// Returns the next step. It has no `old` counts if no old revision has replicas.
    #[track_caller]
    pub fn next_step(&self) -> ReplicaStep {
        match self.decision() {
            RolloutDecision::Step(step) if step.retiring.is_some() => step,
            RolloutDecision::Step(step) => ReplicaStep {
                old: Vec::new(),
                ..step
            },
            decision => panic!("{decision:?}: {self:?}"),
        }
    }

    /// Scales the revisions. New groups are not ready yet.
    pub fn apply(&mut self, step: &ReplicaStep) {
        if let Some(retiring) = step.retiring {
            set_each(&mut self.old[retiring], &step.old, ReplicaCounts::scale);
        }
        set_each(&mut self.roles, &step.target, |role, replicas| {
            role.target.scale(replicas)
        });
    }

    pub fn mark_target_ready(&mut self) {
        for role in &mut self.roles {
            role.target.set_ready(role.target.replicas);
        }
    }

    /// Deletes retired revisions while another one still has replicas, as the controller does.
    pub fn delete_retired(&mut self) {
        let has_replicas = |old: &Vec<ReplicaCounts>| old.iter().any(|counts| counts.replicas > 0);
        if self.old.iter().any(has_replicas) {
            self.old.retain(has_replicas);
        }
    }

    /// Asserts and applies the next steps. New groups are ready before the following step.
    #[track_caller]
    pub fn after_steps(mut self, expected: impl IntoIterator<Item = ReplicaStep>) -> Self {
        for (number, expected) in zip(1.., expected) {
            assert_eq!(self.next_step(), expected, "step {number}");
            self.apply(&expected);
            self.mark_target_ready();
            self.delete_retired();
        }
        self
    }

    /// Asserts that the rollout completes with exactly these steps.
    #[track_caller]
    pub fn assert_steps(self, expected: impl IntoIterator<Item = ReplicaStep>) {
        assert_eq!(
            self.after_steps(expected).decision(),
            RolloutDecision::Complete
        );
    }
}

/// Starts to build an expected step.
pub fn step_of_kind(kind: StepKind) -> ReplicaStep {
    ReplicaStep {
        kind,
        retiring: None,
        old: Vec::new(),
        target: Vec::new(),
    }
}

pub fn ordinary() -> ReplicaStep {
    step_of_kind(StepKind::Ordinary)
}

pub fn unblock() -> ReplicaStep {
    step_of_kind(StepKind::Unblock)
}

pub fn bootstrap() -> ReplicaStep {
    step_of_kind(StepKind::Bootstrap)
}

pub fn release_capacity() -> ReplicaStep {
    step_of_kind(StepKind::ReleaseCapacity)
}

pub fn fallback() -> ReplicaStep {
    step_of_kind(StepKind::Fallback)
}

pub fn grow_only() -> ReplicaStep {
    step_of_kind(StepKind::GrowOnly)
}

impl ReplicaStep {
    /// Makes the step scale the newest old revision to these replicas.
    pub(crate) fn old(mut self, replicas: impl AsRef<[u64]>) -> Self {
        self.retiring = Some(0);
        self.old = replicas.as_ref().to_vec();
        self
    }

    /// Makes the step scale the second newest old revision to these replicas.
    pub(crate) fn older(self, replicas: impl AsRef<[u64]>) -> Self {
        Self {
            retiring: Some(1),
            ..self.old(replicas)
        }
    }

    pub(crate) fn target(mut self, replicas: impl AsRef<[u64]>) -> Self {
        self.target = replicas.as_ref().to_vec();
        self
    }
}
