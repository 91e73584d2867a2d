//! Node selection and node outages.

use std::time::Duration;

use super::{Action, NODES, World};
use crate::actors::kubelet::{self, Event};
use crate::actors::scheduler::{is_live, node_of};
use crate::actors::{is_ready, placement};
use crate::apiserver::{Cascade, Key, Kind, is_terminating};

/// The time after which pods on an unreachable node are evicted.
const PATIENCE: Duration = Duration::from_secs(300);

/// A period during which a node is unreachable.
#[derive(Clone, Copy, Debug)]
pub(super) struct Away {
    node: &'static str,
    since: Duration,
    until: Duration,
}

impl World {
    /// Starts an outage of a pod's node.
    pub(super) fn lose_node_of(&mut self, pod: &Key, seconds: u64) {
        let place = self.store.get(pod).and_then(|pod| node_of(pod));
        let node = NODES.into_iter().find(|node| place == Some(*node));
        self.active_faults.away = node.map(|node| Away {
            node,
            since: self.now,
            until: self.now + Duration::from_secs(seconds),
        });
        // Invalidate the cached actions, which changed without a write.
        self.cluster.0 = 0;
    }

    fn away(&self) -> Option<Away> {
        self.active_faults.away.filter(|away| away.until > self.now)
    }

    /// Returns the times of the eviction and of the node's recovery.
    pub(super) fn ends_of_absence(&self) -> impl Iterator<Item = Duration> {
        let away = self.away().into_iter();
        away.flat_map(|away| [away.since + PATIENCE, away.until])
    }

    /// Returns the node controller's actions, which mark pods unready and later evict them.
    pub(super) fn moves_of_nodes(&self) -> Vec<(Action, u64)> {
        let Some(away) = self.away() else {
            return Vec::new();
        };
        let pods = self.store.list(Kind::Pod).filter(|(_, pod)| {
            node_of(pod) == Some(away.node) && is_live(pod) && !is_terminating(pod)
        });
        pods.map(|(key, _)| (Action::GiveUp(key.clone()), 5))
            .collect()
    }

    pub(super) fn give_up(&mut self, key: &Key) {
        let by = "node-controller";
        let pod = self.store.get(key).filter(|pod| is_ready(pod));
        match pod.and_then(|pod| kubelet::patch(pod, Event::Flap, "")) {
            Some((status, patch)) => self.patch(by, key, status, &patch),
            None => self.delete(by, key, None, Cascade::Background, None),
        }
    }

    /// Returns whether an action must wait for a node or for the eviction timeout.
    pub(super) fn is_out_of_reach(&self, action: &Action) -> bool {
        let away = self.away();
        match action {
            Action::GiveUp(key) => away.is_none_or(|away| {
                let is_told = self.store.get(key).is_none_or(|pod| !is_ready(pod));
                is_told && away.since + PATIENCE > self.now
            }),
            Action::Kubelet(key, Event::Bind) => {
                (away.is_some() || self.setup.racks) && self.place(key, NODES[0]).is_none()
            }
            Action::Kubelet(key, _) => away.is_some_and(|away| {
                let pod = self.store.get(key);
                pod.and_then(|pod| node_of(pod)) == Some(away.node)
            }),
            _ => false,
        }
    }

    /// Returns a feasible node for a pod, preferring `first`.
    pub(super) fn place(&self, key: &Key, first: &str) -> Option<&'static str> {
        let away = self.away().map(|away| away.node);
        let from = NODES.iter().position(|node| *node == first).unwrap_or(0);
        let mut nodes = NODES.into_iter().cycle().skip(from).take(NODES.len());
        nodes.find(|node| {
            let fits = !self.setup.racks || placement::fits(&self.store, key, node);
            fits && away != Some(*node)
        })
    }
}
