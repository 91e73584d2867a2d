//! Node selection and node outages.

use std::time::Duration;

use super::{Action, NODES, World};
use crate::actors::kubelet::{self, Event};
use crate::actors::scheduler::{is_live, node_name};
use crate::actors::{is_ready, placement};
use crate::apiserver::{Cascade, Key, Kind, is_terminating};

/// The time after which pods on an unreachable node are evicted.
const EVICTION_TIMEOUT: Duration = Duration::from_secs(300);

/// A period during which a node is unreachable.
#[derive(Clone, Copy, Debug)]
pub(super) struct NodeOutage {
    node: &'static str,
    since: Duration,
    until: Duration,
}

impl World {
    /// Starts an outage of a pod's node.
    pub(super) fn start_node_outage(&mut self, pod: &Key, seconds: u64) {
        let place = self.store.get(pod).and_then(|pod| node_name(pod));
        let node = NODES.into_iter().find(|node| place == Some(*node));
        self.active_faults.outage = node.map(|node| NodeOutage {
            node,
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

    /// Returns the times of the eviction and of the node's recovery.
    pub(super) fn outage_deadlines(&self) -> impl Iterator<Item = Duration> {
        let outage = self.outage().into_iter();
        outage.flat_map(|outage| [outage.since + EVICTION_TIMEOUT, outage.until])
    }

    /// Returns the node controller's actions, which mark pods unready and later evict them.
    pub(super) fn node_actions(&self) -> Vec<(Action, u64)> {
        let Some(outage) = self.outage() else {
            return Vec::new();
        };
        let pods = self.store.list(Kind::Pod).filter(|(_, pod)| {
            node_name(pod) == Some(outage.node) && is_live(pod) && !is_terminating(pod)
        });
        pods.map(|(key, _)| (Action::Evict(key.clone()), 5))
            .collect()
    }

    pub(super) fn evict(&mut self, key: &Key) {
        let by = "node-controller";
        let pod = self.store.get(key).filter(|pod| is_ready(pod));
        match pod.and_then(|pod| kubelet::patch(pod, Event::Flap, "")) {
            Some((status, patch)) => self.patch(by, key, status, &patch),
            None => self.delete(by, key, None, Cascade::Background, None),
        }
    }

    /// Returns whether an action must wait for a node or for the eviction timeout.
    pub(super) fn waits_for_node(&self, action: &Action) -> bool {
        let outage = self.outage();
        match action {
            Action::Evict(key) => outage.is_none_or(|outage| {
                let is_reported = self.store.get(key).is_none_or(|pod| !is_ready(pod));
                is_reported && outage.since + EVICTION_TIMEOUT > self.now
            }),
            Action::Kubelet(key, Event::Bind) => {
                (outage.is_some() || self.setup.racks) && self.place(key, NODES[0]).is_none()
            }
            Action::Kubelet(key, _) => outage.is_some_and(|outage| {
                let pod = self.store.get(key);
                pod.and_then(|pod| node_name(pod)) == Some(outage.node)
            }),
            _ => false,
        }
    }

    /// Returns a feasible node for a pod, preferring `first`.
    pub(super) fn place(&self, key: &Key, first: &str) -> Option<&'static str> {
        let outage = self.outage().map(|outage| outage.node);
        let from = NODES.iter().position(|node| *node == first).unwrap_or(0);
        let mut nodes = NODES.into_iter().cycle().skip(from).take(NODES.len());
        nodes.find(|node| {
            let fits = !self.setup.racks || placement::fits(&self.store, key, node);
            fits && outage != Some(*node)
        })
    }
}
