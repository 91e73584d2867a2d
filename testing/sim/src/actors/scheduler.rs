//! The scheduler of Kubernetes 1.37, on nodes with limited capacity.
//!
//! [`next_without_gangs`] places pods one at a time, and reports those that fit nowhere.
//!
//! In [`next`], a scheduling cycle reserves nodes for at least `minCount` pods of a PodGroup, or
//! for none. The pods are then bound one at a time.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::{Value, json};

use super::{Write, label, number, placement, uid};
pub use super::{is_gated, is_live, node_name, occupies_capacity};
use crate::apiserver::gang::PROTECTION_FINALIZER;
use crate::apiserver::{Key, Kind, Store, finalizers, is_terminating, str_at, value_at};

const SCHEDULED: &str = "PodGroupInitiallyScheduled";

/// The reserved node of each unbound pod, by pod UID. kube-scheduler calls these pods *assumed*.
#[derive(Clone, Debug, Default)]
pub struct Reservations(BTreeMap<String, String>);

/// A step of the scheduler.
#[derive(Clone, Debug)]
pub enum Operation {
    /// Reserves nodes. Holds the PodGroup's UID, if any, and each pod's UID and node.
    Reserve(Option<String>, Vec<(String, String)>),
    /// Binds a pod to its reserved node.
    Bind(Key, String),
    /// Binds a pod without a reservation, and sets its condition `PodScheduled`.
    Place(Key, String),
    /// Reports in `PodScheduled` that no node fits a pod.
    Reject(Key),
    /// Updates the status of a PodGroup.
    UpdateStatus(Key, Value),
}

/// A node and its free capacity, in pods.
struct Node<'a> {
    name: &'a str,
    object: &'a Value,
    free: i64,
}

/// Returns the pods that are bound to a node.
pub fn pods_on<'a>(
    store: &'a Store,
    node: &'a str,
) -> impl Iterator<Item = (&'a Key, &'a Arc<Value>)> {
    store
        .list(Kind::Pod)
        .filter(move |(_, pod)| node_name(pod) == Some(node))
}

/// Returns the name of a pod's PodGroup.
pub fn pod_group_name(pod: &Value) -> Option<&str> {
    pod["spec"]["schedulingGroup"]["podGroupName"].as_str()
}

/// Returns a PodGroup's `minCount`, or `None` for the basic policy.
pub fn min_count(group: &Value) -> Option<i64> {
    value_at(group, "/spec/schedulingPolicy/gang/minCount").and_then(Value::as_i64)
}

/// Returns the number of pods that a node can hold.
pub fn pod_capacity(node: &Value) -> i64 {
    number(node, "/status/allocatable/pods")
}

/// Returns the non-terminal pods that reference a PodGroup.
pub fn members<'a>(
    store: &'a Store,
    namespace: &'a str,
    group: &'a str,
) -> impl Iterator<Item = (&'a Key, &'a Arc<Value>)> {
    store.list(Kind::Pod).filter(move |(key, pod)| {
        *key.namespace == *namespace && pod_group_name(pod) == Some(group) && is_live(pod)
    })
}

impl Reservations {
    /// Records reservations.
    pub fn add(&mut self, placements: Vec<(String, String)>) {
        self.0.extend(placements);
    }

    /// Returns the node reserved for a pod.
    fn reserved_node(&self, pod: &Value) -> Option<&str> {
        let assigned_node = self.0.get(uid(pod)).filter(|_| !is_terminating(pod));
        assigned_node.map(String::as_str)
    }

    /// Drops the reservations of bound and deleted pods.
    pub fn prune(&mut self, store: &Store) {
        let waits = |id: &String| {
            let mut pods = store.list(Kind::Pod).map(|(_, pod)| pod);
            pods.any(|pod| uid(pod) == id && node_name(pod).is_none() && !is_terminating(pod))
        };
        self.0.retain(|id, _| waits(id));
    }
}

/// Returns the possible next steps in a cluster without gangs. Any pod may be next, and may get any
/// of the nodes that it prefers most, unless one of higher priority fits somewhere.
///
/// A pod gets its nominated node if it fits there. Until it is bound, it counts against that node
/// for other pods of equal or lower priority.
pub fn next_without_gangs(store: &Store) -> Vec<Operation> {
    let reservations = Reservations::default();
    let nodes = nodes(store, &reservations);
    let mut operations = Vec::new();
    let mut candidates: Vec<_> = store
        .list(Kind::Pod)
        .filter(|(_, pod)| is_candidate(pod, &reservations))
        .collect();
    candidates.sort_by_key(|(_, pod)| Reverse(priority(pod)));
    let mut placeable: Option<i64> = None;
    for (key, pod) in candidates {
        if placeable.is_some_and(|highest| priority(pod) < highest) {
            break;
        }
        let feasible = Vec::from_iter(nodes.iter().filter(|it| is_feasible(store, key, pod, it)));
        let scores = placement::scores(pod, &Vec::from_iter(feasible.iter().map(|it| it.object)));
        let scored: Vec<(i64, &str)> = feasible
            .iter()
            .zip(scores)
            .map(|(node, score)| {
                let is_nominated = nominated_node(pod) == Some(node.name);
                (if is_nominated { i64::MAX } else { score }, node.name)
            })
            .collect();
        let Some(best) = scored.iter().map(|(score, _)| *score).max() else {
            if reported_failure(pod) != Some(failure_message(store, pod, &nodes)) {
                operations.push(Operation::Reject(key.clone()));
            }
            continue;
        };
        placeable = Some(priority(pod));
        for (_, node) in scored.into_iter().filter(|(score, _)| *score == best) {
            operations.push(Operation::Place(key.clone(), node.to_owned()));
        }
    }
    operations
}

/// Returns whether [`next_without_gangs`] finds a node for a pod.
pub(super) fn has_capacity_for(store: &Store, key: &Key, pod: &Value) -> bool {
    nodes(store, &Reservations::default())
        .iter()
        .any(|node| is_feasible(store, key, pod, node))
}

fn is_feasible(store: &Store, key: &Key, pod: &Value, node: &Node<'_>) -> bool {
    node.free > nominations_against(store, pod, node.name) && placement::fits(store, key, node.name)
}

/// Returns the node that an unbound pod is nominated to.
pub fn nominated_node(pod: &Value) -> Option<&str> {
    match node_name(pod) {
        Some(_) => None,
        None => pod["status"]["nominatedNodeName"].as_str(),
    }
}

/// Counts the other pods that are nominated for `node`, and for which `pod` must leave capacity
/// free.
fn nominations_against(store: &Store, pod: &Value, node: &str) -> i64 {
    let others = store.list(Kind::Pod).filter(|(_, other)| {
        nominated_node(other) == Some(node)
            && uid(other) != uid(pod)
            && priority(other) >= priority(pod)
    });
    i64::try_from(others.count()).unwrap_or(i64::MAX)
}

pub(super) fn priority(pod: &Value) -> i64 {
    number(pod, "/spec/priority")
}

/// Returns whether the scheduler has reported that no node fits a pod.
pub fn is_unschedulable(pod: &Value) -> bool {
    reported_failure(pod).is_some()
}

/// Returns the scheduler's last message about a pod that is unschedulable.
fn reported_failure(pod: &Value) -> Option<&str> {
    let condition = unschedulable_condition(pod)?;
    Some(condition["message"].as_str().unwrap_or_default())
}

fn unschedulable_condition(pod: &Value) -> Option<&Value> {
    let mut conditions = pod["status"]["conditions"].as_array().into_iter().flatten();
    conditions.find(|condition| condition["reason"] == "Unschedulable")
}

/// Explains why no node fits a pod. As in kube-scheduler, pod affinity is the cause only if a node
/// passes the other filters.
fn failure_message(store: &Store, pod: &Value, nodes: &[Node<'_>]) -> &'static str {
    let has_capacity = |node: &Node<'_>| node.free > nominations_against(store, pod, node.name);
    if nodes
        .iter()
        .any(|node| has_capacity(node) && placement::is_eligible(store, pod, node.name))
    {
        "0/3 nodes are available: 1 node(s) didn't match pod affinity rules."
    } else {
        "0/3 nodes are available."
    }
}

/// Returns the status patch that sets `PodScheduled` and keeps the other conditions of a pod. Every
/// attempt to place a pod ends its nomination.
pub fn scheduled_status(store: &Store, pod: &Value) -> Value {
    let now = store.now().to_string();
    let mut scheduled =
        json!({"type": "PodScheduled", "status": "True", "lastTransitionTime": now});
    if node_name(pod).is_none() {
        if let Some(previous) = unschedulable_condition(pod) {
            scheduled = previous.clone();
        }
        let nodes = nodes(store, &Reservations::default());
        scheduled["status"] = json!("False");
        scheduled["reason"] = json!("Unschedulable");
        scheduled["message"] = json!(failure_message(store, pod, &nodes));
    }
    let stored = pod["status"]["conditions"].as_array().into_iter().flatten();
    let others = stored.filter(|condition| condition["type"] != "PodScheduled");
    let conditions = Vec::from_iter(others.chain([&scheduled]));
    json!({"status": {"conditions": conditions, "nominatedNodeName": null}})
}

/// Returns the possible next steps in a cluster with gang scheduling.
pub fn next(store: &Store, reservations: &Reservations) -> Vec<Operation> {
    let mut operations = Vec::new();
    for (key, pod) in store.list(Kind::Pod) {
        let is_unbound = node_name(pod).is_none() && is_live(pod);
        match reservations.reserved_node(pod).filter(|_| is_unbound) {
            Some(node) => operations.push(Operation::Bind(key.clone(), node.to_owned())),
            None if pod_group_name(pod).is_none() && is_candidate(pod, reservations) => {
                let nodes = nodes(store, reservations);
                let placements = fill(&nodes, &[uid(pod)]);
                if !placements.is_empty() {
                    operations.push(Operation::Reserve(None, placements));
                }
            }
            None => {}
        }
    }
    for (key, group) in store.list(Kind::PodGroup) {
        operations.extend(scheduling_cycle(store, reservations, key, group));
    }
    operations
}

fn is_candidate(pod: &Value, reservations: &Reservations) -> bool {
    let is_unbound = node_name(pod).is_none() && reservations.reserved_node(pod).is_none();
    is_unbound && is_live(pod) && !is_gated(pod) && !is_terminating(pod)
}

fn nodes<'a>(store: &'a Store, reservations: &Reservations) -> Vec<Node<'a>> {
    let taken = |name: &str| {
        let pods = store.list(Kind::Pod).filter(|(_, pod)| {
            let assigned_node = node_name(pod).or_else(|| reservations.reserved_node(pod));
            occupies_capacity(pod) && assigned_node == Some(name)
        });
        i64::try_from(pods.count()).unwrap_or(i64::MAX)
    };
    store
        .list(Kind::Node)
        .map(|(key, node)| Node {
            name: &key.name,
            object: node,
            free: (pod_capacity(node) - taken(&key.name)).max(0),
        })
        .collect()
}

/// Assigns as many pods as fit, each to the emptiest node.
fn fill(nodes: &[Node<'_>], pods: &[&str]) -> Vec<(String, String)> {
    let mut free: Vec<(i64, &str)> = nodes.iter().map(|node| (node.free, node.name)).collect();
    let mut placements = Vec::new();
    for pod in pods {
        let emptiest = free.iter_mut().max_by_key(|(free, _)| *free);
        let Some((left, name)) = emptiest.filter(|(free, _)| *free > 0) else {
            break;
        };
        *left -= 1;
        placements.push(((*pod).to_owned(), (*name).to_owned()));
    }
    placements
}

/// Runs one scheduling cycle for a PodGroup, or updates its condition.
fn scheduling_cycle(
    store: &Store,
    reservations: &Reservations,
    key: &Key,
    group: &Value,
) -> Option<Operation> {
    let all: Vec<&Arc<Value>> = members(store, &key.namespace, &key.name)
        .map(|(_, pod)| pod)
        .collect();
    let min = min_count(group).unwrap_or(1);
    let count = |pods: usize| i64::try_from(pods).unwrap_or(i64::MAX);
    if count(all.len()) < min {
        return None;
    }
    let bound = all.iter().filter(|pod| node_name(pod).is_some()).count();
    if count(bound) >= min && !has_condition(group, "True") {
        return Some(set_condition(key, "True", "Scheduled"));
    }
    let waiting: Vec<&str> = all
        .iter()
        .filter(|pod| is_candidate(pod, reservations))
        .map(|pod| uid(pod))
        .collect();
    let assigned_node = |pod: &Arc<Value>| {
        let node = node_name(pod).or_else(|| reservations.reserved_node(pod));
        node.map(str::to_owned)
    };
    let placed: Vec<String> = all.iter().filter_map(|pod| assigned_node(pod)).collect();
    if waiting.is_empty() || count(placed.len() + waiting.len()) < min {
        return None;
    }
    let nodes = nodes(store, reservations);
    let domains = domains(group, nodes, &placed);
    let best = domains
        .iter()
        .map(|nodes| fill(nodes, &waiting))
        .max_by_key(Vec::len)
        .unwrap_or_default();
    if !best.is_empty() && count(placed.len() + best.len()) >= min {
        return Some(Operation::Reserve(Some(uid(group).to_owned()), best));
    }
    let is_unreported = !has_condition(group, "True") && !has_condition(group, "False");
    is_unreported.then(|| set_condition(key, "False", "Unschedulable"))
}

/// Groups the nodes into the topology domains that a PodGroup can still use.
fn domains<'a>(group: &Value, nodes: Vec<Node<'a>>, placed: &[String]) -> Vec<Vec<Node<'a>>> {
    let Some(topology) = str_at(group, "/spec/schedulingConstraints/topology/0/key") else {
        return vec![nodes];
    };
    let chosen = nodes
        .iter()
        .find(|node| placed.iter().any(|p| *p == *node.name));
    let chosen = chosen.map(|node| label(node.object, topology).to_owned());
    let mut domains: BTreeMap<String, Vec<Node<'a>>> = BTreeMap::new();
    for node in nodes {
        let value = label(node.object, topology).to_owned();
        if chosen.as_ref().is_none_or(|chosen| *chosen == value) && !value.is_empty() {
            domains.entry(value).or_default().push(node);
        }
    }
    domains.into_values().collect()
}

fn has_condition(group: &Value, status: &str) -> bool {
    let conditions = value_at(group, "/status/conditions").and_then(Value::as_array);
    let mut conditions = conditions.into_iter().flatten();
    conditions.any(|item| item["type"] == SCHEDULED && item["status"] == status)
}

fn set_condition(key: &Key, status: &str, reason: &str) -> Operation {
    let condition = json!({"type": SCHEDULED, "status": status, "reason": reason, "message": "", "lastTransitionTime": "2026-01-01T00:00:00Z"});
    Operation::UpdateStatus(key.clone(), json!({"status": {"conditions": [condition]}}))
}

/// Returns patches that remove the protection finalizer from terminating, unused PodGroups.
pub fn finalizer_removals(store: &Store) -> Vec<Write> {
    let groups = store.list(Kind::PodGroup);
    let terminating = groups.filter(|(key, group)| {
        is_terminating(group)
            && finalizers(group).contains(&PROTECTION_FINALIZER)
            && members(store, &key.namespace, &key.name).next().is_none()
    });
    terminating
        .map(|(key, group)| {
            let all = finalizers(group).into_iter();
            let left: Vec<&str> = all.filter(|item| *item != PROTECTION_FINALIZER).collect();
            Write::Patch(key.clone(), json!({"metadata": {"finalizers": left}}))
        })
        .collect()
}
