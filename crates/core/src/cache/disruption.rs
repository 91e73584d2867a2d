//! The state behind `disruptionPolicy`: PodDisruptionBudgets, and the groups that were evicted.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::change::{Delta, Objects, deltas, in_namespace};
use super::index::Index;
use super::triggers::controlling_lws;
use super::{Cache, Change, Triggers, controller_uid, replace, update_index};
use crate::model::{EVICTED, Kind, Lws, Node, ObjectKey, Pdb, Pod, Uid};

#[derive(Clone, Debug, PartialEq, Default)]
pub(super) struct Disruptions {
    pub pdbs: Objects<Pdb>,
    by_controller: Index<Uid>,
    /// The pod names whose previous pod was an evicted leader or left a cordoned node, by
    /// LeaderWorkerSet. Only `groupIdentity: Ordinal` reuses these names.
    evicted: BTreeMap<ObjectKey, BTreeSet<Arc<str>>>,
}

impl Cache {
    /// Returns all PodDisruptionBudgets of a namespace.
    pub fn pdbs_in<'a>(&'a self, namespace: &'a str) -> impl Iterator<Item = &'a Arc<Pdb>> {
        in_namespace(&self.disruptions.pdbs, namespace)
    }

    /// Returns the PodDisruptionBudgets whose controller has this UID.
    pub fn pdbs_controlled_by(&self, uid: &Uid) -> impl Iterator<Item = &Arc<Pdb>> {
        let keys = self.disruptions.by_controller.get(uid);
        keys.filter_map(|key| self.disruptions.pdbs.get(key))
    }

    /// Returns whether `lws` or its DisaggregatedSet role has a disruption policy. A child
    /// receives a new policy only after its role does.
    pub fn has_disruption_policy(&self, lws: &Lws) -> bool {
        let ds = lws
            .meta
            .ds_key()
            .and_then(|key| self.disaggregated_set(&key));
        lws.spec.disruption_policy.is_some()
            || ds.is_some_and(|ds| ds.disruption_policy_of(lws).is_some())
    }

    /// Returns whether a client may still be trying to evict the previous pod with the name of
    /// `pod`, because that was an evicted leader or was deleted from a cordoned node.
    pub fn replaces_evicted_pod(&self, lws: &Lws, pod: &Pod) -> bool {
        let evicted = self.disruptions.evicted.get(lws.key());
        evicted.is_some_and(|names| names.contains(&pod.key().name))
    }

    /// Applies a change of PodDisruptionBudgets.
    pub fn apply_pdbs(&mut self, change: Change<Pdb>) -> Triggers {
        self.record_latest_version(Kind::PodDisruptionBudget, &change);
        let mut triggers = Triggers::default();
        let mut namespaces = BTreeSet::new();
        for delta in deltas(&self.disruptions.pdbs, change) {
            replace(&mut self.disruptions.pdbs, &delta);
            update_index(&mut self.disruptions.by_controller, &delta, controller_uid);
            if !delta.changes(|pdb| (&pdb.spec, &pdb.meta.labels, &pdb.meta.controller_ref)) {
                continue;
            }
            triggers.add_for_ds_child(&delta);
            for pdb in delta.versions() {
                triggers.lws.extend(controlling_lws(&pdb.meta));
                namespaces.insert(pdb.meta.key.namespace.clone());
            }
        }
        // A PodDisruptionBudget can select the pods of any LeaderWorkerSet in its namespace, or
        // have the name that the controller needs for its own.
        for lws in namespaces
            .iter()
            .flat_map(|name| in_namespace(&self.leader_worker_sets, name))
        {
            if self.has_disruption_policy(lws) {
                triggers.lws.insert(lws.key().clone());
                triggers.ds.extend(lws.meta.ds_key());
            }
        }
        triggers
    }

    /// Triggers the owner of the budget that counts a pod, if the pod counts differently now.
    pub(super) fn trigger_for_budget(&self, delta: &Delta<Pod>, triggers: &mut Triggers) {
        if let (Some(old), Some(new)) = (&delta.old, &delta.new)
            && old.is_running_and_ready() == new.is_running_and_ready()
            && old.partial_readiness == new.partial_readiness
            && old.meta.is_terminating() == new.meta.is_terminating()
            && old.has_failed_group() == new.has_failed_group()
            && old.meta.labels == new.meta.labels
            && old.meta.controller_ref == new.meta.controller_ref
        {
            return;
        }
        for pod in delta.versions() {
            self.trigger_budget_owner(pod, triggers);
        }
    }

    /// Triggers the owners of the budgets that count the pods of a node, if it was cordoned or
    /// uncordoned. A budget can [release](crate::policies::disruption::stranded) such pods.
    pub(super) fn trigger_for_cordon(&self, delta: &Delta<Node>, triggers: &mut Triggers) {
        let is_cordoned = |node: &Option<Arc<Node>>| node.as_ref().is_some_and(|it| it.is_cordoned);
        if is_cordoned(&delta.old) == is_cordoned(&delta.new) {
            return;
        }
        for node in delta.versions().take(1) {
            for pod in self.pods_on(&node.meta.key.name) {
                // The pod's own role need not have a policy to keep its slice in place.
                triggers.ds.extend(pod.meta.ds_key());
                self.trigger_budget_owner(pod, triggers);
            }
        }
    }

    fn trigger_budget_owner(&self, pod: &Pod, triggers: &mut Triggers) {
        if let Some(lws) = pod.meta.lws_key().and_then(|key| self.lws(&key))
            && self.has_disruption_policy(lws)
        {
            triggers.lws.insert(lws.key().clone());
            triggers.ds.extend(lws.meta.ds_key());
            self.trigger_waiting_peers(lws, triggers);
        }
    }

    /// Records whether a deleted pod with `groupIdentity: Ordinal` may be the target of a drain.
    /// Its group need not have been evicted: it can be recreated while the drain waits.
    pub(super) fn record_eviction(&mut self, delta: &Delta<Pod>) {
        if let Some(pod) = delta.deletion()
            && !pod.is_hash()
            && let Some(key) = pod.meta.lws_key()
            && self
                .lws(&key)
                .is_some_and(|lws| self.has_disruption_policy(lws) && self.is_member(lws, pod))
        {
            let is_target = (pod.is_leader() && &*pod.reason == EVICTED)
                || self.node(&pod.node).is_some_and(|node| node.is_cordoned);
            let names = self.disruptions.evicted.entry(key).or_default();
            if is_target {
                names.insert(pod.key().name.clone());
            } else {
                names.remove(&pod.key().name);
            }
        }
    }

    /// Drops the evictions of a deleted LeaderWorkerSet.
    pub(super) fn forget_evictions(&mut self, delta: &Delta<Lws>) {
        if let Some(lws) = delta.deletion() {
            self.disruptions.evicted.remove(lws.key());
        }
    }
}
