//! The properties of `disruptionPolicy`, which must hold whichever client disrupts a pod.
//!
//! The checks count pods and read the user's policy, and ignore the PodDisruptionBudgets that
//! implement it. A group is *whole* while all of its pods serve.

use std::collections::{BTreeMap, BTreeSet};

use lws_api::names::{ds_label, label as labels};
use serde_json::Value;

use super::capacity::lacks_capacity;
use super::objects::{elements, group_of, group_size, is_serving, starts_deletion};
use super::{Invariant, Violation};
use crate::actors::eviction::EVICTION;
use crate::actors::kubelet::is_condition_true;
use crate::actors::node_autoscaler::{is_disrupted, is_drifted};
use crate::actors::preemption::PREEMPTION;
use crate::actors::scheduler::{is_unschedulable, node_name, pods_on};
use crate::actors::{label, number};
use crate::apiserver::{Commit, Key, Kind, Store, str_at};

/// Checks that an eviction breaks a serving group only if the `disruptionPolicy` allows another
/// unavailable group. The same applies to a preemption that could choose other victims.
pub fn check_commit(store: &Store, commit: &Commit) -> Result<(), Violation> {
    if ![EVICTION, PREEMPTION].contains(&commit.by) || !starts_deletion(commit) {
        return Ok(());
    }
    let pod = commit.before.as_ref().unwrap_or(&commit.object);
    let Some(groups) = Groups::around(store, pod) else {
        return Ok(());
    };
    if leaves_with_its_slice(store, pod) {
        return Ok(());
    }
    let was_whole = is_serving(pod) && groups.missing_pods(pod) == 1;
    if was_whole && groups.is_observed && groups.whole() < groups.min_available {
        return Invariant::DisruptionBudget.fail(format!(
            "the {} of {} leaves {} whole groups instead of {}",
            commit.by,
            commit.key,
            groups.whole(),
            groups.min_available
        ));
    }
    Ok(())
}

/// Returns whether a pod's group is drained from a slice that is tied to a domain, and has lost
/// another group that finds no node. The slice then counts as one disruption.
///
/// The budget still releases the group after a cordon is lifted or a pod is scheduled, for as long
/// as the manager is down or its cache is stale. So both conditions may have held earlier.
fn leaves_with_its_slice(store: &Store, pod: &Value) -> bool {
    let affinity = pod["spec"]["affinity"]["podAffinity"].to_string();
    let is_in_slice = |other: &Value| {
        [ds_label::NAME, ds_label::SLICE]
            .iter()
            .all(|name| label(other, name) == label(pod, name))
    };
    let has_lost_group = store.list(Kind::Pod).any(|(_, other)| {
        is_in_slice(other) && group_of(other) != group_of(pod) && !is_serving(other)
    });
    if !affinity.contains(ds_label::SLICE) || !has_lost_group {
        return false;
    }
    let writes = |kind: Kind| store.log().iter().filter(move |it| it.key.kind == kind);
    let cordoned: BTreeSet<&str> = writes(Kind::Node)
        .filter(|it| it.object["spec"]["unschedulable"] == true || is_disrupted(&it.object))
        .map(|it| &*it.key.name)
        .collect();
    let was_drained = writes(Kind::Pod).any(|it| {
        group_of(&it.object) == group_of(pod)
            && node_name(&it.object).is_some_and(|node| cordoned.contains(node))
    });
    was_drained
        && writes(Kind::Pod).any(|it| is_in_slice(&it.object) && is_unschedulable(&it.object))
}

/// Checks that drains and surge evictions have ended. `drained` holds the nodes on which
/// `kubectl drain` was started.
///
/// A drain may remain only if the policy allows no further unavailable group. A surge eviction may
/// remain only if the cluster lacks capacity.
pub fn check_converged(store: &Store, drained: &BTreeSet<&str>) -> Result<(), Violation> {
    for (key, set) in store
        .list(Kind::LeaderWorkerSet)
        .chain(store.list(Kind::DisaggregatedSet))
    {
        if is_condition_true(set, "SurgeEviction") && !lacks_capacity(store) {
            return Invariant::DrainsEnd.fail(format!("{key} is still in a surge eviction"));
        }
    }
    for (key, node) in store.list(Kind::Node) {
        let pods = || pods_on(store, &key.name);
        if drained.contains(&*key.name)
            && let Some((pod, _)) = pods().find(|(_, pod)| !is_needed(store, pod))
        {
            return Invariant::DrainsEnd.fail(format!("{pod} remains on the drained {key}"));
        }
        // Such a node would keep the autoscaler from all others, even those without a group.
        if is_disrupted(node) {
            return Invariant::DrainsEnd.fail(format!("the autoscaler is stuck on {key}"));
        }
        if is_drifted(node) && !pods().any(|(_, pod)| is_needed(store, pod)) {
            return Invariant::DrainsEnd.fail(format!("the autoscaler skips {key}"));
        }
    }
    Ok(())
}

/// Returns whether a pod's group serves, and the policy allows no further group to become
/// unavailable.
fn is_needed(store: &Store, pod: &Value) -> bool {
    Groups::around(store, pod).is_some_and(|groups| {
        groups.missing_pods(pod) == 0 && groups.whole() <= groups.min_available
    })
}

/// The groups that share a policy: those of a LeaderWorkerSet, or of a role over all slices.
struct Groups<'a> {
    min_available: i64,
    /// Whether the manager has seen the current spec. Until then, the previous limit is in force.
    is_observed: bool,
    /// The number of pods that do not serve, for each group in which one does.
    missing: BTreeMap<(&'a str, &'a str), i64>,
}

impl<'a> Groups<'a> {
    /// Returns the groups under the policy that applies to a pod, if there is one. Percentages and
    /// external scaling are not supported.
    fn around(store: &'a Store, pod: &Value) -> Option<Self> {
        let namespace = str_at(pod, "/metadata/namespace")?;
        let set = |kind, name| store.get(&Key::new(kind, namespace, label(pod, name)));
        let (owner, spec, slices, shared_labels) = match set(Kind::DisaggregatedSet, ds_label::NAME)
        {
            Some(ds) => {
                let role = elements(&ds["spec"]["roles"])
                    .find(|role| role["name"] == label(pod, ds_label::ROLE))?;
                let slices = ds["spec"]["slices"].as_i64().unwrap_or(1);
                (
                    ds,
                    &role["spec"],
                    slices,
                    vec![ds_label::NAME, ds_label::ROLE],
                )
            }
            None => {
                let lws = set(Kind::LeaderWorkerSet, labels::NAME)?;
                (lws, &lws["spec"], 1, vec![labels::NAME])
            }
        };
        let policy = &spec["disruptionPolicy"];
        let min_available = match policy["minAvailable"].as_i64() {
            Some(groups) => groups,
            None if !policy.as_object()?.contains_key("maxUnavailable") => {
                slices * number(spec, "/replicas") - 1
            }
            None => slices * number(spec, "/replicas") - policy["maxUnavailable"].as_i64()?,
        };
        let mut missing = BTreeMap::new();
        for (_, other) in store.list(Kind::Pod) {
            let is_peer = shared_labels
                .iter()
                .all(|name| label(other, name) == label(pod, name));
            if is_peer && is_serving(other) {
                *missing.entry(group_of(other)).or_insert(group_size(other)) -= 1;
            }
        }
        Some(Self {
            min_available,
            is_observed: owner["status"]["observedGeneration"] == owner["metadata"]["generation"],
            missing,
        })
    }

    fn whole(&self) -> i64 {
        self.missing.values().filter(|pods| **pods == 0).count() as i64
    }

    /// Returns how many pods of a pod's group do not serve.
    fn missing_pods(&self, pod: &Value) -> i64 {
        let missing = self.missing.get(&group_of(pod));
        missing.copied().unwrap_or(group_size(pod))
    }
}
