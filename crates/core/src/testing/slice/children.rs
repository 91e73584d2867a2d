//! The children of a [`SliceModel`], and the effect of a plan's actions on them.
//!
//! Roles are named `a`, `b` and so on, revisions are numbered from `1` in the order of their
//! creation, and a child is named `<revision>-<role>`.

use std::iter::zip;
use std::sync::Arc;

use jiff::Timestamp;

use super::SliceModel;
use crate::controllers::disaggregatedset::planner::ReplicaCounts;
use crate::controllers::disaggregatedset::slice::{
    ChildSummary, DeferredCreations, MissingChild, Slice, SliceAction, SlicePlan, plan,
};
use crate::controllers::disaggregatedset::sub_roles::{
    LabeledGroup, SubRoleCounts, SubRoleState, SyncStep,
};
use crate::controllers::disaggregatedset::targets::{
    RoleLimits, RoleTarget, ScalingUnit, UnitTarget,
};

const ROLE_NAMES: [&str; 4] = ["a", "b", "c", "d"];

impl SliceModel {
    /// Builds the slice with its children. The target has children only if its groups were set.
    pub fn with_children(&self) -> Slice {
        let revisions = i64::try_from(self.old.len()).unwrap();
        let (target, oldest) = if self.is_rollback {
            (1, 2)
        } else {
            (revisions + 1, 1)
        };
        let mut children = Vec::new();
        for (revision, roles) in zip(oldest.., self.old.iter().rev()) {
            children.extend(
                zip(ROLE_NAMES, roles).map(|(name, counts)| child(revision, name, *counts)),
            );
        }
        let mut roles = Vec::new();
        for (index, (name, role)) in zip(ROLE_NAMES, &self.roles).enumerate() {
            if self.has_target {
                children.push(ChildSummary {
                    has_unschedulable_pod: role.is_unschedulable,
                    is_unscheduled: role.is_unscheduled,
                    has_loading_group: self.has_loading_group,
                    holds_unused_capacity: role.holds_unused_capacity,
                    is_in_other_pool: role.is_in_other_pool,
                    has_exiting_pod: self.has_exiting_pod,
                    ..child(target, name, role.target)
                });
            }
            roles.push(RoleTarget {
                role: name.into(),
                replicas: role.desired,
                units: vec![UnitTarget {
                    key: ScalingUnit::new(name, None),
                    replicas: role.desired,
                    is_external: self.external == Some(index),
                    limits: RoleLimits {
                        max_surge: role.max_surge,
                        max_unavailable: role.max_unavailable,
                    },
                }],
            });
        }
        Slice {
            policy: self.policy,
            scale_up_policy: self.scale_up_policy,
            revision: target.to_string().into(),
            roles,
            max_unavailable: Arc::default(),
            children,
            awaits_min_ready: false,
            stop: None,
        }
    }
}

fn child(revision: i64, role: &str, counts: ReplicaCounts) -> ChildSummary {
    ChildSummary {
        name: format!("{revision}-{role}").into(),
        role: role.into(),
        revision: revision.to_string().into(),
        created: Some(Timestamp::from_second(revision).unwrap()),
        replicas: counts.replicas,
        initial: Some(counts.initial),
        counts: Some(counts),
        ..ChildSummary::default()
    }
}

pub fn sub_role_counts(counts: &[(&str, u64)]) -> SubRoleCounts {
    counts
        .iter()
        .map(|(name, count)| ((*name).into(), *count))
        .collect()
}

/// Builds a ready child of the role `a`. Its ordinals belong to the sub-roles in name order.
pub fn sub_role_child(revision: i64, replicas: &[(&str, u64)]) -> ChildSummary {
    let counts = sub_role_counts(replicas);
    let mut child = child(revision, "a", ReplicaCounts::all_ready(counts.sum()));
    child.sub_role_state = Some(Ok(SubRoleState::all_ready(counts.clone(), counts)));
    child
}

impl ChildSummary {
    /// Sets the full size of each sub-role.
    pub(crate) fn sub_role_baseline(mut self, baseline: &[(&str, u64)]) -> Self {
        let baseline = sub_role_counts(baseline);
        self.sub_roles_mut().initial = Some(baseline.sum());
        self.sub_roles_mut().baseline = Some(baseline);
        self.count_groups();
        self
    }

    /// Makes these groups of a child with sub-roles unready.
    pub(crate) fn broken_ordinals(mut self, ordinals: impl IntoIterator<Item = u64>) -> Self {
        for ordinal in ordinals {
            self.sub_roles_mut()
                .groups
                .get_mut(&ordinal)
                .unwrap()
                .is_ready = false;
        }
        self.count_groups();
        self
    }

    pub(crate) fn sub_roles(&self) -> &SubRoleState {
        self.valid_sub_role_state().unwrap()
    }

    pub(crate) fn sub_roles_mut(&mut self) -> &mut SubRoleState {
        self.sub_role_state.as_mut().unwrap().as_mut().unwrap()
    }

    /// Sets or removes the `initial-replicas` annotation.
    pub(crate) fn set_initial(&mut self, initial: Option<u64>) {
        self.initial = initial;
        if let Some(counts) = &mut self.counts {
            counts.initial = initial.unwrap_or(self.replicas);
        }
    }

    /// Derives the counts of the child from its sub-role state.
    fn count_groups(&mut self) {
        let state = self.sub_roles();
        let ready = || state.groups.iter().filter(|(_, group)| group.is_ready);
        let mut counts = ReplicaCounts::all_ready(state.replicas);
        counts.set_ready(ready().count().try_into().unwrap());
        counts.unready_tail =
            state.replicas - ready().next_back().map_or(0, |(ordinal, _)| ordinal + 1);
        let initial = state.initial;
        self.replicas = counts.replicas;
        self.counts = Some(counts);
        self.set_initial(initial);
    }
}

impl Slice {
    /// Gives the role `a` these sub-roles and desired replicas, each with the limits of the role.
    pub(crate) fn with_sub_roles(mut self, desired: &[(&str, u64)]) -> Self {
        let role = &mut self.roles[0];
        let unit = |(sub_role, replicas): &(&str, u64)| UnitTarget {
            key: ScalingUnit::new("a", Some(sub_role)),
            replicas: *replicas,
            ..role.units[0].clone()
        };
        role.units = desired.iter().map(unit).collect();
        role.replicas = sub_role_counts(desired).sum();
        self
    }

    pub(crate) fn with_child(mut self, child: ChildSummary) -> Self {
        self.children.push(child);
        self
    }

    pub(crate) fn child(&mut self, name: &str) -> &mut ChildSummary {
        self.children
            .iter_mut()
            .find(|child| &*child.name == name)
            .unwrap()
    }

    /// Plans one reconcile and applies its actions. New groups are ready immediately.
    pub(crate) fn reconcile(&mut self) -> SlicePlan {
        let slice_plan = plan(self, &DeferredCreations::default());
        for action in &slice_plan.actions {
            self.apply(action);
        }
        slice_plan
    }

    /// Reconciles until nothing is left to do, calling `check` after each reconcile. Returns the
    /// plans that have work to do.
    pub(crate) fn converge_checking(&mut self, check: impl Fn(&Self)) -> Vec<SlicePlan> {
        let mut plans = Vec::new();
        for _ in 0..200 {
            let slice_plan = self.reconcile();
            assert_eq!(slice_plan.errors, []);
            check(self);
            if slice_plan.actions.is_empty() && !slice_plan.verdict.needs_requeue() {
                return plans;
            }
            plans.push(slice_plan);
        }
        panic!("does not converge: {self:?}");
    }

    pub(crate) fn converge(&mut self) -> Vec<SlicePlan> {
        self.converge_checking(|_| {})
    }

    fn apply(&mut self, action: &SliceAction) {
        match action {
            SliceAction::Create(MissingChild {
                role,
                replicas,
                initial_replicas,
            }) => {
                let revision = self.revision.parse().unwrap();
                let mut created = child(revision, role, ReplicaCounts::all_ready(*replicas));
                created.set_initial(Some(*initial_replicas));
                let in_spec = self.roles.iter().find(|found| found.role == *role).unwrap();
                if !in_spec.sub_role_counts().is_empty() {
                    let unlabeled = |ordinal| (ordinal, LabeledGroup::ready(None));
                    created.sub_role_state = Some(Ok(SubRoleState {
                        replicas: *replicas,
                        initial: Some(*initial_replicas),
                        is_observed: true,
                        groups: (0..*replicas).map(unlabeled).collect(),
                        ..SubRoleState::default()
                    }));
                }
                self.children.push(created);
            }
            SliceAction::Update {
                child,
                initial,
                replicas,
            } => {
                let child = self.child(child);
                if let Some(scale) = replicas {
                    assert_eq!(child.replicas, scale.from);
                    child.replicas = scale.to;
                    child.counts = Some(ReplicaCounts::all_ready(scale.to));
                }
                child.set_initial(initial.or(child.initial));
            }
            SliceAction::SyncSubRoles { child, step, .. } => {
                let child = self.child(child);
                child.sub_roles_mut().apply(step);
                child.count_groups();
            }
            SliceAction::Delete { child } => self.children.retain(|found| found.name != *child),
        }
    }
}

impl SubRoleState {
    /// Lists the label of each group, with `-` for none.
    pub(crate) fn labels(&self) -> String {
        let groups = self.groups.values();
        let labels = groups.map(|group| group.sub_role.as_deref().unwrap_or("-"));
        labels.collect::<Vec<_>>().join(" ")
    }

    /// Applies a step. With Ordinal identity, scaling is instant and new groups have no label.
    pub(crate) fn apply(&mut self, step: &SyncStep) {
        for (ordinal, to) in &step.relabeled {
            let group = self.groups.get_mut(ordinal).unwrap();
            group.sub_role.clone_from(to);
            group.has_consistent_labels = true;
        }
        for (key, is_marked) in &step.marks {
            if *is_marked {
                self.marked.insert(*key);
            } else {
                self.marked.remove(key);
            }
        }
        let Some(write) = step.write.clone() else {
            return;
        };
        if !self.is_hash {
            self.groups.retain(|ordinal, _| *ordinal < write.replicas);
            for ordinal in 0..write.replicas {
                let new = LabeledGroup::ready(None);
                self.groups.entry(ordinal).or_insert(new);
            }
        }
        self.replicas = write.replicas;
        self.initial = write.initial;
        self.current_counts = write.current_counts;
        self.baseline = write.baseline;
        self.plan = write.plan;
        self.ready_floor = write.ready_floor;
    }
}
