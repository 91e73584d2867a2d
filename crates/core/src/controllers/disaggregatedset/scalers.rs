//! Matches DisaggregatedSetRoleScalers to externally scaled roles and sub-roles.
//!
//! A scaler is identified by its owner and labels. Its name is ambiguous: `ds-a-b` could belong to
//! role `a-b` or to sub-role `b` of role `a`.

use std::collections::BTreeMap;
use std::sync::Arc;

use lws_api::disaggregatedset::{Role, ScalingMode};

use super::children::{DsChild, DsChildren};
use super::sub_roles::{self, SubRoleCounts, distribute};
use super::targets::{ScalingUnit, external_units};
use crate::model::rename::{RoleContent, has_scaler, previous_names};
use crate::model::{Ds, RoleScaler};
use crate::resources::role_scaler::name;

/// The scalers that a DisaggregatedSet controls, excluding terminating ones.
///
/// A *scaler* is a DisaggregatedSetRoleScaler: the object through whose `/scale` subresource an
/// autoscaler sets the replicas of one [unit](ScalingUnit).
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Scalers {
    usable: BTreeMap<ScalingUnit, Arc<RoleScaler>>,
    obsolete: Vec<Arc<RoleScaler>>,
}

impl Scalers {
    /// Sorts the scalers in `found` into usable and obsolete ones. If several have the labels of
    /// one unit, the first is used. The others are not deleted, because an autoscaler may target
    /// one of them. Test: `second_scaler_of_a_role_is_neither_used_nor_obsolete`.
    pub fn new(ds: &Ds, found: &[Arc<RoleScaler>]) -> Self {
        let mut scalers = Self::default();
        // Labels alone do not permit a deletion, and a terminating scaler needs none.
        // Test: `foreign_and_terminating_scalers_count_as_missing`.
        let owned = found.iter().filter(|scaler| {
            scaler.meta.is_controlled_by(&ds.meta.uid) && !scaler.meta.is_terminating()
        });
        let units = external_units(&ds.spec);
        for scaler in owned {
            let key = scaling_unit(scaler);
            if units.contains(&key) {
                scalers.usable.entry(key).or_insert_with(|| scaler.clone());
            } else {
                scalers.obsolete.push(scaler.clone());
            }
        }
        scalers
    }

    /// Lists the scalers whose role or sub-role is externally scaled.
    pub fn usable(&self) -> impl Iterator<Item = (&ScalingUnit, &Arc<RoleScaler>)> {
        self.usable.iter()
    }

    /// Returns `spec.replicas` of the scaler for `unit`, if there is one.
    pub fn replicas(&self, unit: &ScalingUnit) -> Option<i32> {
        self.usable.get(unit).map(|scaler| scaler.replicas)
    }

    /// Like [`Self::replicas`], but also for a unit whose scaler is [obsolete](Self::obsolete),
    /// so that its replacement can take over the replicas.
    /// Test: `new_scaler_inherits_from_the_removed_scaler_among_several_renames`.
    pub fn last_replicas(&self, unit: &ScalingUnit) -> Option<i32> {
        let mut obsolete = self.obsolete.iter();
        match obsolete.find(|scaler| scaling_unit(scaler) == *unit) {
            Some(scaler) => Some(scaler.replicas),
            None => self.replicas(unit),
        }
    }

    /// Returns the scalers whose role or sub-role was removed or is now `Static`.
    /// Test: `scalers_of_static_or_removed_roles_are_obsolete`.
    pub fn obsolete(&self) -> &[Arc<RoleScaler>] {
        &self.obsolete
    }

    /// Lists the scalers to create and their names, in spec order.
    pub fn missing(&self, ds: &Ds) -> Vec<(ScalingUnit, String)> {
        external_units(&ds.spec)
            .into_iter()
            .filter(|unit| !self.usable.contains_key(unit))
            .map(|unit| {
                let name = name(&ds.key().name, &unit.role, unit.sub_role.as_deref());
                (unit, name)
            })
            .collect()
    }
}

/// Returns the initial replicas of a new scaler. `scaler` looks up `spec.replicas` of the scaler
/// that a unit had before the latest edit.
///
/// A running role keeps its size, even if it is renamed or its scaler is at 0. A new role starts at
/// 1, because a HorizontalPodAutoscaler does not scale up from 0.
///
/// For example, `decode` has 6 groups, and one edit renames it to `generate` and makes it
/// `External`. The scaler of `generate` starts at 6. Admission denies an edit in which a new scaler
/// could replace several old ones, but two edits can be observed as one. The new scaler then gets
/// the largest of their sizes.
pub fn initial_replicas(
    ds: &Ds,
    children: &DsChildren,
    revision: &str,
    unit: &ScalingUnit,
    scaler: impl Fn(&ScalingUnit) -> Option<i32>,
) -> u32 {
    // Older revisions may still have the names from before an earlier rename.
    let newest = newest(&children.list).map(DsChild::revision);
    let running: BTreeMap<_, _> = children
        .list
        .iter()
        .filter(|child| Some(child.revision()) == newest || child.role() == &*unit.role)
        .map(|child| (child.role(), Some(RoleContent::new(&child.lws.spec))))
        .collect();
    let previous = |name: &str| PreviousRole::new(name, children, &scaler);
    let desired = RoleContent::of_roles(&ds.spec);
    let is_scaled = |name: &str| has_scaler(&ds.spec, name) || !previous(name).scalers.is_empty();
    let role = ds.spec.roles.iter().find(|role| role.name == *unit.role);
    let size = |name: &str| {
        let previous = previous(name);
        if let (Some(role), Some(sub_role)) = (role, unit.sub_role.as_deref()) {
            return initial_sub_role_replicas(role, &previous, revision, sub_role);
        }
        if let Some(scaled) = previous.scalers.get(&None) {
            return *scaled;
        }
        match current_size(&previous.children, revision) {
            // Under a new name, nothing shows that the role's autoscaler can scale up from 0.
            Some(size) if name == &*unit.role => size,
            Some(size) => size.max(1),
            None => 1,
        }
    };
    let names = previous_names(&unit.role, &running, &desired, is_scaled);
    names.into_iter().map(size).max().unwrap_or(1)
}

/// A running role from which a new scaler takes its size.
struct PreviousRole<'a> {
    children: Vec<&'a DsChild>,
    /// The replicas of its scalers, by sub-role. An autoscaler may have changed them since the
    /// children were last scaled.
    scalers: BTreeMap<Option<Arc<str>>, u32>,
}

impl<'a> PreviousRole<'a> {
    fn new(name: &str, all: &'a DsChildren, scaler: impl Fn(&ScalingUnit) -> Option<i32>) -> Self {
        let children: Vec<&DsChild> = all
            .list
            .iter()
            .filter(|child| child.role() == name)
            .collect();
        let mut units = vec![ScalingUnit::new(name, None)];
        for counts in children
            .iter()
            .filter_map(|child| sub_roles::recorded_replicas(child))
        {
            units.extend(
                counts
                    .iter()
                    .map(|(sub_role, _)| ScalingUnit::new(name, Some(&**sub_role))),
            );
        }
        let scalers = units
            .into_iter()
            .filter_map(|unit| {
                let replicas = u32::try_from(scaler(&unit)?).ok()?;
                Some((unit.sub_role, replicas))
            })
            .collect();
        Self { children, scalers }
    }
}

fn newest<'a>(children: impl IntoIterator<Item = &'a DsChild>) -> Option<&'a DsChild> {
    children
        .into_iter()
        .max_by_key(|child| child.lws.meta.creation_timestamp)
}

/// Returns the full size of a role, or `None` if it has no child.
///
/// Prefers `initial-replicas` of the target revision, then of the newest one. The sum of
/// `spec.replicas` is the last resort, because a rollout surges above and retires below the size.
fn current_size(role_children: &[&DsChild], revision: &str) -> Option<u32> {
    let newest = newest(role_children.iter().copied())?;
    let intended = |revision| {
        let baselines: Vec<u32> = role_children
            .iter()
            .filter(|child| child.revision() == revision)
            .filter_map(|child| child.initial_replicas())
            .collect();
        if baselines.is_empty() {
            return None;
        }
        Some(sum(baselines.into_iter()))
    };
    let current = || sum(role_children.iter().map(|child| child.replicas()));
    let intended = intended(revision).or_else(|| intended(newest.revision()));
    Some(intended.unwrap_or_else(current))
}

/// Returns the initial replicas of a sub-role's scaler. Unless it replaces a scaler at 0, the
/// result is at least 1, because a HorizontalPodAutoscaler does not scale up from 0.
fn initial_sub_role_replicas(
    role: &Role,
    previous: &PreviousRole<'_>,
    revision: &str,
    sub_role: &str,
) -> u32 {
    let role_children = &previous.children;
    // The target's baselines are the full size, even in the middle of a rollout.
    let baselines: Vec<SubRoleCounts> = role_children
        .iter()
        .filter(|child| child.revision() == revision)
        .filter_map(|child| sub_roles::recorded_baseline(child))
        .collect();
    if !baselines.is_empty() {
        return recorded_size(role, previous, &baselines, sub_role);
    }
    // The target has no sub-roles yet, so the groups of the old revisions count.
    let running: Vec<SubRoleCounts> = role_children
        .iter()
        .filter_map(|child| sub_roles::recorded_replicas(child))
        .collect();
    if !running.is_empty() {
        return recorded_size(role, previous, &running, sub_role);
    }
    match current_size(role_children, revision) {
        Some(size) => initial_split(role, size, sub_role),
        None => 1,
    }
}

/// Returns the replicas of the previous scaler of a sub-role, which may be renamed, or else the
/// groups that `recorded` lists for it and at least 1.
fn recorded_size(
    role: &Role,
    previous: &PreviousRole<'_>,
    recorded: &[SubRoleCounts],
    sub_role: &str,
) -> u32 {
    let desired: BTreeMap<&str, ()> = role
        .sub_roles()
        .iter()
        .map(|entry| (&*entry.name, ()))
        .collect();
    let scaled = |name: &str| previous.scalers.get(&Some(Arc::from(name))).copied();
    // Removed sub-roles stay recorded with a count of 0, but have no scaler. If that holds for
    // `sub_role`, it is being added again, so it does not count as running.
    let running = recorded
        .iter()
        .flat_map(SubRoleCounts::iter)
        .map(|(name, count)| (&**name, count))
        .filter(|(name, count)| {
            *count > 0
                || scaled(name).is_some()
                || (*name != sub_role && desired.contains_key(name))
        })
        .map(|(name, _)| (name, ()))
        .collect();
    let size = |name: &str| {
        let counts = recorded.iter().map(|counts| counts.get(name));
        let counts = counts.map(|count| u32::try_from(count).unwrap_or(u32::MAX));
        scaled(name).unwrap_or_else(|| sum(counts).max(1))
    };
    let names = previous_names(sub_role, &running, &desired, |name| scaled(name).is_some());
    names.into_iter().map(size).max().unwrap_or(1)
}

/// Returns the initial replicas of an externally scaled sub-role when a role first gets sub-roles.
///
/// Each such sub-role gets one group. The first by name also gets the rest of the role's `size`
/// groups, so that the role does not shrink. For example, 7 groups with a static sub-role of 2 and
/// the external sub-roles `x` and `y` give 4 to `x` and 1 to `y`.
fn initial_split(role: &Role, size: u32, sub_role: &str) -> u32 {
    let (external, fixed): (Vec<_>, Vec<_>) = role
        .sub_roles()
        .iter()
        .partition(|entry| entry.scaling_mode() == ScalingMode::External);
    let fixed = sum(fixed
        .iter()
        .map(|entry| u32::try_from(entry.replicas()).unwrap_or_default()));
    let one_each: SubRoleCounts = external
        .iter()
        .map(|entry| (entry.name.as_str().into(), 1))
        .collect();
    let share = distribute(&one_each, size.saturating_sub(fixed).into()).get(sub_role);
    u32::try_from(share).unwrap_or(size).max(1)
}

/// Returns the role and sub-role in a scaler's labels.
pub fn scaling_unit(scaler: &RoleScaler) -> ScalingUnit {
    match scaler.target() {
        (role, "") => ScalingUnit::new(role, None),
        (role, sub_role) => ScalingUnit::new(role, Some(sub_role)),
    }
}

/// Adds up replicas, to at most the largest `int32`.
fn sum(numbers: impl Iterator<Item = u32>) -> u32 {
    numbers
        .fold(0, u32::saturating_add)
        .min(i32::MAX.unsigned_abs())
}

#[cfg(test)]
mod tests {
    use lws_api::names::ds_annotation;
    use serde_json::json;

    use super::*;
    use crate::controllers::disaggregatedset::tests::fixture::{
        built_child, child, ds, owned, patched_scaler, scaler,
    };
    use crate::testing::{annotated, terminating};

    fn sample_ds() -> Ds {
        ds(
            "pd",
            json!({"roles": [
                {"name": "a", "scaling": {"mode": "External"}},
                {"name": "b"},
                {"name": "c", "subRoles": [
                    {"name": "s", "replicas": 2},
                    {"name": "x", "scaling": {"mode": "External"}},
                    {"name": "y", "scaling": {"mode": "External"}},
                ]},
            ]}),
        )
    }

    #[test]
    fn foreign_and_terminating_scalers_count_as_missing() {
        let ds = sample_ds();
        let no_owner = json!({"metadata": {"ownerReferences": null}});
        let foreign = patched_scaler("pd", "a", "", no_owner);
        let leaving = patched_scaler("pd", "c", "x", terminating());
        let good = scaler("pd", "c", "y", 5);
        let scalers = Scalers::new(&ds, &[foreign, leaving, good]);
        let missing = scalers.missing(&ds);
        let missing: Vec<_> = missing
            .iter()
            .map(|(unit, name)| format!("{unit} {name}"))
            .collect();
        assert_eq!(missing, ["a pd-a", "c/x pd-c-x"]);
        assert_eq!(scalers.replicas(&ScalingUnit::new("c", Some("y"))), Some(5));
        assert!(scalers.obsolete().is_empty());
    }

    #[test]
    fn scalers_of_static_or_removed_roles_are_obsolete() {
        let ds = sample_ds();
        let of_static = scaler("pd", "b", "", 5);
        let of_removed_role = scaler("pd", "gone", "", 5);
        let scalers = Scalers::new(&ds, &[of_static.clone(), of_removed_role.clone()]);
        assert_eq!(scalers.obsolete(), [of_static, of_removed_role]);
    }

    #[test]
    fn second_scaler_of_a_role_is_neither_used_nor_obsolete() {
        let copy = patched_scaler("pd", "a", "", json!({"metadata": {"name": "pd-copy"}}));
        let scalers = Scalers::new(&sample_ds(), &[scaler("pd", "a", "", 2), copy]);
        assert_eq!(scalers.replicas(&ScalingUnit::new("a", None)), Some(2));
        assert!(scalers.obsolete().is_empty());
    }

    /// Builds a child with this `initial-replicas` annotation and `spec.replicas`.
    fn sized(revision: &str, role: &str, initial: &str, replicas: i32) -> DsChild {
        let mut patch = annotated(ds_annotation::INITIAL_REPLICAS, initial);
        patch["spec"] = json!({"replicas": replicas});
        child("pd", 0, revision, role, patch)
    }

    fn initial(children: Vec<DsChild>, role: &str, sub_role: Option<&str>) -> u32 {
        let unit = ScalingUnit::new(role, sub_role);
        initial_replicas(&sample_ds(), &owned(children), "new", &unit, |_| None)
    }

    #[test]
    fn new_scaler_preserves_the_size_of_its_role() {
        let old = |initial, replicas| sized("old", "a", initial, replicas);
        let new = |initial, replicas| sized("new", "a", initial, replicas);
        for (case, children, expected) in [
            ("no children", vec![], 1),
            ("only another role", vec![sized("new", "b", "9", 9)], 1),
            ("steady state", vec![new("5", 5)], 5),
            ("rollout", vec![old("5", 4), new("5", 2)], 5),
            ("invalid annotation", vec![old("5", 4), new("", 2)], 6),
            ("scaled to zero", vec![new("0", 0)], 0),
            ("removed and added again", vec![old("10", 0)], 10),
        ] {
            assert_eq!(initial(children, "a", None), expected, "{case}");
        }
    }

    #[test]
    fn new_scaler_inherits_the_size_of_a_renamed_role() {
        for (running, size, expected) in [
            (&["was-a", "b", "c"][..], "6", 6),
            (&["was-a", "b", "c"], "0", 1),
            (&["b", "c"], "6", 1),
            (&["was-a", "was-b", "c"], "6", 6),
        ] {
            let children = running.iter().map(|role| sized("old", role, size, 0));
            let actual = initial(children.collect(), "a", None);
            assert_eq!(actual, expected, "{running:?} of size {size}");
        }
    }

    #[test]
    fn new_scaler_inherits_from_the_removed_scaler_among_several_renames() {
        let ds = sample_ds();
        let counts = annotated(
            ds_annotation::SUBROLE_REPLICAS,
            r#"{"was-s":8,"was-x":4,"y":1}"#,
        );
        let children = owned(vec![
            sized("old", "was-a", "3", 3),
            sized("old", "was-b", "9", 9),
            child("pd", 0, "old", "c", counts),
        ]);
        // An autoscaler has raised both counts since the children were scaled.
        let found = [scaler("pd", "was-a", "", 4), scaler("pd", "c", "was-x", 5)];
        let scalers = Scalers::new(&ds, &found);
        let initial = |role, sub_role| {
            let unit = ScalingUnit::new(role, sub_role);
            initial_replicas(&ds, &children, "new", &unit, |unit| {
                scalers.last_replicas(unit)
            })
        };
        assert_eq!((initial("a", None), initial("c", Some("x"))), (4, 5));
    }

    #[test]
    fn renamed_role_that_becomes_external_keeps_its_own_size() {
        let role = |name: &str, image: &str, mode: &str| {
            let pod = json!({"spec": {"containers": [{"name": "c", "image": image}]}});
            let template = json!({"size": 1, "workerTemplate": pod});
            let spec = json!({"replicas": 1, "leaderWorkerTemplate": template});
            json!({"name": name, "scaling": {"mode": mode}, "spec": spec})
        };
        let old = [role("a", "a:1", "External"), role("b", "b:1", "Static")];
        let new = [role("q", "z:2", "External"), role("p", "b:1", "External")];
        let [old, new] = [old, new].map(|roles| ds("pd", json!({"roles": roles})));
        let children = ["a", "b"].map(|role| built_child(&old, 0, "old", role));
        let children = owned(children.into());
        let scalers = Scalers::new(&new, &[scaler("pd", "a", "", 3)]);
        for (role, expected) in [("q", 3), ("p", 1)] {
            let unit = ScalingUnit::new(role, None);
            let actual = initial_replicas(&new, &children, "new", &unit, |unit| {
                scalers.last_replicas(unit)
            });
            assert_eq!(actual, expected, "{role}");
        }
    }

    #[test]
    fn renamed_scaler_at_zero_stays_at_zero() {
        let ds = sample_ds();
        for (a, c, x) in [
            ("was-a", "c", "x"),
            ("a", "was-c", "x"),
            ("a", "c", "was-x"),
        ] {
            let counts = format!(r#"{{"s":2,"{x}":0,"y":1}}"#);
            let patch = annotated(ds_annotation::SUBROLE_REPLICAS, counts.as_str());
            let children = owned(vec![
                sized("old", a, "0", 0),
                sized("old", "b", "1", 1),
                child("pd", 0, "old", c, patch),
            ]);
            let scalers = Scalers::new(&ds, &[scaler("pd", a, "", 0), scaler("pd", c, x, 0)]);
            for unit in [
                ScalingUnit::new("a", None),
                ScalingUnit::new("c", Some("x")),
            ] {
                let actual = initial_replicas(&ds, &children, "new", &unit, |unit| {
                    scalers.last_replicas(unit)
                });
                assert_eq!(actual, 0, "{unit} after {a} and {c}/{x}");
            }
        }
    }

    #[test]
    fn second_rename_during_a_rollout_inherits_the_size() {
        let mut children = vec![sized("first", "first-a", "4", 2)];
        for role in ["second-a", "b", "c"] {
            let mut patch = annotated(ds_annotation::INITIAL_REPLICAS, "6");
            patch["metadata"]["creationTimestamp"] = json!("2100-01-01T00:00:00Z");
            children.push(child("pd", 0, "second", role, patch));
        }
        assert_eq!(initial(children, "a", None), 6);
    }

    #[test]
    fn new_scaler_inherits_the_size_of_a_renamed_sub_role() {
        for (role, counts, expected) in [
            ("c", r#"{"s":2,"was-x":6,"y":0}"#, 6),
            ("c", r#"{"removed":0,"s":1,"was-x":6,"y":1}"#, 6),
            ("c", r#"{"s":1,"was-x":6,"x":0,"y":1}"#, 6),
            ("c", r#"{"s":1,"was-x":6,"was-y":1}"#, 6),
            ("was-c", r#"{"s":1,"x":6,"y":1}"#, 6),
        ] {
            let mut patch = annotated(ds_annotation::SUBROLE_REPLICAS, counts);
            patch["spec"] = json!({"replicas": 8});
            let mut children = Vec::from(["a", "b"].map(|role| sized("old", role, "1", 1)));
            children.push(child("pd", 0, "old", role, patch));
            let actual = initial(children, "c", Some("x"));
            assert_eq!(actual, expected, "{role} {counts}");
        }
    }

    #[test]
    fn new_scalers_preserve_the_sizes_of_sub_roles() {
        assert_eq!(initial(vec![], "c", Some("x")), 1);
        assert_eq!(initial(vec![], "c", Some("y")), 1);
        assert_eq!(initial(vec![sized("new", "c", "2", 2)], "c", Some("x")), 1);
        let running = || vec![sized("new", "c", "7", 7)];
        assert_eq!(
            initial(running(), "c", Some("x")),
            4,
            "the first External sub-role gets the remainder"
        );
        assert_eq!(initial(running(), "c", Some("y")), 1);
        let current_counts = json!({"metadata": {"annotations": {ds_annotation::SUBROLE_REPLICAS: r#"{"s":2,"x":3}"#}},
            "spec": {"replicas": 5}});
        let both = || {
            vec![
                child("pd", 0, "new", "c", current_counts.clone()),
                child("pd", 0, "old", "c", current_counts.clone()),
            ]
        };
        assert_eq!(initial(both(), "c", Some("x")), 6);
        assert_eq!(initial(both(), "c", Some("y")), 1);
    }
}
