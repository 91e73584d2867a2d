//! Applies the watch events and lists of the main kinds to the cache and its indexes.

use std::cmp::Ordering;
use std::time::Duration;

use lws_model::{
    ControllerRef, Deployment, Ds, Kind, Lws, Meta, ObjectKey, Pod, ReplicaSet, Revision,
    RoleScaler, Service, StatefulSet, Uid, resource_version,
};

use super::change::{Change, Object, deltas};
use super::{Cache, Triggers, blocked_pods, replace, template_key, triggers, update_index};

impl Cache {
    /// Applies a LeaderWorkerSet watch event or list, and returns the keys to reconcile.
    pub fn apply_leader_worker_sets(&mut self, change: Change<Lws>) -> Triggers {
        self.record_latest_version(Kind::LeaderWorkerSet, &change);
        let mut triggers = Triggers::default();
        for delta in deltas(&self.leader_worker_sets, change) {
            replace(&mut self.leader_worker_sets, &delta);
            update_index(&mut self.children_by_ds, &delta, Meta::ds_key);
            self.track_lws_failures(&delta, &mut triggers);
            self.forget_evictions(&delta);
            if let Some(lws) = &delta.new {
                self.track_claim_policy(lws, delta.old.is_none());
            }
            if let Some(lws) = delta.deletion() {
                self.observed_failures.remove(&lws.meta.uid);
            }
            self.index_domain_lws(&delta, &mut triggers);
            self.trigger_for_lws(&delta, &mut triggers);
            self.trigger_for_reclaims(&delta, &mut triggers);
        }
        triggers
    }

    /// Applies a StatefulSet watch event or list, and returns the keys to reconcile.
    pub fn apply_stateful_sets(&mut self, change: Change<StatefulSet>) -> Triggers {
        self.record_latest_version(Kind::StatefulSet, &change);
        let mut triggers = Triggers::default();
        for delta in deltas(&self.stateful_sets, change) {
            replace(&mut self.stateful_sets, &delta);
            update_index(&mut self.stateful_sets_by_lws, &delta, Meta::lws_key);
            if let Some(old) = &delta.old {
                self.stateful_set_keys.remove(&old.meta.uid);
                if delta.new.is_none() {
                    self.record_worker_sts_deletion(old);
                }
            }
            if let Some(new) = &delta.new {
                self.stateful_set_keys
                    .insert(new.meta.uid.clone(), new.key().clone());
                self.resolve_tombstone_owners(&new.meta);
            }
            self.index_replacements(Kind::StatefulSet, &delta, &mut triggers);
            self.trigger_for_stateful_set(&delta, &mut triggers);
        }
        triggers
    }

    /// Applies a Deployment watch event or list, and returns the keys to reconcile.
    pub fn apply_deployments(&mut self, change: Change<Deployment>) -> Triggers {
        self.record_latest_version(Kind::Deployment, &change);
        let mut triggers = Triggers::default();
        for delta in deltas(&self.deployments, change) {
            replace(&mut self.deployments, &delta);
            self.index_replacements(Kind::Deployment, &delta, &mut triggers);
            self.trigger_for_deployment(&delta, &mut triggers);
        }
        triggers
    }

    /// Applies a ReplicaSet watch event or list, and returns the keys to reconcile.
    pub fn apply_replica_sets(&mut self, change: Change<ReplicaSet>) -> Triggers {
        self.record_latest_version(Kind::ReplicaSet, &change);
        let mut triggers = Triggers::default();
        let deltas = deltas(&self.replica_sets, change);
        for delta in &deltas {
            replace(&mut self.replica_sets, delta);
            update_index(&mut self.replica_sets_by_lws, delta, Meta::lws_key);
            update_index(&mut self.replica_sets_by_hash, delta, template_key);
        }
        self.trigger_for_replica_set(&deltas, &mut triggers);
        triggers
    }

    /// Applies a Service watch event or list, and returns the keys to reconcile.
    pub fn apply_services(&mut self, change: Change<Service>) -> Triggers {
        self.record_latest_version(Kind::Service, &change);
        let mut triggers = Triggers::default();
        for delta in deltas(&self.services, change) {
            replace(&mut self.services, &delta);
            self.index_orphan(Kind::Service, &delta, &mut triggers);
            self.trigger_for_service(&delta, &mut triggers);
        }
        triggers
    }

    /// Applies a ControllerRevision watch event or list, and returns the keys to reconcile. A
    /// LeaderWorkerSet is enqueued only if the revision has no controller.
    pub fn apply_revisions(&mut self, change: Change<Revision>) -> Triggers {
        self.record_latest_version(Kind::ControllerRevision, &change);
        let mut triggers = Triggers::default();
        for delta in deltas(&self.revisions, change) {
            replace(&mut self.revisions, &delta);
            update_index(&mut self.revisions_by_ds, &delta, ds_of_revision);
            for revision in delta.versions() {
                triggers.ds.extend(ds_of_revision(&revision.meta));
            }
            update_index(&mut self.revisions_by_lws, &delta, Meta::lws_key);
            self.index_orphan(Kind::ControllerRevision, &delta, &mut triggers);
        }
        triggers
    }

    /// Applies a DisaggregatedSet watch event or list, and returns the keys to reconcile.
    pub fn apply_disaggregated_sets(&mut self, change: Change<Ds>) -> Triggers {
        self.record_latest_version(Kind::DisaggregatedSet, &change);
        let mut triggers = Triggers::default();
        for delta in deltas(&self.disaggregated_sets, change) {
            replace(&mut self.disaggregated_sets, &delta);
            self.track_ds_failures(&delta, &mut triggers);
            self.trigger_for_rollout(&delta, &mut triggers);
            triggers.add_for_ds(&delta);
        }
        self.track_role_policies(&mut triggers);
        triggers
    }

    /// Applies a DisaggregatedSetRoleScaler watch event or list, and returns the keys to reconcile.
    pub fn apply_scalers(&mut self, change: Change<RoleScaler>) -> Triggers {
        self.record_latest_version(Kind::RoleScaler, &change);
        let mut triggers = Triggers::default();
        for delta in deltas(&self.scalers, change) {
            replace(&mut self.scalers, &delta);
            update_index(&mut self.scalers_by_ds, &delta, Meta::ds_key);
            triggers.add_for_ds_child(&delta);
        }
        triggers
    }

    /// Applies a Namespace watch event or list, and returns the groups in terminating namespaces.
    /// Only terminating namespaces need to be watched.
    pub fn apply_namespaces(&mut self, change: Change<Meta>) -> Triggers {
        let mut triggers = Triggers::default();
        for delta in deltas(&self.namespaces, change) {
            replace(&mut self.namespaces, &delta);
            if let Some(namespace) = delta.versions().find(|meta| meta.is_terminating()) {
                let name = &namespace.key.name;
                let groups = self.pods.groups.range(ObjectKey::new(name, "")..);
                let keys = groups.map(|(key, _)| key.clone());
                triggers
                    .groups
                    .extend(keys.take_while(|key| key.namespace == *name));
            }
        }
        triggers
    }

    /// Applies a pod watch event or list, and returns the keys to reconcile.
    pub fn apply_pods(&mut self, change: Change<Pod>) -> Triggers {
        self.record_latest_version(Kind::Pod, &change);
        let mut triggers = Triggers::default();
        let mut waiting = triggers::WaitingGroups::default();
        for mut delta in deltas(&self.pods.objects, change) {
            blocked_pods::keep_first_wording(&mut delta);
            let sts_owner = delta.deletion().and_then(|pod| self.sts_owner(pod));
            self.pods.apply(&delta, sts_owner);
            self.gangs.index_member(&delta);
            self.index_domain_pod(&delta, &mut triggers);
            self.record_eviction(&delta);
            if let Some(old) = delta.deletion() {
                self.worker_sts_deletions.remove(&old.meta.uid);
            }
            self.index_orphan(Kind::Pod, &delta, &mut triggers);
            self.index_ready_worker(&delta, &mut triggers);
            self.track_failed_start(&delta, &mut triggers);
            self.trigger_for_good_start(&delta, &mut triggers);
            self.track_lost_pod(&delta, &mut triggers);
            self.trigger_for_budget(&delta, &mut triggers);
            self.trigger_for_pod(&delta, &mut triggers, &mut waiting);
            self.trigger_for_placement(&delta, &mut triggers);
            self.trigger_for_blocked_pod(&delta, &mut triggers);
            triggers.add_for_terminating_pod(&delta);
        }
        self.trigger_waiting(waiting, &mut triggers);
        triggers
    }

    /// Forgets the deleted pod `uid`, after a reconcile of `group` has handled its deletion.
    pub fn remove_tombstone(&mut self, group: &ObjectKey, uid: &Uid) {
        self.pods.remove_tombstone(group, uid);
    }

    /// Forgets the pods whose deletion is older than [`TOMBSTONE_TTL`](super::TOMBSTONE_TTL). A
    /// standby manager calls this periodically. The cache has no clock, so the age counts from the
    /// first call after the deletion.
    pub fn expire_tombstones(&mut self, now: Duration) {
        self.pods.expire_tombstones(now);
        self.expire_unstored_failures(now);
    }

    pub(super) fn record_latest_version<T: Object>(&mut self, kind: Kind, change: &Change<T>) {
        for object in change.objects() {
            let version = &object.meta().resource_version;
            let known = self
                .latest_versions
                .entry(kind)
                .or_insert_with(|| version.clone());
            if resource_version::compare(known, version) == Some(Ordering::Less) {
                *known = version.clone();
            }
        }
    }

    /// Returns the controller of the pod's StatefulSet. For a worker, that is its leader pod.
    fn sts_owner(&self, pod: &Pod) -> Option<ControllerRef> {
        let sts = self.stateful_set_by_uid(&pod.meta.controller_ref.as_ref()?.uid)?;
        sts.meta.controller_ref.clone()
    }

    fn resolve_tombstone_owners(&mut self, sts: &Meta) {
        if let Some(owner) = sts.controller_of_kind(Kind::Pod) {
            self.pods
                .resolve_tombstone_owners(&sts.uid, owner, &sts.key.sibling(&owner.name));
        }
    }
}

/// Returns the DisaggregatedSet that a ControllerRevision is labeled with, or `None` if the
/// revision belongs to a LeaderWorkerSet.
fn ds_of_revision(meta: &Meta) -> Option<ObjectKey> {
    if meta.lws_key().is_some() {
        return None;
    }
    meta.ds_key()
}
