//! The state behind `disruptionPolicy`: PodDisruptionBudgets, and the groups that were evicted.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::change::{Delta, Objects, deltas, in_namespace};
use super::index::Index;
use super::triggers::controlling_lws;
use super::{Cache, Change, Triggers, controller_uid, replace, update_index};
use crate::model::{Kind, Lws, ObjectKey, Pdb, Pod, Uid};

/// The reason of the `DisruptionTarget` condition that the Eviction API sets.
const EVICTED: &str = "EvictionByEvictionAPI";

#[derive(Clone, Debug, PartialEq, Default)]
pub(super) struct Disruptions {
    pub pdbs: Objects<Pdb>,
    by_controller: Index<Uid>,
    /// The names of leaders whose previous pod was evicted, by LeaderWorkerSet. Only
    /// `groupIdentity: Ordinal` reuses these names.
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

    /// Returns whether the previous pod with the name of `leader` was observed to be evicted.
    pub fn replaces_evicted_leader(&self, lws: &Lws, leader: &Pod) -> bool {
        let evicted = self.disruptions.evicted.get(lws.key());
        evicted.is_some_and(|names| names.contains(&leader.key().name))
    }

    /// Applies a change of PodDisruptionBudgets.
    pub fn apply_pdbs(&mut self, change: Change<Pdb>) -> Triggers {
        self.record_latest_version(Kind::PodDisruptionBudget, &change);
        let mut triggers = Triggers::default();
        let mut namespaces = BTreeSet::new();
        for delta in deltas(&self.disruptions.pdbs, change) {
            replace(&mut self.disruptions.pdbs, &delta);
            update_index(&mut self.disruptions.by_controller, &delta, controller_uid);
            if is_status_update(&delta) {
                continue;
            }
            triggers.add_for_ds_child(&delta);
            for pdb in delta.versions() {
                triggers.lws.extend(controlling_lws(&pdb.meta));
                namespaces.insert(pdb.meta.key.namespace.clone());
            }
        }
        // A PodDisruptionBudget can select the leaders of any LeaderWorkerSet in its namespace, or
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

    /// Records whether a deleted leader with `groupIdentity: Ordinal` was evicted.
    pub(super) fn record_eviction(&mut self, delta: &Delta<Pod>) {
        if let Some(pod) = delta.deletion()
            && pod.is_leader()
            && !pod.is_hash()
            && let Some(key) = pod.meta.lws_key()
            && self
                .lws(&key)
                .is_some_and(|lws| self.has_disruption_policy(lws) && self.is_member(lws, pod))
        {
            let names = self.disruptions.evicted.entry(key).or_default();
            if &*pod.reason == EVICTED {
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

fn is_status_update(delta: &Delta<Pdb>) -> bool {
    let (Some(old), Some(new)) = (&delta.old, &delta.new) else {
        return false;
    };
    old.spec == new.spec
        && old.meta.labels == new.meta.labels
        && old.meta.controller_ref == new.meta.controller_ref
}
