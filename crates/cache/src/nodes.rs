//! Tracks which nodes are lost (not ready or deleted), and enqueues the groups that run on them.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use lws_model::{Lws, Node, NodeState, ObjectKey, Pod};

use super::change::{Change, Delta, deltas};
use super::pods::group_of;
use super::{Cache, Triggers, replace};

/// The *lost* nodes: those that are not ready, and those that were deleted while they had pods.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LostNodes {
    states: BTreeMap<Arc<str>, NodeState>,
    /// For each deleted Node that still has pods, the time since which it is lost. No object stores
    /// this time, so it starts over when the manager restarts. That matters little, because
    /// Kubernetes removes those pods within about a minute.
    deleted_since: BTreeMap<Arc<str>, Timestamp>,
    /// The time since which at least half of the cluster's nodes are ready, or `None` while most
    /// nodes are lost.
    pub cluster_stable_since: Option<Timestamp>,
}

impl LostNodes {
    /// Returns the state of the pod's node, unless that node is ready or the pod is unscheduled.
    pub fn get(&self, pod: &Pod) -> Option<NodeState> {
        self.states.get(&*pod.node).copied()
    }

    /// Returns whether all nodes are ready.
    pub fn is_empty(&self) -> bool {
        self.states.is_empty()
    }

    /// Returns the time since which the pod's node is lost, if it is and that time is known.
    pub fn since(&self, pod: &Pod) -> Option<Timestamp> {
        match self.get(pod)? {
            NodeState::Deleted => self.deleted_since.get(&*pod.node).copied(),
            state => state.lost_since(),
        }
    }

    /// Returns the deleted Nodes whose deletion time [`Cache::record_node_deletion`] has not
    /// recorded yet.
    pub fn unrecorded_deletions(&self) -> Vec<Arc<str>> {
        let mut nodes = Vec::new();
        for (name, state) in &self.states {
            if *state == NodeState::Deleted && !self.deleted_since.contains_key(name) {
                nodes.push(name.clone());
            }
        }
        nodes
    }
}

impl Cache {
    /// Returns the state of the pod's node if that node is not ready or was deleted.
    pub fn lost_node_of(&self, pod: &Pod) -> Option<NodeState> {
        if !pod.is_bound() {
            return None;
        }
        // If no Nodes are cached at all, do not conclude that this one was deleted.
        self.state_if_lost(&pod.node)
            .filter(|_| !self.nodes.is_empty())
    }

    fn state_if_lost(&self, name: &str) -> Option<NodeState> {
        match self.node(name).map(|node| node.state) {
            Some(NodeState::Ready(_)) => None,
            Some(state) => Some(state),
            None => Some(NodeState::Deleted),
        }
    }

    /// Returns whether the pod's node is cordoned or deleted. A deleted node counts, because cloud
    /// providers delete a node after draining it.
    pub fn is_on_drained_node(&self, pod: &Pod) -> bool {
        self.node(&pod.node).is_some_and(|node| node.is_cordoned)
            || self.lost_node_of(pod) == Some(NodeState::Deleted)
    }

    /// Returns the nodes of `pods` that are not ready or were deleted.
    pub fn lost_nodes<'a>(&self, pods: impl Iterator<Item = &'a Arc<Pod>>) -> LostNodes {
        let states: BTreeMap<Arc<str>, NodeState> = pods
            .filter_map(|pod| Some((Arc::from(&*pod.node), self.lost_node_of(pod)?)))
            .collect();
        let mut deleted_since = BTreeMap::new();
        for name in states.keys() {
            if let Some(since) = self.lost_nodes.deleted_since.get(name) {
                deleted_since.insert(Arc::clone(name), *since);
            }
        }
        LostNodes {
            states,
            deleted_since,
            cluster_stable_since: self.lost_nodes.cluster_stable_since,
        }
    }

    /// Returns the pods of a LeaderWorkerSet whose node is not ready or was deleted.
    pub fn pods_on_lost_nodes<'a>(
        &'a self,
        lws_key: &'a ObjectKey,
    ) -> impl Iterator<Item = &'a Arc<Pod>> {
        // Skip the scan of all pods in the usual case that no node is lost.
        let pods: Vec<_> = if self.has_lost_nodes() {
            self.pods_of(lws_key)
                .filter(|pod| self.lost_node_of(pod).is_some())
                .collect()
        } else {
            Vec::new()
        };
        pods.into_iter()
    }

    fn has_lost_nodes(&self) -> bool {
        !self.nodes.is_empty() && !self.lost_nodes.states.is_empty()
    }

    /// Adds a node to the index of lost nodes or removes it, after the Node or its pods changed.
    fn index_node(&mut self, name: &str) {
        let has_pods = self.pods_on(name).next().is_some();
        match self.state_if_lost(name) {
            Some(state) if state != NodeState::Deleted || has_pods => {
                self.lost_nodes.states.insert(name.into(), state);
            }
            Some(_) | None => {
                self.lost_nodes.states.remove(name);
            }
        }
    }

    /// Returns the time from which `pod` counts as blocking its replacement, which needs the same
    /// name.
    ///
    /// - On a lost node, that is `nodeLost.afterSeconds` after the loss, or never if lws will
    ///   force-delete the pod.
    /// - Otherwise the pod must be [stuck terminating](Self::stuck_at) and past its grace period.
    pub fn blocks_replacement_at(&self, lws: &Lws, pod: &Pod) -> Option<Timestamp> {
        let Some(node) = self.lost_node_of(pod) else {
            return Some(self.stuck_at(pod)?.max(pod.overdue_at()?));
        };
        let policy = lws.spec.failure_policy.clone().unwrap_or_default();
        if policy.force_delete_after_seconds().is_some() {
            return None;
        }
        let seconds = policy.node_lost_after_seconds(&lws.spec.leader_worker_template)?;
        let since = node
            .lost_since()?
            .max(self.lost_nodes.cluster_stable_since?);
        since
            .checked_add(SignedDuration::from_secs(seconds.into()))
            .ok()
    }

    /// Returns whether fewer than half of the nodes are ready.
    pub fn are_most_nodes_lost(&self) -> bool {
        self.lost_nodes.cluster_stable_since.is_none()
    }

    /// Returns all Nodes, ordered by name.
    pub fn all_nodes(&self) -> impl Iterator<Item = &Arc<Node>> {
        self.nodes.values()
    }

    /// Records when a reconcile first noticed that a Node was deleted. The caller passes the time,
    /// because the cache has no clock.
    pub fn record_node_deletion(&mut self, name: &Arc<str>, at: Timestamp) {
        if self.node(name).is_none() {
            let deleted_since = &mut self.lost_nodes.deleted_since;
            deleted_since.entry(name.clone()).or_insert(at);
        }
    }

    /// Applies a Node watch event or list, and returns the keys to reconcile.
    pub fn apply_nodes(&mut self, change: Change<Node>) -> Triggers {
        let mut triggers = Triggers::default();
        let (mut has_transition, mut affects_lost_pods) = (false, false);
        for delta in deltas(&self.nodes, change) {
            replace(&mut self.nodes, &delta);
            self.trigger_for_node(&delta, &mut triggers);
            self.trigger_for_cordon(&delta, &mut triggers);
            affects_lost_pods |= match (&delta.old, &delta.new) {
                (Some(old), Some(new)) => !old.is_equivalent(new),
                _ => true,
            };
            if delta.changes(|node| node.state) {
                has_transition = true;
                self.apply_node_transition(&delta, &mut triggers);
            }
        }
        if has_transition {
            self.update_cluster_stability();
            self.forget_vacated_nodes();
        }
        // Enqueue all groups on lost nodes. They are recreated only if other nodes can run them, so
        // a change to any node can matter.
        if affects_lost_pods {
            for node in self.lost_nodes.states.keys() {
                for pod in self.pods_on(node) {
                    triggers.add_owners(pod);
                }
            }
        }
        triggers
    }

    fn apply_node_transition(&mut self, delta: &Delta<Node>, triggers: &mut Triggers) {
        let Some(name) = delta.versions().next().map(|node| &node.meta.key.name) else {
            return;
        };
        let previous = self.lost_nodes.states.remove(name);
        let was_lost = previous.is_some();
        self.lost_nodes.deleted_since.remove(name);
        // If the Node was not ready before its deletion, count it as lost since it became not
        // ready. A cloud provider deletes a Node only some time after it became unreachable.
        if delta.new.is_none()
            && let Some(since) = previous.and_then(NodeState::lost_since)
        {
            self.lost_nodes.deleted_since.insert(name.clone(), since);
        }
        self.index_node(name);
        if was_lost || self.lost_nodes.states.contains_key(name) {
            for pod in self.pods_on(name) {
                triggers.add_owners(pod);
            }
        }
    }

    /// Forgets the deleted nodes whose pods are gone.
    fn forget_vacated_nodes(&mut self) {
        let mut deleted_since = std::mem::take(&mut self.lost_nodes.deleted_since);
        deleted_since.retain(|name, _| self.pods_on(name).next().is_some());
        self.lost_nodes.deleted_since = deleted_since;
    }

    /// Recomputes the time since which at least half of the nodes have been ready.
    ///
    /// The time is derived from the Nodes, so it survives a restart of the manager. For example,
    /// with 5 nodes, it is the time since which 3 of the currently ready nodes have been ready.
    fn update_cluster_stability(&mut self) {
        let mut ready: Vec<_> = self
            .nodes
            .values()
            .filter_map(|node| node.state.ready_since())
            .collect();
        let half = self.nodes.len().div_ceil(2);
        self.lost_nodes.cluster_stable_since = if (1..=ready.len()).contains(&half) {
            let (_, time, _) = ready.select_nth_unstable(half - 1);
            Some(*time)
        } else {
            None
        };
    }

    /// Enqueues the group and LeaderWorkerSet of a pod on a lost node.
    pub(super) fn track_lost_pod(&mut self, delta: &Delta<Pod>, triggers: &mut Triggers) {
        for pod in delta.versions() {
            // If the pod's Node was deleted, update the index of lost nodes, which lists a deleted
            // Node only while it has pods.
            if pod.is_bound() && self.node(&pod.node).is_none() {
                self.index_node(&pod.node);
            }
            if self.lost_node_of(pod).is_some() {
                triggers.add_owners(pod);
            }
        }
    }

    /// Returns the pods that are bound to a node.
    pub fn pods_on<'a>(&'a self, node: &str) -> impl Iterator<Item = &'a Arc<Pod>> + use<'a> {
        self.pods.by_node.lookup(&node.into(), &self.pods.objects)
    }
}

impl Triggers {
    fn add_owners(&mut self, pod: &Pod) {
        self.groups.insert(group_of(pod));
        self.lws.extend(pod.meta.lws_key());
    }
}
