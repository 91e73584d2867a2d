//! A child set as far as its division goes: the counts that its annotations hold, and the labels of its groups.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use lws_api::leaderworkerset::GroupIdentity;
use lws_api::names::{ds_annotation, ds_label};

use super::{Counts, CountsError};
use crate::controllers::disaggregatedset::children::Child;
use crate::controllers::disaggregatedset::readiness::{Group, Observation};

/// A child set, as far as its division goes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Routing {
    /// Its wanted groups.
    pub spec: u64,
    /// Annotation `initial-replicas`; `None` when missing or invalid.
    pub initial: Option<u64>,
    /// Annotation `subrole-replicas`: groups issued to each sub-role.
    pub issued: Option<Counts>,
    /// Annotation `initial-subrole-replicas`.
    pub baseline: Option<Counts>,
    /// Annotation `subrole-plan`, or the older `subrole-scale-plan`: an accepted reduction that is not done yet.
    pub plan: Option<Counts>,
    /// Ready groups that each sub-role keeps under the plan, if the plan records them.
    pub ready_floor: Option<Counts>,
    /// The set has Hash identity, so a ReplicaSet chooses the groups to remove.
    pub is_hash: bool,
    /// Groups whose leader is marked for removal by its deletion cost.
    pub marked: BTreeSet<u64>,
    /// The set and its leader workload have taken up the wanted groups.
    pub is_observed: bool,
    /// The groups, by the key of [`Routing::keyed`].
    pub groups: BTreeMap<u64, RoutedGroup>,
}

/// A group of a divided set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RoutedGroup {
    /// The label of its leader, which is authoritative (SRL-14).
    pub sub_role: Option<Arc<str>>,
    /// All of its pods have the label of the leader.
    pub is_coherent: bool,
    /// RDY-3.
    pub is_ready: bool,
    /// RDY-5: it is committed, if it is Ready.
    pub is_staying: bool,
    /// Its leader is terminating or finished.
    pub is_ending: bool,
}

impl Routing {
    /// Section 12.2: how `child` is divided, whose groups are `seen`.
    ///
    /// # Errors
    /// Counts that nothing can be planned with.
    pub fn of(child: &Child, seen: &Observation) -> Result<Self, CountsError> {
        let annotations = &child.lws.meta.annotations;
        let counts = |key| annotations.get(key).map(Counts::parse).transpose();
        let plan = annotations
            .get(ds_annotation::SUBROLE_PLAN)
            .or_else(|| annotations.get(ds_annotation::SUBROLE_SCALE_PLAN));
        let (plan, ready_floor) = plan.map(Counts::parse_plan).transpose()?.unzip();
        let marked = Self::keyed(child, seen).filter(|(_, group)| {
            !group
                .leader
                .meta
                .annotation(ds_annotation::ORIGINAL_DELETION_COST)
                .is_empty()
        });
        Ok(Self {
            spec: child.replicas().into(),
            initial: child.initial_replicas().map(Into::into),
            issued: counts(ds_annotation::SUBROLE_REPLICAS)?,
            baseline: counts(ds_annotation::INITIAL_SUBROLE_REPLICAS)?,
            plan,
            is_observed: seen.is_acknowledged,
            ready_floor: ready_floor.flatten(),
            is_hash: child.lws.spec.group_identity() == GroupIdentity::Hash,
            marked: marked.map(|(key, _)| key).collect(),
            groups: Self::keyed(child, seen)
                .map(|(key, group)| (key, RoutedGroup::of(group, seen)))
                .collect(),
        })
    }

    /// Pairs each group with its key: the ordinal, or with Hash identity its position in `seen`.
    pub fn keyed<'a>(
        child: &'a Child,
        seen: &'a Observation,
    ) -> impl Iterator<Item = (u64, &'a Group)> {
        (0..).zip(&seen.groups).filter_map(|(position, group)| {
            match child.lws.spec.group_identity() {
                GroupIdentity::Hash => Some((position, group)),
                GroupIdentity::Ordinal => Some((group.ordinal?.into(), group)),
            }
        })
    }

    /// Returns how many of the current replicas remain at `counts`.
    pub(super) fn retained(&self, counts: &Counts) -> u64 {
        self.spec.min(counts.sum())
    }

    /// Lists the active groups that can remain at `counts`. A StatefulSet keeps its lowest ordinals.
    pub(super) fn candidates(&self, counts: &Counts) -> impl Iterator<Item = (u64, &RoutedGroup)> {
        let end = if self.is_hash {
            u64::MAX
        } else {
            self.retained(counts)
        };
        let groups = self.groups.range(..end).map(|(key, group)| (*key, group));
        groups.filter(|(_, group)| !group.is_ending)
    }

    /// Counts the healthy groups that can remain at `counts`.
    pub fn healthy_candidates(&self, counts: &Counts) -> u64 {
        self.candidates(counts)
            .map(|(_, group)| u64::from(group.is_healthy()))
            .sum()
    }

    /// Returns the healthy groups of each sub-role minus those that its reduction to `counts` can take.
    pub fn floor_at(&self, counts: &Counts) -> Counts {
        // A StatefulSet first removes the unready groups above its highest ready one.
        let ready = self
            .groups
            .range(..self.spec)
            .filter(|(_, group)| group.is_ready);
        let unready_below = (0_u64..)
            .zip(ready)
            .map(|(position, (ordinal, _))| ordinal - position)
            .max()
            .unwrap_or(0);
        counts.map(|name, count| {
            let issued = self.issued.as_ref().map_or(0, |issued| issued.get(name));
            let (ready, healthy) = self.ready(name);
            let unready_above = if self.is_hash {
                0
            } else {
                issued.saturating_sub(ready + unready_below)
            };
            let lost = issued.saturating_sub(count + unready_above);
            healthy.saturating_sub(lost).min(count)
        })
    }

    /// SRL-4: Ready groups of a sub-role, all of them and those that stay.
    pub fn ready(&self, sub_role: &str) -> (u64, u64) {
        let groups = self.groups.values();
        let of_it = groups.filter(|group| {
            group.is_coherent && group.is_ready && group.sub_role.as_deref() == Some(sub_role)
        });
        of_it.fold((0, 0), |(raw, committed), group| {
            (raw + 1, committed + u64::from(group.is_staying))
        })
    }
}

impl RoutedGroup {
    pub(super) fn is_healthy(&self) -> bool {
        self.is_ready && self.is_staying
    }

    fn of(group: &Group, seen: &Observation) -> Self {
        let label = group.leader.meta.label(ds_label::SUBROLE);
        Self {
            sub_role: (!label.is_empty()).then(|| label.into()),
            is_coherent: group.is_coherent(),
            is_ready: group.is_ready,
            is_staying: seen.is_acknowledged && group.is_staying,
            is_ending: !group.is_active(),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::controllers::disaggregatedset::tests::fixture::{child, labelled_group};

    fn divided(annotations: Value) -> Child {
        let patch = json!({"metadata": {"annotations": annotations}, "spec": {"replicas": 3}});
        child("pd", 0, "r", "a", patch)
    }

    fn counts(text: &str) -> Option<Counts> {
        Some(Counts::parse(text).expect("counts"))
    }

    fn seen(groups: Vec<Group>) -> Observation {
        Observation {
            groups,
            is_acknowledged: true,
            is_behind: false,
            replicas: 3,
            unschedulable_since: None,
        }
    }

    #[test]
    fn dsr_12_2_the_division_is_what_the_annotations_hold() {
        let child = divided(json!({
            ds_annotation::INITIAL_REPLICAS: "5",
            ds_annotation::SUBROLE_REPLICAS: r#"{"x":1,"y":2}"#,
            ds_annotation::INITIAL_SUBROLE_REPLICAS: r#"{"x":2,"y":3}"#,
            ds_annotation::SUBROLE_SCALE_PLAN: r#"{"x":1,"y":1}"#,
        }));
        let routing = Routing::of(&child, &seen(vec![])).expect("a routing");
        let expected = Routing {
            spec: 3,
            initial: Some(5),
            issued: counts(r#"{"x":1,"y":2}"#),
            baseline: counts(r#"{"x":2,"y":3}"#),
            plan: counts(r#"{"x":1,"y":1}"#),
            is_observed: true,
            ..Routing::default()
        };
        assert_eq!(routing, expected);
        let both = divided(json!({
            ds_annotation::SUBROLE_PLAN: r#"{"x":0}"#,
            ds_annotation::SUBROLE_SCALE_PLAN: r#"{"x":1}"#,
        }));
        let routing = Routing::of(&both, &seen(vec![])).expect("a routing");
        assert_eq!(routing.plan, counts(r#"{"x":0}"#), "the newer key counts");
    }

    #[test]
    fn dsr_12_2_unusable_counts_are_an_error_whichever_annotation_holds_them() {
        for key in [
            ds_annotation::SUBROLE_REPLICAS,
            ds_annotation::INITIAL_SUBROLE_REPLICAS,
            ds_annotation::SUBROLE_PLAN,
            ds_annotation::SUBROLE_SCALE_PLAN,
        ] {
            let routing = Routing::of(&divided(json!({key: "x"})), &seen(vec![]));
            assert_eq!(routing, Err(CountsError::Malformed), "{key}");
        }
    }

    #[test]
    fn dsr_srl_4_only_coherent_ready_groups_count_for_a_sub_role() {
        let broken = Group {
            is_ready: false,
            ..labelled_group("c", 3, &["x"])
        };
        let leaving = Group {
            is_staying: false,
            ..labelled_group("c", 2, &["x"])
        };
        let groups = vec![
            labelled_group("c", 0, &["x", "x"]),
            labelled_group("c", 1, &["x", "y"]),
            leaving,
            broken,
            labelled_group("c", 4, &[""]),
        ];
        let routing = |seen: &Observation| Routing::of(&divided(json!({})), seen).expect("counts");
        let mut seen = seen(groups);
        let acknowledged = routing(&seen);
        assert_eq!(acknowledged.ready("x"), (2, 1));
        assert_eq!(acknowledged.ready("y"), (0, 0), "the leader's label counts");
        assert_eq!(acknowledged.groups[&4].sub_role, None);
        assert!(acknowledged.groups[&4].is_coherent && !acknowledged.groups[&1].is_coherent);
        seen.is_acknowledged = false;
        let lowered = routing(&seen);
        assert_eq!(lowered.ready("x"), (2, 0), "which group goes is not known");
        assert!(!lowered.is_observed);
    }
}
