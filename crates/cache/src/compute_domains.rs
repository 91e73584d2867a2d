//! Caches ComputeDomains, and indexes the pods and LeaderWorkerSets that refer to them.

use std::sync::Arc;

use lws_model::state::compute_domain;
use lws_model::{ComputeDomain, Kind, Lws, ObjectKey, Pod};

use super::change::{Change, Delta, Objects, deltas};
use super::index::Index;
use super::{Cache, Triggers, replace};

#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub(super) struct ComputeDomains {
    objects: Objects<ComputeDomain>,
    is_listed: bool,
    /// Pods by the domain that they refer to.
    pods: Index<ObjectKey>,
    /// The LeaderWorkerSets of DisaggregatedSets, by the ComputeDomain that their pod templates
    /// refer to.
    children: Index<ObjectKey>,
}

impl Cache {
    /// Returns whether the first list of ComputeDomains has completed. The other controllers start
    /// without waiting for it, so that a missing CRD or permission affects only the sets that need
    /// a domain.
    pub fn has_listed_compute_domains(&self) -> bool {
        self.domains.is_listed
    }

    /// Returns the ComputeDomain with this key, regardless of its owner.
    pub fn compute_domain(&self, key: &ObjectKey) -> Option<&Arc<ComputeDomain>> {
        self.domains.objects.get(key)
    }

    /// Returns the pods that [refer to](Pod::compute_domain) a domain.
    pub fn pods_in_domain<'a>(
        &'a self,
        domain: &ObjectKey,
    ) -> impl Iterator<Item = &'a Arc<Pod>> + use<'a> {
        self.domains.pods.lookup(domain, &self.pods.objects)
    }

    /// Returns the LeaderWorkerSets that share `domain` as their [slice's
    /// ComputeDomain](Lws::slice_domain).
    pub fn children_in_domain<'a>(
        &'a self,
        domain: &ObjectKey,
    ) -> impl Iterator<Item = &'a Arc<Lws>> + use<'a> {
        self.domains
            .children
            .lookup(domain, &self.leader_worker_sets)
    }

    /// Applies a ComputeDomain watch event or list, and returns the keys to reconcile.
    pub fn apply_compute_domains(&mut self, change: Change<ComputeDomain>) -> Triggers {
        self.record_latest_version(Kind::ComputeDomain, &change);
        let is_first_list = !self.domains.is_listed && matches!(change, Change::Relisted(_));
        let mut triggers = Triggers::default();
        for delta in deltas(&self.domains.objects, change) {
            replace(&mut self.domains.objects, &delta);
            if let Some(domain) = delta.versions().next() {
                self.trigger_for_domain(&domain.meta.key, &mut triggers);
            }
        }
        if is_first_list {
            self.domains.is_listed = true;
            for key in self.compute_domain_keys() {
                self.trigger_for_domain(key, &mut triggers);
            }
        }
        triggers
    }

    /// Iterates over the keys of all domains that exist or are referred to, with repetitions.
    pub(super) fn compute_domain_keys(&self) -> impl Iterator<Item = &ObjectKey> {
        self.domains
            .objects
            .keys()
            .chain(self.domains.pods.values())
            .chain(self.domains.children.values())
    }

    /// Enqueues a ComputeDomain, and the LeaderWorkerSets whose leaders wait for it behind a
    /// scheduling gate.
    fn trigger_for_domain(&self, key: &ObjectKey, triggers: &mut Triggers) {
        triggers.domains.insert(key.clone());
        for pod in self.pods_in_domain(key) {
            if pod.is_leader() && pod.is_gated() {
                triggers.lws.extend(pod.meta.lws_key());
            }
        }
        // Also enqueue the sets whose pod templates use the domain. A leader without GPUs does not
        // refer to the domain, but keeps its scheduling gate until the domain exists for its
        // workers.
        for child in self.domains.children.get(key) {
            if self.pods.gated.get(child).next().is_some() {
                triggers.lws.insert(child.clone());
            }
        }
    }

    /// Updates the index of pods by ComputeDomain. Enqueues the pod's domain if the pod was added,
    /// deleted or terminated, or if its labels or owner changed.
    pub(super) fn index_domain_pod(&mut self, delta: &Delta<Pod>, triggers: &mut Triggers) {
        let affects_domain = delta.changes(|pod| (&pod.compute_domain, pod.is_terminal()))
            || delta.changes(|pod| (&pod.meta.labels, &pod.meta.controller_ref));
        for (pod, edit) in delta.edits() {
            if pod.compute_domain.is_empty() {
                continue;
            }
            let domain = pod.key().sibling(&pod.compute_domain);
            self.domains.pods.edit(edit, &domain, pod.key());
            if affects_domain {
                triggers.domains.insert(domain);
            }
        }
    }

    /// Updates the index of LeaderWorkerSets by ComputeDomain, and enqueues the domains that this
    /// set needs.
    pub(super) fn index_domain_lws(&mut self, delta: &Delta<Lws>, triggers: &mut Triggers) {
        for (lws, edit) in delta.edits() {
            if let Some(name) = lws.slice_domain() {
                let domain = lws.key().sibling(&name);
                self.domains.children.edit(edit, &domain, lws.key());
                triggers.domains.insert(domain);
            }
        }
        if let (None, Some(added)) = (&delta.old, &delta.new) {
            for leader in self.leaders_of(added.key()) {
                let name = compute_domain::name(&leader.meta);
                triggers
                    .domains
                    .extend(name.map(|name| added.key().sibling(name)));
            }
        }
    }
}
