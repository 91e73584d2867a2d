//! Predicts the effect of a DisaggregatedSet change on each slice.
//!
//! Uses the same planner as the controller, but reads readiness from each child's status instead of
//! its pods.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use lws_api::leaderworkerset::LeaderWorkerSet;

use super::slice::{Rehearsal, rehearse};
use crate::controllers::disaggregatedset::children::{Child, Children};
use crate::controllers::disaggregatedset::max_unavailable::MaxUnavailable;
use crate::controllers::disaggregatedset::revision::Target;
use crate::controllers::disaggregatedset::slice::{Ready, Slice, rollout_of};
use crate::controllers::disaggregatedset::sub_roles::{Counts, RoutedGroup, Routing};
use crate::controllers::disaggregatedset::targets::{LeafKey, RoleTarget};
use crate::controllers::disaggregatedset::{scalers, slice, targets};
use crate::model::{Ds, Lws};
use crate::resources::child_lws::{ChildSet, child_set};

/// The largest number of groups, over all slices, whose rollout is simulated.
const MAX_GROUPS: u64 = 10_000;

/// The reason why a change cannot be previewed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unclear {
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
pub struct Fate {
    /// Index of the slice.
    pub slice: u32,
    /// The roles and sub-roles, in the order that all counts use.
    pub roles: Vec<LeafKey>,
    /// The predicted change.
    pub course: Course,
}

/// A change to a slice. Counts are groups per role.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Course {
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
        /// The steps.
        rehearsal: Rehearsal,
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
pub fn foresee(
    set: &Ds,
    children: &Children,
    scaler: impl Fn(&LeafKey) -> Option<i32>,
) -> Result<Vec<Fate>, Unclear> {
    let revision = Target::of(set, children).revision;
    let seed = |leaf: &_| i32::try_from(scalers::seed(set, children, &revision, leaf)).ok();
    let roles = resolved(set, |leaf| scaler(leaf).or_else(|| seed(leaf)))?;
    let wanted = u32::try_from(set.spec.slices()).unwrap_or_default();
    // A new set is not simulated, so its replicas cost nothing.
    check_size(total_groups(
        set,
        if children.is_empty() { &[] } else { &roles },
    ))?;
    let groups = |child: &Child| {
        child
            .issued()
            .map_or(child.replicas().into(), |counts| counts.sum())
    };
    check_size(children.list.iter().map(groups).sum())?;
    let present = children.list.iter().map(|child| child.slice);
    let slices: BTreeSet<u32> = present.chain(0..wanted).collect();
    let fates = slices.into_iter().map(|index| {
        let of_slice: Result<Vec<_>, Unclear> = children.in_slice(index).map(seen).collect();
        let slice = slice(set, &revision, &roles, of_slice?);
        Ok(fate(index, wanted, &slice))
    });
    fates.collect()
}

/// Previews a change without a cluster. Assumes that all groups of `old` are ready and that each of
/// its scalers has 1 replica.
///
/// # Errors
/// Fails if a replica count is invalid or there are too many groups.
pub fn foresee_from_rest(old: &Ds, new: &Ds) -> Result<Vec<Fate>, Unclear> {
    let current = Target::of(old, &Children::default()).revision;
    let target = Target::of(new, &first_slice(old, &current)).revision;
    let before = resolved(old, |_| Some(1))?;
    let after = resolved(new, |leaf| seed_at_rest(&before, new, leaf))?;
    check_size(total_groups(old, &before).max(total_groups(new, &after)))?;
    let slices = |set: &Ds| u32::try_from(set.spec.slices()).unwrap_or_default();
    let fates = (0..slices(old).max(slices(new))).map(|index| {
        let is_there = index < slices(old);
        let there = before.iter().filter(|_| is_there);
        let children = there.map(|role| at_rest(&current, role)).collect();
        let slice = Slice {
            max_unavailable: MaxUnavailable::of(&before).into(),
            ..slice(new, &target, &after, children)
        };
        fate(index, slices(new), &slice)
    });
    Ok(fates.collect())
}

/// Counts the groups of all slices. An empty slice counts as one.
fn total_groups(ds: &Ds, roles: &[RoleTarget]) -> u64 {
    let per_slice: u64 = roles.iter().map(|role| role.replicas).sum();
    per_slice
        .max(1)
        .saturating_mul(ds.spec.slices().unsigned_abs().into())
}

fn check_size(groups: u64) -> Result<(), Unclear> {
    if groups > MAX_GROUPS {
        return Err(Unclear::TooLarge);
    }
    Ok(())
}

/// Builds the children of one slice. A spec with another hash can still match and keep them.
fn first_slice(set: &Ds, revision: &str) -> Children {
    let children = set.spec.roles.iter().filter_map(|role| {
        let body = child_set(&ChildSet {
            set,
            role,
            slice: 0,
            revision,
            content_hash: revision,
            replicas: 1,
            initial_replicas: 1,
            budget: (0, 1),
        });
        let lws: LeaderWorkerSet = serde_json::from_value(body).ok()?;
        Child::of(&Arc::new(Lws::from(lws)))
    });
    Children {
        list: children.collect(),
        without_slice: Vec::new(),
    }
}

/// Returns the initial replicas of a scaler that is created while `before` runs.
fn seed_at_rest(before: &[RoleTarget], set: &Ds, leaf: &LeafKey) -> Option<i32> {
    let there = before.iter().find(|role| role.role == leaf.role);
    let spec = set.spec.roles.iter().find(|role| role.name == *leaf.role)?;
    let groups = match (there, leaf.sub_role.as_deref()) {
        (None, _) => 1,
        (Some(role), None) => role.replicas,
        (Some(role), Some(_)) if !role.counts().is_empty() => role
            .leaves
            .iter()
            .find(|part| part.key == *leaf)
            .map_or(1, |part| part.replicas.max(1)),
        (Some(role), Some(sub_role)) => {
            let size = u32::try_from(role.replicas).ok()?;
            scalers::first_share(spec, size, sub_role).into()
        }
    };
    i32::try_from(groups).ok()
}

fn resolved(
    set: &Ds,
    scaler: impl Fn(&LeafKey) -> Option<i32>,
) -> Result<Vec<RoleTarget>, Unclear> {
    let wanted = targets::wanted(&set.spec, scaler);
    targets::targets(&set.spec, &wanted)
        .ok_or_else(|| Unclear::Unresolved(targets::unresolved(&wanted).join(", ")))
}

fn slice(set: &Ds, revision: &str, roles: &[RoleTarget], children: Vec<slice::Child>) -> Slice {
    Slice {
        policy: set.spec.scale_down_policy(),
        revision: revision.into(),
        roles: roles.to_vec(),
        max_unavailable: MaxUnavailable::recorded(set).into(),
        children,
    }
}

/// Summarizes a child from its status and annotations.
fn seen(child: &Child) -> Result<slice::Child, Unclear> {
    let ready = u64::try_from(child.lws.status.ready_replicas).unwrap_or_default();
    let ready = ready.min(child.replicas().into());
    // The status does not say which groups are unready. Assume the newest, as after a scale-up.
    let unready = u64::from(child.replicas()) - ready;
    let mut seen = child.for_executor(Some(Ready {
        unready,
        unready_tail: unready,
        ..lasting(ready)
    }));
    if let Some(issued) = child.issued() {
        if ready < seen.spec {
            return Err(Unclear::Unready(seen.name));
        }
        let baseline = child.sub_role_baseline().unwrap_or_else(|| issued.clone());
        seen.routing = Some(Ok(divided(issued, baseline)));
    }
    Ok(seen)
}

fn lasting(groups: u64) -> Ready {
    Ready {
        raw: groups,
        committed: groups,
        ..Ready::default()
    }
}

fn at_rest(revision: &str, role: &RoleTarget) -> slice::Child {
    let groups = role.replicas;
    let counts = role.counts();
    let is_divided = !counts.is_empty();
    slice::Child {
        name: format!("{revision}-{}", role.role).into(),
        role: role.role.clone(),
        revision: revision.into(),
        created: None,
        is_terminating: false,
        spec: groups,
        initial: Some(groups),
        ready: Some(lasting(groups)),
        has_unschedulable_pod: false,
        routing: is_divided.then(|| Ok(divided(counts.clone(), counts))),
    }
}

/// Builds the state of a child whose groups are all ready and labeled.
fn divided(issued: Counts, baseline: Counts) -> Routing {
    let names = issued.iter().flat_map(|(name, count)| {
        let groups = usize::try_from(count).unwrap_or(usize::MAX);
        std::iter::repeat_n(name.clone(), groups)
    });
    let group = |name| RoutedGroup::healthy(Some(name));
    Routing {
        spec: issued.sum(),
        initial: Some(baseline.sum()),
        groups: (0..).zip(names.map(group)).collect(),
        issued: Some(issued),
        baseline: Some(baseline),
        is_observed: true,
        ..Routing::default()
    }
}

/// Previews the slice at `index`, given the desired number of slices.
fn fate(index: u32, wanted: u32, slice: &Slice) -> Fate {
    if index >= wanted {
        return Fate {
            slice: index,
            roles: Vec::new(),
            course: Course::Removed,
        };
    }
    let live = || slice.children.iter().filter(|child| !child.is_terminating);
    let is_old = |child: &&slice::Child| child.revision != slice.revision;
    if live().any(|child| is_old(&child)) {
        return rolled(index, slice);
    }
    let change = Change::of(slice);
    let (from, to) = (change.from, change.to);
    let course = if live().next().is_none() {
        Course::Created(to)
    } else if from == to {
        Course::Unchanged
    } else {
        Course::Scaled { from, to }
    };
    Fate {
        slice: index,
        roles: change.roles,
        course,
    }
}

/// The current and desired replicas of each role and sub-role.
struct Change {
    roles: Vec<LeafKey>,
    from: Vec<u64>,
    to: Vec<u64>,
}

impl Change {
    /// Lists the roles of the spec in order, followed by the removed ones.
    fn of(slice: &Slice) -> Self {
        let mut present: BTreeMap<LeafKey, u64> = BTreeMap::new();
        for child in slice.children.iter().filter(|child| !child.is_terminating) {
            for (key, groups) in child.shares() {
                *present.entry(key).or_default() += groups;
            }
        }
        let mut change = Self {
            roles: Vec::new(),
            from: Vec::new(),
            to: Vec::new(),
        };
        for leaf in slice.roles.iter().flat_map(|role| &role.leaves) {
            let groups = present.remove(&leaf.key).unwrap_or_default();
            change.push(leaf.key.clone(), groups, leaf.replicas);
        }
        for (key, groups) in present {
            change.push(key, groups, 0);
        }
        change
    }

    fn push(&mut self, role: LeafKey, from: u64, to: u64) {
        self.roles.push(role);
        self.from.push(from);
        self.to.push(to);
    }
}

fn rolled(index: u32, slice: &Slice) -> Fate {
    let (roles, rollout) = rollout_of(slice);
    let course = rollout.map_or(Course::Unchanged, |rollout| {
        let sum = |at: usize| -> u64 {
            let shares = rollout.old.iter().filter_map(|old| old.get(at));
            shares.map(|share| share.groups.spec).sum()
        };
        let from = (0..rollout.roles.len()).map(sum).collect();
        let rehearsal = rehearse(rollout);
        Course::Rolled { from, rehearsal }
    });
    Fate {
        slice: index,
        roles,
        course,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::controllers::disaggregatedset::tests::fixture::{built_child, child, huge, nginx};

    fn image() -> Value {
        json!({"leaderWorkerTemplate": {"workerTemplate": {"spec": {"containers": [{"name": "nginx", "image": "nginx:1.28"}]}}}})
    }

    fn courses(old: &Ds, new: &Ds) -> Vec<Course> {
        let fates = foresee_from_rest(old, new).unwrap();
        fates.into_iter().map(|fate| fate.course).collect()
    }

    #[test]
    fn distinguishes_no_change_scaling_and_rollout() {
        let old = nginx(json!({}), json!({}));
        assert_eq!(courses(&old, &old), [Course::Unchanged]);
        let scaled = courses(&old, &nginx(json!({"replicas": 3}), json!({})));
        let (from, to) = (vec![1, 2], vec![3, 2]);
        assert_eq!(scaled, [Course::Scaled { from, to }]);
        let rolled = courses(&old, &nginx(image(), json!({})));
        let [Course::Rolled { from, rehearsal }] = rolled.as_slice() else {
            panic!("{rolled:?}");
        };
        assert_eq!(*from, [1, 2]);
        assert_eq!(rehearsal.scenes.last().unwrap().target, [1, 2]);
        assert_eq!(rehearsal.lowest, [0, 0]);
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
        assert_eq!(courses(&old, &new), [Course::Unchanged]);
    }

    #[test]
    fn previews_added_and_removed_slices() {
        let one = nginx(json!({}), json!({}));
        let mut two = one.clone();
        two.spec.slices = Some(2);
        assert_eq!(
            courses(&one, &two),
            [Course::Unchanged, Course::Created(vec![1, 2])]
        );
        assert_eq!(courses(&two, &one), [Course::Unchanged, Course::Removed]);
    }

    #[test]
    fn previews_against_existing_children() {
        let set = nginx(json!({}), json!({}));
        let born = foresee(&set, &Children::default(), |_| None).unwrap();
        assert_eq!(born[0].course, Course::Created(vec![1, 2]));
        let running = |role: &str, replicas: i32, ready: i32| {
            let patch = json!({"spec": {"replicas": replicas}, "status": {"readyReplicas": ready}});
            child("nginx-disagg", 0, "0ld", role, patch)
        };
        let children = Children {
            list: vec![running("prefill", 1, 1), running("decode", 2, 1)],
            without_slice: Vec::new(),
        };
        let fates = foresee(&set, &children, |_| None).unwrap();
        let [fate] = fates.as_slice() else {
            panic!("{fates:?}");
        };
        let Course::Rolled { from, rehearsal } = &fate.course else {
            panic!("{fate:?}");
        };
        assert_eq!(
            (
                from.as_slice(),
                rehearsal.scenes.last().unwrap().target.as_slice()
            ),
            ([1, 2].as_slice(), [1, 2].as_slice())
        );
    }

    #[test]
    fn invalid_scaler_value_is_an_error() {
        let mut set = nginx(json!({}), json!({}));
        let external = json!({"mode": "External"});
        set.spec.roles[0].scaling = serde_json::from_value(external).unwrap();
        let unclear = foresee(&set, &Children::default(), |_| Some(-1));
        assert_eq!(unclear, Err(Unclear::Unresolved("prefill".to_owned())));
        assert!(foresee(&set, &Children::default(), |_| Some(4)).is_ok());
    }

    #[test]
    fn switching_to_external_scaling_preserves_the_size() {
        let old = nginx(json!({}), json!({}));
        let mut new = old.clone();
        new.spec.roles[1].scaling = serde_json::from_value(json!({"mode": "External"})).unwrap();
        assert_eq!(courses(&old, &new), [Course::Unchanged]);
        let running = |role: &str, replicas: i32| {
            let patch =
                json!({"spec": {"replicas": replicas}, "status": {"readyReplicas": replicas}});
            child("nginx-disagg", 0, "0ld", role, patch)
        };
        let children = Children {
            list: vec![running("prefill", 1), running("decode", 5)],
            without_slice: Vec::new(),
        };
        let fates = foresee(&new, &children, |_| None).unwrap();
        let Course::Rolled { from, rehearsal } = &fates[0].course else {
            panic!("{fates:?}");
        };
        assert_eq!(*from, [1, 5]);
        assert_eq!(rehearsal.scenes.last().unwrap().target, [1, 5]);
        new.spec.roles[1].sub_roles = serde_json::from_value(json!([
            {"name": "long", "replicas": 1}, {"name": "short", "scaling": {"mode": "External"}},
        ]))
        .unwrap();
        new.spec.roles[1].scaling = None;
        let fates = foresee_from_rest(&old, &new).unwrap();
        assert!(
            matches!(&fates[0].course, Course::Scaled { to, .. } if *to == [1, 1, 1, 0]),
            "{fates:?}"
        );
    }

    fn sub_roles() -> Value {
        json!([{"name": "long", "replicas": 1}, {"name": "short", "replicas": 1}])
    }

    fn split(patch: Value) -> Ds {
        let mut set = nginx(patch, json!({}));
        set.spec.roles[1].sub_roles = serde_json::from_value(sub_roles()).unwrap();
        set
    }

    #[test]
    fn previews_each_sub_role() {
        let old = split(json!({}));
        let fates = foresee_from_rest(&old, &split(image())).unwrap();
        let roles: Vec<String> = fates[0].roles.iter().map(LeafKey::to_string).collect();
        assert_eq!(roles, ["prefill", "decode/long", "decode/short"]);
        let Course::Rolled { from, rehearsal } = &fates[0].course else {
            panic!("{fates:?}");
        };
        assert_eq!(*from, [1, 1, 1]);
        assert_eq!(rehearsal.scenes.last().unwrap().target, [1, 1, 1]);
        assert_eq!(courses(&old, &old), [Course::Unchanged]);
        let whole = nginx(json!({}), json!({}));
        let fates = foresee_from_rest(&whole, &old).unwrap();
        let Course::Scaled { from, to } = &fates[0].course else {
            panic!("{fates:?}");
        };
        assert_eq!(
            (from.as_slice(), to.as_slice()),
            ([1, 0, 0, 2].as_slice(), [1, 1, 1, 0].as_slice())
        );
    }

    #[test]
    fn unready_child_with_sub_roles_is_an_error() {
        let set = split(json!({}));
        let running = |ready: i32| {
            let counts =
                json!({"disaggregatedset.x-k8s.io/subrole-replicas": r#"{"long":1,"short":1}"#});
            let patch = json!({"metadata": {"annotations": counts}, "spec": {"replicas": 2}, "status": {"readyReplicas": ready}});
            let prefill = json!({"spec": {"replicas": 1}, "status": {"readyReplicas": 1}});
            Children {
                list: vec![
                    child("nginx-disagg", 0, "0ld", "prefill", prefill),
                    child("nginx-disagg", 0, "0ld", "decode", patch),
                ],
                without_slice: Vec::new(),
            }
        };
        let fates = foresee(&set, &running(2), |_| None).unwrap();
        assert!(matches!(&fates[0].course, Course::Rolled { from, .. } if *from == [1, 1, 1]));
        let unclear = foresee(&set, &running(1), |_| None);
        assert!(matches!(unclear, Err(Unclear::Unready(_))), "{unclear:?}");
    }

    #[test]
    fn huge_change_is_not_simulated() {
        let (old, new) = (huge(50, "a"), huge(50, "b"));
        assert_eq!(foresee_from_rest(&old, &new), Err(Unclear::TooLarge));
        let mut children = Children::default();
        assert_eq!(foresee(&new, &children, |_| None).unwrap().len(), 50);
        assert_eq!(
            foresee(&huge(i32::MAX, "a"), &children, |_| None),
            Err(Unclear::TooLarge)
        );
        children.list.push(built_child(&old, 0, "old", "r0"));
        assert_eq!(foresee(&new, &children, |_| None), Err(Unclear::TooLarge));
    }
}
