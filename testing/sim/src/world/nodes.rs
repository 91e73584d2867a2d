//! Node selection and node outages.

use std::time::Duration;

use serde_json::json;

use super::{Action, Actor, NODES, World, wall_time};
use crate::actors::kubelet::Event;
use crate::actors::scheduler::{is_live, node_name};
use crate::actors::{Write, is_ready, occupies_capacity, placement};
use crate::apiserver::{Cascade, Key, Kind, is_terminating};
use crate::invariants::{Violation, WriteContext};

/// The time after which pods on an unreachable node are evicted.
const EVICTION_TIMEOUT: Duration = Duration::from_secs(300);

/// The time after which Kubernetes force-deletes the pods of a deleted Node.
const ORPHAN_TIMEOUT: Duration = Duration::from_secs(60);

/// The way in which a node is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OutageKind {
    /// Its Ready condition is Unknown.
    Partition,
    /// Its Ready condition is False.
    Shutdown,
    /// Its Node does not exist.
    Deletion,
}

/// A period during which a node is lost.
#[derive(Clone, Copy, Debug)]
pub(super) struct NodeOutage {
    node: &'static str,
    kind: OutageKind,
    since: Duration,
    until: Duration,
}

impl NodeOutage {
    /// Returns the time at which Kubernetes deletes the pods of the node.
    fn eviction_time(self) -> Duration {
        match self.kind {
            OutageKind::Partition | OutageKind::Shutdown => self.since + EVICTION_TIMEOUT,
            OutageKind::Deletion => self.since + ORPHAN_TIMEOUT,
        }
    }
}

impl World {
    /// Makes a pod's node unreachable.
    pub(super) fn start_node_outage(&mut self, pod: &Key, seconds: u64) {
        self.lose_node(pod, OutageKind::Partition, seconds);
    }

    /// Starts an outage of a pod's node.
    pub(super) fn lose_node(&mut self, pod: &Key, kind: OutageKind, seconds: u64) {
        let name = self.store.get(pod).and_then(|pod| node_name(pod));
        match NODES.into_iter().find(|node| name == Some(*node)) {
            Some(node) => self.start_outage(node, kind, seconds),
            None => {
                self.active_faults.outage = None;
                self.cached_actions.0 = 0;
            }
        }
    }

    /// Starts an outage of a node, which ends that of any other.
    pub(super) fn start_outage(&mut self, node: &'static str, kind: OutageKind, seconds: u64) {
        self.active_faults.outage = Some(NodeOutage {
            node,
            kind,
            since: self.now,
            until: self.now + Duration::from_secs(seconds),
        });
        // Invalidate the cached actions, which changed without a write.
        self.cached_actions.0 = 0;
    }

    fn outage(&self) -> Option<NodeOutage> {
        self.active_faults
            .outage
            .filter(|outage| outage.until > self.now)
    }

    /// Updates the Ready conditions of the nodes when an outage starts or ends.
    pub(super) fn sync_node_conditions(&mut self) -> Result<(), Violation> {
        let current = self.outage().map(|outage| (outage.node, outage.kind));
        if current == self.lost_node {
            return Ok(());
        }
        let previous = std::mem::replace(&mut self.lost_node, current);
        let lost = current.map(|(node, _)| node);
        let recovered = previous
            .map(|(node, _)| node)
            .filter(|it| Some(*it) != lost);
        // The status of the Ready condition, or `None` for a Node that does not exist.
        let lost_status = match self.outage().map(|outage| outage.kind) {
            Some(OutageKind::Deletion) => None,
            Some(OutageKind::Shutdown) => Some("False"),
            Some(OutageKind::Partition) | None => Some("Unknown"),
        };
        for (node, status) in [(recovered, Some("True")), (lost, lost_status)] {
            let Some(node) = node else { continue };
            let key = Key::new(Kind::Node, "", node);
            let Some(status) = status else {
                self.delete("node-controller", &key, Cascade::Background, None);
                continue;
            };
            if self.store.get(&key).is_none() {
                let body = json!({"kind": "Node", "metadata": {"labels": {"rack": node}}});
                let created = self.store.create("kubelet", key.clone(), body);
                assert!(created.is_ok(), "failed to register a node");
            }
            let ready = json!({"type": "Ready", "status": status, "lastTransitionTime": wall_time(self.now).to_string()});
            let patch = json!({"status": {"conditions": [ready]}});
            self.write("node-controller", Write::Status(key, patch));
        }
        self.check_commits(&WriteContext::default())
    }

    /// Returns the times of the eviction and of the node's recovery.
    pub(super) fn outage_deadlines(&self) -> impl Iterator<Item = Duration> {
        let outage = self.outage().into_iter();
        outage.flat_map(|outage| [outage.eviction_time(), outage.until])
    }

    /// Returns the node controller's actions, which mark pods unready and later evict them.
    pub(super) fn node_actions(&self) -> Vec<(Action, Actor)> {
        let Some(outage) = self.outage() else {
            return Vec::new();
        };
        let pods = self.store.list(Kind::Pod).filter(|(_, pod)| {
            let is_handled = match outage.kind {
                OutageKind::Partition | OutageKind::Shutdown => is_terminating(pod),
                OutageKind::Deletion => !occupies_capacity(pod),
            };
            node_name(pod) == Some(outage.node) && is_live(pod) && !is_handled
        });
        pods.map(|(key, _)| (Action::Evict(key.clone()), Actor::Kubelet))
            .collect()
    }

    /// Marks a ready pod on an unreachable node as unready, or deletes an unready one.
    pub(super) fn evict(&mut self, key: &Key) {
        let by = "node-controller";
        let pod = self.store.get(key).filter(|pod| is_ready(pod));
        let Some(mut conditions) = pod.map(|pod| pod["status"]["conditions"].clone()) else {
            if !self.store.get(key).is_some_and(|pod| is_terminating(pod)) {
                self.delete(by, key, Cascade::Background, None);
            }
            if self.outage().map(|outage| outage.kind) == Some(OutageKind::Deletion) {
                self.store.finish_termination(by, key);
            }
            return;
        };
        // ContainersReady belongs to the kubelet and stays True.
        for condition in conditions.as_array_mut().into_iter().flatten() {
            if condition["type"] == "Ready" {
                condition["status"] = json!("False");
                condition["lastTransitionTime"] = json!(wall_time(self.now).to_string());
            }
        }
        let patch = json!({"status": {"conditions": conditions}});
        self.write(by, Write::Status(key.clone(), patch));
    }

    /// Returns whether an action must wait for a node or for the eviction timeout.
    pub(super) fn waits_for_node(&self, action: &Action) -> bool {
        let outage = self.outage();
        match action {
            Action::Evict(key) => outage.is_none_or(|outage| {
                let is_unready = self.store.get(key).is_none_or(|pod| !is_ready(pod));
                is_unready && outage.eviction_time() > self.now
            }),
            Action::Kubelet(key, Event::Bind) => {
                (outage.is_some() || self.setup.racks) && self.select_node(key, NODES[0]).is_none()
            }
            Action::Kubelet(key, _) => outage.is_some_and(|outage| {
                let pod = self.store.get(key);
                pod.and_then(|pod| node_name(pod)) == Some(outage.node)
            }),
            _ => false,
        }
    }

    /// Returns a feasible node for a pod, preferring `first`.
    pub(super) fn select_node(&self, key: &Key, first: &str) -> Option<&'static str> {
        let outage = self.outage().map(|outage| outage.node);
        let from = NODES.iter().position(|node| *node == first).unwrap_or(0);
        let mut nodes = NODES.into_iter().cycle().skip(from).take(NODES.len());
        nodes.find(|node| {
            let fits = !self.setup.racks || placement::fits(&self.store, key, node);
            fits && outage != Some(*node)
        })
    }
}
