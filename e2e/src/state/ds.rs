//! Queries on DisaggregatedSets and their rollouts.

use std::collections::{BTreeMap, BTreeSet};

use lws_api::names::{ds_label, label};
use serde_json::Value;

use super::{NamespaceState, Verb, is_observed};
use crate::object::{Kind, Object};

impl NamespaceState {
    /// Returns the LeaderWorkerSets that a DisaggregatedSet controls, sorted by name.
    pub fn children(&self, ds: &str) -> Vec<&Object> {
        let Some(owner) = self.find(Kind::DisaggregatedSet, ds) else {
            return Vec::new();
        };
        self.all(Kind::Lws)
            .filter(|child| child.is_controlled_by(owner))
            .collect()
    }

    /// Returns the children of one role.
    pub fn children_of_role(&self, ds: &str, role: &str) -> Vec<&Object> {
        let children = self.children(ds).into_iter();
        children
            .filter(|child| child.label(ds_label::ROLE) == Some(role))
            .collect()
    }

    /// Returns the names of the children.
    pub fn child_names(&self, ds: &str) -> Vec<&str> {
        self.children(ds).into_iter().map(Object::name).collect()
    }

    /// Returns the UIDs of a DisaggregatedSet's pods, by name.
    pub fn ds_pod_uids(&self, ds: &str) -> BTreeMap<String, String> {
        let pods = self
            .all(Kind::Pod)
            .filter(|pod| pod.label(ds_label::NAME) == Some(ds));
        super::uids(pods)
    }

    /// Returns the desired, current, ready and updated replicas of `role` or `role/sub-role`.
    pub fn role_status(&self, ds: &str, role: &str) -> [i64; 4] {
        let ds = self.find(Kind::DisaggregatedSet, ds);
        let find = |list: &Value, name: &str| {
            list.as_array()?
                .iter()
                .find(|entry| entry["name"] == name)
                .cloned()
        };
        let entry = ds.and_then(|ds| {
            let roles = ds.at("/status/roleStatuses");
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
        .map(|field| {
            entry
                .and_then(|entry| entry[field].as_i64())
                .unwrap_or_default()
        })
    }

    /// Returns whether a role or `role/sub-role` reports exactly `groups` groups, all of them
    /// desired, ready and updated.
    pub fn is_role_ready(&self, ds: &str, role: &str, groups: i64) -> bool {
        self.role_status(ds, role) == [groups; 4]
    }

    /// Returns whether the current generation is available and no old revision remains.
    pub fn is_ds_available(&self, ds: &str) -> bool {
        let Some(object) = self.find(Kind::DisaggregatedSet, ds) else {
            return false;
        };
        let mut revisions: Vec<_> = self
            .children(ds)
            .iter()
            .map(|child| child.label(ds_label::REVISION))
            .collect();
        revisions.dedup();
        // The pods of a deleted child outlive it.
        let is_draining = self.all(Kind::Pod).any(|pod| {
            pod.label(ds_label::NAME) == Some(ds)
                && pod
                    .label(label::NAME)
                    .is_some_and(|child| !self.has(Kind::Lws, child))
        });
        is_observed(object) && object.is("Available") && revisions.len() <= 1 && !is_draining
    }
}

/// The desired replicas of each role: the sum over old revisions, and those of the new revision.
pub type RoleCounts = BTreeMap<String, (i64, i64)>;

/// Queries on the rollout of a DisaggregatedSet with one slice.
impl NamespaceState {
    /// Returns the desired replicas at the history index `since` and after each later change.
    pub fn role_counts(&self, ds: &str, since: usize) -> Vec<RoleCounts> {
        let target = self.new_revision(ds, since);
        let mut desired = BTreeMap::new();
        let mut states = Vec::new();
        for (index, change) in self.history().iter().enumerate() {
            if index == since {
                states.push(desired.clone());
            }
            let Some(key) = revision_and_role(&change.object, ds) else {
                continue;
            };
            match (change.kind, change.verb) {
                (Kind::Lws, Verb::Deleted) => desired.remove(&key),
                (Kind::Lws, _) => desired.insert(key, change.object.int_at("/spec/replicas")),
                _ => continue,
            };
            if index >= since {
                states.push(desired.clone());
            }
        }
        let mut states: Vec<RoleCounts> = states
            .iter()
            .map(|desired| split_old_and_new(desired, target.as_deref()))
            .collect();
        states.dedup();
        states
    }

    /// Returns the revision of the first child that was created after `since`.
    fn new_revision(&self, ds: &str, since: usize) -> Option<String> {
        let changes = self.history().iter().skip(since);
        let mut added =
            changes.filter(|change| change.kind == Kind::Lws && change.verb == Verb::Added);
        added.find_map(|change| Some(revision_and_role(&change.object, ds)?.0))
    }

    /// Returns each role's minimum number of serving groups after `since`, for groups of one pod. A
    /// revision serves only while each of its roles has a ready group.
    pub fn min_serving(&self, ds: &str, since: usize) -> BTreeMap<String, i64> {
        let mut ready: BTreeMap<(String, String), BTreeSet<&str>> = BTreeMap::new();
        let mut minimums = BTreeMap::new();
        for (index, change) in self.history().iter().enumerate() {
            let pod = &change.object;
            let Some(key) = revision_and_role(pod, ds).filter(|_| change.kind == Kind::Pod) else {
                continue;
            };
            let ready_pods = ready.entry(key).or_default();
            if change.verb != Verb::Deleted && pod.is_ready() && !pod.is_terminating() {
                ready_pods.insert(pod.name());
            } else {
                ready_pods.remove(pod.name());
            }
            if index >= since {
                for (role, groups) in serving(&ready) {
                    let min = minimums.entry(role).or_insert(groups);
                    *min = groups.min(*min);
                }
            }
        }
        minimums
    }
}

fn revision_and_role(object: &Object, ds: &str) -> Option<(String, String)> {
    let label = |name| object.label(name).map(str::to_owned);
    let belongs_to_ds = object.label(ds_label::NAME) == Some(ds);
    belongs_to_ds
        .then(|| Some((label(ds_label::REVISION)?, label(ds_label::ROLE)?)))
        .flatten()
}

fn split_old_and_new(
    desired: &BTreeMap<(String, String), i64>,
    target: Option<&str>,
) -> RoleCounts {
    let mut counts = RoleCounts::new();
    for ((revision, role), groups) in desired {
        let (old, new) = counts.entry(role.clone()).or_default();
        if Some(revision.as_str()) == target {
            *new += groups;
        } else {
            *old += groups;
        }
    }
    counts
}

/// Sums each role's ready pods over the revisions in which every role has one. `ready` has the pod
/// names by revision and role.
fn serving(ready: &BTreeMap<(String, String), BTreeSet<&str>>) -> BTreeMap<String, i64> {
    let roles: BTreeSet<&String> = ready.keys().map(|(_, role)| role).collect();
    let revisions: BTreeSet<&String> = ready.keys().map(|(revision, _)| revision).collect();
    let groups = |revision: &String, role: &String| -> i64 {
        let pods = ready.get(&(revision.clone(), role.clone()));
        pods.map_or(0, |pods| i64::try_from(pods.len()).unwrap_or(i64::MAX))
    };
    let complete: Vec<&String> = revisions
        .into_iter()
        .filter(|revision| roles.iter().all(|role| groups(revision, role) > 0))
        .collect();
    let sum = |role: &String| complete.iter().map(|revision| groups(revision, role)).sum();
    roles
        .into_iter()
        .map(|role| (role.clone(), sum(role)))
        .collect()
}
