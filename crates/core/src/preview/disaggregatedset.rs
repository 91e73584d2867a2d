//! Predicts the effect of a DisaggregatedSet change on each slice (one copy of all roles).
//!
//! Uses the same planner as the controller, but reads readiness from each child's status instead of
//! its pods.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::zip;
use std::sync::Arc;

use lws_api::leaderworkerset::LeaderWorkerSet;
use lws_api::names::ds_annotation::SUBROLE_REPLICAS;

use super::slice::{SliceSimulation, simulate};
use crate::controllers::disaggregatedset::children::{DsChild, DsChildren};
use crate::controllers::disaggregatedset::max_unavailable::MaxUnavailable;
use crate::controllers::disaggregatedset::planner::ReplicaCounts;
use crate::controllers::disaggregatedset::revision::{TargetRevision, without_ineffective_request};
use crate::controllers::disaggregatedset::scalers::initial_replicas;
use crate::controllers::disaggregatedset::slice::{
    ChildSummary, Slice, SlicePacing, SliceTurns, planner_input,
};
use crate::controllers::disaggregatedset::sub_roles::{self, SubRoleState};
use crate::controllers::disaggregatedset::targets::{self, RoleTarget, ScalingUnit};
use crate::model::numbers::unsigned;
use crate::model::{Ds, Lws};
use crate::resources::child_lws::{ChildLimits, ChildLws, child_lws};

/// The largest number of groups, over all slices, whose rollout is simulated.
const MAX_GROUPS: u64 = 10_000;

/// The reason why a change cannot be previewed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SlicePreviewError {
    /// The status of the named child does not show which sub-roles its unready groups belong to.
    #[error("{0} has sub-roles, and not all of its groups are ready")]
    Unready(Arc<str>),
    /// The listed roles have no valid replica count, so the controller would change no child.
    #[error("cannot determine the desired replicas of: {0}")]
    Unresolved(String),
    /// The simulation takes time and memory for each requested group.
    #[error("changes are previewed only for sets of up to {MAX_GROUPS} groups")]
    TooLarge,
}

/// The predicted effect on one slice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SlicePreview {
    /// Index of the slice.
    pub slice: u32,
    /// The roles and sub-roles, in the order that all counts use.
    pub roles: Vec<ScalingUnit>,
    /// The predicted change.
    pub outcome: SliceOutcome,
    /// Its position, from 0, among the slices that wait for their turn. `None` if it does not wait.
    pub queue_position: Option<usize>,
}

/// A change to a slice. Counts are groups per role.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SliceOutcome {
    /// The slice is created with these replicas.
    Created(Vec<u64>),
    /// The slice is deleted.
    Removed,
    /// The children are scaled without a rollout.
    Scaled {
        /// Current replicas.
        from: Vec<u64>,
        /// Desired replicas.
        to: Vec<u64>,
    },
    /// The groups are replaced by a rollout.
    Rolled {
        /// Current replicas of all old revisions.
        from: Vec<u64>,
        /// The steps, and the availability during them.
        simulation: SliceSimulation,
    },
    /// The slice already matches the spec.
    Unchanged,
}

/// Previews a spec against the existing children.
///
/// `scaler` looks up `spec.replicas` of a role's scaler. A missing scaler is assumed to have the
/// value that the controller would create it with.
///
/// # Errors
/// Fails if a replica count is unknown, a child with sub-roles is unready, or there are too many
/// groups.
pub fn preview(
    ds: &Ds,
    children: &DsChildren,
    scaler: impl Fn(&ScalingUnit) -> Option<i32>,
) -> Result<Vec<SlicePreview>, SlicePreviewError> {
    let effective = without_ineffective_request(ds, children, &[], true);
    let ds = effective.as_ref().unwrap_or(ds);
    let revision = TargetRevision::resolve(ds, children).revision;
    let initial =
        |unit: &_| i32::try_from(initial_replicas(ds, children, &revision, unit, &scaler)).ok();
    let roles = resolved(ds, |unit| scaler(unit).or_else(|| initial(unit)))?;
    let desired = unsigned(ds.spec.slices());
    // The creation of a DisaggregatedSet is not simulated, so only its slices count towards the
    // limit.
    check_size(total_groups(
        ds,
        if children.is_empty() { &[] } else { &roles },
    ))?;
    let groups = |child: &DsChild| {
        sub_roles::recorded_replicas(child).map_or(child.replicas().into(), |counts| counts.sum())
    };
    check_size(children.list.iter().map(groups).sum())?;
    let present = children.list.iter().map(|child| child.slice);
    let slices: BTreeSet<u32> = present.chain(0..desired).collect();
    let mut observed = Vec::new();
    for &index in &slices {
        let summaries: Result<Vec<_>, SlicePreviewError> =
            children.in_slice(index).map(summarize).collect();
        observed.push(slice(ds, &revision, &roles, summaries?));
    }
    Ok(preview_slices(ds, slices, &observed))
}

/// Previews a change without a cluster. Assumes that all groups of `old` are ready and that each of
/// its scalers has 1 replica.
///
/// # Errors
/// Fails if a replica count is invalid or there are too many groups.
pub fn preview_from_steady_state(
    old: &Ds,
    new: &Ds,
) -> Result<Vec<SlicePreview>, SlicePreviewError> {
    let current = TargetRevision::resolve(old, &DsChildren::default());
    let before = resolved(old, |_| Some(1))?;
    let running = first_slice(old, &current, &before);
    let target = TargetRevision::resolve(new, &running).revision;
    let scaler = |unit: &ScalingUnit| {
        let mut units = before.iter().flat_map(|role| &role.units);
        let found = units.find(|found| found.is_external && found.key == *unit)?;
        i32::try_from(found.replicas).ok()
    };
    let after = resolved(new, |unit| {
        i32::try_from(initial_replicas(new, &running, &target, unit, scaler)).ok()
    })?;
    check_size(total_groups(old, &before).max(total_groups(new, &after)))?;
    let slices = |ds: &Ds| unsigned(ds.spec.slices());
    let indexes = 0..slices(old).max(slices(new));
    let observed = indexes.clone().map(|index| {
        let children = if index < slices(old) {
            before
                .iter()
                .map(|role| ready_child(&current.revision, role))
                .collect()
        } else {
            Vec::new()
        };
        Slice {
            max_unavailable: MaxUnavailable::from_roles(&before).into(),
            ..slice(new, &target, &after, children)
        }
    });
    Ok(preview_slices(new, indexes, &Vec::from_iter(observed)))
}

/// Previews `slices`, whose ascending `indexes` include every desired one.
fn preview_slices(
    ds: &Ds,
    indexes: impl IntoIterator<Item = u32>,
    slices: &[Slice],
) -> Vec<SlicePreview> {
    let desired = unsigned(ds.spec.slices());
    let kept = usize::try_from(desired)
        .ok()
        .and_then(|count| slices.get(..count));
    let turns = SliceTurns::decide(kept.unwrap_or(slices), SlicePacing::from_spec(&ds.spec));
    zip(indexes, slices)
        .enumerate()
        .map(|(position, (index, slice))| {
            let (roles, outcome) = if index < desired {
                preview_slice(slice)
            } else {
                (Vec::new(), SliceOutcome::Removed)
            };
            SlicePreview {
                slice: index,
                roles,
                outcome,
                queue_position: turns.queue.iter().position(|waiting| *waiting == position),
            }
        })
        .collect()
}

/// Counts the groups of all slices. An empty slice counts as one.
fn total_groups(ds: &Ds, roles: &[RoleTarget]) -> u64 {
    let per_slice: u64 = roles.iter().map(|role| role.replicas).sum();
    per_slice
        .max(1)
        .saturating_mul(ds.spec.slices().unsigned_abs().into())
}

fn check_size(groups: u64) -> Result<(), SlicePreviewError> {
    if groups > MAX_GROUPS {
        return Err(SlicePreviewError::TooLarge);
    }
    Ok(())
}

/// Builds the children of slice 0 as they exist outside a rollout. The controller's own functions
/// can then tell whether a new spec keeps them, and at which size a new scaler starts.
fn first_slice(ds: &Ds, current: &TargetRevision, targets: &[RoleTarget]) -> DsChildren {
    let children = ds
        .spec
        .roles
        .iter()
        .zip(targets)
        .filter_map(|(role, target)| {
            let replicas = u32::try_from(target.replicas).ok()?;
            let body = child_lws(&ChildLws {
                ds,
                role,
                slice: 0,
                revision: &current.revision,
                content_hash: Some(&current.hash),
                replicas,
                initial_replicas: replicas,
                limits: ChildLimits::DEFAULT,
            });
            let mut lws: LeaderWorkerSet = serde_json::from_value(body).ok()?;
            if role.has_sub_roles() {
                let annotations = lws.metadata.annotations.get_or_insert_default();
                annotations.insert(
                    SUBROLE_REPLICAS.to_owned(),
                    target.sub_role_counts().to_json(),
                );
            }
            DsChild::from_lws(&Arc::new(Lws::from(lws)))
        });
    DsChildren {
        list: children.collect(),
        without_slice: Vec::new(),
    }
}

/// Resolves the desired replicas and rollout limits of each role.
fn resolved(
    ds: &Ds,
    scaler: impl Fn(&ScalingUnit) -> Option<i32>,
) -> Result<Vec<RoleTarget>, SlicePreviewError> {
    let desired = targets::desired_roles(&ds.spec, scaler);
    targets::targets(&ds.spec, &desired)
        .ok_or_else(|| SlicePreviewError::Unresolved(targets::unresolved(&desired).join(", ")))
}

fn slice(ds: &Ds, revision: &str, roles: &[RoleTarget], children: Vec<ChildSummary>) -> Slice {
    Slice {
        policy: ds.spec.scale_down_policy(),
        scale_up_policy: ds.spec.scale_up_policy(),
        revision: revision.into(),
        roles: roles.to_vec(),
        max_unavailable: MaxUnavailable::recorded(ds).into(),
        children,
        is_soaking: false,
        stop: None,
    }
}

/// Summarizes a child from its status and annotations.
fn summarize(child: &DsChild) -> Result<ChildSummary, SlicePreviewError> {
    let mut summary = ChildSummary::new(child);
    let ready = u64::from(unsigned(child.lws.status.ready_replicas)).min(summary.replicas);
    let unready = summary.replicas - ready;
    summary.counts = Some(ReplicaCounts {
        initial: summary.initial.unwrap_or(summary.replicas),
        replicas: summary.replicas,
        ready,
        committed: ready,
        unready,
        // The status does not show which groups are unready. Assume that they are the newest, as
        // after a scale-up, so that a scale-down removes them first.
        unready_tail: unready,
        ..ReplicaCounts::default()
    });
    if let Some(counts) = sub_roles::recorded_replicas(child) {
        if ready < summary.replicas {
            return Err(SlicePreviewError::Unready(summary.name));
        }
        let baseline = sub_roles::recorded_baseline(child).unwrap_or_else(|| counts.clone());
        summary.sub_role_state = Some(Ok(SubRoleState::all_ready(counts, baseline)));
    }
    Ok(summary)
}

fn ready_child(revision: &str, role: &RoleTarget) -> ChildSummary {
    let groups = role.replicas;
    let counts = role.sub_role_counts();
    ChildSummary {
        name: format!("{revision}-{}", role.role).into(),
        role: role.role.clone(),
        revision: revision.into(),
        replicas: groups,
        initial: Some(groups),
        counts: Some(ReplicaCounts::all_ready(groups)),
        sub_role_state: counts
            .non_empty()
            .map(|counts| Ok(SubRoleState::all_ready(counts.clone(), counts))),
        ..ChildSummary::default()
    }
}

/// Returns the roles and sub-roles of a desired slice, and its change.
fn preview_slice(slice: &Slice) -> (Vec<ScalingUnit>, SliceOutcome) {
    let live = || slice.children.iter().filter(|child| !child.is_terminating);
    if live().any(|child| child.revision != slice.revision) {
        return preview_rollout(slice);
    }
    let (roles, from, to) = replica_changes(slice);
    let outcome = if live().next().is_none() {
        SliceOutcome::Created(to)
    } else if from == to {
        SliceOutcome::Unchanged
    } else {
        SliceOutcome::Scaled { from, to }
    };
    (roles, outcome)
}

/// Returns the roles and sub-roles with their current and desired replicas. Those of the spec come
/// first, followed by the removed ones.
fn replica_changes(slice: &Slice) -> (Vec<ScalingUnit>, Vec<u64>, Vec<u64>) {
    let mut present: BTreeMap<ScalingUnit, u64> = BTreeMap::new();
    for child in slice.children.iter().filter(|child| !child.is_terminating) {
        for (key, groups) in child.replicas_by_unit() {
            *present.entry(key).or_default() += groups;
        }
    }
    let mut changes = Vec::new();
    for unit in slice.roles.iter().flat_map(|role| &role.units) {
        let groups = present.remove(&unit.key).unwrap_or_default();
        changes.push((unit.key.clone(), groups, unit.replicas));
    }
    changes.extend(present.into_iter().map(|(key, groups)| (key, groups, 0)));
    changes.into_iter().collect()
}

fn preview_rollout(slice: &Slice) -> (Vec<ScalingUnit>, SliceOutcome) {
    let (roles, rollout) = planner_input(slice);
    let outcome = match rollout {
        Some(rollout) => SliceOutcome::Rolled {
            from: (0..roles.len())
                .map(|role| rollout.old_replicas(role))
                .collect(),
            simulation: simulate(rollout),
        },
        None => SliceOutcome::Unchanged,
    };
    (roles, outcome)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::controllers::disaggregatedset::tests::fixture::{
        built_child, child, huge, nginx, owned,
    };

    fn new_image() -> Value {
        json!({"leaderWorkerTemplate": {"workerTemplate": {"spec": {"containers": [{"name": "nginx", "image": "nginx:1.28"}]}}}})
    }

    fn outcomes(old: &Ds, new: &Ds) -> Vec<SliceOutcome> {
        let previews = preview_from_steady_state(old, new).unwrap();
        previews.into_iter().map(|slice| slice.outcome).collect()
    }

    /// Returns an old revision with one ready `prefill` group and the given `decode` child.
    fn old_children(decode: Value) -> DsChildren {
        let prefill = json!({"spec": {"replicas": 1}, "status": {"readyReplicas": 1}});
        let old = |role: &str, patch: Value| child("nginx-disagg", 0, "old", role, patch);
        owned(vec![old("prefill", prefill), old("decode", decode)])
    }

    /// Asserts that the only slice is rolled out, with `replicas` groups before and afterwards.
    fn assert_rolled(previews: &[SlicePreview], replicas: &[u64]) {
        assert_eq!(previews.len(), 1);
        let SliceOutcome::Rolled { from, simulation } = &previews[0].outcome else {
            panic!("{previews:?}");
        };
        assert_eq!(*from, replicas);
        assert_eq!(simulation.steps.last().unwrap().target, replicas);
    }

    #[test]
    fn distinguishes_no_change_scaling_and_rollout() {
        let old = nginx(json!({}), json!({}));
        assert_eq!(outcomes(&old, &old), [SliceOutcome::Unchanged]);
        let scaled = outcomes(&old, &nginx(json!({"replicas": 3}), json!({})));
        let (from, to) = (vec![1, 2], vec![3, 2]);
        assert_eq!(scaled, [SliceOutcome::Scaled { from, to }]);
        let rolled = outcomes(&old, &nginx(new_image(), json!({})));
        let [SliceOutcome::Rolled { from, simulation }] = rolled.as_slice() else {
            panic!("{rolled:?}");
        };
        assert_eq!(*from, [1, 2]);
        assert_eq!(simulation.steps.last().unwrap().target, [1, 2]);
        assert_eq!(simulation.min_serving, [1, 1]);
    }

    #[test]
    fn moving_placement_to_the_field_changes_nothing() {
        let key = lws_api::names::annotation::EXCLUSIVE_TOPOLOGY;
        let policy = json!({"type": "ExclusiveTopology", "topology": "rack"});
        let mut old = nginx(json!({}), json!({}));
        let mut new = old.clone();
        old.spec.roles[0].metadata =
            serde_json::from_value(json!({"annotations": {key: "rack"}})).unwrap();
        new.spec.roles[0].spec.as_mut().unwrap().placement_policy =
            serde_json::from_value(policy).unwrap();
        assert_eq!(outcomes(&old, &new), [SliceOutcome::Unchanged]);
    }

    #[test]
    fn previews_an_immediate_scale_up() {
        let old = nginx(json!({}), json!({}));
        for (policy, first_step) in [("Deferred", [0, 1]), ("Immediate", [0, 6])] {
            let mut new = nginx(new_image(), json!({"replicas": 8}));
            let policy = json!({"scaleUpDuringRollout": policy});
            new.spec.scaling_policy = serde_json::from_value(policy).unwrap();
            let [SliceOutcome::Rolled { simulation, .. }] = &outcomes(&old, &new)[..] else {
                panic!("no rollout");
            };
            assert_eq!(simulation.steps[0].target, first_step);
            assert_eq!(simulation.steps.last().unwrap().target, [1, 8]);
        }
    }

    #[test]
    fn restart_limit_starts_no_rollout() {
        let limited = json!({"leaderWorkerTemplate": {"maxGroupRestarts": 3}});
        let (old, new) = (nginx(json!({}), json!({})), nginx(limited, json!({})));
        assert_eq!(outcomes(&old, &new), [SliceOutcome::Unchanged]);
    }

    #[test]
    fn previews_added_and_removed_slices() {
        let one = nginx(json!({}), json!({}));
        let mut two = one.clone();
        two.spec.slices = Some(2);
        assert_eq!(
            outcomes(&one, &two),
            [SliceOutcome::Unchanged, SliceOutcome::Created(vec![1, 2])]
        );
        assert_eq!(
            outcomes(&two, &one),
            [SliceOutcome::Unchanged, SliceOutcome::Removed]
        );
    }

    #[test]
    fn previews_against_existing_children() {
        let ds = nginx(json!({}), json!({}));
        let created = preview(&ds, &DsChildren::default(), |_| None).unwrap();
        assert_eq!(created[0].outcome, SliceOutcome::Created(vec![1, 2]));
        let decode = json!({"spec": {"replicas": 2}, "status": {"readyReplicas": 1}});
        let previews = preview(&ds, &old_children(decode), |_| None).unwrap();
        assert_rolled(&previews, &[1, 2]);
    }

    #[test]
    fn invalid_scaler_value_is_an_error() {
        let mut ds = nginx(json!({}), json!({}));
        let external = json!({"mode": "External"});
        ds.spec.roles[0].scaling = serde_json::from_value(external).unwrap();
        let result = preview(&ds, &DsChildren::default(), |_| Some(-1));
        assert_eq!(
            result,
            Err(SlicePreviewError::Unresolved("prefill".to_owned()))
        );
        assert!(preview(&ds, &DsChildren::default(), |_| Some(4)).is_ok());
    }

    #[test]
    fn renamed_external_role_inherits_the_size() {
        let old = nginx(json!({}), json!({}));
        let mut new = old.clone();
        new.spec.roles[1].name = "generate".into();
        new.spec.roles[1].scaling = serde_json::from_value(json!({"mode": "External"})).unwrap();
        let [SliceOutcome::Rolled { simulation, .. }] = &outcomes(&old, &new)[..] else {
            panic!("no rollout");
        };
        assert_eq!(simulation.steps.last().unwrap().target, [1, 2, 0]);
    }

    #[test]
    fn switching_to_external_scaling_preserves_the_size() {
        let old = nginx(json!({}), json!({}));
        let mut new = old.clone();
        new.spec.roles[1].scaling = serde_json::from_value(json!({"mode": "External"})).unwrap();
        assert_eq!(outcomes(&old, &new), [SliceOutcome::Unchanged]);
        let decode = json!({"spec": {"replicas": 5}, "status": {"readyReplicas": 5}});
        let previews = preview(&new, &old_children(decode), |_| None).unwrap();
        assert_rolled(&previews, &[1, 5]);
        new.spec.roles[1].sub_roles = serde_json::from_value(json!([
            {"name": "long", "replicas": 1}, {"name": "short", "scaling": {"mode": "External"}},
        ]))
        .unwrap();
        new.spec.roles[1].scaling = None;
        let previews = preview_from_steady_state(&old, &new).unwrap();
        assert!(
            matches!(&previews[0].outcome, SliceOutcome::Scaled { to, .. } if *to == [1, 1, 1, 0]),
            "{previews:?}"
        );
    }

    fn sub_roles() -> Value {
        json!([{"name": "long", "replicas": 1}, {"name": "short", "replicas": 1}])
    }

    fn with_sub_roles(patch: Value) -> Ds {
        let mut ds = nginx(patch, json!({}));
        ds.spec.roles[1].sub_roles = serde_json::from_value(sub_roles()).unwrap();
        ds
    }

    #[test]
    fn previews_each_sub_role() {
        let old = with_sub_roles(json!({}));
        let previews = preview_from_steady_state(&old, &with_sub_roles(new_image())).unwrap();
        let roles: Vec<String> = previews[0]
            .roles
            .iter()
            .map(ScalingUnit::to_string)
            .collect();
        assert_eq!(roles, ["prefill", "decode/long", "decode/short"]);
        assert_rolled(&previews, &[1, 1, 1]);
        assert_eq!(outcomes(&old, &old), [SliceOutcome::Unchanged]);
        let whole = nginx(json!({}), json!({}));
        let (from, to) = (vec![1, 0, 0, 2], vec![1, 1, 1, 0]);
        assert_eq!(outcomes(&whole, &old), [SliceOutcome::Scaled { from, to }]);
    }

    #[test]
    fn sub_role_that_switches_to_external_scaling_keeps_its_size() {
        let mut old = with_sub_roles(json!({}));
        let mut new = old.clone();
        old.spec.roles[1].sub_roles.as_mut().unwrap()[1].replicas = Some(3);
        for sub_role in new.spec.roles[1].sub_roles.iter_mut().flatten() {
            sub_role.scaling = serde_json::from_value(json!({"mode": "External"})).unwrap();
        }
        assert_eq!(outcomes(&old, &new), [SliceOutcome::Unchanged]);
    }

    #[test]
    fn unready_child_with_sub_roles_is_an_error() {
        let ds = with_sub_roles(json!({}));
        let running = |ready: i32| {
            let counts = json!({SUBROLE_REPLICAS: r#"{"long":1,"short":1}"#});
            let patch = json!({"metadata": {"annotations": counts}, "spec": {"replicas": 2}, "status": {"readyReplicas": ready}});
            old_children(patch)
        };
        let previews = preview(&ds, &running(2), |_| None).unwrap();
        assert!(
            matches!(&previews[0].outcome, SliceOutcome::Rolled { from, .. } if *from == [1, 1, 1])
        );
        let result = preview(&ds, &running(1), |_| None);
        assert!(
            matches!(result, Err(SlicePreviewError::Unready(_))),
            "{result:?}"
        );
    }

    #[test]
    fn huge_change_is_not_simulated() {
        let (old, new) = (huge(50, "a"), huge(50, "b"));
        assert_eq!(
            preview_from_steady_state(&old, &new),
            Err(SlicePreviewError::TooLarge)
        );
        let mut children = DsChildren::default();
        assert_eq!(preview(&new, &children, |_| None).unwrap().len(), 50);
        assert_eq!(
            preview(&huge(i32::MAX, "a"), &children, |_| None),
            Err(SlicePreviewError::TooLarge)
        );
        children.list.push(built_child(&old, 0, "old", "r0"));
        assert_eq!(
            preview(&new, &children, |_| None),
            Err(SlicePreviewError::TooLarge)
        );
    }
}
