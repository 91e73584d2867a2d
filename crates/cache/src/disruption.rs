//! Caches what `disruptionPolicy` needs: the PodDisruptionBudgets, the names of evicted pods, and
//! the sets that are replacing a group.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;
use lws_api::leaderworkerset::GroupIdentity;
use lws_api::names::{annotation, ds_label, label};
use lws_model::state::replacements::{self, Replacement};
use lws_model::{EVICTED, Kind, Lws, Node, ObjectKey, Pdb, Pod, Uid};

use super::change::{Delta, Object, Objects, deltas, in_namespace};
use super::index::Index;
use super::triggers::controlling_lws;
use super::{Cache, Change, Triggers, controller_uid, replace, update_index};

#[derive(Clone, Debug, PartialEq, Default)]
pub(super) struct Disruptions {
    pub pdbs: Objects<Pdb>,
    by_controller: Index<Uid>,
    /// The names of deleted pods that a drain may still try to evict, by LeaderWorkerSet. With
    /// `groupIdentity: Ordinal`, such a retry would hit the replacement pod, which has the same
    /// name.
    evicted: BTreeMap<ObjectKey, BTreeSet<Arc<str>>>,
    /// The parsed annotation `replacements` of each StatefulSet and Deployment that has one.
    replacing: BTreeMap<(ObjectKey, Kind), Vec<Replacement>>,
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

    /// Returns whether `lws`, or its role in a DisaggregatedSet, has a `disruptionPolicy`. The role
    /// is checked too, because a new policy reaches the LeaderWorkerSet a moment later.
    pub fn has_disruption_policy(&self, lws: &Lws) -> bool {
        let ds = lws
            .meta
            .ds_key()
            .and_then(|key| self.disaggregated_set(&key));
        lws.spec.disruption_policy.is_some()
            || ds.is_some_and(|ds| ds.disruption_policy_of(lws).is_some())
    }

    /// Returns whether new leaders of `lws` get the `group-ready` readiness gate for a
    /// `disruptionPolicy`. They would never become Ready if the set, or its role in another
    /// revision or slice, serves with unready workers.
    pub fn gates_leaders(&self, lws: &Lws) -> bool {
        let role = lws.meta.label(ds_label::ROLE);
        let mut same_role = self
            .peers_of(lws)
            .filter(|it| it.meta.label(ds_label::ROLE) == role);
        self.has_disruption_policy(lws)
            && !same_role.any(|it| it.status.serves_with_unready_workers)
    }

    /// Returns whether `pod` has the name of an earlier pod that a drain may still be trying to
    /// evict. That earlier pod was an evicted leader, or was deleted from a cordoned node.
    pub fn replaces_evicted_pod(&self, lws: &Lws, pod: &Pod) -> bool {
        let evicted = self.disruptions.evicted.get(lws.key());
        evicted.is_some_and(|names| names.contains(&pod.key().name))
    }

    /// Returns the replacements that the leader workload of `lws` stores.
    pub fn replacements_of(&self, lws: &Lws) -> &[Replacement] {
        let kind = match lws.spec.group_identity() {
            GroupIdentity::Ordinal => Kind::StatefulSet,
            GroupIdentity::Hash => Kind::Deployment,
        };
        let entries = self.disruptions.replacing.get(&(lws.key().clone(), kind));
        entries.map_or(&[], Vec::as_slice)
    }

    /// Returns the sets of all namespaces that have an unschedulable pod, or are replacing a group.
    /// With `includes_unready`, also returns the sets that lack a ready group, which visits every
    /// set.
    pub fn sets_that_need_nodes(&self, includes_unready: bool) -> impl Iterator<Item = &Lws> {
        let mut keys = BTreeSet::from_iter(self.disruptions.replacing.keys().map(|(key, _)| key));
        keys.extend(self.pods.unschedulable.values());
        if includes_unready {
            let sets = self.leader_worker_sets.values();
            keys.extend(sets.filter(|it| it.lacks_ready_groups()).map(|it| it.key()));
        }
        keys.into_iter()
            .filter_map(|key| self.lws(key).map(Arc::as_ref))
    }

    /// Returns the sets of all namespaces with a replacement that [depends on other
    /// sets](Replacement::depends_on_others).
    pub(super) fn contending_sets(&self) -> impl Iterator<Item = &ObjectKey> {
        let sets = self.disruptions.replacing.iter();
        sets.filter(|(_, entries)| entries.iter().any(Replacement::depends_on_others))
            .map(|((key, _), _)| key)
    }

    /// Indexes a workload by whether it has the annotation `replacements`. If the annotation has
    /// changed, enqueues the sets whose turn may have come.
    // Test: `changed_replacement_enqueues_only_the_sets_that_depend_on_it`.
    pub(super) fn index_replacements<T: Object>(
        &mut self,
        kind: Kind,
        delta: &Delta<T>,
        triggers: &mut Triggers,
    ) {
        let [old, new] = [&delta.old, &delta.new].map(|version| {
            let meta = version.as_deref()?.meta();
            Some((&meta.key, meta.annotations.get(annotation::REPLACEMENTS)?))
        });
        if old == new {
            return;
        }
        let replacing = &mut self.disruptions.replacing;
        let mut before = old.and_then(|(key, _)| replacing.remove(&(key.clone(), kind)));
        let mut after = None;
        if let (Some((key, _)), Some(workload)) = (new, &delta.new) {
            let entries = replacements::read(workload.meta());
            replacing.insert((key.clone(), kind), entries.clone());
            triggers.lws.insert(key.clone());
            after = Some(entries);
        }
        // If only `progressTime` has changed, the set has copied the progress of another set, for
        // which all sets were already enqueued.
        for entry in before.iter_mut().chain(&mut after).flatten() {
            entry.progress_time = Timestamp::MIN;
        }
        if before != after {
            triggers.lws.extend(self.contending_sets().cloned());
        }
    }

    /// Applies a PodDisruptionBudget watch event or list, and returns the keys to reconcile.
    pub fn apply_pdbs(&mut self, change: Change<Pdb>) -> Triggers {
        self.record_latest_version(Kind::PodDisruptionBudget, &change);
        let mut triggers = Triggers::default();
        let mut namespaces = BTreeSet::new();
        let mut edited = Vec::new();
        for delta in deltas(&self.disruptions.pdbs, change) {
            replace(&mut self.disruptions.pdbs, &delta);
            update_index(&mut self.disruptions.by_controller, &delta, controller_uid);
            if !delta.changes(|pdb| (&pdb.spec, &pdb.meta.labels, &pdb.meta.controller_ref)) {
                continue;
            }
            triggers.add_for_ds_child(&delta);
            let is_edit = !delta.changes(|pdb| (&pdb.meta.labels, &pdb.meta.controller_ref));
            for pdb in delta.versions() {
                triggers.lws.extend(controlling_lws(&pdb.meta));
                if is_edit {
                    edited.push(pdb.clone());
                } else {
                    namespaces.insert(pdb.meta.key.namespace.clone());
                }
            }
        }
        // A new or deleted PodDisruptionBudget can have the name that any set needs for its own.
        // An edit affects only the sets whose pods the budget can select.
        // Test: `edited_budget_enqueues_only_the_sets_that_it_can_select`.
        let sets_in = |namespace| in_namespace(&self.leader_worker_sets, namespace);
        let selectable = edited.iter().flat_map(|pdb| {
            let selector = pdb.selector();
            sets_in(&*pdb.meta.key.namespace).filter(move |lws| {
                let mut labels = BTreeMap::from([(label::NAME.into(), lws.key().name.to_string())]);
                labels.extend(
                    lws.meta
                        .ds_key()
                        .map(|ds| (ds_label::NAME.into(), ds.name.to_string())),
                );
                !selector.as_ref().is_some_and(|it| it.rules_out(&labels))
            })
        });
        for lws in namespaces
            .iter()
            .flat_map(|it| sets_in(&**it))
            .chain(selectable)
        {
            if self.has_disruption_policy(lws) {
                triggers.lws.insert(lws.key().clone());
                triggers.ds.extend(lws.meta.ds_key());
            }
        }
        triggers
    }

    /// Enqueues the set that maintains a pod's PodDisruptionBudget, if the change can affect
    /// whether the pod counts as healthy.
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

    /// If a node was cordoned or uncordoned, enqueues the sets that maintain the
    /// PodDisruptionBudgets of its pods. A set may have to
    /// exclude such pods from its budget so that the drain
    /// can finish.
    pub(super) fn trigger_for_cordon(&self, delta: &Delta<Node>, triggers: &mut Triggers) {
        let is_cordoned = |node: &Option<Arc<Node>>| node.as_ref().is_some_and(|it| it.is_cordoned);
        if is_cordoned(&delta.old) == is_cordoned(&delta.new) {
            return;
        }
        for node in delta.versions().take(1) {
            for pod in self.pods_on(&node.meta.key.name) {
                // Enqueue the DisaggregatedSet even if this pod's role has no `disruptionPolicy`.
                // Through pod affinity, the pod can keep the other roles of its slice in one
                // topology domain, which affects their PodDisruptionBudgets.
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

    /// Remembers the name of a deleted Ordinal pod if a drain may still be trying to evict it, so
    /// that a retry does not evict the replacement of the same name. That covers evicted leaders
    /// and any pod on a cordoned node.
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

    /// Forgets the evicted pods of a deleted LeaderWorkerSet.
    pub(super) fn forget_evictions(&mut self, delta: &Delta<Lws>) {
        if let Some(lws) = delta.deletion() {
            self.disruptions.evicted.remove(lws.key());
        }
    }
}
