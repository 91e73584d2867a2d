//! DisaggregatedSets: the base manifest of the cases, `D(name, role=replicas, …)`, and what tests ask about them.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use lws_api::names::{ds_label, label};
use lws_testenv::MANUAL_STATUS;
use serde_json::{Value, json};

use crate::state::{Verb, is_observed};
use crate::{Kind, NamespaceState, Object, TestContext};

/// A DisaggregatedSet to be written.
#[derive(Clone, Debug)]
pub struct DsBuilder(Value);

impl DsBuilder {
    /// `D(name, role=replicas, …)`: every role has size 1 and one container `c` with `nginx:1.27`.
    pub fn new(name: &str, roles: &[(&str, i64)]) -> Self {
        let roles: Vec<Value> = roles
            .iter()
            .map(|(role, replicas)| role_of(role, *replicas))
            .collect();
        Self(json!({
            "apiVersion": "disaggregatedset.x-k8s.io/v1",
            "kind": "DisaggregatedSet",
            "metadata": {"name": name},
            "spec": {"roles": roles},
        }))
    }

    /// Merges into `spec`.
    pub fn spec(mut self, patch: Value) -> Self {
        merge(&mut self.0["spec"], &patch);
        self
    }

    /// Merges into a role, which is added if there is none of that name.
    pub fn role(mut self, name: &str, patch: Value) -> Self {
        let roles = self.0["spec"]["roles"]
            .as_array_mut()
            .expect("a list of roles");
        if !roles.iter().any(|role| role["name"] == name) {
            roles.push(role_of(name, 1));
        }
        for role in roles.iter_mut().filter(|role| role["name"] == name) {
            merge(role, &patch);
        }
        self
    }

    /// Takes a role away.
    pub fn without(mut self, name: &str) -> Self {
        let roles = self.0["spec"]["roles"]
            .as_array_mut()
            .expect("a list of roles");
        roles.retain(|role| role["name"] != name);
        self
    }

    /// Merges into the worker template of every role.
    pub fn pods(self, patch: Value) -> Self {
        let names: Vec<String> = self.names();
        names.iter().fold(self, |set, name| {
            set.role(
                name,
                json!({"spec": {"leaderWorkerTemplate": {"workerTemplate": patch}}}),
            )
        })
    }

    /// Sets the image of every role.
    pub fn image(self, image: &str) -> Self {
        self.pods(json!({"spec": {"containers": [{"name": "c", "image": image}]}}))
    }

    /// Sets the rollout budgets of a role.
    pub fn budget(self, role: &str, max_surge: Value, max_unavailable: Value) -> Self {
        let limits = json!({"maxSurge": max_surge, "maxUnavailable": max_unavailable});
        let strategy = json!({"type": "RollingUpdate", "rollingUpdateConfiguration": limits});
        self.role(role, json!({"spec": {"rolloutStrategy": strategy}}))
    }

    /// The test sets the status of the pods; KWOK does not.
    pub fn manual(self) -> Self {
        self.pods(json!({"metadata": {"annotations": {MANUAL_STATUS: "true"}}}))
    }

    /// Names of its roles.
    pub fn names(&self) -> Vec<String> {
        let roles = self.0["spec"]["roles"].as_array().into_iter().flatten();
        roles
            .filter_map(|role| role["name"].as_str())
            .map(str::to_owned)
            .collect()
    }

    /// Its name.
    pub fn name(&self) -> &str {
        self.0["metadata"]["name"].as_str().expect("a name")
    }
}

impl From<DsBuilder> for Value {
    fn from(roles: DsBuilder) -> Self {
        roles.0
    }
}

fn role_of(name: &str, replicas: i64) -> Value {
    let pod = json!({"spec": {"containers": [{"name": "c", "image": "nginx:1.27"}]}});
    json!({"name": name, "spec": {"replicas": replicas, "leaderWorkerTemplate": {"size": 1, "workerTemplate": pod}}})
}

fn merge(into: &mut Value, patch: &Value) {
    match (into, patch) {
        (Value::Object(into), Value::Object(patch)) => {
            for (name, member) in patch {
                if member.is_null() {
                    into.remove(name);
                } else {
                    merge(into.entry(name.clone()).or_insert(Value::Null), member);
                }
            }
        }
        (into, patch) => *into = patch.clone(),
    }
}

impl NamespaceState {
    /// Child sets that the DisaggregatedSet controls, by name.
    pub fn children(&self, set: &str) -> Vec<&Object> {
        let Some(owner) = self.find(Kind::DisaggregatedSet, set) else {
            return Vec::new();
        };
        self.all(Kind::Lws)
            .filter(|child| child.is_controlled_by(owner))
            .collect()
    }

    /// The children of one role.
    pub fn children_of_role(&self, set: &str, role: &str) -> Vec<&Object> {
        let children = self.children(set).into_iter();
        children
            .filter(|child| child.label(ds_label::ROLE) == Some(role))
            .collect()
    }

    /// Names of the children.
    pub fn child_names(&self, set: &str) -> Vec<&str> {
        self.children(set).into_iter().map(Object::name).collect()
    }

    /// UIDs of all pods of a DisaggregatedSet, by name.
    pub fn ds_pod_uids(&self, set: &str) -> BTreeMap<String, String> {
        let pods = self
            .all(Kind::Pod)
            .filter(|pod| pod.label(ds_label::NAME) == Some(set));
        pods.map(|pod| (pod.name().to_owned(), pod.uid().to_owned()))
            .collect()
    }

    /// Entry of a role in the status: desired, replicas, ready, updated.
    pub fn role_status(&self, set: &str, role: &str) -> [i64; 4] {
        let set = self.find(Kind::DisaggregatedSet, set);
        let find = |list: &Value, name: &str| {
            list.as_array()?
                .iter()
                .find(|entry| entry["name"] == name)
                .cloned()
        };
        let entry = set.and_then(|set| {
            let roles = set.at("/status/roleStatuses");
            match role.split_once('/') {
                Some((role, sub_role)) => find(&find(roles, role)?["subRoleStatuses"], sub_role),
                None => find(roles, role),
            }
        });
        let entry = entry.as_ref();
        [
            "desiredReplicas",
            "replicas",
            "readyReplicas",
            "updatedReplicas",
        ]
        .map(|number| {
            entry
                .and_then(|entry| entry[number].as_i64())
                .unwrap_or_default()
        })
    }

    /// Whether all roles are as they are written now, and nothing of an old revision is left.
    pub fn is_ds_available(&self, set: &str) -> bool {
        let Some(object) = self.find(Kind::DisaggregatedSet, set) else {
            return false;
        };
        let mut revisions: Vec<_> = self
            .children(set)
            .iter()
            .map(|child| child.label(ds_label::REVISION))
            .collect();
        revisions.dedup();
        // The pods of a deleted child outlive it.
        let is_draining = self.all(Kind::Pod).any(|pod| {
            pod.label(ds_label::NAME) == Some(set)
                && pod
                    .label(label::NAME)
                    .is_some_and(|child| !self.has(Kind::Lws, child))
        });
        is_observed(object) && object.is("Available") && revisions.len() <= 1 && !is_draining
    }
}

/// Wanted groups by role: of old revisions, and of the new one.
pub type RoleCounts = BTreeMap<String, (i64, i64)>;

/// The rollout of a DisaggregatedSet of one slice, seen from outside.
impl NamespaceState {
    /// Wanted groups at a mark and after every change of them since.
    pub fn role_counts(&self, set: &str, since: usize) -> Vec<RoleCounts> {
        let target = self.new_revision(set, since);
        let mut wanted = BTreeMap::new();
        let mut states = Vec::new();
        for (index, change) in self.history().iter().enumerate() {
            if index == since {
                states.push(wanted.clone());
            }
            let Some(key) = revision_and_role(&change.object, set) else {
                continue;
            };
            match (change.kind, change.verb) {
                (Kind::Lws, Verb::Deleted) => wanted.remove(&key),
                (Kind::Lws, _) => wanted.insert(key, change.object.int_at("/spec/replicas")),
                _ => continue,
            };
            if index >= since {
                states.push(wanted.clone());
            }
        }
        let mut states: Vec<RoleCounts> = states
            .iter()
            .map(|wanted| by_age(wanted, target.as_deref()))
            .collect();
        states.dedup();
        states
    }

    /// The revision whose first child came after a mark.
    fn new_revision(&self, set: &str, since: usize) -> Option<String> {
        let changes = self.history().iter().skip(since);
        let mut added =
            changes.filter(|change| change.kind == Kind::Lws && change.verb == Verb::Added);
        added.find_map(|change| Some(revision_and_role(&change.object, set)?.0))
    }

    /// The fewest groups of one pod that served at any time since a mark, by role. A revision without a ready group of one of the
    /// roles does not serve.
    pub fn min_serving(&self, set: &str, since: usize) -> BTreeMap<String, i64> {
        let mut ready: BTreeMap<(String, String), BTreeSet<&str>> = BTreeMap::new();
        let mut fewest = BTreeMap::new();
        for (index, change) in self.history().iter().enumerate() {
            let pod = &change.object;
            let Some(key) = revision_and_role(pod, set).filter(|_| change.kind == Kind::Pod) else {
                continue;
            };
            let of_role = ready.entry(key).or_default();
            if change.verb != Verb::Deleted && pod.is_ready() && !pod.is_terminating() {
                of_role.insert(pod.name());
            } else {
                of_role.remove(pod.name());
            }
            if index >= since {
                for (role, groups) in serving(&ready) {
                    let least = fewest.entry(role).or_insert(groups);
                    *least = groups.min(*least);
                }
            }
        }
        fewest
    }
}

fn revision_and_role(object: &Object, set: &str) -> Option<(String, String)> {
    let label = |name| object.label(name).map(str::to_owned);
    let is_of_set = object.label(ds_label::NAME) == Some(set);
    is_of_set
        .then(|| Some((label(ds_label::REVISION)?, label(ds_label::ROLE)?)))
        .flatten()
}

fn by_age(wanted: &BTreeMap<(String, String), i64>, target: Option<&str>) -> RoleCounts {
    let mut counts = RoleCounts::new();
    for ((revision, role), groups) in wanted {
        let (old, new) = counts.entry(role.clone()).or_default();
        if Some(revision.as_str()) == target {
            *new += groups;
        } else {
            *old += groups;
        }
    }
    counts
}

fn serving(ready: &BTreeMap<(String, String), BTreeSet<&str>>) -> BTreeMap<String, i64> {
    let roles: BTreeSet<&String> = ready.keys().map(|(_, role)| role).collect();
    let revisions: BTreeSet<&String> = ready.keys().map(|(revision, _)| revision).collect();
    let groups = |revision: &String, role: &String| -> i64 {
        let pods = ready.get(&(revision.clone(), role.clone()));
        pods.map_or(0, |pods| i64::try_from(pods.len()).unwrap_or(i64::MAX))
    };
    let whole: Vec<&String> = revisions
        .into_iter()
        .filter(|revision| roles.iter().all(|role| groups(revision, role) > 0))
        .collect();
    let sum = |role: &String| whole.iter().map(|revision| groups(revision, role)).sum();
    roles
        .into_iter()
        .map(|role| (role.clone(), sum(role)))
        .collect()
}

impl TestContext {
    /// Waits until all roles of a DisaggregatedSet are as they are written now.
    pub async fn wait_for_ds_available(&self, set: &str) -> Result<()> {
        let what = format!("all roles of {set} are available");
        self.wait_for(&what, |state| state.is_ds_available(set))
            .await
    }

    /// Replaces the spec of a DisaggregatedSet.
    pub async fn replace_ds_spec(&self, roles: DsBuilder) -> Result<Object> {
        let name = roles.name().to_owned();
        let spec = Value::from(roles)["spec"].take();
        self.replace_spec_of(Kind::DisaggregatedSet, &name, spec)
            .await
    }
}
