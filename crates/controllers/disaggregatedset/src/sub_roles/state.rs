//! Reads the sub-role state of a child from its annotations and pod labels.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use lws_api::leaderworkerset::GroupIdentity;
use lws_api::names::{ds_annotation, ds_label};

use super::counts::{SubRoleCounts, SubRoleCountsError};
use super::saved_cost::SavedCost;
use crate::children::DsChild;
use crate::planner::{
    LeaderOnlyReadyGroups, ReplicaCounts, SharedChild, SharedSubRole, SubRoleGroups,
};
use crate::readiness::{ChildGroup, Observation};

/// Returns `spec.replicas` of `child` per sub-role, or `None` if the annotation is missing or
/// invalid.
pub fn recorded_replicas(child: &DsChild) -> Option<SubRoleCounts> {
    SubRoleCounts::parse(child.annotation(ds_annotation::SUBROLE_REPLICAS)?).ok()
}

/// Returns the replicas that each sub-role of `child` has outside a rollout, or `None` if the
/// annotation is missing or invalid.
pub fn recorded_baseline(child: &DsChild) -> Option<SubRoleCounts> {
    SubRoleCounts::parse(child.annotation(ds_annotation::INITIAL_SUBROLE_REPLICAS)?).ok()
}

/// The desired replicas per sub-role of one LeaderWorkerSet, and the sub-role label of each of its
/// groups.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SubRoleState {
    /// `spec.replicas`.
    pub replicas: u64,
    /// Annotation `initial-replicas`: the replicas outside a rollout. `None` if it is missing or
    /// invalid.
    pub initial: Option<u64>,
    /// Annotation `subrole-replicas`: each sub-role's part of `spec.replicas`.
    pub current_counts: Option<SubRoleCounts>,
    /// Annotation `initial-subrole-replicas`: each sub-role's replicas outside a rollout.
    pub baseline: Option<SubRoleCounts>,
    /// The replicas per sub-role after the scale-down that is in progress. They are recorded before
    /// it starts, in the annotation `subrole-plan` or the older `subrole-scale-plan`.
    pub plan: Option<SubRoleCounts>,
    /// The minimum ready groups per sub-role during the scale-down in progress, if the
    /// `subrole-plan` annotation records them.
    pub ready_floor: Option<SubRoleCounts>,
    /// Whether the child has Hash identity, so that a ReplicaSet chooses the groups to remove.
    pub is_hash: bool,
    /// The keys of the groups whose leader was given the lowest pod deletion cost, so that its
    /// ReplicaSet removes it first.
    pub marked: BTreeSet<u64>,
    /// The keys of the groups that are ready, but not yet for `minReadySeconds`.
    pub not_yet_available: BTreeSet<u64>,
    /// Whether the child and its leader StatefulSet or Deployment have observed `spec.replicas`.
    pub is_observed: bool,
    /// The groups, keyed by ordinal, or by list position with Hash identity.
    pub groups: BTreeMap<u64, LabeledGroup>,
}

/// The sub-role label and health of one group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LabeledGroup {
    /// The leader's sub-role label, which determines the group's sub-role.
    pub sub_role: Option<Arc<str>>,
    /// Whether all pods of the group have the same sub-role label as the leader.
    pub has_consistent_labels: bool,
    /// Whether all pods exist and are Running and Ready.
    pub is_ready: bool,
    /// True if no pending scale-down or deletion can remove the group.
    pub will_remain: bool,
    /// Whether the leader is terminating or finished.
    pub is_terminating: bool,
}

impl SubRoleState {
    /// Reads the state of `child` and its observed groups.
    ///
    /// # Errors
    /// Fails if a sub-role annotation is invalid.
    pub fn new(child: &DsChild, observation: &Observation) -> Result<Self, SubRoleCountsError> {
        let annotations = &child.lws.meta.annotations;
        let counts = |key| annotations.get(key).map(SubRoleCounts::parse).transpose();
        let plan = annotations
            .get(ds_annotation::SUBROLE_PLAN)
            .or_else(|| annotations.get(ds_annotation::SUBROLE_SCALE_PLAN));
        let (plan, ready_floor) = plan.map(SubRoleCounts::parse_plan).transpose()?.unzip();
        let marked = Self::keyed(child, observation)
            .filter(|(_, group)| SavedCost::read(&group.leader).is_some());
        Ok(Self {
            replicas: child.replicas().into(),
            initial: child.initial_replicas().map(Into::into),
            current_counts: counts(ds_annotation::SUBROLE_REPLICAS)?,
            baseline: counts(ds_annotation::INITIAL_SUBROLE_REPLICAS)?,
            plan,
            is_observed: observation.is_observed,
            ready_floor: ready_floor.flatten(),
            is_hash: child.lws.spec.group_identity() == GroupIdentity::Hash,
            not_yet_available: BTreeSet::new(),
            marked: marked.map(|(key, _)| key).collect(),
            groups: Self::keyed(child, observation)
                .map(|(key, group)| (key, LabeledGroup::new(group, observation)))
                .collect(),
        })
    }

    /// Builds the state of a child whose groups are all ready and labeled.
    #[cfg(test)]
    pub fn all_ready(counts: SubRoleCounts, baseline: SubRoleCounts) -> Self {
        let names = counts.iter().flat_map(|(name, count)| {
            let groups = usize::try_from(count).unwrap_or(usize::MAX);
            std::iter::repeat_n(name.clone(), groups)
        });
        let group = |name| LabeledGroup::ready(Some(name));
        Self {
            replicas: counts.sum(),
            initial: Some(baseline.sum()),
            groups: (0..).zip(names.map(group)).collect(),
            current_counts: Some(counts),
            baseline: Some(baseline),
            is_observed: true,
            ..Self::default()
        }
    }

    /// Pairs each group with its key: the ordinal, or with Hash identity its position in the list.
    pub fn keyed<'a>(
        child: &'a DsChild,
        observation: &'a Observation,
    ) -> impl Iterator<Item = (u64, &'a ChildGroup)> {
        (0..)
            .zip(&observation.groups)
            .filter_map(|(position, group)| match child.lws.spec.group_identity() {
                GroupIdentity::Hash => Some((position, group)),
                GroupIdentity::Ordinal => Some((group.ordinal?.into(), group)),
            })
    }

    /// Returns how many of the current replicas remain after scaling to `counts`.
    pub(super) fn retained(&self, counts: &SubRoleCounts) -> u64 {
        self.replicas.min(counts.sum())
    }

    /// Lists the non-terminating groups that can remain after scaling to `counts`. With Ordinal
    /// identity, these are the lowest ordinals.
    pub(super) fn candidates(
        &self,
        counts: &SubRoleCounts,
    ) -> impl Iterator<Item = (u64, &LabeledGroup)> {
        let end = if self.is_hash {
            u64::MAX
        } else {
            self.retained(counts)
        };
        self.groups
            .range(..end)
            .map(|(key, group)| (*key, group))
            .filter(|(_, group)| !group.is_terminating)
    }

    /// Counts the ready groups that can remain after scaling to `counts`.
    pub fn ready_candidates(&self, counts: &SubRoleCounts) -> u64 {
        self.candidates(counts)
            .map(|(_, group)| u64::from(group.is_ready_and_remains()))
            .sum()
    }

    /// Returns the ready groups that each sub-role is sure to keep when scaled down to `counts`.
    pub fn floor_at(&self, counts: &SubRoleCounts) -> SubRoleCounts {
        counts.map(|name, count| self.groups_of(name).ready_at(count))
    }

    /// Returns the group counts of `sub_role`, or of the groups without a sub-role if it is `None`.
    /// `whole` has the counts of the entire child.
    pub fn replica_counts(&self, sub_role: Option<&str>, whole: ReplicaCounts) -> ReplicaCounts {
        let initial = SubRoleCounts::part(self.baseline.as_ref(), sub_role, whole.initial);
        let replicas = SubRoleCounts::part(self.current_counts.as_ref(), sub_role, whole.replicas);
        let Some(name) = sub_role else {
            // Report no ready groups, because a group of a role with sub-roles gets requests only
            // once it has a sub-role label.
            return ReplicaCounts {
                initial,
                replicas,
                unready_tail: whole.unready_tail,
                ..ReplicaCounts::default()
            };
        };
        let ready = self.ready(name);
        // Count the child's unready groups that a scale-down reaches only after removing a ready
        // group. To be safe, assume that all belong to this sub-role.
        let outside_tail = whole.unready.saturating_sub(whole.unready_tail);
        let unready = replicas
            .saturating_sub(self.remaining_ready(name))
            .min(whole.unready);
        ReplicaCounts {
            initial,
            replicas,
            ready,
            committed: self.available(name),
            unready,
            // The sub-role of the unready groups with a Ready leader is not tracked. They may still
            // serve, so assume that all belong to this sub-role.
            leader_only_ready: LeaderOnlyReadyGroups {
                count: unready.min(whole.leader_only_ready.count),
                tail: 0,
            },
            unready_tail: replicas.saturating_sub(ready + outside_tail),
        }
    }

    /// Describes this old child and its sub-roles for the rollout planner. `revision` is the
    /// child's index among the old revisions. `sub_roles` gives each sub-role's index among the
    /// planner's roles, and its name.
    pub fn shared_child<'a>(
        &self,
        revision: usize,
        sub_roles: impl Iterator<Item = (usize, &'a str)>,
    ) -> SharedChild {
        let remaining_ready = self
            .groups
            .iter()
            .filter(|(_, group)| group.is_ready_and_remains())
            .map(|(key, _)| *key);
        let remaining_ready_positions = if self.is_hash {
            // Hash groups have no ordinals. A ReplicaSet removes ready groups last, as a
            // StatefulSet does its lowest ordinals, so number them from 0.
            (0..).take(remaining_ready.count()).collect()
        } else {
            remaining_ready
                .filter(|ordinal| *ordinal < self.replicas)
                .collect()
        };
        let sub_role = |(role, name)| SharedSubRole {
            role,
            groups: self.groups_of(name),
        };
        SharedChild {
            revision,
            sub_roles: sub_roles.map(sub_role).collect(),
            remaining_ready_positions,
        }
    }

    fn groups_of(&self, sub_role: &str) -> SubRoleGroups {
        SubRoleGroups {
            replicas: self.replicas_of(sub_role),
            remaining_ready: self.remaining_ready(sub_role),
            unready_tail: self.unready_tail(sub_role),
        }
    }

    fn replicas_of(&self, sub_role: &str) -> u64 {
        self.current_counts
            .as_ref()
            .map_or(0, |counts| counts.get(sub_role))
    }

    /// Counts the unready groups of a sub-role that are sure to be above the highest ready ordinal.
    /// A StatefulSet removes those first.
    fn unready_tail(&self, sub_role: &str) -> u64 {
        if self.is_hash {
            return 0;
        }
        let ready = self
            .groups
            .range(..self.replicas)
            .filter(|(_, group)| group.is_ready);
        let unready_below = (0_u64..)
            .zip(ready)
            .map(|(position, (ordinal, _))| ordinal - position)
            .max()
            .unwrap_or(0);
        self.replicas_of(sub_role)
            .saturating_sub(self.ready(sub_role) + unready_below)
    }

    /// Counts the groups of a sub-role that will remain and have passed `minReadySeconds`.
    pub fn available(&self, sub_role: &str) -> u64 {
        self.groups
            .iter()
            .filter(|(key, _)| !self.not_yet_available.contains(key))
            .map(|(_, group)| u64::from(group.is_ready_in(sub_role) && group.will_remain))
            .sum()
    }

    /// Counts the ready groups of a sub-role. A group with mixed labels counts for no sub-role.
    pub fn ready(&self, sub_role: &str) -> u64 {
        self.groups
            .values()
            .map(|group| u64::from(group.is_ready_in(sub_role)))
            .sum()
    }

    /// Counts the ready groups of a sub-role that will remain.
    pub fn remaining_ready(&self, sub_role: &str) -> u64 {
        self.groups
            .values()
            .map(|group| u64::from(group.is_ready_in(sub_role) && group.will_remain))
            .sum()
    }
}

impl LabeledGroup {
    /// Builds a ready group whose pods all have the label `sub_role`.
    #[cfg(test)]
    pub(crate) fn ready(sub_role: Option<Arc<str>>) -> Self {
        Self {
            sub_role,
            has_consistent_labels: true,
            is_ready: true,
            will_remain: true,
            is_terminating: false,
        }
    }

    fn is_ready_in(&self, sub_role: &str) -> bool {
        self.has_consistent_labels && self.is_ready && self.sub_role.as_deref() == Some(sub_role)
    }

    /// Checks whether the group is ready and not about to be removed.
    pub(super) fn is_ready_and_remains(&self) -> bool {
        self.is_ready && self.will_remain
    }

    fn new(group: &ChildGroup, observation: &Observation) -> Self {
        let label = group.leader.meta.label(ds_label::SUBROLE);
        Self {
            sub_role: if label.is_empty() {
                None
            } else {
                Some(label.into())
            },
            has_consistent_labels: group.has_consistent_labels(),
            is_ready: group.is_ready,
            will_remain: observation.is_observed && group.will_remain,
            is_terminating: !group.view().is_active(),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::tests::fixture::{child, current_observation, labeled_group, with_readiness};

    fn with_sub_roles(annotations: Value) -> DsChild {
        let patch = json!({"metadata": {"annotations": annotations}, "spec": {"replicas": 3}});
        child("pd", 0, "r", "a", patch)
    }

    fn counts(value: &str) -> Option<SubRoleCounts> {
        Some(SubRoleCounts::parse(value).expect("counts"))
    }

    #[test]
    fn reads_counts_from_annotations() {
        let child = with_sub_roles(json!({
            ds_annotation::INITIAL_REPLICAS: "5",
            ds_annotation::SUBROLE_REPLICAS: r#"{"x":1,"y":2}"#,
            ds_annotation::INITIAL_SUBROLE_REPLICAS: r#"{"x":2,"y":3}"#,
            ds_annotation::SUBROLE_SCALE_PLAN: r#"{"x":1,"y":1}"#,
        }));
        let state =
            SubRoleState::new(&child, &current_observation(3, vec![])).expect("valid annotations");
        let expected = SubRoleState {
            replicas: 3,
            initial: Some(5),
            current_counts: counts(r#"{"x":1,"y":2}"#),
            baseline: counts(r#"{"x":2,"y":3}"#),
            plan: counts(r#"{"x":1,"y":1}"#),
            is_observed: true,
            ..SubRoleState::default()
        };
        assert_eq!(state, expected);
        let both = with_sub_roles(json!({
            ds_annotation::SUBROLE_PLAN: r#"{"x":0}"#,
            ds_annotation::SUBROLE_SCALE_PLAN: r#"{"x":1}"#,
        }));
        let state =
            SubRoleState::new(&both, &current_observation(3, vec![])).expect("valid annotations");
        assert_eq!(state.plan, counts(r#"{"x":0}"#), "the newer key wins");
    }

    #[test]
    fn any_malformed_annotation_is_an_error() {
        for key in [
            ds_annotation::SUBROLE_REPLICAS,
            ds_annotation::INITIAL_SUBROLE_REPLICAS,
            ds_annotation::SUBROLE_PLAN,
            ds_annotation::SUBROLE_SCALE_PLAN,
        ] {
            let state = SubRoleState::new(
                &with_sub_roles(json!({key: "x"})),
                &current_observation(3, vec![]),
            );
            assert_eq!(state, Err(SubRoleCountsError::Malformed), "{key}");
        }
    }

    #[test]
    fn scale_down_costs_a_ready_group_unless_the_highest_ordinal_is_unready() {
        let child = with_sub_roles(json!({ds_annotation::SUBROLE_REPLICAS: r#"{"x":3}"#}));
        for (unready, expected) in [(0, 1), (1, 1), (2, 2)] {
            let groups = (0..3).map(|ordinal| {
                with_readiness(ordinal != unready, labeled_group("c", ordinal, &["x"]))
            });
            let observation = current_observation(3, groups.collect());
            let state = SubRoleState::new(&child, &observation).expect("valid annotations");
            let floor = state.floor_at(&counts(r#"{"x":2}"#).expect("counts"));
            assert_eq!(floor.get("x"), expected, "ordinal {unready} is unready");
        }
    }

    #[test]
    fn only_ready_groups_with_consistent_labels_count() {
        let broken = with_readiness(false, labeled_group("c", 3, &["x"]));
        let leaving = ChildGroup {
            will_remain: false,
            ..labeled_group("c", 2, &["x"])
        };
        let groups = vec![
            labeled_group("c", 0, &["x", "x"]),
            labeled_group("c", 1, &["x", "y"]),
            leaving,
            broken,
            labeled_group("c", 4, &[""]),
        ];
        let state = |observation: &Observation| {
            SubRoleState::new(&with_sub_roles(json!({})), observation).expect("counts")
        };
        let mut observation = current_observation(3, groups);
        let current = state(&observation);
        assert_eq!((current.ready("x"), current.remaining_ready("x")), (2, 1));
        assert_eq!(current.ready("y"), 0, "only a worker has this label");
        assert_eq!(current.groups[&4].sub_role, None);
        assert!(
            current.groups[&4].has_consistent_labels && !current.groups[&1].has_consistent_labels
        );
        observation.is_observed = false;
        let unobserved = state(&observation);
        assert_eq!(unobserved.ready("x"), 2);
        assert_eq!(
            unobserved.remaining_ready("x"),
            0,
            "any group may be removed"
        );
        assert!(!unobserved.is_observed);
    }

    /// Builds the state of 3 ready groups of the sub-role `x`.
    fn three_groups() -> SubRoleState {
        SubRoleState {
            replicas: 3,
            current_counts: counts(r#"{"x":3}"#),
            groups: (0..3)
                .map(|key| (key, LabeledGroup::ready(Some("x".into()))))
                .collect(),
            ..SubRoleState::default()
        }
    }

    #[test]
    fn groups_that_await_min_ready_seconds_or_removal_are_not_available() {
        let mut state = three_groups();
        state.not_yet_available.insert(0);
        state.groups.get_mut(&1).unwrap().will_remain = false;
        assert_eq!(state.available("x"), 1);
    }

    #[test]
    fn terminating_group_cannot_remain() {
        let mut state = three_groups();
        state.groups.get_mut(&0).unwrap().is_terminating = true;
        assert_eq!(state.candidates(&counts(r#"{"x":3}"#).unwrap()).count(), 2);
    }

    #[test]
    fn scale_down_of_a_replica_set_may_cost_a_ready_group_wherever_the_unready_one_is() {
        let mut state = three_groups();
        state.is_hash = true;
        state.groups.get_mut(&2).unwrap().is_ready = false;
        assert_eq!(state.floor_at(&counts(r#"{"x":2}"#).unwrap()).get("x"), 1);
    }
}
