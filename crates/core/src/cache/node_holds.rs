//! Indexes [placeholders](Pod::placeholder_for) and the LeaderWorkerSets that hold nodes.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;

use super::change::Delta;
use super::index::{Index, KeySet};
use super::triggers::{WaitingGroups, controlling_lws};
use super::{Cache, Triggers, replace};
use crate::model::{Lws, NodeState, ObjectKey, Phase, Pod, Uid};

#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub(super) struct HoldIndexes {
    /// The LeaderWorkerSets that have `status.nodeHolds`, by namespace.
    holders: Index<Arc<str>>,
    placeholders_by_lws: Index<ObjectKey>,
    /// Placeholders and other pods by their nominated node.
    nominated: Index<Box<str>>,
    strays: KeySet,
    /// By the UID of a set, its [rejecting nodes](Cache::rejecting_nodes), each with the creation
    /// time of the rejected pod.
    rejections: BTreeMap<Uid, BTreeMap<Box<str>, Option<Timestamp>>>,
}

/// Returns whether a placeholder is a *stray*, which no reconcile of a LeaderWorkerSet may ever
/// see: it has been orphaned, or is terminating and may outlive its owner.
fn is_stray(placeholder: &Pod) -> bool {
    placeholder.meta.is_terminating()
        || controlling_lws(&placeholder.meta) != placeholder.placeholder_for()
}

impl Cache {
    /// Returns the placeholders that a LeaderWorkerSet controls and that are not terminating.
    pub fn placeholders_of<'a>(&'a self, lws: &'a Lws) -> impl Iterator<Item = &'a Arc<Pod>> {
        self.holds
            .placeholders_by_lws
            .lookup(lws.key(), &self.pods.objects)
            .filter(|pod| pod.meta.is_controlled_by(&lws.meta.uid) && !is_stray(pod))
    }

    /// Returns the pods of all namespaces that are nominated to a node.
    pub fn nominated_to<'a>(&'a self, node: &str) -> impl Iterator<Item = &'a Arc<Pod>> + use<'a> {
        self.holds
            .nominated
            .lookup(&node.into(), &self.pods.objects)
    }

    /// Returns the pod with this key if it is a placeholder that is orphaned or terminating. The
    /// group controller reconciles it under its own name.
    pub fn stray_placeholder(&self, key: &ObjectKey) -> Option<&Arc<Pod>> {
        self.pod(key)
            .filter(|pod| pod.placeholder_for().is_some() && is_stray(pod))
    }

    pub(super) fn stray_placeholders(&self) -> impl Iterator<Item = &ObjectKey> {
        self.holds.strays.iter()
    }

    /// Returns the pod with this UID if the scheduler still counts it against `node`.
    pub fn occupant(&self, node: &str, uid: &str) -> Option<&Arc<Pod>> {
        self.occupants(node)
            .find(|pod| pod.meta.uid.as_str() == uid)
    }

    /// Returns the pods of all namespaces that the scheduler counts against `node` as bound.
    pub fn occupants<'a>(&'a self, node: &str) -> impl Iterator<Item = &'a Arc<Pod>> + use<'a> {
        self.pods_on(node).filter(|pod| !pod.is_terminal())
    }

    /// Returns whether a node exists, is ready and is not cordoned.
    pub fn accepts_pods(&self, node: &str) -> bool {
        self.node(node)
            .is_some_and(|node| matches!(node.state, NodeState::Ready(_)) && !node.is_cordoned)
    }

    /// Returns the nodes that have [rejected](Pod::is_rejected) a pod of a set with
    /// `holdNodesSeconds`, and have not started a newer one since.
    ///
    /// Kubernetes deletes a rejected pod at once, so this is remembered. A new manager learns it
    /// from the next rejection.
    pub fn rejecting_nodes<'a>(&'a self, lws: &Lws) -> impl Iterator<Item = &'a str> + use<'a> {
        let nodes = self.holds.rejections.get(&lws.meta.uid);
        nodes.into_iter().flatten().map(|(node, _)| &**node)
    }

    /// Keeps the [rejecting nodes](Self::rejecting_nodes) of a pod's set.
    pub(super) fn track_rejecting_node(&mut self, delta: &Delta<Pod>) {
        let Some(pod) = &delta.new else {
            return;
        };
        if delta.old.as_ref().is_some_and(|old| old.phase == pod.phase) {
            return;
        }
        let Some(lws) = pod.meta.lws_key().and_then(|key| self.lws(&key).cloned()) else {
            return;
        };
        let mut nodes = self
            .holds
            .rejections
            .remove(&lws.meta.uid)
            .unwrap_or_default();
        let created = pod.meta.creation_timestamp;
        if pod.is_rejected && lws.spec.hold_nodes().is_some() {
            nodes.retain(|node, _| self.node(node).is_some());
            nodes.insert(pod.node.clone(), created);
        } else if pod.phase == Phase::Running
            && nodes
                .get(&pod.node)
                .is_some_and(|rejected| created > *rejected)
        {
            nodes.remove(&pod.node);
        }
        if !nodes.is_empty() {
            self.holds.rejections.insert(lws.meta.uid.clone(), nodes);
        }
    }

    /// Applies the change of a pod that is a placeholder before or after it. Editing its labels can
    /// turn a member of a group into a placeholder, and back.
    pub(super) fn apply_placeholder(
        &mut self,
        delta: &Delta<Pod>,
        triggers: &mut Triggers,
        waiting: &mut WaitingGroups,
    ) {
        let removal = Delta {
            old: delta.old.clone(),
            new: None,
        };
        let addition = Delta {
            old: None,
            new: delta.new.clone(),
        };
        for half in [removal, addition] {
            if half.versions().any(|pod| pod.placeholder_for().is_none()) {
                self.apply_member(&half, triggers, waiting);
            } else {
                replace(&mut self.pods.objects, &half);
                self.index_placeholder(&half, triggers);
            }
        }
    }

    fn index_placeholder(&mut self, delta: &Delta<Pod>, triggers: &mut Triggers) {
        let holds = &mut self.holds;
        for (pod, edit) in delta.edits() {
            let Some(lws_key) = pod.placeholder_for() else {
                continue;
            };
            holds.placeholders_by_lws.edit(edit, &lws_key, pod.key());
            if is_stray(pod) {
                holds.strays.edit(edit, pod.key());
                triggers.groups.insert(pod.key().clone());
            }
            triggers.lws.insert(lws_key);
        }
    }

    pub(super) fn index_nomination(&mut self, delta: &Delta<Pod>) {
        for (pod, edit) in delta.edits() {
            if !pod.nominated_node.is_empty() {
                let node = &pod.nominated_node;
                self.holds.nominated.edit(edit, node, pod.key());
            }
        }
    }

    /// Keeps the index of holders, and triggers the gated groups if the holds of their set changed.
    pub(super) fn index_holder(&mut self, delta: &Delta<Lws>, triggers: &mut Triggers) {
        if let Some(deleted) = delta.deletion() {
            self.holds.rejections.remove(&deleted.meta.uid);
        }
        for (lws, edit) in delta.edits() {
            if !lws.status.node_holds.is_empty() {
                let key = lws.key();
                self.holds.holders.edit(edit, &key.namespace, key);
            }
        }
        if let (Some(old), Some(new)) = (&delta.old, &delta.new)
            && old.status.node_holds != new.status.node_holds
        {
            let gated = self.pods.gated.get(new.key());
            triggers.groups.extend(gated.cloned());
        }
    }

    /// Triggers the set of a pod if it holds nodes. If the pod has left its node, this triggers
    /// every such set in the namespace, because a successor can wait for the pods of another set.
    pub(super) fn trigger_holders(
        &self,
        delta: &Delta<Pod>,
        triggers: &mut Triggers,
        waiting: &mut WaitingGroups,
    ) {
        let Some(pod) = delta.versions().next() else {
            return;
        };
        let has_left = delta.new.as_ref().is_none_or(|new| new.is_terminal());
        for holder in self.holds.holders.get(&pod.key().namespace) {
            if has_left {
                waiting.gated.insert(holder.clone());
            }
            if has_left || pod.meta.lws_key().as_ref() == Some(holder) {
                triggers.lws.insert(holder.clone());
            }
        }
    }
}
