//! What a changed DisaggregatedSet would do, slice by slice, before it is applied.
//!
//! Decides from the set as it would be and from its children as they are; what is to be foretold of a rollout is what its executor would ask the
//! planner. How ready a child is, is taken from its status; of one that is divided among sub-roles that tells only whether all of its groups are ready.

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

/// Why nothing can be foretold.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unclear {
    /// Which sub-role the groups belong to that are not ready, is not known.
    #[error("{0} is divided among sub-roles, and not all of its groups are ready")]
    Unready(Arc<str>),
    /// REC-6: until then the controller changes nothing.
    #[error("the number of groups is not known of: {0}")]
    Unresolved(String),
    /// The simulation takes time and memory for each requested group.
    #[error("changes are previewed only for sets of up to {MAX_GROUPS} groups")]
    TooLarge,
}

/// What becomes of a slice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fate {
    /// Index of the slice.
    pub slice: u32,
    /// The roles and sub-roles that counts are of, in this order.
    pub roles: Vec<LeafKey>,
    /// What happens.
    pub course: Course,
}

/// What happens to a slice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Course {
    /// It comes into being with so many groups.
    Created(Vec<u64>),
    /// SLC-3: it is deleted.
    Removed,
    /// CUR: its children get other numbers of groups, all at once.
    Scaled {
        /// Groups now.
        from: Vec<u64>,
        /// Groups then.
        to: Vec<u64>,
    },
    /// Its groups are exchanged, step by step.
    Rolled {
        /// Groups of old revisions now.
        from: Vec<u64>,
        /// The steps.
        rehearsal: Rehearsal,
    },
    /// Nothing.
    Unchanged,
}

/// What becomes of the slices of a running set. `scaler` gives what the scaler of a leaf says; one that is missing says what the controller would
/// make it say (SCL-5).
///
/// # Errors
/// Fails if a replica count is unknown, a child with sub-roles is unready, or the set is too large.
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

/// What becomes of the slices of a set that runs `old` with every group ready, and whose scalers, if any, are new.
///
/// # Errors
/// As those of [`foresee`].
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

/// SCL-5, where `before` runs.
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

/// A child as its status and its counts show it.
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

/// Ready groups that all stay.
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

/// Groups that are all ready, labelled as `issued` says.
fn divided(issued: Counts, baseline: Counts) -> Routing {
    let names = issued.iter().flat_map(|(name, count)| {
        let groups = usize::try_from(count).unwrap_or(usize::MAX);
        std::iter::repeat_n(name.clone(), groups)
    });
    let group = |name| RoutedGroup {
        sub_role: Some(name),
        is_coherent: true,
        is_ready: true,
        is_staying: true,
        is_ending: false,
    };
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

/// Of the slice `index` of a set that wants slices up to `wanted`.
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

/// Groups of a slice by role and sub-role, now and then.
struct Change {
    roles: Vec<LeafKey>,
    from: Vec<u64>,
    to: Vec<u64>,
}

impl Change {
    /// What is wanted, in the order of the spec, and then what there is beside that.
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
    fn ds_foresight_of_changes_from_rest() {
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
    fn ds_foresight_of_slices() {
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
    fn ds_foresight_of_a_running_set() {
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
    fn ds_foresight_knows_what_it_does_not_know() {
        let mut set = nginx(json!({}), json!({}));
        let external = json!({"mode": "External"});
        set.spec.roles[0].scaling = serde_json::from_value(external).unwrap();
        let unclear = foresee(&set, &Children::default(), |_| Some(-1));
        assert_eq!(unclear, Err(Unclear::Unresolved("prefill".to_owned())));
        assert!(foresee(&set, &Children::default(), |_| Some(4)).is_ok());
    }

    #[test]
    fn scl_5_foresight_of_a_role_that_is_handed_to_a_scaler() {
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

    /// decode 2 as `long` 1 and `short` 1.
    fn sub_roles() -> Value {
        json!([{"name": "long", "replicas": 1}, {"name": "short", "replicas": 1}])
    }

    fn split(patch: Value) -> Ds {
        let mut set = nginx(patch, json!({}));
        set.spec.roles[1].sub_roles = serde_json::from_value(sub_roles()).unwrap();
        set
    }

    #[test]
    fn srl_17_foresight_of_a_divided_role() {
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
    fn srl_4_foresight_of_a_divided_child_that_is_not_ready() {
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
    fn preview_simulates_no_huge_change() {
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
