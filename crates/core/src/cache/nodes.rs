//! Tracks which nodes are lost (not ready), and enqueues the groups that run on them.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;

use super::change::{Change, Delta, deltas};
use super::pods::group_of;
use super::{Cache, Triggers, replace};
use crate::model::{Node, NodeState, ObjectKey, Pod};

/// The nodes that are not ready.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LostNodes {
    states: BTreeMap<Arc<str>, NodeState>,
    /// The time since which at least half of the cluster's nodes are ready, or `None` while most
    /// nodes are lost.
    pub cluster_stable_since: Option<Timestamp>,
}

impl LostNodes {
    /// Returns the state of the pod's node, unless that node is ready or the pod is unscheduled.
    pub fn get(&self, pod: &Pod) -> Option<NodeState> {
        self.states.get(&*pod.node).copied()
    }
}

impl Cache {
    /// Returns the lost and deleted nodes among those of `pods`.
    pub fn lost_nodes<'a>(&self, pods: impl Iterator<Item = &'a Arc<Pod>>) -> LostNodes {
        let mut states = BTreeMap::new();
        // An empty list of nodes is no evidence that any was deleted.
        if !self.nodes.is_empty() {
            for pod in pods.filter(|pod| !pod.node.is_empty()) {
                let state = self
                    .node(&pod.node)
                    .map_or(NodeState::Deleted, |node| node.state);
                if !matches!(state, NodeState::Ready(_)) {
                    states.insert(Arc::from(&*pod.node), state);
                }
            }
        }
        LostNodes {
            states,
            cluster_stable_since: self.lost_nodes.cluster_stable_since,
        }
    }

    /// Returns the pods of a LeaderWorkerSet whose node exists and is not ready.
    pub fn pods_on_lost_nodes<'a>(
        &'a self,
        lws_key: &'a ObjectKey,
    ) -> impl Iterator<Item = &'a Arc<Pod>> {
        // Usually no node is lost, and visiting every pod in each reconcile would be wasted.
        let pods: Vec<_> = if self.lost_nodes.states.is_empty() {
            Vec::new()
        } else {
            self.pods_of(lws_key)
                .filter(|pod| self.lost_nodes.get(pod).is_some())
                .collect()
        };
        pods.into_iter()
    }

    /// Returns whether fewer than half of the nodes are ready.
    pub fn are_most_nodes_lost(&self) -> bool {
        self.lost_nodes.cluster_stable_since.is_none()
    }

    /// Applies a change of Nodes.
    pub fn apply_nodes(&mut self, change: Change<Node>) -> Triggers {
        let mut triggers = Triggers::default();
        let mut has_transition = false;
        for delta in deltas(&self.nodes, change) {
            replace(&mut self.nodes, &delta);
            self.trigger_for_node(&delta, &mut triggers);
            if delta.old.as_ref().map(|node| node.state)
                != delta.new.as_ref().map(|node| node.state)
            {
                has_transition = true;
                self.apply_node_transition(&delta, &mut triggers);
            }
        }
        if has_transition {
            self.update_cluster_stability(&mut triggers);
        }
        triggers
    }

    fn apply_node_transition(&mut self, delta: &Delta<Node>, triggers: &mut Triggers) {
        let Some(name) = delta.versions().next().map(|node| &node.meta.key.name) else {
            return;
        };
        let was_lost = self.lost_nodes.states.remove(name).is_some();
        if let Some(node) = &delta.new
            && node.state.lost_since().is_some()
        {
            self.lost_nodes.states.insert(name.clone(), node.state);
        }
        let is_lost = self.lost_nodes.states.contains_key(name);
        for pod in self.pods_on(name) {
            if was_lost || is_lost || self.depends_on_node_existence(pod) {
                triggers.add_owners(pod);
            }
        }
    }

    /// Recomputes [`LostNodes::cluster_stable_since`], and enqueues the groups on lost nodes when a
    /// cluster-wide outage starts or ends.
    ///
    /// The time is derived from the Nodes, so it survives a restart of the manager. Of 5 nodes, 3
    /// must be ready, so it is the third earliest of the times at which they became ready.
    fn update_cluster_stability(&mut self, triggers: &mut Triggers) {
        let mut ready: Vec<_> = self
            .nodes
            .values()
            .filter_map(|node| node.state.ready_since())
            .collect();
        let half = self.nodes.len().div_ceil(2);
        let since = if (1..=ready.len()).contains(&half) {
            let (_, time, _) = ready.select_nth_unstable(half - 1);
            Some(*time)
        } else {
            None
        };
        let previous = std::mem::replace(&mut self.lost_nodes.cluster_stable_since, since);
        if previous.is_some() != since.is_some() {
            for node in self.lost_nodes.states.keys() {
                for pod in self.pods_on(node) {
                    triggers.add_owners(pod);
                }
            }
        }
    }

    /// Enqueues the group and LeaderWorkerSet of a pod on a lost node, and of a deleted leader
    /// whose finalizers may be waiting for such a pod.
    pub(super) fn trigger_for_lost_pod(&self, delta: &Delta<Pod>, triggers: &mut Triggers) {
        if self.lost_nodes.states.is_empty() {
            return;
        }
        for pod in delta.versions() {
            if self.lost_nodes.get(pod).is_some() || (pod.is_leader() && pod.awaits_only_finalizers)
            {
                triggers.add_owners(pod);
            }
        }
    }

    /// Returns the pods that are bound to a node.
    pub(super) fn pods_on<'a>(
        &'a self,
        node: &str,
    ) -> impl Iterator<Item = &'a Arc<Pod>> + use<'a> {
        self.pods.by_node.lookup(&node.into(), &self.pods.objects)
    }

    /// Returns whether the deletion of the pod's node affects its group, which requires a failure
    /// policy or the `group-ready` readiness gate.
    fn depends_on_node_existence(&self, pod: &Pod) -> bool {
        let lws = pod.meta.lws_key().and_then(|key| self.lws(&key));
        if lws.is_some_and(|lws| lws.spec.failure_policy.is_some()) {
            return true;
        }
        let group = &group_of(pod);
        // All workers have the same template.
        let worker = self
            .group(group)
            .and_then(|group| group.workers(self).next());
        self.pod(group).is_some_and(|leader| leader.has_group_gate)
            || worker.is_some_and(|worker| worker.has_group_gate)
    }
}

impl Triggers {
    fn add_owners(&mut self, pod: &Pod) {
        self.groups.insert(group_of(pod));
        self.lws.extend(pod.meta.lws_key());
    }
}
