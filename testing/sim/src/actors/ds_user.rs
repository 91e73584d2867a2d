//! A builder for DisaggregatedSet manifests, and the edits that users and autoscalers perform.

use std::sync::Arc;

use k8s_openapi::api::apps::v1::ControllerRevision;
use lws_api::disaggregatedset::DisaggregatedSet;
use lws_api::leaderworkerset::LeaderWorkerSet;
use lws_api::names::ds_annotation;
use lws_disaggregatedset::children::DsChildren;
use lws_disaggregatedset::revision::{self, history};
use lws_model::Ds;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::actors::kubelet::BROKEN;
use crate::actors::{annotation, number, uid};
use crate::apiserver::{Key, Kind, Store, is_terminating, str_at};
use crate::random::Rng;

/// The name of the DisaggregatedSet that scenarios use.
pub const NAME: &str = "demo";

/// Returns the key of that DisaggregatedSet.
pub fn key() -> Key {
    super::key(Kind::DisaggregatedSet, NAME)
}

/// A role with single-pod groups.
#[derive(Clone, Debug)]
pub struct Role {
    /// The role's name.
    pub name: &'static str,
    /// Groups in each slice, which is one copy of all roles.
    pub replicas: i64,
    /// `maxSurge` and `maxUnavailable`.
    pub limits: (Value, Value),
    /// Takes the replicas from a DisaggregatedSetRoleScaler.
    pub external: bool,
    /// Names and replicas of the sub-roles, which are labeled pools of groups within the role.
    pub sub_roles: Vec<(&'static str, i64)>,
}

impl Role {
    /// Creates a role with a fixed number of replicas.
    pub fn new(name: &'static str, replicas: i64, (surge, unavailable): (i64, i64)) -> Self {
        Self {
            name,
            replicas,
            limits: (json!(surge), json!(unavailable)),
            external: false,
            sub_roles: Vec::new(),
        }
    }

    fn manifest(&self) -> Value {
        let containers = json!([{"name": "main", "image": "v1"}]);
        let mut role = json!({"name": self.name, "spec": {
            "replicas": self.replicas,
            "leaderWorkerTemplate": {"size": 1, "workerTemplate": {"spec": {"containers": containers}}},
            "rolloutStrategy": {"type": "RollingUpdate", "rollingUpdateConfiguration":
                {"maxSurge": self.limits.0, "maxUnavailable": self.limits.1}},
        }});
        if self.external {
            role["scaling"] = json!({"mode": "External"});
        }
        if !self.sub_roles.is_empty() {
            let all = self.sub_roles.iter();
            let all = all.map(|(name, replicas)| json!({"name": name, "replicas": replicas}));
            role["subRoles"] = all.collect();
        }
        role
    }
}

/// The spec of a DisaggregatedSet.
#[derive(Clone, Debug)]
pub struct DsSpec {
    /// `spec.roles`, in order.
    pub roles: Vec<Role>,
    /// Number of slices.
    pub slices: i64,
    /// `scaleDownDuringRollout`.
    pub policy: &'static str,
}

impl DsSpec {
    /// Creates a spec with one slice and the `Deferred` policy.
    pub fn new(roles: impl Into<Vec<Role>>) -> Self {
        Self {
            roles: roles.into(),
            slices: 1,
            policy: "Deferred",
        }
    }

    /// Returns a spec whose roles `a`, `b` and `c` have these replicas and the same `(maxSurge,
    /// maxUnavailable)`.
    pub fn uniform(sizes: &[i64], limits: (i64, i64)) -> Self {
        let roles = ["a", "b", "c"].into_iter().zip(sizes);
        Self::new(Vec::from_iter(
            roles.map(|(name, size)| Role::new(name, *size, limits)),
        ))
    }

    /// Builds the manifest.
    pub fn manifest(&self) -> Value {
        let roles: Vec<Value> = self.roles.iter().map(Role::manifest).collect();
        json!({
            "apiVersion": "disaggregatedset.x-k8s.io/v1", "kind": "DisaggregatedSet", "metadata": {},
            "spec": {"roles": roles, "slices": self.slices, "scalingPolicy": {"scaleDownDuringRollout": self.policy}},
        })
    }
}

/// An edit. Roles are selected by index, modulo the number of roles.
#[derive(Clone, Debug)]
pub enum DsEdit {
    /// Sets the image of a role.
    Image(u64, &'static str),
    /// Sets the image of all roles.
    Images(&'static str),
    /// Sets the replicas of a role and of its first sub-role.
    Replicas(u64, i64),
    /// Sets the replicas of all roles.
    AllReplicas(i64),
    /// Adds a role with this name and number of replicas.
    Add(&'static str, i64),
    /// Removes a role.
    Remove(u64),
    /// Renames a role.
    Rename(u64, &'static str),
    /// Sets the number of slices.
    Slices(i64),
    /// Enables or disables external scaling of a role.
    External(u64, bool),
    /// Sets the replicas of a role's DisaggregatedSetRoleScaler.
    Scale(u64, i64),
    /// Sets a role's `maxSurge` and `maxUnavailable`.
    Limits(u64, Value, Value),
    /// Sets `scaleDownDuringRollout`.
    Policy(&'static str),
    /// Returns to the previous revision, as `kubectl lws rollout undo` does.
    Undo,
}

impl DsEdit {
    /// Generates a random edit.
    pub fn random(rng: &mut Rng) -> Self {
        let role = rng.u64(..3);
        let image = rng.choose(&["v1", "v2", "v3"]);
        let name = rng.choose(&["c", "e"]);
        let groups = rng.i64(0..=3);
        match rng.u64(..20) {
            0..=4 => Self::Image(role, image),
            5 => Self::Images(image),
            6 => Self::Image(role, BROKEN),
            7..=8 => Self::Replicas(role, groups + 1),
            9 => Self::AllReplicas(groups),
            10 => Self::Add(name, groups + 1),
            11 => Self::Remove(role),
            12 => Self::Rename(role, name),
            13 => Self::Slices(1 + groups % 2),
            14 => Self::External(role, groups % 2 == 0),
            15..=17 => Self::Scale(role, groups),
            18 => {
                let (surge, unavailable) = random_limits(rng);
                Self::Limits(role, surge, unavailable)
            }
            _ => Self::Policy(policy(rng)),
        }
    }

    /// Returns the object to patch and the merge patch, or `None` if the edit does not apply.
    pub fn patch(&self, store: &Store) -> Option<(Key, Value)> {
        let ds = store.get(&key()).filter(|ds| !is_terminating(ds))?;
        let mut roles = ds["spec"]["roles"].as_array()?.clone();
        let count = roles.len().max(1);
        let index = |position: u64| usize::try_from(position).unwrap_or(0) % count;
        match self {
            Self::Image(role, image) => set_image(roles.get_mut(index(*role))?, image),
            Self::Images(image) => roles.iter_mut().for_each(|role| set_image(role, image)),
            Self::Replicas(role, replicas) => set_replicas(roles.get_mut(index(*role))?, *replicas),
            Self::AllReplicas(replicas) => {
                for role in &mut roles {
                    set_replicas(role, *replicas);
                }
            }
            Self::Add(name, replicas) => {
                let role = Role::new(name, *replicas, (1, 0));
                roles.push(role.manifest());
            }
            Self::Remove(role) if roles.len() > 1 => {
                roles.remove(index(*role));
            }
            Self::Remove(_) => return None,
            Self::Rename(role, name) => roles.get_mut(index(*role))?["name"] = json!(name),
            Self::Slices(slices) => return spec(&json!({"slices": slices})),
            Self::External(role, is_external) => {
                set_mode(roles.get_mut(index(*role))?, *is_external)
            }
            Self::Scale(role, replicas) => {
                let name = roles.get(index(*role))?["name"].as_str()?;
                let scaler = super::key(Kind::RoleScaler, &format!("{NAME}-{name}"));
                return Some((scaler, json!({"spec": {"replicas": replicas}})));
            }
            Self::Limits(role, surge, unavailable) => {
                roles.get_mut(index(*role))?["spec"]["rolloutStrategy"]["rollingUpdateConfiguration"] =
                    json!({"maxSurge": surge, "maxUnavailable": unavailable});
            }
            Self::Undo => return Some((key(), undo_patch(store)?)),
            Self::Policy(policy) => {
                return spec(&json!({"scalingPolicy": {"scaleDownDuringRollout": policy}}));
            }
        }
        is_valid(&roles).then_some(())?;
        spec(&json!({"roles": roles}))
    }
}

fn undo_patch(store: &Store) -> Option<Value> {
    fn list<K: DeserializeOwned, T: From<K>>(store: &Store, kind: Kind) -> Vec<Arc<T>> {
        let decoded = store
            .list(kind)
            .filter_map(|(_, object)| K::deserialize(&**object).ok());
        decoded.map(|object| Arc::new(object.into())).collect()
    }
    let ds = list::<DisaggregatedSet, Ds>(store, Kind::DisaggregatedSet).pop()?;
    let children = list::<LeaderWorkerSet, _>(store, Kind::LeaderWorkerSet);
    let children = DsChildren::owned_by(&ds.meta.uid, children.iter());
    let revisions = list::<ControllerRevision, _>(store, Kind::ControllerRevision);
    let entries = history::list(&ds, &children, &revisions);
    revision::undo_patch(
        &ds,
        &children,
        entries.iter().rfind(|entry| !entry.is_current)?,
    )
    .ok()
}

fn spec(fields: &Value) -> Option<(Key, Value)> {
    Some((key(), json!({"spec": fields})))
}

/// Generates `maxSurge` and `maxUnavailable`.
pub fn random_limits(rng: &mut Rng) -> (Value, Value) {
    match rng.u64(..8) {
        0..=2 => (json!(0), json!(1)),
        3..=4 => (json!(1), json!(0)),
        5 => (json!(1), json!(1)),
        6 => (json!(2), json!(0)),
        _ => (json!("25%"), json!("50%")),
    }
}

/// Generates a value of `scaleDownDuringRollout`.
pub fn policy(rng: &mut Rng) -> &'static str {
    if rng.random_bool(0.7) {
        "Deferred"
    } else {
        "Immediate"
    }
}

fn set_image(role: &mut Value, image: &str) {
    let containers = json!([{"name": "main", "image": image}]);
    role["spec"]["leaderWorkerTemplate"]["workerTemplate"]["spec"]["containers"] = containers;
}

fn set_replicas(role: &mut Value, replicas: i64) {
    role["spec"]["replicas"] = json!(replicas);
    let first = role["subRoles"]
        .as_array_mut()
        .and_then(|all| all.first_mut());
    if let Some(first) = first {
        first["replicas"] = json!(replicas);
    }
}

fn set_mode(role: &mut Value, is_external: bool) {
    if role.get("subRoles").is_some() {
        return;
    }
    if is_external {
        role["scaling"] = json!({"mode": "External"});
    } else if let Some(fields) = role.as_object_mut() {
        fields.remove("scaling");
    }
}

/// Mirrors the CRD's validation: names are unique, and of the roles without a scaler or sub-roles,
/// either all have 0 replicas or none has.
fn is_valid(roles: &[Value]) -> bool {
    let mut names: Vec<_> = roles.iter().map(|role| str_at(role, "/name")).collect();
    names.sort_unstable();
    let all = names.len();
    names.dedup();
    let static_roles = roles
        .iter()
        .filter(|role| role.get("subRoles").is_none() && role.get("scaling").is_none());
    let empty: Vec<bool> = static_roles
        .map(|role| number(role, "/spec/replicas") == 0)
        .collect();
    let is_mixed = empty.contains(&true) && empty.contains(&false);
    names.len() == all && !is_mixed
}

/// Generates a manual edit of a child LeaderWorkerSet.
///
/// Children with sub-roles are skipped, because the controller stops planning for a child whose
/// sub-role counts do not add up to its replicas.
pub fn tamper(store: &Store, rng: &mut Rng) -> Option<(Key, Value)> {
    let children = store.list(Kind::LeaderWorkerSet);
    let has_sub_roles =
        |child: &Value| !annotation(child, ds_annotation::SUBROLE_REPLICAS).is_empty();
    let candidates: Vec<_> = children
        .filter(|(_, child)| !has_sub_roles(child))
        .collect();
    let (key, child) = rng.try_choose(&candidates)?;
    let patch = if rng.random_bool(0.3) {
        let name = ds_annotation::INITIAL_REPLICAS;
        json!({"metadata": {"uid": uid(child), "annotations": {name: null}}})
    } else {
        json!({"metadata": {"uid": uid(child)}, "spec": {"replicas": rng.u64(..4)}})
    };
    Some(((*key).clone(), patch))
}
